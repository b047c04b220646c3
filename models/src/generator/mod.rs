//! Searches that follow from a rule. Most mistakes that written searches miss need two features at
//! once, and few events.
//!
//! - Each base gets every feature, and then every pair of features.
//! - A complete search is repeated with more of its events.
//! - Each written search gets its *neighbours*: one more election, timeout or crash, or the settings
//!   of real servers.
//! - A system with bases of its own also gets them with atomic persists, which reach further.
//!
//! Searches that are expected to be small come first, until a budget of states is spent. After
//! that, only pairs that have not met yet get further ones. [`Generator::go_on`] lifts the budget,
//! and adds triples and random mixes.
//!
//! Nothing depends on time or on the number of cores, if each search has one thread.

mod ingredients;
mod mix;
mod pairs;
mod queue;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

pub use self::ingredients::Ingredients;
use self::mix::{Mix, Origin, TIMES_MAX};
use self::pairs::MetPairs;
pub use self::pairs::PairCoverage;
use self::queue::MixQueue;
use crate::checking::extras::{SearchExtras, SearchOutcome};
use crate::definition::bounds::{Bounds, Limit, Profile};

/// The searches that are chosen together, and may run at the same time. With fewer, cores would
/// often wait for the last one.
const BATCH: usize = 32;

/// The usual budget is this part of the written searches' states, so it follows what the author of a
/// system finds affordable. A state costs several times as much in a small search.
const BUDGET_DIVISOR: u64 = 4;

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

/// No search gets more than this part of the budget.
const LARGEST_DIVISOR: u64 = 16;

/// A neighbour is expected to have this many times the states of its written search.
const NEIGHBOUR_GROWTH: u64 = 8;
const ATOMIC_NEIGHBOUR_GROWTH: u64 = 2;

/// A crash takes a node back to its disk, where many paths meet. So a further one adds fewer states
/// than the one before: in Raft, about a third.
const CRASH_DISCOUNT: u64 = 3;

/// A random mix gets this part of all states so far, so mixes get deeper as time goes by.
const RANDOM_DIVISOR: u64 = 1_000;

/// A search to run, and to hand back to [`Generator::record`].
#[derive(Clone, Debug)]
pub struct GeneratedSearch {
    /// Its bounds, its start, and its property if it has only one.
    pub profile: Profile,
    /// Its limit on states, and the features to look for.
    pub extras: SearchExtras,
    /// Whether persists must complete at once, whatever the options of the check say.
    pub is_atomic: bool,
    mix: Mix,
    /// The states that it has taken from the budget in advance.
    reserved: u64,
}

/// All that tells searches apart. Several mixes can lead to the same one.
type SearchKey = (Bounds, Option<&'static str>, Option<&'static str>, bool);

impl GeneratedSearch {
    fn key(&self) -> SearchKey {
        let profile = &self.profile;
        (
            profile.bounds,
            profile.from,
            profile.property,
            self.is_atomic,
        )
    }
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
    queue: MixQueue,
    /// The states of each mix that has run; for one that was cut, a guess.
    states: BTreeMap<Mix, u64>,
    searched: FxHashMap<SearchKey, Size>,
    met: MetPairs,
    budget: u64,
    are_all_atomic: bool,
    /// The states that were spent when the budget ran out. Its last batch can exceed it by far.
    exhausted_at: Option<u64>,
    /// Set by [`Generator::go_on`].
    random: Option<ChaCha8Rng>,
}

impl Generator {
    /// `written_states` returns the size of the written search with a name, if it is known.
    pub fn new(ingredients: Ingredients, written_states: impl Fn(&str) -> Option<u64>) -> Self {
        // Other systems may have no persists, and would get each search twice.
        let hosts: &[bool] = if ingredients.is_declared() {
            &[false, true]
        } else {
            &[false]
        };
        let sizes: Vec<_> = ingredients
            .written
            .iter()
            .map(|profile| written_states(profile.name))
            .collect();

        let mut queue = MixQueue::default();
        for &is_atomic in hosts {
            for (index, base) in ingredients.bases.iter().enumerate() {
                // Two nodes get deep enough as they are.
                if !is_atomic || base.bounds.nodes > 2 {
                    queue.push(0, Mix::plain(Origin::Base(index), is_atomic));
                }
            }

            let growth = if is_atomic {
                ATOMIC_NEIGHBOUR_GROWTH
            } else {
                NEIGHBOUR_GROWTH
            };
            for (index, states) in sizes.iter().enumerate() {
                let Some(states) = states else { continue };
                for mix in Mix::neighbours(&ingredients, index, is_atomic) {
                    queue.push(states * growth, mix);
                }
            }
        }

        let derived = BUDGET_MIN.max(sizes.iter().flatten().sum::<u64>() / BUDGET_DIVISOR);
        Generator {
            budget: ingredients.budget.unwrap_or(derived),
            met: MetPairs::none_of(ingredients.features.len()),
            ingredients,
            queue,
            states: BTreeMap::new(),
            searched: FxHashMap::default(),
            are_all_atomic: false,
            exhausted_at: None,
            random: None,
        }
    }

