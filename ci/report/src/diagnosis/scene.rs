//! A `Scene` is an invalid history, indexed for the report that explains it. It tells which node
//! served an operation, that node's role, and which faults were in place.
//!
//! Two kinds of `u64` occur here. An operation's `invoked` and `completed` are indexes of events.
//! Times, and every `Span`, are in nanoseconds.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::ClientNames;
use tribunal_checker::transactions::TXN;
use tribunal_histories::{Event, History, Nil, Operation, Outcome, Value};

use super::register::Register;
use super::{CATCH_UP_TIME, Context};
use crate::excerpt::Scope;
use crate::roles::{Role, Roles};
use crate::trail::{Span, TimedFault, span_of};

const NS_PER_MS: u64 = 1_000_000;

/// A history, indexed for the questions of a diagnosis: which nodes serve, and which faults and
/// roles applied when.
pub struct Scene<'a> {
    pub history: &'a History,
    pub names: ClientNames<'a>,
    /// The operations, in the order of their invocations.
    pub operations: Vec<Operation>,
    /// The faults, in the order of their beginnings.
    pub faults: Vec<TimedFault>,
    /// For each fault, the latest end of any fault up to it. This allows a binary search by time.
    healed_by: Vec<u64>,
    /// The nodes that have served an operation, each with `true` if it still serves at the end. A
    /// node stops serving when it refuses a read, or redirects a client.
    pub servers: BTreeMap<&'a str, bool>,
    /// For each of these nodes, the index of the event that invoked its last success.
    last_success_events: BTreeMap<&'a str, u64>,
    /// For each node, the index of the event that invoked its last acknowledged write.
    last_write_events: BTreeMap<&'a str, u64>,
    /// The time, in nanoseconds, at which the last operation other than a read ended.
    pub last_write: u64,
    /// True if the last reads show the final state, however soon they came after a write or a
    /// fault.
    pub ends_at_rest: bool,
    /// The part that may be examined, if the history is an excerpt. Its *background* operations are
    /// only context, and are never reported as wrong.
    pub scope: Option<&'a Scope>,
    /// The meaning of a read of nil: the initial value, or an unknown one. Some histories record a
    /// read without a result as nil.
    nil: Nil,
    roles: Roles<'a>,
}

pub fn is_read(operation: &Operation) -> bool {
    let is_read_step =
        |step: &Value| matches!(step.as_list(), Some([Value::Text(f), ..]) if f == "r");
    match (operation.f.as_str(), &operation.argument) {
        (TXN, Value::List(steps)) => steps.iter().all(is_read_step),
        (f, _) => matches!(f, "read" | "get"),
    }
}

impl<'a> Scene<'a> {
    pub fn new(history: &'a History, context: Context<'a>) -> Scene<'a> {
        let faults = TimedFault::all_of_history(history);
        let ends = faults.iter().scan(0, |last_end, fault| {
            *last_end = fault.time.end.max(*last_end);
            Some(*last_end)
        });

        let mut scene = Scene {
            history,
            names: context.names,
            operations: Vec::new(),
            healed_by: ends.collect(),
            faults,
            ends_at_rest: context.ends_at_rest,
            scope: context.scope,
            servers: BTreeMap::new(),
            last_success_events: BTreeMap::new(),
            last_write_events: BTreeMap::new(),
            last_write: 0,
            nil: context.nil.unwrap_or(history.header.nil),
            roles: context.roles,
        };

