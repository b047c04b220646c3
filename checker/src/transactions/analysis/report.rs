//! Builds the report on one isolation level: its verdict, a witness, and the counts of the history.
//!
//! The verdict combines two results. A *finding* is an anomaly that needs no dependency graph, such
//! as an aborted read. `check_dependencies` looks for all other violations.

use tribunal_histories::Nil;
use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions, TxnOutcome};

use super::{Analysis, LevelResult};
use crate::Verdict;
use crate::linearizability::budget::Budget;
use crate::transactions::anomaly::{Anomaly, Evidence};
use crate::transactions::level::Level;
use crate::transactions::versions::VersionIndex;
use crate::transactions::{Report, Witness, WitnessTxn};

/// The maximum number of transactions that a witness shows in full.
const TRANSACTIONS_MAX: usize = 100;

impl Analysis<'_> {
    /// Checks one level and builds its report. Searches for a version order only with a `budget`.
    pub(in crate::transactions) fn check_level(
        &self,
        level: Level,
        budget: Option<&Budget<'_>>,
    ) -> Report {
        let VersionIndex { all, findings, .. } = &self.versions;
        let finding = findings.forbidden_at(level.guarantee);
        // An anomaly settles the verdict, so a search would add nothing.
        let budget = if finding.is_some() { None } else { budget };
        let needs_evidence = true;
        let found = self.check_dependencies(level, budget, needs_evidence);

        let mut anomalies: Vec<Anomaly> = findings.0.iter().map(|it| it.anomaly).collect();
        let mut unordered_keys = self.versions.unordered_keys(level);
        let verdict = match (finding, found) {
            (finding, LevelResult::Broken(cycle)) => {
                anomalies.push(cycle.anomaly);
                anomalies.sort_unstable();
                // An anomaly that is not a cycle makes the simpler witness.
                Verdict::Invalid(witness(all, finding.unwrap_or(&cycle)))
            }
            (Some(finding), _) => Verdict::Invalid(witness(all, finding)),
            (None, LevelResult::Holds) => {
                unordered_keys = 0;
                Verdict::Valid
            }
            (None, LevelResult::Open(Some(limit))) => Verdict::Unknown(limit),
            // No search was requested, and no anomaly is visible. That counts as valid, and
            // `unordered_keys` tells the caller what was left unchecked.
            (None, LevelResult::NotSearched) => Verdict::Valid,
            (None, LevelResult::NoGraph) if budget.is_none() => Verdict::Valid,
            (None, LevelResult::NoGraph) => Verdict::unknown(
                "reads contradict each other, so the order of the writes is unknown",
            ),
            (None, LevelResult::Open(None)) => Verdict::unknown(
                "the order of the writes is unknown, and no search can decide this level",
            ),
        };

        Report {
            anomalies,
            unordered_keys,
            ..base_report(all, verdict)
        }
    }
}

/// Converts evidence into a witness for the report.
fn witness(all: &Transactions, evidence: &Evidence) -> Witness {
    let txns = &evidence.transactions;
    let shown = txns.iter().take(TRANSACTIONS_MAX);
    Witness {
        anomaly: evidence.anomaly,
        why: evidence.why.clone(),
        links: evidence.links.clone(),
        operations: txns
            .iter()
            .map(|&txn| all.txns[txn as usize].invoked)
            .collect(),
        transactions: shown.map(|&txn| WitnessTxn::new(all, txn)).collect(),
    }
}

/// Returns a report with the counts of the history, and no anomalies.
pub(super) fn base_report(all: &Transactions, verdict: Verdict<Witness>) -> Report {
    let is_read = |place: &u32| match all.does(*place) {
        MicroEffect::Reads(ReadResult::Unknown) | MicroEffect::Writes(_) => false,
        MicroEffect::Reads(ReadResult::Nothing) => all.nil == Nil::Initial,
        MicroEffect::Reads(_) => true,
    };
    let fates = all.txns.iter().map(|txn| txn.fate);
    let committed = fates.filter(|&fate| fate == TxnOutcome::Committed);
    Report {
        verdict,
        anomalies: Vec::new(),
        operations: all.txns.len(),
        completed_ok: committed.count(),
        reads: (0..all.micros.len() as u32).filter(is_read).count(),
        keys: all.keys.len(),
        unordered_keys: 0,
    }
}
