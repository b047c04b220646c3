//! The dependency graph: an edge says that one transaction must precede another.
//!
//! If many transactions must each precede many others, their edges meet in a *junction*, a vertex
//! that is not a transaction. For example, 100 readers that missed 100 appends need 200 edges, not
//! 10,000.
//!
//! Junctions have two uses:
//!
//! - Real time. Consecutive completions lead to one junction. That leads to the transactions that
//!   begin next, and to the next junction.
//! - Versions of unknown order. Reads of a list show the order of its appends, but only up to the
//!   last one that was read. The others come later, in any order. So the writer and the readers of
//!   that last version lead to a junction, which leads to all later writers.
//!
//! The graph has two forms. `TxnGraph` knows which read or write causes each edge, and can explain
//! a cycle. Its *outline*, of the type `BareGraph`, lacks that, and is enough to detect one.
//!
//! | item | does |
//! |---|---|
//! | `EdgeSink` | builds either form, from a function `relate` that adds the edges |
//! | `relate_by_time` | adds the real-time edges |
//! | `stable_order` | sorts the vertices topologically |
//! | `find_sccs` | finds the strongly connected components, along the edges that a `WalkRule` allows |

use std::ops::Range;

use tribunal_histories::transactions::Transactions;

use super::versions::TxnOp;
use crate::sort::bucket_sort;

/// A set of kinds of edges, with one bit for each kind.
pub(super) type EdgeMask = u8;
/// Write-write: one version directly follows another, or comes later.
pub(super) const WW: EdgeMask = 1;
/// Write-read: a version was read.
pub(super) const WR: EdgeMask = 2;
/// Read-write (anti-dependency): a version was read, and a later one written.
pub(super) const RW: EdgeMask = 4;
/// Real time: one transaction completed before the other began.
pub(super) const RT: EdgeMask = 8;
/// Onward: an edge that leaves a junction of a key. It continues the edge before it, which may be
/// write-write or read-write. Only real-time edges enter a junction of real time, so those that
/// leave it are simply `RT`.
pub(super) const ON: EdgeMask = 16;
/// Session order: the second transaction is its client's next after the first.
pub(super) const SO: EdgeMask = 32;
/// The write-write edge of an update. If T1 read a version and then wrote the key, its write
/// directly follows that version, and so precedes all other later writes. That is true only if no
/// update is lost. So these edges count only at the isolation levels that forbid lost updates.
pub(super) const UW: EdgeMask = 64;

/// The placeholder for the micro-operation of an edge's end that has none.
pub(super) const NOWHERE: u32 = u32::MAX;

/// An edge of the graph: the vertex `from` must precede the vertex `to`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: u32,
    pub(super) to: u32,
    pub(super) kind: EdgeMask,
    /// The micro-operation (a read or a write) of `from` that causes the edge.
    pub(super) front: u32,
    /// The micro-operation of `to` that causes the edge.
    pub(super) back: u32,
}

impl Edge {
    /// An edge between two micro-operations, each with its transaction.
    pub(super) fn new(kind: EdgeMask, (from, front): TxnOp, (to, back): TxnOp) -> Edge {
        Edge {
            from,
            to,
            kind,
            front,
            back,
        }
    }
}

/// The dependency graph. Its vertices are the transactions, by number, and then the junctions.
#[derive(Clone)]
pub(super) struct TxnGraph {
    /// The number of transactions.
    pub(super) transactions: u32,
    /// The edges, sorted by the vertex at which they begin.
    pub(super) edges: Vec<Edge>,
    /// By vertex, the position of its first edge in `edges`.
    begins: Vec<u32>,
}

impl TxnGraph {
    /// Builds a graph from its edges. Edges that begin at the same vertex keep their order.
    pub(super) fn new(transactions: u32, vertices: u32, edges: Vec<Edge>) -> Self {
        let (begins, edges) = bucket_sort(vertices as usize, edges.iter().map(|it| (it.from, *it)));
        TxnGraph {
            transactions,
            edges,
            begins,
        }
    }

    pub(super) fn vertices(&self) -> u32 {
        self.begins.len() as u32 - 1
    }

    /// Returns the positions in `edges` of the edges that leave a vertex.
    pub(super) fn edges_from(&self, vertex: u32) -> Range<u32> {
        self.begins[vertex as usize]..self.begins[vertex as usize + 1]
    }

    pub(super) fn outline(&self) -> BareGraph {
        let links = self.edges.iter().map(|it| pack_link(it.to, it.kind));
        BareGraph {
            begins: self.begins.clone(),
            links: links.collect(),
        }
    }

    pub(super) fn is_transaction(&self, vertex: u32) -> bool {
        vertex < self.transactions
    }

