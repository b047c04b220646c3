//! Tests the journal on a simulated disk that loses unsynced data: every crash of small scripts,
//! and random crashes of longer ones.
//!
//! A *persist* is a list of records that must reach the disk together. The records here edit a list
//! of numbers. A *script* is a list of these steps:
//!
//! - `Commit`: one group commit of several persists, so a list of lists of records.
//! - `Checkpoint`: replaces the journal with a checkpoint.
//! - `CheckpointAround`: the same, with a group commit while the checkpoint is under way.
//! - `Restart`: ends the process, and starts it again.
//!
//! After any crash, the journal must keep three guarantees. A broken one is reported with these
//! words:
//!
//! | guarantee | report |
//! |---|---|
//! | The node can start again. | "the node does not go on", with the error |
//! | It finds a prefix of its persists, with all that were reported as durable. | "none of the prefixes" |
//! | Its *incarnation*, a count of its starts, is higher than any that other nodes have seen. | "has spoken" |
//!
//! The files of this module:
//!
//! | file | holds |
//! |---|---|
//! | `disk.rs`, `content.rs` | the simulated disk |
//! | `images.rs` | the disks that a crash may leave |
//! | `machine.rs` | the state machine whose records are written |
//! | `explore.rs` | checks that the journal recovers from every crash of a script |
//! | `random.rs` | long lives of a node, generated from a seed |

mod content;
mod disk;
mod explore;
mod images;
pub(super) mod machine;
mod random;

use self::explore::{Explorer, Step};
use self::machine::Record;
use crate::Bulk;
use crate::runtime::Mutant;

/// Returns a persist that appends these numbers.
fn push(entries: impl IntoIterator<Item = u64>) -> Vec<Record> {
    entries.into_iter().map(Record::Push).collect()
}

/// Returns a persist that is longer than a sector of 512 bytes, so that a crash can tear it. A
/// small number is encoded in one byte. Adding 2^40 makes each of the 150 numbers take six.
fn long(first: u64) -> Vec<Record> {
    vec![Record::Install(
        (first..first + 150).map(|n| n + (1 << 40)).collect(),
    )]
}

/// Checks that the journal keeps its guarantees after every crash of the script.
fn assert_every_crash_recovers(script: &[Step]) {
    // `None` selects the journal without a seeded bug.
    let explored = Explorer::of(None).crashes(script);
    let explored = explored.unwrap_or_else(|broken| panic!("{}", broken.0));
    println!("{explored:?}");
    assert!(explored.crashes > 20, "{explored:?}");
}

#[test]
fn the_first_start_and_appends() {
    assert_every_crash_recovers(&[
        Step::Commit(vec![push([1, 2])]),
        Step::Commit(vec![push([3])]),
    ]);
}

#[test]
fn group_commits_of_several_sectors() {
    assert_every_crash_recovers(&[
        Step::Commit(vec![push([1]), long(5), push([2, 3])]),
        Step::Commit(vec![push([4]), push([5])]),
    ]);
}

#[test]
fn a_snapshot_installed_in_the_place_of_entries() {
    assert_every_crash_recovers(&[
        Step::Commit(vec![push([1, 2, 3]), vec![Record::TruncateFrom(1)]]),
        Step::Commit(vec![long(5)]),
        Step::Commit(vec![vec![Record::TruncateFrom(2), Record::Push(9)]]),
    ]);
}

/// Checks the same guarantees with each disk operation failing in turn.
fn assert_every_failure_recovers(script: &[Step]) {
    let explored = Explorer::of(None).failures(script);
    let explored = explored.unwrap_or_else(|broken| panic!("{}", broken.0));
    println!("{explored:?}");
    assert!(explored.crashes > 20, "{explored:?}");
}

/// Returns the description of the crash that exposes a seeded bug of the journal.
fn refutation(mutant: Mutant) -> String {
    let script = [
        Step::Commit(vec![push([1])]),
        Step::Checkpoint,
        Step::Commit(vec![long(5)]),
        Step::Restart,
    ];
    let crashes = Explorer::of(Some(mutant)).crashes(&script);
    let failures = || Explorer::of(Some(mutant)).failures(&script);
    let broken = crashes.and_then(|_| failures()).expect_err("refuted");
    println!("{mutant}: {}", broken.0);
    broken.0
}

#[test]
fn a_folder_that_is_not_synced_is_noticed() {
    let why = refutation(Mutant::FolderNotSynced);
    assert!(why.contains("after a power loss"), "{why}");
}

#[test]
fn a_torn_tail_that_is_kept_is_noticed() {
    let why = refutation(Mutant::TornTailKept);
    // The next start cannot read the journal.
    assert!(why.contains("the node does not go on: read"), "{why}");
}

#[test]
fn an_incarnation_that_is_not_raised_is_noticed() {
    let why = refutation(Mutant::IncarnationNotRaised);
    assert!(why.contains("has spoken"), "{why}");
}

mod core_sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn each_operation_fails_in_turn() {
        assert_every_failure_recovers(&[
            Step::Commit(vec![push([1, 2])]),
            Step::CheckpointAround(vec![push([3])]),
            Step::Restart,
            Step::Commit(vec![push([4])]),
        ]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run"]
    fn a_sync_that_is_tried_again_is_noticed() {
        let why = refutation(Mutant::SyncRetried);
        assert!(why.contains("fails by Eio: after a power loss"), "{why}");
        assert!(why.contains("none of the prefixes"), "{why}");
    }
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn bulk_data_next_to_the_journal() {
        // A `Beside` record has bytes that are stored in a file next to the journal.
        let beside = |byte, length| vec![Record::Beside(Bulk(vec![byte; length]))];
        assert_every_crash_recovers(&[
            Step::Commit(vec![beside(1, 600), push([1])]),
            Step::Restart,
            Step::Commit(vec![beside(2, 3)]),
            Step::CheckpointAround(vec![push([3]), beside(4, 2)]),
        ]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn checkpoints_and_what_follows_them() {
        assert_every_crash_recovers(&[
            Step::Commit(vec![push([1, 2])]),
            Step::Checkpoint,
            Step::Commit(vec![push([3])]),
            Step::CheckpointAround(vec![push([4])]),
            Step::Commit(vec![push([5])]),
        ]);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn restarts_between_everything() {
        assert_every_crash_recovers(&[
            Step::Restart,
            Step::Commit(vec![push([1, 2])]),
            Step::Restart,
            Step::Checkpoint,
            Step::Restart,
            Step::Commit(vec![push([3])]),
            Step::Restart,
        ]);
    }
}
