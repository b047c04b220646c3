//! Splits the transactions of a dependency graph into a few *chains*, in which each transaction
//! precedes the next. A vector clock then needs only one count for each chain.
//!
//! For example, the edges T1 → T2, T1 → T3 and T2 → T4 give the chains T1, T2, T4 and T3.
//!
//! Any such cover is correct, but fewer chains make smaller clocks. If `CHAINS_MAX` chains are not
//! enough, some transactions stay *uncovered*.

use super::{NONE, Vertex};
use crate::transactions::cycles::topo_ranks;
use crate::transactions::graph::{ON, SO, TxnGraph};
use crate::transactions::order::ALL;

/// The maximum number of chains. This bounds the memory: `ChainClocks` keeps two numbers for each
/// vertex and chain.
const CHAINS_MAX: usize = 64;

/// A vertex's chain, and its position in that chain.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChainPlace {
    pub(super) chain: u32,
    pub(super) position: u32,
}

/// The place of a vertex that is in no chain.
const UNCOVERED: ChainPlace = ChainPlace {
    chain: NONE,
    position: NONE,
};

/// Chains of transactions, in which each precedes the next.
pub(super) struct ChainCover {
    /// The number of chains.
    pub(super) count: u32,
    /// The place of each transaction's vertex.
    pub(super) places: Vec<ChainPlace>,
    /// True if every transaction is in a chain.
    pub(super) covers_all: bool,
}

impl ChainCover {
    /// Covers the transactions greedily: each extends a chain that ends with one of its
    /// predecessors. If that gives too many chains, falls back to `longest`.
    pub(super) fn new(graph: &TxnGraph) -> Self {
        // Sort the transactions topologically, along all kinds of edges.
        let ranks = topo_ranks(graph, ALL);
        let mut order: Vec<u32> = (0..graph.transactions).collect();
        order.sort_unstable_by_key(|&vertex| ranks[vertex as usize]);
        let predecessors = predecessors(graph);

        // The length of each chain so far.
        let mut lengths: Vec<u32> = Vec::new();
        let mut places = vec![UNCOVERED; order.len()];
        let mut ends_chain = vec![false; order.len()];
        for vertex in order {
            let candidates = predecessors[vertex as usize].iter();
            let preferred = candidates.filter(|&&(_, it)| ends_chain[it as usize]).max();
            let chain = match preferred {
                Some(&(_, previous)) => {
                    ends_chain[previous as usize] = false;
                    places[previous as usize].chain
                }
                None => {
                    lengths.push(0);
                    lengths.len() as u32 - 1
                }
            };
            let length = &mut lengths[chain as usize];
            places[vertex as usize] = ChainPlace {
                chain,
                position: *length,
            };
            *length += 1;
            ends_chain[vertex as usize] = true;
        }

        if lengths.len() <= CHAINS_MAX {
            return ChainCover {
                count: lengths.len() as u32,
                places,
                covers_all: true,
            };
        }
        ChainCover::longest(graph, &ranks)
    }

    /// Takes the longest chain among the uncovered transactions, `CHAINS_MAX` times. Its path may
    /// also pass through junctions and covered transactions, which do not count.
    fn longest(graph: &TxnGraph, ranks: &[u32]) -> Self {
        let mut order: Vec<u32> = (0..graph.vertices()).collect();
        order.sort_unstable_by_key(|&vertex| ranks[vertex as usize]);
        let mut places = vec![UNCOVERED; graph.transactions as usize];
        for chain in 0..CHAINS_MAX as u32 {
            // By vertex, the length of the longest chain up to the vertex, and the previous vertex
            // on that path.
            let mut best = vec![(0_u32, NONE); order.len()];
            let is_uncovered = |vertex: u32| places.get(vertex as usize) == Some(&UNCOVERED);
            for &vertex in &order {
                let (length, _) = &mut best[vertex as usize];
                *length += u32::from(is_uncovered(vertex));
                let length = *length;
                for at in graph.edges_from(vertex) {
                    let successor = graph.edges[at as usize].to as usize;
                    let (best_length, _) = best[successor];
                    if length > best_length {
                        best[successor] = (length, vertex);
                    }
                }
            }

            // Walk back from the end of the longest chain.
            let last = order.iter().max_by_key(|vertex| best[**vertex as usize].0);
            let mut next = last.copied();
            while let Some(vertex) = next {
                let (length, previous) = best[vertex as usize];
                if let Some(place) = places.get_mut(vertex as usize)
                    && *place == UNCOVERED
                {
                    let position = length - 1;
                    *place = ChainPlace { chain, position };
                }
                next = Some(previous).filter(|&previous| previous != NONE);
            }
        }
        ChainCover {
            count: CHAINS_MAX as u32,
            covers_all: !places.contains(&UNCOVERED),
            places,
        }
    }
}

/// The kinds of edges along which a chain can continue, from the least to the most preferred.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Preference {
    Other,
    /// The edge from the client's previous transaction.
    SessionOrder,
    /// An inferred edge, or the edge between the two halves of a transaction. Following the latter
    /// keeps both halves in one chain, where the rule against overlapping writers finds more.
    InferredOrOwnHalf,
}

/// Returns the direct predecessors of each transaction.
fn predecessors(graph: &TxnGraph) -> Vec<Vec<(Preference, Vertex)>> {
    let mut before = vec![Vec::new(); graph.transactions as usize];
    for edge in &graph.edges {
        if graph.is_transaction(edge.from) && graph.is_transaction(edge.to) {
            let preference = match edge.kind {
                ON => Preference::InferredOrOwnHalf,
                SO => Preference::SessionOrder,
                _ => Preference::Other,
            };
            before[edge.to as usize].push((preference, edge.from));
        }
    }
    before
}
