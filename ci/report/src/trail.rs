//! Guesses which fault caused a violation, so that a report can name it and show the log lines
//! around it.
//!
//! The *trail* of a violation holds the times at which it may have been caused. Usually these are
//! the times of the operations in its counterexample. `Trail::rank` orders the faults of the run by
//! how close they came to the trail, in one of two ways:
//!
//! 1. Usually, `weigh` gives each fault a weight. Say that a client writes 3 at 1 s, and reads the
//!    older value at 20 s. A fault just after the write ranks high, because the system was still
//!    syncing or replicating it. A crash at any time in between ranks higher still.
//! 2. Some reads are *eventual*: they may be wrong until the system has finished its work in the
//!    background, such as queued jobs. If such a read is still wrong after the heal, some of that
//!    work was lost. Any change of the key may have begun that work, so the trail has all of them.
//!    Each failing key then has one vote, which `share_blame` divides among the faults that were
//!    close to its changes.
//!
//! A caller builds the trail with `of_key`, `of_operations` or `before`, and takes the faults from
//! `TimedFault::all_of_run` or `all_of_history`. After `rank`, `likeliest` picks the fault to name,
//! and `close_times` the times whose log lines to show.
//!
//! The ranking proves nothing. It uses only times and kinds of fault, and knows nothing about the
//! system.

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

/// A span in nanoseconds since the history began. A span without an end lasts until `u64::MAX`.
pub type Span = Range<u64>;

/// The time for which a system may work on a request after its response, to sync or replicate it. A
/// fault that comes this much later counts half.
const AFTERMATH_NS: u64 = 500_000_000;

/// Like `AFTERMATH_NS`, for work in the background, which waits in a queue first.
const BACKGROUND_NS: u64 = 1_000_000_000;

/// The time before a violation in which its cause is sought, if no operation shows where to begin.
/// This covers a usual timeout.
const LOOK_BACK_NS: u64 = 2_000_000_000;

// The weight of a fault begins with its `closeness`, from 0 to 1. The next two constants add to it.

/// The weight of a crash, which can lose a change of any age, and of a lost response, which can
/// repeat the change that it hits. Each of these outweighs any fault that was merely close.
const LOSS_WEIGHT: f64 = 1.5;

/// The weight of a weaker sign: the fault came right before the wrong response, held up an
/// operation, or hit the calls of a node that served one.
const HINT_WEIGHT: f64 = 0.3;

/// The factor for a fault that hits only nodes that serve clients, if an eventual read is wrong.
/// Work in the background is more likely to be lost behind these nodes, in a queue or a worker.
const FOREGROUND_FACTOR: f64 = 0.3;

/// The number of faults whose log lines matter, if several may have lost work in the background.
const LIKELY_FAULTS_MAX: usize = 3;

/// The factor for a fault that was over before `Trail::last_right`.
const BEFORE_LAST_RIGHT_FACTOR: f64 = 0.25;

#[derive(Clone)]
pub struct Trail {
    /// The span from the first operation until the violation was complete.
    pub window: Span,
    /// The operations that led to the wrong response, without the wrong operation itself.
    operations: Vec<Span>,
    /// The operation with the wrong response, or the moment of the violation.
    wrong: Span,
    /// The last time at which the system seemed right, or 0. Usually, the same node then answered
    /// the same request correctly. That is only a hint, so earlier faults just get less weight.
    last_right: u64,
    /// The time that a caller has passed to `clear_until`, or 0. Unlike `last_right`, this rules
    /// earlier faults out.
    cleared_until: u64,
    /// The nodes to which clients sent the operations of the trail. For an eventual read, the nodes
    /// to which they sent any operation at all.
    serving_nodes: BTreeSet<String>,
    /// Set if the wrong read is eventual. Selects the second way of ranking.
    pub changes: Option<KeyChanges>,
}

/// The times at which the failing keys were changed, for a wrong eventual read.
#[derive(Clone)]
pub struct KeyChanges {
    /// The key of the counterexample.
    pub key: Option<Value>,
    /// The span from the first change of this key until the end of its last one.
    pub time: Span,
    /// The changes of each failing key, including this one.
    pub of_failing_keys: Vec<Vec<Span>>,
}

