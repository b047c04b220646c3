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
//! The searches have a limit. When they reach it, the shortest cycle so far is the witness, and a
//! cycle with several read-write edges may be reported though there is one with a single one. The
//! cycle itself is always real.
//!
//! | module | content |
//! |---|---|
//! | `rules` | the edges and the cycles that count under each guarantee |
//! | `bfs` | the search for a short path back |

mod bfs;
mod rules;

use self::bfs::CycleSearch;
pub(super) use self::bfs::{shortest, shortest_through};
use self::rules::{ANY_RW, dependencies, walk_rule};
pub(super) use self::rules::{RO, extra_edges, is_decided_by_kinds};
use super::anomaly::{Anomaly, CycleKind};
use super::graph::{
    BareGraph, EdgeMask, ON, RT, RW, SO, SccMap, TxnGraph, UW, WR, WW, find_sccs, positions,
    stable_order,
};
use super::level::Guarantee::*;
use super::level::{ExtraOrder, Guarantee, Level};
use super::nonadjacent;

pub(super) enum CycleResult {
    /// No forbidden cycle exists.
    None,
    /// The positions of the edges of the simplest cycle, in order.
    Cycle(Vec<u32>),
    /// The search reached its limit without a cycle.
    Ended,
}

impl CycleResult {
    /// Returns this cycle, or else the result of the next search.
    fn or_else(self, next_search: impl FnOnce() -> CycleResult) -> CycleResult {
        match self {
            CycleResult::Cycle(_) => self,
            CycleResult::None | CycleResult::Ended => next_search(),
        }
    }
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

    // Each pair has the kinds of the closing edge, and those of the path back. `UW` is an inferred
    // write-write edge. It and `WR` do not count under every guarantee, but `back` has only edges
    // that do. So a cycle along `back` is a violation whichever edge closes the witness.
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

    // Cycles with read-write edges are forbidden by prefix consistency, and by parallel snapshot
    // isolation and all that implies it. That includes repeatable read, since there are no
    // predicates.
    if !guarantee.implies(ParallelSnapshotIsolation) && guarantee != Prefix {
        return CycleResult::None;
    }
    RwCycles::new(graph, extra, guarantee).find(guarantee)
}

/// The searches in a graph whose cycles all have a read-write edge.
struct RwCycles<'a> {
    graph: &'a TxnGraph,
    extra: EdgeMask,
    /// The kinds of edges that count, other than read-write. These edges have no cycle.
    acyclic: EdgeMask,
    /// The strongly connected components along all edges that count.
    components: SccMap,
}

impl<'a> RwCycles<'a> {
    fn new(graph: &'a TxnGraph, extra: EdgeMask, guarantee: Guarantee) -> Self {
        let acyclic = dependencies(guarantee) | extra;
        RwCycles {
            graph,
            extra,
            acyclic,
            components: graph.components(acyclic | ANY_RW),
        }
    }

    /// Runs the searches of a guarantee, simplest cycles first. If `g_single` ends at its limit,
    /// the searches after it also find cycles with one read-write edge. Parallel snapshot isolation
    /// has no such search, so its result is then `Ended`.
    fn find(&self, guarantee: Guarantee) -> CycleResult {
        match guarantee {
            Prefix => self.forbidden_by(Prefix),
            ParallelSnapshotIsolation => self.g_single(),
            UpdateSerializable => self.g_single().or_else(|| self.with_one_reader_at_most()),
            SnapshotIsolation => self.g_single().or_else(|| self.g_nonadjacent()),
            // Serializability, and repeatable read, which is the same without predicates.
            _ => self
                .g_single()
                .or_else(|| self.g_nonadjacent())
                .or_else(|| self.g2_item()),
        }
    }

    /// Components do not show how many read-write edges their cycles have, so this searches from
    /// each such edge. A topological order of the other edges keeps each search short.
    fn g_single(&self) -> CycleResult {
        let ranks = Some(topo_ranks(self.graph, self.acyclic));
        CycleSearch::new(self.graph, &self.components, self.acyclic, ranks).shortest(ANY_RW)
    }

    fn g_nonadjacent(&self) -> CycleResult {
        self.forbidden_by(SnapshotIsolation)
    }

    fn g2_item(&self) -> CycleResult {
        let edges = shortest(self.graph, &self.components, RW | self.acyclic, RW);
        edges.map_or(CycleResult::None, CycleResult::Cycle)
    }

    /// Finds a cycle that matches the guarantee's rule about neighbouring edges.
    fn forbidden_by(&self, guarantee: Guarantee) -> CycleResult {
        let rule = walk_rule(guarantee, self.extra);
        let edges = nonadjacent::find(self.graph, &self.components, &rule);
        edges.map_or(CycleResult::None, CycleResult::Cycle)
    }

    /// Update serializability requires the updates to be serializable together with any one
    /// read-only transaction (Adya 1999, PL-3U). So a forbidden cycle has at most one `RO` edge: a
    /// read-write edge of such a transaction.
    fn with_one_reader_at_most(&self) -> CycleResult {
        let graph = self.graph;
        let back = self.acyclic | RW;
        let among_updates = graph.components(back);
        if among_updates.has_cycle {
            return CycleSearch::new(graph, &among_updates, back, None).shortest(RW);
        }

        // Look for a cycle with exactly one `RO` edge, in the same way as for G-single.
        let components = graph.components(back | RO);
        CycleSearch::new(graph, &components, back, Some(topo_ranks(graph, back))).shortest(RO)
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

/// Returns each vertex's rank in a topological order that is close to the order of invocation. Only
/// edges of these `kinds` count, and they must have no cycle.
pub(super) fn topo_ranks(graph: &TxnGraph, kinds: EdgeMask) -> Vec<u32> {
    let txns: Vec<u32> = (0..graph.transactions).collect();
    let order = stable_order(&txns, &[&graph.outline()], kinds);
    positions(&order, graph.vertices() as usize)
}
