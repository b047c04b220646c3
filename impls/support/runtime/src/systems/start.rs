//! Starts a node of a built-in system in this process.
//!
//! The *founders* are the nodes that began the cluster. If the members can change, the peers on a
//! later command line need not be the founders, and only the data folder knows them. So the state
//! machine's configuration is built twice:
//!
//! 1. From the command line, to check the options. The runtime needs two facts from this
//!    configuration before it opens the data folder: the stored settings, and the folder's guard.
//! 2. Once the runtime has read the founders. The state machine runs with this configuration.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;

use super::{BuiltIn, ConfigError, all_nodes};
use crate::adapter::Capability;
use crate::runtime::{self, Claimed, Founding, Options, Setup};

/// The way in which a node becomes a member.
#[derive(Clone, Copy, PartialEq)]
enum Entry {
    /// The node is a member from the start, like its peers.
    WithPeers,
    /// The node waits until a leader adds it to an existing cluster.
    Joining,
}

impl BuiltIn {
    /// Runs a node in this process until it is stopped, and returns the exit code. See
    /// [`runtime::serve`].
    pub fn serve(&self, options: Options, exit_with_parent: bool) -> Result<u8, ConfigError> {
        self.serve_as(Entry::WithPeers, options, exit_with_parent)
    }

    /// Runs a node like [`BuiltIn::serve`], but the node is not a member until a leader adds it.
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
        self.serve_as(Entry::Joining, options, exit_with_parent)
    }

    /// Runs a node that follows a path of the model checker, and returns the exit code. Every input
    /// comes from a harness on standard input, as a [`ScriptedInput`]. `config` must have the
    /// machine's own type.
    ///
    /// [`ScriptedInput`]: crate::runtime::ScriptedInput
    pub fn follow(&self, options: Options, config: Box<dyn std::any::Any + Send>) -> u8 {
        runtime::run_script(options, self.machine, config)
    }

    /// Checks the options, and runs the node.
    fn serve_as(
        &self,
        entry: Entry,
        mut options: Options,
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
        let first = (self.configure)(&node_config)?;
        // Let faults set the clock only if the state machine reads the time of day.
        options.clock.can_be_set |= first.is_misled;
        if let Some(silence) = first.silence {
            let timers = options.spans;
            silence.check(timers)?;
        }

        // The runtime compares the founders that the command line claims with those in the data
        // folder. A node that joins claims none, and observers are never founders.
        let founds = |node: &NodeId| entry == Entry::WithPeers && !first.observers.contains(node);
        let claimed = Claimed {
            node: node_config.node,
            founders: all_nodes(&node_config).filter(founds).collect(),
            can_change: self.capabilities.contains(&Capability::Membership),
        };

        let (build_config, can_change) = (self.configure, claimed.can_change);
        let setup = Setup::Founded(Founding {
            claimed,
            settings: first.stored_settings.into_iter().collect(),
            guard: first.folder_guard,
            configure: Box::new(move |founders: &BTreeSet<NodeId>| {
                let node_config = if can_change {
                    node_config.with_founders(founders)
                } else {
                    node_config
                };
                let second = build_config(&node_config).map_err(|error| error.to_string())?;
                Ok((node_config, second.config))
            }),
        });
        Ok(runtime::run_node(
            options,
            self.machine,
            setup,
            exit_with_parent,
        ))
    }
}
