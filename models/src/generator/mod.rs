//! Generates the searches of a default `tribunal check`, ever wider, because nobody knows the
//! bounds that an undiscovered bug needs.
//!
//! The caller asks `Generator::next_batch` for searches, runs them, and hands each outcome to
//! `Generator::record`, until a batch is empty. That happens when the *budget*, a number of states
//! for all searches together, is spent, or when no search is left.
//!
//! All limits here are numbers of states. If each search has one thread, nothing depends on time or
//! on the number of cores, so a verdict repeats.
//!
//! # Widening
//!
//! The recipe of a search is a *mix*: a small search, called a *base*, plus *features*. A feature
//! is a write, a read, a timeout, a fault or a setting. A mix is queued once all mixes with one
//! feature less are complete, and cheap mixes run first. With invented sizes:
//!
//! ```text
//! 1. base                          1 state    queues timeout, write, crash
//! 2. base + timeout              200 states   queues 2 timeouts
//! 3. base + write                  5 states   queues 2 writes, timeout + write
//! 4. base + timeout + write    3,000 states   queues more once 2 timeouts or 2 writes are complete
//! ```
//!
//! A mix may also start from one of the system's predefined searches, which the check has run
//! before. Each setting of a user's protocol is tried at its least value, and at one above its
//! default.
//!
//! A mix passes through these steps:
//!
//! 1. `enqueue` queues it, by its expected number of states.
//! 2. `next_batch` takes it from the queue, and `search_of` turns it into a search with a limit on
//!    states. The expected states are reserved from the budget.
//! 3. `record` replaces the reservation with the real cost.
//! 4. `follow_up` queues the wider mixes, if the search is complete. A search that reaches its
//!    limit is *cut*. It can find a violation, but leads to no wider mix. Instead, the same mix is
//!    queued with a higher limit, up to `largest_search`.
//!
//! # Declared bases
//!
//! Bases are usually derived from a system's default bounds. `raft`, `paxos`, `zab` and `two-phase`
//! *declare* theirs, such as two nodes with one election, and set their own budgets. Any system can
//! do so, with [`crate::ModelSystem::bases`].
//!
//! Such systems have many features, so they aim at covering all pairs before any triple. Two
//! features *meet* if both have occurred on one path of a complete search. A bound that allows a
//! crash is not enough: the crash must happen. A pair that never met is reported, and does not
//! change the verdict.
//!
//! # Files
//!
//! | file | content |
//! |---|---|
//! | `ingredients.rs`, `derived.rs` | the bases and the features of a system |
//! | `mix.rs` | a base with features |
//! | `directions.rs` | the features that a mix may get, and the *price* that orders the queue |
//! | `sizes.rs` | the expected size of a wider search |
//! | `queue.rs` | the waiting mixes, and each base's *share* of the budget |
//! | `batch.rs` | the choice of the next searches from the queue |
//! | `pairs.rs` | the features that have met |
//! | `overrun.rs` | the searches for missing pairs that may exceed the budget |
//! | `unlimited.rs` | searches that try any number of duplicates or crashes |
//! | `shards.rs` | the division of the work among several hosts |

mod batch;
mod derived;
mod directions;
mod ingredients;
mod mix;
mod overrun;
mod pairs;
mod queue;
mod shards;
mod sizes;
mod unlimited;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

pub use self::ingredients::Ingredients;
use self::mix::{Direction, Mix, Origin};
use self::pairs::MetPairs;
pub use self::pairs::PairCoverage;
use self::queue::MixQueue;
use self::sizes::{Complete, Prediction, Sizes};
use self::unlimited::{FailedTrials, Trial};
use crate::checking::extras::{SearchExtras, SearchOutcome};
use crate::definition::bounds::{Bounds, Profile};

/// The budget of a whole check, in states. That takes most of a minute on two cores.
const USUAL_BUDGET: u64 = 20_000_000;

/// Predefined searches count towards the budget, but leave at least a quarter of it.
const BUDGET_LEFT_DIVISOR: u64 = 4;

/// The cost of starting and ending a search, in states.
const SETUP_STATES: u64 = 100;

