//! The sequential specification of a counter.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `add` | the delta, of either sign | null, true, or the delta again |
//! | `increment`, `decrement` | null, for 1 and -1 | the new value; null or true if it is not returned |
//! | `add-and-get` | the delta | the new value; null or true if it is not returned |
//! | `get-and-add` | the delta | the old value; null or true if it is not returned |
//! | `read` | null | the value |
//!
//! The initial value is 0, or a number. The counter has no bounds and does not wrap around.
//!
//! `add` never returns the new value, because recorders such as Jepsen's `counter` repeat the
//! argument there, and a 1 would be ambiguous. `add-and-get` and `get-and-add` are those of
//! Hazelcast's CP `IAtomicLong` and Java's `AtomicLong`. Jepsen's checker only compares each read
//! with bounds. This specification requires a single order of all operations, which is stricter.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, expect_done, int_value, integer, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a counter; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub struct Counter {
    initial: i128,
}

/// A call to a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterCall {
    /// Returns the value.
    Read,
    /// Adds a number.
    Add {
        /// The number to add, of either sign.
        delta: i64,
        /// The value that the call returns.
        tells: AddResult,
    },
}

/// The value that an add returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AddResult {
    /// No value.
    Nothing,
    /// The new value.
    After,
    /// The old value.
    Before,
}

/// The response of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CounterReturn {
    /// The call took effect.
    Done,
    /// The value after the call.
    Value(i128),
}

impl From<i128> for Counter {
    fn from(initial: i128) -> Self {
        Counter { initial }
    }
}

impl Specification for Counter {
    type State = i128;
    type Call = CounterCall;
    type Return = CounterReturn;

    fn initial(&self) -> i128 {
        self.initial
    }

    fn step(
        &self,
        state: &i128,
        call: &CounterCall,
        returned: Option<&CounterReturn>,
    ) -> Option<i128> {
        let after = state + call.delta();
        match returned {
            None => Some(after),
            Some(CounterReturn::Done) => (*call != CounterCall::Read).then_some(after),
            Some(CounterReturn::Value(seen)) => (*seen == after).then_some(after),
        }
    }

    /// Summarises what a call does in all states. The search for a linearization uses this to skip
    /// orders.
    ///
    /// | effect | meaning |
    /// |---|---|
    /// | `Observe` | changes nothing; is possible only in the given state, if one is given |
    /// | `Change` | needs one value and leaves another |
    /// | `Total` | is possible in every state |
    fn effect(&self, call: &CounterCall, returned: Option<&CounterReturn>) -> Effect<i128> {
        match (call.delta(), returned) {
            (0, Some(CounterReturn::Value(seen))) => Effect::Observe(Some(*seen)),
            (0, _) => Effect::Observe(None),
            (delta, Some(CounterReturn::Value(seen))) => Effect::change(seen - delta, *seen),
            (_, None | Some(CounterReturn::Done)) => Effect::Total,
        }
    }
}

impl CounterCall {
    pub(crate) fn delta(&self) -> i128 {
        match self {
            CounterCall::Read => 0,
            CounterCall::Add { delta, .. } => i128::from(*delta),
        }
    }
}

