//! A `Mix` is the recipe for one of the searches that `tribunal check` generates.
//!
//! Nobody knows which bounds a bug needs. So a check begins with small searches, and widens them
//! one step at a time. A mix records the starting search, its *origin*, and the *features* that
//! were added. A feature is either a setting, or a kind of event, such as a crash. Each time that a
//! kind of event is added, the search allows more events of that kind.
//!
//! A mix holds only indices into the lists of `Ingredients`, which has a system's starting searches
//! and features. If feature 0 is a write and feature 4 is a crash, this mix is the first minimal
//! search with two more writes and one more crash:
//!
//! ```text
//! Mix { origin: Base(0), is_atomic: true, features: [0, 0, 4] }
//! ```

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::Ingredients;
use super::directions::FAULTS_MAX;

/// The search to which features are added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// A minimal search, by its index in `Ingredients::bases`.
    Base(usize),
    /// A predefined search, by its index in `Ingredients::predefined`.
    Predefined(usize),
    /// The same predefined search, but with the settings that the system has when it runs as real
    /// servers. These can differ from its defaults in model checking.
    PredefinedAsInServers(usize),
}

/// One step by which a search can be widened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// Adds the feature with this index, perhaps not for the first time.
    Feature(usize),
    /// Turns `Mix::is_atomic` off, so that writes to disk are *staged*: a node requests a write in
    /// one step, and the write completes in a later step.
    Staged,
}

/// The recipe of a generated search: an origin and the features added to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mix {
    pub(super) origin: Origin,
    /// True if a write to disk completes in the step that requests it. The search then has about a
    /// tenth of the states that it has with staged writes.
    pub(super) is_atomic: bool,
    /// Indices in `Ingredients::features`, each as often as the feature was added. They are sorted,
    /// so mixes are equal even if they got their features in a different order.
    pub(super) features: Vec<usize>,
}

impl Mix {
    /// Returns the mix that adds no features to `origin`.
    pub(super) fn plain(origin: Origin, is_atomic: bool) -> Self {
        Mix {
            origin,
            is_atomic,
            features: Vec::new(),
        }
    }

    /// Returns each feature once, with the number of times that it was added.
    pub(super) fn counts(&self) -> impl Iterator<Item = (usize, u8)> {
        let groups = self.features.chunk_by(|one, other| one == other);
        groups.map(|copies| (copies[0], copies.len() as u8))
    }

    pub(super) fn count_of(&self, feature: usize) -> u8 {
        self.features.iter().filter(|it| **it == feature).count() as u8
    }

    pub(super) fn wider(&self, direction: Direction) -> Mix {
        let mut wider = self.clone();
        match direction {
            Direction::Staged => wider.is_atomic = false,
            Direction::Feature(feature) => {
                let place = self.features.partition_point(|other| *other < feature);
                wider.features.insert(place, feature);
            }
        }
        wider
    }

    /// Undoes one step in this direction. `None` if the mix was never widened in it.
    pub(super) fn narrower(&self, direction: Direction) -> Option<Mix> {
        let mut narrower = self.clone();
        match direction {
            Direction::Staged if self.is_atomic => return None,
            Direction::Staged => narrower.is_atomic = true,
            Direction::Feature(feature) => {
                let place = self.features.iter().position(|other| *other == feature)?;
                narrower.features.remove(place);
            }
        }
        Some(narrower)
    }

    /// Chooses a random mix. `check --for` adds such mixes after the usual searches.
    ///
    /// A minimal search gets three to five different features. A predefined search already allows
    /// several kinds of events, so it gets only one or two.
    pub(super) fn random(ingredients: &Ingredients, rng: &mut ChaCha8Rng) -> Mix {
        // A system may have no predefined searches. `max(1)` then avoids an empty range, and the
        // index goes unused.
        let has_predefined = !ingredients.predefined.is_empty();
        let index = rng.random_range(0..ingredients.predefined.len().max(1));
        let base = rng.random_range(0..ingredients.bases.len());
        // If there are predefined searches, half of the mixes start from one.
        let (origin, feature_counts) = match rng.random_range(0..4) {
            0 if has_predefined => (Origin::Predefined(index), 1..=2),
            1 if has_predefined => (Origin::PredefinedAsInServers(index), 1..=2),
            _ => (Origin::Base(base), 3..=5),
        };

        let all_features = Vec::from_iter(0..ingredients.features.len());
        let feature_count = rng.random_range(feature_counts);
        let chosen: Vec<usize> = all_features.sample(rng, feature_count).copied().collect();

        let is_atomic: bool = rng.random();
        let mut mix = Mix::plain(origin, is_atomic);
        for feature in chosen {
            // The limit on faults of one kind serves as the limit for every feature here. Settings
            // need no special case, because adding one twice is the same as adding it once.
            for _ in 0..rng.random_range(1..=FAULTS_MAX) {
                mix = mix.wider(Direction::Feature(feature));
            }
        }
        mix
    }
}
