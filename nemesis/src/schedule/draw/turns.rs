//! Chooses the order and the times of faults that take turns, with a rest after each.
//!
//! A *place* is a cluster, a service or an *edge*: the connections from one service to another. A
//! *visit* is one kind of fault at one place. A *round*, unlike that of a scenario, has every kind
//! of fault at every place, and visits every place before it returns to any. All times are
//! stretched or shortened so that whole rounds fill the workload.
//!
//! ```text
//!   db ─ kill    app->db ─ cut    app ─ pause  │  app->db ─ lost answers    db ─ pause  │  …
//! ```
//!
//! Random faults never overlap within a service. Without `--time`, a workload with only these faults grows to
//! about a minute, so that it has a whole round.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{KindDraw, TimeSlot};
use crate::fault::ExitEffect;
use crate::rng::FaultRng;
use crate::schedule::options::{FaultPace, LASTS_MS_MIN};
use crate::vocabulary::FaultKind;

/// The mean length of a short fault. With its rest, it takes a second.
const LASTS: Duration = Duration::from_millis(600);

/// The time after a fault for a restart and for new connections.
const REST: Duration = Duration::from_millis(400);

/// The mean time from one fault to the next, including long faults and lost responses.
const TURN: Duration = Duration::from_millis(1_500);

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

/// A kind of fault at a place, with its index among all such pairs.
type Visit<'a> = (usize, &'a KindDraw<'a>);

#[derive(Clone, Copy)]
struct Turn {
    kind: usize,
    at: Duration,
    lasts: Duration,
    /// True if the schedule must contain this fault. Such a fault names its nodes if it can, and
    /// uses no role.
    is_sure: bool,
    /// True if the turn begins before the previous turn has ended.
    is_early: bool,
}

/// Returns the time for a whole round, capped at `ROUND_MAX` unless each place and kind needs more
/// to occur once.
pub(super) fn time_for_round(kinds: &[KindDraw]) -> Duration {
    let round = visits_of_round(kinds, 0);
    let whole = mean_turn(kinds) * round.len() as u32;
    let least = mean_turn(kinds) * part_of_round(round, 0).len() as u32;
    whole.min(ROUND_MAX.max(least))
}

/// Returns the slots, and the time in which nodes recover from each. `None` if no kind takes turns.
pub(super) fn draw(kinds: &[KindDraw], rng: &mut FaultRng) -> Option<(Vec<TimeSlot>, u64)> {
    let FaultPace { start, end, .. } = kinds.iter().find(|it| it.takes_turns)?.pace;
    let room = Duration::from_millis(end - start);
    let visits = draw_visits(kinds, room, rng);
    let mut turns = draw_lengths(kinds, &visits, rng);
    let rest = fit(&mut turns, REST.max(2 * recovery(kinds)), room);

    let slots = turns.iter().map(|turn| TimeSlot {
        kind: turn.kind,
        at: start + turn.at.as_millis() as u64,
        lasts: turn.lasts.as_millis() as u64,
        sure: turn.is_sure,
        node: None,
    });
    // Nodes stay reserved for half of the rest. The other half leaves room to move a fault that
    // does not fit.
    Some((slots.collect(), rest.as_millis() as u64 / 2))
}

/// Returns the time that the slowest place needs after a fault; 0 if that is short.
fn recovery(kinds: &[KindDraw]) -> Duration {
    let times = kinds.iter().map(|it| it.place.options.recovery);
    times.max().unwrap_or_default()
}

/// Returns the mean length of a turn. A slow system gets a third each for the fault, the recovery
/// and normal service.
fn mean_turn(kinds: &[KindDraw]) -> Duration {
    TURN.max(3 * recovery(kinds))
}

/// Returns the visits of as many whole rounds as fit best into `room`, or else of a part of a
/// round.
fn draw_visits<'a>(kinds: &'a [KindDraw], room: Duration, rng: &mut FaultRng) -> Vec<Visit<'a>> {
    let fitting = room.div_duration_f64(mean_turn(kinds));
    let mut first = visits_of_round(kinds, 0);
    let rounds = (fitting / first.len() as f64).round() as usize;

    rng.shuffle(&mut first);
    // Only the first round may be cut short, if the room is too small even at the highest speed.
    first = part_of_round(first, (fitting * SPEEDUP_MAX) as usize);
    first.truncate((room.as_millis() as u64 / TURN_MS_MIN).max(1) as usize);

    let mut visits = order_in_passes(first, rng);
    for round in 1..rounds {
        visits.extend(order_in_passes(visits_of_round(kinds, round), rng));
    }
    postpone_lost_answers(&mut visits, kinds);
    visits
}

