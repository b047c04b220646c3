//! Generates the random faults of a run from a seed, before the run starts. In this module, to
//! *draw* is to choose at random.
//!
//! The options say which kinds of fault the user wants, and how long the workload lasts. The result
//! is a `Schedule`: a list of faults, each with a start, a length and targets.
//!
//! Each fault hits one *place*: a service, or the connections from one service to another. A system
//! without services is a single place. The steps are:
//!
//! 1. Create a *generator* (`KindDraw`) for each pair of a kind and a place, such as "kills of the
//!    service `db`".
//! 2. Choose the *slots*: the starts and lengths of faults that have no targets yet. In
//!    `timelines`, each kind has a pace of its own, so faults may overlap. In [`turns`], one fault
//!    follows another, which suits services and slow clusters. One schedule can have both.
//! 3. Let a generator give each slot its targets and options ([`kind`]), so that the fault fits
//!    next to those that are already in the schedule ([`placement`]). A slot for which no node is
//!    free is dropped.
//!
//! For example, with two timelines:
//!
//! ```text
//!            after step 2          after step 3
//! kill       2-4 s, 7-9 s          n1 at 2-4 s, n3 at 7-9 s
//! pause      3-5 s                 n2 at 3-5 s, since n1 is down
//! ```
//!
//! Every requested kind must occur, so step 2 marks some slots as *sure*, normally one of each
//! kind. Step 3 handles sure slots first, never drops them, and lets no overlapping fault take
//! their nodes.

mod coverage;
mod kind;
mod place;
mod placement;
pub(super) mod stack;
mod timelines;
mod turns;
mod upgrades;

use std::collections::BTreeSet;

use self::kind::KindDraw;
use self::place::Place;
use self::placement::Placement;
use super::Schedule;
use super::options::{DrawError, ScheduleOptions};
use crate::rng::{FaultRng, stream};
use crate::vocabulary::{FaultKind, Node};

/// Generates a schedule for a system without services. The same seed and options give the same
/// schedule.
///
/// Every requested kind of fault occurs at least once, or the error says why not. All faults are
/// healed before the *quiet time*, the last part of the workload, which has no faults.
pub fn draw(seed: u64, options: &ScheduleOptions) -> Result<Schedule, DrawError> {
    generate(seed, options, &[Place::cluster(options)])
}

/// Generates the faults of all places. `common` has the options of the whole system, and each place
/// also has options of its own.
///
/// A kind should hit every node, so its sure fault *rolls* if it can: it hits all nodes one after
/// the other. That occupies every node for a long time, and may leave no room for another kind. In
/// that case, a second attempt avoids rolling faults.
fn generate(seed: u64, common: &ScheduleOptions, places: &[Place]) -> Result<Schedule, DrawError> {
    let attempt = |may_roll: bool| {
        let generators = create_generators(seed, common, places, may_roll)?;
        fill_schedule(seed, common, generators)
    };
    let (with_rolling, without_rolling) = (true, false);
    match attempt(with_rolling) {
        Err(DrawError::NoRoom { .. }) => attempt(without_rolling),
        result => result,
    }
}

/// Step 1: creates a generator for each requested kind at each place that can have it. The result
/// is sorted by kind. Fails if no place can have some kind.
fn create_generators<'a>(
    seed: u64,
    common: &ScheduleOptions,
    places: &'a [Place],
    may_roll: bool,
) -> Result<Vec<KindDraw<'a>>, DrawError> {
    let mut generators = Vec::new();
    for &fault in BTreeSet::from_iter(&common.faults) {
        let mut last_error = DrawError::NoPlace { fault };
        for place in places
            .iter()
            .filter(|place| place.options.faults.contains(&fault))
        {
            match KindDraw::new(fault, seed, place, common, may_roll) {
                Ok(generator) => generators.push(generator),
                // The interval or the length does not fit the workload. All places share these, so
                // no other place would do better.
                Err(error @ DrawError::Pace { .. }) => return Err(error),
                // This place cannot have the fault, for example because it has too few nodes.
                Err(error) => last_error = error,
            }
        }
        if generators.iter().all(|generator| generator.fault != fault) {
            return Err(last_error);
        }
    }
    Ok(generators)
}

