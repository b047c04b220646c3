//! Chooses the order and the times of random faults that come one after another, with a *rest*
//! after each. That is for systems of several services, and for clusters that recover slowly. The
//! nodes of the faults are chosen later.
//!
//! A *place* is a cluster, a service or an *edge*: the connections from one service to another.
//! Each pair of a kind of fault and a place has a *generator* (`KindDraw`), such as "kills of
//! `db`". Only the generators with `takes_turns` are scheduled here; the others have a pace of
//! their own. The steps are:
//!
//! 1. `draw_visits` orders the generators. A *visit* is one use of a generator, and a *round*,
//!    unlike that of a scenario, visits each once. Within a round, every place gets a fault before
//!    any gets its second:
//!
//!    ```text
//!    kill db, cut app->db, kill app │ lose responses app->db, pause db, pause app │ …
//!    ```
//!
//! 2. `draw_turns` gives each visit a random length, which makes it a *turn*. A long turn may
//!    overlap the next, unless `Place::excludes` forbids that. In a system of several services, for
//!    example, one service never has two faults at once.
//! 3. `fit` stretches or shortens all turns and rests, until they fill the *window*: the part of
//!    the workload in which faults may come.
//!
//! Without `--time`, a workload with only these faults grows to about a minute, so that it has a
//! whole round.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{KindDraw, TimeSlot};
use crate::fault::ExitEffect;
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

/// The minimum mean time for a turn: the shortest fault, and most of a rest.
const TURN_MS_MIN: u64 = 500;

/// One in this many faults is long. A long fault outlasts the usual timeouts of one or two seconds.
const LONG_ONE_OF: u64 = 4;

/// The maximum factor by which a round is sped up, which still leaves a slow system about enough
/// time to recover. A shorter workload has only a part of a round.
const SPEEDUP_MAX: f64 = 2.0;

/// The length to which a default workload grows for a whole round. It grows further only to have
/// each place and each kind once.
const ROUND_MAX: Duration = Duration::from_secs(60);

/// One use of a generator: its index among all generators, and the generator itself.
type Visit<'a> = (usize, &'a KindDraw<'a>);

/// A visit with a start and a length.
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
    // Even a part of 0 visits is extended until it has each place and each kind.
    let each_once = mean_turn(generators) * part_of_round(round, 0).len() as u32;
    whole.min(ROUND_MAX.max(each_once))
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

/// Returns the visits of as many whole rounds as fit best into `window`, or else of a part of a
/// round.
fn draw_visits<'a>(
    generators: &'a [KindDraw],
    window: Duration,
    rng: &mut FaultRng,
) -> Vec<Visit<'a>> {
    let turns_in_window = window.div_duration_f64(mean_turn(generators));
    let mut first_round = visits_of_round(generators, 0);
    let rounds = (turns_in_window / first_round.len() as f64).round() as usize;

    rng.shuffle(&mut first_round);
    // Only the first round may be cut short, if the window is too small even at the highest speed.
    first_round = part_of_round(first_round, (turns_in_window * SPEEDUP_MAX) as usize);
    // That has kept every kind and every place, which may still be too many for the shortest turns.
    first_round.truncate((window.as_millis() as u64 / TURN_MS_MIN).max(1) as usize);

    let mut visits = order_in_passes(first_round, rng);
    for round in 1..rounds {
        visits.extend(order_in_passes(visits_of_round(generators, round), rng));
    }
    postpone_lost_answers(&mut visits, generators);
    visits
}

/// Returns the visits of one round. An upgrade has a visit for each node, and comes in later rounds
/// only if it can be rolled back.
fn visits_of_round<'a>(generators: &'a [KindDraw], round: usize) -> Vec<Visit<'a>> {
    let mut visits = Vec::new();
    for (index, generator) in generators
        .iter()
        .enumerate()
        .filter(|(_, it)| it.takes_turns)
    {
        if generator.fault != FaultKind::Upgrade {
            visits.push((index, generator));
        } else if round == 0 || generator.place.options.can_roll_back {
            visits.extend(std::iter::repeat_n(
                (index, generator),
                generator.nodes.len(),
            ));
        }
    }
    visits
}

