//! Measures the speed of `simulate` and `check`, as ratios to an earlier version of the program:
//!
//! ```text
//! cargo bench -p tribunal --bench simulator -- OLD_TRIBUNAL [check] [bugs]
//! ```
//!
//! `OLD_TRIBUNAL` is an absolute path to a release build of commit e272c995. The two programs take
//! turns at simulating, and the median of the rounds counts. The benchmark fails if `simulate`
//! takes fewer than five times as many steps in a second of processor time.
//!
//! With `check`, it also fails if a plain check takes more than a fifth longer. That part takes
//! about a quarter of an hour. With `bugs`, it fails if the seeds with which a check begins find
//! fewer than four of five seeded bugs, or if 10,000 seeds miss a bug that they found before.

#[cfg(unix)]
#[path = "support/programs.rs"]
mod programs;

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
    use std::process::{Command, ExitCode};

    use anyhow::Context;

    use crate::programs::{NEW, finish, measure, start};

    const SYSTEMS: [&str; 3] = ["raft", "paxos", "zab"];
    /// The systems that are written like a user's own protocol. Their own code takes much of the
    /// time, so their ratios are only shown.
    const OWN_SYSTEMS: [&str; 4] = ["balancer", "mvcc", "erasure", "files"];
    /// The systems of which only the seeded bugs are compared.
    const OTHER_SYSTEMS: [&str; 6] = [
        "two-phase",
        "raft-election",
        "zab-election",
        "heartbeat",
        "observer",
        "accrual",
    ];
    const ROUNDS: usize = 5;
    const SPEED_RATIO_MIN: f64 = 5.0;
    const CHECK_RATIO_MAX: f64 = 1.2;

    pub fn run() -> anyhow::Result<ExitCode> {
        let words: Vec<String> = std::env::args().filter(|it| it != "--bench").collect();
        let old = words
            .get(1)
            .context("pass the path of an earlier tribunal")?;

        let is_asked = |part: &str| words[2..].iter().any(|word| word == part);

        let mut is_too_slow = false;
        for system in SYSTEMS {
            is_too_slow |= compare_simulations(old, system, 1000)? < SPEED_RATIO_MIN;
        }
        for system in OWN_SYSTEMS {
            compare_simulations(old, system, 200)?;
        }
        if is_asked("check") {
            for system in SYSTEMS {
                is_too_slow |= compare_checks(old, system)? > CHECK_RATIO_MAX;
            }
        }
        let misses_bugs = is_asked("bugs") && !finds_wrong_versions(old)?;
        Ok(ExitCode::from(u8::from(is_too_slow || misses_bugs)))
    }

    fn finds_wrong_versions(old: &str) -> anyhow::Result<bool> {
        let (mut all, mut found_first, mut lost) = (0, 0, 0);
        for system in SYSTEMS.into_iter().chain(OTHER_SYSTEMS) {
            for bug in wrong_versions(system)? {
                all += 1;
                if is_found(NEW, system, &bug, "1..2000")? {
                    found_first += 1;
                } else if is_found(NEW, system, &bug, "1..10000")? {
                    println!("{system} {bug}: found only by later seeds");
                } else if is_found(old, system, &bug, "1..10000")? {
                    println!("{system} {bug}: no longer found");
                    lost += 1;
                }
            }
        }

        println!("the first 2,000 seeds find {found_first} of {all} seeded bugs");
        Ok(lost == 0 && 5 * found_first >= 4 * all)
    }

    /// Returns the seeded bugs of a system that are implemented, not only described.
    fn wrong_versions(system: &str) -> anyhow::Result<Vec<String>> {
        let (list, _) = measure(NEW, &["list", "bugs", system])?;
        let bugs = list["items"].as_array().context("no list of bugs")?;
        let built = bugs.iter().filter(|bug| !bug["hosts"][0].is_null());
        Ok(built
            .filter_map(|bug| bug["name"].as_str().map(str::to_owned))
            .collect())
    }

    fn is_found(program: &str, system: &str, bug: &str, seeds: &str) -> anyhow::Result<bool> {
        let words = ["simulate", system, "--bug", bug, "--seeds", seeds];
        let done = Command::new(program).args(words).output()?;
        Ok(done.status.code() == Some(1))
    }

    fn compare_simulations(old: &str, system: &str, old_seeds: u32) -> anyhow::Result<f64> {
        // Both programs run for about the same time, so that a busy host slows them alike.
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let before = steps_per_second(old, system, old_seeds)?;
            let now = steps_per_second(NEW, system, 5 * old_seeds)?;
            rounds.push((now / before, before, now));
        }

        rounds.sort_by(|one, other| one.0.total_cmp(&other.0));
        let (ratio, before, now) = rounds[ROUNDS / 2];
        println!("simulate {system:<8}  {before:7.0} -> {now:7.0} steps/s  ratio {ratio:.1}");
        Ok(ratio)
    }

    fn compare_checks(old: &str, system: &str) -> anyhow::Result<f64> {
        // Checks take too long for several rounds. Run them side by side, so that a busy host slows
        // them alike.
        let words = ["check", system];
        let (old_check, new_check) = (start(old, &words)?, start(NEW, &words)?);
        let (_, before) = finish(old_check)?;
        let (_, now) = finish(new_check)?;

        let ratio = now / before;
        println!("check    {system:<8}  {before:7.1} -> {now:7.1} s        ratio {ratio:.2}");
        Ok(ratio)
    }

    fn steps_per_second(program: &str, system: &str, seeds: u32) -> anyhow::Result<f64> {
        let seeds = format!("1..{seeds}");
        let words = ["simulate", system, "--seeds", &seeds, "--threads", "1"];
        let (report, seconds) = measure(program, &words)?;
        Ok(report["steps"].as_f64().context("no number of steps")? / seconds)
    }
}
