//! Turns the `SYSTEM` of a command such as `tribunal run SYSTEM` into a `SystemInfo`: everything
//! that a run knows about the system before it starts. The word can be:
//!
//! - The path of the user's manifest, or of a Compose file.
//! - The name of a *shipped* manifest, such as `etcd`. It describes a third-party server, and comes
//!   with Tribunal.
//! - The name of a *built-in* system, such as `raft`. Its server is compiled into this program, and
//!   it has no manifest. A protocol that the user's Rust program adds to Tribunal is built in too.
//!
//! A manifest has either one table `[node]`, or a table `[service.NAME]` for each of several
//! services. Named services are called a *stack*. `Manifest::says` has the parsed contents of the
//! file.
//!
//! A manifest can also define workloads and kinds of fault, which are its *own* workloads and
//! faults.
//!
//! The file has three parts:
//!
//! 1. `find_with` decides what the word names. `from_manifest` and `SystemInfo::built_in` then work
//!    out the system's defaults: its workload, its number of nodes, its faults and its contract.
//! 2. `declare_faults` runs even earlier, so that the command line can name a manifest's own
//!    faults.
//! 3. The methods of `SystemInfo` answer questions about the system. For a stack, `of_service`
//!    returns a `SystemInfo` whose answers cover only one service.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use tribunal_adapter::manifest_schema::LimitsTable;
use tribunal_adapter::manifest_schema::{ComposeKeys, FaultTable, NodeCounts, Program, Restarts};
use tribunal_adapter::service::{Placement, Service};
use tribunal_adapter::settings::Settings;
use tribunal_adapter::stack::{Duty, Stack, StackService};
use tribunal_adapter::{
    Capability, Contract, Extent, Manifest, ManifestSystem, System, manifest, toml_fields,
};
use tribunal_checker::total_queue::Delivery;
use tribunal_containers::stack::{ContainerService, ContainerStack};
use tribunal_machine::NodeId;
use tribunal_machine::bugs::Bug;
use tribunal_nemesis::{CrashChoice, ExitEffect, FaultKind, OwnFault};
use tribunal_own::Registration;
use tribunal_runtime::systems::{BuiltIn, LocalSystem, Tuning};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::{joined, shell_path};
use tribunal_terminal::program;
use tribunal_workload::{TESTS_ONLY, WORKLOADS, WorkloadInfo, custom};

use super::conventions::Conventions;
use super::lookup::{self, faults_named};
use super::{compose, find_entry, find_server, is_manifest, maelstrom, model};
use crate::registered;

/// The faults on the connections from one service to another.
const FAULTS_BETWEEN_SERVICES: [FaultKind; 3] = [
    FaultKind::LostAnswers,
    FaultKind::ClientCut,
    FaultKind::LateAnswers,
];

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
    /// The name of a service, if this value describes only that service.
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

/// Finds a system by its name, or by the path of its manifest.
pub fn find(system: &str) -> anyhow::Result<SystemInfo> {
    find_with(system, &Settings::new(), &[])
}

/// Like [`find`], with the settings from `--set`, and without the services of a Compose file that
/// `--without` names. A built-in system ignores `chosen` here; `check_settings` checks its
/// settings.
pub fn find_with(
    system: &str,
    chosen: &Settings,
    without: &[String],
) -> anyhow::Result<SystemInfo> {
    let path = Path::new(system);
    let shipped = Manifest::shipped_with(system, chosen);
    let is_built_in = registered::has_server(system);
    // A bare word may be both a name and a folder. A built-in name always wins. The name of a
    // shipped manifest loses to a folder that has a manifest. Any other folder counts as a path
    // even without a manifest, so that the error names the missing file.
    let has_manifest = path.join(manifest::FILE).is_file();
    let is_users_folder = has_manifest || (path.is_dir() && shipped.is_none());
    let is_spelled_as_path = Manifest::is_file(system);
    if is_spelled_as_path || (is_users_folder && !is_built_in) {
        if let Some(composed) = compose::read(path, chosen, without)? {
            return Ok(SystemInfo {
                containers: Some(composed.containers),
                ..from_manifest(composed.manifest, chosen)?
            });
        }
        return match Manifest::read_with(path, chosen) {
            Ok(manifest) => from_manifest(manifest, chosen),
            Err(_) if is_file_but_no_manifest(path) => Err(no_manifest_error(path)),
            Err(mistake) => Err(usage(mistake)),
        };
    }

    // The word is a name. The shipped manifest `maelstrom` runs the user's program as its nodes.
    if system == maelstrom::NAME && !chosen.contains_key("program") {
        refuse!("expected your node, as in {system} --program ./node");
    }
    if let Some(manifest) = shipped {
        return from_manifest(manifest.map_err(usage)?, chosen);
    }
    if find_entry(system).is_none() && is_file_but_no_manifest(path) {
        return Err(no_manifest_error(path));
    }
    find_server(system).map(SystemInfo::built_in)
}

