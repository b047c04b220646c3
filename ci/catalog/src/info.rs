//! `SystemInfo`: everything that a run knows about a system before it starts.
//!
//! A system has one of two sources:
//!
//! - A manifest, which is the user's or comes with Tribunal, as that of `etcd` does.
//!   `Manifest::says` has the parsed contents of the file.
//! - A *built-in* server, such as `raft`, which is compiled into this program. A protocol that the
//!   user's Rust program adds to Tribunal is built in too.
//!
//! This file starts a system, and answers questions about its source and its workloads.
//!
//! | module | holds |
//! |---|---|
//! | `finding` | the system that a word on the command line names |
//! | `defaults` | the workload, nodes, faults and contract of a run without options |
//! | `services` | the questions about a manifest's services, and their programs and network |
//! | `faults` | the questions about faults, and the faults that a manifest defines |

mod defaults;
mod faults;
mod finding;
mod services;

use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use tribunal_adapter::manifest_schema::LimitsTable;
use tribunal_adapter::{Capability, Contract, Manifest, ManifestSystem, System};
use tribunal_containers::stack::ContainerStack;
use tribunal_machine::bugs::Bug;
use tribunal_nemesis::FaultKind;
use tribunal_own::Registration;
use tribunal_runtime::systems::{BuiltIn, LocalSystem, Tuning};
use tribunal_terminal::exit::usage;
use tribunal_workload::{TESTS_ONLY, WorkloadInfo};

pub use self::faults::declare_faults;
pub use self::finding::{find, find_with};
use crate::conventions::Conventions;
use crate::{find_entry, lookup, model, registered};

/// The facts that a run knows about a system before it starts.
#[derive(Clone, Debug)]
pub struct SystemInfo {
    /// The system's name. For a system with a manifest, it is the name in that file.
    pub name: String,
    /// The optional features that the system supports, such as upgrades.
    pub capabilities: &'static [Capability],
    /// The default workload.
    pub workload: &'static str,
    /// The workloads that the system's manifest defines or extends, each in a table
    /// `[workload.NAME]`.
    pub own_workloads: Vec<&'static WorkloadInfo>,
    /// The default number of nodes.
    pub nodes: u8,
    /// The default kinds of fault.
    pub faults: Vec<FaultKind>,
    /// The faults that the system claims to survive. With several services, each has its own
    /// contract instead.
    pub contract: Contract,
    /// The special treatment that Maelstrom's nodes and the main built-in protocols get.
    pub conventions: Conventions,
    pub source: SystemSource,
    /// The services of the system's Compose file, if it has one.
    pub containers: Option<Arc<ContainerStack>>,
    /// Set by `of_service` to the name of the one service that this value describes. Only the
    /// module `services` reads it.
    only_service: Option<String>,
}

/// The origin of a system's description.
#[derive(Clone, Debug)]
pub enum SystemSource {
    /// A built-in system.
    BuiltIn(&'static BuiltIn),
    /// A manifest: the user's, a shipped one, or one that is derived from a Compose file.
    File(Arc<Manifest>),
}

impl PartialEq for SystemInfo {
    fn eq(&self, other: &SystemInfo) -> bool {
        self.name == other.name
    }
}

impl SystemInfo {
    /// Returns the `System`, through which the harness starts nodes and clients. No node starts
    /// yet. Only a built-in system uses the seeded bug `bug`, and `tuning`, which has its timeouts
    /// and settings.
    pub fn start(&self, bug: Option<&str>, tuning: Tuning) -> anyhow::Result<Arc<dyn System>> {
        let server = match &self.source {
            SystemSource::BuiltIn(server) => *server,
            SystemSource::File(manifest) => {
                let foreign = ManifestSystem::new(Arc::clone(manifest)).map_err(usage)?;
                return Ok(Arc::new(foreign));
            }
        };
        let local = LocalSystem::new(server).context("find this program")?;
        let local = local.with_bug(bug.map(str::to_owned));
        Ok(Arc::new(local.with_tuning(tuning)))
    }

    /// Like [`SystemInfo::start`], for a run of this workload. If the manifest gives the workload
    /// programs, such as a model or a checker, starts them too.
    pub fn start_for(
        &self,
        workload: &WorkloadInfo,
        bug: Option<&str>,
        tuning: Tuning,
    ) -> anyhow::Result<Arc<dyn System>> {
        let SystemSource::File(manifest) = &self.source else {
            return self.start(bug, tuning);
        };
        if workload.has_only_tests() {
            let system = ManifestSystem::without_driver(Arc::clone(manifest));
            return Ok(Arc::new(system.map_err(usage)?));
        }

        let system = ManifestSystem::new(Arc::clone(manifest)).map_err(usage)?;
        let mut system = system.with_workload(workload.name);
        if workload.has_own_operations() {
            system = system.with_own_operations();
        }
        if let Some(programs) = workload.own {
            programs.start(manifest)?;
        }
        Ok(Arc::new(system))
    }

    /// Returns this system with other time limits, if it has a manifest.
    pub fn with_limits(self, limits: &LimitsTable) -> SystemInfo {
        let Some(manifest) = self.manifest() else {
            return self;
        };
        SystemInfo {
            source: SystemSource::File(Arc::new(manifest.with_limits(limits))),
            ..self
        }
    }

