//! Short texts for operations and values.

pub use tribunal_checker::brief;
use tribunal_histories::{Operation, Outcome, Value, objects};

/// The maximum length of a long value or error.
const FULL_MAX: usize = 2_000;

/// An operation in a label: `write 3`, `read -> 1`, `cas 1 -> 2`.
pub fn label(operation: &Operation) -> String {
    let Operation { f, argument, .. } = operation;
    let asked = match argument {
        Value::List(pair) if f == "cas" && pair.len() == 2 => {
            format!("{f} {} -> {}", brief(&pair[0]), brief(&pair[1]))
        }
        Value::Null => f.clone(),
        argument => format!("{f} {}", brief(argument)),
    };
    match returned(operation) {
        Some(value) => format!("{asked} -> {}", brief(value)),
        None => asked,
    }
}

/// The result of an operation, if it is a query or its result differs from its argument.
pub fn returned(operation: &Operation) -> Option<&Value> {
    let Outcome::Ok(value) = &operation.outcome else {
        return None;
    };
    (objects::signature(&operation.f).is_query || *value != operation.argument).then_some(value)
}

pub fn full_text(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        other => truncate(&other.to_string()),
    }
}

pub fn truncate(text: &str) -> String {
    match text.char_indices().nth(FULL_MAX) {
        Some((at, _)) => format!("{}…", &text[..at]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(f: &str, argument: Value, outcome: Outcome) -> Operation {
        Operation {
            process: 0,
            f: f.to_owned(),
            key: None,
            argument,
            outcome,
            invoked: 0,
            completed: Some(1),
            node: None,
        }
    }

    #[test]
    fn a_label_shows_the_request_and_the_response() {
        let pair = Value::List(vec![1.into(), Value::Null]);
        for (f, argument, outcome, wanted) in [
            ("write", 3.into(), Outcome::Ok(3.into()), "write 3"),
            ("read", Value::Null, Outcome::Ok(1.into()), "read -> 1"),
            ("get", Value::Null, Outcome::Ok(Value::Null), "get -> nil"),
            ("read", Value::Null, Outcome::Info, "read"),
            ("cas", pair.clone(), Outcome::Fail, "cas 1 -> nil"),
            ("cas", pair.clone(), Outcome::Ok(pair), "cas 1 -> nil"),
            ("pop", Value::Null, Outcome::Ok(7.into()), "pop -> 7"),
        ] {
            assert_eq!(label(&operation(f, argument, outcome)), wanted);
        }
    }

    #[test]
    fn a_long_value_is_cut() {
        let long = Value::Text("é".repeat(100) + "end");
        assert_eq!(full_text(&long).chars().count(), 105);
        assert_eq!(
            truncate(&"é".repeat(2 * FULL_MAX)).chars().count(),
            FULL_MAX + 1
        );
    }
}
