//! The interface through which the player of a script controls a cluster, its nemesis and its
//! clients. A *script* is the list of steps of a scenario, and the *player* (`play`) executes it
//! once in each round.
//!
//! A *goal* here is the aim of a step, and has nothing to do with model checking.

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
    /// A step did not achieve what it says, for this reason.
    Goal(String),
    /// No node took over from the target. The service has no probe for its leader, so this suggests
    /// that the target was the leader. Later rounds may succeed just because they hit another node,
    /// and then prove nothing about a failover.
    AtLeader(String),
    /// The time of the run is over.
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

/// The cluster that a script is played on. A fault is identified by its id. `away` are the nodes
/// that are down, paused or cut off.
#[allow(async_fn_in_trait, reason = "a round stays in the task of its caller")]
pub trait Stage {
    /// A guard that keeps the load off until it is dropped.
    type LoadPause;

    /// Holds the clients back, and waits for their open requests.
    async fn pause_load(&mut self) -> Result<Self::LoadPause, Miss>;

    /// Lets more clients change new keys through every node, about `gap` apart, until the steps
    /// end. Their operations race with each other for the same key.
    fn begin_contention(&mut self, gap: Duration);

    /// Records that the step at this position begins.
    fn note_step(&mut self, position: usize);

    /// Records that the fault of the step at this position is skipped.
    fn note_skip(&mut self, position: usize);

    /// Records that the steps have ended. `are_met` is true if no step ended in a `Miss`. The heal
    /// comes next.
    async fn note_end_of_steps(&mut self, are_met: bool);

    /// Returns the time at which the run gives up the round.
    fn deadline(&self) -> Option<Instant>;

    /// Returns the interface for the steps that run commands, start nodes or read logs.
    fn operator(&mut self) -> &mut dyn Operator;

    /// Returns whether the process of a node is alive and not paused.
    fn is_running(&self, node: Node) -> bool;

    /// Returns the links that a fault cuts now, each from one node to another.
    fn links_cut_by(&self, id: u64) -> Vec<(Node, Node)>;

    /// Returns the time at which a node last sent data to another node, over a link that was not
    /// cut.
    fn last_sent(&self, node: Node) -> Option<Instant>;

    /// Returns whether something has already gone wrong that more faults could only hide.
    fn is_broken(&self) -> bool;

    /// Returns the time in which the system must work again after a fault.
    fn recovery_limit(&self) -> Duration;

    /// Returns the time after which every client has sent another request.
    fn request_limit(&self) -> Duration;

    /// Asks these nodes once, and returns the one that leads.
    async fn leader_among(&self, nodes: &[Node]) -> Option<Node>;

    /// Asks these nodes once, and returns the leader of each shard. Empty while two nodes claim one
    /// role in one epoch.
    async fn current_leaders(&self, nodes: &[Node]) -> Vec<Node>;

    /// Returns whether the contract allows these faults at the same time.
    fn allows(&self, faults: Vec<ScheduledFault>) -> bool;

    /// Starts the fault of a step now, and returns its id.
    fn start(&mut self, fault: ScheduledFault, step: &FaultStep) -> u64;

    /// Starts each fault at its time in the round, and returns their ids. A fault may wait for its
    /// trigger point until `within` after the planned end of the last fault.
    fn start_timed(&mut self, faults: Vec<ScheduledFault>, within: Option<Duration>) -> Range<u64>;

    /// Lets the heal of a fault begin.
    fn release(&mut self, id: u64);

    /// Waits until a fault is in place. Returns false if that takes too long.
    async fn await_in_place(&self, id: u64) -> bool;

    /// Waits until a fault has ended.
    async fn await_end(&self, id: u64);

    fn has_ended(&self, id: u64) -> bool;

    fn report(&self, id: u64) -> Option<FaultReport>;

    /// Returns the reason why a round does not count, for a fault that had no effect.
    fn explain_no_effect(&self, report: &FaultReport) -> Miss;

    /// Waits for the clients' operations from now on to meet a condition, such as 25 acknowledged
    /// writes. Returns whether they did in time.
    async fn await_goal(&self, goal: Goal, away: &[Node], limit: Duration) -> bool;

