//! Chooses the times of random faults that take *turns*: they come one after another, with a *rest*
//! after each. That is for systems of several services, and for clusters that recover slowly. The
//! nodes of the faults are chosen later.
//!
//! A *generator* (`KindDraw`) makes one kind of fault at one place, such as "kills of `db`". Only
//! the generators with `takes_turns` are scheduled here. The steps are:
//!
//! 1. The module `order` lists the generators in the order of their turns. It makes whole *rounds*
//!    if it can, in which each generator comes once.
//! 2. `draw_turns` gives each turn a random length. A long turn may overlap the next, unless
//!    `Place::excludes` forbids that. One service never has two faults at once, for example.
//! 3. `fit` stretches or shortens all turns and rests, until they fill the *window*: the part of
//!    the workload in which faults may come.
//!
//! Without `--time`, a workload with only these faults grows to about a minute, so that it has a
//! whole round.

mod order;

use std::time::Duration;

use self::order::{Visit, draw_visits, smallest_cover, visits_of_round};
use super::{KindDraw, TimeSlot};
use crate::rng::FaultRng;
use crate::schedule::options::{FaultPace, LASTS_MS_MIN};
use crate::vocabulary::FaultKind;

/// The mean length of a short fault. Together with `REST`, it takes a second.
const SHORT_FAULT: Duration = Duration::from_millis(600);

/// The time after a fault for a restart and for new connections.
const REST: Duration = Duration::from_millis(400);

/// The mean time from the start of one fault to the start of the next. That is more than a second,
/// because some faults are long.
const MEAN_TURN: Duration = Duration::from_millis(1_500);

/// One in this many faults is long. A long fault outlasts the usual timeouts of one or two seconds.
const LONG_ONE_OF: u64 = 4;

/// The length to which a default workload grows for a whole round. It grows further only to have
/// each place and each kind once.
const ROUND_MAX: Duration = Duration::from_secs(60);

/// The time of one fault.
#[derive(Clone, Copy)]
struct Turn {
    /// The index of the turn's generator.
    generator: usize,
    at: Duration,
    lasts: Duration,
    /// True if the schedule must contain this fault, which makes it *sure*. A fault that is aimed
    /// at a role such as `leader` may find no node with that role. So the caller aims a sure fault
    /// at named nodes if it can.
    is_sure: bool,
    /// True if the turn begins before the previous turn has ended.
    overlaps_previous: bool,
}

/// Returns the time for a whole round, but at most `ROUND_MAX`. That cap is raised if it is too
/// short to have each place and each kind once.
pub(super) fn time_for_round(generators: &[KindDraw]) -> Duration {
    let round = visits_of_round(generators, 0);
    let whole = mean_turn(generators) * round.len() as u32;
    let each_once = mean_turn(generators) * smallest_cover(round).len() as u32;
    let cap = ROUND_MAX.max(each_once);
    whole.min(cap)
}

/// Returns the start and the length of each fault, and the *guard time* in milliseconds: the time
/// after a fault in which no other may take its nodes. Returns `None` if no generator takes turns.
pub(super) fn draw(generators: &[KindDraw], rng: &mut FaultRng) -> Option<(Vec<TimeSlot>, u64)> {
    let FaultPace { start, end, .. } = generators.iter().find(|it| it.takes_turns)?.pace;
    let window = Duration::from_millis(end - start);
    let visits = draw_visits(generators, window, rng);
    let mut turns = draw_turns(generators, &visits, rng);
    // The rest of a slow system has the time for its recovery, and as much for normal service.
    let planned_rest = REST.max(2 * recovery(generators));
    let rest = fit(&mut turns, planned_rest, window);

    let slots = turns.iter().map(|turn| TimeSlot {
        generator: turn.generator,
        at: start + turn.at.as_millis() as u64,
        lasts: turn.lasts.as_millis() as u64,
        sure: turn.is_sure,
        node: None,
    });
    // The guard time is half of the rest. If a sure fault finds no nodes at its time, the caller
    // moves it, and the other half leaves room for that.
    let guard_ms = rest.as_millis() as u64 / 2;
    Some((slots.collect(), guard_ms))
}

