//! Notices that a search is stuck, and decides how much work [`super::windows`] may do.
//!
//! A *window* is a short span of the history. If its calls have no order from any state, the whole
//! history has none. A *move* is one decision of a search, such as to put a call next in the order.
//! Moves also measure its work.
//!
//! A search of a valid history gets stuck too, and then all work on windows is wasted. So windows
//! get only a small share of the moves that the search has made without getting further.

/// The minimum length of a stall before windows are tried. A search of a valid history rarely
/// backtracks for longer.
const STALL_MOVES_MIN: u64 = 1 << 14;

/// The number of calls in the history for which the first attempt waits one more move. An attempt
/// scans the whole history, and one move takes far longer than a scan of this many calls.
const CALLS_PER_STALLED_MOVE: u64 = 32;

/// The number of stalled moves that earn windows one move. Each attempt waits twice as long as the
/// last, so together they add at most a sixteenth to a stall.
const STALLED_MOVES_PER_WINDOW_MOVE: u64 = 32;

/// Counts the moves that a search has made since it last got further.
pub(crate) struct Stall {
    /// The call whose completion no order has explained so far.
    call: Option<u32>,
    moves: u64,
    /// The length of a stall at which windows are first tried.
    first_attempt: u64,
    next_attempt: u64,
}

impl Stall {
    /// Creates the counter for a search of `calls` calls.
    pub(crate) fn new(calls: usize) -> Self {
        let first_attempt = STALL_MOVES_MIN.max(calls as u64 / CALLS_PER_STALLED_MOVE);
        Stall {
            call: None,
            moves: 0,
            first_attempt,
            next_attempt: first_attempt,
        }
    }

    /// Records that the search has made `moves` more moves, and that `furthest` is the call whose
    /// completion it cannot explain yet. If an attempt is due, returns the number of moves that
    /// windows may make.
    pub(crate) fn record_turn(&mut self, furthest: u32, moves: u64) -> Option<u64> {
        if self.call != Some(furthest) {
            self.call = Some(furthest);
            self.moves = 0;
            self.next_attempt = self.first_attempt;
            return None;
        }

        self.moves += moves;
        if self.moves < self.next_attempt {
            return None;
        }
        self.next_attempt = 2 * self.moves;
        Some(self.moves / STALLED_MOVES_PER_WINDOW_MOVE)
    }
}
