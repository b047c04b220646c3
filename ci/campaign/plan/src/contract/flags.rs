//! Refuses the options for random faults that go beyond a system's contract.
//!
//! For example, `--faults kill --targets all` is refused if the system survives kills on only a
//! minority of its nodes.

use std::time::Duration;

use tribunal_nemesis::schedule::LASTS_MS_MIN;
use tribunal_nemesis::{ClockChange, FaultKind, FaultOption};

use crate::fault_flags::{FaultOptions, TargetArg};
use crate::system::SystemPlan;
use crate::target_choice::TargetChoice;
use crate::types::List;

impl SystemPlan {
    /// Refuses kinds of fault, targets and changes of clocks that exceed the contract. Named
    /// services have their own contracts, which `check_named_targets` applies.
    pub fn check_contract(&self, faults: &[FaultKind], draw: &FaultOptions) -> anyhow::Result<()> {
        let budget = self.fault_budget();
        if let Some(kind) = faults.iter().find(|kind| budget.of(**kind) == 0) {
            // The system survives this kind on no node, so no target or option is to blame.
            return Err(self.refusal(*kind, ""));
        }

        for target in List::items(&draw.targets) {
            // A part is a choice of nodes such as `leader` or `minority`, and not a name.
            let Some(part) = target.value.part() else {
                continue;
            };
            let is_beyond = |kind: &FaultKind| {
                let fewest_nodes_hit = budget.least(*kind, part, self.nodes.into());
                faults.contains(kind) && fewest_nodes_hit > budget.of(*kind)
            };
            if let Some(kind) = target.kinds().into_iter().find(is_beyond) {
                return Err(self.refusal(kind, &format!("--targets {target}: ")));
            }
        }

        // The error of a drifting clock grows with the length of its fault. So refuse a drift only
        // if even the shortest fault would exceed the limit.
        let offset = |clock: &ClockChange| clock.farthest(Duration::from_millis(LASTS_MS_MIN));
        let is_beyond =
            |clock: &&ClockChange| budget.clocks.is_some_and(|most| offset(clock) > most);
        let clock = List::items(&draw.clocks).iter().find(is_beyond);
        let kind = faults.iter().find(|it| it.has_option(FaultOption::Clock));
        match kind.zip(clock) {
            Some((kind, clock)) => Err(self.refusal(*kind, &format!("--clocks '{clock}': "))),
            None => Ok(()),
        }
    }

    /// Refuses a target that names a service, such as `db.minority`, and exceeds the contract of
    /// that service.
    pub fn check_named_targets(
        &self,
        faults: &[FaultKind],
        draw: &FaultOptions,
    ) -> anyhow::Result<()> {
        for (service, service_plan) in &self.services_alone() {
            let budget = service_plan.fault_budget();
            let is_named = |it: &&TargetArg| matches!(&it.value, TargetChoice::Named(name, _) if *name == service.name);
            for target in List::items(&draw.targets).iter().filter(is_named) {
                let mut kinds = faults.to_vec();
                kinds.retain(|it| target.applies_to(*it));
                // `kill:db` insists on a kill, and is refused if `db` survives none. A plain `db`
                // asks only for the kinds that `db` does survive.
                if target.fault.is_none() {
                    kinds.retain(|it| budget.of(*it) > 0);
                }

                let only_this = FaultOptions {
                    targets: Some(List(vec![target.clone()])),
                    ..FaultOptions::default()
                };
                service_plan.check_contract(&kinds, &only_this)?;
            }
        }
        Ok(())
    }
}
