//! Packs the events of a history, one after the other.
//!
//! A packed event takes 32 bytes, so that large histories fit into memory. Keys, errors, large
//! values and the names of operations and nodes are stored in lists, and the event holds their
//! positions in those lists.
//!
//! Only the events of clients are packed. An event of the nemesis stays whole, in the `outline`,
//! and has a placeholder among the packed events. So a packed event's position there is also its
//! position in the history.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::{PackedEvent, PackedHistory, PackedLists, ValueForm};
use crate::operation::Pairing;
use crate::origin::{Source, SourceList};
use crate::{Event, History, Kind, Pair, Process, Value};

/// Builds a packed history. Its methods return `None` if the history cannot be packed, as when its
/// events do not pair up.
///
/// There are two ways to add events. A reader that gets complete events in order calls `push`. A
/// reader that must sort them first calls `pack` for each, and later `add` or `add_all`.
pub(crate) struct Packer {
    /// The history without the clients' events: the header and the events of the nemesis.
    pub(crate) outline: History,
    lists: PackedLists,
    /// Pairs each completion with its invocation.
    pairing: Pairing,
    /// The position of each key and each error in `lists`.
    key_positions: FxHashMap<Value, u32>,
    error_positions: FxHashMap<String, u32>,
    key_forms: NumberForms,
    value_forms: NumberForms,
    /// The memory of the listed keys, values and errors, and of the faults.
    listed_bytes: usize,
}

/// An event of a client whose process and position may not be known yet.
pub(crate) struct EventParts<'a> {
    pub(crate) time: u64,
    pub(crate) kind: Kind,
    pub(crate) f: &'a str,
    pub(crate) key: Option<&'a Value>,
    pub(crate) value: &'a Value,
    pub(crate) node: Option<&'a str>,
    pub(crate) error: Option<&'a str>,
}

impl EventParts<'_> {
    pub(crate) fn to_event(&self, index: u64, process: Process) -> Event {
        Event {
            index,
            time: self.time,
            key: self.key.cloned(),
            node: self.node.map(str::to_owned),
            error: self.error.map(str::to_owned),
            ..Event::new(process, self.kind, self.f, self.value.clone())
        }
    }
}

/// The forms in which numbers occur: as `7`, or as `"7"`. The user must be warned of a history
/// with both. That warning needs all its values, so such a history is not packed.
#[derive(Default)]
struct NumberForms {
    has_number: bool,
    has_text: bool,
}

impl NumberForms {
    fn are_mixed(&self) -> bool {
        self.has_number && self.has_text
    }

    fn note(&mut self, value: &Value) {
        match value {
            Value::Int(_) => self.has_number = true,
            Value::Text(text) => self.has_text |= text.parse::<i64>().is_ok(),
            Value::List(all) => all.iter().for_each(|one| self.note(one)),
            Value::Map(all) => all.values().for_each(|one| self.note(one)),
            Value::Null | Value::Bool(_) => {}
        }
    }
}

impl Packer {
    pub(crate) fn new(outline: History) -> Self {
        Packer {
            outline,
            // Position 0 stands for "no key" and "no error".
            lists: PackedLists {
                keys: vec![None],
                errors: vec![None],
                ..PackedLists::default()
            },
            pairing: Pairing::default(),
            key_positions: FxHashMap::default(),
            error_positions: FxHashMap::default(),
            key_forms: NumberForms::default(),
            value_forms: NumberForms::default(),
            listed_bytes: 0,
        }
    }

    /// Packs and adds the event of a line.
    pub(crate) fn push(&mut self, event: Event, line: usize) -> Option<()> {
        let position = self.lists.events.len() as u64;
        if position == 0 {
            self.lists.first_index = event.index;
        }
        // Packed events store no index, so the indices must be consecutive.
        if event.index.checked_sub(self.lists.first_index) != Some(position) {
            return None;
        }

        let source = Source::of_line(line);
        self.lists.sources.push(source);

        let process = event.process;
        let packed = match process {
            Process::Nemesis => self.pack_fault(event, source),
            Process::Client(_) => self.pack(&EventParts {
                time: event.time,
                kind: event.kind,
                f: &event.f,
                key: event.key.as_ref(),
                value: &event.value,
                node: event.node.as_deref(),
                error: event.error.as_deref(),
            })?,
        };
        self.add(packed, process)
    }

