//! The type-erased interface to a system's descriptions for reports, and to its prefixes.

use tribunal_machine::NodeId;

use crate::definition::bounds::Limit;
use crate::definition::card::NodeCard;
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::steps::action::ModelStep;

/// Describes nodes, messages and operations for reports, and looks up prefixes.
pub(crate) trait DynFormatter: Send + Sync {
    fn describe(&self, id: NodeId, node: &AnyNode) -> String;

    /// The picture of a node in `tribunal explore`.
    fn card(&self, id: NodeId, node: &AnyNode) -> NodeCard;

    fn describe_message(&self, envelope: &AnyEnvelope) -> String;

    fn describe_operation(&self, operation: usize) -> String;

    fn describe_timer(&self, node: &AnyNode, timer: TimerName) -> String;

    /// Describes one case of the choice that the node waits for.
    fn describe_case(&self, node: &AnyNode, case: u8) -> String;

    /// The message of a panic while the state is formatted, if there is one.
    fn format_panic(&self, state: &AnyCluster) -> Option<String>;

    fn prefix(&self, name: &str) -> Option<AnyPrefix>;
}

pub(crate) struct AnyPrefix {
    pub(crate) name: &'static str,
    pub(crate) nodes: u8,
    pub(crate) needs: &'static [(Limit, u8)],
    pub(crate) steps: Vec<AnyPrefixStep>,
}

pub(crate) struct AnyPrefixStep {
    pub(crate) text: String,
    pub(crate) kind: StepPattern,
}

pub(crate) type MessageFilter = Box<dyn Fn(&AnyEnvelope) -> bool>;

/// A type-erased step of a prefix, which matches steps of the model.
pub(crate) enum StepPattern {
    Expire(NodeId, TimerName),
    Deliver(MessageFilter),
    Lose(MessageFilter),
    Persist(NodeId),
    /// The first node learns whether its session with the second is up.
    Tell(NodeId, NodeId),
    Request(usize, NodeId),
    /// Exactly this step. `None` matches nothing, so that the prefix is refused. It stands for a
    /// mistake in the prefix, such as an operator's request that the system does not list.
    Exact(Option<ModelStep>),
    /// Delivers the messages between these nodes and completes their writes, until nothing is left.
    /// Messages that match the filter are not delivered, and in a session they block the later
    /// ones. The timer, if any, expires when nothing else is possible.
    Settle(Vec<NodeId>, MessageFilter, Option<TimerName>),
}
