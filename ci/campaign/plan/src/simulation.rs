//! The part of a plan that only a run in virtual time has: its episodes, and the faults that they
//! may use.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tribunal_catalog::SystemInfo;
use tribunal_nemesis::{FaultKind, Node};
use tribunal_scripts::episodes::EpisodeList;
use tribunal_terminal::output::shell_word;
use tribunal_terminal::program;
use tribunal_workload::{Judge, Sizes, WorkloadInfo};

use super::fault_flags::{FaultOptions, FaultsArg};
use super::faults::{FaultPlan, OPT_IN_KINDS};
use super::system::SystemPlan;
use super::types::{List, NetKind};
use super::{Plan, UserOptions};

/// The kinds of fault that episodes have.
pub const KINDS: [FaultKind; 5] = [
    FaultKind::Kill,
    FaultKind::Pause,
    FaultKind::Partition,
    FaultKind::PowerLoss,
    FaultKind::Clock,
];

/// The environment variable of a run that is only one of the many tries of its command.
pub const TRY_VARIABLE: &str = "TRIBUNAL_SIMULATED_RUN";

/// The reason why a Compose file is refused.
pub const CONTAINERS: &str = "its nodes are containers";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// A day in the year 2106, after which programs with 32 bits for their seconds fail.
const DAY_MAX: u32 = 49_700;

#[derive(Clone, Debug, PartialEq)]
pub struct Simulation {
    pub episodes: EpisodeList,
    /// The day at whose start the clocks of the nodes begin, counted from 1970.
    pub day: u32,
    /// The real time after which no further episode begins.
    pub ends_at: Option<SystemTime>,
}

impl Simulation {
    pub fn time_of_day(&self) -> Duration {
        DAY * self.day.min(DAY_MAX)
    }
}

/// Returns the default for `Simulation::day`. A fixed day would invalidate the user's certificates,
/// and with an earlier one, the times of files from before the run might lie in the future.
fn tomorrow() -> u32 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    (now.unwrap_or_default().as_secs() / DAY.as_secs()) as u32 + 1
}

/// Returns the usage error for a system that cannot be simulated. `why` is a clause.
pub fn refusal(system: &SystemPlan, why: &str) -> anyhow::Error {
    refusal_of(system.name(), &system.source, why)
}

/// Like [`refusal`], for a system that has not been read. `source` names it in a command.
pub fn refusal_of(name: &str, source: &str, why: &str) -> anyhow::Error {
    let source = shell_word(source);
    tribunal_terminal::exit::usage(format!(
        "{name} cannot be simulated: {why}; test it in real time instead: {} run {source}",
        program::name()
    ))
}

/// Returns the options with the defaults of episodes, if they have any. Episodes make few calls, and
/// their processor time decides how much they find.
pub(crate) fn with_defaults(options: &UserOptions) -> UserOptions {
    let mut options = options.clone();
    if options.episodes.is_some() {
        options.sizes.get_or_insert(Sizes::Small);
        options.pressure.get_or_insert_default();
        options.maintenance.get_or_insert(false);
    }
    options
}

/// Returns the faults of a run with these episodes, or refuses options that need real time.
pub(crate) fn resolve(
    options: &UserOptions,
    episodes: &EpisodeList,
    workload: &WorkloadInfo,
    system: &SystemPlan,
) -> anyhow::Result<FaultPlan> {
    if system.info.is_remote() {
        return Err(refusal(system, "its nodes run elsewhere"));
    }
    if system.info.containers.is_some() {
        return Err(refusal(system, CONTAINERS));
    }
    if workload.has_only_tests() {
        return Err(refusal(
            system,
            "episodes need a driver, and it has only tests",
        ));
    }
    if workload.judge == Judge::Detection {
        return Err(refusal(system, "its workload needs faults at fixed times"));
    }
    if let Some(option) = find_option_of_real_time(options) {
        refuse!("episodes choose their own faults and times, so they cannot have {option}");
    }

    let is_beyond_contract = options.beyond_contract.unwrap_or(false);
    let kinds = choose_kinds(options, system)?;
    if matches!(options.faults, Some(FaultsArg::These(_))) && !is_beyond_contract {
        system.check_contract(&kinds, &FaultOptions::default())?;
    }
    Ok(FaultPlan {
        kinds: List(kinds),
        simulation: Some(Simulation {
            episodes: episodes.clone(),
            day: options.virtual_day.unwrap_or_else(tomorrow),
            ends_at: None,
        }),
        is_beyond_contract,
        is_default: options.faults.is_none(),
        schedule_file: None,
        playlist: None,
        scenario_file: None,
        is_on_demand: false,
        draw: FaultOptions::default(),
        has_all_kinds: matches!(options.faults, Some(FaultsArg::All)),
        only_random: None,
        is_only_walk: false,
        has_bursts: false,
        asks_for_pace: false,
        observed: None,
        without_clock: BTreeMap::new(),
    })
}