    /// Makes a packed event the next one of the history.
    pub(crate) fn add(&mut self, event: PackedEvent, process: Process) -> Option<()> {
        self.lists.events.push(event);
        self.assign(self.lists.events.len() - 1, process)
    }

    /// Makes packed events the whole history, without a copy.
    pub(crate) fn add_all(
        &mut self,
        events: Vec<PackedEvent>,
        mut process_of: impl FnMut(usize, &PackedEvent) -> Process,
    ) -> Option<()> {
        self.lists.events = events;
        for position in 0..self.lists.events.len() {
            self.assign(position, process_of(position, &self.lists.events[position]))?;
        }
        Some(())
    }

    /// Gives an event its process, and pairs it with its invocation. Returns `None` if the two
    /// differ in their operation or their key.
    #[inline]
    fn assign(&mut self, position: usize, process: Process) -> Option<()> {
        let Process::Client(process) = process else {
            return Some(());
        };

        let events = &mut self.lists.events;
        let event = events[position];
        events[position].process = process.try_into().ok()?;
        let invoked = self
            .pairing
            .add(position.try_into().ok()?, process, event.kind)
            .ok()?;

        let invocation = events[invoked as usize];
        // Key 0 means none: a completion need not repeat the key.
        let is_same_key = invocation.key == event.key || invocation.key == 0 || event.key == 0;
        (invocation.function == event.function && is_same_key).then_some(())
    }

    /// Puts an event of the nemesis into the outline, and returns a placeholder for its position.
    pub(crate) fn pack_fault(&mut self, event: Event, source: Source) -> PackedEvent {
        let placeholder = PackedEvent {
            time: event.time,
            process: 0,
            key: 0,
            error: 0,
            value: [0; 2],
            form: ValueForm::Null,
            kind: Kind::Info,
            function: 0,
            node: 0,
        };
        self.listed_bytes += size_of::<Event>() + memory_of(&event.value);
        self.outline.push(event, source);
        placeholder
    }

    /// Packs a client's event without adding it to the history. Its process is 0 until it is added.
    pub(crate) fn pack(&mut self, event: &EventParts<'_>) -> Option<PackedEvent> {
        let key = event.key.map_or(0, |key| self.intern_key(key));
        self.value_forms.note(event.value);
        if self.key_forms.are_mixed() || self.value_forms.are_mixed() {
            return None;
        }

        let (form, value) = self.pack_value(event.value);
        Some(PackedEvent {
            time: event.time,
            process: 0,
            key,
            error: event.error.map_or(0, |error| self.intern_error(error)),
            value,
            form,
            kind: event.kind,
            function: intern_in_short_list(
                &mut self.lists.functions,
                |f| f == event.f,
                || event.f.to_owned(),
            )?,
            node: intern_in_short_list(
                &mut self.lists.nodes,
                |node| node.as_deref() == event.node,
                || event.node.map(str::to_owned),
            )?,
        })
    }

    fn intern_key(&mut self, key: &Value) -> u32 {
        if let Some(&position) = self.key_positions.get(key) {
            return position;
        }

        let position = self.lists.keys.len() as u32;
        self.key_forms.note(key);
        self.lists.keys.push(Some(key.clone()));
        self.key_positions.insert(key.clone(), position);
        // The key is stored twice: in the list, and in the map of positions.
        self.listed_bytes += 2 * memory_of(key);
        position
    }

    fn intern_error(&mut self, error: &str) -> u32 {
        if let Some(&position) = self.error_positions.get(error) {
            return position;
        }

        let position = self.lists.errors.len() as u32;
        self.lists.errors.push(Some(error.to_owned()));
        self.error_positions.insert(error.to_owned(), position);
        self.listed_bytes += 2 * (size_of::<String>() + error.len());
        position
    }

