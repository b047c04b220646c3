//! Measures the processor time and the peak memory of other programs, and prints a table of their
//! ratios.

use std::process::{Command, ExitCode, Stdio};

use anyhow::{Context, ensure};
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::time::TimeValLike;

/// The path of the benchmark's own program.
pub const ITSELF: &str = "/proc/self/exe";

/// The first argument with which the benchmark measures another program, and does nothing else.
const MEASURE: &str = "measure";

#[derive(Clone, Copy)]
pub struct Cost {
    pub seconds: f64,
    pub megabytes: f64,
}

#[derive(Default)]
pub struct Table {
    is_any_above: bool,
}

impl Table {
    pub fn add(&mut self, name: &str, cost: Cost, base: Cost, is_within: bool) {
        let Cost { seconds, megabytes } = cost;
        let (time, memory) = (seconds / base.seconds, megabytes / base.megabytes);
        let remark = if is_within { "" } else { "  above its limit" };
        println!(
            "{name:44} {time:5.2} × {memory:5.2} ×  {seconds:6.2} s {megabytes:5.0} MB{remark}"
        );
        self.is_any_above |= !is_within;
    }

    pub fn exit_code(&self) -> ExitCode {
        ExitCode::from(u8::from(self.is_any_above))
    }
}

/// Calls `benchmark` with its arguments, unless [`measure`] has started this process.
pub fn main(benchmark: fn(&[&str]) -> anyhow::Result<ExitCode>) -> anyhow::Result<ExitCode> {
    let words = Vec::from_iter(std::env::args().skip(1).filter(|it| it != "--bench"));
    match &Vec::from_iter(words.iter().map(String::as_str))[..] {
        [MEASURE, program, words @ ..] => print_cost(program, words),
        words => benchmark(words),
    }
}

/// Measures two programs in turns, because the speed of shared cores changes within a minute.
/// Returns the pair with the median ratio of times.
pub fn median_pair(
    rounds: usize,
    mut one: impl FnMut() -> anyhow::Result<Cost>,
    mut base: impl FnMut() -> anyhow::Result<Cost>,
) -> anyhow::Result<(Cost, Cost)> {
    let mut pairs = Vec::new();
    for _ in 0..rounds {
        pairs.push((one()?, base()?));
    }

    let ratio = |(cost, base): &(Cost, Cost)| cost.seconds / base.seconds;
    pairs.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
    Ok(pairs[rounds / 2])
}

/// Returns the cost of a command, which must end with the exit code `expected`.
pub fn measure(command: &[&str], expected: i32) -> anyhow::Result<Cost> {
    let output = Command::new(ITSELF).arg(MEASURE).args(command).output()?;
    let failure = || {
        let errors = String::from_utf8_lossy(&output.stderr);
        format!("`{}` failed: {errors}", command.join(" "))
    };

    let (code, seconds, megabytes): (i32, f64, f64) =
        serde_json::from_slice(&output.stdout).with_context(failure)?;
    ensure!(code == expected, "exit code {code}: {}", failure());
    Ok(Cost { seconds, megabytes })
}

/// Runs a command, and prints its cost. The system reports only the largest of a process's
/// children, so each command has its own parent.
fn print_cost(program: &str, words: &[&str]) -> anyhow::Result<ExitCode> {
    let status = Command::new(program)
        .args(words)
        .stdout(Stdio::null())
        .status()?;
    let usage = getrusage(UsageWho::RUSAGE_CHILDREN)?;
    let seconds = (usage.user_time() + usage.system_time()).num_microseconds() as f64 / 1e6;
    let megabytes = usage.max_rss() as f64 * 1024.0 / 1e6;
    println!("{}", serde_json::json!([status.code(), seconds, megabytes]));
    Ok(ExitCode::SUCCESS)
}
