//! Tests of searches that are saved to files and resumed later.

use std::fs;
use std::ops::ControlFlow;

use tribunal_search::engine::Engine;
use tribunal_search::report::{Report, Verdict};
use tribunal_search::{Bounds, CheckError, CheckOptions, Limit};

use crate::models::catalogue::named;

/// Checks a system until it has reached `until` unique states in total.
fn check(system: &str, options: &CheckOptions, until: u64) -> Result<Report, CheckError> {
    named(system).check(options, &mut |now| match now.states_unique < until {
        true => ControlFlow::Continue(()),
        false => ControlFlow::Break(()),
    })
}

/// Runs a search in about four parts, and returns its final report. Returns `None` if it finished
/// before it could be interrupted, as on a busy host.
fn in_parts(system: &str, options: &CheckOptions, states: u64) -> Option<Report> {
    let (mut until, mut count) = (states / 4, 0);
    loop {
        count += 1;
        let part = check(system, options, until).expect(system);
        if !part.is_cut_short {
            return (count > 1).then_some(part);
        }
        assert!(matches!(part.verdict, Verdict::Unknown(_)));
        until = part.states_unique + states / 4;
    }
}

/// Formats all results of a search, except for its time and memory.
fn established(report: Report) -> String {
    let Report { properties, .. } = &report;
    let counts = (report.states_generated, report.states_unique, report.depth);
    let counts = (counts, report.states_on_ways);
    let rest = (&report.actions, &report.limits_hit, &report.messages);
    format!("{:?} {counts:?} {properties:?} {rest:?}", report.verdict)
}

#[test]
fn a_search_that_cannot_be_kept_says_so() {
    let folder = tempfile::tempdir().expect("a folder");
    let options = CheckOptions {
        engine: Engine::Compact,
        checkpoint: Some(folder.path().join("none").join("kept")),
        ..CheckOptions::new(Bounds::of(3).with(Limit::Elections, 2))
    };
    let error = check("raft", &options, 1).expect_err("no folder");
    let says = "cannot save the search in";
    assert!(error.to_string().contains(says), "{error}");
    let wrong = CheckOptions {
        bug: Some("vote-not-persisted".to_owned()),
        bounds: options.bounds.with(Limit::Crashes, 1),
        ..options
    };
    let found = check("raft", &wrong, u64::MAX).expect("a verdict is worth more");
    assert_eq!(found.verdict, Verdict::Invalid);
}

#[test]
fn a_file_that_is_not_of_this_search_is_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("kept");
    let kept = |elections| CheckOptions {
        engine: Engine::Compact,
        checkpoint: Some(file.clone()),
        ..CheckOptions::new(Bounds::of(3).with(Limit::Elections, elections))
    };
    check("raft", &kept(2), 1).expect("a search");
    let whole = fs::read(&file).expect("a file");
    let refused = |elections, bytes: &[u8], why: &str| {
        fs::write(&file, bytes).expect("the folder is mine");
        let error = check("raft", &kept(elections), 1).expect_err(why);
        assert!(error.to_string().contains(why), "{error}");
    };
    refused(
        1,
        &whole,
        "a different search: elections was 2, and is now 1.",
    );
    refused(2, b"fingerprints", "no saved search");
    refused(2, &whole[..whole.len() - 1], "damaged");
    for place in [60, whole.len() / 2, whole.len() - 12] {
        let mut other = whole.clone();
        other[place] ^= 1;
        refused(2, &other, "damaged");
    }
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_search_in_parts_establishes_what_one_at_once_does() {
        let folder = tempfile::tempdir().expect("a folder");
        let raft = Bounds::of(3).with(Limit::Elections, 1);
        let cases = [
            ("raft", raft.with(Limit::Crashes, 1), None),
            (
                "raft",
                raft.with(Limit::Operations, 1),
                Some("Whoever Is Healed Catches Up"),
            ),
            ("tla-two-phase", Bounds::of(5), None),
        ];
        for (place, (system, bounds, property)) in cases.into_iter().enumerate() {
            let whole_options = CheckOptions {
                engine: Engine::Compact,
                property: property.map(str::to_owned),
                threads: 1,
                ..CheckOptions::new(bounds)
            };
            let whole = check(system, &whole_options, u64::MAX).expect(system);
            let tried = (0..20).find_map(|attempt| {
                let parts = CheckOptions {
                    checkpoint: Some(folder.path().join(format!("{place}-{attempt}"))),
                    ..whole_options.clone()
                };
                Some((in_parts(system, &parts, whole.states_unique)?, parts))
            });
            let (last, parts) = tried.expect(system);
            let again = check(system, &parts, u64::MAX).expect(system);
            let whole = established(whole);
            assert_eq!(established(last), whole);
            assert_eq!(established(again), whole, "its end is known as well");
        }
    }
}
