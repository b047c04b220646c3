//! Vector clocks over an acyclic graph of operations. A node's clock counts the operations of each
//! session that precede the node. The consistency checkers use the clocks to compare two operations
//! without searching the graph.
//!
//! A *node* here is a read or a write, as a vertex of the graph of ordering constraints. A cas has
//! two nodes: its read and its write.

use super::graph::OpGraph;
use super::reads_from::{OpNode, ReadsFrom};
use super::sessions::{EarlyExit, order_or_cycle};
use crate::linearizability::budget::Budget;

/// The number of vertices between two checks of the budget. A check costs more than processing a
/// vertex.
const BUDGET_INTERVAL: usize = 4096;

/// The vector clocks of all nodes. For each session, a clock has the length of the shortest prefix
/// that contains all of that session's earlier nodes.
pub(super) struct Clocks {
    sessions: usize,
    /// The clocks in one flat table, with `sessions` entries for each vertex.
    counts: Vec<u32>,
}

impl Clocks {
    /// Computes the clocks, or fails if the graph has a cycle. `counts` selects the nodes that
    /// advance a clock. A session guarantee selects only writes or only reads, because only one of
    /// the two kinds shows which writes are visible.
    pub(super) fn new(
        sources: &ReadsFrom,
        graph: &OpGraph,
        counts: &dyn Fn(&OpNode) -> bool,
        budget: &Budget<'_>,
    ) -> Result<Self, EarlyExit> {
        let order = order_or_cycle(graph)?;
        let sessions = sources.sessions.len();
        let size = graph.vertices().saturating_mul(sessions);
        if !budget.allows(size.saturating_mul(size_of::<u32>())) {
            return Err(EarlyExit::Limit);
        }

        // In topological order, a clock is complete before it is passed on.
        let mut clocks = Clocks {
            sessions,
            counts: vec![0; size],
        };
        let mut own = vec![0_u32; sessions];
        for (done, &vertex) in order.iter().enumerate() {
            if done % BUDGET_INTERVAL == 0 && !budget.allows(0) {
                return Err(EarlyExit::Limit);
            }

            // A stored clock excludes its own vertex, but the vertex's successors must include it.
            own.copy_from_slice(clocks.before(vertex));
            let node = sources.node(vertex);
            if counts(&node) {
                let count = &mut own[node.session as usize];
                *count = (*count).max(node.place + 1);
            }

            for (_, to) in graph.edges_from(vertex) {
                let later = &mut clocks.counts[to as usize * sessions..][..sessions];
                for (later, own) in later.iter_mut().zip(&own) {
                    *later = (*later).max(*own);
                }
            }
        }
        Ok(clocks)
    }

    pub(super) fn bytes(&self) -> usize {
        self.counts.capacity() * size_of::<u32>()
    }

    /// Returns the clock of `node`, indexed by session. The node itself is not counted.
    pub(super) fn before(&self, node: u32) -> &[u32] {
        &self.counts[node as usize * self.sessions..][..self.sessions]
    }
}