        let operations = history.operations().unwrap_or_default();
        for operation in &operations {
            scene.add_to_indexes(operation);
        }
        Scene {
            operations,
            ..scene
        }
    }

    /// Updates the last write, and which nodes serve. Takes the operations in their order.
    fn add_to_indexes(&mut self, operation: &Operation) {
        if !is_read(operation) {
            self.last_write = self.last_write.max(self.time_of(operation).end);
        }

        let Some(node) = self.node_of(operation) else {
            return;
        };
        if let Outcome::Ok(_) = operation.outcome {
            // If another node was asked, that one has redirected the client, and so does not serve.
            let asked = self
                .event(operation.invoked)
                .and_then(|it| it.node.as_deref());
            if let Some(redirecting) = asked.filter(|asked| *asked != node) {
                self.note_not_serving(redirecting);
            }
            self.servers.insert(node, true);
            self.last_success_events.insert(node, operation.invoked);
            if !is_read(operation) {
                self.last_write_events.insert(node, operation.invoked);
            }
        } else if operation.outcome == Outcome::Fail && is_read(operation) {
            self.note_not_serving(node);
        }
    }

    /// Notes that a node has stopped serving. A node that has never served stays unlisted.
    fn note_not_serving(&mut self, node: &'a str) {
        self.servers
            .entry(node)
            .and_modify(|serves| *serves = false);
    }

    pub fn operation(&self, invoked: u64) -> Option<&Operation> {
        let place = self
            .operations
            .binary_search_by_key(&invoked, |it| it.invoked);
        Some(&self.operations[place.ok()?])
    }

    pub fn event(&self, index: u64) -> Option<&'a Event> {
        let place = self
            .history
            .events
            .binary_search_by_key(&index, |it| it.index);
        Some(&self.history.events[place.ok()?])
    }

    /// Returns whether the history has enough operations of this key to diagnose it. An excerpt may
    /// not.
    pub fn examines_key(&self, key: &Value) -> bool {
        self.scope.is_none_or(|scope| scope.keys.contains(key))
    }

    /// Returns whether a read has returned a value that can be right or wrong.
    pub fn is_checkable(&self, read: &Operation) -> bool {
        let Outcome::Ok(value) = &read.outcome else {
            return false;
        };
        let is_value_known = *value != Value::Null || self.nil == Nil::Initial;
        is_value_known && self.examines(read)
    }

    /// Returns whether a read may be reported as wrong. The background of an excerpt may not.
    fn examines(&self, read: &Operation) -> bool {
        self.scope
            .is_none_or(|it| !it.background.contains(&read.invoked))
    }

    /// Returns the registers among these keys.
    pub fn registers(&self, keys: &BTreeSet<Option<&Value>>) -> Vec<Register<'_>> {
        let mut by_key: BTreeMap<_, Vec<&Operation>> = BTreeMap::new();
        for operation in self
            .operations
            .iter()
            .filter(|it| keys.contains(&it.key.as_ref()))
        {
            by_key.entry(&operation.key).or_default().push(operation);
        }
        let initial = &self.history.header.initial;
        by_key
            .values()
            .filter_map(|it| Register::new(it, initial, self.nil, &|read| self.examines(read)))
            .collect()
    }

    /// Returns the node that responded. After a redirect, that is not the node that was asked.
    pub fn node_of(&self, operation: &Operation) -> Option<&'a str> {
        let mut events = operation.completed.into_iter().chain([operation.invoked]);
        events.find_map(|index| self.event(index)?.node.as_deref())
    }

    /// Returns whether this node has acknowledged a write since the last success of each node that
    /// stopped serving. Those nodes then cannot be ahead of it.
    pub fn has_taken_over(&self, node: &str) -> bool {
        let mut retired = self.servers.iter().filter(|(_, serves)| !**serves);
        retired.all(|(other, _)| {
            self.last_write_events.get(node) > self.last_success_events.get(other)
        })
    }

    /// Returns whether a read in an imported history, such as one from Jepsen, may have met a
    /// fault. The ends of such faults can only be guessed from the names of their events. So a read
    /// is known to be clear of them only if it began after the last one had ended.
    pub fn may_be_under_fault(&self, read: &Operation) -> bool {
        // Only Tribunal's own faults have an id.
        let Some(last) = self.faults.last().filter(|it| it.id.is_none()) else {
            return false;
        };
        let has_no_known_end = last.time.is_empty();
        has_no_known_end || self.time_of(read).start < last.time.end
    }

    /// Returns whether the node's service seems to have several shards, each with its own leader.
    pub fn has_shards(&self, node: &str) -> bool {
        self.roles.has_shards(node)
    }

    pub fn error_of(&self, operation: &Operation) -> Option<&'a str> {
        self.event(operation.completed?)?.error.as_deref()
    }

    pub fn time_of(&self, operation: &Operation) -> Span {
        span_of(self.history, operation)
    }

    pub fn role_of(&self, operation: &Operation) -> Option<Role> {
        let time = self.time_of(operation);
        let time_ms = time.start / NS_PER_MS..time.end.div_ceil(NS_PER_MS);
        self.roles.during(self.node_of(operation)?, &time_ms)
    }

    /// Returns the faults that overlap this span of time.
    pub fn faults_during(&self, time: Span) -> impl Iterator<Item = &TimedFault> {
        // Skip the first faults, as far as all of them had ended before the span.
        let later = &self.faults[self.healed_by.partition_point(|end| *end < time.start)..];
        let begun = later.iter().take_while(move |it| it.time.start <= time.end);
        begun.filter(move |it| it.time.end >= time.start)
    }

    /// Returns whether a node has had the time to catch up with a write before a read. The write
    /// ended at the time `written`. The read must begin more than `CATCH_UP_TIME` later, and no
    /// fault may be in place during the read, or in the `CATCH_UP_TIME` before it.
    pub fn has_rested(&self, read: &Operation, written: u64) -> bool {
        let time = self.time_of(read);
        let rest = time.start.saturating_sub(CATCH_UP_TIME.as_nanos() as u64)..time.end;
        self.ends_at_rest || (written < rest.start && self.faults_during(rest).next().is_none())
    }
}
