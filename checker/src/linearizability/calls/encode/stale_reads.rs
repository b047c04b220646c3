//! Reduces *stale reads* to ordinary calls. A user's model may allow such a read to return any
//! earlier state of its key.
//!
//! A stale read is like an ordinary read that was invoked long ago. So `backdate_stale_reads` moves
//! its invocation to the key's first event:
//!
//! ```text
//! write 1, write 2     |---|  |---|
//! stale read -> 1                    |---|
//! backdated            |-----------------|
//! ```
//!
//! But a search with many such long reads takes quadratic time. So the checker first tries
//! `calls_looking_back`, in which each read reaches back only a little.

use rustc_hash::FxHashMap;

use super::{END_OF_HISTORY, KeyHistory, KeyOp, NONE, OpStatus};
use crate::linearizability::calls::object::Call;

/// Moves the invocation of each stale read that has a response to the key's first event.
///
/// All these reads then overlap. Among reads with the same response, only the first to complete
/// needs a position in the order, because the others can follow it at once. So they are left out.
pub(super) fn backdate_stale_reads(operations: &mut [KeyOp]) {
    let is_answered_stale = |op: &KeyOp| op.is_stale && op.status == OpStatus::Answered;
    let mut first_ends: FxHashMap<u32, u32> = FxHashMap::default();
    for read in operations.iter().filter(|op| is_answered_stale(op)) {
        let first_end = first_ends.entry(read.class).or_insert(read.completed);
        *first_end = read.completed.min(*first_end);
    }
    if first_ends.is_empty() {
        return;
    }

    let beginning = operations[0].invoked;
    for read in operations.iter_mut().filter(|op| is_answered_stale(op)) {
        if first_ends[&read.class] == read.completed {
            read.invoked = beginning;
        } else {
            read.class = NONE;
        }
    }
    operations.sort_by_key(|op| op.invoked);
}

impl KeyHistory {
    /// Like [`Self::all_calls`], but a backdated read reaches back by at most `look_back` other
    /// operations. A valid order of these calls is also valid for the key. Returns `None` if the
    /// limit would change nothing.
    pub(crate) fn calls_looking_back(&self, look_back: usize) -> Option<Vec<Call>> {
        let others = self.operations.iter().filter(|op| !op.is_stale);
        let invocations: Vec<u32> = others.map(|op| op.invoked).collect();
        let has_stale_reads = invocations.len() < self.operations.len();
        if invocations.len() <= look_back || !has_stale_reads {
            return None;
        }

        let limited = |op: &KeyOp| {
            let mut call = self.call(op, END_OF_HISTORY)?;
            // Count back from the last operation that began before the read completed.
            let begun = invocations.partition_point(|invoked| *invoked < op.completed);
            if op.is_stale && !call.is_unknown() && begun > look_back {
                call.invoked = invocations[begun - look_back];
            }
            Some(call)
        };
        Some(self.operations.iter().filter_map(limited).collect())
    }
}
