//! Finds a cycle that an isolation level forbids in the dependency graph of a history: of the
//! simplest kind that the graph has, and as short as possible. `may_exist` is a quick test, `find`
//! returns the cycle, and `classify` names its anomaly.
//!
//! For example, a graph has the cycles `wr, wr` (G1c) and `wr, rw` (G-single). The first is the
//! witness at read committed and all stronger levels. Read uncommitted allows both.
//!
//! The kinds of cycles are tried in this order: G0 (only `ww` edges), G1c (also `wr`), G-single
//! (one `rw` edge), G-nonadjacent and G2-item (several). To find a cycle, take one *closing* edge
//! of the kind that defines it, and search for a path *back* from its target to its source.
//!
//! For most kinds, strongly connected components show in linear time whether such a cycle exists.
//! A component does not show how many `rw` edges its cycles have, so G-single needs a search
//! from each `rw` edge. By then, the other edges are known to have no cycle, so they have a
//! topological order. A path back stays between the two ends of its closing edge in that order. The
//! order is close to real time, so few transactions lie between them.
//!
//! The searches have a limit. When they reach it, the shortest cycle so far is the witness, and a
//! cycle with several read-write edges may be reported though there is one with a single one. The
//! cycle itself is always real.
//!
//! The kinds of edges are bits in an `EdgeMask`. In addition to `WW`, `WR` and `RW`, there are:
//!
//! - `SO` and `RT`, for session order and real time.
//! - `UW`, a write-write edge that holds only if updates cannot be lost. It assumes that a
//!   transaction which read a version and wrote the key wrote the very next version.
//! - `ON` ("onward"), which leaves a *junction*. That is a vertex that only saves edges: if 100
//!   readers missed 100 appends, each reader has an `RW` edge to a junction, which has an `ON` edge
//!   to each writer. So `RW` followed by `ON` counts as one `RW` edge.
//!
//! A *walk* is a path that may repeat vertices. A `WalkRule` is a small automaton that says which
//! edge may come next. An *outline* (`BareGraph`) is the graph with only the targets and kinds of
//! its edges.

use std::collections::VecDeque;

use super::anomaly::{Anomaly, CycleKind};
use super::graph::{
    BareGraph, Edge, EdgeMask, ON, RT, RW, SO, SccMap, TxnGraph, UW, WR, WW, WalkRule, find_sccs,
    positions, stable_order,
};
use super::level::Guarantee::*;
use super::level::{ExtraOrder, Guarantee, Level};
use super::nonadjacent;

/// The number of edges that the search for the shortest cycle of a kind may visit.
const EDGES_MAX: u64 = 50_000_000;

/// A read-write edge of a transaction that only reads. Only update serializability marks these. It
/// takes the one bit that the other kinds leave free.
pub(super) const RO: EdgeMask = 128;
/// The read-write edges of any transaction, read-only or not.
const ANY_RW: EdgeMask = RW | RO;

pub(super) enum CycleResult {
    /// No forbidden cycle exists.
    None,
    /// The positions of the edges of the simplest cycle, in order.
    Cycle(Vec<u32>),
    /// The search reached its limit without a cycle.
    Ended,
}

/// Returns the kinds of edges that a level has in addition to the dependencies between versions.
pub(super) const fn extra_edges(keeps_to: ExtraOrder) -> EdgeMask {
    match keeps_to {
        ExtraOrder::Nothing => ON,
        ExtraOrder::Sessions => ON | SO,
        ExtraOrder::Time => ON | SO | RT,
    }
}

/// Returns the kinds of dependency edges, other than read-write, that count under a guarantee. `UW`
/// edges count only if it forbids lost updates. Otherwise, another transaction may have written
/// between the read and the write, so the assumption behind `UW` may be wrong.
fn dependencies(guarantee: Guarantee) -> EdgeMask {
    match guarantee {
        ReadUncommitted => WW,
        _ if guarantee.implies(CursorStability) => WW | WR | UW,
        _ => WW | WR,
    }
}

