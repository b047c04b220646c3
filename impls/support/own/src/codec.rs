//! Converts a protocol's calls and responses to and from the format of histories and clients: the
//! name of the operation, and values.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Json};
use tribunal_histories::Value;
use tribunal_runtime::kinds::{kebab, variants};

/// The operation's name for a call whose type is not an enum.
const UNNAMED: &str = "ask";

/// Returns the name of a call's operation, and its value.
pub(crate) fn encode_call<C: Serialize + DeserializeOwned>(call: &C) -> (String, Value) {
    let is_enum = !variants::<C>().is_empty();
    // serde writes a unit variant as a string, and any other as an object with one field.
    match to_json(call) {
        Json::String(name) if is_enum => (kebab(&name), Value::Null),
        Json::Object(fields) if is_enum && fields.len() == 1 => {
            let (name, value) = fields.into_iter().next().unwrap_or_default();
            (kebab(&name), to_value(value))
        }
        other => (UNNAMED.to_owned(), to_value(other)),
    }
}

/// Parses the call with the operation `f` and this value.
///
/// # Errors
///
/// A description of the expected input.
pub(crate) fn decode_call<C: DeserializeOwned>(f: &str, value: &Value) -> Result<C, String> {
    let value = to_json(value);
    let names = variants::<C>();
    let read = match names.iter().find(|name| kebab(name) == f) {
        None if names.is_empty() && f == UNNAMED => serde_json::from_value(value),
        None => {
            return Err(format!(
                "one of {}, found {f:?}",
                call_names::<C>().join(", ")
            ));
        }
        Some(name) if value.is_null() => {
            let alone = serde_json::from_value(Json::String((*name).to_owned()));
            // If it is not a unit variant, it may contain an optional value.
            alone.or_else(|_| serde_json::from_value(variant_json(name, Json::Null)))
        }
        Some(name) => serde_json::from_value(variant_json(name, value)),
    };
    read.map_err(|why| format!("a value for {f:?}: {why}"))
}

fn variant_json(name: &str, value: Json) -> Json {
    Json::Object(Map::from_iter([(name.to_owned(), value)]))
}

pub(crate) fn call_names<C: DeserializeOwned>() -> Vec<String> {
    let names: Vec<String> = variants::<C>().iter().map(|name| kebab(name)).collect();
    match names.is_empty() {
        true => vec![UNNAMED.to_owned()],
        false => names,
    }
}

/// # Errors
///
/// A description of the expected input.
pub(crate) fn decode_answer<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    serde_json::from_value(to_json(value)).map_err(|why| format!("a response: {why}"))
}

/// # Panics
///
/// If the type cannot be written as JSON, such as a map whose keys are not texts.
pub(crate) fn to_json<T: Serialize>(value: &T) -> Json {
    serde_json::to_value(value).expect("what clients ask and hear can be written as JSON")
}

/// Converts JSON to a history's value. JSON that does not fit becomes text.
fn to_value(json: Json) -> Value {
    let text = json.to_string();
    serde_json::from_value(json).unwrap_or(Value::Text(text))
}

#[cfg(test)]
mod tests {
    use serde::{Deserialize, Serialize};

    use super::*;

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    enum Call {
        Read,
        Write(Option<i64>),
        CompareAndSet { from: i64, to: i64 },
    }

    #[test]
    fn a_call_is_decoded_from_its_name_and_value() {
        let calls = [
            (Call::Read, "read", "null"),
            (Call::Write(Some(3)), "write", "3"),
            (Call::Write(None), "write", "null"),
            (
                Call::CompareAndSet { from: 1, to: 2 },
                "compare-and-set",
                r#"{"from":1,"to":2}"#,
            ),
        ];
        for (call, f, value) in calls {
            let words = encode_call(&call);
            assert_eq!((words.0.as_str(), words.1.to_string().as_str()), (f, value));
            assert_eq!(super::decode_call::<Call>(f, &words.1), Ok(call));
        }
        assert!(
            decode_call::<Call>("erase", &Value::Null)
                .unwrap_err()
                .contains("read, write")
        );
        assert!(decode_call::<Call>("compare-and-set", &Value::Int(1)).is_err());
    }

    #[test]
    fn a_call_that_is_not_an_enum_has_one_name() {
        assert_eq!(encode_call(&7_u64), ("ask".to_owned(), Value::Int(7)));
        assert_eq!(decode_call::<u64>("ask", &Value::Int(7)), Ok(7));
        assert_eq!(call_names::<u64>(), ["ask"]);

        // The JSON of this struct looks like that of a variant.
        #[derive(Debug, PartialEq, Serialize, Deserialize)]
        struct Take {
            amount: u8,
        }
        let (f, value) = encode_call(&Take { amount: 2 });
        assert_eq!(decode_call(&f, &value), Ok(Take { amount: 2 }));
    }
}
