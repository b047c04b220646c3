//! The cluster, its nemesis and its clients, as the player sees them.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{FaultReport, Node};

use crate::fault_step::FaultStep;
use crate::observations::Goal;
use crate::wait::Wait;

/// The reason why a round does not count.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Miss {
    Goal(String),
    /// Without a probe, the one node that nobody replaces is the leader. Rounds at others prove nothing.
    AtLeader(String),
    NoTime,
    /// The run has shown that the system has nothing for this fault to hit.
    NotApplicable(&'static str),
}

impl Miss {
    pub fn reason(&self) -> &str {
        match self {
            Miss::Goal(why) | Miss::AtLeader(why) => why,
            Miss::NoTime => "needs a longer --time",
            Miss::NotApplicable(why) => why,
        }
    }
}

/// A fault is known by its id. `away` are the nodes that are down, paused or cut off.
#[allow(async_fn_in_trait, reason = "a round stays in the task of its caller")]
pub trait Stage {
    /// The load is off until this is dropped.
    type LoadPause;

    /// Holds the clients back, and waits for their open requests.
    async fn pause_load(&mut self) -> Result<Self::LoadPause, Miss>;

    /// Learns that the step at this position begins.
    fn note_step(&mut self, position: usize);

    /// Whether more faults could only hide what has happened.
    fn is_broken(&self) -> bool;

    /// The time in which the system must work again after a fault.
    fn recovery_limit(&self) -> Duration;

    /// The time after which every client has sent another request.
    fn request_limit(&self) -> Duration;

    /// Asks these nodes once.
    async fn leader_among(&self, nodes: &[Node]) -> Option<Node>;

    /// Whether the contract allows these faults at the same time.
    fn allows(&self, faults: Vec<ScheduledFault>) -> bool;

    /// Starts the fault of a step now.
    fn start(&mut self, fault: ScheduledFault, step: &FaultStep) -> u64;

    /// Starts each fault at its time of the round. Trigger points get `within` after the last one.
    fn start_timed(&mut self, faults: Vec<ScheduledFault>, within: Option<Duration>) -> Range<u64>;

    /// Lets the heal begin.
    fn release(&mut self, id: u64);

    async fn await_in_place(&self, id: u64);

    async fn await_end(&self, id: u64);

    fn has_ended(&self, id: u64) -> bool;

    fn report(&self, id: u64) -> Option<FaultReport>;

    fn explain_no_effect(&self, report: &FaultReport) -> Miss;

    /// Returns whether the operations from now on have reached a goal in time.
    async fn await_goal(&self, goal: Goal, away: &[Node], limit: Duration) -> bool;

    /// Waits until one of these nodes has a part in a write.
    async fn await_write_traffic(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss>;

    /// `only_fault` is set if all faults that wait for their heal have the same nodes.
    async fn await_failover(
        &mut self,
        wait: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
    ) -> Result<(), Miss>;

    /// Waits until all nodes serve that this fault has spared.
    async fn await_survivors(&mut self, fault: &ScheduledFault) -> Result<(), Miss>;
}
