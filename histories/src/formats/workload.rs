//! Guesses the kind of object that an imported log tests, so that `tribunal verify` can choose a
//! checker without `--spec`. The import calls `guess` once it has the events. The guess uses the
//! names and values of the operations:
//!
//! | operations | object |
//! |---|---|
//! | lists of micro-operations | transactions |
//! | `read`, `write`, `cas` | a register |
//! | `get`, `put`, `append` with a key | a key-value store |
//! | transfers | a bank |
//! | `RLock`, `RUnlock`, `Lock`, `Unlock` | a readers-writer lock |
//! | `set` or `write` with `incr`, `getAndAdd` or `swap` | an `rmw-register` |
//! | `generate` | unique ids |
//! | `send`, `poll` with offsets | a log |
//! | `deposit`, `withdraw`, `balance` | a counter for each account |
//! | `acquire`, `release` | a lock; a semaphore with `--initial N` or a field `semaphore` |
//!
//! The result is the `workload` in the history's header, a name such as `register` or `kv`. From
//! that, `verify` chooses the specification. In this file, an `object` is a list of the standard
//! names of an object's operations, and `functions` are the names that the history has.
//!
//! Some operations fit several objects: `push` and `pop` may be those of a stack or a queue. The
//! header then gets a placeholder from `CHOICES`, such as "a stack or a queue", which makes
//! `verify` ask the user.

mod jepsen;

use std::collections::{BTreeMap, BTreeSet};

use super::fields::is_transaction;
use crate::objects::{self, canonical_name};
use crate::synonyms::normalize;
use crate::{Answer, Event, Header, History, Kind, Process, Value};

/// The shapes of the values of all clients' operations.
#[derive(Default)]
struct ValueShapes {
    /// True if some operation has a value, and each such value is a transaction.
    are_transactions: bool,
    /// True if a completed read found several values.
    reads_several: bool,
    /// True if an operation other than a read or a cas has several values.
    writes_several: bool,
    /// True if some value is a map, as those of a bank are.
    has_maps: bool,
    /// True if some transaction appends to a list.
    appends: bool,
    /// True if messages are sent and polled with their offsets.
    has_offsets: bool,
}

/// Guesses the workload, and records it in the header with the reason. The first stage that applies
/// decides:
///
/// 1. The workloads of Jepsen and Maelstrom that have their own way to write operations.
/// 2. A semaphore, if a field names one.
/// 3. Operations that fit several objects, so that the user has to choose.
/// 4. All others. The operations get their standard names, such as `enqueue` for `offer`, and those
///    decide.
///
/// `hint` is the kind of object that the import has noticed: `queue`, `stack` or `semaphore` if a
/// field has that name, or `set` for Redis' commands `SADD` and `SREM`.
pub(super) fn guess(history: &mut History, hint: Option<&str>) {
    if let Some((workload, because)) = jepsen::recognize(history) {
        set_workload(history, workload, because);
        return;
    }
    // Undo two habits of Jepsen's tests before the values are examined: a bank's balances as a list
    // instead of a map, and a lock that responds with the name of its holder.
    jepsen::name_accounts(history);
    jepsen::forget_holders(history);

    // Stage 2.
    let functions = operation_names(history);
    if hint == Some("semaphore") && are_lock_calls(&functions) {
        set_workload(history, "semaphore", "a field names a semaphore");
        return;
    }

    // Stage 3. A field named `queue` or `stack` has already made the choice.
    let has_keys = history.client_events().any(|event| event.key.is_some());
    let hinted_object = hinted_object(hint, &functions);
    let choice = find_choice(&functions, has_keys).filter(|_| hinted_object.is_none());
    if let Some(choice) = choice
        && !is_lock_with_values(choice, history)
    {
        // `Lock` and `Unlock` are the names of Go's mutex, which any client may release, so they
        // need no question. Test this first, because the renaming replaces these names.
        let is_gos_mutex = functions.iter().all(|f| matches!(*f, "Lock" | "Unlock"));
        if choice.workload == A_LOCK {
            rename_all(history, objects::LOCK);
        }
        if is_gos_mutex {
            set_workload(history, "mutex", "its operations are Lock and Unlock");
        } else {
            // The placeholder is no guess, so it has no reason.
            set_workload(history, choice.workload, "");
        }
        return;
    }

    // Stage 4.
    drop_versions(history);
    let shapes = ValueShapes::infer(history);
    if shapes.has_offsets {
        rename_all(history, objects::OFFSET_LOG);
    } else if let Some(object) = hinted_object.or_else(|| object_with_synonyms(history)) {
        let note = rename_all(history, object);
        history.notes.extend(note);
    }
    if shapes.are_transactions {
        clients_mut(history).for_each(name_as_elle);
    }
    let is_redis_set = hint == Some("set");
    let (workload, because) = name_workload(history, is_redis_set);
    if workload == "rmw-register" {
        forget_repeated_amounts(history);
    }
    (history.header, history.because) = (Header::new(&workload), Some(because));
}

