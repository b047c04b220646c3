//! The run whose crashes `tribunal crashes` tries, and the disk that each of them leaves.
//!
//! A *crash point* is the position of the recorded system call before which a crash comes. A
//! [`Scenario`] here is one crash, and perhaps a second during the recovery from it.

use std::time::{Duration, Instant};

use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{CrashPlan, CrashState, DiskModel, Recording};
use tribunal_plan::Plan;

use super::histories::history_until;
use super::scenario::Scenario;
use super::trial::{FIRST_START_WAIT_FACTOR, TrialDisk, WAIT_FACTOR};

/// A run's history and its file operations, from which the disk of each crash is built.
pub struct RecordedRun {
    pub plan: Plan,
    /// The disk model, which says what a crash can leave of unsynced changes.
    pub model: DiskModel,
    pub recording: Recording,
    pub history: History,
    /// The nodes whose crashes are tried, in the order of their turns.
    pub targets: Vec<DiskTarget>,
    /// The moment from which the history counts its times.
    pub started: Instant,
    /// The last crash point of the workload, as a position among the recorded calls.
    pub last_call: usize,
    /// The time until the nodes served for the first time.
    pub first_start: Duration,
}

/// The nodes of one service, which lose power one at a time.
pub struct DiskTarget {
    /// The name of the service, or of the single node that was asked for. `None` for a system
    /// without services.
    pub name: Option<String>,
    /// The positions of the nodes.
    pub nodes: Vec<usize>,
}

impl RecordedRun {
    /// Returns the positions of the nodes of each target.
    pub fn target_nodes(&self) -> Vec<Vec<usize>> {
        self.targets.iter().map(|it| it.nodes.clone()).collect()
    }

    /// Plans the crashes during the workload and the shutdown, for these groups of nodes.
    pub fn plan_crashes(&self, groups: &[Vec<usize>]) -> CrashPlan<'_> {
        CrashPlan::new(&self.recording, self.model, self.plan.seed).for_groups(groups)
    }

    pub fn trial_disk(&self, scenario: &Scenario) -> TrialDisk {
        let (recording, crash) = scenario.last(&self.recording);
        let own = self.plan.load.workload.own;
        let lagging_model = own.and_then(|own| own.model_with_lagging_reads());
        TrialDisk {
            image: scenario.disk(&self.recording),
            // If reads may lag, the restart waits until they catch up with this history.
            before: lagging_model.map(|_| self.history_before(scenario)),
            node: recording.calls[crash.call].node,
            // A recovery that leaves half a call in place can hide later writes. Only a second
            // start shows that.
            starts_twice: scenario.has_partial_call(&self.recording),
            // The wait for the nodes is this multiple of the longest restart so far.
            wait_factor: if scenario.is_in_first_start(&self.recording) {
                FIRST_START_WAIT_FACTOR
            } else {
                WAIT_FACTOR
            },
        }
    }

    pub fn history_before(&self, scenario: &Scenario) -> History {
        let call = &self.recording.calls[scenario.first.call];
        history_until(&self.history, call, self.started)
    }

    /// Returns the scenario of a crash at the end of the workload, with nothing lost.
    pub fn intact(&self) -> Scenario {
        Scenario::of(CrashState::with_nothing_lost(self.last_call))
    }
}
