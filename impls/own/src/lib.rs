//! Write your own protocol once, then check, simulate and run it.
//!
//! | module | holds |
//! |---|---|
//! | [`Protocol`] | the trait that you implement |
//! | [`Host`] | the actions of a node: send, answer, save, set a timer |
//! | [`Object`], [`objects`] | the service that clients use, such as a register |
//! | [`Disk`], [`Last`], [`Log`], [`Bulk`] | the data that survives a crash, and data that can be damaged |
//! | [`Part`], [`Has`], [`Replicated`] | a protocol inside another one; an object with a copy on every node |
//! | [`Library`] | a consensus library that others wrote, as a protocol |
//! | [`Added`], [`skeleton`] | the command line; the files that `tribunal protocol new` writes |

mod added;
mod disk;
mod host;
mod judge;
mod library;
mod machine;
mod model;
mod object;
pub mod objects;
mod part;
mod protocol;
pub mod replicated;
mod server;
pub mod skeleton;
mod words;

pub use added::{Added, Asks};
pub use disk::{Last, Log};
pub use host::Host;
pub use judge::Judge;
pub use library::{Command, HEARTBEATS, Hosted, Library, Output, from_bytes, to_bytes};
pub use machine::Node;
pub use model::{Cluster, Goal, Judged, Judges, Model, Property, Says, Steps, beginning_with};
pub use object::{Object, Said};
pub use part::{Answered, Has, Part};
pub use protocol::{CallOf, Disk, Protocol, ReturnOf, Setup};
pub use replicated::Replicated;
pub use tribunal_checker::specification::Effect;
pub use tribunal_machine::bugs::Bug;
pub use tribunal_machine::machine::{
    Channel, Clock, ClockUse, NodeId, Outcome, Plain, RequestId, Span, Wire,
};
pub use tribunal_runtime::Bulk;
pub use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
pub use tribunal_search::system::{Check, IS_ANSWERED, Judgement, Recovery};
