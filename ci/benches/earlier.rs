//! Measures the processor time and the peak memory of searches and of a first build, as ratios to
//! those of 0.5.0:
//!
//! ```text
//! cargo bench -p tribunal --bench earlier -- OLD_TRIBUNAL [searches | build]
//! ```
//!
//! `OLD_TRIBUNAL` is an absolute path to a release build of commit 2305b9e6, whose sources are still in their
//! place. The benchmark takes a quarter of an hour, and fails if a ratio is above its limit.

#[cfg(target_os = "linux")]
#[path = "support/costs.rs"]
mod costs;

#[cfg(target_os = "linux")]
fn main() -> anyhow::Result<std::process::ExitCode> {
    costs::main(comparison::run)
}

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("this benchmark needs Linux, to measure the memory of other programs");
}

#[cfg(target_os = "linux")]
mod comparison {
    use std::process::ExitCode;

    use anyhow::bail;

    use crate::costs::{Cost, Table, measure, median_pair};

    const NEW: &str = env!("CARGO_BIN_EXE_tribunal");

    /// A search, the flags that only this version gets, and the highest ratio of times.
    const SEARCHES: [(&str, &[&str], f64); 2] = [
        ("raft", &[], 1.0 / 1.5),
        ("paxos", &["--duplicates", "any"], 1.0),
    ];

    const BUILD_RATIO_MAX: f64 = 0.5;

    pub fn run(words: &[&str]) -> anyhow::Result<ExitCode> {
        let [old, parts @ ..] = words else {
            bail!("expected the path of an earlier `tribunal`");
        };
        let is_wanted = |part| parts.is_empty() || parts.contains(&part);

        let mut table = Table::default();
        if is_wanted("searches") {
            add_searches(&mut table, old)?;
        }
        if is_wanted("build") {
            let (cost, base) = median_pair(1, || first_check(NEW), || first_check(old))?;
            let is_within = cost.seconds <= BUILD_RATIO_MAX * base.seconds;
            table.add("protocol new, and a first check", cost, base, is_within);
        }
        Ok(table.exit_code())
    }

    fn add_searches(table: &mut Table, old: &str) -> anyhow::Result<()> {
        for (system, flags, ratio_max) in SEARCHES {
            let search = ["check", system, "--profile", "whole", "--threads", "1"];
            let now = || measure(&[&[NEW], &search[..], flags].concat(), 0);
            let earlier = || measure(&[&[old], &search[..]].concat(), 0);
            let (cost, base) = median_pair(3, now, earlier)?;

            let is_within =
                cost.seconds <= ratio_max * base.seconds && cost.megabytes <= base.megabytes;
            let name = format!("{system}: whole {}", flags.join(" "));
            table.add(&name, cost, base, is_within);
        }
        Ok(())
    }

    /// Returns the cost of a new crate up to its first verdict, with an empty target folder.
    fn first_check(program: &str) -> anyhow::Result<Cost> {
        let folder = tempfile::tempdir()?;
        let script = r#"cd "$1" && "$2" protocol new ring && cd ring && unset CARGO_TARGET_DIR &&
            cargo run --release -- check ring --operations 1 --reads 1 --crashes 1"#;
        let place = folder.path().to_string_lossy();
        measure(&["sh", "-c", script, "sh", &place, program], 0)
    }
}
