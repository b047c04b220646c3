//! Checks the history after a round, and decides whether a violation ends the rounds.
//!
//! A violation in registers has a `Severity`:
//!
//! | severity | meaning | the rounds |
//! |---|---|---|
//! | `StaleReads` | only stale reads | go on, to look for something worse |
//! | `Unclear` | two nodes differ, but one may only be behind | go on, unless a second read shows `Worse` |
//! | `Worse` | more than stale reads, such as a lost write | end, if a second read confirms it |

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_record::course::Symptom;
use tribunal_record::live_check::{RoundFinding, Severity};
use tribunal_report::diagnosis::CATCH_UP_TIME;

use super::{LoopEnd, RoundLoop};
use crate::settling::poll_interval;

impl RoundLoop<'_> {
    pub(super) async fn check_history(&mut self) -> Result<(), LoopEnd> {
        // The run already has its violation and continues anyway, so another check adds nothing.
        if self.course.violation_seen.is_some() && !self.ends_at_violation {
            return Ok(());
        }

        let finding = self.await_finding().await?;
        if finding == RoundFinding::Nothing && !self.run.has_failed_test() {
            return self.end_phase(None);
        }

        self.course.violation_seen.get_or_insert(self.phase_began);
        if self.ends_at_violation && !self.should_go_on_after(finding).await? {
            return Err(LoopEnd::Violation);
        }
        self.end_phase(None)
    }

    /// Checks the round. If keys lack writes but may only be behind, reads them again, until a read
    /// that comes after the time to settle still lacks the writes.
    async fn await_finding(&mut self) -> Result<RoundFinding, LoopEnd> {
        let limit = self.plan.load.settle;
        let (began, mut last_read_after) = (Instant::now(), Duration::ZERO);
        loop {
            let keys = match self.live_check.check_round().await {
                RoundFinding::Behind(keys) if last_read_after < limit => keys,
                RoundFinding::Behind(_) => return Err(LoopEnd::Breakdown(Symptom::MissingWrites)),
                finding => return Ok(finding),
            };
            sleep(poll_interval(last_read_after)).await;
            last_read_after = began.elapsed();
            self.reader.read_keys(&keys).await?;
        }
    }

    /// Returns whether the rounds go on in spite of this violation. Only registers can do so, and
    /// the scripts of a campaign file end at any violation.
    async fn should_go_on_after(&mut self, finding: RoundFinding) -> anyhow::Result<bool> {
        let RoundFinding::WrongRegisters { keys, severity } = finding else {
            return Ok(false);
        };
        if self.plan.faults.playlist.is_some() || self.run.has_failed_test() {
            return Ok(false);
        }
        if severity == Severity::StaleReads {
            return Ok(true);
        }

        // Only a later read distinguishes a register that has lost a write from one that is behind.
        sleep(CATCH_UP_TIME).await;
        self.reader.read_keys(&keys).await?;
        Ok(match self.live_check.check_round().await {
            RoundFinding::WrongRegisters { severity, .. } => severity != Severity::Worse,
            RoundFinding::Violation => false,
            RoundFinding::Nothing | RoundFinding::Behind(_) => true,
        })
    }
}
