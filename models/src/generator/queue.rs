//! The queue of mixes (recipes of generated searches) that wait for their turn.
//!
//! The *budget* is the number of states that all generated searches may take. Each *base*, a
//! minimal search from which mixes widen, has a share of it. So have the *written searches*, which
//! the system predefines, together. So a tiny base gets deep, but does not starve a larger cluster.
//! Within a share, cheap searches come first.

use std::collections::{BTreeMap, BTreeSet};

use super::Ingredients;
use super::mix::{Mix, Origin};

/// The relative share of the budget for a base of normal importance.
pub(super) const FULL_SHARE: u64 = 8;

/// The number of states that must be spent before smaller shares get a turn. A shallow bug is thus
/// shown in the usual cluster, and not in one of five nodes.
const SMALL_SHARE_DELAY: u64 = 50_000;

/// The searches to which a share of the budget belongs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Base(usize),
    /// The mixes that widen written searches. Those with atomic disk writes are much smaller, so
    /// they have a separate share from those with staged writes.
    Written {
        are_atomic: bool,
    },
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

    pub(super) fn put_back(&mut self, waiting: Waiting) {
        self.share_of(&waiting.mix).waiting.insert(waiting);
    }

    /// Removes the cheapest mix of the share that, with this mix, will have spent least relative to
    /// its size.
    ///
    /// `is_busy` is true if other searches are chosen already, whose results will bring more mixes.
    pub(super) fn pop(&mut self, ingredients: &Ingredients, is_busy: bool) -> Option<Waiting> {
        let is_early = self.spent() < SMALL_SHARE_DELAY;
        let turns = self.0.iter_mut().filter_map(|(owner, share)| {
            let parts = match owner {
                Owner::Base(index) => ingredients.bases[*index].parts,
                Owner::Written { .. } => FULL_SHARE,
            };
            let total = share.spent.saturating_add(share.waiting.first()?.price);
            let is_delayed = is_early && parts < FULL_SHARE;
            // A delayed share comes last, and is skipped if there is other work.
            (!(is_delayed && is_busy)).then_some(((is_delayed, total / parts), share))
        });
        let (_, share) = turns.min_by_key(|(used, _)| *used)?;
        share.waiting.pop_first()
    }

    /// Removes the cheapest mix of all shares.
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
            Origin::Written(_) | Origin::WrittenAsInServers(_) => Owner::Written {
                are_atomic: mix.is_atomic,
            },
        };
        self.0.entry(owner).or_default()
    }
}
