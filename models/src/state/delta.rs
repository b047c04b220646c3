//! The effects of an action, as differences between states.
//!
//! The core of a state consists of its nodes, which of them have stopped, the clients' history and
//! the *ghost*, which is the system's own record of past events. The rest is the network and the
//! budgets. A million states share some ten thousand cores, so the effect on the core
//! ([`CoreDelta`]) is kept apart from the rest and can be cached.
//!
//! ```text
//!   core, action ----> CoreDelta ----+
//!                                    +--apply--> state
//!   network, action -> NetworkDelta -+
//! ```

use smallvec::SmallVec;

use crate::definition::system::Violation;
use crate::erased::dyn_system::AnyOutput;
use crate::erased::opaque::AnyValue;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster, GHOST};
use crate::state::labels::{AnyEnvelope, AnyHistory};
use crate::state::network::Network;
use crate::state::shared::Shared;
use crate::steps::action::{Action, NodeOutcome};

/// The effect on the core, except for the reacting node. A history or ghost of `None` is unchanged.
pub(crate) struct CoreDelta {
    pub(crate) history: Option<Shared<AnyHistory>>,
    pub(crate) ghost: Option<Shared<AnyValue>>,
    pub(crate) had_faults: bool,
    pub(crate) halted: u32,
    pub(crate) broken: Option<Shared<Violation>>,
    /// The messages that enter the network, or `None` for everything that the node sent.
    pub(crate) sent: Option<SentMessages>,
}

/// A list of sent messages. Two messages, a broadcast among three nodes, need no allocation.
/// Thousands of cached allocations would leave holes between the interned values, which slow down
/// the allocator.
pub(crate) type SentMessages = SmallVec<[Shared<AnyEnvelope>; 2]>;

/// The effect on the network. A network is either a *bag* of unordered messages, or ordered
/// *sessions* like TCP connections.
#[derive(Clone)]
pub(crate) enum NetworkDelta {
    /// A bit set of slots in a bag whose messages are gone. Sent messages are added afterwards.
    Removed(u64),
    /// The whole new network. Sessions change in many ways, and a bag may hold more messages than
    /// there are bits.
    Replaced(Box<Network>),
}

impl CoreDelta {
    pub(crate) fn unchanged(before: &AnyCluster) -> Self {
        CoreDelta {
            history: None,
            ghost: None,
            had_faults: before.had_faults,
            halted: before.halted,
            broken: before.broken.clone(),
            sent: None,
        }
    }

    /// Returns the messages that enter the network.
    pub(crate) fn sent<'a>(
        &'a self,
        action: &'a Action,
    ) -> impl Iterator<Item = &'a Shared<AnyEnvelope>> {
        let all = match self.sent {
            None => action.outputs(),
            Some(_) => &[],
        };
        let some = self.sent.iter().flatten();
        all.iter().filter_map(AnyOutput::envelope).chain(some)
    }
}

impl NetworkDelta {
    pub(crate) fn unchanged(before: &Network) -> Self {
        match before {
            Network::Bag(bag) if bag.len() <= u64::BITS as usize => NetworkDelta::Removed(0),
            other => NetworkDelta::Replaced(Box::new(other.clone())),
        }
    }

    /// Removes every copy of the messages for which `dead` is true.
    pub(crate) fn remove_if(
        &mut self,
        before: &Network,
        dead: impl Fn(&Shared<AnyEnvelope>) -> bool,
    ) {
        match self {
            NetworkDelta::Removed(gone) => {
                for (slot, envelope) in before.bag().iter().enumerate() {
                    if *gone & 1 << slot == 0 && dead(envelope) {
                        *gone |= 1 << slot;
                    }
                }
            }
            NetworkDelta::Replaced(network) => network.remove_if(dead),
        }
    }
}

impl AnyCluster {
    /// Builds the successor from an action and its effects.
    pub(crate) fn apply(&self, action: &Action, effect: &CoreDelta, traffic: NetworkDelta) -> Self {
        let mut nodes = self.nodes.clone();
        // The parts that the action changed. Properties about other parts need not be checked
        // again.
        let mut touched = 0;
        if let Some(NodeOutcome { id, node, .. }) = action.outcome() {
            nodes[usize::from(id.0) - 1] = node.clone();
            touched |= 1 << id.0;
        }
        if effect.ghost.is_some() {
            touched |= GHOST;
        }
        // Any property may depend on which nodes have stopped, so all are checked again.
        if effect.halted != self.halted {
            touched = ALL_TOUCHED;
        }
        let network = match traffic {
            NetworkDelta::Replaced(network) => *network,
            NetworkDelta::Removed(gone) => {
                let mut network = self.network.without(gone);
                network.send_all(effect.sent(action));
                network
            }
        };
        let mut budget = self.budget;
        if let Some(limit) = action.step.spent_limit() {
            budget.spend(limit);
        }
        AnyCluster {
            nodes,
            network,
            history: effect.history.as_ref().unwrap_or(&self.history).clone(),
            ghost: effect.ghost.as_ref().unwrap_or(&self.ghost).clone(),
            budget,
            had_faults: effect.had_faults,
            halted: effect.halted,
            broken: effect.broken.clone(),
            // The salt varies the hashes, and is the same in all states of a search.
            salt: self.salt,
            touched,
            tables: self.tables.clone(),
        }
    }
}
