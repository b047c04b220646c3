//! Decides whether a generated search may run although the check's budget of states is spent.
//!
//! A search is a small *base* plus *features*, such as a crash or a read. Two features *meet* if
//! both occur on one path of a complete search. A system that declares its own bases aims at
//! letting all pairs meet. So it may overrun its budget by a half, but only for the pairs that are
//! missing.
//!
//! A search is queued only once all searches with one feature less are complete. So a missing pair
//! may need narrower searches first, and a batch is filled in up to three passes. A later pass runs
//! only if the earlier passes found nothing. Say that crashes and reads have not met:
//!
//! | pass | also admits | because |
//! |---|---|---|
//! | `Usual` | base + crash + read | the pair may meet there |
//! | `SingleFeatures` | base + read | that search queues base + crash + read |
//! | `RepeatedFeatures` | base + 2 reads | the pair may meet only in base + crash + 2 reads |

use super::mix::{Mix, Origin};
use super::{GeneratedSearch, Generator};

/// A pass by which a batch is filled. Every pass admits all searches within the budget. Each
/// variant names the searches that it admits beyond the budget.
#[derive(Clone, Copy)]
pub(super) enum Pass {
    /// Searches with two features that have not met, or with one feature that has never occurred.
    Usual,
    /// Also a single event of a feature that has yet to meet another.
    SingleFeatures,
    /// Also several events of such a feature.
    RepeatedFeatures,
}

impl Pass {
    pub(super) const IN_ORDER: [Self; 3] =
        [Self::Usual, Self::SingleFeatures, Self::RepeatedFeatures];
}

impl Generator {
    /// Returns whether the search fits the budget, or may overrun it.
    pub(super) fn is_affordable(
        &self,
        search: &GeneratedSearch,
        batch: &[GeneratedSearch],
        pass: Pass,
    ) -> bool {
        let (mix, total) = (&search.mix, self.queue.spent() + search.reserved);
        if total <= self.budget {
            return true;
        }
        // Only a system that declares its own bases may overrun its budget.
        if !self.ingredients.is_declared() {
            return false;
        }

        // One search for a pair is enough in a batch, because the pair may meet in that search.
        let is_pair_in_batch = batch
            .iter()
            .any(|other| distinct_features(&other.mix) == distinct_features(mix));
        // The overrun counts from the end of the batch that exhausted the budget.
        let overrun = total - self.exhausted_at.unwrap_or(self.budget);
        self.serves_missing_pair(mix, pass) && !is_pair_in_batch && overrun <= self.budget / 2
    }

    fn serves_missing_pair(&self, mix: &Mix, pass: Pass) -> bool {
        // `features` lists a feature once for each of its events.
        let has_single_event = mix.features.len() == 1;
        let admits_one_feature = match pass {
            Pass::Usual => false,
            Pass::SingleFeatures => has_single_event,
            Pass::RepeatedFeatures => true,
        };

        match (mix.origin, &distinct_features(mix)[..]) {
            (Origin::Base(_), [one]) if admits_one_feature => {
                self.met.lacks_partner(&self.ingredients, *one)
            }
            // A feature has met itself once it has occurred.
            (Origin::Base(_), [one]) => !self.met.have_met(*one, *one),
            (Origin::Base(_), [one, other]) => !self.met.have_met(*one, *other),
            _ => false,
        }
    }
}

fn distinct_features(mix: &Mix) -> Vec<usize> {
    Vec::from_iter(mix.counts().map(|(feature, _)| feature))
}
