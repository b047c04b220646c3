//! The prefixes that a system declares: fixed steps that come before a search, such as an election.

use tribunal_machine::{Machine, NodeId};

use super::ModelSystem;
use crate::definition::bounds::Limit;

/// A scripted path to an interesting starting state.
#[derive(Debug)]
pub struct Prefix<S: ModelSystem> {
    /// The name for `--prefix`.
    pub name: &'static str,
    /// A description of the state.
    pub about: &'static str,
    /// The number of nodes that the prefix needs.
    pub nodes: u8,
    /// The operations and reads of the plan that the prefix needs.
    pub needs: &'static [(Limit, u8)],
    /// The steps, also called *cues*. They are real actions with unlimited budgets; if one is
    /// impossible, the prefix is refused.
    pub cues: Vec<PrefixStep<S::Machine>>,
}

impl<S: ModelSystem> Prefix<S> {
    /// A prefix for three nodes, without steps.
    pub fn new(name: &'static str, about: &'static str) -> Self {
        Prefix {
            name,
            about,
            nodes: 3,
            needs: &[],
            cues: Vec::new(),
        }
    }

    /// Replaces the number of nodes that the prefix needs.
    pub fn with_nodes(self, nodes: u8) -> Self {
        Prefix { nodes, ..self }
    }

    /// Replaces the operations and reads that the prefix needs.
    pub fn with_needs(self, needs: &'static [(Limit, u8)]) -> Self {
        Prefix { needs, ..self }
    }

    /// Appends steps.
    // Lists of prefixes call it dozens of times, and inlining it slows down the build.
    #[inline(never)]
    pub fn then(mut self, cues: impl IntoIterator<Item = PrefixStep<S::Machine>>) -> Self {
        self.cues.extend(cues);
        self
    }
}

/// One step of a prefix.
#[derive(Clone, Debug)]
pub enum PrefixStep<M: Machine> {
    /// A node's timer expires.
    Expire(NodeId, M::Timer),
    /// The first matching message from one node to another arrives.
    Deliver(NodeId, NodeId, fn(&M::Message) -> bool),
    /// All matching messages from one node to another are lost.
    Lose(NodeId, NodeId, fn(&M::Message) -> bool),
    /// Every message in flight is lost. Not available with sessions.
    LoseAll,
    /// All outstanding persists of a node complete.
    Persist(NodeId),
    /// A node crashes and keeps this many of its outstanding persists.
    Crash(NodeId, usize),
    /// The session between two nodes breaks; neither knows yet.
    Break(NodeId, NodeId),
    /// A node learns the state of its session with a peer.
    Tell(NodeId, NodeId),
    /// A node receives the request of a planned operation, possibly again.
    Request(usize, NodeId),
    /// A node receives a request from an operator.
    Administer(NodeId, M::Request),
    /// A node's clock ticks.
    Tick(NodeId),
    /// Delivers messages between these nodes, completes their persists and reports their sessions
    /// until nothing changes. Other messages stay.
    Settle(Vec<NodeId>),
    /// Like `Settle`, but matching messages stay too, and with sessions everything queued behind
    /// them.
    SettleBefore(Vec<NodeId>, fn(&M::Message) -> bool),
}
