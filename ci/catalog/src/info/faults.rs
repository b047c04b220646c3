//! Answers questions about a system's faults: which it claims to survive, and which its manifest
//! can inject.
//!
//! A manifest can also define kinds of fault, each in a table `[fault.NAME]`. These are its *own*
//! faults. Their names must be *declared* before the command line is parsed: added to a set for the
//! whole process, so that `--faults` accepts them.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;

use tribunal_adapter::manifest_schema::{ComposeKeys, FaultTable};
use tribunal_adapter::service::Placement;
use tribunal_adapter::{Capability, Extent, Manifest, manifest, toml_fields};
use tribunal_machine::NodeId;
use tribunal_nemesis::{CrashChoice, FaultKind, OwnFault};
use tribunal_terminal::exit::usage;

use super::{SystemInfo, SystemSource};
use crate::{find_entry, registered};

impl SystemInfo {
    /// Returns whether the manifest explicitly promises to survive this kind of fault on at least
    /// one node. The kind must be named in `stands`; a group or a default does not count.
    pub fn names_promise(&self, kind: FaultKind) -> bool {
        let mut extents = self
            .services()
            .filter_map(|it| it.contract.stands.get(kind.name()));
        extents.any(|extent| *extent != Extent::None)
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

/// Declares the manifest's own faults, and returns them. Declaring a fault again is harmless.
///
/// Refuses a name that already has a meaning in `--faults`: a built-in kind, the `none` of
/// `--faults none`, or `upgrade` if the manifest also has the table `[upgrade]`.
pub(super) fn declare_own_faults(manifest: &Manifest) -> anyhow::Result<Vec<FaultKind>> {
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
