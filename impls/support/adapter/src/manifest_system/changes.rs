//! Tracks the nodes that run with other settings than the manifest's: the first node, and nodes
//! that were restarted, upgraded, added as members, or started by a script.
//!
//! A manifest can change its settings for a node in four situations. A node's *stage* says which of
//! them apply. Their settings override each other in this order, and a script's override them all:
//!
//! | `NodeStage` | the node | gets the settings in |
//! |---|---|---|
//! | `is_first` | is the first of its service | `on-first-node` |
//! | `is_upgraded` | runs the new version | `to` of `[upgrade]` |
//! | `has_joined` | was removed, emptied and added again | `join` of `[membership]` |
//! | `is_restart` | starts again, after the cluster has served | `on-restart` |
//!
//! `NodeManifests` parses the manifest again for each set of changed settings. The rest of this
//! file implements the upgrades and the changes of members that move a node to another stage. A
//! `Manifest` has the fields of its file in `says`, and its folder in `here`.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use elsa::sync::FrozenMap;
use parking_lot::Mutex;

use super::node::write_files;
use super::{ManifestSystem, find_programs};
use crate::manifest::Manifest;
use crate::manifest_schema::{Command, MemberWord, MembershipTable};
use crate::node_names::node_name;
use crate::service::Service;
use crate::settings::Settings;
use crate::system::{BoxFuture, CommandLine, MemberCommands, NodeNumber, NodePlan, Versions};

/// The facts about a node that decide its settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct NodeStage {
    is_first: bool,
    is_upgraded: bool,
    has_joined: bool,
    /// True if the node's next start is a restart.
    is_restart: bool,
}

impl NodeStage {
    /// Every combination of the four facts.
    fn all() -> impl Iterator<Item = NodeStage> {
        (0..16).map(|bits| NodeStage {
            is_first: bits & 1 != 0,
            is_upgraded: bits & 2 != 0,
            has_joined: bits & 4 != 0,
            is_restart: bits & 8 != 0,
        })
    }

    /// The settings of a service that differ from the manifest's at this stage.
    fn settings_of(self, service: Service<'_>) -> Settings {
        let mut changed = Settings::new();
        if self.is_first
            && let Some(program) = service.program()
        {
            changed.extend(program.on_first_node.clone());
        }
        if self.is_upgraded
            && let Some(upgrade) = service.upgrade
        {
            changed.extend(upgrade.to.clone());
        }
        if self.has_joined
            && let Some(membership) = service.membership()
        {
            changed.extend(membership.join.clone());
        }
        if self.is_restart
            && let Some(program) = service.program()
        {
            changed.extend(program.on_restart.clone());
        }
        changed
    }
}

/// The manifest for each stage of each service, and the stage of each node.
#[derive(Debug)]
pub(super) struct NodeManifests {
    /// The manifest without changed settings.
    original: Manifest,
    /// The manifests that differ from `original`, by their changed settings. A `FrozenMap` can grow
    /// while its values are borrowed.
    variants: FrozenMap<Settings, Box<Manifest>>,
    /// The settings that a script chose for each node. They override those of any stage.
    chosen: Mutex<BTreeMap<NodeNumber, Settings>>,
    stages: Mutex<BTreeMap<NodeNumber, NodeStage>>,
}

impl NodeManifests {
    pub fn new(manifest: &Manifest) -> Result<NodeManifests, String> {
        // Fail early if a program is missing.
        find_programs(manifest)?;

        let mut stages = BTreeMap::<NodeNumber, NodeStage>::new();
        for service in manifest.says.services() {
            let first = service.in_stack().map_or(1, |it| *it.nodes().start());
            stages.entry(first).or_default().is_first = true;
        }

        let manifests = NodeManifests {
            original: manifest.clone(),
            variants: FrozenMap::new(),
            chosen: Mutex::default(),
            stages: Mutex::new(stages),
        };
        for service in manifest.says.services() {
            manifests.read_stages(service, &Settings::new())?;
        }
        Ok(manifests)
    }

    /// Parses the manifest for every stage of a service in advance, so that no later change of
    /// stage can fail.
    fn read_stages(&self, service: Service<'_>, chosen: &Settings) -> Result<(), String> {
        for stage in NodeStage::all() {
            let mut settings = stage.settings_of(service);
            settings.extend(chosen.clone());
            if !settings.is_empty() && self.variants.get(&settings).is_none() {
                let manifest = self.original.with_settings(&settings)?;
                find_programs(&manifest)?;
                self.variants.insert(settings, Box::new(manifest));
            }
        }
        Ok(())
    }

    /// Adds settings that a script has chosen for a node.
    pub fn choose_settings(&self, node: NodeNumber, settings: &Settings) -> Result<(), String> {
        let mut chosen = self.chosen_for(node);
        chosen.extend(settings.clone());
        self.read_stages(self.original.says.service_of(node), &chosen)?;
        self.chosen.lock().insert(node, chosen);
        Ok(())
    }

    fn chosen_for(&self, node: NodeNumber) -> Settings {
        self.chosen.lock().get(&node).cloned().unwrap_or_default()
    }

    /// The manifest with which a node currently runs.
    pub fn of(&self, node: NodeNumber) -> &Manifest {
        self.at_stage(node, self.stage(node))
    }

    fn at_stage(&self, node: NodeNumber, stage: NodeStage) -> &Manifest {
        let mut settings = stage.settings_of(self.original.says.service_of(node));
        settings.extend(self.chosen_for(node));
        // `read_stages` has added a variant for all settings but the empty ones.
        self.variants.get(&settings).unwrap_or(&self.original)
    }

    fn stage(&self, node: NodeNumber) -> NodeStage {
        self.stages.lock().get(&node).copied().unwrap_or_default()
    }

