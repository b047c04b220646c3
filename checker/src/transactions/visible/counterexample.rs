//! Turns a violation of visibility into a counterexample, which is a cycle of dependencies.
//!
//! There are two kinds of violations:
//!
//! - A read returned a version that is certainly older than a visible write. The cycle has a
//!   read-write edge from the reader to the writer, and the path that makes the writer visible.
//! - The *implied* edges close a cycle. If a read of a register did not return a visible write,
//!   that write must be older than the version that was read, which implies a write-write edge.
//!
//! A `MissedWrite` names such a read and write by their *places*: their indices among the
//! micro-operations of the history.

use super::{MissedWrite, VisibilityCheck};
use crate::transactions::analysis::LevelResult;
use crate::transactions::anomaly::Evidence;
use crate::transactions::cycles::{self, extra_edges};
use crate::transactions::explain;
use crate::transactions::graph::{Edge, EdgeSink, NOWHERE, RW, TxnGraph, WR, WW};
use crate::transactions::versions::show_write;

impl VisibilityCheck<'_, '_> {
    /// Explains the cycle that a reader closes with the visible writer that it missed.
    pub(super) fn explain_missed(&self, missed: MissedWrite) -> LevelResult {
        let graph = self.graph(Some(missed));
        // `front` and `back` are the places at the source and the target of an edge.
        let is_missed_edge =
            |edge: &Edge| (edge.kind, edge.front, edge.back) == (RW, missed.read, missed.write);
        let missed_edge = graph.edges.iter().position(is_missed_edge);
        let kinds_back = WR | extra_edges(self.level.keeps_to);
        match missed_edge.and_then(|at| cycles::shortest_through(&graph, at as u32, kinds_back)) {
            Some(cycle) => {
                LevelResult::Broken(explain::evidence(self.versions.all, &graph, &cycle))
            }
            None => LevelResult::Open(None),
        }
    }

    /// Explains the cycle that the implied edges close with the known ones.
    pub(super) fn explain_cycle(&self) -> LevelResult {
        let graph = self.graph(None);
        let along = WW | WR | extra_edges(self.level.keeps_to);
        let Some(edges) = cycles::shortest(&graph, &graph.components(along), along, WW) else {
            return LevelResult::Open(None);
        };
        let mut evidence = explain::evidence(self.versions.all, &graph, &edges);
        for edge in edges.iter().map(|&at| graph.edges[at as usize]) {
            if edge.kind == WW
                && let Some(missed) = self.implied_edges.get(&(edge.from, edge.to))
            {
                self.explain_edge(*missed, &mut evidence);
            }
        }
        LevelResult::Broken(evidence)
    }

    /// Adds a sentence that says why one transaction wrote a register before another.
    fn explain_edge(&self, missed: MissedWrite, evidence: &mut Evidence) {
        let all = self.versions.all;
        let [reader, writer] =
            [missed.read, missed.write].map(|place| evidence.label(all.txn_of(place)));
        let name = all.name(all.micros[missed.write as usize].key);
        let value = show_write(all, missed.write);
        evidence.why.push(format!(
            "T{reader} had to see T{writer}, which wrote {value} to key {name}, and read a newer value"
        ));
    }

    /// Builds the dependency graph with the implied edges, and with a read-write edge for
    /// `missed`.
    fn graph(&self, missed: Option<MissedWrite>) -> TxnGraph {
        let (versions, all) = (self.versions, self.versions.all);
        let mut implied_edges: Vec<_> = self.implied_edges.iter().collect();
        implied_edges.sort_unstable_by_key(|(ends, _)| **ends);
        EdgeSink::graph(all.txns.len(), &|sink| {
            versions.relate_all(self.level.keeps_to, sink);
            for &(&(earlier, later), missed) in &implied_edges {
                let later_write =
                    versions.final_write(all.micros[missed.write as usize].key, later);
                let place =
                    later_write.map_or(NOWHERE, |write| versions.writes[write as usize].place);
                sink.add(WW, (earlier, missed.write), (later, place));
            }
            if let Some(MissedWrite { read, write }) = missed {
                sink.add(RW, (all.txn_of(read), read), (all.txn_of(write), write));
            }
        })
    }
}
