//! Reads the file of `--schedule`, and refuses a schedule that does not fit the run: its time, its
//! workload, the roles that its nodes report, or the system's contract.

use std::path::Path;

use tribunal_nemesis::schedule::{Schedule, ScheduleError, ScheduledFault, Targets};
use tribunal_report::files::{CAMPAIGN, SCHEDULE};
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;

use crate::Plan;
use crate::roles::KnownRoles;

impl Plan {
    pub(super) fn read_schedule(&self, path: &Path) -> anyhow::Result<Schedule> {
        let loaded = Schedule::load(path, self.system.nodes.into());
        let mut schedule = loaded.map_err(|error| match &error {
            ScheduleError::Io { source, .. } => usage(format!("{error}: {source}")),
            _ => usage(error.to_string()),
        })?;
        self.check_schedule(path, &schedule)?;

        // Schedules written by hand have no seed.
        if schedule.seed == 0 {
            schedule.seed = self.seed;
        }
        Ok(schedule)
    }

    /// Refuses a schedule from a file that does not fit this plan.
    fn check_schedule(&self, path: &Path, schedule: &Schedule) -> anyhow::Result<()> {
        let shown = path.display();
        let (end, time) = (Time(schedule.end()), self.time.length);
        if end.0 > time.0 {
            refuse!(
                "{shown}: the last fault is healed after {end}, but the load ends after {time}; try --time {end}"
            );
        }

        // Refuse conflicting faults on one node, except in the schedule that a run has saved. That
        // run must be repeatable, even if `shrink` has moved its faults onto one node.
        let is_recorded = path.ends_with(SCHEDULE) && path.with_file_name(CAMPAIGN).exists();
        if let Some(overlap) = schedule.find_overlap(self.system.nodes)
            && !is_recorded
        {
            refuse!("{shown}: {overlap}");
        }
        if schedule.last.is_some() && self.load.workload.has_only_tests() {
            refuse!("{shown}: the last fault needs the clients of a workload; leave out `last`");
        }

        KnownRoles::of(&self.system.info).check_schedule(path, schedule)?;
        // A fault on the leader of a service needs that service to report one. So repeat the check
        // of roles for each service. `service_plan` is the plan for a system of only that service.
        for (service, service_plan) in &self.system.services_alone() {
            let is_on_leader =
                |it: &&ScheduledFault| it.targets == Targets::LeaderOf(service.name.clone());
            let on_leader = schedule.faults.iter().filter(is_on_leader);
            let of_service = Schedule {
                faults: on_leader.filter_map(|it| it.within(service)).collect(),
                ..Schedule::default()
            };
            KnownRoles::of(&service_plan.info).check_schedule(path, &of_service)?;
        }
        if !self.faults.is_beyond_contract {
            self.system.check_contract_scheduled(path, schedule)?;
        }
        Ok(())
    }
}
