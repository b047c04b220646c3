//! Answers in another notation than the values that were written, such as base64.
//!
//! A single read that returns a value as it was written shows that the notation is the same.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};

use super::is_count;
use crate::formats::fields::RecordPart::{End, Whole};
use crate::formats::fields::{OpRecord, is_cas};
use crate::objects::is_query;
use crate::{History, Kind, OpenQuestion, Value};

/// Finds the bytes in an answer.
type Decoder = fn(&Value) -> Option<Vec<u8>>;

const NOTATIONS: [(&str, Decoder); 5] = [
    ("text", |it| {
        Some(it.as_text()?.trim_end_matches(['\r', '\n']).into())
    }),
    ("Python's bytes", |it| {
        Some(it.as_text()?.strip_prefix("b'")?.strip_suffix('\'')?.into())
    }),
    ("base64", |it| {
        BASE64_STANDARD_NO_PAD
            .decode(it.as_text()?.trim_end_matches('='))
            .ok()
    }),
    ("hexadecimal digits", |it| {
        let digits = it.to_text();
        let pairs = digits
            .trim_start_matches("0x")
            .trim_start_matches("\\x")
            .as_bytes()
            .chunks(2);
        pairs
            .map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok())
            .collect()
    }),
    ("lists of bytes", |it| {
        let bytes = it.field("data").unwrap_or(it).as_list()?.iter();
        bytes.map(|byte| byte.as_u64()?.try_into().ok()).collect()
    }),
];

/// The values that clients wrote.
struct WrittenValues<'a> {
    values: HashSet<&'a Value>,
    /// The fields of those that are objects.
    fields: HashSet<&'a String>,
    are_numbers: bool,
}

impl WrittenValues<'_> {
    /// Whether an answer was written, or has a part that was.
    fn explain(&self, answer: &Value) -> bool {
        let fields = answer.as_map().into_iter().flat_map(|it| it.values());
        let mut parts = fields.chain(answer.as_list().unwrap_or_default());
        self.values.contains(answer) || parts.any(|it| self.explain(it))
    }

    /// An answer, or its elements, in the notation of the writes.
    fn decode(&self, answer: &Value, decoder: Decoder) -> Value {
        let text = decoder(answer).and_then(|bytes| String::from_utf8(bytes).ok());
        let text = text.filter(|_| answer.as_list() != Some(&[]));
        let decoded = match (text, answer) {
            (Some(text), _) if self.values.contains(&Value::from(&*text)) => Value::Text(text),
            (Some(text), _) => serde_json::from_str(&text).unwrap_or(Value::Text(text)),
            (None, Value::List(all)) => {
                Value::List(all.iter().map(|it| self.decode(it, decoder)).collect())
            }
            (None, other) => other.clone(),
        };
        match decoded {
            // The server added the others, but a flag such as `deleted` may say that there is no value.
            Value::Map(mut all) if !self.fields.is_empty() => {
                all.retain(|name, it| self.fields.contains(name) || *it == Value::Bool(true));
                Value::Map(all)
            }
            other => other,
        }
    }
}

/// Decodes the answers if none is a written value. Asks if no notation explains them.
pub fn decode_answers(records: &mut [OpRecord], history: &mut History) {
    let updates = records
        .iter()
        .filter(|it| it.part != End && !it.is_nemesis() && !is_query(&it.f));
    let values = updates.clone().flat_map(|it| match &it.value {
        Some(Value::List(both)) if is_cas(&it.f) => &both[..],
        value => value.as_slice(),
    });
    let values: HashSet<&Value> = values.filter(|it| **it != Value::Null).collect();
    let written = WrittenValues {
        fields: values
            .iter()
            .filter_map(|it| it.as_map())
            .flat_map(|it| it.keys())
            .collect(),
        are_numbers: values.iter().all(|it| matches!(it, Value::Int(_))),
        values,
    };
    let is_answered =
        |it: &OpRecord| it.kind == Some(Kind::Ok) && (is_query(&it.f) || it.f == "swap");
    let answers = records.iter().enumerate().filter(|(_, it)| is_answered(it));
    let answers = answers.filter_map(|(at, it)| Some((at, it.result()?)));
    let answers: Vec<(usize, &Value)> = answers.filter(|(_, it)| **it != Value::Null).collect();
    let has = |names: &[&str]| {
        updates
            .clone()
            .any(|it| names.iter().any(|f| it.f.eq_ignore_ascii_case(f)))
    };
    // One element each may be the rows of a query, and not a set.
    let is_row =
        |it: &Value| it.as_list().is_some_and(|all| all.len() == 1) && !written.values.contains(it);
    let are_rows = has(&["write", "set", "update"])
        && answers.len() > 1
        && answers.iter().all(|it| is_row(it.1));
    if updates.clone().next().is_none()
        || has(&["transfer", "txn"])
        || answers.iter().any(|it| written.explain(it.1)) && !are_rows
    {
        return;
    }
    // Sums and concatenations need not have been written.
    let is_derived = has(&["add", "append", "add-and-get", "get-and-add"])
        || updates.clone().any(|it| is_count(&it.f));
    let fits = |(name, decoder): &&(&str, Decoder)| {
        answers
            .iter()
            .any(|(_, answer)| match written.decode(answer, *decoder) {
                Value::Int(_) if *name == "text" && written.are_numbers => {
                    answer.as_text().is_some()
                }
                // Any number has digits.
                decoded => {
                    written.explain(&decoded) && (!written.are_numbers || answer.as_u64().is_none())
                }
            })
    };
    if let Some((name, decoder)) = NOTATIONS.iter().find(fits).filter(|_| !are_rows) {
        let decode = |(at, answer): &(usize, &Value)| (*at, written.decode(answer, *decoder));
        let decoded: Vec<(usize, Value)> = answers.iter().map(decode).collect();
        let (before, after) = (truncate(answers[0].1), truncate(&decoded[0].1));
        let name = answers[0]
            .1
            .as_map()
            .map_or(*name, |_| "objects with more fields");
        history.warnings.push(format!(
            "values were read as {name}, so {before} counts as {after} (to prevent this, use --as-written)"
        ));
        for (at, answer) in decoded {
            match &mut records[at] {
                record if record.part == Whole => record.answer = Some(answer),
                record => record.value = Some(answer),
            }
        }
        return;
    }
    let different: BTreeSet<&Value> = answers
        .iter()
        .map(|it| it.1)
        .filter(|it| it.as_list() != Some(&[]))
        .collect();
    let is_alike = |answer: &Value| {
        written
            .values
            .iter()
            .any(|it| discriminant(*it) == discriminant(answer))
    };
    if let Some(first) = different
        .first()
        .filter(|_| !is_derived && !written.values.is_empty())
        && (different.len() > 1 || !is_alike(first))
    {
        let topic = format!(
            "whether answers such as {} are in another notation, since no read returned a value that \
             was written; if they are, decode them first",
            truncate(first)
        );
        let question = OpenQuestion::new(topic, ["--as-written"]);
        history.questions.push(question.limited_to(false, true));
    }
}

fn truncate(value: &Value) -> String {
    crate::formats::ambiguity::truncate(&value.to_string()).to_owned()
}
