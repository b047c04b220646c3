//! The initial values of keys, for a log that begins in the middle: on a store that was already in
//! use, or as a part of a longer log.
//!
//! Say that such a log begins with a read of key `a` that returns 7. Nobody has written 7, so the
//! log is invalid if keys begin empty. This module does two things about that for `verify`:
//!
//! - `ask_for_values` scans the log for values that were read before anybody wrote them, and
//!   proposes flags such as `--initial 7`. `verify` tries each, and asks the user if the verdicts
//!   differ.
//! - `apply` changes the history according to such a flag.
//!
//! Both rely on an `InitialScan`, which goes through the events in order. A successful read shows a
//! key's initial value if both of these hold:
//!
//! 1. No client had begun to write that value to the key when the read ended.
//! 2. No write or delete of the key had ended, and no read had found it empty, when the read began.
//!
//! For a counter, the scan first subtracts the completed additions from the value. A long log is
//! not loaded as events, but *streamed* into a compact form. `of_registers` and `of_transactions`
//! scan these forms, and the latter tests only the first condition.
//!
//! `fill_nil_counts` is separate. It handles counters whose initial value is logged as nil.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::str::FromStr;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions};
use tribunal_histories::{
    Choice, Event, History, Kind, Nil, PackedHistory, Process, Question, Value,
};
use tribunal_judge::streamed::Streamed;

use super::load::InputFile;

/// The value of `--initial`.
#[derive(Clone, Debug, PartialEq)]
pub enum InitialArg {
    /// One value for all keys, or a map with a value for each.
    Value(Value),
    /// Each key holds whatever the first reads find before any client has written it.
    Unknown,
}

impl InitialArg {
    /// Returns whether `apply` puts writes before the history. A single value needs none, because
    /// it goes into the history's header.
    pub fn adds_writes(&self) -> bool {
        matches!(self, InitialArg::Unknown | InitialArg::Value(Value::Map(_)))
    }
}

impl FromStr for InitialArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "unknown" {
            return Ok(InitialArg::Unknown);
        }
        let expected = r#"expected JSON such as 0, null, "x" or {"key":3}, or unknown"#;
        let value: Value =
            serde_json::from_str(text).map_err(|error| format!("{expected}: {error}"))?;
        // The import of most formats turns a fraction or a number beyond 64 bits into a text. As a
        // number, the initial value would never equal what a read has found.
        if value.has_wide_number() {
            return Err(format!(
                "{expected}: put a fraction or a number beyond 64 bits in quotes"
            ));
        }
        Ok(InitialArg::Value(value))
    }
}

impl std::fmt::Display for InitialArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            InitialArg::Value(value) => value.fmt(f),
            InitialArg::Unknown => f.write_str("unknown"),
        }
    }
}

/// The topic of the question about initial values. It completes "it depends on …".
pub const AT_FIRST: &str = "what the keys held at first";

/// The most keys that a proposed `--initial {…}` spells out.
const NAMED_KEYS_MAX: usize = 4;

