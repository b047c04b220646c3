//! Describes the objects, calls and states of a counterexample in words.
//!
//! A `Witness` is the counterexample to the linearizability of one key, or of one *part* of it,
//! such as an element of a set. `spec.model()` is `Some` if the user supplied the specification at
//! run time.
//!
//! | function | example |
//! |---|---|
//! | `object_name` | `key 4 (a counter)` |
//! | `claim`, for the sentence of a report | `process 3's dequeue of the queue returned 7` |
//! | `label`, for lists and pictures | `dequeue -> 7` |
//! | `describe_state` | `holds 3`, `is free` |
//!
//! A `WitnessOp` has an operation's name `f`, its argument `value`, and its response `seen`. A
//! response that merely acknowledges the call is left out of `seen`. `Spec::returns_data` decides
//! that.

use tribunal_histories::Value;

use super::witness::{Witness, WitnessAnswer, WitnessOp, WitnessStatus};
use crate::model::describe::shown_state_text;
use crate::spec::Spec;
use crate::{ClientNames, brief};

/// Returns the name of a kind of object, without an article.
fn noun(spec: Spec) -> &'static str {
    match spec {
        _ if spec.is_register() => "register",
        Spec::VersionedRegister | Spec::RmwRegister => "register",
        Spec::MultiRegister => "registers",
        Spec::PriorityQueue => "priority queue",
        Spec::Mutex
        | Spec::OwnedMutex
        | Spec::ReentrantMutex
        | Spec::FencedLock
        | Spec::ReadersWriterLock => "lock",
        Spec::Own(_) => "object",
        spec => spec.name(),
    }
}

/// Formats a key, and shortens it if it would fill the line.
fn short_key(key: &Value) -> String {
    const CHARACTERS_MAX: usize = 60;
    let text = key.to_string();
    match text.chars().nth(CHARACTERS_MAX) {
        Some(_) => brief(key),
        None => text,
    }
}

impl Witness {
    /// Names the object that has no order: `the queue`, `key 4 (a counter)`,
    /// `element 3 of the set`.
    pub(crate) fn object_name(&self) -> String {
        let noun = noun(self.spec);
        let whole = match self.key.as_ref().map(short_key) {
            None => format!("the {noun}"),
            Some(key) if self.spec.is_register() || self.spec.model().is_some() => {
                format!("key {key}")
            }
            Some(key) if self.spec == Spec::MultiRegister => format!("key {key} ({noun})"),
            Some(key) => format!("key {key} (a {noun})"),
        };
        match &self.part {
            None => whole,
            Some(part) if self.spec == Spec::MultiRegister && self.key.is_none() => {
                format!("register {part}")
            }
            Some(part) if self.spec == Spec::MultiRegister => format!("register {part} of {whole}"),
            Some(part) => format!("element {part} of {whole}"),
        }
    }

    /// Describes the result that a client saw: `process 3's dequeue of the queue returned 7`.
    pub(crate) fn claim(&self, operation: &WitnessOp, names: ClientNames<'_>) -> String {
        let object = self.object_name();
        let client = names.label(operation.process);
        if self.spec.is_register() {
            return claim_of_register(operation, &client, &object);
        }
        let call = self.describe_call(operation);
        let result = match (&operation.seen, operation.ending) {
            (Some(WitnessAnswer(value)), _) => format!("returned {}", brief(value)),
            (None, WitnessStatus::Fail) => "was refused".to_owned(),
            (None, _) => "succeeded".to_owned(),
        };
        format!("{client}'s {call} of {object} {result}")
    }

    /// Describes a call, such as `enqueue 3`. Leaves out an argument that the object's name or the
    /// response already contains.
    fn describe_call(&self, operation: &WitnessOp) -> String {
        let WitnessOp { f, value, seen, .. } = operation;
        let is_in_object_name = self.part.as_ref() == Some(value);
        // The response of a multi-register repeats the whole transaction, with the results of its
        // reads.
        let is_in_response = self.spec == Spec::MultiRegister && seen.is_some();
        match value {
            Value::Null => f.clone(),
            _ if is_in_object_name || is_in_response => f.clone(),
            _ => format!("{f} {}", brief(value)),
        }
    }