/// The lowest limit on the states of a search: a tenth of a second.
const STATES_ALLOWED_MIN: u64 = 20_000;
/// The highest limit on the states of a search: about a gigabyte, and half a minute.
const STATES_ALLOWED_MAX: u64 = 3_000_000;

/// No search gets more than a sixteenth of the budget.
const LARGEST_DIVISOR: u64 = 16;

/// A disk write usually completes in a step of its own. If it is *atomic*, it completes at once.
/// With atomic writes, a predefined search is expected to have a quarter of its states.
const ATOMIC_DIVISOR: u64 = 4;

/// A system's real servers may have other settings than its model has by default. Those settings
/// are expected to multiply the states of a predefined search by this.
const SERVER_GROWTH: u64 = 8;

/// Slow steps and large values count against the budget as extra states, the *surcharge*. It
/// follows from counts, such as of the calls of handlers, and not from measured time.
///
/// Only a part of the surcharge counts when the sizes of wider searches are predicted. This divisor
/// lies between two values that fail. With 1, searches look too costly, and a quorum register never
/// gets two writes and two reads. With 4, too many searches are begun and cut, and Fast Paxos gets
/// no timeout on four nodes. Both protocols have derived bases, and the divisor applies only to
/// such systems.
const SURCHARGE_DIVISOR: u64 = 2;

/// A search to run, and to hand back to [`Generator::record`].
#[derive(Clone, Debug)]
pub struct GeneratedSearch {
    /// The search's bounds, its start, and its property if it has only one.
    pub profile: Profile,
    /// The search's limit on states, and the features to look for.
    pub extras: SearchExtras,
    /// True if disk writes must complete at once, whatever the options of the check say.
    pub is_atomic: bool,
    mix: Mix,
    /// The states that the search has reserved from the budget.
    reserved: u64,
    /// Set if the search is a *trial*: it allows any number of duplicates or crashes, in place of
    /// the number in its mix. If that grows too large, the mix is searched again with its number.
    trial: Option<Trial>,
}

/// The identity of a search: its bounds, start, property, and whether it is atomic. Several mixes
/// can lead to the same search.
type SearchKey = (Bounds, Option<&'static str>, Option<&'static str>, bool);

impl GeneratedSearch {
    /// Returns whether the search allows any number of some event. If such a trial fails, a search
    /// with a finite bound follows.
    pub fn is_trial(&self) -> bool {
        self.trial.is_some()
    }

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

/// The way a search ended, as far as the generator cares.
#[derive(Clone)]
enum SearchEnd {
    Complete(Complete),
    /// The search was cut at this number of states.
    CutAt(u64),
    /// The system refuses the bounds, the prefix does not fit them, or they allow infinitely many
    /// states.
    Impossible,
}

/// Chooses searches by the results of earlier ones.
pub struct Generator {
    /// The system's bases, predefined searches and features.
    ingredients: Ingredients,
    /// The waiting mixes. The queue also counts the states that each base has spent.
    queue: MixQueue,
    /// The sizes of the complete mixes, from which those of wider ones are predicted.
    sizes: Sizes,
    /// The end of each search that has run, so that another mix with the same search need not run.
    searched: FxHashMap<SearchKey, SearchEnd>,
    /// The mixes that were cut at the largest size, with that size.
    too_large: Vec<(u64, Mix)>,
    /// The pairs of features that have met.
    met: MetPairs,
    failed_trials: FailedTrials,
    /// The budget of this generator. If several hosts, or *shards*, divide a check, this is only a
    /// part of `whole_budget`.
    budget: u64,
    /// The budget of all shards of the check together.
    whole_budget: u64,
    /// True if all searches get atomic disk writes, whatever their mixes say.
    are_all_atomic: bool,
    /// The states that were spent when the budget ran out. The last batch can exceed the budget by
    /// far.
    exhausted_at: Option<u64>,
    /// The source of random mixes. Set by [`Generator::go_on`].
    random: Option<ChaCha8Rng>,
}

impl Generator {
    /// Creates a generator and queues its first searches. `predefined_states` returns the size of
    /// the predefined search with a name, if it is known.
    pub fn new(ingredients: Ingredients, predefined_states: impl Fn(&str) -> Option<u64>) -> Self {
        let predefined = ingredients.predefined.iter();
        let sizes: Vec<_> = predefined.map(|it| predefined_states(it.name)).collect();
        let left = USUAL_BUDGET.saturating_sub(sizes.iter().flatten().sum());
        let usual = left.max(USUAL_BUDGET / BUDGET_LEFT_DIVISOR);

        let mut generator = Generator {
            budget: ingredients.budget.unwrap_or(usual),
            whole_budget: ingredients.budget.unwrap_or(usual),
            met: MetPairs::none_of(ingredients.features.len()),
            ingredients,
            queue: MixQueue::default(),
            sizes: Sizes::default(),
            searched: FxHashMap::default(),
            too_large: Vec::new(),
            failed_trials: FailedTrials::default(),
            are_all_atomic: false,
            exhausted_at: None,
            random: None,
        };
        for index in 0..generator.ingredients.bases.len() {
            let origin = Origin::Base(index);
            let is_atomic = generator.ingredients.starts_with_atomic_writes(origin);
            generator.enqueue(Prediction::of_size(0), Mix::plain(origin, is_atomic));
        }
        for (index, states) in sizes.into_iter().enumerate() {
            if let Some(states) = states {
                generator.widen_predefined(index, states);
            }
        }
        generator
    }