/// A fault that had an effect.
#[derive(Clone)]
pub struct TimedFault {
    pub id: Option<u64>,
    pub outline: FaultOutline,
    pub time: Span,
    /// The time from which the nodes felt the fault, for sentences and timelines. The ranking does
    /// not use it. A power loss first waits for a sync, and the nodes serve until then.
    pub struck: u64,
}

pub struct RankedFault {
    pub fault: TimedFault,
    weight: f64,
    /// The number of failing keys that changed during the fault, or just before. Only counted for
    /// an eventual read.
    pub failing_keys: usize,
}

impl Trail {
    /// Returns the trail of a violation that is no part of the history, such as a crash. There are
    /// no operations, so the whole window stands in for one. It covers `time`, and at least the
    /// `LOOK_BACK_NS` before its end.
    pub fn before(time: Range<Duration>) -> Trail {
        let [from, until] = [time.start, time.end].map(|at| at.as_nanos() as u64);
        let window = from.min(until.saturating_sub(LOOK_BACK_NS))..until;
        Trail {
            operations: vec![window.clone()],
            window,
            wrong: until..until,
            last_right: 0,
            cleared_until: 0,
            serving_nodes: BTreeSet::new(),
            changes: None,
        }
    }

    /// Returns the trail of operations that contradict each other, given in the order of their
    /// invocations. The last of them counts as the wrong one.
    pub fn of_operations(history: &History, operations: &[&Operation]) -> Option<Trail> {
        let mut operations = Vec::from_iter(operations.iter().map(|it| span_of(history, it)));

        let window = hull(&operations)?;
        Some(Trail {
            window,
            wrong: operations.pop()?,
            operations,
            last_right: 0,
            cleared_until: 0,
            serving_nodes: BTreeSet::new(),
            changes: None,
        })
    }

    /// Returns the trail of a key whose operations have no valid order. `failing_keys` are all such
    /// keys.
    ///
    /// `witness` is the checker's counterexample. Its `prefix` is the shortest beginning of the
    /// history that has no order, and `refuted` is the operation with the wrong response.
    pub fn of_key(history: &History, witness: &Witness, failing_keys: &[Value]) -> Option<Trail> {
        let all = history.operations().ok()?;
        let begun = |it: &&Operation| it.key == witness.key && it.invoked <= witness.prefix.last;
        let on_key: Vec<&Operation> = all.iter().filter(begun).collect();
        let refuted = witness.refuted.as_ref()?.invoked;
        let refuted = *on_key.iter().find(|it| it.invoked == refuted)?;

        let is_eventual = is_eventual(witness, &refuted.f);
        let mut others = on_key.clone();
        others.retain(|it| it.invoked != refuted.invoked);
        others.retain(in_trail_of(witness, is_eventual));
        let operations: Vec<Span> = others.iter().map(|it| span_of(history, it)).collect();

        let wrong = span_of(history, refuted);
        let earlier = hull(&operations);
        let from = earlier.as_ref().map_or(wrong.start, |time| time.start);
        let served = others.iter().chain([&refuted]);
        let serving_nodes = served.flat_map(|it| it.node.clone()).collect();
        let mut trail = Trail {
            window: from.min(wrong.start)..wrong.end,
            operations,
            wrong,
            last_right: 0,
            cleared_until: 0,
            serving_nodes,
            changes: None,
        };

        // An eventual read has no last right response, since the earlier ones may be just as wrong.
        if is_eventual {
            // `share_blame` must tell the nodes that serve any client from those behind them.
            trail.serving_nodes = all.iter().flat_map(|it| it.node.clone()).collect();
            trail.changes = earlier.map(|time| KeyChanges {
                key: witness.key.clone(),
                time,
                of_failing_keys: changes_by_key(history, &all, witness, failing_keys),
            });
        } else if let Some(invoked) = last_right_answer(&on_key, refuted) {
            trail.last_right = time_at(history, invoked);
        }
        Some(trail)
    }

    /// Returns the beginning of the wrong operation, or the moment of the violation.
    pub fn wrong_from(&self) -> u64 {
        self.wrong.start
    }

    /// Leaves out everything before a time at which the system was seen to be right.
    pub fn clear_until(&mut self, at: u64) {
        self.cleared_until = at;
        self.last_right = self.last_right.max(at);
        self.window.start = self.window.start.max(at);
    }

