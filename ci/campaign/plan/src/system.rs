//! Decides which system a run tests, and with which nodes. `SystemPlan::resolve` looks the system
//! up, applies options such as `--nodes` and `--set`, and refuses those that it cannot have.
//!
//! A system is either built into this program, or described by a manifest. A manifest can have
//! several named services, which are then its *stack*.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tribunal_adapter::did_you_mean::did_you_mean;
use tribunal_adapter::node_names;
use tribunal_adapter::service::Placement;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_catalog::{SystemInfo, lookup};
use tribunal_runtime::systems::Tuning;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::Time;
use tribunal_workload::WORKLOADS;

use super::UserOptions;
use super::limits::CampaignLimits;
use super::node_counts::NodesArg;
use super::refusals::{first_given, require_whole_milliseconds};
use super::types::{NetKind, SettingArg};
use super::wider_contract::WiderContract;

/// The part of a run's plan that describes the system under test.
#[derive(Clone, Debug, PartialEq)]
pub struct SystemPlan {
    /// The system's name, or the full path of its manifest.
    pub source: String,
    pub info: SystemInfo,
    pub bug: Option<String>,
    /// The number of nodes that run all the time, in all services together.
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
        let info = tribunal_catalog::find_with(
            name,
            &SettingArg::settings(&options.set),
            &options.without,
        )?;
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
            set: options.set.clone(),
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

    /// Returns the system's services. A manifest with `[node]` and a built-in system have one
    /// service.
    pub fn services(&self) -> Stack {
        let named = self.info.stack().cloned();
        named.unwrap_or_else(|| Stack::of_nodes(self.name(), self.nodes))
    }

    /// Returns the stack from which the nodes take their names, since the nodes of a stack are
    /// named after their services. Returns `None` if the nodes are `n1`, `n2` and so on.
    pub fn names(&self) -> Option<Arc<Stack>> {
        self.info.manifest()?.says.stack().cloned()
    }

    /// Stores the names of this system's nodes in a global, from which all messages and reports
    /// take them. Call this before running or showing the system.
    pub fn declare_names(&self) {
        node_names::declare(self.names());
    }

    /// Returns the number of nodes that get clients. These nodes have the lowest numbers.
    pub fn client_nodes(&self) -> u8 {
        self.services().count_through(Duty::Clients)
    }

    /// Returns the value of `--nodes` that reproduces this plan's nodes: one number, or a count for
    /// each service of a stack.
    pub fn nodes_arg(&self) -> NodesArg {
        let stack = self.info.stack();
        stack.map_or(NodesArg::Count(self.nodes), NodesArg::of_stack)
    }

    /// Returns each service that runs all the time, with a plan for a system of only that service.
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
            // A bug lists the means that can find it, such as `simulate` and `run`. The hint is
            // printed only if `means` is among them, and then suggests `command`.
            let (command, means) = ("run", "run");
            lookup::print_bug_hint(command, &self.source, bug, means, bug.run_args);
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

    /// Refuses settings with which a cluster of this size would not start.
    pub fn check_settings(&self) -> anyhow::Result<()> {
        self.info.check_settings(self.nodes, &self.tuning())
    }

    /// Refuses times with which no node would start.
    fn check_times(&self) -> anyhow::Result<()> {
        require_whole_milliseconds("--election-timeout", self.election_timeout)?;
        require_whole_milliseconds("--heartbeat", self.heartbeat)?;
        require_whole_milliseconds("--disk-delay", self.disk_delay)?;
        require_whole_milliseconds("--disk-jitter", self.disk_jitter)?;

        let spans = self.tuning().spans();
        spans.check().map_err(|why| {
            let (heartbeat, election) = (Time(spans.heartbeat), Time(spans.election));
            usage(format!(
                "no node would start with --heartbeat {heartbeat} --election-timeout {election}: \
                 {why}; try an election timeout of several heartbeats"
            ))
        })
    }

