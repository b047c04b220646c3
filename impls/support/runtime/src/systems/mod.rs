//! Turns a state machine into a server that the command line can start.
//!
//! A protocol implements [`ServerMachine`], mainly to build its configuration from a `NodeConfig`:
//! the node's name, peers, settings and seeded bug. [`BuiltIn::new`] erases the protocol's types,
//! so that all servers fit into one list. `tribunal node` then calls [`BuiltIn::serve`]. A run
//! starts such nodes through [`LocalSystem`], and treats them exactly like a third-party system.
//!
//! The parts of this file are `BuiltIn` and its methods; `ServerMachine`, with two helpers for its
//! implementations (`all_nodes` and `wrong_version`); and `ConfigError`.
//!
//! A node can record its inputs and outputs in a *trace*, which is later replayed through the state
//! machine. A *fix* is a change in a protocol's behaviour since some release. To replay a trace of
//! that release, the old behaviour, a `LaterBug`, is turned on again.

mod administration;
pub mod examples;
mod local;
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
use crate::Compaction;
use crate::adapter::{
    Capability, Client, ClientOptions, CrashKinds, DetectionBound, NodeNumber, NodePlan,
};
use crate::options::TimerConfig;
#[cfg(unix)]
use crate::runtime::{self, Claimed, Founding, Options, Setup};
use crate::service::Service;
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
    /// election for each key.
    #[doc(hidden)] // for the program
    pub has_instances: bool,
    client: MakeClient,
    /// The state machine's functions, with their types erased.
    machine: &'static ServiceType,
    /// Builds the state machine's configuration for one node.
    configure: fn(&NodeConfig) -> Result<MachineSetup, ConfigError>,
    /// The protocol's fixes since earlier releases.
    fixes: &'static [Fix],
    /// Changes a configuration so that it lacks one of the fixes.
    restore_bug: fn(&mut DynConfig, LaterBug),
}