/// Steps 2 and 3: chooses the times of all faults, and then the targets of each.
fn fill_schedule(
    seed: u64,
    common: &ScheduleOptions,
    mut generators: Vec<KindDraw>,
) -> Result<Schedule, DrawError> {
    let mut rng = FaultRng(stream(seed, "nemesis/turns"));
    // After a fault, its nodes stay reserved for a *guard* time, so that they can recover. All
    // places have the same guard time. If faults take turns, `turns::draw` returns the guard time
    // instead, because it must fit into the rests between the turns.
    let usual_guard_ms = generators.first().map_or(0, |it| it.place.guard_ms());
    let (mut slots, guard_ms) = match turns::draw(&generators, &mut rng) {
        Some(turns_and_guard) => turns_and_guard,
        // No generator takes turns.
        None => (Vec::new(), usual_guard_ms),
    };
    slots.extend(timelines::draw(&mut generators));

    // A generator tries to hit every node at least once, which its `coverage` tracks. It must know
    // how many faults it has left: with fewer faults, each must hit more nodes.
    //
    // A timeline with several places counts only for its first generator. That does no harm,
    // because a system with several places does not demand that a kind hits every node.
    for (index, generator) in generators.iter_mut().enumerate() {
        let count = slots.iter().filter(|slot| slot.generator == index).count();
        generator.coverage.expect_faults(count);
    }

    // Slots that come first get the first choice of nodes. The order is:
    //
    // 1. Sure slots before the others.
    // 2. Slots with a fixed node before the others, because they have the fewest choices.
    // 3. By time, because faults that cannot overlap pack best that way. Sure slots that may
    //    overlap others need no packing, and skip this rule.
    // 4. By generator, and so by kind.
    slots.sort_by_key(|slot| {
        let ignores_time = slot.sure && generators[slot.generator].place.allows_overlap();
        let at = if ignores_time { 0 } else { slot.at };
        (!slot.sure, slot.node.is_none(), at, slot.generator)
    });
    let mut scheduled = Placement::new(guard_ms);
    for slot in slots {
        place_slot(slot, &mut generators, &mut scheduled, &mut rng)?;
    }

    let faults = scheduled.into_faults();
    let is_missing = |kind: &&FaultKind| faults.iter().all(|it| it.fault != **kind);
    if let Some(&fault) = common.faults.iter().find(is_missing) {
        return Err(DrawError::NoRoom { fault });
    }
    Ok(Schedule {
        seed,
        faults,
        // A schedule may end with a fault that takes a minority away after all other faults have
        // healed. The caller adds that.
        last: None,
    })
}

/// Turns a slot into a fault with a place and targets, and adds it to `scheduled`. If the fault
/// does not fit, the slot is dropped, which is an error only for a sure slot.
fn place_slot<'a>(
    slot: TimeSlot,
    generators: &mut [KindDraw<'a>],
    scheduled: &mut Placement<'a>,
    rng: &mut FaultRng,
) -> Result<(), DrawError> {
    let owner = slot.generator;
    let fault = generators[owner].fault;

    // A timeline serves all places of its kind, but its slots belong to the kind's first generator.
    // So the later generators of that kind are candidates too. Prefer the places with the fewest
    // faults so far, and break ties at random.
    let mut candidates = vec![owner];
    let may_change_place = !generators[owner].takes_turns && slot.node.is_none();
    if may_change_place {
        let later = owner + 1..generators.len();
        candidates.extend(later.filter(|&index| generators[index].fault == fault));
        rng.shuffle(&mut candidates);
        candidates.sort_by_key(|&index| scheduled.counts_at(generators[index].place, fault));
    }

    // First try every candidate at the slot's own time. Then `find_room` moves or shortens the
    // fault, but only if it is sure, or is needed to hit every node.
    let fits_on_time = candidates
        .iter()
        .any(|&index| generators[index].try_slot(slot, scheduled));
    let fits = fits_on_time
        || candidates
            .iter()
            .any(|&index| generators[index].find_room(slot, scheduled));

    generators[owner].coverage.faults_left -= 1;
    if slot.sure && !fits {
        return Err(DrawError::NoRoom { fault });
    }
    Ok(())
}

/// The time of a fault that has no targets yet, in milliseconds.
#[derive(Clone, Copy)]
struct TimeSlot {
    /// The index of the generator that owns the slot, in the list of all generators.
    ///
    /// For a turn, that generator makes the fault. A timeline belongs to a whole kind, so its slots
    /// have the kind's first generator, and `place_slot` may pass them on to another place.
    generator: usize,
    at: u64,
    lasts: u64,
    /// True if the schedule must contain this fault.
    sure: bool,
    /// The node that the fault must hit. Only the steps of an upgrade have one.
    node: Option<Node>,
}

#[cfg(test)]
mod tests;
