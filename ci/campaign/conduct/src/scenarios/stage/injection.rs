//! Hands the faults of a script to the nemesis, and records them in the `journal`. A fault's id is
//! its position in that journal.
//!
//! A fault may first have to wait for its trigger point, or for its nodes to be free. This file
//! also decides how long it may wait.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::nemesis::HeldFault;
use tribunal_nemesis::schedule::{FaultWindow, ScheduledFault, Targets};
use tribunal_scripts::fault_step::FaultStep;

use crate::scenarios::LiveStage;

/// The time for which a fault with a length waits for its trigger point, or for its nodes.
const TRIGGER_WITHIN: Duration = Duration::from_secs(4);

impl LiveStage<'_> {
    /// Begins the fault of a step at once, and returns its id. A *held* fault has no length, and
    /// lasts until a later step releases it.
    pub(super) fn begin_fault(&mut self, mut fault: ScheduledFault, step: &FaultStep) -> u64 {
        self.end_first_starts(&fault);
        fault.at = self.journal.now();
        // The fault may wait for a system call on certain files, such as a write to `state`. A fix
        // of the system may write `state.tmp` instead, so that the call never comes. With
        // `--or-rarest`, the fault then waits at the files that get this call least often.
        if step.can_change_file {
            fault.file = self.find_other_files(&fault).or(fault.file);
        }
        let id = self.journal.add(fault.clone(), step.is_held());

        if step.is_held() {
            fault.lasts = HeldFault::ENDLESS;
        }
        let handle = self.load.nemesis.begin(fault, id, wait_limit(step));
        self.round_faults.insert(id, handle);
        id
    }

    /// Begins faults that have their own times within the round, and returns their ids.
    pub(super) fn begin_timed_faults(
        &mut self,
        faults: Vec<ScheduledFault>,
        within: Option<Duration>,
    ) -> Range<u64> {
        let plan = self.load.plan;
        let (first_id, now) = (self.journal.len(), self.journal.now());
        let mut last_end = now;
        for mut fault in faults {
            self.end_first_starts(&fault);
            fault.at += self.round_began;
            // The nemesis begins a fault at once if its time has passed. If the run saves its
            // faults as scripts for a replay, record that real time. Any other run is replayed from
            // its schedule, which keeps the planned times.
            if plan.is_recorded_as_scripts() {
                fault.at = fault.at.max(now);
            }
            last_end = last_end.max(fault.end());
            let is_held = false;
            self.journal.add(fault, is_held);
        }

        let window = self.window_for(last_end, within);
        let (schedule, part) = (&self.journal.schedule, first_id..self.journal.len());
        let ids = first_id as u64..part.end as u64;
        let handles = self.load.nemesis.begin_part(schedule, part, now, window);
        self.round_faults.extend(ids.clone().zip(handles));
        ids
    }

    /// Returns the latest times at which a waiting fault may still begin, among faults that are
    /// planned to end by `last_end`. Faults on nodes and links must begin before the window's
    /// `quiet`. Requests such as a change of members disturb little, and may begin until its `end`.
    fn window_for(&self, last_end: Duration, within: Option<Duration>) -> FaultWindow {
        let plan = self.load.plan;
        let of_whole_load = plan.fault_window();
        // These faults need a window of their own if a check follows each round, or if they end
        // later than the load was planned to.
        let is_checked_after_round = plan.is_paced();
        if is_checked_after_round || last_end > of_whole_load.quiet {
            let quiet = last_end + within.unwrap_or(TRIGGER_WITHIN);
            let end = quiet + plan.deadlines.overtime();
            return FaultWindow { quiet, end };
        }
        of_whole_load
    }

    /// Switches the late nodes that a fault may hit to their restart command. A *late* node stays
    /// down until a `start` step. Its first command may join the cluster, which a restart after
    /// this fault must not do again. The `operator`, which runs such steps, ignores all other
    /// nodes.
    fn end_first_starts(&mut self, fault: &ScheduledFault) {
        let nodes = match &fault.targets {
            Targets::Nodes(nodes) => nodes.clone(),
            _ => self.load.plan.late_nodes(),
        };
        nodes
            .into_iter()
            .for_each(|node| self.operator.end_first_start(node));
    }
}

/// Returns the time for which the nemesis may wait before it begins the fault of a step.
fn wait_limit(step: &FaultStep) -> Duration {
    // With a trigger point, `--within` limits the wait for that point. Without one, the player has
    // already spent that time waiting for the fault's nodes, so the usual limit applies.
    let has_trigger_point = step.after.is_some();
    match step.within {
        Some(within) if has_trigger_point => within,
        _ if step.is_held() => HeldFault::TARGET_TIMEOUT,
        _ => TRIGGER_WITHIN,
    }
}
