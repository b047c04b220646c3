//! Checks a fault that the user asks for during `tribunal up` against the system of the run.

use tribunal_adapter::System;
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{DiskCall, FaultKind};
use tribunal_scripts::fault_order::{FaultOrder, parse_kind, parse_nodes};
use tribunal_terminal::exit::usage;
use tribunal_terminal::program;

use super::roles::KnownRoles;
use super::{Plan, support};

impl Plan {
    /// Returns the fault without its times. Refuses a fault that this run cannot have.
    pub fn resolve_order(
        &self,
        order: &FaultOrder,
        adapter: &dyn System,
    ) -> anyhow::Result<ScheduledFault> {
        let kind = parse_kind(order.kind.as_deref().unwrap_or_default()).map_err(usage)?;
        self.check_kind(kind, order)?;
        support::check_faults(&self.system.info, adapter, &[kind])?;

        let fault = order.to_fault(&[], self.system.nodes).map_err(usage)?;
        check_role(&fault.targets, self)?;
        check_clocks(&fault, self)?;
        fault.checked(self.system.nodes.into()).map_err(usage)
    }

    /// Refuses a fault that the nodes were not prepared for when they started.
    fn check_kind(&self, kind: FaultKind, order: &FaultOrder) -> anyhow::Result<()> {
        let (allowed, program) = (&self.faults.kinds, program::name());
        if !allowed.0.contains(&kind) {
            refuse!("this system is up with --faults {allowed}; start it again with {kind} too");
        }

        let only_scheduled = match kind {
            FaultKind::CrashAt => "a crash-at",
            FaultKind::DiskError if order.call == Some(DiskCall::Read) => "an error of reads",
            FaultKind::PowerLoss if order.file.is_some() => "a power-loss at a sync of some files",
            _ => return Ok(()),
        };
        refuse!("{only_scheduled} works only in a schedule; try `{program} run --schedule FILE`")
    }
}

/// Refuses a role that no node will ever report.
pub(crate) fn check_role(targets: &Targets, plan: &Plan) -> anyhow::Result<()> {
    let is_known = match targets {
        Targets::Role(role) => KnownRoles::of(&plan.system.info).roles.contains(role),
        Targets::LeaderOf(service) => plan
            .leader_of(parse_nodes(service).map_err(usage)?[0])
            .is_some(),
        _ => true,
    };
    if !is_known {
        let system = plan.system.name();
        refuse!("no node of {system} reports the role {targets}; name a node instead");
    }
    Ok(())
}

/// Refuses a change to the clock of a service whose program does not see it.
pub(crate) fn check_clocks(fault: &ScheduledFault, plan: &Plan) -> anyhow::Result<()> {
    if fault.fault != FaultKind::Clock {
        return Ok(());
    }

    let stack = plan.system.services();
    for (name, why) in &plan.faults.without_clock {
        let service = stack.service(name);
        if service.is_some_and(|service| fault.within(service).is_some()) {
            refuse!("the fault clock does not work on {name} here: {why}");
        }
    }
    Ok(())
}
