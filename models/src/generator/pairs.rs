//! Tracks which pairs of features have *met*, that is, both occurred on the path to one state of a
//! complete search. A *feature* is a setting or a kind of event, such as a crash, that the
//! generator adds to a search.

use serde::Serialize;

use super::Ingredients;
use crate::definition::bounds::Limit;

/// The pairs of features that occurred on one path of a complete search.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct PairCoverage {
    /// The names of all features.
    pub features: Vec<String>,
    /// The number of pairs that met.
    pub met: usize,
    /// The other pairs. Two values of one setting do not form a pair.
    pub never_met: Vec<[String; 2]>,
    /// The features that occurred in no complete search at all.
    pub never_occurred: Vec<String>,
}

/// For each feature, a bit set of the features that it has met, including itself.
pub(super) struct MetPairs(Vec<u64>);

impl MetPairs {
    pub(super) fn none_of(features: usize) -> Self {
        MetPairs(vec![0; features])
    }

    /// Adds a bit set of features that occurred on one path.
    pub(super) fn add(&mut self, meeting: u64) {
        for (index, partners) in self.0.iter_mut().enumerate() {
            if meeting >> index & 1 != 0 {
                *partners |= meeting;
            }
        }
    }

    pub(super) fn have_met(&self, one: usize, other: usize) -> bool {
        self.0[one] >> other & 1 != 0
    }

    /// Returns whether a feature has not occurred yet, or has not met another feature that it could
    /// meet.
    pub(super) fn lacks_partner(&self, ingredients: &Ingredients, one: usize) -> bool {
        let can_meet = |other: &usize| {
            // The feature `InFlight` only raises the limit on messages in flight (their *room*). It
            // is no event that could occur.
            let can_occur = ingredients.features[*other].event != Some(Limit::InFlight);
            can_occur && (*other == one || !ingredients.are_exclusive(one, *other))
        };
        let mut partners = (0..self.0.len()).filter(can_meet);
        partners.any(|other| !self.have_met(one, other))
    }

    pub(super) fn coverage(&self, ingredients: &Ingredients) -> PairCoverage {
        let name = |index: usize| ingredients.features[index].name.clone();
        let mut coverage = PairCoverage::default();
        // Room for messages is not an event, and meets nothing.
        let can_occur = |index: &usize| ingredients.features[*index].event != Some(Limit::InFlight);
        for one in (0..self.0.len()).filter(can_occur) {
            coverage.features.push(name(one));
            if !self.have_met(one, one) {
                coverage.never_occurred.push(name(one));
            }
            for other in (one + 1..self.0.len()).filter(can_occur) {
                if self.have_met(one, other) {
                    coverage.met += 1;
                } else if !ingredients.are_exclusive(one, other) {
                    coverage.never_met.push([name(one), name(other)]);
                }
            }
        }
        coverage
    }
}
