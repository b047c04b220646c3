//! Finds the edge to blame when a service does not serve again after the heal, and lists the
//! services and edges for the report. An *edge* is the connections from one service to another.
//!
//! If `app-1` talked to `db` during the load, and has sent it nothing since the heal although
//! clients kept asking, then its connections to `db` are the first thing to look at.
//!
//! The virtual network observes the *calls*, which are the connections from one node to another.
//! There are two tests for a silent edge:
//!
//! - If a node does not serve, any silence since the faults is a hint (`silent_since`). `explain`
//!   puts it into a sentence, and `suspects` into a list of names.
//! - `describe_silent` points out a silence even without an outage. That needs stronger evidence
//!   (`has_broken_off`), because a node may simply have nothing to send.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::mechanisms::ObservedCalls;
use tribunal_nemesis::{FaultReport, Node, ServiceEdge, node_name};
use tribunal_plan::edges::service_with;
use tribunal_record::RunRecord;
use tribunal_report::phase::Phase;
use tribunal_report::stack::{EdgeReport, ServiceReport};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::HumanTime;

use super::silence::has_broken_off;

/// The edges of a run, listed for each calling node.
#[derive(Default)]
pub struct NodeEdges(Vec<NodeEdge>);

struct NodeEdge {
    node: Node,
    edge: ServiceEdge,
    /// The time of the node's last data on the edge, if that lies between the start of the load and
    /// the recovery. `None` if the node has sent data since, or only during the start.
    silent_since: Option<Duration>,
    /// True if that silence began at a fault, and the node's usual pauses do not explain it.
    has_broken_off: bool,
    /// True if the node may be a standby. A standby refuses its clients, and may have no more use
    /// for another service either.
    may_stand_by: bool,
}

impl NodeEdges {
    pub fn of(info: &SystemInfo, record: &RunRecord) -> NodeEdges {
        // Only a manifest with named services, a stack, has edges.
        let (Some(stack), Some(manifest)) = (info.stack(), info.manifest()) else {
            return NodeEdges::default();
        };

        let mut data_times: BTreeMap<(Node, ServiceEdge), BTreeSet<Instant>> = BTreeMap::new();
        for (caller, callee, calls) in between_services(stack, &record.nodes.calls) {
            // A service that runs only once, during the start, is meant to fall silent.
            if caller.duty != Duty::Once {
                let (link, edge) = (calls.link, ServiceEdge::new(&caller.name, &callee.name));
                // The run samples the times of data now and then. `last_data` adds the very last
                // one.
                let sampled = record.nodes.call_times.get(&(link.from, link.to));
                let times = data_times.entry((link.from, edge)).or_default();
                times.extend(sampled.into_iter().flatten().chain(&calls.last_data));
            }
        }

        let start_of = |phase| record.timeline.phases().find(|(it, _)| *it == phase);
        let under_faults = start_of(Phase::Load).zip(start_of(Phase::Recovery));
        let under_faults =
            under_faults.map(|((_, load), (_, recovery))| load.start..recovery.start);

        let edges = data_times.into_iter().map(|((node, edge), times)| {
            let is_under_faults =
                |at: &&Instant| under_faults.as_ref().is_some_and(|it| it.contains(at));
            let silent_since = times.last().filter(is_under_faults);
            // `says` is the parsed content of the manifest.
            let service = manifest.says.service_of(node);
            // In a service with a leader, the followers may be idle just as standbys are.
            NodeEdge {
                node,
                edge,
                has_broken_off: has_broken_off(&times, record),
                may_stand_by: service.has_standbys || service.leader.is_some(),
                silent_since: silent_since.map(|at| *at - record.timeline.origin),
            }
        });
        NodeEdges(edges.collect())
    }

    /// Returns the earliest time at which a node fell silent on one of the edges with these names.
    pub fn first_silence(&self, names: &[&str]) -> Option<Duration> {
        let is_named = |it: &&NodeEdge| names.contains(&it.edge.to_string().as_str());
        let named = self.0.iter().filter(is_named);
        named.filter_map(|it| it.silent_since).min()
    }

    /// Returns a sentence, with a leading space, that names the edges that may be why these nodes
    /// do not serve.
    pub fn explain(&self, nodes: &[Node]) -> String {
        let silent: Vec<String> = self
            .of_nodes(nodes)
            .filter_map(NodeEdge::describe)
            .collect();
        if !silent.is_empty() {
            let silent = silent.join(", and ");
            return format!(" Look at its connections first: {silent}.");
        }

        let edges = self.names(nodes);
        if edges.is_empty() {
            return String::new();
        }
        format!(" It depends on the connections {}.", joined(edges, ", "))
    }

