//! Guesses the kind of object that an imported log tests, so that `tribunal verify` can choose a
//! checker without `--spec`. The result is the `workload` in the history's header. For example,
//! `get`, `put` and `append` give `kv`.
//!
//! The guess depends on the names of the operations (their `functions`), and on the `shapes` of
//! their values. Files spell both in many ways, so `guess` also rewrites the history:
//! `standard_form` turns `offer` into `enqueue`, and `jepsen` undoes the habits of Jepsen's tests.
//!
//! Two kinds of history get no real workload here:
//!
//! - Operations that fit several objects get a placeholder from `choices`, which makes `verify` ask
//!   the user.
//! - Counters, queues, stacks and most locks get the list of their operations' standard names.
//!   `verify` then looks for the specification that has them all, in its `judge_by_operations`.

mod choices;
mod jepsen;
mod shapes;
mod standard_form;

use std::collections::BTreeSet;

use self::choices::{A_LOCK, find_choice};
pub use self::choices::{CHOICES, SEVERAL, SpecChoice};
use self::shapes::ValueShapes;
pub use self::standard_form::forget_repeated_amounts;
use self::standard_form::{rename_all, standardize};
use crate::objects::{self, canonical_name};
use crate::{Event, Header, History, Process, Value};

/// The reason for a placeholder, which is no guess.
const NO_REASON: &str = "";

/// Guesses the workload, and records it in the header with the reason.
///
/// `hint` is the kind of object that the import has noticed: `queue`, `stack` or `semaphore` if a
/// field has that name, or `set` for Redis' commands `SADD` and `SREM`.
pub(super) fn guess(history: &mut History, hint: Option<&str>) {
    // Some workloads of Jepsen and Maelstrom have their own way to write operations.
    if let Some((workload, because)) = jepsen::recognize(history) {
        set_workload(history, workload, because);
        return;
    }
    // Undo two habits of Jepsen's tests before the values are examined: a bank's balances as a list
    // instead of a map, and a lock that responds with the name of its holder.
    jepsen::name_accounts(history);
    jepsen::forget_holders(history);

    let functions = operation_names(history);
    if hint == Some("semaphore") && are_lock_calls(&functions) {
        set_workload(history, "semaphore", "a field names a semaphore");
        return;
    }

    // Leave the choice to the user, unless a field named `queue` or `stack` has already made it.
    let has_keys = history.client_events().any(|event| event.key.is_some());
    let hinted_object = hinted_object(hint, &functions);
    if hinted_object.is_none()
        && let Some(choice) = find_choice(&functions, has_keys)
    {
        if choice.workload != A_LOCK {
            set_workload(history, choice.workload, NO_REASON);
            return;
        }
        // The choice is among locks without values. Values may be fencing tokens, so such a lock
        // goes on like any other object, and `verify` finds its specification.
        if history.client_events().all(|it| it.value == Value::Null) {
            guess_plain_lock(history);
            return;
        }
    }

    standardize(history, hinted_object);
    let is_redis_set = hint == Some("set");
    let (workload, because) = name_workload(history, is_redis_set);
    if workload == "rmw-register" {
        forget_repeated_amounts(history);
    }
    (history.header, history.because) = (Header::new(&workload), Some(because));
}

/// Records the workload of a lock without values, and gives its operations their standard names.
fn guess_plain_lock(history: &mut History) {
    // `Lock` and `Unlock` are the names of Go's mutex, which any client may release, so they need
    // no question. The renaming replaces these names, so test them first.
    let is_gos_mutex = history
        .client_events()
        .all(|it| matches!(&*it.f, "Lock" | "Unlock"));
    rename_all(history, objects::LOCK);

    if is_gos_mutex {
        set_workload(history, "mutex", "its operations are Lock and Unlock");
    } else {
        set_workload(history, A_LOCK, NO_REASON);
    }
}

/// Records a workload, and the reason that the report gives for it.
fn set_workload(history: &mut History, workload: &str, because: &str) {
    history.header = Header::new(workload);
    history.because = Some(because.to_owned());
}

/// Returns the standard names of a queue's or a stack's operations, if the hint names that object
/// and all the history's operations fit it.
fn hinted_object(
    hint: Option<&str>,
    functions: &BTreeSet<&str>,
) -> Option<&'static [&'static str]> {
    let object = match hint {
        Some("queue") => objects::QUEUE,
        Some("stack") => objects::STACK,
        _ => return None,
    };
    let do_all_fit = functions
        .iter()
        .all(|f| canonical_name(object, f).is_some());
    do_all_fit.then_some(object)
}

fn are_lock_calls(functions: &BTreeSet<&str>) -> bool {
    let is_lock_call = |f: &&str| canonical_name(objects::LOCK, f).is_some();
    functions.iter().all(is_lock_call)
}

fn operation_names(history: &History) -> BTreeSet<&str> {
    history.client_events().map(|event| &*event.f).collect()
}

fn clients_mut(history: &mut History) -> impl Iterator<Item = &mut Event> {
    let events = history.events.iter_mut();
    events.filter(|event| event.process != Process::Nemesis)
}

/// Returns the workload of a history in standard form, and the reason. The first case that fits
/// decides. If none does, the workload is the list of the operations' names.
fn name_workload(history: &History, is_redis_set: bool) -> (String, String) {
    let (functions, shapes) = (operation_names(history), ValueShapes::infer(history));
    let all_of = |known: &[&str]| functions.iter().all(|f| known.contains(f));
    let has = |f: &str| functions.contains(f);
    let brief = |f: &&str| f.chars().take(20).collect::<String>();
    let names: Vec<String> = functions.iter().take(6).map(brief).collect();
    let more = if functions.len() > 6 { ", …" } else { "" };
    let names = names.join(", ") + more;

    let because_they_are = |what: &str| format!("its operations are {what}");

    let (workload, because) = if is_redis_set {
        ("set", because_they_are("those of Redis' sets"))
    } else if functions.is_empty() {
        ("register", String::new())
    } else if shapes.has_offsets && all_of(objects::OFFSET_LOG) {
        ("offset-log", because_they_are(&names))
    } else if all_of(objects::UNIQUE_IDS) {
        ("unique-ids", because_they_are(&names))
    } else if all_of(&["txn"]) {
        let because = because_they_are("lists of micro-operations");
        match shapes.appends {
            true => ("list-append", because),
            false => ("rw-register", because),
        }
    } else if all_of(&["transfer", "read"]) && shapes.has_maps {
        (
            "bank",
            because_they_are("transfers and reads of all accounts"),
        )
    } else if all_of(&["read", "write", "cas"]) {
        match shapes.reads_several && !shapes.writes_several {
            true => (
                SEVERAL,
                because_they_are("writes of one value and reads of several"),
            ),
            false => ("register", because_they_are(&names)),
        }
    } else if all_of(objects::RMW_REGISTER) && !all_of(objects::COUNTER) {
        ("rmw-register", because_they_are(&names))
    } else if all_of(&["get", "put", "cas", "delete", "append"]) {
        ("kv", because_they_are(&names))
    } else if all_of(&["enqueue", "dequeue", "drain"]) && has("drain") {
        (
            "total-queue",
            because_they_are("those of a queue that is drained"),
        )
    } else if all_of(&["add", "read"]) && shapes.reads_several {
        ("set", because_they_are("add and reads of all elements"))
    } else {
        (names.as_str(), because_they_are(&names))
    };
    (workload.to_owned(), because)
}

#[doc(hidden)] // former names
pub use self::SpecChoice as Choice;