    /// Packs a value into 64 bits: nil, an integer and a pair of small integers directly, and any
    /// other value as its position in a list.
    fn pack_value(&mut self, value: &Value) -> (ValueForm, [u32; 2]) {
        match *value {
            Value::Null => (ValueForm::Null, [0; 2]),
            Value::Int(number) => (ValueForm::Int, [number as u32, (number >> 32) as u32]),
            _ if let Some(halves) = two_small_ints(value) => (ValueForm::TwoInts, halves),
            _ => {
                self.listed_bytes += memory_of(value);
                let values = &mut self.lists.values;
                values.push(value.clone());
                (ValueForm::Listed, [values.len() as u32 - 1, 0])
            }
        }
    }

    pub(crate) fn sources(&self) -> &SourceList {
        &self.lists.sources
    }

    pub(crate) fn function_of(&self, event: &PackedEvent) -> &str {
        &self.lists.functions[usize::from(event.function)]
    }

    pub(crate) fn sources_mut(&mut self) -> &mut SourceList {
        &mut self.lists.sources
    }

    /// The names of the operations so far, which may still be changed.
    pub(crate) fn functions_mut(&mut self) -> &mut [String] {
        &mut self.lists.functions
    }

    /// The kind, the operation, the key and the value of an event, in a form that can be compared.
    pub(crate) fn content_of(&self, event: &PackedEvent) -> impl Ord + use<'_> {
        let (inline, listed) = match event.form {
            ValueForm::Listed => ([0; 2], Some(&self.lists.values[event.value[0] as usize])),
            _ => (event.value, None),
        };
        (
            event.kind,
            event.function,
            event.key,
            event.form as u8,
            inline,
            listed,
        )
    }

    /// The approximate memory so far.
    pub(crate) fn bytes(&self) -> usize {
        let events = self.lists.events.len() * size_of::<PackedEvent>();
        let pairs = self.pairing.pairs.len() * size_of::<Pair>();
        events + pairs + self.listed_bytes
    }

    pub(crate) fn finish(mut self) -> PackedHistory {
        self.lists.pairs = self.pairing.pairs;
        PackedHistory {
            outline: self.outline,
            lists: Arc::new(self.lists),
            // The size of the file's text, which the reader fills in afterwards.
            text_bytes: 0,
        }
    }
}

/// Estimates the bytes that a value takes, with those on the heap.
fn memory_of(value: &Value) -> usize {
    /// A node of a `BTreeMap` has room for this many entries, even if it holds only one.
    const ENTRIES_MIN: usize = 11;

    let inner = match value {
        Value::Null | Value::Bool(_) | Value::Int(_) => 0,
        Value::Text(text) => text.len(),
        Value::List(all) => all.iter().map(memory_of).sum(),
        Value::Map(all) => {
            let entries = all.iter().map(|(name, one)| name.len() + memory_of(one));
            entries.sum::<usize>() + ENTRIES_MIN * size_of::<(String, Value)>()
        }
    };
    size_of::<Value>() + inner
}

fn two_small_ints(value: &Value) -> Option<[u32; 2]> {
    let [Value::Int(one), Value::Int(other)] = *value.as_list()? else {
        return None;
    };
    let half = |number: i64| i32::try_from(number).ok().map(|small| small as u32);
    Some([half(one)?, half(other)?])
}

/// Returns the position of an item in a short list, and adds the item if it is new. Returns `None`
/// if the list is full.
fn intern_in_short_list<T>(
    list: &mut Vec<T>,
    is_it: impl Fn(&T) -> bool,
    new: impl FnOnce() -> T,
) -> Option<u8> {
    let position = list.iter().position(is_it).unwrap_or_else(|| {
        list.push(new());
        list.len() - 1
    });
    position.try_into().ok()
}
