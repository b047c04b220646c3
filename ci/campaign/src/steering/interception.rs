//! Finds out whether a soak's nodes work while their file operations are intercepted. A node that
//! uses `sudo` does not.
//!
//! The soak needs the interception to see trigger points among those operations. A run that has it
//! is *watched*. If the nodes start in other runs but keep failing in watched ones, the soak
//! discards those failures, and watches no more runs.

use tribunal_nemesis::FaultScope;
use tribunal_plan::Plan;
use tribunal_plan::series::FileWatch;

use super::{ChosenRun, Steering};

/// The number of failed starts after which the soak stops intercepting file operations. A single
/// failure would prove nothing, because a start can fail for other reasons.
const FAILED_STARTS_MAX: u32 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Interception {
    /// No run has reached its load yet.
    Untried,
    /// The nodes have started only in runs that were not watched. So if they fail to start in a
    /// watched run, the interception is the suspect.
    InDoubt { failed_starts: u32 },
    /// A watched run has reached its load.
    Works,
    /// This host cannot intercept, or `FAILED_STARTS_MAX` watched runs have failed to start.
    Impossible,
}

impl Interception {
    pub(super) fn on_this_host() -> Interception {
        // `lacking` returns the reason, if any, why this host cannot intercept file operations.
        match FaultScope::Disks.lacking(&[]) {
            Some(_) => Interception::Impossible,
            None => Interception::Untried,
        }
    }

    /// Returns the state after a run that has reached its load.
    pub(super) fn after_start_of(self, run: &ChosenRun) -> Interception {
        match self {
            _ if run.is_watched() => Interception::Works,
            Interception::Untried => Interception::InDoubt { failed_starts: 0 },
            known => known,
        }
    }
}

impl ChosenRun {
    fn is_watched(&self) -> bool {
        self.plan.series.watches_files()
    }
}

impl Steering {
    /// Makes a run watched, unless that is impossible.
    pub(super) fn watch_files(&self, plan: &mut Plan, watch: FileWatch) {
        if self.interception != Interception::Impossible {
            plan.series.watch_files(watch);
        }
    }

    /// Records that a run never reached its load. Returns a reason to discard the run, if the
    /// interception of its file operations may be the only cause.
    pub fn excuse_failed_start(&mut self, run: &ChosenRun) -> Option<&'static str> {
        let Interception::InDoubt { failed_starts } = self.interception else {
            return None;
        };
        if !run.is_watched() {
            return None;
        }

        let failed_starts = failed_starts + 1;
        if failed_starts < FAILED_STARTS_MAX {
            self.interception = Interception::InDoubt { failed_starts };
            return Some("the nodes did not start while their calls on files were intercepted");
        }
        self.interception = Interception::Impossible;
        Some(
            "the nodes do not start while their calls on files are intercepted, so faults now target only log lines",
        )
    }
}
