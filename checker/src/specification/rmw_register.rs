//! The sequential specification of a register with read-modify-write operations, like Java's
//! `AtomicLong`, Hazelcast's `IAtomicLong`, or a key in Redis with `GETSET` and `INCRBY`.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `read` | null | the value |
//! | `write` | the value | null, true, or the value again |
//! | `cas` | `[old, new]` | null, true, or the argument again; false: it held another value |
//! | `swap` | the new value | the old value |
//! | `add`, `add-and-get` | the delta, of either sign | the new number |
//! | `increment`, `decrement` | null, for 1 and -1 | the new number |
//! | `get-and-add` | the delta | the old number |
//!
//! The initial value is 0, unless the history's header gives another. Null has two meanings. As the
//! response of a swap or an add, it says that the returned value is unknown. As a value that is
//! read or written, it stands for the initial value.
//!
//! Numbers wrap around at 64 bits. An add fails on a value that is not a number.
//!
//! Unlike the `add` of a [`super::Counter`], this one returns a number. So a recorder must not
//! repeat the argument as the response, because that would be taken for the new number.

use tribunal_histories::{Value, objects};

use super::counter::{AddResult, CounterCall};
use super::parse::{Parsed, done_or_refused, expect_done, integer, unknown_op};
use super::{
    Counter, Effect, RawCall, Recorded, Register, RegisterCall, RegisterReturn, Specification,
};
use crate::heap_size;

/// The specification of a register with read-modify-write operations; the [module](self) lists its
/// operations.
#[derive(Clone, Debug)]
pub struct RmwRegister {
    register: Register<Value>,
}

/// A call to a read-modify-write register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RmwCall {
    /// An operation of any register.
    Register(RegisterCall<Value>),
    /// Writes a value, and returns the old one.
    Swap(Value),
    /// Adds a number.
    Add {
        /// The number to add, of either sign.
        delta: i64,
        /// The value that the call returns.
        tells: AddResult,
    },
}

/// Returns the value after an add, or `None` if `state` is not a number.
fn sum(state: &Value, delta: i64) -> Option<Value> {
    match state {
        Value::Int(number) => Some(Value::Int(number.wrapping_add(delta))),
        _ => None,
    }
}

impl Specification for RmwRegister {
    type State = Value;
    type Call = RmwCall;
    /// The old value for a swap, and the new one for every add. `returned` converts the response of
    /// a `get-and-add` to the new value.
    type Return = RegisterReturn<Value>;

    fn initial(&self) -> Value {
        self.register.initial.clone()
    }

    fn step(
        &self,
        state: &Value,
        call: &RmwCall,
        returned: Option<&RegisterReturn<Value>>,
    ) -> Option<Value> {
        use RegisterReturn::{Done, Mismatch, Value as WithValue};
        // `None` is an unknown outcome, and `Done` is a success without a value.
        match (call, returned) {
            (RmwCall::Register(call), _) => self.register.step(state, call, returned),
            // Only a cas can report a mismatch.
            (_, Some(Mismatch)) => None,
            (RmwCall::Swap(to), None | Some(Done)) => Some(to.clone()),
            (RmwCall::Swap(to), Some(WithValue(was))) => (was == state).then(|| to.clone()),
            // An add of unknown outcome is possible in every state. On a value that is not a
            // number, it must have failed, and changes nothing.
            (RmwCall::Add { delta, .. }, None) => {
                Some(sum(state, *delta).unwrap_or_else(|| state.clone()))
            }
            (RmwCall::Add { delta, .. }, Some(Done)) => sum(state, *delta),
            (RmwCall::Add { delta, .. }, Some(WithValue(seen))) => {
                sum(state, *delta).filter(|sum| sum == seen)
            }
        }
    }

    fn heap(&self, state: &Value) -> usize {
        heap_size::value(state)
    }

    /// Summarises what a call does in all states. The search for a linearization uses this to skip
    /// orders.
    ///
    /// | effect | meaning |
    /// |---|---|
    /// | `Observe` | changes nothing; is possible only in the given state, if one is given |
    /// | `Replace` | writes this value in every state |
    /// | `Change` | needs one value and writes another |
    /// | `Total` | is possible in every state |
    /// | `Other` | no summary fits |
    fn effect(&self, call: &RmwCall, returned: Option<&RegisterReturn<Value>>) -> Effect<Value> {
        use RegisterReturn::{Done, Mismatch, Value as WithValue};
        let change = |from: &Value, to: &Value| {
            if from == to {
                Effect::Observe(Some(from.clone()))
            } else {
                Effect::change(from.clone(), to.clone())
            }
        };
        match (call, returned) {
            (RmwCall::Register(call), _) => self.register.effect(call, returned),
            (RmwCall::Swap(to), None | Some(Done)) => Effect::Replace(to.clone()),
            (RmwCall::Swap(to), Some(WithValue(was))) => change(was, to),
            (RmwCall::Add { delta: 0, .. }, None | Some(Done)) => Effect::Observe(None),
            (RmwCall::Add { .. }, None) => Effect::Total,
            (RmwCall::Add { delta, .. }, Some(WithValue(seen))) => {
                // The new value and the delta together determine the old value.
                sum(seen, delta.wrapping_neg()).map_or(Effect::Other, |from| change(&from, seen))
            }
            (RmwCall::Add { .. }, Some(Done)) | (_, Some(Mismatch)) => Effect::Other,
        }
    }
}

