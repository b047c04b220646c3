use serde::{Deserialize, Serialize};
use tribunal_checker::Spec;
use tribunal_checker::specification::Effect;

use crate::Object;

/// An object that a protocol can offer to its clients. It holds the last written number, and nil at
/// first.
#[derive(Clone, Copy, Debug)]
pub enum Register {}

/// The calls of a [`Register`]. A read returns the value, and a write returns `None`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RegisterCall {
    /// Read the value.
    Read,
    /// Write this value.
    Write(i64),
}

impl Object for Register {
    type State = Option<i64>;
    type Call = RegisterCall;
    type Return = Option<i64>;

    /// One register serves for a whole run, which therefore needs no fresh instances of the
    /// protocol.
    const IS_LASTING: bool = true;

    fn perform(current: &mut Option<i64>, call: &RegisterCall) -> Option<i64> {
        match *call {
            RegisterCall::Read => *current,
            RegisterCall::Write(value) => {
                *current = Some(value);
                None
            }
        }
    }

    /// Returns the sample calls that checks use: writes of 1, 2, 3 and so on.
    fn change(number: u64) -> RegisterCall {
        RegisterCall::Write(number as i64 + 1)
    }

    fn read() -> Option<RegisterCall> {
        Some(RegisterCall::Read)
    }

    fn effect(call: &RegisterCall, returned: Option<&Option<i64>>) -> Effect<Option<i64>> {
        match (call, returned) {
            (RegisterCall::Read, current) => Effect::Observe(current.copied()),
            (RegisterCall::Write(value), None | Some(None)) => Effect::Replace(Some(*value)),
            // A correct write never returns a value.
            (RegisterCall::Write(_), Some(Some(_))) => Effect::Other,
        }
    }

    /// Returns the checker's built-in register, which needs neither the system's name nor its
    /// description.
    fn specification(_: &'static str, _: &'static str) -> Spec {
        Spec::Register
    }
}
