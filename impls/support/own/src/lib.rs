//! Write your own protocol once, then check, simulate and run it.
//!
//! # Start here
//!
//! Implement [`Protocol`], and act through its [`Host`]. The crate `tribunal` exports this one as
//! `tribunal::protocol`, and adds the command line. Here, the model checker refutes a register whose
//! nodes never talk to each other:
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
//! | [`Host`] | the actions of a node: send, answer, save, set a timer |
//! | [`Object`], [`objects`] | the service that clients use, such as a register |
//! | [`Disk`], [`LastValue`], [`Log`], [`Bulk`] | the data that survives a crash, and data that can be damaged |
//! | [`Subprotocol`], [`Embeds`], [`Replicated`] | a protocol inside another one; an object with a copy on every node |
//! | [`failure_detector`], [`ring`] | building blocks: a failure detector, and consistent hashing |
//! | [`Library`] | a consensus library that others wrote, as a protocol |
//! | [`actor`] | a register that was written as a stateright actor, as a protocol |
//! | [`Registration`], [`skeleton`] | the command line; the files that `tribunal protocol new` writes |

pub mod actor;
mod codec;
mod disk;
pub mod failure_detector;
mod host;
mod library;
mod machine;
mod model;
mod object;
mod object_spec;
mod object_trials;
pub mod objects;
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
pub use tribunal_machine::bugs::Bug;
pub use tribunal_machine::machine::{
    Channel, Clock, ClockUse, NodeId, Outcome, Plain, RequestId, Span, Wire,
};
pub use tribunal_runtime::Bulk;
pub use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
pub use tribunal_search::system::{Check, Growth, IS_ANSWERED, Judgement, LEFT_BEHIND, Recovery};

#[doc(hidden)] // for the built-in systems
pub use {tribunal_machine::later_bugs, tribunal_runtime::trace::Fix};

#[doc(hidden)] // former names
pub use self::{
    AnswerCheck as Judged, ClientCalls as Asks, ClusterPredicate as Says, Embeds as Has,
    EncodedCall as Said, HostedNode as Hosted, LastValue as Last, ObjectSpec as Judge,
    Outcomes as Answered, Registration as Added, StateCheck as Judges, StepCheck as Steps,
    Subprotocol as Part,
};
