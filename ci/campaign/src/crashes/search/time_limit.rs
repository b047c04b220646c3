//! Decides when `tribunal crashes` hands out no more crashes. There are two reasons to end:
//!
//! - The search has *done enough*: its usual time has passed, and it has found a violation or tried
//!   a disk at each crash point.
//! - The deadline of `--for` is so near that the rest of the time is reserved. After the search,
//!   each violation is *confirmed* by another try. And a node's refusal to start may need a
//!   *control*, a start on the same disk without its damage.

use std::time::{Duration, Instant};

use tribunal_terminal::exit::Conclusion;

use super::Search;
use crate::crashes::trial::{WAIT_FACTOR, WAIT_MIN};

/// The number of starts to reserve for confirming a case. That tries the crash with and without its
/// losses, and starts the nodes twice on each disk. The other four are a margin.
const STARTS_TO_CONFIRM: u32 = 8;

/// The number of starts to reserve for one more refusal and its control. Each of their disks may
/// need two starts.
const STARTS_TO_PROVE: u32 = 4;

/// The times by which a search decides when to end.
pub struct SearchTimes {
    /// The start of the command.
    pub began: Instant,
    /// The time after which the search ends, if it has found a violation or begun each crash point.
    /// Zero under `--one-round`.
    pub enough: Duration,
    /// The end of `--for`, if it was given.
    pub deadline: Option<Instant>,
    /// The time that the nodes have needed to start so far.
    pub start: Duration,
    /// The system's time limit for a restart.
    pub restart_limit: Duration,
}

impl Search<'_> {
    /// Returns whether the search should hand out no more crashes.
    pub(super) fn is_time_up(&self) -> bool {
        self.is_near_deadline() || self.has_done_enough()
    }

    /// Like `is_time_up`, but false if the search ends early by request, under `--one-round`.
    pub(super) fn has_run_out_of_time(&self) -> bool {
        let is_one_round = self.times.enough.is_zero();
        self.is_near_deadline() || (!is_one_round && self.is_time_up())
    }

    fn has_done_enough(&self) -> bool {
        let has_result =
            self.has_begun_all_points() || self.report.verdict() == Conclusion::Invalid;
        has_result && self.times.began.elapsed() > self.times.enough
    }

    fn is_near_deadline(&self) -> bool {
        let Some(deadline) = self.times.deadline else {
            return false;
        };

        let reserved = self.time_to_confirm().max(self.time_for_control());
        deadline.saturating_duration_since(Instant::now()) <= reserved
    }

    /// Returns the time to reserve for confirming the violations so far.
    fn time_to_confirm(&self) -> Duration {
        let mut needed = Duration::ZERO;
        for case in self.report.cases.iter().filter(|it| it.is_counted) {
            needed += STARTS_TO_CONFIRM * self.times.start;
            // The search gave up on this restart before the system's limit. Its confirmation must
            // wait for all of it.
            if case.violation.is_early_timeout {
                needed += self.times.restart_limit;
            }
        }
        if !needed.is_zero() {
            // Restarts that are under way come first, and may wait in vain.
            needed += WAIT_MIN.max(WAIT_FACTOR * self.times.start);
        }
        needed
    }

    /// Returns the time to reserve for one more refusal and its control.
    ///
    /// A node that has refused zeros may refuse the next disk too, and a refusal without its
    /// control makes the verdict unknown. So does a crash point without a disk. Until all points
    /// have one, an early end would therefore gain nothing.
    fn time_for_control(&self) -> Duration {
        if self.has_refused_zeros && self.has_begun_all_points() {
            return WAIT_MIN + STARTS_TO_PROVE * self.times.start;
        }
        Duration::ZERO
    }
}
