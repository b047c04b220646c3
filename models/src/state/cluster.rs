//! One state of a cluster in a search or a simulation, and the methods by which properties read it.
//!
//! The state ([`AnyCluster`]) has the same type for every system and consists of a few handles
//! ([`Shared`]) to components that millions of states share. A system reads it through the methods
//! of [`Cluster`], with its own types.
//!
//! A search takes *shortcuts*. For example, it never loses a message, because never delivering it
//! has the same effect on the nodes. That is sound only if no property looks at the messages in
//! flight. So these methods report the part of the state that they read, with `record_read`. If a
//! property reads a part that a shortcut affects, the search restarts without that shortcut. Every
//! property is assumed to read `halted`, so its methods report nothing.
//!
//! Some methods also report `Parts::COUNTS`, which is a warning and no part of its own. With
//! `--crashes any` or `--duplicates any`, a state does not count those events, and a delivered
//! message may stay in flight. These methods would then mislead a property, so the search ends with
//! an error.
//!
//! A *session* is an ordered connection between two nodes, like TCP. Only some systems have them.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::marker::PhantomData;
use std::ops::Deref;
use std::sync::Arc;

use smallvec::SmallVec;
use tribunal_machine::assumptions::Assumptions;
use tribunal_machine::{Clock, Machine, NodeId};

use crate::definition::bounds::{Bounds, Budget, Limit};
use crate::definition::system::{ModelSystem, Response, Violation};
use crate::erased::opaque::AnyValue;
use crate::state::clients::{OpProgress, Stage};
use crate::state::labels::{AnyEnvelope, AnyHistory, AnyNode};
use crate::state::network::{Envelope, Network};
use crate::state::read_tracking::{Parts, record_read, track_reads};
use crate::state::shared::Shared;

/// The nodes, the network, the clients' history and the remaining budgets.
#[derive(Clone)]
pub struct AnyCluster {
    pub(crate) nodes: SmallVec<[Shared<AnyNode>; 5]>,
    pub(crate) network: Network,
    pub(crate) history: Shared<AnyHistory>,
    /// The system's own record of past events, which only its properties read. TLA+ calls this a
    /// history variable.
    pub(crate) ghost: Shared<AnyValue>,
    /// The number of events of each kind that the bounds still allow.
    pub(crate) budget: Budget,
    /// True if a node crashed or stopped, or a session broke. The budgets do not always show that,
    /// because they are refilled after a prefix.
    pub(crate) had_faults: bool,
    /// A bit set of the nodes that stopped for good.
    pub(crate) halted: u32,
    /// The violation that the last step caused, if any.
    pub(crate) broken: Option<Shared<Violation>>,
    /// A number that varies the hashes. If a collision hides a state, a search with another salt
    /// finds it. All states of a search have the same salt, so it is not compared.
    pub(crate) salt: u64,
    /// A bit set of the nodes that the last step changed, with [`GHOST`] if the ghost changed, or
    /// [`ALL_TOUCHED`]. A check of an untouched node need not be repeated. Not part of the state.
    pub(crate) touched: u32,
    /// Keeps the tables alive that the `Shared` handles point into, so that they can be freed once
    /// no state needs them. `None` in a search with several threads, which would contend for the
    /// reference count. Not part of the state.
    pub(crate) tables: Option<Arc<dyn Send + Sync>>,
}

/// The value of `touched` if everything must be checked.
pub(crate) const ALL_TOUCHED: u32 = u32::MAX;
/// The bit in `touched` for a changed ghost.
pub(crate) const GHOST: u32 = 1 << 31;

