//! Decides whether the findings of `tribunal crashes` lie outside the system's contract, which
//! makes the verdict unknown instead of invalid.
//!
//! A simulated crash kills all nodes. If it loses data, it is also a power loss of one node. So the
//! system must claim to survive a kill of all its nodes, but a power loss of only one:
//!
//! | the system claims to survive | the verdict for counted cases |
//! |---|---|
//! | no kill of all nodes | unknown |
//! | such a kill, but no power loss | invalid if some case lost no data, else unknown |
//! | both | invalid |
//!
//! With named services, each has its own contract. A case that lost data then depends on the
//! contract of the service that lost power.
//!
//! `read_contracts` runs before the search, and fills `beyond_contract` with the fault that may
//! excuse the cases. `apply_contract` corrects that field once the cases are known.

use std::collections::BTreeSet;

use tribunal_nemesis::FaultKind;
use tribunal_nemesis::disk::crash::DiskModel;
use tribunal_plan::system::SystemPlan;
use tribunal_terminal::output::joined;

use super::CrashReport;
use crate::crashes::case::CrashCase;

impl CrashReport {
    pub(super) fn read_contracts(&mut self, system: &SystemPlan, model: DiskModel) {
        if system.info.stack().is_some() {
            self.read_contracts_of_services(system, model);
            return;
        }
        self.beyond_contract = find_excluded_fault(system, model).map(|it| it.to_string());
        self.survives_kills = find_excluded_fault(system, DiskModel::Kill).is_none();
    }

    fn read_contracts_of_services(&mut self, system: &SystemPlan, model: DiskModel) {
        for (service, service_plan) in system.services_alone() {
            // Every crash kills all services, and takes the power from only one.
            if let Some(fault) = find_excluded_fault(&service_plan, DiskModel::Kill) {
                self.beyond_contract = Some(format!("{fault} of {}", service.name));
            }
            if find_excluded_fault(&service_plan, model) == Some(FaultKind::PowerLoss) {
                let positions = service.nodes().map(|node| usize::from(node) - 1);
                self.excluded_nodes.extend(positions);
            }
        }
    }

    pub(super) fn apply_contract(&mut self) {
        // A system may claim to survive kills, but not power losses. If a case lost no data, then a
        // kill is enough to cause it, and the system has broken its contract after all.
        let needs_no_loss = |case: &CrashCase| case.is_counted && case.model == DiskModel::Kill;
        if self.survives_kills && self.cases.iter().any(needs_no_loss) {
            self.beyond_contract = None;
        } else if self.beyond_contract.is_none() {
            self.beyond_contract = self.find_excluded_loss();
        }
    }

    /// Returns a text such as `power-loss of db`, if every counted case needs a power loss of a
    /// service that does not claim to survive one.
    fn find_excluded_loss(&self) -> Option<String> {
        let mut services = BTreeSet::new();
        for case in self.cases.iter().filter(|it| it.is_counted) {
            if case.model == DiskModel::Kill || !self.excluded_nodes.contains(&case.node) {
                return None;
            }
            services.extend(&case.service);
        }

        if services.is_empty() {
            return None;
        }
        let services = joined(services, " and ");
        Some(format!("{} of {services}", FaultKind::PowerLoss))
    }
}

/// Returns the fault in a crash under this disk model that the system does not claim to survive, if
/// any. `DiskModel::Kill` loses no data.
fn find_excluded_fault(system: &SystemPlan, model: DiskModel) -> Option<FaultKind> {
    // For each kind of fault, the number of nodes on which the contract allows it.
    let budget = system.fault_budget();
    if model != DiskModel::Kill && budget.of(FaultKind::PowerLoss) == 0 {
        return Some(FaultKind::PowerLoss);
    }
    if budget.of(FaultKind::Kill) < system.nodes.into() {
        return Some(FaultKind::Kill);
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn a_contract_excuses_only_a_violation_that_needs_the_excluded_fault() {
        for (stands, model, expected) in [
            ("power-loss = 'none'", "ext4", Some("power-loss")),
            ("power-loss = 'none'", "kill", None),
            (
                "kill = 'none', power-loss = 'none'",
                "kill",
                Some("power-loss"),
            ),
            ("power-loss = 'all'", "ext4", None),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let manifest = format!(
                "version = 1\nname = 'kv'\nclient.speaks = 'redis'\ncontract.stands = {{ {stands} }}\n\
                 node = {{ command = ['true'], ports = [7000] }}"
            );
            std::fs::write(folder.path().join("system.toml"), manifest).unwrap();
            let plan = resolved(json!({ "system": folder.path(), "faults": "none" })).unwrap();

            let mut report = CrashReport::default();
            report.read_contracts(&plan.system, DiskModel::Ext4);
            let case = json!({
                "crash": "", "node": 0, "model": model, "calls": [], "says": "n1 does not start",
                "witness": null, "count": 1, "is_counted": true, "kept": null,
            });
            report.add(serde_json::from_value(case).unwrap());

            report.apply_contract();
            assert_eq!(
                report.beyond_contract.as_deref(),
                expected,
                "{stands} {model}"
            );
        }
    }
}
