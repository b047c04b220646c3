//! Decides which faults a run has. A *plan* holds all settled options of a run, and `FaultPlan` is
//! its part about faults. It is made from the user's flags and the system's contract.
//!
//! The faults come from one of five sources, which three predicates tell apart:
//!
//! | source | `is_drawn` | `has_scripts` | `has_steps` |
//! |---|---|---|---|
//! | Tribunal's scenarios, and random faults among them (the default) | yes | yes | yes |
//! | only random faults (`only_random`) | yes | no | no |
//! | the scenarios of a campaign file (`playlist`) | no | no | yes |
//! | a schedule file | no | no | no |
//! | the user, during `tribunal up` (`is_on_demand`) | no | no | no |
//!
//! To *draw* is to generate from the seed. A *script* is the steps of one scenario, and a
//! *schedule* is a list of faults with their times.
//!
//! The methods are used in this order:
//!
//! 1. `resolve` settles the kinds of fault, such as `kill` and `partition`.
//! 2. `time_needed` says how long the load must be, so that each kind has *room* next to the
//!    others.
//! 3. `draw_schedule` generates the random faults. They keep to a *budget*, which says how many
//!    nodes the contract lets each kind take away. `draw_between_scripts` and `draw_last_fault`
//!    generate the faults for two special parts of a run.
//! 4. `needed_kinds` says which kinds must have taken effect for a valid verdict.
//!
//! Much depends on how the user chose the kinds:
//!
//! | `--faults` | a kind that cannot apply to this system | a kind without room |
//! |---|---|---|
//! | not given (`is_default`) | is left out | is an error, unless leaving out the `EXTRA_KINDS` helps |
//! | `all` (`has_all_kinds`) | is left out, with a note | is left out |
//! | a list of kinds | is an error | is an error |
//!
//! A *stack* is a system with named services. There, a fault hits a *place*: either a service, or
//! an *edge*, which is the connections from one service to another. `services_alone` returns each
//! service as a system of its own, with its own nodes and contract.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use tribunal_adapter::Extent;
use tribunal_catalog::SystemInfo;
use tribunal_nemesis::netns::{self, is_inside};
use tribunal_nemesis::schedule::{
    self, Budget, DrawError, LastFault, Schedule, ScheduleOptions, ScheduledFault, StackOptions,
    Targets,
};
use tribunal_nemesis::{Cut, FaultKind, FaultOption, Target};
use tribunal_scripts::Playlist;
use tribunal_scripts::scenarios::SCRIPTED_KINDS;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;
use tribunal_workload::WorkloadInfo;

use super::edges::ObservedStart;
use super::fault_flags::{FaultOptions, FaultsArg, Intervals, PerFault, TargetArg};
use super::places::{self, Places};
use super::refusals::require_whole_milliseconds;
use super::roles::KnownRoles;
use super::scenarios::{OnlyRandom, tables};
use super::system::SystemPlan;
use super::target_choice::TargetChoice;
use super::types::{List, NetKind};
use super::{UserOptions, support};

/// The most times that the load's time is extended to make room for its faults.
const EXTENSIONS_MAX: u32 = 4;

/// The kinds that are default faults only if a service names them in `stands`, its list of the
/// faults that it survives.
pub(super) const OPT_IN_KINDS: [FaultKind; 2] = [FaultKind::PowerLoss, FaultKind::Clock];

/// The kinds that Tribunal may add to a system's default faults, because its scenarios use them. In
/// a run with the default faults, the user has not asked for these kinds. So they are dropped from
/// the random faults if those lack room, and the verdict does not require that they take effect.
const EXTRA_KINDS: [FaultKind; 5] = [
    FaultKind::HELD_LINKS,
    FaultKind::PowerLoss,
    FaultKind::Clock,
    FaultKind::CrashAt,
    FaultKind::SlowDisk,
];

