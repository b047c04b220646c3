//! Lets `tribunal crashes` crash the nodes while they start, and not only during the workload.
//!
//! A simulated crash leaves a set of files, called a *disk*. The start of the nodes on that disk is
//! a *recovery*. It changes files too, so a second crash can interrupt it. A `Scenario` here is a
//! first crash and perhaps such a second one.
//!
//! 1. `offer` gets each first crash that the nodes have survived, and queues one of each
//!    `CrashKind`.
//! 2. `next_job` asks for the file operations of that recovery to be recorded.
//! 3. `add_recorded` plans crashes at that recording's *crash points*, the positions between its
//!    system calls.
//! 4. `next_job` hands out their disks. The recoveries take turns, so that each gets some of the
//!    time.
//!
//! The very first start, on empty folders, is in the same queue. It is recorded already.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use tribunal_nemesis::disk::crash::{CrashPlan, CrashState, DiskModel, Recording};

use super::scenario::{Fate, Scenario, fate_of, without_digits};

/// A recovery gets one disk for each crash point, and this many more in total.
///
/// Each unsynced change at a point gives several disks, such as one that loses only that change and
/// one that keeps only it. This number is enough for one point with seven unsynced changes, and
/// still leaves time for other recoveries.
const MORE_DISKS: usize = 50;

/// The most disks of one recovery or first start, since they all wait in memory. `initdb` has a
/// thousand crash points by itself.
const DISKS_MAX: usize = 256;

/// The number of parts into which the workload is divided. Each kind of crash gets a recovery in
/// each part. Many stores keep two copies of a file's header and write them in turn, and four tries
/// rarely miss one of the copies.
const WORKLOAD_PARTS: usize = 4;

pub enum RecoveryJob {
    /// Record the recovery from this crash.
    Record(CrashState),
    /// Restart on the disk that these crashes leave.
    Try(Scenario),
}

/// A place in the queue: a recovery that must still be recorded, or the disks that are left to try
/// for one.
enum Turn {
    Unrecorded(CrashState),
    Disks(VecDeque<Scenario>),
}

/// The features that two crashes share if their recoveries probably do the same.
#[derive(PartialEq, Eq, Hash)]
struct CrashKind {
    /// The call that the crash prevented. Digits are removed from all calls here, so that offsets
    /// and sizes make no difference.
    next_call: String,
    /// The kinds of unsynced calls, each with its fate: kept, lost, or partly kept.
    unsynced: BTreeSet<(String, Fate)>,
    /// True if only the second half of a write is on the disk.
    has_only_end_of_write: bool,
    /// The part of the workload that the crash is in. The same calls meet other data in each part.
    part: usize,
}

pub struct Recoveries {
    model: DiskModel,
    seed: u64,
    /// The nodes that may lose power, as their indices in a recording, grouped by service.
    groups: Vec<Vec<usize>>,
    /// The kinds of crash that have had a recovery queued.
    kinds: HashSet<CrashKind>,
    turns: VecDeque<Turn>,
}

impl CrashKind {
    fn of(recording: &Recording, crash: &CrashState) -> CrashKind {
        let mut unsynced = BTreeSet::new();
        for call in &recording.calls[..crash.call] {
            if crash.unsynced.range(call.steps.clone()).next().is_some() {
                unsynced.insert((without_digits(&call.text), fate_of(call, crash)));
            }
        }

        // The recording begins with the calls of the nodes' first start.
        let first_workload_call = recording.start_calls.unwrap_or(0);
        CrashKind {
            next_call: without_digits(&recording.calls[crash.call].text),
            unsynced,
            has_only_end_of_write: crash.has_torn_start(),
            part: WORKLOAD_PARTS * (crash.call - first_workload_call)
                / (recording.calls.len() - first_workload_call),
        }
    }
}

impl Recoveries {
    pub fn new(model: DiskModel, seed: u64, groups: Vec<Vec<usize>>) -> Recoveries {
        Recoveries {
            model,
            seed,
            groups,
            kinds: HashSet::new(),
            turns: VecDeque::new(),
        }
    }

    /// Queues crashes of the very first start, which creates the nodes' files.
    pub fn add_first_start(&mut self, recording: &Recording) {
        let plan = CrashPlan::of_start(recording, self.model, self.seed).for_groups(&self.groups);
        let disks = limit_crashes(plan).map(Scenario::of);
        self.turns.push_back(Turn::Disks(disks.collect()));
    }

    /// Queues the recovery from a crash that the nodes have survived, unless a similar crash is
    /// queued already.
    pub fn offer(&mut self, recording: &Recording, crash: &CrashState) {
        if self.kinds.insert(CrashKind::of(recording, crash)) {
            self.turns.push_back(Turn::Unrecorded(crash.clone()));
        }
    }

    /// Queues second crashes during `recovery`, the recorded start after the crash `first`.
    pub fn add_recorded(&mut self, first: &CrashState, recovery: Recording) {
        let recovery = Arc::new(recovery);
        let plan = CrashPlan::new(&recovery, self.model, self.seed).for_groups(&self.groups);
        let disks = limit_crashes(plan).map(|second| Scenario {
            first: first.clone(),
            second: Some((Arc::clone(&recovery), second)),
        });
        // The recording took this recovery's turn without trying a disk, so its first disk comes
        // next.
        self.turns.push_front(Turn::Disks(disks.collect()));
    }

    /// Returns the number of waiting jobs. A recovery that is not recorded yet will bring more.
    pub fn waiting_jobs(&self) -> usize {
        let jobs = self.turns.iter().map(|turn| match turn {
            Turn::Unrecorded(_) => 1,
            Turn::Disks(disks) => disks.len(),
        });
        jobs.sum()
    }

    pub fn has_unrecorded(&self) -> bool {
        self.turns
            .iter()
            .any(|turn| matches!(turn, Turn::Unrecorded(_)))
    }

    pub fn next_job(&mut self) -> Option<RecoveryJob> {
        loop {
            match self.turns.pop_front()? {
                Turn::Unrecorded(crash) => return Some(RecoveryJob::Record(crash)),
                Turn::Disks(mut disks) => {
                    // Take one disk, and send the rest to the back of the queue.
                    if let Some(scenario) = disks.pop_front() {
                        self.turns.push_back(Turn::Disks(disks));
                        return Some(RecoveryJob::Try(scenario));
                    }
                }
            }
        }
    }
}

/// Returns the crashes of a plan that there is time for. A plan begins with one crash for each of
/// its points.
fn limit_crashes(plan: CrashPlan<'_>) -> impl Iterator<Item = CrashState> {
    let count = (plan.points + MORE_DISKS).min(DISKS_MAX);
    plan.take(count)
}
