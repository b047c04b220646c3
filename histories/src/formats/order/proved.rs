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

use super::{Evidence, Ties, order_calls, order_events};
use crate::formats::calls::CallSpan;
use crate::objects::is_query;
use crate::{Choice, Event, History, HistoryError, Kind, Outcome, Process};

impl History {
    /// Returns the same calls, with only the order that their times prove ([`Ties::Proved`]). Each
    /// process must be known to make one call at a time, and not to be several threads with one
    /// name.
    ///
    /// A violation may depend on the order of one process's own calls, so the `favoured` process is
    /// never split. In the module's example, `a` could keep both its calls, while the new call of
    /// `b` moves and overlaps both. That claims no order between `a` and `b`. It works for only one
    /// process: to keep both, one of them would have to go first.
    ///
    /// # Errors
    ///
    /// If invocations and completions do not match.
    pub fn in_proved_order(mut self, favoured: Option<u64>) -> Result<History, HistoryError> {
        let pairs = self.pairs()?;
        // The source of an event says where in the file it came from.
        let (events, sources) = self.take_events();
        let mut calls = Vec::from_iter(pairs.iter().zip(0..).map(|(pair, pair_index)| {
            let (begin, end) = (
                &events[pair.invoked as usize],
                pair.completed.map(|it| &events[it as usize]),
            );
            CallSpan {
                begin: begin.time,
                end: end.map(|it| it.time),
                client: number_of(begin),
                outcome: end.map_or(Kind::Info, |it| it.kind),
                // `order_calls` fills in these two fields.
                takes_turn: false,
                turn_rank: 0,
                place: pair_index,
            }
        }));

        // `order_calls` gives its new processes the numbers after the highest one in use. This
        // history may be an excerpt, so the whole log may have used those numbers already. They
        // would then have stale entries in `sessions`, which says from which process each was
        // split.
        let highest = calls.iter().filter_map(|it| it.client).max();
        self.sessions.retain(|process, _| Some(*process) <= highest);

        let evidence = Evidence {
            ties: Some(Ties::Proved),
            favoured_client: favoured,
            ..Evidence::default()
        };
        let added_processes = order_calls(&mut calls, &evidence, &mut self);
        // In reports, a new process has the name of the one from which it was split.
        for (added, original) in added_processes {
            let name = self
                .clients
                .get(&original)
                .cloned()
                .unwrap_or(original.to_string());
            self.clients.insert(added, name);
        }

        // Rebuild the events in the new order, and merge in those of the nemesis.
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

fn number_of(event: &Event) -> Option<u64> {
    match event.process {
        Process::Client(number) => Some(number),
        Process::Nemesis => None,
    }
}