#[derive(Clone, Debug, PartialEq)]
pub struct FaultPlan {
    pub kinds: List<FaultKind>,
    /// The file with exactly the faults of the run. Without a file or scripts, the faults are
    /// generated at random.
    pub schedule_file: Option<PathBuf>,
    /// The scripts with all faults of the run. `scenario_file` is their file, if they have one.
    pub playlist: Option<Playlist>,
    pub scenario_file: Option<PathBuf>,
    /// True if the user asks for each fault during the run. `kinds` are then the faults that may
    /// come.
    pub is_on_demand: bool,
    /// The flags that shape random faults, such as `--targets`.
    pub draw: FaultOptions,
    /// True if all kinds were requested at once, so that no single kind must take effect.
    pub has_all_kinds: bool,
    /// True with `--beyond-contract`: the faults may exceed what the system claims to survive.
    pub is_beyond_contract: bool,
    /// True if the kinds are the system's defaults. Kinds that cannot apply to it are then left
    /// out.
    pub is_default: bool,
    /// The reason why the run has no scripted scenarios, if it has none.
    pub only_random: Option<OnlyRandom>,
    /// True if a soak has limited this run mostly to the scenario `walk`. The soak's other runs
    /// cover the remaining scenarios and the random faults.
    pub is_only_walk: bool,
    /// True if clients ignore their rate while a fault waits for an event.
    pub has_bursts: bool,
    /// True if the campaign file has `paced`: each fault waits until the system works again and has
    /// been checked.
    pub asks_for_pace: bool,
    /// The facts that the start of the system has shown, such as its connections. `None` before the
    /// start.
    pub observed: Option<ObservedStart>,
    /// The services that the fault `clock` leaves out, each with the reason.
    pub without_clock: BTreeMap<String, String>,
}

/// The inputs to generating random faults, other than the `FaultPlan`.
#[derive(Clone, Copy)]
pub struct DrawSetting<'a> {
    pub system: &'a SystemPlan,
    /// The length of the load.
    pub time: Duration,
    pub seed: u64,
}

impl FaultPlan {
    /// Settles the kinds of fault and their options, or refuses flags that do not fit the system.
    pub fn resolve(
        options: &UserOptions,
        workload: &WorkloadInfo,
        setting: DrawSetting<'_>,
    ) -> anyhow::Result<FaultPlan> {
        let info = &setting.system.info;
        let asks_for_all = options.faults == Some(FaultsArg::All);
        let playlist = tables::read_playlist(options, workload, setting.system)?;
        let kinds = match (&playlist, &options.faults) {
            (Some(playlist), None) => List(playlist.kinds()),
            _ => kinds_in_options(options, info),
        };

        let mut without_clock = BTreeMap::new();
        if kinds.0.contains(&FaultKind::Clock) {
            without_clock = places::find_services_without_clock(info);
            // Clock faults may work on none of the services. That is an error only if the user has
            // named `clock`.
            let has_named_clock =
                options.faults.is_some() && !asks_for_all && !options.is_on_demand;
            if has_named_clock {
                places::require_any_clock(info, &without_clock)?;
            }
        }

        let requested = FaultPlan {
            kinds,
            without_clock,
            schedule_file: options.schedule.clone(),
            playlist,
            scenario_file: options.scenario_file.clone(),
            is_on_demand: options.is_on_demand,
            draw: places::prefer_services(info, with_timing_of(workload, options, setting.time)),
            has_all_kinds: asks_for_all || options.all_faults.unwrap_or(false),
            is_beyond_contract: options.beyond_contract.unwrap_or(false),
            is_default: options.faults.is_none()
                && options.schedule.is_none()
                && options.scenario.is_empty()
                && !options.is_on_demand,
            only_random: None,
            is_only_walk: false,
            has_bursts: false,
            asks_for_pace: options.paced.unwrap_or(false),
            observed: None,
        };
        places::check_names(info, &requested.draw)?;
        if requested.is_drawn() && !requested.is_beyond_contract {
            let system = setting.system;
            system.check_named_targets(&requested.kinds.0, &requested.draw)?;
        }
        require_whole_milliseconds("--crash-lag", requested.draw.crash_lag)?;

        // Faults that do not fit this cluster are left out, unless the user named them.
        let kinds = match options.faults {
            Some(FaultsArg::All) => requested.supported_kinds(setting)?,
            None if requested.is_drawn() => {
                note_missing_partitions(info);
                requested.fitting_kinds(setting)
            }
            _ => requested.kinds,
        };
        let mut faults = FaultPlan {
            only_random: OnlyRandom::find(options, workload, &kinds.0, setting),
            draw: with_cuts_for(info, &kinds.0, requested.draw),
            kinds,
            ..requested
        };

        faults.add_held_links(setting);
        faults.has_bursts = options
            .bursts
            .unwrap_or(faults.has_steps() && !options.has_fixed_load());

        // Check the flags last, because the faults that are left decide which flags make sense.
        if faults.is_drawn() {
            faults.check_flags(setting.system)?;
        }
        Ok(faults)
    }

