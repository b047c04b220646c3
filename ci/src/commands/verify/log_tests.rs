//! Tests of `verify` on logs as people write them, from the file to the report.

mod damage;
mod files;
mod fit;
mod logging;
mod order;
mod recorders;
mod story;
mod styles;

use clap::Parser;
use proptest::test_runner::{Config, RngSeed};

use super::report::FileReport;
use super::{VerifyArgs, groups, judge_all};

fn verify(text: &str, flags: &[&str]) -> anyhow::Result<FileReport> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("log");
    std::fs::write(&file, text).unwrap();

    let args = VerifyArgs::parse_from([&["verify", "-"], flags].concat());
    let reading = args.to_reading()?;
    super::FirstReading::of(&[file], &reading).judge(&reading, None)
}

/// Returns the reports on the histories in these files, which are called `1`, `2` and so on.
fn verify_files(texts: &[String], flags: &[&str]) -> Vec<FileReport> {
    let folder = tempfile::tempdir().unwrap();
    let mut files = Vec::new();
    for (text, name) in texts.iter().zip(1..) {
        files.push(folder.path().join(format!("{name}")));
        std::fs::write(&files[name - 1], text).unwrap();
    }

    let args = VerifyArgs::parse_from([&["verify", "-"], flags].concat());
    let reading = args.to_reading().unwrap();
    let groups = groups::group(files, args.are_files_together(), &reading);
    judge_all(&groups, &reading, Vec::new()).0
}

/// Returns a configuration with a fixed seed. Set `PROPTEST_CASES` for more cases.
fn seeded() -> Config {
    Config {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    }
}
