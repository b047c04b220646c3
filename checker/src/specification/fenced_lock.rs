//! A lock that returns growing tokens, so that a resource can reject a process that has lost it.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `acquire` | null | the token, a number larger than all before, or `{"fence": token}`; false: the lock was held |
//! | `release` | null | null or true: the lock is free; false: the process did not hold it |
//!
//! The initial value is null, the last token, or `[token, process]` if that process holds the lock.
//!
//! The holder is a process. The lock is not reentrant, and does not expire; see [`super::lease`]
//! for one that does. This is the non-reentrant `FencedLock` of Hazelcast's CP subsystem, as in
//! Jepsen's test of Hazelcast.
//!
//! # Acquires of unknown outcome
//!
//! Tokens grow by any amount, so no state shows which token such an acquire received. No other
//! process sees it either: its own process does nothing more, and the lock stays held. So the state
//! keeps the last known token, and allows everything that is possible after any token.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, done_or_refused, int_value, integer, natural, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a lock with tokens; the [module](self) lists its operations.
#[derive(Clone, Copy, Debug)]
pub struct FencedLock {
    initial: FencedState,
}

/// The state of a lock with tokens.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct FencedState {
    /// The last known token.
    pub token: i128,
    /// The process that holds the lock.
    pub holder: Option<u64>,
}

/// A call to a lock with tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FencedCall {
    /// Acquires the lock for this process.
    Acquire(u64),
    /// Releases the lock for this process.
    Release(u64),
}

/// The response of a lock with tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FencedReturn {
    /// The process holds the lock, with this token.
    Token(i64),
    /// The lock is free.
    Done,
    /// The call failed, and changed nothing.
    Refused,
}

impl Specification for FencedLock {
    type State = FencedState;
    type Call = FencedCall;
    type Return = FencedReturn;

    fn initial(&self) -> FencedState {
        self.initial
    }

    fn step(
        &self,
        state: &FencedState,
        call: &FencedCall,
        returned: Option<&FencedReturn>,
    ) -> Option<FencedState> {
        use FencedCall::{Acquire, Release};
        use FencedReturn::{Done, Refused, Token};
        // `after` is the state if the call succeeds, or `None` if the lock would refuse it.
        let after = match *call {
            Acquire(process) => state.holder.is_none().then_some(FencedState {
                token: match returned {
                    Some(Token(token)) => i128::from(*token),
                    _ => state.token,
                },
                holder: Some(process),
            }),
            Release(process) => (state.holder == Some(process)).then_some(FencedState {
                holder: None,
                ..*state
            }),
        };
        match (call, returned) {
            (_, None) => Some(after.unwrap_or(*state)),
            (Acquire(_), Some(Token(_))) => after.filter(|after| after.token > state.token),
            (Release(_), Some(Done)) => after,
            (_, Some(Refused)) => after.is_none().then_some(*state),
            (Acquire(_), Some(Done)) | (Release(_), Some(Token(_))) => None,
        }
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(&self, _: &FencedCall, returned: Option<&FencedReturn>) -> Effect<FencedState> {
        match returned {
            None => Effect::Total,
            Some(FencedReturn::Refused) => Effect::Observe(None),
            Some(FencedReturn::Token(_) | FencedReturn::Done) => Effect::Other,
        }
    }
}

impl Recorded for FencedLock {
    const FUNCTIONS: &'static [&'static str] = objects::LOCK;

