//! Decides which faults each edge gets. An *edge*, such as `app->db`, is the connections from one
//! service to another.
//!
//! The caller is a client of the other service, so an edge gets the faults on clients, such as
//! `lost-answers`. An edge is either *named* in `--targets`, or *known*. The known edges are
//! observed when the system starts. Before that, they are guessed from `depends-on`.

use tribunal_nemesis::schedule::EdgeOptions;
use tribunal_nemesis::{FaultKind, Node, ServiceEdge};

use super::Places;
use crate::edges::{self, KnownEdge, service_with};
use crate::target_choice::TargetChoice;

impl Places<'_> {
    /// Returns the faults of every edge that has any.
    pub fn edge_options(&self) -> Vec<EdgeOptions> {
        // Merge the entries of each edge, which have one kind each.
        let mut all: Vec<EdgeOptions> = Vec::new();
        for &kind in self.kinds.iter().filter(|kind| kind.is_on_clients()) {
            for edge in self.edges_of(kind) {
                match all.iter_mut().find(|it| it.edge == edge.edge) {
                    Some(earlier) => earlier.faults.push(kind),
                    None => all.push(edge),
                }
            }
        }
        all
    }

    /// Returns the edges for a kind of fault. Without `--targets`, these are all known edges.
    /// Otherwise they are the named edges, and the known edges from or to a named service.
    pub(super) fn edges_of(&self, kind: FaultKind) -> Vec<EdgeOptions> {
        let targets = self.targets_of(kind);
        let named = targets.iter().filter_map(|it| match &it.value {
            TargetChoice::Edge(edge) => self.named_edge(edge, kind),
            _ => None,
        });

        let is_wanted = |edge: &KnownEdge<'_>| {
            let is_end = |name: &str| {
                let service = service_with(self.stack, name);
                service.is_some_and(|it| it == edge.caller || it == edge.callee)
            };
            let mut choices = targets.iter().map(|it| &it.value);
            targets.is_empty()
                || choices.any(|it| matches!(it, TargetChoice::Named(name, _) if is_end(name)))
        };
        let mut known = match self.observed {
            Some(observed) => observed.edges(self.stack),
            None => edges::guess_edges(self.stack),
        };
        known.retain(is_wanted);

        let known = known.iter().map(|edge| self.known_edge(edge, kind));
        let mut edges: Vec<EdgeOptions> = named.chain(known).collect();
        edges.sort_by(|one, other| one.edge.cmp(&other.edge));
        edges.dedup_by(|one, other| one.edge == other.edge);
        edges
    }

    /// Returns the options for an edge from `--targets`. It gets no `callers`, so a fault hits
    /// exactly the edge as it is written.
    fn named_edge(&self, edge: &ServiceEdge, kind: FaultKind) -> Option<EdgeOptions> {
        let (caller, callee) = (
            service_with(self.stack, &edge.caller)?,
            service_with(self.stack, &edge.callee)?,
        );
        Some(EdgeOptions {
            edge: edge.clone(),
            faults: vec![kind],
            services: [caller.name.clone(), callee.name.clone()],
            callers: Vec::new(),
        })
    }

    /// Returns the options for an observed or guessed edge. A fault on it sometimes hits the
    /// connections of only one of its `callers`.
    fn known_edge(&self, edge: &KnownEdge<'_>, kind: FaultKind) -> EdgeOptions {
        let (caller, callee) = (&edge.caller.name, &edge.callee.name);
        let name_of = |node: &Node| self.stack.name_of(*node);
        EdgeOptions {
            edge: ServiceEdge::new(caller, callee),
            faults: vec![kind],
            services: [caller.clone(), callee.clone()],
            callers: edge.calling_nodes.iter().filter_map(name_of).collect(),
        }
    }
}
