//! Decides which call of an imported log precedes which. The input is calls with their times and
//! clients. The output is a sequence of events, each with a process, for the checkers.
//!
//! A recorded time stands for a whole *tick* of its clock, such as a millisecond, so equal times
//! prove no order. One call precedes another only if
//!
//! - it ended in an earlier tick than the other began,
//! - the order of the lines is known to be real, or
//! - both belong to one *session*: a client that makes one call at a time. A client in the log need
//!   not be a session, because several threads may share its name.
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
//! `order_calls` applies that choice, and `order_events` then returns the sequence of events.
//!
//! | module | job |
//! |---|---|
//! | `turns` | finds the turns, and guesses their order |
//! | `evidence`, `slack` | hold the other facts about the order of a file |
//! | `processes` | gives each call its process |
//! | `sequence` | lists the events |
//! | `coarseness` | warns if the clock is too coarse to order the calls |
//! | `events` | orders a log with separate lines for starts and ends |
//! | `proved` | removes the guesses from a part of a history |

mod coarseness;
pub(crate) mod events;
mod evidence;
mod processes;
mod proved;
mod sequence;
mod slack;
mod turns;

use std::sync::Arc;

pub(super) use self::coarseness::note_coarseness;
pub(super) use self::evidence::{Evidence, ask_about_threads};
pub(super) use self::processes::{SessionMap, Sessions};
pub(super) use self::sequence::order_events;
pub(super) use self::slack::Slack;
use self::turns::Turns;
use super::calls::CallSpan;
use crate::{History, Kind, OpenQuestion, Question};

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
    /// The number of choices of [`Ties::OfClient`] that have more order than [`Ties::Proved`]. That
    /// is the number of clients with a turn in a tied tick, but at least 1 if `about_sessions` is
    /// set.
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
    /// flags. Only other programs read it.
    pub doubt: Option<OpenQuestion>,
    /// The same kind of copy of [`OpenOrder::about_lines`].
    pub doubt_about_lines: Option<OpenQuestion>,
    /// The text of a pipe whose order was guessed. A pipe cannot be read again for another choice
    /// of [`Ties`], so a caller can read this copy instead.
    pub piped_text: Option<Arc<[u8]>>,
}

/// Decides which turns to keep, by `evidence.ties`. Then sorts the calls by their starts, and gives
/// each its process. Returns the client of each process that was added.
///
/// | `Ties` | turns in untied ticks | turns in tied ticks |
/// |---|---|---|
/// | `Proved`, if the turns are in doubt | dropped | dropped |
/// | `Proved` | kept | only those of the favoured client, if any |
/// | `OfClient` | kept | only those of that client |
/// | `Guessed` | kept | kept, in the order of their lines |
/// | `Candidate` | kept | kept, in the order with that number |
///
/// A kept turn sets `takes_turn` in the call that begins, which then stays on the process of the
/// call that ends. The order within a tick goes into `turn_rank`, by which `order_events` sorts.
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
    match evidence.ties() {
        // Some times may be rounded, so also allow for the rounding. The other choices assume the
        // question's first answer: that the times are exact.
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

    let tied_clients = count_client_choices(tied.len(), question.is_some());
    // `about_lines` concerns only logs of single events, so the module `events` sets it.
    history.open_order = OpenOrder {
        is_guessed: evidence.ties() == Ties::Guessed && tied_clients > 0,
        tied_clients,
        doubt: question.as_ref().map(OpenQuestion::from),
        about_sessions: question,
        guesses: turns.count_guesses(),
        ..OpenOrder::default()
    };
    let sessions = processes::assign(calls, history);
    if turns.has_overlaps() {
        history.add_note(
            "a client had several operations open at once, so it was treated as several clients, \
                such as threads with one name",
        );
    }
    sessions
}

/// Returns the number of choices of `Ties::OfClient` that keep more turns than `Ties::Proved`.
fn count_client_choices(tied_clients: usize, are_turns_in_doubt: bool) -> usize {
    if tied_clients == 0 && are_turns_in_doubt {
        // `OfClient(0)` keeps the turns in untied ticks, which `Proved` drops.
        return 1;
    }
    tied_clients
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
