//! The list of systems that the commands of this process can name.
//!
//! Tribunal is also a library. A user's program *adds* its protocols, and then offers the usual
//! commands for them and for the built-in systems, such as Raft.
//!
//! The public names here use "own" in two senses. `is_own` asks whether the user has added a
//! system. `own_protocols` are all systems that are written with the trait `Protocol` of the crate
//! `tribunal_own`, which includes some built-in ones.

use std::collections::BTreeSet;

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use tribunal_own::Registration;
use tribunal_runtime::systems::BuiltIn;

use crate::System;

/// True if the program was built with the feature `built-in-systems`.
pub const HAS_BUILT_IN: bool = cfg!(feature = "built-in-systems");

static PROGRAM: RwLock<ProgramSystems> = RwLock::new(ProgramSystems {
    added: Vec::new(),
    hides_built_in: false,
});

/// Keeps a protocol from being replaced while a test's command uses it. Every such command holds
/// the read lock, and a replacement needs the write lock. Take this lock before `PROGRAM`.
static TEST_COMMANDS: RwLock<()> = RwLock::new(());

/// The changes that the user's program has made to the list of systems.
struct ProgramSystems {
    added: Vec<Registration>,
    hides_built_in: bool,
}

impl ProgramSystems {
    fn add(&mut self, added: &[Registration], hides_built_in: bool) {
        self.hides_built_in = hides_built_in;
        for system in added {
            if !self.added.iter().any(|known| known.name == system.name) {
                self.added.push(*system);
            }
        }
    }
}

/// Adds the protocols of the program. For duplicate names, the first one wins.
///
/// The program's `main` calls this before it runs a command. `hides_built_in` hides the built-in
/// systems; the value of the latest call counts.
pub fn add(added: Vec<Registration>, hides_built_in: bool) {
    PROGRAM.write().add(&added, hides_built_in);
}

/// Runs a command of a test with these protocols.
///
/// The tests of a program share its list of systems, and two tests may use one name for different
/// protocols. The later test then waits for the running commands, and takes the name over.
pub fn run_with<T>(added: &[Registration], command: impl FnOnce() -> T) -> T {
    let _running = claim_names(added);
    command()
}

/// Registers the protocols, and returns a guard that stops other tests from replacing them.
fn claim_names(added: &[Registration]) -> RwLockReadGuard<'static, ()> {
    // A *namesake* is a different protocol with the same name. A protocol that is registered twice
    // is not its own namesake, so tests that share it do not wait for each other.
    let is_in_the_way = |known: &Registration| added.iter().any(|it| it.is_namesake_of(known));
    let hides_built_in = false;

    let shared = TEST_COMMANDS.read();
    let mut program = PROGRAM.write();
    if !program.added.iter().any(is_in_the_way) {
        program.add(added, hides_built_in);
        return shared;
    }
    // Another protocol has one of the names. Release both locks, and wait for all running commands.
    drop((program, shared));

    let exclusive = TEST_COMMANDS.write();
    let mut program = PROGRAM.write();
    program.added.retain(|known| !is_in_the_way(known));
    program.add(added, hides_built_in);
    RwLockWriteGuard::downgrade(exclusive)
}

fn with_program<T>(what: impl FnOnce(&ProgramSystems) -> T) -> T {
    what(&PROGRAM.read())
}

/// All systems, with the added ones first. For duplicate names, the first one wins.
pub fn systems() -> Vec<System> {
    let (added, hides_built_in) = with_program(|it| (it.added.clone(), it.hides_built_in));
    let built_in = crate::all().iter().filter(|_| !hides_built_in);
    let all = added.into_iter().map(System::from).chain(built_in.copied());
    let mut known = BTreeSet::new();
    all.filter(|system| known.insert(system.name)).collect()
}

/// The systems that implement `Protocol`, whether they are built in or added.
pub fn own_protocols() -> Vec<Registration> {
    let own = systems().into_iter().filter_map(|system| system.own);
    own.collect()
}

/// Returns the entry of [`own_protocols`] with this name.
pub fn own_protocol(name: &str) -> Option<Registration> {
    own_protocols().into_iter().find(|own| own.name == name)
}

/// Returns whether the user's program has added a system with this name.
pub fn is_own(name: &str) -> bool {
    with_program(|program| program.added.iter().any(|added| added.name == name))
}

/// The servers of all systems that `run` can start. The type `BuiltIn` describes any such server,
/// also that of an added protocol. The list includes *toys*: examples that are only for
/// demonstration, and need not have a model for `check`.
pub fn all_servers() -> Vec<&'static BuiltIn> {
    let all = systems().into_iter();
    all.filter_map(|system| system.server).collect()
}

/// Returns whether a system with this name has a server that is not a toy.
pub fn has_server(name: &str) -> bool {
    let is_it = |system: &System| !system.is_toy && system.server.is_some_and(|it| it.name == name);
    systems().iter().any(is_it)
}
