//! Stores that number their changes, and whose clients watch keys, such as etcd.
//!
//! Decides whether revisions only grow, and whether watches return each change once and in order.
//! This history of one key is invalid, because the watch misses revision 3:
//!
//! ```text
//! store a         ok 2
//! store b         ok 3
//! store c         ok 5
//! watch from 2    ok [[2, a], [5, c]]
//! ```
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `store` | the new value of the key | the revision of the change |
//! | `erase` | ignored | the revision of the change; null if the key did not exist |
//! | `watch` | a revision | the next events of the key from this revision on, as a list of `[revision, value]`, with null for an erasure; or, if that revision has been compacted, the oldest one that is left |
//! | `compact` | a revision | ignored |
//!
//! All keys share one sequence of revisions. These properties are checked:
//!
//! - **Shared revision**: one revision holds two changes.
//! - **Revision goes back**: a change got a revision that is not above all those that clients had seen
//!   before it began.
//! - **Event order**: a watch returned an event twice, out of order, or from before its revision.
//! - **Missed event**: a watch returned an event, but not an earlier change of the same key from its
//!   revision on.
//! - **Unexpected**, **duplicate**: a change is at more revisions than clients made it.
//!
//! A watch may lag behind, so its response may end anywhere. The verdict is unknown if no watch
//! returned the last acknowledged change of a key and none found it compacted, or if no watch
//! returned anything.
//!
//! Source: etcd.io/docs/v3.5/learning/api_guarantees, "Revision" and "Watch APIs".

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use rustc_hash::FxHashMap;
use tribunal_histories::{History, HistoryError, Operation, Outcome, Value};

use crate::Verdict;
use crate::verdict::{ValueReport, Witness};

/// The operation that gives a key a value.
pub const STORE: &str = "store";
/// The operation that deletes a key.
pub const ERASE: &str = "erase";
/// The operation that returns the changes of a key.
pub const WATCH: &str = "watch";
/// The operation that discards the changes before a revision.
pub const COMPACT: &str = "compact";

/// A key, and its new value.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Change<'a> {
    key: &'a Value,
    /// Null for an erasure.
    value: &'a Value,
}

/// A change with its revision, and the operation whose response reported both.
#[derive(Clone, Copy)]
struct Sighting<'a> {
    revision: i64,
    change: Change<'a>,
    operation: &'a Operation,
}

/// A watch that returned events.
struct Watch<'a> {
    from: i64,
    events: Vec<Sighting<'a>>,
}

/// The changes and the watches that a history records.
#[derive(Default)]
struct Facts<'a> {
    /// The successful stores and erasures, in the order of their invocation.
    acknowledged: Vec<Sighting<'a>>,
    watches: Vec<Watch<'a>>,
    /// The number of operations that may have made each change.
    attempts: FxHashMap<Change<'a>, usize>,
    /// For each key, the revision before which its changes are known to be compacted. A watch from
    /// a compacted revision reports it.
    compacted_before: FxHashMap<&'a Value, i64>,
}

/// Checks that revisions only grow, and that events come once, in order and without gaps.
///
/// # Errors
///
/// If an operation is not one that the module describes.
pub fn check(history: &History) -> Result<ValueReport, HistoryError> {
    let operations = history.operations()?;
    let mut facts = Facts::default();
    for operation in &operations {
        facts
            .add(operation)
            .map_err(|expected| history.malformed(operation.invoked, expected.to_owned()))?;
    }

    let verdict = match facts.find_violation() {
        Err(witness) => Verdict::Invalid(witness),
        Ok(()) => facts.judge_last_changes(),
    };
    let keys = facts.last_changes().len();
    let events = facts.events().count();
    Ok(ValueReport::new(verdict, &operations, keys, events))
}

