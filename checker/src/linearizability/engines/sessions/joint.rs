//! Guides a *joint* search, which looks for one order of the calls on several keys. The search
//! builds that order by *placing* one call after another.
//!
//! Linearizability is normally local, so keys need no joint order. But if a coarse clock gives
//! calls the same time, only their *sessions* (processes) order them, and a session spans keys.
//! Below, each key by itself has an order, with the read before the write. But each session writes
//! before it reads, so together these orders form a cycle:
//!
//! ```text
//! session A: write x=1, read y=nil     all at the same time
//! session B: write y=1, read x=nil
//! ```
//!
//! Each key was checked by itself first, and the order found for it is its *guide*. The search
//! follows the guides where it can. Where they contradict each other, it places a call *out of
//! turn*, ahead of its predecessor in the guide.

use super::{NONE, SessionSearch};

/// The key and the guide of each call, for a search on several keys.
#[derive(Default)]
pub(crate) struct JointCalls {
    /// The index of each call's key. Empty if the search has only one key.
    pub(crate) keys: Vec<u32>,
    /// Each call's predecessor in its guide, or [`NONE`].
    pub(crate) previous_in_guide: Vec<u32>,
}

impl JointCalls {
    pub(super) fn key_of(&self, call: u32) -> usize {
        self.keys.get(call as usize).map_or(0, |key| *key as usize)
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(&*self.keys) + size_of_val(&*self.previous_in_guide)
    }
}

impl SessionSearch {
    /// Returns the next step by the guide towards `call`, which its session and real time allow
    /// next. That is `call` itself, or a call with unknown outcome that the guide puts before it.
    /// Returns `None` if a completed call must come first.
    pub(super) fn next_in_guide(&self, call: u32) -> Option<u32> {
        let mut first = call;
        while let Some(earlier) = self.awaited_in_guide(first) {
            if !self.call(earlier).is_unknown() {
                return None;
            }
            first = earlier;
        }

        // Calls are numbered in order of invocation, and `begun` counts those invoked so far.
        let has_begun = first < self.now.begun;
        // A call is free if it is unplaced, and its predecessor in its session is placed.
        (has_begun && self.is_free(first)).then_some(first)
    }

    pub(super) fn is_out_of_turn(&self, call: u32) -> bool {
        self.awaited_in_guide(call).is_some()
    }

    /// Returns the call's predecessor in its guide, if that is not placed yet.
    fn awaited_in_guide(&self, call: u32) -> Option<u32> {
        let earlier = self.joint.previous_in_guide[call as usize];
        (earlier != NONE && !self.is_placed[earlier as usize]).then_some(earlier)
    }
}
