//! Orders a log that has one line for each start, and one for each end.
//!
//! The order of its lines is real if it has Jepsen's `:index`, if it has no times, or if its user says so.
//! Any other log may have been buffered, joined or sorted, so its times decide.
//!
//! The user is asked for `--order` if the verdict depends on one of these:
//!
//! - Only the order of lines with equal times shows a violation.
//! - Only the times show one, and the clients' lines are interleaved. Their clocks may differ.
//! - The time of one client jumps back.
//! - An `index` runs through logs that seem to be joined.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Evidence, RealOrder, SessionMap, Ties, note_coarseness, order_calls, order_events};
use crate::formats::calls::CallSpan;
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;
use crate::formats::times::{RawTime, event_time};
use crate::{Choice, History, Kind, Question};

const BY_LINES: Choice = Choice::Order(RealOrder::Lines);
const BY_TIMES: Choice = Choice::Order(RealOrder::Times);

/// The facts that decide the position of an event.
#[derive(Clone, Copy)]
pub(in crate::formats) struct Mark {
    pub time: u64,
    /// The client; `None` for the nemesis.
    pub client: Option<u64>,
    pub kind: Kind,
}

impl Mark {
    pub(in crate::formats) fn of(record: &OpRecord) -> Mark {
        Mark {
            time: event_time(record.begin),
            client: record.client_number(),
            kind: record.event_kind(),
        }
    }
}

/// The events of a log, in the order of its lines.
pub(in crate::formats) struct EventLog<'a> {
    pub count: usize,
    pub mark_at: &'a dyn Fn(usize) -> Mark,
    /// True if some event of a client has no time.
    pub lacks_times: bool,
}

/// The order that was chosen for the events of a log.
#[derive(Default)]
pub(in crate::formats) struct Arrangement {
    /// The position in the file of each event. It is empty if the lines are in order.
    pub positions: Vec<u32>,
    /// The process of each event, if clients had to be split.
    processes: Option<(Vec<u64>, SessionMap)>,
    /// The first event that is earlier than the previous one of its client. Either the clock or the order of
    /// the lines is wrong then, and only the user knows which.
    pub step_back: Option<usize>,
}

impl Arrangement {
    pub(in crate::formats) fn process_at(&self, at: usize) -> Option<u64> {
        self.processes.as_ref().map(|(processes, _)| processes[at])
    }

    pub(in crate::formats) fn into_sessions(self) -> Option<SessionMap> {
        self.processes.map(|(_, sessions)| sessions)
    }

    /// Moves the events to their positions in place, by following the cycles of the permutation.
    pub(in crate::formats) fn apply<T>(&self, events: &mut [T]) {
        let mut is_placed = vec![false; self.positions.len()];
        for first in 0..self.positions.len() {
            let mut at = first;
            while !std::mem::replace(&mut is_placed[at], true)
                && self.positions[at] as usize != first
            {
                events.swap(at, self.positions[at] as usize);
                at = self.positions[at] as usize;
            }
        }
    }
}

