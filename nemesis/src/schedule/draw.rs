//! Generates a random schedule from a seed.
//!
//! A system consists of *places*: its services, and the edges between them. A single cluster is one
//! place. Faults first get their times, by one of two rules:
//!
//! - Each kind has a *timeline* at its own pace, from its own random stream, so adding a kind does
//!   not change the times of the other kinds. Each fault goes to the free place that has had the
//!   fewest faults.
//! - The faults of services, and of a cluster that recovers slowly, take [`turns`] instead, unless
//!   the user sets a pace.
//!
//! Then each fault gets its nodes and options ([`kind`]), so that it fits next to the others
//! ([`placement`]).
//!
//! One fault of each kind is *sure*: it must be in the schedule. It names its nodes, because a role
//! may be vacant during the run, and uses a role only if the options allow nothing else. No
//! overlapping fault can take its nodes away. Sure faults are placed first. Other faults are placed
//! by time, and left out if no node is free.

mod coverage;
mod kind;
mod place;
mod placement;
pub(super) mod stack;
mod turns;
mod upgrades;

use std::collections::BTreeSet;

use self::kind::KindDraw;
use self::place::Place;
use self::placement::Placement;
use super::Schedule;
use super::options::{DrawError, FaultPace, ScheduleOptions};
use crate::rng::{FaultRng, stream};
use crate::vocabulary::{FaultKind, Node};

/// Generates a schedule. The same seed and options give the same schedule.
///
/// Every requested kind of fault occurs at least once, or the error says why not. All faults are
/// healed before the *quiet time*, the last part of the workload, which has no faults.
pub fn draw(seed: u64, options: &ScheduleOptions) -> Result<Schedule, DrawError> {
    generate(seed, options, &[Place::cluster(options)])
}

/// Generates the faults of all places. `common` has the kinds, the pace and the limit for all
/// nodes.
fn generate(seed: u64, common: &ScheduleOptions, places: &[Place]) -> Result<Schedule, DrawError> {
    // First allow (`true`) rolling faults, which hit all nodes one after the other.
    match fill_schedule(seed, common, prepare_kinds(seed, common, places, true)?) {
        // Rolling faults need all nodes for long, so there may be room without them.
        Err(DrawError::NoRoom { .. }) => {
            fill_schedule(seed, common, prepare_kinds(seed, common, places, false)?)
        }
        drawn => drawn,
    }
}

/// Pairs each kind of fault with the places that it fits, sorted by kind. Fails if a kind fits no
/// place.
fn prepare_kinds<'a>(
    seed: u64,
    common: &ScheduleOptions,
    places: &'a [Place],
    may_roll: bool,
) -> Result<Vec<KindDraw<'a>>, DrawError> {
    let mut kinds = Vec::new();
    for &fault in BTreeSet::from_iter(&common.faults) {
        let mut obstacle = DrawError::NoPlace { fault };
        for place in places
            .iter()
            .filter(|it| it.options.faults.contains(&fault))
        {
            match KindDraw::new(fault, seed, place, common, may_roll) {
                Ok(kind) => kinds.push(kind),
                Err(error @ DrawError::Pace { .. }) => return Err(error),
                Err(error) => obstacle = error,
            }
        }
        if kinds.iter().all(|kind| kind.fault != fault) {
            return Err(obstacle);
        }
    }
    Ok(kinds)
}

