//! Guesses which fault caused a violation, so that a report can name it and show the log lines
//! around it.
//!
//! The *trail* of a violation holds the times at which it may have been caused. Usually these are
//! the times of the operations in its counterexample:
//!
//! ```text
//! known_right_at   write 3      seemed_right_at   write 4       read -> 3
//! ──────┼─────────── ├──┤ ────────────┼─────────── ├──┤ ───────── ├──┤
//!                    `operations`                  `operations`   `wrong`
//!                    ╰───────────────────── `window` ────────────────╯
//! ```
//!
//! `Trail::rank` orders the faults of the run by how close they came to the trail. After that,
//! `likeliest` picks the fault to name, and `close_times` the times whose log lines to show. The
//! ranking proves nothing. It uses only times and kinds of fault, and knows nothing about the
//! system.
//!
//! | module | holds |
//! |---|---|
//! | `of_key` | the trail of a key that is not linearizable |
//! | `timed_fault` | the faults to rank |
//! | `weights` | the usual ranking |
//! | `eventual` | the ranking if work in the background was lost, such as a queued job |

mod eventual;
mod of_key;
mod timed_fault;
mod weights;

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tribunal_histories::{Event, History, Operation};

pub use self::eventual::{KeyChanges, is_eventual};
pub use self::timed_fault::TimedFault;
use self::weights::HINT_WEIGHT;
use super::node_logs::merge_ranges;

/// A span in nanoseconds since the history began. A span without an end lasts until `u64::MAX`.
pub type Span = Range<u64>;

/// The time for which a system may work on a request after its response, to sync or replicate it.
const AFTERMATH_NS: u64 = 500_000_000;

/// The time before a violation in which its cause is sought, if no operation shows where to begin.
/// This covers a usual timeout.
const LOOK_BACK_NS: u64 = 2_000_000_000;

/// The number of faults whose log lines matter, if several may have lost work in the background.
const LIKELY_FAULTS_MAX: usize = 3;

#[derive(Clone)]
pub struct Trail {
    /// The span from the first operation until the violation was complete.
    pub window: Span,
    /// The operations that led to the wrong response, without the wrong operation itself.
    operations: Vec<Span>,
    /// The operation with the wrong response, or the moment of the violation.
    wrong: Span,
    /// The last time at which the system seemed right, or 0. Usually, the same node then answered
    /// the same request correctly. Earlier faults get less weight.
    seemed_right_at: u64,
    /// The last time at which a check showed that the system was right, or 0. Earlier faults are
    /// ruled out.
    known_right_at: u64,
    /// The nodes to which clients sent the operations of the trail, as opposed to the nodes behind
    /// them. For an eventual read, the nodes to which they sent any operation at all.
    serving_nodes: BTreeSet<String>,
    /// Set if the wrong read is *eventual*: it shows the result of work in the background.
    pub changes: Option<KeyChanges>,
}

pub struct RankedFault {
    pub fault: TimedFault,
    weight: f64,
    /// The number of failing keys that changed during the fault, or just before. Only counted for
    /// an eventual read.
    pub failing_keys: usize,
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
            seemed_right_at: 0,
            known_right_at: 0,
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
            seemed_right_at: 0,
            known_right_at: 0,
            serving_nodes: BTreeSet::new(),
            changes: None,
        })
    }

    pub(crate) fn is_of_eventual_read(&self) -> bool {
        self.changes.is_some()
    }

    /// Returns the beginning of the wrong operation, or the moment of the violation.
    pub fn wrong_from(&self) -> u64 {
        self.wrong.start
    }

    /// Leaves out everything before a time at which the system was seen to be right.
    pub fn clear_until(&mut self, at: u64) {
        self.known_right_at = at;
        self.seemed_right_at = self.seemed_right_at.max(at);
        self.window.start = self.window.start.max(at);
    }

    /// Returns the faults that may have caused the violation, the likeliest first. Of two that are
    /// equally likely, the later comes first.
    pub fn rank(&self, mut faults: Vec<TimedFault>) -> Vec<RankedFault> {
        faults.retain(|it| it.time.end >= self.known_right_at);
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
        if let Some(first) = likeliest.filter(|_| self.is_of_eventual_read()) {
            // A key may change during the whole run, so only faults can narrow the search.
            let best = ranked.iter().take(LIKELY_FAULTS_MAX);
            let likely = best.filter(|it| it.weight >= first.weight / 2.0);
            times.extend(likely.map(|it| it.fault.time.clone()));
        } else {
            let all = self.operations.iter().chain([&self.wrong]);
            let recent = all.filter(|time| time.end >= self.seemed_right_at);
            times.extend(recent.map(|time| time.start..time.end.saturating_add(AFTERMATH_NS)));
            times.extend(likeliest.map(|it| it.fault.time.clone()));
        }

        // A line that comes after the violation cannot show its cause.
        let until_violation = |time: Span| time.start..time.end.min(self.window.end);
        merge_ranges(times.into_iter().map(until_violation).collect())
    }
}

/// Returns the smallest span that covers all of these.
fn hull(spans: &[Span]) -> Option<Span> {
    let join = |one: Span, other: Span| one.start.min(other.start)..one.end.max(other.end);
    spans.iter().cloned().reduce(join)
}

fn overlaps(one: &Span, other: &Span) -> bool {
    one.start <= other.end && other.start <= one.end
}

/// Returns 1 for a fault during one of the operations, and less the later it comes after one: 1/2
/// after `unit_ns`, and 1/3 after twice that. Returns 0 for a fault that was over before all of
/// them.
fn closeness(fault: &Span, operations: &[Span], unit_ns: u64) -> f64 {
    let before = operations.iter().filter(|it| it.start <= fault.end);
    let gap = before.map(|it| fault.start.saturating_sub(it.end)).min();
    gap.map_or(0.0, |gap| 1.0 / (1.0 + gap as f64 / unit_ns as f64))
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
            seemed_right_at: 0,
            known_right_at: 0,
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
            seemed_right_at: seconds(3.5..3.5).start,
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
            known_right_at: 0,
            window: seconds(0.0..4.2),
            operations: vec![seconds(0.0..0.6)],
            wrong: seconds(4.15..4.2),
            seemed_right_at: seconds(0.55..0.55).start,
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
