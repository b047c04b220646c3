//! Scans a log for the values that its keys held before it began.
//!
//! The scan goes through the events in order. A successful read shows a key's initial value if both
//! of these hold:
//!
//! 1. No client had begun to write that value to the key when the read ended.
//! 2. No write or delete of the key had ended, and no read had found it empty, when the read began.
//!
//! The module `additions` has the rules for counters, and `streamed` scans long logs.

mod additions;
mod streamed;

use std::collections::{BTreeMap, BTreeSet};

use tribunal_histories::{Event, History, Kind, Process, Value};
use tribunal_judge::streamed::Streamed;

use self::additions::AddedSums;
use super::split_micros;
use crate::commands::verify::load::InputFile;

#[derive(Default)]
pub(super) struct InitialScan {
    /// The value that each key seems to have held at first. The key is `None` in a history with a
    /// single object.
    pub(super) held: BTreeMap<Option<Value>, Value>,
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
    /// True if a read that could have found an initial value found 0, even if a client wrote 0 too.
    pub(super) found_zero: bool,
    /// True if a read that could have found an initial value found its key empty.
    pub(super) found_nil: bool,
    /// The keys that a delete found before any write. They held some value, but it is not known.
    pub(super) deleted: BTreeSet<Option<Value>>,
}

impl InitialScan {
    pub(super) fn of_input(input: &InputFile) -> InitialScan {
        match &input.streamed {
            Some(Streamed::Registers(packed)) => InitialScan::of_registers(packed),
            Some(Streamed::Transactions(file, _)) => {
                InitialScan::of_transactions(&file.transactions)
            }
            None => InitialScan::new(&input.history),
        }
    }

    pub(super) fn new(history: &History) -> InitialScan {
        let mut scan = InitialScan::default();
        history.client_events().for_each(|it| scan.on_event(it));
        scan
    }

    pub(super) fn has_writes(&self) -> bool {
        !self.written.is_empty() || !self.added.is_empty()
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

    fn on_write(&mut self, key: &Option<Value>, value: &Value) {
        self.written.insert((key.clone(), value.clone()));
    }

    fn was_written(&self, key: &Option<Value>) -> bool {
        // No value is less than nil, so the range starts at the key's first entry.
        let mut from_key = self.written.range((key.clone(), Value::Null)..);
        from_key.next().is_some_and(|(written, _)| written == key)
    }

    /// Records a read. Its value counts as initial unless it was written before.
    fn on_read(&mut self, key: &Option<Value>, value: &Value) {
        let Some(value) = self.without_additions(key, value) else {
            return;
        };
        self.found_zero |= value == Value::Int(0);
        let is_empty = value == Value::Null || value == Value::List(Vec::new());
        if is_empty || self.written.contains(&(key.clone(), value.clone())) {
            return;
        }
        let held = self.held.entry(key.clone());
        let held = held.or_insert_with(|| value.clone());
        // Of concurrent additions to a counter, the one that saw the lowest value came first, if
        // the amounts are positive.
        if self.added.contains_key(key) && value < *held {
            *held = value;
        }
    }

    /// Returns a value for each key that held one. Any value will do for a key that was only
    /// deleted.
    pub(super) fn into_values(mut self) -> BTreeMap<Option<Value>, Value> {
        for key in self.deleted {
            self.held.entry(key).or_insert("(unknown)".into());
        }
        self.held
    }
}
