//! Runs `tribunal` itself as a child process, and reads the report that it prints as JSON. This is
//! for commands that consist of other commands, such as a suite.
//!
//! A command line is a list of *words*, as in `run raft --time 5s -- cargo test`. The words after
//! `--` are the user's test, so flags are looked for and added before it.
//!
//! On Unix, a child gets time to clean up after itself. It is first asked to end, and is killed
//! only if it is still there `EXIT_GRACE` after its time limit. On Windows, the request to end
//! already kills it.

#[cfg_attr(unix, path = "child/unix.rs")]
#[cfg_attr(windows, path = "child/windows.rs")]
mod system;

use std::io;
use std::path::Path;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::Context;
use tokio::io::AsyncReadExt;
use tokio::process::Child;
use tokio::time::timeout;
use tribunal_adapter::process_group::new_process_group;
use tribunal_adapter::secrets;
use tribunal_report::saved::SavedReport;
use tribunal_terminal::exit::first_lines;

use self::system::{ask_to_end, end_with_parent, inherit_program_name};

/// The result of a child process.
#[derive(Clone, Debug)]
pub struct ChildOutput {
    /// The child's JSON report. Empty if it printed none.
    pub report: SavedReport,
    /// The reason why there is no report.
    pub failure: Option<String>,
}

impl ChildOutput {
    /// Returns the violation with its evidence, or the reason why there is no valid verdict.
    pub fn explain(&self) -> Option<String> {
        self.failure.clone().or_else(|| self.report.explain())
    }
}

/// The time that a child has to clean up after it is asked to end.
const EXIT_GRACE: Duration = Duration::from_secs(60);

/// The number of lines from the end of stderr that explain a missing report. A panic prints three.
const ERROR_LINES: usize = 3;

/// Returns the words of a command line before `--`, after which the user's test follows.
pub fn own_words(words: &[String]) -> &[String] {
    words.split(|word| word == "--").next().unwrap_or_default()
}

/// Returns whether a command line has a flag that takes a value, in any spelling: `--out DIR`,
/// `--out=DIR`, `-o DIR` or `-oDIR`. Ask before adding such a flag, because the last one wins.
pub fn has_flag(words: &[String], long: &str, short: &str) -> bool {
    own_words(words).iter().any(|word| {
        let name = word.split('=').next().unwrap_or_default();
        name == long || word.starts_with(short)
    })
}

/// Adds flags to a command line, before the user's test.
pub fn add_flags(words: &mut Vec<String>, flags: impl IntoIterator<Item = String>) {
    let end = own_words(words).len();
    words.splice(end..end, flags);
}

/// Runs this program with `words`, which do not include its name, and with further `variables`.
/// The child is asked to end after
/// `limit`, when `stop` returns, or when this process ends. An inherited `stderr` shows the child's
/// progress; a piped one explains a missing report.
pub async fn run(
    words: &[String],
    variables: &[(&str, &Path)],
    limit: Duration,
    stop: impl Future<Output = ()>,
    stderr: Stdio,
) -> anyhow::Result<ChildOutput> {
    let program = std::env::current_exe().context("find this program")?;
    let mut words = words.to_vec();
    add_flags(&mut words, ["--format", "json"].map(str::to_owned));
    let mut command = tokio::process::Command::new(program);
    command
        .args(words)
        .envs(variables.iter().copied())
        // The child may repeat a run, whose folder has only the names of secrets.
        .envs(secrets::variables())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(stderr)
        .kill_on_drop(true);
    // This process passes on Ctrl-C, so the terminal must not send it too.
    new_process_group(command.as_std_mut());
    end_with_parent(command.as_std_mut());
    inherit_program_name(command.as_std_mut());
    let child = command.spawn().context("start this program")?;

    let mut is_late = false;
    let stop_or_limit = async {
        is_late = timeout(limit, stop).await.is_err();
    };
    let kill_after = limit.saturating_add(EXIT_GRACE);
    let output = match timeout(kill_after, read_output(child, stop_or_limit)).await {
        Ok(output) => Some(output.context("wait for this program")?),
        // The child ignored the request to end. The timeout has dropped it, which kills it.
        Err(_) => None,
    };
    let stdout = output.as_ref().map_or(&[][..], |output| &output.stdout);
    let report: Option<SavedReport> = serde_json::from_slice(stdout).ok();

    // A late report does not count, but the caller needs its folder to clean up.
    let Some(output) = output.filter(|_| !is_late) else {
        let mut only_folder = SavedReport::default();
        only_folder.run = report.and_then(|report| report.run);
        return Ok(ChildOutput {
            report: only_folder,
            failure: Some(format!("it did not finish within {limit:?}")),
        });
    };

    Ok(match report {
        Some(report) => ChildOutput {
            report,
            failure: None,
        },
        None => ChildOutput {
            report: SavedReport::default(),
            failure: Some(last_lines(&output.stderr)),
        },
    })
}

fn last_lines(stderr: &[u8]) -> String {
    let text = String::from_utf8_lossy(stderr);
    let lines: Vec<&str> = text.lines().collect();
    let last = &lines[lines.len().saturating_sub(ERROR_LINES)..];
    // `first_lines` only serves to drop the blank ones.
    first_lines(&last.join("\n"), ERROR_LINES)
}

/// Reads the child's output until it exits. Asks the child to end when `stop` returns.
async fn read_output(mut child: Child, stop: impl Future<Output = ()>) -> io::Result<Output> {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    let stdout_pipe = child.stdout.take();
    let mut stdout_pipe = stdout_pipe.ok_or_else(|| io::Error::other("it has no stdout"))?;
    let stderr_pipe = child.stderr.take();
    let read_stderr = async {
        match stderr_pipe {
            Some(mut pipe) => pipe.read_to_end(&mut stderr).await,
            // The child has inherited this process's stderr.
            None => Ok(0),
        }
    };
    let ended = async {
        tokio::select! {
            status = child.wait() => return status,
            () = stop => {}
        }
        ask_to_end(&mut child);
        child.wait().await
    };
    // Read both pipes while waiting, so that a full pipe cannot block the child.
    let (status, _, _) =
        tokio::try_join!(ended, stdout_pipe.read_to_end(&mut stdout), read_stderr)?;
    Ok(Output {
        status,
        stdout,
        stderr,
    })
}
