//! Decides which of the searches that a default check has generated runs next.
//!
//! A queued search is a *mix*: a starting search with added events or settings, such as "3 nodes,
//! plus a write and a crash". It starts from a minimal search (a *base*), or from a predefined one.
//!
//! All searches together have a *budget* of states. If the cheapest always came first, the many
//! tiny searches of a single node would use it up before five nodes got a turn. So each base has a
//! *share* of the budget, and the predefined searches have shares too. The share that has spent
//! least for its weight comes next, and runs its cheapest mix.
//!
//! Say that a share of weight 8 has spent 60,000 states, and its cheapest mix has the price 20,000.
//! Its rank is 80,000 / 8 = 10,000. A share of weight 2 that has spent 15,000 and offers a mix for
//! 9,000 has the rank 12,000, and so must wait.
//!
//! The caller chooses a batch of searches to run together. It takes each with `pop`, and reserves
//! its states with `charge`. After the search, it replaces the reservation with the real cost, by
//! `refund` and another `charge`.

use std::collections::{BTreeMap, BTreeSet};

use super::Ingredients;
use super::mix::{Mix, Origin};

/// The weight of the share of a base of normal importance.
pub(super) const FULL_SHARE: u64 = 8;

/// The number of states that all shares together must have spent before those with less than
/// `FULL_SHARE` get a turn. Such a share is for another size of cluster, or an optional property. A
/// shallow bug is thus shown in a cluster of the usual size, and not in one of five nodes.
const SMALL_SHARE_DELAY: u64 = 50_000;

/// The searches to which a share of the budget belongs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    /// All mixes that start from the base at this index of `Ingredients::bases`.
    Base(usize),
    /// All mixes that start from predefined searches. They have far fewer states if disk writes are
    /// *atomic*, and take no step of their own. So those mixes have a separate share.
    Predefined { are_atomic: bool },
}

/// A queued mix with its expected states. Cheaper mixes sort first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Waiting {
    /// The expected states, multiplied by factors that make less promising searches wait.
    price: u64,
    pub(super) expected: u64,
    pub(super) mix: Mix,
}

#[derive(Default)]
struct Share {
    waiting: BTreeSet<Waiting>,
    /// The states of this share's finished searches, plus those reserved for its running ones.
    spent: u64,
}

#[derive(Default)]
pub(super) struct MixQueue(BTreeMap<Owner, Share>);

impl MixQueue {
    pub(super) fn push(&mut self, price: u64, expected: u64, mix: Mix) {
        self.put_back(Waiting {
            price,
            expected,
            mix,
        });
    }

    /// Queues a mix again that was taken, but cannot run yet.
    pub(super) fn put_back(&mut self, waiting: Waiting) {
        self.share_of(&waiting.mix).waiting.insert(waiting);
    }

    /// Removes the cheapest mix of the share that, with this mix, will have spent least for its
    /// weight.
    ///
    /// Early in a check, the small shares come last; see `SMALL_SHARE_DELAY`. `has_other_work` says
    /// that the batch has searches already. The small shares are then skipped altogether, because
    /// the results of those searches will bring new mixes, which should come first.
    pub(super) fn pop(
        &mut self,
        ingredients: &Ingredients,
        has_other_work: bool,
    ) -> Option<Waiting> {
        let is_early = self.spent() < SMALL_SHARE_DELAY;
        let ranked = self.0.iter_mut().filter_map(|(owner, share)| {
            let weight = match owner {
                Owner::Base(index) => ingredients.bases[*index].weight,
                Owner::Predefined { .. } => FULL_SHARE,
            };
            let spent_afterwards = share.spent.saturating_add(share.waiting.first()?.price);
            let is_delayed = is_early && weight < FULL_SHARE;
            if is_delayed && has_other_work {
                return None;
            }

            // The lowest rank wins, and `false` sorts before `true`.
            let rank = (is_delayed, spent_afterwards / weight);
            Some((rank, share))
        });
        let (_, share) = ranked.min_by_key(|(rank, _)| *rank)?;
        share.waiting.pop_first()
    }

    /// Removes the cheapest mix of all, whatever its share has spent.
    pub(super) fn pop_cheapest(&mut self) -> Option<Waiting> {
        let shares = self.0.values_mut();
        let prices = shares.filter_map(|share| Some((share.waiting.first()?.price, share)));
        let (_, share) = prices.min_by_key(|(price, _)| *price)?;
        share.waiting.pop_first()
    }

    pub(super) fn retain(&mut self, keeps: impl Fn(&Mix) -> bool) {
        for share in self.0.values_mut() {
            share.waiting.retain(|waiting| keeps(&waiting.mix));
        }
    }

    /// Adds states to what the share of this mix has spent.
    pub(super) fn charge(&mut self, mix: &Mix, states: u64) {
        self.share_of(mix).spent += states;
    }

    /// Gives back the states that a search had reserved, once its real cost is known.
    pub(super) fn refund(&mut self, mix: &Mix, states: u64) {
        self.share_of(mix).spent -= states;
    }

    pub(super) fn spent(&self) -> u64 {
        self.0.values().map(|share| share.spent).sum()
    }

    fn share_of(&mut self, mix: &Mix) -> &mut Share {
        let owner = match mix.origin {
            Origin::Base(index) => Owner::Base(index),
            Origin::Predefined(_) | Origin::PredefinedAsInServers(_) => Owner::Predefined {
                are_atomic: mix.is_atomic,
            },
        };
        self.0.entry(owner).or_default()
    }
}
