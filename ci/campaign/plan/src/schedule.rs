//! Provides the *schedule* of a run, which is a list of faults with their times and targets. Also
//! decides whether the run follows those times, or waits for the system between faults.
//!
//! The faults of a plan have one of these sources. A *script* is the steps of one scenario.
//!
//! | source | in `FaultPlan` | the schedule has |
//! |---|---|---|
//! | scripts in the campaign file | `playlist` | their faults, from a dry run |
//! | `--schedule FILE` | `schedule_file` | the faults of that file |
//! | the user, under `tribunal up` | `is_on_demand` | no faults |
//! | the seed | `is_drawn()` | random faults |
//!
//! With the seed as its source, a run usually plays the built-in scenarios too (`has_scripts()`).
//! `has_steps()` is true for both kinds of script, the built-in ones and the user's.
//!
//! The methods come in this order: those that make the schedule, those about its last fault, those
//! about pacing, the validation of a schedule file, and some queries for the running harness. To
//! *draw* faults is to generate them at random, and the *load* is the time of the workload.
//!
//! A random schedule may end with a *last fault*, that of the scenario `minority-down`. It keeps a
//! minority of the nodes down after the workload, and the *survivors* must still serve.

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

/// A system is slow if its start takes this long, which is more than the usual gap between two
/// random faults.
const SLOW_START: Duration = Duration::from_millis(1500);

/// The usual length of a random fault. Faults are stretched to match a slow start, by at most
/// `STRETCH_MAX`.
const USUAL_FAULT: Duration = Duration::from_secs(2);
const STRETCH_MAX: u32 = 4;

impl Plan {
    /// Returns the schedule, as in the table above. The user's scripts choose their nodes and times
    /// only during the run. Their schedule has made-up ones, and shows which faults to prepare for.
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

        let mut inputs = self.draw_setting();
        if self.faults.has_scripts() {
            // The built-in scenarios share the load with the random faults, which get:
            //
            // 1. half of the load, but at least the workload's default time;
            // 2. more, if they need it to have room for every kind of fault;
            // 3. never more than the whole load.
            let half_or_default = DrawSetting {
                time: self.load.workload.defaults.time.max(inputs.time / 2),
                ..inputs
            };
            let with_room = self.faults.time_needed(half_or_default);
            inputs.time = inputs.time.min(with_room);
        }

