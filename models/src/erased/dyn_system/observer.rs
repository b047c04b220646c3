//! The type-erased interface to a state's two records of the past: the clients' history, and the
//! *ghost*, which is the system's own record.

use tribunal_machine::NodeId;

use super::AnyOutput;
use crate::checking::judge::HistoryMode;
use crate::definition::system::Violation;
use crate::erased::opaque::AnyValue;
use crate::state::labels::{AnyHistory, AnyNode};
use crate::steps::action::NodeOutcome;

/// Observes events: maintains the ghost and the clients' history.
pub(crate) trait DynObserver: Send + Sync {
    /// Returns whether the ghost has recorded nothing yet.
    fn is_initial(&self, ghost: &AnyValue) -> bool;

    /// The history in which no operation was invoked yet.
    fn first_history(&self) -> AnyHistory;

    /// Creates the ghost, and shows it the start of all nodes.
    fn observe_start(&self, nodes: &[AnyNode], outputs: &[AnyOutput])
    -> (AnyValue, FirstViolation);

    /// Shows a node's step to the ghost. `node_before` is `None` if the step is a crash.
    fn observe(
        &self,
        ghost: &AnyValue,
        node_before: Option<&AnyNode>,
        outcome: &NodeOutcome<'_>,
        only: OnlyProperty,
    ) -> GhostUpdate;

    /// Adds a step's requests and responses to the history, and checks it.
    fn update_history(
        &self,
        history: &mut AnyHistory,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> FirstViolation;

    /// Returns the kinds of responses that clients have received in any state so far.
    fn answer_flags(&self) -> AnswerFlags;

    /// Restores the flags of a search that is resumed from a checkpoint.
    fn restore_flags(&self, flags: AnswerFlags);

    /// Judges the complete history, to verify the incremental judgement.
    fn is_consistent(&self, history: &AnyHistory, mode: HistoryMode, only: OnlyProperty) -> bool;

    /// Computes the verdict that [`ClientEvents::defers_long_history`] has put off.
    fn judge_whole_history(&self, history: &AnyHistory) -> HistoryVerdict;
}

/// The kinds of responses that clients have received. Without the responses that could violate it,
/// a property of histories is reported as not tested.
#[derive(Clone, Copy)]
pub(crate) struct AnswerFlags {
    /// True after a result that could be wrong, such as a read's. Every `HistoryCheck` needs one.
    pub(crate) has_result: bool,
    /// True after a refusal or an unknown outcome. `HistoryCheck::Failures` needs one too.
    pub(crate) has_failure: bool,
}

/// The verdict on a history. `None` if the search for an order gave up, which only happens to long
/// histories.
pub(crate) type HistoryVerdict = Option<Result<(), Violation>>;

/// The two kinds of property of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryCheck {
    /// Linearizability or serializability.
    Order,
    /// Fail Means Never: an operation that was reported as failed never takes effect.
    Failures,
}

/// The only property to judge, if not all.
pub(crate) type OnlyProperty = Option<&'static str>;

/// The new ghost, or `None` if it is unchanged, and any violation.
pub(crate) type GhostUpdate = (Option<AnyValue>, FirstViolation);

/// The first violation in a step, if any, with its position: 0 for the change of the node itself,
/// and n for its nth output. If both the ghost and the history have a violation in one step, the
/// positions show which came first.
pub(crate) type FirstViolation = Option<(usize, Violation)>;

/// The events of one step that concern the clients' history.
pub(crate) struct ClientEvents<'a> {
    pub(crate) node: NodeId,
    /// True if the node crashed first, and forgot its requests.
    pub(crate) forgot: bool,
    /// The operation that the node has received in this step.
    pub(crate) request: Option<usize>,
    pub(crate) outputs: &'a [AnyOutput],
    /// True if the step's responses do not reach their clients.
    pub(crate) answer_lost: bool,
    /// True in a simulation. A history of more than 32 operations is then checked only at the end,
    /// because each verdict takes a whole search for an order.
    pub(crate) defers_long_history: bool,
}
