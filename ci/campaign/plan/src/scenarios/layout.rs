//! Describes a system to the built-in scenarios, such as `failover` and `walk`.
//!
//! These scenarios have no fixed steps. They generate steps that fit the system: `failover` can
//! only disturb a leader in a service that has one, and only with a fault that the contract allows.
//! This file collects such facts from the `Plan`, the resolved options of a run, into a `Layout`.
//!
//! A layout lists the services, where a plain cluster counts as one. It also lists the *edges* that
//! faults can hit. An edge is all connections to one service, from another service or from the
//! clients. A web application may have the edges clients → app and app → db.

use std::time::Duration;

use tribunal_adapter::CrashKinds;
use tribunal_adapter::stack::{Duty, StackService};
use tribunal_catalog::SystemSource;
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::schedule::{Budget, Targets};
use tribunal_nemesis::{LogPattern, Node, ServiceEdge};
use tribunal_runtime::claims;
use tribunal_scripts::scenarios::{EdgeLayout, Layout, SCRIPTED, ServiceLayout, WALK};

use crate::Plan;
use crate::system::SystemPlan;
use crate::types::NetKind;

impl Plan {
    /// Returns whether the scenario `walk` applies to this system and these faults.
    pub fn can_walk(&self) -> bool {
        let layout = self.layout();
        let mut scenarios = SCRIPTED.iter();
        // `attempts` lists the ways to play a scenario on this layout, such as one walk for each
        // service. It fails if there are none.
        scenarios.any(|it| it.name == WALK && (it.attempts)(&layout).is_ok())
    }

    pub fn layout(&self) -> Layout {
        // The pairs of services in which one connected to the other while the system started. They
        // give each service its callers, whether or not faults may hit those connections.
        let observed_edges = self.observed_edges();
        // Each service, with a plan for a system of only that service.
        let all = self.system.services_alone();
        let services = all.iter().map(|(service, service_plan)| {
            service_layout(self, service, service_plan, &observed_edges)
        });
        let services: Vec<ServiceLayout> = services.collect();

        // In a scenario's step `load contention`, extra clients race for the same keys. That needs
        // a workload with such keys, and clients that may exceed the run's rate for a while.
        let can_contend = self.faults.has_bursts && self.has_contests();
        // `Switch` is the virtual network. A run that uses it executes inside network namespaces of
        // its own, so `is_inside` shows whether `--net auto` has chosen it.
        let has_virtual_network = match self.system.net {
            NetKind::Switch => true,
            NetKind::Auto => is_inside(),
            NetKind::Proxy | NetKind::Router => false,
        };

        Layout {
            edges: find_edges(self, &services),
            services,
            kinds: self.faults.kinds.0.clone(),
            has_workload: !self.load.workload.has_only_tests(),
            has_jobs: self.load.workload.has_jobs(),
            can_contend,
            has_slow_disks: self.system.disk_delay.is_some_and(|it| !it.0.is_zero()),
            election_timeout: longest_known_timer(&self.system),
            has_switch: has_virtual_network,
        }
    }
}

/// Returns the longest timer of the nodes, if it is known. In a built-in system, that is the
/// election timeout. But any `--set` might turn on a longer timer, such as a lease.
fn longest_known_timer(system: &SystemPlan) -> Option<Duration> {
    if !system.set.is_empty() {
        return None;
    }
    system.election_timeout.map(|time| time.0)
}

