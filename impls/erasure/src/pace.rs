//! Paces a node's work: how many values (*texts*) it repairs at once, and how soon it repeats an
//! unanswered message (a *question*) to the nodes that store the coded *pieces* of a text.
//!
//! With large texts, repairs and repetitions would fill the links, and clients would wait behind
//! them until they time out. A node does not know the size of a text that it lacks, so it goes by
//! the largest piece that it has had.
//!
//! The constants are those of a server. Searches have only tiny texts, and would never be slowed
//! down. So each constant goes through `batch_length`, which caps any number by the setting
//! `batch-limit`. A search can lower that setting to make its texts count as large.

use tribunal_own::Setup;
use tribunal_own::limits::batch_length;

use super::bugs::NEVER_COMPARES;

/// The maximum number of repairs at once, with small pieces.
const REPAIRS_MAX: usize = 16;

/// The unit in which the size of a piece is measured. A piece below one unit is small.
const UNIT_BYTES: usize = 4 << 10;

/// The number of units that delay the repetition of a question by one expiry of its timer.
const UNITS_PER_EXPIRY: usize = 4;
/// The longest such delay, in expiries.
const EXPIRIES_MAX: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Pace {
    /// The size of the largest piece, in units.
    units: usize,
    /// The expiries since questions were last repeated.
    expiries: usize,
}

impl Pace {
    pub(super) fn note_piece(&mut self, piece: &[u8], setup: &Setup) {
        // This flag replays releases up to 0.5.0. It is named after their main difference, that
        // heartbeats compared no versions. They had no pacing either, so leave `units` at 0.
        if !setup.has_bug(NEVER_COMPARES) {
            self.units = self
                .units
                .max(piece.len() / batch_length(UNIT_BYTES, setup));
        }
    }

    /// Returns the number of repairs that may run at once: 16 for small pieces, and down to 1 for
    /// large ones.
    pub(super) fn repairs_max(&self, setup: &Setup) -> usize {
        (batch_length(REPAIRS_MAX, setup) / (self.units + 1)).max(1)
    }

    /// Counts an expiry of the timer, and returns whether questions are repeated now.
    pub(super) fn repeats(&mut self, setup: &Setup) -> bool {
        let wanted = self.units / batch_length(UNITS_PER_EXPIRY, setup);
        let is_due = self.expiries >= wanted.min(batch_length(EXPIRIES_MAX, setup));
        self.expiries = if is_due { 0 } else { self.expiries + 1 };
        is_due
    }
}
