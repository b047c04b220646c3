//! A compact form of a history, so that `tribunal verify` can check millions of operations. An
//! event takes 32 bytes, where a [`History`] takes more than 200.
//!
//! Keys, errors, large values and the names of operations and nodes are stored in lists, and an
//! event refers to their entries. The name of an operation, Jepsen's `:f`, is called its
//! *function*.
//!
//! Two numbers identify an event. Its *position* counts all events from 0, including those of the
//! nemesis. Its *index* is the number that it has in its file, which need not begin at 0.
//!
//! An unusual history cannot be packed, as when its events do not pair up. The caller then reads it
//! as a `History`.

mod packer;

use std::borrow::Cow;
use std::sync::Arc;

pub(crate) use self::packer::{EventParts, Packer};
use crate::origin::SourceList;
use crate::{Event, History, Kind, Operation, Origin, Pair, Process, Value};

/// The events of a history, packed. A clone copies only `outline`, and shares the clients' events.
#[derive(Clone, Debug)]
pub struct PackedHistory {
    /// The history without the clients' events: the header and the events of the nemesis.
    pub outline: History,
    lists: Arc<PackedLists>,
    /// The size of the text from which the history was read, if known.
    pub(crate) text_bytes: usize,
}

#[derive(Debug, Default)]
struct PackedLists {
    /// The index of the event at position 0.
    first_index: u64,
    /// The events, by position.
    events: Vec<PackedEvent>,
    pairs: Vec<Pair>,
    /// The line from which each event was read.
    sources: SourceList,
    /// The distinct keys. Entry 0 is for events without a key, and likewise in `errors`.
    keys: Vec<Option<Value>>,
    errors: Vec<Option<String>>,
    functions: Vec<String>,
    nodes: Vec<Option<String>>,
    /// The values that do not fit into their events.
    values: Vec<Value>,
}

/// An event in 32 bytes. `key`, `error`, `function` and `node` refer to entries of `PackedLists`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PackedEvent {
    pub(crate) time: u64,
    pub(crate) process: u32,
    key: u32,
    error: u32,
    value: [u32; 2],
    form: ValueForm,
    pub(crate) kind: Kind,
    function: u8,
    node: u8,
}

/// The encoding of an event's value in its two words.
#[derive(Clone, Copy, Debug)]
enum ValueForm {
    Null,
    /// An `i64`, with its low half in the first word.
    Int,
    /// A list of two numbers that each fit into an `i32`, as a cas has.
    TwoInts,
    /// Any other value. The first word refers to an entry of `PackedLists::values`.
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
    /// The argument or the response.
    pub value: Cow<'a, Value>,
}

impl PackedHistory {
    /// The positions of the events of each operation, in the order of invocation.
    pub fn pairs(&self) -> &[Pair] {
        &self.lists.pairs
    }

    /// The names of the clients' operations.
    pub fn functions(&self) -> &[String] {
        &self.lists.functions
    }

    /// The index that the event at this position has in its file.
    pub fn index(&self, position: u32) -> u64 {
        self.lists.first_index + u64::from(position)
    }

    /// The kind of the client's event at this position.
    pub fn kind(&self, position: u32) -> Kind {
        self.lists.events[position as usize].kind
    }

    /// The time of the event at this position.
    pub fn time(&self, position: u32) -> u64 {
        self.lists.events[position as usize].time
    }