    /// The strongly connected components of the graph of these kinds of edges.
    pub(super) fn components(&self, kinds: EdgeMask) -> SccMap {
        find_sccs(&self.outline(), &WalkRule::along(kinds))
    }
}

/// The *outline* of a graph: its edges without their micro-operations. It is a fifth of the size,
/// and is enough to see whether there is a cycle.
pub(super) struct BareGraph {
    /// By vertex, the position of its first edge in `links`.
    begins: Vec<u32>,
    /// The edges, each packed into a *link*: its target vertex, with the number of its kind's bit
    /// in the top three bits.
    links: Vec<u32>,
}

/// The number of low bits of a link that hold its target vertex.
const TO_BITS: u32 = 29;

const fn pack_link(to: u32, kind: EdgeMask) -> u32 {
    to | kind.trailing_zeros() << TO_BITS
}

impl BareGraph {
    pub(super) fn vertices(&self) -> u32 {
        self.begins.len() as u32 - 1
    }

    /// Returns the positions in `links` of the edges that leave a vertex.
    #[inline]
    pub(super) fn edges_from(&self, vertex: u32) -> Range<u32> {
        self.begins[vertex as usize]..self.begins[vertex as usize + 1]
    }

    /// Returns the target and the kind of the edge at a position.
    #[inline]
    pub(super) fn link(&self, at: u32) -> (u32, EdgeMask) {
        let link = self.links[at as usize];
        (link & ((1 << TO_BITS) - 1), 1 << (link >> TO_BITS))
    }
}

/// Sorts the vertices topologically along the edges of the kinds `along`, and otherwise as in
/// `txns`. Junctions come as early as they can. Cycles are left out, with all vertices that follow
/// them. The first graph must have all vertices.
///
/// The edges of all `graphs` count, so a caller can add inferred edges without copying the known
/// ones.
pub(super) fn stable_order(txns: &[u32], graphs: &[&BareGraph], along: EdgeMask) -> Vec<u32> {
    let successors = |vertex: u32| {
        let graphs = graphs.iter().filter(move |graph| vertex < graph.vertices());
        let links = graphs.flat_map(move |graph| graph.edges_from(vertex).map(|at| graph.link(at)));
        links.filter_map(move |(to, kind)| (kind & along != 0).then_some(to))
    };
    let vertices = graphs[0].vertices();
    // By vertex, the number of predecessors that are not placed yet.
    let mut waits_for = vec![0_u32; vertices as usize];
    for to in (0..vertices).flat_map(successors) {
        waits_for[to as usize] += 1;
    }

    // The vertices become *due* one by one: first the junctions, and then `txns`. A vertex is
    // placed once it is due and all its predecessors are placed.
    let mut order = Vec::with_capacity(waits_for.len());
    let mut is_due = vec![false; waits_for.len()];
    let mut ready = Vec::new();
    let junctions = txns.len() as u32..vertices;
    for vertex in junctions.chain(txns.iter().copied()) {
        is_due[vertex as usize] = true;
        if waits_for[vertex as usize] == 0 {
            ready.push(vertex);
        }
        while let Some(vertex) = ready.pop() {
            order.push(vertex);
            for to in successors(vertex) {
                waits_for[to as usize] -= 1;
                if waits_for[to as usize] == 0 && is_due[to as usize] {
                    ready.push(to);
                }
            }
        }
    }
    order
}

/// Inverts an order: returns the position of each vertex in it.
pub(super) fn positions(order: &[u32], vertices: usize) -> Vec<u32> {
    let mut positions = vec![0; vertices];
    for (place, &vertex) in (0..).zip(order) {
        positions[vertex as usize] = place;
    }
    positions
}

/// A small automaton that says which edges may follow which on a path, called a *walk*. Isolation
/// levels use it to describe the cycles that they forbid, such as those without two read-write
/// edges in a row. A walk is in one of at most two states, and each kind of edge either leads to a
/// state or is not allowed.
pub(super) struct WalkRule {
    pub(super) states: u32,
    /// The next state, by the current state and by the number of the edge's kind.
    next: [[u8; 8]; 2],
}

/// The entry of `next` for an edge that may not be taken.
const CLOSED: u8 = u8::MAX;

impl WalkRule {
    /// Creates a rule that allows all edges of these kinds, in any order.
    pub(super) fn along(kinds: EdgeMask) -> WalkRule {
        WalkRule::new(1, |_, kind| (kind & kinds != 0).then_some(0))
    }

    /// Creates a rule from its transition function. `next` returns `None` for an edge that may not
    /// be taken.
    pub(super) fn new(states: u32, next: impl Fn(u8, EdgeMask) -> Option<u8>) -> WalkRule {
        let mut walk = WalkRule {
            states,
            next: [[CLOSED; 8]; 2],
        };
        for state in 0..states as u8 {
            for (number, after) in walk.next[state as usize].iter_mut().enumerate() {
                *after = next(state, 1 << number).unwrap_or(CLOSED);
            }
        }
        walk
    }

