//! Finds the workloads and the settings that a soak may vary.
//!
//! Each candidate is tried once, by resolving a plan with it. A workload that fails is left out. A
//! setting that fails is a mistake in the manifest, and ends the soak before it begins.

use tribunal_adapter::settings::Settings;
use tribunal_catalog::registered;
use tribunal_checker::checkers::Checker;
use tribunal_checker::transactions::level::Guarantee;
use tribunal_terminal::exit::usage;
use tribunal_workload::{Judge, ObjectKind, WorkloadInfo};

use super::Swarm;
use crate::support;
use crate::types::{List, SettingArg};

impl Swarm {
    /// Returns the values from the manifest's `[vary]` for each setting that `--set` has not fixed.
    pub(super) fn find_settings(&self) -> anyhow::Result<Vec<Vec<SettingArg>>> {
        let usual = &self.usual;
        let Some(manifest) = usual.system.info.manifest() else {
            return Ok(Vec::new());
        };
        let fixed: Settings = SettingArg::settings(&self.options.set);

        let mut settings = Vec::new();
        for (name, values) in &manifest.says.vary {
            if !fixed.contains_key(name) {
                let others = values.0.iter();
                let others = others.filter(|it| manifest.says.settings.get(name) != Some(it));
                settings.push(Vec::from_iter(others.map(|it| SettingArg::new(name, it))));
            }
        }

        // Resolve a plan with each value, only to find mistakes early.
        for setting in settings.iter().flatten() {
            let (workload, faults) = (usual.load.workload.name, usual.faults.kinds.0.clone());
            let plan = self.resolve(workload, faults, std::slice::from_ref(setting), usual.seed);
            plan.map_err(|error| error.context(format!("[vary] {setting}")))?;
        }
        Ok(settings)
    }

    /// Returns the workloads that the system supports and that fit the user's options. Empty if the
    /// usual workload is the only choice.
    pub(super) fn find_workloads(&self) -> anyhow::Result<Vec<&'static str>> {
        let (usual, info) = (&self.usual, &self.usual.system.info);
        let mut workloads = info.workloads();
        // A built-in protocol can have a workload that was written only for it. A manifest may seem
        // to support that workload, because its operations happen to have the same names.
        let is_for_other_system = |it: &WorkloadInfo| {
            matches!(it.object, ObjectKind::Custom(_)) && info.manifest().is_some()
        };
        workloads
            .retain(|it| info.supports(it) && !is_for_other_system(it) && !it.has_only_tests());

        // Use the manifest's list `client.workloads` if it has one. Without it, other workloads are
        // safe only with a client that Tribunal knows, and on nodes that have no other users.
        match info
            .manifest()
            .filter(|it| !it.says.client.workloads.is_empty())
        {
            Some(manifest) => {
                let listed = &manifest.says.client.workloads;
                let is_unknown = |name: &&String| workloads.iter().all(|it| it.name != *name);
                if let Some(name) = listed.iter().find(is_unknown) {
                    let known = List(workloads.iter().map(|it| it.name).collect());
                    let what =
                        format!("`{name}` is no workload of this client; it supports {known}");
                    return Err(usage(manifest.mistake("workloads", what)));
                }
                workloads.retain(|it| listed.iter().any(|name| name == it.name));
            }
            None if self.knows_client() && !info.is_remote() => {
                workloads.retain(|it| self.may_add_workload(it))
            }
            None => return Ok(Vec::new()),
        }

        // Keep the workloads that work with the user's other options.
        workloads.retain(|workload| {
            let plan = self.resolve(workload.name, usual.faults.kinds.0.clone(), &[], usual.seed);
            plan.is_ok_and(|plan| support::check_load(info, &plan.load).is_ok())
        });
        let names: Vec<&str> = workloads.iter().map(|it| it.name).collect();
        Ok(if names == [usual.load.workload.name] {
            Vec::new()
        } else {
            names
        })
    }

    /// Returns whether Tribunal knows which workloads the system's client can run. It does for its
    /// own clients. The operations of any other client do not identify its workloads: `add` may be
    /// for a set or a counter, and `txn` may know only `append`.
    fn knows_client(&self) -> bool {
        let info = &self.usual.system.info;
        let is_built_in_client = match info.manifest() {
            // A key such as `speaks = "etcd"` selects a built-in client.
            Some(manifest) => manifest.says.client.speaks.is_some(),
            // Exclude a protocol that the user's program has added.
            None => !registered::is_own(&info.name),
        };
        // A manifest that defines workloads is meant for those. A Maelstrom node is written for one
        // workload, and only such a node has a fixed load.
        let is_for_maelstrom = info.conventions.has_fixed_load;
        is_built_in_client && info.own_workloads.is_empty() && !is_for_maelstrom
    }

    /// Returns whether the soak may add a workload that the user has not asked for. The workload
    /// must be able to reach a verdict, and demand no more than the system appears to promise.
    fn may_add_workload(&self, workload: &WorkloadInfo) -> bool {
        if workload.name == self.usual.load.workload.name {
            return true;
        }
        // Below snapshot isolation, the order of writes can be inferred only from lists. So if the
        // usual workload is checked at such a level, other workloads could not be checked.
        let system_promises_little = matches!(
            self.usual.checks.judge,
            Judge::History(Checker::Level(level)) if level.guarantee < Guarantee::SnapshotIsolation
        );
        // A workload whose own level is below serializability is a variant of the usual one: the
        // same operations, with a weaker checker.
        let has_weaker_checker = matches!(
            workload.judge,
            Judge::History(Checker::Level(level)) if level.guarantee < Guarantee::Serializable
        );
        // Also leave out workloads whose replicas may differ for a while, such as `g-set`.
        !system_promises_little && !has_weaker_checker && !workload.is_converging()
    }
}
