//! Finds the calls on a register that a live check can forget, because a later write *hides* them.
//!
//! ```text
//! write 1     |--|                       forgotten: completed before the hiding write
//! read -> 1         |------|             forgotten: a read that overlaps it
//! write 2              |------|          the hiding write
//! write 3                 |------|       kept: may come after it
//! read -> 2                       |--|   kept: begins after it
//! ```
//!
//! A write cannot hide anything if a completed cas overlaps it. So each remaining read or cas that
//! completes begins after the hiding write, and each forgotten write comes before that write. A
//! valid order therefore stays valid without the forgotten calls, and no violation is invented.
//!
//! A write with unknown outcome may take effect at any later time. So it stays, unless a hidden
//! call proves that it has taken effect already.
//!
//! A violation may be missed. A forgotten read may have been the only proof that one of two
//! concurrent writes came first, or that a write with unknown outcome had already taken effect.

use rustc_hash::FxHashMap;

use crate::linearizability::calls::object::{Call, Object, StateId};
use crate::specification::Effect;

/// The number of latest calls that are always kept, since forgetting may hide a violation.
const CALLS_KEPT: usize = 8;

/// The number of recent writes that are examined to find one that hides earlier calls.
const WRITES_TRIED: usize = 256;

/// Returns, for each call, whether the write that `hiding_write` finds hides it. `open_since` is
/// the position at which the oldest operation that still awaits its completion began, or `NEVER`.
pub(super) fn hidden_calls(object: &Object, calls: &[Call], open_since: u32) -> Vec<bool> {
    let Some(write) = hiding_write(object, calls, open_since) else {
        return vec![false; calls.len()];
    };

    let uses = StateUses::count(object, calls, write);
    let is_hidden = |call: &Call| {
        let effect = object.effect(call.class);
        if effect.is_read_only() {
            // A read that overlaps the write must go too, because it may have returned a value
            // whose write is forgotten.
            call.invoked < write.completed
        } else if call.is_unknown() {
            uses.proves_effect(object, effect)
        } else {
            call.completed < write.invoked
        }
    };
    calls.iter().map(is_hidden).collect()
}

/// Finds the last write after which no call can depend on an earlier state.
fn hiding_write<'a>(object: &Object, calls: &'a [Call], open_since: u32) -> Option<&'a Call> {
    // A call's class identifies its arguments and response, and so its effect.
    let effect = |call: &Call| object.effect(call.class);
    let is_write = |call: &Call| matches!(effect(call), Effect::Replace(_));
    let first_kept = calls.iter().rev().nth(CALLS_KEPT - 1);
    // The write, and all calls that overlap it, must have completed before the kept calls and the
    // open operations began.
    let until = first_kept.map_or(0, |call| call.invoked).min(open_since);

    // A call that overlaps the write may come before it. An overlapping read is forgotten, and
    // another write needs no earlier state. But a cas may need one, and then this write cannot hide
    // anything.
    let can_hide = |write: &&Call| {
        let begun = calls.partition_point(|call| call.invoked < write.completed);
        let overlaps = |call: &&Call| !call.is_unknown() && call.completed > write.invoked;
        let mut overlapping = calls[..begun].iter().rev().filter(overlaps);
        overlapping.all(|it| it.completed < until && (is_write(it) || effect(it).is_read_only()))
    };

    let writes = calls
        .iter()
        .filter(|call| is_write(call) && call.completed < until);
    writes.rev().take(WRITES_TRIED).find(can_hide)
}

/// The calls that write or need each state.
#[derive(Default)]
struct StateUses {
    by_state: FxHashMap<StateId, StateUse>,
    /// True if some call may lead to a state that is not known in advance, as an append does.
    has_unpredictable_writer: bool,
}

#[derive(Default)]
struct StateUse {
    /// The number of calls that may write the state.
    writers: u32,
    is_needed_by_hidden: bool,
}

impl StateUses {
    /// Counts the uses of each state, assuming that `write` hides the calls before it.
    fn count(object: &Object, calls: &[Call], write: &Call) -> Self {
        let mut uses = StateUses::default();
        for call in calls {
            let effect = object.effect(call.class);
            if !effect.is_read_only() {
                match effect.leaves() {
                    Some(state) => uses.by_state.entry(state).or_default().writers += 1,
                    None => uses.has_unpredictable_writer = true,
                }
            }
            if call.completed < write.invoked
                && let Some(state) = effect.needs()
            {
                uses.by_state.entry(state).or_default().is_needed_by_hidden = true;
            }
        }
        uses
    }

    /// Returns whether a write with unknown outcome has certainly taken effect: a hidden call
    /// needed its value, and that value has no other possible source.
    fn proves_effect(&self, object: &Object, effect: Effect<StateId>) -> bool {
        let Some(written) = effect.leaves() else {
            return false;
        };
        if self.has_unpredictable_writer || written == object.initial {
            return false;
        }
        let uses = &self.by_state[&written];
        uses.writers == 1 && uses.is_needed_by_hidden
    }
}
