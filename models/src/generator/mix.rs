//! The recipes of generated searches, and the steps from one to a wider one. A recipe adds
//! *features* to a starting search. A feature is a setting, or a kind of event, such as a crash,
//! which can be added several times.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::Ingredients;

/// The search to which features are added, by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// A minimal search.
    Base(usize),
    /// A search that the system has predefined.
    Written(usize),
    /// A written search with the settings of real servers.
    WrittenAsInServers(usize),
}

/// A way in which a search can be wider than another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Direction {
    /// The feature with this index, or one more of its events.
    Feature(usize),
    /// Persists take a step of their own.
    Staged,
}

/// The recipe of a generated search: an origin and the features added to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mix {
    pub(super) origin: Origin,
    /// True if persists complete at once, which takes about a tenth of the states.
    pub(super) is_atomic: bool,
    /// The indices of the features, sorted. A feature appears once for each event that it adds.
    pub(super) features: Vec<usize>,
}

impl Mix {
    pub(super) fn plain(origin: Origin, is_atomic: bool) -> Self {
        Mix {
            origin,
            is_atomic,
            features: Vec::new(),
        }
    }

    /// Returns each feature once, with the number of its events.
    pub(super) fn counts(&self) -> impl Iterator<Item = (usize, u8)> {
        let runs = self.features.chunk_by(|one, other| one == other);
        runs.map(|run| (run[0], run.len() as u8))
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

    /// Chooses a random mix: three to five features on a base, or one or two on a written search,
    /// which has some already.
    pub(super) fn random(ingredients: &Ingredients, random: &mut ChaCha8Rng) -> Mix {
        let written = random.random_range(0..ingredients.written.len().max(1));
        let base = random.random_range(0..ingredients.bases.len());
        // If there are written searches, half of the mixes start from one.
        let (origin, counts) = match random.random_range(0..4) {
            0 if !ingredients.written.is_empty() => (Origin::Written(written), 1..=2),
            1 if !ingredients.written.is_empty() => (Origin::WrittenAsInServers(written), 1..=2),
            _ => (Origin::Base(base), 3..=5),
        };

        let all = Vec::from_iter(0..ingredients.features.len());
        let count = random.random_range(counts);
        let chosen: Vec<usize> = all.sample(random, count).copied().collect();
        let mut mix = Mix::plain(origin, random.random());
        for feature in chosen {
            // Add each feature one or more times. Repeating a setting changes nothing.
            for _ in 0..random.random_range(1..=super::directions::FAULTS_MAX) {
                mix = mix.wider(Direction::Feature(feature));
            }
        }
        mix
    }
}
