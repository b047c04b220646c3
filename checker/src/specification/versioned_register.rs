//! The sequential specification of a register that counts its writes, like a key in etcd. Each
//! successful write and cas raises the version by 1. At first the version is 0 and the value null,
//! unless the history's header gives another `[version, value]`.
//!
//! A call may have several forms of response:
//!
//! | operation | argument | response | meaning |
//! |---|---|---|---|
//! | `read` | ignored | `[4, x]` | the register holds `x` at version 4 |
//! | | | `[null, x]` | it holds `x`, at an unknown version |
//! | | | null | it has its initial state |
//! | `write` | `x` or `[null, x]` | `[5, x]` | `x` was written as version 5 |
//! | `cas` by version | `[4, x]` | `[5, x]` or `5` | the version was 4, and `x` was written as version 5 |
//! | `cas` by value | `[null, [old, x]]` | `[5, [old, x]]` or `5` | the value was `old`, and `x` was written as version 5 |
//! | either `cas` | | false | the condition did not hold |
//! | `write`, either `cas` | | null, true, or the argument | success, without the new version |
//!
//! The argument `[null, x]` of a write means the value `x`. So to write the list `[null, 5]`
//! itself, pass `[null, [null, 5]]`.
//!
//! The forms with null are those of the workload `register` in Jepsen's test of etcd. Versions,
//! with 0 for a missing key, are part of etcd's API. Its revisions are different: they count the
//! writes of all keys.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, natural, pair, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};
use crate::heap_size;

/// The specification of a register that counts its writes; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub struct VersionedRegister {
    initial: VersionedValue,
}

/// The state of a versioned register.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VersionedValue {
    /// The number of writes.
    pub version: u64,
    /// The last written value.
    pub value: Value,
}

/// A call to a versioned register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum VersionedCall {
    /// Returns the value.
    Read,
    /// Writes a value.
    Write(Value),
    /// Writes `to` if the register has this version.
    CasVersion {
        /// The expected version.
        version: u64,
        /// The new value.
        to: Value,
    },
    /// Writes `to` if the register holds `from`.
    CasValue {
        /// The expected value.
        from: Value,
        /// The new value.
        to: Value,
    },
}

/// The response of a versioned register.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum VersionedReturn {
    /// A write or a cas took effect.
    Done,
    /// A write or a cas took effect, with this new version.
    At(u64),
    /// The result of a read.
    Seen {
        /// The version, if it was returned.
        version: Option<u64>,
        /// The value.
        value: Value,
    },
    /// The condition of a cas did not hold, so it changed nothing.
    Mismatch,
}

impl VersionedValue {
    pub(crate) fn new(version: u64, value: &Value) -> Self {
        let value = value.clone();
        VersionedValue { version, value }
    }
}

impl VersionedCall {
    /// Returns the state that the call writes, or `None` if it writes nothing: it is a read, or a
    /// cas whose condition does not hold.
    fn written_state(&self, state: &VersionedValue) -> Option<VersionedValue> {
        let (holds, value) = match self {
            VersionedCall::Read => return None,
            VersionedCall::Write(value) => (true, value),
            VersionedCall::CasVersion { version, to } => (*version == state.version, to),
            VersionedCall::CasValue { from, to } => (*from == state.value, to),
        };
        holds.then(|| VersionedValue::new(state.version + 1, value))
    }
}

impl Specification for VersionedRegister {
    type State = VersionedValue;
    type Call = VersionedCall;
    type Return = VersionedReturn;

    fn initial(&self) -> VersionedValue {
        self.initial.clone()
    }

    fn step(
        &self,
        state: &VersionedValue,
        call: &VersionedCall,
        returned: Option<&VersionedReturn>,
    ) -> Option<VersionedValue> {
        use VersionedCall::{CasValue, CasVersion, Read, Write};
        use VersionedReturn::{At, Done, Mismatch, Seen};
        let written = call.written_state(state);
        match (call, returned) {
            // The response is unknown, so it contradicts no state.
            (_, None) => Some(written.unwrap_or_else(|| state.clone())),
            (Read, Some(Seen { version, value })) => {
                let same = version.is_none_or(|version| version == state.version);
                (same && *value == state.value).then(|| state.clone())
            }
            (_, Some(Done)) => written,
            (_, Some(At(version))) => written.filter(|written| written.version == *version),
            (CasVersion { .. } | CasValue { .. }, Some(Mismatch)) => {
                written.is_none().then(|| state.clone())
            }
            // The response does not belong to this kind of call.
            (Read | Write(_), Some(Mismatch))
            | (Write(_) | CasVersion { .. } | CasValue { .. }, Some(Seen { .. })) => None,
        }
    }

