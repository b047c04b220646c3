//! Arithmetic on values that are numbers, including fractions and those beyond 64 bits.

use std::cmp::Ordering;

use tribunal_histories::Value;

pub(super) fn is_fraction(value: &Value) -> bool {
    value
        .as_wide_number()
        .is_some_and(|it| it.contains(['.', 'e']))
}

/// Adds `amount` to a value. Returns `None` if the value is not a finite number, or is an integer
/// beyond 128 bits.
pub(super) fn add(value: &Value, amount: i64) -> Option<Value> {
    if is_fraction(value) {
        return Some(Value::from_float(to_float(value)? + amount as f64));
    }
    let sum = to_whole(value)?.checked_add(amount.into())?;
    Value::number(&sum.to_string())
}

/// Returns the floating-point numbers that follow a value, in ascending order.
pub(super) fn fractions_above(value: &Value) -> impl Iterator<Item = Value> {
    let start = to_float(value).filter(|number| number.is_finite());
    let all = std::iter::successors(start, |number| Some(number.next_up()));
    all.skip(1).map(Value::from_float)
}

/// Orders numbers by size.
pub(super) fn compare(one: &Value, other: &Value) -> Ordering {
    let [left, right] = [one, other].map(|value| to_float(value).unwrap_or(f64::NAN));
    // Large whole numbers may round to the same floating-point number.
    left.total_cmp(&right)
        .then_with(|| to_whole(one).cmp(&to_whole(other)))
}

fn to_whole(value: &Value) -> Option<i128> {
    match value {
        Value::Int(number) => Some(i128::from(*number)),
        other => other.as_wide_number()?.parse().ok(),
    }
}

fn to_float(value: &Value) -> Option<f64> {
    match value {
        Value::Int(number) => Some(*number as f64),
        other => other.as_wide_number()?.parse().ok(),
    }
}
