//! Describes the error in times that were computed from rounded durations.
//!
//! A log may record only one time of each call, and a rounded duration. The import then *computes*
//! the other time, and moves it outwards to be safe. So the call may look longer than it was, by at
//! most the *slack*.

use crate::formats::calls::CallSpan;

/// The kind of time that was computed, and the width of the slack.
#[derive(Clone, Copy, Default, PartialEq)]
pub(in crate::formats) enum Slack {
    #[default]
    /// All times were recorded, or computed exactly.
    None,
    /// The starts were computed, and may be this much too early.
    OfBegins(u64),
    /// The ends were computed, and may be this much too late.
    OfEnds(u64),
}

impl Slack {
    pub(super) fn width(self) -> u64 {
        match self {
            Slack::None => 0,
            Slack::OfBegins(width) | Slack::OfEnds(width) => width,
        }
    }

    pub(super) fn are_starts_computed(self) -> bool {
        matches!(self, Slack::OfBegins(_))
    }

    /// Returns true if a call may have taken no time at all, because it is no longer than the
    /// slack.
    pub(in crate::formats) fn may_be_instant(self, call: &CallSpan) -> bool {
        call.end
            .is_some_and(|end| end.saturating_sub(call.begin) <= self.width())
    }

    /// Returns the times that show the order of a client's calls, as a key for sorting. A computed
    /// time shows nothing, so 0 takes its place.
    pub(super) fn recorded_times(self, call: &CallSpan) -> (u64, u64) {
        match self {
            // A call without an end counts as instant, because its client may have given up at
            // once.
            Slack::None => (call.begin, call.end.unwrap_or(call.begin)),
            Slack::OfBegins(_) => (call.end.unwrap_or(call.begin), 0),
            Slack::OfEnds(_) => (call.begin, 0),
        }
    }
}
