//! State machines with their types erased.
//!
//! The runtime and the checks of traces use only these traits, so they are compiled once, and not
//! for each machine. The cost of a virtual call is small compared to a socket or a disk.
//!
//! A value must return to the state machine that created it. Any other would panic on the downcast.

mod actor;
mod durable_state;
mod kind;
mod value;

pub(crate) use self::actor::{DynInput, DynMachine, DynOutput, to_typed};
pub(crate) use self::durable_state::{DynConfig, DynDurable};
pub(crate) use self::kind::{MachineType, ServiceType, machine_type, service_type};
pub(crate) use self::value::{AnyValue, BoxValue, DynTimer};
