//! Parses recorded values for several specifications. Each error is a string that continues a
//! message after the word `expected`.

use tribunal_histories::Value;

use super::RawCall;

/// The result of parsing a recorded response: the value that the call returned, or `None` if the
/// response reveals nothing.
pub(super) type Parsed<R> = Result<Option<R>, String>;

pub(super) fn unknown_op(asked: RawCall<'_>, functions: &[&str]) -> String {
    let functions = functions.join(", ");
    format!("an operation ({functions}), found {:?}", asked.f)
}

/// Parses an element. It must not be null, because a response of null means that there was no
/// element.
pub(super) fn element(value: &Value) -> Result<Value, String> {
    match value {
        Value::Null => Err("an element, found null".to_owned()),
        _ => Ok(value.clone()),
    }
}

/// Refuses null. This is for a history that declares that null means an unknown value, and a call
/// for which null already means that nothing was found. The two meanings could not be told apart.
pub(super) fn non_null(value: &Value) -> Result<(), String> {
    match value {
        Value::Null => Err(
            "something other than null, which says that there was nothing, and not (`nil`) that \
             it is not known"
                .to_owned(),
        ),
        _ => Ok(()),
    }
}

/// Parses a list. Null is the empty list.
pub(super) fn list(value: &Value) -> Result<&[Value], String> {
    match value {
        Value::Null => Ok(&[]),
        Value::List(values) => Ok(values),
        _ => Err(format!("a list, found {value}")),
    }
}

/// Parses a list of two values. `what` describes it in errors.
pub(crate) fn pair<'a>(value: &'a Value, what: &str) -> Result<(&'a Value, &'a Value), String> {
    match value {
        Value::List(pair) if pair.len() == 2 => Ok((&pair[0], &pair[1])),
        _ => Err(format!("{what}, found {value}")),
    }
}

/// Parses the old and the new value of a cas.
pub(crate) fn old_and_new(argument: &Value) -> Result<(&Value, &Value), String> {
    pair(argument, "a cas value [old, new]")
}

pub(crate) fn as_int(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some(*number),
        _ => None,
    }
}

/// Parses an integer. `what` describes it in errors.
pub(super) fn integer(value: &Value, what: &str) -> Result<i64, String> {
    as_int(value).ok_or_else(|| format!("{what}, found {value}"))
}

/// Parses a non-negative integer. `what` describes it in errors.
pub(super) fn natural(value: &Value, what: &str) -> Result<u64, String> {
    u64::try_from(integer(value, what)?).map_err(|_| format!("{what}, found {value}"))
}

/// Checks the response of an operation without a result: null, true, or the repeated argument.
pub(crate) fn expect_done(value: &Value, asked: &Value) -> Result<(), String> {
    match value {
        Value::Null | Value::Bool(true) => Ok(()),
        _ if value == asked => Ok(()),
        _ if *asked == Value::Null => Err(format!("null or true, found {value}")),
        _ => Err(format!("null, true or {asked}, found {value}")),
    }
}

/// Like [`expect_done`], but false means that the operation failed. Returns `done` or `refused`.
pub(crate) fn done_or_refused<R>(
    value: &Value,
    asked: &Value,
    done: R,
    refused: R,
) -> Result<R, String> {
    if *value == Value::Bool(false) {
        return Ok(refused);
    }
    expect_done(value, asked).map_err(|expected| format!("false, {expected}"))?;
    Ok(done)
}

/// Converts a number to a value, which is a string of its digits if it needs more than 64 bits.
pub(super) fn int_value(number: i128) -> Value {
    i64::try_from(number).map_or_else(|_| Value::Text(number.to_string()), Value::Int)
}
