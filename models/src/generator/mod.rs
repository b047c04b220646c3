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
//! # The rule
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
//! A mix passes through these methods:
//!
//! 1. `enqueue` queues it, by its expected number of states.
//! 2. `fill` takes it from the queue. Unless its result is known already, `search_of` turns it into
//!    a search with a limit on states. The expected states are reserved from the budget.
//! 3. `record` replaces the reservation with the real cost.
//! 4. `follow_up` queues the wider mixes, if the search is complete. A search that reaches its
//!    limit is *cut*. It can find a violation, but leads to no wider mix. Instead, the same mix is
//!    queued with a higher limit, up to `largest_search`.
//!
//! # Systems with bases of their own
//!
//! Bases are usually derived from a system's default bounds. `raft`, `paxos`, `zab` and `two-phase`
//! declare their own, such as two nodes with one election, and their own budgets. Any
//! [`crate::ModelSystem`] can do so, with `bases`, `features`, `shows`, `server_settings` and
//! `GENERATED_STATES`.
//!
//! Such systems have many features, so they aim at covering all pairs before any triple. Two
//! features *meet* if both have occurred on one path of a complete search. A bound that allows a
//! crash is not enough: the crash must happen. A pair that never met is reported, and does not
//! change the verdict. Before it comes to that, searches may exceed the budget; see `Pass`.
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
//! | `pairs.rs` | the features that have met |
//! | `unlimited.rs` | searches that try any number of duplicates or crashes |

mod derived;
mod directions;
mod ingredients;
mod mix;
mod pairs;
mod queue;
mod sizes;
mod unlimited;

use std::cmp::Reverse;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rustc_hash::FxHashMap;

pub use self::ingredients::Ingredients;
use self::mix::{Direction, Mix, Origin};
use self::pairs::MetPairs;
pub use self::pairs::PairCoverage;
use self::queue::{FULL_SHARE, MixQueue, Waiting};
use self::sizes::{Complete, Prediction, Sizes};
use self::unlimited::{FailedTrials, Trial};
use crate::checking::extras::{SearchExtras, SearchOutcome};
use crate::definition::bounds::{Bounds, Limit, Profile};

/// The maximum number of searches that are chosen together, and may run at the same time. With
/// fewer, cores would often wait for the last search.
const BATCH_MAX: usize = 32;

/// A batch is full once its searches are expected to take a quarter of the states spent so far.
/// Their results may lead to cheaper searches than those still waiting.
const BATCH_DIVISOR: u64 = 4;
/// The number of searches that a batch may have, however large they are.
const BATCH_MIN: usize = 4;

/// The budget of a whole check, in states. That takes most of a minute on two cores.
const USUAL_BUDGET: u64 = 20_000_000;

/// Predefined searches count towards the budget, but leave at least a quarter of it.
const BUDGET_LEFT_DIVISOR: u64 = 4;

/// The cost of starting and ending a search, in states.
const SETUP_STATES: u64 = 100;

/// The multiple of its expected size at which a search is cut, within `STATES_ALLOWED_MIN` and
/// `STATES_ALLOWED_MAX`.
const SURPRISE_MAX: u64 = 8;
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

/// A random mix gets a thousandth of the states spent so far, so such mixes get deeper as time goes
/// by.
const RANDOM_DIVISOR: u64 = 1_000;

/// Slow steps and large values count against the budget as extra states, the *surcharge*.
///
/// Half of a search's surcharge counts when the sizes of wider searches are predicted. In a system
/// with bases of its own, all of it counts. This divisor lies between two values that fail. With 1,
/// searches look too costly, and a quorum register never gets two writes and two reads. With 4, too
/// many searches are begun and cut, and Fast Paxos gets no timeout on four nodes.
const SURCHARGE_DIVISOR: u64 = 2;

/// The budget of one shard of a check, as a percentage of the shares of its searches.
///
/// In a whole check, a base that needs less than its share leaves the rest to the other bases. One
/// shard cannot leave states to another. With 100, a large base would thus get fewer states than in
/// a whole check. The extra 30 percent are a flat allowance for that loss.
const SHARD_PERCENT: u64 = 130;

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

/// The passes by which a batch is filled. A later pass runs only if the earlier ones found nothing.
///
/// The passes differ in which searches may exceed the budget. `is_affordable` applies this rule:
///
/// - Only a system with bases of its own may exceed the budget, and only for pairs of features that
///   have not met. Each variant names the searches that it admits.
/// - These searches together get another half of the budget, counted from `exhausted_at`.
/// - A batch gets no such search if it already has one with the same features. The pair may meet in
///   that one.
///
/// The search for a pair is only queued once the search of each single feature is complete. So the
/// later passes admit those searches too.
#[derive(Clone, Copy)]
enum Pass {
    /// All searches within the budget. Beyond it, the searches with two features that have not met,
    /// or with one that has never occurred.
    Usual,
    /// Also a single event of a feature that has yet to meet another.
    SingleFeatures,
    /// Also several events of such a feature.
    RepeatedFeatures,
}

