//! Tests the rules of the verdict, each on a record that differs from a valid one in as little as
//! possible.

mod builder;
mod control;
mod overload;
mod silence;
mod thin;
mod verdict;
mod wording;

use tribunal_terminal::exit::Conclusion;

use self::builder::RecordBuilder;

/// Asserts that `checker` gives each run this verdict with these words, and that no other is worse.
#[track_caller]
fn assert_all(checker: &str, verdict: Conclusion, table: Vec<(RecordBuilder, &str)>) {
    for (run, words) in table {
        let report = run.judge();
        let check = report.checks.iter().find(|it| it.checker == checker);
        let check = check.unwrap_or_else(|| panic!("{words}: {:#?}", report.checks));

        assert_eq!(check.verdict, verdict, "{words}: {check:#?}");
        assert_eq!(report.verdict, verdict, "{words}: {:#?}", report.checks);
        let text = format!("{:?}", (&check.about, &check.says, &check.reason));
        assert!(text.contains(words), "no `{words}` in {text}");
    }
}

/// Asserts that each run is valid. The words say why it should be.
#[track_caller]
fn assert_valid(table: Vec<(RecordBuilder, &str)>) {
    for (run, why) in table {
        let report = run.judge();
        assert_eq!(
            report.verdict,
            Conclusion::Valid,
            "{why}: {:#?}",
            report.checks
        );
    }
}
