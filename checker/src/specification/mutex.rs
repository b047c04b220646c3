//! Locks, with and without an owner.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `acquire` | null | null or true: the lock is held now; false: it was already held |
//! | `release` | null | null or true: the lock is free now; false: it was free, or another process held it |
//!
//! An acquire waits or fails. An operation that waits is still open. The initial value is null for
//! a free lock. [`Mutex`] also accepts false, and true for a held lock; [`OwnedMutex`] accepts the
//! process that holds it.
//!
//! [`Mutex`] is Knossos' `mutex`, which any process may release. An [`OwnedMutex`] can only be
//! released by the process that holds it; see [`super::reentrant_mutex`] for one that the holder
//! can acquire again. If an acquire ended with `info` and took effect, the lock stays held, because
//! the process does nothing more.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, done_or_refused, int_value, natural, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a lock without an owner; the [module](self) lists its operations.
#[derive(Clone, Copy, Debug)]
pub struct Mutex {
    initial: bool,
}

/// The specification of a lock that only its holder may release; the [module](self) lists its
/// operations.
#[derive(Clone, Copy, Debug)]
pub struct OwnedMutex {
    initial: Option<u64>,
}

/// A call to a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MutexCall {
    /// Acquires the lock for this process.
    Acquire(u64),
    /// Releases the lock for this process.
    Release(u64),
}

/// The response of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MutexReturn {
    /// The call took effect.
    Done,
    /// The call failed, and changed nothing.
    Refused,
}

/// Returns the state after a call that changes the lock from `from` to `to`, or `None` if its
/// response is impossible.
fn change<T: Copy + PartialEq>(
    (from, to): (T, T),
    state: T,
    returned: Option<&MutexReturn>,
) -> Option<T> {
    match (from == state, returned) {
        (true, None | Some(MutexReturn::Done)) => Some(to),
        (false, None | Some(MutexReturn::Refused)) => Some(state),
        (true, Some(MutexReturn::Refused)) | (false, Some(MutexReturn::Done)) => None,
    }
}

impl MutexCall {
    /// Returns whether the lock is held before the call, and after it.
    fn transition(self) -> (bool, bool) {
        match self {
            MutexCall::Acquire(_) => (false, true),
            MutexCall::Release(_) => (true, false),
        }
    }

    /// Returns the holder before the call, and after it.
    fn owner_change(self) -> (Option<u64>, Option<u64>) {
        match self {
            MutexCall::Acquire(process) => (None, Some(process)),
            MutexCall::Release(process) => (Some(process), None),
        }
    }

    pub(super) fn parse(asked: RawCall<'_>) -> Result<Self, String> {
        match asked.f {
            "acquire" => Ok(MutexCall::Acquire(asked.process)),
            "release" => Ok(MutexCall::Release(asked.process)),
            _ => Err(unknown_op(asked, objects::LOCK)),
        }
    }
}

pub(super) fn parse_answer(value: &Value) -> Parsed<MutexReturn> {
    done_or_refused(value, &Value::Null, MutexReturn::Done, MutexReturn::Refused).map(Some)
}

impl Specification for Mutex {
    type State = bool;
    type Call = MutexCall;
    type Return = MutexReturn;

    fn initial(&self) -> bool {
        self.initial
    }

    fn step(&self, state: &bool, call: &MutexCall, returned: Option<&MutexReturn>) -> Option<bool> {
        change(call.transition(), *state, returned)
    }

    fn effect(&self, call: &MutexCall, returned: Option<&MutexReturn>) -> Effect<bool> {
        let (from, to) = call.transition();
        match returned {
            None | Some(MutexReturn::Done) => Effect::Change { from, to },
            // The call fails exactly if the lock is already in the state `to`.
            Some(MutexReturn::Refused) => Effect::Observe(Some(to)),
        }
    }
}

impl Recorded for Mutex {
    const FUNCTIONS: &'static [&'static str] = objects::LOCK;

    fn holding(initial: &Value) -> Result<Self, String> {
        match initial {
            Value::Null => Ok(Mutex { initial: false }),
            Value::Bool(held) => Ok(Mutex { initial: *held }),
            _ => Err(format!("true if it is held at first, found {initial}")),
        }
    }

    /// The process does not matter. Omitting it makes equal calls equal.
    fn call(&self, asked: RawCall<'_>) -> Result<MutexCall, String> {
        MutexCall::parse(RawCall {
            process: 0,
            ..asked
        })
    }

    fn returned(&self, _: &MutexCall, value: &Value) -> Parsed<MutexReturn> {
        parse_answer(value)
    }

    fn refused(&self, _: &MutexCall) -> Option<MutexReturn> {
        Some(MutexReturn::Refused)
    }

    fn show(&self, state: &bool) -> Value {
        Value::Bool(*state)
    }
}