/// Returns the time that the slowest place needs after a fault; 0 if that is short.
fn recovery(generators: &[KindDraw]) -> Duration {
    let times = generators.iter().map(|it| it.place.options.recovery);
    times.max().unwrap_or_default()
}

/// Returns the mean length of a turn. A slow system gets a third each for the fault, the recovery
/// and normal service.
fn mean_turn(generators: &[KindDraw]) -> Duration {
    MEAN_TURN.max(3 * recovery(generators))
}

/// Makes a turn of each visit: gives it a length, and decides if it overlaps the previous turn.
/// `fit` sets the starts.
fn draw_turns(generators: &[KindDraw], visits: &[Visit], rng: &mut FaultRng) -> Vec<Turn> {
    let short = SHORT_FAULT.max(recovery(generators));
    let mut turns: Vec<Turn> = Vec::new();
    for &(index, generator) in visits {
        // A program backs off after an error, and only a few of its responses matter, such as the
        // response to COMMIT. So responses are lost for a long time.
        let mean = match generator.fault {
            FaultKind::LostAnswers => short.max(2 * MEAN_TURN),
            _ if rng.below(LONG_ONE_OF) == 0 => 3 * short,
            _ => short,
        };

        // Every kind must occur. A kind with several places has a turn at each, and any of these
        // will do. If a kind has only one place, its first turn there is sure.
        let of_same_kind = generators.iter().filter(|it| it.fault == generator.fault);
        let is_only_place = of_same_kind.count() == 1;
        let is_sure = is_only_place && turns.iter().all(|it| it.generator != index);

        // A system may survive single faults and still fail under two. To test that, let a long
        // fault overlap the next.
        let can_overlap = turns.last().is_some_and(|previous| {
            let KindDraw { place, fault, .. } = generators[previous.generator];
            let is_long = previous.lasts >= 2 * short;
            is_long
                && !previous.overlaps_previous
                && !place.excludes(fault, generator.place, generator.fault)
        });

        // Lengths vary by a third, so short and long faults stay distinct.
        turns.push(Turn {
            generator: index,
            at: Duration::ZERO,
            lasts: mean * rng.between(67, 133) as u32 / 100,
            is_sure,
            // A sure fault must find its nodes, so it does not begin during another fault.
            overlaps_previous: can_overlap && !is_sure,
        });
    }
    turns
}

/// Stretches or shortens the turns and the rest between them until they fill `window`. Returns the
/// rest.
fn fit(turns: &mut [Turn], mut rest: Duration, window: Duration) -> Duration {
    let shortest = Duration::from_millis(LASTS_MS_MIN);
    loop {
        let scale = window.div_duration_f64(line_up(turns, rest));
        // With a scale just below 1, the product may round to the same rest again, and the loop
        // would never end. So take off another nanosecond.
        rest = rest.mul_f64(scale).saturating_sub(Duration::from_nanos(1));
        for turn in &mut *turns {
            turn.lasts = turn.lasts.mul_f64(scale).max(shortest);
        }

        // The shortest faults cannot shrink, so the others may have to shrink again.
        if line_up(turns, rest).as_millis() <= window.as_millis() {
            return rest;
        }
    }
}

/// Sets the start of each turn, counted from the first turn. Returns the end of the last turn.
fn line_up(turns: &mut [Turn], rest: Duration) -> Duration {
    let mut previous = turns[0];
    for turn in &mut turns[1..] {
        let end = previous.at + previous.lasts;
        turn.at = if turn.overlaps_previous {
            end - turn.lasts.min(previous.lasts / 2)
        } else {
            end + rest
        };
        previous = *turn;
    }
    previous.at + previous.lasts
}
