//! Decides when a generated search allows any number of duplicates or crashes, in place of the
//! number in its mix. A *mix* is the recipe of a search: an *origin* to start from, and the
//! *features*, such as a crash, that are added to it.
//!
//! Such a search proves more, and is often smaller ([`crate::reductions::unlimited`]). But it may
//! also be infinite, as when each restart is counted. So it is a *trial*: if it gets too large, the
//! mix is searched with its finite bound, and so are all mixes that contain it.

use super::mix::Mix;
use super::{GeneratedSearch, Generator};
use crate::definition::bounds::{ANY, Limit};

/// A trial is abandoned at this multiple of the expected states of the bounded search, but not
/// before [`TRIAL_STATES_MIN`].
const TRIAL_FACTOR: u64 = 3;
const TRIAL_STATES_MIN: u64 = 3_000;

/// A search whose bounds were lifted.
#[derive(Clone, Debug)]
pub(super) struct Trial {
    /// The feature that is blamed if the trial fails.
    feature: usize,
    /// The expected states of the search with finite bounds.
    pub(super) expected: u64,
}

/// The abandoned trials, each with the blamed feature and the rest of its mix.
#[derive(Default)]
pub(super) struct FailedTrials(Vec<(usize, Mix)>);

impl FailedTrials {
    pub(super) fn add(&mut self, trial: &Trial, mix: &Mix) {
        let mut rest = mix.clone();
        rest.features.retain(|it| *it != trial.feature);
        self.0.push((trial.feature, rest));
    }

    /// Returns whether the mix contains a mix for which a trial of this feature has failed. Staged
    /// disk writes allow all that atomic ones do, so a failure with atomic writes rules out both.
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
        // Crashes come last, so they get the blame if both bounds are lifted. They more often make
        // a search infinite.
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
        // Unlimited duplicates need a network without a limit on the messages in flight, which is
        // written as 0.
        let is_promising = match limit {
            Limit::Duplicates => {
                self.ingredients.may_keep_messages
                    && search.profile.bounds.get(Limit::InFlight) == 0
            }
            // A single crash costs less than any number of them, so lift only from the second.
            _ => mix.count_of(feature) > 1,
        };

        // A state does not count events with an unlimited bound, so a trial cannot show that they
        // have occurred together with another feature. Each such pair must first have *met* in a
        // search with finite bounds. More *room* for messages in flight is no event, and need not
        // meet anything.
        let is_room = |it: usize| self.ingredients.features[it].event == Some(Limit::InFlight);
        let mut others = mix.features.iter().copied();
        is_promising
            && others.all(|other| is_room(other) || self.met.have_met(feature, other))
            && !self.failed_trials.forbid(feature, mix)
    }
}