    /// Returns whether the faults are generated at random, and not given by a file or by the user.
    pub fn is_drawn(&self) -> bool {
        self.schedule_file.is_none() && self.playlist.is_none() && !self.is_on_demand
    }

    /// Returns whether the run has Tribunal's own scenarios. The scripts of a campaign file do not
    /// count here; see `has_steps`.
    pub fn has_scripts(&self) -> bool {
        self.is_drawn() && self.only_random.is_none()
    }

    /// Returns whether the run has scripts, generated or from a file. Their steps choose nodes
    /// during the run.
    pub fn has_steps(&self) -> bool {
        self.has_scripts() || self.playlist.is_some()
    }

    /// Returns whether a node may lose power although the schedule lists no such fault for it. Only
    /// a schedule file lists all faults in advance. Otherwise, scripts or the user may add some.
    pub fn may_cut_any_power(&self) -> bool {
        self.schedule_file.is_none() && self.kinds.0.contains(&FaultKind::PowerLoss)
    }

    /// Returns whether some kind relies on the random faults; see `is_scripted`.
    pub fn has_unscripted_kinds(&self) -> bool {
        self.kinds.0.iter().any(|kind| !self.is_scripted(*kind))
    }

    /// Returns whether the run can leave this kind to the scenarios, and so does not need the
    /// random faults for it. That holds for the `SCRIPTED_KINDS`, which scenarios are built on. It
    /// holds for another of the `EXTRA_KINDS` only as a default, because a user who names that kind
    /// wants it at random times too.
    pub fn is_scripted(&self, kind: FaultKind) -> bool {
        SCRIPTED_KINDS.contains(&kind) || (EXTRA_KINDS.contains(&kind) && self.is_default)
    }

    /// Adds `held-links`, which stalls single connections, to the defaults of a run with scenarios.
    /// Like a partition, it needs control over the links between nodes. So it is added only if the
    /// run has partitions.
    fn add_held_links(&mut self, setting: DrawSetting<'_>) {
        let (kind, system) = (FaultKind::HELD_LINKS, setting.system);
        // The contract of at least one service must allow the fault on all its nodes.
        let is_promised = |alone: &SystemPlan| alone.fault_budget().of(kind) >= alone.nodes.into();
        if self.is_default
            && self.has_scripts()
            && self.kinds.0.contains(&FaultKind::Partition)
            && all_kinds(&system.info).contains(&kind)
            && system
                .services_alone()
                .iter()
                .any(|(_, it)| is_promised(it))
        {
            self.kinds.0.push(kind);
        }
    }

    /// Returns how long the slowest service took to start, or zero before the start.
    pub fn slowest_start(&self) -> Duration {
        let times = self.observed.iter().flat_map(|it| it.times.values());
        times.copied().max().unwrap_or_default()
    }

    /// Returns whether the verdict accepts that this kind had no effect. This applies only to the
    /// default faults, and to kinds that may find nothing to hit in a correct system. For example,
    /// no node may read the clock, or two services may never talk.
    pub fn is_optional(&self, kind: FaultKind, info: &SystemInfo) -> bool {
        let is_partition_of_services = kind == FaultKind::Partition && info.is_composed();
        let is_between_services = kind.is_on_clients() || is_partition_of_services;
        self.is_default && (EXTRA_KINDS.contains(&kind) || is_between_services)
    }

    /// Returns the kinds of fault that the run should have: those of the plan if the faults are
    /// random, and otherwise those in `schedule`.
    pub fn requested_kinds(&self, schedule: &Schedule) -> Vec<FaultKind> {
        if self.is_drawn() {
            return self.kinds.0.clone();
        }
        schedule.kinds()
    }

