//! Infers the constraints that any sequential order of all operations must satisfy.
//!
//! If a read returned a write, another write to the key comes before that write or after the read.
//! If one side is excluded, the other follows. This continues until nothing new follows (Gibbons
//! and Korach, "Testing Shared Memories", 1997, §5, have the rules). A cycle refutes the history.
//! Otherwise, `sequential` searches the orders that remain. No write comes between the two parts of
//! a cas.
//!
//! For example, a session writes 1 and then 2, and another reads 1. The write of 2 cannot come
//! before the write of 1, so it comes after the read.
//!
//! A *node* here is a read or a write, as a vertex of the graph of ordering constraints. A cas has
//! two nodes: its read and its write. A read's *source* is the write that it returned.

use super::causal::{causal_order, precedes};
use super::clocks::Clocks;
use super::graph::{OpGraph, Reason};
use super::reads_from::{KeyPositions, NodeKind, ReadsFrom};
use super::sessions::{EarlyExit, SeenVia, last_seen};
use crate::linearizability::budget::Budget;

/// Applies the rules until they add no edge, and returns the vector clocks of the resulting order.
pub(super) fn saturate(sources: &ReadsFrom, budget: &Budget<'_>) -> Result<Clocks, EarlyExit> {
    // `places` lists, for each key and session, the positions of the session's writes to the key.
    let places = KeyPositions::new(sources, &|node| SeenVia::Writes.includes(node));
    let mut graph = causal_order(sources);
    add_initial(sources, &places, &mut graph);
    loop {
        // Compute the vector clocks of the order so far. Every node counts, reads and writes alike.
        let clocks = Clocks::new(sources, &graph, &|_| true, budget)?;
        let known = graph.edges.len();
        for (read, source) in sources.reads() {
            if !budget.allows_move(|| clocks.bytes()) {
                return Err(EarlyExit::Limit);
            }
            let Some(source) = source else { continue };
            // A write that precedes the read must precede the read's source.
            for write in last_seen(sources, &clocks, &places, read) {
                if write != source {
                    let why = Reason::Seen(read);
                    add(sources, &clocks, &mut graph, write, source, why);
                }
            }
            // A write that follows the source must follow the read.
            for write in first_after(sources, &clocks, &places, source) {
                let why = Reason::Overwritten(source);
                add(sources, &clocks, &mut graph, read, write, why);
            }
        }
        if graph.edges.len() == known {
            return Ok(clocks);
        }
    }
}

/// Orders each read of the initial value before all writes to its key.
fn add_initial(sources: &ReadsFrom, places: &KeyPositions, graph: &mut OpGraph) {
    for (read, source) in sources.reads() {
        if source.is_some() {
            continue;
        }
        for (session, places) in places.of_key(sources.node(read).key) {
            // An edge to the session's first write is enough, because the later writes follow that
            // one.
            let write = sources.sessions[session as usize].start + places[0];
            if !is_same_op(sources, read, write) {
                let (from, to) = (last_of(sources, read), first_of(sources, write));
                graph.add(from, to, Reason::Initial);
            }
        }
    }
}

/// Orders the whole operation of `from` before that of `to`, unless the order is already known.
fn add(sources: &ReadsFrom, clocks: &Clocks, graph: &mut OpGraph, from: u32, to: u32, why: Reason) {
    if is_same_op(sources, from, to) {
        return;
    }
    let (from, to) = (last_of(sources, from), first_of(sources, to));
    if !precedes(sources, clocks, from, to) {
        graph.add(from, to, why);
    }
}

/// Returns each session's first write that follows `write` and has the same key.
fn first_after(
    sources: &ReadsFrom,
    clocks: &Clocks,
    places: &KeyPositions,
    write: u32,
) -> impl Iterator<Item = u32> {
    let of_key = places.of_key(sources.node(write).key);
    of_key.filter_map(move |(session, places)| {
        let start = sources.sessions[session as usize].start;
        let count =
            places.partition_point(|&place| !precedes(sources, clocks, write, start + place));
        places.get(count).map(|place| start + place)
    })
}

fn is_same_op(sources: &ReadsFrom, one: u32, other: u32) -> bool {
    sources.node(one).op == sources.node(other).op
}

/// Returns the last node of an operation: for the read of a cas, its write; otherwise, the node
/// itself.
fn last_of(sources: &ReadsFrom, node: u32) -> u32 {
    let next = sources.nodes.get(node as usize + 1);
    let has_next = next.is_some_and(|next| next.op == sources.node(node).op);
    node + u32::from(has_next)
}

/// Returns the first node of an operation: for the write of a cas, its read; otherwise, the node
/// itself.
pub(super) fn first_of(sources: &ReadsFrom, node: u32) -> u32 {
    let is_cas = node > 0
        && sources.node(node).kind == NodeKind::Write
        && is_same_op(sources, node - 1, node);
    node - u32::from(is_cas)
}
