//! The first step of a run: the user's options and a system become a [`Plan`]. No node runs yet.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! | module | holds |
//! |---|---|
//! | [`options`], [`fault_flags`], [`node_counts`], [`target_choice`], [`types`] | [`UserOptions`]: the options that the user gave |
//! | [`system`], [`load`], [`faults`], [`time`], [`deadlines`], [`checks`], [`series`] | the parts of a plan |
//! | [`wider_contract`], `limits` | the promises and the time limits that a campaign file adds |
//! | `seed`, `refusals` | a random seed, and small checks of flags that several parts share |
//! | `stress` | harsher defaults for the main built-in protocols |
//! | [`variety`] | three extras of a run: large values, a burst of contention, and an operator's commands |
//! | [`contract`], [`roles`], [`support`] | the promises and abilities of a system; all else is refused |
//! | [`scenarios`] | the facts about a system that scenarios need, and the scenarios of a campaign file |
//! | [`schedule`], [`test_plan`] | the random faults of a run or those of a file, and the commands of the user's tests |
//! | [`real_disk`] | whether the folder of a run can show a power failure |
//! | `fault_order` | one fault that the user asks for during a run |
//! | [`edges`], [`places`] | the connections between several services, and which services and connections get which faults |
//! | [`simulation`] | the episodes of a run in virtual time |
//! | [`swarm`] | the options that each run of a soak chooses at random |
//! | [`folder`], `file`, `file_version`, `checkout` | a run's folder, the campaign file in it, and that file's version and paths |
//! | [`testing`] | plans for tests |
//!
//! A *script* is the steps of one scenario, and a `Playlist` is a list of scripts, as in a campaign
//! file. To *draw* is to choose at random, from the seed.

#![allow(missing_docs, reason = "only the program uses this crate")]
// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

#[macro_use]
extern crate tribunal_terminal;

mod checkout;
pub mod checks;
pub mod contract;
pub mod deadlines;
pub mod edges;
pub mod fault_flags;
mod fault_order;
pub mod faults;
mod file;
mod file_version;
pub mod folder;
mod limits;
pub mod load;
pub mod node_counts;
mod options;
mod places;
pub mod real_disk;
mod refusals;
mod roles;
pub mod scenarios;
pub mod schedule;
pub mod seed;
pub mod series;
pub mod simulation;
mod stress;
mod support;
pub mod swarm;
pub mod system;
mod target_choice;
pub mod test_plan;
pub mod testing;
#[cfg(test)]
mod tests;
mod time;
pub mod types;
mod variety;
pub mod wider_contract;

use std::time::Duration;

use tribunal_adapter::System;
use tribunal_adapter::node_names::with_names;
use tribunal_adapter::service::Placement;
use tribunal_adapter::template::Template;
use tribunal_catalog::lookup;
use tribunal_histories::FailedCas;
use tribunal_nemesis::netns::is_inside;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{FaultKind, node_name};
use tribunal_report::hosts::Hosts;
use tribunal_scripts::{Playlist, Step};
use tribunal_terminal::units::Time;

use self::checks::CheckPlan;
use self::deadlines::Deadlines;
use self::fault_flags::FaultOptions;
use self::faults::FaultPlan;
use self::load::LoadPlan;
pub use self::options::UserOptions;
use self::series::{DrawnParts, SeriesState};
use self::system::SystemPlan;
use self::test_plan::TestPlan;
use self::time::LoadTime;
use self::types::List;

/// The maximum number of nodes. It is small because every ordered pair of nodes has a link.
const NODES_MAX: u8 = 64;

/// The maximum number of clients. Each client has a connection, and many systems have a thread for
/// each connection.
pub const CONCURRENCY_MAX: u16 = 1024;

/// The largest seed, which is the largest integer in TOML.
pub const SEED_MAX: u64 = i64::MAX as u64;

