//! The properties and goals that a system declares, and the names of the properties that several
//! systems share.

use tribunal_machine::NodeId;

use super::ModelSystem;
use crate::definition::bounds::{Bounds, Limit};
use crate::state::cluster::Cluster;

/// A violation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize)]
pub struct Violation {
    /// The published name of the property.
    pub property: &'static str,
    /// The contradiction, in one sentence.
    pub why: String,
}

impl Violation {
    /// Creates a violation.
    pub fn new(property: &'static str, why: impl Into<String>) -> Self {
        Violation {
            property,
            why: why.into(),
        }
    }
}

/// An invariant.
#[derive(Debug)]
pub struct Property<S: ModelSystem> {
    /// The published name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The way to check the property.
    pub check: Check<S>,
}

impl<S: ModelSystem> Property<S> {
    /// A property that [`ModelSystem::observe`] judges.
    pub const fn observed(name: &'static str, about: &'static str) -> Self {
        let check = Check::Observed;
        Property { name, about, check }
    }

    /// Builds [`LEFT_BEHIND`] for a search: from every state in which `from` holds, the healed
    /// cluster can reach a state that [`ModelSystem::left_behind`] accepts. See [`Recovery`] for
    /// both arguments.
    pub fn left_behind(from: fn(&S, &Cluster<S>) -> bool, grant: fn(Bounds) -> Bounds) -> Self {
        Property {
            name: LEFT_BEHIND,
            about: "once all faults have ended, the nodes can finish all that is still open",
            check: Check::Recoverable(Recovery {
                from,
                to: |system, cluster| {
                    let all: Vec<NodeId> = cluster.nodes().collect();
                    system.left_behind(cluster, &all).is_ok()
                },
                goal: "a cluster in which nothing is left behind",
                grant,
                repairs: true,
                exists: true,
            }),
        }
    }
}

/// The property that every healed node eventually catches up.
pub const CATCHES_UP: &str = "Whoever Is Healed Catches Up";

/// The property that [`ModelSystem::left_behind`] states.
pub const LEFT_BEHIND: &str = "Nothing Is Left Behind";

/// The property that a majority continues without the nodes that have stopped.
pub const GOES_ON: &str = "A Majority Goes On";

/// The property that a majority serves although the other nodes run and reach some of its nodes.
pub const TAKES_WRITES: &str = "A Connected Majority Takes Writes";

/// The property that every client eventually gets a response.
pub const IS_ANSWERED: &str = "Whoever Asks Is Answered";

/// The property that no leader loses its office without faults.
pub const LEADER_STAYS: &str = "A Healthy Leader Stays";

/// The property that a node's state does not grow with finished operations, beyond its `Growth`.
pub const STATE_IS_BOUNDED: &str = "Finished Work Is Forgotten";

/// The result of a check: if the property is broken, the reason.
pub type Judgement = Result<(), String>;

/// Judges two nodes, the lower number first.
pub type PairCheck<S> = fn(&S, &Cluster<S>, NodeId, NodeId) -> Judgement;

/// The way to check a property.
#[derive(Debug)]
pub enum Check<S: ModelSystem> {
    /// [`ModelSystem::observe`] reports it as [`Violation`].
    Observed,
    /// Reads one node and the ghost.
    Node(fn(&S, &Cluster<S>, NodeId) -> Judgement),
    /// Reads two nodes and nothing else.
    Pair(PairCheck<S>),
    /// Reads the whole cluster.
    Cluster(fn(&S, &Cluster<S>) -> Judgement),
    /// The clients' history is linearizable with respect to their object. Open operations may take
    /// effect or not; failed ones are left out.
    Linearizable,
    /// Like [`Check::Linearizable`], but without real-time order. It is implied by linearizability
    /// and judged first.
    Serializable,
    /// From some states the cluster can always recover once faults stop. Only a check judges this:
    /// a simulation sees a single path.
    Recoverable(Recovery<S>),
    /// An operation reported as failed never takes effect. Broken if the history fits the
    /// specification only when that operation is left open. Implied by linearizability and judged
    /// first.
    FailMeansNever,
}

/// From every reachable state in which `from` holds, even after faults, some path without faults
/// leads to a state in which `to` holds. In CTL: `AG (from → EF to)`, where [`Recovery::grant`]
/// bounds the paths of `EF`.
///
/// This says that termination stays possible. Actual termination also takes fairness, or luck with
/// timers, and is not covered.
#[derive(Debug)]
pub struct Recovery<S: ModelSystem> {
    /// The states that must be able to recover.
    ///
    /// The function sees the start of the path. There, the budgets are those of `grant`, and lossy
    /// links have lost all messages in flight.
    ///
    /// If the function is true while a node waits for a disk write, it must stay true when the
    /// write completes. A search may skip the state before the completion.
    pub from: fn(&S, &Cluster<S>) -> bool,
    /// The states that the path must reach.
    pub to: fn(&S, &Cluster<S>) -> bool,
    /// The target in words, to complete "no path leads from here to …".
    pub goal: &'static str,
    /// Derives the budgets of the path from those of the check. Limits on faults and administration
    /// are ignored. The result must not change the configuration of any node.
    ///
    /// To refute the property, a check tries every path within these budgets, so keep them small.
    /// A longer path satisfies the property too, if the check happens to find one. Such a path may
    /// repeat any event whose budget is above zero.
    pub grant: fn(Bounds) -> Bounds,
    /// True if nodes that stopped for good first restart from their disks.
    pub repairs: bool,
    /// True if a path must exist. False if no path may exist, as for a blocked participant of
    /// two-phase commit, which must not be able to decide.
    pub exists: bool,
}

impl<S: ModelSystem> Clone for Recovery<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S: ModelSystem> Copy for Recovery<S> {}

/// A state that must be reachable.
#[derive(Debug)]
pub struct Goal<S: ModelSystem> {
    /// The name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The lowest bounds for which the goal is checked.
    pub needs: &'static [(Limit, u8)],
    /// Returns whether a state reaches the goal.
    pub reached: fn(&S, &Cluster<S>) -> bool,
}

impl<S: ModelSystem> Goal<S> {
    /// A goal without `needs`.
    pub const fn new(
        name: &'static str,
        about: &'static str,
        reached: fn(&S, &Cluster<S>) -> bool,
    ) -> Self {
        Goal {
            name,
            about,
            needs: &[],
            reached,
        }
    }
}
