//! Enumerates the sets of unsynced changes that a crash may lose, the most revealing first.
//!
//! A *change*, or *step*, is the smallest part of a call that can be lost, and is identified by its
//! index in `Recording::steps`. A crash first loses all unsynced changes, then singles out one
//! change at a time, and ends with all combinations. After unsynced writes to the pages `a`, `b`
//! and `c` of one file, it loses:
//!
//! ```text
//!   a b c    everything
//!   - b c    all but `a`, which comes first because it is the header
//!   a - -    only `a`
//!   …        the same for `c` and `b`, and then the remaining combinations
//! ```
//!
//! Each such line is a `Selection`. It may be impossible under a model of the disk, for example if
//! it keeps a change that needs a lost one. `Dependencies` holds a model's rules, and turns the
//! selection into a possible disk.

use std::collections::BTreeSet;

use crate::disk::crash::dependencies::Dependencies;
use crate::disk::crash::image::Change;
use crate::disk::crash::recording::Step;
use crate::rng::FaultRng;

/// The maximum number of unsynced changes for which all combinations are tried. That makes 1,024
/// disks.
pub(super) const EXHAUSTIVE_MAX: usize = 10;

/// The unsynced changes that a crash loses, before the rules of a model apply.
#[derive(Clone, Copy)]
pub(super) enum Selection {
    All,
    /// The changes that a variation chooses for this step.
    SingledOut(usize, Variation),
    /// One bit for each unsynced change.
    Combination(usize),
}

/// A way to single out one change.
#[derive(Clone, Copy)]
pub(super) enum Variation {
    /// Keeps the change, and loses all others.
    OnlyKept,
    /// Loses the change, and keeps all others.
    OnlyLost,
    /// Keeps everything up to and including the change, and loses the rest.
    LastKept,
    /// Loses all changes to the same file.
    WholeFileLost,
    /// Tears the change, so that only its first half arrives. Keeps the earlier changes and the
    /// next one, and loses the rest.
    ///
    /// The next change matters in an append, where it is the file's new size. Without that, the
    /// torn page would lie beyond the end of the file.
    FirstHalfKept,
    /// The same, but only the second half arrives.
    SecondHalfKept,
    /// Ignores the change, and loses a random quarter of all changes. This reaches further
    /// combinations where there are too many to try all.
    Random,
}

const VARIATIONS: [Variation; 7] = [
    Variation::OnlyKept,
    Variation::OnlyLost,
    Variation::LastKept,
    Variation::WholeFileLost,
    Variation::FirstHalfKept,
    Variation::SecondHalfKept,
    Variation::Random,
];

impl Selection {
    /// Returns the selection with this number, or `None` if all selections have been tried.
    pub(super) fn nth(
        number: usize,
        steps: &[Step],
        unsynced: &BTreeSet<usize>,
    ) -> Option<Selection> {
        // The order is: everything, then each variation of each change, then all combinations.
        let Some(number) = number.checked_sub(1) else {
            return Some(Selection::All);
        };

        let count = unsynced.len();
        let Some(mask) = number.checked_sub(count * VARIATIONS.len()) else {
            let step = singled_out(steps, unsynced)[number / VARIATIONS.len()];
            let variation = VARIATIONS[number % VARIATIONS.len()];
            return Some(Selection::SingledOut(step, variation));
        };

        if count > EXHAUSTIVE_MAX || mask >= 1 << count {
            return None;
        }
        Some(Selection::Combination(mask))
    }

    /// Returns the changes that this selection loses, before the rules of a model apply.
    fn lost(
        self,
        steps: &[Step],
        unsynced: &BTreeSet<usize>,
        rng: &mut FaultRng,
    ) -> BTreeSet<usize> {
        let changes = unsynced.iter().copied().enumerate();
        let lost = changes.filter(|&(place, step)| match self {
            Selection::All => true,
            Selection::Combination(mask) => (mask >> place) & 1 == 1,
            Selection::SingledOut(chosen, variation) => match variation {
                Variation::OnlyKept => step != chosen,
                Variation::OnlyLost => step == chosen,
                Variation::LastKept => step > chosen,
                Variation::WholeFileLost => steps[step].inode == steps[chosen].inode,
                // The two differ only in whether the torn step itself is listed as lost. That is
                // how a `CrashState` says which half arrives.
                Variation::FirstHalfKept => step == chosen || step > chosen + 1,
                Variation::SecondHalfKept => step > chosen + 1,
                Variation::Random => rng.below(4) == 0,
            },
        });
        lost.map(|(_, step)| step).collect()
    }

    /// Like [`Selection::lost`], but adjusted to a disk that the model allows.
    pub(super) fn lost_under(
        self,
        rules: &Dependencies,
        steps: &[Step],
        unsynced: &BTreeSet<usize>,
        rng: &mut FaultRng,
    ) -> BTreeSet<usize> {
        let mut lost = self.lost(steps, unsynced, rng);
        // Keep the changes that the one kept change needs. Otherwise it would be lost with them.
        if matches!(self, Selection::SingledOut(_, Variation::OnlyKept)) {
            rules.keep_needed(unsynced, &mut lost);
        }
        rules.lose_dependents(unsynced, &mut lost);
        lost
    }

    /// Returns the write that this selection tears, under a model that allows torn writes.
    pub(super) fn torn(self, steps: &[Step]) -> Option<usize> {
        match self {
            Selection::SingledOut(step, Variation::FirstHalfKept | Variation::SecondHalfKept)
                if matches!(steps[step].change, Change::Page(..)) =>
            {
                Some(step)
            }
            _ => None,
        }
    }
}

/// Chooses at random one of the losses that a `CrashPlan` tries. Losing everything finds most
/// bugs, so it is chosen half of the time, and whenever the choice would lose nothing.
pub(in crate::mechanisms::disk::crash) fn draw_loss(
    rules: &Dependencies,
    steps: &[Step],
    unsynced: &BTreeSet<usize>,
    rng: &mut FaultRng,
) -> BTreeSet<usize> {
    let number = rng.below((unsynced.len() * VARIATIONS.len() + 1) as u64) as usize;
    let selection = Selection::nth(number, steps, unsynced).unwrap_or(Selection::All);
    let lost = selection.lost_under(rules, steps, unsynced, rng);
    if lost.is_empty() || rng.below(2) == 0 {
        return unsynced.clone();
    }
    lost
}

/// Returns the unsynced changes in the order in which they are singled out: new sizes, then first
/// pages, and then the others, each from the latest backwards. Sizes and headers say where
/// everything else is, and often come before many other pages.
fn singled_out(steps: &[Step], unsynced: &BTreeSet<usize>) -> Vec<usize> {
    let mut order = Vec::from_iter(unsynced.iter().rev().copied());
    order.sort_by_key(|step| match &steps[*step].change {
        Change::Resize(_) => 0,
        Change::Page(bytes, _) if bytes.start == 0 => 1,
        _ => 2,
    });
    order
}
