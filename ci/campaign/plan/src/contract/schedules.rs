//! Finds the faults of a schedule that go beyond a system's contract.
//!
//! `find_exceeding` does so for one contract. The public methods apply it to each service, and to
//! the whole system. Only one of these two passes matters: named services have their own contracts
//! and leave that of the whole empty, and a plain cluster is its own only service.
//!
//! A schedule may also have a `last` fault, which keeps a few nodes broken at the end of the run.
//! `must_serve` says if the contract covers that fault.

use std::path::Path;
use std::time::Duration;

use tribunal_nemesis::schedule::{LastFault, Schedule, ScheduledFault, Seconds};

use super::OR_BEYOND;
use crate::system::SystemPlan;

impl SystemPlan {
    /// Returns the positions of the faults that exceed this plan's own contract, either singly or
    /// because other faults take further nodes away at the same time.
    pub(crate) fn find_exceeding(&self, faults: &[ScheduledFault]) -> Vec<usize> {
        let by_themselves = self.kinds_limited_by_themselves();
        self.fault_budget()
            .exceeded_apart(faults, self.nodes.into(), &by_themselves)
    }

    /// Returns the positions of a schedule's faults outside the contract. The position of `last`
    /// comes after all others.
    pub fn unpromised_faults(&self, schedule: &Schedule) -> Vec<usize> {
        let mut indices = self.find_exceeding(&schedule.faults);
        for (service, service_plan) in &self.services_alone() {
            let numbered = schedule.faults.iter().enumerate();
            let (positions, own): (Vec<usize>, Vec<ScheduledFault>) = numbered
                .filter_map(|(index, fault)| Some((index, fault.within(service)?)))
                .unzip();
            // Translate the positions within the service back to those in the schedule.
            let exceeded = service_plan.find_exceeding(&own);
            indices.extend(exceeded.into_iter().map(|index| positions[index]));
        }
        indices.sort_unstable();
        indices.dedup();

        if self.find_unpromised_last(schedule).is_some() {
            indices.push(schedule.faults.len());
        }
        indices
    }

    fn find_unpromised_last<'a>(&self, schedule: &'a Schedule) -> Option<&'a LastFault> {
        schedule.last.as_ref().filter(|last| !self.must_serve(last))
    }

    pub fn is_promised(&self, schedule: &Schedule) -> bool {
        self.unpromised_faults(schedule).is_empty()
    }

    /// Returns whether the contract allows these faults at the same time.
    pub fn allows_together(&self, faults: &[ScheduledFault]) -> bool {
        let mut together = Schedule {
            faults: faults.to_vec(),
            ..Schedule::default()
        };
        // Move all faults to the same start and give each a length, so that they overlap.
        for fault in &mut together.faults {
            fault.at = Duration::ZERO;
            fault.lasts = fault.lasts.max(Duration::from_millis(1));
        }
        self.is_promised(&together)
    }

    /// Refuses a schedule from the file at `path` if any of its faults is outside the contract.
    pub fn check_contract_scheduled(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        for (service, service_plan) in &self.services_alone() {
            let own = Schedule {
                faults: Vec::from_iter(schedule.faults.iter().filter_map(|it| it.within(service))),
                ..Schedule::default()
            };
            service_plan.refuse_exceeding(path, &own)?;
        }
        self.refuse_exceeding(path, schedule)
    }

    /// Refuses the first fault that exceeds this plan's own contract.
    fn refuse_exceeding(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        let path = path.display();
        let budget = self.fault_budget();
        if let Some(index) = self.find_exceeding(&schedule.faults).first() {
            let fault = &schedule.faults[*index];
            let is_allowed_singly = self.find_exceeding(std::slice::from_ref(fault)).is_empty();
            let together = if is_allowed_singly {
                ", together with other faults"
            } else {
                ""
            };
            let at = Seconds(fault.at);
            let prefix = format!("{path}: the {} at {at}{together}: ", fault.fault);
            return Err(self.refusal(fault.fault, &prefix));
        }

        // Only the last fault is left to check. If it is not allowed, say which key forbids it.
        let Some(last) = self.find_unpromised_last(schedule) else {
            return Ok(());
        };
        let (name, LastFault { fault, targets }) = (&self.info.name, last);
        let prefix = format!("{path}: the last fault, a {fault} of {targets}: ");
        if last.nodes().len() > budget.of(*fault) {
            return Err(self.refusal(*fault, &prefix));
        }

        let field = match self.info.file() {
            Some(_) => " (`serves-without` under [contract])",
            None => "",
        };
        refuse!("{prefix}{name} does not claim to serve without {targets}{field}; {OR_BEYOND}")
    }
}
