//! Puts one interface over the algorithms that can check a history while it is recorded.

use std::time::Duration;

use tribunal_checker::regular_set::RegularSets;
use tribunal_checker::{Online, Spec, Violation};
use tribunal_histories::{Event, Header, Value};

/// The property that a run checks live.
#[derive(Clone, Copy)]
pub enum LiveProperty {
    Order(Spec),
    /// Every read of a set has the elements that were acknowledged before it began, and none that
    /// no client added.
    RegularSets,
}

/// A checker that takes one event at a time. Each of its errors describes the input that it had
/// expected.
pub enum EventChecker {
    Order(Box<Online>),
    RegularSets(RegularSets),
}

impl EventChecker {
    pub fn new(property: LiveProperty, header: &Header) -> Result<EventChecker, String> {
        // Checking events in batches is much faster. A violation may show only at the next `flush`.
        Ok(match property {
            LiveProperty::Order(spec) => {
                EventChecker::Order(Box::new(Online::new(header, spec).in_batches()))
            }
            LiveProperty::RegularSets => EventChecker::RegularSets(RegularSets::new(header)?),
        })
    }

    pub fn event(&mut self, event: &Event) -> Result<Option<Violation>, String> {
        match self {
            EventChecker::Order(online) => online.event(event),
            EventChecker::RegularSets(sets) => Ok(sets.event(event)?.map(|witness| Violation {
                key: Some(witness.key).filter(|key| *key != Value::Null),
                event: event.index,
            })),
        }
    }

    /// Checks the events that are still buffered. The checker for regular sets buffers none.
    pub fn flush(&mut self) -> Result<Option<Violation>, String> {
        match self {
            EventChecker::Order(online) => online.flush(),
            EventChecker::RegularSets(_) => Ok(None),
        }
    }

    /// Returns the longest time for which an event has waited to be checked.
    pub fn lag(&self) -> Duration {
        match self {
            EventChecker::Order(online) => Duration::from_nanos(online.judged().lag),
            EventChecker::RegularSets(_) => Duration::ZERO,
        }
    }

    /// Returns the number of keys that were too hard to check.
    pub fn given_up(&self) -> usize {
        match self {
            EventChecker::Order(online) => online.given_up(),
            EventChecker::RegularSets(_) => 0,
        }
    }
}
