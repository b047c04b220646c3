//! The schedule of a run: drawn from the plan's seed, or read from the plan's file.

use std::path::Path;
use std::time::Duration;

use tribunal_adapter::node_names::with_names;
use tribunal_nemesis::schedule::{
    FaultWindow, Schedule, ScheduleError, ScheduleOptions, ScheduledFault, Targets,
};
use tribunal_nemesis::{FaultKind, Node, Role, ServiceEdge};
use tribunal_report::files::{CAMPAIGN, SCHEDULE};
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;
use tribunal_workload::Judge;

use super::Plan;
use super::edges::ObservedStart;
use super::faults::DrawSetting;
use super::places::SLOW_START;
use super::roles::KnownRoles;
use super::time::LoadTime;

impl Plan {
    /// The faults of the run.
    pub fn load_schedule(&self) -> anyhow::Result<Schedule> {
        with_names(self.system.names(), || self.read_or_draw_schedule())
    }

    fn read_or_draw_schedule(&self) -> anyhow::Result<Schedule> {
        if let Some(path) = &self.faults.schedule_file {
            return self.read_schedule(path);
        }
        if self.faults.kinds.0.is_empty() || self.faults.is_on_demand {
            return Ok(Schedule {
                seed: self.seed,
                ..Schedule::default()
            });
        }

        let mut schedule = self.faults.draw_schedule(self.draw_setting())?;
        // These have no clients that could tell whether the other nodes serve.
        if !matches!(self.checks.judge, Judge::Detection | Judge::Tests) {
            schedule.last = self.faults.draw_last_fault(&self.system, self.seed);
        }
        Ok(schedule)
    }

    fn read_schedule(&self, path: &Path) -> anyhow::Result<Schedule> {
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

        // A recorded run can always be repeated, even if `shrink` has moved its faults onto one node.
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
        for (service, alone) in &self.system.services_alone() {
            let is_on_leader =
                |it: &&ScheduledFault| it.targets == Targets::LeaderOf(service.name.clone());
            let on_leader = schedule.faults.iter().filter(is_on_leader);
            let own = Schedule {
                faults: on_leader.filter_map(|it| it.within(service)).collect(),
                ..Schedule::default()
            };
            KnownRoles::of(&alone.info).check_schedule(path, &own)?;
        }
        if !self.faults.is_beyond_contract {
            self.system.check_contract_scheduled(path, schedule)?;
        }
        Ok(())
    }

    pub fn schedule_options(&self) -> ScheduleOptions {
        self.faults.schedule_options(self.draw_setting())
    }

    /// The kinds of fault of this plan that may hit a node.
    pub fn kinds_for(&self, node: Node) -> Vec<FaultKind> {
        let Some(stack) = self.faults.stack_options(self.draw_setting()) else {
            return self.faults.kinds.0.clone();
        };
        let mut services = stack.services.into_iter();
        let own = services.find(|it| it.service.nodes().contains(&node));
        own.map_or_else(Vec::new, |it| it.options.faults)
    }

    /// The leader among the peers of a node, if they report one.
    pub fn leader_of(&self, node: Node) -> Option<Targets> {
        let services = self.system.services_alone();
        let (service, alone) = services.iter().find(|(it, _)| it.nodes().contains(&node))?;
        let leader = service
            .own_name()
            .map_or(Targets::Role(Role::Leader), |name| {
                Targets::LeaderOf(name.to_owned())
            });
        KnownRoles::of(&alone.info)
            .roles
            .contains(&Role::Leader)
            .then_some(leader)
    }

    /// The deadlines for faults that wait for a leader. Requested kinds may outlast the load's time.
    pub fn fault_window(&self) -> FaultWindow {
        let time = self.time.length.0;
        let quiet = if self.faults.is_drawn() {
            self.schedule_options().end()
        } else {
            time
        };
        FaultWindow {
            quiet,
            end: time + self.deadlines.overtime(),
        }
    }

    /// The plan for a cluster whose start took this long. After a slow start, or with a single node,
    /// it gives the cluster as much time to recover from each fault. `None` if the pace stays.
    pub fn paced_for(&self, start: Duration) -> Option<Plan> {
        let (system, faults) = (&self.system, &self.faults);
        // Each of several services has its own pace: see `with_observed`.
        if system.info.stack().is_some() {
            return None;
        }

        let has_pace =
            !faults.is_drawn() || faults.draw.recovery.is_some() || faults.draw.has_intervals();
        // A single node cannot be hit by two faults at once.
        let is_slow = start >= SLOW_START || system.nodes == 1;
        if has_pace || !is_slow || system.info.is_built_in() || faults.kinds.0.is_empty() {
            return None;
        }

        // Whole seconds keep runs with the same seed similar.
        let rounded = Duration::from_secs_f64(start.as_secs_f64().round().max(1.0));
        let limit = system
            .info
            .client_service()
            .and_then(|it| it.limits.recovery);
        let recovery = limit.map_or(rounded, |limit| rounded.min(limit.0));

        let mut paced = self.clone();
        paced.faults.draw.recovery = Some(Time(recovery));
        paced.time = self.time.with_room_for(&paced.faults, system, self.seed);
        Some(paced)
    }

    /// The plan for a system of several services, whose start has shown its edges and its pace.
    pub fn with_observed(&self, observed: ObservedStart) -> Plan {
        let faults = self.faults.with_observed(observed, self.draw_setting());

        // The guessed edges may have needed more time.
        let mut time = self.time;
        if time.can_grow {
            time = LoadTime::usual(self.load.workload).at_least(time.least);
        }
        Plan {
            time: time.with_room_for(&faults, &self.system, self.seed),
            faults,
            ..self.clone()
        }
    }

    /// The edges between services that the start has shown.
    pub fn observed_edges(&self) -> Vec<ServiceEdge> {
        let stack = self.system.services();
        let edges = self.faults.observed.iter().flat_map(|it| it.edges(&stack));
        edges
            .map(|it| ServiceEdge::new(&it.caller.name, &it.callee.name))
            .collect()
    }

    fn draw_setting(&self) -> DrawSetting<'_> {
        self.time.draw_setting(&self.system, self.seed)
    }
}
