//! Looks up the system that the user names, as in `tribunal check raft` or `tribunal run etcd`.
//!
//! A built-in system comes from the list in `tribunal-systems`, to which a user's program can add.
//! It has a *model*, which is its protocol for the model checker, and usually a *server* for runs.
//! A third-party system has only a manifest, and so can be run but not checked.
//!
//! **Internal:** this crate is a layer of the program `tribunal`, and may change in any release.
//!
//! | module | holds |
//! |---|---|
//! | [`info`] | the description of a system that a run works with |
//! | [`compose`] | systems that a Compose file describes |
//! | [`conventions`], [`maelstrom`] | the ways in which a run treats a system differently |
//! | [`lookup`] | names that the user typed, and suggestions for unknown ones |

#![allow(missing_docs, reason = "only the program uses this crate")]
// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

#[macro_use]
extern crate tribunal_terminal;

mod compose;
mod conventions;
mod info;
pub mod lookup;
pub mod maelstrom;

use std::path::Path;

use tribunal_adapter::{Manifest, manifest, shipped};
use tribunal_runtime::systems::BuiltIn;
use tribunal_search::registry;
pub use tribunal_systems::registered;
use tribunal_terminal::exit::usage;
use tribunal_terminal::output::shell_word;
use tribunal_terminal::program;

pub use self::info::{SystemInfo, SystemSource, declare_faults, find, find_with};
use self::lookup::NameKind;

/// A built-in system.
pub struct SystemEntry {
    pub model: Box<dyn registry::System>,
    /// The system's server, if it can run as processes.
    pub server: Option<&'static BuiltIn>,
}

/// All built-in systems that have a model.
pub fn all() -> Vec<SystemEntry> {
    let systems = registered::systems().into_iter();
    let entry = |system: tribunal_systems::System| {
        Some(SystemEntry {
            model: system.model?(),
            // A toy is a server that is only for demonstration, so runs do not use it.
            server: system.server.filter(|_| !system.is_toy),
        })
    };
    systems.filter_map(entry).collect()
}

fn find_entry(name: &str) -> Option<SystemEntry> {
    all().into_iter().find(|entry| entry.model.name() == name)
}

pub fn names() -> Vec<&'static str> {
    let ours = all().into_iter().map(|entry| entry.model.name());
    // Add the third-party systems whose manifests come with this program.
    ours.chain(shipped::MANIFESTS.iter().map(|(name, _)| *name))
        .collect()
}

/// Returns whether this is the path of a manifest, or of a folder that has one.
pub fn is_manifest(path: &Path) -> bool {
    path.extension().is_some_and(|it| it == "toml") || path.join(manifest::FILE).is_file()
}

/// Returns the model of a system. For a third-party system, the error suggests `run` instead.
pub fn model(name: &str) -> anyhow::Result<Box<dyn registry::System>> {
    if let Some(entry) = find_entry(name) {
        return Ok(entry.model);
    }
    Err(usage(match has_only_processes(name) {
        true => format!(
            "{name} is a third-party system without a model of its protocol; test its processes: {0} simulate {1}, or {0} run {1}",
            program::name(),
            shell_word(name)
        ),
        false => unknown_system(name),
    }))
}

/// Returns whether a name stands for a system without a model, or for a file.
pub fn has_only_processes(name: &str) -> bool {
    let is_file = Manifest::is_file(name) || is_manifest(Path::new(name));
    find_entry(name).is_none() && (is_file || names().contains(&name))
}

fn unknown_system(name: &str) -> String {
    let unknown = lookup::unknown_name(NameKind::System, name, &names());
    match registered::HAS_BUILT_IN {
        true => unknown,
        false => format!(
            "{unknown}\nfor raft and the other built-in systems, remove `default-features = false` \
             from Cargo.toml"
        ),
    }
}

/// Returns the server of a built-in system. If it has none, the error suggests a command that
/// works.
fn find_server(name: &str) -> anyhow::Result<&'static BuiltIn> {
    let Some(entry) = find_entry(name) else {
        let unknown = unknown_system(name);
        let program = program::name();
        refuse!(
            "{unknown}\nfor a system of your own, name the folder with its system.toml; \
             `{program} adapter new NAME` creates one"
        );
    };
    if let Some(server) = entry.server {
        // Some protocols do their work only once, such as a single election or consensus. That
        // would be over before the first fault. So they have a special server, which starts one
        // fresh instance of the protocol after another.
        let of_instances = registered::own_protocol(name).and_then(|it| it.instance_server);
        return Ok(of_instances.unwrap_or(server));
    }
    let program = program::name();
    Err(usage(match entry.model.part_of() {
        Some(whole) => format!(
            "{name} is a part of {whole} and has no server of its own: {program} run {whole}"
        ),
        None => format!("{name} has a model, but no server: {program} check {name}"),
    }))
}
