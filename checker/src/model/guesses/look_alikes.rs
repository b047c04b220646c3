//! Makes up strings for a model that checks the form of an id, such as a UUID or a ULID.
//!
//! A *look-alike* is a real id with other digits. It keeps its length and its letters, so most
//! forms accept it. The look-alikes of an id are its neighbours, so they also fit between ids that
//! must grow: `7f-a9` has `7f-a8`, `8f-a0`, `8f-a1` and so on.

use std::collections::BTreeSet;

use tribunal_histories::Value;

use super::gaps::{GAP_WIDTH, as_text};
use super::{KeyValues, PartSamples};

/// Returns the unseen look-alikes of the samples of a part, and of the key's strings that are as
/// long as a sample. They are in ascending order.
pub(super) fn look_alikes(values: &KeyValues, parts: &PartSamples<'_>) -> Vec<Value> {
    let samples = Vec::from_iter(parts.0.iter().copied().filter_map(as_text));
    let has_fitting_length =
        |text: &&str| samples.is_empty() || samples.iter().any(|it| it.len() == text.len());
    let of_key = values.from_server.iter().filter_map(as_text);

    let mut all = BTreeSet::new();
    for text in of_key
        .filter(has_fitting_length)
        .chain(samples.iter().copied())
    {
        let neighbours = (-GAP_WIDTH..=GAP_WIDTH).filter_map(|step| add_to_digits(text, step));
        all.extend(neighbours.map(Value::Text));
    }
    all.retain(|value| !values.all.contains(value));
    all.into_iter().collect()
}

/// Reads all digits of a string as one number, and adds to it. Returns `None` if the sum does not
/// fit into those digits.
fn add_to_digits(text: &str, amount: i64) -> Option<String> {
    let mut bytes = text.as_bytes().to_vec();
    let mut carry = amount;
    for digit in bytes.iter_mut().rev().filter(|it| it.is_ascii_digit()) {
        let sum = i64::from(*digit - b'0') + carry;
        *digit = b'0' + sum.rem_euclid(10) as u8;
        carry = sum.div_euclid(10);
    }

    if carry != 0 {
        return None;
    }
    String::from_utf8(bytes).ok()
}