/// Returns the visits of one round. An upgrade has a visit for each node, and comes in later rounds
/// only if it can be rolled back.
fn visits_of_round<'a>(kinds: &'a [KindDraw], round: usize) -> Vec<Visit<'a>> {
    let mut visits = Vec::new();
    for (index, kind) in kinds.iter().enumerate().filter(|(_, it)| it.takes_turns) {
        if kind.fault != FaultKind::Upgrade {
            visits.push((index, kind));
        } else if round == 0 || kind.place.options.can_roll_back {
            visits.extend(std::iter::repeat_n((index, kind), kind.nodes.len()));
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
        left.sort_by_cached_key(|(_, it)| {
            let of_kind = by_kind.get(&it.fault);
            let at_place = by_place.get(&it.place.name);
            let repeats = (of_kind.is_some(), at_place.is_some());
            // After that, prefer the place with the fewest visits, and then the kind with the
            // fewest.
            (repeats, !loses_answers(it), at_place, of_kind)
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

fn loses_answers(kind: &KindDraw) -> bool {
    kind.fault == FaultKind::LostAnswers && kind.place.edge.is_some()
}

/// Orders a round in passes. Each pass visits the places in a new order, until no place has visits
/// left.
///
/// Lost responses come last on an edge, and kills do not come last at a service. So there is
/// usually nothing left to do for [`postpone_lost_answers`], which would disturb the passes.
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
fn postpone_lost_answers(visits: &mut [Visit], kinds: &[KindDraw]) {
    for (index, edge) in kinds.iter().enumerate().filter(|(_, it)| loses_answers(it)) {
        let lost = visits.iter().rposition(|(other, _)| *other == index);
        let restart = visits.iter().rposition(|(_, it)| {
            // An edge claims its two services, the caller first.
            it.fault.info().ends != ExitEffect::Never && it.place.name == edge.place.claims[0]
        });
        if let Some((lost, restart)) = lost.zip(restart).filter(|(lost, restart)| lost < restart) {
            visits[lost..=restart].rotate_left(1);
        }
    }
}

fn draw_lengths(kinds: &[KindDraw], visits: &[Visit], rng: &mut FaultRng) -> Vec<Turn> {
    let short = LASTS.max(recovery(kinds));
    let mut turns: Vec<Turn> = Vec::new();
    for &(index, kind) in visits {
        // A program backs off after an error, and only a few of its responses matter, such as the
        // response to COMMIT. So responses are lost for a long time.
        let mean = match kind.fault {
            FaultKind::LostAnswers => short.max(2 * TURN),
            _ if rng.below(LONG_ONE_OF) == 0 => 3 * short,
            _ => short,
        };

        // A role such as the leader may be vacant during the run. So a kind that has no other place
        // makes its first fault sure, which then names its nodes.
        let is_only_place = kinds.iter().filter(|it| it.fault == kind.fault).count() == 1;
        let is_sure = is_only_place && turns.iter().all(|it| it.kind != index);

        // A system may survive single faults and still fail under two. To test that, let a long
        // fault overlap the next.
        let can_overlap = turns.last().is_some_and(|previous| {
            let KindDraw { place, fault, .. } = kinds[previous.kind];
            let is_long = previous.lasts >= 2 * short;
            is_long && !previous.is_early && !place.excludes(fault, kind.place, kind.fault)
        });

        // Lengths vary by a third, so short and long faults stay distinct.
        turns.push(Turn {
            kind: index,
            at: Duration::ZERO,
            lasts: mean * rng.between(67, 133) as u32 / 100,
            is_sure,
            is_early: can_overlap && !is_sure,
        });
    }
    turns
}

/// Stretches or shortens the turns and the rest between them until they fill `room`. Returns the rest.
fn fit(turns: &mut [Turn], mut rest: Duration, room: Duration) -> Duration {
    let shortest = Duration::from_millis(LASTS_MS_MIN);
    loop {
        let scale = room.div_duration_f64(line_up(turns, rest));
        // Rounding must not undo the step, or the loop would never end.
        rest = rest.mul_f64(scale).saturating_sub(Duration::from_nanos(1));
        for turn in &mut *turns {
            turn.lasts = turn.lasts.mul_f64(scale).max(shortest);
        }

        // The shortest faults cannot shrink, so the others may have to shrink again.
        if line_up(turns, rest).as_millis() <= room.as_millis() {
            return rest;
        }
    }
}

/// Sets the start of each turn, counted from the first turn. Returns the end of the last turn.
fn line_up(turns: &mut [Turn], rest: Duration) -> Duration {
    let mut previous = turns[0];
    for turn in &mut turns[1..] {
        let end = previous.at + previous.lasts;
        turn.at = if turn.is_early {
            end - turn.lasts.min(previous.lasts / 2)
        } else {
            end + rest
        };
        previous = *turn;
    }
    previous.at + previous.lasts
}