    /// Gives every search atomic persists, so that none runs twice in a check that has only those.
    pub fn make_all_atomic(&mut self) {
        self.are_all_atomic = true;
    }

    /// Leaves the searches of the rule to another host. Only random mixes remain.
    pub fn skip_rule(&mut self) {
        self.queue = MixQueue::default();
    }

    /// Lifts the budget, and adds triples of features and random mixes of up to five.
    pub fn go_on(&mut self, seed: u64) {
        self.budget = u64::MAX;
        self.random = Some(ChaCha8Rng::seed_from_u64(seed));
        for (mix, states) in self.states.clone() {
            self.queue_wider(&mix, states);
            // One that was cut may fit now. The others are known, and do not run again.
            self.queue.push(states, mix);
        }
    }

    /// The pairs that have met so far.
    pub fn coverage(&self) -> PairCoverage {
        self.met.coverage(&self.ingredients)
    }

    /// The next searches, largest first; none if the work is done. Record all before the next call.
    pub fn next_batch(&mut self) -> Vec<GeneratedSearch> {
        if self.queue.spent() > self.budget {
            self.exhausted_at.get_or_insert(self.queue.spent());
        }

        let mut batch = self.random_searches();
        let mut postponed = Vec::new();

        while batch.len() < BATCH
            && let Some((expected, mix)) = self.queue.pop()
        {
            let allowed = expected
                .saturating_mul(SURPRISE_MAX)
                .clamp(STATES_ALLOWED_MIN, self.largest());
            let mut search = self.search_of(mix.clone(), allowed);
            match self.searched.get(&search.key()).copied() {
                Some(Size::CutAt(before)) if before < allowed => {}
                Some(size) => {
                    self.follow_up(&mix, size);
                    continue;
                }
                None => {}
            }

            search.reserved = expected.min(allowed);
            let is_twin = batch.iter().any(|other| other.key() == search.key());
            if is_twin || is_premature(&mix, &batch) || !self.is_affordable(&search, &batch) {
                postponed.push((expected, mix));
                continue;
            }
            self.queue.charge(&mix, search.reserved);
            batch.push(search);
        }

        for (expected, mix) in postponed {
            self.queue.push(expected, mix);
        }
        batch.sort_by_key(|search| Reverse((search.extras.states_max, search.reserved)));
        batch
    }

    /// Takes the outcome of a search; `None` if it could not begin.
    pub fn record(&mut self, search: &GeneratedSearch, outcome: Option<&SearchOutcome>) {
        let size = match outcome {
            None => Size::Refused,
            Some(outcome) if outcome.report.is_cut_short => {
                Size::CutAt(search.extras.states_max.unwrap_or(STATES_ALLOWED_MAX))
            }
            Some(outcome) => {
                for meeting in &outcome.meetings {
                    self.met.add(*meeting);
                }
                Size::Complete(outcome.report.states_unique)
            }
        };

        let report = outcome.map(|outcome| &outcome.report);
        let mut states = report.map_or(0, |report| report.states_unique + report.states_on_ways);
        if let Size::CutAt(allowed) = size {
            // Costly recoveries may have used them.
            states = states.max(allowed);
        }
        self.queue.refund(&search.mix, search.reserved);
        self.queue.charge(&search.mix, SETUP_STATES + states);

        self.searched.insert(search.key(), size);
        self.follow_up(&search.mix, size);
    }

