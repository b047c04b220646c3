//! The model checker's view of one instance of a protocol, rebuilt from the inputs and outputs of a
//! real run: the nodes, their disks and timers, and the messages in flight.
//!
//! As in the model checker, an output leaves as soon as the disk allows, and a *persist* (a write
//! to disk) is durable once its node is notified. A node that has not started the instance yet is
//! treated as if it had just started it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use tribunal_machine::choices::Choices;
use tribunal_machine::machine::{Clock, Context, Gate, Input, Machine, NodeId, Output, Outputs};
use tribunal_search::observed::{ObservedCluster, ObservedMessage, ObservedNode};

use crate::machine::Node;
use crate::model::Model;
use crate::protocol::{Disk, Protocol, Setup};

/// The model checker's view of one instance.
pub(super) struct FollowedInstance<P: Protocol> {
    pub(super) cluster: ObservedCluster,
    hosts: BTreeMap<NodeId, FollowedHost<P>>,
    /// True if some node has dropped the instance. The others can then no longer be expected to
    /// finish it.
    pub(super) is_dropped_by_a_node: bool,
    /// The indices of the properties of the end that have been seen to hold.
    pub(super) satisfied_at_end: BTreeSet<usize>,
}

/// The surroundings of a node in the view: its disk, its timers, and the outputs that wait for its
/// disk.
struct FollowedHost<P: Protocol> {
    has_started: bool,
    disk: P::Disk,
    timers: BTreeSet<P::Timer>,
    /// The records of each persist that is not yet durable, oldest first.
    outstanding: VecDeque<Vec<<P::Disk as Disk>::Saved>>,
    /// The outputs that have not left yet, in order.
    held: VecDeque<HeldOutput>,
}

/// A message or a response that waits for the disk, or behind another that does.
struct HeldOutput {
    /// The number of persists that must become durable first.
    persists_ahead: usize,
    /// `None` for a response to a client, which never enters the view's network.
    message: Option<ObservedMessage>,
}

impl<P: Protocol> FollowedHost<P> {
    fn new(disk: P::Disk, has_started: bool) -> Self {
        FollowedHost {
            has_started,
            disk,
            timers: BTreeSet::new(),
            outstanding: VecDeque::new(),
            held: VecDeque::new(),
        }
    }
}

impl<P: Protocol> FollowedInstance<P> {
    /// Creates the view of an instance whose nodes have all just started. If a start makes a random
    /// choice, the real one is not known yet, so the node takes the first alternative.
    pub(super) fn new(model: &Model<P>, setup: &Setup, clock: Clock) -> Self {
        let mut followed = FollowedInstance {
            cluster: ObservedCluster::default(),
            hosts: BTreeMap::new(),
            is_dropped_by_a_node: false,
            satisfied_at_end: BTreeSet::new(),
        };
        for &id in &setup.nodes {
            let config = &Setup {
                id,
                ..setup.clone()
            };
            let (disk, mut outputs) = (P::Disk::default(), Outputs::new());
            let start = || Node::recover(Context { config, clock }, &disk, &mut outputs);
            let node = Choices::default().during(start);

            let has_started = false;
            followed
                .hosts
                .insert(id, FollowedHost::new(disk, has_started));
            followed.apply_outputs(id, outputs.as_slice());
            followed.copy_into_view(model, id, &node);
        }
        followed
    }

    fn host(&mut self, id: NodeId) -> &mut FollowedHost<P> {
        self.hosts.get_mut(&id).expect("a node of the cluster")
    }

    /// Notes that a node really starts the instance, with this disk.
    pub(super) fn apply_start(&mut self, id: NodeId, disk: &P::Disk) {
        let has_started = true;
        let started = FollowedHost::new(disk.clone(), has_started);
        // A second start of the same instance is a restart after a crash.
        if std::mem::replace(self.host(id), started).has_started {
            self.cluster.has_crashed = true;
        } else {
            // `new` has assumed a start of this node, and put its messages in flight. They were
            // never really sent, so remove them. The real start sends its own.
            self.cluster.forget_messages_of(id);
        }
    }

    /// Updates the network and the node's host for an input that the node is about to handle.
    pub(super) fn apply_input(&mut self, id: NodeId, input: &Input<Node<P>>) {
        match input {
            Input::Message { from, message } => {
                (self.cluster).deliver(&ObservedMessage::new::<Node<P>>(*from, id, message));
            }
            Input::Link { peer, .. } => {
                // The connection to the peer has broken or begun. A message belongs to the
                // connection on which it was sent, so those that still wait for the disk are lost.
                let is_to_peer = |message: &ObservedMessage| message.to() == *peer;
                (self.host(id).held).retain(|it| !it.message.as_ref().is_some_and(is_to_peer));
            }
            Input::Persisted(count) => {
                let host = self.host(id);
                for record in host.outstanding.drain(..*count).flatten() {
                    host.disk.save(&record);
                }
                for HeldOutput { persists_ahead, .. } in &mut host.held {
                    *persists_ahead = persists_ahead.saturating_sub(*count);
                }
            }
            Input::Timer(timer) => _ = self.host(id).timers.remove(timer),
            Input::Request { .. } => {}
        }
    }

    /// Applies a handler's outputs to the node's host, and sends the messages that the disk allows.
    pub(super) fn apply_outputs(&mut self, id: NodeId, outputs: &[Output<Node<P>>]) {
        let host = self.hosts.get_mut(&id).expect("a node of the cluster");
        for output in outputs {
            let (gate, message) = match output {
                Output::Persist(records) => {
                    host.outstanding.push_back(records.clone());
                    continue;
                }
                Output::Send { to, message, gate } => (
                    gate,
                    Some(ObservedMessage::new::<Node<P>>(id, *to, message)),
                ),
                Output::Answer { gate, .. } => (gate, None),
                Output::SetTimer { timer, .. } => {
                    host.timers.insert(*timer);
                    continue;
                }
                Output::CancelTimer(timer) => {
                    host.timers.remove(timer);
                    continue;
                }
            };
            let persists_ahead = if *gate == Gate::Durable {
                host.outstanding.len()
            } else {
                0
            };
            host.held.push_back(HeldOutput {
                persists_ahead,
                message,
            });
        }

        // Outputs leave in order, so an output that waits for the disk holds up all later ones.
        while let Some(leaving) = host.held.pop_front_if(|it| it.persists_ahead == 0) {
            if let Some(message) = leaving.message {
                self.cluster.send(message);
            }
        }
    }

    /// Returns whether all nodes have started the instance, and none has dropped it.
    pub(super) fn has_all_nodes(&self) -> bool {
        !self.is_dropped_by_a_node && self.hosts.values().all(|it| it.has_started)
    }

    /// Returns whether no node would take another step without a message or a request.
    pub(super) fn is_idle(&self) -> bool {
        let mut hosts = self.hosts.values();
        hosts.all(|it| it.timers.is_empty() && it.outstanding.is_empty())
    }

    /// Copies the current state of a node into the view.
    pub(super) fn copy_into_view(&mut self, model: &Model<P>, id: NodeId, node: &Node<P>) {
        let host = self.host(id);
        // Invariants see a node only while none of its outputs waits for the disk.
        let is_shown = host.held.is_empty();
        let observed = ObservedNode::new(model, node.clone(), host.disk.clone(), is_shown);
        self.cluster.nodes.insert(id, observed);
    }
}
