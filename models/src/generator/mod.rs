//! Searches that follow from a rule. Most mistakes that written searches miss need two features at
//! once, and few events.
//!
//! - Each base gets every feature, and then every pair of features.
//! - A complete search is repeated with more of its events.
//! - Each written search gets its *neighbours*: one more election, timeout or crash, or the settings
//!   of real servers.
//!
//! Searches that are expected to be small come first, until a budget of states is spent. After
//! that, only pairs that have not met yet get further ones. [`Generator::go_on`] lifts the budget,
//! and adds triples and random mixes.
//!
//! Nothing depends on time or on the number of cores, if each search has one thread.

mod ingredients;
mod pairs;

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

pub use self::ingredients::Ingredients;
use self::pairs::MetPairs;
pub use self::pairs::PairCoverage;
use crate::checking::extras::{SearchExtras, SearchOutcome};
use crate::definition::bounds::{Bounds, Limit, Profile};

/// The searches that are chosen together, and may run at the same time. With fewer, cores would
/// often wait for the last one.
const BATCH: usize = 32;

/// The most further events of a feature. A node needs three changes to join, to vote and to leave.
const TIMES_MAX: u8 = 3;

/// The budget is this part of the written searches' states, so it follows what the author of a
/// system finds affordable. A state costs several times as much in a small search.
const BUDGET_DIVISOR: u64 = 3;

/// The least budget, which takes about a second in an optimised build.
const BUDGET_MIN: u64 = 100_000;

/// Beginning and ending a search takes about as long as this many states.
const SETUP_STATES: u64 = 100;

/// A search is cut at this multiple of its expected size, but within the two limits below.
const SURPRISE_MAX: u64 = 8;
/// A part of the least budget, so that one endless search does not take it all.
const STATES_ALLOWED_MIN: u64 = BUDGET_MIN / 5;
/// About a gigabyte, and half a minute.
const STATES_ALLOWED_MAX: u64 = 3_000_000;

/// A neighbour is expected to have this many times the states of its written search.
const NEIGHBOUR_GROWTH: u64 = 4;

/// The events that neighbours add. Each can disturb nearly any work of a protocol.
const DISTURBANCES: [Limit; 3] = [Limit::Elections, Limit::Timers, Limit::Crashes];

/// A random mix gets this part of all states so far, so mixes get deeper as time goes by.
const RANDOM_DIVISOR: u64 = 200;

/// A search to which features are added, by its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Origin {
    Base(usize),
    Written(usize),
    WrittenAsInServers(usize),
}

/// The recipe of a search.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Mix {
    origin: Origin,
    /// The indices of the features, in order.
    features: Vec<usize>,
    times: u8,
}

impl Mix {
    fn once(origin: Origin, features: &[usize]) -> Self {
        let mut features = features.to_vec();
        features.sort_unstable();
        features.dedup();
        Mix {
            origin,
            features,
            times: 1,
        }
    }

    fn with_times(&self, times: u8) -> Self {
        Mix {
            times,
            ..self.clone()
        }
    }
}

/// A search to run, and to hand back to [`Generator::record`].
#[derive(Clone, Debug)]
pub struct GeneratedSearch {
    /// Its bounds, its start, and its property if it has only one.
    pub profile: Profile,
    /// Its limit on states, and the features to look for.
    pub extras: SearchExtras,
    mix: Mix,
}

/// All that tells searches apart. Several mixes can lead to the same one.
type SearchKey = (Bounds, Option<&'static str>, Option<&'static str>);

fn key_of(profile: &Profile) -> SearchKey {
    (profile.bounds, profile.from, profile.property)
}

#[derive(Clone, Copy)]
enum Size {
    Complete(u64),
    CutAt(u64),
    /// The system refuses the bounds, or the prefix does not fit them.
    Refused,
}

/// Chooses searches by the results of earlier ones.
pub struct Generator {
    ingredients: Ingredients,
    /// The mixes that wait, by their expected states.
    queue: BTreeSet<(u64, Mix)>,
    /// The states of each mix that has run; for one that was cut, a guess.
    states: BTreeMap<Mix, u64>,
    searched: FxHashMap<SearchKey, Size>,
    met: MetPairs,
    spent: u64,
    budget: u64,
    /// Set by [`Generator::go_on`].
    random: Option<ChaCha8Rng>,
}