    /// Queues the searches that are one step wider than a predefined one.
    fn widen_predefined(&mut self, index: usize, states: u64) {
        let bounds = self.ingredients.predefined[index].bounds;
        let has_other_settings = self.ingredients.as_in_servers(bounds) != bounds;
        for (is_atomic, states) in [(false, states), (true, states / ATOMIC_DIVISOR)] {
            let predefined = Mix::plain(Origin::Predefined(index), is_atomic);
            self.follow_up(
                &predefined,
                SearchEnd::Complete(Complete::with_size(states)),
            );
            if has_other_settings {
                let in_servers = Mix::plain(Origin::PredefinedAsInServers(index), is_atomic);
                self.enqueue(Prediction::of_size(states * SERVER_GROWTH), in_servers);
            }
        }
    }

    /// The states that all searches may take together. Costly steps count as several.
    pub fn budget(&self) -> u64 {
        self.budget
    }

    /// Replaces the budget, before the first batch.
    pub fn set_budget(&mut self, states: u64) {
        (self.budget, self.whole_budget) = (states, states);
    }

    /// The part of the budget that the searches so far have taken, or have reserved.
    pub fn spent(&self) -> u64 {
        self.queue.spent()
    }

    /// Gives every search atomic disk writes, so that none runs twice in a check that has only
    /// those.
    pub fn make_all_atomic(&mut self) {
        self.are_all_atomic = true;
    }

    /// Leaves all queued searches to another host. Only random mixes remain.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn skip_rule(&mut self) {
        self.queue = MixQueue::default();
    }

    /// Lifts the budget for `check --for`, and adds random mixes of up to five features.
    pub fn go_on(&mut self, seed: u64) {
        self.set_budget(u64::MAX);
        self.random = Some(ChaCha8Rng::seed_from_u64(seed));
        // The searches that were cut may fit without the budget.
        for (states, mix) in std::mem::take(&mut self.too_large) {
            self.enqueue(Prediction::of_size(2 * states), mix);
        }
    }

    /// The pairs that have met so far.
    pub fn coverage(&self) -> PairCoverage {
        self.met.coverage(&self.ingredients)
    }

