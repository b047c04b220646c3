//! Learns how a protocol's `Object` behaves, by trying calls on it without any protocol.
//!
//! The object is the sequential specification of the service, such as a register or a lock. Some
//! objects block, grow, or can be used only once. A client that waits for a held lock, or a list
//! that gets longer, must not count as the protocol's mistake. The author declares none of this, so
//! the functions here find it out.
//!
//! They use the object's *changes*: the numbered sample calls `O::change(0)`, `O::change(1)` and so
//! on, which modify it.

use tribunal_search::content_size;

use crate::object::Object;

/// The number of calls in a trial, which is more than a simulation has operations.
const REPETITIONS: usize = 64;

/// The number of repetitions between two measurements of size. It is enough for an object to create
/// whatever it needs only once.
const GROWTH_REPETITIONS: usize = 4;

/// Returns whether one of the calls has to wait after the others, or after repetitions of one of
/// them.
pub(crate) fn can_block<O: Object>(calls: &[O::Call]) -> bool {
    let blocks_after = |sequence: &[O::Call]| {
        let mut state = O::State::default();
        for next in sequence.iter().cycle().take(REPETITIONS) {
            if calls.iter().any(|call| !O::is_possible(&state, call)) {
                return true;
            }
            O::perform(&mut state, next);
        }
        false
    };
    blocks_after(calls) || calls.chunks(1).any(blocks_after)
}

/// Returns whether a run needs one fresh *instance* of the protocol after another: a new cluster
/// within the same processes. There are two reasons:
///
/// - The object has no read. A run sends calls to find out whether the cluster serves, and those
///   would then change the object under test.
/// - The object is soon used up, so the rest of the run would test nothing.
///
/// An object with `IS_LASTING` is known to have neither problem, for example because a run can move
/// on to new keys.
pub(crate) fn needs_instances<O: Object>() -> bool {
    !O::IS_LASTING && (O::read().is_none() || is_used_up::<O>())
}

/// Returns whether the first few changes leave the object in a state that no later one modifies. An
/// example is consensus on a single value, once that is decided.
fn is_used_up<O: Object>() -> bool {
    let changes = Vec::from_iter((0..REPETITIONS as u64).map(O::change));
    let (first, later) = changes.split_at(REPETITIONS / 4);
    let mut state = O::State::default();
    perform_possible::<O>(&mut state, first);

    let settled = state.clone();
    let changes_nothing = |call: &[O::Call]| {
        perform_possible::<O>(&mut state, call);
        state == settled
    };
    settled != O::State::default() && later.chunks(1).all(changes_nothing)
}

/// Returns the number of the first change that is another kind of operation than changes 0 and 1:
/// the first `remove`, say, if those are both `add`. Most searches have only two changes, and would
/// never try it. So a check adds searches that begin at this number.
pub(crate) fn first_of_other_kind<O: Object>() -> Option<u8> {
    // `say` encodes a call as in a history, where `f` is the operation's name.
    let name = |number: u8| O::say(&O::change(number.into())).f;
    let usual = [name(0), name(1)];
    (2..REPETITIONS as u8).find(|number| !usual.contains(&name(*number)))
}

/// Returns whether the object keeps growing while the calls are repeated, as a list does with
/// appends. That may first need one of the `earlier` calls, such as the one that creates the list.
pub(crate) fn grows_with<O: Object>(calls: &[O::Call], earlier: &[O::Call]) -> bool {
    let grows_after = |prefix: &[O::Call]| {
        // Also repeat each call by itself. An addition and a removal cancel out in this order, but
        // concurrent calls can take effect in any order.
        let mut sequences = calls.chunks(1).chain([calls]);
        sequences.any(|sequence| grows_in_order::<O>(prefix, sequence))
    };
    grows_after(&[]) || grows_after(earlier) || earlier.chunks(1).any(grows_after)
}

/// Returns whether the object grows while `calls` are repeated in this order, after `prefix`.
fn grows_in_order<O: Object>(prefix: &[O::Call], calls: &[O::Call]) -> bool {
    let mut state = O::State::default();
    perform_possible::<O>(&mut state, prefix);

    // Measure the size twice, each time after some more repetitions.
    let [earlier, later] = [(); 2].map(|()| {
        for _ in 0..GROWTH_REPETITIONS {
            perform_possible::<O>(&mut state, calls);
        }
        content_size(&state)
    });
    later > earlier
}

/// Performs the calls in order, and skips those that would have to wait.
fn perform_possible<O: Object>(state: &mut O::State, calls: &[O::Call]) {
    for call in calls {
        if O::is_possible(state, call) {
            O::perform(state, call);
        }
    }
}
