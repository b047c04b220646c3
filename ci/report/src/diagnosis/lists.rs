//! Finds appends in transactions that were lost or applied twice, for the report on an invalid
//! history. A checker of isolation sees a loss only as a cycle, which may lead through many
//! innocent transactions. Two transactions are easier to understand: one appends 7 to a list, and
//! the last read of that list lacks 7, or has it twice.
//!
//! `invoked` and `end_of` are positions among the history's events. `time_of` gives nanoseconds.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::brief;
use tribunal_checker::transactions::TXN;
use tribunal_histories::{Operation, Outcome, Value};

use super::register::end_of;
use super::scene::Scene;
use super::sentences::name_key;
use super::{CATCH_UP_TIME, Diagnosis, timeline};
use crate::anomaly::Anomaly;
use crate::counterexample::Counterexample;
use crate::failure::FailureKind;
use crate::trail::Trail;

/// The appends to one key, and its reads.
#[derive(Default)]
struct List<'a> {
    /// The transactions that append each element.
    appends: BTreeMap<&'a Value, Vec<&'a Operation>>,
    /// The reads with their elements, in the order of their invocations.
    reads: Vec<(&'a Operation, &'a [Value])>,
}

struct WrongAppend<'a> {
    key: &'a Value,
    element: &'a Value,
    append: &'a Operation,
    /// The read that shows the problem first. For a doubled element, that is the first read with
    /// both copies. For a lost one, it is the read from which on no read has the element.
    read: &'a Operation,
}

/// Adds examples of lost and doubled appends to a diagnosis. `scene` is the indexed history.
pub fn add_to(diagnosis: &mut Diagnosis, scene: &Scene<'_>) {
    let mut lists = collect(scene);
    // An excerpt of a long history has all operations of only some keys.
    lists.retain(|key, _| scene.examines_key(key));
    let lost = Vec::from_iter(
        lists
            .iter()
            .filter_map(|(key, list)| list.find_lost(scene, key)),
    );
    let doubled = Vec::from_iter(
        lists
            .iter()
            .filter_map(|(key, list)| list.find_doubled(key)),
    );

    // The worse anomaly comes first.
    let kinds = [(Anomaly::LostWrite, lost), (Anomaly::AppliedTwice, doubled)];
    let found = kinds
        .into_iter()
        .filter_map(|(anomaly, wrong_appends)| example(scene, anomaly, &wrong_appends));
    let (examples, trails): (Vec<_>, Vec<_>) = found.unzip();
    let Some(worst) = examples.first() else {
        return;
    };

    // The headline is the report's sentence about the worst anomaly. If it is of one of the kinds
    // below, it says no more than the new examples, so they replace it and its examples. The trail,
    // the span of time in which the report looks for the cause, must match the new headline.
    let is_headline_vague = matches!(
        diagnosis.headline.kind,
        FailureKind::Anomaly(Anomaly::NoOrder(_) | Anomaly::DirtyWrite | Anomaly::DuplicateElement)
    );
    if is_headline_vague {
        diagnosis.headline = worst.kind.clone().because(&worst.says);
        diagnosis.trail = trails.into_iter().next();
        diagnosis.anomalies.examples.clear();
        // These examples are convincing without the checker's drawing of its cycle.
        diagnosis.anomalies.are_complete = true;
    }
    diagnosis.anomalies.examples.extend(examples);
}

/// Groups the appends and reads of all transactions by key. Only a committed one has valid reads.
fn collect<'a>(scene: &'a Scene<'_>) -> BTreeMap<&'a Value, List<'a>> {
    let mut lists: BTreeMap<_, List<'a>> = BTreeMap::new();
    for txn in scene.operations.iter().filter(|it| it.f == TXN) {
        let (steps, has_reads) = match &txn.outcome {
            Outcome::Ok(steps) => (steps, true),
            Outcome::Fail | Outcome::Info => (&txn.argument, false),
        };
        for step in steps.as_list().unwrap_or_default() {
            let Some([Value::Text(f), key, value]) = step.as_list() else {
                continue;
            };
            let list = lists.entry(key).or_default();
            match f.as_str() {
                "append" => list.appends.entry(value).or_default().push(txn),
                "r" if has_reads => list.reads.push((txn, value.as_list().unwrap_or_default())),
                _ => {}
            }
        }
    }
    lists
}

