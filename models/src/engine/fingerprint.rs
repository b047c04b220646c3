//! Incremental fingerprints.
//!
//! A fingerprint is the sum of one hash per component, salted with the component's position. The
//! fingerprint of a successor therefore follows from the components that changed, before the state
//! is built.

use std::hash::Hash;

use crate::definition::bounds::Limit;
use crate::state::cluster::AnyCluster;
use crate::state::delta::{CoreDelta, NetworkDelta};
use crate::state::network::{Lane, Network, set_bits_descending};
use crate::state::shared::{Shared, content_hash, mix_position};
use crate::steps::action::{Action, NodeOutcome};

/// The fingerprint of a state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateHash {
    /// The hash of the core: the state without its network and budgets ([`crate::delta`]).
    pub(crate) core: u64,
    /// The hash of the whole state.
    pub(crate) all: u64,
}

/// The amounts that an action adds to a fingerprint.
pub(super) struct HashDelta {
    pub(super) core: u64,
    /// The hash of the sent messages, which is the whole change if the network changes in no other
    /// way.
    sent: u64,
}

/// The first of the positions that salt the components. A node's position is its number, from 1.
const HISTORY: u64 = 1 << 8;
/// The record of past events that properties read.
const GHOST: u64 = 2 << 8;
const FAULTS: u64 = 3 << 8;
/// The violation that the last step has found, if any.
const BROKEN: u64 = 4 << 8;
const MESSAGE: u64 = 5 << 8;
/// The ordered queue of one link, in a network with sessions.
const LANE: u64 = 6 << 8;
const BUDGET: u64 = 7 << 8;

/// Hashes components with the search's salt and their position.
struct SaltedHasher(u64);

impl StateHash {
    pub(crate) fn core(state: &AnyCluster) -> u64 {
        let salted = SaltedHasher(state.salt);
        let nodes = state.nodes.iter().zip(state.nodes());
        let nodes = nodes.map(|(node, id)| salted.hash(id.0.into(), node));
        let broken = state.broken.iter();
        sum([
            sum(nodes),
            salted.hash(HISTORY, &state.history),
            salted.hash(GHOST, &state.ghost),
            salted.faults(state.had_faults, state.halted),
            sum(broken.map(|broken| salted.hash(BROKEN, broken))),
        ])
    }

    pub(super) fn of(state: &AnyCluster) -> Self {
        let (core, salted) = (StateHash::core(state), SaltedHasher(state.salt));
        let limits = Limit::ALL.into_iter();
        let budgets = limits.map(|limit| salted.budget(limit, state.budget.left(limit)));
        let all = sum([core, salted.network(&state.network), sum(budgets)]);
        StateHash { core, all }
    }

    /// Computes the fingerprint of a successor without building it.
    pub(super) fn after(
        self,
        state: &AnyCluster,
        action: &Action,
        difference: &HashDelta,
        traffic: &NetworkDelta,
    ) -> Self {
        let salted = SaltedHasher(state.salt);
        // `rest` is the change outside the core: first the network, then the spent budget.
        let mut rest = match traffic {
            // The bit set of removed messages is empty.
            NetworkDelta::Removed(0) => difference.sent,
            NetworkDelta::Removed(gone) => {
                let gone = set_bits_descending(*gone).map(|slot| state.network.at(slot));
                let gone = gone.map(|envelope| salted.hash(MESSAGE, envelope));
                difference.sent.wrapping_sub(sum(gone))
            }
            NetworkDelta::Replaced(now) => salted.between_networks(&state.network, now),
        };
        if let Some(limit) = action.step.spent_limit()
            && let left = state.budget.left(limit)
            && !limit.is_unlimited(left)
        {
            let [before, after] = [left, left - 1].map(|left| salted.budget(limit, left));
            rest = rest.wrapping_add(hash_diff(before, after));
        }
        StateHash {
            core: self.core.wrapping_add(difference.core),
            all: sum([self.all, difference.core, rest]),
        }
    }
}

impl HashDelta {
    pub(super) fn of(state: &AnyCluster, action: &Action, effect: &CoreDelta) -> Self {
        let salted = SaltedHasher(state.salt);
        let replace =
            |it: NodeOutcome<'_>| salted.replace(it.id.0.into(), state.node(it.id), it.node);
        let node = action.outcome().map(replace);
        let (history, ghost) = (effect.history.iter(), effect.ghost.iter());
        let history = history.map(|new| salted.replace(HISTORY, &state.history, new));
        let ghost = ghost.map(|new| salted.replace(GHOST, &state.ghost, new));
        let faults = hash_diff(
            salted.faults(state.had_faults, state.halted),
            salted.faults(effect.had_faults, effect.halted),
        );
        // A state with a violation has no successors, so there is no earlier violation to subtract.
        let broken = effect.broken.iter();
        let broken = broken.map(|broken| salted.hash(BROKEN, broken));
        let sent = effect.sent(action);
        HashDelta {
            core: sum([sum(node), sum(history), sum(ghost), faults, sum(broken)]),
            sent: sum(sent.map(|envelope| salted.hash(MESSAGE, envelope))),
        }
    }
}

impl SaltedHasher {
    fn hash<T: Hash>(&self, place: u64, part: &Shared<T>) -> u64 {
        // An interned value already has its hash.
        let hash = part.content_hash();
        self.number(place, hash.unwrap_or_else(|| content_hash(self.0, &**part)))
    }

    fn replace<T: Hash>(&self, place: u64, old: &Shared<T>, new: &Shared<T>) -> u64 {
        hash_diff(self.hash(place, old), self.hash(place, new))
    }

    fn network(&self, network: &Network) -> u64 {
        match network {
            Network::Bag(bag) => sum(bag.iter().map(|envelope| self.hash(MESSAGE, envelope))),
            Network::Lanes { lanes, .. } => {
                let lanes = (LANE..).zip(lanes);
                sum(lanes.map(|(place, lane)| self.lane(place, lane)))
            }
        }
    }

    /// Returns the difference between the hashes of two networks. Unchanged lanes are not hashed.
    fn between_networks(&self, before: &Network, after: &Network) -> u64 {
        let (Network::Lanes { lanes: before, .. }, Network::Lanes { lanes: after, .. }) =
            (before, after)
        else {
            return hash_diff(self.network(before), self.network(after));
        };
        let lanes = (LANE..).zip(before.iter().zip(after));
        let others = lanes.filter(|(_, (before, after))| before != after);
        sum(others.map(|(place, (before, after))| {
            hash_diff(self.lane(place, before), self.lane(place, after))
        }))
    }

    fn lane(&self, place: u64, lane: &Lane) -> u64 {
        self.number(place, content_hash(0, lane))
    }

    fn faults(&self, had_faults: bool, halted: u32) -> u64 {
        self.number(FAULTS, u64::from(halted) << 1 | u64::from(had_faults))
    }

    fn budget(&self, limit: Limit, left: u8) -> u64 {
        self.number(BUDGET | limit as u64, left.into())
    }

    fn number(&self, place: u64, number: u64) -> u64 {
        mix_position(self.0 << 16 ^ place, number)
    }
}

fn hash_diff(before: u64, after: u64) -> u64 {
    after.wrapping_sub(before)
}

fn sum(parts: impl IntoIterator<Item = u64>) -> u64 {
    parts.into_iter().fold(0, u64::wrapping_add)
}
