//! Holds the events of a long file until its end, because their order and their processes depend on
//! the whole file. The parent module reads the file in batches of records, and adds the events of
//! each batch here in a *packed*, or compact, form.
//!
//! There are two kinds of file:
//!
//! - One has a record for each event, so a call has two. `order_single_events` orders these.
//! - The other has a record for each *whole* operation, with its start and its end. `order_calls`
//!   orders these.
//!
//! The `Packer` receives the result. Its *outline* is the rest of the history: the header, notes
//! and faults. Its *sources* give the line of each record, in the order of the file, and their
//! `order` maps each event to its record.
//!
//! A result of `None` means that the file must be read again without batches.

mod repeats;

use crate::formats::calls::{self, CallSpan};
use crate::formats::fields::{FIRST_NAMED, OpRecord, RecordPart, RecordSet};
use crate::formats::import;
use crate::formats::order::events::{EventLog, Mark};
use crate::formats::order::{self, SessionMap};
use crate::formats::times::event_time;
use crate::packed::{EventParts, PackedEvent, Packer};
use crate::{Kind, Process, Value};

/// The `process` of a pending event of the nemesis.
const NEMESIS: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct PendingEvents {
    /// The events, in the order of the file. A whole operation has two. Only a file of single
    /// events has placeholders for faults here.
    ///
    /// A single event holds its client in the field `process`, without the offset of its
    /// `Numbering`.
    events: Vec<PackedEvent>,
    /// True if some client's number is below `FIRST_NAMED`.
    has_low_client: bool,
    /// True if some client's number is `FIRST_NAMED` or above.
    has_high_client: bool,
    /// True if some single event has no time.
    lacks_times: bool,
    /// The times of the operations, if each record is a whole operation. A call's `place` is its
    /// position in the file, which stays the same when the calls are sorted.
    calls: Vec<CallSpan>,
}

/// The way in which a file refers to its clients.
#[derive(Clone, Copy)]
enum Numbering {
    /// All clients have numbers, which they keep.
    Numbers,
    /// All clients have names, which the import numbers from `FIRST_NAMED`. That is too large for
    /// the 32 bits of a packed event, so events are packed without this *offset*. Ordering uses the
    /// import's numbers, with the offset. The finished history counts named clients from 0, without
    /// it.
    Names,
}

impl Numbering {
    fn offset(self) -> u64 {
        match self {
            Numbering::Numbers => 0,
            Numbering::Names => FIRST_NAMED,
        }
    }
}

