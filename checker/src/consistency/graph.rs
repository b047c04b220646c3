//! A graph of ordering constraints between operations. Each edge has a reason why its first
//! operation must precede its second.
//!
//! Edges are added in the order of their discovery. Each is justified by its reason and by earlier
//! edges, so a cycle can be explained by facts from the history.

use crate::digraph::{self, Digraph};

/// The reason why the first operation of an edge must precede the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The two operations are in this order in their session.
    Session,
    /// The second operation is a read that returned the first, a write.
    ReadFrom,
    /// Both operations write the same key. The given read comes after the first write, and returned
    /// the second.
    Seen(u32),
    /// The first operation read the given write, which precedes the second operation, a write to
    /// the same key.
    Overwritten(u32),
    /// The first operation read the initial value, and the second wrote the key.
    Initial,
}

pub(super) type OpEdge = digraph::LabeledEdge<Reason>;

/// The graph of constraints. Its vertices are the reads and writes, called *nodes*, and some
/// auxiliary vertices. An auxiliary vertex follows a group of nodes, so that one edge from it can
/// replace an edge from each of them. That outgoing edge carries the reason.
pub(super) type OpGraph = Digraph<Reason>;