/// Returns the rule for the closed walks that a guarantee forbids. It matches every cycle that this
/// file must find, but is inexact in two ways:
///
/// - For parallel snapshot isolation and update serializability, it also matches allowed cycles.
/// - Monotonic atomic view, read atomic, causal consistency and cursor stability also forbid
///   certain patterns with a read-write edge. The rule ignores those, and the caller checks them
///   separately.
fn walk_rule(guarantee: Guarantee, extra: EdgeMask) -> WalkRule {
    let back = dependencies(guarantee) | extra;
    match guarantee {
        // No two read-write edges in a row (Cerone & Gotsman 2018, theorem 10). The rule has two
        // states, and is in state 1 directly after a read-write edge.
        SnapshotIsolation | ParallelSnapshotIsolation => {
            WalkRule::new(2, |state, kind| match kind {
                RW => (state == 0).then_some(1),
                ON => Some(state),
                _ => (kind & back != 0).then_some(0),
            })
        }
        // In addition, each read-write edge must follow a write-read, session or real-time edge
        // (Cerone et al. 2017, fig. 4). State 1 means that the last edge was of such a kind.
        Prefix => WalkRule::new(2, |state, kind| match kind {
            RW => (state == 1).then_some(0),
            ON => Some(state),
            WW => Some(0),
            _ => (kind & back != 0).then_some(1),
        }),
        UpdateSerializable | RepeatableRead | Serializable => WalkRule::along(back | ANY_RW),
        _ => WalkRule::along(back),
    }
}

/// Returns true if every cycle that [`may_exist`] detects is really forbidden. The two exceptions
/// forbid a cycle by its number of read-write edges, which a `WalkRule` does not count.
pub(super) const fn is_decided_by_kinds(guarantee: Guarantee) -> bool {
    !matches!(guarantee, ParallelSnapshotIsolation | UpdateSerializable)
}

/// Returns true if there may be a cycle that the level forbids. [`find`] decides it.
pub(super) fn may_exist(links: &BareGraph, level: Level) -> bool {
    let walk = walk_rule(level.guarantee, extra_edges(level.keeps_to));
    find_sccs(links, &walk).has_cycle
}

/// Finds the simplest cycle that the level forbids.
pub(super) fn find(graph: &TxnGraph, level: Level) -> CycleResult {
    // Prefer a cycle that needs no session or real-time edges.
    for keeps_to in [ExtraOrder::Nothing, ExtraOrder::Sessions, ExtraOrder::Time] {
        if keeps_to > level.keeps_to {
            break;
        }
        match find_with(graph, extra_edges(keeps_to), level.guarantee) {
            CycleResult::None => {}
            found => return found,
        }
    }
    CycleResult::None
}

/// Finds the simplest forbidden cycle among the dependencies and the `extra` kinds of edges.
fn find_with(graph: &TxnGraph, extra: EdgeMask, guarantee: Guarantee) -> CycleResult {
    let whole = find_sccs(&graph.outline(), &walk_rule(guarantee, extra));
    if !whole.has_cycle {
        return CycleResult::None;
    }

    // Each pair has the kinds of the closing edge, and those of the path back.
    let dependencies = dependencies(guarantee);
    let g0 = (WW | UW, dependencies & !WR);
    let g1c = (WR, dependencies);
    for (closing, back) in [g0, g1c] {
        let back = back | extra;
        let sccs = graph.components(back);
        if sccs.has_cycle
            && let Some(edges) = shortest(graph, &sccs, back, closing)
        {
            return CycleResult::Cycle(edges);
        }
    }

    // Only prefix consistency, and the guarantees from parallel snapshot isolation up, forbid
    // cycles with read-write edges.
    if !guarantee.implies(ParallelSnapshotIsolation) && guarantee != Prefix {
        return CycleResult::None;
    }
    find_with_rw(graph, extra, guarantee)
}

/// Finds the simplest forbidden cycle in a graph whose cycles all have a read-write edge.
fn find_with_rw(graph: &TxnGraph, extra: EdgeMask, guarantee: Guarantee) -> CycleResult {
    let back = dependencies(guarantee) | extra;
    let whole = graph.components(back | ANY_RW);
    if guarantee == Prefix {
        let edges = nonadjacent::find(graph, &whole, &walk_rule(guarantee, extra));
        return edges.map_or(CycleResult::None, CycleResult::Cycle);
    }

    // G-single. The other edges have no cycle, so they have a topological order, which limits the
    // search.
    let ranks_of_back = Some(topo_ranks(graph, back));
    let single = CycleSearch::new(graph, &whole, back, ranks_of_back).shortest(ANY_RW);
    if matches!(single, CycleResult::Cycle(_)) || guarantee == ParallelSnapshotIsolation {
        return single;
    }

    // The search for G-single may have ended at its limit. Nothing is missed then, because the
    // searches below also find cycles with one read-write edge.

    // Update serializability requires the updates to be serializable together with any one
    // read-only transaction (Adya 1999, PL-3U). So a forbidden cycle has at most one `RO` edge.
    if guarantee == UpdateSerializable {
        // First look for a cycle without any.
        let back = back | RW;
        let among_updates = graph.components(back);
        if among_updates.has_cycle {
            return CycleSearch::new(graph, &among_updates, back, None).shortest(RW);
        }
        // Then look for one with exactly one, in the same way as for G-single.
        let whole = graph.components(back | RO);
        return CycleSearch::new(graph, &whole, back, Some(topo_ranks(graph, back))).shortest(RO);
    }

    // G-nonadjacent, then G2-item.
    let snapshots = walk_rule(SnapshotIsolation, extra);
    if let Some(edges) = nonadjacent::find(graph, &whole, &snapshots) {
        return CycleResult::Cycle(edges);
    }
    match shortest(graph, &whole, RW | back, RW) {
        Some(edges) if guarantee != SnapshotIsolation => CycleResult::Cycle(edges),
        _ => CycleResult::None,
    }
}