/// Records a workload, and the reason that the report gives for it.
fn set_workload(history: &mut History, workload: &str, because: &str) {
    history.header = Header::new(workload);
    history.because = Some(because.to_owned());
}

/// Returns the operations of a queue or a stack, if the hint names one and all the history's
/// operations fit it.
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

/// Returns true if the choice is among plain locks, but the history has values. Those may be
/// fencing tokens, which make the lock another kind of object.
fn is_lock_with_values(choice: &SpecChoice, history: &History) -> bool {
    choice.workload == A_LOCK && history.client_events().any(|it| it.value != Value::Null)
}

fn are_lock_calls(functions: &BTreeSet<&str>) -> bool {
    let is_lock_call = |f: &&str| canonical_name(objects::LOCK, f).is_some();
    functions.iter().all(is_lock_call)
}

/// Prepares a history that was read from another tool's file for `rmw-register`, whose `add`
/// returns the new value. In many files it only repeats its amount.
pub fn forget_repeated_amounts(history: &mut History) {
    // The import sets this flag if no completion of an `add` in the file has the new value.
    if !history.repeats_amounts {
        return;
    }
    for event in clients_mut(history) {
        if event.kind == Kind::Ok && event.f == "add" {
            event.value = Value::Null;
        }
    }
}

/// Reduces reads of `[value, version]` to the value, in a history of plain reads and writes.
///
/// A read of `[5, 3]` may instead be a set with two elements. So the versions are dropped only if
/// some pair cannot be a set: no client wrote its second element, or both elements are equal.
fn drop_versions(history: &mut History) {
    let events = || history.client_events();
    let writes = events().filter(|it| it.kind == Kind::Invoke && it.f != "read");
    let written: BTreeSet<&Value> = writes.map(|it| &it.value).collect();
    let is_register = events().all(|it| matches!(&*it.f, "read" | "write"));
    // If clients write lists, a pair may simply be a value.
    if !is_register || written.iter().any(|it| matches!(it, Value::List(_))) {
        return;
    }

    // Every list must be a known value with a number.
    let is_known = |value: &Value| *value == Value::Null || written.contains(value);
    let mut has_sure_version = false;
    for event in events().filter(|it| it.kind == Kind::Ok) {
        let Value::List(both) = &event.value else {
            continue;
        };
        let [value, version @ Value::Int(_)] = &both[..] else {
            return;
        };
        if !is_known(value) {
            return;
        }
        has_sure_version |= value == version || !is_known(version);
    }
    if !has_sure_version {
        return;
    }

    for event in clients_mut(history) {
        if let (Value::List(both), Kind::Ok) = (&mut event.value, event.kind) {
            event.value = both.swap_remove(0);
        }
    }
    let note = "reads return the value and its version, which was not checked";
    history.add_note(note);
}

fn operation_names(history: &History) -> BTreeSet<&str> {
    history.client_events().map(|event| &*event.f).collect()
}

