//! Builds the linearization that the search in `search` has found.
//!
//! That search keeps only its list of decisions, such as "place this call next". It abandons most
//! paths, so it records no order for them. Once it has ended, it applies the kept decisions again,
//! this time with an `OrderTrace`.
//!
//! When the search places a write, every other open write becomes *skippable*: it could have taken
//! effect just before, where no call sees it. A skippable write gets that position provisionally.
//! For example, `write 1` and `write 2` overlap:
//!
//! ```text
//! the search places `write 1`          write 2 (provisional), write 1
//! then it skips `write 2`              write 2, write 1
//! or it places `write 2` after all     write 1, write 2
//! ```

const NONE: u32 = u32::MAX;

/// Records an order of calls. The default value records
/// nothing, and is used while a search runs.
#[derive(Default)]
pub(crate) struct OrderTrace {
    /// The order so far. An entry is [`NONE`] if it was provisional, and its call was placed later.
    calls: Vec<u32>,
    /// For each call, its provisional position in `calls`, or [`NONE`].
    provisional: Vec<u32>,
}

impl OrderTrace {
    pub(crate) fn new(calls: usize) -> Self {
        OrderTrace {
            calls: Vec::with_capacity(calls),
            provisional: vec![NONE; calls],
        }
    }

    #[inline]
    pub(crate) fn place(&mut self, call: u32) {
        // The default trace has no entries, so it returns here.
        let Some(provisional) = self.provisional.get_mut(call as usize) else {
            return;
        };
        // Erase the provisional position, if the call has one.
        let earlier = std::mem::replace(provisional, NONE);
        if let Some(place) = self.calls.get_mut(earlier as usize) {
            *place = NONE;
        }
        self.calls.push(call);
    }

    /// Gives a skippable call a provisional position at the end of the order. Placing the call
    /// later erases that position.
    #[inline]
    pub(crate) fn became_skippable(&mut self, call: u32) {
        if let Some(provisional) = self.provisional.get_mut(call as usize) {
            *provisional = self.calls.len() as u32;
            self.calls.push(call);
        }
    }

    pub(crate) fn into_calls(mut self) -> Vec<u32> {
        self.calls.retain(|&call| call != NONE);
        self.calls
    }
}
