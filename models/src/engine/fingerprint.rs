//! Computes the fingerprints by which a search recognises the states that it has already visited.
//!
//! A step changes only a few components of a state (`AnyCluster`), and often leads to a state that
//! was visited before. Building and hashing each successor would waste that work. So a fingerprint
//! is a wrapping sum, with one term for each component:
//!
//! ```text
//! core = each node + clients' history + ghost + faults so far + violation, if any
//! all  = core + the messages in flight + each budget
//! ```
//!
//! The *ghost* is a system's own record of past events, which its properties read. A *budget* is
//! the number of events of one kind, such as crashes, that the bounds still allow. The *core* has a
//! hash of its own, because many states share one core, and the search caches results by it.
//!
//! The fingerprint of a successor then follows from the components that changed, before the state
//! is built. For example, n2 receives the message m and sends the reply r:
//!
//! ```text
//! new all = old all - hash(old n2) + hash(new n2) - hash(m) + hash(r)
//! ```
//!
//! `HashDelta::of` computes the terms for the core and for r, which can be cached with the core.
//! `StateHash::after` adds the terms that depend on the network and the budgets.
//!
//! A sum ignores order, so two nodes could swap their states unnoticed. To prevent that, each term
//! also depends on the component's *position*, a number that says which component it is.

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
    /// The hash of the core: the state without its network and budgets.
    pub(crate) core: u64,
    /// The hash of the whole state.
    pub(crate) all: u64,
}

/// The amounts that an action adds to a fingerprint.
pub(super) struct HashDelta {
    /// The change in the hash of the core.
    pub(super) core: u64,
    /// The sum of the hashes of the messages that the action sends.
    sent: u64,
}

// The positions of the components. A node's position is its number, from 1 to at most 255. The
// other positions are 256 apart, because `LANE` and `BUDGET` each begin a range.
const HISTORY: u64 = 1 << 8;
const GHOST: u64 = 2 << 8;
const FAULTS: u64 = 3 << 8;
const VIOLATION: u64 = 4 << 8;
/// All messages of an unordered network (`Network::Bag`) share this position, so that their order
/// does not count.
const MESSAGE: u64 = 5 << 8;
/// The position of the first *lane*. An ordered network (`Network::Lanes`) has a lane, a queue of
/// messages, from each node to each node. A lane is hashed as a whole.
const LANE: u64 = 6 << 8;
/// The position of the first budget. There is one for each kind of event (`Limit`).
const BUDGET: u64 = 7 << 8;

/// Computes the terms of a fingerprint.
struct SaltedHasher {
    /// A number that is the same throughout a search. With another salt (`--salt`), other states
    /// collide.
    salt: u64,
}

impl StateHash {
    /// Computes the hash of the core from scratch.
    pub(crate) fn core(state: &AnyCluster) -> u64 {
        let hasher = SaltedHasher { salt: state.salt };
        let nodes_with_ids = state.nodes.iter().zip(state.nodes());
        let nodes = nodes_with_ids.map(|(node, id)| hasher.hash(id.0.into(), node));
        // `broken` is the violation that the last step has found, if any.
        let violation = state.broken.iter().map(|it| hasher.hash(VIOLATION, it));
        sum([
            sum(nodes),
            hasher.hash(HISTORY, &state.history),
            hasher.hash(GHOST, &state.ghost),
            hasher.faults(state.had_faults, state.halted),
            sum(violation),
        ])
    }

    /// Computes the whole fingerprint from scratch.
    pub(super) fn of(state: &AnyCluster) -> Self {
        let core = StateHash::core(state);
        let hasher = SaltedHasher { salt: state.salt };
        let limits = Limit::ALL.into_iter();
        let budgets = limits.map(|limit| hasher.budget(limit, state.budget.left(limit)));
        let all = sum([core, hasher.network(&state.network), sum(budgets)]);
        StateHash { core, all }
    }

    /// Computes the fingerprint of the state that follows `state` by `action`, without building
    /// that state. `self` is the fingerprint of `state`, and the two deltas are those of `action`.
    pub(super) fn after(
        self,
        state: &AnyCluster,
        action: &Action,
        hash_delta: &HashDelta,
        network_delta: &NetworkDelta,
    ) -> Self {
        let hasher = SaltedHasher { salt: state.salt };
        let network_change = match network_delta {
            // `Removed` has a bit for each message that leaves an unordered network. Here none
            // does.
            NetworkDelta::Removed(0) => hash_delta.sent,
            NetworkDelta::Removed(slots) => {
                let removed = set_bits_descending(*slots).map(|slot| state.network.at(slot));
                let hashes = removed.map(|envelope| hasher.hash(MESSAGE, envelope));
                hash_delta.sent.wrapping_sub(sum(hashes))
            }
            // The new network already contains the sent messages.
            NetworkDelta::Replaced(new) => hasher.network_change(&state.network, new),
        };

        // A step such as a crash takes one from its budget, unless the bounds allow any number.
        let budget_change = if let Some(limit) = action.step.spent_limit()
            && let left = state.budget.left(limit)
            && !limit.is_unlimited(left)
        {
            hash_diff(hasher.budget(limit, left), hasher.budget(limit, left - 1))
        } else {
            0
        };

        StateHash {
            core: self.core.wrapping_add(hash_delta.core),
            all: sum([self.all, hash_delta.core, network_change, budget_change]),
        }
    }
}

