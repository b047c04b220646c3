//! Chooses the recoveries to crash, and takes turns among their disks.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::sync::Arc;

use tribunal_nemesis::disk::crash::{CrashPlan, CrashState, DiskModel, Recording};

use super::scenario::{Fate, Scenario, fate_of, without_digits};

/// The disks of one start beyond the first of each crash point. They suffice to single out each of
/// seven unsynced changes in every way, and leave time for other recoveries.
const MORE_DISKS: usize = 50;

/// All disks of one start wait in memory. `initdb` alone has a thousand crash points.
const DISKS_MAX: usize = 256;

/// Each kind of crash gets a recovery in this many parts of the workload. Many stores use two
/// headers in turn, and four tries rarely miss one of them.
const WORKLOAD_PARTS: usize = 4;

pub enum RecoveryJob {
    /// Record the recovery from this crash.
    Record(CrashState),
    Try(Scenario),
}

enum Turn {
    Unrecorded(CrashState),
    Disks(VecDeque<Scenario>),
}

/// What the recoveries from two crashes have in common if they probably do the same.
#[derive(PartialEq, Eq, Hash)]
struct CrashKind {
    next_call: String,
    /// The kinds of unsynced calls, each with its fate.
    unsynced: BTreeSet<(String, Fate)>,
    has_torn_start: bool,
    /// The same calls meet other data in each part of the workload.
    part: usize,
}

pub struct Recoveries {
    model: DiskModel,
    seed: u64,
    /// The nodes that may lose power.
    groups: Vec<Vec<usize>>,
    kinds: HashSet<CrashKind>,
    turns: VecDeque<Turn>,
}

impl CrashKind {
    fn of(run: &Recording, crash: &CrashState) -> CrashKind {
        let mut unsynced = BTreeSet::new();
        for call in &run.calls[..crash.call] {
            if crash.unsynced.range(call.steps.clone()).next().is_some() {
                unsynced.insert((without_digits(&call.text), fate_of(call, crash)));
            }
        }

        let start = run.start_calls.unwrap_or(0);
        CrashKind {
            next_call: without_digits(&run.calls[crash.call].text),
            unsynced,
            has_torn_start: crash.has_torn_start(),
            part: WORKLOAD_PARTS * (crash.call - start) / (run.calls.len() - start),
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

    pub fn add_first_start(&mut self, run: &Recording) {
        let plan = CrashPlan::of_start(run, self.model, self.seed).for_groups(&self.groups);
        let disks = first_disks(plan).map(Scenario::of);
        self.turns.push_back(Turn::Disks(disks.collect()));
    }

    /// Takes a crash from which the nodes have recovered, unless a similar one was taken.
    pub fn offer(&mut self, run: &Recording, crash: &CrashState) {
        if self.kinds.insert(CrashKind::of(run, crash)) {
            self.turns.push_back(Turn::Unrecorded(crash.clone()));
        }
    }

    pub fn add_recorded(&mut self, first: &CrashState, recovery: Recording) {
        let recovery = Arc::new(recovery);
        let plan = CrashPlan::new(&recovery, self.model, self.seed).for_groups(&self.groups);
        let disks = first_disks(plan).map(|second| Scenario {
            first: first.clone(),
            second: Some((Arc::clone(&recovery), second)),
        });
        self.turns.push_front(Turn::Disks(disks.collect()));
    }

    /// The number of jobs that wait. A recovery that is not recorded yet will bring more.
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
                    if let Some(scenario) = disks.pop_front() {
                        self.turns.push_back(Turn::Disks(disks));
                        return Some(RecoveryJob::Try(scenario));
                    }
                }
            }
        }
    }
}

fn first_disks(plan: CrashPlan<'_>) -> impl Iterator<Item = CrashState> {
    let count = (plan.points + MORE_DISKS).min(DISKS_MAX);
    plan.take(count)
}
