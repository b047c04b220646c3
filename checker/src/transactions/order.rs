//! Decides whether transactions have a serial order that explains their reads. Reads of lists show
//! the order of a key's writes, but reads of registers do not. So that order must be searched for.
//!
//! | module | content |
//! |---|---|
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
//! 3. Replay the transactions in that order (`find_conflicts`). If every read returns its recorded
//!    value, the history is valid.
//! 4. Otherwise add clauses for each conflict, and go back to 2. If the order was T1, T2, T3, the
//!    clause is "T2 before T1, or T3 before T2".
//!
//! So writes that are never read cost nothing, and a valid verdict rests on a replay.
//!
//! At levels with snapshots, each transaction is *split* into two vertices: one reads, and a later
//! one writes. The solver treats both as transactions, so a `txn` in a `Polygraph` is a vertex.
//!
//! The problem is NP-complete (Papadimitriou 1979, §4). It is hard with many concurrent blind
//! writes to keys that other transactions read, and with values that are written many times.

mod implied;
mod incremental_toposort;
mod refuted;
mod snapshot_split;
mod solver;

use super::anomaly::Evidence;
use super::cycles::topo_ranks;
use super::graph::{EdgeMask, ON, RT, RW, SO, TxnGraph, UW, WR, WW};
use super::level::{ExtraOrder, Level};
use super::versions::{INITIAL, VersionIndex};
use crate::linearizability::budget::Budget;
use crate::linearizability::limiter::MayRun;
use implied::ImpliedEdges;
use incremental_toposort::TopoOrder;
use solver::{Literal, SatResult, SatSolver, not};

/// All kinds of edges: the three dependencies, real time (`RT`) and session order (`SO`). `UW` is a
/// kind of write-write edge, and `ON` is the second half of an edge that passes through an
/// auxiliary vertex.
const ALL: EdgeMask = WW | WR | RW | RT | ON | SO | UW;

/// The most earlier writes for which one read or write adds clauses after one replay. If further
/// writes are in the way, a later replay finds them.
const BETWEEN_MAX: usize = 8;

/// Limits each attempt of `find_with_extra_order`. The solver polls `may_run` as it works, so the
/// number of polls measures its work.
const POLLS_MAX: u32 = 4_000;

pub(super) enum OrderResult {
    /// An order exists. Each transaction appears twice in it if the level has snapshots: once to
    /// read, and later to write.
    Order(Vec<u32>),
    /// No order exists.
    None(Evidence),
    /// A limit was reached, or the solver's order contradicts real time.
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
        // The replay checks only reads and writes, so check real time separately.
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
    for (keeps_to, kind) in [(ExtraOrder::Time, RT), (ExtraOrder::Sessions, SO)] {
        // `Sessions` is weaker than `Time`. If the level itself requires this order, it requires
        // the rest of the list too, and the full search covers them.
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
    /// The vertex after which no other transaction may write the key until this write. Under
    /// snapshot isolation, this is the transaction's reading half; otherwise it equals `txn`.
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

/// The solver with its clauses so far, and the indices for replaying its orders.
struct PolySearch<'a> {
    poly: &'a Polygraph,
    solver: SatSolver,
    /// A value that was written several times leaves open which write a read saw. For each such
    /// read, this has a variable for each possible writer, and then one for the initial value if
    /// that is possible too. Empty until the read has a conflict.
    choices: Vec<Vec<Literal>>,
    /// By transaction, the indices of its reads in `poly.reads`, and of its writes in
    /// `poly.writes`.
    reads: Vec<Vec<u32>>,
    writes: Vec<Vec<u32>>,
    /// One more than the highest key.
    keys: usize,
}

/// The write that a read is taken to have seen.
struct ChosenWriter {
    /// `None` for the initial value.
    writer: Option<u32>,
    /// The choice of the solver, if the read has several possible writers.
    choice: Option<Literal>,
}

/// A reason why an order does not explain the history.
enum OrderConflict {
    /// A read would return another value.
    Read {
        read: u32,
        /// The last transactions that write the register before the read, oldest first.
        last_writers: Vec<u32>,
    },
    /// Two transactions that write the same key overlap, which snapshot isolation forbids. Holds
    /// indices in `Polygraph::writes`.
    Writes(u32, u32),
}

impl<'a> PolySearch<'a> {
    /// Prepares a search. `graph` is the polygraph's graph with all implied edges.
    fn new(poly: &'a Polygraph, graph: &TxnGraph) -> Self {
        let ranks = topo_ranks(graph, ALL);
        let mut search = PolySearch {
            poly,
            solver: SatSolver::new(TopoOrder::new(graph, ranks)),
            choices: vec![Vec::new(); poly.reads.len()],
            reads: vec![Vec::new(); poly.graph.transactions as usize],
            writes: vec![Vec::new(); poly.graph.transactions as usize],
            keys: 0,
        };

        for (place, read) in (0..).zip(&poly.reads) {
            search.reads[read.txn as usize].push(place);
            search.keys = search.keys.max(read.key as usize + 1);
        }
        for (place, write) in (0..).zip(&poly.writes) {
            search.writes[write.txn as usize].push(place);
            search.keys = search.keys.max(write.key as usize + 1);
        }
        search
    }

    /// Returns the transactions in the solver's current order.
    fn order(&self) -> Vec<u32> {
        let mut order: Vec<u32> = (0..self.poly.graph.transactions).collect();
        order.sort_unstable_by_key(|&txn| self.solver.topology.rank(txn));
        order
    }