impl<'a> Facts<'a> {
    /// Records an operation. If it is malformed, the error says what was expected.
    fn add(&mut self, operation: &'a Operation) -> Result<(), &'static str> {
        let key = operation.key.as_ref().unwrap_or(&Value::Null);
        match &*operation.f {
            STORE => self.add_change(operation, key, &operation.argument),
            ERASE => self.add_change(operation, key, &Value::Null),
            WATCH => self
                .add_watch(operation, key)
                .ok_or("a `watch` from a revision, which returns a list of [revision, value] or a later revision"),
            COMPACT => Ok(()),
            _ => Err("`store`, `erase`, `watch` or `compact`"),
        }
    }

    fn add_change(
        &mut self,
        operation: &'a Operation,
        key: &'a Value,
        value: &'a Value,
    ) -> Result<(), &'static str> {
        let change = Change { key, value };
        match operation.outcome {
            Outcome::Fail => return Ok(()),
            // The key did not exist, so nothing changed.
            Outcome::Ok(Value::Null) if operation.f == ERASE => return Ok(()),
            Outcome::Ok(Value::Int(revision)) => self.acknowledged.push(Sighting {
                revision,
                change,
                operation,
            }),
            Outcome::Ok(_) => return Err("a `store` or `erase` that returns its revision"),
            Outcome::Info => {}
        }
        *self.attempts.entry(change).or_default() += 1;
        Ok(())
    }

