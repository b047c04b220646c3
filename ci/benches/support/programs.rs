//! Runs this version of the program or an earlier one, and measures its processor time.

use std::process::{Child, Command, Stdio};

use anyhow::{Context, ensure};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use serde_json::Value;

pub const NEW: &str = env!("CARGO_BIN_EXE_tribunal");

/// Runs a command that must be valid, and returns its report and its processor time.
pub fn measure(program: &str, words: &[&str]) -> anyhow::Result<(Value, f64)> {
    finish(start(program, words)?)
}

pub fn start(program: &str, words: &[&str]) -> anyhow::Result<Child> {
    let mut command = Command::new(program);
    command.args(words).arg("--format=json");
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    command
        .spawn()
        .with_context(|| format!("cannot run {program}"))
}

/// Waits for a child, and returns its report and its processor time. A child's time is only counted
/// when it is waited for, so other children may run next to it.
pub fn finish(child: Child) -> anyhow::Result<(Value, f64)> {
    let before = seconds_of_children()?;
    let done = child.wait_with_output()?;
    let report: Value = serde_json::from_slice(&done.stdout)?;
    ensure!(done.status.success(), "{}: {report}", done.status);
    Ok((report, seconds_of_children()? - before))
}

fn seconds_of_children() -> anyhow::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let time = usage.user_time() + usage.system_time();
    Ok(time.num_microseconds() as f64 / 1e6)
}
