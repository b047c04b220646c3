//! Builds the state in which a search or a simulation begins: all nodes have just started.
//!
//! Some systems send their messages in *sessions*, which are connections like those of TCP. These
//! are all up in the first state. A search explores the setup of a session only after a fault.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;

use crate::definition::bounds::Budget;
use crate::erased::dyn_system::{AnyInput, AnyOutput, DynSystem};
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::network::Network;
use crate::steps::model::Settings;

impl AnyCluster {
    /// Starts every node, and tells it that its sessions are up. `salt` varies the hashes of
    /// states.
    pub(crate) fn boot(
        system: &dyn DynSystem,
        settings: &Settings,
        links: Links,
        salt: u64,
    ) -> Self {
        let has_sessions = links == Links::Sessions;
        let mut network = Network::new(settings.bounds.nodes, links);
        let (mut nodes, mut outputs, mut sent) = (Vec::new(), Vec::new(), Vec::new());

        // As on a server, a message is lost if its sender knows of no session yet. `sessions` has
        // each node with the peers that it was told of.
        let mut sessions = BTreeSet::new();
        let mut add_outputs = |new: Vec<AnyOutput>, sessions: &BTreeSet<(NodeId, NodeId)>| {
            for envelope in new.iter().filter_map(AnyOutput::envelope) {
                let (from, to) = (envelope.from, envelope.to);
                if !has_sessions || from == to || sessions.contains(&(from, to)) {
                    sent.push(envelope.clone());
                }
            }
            outputs.extend(new);
        };

        for id in (1..=settings.bounds.nodes).map(NodeId) {
            // A reaction has the node's outputs, and its new state if that has changed.
            let reaction = system.start(id, settings);
            nodes.push(reaction.node.expect("a node that starts is new"));
            add_outputs(reaction.outputs, &sessions);
        }

        let index = |id: NodeId| usize::from(id.0) - 1;
        // Report each session to its node as up.
        for (id, peer) in network.pairs().filter(|_| has_sessions) {
            // A node's start may make a nondeterministic choice, such as its vote. The node then
            // takes no input until a step of the search has picked one of the cases. So leave the
            // report to a later step too.
            let waits_for_choice = nodes[index(id)].choice.cases > 0;
            if waits_for_choice {
                network.put_off_report(id, peer);
                continue;
            }

            let link_up = AnyInput::Link(peer, true);
            let reaction = system.react((id, &nodes[index(id)]), link_up, settings);
            if let Some(node) = reaction.node {
                nodes[index(id)] = node;
            }
            sessions.insert((id, peer));
            add_outputs(reaction.outputs, &sessions);
        }

        // The reduction `dead` leaves out messages that can no longer affect their receiver.
        let drops_dead = settings.reductions.dead;
        let sent = sent.iter();
        network
            .send_all(sent.filter(|it| !drops_dead || !system.is_dead(it, &nodes[index(it.to)])));

        // The *ghost* is the system's record of past events. Recording the start may reveal a
        // violation.
        let (ghost, violation) = system.observe_start(&nodes, &outputs);
        let mut state = AnyCluster {
            nodes: nodes.into_iter().map(Into::into).collect(),
            network,
            history: system.first_history().into(),
            ghost: ghost.into(),
            budget: Budget::full(&settings.bounds),
            had_faults: false,
            halted: 0,
            broken: violation.map(|(_, violation)| violation.into()),
            salt,
            // No property was checked yet, so every part counts as changed.
            touched: ALL_TOUCHED,
            // The state points into no cache yet.
            tables: None,
        };

        // A start may also violate a *rule*, a property of a single step. A rule may apply only in
        // some states, so this can be tested only after the state is built.
        let mut rules = outputs.iter().filter_map(AnyOutput::broken_rule);
        if let Some(violation) = rules.find(|it| system.applies(it.property, &state)) {
            state.broken.get_or_insert(violation.clone().into());
        }
        state
    }
}