impl BuiltIn {
    /// Describes the state machine `M`.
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
                    suspicion: M::silence(&config),
                    observers: M::observers(&config),
                    stored_settings: M::stored_settings(node_config, &config),
                    folder_guard: M::folder_guard(&config),
                    has_wall_clock: M::is_misled(&config),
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
        match (self.configure)(&first_node(nodes, settings))?.suspicion {
            Some(suspicion) => suspicion.check(timers),
            None => Ok(()),
        }
    }

    /// For a failure detector, returns the time until a silent node is suspected. That is only the
    /// detector's timeout, without the time that heartbeats take. `None` for any other system.
    pub fn detects(&self, nodes: u8, settings: &ChosenSettings) -> Option<DetectionBound> {
        let configured = (self.configure)(&first_node(nodes, settings)).ok()?;
        configured.suspicion.map(|suspicion| DetectionBound {
            within: suspicion.longest,
            pairwise: suspicion.pairwise,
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

    /// Runs a node in this process until it is stopped, and returns the exit code. See
    /// [`runtime::serve`](crate::runtime::serve).
    #[cfg(unix)]
    pub fn serve(&self, options: Options, exit_with_parent: bool) -> Result<u8, ConfigError> {
        let joins = false;
        self.serve_as(options, joins, exit_with_parent)
    }

    /// Runs a node like [`BuiltIn::serve`], but the node is not a member until a leader adds it.
    #[cfg(unix)]
    pub fn join(&self, options: Options, exit_with_parent: bool) -> Result<u8, ConfigError> {
        if !self.capabilities.contains(&Capability::Membership) {
            let why = format!(
                "the members of {} cannot change, so no node can join",
                self.name
            );
            return Err(ConfigError::Setting(why));
        }
        if options.peers.is_empty() {
            let why = "a node that joins needs a --peer for each member of the cluster";
            return Err(ConfigError::Setting(why.to_owned()));
        }
        let joins = true;
        self.serve_as(options, joins, exit_with_parent)
    }

    /// Checks the options, and runs the node. `joins` is true if it must wait to be added to an
    /// existing cluster.
    #[cfg(unix)]
    fn serve_as(
        &self,
        mut options: Options,
        joins: bool,
        exit_with_parent: bool,
    ) -> Result<u8, ConfigError> {
        let compacts = self.capabilities.contains(&Capability::Compaction);
        if !options.compaction.is_usual() && !compacts {
            return Err(ConfigError::NoCompaction(self.name));
        }
        if !options.compaction.is_sound() {
            return Err(ConfigError::Compaction(options.compaction));
        }
        self.check_names(&options.settings)?;
        self.check_size(options.peers.len() + 1)?;

        let node_config = options.node_config();
        let configured = (self.configure)(&node_config)?;
        options.clock.can_be_set |= configured.has_wall_clock;
        if let Some(suspicion) = configured.suspicion {
            suspicion.check(options.spans)?;
        }

        // The *founders* are the nodes that began the cluster. `claimed` lists them according to
        // the command line. The runtime later compares that with the founders that the data folder
        // has stored. A node that joins claims no founders, and observers are never founders.
        let founds = |node: &NodeId| !joins && !configured.observers.contains(node);
        let claimed = Claimed {
            node: node_config.node,
            founders: all_nodes(&node_config).filter(founds).collect(),
            can_change: self.capabilities.contains(&Capability::Membership),
        };
        let setup = self.founded_setup(node_config, claimed, configured);
        Ok(runtime::run_node(
            options,
            self.machine,
            setup,
            exit_with_parent,
        ))
    }

    /// Builds the runtime's `Setup`, which configures the state machine a second time, once the
    /// runtime has read the founders from the data folder. If the members can change, the peers on
    /// the command line need not be the founders, so the stored ones replace them.
    #[cfg(unix)]
    fn founded_setup(
        &self,
        mut node_config: NodeConfig,
        claimed: Claimed,
        from_options: MachineSetup,
    ) -> Setup {
        let (configure, can_change) = (self.configure, claimed.can_change);
        let configure = Box::new(move |founders: &BTreeSet<NodeId>| {
            if can_change {
                node_config = node_config.with_founders(founders);
            }
            let configured = configure(&node_config).map_err(|error| error.to_string())?;
            Ok((node_config, configured.config))
        });
        Setup::Founded(Founding {
            claimed,
            settings: from_options.stored_settings.into_iter().collect(),
            guard: from_options.folder_guard,
            configure,
        })
    }

    /// Adds to the list of the protocol's fixes, such as those of another protocol that it embeds.
    #[doc(hidden)]
    pub fn with_fixes(mut self, more: &[Fix]) -> BuiltIn {
        self.fixes = [self.fixes, more].concat().leak();
        self
    }

    /// Runs a node that follows a path of the model checker, and returns the exit code. Every input
    /// comes from a harness on standard input, as a [`ScriptedInput`]. `config` must have the
    /// machine's own type.
    ///
    /// [`ScriptedInput`]: crate::runtime::ScriptedInput
    #[cfg(unix)]
    pub fn follow(&self, options: Options, config: Box<dyn std::any::Any + Send>) -> u8 {
        runtime::run_script(options, self.machine, config)
    }
}

/// Creates a client for the first argument's node, which may also use all the others.
type MakeClient = fn(&NodePlan, &[NodePlan], &ClientOptions) -> Box<dyn Client>;

/// A state machine's configuration, with the facts that the runtime derives from it.
struct MachineSetup {
    config: DynConfig,
    /// The time until a silent node is suspected; `None` if nodes never suspect each other.
    suspicion: Option<SuspicionTimeout>,
    /// The nodes that count in no quorum.
    #[cfg_attr(windows, allow(dead_code))]
    observers: BTreeSet<NodeId>,
    /// The settings that stored data depends on, with their values.
    #[cfg_attr(windows, allow(dead_code))]
    stored_settings: Vec<(&'static str, String)>,
    /// The precautions for a node that starts with an empty folder, and so may have lost its data.
    #[cfg_attr(windows, allow(dead_code))]
    folder_guard: FolderGuard,
    /// True if the node's clock can be set, which only a seeded bug asks for.
    #[cfg_attr(windows, allow(dead_code))]
    has_wall_clock: bool,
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

/// A machine that can be configured from a [`NodeConfig`].
pub trait ServerMachine: Service {
    /// The administrative operations that the system supports.
    const CAPABILITIES: &'static [Capability] = &[];
    /// The system's settings.
    const SETTINGS: &'static [Setting] = &[];
    /// The settings that make the system's model behave like this server; see `BuiltIn::as_model`.
    const AS_MODEL: &'static [(&'static str, u8)] = &[];

    /// The default workload.
    const WORKLOAD: &'static str = "register";

    /// The protocol's fixes since earlier releases.
    #[doc(hidden)]
    const FIXES: &'static [Fix] = &[];

    /// Changes a configuration so that it has the behaviour from before one of these fixes.
    #[doc(hidden)]
    fn restore_bug(config: &mut Self::Config, bug: LaterBug) {
        let _ = (config, bug);
    }

    /// Builds the state machine's configuration. Returns an error for an unknown seeded bug.
    fn config(node_config: &NodeConfig) -> Result<Self::Config, ConfigError>;

    /// Returns the settings that stored data depends on, with their values. A node refuses to start
    /// with other values.
    #[doc(hidden)] // for the built-in systems
    fn stored_settings(
        node_config: &NodeConfig,
        config: &Self::Config,
    ) -> Vec<(&'static str, String)> {
        let _ = (node_config, config);
        Vec::new()
    }

    /// The nodes that count in no quorum, so that a later command line may add or drop them.
    fn observers(config: &Self::Config) -> BTreeSet<NodeId> {
        let _ = config;
        BTreeSet::new()
    }

    /// For a failure detector, the length of silence after which it suspects a node.
    fn silence(config: &Self::Config) -> Option<SuspicionTimeout> {
        let _ = config;
        None
    }

    /// Returns whether the state machine reads the time of day instead of a monotonic clock. A
    /// fault can set that time, and so mislead the node. Only a seeded bug does this.
    fn is_misled(config: &Self::Config) -> bool {
        let _ = config;
        false
    }

    /// Creates a client of the node in `plan`, which may also use all the other nodes.
    fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        store::client(plan, plans, options)
    }
}

/// The client addresses of all nodes.
pub fn client_ports(plans: &[NodePlan]) -> BTreeMap<NodeNumber, SocketAddr> {
    let ports = plans.iter().map(|plan| (plan.node, plan.client_listen));
    ports.collect()
}

/// Returns a node and its peers, which are the founders of the cluster. A node that joined later is
/// no founder and has no peers in its `NodeConfig`, so its result is empty.
pub fn all_nodes(node_config: &NodeConfig) -> impl Iterator<Item = NodeId> + use<> {
    let peers = node_config.peers.clone();
    peers
        .into_iter()
        .chain((!node_config.has_joined()).then_some(node_config.node))
}

/// Looks up the node's seeded bug (a "wrong version" of its protocol) in `known`, and converts it
/// with `named`. Returns `None` if the node runs no bug.
pub fn wrong_version<W>(
    node_config: &NodeConfig,
    known: &'static [Bug],
    named: fn(&str) -> Option<W>,
) -> Result<Option<W>, ConfigError> {
    let Some(name) = node_config.bug.as_deref() else {
        return Ok(None);
    };
    let found = known.iter().find(|bug| bug.name == name);
    match found.and_then(|bug| named(bug.name)) {
        Some(rule) => Ok(Some(rule)),
        None => Err(ConfigError::UnknownBug {
            name: name.to_owned(),
            known,
        }),
    }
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
