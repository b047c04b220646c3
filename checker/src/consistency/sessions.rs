//! The session guarantees (Terry et al., "Session Guarantees for Weakly Consistent Replicated
//! Data", 1994). A *session* is the operations of one client, in order.
//!
//! The paper defines them by the writes that a server has when it responds, and by the order in
//! which servers apply them. A history contains only values, so this file follows Viotti and
//! Vukolić ("Consistency in Non-Transactional Distributed Storage Systems", 2016, §3): **there must
//! be a single total order of all writes, and for each read a set of writes that it sees**. The
//! read returns the last write to its key in this set, or the initial value. Also:
//!
//! - read-your-writes: a read sees the earlier writes of its session;
//! - monotonic-reads: a read sees everything that earlier reads of its session saw;
//! - monotonic-writes: the order contains the writes of a session in their order, and a read that
//!   sees one of them sees the earlier ones;
//! - writes-follow-reads: if a session reads and later writes, the order has that write after all
//!   writes that the read saw, and any read that sees that write sees those, too.
//!
//! In all four, the order contains the writes of a session to the same key in their order.
//! Otherwise, a client that wrote 1 and then 2 could read 1 and still satisfy read-your-writes, and
//! a client that read 2 and then 1 would satisfy monotonic-reads.
//!
//! Here, monotonic-writes and writes-follow-reads also include monotonic-reads, as for a client
//! that stays with one server. Otherwise no history could break them. Take this history:
//!
//! ```text
//! session 1: write x=1, write y=1
//! session 2: read y=1, read x=nil
//! ```
//!
//! Monotonic-writes demands that the read of y also sees `x=1`. That read reveals nothing about x,
//! so it cannot disprove this. The violation shows only if the read of x must see at least as much.
//!
//! All four together are `causal-convergence`.
//!
//! # The checks
//!
//! If values are distinct, each read has a known *source*: the write that it returned, or `None`
//! for the initial value. Each guarantee can then be decided exactly, with a graph of "comes
//! before". Its *nodes* are the reads and writes, and a cas has one of each. `ReadsFrom` has the
//! nodes with their sources, and numbers those of each session consecutively.
//!
//! 1. Add the guarantee's own edges: within sessions, and from sources to their reads.
//! 2. Find the minimal set of writes that each read must see. The source is the last of those to
//!    the read's key, so add an edge to it from the others, with the label `Reason::Seen(read)`.
//! 3. Add the order of each session's writes to each key.
//! 4. The total order of the writes exists exactly if the graph has no cycle.
//!
//! In step 2, a read of the initial value that must see a write to its key is a violation even
//! without a cycle. For example, this history violates read-your-writes, and keeps the other three
//! guarantees:
//!
//! ```text
//! session 1: write x=1, read x=nil
//! ```

use rustc_hash::FxHashMap;

use super::clocks::Clocks;
use super::graph::{OpGraph, Reason};
use super::reads_from::{KeyPositions, NodeKind, OpNode, ReadsFrom};
use crate::linearizability::budget::Budget;

/// A violation, with the graph that proves it. The checks of the other consistency models share
/// this type, and the functions below that are `pub(super)`.
pub(super) enum Pattern {
    /// A cycle, as a list of the graph's edges.
    Cycle(OpGraph, Vec<u32>),
    /// A write, and a later read that returned the initial value of its key, in that order.
    Initial(OpGraph, u32, u32),
    /// A write, a later one, and a read after both that returned the first. Only `causal` reports
    /// this.
    Overwritten(OpGraph, [u32; 3]),
}

/// The reason why a check ends before it has proved its property.
pub(super) enum EarlyExit {
    /// The check ran out of time or memory.
    Limit,
    /// The history violates the property.
    Broken(Pattern),
}

pub(super) type PatternResult = Result<(), EarlyExit>;

/// Says which writes a read must see, given the nodes that come before it in the graph.
///
/// `check_arbitration` represents those nodes by a vector clock, which says "the first three of
/// session 1, and the first five of session 2". That is only true if a node in the set implies the
/// earlier ones of its session. The graph of monotonic-writes chains each session's writes, so its
/// clocks count writes. The graph of writes-follow-reads chains only the reads, so its clocks count
/// reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SeenVia {
    /// The writes among those nodes.
    Writes,
    /// The sources of the reads among those nodes.
    Reads,
}

impl SeenVia {
    /// Returns whether the vector clocks count this node.
    pub(super) fn includes(self, node: &OpNode) -> bool {
        match self {
            SeenVia::Writes => node.kind == NodeKind::Write,
            SeenVia::Reads => node.kind != NodeKind::Write,
        }
    }
}

