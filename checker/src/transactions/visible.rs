//! Decides monotonic atomic view, read atomic and causal consistency: the levels at which a
//! transaction that has seen one write must also see certain others.
//!
//! For example, T1 writes x=1 and y=1, and T2 reads x=1 and then y=nil. T1 is visible to T2, so the
//! second read violates all three. With the reads in the other order, monotonic atomic view holds.
//!
//! The rule is the same at all three levels (Biswas & Enea 2019, fig. 3): if a visible transaction
//! wrote a key, a read of that key returns that version or a newer one. The levels differ in which
//! transactions are visible; `check_all` has the table.
//!
//! For a list, the reads show the order of the versions, so the rule is checked directly. For a
//! register, that order is unknown, so the rule *implies* an order. Say that T1 is visible to T3,
//! T1 wrote x=1, and T3 reads the x=2 of T2. Then T1 wrote x before T2, which is a write-write edge
//! from T1 to T2. The level holds exactly if all implied edges close no cycle with the known ones.
//!
//! A history implies very many edges, so `find` avoids collecting them all:
//!
//! 1. Guess a total order of the transactions that agrees with the known edges, and with the
//!    implied edges kept so far. If there is none, these edges have a cycle: a violation.
//! 2. Apply the rule to every read. Keep only the implied edges that contradict the guess.
//! 3. If there is no such edge, all edges agree with one total order, so they have no cycle and the
//!    level holds. Otherwise, guess again.
//!
//! A kept edge holds in every later guess, so no guess comes twice, and the guessing ends.
//!
//! | module | content |
//! |---|---|
//! | `total_order` | the guess, in which each transaction has a *rank* |
//! | `by_txn` | the reads and writes of each transaction |
//! | `read_from` | the writers that are visible because a transaction read from them |
//! | `sessions` | the writers that are visible by session order or real time |
//! | `counterexample` | the explanation of a violation |

mod by_txn;
mod counterexample;
mod read_from;
mod sessions;
mod total_order;

use rustc_hash::FxHashMap;

use super::analysis::LevelResult;
use super::anomaly::Evidence;
use super::cycles::extra_edges;
use super::graph::{BareGraph, EdgeMask, EdgeSink, NOWHERE, WR, WW};
use super::level::{ExtraOrder, Guarantee, Level};
use super::versions::{INITIAL, KeyRead, VersionIndex};
use by_txn::{ByTxn, FinalWrite};
use sessions::SessionWrite;
use total_order::TotalOrder;

/// The number of guesses after which step 2 keeps all implied edges, even those that agree with the
/// guess. That costs memory, but cuts the guessing short.
const GUESSES_MAX: usize = 16;

/// A read that did not return a write that was visible to its transaction. That is a violation if
/// the read returned an older version. For a register, it may only imply an edge.
///
/// Both fields are *places*: indices among the micro-operations of the history.
#[derive(Clone, Copy)]
struct MissedWrite {
    read: u32,
    write: u32,
}

