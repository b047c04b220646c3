//! Notices a clock that is too coarse to order the calls of an imported log, as when a test of a
//! few seconds logs whole seconds. The sign is that most calls are short, and have the same start
//! and end as a call of another client.

use crate::formats::calls::CallSpan;
use crate::formats::times;
use crate::{History, Question};

/// Returns whether the clock is too coarse. The history then gets a warning. If the clock orders
/// almost nothing, it gets a question instead, which turns a valid verdict into unknown.
///
/// Sorts the calls by their times and clients.
pub(in crate::formats) fn note_coarseness(calls: &mut [CallSpan], history: &mut History) -> bool {
    calls.sort_unstable_by_key(|it| (it.begin, it.end, it.client));
    // The groups of calls that have the same start and the same end.
    let groups = calls.chunk_by(|one, other| (one.begin, one.end) == (other.begin, other.end));
    // The clock's tick, judging by the zeros at the end of all times.
    let tick = times::decimal_tick(
        calls
            .iter()
            .flat_map(|it| it.end.into_iter().chain([it.begin])),
    );
    let merged = groups
        .clone()
        .filter(|group| is_merged_by_clock(group, tick));
    let merged_by_clock: usize = merged.map(<[_]>::len).sum();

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

/// Returns true if a group of calls with equal times probably overlaps only because of the clock.
/// The group is sorted by client.
fn is_merged_by_clock(group: &[CallSpan], tick: u64) -> bool {
    let (first, last) = (group[0], group[group.len() - 1]);
    let has_several_clients = first.client.is_none() || first.client != last.client;
    group.len() > 1 && has_several_clients && is_short(&first, tick)
}

/// Returns true if a call may have been shorter than a tick. Longer calls with equal times really
/// overlap.
fn is_short(call: &CallSpan, tick: u64) -> bool {
    /// Microseconds and nanoseconds since 1970 exceed this, so larger times surely come from a
    /// clock.
    const REAL_CLOCK_MIN: u64 = 10_u64.pow(15);

    let Some(end) = call.end else {
        return false;
    };
    if call.begin > REAL_CLOCK_MIN {
        return end - call.begin <= tick;
    }
    // Smaller times may come from a clock too, but may also be made up, such as the numbers of
    // steps. Two calls from step 1 to step 2 are meant to overlap.
    end == call.begin
}
