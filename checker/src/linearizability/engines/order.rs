//! Builds the order of calls that an engine found.

const NONE: u32 = u32::MAX;

/// The default records nothing, as while a search runs.
#[derive(Default)]
pub(crate) struct OrderTrace {
    /// [`NONE`] if the optional call at this position was placed later.
    calls: Vec<u32>,
    /// The position of each call that may still be placed later.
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
        let Some(optional) = self.optional.get_mut(call as usize) else {
            return;
        };
        let earlier = std::mem::replace(optional, NONE);
        if let Some(place) = self.calls.get_mut(earlier as usize) {
            *place = NONE;
        }
        self.calls.push(call);
    }

    /// Puts the call before the next one, unless it is placed later.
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
