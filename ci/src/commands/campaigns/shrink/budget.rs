//! Fits the runs of `tribunal shrink` into its time limit.
//!
//! A run gets the load that its plan asks for, or less if time is short. The search can also
//! reserve time for the final runs of the smallest plan, which measure how often that plan fails.

use std::time::{Duration, Instant};

use tribunal_plan::Plan;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::units::whole_millis;

/// The estimated time that a run spends outside its rounds, until a run has been measured.
pub(super) const RUN_OVERHEAD: Duration = Duration::from_secs(2);

pub(super) struct TimeBudget {
    pub(super) began: Instant,
    /// The time limit of the whole command, counted from `began`.
    pub(super) limit: Duration,
    /// The time that the last run spent outside its rounds.
    pub(super) overhead: Duration,
    /// The length of the last failing run, which may have ended early.
    pub(super) last_failure_time: Option<Duration>,
    /// True if the time limit skipped a plan or cut it short.
    pub(super) is_time_up: bool,
    pub(super) interrupt: Interrupt,
}

impl TimeBudget {
    pub(super) fn new(began: Instant, limit: Duration, interrupt: Interrupt) -> TimeBudget {
        TimeBudget {
            began,
            limit,
            overhead: RUN_OVERHEAD,
            last_failure_time: None,
            is_time_up: false,
            interrupt,
        }
    }

    /// Returns the length of the load for the next run of a plan. Returns `None` after Ctrl-C, or
    /// if the time left is too short for one failing run.
    pub(super) fn time_for(&self, plan: &Plan, reserved_runs: u32) -> Option<Duration> {
        let failing_run_time = self.last_failure_time.unwrap_or(self.overhead);
        // The reserved runs are expected to fail, and get at most a third of the limit.
        let reserve = failing_run_time
            .saturating_mul(reserved_runs)
            .min(self.limit / 3);
        let left = self.limit.checked_sub(self.began.elapsed() + reserve)?;
        if self.interrupt.is_set() || left <= failing_run_time.max(self.overhead) {
            return None;
        }
        Some(plan.time.length.0.min(whole_millis(left - self.overhead)))
    }

    /// Records that a plan was skipped or cut short. Unless Ctrl-C did that, the time limit did.
    pub(super) fn note_shortage(&mut self) {
        self.is_time_up |= !self.interrupt.is_set();
    }
}