    fn heap(&self, state: &VersionedValue) -> usize {
        heap_size::value(&state.value)
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(
        &self,
        call: &VersionedCall,
        returned: Option<&VersionedReturn>,
    ) -> Effect<VersionedValue> {
        use VersionedCall::{CasValue, CasVersion, Read, Write};
        use VersionedReturn::{At, Done, Mismatch, Seen};
        match (call, returned) {
            (Read, Some(Seen { version, value })) => {
                Effect::Observe(version.map(|version| VersionedValue::new(version, value)))
            }
            (Read, _) | (CasVersion { .. } | CasValue { .. }, Some(Mismatch)) => {
                Effect::Observe(None)
            }
            // A call with an unknown response is always possible, because a cas that does not match
            // just changes nothing.
            (_, None) | (Write(_), Some(Done)) => Effect::Total,
            // The new version and the old value identify the state before the cas exactly.
            (CasValue { from, to }, Some(At(version @ 1..))) => Effect::change(
                VersionedValue::new(version - 1, from),
                VersionedValue::new(*version, to),
            ),
            (Write(_), Some(At(_) | Seen { .. } | Mismatch))
            | (CasVersion { .. } | CasValue { .. }, Some(_)) => Effect::Other,
        }
    }
}

impl Recorded for VersionedRegister {
    const FUNCTIONS: &'static [&'static str] = objects::CAS_REGISTER;

