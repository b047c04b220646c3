//! A log: a list that only grows.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `append` | the entry | null, true, or the entry again; `[index, entry]` with its position, from 0 |
//! | `read` | null | the list of all entries; null for none |
//!
//! The initial value is null or a list. Jepsen's `kafka` workload completes a send with
//! `[index, entry]`. A bare index would be ambiguous, because the entry may be repeated there. For
//! transactions on many logs, use [`crate::transactions`].

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, list, natural, non_null, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};
use crate::heap_size;

/// The specification of a log; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub struct Log {
    pub(crate) initial: Vec<Value>,
}

/// A call to a log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LogCall {
    /// Appends an entry.
    Append(Value),
    /// Returns all entries.
    Read,
}

/// The response of a log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LogReturn {
    /// The entry was appended.
    Done,
    /// The entry was appended, at this index.
    At(u64),
    /// All entries.
    All(Vec<Value>),
}

impl Specification for Log {
    type State = Vec<Value>;
    type Call = LogCall;
    type Return = LogReturn;

    fn initial(&self) -> Vec<Value> {
        self.initial.clone()
    }

    fn advance(
        &self,
        mut after: Vec<Value>,
        call: &LogCall,
        returned: Option<&LogReturn>,
    ) -> Option<Vec<Value>> {
        use LogCall::{Append, Read};
        use LogReturn::{All, At, Done};
        let possible = match (call, returned) {
            (_, None) | (Append(_), Some(Done)) => true,
            (Append(_), Some(At(index))) => *index == after.len() as u64,
            (Read, Some(All(all))) => *all == after,
            (Append(_), Some(All(_))) | (Read, Some(Done | At(_))) => false,
        };
        if !possible {
            return None;
        }

        if let Append(entry) = call {
            after.push(entry.clone());
        }
        Some(after)
    }

    fn heap(&self, state: &Vec<Value>) -> usize {
        heap_size::values(state)
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(&self, call: &LogCall, returned: Option<&LogReturn>) -> Effect<Vec<Value>> {
        use LogCall::{Append, Read};
        use LogReturn::{All, At, Done};
        match (call, returned) {
            (Append(_), None | Some(Done)) => Effect::Total,
            // An append at index 0 needs the empty log, so both of its states are known.
            (Append(entry), Some(At(0))) => Effect::change(Vec::new(), vec![entry.clone()]),
            (Read, Some(All(all))) => Effect::Observe(Some(all.clone())),
            (Read, _) => Effect::Observe(None),
            (Append(_), Some(At(_) | All(_))) => Effect::Other,
        }
    }
}

impl Recorded for Log {
    const FUNCTIONS: &'static [&'static str] = objects::LOG;

    fn holding(initial: &Value) -> Result<Self, String> {
        let initial = list(initial)?.to_vec();
        Ok(Log { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<LogCall, String> {
        match asked.f {
            "append" => Ok(LogCall::Append(asked.argument.clone())),
            "read" => Ok(LogCall::Read),
            _ => Err(unknown_op(asked, Self::FUNCTIONS)),
        }
    }

    fn returned(&self, call: &LogCall, value: &Value) -> Parsed<LogReturn> {
        let LogCall::Append(entry) = call else {
            return Ok(Some(LogReturn::All(list(value)?.to_vec())));
        };
        Ok(Some(match value {
            Value::Null | Value::Bool(true) => LogReturn::Done,
            _ if value == entry => LogReturn::Done,
            Value::List(pair) if pair.len() == 2 && pair[1] == *entry => {
                LogReturn::At(natural(&pair[0], "an index from 0")?)
            }
            _ => {
                let expected = format!("null, true, {entry} or [index, {entry}]");
                return Err(format!("{expected}, found {value}"));
            }
        }))
    }

    /// Replaces `returned` if the history declares that null means an unknown response. Here, null
    /// already means that nothing was found, so it would be ambiguous and is refused.
    fn returned_or_unknown(&self, call: &LogCall, value: &Value) -> Parsed<LogReturn> {
        if matches!(call, LogCall::Read) {
            non_null(value)?;
        }
        self.returned(call, value)
    }

    fn show(&self, state: &Vec<Value>) -> Value {
        Value::List(state.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_log_keeps_the_laws() {
        check::<Log>(
            &["null", "[1,2]"],
            &[
                (0, "append", "1", "[null,1,[0,1],[2,1]]"),
                (0, "append", "[2]", "[true,[2],[1,[2]]]"),
                (0, "read", "null", "[null,[1],[1,2],[1,[2]]]"),
            ],
        );
    }

    #[test]
    fn entries_stay_where_they_are() {
        let appended = "0 append 7 -> [0,7]\n1 append 8 -> ";
        assert!(is_valid::<Log>("null", &format!("{appended}[1,8]")));
        assert!(!is_valid::<Log>("null", &format!("{appended}[0,8]")));
        let read = "0 append 7 -> 7\n0 append 8 -> null\n1 read null -> ";
        assert!(is_valid::<Log>("null", &format!("{read}[7,8]")));
        assert!(!is_valid::<Log>("null", &format!("{read}[8,7]")));
        assert!(!is_valid::<Log>("null", &format!("{read}[7]")));
    }

    #[test]
    fn malformed_log_operations_are_refused() {
        assert_errors::<Log>(
            &[
                "append 1 -> 2",
                "append 1 -> [-1,1]",
                "read null -> 1",
                "pop null",
            ],
            "
            append 1 -> 2: expected null, true, 1 or [index, 1], found 2
            append 1 -> [-1,1]: expected an index from 0, found -1
            read null -> 1: expected a list, found 1
            pop null: expected an operation (append, read), found \"pop\"",
        );
    }
}
