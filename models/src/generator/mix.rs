//! The recipes of generated searches.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::Ingredients;
use crate::definition::bounds::Limit;

/// The most further events of a feature. A node needs three changes to join, to vote and to leave.
pub(super) const TIMES_MAX: u8 = 3;

/// The events that neighbours add. Each can disturb nearly any work of a protocol.
const DISTURBANCES: [Limit; 3] = [Limit::Elections, Limit::Timers, Limit::Crashes];

/// A search to which features are added, by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Base(usize),
    Written(usize),
    WrittenAsInServers(usize),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mix {
    pub(super) origin: Origin,
    /// Whether persists complete at once, which takes about a tenth of the states.
    pub(super) is_atomic: bool,
    /// The indices of the features, in order.
    pub(super) features: Vec<usize>,
    /// The number of further events of each feature.
    pub(super) times: u8,
}

impl Mix {
    pub(super) fn plain(origin: Origin, is_atomic: bool) -> Self {
        Mix {
            origin,
            is_atomic,
            features: Vec::new(),
            times: 1,
        }
    }

    /// The same origin with only these features, once each.
    pub(super) fn with_features(&self, features: &[usize]) -> Self {
        let mut features = features.to_vec();
        features.sort_unstable();
        features.dedup();
        Mix {
            features,
            ..Mix::plain(self.origin, self.is_atomic)
        }
    }

    pub(super) fn with_times(&self, times: u8) -> Self {
        Mix {
            times,
            ..self.clone()
        }
    }

    pub(super) fn neighbours(
        ingredients: &Ingredients,
        written: usize,
        is_atomic: bool,
    ) -> Vec<Mix> {
        let mut all = Vec::new();
        for (index, feature) in ingredients.features.iter().enumerate() {
            if DISTURBANCES
                .iter()
                .any(|limit| feature.name == limit.name())
            {
                all.push(Mix::plain(Origin::Written(written), is_atomic).with_features(&[index]));
            }
        }

        let bounds = ingredients.written[written].bounds;
        if ingredients.as_in_servers(bounds) != bounds {
            all.push(Mix::plain(Origin::WrittenAsInServers(written), is_atomic));
        }
        all
    }

    /// Three to five features on a base, or one or two on a written search, which has some already.
    pub(super) fn random(ingredients: &Ingredients, random: &mut ChaCha8Rng) -> Mix {
        let written = random.random_range(0..ingredients.written.len());
        let base = random.random_range(0..ingredients.bases.len());
        let (origin, counts) = match random.random_range(0..4) {
            0 => (Origin::Written(written), 1..=2),
            1 => (Origin::WrittenAsInServers(written), 1..=2),
            _ => (Origin::Base(base), 3..=5),
        };

        let all = Vec::from_iter(0..ingredients.features.len());
        let count = random.random_range(counts);
        let features: Vec<usize> = all.sample(random, count).copied().collect();
        Mix::plain(origin, random.random())
            .with_features(&features)
            .with_times(random.random_range(1..=TIMES_MAX))
    }
}
