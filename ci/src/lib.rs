//! The `tribunal` program as a library, for programs with their own protocols: [`protocol`] has
//! what a protocol needs, and [`main_with`] is the whole command line. See `docs/own-protocol.md`.
//!
//! This crate is the command line: it parses the flags and prints a report. Everything else is in
//! the crates next to it, which `ARCHITECTURE.md` lists.
//!
//! # Start here
//!
//! | to | use |
//! |---|---|
//! | write a protocol | [`protocol::Protocol`], and [`system`] to register it |
//! | test a consensus library | [`protocol::Library`], and [`library`] to register it |
//! | test a register that is a stateright `Actor` | [`actor!`] |
//! | give your program all commands | [`main_with`] |
//! | run `check` or `simulate` in a test | [`typed`] |
//!
//! `tribunal protocol new NAME` writes such a program. This example simulates a ready-made protocol, a
//! replicated counter:
//!
//! ```
//! use tribunal::protocol::objects::Counter;
//! use tribunal::protocol::{Protocol, Replicated};
//!
//! type Mine = Replicated<Counter>;
//!
//! let command = format!("simulate {} --seed 1", Mine::NAME);
//! let exit_code = tribunal::typed([tribunal::system::<Mine>()], &command);
//! assert_eq!(exit_code, 0);
//! ```

// Windows has no node processes, so code for them is unused there.
#![cfg_attr(windows, allow(dead_code, unused_imports))]

#[macro_use]
extern crate tribunal_terminal;

mod commands;

use std::ffi::OsString;
use std::panic;
use std::path::Path;
use std::process::ExitCode;

/// Everything that a protocol needs.
pub use tribunal_own as protocol;

use tribunal_catalog::registered;
pub use tribunal_own::Registration;
use tribunal_own::{HostedNode, Library, Protocol};
pub use tribunal_terminal::oom::OomAllocator;
use tribunal_terminal::{exit, output, program};

/// Registers your own protocol, for [`main_with`].
pub fn system<P: Protocol>() -> Registration {
    Registration::new::<P>()
}

/// Registers a consensus library, for [`main_with`].
pub fn library<L: Library>() -> Registration {
    Registration::new::<HostedNode<L>>()
}

/// Registers a register that is written as a stateright `Actor`, for [`main_with`]. Takes its name
/// on the command line, its type, and a function that builds the actor from its id and its peers.
///
/// ```ignore
/// tribunal::main_with([tribunal::actor!("abd", AbdActor, |_, peers| AbdActor { peers })])
/// ```
///
/// Two more arguments may follow, in this order: `first_value = '-'` for the value before the first
/// write, and `assumes = [OrderedLinks, NoCrashes]` for each [`protocol::Assumption`].
///
/// To promise progress, implement [`protocol::actor::ActorSystem`] instead.
#[macro_export]
macro_rules! actor {
    (
        $name:expr, $actor:ty, $new:expr
        $(, first_value = $first:expr)?
        $(, assumes = [$($assumption:expr),* $(,)?])?
        $(,)?
    ) => {{
        use $crate::protocol::actor as bridge;

        enum Named {}
        impl bridge::ActorSystem for Named {
            const NAME: &'static str = $name;
            $(const FIRST_VALUE: char = $first;)?
            type Actor = $actor;

            $(fn assumptions() -> Vec<$crate::protocol::Assumption> {
                #[allow(unused_imports)]
                use $crate::protocol::Assumption::*;
                vec![$($assumption),*]
            })?

            fn new(id: bridge::Id, peers: Vec<bridge::Id>) -> $actor {
                let new: fn(bridge::Id, Vec<bridge::Id>) -> $actor = $new;
                new(id, peers)
            }
        }
        $crate::system::<bridge::ActorNode<Named>>()
    }};
}

/// Registers any system of stateright actors, for [`main_with`]. Takes its name on the command
/// line, the actors' type, and a function from a number of nodes to your `ActorModel`, with its
/// network and its properties.
///
/// ```ignore
/// tribunal::main_with([tribunal::actors!("ring", RingActor, |nodes| ring_model(nodes))])
/// ```
///
/// [`protocol::actor`] says how each part of the model is used.
#[macro_export]
macro_rules! actors {
    ($name:expr, $actor:ty, $model:expr $(,)?) => {{
        use $crate::protocol::actor as bridge;

        enum Named {}
        impl bridge::ModelledActors for Named {
            const NAME: &'static str = $name;
            type Actor = $actor;

            fn models() -> &'static bridge::ActorModels<$actor> {
                static MODELS: std::sync::OnceLock<bridge::ActorModels<$actor>> =
                    std::sync::OnceLock::new();
                MODELS.get_or_init(|| bridge::ActorModels::new($model))
            }
        }
        $crate::system::<bridge::ModelledNode<Named>>()
    }};
}

