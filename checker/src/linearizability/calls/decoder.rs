//! The interface for decoding the operations on one key, whatever its object. A decoder sorts
//! operations into *classes*: numbered groups of calls with the same arguments and response.

use std::sync::Arc;

use tribunal_histories::Value;

use super::object::Object;
use crate::specification::RawCall;

/// The error for an operation that the object does not support. Each variant describes the expected
/// input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DecodeError {
    InCall(String),
    InAnswer(String),
}

pub(crate) type Decoded<T> = Result<T, DecodeError>;

/// The outcome of an operation, as the history recorded it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum RawAnswer<'a> {
    Ok(&'a Value),
    Failed,
    Unknown,
}

/// The class that a decoder assigns to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpClass {
    /// A call of this class, with a response.
    Answered(u32),
    /// A call of this class without a response. Only the type of its completion says whether it
    /// took effect.
    Unanswered(u32),
    /// An operation that neither affects the object nor reveals anything.
    Nothing,
}

/// Assigns classes to the operations on one key.
pub(crate) trait OpDecoder {
    /// Returns the class of an operation.
    ///
    /// # Errors
    ///
    /// If the object has no such operation. The error describes the expected input.
    fn classify(&mut self, raw: RawCall<'_>, answer: RawAnswer<'_>) -> Decoded<OpClass>;
    /// Returns, for each class, the part of the object that it concerns. A *part* can be checked
    /// independently of the rest, like one element of a set.
    fn parts(&self) -> &[Option<Value>] {
        &[]
    }
    /// Returns one part as a separate object, with the numbers that `classes` have in it. Returns
    /// `None` if the object has no parts.
    fn project(&self, _part: &Value, _classes: &[u32]) -> Option<(Arc<Object>, Vec<u32>)> {
        None
    }
    fn finish(self: Box<Self>) -> Arc<Object>;
}
