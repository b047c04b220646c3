//! A history in 20 bytes for each event, where a [`History`] takes more than 200.
//!
//! It has what the search for an order and its evidence need: no times, and no texts of errors.
//! Histories that are unusual in some way cannot be packed, and are read whole instead.

use std::borrow::Cow;

use rustc_hash::FxHashMap;

use crate::operation::Pairing;
use crate::{Event, History, Kind, Operation, Pair, Process, Value};

/// The events of a history, packed. Positions count the events of the nemesis too.
#[derive(Debug)]
pub struct PackedHistory {
    /// The header and the events of the nemesis.
    pub outline: History,
    first_index: u64,
    events: Vec<PackedEvent>,
    pairs: Vec<Pair>,
    /// The first is that of events without one.
    keys: Vec<Option<Value>>,
    functions: Vec<String>,
    nodes: Vec<Option<String>>,
    /// The values that do not fit into their events.
    values: Vec<Value>,
    pub(crate) text_bytes: usize,
}

/// Numbers are positions in the lists of the history.
#[derive(Clone, Copy, Debug)]
struct PackedEvent {
    process: u32,
    key: u32,
    /// Two halves, so that an event needs no padding.
    value: [u32; 2],
    form: ValueForm,
    kind: Kind,
    function: u8,
    node: u8,
}

#[derive(Clone, Copy, Debug)]
enum ValueForm {
    Null,
    Int,
    /// A list of two small numbers, as a cas has.
    TwoInts,
    Listed,
}

/// An event of a client, without copies of its texts.
pub struct EventView<'a> {
    /// The client.
    pub process: u64,
    /// The start of the operation, or its outcome.
    pub kind: Kind,
    /// The operation.
    pub f: &'a str,
    /// The key.
    pub key: Option<&'a Value>,
    /// The argument or the answer.
    pub value: Cow<'a, Value>,
}

impl PackedHistory {
    /// The positions of the events of each operation, in the order of invocation.
    pub fn pairs(&self) -> &[Pair] {
        &self.pairs
    }

    /// The names of the clients' operations.
    pub fn functions(&self) -> &[String] {
        &self.functions
    }

    /// The index that the event at this position has in its file.
    pub fn index(&self, place: u32) -> u64 {
        self.first_index + u64::from(place)
    }

    /// The kind of the event that [`PackedHistory::view`] returns.
    pub fn kind(&self, place: u32) -> Kind {
        self.events[place as usize].kind
    }

    /// The event at a position that one of [`PackedHistory::pairs`] has.
    pub fn view(&self, place: u32) -> EventView<'_> {
        let event = self.events[place as usize];
        let [low, high] = event.value;
        let small = |half: u32| Value::Int((half as i32).into());
        EventView {
            process: event.process.into(),
            kind: event.kind,
            f: &self.functions[usize::from(event.function)],
            key: self.keys[event.key as usize].as_ref(),
            value: match event.form {
                ValueForm::Null => Cow::Owned(Value::Null),
                ValueForm::Int => {
                    Cow::Owned(Value::Int(i64::from(high as i32) << 32 | i64::from(low)))
                }
                ValueForm::TwoInts => Cow::Owned(Value::List(vec![small(low), small(high)])),
                ValueForm::Listed => Cow::Borrowed(&self.values[low as usize]),
            },
        }
    }

    /// The operation at these positions.
    pub fn operation(&self, pair: Pair) -> Operation {
        let completion = pair.completed.map(|place| self.unpack(place));
        Operation::of(&self.unpack(pair.invoked), completion.as_ref())
    }

    fn unpack(&self, place: u32) -> Event {
        let view = self.view(place);
        let process = Process::Client(view.process);
        Event {
            index: self.index(place),
            key: view.key.cloned(),
            node: self.nodes[usize::from(self.events[place as usize].node)].clone(),
            ..Event::new(process, view.kind, view.f, view.value.into_owned())
        }
    }

    /// Whether the whole history could be read within a limit on memory.
    pub fn fits_whole_into(&self, memory: usize) -> bool {
        self.text_bytes
            .saturating_mul(crate::limits::MEMORY_PER_BYTE)
            <= memory
    }
}

