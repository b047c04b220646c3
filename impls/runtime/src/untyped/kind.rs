//! The properties of a machine's type.

use std::any::Any;
use std::fmt::Debug;

use serde::de::DeserializeOwned;
use tribunal_machine::{Channel, ClockUse, Machine};

use super::memory::{Memory, Remembered};
use super::value::{Opaque, Value, own, own_ref};
use crate::adapter::CrashKinds;
use crate::kinds::kinds;
use crate::service::{Body, Refusal, Service};

/// The constants of a [`Machine`], and the functions that need its types.
#[derive(Debug)]
pub(crate) struct Kind {
    pub name: &'static str,
    pub format: u32,
    pub channel: Channel,
    pub clock: ClockUse,
    pub crash_kinds: fn() -> CrashKinds,
    pub read_message: fn(&[u8]) -> postcard::Result<Opaque>,
    pub read_request: fn(&[u8]) -> postcard::Result<Opaque>,
    /// The records of a persist, one by one.
    pub records_of: fn(&dyn Value) -> Vec<&dyn Debug>,
    pub new_memory: fn() -> Box<dyn Memory>,
}

/// [`Service`] without types.
#[derive(Debug)]
pub(crate) struct Served {
    pub kind: &'static Kind,
    pub epoch: Option<fn(u64) -> String>,
    pub request: fn(&str, &Body) -> Result<Opaque, Refusal>,
    pub reply: fn(&str, Opaque) -> Result<Body, Refusal>,
    pub refusal: fn(String) -> Refusal,
}

pub(crate) const fn kind<M: Machine>() -> &'static Kind {
    &const {
        Kind {
            name: M::NAME,
            format: M::FORMAT,
            channel: M::CHANNEL,
            clock: M::CLOCK,
            crash_kinds: || CrashKinds {
                messages: kinds::<M::Message>(),
                records: kinds::<M::Record>(),
            },
            read_message: read::<M::Message>,
            read_request: read::<M::Request>,
            records_of: |persist| {
                let records: &Vec<M::Record> = own_ref(persist as &dyn Any);
                records.iter().map(|record| record as &dyn Debug).collect()
            },
            new_memory: || Box::new(Remembered::<M>(M::Durable::default())),
        }
    }
}

pub(crate) const fn served<M: Service>() -> &'static Served {
    &const {
        Served {
            kind: kind::<M>(),
            epoch: M::EPOCH,
            request: |kind, body| Ok(Box::new(M::request(kind, body)?)),
            reply: |kind, response| M::reply(kind, own(response)),
            refusal: M::refusal,
        }
    }
}

fn read<T: Value + DeserializeOwned>(bytes: &[u8]) -> postcard::Result<Opaque> {
    Ok(Box::new(postcard::from_bytes::<T>(bytes)?))
}
