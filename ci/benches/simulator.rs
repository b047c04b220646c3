//! The speed of `simulate` and `check`, as ratios to an earlier version of the program:
//!
//! ```text
//! cargo bench -p tribunal --bench simulator -- OLD_TRIBUNAL [check]
//! ```
//!
//! `OLD_TRIBUNAL` is an absolute path to a release build of commit e272c995. The two programs take
//! turns, and the median of the rounds counts. The benchmark fails if `simulate` takes fewer than five
//! times as many steps in a second of processor time or, with `check`, if a plain check takes more than
//! a fifth longer. That part takes about a quarter of an hour.

#[cfg(unix)]
fn main() -> anyhow::Result<std::process::ExitCode> {
    comparison::run()
}

#[cfg(not(unix))]
fn main() {
    eprintln!("this benchmark needs Unix, to measure the processor time of other programs");
}

#[cfg(unix)]
mod comparison {
    use std::process::{Command, ExitCode, Stdio};

    use anyhow::{Context, ensure};
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike;
    use serde_json::Value;

    const SYSTEMS: [&str; 3] = ["raft", "paxos", "zab"];
    const ROUNDS: usize = 5;
    const SPEED_RATIO_MIN: f64 = 5.0;
    const CHECK_RATIO_MAX: f64 = 1.2;

    const NEW: &str = env!("CARGO_BIN_EXE_tribunal");

    pub fn run() -> anyhow::Result<ExitCode> {
        let words: Vec<String> = std::env::args().filter(|it| it != "--bench").collect();
        let old = words
            .get(1)
            .context("pass the path of an earlier tribunal")?;

        let mut is_too_slow = false;
        for system in SYSTEMS {
            is_too_slow |= compare_simulations(old, system)? < SPEED_RATIO_MIN;
        }
        if words.get(2).is_some_and(|word| word == "check") {
            for system in SYSTEMS {
                is_too_slow |= compare_checks(old, system)? > CHECK_RATIO_MAX;
            }
        }
        Ok(ExitCode::from(u8::from(is_too_slow)))
    }

    fn compare_simulations(old: &str, system: &str) -> anyhow::Result<f64> {
        // Both run for about the same time, so that a busy machine slows them alike.
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let before = steps_per_second(old, system, "1..1000")?;
            let now = steps_per_second(NEW, system, "1..5000")?;
            rounds.push((now / before, before, now));
        }

        rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (ratio, before, now) = rounds[ROUNDS / 2];
        println!("simulate {system:<5}  {before:7.0} -> {now:7.0} steps/s  ratio {ratio:.1}");
        Ok(ratio)
    }

    fn compare_checks(old: &str, system: &str) -> anyhow::Result<f64> {
        let (_, before) = measure(old, &["check", system])?;
        let (_, now) = measure(NEW, &["check", system])?;

        let ratio = now / before;
        println!("check    {system:<5}  {before:7.1} -> {now:7.1} s        ratio {ratio:.2}");
        Ok(ratio)
    }

    fn steps_per_second(program: &str, system: &str, seeds: &str) -> anyhow::Result<f64> {
        let words = ["simulate", system, "--seeds", seeds, "--threads", "1"];
        let (report, seconds) = measure(program, &words)?;
        Ok(report["steps"].as_f64().context("no number of steps")? / seconds)
    }

    /// The report of a command that must be valid, and its processor time.
    fn measure(program: &str, words: &[&str]) -> anyhow::Result<(Value, f64)> {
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
}