    fn update(&self, node: NodeNumber, change: impl FnOnce(&mut NodeStage)) {
        change(self.stages.lock().entry(node).or_default());
    }
}

impl Versions for ManifestSystem {
    /// Returns the node's values of the settings that an upgrade changes, such as `version=2`.
    fn version(&self, node: NodeNumber) -> String {
        let settings = &self.nodes.of(node).says.settings;
        let upgrade = self.manifest.says.service_of(node).upgrade;
        let names = upgrade.into_iter().flat_map(|it| it.to.keys());
        let values = names.filter_map(|name| Some(format!("{name}={}", settings.get(name)?)));
        values.collect::<Vec<_>>().join(" ")
    }

    /// Checks that the node can switch to its other version, the new one or back to the old.
    fn may_change(&self, node: NodeNumber) -> Result<(), String> {
        let upgrade = self.manifest.says.service_of(node).upgrade;
        let stage = self.nodes.stage(node);
        if stage.is_upgraded && upgrade.is_none_or(|it| !it.rollback) {
            let (name, version) = (node_name(node), self.version(node));
            return Err(format!(
                "{name} runs with {version} already, and [upgrade] allows no `rollback`"
            ));
        }

        // Refuse a change of version that would make no difference to the node.
        let other = NodeStage {
            is_upgraded: !stage.is_upgraded,
            ..stage
        };
        let next = self.nodes.at_stage(node, other).says.service_of(node);
        if next.runs_like(self.nodes.of(node).says.service_of(node)) {
            let table = next.table_name();
            return Err(format!(
                "the settings of [upgrade] change nothing under {table}"
            ));
        }

        // Refuse a version whose script is missing, because that would look like a crash of the
        // node.
        let command = next.program().map(|it| &it.command.0);
        // In a command such as `python3 {here}/node.py`, the second word is the script. Its path is
        // known here only if it is the same for all nodes.
        let script = command
            .and_then(|words| words.get(1))
            .filter(|it| it.is_for_all());
        let script = script.map(|it| PathBuf::from(it.fill_without_node(&self.manifest.here)));
        if let Some(script) =
            script.filter(|it| it.starts_with(&self.manifest.here) && !it.exists())
        {
            return Err(format!(
                "there is no file {} for [upgrade]",
                script.display()
            ));
        }
        Ok(())
    }

    fn change(&self, plan: &NodePlan) -> Result<(), String> {
        self.change_stage(plan, |it| it.is_upgraded = !it.is_upgraded)
    }
}

impl ManifestSystem {
    /// Switches a node to its settings for restarts. Returns false if it has none.
    pub(super) fn use_restart_settings(&self, plan: &NodePlan) -> Result<bool, String> {
        let program = self.node(plan).service.program();
        if program.is_none_or(|it| it.on_restart.is_empty()) {
            return Ok(false);
        }
        self.change_stage(plan, |it| it.is_restart = true)?;
        Ok(true)
    }

    fn change_stage(&self, plan: &NodePlan, change: fn(&mut NodeStage)) -> Result<(), String> {
        let before = self.node(plan).files();
        self.nodes.update(plan.node, change);
        self.write_changed_files(plan, &before)
    }

    /// Writes the files of a node whose names or texts are not in `before`.
    pub(super) fn write_changed_files(
        &self,
        plan: &NodePlan,
        before: &[(String, String)],
    ) -> Result<(), String> {
        // Leave unchanged files alone, because some servers keep state in their configuration.
        let mut changed = self.node(plan).files();
        changed.retain(|file| !before.contains(file));
        write_files(plan, changed)
    }

    fn membership(&self, node: NodeNumber) -> &MembershipTable {
        let table = self.manifest.says.service_of(node).membership();
        table.expect("only a system with this table offers its commands")
    }

    /// Builds a membership command for the node of `plan`, to be sent to the member `via`.
    fn member_command(
        &self,
        command: &Command<MemberWord>,
        plan: &NodePlan,
        via: &NodePlan,
    ) -> CommandLine {
        let service = self.manifest.says.service_of(plan.node);
        let context = self.manifest.context(plan);
        let member = self.address(via);

        let mut words = command.0.iter().map(|word| word.fill(context, &member));
        let name = words.next().unwrap_or_default();
        CommandLine {
            // `NodeManifests::new` has checked that the program exists.
            program: self
                .manifest
                .service_program(service, &name)
                .unwrap_or_default(),
            arguments: words.collect(),
            environment: service
                .path_variable(&self.manifest.here)
                .into_iter()
                .collect(),
        }
    }
}

impl MemberCommands for ManifestSystem {
    fn remove(&self, plan: &NodePlan, via: &NodePlan) -> CommandLine {
        self.member_command(&self.membership(plan.node).remove, plan, via)
    }

    fn add(&self, plan: &NodePlan, via: &NodePlan) -> CommandLine {
        self.member_command(&self.membership(plan.node).add, plan, via)
    }

    /// Empties the data folder of a removed node. Its next start counts as a first start, with the
    /// `join` settings of `[membership]`.
    fn reset(&self, plan: &NodePlan) -> Result<(), String> {
        self.nodes.update(plan.node, |it| {
            it.has_joined = true;
            it.is_restart = false;
        });
        match std::fs::remove_dir_all(&plan.data) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(format!("cannot empty {}: {error}", plan.data.display()))
            }
            _ => write_files(plan, self.node(plan).files()),
        }
    }

    fn has_joined<'a>(&'a self, plan: &'a NodePlan) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            match &self.membership(plan.node).joined {
                Some(probe) => self.run_probe(probe, plan).await,
                None => Ok(()),
            }
        })
    }
}