impl HashDelta {
    /// Computes the amounts for `action` in `state`. The action itself holds the new state of the
    /// node that reacts, if one does. `effect` holds the other changes to the core.
    pub(super) fn of(state: &AnyCluster, action: &Action, effect: &CoreDelta) -> Self {
        let hasher = SaltedHasher { salt: state.salt };

        // The node, the history and the ghost are each optional: an unchanged one adds nothing.
        let node_change = |outcome: NodeOutcome<'_>| {
            hasher.change(outcome.id.0.into(), state.node(outcome.id), outcome.node)
        };
        let node = action.outcome().map(node_change);
        let (new_history, new_ghost) = (effect.history.iter(), effect.ghost.iter());
        let history = new_history.map(|new| hasher.change(HISTORY, &state.history, new));
        let ghost = new_ghost.map(|new| hasher.change(GHOST, &state.ghost, new));

        let faults = hash_diff(
            hasher.faults(state.had_faults, state.halted),
            hasher.faults(effect.had_faults, effect.halted),
        );
        // A state with a violation has no successors, so there is no earlier violation to subtract.
        let violation = effect.broken.iter().map(|it| hasher.hash(VIOLATION, it));
        let sent = effect.sent(action);
        HashDelta {
            core: sum([sum(node), sum(history), sum(ghost), faults, sum(violation)]),
            sent: sum(sent.map(|envelope| hasher.hash(MESSAGE, envelope))),
        }
    }
}

impl SaltedHasher {
    /// Returns the term for a component. `Shared` is a handle to a value that many states may
    /// share.
    fn hash<T: Hash>(&self, position: u64, component: &Shared<T>) -> u64 {
        // An interned value stores its hash. Any other value must be hashed here.
        let stored = component.content_hash();
        let hash = stored.unwrap_or_else(|| content_hash(self.salt, &**component));
        self.term(position, hash)
    }

    /// Returns the amount to add to a fingerprint if a component changes from `old` to `new`.
    fn change<T: Hash>(&self, position: u64, old: &Shared<T>, new: &Shared<T>) -> u64 {
        hash_diff(self.hash(position, old), self.hash(position, new))
    }

    fn network(&self, network: &Network) -> u64 {
        match network {
            Network::Bag(bag) => sum(bag.iter().map(|envelope| self.hash(MESSAGE, envelope))),
            Network::Lanes { lanes, .. } => {
                let lanes = (LANE..).zip(lanes);
                sum(lanes.map(|(position, lane)| self.lane(position, lane)))
            }
        }
    }

    /// Returns the difference between the hashes of two networks. Unchanged lanes are not hashed.
    fn network_change(&self, before: &Network, after: &Network) -> u64 {
        let (Network::Lanes { lanes: old, .. }, Network::Lanes { lanes: new, .. }) =
            (before, after)
        else {
            return hash_diff(self.network(before), self.network(after));
        };
        let lanes = (LANE..).zip(old.iter().zip(new));
        let changed = lanes.filter(|(_, (old_lane, new_lane))| old_lane != new_lane);
        sum(changed.map(|(position, (old_lane, new_lane))| {
            hash_diff(self.lane(position, old_lane), self.lane(position, new_lane))
        }))
    }

    fn lane(&self, position: u64, lane: &Lane) -> u64 {
        // The content is hashed with the fixed salt 0. `term` mixes in the salt of the search.
        self.term(position, content_hash(0, lane))
    }

    /// Returns the term for the faults so far. `halted` is a bit set of the nodes that have stopped
    /// for good.
    fn faults(&self, had_faults: bool, halted: u32) -> u64 {
        self.term(FAULTS, u64::from(halted) << 1 | u64::from(had_faults))
    }

    fn budget(&self, limit: Limit, left: u8) -> u64 {
        self.term(BUDGET | limit as u64, left.into())
    }

    /// Mixes a value with its position and the salt. Positions fit in 16 bits, so the salt goes
    /// above them.
    fn term(&self, position: u64, value: u64) -> u64 {
        mix_position(self.salt << 16 ^ position, value)
    }
}

fn hash_diff(before: u64, after: u64) -> u64 {
    after.wrapping_sub(before)
}

fn sum(parts: impl IntoIterator<Item = u64>) -> u64 {
    parts.into_iter().fold(0, u64::wrapping_add)
}
