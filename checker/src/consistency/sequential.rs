//! Checks sequential consistency: a single order of all operations must respect every session, and
//! every read must return the last write before it (Lamport 1979).
//!
//! This is NP-complete, even for one key if values repeat (Gibbons and Korach 1997; Cantin, Lipasti
//! and Smith 2003). So everything that can be inferred is inferred first (`saturation`), which
//! decides a single key with distinct values. Then `StaleSearch` tries the interleavings of the
//! sessions. That search looks for an order in which each read returns one of the k newest values,
//! so k = 1 gives sequential consistency. `SessionOrder` tells it which operations may come next.
//!
//! Saturation works on a graph whose *nodes* are the reads and writes; a cas has one of each. Its
//! result is a vector clock for each node, which counts the nodes of each session that must precede
//! it. Two kinds of operation have no node, so only the search constrains them: a read whose value
//! does not identify its write, and a write with unknown outcome that no read is known to have
//! seen.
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
    // `sources` has the nodes, and the write that each read returned. `with_sources` builds it, and
    // turns an early exit of `saturate`, such as a cycle, into a finding.
    with_sources(history, property, &|sources| {
        let clocks = saturate(sources, budget)?;
        let ops = SearchOp::from_history(history);
        let sessions = SessionOrder::new(history, sources, &clocks);
        let k = 1;
        let mut search = StaleSearch::new(history, &ops, k, Box::new(sessions));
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
    /// The first node of each operation, if it has any.
    first_nodes: Vec<Option<u32>>,
    /// Converts a clock entry to a number of operations: the first `n` nodes of a session lie in
    /// its first `ops_covering[session][n]` operations. For a session with a write, a read without
    /// a node, and a cas, the list is `[0, 1, 3, 3]`.
    ops_covering: Vec<Vec<u32>>,
    /// The number of operations of each session that the search has placed in its order.
    positions: Vec<u32>,
}

impl<'a> SessionOrder<'a> {
    fn new(history: &'a OpTable<'a>, sources: &ReadsFrom, clocks: &'a Clocks) -> Self {
        let mut first_nodes = vec![None; history.list.len()];
        let mut ops_covering = vec![vec![0]; history.sessions.len()];
        // Find the position of each operation in its session.
        let mut place = vec![0; history.list.len()];
        for list in &history.sessions {
            for (at, &op) in (0..).zip(list) {
                place[op as usize] = at;
            }
        }
        for (number, node) in (0..).zip(&sources.nodes) {
            first_nodes[node.op as usize] = Some(first_of(sources, number));
            ops_covering[node.session as usize].push(place[node.op as usize] + 1);
        }
        SessionOrder {
            history,
            clocks,
            first_nodes,
            ops_covering,
            positions: vec![0; history.sessions.len()],
        }
    }

    fn session(&self, op: u32) -> usize {
        self.history.list[op as usize].session as usize
    }
}

impl Precedence for SessionOrder<'_> {
    /// Returns the next operation of each session.
    fn candidates(&self) -> Vec<u32> {
        let sessions = self.history.sessions.iter().zip(&self.positions);
        let next = sessions.filter_map(|(list, &position)| list.get(position as usize));
        next.copied().collect()
    }

    /// Returns whether the other sessions have placed all operations that must precede `op`.
    fn is_ready(&self, op: u32) -> bool {
        let Some(node) = self.first_nodes[op as usize] else {
            return true;
        };
        let clock = self.clocks.before(node);
        let own_session = self.session(op);

        let mut others = (0..clock.len()).filter(|&session| session != own_session);
        others.all(|session| {
            let must_precede = self.ops_covering[session][clock[session] as usize];
            must_precede <= self.positions[session]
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

    /// Identifies the placed operations, for the search's table of visited states.
    fn write_state(&self, row: &mut Vec<u32>) {
        row.extend(&self.positions);
    }
}
