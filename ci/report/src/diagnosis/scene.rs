//! A history with its operations, its faults and the roles of its nodes.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::ClientNames;
use tribunal_checker::transactions::TXN;
use tribunal_histories::{Event, History, Nil, Operation, Outcome, Value};

use super::Context;
use super::register::Register;
use crate::roles::{Role, Roles};
use crate::trail::{Span, TimedFault, overlaps, span_of};

const NS_PER_MS: u64 = 1_000_000;

pub struct Scene<'a> {
    pub history: &'a History,
    pub names: ClientNames<'a>,
    /// By invocation.
    pub operations: Vec<Operation>,
    pub faults: Vec<TimedFault>,
    /// The nodes that have served a read, each with whether it also served its last one.
    pub readers: BTreeMap<&'a str, bool>,
    /// The time at which the last operation other than a read ended.
    pub last_write: u64,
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
        let mut scene = Scene {
            history,
            names: context.names,
            operations: Vec::new(),
            faults: TimedFault::all_of_history(history),
            readers: BTreeMap::new(),
            last_write: 0,
            nil: context.nil.unwrap_or(history.header.nil),
            roles: context.roles,
        };

        let operations = history.operations().unwrap_or_default();
        for operation in &operations {
            scene.count(operation);
        }
        Scene {
            operations,
            ..scene
        }
    }

    fn count(&mut self, operation: &Operation) {
        if !is_read(operation) {
            self.last_write = self.last_write.max(self.time_of(operation).end);
        } else if let Some(node) = self.node_of(operation) {
            let has_served = matches!(operation.outcome, Outcome::Ok(_));
            if has_served || operation.completed.is_some() && self.readers.contains_key(node) {
                self.readers.insert(node, has_served);
            }
        }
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

    /// Those of these keys that are plain registers.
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
            .filter_map(|it| Register::new(it, initial, self.nil))
            .collect()
    }

    /// The node that responded. After a redirect, that is not the one that was asked.
    pub fn node_of(&self, operation: &Operation) -> Option<&'a str> {
        let mut events = operation.completed.into_iter().chain([operation.invoked]);
        events.find_map(|index| self.event(index)?.node.as_deref())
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

    pub fn faults_during(&self, time: Span) -> impl Iterator<Item = &TimedFault> {
        self.faults
            .iter()
            .filter(move |it| overlaps(&it.time, &time))
    }
}