/// Returns a question about the keys' initial values, unless every value that was read had been
/// written before. Its answers are these values of `--initial`, as far as they apply:
///
/// 1. the value in the history's header, which the verdict so far has assumed;
/// 2. the one value that all keys seem to have held, such as `7`;
/// 3. `0` or `""`, if that may be how the log shows an empty key;
/// 4. a value for each key, such as `{"a":7,"b":3}`;
/// 5. `unknown`.
pub fn ask_for_values(input: &InputFile, checker: Checker) -> Option<Question> {
    let history = &input.history;
    let mut scan = match &input.streamed {
        Some(Streamed::Registers(packed)) => InitialScan::of_registers(packed),
        Some(Streamed::Transactions(file, _)) => InitialScan::of_transactions(&file.transactions),
        None => InitialScan::new(history),
    };
    // A counter starts at 0 anyway.
    if checker == Checker::Order(Spec::Counter) {
        scan.held.retain(|_, value| *value != Value::Int(0));
        scan.found_zero = false;
    }
    // If nobody writes, initial values would explain every read, and nothing would be left to
    // check.
    if scan.written.is_empty() && scan.added.is_empty() {
        scan.held.clear();
    }

    // Some logs show an empty key as 0 or `""`. A log has only one way to show it, so 0 is not that
    // way if some read found nil.
    let may_begin_at_zero = scan.found_zero && !scan.found_nil;
    let empty_value = may_begin_at_zero.then_some(Value::Int(0));
    let empty_value = empty_value.or_else(|| zero_of_deleted_keys(input));
    let was_in_use = !scan.held.is_empty() || !scan.deleted.is_empty();
    if !was_in_use && empty_value.is_none() {
        return None;
    }

    let mut answers = vec![Some(history.header.initial.clone())];
    let values: BTreeSet<&Value> = scan.held.values().collect();
    if values.len() == 1 {
        answers.extend(values.iter().map(|it| Some((*it).clone())));
    }
    if empty_value.is_some() && !answers.contains(&empty_value) {
        answers.push(empty_value);
    }
    if write_op(checker).is_some() && was_in_use {
        // A map needs a name for every key. Offer it only if the keys had different values, and if
        // the flag stays short.
        let each = scan.held.iter();
        let named = each.map(|(key, value)| Some((key.as_ref()?.to_text(), value.clone())));
        let by_name: Option<BTreeMap<String, Value>> = named.collect();
        let by_name = by_name.filter(|map| values.len() > 1 && map.len() <= NAMED_KEYS_MAX);
        answers.extend(by_name.map(|map| Some(Value::Map(map))));

        let initial_unknown = None;
        answers.push(initial_unknown);
    }
    Some(Question::new(
        AT_FIRST,
        answers.into_iter().map(Choice::Initial),
    ))
}

/// Returns 0 or `""` if that seems to be how the log shows an empty key, as a Go client does. The
/// sign is a log with deletes in which no read returns nil. A key that nobody has written is empty
/// too, so it would begin with the same value.
fn zero_of_deleted_keys(input: &InputFile) -> Option<Value> {
    let has_read =
        |found: &Value| input.has_answer(|f, value| matches!(f, "read" | "get") && value == found);
    if !input.has_answer(|f, _| f == "delete") || has_read(&Value::Null) {
        return None;
    }
    [Value::Int(0), "".into()].into_iter().find(has_read)
}

/// Returns the operation that gives a key an initial value, if the checker's object has one.
fn write_op(checker: Checker) -> Option<&'static str> {
    let spec = match checker {
        Checker::Order(spec) => spec,
        Checker::Weaker { .. } => Spec::Register,
        Checker::Level(_) => return Some("txn"),
        _ => return None,
    };
    let mut writes = ["write", "put", "add", "txn"].into_iter();
    // An added write can set the initial value only if each key holds one value. That is so for
    // registers and counters, and exactly these have `has_unknown_values`. The exception is a
    // versioned register: it counts its writes, and would count the added one.
    let holds_one = spec.has_unknown_values() && spec != Spec::VersionedRegister;
    writes.find(|f| holds_one && spec.functions().contains(f))
}

/// A scan for the values that were read from each key before any client wrote them.
#[derive(Default)]
struct InitialScan {
    /// The value that each key seems to have held at first. The key is `None` in a history with a
    /// single object.
    held: BTreeMap<Option<Value>, Value>,
    /// Each key with each value that a client has begun to write to it.
    written: BTreeSet<(Option<Value>, Value)>,
    /// For each key of a counter, the additions so far.
    added: BTreeMap<Option<Value>, AddedSums>,
    /// The amount that each client is adding.
    adding: BTreeMap<Process, i64>,
    /// The keys whose initial value is gone: they were written, deleted or found empty.
    overwritten: BTreeSet<Option<Value>>,
    /// The clients whose current operation began on such a key. That operation cannot find the
    /// initial value, so its completion is ignored.
    late_clients: BTreeSet<Process>,
    /// True if a read found 0. Many registers begin at 0. But if a client also writes 0, the read
    /// seems explained, and `held` does not get the value.
    found_zero: bool,
    /// True if a read that could have found an initial value found its key empty.
    found_nil: bool,
    /// The keys that a delete found before any write. They held some value, but it is not known.
    deleted: BTreeSet<Option<Value>>,
}

#[derive(Default)]
struct AddedSums {
    /// The sum of the additions that have succeeded.
    ended: i64,
    /// The sum of the absolute amounts of all additions that have begun.
    tried: i64,
}