    /// The state after an edge, if it may be taken.
    #[inline]
    pub(super) fn after(&self, state: u32, kind: EdgeMask) -> Option<u32> {
        let next = self.next[state as usize][kind.trailing_zeros() as usize & 7];
        (next != CLOSED).then_some(u32::from(next))
    }
}

/// The strongly connected component (SCC) of each vertex.
pub(super) struct SccMap {
    component_of: Vec<u32>,
    count: u32,
    pub(super) has_cycle: bool,
}

impl SccMap {
    pub(super) fn same_scc(&self, one: u32, other: u32) -> bool {
        self.component_of[one as usize] == self.component_of[other as usize]
    }
}

/// Finds the strongly connected component of each vertex in each state of `walk`, and whether any
/// component has more than one member. This is Tarjan 1972, without recursion: a history can be one
/// long cycle.
pub(super) fn find_sccs(graph: &BareGraph, walk: &WalkRule) -> SccMap {
    let nodes = graph.vertices() * walk.states;
    let mut tarjan = Tarjan {
        graph,
        walk,
        low: vec![UNSEEN; nodes as usize],
        visits: 0,
        open: Vec::new(),
        path: Vec::new(),
        found: SccMap {
            component_of: vec![UNSEEN; nodes as usize],
            count: 0,
            has_cycle: false,
        },
    };
    for root in 0..nodes {
        if tarjan.low[root as usize] != UNSEEN {
            continue;
        }
        // A shortcut: in a graph that keeps only its cycles, most vertices have no edge.
        if graph.edges_from(root / walk.states).is_empty() {
            tarjan.add_singleton(root);
        } else {
            tarjan.visit(root);
        }
    }
    tarjan.found
}

/// The low-link of a node that is not visited yet, and the component of a node that has none yet.
const UNSEEN: u32 = u32::MAX;

/// The state of Tarjan's algorithm. It runs on the product of the graph and the `WalkRule`. A
/// *node* of that product is a vertex in one state of the walk, and has the number
/// `vertex * states + state`. With only one state, nodes and vertices are the same.
struct Tarjan<'a> {
    graph: &'a BareGraph,
    walk: &'a WalkRule,
    /// By node, its low-link: the earliest visit among the nodes known to be in its component.
    low: Vec<u32>,
    /// The number of nodes that were visited so far.
    visits: u32,
    /// The visited nodes whose component is not known yet.
    open: Vec<u32>,
    /// The depth-first path to the current node.
    path: Vec<Frame>,
    found: SccMap,
}

/// A node on the depth-first path.
struct Frame {
    node: u32,
    /// The positions of the node's edges that were not followed yet.
    edges: Range<u32>,
    /// The number of the node's visit.
    visit: u32,
}

impl Tarjan<'_> {
    /// Finds the components of all nodes that `root` reaches.
    fn visit(&mut self, root: u32) {
        let states = self.walk.states;
        self.enter(root);
        while let Some(frame) = self.path.last_mut() {
            let (node, visit) = (frame.node, frame.visit);
            let Some(edge) = frame.edges.next() else {
                self.path.pop();
                self.leave(node, visit);
                continue;
            };
            let (vertex, kind) = self.graph.link(edge);
            let Some(state) = self.walk.after(node % states, kind) else {
                continue;
            };
            let to = vertex * states + state;
            let low = self.low[to as usize];
            if low == UNSEEN {
                self.enter(to);
            } else if self.found.component_of[to as usize] == UNSEEN {
                // `to` was visited but has no component yet, so it is in the same one as `node`.
                let own_low = &mut self.low[node as usize];
                *own_low = low.min(*own_low);
            }
        }
    }

    /// Makes a node without edges a component of its own.
    fn add_singleton(&mut self, node: u32) {
        self.low[node as usize] = self.visits;
        self.visits += 1;
        self.found.component_of[node as usize] = self.found.count;
        self.found.count += 1;
    }

    fn enter(&mut self, node: u32) {
        let edges = self.graph.edges_from(node / self.walk.states);
        let visit = self.visits;
        self.low[node as usize] = visit;
        self.open.push(node);
        self.path.push(Frame { node, edges, visit });
        self.visits += 1;
    }

    /// Passes a finished node's low-link to its parent, and closes its component if it is complete.
    fn leave(&mut self, node: u32, visit: u32) {
        let low = self.low[node as usize];
        if let Some(parent) = self.path.last() {
            let parent_low = &mut self.low[parent.node as usize];
            *parent_low = low.min(*parent_low);
        }
        // Only the first node that was visited in a component closes it.
        if low < visit {
            return;
        }
        let mut size = 0;
        while let Some(member) = self.open.pop() {
            self.found.component_of[member as usize] = self.found.count;
            size += 1;
            if member == node {
                break;
            }
        }
        self.found.count += 1;
        self.found.has_cycle |= size > 1;
    }
}

