//! Decides which call of an imported log precedes which. The input is calls with their times and
//! clients. The output is a sequence of events, each with a process, for the checkers.
//!
//! A recorded time stands for a whole *tick* of its clock, such as a millisecond, so equal times
//! prove no order. One call precedes another only if
//!
//! - it ended in an earlier tick than the other began,
//! - the order of the lines is known to be real ([`events`]), or
//! - both belong to one *session*: a client that makes one call at a time ([`turns`]). A client in
//!   the log need not be a session, because several threads may share its name.
//!
//! A sequence of events cannot express all of this at once. Take two sessions, with these times:
//!
//! ```text
//! a:  a1 from 1 to 5, then a2 from 5 to 9
//! b:  b1 from 2 to 5, then b2 from 5 to 8
//! ```
//!
//! Each takes a *turn* in tick 5: it ends one call and begins the next. The log proves only that a1
//! precedes a2, and b1 precedes b2. But a sequence must put one turn first. If it is a's, a1 also
//! precedes b2. Otherwise b1 also precedes a2 (Fishburn, "Intransitive Indifference with Unequal
//! Indifference Intervals", 1970, theorem 4). Such a tick is *tied*.
//!
//! So the history gets either more order than the log proves, or less, and [`Ties`] chooses which:
//!
//! - More: *guess* which turn came first. A valid verdict is then certain, but a violation may be
//!   due to the guess.
//! - Less: move a2 and b2 to new processes, so that all four calls overlap. A violation is then
//!   certain, but a valid verdict may have missed one.
//!
//! `tribunal verify` begins with a guess, and tries other choices if it finds a violation. The
//! checker of linearizability can also recover the proved order from a guessed one, by the times
//! and the processes of its events.
//!
//! The import calls three functions of this file, in this order:
//!
//! 1. `note_coarseness` warns if the clock is too coarse to order the calls.
//! 2. `order_calls` decides which turns to keep, and gives each call its process.
//! 3. `order_events` returns the sequence of events.

pub(crate) mod events;
mod processes;
mod proved;
mod turns;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

pub(super) use self::processes::{SessionMap, Sessions};
use self::turns::Turns;
use super::ambiguity::field_answer;
use super::calls::CallSpan;
use super::times;
use crate::{Choice, History, Kind, OpenQuestion, Question};

/// The way to order the calls of a log where its times do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ties {
    /// Use only the order that the file proves. A client may become several processes. A violation
    /// is certain.
    Proved,
    /// Like `Proved`, but one client keeps its turns even in tied ticks. The number is its position
    /// among the clients with such turns, and is below [`OpenOrder::tied_clients`].
    OfClient(usize),
    /// Keep every client's turns, and make the most likely guess: order the turns of a tied tick by
    /// their lines. A valid verdict is certain.
    Guessed,
    /// Keep every client's turns, and make one of all possible guesses. The number selects the
    /// guess, and is below [`OpenOrder::guesses`]. A violation is certain if every guess has one.
    Candidate(usize),
}

/// The real order of a log of events, as declared by the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RealOrder {
    /// The order of the lines.
    Lines,
    /// The order of the times, even if some have fewer digits than others.
    Times,
}

/// The uncertainty that a file leaves about the order of its calls. It tells `verify` which other
/// choices of [`Ties`] are worth trying, and which questions to ask the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenOrder {
    /// True if the history has an order that the file does not prove.
    pub is_guessed: bool,
    /// The number of choices of [`Ties::OfClient`] that have more order than [`Ties::Proved`].
    pub tied_clients: usize,
    /// The number of choices of [`Ties::Candidate`], among which is the real order.
    pub guesses: usize,
    /// Set if the clients' turns are likely but not proved, for example because threads may share a
    /// name. A violation that depends on them counts only if the user confirms this question's
    /// first answer.
    pub about_sessions: Option<Question>,
    /// Set if events with equal times may have happened in the order of their lines. The question's
    /// first answer says that they did.
    pub about_lines: Option<Question>,
    /// A copy of [`OpenOrder::about_sessions`], with each answer as the text of its command-line
    /// flags.
    pub doubt: Option<OpenQuestion>,
    /// The same kind of copy of [`OpenOrder::about_lines`].
    pub doubt_about_lines: Option<OpenQuestion>,
    /// The text of a pipe whose order was guessed. A pipe cannot be read again for another choice
    /// of [`Ties`], so [`Input::of_text`](super::Input::of_text) reads this copy.
    pub piped_text: Option<Arc<[u8]>>,
}

/// The facts about the order of a file, apart from its times.
#[derive(Default)]
pub(super) struct Evidence {
    /// The caller's choice. The default is `Ties::Proved`.
    pub(super) ties: Option<Ties>,
    /// With [`Ties::Proved`], a client that keeps its turns even in tied ticks. This is for a
    /// caller that knows the client. [`Ties::OfClient`] is for one that tries them all.
    pub(super) favoured_client: Option<u64>,
    /// The user's `--order`.
    pub(super) declared: Option<RealOrder>,
    /// The field with the clients' names, unless each name is known to be one session.
    pub(super) client_field: Option<String>,
    pub(super) slack: Slack,
    /// The length of a tick for each client whose times have fewer digits than others.
    pub(super) coarse_clients: BTreeMap<Option<u64>, u64>,
    /// True if the file has Jepsen's `:index`, which counts events as they happen.
    pub(super) is_indexed: bool,
    /// True if the lines are those of several files, one after the other.
    pub(super) has_several_files: bool,
}