impl Pass {
    const IN_ORDER: [Self; 3] = [Self::Usual, Self::SingleFeatures, Self::RepeatedFeatures];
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
    /// The budget of this generator, which in a sharded check is only a part of `whole_budget`.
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
            let is_atomic = generator.ingredients.begins_atomic(origin);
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

    /// Keeps only the work of one of several shards, counted from 1. Call this before the first
    /// batch. Each base belongs to one shard, and each shard widens the predefined searches that it
    /// `has_run`.
    pub fn keep_share(&mut self, (number, count): (usize, usize), has_run: impl Fn(&str) -> bool) {
        let Ingredients {
            bases, predefined, ..
        } = &self.ingredients;
        // The total weight of each shard's bases, and the number of each base's shard.
        let mut loads = vec![0; count];
        let mut owners = vec![0; bases.len()];
        // Give each base, largest first, to the shard with the least load.
        let mut largest_first = Vec::from_iter(0..bases.len());
        largest_first.sort_by_key(|index| Reverse(bases[*index].weight));
        for index in largest_first {
            let lightest = (0..count).min_by_key(|shard| loads[*shard]).unwrap_or(0);
            loads[lightest] += bases[index].weight;
            owners[index] = lightest + 1;
        }

        self.queue.retain(|mix| match mix.origin {
            Origin::Base(index) => owners[index] == number,
            Origin::Predefined(index) | Origin::PredefinedAsInServers(index) => {
                has_run(predefined[index].name)
            }
        });

        // Cut the budget in proportion to this shard's weight. The predefined searches weigh two
        // full shares, one with atomic disk writes and one without, which all shards divide
        // equally.
        let weight_of_predefined = if predefined.is_empty() {
            0
        } else {
            2 * FULL_SHARE
        };
        let own = loads[number - 1] + weight_of_predefined.div_ceil(count as u64);
        let all = loads.iter().sum::<u64>() + weight_of_predefined;
        self.budget = self
            .budget
            .min(self.budget / all * own * SHARD_PERCENT / 100);
    }

    /// Leaves the searches of the rule to another host. Only random mixes remain.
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

    /// Returns the next searches, largest first, or none if the work is done. Record them all
    /// before the next call.
    pub fn next_batch(&mut self) -> Vec<GeneratedSearch> {
        if self.queue.spent() > self.budget {
            self.exhausted_at.get_or_insert(self.queue.spent());
        }

        let mut batch = self.random_searches();
        for pass in Pass::IN_ORDER {
            self.fill(&mut batch, pass);
            if !batch.is_empty() {
                break;
            }
        }
        batch.sort_by_key(|search| Reverse((search.extras.states_max, search.reserved)));
        batch
    }

    /// Adds the cheapest searches that this pass allows, until the batch is full.
    fn fill(&mut self, batch: &mut Vec<GeneratedSearch>, pass: Pass) {
        let mut postponed = Vec::new();
        let spent_before = self.queue.spent();
        let room = STATES_ALLOWED_MIN.max(spent_before / BATCH_DIVISOR);

        while batch.len() < BATCH_MAX
            && (batch.len() < BATCH_MIN || self.queue.spent() - spent_before < room)
            && let Some(waiting) = self.next_waiting(batch, pass)
        {
            let (expected, mix) = (waiting.expected, &waiting.mix);
            let states_max = expected
                .saturating_mul(SURPRISE_MAX)
                .clamp(STATES_ALLOWED_MIN, self.largest_search());
            let mut search = self.search_of(mix.clone(), states_max);
            // If the result is known, skip the search and go straight to the wider ones.
            if let Some(end) = self.known_end(&search, states_max) {
                self.follow_up(mix, end);
                continue;
            }
            // Try any number of duplicates or crashes in place of a finite bound. That changes the
            // search, so look it up again.
            self.lift_bounds(&mut search, expected);
            if let Some(end @ SearchEnd::Complete(_)) = self.searched.get(&search.key()).cloned() {
                self.follow_up(mix, end);
                continue;
            }

            search.reserved = expected.min(states_max);
            // Put off a search that is already in the batch, must wait for the bases, or exceeds
            // the budget.
            let is_in_batch = batch.iter().any(|other| other.key() == search.key());
            let is_affordable = self.is_affordable(&search, batch, pass);
            if is_in_batch || is_premature(mix, batch) || !is_affordable {
                postponed.push(waiting);
                continue;
            }
            self.queue.charge(mix, search.reserved);
            batch.push(search);
        }

        for waiting in postponed {
            self.queue.put_back(waiting);
        }
    }