    /// Returns the faults that may have caused the violation, the likeliest first. Of two that are
    /// equally likely, the later comes first.
    pub fn rank(&self, mut faults: Vec<TimedFault>) -> Vec<RankedFault> {
        faults.retain(|it| it.time.end >= self.cleared_until);
        let unranked = faults.into_iter().rev().map(|fault| RankedFault {
            fault,
            weight: 0.0,
            failing_keys: 0,
        });
        let mut ranked: Vec<RankedFault> = unranked.collect();

        match &self.changes {
            Some(changes) => {
                for of_key in &changes.of_failing_keys {
                    self.share_blame(of_key, &mut ranked);
                }
            }
            None => {
                for it in &mut ranked {
                    it.weight = self.weigh(&it.fault);
                }
            }
        }

        // Also keep a fault that was healed just before. A node is still behind, or still believes
        // that it leads, for a while after a heal.
        let ends = ranked.iter().map(|it| it.fault.time.end);
        let last_heal = ends.filter(|end| *end < self.window.start).max();
        let recent_heal = last_heal.filter(|end| self.window.start - end <= LOOK_BACK_NS);
        let widened = recent_heal.unwrap_or(self.window.start)..self.window.end;

        ranked.retain(|it| it.failing_keys > 0 || overlaps(&it.fault.time, &widened));
        ranked.sort_by(|one, other| other.weight.total_cmp(&one.weight));
        ranked
    }

    /// Returns the weight of a fault in the usual ranking, in these steps:
    ///
    /// 1. Begin with its closeness to the trail, from 0 to 1.
    /// 2. Add up to `HINT_WEIGHT` if it held up an operation.
    /// 3. Add `LOSS_WEIGHT` if it can have lost or repeated a change.
    /// 4. Add twice `HINT_WEIGHT` if it hit the calls of a node that served one of the operations.
    /// 5. Reduce the sum if the system seemed right after the fault.
    fn weigh(&self, fault: &TimedFault) -> f64 {
        let (time, outline) = (&fault.time, &fault.outline);
        if time.end < self.window.start {
            return 0.0;
        }

        let mut weight = closeness(time, &self.operations, AFTERMATH_NS);
        // A fault during the wrong operation is as close as can be. Otherwise, a fault may be far
        // from all operations, and still be the last thing that happened: no other operation of the
        // trail began between its end and the wrong one. That is worth a hint.
        let has_no_later_operation = self.operations.iter().all(|it| it.start < time.end);
        if overlaps(time, &self.wrong) {
            weight = 1.0;
        } else if has_no_later_operation {
            weight = weight.max(HINT_WEIGHT);
        }

        // An operation that waited during a fault was probably affected by it.
        let hit_operations = Vec::from_iter(self.operations.iter().filter(|it| overlaps(time, it)));
        let waited = |it: &&Span| {
            it.end
                .min(time.end)
                .saturating_sub(it.start.max(time.start))
        };
        let longest_wait = hit_operations.iter().map(waited).max().unwrap_or(0);
        weight += HINT_WEIGHT * (longest_wait as f64 / AFTERMATH_NS as f64).min(1.0);

        // An *edge* is the calls from one service to another. A fault on it, like a lost response,
        // can make the caller retry, and so apply a change twice.
        let may_repeat = outline.kind() == Some(FaultKind::LostAnswers) || outline.is_on_edge();
        let may_have_repeated = may_repeat && !hit_operations.is_empty();
        if fault.is_crash() || may_have_repeated {
            weight += LOSS_WEIGHT;
        }
        let is_serving = |node: &str| self.serving_nodes.contains(node);
        if outline.is_on_edge() && outline.nodes_and_callers().any(is_serving) {
            weight += 2.0 * HINT_WEIGHT;
        }

        // A right response after the fault speaks against it. But an operation that the fault has
        // hit may take effect after the heal, so that response must come after the operation too.
        let effects_end = hit_operations
            .iter()
            .map(|it| it.end)
            .fold(time.end, u64::max);
        if effects_end < self.last_right {
            weight *= BEFORE_LAST_RIGHT_FACTOR;
        }
        weight
    }

