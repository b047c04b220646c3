//! Causal consistency, decided by the bad patterns of Bouajjani, Enea, Guerraoui and Hamza ("On
//! Verifying Causal Consistency", POPL 2017, §5), if every value is written once to its key.
//!
//! Causal order consists of the order of each session, and of each write before its reads. The
//! operations before a read in this order must explain it:
//!
//! - `causal` (CC): some order of these operations explains each read. A session may change its
//!   order of causally unrelated writes.
//! - `causal-memory` (CM, Ahamad et al. 1995): for each session, a single order of the operations
//!   before its last one explains all reads.
//! - `causal-convergence` (CCv): a single order of all writes explains all reads.
//!
//! The last two are stronger than the first, and neither implies the other.
//!
//! A *node* here is a read or a write, as a vertex of the graph of ordering constraints. A cas has
//! two nodes: its read and its write. A node's vector clock (`Clocks`) says which nodes of each
//! session precede it. `KeyPositions` lists where each session writes each key.
//!
//! For example, these sessions disagree on the order of two concurrent writes. CC and CM allow
//! that, and CCv does not:
//!
//! ```text
//! session 1: write x=1, read x=2
//! session 2: write x=2, read x=1
//! ```

use std::ops::Range;

use super::clocks::Clocks;
use super::graph::{OpGraph, Reason};
use super::reads_from::{KeyPositions, NodeKind, ReadsFrom};
use super::sessions::{
    EarlyExit, Pattern, PatternResult, SeenVia, check_arbitration, last_seen, read_from,
};
use crate::linearizability::budget::Budget;

/// Builds the graph of causal order: the order of each session, and each write before its reads.
pub(super) fn causal_order(sources: &ReadsFrom) -> OpGraph {
    let mut graph = read_from(sources);
    for nodes in &sources.sessions {
        for later in nodes.clone().skip(1) {
            graph.add(later - 1, later, Reason::Session);
        }
    }
    graph
}

/// Checks CC. Causal order must have no cycle (CyclicCO). No read may return the initial value
/// after a write (WriteCOInitRead), or return a write that was overwritten before the read
/// (WriteCORead).
pub(super) fn check_causal(sources: &ReadsFrom, budget: &Budget<'_>) -> PatternResult {
    let graph = causal_order(sources);
    // Every node advances the clocks, reads as well as writes.
    let clocks = Clocks::new(sources, &graph, &|_| true, budget)?;
    // Index only the writes.
    let places = KeyPositions::new(sources, &|node| SeenVia::Writes.includes(node));

    for (read, source) in sources.reads() {
        if !budget.allows_move(|| clocks.bytes()) {
            return Err(EarlyExit::Limit);
        }
        for write in last_seen(sources, &clocks, &places, read) {
            // The read returned the initial value, although a write to its key precedes it.
            let Some(source) = source else {
                return Err(EarlyExit::Broken(Pattern::Initial(graph, write, read)));
            };
            // `write` lies between the read's source and the read, so it overwrote the source.
            if write != source && precedes(sources, &clocks, source, write) {
                let broken = Pattern::Overwritten(graph, [source, write, read]);
                return Err(EarlyExit::Broken(broken));
            }
        }
    }
    Ok(())
}

/// Checks CCv: CC, and no cycle of causal order and conflicts (CyclicCF). A conflict puts one write
/// before another if a read saw the first and returned the second.
pub(super) fn check_convergence(sources: &ReadsFrom, budget: &Budget<'_>) -> PatternResult {
    check_arbitration(sources, causal_order(sources), SeenVia::Writes, budget)
}

/// Checks CM: CC, and for each session no cycle in the order of writes that its reads imply
/// (CyclicHB), and no read of the initial value after a write in that order (WriteHBInitRead).
pub(super) fn check_memory(sources: &ReadsFrom, budget: &Budget<'_>) -> PatternResult {
    let places = KeyPositions::new(sources, &|node| SeenVia::Writes.includes(node));
    let causal = causal_order(sources);
    for nodes in &sources.sessions {
        let has_read = nodes
            .clone()
            .any(|node| sources.node(node).kind != NodeKind::Write);
        if has_read {
            // Each session may order the writes differently, so each gets its own copy of the
            // graph.
            check_session(sources, &places, nodes, causal.clone(), budget)?;
        }
    }
    Ok(())
}

/// Adds the order of writes that the reads of one session imply, until nothing new follows.
fn check_session(
    sources: &ReadsFrom,
    places: &KeyPositions,
    nodes: &Range<u32>,
    mut graph: OpGraph,
    budget: &Budget<'_>,
) -> PatternResult {
    loop {
        // This also finds a cycle that the last round closed.
        let clocks = Clocks::new(sources, &graph, &|_| true, budget)?;
        let known = graph.edges.len();

        for read in nodes.clone() {
            let NodeKind::Read(source) = sources.node(read).kind else {
                continue;
            };
            if !budget.allows_move(|| clocks.bytes()) {
                return Err(EarlyExit::Limit);
            }
            for write in last_seen(sources, &clocks, places, read) {
                let Some(source) = source else {
                    return Err(EarlyExit::Broken(Pattern::Initial(graph, write, read)));
                };
                // The read saw `write` but returned `source`, so `write` must come first.
                if write != source && !precedes(sources, &clocks, write, source) {
                    graph.add(write, source, Reason::Seen(read));
                }
            }
        }

        if graph.edges.len() == known {
            return Ok(());
        }
    }
}

/// Returns true if node `one` comes before node `other` according to `clocks`.
pub(super) fn precedes(sources: &ReadsFrom, clocks: &Clocks, one: u32, other: u32) -> bool {
    let one = sources.node(one);
    clocks.before(other)[one.session as usize] > one.place
}
