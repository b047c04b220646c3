//! The times at which a violation may have been caused, and the faults that came closest to them.
//!
//! This ranks evidence, and proves nothing. It uses only times and kinds of fault, so it knows nothing
//! about the system.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use tribunal_checker::linearizability::witness::Witness;
use tribunal_checker::model::Access;
use tribunal_histories::faults::faults;
use tribunal_histories::{Event, History, Operation, Outcome, Value, objects};
use tribunal_nemesis::{FaultKind, FaultReport};

use super::fault_words::FaultOutline;
use super::node_logs::merge_ranges;

/// Nanoseconds since the history began. One that has no end lasts until `u64::MAX`.
pub type Span = Range<u64>;

/// A system may work on a request for about this long after its answer: it syncs, replicates, or
/// takes it from a queue. A fault that comes this much later counts half.
const AFTERMATH_NS: u64 = 500_000_000;

/// A violation that is a single moment is searched this far back, which covers a usual timeout.
const LOOK_BACK_NS: u64 = 2_000_000_000;

// The weights add to the closeness of a fault, which is 1 during an operation of the trail.

/// A crash can lose a change of any age, and a lost answer can repeat the change that it hits. So each
/// of these outweighs any fault that was merely close.
const LOSS_WEIGHT: f64 = 1.5;

/// The weight of a crash if no lost change explains the answer, and of any fault that comes right
/// before the wrong answer.
const HINT_WEIGHT: f64 = 0.3;

/// The factor for a fault after which the same request still got a right answer.
const CLEARED_FACTOR: f64 = 0.25;

pub struct Trail {
    /// From the first operation until the violation was complete.
    pub window: Span,
    /// The operations before the wrong one, or the changes of its key.
    operations: Vec<Span>,
    /// The operation with the wrong answer, or the moment of the violation.
    wrong: Span,
    /// The invocation of the last equal request that the same node answered correctly.
    last_right: u64,
    /// Set if the proof is one read that is wrong in every state, or one that waits for work in the
    /// background. Then the trail has the changes of the key.
    pub changes: Option<KeyChanges>,
}

pub struct KeyChanges {
    pub key: Option<Value>,
    /// From the first change of this key until the end of its last one.
    pub time: Span,
    /// The changes of each failing key, including this one.
    pub of_failing_keys: Vec<Vec<Span>>,
}

/// A fault that had an effect.
pub struct TimedFault {
    pub id: Option<u64>,
    pub outline: FaultOutline,
    pub time: Span,
}

pub struct RankedFault {
    pub fault: TimedFault,
    weight: f64,
    /// The number of failing keys that changed during it, or just before.
    pub failing_keys: usize,
}

impl Trail {
    /// The trail of a violation that is no part of the history, such as a crash.
    pub fn before(time: Range<Duration>) -> Trail {
        let [from, until] = [time.start, time.end].map(|at| at.as_nanos() as u64);
        let window = from.min(until.saturating_sub(LOOK_BACK_NS))..until;
        Trail {
            operations: vec![window.clone()],
            window,
            wrong: until..until,
            last_right: 0,
            changes: None,
        }
    }

    /// The trail of operations that contradict each other, by the indexes of their invocations.
    pub fn of_operations(history: &History, invoked: &BTreeSet<u64>) -> Option<Trail> {
        let all = history.operations().ok()?;
        let named = all.iter().filter(|it| invoked.contains(&it.invoked));
        let mut operations: Vec<Span> = named.map(|it| span_of(history, it)).collect();

        let window = hull(&operations)?;
        Some(Trail {
            window,
            wrong: operations.pop()?,
            operations,
            last_right: 0,
            changes: None,
        })
    }