    /// Divides the one vote of a failing key among the faults, by their closeness to its `changes`.
    /// A key that changed near only one fault gives that fault nearly the whole vote. A key that
    /// changed all the time gives each fault a little.
    fn share_blame(&self, changes: &[Span], faults: &mut [RankedFault]) {
        let mut shares = Vec::new();
        for it in faults.iter_mut() {
            // A crash loses only work that existed when it came. The changes while the node is down
            // are safe from it, so only its start counts.
            let Span { start, end } = it.fault.time;
            let time = start..if it.fault.is_crash() { start } else { end };
            let closeness = closeness(&time, changes, BACKGROUND_NS);
            let is_within_half_life = closeness >= 0.5;
            it.failing_keys += usize::from(is_within_half_life);

            let is_serving = |node: &str| self.serving_nodes.contains(node);
            let is_in_foreground = it.fault.outline.nodes_and_callers().all(is_serving);
            let factor = if is_in_foreground {
                FOREGROUND_FACTOR
            } else {
                1.0
            };
            // The square keeps many distant faults from outweighing a close one.
            shares.push(factor * closeness * closeness);
        }

        let sum = shares.iter().sum::<f64>().max(f64::MIN_POSITIVE);
        for (it, share) in faults.iter_mut().zip(shares) {
            it.weight += share / sum;
        }
    }

    /// Returns the first of the ranked faults, if more points to it than just being within the
    /// window.
    pub fn likeliest<'a>(&self, ranked: &'a [RankedFault]) -> Option<&'a RankedFault> {
        ranked.first().filter(|first| match self.changes {
            Some(_) => first.failing_keys > 0,
            None => first.weight >= HINT_WEIGHT,
        })
    }

    /// Returns the times whose log lines matter most: those of the likeliest fault, and of the
    /// operations since the last right response.
    pub fn close_times(&self, ranked: &[RankedFault]) -> Vec<Span> {
        let likeliest = self.likeliest(ranked);
        let mut times = Vec::new();
        if let Some(first) = likeliest.filter(|_| self.changes.is_some()) {
            // A key may change during the whole run, so only faults can narrow the search.
            let best = ranked.iter().take(LIKELY_FAULTS_MAX);
            let likely = best.filter(|it| it.weight >= first.weight / 2.0);
            times.extend(likely.map(|it| it.fault.time.clone()));
        } else {
            let all = self.operations.iter().chain([&self.wrong]);
            let recent = all.filter(|time| time.end >= self.last_right);
            times.extend(recent.map(|time| time.start..time.end.saturating_add(AFTERMATH_NS)));
            times.extend(likeliest.map(|it| it.fault.time.clone()));
        }

        // A line that comes after the violation cannot show its cause.
        let until_violation = |time: Span| time.start..time.end.min(self.window.end);
        merge_ranges(times.into_iter().map(until_violation).collect())
    }
}

impl TimedFault {
    pub(crate) fn is_crash(&self) -> bool {
        self.outline.kind().is_some_and(FaultKind::ends_processes)
    }

    /// Returns the faults that had an effect, from the report of a run.
    pub fn all_of_run(faults: &[FaultReport]) -> Vec<TimedFault> {
        let effective = faults.iter().filter(|fault| fault.effective);
        let timed = effective.map(|fault| TimedFault {
            id: Some(fault.id),
            outline: FaultOutline::of_report(fault),
            struck: fault.times.began_ns,
            time: fault.times.began_ns..fault.times.healed_ns.unwrap_or(u64::MAX),
        });
        timed.collect()
    }

    /// Returns the faults that had an effect, from the nemesis events of a history.
    pub fn all_of_history(history: &History) -> Vec<TimedFault> {
        let mut timed = Vec::new();
        for fault in faults(history, u64::MAX) {
            if fault.last.and_then(|last| last.field("effective")) == Some(&Value::Bool(false)) {
                continue;
            }
            // A fault that is only a single event ends where it begins.
            let is_single_event = fault.is_moment;
            let last = fault.last.or(is_single_event.then_some(fault.first));
            let outline = FaultOutline::of_span(&fault);
            let struck = match (outline.kind(), last.and_then(|it| it.field("effective_ns"))) {
                (Some(FaultKind::PowerLoss), Some(Value::Int(ns))) => ns.unsigned_abs(),
                _ => fault.first.time,
            };
            timed.push(TimedFault {
                id: fault.first.fault,
                outline,
                struck,
                time: time_of(fault.first)..last.map_or(u64::MAX, time_of),
            });
        }
        timed
    }
}