/// Collects edges to build a graph or an outline.
#[derive(Default)]
pub(super) struct EdgeSink {
    vertices: u32,
    is_outline: bool,
    /// If set, only the edges within one of these components are kept.
    sccs: Option<SccMap>,
    edges: Vec<Edge>,
    /// The edges of an outline, as `(source vertex, packed link)`. An outline leaves `edges` empty.
    links: Vec<(u32, u32)>,
}

impl EdgeSink {
    /// Builds the graph of the edges that `relate` adds.
    pub(super) fn graph(transactions: usize, relate: &dyn Fn(&mut EdgeSink)) -> TxnGraph {
        let built = EdgeSink::default().run(transactions, relate);
        TxnGraph::new(transactions as u32, built.vertices, built.edges)
    }

    /// Builds the graph of only those edges from `relate` that lie on a cycle. `outline` has all
    /// edges.
    pub(super) fn cyclic_graph(
        transactions: usize,
        outline: &BareGraph,
        relate: &dyn Fn(&mut EdgeSink),
    ) -> TxnGraph {
        let sink = EdgeSink {
            sccs: Some(find_sccs(outline, &WalkRule::along(EdgeMask::MAX))),
            ..EdgeSink::default()
        };
        let built = sink.run(transactions, relate);
        TxnGraph::new(transactions as u32, built.vertices, built.edges)
    }

    /// Builds the outline of the edges that `relate` adds.
    pub(super) fn outline(transactions: usize, relate: &dyn Fn(&mut EdgeSink)) -> BareGraph {
        let sink = EdgeSink {
            is_outline: true,
            ..EdgeSink::default()
        };
        let built = sink.run(transactions, relate);
        let (begins, links) = bucket_sort(built.vertices as usize, built.links.iter().copied());
        BareGraph { begins, links }
    }

    fn run(mut self, transactions: usize, relate: &dyn Fn(&mut EdgeSink)) -> EdgeSink {
        self.vertices = transactions as u32;
        relate(&mut self);
        self
    }

    /// Adds an edge between two micro-operations, each with its transaction.
    #[inline]
    pub(super) fn add(&mut self, kind: EdgeMask, source: TxnOp, target: TxnOp) {
        let ((from, _), (to, _)) = (source, target);
        // Drop an edge from a vertex to itself, and an edge between components.
        let is_apart = |sccs: &SccMap| !sccs.same_scc(from, to);
        if from == to || self.sccs.as_ref().is_some_and(is_apart) {
            return;
        }

        if self.is_outline {
            self.links.push((from, pack_link(to, kind)));
        } else {
            self.edges.push(Edge::new(kind, source, target));
        }
    }

    /// Adds a junction, and returns it as the end of an edge.
    pub(super) fn add_junction(&mut self) -> TxnOp {
        self.vertices += 1;
        (self.vertices - 1, NOWHERE)
    }
}

/// Adds the real-time edges: a transaction that completed before another began precedes it. Only
/// transactions that took effect count.
pub(super) fn relate_by_time(all: &Transactions, took_effect: &[bool], sink: &mut EdgeSink) {
    let took_effect = |number: &u32| took_effect[*number as usize];
    let numbers = (0..all.txns.len() as u32).filter(took_effect);
    // Only a transaction that certainly committed has a known end.
    let end_of = |number: u32| Some((super::commit_event(&all.txns[number as usize])?, number));
    let mut ends: Vec<(u64, u32)> = numbers.clone().filter_map(end_of).collect();
    ends.sort_unstable();
    let mut ends = ends.into_iter().peekable();

    // The latest junction, which all completions so far lead to.
    let mut latest_junction: Option<TxnOp> = None;
    // Transactions are numbered in the order of their invocations.
    for number in numbers {
        let invoked = all.txns[number as usize].invoked;
        // All completions since the previous invocation lead to one new junction.
        let mut new_junction: Option<TxnOp> = None;
        while let Some((_, completed_txn)) = ends.next_if(|&(end, _)| end < invoked) {
            let junction = new_junction.unwrap_or_else(|| sink.add_junction());
            // Chain the junctions, so that earlier completions also precede later invocations.
            if let (None, Some(previous)) = (new_junction, latest_junction) {
                sink.add(RT, previous, junction);
            }
            new_junction = Some(junction);
            sink.add(RT, (completed_txn, NOWHERE), junction);
        }
        latest_junction = new_junction.or(latest_junction);
        if let Some(junction) = latest_junction {
            sink.add(RT, junction, (number, NOWHERE));
        }
    }
}
