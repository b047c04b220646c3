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
//! A packed event has only 32 bits for its client. But clients that the file calls by a name are
//! numbered from [`FIRST_NAMED`], which needs more. So this *offset* is subtracted for packing, and
//! added again for ordering. That works only if all clients have names, or none has.
//!
//! The *outline* is the rest of the history: its header, notes and faults. A *session* is a
//! sequence of one client's operations that becomes one process. As in the parent module, `None`
//! means that the file must be read again without batches, with all records in memory.

use crate::formats::calls::{self, CallSpan};
use crate::formats::fields::{FIRST_NAMED, OpRecord, RecordPart, RecordSet};
use crate::formats::import;
use crate::formats::order::events::{EventLog, Mark};
use crate::formats::order::{self, SessionMap, Sessions};
use crate::formats::times::event_time;
use crate::packed::{EventParts, PackedEvent, Packer};
use crate::{Kind, Process, Value};

/// The `process` of a pending event of the nemesis.
const NEMESIS: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct PendingEvents {
    /// The events, in the order of the file. A whole operation has two.
    ///
    /// In a file of single events, each holds its client in the field `process`, without the
    /// offset.
    events: Vec<PackedEvent>,
    /// True if the file calls some client by a number.
    has_numbered_client: bool,
    /// True if the file calls some client by a name.
    has_named_client: bool,
    /// True if some single event has no time.
    lacks_times: bool,
    /// The times of the operations, if each record is a whole operation. A call's `place` is its
    /// position in the file, which stays the same when the calls are sorted.
    calls: Vec<CallSpan>,
}

impl PendingEvents {
    /// Returns the memory needed to put the events in order. Single events are ordered in place,
    /// but those of whole operations are copied, and so count twice.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.events) + self.calls.len() * size_of::<(CallSpan, [PackedEvent; 2])>()
    }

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
        self.has_numbered_client |= client < FIRST_NAMED;
        self.has_named_client |= client >= FIRST_NAMED;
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
        // Without their offset, named clients have small numbers, which may clash with those of
        // numbered clients. So give up on a file with both. `parsed.clients` has the names.
        let file_has_names = !parsed.clients.is_empty();
        let offset = if !file_has_names && !self.has_named_client {
            0
        } else if file_has_names && !self.has_numbered_client {
            FIRST_NAMED
        } else {
            return None;
        };

        let sessions = if parsed.decisions.are_whole {
            self.order_calls(offset, parsed, packer)?
        } else {
            self.order_single_events(offset, parsed, packer)?
        };
        import::name_processes(&mut packer.outline, &parsed.clients, &sessions);
        Some(())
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

        // `positions` has the old position of each event, and is empty if none has moved. The
        // faults in the outline still have their old positions, so give them the new ones.
        if !arrangement.positions.is_empty() {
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

        packer.sources_mut().order = std::mem::take(&mut arrangement.positions);

        let mut sessions = Sessions::new(self.events.iter().filter_map(|it| mark_of(it).client));
        packer.add_all(self.events, |at, event| {
            let Some(client) = mark_of(event).client else {
                return Process::Nemesis;
            };
            // For some logs, `arrange` pairs the events into calls and orders those. It has then
            // chosen the processes too.
            let process = arrangement
                .process_at(at)
                .unwrap_or_else(|| sessions.process_of(client, event.kind));
            Process::Client(process - offset)
        })?;
        Some(
            arrangement
                .into_sessions()
                .unwrap_or_else(|| sessions.finish(&mut packer.outline)),
        )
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

    /// Returns the invocation and the completion of a whole operation.
    fn events_of(&self, call: &CallSpan) -> [PackedEvent; 2] {
        let first = 2 * call.place as usize;
        [self.events[first], self.events[first + 1]]
    }

    /// Handles the calls that repeat an earlier line, which may have been collected twice. The
    /// user's choice is in `drops_duplicates`: `Some(true)` drops them, and `Some(false)` keeps
    /// them. `None` keeps them too, and adds a question for the user to the history.
    fn handle_repeats(
        &mut self,
        is_coarse: bool,
        parsed: &RecordSet,
        packer: &mut Packer,
    ) -> Option<()> {
        let drops_duplicates = parsed.words.meanings.drops_duplicates;
        if drops_duplicates == Some(false) {
            return Some(());
        }
        let mut repeats = self.find_repeats(parsed, packer);
        repeats.sort_unstable_by_key(|it| it.place);
        let Some(first) = repeats.first() else {
            return Some(());
        };

        // `parsed.request` is set if the file has a field with the ids of requests. Packed calls
        // have lost their ids, which may tell them apart.
        if parsed.request.is_some() {
            return None;
        }
        if drops_duplicates == Some(true) {
            let is_repeat = |call: &CallSpan| {
                repeats
                    .binary_search_by_key(&call.place, |it| it.place)
                    .is_ok()
            };
            self.calls.retain(|it| !is_repeat(it));
            return Some(());
        }

        let is_common = |call| {
            let f = packer.function_of(&self.events_of(call)[0]);
            import::is_common_repeat(f, call, parsed.decisions.slack)
        };
        // Two real calls can easily have equal lines if the clock is coarse, or if the calls are
        // reads or too quick for the clock. The repeats are then harmless, and the user is asked
        // about them only if the history is invalid.
        let is_harmless = is_coarse || repeats.iter().all(is_common);
        let line = packer.sources_mut().of_event(first.place).line;
        let line = packer.outline.files.describe(line as usize);
        packer
            .outline
            .ask(import::ask_about_repeat(&line, is_harmless));
        Some(())
    }

    /// Returns the calls that repeat an earlier line. The calls must be sorted by their times and
    /// clients.
    fn find_repeats(&self, parsed: &RecordSet, packer: &Packer) -> Vec<CallSpan> {
        let moment_of = |call: &CallSpan| (call.begin, call.end, call.client);
        let content_of = |call: &CallSpan| {
            let record = packer.sources().of_event(call.place).record;
            let events = self.events_of(call).map(|event| packer.content_of(&event));
            (events, parsed.written_duration(record))
        };

        let (mut repeats, mut contents) = (Vec::new(), Vec::new());
        let moments = self
            .calls
            .chunk_by(|one, next| moment_of(one) == moment_of(next));
        for calls in moments.filter(|it| it.len() > 1) {
            contents.clear();
            contents.extend(calls.iter().map(|it| (content_of(it), it)));
            contents.sort_unstable_by(|(content, call), (other_content, other_call)| {
                (content, call.place).cmp(&(other_content, other_call.place))
            });

            for both in contents.windows(2) {
                let ((earlier_content, _), (content, call)) = (&both[0], &both[1]);
                if content == earlier_content {
                    repeats.push(**call);
                }
            }
        }
        repeats
    }
}

fn client_of(event: &PackedEvent) -> Option<u64> {
    match event.process {
        NEMESIS => None,
        client => Some(client.into()),
    }
}
