//! Decides which system a run tests, and with which nodes. `SystemPlan::resolve` looks the system
//! up, applies options such as `--nodes` and `--set`, and refuses those that it cannot have.
//!
//! A system is either built into this program, or described by a manifest. A manifest can have
//! several named services, which are then its *stack*. A service is *lasting* if it runs all the
//! time, unlike a job that runs once during the start, such as a migration.

mod validation;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tribunal_adapter::node_names;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::{SystemInfo, lookup};
use tribunal_runtime::systems::Tuning;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;

use self::validation::check_addresses;
use super::UserOptions;
use super::limits::CampaignLimits;
use super::node_counts::NodesArg;
use super::types::{NetKind, SettingArg};
use super::wider_contract::WiderContract;

/// The part of a run's plan that describes the system under test.
#[derive(Clone, Debug, PartialEq)]
pub struct SystemPlan {
    /// The system's name, or the full path of its manifest.
    pub source: String,
    pub info: SystemInfo,
    pub bug: Option<String>,
    /// The number of nodes in all lasting services together.
    pub nodes: u8,
    /// The value of `--net`: the way in which the harness gets between the nodes.
    pub net: NetKind,
    /// The settings from `--set`.
    pub set: Vec<SettingArg>,
    /// The services of a Compose file that `--without` leaves out.
    pub without: Vec<String>,
    /// The campaign file's additions to the contract. Without a stack, the contract in `info`
    /// includes them already. In a stack, each service has its own contract, to which
    /// `services_alone` adds them.
    pub wider_contract: WiderContract,
    /// The campaign file's time limits. The manifest in `info` includes them already.
    pub limits: CampaignLimits,

    // Only built-in systems have the settings below.
    pub election_timeout: Option<Time>,
    pub heartbeat: Option<Time>,
    pub disk_delay: Option<Time>,
    pub disk_jitter: Option<Time>,
    pub compact_after: Option<u32>,
    /// True if each node records a *trace*: every step of its state machine.
    pub trace: bool,
}

impl SystemPlan {
    pub fn resolve(options: &UserOptions) -> anyhow::Result<SystemPlan> {
        let Some(name) = &options.system else {
            refuse!("expected a system, such as `tribunal run raft`");
        };
        let set = SettingArg::with_secrets(&options.set)?;
        let info =
            tribunal_catalog::find_with(name, &SettingArg::settings(&set), &options.without)?;
        if !options.without.is_empty() && info.containers.is_none() {
            refuse!(
                "--without names services of a Compose file, and {} has none; leave it out",
                info.name
            );
        }
        if let Some(bug) = &options.bug {
            info.bug(bug)?;
        }

        let limits = options.limits.clone().unwrap_or_default();
        let (mut info, nodes) = choose_nodes(options.nodes.as_ref(), limits.apply_to(info)?)?;
        let wider_contract = options.contract.clone().unwrap_or_default();
        if info.stack().is_none() {
            wider_contract.apply_to(&mut info.contract);
        }

        let source = match info.file() {
            Some(file) => file.to_string_lossy().into_owned(),
            None => name.clone(),
        };
        let system = SystemPlan {
            source,
            bug: options.bug.clone(),
            nodes,
            net: options.net.unwrap_or_default(),
            set,
            without: options.without.clone(),
            wider_contract,
            limits,
            election_timeout: options.election_timeout,
            heartbeat: options.heartbeat,
            disk_delay: options.disk_delay,
            disk_jitter: options.disk_jitter,
            compact_after: options.compact_after,
            trace: options.trace.unwrap_or_else(|| needs_traces(&info)),
            info,
        };

        system.check_times()?;
        system.check_built_in_flags()?;
        system.check_settings()?;
        Ok(system)
    }

    pub fn name(&self) -> &str {
        &self.info.name
    }

    /// Returns the folder of the system's manifest, if the manifest is the user's own.
    pub fn folder(&self) -> Option<&Path> {
        // The user's manifests have their full paths. Those that ship with Tribunal do not.
        self.info.file().filter(|it| it.is_absolute())?.parent()
    }

    /// Returns the stack, or else one service with all nodes. Unlike `info.stack()`, this has a
    /// result for every system.
    pub fn services(&self) -> Stack {
        let named = self.info.stack().cloned();
        named.unwrap_or_else(|| Stack::of_nodes(self.name(), self.nodes))
    }

    /// Returns the stack from which the nodes take their names, such as `db-1`. Returns `None` if
    /// the nodes are `n1`, `n2` and so on. Unlike `info.stack()`, this gives the whole stack even
    /// for a plan from `services_alone`.
    pub fn names(&self) -> Option<Arc<Stack>> {
        let manifest_keys = &self.info.manifest()?.says;
        manifest_keys.stack().cloned()
    }

    /// Stores the names of this system's nodes in a global, from which all messages and reports
    /// take them. Call this before running or showing the system.
    pub fn declare_names(&self) {
        node_names::declare(self.names());
    }

