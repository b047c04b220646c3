//! A test specification of a list that is overwritten or appended to. It is the only one in these
//! tests with calls that are possible in every state and do not replace the state.

use super::generate::{HistoryShape, Random, guessed, happened};
use crate::specification::{Effect, Specification, TimedCall, TimedCallOf};

/// A list that is overwritten or appended to.
#[derive(Clone, Debug)]
pub(crate) struct GrowingList;

/// A call on the list. A write leaves a list of one element, and a read returns the whole list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum GrowCall {
    Read,
    Write(u8),
    Append(u8),
}

impl Specification for GrowingList {
    type State = Vec<u8>;
    type Call = GrowCall;
    type Return = Vec<u8>;

    fn initial(&self) -> Vec<u8> {
        Vec::new()
    }

    fn step(&self, state: &Vec<u8>, call: &GrowCall, seen: Option<&Vec<u8>>) -> Option<Vec<u8>> {
        match (call, seen) {
            (GrowCall::Read, Some(seen)) => (seen == state).then(|| state.clone()),
            (GrowCall::Read, None) => Some(state.clone()),
            (GrowCall::Write(value), _) => Some(vec![*value]),
            (GrowCall::Append(value), _) => Some([state.as_slice(), &[*value]].concat()),
        }
    }

    fn effect(&self, call: &GrowCall, seen: Option<&Vec<u8>>) -> Effect<Vec<u8>> {
        match call {
            GrowCall::Read => Effect::Observe(seen.cloned()),
            GrowCall::Write(value) => Effect::Replace(vec![*value]),
            // `Total` marks a call that is possible in every state.
            GrowCall::Append(_) => Effect::Total,
        }
    }
}

fn any_call(random: &mut Random) -> GrowCall {
    let value = random.below(2) as u8;
    match random.below(5) {
        0 | 1 => GrowCall::Read,
        2 => GrowCall::Write(value),
        _ => GrowCall::Append(value),
    }
}

/// Generates random calls, in which most reads return a list that may have existed.
pub(crate) fn guessed_growing(
    random: &mut Random,
    count: usize,
    processes: u64,
) -> Vec<TimedCallOf<GrowingList>> {
    let mut held: Vec<u8> = Vec::new();
    // `shadows` has the states of one possible execution, from which responses are picked.
    let mut shadows: Vec<Vec<u8>> = vec![held.clone()];
    // Only the times of this random history of a register are used, so its two values do not
    // matter.
    let calls = guessed(random, count, processes, 2);
    let growing = calls.into_iter().map(|call| {
        let asked = any_call(random);
        // One call in four has no effect in this execution, which can make the history invalid.
        if random.below(4) > 0
            && let Some(next) = GrowingList.step(&held, &asked, None)
        {
            held = next;
            shadows.push(held.clone());
        }
        // The response is the latest state or the one before it, so some reads are stale.
        let recent = shadows.len() - 1 - random.below(2.min(shadows.len() as u64)) as usize;
        TimedCall {
            call: asked,
            invoked: call.invoked,
            completed: call.completed.map(|(at, _)| (at, shadows[recent].clone())),
        }
    });
    growing.collect()
}

/// Generates a linearizable history.
pub(crate) fn right_growing(
    random: &mut Random,
    shape: HistoryShape,
) -> Vec<TimedCallOf<GrowingList>> {
    let answer = |state: &Vec<u8>, call: &GrowCall| match call {
        GrowCall::Read => state.clone(),
        GrowCall::Write(_) | GrowCall::Append(_) => Vec::new(),
    };
    happened(random, shape, &GrowingList, any_call, answer)
}
