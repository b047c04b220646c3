//! The effects of an action, as differences between states.
//!
//! The core of a state consists of its nodes, which of them have stopped, the clients' history and
//! the ghost. The rest is the network and the budgets. A million states share some ten thousand
//! cores, so the effect on the core ([`Effect`]) is kept apart from the rest and can be remembered.
//!
//! ```text
//!   core, action ----> Effect --+
//!                               +--after--> state
//!   network, action -> Traffic -+
//! ```

use crate::action::{Action, Outcome};
use crate::cluster::{ALL, AnyCluster, GHOST};
use crate::labels::{AnyEnvelope, AnyHistory};
use crate::network::Network;
use crate::opaque::Opaque;
use crate::shared::Shared;
use crate::subject::Left;
use crate::system::Broken;

/// The effect on the core, except for the reacting node.
pub(crate) struct Effect {
    pub(crate) history: Option<Shared<AnyHistory>>,
    pub(crate) ghost: Option<Shared<Opaque>>,
    pub(crate) had_faults: bool,
    pub(crate) halted: u32,
    pub(crate) broken: Option<Shared<Broken>>,
    /// The messages that enter the network, if not everything that the node sent.
    pub(crate) sent: Option<Box<[Shared<AnyEnvelope>]>>,
}

pub(crate) enum Traffic {
    /// A bit set of slots in a bag whose messages are gone. Sent messages are added afterwards.
    Gone(u64),
    /// The whole new network. Sessions change in many ways, and a bag may hold more messages than
    /// there are bits.
    All(Box<Network>),
}

impl Effect {
    pub(crate) fn none(before: &AnyCluster) -> Self {
        Effect {
            history: None,
            ghost: None,
            had_faults: before.had_faults,
            halted: before.halted,
            broken: before.broken.clone(),
            sent: None,
        }
    }

    pub(crate) fn sent<'a>(
        &'a self,
        action: &'a Action,
    ) -> impl Iterator<Item = &'a Shared<AnyEnvelope>> {
        let all = match self.sent {
            None => action.outputs(),
            Some(_) => &[],
        };
        let some = self.sent.iter().flatten();
        all.iter().filter_map(Left::envelope).chain(some)
    }
}

impl Traffic {
    pub(crate) fn of(before: &Network) -> Self {
        match before {
            Network::Bag(bag) if bag.len() <= u64::BITS as usize => Traffic::Gone(0),
            other => Traffic::All(Box::new(other.clone())),
        }
    }

    pub(crate) fn sessions(&mut self) -> Option<&mut Network> {
        match self {
            Traffic::All(network) if !network.is_bag() => Some(network),
            _ => None,
        }
    }

    pub(crate) fn take(&mut self, slot: u16) {
        match self {
            Traffic::Gone(gone) => *gone |= 1 << slot,
            Traffic::All(network) => network.take(slot),
        }
    }

    /// Removes every copy of the messages for which `dead` is true.
    pub(crate) fn remove_if(&mut self, before: &Network, dead: impl Fn(&AnyEnvelope) -> bool) {
        match self {
            Traffic::Gone(gone) => {
                for (slot, envelope) in before.bag().iter().enumerate() {
                    if *gone & 1 << slot == 0 && dead(envelope) {
                        *gone |= 1 << slot;
                    }
                }
            }
            Traffic::All(network) => network.remove_if(dead),
        }
    }
}

impl AnyCluster {
    pub(crate) fn after(&self, action: &Action, effect: &Effect, traffic: Traffic) -> Self {
        let mut nodes = self.nodes.clone();
        let mut touched = 0;
        if let Some(Outcome { id, node, .. }) = action.outcome() {
            nodes[usize::from(id.0) - 1] = node.clone();
            touched |= 1 << id.0;
        }
        if effect.ghost.is_some() {
            touched |= GHOST;
        }
        if effect.halted != self.halted {
            touched = ALL;
        }
        let network = match traffic {
            Traffic::All(network) => *network,
            Traffic::Gone(gone) => {
                let mut network = self.network.without(gone);
                network.send_all(effect.sent(action));
                network
            }
        };
        let mut budget = self.budget;
        if let Some(limit) = action.step.spends() {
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
            salt: self.salt,
            touched,
        }
    }
}
