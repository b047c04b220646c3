//! The notations in which a log may record responses, and the test whether one of them fits. A
//! notation fits if it decodes some response to a value that a client has written: base64 turns
//! `"Ymx1ZQ=="` into `"blue"`.
//!
//! Decoding has two steps. The `Notation` turns a response into a text, which may hold JSON. An
//! object then loses the fields that the server has added.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};

use crate::Value;
use crate::formats::fields::{OpRecord, is_cas};

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Notation {
    /// JSON within a string, or a line break at the end. This notation is tried first, so it is
    /// also chosen if only the second step is needed.
    Text,
    /// `b'blue'`
    PythonBytes,
    Base64,
    Hexadecimal,
    ByteList,
}

impl Notation {
    const ALL: [Notation; 5] = [
        Notation::Text,
        Notation::PythonBytes,
        Notation::Base64,
        Notation::Hexadecimal,
        Notation::ByteList,
    ];

    /// Names the notation for the user, who sees this response as an example.
    pub(super) fn describe(self, example: &Value) -> &'static str {
        if example.as_map().is_some() {
            return "objects with more fields";
        }
        match self {
            Notation::Text => "text",
            Notation::PythonBytes => "Python's bytes",
            Notation::Base64 => "base64",
            Notation::Hexadecimal => "hexadecimal digits",
            Notation::ByteList => "lists of bytes",
        }
    }

    /// Returns the bytes that a response stands for; `None` if it is not in this notation.
    fn bytes_of(self, answer: &Value) -> Option<Vec<u8>> {
        match self {
            Notation::Text => Some(answer.as_text()?.trim_end_matches(['\r', '\n']).into()),
            Notation::PythonBytes => Some(
                answer
                    .as_text()?
                    .strip_prefix("b'")?
                    .strip_suffix('\'')?
                    .into(),
            ),
            Notation::Base64 => {
                let digits = answer.as_text()?.trim_end_matches('=');
                BASE64_STANDARD_NO_PAD.decode(digits).ok()
            }
            Notation::Hexadecimal => {
                let text = answer.to_text();
                let digits = text.trim_start_matches("0x").trim_start_matches("\\x");
                let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
                digits.as_bytes().chunks(2).map(byte).collect()
            }
            Notation::ByteList => {
                // Node.js writes a buffer as `{"type":"Buffer","data":[…]}`.
                let bytes = answer.field("data").unwrap_or(answer).as_list()?.iter();
                bytes.map(|byte| byte.as_u64()?.try_into().ok()).collect()
            }
        }
    }
}

/// The values that clients wrote.
pub(super) struct WrittenValues<'a> {
    values: HashSet<&'a Value>,
    /// The fields of the written objects.
    fields: HashSet<&'a String>,
    /// True if all written values are integers.
    are_numbers: bool,
}

impl<'a> WrittenValues<'a> {
    pub(super) fn new(updates: impl Iterator<Item = &'a OpRecord>) -> Self {
        let values = updates.flat_map(|it| match &it.value {
            Some(Value::List(both)) if is_cas(&it.f) => &both[..],
            value => value.as_slice(),
        });
        let values: HashSet<&Value> = values.filter(|it| **it != Value::Null).collect();
        let objects = values.iter().filter_map(|it| it.as_map());
        WrittenValues {
            fields: objects.flat_map(|it| it.keys()).collect(),
            are_numbers: values.iter().all(|it| matches!(it, Value::Int(_))),
            values,
        }
    }

    pub(super) fn contains(&self, value: &Value) -> bool {
        self.values.contains(value)
    }

    /// Returns true if a response was written, or has a part that was.
    pub(super) fn contains_written(&self, answer: &Value) -> bool {
        let fields = answer.as_map().into_iter().flat_map(|it| it.values());
        let mut parts = fields.chain(answer.as_list().unwrap_or_default());
        self.values.contains(answer) || parts.any(|it| self.contains_written(it))
    }

    /// Returns the first notation for which some response is evidence.
    pub(super) fn find_notation(&self, answers: &[&Value]) -> Option<Notation> {
        let fits = |notation: &Notation| answers.iter().any(|it| self.is_evidence(it, *notation));
        Notation::ALL.into_iter().find(fits)
    }

    fn is_evidence(&self, answer: &Value, notation: Notation) -> bool {
        let decoded = self.decode(answer, notation);
        if self.are_numbers {
            // A number in quotes, such as `"7"`, is enough, even if no client wrote 7.
            if notation == Notation::Text && matches!(decoded, Value::Int(_)) {
                return answer.as_text().is_some();
            }
            // A plain number can be mistaken for hexadecimal digits: 31 decodes to 1.
            if answer.as_u64().is_some() {
                return false;
            }
        }
        self.contains_written(&decoded)
    }

    /// Returns a sample of the responses if they suggest an unknown notation. None of them is a
    /// written value. They suggest a notation if they differ from each other, or have another type
    /// than the written values. A single wrong value of the right type is more likely a violation.
    pub(super) fn find_in_unknown_notation<'b>(&self, answers: &[&'b Value]) -> Option<&'b Value> {
        let mut different: BTreeSet<&Value> = answers.iter().copied().collect();
        // An empty collection is a normal response, although no client writes it.
        different.remove(&Value::List(Vec::new()));
        let first = different.pop_first().filter(|_| !self.values.is_empty())?;

        let are_several = !different.is_empty();
        let has_same_type = |it: &&Value| discriminant(*it) == discriminant(first);
        (are_several || !self.values.iter().any(has_same_type)).then_some(first)
    }

    /// Converts a response, or its elements, to the notation of the writes.
    pub(super) fn decode(&self, answer: &Value, notation: Notation) -> Value {
        let text = notation
            .bytes_of(answer)
            .and_then(|bytes| String::from_utf8(bytes).ok());
        // An empty list would decode to an empty text. Keep it as a list.
        let text = text.filter(|_| answer.as_list() != Some(&[]));
        // Keep a text that was written as it is. Any other text may hold JSON.
        let decoded = match (text, answer) {
            (Some(text), _) if self.values.contains(&Value::from(&*text)) => Value::Text(text),
            (Some(text), _) => serde_json::from_str(&text).unwrap_or(Value::Text(text)),
            (None, Value::List(all)) => {
                Value::List(all.iter().map(|it| self.decode(it, notation)).collect())
            }
            (None, other) => other.clone(),
        };
        match decoded {
            // Drop the fields that the server added. Keep true flags: `deleted`, for one, may say
            // that there is no value.
            Value::Map(mut all) if !self.fields.is_empty() => {
                all.retain(|name, it| self.fields.contains(name) || *it == Value::Bool(true));
                Value::Map(all)
            }
            other => other,
        }
    }
}