impl AnyCluster {
    /// All nodes.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes.len() as u8).map(NodeId)
    }

    /// The number of nodes.
    pub fn size(&self) -> usize {
        self.nodes.len()
    }

    /// A node's clock.
    pub fn clock(&self, node: NodeId) -> Clock {
        record_read(Parts::CLOCKS);
        self.node(node).clock
    }

    /// The remaining amount of a budget.
    pub fn left(&self, limit: Limit) -> u8 {
        record_read(Parts::BUDGETS | Parts::COUNTS.only_if(limit.may_be_any()));
        self.budget.left(limit)
    }

    /// Returns whether a node crashed or stopped, or a session broke.
    pub fn had_faults(&self) -> bool {
        record_read(Parts::HAD_FAULTS);
        self.had_faults
    }

    /// Returns whether every operation was invoked and every request answered, even if with
    /// `Unknown`. A request that was lost in a crash stays unanswered.
    pub fn is_everything_answered(&self) -> bool {
        record_read(Parts::CLIENTS);
        let waits = |each: &OpProgress<()>| {
            matches!(each.stage, Stage::Planned) || each.has_unanswered_request()
        };
        !self.ops().iter().any(waits)
    }

    /// Returns whether a client waits for a response that a node still owes it. A crashed node owes
    /// none, and `Unknown` counts as a response.
    pub fn is_awaited(&self) -> bool {
        record_read(Parts::CLIENTS);
        self.ops().iter().any(OpProgress::is_owed_by_some_node)
    }

    /// Returns whether no client waits, and either all have been answered or there was a fault.
    ///
    /// This method reports no reads. It is the default of `ModelSystem::may_end`, so most searches
    /// call it, and they would all lose their shortcuts for clients and faults. The search's test
    /// for stuck states makes up for that: `is_stuck` reports the read in the one case in which a
    /// shortcut could hide a stuck state.
    #[doc(hidden)] // for `Protocol`
    pub fn has_served_clients(&self) -> bool {
        let evaluate = || !self.is_awaited() && (self.had_faults || self.is_everything_answered());
        let (has_served, _discarded_reads) = track_reads(evaluate);
        has_served
    }

    /// Returns whether any operation has a result.
    #[doc(hidden)] // for `Protocol`
    pub fn has_any_result(&self) -> bool {
        record_read(Parts::ANY_RESULT);
        self.ops().iter().any(|each| each.stage.result().is_some())
    }

    /// Returns whether the node stopped for good. Its clock has stopped too.
    pub fn is_halted(&self, node: NodeId) -> bool {
        self.halted & (1 << node.0) != 0
    }

    /// The nodes that have not stopped for good.
    pub fn running(&self) -> impl Iterator<Item = NodeId> + use<> {
        let halted = self.halted;
        self.nodes().filter(move |node| halted & (1 << node.0) == 0)
    }

    /// The violation that the last step caused, if any.
    pub fn broken(&self) -> Option<&Violation> {
        self.broken.as_deref()
    }

    pub(crate) fn ops(&self) -> &[OpProgress<()>] {
        &self.history.operations
    }

    pub(crate) fn node(&self, node: NodeId) -> &Shared<AnyNode> {
        &self.nodes[usize::from(node.0) - 1]
    }

    pub(crate) fn node_mut(&mut self, node: NodeId) -> &mut AnyNode {
        self.nodes[usize::from(node.0) - 1].make_mut()
    }

    /// The first node that waits for a *free choice*: a decision in the middle of a step, such as a
    /// vote, whose every case the search tries. While there is such a node, nothing else happens.
    pub(crate) fn undecided_node(&self) -> Option<NodeId> {
        self.nodes().find(|id| self.node(*id).choice.cases > 0)
    }

    /// Returns whether the message's sender or receiver has ever crashed, or has stopped for good.
    /// Only then may reliable links lose it.
    pub(crate) fn has_crashed_endpoint(&self, envelope: &AnyEnvelope) -> bool {
        let is_faulty = |node: &NodeId| self.node(*node).has_crashed || self.is_halted(*node);
        [envelope.from, envelope.to].iter().any(is_faulty)
    }

    /// Returns whether a node may learn that its session with `peer` is up, or is over. Sessions
    /// with a stopped peer never come up.
    pub(crate) fn may_notify(&self, node: NodeId, peer: NodeId, up: bool) -> bool {
        let is_peer_gone = up && self.is_halted(peer);
        !self.is_halted(node) && !is_peer_gone
    }

    pub(crate) fn is_touched(&self, node: NodeId) -> bool {
        self.touched & (1 << node.0) != 0
    }

    /// Returns whether the last step changed this node or the ghost.
    pub(crate) fn needs_check(&self, node: NodeId) -> bool {
        self.touched & GHOST != 0 || self.is_touched(node)
    }

    pub(crate) fn reset_budget(&mut self, bounds: &Bounds) {
        self.budget = Budget::full(bounds);
    }
}

impl PartialEq for AnyCluster {
    fn eq(&self, other: &Self) -> bool {
        self.nodes == other.nodes
            && self.network == other.network
            && self.history == other.history
            && self.ghost == other.ghost
            && self.budget == other.budget
            && self.had_faults == other.had_faults
            && self.halted == other.halted
            && self.broken == other.broken
    }
}

impl Eq for AnyCluster {}