/// Gives all operations the standard names of an object. Returns a note on those that had other
/// words.
fn rename_all(history: &mut History, object: &[&'static str]) -> Option<String> {
    let with_usual = |f: &str| Some((f.to_owned(), canonical_name(object, f)?));
    let functions = operation_names(history).into_iter();
    let names: BTreeMap<String, &str> = functions.filter_map(with_usual).collect();
    for event in clients_mut(history) {
        if let Some(usual) = names.get(&event.f) {
            event.f = (*usual).to_owned();
        }
    }
    let others = names.iter().filter(|(f, it)| !f.eq_ignore_ascii_case(it));
    let note = |(f, usual)| format!("{f} treated as {usual}");
    let notes: Vec<String> = others.map(note).collect();
    (!notes.is_empty()).then(|| notes.join(", "))
}

fn clients_mut(history: &mut History) -> impl Iterator<Item = &mut Event> {
    let events = history.events.iter_mut();
    events.filter(|event| event.process != Process::Nemesis)
}

impl ValueShapes {
    fn infer(history: &History) -> ValueShapes {
        let mut shapes = ValueShapes::default();
        // True if some value belongs to an operation that is not a transaction.
        let mut has_other_values = false;
        for event in history.client_events() {
            match &event.value {
                Value::Null => continue,
                Value::List(all) if is_log(&event.f, all) => shapes.has_offsets = true,
                Value::List(micros) if !micros.is_empty() && is_transaction(&event.value) => {
                    shapes.are_transactions = true;
                    shapes.appends |= micros.iter().any(is_append);
                    continue;
                }
                Value::List(_) if event.f == "read" => {
                    shapes.reads_several |= event.kind == Kind::Ok
                }
                Value::List(_) => shapes.writes_several |= event.f != "cas",
                Value::Map(_) => shapes.has_maps = true,
                _ => {}
            }
            // A `txn` with any other list, such as an empty one, is still a transaction.
            let is_txn_with_list = event.f == "txn" && event.value.as_list().is_some();
            has_other_values |= !is_txn_with_list;
        }
        shapes.are_transactions &= !has_other_values && !shapes.has_offsets;
        shapes
    }
}

/// Returns true if messages of a log are sent or polled, each with its offset.
fn is_log(f: &str, all: &[Value]) -> bool {
    let is_one = |one: &Value| match one.as_list() {
        // A micro-operation of Jepsen's Kafka test, such as `["send", key, message]`.
        Some([Value::Text(f), ..]) => f == "send" || f == "poll",
        // A polled `[offset, message]`.
        Some([Value::Int(_), _]) => f == "poll" || f == "consume",
        _ => false,
    };
    !all.is_empty() && all.iter().all(is_one)
}

fn is_append(micro: &Value) -> bool {
    matches!(micro, Value::List(parts) if parts.first() == Some(&Value::from("append")))
}

/// Returns the workload that records such operations, and the reason. If none fits, returns the
/// operations' own names, which no checker accepts.
fn name_workload(history: &History, is_redis_set: bool) -> (String, String) {
    let (functions, shapes) = (operation_names(history), ValueShapes::infer(history));
    let all_of = |known: &[&str]| functions.iter().all(|f| known.contains(f));
    let has = |f: &str| functions.contains(f);
    let brief = |f: &&str| f.chars().take(20).collect::<String>();
    let names: Vec<String> = functions.iter().take(6).map(brief).collect();
    let more = if functions.len() > 6 { ", …" } else { "" };
    let names = names.join(", ") + more;

    // The first case that fits decides.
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

/// The workload of writes with one value and reads of several. The user has to name the object.
pub const SEVERAL: &str = "writes of one value, reads of several";

// The other placeholders in `CHOICES`.
const STACK_OR_QUEUE: &str = "a stack or a queue";
const QUEUE_OR_REGISTER: &str = "a queue or a register";
const A_LOCK: &str = "a lock";
const ACCOUNTS: &str = "accounts";

/// Operations that several objects share. The user has to choose one.
#[derive(Debug)]
pub struct SpecChoice {
    /// The placeholder that the header has as its workload.
    pub workload: &'static str,
    /// The question to the user.
    pub question: &'static str,
    /// The possible specifications.
    pub specs: &'static [&'static str],
}

impl SpecChoice {
    /// Returns the possible answers to the question.
    pub fn answers(&self) -> Vec<Answer> {
        let specs = self.specs.iter();
        let specs = specs.map(|it| Answer::from(crate::Choice::Spec((*it).to_owned())));
        if self.workload != ACCOUNTS {
            return specs.collect();
        }

        // Offer two answers for the initial balance: 0, or unknown (`None`) until the first reads.
        let balances = [Some(Value::Int(0)), None].map(crate::Choice::Initial);
        let with_each = |spec: Answer| balances.clone().map(|it| spec.clone().and(&it.into()));
        specs.flat_map(with_each).collect()
    }
}

/// All cases in which the user has to choose the object.
pub const CHOICES: [SpecChoice; 5] = [
    SpecChoice {
        workload: SEVERAL,
        question: "writes have one value but reads return several, so this is not a register; is \
            it a set, whose reads return everything that was written?",
        specs: &["set"],
    },
    SpecChoice {
        workload: STACK_OR_QUEUE,
        question: "does the value that was pushed last come out first, as from a stack, or last, \
            as from a queue?",
        specs: &["stack", "queue"],
    },
    SpecChoice {
        workload: QUEUE_OR_REGISTER,
        question: "do put and get without a key use a queue, which returns each value once, or a \
                   register?",
        specs: &["queue", "total-queue", "register"],
    },
    SpecChoice {
        workload: ACCOUNTS,
        question: "how much does an account hold before the first deposit or withdrawal: nothing \
            (0), or what the first reads tell?",
        specs: &["counter"],
    },
    SpecChoice {
        workload: A_LOCK,
        question: "may anybody release this lock (mutex), only its holder (owned-mutex), or may its \
            holder also take it again (reentrant-mutex)?",
        specs: &["mutex", "owned-mutex", "reentrant-mutex"],
    },
];

/// Returns the choice that operations of these names leave to the user, if any.
fn find_choice(functions: &BTreeSet<&str>, has_keys: bool) -> Option<&'static SpecChoice> {
    let names: BTreeSet<String> = functions.iter().map(|f| normalize(f)).collect();
    // True if the history has both operations, and no others but `peek`.
    let are_only = |both: [&str; 2]| {
        both.iter().all(|f| names.contains(*f))
            && names.iter().all(|f| both.contains(&&**f) || f == "peek")
    };
    let placeholder = if are_only(["push", "pop"]) || are_only(["append", "pop"]) {
        STACK_OR_QUEUE
    } else if !has_keys && are_only(["put", "get"]) {
        QUEUE_OR_REGISTER
    } else if are_only(["add", "balance"]) {
        // The import has already turned `deposit` and `withdraw` into `add`.
        ACCOUNTS
    } else if !names.is_empty() && names.iter().all(|f| f == "lock" || f == "unlock") {
        A_LOCK
    } else {
        return None;
    };
    CHOICES.iter().find(|choice| choice.workload == placeholder)
}

