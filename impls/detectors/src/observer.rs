//! The observer detector: each node (a *subject*) is watched by one other node, its observer, and
//! watches that observer in turn.
//!
//! ```text
//!  observer                                subject
//!    every beat ── Poll ──────────────────>  my observer is running
//!    it is running <───────────── Alive ──
//!
//!    no reply for longer than the timeout:   no poll for longer than that:
//!    suspect the subject, tell all nodes     suspect the observer, tell all
//!                                            nodes, take another observer
//! ```
//!
//! So a heartbeat costs two messages for each node, however many nodes there are. The observer of a
//! node is the next one that it does not suspect, in the circular order of names. If n2 and its
//! observer n3 fail together, n1 first suspects n2, then tries n3 and suspects it too, and ends
//! with n4. So both failures are noticed.
//!
//! Links do not keep the order of suspicions, so every node counts its epochs. A suspicion names an
//! epoch. A node that learns that it is suspected begins a later epoch and announces it (an
//! incarnation in SWIM, §4.2). Only the latest epoch counts, and within an epoch a suspicion wins.
//!
//! A restarted observer has forgotten its subject's epoch. If that subject is down, the observer's
//! suspicion names an old epoch, and would never count. So a node that receives a suspicion with an
//! old epoch polls the suspect itself.
//!
//! `config.breaks(…)` is true only if that seeded bug is turned on.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::bugs::IGNORES_OLD_SUSPICION;
use super::{Beat, DRIFT, NoRecord, SuspectSet, Suspects, Wrong, peers_of};
use tribunal_machine::later_bugs::unmarked;
use tribunal_machine::machine::{
    Channel, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Outputs, Span, View,
};
use tribunal_machine::sorted::Map;

type ObserverOutputs = Outputs<Observer>;

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObserverConfig {
    /// The name of the node.
    pub id: NodeId,
    /// All other nodes.
    pub peers: BTreeSet<NodeId>,
    /// The nodes that have an observer.
    pub subjects: BTreeSet<NodeId>,
    /// The maximum silence of a subject or an observer, in units of the node's clock.
    pub timeout: u64,
    /// The seeded bug, if any.
    pub bug: Option<Wrong>,
}

impl ObserverConfig {
    /// Configures a node without a bug, in a cluster where every node has an observer.
    pub fn new(id: NodeId, nodes: impl IntoIterator<Item = NodeId>, timeout: u64) -> Self {
        let peers = peers_of(id, nodes);
        let subjects = peers.iter().copied().chain([id]).collect();
        ObserverConfig {
            id,
            peers,
            subjects,
            timeout,
            bug: None,
        }
    }

    fn breaks(&self, rule: Wrong) -> bool {
        self.bug == Some(rule)
    }

    /// The possible observers of a node, in the order of preference. A node that is not among the
    /// `subjects` has none.
    fn observers(&self, node: NodeId) -> impl Iterator<Item = NodeId> + Clone + use<> {
        let mut all = self.peers.clone();
        all.insert(self.id);
        let is_subject = self.subjects.contains(&node);
        all.retain(|other| is_subject && *other != node);
        let (before, after): (Vec<_>, Vec<_>) = all.into_iter().partition(|other| *other < node);
        // The order is circular: first the nodes after `node`, then those before it.
        after.into_iter().chain(before)
    }
}

/// The messages between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ObserverMessage {
    /// The receiver's observer asks whether the receiver is running.
    Poll,
    /// The answer to a poll.
    Alive {
        /// The sender's epoch.
        epoch: u64,
        /// The sender's observer, if it has one.
        observer: Option<NodeId>,
    },
    /// A node is suspected.
    Suspect {
        /// The suspected node.
        node: NodeId,
        /// The epoch of that node.
        epoch: u64,
    },
}

/// One node's detector.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Observer {
    peers: Map<NodeId, Peer>,
    /// This node's own epoch.
    epoch: u64,
    /// The node that watches this one, if this one is a subject.
    observer: Option<NodeId>,
    /// The time of the observer's latest poll, or the time when the observer was chosen.
    polled: u64,
    /// The time when this node last polled its own subjects, which it does at each heartbeat.
    beaten: u64,
}

/// A node's knowledge of another node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Peer {
    /// The peer's latest epoch that this node has heard of.
    epoch: u64,
    /// True if the peer is suspected in that epoch.
    suspected: bool,
    /// `Some` exactly if this node observes the peer. The value is the time of the peer's last
    /// reply, or else the time when the observation began.
    replied: Option<u64>,
}