/// Returns the time of an event plus its index. The index keeps the order in a history without
/// times, and adds only a millisecond for a million events.
fn time_of(event: &Event) -> u64 {
    event.time.saturating_add(event.index)
}

fn time_at(history: &History, index: u64) -> u64 {
    let place = history.events.partition_point(|event| event.index < index);
    history.events.get(place).map_or(0, time_of)
}

pub(crate) fn span_of(history: &History, operation: &Operation) -> Span {
    let completed = operation.completed.unwrap_or(operation.invoked);
    time_at(history, operation.invoked)..time_at(history, completed)
}

/// Returns the smallest span that covers all of these.
fn hull(spans: &[Span]) -> Option<Span> {
    let join = |one: Span, other: Span| one.start.min(other.start)..one.end.max(other.end);
    spans.iter().cloned().reduce(join)
}

fn overlaps(one: &Span, other: &Span) -> bool {
    one.start <= other.end && other.start <= one.end
}

/// Returns 1 for a fault during one of the operations, and less the later it comes after one: 0.5
/// after `half_life_ns`. Returns 0 for a fault that was over before all of them.
fn closeness(fault: &Span, operations: &[Span], half_life_ns: u64) -> f64 {
    let before = operations.iter().filter(|it| it.start <= fault.end);
    let gap = before.map(|it| fault.start.saturating_sub(it.end)).min();
    gap.map_or(0.0, |gap| 1.0 / (1.0 + gap as f64 / half_life_ns as f64))
}

/// Returns whether the user's model declares the operation `f` to be an eventual read.
pub fn is_eventual(witness: &Witness, f: &str) -> bool {
    let operation = witness.spec.model().and_then(|model| model.operation(f));
    operation.is_some_and(|it| it.access == Access::Eventually)
}

/// Returns a filter for the operations of the key that belong to the trail.
fn in_trail_of(witness: &Witness, is_eventual: bool) -> impl Fn(&&Operation) -> bool {
    // A counterexample lists the operations that contradict each other (`needed`), and those that
    // may have taken effect too (`optional`).
    let listed = witness.needed.iter().chain(&witness.optional);
    let listed: BTreeSet<u64> = listed.map(|it| it.invoked).collect();
    move |operation| match (is_eventual, listed.len()) {
        // The counterexample of an eventual read does not say which work was lost, and a single
        // operation shows no cause. Take all changes of the key.
        (true, _) | (false, 1) => is_change(witness, operation),
        // An empty list means that there were too many to list. Take the changes in the part of the
        // history that has them.
        (false, 0) => operation.invoked >= witness.window.first && is_change(witness, operation),
        (false, _) => listed.contains(&operation.invoked),
    }
}

/// Returns whether an operation may have changed its key.
fn is_change(witness: &Witness, operation: &Operation) -> bool {
    let is_read = match witness.spec.model() {
        Some(model) => (model.operation(&operation.f)).is_some_and(|it| it.access.is_read()),
        None => objects::signature(&operation.f).is_query,
    };
    !is_read && operation.outcome != Outcome::Fail
}

/// Returns the times of the changes of each failing key, including the counterexample's own key.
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

