//! Finds the system that the `SYSTEM` of a command such as `tribunal run SYSTEM` names.
//!
//! The word is a path or a name. A bare word may be both, and then the first of these wins:
//!
//! 1. The name of a built-in server, such as `raft`.
//! 2. A folder with the user's manifest.
//! 3. The name of a *shipped* manifest, which comes with Tribunal, such as `etcd`.
//! 4. Any other folder. It may have a Compose file, or else the error names the missing manifest.

use std::fs;
use std::path::Path;

use tribunal_adapter::settings::Settings;
use tribunal_adapter::{Manifest, manifest};
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;

use super::SystemInfo;
use super::defaults::from_manifest;
use crate::{compose, find_entry, find_server, is_manifest, maelstrom, registered};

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
    if is_path(system, shipped.is_some()) {
        return read_path(path, chosen, without);
    }

    // The shipped manifest `maelstrom` runs the user's program as its nodes.
    if system == maelstrom::NAME && !chosen.contains_key("program") {
        refuse!("expected your node, as in {system} --program ./node");
    }
    if let Some(manifest) = shipped {
        return from_manifest(manifest.map_err(usage)?, chosen);
    }

    // The built-in systems remain. `find_server` explains an unknown name, and a system that has a
    // model but no server. An unknown name that is also a file gets a more helpful error.
    let is_unknown_name = find_entry(system).is_none();
    if is_unknown_name && is_file_but_no_manifest(path) {
        return Err(no_manifest_error(path));
    }
    find_server(system).map(SystemInfo::built_in)
}

/// Returns whether the word is a path and not a name. `is_shipped` is true if a shipped manifest
/// has this name.
fn is_path(word: &str, is_shipped: bool) -> bool {
    let is_spelled_as_path = Manifest::is_file(word);
    if is_spelled_as_path {
        return true;
    }
    let is_built_in = registered::has_server(word);
    if is_built_in {
        return false;
    }

    let folder = Path::new(word);
    if folder.join(manifest::FILE).is_file() {
        return true;
    }
    folder.is_dir() && !is_shipped
}

/// Reads the user's Compose file or manifest.
fn read_path(path: &Path, chosen: &Settings, without: &[String]) -> anyhow::Result<SystemInfo> {
    if let Some(composed) = compose::read(path, chosen, without)? {
        return Ok(SystemInfo {
            containers: Some(composed.containers),
            ..from_manifest(composed.manifest, chosen)?
        });
    }
    match Manifest::read_with(path, chosen) {
        Ok(manifest) => from_manifest(manifest, chosen),
        Err(_) if is_file_but_no_manifest(path) => Err(no_manifest_error(path)),
        Err(mistake) => Err(usage(mistake)),
    }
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