impl Recorded for Counter {
    const FUNCTIONS: &'static [&'static str] = objects::COUNTER;

    fn holding(initial: &Value) -> Result<Self, String> {
        let initial = match initial {
            Value::Null => 0,
            _ => integer(initial, "a whole number to begin with")?.into(),
        };
        Ok(Counter { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<CounterCall, String> {
        let delta = || integer(asked.argument, "a whole number to add");
        let fixed_delta = |by: i64| match asked.argument {
            Value::Null => Ok((by, AddResult::After)),
            other => Err(format!("null (`add` takes how much), found {other}")),
        };
        let (delta, tells) = match asked.f {
            "read" => return Ok(CounterCall::Read),
            "add" => (delta()?, AddResult::Nothing),
            "increment" => fixed_delta(1)?,
            "decrement" => fixed_delta(-1)?,
            "add-and-get" => (delta()?, AddResult::After),
            "get-and-add" => (delta()?, AddResult::Before),
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        };
        Ok(CounterCall::Add { delta, tells })
    }

    fn returned(&self, call: &CounterCall, value: &Value) -> Parsed<CounterReturn> {
        let seen = || integer(value, "the value, a whole number").map(i128::from);
        Ok(Some(match *call {
            // A counter never holds null. If the history declares, with `nil`, that null means
            // "unknown", such a read goes to `returned_or_unknown` and does not get here.
            CounterCall::Read if *value == Value::Null => {
                return Err(
                    "a whole number, found null, of which nothing says (`nil`) that it is not known"
                        .to_owned(),
                );
            }
            CounterCall::Read => CounterReturn::Value(seen()?),
            CounterCall::Add { delta, tells } => match (tells, value) {
                (AddResult::Nothing, _) => {
                    expect_done(value, &delta.into())?;
                    CounterReturn::Done
                }
                (_, Value::Null | Value::Bool(true)) => CounterReturn::Done,
                (AddResult::After, _) => CounterReturn::Value(seen()?),
                // Convert the old value to the new one, so that all responses mean the same.
                (AddResult::Before, _) => CounterReturn::Value(seen()? + i128::from(delta)),
            },
        }))
    }

    /// Parses a response like `returned`, for a history which declares that null means "unknown". A
    /// read of null then says nothing about the counter.
    fn returned_or_unknown(&self, call: &CounterCall, value: &Value) -> Parsed<CounterReturn> {
        match (call, value) {
            (CounterCall::Read, Value::Null) => Ok(None),
            _ => self.returned(call, value),
        }
    }

    fn show(&self, state: &i128) -> Value {
        int_value(*state)
    }
}

#[doc(hidden)] // former names
pub use self::AddResult as Tells;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_counter_keeps_the_laws() {
        check::<Counter>(
            &["null", "5", "9223372036854775807"],
            &[
                (0, "add", "2", "[null,2]"),
                (0, "add", "0", "[null]"),
                (0, "increment", "null", "[null,1,2,6,true]"),
                (0, "decrement", "null", "[null,-1,4]"),
                (0, "add-and-get", "-1", "[null,-1,4]"),
                (0, "get-and-add", "-1", "[null,0,5]"),
                (0, "read", "null", "[0,5,1]"),
            ],
        );
    }

    #[test]
    fn nothing_that_was_added_is_lost() {
        let added = "
            0 invoke add 1
            1 increment null -> null
            0 ok add 1
            1 read null -> ";
        assert!(is_valid::<Counter>("null", &format!("{added}2")));
        assert!(!is_valid::<Counter>("null", &format!("{added}1")));
        let both = "0 increment null -> 1\n1 increment null -> ";
        assert!(is_valid::<Counter>("null", &format!("{both}2")));
        assert!(!is_valid::<Counter>("null", &format!("{both}1")));
        assert!(is_valid::<Counter>("7", "0 get-and-add 3 -> 7"));
        assert!(!is_valid::<Counter>("7", "0 get-and-add 3 -> 10"));
    }

    #[test]
    fn malformed_counter_operations_are_refused() {
        assert_errors::<Counter>(
            &[
                "add null",
                "add 1 -> 2",
                "decrement 2",
                "read null -> null",
                "add-and-get 1 -> \"x\"",
                "write 1",
            ],
            "
            add null: expected a whole number to add, found null
            add 1 -> 2: expected null, true or 1, found 2
            decrement 2: expected null (`add` takes how much), found 2
            read null -> null: expected a whole number, found null, of which nothing says (`nil`) that it is not known
            add-and-get 1 -> \"x\": expected the value, a whole number, found \"x\"
            write 1: expected an operation (add, increment, decrement, add-and-get, get-and-add, read), found \"write\"",
        );
    }
}
