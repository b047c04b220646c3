//! The facts about a system and a run that the built-in scenarios depend on.
//!
//! A scenario is written for any system. Before a run, it looks at the `Layout` to find the
//! services and faults with which it can be played. If there are none, it returns an `Obstacle`,
//! which the report shows as the reason, such as "needs a cluster".
//!
//! Three things limit the faults. The run has a list of `kinds`. Each service and each edge has its
//! own list of those that it may get. And a service's `budget` says on how many nodes its contract
//! allows each kind. A node is *away* if it is down, paused or cut off.

use std::fmt;
use std::time::Duration;

use tribunal_adapter::CrashKinds;
use tribunal_adapter::stack::StackService;
use tribunal_nemesis::schedule::{Budget, Targets};
use tribunal_nemesis::{FaultKind, LogPattern, Node};

#[derive(Clone, Debug)]
pub struct Layout {
    /// The services. A plain cluster is a single one.
    pub services: Vec<ServiceLayout>,
    pub edges: Vec<EdgeLayout>,
    /// The kinds of fault that the run injects.
    pub kinds: Vec<FaultKind>,
    /// True if the harness sees single operations, and not only the results of a test suite.
    pub has_workload: bool,
    /// True if the workload is `jobs`, whose clients submit jobs to a queue.
    pub has_jobs: bool,
    /// True if extra clients can race for the same keys: the workload has keys, and the user has
    /// not fixed its load.
    pub can_contend: bool,
    /// True if faults can hit single packets, on the virtual network.
    pub has_switch: bool,
    /// True if a disk write takes longer than a kill does.
    pub has_slow_disks: bool,
    /// The longest timer of the system's nodes, if it is known.
    pub election_timeout: Option<Duration>,
}

#[derive(Clone, Debug)]
pub struct ServiceLayout {
    pub name: String,
    /// The service's place in the stack, which decides how a fault counts against its contract.
    pub in_stack: StackService,
    pub nodes: Vec<Node>,
    /// The kinds of fault that the service may get.
    pub kinds: Vec<FaultKind>,
    /// The contract's limit for each kind of fault, as a number of nodes that may be away.
    pub budget: Budget,
    /// The kinds with a separate limit (`by-itself` in the contract). Usually, all nodes that are
    /// away count against the limit of a kind. For these kinds, the nodes under other faults do
    /// not.
    pub by_themselves: Vec<FaultKind>,
    /// True if the run's clients send their requests to this service.
    pub has_clients: bool,
    /// True if the service's nodes work together, unlike the copies of a web server.
    pub is_cluster: bool,
    /// True if the service is known to keep each key on only one node.
    pub is_unreplicated: bool,
    /// The services that connect to this one.
    pub callers: Vec<String>,
    /// The target that means the service's leader in a schedule, if its nodes report a leader.
    pub leader: Option<Targets>,
    /// The log line in which a node says that it has won an election.
    pub election_line: Option<LogPattern>,
    /// The number of nodes that may be away while the service still promises to serve.
    pub spare_nodes: usize,
    /// The messages and records at which the nodes can be asked to crash.
    pub crash_kinds: CrashKinds,
}

/// The connections to a service, from another service or from the clients.
#[derive(Clone, Debug)]
pub struct EdgeLayout {
    /// The position of the service that responds.
    pub service: usize,
    /// The target that means these connections in a schedule.
    pub targets: Targets,
    /// The kinds of fault that the connections may get.
    pub kinds: Vec<FaultKind>,
}

/// The reason why a scenario is not tried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The system or the run lacks what the text names.
    Needs(&'static str),
    /// The run lacks this kind of fault.
    NeedsFault(FaultKind),
}

impl Obstacle {
    pub const WORKLOAD: Obstacle = Obstacle::Needs("a --workload");
    pub const CONTRACT: Obstacle = Obstacle::Needs("a contract that allows it");
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::Needs(what) => write!(f, "needs {what}"),
            Obstacle::NeedsFault(kind) => write!(f, "--faults {kind}"),
        }
    }
}

impl Layout {
    pub fn is_composed(&self) -> bool {
        self.services.len() > 1
    }

    pub fn node_count(&self) -> usize {
        self.services.iter().map(|it| it.nodes.len()).sum()
    }

