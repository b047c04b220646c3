//! A graph of operations that must come before others, with the reasons.
//!
//! Edges are added in the order of their discovery. Each is justified by its reason and by earlier
//! edges, so a cycle can be explained by facts from the history.

use crate::digraph::{self, Digraph};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The order of their session.
    Session,
    /// The second read returned the first write.
    ReadFrom,
    /// This read returned the second write, and comes after the first, which has the same key.
    Seen(u32),
    /// The first read returned this write, which comes before the second write to the same key.
    Overwritten(u32),
    /// The first read returned the initial value, and the second wrote the key.
    Initial,
}

pub(super) type OpEdge = digraph::LabeledEdge<Reason>;

/// The vertices are nodes, and additional ones between several nodes.
pub(super) type OpGraph = Digraph<Reason>;
