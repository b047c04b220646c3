//! Measures the time of `check` with stateright, as a ratio to the time with the engine `compact`:
//!
//! ```text
//! cargo bench -p tribunal --bench engines
//! ```
//!
//! The benchmark takes a few minutes, and needs an idle host: both engines use every core. It fails
//! if they count different numbers of states.
//!
//! The difference is in stateright's own loop. In `perf record tribunal check raft --seed-count 0`, its
//! table of visited states has 24 % of the samples, and the rest of its loop 6 %. Without these, the
//! check would take 1.1 times as long as with `compact`, whose loop prefetches its table. Nearly all of
//! the 24 % is waiting for memory, and a third of the 6 % is a counter that all threads share. A model
//! can reach neither, and large pages make no difference.

#[cfg(unix)]
#[path = "support/programs.rs"]
mod programs;

#[cfg(unix)]
fn main() -> anyhow::Result<()> {
    for system in ["raft", "paxos", "zab", "two-phase"] {
        comparison::compare_engines(system)?;
    }
    Ok(())
}

#[cfg(not(unix))]
fn main() {
    eprintln!("this benchmark needs Unix, to measure the processor time of other programs");
}

#[cfg(unix)]
mod comparison {
    use anyhow::{Context, ensure};

    use crate::programs::{NEW, measure};

    struct CheckCost {
        states: u64,
        wall_seconds: f64,
        processor_seconds: f64,
    }

    pub fn compare_engines(system: &str) -> anyhow::Result<()> {
        let stateright = check(system, "stateright")?;
        let compact = check(system, "compact")?;
        ensure!(
            stateright.states == compact.states,
            "{system} has {} states with stateright, and {} with compact",
            stateright.states,
            compact.states
        );

        println!(
            "check {system:<9}  {:>10} states  wall clock {}  processor {}",
            stateright.states,
            ratio(stateright.wall_seconds, compact.wall_seconds),
            ratio(stateright.processor_seconds, compact.processor_seconds),
        );
        Ok(())
    }

    fn check(system: &str, engine: &str) -> anyhow::Result<CheckCost> {
        let (report, processor_seconds) = measure(NEW, &["check", system, "--engine", engine])?;
        Ok(CheckCost {
            states: report["states"]["unique"].as_u64().context("no states")?,
            wall_seconds: report["seconds"].as_f64().context("no time")?,
            processor_seconds,
        })
    }

    fn ratio(stateright: f64, compact: f64) -> String {
        format!(
            "{stateright:5.1} s / {compact:5.1} s = {:.2}",
            stateright / compact
        )
    }
}
