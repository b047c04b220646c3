//! Heartbeat detectors: every node sends heartbeats to all others, and suspects silent nodes.
//!
//! The detectors differ only in the silence that they tolerate, their *patience*, which a
//! [`SuspicionRule`] decides. A node keeps one instance of the rule for each peer, so the rule can
//! adapt to that peer.
//!
//! `config.breaks(…)` is true only if that seeded bug is turned on.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

use serde::{Deserialize, Serialize};

use super::{Beat, DRIFT, NoRecord, SuspectSet, Suspects, Wrong, peers_of};
use tribunal_machine::machine::{
    Channel, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Outputs, Span, View,
};
use tribunal_machine::sorted::Map;

/// The rule for how long a peer may be silent.
pub trait SuspicionRule: Clone + Eq + Hash + Debug + Send + Sync + 'static {
    /// The name of the detector.
    const NAME: &'static str;
    /// The settings.
    type Settings: Clone + Debug + PartialEq + Eq + Send + Sync + 'static;

    /// Creates the state for a peer of which nothing is known.
    fn new(config: &Config<Self::Settings>) -> Self;

    /// Returns whether a silence of this length is too long.
    fn is_over(&self, silence: u64, config: &Config<Self::Settings>) -> bool;

    /// Called when a peer that was not suspected is heard after this silence.
    fn heard(&mut self, silence: u64, config: &Config<Self::Settings>);

    /// Called when a suspected peer is heard. The suspicion was a mistake, unless the peer had
    /// failed and restarted.
    fn was_mistaken(&mut self, config: &Config<Self::Settings>);
}

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config<S> {
    /// The name of the node.
    pub id: NodeId,
    /// The nodes that this node watches.
    pub watched: BTreeSet<NodeId>,
    /// The nodes that watch this node, and receive its heartbeats.
    pub audience: BTreeSet<NodeId>,
    /// The settings of [`SuspicionRule`].
    pub patience: S,
    /// The seeded bug, if any.
    pub bug: Option<Wrong>,
}

impl<S> Config<S> {
    /// Configures a node without a bug, in a cluster where each node watches all others.
    pub fn new(id: NodeId, nodes: impl IntoIterator<Item = NodeId>, patience: S) -> Self {
        let others = peers_of(id, nodes);
        Config {
            id,
            watched: others.clone(),
            audience: others,
            patience,
            bug: None,
        }
    }

    pub(super) fn breaks(&self, rule: Wrong) -> bool {
        self.bug == Some(rule)
    }
}

/// The messages between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PulseMessage {
    /// The sender is running.
    Heartbeat,
}

/// One node's detector.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pulse<P> {
    peers: Map<NodeId, Peer<P>>,
    /// The time when this node last sent its heartbeats.
    beaten: u64,
}

/// A node's knowledge of one peer that it watches.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Peer<P> {
    /// The time when the peer was last heard, or else of this node's start.
    heard: u64,
    suspected: bool,
    /// The state of the rule for this peer.
    patience: P,
}

impl<P: SuspicionRule> Pulse<P> {
    /// Creates a detector that suspects no node yet.
    pub fn new(clock: u64, config: &Config<P::Settings>) -> Self {
        let known: &BTreeSet<NodeId> = match config.breaks(Wrong::UnheardNeverSuspected) {
            true => &BTreeSet::new(),
            false => &config.watched,
        };
        let peers = known.iter().map(|peer| (*peer, Peer::new(clock, config)));
        Pulse {
            peers: peers.collect(),
            beaten: clock,
        }
    }

    /// Records that a message from a peer has arrived.
    pub fn hear(&mut self, from: NodeId, clock: u64, config: &Config<P::Settings>) {
        if !config.watched.contains(&from) {
            return;
        }
        // A watched peer is missing only with the seeded bug `UnheardNeverSuspected`.
        let new_peer = || Peer::new(clock, config);
        let peer = self.peers.get_or_insert_with(from, new_peer);
        let silence = clock.saturating_sub(peer.heard);
        peer.heard = clock;
        if !peer.suspected {
            peer.patience.heard(silence, config);
        } else if !config.breaks(Wrong::SuspicionNeverWithdrawn) {
            peer.suspected = false;
            peer.patience.was_mistaken(config);
        }
    }

    /// Suspects silent nodes. Returns the nodes that need a heartbeat.
    pub fn beat(&mut self, clock: u64, config: &Config<P::Settings>) -> BTreeSet<NodeId> {
        let own_silence = clock.saturating_sub(self.beaten);
        self.beaten = clock;
        for peer in self.peers.values_mut().filter(|peer| !peer.suspected) {
            // If this node was itself silent for too long, it must have been paused. It could not
            // hear others meanwhile, so restart the peer's timeout.
            if peer.patience.is_over(own_silence, config) {
                peer.heard = clock;
            }
            let silence = clock.saturating_sub(peer.heard);
            peer.suspected = peer.patience.is_over(silence, config);
        }
        let mut receivers = config.audience.clone();
        if config.breaks(Wrong::SuspectsAreSentNothing) {
            receivers.retain(|peer| !self.is_suspected(*peer));
        }
        receivers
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

    /// Returns the node's clock at its latest heartbeat.
    pub fn last_heartbeat(&self) -> u64 {
        self.beaten
    }

    #[doc(hidden)] // former name
    pub fn beaten(&self) -> u64 {
        self.beaten
    }

    fn send_heartbeats(&mut self, context: Context<'_, Self>, out: &mut Outputs<Self>) {
        for peer in self.beat(context.clock.0, context.config) {
            out.send_gated(peer, PulseMessage::Heartbeat, Gate::Now);
        }
        out.set_timer(Beat, Span::Heartbeat);
    }
}

impl<P: SuspicionRule> Peer<P> {
    fn new(clock: u64, config: &Config<P::Settings>) -> Self {
        Peer {
            heard: clock,
            suspected: false,
            patience: P::new(config),
        }
    }
}

impl<P: SuspicionRule> Machine for Pulse<P> {
    const NAME: &'static str = P::NAME;
    const FORMAT: u32 = 1;
    const CHANNEL: Channel = Channel::Unordered;
    const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: DRIFT };
    type Config = Config<P::Settings>;
    type Message = PulseMessage;
    type Timer = Beat;
    type Request = Suspects;
    type Response = SuspectSet;
    type Record = NoRecord;
    type Durable = ();

    fn apply(_: &mut (), record: &NoRecord) {
        match *record {}
    }

    fn recover(context: Context<'_, Self>, _: &(), out: &mut Outputs<Self>) -> Self {
        let mut pulse = Pulse::new(context.clock.0, context.config);
        pulse.send_heartbeats(context, out);
        pulse
    }

    fn step(&mut self, context: Context<'_, Self>, input: Input<Self>, out: &mut Outputs<Self>) {
        match input {
            Input::Message { from, .. } => self.hear(from, context.clock.0, context.config),
            Input::Timer(Beat) => self.send_heartbeats(context, out),
            Input::Request { id, .. } => out.answer(id, Outcome::Ok(self.suspects()), Gate::Now),
            Input::Link { .. } | Input::Persisted(_) => {}
        }
    }

    fn view(&self, _: &Self::Config) -> View {
        View {
            suspects: self.suspects(),
            ..View::default()
        }
    }
}
