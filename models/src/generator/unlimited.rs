//! Where a search allows any number of duplicates or crashes, in place of the number that its mix has.
//!
//! Such a search proves more, and is often the smaller one ([`crate::reductions::unlimited`]). But it may
//! also have no end, as when each restart is counted. So it is a trial: if it gets too large, the mix is
//! searched with its number, and so are all mixes that contain it.

use super::mix::Mix;
use super::{GeneratedSearch, Generator};
use crate::definition::bounds::{ANY, Limit};

/// A trial is given up at this multiple of the states that the search with a number is expected to have,
/// but not before [`TRIAL_STATES_MIN`].
const TRIAL_FACTOR: u64 = 3;
const TRIAL_STATES_MIN: u64 = 3_000;

/// A search whose bounds were lifted.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    /// The feature that is blamed if it fails.
    feature: usize,
    /// The expected states of the search with numbers.
    pub(super) expected: u64,
}

/// The trials that were given up: the feature, and the rest of the mix.
#[derive(Default)]
pub(super) struct FailedTrials(Vec<(usize, Mix)>);

impl FailedTrials {
    pub(super) fn add(&mut self, trial: &Trial, mix: &Mix) {
        let mut rest = mix.clone();
        rest.features.retain(|it| *it != trial.feature);
        self.0.push((trial.feature, rest));
    }

    fn forbid(&self, feature: usize, mix: &Mix) -> bool {
        self.0.iter().any(|(failed, rest)| {
            *failed == feature
                && rest.origin == mix.origin
                && (rest.is_atomic || !mix.is_atomic)
                && rest.counts().all(|(it, count)| count <= mix.count_of(it))
        })
    }
}

impl Generator {
    /// Makes the search a trial, if that is promising.
    pub(super) fn lift_bounds(&self, search: &mut GeneratedSearch, expected: u64) {
        // Crashes are last, and so are blamed first. They are more often the ones without an end.
        for limit in [Limit::Duplicates, Limit::Crashes] {
            let is_it = |it: &usize| self.ingredients.features[*it].event == Some(limit);
            let feature = search.mix.features.iter().copied().find(is_it);
            if let Some(feature) = feature.filter(|it| self.may_lift(search, *it, limit)) {
                search.profile.bounds = search.profile.bounds.with(limit, ANY);
                search.trial = Some(Trial { feature, expected });
            }
        }

        if search.trial.is_some() {
            let most = TRIAL_STATES_MIN.max(expected.saturating_mul(TRIAL_FACTOR));
            search.extras.states_max = search.extras.states_max.map(|it| it.min(most));
            search.extras.is_trial = true;
        }
    }

    fn may_lift(&self, search: &GeneratedSearch, feature: usize, limit: Limit) -> bool {
        let mix = &search.mix;
        let is_promising = match limit {
            Limit::Duplicates => {
                self.ingredients.may_keep_messages
                    && search.profile.bounds.get(Limit::InFlight) == 0
            }
            // The first crash costs less than all of them.
            _ => mix.count_of(feature) > 1,
        };

        // A state does not show an event that is not counted, so pairs meet in searches with numbers.
        let is_room = |it: usize| self.ingredients.features[it].event == Some(Limit::InFlight);
        let mut others = mix.features.iter().copied();
        is_promising
            && others.all(|other| is_room(other) || self.met.have_met(feature, other))
            && !self.failed_trials.forbid(feature, mix)
    }
}
