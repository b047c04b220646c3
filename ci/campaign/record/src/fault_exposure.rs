//! Tracks how much the clients of a run did during each fault. A fault that no operation met says
//! nothing about the system. This file answers two questions:
//!
//! 1. How many operations *met* a fault? An operation meets a partition or a pause if it is sent to
//!    an affected node before the heal. It meets a kill if it is sent to the node after the
//!    restart, until the first success there. The caller gets `faults_at` when an operation begins,
//!    and passes them to `record_operation` at its end. `add_to` puts the counts into the report.
//! 2. Did any operation succeed, at any node, while a fault was in place? If not, the run may have
//!    tested too little. The caller passes `open_faults` to `record_success` in the same way, and
//!    `has_success_under` gives the answer.
//!
//! A fault is *open* from the nemesis's notice of its beginning until that of its end. It is *in
//! place* only for a part of that time: from its first effect until its heal begins.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use tribunal_histories::Value;
use tribunal_nemesis::{Edge, FaultKind, FaultReport, FaultScope, Notice, node_name};
use tribunal_plan::system::SystemPlan;
use tribunal_runtime::adapter::Completion;

/// Tracks which operations met each fault. Faults are identified by their position in the schedule.
#[derive(Default)]
pub struct FaultExposure {
    faults: BTreeMap<u64, ExposedFault>,
    /// Faults that an operation could still meet.
    current: BTreeSet<u64>,
    /// The nodes that get clients, in a system of several services or containers. Its other nodes,
    /// such as a database, get none. `None` in any other system.
    client_nodes: Option<Vec<String>>,
}

struct ExposedFault {
    kind: FaultKind,
    /// The nodes that the fault affects. Empty if it affects all nodes.
    nodes: Vec<String>,
    is_open: bool,
    /// The number of operations that met the fault.
    operations: u64,
    /// The completion times of the successful operations that met the fault, in nanoseconds since
    /// the run began.
    met_successes_ns: Vec<u64>,
    /// The start and end of each successful operation, at any node, that began while the fault was
    /// open.
    successes_while_open: Vec<(Duration, Duration)>,
}

impl ExposedFault {
    /// Returns whether an operation on one of the fault's nodes would meet it now. A fault that
    /// ends processes is met after the restart, and any other fault while it is open.
    fn is_exposed(&self) -> bool {
        if self.kind.ends_processes() {
            !self.is_open
        } else {
            self.is_open
        }
    }
}

impl FaultExposure {
    pub fn new(system: &SystemPlan) -> FaultExposure {
        let client_nodes = (1..=system.client_nodes()).map(node_name);
        FaultExposure {
            client_nodes: system.info.is_composed().then(|| client_nodes.collect()),
            ..FaultExposure::default()
        }
    }

    /// Records the beginning or the end of a fault.
    pub fn on_notice(&mut self, notice: &Notice) {
        let mut nodes = notice.report.targets.clone();
        // Any operation may depend on a node without clients, so a fault there affects all nodes.
        if let Some(with_clients) = &self.client_nodes
            && nodes.iter().any(|it| !with_clients.contains(it))
        {
            nodes.clear();
        }

        let fault = ExposedFault {
            kind: notice.kind,
            nodes,
            is_open: true,
            operations: 0,
            met_successes_ns: Vec::new(),
            successes_while_open: Vec::new(),
        };
        let fault = self.faults.entry(notice.fault).or_insert(fault);
        fault.is_open = notice.edge == Edge::Begin;
        // A kill stays current after its heal, until an operation succeeds on a restarted node.
        let comes_back = notice.kind.ends_processes() && notice.report.effective;
        if fault.is_open || comes_back {
            self.current.insert(notice.fault);
        } else {
            self.current.remove(&notice.fault);
        }
    }

    fn current(&self) -> impl Iterator<Item = (u64, &ExposedFault)> {
        let current = self.current.iter();
        current.filter_map(|id| Some((*id, self.faults.get(id)?)))
    }

    /// Returns whether any fault has begun.
    pub fn has_any_fault(&self) -> bool {
        !self.faults.is_empty()
    }

    /// Returns the names of the kinds of all open faults.
    pub fn active_kinds(&self) -> Vec<String> {
        let open = self.current().filter(|(_, fault)| fault.is_open);
        let kinds: BTreeSet<&str> = open.map(|(_, fault)| fault.kind.name()).collect();
        kinds.into_iter().map(str::to_owned).collect()
    }

    /// Returns whether a fault on the network or on another node is in place. The harness asks this
    /// when a node exits, because the node may have given up for lack of its peers. A fault that
    /// counts as affecting all nodes names no other node, so it counts only if it is on the
    /// network.
    pub fn may_lack_peers(&self, node: &str) -> bool {
        let mut open = self.current().filter(|(_, fault)| fault.is_open);
        open.any(|(_, fault)| {
            matches!(
                fault.kind.info().strikes,
                FaultScope::Links | FaultScope::Packets
            ) || fault.nodes.iter().any(|it| it != node)
        })
    }