/// The options of a run, with all defaults filled in. Each part has one function that completes it
/// and refuses options that cannot work.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub seed: u64,
    pub system: SystemPlan,
    pub load: LoadPlan,
    pub faults: FaultPlan,
    pub time: LoadTime,
    pub deadlines: Deadlines,
    pub checks: CheckPlan,
    /// Says whether the run stands by itself, or is one of several, as in a soak.
    pub series: SeriesState,
}

impl Plan {
    /// Returns the host names that `[cluster] hosts` gives to the nodes.
    pub fn hosts(&self) -> Hosts {
        let service = self.system.info.client_service();
        let Some(Placement::Local(local)) = service.map(|service| service.placement) else {
            return Hosts::default();
        };

        let names = (1..=self.system.nodes).map(node_name);
        let pairs = names.zip(local.hosts.iter().map(|host| host.0.clone()));
        // Leave out host names that equal the node's own name.
        Hosts(pairs.filter(|(node, host)| node != host).collect())
    }

    /// Builds the plan from the user's options, or says why they cannot work.
    pub fn resolve(options: &UserOptions) -> anyhow::Result<Plan> {
        let system = SystemPlan::resolve(options)?;
        let options = &simulation::with_defaults(options);
        // Make the system's own node names, such as `app-1`, apply while the options are parsed.
        with_names(system.names(), || Plan::for_system(system, options))
    }

    fn for_system(system: SystemPlan, options: &UserOptions) -> anyhow::Result<Plan> {
        // All other defaults depend on the seed, the workload and the requested time.
        let seed = options.seed.unwrap_or_else(seed::random_seed);
        let workload = load::choose_workload(options, &system.info)?;
        let requested = LoadTime::requested(options, workload)?;

        let load = LoadPlan::resolve(options, &system, workload, requested.length)?;
        // `draw_setting` bundles the inputs for random faults: the system, the length of the load,
        // and the seed.
        let faults = FaultPlan::resolve(options, workload, requested.draw_setting(&system, seed))?;
        let time = requested.with_room_for(&faults, &system, seed);
        let checks = CheckPlan::resolve(options, &system.info, &load)?;

        // Warn if `run` is not known to reveal this seeded bug. In a network namespace, the outer
        // process has already done so.
        if let Some(bug) = &system.bug
            && !is_inside()
        {
            lookup::warn_if_hidden(system.info.bug(bug)?, "run");
        }

        let plan = Plan {
            seed,
            system,
            load,
            faults,
            time,
            deadlines: Deadlines::resolve(options),
            checks,
            series: SeriesState::Alone,
        };
        // Give the main built-in protocols harsher defaults, such as frequent snapshots.
        Ok(plan.with_stress(options))
    }

    /// Returns the plan for the run of a series whose seed is `offset` after this plan's seed.
    pub fn in_series(&self, offset: u64) -> Plan {
        Plan {
            seed: self.seed.wrapping_add(offset) & SEED_MAX,
            // So far, the series has chosen none of this run's options at random.
            series: SeriesState::InSeries(DrawnParts::default()),
            ..self.clone()
        }
    }

    /// Returns this plan with the scripts of `playlist` in place of its faults. With a `time`, the
    /// scripts repeat until that time is up. Without one, the run lasts as long as their rounds do.
    pub fn with_playlist(&self, playlist: Playlist, time: Option<Time>) -> Plan {
        // The new plan is often meant to reproduce a failure of this one. Nodes that may lose power
        // have their file calls intercepted, which changes their timing. So keep that kind of
        // fault, even if no script has it.
        let mut kinds = playlist.kinds();
        if self.faults.may_cut_any_power() && !kinds.contains(&FaultKind::PowerLoss) {
            kinds.push(FaultKind::PowerLoss);
        }

        let mut plan = self.clone();
        plan.time = time.map_or(LoadTime::FOR_ROUNDS, LoadTime::fixed);
        plan.faults = FaultPlan {
            kinds: List(kinds),
            playlist: Some(playlist),
            scenario_file: None,
            schedule_file: None,
            draw: FaultOptions::default(),
            has_all_kinds: false,
            is_only_walk: false,
            ..plan.faults
        };
        plan
    }