    /// The trail of a key without a valid order. `failing_keys` are all such keys.
    pub fn of_key(history: &History, witness: &Witness, failing_keys: &[Value]) -> Option<Trail> {
        let all = history.operations().ok()?;
        let begun = |it: &&Operation| it.key == witness.key && it.invoked <= witness.prefix.last;
        let on_key: Vec<&Operation> = all.iter().filter(begun).collect();
        let refuted = witness.refuted.as_ref()?.invoked;
        let refuted = *on_key.iter().find(|it| it.invoked == refuted)?;

        let is_alone = witness.needed.len() == 1 && !is_change(witness, refuted);
        let is_alone = is_alone || is_eventual(witness, &refuted.f);
        let listed = witness.needed.iter().chain(&witness.optional);
        let listed: BTreeSet<u64> = listed.map(|it| it.invoked).collect();
        let is_in_trail = |it: &Operation| match witness.needed.len() {
            _ if is_alone => is_change(witness, it),
            // A proof that is too large to list covers its whole window.
            0 => it.invoked >= witness.window.first && is_change(witness, it),
            _ => listed.contains(&it.invoked),
        };
        let others = on_key.iter().filter(|it| it.invoked != refuted.invoked);
        let in_trail = others.filter(|it| is_in_trail(it));
        let operations: Vec<Span> = in_trail.map(|it| span_of(history, it)).collect();

        let wrong = span_of(history, refuted);
        let earlier = hull(&operations);
        let from = earlier.as_ref().map_or(wrong.start, |time| time.start);
        let changes = earlier.filter(|_| is_alone).map(|time| KeyChanges {
            key: witness.key.clone(),
            time,
            of_failing_keys: changes_by_key(history, &all, witness, failing_keys),
        });
        // The earlier answers to an eventual read may be just as wrong.
        let last_right = last_right_answer(&on_key, refuted).filter(|_| !is_alone);
        Some(Trail {
            window: from.min(wrong.start)..wrong.end,
            operations,
            wrong,
            last_right: last_right.map_or(0, |it| time_at(history, it)),
            changes,
        })
    }

    /// Returns the faults in the window, and those close to other failing keys. The likeliest cause
    /// comes first, and the later one of two that are equally likely.
    pub fn rank(&self, faults: Vec<TimedFault>) -> Vec<RankedFault> {
        let mut ranked = Vec::new();
        for fault in faults.into_iter().rev() {
            let failing_keys = self.count_failing_keys(&fault.time);
            let is_inside = overlaps(&fault.time, &self.window);
            if !is_inside && failing_keys == 0 {
                continue;
            }

            let own = if is_inside { self.weigh(&fault) } else { 0.0 };
            let all_keys = self.changes.as_ref().map(|it| it.of_failing_keys.len());
            let share = failing_keys as f64 / all_keys.unwrap_or(0).max(1) as f64;
            ranked.push(RankedFault {
                fault,
                weight: own + share,
                failing_keys,
            });
        }
        ranked.sort_by(|one, other| other.weight.total_cmp(&one.weight));
        ranked
    }

    fn weigh(&self, fault: &TimedFault) -> f64 {
        let (time, kind) = (&fault.time, fault.outline.kind());
        let is_crash = kind.is_some_and(FaultKind::ends_processes);
        let mut weight = closeness(time, &self.operations);
        if self.changes.is_some() {
            return weight + if is_crash { HINT_WEIGHT } else { 0.0 };
        }

        let may_repeat = kind == Some(FaultKind::LostAnswers) || fault.outline.is_on_edge();
        let hits_operation = self.operations.iter().any(|it| overlaps(time, it));
        if is_crash || may_repeat && hits_operation {
            weight += LOSS_WEIGHT;
        }
        if overlaps(time, &self.wrong) {
            weight = weight.max(1.0);
        }
        if self.operations.iter().all(|it| it.start < time.end) {
            weight += HINT_WEIGHT;
        }
        if time.end < self.last_right {
            weight *= CLEARED_FACTOR;
        }
        weight
    }

    fn count_failing_keys(&self, fault: &Span) -> usize {
        let keys = self.changes.iter().flat_map(|it| &it.of_failing_keys);
        keys.filter(|it| closeness(fault, it) >= 0.5).count()
    }

    /// The times whose log lines matter most: the operations since the last right answer, and the
    /// likeliest fault.
    pub fn close_times(&self, likeliest: Option<&RankedFault>) -> Vec<Span> {
        let mut times = self.operations.clone();
        times.retain(|time| time.end >= self.last_right);
        if self.changes.is_none() {
            times.push(self.wrong.clone());
        }
        let likeliest = likeliest.filter(|it| it.is_likely());
        times.extend(likeliest.map(|it| it.fault.time.clone()));

        // A line that comes after the violation cannot show its cause.
        let with_aftermath = |time: &Span| {
            let end = time.end.saturating_add(AFTERMATH_NS);
            time.start..end.min(self.window.end)
        };
        merge_ranges(times.iter().map(with_aftermath).collect())
    }
}

