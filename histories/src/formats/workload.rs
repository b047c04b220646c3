//! Guesses the kind of object that a history tests, for files that do not name it. The readers of
//! other tools' files call `guess` once they have the events. The guess uses the names and values
//! of the operations:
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
    has_maps: bool,
    appends: bool,
    /// True if messages are sent and polled with their offsets.
    has_offsets: bool,
}

/// Guesses the workload, and records it in the header with the reason. Operations with synonyms get
/// their standard names. `named` is the kind of object that a field's name reveals, such as
/// `queue`.
pub(super) fn guess(history: &mut History, named: Option<&str>) {
    if let Some((workload, because)) = jepsen::recognize(history) {
        history.header = Header::new(workload);
        history.because = Some(because.to_owned());
        return;
    }
    // Undo two habits of Jepsen's suites before the values are examined: a bank's balances as a
    // list instead of a map, and a lock that responds with the name of its holder.
    jepsen::name_accounts(history);
    jepsen::forget_holders(history);

    let functions = operation_names(history);
    let has_keys = history.client_events().any(|event| event.key.is_some());
    let is_set = named == Some("set");
    if named == Some("semaphore") && are_lock_calls(&functions) {
        history.header = Header::new("semaphore");
        history.because = Some("a field names a semaphore".to_owned());
        return;
    }
    let named = match named {
        Some("queue") => Some(objects::QUEUE),
        Some("stack") => Some(objects::STACK),
        _ => None,
    };
    let named = named.filter(|it| functions.iter().all(|f| canonical_name(it, f).is_some()));
    // A plain lock has no values. A lock with values may give out fencing tokens, which makes it
    // another kind of object.
    let has_tokens = || history.client_events().any(|it| it.value != Value::Null);
    let choice = find_choice(&functions, has_keys).filter(|_| named.is_none());
    if let Some(choice) = choice.filter(|it| it.workload != A_LOCK || !has_tokens()) {
        // `Lock` and `Unlock` are the names of Go's mutex, which any client may release. In all
        // other cases the user has to choose the object, so there is no guess to give a reason for.
        let (workload, because) = match functions.iter().all(|f| matches!(*f, "Lock" | "Unlock")) {
            true => ("mutex", "its operations are Lock and Unlock"),
            false => (choice.workload, ""),
        };
        if choice.workload == A_LOCK {
            rename_all(history, objects::LOCK);
        }
        (history.header, history.because) = (Header::new(workload), Some(because.to_owned()));
        return;
    }
    without_versions(history);
    let shapes = ValueShapes::infer(history);
    if shapes.has_offsets {
        rename_all(history, objects::OFFSET_LOG);
    } else if let Some(object) = named.or_else(|| object_with_synonyms(history)) {
        let note = rename_all(history, object);
        history.notes.extend(note);
    }
    if shapes.are_transactions {
        clients_mut(history).for_each(name_as_elle);
    }
    let (workload, because) = name_workload(history, is_set);
    if workload == "rmw-register" {
        forget_repeated_amounts(history);
    }
    (history.header, history.because) = (Header::new(&workload), Some(because));
}

fn are_lock_calls(functions: &BTreeSet<&str>) -> bool {
    let is_lock_call = |f: &&str| canonical_name(objects::LOCK, f).is_some();
    functions.iter().all(is_lock_call)
}

/// Prepares a history that was read from another tool's file for `rmw-register`, whose `add`
/// returns the new value. In many files it only repeats its amount.
pub fn forget_repeated_amounts(history: &mut History) {
    // The reader sets this flag if no completion of an `add` in the file has the new value.
    if !history.repeats_amounts {
        return;
    }
    for event in clients_mut(history) {
        if event.kind == Kind::Ok && event.f == "add" {
            event.value = Value::Null;
        }
    }
}

/// Reduces reads of `[value, version]` to the value. Such a pair cannot be a set if it has an
/// element that no client wrote, or the same element twice.
fn without_versions(history: &mut History) {
    let events = || history.client_events();
    let writes = events().filter(|it| it.kind == Kind::Invoke && it.f != "read");
    let written: BTreeSet<&Value> = writes.map(|it| &it.value).collect();
    let are_writes = events().all(|it| matches!(&*it.f, "read" | "write"));
    if !are_writes || written.iter().any(|it| matches!(it, Value::List(_))) {
        return;
    }
    let is_known = |value: &Value| *value == Value::Null || written.contains(value);
    let (mut are_pairs, mut are_sets) = (false, true);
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
        are_pairs = true;
        are_sets &= value != version && is_known(version);
    }
    if !are_pairs || are_sets {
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

/// Gives all operations the standard names of an object. Returns a note on those that had other words.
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
        let mut is_other = false;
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
            is_other |= event.f != "txn" || event.value.as_list().is_none();
        }
        shapes.are_transactions &= !is_other && !shapes.has_offsets;
        shapes
    }
}

