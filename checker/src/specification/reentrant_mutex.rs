//! A lock that its holder may acquire again, and must release as often.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `acquire` | null | null or true: the process holds it once more; false: another process holds it |
//! | `release` | null | null or true: the process holds it once less; false: it did not hold it |
//!
//! An acquire waits or fails. An operation that waits is still open. The initial value is null for
//! a free lock, or `[process, times]`. These are the locks of Java, Redisson, Hazelcast and
//! Curator.

use tribunal_histories::{Value, objects};

use super::mutex::{MutexCall, MutexReturn, parse_answer};
use super::parse::{Parsed, int_value, natural};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a reentrant lock; the [module](self) lists its operations.
#[derive(Clone, Copy, Debug)]
pub struct ReentrantMutex {
    /// The initial holder, and the number of times that it has acquired the lock.
    initial: Option<(u64, u64)>,
}

impl Specification for ReentrantMutex {
    type State = Option<(u64, u64)>;
    type Call = MutexCall;
    type Return = MutexReturn;

    fn initial(&self) -> Self::State {
        self.initial
    }

    fn step(
        &self,
        state: &Self::State,
        call: &MutexCall,
        returned: Option<&MutexReturn>,
    ) -> Option<Self::State> {
        // `after` is `None` if the lock would refuse the call, and `Some(None)` if the call frees
        // it.
        let after = match (*call, *state) {
            (MutexCall::Acquire(process), None) => Some(Some((process, 1))),
            (MutexCall::Acquire(process), Some((holder, times))) => {
                (process == holder).then_some(Some((holder, times + 1)))
            }
            (MutexCall::Release(process), Some((holder, times))) if process == holder => {
                Some((times > 1).then_some((holder, times - 1)))
            }
            (MutexCall::Release(_), _) => None,
        };
        match returned {
            None => Some(after.unwrap_or(*state)),
            Some(MutexReturn::Done) => after,
            Some(MutexReturn::Refused) => after.is_none().then_some(*state),
        }
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(&self, _: &MutexCall, returned: Option<&MutexReturn>) -> Effect<Self::State> {
        match returned {
            None => Effect::Total,
            Some(MutexReturn::Done) => Effect::Other,
            Some(MutexReturn::Refused) => Effect::Observe(None),
        }
    }
}

impl Recorded for ReentrantMutex {
    const FUNCTIONS: &'static [&'static str] = objects::LOCK;

    fn holding(initial: &Value) -> Result<Self, String> {
        let expected = "[process, times] if it is held at first";
        let initial = match initial {
            Value::Null => None,
            Value::List(pair) if pair.len() == 2 && pair[1] != Value::Int(0) => {
                Some((natural(&pair[0], expected)?, natural(&pair[1], expected)?))
            }
            _ => return Err(format!("{expected}, found {initial}")),
        };
        Ok(ReentrantMutex { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<MutexCall, String> {
        MutexCall::parse(asked)
    }

    fn returned(&self, _: &MutexCall, value: &Value) -> Parsed<MutexReturn> {
        parse_answer(value)
    }

    fn refused(&self, _: &MutexCall) -> Option<MutexReturn> {
        Some(MutexReturn::Refused)
    }

    fn show(&self, state: &Self::State) -> Value {
        state.map_or(Value::Null, |(process, times)| {
            Value::List(vec![int_value(process.into()), int_value(times.into())])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{cannot_hold, check, is_valid};

    #[test]
    fn a_reentrant_mutex_keeps_the_laws() {
        check::<ReentrantMutex>(
            &["null", "[1,1]", "[3,2]"],
            &[
                (1, "acquire", "null", "[null,true,false]"),
                (1, "release", "null", "[null,false]"),
                (2, "acquire", "null", "[null]"),
                (2, "release", "null", "[null,false]"),
            ],
        );
    }

    #[test]
    fn the_mutex_is_released_as_often_as_it_was_acquired() {
        let twice = "0 acquire null -> null\n0 acquire null -> true\n0 release null -> null\n";
        let then = |next: &str| is_valid::<ReentrantMutex>("null", &format!("{twice}{next}"));
        assert!(then("1 acquire null -> false"));
        assert!(!then("1 acquire null -> null"));
        assert!(then("0 release null -> null\n1 acquire null -> null"));
        assert!(!then("0 release null -> null\n0 release null -> null"));
        assert!(!then("1 release null -> null"));
        assert!(is_valid::<ReentrantMutex>(
            "[1,2]",
            "1 release null -> null\n0 acquire null -> false"
        ));
        let said = cannot_hold::<ReentrantMutex>("1");
        assert_eq!(said, "[process, times] if it is held at first, found 1");
    }
}
