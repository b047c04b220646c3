//! Runs commands that control a node. Their output goes to a file: a server that the command starts
//! would keep a pipe open, so the command would never seem to end.

use std::fmt;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::{Duration, Instant};

use tokio::time::timeout;

use crate::fd_exhaustion::track_fds;
use crate::log_limit::LogCutter;
use crate::log_tail::{lines_from, log_tail};
use crate::process_group::new_process_group;
use crate::secrets;
use crate::system::CommandLine;

/// The time limit of a command.
pub const LIMIT: Duration = Duration::from_secs(60);

/// The interval between two cuts of a command's log. A flood writes about 100 MB in that time.
const CUT_INTERVAL: Duration = Duration::from_millis(50);

/// The number of output lines to keep from the end, and their maximum length in characters.
const TAIL_MAX: (usize, usize) = (3, 200);

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandResult {
    /// The command line.
    pub command: String,
    /// True if the command exited with 0.
    pub is_well: bool,
    /// A description of how the command ended, such as `exited with 1`.
    pub ended: String,
    /// The last lines of its output.
    pub last: Vec<String>,
}

impl fmt::Display for CommandResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", self.command, self.ended)?;
        match self.last.is_empty() {
            true => Ok(()),
            false => write!(f, " and printed: {}", self.last.join(" / ")),
        }
    }
}

/// Runs a command in `folder`, and appends its output to the log `output`, which keeps its limit.
pub async fn run(line: &CommandLine, folder: &Path, output: &Path) -> CommandResult {
    limit_log_during(output, run_without_limit(line, folder, output)).await
}

/// Keeps a log within its limit while `work` writes to it, and shortens it afterwards.
async fn limit_log_during<T>(log: &Path, work: impl Future<Output = T>) -> T {
    let mut cutter = LogCutter::new(log);
    tokio::pin!(work);
    loop {
        // Errors are ignored, because a log that cannot be cut does not harm the command.
        if let Ok(result) = timeout(CUT_INTERVAL, &mut work).await {
            let _ = cutter.close(Instant::now());
            return result;
        }
        let _ = cutter.cut(u64::MAX, Instant::now());
    }
}

/// Like [`run`], for a log whose size the caller limits.
pub async fn run_without_limit(line: &CommandLine, folder: &Path, output: &Path) -> CommandResult {
    // `track_fds` passes the result on, and records if the harness has run out of file descriptors.
    let result = track_fds(spawn_and_wait(line, folder, output).await);
    let (is_well, ended, from) = match result {
        Ok((Some(status), from)) => match status.code() {
            Some(code) => (status.success(), format!("exited with {code}"), from),
            None => (false, format!("ended with {status}"), from),
        },
        Ok((None, from)) => (false, format!("did not finish within {LIMIT:?}"), from),
        // An offset beyond the end of the file selects no output.
        Err(error) => (false, format!("cannot be run: {error}"), u64::MAX),
    };
    let tail = log_tail(lines_from(output, from), TAIL_MAX.0);
    let program = line.program.file_name().unwrap_or(line.program.as_os_str());
    let words = [
        &[program.to_string_lossy().into_owned()],
        &line.arguments[..],
    ];
    CommandResult {
        command: truncate(&words.concat().join(" ")),
        is_well,
        ended,
        last: tail.iter().map(|line| truncate(line.trim())).collect(),
    }
}

/// Runs the command. Returns its exit status, or `None` on a timeout, and the offset at which its
/// output begins in the file.
async fn spawn_and_wait(
    line: &CommandLine,
    folder: &Path,
    output: &Path,
) -> io::Result<(Option<ExitStatus>, u64)> {
    let log = File::options().create(true).append(true).open(output)?;
    let from = log.metadata()?.len();
    let mut command = new_command(line, folder);
    command.stdin(Stdio::null()).stdout(log.try_clone()?);
    let mut child = command.stderr(log).spawn()?;
    let status = timeout(LIMIT, child.wait()).await.ok().transpose()?;
    Ok((status, from))
}

/// Runs a command in `folder`, and replaces the file `printed` with its standard output. Standard
/// error goes to a file of the same name with the extension `.log`. The error says how the command
/// failed.
pub async fn print_into(line: &CommandLine, folder: &Path, printed: &Path) -> Result<(), String> {
    let log = printed.with_extension("log");
    let running = async {
        let mut command = new_command(line, folder);
        command.stdin(Stdio::null()).stdout(File::create(printed)?);
        let mut child = command.stderr(File::create(&log)?).spawn()?;
        timeout(LIMIT, child.wait()).await.ok().transpose()
    };

    let how = match track_fds(limit_log_during(&log, running).await) {
        Ok(Some(status)) if status.success() => return Ok(()),
        Ok(Some(status)) => describe_status(status),
        Ok(None) => format!("did not finish within {LIMIT:?}"),
        Err(error) => format!("cannot be run: {error}"),
    };
    match log_tail(lines_from(&log, 0), 1).last() {
        Some(line) => Err(format!("{how}, and printed: {}", truncate(line.trim()))),
        None => Err(how),
    }
}