impl InitialScan {
    fn new(history: &History) -> InitialScan {
        let mut scan = InitialScan::default();
        history.client_events().for_each(|it| scan.on_event(it));
        scan
    }

    /// Scans the events of registers in their compact, *packed* form. Unpacking is slow, so this
    /// takes only the operations that matter:
    ///
    /// - The *early* operations of a key began before its first write had ended. Only they can find
    ///   the initial value.
    /// - An operation that began before the last early one ended may have written the value that an
    ///   early read found.
    fn of_registers(packed: &PackedHistory) -> InitialScan {
        // For each key, two positions among the events. `u32::MAX` means that no write has ended.
        // A `pair` has the positions of one operation, and the pairs come in order of invocation.
        let mut first_write_end = vec![u32::MAX; packed.keys().len()];
        let mut last_early_end = vec![0; packed.keys().len()];
        let mut needed = Vec::new();
        for &pair in packed.pairs() {
            let key = packed.key_number(pair.invoked);
            if pair.invoked > first_write_end[key].max(last_early_end[key]) {
                continue;
            }
            needed.push(pair);

            let acknowledged = pair.completed.filter(|end| packed.kind(*end) == Kind::Ok);
            if let Some(end) = acknowledged
                && pair.invoked < first_write_end[key]
            {
                last_early_end[key] = end.max(last_early_end[key]);
                if matches!(packed.view(end).f, "write" | "put") {
                    first_write_end[key] = end.min(first_write_end[key]);
                }
            }
        }

        let mut scan = InitialScan::default();
        packed.events_of(needed).for_each(|it| scan.on_event(&it));
        scan
    }

    /// Scans transactions. Lists have no initial values, so this looks only at registers. A
    /// transaction consists of *micro-operations*, each of which reads or writes one key.
    fn of_transactions(all: &Transactions) -> InitialScan {
        let micro_ops = all.txns.iter().zip(0..).flat_map(|(txn, number)| {
            all.micros_of(number)
                .map(move |position| (txn, all.micros[position as usize].key, position))
        });
        let micro_ops = micro_ops.filter(|(_, key, _)| !all.is_list(*key));

        // For each key and value, the invocation of the first transaction that writes it.
        let mut written_at = HashMap::new();
        for (txn, key, position) in micro_ops.clone() {
            if let MicroEffect::Writes(value) = all.does(position) {
                written_at.entry((key, value)).or_insert(txn.invoked);
            }
        }

        let mut scan = InitialScan::default();
        for (txn, key, position) in micro_ops {
            if let MicroEffect::Reads(ReadResult::Value(value)) = all.does(position) {
                scan.found_zero |= value.number() == Some(0);
                let first_write = written_at.get(&(key, value));
                let is_read_before_write = first_write.is_none_or(|at| Some(*at) > txn.completed());
                if is_read_before_write {
                    scan.on_read(&Some(all.name(key)), &all.value(value));
                }
            }
        }

        // The caller only asks whether anything was written, so one write is enough.
        if let Some(&(key, value)) = written_at.keys().next() {
            scan.on_write(&Some(all.name(key)), &all.value(value));
        }
        scan
    }

    /// Tracks which operations can still find an initial value. Returns true for the completion of
    /// one that began too late for that.
    fn track_lateness(&mut self, event: &Event) -> bool {
        let key = &event.key;
        match event.kind {
            Kind::Invoke if self.overwritten.contains(key) => {
                self.late_clients.insert(event.process);
            }
            Kind::Invoke => {
                self.late_clients.remove(&event.process);
            }
            Kind::Ok if self.late_clients.remove(&event.process) => return true,
            Kind::Ok if matches!(&*event.f, "write" | "put") => {
                self.overwritten.insert(key.clone());
            }
            _ => {}
        }
        false
    }