impl PendingEvents {
    /// Returns the memory needed to put the events in order. Single events are ordered in place,
    /// but those of whole operations are copied, and so count twice.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.events) + self.calls.len() * size_of::<(CallSpan, [PackedEvent; 2])>()
    }

    /// Packs a fault. Only for a file of single events.
    pub(super) fn add_fault(&mut self, record: OpRecord, packer: &mut Packer) {
        let source = record.source();
        packer.sources_mut().push(source);
        let mut event = import::to_event(record);
        event.index = self.events.len() as u64;
        // The fault itself goes into the outline. A placeholder keeps its position among the
        // events.
        let mut placeholder = packer.pack_fault(event, source);
        placeholder.process = NEMESIS;
        self.events.push(placeholder);
    }

    /// Packs a client's record. Returns `None` if it does not fit the packed form.
    pub(super) fn add(&mut self, record: &OpRecord, packer: &mut Packer) -> Option<()> {
        // Only whole operations can lack a client. Their processes are assigned later, from
        // `calls`.
        let client = record.client_number().unwrap_or(0);
        self.has_low_client |= client < FIRST_NAMED;
        self.has_high_client |= client >= FIRST_NAMED;
        packer.sources_mut().push(record.source());
        if record.part == RecordPart::Whole {
            self.calls
                .push(CallSpan::new(record, self.calls.len().try_into().ok()?));
            for kind in [Kind::Invoke, record.event_kind()] {
                self.events
                    .push(calls::with_event(record, kind, |parts| packer.pack(parts))?);
            }
            return Some(());
        }

        let extras = record.extras();
        let mut event = packer.pack(&EventParts {
            time: event_time(record.begin),
            kind: record.event_kind(),
            f: &record.f,
            key: record.key.as_ref(),
            value: record.value.as_ref().unwrap_or(&Value::Null),
            node: extras.node.as_deref(),
            error: extras.error.as_deref(),
        })?;
        let without_offset = client.checked_sub(FIRST_NAMED).unwrap_or(client);
        event.process = without_offset.try_into().ok().filter(|it| *it != NEMESIS)?;
        self.events.push(event);
        self.lacks_times |= record.begin.is_none();
        Some(())
    }

    /// Puts the events in order, and makes them the history of `packer`.
    pub(super) fn put_in_order(self, parsed: &RecordSet, packer: &mut Packer) -> Option<()> {
        let offset = self.numbering(parsed)?.offset();
        let sessions = if parsed.decisions.are_whole {
            self.order_calls(offset, parsed, packer)?
        } else {
            self.order_single_events(offset, parsed, packer)?
        };
        import::name_processes(&mut packer.outline, &parsed.clients, &sessions);
        Some(())
    }

    /// Returns `None` for a file that has both names and numbers, which would clash without the
    /// offset. Also returns `None` if a client's own number is as large as those of named clients.
    fn numbering(&self, parsed: &RecordSet) -> Option<Numbering> {
        let has_names = !parsed.clients.is_empty();
        match (has_names, self.has_low_client, self.has_high_client) {
            (false, _, false) => Some(Numbering::Numbers),
            (true, false, _) => Some(Numbering::Names),
            _ => None,
        }
    }

    /// Orders a log that has a record for each event.
    fn order_single_events(
        mut self,
        offset: u64,
        parsed: &RecordSet,
        packer: &mut Packer,
    ) -> Option<SessionMap> {
        // A `Mark` has all that the ordering needs to know about an event.
        let mark_of = |event: &PackedEvent| Mark {
            time: event.time,
            client: client_of(event).map(|it| offset + it),
            kind: event.kind,
        };
        let log = EventLog {
            count: self.events.len(),
            mark_at: &|at| mark_of(&self.events[at]),
            lacks_times: self.lacks_times,
        };
        // The evidence is all that the file and the user's flags say about the order, apart from
        // times.
        let mut arrangement = log.arrange(&parsed.evidence(), &mut packer.outline);
        // A clock that jumps back is handled only with the full records, which packing has dropped.
        if arrangement.step_back.is_some() {
            return None;
        }
        arrangement.apply(&mut self.events);

        // `positions` has the old position of each event, and is empty if none has moved.
        if !arrangement.positions.is_empty() {
            self.renumber_faults(packer);
        }
        packer.sources_mut().order = std::mem::take(&mut arrangement.positions);

        let clients = self.events.iter().filter_map(|it| mark_of(it).client);
        let mut processes = arrangement.into_processes(clients);
        packer.add_all(self.events, |at, event| {
            let Some(client) = mark_of(event).client else {
                return Process::Nemesis;
            };
            Process::Client(processes.of_event(at, client, event.kind) - offset)
        })?;
        Some(processes.finish(&mut packer.outline))
    }

    /// Gives the faults in the outline the new positions of their placeholders.
    fn renumber_faults(&self, packer: &mut Packer) {
        packer.outline.order_by_time();
        let placeholders = self
            .events
            .iter()
            .zip(0..)
            .filter(|(it, _)| it.process == NEMESIS);
        for (fault, (_, index)) in packer.outline.events.iter_mut().zip(placeholders) {
            fault.index = index;
        }
    }

    /// Orders a log that has one record for each operation.
    fn order_calls(
        mut self,
        offset: u64,
        parsed: &RecordSet,
        packer: &mut Packer,
    ) -> Option<SessionMap> {
        // Sort the calls, and find out whether the clock is too coarse to order many of them.
        let is_coarse = order::note_coarseness(&mut self.calls, &mut packer.outline);
        self.handle_repeats(is_coarse, parsed, packer)?;

        let sessions = order::order_calls(&mut self.calls, &parsed.evidence(), &mut packer.outline);
        for (index, kind) in order::order_events(&self.calls) {
            let call = &self.calls[index as usize];
            let mut event = self.events_of(call)[usize::from(kind != Kind::Invoke)];
            event.time = call.time_of(kind);
            packer.sources_mut().order.push(call.place);
            packer.add(event, Process::Client(call.process() - offset))?;
        }
        Some(sessions)
    }

    /// Returns the invocation and the completion of a whole operation. A file of whole operations
    /// has no placeholders, so each call has exactly two entries in `events`.
    fn events_of(&self, call: &CallSpan) -> [PackedEvent; 2] {
        let first = 2 * call.place as usize;
        [self.events[first], self.events[first + 1]]
    }
}

fn client_of(event: &PackedEvent) -> Option<u64> {
    match event.process {
        NEMESIS => None,
        client => Some(client.into()),
    }
}
