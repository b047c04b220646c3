//! The running program: the shipped one, or a user's own with additional protocols.

use std::collections::BTreeSet;
use std::path::Path;

use parking_lot::RwLock;
use tribunal_histories::escape::shell_word;
use tribunal_own::Registration;
use tribunal_runtime::systems::BuiltIn;
use tribunal_systems::System;

static PROGRAM: RwLock<ProgramInfo> = RwLock::new(ProgramInfo {
    name: String::new(),
    added: Vec::new(),
    is_alone: false,
});

struct ProgramInfo {
    /// As the user types it; empty for the shipped program.
    name: String,
    added: Vec<Registration>,
    /// Whether the built-in systems are left out.
    is_alone: bool,
}

/// Sets the name and the protocols of the program. For duplicate names, the first one wins.
pub fn init(program: Option<&Path>, added: Vec<Registration>, is_alone: bool) {
    let mut now = PROGRAM.write();
    now.name = program.map(shell_word).unwrap_or_default();
    now.is_alone = is_alone;
    for system in added {
        if !now.added.iter().any(|known| known.name == system.name) {
            now.added.push(system);
        }
    }
}

fn with_program<T>(what: impl FnOnce(&ProgramInfo) -> T) -> T {
    what(&PROGRAM.read())
}

pub fn name() -> String {
    with_program(|program| match program.name.is_empty() {
        true => "tribunal".to_owned(),
        false => program.name.clone(),
    })
}

/// All systems, the user's own first. For duplicate names, the first one wins.
pub fn systems() -> Vec<System> {
    let (own, is_alone) = with_program(|program| (program.added.clone(), program.is_alone));
    let shipped = tribunal_systems::all().iter().filter(|_| !is_alone);
    let all = own.into_iter().map(System::from).chain(shipped.copied());
    let mut known = BTreeSet::new();
    all.filter(|system| known.insert(system.name)).collect()
}

pub fn own_protocols() -> Vec<Registration> {
    let own = systems().into_iter().filter_map(|system| system.own);
    own.collect()
}

pub fn own_protocol(name: &str) -> Option<Registration> {
    own_protocols().into_iter().find(|own| own.name == name)
}

pub fn is_own(name: &str) -> bool {
    with_program(|program| program.added.iter().any(|own| own.name == name))
}

/// All servers, including toys that can only be served.
pub fn all_servers() -> Vec<&'static BuiltIn> {
    let all = systems().into_iter();
    all.filter_map(|system| system.server).collect()
}

/// Whether a built-in system with this name can run as processes.
pub fn has_server(name: &str) -> bool {
    let is_it = |system: &System| !system.is_toy && system.server.is_some_and(|it| it.name == name);
    systems().iter().any(is_it)
}