/// Returns the object to whose standard names the operations should be renamed: the first that has
/// them all, under synonyms or in another case. Returns `None` if there is none, or if they already
/// have the standard names of some object.
fn object_with_synonyms(history: &History) -> Option<&'static [&'static str]> {
    let functions = operation_names(history);
    // Without offsets, messages are those of a queue.
    let has_no_offsets = |object: &&[&str]| *object != objects::OFFSET_LOG;
    let all = || objects::ALL.into_iter().filter(has_no_offsets);
    if all().any(|object| functions.iter().all(|f| object.contains(f))) {
        return None;
    }

    // Prefer an object whose names differ only in case.
    let lower_case: BTreeSet<String> = functions.iter().map(|f| f.to_ascii_lowercase()).collect();
    let fits_in_lower_case =
        |object: &&[&str]| lower_case.iter().all(|f| object.contains(&f.as_str()));
    let fits_by_synonyms = |object: &&[&'static str]| {
        let mut names = functions.iter().map(|f| canonical_name(object, f));
        // `RMW_REGISTER` has all operations of a counter, and comes first. Leave a pure counter to
        // `COUNTER`.
        let is_counter_as_register = *object == objects::RMW_REGISTER
            && names
                .clone()
                .flatten()
                .all(|f| objects::COUNTER.contains(&f));
        !is_counter_as_register && names.all(|f| f.is_some())
    };
    all()
        .find(fits_in_lower_case)
        .or_else(|| all().find(fits_by_synonyms))
}

/// Renames Knossos's micro-operations to Elle's, and gives a read without a result the result nil.
fn name_as_elle(event: &mut Event) {
    "txn".clone_into(&mut event.f);
    let Value::List(micros) = &mut event.value else {
        return;
    };
    for micro in micros {
        let Value::List(parts) = micro else { continue };
        match parts.first().and_then(Value::as_text) {
            Some("read") => parts[0] = "r".into(),
            Some("write") => parts[0] = "w".into(),
            _ => {}
        }
        if parts.len() == 2 && parts[0] == Value::from("r") {
            parts.push(Value::Null);
        }
    }
}

#[doc(hidden)] // former names
pub use self::SpecChoice as Choice;