    /// Returns the number of nodes that get clients.
    pub fn client_nodes(&self) -> u8 {
        // Nodes are numbered by the duty of their service, and `Clients` is the first duty. So the
        // count up to and including that duty has only these nodes.
        self.services().count_through(Duty::Clients)
    }

    /// Returns the value of `--nodes` that reproduces this plan's nodes: one number, or a count for
    /// each service of a stack.
    pub fn nodes_arg(&self) -> NodesArg {
        let stack = self.info.stack();
        stack.map_or(NodesArg::Count(self.nodes), NodesArg::of_stack)
    }

    /// Returns each lasting service, with a plan for a system of only that service.
    pub fn services_alone(&self) -> Vec<(StackService, SystemPlan)> {
        let stack = self.services();
        let alone = |service: &StackService| {
            let mut info = self.info.of_service(service);
            self.wider_contract.apply_to(&mut info.contract);
            SystemPlan {
                info,
                nodes: service.count,
                ..self.clone()
            }
        };
        stack
            .lasting_services()
            .map(|service| (service.clone(), alone(service)))
            .collect()
    }

    /// The settings of the nodes, without their seed.
    pub fn tuning(&self) -> Tuning {
        Tuning {
            heartbeat_ms: self.heartbeat.map(in_milliseconds),
            election_ms: self.election_timeout.map(in_milliseconds),
            disk_delay_ms: self.disk_delay.map(in_milliseconds),
            disk_jitter_ms: self.disk_jitter.map(in_milliseconds),
            compact_after: self.compact_after.map(u64::from),
            settings: SettingArg::settings(&self.set),
            ..Tuning::default()
        }
    }

    /// Returns the time after which a participant of two-phase commit counts as blocked. A
    /// participant that has voted yes, and does not know the outcome, asks the other nodes for it.
    /// Two election timeouts are enough to ask all of them twice.
    pub fn blocked_after(&self) -> Duration {
        2 * self.tuning().spans().election
    }

    /// Returns whether the harness relays single messages between the nodes, with its *router*.
    /// That needs a system that sends each message as a line of text. Even then, the run takes the
    /// virtual network instead if one of its faults needs that.
    pub fn uses_router(&self) -> bool {
        self.info.sends_lines() && matches!(self.net, NetKind::Auto | NetKind::Router)
    }

    /// Prints how to reveal the seeded bug that went unnoticed, if the run has one.
    pub fn print_bug_hint(&self) -> anyhow::Result<()> {
        if let Some(name) = &self.bug {
            let bug = self.info.bug(name)?;
            // The first "run" is the command to suggest. The second asks if real runs find the bug.
            lookup::print_bug_hint("run", &self.source, bug, "run", bug.run_args);
        }
        Ok(())
    }

    /// Returns the time that the manifest allows for recovering from a fault: the longest
    /// `limits.recovery` of any service, or zero if none sets it.
    pub fn promised_recovery(&self) -> Duration {
        let limits = self.info.services().filter_map(|it| it.limits.recovery);
        limits.map(|limit| limit.0).max().unwrap_or_default()
    }

    /// Returns the time for which the manifest lets reads lag, if it sets one.
    pub fn promised_settle(&self) -> Option<Duration> {
        let limits = self.info.services().filter_map(|it| it.limits.settle);
        limits.map(|limit| limit.0).max()
    }
}

/// Returns whether the system is a user's protocol with properties of its own, which can be checked
/// only on traces.
fn needs_traces(info: &SystemInfo) -> bool {
    // `own_protocol` finds any system that implements the trait `Protocol`, as some of Tribunal's
    // do too.
    let Some((protocol, _server)) = info.own_protocol() else {
        return false;
    };
    info.is_users_protocol() && !(protocol.own_properties)().is_empty()
}

/// Returns the system with the requested nodes, and the number of nodes in its lasting services.
fn choose_nodes(asked: Option<&NodesArg>, info: SystemInfo) -> anyhow::Result<(SystemInfo, u8)> {
    let (nodes, info) = match (asked, info.stack()) {
        (None, _) => (info.nodes, info),
        (Some(asked), Some(stack)) => {
            let counts = asked.counts_in(stack)?;
            let changed = info.with_node_counts(&counts);
            let changed = changed.map_err(|why| usage(format!("--nodes {asked}: {why}")))?;
            (changed.nodes, changed)
        }
        (Some(NodesArg::Count(count)), None) => (*count, info),
        (Some(asked), None) => {
            let name = &info.name;
            refuse!("--nodes {asked}: {name} has no services; expected one number")
        }
    };
    check_addresses(nodes, &info)?;
    Ok((info, nodes))
}

fn in_milliseconds(time: Time) -> u64 {
    u64::try_from(time.0.as_millis()).unwrap_or(u64::MAX)
}
