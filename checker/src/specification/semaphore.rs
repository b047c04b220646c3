//! A semaphore.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `acquire` | the number of permits, or null for 1 | null, true, or the number: they were taken; false: there were too few |
//! | `release` | the number of permits, or null for 1 | null, true, or the number: they were returned |
//!
//! The header must have the initial number of permits, because no default would make sense.
//!
//! Permits have no owner: any process may release any number, even beyond the initial one, as with
//! Java's `Semaphore` and Hazelcast's session-less one. An acquire waits or fails. An operation
//! that waits is still open.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, done_or_refused, expect_done, int_value, natural, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a semaphore; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub struct Semaphore {
    /// The initial number of permits.
    initial: i128,
}

/// A call to a semaphore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SemaphoreCall {
    /// Takes this many permits.
    Acquire(u64),
    /// Returns this many permits.
    Release(u64),
}

/// The response of a semaphore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SemaphoreReturn {
    /// The call took effect.
    Done,
    /// There were too few permits, and none was taken.
    TooFew,
}

impl Specification for Semaphore {
    type State = i128;
    type Call = SemaphoreCall;
    type Return = SemaphoreReturn;

    fn initial(&self) -> i128 {
        self.initial
    }

    fn step(
        &self,
        state: &i128,
        call: &SemaphoreCall,
        returned: Option<&SemaphoreReturn>,
    ) -> Option<i128> {
        let after = match call {
            SemaphoreCall::Acquire(permits) => {
                Some(state - i128::from(*permits)).filter(|left| *left >= 0)
            }
            SemaphoreCall::Release(permits) => Some(state + i128::from(*permits)),
        };
        match returned {
            None => Some(after.unwrap_or(*state)),
            Some(SemaphoreReturn::Done) => after,
            Some(SemaphoreReturn::TooFew) => after.is_none().then_some(*state),
        }
    }

    fn effect(&self, call: &SemaphoreCall, returned: Option<&SemaphoreReturn>) -> Effect<i128> {
        use SemaphoreCall::{Acquire, Release};
        use SemaphoreReturn::{Done, TooFew};
        match (call, returned) {
            // A refused request for one permit shows that there were none.
            (Acquire(1), Some(TooFew)) => Effect::Observe(Some(0)),
            (Acquire(0) | Release(0), None | Some(Done)) | (Acquire(_), Some(TooFew)) => {
                Effect::Observe(None)
            }
            (Acquire(_), None) | (Release(_), None | Some(Done)) => Effect::Total,
            (Acquire(_), Some(Done)) | (Release(_), Some(TooFew)) => Effect::Other,
        }
    }
}

impl Recorded for Semaphore {
    const FUNCTIONS: &'static [&'static str] = objects::LOCK;

    fn holding(initial: &Value) -> Result<Self, String> {
        let expected = "how many permits there are at first, a whole number not below 0";
        let initial = natural(initial, expected)?.into();
        Ok(Semaphore { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<SemaphoreCall, String> {
        let expected = "how many permits, null or a whole number not below 0";
        let permits = || match asked.argument {
            Value::Null => Ok(1),
            count => natural(count, expected),
        };
        Ok(match asked.f {
            "acquire" => SemaphoreCall::Acquire(permits()?),
            "release" => SemaphoreCall::Release(permits()?),
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        })
    }

    fn returned(&self, call: &SemaphoreCall, value: &Value) -> Parsed<SemaphoreReturn> {
        use SemaphoreReturn::{Done, TooFew};
        let (SemaphoreCall::Acquire(permits) | SemaphoreCall::Release(permits)) = *call;
        let asked = int_value(permits.into());
        match call {
            SemaphoreCall::Acquire(_) => done_or_refused(value, &asked, Done, TooFew).map(Some),
            SemaphoreCall::Release(_) => expect_done(value, &asked).map(|()| Some(Done)),
        }
    }

    fn refused(&self, call: &SemaphoreCall) -> Option<SemaphoreReturn> {
        matches!(call, SemaphoreCall::Acquire(_)).then_some(SemaphoreReturn::TooFew)
    }

    fn show(&self, state: &i128) -> Value {
        int_value(*state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, cannot_hold, check, is_valid};

    #[test]
    fn a_semaphore_keeps_the_laws() {
        check::<Semaphore>(
            &["2", "0", "3"],
            &[
                (0, "acquire", "null", "[null,true,1,false]"),
                (0, "acquire", "2", "[2,false]"),
                (0, "acquire", "0", "[null]"),
                (0, "release", "null", "[null]"),
                (0, "release", "3", "[3]"),
            ],
        );
    }

    #[test]
    fn no_more_permits_are_out_than_there_are() {
        let taken = "0 acquire null -> null\n1 acquire null -> ";
        assert!(is_valid::<Semaphore>("2", &format!("{taken}null")));
        assert!(!is_valid::<Semaphore>("1", &format!("{taken}null")));
        assert!(is_valid::<Semaphore>("1", &format!("{taken}false")));
        assert!(!is_valid::<Semaphore>("2", &format!("{taken}false")));
        let back = "0 acquire 2 -> 2\n1 invoke acquire 1\n0 release 1 -> null\n1 ok acquire 1";
        assert!(is_valid::<Semaphore>("2", back));
    }

    #[test]
    fn malformed_semaphore_operations_are_refused() {
        let expected = "how many permits there are at first, a whole number not below 0";
        for initial in ["null", "-1"] {
            let refused = cannot_hold::<Semaphore>(initial);
            assert_eq!(refused, format!("{expected}, found {initial}"));
        }
        assert_errors::<Semaphore>(
            &["acquire -1", "acquire 1 -> 2", "release 1 -> false"],
            "
            acquire -1: expected how many permits, null or a whole number not below 0, found -1
            acquire 1 -> 2: expected false, null, true or 1, found 2
            release 1 -> false: expected null, true or 1, found false",
        );
    }
}
