//! The additional work after a search that a default check has *generated*, by adding events and
//! settings to a smaller search. The generator chooses its next searches by the measurements here.
//!
//! A generated search may be a *trial*, which allows any number of duplicates or crashes in place
//! of a finite bound. If a trial counts as too large, the generator falls back on the finite bound.

use super::ClusterCheck;
use crate::checking::extras::{SearchExtras, SearchOutcome};
use crate::checking::limits::Stop;
use crate::checking::meetings::Meetings;
use crate::checking::search::SearchEnd;
use crate::reductions::unlimited::{TRIAL_REPEATS_MAX, count_repeats};
use crate::results::coverage::SearchStats;
use crate::results::path::ReplayPath;

impl ClusterCheck<'_> {
    /// Removes a trial's `path` to a violation if it takes very many duplicates or crashes. The
    /// cause may be only a counter that overflows, so the search counts as too deep instead.
    /// Returns the property that the removed path violates.
    pub(super) fn dismiss_far_fetched(
        &self,
        extras: &SearchExtras,
        path: &mut Option<ReplayPath>,
        end: &mut SearchEnd,
    ) -> Option<&'static str> {
        let repeats_too_often =
            |path: &mut ReplayPath| extras.is_trial && count_repeats(path) > TRIAL_REPEATS_MAX;
        let dismissed = path.take_if(repeats_too_often)?;
        end.stop = Some(Stop::Depth);

        let (_, violation) = self.model.verify_path(&dismissed)?;
        Some(violation.property)
    }

    /// Adds the size, the cost and the coverage of the search to its outcome.
    pub(super) fn add_measurements(
        &self,
        outcome: &mut SearchOutcome,
        end: &SearchEnd,
        stats: &SearchStats,
        meetings: Option<&Meetings>,
    ) {
        outcome.is_too_large = stats.is_over_limit() || end.stop == Some(Stop::Depth);
        // The surcharge is the work that the number of states does not show, such as running
        // handlers, converted to states.
        outcome.surcharge = stats.surcharge();

        // The numbers of events that really happened on one path, which may be below the bounds.
        outcome.reached =
            (end.coverage.most_events).to_bounds(self.options.bounds, &end.coverage.spent);

        if let Some(meetings) = meetings {
            // The variety of the search's steps, such as a vote or a stepping down.
            outcome.step_kinds = meetings.step_kind_count();
            // The events and settings that occurred together on one path.
            outcome.meetings = meetings.sets();
        }
    }
}