    /// Returns the label of an operation: `write 3`, `read 1`, `dequeue -> 3`.
    pub(crate) fn label(&self, operation: &WitnessOp) -> String {
        let WitnessOp { f, value, seen, .. } = operation;
        let answer = seen.as_ref().map(|answer| &answer.0);
        if let Some(label) = self.spec.model().and_then(|it| it.label(f, value, answer)) {
            return label;
        }
        if !self.spec.is_register() {
            let call = self.describe_call(operation);
            return match seen {
                Some(WitnessAnswer(value)) => format!("{call} -> {}", brief(value)),
                None => call,
            };
        }
        match (seen, value) {
            (seen, Value::List(pair)) if f == "cas" && pair.len() == 2 => {
                // A cas keeps its response in `seen` only if that is `false`.
                let refused = seen.as_ref().map_or("", |_| " -> false");
                format!("{f} {}>{}{refused}", brief(&pair[0]), brief(&pair[1]))
            }
            (Some(seen), _) if f == "delete" => format!("{f} -> {}", brief(&seen.0)),
            (Some(seen), _) => format!("{f} {}", brief(&seen.0)),
            (None, Value::Null) => f.clone(),
            (None, value) => format!("{f} {}", brief(value)),
        }
    }

    /// Returns the label for a picture that lists its operations below it. The picture shows up to
    /// twelve steps in a row. The calls of a model are too long for that, so they get only their
    /// names.
    pub(crate) fn short_label(&self, operation: &WitnessOp) -> String {
        match self.spec.model() {
            Some(_) => operation.f.clone(),
            None => self.label(operation),
        }
    }

    /// Describes a state as a predicate: `holds 3`, `is free`.
    pub(crate) fn describe_state(&self, state: &Value, names: ClientNames<'_>) -> String {
        if self.spec.model().is_some() {
            return shown_state_text(state);
        }
        match self.adjective(state, names) {
            Some(adjective) => format!("is {adjective}"),
            None => format!("holds {}", self.in_words(state)),
        }
    }

    /// Describes the states after the longest partial orders, as the end of a sentence.
    pub(crate) fn describe_ends(&self, names: ClientNames<'_>) -> String {
        // Use adjectives only if every state has one.
        let adjectives: Option<Vec<String>> = self
            .states
            .iter()
            .map(|it| self.adjective(it, names))
            .collect();
        let phrase = match (adjectives.is_some(), self.states.len()) {
            (_, 0) => return String::new(),
            (true, 1) => "order leaves it",
            (true, _) => "orders leave it",
            (false, 1) => "order ends with",
            (false, _) => "orders end with",
        };
        let words =
            adjectives.unwrap_or_else(|| self.states.iter().map(|it| self.in_words(it)).collect());
        format!("; the longest partial {phrase} {}", words.join(" or "))
    }

    /// Returns an adjective for a state, if it is clearer than the value.
    fn adjective(&self, state: &Value, names: ClientNames<'_>) -> Option<String> {
        if let Some(adjective) = lock_adjective(self.spec, state, names) {
            return Some(adjective);
        }

        Some(match (self.spec, state) {
            (Spec::Set, Value::List(elements)) if self.part.is_some() => {
                let is_there = !elements.is_empty();
                if is_there { "there" } else { "absent" }.to_owned()
            }
            (spec, Value::List(all))
                if all.is_empty() && self.part.is_none() && !spec.is_register() =>
            {
                "empty".to_owned()
            }
            _ => return None,
        })
    }

    /// Describes a state as a noun: `3 permits`, `2 copies`, or else its value.
    fn in_words(&self, state: &Value) -> String {
        match (self.spec, state) {
            (Spec::Semaphore, Value::Int(1)) => "1 permit".to_owned(),
            (Spec::Semaphore, permits) => format!("{permits} permits"),
            (Spec::Multiset, Value::List(same)) if self.part.is_some() => {
                format!("{} copies", same.len())
            }
            (_, Value::Map(map)) if self.part.is_some() && map.len() == 1 => {
                map.values().next().map_or_else(String::new, brief)
            }
            _ => brief(state),
        }
    }
}

