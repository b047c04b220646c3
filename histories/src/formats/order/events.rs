//! Orders an imported log that has one line for each start of a call, and one for each end.
//!
//! Such a log has two orders, that of its lines and that of its times, and they may disagree. The
//! lines may have been buffered, joined or sorted, and the clocks may differ. `EventLog::arrange`
//! takes the first case that applies:
//!
//! | case | order | question to the user |
//! |---|---|---|
//! | 1. the user has passed `--order file` | lines | |
//! | 2. the log has Jepsen's `:index` | lines | if it seems to be several logs, joined and renumbered |
//! | 3. some times are missing | lines | if it has several files, or the other times go back |
//! | 4. the time of one client jumps back | lines | always, by the caller |
//! | 5. any other log | times | if the order of the lines may be the real one |
//!
//! `--order time` skips cases 2 and 4. A *question* has flags for its answers. `tribunal verify`
//! tries them, and asks the user only if the verdict depends on the answer.
//!
//! In case 5, sorting is not enough if there is a *tie*: one client ends a call, and another begins
//! one at the same time. Any sequence puts one of these events first, which the log does not prove.
//! The parent module solves that for whole calls. So the events are paired into calls, and ordered
//! there. This may split a client into several processes, so that its calls can overlap.
//!
//! In this file, a *position* is the index of an event in the order of the lines.
//! `sort_mixed_lines`, at the end, is a separate and earlier step of the import.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Evidence, RealOrder, SessionMap, Ties, note_coarseness, order_calls, order_events};
use crate::formats::calls::CallSpan;
use crate::formats::fields::OpRecord;
use crate::formats::source::ParseResult;
use crate::formats::times::{RawTime, event_time};
use crate::{Choice, History, Kind, Question};

const BY_LINES: Choice = Choice::Order(RealOrder::Lines);
const BY_TIMES: Choice = Choice::Order(RealOrder::Times);

/// An event, reduced to the facts that decide its position.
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
    /// Returns the event at a position below `count`.
    pub mark_at: &'a dyn Fn(usize) -> Mark,
    /// True if some event of a client has no time.
    pub lacks_times: bool,
}

/// The order that was chosen for the events of a log.
#[derive(Default)]
pub(in crate::formats) struct Arrangement {
    /// `positions[i]` is the position in the file of the event that comes `i`-th. It is empty if
    /// the lines stay in their order.
    pub positions: Vec<u32>,
    /// Set if the events were ordered as calls: the process of each event in the new order, and the
    /// client of each process that was added.
    processes: Option<(Vec<u64>, SessionMap)>,
    /// The first event that is earlier than the previous one of its client. Either the clock or the
    /// order of the lines is wrong then, and only the user knows which.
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
    /// Decides the order of the events, by the cases in the header. `evidence` is what is known
    /// about the order apart from the times.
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
        // Case 2: Jepsen's index counts the events as they happen.
        if evidence.is_indexed && !is_declared {
            if !self.lacks_times && !times.is_sorted() && self.count_joins() > 0 {
                let topic = "whether `index` counts the events as they happened (file), or the lines of joined logs (time)";
                history.ask(Question::new(topic, [BY_LINES, BY_TIMES]));
            }
            return arrangement;
        }

        // Case 3: without usable times, only the lines give an order.
        if self.lacks_times || times.clone().all(|time| time == 0) {
            // If that order is not real, it may cause a false violation.
            if evidence.has_several_files {
                let topic = "whether each file began after the one before: they have no times";
                ask_to_confirm_lines(topic, history);
            } else if !times.filter(|time| *time > 0).is_sorted() {
                let topic = "whether the order of the lines is real: some have no time, and other times go back";
                ask_to_confirm_lines(topic, history);
            }
            return arrangement;
        }

        // Case 4: a client's time jumps back.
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

        // Case 5: the times decide.
        if !is_sorted {
            self.note_sorting(is_declared, history);
            arrangement.positions = (0..self.count as u32).collect();
            arrangement
                .positions
                .sort_unstable_by_key(|at| ((self.mark_at)(*at as usize).time, *at));
        }

