//! Helps `tribunal verify` to confirm a violation in a long log, without reading the log again.
//!
//! The import makes two assumptions that can cause a false violation. For a short log, `verify`
//! simply reads the file again without them. For a long one, it takes the calls on the broken keys,
//! removes the assumptions here, and checks that small history.
//!
//! **The order of calls with equal times is guessed.** Suppose that the processes `a` and `b` each
//! end a call at time 5, and begin their next at time 5. A sequence of events must put one process
//! first. So it claims that this process's old call precedes the other's new call, which the log
//! does not prove. `in_proved_order` moves both new calls to new processes, so that all four calls
//! overlap.
//!
//! **A line that repeats another counts as a second call.** It may instead have been collected
//! twice. `with_optional_repeats` allows both.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Evidence, order_calls, order_events};
use crate::formats::calls::CallSpan;
use crate::objects::is_query;
use crate::{Choice, Event, History, HistoryError, Kind, Outcome, Pair, Process};

impl History {
    /// Returns the same calls, with only the order that their times prove (`Ties::Proved`). Each
    /// process must be known to make one call at a time, and not to be several threads with one
    /// name.
    ///
    /// A violation may depend on the order of one process's own calls, so the caller may name a
    /// `favoured` process, which is never split. `verify` passes the process that the checker has
    /// blamed. If `a` is favoured in the module's example, the events at time 5 are:
    ///
    /// ```text
    /// begin b's new call, end a's old call, begin a's new call, end b's old call
    /// ```
    ///
    /// The calls of `a` are in sequence, and still overlap both calls of `b`. That works for only
    /// one process: of two, one would have to go first.
    ///
    /// # Errors
    ///
    /// If invocations and completions do not match.
    pub fn in_proved_order(mut self, favoured: Option<u64>) -> Result<History, HistoryError> {
        let pairs = self.pairs()?;
        // The source of an event says where in the file it came from.
        let (events, sources) = self.take_events();
        let mut calls = spans_of(&pairs, &events);
        self.assign_proved_processes(&mut calls, favoured);

        for (call_index, kind) in order_events(&calls) {
            let call = &calls[call_index as usize];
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

        // Merge in the events of the nemesis. The sort is stable, so the clients' events keep their
        // order.
        for (fault, source) in events.into_iter().zip(sources) {
            if fault.process == Process::Nemesis {
                self.push(fault, source);
            }
        }
        self.order_by_time();
        Ok(self)
    }

    /// Gives each call its process in the proved order, and updates the history's maps about
    /// processes.
    fn assign_proved_processes(&mut self, calls: &mut [CallSpan], favoured: Option<u64>) {
        // New processes get the numbers after the highest one in use. If this history is an
        // excerpt, the maps may still have entries for those numbers from the whole log. In
        // `clients`, all are overwritten below. In `sessions`, only some would be, so remove them
        // first.
        let highest = calls.iter().filter_map(|it| it.client).max();
        self.sessions.retain(|process, _| Some(*process) <= highest);

        let added_processes = order_calls(calls, &Evidence::of_sessions(favoured), self);
        // In reports, a new process has the name of the one from which it was split.
        for (added, original) in added_processes {
            let name = self
                .clients
                .get(&original)
                .cloned()
                .unwrap_or(original.to_string());
            self.clients.insert(added, name);
        }
    }

    /// Returns a copy in which each call that may repeat another line is optional. If the copy is
    /// invalid, so is the log, whether such lines are kept or dropped.
    ///
    /// Returns `None` if the history is malformed or empty, if some call has no line in a file, or
    /// if the numbers for new processes run out.
    pub fn with_optional_repeats(&self) -> Option<History> {
        let calls = self.operations().ok()?;
        let mut highest_process = calls.iter().map(|it| it.process).max()?;

        let mut distinct_calls = FxHashSet::default();
        // The indices of the events to drop.
        let mut removed = FxHashSet::default();
        // The new process of each call that loses its completion, by the index of its invocation.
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
            let is_new = distinct_calls.insert((client, origin.start, origin.end, content));
            if is_new {
                continue;
            }

            // This call repeats an earlier one. Drop it if it has no effect. Otherwise drop only
            // its completion: an update that never ends may take effect or not. It then needs a
            // process of its own.
            removed.extend(call.completed);
            if has_no_effect {
                removed.insert(call.invoked);
            } else {
                highest_process = highest_process.checked_add(1)?;
                left_open.insert(call.invoked, Process::Client(highest_process));
            }
        }

        let mut copy = self.clone();
        for event in &mut copy.events {
            if let Some(own) = left_open.get(&event.index) {
                event.process = *own;
            }
        }
        copy.retain_events(|it| !removed.contains(&it.index));
        copy.order_by_time();
        Some(copy)
    }

    /// Withdraws the question whether a repeated line is a second call. The import has added it to
    /// the history for the user. Call this once it is known that no answer changes the verdict.
    pub fn settle_repeated_lines(&mut self) {
        // Questions have no ids. This one is recognised by its first answer, `--repeated-lines
        // keep`.
        let keep = Choice::DropsRepeats(false);
        // The history keeps each question twice: with its answers as data, and as text.
        self.asked
            .retain(|it| it.answers.first() != Some(&keep.clone().into()));
        self.questions
            .retain(|it| it.answers.first() != Some(&keep.to_string()));
    }
}

/// Returns the times of each call. Its `place` is its position in `pairs`.
fn spans_of(pairs: &[Pair], events: &[Event]) -> Vec<CallSpan> {
    let span_of = |(pair, place): (&Pair, u32)| {
        let invocation = &events[pair.invoked as usize];
        let mut call = CallSpan::without_end(invocation.time, number_of(invocation), place);
        if let Some(completed) = pair.completed {
            let completion = &events[completed as usize];
            (call.end, call.outcome) = (Some(completion.time), completion.kind);
        }
        call
    };
    pairs.iter().zip(0..).map(span_of).collect()
}

fn number_of(event: &Event) -> Option<u64> {
    match event.process {
        Process::Client(number) => Some(number),
        Process::Nemesis => None,
    }
}
