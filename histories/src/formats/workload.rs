//! Guesses the kind of object from the names and values of the operations, for files that do not
//! name it.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::is_transaction;
use crate::objects::{self, canonical_name};
use crate::synonyms::normalize;
use crate::{Event, Header, History, Kind, Process, Value};

/// What values look like, of all operations of clients together.
#[derive(Default)]
struct ValueShapes {
    /// Some operation has a value, and each of those is a transaction.
    are_transactions: bool,
    /// A completed read found several values.
    reads_several: bool,
    /// Something that only changes the object has several values.
    writes_several: bool,
    has_maps: bool,
    appends: bool,
    /// Messages are sent and polled with their offsets.
    has_offsets: bool,
}

/// Names the workload in the header, and says why; operations that have other
/// names for the same get the usual ones. `named` is the kind of object that a field is
/// called, such as `queue`.
pub(super) fn guess(history: &mut History, named: Option<&str>) {
    let functions = operation_names(history);
    let has_keys = client_events(&history.events).any(|event| event.key.is_some());
    let is_set = named == Some("set");
    let named = match named {
        Some("queue") => Some(objects::QUEUE),
        Some("stack") => Some(objects::STACK),
        _ => None,
    };
    let named = named.filter(|it| functions.iter().all(|f| canonical_name(it, f).is_some()));
    // As Go's are called, which anybody may release.
    let is_gos = !functions.is_empty() && functions.iter().all(|f| matches!(*f, "Lock" | "Unlock"));
    let is_gos = is_gos && client_events(&history.events).all(|event| event.value == Value::Null);
    if is_gos {
        rename_all(history, objects::LOCK);
        history.header = Header::new("mutex");
        history.because = Some("its operations are Lock and Unlock".to_owned());
        return;
    }
    if named.is_none()
        && let Some(choice) = find_choice(&functions, has_keys)
        // A lock that gives out tokens is another one.
        && !client_events(&history.events).any(|it| choice.workload == "a lock" && it.value != Value::Null)
    {
        if choice.workload == "a lock" {
            rename_all(history, objects::LOCK);
        }
        history.header = Header::new(choice.workload);
        history.because = Some(String::new());
        return;
    }
    without_versions(history);
    let shapes = ValueShapes::infer(&history.events);
    match shapes.has_offsets {
        true => rename_all(history, objects::OFFSET_LOG),
        false => canonicalize_all(history, named),
    }
    if shapes.are_transactions {
        for event in clients_mut(&mut history.events) {
            if event.f != "txn" {
                event.f = "txn".to_owned();
            }
            name_as_elle(event);
        }
    }
    let functions = operation_names(history);
    let (workload, because) = match is_set {
        true => (
            "set".into(),
            "its operations are those of Redis' sets".into(),
        ),
        false => name_workload(&functions, &ValueShapes::infer(&history.events)),
    };
    history.header = Header::new(&workload);
    history.because = Some(because);
}