        // The sorted order is not certain in three cases:
        //
        // - After a step back, sorting may have mixed up a client's starts and ends.
        // - There are ties.
        // - Some clients' times have fewer digits than others, so 5 may be later than 5.3.
        let is_order_open = step_back.is_some()
            || self.has_ties(&arrangement.positions)
            || evidence.has_mixed_resolutions();
        if !is_order_open {
            return arrangement;
        }

        // `verify` first asks for any plausible order (`Ties::Guessed`), and the sorted order will
        // do. `is_guessed` tells it that a violation may be due to the guess. It then reads the
        // file again, without guessing.
        if step_back.is_none() && evidence.ties() == Ties::Guessed {
            history.open_order.is_guessed = true;
        } else if let Some(arranged) = self.arrange_as_calls(evidence, history) {
            arrangement = arranged;
        }

        // Lines that are sorted by time may also have the real order within each tie.
        if is_sorted && !is_declared {
            let topic = "whether events with equal times happened in the order of their lines (file), \
                                 or may have had any order (time)";
            let question = Question::new(topic, [BY_LINES, BY_TIMES]);
            // `OpenOrder` offers each question in two forms: with its answers as text, and as data.
            history.open_order.doubt_about_lines = Some((&question).into());
            history.open_order.about_lines = Some(question);
        }
        arrangement
    }

    fn marks(&self) -> impl Iterator<Item = Mark> + Clone {
        (0..self.count).map(self.mark_at)
    }

    /// Returns the position of the first event that is earlier than the previous one of its client.
    fn find_step_back(&self) -> Option<usize> {
        let mut latest = FxHashMap::default();
        self.marks()
            .position(|it| it.client.is_some() && latest.insert(it.client, it.time) > Some(it.time))
    }

    /// Tells the user that the lines were sorted by time. Also asks whether their own order is the
    /// real one, unless they are separate logs that were joined.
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
            // Buffered lines are in an arbitrary order, which may show a false violation. So if the
            // history is valid by its times, do not try the order of the lines.
            if self.has_buffered_lines() {
                let (if_valid, is_open_ended) = (false, false);
                question = question.limited_to(if_valid, is_open_ended);
            }
            history.ask(question);
        }
    }

    /// Returns true if the times prove that some line was written late.
    ///
    /// Take the lines `b at 50`, `a at 20`, `a at 30`. The second line follows the first, so it was
    /// written at 50 or later. But `a` had its next event at 30, before that line was written. So
    /// the line must have waited in a buffer.
    fn has_buffered_lines(&self) -> bool {
        let mut latest = 0;
        // For each client, the earliest time at which its previous line can have been written.
        let mut written_at = FxHashMap::default();
        self.marks().filter(|it| it.client.is_some()).any(|it| {
            latest = it.time.max(latest);
            written_at.insert(it.client, latest) > Some(it.time)
        })
    }

    /// Counts the *joins* in a file that concatenates several logs of one test: the positions at
    /// which a further log begins.
    ///
    /// A join has two signs. No client of the previous log appears again, and the time goes
    /// far back. Small steps back may also occur within one log, because several threads read one
    /// clock. Published logs have steps of up to a millisecond.
    fn count_joins(&self) -> usize {
        let events = self
            .marks()
            .filter_map(|it| Some((it.client?, RawTime::from(it.time))));
        let mut last_index_of = FxHashMap::default();
        for (index, (client, _)) in events.clone().enumerate() {
            last_index_of.insert(client, index);
        }

        // The current log extends at least to `log_end`, the last event of any of its clients. Its
        // times so far range from `earliest` to `latest`.
        let mut log_end = 0;
        let (mut earliest, mut latest) = (RawTime::MAX, 0);
        let mut joins = 0;
        for (index, (client, time)) in events.enumerate() {
            // This is negative if the time goes forward.
            let back = latest - time;
            // Logs of one test cover about the same times, so the next one begins near the start of
            // the current one. The time must go back by at least half of the current log's range.
            if index > log_end && back > 0 && back >= (latest - earliest) / 2 {
                joins += 1;
                (earliest, latest) = (RawTime::MAX, 0);
            }
            (earliest, latest) = (earliest.min(time), latest.max(time));
            log_end = log_end.max(last_index_of.get(&client).copied().unwrap_or(0));
        }
        joins
    }

    /// Returns whether the log has a tie. `positions` is its order by time, as in `Arrangement`,
    /// and so is empty if the lines are sorted already.
    fn has_ties(&self, positions: &[u32]) -> bool {
        let mut ties = TieFinder::default();
        (0..self.count).any(|at| {
            let position = positions.get(at).map_or(at, |it| *it as usize);
            let Mark { time, client, kind } = (self.mark_at)(position);
            client.is_some_and(|client| ties.is_tie(time, client, kind))
        })
    }

    /// Pairs the events into calls, and lets the parent module order those. Returns `None` if the
    /// events do not pair. The history is then refused later, with the offending line.
    fn arrange_as_calls(&self, evidence: &Evidence, history: &mut History) -> Option<Arrangement> {
        let (mut calls, ends) = self.pair_up()?;
        // Warn if the clock is so coarse that it orders few calls.
        note_coarseness(&mut calls, history);
        let sessions = order_calls(&mut calls, evidence, history);

        let mut events = Vec::with_capacity(self.count);
        for (call_index, kind) in order_events(&calls) {
            let call = &calls[call_index as usize];
            let position = match kind {
                Kind::Invoke => call.place,
                _ => ends[call.place as usize],
            };
            events.push((call.time_of(kind), position, call.process()));
        }
        // Merge in the events of the nemesis. Their process is never used, so 0 stands in for it.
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

    /// Pairs the events into calls, or returns `None` if they do not pair. The `place` of a call is
    /// the position of its start. The second list has the position of its end at that index.
    fn pair_up(&self) -> Option<(Vec<CallSpan>, Vec<u32>)> {
        let mut calls: Vec<CallSpan> = Vec::new();
        let mut ends = vec![0; self.count];
        let mut open = FxHashMap::default();
        for (Mark { time, client, kind }, position) in self.marks().zip(0..) {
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
                    // `order_calls` fills in these two fields.
                    takes_turn: false,
                    turn_rank: 0,
                    place: position,
                });
                continue;
            }

            let call = &mut calls[open.remove(&client)?];
            if time < call.begin {
                return None;
            }
            (call.end, call.outcome) = (Some(time), kind);
            ends[call.place as usize] = position;
        }
        Some((calls, ends))
    }
}

/// Asks whether the order of the lines is real, but only if the history turns out invalid. There is
/// no other order to try, so the question is open-ended: the verdict stays unknown until the user
/// confirms the lines.
fn ask_to_confirm_lines(topic: &'static str, history: &mut History) {
    let (if_valid, is_open_ended) = (false, true);
    history.ask(Question::new(topic, [BY_LINES]).limited_to(if_valid, is_open_ended));
}

/// Finds a tie: a start that follows another client's end, and has the same time.
#[derive(Default)]
pub(crate) struct TieFinder {
    time: u64,
    /// The first client with an end at this time.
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
/// The record of an event keeps its time in `begin`, even if it is an end.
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

    // Sorting cannot order two events of one client that have the same time.
    let mut client_times = FxHashSet::default();
    let mut of_clients = records.iter().filter(|it| !it.is_nemesis());
    if let Some(ambiguous) = of_clients.find(|it| !client_times.insert((it.client, it.begin))) {
        return Err(ambiguous.place.expected(
            "the lines of each client in their order, or finer times: this one has the time of another, so \
             it is unclear which start belongs to which end",
        ));
    }
    records.sort_by_key(|it| it.begin);
    Ok(())
}