/// Chooses the times of all faults, and then the targets of each.
fn fill_schedule(
    seed: u64,
    common: &ScheduleOptions,
    mut kinds: Vec<KindDraw>,
) -> Result<Schedule, DrawError> {
    let mut rng = FaultRng(stream(seed, "nemesis/turns"));
    // The guard is the time for which nodes recover after a fault. All places have the same, unless
    // turns replace it.
    let guard = kinds.first().map_or(0, |it| it.place.guard_ms());
    let (mut slots, guard) = turns::draw(&kinds, &mut rng).unwrap_or((Vec::new(), guard));
    slots.extend(draw_timelines(&mut kinds));
    for (index, kind) in kinds.iter_mut().enumerate() {
        let count = slots.iter().filter(|slot| slot.kind == index).count();
        // Tell the kind how many faults it has for hitting every node.
        kind.coverage.expect_faults(count);
    }

    // Place sure slots first. Then prefer slots with a fixed node, which have the fewest choices.
    // Faults that cannot overlap pack best in order of time.
    slots.sort_by_key(|slot| {
        let is_by_kind = slot.sure && kinds[slot.kind].place.allows_overlap();
        let at = if is_by_kind { 0 } else { slot.at };
        (!slot.sure, slot.node.is_none(), at, slot.kind)
    });
    let mut placed = Placement::new(guard);
    for slot in slots {
        place_slot(slot, &mut kinds, &mut placed, &mut rng)?;
    }

    let faults = placed.into_faults();
    let is_missing = |kind: &&FaultKind| faults.iter().all(|it| it.fault != **kind);
    if let Some(&fault) = common.faults.iter().find(is_missing) {
        return Err(DrawError::NoRoom { fault });
    }
    Ok(Schedule {
        seed,
        faults,
        // The caller adds the last fault, which takes a minority away at the end.
        last: None,
    })
}

/// Finds a place and targets for a slot, at its own time if possible. Fails only if a sure slot
/// does not fit.
fn place_slot<'a>(
    slot: TimeSlot,
    kinds: &mut [KindDraw<'a>],
    placed: &mut Placement<'a>,
    rng: &mut FaultRng,
) -> Result<(), DrawError> {
    let fault = kinds[slot.kind].fault;
    let mut choices = vec![slot.kind];
    // Other places may take this slot too. Prefer those with the fewest faults, and break ties at
    // random.
    if !kinds[slot.kind].takes_turns && slot.node.is_none() {
        choices.extend((slot.kind + 1..kinds.len()).filter(|it| kinds[*it].fault == fault));
        rng.shuffle(&mut choices);
        choices.sort_by_key(|it| placed.counts_at(kinds[*it].place, fault));
    }

    let is_placed = choices.iter().any(|it| kinds[*it].try_slot(slot, placed))
        || choices.iter().any(|it| kinds[*it].find_room(slot, placed));
    kinds[slot.kind].coverage.faults_left -= 1;
    if slot.sure && !is_placed {
        return Err(DrawError::NoRoom { fault });
    }
    Ok(())
}

/// The time of a fault that has no targets yet, in milliseconds.
#[derive(Clone, Copy)]
struct TimeSlot {
    /// The index of the slot's [`KindDraw`].
    kind: usize,
    at: u64,
    lasts: u64,
    sure: bool,
    /// The node that the fault must hit, if that is fixed.
    node: Option<Node>,
}

/// Generates the times of the faults that take no turns. The first place of a kind generates them
/// for all its places, but each place has its own upgrade.
fn draw_timelines(kinds: &mut [KindDraw]) -> Vec<TimeSlot> {
    let mut slots = Vec::new();
    let mut drawn = BTreeSet::new();
    for (index, kind) in kinds
        .iter_mut()
        .enumerate()
        .filter(|(_, it)| !it.takes_turns)
    {
        if kind.fault == FaultKind::Upgrade {
            slots.extend(upgrades::timeline(index, kind));
        } else if drawn.insert(kind.fault) {
            slots.extend(draw_timeline(index, kind.pace, &mut kind.rng));
        }
    }

    for slot in slots.iter_mut().filter(|slot| slot.sure) {
        // A sure fault first tries to roll through all nodes, which takes more time.
        kinds[slot.kind].lengthen(slot);
    }
    slots
}

/// Generates the times of one kind of fault at its own pace, and makes one slot sure.
fn draw_timeline(kind: usize, pace: FaultPace, rng: &mut FaultRng) -> Vec<TimeSlot> {
    let gap = pace.interval - pace.lasts;
    let slot = |at, lasts| TimeSlot {
        kind,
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

#[cfg(test)]
mod tests;