    /// Records a watch. Returns `None` if it is malformed.
    fn add_watch(&mut self, operation: &'a Operation, key: &'a Value) -> Option<()> {
        let Value::Int(from) = operation.argument else {
            return None;
        };
        let events = match &operation.outcome {
            Outcome::Fail | Outcome::Info => return Some(()),
            Outcome::Ok(Value::Int(oldest)) => {
                let known = self.compacted_before.entry(key).or_insert(*oldest);
                *known = (*known).max(*oldest);
                // The response says that `from` is compacted, so `oldest` must be later.
                if *oldest <= from {
                    return None;
                }
                return Some(());
            }
            Outcome::Ok(answer) => answer.as_list()?,
        };

        let read_event = |event: &'a Value| match event.as_list()? {
            [Value::Int(revision), value] => Some(Sighting {
                revision: *revision,
                change: Change { key, value },
                operation,
            }),
            _ => None,
        };
        let events = events.iter().map(read_event).collect::<Option<_>>()?;
        self.watches.push(Watch { from, events });
        Some(())
    }

    fn events(&self) -> impl Iterator<Item = &Sighting<'a>> {
        self.watches.iter().flat_map(|watch| &watch.events)
    }

    fn sightings(&self) -> impl Iterator<Item = &Sighting<'a>> {
        self.acknowledged.iter().chain(self.events())
    }

    fn find_violation(&self) -> Result<(), Witness> {
        self.check_growth()?;
        let changes = self.changes_by_revision()?;
        self.check_origins(&changes)?;

        let by_key = changes
            .values()
            .map(|sighting| ((sighting.change.key, sighting.revision), sighting));
        let by_key = by_key.collect();
        for watch in &self.watches {
            watch.check_order()?;
            watch.check_gaps(&by_key)?;
        }
        Ok(())
    }

    /// Checks that each change is above every revision that a client had seen when it began.
    fn check_growth(&self) -> Result<(), Witness> {
        let mut by_end: Vec<&Sighting<'_>> = self.sightings().collect();
        by_end.sort_by_key(|sighting| sighting.operation.completed);
        let mut by_end = by_end.into_iter().peekable();

        // Go through the changes in the order of their invocation. `highest` is the highest
        // revision among the responses that had arrived by then.
        let mut highest: Option<&Sighting<'_>> = None;
        for later in &self.acknowledged {
            while let Some(sighting) = by_end
                .next_if(|sighting| sighting.operation.completed < Some(later.operation.invoked))
            {
                if highest.is_none_or(|highest| highest.revision < sighting.revision) {
                    highest = Some(sighting);
                }
            }
            if let Some(earlier) = highest.filter(|sighting| sighting.revision >= later.revision) {
                let why = format!(
                    "{} got revision {}, although a client had seen revision {} before it began",
                    later.describe(),
                    later.revision,
                    earlier.revision
                );
                return Err(later.witness("revision-goes-back", why, earlier));
            }
        }
        Ok(())
    }

    /// Returns the first sighting of each revision, or a witness if two sightings disagree.
    fn changes_by_revision(&self) -> Result<BTreeMap<i64, Sighting<'a>>, Witness> {
        let mut changes = BTreeMap::new();
        for sighting in self.sightings() {
            let first = match changes.entry(sighting.revision) {
                Entry::Vacant(place) => {
                    place.insert(*sighting);
                    continue;
                }
                Entry::Occupied(place) => *place.get(),
            };
            // A watch may repeat a known change. But acknowledgements come first in `sightings`, so
            // any other repetition is a second acknowledgement. That is a second change, even if
            // both erase the same key.
            if first.change != sighting.change || sighting.operation.f != WATCH {
                let (one, other) = (first.describe(), sighting.describe());
                let why = format!(
                    "revision {} holds {one}, and also {other}",
                    sighting.revision
                );
                return Err(sighting.witness("shared-revision", why, &first));
            }
        }
        Ok(changes)
    }

    /// Checks that an operation can have made each change.
    fn check_origins(&self, changes: &BTreeMap<i64, Sighting<'a>>) -> Result<(), Witness> {
        // Count the acknowledgements first, so that any surplus is blamed on a watch's event.
        let mut acknowledged_first: Vec<&Sighting<'_>> = changes.values().collect();
        acknowledged_first.sort_by_key(|sighting| sighting.operation.f == WATCH);

        let mut counted: FxHashMap<Change<'_>, (usize, &Sighting<'_>)> = FxHashMap::default();
        for sighting in acknowledged_first {
            let (count, first) = counted.entry(sighting.change).or_insert((0, sighting));
            *count += 1;
            let attempts = self.attempts.get(&sighting.change).copied().unwrap_or(0);
            if *count <= attempts {
                continue;
            }

            let (property, problem) = match attempts {
                0 => ("unexpected", "which no client made"),
                _ => ("duplicate-event", "more often than clients made it"),
            };
            let (change, revision) = (sighting.describe(), sighting.revision);
            let why = format!("a watch returned {change} at revision {revision}, {problem}");
            return Err(sighting.witness(property, why, first));
        }
        Ok(())
    }

    /// The acknowledged change with the highest revision, for each key.
    fn last_changes(&self) -> BTreeMap<&'a Value, &Sighting<'a>> {
        let mut in_order: Vec<&Sighting<'a>> = self.acknowledged.iter().collect();
        in_order.sort_by_key(|sighting| sighting.revision);
        let mut last = BTreeMap::new();
        last.extend(
            in_order
                .into_iter()
                .map(|sighting| (sighting.change.key, sighting)),
        );
        last
    }

    /// Returns an unknown verdict if no watch returned the last change of some key. Only a later
    /// event proves that a change was missed, and the last change may have none.
    fn judge_last_changes(&self) -> Verdict<Witness> {
        let mut unseen = self.last_changes();
        // A compacted change is excused, but not if no watch returned any event: a store that calls
        // everything compacted has shown nothing.
        if self.events().next().is_some() {
            unseen.retain(|key, last| Some(&last.revision) >= self.compacted_before.get(key));
        }
        for event in self.events() {
            let key = event.change.key;
            if unseen
                .get(key)
                .is_some_and(|sighting| sighting.revision <= event.revision)
            {
                unseen.remove(key);
            }
        }

        match unseen.values().next() {
            None => Verdict::Valid,
            Some(last) => Verdict::unknown(format!(
                "no watch returned {} at revision {}, the last change of this key",
                last.describe(),
                last.revision
            )),
        }
    }
}

impl<'a> Watch<'a> {
    fn check_order(&self) -> Result<(), Witness> {
        let mut previous = None;
        for event in &self.events {
            let why = match previous {
                None if event.revision < self.from => {
                    format!("a watch from revision {} returned", self.from)
                }
                Some(previous) if event.revision <= previous => {
                    format!("after revision {previous}, a watch returned")
                }
                _ => {
                    previous = Some(event.revision);
                    continue;
                }
            };
            let why = format!("{why} revision {}", event.revision);
            return Err(event.witness("event-order", why, event));
        }
        Ok(())
    }

