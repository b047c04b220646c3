//! Fills the next *batch*: the generated searches that are chosen together, and may run at the same
//! time.
//!
//! The queue holds *mixes*, the recipes of searches, each with its expected number of states.
//! `fill` takes the cheapest mixes, skips those whose result is known, and reserves the expected
//! states of the others from the check's budget. `overrun.rs` says which searches each `Pass`
//! admits once that budget is spent.

use std::cmp::Reverse;

use super::mix::{Mix, Origin};
use super::overrun::Pass;
use super::queue::Waiting;
use super::{GeneratedSearch, Generator, STATES_ALLOWED_MAX, STATES_ALLOWED_MIN, SearchEnd};
use crate::definition::bounds::Limit;

/// The maximum number of searches in a batch. With fewer, cores would often wait for the last
/// search.
const BATCH_MAX: usize = 32;

/// A batch is full once its searches are expected to take a quarter of the states spent so far.
/// Their results may lead to cheaper searches than those still waiting.
const BATCH_DIVISOR: u64 = 4;
/// The number of searches that a batch may have, however large they are.
const BATCH_MIN: usize = 4;

/// The multiple of its expected size at which a search is *cut*: stopped as too large.
const SURPRISE_MAX: u64 = 8;

/// A random mix gets a thousandth of the states spent so far, so such mixes get deeper as time goes
/// by.
const RANDOM_DIVISOR: u64 = 1_000;

impl Generator {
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
            let is_in_batch = batch.iter().any(|other| other.key() == search.key());
            let is_affordable = self.is_affordable(&search, batch, pass);
            if is_in_batch || must_wait_for_pairs(mix, batch) || !is_affordable {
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

    /// Takes the next mix from the queue.
    fn next_waiting(&mut self, batch: &[GeneratedSearch], pass: Pass) -> Option<Waiting> {
        match pass {
            // The queue takes turns among the *bases*, the small searches that mixes start from.
            // The base that has spent least of its share of the budget comes first.
            Pass::Usual => {
                let has_other_work = !batch.is_empty();
                self.queue.pop(&self.ingredients, has_other_work)
            }
            // The base that suits a missing pair has usually spent its share on that pair's
            // features already, and would come last. So take the cheapest mix of any base.
            Pass::SingleFeatures | Pass::RepeatedFeatures => self.queue.pop_cheapest(),
        }
    }

    /// Returns the result of a search that need not run, because an earlier search has covered it.
    fn known_end(&self, search: &GeneratedSearch, states_max: u64) -> Option<SearchEnd> {
        if let Some(equal) = self.sizes.find_equal(&self.ingredients, &search.mix) {
            return Some(SearchEnd::Complete(equal));
        }

        // A complete search without a limit on the messages in flight has visited every state of
        // this search, and perhaps more. For this limit, 0 means none.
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

/// Returns whether a mix that widens a predefined search must wait for a later batch.
///
/// The pairs of features come first. A pair is queued only once the searches of a base with fewer
/// than two features are complete. So while the batch has such a search, more pairs are still to
/// come. Otherwise widened predefined searches would fill the first batches, however large they
/// are, and might leave nothing of the budget.
fn must_wait_for_pairs(mix: &Mix, batch: &[GeneratedSearch]) -> bool {
    let is_base = |mix: &Mix| matches!(mix.origin, Origin::Base(_));
    let leads_to_pairs = |mix: &Mix| is_base(mix) && mix.features.len() < 2;
    !is_base(mix) && batch.iter().any(|search| leads_to_pairs(&search.mix))
}
