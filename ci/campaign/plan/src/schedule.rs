//! Provides the schedule of a run: generated from the plan's seed, or read from the plan's file.
//!
//! A `DrawSetting` holds the inputs for random faults: the system, the length of the load, and the
//! seed.

use std::path::Path;
use std::time::Duration;

use tribunal_adapter::node_names::with_names;
use tribunal_nemesis::schedule::{
    FaultWindow, LastFault, Schedule, ScheduleError, ScheduleOptions, ScheduledFault, Targets,
};
use tribunal_nemesis::{FaultKind, Node, Role, ServiceEdge};
use tribunal_report::files::{CAMPAIGN, SCHEDULE};
use tribunal_scripts::scenarios::{Obstacle, ServiceLayout};
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;
use tribunal_workload::Judge;

use super::Plan;
use super::edges::ObservedStart;
use super::faults::DrawSetting;
use super::roles::KnownRoles;
use super::scenarios::expects_steady_pace;
use super::time::LoadTime;

/// The time from which a start is slow: longer than the usual gap between two random faults.
const SLOW_START: Duration = Duration::from_millis(1500);

/// The usual length of a random fault. Faults are stretched to match a slow start, by at most
/// `STRETCH_MAX`.
const USUAL_FAULT: Duration = Duration::from_secs(2);
const STRETCH_MAX: u32 = 4;

impl Plan {
    /// Returns the faults of the schedule file, or else random faults. For a plan with scripts,
    /// returns their faults with made-up nodes and times.
    pub fn load_schedule(&self) -> anyhow::Result<Schedule> {
        with_names(self.system.names(), || self.read_or_draw_schedule())
    }

    fn read_or_draw_schedule(&self) -> anyhow::Result<Schedule> {
        if let Some(playlist) = &self.faults.playlist {
            return self.outline_faults(playlist);
        }
        if let Some(path) = &self.faults.schedule_file {
            return self.read_schedule(path);
        }
        if self.faults.kinds.0.is_empty() || self.faults.is_on_demand {
            return Ok(Schedule {
                seed: self.seed,
                ..Schedule::default()
            });
        }

        // Leave half of a long load to the scripts. The random faults get the other half, but at
        // least the workload's default time and the time that all kinds need. They never get more
        // than the whole load.
        let mut setting = self.draw_setting();
        if self.faults.has_scripts() {
            let half = DrawSetting {
                time: self.load.workload.defaults.time.max(setting.time / 2),
                ..setting
            };
            setting.time = setting.time.min(self.faults.time_needed(half));
        }

        let mut schedule = self.faults.draw_schedule(setting)?;
        self.stretch(&mut schedule.faults);
        // The last fault keeps a few nodes broken, while the others must serve.
        schedule.last = self.minority_fault().ok();
        Ok(schedule)
    }

    /// Generates the random faults of one round of scenarios, for about this time.
    pub fn draw_round(&self, round: u64, time: Duration) -> Vec<ScheduledFault> {
        let setting = DrawSetting {
            time,
            seed: self.seed ^ (round << 32),
            system: &self.system,
        };
        let mut faults = self.faults.draw_between_scripts(setting);
        self.stretch(&mut faults);
        faults
    }

    /// Returns the fault of the scenario `minority-down`, or the reason why the run has none.
    pub fn minority_fault(&self) -> Result<LastFault, Obstacle> {
        let Some(last) = self.faults.draw_last_fault(&self.system, self.seed) else {
            // Report the most basic obstacle first: the cluster's size, and then its contract.
            let layout = self.layout();
            layout.clusters(3)?;
            if layout.services.iter().all(|it| !it.promises_failover()) {
                return Err(Obstacle::Needs("`contract.serves-without`"));
            }
            return Err(layout.obstacle_for(FaultKind::Pause));
        };
        self.check_survivors_are_judged()?;
        Ok(last)
    }

    /// Returns whether the system promises to serve without any one node of a service, and the run
    /// can tell.
    pub fn promises_failover_of(&self, service: &ServiceLayout) -> bool {
        let can_spare = |node: &Node| self.system.serves_without(&[*node]);
        service.nodes.iter().all(can_spare) && self.check_survivors_are_judged().is_ok()
    }

