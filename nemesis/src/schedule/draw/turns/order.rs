//! Chooses the order of random faults that come one after another.
//!
//! A *place* is a cluster, a service or an *edge*: the connections from one service to another. A
//! *generator* (`KindDraw`) makes one kind of fault at one place, and a *visit* is one use of it. A
//! *round* visits each generator once. Within a round, every place gets a fault before any gets its
//! second:
//!
//! ```text
//! kill db, cut app->db, kill app │ lose responses app->db, pause db, pause app │ …
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use super::mean_turn;
use crate::fault::ExitEffect;
use crate::rng::FaultRng;
use crate::schedule::draw::KindDraw;
use crate::vocabulary::FaultKind;

/// The minimum mean time for a turn: the shortest fault, and most of a rest.
const TURN_MS_MIN: u64 = 500;

/// The maximum factor by which a round is sped up, which still leaves a slow system about enough
/// time to recover. A shorter workload has only a part of a round.
const SPEEDUP_MAX: f64 = 2.0;

/// One use of a generator: its index among all generators, and the generator itself.
pub(super) type Visit<'a> = (usize, &'a KindDraw<'a>);

/// Returns the visits of as many whole rounds as fit best into `window`, the time for faults, or
/// else of a part of a round.
pub(super) fn draw_visits<'a>(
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
    // Even the shortest turns may not leave room for every kind and every place. If this drops a
    // whole kind, the schedule fails later with `DrawError::NoRoom`.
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
pub(super) fn visits_of_round<'a>(generators: &'a [KindDraw], round: usize) -> Vec<Visit<'a>> {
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

/// Returns a small part of a round that has every kind and every place.
pub(super) fn smallest_cover(round: Vec<Visit>) -> Vec<Visit> {
    part_of_round(round, 0)
}

/// The reasons to leave a visit out of a part of a round, the weightiest first. The visit with the
/// smallest value is chosen next.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Redundancy {
    repeats_kind: bool,
    repeats_place: bool,
    /// False only for lost responses on an edge, which find the most bugs.
    is_ordinary: bool,
    visits_at_place: usize,
    visits_of_kind: usize,
}

/// Chooses `count` visits, or more to have every kind and every place.
fn part_of_round(mut left: Vec<Visit>, count: usize) -> Vec<Visit> {
    let mut chosen = Vec::new();
    let mut by_kind: BTreeMap<FaultKind, usize> = BTreeMap::new();
    let mut by_place: BTreeMap<&String, usize> = BTreeMap::new();
    while !left.is_empty() {
        left.sort_by_cached_key(|(_, generator)| {
            let visits_of_kind = *by_kind.get(&generator.fault).unwrap_or(&0);
            let visits_at_place = *by_place.get(&generator.place.name).unwrap_or(&0);
            Redundancy {
                repeats_kind: visits_of_kind > 0,
                repeats_place: visits_at_place > 0,
                is_ordinary: !loses_answers(generator),
                visits_at_place,
                visits_of_kind,
            }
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
/// Lost responses should come after the last restart of the calling service. If they do not,
/// `postpone_lost_answers` moves them, which spoils the passes. So this function makes lost
/// responses late, and restarts early:
///
/// | place | shuffled | in the order of the passes |
/// |---|---|---|
/// | `app->db` | lose responses, cut | cut, lose responses |
/// | `app` | pause, kill | kill, pause |
fn order_in_passes<'a>(mut round: Vec<Visit<'a>>, rng: &mut FaultRng) -> Vec<Visit<'a>> {
    // Group the visits by place, in a random order but with lost responses last.
    rng.shuffle(&mut round);
    round.sort_by_key(|(_, it)| (&it.place.name, loses_answers(it)));

    let mut passes = Vec::new();
    for visits in round.chunk_by_mut(|(_, one), (_, other)| one.place.name == other.place.name) {
        // Move the last fault that ends no process to the end of this place's visits. On an edge,
        // lost responses are that fault, and stay at the end.
        if let Some(last) = visits
            .iter()
            .rposition(|(_, it)| !it.fault.ends_processes())
        {
            visits[last..].rotate_left(1);
        }
        // The n-th visit of each place belongs to the n-th pass.
        passes.extend(visits.iter().copied().enumerate());
    }

    // Put the places of each pass into a random order.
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