/// A command that runs in `folder`, and is killed when its handle is dropped.
pub(crate) fn new_command(line: &CommandLine, folder: &Path) -> tokio::process::Command {
    let mut command = tokio::process::Command::from(blocking_command(line, folder));
    command.kill_on_drop(true);
    command
}

/// A command that runs in `folder`, for callers without a runtime.
pub(crate) fn blocking_command(line: &CommandLine, folder: &Path) -> std::process::Command {
    let (folder, arguments) = resolve_go_folder(line, folder);
    let mut command = std::process::Command::new(&line.program);
    command.args(arguments).envs(&line.environment);
    command.current_dir(folder);
    // Ctrl-C must reach only the harness, which first heals the faults.
    new_process_group(&mut command);
    command
}

/// Returns the folder and the arguments of a command. `go run -C FOLDER` becomes `go run` in that
/// folder, because Go 1.19, which Debian 12 has, lacks the flag.
fn resolve_go_folder<'a>(line: &'a CommandLine, folder: &Path) -> (PathBuf, Vec<&'a str>) {
    let arguments: Vec<&str> = line.arguments.iter().map(String::as_str).collect();

    // Leave a missing folder for Go to report. As a working directory, it would look like a missing
    // program.
    if is_go(line)
        && let ["run", "-C", module, rest @ ..] = &arguments[..]
        && folder.join(module).is_dir()
    {
        return (folder.join(module), [&["run"], rest].concat());
    }
    (folder.to_owned(), arguments)
}

pub(crate) fn is_go(line: &CommandLine) -> bool {
    line.program.file_stem().is_some_and(|name| name == "go")
}

/// Describes how a program ended, as the predicate of a sentence.
pub(crate) fn describe_status(status: ExitStatus) -> String {
    match status.code() {
        Some(code) => format!("ended with exit status {code}"),
        None => format!("was ended by {status}"),
    }
}

fn truncate(text: &str) -> String {
    // A secret that is cut in two would no longer be recognised.
    let text = secrets::mask(text);
    match text.char_indices().nth(TAIL_MAX.1) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.into_owned(),
    }
}

#[doc(hidden)] // former names
pub use self::CommandResult as Done;

#[cfg(test)]
mod tests {
    use super::*;

    async fn done(script: &str) -> CommandResult {
        let folder = tempfile::tempdir().unwrap();
        let line = CommandLine {
            program: "/bin/sh".into(),
            arguments: vec!["-c".to_owned(), script.to_owned()],
            environment: [].into(),
        };
        run(&line, folder.path(), &folder.path().join("log")).await
    }

    #[test]
    fn only_go_run_moves_to_the_folder_of_its_flag() {
        let here = Path::new(env!("CARGO_MANIFEST_DIR"));
        for (program, given, folder, passed) in [
            ("/usr/bin/go", "run -C src ./driver", "src", "run ./driver"),
            ("go", "run -C missing .", "", "run -C missing ."),
            ("go", "run . -C src", "", "run . -C src"),
            ("make", "run -C src", "", "run -C src"),
        ] {
            let line = CommandLine {
                program: program.into(),
                arguments: given.split(' ').map(str::to_owned).collect(),
                environment: [].into(),
            };
            let expected = (here.join(folder), passed.split(' ').collect());
            assert_eq!(resolve_go_folder(&line, here), expected);
        }
    }

    #[tokio::test]
    async fn the_last_lines_of_a_command_are_kept_with_its_exit_status() {
        let failed = done("echo 1; echo 2; echo 3; echo 4 >&2; exit 7").await;
        assert!(!failed.is_well);
        assert_eq!(failed.last, ["2", "3", "4"]);
        assert!(
            failed
                .to_string()
                .ends_with("exited with 7 and printed: 2 / 3 / 4")
        );
        assert_eq!(done("true").await.to_string(), "`sh -c true` exited with 0");
    }

    #[tokio::test]
    async fn a_command_ends_though_a_server_that_it_started_does_not() {
        let started = done("sleep 1000 & echo $!").await;
        let mut kill = std::process::Command::new("/bin/sh");
        kill.args(["-c", "kill $0", &started.last[0]]);
        let was_running = kill.status().unwrap().success();
        assert!(started.is_well && was_running);
    }
}
