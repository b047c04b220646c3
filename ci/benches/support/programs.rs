//! Runs this version of the program or an earlier one, and measures its processor time.

use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;
use serde_json::Value;

pub const NEW: &str = env!("CARGO_BIN_EXE_tribunal");

/// The report of a command that must be valid, and its processor time.
pub fn measure(program: &str, words: &[&str]) -> anyhow::Result<(Value, f64)> {
    let before = seconds_of_children()?;
    let mut command = Command::new(program);
    command.args(words).arg("--format=json");
    let done = command.stderr(Stdio::null()).output();
    let done = done.with_context(|| format!("cannot run {program}"))?;
    ensure!(done.status.success(), "{command:?}: {}", done.status);

    let report = serde_json::from_slice(&done.stdout)?;
    Ok((report, seconds_of_children()? - before))
}

fn seconds_of_children() -> anyhow::Result<f64> {
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let time = usage.user_time() + usage.system_time();
    Ok(time.num_microseconds() as f64 / 1e6)
}