    /// Checks that the watch skipped no known change of its key. Its events must be in order, and
    /// must be among `changes`.
    fn check_gaps(
        &self,
        changes: &BTreeMap<(&'a Value, i64), &Sighting<'a>>,
    ) -> Result<(), Witness> {
        let Some(first) = self.events.first() else {
            return Ok(());
        };
        // The events must match the key's known changes from `self.from` on, one by one.
        let due = changes.range((first.change.key, self.from)..);
        for (event, (_, due)) in self.events.iter().zip(due) {
            if event.revision != due.revision {
                let why = format!(
                    "a watch from revision {} returned revision {}, but not {} at revision {}",
                    self.from,
                    event.revision,
                    due.describe(),
                    due.revision
                );
                return Err(event.witness("missed-event", why, due));
            }
        }
        Ok(())
    }
}

impl Sighting<'_> {
    fn describe(&self) -> String {
        let Change { key, value } = self.change;
        match value {
            Value::Null => format!("the erasure of key {key}"),
            _ => format!("the value {value} of key {key}"),
        }
    }

    fn witness(&self, property: &'static str, why: String, other: &Sighting<'_>) -> Witness {
        let both = [self.operation.invoked, other.operation.invoked];
        Witness::new(property, self.change.key, why, both.into_iter())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::total_queue::tests::{read, said};

    /// Checks these operations after three changes, at the revisions 2, 5 and 6.
    fn judged(more: &str) -> String {
        let changes = "store 7 ok 2\nerase null ok 5\nerase null ok null\nstore 8 ok 6\n";
        said(&check(&read(&format!("{changes}{more}"))).unwrap().verdict)
    }

    #[test]
    fn a_watch_may_be_behind_and_may_find_its_revision_compacted() {
        for more in [
            "watch 1 ok [[2,7]]\nwatch 3 ok []\nwatch 3 ok [[5,null],[6,8]]",
            "compact 5 ok 5\nwatch 2 ok 5\nwatch 5 ok [[5,null],[6,8]]",
            "watch 1 ok [[2,7]]\nwatch 6 ok 7",
            "store 9 info 9\nerase null info null\nwatch 6 ok [[6,8],[8,null],[9,9]]",
        ] {
            assert_eq!(judged(more), "valid", "{more}");
        }
    }

    #[test]
    fn each_property_is_refuted() {
        for (more, expected) in [
            ("store 9 ok 6", "revision-goes-back"),
            (
                "store 9 info 9\nwatch 7 ok [[9,9]]\nstore 1 ok 8",
                "revision-goes-back",
            ),
            ("store 9 info 9\nwatch 6 ok [[6,9]]", "shared-revision"),
            ("watch 6 ok [[5,null],[6,8]]", "event-order"),
            ("watch 5 ok [[5,null],[5,null]]", "event-order"),
            ("watch 5 ok [[6,8],[5,null]]", "event-order"),
            ("watch 5 ok [[6,8]]", "missed-event"),
            ("watch 1 ok [[2,7],[6,8]]", "missed-event"),
            (
                "store 9 info 9\nwatch 3 ok [[3,9]]\nwatch 3 ok [[5,null]]",
                "missed-event",
            ),
            ("store 9 fail 9\nwatch 7 ok [[7,9]]", "unexpected"),
            ("watch 7 ok [[7,8]]", "duplicate-event"),
            ("watch 1 ok [[1,null]]", "duplicate-event"),
        ] {
            let verdict = judged(more);
            assert!(verdict.starts_with(expected), "{more}: {verdict}");
        }
    }

    #[test]
    fn a_last_change_that_no_watch_returned_is_not_valid() {
        for more in [
            "",
            "watch 6 ok []",
            "watch 5 ok [[5,null]]",
            "watch 1 ok [[2,7]]\nwatch 5 ok 6",
            "watch 1 ok 1000",
        ] {
            assert_eq!(
                judged(more),
                "no watch returned the value 8 of key 1 at revision 6, the last change of this key"
            );
        }
    }

    #[test]
    fn answers_without_revisions_are_errors() {
        for text in [
            "store 7 ok null",
            "watch 1 ok null",
            "watch 1 ok [7]",
            "watch 5 ok 5",
            "watch null ok []",
            "read null ok 1",
        ] {
            assert!(check(&read(text)).is_err(), "{text}");
        }
    }
}
