//! The one place that decides which call of a log precedes which.
//!
//! A recorded time is an interval as wide as its resolution, so equal times prove nothing. One call
//! precedes another only if
//!
//! - it ended at an earlier time than the other began,
//! - the order of the lines is known to be real ([`events`]), or
//! - both belong to one session ([`turns`]).
//!
//! A history is a sequence of events, and a sequence cannot express all of this at once. A session
//! takes a *turn* when it ends one call and begins the next in the same tick. If the sessions `a`
//! and `b` each take a turn in the same tick, any sequence also puts a call of one before a call of
//! the other (Fishburn, "Intransitive Indifference with Unequal Indifference Intervals", 1970,
//! theorem 4).
//!
//! So a file is read with more order than it proves, or with less: [`Ties`] chooses. More order can
//! only show that the history is valid, and less order only that it is invalid. Each choice gives
//! another *reading* of the file. The checker of linearizability can also recover the proved order
//! from a guessed one, by the times and the processes of its events.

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
    /// Also keep the order of one client's calls. The number selects one of the clients that take
    /// turns in the same ticks, and is below [`OpenOrder::tied_clients`].
    OfClient(usize),
    /// Keep the order of every client's calls, which also orders some calls of different clients. A
    /// valid verdict is certain.
    Guessed,
    /// Use the guess with this number, below [`OpenOrder::guesses`]. A violation is certain if
    /// every guess has one.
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

/// The uncertainty that a file leaves about the order of its calls.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OpenOrder {
    /// True if the history has an order that the file does not prove.
    pub is_guessed: bool,
    /// The number of readings with [`Ties::OfClient`] that have more order than [`Ties::Proved`].
    pub tied_clients: usize,
    /// The number of readings with [`Ties::Candidate`], among which is the real order.
    pub guesses: usize,
    /// The question to ask before a violation in these readings counts. The violation is real under
    /// the first answer.
    pub about_sessions: Option<Question>,
    /// The question to ask if the guess is the order of the lines. The first answer says that this
    /// order is real.
    pub about_lines: Option<Question>,
    /// [`OpenOrder::about_sessions`] in the form for reports, in which each answer is the text of
    /// its command-line flags.
    pub doubt: Option<OpenQuestion>,
    /// [`OpenOrder::about_lines`] with flags for answers.
    pub doubt_about_lines: Option<OpenQuestion>,
    /// The text of a pipe whose order was guessed, for [`Input::of_text`](super::Input::of_text).
    pub piped_text: Option<Arc<[u8]>>,
}

/// The facts about the order of a file, apart from its times.
#[derive(Default)]
pub(super) struct Evidence {
    pub(super) ties: Option<Ties>,
    /// With [`Ties::Proved`], the client whose calls keep their order even in ticks in which others
    /// take a turn.
    pub(super) favoured_client: Option<u64>,
    pub(super) declared: Option<RealOrder>,
    /// The field with the clients' names, unless each name is known to be one session.
    pub(super) client_field: Option<String>,
    pub(super) slack: Slack,
    /// The resolution of each client whose times have fewer digits than others.
    pub(super) coarse_clients: BTreeMap<Option<u64>, u64>,
    /// True if the file has Jepsen's `:index`, which counts events as they happen.
    pub(super) is_indexed: bool,
    /// True if the lines are those of several files, one after the other.
    pub(super) has_several_files: bool,
}

/// The distance by which one end of each call was moved outwards, because it was computed from a
/// rounded duration.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) enum Slack {
    #[default]
    None,
    OfBegins(u64),
    OfEnds(u64),
}

impl Evidence {
    fn ties(&self) -> Ties {
        self.ties.unwrap_or(Ties::Proved)
    }

    fn has_mixed_resolutions(&self) -> bool {
        !self.coarse_clients.is_empty() && self.declared.is_none()
    }

