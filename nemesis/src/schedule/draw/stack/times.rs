//! The times of the visits, in milliseconds.
//!
//! By default, one follows the other, and all times are stretched or shortened so that whole rounds
//! fill the load. With a pace from the user, each kind of fault has its own timeline instead.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Place, Visit, order};
use crate::fault::ExitEffect;
use crate::rng::{FaultRng, stream};
use crate::schedule::draw::draw_timeline;
use crate::schedule::options::FaultPace;
use crate::schedule::{DrawError, LASTS_MS_MIN, ScheduleOptions};
use crate::vocabulary::FaultKind;

/// From the start of one fault to the start of the next. Half of it is left for a restart and for
/// new connections.
const STEP: u64 = 1_200;

/// One of so many faults outlasts its step. It then outlasts the usual timeouts of one or two
/// seconds too, and may meet the next fault.
const LONG_ONE_OF: u64 = 4;

/// The least time between two faults at one service.
const GUARD: u64 = 300;

/// A whole round may be this much faster than usual. A shorter load has only a part of one.
const SPEEDUP_MAX: u64 = 2;

/// A default load grows to this length for a whole round. It grows further only to have each place
/// and each kind once.
const ROUND_MAX: u64 = 60_000;

/// The step in which a fault with a pace from the user looks for a free time.
const SEARCH_STEP: usize = 100;

#[derive(Clone, Copy, Debug)]
pub(super) struct TimedVisit {
    pub visit: Visit,
    pub at: u64,
    pub lasts: u64,
}

pub(super) fn time_for_round(places: &[Place], options: &ScheduleOptions) -> Duration {
    let (whole, visits) = usual_round(places);
    let least = whole * essential_visits(places, options) / visits.max(1);
    Duration::from_millis(options.calm_ms() + whole.min(ROUND_MAX.max(least)))
}

/// The mean length of a round at the usual pace, and its number of visits.
fn usual_round(places: &[Place]) -> (u64, u64) {
    let visits = |place: &Place| place.faults.len() as u64;
    let time = places.iter().map(|it| visits(it) * mean_step(it));
    (time.sum(), places.iter().map(visits).sum())
}

fn mean_step(place: &Place) -> u64 {
    // Now and then, a visit has to wait for a long fault.
    (STEP + STEP / 4).max(2 * place.recovery)
}

/// The number of visits in which every place and every kind can occur.
fn essential_visits(places: &[Place], options: &ScheduleOptions) -> u64 {
    let with_faults = places.iter().filter(|it| !it.faults.is_empty());
    with_faults.count().max(options.faults.len()) as u64
}

/// Draws the visits of a load, sorted by time.
pub(super) fn draw(
    places: &[Place],
    options: &ScheduleOptions,
    seed: u64,
) -> Result<Vec<TimedVisit>, DrawError> {
    let mut calendar = Calendar {
        places,
        has_one_limit: options.budget.all.is_some(),
        visits: BTreeMap::new(),
        longest: 0,
    };
    if options.has_pace() {
        calendar.fill_by_kind(options, seed)?;
        return Ok(calendar.visits.into_values().collect());
    }

    let Some(&first) = options.faults.first() else {
        return Ok(Vec::new());
    };
    let FaultPace { start, end, .. } = FaultPace::new(first, options)?;
    let mut rng = FaultRng(stream(seed, "nemesis/visits"));
    let mut visits = choose_visits(places, options, end - start, &mut rng);
    order::postpone_lost_answers(&mut visits, places);
    calendar.fill_in_order(&visits, &mut rng);
    Ok(fit(calendar.visits.into_values().collect(), start, end))
}

/// As many whole rounds as fit best into this time, or else a part of one.
fn choose_visits(
    places: &[Place],
    options: &ScheduleOptions,
    room: u64,
    rng: &mut FaultRng,
) -> Vec<Visit> {
    let (round, visits) = usual_round(places);
    let is_slow = places.iter().any(|it| it.recovery > 0);
    let speedup = if is_slow { 1 } else { SPEEDUP_MAX };
    if room * speedup >= round {
        return order::whole_rounds(places, ((room + round / 2) / round).max(1), rng);
    }

    let fitting = room * speedup * visits / round;
    let most = room / (LASTS_MS_MIN + GUARD);
    let count = fitting.max(essential_visits(places, options)).min(most);
    order::part_of_round(places, count.max(1) as usize, rng)
}

/// Stretches or shortens times that count from 0, so that they fill the time from `start` to `end`.
fn fit(mut visits: Vec<TimedVisit>, start: u64, end: u64) -> Vec<TimedVisit> {
    let ends = visits.iter().map(|it| it.at + it.lasts);
    let length = ends.max().unwrap_or(1);
    let scale = |time: u64| time * (end - start) / length;

    for visit in &mut visits {
        visit.lasts = scale(visit.lasts).max(LASTS_MS_MIN);
        visit.at = (start + scale(visit.at)).min(end - visit.lasts);
    }
    visits
}

/// The visits that have a time.
struct Calendar<'a> {
    places: &'a [Place],
    /// Whether the user limits the nodes of all services together. A single fault keeps to that.
    has_one_limit: bool,
    /// By their start, and then in the order of their entry.
    visits: BTreeMap<(u64, usize), TimedVisit>,
    /// The longest time for which one of them keeps its place.
    longest: u64,
}

