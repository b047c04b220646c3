//! The type-erased interface to a system's properties and goals, and to its other conditions on a
//! state.

use tribunal_machine::NodeId;

use super::HistoryCheck;
use crate::definition::bounds::{Bounds, Limit};
use crate::definition::system::{Growth, Judgement};
use crate::state::cluster::AnyCluster;
use crate::state::labels::AnyNode;

/// Evaluates the system's properties, goals and conditions on type-erased states.
pub(crate) trait DynJudge: Send + Sync {
    /// The usual properties, then the optional ones.
    fn properties(&self) -> Vec<AnyProperty>;

    fn goals(&self) -> Vec<AnyGoal>;

    /// Returns whether the state reaches the goal at `index`.
    fn is_reached(&self, index: usize, state: &AnyCluster) -> bool;

    /// Judges one node, a pair, or the whole cluster if `nodes` is empty. A property of the final
    /// state is judged as if the cluster stayed in this state.
    fn judge(&self, index: usize, state: &AnyCluster, nodes: &[NodeId]) -> Judgement;

    /// The properties of single steps that apply only in some states.
    fn conditional_rules(&self) -> Vec<&'static str>;

    /// Returns whether the state meets the property's condition, or the property has none.
    fn applies(&self, property: &str, state: &AnyCluster) -> bool;

    /// Returns whether a setting or a kind of event has had an effect in this state.
    fn shows(&self, feature: &str, state: &AnyCluster) -> bool;

    /// Returns whether the recovery property at `index` applies to this state. A *recovery
    /// property* demands a path without faults from such a state to a target, such as a state with
    /// a leader.
    fn is_recovery_start(&self, index: usize, state: &AnyCluster) -> bool;

    /// Returns whether this state is a target of the recovery property at `index`.
    fn is_recovery_target(&self, index: usize, state: &AnyCluster) -> bool;

    /// Returns whether no work is left, so that the cluster may stay in this state forever.
    fn may_end(&self, state: &AnyCluster) -> bool;

    /// Returns whether the state is beyond the system's own bound, such as on the election rounds
    /// since `start`.
    fn is_beyond(&self, start: &AnyCluster, state: &AnyCluster) -> bool;

    // The remaining methods say what a simulation may demand once its faults have ended. `core`
    // lists the nodes that are up and connected.

    /// Returns whether the core must serve clients.
    fn must_progress(&self, state: &AnyCluster, core: &[NodeId]) -> bool;

    /// Returns whether a connected majority must take writes while other nodes keep some links.
    fn survives_partial_partitions(&self) -> bool;

    /// The maximum number of ticks for which a correct node may wait, as for a lease.
    fn longest_wait(&self) -> u64;

    /// Checks that the core has no unfinished work.
    fn left_behind(&self, state: &AnyCluster, core: &[NodeId]) -> Judgement;

    /// Returns whether each node of the core must respond to every request.
    fn must_answer(&self, state: &AnyCluster, core: &[NodeId]) -> bool;

    /// Returns whether the waiting clients may wait forever, as for a lock.
    fn may_wait(&self, state: &AnyCluster) -> bool;

    /// Returns whether a leader in the core must stay in office.
    fn must_keep_leader(&self, state: &AnyCluster, core: &[NodeId]) -> bool;

    /// The part of a node's state that may grow while clients repeat the planned operations with
    /// these indices.
    fn growth(&self, operations: &[usize]) -> Growth;

    /// Measures a node, so that a simulation can find leaks.
    fn size(&self, node: &AnyNode) -> NodeSize;
}

/// The size of a node's state, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct NodeSize {
    pub(crate) memory: usize,
    pub(crate) disk: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyProperty {
    pub(crate) index: usize,
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) check: CheckKind,
    /// True if the property is judged only on request ([`crate::ModelSystem::weaknesses`]).
    pub(crate) is_optional: bool,
}

/// A `Check` without its functions.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CheckKind {
    /// Checked during each step, while the ghost is updated.
    Observed,
    /// Checked during each step, while the history is updated.
    History(HistoryCheck),
    Cluster,
    Node,
    Pair,
    Recoverable(RecoveryRules),
}

/// The fields of a `Recovery` that do not depend on the system's types.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecoveryRules {
    /// The target in words.
    pub(crate) goal: &'static str,
    /// Derives the bounds of a recovery path from those of the search.
    pub(crate) grant: fn(Bounds) -> Bounds,
    /// True if nodes that stopped for good restart first.
    pub(crate) repairs: bool,
    /// True if a path must exist; false if no path may exist.
    pub(crate) exists: bool,
    /// True if the property is about the final state ([`crate::ModelSystem::end_check`]), so that
    /// clients send nothing on its paths.
    pub(crate) is_of_end: bool,
}

impl AnyProperty {
    pub(crate) fn is_of_end(&self) -> bool {
        matches!(self.check, CheckKind::Recoverable(rules) if rules.is_of_end)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyGoal {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) needs: &'static [(Limit, u8)],
}
