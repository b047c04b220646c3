//! Carries out a schedule for an ordinary test suite, which may fail under faults and must pass again
//! after them.
//!
//! ```text
//!   faults ── heal ── the suite passes ── faults ── heal ── the suite passes ── …
//! ```
//!
//! The time of the schedule stands still until it does. Otherwise a later kill could cure a service
//! that never recovers by itself, and nobody would see that.

use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::Nemesis;
use tribunal_nemesis::schedule::{FaultWindow, Schedule, ScheduledFault, TriggerEvent};

use super::own_tests::OwnTests;

/// The faults of different services overlap. After this time, a part ends even if they still do.
const PART_TIME: Duration = Duration::from_secs(4);

/// Returns false if the suite did not pass again, so that the later faults were left out.
pub async fn carry_out(
    nemesis: &Nemesis,
    schedule: &Schedule,
    window: FaultWindow,
    tests: &OwnTests,
) -> bool {
    let mut clock = Duration::ZERO;
    for part in split(&schedule.faults, tests.suite_time()) {
        let (began, next) = (Instant::now(), schedule.faults.get(part.end));
        nemesis.run_part(schedule, part, clock, window).await;

        // The end of the load has its own heal.
        let Some(next) = next else {
            break;
        };
        if !tests.await_pass().await {
            return false;
        }
        clock = next.at.min(clock + began.elapsed());
    }
    true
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

#[cfg(test)]
mod tests {
    use super::*;

    fn parts(starts: &[u64], lasts: u64, suite_seconds: u64) -> Vec<Range<usize>> {
        let fault = |at: &u64| {
            let fields = serde_json::json!({"at": format!("{at}s"), "for": format!("{lasts}s"), "fault": "kill", "targets": "all"});
            serde_json::from_value(fields).unwrap()
        };
        let faults: Vec<ScheduledFault> = starts.iter().map(fault).collect();
        split(&faults, Duration::from_secs(suite_seconds))
    }

    #[test]
    fn a_part_ends_with_a_heal_and_outlasts_the_suite() {
        assert_eq!(parts(&[0, 2, 4, 6], 1, 1), [0..1, 1..2, 2..3, 3..4]);
        assert_eq!(parts(&[0, 2, 4, 6], 1, 3), [0..2, 2..4]);
        assert_eq!(parts(&[0, 2, 4, 6, 8], 3, 1), [0..2, 2..4, 4..5]);
    }
}