    /// Refuses settings with which a cluster of this size would not start.
    pub fn check_settings(&self, nodes: u8, tuning: &Tuning) -> anyhow::Result<()> {
        let SystemSource::BuiltIn(system) = self.source else {
            return Ok(());
        };
        if let Some(why) = (system.assumptions()).refusal_of_size(&self.name, nodes.into()) {
            return Err(usage(why));
        }
        let checked = system.check_settings(nodes, &tuning.settings, tuning.spans());
        checked.map_err(|why| usage(format!("--set: {why}")))
    }

    pub fn manifest(&self) -> Option<&Manifest> {
        match &self.source {
            SystemSource::BuiltIn(_) => None,
            SystemSource::File(manifest) => Some(manifest),
        }
    }

    /// The path of the system's manifest.
    pub fn file(&self) -> Option<&Path> {
        self.manifest().map(|manifest| &*manifest.path)
    }

    /// Returns whether the system is built in. Its clients then run in this program, and its nodes
    /// start at once.
    pub fn is_built_in(&self) -> bool {
        self.manifest().is_none()
    }

    /// The system's protocol and the server of its runs, if it implements the trait `Protocol`.
    /// Despite the name, that includes some of Tribunal's protocols, as well as all of the user's.
    pub fn own_protocol(&self) -> Option<(Registration, &'static BuiltIn)> {
        let SystemSource::BuiltIn(server) = self.source else {
            return None;
        };
        Some((registered::own_protocol(server.name)?, server))
    }

    /// Returns whether the user's program has added this system. It then runs like a built-in
    /// system, but its behaviour is as unknown as that of a third-party system.
    pub fn is_users_protocol(&self) -> bool {
        self.is_built_in() && registered::is_own(&self.name)
    }

    /// The assumptions that a verdict on this system relies on, each in a few words.
    pub fn assumptions(&self) -> Vec<String> {
        // Tribunal's own systems assume nothing that their runs rely on.
        let entry = find_entry(&self.name).filter(|_| self.is_users_protocol());
        entry.map_or_else(Vec::new, |it| it.model.assumptions())
    }

    /// Finds the seeded bug that `--bug` names.
    pub fn bug(&self, name: &str) -> anyhow::Result<&'static Bug> {
        match &self.source {
            SystemSource::BuiltIn(server) => {
                lookup::bug(server.name, model(server.name)?.bugs(), name)
            }
            SystemSource::File(_) => {
                refuse!("{} has no seeded bugs; leave out --bug {name}", self.name)
            }
        }
    }

    /// All workloads for this system. A workload of its manifest hides a built-in workload with the
    /// same name.
    pub fn workloads(&self) -> Vec<&'static WorkloadInfo> {
        let mut built_in = tribunal_workload::all();
        built_in.extend(self.manifest().map(|_| &TESTS_ONLY));
        built_in.retain(|it| self.own_workloads.iter().all(|own| own.name != it.name));
        [self.own_workloads.clone(), built_in].concat()
    }

    /// Returns whether the system has the operations that a workload needs.
    pub fn supports(&self, workload: &WorkloadInfo) -> bool {
        match self.manifest() {
            Some(manifest) => {
                workload.is_supported_by(&manifest.says.operations)
                    && self.client_lacking(workload).is_none()
            }
            // Earlier versions gave a protocol the built-in workload of its name, and their saved
            // runs still name it.
            None if self.is_users_protocol() && workload.name == self.name => true,
            // A built-in system supports the workloads on the same kind of object as its default,
            // such as registers.
            None => tribunal_workload::named(self.workload)
                .is_some_and(|it| it.object == workload.object),
        }
    }

    /// Returns the name of the system's built-in client, if that client cannot serve a workload.
    fn client_lacking(&self, workload: &WorkloadInfo) -> Option<&'static str> {
        // The user's own operations and tests have no meaning that a client could get wrong.
        if workload.has_own_operations() || workload.has_only_tests() {
            return None;
        }
        let protocol = self.manifest()?.says.client_protocol()?;
        (!protocol.workloads.contains(&workload.name)).then_some(protocol.name)
    }

    /// The reason why the system does not support a workload, as the end of a sentence. Empty if
    /// none is known.
    pub fn why_unsupported(&self, workload: &WorkloadInfo) -> String {
        let Some(manifest) = self.manifest() else {
            return String::new();
        };
        if !manifest.says.client.has_driver() {
            return format!(": {} has no [client]", manifest.path.display());
        }
        if workload.needs.is_some() {
            return ", which no driver can serve".to_owned();
        }
        if let Some(client) = self.client_lacking(workload) {
            return format!(", which the built-in client for {client} cannot serve");
        }
        let is_missing = |f: &&str| !manifest.says.operations.iter().any(|listed| listed == f);
        let missing: Vec<&str> = workload.required_ops().filter(is_missing).collect();
        match missing.is_empty() {
            true => String::new(),
            false => format!(
                ": `operations` in {} lacks {}, which its driver must support",
                manifest.path.display(),
                missing.join(" and ")
            ),
        }
    }
}