impl RankedFault {
    /// Whether anything but its place in the window points to it.
    pub fn is_likely(&self) -> bool {
        self.weight >= HINT_WEIGHT
    }
}

impl TimedFault {
    pub fn all_of_run(faults: &[FaultReport]) -> Vec<TimedFault> {
        let effective = faults.iter().filter(|fault| fault.effective);
        let timed = effective.map(|fault| TimedFault {
            id: Some(fault.id),
            outline: FaultOutline::of_report(fault),
            time: fault.times.began_ns..fault.times.healed_ns.unwrap_or(u64::MAX),
        });
        timed.collect()
    }

    pub fn all_of_history(history: &History) -> Vec<TimedFault> {
        let mut timed = Vec::new();
        for fault in faults(history, u64::MAX) {
            if fault.last.and_then(|last| last.field("effective")) == Some(&Value::Bool(false)) {
                continue;
            }
            let last = fault.last.or(fault.is_moment.then_some(fault.first));
            timed.push(TimedFault {
                id: fault.first.fault,
                outline: FaultOutline::of_span(&fault),
                time: time_of(fault.first)..last.map_or(u64::MAX, time_of),
            });
        }
        timed
    }
}

/// The index keeps the order in a history without times, and adds a millisecond for a million events.
fn time_of(event: &Event) -> u64 {
    event.time.saturating_add(event.index)
}

fn time_at(history: &History, index: u64) -> u64 {
    let place = history.events.partition_point(|event| event.index < index);
    history.events.get(place).map_or(0, time_of)
}

fn span_of(history: &History, operation: &Operation) -> Span {
    let completed = operation.completed.unwrap_or(operation.invoked);
    time_at(history, operation.invoked)..time_at(history, completed)
}

fn hull(spans: &[Span]) -> Option<Span> {
    let join = |one: Span, other: Span| one.start.min(other.start)..one.end.max(other.end);
    spans.iter().cloned().reduce(join)
}

fn overlaps(one: &Span, other: &Span) -> bool {
    one.start <= other.end && other.start <= one.end
}

/// 1 for a fault during one of the operations, and less the later it comes after one.
fn closeness(fault: &Span, operations: &[Span]) -> f64 {
    let before = operations.iter().filter(|it| it.start <= fault.end);
    let gap = before.map(|it| fault.start.saturating_sub(it.end)).min();
    gap.map_or(0.0, |gap| 1.0 / (1.0 + gap as f64 / AFTERMATH_NS as f64))
}

/// Whether the operation with this name is a read that is repeated after the heal.
pub fn is_eventual(witness: &Witness, f: &str) -> bool {
    let operation = witness.spec.model().and_then(|model| model.operation(f));
    operation.is_some_and(|it| it.access == Access::Eventually)
}

/// Whether an operation may have changed its key.
fn is_change(witness: &Witness, operation: &Operation) -> bool {
    let is_read = match witness.spec.model() {
        Some(model) => (model.operation(&operation.f)).is_some_and(|it| it.access.is_read()),
        None => objects::signature(&operation.f).is_query,
    };
    !is_read && operation.outcome != Outcome::Fail
}

fn changes_by_key(
    history: &History,
    all: &[Operation],
    witness: &Witness,
    failing_keys: &[Value],
) -> Vec<Vec<Span>> {
    let keys = failing_keys.iter().map(Some).chain([witness.key.as_ref()]);
    let mut by_key: BTreeMap<_, Vec<Span>> = keys.map(|key| (key, Vec::new())).collect();
    for operation in all.iter().filter(|it| is_change(witness, it)) {
        if let Some(changes) = by_key.get_mut(&operation.key.as_ref()) {
            changes.push(span_of(history, operation));
        }
    }
    by_key.into_values().collect()
}

/// The index of its invocation. Every answer before the refuted one fits some order.
fn last_right_answer(on_key: &[&Operation], refuted: &Operation) -> Option<u64> {
    let is_right = |it: &&&Operation| {
        (&it.f, &it.argument, &it.node) == (&refuted.f, &refuted.argument, &refuted.node)
            && matches!(it.outcome, Outcome::Ok(_))
            && it.completed.is_some_and(|at| at < refuted.invoked)
    };
    on_key.iter().rfind(is_right).map(|it| it.invoked)
}
