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
/// narrower search of that origin can show the real growth. The first feature on a minimal search
/// gets no such factor, so it is predicted to be as small as its origin, and runs early.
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

/// The numbers of states of two searches that differ by one step.
struct Growth {
    /// At least 1, so that it can be a divisor.
    before: u64,
    after: u64,
}

impl Growth {
    fn has_effect(&self) -> bool {
        self.after.abs_diff(self.before) > self.before / EFFECT_DIVISOR
    }
}

/// The expected size of a search, and two signs that it will find little. The queue of searches
/// lets it wait longer for each sign.
#[derive(Clone, Copy)]
pub(super) struct Prediction {
    pub(super) states: u64,
    /// True if one of the search's directions was measured in narrower searches, and had an effect
    /// in none of them.
    pub(super) seems_idle: bool,
    /// The percentage of the kinds of steps that the search is expected to lack, so that it
    /// exercises less of the protocol. For example, it is 20 if some search of the same origin took
    /// 50 kinds, but the best of the narrower searches only 40.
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
        let directions = ingredients.directions_to(mix);
        let mut prediction = Prediction::of_size(0);
        for &direction in &directions {
            let by_direction = self.predict_step(ingredients, mix, direction, &directions)?;
            prediction.states = prediction.states.max(by_direction.states);
            prediction.seems_idle |= by_direction.seems_idle;
        }

        if matches!(mix.origin, Origin::Predefined(_)) && mix.features.len() == 1 {
            prediction.states *= NEIGHBOUR_GROWTH;
        }
        prediction.missing_kinds = self.missing_kinds(mix, &directions).unwrap_or(0);
        Some(prediction)
    }

    /// Predicts the size of `mix` from the search that lacks its last step in `direction`.
    /// `directions` are all those in which the mix is wider than its origin.
    ///
    /// For (b) in the header, with the crash as `direction`, that search has 100 states, and the
    /// growth is measured in the row without a write.
    fn predict_step(
        &self,
        ingredients: &Ingredients,
        mix: &Mix,
        direction: Direction,
        directions: &[Direction],
    ) -> Option<Prediction> {
        let states_without_step = self.states(&mix.narrower(direction)?)?;
        let mut prediction = Prediction::of_size(states_without_step);
        let (mut is_measured, mut had_effect) = (false, false);

        // Each search that is one step narrower than `mix` may show the growth.
        for &taken_back in directions {
            let narrower = mix.narrower(taken_back);
            let Some(growth) = narrower.and_then(|it| self.growth_of_last_step(&it, direction))
            else {
                continue;
            };
            let mut expected = states_without_step * growth.after / growth.before;
            // The growth is that of the previous crash, as for (a) in the header.
            if taken_back == direction && ingredients.is_crash(direction) {
                expected /= CRASH_DISCOUNT;
            }
            prediction.states = prediction.states.max(expected);
            is_measured = true;
            had_effect |= growth.has_effect();
        }

        prediction.seems_idle = is_measured && !had_effect;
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

    /// Returns the growth that the last step in `direction` has caused in the complete search
    /// `mix`. `None` if the mix has no such step.
    fn growth_of_last_step(&self, mix: &Mix, direction: Direction) -> Option<Growth> {
        Some(Growth {
            before: self.states(&mix.narrower(direction)?)?.max(1),
            after: self.states(mix)?,
        })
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