impl EventLog<'_> {
    /// Decides the order of the events, and adds questions if the log leaves it open. `evidence` is
    /// what is known about the order apart from the times, such as the order that the user has
    /// `declared` with `--order`.
    pub(in crate::formats) fn arrange(
        &self,
        evidence: &Evidence,
        history: &mut History,
    ) -> Arrangement {
        let mut arrangement = Arrangement::default();
        let is_declared = evidence.declared.is_some();
        if evidence.declared == Some(RealOrder::Lines) {
            return arrangement;
        }

        let times = self
            .marks()
            .filter(|it| it.client.is_some())
            .map(|it| it.time);
        // Jepsen's index gives the order, unless logs seem to have been joined.
        if evidence.is_indexed && !is_declared {
            if !self.lacks_times && !times.is_sorted() && self.count_joins() > 0 {
                let topic = "whether `index` counts the events as they happened (file), or the lines of joined logs (time)";
                history.ask(Question::new(topic, [BY_LINES, BY_TIMES]));
            }
            return arrangement;
        }
        // Without usable times, only the lines give an order.
        if self.lacks_times || times.clone().all(|time| time == 0) {
            if evidence.has_several_files {
                let topic = "whether each file began after the one before: they have no times";
                // This question and the next matter only for an invalid verdict (`false`), and may
                // have answers that cannot be tried (`true`).
                history.ask(Question::new(topic, [BY_LINES]).limited_to(false, true));
            } else if !times.filter(|time| *time > 0).is_sorted() {
                let topic = "whether the order of the lines is real: some have no time, and other times go back";
                history.ask(Question::new(topic, [BY_LINES]).limited_to(false, true));
            }
            return arrangement;
        }

        // Otherwise the times decide.
        let is_sorted = times.is_sorted();
        let step_back = if is_sorted {
            None
        } else {
            self.find_step_back()
        };
        if step_back.is_some() && !is_declared {
            arrangement.step_back = step_back;
            return arrangement;
        }
        if !is_sorted {
            self.note_sorting(is_declared, history);
            arrangement.positions = (0..self.count as u32).collect();
            arrangement
                .positions
                .sort_unstable_by_key(|at| ((self.mark_at)(*at as usize).time, *at));
        }

        // A *tie* is a start and another client's end with the same time. Without ties, sorting by
        // time gives the only order. With ties, it gives one possible order.
        let has_ties = step_back.is_some()
            || self.has_ties(&arrangement.positions)
            || evidence.has_mixed_resolutions();
        if !has_ties {
            return arrangement;
        }
        // If the caller accepts a guess, keep that order, and note in `open_order` that it is not
        // proved.
        if step_back.is_none() && evidence.ties() == Ties::Guessed {
            history.open_order.is_guessed = true;
        } else if let Some(arranged) = self.arrange_as_calls(evidence, history) {
            // Events that form no calls are refused later, with their lines.
            arrangement = arranged;
        }

        if is_sorted && !is_declared {
            let topic = "whether events with equal times happened in the order of their lines (file), \
                                 or may have had any order (time)";
            let question = Question::new(topic, [BY_LINES, BY_TIMES]);
            // Store the question twice: with its answers as flags for reports, and in its typed
            // form.
            history.open_order.doubt_about_lines = Some((&question).into());
            history.open_order.about_lines = Some(question);
        }
        arrangement
    }

    fn marks(&self) -> impl Iterator<Item = Mark> + Clone {
        (0..self.count).map(self.mark_at)
    }

    fn find_step_back(&self) -> Option<usize> {
        let mut latest = FxHashMap::default();
        self.marks()
            .position(|it| it.client.is_some() && latest.insert(it.client, it.time) > Some(it.time))
    }

    fn note_sorting(&self, is_declared: bool, history: &mut History) {
        let joins = self.count_joins();
        if joins > 0 {
            history.add_note(format!(
                "the file joins {} logs, each of which begins before the previous one ends; they were \
                 sorted by time",
                joins + 1
            ));
            return;
        }

        history
            .add_note("the lines are not in the order of their times, so they were sorted by time");
        if !is_declared {
            let topic = "whether the clients' clocks agree (time), or the order of the lines is real (file)";
            let mut question = Question::new(topic, [BY_TIMES, BY_LINES]);
            if !self.may_be_written_at_once() {
                question = question.limited_to(false, false);
            }
            history.ask(question);
        }
    }

    /// Returns true if each line may have been written before its client next read the clock. Only
    /// then can the lines show a violation that the times hide; otherwise they were buffered.
    fn may_be_written_at_once(&self) -> bool {
        let (mut latest, mut before_last_line) = (0, FxHashMap::default());
        self.marks().filter(|it| it.client.is_some()).all(|it| {
            latest = it.time.max(latest);
            // The client's time must not be before any time that the file had at the client's
            // previous line.
            before_last_line.insert(it.client, latest) <= Some(it.time)
        })
    }

    /// Counts the places where a new log begins, by the client and the time of each event.
    ///
    /// A file from one clock has no such place, although published ones run back by up to a
    /// millisecond here and there. Where logs were joined, every client appears in only one of
    /// them, and the next log begins far before the end of the previous one.
    fn count_joins(&self) -> usize {
        let events = self
            .marks()
            .filter_map(|it| Some((it.client?, RawTime::from(it.time))));
        let mut last = FxHashMap::default();
        for (place, (client, _)) in events.clone().enumerate() {
            last.insert(client, place);
        }

        // For the current log: the last position of any of its clients, and its first and last
        // times.
        let (mut until, mut begun, mut ended) = (0, RawTime::MAX, 0);
        let mut joined = 0;
        for (place, (client, time)) in events.enumerate() {
            let back = ended - time;
            // A smaller step back comes from several threads that read one clock.
            if place > until && back > 0 && back >= (ended - begun) / 2 {
                joined += 1;
                (begun, ended) = (RawTime::MAX, 0);
            }
            (begun, ended) = (begun.min(time), ended.max(time));
            until = until.max(last.get(&client).copied().unwrap_or(0));
        }
        joined
    }

    fn has_ties(&self, positions: &[u32]) -> bool {
        let mut ties = TieFinder::default();
        (0..self.count).any(|at| {
            let position = positions.get(at).map_or(at, |it| *it as usize);
            let Mark { time, client, kind } = (self.mark_at)(position);
            client.is_some_and(|client| ties.is_tie(time, client, kind))
        })
    }

    /// Pairs the events into calls, and orders those like whole operations. Returns `None` if they
    /// do not pair.
    fn arrange_as_calls(&self, evidence: &Evidence, history: &mut History) -> Option<Arrangement> {
        let (mut calls, ends) = self.pair_up()?;
        note_coarseness(&mut calls, history);
        let sessions = order_calls(&mut calls, evidence, history);

        let mut events = Vec::with_capacity(self.count);
        for (place, kind) in order_events(&calls) {
            let call = &calls[place as usize];
            let position = match kind {
                Kind::Invoke => call.place,
                _ => ends[call.place as usize],
            };
            events.push((call.time_of(kind), position, call.process()));
        }
        let faults = self.marks().zip(0..).filter(|(it, _)| it.client.is_none());
        events.extend(faults.map(|(it, position)| (it.time, position, 0)));
        events.sort_by_key(|(time, ..)| *time);

        let (positions, processes) = events
            .into_iter()
            .map(|(_, position, process)| (position, process))
            .unzip();
        Some(Arrangement {
            positions,
            processes: Some((processes, sessions)),
            step_back: None,
        })
    }

    /// Pairs the events into calls. Also returns, at the position of each start, the position of
    /// its end.
    fn pair_up(&self) -> Option<(Vec<CallSpan>, Vec<u32>)> {
        let mut calls: Vec<CallSpan> = Vec::new();
        let mut ends = vec![0; self.count];
        let mut open = FxHashMap::default();
        for (Mark { time, client, kind }, place) in self.marks().zip(0..) {
            if client.is_none() {
                continue;
            }
            if kind == Kind::Invoke {
                if open.insert(client, calls.len()).is_some() {
                    return None;
                }
                calls.push(CallSpan {
                    begin: time,
                    end: None,
                    client,
                    outcome: Kind::Info,
                    // `order_calls` sets these two fields for calls that begin in the tick in which
                    // the previous call has ended.
                    takes_turn: false,
                    turn_rank: 0,
                    place,
                });
                continue;
            }

            let call = &mut calls[open.remove(&client)?];
            if time < call.begin {
                return None;
            }
            (call.end, call.outcome) = (Some(time), kind);
            ends[call.place as usize] = place;
        }
        Some((calls, ends))
    }
}

