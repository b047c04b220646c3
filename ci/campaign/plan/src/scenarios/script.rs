//! An attempt at a scenario, and the steps that it takes.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{Cut, FaultKind, FileAction, Node, Shape};

use super::{Goal, Layout, ServiceLayout};

/// A power loss waits half of this for its sync. A node under load makes several in that time.
const POWER_OFF: Duration = Duration::from_millis(160);

/// So many writes change every key that is in use, several times. A slow load gets a second for them.
pub(super) const MORE_WRITES: Step = Step::Linger(Goal::Writes(25), Duration::from_secs(1));

/// Clients hurry while a fault waits for a call. After so many calls, several requests are under way.
pub(super) const CALLS_UNTIL_BUSY: u64 = 6;

/// The default size of a third-party cluster.
pub(super) const SMALL_CLUSTER: usize = 3;

/// The order of attempts. If time runs out, the last ones are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    /// The plainest form of a scenario.
    Basic,
    Further,
    /// Only if the load has time left.
    Spare,
    /// At the end of the load, so that the final reads follow it.
    Closing,
    /// After that, and without any more requests.
    Last,
}

/// A scenario at one place.
#[derive(Clone, Debug)]
pub struct Attempt {
    pub rank: Rank,
    /// The position of its service in the layout.
    pub service: usize,
    /// The connections that it hits, if it hits no nodes.
    pub edge: Option<Targets>,
    pub kind: FaultKind,
    /// The script runs at least so often, and then again until so much time has passed.
    pub turns: usize,
    pub repeats_for: Duration,
    /// No steps mean that there is nothing more to try.
    pub script: fn(&mut Cast<'_>) -> Vec<Step>,
}

/// All that a script knows when its turn comes.
pub struct Cast<'a> {
    pub layout: &'a Layout,
    pub attempt: &'a Attempt,
    /// Counts the repetitions of the attempt, from 0.
    pub turn: usize,
    /// The nodes of the service. Each turn has another one first.
    pub nodes: Vec<Node>,
    /// The node that reports to lead, or else the first one.
    pub leader: Node,
    /// The calls that the service has made on its files while it served, the rarest first.
    pub calls: Vec<FileCall>,
    pub rng: ChaCha8Rng,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileCall {
    pub action: FileAction,
    /// A pattern, such as `wal/*`.
    pub files: String,
    /// Whether it is far less frequent than the most frequent call, as those of a snapshot are.
    pub is_rare: bool,
    /// Whether it comes many times a second.
    pub is_frequent: bool,
}

/// After the last step, all faults are healed. The attempt has reached its goal if no step has failed,
/// and every fault took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Carries out a fault with its own length, and waits until it is healed.
    Inject(ScheduledFault),
    /// The same without the wait.
    Arm(ScheduledFault),
    /// Installs a fault, which stays until its release.
    Hold(ScheduledFault),
    /// The same for the node that leads the nodes that are not away.
    HoldSuccessor(FaultKind),
    /// Begins to heal the fault that has this position among those of the script.
    Release(usize),
    /// Waits for a goal, and fails after the timeout of clients.
    Reach(Goal),
    /// Waits for a goal, and goes on without it after this time.
    Linger(Goal, Duration),
    /// Waits until the nodes that are left acknowledge a write, and fails if no failover comes.
    AwaitFailover,
    /// The same, but it goes on without one: a system may refuse to serve with these nodes, and be right.
    AwaitService,
    /// Waits for an effect of the latest fault, and fails after this time.
    AwaitEffect(Duration),
    /// The same, but after this time a stronger fault replaces the latest one.
    Escalate(Duration, ScheduledFault),
    /// Waits until the latest fault is so old.
    Outlast(Duration),
    /// Waits for a fifth of the age of the fault at this position. If that has lasted for one election,
    /// its node is then the first to time out, and does so after the others are back.
    HeadStart(usize),
}

impl Attempt {
    pub(super) fn new(
        rank: Rank,
        service: usize,
        kind: FaultKind,
        script: fn(&mut Cast<'_>) -> Vec<Step>,
    ) -> Attempt {
        Attempt {
            rank,
            service,
            edge: None,
            kind,
            turns: 1,
            repeats_for: Duration::ZERO,
            script,
        }
    }

    pub(super) fn repeated_for(self, repeats_for: Duration) -> Attempt {
        Attempt {
            repeats_for,
            ..self
        }
    }

    /// Without a probe, any node may be the leader.
    pub(super) fn for_any_leader(self, service: &ServiceLayout) -> Attempt {
        let turns = match service.leader {
            Some(_) => 1,
            None => service.nodes.len(),
        };
        Attempt { turns, ..self }
    }

    /// The same for a long script. A large cluster that promises no failover probably has no leader.
    pub(super) fn for_likely_leader(self, service: &ServiceLayout) -> Attempt {
        if service.promises_failover() || service.nodes.len() <= SMALL_CLUSTER {
            return self.for_any_leader(service);
        }
        self
    }
}

impl<'a> Cast<'a> {
    pub(super) fn service(&self) -> &'a ServiceLayout {
        &self.layout.services[self.attempt.service]
    }

    /// The connections of the attempt; by default, those of the clients.
    pub(super) fn edge(&self) -> Targets {
        let of_clients = || Targets::Nodes(self.service().nodes.clone());
        self.attempt.edge.clone().unwrap_or_else(of_clients)
    }

    pub(super) fn followers(&self) -> Vec<Node> {
        let others = self.nodes.iter().filter(|node| **node != self.leader);
        others.copied().collect()
    }

    /// The leader in every second turn, and in between each node.
    pub(super) fn leader_or_next(&self) -> Node {
        if self.turn.is_multiple_of(2) {
            return self.leader;
        }
        self.nodes[0]
    }

    /// Whether a fault can wait for this action, and will not wait long.
    pub(super) fn can_aim_at(&self, action: FileAction) -> bool {
        let is_frequent = |call: &FileCall| call.action == action && call.is_frequent;
        self.service().can_aim() && self.calls.iter().any(is_frequent)
    }

    /// Whether the harness sees the requests that the nodes of the service get.
    pub(super) fn sees_requests(&self) -> bool {
        self.service().has_clients && self.layout.has_workload
    }
}

/// A fault of no length.
pub(super) fn fault_on(kind: FaultKind, targets: Targets) -> ScheduledFault {
    ScheduledFault::new(kind, Duration::ZERO, Duration::ZERO, targets)
}

/// A kill, a power loss, a pause or a partition of these nodes, as short as it can be.
pub fn take_away(kind: FaultKind, nodes: &[Node]) -> ScheduledFault {
    let mut sorted = nodes.to_vec();
    sorted.sort_unstable();
    let mut fault = fault_on(kind, Targets::Nodes(sorted));

    if kind == FaultKind::PowerLoss {
        fault.lasts = POWER_OFF;
    }
    if kind == FaultKind::Partition {
        fault.cut = Some(Cut::Hold);
        fault.shape = Some(match nodes {
            [_] => Shape::IsolateOne,
            _ => Shape::MajorityMinority,
        });
    }
    fault
}

/// The same, but a partition loses what is sent, and does not deliver it after the heal.
pub(super) fn disconnect(kind: FaultKind, nodes: &[Node]) -> ScheduledFault {
    let mut fault = take_away(kind, nodes);
    if kind == FaultKind::Partition {
        fault.cut = Some(Cut::Reset);
    }
    fault
}