impl Generator {
    /// `written_states` returns the size of the written search with a name, if it is known.
    pub fn new(ingredients: Ingredients, written_states: impl Fn(&str) -> Option<u64>) -> Self {
        let bases = (0..ingredients.bases.len()).map(Origin::Base);
        let mut queue: BTreeSet<_> = bases.map(|base| (0, Mix::once(base, &[]))).collect();

        let mut all_written = 0;
        for (index, profile) in ingredients.written.iter().enumerate() {
            let Some(states) = written_states(profile.name) else {
                continue;
            };
            all_written += states;
            let expected = states * NEIGHBOUR_GROWTH;
            queue.extend(
                neighbours(&ingredients, index)
                    .into_iter()
                    .map(|mix| (expected, mix)),
            );
        }

        Generator {
            met: MetPairs::none_of(ingredients.features.len()),
            ingredients,
            queue,
            states: BTreeMap::new(),
            searched: FxHashMap::default(),
            spent: 0,
            budget: tune("BUDGET", BUDGET_MIN.max(all_written / BUDGET_DIVISOR)),
            random: None,
        }
    }

    /// Leaves the searches of the rule to another host. Only random mixes remain.
    pub fn skip_rule(&mut self) {
        self.queue.clear();
    }

    /// Lifts the budget, and adds triples of features and random mixes of up to five.
    pub fn go_on(&mut self, seed: u64) {
        self.budget = u64::MAX;
        self.random = Some(ChaCha8Rng::seed_from_u64(seed));
        for (mix, states) in self.states.clone() {
            self.queue_wider(&mix, states);
        }
    }

    /// The pairs that have met so far.
    pub fn coverage(&self) -> PairCoverage {
        self.met.coverage(&self.ingredients)
    }

    /// The next searches, largest first; none if the work is done. Record all before the next call.
    pub fn next_batch(&mut self) -> Vec<GeneratedSearch> {
        let mut batch = self.random_searches();
        let mut postponed = Vec::new();
        let mut planned = self.spent;

        while batch.len() < BATCH
            && let Some((expected, mix)) = self.queue.pop_first()
        {
            let allowed = expected.saturating_mul(SURPRISE_MAX);
            let allowed =
                allowed.clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX.min(self.budget / 4));
            let search = self.search_of(mix.clone(), allowed);
            let key = key_of(&search.profile);

            match self.searched.get(&key).copied() {
                Some(Size::CutAt(before)) if before < allowed => {}
                Some(size) => {
                    self.follow_up(&mix, size, allowed);
                    continue;
                }
                None => {}
            }

            let is_twin = batch.iter().any(|other| key_of(&other.profile) == key);
            let with_it = planned.saturating_add(expected.min(allowed));
            if is_twin || !self.is_affordable(&mix, with_it, &batch) {
                postponed.push((expected, mix));
                continue;
            }
            planned = with_it;
            batch.push(search);
        }

