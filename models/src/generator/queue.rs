//! The mixes that wait for their turn.
//!
//! Each base has an equal share of the states, and the neighbours have two. So a tiny base gets
//! deep, and does not keep a larger cluster from its pairs. Within a share, small searches come first.

use std::collections::{BTreeMap, BTreeSet};

use super::mix::{Mix, Origin};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Owner {
    Base(usize),
    Neighbours { are_atomic: bool },
}

#[derive(Default)]
struct Share {
    /// The mixes by their expected states.
    waiting: BTreeSet<(u64, Mix)>,
    spent: u64,
}

#[derive(Default)]
pub(super) struct MixQueue(BTreeMap<Owner, Share>);

impl MixQueue {
    pub(super) fn push(&mut self, expected: u64, mix: Mix) {
        self.share_of(&mix).waiting.insert((expected, mix));
    }

    /// The next mix of the share that will have spent the least with it, and its expected states.
    pub(super) fn pop(&mut self) -> Option<(u64, Mix)> {
        let shares = self.0.values_mut();
        let totals =
            shares.filter_map(|share| Some((share.spent + share.waiting.first()?.0, share)));
        let (_, share) = totals.min_by_key(|(total, _)| *total)?;
        share.waiting.pop_first()
    }

    pub(super) fn charge(&mut self, mix: &Mix, states: u64) {
        self.share_of(mix).spent += states;
    }

    pub(super) fn refund(&mut self, mix: &Mix, states: u64) {
        self.share_of(mix).spent -= states;
    }

    pub(super) fn spent(&self) -> u64 {
        self.0.values().map(|share| share.spent).sum()
    }

    fn share_of(&mut self, mix: &Mix) -> &mut Share {
        let owner = match mix.origin {
            Origin::Base(index) => Owner::Base(index),
            Origin::Written(_) | Origin::WrittenAsInServers(_) => Owner::Neighbours {
                are_atomic: mix.is_atomic,
            },
        };
        self.0.entry(owner).or_default()
    }
}
