//! Packed events whose order and processes depend on the whole file.

use crate::formats::calls::{self, CallSpan};
use crate::formats::fields::{FIRST_NAMED, OpRecord, RecordPart, RecordSet};
use crate::formats::import;
use crate::formats::order::events::{EventLog, Mark};
use crate::formats::order::{self, SessionMap, Sessions};
use crate::formats::times::event_time;
use crate::packed::{EventParts, PackedEvent, Packer};
use crate::{Kind, Process, Value};

/// Stands for the nemesis in the `process` of a pending event.
const NEMESIS: u32 = u32::MAX;

#[derive(Default)]
pub(super) struct PendingEvents {
    /// In the order of the file. A whole operation has two. Any other has its client as its process,
    /// without [`FIRST_NAMED`].
    events: Vec<PackedEvent>,
    has_numbered_client: bool,
    has_named_client: bool,
    lacks_times: bool,
    /// If records are whole operations, their times.
    calls: Vec<CallSpan>,
}

impl PendingEvents {
    /// The memory that it takes to put them in order, which copies the events of whole operations.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.events) + self.calls.len() * size_of::<(CallSpan, [PackedEvent; 2])>()
    }

    pub(super) fn add_fault(&mut self, record: OpRecord, packer: &mut Packer) {
        let source = record.source();
        packer.sources_mut().push(source);
        let mut event = import::to_event(record);
        event.index = self.events.len() as u64;
        let mut placeholder = packer.pack_fault(event, source);
        placeholder.process = NEMESIS;
        self.events.push(placeholder);
    }

    pub(super) fn add(&mut self, record: &OpRecord, packer: &mut Packer) -> Option<()> {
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
        let small = client.checked_sub(FIRST_NAMED).unwrap_or(client);
        event.process = small.try_into().ok().filter(|it| *it != NEMESIS)?;
        self.events.push(event);
        self.lacks_times |= record.begin.is_none();
        Some(())
    }

    /// Makes them the history of `packer`.
    pub(super) fn put_in_order(self, parsed: &RecordSet, packer: &mut Packer) -> Option<()> {
        // Clients with names get small numbers, unless others have those.
        let first = match (
            self.has_numbered_client,
            self.has_named_client,
            parsed.clients.is_empty(),
        ) {
            (_, false, true) => 0,
            (false, _, false) => FIRST_NAMED,
            _ => return None,
        };

        let sessions = if parsed.decisions.are_whole {
            self.order_calls(first, parsed, packer)?
        } else {
            self.order_events(first, parsed, packer)?
        };
        import::name_processes(&mut packer.outline, &parsed.clients, &sessions);
        Some(())
    }

    fn order_events(
        mut self,
        first: u64,
        parsed: &RecordSet,
        packer: &mut Packer,
    ) -> Option<SessionMap> {
        let mark_of = |event: &PackedEvent| Mark {
            time: event.time,
            client: client_of(event).map(|it| first + it),
            kind: event.kind,
        };
        let log = EventLog {
            count: self.events.len(),
            mark_at: &|at| mark_of(&self.events[at]),
            lacks_times: self.lacks_times,
        };
        let mut arrangement = log.arrange(&parsed.evidence(), &mut packer.outline);
        if arrangement.step_back.is_some() {
            return None;
        }
        arrangement.apply(&mut self.events);

        // The faults are in the outline, with their positions in the file.
        if !arrangement.positions.is_empty() {
            packer.outline.order_by_time();
            let places = self
                .events
                .iter()
                .zip(0..)
                .filter(|(it, _)| it.process == NEMESIS);
            for (fault, (_, index)) in packer.outline.events.iter_mut().zip(places) {
                fault.index = index;
            }
        }

        packer.sources_mut().order = std::mem::take(&mut arrangement.positions);

        let mut sessions = Sessions::new(self.events.iter().filter_map(|it| mark_of(it).client));
        packer.add_all(self.events, |at, event| {
            let Some(client) = mark_of(event).client else {
                return Process::Nemesis;
            };
            let process = arrangement
                .process_at(at)
                .unwrap_or_else(|| sessions.process_of(client, event.kind));
            Process::Client(process - first)
        })?;
        Some(
            arrangement
                .into_sessions()
                .unwrap_or_else(|| sessions.finish(&mut packer.outline)),
        )
    }

    fn order_calls(
        mut self,
        first: u64,
        parsed: &RecordSet,
        packer: &mut Packer,
    ) -> Option<SessionMap> {
        order::note_coarseness(&mut self.calls, &mut packer.outline);
        let drops_duplicates = parsed.words.meanings.drops_duplicates;
        if drops_duplicates != Some(false)
            && let Some(repeat) = self.first_repeated_call(packer)
        {
            // Packed calls have lost their durations and ids, which may tell them apart.
            let is_instant = repeat.end == Some(repeat.begin);
            if drops_duplicates.is_some() || !is_instant || parsed.request.is_some() {
                return None;
            }
            let line = packer.sources_mut().of_event(repeat.place).line;
            let line = packer.outline.files.describe(line as usize);
            packer.outline.ask(import::ask_about_repeat(&line, true));
        }

        let sessions = order::order_calls(&mut self.calls, &parsed.evidence(), &mut packer.outline);
        for (place, kind) in order::order_events(&self.calls) {
            let call = &self.calls[place as usize];
            let mut event = self.events_of(call)[usize::from(kind != Kind::Invoke)];
            event.time = call.time_of(kind);
            packer.sources_mut().order.push(call.place);
            packer.add(event, Process::Client(call.process() - first))?;
        }
        Some(sessions)
    }

    fn events_of(&self, call: &CallSpan) -> [PackedEvent; 2] {
        let first = 2 * call.place as usize;
        [self.events[first], self.events[first + 1]]
    }

    /// The first in the file. The calls are sorted by their times and clients.
    fn first_repeated_call(&self, packer: &Packer) -> Option<CallSpan> {
        let moment_of = |call: &CallSpan| (call.begin, call.end, call.client);
        let content_of = |call| self.events_of(call).map(|event| packer.content_of(&event));

        let (mut first, mut contents) = (None::<&CallSpan>, Vec::new());
        for calls in self
            .calls
            .chunk_by(|one, next| moment_of(one) == moment_of(next))
        {
            let earlier = calls
                .iter()
                .filter(|it| first.is_none_or(|first| it.place < first.place));
            contents.clear();
            contents.extend(earlier.map(|it| (content_of(it), it)));
            contents.sort_unstable_by(|one, other| {
                (&one.0, one.1.place).cmp(&(&other.0, other.1.place))
            });

            let repeats = contents.windows(2).filter(|both| both[0].0 == both[1].0);
            first = repeats
                .map(|both| both[1].1)
                .min_by_key(|it| it.place)
                .or(first);
        }
        first.copied()
    }
}

fn client_of(event: &PackedEvent) -> Option<u64> {
    match event.process {
        NEMESIS => None,
        client => Some(client.into()),
    }
}
