//! Builds the `SystemInfo` of a manifest or of a built-in server, with the defaults for a run
//! without options: the workload, the number of nodes, the faults and the contract.
//!
//! `Manifest::says` has the parsed contents of a manifest. It has either one table `[node]`, or a
//! *stack*: a table `[service.NAME]` for each of several services.

use std::sync::Arc;

use tribunal_adapter::service::{Placement, Service};
use tribunal_adapter::settings::Settings;
use tribunal_adapter::stack::Duty;
use tribunal_adapter::{Capability, Contract, Extent, Manifest};
use tribunal_checker::total_queue::Delivery;
use tribunal_nemesis::{ExitEffect, FaultKind};
use tribunal_runtime::systems::BuiltIn;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::joined;
use tribunal_terminal::program;
use tribunal_workload::{TESTS_ONLY, WORKLOADS, WorkloadInfo, custom};

use super::faults::declare_own_faults;
use super::{SystemInfo, SystemSource};
use crate::conventions::Conventions;
use crate::lookup::{self, faults_named};
use crate::{maelstrom, registered};

/// The faults on the connections from one service to another.
const FAULTS_BETWEEN_SERVICES: [FaultKind; 3] = [
    FaultKind::LostAnswers,
    FaultKind::ClientCut,
    FaultKind::LateAnswers,
];

impl SystemInfo {
    pub(super) fn built_in(server: &'static BuiltIn) -> SystemInfo {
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
}

/// Describes the system of a manifest. Refuses the mistakes that its parser cannot see: unknown
/// names of faults, isolation levels and consistency models, and operations that fit no workload.
pub(super) fn from_manifest(manifest: Manifest, chosen: &Settings) -> anyhow::Result<SystemInfo> {
    let manifest_workloads = tribunal_workload::own::workloads_of(&manifest)?;
    let workload = default_workload(&manifest, &manifest_workloads)?;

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
        own_workloads: manifest_workloads,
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
pub(super) fn count_lasting_nodes(manifest: &Manifest) -> u8 {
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
    manifest_workloads: &[&'static WorkloadInfo],
) -> anyhow::Result<&'static WorkloadInfo> {
    if !manifest.says.client.has_driver() {
        return Ok(&TESTS_ONLY);
    }

    let operations = &manifest.says.operations;
    // Prefer a workload that has a table in the manifest, because the user evidently wants to test
    // it. One that defines its operations comes before one that only extends a built-in workload.
    let defined = manifest_workloads.iter().find(|it| it.has_own_operations());
    let extended = || {
        manifest_workloads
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
        // List only the workloads that need no capability of the system (`needs`), since a driver
        // can serve no others.
        let is_for_drivers = |entry: &&WorkloadInfo| entry.needs.is_none();
        let offered = WORKLOADS.iter().filter(is_for_drivers);
        let offered =
            offered.map(|it| format!("{} ({})", it.name, joined(it.required_ops(), ", ")));
        refuse!(
            "{}: no workload uses only its operations, {}; the workloads use: {}. For other operations, write a \
             model, as `{} adapter new NAME --model` shows",
            manifest.path.display(),
            operations.join(", "),
            joined(offered, ", "),
            program::name()
        );
    };
    Ok(workload)
}

/// Returns the faults for a run without `--faults`, if the system has a manifest. Local nodes get
/// the usual faults. The harness can affect nodes on other hosts only through the manifest's
/// commands, so they get the faults that have a command: `kill`, `pause` and the faults that the
/// manifest defines.
fn default_faults(
    manifest: &Manifest,
    conventions: &Conventions,
) -> anyhow::Result<Vec<FaultKind>> {
    let defined = declare_own_faults(manifest)?;
    let service = manifest.says.client_service();
    let mut faults: Vec<FaultKind> = match service.placement {
        Placement::Local(_) => conventions.default_faults.to_vec(),
        Placement::Remote(remote) => {
            let kill = remote.commands.kill.as_ref().map(|_| FaultKind::Kill);
            let pause = remote.commands.pause.as_ref().map(|_| FaultKind::Pause);
            kill.into_iter().chain(pause).chain(defined).collect()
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
/// 1. The entry with the kind's name.
/// 2. The entry for a group of kinds that includes it, such as `packet`.
/// 3. The entry for `kill`, if the kind ends a process.
pub(super) fn expand_contract(
    manifest: &Manifest,
    service: Service<'_>,
) -> anyhow::Result<Contract> {
    let declared = service.contract;
    let mut contract = declared.clone();
    contract.stands.clear();
    for (name, limit) in declared.limits() {
        let faults = faults_named(name);
        let faults = faults.map_err(|error| usage(manifest.mistake("stands", error)))?;
        for fault in faults.iter().map(|fault| fault.name()) {
            let has_same_name = fault == name;
            if has_same_name || declared.limit(fault).is_none() {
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
