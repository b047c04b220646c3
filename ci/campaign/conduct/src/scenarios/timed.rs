//! Plays a *schedule*, a list of faults that each have a time, as the rounds of a run. The schedule
//! comes from a file, or is generated at random. It is cut into *parts*, and each part becomes a
//! *script*: the steps of one round. After each round, the run waits for the system to recover, and
//! checks its data.
//!
//! That wait takes time, and there are two ways to deal with it. `LoadSupply::new` chooses one.
//!
//! - **At the system's pace** (`LiveStage::pace`), the next part is postponed until the system
//!   works again. Without that, a slow cluster would never get to serve. And the next kill could
//!   restart a service that never recovers by itself, and so hide that bug.
//! - **With written times** (`TimedScripts::as_written`), no fault may be late. So the schedule is
//!   cut only at a gap that is long enough for a recovery and a check. A fault that waits for a
//!   leader or an event may begin late, and reach into such a gap. A schedule with any such fault
//!   is therefore not cut at all.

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

/// The shortest time without faults before a round. Clients pause between two rounds, and need this
/// long to get back to work.
const CALM_MIN: Duration = Duration::from_millis(60);

/// A time that is enough to read back and check a usual round.
const CHECK_TIME: Duration = Duration::from_secs(5);

/// The rounds of one schedule that have not been played yet.
pub struct TimedScripts {
    parts: VecDeque<Part>,
    /// At the system's pace: the time of the previous part in the schedule, and the instant at
    /// which it really began. `None` until the first part begins.
    previous_part: Option<(Duration, Instant)>,
}

/// The faults of one round.
enum Part {
    /// The times of the steps count from the start of the load.
    AsWritten(Script),
    /// The times of the steps count from the part's first fault, which the schedule has `at` this
    /// time.
    Paced { at: Duration, script: Script },
}

impl TimedScripts {
    /// Keeps the faults at their written times. `recovery_limit` is the time that the system may
    /// take to work again after a round.
    pub fn as_written(faults: &[ScheduledFault], recovery_limit: Duration) -> TimedScripts {
        let mut parts = split_at_gaps(faults, recovery_limit + CHECK_TIME);
        // A schedule without faults still has one round.
        if parts.is_empty() {
            parts.push(0..0);
        }
        let parts = parts
            .into_iter()
            .map(|part| Part::AsWritten(script_of(&faults[part], Duration::ZERO)));
        TimedScripts {
            parts: parts.collect(),
            previous_part: None,
        }
    }

    /// Plays these ranges of the faults at the system's pace.
    pub fn in_parts(faults: &[ScheduledFault], parts: Vec<Range<usize>>) -> TimedScripts {
        let parts = parts.into_iter().map(|part| {
            let at = faults[part.start].at;
            let script = script_of(&faults[part], at);
            Part::Paced { at, script }
        });
        TimedScripts {
            parts: parts.collect(),
            previous_part: None,
        }
    }

    /// Returns the next round. Drops the remaining random faults if the waits for the system to
    /// recover have used up the time of the load. The first part is always played.
    pub(super) async fn next_in_time(&mut self, stage: &mut LiveStage<'_>) -> Option<Round> {
        let plan = stage.load.plan;
        let are_faults_random = plan.faults.is_drawn();
        let is_overdue = are_faults_random && stage.budget.is_overdue_by(plan.deadlines.overtime());
        let has_played_a_part = self.previous_part.is_some();
        if is_overdue && has_played_a_part && !self.parts.is_empty() {
            // Record for the report that the random faults ran out of time.
            stage.tally.add(RANDOM, Err(Miss::NoTime));
            self.parts.clear();
        }
        self.next_round(stage).await
    }
}

impl<S> Supply<S> for TimedScripts {
    async fn next_round(&mut self, _: &mut S) -> Option<Round> {
        let (at, script) = match self.parts.pop_front()? {
            Part::Paced { at, script } => (at, script),
            Part::AsWritten(script) => {
                // The last round lasts until the planned end of the load, so that clients continue
                // after its faults.
                let timing = if self.parts.is_empty() {
                    Timing::RestOfLoad
                } else {
                    Timing::AsWritten
                };
                return Some(Round::new(script, timing));
            }
        };

        // Keep the written distance to the previous part. If the system has taken longer than that
        // to recover, begin after the shortest calm.
        let now = Instant::now();
        let (previous_at, previous_began) = self.previous_part.unwrap_or((Duration::ZERO, now));
        let due = (previous_began + at.saturating_sub(previous_at)).max(now + CALM_MIN);
        self.previous_part = Some((at, due));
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