    /// The most states of one search.
    fn largest(&self) -> u64 {
        (self.budget / LARGEST_DIVISOR).clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX)
    }

    /// Pairs that have not met get half a budget more, for one search of each at a time.
    fn is_affordable(&self, search: &GeneratedSearch, batch: &[GeneratedSearch]) -> bool {
        let (mix, total) = (&search.mix, self.queue.spent() + search.reserved);
        if total <= self.budget {
            return true;
        }

        let is_missing = match (mix.origin, &mix.features[..]) {
            (Origin::Base(_), [one]) => mix.times == 1 && !self.met.have_met(*one, *one),
            (Origin::Base(_), [one, other]) => !self.met.have_met(*one, *other),
            _ => false,
        };
        let is_tried = batch.iter().any(|other| other.mix.features == mix.features);
        let extra = total - self.exhausted_at.unwrap_or(self.budget);
        is_missing && !is_tried && extra <= self.budget / 2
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
            skips_liveness: profile.skips_liveness,
            states_max: Some(states_max),
            watched: ingredients.watched(&base, &profile.bounds),
            ..SearchExtras::default()
        };
        GeneratedSearch {
            profile,
            extras,
            is_atomic: mix.is_atomic || self.are_all_atomic,
            reserved: 0,
            mix,
        }
    }

    /// Queues the searches that follow from one that has run.
    fn follow_up(&mut self, mix: &Mix, size: Size) {
        let states = match size {
            Size::Refused => return,
            Size::Complete(states) => states,
            Size::CutAt(states) => 2 * states,
        };
        self.states.insert(mix.clone(), states);
        self.queue_wider(mix, states);

        match size {
            Size::Complete(_) => self.queue_deeper(mix, states),
            Size::CutAt(allowed) if allowed < self.largest() => {
                self.queue.push(states, mix.clone())
            }
            Size::CutAt(_) | Size::Refused => {}
        }
    }

    /// The same features with one more of each event. The states are expected to grow as last time.
    fn queue_deeper(&mut self, mix: &Mix, states: u64) {
        let smaller = match mix.times {
            1 => mix.with_features(&[]),
            times => mix.with_times(times - 1),
        };
        let (..TIMES_MAX, Some(before)) = (mix.times, self.states.get(&smaller)) else {
            return;
        };

        let mut expected = states * states / before;
        let mut features = mix
            .features
            .iter()
            .map(|index| &self.ingredients.features[*index]);
        if features.any(|feature| feature.event == Some(Limit::Crashes)) {
            expected = states.max(expected / CRASH_DISCOUNT);
        }
        self.queue.push(expected, mix.with_times(mix.times + 1));
    }

    /// One more feature. It is expected to multiply the states as it does those of the base.
    fn queue_wider(&mut self, mix: &Mix, states: u64) {
        let features_max = if self.random.is_some() { 3 } else { 2 };
        let states_of = |features: &[usize]| self.states.get(&mix.with_features(features)).copied();
        let (Origin::Base(_), 1, Some(base)) = (mix.origin, mix.times, states_of(&[])) else {
            return;
        };
        if mix.features.len() >= features_max {
            return;
        }

        for added in 0..self.ingredients.features.len() {
            let wider = mix.with_features(&[&mix.features[..], &[added]].concat());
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
            self.queue.push(expected, wider);
        }
    }

    /// A quarter of a batch, or fewer if nearly all mixes have run.
    fn random_searches(&mut self) -> Vec<GeneratedSearch> {
        let allowed =
            (self.queue.spent() / RANDOM_DIVISOR).clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX);
        let Some(random) = &mut self.random else {
            return Vec::new();
        };
        let mixes: Vec<Mix> = (0..BATCH * BATCH)
            .map(|_| Mix::random(&self.ingredients, random))
            .collect();

        let searches = mixes.into_iter().map(|mix| self.search_of(mix, allowed));
        let new = searches.filter(|search| !self.searched.contains_key(&search.key()));
        new.take(BATCH / 4).collect()
    }
}

/// Neighbours wait until the pairs are queued. Otherwise they fill the first batches, however large
/// they are, and may leave nothing of the budget.
fn is_premature(mix: &Mix, batch: &[GeneratedSearch]) -> bool {
    let is_base = |mix: &Mix| matches!(mix.origin, Origin::Base(_));
    let leads_to_pairs = |mix: &Mix| is_base(mix) && mix.features.len() < 2 && mix.times == 1;
    !is_base(mix) && batch.iter().any(|search| leads_to_pairs(&search.mix))
}
