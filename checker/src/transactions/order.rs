//! Decides whether transactions have a serial order that explains their reads. Reads of lists show
//! the order of a key's writes, but reads of registers do not. So that order must be searched for.
//!
//! | module | content |
//! |---|---|
//! | `replay` | the conflicts of one order |
//! | `clauses` | the clauses that rule out those conflicts |
//! | `incremental_toposort` | a topological order of a graph whose edges come and go |
//! | `solver` | the order of many pairs at once |
//! | `implied` | the edges that follow from reads before anything is decided |
//! | `snapshot_split` | snapshot isolation: a transaction reads first, and writes later |
//! | `refuted` | the few transactions that have no order, and the reason |
//!
//! Take a read and the write that it returned. Any other write of the key comes before both or
//! after both (a polygraph: Papadimitriou 1979, §3). For example, T1 writes x=1, T2 writes x=2, and
//! T3 reads x=1. The orders T2, T1, T3 and T1, T3, T2 both work, and a solver chooses between them.
//!
//! There are too many such choices to list, so `Polygraph::solve` adds them only when they matter:
//!
//! 1. Add the edges that follow from the known ones. That settles most choices.
//! 2. Ask the SAT solver for a topological order that satisfies its clauses. At first it has none.
//! 3. Replay the transactions in that order. If every read returns its recorded value, the history
//!    is valid.
//! 4. Otherwise add clauses for each conflict, and go back to 2. If the order was T1, T2, T3, the
//!    clause is "T2 before T1, or T3 before T2".
//!
//! So writes that are never read cost nothing, and a valid verdict rests on a replay.
//!
//! At levels with snapshots, `Polygraph::split` turns each transaction into two vertices. The
//! solver treats both as transactions, so each `txn` in a `Polygraph` is a vertex:
//!
//! ```text
//! transaction t:    vertex 2t  ------------->  vertex 2t + 1
//!                   its reads                  its writes
//! ```
//!
//! The problem is NP-complete (Papadimitriou 1979, §4). It is hard with many concurrent blind
//! writes to keys that other transactions read, and with values that are written many times.

mod clauses;
mod implied;
mod incremental_toposort;
mod refuted;
mod replay;
mod snapshot_split;
mod solver;

use super::anomaly::Evidence;
use super::graph::{EdgeMask, ON, RT, RW, SO, TxnGraph, UW, WR, WW};
use super::level::{ExtraOrder, Level};
use super::versions::{INITIAL, VersionIndex};
use crate::linearizability::budget::Budget;
use crate::linearizability::limiter::MayRun;
use clauses::PolySearch;
use implied::ImpliedEdges;
use solver::SatResult;

/// Every kind of edge in the dependency graph.
const ALL: EdgeMask = WW | WR | RW | RT | ON | SO | UW;

/// Limits each attempt of `find_with_extra_order`. The solver polls `may_run` as it works, so the
/// number of polls measures its work.
const POLLS_MAX: u32 = 4_000;

pub(super) enum OrderResult {
    /// An order exists. Each transaction appears twice in it if the level has snapshots: once to
    /// read, and later to write.
    Order(Vec<u32>),
    /// No order exists.
    None(Evidence),
    /// A limit was reached, or the order failed its final check.
    Unknown,
}

/// Searches for an order of the transactions. Their graph must have no cycle that the level
/// forbids.
pub(super) fn find(versions: &VersionIndex<'_>, level: Level, budget: &Budget<'_>) -> OrderResult {
    // `keeps_to` says whether the order must also follow sessions or real time.
    let in_real_time = level.keeps_to == ExtraOrder::Time;
    let mut share = budget.share();
    let mut may_run = |bytes: usize| share.resize(bytes);
    if let Some(order) = find_with_extra_order(versions, level, &mut may_run) {
        return OrderResult::Order(order);
    }

    let all = versions.all;
    let poly = Polygraph::new(versions, level.keeps_to, level);
    match poly.solve(&mut may_run) {
        // The graph has the edges of real time, so the order should always pass this test. It is a
        // safeguard, like the replay, which checks only reads and writes.
        PolyResult::Order(order) if !in_real_time || poly.agrees_with_time(versions, &order) => {
            OrderResult::Order(order)
        }
        PolyResult::Order(_) | PolyResult::Unknown => OrderResult::Unknown,
        PolyResult::Refuted(blamed) => {
            OrderResult::None(refuted::evidence(all, &poly, &blamed, &mut may_run))
        }
    }
}

/// Searches briefly for an order that also follows real time or sessions, though the level does not
/// require it. Most stores have one, and the additional edges leave few choices.
fn find_with_extra_order(
    versions: &VersionIndex<'_>,
    level: Level,
    may_run: &mut MayRun<'_>,
) -> Option<Vec<u32>> {
    let strongest_first = [(ExtraOrder::Time, RT), (ExtraOrder::Sessions, SO)];
    for (keeps_to, kind) in strongest_first {
        // Only an order that is stronger than the level's own adds anything to the full search.
        if keeps_to <= level.keeps_to {
            break;
        }

        let poly = Polygraph::new(versions, keeps_to, level);
        let mut polls_left = POLLS_MAX;
        let mut may_run_briefly = |bytes| {
            polls_left = polls_left.saturating_sub(1);
            polls_left > 0 && may_run(bytes)
        };
        // Skip an extra order that adds no edge, or that closes a cycle.
        if poly.graph.edges.iter().any(|edge| edge.kind == kind)
            && !poly.graph.components(ALL).has_cycle
            && let PolyResult::Order(order) = poly.solve(&mut may_run_briefly)
        {
            return Some(order);
        }
    }
    None
}

