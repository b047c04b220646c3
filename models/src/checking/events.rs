//! Counts the events that really happen on the paths of a search, such as crashes and elections.
//! The bounds of a search only say how many may happen.

use serde::{Deserialize, Serialize};

use crate::definition::bounds::{ANY, Bounds, Limit};
use crate::state::clients::Stage;
use crate::state::cluster::AnyCluster;
use crate::steps::model::AnyModel;

/// The number of events of each kind on one path.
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

    /// Returns the bounds of a search once for each path, lowered to the events of that path.
    ///
    /// States do not count events with an unlimited bound. `spent` has the kinds of events that
    /// happened anywhere in the search. An unlimited bound stays unlimited if its kind is among
    /// them.
    pub(crate) fn lower(&self, bounds: Bounds, spent: &[Limit]) -> Vec<Bounds> {
        let mut paths = self.0.clone();
        // Threads find the paths in any order, so sort them for a stable result.
        paths.sort_by_key(|counts| counts.0);

        let lowered = |counts: EventCounts| {
            let events = Limit::ALL.into_iter().filter(|it| *it != Limit::InFlight);
            events.fold(bounds, |lowered, limit| {
                let is_any = limit.is_unlimited(bounds.get(limit)) && spent.contains(&limit);
                lowered.with(limit, if is_any { ANY } else { counts.get(limit) })
            })
        };
        paths.into_iter().map(lowered).collect()
    }
}

impl AnyModel {
    /// Counts the events on the path to a state. In a prefix, only the requests count, as in the
    /// bounds.
    #[inline]
    pub(crate) fn events_before(&self, state: &AnyCluster) -> EventCounts {
        // A node that waits for a free choice is in the middle of a step, and may yet refuse a
        // request. Count nothing here; the state after the choice is counted.
        if self.undecided_node(state).is_some() {
            return EventCounts([0; Limit::ALL.len()]);
        }

        let spent = |limit: Limit| self.settings.bounds.get(limit) - state.budget.left(limit);
        let mut counts = Limit::ALL.map(spent);

        // Operations follow a plan, and spend no budget. A refused operation has tested nothing.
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
