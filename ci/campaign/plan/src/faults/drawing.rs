//! Generates the random faults of a `FaultPlan`, and says how long a load they need.
//!
//! The nemesis has the generator. This file prepares its options from the user's flags and the
//! system's contract. It also handles a load that is too short to have *room* for every kind of
//! fault: `time_needed` asks for a longer load, and `draw_schedule` drops kinds that the user has
//! not named.
//!
//! A *stack* is a system with named services. There, each service has its own options, and so has
//! each *edge*: the connections from one service to another.

use std::time::Duration;

use tribunal_nemesis::schedule::{
    self, Budget, DrawError, Schedule, ScheduleOptions, ScheduledFault, StackOptions,
};
use tribunal_nemesis::{FaultKind, Target};
use tribunal_scripts::scenarios::SCRIPTED_KINDS;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;

use super::needed::EXTRA_KINDS;
use super::{DrawSetting, FaultPlan};
use crate::places::Places;
use crate::roles::KnownRoles;

/// The most times that the load's time is extended to make room for its faults.
const EXTENSIONS_MAX: u32 = 4;

impl FaultPlan {
    /// Returns the input for the generator of random faults: the user's flags, within the contract.
    pub fn schedule_options(&self, setting: DrawSetting<'_>) -> ScheduleOptions {
        let info = &setting.system.info;
        let nodes = setting.system.nodes.into();
        let known = KnownRoles::of(info);
        let mut options = ScheduleOptions::new(&self.kinds.0, &known.roles, nodes, setting.time);
        self.draw.apply_to(&mut options);

        let Budget {
            with: most_nodes_away,
            clocks: most_clock_error,
            once: whole_cluster_faults,
            ..
        } = setting.system.fault_budget();
        if !self.is_beyond_contract {
            options.budget.with = most_nodes_away;
            options.budget.clocks = most_clock_error;
        }
        // A fault that runs one command for the whole cluster has no choice of targets.
        for fault in &whole_cluster_faults {
            options.targets.insert(*fault, vec![Target::All]);
        }
        options.budget.once = whole_cluster_faults;

        let upgrade = info.services().find_map(|it| it.upgrade);
        options.can_roll_back = upgrade.is_some_and(|it| it.rollback);
        options.damaged_nodes = info.contract.damaged_nodes.map_or(1, |it| it.of(nodes));
        options.can_lose_disks = info.contract.loses_disks;

        // Fill in the system's defaults where the user has left a choice open.
        if self.has_all_kinds && options.shapes.is_empty() {
            options.shapes = known.drawn_shapes();
        }
        if options.crash_after.is_empty() {
            options.crash_after = info.crash_points();
        }
        options
    }

    /// Returns the options for each service and edge of a stack, or `None` for any other system.
    pub(crate) fn stack_options(&self, setting: DrawSetting<'_>) -> Option<StackOptions> {
        // `Places` decides which services and edges get which kinds. A user who asks for all kinds
        // also gets faults between the clients and their services.
        let places = Places {
            stack: setting.system.info.stack()?,
            kinds: &self.kinds.0,
            draw: &self.draw,
            observed: self.observed.as_ref(),
            hits_clients: self.has_all_kinds,
            is_default: self.is_default,
            without_clock: &self.without_clock,
        };

        let mut edges = places.edge_options();
        let mut services = Vec::new();
        for (service, system) in &setting.system.services_alone() {
            let options = self.schedule_options(DrawSetting { system, ..setting });

            // A fault on an edge hits the connections to all nodes of the called service, the
            // second of the edge's two. So that service's contract must allow the fault on all its
            // nodes.
            for edge in edges.iter_mut().filter(|it| it.services[1] == service.name) {
                edge.faults
                    .retain(|kind| options.budget.of(*kind) >= options.nodes);
            }
            services.push(places.service_options(service, &system.info, options));
        }

        Some(StackOptions {
            common: self.schedule_options(setting),
            services,
            edges,
        })
    }