    pub(crate) fn check_survivors_are_judged(&self) -> Result<(), Obstacle> {
        // These workloads have no clients that could tell whether the other nodes serve.
        if matches!(self.checks.judge, Judge::Detection | Judge::Tests) {
            return Err(Obstacle::WORKLOAD);
        }
        // A manifest's contract holds for all its settings, but the settings of a protocol may
        // change its quorums.
        if self.system.info.is_built_in() && !self.system.set.is_empty() {
            return Err(Obstacle::Needs("a run without --set"));
        }
        Ok(())
    }

    /// Returns whether the next fault waits until the system works again. That holds for scripts,
    /// and if the campaign file asks for it. Random faults also wait if nothing says how far apart
    /// they should be, or if the system starts slowly.
    pub fn is_paced(&self) -> bool {
        self.faults.has_steps()
            || self.faults.asks_for_pace
            || self.has_open_pace()
            || self.has_slow_pace()
    }

    /// Returns whether the run's campaign file lists scripts. Otherwise the faults' times are
    /// enough, and the file names a schedule.
    pub fn is_recorded_as_scripts(&self) -> bool {
        self.faults.schedule_file.is_none() && self.is_paced()
    }

    /// Returns whether random faults follow the system's pace, because nothing else says how far
    /// apart they should be.
    fn has_open_pace(&self) -> bool {
        let is_steady = expects_steady_pace(&self.system.info, self.load.workload, &self.load.test);
        let has_faults = self.faults.is_drawn() && !self.faults.kinds.0.is_empty();
        has_faults && !self.has_known_pace() && !is_steady
    }

    /// Returns whether the system has started slowly, and the user has set no pace.
    pub(crate) fn has_slow_pace(&self) -> bool {
        !self.has_known_pace() && self.faults.slowest_start() >= SLOW_START
    }

    /// Returns whether the user has set a pace, or the system is built in and so has known timers.
    fn has_known_pace(&self) -> bool {
        let draw = &self.faults.draw;
        draw.recovery.is_some() || draw.has_intervals() || self.system.info.is_built_in()
    }

    /// Lengthens and spreads out the faults for a slow system, which would not notice short ones.
    fn stretch(&self, faults: &mut [ScheduledFault]) {
        if !self.has_slow_pace() || !self.time.can_grow {
            return;
        }
        let factor = self
            .faults
            .slowest_start()
            .div_duration_f64(USUAL_FAULT)
            .round() as u32;
        for fault in faults {
            fault.at *= factor.clamp(1, STRETCH_MAX);
            fault.lasts *= factor.clamp(1, STRETCH_MAX);
        }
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
        // A fault on the leader of a service needs that service to report one.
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

    /// Returns the kinds of fault of this plan that may hit a node.
    pub fn kinds_for(&self, node: Node) -> Vec<FaultKind> {
        let Some(stack) = self.faults.stack_options(self.draw_setting()) else {
            return self.faults.kinds.0.clone();
        };
        let mut services = stack.services.into_iter();
        let own = services.find(|it| it.service.nodes().contains(&node));
        own.map_or_else(Vec::new, |it| it.options.faults)
    }

    /// Returns the target for the leader among the peers of a node, if they report one.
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

    /// Returns the deadlines for faults that wait for a leader. Faults on nodes and links must
    /// begin before `quiet`, the start of the time without faults at the end. Requests to the
    /// cluster, such as a change of members, may outlast the load's time.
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

    /// Returns the plan for a system whose start has shown its edges and its pace.
    pub fn with_observed(&self, observed: ObservedStart) -> Plan {
        let faults = self.faults.with_observed(observed, self.draw_setting());

        // Begin again from the usual length. Until now, the connections between services were
        // guessed from `depends-on`, and those may have needed more time.
        let mut time = self.time;
        if time.can_grow {
            time.length = LoadTime::usual(self.load.workload)
                .at_least(time.least)
                .length;
        }
        Plan {
            time: time.with_room_for(&faults, &self.system, self.seed),
            faults,
            ..self.clone()
        }
    }

    /// Returns the edges between services that the start has shown.
    pub fn observed_edges(&self) -> Vec<ServiceEdge> {
        let stack = self.system.services();
        let edges = self.faults.observed.iter().flat_map(|it| it.edges(&stack));
        edges
            .map(|it| ServiceEdge::new(&it.caller.name, &it.callee.name))
            .collect()
    }

    pub(super) fn draw_setting(&self) -> DrawSetting<'_> {
        self.time.draw_setting(&self.system, self.seed)
    }
}
