//! The type-erased interface to a system's state machines, with their inputs and outputs.
//!
//! A search keeps every state, so it uses `DynHandler`, which gives an input to a copy of a node
//! and returns the *reaction*. A simulation uses `DynStepper`, which changes the node in place.
//!
//! The clients' operations are a fixed list, the *plan*, and an operation is named by its index
//! there. A *session* is an ordered connection between two nodes, like TCP.

use std::sync::Arc;

use tribunal_machine::folders::FolderGuard;
use tribunal_machine::{Clock, NodeId, Span};

use super::FirstViolation;
use crate::definition::bounds::Limit;
use crate::definition::system::{Synchrony, Violation};
use crate::erased::opaque::AnyValue;
use crate::reductions::HeldMessages;
use crate::results::script::Transition;
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyAnswer, AnyEnvelope, AnyNode, TimerName};
use crate::state::shared::Shared;
use crate::steps::model::Settings;

pub(crate) type NodeRef<'a> = (NodeId, &'a AnyNode);

/// Runs the state machines: starts nodes and computes their reactions to inputs.
pub(crate) trait DynHandler: Send + Sync {
    fn plan(&self) -> Vec<AnyClientOp>;

    /// The requests that an operator may send, such as for a compaction.
    fn administration(&self) -> Vec<AnyAdminOp>;

    /// The system's assumption that messages arrive within some time, if it has one.
    fn synchrony(&self) -> Option<Synchrony>;

    /// Returns whether the system promises that its nodes differ only in name.
    fn is_symmetric(&self) -> bool;

    /// Returns whether the system promises that its properties and goals treat all names alike.
    fn judges_without_names(&self) -> bool;

    /// The configurations of all nodes as text, so that two systems can be compared.
    fn configs(&self) -> String;

    fn clock_at_start(&self, id: NodeId) -> Clock;

    /// Starts a node with an empty disk.
    fn start(&self, id: NodeId, settings: &Settings) -> RawReaction;

