//! Describes where two long values differ. If they were simply cut to fit a sentence, they might
//! look the same.

use std::collections::BTreeMap;

use tribunal_histories::Value;

use super::describe::value_text;

const ELEMENTS_NAMED: usize = 3;

/// The number of characters of a string that are shown before its first difference.
const CONTEXT: usize = 10;

/// A difference between two values. The size comes first, so that sorting finds the closest of
/// several values.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Difference {
    size: usize,
    /// The words that follow "a value that" in a sentence, such as `lacks 3`.
    pub(super) words: String,
}

pub(super) fn between(actual: &Value, expected: &Value) -> Option<Difference> {
    compare(actual, expected, "")
}

fn compare(actual: &Value, expected: &Value, path: &str) -> Option<Difference> {
    match (actual, expected) {
        _ if actual == expected => None,
        (Value::List(actual), Value::List(expected)) => compare_lists(actual, expected, path),
        (Value::Map(actual), Value::Map(expected)) => compare_maps(actual, expected, path),
        (Value::Text(actual), Value::Text(expected)) => {
            let common = actual
                .chars()
                .zip(expected.chars())
                .take_while(|(one, other)| one == other);
            let skipped = common.count().saturating_sub(CONTEXT);
            let mark = if skipped > 0 { "…" } else { "" };
            let rest =
                |text: &str| Value::Text(mark.chars().chain(text.chars().skip(skipped)).collect());
            Some(replacement(&rest(actual), &rest(expected), path))
        }
        _ => Some(replacement(actual, expected, path)),
    }
}

fn replacement(actual: &Value, expected: &Value, path: &str) -> Difference {
    let words = format!(
        "has {} instead of {}{}",
        value_text(actual),
        value_text(expected),
        at(path)
    );
    Difference { size: 1, words }
}

fn at(path: &str) -> String {
    match path {
        "" => String::new(),
        _ => format!(" at {path}"),
    }
}

fn compare_maps(
    actual: &BTreeMap<String, Value>,
    expected: &BTreeMap<String, Value>,
    path: &str,
) -> Option<Difference> {
    // Report missing or extra fields first. Otherwise, both maps have the same names.
    let names =
        |fields: &BTreeMap<String, Value>| Vec::from_iter(fields.keys().cloned().map(Value::Text));
    if let Some(difference) = compare_lists(&names(actual), &names(expected), path) {
        return Some(difference);
    }

    let fields = actual.iter().zip(expected.values());
    let differences =
        fields.filter_map(|((name, one), other)| compare(one, other, &format!("{path}[{name:?}]")));
    // Describe the first differing field, but count the size of all.
    differences.reduce(|first, next| Difference {
        size: first.size + next.size,
        ..first
    })
}

fn compare_lists(actual: &[Value], expected: &[Value], path: &str) -> Option<Difference> {
    let (missing, extra) = (subtract(expected, actual), subtract(actual, expected));
    let size = missing.len() + extra.len();

    // If only the order or a single element differs, describe the first position that differs.
    let mut unequal = actual
        .iter()
        .zip(expected)
        .enumerate()
        .filter(|(_, (one, other))| one != other);
    if size == 0 || actual.len() == expected.len() && unequal.clone().count() == 1 {
        let (place, (one, other)) = unequal.next()?;
        return compare(one, other, &format!("{path}[{place}]"));
    }

    let clauses = [("lacks", missing), ("has an extra", extra)].into_iter();
    let clauses = clauses
        .filter(|(_, all)| !all.is_empty())
        .map(|(verb, all)| format!("{verb} {}", list(&all)));
    Some(Difference {
        size,
        words: Vec::from_iter(clauses).join(", and ") + &at(path),
    })
}

/// Returns the multiset difference: each element of `others` removes one copy from `elements`.
fn subtract<'a>(elements: &'a [Value], others: &[Value]) -> Vec<&'a Value> {
    let mut counts: BTreeMap<&Value, usize> = BTreeMap::new();
    for other in others {
        *counts.entry(other).or_default() += 1;
    }

    let mut left = Vec::new();
    for element in elements {
        match counts.get_mut(element) {
            Some(count @ 1..) => *count -= 1,
            _ => left.push(element),
        }
    }
    left
}

fn list(elements: &[&Value]) -> String {
    let named = Vec::from_iter(
        elements
            .iter()
            .take(ELEMENTS_NAMED)
            .map(|it| value_text(it)),
    )
    .join(", ");
    match elements.len().saturating_sub(ELEMENTS_NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_differing_part_is_named() {
        for (actual, expected, words) in [
            ("[1,2]", "[1,2,3]", "lacks 3"),
            ("[1,1,9]", "[1,2]", "lacks 2, and has an extra 1, 9"),
            ("[1,3,2]", "[1,2,3]", "has 3 instead of 2 at [1]"),
            (
                r#"[{"a":1,"b":[]}]"#,
                r#"[{"a":1,"b":[4]}]"#,
                r#"lacks 4 at [0]["b"]"#,
            ),
            (r#"{"a":1}"#, r#"{"a":1,"b":2}"#, r#"lacks "b""#),
            (
                r#""abc0123456789x""#,
                r#""abc0123456789y""#,
                r#"has "…0123456789x" instead of "…0123456789y""#,
            ),
        ] {
            let [actual, expected] = [actual, expected].map(|it| serde_json::from_str(it).unwrap());
            assert_eq!(between(&actual, &expected).unwrap().words, words);
        }
    }
}
