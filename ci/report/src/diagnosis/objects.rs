//! Names the anomaly in a history of a queue, set, counter or lock that is not linearizable, such
//! as "two clients hold the lock at once". If none is certain, the report only says that no order
//! exists.
//!
//! The entry point is `explain_order`; the histories of etcd's robustness tests have their own.
//! The input is the history (`Scene`) and the checker's counterexample, a `Witness`:
//!
//! | field | meaning |
//! |---|---|
//! | `key` | the object |
//! | `prefix.last` | the index of the event at which the violation is complete |
//! | `refuted` | the operation that no order explains |
//! | `never_written` | true if `refuted` returned a value that nobody had written by then |
//! | `failed_writer` | a failed operation that would have written that value |
//!
//! Throughout, `on_key` has the operations on that object that began up to `prefix.last`.

use std::collections::BTreeSet;

use tribunal_checker::linearizability::witness::Witness;
use tribunal_checker::{ClientNames, Spec, brief};
use tribunal_histories::{Operation, Outcome, Value};

use super::scene::{Scene, is_read};
use super::{NO_ORDER, with_details, with_sentence};
use crate::anomaly::Anomaly;
use crate::failure::Failure;

/// The most characters shown of a value of etcd's tests: enough for a transaction, or for a store
/// with ten short keys.
const ETCD_VALUE_MAX: usize = 500;

/// Spells out the refuted request of etcd's robustness tests. The usual counterexample shortens
/// long values, and so hides the request's conditions and revisions.
pub fn explain_etcd(witness: &Witness) -> Option<Failure> {
    let refuted = witness.refuted.as_ref()?;
    let request = format!("{} {}", refuted.f, clip(&refuted.value));
    let answer = clip(&refuted.seen.as_ref()?.0);

    let mut sentence = format!("{NO_ORDER} that {request} returned {answer}");
    if let Some(store) = witness.states.first() {
        sentence += &format!("; the longest partial order ends with {}", clip(store));
    }
    Some(with_sentence(Anomaly::NoOrder(None), sentence + "."))
}