        self.queue.extend(postponed);
        batch.reverse();
        batch
    }

    /// Takes the outcome of a search; `None` if it could not begin.
    pub fn record(&mut self, search: &GeneratedSearch, outcome: Option<&SearchOutcome>) {
        let allowed = search.extras.states_max.unwrap_or(STATES_ALLOWED_MAX);
        let size = match outcome {
            None => Size::Refused,
            Some(outcome) if outcome.report.is_cut_short => Size::CutAt(allowed),
            Some(outcome) => {
                outcome
                    .meetings
                    .iter()
                    .for_each(|meeting| self.met.add(*meeting));
                Size::Complete(outcome.report.states_unique)
            }
        };

        self.spent += SETUP_STATES + outcome.map_or(0, |outcome| outcome.report.states_unique);
        self.searched.insert(key_of(&search.profile), size);
        self.follow_up(&search.mix, size, allowed);
    }

    /// Pairs that have not met get a second budget, for one search of each at a time.
    fn is_affordable(&self, mix: &Mix, states_with_it: u64, batch: &[GeneratedSearch]) -> bool {
        if states_with_it <= self.budget {
            return true;
        }
        let is_missing = match (mix.origin, &mix.features[..]) {
            (Origin::Base(_), [one]) => mix.times == 1 && !self.met.have_met(*one, *one),
            (Origin::Base(_), [one, other]) => !self.met.have_met(*one, *other),
            _ => false,
        };
        let is_tried = batch
            .iter()
            .any(|search| search.mix.features == mix.features);
        is_missing && !is_tried && states_with_it / 2 <= self.budget
    }

    fn search_of(&self, mix: Mix, states_max: u64) -> GeneratedSearch {
        let ingredients = &self.ingredients;
        let mut profile = match mix.origin {
            Origin::Base(index) => ingredients.bases[index],
            Origin::Written(index) | Origin::WrittenAsInServers(index) => {
                ingredients.written[index]
            }
        };
        let mut base = profile.bounds;
        if let Origin::WrittenAsInServers(_) = mix.origin {
            base = ingredients.as_in_servers(base);
        }

        profile.bounds = ingredients.combine(base, &mix.features, mix.times);
        let extras = SearchExtras {
            states_max: Some(states_max),
            watched: ingredients.watched(&base, &profile.bounds),
            ..SearchExtras::default()
        };
        GeneratedSearch {
            profile,
            extras,
            mix,
        }
    }

    /// Queues the searches that follow from one that has run.
    fn follow_up(&mut self, mix: &Mix, size: Size, allowed: u64) {
        let states = match size {
            Size::Refused => return,
            Size::Complete(states) => states,
            Size::CutAt(states) => 2 * states,
        };
        self.states.insert(mix.clone(), states);
        self.queue_wider(mix, states);

        if let Size::Complete(_) = size {
            self.queue_deeper(mix, states);
        } else if allowed < STATES_ALLOWED_MAX.min(self.budget / 4) {
            self.queue.insert((states, mix.clone()));
        }
    }

    /// The same features with one more of each event. The states are expected to grow as last time.
    fn queue_deeper(&mut self, mix: &Mix, states: u64) {
        let smaller = match mix.times {
            1 => Mix::once(mix.origin, &[]),
            times => mix.with_times(times - 1),
        };
        if mix.times < TIMES_MAX
            && let Some(before) = self.states.get(&smaller)
        {
            self.queue
                .insert((states * states / before, mix.with_times(mix.times + 1)));
        }
    }

    /// One more feature. It is expected to multiply the states as it does those of the base.
    fn queue_wider(&mut self, mix: &Mix, states: u64) {
        let features_max = if self.random.is_some() { 3 } else { 2 };
        let states_of =
            |features: &[usize]| self.states.get(&Mix::once(mix.origin, features)).copied();
        let (Origin::Base(_), 1, Some(base)) = (mix.origin, mix.times, states_of(&[])) else {
            return;
        };
        if mix.features.len() >= features_max {
            return;
        }

        for added in 0..self.ingredients.features.len() {
            let wider = Mix::once(mix.origin, &[&mix.features[..], &[added]].concat());
            let is_excluded = mix
                .features
                .iter()
                .any(|own| self.ingredients.are_exclusive(*own, added));
            let expected = match states_of(&[added]) {
                _ if is_excluded || self.states.contains_key(&wider) => continue,
                Some(alone) => states * alone / base,
                None if mix.features.is_empty() => states,
                // The search of that feature will come back to this pair.
                None => continue,
            };
            self.queue.insert((expected, wider));
        }
    }

    /// A quarter of a batch, or fewer if nearly all mixes have run.
    fn random_searches(&mut self) -> Vec<GeneratedSearch> {
        let allowed = (self.spent / RANDOM_DIVISOR).clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX);
        let Some(random) = &mut self.random else {
            return Vec::new();
        };
        let mixes: Vec<Mix> = (0..BATCH * BATCH)
            .map(|_| random_mix(&self.ingredients, random))
            .collect();

        let searches = mixes.into_iter().map(|mix| self.search_of(mix, allowed));
        let new = searches.filter(|search| !self.searched.contains_key(&key_of(&search.profile)));
        new.take(BATCH / 4).collect()
    }
}

fn tune(name: &str, or: u64) -> u64 {
    std::env::var(name).map_or(or, |it| it.parse().unwrap())
} // TUNE

fn neighbours(ingredients: &Ingredients, written: usize) -> Vec<Mix> {
    let mut all = Vec::new();
    for (index, feature) in ingredients.features.iter().enumerate() {
        if DISTURBANCES
            .iter()
            .any(|limit| feature.name == limit.name())
        {
            all.push(Mix::once(Origin::Written(written), &[index]));
        }
    }

    let bounds = ingredients.written[written].bounds;
    if ingredients.as_in_servers(bounds) != bounds {
        all.push(Mix::once(Origin::WrittenAsInServers(written), &[]));
    }
    all
}

/// Three to five features on a base, or one or two on a written search, which has some already.
fn random_mix(ingredients: &Ingredients, random: &mut ChaCha8Rng) -> Mix {
    let written = random.random_range(0..ingredients.written.len());
    let (origin, counts) = match random.random_range(0..4) {
        0 => (Origin::Written(written), 1..=2),
        1 => (Origin::WrittenAsInServers(written), 1..=2),
        _ => (
            Origin::Base(random.random_range(0..ingredients.bases.len())),
            3..=5,
        ),
    };

    let count = random.random_range(counts);
    let features: Vec<usize> = (0..count)
        .map(|_| random.random_range(0..ingredients.features.len()))
        .collect();
    Mix::once(origin, &features).with_times(random.random_range(1..=TIMES_MAX))
}
