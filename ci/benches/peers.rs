//! Measures the processor time and the peak memory of Tribunal, as ratios to those of Spin and of
//! AWDIT:
//!
//! ```text
//! cargo bench -p tribunal --bench peers -- [AWDIT]
//! ```
//!
//! The benchmark needs `spin` and `gcc`. `AWDIT` is an absolute path to a release build of
//! <https://github.com/lassemoldrup/AWDIT>, for more rows. The benchmark fails if a ratio is above
//! its limit.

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
    use std::fmt::Write;
    use std::fs;
    use std::process::ExitCode;

    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use crate::costs::{Table, measure, median_pair};

    const NEW: &str = env!("CARGO_BIN_EXE_tribunal");
    const ROUNDS: usize = 7;

    /// The number of resource managers in Gray and Lamport's TwoPhase, which then has 1,745,408
    /// states.
    const MANAGERS: usize = 8;

    const TRANSACTIONS: usize = 100_000;
    const STEPS_MAX: usize = 8;
    const SESSIONS: usize = 50;
    const KEYS: usize = 1_000;

    /// For each level: Tribunal's name, AWDIT's name, and the highest ratio of times.
    const LEVELS: [(&str, &str, f64); 2] = [
        ("read-atomic", "read-atomic", 1.0 / 1.3),
        ("strong-session-causal", "causal", 1.0),
    ];

    pub fn run(words: &[&str]) -> anyhow::Result<ExitCode> {
        let folder = tempfile::tempdir()?;
        std::env::set_current_dir(&folder)?;

        let mut table = Table::default();
        add_spin(&mut table)?;
        if let Some(awdit) = words.first() {
            add_awdit(&mut table, awdit)?;
        }
        Ok(table.exit_code())
    }

    fn add_spin(table: &mut Table) -> anyhow::Result<()> {
        fs::write("two-phase.pml", two_phase_in_promela()?)?;
        measure(&["spin", "-a", "two-phase.pml"], 0)?;
        measure(&["gcc", "-O3", "-DSAFETY", "-DNOREDUCE", "pan.c"], 0)?;

        let nodes = MANAGERS.to_string();
        let check = [NEW, "check", "tla-two-phase", "--nodes", &nodes];
        for engine in ["stateright", "compact"] {
            let flags = ["--threads", "1", "--engine", engine];
            let ours = || measure(&[&check[..], &flags].concat(), 0);
            let spin = || measure(&["./a.out", "-m1000000", "-E"], 0);
            let (cost, base) = median_pair(ROUNDS, ours, spin)?;
            let name = format!("tla-two-phase with {engine} / Spin");
            table.add(&name, cost, base, cost.seconds <= base.seconds);
        }
        Ok(())
    }

    /// Returns TwoPhase in Promela. Each action of the module is one `d_step`. There are no
    /// assertions.
    fn two_phase_in_promela() -> Result<String, std::fmt::Error> {
        let everyone = (1 << MANAGERS) - 1;
        let mut actions = vec![
            format!("tm == init_ && prepared == {everyone} -> tm = committed; commit = 1"),
            "tm == init_ -> tm = aborted; abort = 1".to_owned(),
        ];
        for manager in 0..MANAGERS {
            let (rm, bit) = (format!("rm[{manager}]"), 1 << manager);
            let is_news = format!("(sent & {bit}) && !(prepared & {bit})");
            actions.extend([
                format!("tm == init_ && {is_news} -> prepared = prepared | {bit}"),
                format!("{rm} == init_ -> {rm} = ready; sent = sent | {bit}"),
                format!("{rm} == init_ -> {rm} = aborted"),
                format!("commit && {rm} != committed -> {rm} = committed"),
                format!("abort && {rm} != aborted -> {rm} = aborted"),
            ]);
        }

        let mut text = String::new();
        for (number, name) in ["init_", "ready", "committed", "aborted"]
            .iter()
            .enumerate()
        {
            writeln!(text, "#define {name} {number}")?;
        }
        writeln!(text, "byte rm[{MANAGERS}]; byte tm; bit commit; bit abort;")?;
        writeln!(text, "unsigned prepared : {MANAGERS};")?;
        writeln!(text, "unsigned sent : {MANAGERS};")?;
        writeln!(text, "init {{ do")?;
        for action in actions {
            writeln!(text, ":: d_step {{ {action} }}")?;
        }
        writeln!(text, "od }}")?;
        Ok(text)
    }

    fn add_awdit(table: &mut Table, awdit: &str) -> anyhow::Result<()> {
        let file = "history.txt";
        fs::write(file, serial_transactions()?)?;

        for (level, their_level, ratio_max) in LEVELS {
            let ours = || measure(&[NEW, "verify", file, "--level", level], 0);
            let theirs = || measure(&[awdit, "check", "-i", their_level, file], 0);
            let (cost, base) = median_pair(ROUNDS, ours, theirs)?;
            let is_within = cost.seconds <= ratio_max * base.seconds;
            table.add(&format!("{level} / AWDIT"), cost, base, is_within);
        }
        Ok(())
    }

    /// Returns a valid history of registers, in the format `plume`.
    fn serial_transactions() -> Result<String, std::fmt::Error> {
        let mut random = ChaCha8Rng::seed_from_u64(1);
        let (mut registers, mut written) = ([0; KEYS], 0);
        let mut text = String::new();
        for txn in 0..TRANSACTIONS {
            let session = random.random_range(0..SESSIONS);
            for _ in 0..random.random_range(1..=STEPS_MAX) {
                let key = random.random_range(0..KEYS);
                let f = if random.random_bool(0.5) { "w" } else { "r" };
                if f == "w" {
                    written += 1;
                    registers[key] = written;
                }
                writeln!(text, "{f}({key},{},{session},{txn})", registers[key])?;
            }
        }
        Ok(text)
    }
}
