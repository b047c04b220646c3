//! Tests the journal of a check, from which a part of the check resumes after a restart.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;

use tribunal_search::check::{SearchExtras, SearchJournal, SearchOutcome};
use tribunal_search::report::Verdict;
use tribunal_search::{Bounds, CheckOptions, Limit};

use crate::models::catalogue::named;

/// Starts a check with one search. Returns the number of searches that its journal already had, and
/// the outcome.
fn start(file: &Path, crashes: u8) -> (usize, SearchOutcome) {
    let bounds = Bounds::of(3).with(Limit::Operations, 1);
    let options = CheckOptions {
        threads: 1,
        ..CheckOptions::new(
            bounds
                .with(Limit::Elections, 1)
                .with(Limit::Crashes, crashes),
        )
    };

    let journal = SearchJournal::open(file).unwrap();
    let (system, extras) = (named("single-decree"), SearchExtras::default());
    let go_on = &mut |_| ControlFlow::Continue(());
    let outcome = journal.search(&*system, &options, &extras, go_on);
    (journal.earlier_count(), outcome.unwrap())
}

#[test]
fn a_finished_search_comes_back_whole_and_another_one_runs() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("searches");
    let (known, first) = start(&file, 0);
    assert_eq!((known, &first.report.verdict), (0, &Verdict::Valid));

    // The text includes the duration of the search, so it is equal only if the search did not run
    // again.
    let (known, again) = start(&file, 0);
    assert_eq!((known, format!("{again:?}")), (1, format!("{first:?}")));

    let (_, wider) = start(&file, 1);
    assert!(wider.report.states_unique > first.report.states_unique);
}

#[test]
fn a_record_that_was_cut_short_is_dropped_and_the_journal_goes_on() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("searches");
    start(&file, 0);
    start(&file, 1);

    let content = fs::read(&file).unwrap();
    fs::write(&file, &content[..content.len() - 3]).unwrap();
    assert_eq!(start(&file, 1).0, 1);
    assert_eq!(start(&file, 1).0, 2);
}

#[test]
fn the_journal_of_another_build_is_not_trusted() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("searches");
    start(&file, 0);

    let mut content = fs::read(&file).unwrap();
    content["tribunal searches of ".len()] ^= 1;
    fs::write(&file, content).unwrap();
    assert_eq!(start(&file, 0).0, 0);
}
