//! A state machine for the journal's tests. It has nothing but its durable state, a list.

use crate::Bulk;
use serde::{Deserialize, Serialize};
use tribunal_machine::{Channel, ClockUse, Context, Input, Machine, Outputs, View};

/// A state machine that does nothing. Only its journal is tested.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in super::super) struct Lists;

/// The shapes that a protocol's records have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(in super::super) enum Record {
    /// Appends an entry.
    Push(u64),
    /// Removes the entries from this index on.
    TruncateFrom(usize),
    /// Replaces all entries, as an installed snapshot does.
    Install(Vec<u64>),
    /// Bulk data, which is stored in the file next to the journal.
    Beside(Bulk),
}

/// The entries, and the bulk data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in super::super) struct List(
    pub(in super::super) Vec<u64>,
    pub(in super::super) Vec<Bulk>,
);

impl Machine for Lists {
    const NAME: &'static str = "lists";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::Untimed;
    type Config = ();
    type Message = ();
    type Timer = ();
    type Request = ();
    type Response = ();
    type Record = Record;
    type Durable = List;

    fn apply(durable: &mut List, record: &Record) {
        match record {
            Record::Push(entry) => durable.0.push(*entry),
            Record::TruncateFrom(place) => durable.0.truncate(*place),
            Record::Install(entries) => durable.0.clone_from(entries),
            Record::Beside(bulk) => durable.1.push(bulk.clone()),
        }
    }

    fn recover(_: Context<'_, Self>, _: &List, _: &mut Outputs<Self>) -> Self {
        Lists
    }

    fn step(&mut self, _: Context<'_, Self>, _: Input<Self>, _: &mut Outputs<Self>) {}

    fn view(&self, (): &()) -> View {
        View::default()
    }
}

/// Returns the durable state after all of these persists.
pub(in super::super) fn fold(persists: &[Vec<Record>]) -> List {
    let mut list = List::default();
    for record in persists.iter().flatten() {
        Lists::apply(&mut list, record);
    }
    list
}