        let mut schedule = self.faults.draw_schedule(inputs)?;
        self.stretch(&mut schedule.faults);
        schedule.last = self.minority_fault().ok();
        Ok(schedule)
    }

    /// Generates the faults for one round of the scenario `random`, which lasts about `time`.
    pub fn draw_round(&self, round: u64, time: Duration) -> Vec<ScheduledFault> {
        let inputs = DrawSetting {
            time,
            seed: self.seed ^ (round << 32),
            system: &self.system,
        };
        let mut faults = self.faults.draw_between_scripts(inputs);
        self.stretch(&mut faults);
        faults
    }

    /// Returns the last fault, or the reason why the run has none.
    pub fn minority_fault(&self) -> Result<LastFault, Obstacle> {
        let Some(last) = self.faults.draw_last_fault(&self.system, self.seed) else {
            // Report the most basic obstacle first: the cluster's size, and then its contract.
            let layout = self.layout();
            // This fails unless some service is a cluster of at least three nodes, the smallest
            // with a minority.
            layout.clusters(3)?;
            if layout.services.iter().all(|it| !it.promises_failover()) {
                return Err(Obstacle::Needs("`contract.serves-without`"));
            }
            // No suitable kind of fault is allowed. Explain that with the example of a pause.
            return Err(layout.obstacle_for(FaultKind::Pause));
        };
        self.require_checkable_survival()?;
        Ok(last)
    }

    /// Returns whether the system promises to serve without any one node of a service, and the run
    /// can check that promise.
    pub fn promises_failover_of(&self, service: &ServiceLayout) -> bool {
        let can_spare = |node: &Node| self.system.serves_without(&[*node]);
        service.nodes.iter().all(can_spare) && self.require_checkable_survival().is_ok()
    }

    /// Fails, with the reason, if this run cannot hold the survivors of a fault to the promise that
    /// they serve.
    pub(crate) fn require_checkable_survival(&self) -> Result<(), Obstacle> {
        // Neither a test of failure detectors nor the user's tests have clients that show whether a
        // node serves.
        if matches!(self.checks.judge, Judge::Detection | Judge::Tests) {
            return Err(Obstacle::WORKLOAD);
        }
        // `--set` may change the quorums of a built-in protocol, so its promise is unknown then. A
        // manifest's contract holds for all its settings.
        if self.system.info.is_built_in() && !self.system.set.is_empty() {
            return Err(Obstacle::Needs("a run without --set"));
        }
        Ok(())
    }

    /// Returns whether the run is *paced*: each fault waits until the system works again, instead
    /// of coming at a fixed time. Any of these makes a run paced:
    ///
    /// - It has scripts.
    /// - The campaign file has `paced = true`.
    /// - The right time between faults is unknown, and the faults are random. Some workloads need
    ///   fixed times, and are exempt.
    /// - The right time between faults is unknown, and the system has started slowly.
    pub fn is_paced(&self) -> bool {
        self.faults.has_steps()
            || self.faults.asks_for_pace
            || self.has_random_faults_without_spacing()
            || self.has_slow_pace()
    }

    /// Returns whether the run records its faults as scripts, in the campaign file that it saves.
    /// Scripts keep the waits of a paced run. For other runs, the saved file names a schedule.
    pub fn is_recorded_as_scripts(&self) -> bool {
        self.faults.schedule_file.is_none() && self.is_paced()
    }

    /// Returns whether the run has random faults, and nothing says how far apart they should be.
    fn has_random_faults_without_spacing(&self) -> bool {
        // Some workloads, such as that for failure detectors, need faults at fixed times.
        let needs_fixed_times =
            expects_steady_pace(&self.system.info, self.load.workload, &self.load.test);
        let has_random_faults = self.faults.is_drawn() && !self.faults.kinds.0.is_empty();
        has_random_faults && !self.knows_spacing() && !needs_fixed_times
    }

    /// Returns whether the system has started slowly, and nothing says how far apart its faults
    /// should be.
    pub(crate) fn has_slow_pace(&self) -> bool {
        !self.knows_spacing() && self.faults.slowest_start() >= SLOW_START
    }

    /// Returns whether the right time between faults is known. Either the user has set it, with
    /// `--recovery`, `--fault-interval` or `--fault-lasts`, or the system is built in and has known
    /// timers.
    fn knows_spacing(&self) -> bool {
        let flags = &self.faults.draw;
        flags.recovery.is_some() || flags.has_intervals() || self.system.info.is_built_in()
    }

    /// Lengthens and spreads out the faults for a slow system, which would not notice short ones. A
    /// start of 6 s, for example, triples all times. Does nothing if `--time` has fixed the length
    /// of the load.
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

    pub fn schedule_options(&self) -> ScheduleOptions {
        self.faults.schedule_options(self.draw_setting())
    }

    /// Returns the kinds of fault of this plan that may hit a node.
    pub fn kinds_for(&self, node: Node) -> Vec<FaultKind> {
        // Only a system with named services has different faults for different nodes.
        let Some(by_service) = self.faults.stack_options(self.draw_setting()) else {
            return self.faults.kinds.0.clone();
        };
        let mut services = by_service.services.into_iter();
        let of_node = services.find(|it| it.service.nodes().contains(&node));
        of_node.map_or_else(Vec::new, |it| it.options.faults)
    }

    /// Returns the target for the leader among the peers of a node, if they report one.
    pub fn leader_of(&self, node: Node) -> Option<Targets> {
        let services = self.system.services_alone();
        let (service, service_plan) = services.iter().find(|(it, _)| it.nodes().contains(&node))?;
        let leader = service
            .own_name()
            .map_or(Targets::Role(Role::Leader), |name| {
                Targets::LeaderOf(name.to_owned())
            });
        KnownRoles::of(&service_plan.info)
            .roles
            .contains(&Role::Leader)
            .then_some(leader)
    }

    /// Returns the deadlines for faults that have to wait, as for a leader:
    ///
    /// - `quiet` is for faults on nodes and links. A random schedule leaves the end of the load
    ///   free of these, so that the system can recover.
    /// - `end` is for requests to the cluster, such as a change of members. These disturb little,
    ///   and the load may be extended for them.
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

    /// Revises the plan once the system has started. `observed` says which services connect to
    /// which, and how long each took to start.
    pub fn with_observed(&self, observed: ObservedStart) -> Plan {
        let faults = self.faults.with_observed(observed, self.draw_setting());

        // The load may have grown to make room for faults on connections that were only guessed
        // from `depends-on`. So go back to its usual length, and let it grow again for the real
        // ones.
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

    /// Returns the pairs of services in which one was seen to connect to the other during the
    /// start.
    pub fn observed_edges(&self) -> Vec<ServiceEdge> {
        let stack = self.system.services();
        let edges = self.faults.observed.iter().flat_map(|it| it.edges(&stack));
        edges
            .map(|it| ServiceEdge::new(&it.caller.name, &it.callee.name))
            .collect()
    }

    /// Returns the inputs for generating random faults: the system, the length of the load, and the
    /// seed.
    pub(super) fn draw_setting(&self) -> DrawSetting<'_> {
        self.time.draw_setting(&self.system, self.seed)
    }
}
