//! Finds out whether a test suite fails on data that its own earlier executions left, on a system
//! that has had no fault.
//!
//! ```text
//!   as many passes as in the run ── interrupt it ── it must pass ── interrupt it elsewhere ── …
//! ```

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_plan::test_plan::{TestCommand, TestRole};
use tribunal_record::control::{ControlOutcome, SuiteCourse};
use tribunal_record::executions::{Execution, TestEnd};
use tribunal_terminal::units::HumanTime;

use super::{OwnTests, RETRY_INTERVAL};

/// The fewest and the most interruptions of a suite. A long suite is interrupted at least where the
/// fault hit it, and at three more places. A short one mostly waits for its interpreter, and needs
/// many more.
const INTERRUPTIONS_MIN: u32 = 4;
const INTERRUPTIONS_MAX: u32 = 100;

/// The step between the places of interruptions, as a share of the suite's time. The multiples of
/// the golden ratio spread evenly, however many there are (Knuth, TAOCP 3, §6.4).
const OFFSET_STEP: f64 = 0.618_034;

impl OwnTests {
    /// Repeats and interrupts the suite, to see whether it then keeps failing. `time` is for the
    /// interruptions beyond the first few.
    pub async fn try_leftovers(
        &self,
        course: SuiteCourse,
        time: Duration,
    ) -> anyhow::Result<ControlOutcome> {
        let suite = self
            .plan()
            .with_role(TestRole::Command)
            .next()
            .expect("it has failed");

        // Data may pile up without any interruption, also in the suite's own folder.
        for count in 1..=course.passes + 1 {
            let start_time = if count == 1 {
                course.first_pass
            } else {
                Duration::ZERO
            };
            if let Some(failed) = self.find_lasting_failure(suite, start_time).await? {
                return Ok(describe(&failed, &format!("from execution {count} on")));
            }
        }

        let began = Instant::now();
        for turn in 1..=INTERRUPTIONS_MAX {
            let offset = match course.hit_after {
                Some(offset) if turn == 1 => offset,
                _ => self
                    .suite_time()
                    .mul_f64((f64::from(turn) * OFFSET_STEP).fract()),
            };
            self.executor.execute_for(suite, 0, offset).await?;

            if let Some(failed) = self.find_lasting_failure(suite, Duration::ZERO).await? {
                return Ok(describe(
                    &failed,
                    &format!("once it had been interrupted after {}", HumanTime(offset)),
                ));
            }
            if turn >= INTERRUPTIONS_MIN && began.elapsed() >= time {
                break;
            }
        }
        Ok(ControlOutcome::Healthy)
    }

    /// Repeats the suite until it passes, and returns its failure if it never does. It gets as much
    /// time as after a heal, since leftovers may expire.
    async fn find_lasting_failure(
        &self,
        suite: &TestCommand,
        start_time: Duration,
    ) -> anyhow::Result<Option<Execution>> {
        let began = Instant::now();
        loop {
            let execution = self.executor.execute(suite, 0).await?;
            if execution.end == TestEnd::Passed {
                return Ok(None);
            }
            if began.elapsed() >= start_time + self.recovery_limit {
                return Ok(Some(execution));
            }
            sleep(RETRY_INTERVAL.max(began.elapsed() / 10)).await;
        }
    }
}

fn describe(failed: &Execution, when: &str) -> ControlOutcome {
    ControlOutcome::Failed(
        match failed.output.as_ref().and_then(|it| it.cause.as_ref()) {
            Some(cause) => format!("it kept failing {when} (`{}`)", cause.trim()),
            None => format!("it kept failing {when}"),
        },
    )
}
