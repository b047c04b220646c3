//! Checks a history of transactions against isolation levels.
//!
//! A *level* is a guarantee, such as snapshot isolation, plus an `ExtraOrder` that it `keeps_to`:
//! nothing, the order of each session, or real time. Each of these orders includes the one before,
//! and the last two give the *strong* variants of the guarantee.
//!
//! `Analysis` keeps the versions and the dependency graphs, so that several levels can share them.
//! Each check does the cheap steps first:
//!
//! 1. Anomalies that are not cycles, such as aborted reads. These are the *findings* of the
//!    versions.
//! 2. Cycles. An *outline* is a cheap form of the dependency graph, which shows whether a forbidden
//!    cycle may exist. Only then is the full graph built.
//! 3. The rules of some levels that the graph does not express.
//! 4. If the order of some versions is unknown, a search for one (the module `search`).
//!
//! Steps 2 to 4 are in `check_dependencies`. Two callers add step 1. `holds` only decides, for the
//! list of all levels. The module `report` also builds a witness.

mod report;
mod search;

use std::cell::OnceCell;

use tribunal_histories::transactions::Transactions;
use tribunal_histories::{History, HistoryError, Nil};

use self::report::base_report;
use super::anomaly::Evidence;
use super::cycles::{self, CycleResult, RO};
use super::graph::{BareGraph, EdgeSink, RW, TxnGraph};
use super::level::Guarantee::*;
use super::level::{ExtraOrder, Guarantee, Level, Levels};
use super::versions::VersionIndex;
use super::visible::Scope;
use super::{Options, Report, explain, lost_update, visible};
use crate::linearizability::budget::Budget;
use crate::{Limit, Limits, Verdict};

/// The versions that a history's transactions wrote and read. Build it once to check several
/// isolation levels.
pub struct Analysis<'a> {
    versions: VersionIndex<'a>,
    /// The outline of the dependency graph for each [`ExtraOrder`], built on first use.
    outlines: [OnceCell<BareGraph>; 3],
    /// For each of those graphs, the edges that lie on cycles, built once a level may have a
    /// forbidden cycle. These edges are usually few, so the other levels cost little.
    cycles: [OnceCell<CyclicPart>; 3],
}

/// The edges of a graph that lie on cycles.
struct CyclicPart {
    graph: TxnGraph,
    outline: BareGraph,
}

/// The error for a transaction that appends a value to the same list a second time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DuplicateAppend {
    /// The index of the transaction's invocation.
    pub index: u64,
}

impl DuplicateAppend {
    /// Converts this error into one that names the transaction's place in the history.
    pub(crate) fn into_error(self, history: &History) -> HistoryError {
        let expected = "values that nothing else writes to their keys".to_owned();
        history.malformed(self.index, expected)
    }
}

/// The result of checking one level.
pub(super) enum LevelResult {
    Holds,
    Broken(Evidence),
    /// Two reads of a list fit no single order of its appends, as `[1, 2]` and `[2, 1]` do. So
    /// there is no dependency graph.
    NoGraph,
    /// Only a search could decide the level, and the caller has asked for none.
    NotSearched,
    /// The check stopped at this limit. With `None`, no available method can decide the level.
    Open(Option<Limit>),
}

impl LevelResult {
    /// A violation with empty evidence, for a caller that needs only the verdict.
    fn broken_without_evidence() -> Self {
        LevelResult::Broken(Evidence::without_order(Vec::new()))
    }
}

/// Returns each guarantee once, from serializability down to read uncommitted. `Level::ALL` has
/// three variants of each in a row.
fn guarantees_downwards() -> impl Iterator<Item = Guarantee> {
    let levels = Level::ALL.into_iter().rev().step_by(3);
    levels.map(|level| level.guarantee)
}

impl<'a> Analysis<'a> {
    /// Finds the writer and the readers of each version. `nil` says whether a read of nil found the
    /// initial value or an unknown one; `None` takes that from the transactions.
    ///
    /// # Errors
    ///
    /// If a transaction appends a value to the same list a second time.
    pub fn of(all: &'a Transactions, nil: Option<Nil>) -> Result<Self, DuplicateAppend> {
        let versions = VersionIndex::new(all, nil.unwrap_or(all.nil))?;
        Ok(Analysis {
            versions,
            outlines: Default::default(),
            cycles: Default::default(),
        })
    }

