//! The *window* of `Strategy::Likely`: the span of events in which the bank's search tries every
//! open transfer as a move of its own, to avoid an overdraft.
//!
//! Such moves are too many to try everywhere. So there is no window until the search is stuck. The
//! window then ends at the furthest event that an order has reached, and grows backwards from
//! there.

use std::ops::Range;

/// The number of steps without progress after which the window is widened.
const IDLE_MAX: u32 = 1 << 12;

/// The additional steps that the search gets inside its window, for each event of the widest
/// window. It tries every open transfer there, so it needs more.
const STEPS_PER_WINDOW_EVENT: u32 = 64;

/// The initial size of the window. It grows fourfold while the search is stuck at the same event.
const FIRST_WINDOW: u32 = 32;

#[derive(Default)]
pub(super) struct Window {
    events: Range<u32>,
}

impl Window {
    pub(super) fn contains(&self, event: u32) -> bool {
        self.events.contains(&event)
    }

    /// Returns the number of steps that the search may take without getting past `furthest`.
    pub(super) fn patience(&self, furthest: u32, widest: u32) -> u32 {
        if self.contains(furthest) {
            return IDLE_MAX + STEPS_PER_WINDOW_EVENT * widest;
        }
        IDLE_MAX
    }

    /// Opens or widens the window before the event `furthest`, and returns its first event. Returns
    /// `None` if the window cannot grow, or would have more than `widest` events.
    pub(super) fn widen(&mut self, furthest: u32, widest: u32) -> Option<u32> {
        let is_same_event = self.events.end == furthest + 1;
        if is_same_event && self.events.start == 0 {
            return None;
        }

        let size = if is_same_event {
            4 * self.events.len() as u32
        } else {
            FIRST_WINDOW
        };
        if size > widest {
            return None;
        }
        self.events = furthest.saturating_sub(size)..furthest + 1;
        Some(self.events.start)
    }
}
