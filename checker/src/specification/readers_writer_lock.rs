//! The sequential specification of a lock that several readers can hold at once, or one writer.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `read-acquire` | null | null or true: one more reader holds it; false: it was held |
//! | `read-release` | null | null or true: one reader less holds it; false: no reader held it |
//! | `write-acquire` | null | null or true: a writer holds it now; false: it was held |
//! | `write-release` | null | null or true: it is free now; false: no writer held it |
//!
//! The initial value is null for a free lock, true for one held by a writer, or a number of
//! readers.
//!
//! The lock has no owner, like Go's `sync.RWMutex`: any process may release what another one
//! acquired, but only in the mode in which it is held.
//!
//! Many such locks refuse new readers while a writer waits. So a failed `read-acquire` only shows
//! that the lock was held, and not by whom.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, done_or_refused, int_value, natural, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};

/// The specification of a lock for readers and a writer; the [module](self) lists its operations.
#[derive(Clone, Copy, Debug)]
pub struct ReadersWriterLock {
    initial: Holders,
}

/// The state of a readers-writer lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Holders {
    /// Held by this many readers; 0 if it is free.
    Readers(u64),
    /// Held by a writer.
    Writer,
}

/// A call to a readers-writer lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadersWriterCall {
    /// Acquires the lock for one more reader.
    ReadAcquire,
    /// Releases the lock for one reader.
    ReadRelease,
    /// Acquires the lock for a writer.
    WriteAcquire,
    /// Releases the lock for the writer.
    WriteRelease,
}

/// The response of a readers-writer lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadersWriterReturn {
    /// The call took effect.
    Done,
    /// The call failed, and changed nothing.
    Refused,
}

use Holders::{Readers, Writer};
use ReadersWriterCall::{ReadAcquire, ReadRelease, WriteAcquire, WriteRelease};

const FREE: Holders = Readers(0);

impl Specification for ReadersWriterLock {
    type State = Holders;
    type Call = ReadersWriterCall;
    type Return = ReadersWriterReturn;

    fn initial(&self) -> Holders {
        self.initial
    }

    /// Returns the state after a call, or `None` if the lock cannot give this response in `state`.
    /// `returned` is `None` if the response is unknown, so the call succeeds if it can.
    fn step(
        &self,
        state: &Holders,
        call: &ReadersWriterCall,
        returned: Option<&ReadersWriterReturn>,
    ) -> Option<Holders> {
        // `after` is the state if the call succeeds, or `None` if the lock would refuse it.
        let after = match (call, *state) {
            (ReadAcquire, Readers(readers)) => Some(Readers(readers.saturating_add(1))),
            (ReadRelease, Readers(readers)) => readers.checked_sub(1).map(Readers),
            (WriteAcquire, FREE) => Some(Writer),
            (WriteRelease, Writer) => Some(FREE),
            _ => None,
        };
        match returned {
            None => Some(after.unwrap_or(*state)),
            Some(ReadersWriterReturn::Done) => after,
            Some(ReadersWriterReturn::Refused) => {
                // A reader may be refused whenever the lock is held, because a writer may be
                // waiting.
                let may_yield_to_writer = *call == ReadAcquire && *state != FREE;
                (after.is_none() || may_yield_to_writer).then_some(*state)
            }
        }
    }

    /// Summarises what a call does in all states. The search for a linearization uses this to skip
    /// orders.
    fn effect(
        &self,
        call: &ReadersWriterCall,
        returned: Option<&ReadersWriterReturn>,
    ) -> Effect<Holders> {
        let is_refused = returned == Some(&ReadersWriterReturn::Refused);
        let (from, to) = match call {
            // Changes nothing, and is possible in every state except `FREE`.
            ReadAcquire if is_refused => return Effect::Avoid(FREE),
            // Changes nothing, and is possible in `FREE` and in `Writer`. `Observe` can name only
            // one state, so it names none.
            ReadRelease if is_refused => return Effect::Observe(None),
            // Possible in every state, with a result that depends on the number of readers.
            ReadAcquire | ReadRelease if returned.is_none() => return Effect::Total,
            // No summary fits.
            ReadAcquire | ReadRelease => return Effect::Other,
            WriteAcquire => (FREE, Writer),
            WriteRelease => (Writer, FREE),
        };
        // A writer's call succeeds exactly in the state `from`, like a cas.
        if is_refused {
            Effect::Avoid(from)
        } else {
            Effect::Change { from, to }
        }
    }
}

