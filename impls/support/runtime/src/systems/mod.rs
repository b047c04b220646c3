//! Turns a state machine into a server that the command line can start.
//!
//! A protocol implements [`ServerMachine`], mainly to build its configuration from a `NodeConfig`:
//! the node's name, peers, settings and seeded bug. [`BuiltIn::new`] erases the protocol's types,
//! so that all servers fit into one list. `tribunal node` then calls [`BuiltIn::serve`]. A run
//! starts such nodes through [`LocalSystem`], and treats them exactly like a third-party system.

mod administration;
pub mod examples;
mod local;
mod server_machine;
#[cfg(unix)]
mod start;
pub mod store;
mod traces;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Assumptions;
use tribunal_machine::bugs::Bug;
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::later_bugs::LaterBug;

pub use self::examples::EXAMPLES;
pub use self::local::{LocalSystem, Tuning};
pub use self::server_machine::{ServerMachine, all_nodes, wrong_version};
use crate::Compaction;
use crate::adapter::{
    Capability, Client, ClientOptions, CrashKinds, DetectionBound, NodeNumber, NodePlan,
};
use crate::options::TimerConfig;
use crate::settings::{ChosenSettings, Setting};
use crate::trace::{Fix, NodeConfig};
use crate::untyped::{self, DynConfig, ServiceType};

/// The description of a state machine as a server.
#[derive(Clone, Copy, Debug)]
pub struct BuiltIn {
    /// The name on the command line.
    pub name: &'static str,
    /// A description in one sentence.
    pub about: &'static str,
    /// The seeded bugs.
    pub bugs: &'static [Bug],
    /// The administrative operations that the system supports.
    pub capabilities: &'static [Capability],
    /// Returns the kinds of the system's messages and records.
    pub crash_kinds: fn() -> CrashKinds,
    /// The system's settings.
    pub settings: &'static [Setting],
    /// The settings that make the system's model, for `check` and `simulate`, behave like this
    /// server. A run asks that model whether the cluster must stay available without certain nodes,
    /// so that runs and simulations test the same claim. Only the settings whose defaults differ
    /// are listed.
    pub as_model: &'static [(&'static str, u8)],
    /// True if the nodes keep [`Bulk`](crate::Bulk) data, which may be damaged.
    pub has_bulk: bool,
    /// The default workload.
    pub workload: &'static str,
    /// True if the nodes run one fresh instance of the protocol after another, such as a new
    /// election for each key. The crate `tribunal-own` sets this after `new`.
    #[doc(hidden)] // for the program
    pub has_instances: bool,
    client: MakeClient,
    /// The state machine's functions, with their types erased.
    machine: &'static ServiceType,
    /// Builds the state machine's configuration for one node.
    configure: fn(&NodeConfig) -> Result<MachineSetup, ConfigError>,
    /// The changes in the protocol's behaviour since earlier releases. The module `traces` undoes
    /// them, to replay what a node of such a release has recorded.
    fixes: &'static [Fix],
    /// Changes a configuration so that it lacks one of the fixes.
    restore_bug: fn(&mut DynConfig, LaterBug),
}

impl BuiltIn {
    /// Describes the state machine `M`. The facts come from its `ServerMachine`, and from the
    /// supertrait `Machine`.
    pub const fn new<M: ServerMachine>(
        name: &'static str,
        about: &'static str,
        bugs: &'static [Bug],
    ) -> BuiltIn {
        BuiltIn {
            name,
            about,
            bugs,
            capabilities: M::CAPABILITIES,
            crash_kinds: untyped::machine_type::<M>().crash_kinds,
            settings: M::SETTINGS,
            as_model: M::AS_MODEL,
            has_bulk: M::HAS_BULK,
            workload: M::WORKLOAD,
            has_instances: false,
            client: M::client,
            machine: untyped::service_type::<M>(),
            configure: |node_config| {
                let config = M::config(node_config)?;
                Ok(MachineSetup {
                    silence: M::silence(&config),
                    observers: M::observers(&config),
                    stored_settings: M::stored_settings(node_config, &config),
                    folder_guard: M::folder_guard(&config),
                    is_misled: M::is_misled(&config),
                    config: Box::new(config),
                })
            },
            fixes: M::FIXES,
            restore_bug: |config, bug| {
                let config = config.downcast_mut().expect("`configure` has made it");
                M::restore_bug(config, bug);
            },
        }
    }

    /// Returns the state machine's assumptions.
    #[doc(hidden)] // for the program
    pub fn assumptions(&self) -> Assumptions {
        (self.machine.kind.assumptions)()
    }

    /// Checks the settings for a cluster of this size, with these timers.
    pub fn check_settings(
        &self,
        nodes: u8,
        settings: &ChosenSettings,
        timers: TimerConfig,
    ) -> Result<(), ConfigError> {
        self.check_names(settings)?;
        self.check_size(nodes.into())?;
        match (self.configure)(&first_node(nodes, settings))?.silence {
            Some(silence) => silence.check(timers),
            None => Ok(()),
        }
    }

    /// For a failure detector, returns the time until a silent node is suspected. That is only the
    /// detector's timeout, without the time that heartbeats take. `None` for any other system.
    pub fn detects(&self, nodes: u8, settings: &ChosenSettings) -> Option<DetectionBound> {
        let configured = (self.configure)(&first_node(nodes, settings)).ok()?;
        configured.silence.map(|silence| DetectionBound {
            within: silence.longest,
            pairwise: silence.pairwise,
        })
    }

