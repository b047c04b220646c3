//! Decides an isolation level if the order of some versions is unknown, as it is for registers. The
//! dependency graph then lacks edges, so the absence of a cycle proves nothing yet.
//!
//! The first attempt guesses that the versions follow real time. If that fails, the solver in
//! `order` searches for an order. It supports only four guarantees. The others are decided by brute
//! force if the history is small, or proved through a stronger guarantee.

use super::{Analysis, LevelResult};
use crate::Limit;
use crate::linearizability::budget::Budget;
use crate::transactions::anomaly::Evidence;
use crate::transactions::brute_force::SmallHistory;
use crate::transactions::cycles::{self, CycleResult};
use crate::transactions::graph::EdgeSink;
use crate::transactions::level::Guarantee::*;
use crate::transactions::level::Level;
use crate::transactions::order::{self, OrderResult};

impl Analysis<'_> {
    /// Searches for an order of the versions. Without a `budget`, only tries the guess.
    pub(super) fn search_order(&self, level: Level, budget: Option<&Budget<'_>>) -> LevelResult {
        let at = |guarantee| Level { guarantee, ..level };
        let level_for_guess = match level.guarantee {
            Prefix | SnapshotIsolation | RepeatableRead | Serializable | UpdateSerializable => {
                level
            }
            // Parallel snapshot isolation is the strongest of the remaining guarantees, so a guess
            // that satisfies it proves them all.
            _ => at(ParallelSnapshotIsolation),
        };
        if self.has_no_forbidden_finding(level_for_guess)
            && self.holds_in_time_order(level_for_guess)
        {
            return LevelResult::Holds;
        }

        let Some(budget) = budget else {
            return LevelResult::NotSearched;
        };
        match level.guarantee {
            Prefix | SnapshotIsolation | RepeatableRead | Serializable => self.solve(level, budget),
            UpdateSerializable => self.solve_unsupported(level, at(Serializable), budget),
            _ => self.solve_unsupported(level, at(SnapshotIsolation), budget),
        }
    }

    /// Decides a level that the solver supports.
    fn solve(&self, level: Level, budget: &Budget<'_>) -> LevelResult {
        match order::find(&self.versions, level, budget) {
            OrderResult::Order(_) => LevelResult::Holds,
            OrderResult::None(evidence) => LevelResult::Broken(evidence),
            OrderResult::Unknown => gave_up(budget),
        }
    }

    /// Tries to decide a level that the solver lacks. It does support the level `stronger`.
    fn solve_unsupported(&self, level: Level, stronger: Level, budget: &Budget<'_>) -> LevelResult {
        // Brute force can decide the level itself, but only for a few transactions.
        if let Some(small) = SmallHistory::new(&self.versions, level) {
            let may_run = &mut || budget.may_run();
            return match small.holds(may_run) {
                Some(true) => LevelResult::Holds,
                Some(false) => LevelResult::Broken(Evidence::without_order(small.blamed(may_run))),
                None => gave_up(budget),
            };
        }

        // An order for the stronger level proves this level too. But a violation of the stronger
        // level says nothing about this one.
        if !self.has_no_forbidden_finding(stronger) || self.may_have_cycle(stronger) {
            return LevelResult::Open(None);
        }
        match self.solve(stronger, budget) {
            LevelResult::Broken(_) => LevelResult::Open(None),
            result => result,
        }
    }

    /// Returns true if a level holds when versions of unknown order follow real time.
    fn holds_in_time_order(&self, level: Level) -> bool {
        let versions = &self.versions;
        if versions.is_ambiguous() {
            return false;
        }
        let count = versions.all.txns.len();
        let guess = |sink: &mut EdgeSink| versions.relate_guessed(level, sink);
        if !cycles::may_exist(&EdgeSink::outline(count, &guess), level) {
            return true;
        }
        if cycles::is_decided_by_kinds(level.guarantee) {
            return false;
        }
        let mut graph = EdgeSink::graph(count, &guess);
        self.mark_read_only(level, &mut graph);
        matches!(cycles::find(&graph, level), CycleResult::None)
    }
}

fn gave_up(budget: &Budget<'_>) -> LevelResult {
    // This is the reason if a search ended without an answer, although it reached no limit.
    let fallback = "the checker found an order that turned out to be wrong";
    LevelResult::Open(Some(Limit::from_budget(budget, fallback)))
}