    fn holding(initial: &Value) -> Result<Self, String> {
        let initial = match initial {
            Value::Null => VersionedValue::default(),
            _ => {
                let (version, value) = pair(initial, "null or [version, value] at first")?;
                VersionedValue::new(natural(version, "a version from 0")?, value)
            }
        };
        Ok(VersionedRegister { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<VersionedCall, String> {
        match asked.f {
            "read" => Ok(VersionedCall::Read),
            "write" => Ok(VersionedCall::Write(match asked.argument {
                Value::List(pair) if pair.len() == 2 && pair[0] == Value::Null => pair[1].clone(),
                value => value.clone(),
            })),
            "cas" => {
                let expected = "a cas value [expected version, new] or [null, [old, new]]";
                let (version, to) = pair(asked.argument, expected)?;
                if *version == Value::Null {
                    let (from, to) = pair(to, "[old, new] after null")?;
                    return Ok(VersionedCall::CasValue {
                        from: from.clone(),
                        to: to.clone(),
                    });
                }
                Ok(VersionedCall::CasVersion {
                    version: natural(version, "an expected version from 0, or null")?,
                    to: to.clone(),
                })
            }
            _ => Err(unknown_op(asked, Self::FUNCTIONS)),
        }
    }

    fn returned(&self, call: &VersionedCall, value: &Value) -> Parsed<VersionedReturn> {
        use VersionedCall::{CasValue, CasVersion, Read, Write};
        Ok(Some(match call {
            Read => self.parse_read(value)?,
            Write(written) => parse_write(value, written, None)?,
            CasVersion { .. } | CasValue { .. } if *value == Value::Bool(false) => {
                VersionedReturn::Mismatch
            }
            CasVersion { version, to } => parse_write(value, to, Some(*version))?,
            CasValue { from, to } => {
                let both = Value::List(vec![from.clone(), to.clone()]);
                parse_write(value, &both, None)?
            }
        }))
    }

    /// Returns the response that a cas stands for if the history records it as failed.
    fn refused(&self, call: &VersionedCall) -> Option<VersionedReturn> {
        let is_cas = !matches!(call, VersionedCall::Read | VersionedCall::Write(_));
        is_cas.then_some(VersionedReturn::Mismatch)
    }

    /// Replaces `returned` if the history declares that a read of null means an unknown value.
    fn returned_or_unknown(&self, call: &VersionedCall, value: &Value) -> Parsed<VersionedReturn> {
        // The response may be `[version, value]` or a bare value.
        let seen = match value {
            Value::List(pair) if pair.len() == 2 => &pair[1],
            _ => value,
        };
        match (call, seen) {
            (VersionedCall::Read, Value::Null) => Ok(None),
            _ => self.returned(call, value),
        }
    }

    fn show(&self, state: &VersionedValue) -> Value {
        let version = i64::try_from(state.version).unwrap_or(i64::MAX);
        Value::List(vec![version.into(), state.value.clone()])
    }
}

impl VersionedRegister {
    /// Parses the response of a read.
    fn parse_read(&self, value: &Value) -> Result<VersionedReturn, String> {
        // Null means that the register was not written during the history, so it still has its
        // initial state.
        if *value == Value::Null {
            let VersionedValue { version, value } = self.initial.clone();
            let version = Some(version);
            return Ok(VersionedReturn::Seen { version, value });
        }
        let (version, value) = pair(value, "null or [version, value]")?;
        let version = match version {
            Value::Null => None,
            _ => Some(natural(version, "a version from 0, or null")?),
        };
        Ok(VersionedReturn::Seen {
            version,
            value: value.clone(),
        })
    }
}

/// Parses the response of a successful write or cas.
///
/// `payload` is the argument without its version: the new value, or `[old, new]` for a cas by
/// value. `cas_version` is the version that a cas by version expected.
fn parse_write(
    response: &Value,
    payload: &Value,
    cas_version: Option<u64>,
) -> Result<VersionedReturn, String> {
    let parse_version = |number: &Value| natural(number, "a version from 0");
    Ok(match response {
        Value::Null | Value::Bool(true) => VersionedReturn::Done,
        _ if response == payload && cas_version.is_none() => VersionedReturn::Done,
        Value::List(pair) if pair.len() == 2 && pair[1] == *payload => match &pair[0] {
            Value::Null => VersionedReturn::Done,
            // The response only repeats the argument, so this is not the new version.
            found if cas_version == Some(parse_version(found)?) => VersionedReturn::Done,
            found => VersionedReturn::At(parse_version(found)?),
        },
        // A bare number is the new version, unless it could be a wrong repetition of the argument.
        // So `write 1 -> 2` is refused.
        Value::Int(_) if cas_version.is_some() || !matches!(payload, Value::Int(_)) => {
            VersionedReturn::At(parse_version(response)?)
        }
        _ => {
            let expected = format!("null, true or [version, {payload}]");
            return Err(format!("{expected}, found {response}"));
        }
    })
}

#[doc(hidden)] // former names
pub use self::VersionedValue as Versioned;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, cannot_hold, check, is_valid};

    #[test]
    fn a_versioned_register_keeps_the_laws() {
        check::<VersionedRegister>(
            &["null", "[3,7]"],
            &[
                (0, "read", "null", "[null,[0,null],[1,1],[null,2],[4,2]]"),
                (0, "write", "1", "[null,1,[1,1],[null,1],[4,1]]"),
                (0, "write", "[null,2]", "[true,[2,2]]"),
                (0, "cas", "[1,2]", "[null,2,[1,2],[2,2],false]"),
                (0, "cas", "[3,1]", "[true,4,5]"),
                (
                    0,
                    "cas",
                    "[null,[1,2]]",
                    "[null,[1,2],[2,[1,2]],[0,[1,2]],false]",
                ),
                (0, "cas", "[null,[2,2]]", "[[3,[2,2]]]"),
            ],
        );
    }

    #[test]
    fn versions_count_writes() {
        let written = "0 write 5 -> [1,5]\n1 write 6 -> ";
        assert!(is_valid::<VersionedRegister>(
            "null",
            &format!("{written}[2,6]")
        ));
        assert!(!is_valid::<VersionedRegister>(
            "null",
            &format!("{written}[3,6]")
        ));
        let lost = "
            0 invoke write 5
            1 invoke write 6
            0 ok write [1,5]
            1 ok write ";
        assert!(is_valid::<VersionedRegister>(
            "null",
            &format!("{lost}[2,6]")
        ));
        assert!(!is_valid::<VersionedRegister>(
            "null",
            &format!("{lost}[1,6]")
        ));
    }

    #[test]
    fn a_cas_finds_its_version_or_value() {
        let cas = "0 write 5 -> null\n1 cas [1,6] -> 2\n1 read null -> ";
        assert!(is_valid::<VersionedRegister>(
            "null",
            &format!("{cas}[2,6]")
        ));
        assert!(!is_valid::<VersionedRegister>(
            "null",
            &format!("{cas}[1,5]")
        ));
        assert!(!is_valid::<VersionedRegister>("null", "1 cas [1,6] -> 2"));
        assert!(is_valid::<VersionedRegister>(
            "[4,5]",
            "1 cas [null,[5,6]] -> [5,[5,6]]"
        ));
        assert!(!is_valid::<VersionedRegister>(
            "[4,5]",
            "1 cas [null,[6,5]] -> null"
        ));
        let failed = "1 invoke cas [4,6]\n1 fail cas [4,6]";
        assert!(is_valid::<VersionedRegister>("[3,5]", failed));
        assert!(!is_valid::<VersionedRegister>("[4,5]", failed));
    }

    #[test]
    fn malformed_versioned_register_operations_are_refused() {
        assert_eq!(
            cannot_hold::<VersionedRegister>("7"),
            "null or [version, value] at first, found 7"
        );
        assert_errors::<VersionedRegister>(
            &[
                "read null -> 3",
                "read null -> [\"x\",3]",
                "write 1 -> 2",
                "cas 1",
                "cas [null,1]",
                "cas [-1,1]",
                "cas [1,2] -> \"x\"",
            ],
            "
            read null -> 3: expected null or [version, value], found 3
            read null -> [\"x\",3]: expected a version from 0, or null, found \"x\"
            write 1 -> 2: expected null, true or [version, 1], found 2
            cas 1: expected a cas value [expected version, new] or [null, [old, new]], found 1
            cas [null,1]: expected [old, new] after null, found 1
            cas [-1,1]: expected an expected version from 0, or null, found -1
            cas [1,2] -> \"x\": expected null, true or [version, 2], found \"x\"",
        );
    }
}