/// Checks that successive reads of a key in a session agree with one order of the writes.
pub(super) fn monotonic_reads(sources: &ReadsFrom) -> PatternResult {
    let mut graph = read_from(sources);
    // The edges of step 2: a write that was seen, a later read's source, and that read.
    let mut seen_edges = Vec::new();
    for session in &sources.sessions {
        let mut last_read_of_key: FxHashMap<u32, u32> = FxHashMap::default();
        for read in session.clone() {
            let OpNode { key, kind, .. } = sources.node(read);
            let NodeKind::Read(source) = kind else {
                continue;
            };
            let Some(previous_read) = last_read_of_key.insert(key, read) else {
                continue;
            };
            graph.add(previous_read, read, Reason::Session);

            let NodeKind::Read(Some(write)) = sources.node(previous_read).kind else {
                continue;
            };
            // The session has already seen `write`, so this read must return it or a later write.
            match source {
                None => return Err(EarlyExit::Broken(Pattern::Initial(graph, write, read))),
                Some(source) if source != write => seen_edges.push((write, source, read)),
                Some(_) => {}
            }
        }
    }

    for (write, source, read) in seen_edges {
        graph.add(write, source, Reason::Seen(read));
    }
    add_own_writes(sources, &mut graph);
    order_or_cycle(&graph).map(drop)
}

/// Checks that no read returns a write that comes before an earlier write of its session.
pub(super) fn read_your_writes(sources: &ReadsFrom) -> PatternResult {
    // This guarantee concerns only a session's own writes. Reading a write obliges the session to
    // nothing, so the graph starts without edges from writes to their reads.
    let mut graph = OpGraph::new(sources.nodes.len());
    // A read's source must follow all other writes that its session has made to the key so far.
    for session in &sources.sessions {
        let mut by_key: FxHashMap<u32, Vec<OwnWrite>> = FxHashMap::default();
        for number in session.clone() {
            let OpNode { key, kind, .. } = sources.node(number);
            let own = by_key.entry(key).or_default();
            let NodeKind::Read(source) = kind else {
                own.push(OwnWrite::add(&mut graph, number, own.last()));
                continue;
            };
            let Some(last) = own.last() else { continue };

            graph.add(last.so_far, number, Reason::Session);
            let Some(source) = source else {
                return Err(EarlyExit::Broken(Pattern::Initial(
                    graph, last.node, number,
                )));
            };
            for from in all_except(own, source) {
                graph.add(from, source, Reason::Seen(number));
            }
        }
    }

    add_own_writes(sources, &mut graph);
    order_or_cycle(&graph).map(drop)
}

/// One of a session's writes to a key.
struct OwnWrite {
    node: u32,
    /// An auxiliary vertex that follows this write and the session's earlier writes to the key. A
    /// read needs an edge from each of them, and one edge from this vertex represents them all.
    so_far: u32,
}

impl OwnWrite {
    fn add(graph: &mut OpGraph, node: u32, previous: Option<&OwnWrite>) -> Self {
        let so_far = graph.add_vertex();
        graph.add(node, so_far, Reason::Session);
        if let Some(previous) = previous {
            graph.add(previous.so_far, so_far, Reason::Session);
        }
        OwnWrite { node, so_far }
    }
}

/// Returns the vertices that represent all of a session's writes to a key except `source`. One
/// auxiliary vertex stands for the writes before `source`. The later writes are listed one by one,
/// because their auxiliary vertices include `source`.
fn all_except(own: &[OwnWrite], source: u32) -> impl Iterator<Item = u32> {
    let (earlier, later) = match own.iter().rposition(|write| write.node == source) {
        Some(place) => (&own[..place], &own[place + 1..]),
        None => (own, &[][..]),
    };
    let earlier = earlier.last().map(|write| write.so_far);
    later.iter().map(|write| write.node).chain(earlier)
}

/// Checks that a session that has seen a write also sees the earlier writes of that write's
/// session.
pub(super) fn monotonic_writes(sources: &ReadsFrom, budget: &Budget<'_>) -> PatternResult {
    let mut graph = read_from(sources);
    // Chain each session's writes, and separately its reads.
    add_session_order(sources, &mut graph, |node| {
        Some(u32::from(node.kind == NodeKind::Write))
    });
    check_arbitration(sources, graph, SeenVia::Writes, budget)
}