    /// Records what an event reads and writes. A write counts from its invocation, and a read at
    /// its completion.
    fn on_event(&mut self, event: &Event) {
        let is_too_late = self.track_lateness(event);
        if is_too_late {
            return;
        }

        let key = &event.key;
        match (&*event.f, event.kind, &event.value) {
            (_, Kind::Fail | Kind::Info, _) => {}
            ("read" | "get", Kind::Ok, Value::Null) => {
                // The key was found empty, so it had no initial value.
                self.held.remove(key);
                self.overwritten.insert(key.clone());
                self.found_nil = true;
            }
            ("delete", Kind::Ok, answer) => {
                // A delete responds with 1 if the key existed.
                if *answer == Value::Int(1) && !self.was_written(key) {
                    self.deleted.insert(key.clone());
                }
                self.overwritten.insert(key.clone());
            }
            ("read" | "get", Kind::Ok, value) => self.on_read(key, value),
            // A cas may write its new value from its invocation on. Its success shows the old one.
            ("cas", kind, Value::List(both)) if both.len() == 2 => match kind {
                Kind::Ok => self.on_read(key, &both[0]),
                _ => self.on_write(key, &both[1]),
            },
            ("txn", kind, micros) => {
                for (f, key, value) in split_micros(micros) {
                    let (key, is_read) = (&Some(key.clone()), f == "r");
                    match (kind, value) {
                        (Kind::Ok, Value::Int(_) | Value::Text(_)) if is_read => {
                            self.on_read(key, value)
                        }
                        (Kind::Invoke, _) if !is_read => self.on_write(key, value),
                        _ => {}
                    }
                }
            }
            ("add" | "increment" | "decrement" | "add-and-get" | "get-and-add", kind, value) => {
                self.on_add(event, kind == Kind::Ok, value);
            }
            // Any other operation with an argument counts as a write of that argument.
            (_, Kind::Invoke, value) if *value != Value::Null => self.on_write(key, value),
            _ => {}
        }
    }

    /// Records the start or the end of an addition. If it returns the counter's value, it also
    /// counts as a read of the value before the addition.
    fn on_add(&mut self, event: &Event, has_ended: bool, value: &Value) {
        let by = match (value, &*event.f) {
            (Value::Int(by), "add" | "add-and-get" | "get-and-add") => *by,
            (_, "decrement") => -1,
            _ => 1,
        };
        if !has_ended {
            self.adding.insert(event.process, by);
            let added = self.added.entry(event.key.clone()).or_default();
            added.tried = added.tried.saturating_add(by.saturating_abs());
            return;
        }
        // The value of a completion may be the result, so take the amount from the invocation.
        let by = self.adding.remove(&event.process).unwrap_or(by);
        match (value, &*event.f) {
            (Value::Int(result), "get-and-add") => self.on_read(&event.key, &Value::Int(*result)),
            (Value::Int(result), "add-and-get" | "increment" | "decrement") => {
                self.on_read(&event.key, &Value::Int(result.saturating_sub(by)));
            }
            _ => {}
        }
        let added = self.added.entry(event.key.clone()).or_default();
        added.ended = added.ended.saturating_add(by);
    }

    fn on_write(&mut self, key: &Option<Value>, value: &Value) {
        self.written.insert((key.clone(), value.clone()));
    }

    fn was_written(&self, key: &Option<Value>) -> bool {
        // No value is less than nil, so the range starts at the key's first entry.
        let mut from_key = self.written.range((key.clone(), Value::Null)..);
        from_key.next().is_some_and(|(written, _)| written == key)
    }

    /// Records a read. Its value, less the completed additions, counts as initial unless it was
    /// written before.
    fn on_read(&mut self, key: &Option<Value>, value: &Value) {
        let mut value = value.clone();
        if let (Value::Int(number), Some(added)) = (&mut value, self.added.get(key)) {
            *number = number.saturating_sub(added.ended);
            // The rest need not be an initial value. After additions of 2 and 3, a read of 8 leaves
            // 3, but the store may just have applied one addition twice. So ignore a rest that lost
            // or repeated additions could explain.
            if added.ended != 0 && number.saturating_abs() <= added.tried {
                return;
            }
        }
        self.found_zero |= value == Value::Int(0);
        let is_empty = value == Value::Null || value == Value::List(Vec::new());
        if is_empty || self.written.contains(&(key.clone(), value.clone())) {
            return;
        }
        let held = self.held.entry(key.clone());
        let held = held.or_insert_with(|| value.clone());
        // Of concurrent additions, the one that saw the lowest value came first.
        if self.added.contains_key(key) && value < *held {
            *held = value;
        }
    }

    /// Returns a value for each key that held one. Any value will do for a key that was only
    /// deleted.
    fn into_values(mut self) -> BTreeMap<Option<Value>, Value> {
        for key in self.deleted {
            self.held.entry(key).or_insert("(unknown)".into());
        }
        self.held
    }
}