/// Returns whether this file is no manifest at all, not even a faulty one. Most likely it is the
/// user's server.
fn is_file_but_no_manifest(path: &Path) -> bool {
    // A manifest may have any name, but it describes its nodes.
    let has_node_table = || {
        fs::read_to_string(path)
            .is_ok_and(|text| text.contains("\n[node]") || text.contains("\n[service."))
    };
    path.is_file() && !is_manifest(path) && !has_node_table()
}

/// Returns the error for a user who has named another file, such as a server, in place of a
/// manifest.
fn no_manifest_error(file: &Path) -> anyhow::Error {
    let (program, word) = (program::name(), shell_path(file));
    let neighbour = file.with_file_name(manifest::FILE);
    let remedy = if neighbour.is_file() {
        format!("name the one next to it: {}", shell_path(&neighbour))
    } else {
        format!(
            "`{program} adapter new NAME` creates one; put your command under [node]\n\
             a node for Maelstrom needs none: {program} run maelstrom --program {word}"
        )
    };
    usage(format!(
        "{}: expected a system.toml or its folder; that file says how to start your server\n{remedy}",
        file.display()
    ))
}

/// Describes the system of a manifest. Refuses the mistakes that its parser cannot see: unknown
/// names of faults, isolation levels and consistency models, and operations that fit no workload.
fn from_manifest(manifest: Manifest, chosen: &Settings) -> anyhow::Result<SystemInfo> {
    let own_workloads = tribunal_workload::own::workloads_of(&manifest)?;
    let workload = default_workload(&manifest, &own_workloads)?;

    // Refuse unknown names. `spec` is either a queue's promise, such as `at-least-once`, or a
    // consistency model.
    if let Some(name) = &manifest.says.level {
        lookup::level(name).map_err(|error| usage(manifest.mistake("level", error)))?;
    }
    if let Some(name) = &manifest.says.spec
        && Delivery::named(name).is_none()
    {
        lookup::consistency_model(name).map_err(|error| usage(manifest.mistake("spec", error)))?;
    }

    let conventions = match manifest.says.name.0.as_str() {
        maelstrom::NAME => maelstrom::conventions(chosen)?,
        _ => Conventions::default(),
    };
    // Check every service's contract. Only that of an unnamed `[node]` applies to the whole system.
    let mut system_contract = Contract::default();
    for service in manifest.says.services() {
        let service_contract = expand_contract(&manifest, service)?;
        if service.name.is_none() {
            system_contract = service_contract;
        }
    }

    Ok(SystemInfo {
        name: manifest.says.name.0.clone(),
        capabilities: manifest.capabilities(),
        workload: workload.name,
        own_workloads,
        nodes: count_lasting_nodes(&manifest),
        faults: default_faults(&manifest, &conventions)?,
        contract: system_contract,
        conventions,
        source: SystemSource::File(Arc::new(manifest)),
        containers: None,
        only_service: None,
    })
}

/// The number of nodes that run all the time.
fn count_lasting_nodes(manifest: &Manifest) -> u8 {
    match manifest.says.stack() {
        // Nodes are numbered by their duty: first those that serve clients, then the backends, and
        // last the start-up jobs, which run only once. So count up to the last backend.
        Some(stack) => stack.count_through(Duty::Backend),
        None => manifest.says.nodes.count(),
    }
}

