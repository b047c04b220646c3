//! Limits the combinations of transfers with unknown outcome that the bank's search tries.
//!
//! Such a transfer may take effect at any time, or never. Some combination of them can explain
//! nearly any read, so to try all combinations would take too long. But few really take effect
//! between two reads. The *effort* limits their number, at first to one. Each *region* of the
//! history has its own effort, which rises if the search is stuck there.

/// The limits on the search among transfers of unknown outcome.
#[derive(Clone, Copy)]
pub(super) struct Effort {
    /// The maximum number of transfers of unknown outcome between two reads.
    pub(super) unknown: usize,
    /// The maximum number of sets of transfers that lead to a read.
    pub(super) sets: usize,
    /// The maximum number of steps to find these sets.
    pub(super) steps: u32,
    /// True if only one open read is tried as the next, instead of all.
    pub(super) tries_one_read: bool,
}

const UNLIMITED: Effort = Effort {
    unknown: usize::MAX,
    sets: usize::MAX,
    steps: u32::MAX,
    tries_one_read: false,
};

/// The efforts in the order in which they are tried. Usually few transfers of unknown outcome take
/// effect at a time, but many do after an outage.
const EFFORTS: [Effort; 5] = [
    // A single such transfer allows few sets, so this effort needs no other limit.
    Effort {
        unknown: 1,
        ..UNLIMITED
    },
    Effort::limited(3, 16, 1 << 14),
    Effort::limited(6, 64, 1 << 18),
    Effort::limited(usize::MAX, 64, 1 << 18),
    UNLIMITED,
];

/// The positions of the first and the last entry in [`EFFORTS`].
const LEAST_EFFORT: usize = 0;
const FULL_EFFORT: usize = EFFORTS.len() - 1;

impl Effort {
    const fn limited(unknown: usize, sets: usize, steps: u32) -> Self {
        Effort {
            unknown,
            sets,
            steps,
            tries_one_read: true,
        }
    }
}

/// The number of consecutive events that share an effort.
const REGION: u32 = 256;

/// The number of steps without progress after which the effort is raised. *Progress* means that
/// some order gets to a later event than all others.
const IDLE_MAX: u32 = 1 << 17;

/// The efforts of one search.
pub(super) struct Efforts {
    /// For each region, a position in [`EFFORTS`].
    by_region: Vec<usize>,
    /// True if a limit has left moves out.
    pub(super) has_skipped: bool,
}

impl Efforts {
    pub(super) fn least(events: usize) -> Self {
        Efforts::all_at(LEAST_EFFORT, events)
    }

    pub(super) fn full(events: usize) -> Self {
        Efforts::all_at(FULL_EFFORT, events)
    }

    fn all_at(effort: usize, events: usize) -> Self {
        Efforts {
            by_region: vec![effort; events / REGION as usize + 1],
            has_skipped: false,
        }
    }

    pub(super) fn at(&self, event: u32) -> Effort {
        EFFORTS[self.by_region[(event / REGION) as usize]]
    }

    /// Returns true if the search probably needs more effort to get past the event `furthest`. It
    /// has made no progress for long, or has backtracked by more than a region. `here` is its
    /// current event, or `None` if it has run out of moves.
    pub(super) fn are_too_low(&self, furthest: u32, here: Option<u32>, idle_steps: u32) -> bool {
        let can_rise = self.by_region.iter().any(|&it| it != FULL_EFFORT);
        let is_far_behind = here.is_none_or(|here| here + REGION < furthest);
        // More effort only helps if a limit left moves out.
        self.has_skipped && can_rise && (idle_steps > IDLE_MAX || is_far_behind)
    }

    /// Raises the effort in the region of the event `furthest`, and in the region before. Returns
    /// the first event of these regions, or `None` if only the full effort is left.
    pub(super) fn raise(&mut self, furthest: u32) -> Option<u32> {
        let region = furthest / REGION;
        let first = region.saturating_sub(1);
        let efforts = &mut self.by_region[first as usize..=region as usize];
        // The full effort is for a fresh search.
        if efforts.iter().any(|&it| it + 1 >= FULL_EFFORT) {
            return None;
        }
        efforts.iter_mut().for_each(|effort| *effort += 1);
        Some(first * REGION)
    }
}