/// Chooses `count` visits, or more to have every kind and every place. New kinds come first, then
/// new places, then lost responses, which find the most bugs.
fn part_of_round(mut left: Vec<Visit>, count: usize) -> Vec<Visit> {
    let mut chosen = Vec::new();
    let mut by_kind: BTreeMap<FaultKind, usize> = BTreeMap::new();
    let mut by_place: BTreeMap<&String, usize> = BTreeMap::new();
    while !left.is_empty() {
        left.sort_by_cached_key(|(_, generator)| {
            let visits_of_kind = by_kind.get(&generator.fault);
            let visits_at_place = by_place.get(&generator.place.name);
            // The smallest key wins, and `false` comes before `true`. Among equals, prefer the
            // place with the fewest visits, and then the kind with the fewest.
            let repeats = (visits_of_kind.is_some(), visits_at_place.is_some());
            (
                repeats,
                !loses_answers(generator),
                visits_at_place,
                visits_of_kind,
            )
        });

        let (index, next) = left.remove(0);
        let is_repeat =
            by_kind.contains_key(&next.fault) && by_place.contains_key(&next.place.name);
        if is_repeat && chosen.len() >= count {
            break;
        }
        *by_kind.entry(next.fault).or_default() += 1;
        *by_place.entry(&next.place.name).or_default() += 1;
        chosen.push((index, next));
    }
    chosen
}

/// Returns whether a generator loses responses on an edge, and not on the way to clients.
fn loses_answers(generator: &KindDraw) -> bool {
    generator.fault == FaultKind::LostAnswers && generator.place.edge.is_some()
}

/// Orders a round in *passes*. Each pass visits every place that has visits left, in a new order.
///
/// Afterwards, [`postpone_lost_answers`] moves lost responses behind the last restart of the
/// calling service. Each such move spoils the passes, so this function tries to make it
/// unnecessary. On an edge, lost responses get the last pass. At a service, the last pass goes to a
/// fault that restarts nothing, so that kills come earlier.
fn order_in_passes<'a>(mut round: Vec<Visit<'a>>, rng: &mut FaultRng) -> Vec<Visit<'a>> {
    rng.shuffle(&mut round);
    round.sort_by_key(|(_, it)| (&it.place.name, loses_answers(it)));

    let mut passes = Vec::new();
    for visits in round.chunk_by_mut(|(_, one), (_, other)| one.place.name == other.place.name) {
        // Move the last fault that ends no process to the end of this place's visits.
        if let Some(last) = visits
            .iter()
            .rposition(|(_, it)| !it.fault.ends_processes())
        {
            visits[last..].rotate_left(1);
        }
        // The n-th visit of each place belongs to the n-th pass.
        passes.extend(visits.iter().copied().enumerate());
    }

    rng.shuffle(&mut passes);
    passes.sort_by_key(|(pass, _)| *pass);
    passes.into_iter().map(|(_, visit)| visit).collect()
}

/// Moves the last lost responses on each edge behind the last restart of its caller. A program that
/// does not reconnect is then still broken when the workload ends: a restart would have cured it.
fn postpone_lost_answers(visits: &mut [Visit], generators: &[KindDraw]) {
    for (index, on_edge) in generators
        .iter()
        .enumerate()
        .filter(|(_, it)| loses_answers(it))
    {
        let last_loss = visits.iter().rposition(|(other, _)| *other == index);
        let last_restart = visits.iter().rposition(|(_, generator)| {
            let may_restart = generator.fault.info().ends != ExitEffect::Never;
            // The `claims` of an edge are its two services, the caller first.
            may_restart && generator.place.name == on_edge.place.claims[0]
        });
        if let (Some(loss), Some(restart)) = (last_loss, last_restart)
            && loss < restart
        {
            visits[loss..=restart].rotate_left(1);
        }
    }
}

/// Gives each visit a length, and decides if it overlaps the previous one. `fit` sets the starts.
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

        // Every kind must occur. So if a kind has no other place, its first turn is sure.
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
