//! Connects specifications to recorded histories, where operations have names and values.

use tribunal_histories::Value;

use super::Specification;

/// A recorded invocation.
#[derive(Clone, Copy, Debug)]
pub struct RawCall<'a> {
    /// The process that invoked the operation.
    pub process: u64,
    /// The name of the operation.
    pub f: &'a str,
    /// The argument.
    pub argument: &'a Value,
}

/// A specification for the operations of recorded histories.
pub trait Recorded: Specification {
    /// The names of the specification's operations.
    const FUNCTIONS: &'static [&'static str];

    /// Creates an object with an initial value; null is the default. The error describes the
    /// expected value.
    fn holding(initial: &Value) -> Result<Self, String>;

    /// Parses an invocation whose `f` is one of [`Self::FUNCTIONS`].
    fn call(&self, asked: RawCall<'_>) -> Result<Self::Call, String>;

    /// Parses the value of a successful completion. Returns `None` if the response is unknown. The
    /// error describes the expected value.
    fn returned(&self, call: &Self::Call, value: &Value) -> Result<Option<Self::Return>, String>;

    /// Returns the response of a call that failed because its condition did not hold, as for a cas.
    /// Returns `None` if the call has no such condition.
    fn refused(&self, call: &Self::Call) -> Option<Self::Return> {
        let _ = call;
        None
    }

    /// Returns the part of the object that a call affects, if parts are independent of each other.
    /// Each part is then checked as its own object, with the same initial value.
    fn part(&self, call: &Self::Call) -> Option<Value> {
        let _ = call;
        None
    }

    /// Returns the object for calls that all affect this one part. With fewer states, effects are
    /// more precise.
    #[must_use]
    fn of_part(&self, part: &Value) -> Self {
        let _ = part;
        self.clone()
    }

    /// Like [`Self::returned`], for a history that declares that null means an unknown response. If
    /// null already means that the call found nothing, as for a dequeue, it would be ambiguous, and
    /// is an error.
    fn returned_or_unknown(
        &self,
        call: &Self::Call,
        value: &Value,
    ) -> Result<Option<Self::Return>, String> {
        self.returned(call, value)
    }

    /// Converts a state to a value, for counterexamples.
    fn show(&self, state: &Self::State) -> Value;
}

#[doc(hidden)] // former names
pub use self::RawCall as Asked;