/// Describes the state of a lock: `free`, `held by process 3`. Returns `None` for other objects.
fn lock_adjective(spec: Spec, state: &Value, names: ClientNames<'_>) -> Option<String> {
    let by = |holder: &Value| format!("held by {}", holder_label(holder, names));
    Some(match (spec, state) {
        (Spec::Mutex, Value::Bool(true)) => "held".to_owned(),
        (Spec::Mutex, _) | (Spec::OwnedMutex | Spec::ReentrantMutex, Value::Null) => {
            "free".to_owned()
        }
        (Spec::OwnedMutex, holder) => by(holder),
        (Spec::ReadersWriterLock, Value::Null) => "free".to_owned(),
        (Spec::ReadersWriterLock, Value::Bool(_)) => "held by a writer".to_owned(),
        (Spec::ReadersWriterLock, Value::Int(1)) => "held by a reader".to_owned(),
        (Spec::ReadersWriterLock, readers) => format!("held by {readers} readers"),
        (Spec::ReentrantMutex, Value::List(pair)) if pair.len() == 2 => match &pair[1] {
            Value::Int(1) => by(&pair[0]),
            times => format!("held {times} times by {}", holder_label(&pair[0], names)),
        },
        (Spec::FencedLock | Spec::Lease, Value::List(pair)) if pair.len() == 2 => {
            // The state has the fencing token or the term, and then the holder.
            format!("{} under {}", by(&pair[1]), pair[0])
        }
        (Spec::FencedLock | Spec::Lease, last) => format!("free after {last}"),
        _ => return None,
    })
}

/// Returns the label of the process that a lock's state names as its holder.
fn holder_label(holder: &Value, names: ClientNames<'_>) -> String {
    match holder {
        Value::Int(number) if let Ok(process) = u64::try_from(*number) => names.label(process),
        other => format!("process {other}"),
    }
}

/// Like `Witness::claim`, for a register.
fn claim_of_register(operation: &WitnessOp, client: &str, key: &str) -> String {
    match (operation.f.as_str(), &operation.seen, &operation.value) {
        ("cas", seen, Value::List(pair)) if pair.len() == 2 => {
            let (old, new) = (brief(&pair[0]), brief(&pair[1]));
            let result = if operation.ending == WitnessStatus::Fail || seen.is_some() {
                "found another value"
            } else {
                "succeeded"
            };
            format!("{client}'s cas of {key} from {old} to {new} {result}")
        }
        ("delete", Some(WitnessAnswer(Value::Int(1))), _) => {
            format!("{client}'s delete of {key} found a value")
        }
        ("delete", Some(_), _) => format!("{client}'s delete of {key} found no value"),
        (_, Some(WitnessAnswer(value)), _) => {
            format!("{client} read {} from {key}", brief(value))
        }
        (f, ..) => format!("{client}'s {f} of {key} succeeded"),
    }
}

impl Spec {
    /// Returns whether an operation's response says more than that it succeeded.
    pub(crate) fn returns_data(self, f: &str, argument: &Value, answer: &Value) -> bool {
        if self.model().is_some() {
            return true;
        }

        let is_read = is_lookup(f, answer);
        if self.is_register() {
            // A delete may report how many keys it removed, and a cas may report a mismatch. A
            // response that repeats the argument is a mere acknowledgement.
            let is_count = matches!(answer, Value::Int(0 | 1) | Value::Bool(false));
            let counts_keys = f == "delete" && is_count && answer != argument;
            let reports_mismatch = f == "cas" && *answer == Value::Bool(false);
            return is_read || counts_keys || reports_mismatch;
        }

        // Nil, true and a copy of the argument are mere acknowledgements. There are four
        // exceptions, of which reads are the first.
        //
        // These calls return an element of a container, and nil says that it was empty.
        let fetches = ["dequeue", "pop", "peek", "poll"];
        let returns_element = fetches.iter().any(|word| f.starts_with(word));
        // In a set, `true` says that an add or a remove changed something.
        let true_reports_change = matches!(self, Spec::Set | Spec::Multiset);
        // A read-modify-write, such as an increment, returns the value that it found or left. Only
        // for a plain read is nil such a value.
        let returns_register = self == Spec::RmwRegister && !matches!(f, "write" | "cas");
        match answer {
            Value::Null | Value::Bool(true) if self == Spec::Counter => f == "read",
            Value::Null if returns_register => f == "read",
            _ if returns_register => true,
            Value::Null => is_read || returns_element,
            Value::Bool(true) => is_read || returns_element || true_reports_change,
            _ => is_read || returns_element || answer != argument,
        }
    }
}

/// Returns whether an operation reads the object, or is a transaction that does.
fn is_lookup(f: &str, answer: &Value) -> bool {
    // A transaction is a list of micro-operations, such as `["r", key, value]`.
    let reads = |micro: &Value| match micro {
        Value::List(parts) => matches!(parts.first(), Some(Value::Text(f)) if f.starts_with('r')),
        _ => false,
    };
    match (f, answer) {
        ("txn", Value::List(micros)) => micros.iter().any(reads),
        _ => matches!(
            f,
            "read" | "get" | "count" | "size" | "add-and-get" | "get-and-add"
        ),
    }
}