    /// Refuses options for nodes that only built-in systems have.
    fn check_built_in_flags(&self) -> anyhow::Result<()> {
        let given = first_given([
            ("election-timeout", self.election_timeout.is_some()),
            ("heartbeat", self.heartbeat.is_some()),
            ("disk-delay", self.disk_delay.is_some()),
            ("disk-jitter", self.disk_jitter.is_some()),
            ("compact-after", self.compact_after.is_some()),
            ("trace", self.trace),
        ]);
        // A system that has a file is not built in.
        if let Some((file, flag)) = self.info.file().zip(given) {
            let (name, file) = (&self.info.name, file.display());
            refuse!("--{flag} works with built-in systems only; set it for {name} in {file}");
        }
        Ok(())
    }

    /// Describes the operations in the system's manifest that no workload uses.
    pub fn unknown_operations(&self) -> Vec<String> {
        let Some(manifest) = self.info.manifest() else {
            return Vec::new();
        };
        let mut own_workloads = self.info.own_workloads.iter();
        // The operations of a user's own workload can have any name.
        if own_workloads.any(|workload| workload.has_own_operations()) {
            return Vec::new();
        }

        let known = WORKLOADS.iter().flat_map(|workload| workload.operations);
        let known: Vec<&str> = known.copied().collect();
        let mut mistakes = Vec::new();
        for operation in &manifest.says.operations {
            if !known.contains(&operation.as_str()) {
                let hint = suggest_operation(operation, &known);
                let what = format!("no workload asks for the operation `{operation}`{hint}");
                mistakes.push(manifest.mistake("operations", what));
            }
        }
        mistakes
    }
}

/// Returns whether a user's protocol has properties of its own, which can be checked only on
/// traces.
fn needs_traces(info: &SystemInfo) -> bool {
    let protocol = info.own_protocol().filter(|_| info.is_users_protocol());
    protocol.is_some_and(|(protocol, _server)| !(protocol.own_properties)().is_empty())
}

/// Returns a hint that names the known operation that was probably meant, or an empty string.
fn suggest_operation(operation: &str, known: &[&str]) -> String {
    // The initials of `compare-and-swap` are `cas`.
    let words = operation.split(['-', '_']);
    let initials: String = words.filter_map(|word| word.chars().next()).collect();
    let short = known.iter().copied().find(|name| *name == initials);

    let meant = short.or_else(|| did_you_mean(operation, known));
    meant.map_or(String::new(), |name| format!("; did you mean `{name}`?"))
}

/// Returns the system with the requested nodes, and the number of those that run all the time.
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

/// Refuses a number of nodes for which the manifest lacks names or addresses.
fn check_addresses(nodes: u8, info: &SystemInfo) -> anyhow::Result<()> {
    let Some(service) = info.client_service() else {
        return Ok(());
    };

    let name = &info.name;
    match service.placement {
        Placement::Local(local) => {
            if let Some(ports) = &local.program.localhost_ports
                && ports.node_count() < nodes
            {
                let count = ports.node_count();
                refuse!(
                    "{name} has `localhost-ports` for {count} of {nodes} nodes; add more ports"
                );
            }

            // The list `hosts` is optional, but if it is given, it must name every node.
            let hosts = local.hosts.len();
            if hosts > 0 && hosts < usize::from(nodes) {
                refuse!(
                    "{name} has `hosts` for {hosts} nodes; add more names, or leave out --nodes {nodes}"
                );
            }
        }
        Placement::Remote(remote) => {
            let addresses = remote.addresses.len();
            if usize::from(nodes) != addresses {
                refuse!("{name} has addresses for {addresses} nodes; leave out --nodes {nodes}");
            }
        }
    }
    Ok(())
}

fn in_milliseconds(time: Time) -> u64 {
    u64::try_from(time.0.as_millis()).unwrap_or(u64::MAX)
}
