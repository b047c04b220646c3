//! Packed events whose order and processes depend on the whole file.

use std::collections::BTreeSet;

use crate::formats::calls::{self, CallSpan, SessionMap};
use crate::formats::fields::{FIRST_NAMED, OpRecord, RecordPart, RecordSet};
use crate::formats::import::{self, Sessions};
use crate::formats::pairs::{count_joins, running_back};
use crate::formats::times::{self, RawTime, event_time};
use crate::packed::{EventParts, PackedEvent, Packer};
use crate::{Kind, Process, Value};

#[derive(Default)]
pub(super) struct PendingEvents {
    /// In the order of the file. A whole operation has two.
    events: Vec<PackedEvent>,
    /// If records are events, the client of each; `None` for the nemesis.
    clients: Vec<Option<u64>>,
    lacks_times: bool,
    /// If records are whole operations, their times.
    calls: Vec<CallSpan>,
}

impl PendingEvents {
    pub(super) fn call_count(&self) -> usize {
        self.calls.len()
    }

    /// The memory that it takes to put them in order, which copies the events.
    pub(super) fn bytes(&self) -> usize {
        2 * size_of_val(&*self.events) + size_of_val(&*self.clients) + size_of_val(&*self.calls)
    }

    pub(super) fn add_fault(&mut self, record: OpRecord, packer: &mut Packer) {
        self.lacks_times |= record.begin.is_none();
        let line = record.place.line;
        let mut event = import::to_event(record);
        event.index = self.events.len() as u64;
        self.events.push(packer.pack_fault(event, line));
        self.clients.push(None);
    }

    pub(super) fn add(&mut self, record: &OpRecord, packer: &mut Packer) -> Option<()> {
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
        self.events.push(packer.pack(&EventParts {
            time: event_time(record.begin),
            kind: record.event_kind(),
            f: &record.f,
            key: record.key.as_ref(),
            value: record.value.as_ref().unwrap_or(&Value::Null),
            node: extras.node.as_deref(),
            error: extras.error.as_deref(),
        })?);
        self.clients.push(record.client_number());
        self.lacks_times |= record.begin.is_none();
        Some(())
    }

    /// Makes them the history of `packer`.
    pub(super) fn put_in_order(self, parsed: &RecordSet, packer: &mut Packer) -> Option<()> {
        let sessions = if parsed.decisions.are_whole {
            self.order_calls(parsed, packer)?
        } else {
            self.keep_order(parsed, packer)?
        };
        if !parsed.clients.is_empty() {
            import::number_names(&mut packer.outline, &parsed.clients, &sessions);
        }
        Some(())
    }

    fn keep_order(self, parsed: &RecordSet, packer: &mut Packer) -> Option<SessionMap> {
        if !parsed.is_indexed && !self.lacks_times && self.may_be_out_of_order() {
            return None;
        }

        let mut sessions = Sessions::new(self.clients.iter().flatten().copied());
        for (event, client) in self.events.into_iter().zip(self.clients) {
            let process = match client {
                Some(client) => small_process(sessions.process_of(client, event.kind), parsed)?,
                None => Process::Nemesis,
            };
            packer.add(event, process)?;
        }
        Some(sessions.finish(&mut packer.outline))
    }

    fn may_be_out_of_order(&self) -> bool {
        let times = self.events.iter().map(|event| RawTime::from(event.time));
        count_joins(self.clients.iter().copied().zip(times.clone())) > 0
            || running_back(times).is_some()
    }

    fn order_calls(mut self, parsed: &RecordSet, packer: &mut Packer) -> Option<SessionMap> {
        let coarseness = times::coarseness(&mut self.calls);
        if parsed.words.meanings.drops_duplicates != Some(false) && self.has_repeated_call(packer) {
            return None;
        }
        import::note_coarseness(coarseness, &self.calls, parsed, &mut packer.outline);

        let sessions = calls::order_calls(&mut self.calls, false, &mut packer.outline);
        for (place, kind) in calls::order_events(&self.calls) {
            let call = &self.calls[place as usize];
            let event = self.events_of(call)[usize::from(kind != Kind::Invoke)];
            packer.add(event, small_process(call.process(), parsed)?)?;
        }
        Some(sessions)
    }

    fn events_of(&self, call: &CallSpan) -> [PackedEvent; 2] {
        let first = 2 * call.place as usize;
        [self.events[first], self.events[first + 1]]
    }

    /// The calls are sorted by their times and clients.
    fn has_repeated_call(&self, packer: &Packer) -> bool {
        let moment_of = |call: &CallSpan| (call.begin, call.end, call.client);
        let content_of = |call| self.events_of(call).map(|event| packer.content_of(&event));

        let mut moments = self
            .calls
            .chunk_by(|one, next| moment_of(one) == moment_of(next));
        moments.any(|calls| {
            calls.len() > 1 && BTreeSet::from_iter(calls.iter().map(content_of)).len() < calls.len()
        })
    }
}

/// The process as [`import::number_names`] leaves it. `None` if clients have both names and numbers.
fn small_process(process: u64, parsed: &RecordSet) -> Option<Process> {
    let first = if parsed.clients.is_empty() {
        0
    } else {
        FIRST_NAMED
    };
    process.checked_sub(first).map(Process::Client)
}