    pub fn open_faults(&self) -> Vec<u64> {
        let open = self.current().filter(|(_, fault)| fault.is_open);
        open.map(|(id, _)| id).collect()
    }

    /// Counts a successful operation that began while these faults were open.
    pub fn record_success(&mut self, open: &[u64], invoked: Duration, completed: Duration) {
        for id in open {
            if let Some(fault) = self.faults.get_mut(id) {
                fault.successes_while_open.push((invoked, completed));
            }
        }
    }

    /// Returns whether an operation began and took effect while one of these faults was in place.
    /// An operation that only waited for the heal does not count.
    pub fn has_success_under(&self, reports: &[FaultReport]) -> bool {
        reports.iter().filter(|it| it.effective).any(|report| {
            let in_place = time_in_place(report);
            let from = Duration::from_nanos(*in_place.start());
            let until = Duration::from_nanos(*in_place.end());

            let fault = self.faults.get(&report.id);
            let mut successes = fault.iter().flat_map(|fault| &fault.successes_while_open);
            successes.any(|(invoked, completed)| from <= *invoked && *completed <= until)
        })
    }

    /// Returns the faults that an operation on this node would meet now.
    pub fn faults_at(&self, node: &str) -> Vec<u64> {
        let hits = |nodes: &[String]| nodes.is_empty() || nodes.iter().any(|it| it == node);
        let met = self.current();
        let met = met.filter(|(_, fault)| fault.is_exposed() && hits(&fault.nodes));
        met.map(|(id, _)| id).collect()
    }

    /// Counts an operation that met these faults. `at` is the time of its completion, since the run
    /// began.
    pub fn record_operation(&mut self, faults: &[u64], completion: &Completion, at: Duration) {
        for id in faults {
            let Some(fault) = self.faults.get_mut(id) else {
                continue;
            };
            fault.operations += 1;
            if matches!(completion, Completion::Ok(_)) {
                fault.met_successes_ns.push(at.as_nanos() as u64);
                // The first success after a restart ends the exposure to that fault.
                if !fault.is_open {
                    self.current.remove(id);
                }
            }
        }
    }

    /// Returns the number of operations that met a fault, and the number that took effect before
    /// the heal. Operations that only succeeded after the heal say nothing about the fault.
    pub fn counts_of(&self, report: &FaultReport) -> (u64, u64) {
        let Some(fault) = self.faults.get(&report.id) else {
            return (0, 0);
        };
        let in_place = time_in_place(report);
        // A kill is met only after the restart, so all of its successes count.
        let counts = |at: &&u64| fault.kind.ends_processes() || in_place.contains(at);
        let served = fault.met_successes_ns.iter().filter(counts).count();
        (fault.operations, served as u64)
    }

    /// Adds the counts of operations to the evidence of each effective fault.
    pub fn add_to(&self, reports: &mut [FaultReport]) {
        for report in reports.iter_mut().filter(|report| report.effective) {
            let (all, ok) = self.counts_of(report);
            let facts = [("operations_met", all), ("operations_met_ok", ok)];
            for (name, count) in facts {
                let count = Value::Int(count as i64);
                report.evidence.facts.insert(name.to_owned(), count);
            }
        }
    }
}

/// Returns the span from the effect of a fault until its heal, in nanoseconds. If the effect was
/// only seen at the heal, the span starts at the fault's beginning.
fn time_in_place(report: &FaultReport) -> RangeInclusive<u64> {
    let healed = report.times.heal_began_ns.unwrap_or(u64::MAX);
    let effective = report.times.effective_ns.filter(|at| *at < healed);
    effective.unwrap_or(report.times.began_ns)..=healed
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::report;

    #[test]
    fn a_success_counts_only_if_the_fault_was_in_place_all_the_time() {
        let mut reports = [report(0, "partition")];
        reports[0].times.effective_ns = Some(5);

        for (invoked, completed, expected) in [
            (1, 4, false),
            (4, 6, false),
            (6, 9, true),
            (9, 30, false),
            (11, 12, false),
        ] {
            let mut exposure = FaultExposure::default();
            exposure.on_notice(&Notice {
                fault: 0,
                kind: FaultKind::Partition,
                edge: Edge::Begin,
                value: Value::Null,
                time_ns: 0,
                report: reports[0].clone(),
            });
            let [invoked, completed] = [invoked, completed].map(Duration::from_nanos);
            exposure.record_success(&exposure.open_faults(), invoked, completed);
            assert_eq!(
                exposure.has_success_under(&reports),
                expected,
                "{invoked:?}"
            );
        }
    }
}