/// A dependency graph, with the reads and writes of registers that an order must also explain.
struct Polygraph {
    /// The dependency graph. The transactions are its first vertices.
    graph: TxnGraph,
    reads: Vec<PolyRead>,
    /// The last write of each transaction to each register.
    writes: Vec<PolyWrite>,
    /// The level to check.
    level: Level,
}

/// A read of a register.
#[derive(Clone, Debug)]
struct PolyRead {
    txn: u32,
    /// The position of the read's micro-operation.
    place: u32,
    key: u32,
    /// The transactions that may have written the value.
    writers: Vec<u32>,
    /// True if the read may have returned the initial value.
    may_be_first: bool,
}

/// The last write of a transaction to a register.
#[derive(Clone, Copy, Debug)]
struct PolyWrite {
    txn: u32,
    /// The position of the write's micro-operation.
    place: u32,
    key: u32,
    /// The vertex after which no other transaction may write the key until this write. It starts
    /// out as `txn`. Under snapshot isolation, `split` moves it back to the transaction's reading
    /// half.
    since: u32,
}

enum PolyResult {
    /// The transactions in order.
    Order(Vec<u32>),
    /// No order exists. Holds the vertices that prove this.
    Refuted(Vec<u32>),
    Unknown,
}

impl Polygraph {
    fn new(versions: &VersionIndex<'_>, keeps_to: ExtraOrder, level: Level) -> Self {
        let mut poly = Polygraph {
            graph: versions.graph(keeps_to),
            reads: Vec::new(),
            writes: Vec::new(),
            level,
        };
        let keys = 0..versions.all.keys.len() as u32;
        for key in keys.filter(|key| !versions.all.is_list(*key)) {
            poly.add_reads(versions, key);
            poly.add_writes(versions, key);
        }
        if poly.is_split() {
            poly.split(versions)
        } else {
            poly
        }
    }

    fn add_reads(&mut self, versions: &VersionIndex<'_>, key: u32) {
        let writer = |number: u32| versions.writes[number as usize].txn;
        let reads = versions.reads[versions.reads_of(key)].iter();
        let mut last = None;
        // A read is *sound* if its version is known, and is one that it could have returned.
        for read in reads.filter(|read| read.is_sound) {
            // A repeated read adds no constraint.
            if last.replace((read.txn, read.version)) == Some((read.txn, read.version)) {
                continue;
            }
            let version = Some(read.version).filter(|&version| version != INITIAL);
            self.reads.push(PolyRead {
                txn: read.txn,
                place: read.place,
                key,
                writers: version.map(writer).into_iter().collect(),
                may_be_first: version.is_none(),
            });
        }

        for read in versions.ambiguous(key) {
            self.reads.push(PolyRead {
                txn: read.txn,
                place: read.place,
                key,
                writers: read.writes.iter().map(|&number| writer(number)).collect(),
                may_be_first: read.may_be_first,
            });
        }
    }

    fn add_writes(&mut self, versions: &VersionIndex<'_>, key: u32) {
        for write in &versions.writes[versions.writes_of(key)] {
            // Other transactions may see only a transaction's last write to a key.
            if write.is_final && versions.took_effect[write.txn as usize] {
                self.writes.push(PolyWrite {
                    txn: write.txn,
                    place: write.place,
                    key,
                    since: write.txn,
                });
            }
        }
    }

    /// Returns true if the order respects real time: no transaction completed before an earlier one
    /// of the order began.
    fn agrees_with_time(&self, versions: &VersionIndex<'_>, order: &[u32]) -> bool {
        let mut latest_invocation = 0;
        order.iter().all(|&vertex| {
            // In a split graph, a transaction begins at its even vertex and ends at its odd one.
            let (txn, begins, ends) = if self.is_split() {
                (vertex / 2, vertex % 2 == 0, vertex % 2 == 1)
            } else {
                (vertex, true, true)
            };
            // A transaction without effect may come anywhere.
            if !versions.took_effect[txn as usize] {
                return true;
            }
            let txn = &versions.all.txns[txn as usize];
            let agrees = !ends
                || super::commit_event(txn).is_none_or(|completed| completed > latest_invocation);
            if begins {
                latest_invocation = latest_invocation.max(txn.invoked);
            }
            agrees
        })
    }

    /// Returns true if each transaction is two vertices, one that reads and one that writes.
    fn is_split(&self) -> bool {
        self.level.guarantee.has_snapshots()
    }

    /// Replays the orders of the solver, and adds clauses, until one explains all reads.
    fn solve(&self, may_run: &mut MayRun<'_>) -> PolyResult {
        let (implied, cycle) = ImpliedEdges::infer(self, may_run);
        let refuted = |vertices| PolyResult::Refuted(implied.with_causes(vertices));
        if let Some(cycle) = cycle {
            return refuted(cycle);
        }

        let graph = implied.graph(self);
        let mut search = PolySearch::new(self, &graph);
        loop {
            match search.solver.solve(may_run) {
                SatResult::Ended => return PolyResult::Unknown,
                SatResult::Refuted => return refuted(search.solver.blamed()),
                SatResult::Solved => {}
            }
            let order = search.order();
            if search.accept_or_constrain(&order) {
                return PolyResult::Order(order);
            }
            if !may_run(search.solver.bytes()) {
                return PolyResult::Unknown;
            }
        }
    }
}

impl PolyRead {
    /// Returns the possible writers and the reader.
    fn vertices(&self) -> Vec<u32> {
        [&self.writers[..], &[self.txn]].concat()
    }
}