/// Returns the anomaly that a cycle is, judging by the kinds of its edges.
pub(super) fn classify(graph: &TxnGraph, edges: &[u32]) -> Anomaly {
    let kinds = edges.iter().map(|&at| graph.edges[at as usize].kind);
    let all = kinds.clone().fold(0, |all, kind| all | kind);
    let is_rw = |kind: EdgeMask| kind & ANY_RW != 0;
    // An `ON` edge only continues the edge before it, so it is not a step of its own.
    let steps: Vec<EdgeMask> = kinds.filter(|&kind| kind != ON).collect();
    let count = steps.iter().filter(|&&kind| is_rw(kind)).count();
    let next = steps.iter().cycle().skip(1);
    let mut pairs = steps.iter().zip(next);
    let is_adjacent = pairs.any(|(one, next)| is_rw(*one) && is_rw(*next));

    let kind = match count {
        0 if all & WR == 0 => CycleKind::G0,
        0 => CycleKind::G1c,
        1 => CycleKind::GSingle,
        _ if is_adjacent => CycleKind::G2Item,
        _ => CycleKind::GNonadjacent,
    };
    let realtime = all & RT != 0;
    if all & SO != 0 && !realtime {
        Anomaly::ProcessCycle { kind }
    } else {
        Anomaly::Cycle { kind, realtime }
    }
}

/// Returns the shortest cycle through the edge `closing` whose other edges are of the kinds `back`.
pub(super) fn shortest_through(graph: &TxnGraph, closing: u32, back: EdgeMask) -> Option<Vec<u32>> {
    let whole = graph.components(back | graph.edges[closing as usize].kind);
    let mut search = CycleSearch::new(graph, &whole, back, None);
    search.cycle_length(&graph.edges[closing as usize], u32::MAX)?;
    Some(search.cycle(closing))
}

/// Returns the shortest cycle that consists of an edge of the kinds `closing` and a path back along
/// edges of these `kinds`.
///
/// `sccs` are the components along `kinds`, so every closing edge within one has a path back. The
/// search therefore has a cycle before it first checks its limit, and `None` means that there is
/// none.
pub(super) fn shortest(
    graph: &TxnGraph,
    sccs: &SccMap,
    kinds: EdgeMask,
    closing: EdgeMask,
) -> Option<Vec<u32>> {
    match CycleSearch::new(graph, sccs, kinds, None).shortest(closing) {
        CycleResult::Cycle(edges) => Some(edges),
        CycleResult::None | CycleResult::Ended => None,
    }
}

/// Returns each vertex's rank in a topological order that is close to the order of invocation. Only
/// edges of these `kinds` count, and they must have no cycle.
pub(super) fn topo_ranks(graph: &TxnGraph, kinds: EdgeMask) -> Vec<u32> {
    let txns: Vec<u32> = (0..graph.transactions).collect();
    let order = stable_order(&txns, &[&graph.outline()], kinds);
    positions(&order, graph.vertices() as usize)
}

/// A breadth-first search for a short cycle, from one closing edge after another.
struct CycleSearch<'a> {
    graph: &'a TxnGraph,
    /// The strongly connected components. No cycle leaves its component.
    sccs: &'a SccMap,
    /// The kinds of edges that may lead back to the start of the closing edge.
    back: EdgeMask,
    /// A topological order of the `back` edges, if they have one.
    ranks: Option<Vec<u32>>,
    /// By vertex, the last search that reached it.
    reached: Vec<BfsEntry>,
    /// The number of the current search. Older entries in `reached` are ignored, so that list never
    /// has to be cleared.
    searches: u32,
    /// The number of edges that all searches have visited, for `EDGES_MAX`.
    edges_visited: u64,
}