/// Replaces nil in a counter's reads with the counter's initial value, if the history's header says
/// that nil stands for that value.
pub fn fill_nil_counts(history: &mut History) {
    // `because` explains a guessed workload, so it is set only for another tool's file. Our own
    // runs already record a missing counter as 0.
    let is_foreign = history.because.is_some();
    if history.header.nil != Nil::Initial || !is_foreign {
        return;
    }
    let initial = match history.header.initial {
        Value::Int(initial) => initial,
        _ => 0,
    };
    for event in &mut history.events {
        if event.kind == Kind::Ok && event.f == "read" && event.value == Value::Null {
            event.value = Value::Int(initial);
        }
    }
}

/// Returns the name, the key and the value of each micro-operation of a transaction.
fn split_micros(micros: &Value) -> impl Iterator<Item = (&str, &Value, &Value)> {
    let micros = micros.as_list().unwrap_or_default().iter();
    micros.filter_map(|micro| match micro.as_list()? {
        [Value::Text(f), key, value] => Some((&**f, key, value)),
        _ => None,
    })
}

/// Takes the values of `--initial {"key": value, …}`, and returns them by the history's own keys.
/// JSON has only texts as names, so "1" may stand for the number 1.
fn find_named_keys(
    history: &History,
    values: &BTreeMap<String, Value>,
) -> anyhow::Result<BTreeMap<Option<Value>, Value>> {
    let (events, is_txn) = (history.client_events(), |it: &&Event| it.f == "txn");
    let micros = events
        .clone()
        .filter(is_txn)
        .flat_map(|it| split_micros(&it.value));
    let keys = events.filter(|it| !is_txn(it)).flat_map(|it| &it.key);
    let keys: BTreeSet<&Value> = keys.chain(micros.map(|(_, key, _)| key)).collect();

    let mut held = BTreeMap::new();
    for (named, value) in values {
        let same = keys.iter().filter(|key| key.to_text() == *named);
        if same.clone().next().is_none() {
            refuse!("--initial: there is no key {named}");
        }
        held.extend(same.map(|key| (Some((*key).clone()), value.clone())));
    }
    Ok(held)
}

/// Applies `--initial` to a history. A single value becomes the initial value of every key.
/// Otherwise each key is written before all the file's events.
pub fn apply(history: &mut History, initial: &InitialArg, checker: Checker) -> anyhow::Result<()> {
    let held = match initial {
        InitialArg::Unknown => InitialScan::new(history).into_values(),
        InitialArg::Value(Value::Map(each)) if write_op(checker).is_some() && !each.is_empty() => {
            find_named_keys(history, each)?
        }
        InitialArg::Value(value) => {
            history.header.initial = value.clone();
            return Ok(());
        }
    };
    let Some(f) = write_op(checker) else {
        let about = "--initial unknown is about keys that hold one value";
        let name = checker.name();
        refuse!("{about}, but the history is checked as {name}");
    };
    // Add no writes if they would be the only operations that succeeded. A log that tests nothing
    // must not seem to have successes.
    if !history.client_events().any(|it| it.kind == Kind::Ok) {
        return Ok(());
    }

    // A new client performs the writes.
    let number = match history.client_events().map(|it| it.process).max() {
        Some(Process::Client(most)) => most.saturating_add(1),
        _ => 0,
    };
    history.clients.insert(number, "client at first".to_owned());
    let events_of_write = |(key, value): (Option<Value>, Value)| {
        [Kind::Invoke, Kind::Ok].map(|kind| Event {
            key: key.clone(),
            ..Event::new(Process::Client(number), kind, f, value.clone())
        })
    };
    let mut writes = Vec::from_iter(held);
    // For transactions, one transaction writes all keys. A list is built by appending its elements.
    if f == "txn" {
        let mut micros = Vec::new();
        for (key, value) in writes {
            let (f, all) = match value {
                Value::List(all) => ("append", all),
                one => ("w", vec![one]),
            };
            let micro = |one| Value::List(vec![f.into(), key.clone().unwrap_or_default(), one]);
            micros.extend(all.into_iter().map(micro));
        }
        writes = vec![(None, Value::List(micros))];
    }
    history.begin_with(writes.into_iter().flat_map(events_of_write).collect());
    Ok(())
}
