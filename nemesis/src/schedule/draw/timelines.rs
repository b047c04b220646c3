//! Chooses the times of random faults that come at a pace of their own. Each kind of fault gets a
//! *timeline*, whatever the other kinds do, so faults may overlap:
//!
//! ```text
//! kill       2-4 s, 7-9 s
//! pause      3-5 s
//! ```
//!
//! Each timeline has its own random stream, so adding a kind does not move the other kinds. The
//! result is a list of *slots*, which get their nodes later. One slot of each timeline is *sure*:
//! the schedule must contain its fault.

use std::collections::BTreeSet;

use super::{KindDraw, TimeSlot, upgrades};
use crate::rng::FaultRng;
use crate::schedule::options::FaultPace;
use crate::vocabulary::FaultKind;

/// Generates the slots of all generators that take no turns. A *generator* makes one kind of fault
/// at one place, such as "kills of the service `db`".
///
/// A kind has one timeline for all its places, which its first generator draws. Upgrades are the
/// exception: each place upgrades its own nodes, and so has its own timeline.
pub(super) fn draw(generators: &mut [KindDraw]) -> Vec<TimeSlot> {
    let mut slots = Vec::new();
    let mut kinds_with_timeline = BTreeSet::new();
    for (index, generator) in generators.iter_mut().enumerate() {
        if generator.takes_turns {
            continue;
        }
        if generator.fault == FaultKind::Upgrade {
            slots.extend(upgrades::timeline(index, generator));
        } else if kinds_with_timeline.insert(generator.fault) {
            slots.extend(draw_timeline(index, generator.pace, &mut generator.rng));
        }
    }

    // A sure fault will *roll* through all nodes, one after the other, if its kind can.
    for slot in slots.iter_mut().filter(|slot| slot.sure) {
        generators[slot.generator].lengthen_for_rolling(slot);
    }
    slots
}

/// Generates one timeline for the generator with the index `owner`, and makes a random slot sure.
///
/// The slots lie between `pace.start` and `pace.end`. On average, one begins every `pace.interval`
/// and lasts for `pace.lasts`.
fn draw_timeline(owner: usize, pace: FaultPace, rng: &mut FaultRng) -> Vec<TimeSlot> {
    // The mean time from the end of a fault to the start of the next.
    let gap = pace.interval - pace.lasts;
    let slot = |at, lasts| TimeSlot {
        generator: owner,
        at,
        lasts,
        sure: false,
        node: None,
    };

    let mut slots = Vec::new();
    let mut at = pace.start + rng.between(0, gap);
    loop {
        let lasts = pace.draw_lasts(rng);
        if at + lasts > pace.end {
            break;
        }
        slots.push(slot(at, lasts));
        // Each gap is between half and one and a half times the mean.
        at += lasts + rng.between(gap.div_ceil(2), gap * 3 / 2);
    }
    // Every kind must occur at least once.
    if slots.is_empty() {
        let lasts = pace.draw_lasts(rng);
        let at = rng.between(pace.start, pace.end - lasts);
        slots.push(slot(at, lasts));
    }

    let sure = rng.below(slots.len() as u64) as usize;
    slots[sure].sure = true;
    slots
}