    /// Waits until one of these nodes takes part in a write.
    async fn await_write_traffic(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss>;

    /// Writes *ballast*, data that only makes the system's state or log large, through the nodes
    /// that are not away.
    async fn add_ballast(
        &mut self,
        ballast: Ballast,
        away: &[Node],
        limit: Duration,
    ) -> Result<(), Miss>;

    /// Waits until these replicas are close behind the others. If a replica does not gain on them,
    /// the stage becomes broken.
    async fn await_catch_up(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss>;

    /// Waits until the remaining nodes have taken over.
    ///
    /// `only_fault` is set only if all faults
    /// that wait for their heal hit the same nodes, and is then one of them. If the contract
    /// promises to survive that fault, the system is held to the promise.
    async fn await_failover(
        &mut self,
        wait: &Wait,
        away: &[Node],
        only_fault: Option<&ScheduledFault>,
    ) -> Result<(), Miss>;

    /// Waits until all nodes that this fault has spared serve requests.
    async fn await_survivors(&mut self, fault: &ScheduledFault) -> Result<(), Miss>;
}

/// The actions of a person at the terminal: running commands, starting nodes and reading logs. A
/// command is identified by its id.
pub trait Operator {
    /// Starts a command, and returns its id once its process runs.
    fn begin_command<'a>(&'a mut self, node: Node, step: &'a CommandStep) -> BoxFuture<'a, usize>;

    /// Waits up to `limit` for a command to end, and otherwise stops it.
    fn end_command(&mut self, id: usize, limit: Duration) -> BoxFuture<'_, CommandOutcome>;

    /// Records a failed `expect` as a violation, after which the stage is broken.
    fn note_unmet(&mut self, unmet: UnmetExpectation);

    /// Configures the next start of a node that is down. A node that has never run is also started.
    fn prepare_start<'a>(
        &'a mut self,
        node: Node,
        step: &'a StartStep,
    ) -> BoxFuture<'a, Result<(), String>>;

    /// Records that the prepared start has happened.
    fn note_started(&mut self, node: Node) -> Result<(), String>;

    /// Returns whether a node had its first start in this round, and has not been ready since.
    fn is_starting(&mut self, node: Node) -> BoxFuture<'_, bool>;

    /// Forgets all log lines so far, and looks for these patterns from now on.
    fn watch_logs(&mut self, patterns: &[LogPattern]);

    /// Returns whether one of these nodes has logged a match that no earlier call has taken.
    fn take_log_line(&mut self, pattern: LogPattern, nodes: &[Node]) -> bool;
}

#[derive(Clone, Debug)]
pub struct CommandOutcome {
    pub end: CommandEnd,
    /// The command's standard output and standard error.
    pub output: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandEnd {
    Succeeded,
    /// The command failed, as described by words such as `exited with code 1`.
    Failed(String),
    Stopped,
}

/// An `expect` step whose output was not as expected.
#[derive(Clone, Debug)]
pub struct UnmetExpectation {
    pub node: Node,
    pub is_node_running: bool,
    pub expected: Expectation,
    pub within: Option<Duration>,
    /// The time span of all tries. `outcome` is that of the last try.
    pub time: Range<Instant>,
    pub outcome: CommandOutcome,
    /// True if any try failed or was stopped. The command may have given up only because the host
    /// was slow.
    pub has_failed_try: bool,
}

impl CommandOutcome {
    /// The number of characters of a line that a message shows. JSON often comes as a single line.
    pub const LINE_LENGTH_MAX: usize = 300;

    /// Returns whether the outcome meets the step's expectation.
    ///
    /// A step may expect an error message, so a command that prints the pattern need not succeed.
    /// But a step that expects a pattern to be absent needs exit code 0: a failed command shows
    /// nothing.
    pub fn satisfies(&self, step: &CommandStep) -> bool {
        let has_succeeded = self.end == CommandEnd::Succeeded;
        match &step.expectation {
            Some(expected) if expected.is_negated => has_succeeded && !expected.is_in(&self.output),
            Some(expected) => {
                // A command that fails without any output does not satisfy a pattern such as `^$`.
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
