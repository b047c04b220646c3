//! Slows down a node's background traffic if the store holds large values.
//!
//! The store splits each value into coded *pieces* on several nodes. A node repairs the pieces that
//! it lacks, and repeats unanswered messages when a timer expires. With large values, this traffic
//! would fill the links, and clients would wait behind it until they time out.
//!
//! A node does not know the size of a value that it lacks. So it goes by the largest piece that it
//! has had:
//!
//! | largest piece | repairs at once | messages are repeated |
//! |---|---|---|
//! | below 4 KiB | 16 | at every expiry |
//! | 16 KiB | 3 | at every second expiry |
//! | 160 KiB or more | 1 | at every eleventh expiry |
//!
//! These numbers are those of a server. The values in a model check are tiny, so it would never
//! test the slower paces. Each constant therefore goes through `batch_length`, which caps it by the
//! setting `batch-limit`. A search can lower that setting, so that its values count as large.

use tribunal_own::Setup;
use tribunal_own::limits::batch_length;

use super::bugs::NEVER_COMPARES;

/// The maximum number of repairs at once, with small pieces.
const REPAIRS_MAX: usize = 16;

/// The unit in which the size of a piece is measured. A piece below one unit is small.
const UNIT_BYTES: usize = 4 << 10;

/// One expiry of the timer is skipped for each this many units of the largest piece.
const UNITS_PER_EXPIRY: usize = 4;

/// The most expiries that are skipped in a row.
const EXPIRIES_MAX: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Pace {
    /// The size of the largest piece, in units.
    units: usize,
    /// The expiries that were skipped since messages were last repeated.
    expiries: usize,
}

impl Pace {
    /// Records the size of a piece that the node has received or loaded.
    pub(super) fn note_piece(&mut self, piece: &[u8], setup: &Setup) {
        // This seeded bug restores the behaviour of releases up to 0.5.0, so that their recorded
        // runs can be replayed. Those releases had no pacing, so leave `units` at 0. The bug is
        // named after their main flaw: heartbeats compared no versions.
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

    /// Counts an expiry of the timer, and returns whether unanswered messages are repeated now.
    pub(super) fn repeats(&mut self, setup: &Setup) -> bool {
        let skips_for_size = self.units / batch_length(UNITS_PER_EXPIRY, setup);
        let skips = skips_for_size.min(batch_length(EXPIRIES_MAX, setup));
        let is_due = self.expiries >= skips;
        self.expiries = if is_due { 0 } else { self.expiries + 1 };
        is_due
    }
}