    /// Checks an isolation level. If the version order is unknown, searches for one within limits.
    pub fn at(&self, level: Level, limits: &Limits) -> Report {
        self.check_level(level, Some(&Budget::new(limits)))
    }

    /// Finds the levels that hold and those that are violated, within limits. `known` has earlier
    /// results: true for a level that holds.
    pub fn levels(&self, known: &[(Level, bool)], limits: &Limits) -> Levels {
        let budget = Budget::new(limits);
        let mut levels = Levels::from_known(known);
        // Build the cycles with real-time edges first, because they serve all levels. If the reads
        // contradict each other (`is_broken`), there is no graph to build.
        if !self.versions.is_broken {
            self.cyclic_part(ExtraOrder::Time);
        }

        // A strong guarantee that holds settles all that it implies.
        for guarantee in guarantees_downwards() {
            // Check the weakest and the strongest variant first. If the weakest is violated, or the
            // strongest holds, the one in between needs no check.
            for keeps_to in [ExtraOrder::Nothing, ExtraOrder::Time, ExtraOrder::Sessions] {
                let level = Level::new(guarantee, keeps_to);
                if levels.holds(level).is_none()
                    && let Some(holds) = self.holds(level, &budget)
                {
                    levels.add(level, holds);
                }
            }
        }
        levels
    }

