//! A node's copy of the object, and the calls that it has executed. Both depend only on the log.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use tribunal_machine::machine::NodeId;

use super::LogEntry;
use crate::object::Object;
use crate::protocol::Setup;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct ObjectReplica<S, C> {
    pub(super) object: S,
    /// Calls that are not possible yet (`Object::is_possible`), such as a request for a lock that
    /// is held. The oldest comes first.
    waiting: Vec<LogEntry<C>>,
    /// The calls of each node that have appeared in the log, for detecting duplicates.
    done: BTreeMap<NodeId, AppliedCalls>,
}

/// The executed calls of a node since its latest start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct AppliedCalls {
    /// The number of that start of the node (its incarnation).
    start: u64,
    /// The number up to which all calls have been applied.
    up_to: u64,
    /// The applied calls with higher numbers, which follow a gap.
    beyond: BTreeSet<u64>,
}

impl<S: Default, C> Default for ObjectReplica<S, C> {
    fn default() -> Self {
        ObjectReplica {
            object: S::default(),
            waiting: Vec::new(),
            done: BTreeMap::new(),
        }
    }
}

impl<S, C: Clone> ObjectReplica<S, C> {
    /// Executes the next call of the log, and any waiting calls that it makes possible. Returns
    /// each executed entry with its result.
    pub(super) fn apply<O: Object<State = S, Call = C>>(
        &mut self,
        entry: &LogEntry<C>,
        setup: &Setup,
    ) -> Vec<(LogEntry<C>, O::Return)> {
        let mut returned = Vec::new();
        if !self.mark_applied(entry) {
            return returned;
        }
        self.waiting.push(entry.clone());
        let is_possible = |object: &S, entry: &LogEntry<C>| O::is_possible(object, &entry.call);
        while let Some(place) = self
            .waiting
            .iter()
            .position(|entry| is_possible(&self.object, entry))
        {
            let entry = self.waiting.remove(place);
            let answer = O::perform_at(&mut self.object, &entry.call, setup);
            returned.push((entry, answer));
        }
        returned
    }

    /// Records a call as applied. Returns false for a duplicate, or for a call from an outdated
    /// start.
    fn mark_applied(&mut self, entry: &LogEntry<C>) -> bool {
        let done = self.done.entry(entry.from).or_default();
        // The node has restarted, and numbers its calls from 1 again.
        if entry.start > done.start {
            let start = entry.start;
            *done = AppliedCalls {
                start,
                ..AppliedCalls::default()
            };
        }
        let is_late = entry.start < done.start || entry.number <= done.up_to;
        if is_late || !done.beyond.insert(entry.number) {
            return false;
        }
        // Advance `up_to` over the calls that no longer follow a gap.
        while done.beyond.remove(&(done.up_to + 1)) {
            done.up_to += 1;
        }
        true
    }

    /// The latest start of a node from which a call was applied; 0 if there is none.
    pub(super) fn latest_start(&self, from: NodeId) -> u64 {
        self.done.get(&from).map_or(0, |done| done.start)
    }

    pub(super) fn has_applied(&self, from: NodeId, start: u64, number: u64) -> bool {
        let done = self.done.get(&from);
        done.is_some_and(|done| {
            done.start == start && (number <= done.up_to || done.beyond.contains(&number))
        })
    }
}
