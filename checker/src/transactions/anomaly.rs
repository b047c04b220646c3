//! The isolation anomalies that the transaction checker reports, their names, and the evidence for
//! each.

use std::fmt;

use serde::{Serialize, Serializer};

use super::level::Guarantee;
use super::witness::Link;

/// An isolation anomaly, ordered from the simplest to the most complex.
///
/// The names are Elle's (Kingsbury & Alvaro 2020, §4; Adya 1999, §4), except for the garbage read
/// and the missing order, which Elle does not report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Anomaly {
    /// Garbage read: a read returns a value that no transaction wrote.
    GarbageRead,
    /// Duplicate elements: a read returns a list that contains a value twice.
    DuplicateElements,
    /// Incompatible order: two reads of a key return lists of which neither is a prefix of the
    /// other, or a list contradicts the order of a transaction's appends.
    IncompatibleOrder,
    /// Internal inconsistency: a read contradicts earlier operations of its own transaction.
    Internal,
    /// Future read: a read returns a value that its own transaction writes only later.
    FutureRead,
    /// G1a, aborted read: a transaction observes a value written by one that
    /// failed.
    AbortedRead,
    /// G1b, intermediate read: a transaction observes a value that its writer
    /// overwrote or appended to.
    IntermediateRead,
    /// Dirty update: a committed transaction appends to a version that an aborted one wrote.
    DirtyUpdate,
    /// Lost update: two transactions read the same version of a key, and both write the key.
    LostUpdate,
    /// A cycle in the dependency graph: each transaction must precede the next.
    Cycle {
        /// The class of the cycle.
        kind: CycleKind,
        /// True if the cycle needs a real-time edge.
        realtime: bool,
    },
    /// A dependency cycle that needs a session edge: the order of one process's transactions.
    ProcessCycle {
        /// The class of the cycle.
        kind: CycleKind,
    },
    /// No version order is valid, although the known dependencies have no cycle: every order of the
    /// writes creates one.
    NoOrder,
}

/// The class of a dependency cycle (Adya 1999), by its edges other than real-time and session
/// edges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CycleKind {
    /// G0, dirty write: only write-write edges.
    G0,
    /// G1c, circular information flow: write-write and write-read edges.
    G1c,
    /// G-single, as in a read skew: exactly one read-write edge (anti-dependency).
    GSingle,
    /// G-nonadjacent, as in a long fork: several read-write edges, no two of them adjacent.
    /// Snapshot isolation forbids this too.
    GNonadjacent,
    /// G2-item, as in a write skew: several read-write edges, some of them adjacent.
    G2Item,
}

/// The names for each `CycleKind`: of a plain cycle, of one through real time, and of one through a
/// session.
const CYCLE_NAMES: [[&str; 3]; 5] = [
    ["G0", "G0-realtime", "G0-process"],
    ["G1c", "G1c-realtime", "G1c-process"],
    ["G-single", "G-single-realtime", "G-single-process"],
    [
        "G-nonadjacent",
        "G-nonadjacent-realtime",
        "G-nonadjacent-process",
    ],
    ["G2-item", "G2-item-realtime", "G2-item-process"],
];

impl Anomaly {
    /// The name of the anomaly in reports, such as `G1a`.
    pub const fn name(self) -> &'static str {
        match self {
            Anomaly::GarbageRead => "garbage-read",
            Anomaly::DuplicateElements => "duplicate-elements",
            Anomaly::IncompatibleOrder => "incompatible-order",
            Anomaly::Internal => "internal",
            Anomaly::FutureRead => "future-read",
            Anomaly::AbortedRead => "G1a",
            Anomaly::IntermediateRead => "G1b",
            Anomaly::DirtyUpdate => "dirty-update",
            Anomaly::LostUpdate => "lost-update",
            Anomaly::NoOrder => "no-order",
            Anomaly::Cycle { kind, realtime } => CYCLE_NAMES[kind as usize][realtime as usize],
            Anomaly::ProcessCycle { kind } => CYCLE_NAMES[kind as usize][2],
        }
    }

    /// Returns the weakest guarantee that forbids this anomaly; `None` for a cycle or a missing
    /// order. The table is Elle's, except for the garbage read, which Elle does not know.
    pub(super) const fn forbidden_by(self) -> Option<Guarantee> {
        Some(match self {
            Anomaly::GarbageRead | Anomaly::DuplicateElements => Guarantee::ReadUncommitted,
            Anomaly::IncompatibleOrder
            | Anomaly::FutureRead
            | Anomaly::AbortedRead
            | Anomaly::IntermediateRead
            | Anomaly::DirtyUpdate => Guarantee::ReadCommitted,
            Anomaly::Internal => Guarantee::ReadAtomic,
            Anomaly::LostUpdate => Guarantee::CursorStability,
            Anomaly::Cycle { .. } | Anomaly::ProcessCycle { .. } | Anomaly::NoOrder => return None,
        })
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Serialize for Anomaly {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// An anomaly with its explanation, in sentences that call the transactions T1, T2 and so on.
#[derive(Clone, Debug)]
pub(super) struct Evidence {
    pub(super) anomaly: Anomaly,
    pub(super) why: Vec<String>,
    pub(super) transactions: Vec<u32>,
    /// The edges of a cycle. The sentence at the same position in `why` explains each.
    pub(super) links: Vec<Link>,
}

impl Evidence {
    fn new(anomaly: Anomaly, transactions: Vec<u32>, why: String) -> Self {
        Evidence {
            anomaly,
            why: vec![why],
            transactions,
            links: Vec::new(),
        }
    }

    /// Creates the evidence that `transactions` have no valid order.
    pub(super) fn without_order(transactions: Vec<u32>) -> Self {
        let why = "whichever write comes first, some read contradicts it";
        Evidence::new(Anomaly::NoOrder, transactions, why.to_owned())
    }
}

/// The anomalies found so far, the simplest first, each with its first evidence.
#[derive(Debug, Default)]
pub(super) struct AnomalyList(pub(super) Vec<Evidence>);

impl AnomalyList {
    /// Records an anomaly, unless the list already has one of its kind.
    pub(super) fn add(&mut self, anomaly: Anomaly, transactions: &[u32], why: &dyn Fn() -> String) {
        if let Err(place) = self.search(anomaly) {
            let evidence = Evidence::new(anomaly, transactions.to_vec(), why());
            self.0.insert(place, evidence);
        }
    }

    /// Returns the simplest anomaly that `guarantee` forbids.
    pub(super) fn forbidden_at(&self, guarantee: Guarantee) -> Option<&Evidence> {
        // A cycle or a missing order names no guarantee, because it is only reported for a level
        // that forbids it.
        let forbids = |it: Anomaly| it.forbidden_by().is_none_or(|by| guarantee.implies(by));
        self.0.iter().find(|it| forbids(it.anomaly))
    }

    /// Returns the position of `anomaly` in the list, or as `Err` the position at which to insert
    /// it.
    pub(super) fn search(&self, anomaly: Anomaly) -> Result<usize, usize> {
        self.0.binary_search_by_key(&anomaly, |it| it.anomaly)
    }
}