impl Recorded for RmwRegister {
    const FUNCTIONS: &'static [&'static str] = objects::RMW_REGISTER;

    fn holding(initial: &Value) -> Result<Self, String> {
        let initial = match initial {
            Value::Null => Value::Int(0),
            _ => initial.clone(),
        };
        let register = Register { initial };
        Ok(RmwRegister { register })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<RmwCall, String> {
        Ok(match asked.f {
            "read" | "write" | "cas" => RmwCall::Register(self.register.call(asked)?),
            "swap" => RmwCall::Swap(self.register.or_initial(asked.argument)),
            "add" => RmwCall::Add {
                delta: integer(asked.argument, "a whole number to add")?,
                tells: AddResult::After,
            },
            // `increment`, `decrement`, `add-and-get` and `get-and-add` are written as for a
            // counter, so reuse its parser.
            f if Self::FUNCTIONS.contains(&f) => {
                match Counter::holding(&Value::Null)?.call(asked)? {
                    CounterCall::Add { delta, tells } => RmwCall::Add { delta, tells },
                    CounterCall::Read => RmwCall::Register(RegisterCall::Read),
                }
            }
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        })
    }

    fn returned(&self, call: &RmwCall, value: &Value) -> Parsed<RegisterReturn<Value>> {
        use RegisterReturn::{Done, Mismatch};
        let number = || integer(value, "the number, a whole one, or null");
        Ok(Some(match call {
            RmwCall::Register(read @ RegisterCall::Read) => {
                return self.register.returned(read, value);
            }
            RmwCall::Register(RegisterCall::Write(to)) => expect_done(value, to).map(|()| Done)?,
            RmwCall::Register(RegisterCall::Cas { from, to }) => {
                let asked = Value::List(vec![from.clone(), to.clone()]);
                done_or_refused(value, &asked, Done, Mismatch)?
            }
            // A swap or an add succeeded, and the history does not say which value it returned.
            _ if *value == Value::Null => Done,
            RmwCall::Swap(_) => RegisterReturn::Value(value.clone()),
            RmwCall::Add { .. } if *value == Value::Bool(true) => Done,
            RmwCall::Add { delta, tells } => RegisterReturn::Value(Value::Int(match tells {
                AddResult::Before => number()?.wrapping_add(*delta),
                AddResult::After | AddResult::Nothing => number()?,
            })),
        }))
    }

    fn refused(&self, call: &RmwCall) -> Option<RegisterReturn<Value>> {
        match call {
            RmwCall::Register(call) => self.register.refused(call),
            RmwCall::Swap(_) | RmwCall::Add { .. } => None,
        }
    }

    /// Parses a response like `returned`, for a history which declares that null means "unknown". A
    /// read of null then says nothing about the register.
    fn returned_or_unknown(&self, call: &RmwCall, value: &Value) -> Parsed<RegisterReturn<Value>> {
        match (call, value) {
            (RmwCall::Register(RegisterCall::Read), Value::Null) => Ok(None),
            _ => self.returned(call, value),
        }
    }

    fn show(&self, state: &Value) -> Value {
        state.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_register_that_is_changed_in_one_step_keeps_the_laws() {
        check::<RmwRegister>(
            // The initial values.
            &["null", "5", "\"a\"", "9223372036854775807"],
            // Each sample has a process, an operation, its argument, and a list of responses.
            &[
                (0, "read", "null", "[null,1,\"a\"]"),
                (0, "write", "1", "[null,1]"),
                (0, "write", "\"a\"", "[true]"),
                (0, "cas", "[1,2]", "[null,[1,2],false]"),
                (0, "swap", "2", "[null,1,2,\"a\"]"),
                (0, "swap", "\"a\"", "[\"a\"]"),
                (0, "add", "2", "[null,true,2,3]"),
                (0, "add", "0", "[null,1]"),
                (0, "increment", "null", "[null,1,2]"),
                (0, "decrement", "null", "[null,-1,4]"),
                (0, "add-and-get", "-1", "[null,-1]"),
                (0, "get-and-add", "-1", "[null,0,5]"),
            ],
        );
    }

    #[test]
    fn no_change_is_lost() {
        let is_right = |text: &str| is_valid::<RmwRegister>("null", text);
        assert!(is_right("0 add 2 -> 2\n1 add 3 -> 5"));
        assert!(!is_right("0 add 2 -> 2\n1 add 3 -> 3"));
        assert!(is_right("0 write 7 -> 7\n1 swap 3 -> 7\n0 read null -> 3"));
        assert!(!is_right("0 write 7 -> 7\n1 swap 3 -> 0"));
        assert!(!is_right("0 swap 3 -> null\n0 read null -> null"));
        assert!(is_right(
            "0 get-and-add 4 -> 0\n1 cas [4,1] -> true\n0 decrement null -> 0"
        ));
        assert!(!is_right("0 write \"a\" -> null\n1 increment null -> null"));
        let open = "0 invoke add 5\n1 read null -> 5\n1 read null -> ";
        assert!(is_right(&format!("{open}5")));
        assert!(!is_right(&format!("{open}0")));
    }

    #[test]
    fn malformed_rmw_register_operations_are_refused() {
        assert_errors::<RmwRegister>(
            &["add null", "increment 2", "add 1 -> \"x\"", "write 1 -> 2", "append 1"],
            "
            add null: expected a whole number to add, found null
            increment 2: expected null (`add` takes how much), found 2
            add 1 -> \"x\": expected the number, a whole one, or null, found \"x\"
            write 1 -> 2: expected null, true or 1, found 2
            append 1: expected an operation (read, write, cas, swap, add, increment, decrement, add-and-get, get-and-add), found \"append\"",
        );
    }
}
