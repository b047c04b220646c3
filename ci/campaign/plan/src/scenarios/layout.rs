//! The shape and the contract of a system, as far as scenarios depend on them.

use std::fmt;

use tribunal_adapter::stack::{Duty, StackService};
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::schedule::{Budget, Targets};
use tribunal_nemesis::{FaultKind, LogPattern, Node, ServiceEdge};

use crate::Plan;
use crate::system::SystemPlan;
use crate::types::NetKind;

#[derive(Clone, Debug)]
pub struct Layout {
    pub services: Vec<ServiceLayout>,
    pub edges: Vec<EdgeLayout>,
    /// The kinds of fault of the run.
    pub kinds: Vec<FaultKind>,
    /// Whether the harness sees single operations, and not only the results of a test suite.
    pub has_workload: bool,
    pub has_jobs: bool,
    /// Whether faults can hit single packets.
    pub has_switch: bool,
}

#[derive(Clone, Debug)]
pub struct ServiceLayout {
    pub name: String,
    pub nodes: Vec<Node>,
    /// The kinds of fault that it may get.
    pub kinds: Vec<FaultKind>,
    pub budget: Budget,
    pub has_clients: bool,
    /// Whether its nodes work together, unlike the copies of a web server.
    pub is_cluster: bool,
    /// The services that connect to it.
    pub callers: Vec<String>,
    /// Its leader in a schedule, if its nodes report one.
    pub leader: Option<Targets>,
    /// The line in which a node says that it has won an election.
    pub election_line: Option<LogPattern>,
    /// The number of nodes that may be away while it still promises to serve.
    pub spare_nodes: usize,
}

/// The connections to a service, from another one or from the clients.
#[derive(Clone, Debug)]
pub struct EdgeLayout {
    /// The position of the service that answers.
    pub service: usize,
    pub targets: Targets,
    pub kinds: Vec<FaultKind>,
}

/// The reason why a scenario is not tried.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The system or the run lacks this.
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
    pub fn of(plan: &Plan) -> Layout {
        let observed = plan.observed_edges();
        let all = plan.system.services_alone();
        let services = all
            .iter()
            .map(|(service, alone)| ServiceLayout::of(plan, service, alone, &observed));
        let services: Vec<ServiceLayout> = services.collect();

        Layout {
            edges: find_edges(plan, &services),
            services,
            kinds: plan.faults.kinds.0.clone(),
            has_workload: !plan.load.workload.has_only_tests(),
            has_jobs: plan.load.workload.has_jobs(),
            has_switch: plan.system.net == NetKind::Switch
                || plan.system.net == NetKind::Auto && is_inside(),
        }
    }

    pub fn is_composed(&self) -> bool {
        self.services.len() > 1
    }

    /// The clusters of at least this size, with their positions.
    pub(crate) fn clusters(&self, least: usize) -> Result<Vec<(usize, &ServiceLayout)>, Obstacle> {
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

    pub(super) fn require_workload(&self) -> Result<(), Obstacle> {
        if self.has_workload {
            return Ok(());
        }
        Err(Obstacle::WORKLOAD)
    }

    /// Passes on the attempts of a scenario, or explains why it has none without this kind of fault.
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

    pub fn obstacle_for(&self, kind: FaultKind) -> Obstacle {
        let is_excluded = self.services.iter().all(|it| it.budget.of(kind) == 0);
        if self.kinds.contains(&kind) || is_excluded {
            return Obstacle::CONTRACT;
        }
        Obstacle::NeedsFault(kind)
    }
}

impl ServiceLayout {
    fn of(
        plan: &Plan,
        service: &StackService,
        alone: &SystemPlan,
        edges: &[ServiceEdge],
    ) -> ServiceLayout {
        let nodes: Vec<Node> = service.nodes().collect();
        let budget = if plan.faults.is_beyond_contract {
            Budget::default()
        } else {
            alone.fault_budget()
        };
        let mut kinds = plan.kinds_for(nodes[0]);
        kinds.retain(|kind| budget.of(*kind) > 0);

        let leader = plan.leader_of(nodes[0]);
        let has_own_links = plan
            .faults
            .observed
            .iter()
            .any(|it| it.has_calls_within(service));
        let works_together = !plan.system.info.is_composed() || leader.is_some() || has_own_links;
        let incoming = edges.iter().filter(|edge| edge.callee == service.name);

        ServiceLayout {
            name: service.name.clone(),
            has_clients: service.duty == Duty::Clients,
            is_cluster: nodes.len() > 1 && works_together,
            callers: incoming.map(|edge| edge.caller.clone()).collect(),
            spare_nodes: count_spare_nodes(alone),
            nodes,
            kinds,
            budget,
            leader,
            election_line: election_line(plan, service),
        }
    }

    pub(super) fn is_cluster_without_probe(&self) -> bool {
        self.is_cluster && self.leader.is_none()
    }

    pub fn promises_failover(&self) -> bool {
        self.spare_nodes > 0
    }

    /// Whether it may get this fault while so many of its nodes are away, the targets included.
    pub fn allows(&self, kind: FaultKind, away: usize) -> bool {
        self.kinds.contains(&kind) && away <= self.budget.of(kind)
    }

    pub(super) fn allows_on_all(&self, kind: FaultKind) -> bool {
        self.allows(kind, self.nodes.len())
    }

    pub(super) fn first_allowed(&self, kinds: &[FaultKind], away: usize) -> Option<FaultKind> {
        kinds.iter().copied().find(|kind| self.allows(*kind, away))
    }

    /// Whether faults can wait for its calls on files. These are intercepted where the power may fail.
    /// In a replay such a fault may meet any other, so the contract must set no limit.
    pub(super) fn can_aim(&self) -> bool {
        let is_unlimited = |kind: &FaultKind| self.allows_on_all(*kind);
        self.kinds.contains(&FaultKind::PowerLoss) && self.kinds.iter().all(is_unlimited)
    }
}

fn count_spare_nodes(service: &SystemPlan) -> usize {
    let nodes = Vec::from_iter(1..=service.nodes);
    let can_spare = |count: &usize| {
        nodes
            .windows(*count)
            .all(|away| service.serves_without(away))
    };
    (1..nodes.len()).take_while(can_spare).count()
}

fn find_edges(plan: &Plan, services: &[ServiceLayout]) -> Vec<EdgeLayout> {
    let between = plan.faults.stack_options(plan.draw_setting());
    let between = between.map_or_else(Vec::new, |options| options.edges);

    let mut edges = Vec::new();
    for (position, service) in services.iter().enumerate() {
        for edge in between.iter().filter(|it| it.services[1] == service.name) {
            edges.push(EdgeLayout {
                service: position,
                targets: Targets::Edge(edge.edge.clone()),
                kinds: edge.faults.clone(),
            });
        }

        let mut kinds = service.kinds.clone();
        kinds.retain(|kind| kind.is_on_clients() && service.allows_on_all(*kind));
        if !kinds.is_empty() {
            edges.push(EdgeLayout {
                service: position,
                targets: Targets::Nodes(service.nodes.clone()),
                kinds,
            });
        }
    }
    edges
}

fn election_line(plan: &Plan, service: &StackService) -> Option<LogPattern> {
    let manifest = plan.system.info.manifest()?;
    let program = manifest
        .says
        .service_of(service.nodes().next()?)
        .program()?;
    program.log_means.leads()?.as_str().parse().ok()
}
