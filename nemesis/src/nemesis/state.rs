//! `NemesisState`: the records through which overlapping faults keep out of each other's way. All
//! are behind one lock. Most groups of fields name the modules that have their rules.

use std::collections::{BTreeMap, BTreeSet};

use super::admission::{AdmittedFault, ContractRule};
use super::moment::Absence;
use crate::disk::HeldCall;
use crate::report::FaultReport;
use crate::vocabulary::{FaultKind, Node};

/// The mutable state of a nemesis. Faults are identified by their ids.
#[derive(Default)]
pub(crate) struct NemesisState {
    pub seed: u64,

    // The progress of each fault.
    pub(super) reports: BTreeMap<u64, FaultReport>,
    /// The faults that have begun and not ended.
    pub open: BTreeSet<u64>,
    /// The open faults that are healed, and only wait for their nodes to respond again
    /// (`inject/processes/waits.rs`).
    pub answering: BTreeSet<u64>,
    /// The faults that have asked for a longer workload, because they are due but may need long to
    /// take effect. `awaits_effect` decides whether they get it.
    pub requested: BTreeMap<u64, FaultKind>,

    // The ownership of nodes, and trigger points (`inject/claims.rs`, `takeover`, `moment`).
    /// The fault that has *claimed* each node, which keeps other faults off it.
    pub claims: BTreeMap<Node, (u64, FaultKind)>,
    /// For each node, the claims that were set aside. A fault at its trigger point may take a node
    /// that another fault is still restarting. That other fault gets its claim back afterwards.
    pub(super) interrupted: BTreeMap<Node, Vec<(u64, FaultKind)>>,
    /// The faults that have claimed their nodes at a trigger point. Another fault that reaches the
    /// same point then waits for its next occurrence.
    pub(super) claimed_at_trigger: BTreeSet<u64>,
    /// For each node, the latest period in which a fault kept it down, paused or cut off.
    pub absences: BTreeMap<Node, Absence>,
    /// The claimed nodes whose calls on files are failing. A power loss may take them over.
    pub failing_disks: BTreeSet<Node>,
    /// The file call in which each fault keeps a node blocked. Dropping an entry lets the call go
    /// on.
    pub(super) blocked_calls: BTreeMap<u64, HeldCall>,

    // The effects of faults on nodes (`faults/injection/`, `inject/processes.rs`).
    /// Nodes whose clocks a fault has changed.
    pub skewed: BTreeSet<Node>,
    /// For a target of the fault `damage` that had no file to damage, the node that was hit
    /// instead. Later damage goes to that node again.
    pub substitutes: BTreeMap<Node, Node>,
    /// The nodes that a fault has ended or may end, and that are not ready again yet.
    pub killed: BTreeSet<Node>,
    /// The nodes that a heal is restarting and that are not ready yet, each with the fault that has
    /// claimed it.
    pub starting: BTreeSet<(Node, Option<u64>)>,
    /// Nodes that the cluster was ever asked to remove. A request may take effect late.
    pub removed: BTreeSet<Node>,

    // The settings of the run.
    /// See `Nemesis::set_exact_targets`.
    pub has_exact_targets: bool,
    /// See `Nemesis::keep_nodes_down`.
    pub keeps_nodes_down: bool,

    // The contract (`admission`).
    /// See `Nemesis::set_contract`.
    pub(super) contract: Option<ContractRule>,
    /// The faults that count against the contract.
    pub(super) admitted: BTreeMap<u64, AdmittedFault>,
}

impl NemesisState {
    /// Returns whether any fault of this kind has taken effect.
    pub(super) fn has_effect(&self, kind: FaultKind) -> bool {
        let mut reports = self.reports.values();
        reports.any(|report| report.fault == kind && report.effective)
    }
}
