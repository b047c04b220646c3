//! The memory and the time of `verify` for a long history of one register, next to an earlier version
//! of the program:
//!
//! ```text
//! cargo bench -p tribunal --bench long_history -- OLD_TRIBUNAL
//! ```
//!
//! `OLD_TRIBUNAL` is an absolute path to a release build of commit e272c995. The benchmark fails if a
//! million operations take more than 200 MB or longer than before, or ten million more than 2 GB.
//! It needs 2 GB in the folder for temporary files.

#[cfg(target_os = "linux")]
#[path = "support/programs.rs"]
mod programs;

#[cfg(target_os = "linux")]
fn main() -> anyhow::Result<std::process::ExitCode> {
    comparison::run()
}

#[cfg(not(target_os = "linux"))]
fn main() {
    eprintln!("this benchmark needs Linux, to measure the memory of other programs");
}

#[cfg(target_os = "linux")]
mod comparison {
    use std::io::{BufWriter, Write};
    use std::process::ExitCode;

    use anyhow::Context;
    use nix::sys::resource::{UsageWho, getrusage};
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;
    use tempfile::NamedTempFile;

    use crate::programs::{NEW, measure};

    const MILLION: u64 = 1_000_000;
    const MEGABYTES_PER_MILLION_MAX: f64 = 200.0;
    const CLIENTS: usize = 10;
    const VALUES: u8 = 5;
    const ROUNDS: usize = 3;

    pub fn run() -> anyhow::Result<ExitCode> {
        let mut words = std::env::args().skip(1).filter(|it| it != "--bench");
        let old = words
            .next()
            .context("pass the path of an earlier tribunal")?;

        // The system reports only the largest of all programs so far, so the smallest comes first.
        let million = write_history(MILLION)?;
        verify(NEW, &million)?;
        let memory = largest_megabytes()?;
        let mut ratios = Vec::new();
        for _ in 0..ROUNDS {
            ratios.push(verify(NEW, &million)? / verify(&old, &million)?);
        }
        ratios.sort_by(f64::total_cmp);
        let (ratio, old_memory) = (ratios[ROUNDS / 2], largest_megabytes()?);
        println!(
            " 1,000,000 operations  {old_memory:.0} -> {memory:.0} MB  ratio of times {ratio:.2}"
        );

        let seconds = verify(NEW, &write_history(10 * MILLION)?)?;
        let most = largest_megabytes()?;
        println!("10,000,000 operations  at most {most:.0} MB  {seconds:.0} s");

        let is_too_large = memory.max(most / 10.0) > MEGABYTES_PER_MILLION_MAX;
        Ok(ExitCode::from(u8::from(is_too_large || ratio > 1.0)))
    }

    /// Returns the processor time.
    fn verify(program: &str, file: &NamedTempFile) -> anyhow::Result<f64> {
        let (_, seconds) = measure(program, &["verify", &file.path().to_string_lossy()])?;
        Ok(seconds)
    }

    fn largest_megabytes() -> anyhow::Result<f64> {
        let kibibytes = getrusage(UsageWho::RUSAGE_CHILDREN)?.max_rss();
        Ok(kibibytes as f64 * 1024.0 / 1e6)
    }

    #[derive(Clone, Copy)]
    enum Client {
        Idle,
        /// With the value to write, or none for a read.
        Waiting(Option<u8>),
        /// With the operation and its answer.
        Served(&'static str, Option<u8>),
    }

    /// Writes the history of a correct register, whose clients take their steps in a random order.
    fn write_history(operations: u64) -> anyhow::Result<NamedTempFile> {
        let file = NamedTempFile::with_suffix(".jsonl")?;
        let mut out = BufWriter::new(file.reopen()?);
        let header = r#"{"format":"tribunal-history","version":1,"workload":"cas-register"}"#;
        writeln!(out, "{header}")?;

        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut clients = [Client::Idle; CLIENTS];
        let mut register = None;
        let (mut begun, mut events) = (0, 0);
        while events < 2 * operations {
            let process = rng.random_range(0..CLIENTS);
            let (kind, f, value) = match clients[process] {
                Client::Idle if begun == operations => continue,
                Client::Idle => {
                    let written = rng.random_bool(0.5).then(|| rng.random_range(0..VALUES));
                    clients[process] = Client::Waiting(written);
                    begun += 1;
                    ("invoke", function(written), written)
                }
                Client::Waiting(written) => {
                    register = written.or(register);
                    clients[process] = Client::Served(function(written), register);
                    continue;
                }
                Client::Served(f, answer) => {
                    clients[process] = Client::Idle;
                    ("ok", f, answer)
                }
            };

            let (time, value) = (1000 * events, serde_json::Value::from(value));
            writeln!(
                out,
                r#"{{"index":{events},"time":{time},"process":{process},"type":"{kind}","f":"{f}","key":0,"value":{value}}}"#
            )?;
            events += 1;
        }
        out.flush()?;
        Ok(file)
    }

    fn function(written: Option<u8>) -> &'static str {
        match written {
            Some(_) => "write",
            None => "read",
        }
    }
}
