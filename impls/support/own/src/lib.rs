//! Write your own protocol once, then check, simulate and run it.
//!
//! You write one node: its state, and how it reacts to a request, a message or a timer. Tribunal
//! adds the network, the disks, the crashes and the clients. Three commands then test the same code:
//!
//! | command | tests |
//! |---|---|
//! | `check` | every state that a small cluster can reach |
//! | `simulate` | larger clusters under random faults, in virtual time |
//! | `run` | real processes with sockets and disks, under a nemesis |
//!
//! # Start here
//!
//! `tribunal protocol new NAME` creates a crate with a small protocol that works. The crate
//! `tribunal` exports this one as `tribunal::protocol`, and adds the command line. Then:
//!
//! 1. Choose an [`Object`], such as a register. It defines which responses are correct.
//! 2. Define your messages, your timers, and the [`Disk`] data that survives a crash.
//! 3. Implement the handlers of [`Protocol`]. They send, save and respond through a [`Host`].
//! 4. Add a [`Property`] for each invariant that clients cannot see.
//! 5. Say how many nodes must be enough to serve clients, in [`Protocol::must_progress`].
//!
//! Here, the model checker refutes a register whose nodes never talk to each other:
//!
//! ```
//! use std::ops::ControlFlow;
//!
//! use tribunal_own::objects::{Register, RegisterCall};
//! use tribunal_own::{Bounds, Host, Limit, NodeId, Object, Protocol, Registration, RequestId};
//! use tribunal_search::CheckOptions;
//!
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! struct Unreplicated(Option<i64>);
//!
//! impl Protocol for Unreplicated {
//!     const NAME: &'static str = "unreplicated";
//!     const ABOUT: &'static str = "each node has a register of its own";
//!     type Message = ();
//!     type Timer = ();
//!     type Disk = ();
//!     type Object = Register;
//!
//!     fn start(_: &(), _: &mut Host<'_, Self>) -> Self {
//!         Unreplicated(None)
//!     }
//!
//!     fn on_request(&mut self, id: RequestId, call: RegisterCall, host: &mut Host<'_, Self>) {
//!         host.answer(id, Register::perform(&mut self.0, &call));
//!     }
//!
//!     fn on_message(&mut self, _: NodeId, _: (), _: &mut Host<'_, Self>) {}
//! }
//!
//! let model = (Registration::new::<Unreplicated>().model)();
//! let bounds = Bounds::of(2).with(Limit::Operations, 1).with(Limit::Reads, 1);
//! let report = model.check(&CheckOptions::new(bounds), &mut |_| ControlFlow::Continue(()))?;
//! assert!(report.violated().any(|property| property.name == "Linearizability"));
//! # Ok::<(), tribunal_search::CheckError>(())
//! ```
//!
//! # The items that a protocol uses
//!
//! | item | holds |
//! |---|---|
//! | [`Protocol`] | the trait that you implement |
//! | [`Host`] | the actions of a node: send, answer, save, set a timer, choose freely; also the ways in which each can fail |
//! | [`Property`], [`Cluster`], [`Goal`] | invariants and liveness properties, and the state that they read |
//! | [`Assumption`] | a condition that the protocol relies on, such as reliable links |
//! | [`Object`], [`objects`] | the service that clients use, such as a register |
//! | [`Disk`], [`LastValue`], [`Log`], [`Bulk`] | the data that survives a crash, and data that can be damaged |
//! | [`Subprotocol`], [`Embeds`], [`Replicated`] | a protocol inside another one; an object with a copy on every node |
//! | [`failure_detector`], [`ring`] | building blocks: a failure detector, and consistent hashing |
//! | [`Library`] | a consensus library that others wrote, as a protocol |
//! | [`actor`] | actors that were written for stateright, as a protocol |
//! | [`Registration`], [`skeleton`] | the command line; the files that `tribunal protocol new` writes |
//!
//! # Common mistakes
//!
//! Tribunal reports each of these mistakes without any property of yours. Names in italics are the
//! violated properties.
//!
//! | mistake | report |
//! |---|---|
//! | A handler uses the system's clock, random numbers, threads or a `HashMap`. | `check` shows two different reactions to the same input, and exits with 254. |
//! | A node's state grows without bound. | `check` shows the field that grows, with some of its values, and exits with 254. |
//! | A handler never returns. | The verdict is unknown after 10 s, or at the time limit. It names the node and its input. |
//! | A handler sends or saves without end. | *No Panic*, with the node and its input. |
//! | A field is lost when it is encoded, as with `#[serde(skip)]`. | The violation that follows, and the first value that changed. |
//! | A message or a response leaves before the disk write that it depends on. | The violation that follows. It shows the step where the message leaves, and the crash that undoes the write. |
//! | A client waits forever after a lost message or a crash, or a timer is not set again. | *No Stuck State*. |
//! | A client waits forever although timers still expire. | *Whoever Asks Is Answered*, in `simulate`. A search checks it if you set [`Protocol::ANSWERS_AFTER`]. |
//! | A heartbeat is missing, so leaders change without a fault. | *A Healthy Leader Stays*, in `simulate`, if you implement [`Protocol::leads`]. |
//! | Finished requests stay in a table. | *Finished Work Is Forgotten*, in `simulate`, with the field that grows. |
//! | The cluster makes no progress after the faults end. | *A Healed Core Makes Progress*, in `simulate`. |
//! | Clients are served, but one node never catches up. | *Nothing Is Left Behind*, if you implement [`Protocol::left_behind`]. |
//!
//! *No Stuck State* applies while a client waits, or while all nodes refuse its request. Even if
//! every message in flight is lost, a timer, a disk write or another client must still be able to
//! cause a response. There are two exceptions: the client's node has crashed, or
//! [`Protocol::must_answer`] is false for the running nodes.
//!
//! A report about progress ends with the usual remedy. It also names the function to override if
//! your protocol does not make that promise.
//!
//! # When a check does not get far
//!
//! A check ends when it has spent a budget of states. Each value that a node keeps can multiply
//! their number, so keep as little as you can:
//!
//! - Drop finished work, such as answered requests and completed rounds.
//! - Reset counters in each round. A counter that only grows makes every state new.
//! - Save and send in the same handler, with [`Host::save`] first. Otherwise there is a further
//!   state between the two.
//!
//! `check --for 10m` runs wider searches, and `--bounds narrow` has a tenth of the budget.
//!
//! # Examples
//!
//! | crate in Tribunal's repository | shows |
//! |---|---|
//! | `docs/examples/abd` | a quorum register |
//! | `docs/examples/primary-backup` | a backup that takes over on its own, which fails in a partition; with a view service, it is correct |
//! | `docs/examples/chain` | chain replication: registers under keys, a log on disk, a liveness property |
//! | `docs/examples/lease` | clocks |
//! | `docs/examples/omnipaxos`, `docs/examples/tikv-raft` | a [`Library`] |
//! | `impls/mvcc`, `impls/erasure`, `impls/balancer`, `impls/files` | protocols that embed others |