    /// Returns the versions, for a caller that wants to prove `level` with an order of them.
    /// Returns `None` if an anomaly or a cycle may violate the level, so that there may be no such
    /// order.
    pub(super) fn versions_for(&self, level: Level) -> Option<&VersionIndex<'a>> {
        let versions = &self.versions;
        if !self.has_no_forbidden_finding(level) || versions.is_broken || self.may_have_cycle(level)
        {
            return None;
        }
        Some(versions)
    }

    /// Returns true if the history has no anomaly that `level` forbids, apart from cycles.
    fn has_no_forbidden_finding(&self, level: Level) -> bool {
        let findings = &self.versions.findings;
        findings.forbidden_at(level.guarantee).is_none()
    }

    fn outline(&self, keeps_to: ExtraOrder) -> &BareGraph {
        let outline = &self.outlines[keeps_to as usize];
        outline.get_or_init(|| self.versions.outline(keeps_to))
    }

    /// Returns a cyclic part that is already built, for `keeps_to` or a stronger order. A level
    /// ignores the edges of a stronger order, so a graph with those edges serves it too.
    fn known_cycles(&self, keeps_to: ExtraOrder) -> Option<&CyclicPart> {
        let stronger = &self.cycles[keeps_to as usize..];
        stronger.iter().find_map(OnceCell::get)
    }

    /// Returns the edges that lie on cycles, and builds them if no suitable graph exists yet.
    fn cyclic_part(&self, keeps_to: ExtraOrder) -> &CyclicPart {
        let build = || {
            let relate = |sink: &mut EdgeSink| self.versions.relate_all(keeps_to, sink);
            let count = self.versions.all.txns.len();
            let graph = EdgeSink::cyclic_graph(count, self.outline(keeps_to), &relate);
            let outline = graph.outline();
            CyclicPart { graph, outline }
        };
        let known = self.known_cycles(keeps_to);
        known.unwrap_or_else(|| self.cycles[keeps_to as usize].get_or_init(build))
    }

    /// Returns false if the graph certainly has no cycle that `level` forbids.
    fn may_have_cycle(&self, level: Level) -> bool {
        match self.known_cycles(level.keeps_to) {
            Some(part) => cycles::may_exist(&part.outline, level),
            None => cycles::may_exist(self.outline(level.keeps_to), level),
        }
    }

    /// Returns the part of the graph in which to check the *rules of visibility*, which say that a
    /// transaction that has seen one write must also see certain others.
    ///
    /// If all keys are lists, the cycles are enough. A reader that misses an append has a
    /// read-write edge to its writer, and the path that makes that writer visible leads back.
    fn scope_of_visibility(&self, keeps_to: ExtraOrder) -> Scope<'_> {
        let all = self.versions.all;
        let are_lists = (0..all.keys.len() as u32).all(|key| all.is_list(key));
        match self.known_cycles(keeps_to) {
            Some(part) if are_lists => Scope::Cycles(&part.outline),
            _ => Scope::Whole(self.outline(keeps_to)),
        }
    }

    /// Returns whether `level` holds, without a witness; `None` if that is undecided.
    fn holds(&self, level: Level, budget: &Budget<'_>) -> Option<bool> {
        if !self.has_no_forbidden_finding(level) {
            return Some(false);
        }
        let needs_evidence = false;
        match self.check_dependencies(level, Some(budget), needs_evidence) {
            LevelResult::Holds => Some(true),
            LevelResult::Broken(..) => Some(false),
            LevelResult::NoGraph | LevelResult::NotSearched | LevelResult::Open(_) => None,
        }
    }

    /// Checks a level, apart from the anomalies that are not cycles. If `needs_evidence` is false,
    /// the evidence may be empty.
    fn check_dependencies(
        &self,
        level: Level,
        budget: Option<&Budget<'_>>,
        needs_evidence: bool,
    ) -> LevelResult {
        let versions = &self.versions;
        if versions.is_broken {
            return LevelResult::NoGraph;
        }

        // The full graph is built only if its cheap outline may have a forbidden cycle.
        let mut is_undecided = false;
        if self.may_have_cycle(level) {
            // For these guarantees, the kinds of the edges in the outline already decide whether a
            // cycle is forbidden. The caller needs no witness, so skip the full graph.
            if !needs_evidence && cycles::is_decided_by_kinds(level.guarantee) {
                return LevelResult::broken_without_evidence();
            }
            let mut graph = self.cyclic_part(level.keeps_to).graph.clone();
            self.mark_read_only(level, &mut graph);
            match cycles::find(&graph, level) {
                CycleResult::Cycle(cycle) => {
                    return LevelResult::Broken(explain::evidence(versions.all, &graph, &cycle));
                }
                // The search reached its limit, so there may still be a cycle. This happens only
                // from parallel snapshot isolation up, and so for no level in the `match` below.
                CycleResult::Ended => is_undecided = true,
                CycleResult::None => {}
            }
        }

        // Some levels have rules that the graph does not express.
        match level.guarantee {
            // Without a forbidden cycle, any topological order satisfies these levels. That
            // requires each read to identify its write. A read of a repeated value is *ambiguous*,
            // and does not.
            ReadUncommitted | ReadCommitted if !versions.is_ambiguous() => {
                return LevelResult::Holds;
            }
            MonotonicAtomicView | ReadAtomic | Causal => {
                let scope = self.scope_of_visibility(level.keeps_to);
                match visible::find(versions, scope, level, needs_evidence) {
                    LevelResult::Open(_) => is_undecided = true,
                    found => return found,
                }
            }
            CursorStability if let Some(lost) = lost_update::find(versions) => {
                return LevelResult::Broken(lost);
            }
            _ => {}
        }

        if !is_undecided && versions.unordered_keys(level) == 0 {
            return LevelResult::Holds;
        }
        self.search_order(level, budget)
    }

    /// Marks the read-write edges of read-only transactions, if the level treats them differently.
    fn mark_read_only(&self, level: Level, graph: &mut TxnGraph) {
        if level.guarantee != UpdateSerializable {
            return;
        }
        let all = self.versions.all;
        let writes = |txn: u32| all.micros_of(txn).any(|place| all.is_write(place));
        for edge in graph.edges.iter_mut().filter(|edge| edge.kind == RW) {
            if !writes(edge.from) {
                edge.kind = RO;
            }
        }
    }
}

/// Checks transactions. Also returns their analysis for other levels, unless it exceeded a limit.
pub(crate) fn analyze<'a>(
    all: &'a Transactions,
    options: &Options,
    budget: &Budget<'_>,
) -> Result<(Report, Option<Analysis<'a>>), DuplicateAppend> {
    // The versions take about as much memory as the transactions, and so does a graph.
    let has_room = |parts: usize| budget.share().resize(parts * all.bytes());
    let (with_versions, with_graph) = (2, 3);
    if has_room(with_versions) {
        let analysis = Analysis::of(all, options.nil)?;
        if has_room(with_graph) {
            let report = analysis.check_level(options.level, Some(budget));
            return Ok((report, Some(analysis)));
        }
    }
    Ok((
        base_report(all, Verdict::Unknown(Limit::reached(budget))),
        None,
    ))
}
