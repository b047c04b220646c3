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
//! The events are then paired into calls, and ordered by the parent module.
//!
//! | module | job |
//! |---|---|
//! | `signs` | finds ties, jumps back, joined logs and buffered lines |
//! | `as_calls` | pairs the events into calls |
//! | `arrangement` | holds the result |

mod arrangement;
mod as_calls;
mod signs;

use self::arrangement::Arrangement;
pub(in crate::formats) use self::as_calls::sort_mixed_lines;
pub(crate) use self::signs::TieFinder;
use super::{Evidence, RealOrder, Ties};
use crate::formats::fields::OpRecord;
use crate::formats::times::event_time;
use crate::{Choice, History, Kind, Question};

const BY_LINES: Choice = Choice::Order(RealOrder::Lines);
const BY_TIMES: Choice = Choice::Order(RealOrder::Times);

/// An event, reduced to the facts that decide its place in the order.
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
    /// Returns the event at a *position*: its index in the order of the lines.
    pub mark_at: &'a dyn Fn(usize) -> Mark,
    /// True if some event of a client has no time.
    pub lacks_times: bool,
}

impl EventLog<'_> {
    /// Decides the order of the events, by the cases in the header. `evidence` has the user's
    /// `--order`, and the other facts about the order apart from the times.
    pub(in crate::formats) fn arrange(
        &self,
        evidence: &Evidence,
        history: &mut History,
    ) -> Arrangement {
        let is_declared = evidence.declared.is_some();
        if evidence.declared == Some(RealOrder::Lines) {
            return Arrangement::by_lines();
        }
        if evidence.is_indexed && !is_declared {
            self.question_index(history);
            return Arrangement::by_lines();
        }
        if self.lacks_times || self.times().all(|time| time == 0) {
            self.question_untimed_lines(evidence, history);
            return Arrangement::by_lines();
        }

        let time_order = self.time_order();
        if let TimeOrder::ClientJumpsBack(position) = time_order
            && !is_declared
        {
            return Arrangement::by_lines_despite(position);
        }
        self.arrange_by_times(time_order, evidence, history)
    }

    fn marks(&self) -> impl Iterator<Item = Mark> + Clone {
        (0..self.count).map(self.mark_at)
    }

    /// Returns the times of the clients' events.
    fn times(&self) -> impl Iterator<Item = u64> {
        let of_clients = self.marks().filter(|it| it.client.is_some());
        of_clients.map(|it| it.time)
    }

    fn time_order(&self) -> TimeOrder {
        if self.times().is_sorted() {
            return TimeOrder::Sorted;
        }
        self.find_step_back()
            .map_or(TimeOrder::SortedPerClient, TimeOrder::ClientJumpsBack)
    }

    /// Case 2. Jepsen's index counts the events as they happen, unless logs were joined and
    /// renumbered.
    fn question_index(&self, history: &mut History) {
        if !self.lacks_times && !self.times().is_sorted() && self.count_joins() > 0 {
            let topic = "whether `index` counts the events as they happened (file), or the lines of joined logs (time)";
            history.ask(Question::new(topic, [BY_LINES, BY_TIMES]));
        }
    }

    /// Case 3. Only the lines give an order. If that order is not real, it may cause a false
    /// violation.
    fn question_untimed_lines(&self, evidence: &Evidence, history: &mut History) {
        let topic = if evidence.has_several_files {
            "whether each file began after the one before: they have no times"
        } else if !self.times().filter(|time| *time > 0).is_sorted() {
            "whether the order of the lines is real: some have no time, and other times go back"
        } else {
            return;
        };
        // There is no other order to try, so the user has to confirm the lines.
        history.ask(
            Question::new(topic, [BY_LINES])
                .only_if_invalid()
                .open_ended(),
        );
    }

    /// Case 5.
    fn arrange_by_times(
        &self,
        time_order: TimeOrder,
        evidence: &Evidence,
        history: &mut History,
    ) -> Arrangement {
        let is_declared = evidence.declared.is_some();
        let mut arrangement = Arrangement::by_lines();
        if time_order != TimeOrder::Sorted {
            self.note_sorting(is_declared, history);
            arrangement.positions = (0..self.count as u32).collect();
            arrangement
                .positions
                .sort_unstable_by_key(|at| ((self.mark_at)(*at as usize).time, *at));
        }

        // The sorted order is not certain in three cases:
        //
        // - If a client's time jumps back, sorting may have mixed up its starts and ends.
        // - There are ties.
        // - Some clients' times have fewer digits than others, so 5 may be later than 5.3.
        let has_jump = matches!(time_order, TimeOrder::ClientJumpsBack(_));
        let is_order_open =
            has_jump || self.has_ties(&arrangement.positions) || evidence.has_mixed_resolutions();
        if !is_order_open {
            return arrangement;
        }

        if evidence.ties() == Ties::Guessed && !has_jump {
            // The caller accepts any plausible order, and the sorted order will do. After a
            // violation, `verify` reads the file again without guessing.
            history.open_order.is_guessed = true;
        } else if let Some(arranged) = self.arrange_as_calls(evidence, history) {
            arrangement = arranged;
        }

        if time_order == TimeOrder::Sorted && !is_declared {
            offer_question_about_ties(history);
        }
        arrangement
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
                question = question.only_if_invalid();
            }
            history.ask(question);
        }
    }
}

/// The times of the events, in the order of their lines.
#[derive(Clone, Copy, PartialEq)]
enum TimeOrder {
    Sorted,
    /// The times go back, but only from one client to another.
    SortedPerClient,
    /// The event at this position is earlier than the previous event of its client.
    ClientJumpsBack(usize),
}

/// Offers the question whether lines that are sorted by time also have the real order within each
/// tie. The history does not ask it: `verify` does, and only if its verdict needed another order of
/// the tied events.
fn offer_question_about_ties(history: &mut History) {
    let topic = "whether events with equal times happened in the order of their lines (file), \
                                 or may have had any order (time)";
    let question = Question::new(topic, [BY_LINES, BY_TIMES]);
    // `doubt_about_lines` is a copy for other programs, with the answers as text.
    history.open_order.doubt_about_lines = Some((&question).into());
    history.open_order.about_lines = Some(question);
}