impl Specification for OwnedMutex {
    type State = Option<u64>;
    type Call = MutexCall;
    type Return = MutexReturn;

    fn initial(&self) -> Option<u64> {
        self.initial
    }

    fn step(
        &self,
        state: &Option<u64>,
        call: &MutexCall,
        returned: Option<&MutexReturn>,
    ) -> Option<Option<u64>> {
        change(call.owner_change(), *state, returned)
    }

    fn effect(&self, call: &MutexCall, returned: Option<&MutexReturn>) -> Effect<Option<u64>> {
        let (from, to) = call.owner_change();
        match returned {
            None | Some(MutexReturn::Done) => Effect::Change { from, to },
            Some(MutexReturn::Refused) => Effect::Avoid(from),
        }
    }
}

impl Recorded for OwnedMutex {
    const FUNCTIONS: &'static [&'static str] = objects::LOCK;

    fn holding(initial: &Value) -> Result<Self, String> {
        let initial = match initial {
            Value::Null => None,
            _ => Some(natural(initial, "the process that holds it at first")?),
        };
        Ok(OwnedMutex { initial })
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

    fn show(&self, state: &Option<u64>) -> Value {
        state.map_or(Value::Null, |process| int_value(process.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, cannot_hold, check, is_valid};

    #[test]
    fn a_mutex_keeps_the_laws() {
        let calls = [
            (1, "acquire", "null", "[null,true,false]"),
            (1, "release", "null", "[null,false]"),
            (2, "acquire", "null", "[null]"),
            (2, "release", "null", "[null,false]"),
        ];
        check::<Mutex>(&["null", "false", "true"], &calls);
        check::<OwnedMutex>(&["null", "1", "3"], &calls);
    }

    const TWICE: &str = "0 acquire null -> null\n1 acquire null -> null";
    const HANDED_ON: &str = "0 acquire null -> null\n1 release null -> null";

    #[test]
    fn a_mutex_is_held_once() {
        assert!(!is_valid::<Mutex>("null", TWICE));
        assert!(is_valid::<Mutex>("null", HANDED_ON));
        assert!(!is_valid::<Mutex>("null", "0 release null -> null"));
        let waited = "
            0 acquire null -> null
            1 invoke acquire null
            0 release null -> null
            1 ok acquire null";
        assert!(is_valid::<Mutex>("null", waited));
        assert!(!is_valid::<Mutex>("true", waited));
    }

    #[test]
    fn an_owned_mutex_is_released_by_its_holder() {
        assert!(!is_valid::<OwnedMutex>("null", TWICE));
        assert!(!is_valid::<OwnedMutex>("null", HANDED_ON));
        let refused = "0 acquire null -> true\n1 release null -> false\n0 release null -> true";
        assert!(is_valid::<OwnedMutex>("null", refused));
        assert!(is_valid::<OwnedMutex>("4", "4 release null -> null"));
        assert!(!is_valid::<OwnedMutex>("4", "5 release null -> null"));
    }

    #[test]
    fn a_refusal_reveals_the_state_of_the_lock() {
        let refused = "0 acquire null -> null\n1 invoke acquire null\n1 fail acquire null";
        assert!(is_valid::<Mutex>("null", refused));
        let free = "1 invoke acquire null\n1 fail acquire null";
        assert!(!is_valid::<Mutex>("null", free));
        assert!(!is_valid::<OwnedMutex>("null", free));
    }

    #[test]
    fn malformed_mutex_operations_are_refused() {
        let said = cannot_hold::<Mutex>("1");
        assert_eq!(said, "true if it is held at first, found 1");
        assert_errors::<Mutex>(
            &["acquire null -> 7", "lock null"],
            "
            acquire null -> 7: expected false, null or true, found 7
            lock null: expected an operation (acquire, release), found \"lock\"",
        );
    }
}