    fn check_size(&self, nodes: usize) -> Result<(), ConfigError> {
        let refusal = self.assumptions().refusal_of_size(self.name, nodes);
        refusal.map_or(Ok(()), |why| Err(ConfigError::Setting(why)))
    }

    /// Refuses a setting that the system does not have.
    fn check_names(&self, settings: &ChosenSettings) -> Result<(), ConfigError> {
        let known: Vec<_> = self.settings.iter().map(|setting| setting.name).collect();
        let Some((name, _)) = settings.iter().find(|(name, _)| !known.contains(name)) else {
            return Ok(());
        };
        let (system, known) = (self.name, known.join(", "));
        Err(ConfigError::Setting(match self.settings {
            [] => format!("{system} has no settings, not even `{name}`"),
            _ => format!("{system} has no setting `{name}`; known: {known}"),
        }))
    }

    /// Adds to the list of the protocol's fixes, such as those of another protocol that it embeds.
    #[doc(hidden)]
    pub fn with_fixes(mut self, more: &[Fix]) -> BuiltIn {
        self.fixes = [self.fixes, more].concat().leak();
        self
    }
}

/// Creates a client for the first argument's node, which may also use all the others.
type MakeClient = fn(&NodePlan, &[NodePlan], &ClientOptions) -> Box<dyn Client>;

/// A state machine's configuration, with the facts that the runtime derives from it.
struct MachineSetup {
    config: DynConfig,
    /// The time until a silent node is suspected; `None` if nodes never suspect each other.
    silence: Option<SuspicionTimeout>,
    /// The nodes that count in no quorum.
    #[cfg_attr(windows, allow(dead_code))]
    observers: BTreeSet<NodeId>,
    /// The settings that stored data depends on, with their values.
    #[cfg_attr(windows, allow(dead_code))]
    stored_settings: Vec<(&'static str, String)>,
    /// The precautions for a node that starts with an empty folder, and so may have lost its data.
    #[cfg_attr(windows, allow(dead_code))]
    folder_guard: FolderGuard,
    /// True if the state machine reads the time of day, which a fault can set. Only a seeded bug
    /// does.
    #[cfg_attr(windows, allow(dead_code))]
    is_misled: bool,
}

/// The timeout after which a failure detector suspects a silent node. It leaves out the time that
/// heartbeats take.
#[derive(Clone, Copy, Debug)]
pub struct SuspicionTimeout {
    /// A shorter silence is never suspicious.
    pub shortest: Duration,
    /// After this silence, all other running nodes suspect the node, unless they are slow.
    pub longest: Duration,
    /// True if a node's suspicion depends only on the suspected node.
    pub pairwise: bool,
}

impl SuspicionTimeout {
    /// Refuses a heartbeat interval that is not shorter than the timeout, because all nodes would
    /// be suspected.
    fn check(&self, timers: TimerConfig) -> Result<(), ConfigError> {
        if self.shortest > timers.heartbeat {
            return Ok(());
        }
        Err(ConfigError::Setting(format!(
            "expected a timeout longer than the heartbeat interval, {} ms, not {} ms; \
             make the timeout longer, or the interval shorter",
            timers.heartbeat.as_millis(),
            self.shortest.as_millis()
        )))
    }
}

/// Returns the `NodeConfig` of n1 in a cluster of this size, for checking settings without a real
/// node.
fn first_node(nodes: u8, settings: &ChosenSettings) -> NodeConfig {
    NodeConfig {
        node: NodeId(1),
        peers: (2..=nodes).map(NodeId).collect(),
        bug: None,
        compaction: Compaction::default(),
        settings: settings.clone(),
    }
}

/// The client addresses of all nodes.
pub fn client_ports(plans: &[NodePlan]) -> BTreeMap<NodeNumber, SocketAddr> {
    let ports = plans.iter().map(|plan| (plan.node, plan.client_listen));
    ports.collect()
}

/// The reason why a node's options are invalid.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The system has no seeded bug of this name.
    #[error("find the seeded bug `{name}`; known: {}", bug_names(known))]
    UnknownBug {
        /// The requested name.
        name: String,
        /// The system's seeded bugs.
        known: &'static [Bug],
    },
    /// An unknown setting, or an invalid value.
    #[error("{0}")]
    Setting(String),
    /// The system has no log to compact.
    #[error("{0} has no log to compact")]
    NoCompaction(&'static str),
    /// A compaction would keep so many entries that the next one could begin at once.
    #[error(
        "expected fewer entries to keep than to compact after, found {} and {}",
        or_none(.0.keep), or_none(.0.after)
    )]
    Compaction(Compaction),
}

impl From<String> for ConfigError {
    fn from(why: String) -> ConfigError {
        ConfigError::Setting(why)
    }
}

fn bug_names(bugs: &[Bug]) -> String {
    let names: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
    names.join(", ")
}

fn or_none(number: Option<u64>) -> String {
    number.map_or("none".to_owned(), |number| number.to_string())
}

#[doc(hidden)] // former names
pub use self::{
    ConfigError as Refused, LocalSystem as Local, ServerMachine as Playable,
    SuspicionTimeout as Silence, all_nodes as everybody,
};