/// Registers any `stateright::Model`, for [`main_with`]. The model works with `check`, `explore`
/// and suites. Takes its name on the command line, and the model.
///
/// ```ignore
/// tribunal::model!("counter", Counter::default())
/// tribunal::model!("two-phase", |nodes| TwoPhase { managers: 0..nodes }, nodes = 3)
/// tribunal::model!("pingers", pingers_model(), depth = 12)
/// ```
///
/// With `nodes`, the second argument is a function from `--nodes` to the model, and the number is
/// the default of `--nodes`. `depth` limits the steps of a path, for a model with endless paths;
/// `--set depth=N` changes it.
#[macro_export]
macro_rules! model {
    (@register $name:expr, $build:expr, $nodes:expr, $depth:expr) => {{
        enum Named {}
        let system = || $crate::protocol::foreign_model($name, $nodes, $depth, $build);
        $crate::Registration::of_model::<Named>($name, system)
    }};
    ($name:expr, $model:expr, nodes = $nodes:expr $(, depth = $depth:expr)? $(,)?) => {
        // `0 $(+ $depth)?` is the depth if one is given. Otherwise it is 0, which means no limit.
        $crate::model!(@register $name, $model, Some($nodes), 0 $(+ $depth)?)
    };
    ($name:expr, $model:expr $(, depth = $depth:expr)? $(,)?) => {
        $crate::model!(@register $name, |_| $model, None, 0 $(+ $depth)?)
    };
}

/// Runs the command line with the built-in systems.
pub fn main() -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    // Commands that the program prints begin with its path if the user typed one.
    let typed = words.first().map(Path::new);
    let by_path = typed.filter(|typed| typed.components().count() > 1);
    program::set_name(by_path);
    ExitCode::from(exit_code(words))
}

/// Like [`main`], with your own protocols in addition. They replace built-in systems of the same
/// name.
///
/// ```no_run
/// # use tribunal::protocol::Protocol;
/// # fn main_of<MyProtocol: Protocol>() -> std::process::ExitCode {
/// tribunal::main_with([tribunal::system::<MyProtocol>()])
/// # }
/// ```
pub fn main_with(systems: impl IntoIterator<Item = Registration>) -> ExitCode {
    run_main(systems, false)
}

/// Like [`main_with`], without the built-in systems.
pub fn main_with_only(systems: impl IntoIterator<Item = Registration>) -> ExitCode {
    run_main(systems, true)
}

/// Registers `systems` and runs the command line. `is_alone` hides the built-in systems.
fn run_main(systems: impl IntoIterator<Item = Registration>, is_alone: bool) -> ExitCode {
    let words: Vec<OsString> = std::env::args_os().collect();
    let typed = words.first().map(Path::new);
    // Printed commands begin with the name as the user typed it. Unlike in `main`, a bare name is
    // kept too, because this program is not called `tribunal`.
    program::set_name(typed);
    registered::add(systems.into_iter().collect(), is_alone);
    ExitCode::from(exit_code(words))
}

/// Runs a command line in a test of your protocol, as if you had typed it, and returns the exit
/// code: 0 for valid, 1 for invalid, 2 for unknown.
///
/// ```no_run
/// # use tribunal::protocol::Protocol;
/// # fn every_state_is_right<MyProtocol: Protocol>() {
/// let systems = [tribunal::system::<MyProtocol>()];
/// assert_eq!(tribunal::typed(systems, "check mine --crashes 2"), 0);
/// # }
/// ```
///
/// `run` does not work in tests: it starts nodes as processes of the running program, which must
/// begin with [`main_with`].
pub fn typed(systems: impl IntoIterator<Item = Registration>, words: &str) -> u8 {
    output::capture_in_tests();
    let systems = Vec::from_iter(systems);
    let words = std::iter::once("tribunal").chain(words.split_whitespace());
    registered::run_with(&systems, || exit_code(words.map(OsString::from).collect()))
}

/// Runs the command in `words`, which begin with the program's name, and returns its exit code.
fn exit_code(words: Vec<OsString>) -> u8 {
    // A panic of the harness must not look like a verdict on the system.
    panic::catch_unwind(|| commands::main(&words)).unwrap_or_else(|_| {
        eprintln!("harness failure: the harness panicked; see the message above");
        exit::HARNESS
    })
}

#[doc(hidden)] // former names
pub use self::{OomAllocator as Memory, Registration as Added};