/// The most by which a call may look longer than it was. If a log has one time and a rounded
/// duration for each call, the import computes the other end, and moves it outwards to be safe.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Slack {
    #[default]
    None,
    /// The starts were computed, and may be this much too early.
    OfBegins(u64),
    /// The ends were computed, and may be this much too late.
    OfEnds(u64),
}

impl Evidence {
    fn ties(&self) -> Ties {
        self.ties.unwrap_or(Ties::Proved)
    }

    /// Returns whether some clients seem to have coarser clocks than others, and the user has not
    /// declared an order.
    fn has_mixed_resolutions(&self) -> bool {
        !self.coarse_clients.is_empty() && self.declared.is_none()
    }

    /// Returns a question if the turns are likely, but not proved. Either some clocks seem coarser
    /// than others, or threads may share a client's name.
    fn question_about_turns(&self, turns: &Turns) -> Option<Question> {
        if self.has_mixed_resolutions() {
            let topic =
                "whether the times that have fewer digits than others are exact, and not rounded";
            return Some(Question::new(topic, [Choice::Order(RealOrder::Times)]));
        }

        let name = self.client_field.as_ref()?;
        if !turns.may_be_of_threads() {
            return None;
        }
        Some(ask_about_threads(name))
    }
}

/// Returns the question whether each name in the field `client_field` is one session.
pub(super) fn ask_about_threads(client_field: &str) -> Question {
    let topic = "whether each client made its calls one after the other (session), or threads share its \
                 name (none)";
    Question::new(
        topic,
        ["session", "none"].map(|it| field_answer(client_field, it)),
    )
}

/// Decides which turns to keep, by `evidence.ties`. Then sorts the calls by their starts, and gives
/// each its process. A call with a kept turn stays on the process of its client's previous call.
/// Returns the client of each process that was added.
pub(super) fn order_calls(
    calls: &mut [CallSpan],
    evidence: &Evidence,
    history: &mut History,
) -> SessionMap {
    for call in calls.iter_mut().filter(|it| it.outcome == Kind::Fail) {
        // A failed call had no effect, so it may end at once if it has no end.
        call.end = call.end.or(Some(call.begin));
    }

    let turns = Turns::find(calls, evidence.slack);
    let tied = turns.tied_clients();
    let question = evidence.question_about_turns(&turns);
    // `apply` keeps all turns in ticks that are not tied. In a tied tick, it keeps those of the
    // clients for which its closure returns true. If that is all of them, the turns of a tick need
    // an order: `follow_lines` takes that of the lines, and `interleave` the one with this number.
    match evidence.ties() {
        // Times may be rounded, so keep no turn, and allow for the rounding.
        Ties::Proved if evidence.has_mixed_resolutions() => widen(calls, evidence),
        // Threads may share a name, so no turn is proved.
        Ties::Proved if question.is_some() => {}
        Ties::Proved => turns.apply(calls, |client| Some(client) == evidence.favoured_client),
        Ties::OfClient(number) => turns.apply(calls, |client| tied.get(number) == Some(&client)),
        Ties::Guessed => {
            turns.apply(calls, |_| true);
            turns.follow_lines(calls);
        }
        Ties::Candidate(number) => {
            turns.apply(calls, |_| true);
            turns.interleave(calls, number);
        }
    }
    if !calls.is_sorted_by_key(|it| it.begin) {
        calls.sort_by_key(|it| it.begin);
    }

    // With a question, `Proved` keeps no turn at all, whereas `OfClient(0)` keeps those of untied
    // ticks. So that choice has more order even if no tick is tied.
    let tied_clients = tied.len().max(usize::from(question.is_some()));
    history.open_order = OpenOrder {
        is_guessed: evidence.ties() == Ties::Guessed && tied_clients > 0,
        tied_clients,
        doubt: question.as_ref().map(OpenQuestion::from),
        about_sessions: question,
        guesses: turns.count_guesses(),
        ..OpenOrder::default()
    };
    let sessions = processes::assign(calls, history);
    if turns.has_overlaps {
        history.add_note(
            "a client had several operations open at once, so it was treated as several clients, \
                such as threads with one name",
        );
    }
    sessions
}

/// Widens the calls of clients with coarse times. Such a time may be rounded up by half a tick, or
/// cut by nearly a whole one.
fn widen(calls: &mut [CallSpan], evidence: &Evidence) {
    for call in calls {
        if let Some(tick) = evidence.coarse_clients.get(&call.client) {
            call.begin = call.begin.saturating_sub(tick / 2);
            call.end = call.end.map(|end| end.saturating_add(tick - 1));
        }
    }
}