impl<'a> List<'a> {
    /// Finds an acknowledged element that the last read lacks. That is a loss only if the read is
    /// not just stale. There are two ways to know that:
    ///
    /// 1. The read has an element that was appended after the missing one was acknowledged.
    /// 2. Only one node has ever served, so the read did not go to another, lagging replica. That
    ///    node has also had time to catch up: the read came after all writes, outside any fault,
    ///    and more than `CATCH_UP_TIME` after the append.
    fn find_lost(&self, scene: &Scene<'_>, key: &'a Value) -> Option<WrongAppend<'a>> {
        let &(last_read, elements) = self.reads.last()?;
        // An earlier read may have returned [1, 2, 3], and the last one [1, 2]. That looks like an
        // old state of the same list, so report no loss at all.
        if self
            .reads
            .iter()
            .any(|(_, other)| other.len() > elements.len() && other.starts_with(elements))
        {
            return None;
        }

        let present = BTreeSet::from_iter(elements);
        let appends_of_present = present
            .iter()
            .filter_map(|it| self.appends.get(it)?.first());
        // A transaction always sees its own append, so that does not show that its read is current.
        let newest_append_seen = appends_of_present
            .filter(|it| it.invoked != last_read.invoked)
            .map(|it| it.invoked)
            .max();

        let read_time = scene.time_of(last_read);
        let is_store_quiet = read_time.start > scene.last_write
            && scene.faults_during(read_time.clone()).next().is_none();
        let (element, appends) = self.appends.iter().find(|(element, appends)| {
            let append = appends[0];
            let has_later_element = newest_append_seen > Some(end_of(append));
            let has_caught_up = is_store_quiet
                && scene.time_of(append).end + (CATCH_UP_TIME.as_nanos() as u64) < read_time.start
                && scene.servers.len() == 1;
            let is_missing = matches!(append.outcome, Outcome::Ok(_))
                && !present.contains(*element)
                && end_of(append) < last_read.invoked;
            is_missing && (has_later_element || has_caught_up)
        })?;

        let append = appends[0];
        let lacking =
            self.reads.iter().rev().take_while(|(read, list)| {
                read.invoked > end_of(append) && !list.contains(element)
            });
        Some(WrongAppend {
            key,
            element,
            append,
            read: lacking.last()?.0,
        })
    }

    /// Finds an element that was appended once, but that the last read has twice.
    fn find_doubled(&self, key: &'a Value) -> Option<WrongAppend<'a>> {
        let mut seen = BTreeSet::new();
        let mut repeated = self.reads.last()?.1.iter().filter(|it| !seen.insert(*it));
        let element =
            repeated.find(|it| self.appends.get(it).is_some_and(|txns| txns.len() == 1))?;

        let has_it_twice = |list: &[Value]| list.iter().filter(|it| *it == element).count() > 1;
        let (read, _) = self.reads.iter().find(|(_, list)| has_it_twice(list))?;
        Some(WrongAppend {
            key,
            element,
            append: self.appends[element][0],
            read,
        })
    }
}

/// Builds an example from `wrong_appends`, which has one append for each key. Chooses the append
/// that was read soonest, since it has met the fewest faults.
fn example(
    scene: &Scene<'_>,
    anomaly: Anomaly,
    wrong_appends: &[WrongAppend<'_>],
) -> Option<(Counterexample, Trail)> {
    let wrong = wrong_appends
        .iter()
        .min_by_key(|it| it.read.invoked.saturating_sub(it.append.invoked))?;
    let (key, element) = (name_key(Some(wrong.key)), brief(wrong.element));
    let (details, result) = match anomaly {
        Anomaly::LostWrite => (
            "and was acknowledged, but the last read of that list lacks it",
            "is missing",
        ),
        _ => ("once, and a read returned it twice", "is there twice"),
    };

    let operations = [wrong.append, wrong.read];
    let trail = Trail::of_operations(scene.history, &operations)?;
    let mut steps = timeline::steps(scene, &operations, Some(&trail));
    for step in &mut steps {
        if step.invoked == Some(wrong.append.invoked) {
            step.text += &format!(": append {element} to {key}");
        } else if step.invoked.is_some() {
            step.text += &format!(": read {key}, and {element} {result}");
        }
    }

    let example = Counterexample {
        says: format!("{anomaly}: a transaction appended {element} to {key} {details}."),
        kind: FailureKind::Anomaly(anomaly),
        keys: Some(wrong_appends.len()),
        steps,
        remarks: Vec::new(),
    };
    Some((example, trail))
}