/// Describes one service. `service_plan` is the plan for a system of only that service.
fn service_layout(
    plan: &Plan,
    service: &StackService,
    service_plan: &SystemPlan,
    observed_edges: &[ServiceEdge],
) -> ServiceLayout {
    let nodes: Vec<Node> = service.nodes().collect();
    // `budget` has the contract's limit for each kind of fault, as a number of nodes. Usually a
    // limit counts all nodes that are away, under any fault. A manifest can mark a limit, as in
    // `stands.pause.by-itself = "one"`, so that only paused nodes count against it. `by_themselves`
    // lists the kinds with that mark. `--beyond-contract` lifts all limits.
    let (budget, by_themselves) = if plan.faults.is_beyond_contract {
        (Budget::default(), Vec::new())
    } else {
        (
            service_plan.fault_budget(),
            service_plan.kinds_limited_by_themselves(),
        )
    };
    let mut kinds = plan.kinds_for(nodes[0]);
    kinds.retain(|kind| budget.of(*kind) > 0);

    let leader = plan.leader_of(nodes[0]);
    let do_nodes_connect = plan
        .faults
        .observed
        .iter()
        .any(|it| it.has_calls_within(service));
    // Among several services or containers, the nodes of a service may be independent copies, as of
    // a web server. They are a cluster only if they have a leader or talk to each other.
    let works_together = !plan.system.info.is_composed() || leader.is_some() || do_nodes_connect;
    let incoming = observed_edges
        .iter()
        .filter(|edge| edge.callee == service.name);

    // Of the main built-in protocols, Paxos, Raft and Zab have a leader.
    let is_two_phase_commit = service_plan.info.conventions.is_main_protocol && leader.is_none();

    ServiceLayout {
        name: service.name.clone(),
        in_stack: service.clone(),
        has_clients: service.duty == Duty::Clients,
        is_cluster: nodes.len() > 1 && works_together,
        // No other system is known to keep each key on a single node.
        is_unreplicated: is_two_phase_commit,
        callers: incoming.map(|edge| edge.caller.clone()).collect(),
        spare_nodes: count_spare_nodes(service_plan),
        nodes,
        kinds,
        budget,
        by_themselves,
        leader,
        election_line: election_line(plan, service),
        crash_kinds: match plan.system.info.source {
            SystemSource::BuiltIn(server) => (server.crash_kinds)(),
            SystemSource::File(_) => CrashKinds::default(),
        },
    }
}

/// Returns how many nodes may be away while a service still promises to serve: 2 for a Raft cluster
/// of 5.
fn count_spare_nodes(service: &SystemPlan) -> usize {
    let nodes = Vec::from_iter(1..=service.nodes);
    // The promise may depend on which nodes are away. Try only a sample of the subsets: for two
    // nodes, these are n1 with n2, n2 with n3, and so on.
    let can_spare = |count: &usize| {
        nodes
            .windows(*count)
            .all(|away| service.serves_without(away))
    };
    (1..nodes.len()).take_while(can_spare).count()
}

/// Returns the connections that faults can hit: between services, and from the clients to each
/// service.
fn find_edges(plan: &Plan, services: &[ServiceLayout]) -> Vec<EdgeLayout> {
    // The generator of random faults has already settled which edges between services may get which
    // kinds, from the observed connections, `--targets` and the contracts. So take the edges from
    // its options. A plain cluster has no such options.
    let between = plan.faults.stack_options(plan.draw_setting());
    let between = between.map_or_else(Vec::new, |options| options.edges);

    let mut edges = Vec::new();
    for (position, service) in services.iter().enumerate() {
        // The edges that end at this service. An edge's `services` are its caller and its callee.
        for edge in between.iter().filter(|it| it.services[1] == service.name) {
            edges.push(EdgeLayout {
                service: position,
                targets: Targets::Edge(edge.edge.clone()),
                kinds: edge.faults.clone(),
            });
        }

        // The connections from the clients. A fault on them hits all nodes of the service, so the
        // contract must allow that.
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

/// Returns the pattern of the log line with which a node announces its election.
fn election_line(plan: &Plan, service: &StackService) -> Option<LogPattern> {
    let info = &plan.system.info;
    // A built-in system is one service, so n1 stands for all its nodes.
    if info.conventions.is_main_protocol && plan.leader_of(1).is_some() {
        // The built-in nodes log their elections in one fixed form.
        return claims::log_meanings().leads()?.as_str().parse().ok();
    }

    // For the user's own servers, the manifest may give the pattern.
    let manifest = info.manifest()?;
    let program = manifest
        .says
        .service_of(service.nodes().next()?)
        .program()?;
    program.log_means.leads()?.as_str().parse().ok()
}
