//! Random tests of the journal. A *life* is a series of starts of one node, generated from a seed.
//! Each start runs a random script, may have a failing operation, and crashes at a random moment.

use std::ops::Range;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::disk::{Failure, Simulated, State};
use super::explore::{Explorer, Exposure, Step, Stop};
use super::images::after_power_loss;
use super::{Record, long, push};
use crate::runtime::Mutant;

/// The number of lives, unless `JOURNAL_SEED` names one seed.
const LIVES: u64 = 300;

/// The end of the range of seeds, one for each life, in which a seeded bug must be detected. A bug
/// that needs one particular operation to fail rarely shows.
const LIVES_MAX: u64 = 4000;

/// The approximate number of disk operations in a start and its script.
const OPERATIONS: usize = 40;

/// The number of starts in a life.
const STARTS: usize = 8;

fn script(random: &mut ChaCha8Rng) -> Vec<Step> {
    let mut script = Vec::new();
    for _ in 0..random.random_range(0..5) {
        script.push(match random.random_range(0..6) {
            0 => Step::Checkpoint,
            1 => Step::Restart,
            _ => Step::Commit(
                (0..random.random_range(1..4))
                    .map(|_| persist(random))
                    .collect(),
            ),
        });
    }
    script
}

fn persist(random: &mut ChaCha8Rng) -> Vec<Record> {
    let entry = random.random_range(0..1000);
    match random.random_range(0..6) {
        0 => vec![
            Record::TruncateFrom(random.random_range(0..4)),
            Record::Push(entry),
        ],
        1 => long(entry),
        count => push(entry..entry + count),
    }
}

/// Runs one life. An error describes the guarantee that was broken.
fn live(seed: u64, mutant: Option<Mutant>) -> Result<(), String> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let explorer = Explorer::of(mutant);
    // `said` holds the node's promises so far: the writes that must survive, and its incarnation.
    let (mut state, mut said) = (State::empty(), Exposure::default());
    for start in 0..STARTS {
        let disk = Simulated::new(state, said.clone());
        if random.random_range(0..2) == 0 {
            let how = [Failure::Eio, Failure::Enospc][random.random_range(0..2)];
            disk.fail(random.random_range(0..OPERATIONS), how);
        }
        match explorer.perform_on(&disk, &script(&mut random), said) {
            // The node may stop only because of an injected failure.
            Err(Stop::Ended(error)) if !disk.has_failed() => {
                return Err(format!("start {start}: the node does not go on: {error}"));
            }
            Err(Stop::Broken(why)) => return Err(format!("start {start}: {why}")),
            _ => {}
        }
        // Crash at a random moment: by a kill one time in three, otherwise by a power loss.
        let moments = disk.moments();
        let moment = &moments[random.random_range(0..moments.len())];
        said = moment.said.clone();
        // After a kill, a read-only file system would stay so, and the node could never start
        // again.
        let kill = random.random_range(0..3) == 0 && !moment.state.is_read_only();
        state = match kill {
            true => moment.state.clone(),
            false => {
                let images = after_power_loss(&moment.state);
                let place = random.random_range(0..images.len());
                let mut images: Vec<State> = images.into_iter().collect();
                // Sort the images, so that the seed's choice does not depend on their order.
                images.sort_unstable();
                images.swap_remove(place)
            }
        };
    }
    Ok(())
}

fn assert_lives_recover(seeds: Range<u64>) {
    let seeds = match std::env::var("JOURNAL_SEED") {
        Ok(seed) => vec![seed.parse().expect("JOURNAL_SEED is a number")],
        Err(_) => seeds.collect(),
    };
    for seed in seeds {
        live(seed, None).unwrap_or_else(|why| panic!("JOURNAL_SEED={seed}: {why}"));
    }
}

#[test]
fn random_lives_recover_from_their_crashes() {
    assert_lives_recover(0..LIVES / 6);
}

/// Asserts that some life, from the seed `from` on, exposes a seeded bug.
fn is_noticed(mutant: Mutant, from: u64) {
    let refuted = (from..LIVES_MAX).find(|seed| live(*seed, Some(mutant)).is_err());
    println!("{mutant}: refuted by seed {refuted:?}");
    assert!(refuted.is_some(), "{mutant}");
}

#[test]
fn random_lives_notice_every_wrong_journal() {
    is_noticed(Mutant::FolderNotSynced, 0);
    is_noticed(Mutant::IncarnationNotRaised, 0);
    is_noticed(Mutant::TornTailKept, 0);
    // Only one life in hundreds exposes this bug, so start near such a seed.
    is_noticed(Mutant::SyncRetried, 540);
}

mod sweeps {
    use super::*;

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn many_random_lives_recover_from_their_crashes() {
        assert_lives_recover(LIVES / 6..LIVES);
    }

    #[test]
    #[ignore = "a sweep: run by .ci/run all"]
    fn random_lives_notice_a_sync_that_is_tried_again() {
        is_noticed(Mutant::SyncRetried, 0);
    }
}
