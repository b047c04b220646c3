//! Checks sequential consistency: a single order of all operations must respect every session, and
//! every read must return the last write before it (Lamport 1979).
//!
//! This is NP-complete, even for one key if values repeat (Gibbons and Korach 1997; Cantin, Lipasti
//! and Smith 2003). So everything that can be inferred is inferred first (`saturation`), which
//! decides a single key with distinct values. Then, `search` tries orders session by session.
//!
//! Saturation works on a graph whose *nodes* are the reads and writes; a cas has one of each.
//! `sources` has the nodes, and the write that each read returned. The result of saturation is a
//! vector clock for each node, which counts the nodes of each session that must precede it.
//!
//! For example, each read here must come before the other session's write, so there is no order.
//! Each key by itself has one.
//!
//! ```text
//! session 1: write x=1, read y=nil
//! session 2: write y=1, read x=nil
//! ```

use super::clocks::Clocks;
use super::operations::OpTable;
use super::reads_from::ReadsFrom;
use super::saturation::{first_of, saturate};
use super::search::{Precedence, SearchOp, StaleSearch, StaleStatus};
use super::{Finding, Property, with_sources};
use crate::linearizability::budget::Budget;

pub(super) fn check(history: &OpTable<'_>, property: Property, budget: &Budget<'_>) -> Finding {
    with_sources(history, property, &|sources| {
        let (clocks, ops) = (saturate(sources, budget)?, SearchOp::from_history(history));
        let sessions = SessionOrder::new(history, sources, &clocks);
        // The search for stale reads, with k = 1: every read must return the newest value.
        let mut search = StaleSearch::new(history, &ops, 1, Box::new(sessions));
        let scope = match property {
            Property::PerKeySequential => " of the key",
            _ => "",
        };
        Ok(match search.run(u64::MAX, clocks.bytes(), budget) {
            StaleStatus::Found(_) => Finding::Valid,
            StaleStatus::Refuted => Finding::Invalid(search.witness(property, scope)),
            StaleStatus::Paused => Finding::GaveUp,
        })
    })
}

pub(super) fn check_per_key(history: &OpTable<'_>, budget: &Budget<'_>) -> Finding {
    let property = Property::PerKeySequential;
    let mut found = Finding::Valid;
    for history in &history.by_key() {
        match check(history, property, budget) {
            Finding::Valid => {}
            Finding::Invalid(witness) => return Finding::Invalid(witness),
            // Carry on, because another key may still show a violation.
            gave_up => found = gave_up,
        }
    }
    found
}

/// The precedence rule of sequential consistency: the order of each session, and the constraints
/// that saturation has inferred.
struct SessionOrder<'a> {
    history: &'a OpTable<'a>,
    clocks: &'a Clocks,
    /// The first node of each operation; `None` if the operation has no node in the graph.
    nodes: Vec<Option<u32>>,
    /// Converts a clock entry to a number of operations: `counts[session][n]` operations cover the
    /// session's first `n` nodes.
    counts: Vec<Vec<u32>>,
    /// The number of placed operations in each session.
    positions: Vec<u32>,
}

impl<'a> SessionOrder<'a> {
    fn new(history: &'a OpTable<'a>, sources: &ReadsFrom, clocks: &'a Clocks) -> Self {
        let mut nodes = vec![None; history.list.len()];
        let mut counts = vec![vec![0]; history.sessions.len()];
        // Find the position of each operation in its session.
        let mut place = vec![0; history.list.len()];
        for list in &history.sessions {
            for (at, &op) in (0..).zip(list) {
                place[op as usize] = at;
            }
        }
        for (number, node) in (0..).zip(&sources.nodes) {
            nodes[node.op as usize] = Some(first_of(sources, number));
            counts[node.session as usize].push(place[node.op as usize] + 1);
        }
        SessionOrder {
            history,
            clocks,
            nodes,
            counts,
            positions: vec![0; history.sessions.len()],
        }
    }

    fn session(&self, op: u32) -> usize {
        self.history.list[op as usize].session as usize
    }
}

impl Precedence for SessionOrder<'_> {
    fn candidates(&self) -> Vec<u32> {
        let sessions = self.history.sessions.iter().zip(&self.positions);
        let next = sessions.filter_map(|(list, &position)| list.get(position as usize));
        next.copied().collect()
    }

    fn is_ready(&self, op: u32) -> bool {
        let Some(node) = self.nodes[op as usize] else {
            return true;
        };
        // Every other session must have placed all operations that the node's clock counts.
        let clock = self.clocks.before(node).iter().zip(&self.counts);
        let (session, mut others) = (self.session(op), clock.zip(&self.positions).enumerate());
        others.all(|(other, ((&nodes, counts), &position))| {
            other == session || counts[nodes as usize] <= position
        })
    }

    fn place(&mut self, op: u32) {
        let session = self.session(op);
        self.positions[session] += 1;
    }

    fn undo(&mut self, op: u32) {
        let session = self.session(op);
        self.positions[session] -= 1;
    }

    fn write_state(&self, row: &mut Vec<u32>) {
        row.extend(&self.positions);
    }
}
