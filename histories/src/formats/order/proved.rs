//! Removes order that a log does not prove from a history that has been read already.
//!
//! The import may guess the order of calls with equal times. A violation in such a history may be
//! due to the guess. A short log is then read again, but for a long log, a part of its history is
//! reordered here. Likewise, a violation may be due to a line that was collected twice, so such
//! calls can be made optional.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Evidence, Ties, order_calls, order_events};
use crate::formats::calls::CallSpan;
use crate::objects::is_query;
use crate::{Choice, Event, History, HistoryError, Kind, Outcome, Process};

impl History {
    /// Returns the same calls as [`Ties::Proved`] orders them, if each process is known to be a
    /// session. Calls with equal times then overlap. The `favoured` process keeps its order in
    /// every tick, which is still certain, and may be needed to show the violation.
    ///
    /// # Errors
    ///
    /// If invocations and completions do not match.
    pub fn in_proved_order(mut self, favoured: Option<u64>) -> Result<History, HistoryError> {
        let pairs = self.pairs()?;
        let (events, sources) = self.take_events();
        let mut calls = Vec::from_iter(pairs.iter().zip(0..).map(|(pair, place)| {
            let (begin, end) = (
                &events[pair.invoked as usize],
                pair.completed.map(|it| &events[it as usize]),
            );
            CallSpan {
                begin: begin.time,
                end: end.map(|it| it.time),
                client: number_of(begin),
                outcome: end.map_or(Kind::Info, |it| it.kind),
                // `order_calls` sets these two fields for calls that begin in the tick in which the
                // previous call has ended.
                takes_turn: false,
                turn_rank: 0,
                place,
            }
        }));

        // This may be only a part of the history, without the processes above `last`. Forget their
        // sessions, because new processes may reuse their numbers.
        let last = calls.iter().filter_map(|it| it.client).max();
        self.sessions.retain(|process, _| Some(*process) <= last);
        let evidence = Evidence {
            ties: Some(Ties::Proved),
            favoured_client: favoured,
            ..Evidence::default()
        };
        // A process may be split. Each `added` process gets the name of `own`, from which it came.
        for (added, own) in order_calls(&mut calls, &evidence, &mut self) {
            let name = self.clients.get(&own).cloned().unwrap_or(own.to_string());
            self.clients.insert(added, name);
        }

        for (place, kind) in order_events(&calls) {
            let call = &calls[place as usize];
            let pair = pairs[call.place as usize];
            let at = if kind == Kind::Invoke {
                Some(pair.invoked)
            } else {
                pair.completed
            };
            if let Some(at) = at.map(|it| it as usize) {
                let process = Process::Client(call.process());
                self.push(
                    Event {
                        process,
                        ..events[at].clone()
                    },
                    sources[at],
                );
            }
        }
        for (fault, source) in events.into_iter().zip(sources) {
            if fault.process == Process::Nemesis {
                self.push(fault, source);
            }
        }
        self.order_by_time();
        Ok(self)
    }

    /// Returns a copy in which each call that may repeat another line is optional. If the copy is
    /// invalid, so is the log, whether such lines are kept or dropped.
    pub fn with_optional_repeats(&self) -> Option<History> {
        let calls = self.operations().ok()?;
        let mut unused_process = calls.iter().map(|it| it.process).max()?;

        let (mut seen, mut removed) = (FxHashSet::default(), FxHashSet::default());
        let mut left_open = FxHashMap::default();
        for call in calls {
            let origin = self.origin(call.invoked, call.completed)?;
            let name = self.clients.get(&call.process).cloned();
            let client = name.unwrap_or(call.process.to_string());
            let has_no_effect = is_query(&call.f) || call.outcome == Outcome::Fail;
            let content = (
                call.f,
                call.key,
                call.argument,
                format!("{:?}", call.outcome),
            );
            if seen.insert((client, origin.start, origin.end, content)) {
                continue;
            }

            // An update that never ends may take effect or not. It needs a process of its own.
            removed.extend(call.completed);
            if has_no_effect {
                removed.insert(call.invoked);
            } else {
                unused_process = unused_process.checked_add(1)?;
                left_open.insert(call.invoked, Process::Client(unused_process));
            }
        }

        let mut rest = self.clone();
        for event in &mut rest.events {
            if let Some(own) = left_open.get(&event.index) {
                event.process = *own;
            }
        }
        rest.retain_events(|it| !removed.contains(&it.index));
        rest.order_by_time();
        Some(rest)
    }

    /// Withdraws the question about repeated lines, once it is known that no answer changes the
    /// verdict.
    pub fn settle_repeated_lines(&mut self) {
        let keep = Choice::DropsRepeats(false);
        // `asked` has the questions in their typed form, and `questions` with their answers as
        // flags.
        self.asked
            .retain(|it| it.answers.first() != Some(&keep.clone().into()));
        self.questions
            .retain(|it| it.answers.first() != Some(&keep.to_string()));
    }
}

fn number_of(event: &Event) -> Option<u64> {
    match event.process {
        Process::Client(number) => Some(number),
        Process::Nemesis => None,
    }
}