/// Packs the events of a history, one after the other.
pub(crate) struct Packer {
    pub(crate) packed: PackedHistory,
    pairing: Pairing,
    key_places: FxHashMap<Value, u32>,
    key_forms: NumberForms,
    value_forms: NumberForms,
    /// The lengths of the lines whose keys or values are listed.
    listed_bytes: usize,
}

/// The forms in which numbers occur. Whoever reads a history with both is warned, and that takes all
/// of its values.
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
            packed: PackedHistory {
                outline,
                first_index: 0,
                events: Vec::new(),
                pairs: Vec::new(),
                keys: vec![None],
                functions: Vec::new(),
                nodes: Vec::new(),
                values: Vec::new(),
                text_bytes: 0,
            },
            pairing: Pairing::default(),
            key_places: FxHashMap::default(),
            key_forms: NumberForms::default(),
            value_forms: NumberForms::default(),
            listed_bytes: 0,
        }
    }

    /// Adds the event of a line with this length. `None` if the history cannot be packed, which
    /// includes all whose events do not pair up.
    pub(crate) fn push(&mut self, event: Event, line: usize, bytes: usize) -> Option<()> {
        let place = u32::try_from(self.packed.events.len()).ok()?;
        if place == 0 {
            self.packed.first_index = event.index;
        }
        if event.index.checked_sub(self.packed.first_index) != Some(place.into()) {
            return None;
        }
        self.packed.text_bytes += bytes;

        let Process::Client(process) = event.process else {
            self.packed.events.push(PackedEvent::NEMESIS);
            self.packed.outline.push(event, line);
            self.listed_bytes += bytes;
            return Some(());
        };
        let invoked = self.pairing.add(place, process, event.kind).ok()?;
        let listed_before = self.listed_count();
        let packed = self.pack(process, event)?;
        if self.listed_count() > listed_before {
            self.listed_bytes += bytes;
        }
        self.packed.events.push(packed);

        let invocation = self.packed.events[invoked as usize];
        let is_same_key = invocation.key == packed.key || invocation.key == 0 || packed.key == 0;
        (invocation.function == packed.function && is_same_key).then_some(())
    }

    fn listed_count(&self) -> usize {
        self.packed.keys.len() + self.packed.values.len()
    }

    fn pack(&mut self, process: u64, event: Event) -> Option<PackedEvent> {
        if let Some(key) = &event.key {
            self.key_forms.note(key);
        }
        self.value_forms.note(&event.value);
        if self.key_forms.are_mixed() || self.value_forms.are_mixed() {
            return None;
        }

        let (form, value) = self.pack_value(event.value);
        Some(PackedEvent {
            process: process.try_into().ok()?,
            key: event.key.map_or(0, |key| self.place_of_key(key)),
            value,
            form,
            kind: event.kind,
            function: place_among(&mut self.packed.functions, event.f)?,
            node: place_among(&mut self.packed.nodes, event.node)?,
        })
    }

    fn place_of_key(&mut self, key: Value) -> u32 {
        let keys = &mut self.packed.keys;
        *self.key_places.entry(key).or_insert_with_key(|key| {
            keys.push(Some(key.clone()));
            keys.len() as u32 - 1
        })
    }

    fn pack_value(&mut self, value: Value) -> (ValueForm, [u32; 2]) {
        match value {
            Value::Null => (ValueForm::Null, [0; 2]),
            Value::Int(number) => (ValueForm::Int, [number as u32, (number >> 32) as u32]),
            _ if let Some(halves) = two_small_ints(&value) => (ValueForm::TwoInts, halves),
            _ => {
                let values = &mut self.packed.values;
                values.push(value);
                (ValueForm::Listed, [values.len() as u32 - 1, 0])
            }
        }
    }

    /// The approximate memory so far.
    pub(crate) fn bytes(&self) -> usize {
        let events = self.packed.events.len() * size_of::<PackedEvent>();
        let pairs = self.pairing.pairs.len() * size_of::<Pair>();
        events + pairs + self.listed_bytes * LISTED_PER_BYTE
    }

    pub(crate) fn finish(self) -> PackedHistory {
        PackedHistory {
            pairs: self.pairing.pairs,
            ..self.packed
        }
    }
}

