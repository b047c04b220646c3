//! Logs as people write them, from the file to the report.

mod damage;
mod logging;
mod order;
mod story;

use clap::Parser;
use proptest::test_runner::{Config, RngSeed};

use super::{FileReport, VerifyArgs, judge_loaded, load_file};

fn verify(text: &str, flags: &[&str]) -> anyhow::Result<FileReport> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("log");
    std::fs::write(&file, text).unwrap();

    let args = VerifyArgs::parse_from([&["verify", "-"], flags].concat());
    judge_loaded(&file, load_file(&file, &args), None, &args)
}

/// `PROPTEST_CASES` asks for more.
fn seeded() -> Config {
    Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}
