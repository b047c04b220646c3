//! Works out the *edges* of a system of several services: which service connects to which.
//!
//! Only the running system shows them. Until then, `depends-on` gives a guess, which is used to
//! check flags and to generate a first schedule.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::Node;

/// The facts that the start of a system of several services has shown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObservedStart {
    /// The pairs of nodes in which the first has opened a connection to the second.
    pub calls: BTreeSet<(Node, Node)>,
    /// The time that each service took from the start of its processes until it was ready.
    pub times: BTreeMap<String, Duration>,
    /// The services that have something in their data folders.
    pub with_files: BTreeSet<String>,
    /// The services whose containers have done their work once and exited, as a migration does.
    pub finished: BTreeSet<String>,
}

/// The nodes of one service that connect to another service.
pub struct KnownEdge<'a> {
    pub caller: &'a StackService,
    pub callee: &'a StackService,
    pub calling_nodes: Vec<Node>,
}

impl ObservedStart {
    /// Returns whether the nodes of a service connect to each other.
    pub fn has_calls_within(&self, service: &StackService) -> bool {
        let nodes = service.nodes();
        let mut calls = self.calls.iter();
        calls.any(|(from, to)| nodes.contains(from) && nodes.contains(to))
    }

    /// Returns the observed edges between services that run all the time.
    pub fn edges<'a>(&self, stack: &'a Stack) -> Vec<KnownEdge<'a>> {
        edges_where(stack, |caller, callee| {
            let calls = |from: &Node| callee.nodes().any(|to| self.calls.contains(&(*from, to)));
            caller.nodes().filter(calls).collect()
        })
    }
}

/// Returns the service with this name, or with a node of this name.
pub fn service_with<'a>(stack: &'a Stack, name: &str) -> Option<&'a StackService> {
    let of_node = || stack.service_of(stack.node(name)?);
    stack.service(name).or_else(of_node)
}

/// Returns the edges that `depends-on` suggests.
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

/// Returns the services that must be up before `service` is started. `alone` describes `service` as
/// a system of its own.
pub fn needed_at_start(stack: &Stack, service: &StackService, alone: &SystemInfo) -> Vec<String> {
    // A node that is restarted after every failure may start at any time.
    if alone.programs().any(|it| it.restarts.is_some()) {
        return Vec::new();
    }
    lasting_dependencies(stack, service)
}

/// Returns the services on which a service depends, directly or through services that run only
/// once.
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
