//! The order of the visits: each pass goes to every place that has kinds of fault left.

use std::collections::BTreeMap;

use super::{Place, Visit};
use crate::fault::ExitEffect;
use crate::rng::FaultRng;
use crate::vocabulary::FaultKind;

/// Rounds in which every place has each of its kinds of fault.
///
/// Lost answers come last on an edge, and kills do not come last at a service. So there is usually
/// nothing left to do for [`postpone_lost_answers`], which would disturb the passes.
pub(super) fn whole_rounds(places: &[Place], rounds: u64, rng: &mut FaultRng) -> Vec<Visit> {
    let mut visits = Vec::new();
    for round in 0..rounds {
        let mut left: Vec<Vec<FaultKind>> = Vec::new();
        for place in places {
            let mut faults = place.faults.clone();
            faults.retain(|it| *it != FaultKind::Upgrade || round == 0 || place.can_roll_back);
            rng.shuffle(&mut faults);
            put_last(&mut faults, place);
            left.push(faults);
        }
        visits.extend(passes(left, rng, |_| 0));
    }
    visits
}

/// Moves the last lost answers on each edge behind the last restart of its caller. A program that
/// does not connect again is then still broken when the load ends: a restart would have cured it.
pub(super) fn postpone_lost_answers(visits: &mut [Visit], places: &[Place]) {
    for (index, edge) in places.iter().enumerate().filter(|(_, it)| it.is_edge) {
        let is_lost = |it: &Visit| it.place == index && it.fault == FaultKind::LostAnswers;
        let restarts_caller = |it: &Visit| {
            it.fault.info().ends != ExitEffect::Never
                && places[it.place].services[0] == edge.services[0]
        };

        let lost = visits.iter().rposition(is_lost);
        let restart = visits.iter().rposition(restarts_caller);
        if let Some((lost, restart)) = lost.zip(restart).filter(|(lost, restart)| lost < restart) {
            visits[lost..=restart].rotate_left(1);
        }
    }
}

/// Moves a kind to the end that is fit to be the last one at this place.
fn put_last(faults: &mut Vec<FaultKind>, place: &Place) {
    let is_fit = |fault: &FaultKind| {
        if place.is_edge {
            *fault == FaultKind::LostAnswers
        } else {
            !fault.ends_processes()
        }
    };
    if let Some(index) = faults.iter().rposition(is_fit) {
        let last = faults.remove(index);
        faults.push(last);
    }
}

/// The first `count` visits of a round in which rare kinds come first, and on an edge lost answers,
/// which find the most. They have every kind, if there are as many visits as kinds.
pub(super) fn part_of_round(places: &[Place], count: usize, rng: &mut FaultRng) -> Vec<Visit> {
    let mut left: Vec<Vec<FaultKind>> = places.iter().map(|it| it.faults.clone()).collect();
    for faults in &mut left {
        rng.shuffle(faults);
    }

    let mut uses: BTreeMap<FaultKind, usize> = BTreeMap::new();
    let mut visits = passes(left, rng, |faults| {
        let uses_of = |index: &usize| uses.get(&faults[*index]).copied().unwrap_or(0);
        let rarest = (0..faults.len()).min_by_key(uses_of).unwrap_or(0);
        let lost = faults.iter().position(|it| *it == FaultKind::LostAnswers);
        let is_edge = faults.iter().all(|it| it.is_on_clients());
        let next = lost.filter(|_| is_edge).unwrap_or(rarest);
        *uses.entry(faults[next]).or_default() += 1;
        next
    });

    // A kind that only one place has may come late. It replaces the last repetition of another.
    let rest = visits.split_off(count.min(visits.len()));
    for visit in rest {
        let count_of = |fault: FaultKind| visits.iter().filter(|it| it.fault == fault).count();
        let repetitions = (0..visits.len()).filter(|it| count_of(visits[*it].fault) > 1);
        let repetition = repetitions.max_by_key(|it| visits[*it].fault != FaultKind::LostAnswers);
        if let (0, Some(index)) = (count_of(visit.fault), repetition) {
            visits.remove(index);
            visits.push(visit);
        }
    }
    visits
}

/// Visits the places in a new order for each pass, until none has kinds `left`. `choose` returns the
/// index of the next one among those of a place.
fn passes(
    mut left: Vec<Vec<FaultKind>>,
    rng: &mut FaultRng,
    mut choose: impl FnMut(&[FaultKind]) -> usize,
) -> Vec<Visit> {
    let mut visits = Vec::new();
    loop {
        let mut pass: Vec<usize> = (0..left.len()).filter(|it| !left[*it].is_empty()).collect();
        if pass.is_empty() {
            return visits;
        }

        rng.shuffle(&mut pass);
        for place in pass {
            let index = choose(&left[place]);
            let fault = left[place].remove(index);
            visits.push(Visit { place, fault });
        }
    }
}
