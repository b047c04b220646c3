//! Tries calls on an object by itself. What the object does there is no mistake of a protocol.

use tribunal_search::content_size;

use crate::object::Object;

/// More repetitions than a simulation has operations.
const REPETITIONS: usize = 64;

/// Enough for an object to create whatever it needs only once.
const GROWTH_REPETITIONS: usize = 4;

/// Whether one of the calls has to wait after the others, or after repetitions of one of them.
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

/// Whether a run needs one fresh instance of the protocol after the other. A single object would have to
/// be changed to see whether the cluster serves, or it would soon be used up.
pub(crate) fn needs_instances<O: Object>() -> bool {
    !O::IS_LASTING && (O::read().is_none() || is_used_up::<O>())
}

/// Whether the first few changes leave the object in a state that no later one changes, as a decision does.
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

/// The first change whose name differs from those of the first two, which most searches have.
pub(crate) fn first_of_other_kind<O: Object>() -> Option<u8> {
    let name = |number: u8| O::say(&O::change(number.into())).f;
    let usual = [name(0), name(1)];
    (2..REPETITIONS as u8).find(|number| !usual.contains(&name(*number)))
}

/// Whether the object keeps growing while the calls are repeated, as a list does with appends.
/// That may take one of the `earlier` calls, which creates the list.
pub(crate) fn grows_with<O: Object>(calls: &[O::Call], earlier: &[O::Call]) -> bool {
    let grows_after = |prefix: &[O::Call]| {
        // Concurrent calls take effect in any order, so a removal may not make up for an addition.
        let mut sequences = calls.chunks(1).chain([calls]);
        sequences.any(|sequence| grows_in_order::<O>(prefix, sequence))
    };
    grows_after(&[]) || grows_after(earlier) || earlier.chunks(1).any(grows_after)
}

fn grows_in_order<O: Object>(prefix: &[O::Call], calls: &[O::Call]) -> bool {
    let mut state = O::State::default();
    perform_possible::<O>(&mut state, prefix);

    let [earlier, later] = [(); 2].map(|()| {
        for _ in 0..GROWTH_REPETITIONS {
            perform_possible::<O>(&mut state, calls);
        }
        content_size(&state)
    });
    later > earlier
}

fn perform_possible<O: Object>(state: &mut O::State, calls: &[O::Call]) {
    for call in calls {
        if O::is_possible(state, call) {
            O::perform(state, call);
        }
    }
}