fn clip(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(ETCD_VALUE_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Explains a single object without a valid order, if the anomaly is certain. Looks first for a
/// value that was written only later or never, and then for the typical anomaly of each kind of
/// object.
pub fn explain_order(scene: &Scene<'_>, witness: &Witness) -> Option<Failure> {
    let Scene {
        history,
        names,
        operations: ref all,
        ..
    } = *scene;
    let refuted_invocation = witness.refuted.as_ref()?.invoked;
    let is_in_prefix = |it: &&Operation| it.key == witness.key && it.invoked <= witness.prefix.last;
    let on_key: Vec<&Operation> = all.iter().filter(is_in_prefix).collect();
    let refuted = on_key.iter().find(|it| it.invoked == refuted_invocation)?;
    let Outcome::Ok(answer) = &refuted.outcome else {
        return None;
    };
    let (f, value) = (&refuted.f, brief(answer));

    // A failed write of the value is an earlier source, so the value is then not from the future.
    let is_unwritten = witness.never_written && witness.failed_writer.is_none();
    let writes_it_later = |it: &&Operation| {
        it.key == witness.key
            && it.invoked > witness.prefix.last
            && it.argument == *answer
            && it.outcome != Outcome::Fail
    };
    if is_unwritten && let Some(later) = all.iter().find(writes_it_later) {
        return Some(with_details(
            Anomaly::FutureValue,
            format!(
                "a {f} returned {value} before the {} of that value began",
                later.f
            ),
        ));
    }

    // For queues and counters, operations are counted. That works only if the object began empty or
    // at zero.
    let began_empty = history.header.initial == Value::Null;
    match witness.spec {
        // Registers are classified elsewhere.
        Spec::Register | Spec::CasRegister | Spec::Kv => None,
        _ if witness.never_written => {
            let hint = other_key_hint(all, refuted, answer, names);
            Some(with_details(
                Anomaly::UnaddedValue,
                format!("a {f} returned {value}{hint}"),
            ))
        }
        Spec::Queue | Spec::Stack | Spec::Deque | Spec::PriorityQueue
            if *answer != Value::Null && began_empty =>
        {
            is_taken_too_often(&on_key, refuted, answer).then(|| {
                with_details(
                    Anomaly::DoubleDelivery,
                    format!("a {f} returned {value}, which had already been taken out"),
                )
            })
        }
        // A refused release shows a lost lock if the same process has just acquired it.
        Spec::OwnedMutex if refuted.f == "release" && *answer == Value::Bool(false) => {
            let is_earlier_of_process =
                |it: &&&Operation| it.process == refuted.process && it.invoked < refuted.invoked;
            let previous = on_key.iter().rfind(is_earlier_of_process)?;
            is_acquired(previous).then(|| {
                let (process, lock) = (names.label(refuted.process), name_object(witness, "lock"));
                with_details(
                    Anomaly::LostLock,
                    format!("{process} held {lock}, and could not release it"),
                )
            })
        }
        Spec::Counter if began_empty => {
            explain_count(&on_key, refuted, &name_object(witness, "counter"))
        }
        Spec::Mutex | Spec::OwnedMutex | Spec::ReentrantMutex | Spec::FencedLock => {
            let is_owned = witness.spec != Spec::Mutex;
            let holder = lock_holder(&on_key, refuted, witness.prefix.last, is_owned)?;
            let (holder, taker) = (names.label(holder), names.label(refuted.process));
            let lock = name_object(witness, "lock");
            let sentence =
                format!("Two clients hold {lock} at once: {holder} had it when {taker} got it.");
            Some(with_sentence(Anomaly::TwoHolders, sentence))
        }
        Spec::Set | Spec::Multiset | Spec::Log => {
            missing_element(&on_key, refuted).map(|element| {
                with_details(
                    Anomaly::MissingElement,
                    format!(
                        "{} was added before the read began, and the read did not return it",
                        brief(element)
                    ),
                )
            })
        }
        _ => None,
    }
}

/// Returns a name such as `lock 3`, or `the lock` if the history has no keys.
fn name_object(witness: &Witness, what: &str) -> String {
    match &witness.key {
        Some(key) => format!("{what} {}", brief(key)),
        None => format!("the {what}"),
    }
}

/// Returns whether the value `answer`, which `refuted` returned, was taken out of a queue more
/// often than it can have been put in.
fn is_taken_too_often(on_key: &[&Operation], refuted: &Operation, answer: &Value) -> bool {
    // An operation takes the value out if it has no argument, and returns the same as `refuted`.
    let takes_it = |it: &&&Operation| {
        it.outcome == refuted.outcome && !it.f.starts_with("peek") && it.argument == Value::Null
    };
    let may_put_it =
        |it: &&&Operation| it.argument == *answer && !matches!(it.outcome, Outcome::Fail);
    on_key.iter().filter(takes_it).count() > on_key.iter().filter(may_put_it).count()
}

/// Returns a clause that names the other key to which a response's value was written, if only one
/// operation wrote it. Otherwise returns an empty string.
pub fn other_key_hint(
    all: &[Operation],
    refuted: &Operation,
    answer: &Value,
    names: ClientNames<'_>,
) -> String {
    let is_put = |it: &&Operation| it.argument == *answer && it.outcome != Outcome::Fail;
    let others: Vec<&Operation> = all.iter().filter(is_put).collect();
    let key = others.first().and_then(|other| other.key.as_ref());
    match (&others[..], key) {
        ([other], Some(key)) if other.key != refuted.key => {
            let (process, key) = (names.label(other.process), brief(key));
            format!(", which {process} put under key {key}")
        }
        _ => String::new(),
    }
}

/// Explains a read of a counter that is only incremented, if it returned less than the completed
/// increments, or more than those that had begun.
fn explain_count(on_key: &[&Operation], read: &Operation, counter: &str) -> Option<Failure> {
    let Outcome::Ok(Value::Int(found)) = read.outcome else {
        return None;
    };
    let (reads, others): (Vec<&Operation>, _) = on_key.iter().partition(|it| is_read(it));
    if !reads.contains(&read) || others.iter().any(|it| it.f != "increment") {
        return None;
    }

    // The read must include the increments that succeeded before it began. It may include all that
    // began before it ended, unless they failed.
    let is_required = |it: &&&Operation| {
        matches!(it.outcome, Outcome::Ok(_)) && it.completed < Some(read.invoked)
    };
    let is_possible =
        |it: &&&Operation| it.outcome != Outcome::Fail && Some(it.invoked) < read.completed;
    let least = others.iter().filter(is_required).count() as i64;
    let most = others.iter().filter(is_possible).count() as i64;

    let times = |count| match count {
        1 => "once".to_owned(),
        _ => format!("{count} times"),
    };
    let (anomaly, bound) = match found {
        _ if found < least => (
            Anomaly::LostIncrements,
            format!("{} when the read began", times(least)),
        ),
        _ if found > most => (Anomaly::ExtraIncrements, format!("{} at most", times(most))),
        _ => return None,
    };
    let details = format!("{counter} had been incremented {bound}, and the read returned {found}");
    Some(with_details(anomaly, details))
}

fn is_acquired(operation: &Operation) -> bool {
    operation.f == "acquire"
        && matches!(&operation.outcome, Outcome::Ok(answer) if *answer != Value::Bool(false))
}

/// Returns the process that certainly held a lock when the operation `taker` acquired it. That is
/// the last other process to acquire it, unless some release may have freed it since.
///
/// `last` is the index of the event at which the violation is complete. If the lock `is_owned`,
/// only its holder can release it.
fn lock_holder(on_key: &[&Operation], taker: &Operation, last: u64, is_owned: bool) -> Option<u64> {
    let is_acquired_by_other = |it: &&&Operation| {
        it.process != taker.process && is_acquired(it) && it.completed.is_some_and(|at| at <= last)
    };
    let others = on_key.iter().filter(is_acquired_by_other);
    let holder = others.max_by_key(|it| it.completed)?;
    let may_free = |it: &&Operation| {
        it.f == "release"
            && (it.process == holder.process || !is_owned)
            && it.outcome != Outcome::Fail
            && it.completed.is_none_or(|at| at > holder.invoked)
    };
    (is_acquired(taker) && !on_key.iter().any(may_free)).then_some(holder.process)
}

/// Returns an element that was added, never removed, and is missing from a read.
fn missing_element<'a>(on_key: &[&'a Operation], read: &Operation) -> Option<&'a Value> {
    let listed: BTreeSet<&Value> = match &read.outcome {
        Outcome::Ok(Value::List(all)) if read.f == "read" => all.iter().collect(),
        _ => return None,
    };
    let removed = on_key.iter().filter(|it| it.f == "remove");
    let removed: BTreeSet<&Value> = removed.map(|it| &it.argument).collect();
    let is_missing = |it: &&&Operation| {
        matches!(it.f.as_str(), "add" | "insert" | "append")
            && matches!(it.outcome, Outcome::Ok(_))
            && it.completed.is_some_and(|at| at < read.invoked)
            && !listed.contains(&it.argument)
            && !removed.contains(&it.argument)
    };
    on_key.iter().find(is_missing).map(|it| &it.argument)
}