impl Observer {
    /// A description in one sentence.
    pub const ABOUT: &'static str = "observer failure detector: one other node polls each node, \
                                     and is replaced if it stays silent";

    /// Creates a detector that suspects no node, with the next node as its observer.
    pub fn new(clock: u64, config: &ObserverConfig) -> Self {
        let is_my_subject = |peer: NodeId| config.observers(peer).next() == Some(config.id);
        let peer = |peer: &NodeId| {
            let replied = is_my_subject(*peer).then_some(clock);
            let known = Peer {
                replied,
                ..Peer::default()
            };
            (*peer, known)
        };
        Observer {
            peers: config.peers.iter().map(peer).collect(),
            epoch: 0,
            observer: config.observers(config.id).next(),
            polled: clock,
            beaten: clock,
        }
    }

    /// The suspected nodes.
    pub fn suspects(&self) -> SuspectSet {
        let peers = self.peers.keys().copied();
        peers.filter(|peer| self.is_suspected(*peer)).collect()
    }

    /// Returns whether this node suspects `peer`.
    pub fn is_suspected(&self, peer: NodeId) -> bool {
        self.peers.get(&peer).is_some_and(|peer| peer.suspected)
    }

    /// The node's observer.
    pub fn observer(&self) -> Option<NodeId> {
        self.observer
    }