    /// Returns the position of the service that has the last of these nodes, or 0 if there are
    /// none.
    pub fn service_of(&self, nodes: &[Node]) -> usize {
        let has_last =
            |it: &ServiceLayout| nodes.last().is_some_and(|node| it.nodes.contains(node));
        self.services.iter().position(has_last).unwrap_or(0)
    }

    /// Returns the clusters of at least `least` nodes, with their positions.
    pub fn clusters(&self, least: usize) -> Result<Vec<(usize, &ServiceLayout)>, Obstacle> {
        let mut clusters = Vec::from_iter(self.services.iter().enumerate());
        clusters.retain(|(_, service)| service.is_cluster);
        if clusters.is_empty() {
            return Err(Obstacle::Needs("a cluster"));
        }

        clusters.retain(|(_, service)| service.nodes.len() >= least);
        if clusters.is_empty() {
            return Err(Obstacle::Needs("more --nodes"));
        }
        Ok(clusters)
    }

    /// Returns the clusters of at least `least` nodes in which one node may replace another.
    pub(super) fn replicated_clusters(
        &self,
        least: usize,
    ) -> Result<Vec<(usize, &ServiceLayout)>, Obstacle> {
        let mut clusters = self.clusters(least)?;
        clusters.retain(|(_, service)| !service.is_unreplicated);
        if clusters.is_empty() {
            return Err(Obstacle::Needs("replicas"));
        }
        Ok(clusters)
    }

    /// Returns `attempts`, the ways in which a scenario is tried on this system. If there are none,
    /// returns the obstacle for `kind`, the fault that the scenario needs.
    pub(super) fn require_any<T>(
        &self,
        attempts: Vec<T>,
        kind: FaultKind,
    ) -> Result<Vec<T>, Obstacle> {
        if attempts.is_empty() {
            return Err(self.obstacle_for(kind));
        }
        Ok(attempts)
    }

    /// Returns the reason why a scenario found no place for this kind of fault. Suggests adding the
    /// kind to `--faults` only if that could help: the run lacks it, and some contract allows it.
    pub fn obstacle_for(&self, kind: FaultKind) -> Obstacle {
        let no_contract_allows = self.services.iter().all(|it| it.budget.of(kind) == 0);
        if self.kinds.contains(&kind) || no_contract_allows {
            return Obstacle::CONTRACT;
        }
        Obstacle::NeedsFault(kind)
    }
}

impl ServiceLayout {
    /// Returns whether this is a cluster whose nodes cannot be asked who leads.
    pub(super) fn is_cluster_without_probe(&self) -> bool {
        self.is_cluster && self.leader.is_none()
    }

    pub fn promises_failover(&self) -> bool {
        self.spare_nodes > 0
    }

    /// Returns whether the service may get this fault while `away` of its nodes are away, the
    /// targets included.
    pub fn allows(&self, kind: FaultKind, away: usize) -> bool {
        self.kinds.contains(&kind) && away <= self.budget.of(kind)
    }

    pub fn allows_on_all(&self, kind: FaultKind) -> bool {
        self.allows(kind, self.nodes.len())
    }

    /// Returns whether a node may need the other nodes to get ready again after this fault.
    ///
    /// This is a guess from the contract. A fault that ends a process erases its memory. A separate
    /// limit for such a fault suggests that nodes recover their state from each other.
    pub(super) fn may_need_others_after(&self, kind: FaultKind) -> bool {
        kind.ends_processes() && self.by_themselves.contains(&kind)
    }

    pub(super) fn first_allowed(&self, kinds: &[FaultKind], away: usize) -> Option<FaultKind> {
        kinds.iter().copied().find(|kind| self.allows(*kind, away))
    }

    /// Returns whether faults can wait for a trigger point among the service's file operations.
    /// That has two conditions:
    ///
    /// - The service may get power losses, because only then are its file operations intercepted.
    /// - The contract allows each of its kinds on all nodes. A waiting fault begins whenever its
    ///   trigger point comes, so it may overlap any other fault, and exceed any lower limit.
    pub(super) fn can_aim(&self) -> bool {
        let is_unlimited = |kind: &FaultKind| self.allows_on_all(*kind);
        self.kinds.contains(&FaultKind::PowerLoss) && self.kinds.iter().all(is_unlimited)
    }
}
