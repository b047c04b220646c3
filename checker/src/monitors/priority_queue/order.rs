//! Builds the order of a priority queue's operations from the moments of its polls and peeks.
//!
//! A *moment* is a position among all invocations and completions. The module `times` has chosen
//! one for each poll and peek. The value with the lowest *rank* has the highest priority, and is
//! polled first.

use std::cmp::Reverse;

use super::times::ValueTimes;
use crate::monitors::container::Lifespan;
use crate::monitors::{NEVER, Time, TimedOp};

/// The order of the operations within one moment. A poll or a peek must not find a value of higher
/// priority inside. So values leave first, from the highest priority down, and those that stay
/// enter last, from the lowest priority up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The operations on values that leave now, by rank.
    Leaving(u32),
    /// The operations that find the queue empty.
    Empty,
    /// The operations on values that stay, lowest priority first.
    Staying(Reverse<u32>),
}

/// The order of the operations on one value within one moment.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OpKind {
    Insert,
    Peek,
    Poll,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueueEvent {
    time: Time,
    phase: Phase,
    kind: OpKind,
    operation: u32,
}

/// Orders all operations. Each insert comes as late as possible, where it blocks least.
pub(super) fn linearize(
    held: &[Lifespan],
    times: &[ValueTimes],
    empty_polls: &[TimedOp],
    rank: &dyn Fn(&Lifespan) -> u32,
) -> Vec<u32> {
    let mut events = Vec::with_capacity(2 * held.len() + empty_polls.len());
    events.extend(empty_polls.iter().map(|poll| QueueEvent {
        time: poll.time,
        phase: Phase::Empty,
        kind: OpKind::Poll,
        operation: poll.operation,
    }));
    for (value, times) in held.iter().zip(times) {
        add_events(value, times, rank(value), &mut events);
    }

    events.sort_unstable();
    events.iter().map(|event| event.operation).collect()
}

fn add_events(value: &Lifespan, times: &ValueTimes, rank: u32, events: &mut Vec<QueueEvent>) {
    let event = |time, kind, operation| {
        let phase = if time == times.poll {
            Phase::Leaving(rank)
        } else {
            Phase::Staying(Reverse(rank))
        };
        QueueEvent {
            time,
            phase,
            kind,
            operation,
        }
    };

    // Insert at the latest possible time, `put_until`, unless a poll or a peek sees the value
    // earlier.
    let mut inserted = value.put_until.min(times.poll);
    for peek in &times.peeks {
        inserted = inserted.min(peek.time);
        events.push(event(peek.time, OpKind::Peek, peek.operation));
    }

    events.push(event(inserted, OpKind::Insert, value.put));
    if times.poll < NEVER
        && let Some(take) = value.take()
    {
        events.push(event(times.poll, OpKind::Poll, take));
    }
}
