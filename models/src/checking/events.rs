//! Counts the events that really happen on the paths of a search, for the frontier in a check's
//! report.
//!
//! The bounds only say how many events may happen. A search may allow 2 crashes and 2 writes,
//! although no path has all four. If its paths have at most (2 crashes, 1 write) or (1 crash,
//! 2 writes), the frontier must name these two combinations.

use serde::{Deserialize, Serialize};

use crate::definition::bounds::{ANY, Bounds, Limit};
use crate::state::clients::Stage;
use crate::state::cluster::AnyCluster;
use crate::steps::model::AnyModel;

/// The number of events of each kind on one path. A `Limit` names a kind of event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EventCounts([u8; Limit::ALL.len()]);

impl EventCounts {
    pub(crate) fn get(self, limit: Limit) -> u8 {
        self.0[limit as usize]
    }

    /// Returns whether this path has at least as many events of every kind as `other`.
    #[inline]
    fn covers(self, other: EventCounts) -> bool {
        // Without an early exit, this is a single vector instruction.
        let pairs = self.0.into_iter().zip(other.0);
        pairs.fold(true, |covers, (own, theirs)| covers & (own >= theirs))
    }
}

/// The event counts of the maximal paths: the paths that no other path exceeds in every kind of
/// event.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MostEvents(Vec<EventCounts>);

impl MostEvents {
    /// Adds the counts of a path. Returns whether no known path had as many events.
    #[inline]
    pub(crate) fn add(&mut self, counts: EventCounts) -> bool {
        if self.0.iter().any(|known| known.covers(counts)) {
            return false;
        }
        self.0.retain(|known| !counts.covers(*known));
        self.0.push(counts);
        true
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &EventCounts> {
        self.0.iter()
    }

    /// Returns a copy of the search's `bounds` for each maximal path, with the path's counts in
    /// place of the limits.
    ///
    /// States do not count events with an unlimited bound. Such a bound stays unlimited if its kind
    /// is among those that `happened` anywhere in the search.
    pub(crate) fn to_bounds(&self, bounds: Bounds, happened: &[Limit]) -> Vec<Bounds> {
        let mut paths = self.0.clone();
        // Threads find the paths in any order, so sort them for a stable result.
        paths.sort_by_key(|counts| counts.0);

        let lowered = |counts: EventCounts| {
            // `InFlight` limits the size of the network, and counts no events.
            let events = Limit::ALL.into_iter().filter(|it| *it != Limit::InFlight);
            events.fold(bounds, |lowered, limit| {
                let is_any = limit.is_unlimited(bounds.get(limit)) && happened.contains(&limit);
                lowered.with(limit, if is_any { ANY } else { counts.get(limit) })
            })
        };
        paths.into_iter().map(lowered).collect()
    }
}

impl AnyModel {
    /// Counts the events on the path to a state.
    ///
    /// A state has a budget for each kind of event, which counts down from the bound. The budgets
    /// are refilled after a prefix, so its events do not count. Its operations do, because the
    /// state keeps them, and they use up the bounds too.
    #[inline]
    pub(crate) fn events_on_path(&self, state: &AnyCluster) -> EventCounts {
        // A handler may pause for a nondeterministic choice, of which the search tries every case.
        // It may yet refuse its request, so count nothing until the state after the choice.
        if self.undecided_node(state).is_some() {
            return EventCounts([0; Limit::ALL.len()]);
        }

        let spent = |limit: Limit| self.settings.bounds.get(limit) - state.budget.left(limit);
        let mut counts = Limit::ALL.map(spent);

        // Operations have no budget. Clients work through a fixed list, the plan, and the state has
        // the progress of each entry. A refused operation has tested nothing, so it does not count.
        for (progress, planned) in state.ops().iter().zip(&*self.plan) {
            let limit = if planned.read {
                Limit::Reads
            } else {
                Limit::Operations
            };
            let is_made = !matches!(progress.stage, Stage::Planned | Stage::Failed);
            counts[limit as usize] += u8::from(is_made);
        }
        EventCounts(counts)
    }
}