/// Returns true if messages of a log are sent or polled, each with its offset.
fn is_log(f: &str, all: &[Value]) -> bool {
    let is_one = |one: &Value| match one.as_list() {
        Some([Value::Text(f), ..]) => f == "send" || f == "poll",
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
fn name_workload(history: &History, is_set: bool) -> (String, String) {
    let (functions, shapes) = (operation_names(history), ValueShapes::infer(history));
    let all_of = |known: &[&str]| functions.iter().all(|f| known.contains(f));
    let has = |f: &str| functions.contains(f);
    let brief = |f: &&str| f.chars().take(20).collect::<String>();
    let names: Vec<String> = functions.iter().take(6).map(brief).collect();
    let more = if functions.len() > 6 { ", …" } else { "" };
    let names = names.join(", ") + more;
    let since = |what: &str| format!("its operations are {what}");
    // The reader reports a set only if it has met Redis' commands `SADD` or `SREM`.
    let found = if is_set {
        ("set", since("those of Redis' sets"))
    } else if functions.is_empty() {
        ("register", String::new())
    } else if shapes.has_offsets && all_of(objects::OFFSET_LOG) {
        ("offset-log", since(&names))
    } else if all_of(objects::UNIQUE_IDS) {
        ("unique-ids", since(&names))
    } else if all_of(&["txn"]) {
        let because = since("lists of micro-operations");
        match shapes.appends {
            true => ("list-append", because),
            false => ("rw-register", because),
        }
    } else if all_of(&["transfer", "read"]) && shapes.has_maps {
        ("bank", since("transfers and reads of all accounts"))
    } else if all_of(&["read", "write", "cas"]) {
        match shapes.reads_several && !shapes.writes_several {
            true => (SEVERAL, since("writes of one value and reads of several")),
            false => ("register", since(&names)),
        }
    } else if all_of(objects::RMW_REGISTER) && !all_of(objects::COUNTER) {
        ("rmw-register", since(&names))
    } else if all_of(&["get", "put", "cas", "delete", "append"]) {
        ("kv", since(&names))
    } else if all_of(&["enqueue", "dequeue", "drain"]) && has("drain") {
        ("total-queue", since("those of a queue that is drained"))
    } else if all_of(&["add", "read"]) && shapes.reads_several {
        ("set", since("add and reads of all elements"))
    } else {
        (names.as_str(), since(&names))
    };
    (found.0.to_owned(), found.1)
}

/// The workload of writes with one value and reads of several. The user has to name the object.
pub const SEVERAL: &str = "writes of one value, reads of several";

const A_LOCK: &str = "a lock";
const ACCOUNTS: &str = "accounts";

/// Operations that several objects share. The user has to choose one.
#[derive(Debug)]
pub struct SpecChoice {
    /// The workload in the header.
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
        workload: "a stack or a queue",
        question: "does the value that was pushed last come out first, as from a stack, or last, \
            as from a queue?",
        specs: &["stack", "queue"],
    },
    SpecChoice {
        workload: "a queue or a register",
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
    let are = |both: [&str; 2]| {
        both.iter().all(|f| names.contains(*f))
            && names.iter().all(|f| both.contains(&&**f) || f == "peek")
    };
    // The position in `CHOICES`: 1 is a stack or a queue, 2 a queue or a register, 3 accounts, and
    // 4 a lock.
    let place = match () {
        () if are(["push", "pop"]) || are(["append", "pop"]) => 1,
        () if !has_keys && are(["put", "get"]) => 2,
        () if are(["add", "balance"]) => 3,
        () if !names.is_empty() && names.iter().all(|f| f == "lock" || f == "unlock") => 4,
        () => return None,
    };
    CHOICES.get(place)
}

/// Returns the first object that has all operations under synonyms or in another case. Returns
/// `None` if an object has them exactly as they are.
fn object_with_synonyms(history: &History) -> Option<&'static [&'static str]> {
    let functions = operation_names(history);
    // Without offsets, messages are those of a queue.
    let has_no_offsets = |object: &&[&str]| *object != objects::OFFSET_LOG;
    let all = || objects::ALL.into_iter().filter(has_no_offsets);
    if all().any(|object| functions.iter().all(|f| object.contains(f))) {
        return None;
    }
    // Prefer an object whose names differ only in case. `small` has the names in lower case.
    let small: BTreeSet<String> = functions.iter().map(|f| f.to_ascii_lowercase()).collect();
    let is_small = |object: &&[&str]| small.iter().all(|f| object.contains(&f.as_str()));
    let has_names = |object: &&[&'static str]| {
        let mut names = functions.iter().map(|f| canonical_name(object, f));
        // Choose `RMW_REGISTER` only for an operation that a counter lacks.
        let is_more = |f| *object != objects::RMW_REGISTER || !objects::COUNTER.contains(&f);
        names.clone().flatten().any(is_more) && names.all(|f| f.is_some())
    };
    all().find(is_small).or_else(|| all().find(has_names))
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
