//! Tries calls on an object by itself, without any protocol, to learn whether it blocks, grows or
//! is used up. Behaviour of the object itself must not count as a protocol's mistake.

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

/// Returns whether a run needs one fresh instance of the protocol after another. That is so if the
/// object has no read, so that probing the cluster would change it, or if it would soon be used up.
pub(crate) fn needs_instances<O: Object>() -> bool {
    !O::IS_LASTING && (O::read().is_none() || is_used_up::<O>())
}

/// Returns whether the first few changes leave the object in a state that no later one changes, as
/// a decision does.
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

/// Returns the number of the first change whose name differs from those of the first two, which
/// most searches have.
pub(crate) fn first_of_other_kind<O: Object>() -> Option<u8> {
    let name = |number: u8| O::say(&O::change(number.into())).f;
    let usual = [name(0), name(1)];
    (2..REPETITIONS as u8).find(|number| !usual.contains(&name(*number)))
}

/// Returns whether the object keeps growing while the calls are repeated, as a list does with
/// appends. That may first need one of the `earlier` calls, such as the one that creates the list.
pub(crate) fn grows_with<O: Object>(calls: &[O::Call], earlier: &[O::Call]) -> bool {
    let grows_after = |prefix: &[O::Call]| {
        // Concurrent calls take effect in any order, so a removal may not make up for an addition.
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
