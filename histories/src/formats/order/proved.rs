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
    /// The `favoured` process always keeps the order of its own calls, which a violation may depend
    /// on. One process can do so without ordering anything else. A second would need a guess again.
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
                // `order_calls` fills in these two fields.
                takes_turn: false,
                turn_rank: 0,
                place,
            }
        }));

        // `order_calls` numbers its new processes from `last + 1`. This history may be an excerpt,
        // so the whole log may have used those numbers already. Drop their entries in `sessions`,
        // which says from which process each was split.
        let last = calls.iter().filter_map(|it| it.client).max();
        self.sessions.retain(|process, _| Some(*process) <= last);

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

            // This call repeats an earlier one. Drop it if it has no effect. Otherwise drop only
            // its completion: an update that never ends may take effect or not. It then needs a
            // process of its own.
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