    /// Asks about the order that is likely, but not proved.
    fn doubt(&self, turns: &Turns) -> Option<Question> {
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

pub(super) fn ask_about_threads(client_field: &str) -> Question {
    let topic = "whether each client made its calls one after the other (session), or threads share its \
                 name (none)";
    Question::new(
        topic,
        ["session", "none"].map(|it| field_answer(client_field, it)),
    )
}

/// Sorts calls by their starts, and gives each its process.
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
    let (tied, doubt) = (turns.tied_clients(), evidence.doubt(&turns));
    match evidence.ties() {
        Ties::Proved if evidence.has_mixed_resolutions() => widen(calls, evidence),
        // Threads may share a name, so no turn is proved.
        Ties::Proved if doubt.is_some() => {}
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

    // In doubt, the proved order has no turns at all. So at least one reading has more order.
    let tied_clients = tied.len().max(usize::from(doubt.is_some()));
    history.open_order = OpenOrder {
        is_guessed: evidence.ties() == Ties::Guessed && tied_clients > 0,
        tied_clients,
        doubt: doubt.as_ref().map(OpenQuestion::from),
        about_sessions: doubt,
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
    // Each round emits all events of the next tick.
    loop {
        let next_begin = waiting.peek().map(|(call, _)| call.begin);
        let next_end = ends.peek().map(|Reverse((end, _))| *end);
        let Some(time) = next_begin.into_iter().chain(next_end).min() else {
            return ordered;
        };

        let first = ordered.len();
        while let Some((call, place)) = waiting.next_if(|(call, _)| call.begin == time) {
            ordered.push((place, Kind::Invoke));
            if let Some(end) = call.end {
                ends.push(Reverse((end, place)));
            }
        }
        while let Some(&Reverse((end, place))) = ends.peek()
            && end <= time
        {
            ends.pop();
            ordered.push((place, calls[place as usize].outcome));
        }

        if ordered.len() > first + 1 {
            order_tick(&mut ordered[first..], calls);
        }
    }
}

/// Orders the events of one tick: the starts first, then the turns, and then the ends.
fn order_tick(events: &mut [(u32, Kind)], calls: &[CallSpan]) {
    let process_of = |(place, _): &(u32, Kind)| calls[*place as usize].process();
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

/// Warns of a clock that orders little, because most calls share their start and their end with
/// those of another client. If the clock orders almost nothing, the verdict cannot be valid.
/// Returns true for either kind of clock.
///
/// Sorts the calls by their times and clients.
pub(super) fn note_coarseness(calls: &mut [CallSpan], history: &mut History) -> bool {
    calls.sort_unstable_by_key(|it| (it.begin, it.end, it.client));
    let ticks = calls.chunk_by(|one, other| (one.begin, one.end) == (other.begin, other.end));
    let digit = times::decimal_tick(
        calls
            .iter()
            .flat_map(|it| it.end.into_iter().chain([it.begin])),
    );
    let is_tie = |tick: &&[CallSpan]| {
        let (first, last) = (tick[0], tick[tick.len() - 1]);
        // A call longer than one tick really overlaps others. Only large times come from a real
        // clock: microseconds and nanoseconds since 1970 exceed 10^15. Smaller times may be made
        // up, such as the numbers of steps.
        let longest = if first.begin > 10_u64.pow(15) {
            digit
        } else {
            0
        };
        first.end.is_some_and(|end| end - first.begin <= longest)
            && tick.len() > 1
            && (first.client.is_none() || first.client != last.client)
    };
    let tied: usize = ticks.clone().filter(is_tie).map(<[_]>::len).sum();
    let ordered = calls
        .windows(2)
        .filter(|both| both[0].end < Some(both[1].begin));
    let (all, ordered) = (calls.len(), ordered.count());
    let text = format!(
        "the times are so coarse that only {ordered} of {all} operations began after the previous \
         one had ended; finer times may show a violation"
    );

    if all <= 2 || tied * 2 <= all {
        return false;
    }
    // With at most three distinct spans, a valid verdict would mean nothing.
    if ticks.count() > 3 {
        history.warnings.push(text);
    } else {
        let topic = format!("the order of the operations: {text}");
        // `true`: the question matters only if the verdict is valid.
        history.ask(Question::without_answers(topic, true));
    }
    true
}