/// Hashes every component except `touched` and `tables`.
impl Hash for AnyCluster {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.salt.hash(state);
        for node in &self.nodes {
            node.hash(state);
        }
        self.network.hash(state);
        self.history.hash(state);
        self.ghost.hash(state);
        self.budget.hash(state);
        self.had_faults.hash(state);
        self.halted.hash(state);
        self.broken.hash(state);
    }
}

impl fmt::Debug for AnyCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Cluster");
        for (node, id) in self.nodes.iter().zip(self.nodes()) {
            shown.field(&id.to_string(), node);
        }
        shown.field("network", &self.network);
        shown.field("operations", &self.history);
        shown.field("ghost", &*self.ghost);
        shown.field("budget", &self.budget);
        if self.halted > 0 {
            let halted: Vec<_> = self.nodes().filter(|node| self.is_halted(*node)).collect();
            shown.field("halted", &halted);
        }
        if let Some(broken) = &self.broken {
            shown.field("broken", broken);
        }
        shown.finish()
    }
}

/// The state of a system's cluster, with the system's types.
#[derive(Clone)]
#[repr(transparent)]
pub struct Cluster<S: ModelSystem> {
    state: AnyCluster,
    system: PhantomData<fn() -> S>,
}

impl<S: ModelSystem> Cluster<S> {
    pub(crate) fn from_ref(state: &AnyCluster) -> &Self {
        // SAFETY: `Cluster` is a transparent wrapper of the state, whatever the system.
        unsafe { &*std::ptr::from_ref(state).cast() }
    }

    pub(crate) fn from_state(state: AnyCluster) -> Self {
        let system = PhantomData;
        Cluster { state, system }
    }

    /// A node's state machine, or `None` while some of its outputs wait for its disk. The node has
    /// not *shown* such a state to anyone, and a crash could undo it. So the state may contradict
    /// the other nodes in a correct protocol, and an invariant must not see it.
    pub fn shown(&self, node: NodeId) -> Option<&S::Machine> {
        record_read(Parts::MACHINES);
        self.node(node).typed().shown()
    }

    /// A node's state machine, even if its outputs are still waiting for its disk. Use it to ask
    /// what may still happen. Invariants must use [`Cluster::shown`].
    pub fn believed(&self, node: NodeId) -> &S::Machine {
        record_read(Parts::MACHINES);
        self.node(node).typed().machine()
    }

    /// The durable state of a node, without the writes that have not completed.
    pub fn durable(&self, node: NodeId) -> &<S::Machine as Machine>::Durable {
        record_read(Parts::DISKS);
        self.node(node).typed::<S::Machine>().durable()
    }

    /// The system's memory of the past.
    pub fn ghost(&self) -> &S::Ghost {
        record_read(Parts::GHOST);
        self.ghost.get()
    }

    /// The progress of each planned operation.
    pub fn operations(&self) -> &[OpProgress<Response<S>>] {
        record_read(Parts::CLIENTS);
        self.history.typed::<S>().operations()
    }

    /// The result of a planned operation, if it is known.
    pub fn result(&self, operation: usize) -> Option<&Response<S>> {
        self.operations()[operation].stage.result()
    }

    /// Every message in flight. Where links may duplicate messages, equal messages are listed once.
    pub fn messages(&self) -> impl Iterator<Item = &Envelope<S::Machine>> + '_ {
        record_read(Parts::MESSAGES | Parts::COUNTS);
        // `handles` lists equal messages of an unordered network only once. But reliable links
        // never duplicate a message, so each further copy was really sent, and is listed too.
        let counts_copies = Assumptions::of::<S::Machine>().links.are_reliable();
        let copies = self.network.further_copies().filter(move |_| counts_copies);
        let all = self.network.handles().chain(copies);
        all.map(|envelope| envelope.typed())
    }
}

impl<S: ModelSystem> Deref for Cluster<S> {
    type Target = AnyCluster;
    fn deref(&self) -> &AnyCluster {
        &self.state
    }
}

impl<S: ModelSystem> PartialEq for Cluster<S> {
    fn eq(&self, other: &Self) -> bool {
        record_read(Parts::ALL);
        self.state == other.state
    }
}

impl<S: ModelSystem> Eq for Cluster<S> {}

impl<S: ModelSystem> Hash for Cluster<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        record_read(Parts::ALL);
        self.state.hash(state);
    }
}

impl<S: ModelSystem> fmt::Debug for Cluster<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        record_read(Parts::ALL);
        self.state.fmt(f)
    }
}