    /// Records the outcome of a search. `outcome` is `None` if the search could not begin, or has
    /// infinitely many states.
    pub fn record(&mut self, search: &GeneratedSearch, outcome: Option<&SearchOutcome>) {
        let states_max = search.extras.states_max.unwrap_or(STATES_ALLOWED_MAX);
        let (end, mut spent) = match outcome {
            None => (SearchEnd::Impossible, 0),
            // A search that was cut has used up its limit, even if it reports fewer states.
            Some(outcome) if outcome.report.is_cut_short => {
                (SearchEnd::CutAt(states_max), states_max)
            }
            Some(outcome) => {
                for meeting in &outcome.meetings {
                    self.met.add(*meeting);
                }
                let complete = Complete {
                    states: self.size_of(outcome),
                    limits_hit: outcome.report.limits_hit.clone(),
                    step_kinds: Some(outcome.step_kinds),
                };
                (SearchEnd::Complete(complete), 0)
            }
        };

        if let Some(SearchOutcome {
            report, surcharge, ..
        }) = outcome
        {
            // `states_on_ways` are the states that liveness properties have visited.
            spent = spent.max(report.states_unique + report.states_on_ways + surcharge);
        }
        // Replace the reservation with the real cost.
        self.queue.refund(&search.mix, search.reserved);
        self.queue.charge(&search.mix, SETUP_STATES + spent);

        // A failed trial is queued again, to run with finite bounds.
        if let Some(trial) = &search.trial
            && !matches!(end, SearchEnd::Complete(_))
        {
            self.failed_trials.add(trial, &search.mix);
            return self.enqueue(Prediction::of_size(trial.expected), search.mix.clone());
        }
        self.searched.insert(search.key(), end.clone());
        self.follow_up(&search.mix, end);
    }

    /// The size of a complete search, from which the sizes of wider searches are predicted.
    fn size_of(&self, outcome: &SearchOutcome) -> u64 {
        let divisor = match self.ingredients.is_declared() {
            true => 1,
            false => SURCHARGE_DIVISOR,
        };
        outcome.report.states_unique + outcome.surcharge / divisor
    }

    /// The maximum number of states of one search.
    fn largest_search(&self) -> u64 {
        (self.whole_budget / LARGEST_DIVISOR).clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX)
    }

    /// Turns a mix into a search with a limit on states.
    fn search_of(&self, mix: Mix, states_max: u64) -> GeneratedSearch {
        let ingredients = &self.ingredients;
        let mut profile = match mix.origin {
            Origin::Base(index) => ingredients.bases[index].profile,
            Origin::Predefined(index) | Origin::PredefinedAsInServers(index) => {
                ingredients.predefined[index]
            }
        };
        let mut base = profile.bounds;
        if let Origin::PredefinedAsInServers(_) = mix.origin {
            base = ingredients.as_in_servers(base);
        }

        profile.bounds = ingredients.combine(base, &mix);
        let extras = SearchExtras {
            skips_liveness: profile.skips_liveness,
            states_max: Some(states_max),
            has_surcharge: true,
            watched: ingredients.watched(&base, &profile.bounds),
            ..SearchExtras::default()
        };
        GeneratedSearch {
            profile,
            extras,
            is_atomic: mix.is_atomic || self.are_all_atomic,
            reserved: 0,
            trial: None,
            mix,
        }
    }

    /// Queues the searches that follow from one that has run.
    fn follow_up(&mut self, mix: &Mix, end: SearchEnd) {
        match end {
            SearchEnd::Complete(search) => {
                self.sizes.add(mix.clone(), search);
                for direction in self.ingredients.directions_from(mix) {
                    self.widen(mix, direction);
                }
            }
            // Try again with a higher limit.
            SearchEnd::CutAt(states_max) if states_max < self.largest_search() => {
                self.enqueue(Prediction::of_size(2 * states_max), mix.clone())
            }
            SearchEnd::CutAt(states_max) => self.too_large.push((states_max, mix.clone())),
            SearchEnd::Impossible => {}
        }
    }

    /// Queues a wider search, unless another of its narrower searches is incomplete. That search
    /// will queue it on completion.
    fn widen(&mut self, mix: &Mix, direction: Direction) {
        let wider = mix.wider(direction);
        if !self.sizes.has(&wider)
            && let Some(prediction) = self.sizes.predict(&self.ingredients, &wider)
        {
            self.enqueue(prediction, wider);
        }
    }

    /// Prices a mix and queues it. A mix that is expected to be too large is priced like the
    /// largest search. It will be cut at that size, and can still find a violation until then.
    fn enqueue(&mut self, prediction: Prediction, mix: Mix) {
        let states = prediction.states.min(self.largest_search());
        let price = self.ingredients.price(
            &mix,
            Prediction {
                states,
                ..prediction
            },
        );
        self.queue.push(price, prediction.states, mix);
    }
}