/// Chooses the workload for a run without `--workload`. Refuses a manifest whose operations fit
/// none.
fn default_workload(
    manifest: &Manifest,
    own_workloads: &[&'static WorkloadInfo],
) -> anyhow::Result<&'static WorkloadInfo> {
    if !manifest.says.client.has_driver() {
        return Ok(&TESTS_ONLY);
    }

    let operations = &manifest.says.operations;
    // Prefer a workload that has a table in the manifest, because the user evidently wants to test
    // it. One that defines its operations comes before one that only extends a built-in workload.
    let defined = own_workloads.iter().find(|it| it.has_own_operations());
    let extended = || {
        own_workloads
            .iter()
            .find(|it| it.is_supported_by(operations))
    };
    if let Some(workload) = defined.or_else(extended) {
        return Ok(workload);
    }

    let mut fitting: Vec<_> = WORKLOADS
        .iter()
        .filter(|it| it.is_supported_by(operations))
        .collect();
    // Prefer the workloads that use the manifest's first operation. Some workloads, such as `set`
    // and `g-set`, have the same operations. Of those, prefer one that the client lists by name.
    // `false` sorts first.
    let listed = &manifest.says.client.workloads;
    fitting.sort_by_key(|entry| {
        let has_first_operation = entry.operations.contains(&operations[0].as_str());
        let is_listed = listed.iter().any(|name| name == entry.name);
        (!has_first_operation, !is_listed)
    });

    let Some(workload) = fitting.first() else {
        // List only the workloads that need no further capability, since a driver can serve no
        // others.
        let is_for_drivers = |entry: &&WorkloadInfo| entry.needs.is_none();
        let needs = WORKLOADS.iter().filter(is_for_drivers);
        let needs = needs.map(|it| format!("{} ({})", it.name, joined(it.required_ops(), ", ")));
        refuse!(
            "{}: no workload uses only its operations, {}; the workloads use: {}. For other operations, write a \
             model, as `{} adapter new NAME --model` shows",
            manifest.path.display(),
            operations.join(", "),
            joined(needs, ", "),
            program::name()
        );
    };
    Ok(workload)
}

/// Returns the faults for a run without `--faults`, if the system has a manifest. Local nodes get
/// the usual faults. The harness can affect nodes on other hosts only through the manifest's
/// commands, so they get the faults that have a command: `kill`, `pause` and the manifest's own.
fn default_faults(
    manifest: &Manifest,
    conventions: &Conventions,
) -> anyhow::Result<Vec<FaultKind>> {
    let own = declare_own_faults(manifest)?;
    let service = manifest.says.client_service();
    let mut faults: Vec<FaultKind> = match service.placement {
        Placement::Local(_) => conventions.default_faults.to_vec(),
        Placement::Remote(remote) => {
            let kill = remote.commands.kill.as_ref().map(|_| FaultKind::Kill);
            let pause = remote.commands.pause.as_ref().map(|_| FaultKind::Pause);
            kill.into_iter().chain(pause).chain(own).collect()
        }
    };

    if manifest.says.stack().is_some() {
        faults.extend(FAULTS_BETWEEN_SERVICES);
    }

    // An `[upgrade]` table shows that the user wants to test upgrades.
    if manifest.capabilities().contains(&Capability::Upgrade) {
        faults.push(FaultKind::Upgrade);
    }
    Ok(faults)
}

/// Returns the contract of a service, with an entry for each single kind of fault. An entry of
/// `stands` gives a kind a *limit*: the extent to which the service survives it, such as a minority
/// of its nodes. A kind takes its limit from the first of these:
///
/// 1. The entry with its own name.
/// 2. The entry for a group of kinds that includes it, such as `packet`.
/// 3. The entry for `kill`, if the kind ends a process.
fn expand_contract(manifest: &Manifest, service: Service<'_>) -> anyhow::Result<Contract> {
    let declared = service.contract;
    let mut contract = declared.clone();
    contract.stands.clear();
    for (name, limit) in declared.limits() {
        let faults = faults_named(name);
        let faults = faults.map_err(|error| usage(manifest.mistake("stands", error)))?;
        for fault in faults.iter().map(|fault| fault.name()) {
            let is_own_entry = fault == name;
            if is_own_entry || declared.limit(fault).is_none() {
                contract.set_limit(fault, limit);
            }
        }
    }

    if let Some(kill) = contract.limit(FaultKind::Kill.name()) {
        for fault in FaultKind::ALL.iter().filter(|it| it.ends_processes()) {
            if contract.limit(fault.name()).is_none() {
                contract.set_limit(fault.name(), kill);
            }
        }
    }
    Ok(contract)
}

/// Returns the faults that a manifest defines under `[fault.NAME]`. Also *declares* them: adds
/// their names to a set for the whole process, so that `--faults` accepts them. Repeating that is
/// harmless.
///
/// Refuses a name that already has a meaning there: a built-in kind, the `none` of `--faults none`,
/// or `upgrade` if the manifest also has the table `[upgrade]`.
fn declare_own_faults(manifest: &Manifest) -> anyhow::Result<Vec<FaultKind>> {
    let can_upgrade = manifest.capabilities().contains(&Capability::Upgrade);
    let is_upgrade = |name| name == FaultKind::Upgrade.name() && can_upgrade;
    let names = manifest.says.services().flat_map(|it| it.faults.keys());
    let declared = names.map(|name| match OwnFault::declare(&name.0) {
        Some(fault) if name.0 != "none" && !is_upgrade(name.0.as_str()) => {
            Ok(FaultKind::Own(fault))
        }
        _ => {
            let table = format!("fault.{}", name.0);
            let taken = format!("the name [{table}] is taken; choose another");
            Err(usage(manifest.mistake(&table, taken)))
        }
    });
    let mut faults = declared.collect::<anyhow::Result<Vec<_>>>()?;
    faults.sort_by_key(|fault| fault.name());
    faults.dedup();
    Ok(faults)
}