/// Finds a start that follows the end of another client in the same tick.
#[derive(Default)]
pub(crate) struct TieFinder {
    time: u64,
    /// The first client with an end in this tick.
    ended: Option<u64>,
    have_others_ended: bool,
}

impl TieFinder {
    /// Returns true if this event is such a start. Events must arrive in the order of their times.
    pub(crate) fn is_tie(&mut self, time: u64, client: u64, kind: Kind) -> bool {
        if time != self.time {
            *self = TieFinder {
                time,
                ..TieFinder::default()
            };
        }
        let follows_other = self.have_others_ended || self.ended.is_some_and(|it| it != client);
        if kind == Kind::Invoke {
            return follows_other;
        }

        self.have_others_ended = follows_other;
        self.ended.get_or_insert(client);
        false
    }
}

/// Sorts records by time if the order of their lines does not even pair each start with its end.
pub(in crate::formats) fn sort_mixed_lines(records: &mut [OpRecord]) -> ParseResult<()> {
    let log = EventLog {
        count: records.len(),
        mark_at: &|at| Mark::of(&records[at]),
        lacks_times: records.iter().any(|it| it.begin.is_none()),
    };
    if log.lacks_times || log.find_step_back().is_none() || log.pair_up().is_some() {
        return Ok(());
    }

    // Viewers of logs export the newest line first.
    if records.iter().rev().is_sorted_by_key(|it| it.begin) {
        records.reverse();
        return Ok(());
    }

    let mut seen = FxHashSet::default();
    let mut of_clients = records.iter().filter(|it| !it.is_nemesis());
    if let Some(twin) = of_clients.find(|it| !seen.insert((it.client, it.begin))) {
        return Err(twin.place.expected(
            "the lines of each client in their order, or finer times: this one has the time of another, so \
             it is unclear which start belongs to which end",
        ));
    }
    records.sort_by_key(|it| it.begin);
    Ok(())
}
