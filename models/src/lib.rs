//! Model checking: every state of a bounded cluster.
//!
//! In the diagram, the *model* is the state space of the cluster, and the *driver* is the code that
//! runs a search within its limits.
//!
//! ```text
//!   machine (impls/support/machine)      system: clients, ghosts, properties, goals
//!            \                      /
//!             node --- cluster --- model --- driver --- stateright
//! ```
//!
//! # Start here
//!
//! | to | use |
//! |---|---|
//! | model a new protocol | `Protocol` of `tribunal-own`, which derives the model |
//! | model a plain state machine | [`ModelSystem`] |
//! | model states and actions without a cluster, as in TLA+ | [`clusterless::PlainModel`] |
//! | check or simulate any of these | [`System::check`] with [`CheckOptions`] and [`Bounds`]; [`System::simulate`] |
//! | read the result | [`Report`] |
//!
//! This model has a lock that all nodes can take at once:
//!
//! ```
//! use std::collections::BTreeSet;
//! use std::ops::ControlFlow;
//!
//! use tribunal_machine::bugs::Bug;
//! use tribunal_search::clusterless::{PlainGoal, PlainModel, PlainProperty, erased};
//! use tribunal_search::coverage::ActionKind;
//! use tribunal_search::{Bounds, CheckOptions};
//!
//! #[derive(Clone, Debug)]
//! struct BrokenLock {
//!     nodes: u8,
//! }
//!
//! impl PlainModel for BrokenLock {
//!     type State = BTreeSet<u8>; // the holders
//!     type Action = u8; // the node that acquires the lock
//!     const NAME: &'static str = "broken-lock";
//!     const ABOUT: &'static str = "a lock that nobody waits for";
//!     const NODES: u8 = 2;
//!
//!     fn new(bounds: &Bounds, _: Option<&'static str>) -> Self {
//!         BrokenLock { nodes: bounds.nodes }
//!     }
//!
//!     fn initial(&self) -> Self::State {
//!         BTreeSet::new()
//!     }
//!
//!     fn actions(&self, holders: &Self::State, actions: &mut Vec<u8>) {
//!         actions.extend((1..=self.nodes).filter(|node| !holders.contains(node)));
//!     }
//!
//!     fn next(&self, holders: &Self::State, node: &u8) -> Self::State {
//!         holders | &BTreeSet::from([*node])
//!     }
//!
//!     fn properties() -> &'static [PlainProperty<Self>] {
//!         &[PlainProperty {
//!             name: "Mutual Exclusion",
//!             about: "at most one node holds the lock",
//!             check: |holders| match holders.len() {
//!                 0 | 1 => Ok(()),
//!                 _ => Err(format!("{holders:?} hold the lock")),
//!             },
//!         }]
//!     }
//!
//!     fn describe(&self, holders: &Self::State) -> Vec<String> {
//!         vec![format!("held by {holders:?}")]
//!     }
//!
//!     fn kind(_: &u8) -> ActionKind {
//!         ActionKind::Invoke
//!     }
//!
//!     fn goals() -> &'static [PlainGoal<Self>] {
//!         &[]
//!     }
//!
//!     fn bugs() -> &'static [Bug] {
//!         &[]
//!     }
//! }
//!
//! let options = CheckOptions::new(Bounds::of(2));
//! let report = erased::<BrokenLock>().check(&options, &mut |_| ControlFlow::Continue(()))?;
//! assert!(report.violated().any(|property| property.name == "Mutual Exclusion"));
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # All modules
//!
//! | folder | holds | public modules |
//! |---|---|---|
//! | `definition` | everything that a system tells the model checker | [`system`], [`bounds`], [`features`], [`object`], [`prefix`], [`register`], [`votes`] |
//! | `erased` | systems without their types | |
//! | `state` | the state of a cluster | [`cluster`], [`node`], [`network`], [`clients`], [`shared`] |
//! | `steps` | the steps from one state to the next | [`model`] |
//! | `checking` | searches within limits, and the judgement of states | [`mod@check`], [`search`], [`limits`], [`judge`] |
//! | `reductions` | symmetry, and any number of duplicates and crashes | |
//! | `results` | reports, and counterexamples | [`report`], [`coverage`], [`script`] |
//! | `engine` | the model as stateright gets it, and a second search loop of our own | [`engine`] |
//! | `generator` | searches that follow from a rule | [`generator`] |
//! | `simulate` | long random paths of larger clusters | [`mod@simulate`] |
//! | `explorer` | stepping through a model by hand | [`explorer`] |
//!
//! The `generator` builds ever wider searches by adding one event or setting at a time.
//! [`registry`] has all systems by name, and [`clusterless`] has models without a cluster.
//! `observed.rs` judges properties in the states of a real run.
//!
//! Protocol decisions belong in a state machine, never in this crate.

mod checking;
pub mod clusterless;
mod definition;
pub mod engine;
mod erased;
pub mod explorer;
pub mod generator;
#[doc(hidden)] // for `Protocol`
pub mod observed;
mod reductions;
pub mod registry;
mod results;
pub mod simulate;
mod state;
mod steps;

// The folders only arrange the source. Users find each module at the top.
pub use checking::{check, judge, limits, search};
#[doc(hidden)] // for the built-in protocols
pub use definition::low_limits;
pub use definition::{bounds, card, features, object, prefix, register, system, votes};
pub use results::{coverage, report, script};
pub use state::{clients, cluster, network, node, shared};
pub use steps::model;

pub use bounds::{Bounds, Granularity, Limit, Reductions};
pub use check::{CheckError, CheckOptions, check};
#[doc(hidden)] // for `Protocol`
pub use checking::panics::catch_panic;
pub use cluster::Cluster;
pub use registry::System;
pub use report::Report;
pub use results::nondeterminism::{
    contrast as differently, report_flaw, report_system_flaw as flawed,
};
pub use results::profiles::NEVER_REACHED;
pub use simulate::{Seeds, SimulateOptions};
pub use state::size::content_size;
pub use system::ModelSystem;

#[doc(hidden)] // former names
pub use self::{clusterless as plain, coverage as tally, limits as watch};