impl Calendar<'_> {
    fn fill_in_order(&mut self, visits: &[Visit], rng: &mut FaultRng) {
        let mut next = 0;
        for &visit in visits {
            // A program rests after an error, and only a few of its answers matter, such as that to
            // COMMIT. So answers are lost for long.
            let recovery = self.places[visit.place].recovery;
            let lasts = if recovery > 0 {
                rng.between(recovery / 2, recovery * 3 / 2)
            } else if visit.fault == FaultKind::LostAnswers {
                rng.between(2 * STEP, 3 * STEP)
            } else if rng.below(LONG_ONE_OF) == 0 {
                rng.between(STEP, 2 * STEP)
            } else {
                rng.between(STEP / 3, STEP * 2 / 3)
            };

            let mut timed = TimedVisit {
                visit,
                at: next,
                lasts,
            };
            while let Some(free) = self.blocked_until(&timed) {
                timed.at = free;
            }
            self.enter(timed);

            // A slow system gets one fault at a time.
            next = timed.at + if recovery > 0 { lasts + recovery } else { STEP };
        }
    }

    /// Gives each kind the times of its pace, and each time the free place that has had least.
    fn fill_by_kind(&mut self, options: &ScheduleOptions, seed: u64) -> Result<(), DrawError> {
        let mut slots = Vec::new();
        for fault in options.faults.iter().copied().collect::<BTreeSet<_>>() {
            let pace = FaultPace::new(fault, options)?;
            let mut rng = FaultRng(stream(seed, &format!("nemesis/{fault}")));
            let timeline = draw_timeline(0, pace, &mut rng).into_iter();
            slots.extend(timeline.map(|slot| (fault, slot, pace)));
        }
        slots.sort_by_key(|(fault, slot, _)| (!slot.sure, slot.at, *fault));

        let mut rng = FaultRng(stream(seed, "nemesis/visits"));
        let mut counts = VisitCounts::default();
        for (fault, slot, pace) in slots {
            let candidates = counts.least_visited(self.places, fault, &mut rng);
            let mut times = vec![(slot.at, slot.lasts)];
            if slot.sure {
                for lasts in [slot.lasts, LASTS_MS_MIN] {
                    let starts = (pace.start..=pace.end - lasts).step_by(SEARCH_STEP);
                    times.extend(starts.map(|at| (at, lasts)));
                }
            }

            let mut choices = times.into_iter().flat_map(|(at, lasts)| {
                let visits = candidates.iter().map(|&place| Visit { place, fault });
                visits.map(move |visit| TimedVisit { visit, at, lasts })
            });
            if let Some(timed) = choices.find(|it| self.blocked_until(it).is_none()) {
                counts.add(timed.visit);
                self.enter(timed);
            }
        }
        Ok(())
    }

    fn enter(&mut self, timed: TimedVisit) {
        self.longest = self.longest.max(self.end_of(&timed) - timed.at);
        self.visits.insert((timed.at, self.visits.len()), timed);
    }

    /// When the place of a visit has recovered from it.
    fn end_of(&self, timed: &TimedVisit) -> u64 {
        timed.at + timed.lasts + GUARD.max(self.places[timed.visit.place].recovery)
    }

    /// The end of the last visit that is in the way of this one, if any is.
    fn blocked_until(&self, timed: &TimedVisit) -> Option<u64> {
        let near = (timed.at.saturating_sub(self.longest), 0)..(self.end_of(timed), 0);
        let near = self.visits.range(near).map(|(_, other)| other);
        let in_the_way = near.filter(|other| self.exclude_each_other(timed.visit, other.visit));
        let ends = in_the_way.map(|other| self.end_of(other));
        ends.filter(|end| *end > timed.at).max()
    }

    fn exclude_each_other(&self, one: Visit, other: Visit) -> bool {
        let takes_nodes = |visit: Visit| visit.fault.info().takes_nodes_away;
        let is_over_limit = self.has_one_limit && takes_nodes(one) && takes_nodes(other);
        is_over_limit || self.needs_place_of(one, other) || self.needs_place_of(other, one)
    }

    /// Whether a visit needs a service that the other one hits.
    fn needs_place_of(&self, visit: Visit, other: Visit) -> bool {
        let (own, theirs) = (&self.places[visit.place], &self.places[other.place]);
        let is_hit = |service: &String| theirs.services.contains(service);
        let may_restart = visit.fault.info().ends != ExitEffect::Never;

        // A fault on links reaches into other services, and would hide faults on their traffic.
        let is_on_traffic = |it: Visit| it.fault.is_on_links() || it.fault.is_on_clients();
        let hides = visit.fault.is_on_links() && is_on_traffic(other);
        hides
            || visit.fault.def().is_exclusive
            || own.services.iter().any(is_hit)
            || may_restart && own.starts_after.iter().any(is_hit)
    }
}

/// How often each place was visited, by kind of fault.
#[derive(Default)]
struct VisitCounts(BTreeMap<usize, BTreeMap<FaultKind, usize>>);

impl VisitCounts {
    fn add(&mut self, visit: Visit) {
        let of_place = self.0.entry(visit.place).or_default();
        *of_place.entry(visit.fault).or_default() += 1;
    }

    /// The places that can have another fault of this kind. Those with few visits come first.
    fn least_visited(&self, places: &[Place], fault: FaultKind, rng: &mut FaultRng) -> Vec<usize> {
        let counts = |index: usize| match self.0.get(&index) {
            Some(kinds) => (
                kinds.values().sum(),
                kinds.get(&fault).copied().unwrap_or(0),
            ),
            None => (0, 0),
        };
        let has_room = |index: &usize| {
            let place = &places[*index];
            let per_round = place.faults.iter().filter(|it| **it == fault).count();
            let is_final = fault == FaultKind::Upgrade && !place.can_roll_back;
            per_round > 0 && !(is_final && counts(*index).1 >= per_round)
        };

        let mut indices: Vec<usize> = (0..places.len()).filter(has_room).collect();
        rng.shuffle(&mut indices);
        indices.sort_by_key(|index| counts(*index));
        indices
    }
}
