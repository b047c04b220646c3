//! Describes a state machine's type as plain data: its constants and function pointers. The runtime
//! and the replay of traces use this in place of a type parameter, so they are compiled once for
//! all protocols.

use std::any::Any;
use std::fmt::Debug;

use serde::de::DeserializeOwned;
use tribunal_machine::assumptions::Assumptions;
use tribunal_machine::{ClockUse, Machine, NodeId};

use super::durable_state::{DynDurable, TypedDurable};
use super::value::{AnyValue, BoxValue, downcast, downcast_ref};
use crate::adapter::CrashKinds;
use crate::claims::Claim;
use crate::kinds::kinds;
use crate::service::{Body, Refusal, Service};

/// The constants of a [`Machine`], and the functions that need its types.
#[derive(Debug)]
pub(crate) struct MachineType {
    pub name: &'static str,
    pub format: u32,
    pub assumptions: fn() -> Assumptions,
    pub clock: ClockUse,
    pub crash_kinds: fn() -> CrashKinds,
    pub read_message: fn(&[u8]) -> postcard::Result<BoxValue>,
    pub read_request: fn(&[u8]) -> postcard::Result<BoxValue>,
    /// The records of a persist, one by one.
    pub records_of: fn(&dyn AnyValue) -> Vec<&dyn Debug>,
    /// Creates the empty durable state. The runtime calls this state the node's *memory*: all that
    /// the node remembers after a crash.
    pub new_memory: fn() -> Box<dyn DynDurable>,
}

/// [`Service`] without types.
#[derive(Debug)]
pub(crate) struct ServiceType {
    pub kind: &'static MachineType,
    pub epoch: Option<fn(u64) -> String>,
    pub request: fn(&str, &Body) -> Result<BoxValue, Refusal>,
    pub reply: fn(&str, BoxValue) -> Result<Body, Refusal>,
    pub common_fields: fn(&dyn AnyValue) -> Body,
    pub refusal: fn(String) -> Refusal,
    /// Returns the statement, such as a vote, that a node logs for the harness when it sends this
    /// message.
    pub claim_in_message: fn(NodeId, NodeId, &dyn AnyValue) -> Option<Claim>,
    pub promised_epoch: fn(&dyn AnyValue) -> Option<u64>,
    pub claims_in_persist: fn(&dyn AnyValue) -> Vec<Claim>,
}

pub(crate) const fn machine_type<M: Machine>() -> &'static MachineType {
    &const {
        MachineType {
            name: M::NAME,
            format: M::FORMAT,
            assumptions: Assumptions::of::<M>,
            clock: M::CLOCK,
            crash_kinds: || CrashKinds {
                messages: kinds::<M::Message>(),
                records: kinds::<M::Record>(),
            },
            read_message: decode::<M::Message>,
            read_request: decode::<M::Request>,
            records_of: |persist| {
                let records: &Vec<M::Record> = downcast_ref(persist as &dyn Any);
                records.iter().map(|record| record as &dyn Debug).collect()
            },
            new_memory: || Box::new(TypedDurable::<M>(M::Durable::default())),
        }
    }
}

pub(crate) const fn service_type<M: Service>() -> &'static ServiceType {
    &const {
        ServiceType {
            kind: machine_type::<M>(),
            epoch: M::EPOCH,
            request: |kind, body| Ok(Box::new(M::request(kind, body)?)),
            reply: |kind, response| M::reply(kind, downcast(response)),
            common_fields: |response| M::common_fields(downcast_ref(response as &dyn Any)),
            refusal: M::refusal,
            claim_in_message: |from, to, message| {
                M::claim_in_message(from, to, downcast_ref(message as &dyn Any))
            },
            promised_epoch: |message| M::promised_epoch(downcast_ref(message as &dyn Any)),
            claims_in_persist: |persist| {
                let records: &Vec<M::Record> = downcast_ref(persist as &dyn Any);
                records.iter().filter_map(M::claim_in_record).collect()
            },
        }
    }
}

fn decode<T: AnyValue + DeserializeOwned>(bytes: &[u8]) -> postcard::Result<BoxValue> {
    Ok(Box::new(postcard::from_bytes::<T>(bytes)?))
}