/// The approximate memory for each byte of a line whose key or value is listed. Most of a line is
/// field names, which are not kept, but a value in memory is several times as large as its text.
const LISTED_PER_BYTE: usize = 2;

impl PackedEvent {
    /// Keeps the place of an event that is in the outline.
    const NEMESIS: PackedEvent = PackedEvent {
        process: 0,
        key: 0,
        value: [0; 2],
        form: ValueForm::Null,
        kind: Kind::Info,
        function: 0,
        node: 0,
    };
}

fn two_small_ints(value: &Value) -> Option<[u32; 2]> {
    let [Value::Int(one), Value::Int(other)] = *value.as_list()? else {
        return None;
    };
    let half = |number: i64| i32::try_from(number).ok().map(|small| small as u32);
    Some([half(one)?, half(other)?])
}

/// The position of an item in a short list, which gets it if it is new. `None` if the list is full.
fn place_among<T: PartialEq>(list: &mut Vec<T>, item: T) -> Option<u8> {
    let place = list
        .iter()
        .position(|known| *known == item)
        .unwrap_or_else(|| {
            list.push(item);
            list.len() - 1
        });
    place.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Header;

    fn event(index: u64, kind: Kind, f: &str, value: Value) -> Event {
        Event {
            index,
            ..Event::new(Process::Client(7), kind, f, value)
        }
    }

    fn pack(events: &[Event]) -> Option<PackedHistory> {
        let mut packer = Packer::new(History::default());
        for event in events {
            packer.push(event.clone(), 2, 80)?;
        }
        Some(packer.finish())
    }

    #[test]
    fn operations_are_the_same_as_those_of_the_whole_history() {
        let two = |one, other| Value::List(vec![Value::Int(one), Value::Int(other)]);
        let mut values = vec![Value::Null, Value::Bool(true), Value::Text("a".into())];
        values.extend([0, -1, 1 << 31, i64::MIN, i64::MAX].map(Value::Int));
        values.extend([two(-1, 2), two(i32::MIN.into(), 0), two(1, 1 << 31)]);

        let mut events = vec![Event {
            process: Process::Nemesis,
            ..event(5, Kind::Info, "kill", Value::Null)
        }];
        for (turn, value) in values.into_iter().enumerate() {
            for kind in [Kind::Invoke, [Kind::Ok, Kind::Fail][turn % 2]] {
                events.push(Event {
                    key: (turn % 3 > 0).then_some(Value::Int(turn as i64 % 3)),
                    node: (turn % 4 > 0).then(|| format!("n{}", turn % 4)),
                    ..event(5 + events.len() as u64, kind, "write", value.clone())
                });
            }
        }

        let packed = pack(&events).unwrap();
        let pairs = packed.pairs().iter();
        let unpacked: Vec<_> = pairs.map(|pair| packed.operation(*pair)).collect();
        assert_eq!(packed.outline.events, events[..1]);
        assert_eq!(
            unpacked,
            History::new(Header::default(), events)
                .operations()
                .unwrap()
        );
        assert_eq!(size_of::<PackedEvent>(), 20);
    }

    #[test]
    fn what_needs_an_error_or_a_warning_is_not_packed() {
        let invocation = event(0, Kind::Invoke, "write", Value::Int(1));
        let packs = |next: Event| pack(&[invocation.clone(), next]).is_some();

        assert!(packs(event(1, Kind::Ok, "write", Value::Int(1))));
        assert!(!packs(event(0, Kind::Ok, "write", Value::Int(1))));
        assert!(!packs(event(1, Kind::Invoke, "write", Value::Int(1))));
        assert!(!packs(event(1, Kind::Ok, "read", Value::Int(1))));
        assert!(!packs(event(1, Kind::Ok, "write", Value::Text("1".into()))));
    }
}