    /// Returns the silent edges of these nodes, or else all their edges.
    pub fn suspects(&self, nodes: &[Node]) -> Vec<String> {
        let silent = self.of_nodes(nodes).filter(|it| it.silent_since.is_some());
        let silent = distinct_names(silent);
        if silent.is_empty() {
            return self.names(nodes);
        }
        silent
    }

    /// Describes each node that stopped talking to a service under faults, although the load went on.
    pub fn describe_silent(&self) -> Vec<String> {
        let silent = self
            .0
            .iter()
            .filter(|it| it.has_broken_off && !it.may_stand_by);
        let silent = silent.filter_map(NodeEdge::describe);
        silent
            .map(|it| format!("{it}: it may have failed to connect again"))
            .collect()
    }

    fn names(&self, nodes: &[Node]) -> Vec<String> {
        distinct_names(self.of_nodes(nodes))
    }

    fn of_nodes<'a>(&'a self, nodes: &'a [Node]) -> impl Iterator<Item = &'a NodeEdge> {
        self.0.iter().filter(|it| nodes.contains(&it.node))
    }
}

impl NodeEdge {
    fn describe(&self) -> Option<String> {
        let (node, since) = (node_name(self.node), HumanTime(self.silent_since?));
        let (edge, callee) = (&self.edge, &self.edge.callee);
        Some(format!(
            "{node} has sent nothing to {callee} since {since} ({edge})"
        ))
    }
}

fn distinct_names<'a>(edges: impl Iterator<Item = &'a NodeEdge>) -> Vec<String> {
    let mut names: Vec<String> = edges.map(|it| it.edge.to_string()).collect();
    names.sort();
    names.dedup();
    names
}

/// Returns the calls between different services, each with its calling and its called service.
fn between_services<'a>(
    stack: &'a Stack,
    calls: &'a [ObservedCalls],
) -> impl Iterator<Item = (&'a StackService, &'a StackService, &'a ObservedCalls)> {
    let with_services = calls.iter().filter_map(|calls| {
        let (from, to) = (calls.link.from, calls.link.to);
        Some((stack.service_of(from)?, stack.service_of(to)?, calls))
    });
    with_services.filter(|(caller, callee, _)| caller.name != callee.name)
}

/// Describes the edges that faults targeted, and on which no connection was ever opened.
pub fn describe_unused(stack: &Stack, faults: &[FaultReport], edges: &[EdgeReport]) -> Vec<String> {
    let service_name = |name: &str| service_with(stack, name).map(|it| &it.name);
    let is_used = |edge: &ServiceEdge| {
        let ends = service_name(&edge.caller).zip(service_name(&edge.callee));
        edges.iter().any(|it| ends == Some((&it.from, &it.to)))
    };

    let targets = faults.iter().flat_map(|fault| &fault.targets);
    let aimed_at: BTreeSet<ServiceEdge> = targets.filter_map(|it| it.parse().ok()).collect();
    let known = edges.iter().map(|it| ServiceEdge::new(&it.from, &it.to));
    let known = match joined(known, ", ") {
        none if none.is_empty() => "no service connected to another".to_owned(),
        all => format!("the connections were {all}"),
    };

    let describe = |edge: &ServiceEdge| {
        let ServiceEdge { caller, callee } = edge;
        format!("no fault can hit {edge}, since {caller} never connected to {callee}; {known}")
    };
    let unused = aimed_at.iter().filter(|edge| !is_used(edge));
    unused.map(describe).collect()
}

pub fn service_reports(stack: &Stack) -> Vec<ServiceReport> {
    let report = |service: &StackService| ServiceReport {
        name: service.name.clone(),
        nodes: service.node_names(),
        depends_on: service.depends_on.clone(),
        once: service.duty == Duty::Once,
        clients: service.duty == Duty::Clients,
    };
    stack.services().iter().map(report).collect()
}

pub fn edge_reports(stack: &Stack, record: &RunRecord) -> Vec<EdgeReport> {
    let mut edges: BTreeMap<(&str, &str), EdgeReport> = BTreeMap::new();
    for (caller, callee, calls) in between_services(stack, &record.nodes.calls) {
        let edge = edges.entry((&caller.name, &callee.name));
        let edge = edge.or_insert_with(|| EdgeReport {
            from: caller.name.clone(),
            to: callee.name.clone(),
            ..EdgeReport::default()
        });

        let origin = record.timeline.origin;
        let last = calls
            .last_data
            .map(|at| at.saturating_duration_since(origin));
        edge.last_ms = edge
            .last_ms
            .max(last.unwrap_or_default().as_millis() as u64);
        edge.connections += calls.connections;
    }
    edges.into_values().collect()
}