    /// Returns the kinds of fault that must take effect.
    pub fn needed_kinds(&self, info: &SystemInfo, schedule: &Schedule) -> Vec<FaultKind> {
        let mut needed = self.requested_kinds(schedule);
        needed.retain(|kind| !info.conventions.optional_faults.contains(kind));
        needed.retain(|kind| !self.is_optional(*kind, info));
        needed
    }

    /// Returns the input for the generator of random faults: the user's flags, within the contract.
    pub fn schedule_options(&self, setting: DrawSetting<'_>) -> ScheduleOptions {
        let info = &setting.system.info;
        let nodes = setting.system.nodes.into();
        let known = KnownRoles::of(info);
        let mut options = ScheduleOptions::new(&self.kinds.0, &known.roles, nodes, setting.time);
        self.draw.apply_to(&mut options);

        // The contract sets two limits, which `--beyond-contract` lifts. `with` has, for each kind,
        // the most nodes that may be away during it, and `clocks` the largest error of a clock.
        // `once` is no limit: it lists the faults that run one command for the whole cluster, and
        // so have no choice of targets.
        let promised = setting.system.fault_budget();
        options.budget.once = promised.once;
        if !self.is_beyond_contract {
            options.budget.with = promised.with;
            options.budget.clocks = promised.clocks;
        }
        for fault in &options.budget.once {
            options.targets.insert(*fault, vec![Target::All]);
        }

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

    /// Like [`Self::schedule_options`], if the system has several services.
    pub(super) fn stack_options(&self, setting: DrawSetting<'_>) -> Option<StackOptions> {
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
    fn draw_kinds(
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

    /// Returns this plan adjusted to the edges that the start of the system has shown. Until then,
    /// the edges were guessed from the manifest's `depends-on`. A kind that has no place left is
    /// dropped.
    pub fn with_observed(&self, observed: ObservedStart, setting: DrawSetting<'_>) -> FaultPlan {
        let mut faults = FaultPlan {
            observed: Some(observed),
            ..self.clone()
        };
        let mut kinds_with_place = faults.kinds.clone();
        kinds_with_place
            .0
            .retain(|kind| faults.has_nodes_for(*kind, setting));

        // Do not drop a kind that the user named. Keep the guessed edges instead, and the run then
        // shows that the kind has no effect.
        let are_kinds_named = !self.is_default && !self.has_all_kinds;
        if kinds_with_place != faults.kinds && are_kinds_named {
            return self.clone();
        }
        faults.kinds = kinds_with_place;
        faults
    }

    /// Generates the random faults. The fault that closes a run is separate; see `draw_last_fault`.
    pub fn draw_schedule(&self, setting: DrawSetting<'_>) -> anyhow::Result<Schedule> {
        let mut kinds = self.kinds.0.clone();
        loop {
            match self.draw_kinds(&kinds, setting) {
                Ok(drawn) => return Ok(drawn),
                // With `--faults all`, drop the kinds that do not fit into the time.
                Err(DrawError::NoRoom { fault }) if self.has_all_kinds && kinds.len() > 1 => {
                    kinds.retain(|kind| *kind != fault);
                }
                // Among the defaults, the extra kinds are the first to go.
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

    /// Generates as many of the scripted kinds as fit into a few seconds between scripts.
    pub(super) fn draw_between_scripts(&self, setting: DrawSetting<'_>) -> Vec<ScheduledFault> {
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

    /// Like `draw_last_fault`, for one service. The fault hits as many nodes as possible, as long
    /// as the service must still serve without them.
    fn draw_last_fault_within(&self, system: &SystemPlan, seed: u64) -> Option<LastFault> {
        let budget = system.fault_budget();
        let mut kinds = self.kinds.0.clone();
        kinds.retain(|kind| budget.of(*kind) > 0);

        // The restart of a user's server may take longer than the rest of the run. So do not end
        // its processes, if the contract allows a pause or a partition instead.
        let has_alternative =
            budget.of(FaultKind::Pause) > 0 || budget.of(FaultKind::Partition) > 0;
        if has_alternative && !system.info.is_built_in() {
            kinds.retain(|kind| !kind.ends_processes());
        }

        // Hit at most a minority, and stay within `--max-faulty` and the budget of every kind.
        let limits = kinds.iter().map(|kind| budget.of(*kind));
        let limits = limits.chain(self.draw.max_faulty.map(usize::from));
        let most = limits.fold(Extent::Minority.of(system.nodes.into()), usize::min);

        let counts = (1..=most).rev();
        let mut drawn =
            counts.filter_map(|count| LastFault::draw(seed, &kinds, system.nodes, count));
        drawn.find(|last| system.must_serve(last))
    }

    /// Chooses the *last fault*, that of the scenario `minority-down`. It keeps a few nodes broken
    /// at the end of the load, in a service that must serve without them.
    pub fn draw_last_fault(&self, system: &SystemPlan, seed: u64) -> Option<LastFault> {
        let mut candidates = Vec::new();
        for (service, alone) in system.services_alone() {
            candidates.extend(self.draw_last_fault_within(&alone, seed).map(|within| {
                // Translate the service's own node numbers into those of the whole system.
                let nodes = within.nodes().iter().filter_map(|it| service.node_at(*it));
                LastFault {
                    fault: within.fault,
                    targets: Targets::Nodes(nodes.collect()),
                }
            }));
        }
        candidates.retain(|last| system.must_serve(last));

        // The seed selects one of the services. The remainder is `None` if there is no candidate.
        let index = seed.checked_rem(candidates.len() as u64)?;
        Some(candidates.swap_remove(index as usize))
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

    /// Refuses flags for random faults that do not fit the kinds, the contract, or the roles that
    /// the system's nodes report.
    fn check_flags(&self, system: &SystemPlan) -> anyhow::Result<()> {
        self.draw.check(&system.info, &self.kinds)?;
        if !self.is_beyond_contract {
            system.check_contract(&self.kinds.0, &self.draw)?;
        }
        KnownRoles::of(&system.info).check_flags(&self.draw)
    }

    /// Returns the kinds for which there are enough nodes, and which the system claims to survive.
    fn fitting_kinds(&self, setting: DrawSetting<'_>) -> List<FaultKind> {
        let mut kinds = self.kinds.clone();
        if setting.system.info.stack().is_some() {
            kinds
                .0
                .retain(|kind| self.has_place_in_stack(*kind, setting));
            return kinds;
        }

        // Ignore the user's targets and shapes here, so that only the cluster's size rules a kind
        // out. A target that does not fit should be an error, and not remove a fault silently.
        let mut at_any_target = self.clone();
        at_any_target.draw.targets = None;
        at_any_target.draw.shapes = None;
        let budget = setting.system.fault_budget();
        kinds
            .0
            .retain(|kind| at_any_target.has_nodes_for(*kind, setting));
        kinds
            .0
            .retain(|kind| self.is_beyond_contract || budget.of(*kind) > 0);
        kinds
    }

    /// Returns whether a kind has a place in the stack. A user who names only edges or services
    /// wants no faults elsewhere.
    fn has_place_in_stack(&self, kind: FaultKind, setting: DrawSetting<'_>) -> bool {
        let targets = List::items(&self.draw.targets);
        // A target such as `db` or `app->db`, and not `leader` or `kill:db`.
        let is_plain_place =
            |it: &TargetArg| it.fault.is_none() && !matches!(it.value, TargetChoice::Nodes(_));
        let allows_other_places = !targets.iter().any(is_plain_place);
        let is_wanted = allows_other_places || targets.iter().any(|it| it.applies_to(kind));
        is_wanted && self.has_nodes_for(kind, setting)
    }

    /// Returns the fitting kinds that the system and this host support. Prints a note about the
    /// others.
    fn supported_kinds(&self, setting: DrawSetting<'_>) -> anyhow::Result<List<FaultKind>> {
        let system = setting.system;
        let adapter = system.info.start(system.bug.as_deref(), system.tuning())?;
        // The harness has two ways into the traffic. Its *router* relays single messages between
        // the nodes, and can do most faults on packets with those. The *switch*, the virtual
        // network, sees every packet.
        let uses_router = system.uses_router();
        let can_hit_packets = uses_router || can_have_switch(system);

        let mut kinds = self.fitting_kinds(setting);
        kinds.0.retain(|kind| {
            let needs_packets = kind.is_on_packets() || kind.is_on_clients();
            let lacks_packets = needs_packets && !can_hit_packets;
            let is_beyond_network = lacks_packets || (uses_router && is_beyond_routers(*kind));
            !is_beyond_network && support::check_faults(&system.info, &*adapter, &[*kind]).is_ok()
        });

        // To get a network namespace, the program starts itself again inside one. The outer process
        // has then printed the note already.
        let mut left_out = self.kinds.clone();
        left_out.0.retain(|kind| !kinds.0.contains(kind));
        if !left_out.0.is_empty() && !is_inside() {
            let name = system.name();
            eprintln!(
                "note: these faults are left out, since {name} or this host does not support them: {left_out}"
            );
        }
        Ok(kinds)
    }

    /// Returns whether a kind of fault has any target, by generating a trial schedule.
    fn has_nodes_for(&self, kind: FaultKind, setting: DrawSetting<'_>) -> bool {
        match self.draw_kinds(&[kind], setting) {
            Err(DrawError::NoTarget { .. } | DrawError::NoPlace { .. }) => false,
            // The nodes exist, but the contract spares them. In a stack, this means that no service
            // allows the kind, so it has no place. Any other system has its one contract checked
            // separately, so only the nodes matter here.
            Err(DrawError::Budget { .. }) => setting.system.info.stack().is_none(),
            _ => true,
        }
    }

    /// Suggests a change of flags for an error in generating the schedule.
    fn draw_hint(&self, error: &DrawError, setting: DrawSetting<'_>) -> Option<String> {
        match error {
            DrawError::NoTarget { .. } => {
                let mut kinds = self.kinds.clone();
                kinds.0.retain(|kind| self.has_nodes_for(*kind, setting));
                if kinds.0.is_empty() {
                    return Some("try more nodes".to_owned());
                }
                Some(format!("try more nodes, or --faults {kinds}"))
            }
            DrawError::NoPlace { .. } => Some(
                "a service needs the keys for it, a contract that allows it, and a place among \
                 --targets; or leave it out of --faults"
                    .to_owned(),
            ),
            DrawError::Budget { fault, .. } | DrawError::NoRoom { fault } => {
                let services = setting.system.services_alone();
                let mut systems = services
                    .iter()
                    .map(|(_, alone)| alone)
                    .chain([setting.system]);
                // A stack without room needs more time. Otherwise, name the first limit on nodes.
                let stack_lacks_time = setting.system.info.stack().is_some()
                    && matches!(error, DrawError::NoRoom { .. });
                let time_hint = || format!("try --time {}", Time(self.time_needed(setting)));
                let limit_hint = systems.find_map(|system| self.limit_hint(*fault, system));
                stack_lacks_time.then(time_hint).or(limit_hint)
            }
            _ => None,
        }
    }

    /// Returns the reason why a kind of fault may hit only a few nodes, and what to change. The
    /// reason is the stricter of `--max-faulty` and the contract. `None` if neither sets a limit.
    fn limit_hint(&self, kind: FaultKind, system: &SystemPlan) -> Option<String> {
        /// The result of `Budget::of` for a kind without a limit.
        const UNLIMITED: usize = usize::MAX;

        let by_max_faulty = Budget {
            all: self.draw.max_faulty.map(usize::from),
            ..Budget::default()
        };
        let promised = if self.is_beyond_contract {
            UNLIMITED
        } else {
            system.fault_budget().of(kind)
        };

        let flag = if kind.has_option(FaultOption::Shape) {
            "--shapes"
        } else {
            "--targets"
        };
        let fewer = format!("try {flag} with fewer nodes");
        match by_max_faulty.of(kind) {
            UNLIMITED if promised == UNLIMITED => None,
            most if most <= promised => Some(format!(
                "--max-faulty {most} allows no more: {fewer}, or a higher --max-faulty"
            )),
            _ => {
                let promise = system.describe_promise(kind);
                Some(format!("{promise}: {fewer}, or add --beyond-contract"))
            }
        }
    }
}

/// Returns the kinds that `--faults` names, or else the system's defaults.
fn kinds_in_options(options: &UserOptions, info: &SystemInfo) -> List<FaultKind> {
    match &options.faults {
        Some(FaultsArg::These(kinds)) => kinds.clone(),
        Some(FaultsArg::All) => List(all_kinds(info)),
        None if options.is_on_demand => List(all_kinds(info)),
        None => List([info.faults.clone(), promised_kinds(info)].concat()),
    }
}

/// Returns those of the `OPT_IN_KINDS` that some service names in `stands`, and that work for that
/// service on this host.
fn promised_kinds(info: &SystemInfo) -> Vec<FaultKind> {
    let services: Vec<SystemInfo> = match info.stack() {
        Some(stack) => stack
            .lasting_services()
            .map(|it| info.of_service(it))
            .collect(),
        None => vec![info.clone()],
    };

    let mut kinds = OPT_IN_KINDS.to_vec();
    kinds.retain(|kind| {
        let mut promising = services.iter().filter(|it| it.names_promise(*kind));
        !info.is_remote() && promising.any(|it| it.find_obstacle(*kind).is_none())
    });
    kinds
}

/// Returns all kinds of fault. A system's own fault hides a built-in one with the same name.
fn all_kinds(info: &SystemInfo) -> Vec<FaultKind> {
    let own = info.own_faults();
    let mut built_in = FaultKind::ALL.to_vec();
    built_in.retain(|kind| own.iter().all(|it| it.name() != kind.name()));
    [built_in, own].concat()
}

/// Returns the user's flags for random faults, completed with the workload's own timing: how often
/// a fault comes, and how long it lasts. Not every workload has one. It does not apply if the user
/// has set intervals, or a load that is shorter than the workload's default.
fn with_timing_of(workload: &WorkloadInfo, options: &UserOptions, time: Duration) -> FaultOptions {
    let draw = options.draw.clone();
    let Some((interval, lasts)) = workload.defaults.faults else {
        return draw;
    };
    let is_drawn = options.faults != Some(FaultsArg::NONE)
        && options.schedule.is_none()
        && options.scenario.is_empty();
    if !is_drawn || time < workload.defaults.time || draw.has_intervals() {
        return draw;
    }

    let for_all = |value| Some(Intervals(vec![PerFault { fault: None, value }]));
    FaultOptions {
        fault_interval: for_all(Time(interval)),
        fault_lasts: for_all(Time(lasts)),
        ..draw
    }
}

/// Makes partitions lose single messages, unless the user has chosen the cuts. A partition that
/// only holds messages delivers them after the heal. That would hide a sender that forgets to send
/// a lost message again.
fn with_cuts_for(info: &SystemInfo, kinds: &[FaultKind], mut draw: FaultOptions) -> FaultOptions {
    // Only a system that sends each message as a line has single messages that the harness can
    // drop. `Reset` drops them.
    if info.sends_lines() && kinds.contains(&FaultKind::Partition) {
        draw.cuts.get_or_insert(List(vec![Cut::Reset]));
    }
    draw
}

/// Returns whether the run can have the virtual network, which needs a network namespace.
fn can_have_switch(system: &SystemPlan) -> bool {
    system.net != NetKind::Proxy
        && !system.info.is_remote()
        && (is_inside() || netns::probe().is_ok())
}

/// Returns whether the router, which relays whole messages between the nodes, cannot inject a
/// fault. Such a fault needs the virtual network.
pub fn is_beyond_routers(fault: FaultKind) -> bool {
    fault == FaultKind::Corrupt || fault.is_on_clients()
}

/// Prints a note that a run on other hosts has no partitions, unless the system's own faults cut
/// links.
fn note_missing_partitions(info: &SystemInfo) {
    if !info.is_remote() {
        return;
    }

    let unless = if info.own_faults().is_empty() {
        ""
    } else {
        " unless one of its own faults cuts links"
    };
    eprintln!(
        "note: this run has no partitions{unless}, because the nodes of {} run elsewhere; to add \
         some, write commands that cut links under [fault.cut-links] in system.toml",
        info.name
    );
}