    /// Gives an input to a copy of the node. A search needs the original for its other steps.
    fn react(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> RawReaction;

    /// Sorts the messages that the node *holds* until a disk write completes. Nodes that differ
    /// only in their order then become equal.
    fn arrange_held(&self, node: &AnyNode, form: HeldMessages) -> AnyNode;

    /// Returns a stepper, which changes nodes in place, for a cluster that keeps no earlier state.
    fn stepper(self: Arc<Self>) -> Box<dyn DynStepper>;

    /// The starts of all nodes, and of their sessions if they have any, for a *script*: a path that
    /// real processes can follow.
    fn starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Transition>;

    /// Like [`DynHandler::react`], but describes the step for a script.
    fn transition(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> Transition;

    /// The rules by which a server treats this node if it has lost its data folder.
    fn folder_guard(&self, id: NodeId) -> FolderGuard;

    /// Returns whether the node is still repairing a damaged disk.
    fn repairs(&self, id: NodeId, node: &AnyNode) -> bool;

    fn leads(&self, id: NodeId, node: &AnyNode) -> bool;

    /// Returns whether the state machine is known to do nothing when a disk write completes.
    fn ignores_persists(&self, at: NodeRef<'_>) -> bool;

    /// Returns whether the system declares that the message can never affect its receiver again.
    fn is_dead(&self, envelope: &AnyEnvelope, node: &AnyNode) -> bool;

    /// Returns whether a timer may expire, in a system that has a `synchrony`.
    fn is_due(&self, state: &AnyCluster, node: NodeId, timer: TimerName) -> bool;
}

/// Lets the nodes of one cluster react in place. A stepper remembers the nodes, so nothing else may
/// change them.
pub(crate) trait DynStepper {
    /// Gives an input to a node and fills `effects`, which must be empty.
    fn react(
        &mut self,
        at: (NodeId, &mut AnyNode),
        input: AnyInput<'_>,
        settings: &Settings,
        effects: &mut StepEffects,
    );

    /// Records the last reaction in the *ghost*, the system's record of past events. Returns
    /// whether the ghost may have changed, and any violation.
    fn observe(
        &self,
        ghost: &mut AnyValue,
        at: NodeRef<'_>,
        effects: &StepEffects,
    ) -> (bool, FirstViolation);

    /// Returns a new stepper for another cluster of the same system.
    fn fresh(&self) -> Box<dyn DynStepper>;
}

/// The effects of a step that changed a node in place.
#[derive(Default)]
pub(crate) struct StepEffects {
    /// True if anything about the node has changed, including its timers and its disk.
    pub(crate) changed: bool,
    /// True if properties would see another state machine. They see none while a node's outputs
    /// wait for its disk, so the start and the end of such a wait count too.
    pub(crate) changes_shown: bool,
    /// True if a disk write completed, or the disk was damaged. Unlike for `RawReaction::wrote`,
    /// the content of the disk need not have changed.
    pub(crate) wrote: bool,
    pub(crate) outputs: Vec<AnyOutput>,
    pub(crate) timers: Vec<TimerChange>,
}

impl StepEffects {
    pub(crate) fn clear(&mut self) {
        (self.changed, self.changes_shown, self.wrote) = (false, false, false);
        self.outputs.clear();
        self.timers.clear();
    }

    /// Returns whether the step neither changed the node nor produced an output.
    pub(crate) fn is_no_op(&self) -> bool {
        !self.changed && self.outputs.is_empty()
    }

    pub(crate) fn sent(&self) -> impl Iterator<Item = &Shared<AnyEnvelope>> {
        self.outputs.iter().filter_map(AnyOutput::envelope)
    }
}

/// A [`crate::system::ClientOp`], without its content.
pub(crate) struct AnyClientOp {
    pub(crate) client: usize,
    pub(crate) is_first_of_client: bool,
    /// True if the operation only reads.
    pub(crate) read: bool,
    /// An operation that must be invoked first.
    pub(crate) follows: Option<usize>,
    /// True if a client may retry while the first attempt may still take effect.
    pub(crate) may_retry: bool,
    /// True if a client may retry once the operation was refused.
    pub(crate) may_renew: bool,
}

/// An operator's request, without its content.
pub(crate) struct AnyAdminOp {
    pub(crate) limit: Limit,
    pub(crate) about: String,
}

/// An input to a node.
#[derive(Clone, Copy)]
pub(crate) enum AnyInput<'a> {
    Message(&'a Shared<AnyEnvelope>),
    /// The index of the timer among those that are set.
    Expire(u8),
    /// This number of the oldest outstanding writes completes.
    Persist(u8),
    /// A crash, which this number of the oldest outstanding writes survives.
    Crash(u8),
    /// Like `Crash`, and the data outside the node's write-ahead log is damaged.
    Damage(u8),
    /// A crash, and a restart with an empty disk.
    LoseFolder,
    /// `Request(operation, earlier_attempts)`: a client requests an operation of the plan.
    Request(u8, u8),
    /// A simulation sends an operation again as further load, outside the history.
    Repeat {
        operation: u8,
        /// A fresh number, which the response names in place of the operation.
        number: u32,
    },
    /// The index of an operator's request.
    Administer(u8),
    /// The session with this peer is up (`true`) or over (`false`).
    Link(NodeId, bool),
    Tick,
    /// The case to take in the nondeterministic choice that the node waits for.
    Choose(u8),
}

/// A node's reaction to an input, before a search stores it in its cache.
pub(crate) struct RawReaction {
    /// The node after the reaction; `None` if it is unchanged.
    pub(crate) node: Option<AnyNode>,
    /// True if the content of the disk has changed, or several writes completed in the step.
    pub(crate) wrote: bool,
    pub(crate) outputs: Vec<AnyOutput>,
    pub(crate) timers: Vec<TimerChange>,
}

/// A timer that a machine set, or cancelled if there is no span.
pub(crate) type TimerChange = (TimerName, Option<Span>);

/// Something that a step of a node makes visible, in the order of these events.
#[derive(Debug)]
pub(crate) enum AnyOutput {
    /// A [`Shared`] handle to a state that the disk passed through, if several writes completed in
    /// one step. The ghost must see each of them.
    Durable(AnyValue),
    Send(Shared<AnyEnvelope>),
    Answer(AnyAnswer),
    /// The step has violated a *rule*, a property of a single step. That counts only if the rule
    /// applies in the state before the step (`DynJudge::applies`).
    BrokenRule(Box<Violation>),
}

impl AnyOutput {
    pub(crate) fn envelope(&self) -> Option<&Shared<AnyEnvelope>> {
        match self {
            AnyOutput::Send(envelope) => Some(envelope),
            _ => None,
        }
    }

    pub(crate) fn answer(&self) -> Option<&AnyAnswer> {
        match self {
            AnyOutput::Answer(answer) => Some(answer),
            _ => None,
        }
    }

    pub(crate) fn broken_rule(&self) -> Option<&Violation> {
        match self {
            AnyOutput::BrokenRule(violation) => Some(violation),
            _ => None,
        }
    }
}
