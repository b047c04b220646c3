//! Turns a schedule of timed faults into scripts, the lists of steps that rounds play. The schedule
//! is cut into *parts*, and each part becomes the script of one round. The faults come either at
//! the times written in the schedule, or at the pace of the system.
//!
//! At the system's pace, the later faults wait until the system works again. Otherwise a slow
//! cluster would never serve, and a kill could cure a service that never recovers by itself.
//!
//! With written times, no fault may be late, but the recovery and the check after a round take
//! time. So the schedule is cut only at a gap that is 5 s longer than the limit for a recovery. A
//! fault that waits for a leader or an event may begin late, and reach into such a gap. A schedule
//! with any such fault is therefore not cut at all.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_scripts::Script;
use tribunal_scripts::player::Miss;
use tribunal_scripts::scenarios::RANDOM;
use tribunal_scripts::timed::{script_of, split_at_gaps, split_at_heals, split_evenly};

use super::LiveStage;
use crate::rounds::{Round, Supply, Timing};

/// The shortest calm before a round. Clients wait between two rounds, and are back at work after
/// this time.
const CALM_MIN: Duration = Duration::from_millis(60);

/// A time that is enough to read back and check a usual round.
const CHECK_TIME: Duration = Duration::from_secs(5);

pub struct TimedScripts {
    /// The remaining scripts. At the system's pace, each has the time of its first fault in the
    /// schedule, and its steps count from there. With written times, each has `None`, and its steps
    /// count from the start of the load.
    parts: VecDeque<(Option<Duration>, Script)>,
    /// The time of the last part in the schedule, and the instant at which it really began.
    last_part: Option<(Duration, Instant)>,
}

impl TimedScripts {
    /// Keeps the faults at their written times. A round ends only where the schedule leaves the
    /// system its whole `limit`, so that no fault is late.
    pub fn as_written(faults: &[ScheduledFault], limit: Duration) -> TimedScripts {
        let mut parts = split_at_gaps(faults, limit + CHECK_TIME);
        // A schedule without faults still has one round.
        if parts.is_empty() {
            parts.push(0..0);
        }
        let parts = parts
            .into_iter()
            .map(|part| (None, script_of(&faults[part], Duration::ZERO)));
        TimedScripts {
            parts: parts.collect(),
            last_part: None,
        }
    }

    /// Plays these ranges of the faults at the system's pace.
    pub fn in_parts(faults: &[ScheduledFault], parts: Vec<Range<usize>>) -> TimedScripts {
        let parts = parts.into_iter().map(|part| {
            let at = faults[part.start].at;
            (Some(at), script_of(&faults[part], at))
        });
        TimedScripts {
            parts: parts.collect(),
            last_part: None,
        }
    }

    /// Returns the next round. Drops the remaining random faults if the waits for the system to
    /// recover have used up the time of the load. The first part is always played.
    pub(super) async fn next_in_time(&mut self, stage: &mut LiveStage<'_>) -> Option<Round> {
        let plan = stage.load.plan;
        let is_overdue =
            plan.faults.is_drawn() && stage.budget.is_overdue_by(plan.deadlines.overtime());
        if is_overdue && self.last_part.is_some() && !self.parts.is_empty() {
            stage.tally.add(RANDOM, Err(Miss::NoTime));
            self.parts.clear();
        }
        self.next_round(stage).await
    }
}

impl<S> Supply<S> for TimedScripts {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        let (at, script) = self.parts.pop_front()?;
        let Some(at) = at else {
            // The faults keep their written times. The last round lasts until the planned end of
            // the load, so that clients continue after its faults.
            let timing = if self.parts.is_empty() {
                Timing::RestOfLoad
            } else {
                Timing::AsWritten
            };
            return Some(Round::new(script, timing));
        };

        let now = Instant::now();
        let (last_at, last_began) = self.last_part.unwrap_or((Duration::ZERO, now));
        // Keep the written distance to the previous part, but leave at least a short calm.
        let due = (last_began + at.saturating_sub(last_at)).max(now + CALM_MIN);
        self.last_part = Some((at, due));
        Some(Round::new(script, Timing::At(due)))
    }

    fn has_more_faults(&self, _: &S) -> bool {
        !self.parts.is_empty()
    }
}

impl LiveStage<'_> {
    /// Divides faults into rounds that come at the system's pace.
    pub(super) fn pace(&self, faults: &[ScheduledFault]) -> TimedScripts {
        let plan = self.load.plan;
        let is_from_file = !plan.faults.is_drawn();
        let parts = if is_from_file && plan.is_paced() {
            // The file may record an earlier run, whose rounds ended wherever all faults were
            // healed.
            split_at_heals(faults)
        } else {
            // Make short parts. The user's tests run between rounds, so each part lasts at least as
            // long as one execution of them. Otherwise faults would get too small a share of the
            // run.
            let suite_time = self.load.tests.map(|it| it.suite_time());
            split_evenly(faults, suite_time.unwrap_or_default())
        };
        TimedScripts::in_parts(faults, parts)
    }
}
