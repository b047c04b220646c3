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
    /// Calls that are not possible yet, oldest first.
    waiting: Vec<LogEntry<C>>,
    done: BTreeMap<NodeId, AppliedCalls>,
}

/// The executed calls of a node since its latest start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct AppliedCalls {
    start: u64,
    /// All calls up to this number.
    up_to: u64,
    /// The calls after that.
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
    /// Executes the next call of the log, and waiting calls that it makes possible. Returns the
    /// callers with their results.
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

    /// Whether this is the call's first time in the log.
    fn mark_applied(&mut self, entry: &LogEntry<C>) -> bool {
        let done = self.done.entry(entry.from).or_default();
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