    /// Refuses a plan that the system's adapter, or this host, cannot carry out.
    pub fn check_support(&self, adapter: &dyn System, schedule: &Schedule) -> anyhow::Result<()> {
        support::check_use(self)?;
        if self.faults.simulation.is_some() {
            // Virtual time has its own clocks and disks, which work for every program.
            support::check_load(&self.system.info, &self.load)?;
            return support::check_compaction(adapter, self.system.compact_after);
        }
        self.check_script_support(adapter)?;
        let kinds = self.faults.requested_kinds(schedule);
        if self.faults.is_drawn() {
            support::check_faults(&self.system.info, adapter, &kinds)?;
        } else {
            // Check each kind separately, so that the error does not suggest `--faults`, which
            // would drop the user's schedule.
            for kind in kinds {
                support::check_faults(&self.system.info, adapter, &[kind])?;
            }
        }
        support::check_load(&self.system.info, &self.load)?;
        support::check_compaction(adapter, self.system.compact_after)?;
        support::check_crashes(adapter, &self.faults.draw, schedule)?;
        support::check_syscalls(adapter, schedule)
    }

    /// Returns the time that the system may take to work again after a heal. That is the longest of
    /// the run's own deadline for service, the manifest's `limits.recovery`, and four election
    /// timeouts.
    pub fn recovery_limit(&self) -> Duration {
        let two_election_timeouts = self.system.blocked_after();
        self.deadlines
            .service()
            .max(self.system.promised_recovery())
            .max(2 * two_election_timeouts)
    }

    /// Returns the nodes that stay down until a `start` step. A script with such nodes is the only
    /// script of its run.
    pub fn late_nodes(&self) -> Vec<u8> {
        let scripts = self.faults.playlist.iter().flat_map(|it| &it.scripts);
        scripts.flat_map(|it| it.down.clone()).collect()
    }

    /// Returns whether there are enough clients to give every node a writer. Half of the clients
    /// may only read, so with too few of them no write reaches the leader.
    pub fn has_writers_everywhere(&self) -> bool {
        self.load.concurrency >= 2 * u16::from(self.system.client_nodes())
    }

    /// Returns whether a compare-and-set that is refused without an error can be checked like a
    /// read. By default, it says that the register had another value. With `failed-cas = "fail"` in
    /// the manifest, it says only that nothing was changed.
    pub fn checks_refused_cas(&self) -> bool {
        let declared = self
            .system
            .info
            .manifest()
            .and_then(|it| it.says.failed_cas);
        self.load.workload.is_register() && declared != Some(FailedCas::Fail)
    }

    /// Returns whether the run itself uses the system, with a workload or with the user's tests.
    pub fn has_clients(&self) -> bool {
        // A run without a workload has the placeholder `TESTS_ONLY`. So `has_only_tests` is true
        // for it, even if it has no tests either.
        let has_workload = !self.load.workload.has_only_tests();
        self.load.has_tests || has_workload
    }

    /// Finds the commands of the user's tests, if there are any.
    pub fn find_tests(&self) -> anyhow::Result<Option<TestPlan>> {
        TestPlan::find(&self.system, &self.load, self.seed)
    }

    /// Returns whether nodes, drivers or tests reach the local nodes by their host names.
    pub fn needs_host_names(&self) -> bool {
        let info = &self.system.info;
        // Look for a host placeholder in the commands that the user wrote: the test, and the steps
        // of scripts.
        let steps = self.faults.playlist.iter().flat_map(Playlist::steps);
        let commands = self.load.test.iter().chain(steps.flat_map(Step::templates));
        let mut words = commands.flat_map(|word| Template::parse(word));
        // Only the programs that a manifest starts on this host get such names from the run.
        let has_local_programs = info.programs().next().is_some();
        let is_used_by_command = has_local_programs && words.any(|word| word.has_host());
        is_used_by_command || info.manifest().is_some_and(|it| it.says.needs_host_names())
    }
}