fn find_option_of_real_time(options: &UserOptions) -> Option<&'static str> {
    let has_proxies = matches!(options.net, Some(NetKind::Proxy | NetKind::Router));
    let has_pressure = options.pressure.is_some_and(|time| !time.0.is_zero());
    let options = [
        (options.schedule.is_some(), "`schedule`"),
        (!options.scenario.is_empty(), "scenarios"),
        (options.is_on_demand, "faults on demand"),
        (
            options.draw != FaultOptions::default(),
            "options for random faults",
        ),
        (options.time.is_some(), "`time`"),
        (options.maintenance == Some(true), "`maintenance`"),
        (!options.test.is_empty(), "a test command"),
        (has_pressure, "`pressure`"),
        (has_proxies, "another `net` than `switch`"),
    ];
    options
        .into_iter()
        .find_map(|(is_set, name)| is_set.then_some(name))
}

fn choose_kinds(options: &UserOptions, system: &SystemPlan) -> anyhow::Result<Vec<FaultKind>> {
    let mut kinds = KINDS.to_vec();
    match &options.faults {
        Some(FaultsArg::These(List(named))) => {
            if let Some(kind) = named.iter().find(|kind| !KINDS.contains(kind)) {
                refuse!(
                    "episodes have only the faults {}, not {kind}; `run` has that",
                    List(kinds)
                );
            }
            return Ok(named.clone());
        }
        Some(FaultsArg::All) => {}
        None => kinds.retain(|kind| is_default(*kind, &system.info)),
    }

    let services = system.services_alone();
    let is_promised = |kind| {
        services
            .iter()
            .any(|(_, it)| it.fault_budget().of(kind) > 0)
    };
    kinds.retain(|kind| options.beyond_contract == Some(true) || is_promised(*kind));
    let needs_peers = |kind| matches!(kind, FaultKind::Partition | FaultKind::Pause);
    kinds.retain(|kind| !needs_peers(*kind) || system.nodes > 1);
    Ok(kinds)
}

fn is_default(kind: FaultKind, info: &SystemInfo) -> bool {
    info.faults.contains(&kind) || OPT_IN_KINDS.contains(&kind) && info.names_promise(kind)
}

impl Plan {
    /// Returns the kinds of fault that episodes may have at a node. If some services name a kind
    /// such as `power-loss` in their contracts, the others do not get it.
    pub fn simulated_kinds_for(&self, node: Node) -> Vec<FaultKind> {
        let services = self.system.services_alone();
        let of_node = services.iter().find(|(it, _)| it.nodes().contains(&node));
        let is_left_to_others = |kind: FaultKind| {
            let is_named = of_node.is_some_and(|(_, it)| it.info.names_promise(kind));
            OPT_IN_KINDS.contains(&kind) && self.system.info.names_promise(kind) && !is_named
        };

        let mut kinds = self.faults.kinds.0.clone();
        kinds.retain(|kind| !is_left_to_others(*kind));
        kinds
    }

    /// Returns this simulated plan with other episodes.
    pub fn with_episodes(&self, episodes: EpisodeList) -> Plan {
        let mut plan = self.clone();
        if let Some(simulation) = &mut plan.faults.simulation {
            simulation.episodes = episodes;
        }
        plan
    }
}