    fn next_waiting(&mut self, batch: &[GeneratedSearch], pass: Pass) -> Option<Waiting> {
        match pass {
            Pass::Usual => {
                let has_other_work = !batch.is_empty();
                self.queue.pop(&self.ingredients, has_other_work)
            }
            // The base that suits a pair has usually spent its share on that pair's features
            // already. Other bases would come first, so ignore the shares.
            Pass::SingleFeatures | Pass::RepeatedFeatures => self.queue.pop_cheapest(),
        }
    }

    /// Returns the result of a search that need not run, because a search with the same states has
    /// run.
    fn known_end(&self, search: &GeneratedSearch, states_max: u64) -> Option<SearchEnd> {
        if let Some(equal) = self.sizes.find_equal(&self.ingredients, &search.mix) {
            return Some(SearchEnd::Complete(equal));
        }

        // A search without a limit on the messages in flight contains every search with such a
        // limit. For this limit, 0 means none.
        let (bounds, from, property, is_atomic) = search.key();
        let unlimited = (bounds.with(Limit::InFlight, 0), from, property, is_atomic);
        if let Some(end @ SearchEnd::Complete(_)) = self.searched.get(&unlimited) {
            return Some(end.clone());
        }

        match self.searched.get(&search.key())? {
            // A search that was cut is worth repeating with a higher limit.
            SearchEnd::CutAt(old_limit) if *old_limit < states_max => None,
            end => Some(end.clone()),
        }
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
        let has_own_bases = self.ingredients.is_declared();
        let divisor = match has_own_bases {
            true => 1,
            false => SURCHARGE_DIVISOR,
        };
        outcome.report.states_unique + outcome.surcharge / divisor
    }

    /// The maximum number of states of one search.
    fn largest_search(&self) -> u64 {
        (self.whole_budget / LARGEST_DIVISOR).clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX)
    }

    /// Returns whether the search fits the budget, or may exceed it by the rule at `Pass`.
    fn is_affordable(
        &self,
        search: &GeneratedSearch,
        batch: &[GeneratedSearch],
        pass: Pass,
    ) -> bool {
        let (mix, total) = (&search.mix, self.queue.spent() + search.reserved);
        if total <= self.budget {
            return true;
        }
        let has_own_bases = self.ingredients.is_declared();
        if !has_own_bases {
            return false;
        }

        let distinct_features =
            |mix: &Mix| Vec::from_iter(mix.counts().map(|(feature, _)| feature));
        let admits_one_feature = match pass {
            Pass::Usual => false,
            Pass::SingleFeatures => mix.features.len() == 1,
            Pass::RepeatedFeatures => true,
        };
        let serves_missing_pair = match (mix.origin, &distinct_features(mix)[..]) {
            (Origin::Base(_), [one]) if admits_one_feature => {
                self.met.lacks_partner(&self.ingredients, *one)
            }
            // A feature has met itself once it has occurred.
            (Origin::Base(_), [one]) => !self.met.have_met(*one, *one),
            (Origin::Base(_), [one, other]) => !self.met.have_met(*one, *other),
            _ => false,
        };
        let is_pair_in_batch = batch
            .iter()
            .any(|other| distinct_features(&other.mix) == distinct_features(mix));
        let beyond_budget = total - self.exhausted_at.unwrap_or(self.budget);
        serves_missing_pair && !is_pair_in_batch && beyond_budget <= self.budget / 2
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

    /// Returns new random searches: a quarter of a batch, or fewer if nearly all mixes have run.
    fn random_searches(&mut self) -> Vec<GeneratedSearch> {
        let states_max =
            (self.queue.spent() / RANDOM_DIVISOR).clamp(STATES_ALLOWED_MIN, STATES_ALLOWED_MAX);
        let Some(random) = &mut self.random else {
            return Vec::new();
        };
        // Generate far more mixes than needed, because many may have run already.
        let mixes: Vec<Mix> = (0..BATCH_MAX * BATCH_MAX)
            .map(|_| Mix::random(&self.ingredients, random))
            .collect();

        let searches = mixes.into_iter().map(|mix| self.search_of(mix, states_max));
        let new = searches.filter(|search| !self.searched.contains_key(&search.key()));
        new.take(BATCH_MAX / 4).collect()
    }
}

/// Returns whether a widened predefined search must wait until the pairs are queued. Otherwise such
/// searches fill the first batches, however large they are, and may leave nothing of the budget.
fn is_premature(mix: &Mix, batch: &[GeneratedSearch]) -> bool {
    let is_base = |mix: &Mix| matches!(mix.origin, Origin::Base(_));
    let leads_to_pairs = |mix: &Mix| is_base(mix) && mix.features.len() < 2;
    !is_base(mix) && batch.iter().any(|search| leads_to_pairs(&search.mix))
}
