//! Runs this program as a child process, and reads its JSON.

#[cfg_attr(unix, path = "child/unix.rs")]
#[cfg_attr(windows, path = "child/windows.rs")]
mod system;

use std::io;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::time::Duration;

use anyhow::Context;
use serde_json::Value;
use tokio::io::AsyncReadExt;
use tokio::process::Child;
use tokio::time::timeout;
use tribunal_adapter::process_group::new_process_group;

use self::system::{ask_to_end, end_with_parent, named_alike};
use crate::exit::{Conclusion, first_lines};

#[derive(Clone, Debug)]
pub struct ChildOutput {
    pub verdict: Option<Conclusion>,
    pub why: Option<String>,
    pub run: Option<PathBuf>,
    pub object: Value,
}

/// How long a child may clean up after it was asked to end.
const EXIT_GRACE: Duration = Duration::from_secs(60);

/// Runs a command line, without the program's name. Asks it to end after `limit`, when `stop`
/// returns, or with this process. An inherited `stderr` shows the child's progress; a piped one
/// explains a missing answer.
pub async fn run(
    words: &[String],
    limit: Duration,
    stop: impl Future<Output = ()>,
    stderr: Stdio,
) -> anyhow::Result<ChildOutput> {
    let program = std::env::current_exe().context("find this program")?;
    let mut command = tokio::process::Command::new(program);
    command
        .args(words)
        .args(["--format", "json"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(stderr)
        .kill_on_drop(true);
    // This process passes on Ctrl-C, so the terminal must not send it too.
    new_process_group(command.as_std_mut());
    end_with_parent(command.as_std_mut());
    named_alike(command.as_std_mut());
    let child = command.spawn().context("start this program")?;
    let mut is_late = false;
    let stop = async {
        is_late = timeout(limit, stop).await.is_err();
    };
    let ended = timeout(limit.saturating_add(EXIT_GRACE), read_output(child, stop)).await;
    let done = ended.map(|done| done.context("wait for this program"));
    let done = done.ok().transpose()?;
    let stdout = done.as_ref().map_or(&[][..], |done| &done.stdout);
    let object: Value = serde_json::from_slice(stdout).unwrap_or_default();
    let Some(done) = done.filter(|_| !is_late) else {
        return Ok(ChildOutput {
            verdict: None,
            why: Some(format!("it did not finish within {limit:?}")),
            run: object["run"].as_str().map(PathBuf::from),
            object: Value::Null,
        });
    };
    let message = || {
        let message = String::from_utf8_lossy(&done.stderr).into_owned();
        let last: Vec<&str> = message.lines().rev().take(3).collect();
        first_lines(&last.into_iter().rev().collect::<Vec<_>>().join("\n"), 3)
    };
    Ok(ChildOutput {
        verdict: serde_json::from_value(object["verdict"].clone()).ok(),
        why: find_reason(&object).or_else(|| object.is_null().then(message)),
        run: object["run"].as_str().map(PathBuf::from),
        object,
    })
}

/// Reads the output until the child exits. Asks it to end when `stop` returns.
async fn read_output(mut child: Child, stop: impl Future<Output = ()>) -> io::Result<Output> {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    let answer = child.stdout.take();
    let mut answer = answer.ok_or_else(|| io::Error::other("it has no stdout"))?;
    let errors = child.stderr.take();
    let errors = async {
        match errors {
            Some(mut errors) => errors.read_to_end(&mut stderr).await,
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
    let (status, _, _) = tokio::try_join!(ended, answer.read_to_end(&mut stdout), errors)?;
    Ok(Output {
        status,
        stdout,
        stderr,
    })
}

fn find_reason(object: &Value) -> Option<String> {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    if let Some(message) = text(&object["error"]).or_else(|| text(&object["reason"])) {
        return Some(message);
    }
    let checks = [&object["checks"], &object["files"], &object["properties"]];
    let all = checks.into_iter().filter_map(Value::as_array).flatten();
    let mut broken =
        all.filter(|check| check["verdict"] == "invalid" || check["result"] == "violated");
    let broken = broken.next()?;
    let witness = &broken["witness"];
    let name = text(&broken["checker"]).or_else(|| text(&broken["name"]));
    let mut message = ["explanation", "why", "property"].into_iter();
    let message = message.find_map(|field| match &witness[field] {
        Value::Array(all) => all.first().and_then(text),
        one => text(one),
    });
    let message = message.or_else(|| text(&broken["says"]));
    Some(match (name, message) {
        (Some(name), Some(message)) => format!("{name}: {message}"),
        (Some(name), None) => format!("{name} is violated"),
        (None, message) => message.unwrap_or_default(),
    })
}
