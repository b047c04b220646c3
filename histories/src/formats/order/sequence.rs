//! Lists the events of calls that have their processes, in the order of their times.
//!
//! Times decide only down to a *tick* of the clock. Within a tick, as many calls overlap as
//! possible. The only limit is a *turn*, in which a process ends one call and begins the next.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::Kind;
use crate::formats::calls::CallSpan;

/// Returns the events of calls that are sorted by their starts, each with the position of its call.
pub(in crate::formats) fn order_events(calls: &[CallSpan]) -> Vec<(u32, Kind)> {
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

/// Orders the events of one tick: the starts first, then the turns, and then the ends.
fn order_tick(events: &mut [(u32, Kind)], calls: &[CallSpan]) {
    let process_of = |(index, _): &(u32, Kind)| calls[*index as usize].process();
    // Sort by process, then by call, and then by kind. `Kind::Invoke` is the least kind, so the
    // start of a call precedes its end.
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
