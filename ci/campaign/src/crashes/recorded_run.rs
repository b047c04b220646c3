//! The result of the first phase of `tribunal crashes`, and the input of the second.
//!
//! The first phase runs a short workload, and records each *call*: a system call that changes or
//! syncs a file. The second phase simulates power failures. It picks a call, builds the files that
//! a crash just before that call could have left, restarts the nodes on this *disk*, and checks
//! their responses. One such restart is a *trial*.
//!
//! A [`Scenario`] here is not a script of faults. It describes the crash of one trial: the call,
//! and the unsynced changes that are lost. It may add a second crash during the recovery from the
//! first.

use std::time::{Duration, Instant};

use tribunal_histories::History;
use tribunal_nemesis::disk::crash::{CrashPlan, CrashState, DiskModel, Recording};
use tribunal_plan::Plan;

use super::histories::history_until;
use super::scenario::Scenario;
use super::trial::{FIRST_START_WAIT_FACTOR, TrialDisk, WAIT_FACTOR};

/// A run's history and its file operations, from which the disk of each crash is built.
pub struct RecordedRun {
    /// The options of the run, such as its system, workload and seed.
    pub plan: Plan,
    /// The rules for which unsynced changes a crash can lose.
    pub model: DiskModel,
    /// The calls of all nodes, in order.
    pub recording: Recording,
    /// The clients' operations during the workload.
    pub history: History,
    /// The groups of nodes whose crashes are tried. The trials go through the groups in this order.
    pub targets: Vec<DiskTarget>,
    /// The moment from which the history counts its times.
    pub started: Instant,
    /// The index in `recording.calls` at which the workload ends. The shutdown comes after it.
    pub last_call: usize,
    /// The time that the nodes took to start and serve, before the workload.
    pub first_start: Duration,
}

/// A group of nodes whose crashes are tried, usually one service. A crash hits one of these nodes.
pub struct DiskTarget {
    /// The name of the service, or of the single node that the user chose. `None` for a system
    /// without services.
    pub name: Option<String>,
    /// The indices of the nodes, from 0.
    pub nodes: Vec<usize>,
}

impl RecordedRun {
    /// Returns the `nodes` of each target.
    pub fn target_nodes(&self) -> Vec<Vec<usize>> {
        self.targets.iter().map(|it| it.nodes.clone()).collect()
    }

    /// Returns an iterator over the crashes to try during the workload and the shutdown. Only the
    /// nodes in `groups` crash.
    pub fn plan_crashes(&self, groups: &[Vec<usize>]) -> CrashPlan<'_> {
        CrashPlan::new(&self.recording, self.model, self.plan.seed).for_groups(groups)
    }

    /// Builds the disk that `scenario` leaves, with the instructions for its trial.
    pub fn trial_disk(&self, scenario: &Scenario) -> TrialDisk {
        // A second crash refers to the calls of the recovery, which has its own recording.
        let (last_recording, last_crash) = scenario.last(&self.recording);

        // A user's own workload may have a model that allows stale reads. An old value right after
        // the restart then proves no loss. So the trial gets the history before the crash, and
        // repeats its reads until they have caught up with that history.
        let user_workload = self.plan.load.workload.own;
        let lagging_model = user_workload.and_then(|it| it.model_with_lagging_reads());
        let reads_may_lag = lagging_model.is_some();

        // The trial waits for the nodes this many times as long as the slowest restart so far. If
        // the crash came before the cluster had ever served, nothing was acknowledged yet. A
        // node that does not start is then usually no violation, so a wait that is too short causes
        // little harm.
        let wait_factor = if scenario.is_in_first_start(&self.recording) {
            FIRST_START_WAIT_FACTOR
        } else {
            WAIT_FACTOR
        };

        TrialDisk {
            image: scenario.disk(&self.recording),
            before: reads_may_lag.then(|| self.history_before(scenario)),
            node: last_recording.calls[last_crash.call].node,
            // Suppose that the crash leaves half a record in a log, and the node appends new
            // records behind it. The node serves correctly, but its next recovery may stop at the
            // broken record and lose the new ones. Only a second start shows that.
            starts_twice: scenario.has_partial_call(&self.recording),
            wait_factor,
        }
    }

    /// Returns the history up to the first crash of `scenario`. Operations without a response by
    /// then stay open.
    pub fn history_before(&self, scenario: &Scenario) -> History {
        let call = &self.recording.calls[scenario.first.call];
        history_until(&self.history, call, self.started)
    }

    /// Returns the mildest scenario: a crash at the end of the workload, with nothing lost. The
    /// second phase tries this first, to see that the nodes can restart at all.
    pub fn intact(&self) -> Scenario {
        Scenario::of(CrashState::with_nothing_lost(self.last_call))
    }
}