/// Returns the events of calls that are sorted by their starts, each with the position of its call.
pub(super) fn order_events(calls: &[CallSpan]) -> Vec<(u32, Kind)> {
    let mut ordered = Vec::with_capacity(2 * calls.len());
    let mut waiting = calls.iter().zip(0..).peekable();
    let mut ends = BinaryHeap::new();
    // Each iteration emits all events of the next tick.
    loop {
        let next_begin = waiting.peek().map(|(call, _)| call.begin);
        let next_end = ends.peek().map(|Reverse((end, _))| *end);
        let Some(time) = next_begin.into_iter().chain(next_end).min() else {
            return ordered;
        };

        let first = ordered.len();
        while let Some((call, index)) = waiting.next_if(|(call, _)| call.begin == time) {
            ordered.push((index, Kind::Invoke));
            if let Some(end) = call.end {
                ends.push(Reverse((end, index)));
            }
        }
        while let Some(&Reverse((end, index))) = ends.peek()
            && end <= time
        {
            ends.pop();
            ordered.push((index, calls[index as usize].outcome));
        }

        if ordered.len() > first + 1 {
            order_tick(&mut ordered[first..], calls);
        }
    }
}

/// Orders the events of one tick: the starts first, then the turns, and then the ends. That makes
/// as many calls overlap as the turns allow.
fn order_tick(events: &mut [(u32, Kind)], calls: &[CallSpan]) {
    let process_of = |(index, _): &(u32, Kind)| calls[*index as usize].process();
    events.sort_unstable_by_key(|event| (process_of(event), *event));

    let (mut starts, mut turns, mut ends) = (Vec::new(), Vec::new(), Vec::new());
    // Within a tick, a process has an optional start, then pairs of an end and a start, then an
    // optional end.
    for mut of_process in events.chunk_by(|one, other| process_of(one) == process_of(other)) {
        if let [start @ (_, Kind::Invoke), rest @ ..] = of_process {
            starts.push(*start);
            of_process = rest;
        }
        let (its_turns, end) = of_process.as_chunks::<2>();
        turns.extend_from_slice(its_turns);
        ends.extend_from_slice(end);
    }
    // `turn_rank` is the position that the guess has given a turn among those of its tick.
    turns.sort_by_key(|[_, (begun, _)]| calls[*begun as usize].turn_rank);

    let in_order = starts.iter().chain(turns.as_flattened()).chain(&ends);
    for (event, next) in events.iter_mut().zip(in_order) {
        *event = *next;
    }
}

/// Returns whether the clock is too coarse to order the calls, as when a test of a few seconds logs
/// whole seconds. The sign is that most calls are short, and have the same start and end as a call
/// of another client.
///
/// The history then gets a warning. If the clock orders almost nothing, it gets a question instead,
/// which turns a valid verdict into unknown.
///
/// Sorts the calls by their times and clients.
pub(super) fn note_coarseness(calls: &mut [CallSpan], history: &mut History) -> bool {
    /// Microseconds and nanoseconds since 1970 exceed this, so larger times come from a real clock.
    const REAL_CLOCK_MIN: u64 = 10_u64.pow(15);

    calls.sort_unstable_by_key(|it| (it.begin, it.end, it.client));
    // The groups of calls that have the same start and the same end.
    let groups = calls.chunk_by(|one, other| (one.begin, one.end) == (other.begin, other.end));
    // The clock's tick, judging by the zeros at the end of all times.
    let tick = times::decimal_tick(
        calls
            .iter()
            .flat_map(|it| it.end.into_iter().chain([it.begin])),
    );
    let is_due_to_clock = |group: &&[CallSpan]| {
        let (first, last) = (group[0], group[group.len() - 1]);
        // Calls that last longer than a tick really overlap. Small times may be made up, such as
        // the numbers of steps, and there two calls from 1 to 2 are meant to overlap too.
        let short_max = if first.begin > REAL_CLOCK_MIN {
            tick
        } else {
            0
        };
        let is_short = first.end.is_some_and(|end| end - first.begin <= short_max);
        let has_several_clients = first.client.is_none() || first.client != last.client;
        is_short && group.len() > 1 && has_several_clients
    };
    let merged_by_clock: usize = groups.clone().filter(is_due_to_clock).map(<[_]>::len).sum();

    let successive = calls
        .windows(2)
        .filter(|both| both[0].end < Some(both[1].begin));
    let (all, ordered) = (calls.len(), successive.count());
    let text = format!(
        "the times are so coarse that only {ordered} of {all} operations began after the previous \
         one had ended; finer times may show a violation"
    );

    if all <= 2 || merged_by_clock * 2 <= all {
        return false;
    }
    if groups.count() > 3 {
        history.warnings.push(text);
    } else {
        // With at most three distinct spans, a valid verdict would mean nothing.
        let topic = format!("the order of the operations: {text}");
        let doubts_valid_verdict = true;
        history.ask(Question::without_answers(topic, doubts_valid_verdict));
    }
    true
}