/// Returns the invocation of the last equal request that succeeded at the same node before
/// `refuted`. Every response before the refuted one fits some order.
fn last_right_answer(on_key: &[&Operation], refuted: &Operation) -> Option<u64> {
    let is_right = |it: &&&Operation| {
        (&it.f, &it.argument, &it.node) == (&refuted.f, &refuted.argument, &refuted.node)
            && matches!(it.outcome, Outcome::Ok(_))
            && it.completed.is_some_and(|at| at < refuted.invoked)
    };
    on_key.iter().rfind(is_right).map(|it| it.invoked)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn seconds(time: Range<f64>) -> Span {
        (time.start * 1e9) as u64..(time.end * 1e9) as u64
    }

    // The ids of the faults in `ranked`.
    const PAUSE: u64 = 0;
    const CACHE_KILL: u64 = 1;
    const LOST_ANSWERS: u64 = 2;
    const DB_KILL: u64 = 3;

    /// Ranks four faults of one run, and returns their ids, the likeliest first.
    fn ranked(trail: &Trail) -> Vec<u64> {
        let all = [
            ("pause", "db", 0.1..0.5),
            ("kill", "cache", 1.6..3.0),
            ("lost-answers", "app->db", 4.1..5.0),
            ("kill", "db", 9.0..10.0),
        ];
        let reports = all.into_iter().zip(0..).map(|((kind, target, time), id)| {
            let time = seconds(time);
            let fault = json!({
                "id": id, "fault": kind, "targets": [target], "outcome": "installed",
                "effective": true, "healed": true, "evidence": { "says": "", "facts": {} },
                "began_ns": time.start, "healed_ns": time.end,
            });
            serde_json::from_value(fault).unwrap()
        });
        let ranked = trail.rank(TimedFault::all_of_run(&Vec::from_iter(reports)));
        ranked.iter().flat_map(|it| it.fault.id).collect()
    }

    /// A change at 1 s, one more at this time, and a wrong read at 20 s.
    fn trail(second_change: Range<f64>) -> Trail {
        Trail {
            window: seconds(1.0..20.1),
            operations: vec![seconds(1.0..1.1), seconds(second_change)],
            wrong: seconds(20.0..20.1),
            last_right: 0,
            cleared_until: 0,
            serving_nodes: BTreeSet::new(),
            changes: None,
        }
    }

    #[test]
    fn a_crash_comes_first_unless_answers_were_lost_during_a_change() {
        // Both kills come first. That of the cache is closer to a change.
        assert_eq!(
            ranked(&trail(3.9..4.0)),
            [CACHE_KILL, DB_KILL, LOST_ANSWERS, PAUSE]
        );
        // The second change comes while responses are lost.
        assert_eq!(
            ranked(&trail(4.2..4.4)),
            [LOST_ANSWERS, CACHE_KILL, DB_KILL, PAUSE]
        );

        // A right response came after the cache was back.
        let with_right_answer = Trail {
            last_right: seconds(3.5..3.5).start,
            ..trail(3.9..4.0)
        };
        assert_eq!(
            ranked(&with_right_answer),
            [DB_KILL, LOST_ANSWERS, CACHE_KILL, PAUSE]
        );
    }

    #[test]
    fn a_fault_that_has_just_healed_is_listed() {
        let at = |time: Range<f64>| Trail {
            window: seconds(time.clone()),
            ..trail(time)
        };
        assert_eq!(ranked(&at(10.1..10.2)), [DB_KILL]);
        assert_eq!(ranked(&at(15.1..15.2)), [0; 0]);
    }

    #[test]
    fn a_fault_that_held_up_an_operation_outweighs_a_later_one() {
        let trail = Trail {
            cleared_until: 0,
            window: seconds(0.0..4.2),
            operations: vec![seconds(0.0..0.6)],
            wrong: seconds(4.15..4.2),
            last_right: seconds(0.55..0.55).start,
            serving_nodes: BTreeSet::new(),
            changes: None,
        };
        // The pause held up the change, and responses were lost during the wrong read.
        assert_eq!(ranked(&trail), [CACHE_KILL, PAUSE, LOST_ANSWERS]);
    }

    #[test]
    fn missing_work_is_blamed_on_a_fault_after_the_changes_and_behind_the_clients() {
        let mut trail = trail(3.9..4.0);
        let other_key = vec![seconds(2.5..2.6)];
        trail.changes = Some(KeyChanges {
            key: None,
            time: seconds(1.0..4.0),
            of_failing_keys: vec![trail.operations.clone(), other_key],
        });
        // The other key changed while the cache was dead already.
        assert_eq!(ranked(&trail), [LOST_ANSWERS, CACHE_KILL, DB_KILL, PAUSE]);

        trail.changes.as_mut().unwrap().of_failing_keys.pop();
        trail.serving_nodes.insert("app".to_owned());
        // The lost responses hit only the app, which serves the clients.
        assert_eq!(ranked(&trail), [CACHE_KILL, LOST_ANSWERS, DB_KILL, PAUSE]);
    }
}
