//! Logs as people write them, from the file to the report.

mod damage;
mod logging;
mod order;
mod story;

use std::time::Duration;

use clap::Parser;
use proptest::test_runner::{Config, RngSeed};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::units::Time;

use super::{FileReport, VerifyArgs, judge_loaded, load_file, ties};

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

#[test]
fn a_limit_in_the_second_reading_is_unknown() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("log.csv");
    std::fs::write(
        &file,
        "client,op,value,start,end\n1,write,1,1,1\n1,read,2,1,1\n",
    )
    .unwrap();
    let mut args = VerifyArgs::parse_from(["verify", "-"]);
    let case = load_file(&file, &args).unwrap();

    args.timeout = Some(Time(Duration::ZERO));
    let report = ties::judge_again(&case, &args).unwrap();
    assert_eq!(report.verdict, Conclusion::Unknown);
    assert_eq!(report.checker, "–");
}