    fn holding(initial: &Value) -> Result<Self, String> {
        let (token, holder) = token_and_holder(initial)?;
        Ok(FencedLock {
            initial: FencedState { token, holder },
        })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<FencedCall, String> {
        match asked.f {
            "acquire" => Ok(FencedCall::Acquire(asked.process)),
            "release" => Ok(FencedCall::Release(asked.process)),
            _ => Err(unknown_op(asked, Self::FUNCTIONS)),
        }
    }

    fn returned(&self, call: &FencedCall, value: &Value) -> Parsed<FencedReturn> {
        use FencedReturn::{Done, Refused, Token};
        let token = match (call, value) {
            (FencedCall::Release(_), _) => {
                return done_or_refused(value, &Value::Null, Done, Refused).map(Some);
            }
            (_, Value::Bool(false)) => return Ok(Some(Refused)),
            (_, Value::Map(map)) => map.get("fence").unwrap_or(value),
            _ => value,
        };
        let token = integer(token, "the token, a whole number, or false")?;
        Ok(Some(Token(token)))
    }

    fn refused(&self, _: &FencedCall) -> Option<FencedReturn> {
        Some(FencedReturn::Refused)
    }

    fn show(&self, state: &FencedState) -> Value {
        show_token_and_holder(state.token, state.holder)
    }
}

/// Parses the initial value: the last token, and the holder.
pub(super) fn token_and_holder(initial: &Value) -> Result<(i128, Option<u64>), String> {
    let expected = "null, the last number given out, or [number, process that holds it] at first";
    Ok(match initial {
        Value::Null => (0, None),
        Value::List(pair) if pair.len() == 2 => (
            integer(&pair[0], expected)?.into(),
            Some(natural(&pair[1], expected)?),
        ),
        _ => (integer(initial, expected)?.into(), None),
    })
}

pub(super) fn show_token_and_holder(token: i128, holder: Option<u64>) -> Value {
    match holder {
        None => int_value(token),
        Some(process) => Value::List(vec![int_value(token), int_value(process.into())]),
    }
}

#[doc(hidden)] // former names
pub use self::FencedState as Fenced;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, cannot_hold, check_covering, is_valid};

    #[test]
    fn a_fenced_lock_keeps_the_laws() {
        check_covering::<FencedLock>(
            &["null", "5", "[5,1]"],
            &[
                (1, "acquire", "null", "[1,2,5,7,{\"fence\":8},false]"),
                (1, "release", "null", "[null,false]"),
                (2, "acquire", "null", "[1,3,6,false]"),
                (2, "release", "null", "[true,false]"),
            ],
            3,
        );
    }

    #[test]
    fn tokens_grow() {
        let held = "
            0 acquire null -> 5
            0 release null -> null
            1 acquire null -> ";
        assert!(is_valid::<FencedLock>("null", &format!("{held}6")));
        assert!(!is_valid::<FencedLock>("null", &format!("{held}5")));
        assert!(!is_valid::<FencedLock>("null", &format!("{held}4")));
    }

    #[test]
    fn an_open_acquire_may_hold_the_lock_forever() {
        let refused = "
            0 acquire null -> 5
            0 release null -> null
            1 invoke acquire null
            2 acquire null -> ";
        assert!(is_valid::<FencedLock>("null", &format!("{refused}false")));
        assert!(is_valid::<FencedLock>("null", &format!("{refused}6")));
        let seen = "1 invoke acquire null\n2 acquire null -> false\n2 acquire null -> 9";
        assert!(!is_valid::<FencedLock>("null", seen));
    }

    #[test]
    fn only_the_holder_releases() {
        let released = "1 acquire null -> 1\n2 release null -> ";
        assert!(is_valid::<FencedLock>("null", &format!("{released}false")));
        assert!(!is_valid::<FencedLock>("null", &format!("{released}null")));
        assert!(!is_valid::<FencedLock>(
            "null",
            "1 acquire null -> 1\n1 acquire null -> 2"
        ));
    }

    #[test]
    fn malformed_fenced_lock_operations_are_refused() {
        assert_eq!(
            cannot_hold::<FencedLock>("[1,\"x\"]"),
            "null, the last number given out, or [number, process that holds it] at first, \
             found \"x\""
        );
        assert_errors::<FencedLock>(
            &[
                "acquire null -> null",
                "acquire null -> {\"a\":1}",
                "release null -> 3",
            ],
            "
            acquire null -> null: expected the token, a whole number, or false, found null
            acquire null -> {\"a\":1}: expected the token, a whole number, or false, found {\"a\":1}
            release null -> 3: expected false, null or true, found 3",
        );
    }
}