/// Records that search number `search` reached a vertex at `distance`, through the edge `by`.
#[derive(Clone, Copy, Default)]
struct BfsEntry {
    search: u32,
    distance: u32,
    by: u32,
}

impl<'a> CycleSearch<'a> {
    fn new(graph: &'a TxnGraph, sccs: &'a SccMap, back: EdgeMask, ranks: Option<Vec<u32>>) -> Self {
        CycleSearch {
            graph,
            sccs,
            back,
            ranks,
            reached: vec![BfsEntry::default(); graph.vertices() as usize],
            searches: 0,
            edges_visited: 0,
        }
    }

    /// Returns the shortest cycle that an edge of the kinds `closing` closes. If the search reaches
    /// its limit, returns the shortest so far.
    fn shortest(mut self, closing: EdgeMask) -> CycleResult {
        let mut best: Option<Vec<u32>> = None;
        let mut length = u32::MAX;
        for (at, edge) in (0..).zip(&self.graph.edges) {
            let is_closing = edge.kind & closing != 0 && self.may_lead(edge.to, edge.from);
            if !is_closing || !self.sccs.same_scc(edge.from, edge.to) {
                continue;
            }
            if let Some(transactions) = self.cycle_length(edge, length) {
                length = transactions;
                best = Some(self.cycle(at));
            }
            // No cycle has fewer than two transactions.
            if length <= 2 {
                break;
            }
            if self.edges_visited > EDGES_MAX {
                return best.map_or(CycleResult::Ended, CycleResult::Cycle);
            }
        }
        best.map_or(CycleResult::None, CycleResult::Cycle)
    }

    /// Returns false if the topological order rules out a path from `from` to `to`.
    fn may_lead(&self, from: u32, to: u32) -> bool {
        let ranks = self.ranks.as_ref();
        ranks.is_none_or(|ranks| ranks[from as usize] < ranks[to as usize])
    }

    /// Returns the number of transactions in the shortest cycle with this edge, if it is below
    /// `length_to_beat`.
    fn cycle_length(&mut self, closing: &Edge, length_to_beat: u32) -> Option<u32> {
        self.searches += 1;
        self.reach(closing.to, self.weight(closing.to), u32::MAX);
        let mut queue = VecDeque::from([closing.to]);
        while let Some(vertex) = queue.pop_front() {
            let BfsEntry { distance, .. } = self.reached[vertex as usize];
            if vertex == closing.from {
                return Some(distance);
            }
            for at in self.graph.edges_from(vertex) {
                self.edges_visited += 1;
                let Edge { to, kind, .. } = self.graph.edges[at as usize];
                let weight = self.weight(to);
                let is_worth_following = kind & self.back != 0
                    && distance + weight < length_to_beat
                    && self.sccs.same_scc(to, closing.from)
                    && (to == closing.from || self.may_lead(to, closing.from))
                    && self.is_nearer(to, distance + weight);
                if !is_worth_following {
                    continue;
                }
                self.reach(to, distance + weight, at);
                // A junction adds no length, so it goes to the front of the queue (0-1 BFS).
                match weight {
                    0 => queue.push_front(to),
                    _ => queue.push_back(to),
                }
            }
        }
        None
    }

    /// Returns the length that a vertex adds to a cycle: 1 for a transaction, and 0 for a junction,
    /// which only joins edges.
    fn weight(&self, vertex: u32) -> u32 {
        u32::from(self.graph.is_transaction(vertex))
    }

    /// Returns whether the current search has not yet reached `vertex` within this distance.
    fn is_nearer(&self, vertex: u32, distance: u32) -> bool {
        let reached = self.reached[vertex as usize];
        reached.search != self.searches || distance < reached.distance
    }

    fn reach(&mut self, vertex: u32, distance: u32, by: u32) {
        self.reached[vertex as usize] = BfsEntry {
            search: self.searches,
            distance,
            by,
        };
    }

    /// Returns the edges of the cycle that was just found, beginning with its closing edge.
    fn cycle(&self, closing: u32) -> Vec<u32> {
        let Edge { from, to, .. } = self.graph.edges[closing as usize];
        let mut edges = Vec::new();
        let mut vertex = from;
        while vertex != to {
            let by = self.reached[vertex as usize].by;
            edges.push(by);
            vertex = self.graph.edges[by as usize].from;
        }
        edges.push(closing);
        edges.reverse();
        edges
    }
}
