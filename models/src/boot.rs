//! The first state of a model.

use tribunal_machine::machine::{Channel, NodeId};

use crate::bounds::Budget;
use crate::cluster::{ALL, AnyCluster};
use crate::model::Settings;
use crate::network::Network;
use crate::subject::{Cause, Left, Subject};

impl AnyCluster {
    /// Starts every node, with all sessions up: how they rise is explored after breaks and crashes.
    pub(crate) fn boot(
        subject: &dyn Subject,
        settings: &Settings,
        channel: Channel,
        salt: u64,
    ) -> Self {
        let mut network = Network::new(settings.bounds.nodes, channel);
        let (mut nodes, mut left) = (Vec::new(), Vec::new());
        for id in (1..=settings.bounds.nodes).map(NodeId) {
            let made = subject.start(id, settings);
            nodes.push(made.node.expect("a node that starts is new"));
            left.extend(made.left);
        }
        let index = |id: NodeId| usize::from(id.0) - 1;
        for (id, peer) in network.pairs() {
            let made = subject.react(id, &nodes[index(id)], Cause::Tell(peer, true), settings);
            if let Some(node) = made.node {
                nodes[index(id)] = node;
            }
            left.extend(made.left);
        }
        let sent = left.iter().filter_map(Left::envelope);
        let dead = settings.reductions.dead;
        network.send_all(sent.filter(|it| !dead || !subject.is_dead(it, &nodes[index(it.to)])));
        let (ghost, broken) = subject.observe_start(&nodes, &left);
        AnyCluster {
            nodes: nodes.into_iter().map(Into::into).collect(),
            network,
            history: subject.first_history().into(),
            ghost: ghost.into(),
            budget: Budget::full(&settings.bounds),
            had_faults: false,
            halted: 0,
            broken: broken.map(|(_, broken)| broken.into()),
            salt,
            touched: ALL,
        }
    }
}
