//! The edges of a system of several services: who connects to whom.
//!
//! Only the running system shows them. Until then, `depends-on` gives a guess, by which flags are
//! checked and a first schedule is drawn.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;

/// What the start of a system of several services has shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedStart {
    /// The nodes that have opened a connection, each with one that has accepted it.
    pub calls: BTreeSet<(Node, Node)>,
    /// How long each service took from the start of its processes until it was ready.
    pub times: BTreeMap<String, Duration>,
    /// The services that have something in their data folders.
    pub with_files: BTreeSet<String>,
    /// The services whose containers have turned out to be jobs, and are done.
    pub finished: BTreeSet<String>,
}

/// The nodes of one service that connect to another service.
pub struct KnownEdge<'a> {
    pub caller: &'a StackService,
    pub callee: &'a StackService,
    pub calling_nodes: Vec<Node>,
}

impl ObservedStart {
    /// Whether the nodes of a service connect to each other.
    pub fn has_calls_within(&self, service: &StackService) -> bool {
        let nodes = service.nodes();
        let mut calls = self.calls.iter();
        calls.any(|(from, to)| nodes.contains(from) && nodes.contains(to))
    }

    /// The edges between services that run all the time.
    pub fn edges<'a>(&self, stack: &'a Stack) -> Vec<KnownEdge<'a>> {
        edges_where(stack, |caller, callee| {
            let calls = |from: &Node| callee.nodes().any(|to| self.calls.contains(&(*from, to)));
            caller.nodes().filter(calls).collect()
        })
    }
}

/// The service with this name, or with the node of this name.
pub fn service_with<'a>(stack: &'a Stack, name: &str) -> Option<&'a StackService> {
    let of_node = || stack.service_of(stack.node(name)?);
    stack.service(name).or_else(of_node)
}

/// The edges that `depends-on` suggests.
pub fn guess_edges(stack: &Stack) -> Vec<KnownEdge<'_>> {
    edges_where(stack, |caller, callee| {
        if lasting_dependencies(stack, caller).contains(&callee.name) {
            return caller.nodes().collect();
        }
        Vec::new()
    })
}

fn edges_where(
    stack: &Stack,
    calling_nodes: impl Fn(&StackService, &StackService) -> Vec<Node>,
) -> Vec<KnownEdge<'_>> {
    let mut edges = Vec::new();
    for caller in stack.lasting_services() {
        for callee in stack.lasting_services().filter(|it| it.name != caller.name) {
            edges.push(KnownEdge {
                caller,
                callee,
                calling_nodes: calling_nodes(caller, callee),
            });
        }
    }
    edges.retain(|edge| !edge.calling_nodes.is_empty());
    edges
}

/// The services without which one must not be started. `alone` describes that one.
pub fn needed_at_start(stack: &Stack, service: &StackService, alone: &SystemInfo) -> Vec<String> {
    // A node that is restarted after every failure may start at any time.
    if alone.programs().any(|it| it.restarts.is_some()) {
        return Vec::new();
    }
    lasting_dependencies(stack, service)
}

/// The services on which one depends, directly or through services that run only once.
pub fn lasting_dependencies(stack: &Stack, service: &StackService) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut waiting: Vec<&String> = service.depends_on.iter().collect();
    let mut lasting = Vec::new();
    while let Some(needed) = waiting.pop().and_then(|name| stack.service(name)) {
        if !seen.insert(&needed.name) {
            continue;
        }
        match needed.duty {
            Duty::Once => waiting.extend(&needed.depends_on),
            Duty::Clients | Duty::Backend => lasting.push(needed.name.clone()),
        }
    }
    lasting
}