impl Recorded for ReadersWriterLock {
    const FUNCTIONS: &'static [&'static str] = objects::READERS_WRITER_LOCK;

    fn holding(initial: &Value) -> Result<Self, String> {
        let expected = "true if a writer holds it at first, or how many readers do";
        let initial = match initial {
            Value::Null | Value::Bool(false) => FREE,
            Value::Bool(true) => Writer,
            _ => Readers(natural(initial, expected)?),
        };
        Ok(ReadersWriterLock { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<ReadersWriterCall, String> {
        Ok(match asked.f {
            "read-acquire" => ReadAcquire,
            "read-release" => ReadRelease,
            "write-acquire" => WriteAcquire,
            "write-release" => WriteRelease,
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        })
    }

    fn returned(&self, _: &ReadersWriterCall, value: &Value) -> Parsed<ReadersWriterReturn> {
        use ReadersWriterReturn::{Done, Refused};
        done_or_refused(value, &Value::Null, Done, Refused).map(Some)
    }

    fn refused(&self, _: &ReadersWriterCall) -> Option<ReadersWriterReturn> {
        Some(ReadersWriterReturn::Refused)
    }

    fn show(&self, state: &Holders) -> Value {
        match *state {
            FREE => Value::Null,
            Readers(readers) => int_value(readers.into()),
            Writer => Value::Bool(true),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check_covering, is_valid};

    #[test]
    fn a_readers_writer_lock_keeps_the_laws() {
        // The laws are the rules that the checker assumes of every specification, such as that
        // `effect` agrees with `step`.
        let initial_values = ["null", "true", "2"];
        // Each sample has a process, an operation, its argument, and a list of responses.
        let samples = [
            (0, "read-acquire", "null", "[null,true,false]"),
            (1, "read-release", "null", "[null,false]"),
            (2, "write-acquire", "null", "[null,false]"),
            (3, "write-release", "null", "[null,false]"),
        ];
        let calls_after_unknown_response = 2;
        check_covering::<ReadersWriterLock>(
            &initial_values,
            &samples,
            calls_after_unknown_response,
        );
    }

    #[test]
    fn readers_share_the_lock_and_a_writer_does_not() {
        let is_right = |text: &str| is_valid::<ReadersWriterLock>("null", text);
        let readers = "0 read-acquire null -> null\n1 read-acquire null -> null";
        assert!(is_right(readers));
        assert!(!is_right(&format!(
            "{readers}\n2 write-acquire null -> null"
        )));
        assert!(is_right(&format!(
            "{readers}\n2 write-acquire null -> false"
        )));
        let writer = "0 write-acquire null -> null\n1 ";
        assert!(!is_right(&format!("{writer}read-acquire null -> null")));
        assert!(!is_right(&format!("{writer}write-acquire null -> null")));
        assert!(is_right(&format!("{writer}write-release null -> null")));
        // A reader may be refused because a writer is waiting.
        assert!(is_right(&format!(
            "{readers}\n2 read-acquire null -> false"
        )));
        assert!(!is_right("0 read-acquire null -> false"));
    }

    #[test]
    fn a_release_must_match_the_mode_of_an_acquire() {
        for text in [
            "0 write-release null -> null",
            "0 read-release null -> null",
            "0 read-acquire null -> null\n0 write-release null -> null",
            "0 write-acquire null -> null\n0 read-release null -> null",
            "0 write-acquire null -> null\n0 write-release null -> null\n0 write-release null -> null",
        ] {
            assert!(!is_valid::<ReadersWriterLock>("null", text), "{text}");
        }
        assert_errors::<ReadersWriterLock>(
            &["read-acquire null -> 1"],
            "read-acquire null -> 1: expected false, null or true, found 1",
        );
    }
}