    /// Returns the nodes that this node observes.
    pub fn subjects(&self) -> impl Iterator<Item = NodeId> + '_ {
        let mine = self.peers.iter().filter(|(_, peer)| peer.replied.is_some());
        mine.map(|(id, _)| *id)
    }

    /// The node's epoch.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the node's clock at its latest poll.
    pub fn last_heartbeat(&self) -> u64 {
        self.beaten
    }

    #[doc(hidden)] // former name
    pub fn beaten(&self) -> u64 {
        self.beaten
    }

    fn alive_message(&self) -> ObserverMessage {
        ObserverMessage::Alive {
            epoch: self.epoch,
            observer: self.observer,
        }
    }

    fn broadcast(&self, message: ObserverMessage, out: &mut ObserverOutputs) {
        for peer in self.peers.keys() {
            out.send_gated(*peer, message, Gate::Now);
        }
    }

    /// Suspects silent subjects and a silent observer, polls the subjects, and repeats all
    /// suspicions.
    fn beat(&mut self, context: Context<'_, Self>, out: &mut ObserverOutputs) {
        let clock = context.clock.0;
        // The upper bits of `timeout` may select a seeded bug. `unmarked` removes them.
        let is_over = |since: u64| clock.saturating_sub(since) > unmarked(context.config.timeout);
        let was_paused = is_over(self.beaten);
        self.beaten = clock;
        if was_paused {
            // This node was paused and could not hear others, so restart their timeouts.
            self.polled = clock;
            for peer in self.peers.values_mut() {
                peer.replied = peer.replied.and(Some(clock));
            }
        }
        let silent = |peer: &Peer| !peer.suspected && peer.replied.is_some_and(is_over);
        for peer in self.peers.values_mut().filter(|peer| silent(peer)) {
            peer.suspected = true;
        }
        if let Some(observer) = self.observer
            && is_over(self.polled)
            && !context.config.breaks(Wrong::SilentObserverTrusted)
            && let Some(peer) = self.peers.get_mut(&observer)
        {
            peer.suspected = true;
        }
        self.choose_observer(context, out);
        for subject in self.subjects() {
            out.send_gated(subject, ObserverMessage::Poll, Gate::Now);
        }
        for (node, peer) in self.peers.iter().filter(|(_, peer)| peer.suspected) {
            let suspicion = ObserverMessage::Suspect {
                node: *node,
                epoch: peer.epoch,
            };
            self.broadcast(suspicion, out);
        }
        out.set_timer(Beat, Span::Heartbeat);
    }

    /// Chooses the first possible observer that is not suspected, or the very first if all are. A
    /// change begins a new epoch, and is announced.
    fn choose_observer(&mut self, context: Context<'_, Self>, out: &mut ObserverOutputs) {
        let mut order = context.config.observers(context.config.id);
        let first = order.clone().find(|node| !self.is_suspected(*node));
        let next = first.or_else(|| order.next());
        if next == self.observer {
            return;
        }
        self.observer = next;
        if !context.config.breaks(Wrong::PatienceNotRenewed) {
            self.polled = context.clock.0;
        }
        self.epoch += 1;
        self.broadcast(self.alive_message(), out);
    }

    fn on_message(
        &mut self,
        context: Context<'_, Self>,
        from: NodeId,
        message: ObserverMessage,
        out: &mut ObserverOutputs,
    ) {
        match message {
            ObserverMessage::Poll => {
                if self.observer == Some(from) {
                    self.polled = context.clock.0;
                }
                out.send_gated(from, self.alive_message(), Gate::Now);
            }
            ObserverMessage::Alive { epoch, observer } => {
                self.on_alive(context, (from, epoch), observer, out);
            }
            ObserverMessage::Suspect { node, epoch } if node == context.config.id => {
                // The sender has missed a later epoch, so tell only that sender.
                if epoch < self.epoch {
                    return out.send_gated(from, self.alive_message(), Gate::Now);
                }
                // A later epoch refutes a suspicion of this node.
                if !context.config.breaks(Wrong::RefutesInTheSameEpoch) {
                    self.epoch = epoch + 1;
                }
                self.broadcast(self.alive_message(), out);
            }
            ObserverMessage::Suspect { node, epoch } => {
                self.on_suspicion(context, node, epoch, out)
            }
        }
    }

    fn on_suspicion(
        &mut self,
        context: Context<'_, Self>,
        node: NodeId,
        epoch: u64,
        out: &mut ObserverOutputs,
    ) {
        let Some(peer) = self.peers.get_mut(&node) else {
            return;
        };
        let is_first_in_known_epoch = epoch == peer.epoch && !peer.suspected;
        if epoch > peer.epoch || is_first_in_known_epoch {
            (peer.epoch, peer.suspected) = (epoch, true);
            return self.choose_observer(context, out);
        }

        // Either the node is suspected already, or the suspicion names an old epoch. In the second
        // case, poll the node. It stays a subject until a reply names another observer.
        //
        // The seeded bug that skips this is a flag in the upper bits of `timeout`, because the
        // released configuration cannot get a new field.
        let is_ignored = IGNORES_OLD_SUSPICION.is_in(context.config.timeout);
        if !peer.suspected && peer.replied.is_none() && !is_ignored {
            peer.replied = Some(context.clock.0);
            out.send_gated(node, ObserverMessage::Poll, Gate::Now);
        }
    }

    fn on_alive(
        &mut self,
        context: Context<'_, Self>,
        (from, epoch): (NodeId, u64),
        observer: Option<NodeId>,
        out: &mut ObserverOutputs,
    ) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        if epoch < peer.epoch {
            // The sender has lost its later epochs in a restart, or the message is old. A suspicion
            // makes a restarted sender begin a later epoch.
            let (node, epoch) = (from, peer.epoch);
            return out.send_gated(from, ObserverMessage::Suspect { node, epoch }, Gate::Now);
        }
        if epoch > peer.epoch {
            (peer.epoch, peer.suspected) = (epoch, false);
        }
        let is_my_subject = observer == Some(context.config.id);
        peer.replied = is_my_subject.then_some(context.clock.0);
        self.choose_observer(context, out);
    }
}

impl Machine for Observer {
    const NAME: &'static str = "observer";
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: DRIFT };
    type Config = ObserverConfig;
    type Message = ObserverMessage;
    type Timer = Beat;
    type Request = Suspects;
    type Response = SuspectSet;
    type Record = NoRecord;
    type Durable = ();

    fn apply(_: &mut (), record: &NoRecord) {
        match *record {}
    }

    fn recover(context: Context<'_, Self>, _: &(), out: &mut ObserverOutputs) -> Self {
        let mut observer = Observer::new(context.clock.0, context.config);
        observer.beat(context, out);
        observer
    }

    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, out: &mut ObserverOutputs) {
        match input {
            Input::Message { from, message } => self.on_message(context, from, message, out),
            Input::Timer(Beat) => self.beat(context, out),
            Input::Request { id, .. } => out.answer(id, Outcome::Ok(self.suspects()), Gate::Now),
            Input::Link { .. } | Input::Persisted(_) => {}
        }
    }

    fn view(&self, _: &ObserverConfig) -> View {
        View {
            suspects: self.suspects(),
            ..View::default()
        }
    }
}