/// Takes the values out of what reads return with the version beside them. A set cannot hold what
/// nobody wrote, or the same twice.
fn without_versions(history: &mut History) {
    let begins =
        client_events(&history.events).filter(|it| it.kind == Kind::Invoke && it.f != "read");
    let written: BTreeSet<&Value> = begins.map(|it| &it.value).collect();
    let are_writes = client_events(&history.events).all(|it| matches!(&*it.f, "read" | "write"));
    if !are_writes || written.iter().any(|it| matches!(it, Value::List(_))) {
        return;
    }
    let is_known = |value: &Value| *value == Value::Null || written.contains(value);
    let (mut are_pairs, mut are_sets) = (false, true);
    for event in client_events(&history.events).filter(|it| it.kind == Kind::Ok) {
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
    for event in clients_mut(&mut history.events) {
        if let (Value::List(both), Kind::Ok) = (&mut event.value, event.kind) {
            event.value = both.swap_remove(0);
        }
    }
    let note = "reads return the value and its version, which was not checked";
    history.add_note(note);
}

fn operation_names(history: &History) -> BTreeSet<&str> {
    client_events(&history.events)
        .map(|event| &*event.f)
        .collect()
}

/// Gives all operations the standard names of an object.
fn rename_all(history: &mut History, object: &[&'static str]) {
    clients_mut(&mut history.events).for_each(|event| objects::canonicalize(event, object));
}

fn client_events(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|it| it.process != Process::Nemesis)
}

fn clients_mut(events: &mut [Event]) -> impl Iterator<Item = &mut Event> {
    events
        .iter_mut()
        .filter(|event| event.process != Process::Nemesis)
}

impl ValueShapes {
    fn infer(events: &[Event]) -> ValueShapes {
        let mut shapes = ValueShapes::default();
        let mut is_other = false;
        for event in client_events(events) {
            let is_read = event.f == "read";
            match &event.value {
                Value::Null => {}
                Value::List(all) if is_log(&event.f, all) => {
                    shapes.has_offsets = true;
                    is_other = true;
                }
                Value::List(micros) if !micros.is_empty() && is_transaction(&event.value) => {
                    shapes.are_transactions = true;
                    shapes.appends |= micros.iter().any(is_append);
                }
                Value::List(_) if is_read => {
                    shapes.reads_several |= event.kind == Kind::Ok;
                    is_other = true;
                }
                Value::List(_) => {
                    shapes.writes_several |= event.f != "cas";
                    is_other |= event.f != "txn";
                }
                Value::Map(_) => {
                    shapes.has_maps = true;
                    is_other = true;
                }
                _ => is_other = true,
            }
        }
        shapes.are_transactions &= !is_other;
        shapes
    }
}

/// Whether messages of a log are sent or polled, each with its offset.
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

/// The workload that records such operations, and why it is taken for that. A name
/// that nothing judges where they do not show it: the operations' own.
fn name_workload(functions: &BTreeSet<&str>, shapes: &ValueShapes) -> (String, String) {
    let all_of = |known: &[&str]| functions.iter().all(|f| known.contains(f));
    let has = |f: &str| functions.contains(f);
    let brief = |f: &&str| f.chars().take(20).collect::<String>();
    let names: Vec<String> = functions.iter().take(6).map(brief).collect();
    let more = if functions.len() > 6 { ", …" } else { "" };
    let names = names.join(", ") + more;
    let since = |what: &str| format!("its operations are {what}");
    let found = if functions.is_empty() {
        ("register", String::new())
    } else if shapes.has_offsets && all_of(objects::OFFSET_LOG) {
        ("offset-log", since(&names))
    } else if all_of(objects::UNIQUE_IDS) {
        ("unique-ids", since(&names))
    } else if all_of(&["txn"]) {
        let workload = match shapes.appends {
            true => "list-append",
            false => "rw-register",
        };
        (workload, since("lists of micro-operations"))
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

/// Every such choice.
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
        workload: "accounts",
        question: "how much does an account hold before the first deposit or withdrawal: nothing \
            (0), or what the first reads tell?",
        specs: &["counter --initial 0", "counter --initial unknown"],
    },
    SpecChoice {
        workload: "a lock",
        question: "may anybody release this lock (mutex), only its holder (owned-mutex), or may its \
            holder also take it again (reentrant-mutex)?",
        specs: &["mutex", "owned-mutex", "reentrant-mutex"],
    },
];

/// The choice that operations of these names leave.
fn find_choice(functions: &BTreeSet<&str>, has_keys: bool) -> Option<&'static SpecChoice> {
    let names: BTreeSet<String> = functions.iter().map(|f| normalize(f)).collect();
    let are = |both: [&str; 2]| {
        both.iter().all(|f| names.contains(*f))
            && names.iter().all(|f| both.contains(&&**f) || f == "peek")
    };
    let place = match () {
        () if are(["push", "pop"]) || are(["append", "pop"]) => 1,
        () if !has_keys && are(["put", "get"]) => 2,
        () if are(["add", "balance"]) => 3,
        () if !names.is_empty() && names.iter().all(|f| f == "lock" || f == "unlock") => 4,
        () => return None,
    };
    CHOICES.get(place)
}

/// Operations in other letters, or with other words for the same, get their usual names;
/// those of the first object that has them all.
fn canonicalize_all(history: &mut History, named: Option<&'static [&'static str]>) {
    let functions = operation_names(history);
    let has_all = |object: &&&[&str]| functions.iter().all(|f| object.contains(f));
    // Without offsets, messages are those of a queue.
    let all = || objects::ALL.iter().filter(|it| **it != objects::OFFSET_LOG);
    if functions.is_empty() || named.is_none() && all().any(|it| has_all(&it)) {
        return;
    }
    // Those that differ in their letters alone are the same to everybody.
    let small: BTreeSet<String> = functions.iter().map(|f| f.to_ascii_lowercase()).collect();
    let is_small = |object: &&&[&str]| small.iter().all(|f| object.contains(&f.as_str()));
    // What a counter has as well shows no register that is changed in one step.
    let has_more = |object: &[&'static str]| {
        let is_more =
            |f: &&str| canonical_name(object, f).is_some_and(|f| !objects::COUNTER.contains(&f));
        object != objects::RMW_REGISTER || functions.iter().any(is_more)
    };
    let has_names = |object: &&&[&'static str]| {
        let is_known = |f: &&str| canonical_name(object, f).is_some();
        functions.iter().all(is_known) && has_more(object)
    };
    let found = || all().find(is_small).or_else(|| all().find(has_names));
    let Some(object) = named.or_else(|| found().copied()) else {
        return;
    };
    let names: BTreeMap<String, &str> = functions
        .iter()
        .filter_map(|f| Some(((*f).to_owned(), canonical_name(object, f)?)))
        .collect();
    let differs = |(f, usual): &(&String, &&str)| !f.eq_ignore_ascii_case(usual);
    let note = |(f, usual)| format!("{f} treated as {usual}");
    let notes: Vec<String> = names.iter().filter(differs).map(note).collect();
    for event in clients_mut(&mut history.events) {
        if let Some(usual) = names.get(&event.f) {
            event.f = (*usual).to_owned();
        }
    }
    if !notes.is_empty() {
        history.add_note(notes.join(", "));
    }
}

/// Knossos's names of micro-operations become Elle's, and a read that does not say
/// what it found has found nothing yet.
fn name_as_elle(event: &mut Event) {
    let Value::List(micros) = &mut event.value else {
        return;
    };
    for micro in micros {
        let Value::List(parts) = micro else { continue };
        if let Some(Value::Text(name)) = parts.first_mut() {
            match name.as_str() {
                "read" => *name = "r".to_owned(),
                "write" => *name = "w".to_owned(),
                _ => {}
            }
        }
        if parts.len() == 2 && parts[0] == Value::from("r") {
            parts.push(Value::Null);
        }
    }
}

#[doc(hidden)] // former names
pub use self::SpecChoice as Choice;
