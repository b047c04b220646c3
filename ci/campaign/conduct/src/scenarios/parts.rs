//! Carries out a schedule in parts, at the pace of the system.
//!
//! ```text
//!   faults ── heal ── the system works ── faults ── heal ── the system works ── …
//! ```
//!
//! The later faults wait until it does. Otherwise a slow cluster would never serve, and a kill could cure
//! a service that never recovers by itself.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::schedule::{FaultWindow, ScheduledFault, TriggerEvent};
use tribunal_plan::scenarios::RANDOM;

use super::ScenarioRun;
use super::health::Depth;
use super::steps::MOMENT_WITHIN;
use super::tally::Miss;

/// The faults of different services overlap. After this time, a part ends even if they still do.
const PART_TIME: Duration = Duration::from_secs(4);

/// The time that a node gets to begin with a request of a test suite is a quarter of this.
const SUITE_CALM: Duration = Duration::from_millis(100);

/// The steps of one script follow each other sooner than this, and the calm between two scripts is longer.
const CHECK_TIME: Duration = Duration::from_millis(50);

impl ScenarioRun<'_> {
    /// Carries out the faults of the journal from this position on. Those that get no turn are removed.
    pub(super) async fn run_in_parts(&mut self, first: usize) -> anyhow::Result<()> {
        let (plan, nemesis) = (self.load.plan, self.load.nemesis);
        let suite_time = self.load.tests.map_or(Duration::ZERO, |it| it.suite_time());
        let is_drawn = plan.faults.is_drawn();
        let is_replay = !is_drawn && plan.is_paced();

        let faults = &self.journal.schedule.faults[first..];
        let parts = if is_replay {
            split_at_checks(faults)
        } else {
            split(faults, suite_time)
        };
        for part in parts {
            let part = first + part.start..first + part.end;
            if part.is_empty() {
                break;
            }
            if part.start > first {
                self.check(RANDOM, Depth::Service).await?;
                if plan.faults.has_scripts() || self.layout.has_jobs {
                    self.check(RANDOM, Depth::BackgroundWork).await?;
                }
            }

            let is_late =
                is_drawn && Instant::now() >= self.budget.end() + plan.deadlines.overtime();
            if is_late {
                self.tally.add(RANDOM, Err(Miss::NoTime));
            }
            if is_late || self.is_over() {
                self.journal.schedule.faults.truncate(part.start);
                break;
            }

            if is_drawn && !self.layout.has_workload {
                self.await_traffic(SUITE_CALM).await;
            }
            let now = self.journal.now();
            let delay = now.saturating_sub(self.journal.schedule.faults[part.start].at);
            self.journal.postpone(part.start, delay);
            self.journal.save_if_due(nemesis, self.load.folder)?;

            let schedule = &self.journal.schedule;
            let quiet = if is_replay {
                end_of(&schedule.faults[part.clone()]) + MOMENT_WITHIN
            } else if is_drawn {
                schedule.end()
            } else {
                schedule.end().max(plan.time.length.0)
            };
            let window = FaultWindow {
                quiet,
                end: quiet + plan.deadlines.overtime(),
            };
            nemesis.run_part(schedule, part, now, window).await;
        }
        Ok(())
    }
}

/// Each part lasts at least as long as the suite, so that faults take a fair share of the run.
fn split(faults: &[ScheduledFault], suite_time: Duration) -> Vec<Range<usize>> {
    let mut parts = Vec::new();
    let mut first = 0;

    for (index, fault) in faults.iter().enumerate().skip(1) {
        let span = fault.at.saturating_sub(faults[first].at);
        let is_all_healed = faults[first..index].iter().all(|it| it.end() <= fault.at);
        // A power loss can be meant to meet an error of the disk.
        let is_long = span >= PART_TIME && !fault.fault.is_on_disks();
        // The fault before it leads to its moment.
        let is_aimed = fault.after.is_some_and(TriggerEvent::is_moment);

        if !is_aimed && span >= suite_time && (is_all_healed || is_long) {
            parts.push(first..index);
            first = index;
        }
    }
    parts.push(first..faults.len());
    parts
}

/// The parts that a recorded run has had. Faults that overlapped there stay together, however long.
fn split_at_checks(faults: &[ScheduledFault]) -> Vec<Range<usize>> {
    let mut parts = Vec::new();
    let mut first = 0;

    for (index, fault) in faults.iter().enumerate().skip(1) {
        if fault.at >= end_of(&faults[first..index]) + CHECK_TIME {
            parts.push(first..index);
            first = index;
        }
    }
    parts.push(first..faults.len());
    parts
}

fn end_of(faults: &[ScheduledFault]) -> Duration {
    faults
        .iter()
        .map(ScheduledFault::end)
        .max()
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kills(starts: &[u64], lasts: u64) -> Vec<ScheduledFault> {
        let fault = |at: &u64| {
            let fields = serde_json::json!({"at": format!("{at}s"), "for": format!("{lasts}s"), "fault": "kill", "targets": "all"});
            serde_json::from_value(fields).unwrap()
        };
        starts.iter().map(fault).collect()
    }

    fn parts(starts: &[u64], lasts: u64, suite_seconds: u64) -> Vec<Range<usize>> {
        split(&kills(starts, lasts), Duration::from_secs(suite_seconds))
    }

    #[test]
    fn a_replay_checks_only_where_every_fault_was_healed() {
        assert_eq!(split_at_checks(&kills(&[0, 8, 16, 30], 9)), [0..3, 3..4]);
        assert_eq!(split_at_checks(&kills(&[1, 1, 2], 0)), [0..2, 2..3]);
    }

    #[test]
    fn a_part_ends_with_a_heal_and_outlasts_the_suite() {
        assert_eq!(parts(&[0, 2, 4, 6], 1, 1), [0..1, 1..2, 2..3, 3..4]);
        assert_eq!(parts(&[0, 2, 4, 6], 1, 3), [0..2, 2..4]);
        assert_eq!(parts(&[0, 2, 4, 6, 8], 3, 1), [0..2, 2..4, 4..5]);
    }
}