    /// The client's event at this position, which must come from [`PackedHistory::pairs`].
    pub fn view(&self, position: u32) -> EventView<'_> {
        let event = self.lists.events[position as usize];
        let [low, high] = event.value;
        let small = |half: u32| Value::Int((half as i32).into());
        EventView {
            process: event.process.into(),
            kind: event.kind,
            f: &self.lists.functions[usize::from(event.function)],
            key: self.lists.keys[event.key as usize].as_ref(),
            value: match event.form {
                ValueForm::Null => Cow::Owned(Value::Null),
                ValueForm::Int => {
                    Cow::Owned(Value::Int(i64::from(high as i32) << 32 | i64::from(low)))
                }
                ValueForm::TwoInts => Cow::Owned(Value::List(vec![small(low), small(high)])),
                ValueForm::Listed => Cow::Borrowed(&self.lists.values[low as usize]),
            },
        }
    }

    /// The operation at these positions.
    pub fn operation(&self, pair: Pair) -> Operation {
        let completion = pair.completed.map(|position| self.unpack(position));
        Operation::of(&self.unpack(pair.invoked), completion.as_ref())
    }

    /// A number for the key of the event at this position. Keys are numbered without gaps.
    pub fn key_number(&self, position: u32) -> usize {
        self.lists.events[position as usize].key as usize
    }

    /// The keys by their numbers.
    pub fn keys(&self) -> &[Option<Value>] {
        &self.lists.keys
    }

    /// Returns the entry of [`PackedHistory::functions`] that names the operation at `position`.
    pub fn function_number(&self, position: u32) -> usize {
        self.lists.events[position as usize].function.into()
    }

    /// Returns a number for the node of the event at `position`.
    pub fn node_number(&self, position: u32) -> usize {
        self.lists.events[position as usize].node.into()
    }

    /// The events of some operations, in their order.
    pub fn events_of(&self, pairs: impl IntoIterator<Item = Pair>) -> impl Iterator<Item = Event> {
        let mut positions = Vec::new();
        for pair in pairs {
            positions.push(pair.invoked);
            positions.extend(pair.completed);
        }
        positions.sort_unstable();
        positions.dedup();
        positions.into_iter().map(|position| self.unpack(position))
    }

    /// A history of some operations and all faults. Events keep their indices and origins.
    pub fn excerpt(&self, pairs: impl IntoIterator<Item = Pair>) -> History {
        let mut history = self.outline.clone();
        history.events.extend(self.events_of(pairs));
        history.events.sort_by_key(|event| event.index);

        let positions = history
            .events
            .iter()
            .map(|it| (it.index - self.lists.first_index) as u32);
        history.sources = positions
            .map(|it| self.lists.sources.of_event(it))
            .collect();
        history
    }

    /// The line of the event with this index.
    pub fn line(&self, index: u64) -> Option<usize> {
        Some(self.origin(index)?.line)
    }

    /// Returns the line and the file of the event with this index.
    pub fn origin(&self, index: u64) -> Option<Origin> {
        let position = index.checked_sub(self.lists.first_index)?.try_into().ok()?;
        let line = self.lists.sources.of_event(position).line as usize;
        (line > 0).then(|| self.outline.origin_of_line(line))
    }

    fn unpack(&self, position: u32) -> Event {
        let event = self.lists.events[position as usize];
        let view = self.view(position);
        let process = Process::Client(view.process);
        Event {
            index: self.index(position),
            time: event.time,
            key: view.key.cloned(),
            node: self.lists.nodes[usize::from(event.node)].clone(),
            error: self.lists.errors[event.error as usize].clone(),
            ..Event::new(process, view.kind, view.f, view.value.into_owned())
        }
    }

    /// Returns true if this history would fit into `memory` bytes as an unpacked `History`.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn fits_whole_into(&self, memory: usize) -> bool {
        self.text_bytes
            .saturating_mul(crate::limits::MEMORY_PER_BYTE)
            <= memory
    }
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
            packer.push(event.clone(), 2)?;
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
                    time: u64::MAX - turn as u64,
                    error: (kind == Kind::Fail).then(|| format!("error {}", turn % 3)),
                    node: (turn % 4 > 0).then(|| format!("n{}", turn % 4)),
                    ..event(5 + events.len() as u64, kind, "write", value.clone())
                });
            }
        }

        let packed = pack(&events).unwrap();
        let pairs = packed.pairs().iter();
        let unpacked: Vec<_> = pairs.map(|pair| packed.operation(*pair)).collect();
        assert_eq!(packed.outline.events, events[..1]);
        assert_eq!(packed.excerpt(packed.pairs().to_vec()).events, events);
        assert_eq!(
            unpacked,
            History::new(Header::default(), events)
                .operations()
                .unwrap()
        );
        assert_eq!(size_of::<PackedEvent>(), 32);
    }

    #[test]
    fn events_that_need_an_error_or_a_warning_are_not_packed() {
        let invocation = event(0, Kind::Invoke, "write", Value::Int(1));
        let packs = |next: Event| pack(&[invocation.clone(), next]).is_some();

        assert!(packs(event(1, Kind::Ok, "write", Value::Int(1))));
        assert!(!packs(event(0, Kind::Ok, "write", Value::Int(1))));
        assert!(!packs(event(1, Kind::Invoke, "write", Value::Int(1))));
        assert!(!packs(event(1, Kind::Ok, "read", Value::Int(1))));
        assert!(!packs(event(1, Kind::Ok, "write", Value::Text("1".into()))));
    }
}