/// Checks that a session that has seen a write also sees everything that the writer had read.
pub(super) fn writes_follow_reads(sources: &ReadsFrom, budget: &Budget<'_>) -> PatternResult {
    let mut graph = read_from(sources);
    // Order each operation after the latest read of its session.
    for session in &sources.sessions {
        let mut last_read = None;
        for number in session.clone() {
            if let Some(read) = last_read {
                graph.add(read, number, Reason::Session);
            }
            if sources.node(number).kind != NodeKind::Write {
                last_read = Some(number);
            }
        }
    }
    check_arbitration(sources, graph, SeenVia::Reads, budget)
}

/// Builds the graph in which each write comes before its reads.
pub(super) fn read_from(sources: &ReadsFrom) -> OpGraph {
    let mut graph = OpGraph::new(sources.nodes.len());
    for (read, source) in sources.reads() {
        if let Some(write) = source {
            graph.add(write, read, Reason::ReadFrom);
        }
    }
    graph
}

/// Takes steps 2 to 4: checks that a single order of writes, which Viotti and Vukolić call the
/// *arbitration*, explains all reads. The nodes before a read in `graph` determine the writes that
/// it must see, as `seen_via` says.
pub(super) fn check_arbitration(
    sources: &ReadsFrom,
    mut graph: OpGraph,
    seen_via: SeenVia,
    budget: &Budget<'_>,
) -> PatternResult {
    // A node's vector clock counts, for each session, the nodes of the kind `seen_via` that precede
    // it in `graph`. `places` indexes the same nodes by key.
    let clocks = Clocks::new(sources, &graph, &|node| seen_via.includes(node), budget)?;
    let places = KeyPositions::new(sources, &|node| seen_via.includes(node));
    for (read, source) in sources.reads() {
        if !budget.allows_move(|| clocks.bytes()) {
            return Err(EarlyExit::Limit);
        }
        // The source must be the last visible write to the key, so it follows all the others.
        for write in last_seen(sources, &clocks, &places, read) {
            match source {
                None => return Err(EarlyExit::Broken(Pattern::Initial(graph, write, read))),
                Some(source) if source != write => graph.add(write, source, Reason::Seen(read)),
                Some(_) => {}
            }
        }
    }

    add_own_writes(sources, &mut graph);
    order_or_cycle(&graph).map(drop)
}

/// Adds the order of each session's writes to each key. This order does not make a write visible,
/// so call this function after everything that derives visibility from the graph.
fn add_own_writes(sources: &ReadsFrom, graph: &mut OpGraph) {
    add_session_order(sources, graph, |node| {
        (node.kind == NodeKind::Write).then_some(node.key)
    });
}

/// Chains the nodes of each session that are in the same `group`. Skips the nodes without a group.
fn add_session_order(sources: &ReadsFrom, graph: &mut OpGraph, group: fn(OpNode) -> Option<u32>) {
    for session in &sources.sessions {
        let mut last_of_group: FxHashMap<u32, u32> = FxHashMap::default();
        for number in session.clone() {
            let own_group = group(sources.node(number));
            if let Some(previous) = own_group.and_then(|it| last_of_group.insert(it, number)) {
                graph.add(previous, number, Reason::Session);
            }
        }
    }
}

/// Returns, for each session, the last write to the key of `read` that `read` must see. The
/// session's earlier ones need no edge, because the graph gets edges that put them before the last.
/// A *place* is the position of a node in its session.
pub(super) fn last_seen(
    sources: &ReadsFrom,
    clocks: &Clocks,
    places: &KeyPositions,
    read: u32,
) -> impl Iterator<Item = u32> {
    let clock = clocks.before(read);
    let of_key = places.of_key(sources.node(read).key);
    of_key.filter_map(move |(session, places_of_key)| {
        let preceding = places_of_key.partition_point(|&place| place < clock[session as usize]);
        let place = places_of_key[preceding.checked_sub(1)?];
        let number = sources.sessions[session as usize].start + place;
        // If `places` indexes reads, the visible write is the one that the indexed read returned.
        match sources.node(number).kind {
            NodeKind::Write => Some(number),
            NodeKind::Read(source) => source,
        }
    })
}

/// Sorts the graph topologically, and reports a cycle as a violation.
pub(super) fn order_or_cycle(graph: &OpGraph) -> Result<Vec<u32>, EarlyExit> {
    let broken = |cycle| EarlyExit::Broken(Pattern::Cycle(graph.clone(), cycle));
    graph.toposort().map_err(broken)
}