/// The part of the dependency graph in which a write may have been missed. Each variant has an
/// *outline*: a graph with only the targets and kinds of its edges.
#[derive(Clone, Copy)]
pub(super) enum Scope<'a> {
    Whole(&'a BareGraph),
    /// Only the edges that lie on cycles. That is enough if all keys are lists. A missed append
    /// then has a read-write edge from the reader to the writer, and the path that makes the writer
    /// visible leads back. So a transaction on no cycle has no part in a violation.
    Cycles(&'a BareGraph),
}

/// Checks that every transaction saw all writes that were visible to it.
///
/// The first guess needs known edges without a cycle. So the caller must already have ruled out the
/// cycles that have no read-write edge. If `explains` is false, the evidence may be empty. The
/// result `Open` means undecided.
pub(super) fn find(
    versions: &VersionIndex<'_>,
    scope: Scope<'_>,
    level: Level,
    explains: bool,
) -> LevelResult {
    let (Scope::Whole(outline) | Scope::Cycles(outline)) = scope;
    let mut check = VisibilityCheck::new(versions, scope, level);
    // The edges of session order and of real time, if the level must respect those orders.
    let extra = extra_edges(level.keeps_to);
    for guess in 0.. {
        let along = WW | WR | extra;
        let order = TotalOrder::new(versions, [outline, &check.implied_graph()], along);
        let Some(order) = order else {
            // The implied edges close a cycle with the known ones.
            return check.explain_cycle();
        };
        check.order = order;
        check.keeps_only_contradictions = guess < GUESSES_MAX;

        let implied_before = check.implied_edges.len();
        let has_finished = check.check_all(outline, extra);
        if let Some(missed) = check.violation {
            if explains {
                return check.explain_missed(missed);
            }
            let empty_evidence = Evidence::without_order(Vec::new());
            return LevelResult::Broken(empty_evidence);
        }
        // Finding no violation proves nothing if some reads were skipped. That happens after giving
        // up, and for an ambiguous read: one whose value several transactions wrote.
        if !has_finished || versions.is_ambiguous() {
            break;
        }
        // No new edge was kept, so the guessed order satisfies the level.
        if check.implied_edges.len() == implied_before {
            return LevelResult::Holds;
        }
    }
    LevelResult::Open(None)
}

/// Checks the reads of all transactions against the writes that were visible to them.
struct VisibilityCheck<'a, 'b> {
    versions: &'b VersionIndex<'a>,
    level: Level,
    /// By transaction, true if it lies in the scope.
    in_scope: Vec<bool>,
    /// The reads of each transaction in the scope.
    reads: ByTxn<KeyRead>,
    /// The last write to each key, for each transaction in the scope.
    writes: ByTxn<FinalWrite>,
    /// The working memory of `read_from`. By key, the last transaction that was found to read the
    /// key, and the index of that read in `reads`.
    indexed_reads: Vec<(u32, u32)>,
    /// The implied edges that were kept, as `(earlier writer, later writer)` of a register. Each
    /// has the read that implies it.
    implied_edges: FxHashMap<(u32, u32), MissedWrite>,
    /// The first violation that needs no guess: a read returned a version that is certainly older
    /// than a visible write.
    violation: Option<MissedWrite>,
    /// The current guess of the order.
    order: TotalOrder,
    /// True if `implied_edges` only gains the edges that contradict `order`. False after
    /// `GUESSES_MAX` guesses.
    keeps_only_contradictions: bool,
    /// The working memory of `sessions`: the writes of each key, sorted by session. Built on first
    /// use.
    by_session: Vec<SessionWrite>,
}

impl<'a, 'b> VisibilityCheck<'a, 'b> {
    fn new(versions: &'b VersionIndex<'a>, scope: Scope<'_>, level: Level) -> Self {
        let is_in_scope = |txn: u32| match scope {
            Scope::Whole(_) => true,
            Scope::Cycles(outline) => !outline.edges_from(txn).is_empty(),
        };
        let in_scope = Vec::from_iter((0..versions.all.txns.len() as u32).map(is_in_scope));
        VisibilityCheck {
            versions,
            level,
            reads: by_txn::reads(versions, &in_scope),
            writes: by_txn::final_writes(versions, &in_scope),
            in_scope,
            indexed_reads: vec![(NOWHERE, 0); versions.all.keys.len()],
            implied_edges: FxHashMap::default(),
            violation: None,
            order: TotalOrder::default(),
            keeps_only_contradictions: true,
            by_session: Vec::new(),
        }
    }

    /// Applies the rule to all transactions. Returns false if it gave up. The writers that a
    /// transaction read from are always visible to it, which `check_writers` covers. The rest
    /// depends on the level, and on the order that it must also respect (`keeps_to`):
    ///
    /// | guarantee | order | also visible | checked by |
    /// |---|---|---|---|
    /// | monotonic atomic view | any | nothing | |
    /// | read atomic | none | nothing | |
    /// | read atomic | sessions | the earlier transactions of its session | `check_own_sessions` |
    /// | read atomic | real time | those, and all that ended before it began | `check_with_clocks` |
    /// | causal | none | the writers that those read from, and so on | `check_ancestors` |
    /// | causal | sessions or real time | all that precede it by reads and that order | `check_with_clocks` |
    ///
    /// `check_ancestors` covers the direct writers too. Only that function can give up.
    fn check_all(&mut self, outline: &BareGraph, extra: EdgeMask) -> bool {
        let is_transitive = self.level.guarantee == Guarantee::Causal;
        let has_sessions = self.level.keeps_to != ExtraOrder::Nothing;
        if is_transitive && !has_sessions {
            return self.check_ancestors();
        }
        self.check_writers();
        // Under monotonic atomic view, or without sessions, only reads make a transaction visible.
        let sees_others = self.level.guarantee != Guarantee::MonotonicAtomicView;
        if !sees_others || !has_sessions || self.violation.is_some() {
            return true;
        }

        if is_transitive {
            self.check_with_clocks(outline, extra | WR);
        } else if self.level.keeps_to == ExtraOrder::Time {
            // Read atomic is not transitive through reads, so follow only the edges of sessions and
            // real time.
            self.check_with_clocks(outline, extra);
        } else {
            self.check_own_sessions();
        }
        true
    }

    /// Returns the indexes of a transaction's reads in `reads`.
    fn reads_of(&self, txn: u32) -> std::ops::Range<usize> {
        self.reads.of(txn)
    }

    fn read(&self, at: usize) -> KeyRead {
        self.reads.items[at]
    }

    /// Applies the rule to one read and one visible write of its key. This may set `violation`, or
    /// add an implied edge. `write` and `read.version` are indices into `versions.writes`.
    fn must_see(&mut self, read: KeyRead, write: u32) {
        let versions = self.versions;
        let visible = versions.writes[write as usize];
        if read.version == write || visible.txn == read.txn || self.violation.is_some() {
            return;
        }

        let missed = MissedWrite {
            read: read.place,
            write: visible.place,
        };
        if versions.all.is_list(read.key) {
            // The list that was read ends before the visible element. An append that no transaction
            // read has the largest position, so it counts as missed too.
            if visible.position >= read.length {
                self.violation = Some(missed);
            }
        } else if read.version == INITIAL {
            self.violation = Some(missed);
        } else {
            // The version that was read must be newer than the visible write.
            let earlier = visible.txn;
            let later = versions.writes[read.version as usize].txn;
            let fits_guess =
                self.keeps_only_contradictions && self.order.rank(earlier) < self.order.rank(later);
            if later != earlier && !fits_guess {
                self.implied_edges.entry((earlier, later)).or_insert(missed);
            }
        }
    }

    /// Returns the implied edges that were kept, as a graph.
    fn implied_graph(&self) -> BareGraph {
        EdgeSink::outline(self.versions.all.txns.len(), &|sink| {
            for &(earlier, later) in self.implied_edges.keys() {
                sink.add(WW, (earlier, NOWHERE), (later, NOWHERE));
            }
        })
    }
}
