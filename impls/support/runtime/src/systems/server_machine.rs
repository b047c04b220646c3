//! The trait with which a state machine becomes a server, and two helpers for implementing it. The
//! main task is to build the machine's configuration from a `NodeConfig`: the node's name, peers,
//! settings and seeded bug.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;
use tribunal_machine::bugs::Bug;
use tribunal_machine::later_bugs::LaterBug;

use super::{ConfigError, SuspicionTimeout, store};
use crate::adapter::{Capability, Client, ClientOptions, NodePlan};
use crate::service::Service;
use crate::settings::Setting;
use crate::trace::{Fix, NodeConfig};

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

    /// The changes in the protocol's behaviour since earlier releases. To replay what a node of
    /// such a release has recorded, the old behaviour is turned on again.
    #[doc(hidden)]
    const FIXES: &'static [Fix] = &[];

    /// Turns on the behaviour from before one of these fixes. That behaviour was added to the
    /// protocol's seeded bugs later than the others, and so is a `LaterBug`.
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

/// Returns a node and its peers, which are the founders of the cluster.
///
/// The result is empty for a node that joined later. Its command line names peers, but the runtime
/// removes them from the `NodeConfig`, because that node knows no founders.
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