pub mod actor;
mod codec;
mod disk;
pub mod failure_detector;
mod host;
mod instances;
mod library;
#[doc(hidden)] // for the built-in systems
pub mod limits;
mod machine;
mod model;
mod object;
mod object_spec;
mod object_trials;
pub mod objects;
mod on_runs;
mod protocol;
mod registration;
mod remedies;
pub mod replicated;
pub mod ring;
mod server;
pub mod skeleton;
mod subprotocol;

pub use disk::{LastValue, Log};
pub use host::Host;
pub use library::{Command, HEARTBEATS, HostedNode, Library, Output, from_bytes, to_bytes};
pub use machine::Node;
pub use model::{
    AnswerCheck, Cluster, ClusterPredicate, Goal, Model, Property, StateCheck, StepCheck,
    beginning_with,
};
pub use object::{EncodedCall, Object};
pub use object_spec::ObjectSpec;
pub use protocol::{CallOf, Disk, Protocol, ReturnOf, Setup};
pub use registration::{ClientCalls, Registration};
pub use replicated::Replicated;
pub use subprotocol::{Embeds, Outcomes, Subprotocol};
pub use tribunal_checker::specification::Effect;
pub use tribunal_machine::Assumption;
pub use tribunal_machine::bugs::Bug;
pub use tribunal_machine::machine::{
    Channel, Clock, ClockUse, NodeId, Outcome, Plain, RequestId, Span, Wire,
};
pub use tribunal_runtime::Bulk;
pub use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
pub use tribunal_search::system::{Check, Growth, IS_ANSWERED, Judgement, LEFT_BEHIND, Recovery};

#[doc(hidden)] // for the built-in systems
pub use {tribunal_machine::folders, tribunal_machine::later_bugs, tribunal_runtime::trace::Fix};

#[doc(hidden)] // for the program
pub use self::{
    instances::LIVE_INSTANCES,
    on_runs::{RunCheck, RunFindings, RunProperties, RunViolation},
};

#[doc(hidden)] // for the macro `model!`
pub use tribunal_search::clusterless::foreign as foreign_model;

#[doc(hidden)] // former names
pub use self::{
    AnswerCheck as Judged, ClientCalls as Asks, ClusterPredicate as Says, Embeds as Has,
    EncodedCall as Said, HostedNode as Hosted, LastValue as Last, ObjectSpec as Judge,
    Outcomes as Answered, Registration as Added, StateCheck as Judges, StepCheck as Steps,
    Subprotocol as Part,
};
