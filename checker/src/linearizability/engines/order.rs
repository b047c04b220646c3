//! Builds the order of calls that an engine found.
//!
//! A write becomes *optional* when another write is placed while it is open. It can then come just
//! before that write, where no call sees it, unless the search places it later.

const NONE: u32 = u32::MAX;

/// Records the order of calls while a search's moves are replayed. The default value records
/// nothing, and is used while a search runs.
#[derive(Default)]
pub(crate) struct OrderTrace {
    /// The order so far. An entry is [`NONE`] if the optional call at this position was placed
    /// later.
    calls: Vec<u32>,
    /// For each optional call, its provisional position in `calls`.
    optional: Vec<u32>,
}

impl OrderTrace {
    pub(crate) fn new(calls: usize) -> Self {
        OrderTrace {
            calls: Vec::with_capacity(calls),
            optional: vec![NONE; calls],
        }
    }

    #[inline]
    pub(crate) fn place(&mut self, call: u32) {
        // The default trace has no entries, so it returns here.
        let Some(optional) = self.optional.get_mut(call as usize) else {
            return;
        };
        // Erase the provisional position, if the call has one.
        let earlier = std::mem::replace(optional, NONE);
        if let Some(place) = self.calls.get_mut(earlier as usize) {
            *place = NONE;
        }
        self.calls.push(call);
    }

    /// Gives an optional call a provisional position at the end of the order. Placing the call
    /// later erases that position.
    #[inline]
    pub(crate) fn became_optional(&mut self, call: u32) {
        if let Some(optional) = self.optional.get_mut(call as usize) {
            *optional = self.calls.len() as u32;
            self.calls.push(call);
        }
    }

    pub(crate) fn into_calls(mut self) -> Vec<u32> {
        self.calls.retain(|&call| call != NONE);
        self.calls
    }
}
