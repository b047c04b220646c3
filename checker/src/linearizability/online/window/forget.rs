//! Removes old operations from the window of a live check, once the window has an order. The way to
//! do so depends on the object:
//!
//! - Counters, locks, queues and stacks: take the first calls, if they all complete before the
//!   others begin. If all their orders end in the same state, that becomes the new initial state.
//!   This hides no violation. A call with unknown outcome never completes, so nothing after it is
//!   forgotten.
//! - Registers: forget the calls that a later write hides (`super::hiding`).
//! - Sets and logs forget nothing.

use tribunal_histories::Value;

use super::hiding::hidden_calls;
use super::{KeyWindow, WindowOp};
use crate::linearizability::calls::encode::KeyHistory;
use crate::linearizability::calls::object::{Call, NEVER};
use crate::spec::Spec;

/// A position after every event.
const END_OF_HISTORY: u32 = NEVER - 1;

impl WindowOp {
    fn is_open(&self) -> bool {
        self.completed == NEVER
    }
}

impl KeyWindow {
    /// Forgets operations as the module describes. `order` is an order of the calls of `key`.
    pub(super) fn forget_old_operations(&mut self, key: &KeyHistory, order: &[u32]) {
        let (calls, operations) = key.calls(END_OF_HISTORY);
        let mut is_kept = vec![false; self.len()];
        let is_forgotten = match finished_prefix(key, &calls, order) {
            Some((length, state)) => {
                self.initial = Some(state);
                (0..calls.len()).map(|call| call < length).collect()
            }
            None => {
                let first_open = self.operations.iter().find(|it| it.is_open());
                hidden_calls(
                    &key.object,
                    &calls,
                    first_open.map_or(NEVER, |it| it.invoked),
                )
            }
        };

        // Operations that failed or reveal nothing have no call, so `is_kept` stays false for them.
        for ((call, operation), is_forgotten) in calls.iter().zip(operations).zip(is_forgotten) {
            // The call has an unknown outcome both while its operation is open, and after that has
            // ended with `info`. An open read may still get a response, but a lost read never will.
            let has_ended_unknown =
                call.is_unknown() && !self.operations[operation as usize].is_open();
            let is_lost_read = has_ended_unknown && key.object.effect(call.class).is_read_only();
            is_kept[operation as usize] = !is_forgotten && !is_lost_read;
        }

        let mut is_kept = is_kept.into_iter();
        self.operations.retain(|_| is_kept.next() == Some(true));
        self.operations.shrink_to_fit();
    }
}

/// Finds the longest prefix of calls that complete before all others begin. Returns its length and
/// final state, if all orders agree on that state.
fn finished_prefix(key: &KeyHistory, calls: &[Call], order: &[u32]) -> Option<(usize, Value)> {
    use Spec::*;
    // All valid orders of the same calls leave these objects in the same state. For example, a lock
    // is held if it was acquired more often than released. For a container, that is true only of
    // its size. So its state is certain only if it ends up empty.
    let is_order_independent = matches!(
        key.spec,
        Counter | Mutex | OwnedMutex | ReentrantMutex | FencedLock | Semaphore | ReadersWriterLock
    );
    if !is_order_independent && !key.spec.is_container() {
        return None;
    }

    let (mut length, mut completed) = (None, 0);
    for (place, call) in calls.iter().enumerate() {
        completed = completed.max(call.completed);
        if completed < calls.get(place + 1).map_or(NEVER, |next| next.invoked) {
            length = Some(place + 1);
        }
    }

    // These calls precede all others in real time, so they are also the first calls of `order`.
    let state = key.object.state_after(calls, order.get(..length?)?)?;
    match key.object.steps.show(state) {
        // The content of a container depends on the order, unless it is empty.
        Value::List(elements) if !is_order_independent && !elements.is_empty() => None,
        // A number beyond 64 bits is shown as a string, which cannot be an initial value.
        Value::Text(_) => None,
        state => Some((length?, state)),
    }
}
