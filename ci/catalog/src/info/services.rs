//! Answers questions about the services of a system's manifest: their programs, their containers
//! and their network.
//!
//! A manifest has either one table `[node]`, or a *stack*: a table `[service.NAME]` for each of
//! several services. A built-in system has no services.
//!
//! `of_service` describes one service of a stack as if it were a whole system with one `[node]`.
//! For that value, `services` returns only the one service, and `stack` returns `None`.

use std::path::PathBuf;
use std::sync::Arc;

use tribunal_adapter::Manifest;
use tribunal_adapter::manifest_schema::{NodeCounts, Program, Restarts};
use tribunal_adapter::service::Service;
use tribunal_adapter::stack::{Stack, StackService};
use tribunal_containers::stack::ContainerService;
use tribunal_nemesis::FaultKind;

use super::defaults::{count_lasting_nodes, expand_contract};
use super::{SystemInfo, SystemSource};

impl SystemInfo {
    /// Describes one service as a system of its own, with its contract and its capabilities.
    pub fn of_service(&self, service: &StackService) -> SystemInfo {
        // The unnamed service of a `[node]` or a built-in system is the whole system already.
        if service.own_name().is_none() {
            return self.clone();
        }

        let mut alone = SystemInfo {
            name: service.name.clone(),
            nodes: service.count,
            only_service: Some(service.name.clone()),
            ..self.clone()
        };
        if let Some(manifest) = self.manifest() {
            let described = manifest.says.service_of(*service.nodes().start());
            alone.capabilities = Manifest::capabilities_of(&[described]);
            // Any mistake in the contract was refused when the manifest was read.
            alone.contract = expand_contract(manifest, described).unwrap_or_default();
        }
        alone
    }

    /// The services of the system's manifest. A built-in system has none.
    pub fn services(&self) -> impl Iterator<Item = Service<'_>> {
        let manifest = self.manifest().into_iter();
        let all = manifest.flat_map(|manifest| manifest.says.services());
        all.filter(|it| self.only_service.is_none() || it.name == self.only_service.as_deref())
    }

    /// The names and numbers of the nodes, if the manifest has `[service.NAME]`.
    pub fn stack(&self) -> Option<&Stack> {
        let stack = self.manifest()?.says.stack()?;
        self.only_service.is_none().then_some(stack)
    }

    /// The service to which clients send their requests, if the system has a manifest.
    pub fn client_service(&self) -> Option<Service<'_>> {
        if self.only_service.is_some() {
            return self.services().next();
        }
        Some(self.manifest()?.says.client_service())
    }

    /// Returns whether the system has several services or runs in containers. A single service
    /// without containers is a plain cluster, however its manifest spells it.
    pub fn is_composed(&self) -> bool {
        self.containers.is_some() || self.services().count() > 1
    }

    /// Returns whether all nodes run on other hosts.
    pub fn is_remote(&self) -> bool {
        !self.is_built_in() && self.services().all(Service::is_remote)
    }

    /// Returns this system with other node counts for some services.
    pub fn with_node_counts(self, counts: &NodeCounts) -> Result<SystemInfo, String> {
        let Some(manifest) = self.manifest() else {
            return Ok(self);
        };
        let manifest = manifest.with_node_counts(counts)?;
        Ok(SystemInfo {
            nodes: count_lasting_nodes(&manifest),
            source: SystemSource::File(Arc::new(manifest)),
            ..self
        })
    }

    /// The kinds of exit after which the manifest wants a node to be restarted.
    pub fn restarts_of(&self, node: u8) -> Option<Restarts> {
        self.manifest()?.says.service_of(node).program()?.restarts
    }

    /// The programs of the system's local services.
    pub fn programs(&self) -> impl Iterator<Item = &Program> {
        self.services().filter_map(Service::program)
    }

    /// The files of the programs that the nodes run.
    pub fn program_files(&self) -> Vec<PathBuf> {
        let Some(manifest) = self.manifest() else {
            return Vec::new();
        };
        let files_of = |service: Service<'_>| match self.container_of(service.name) {
            Some(container) => container.process.programs.clone(),
            None => manifest.program_files(service),
        };
        self.services().flat_map(files_of).collect()
    }

    /// The containers of the service with this name, if it has any.
    pub fn container_of(&self, service: Option<&str>) -> Option<&ContainerService> {
        self.containers.as_ref()?.service(service?)
    }

    /// Returns whether one of the system's images has *test templates*: test commands in the format
    /// of the testing service Antithesis.
    pub fn has_templates(&self) -> bool {
        self.containers
            .as_ref()
            .is_some_and(|it| it.has_templates())
    }

    /// Returns the reason why this host cannot inject a kind of fault into the single service that
    /// this value describes.
    pub fn find_obstacle(&self, kind: FaultKind) -> Option<String> {
        // Clock faults preload a library into the node's programs, which an image may rule out.
        #[cfg(unix)]
        if kind == FaultKind::Clock
            && let Some(container) = self.container_of(self.only_service.as_deref())
            && let Some(why) = container
                .image
                .why_no_preload(tribunal_nemesis::clock::library())
        {
            return Some(why);
        }
        // In containers, that library is the only way.
        #[cfg(unix)]
        if kind == FaultKind::Clock && self.containers.is_some() {
            let programs = self.program_files();
            let why = (programs.iter()).find_map(|it| tribunal_nemesis::clock::why_no_preload(it));
            return why.or_else(|| kind.lacking(&[]));
        }
        kind.lacking(&self.program_files())
    }

    /// Returns whether all nodes use the same ports, so that each needs its own address. That holds
    /// for every local program of a manifest, because a manifest has one list of `ports` for all
    /// nodes of a service.
    pub fn shares_ports(&self) -> bool {
        self.programs().next().is_some()
    }

    /// Returns whether nodes find each other at fixed ports of 127.0.0.1.
    pub fn has_localhost_ports(&self) -> bool {
        self.programs()
            .any(|program| program.localhost_ports.is_some())
    }

    /// Returns whether nodes tell each other their addresses.
    pub fn advertises(&self) -> bool {
        self.programs().any(|program| program.advertises)
    }

    /// Returns whether the harness can handle single messages between the nodes. The messages must
    /// be lines, and must pass through the proxies that the harness puts between the nodes. Nodes
    /// would bypass those if they advertised their addresses, or used fixed ports of 127.0.0.1.
    pub fn sends_lines(&self) -> bool {
        let has_lines = |program: &Program| program.sends_lines && !program.advertises;
        let has_local_programs = self.programs().next().is_some();
        has_local_programs && !self.has_localhost_ports() && self.programs().all(has_lines)
    }
}
