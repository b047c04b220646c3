//! Transaction isolation: serializability, snapshot isolation and weaker levels.
//!
//! Like Elle, this checker infers the dependencies between transactions from their reads, and looks
//! for the anomalies that a level forbids (Adya 1999). For example, each of these transactions
//! misses the write of the other, so each must come first. Snapshot isolation allows this cycle,
//! and serializability does not.
//!
//! ```text
//! T1: read x=nil, write y=1
//! T2: read y=nil, write x=1
//! ```
//!
//! | module | content |
//! |---|---|
//! | [`level`] | the isolation levels, and their implications |
//! | `versions` | the versions of each key, with their writers and readers |
//! | `graph` | the dependency graph |
//! | `cycles`, `nonadjacent` | the simplest cycle in that graph |
//! | `visible`, `lost_update` | the rules of visibility, and lost updates |
//! | `explain` | a cycle in words |
//! | `order` | the search for an order if the version order is unknown |
//! | `brute_force` | that search for a few transactions, at any level |
//! | `analysis` | the checks of one level after another |
//! | `certificate` | an order that proves a level, and its independent replay |
//! | [`anomaly`] | the anomalies, by name |
//! | [`bank`] | transfers between accounts with a constant total |
//!
//! # The histories
//!
//! [`tribunal_histories::transactions`] describes the histories. No value is appended to a list
//! twice, so a read identifies the writers of the values that it saw. A register may be written
//! with the same value twice. Registers begin with the header's `initial` value, and lists are
//! empty.
//!
//! A transaction that ended as `info` counts as committed if another one read its writes. Otherwise
//! it is left out, because any order with it is also valid without it.
//!
//! # Completeness
//!
//! A check is complete if it calls a history valid exactly when some version order has no anomaly
//! that the level forbids.
//!
//! For lists, the reads show the version order, and versions that nobody read can come last. So the
//! check is complete without a search, with one exception. Under snapshot isolation, two
//! transactions that write the same key must not overlap, even if nobody reads the key. So the
//! order of several unread appends matters there, and is unknown like that of a register's writes.
//!
//! For registers, the order of two versions is known only if a transaction read one and wrote the
//! other. [`check`] reports what follows without a search: an invalid verdict is certain, and a
//! valid one means that no anomaly is visible. [`Report::unordered_keys`] counts the keys whose
//! version order is unknown. [`decide`] then searches for an order, within limits.
//!
//! Levels up to causal consistency need no search. For parallel snapshot isolation, update
//! serializability and cursor stability, the search only looks for an order that also satisfies
//! snapshot isolation or serializability. Such an order proves the weaker level, but its absence
//! proves nothing. Only a history of a few transactions is then still decided, by `brute_force`.
//!
//! Without a search, the time is linear in the history, apart from sorting and from the bounded
//! search for a witness (see `cycles`).

mod analysis;
pub mod anomaly;
pub mod bank;
mod brute_force;
mod certificate;
mod cycles;
mod explain;
mod graph;
pub mod level;
mod lost_update;
mod nonadjacent;
mod order;
mod versions;
mod visible;
mod witness;

#[cfg(test)]
mod anomaly_tests;
#[cfg(test)]
mod definitions_tests;
#[cfg(test)]
mod differential_tests;

use std::fmt;

use serde::Serialize;
use tribunal_histories::transactions::{Transactions, Txn, TxnOutcome};
use tribunal_histories::{History, HistoryError, Nil};

use crate::linearizability::budget::Budget;
use crate::verdict::began_at;
use crate::{Limits, Verdict};
use anomaly::{Anomaly, CycleKind};
use order::OrderResult;

pub(crate) use analysis::analyze;
pub use analysis::{Analysis, DuplicateAppend};
pub use certificate::Certificate;
pub use level::{Level, Levels};
pub use tribunal_histories::transactions::TXN;
pub use witness::{Link, WitnessTxn};

/// The event that completed a transaction, if it committed.
fn commit_event(txn: &Txn) -> Option<u64> {
    txn.completed()
        .filter(|_| txn.fate == TxnOutcome::Committed)
}

/// The options of an isolation check.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The isolation level to check.
    pub level: Level,
    /// The meaning of a read of nil; `None` to take it from the header.
    pub nil: Option<Nil>,
}

impl Options {
    /// Creates the default options for a level.
    pub const fn new(level: Level) -> Self {
        Options { level, nil: None }
    }
}

/// The result of an isolation check.
#[derive(Clone, Debug)]
pub struct Report {
    /// The verdict: valid or invalid, unless a search could not decide.
    pub verdict: Verdict<Witness>,
    /// All anomalies that were found, the simplest first, including those that the level allows.
    /// Only the simplest kind of cycle is listed.
    pub anomalies: Vec<Anomaly>,
    /// The number of transactions.
    pub operations: usize,
    /// The number of transactions that certainly committed.
    pub completed_ok: usize,
    /// The number of micro-operations that read, and whose result is known.
    pub reads: usize,
    /// The number of keys.
    pub keys: usize,
    /// The number of keys whose version order matters but is unknown. Anomalies that depend on that
    /// order were not checked.
    pub unordered_keys: usize,
}

/// The evidence of an anomaly: transactions that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The anomaly.
    pub anomaly: Anomaly,
    /// The explanation, in sentences that call the transactions T1, T2 and so on. For a cycle, the
    /// reason why each precedes the next, and the last precedes the first.
    pub why: Vec<String>,
    /// The transactions T1, T2, …, as the indices of their invocations.
    pub operations: Vec<u64>,
    /// The same transactions, with their micro-operations.
    pub transactions: Vec<WitnessTxn>,
    /// The edges of the cycle from T1 on, if there is one. The sentence at the same position in
    /// `why` explains each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<Link>,
}

impl Witness {
    /// Returns true for a write skew: two transactions that each missed the other's write.
    #[doc(hidden)] // only for programs of earlier releases
    pub fn is_write_skew(&self) -> bool {
        let (kind, realtime) = (CycleKind::G2Item, false);
        self.anomaly == Anomaly::Cycle { kind, realtime } && self.operations.len() == 2
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (why, began) = (self.why.join("; "), began_at(&self.operations));
        write!(f, "{}: {why} {began}", self.anomaly)
    }
}

/// Checks an isolation level without a search. Anomalies that depend on an unknown version order
/// are not found.
///
/// # Errors
///
/// If an operation is not a transaction, or appends a value to the same key a second time.
pub fn check(history: &History, options: &Options) -> Result<Report, HistoryError> {
    let all = Transactions::of(history)?;
    let analysis =
        Analysis::of(&all, options.nil).map_err(|repeated| repeated.into_error(history))?;
    Ok(analysis.check_level(options.level, None))
}

/// Checks an isolation level. If the version order is unknown, searches for one within limits.
///
/// # Errors
///
/// The same as for [`check`].
pub fn decide(
    history: &History,
    options: &Options,
    limits: &Limits,
) -> Result<Report, HistoryError> {
    let (budget, all) = (Budget::new(limits), Transactions::of(history)?);
    let analyzed = analyze(&all, options, &budget);
    // The analysis is only needed to check other levels.
    let (report, _analysis) = analyzed.map_err(|repeated| repeated.into_error(history))?;
    Ok(report)
}

#[doc(hidden)] // former names
pub use self::{Analysis as Case, DuplicateAppend as Repeated, WitnessTxn as Told};
