//! Predicts the size of a search that a default check has generated, so that the cheapest can run
//! first.
//!
//! A `Mix` is the recipe of a search: an *origin* to start from, and the *features* added to it,
//! such as a write and a crash. The origin is a minimal search, or a predefined one. A *direction*
//! is a way to widen a mix by one step, such as one more crash.
//!
//! A direction is expected to multiply the states as it has done in narrower searches:
//!
//! ```text
//!             no crash   1 crash   2 crashes
//! no write        10        40       160 / 3 (a)
//! 1 write        100       400 (b)
//! ```
//!
//! The first crash took 10 states to 40, so it is expected to take the 100 states with a write to
//! 400 (b). A second crash is expected to multiply by 4 again, less a discount for crashes (a). If
//! the directions of a mix give different predictions, the highest counts.

use std::collections::BTreeMap;

use super::Ingredients;
use super::mix::{Direction, Mix, Origin};
use crate::definition::bounds::Limit;

/// The first feature on top of a predefined search is expected to multiply its states by this. No
/// narrower search of that origin can show the real growth.
const NEIGHBOUR_GROWTH: u64 = 8;

/// The divisor for the growth that a further crash causes. A crash takes a node back to its disk,
/// where many paths meet. So each crash adds fewer states than the one before: in Raft, about a
/// third.
const CRASH_DISCOUNT: u64 = 3;

/// A direction has had no effect if it changed the number of states by at most a twentieth.
const EFFECT_DIVISOR: u64 = 20;

/// The limits that a search reports as *hit* whenever one more event would have an effect. If such
/// a limit was not hit, raising it adds no state. The others give no such guarantee. For example, a
/// search does not even try a compaction if its limit is 0.
const EXACT_LIMITS: [Limit; 7] = [
    Limit::Elections,
    Limit::Timers,
    Limit::Crashes,
    Limit::Duplicates,
    Limit::Breaks,
    Limit::Ticks,
    Limit::InFlight,
];

/// A search that has visited all its states.
#[derive(Clone)]
pub(super) struct Complete {
    pub(super) states: u64,
    /// The limits that kept the search from further states.
    pub(super) limits_hit: Vec<Limit>,
    /// The number of different kinds of steps that the search took, such as a vote or a stepping
    /// down, if that is known.
    pub(super) step_kinds: Option<u32>,
}

impl Complete {
    /// A search of which only the size is known. Any limit may have been hit, so all count as hit,
    /// and no wider search is skipped.
    pub(super) fn with_size(states: u64) -> Self {
        let limits_hit = Limit::ALL.to_vec();
        Complete {
            states,
            limits_hit,
            step_kinds: None,
        }
    }
}

/// The expected size of a search.
#[derive(Clone, Copy)]
pub(super) struct Prediction {
    pub(super) states: u64,
    /// True if one of the search's directions has had no effect in any search that is one step
    /// narrower.
    pub(super) seems_idle: bool,
    /// The percentage of the kinds of steps that the search is expected to lack. Such a search
    /// exercises less of the protocol, so it has to wait longer. For example, it is 20 if some
    /// search of the same origin took 50 kinds, but the best of the narrower searches only 40.
    pub(super) missing_kinds: u32,
}

impl Prediction {
    pub(super) fn of_size(states: u64) -> Self {
        Prediction {
            states,
            seems_idle: false,
            missing_kinds: 0,
        }
    }
}

/// The searches that are complete so far, from which the others are predicted.
#[derive(Default)]
pub(super) struct Sizes {
    searches: BTreeMap<Mix, Complete>,
    /// The highest number of kinds of steps in a search of each origin.
    most_kinds: BTreeMap<Origin, u32>,
}

impl Sizes {
    pub(super) fn add(&mut self, mix: Mix, search: Complete) {
        let most = self.most_kinds.entry(mix.origin).or_default();
        *most = search.step_kinds.unwrap_or(0).max(*most);
        self.searches.insert(mix, search);
    }

    pub(super) fn has(&self, mix: &Mix) -> bool {
        self.searches.contains_key(mix)
    }

    fn states(&self, mix: &Mix) -> Option<u64> {
        Some(self.searches.get(mix)?.states)
    }

    /// Predicts the size of a search. Returns `None` until all searches that are one step narrower
    /// are complete. So a search that was too large to finish blocks the searches that contain it,
    /// and no others.
    pub(super) fn predict(&self, ingredients: &Ingredients, mix: &Mix) -> Option<Prediction> {
        // `mix.narrower(direction)` takes back one step in any of these directions.
        let directions = ingredients.directions_to(mix);
        let mut prediction = Prediction::of_size(0);
        for &direction in &directions {
            let states_without_step = self.states(&mix.narrower(direction)?)?;
            prediction.states = prediction.states.max(states_without_step);

            // Take the growth from each search that is one step narrower. In the header's example
            // (b), `direction` is the crash and `other` is the write. In (a), both are the crash.
            let mut had_effect = Vec::new();
            for &other in &directions {
                let Some((before, after)) = self.growth(mix, other, direction) else {
                    continue;
                };
                let mut expected = states_without_step * after / before;
                if other == direction && ingredients.is_crash(direction) {
                    expected /= CRASH_DISCOUNT;
                }
                prediction.states = prediction.states.max(expected);
                had_effect.push(after.abs_diff(before) > before / EFFECT_DIVISOR);
            }
            let is_measured = !had_effect.is_empty();
            prediction.seems_idle |= is_measured && !had_effect.contains(&true);
        }

        if matches!(mix.origin, Origin::Predefined(_)) && mix.features.len() == 1 {
            prediction.states *= NEIGHBOUR_GROWTH;
        }
        prediction.missing_kinds = self.missing_kinds(mix, &directions).unwrap_or(0);
        Some(prediction)
    }

    /// Computes `Prediction::missing_kinds`, or returns `None` if the kinds of steps are not known.
    fn missing_kinds(&self, mix: &Mix, directions: &[Direction]) -> Option<u32> {
        let kinds_of =
            |direction: &Direction| self.searches.get(&mix.narrower(*direction)?)?.step_kinds;
        let kinds = directions.iter().filter_map(kinds_of).max()?;
        let most = *self.most_kinds.get(&mix.origin)?;
        (100 * (most - kinds)).checked_div(most)
    }

    /// Measures the effect that a step in `direction` has had. Starts from `mix` with one step in
    /// `other` taken back, and returns the numbers of states without and with its last step in
    /// `direction`. For (b) in the header, that is 10 and 40.
    fn growth(&self, mix: &Mix, other: Direction, direction: Direction) -> Option<(u64, u64)> {
        let with_step = mix.narrower(other)?;
        let before = self.states(&with_step.narrower(direction)?)?;
        // The caller divides by the first number.
        Some((before.max(1), self.states(&with_step)?))
    }

    /// Finds a complete search that has the same states as `mix`, which then need not run. Such a
    /// search allows one event less, and has never hit that limit.
    pub(super) fn find_equal(&self, ingredients: &Ingredients, mix: &Mix) -> Option<Complete> {
        mix.counts().find_map(|(index, _)| {
            let feature = &ingredients.features[index];
            let limit = feature.event.filter(|it| EXACT_LIMITS.contains(it))?;
            let narrower = self
                .searches
                .get(&mix.narrower(Direction::Feature(index))?)?;
            // A feature that also raises other limits or changes settings can lead to new states
            // anyway.
            let is_only_event = feature.needs.is_empty() && feature.settings.is_empty();
            (is_only_event && !narrower.limits_hit.contains(&limit)).then(|| narrower.clone())
        })
    }
}
