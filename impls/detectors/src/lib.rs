//! Failure detectors, which suspect nodes of having failed (Chandra and Toueg, "Unreliable Failure
//! Detectors for Reliable Distributed Systems", J. ACM 43(2), 1996).
//!
//! | state machine | suspects a node if |
//! |---|---|
//! | [`Heartbeat`] | the node is silent for longer than a timeout, which is fixed or grows after each mistake (§6.2, Figure 10) |
//! | [`Accrual`] | the node is silent for longer than is likely, given its earlier silences (Hayashibara et al., SRDS 2004) |
//! | [`Observer`] | a neighbour reports the node as silent (after SWIM: Das, Gupta and Motivala, DSN 2002) |
//!
//! In the first two, every node watches all others. In the third, each node is polled by just one
//! other node, and these two watch each other. Either reports the other's silence to all nodes. A
//! node that is wrongly suspected refutes the report.
//!
//! The detectors are for comparing timeouts, and for seeing what partial synchrony can promise.
//! They are not a membership service: the set of nodes is fixed, and two nodes may disagree for a
//! while.
//!
//! The detectors write nothing to disk, so a restarted node begins again. The flag `--host`, which
//! selects how disk writes are modelled, has no effect. The fault `crash-at` kills a node at a
//! trigger point, and the only ones here are the sending of a message or a response.
//!
//! # Start here
//!
//! [`model`] has a model of each detector. Their servers are [`HEARTBEAT`], [`ACCRUAL`] and
//! [`OBSERVER`]. This example checks every state of two nodes:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_search::report::Verdict;
//! use tribunal_search::CheckOptions;
//!
//! let model = tribunal_detectors::model::heartbeat();
//! let mut bounds = model.default_bounds();
//! bounds.nodes = 2;
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert_eq!(report.verdict, Verdict::Valid);
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # Guarantees
//!
//! Under partial synchrony, there is a time after which a message takes no longer than `delay`, a
//! node acts in time every `period`, and no two clocks differ by more than [`DRIFT`]. Then:
//!
//! - *strong completeness*: in the end, every running node suspects every stopped node forever;
//! - *eventual strong accuracy*: in the end, no running node suspects another.
//!
//! Together, these make an eventually perfect detector, ◇P. If the bounds hold from the start, and
//! the timeouts are long enough for them, accuracy also holds from the start: *strong accuracy*.
//!
//! With too short a timeout, a detector suspects healthy nodes:
//!
//! ```sh
//! tribunal check heartbeat --nodes 2 --set delay=2                  # invalid
//! tribunal check heartbeat --nodes 2 --set delay=2 --set timeout=4  # valid; minutes with three nodes
//! ```
//!
//! [`model`] explains the settings for time. None of the seeded bugs is a published mistake.
//!
//! # Embedding one
//!
//! [`Heartbeat`] and [`Accrual`] are two kinds of [`Pulse`], a plain value that another state
//! machine can own. Call [`Pulse::hear`] for each message from a peer, [`Pulse::beat`] when your
//! own timer expires, and [`Pulse::suspects`] for the result. `Pulse` needs a clock. A state
//! machine without a clock embeds an [`ActivityTracker`], whose timeout is one of that machine's
//! timers. The leaders of Raft and Zab do so, to step down when they cannot reach a quorum.
//!
//! # After the faults
//!
//! A simulation ends with a period without new faults. After it, the property *Nothing Is Left
//! Behind* requires that every running node suspects the nodes that have stopped.

mod accrual;
mod bugs;
mod heartbeat;
pub mod model;
mod observer;
mod pulse;
mod server;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub use self::accrual::{Accrual, AccrualSettings, PHI_MAX, Window};
pub use self::bugs::{ACCRUAL_BUGS, HEARTBEAT_BUGS, OBSERVER_BUGS, Wrong};
pub use self::heartbeat::{Heartbeat, Timeout, Timeouts};
pub use self::observer::{Observer, ObserverConfig, ObserverMessage};
pub use self::pulse::{Config, Pulse, PulseMessage, SuspicionRule};
pub use self::server::{ACCRUAL, HEARTBEAT, OBSERVER};
pub use tribunal_machine::ActivityTracker;
use tribunal_machine::machine::NodeId;

/// The maximum difference between clocks, in their units.
pub const DRIFT: u64 = 1;

/// A client's request for the suspected nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Suspects;

/// The suspected nodes.
pub type SuspectSet = BTreeSet<NodeId>;

/// The timer for heartbeats, and for looking for silent nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Beat;

/// An empty type of records, because a detector keeps nothing on its disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NoRecord {}

fn peers_of(id: NodeId, nodes: impl IntoIterator<Item = NodeId>) -> BTreeSet<NodeId> {
    nodes.into_iter().filter(|node| *node != id).collect()
}

#[doc(hidden)] // former names
pub use self::{
    AccrualSettings as Likelihood, ActivityTracker as RollCall, NoRecord as Nothing,
    SuspectSet as Suspected, SuspicionRule as Patience,
};