    /// Generates faults of these kinds, which are among those of the plan.
    pub(super) fn draw_kinds(
        &self,
        kinds: &[FaultKind],
        setting: DrawSetting<'_>,
    ) -> Result<Schedule, DrawError> {
        if let Some(mut options) = self.stack_options(setting) {
            options.common.faults = kinds.to_vec();
            return schedule::draw_stack(setting.seed, &options);
        }
        let mut options = self.schedule_options(setting);
        options.faults = kinds.to_vec();
        schedule::draw(setting.seed, &options)
    }

    /// Generates the random faults of a run.
    pub fn draw_schedule(&self, setting: DrawSetting<'_>) -> anyhow::Result<Schedule> {
        let mut kinds = self.kinds.0.clone();
        loop {
            match self.draw_kinds(&kinds, setting) {
                Ok(drawn) => return Ok(drawn),
                // With `--faults all`, drop the kinds that do not fit into the time.
                Err(DrawError::NoRoom { fault }) if self.has_all_kinds && kinds.len() > 1 => {
                    kinds.retain(|kind| *kind != fault);
                }
                // Among the defaults, drop the kinds that were only added for the scenarios.
                Err(DrawError::NoRoom { .. })
                    if self.is_default && kinds.iter().any(|it| EXTRA_KINDS.contains(it)) =>
                {
                    kinds.retain(|kind| !EXTRA_KINDS.contains(kind));
                }
                Err(error) => {
                    let hint = self.draw_hint(&error, setting);
                    let hint = hint.map_or_else(String::new, |hint| format!("; {hint}"));
                    return Err(usage(format!("{error}{hint}")).context("generate a schedule"));
                }
            }
        }
    }

    /// Generates faults for a few seconds between two scenarios, with as many of the scenarios'
    /// kinds as fit.
    pub(crate) fn draw_between_scripts(&self, setting: DrawSetting<'_>) -> Vec<ScheduledFault> {
        let mut brief = self.clone();
        // A schedule normally ends with a `quiet` time without faults. These few seconds need none.
        brief.draw.quiet = Some(Time::default());
        let mut kinds = self.kinds.0.clone();
        kinds.retain(|kind| SCRIPTED_KINDS.contains(kind));

        loop {
            match brief.draw_kinds(&kinds, setting) {
                Ok(drawn) => return drawn.faults,
                Err(DrawError::NoRoom { fault }) => kinds.retain(|kind| *kind != fault),
                Err(_) => return Vec::new(),
            }
        }
    }

    /// Returns the length of a load with room for every kind of fault. It is at least the length in
    /// `setting`.
    pub fn time_needed(&self, setting: DrawSetting<'_>) -> Duration {
        let mut time = setting.time;
        if self.kinds.0.is_empty() {
            return time;
        }
        if let Some(options) = self.stack_options(setting) {
            // Random faults need time to reach each place with each kind once. They may do without
            // that if the scenarios inject every kind, or if the user has set their intervals.
            let must_reach_all = !self.has_scripts() || self.has_unscripted_kinds();
            if must_reach_all && !self.draw.has_intervals() {
                let seconds_to_reach_all = options.time_for_round().as_secs_f64().ceil();
                time = time.max(Duration::from_secs_f64(seconds_to_reach_all));
            }
        } else if self.draw.recovery.is_some() {
            // With `--recovery`, each fault is followed by that time for the cluster to recover.
            time = time.max(self.schedule_options(setting).time_for_turns());
        }

        // Grow the time by half until a trial schedule has room.
        for _ in 0..EXTENSIONS_MAX {
            let drawn = self.draw_kinds(&self.kinds.0, DrawSetting { time, ..setting });
            if !matches!(drawn, Err(DrawError::NoRoom { .. })) {
                break;
            }
            time = time * 3 / 2;
        }
        time
    }
}