/// Declares the faults of the manifests that these command-line words name, directly or in a
/// campaign file, so that `--faults` accepts them.
pub fn declare_faults<'a>(words: impl IntoIterator<Item = &'a OsStr>) {
    // Of a campaign file, only the path of its system matters here.
    #[derive(serde::Deserialize)]
    struct Campaign {
        system: String,
    }
    // Errors in these files are reported later, when they are read again.
    for path in words.into_iter().map(Path::new) {
        if path.extension() != Some("toml".as_ref()) && !path.is_dir() {
            continue;
        }
        let campaign = toml_fields::read_file::<Campaign>(path);
        let system = match (campaign, path.parent()) {
            (Ok(campaign), Some(folder)) => folder.join(campaign.system),
            _ => path.to_owned(),
        };
        if let Ok(manifest) = Manifest::read(&system) {
            let _ = declare_own_faults(&manifest);
        } else {
            declare_faults_of_containers(&system);
        }
    }
}

/// Declares the faults of a manifest with a Compose file. Reads only the manifest, because the
/// variables for its Compose file are not known yet.
fn declare_faults_of_containers(system: &Path) {
    let text =
        fs::read_to_string(system).or_else(|_| fs::read_to_string(system.join(manifest::FILE)));
    if let Ok(Some(keys)) = ComposeKeys::read(&text.unwrap_or_default()) {
        for name in &keys.faults {
            OwnFault::declare(name);
        }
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
    /// programs of its own, starts those too.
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

    /// All workloads for this system. A workload of its manifest hides a built-in workload with the
    /// same name.
    pub fn workloads(&self) -> Vec<&'static WorkloadInfo> {
        let mut built_in = tribunal_workload::all();
        built_in.extend(self.manifest().map(|_| &TESTS_ONLY));
        built_in.retain(|it| self.own_workloads.iter().all(|own| own.name != it.name));
        [self.own_workloads.clone(), built_in].concat()
    }

    fn built_in(server: &'static BuiltIn) -> SystemInfo {
        // A system that implements the trait `Protocol` can have a workload that is generated from
        // its calls.
        let protocol_workload =
            registered::own_protocol(server.name).and_then(|it| custom::entry(&it));
        let assumptions = server.assumptions();
        let (mut faults, mut contract) = (FaultKind::DEFAULT.to_vec(), Contract::default());
        // A protocol that assumes no crashes gets no faults that end nodes, and claims to survive
        // none.
        if !assumptions.has_crashes {
            let may_end = |kind: &FaultKind| kind.info().ends != ExitEffect::Never;
            faults.retain(|kind| !may_end(kind));
            for kind in FaultKind::ALL.iter().filter(|kind| may_end(kind)) {
                contract.set_limit(kind.name(), Extent::None.into());
            }
        }

        SystemInfo {
            name: server.name.to_owned(),
            capabilities: server.capabilities,
            workload: protocol_workload.map_or(server.workload, |it| it.name),
            own_workloads: Vec::new(),
            // A run has five nodes by default, or the nearest number that the protocol allows.
            nodes: assumptions.size_near(5),
            faults,
            contract,
            conventions: Conventions::of_built_in(server.name),
            source: SystemSource::BuiltIn(server),
            containers: None,
            only_service: None,
        }
    }

    /// The system's protocol and the server of its runs, if it implements the trait `Protocol`. The
    /// protocols of users do, and so do some of Tribunal's. `is_users_protocol` tells them apart.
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

    pub fn manifest(&self) -> Option<&Manifest> {
        match &self.source {
            SystemSource::BuiltIn(_) => None,
            SystemSource::File(manifest) => Some(manifest),
        }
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

    /// Returns whether the system has several services or runs in containers. A single service
    /// without containers is a plain cluster, however its manifest spells it.
    pub fn is_composed(&self) -> bool {
        self.containers.is_some() || self.services().count() > 1
    }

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
        kind.lacking(&self.program_files())
    }

    /// The service to which clients send their requests, if the system has a manifest.
    pub fn client_service(&self) -> Option<Service<'_>> {
        if self.only_service.is_some() {
            return self.services().next();
        }
        Some(self.manifest()?.says.client_service())
    }

    /// Returns whether the manifest explicitly promises to survive this kind of fault on at least
    /// one node. The kind must have its own entry in `stands`; a group or a default does not count.
    pub fn names_promise(&self, kind: FaultKind) -> bool {
        let mut extents = self
            .services()
            .filter_map(|it| it.contract.stands.get(kind.name()));
        extents.any(|extent| *extent != Extent::None)
    }

    /// The kinds of exit after which the manifest wants a node to be restarted.
    pub fn restarts_of(&self, node: u8) -> Option<Restarts> {
        self.manifest()?.says.service_of(node).program()?.restarts
    }

    /// The programs of the system's local services.
    pub fn programs(&self) -> impl Iterator<Item = &Program> {
        self.services().filter_map(Service::program)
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

    /// Returns whether a cluster of `nodes` nodes must still serve clients when those in `away` are
    /// gone permanently.
    pub fn serves_without(&self, nodes: u8, away: &[u8]) -> bool {
        let SystemSource::BuiltIn(server) = self.source else {
            return away.len() <= self.contract.serves_without.of(nodes.into());
        };
        // Ask the model checker's version of the protocol, so that runs and simulations check the
        // same claim. `as_model` has the settings that make that version match the server.
        let entry = find_entry(&self.name);
        let away: Vec<NodeId> = away.iter().copied().map(NodeId).collect();
        entry.is_some_and(|entry| entry.model.does_without(nodes, &away, server.as_model))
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

    /// Returns whether all nodes run on other hosts.
    pub fn is_remote(&self) -> bool {
        !self.is_built_in() && self.services().all(Service::is_remote)
    }

    /// Returns whether the manifest has the command for a fault, if the fault needs one.
    pub fn has_command_for(&self, fault: FaultKind) -> bool {
        match (fault, self.client_service().map(|it| it.placement)) {
            _ if fault.is_own() => self.fault_table(fault).is_some(),
            (FaultKind::Terminate | FaultKind::Upgrade, Some(Placement::Remote(remote))) => {
                remote.commands.stop.is_some() && remote.commands.start.is_some()
            }
            // The default faults of remote nodes are those that have a command.
            (_, Some(Placement::Remote(_))) => self.faults.contains(&fault),
            _ => true,
        }
    }

    /// The manifest's table `[fault.NAME]` for this fault.
    fn fault_table(&self, fault: FaultKind) -> Option<&FaultTable> {
        self.services().find_map(|it| it.fault(fault.name()))
    }

    /// The faults that the system's manifest defines.
    pub fn own_faults(&self) -> Vec<FaultKind> {
        let own = self.manifest().map(declare_own_faults);
        own.and_then(Result::ok).unwrap_or_default()
    }

    /// The manifest's faults that are installed once for the cluster, rather than on each node.
    pub fn cluster_faults(&self) -> Vec<FaultKind> {
        let mut own = self.own_faults();
        own.retain(|fault| {
            self.fault_table(*fault)
                .is_some_and(|own| !own.is_of_nodes())
        });
        own
    }

    /// The default places for the fault `crash-at`, which crashes a node just after an *output*: a
    /// message, a response or a write to disk. An empty list means any output.
    pub fn crash_points(&self) -> Vec<CrashChoice> {
        let implements_protocol = registered::own_protocol(&self.name).is_some();
        if !implements_protocol {
            return Vec::new();
        }

        // Leave out the *early* outputs, which are sent while an earlier write is still on its way
        // to the disk. Few protocols that users write have them, so a fault would wait for them in
        // vain.
        let mut outputs = CrashChoice::any();
        outputs.retain(|choice| !choice.output.after.is_early());
        outputs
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

    /// Returns whether the system has the operations that a workload needs.
    pub fn supports(&self, workload: &WorkloadInfo) -> bool {
        match self.manifest() {
            Some(manifest) => workload.is_supported_by(&manifest.says.operations),
            // Earlier versions gave a protocol the built-in workload of its name, and their saved
            // runs still name it.
            None if self.is_users_protocol() && workload.name == self.name => true,
            // A built-in system supports the workloads on the same kind of object as its default,
            // such as registers.
            None => tribunal_workload::named(self.workload)
                .is_some_and(|it| it.object == workload.object),
        }
    }
}