    /// Returns true if the order explains every read. Otherwise, adds clauses for its conflicts.
    fn accept_or_constrain(&mut self, order: &[u32]) -> bool {
        let conflicts = self.find_conflicts(order);
        let is_explained = conflicts.is_empty();
        // A new clause resets the solver's choices, so they are all read first.
        let writer_of = |conflict: &OrderConflict| match conflict {
            OrderConflict::Read { read, .. } => self.chosen_writer(*read),
            OrderConflict::Writes(..) => None,
        };
        let chosen_writers: Vec<_> = conflicts.iter().map(writer_of).collect();
        for (conflict, chosen) in conflicts.into_iter().zip(chosen_writers) {
            match (conflict, chosen) {
                (OrderConflict::Read { read, last_writers }, Some(chosen)) => {
                    self.constrain_read(read, chosen, &last_writers)
                }
                // The read has several possible writers, and the solver has not chosen among them
                // yet.
                (OrderConflict::Read { read, .. }, None) => self.add_choices(read),
                (OrderConflict::Writes(one, other), _) => self.constrain_writes(one, other),
            }
        }
        is_explained
    }

    /// Replays an order, and returns the wrong reads and the overlapping writes.
    fn find_conflicts(&self, order: &[u32]) -> Vec<OrderConflict> {
        let mut conflicts = Vec::new();
        let mut writes_by_key: Vec<Vec<u32>> = vec![Vec::new(); self.keys];
        let writer = |write: &u32| self.poly.writes[*write as usize].txn;
        for &txn in order {
            for &read in &self.reads[txn as usize] {
                let recorded = &self.poly.reads[read as usize];
                let earlier = &writes_by_key[recorded.key as usize];
                let is_right = match earlier.last().map(writer) {
                    Some(last) => recorded.writers.contains(&last),
                    None => recorded.may_be_first,
                };
                if !is_right {
                    let from = earlier.len().saturating_sub(BETWEEN_MAX);
                    let last_writers = earlier[from..].iter().map(writer).collect();
                    conflicts.push(OrderConflict::Read { read, last_writers });
                }
            }

            for &write in &self.writes[txn as usize] {
                let PolyWrite { key, since, .. } = self.poly.writes[write as usize];
                let earlier = &mut writes_by_key[key as usize];
                // Earlier writes of the key overlap this one if they come after its transaction
                // began.
                let begun = self.solver.topology.rank(since);
                let latest = earlier.iter().rev().take(BETWEEN_MAX);
                let overlap = latest.take_while(|it| self.solver.topology.rank(writer(it)) > begun);
                conflicts.extend(overlap.map(|&other| OrderConflict::Writes(other, write)));
                earlier.push(write);
            }
        }
        conflicts
    }

    /// The writer that a read is taken to have seen; `None` if the solver has not chosen one.
    fn chosen_writer(&self, read: u32) -> Option<ChosenWriter> {
        let recorded = &self.poly.reads[read as usize];
        // With a single possibility, the solver has nothing to choose.
        match (recorded.writers.as_slice(), recorded.may_be_first) {
            (&[only], false) => {
                return Some(ChosenWriter {
                    writer: Some(only),
                    choice: None,
                });
            }
            ([], _) => {
                return Some(ChosenWriter {
                    writer: None,
                    choice: None,
                });
            }
            _ => {}
        }
        let choices = &self.choices[read as usize];
        let place = choices.iter().position(|&it| self.solver.holds(it))?;
        Some(ChosenWriter {
            writer: recorded.writers.get(place).copied(),
            choice: Some(choices[place]),
        })
    }

    /// Lets the solver choose which writer a read saw.
    fn add_choices(&mut self, read: u32) {
        let recorded = &self.poly.reads[read as usize];
        let count = recorded.writers.len() + usize::from(recorded.may_be_first);
        let choices: Vec<Literal> = (0..count).map(|_| self.solver.new_choice()).collect();
        // The vertices to blame if these clauses take part in a refutation.
        let to_blame = recorded.vertices();
        // A chosen writer must precede the reader, and at least one choice must hold.
        for (&choice, &writer) in choices.iter().zip(&recorded.writers) {
            let comes_first = self.solver.before(writer, recorded.txn);
            self.solver
                .add(vec![not(choice), comes_first], to_blame.clone());
        }
        self.solver.add(choices.clone(), to_blame);
        self.choices[read as usize] = choices;
    }

    /// Requires each write between a read and its writer to come before both or after both.
    fn constrain_read(&mut self, read: u32, chosen: ChosenWriter, last_writers: &[u32]) {
        let ChosenWriter {
            writer: source,
            choice,
        } = chosen;
        let between = last_writers
            .iter()
            .rev()
            .take_while(|&&it| Some(it) != source);
        let reader = self.poly.reads[read as usize].txn;
        for &writer in between {
            // The clause: `writer` follows the reader, or precedes `source`, or the read has
            // another source. Nothing can precede the initial value.
            let mut literals = vec![self.solver.before(reader, writer)];
            literals.extend(source.map(|source| self.solver.before(writer, source)));
            literals.extend(choice.map(not));
            let mut to_blame = self.poly.reads[read as usize].vertices();
            to_blame.push(writer);
            self.solver.add(literals, to_blame);
        }
    }

    /// Requires one of two writers of a key to begin after the other has committed.
    fn constrain_writes(&mut self, one: u32, other: u32) {
        let [one, other] = [one, other].map(|write| self.poly.writes[write as usize]);
        let literals = vec![
            self.solver.before(one.txn, other.since),
            self.solver.before(other.txn, one.since),
        ];
        let to_blame = vec![one.since, one.txn, other.since, other.txn];
        self.solver.add(literals, to_blame);
    }
}

impl PolyRead {
    /// Returns the possible writers and the reader.
    fn vertices(&self) -> Vec<u32> {
        [&self.writers[..], &[self.txn]].concat()
    }
}
