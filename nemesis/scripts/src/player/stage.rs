//! The cluster, its nemesis and its clients, as the player sees them.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use tokio::time::Instant;
use tribunal_nemesis::schedule::ScheduledFault;
use tribunal_nemesis::{BoxFuture, FaultReport, LogPattern, Node};

use crate::command_step::{CommandStep, Expectation};
use crate::fault_step::FaultStep;
use crate::observations::Goal;
use crate::start_step::StartStep;
use crate::wait::{Ballast, Wait};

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

    /// Lets more clients change new keys through every node, about `gap` apart, until no step follows.
    fn begin_contention(&mut self, gap: Duration);

    /// Learns that the step at this position begins.
    fn note_step(&mut self, position: usize);

    /// Learns that the fault of the step at this position is left out.
    fn note_skip(&mut self, position: usize);

    /// Learns that no step follows, and whether none has missed. The heal comes next.
    async fn note_end_of_steps(&mut self, are_met: bool);

    /// The time at which the run gives its round up.
    fn deadline(&self) -> Option<Instant>;

    fn operator(&mut self) -> &mut dyn Operator;

    /// Whether the process of a node lives, and is not paused.
    fn is_running(&self, node: Node) -> bool;

    /// The links that a fault cuts now, each from one node to another.
    fn links_cut_by(&self, id: u64) -> Vec<(Node, Node)>;

    /// The time at which a node last sent data to another one, over a link that was not cut.
    fn last_sent(&self, node: Node) -> Option<Instant>;

    /// Whether more faults could only hide what has happened.
    fn is_broken(&self) -> bool;

    /// The time in which the system must work again after a fault.
    fn recovery_limit(&self) -> Duration;

    /// The time after which every client has sent another request.
    fn request_limit(&self) -> Duration;

    /// Asks these nodes once.
    async fn leader_among(&self, nodes: &[Node]) -> Option<Node>;

    /// The same with the leader of each shard. Empty while two nodes claim one role in one epoch.
    async fn current_leaders(&self, nodes: &[Node]) -> Vec<Node>;

    /// Whether the contract allows these faults at the same time.
    fn allows(&self, faults: Vec<ScheduledFault>) -> bool;

    /// Starts the fault of a step now.
    fn start(&mut self, fault: ScheduledFault, step: &FaultStep) -> u64;

    /// Starts each fault at its time of the round. Trigger points get `within` after the last one.
    fn start_timed(&mut self, faults: Vec<ScheduledFault>, within: Option<Duration>) -> Range<u64>;

    /// Lets the heal begin.
    fn release(&mut self, id: u64);

    /// Returns false if that takes too long.
    async fn await_in_place(&self, id: u64) -> bool;

    async fn await_end(&self, id: u64);

    fn has_ended(&self, id: u64) -> bool;

    fn report(&self, id: u64) -> Option<FaultReport>;

    fn explain_no_effect(&self, report: &FaultReport) -> Miss;

    /// Returns whether the operations from now on have reached a goal in time.
    async fn await_goal(&self, goal: Goal, away: &[Node], limit: Duration) -> bool;

    /// Waits until one of these nodes has a part in a write.
    async fn await_write_traffic(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss>;

    /// Writes that much through the nodes that are not away.
    async fn add_ballast(
        &mut self,
        ballast: Ballast,
        away: &[Node],
        limit: Duration,
    ) -> Result<(), Miss>;

    /// Waits until these replicas are close behind the others. One that does not gain on them breaks
    /// the stage.
    async fn await_catch_up(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss>;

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

/// The means of a person at the terminal. A command is known by its id.
pub trait Operator {
    /// Returns when its process runs.
    fn begin_command<'a>(&'a mut self, node: Node, step: &'a CommandStep) -> BoxFuture<'a, usize>;

    /// Stops it, unless it ends within the limit.
    fn end_command(&mut self, id: usize, limit: Duration) -> BoxFuture<'_, CommandOutcome>;

    /// Learns of a violation, after which the stage is broken.
    fn note_unmet(&mut self, unmet: UnmetExpectation);

    /// Changes a node that is down for its next start. One that has never run also starts.
    fn prepare_start<'a>(
        &'a mut self,
        node: Node,
        step: &'a StartStep,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Learns that this start has happened.
    fn note_started(&mut self, node: Node) -> Result<(), String>;

    /// Whether a node has had its first start in this round, and has not been ready since.
    fn is_starting(&mut self, node: Node) -> BoxFuture<'_, bool>;

    /// Forgets all lines so far, and looks for these from now on.
    fn watch_logs(&mut self, patterns: &[LogPattern]);

    /// Whether one of these nodes has logged a match that no earlier call has taken.
    fn take_log_line(&mut self, pattern: LogPattern, nodes: &[Node]) -> bool;
}

#[derive(Clone, Debug)]
pub struct CommandOutcome {
    pub end: CommandEnd,
    /// Its standard output and standard error.
    pub output: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandEnd {
    Succeeded,
    /// In words, such as `exited with code 1`.
    Failed(String),
    Stopped,
}

#[derive(Clone, Debug)]
pub struct UnmetExpectation {
    pub node: Node,
    pub is_node_running: bool,
    pub expected: Expectation,
    pub within: Option<Duration>,
    /// The time of all tries, and the last of them.
    pub time: Range<Instant>,
    pub outcome: CommandOutcome,
    /// Whether any try has failed or was stopped. It may have given up only because the host was slow.
    pub has_failed_try: bool,
}

impl CommandOutcome {
    /// A message shows so much of a line. JSON often comes as a single one.
    pub const LINE_LENGTH_MAX: usize = 300;

    /// A pattern may be that of an error, so only its absence needs exit code 0.
    pub fn satisfies(&self, step: &CommandStep) -> bool {
        let has_succeeded = self.end == CommandEnd::Succeeded;
        match &step.expectation {
            Some(expected) if expected.is_negated => has_succeeded && !expected.is_in(&self.output),
            Some(expected) => {
                expected.is_in(&self.output) && (has_succeeded || !self.output.is_empty())
            }
            None => has_succeeded,
        }
    }
}

impl fmt::Display for CommandEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            CommandEnd::Succeeded => "exited with code 0",
            CommandEnd::Failed(how) => how,
            CommandEnd::Stopped => "did not end in time",
        })
    }
}
