//! The model for `--spec log`: a list that only grows.
//!
//! `Recorded` parses the operations of a history into calls and responses, and `Specification`
//! tells the linearizability checker which responses are possible in a state.
//!
//! | operation | argument | response |
//! |---|---|---|
//! | `append` | the entry | null, true, or the entry again; or `[index, entry]`, with the entry's position from 0 |
//! | `read` | null | the list of all entries; null if the log is empty |
//!
//! The pair `[index, entry]` is the form in which Jepsen's `kafka` workload completes a send. A
//! bare index is not accepted, because a response may also repeat the entry: in `append 3 -> 3`,
//! the response could be either.
//!
//! The initial value is null or a list. For transactions on many logs, use
//! [`crate::transactions`].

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
    /// The entry was appended, and the response does not say where.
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

    /// Returns the log after the call, or `None` if this log cannot give the response `returned`.
    fn advance(
        &self,
        mut entries: Vec<Value>,
        call: &LogCall,
        returned: Option<&LogReturn>,
    ) -> Option<Vec<Value>> {
        use LogCall::{Append, Read};
        use LogReturn::{All, At, Done};
        let is_possible = match (call, returned) {
            // An unknown response (`None`) and a plain acknowledgement fit every log.
            (_, None) | (Append(_), Some(Done)) => true,
            (Append(_), Some(At(index))) => *index == entries.len() as u64,
            (Read, Some(All(seen))) => *seen == entries,
            // The response belongs to the other kind of call.
            (Append(_), Some(All(_))) | (Read, Some(Done | At(_))) => false,
        };
        if !is_possible {
            return None;
        }

        if let Append(entry) = call {
            entries.push(entry.clone());
        }
        Some(entries)
    }

    fn heap(&self, state: &Vec<Value>) -> usize {
        heap_size::values(state)
    }

    /// Summarises what `advance` does with this call in all states. The summary is only a hint,
    /// which speeds up the search for an order.
    fn effect(&self, call: &LogCall, returned: Option<&LogReturn>) -> Effect<Vec<Value>> {
        use LogCall::{Append, Read};
        use LogReturn::{All, At, Done};
        match (call, returned) {
            // Possible in every state.
            (Append(_), None | Some(Done)) => Effect::Total,
            // Possible only in the empty log, and leads to the log with only this entry.
            (Append(entry), Some(At(0))) => Effect::change(Vec::new(), vec![entry.clone()]),
            // Changes nothing, and is possible only in the log that it returned.
            (Read, Some(All(seen))) => Effect::Observe(Some(seen.clone())),
            // Changes nothing, and there is no single state to name.
            (Read, _) => Effect::Observe(None),
            // No hint. At a later index, the response does not reveal the earlier entries.
            (Append(_), Some(At(_) | All(_))) => Effect::Other,
        }
    }
}

impl Recorded for Log {
    const FUNCTIONS: &'static [&'static str] = objects::LOG;

    /// Creates a log that starts with the entries in `initial`.
    fn holding(initial: &Value) -> Result<Self, String> {
        let initial = list(initial)?.to_vec();
        Ok(Log { initial })
    }

    fn call(&self, invocation: RawCall<'_>) -> Result<LogCall, String> {
        match invocation.f {
            "append" => Ok(LogCall::Append(invocation.argument.clone())),
            "read" => Ok(LogCall::Read),
            _ => Err(unknown_op(invocation, Self::FUNCTIONS)),
        }
    }

    /// Parses the value of a successful completion, as in the module's table. The result is never
    /// `Ok(None)`, which would mean an unknown response. An error continues the word "expected".
    fn returned(&self, call: &LogCall, value: &Value) -> Parsed<LogReturn> {
        let entry = match call {
            LogCall::Read => return Ok(Some(LogReturn::All(list(value)?.to_vec()))),
            LogCall::Append(entry) => entry,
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

    /// Is called in place of `returned` if the history uses null for an unknown response (`--nil
    /// unknown`). A read of an empty log may return null too. The two meanings cannot be told
    /// apart, so a read that returned null is an error.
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
        // Tests the laws that every specification must obey, for example that `effect` agrees with
        // `advance`. The first list has initial values. Each row of the second has a process, an
        // operation, its argument, and a list of responses to try.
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
