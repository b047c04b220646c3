//! Decodes responses that an imported log records in another notation than the written values. A
//! client may log the write of `"blue"`, and a read of `"Ymx1ZQ=="` as the server sent it. Every
//! read would then be a false violation. The import calls `decode_answers` once all outcomes are
//! known.
//!
//! A single read that returns a value as it was written shows that the notation is the same.
//! Nothing is decoded then, because that could hide a wrong value.
//!
//! The known notations are JSON within a string, a line break at the end, Python's `b'blue'`,
//! base64, hexadecimal digits, lists of bytes, and objects to which the server has added fields. If
//! none fits, the log may use an unknown notation, and an invalid verdict may then become unknown.

use std::collections::{BTreeSet, HashSet};
use std::mem::discriminant;

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine};

use super::is_count;
use crate::formats::ambiguity::abbreviate;
use crate::formats::fields::RecordPart::End;
use crate::formats::fields::{OpRecord, is_cas, is_transaction};
use crate::objects::{CAS_REGISTER, canonical_name, is_query};
use crate::{History, Kind, Question, Value};

/// A function that extracts the bytes from a response.
type Decoder = fn(&Value) -> Option<Vec<u8>>;

/// Each notation with its name for the user. Objects with added fields need no entry, because
/// `WrittenValues::decode` trims them under any notation.
const NOTATIONS: [(&str, Decoder); 5] = [
    ("text", |it| {
        Some(it.as_text()?.trim_end_matches(['\r', '\n']).into())
    }),
    ("Python's bytes", |it| {
        Some(it.as_text()?.strip_prefix("b'")?.strip_suffix('\'')?.into())
    }),
    ("base64", |it| {
        let digits = it.as_text()?.trim_end_matches('=');
        BASE64_STANDARD_NO_PAD.decode(digits).ok()
    }),
    ("hexadecimal digits", |it| {
        let text = it.to_text();
        let digits = text.trim_start_matches("0x").trim_start_matches("\\x");
        let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
        digits.as_bytes().chunks(2).map(byte).collect()
    }),
    ("lists of bytes", |it| {
        // Node.js writes a buffer as `{"type":"Buffer","data":[…]}`.
        let bytes = it.field("data").unwrap_or(it).as_list()?.iter();
        bytes.map(|byte| byte.as_u64()?.try_into().ok()).collect()
    }),
];

/// The values that clients wrote.
struct WrittenValues<'a> {
    values: HashSet<&'a Value>,
    /// The fields of the written objects.
    fields: HashSet<&'a String>,
    /// True if all written values are integers.
    are_numbers: bool,
}

impl<'a> WrittenValues<'a> {
    fn new(updates: impl Iterator<Item = &'a OpRecord>) -> Self {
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

    /// Returns true if a response is evidence for a notation, because it decodes to a written
    /// value.
    fn fits(&self, answer: &Value, (name, decoder): (&str, Decoder)) -> bool {
        match self.decode(answer, decoder) {
            // If only numbers were written, a response such as `"7"` is enough, even if no client
            // wrote 7.
            Value::Int(_) if name == "text" && self.are_numbers => answer.as_text().is_some(),
            decoded => {
                // A number can be mistaken for hexadecimal digits: 31 decodes to 1. So a number
                // that decodes to a written number shows nothing.
                let are_both_numbers = self.are_numbers && answer.as_u64().is_some();
                self.contains_written(&decoded) && !are_both_numbers
            }
        }
    }

    /// Returns a sample of the responses if they suggest an unknown notation. None of them is a
    /// written value. They suggest a notation if they differ from each other, or have another type
    /// than the written values. A single wrong value of the right type is more likely a violation.
    fn find_in_unknown_notation<'b>(&self, answers: &[&'b Value]) -> Option<&'b Value> {
        let mut different: BTreeSet<&Value> = answers.iter().copied().collect();
        // An empty collection is a normal response, although no client writes it.
        different.remove(&Value::List(Vec::new()));
        let first = different.pop_first().filter(|_| !self.values.is_empty())?;

        let are_several = !different.is_empty();
        let has_same_type = |it: &&Value| discriminant(*it) == discriminant(first);
        (are_several || !self.values.iter().any(has_same_type)).then_some(first)
    }

    /// Returns true if a response was written, or has a part that was.
    fn contains_written(&self, answer: &Value) -> bool {
        let fields = answer.as_map().into_iter().flat_map(|it| it.values());
        let mut parts = fields.chain(answer.as_list().unwrap_or_default());
        self.values.contains(answer) || parts.any(|it| self.contains_written(it))
    }

    /// Converts a response, or its elements, to the notation of the writes.
    fn decode(&self, answer: &Value, decoder: Decoder) -> Value {
        let text = decoder(answer).and_then(|bytes| String::from_utf8(bytes).ok());
        // An empty list would decode to an empty text. Keep it as a list.
        let text = text.filter(|_| answer.as_list() != Some(&[]));
        // Keep a text that was written as it is. Any other text may hold JSON.
        let decoded = match (text, answer) {
            (Some(text), _) if self.values.contains(&Value::from(&*text)) => Value::Text(text),
            (Some(text), _) => serde_json::from_str(&text).unwrap_or(Value::Text(text)),
            (None, Value::List(all)) => {
                Value::List(all.iter().map(|it| self.decode(it, decoder)).collect())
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

/// Returns true if a record holds a client's request for a change. A completion (`End`) holds no
/// request.
pub(super) fn is_update(record: &&OpRecord) -> bool {
    record.part != End && !record.is_nemesis() && !is_query(&record.f)
}

/// Returns true if some read returned a value as it was written, so that no response needs to be
/// decoded.
pub fn has_written_answer(records: &[OpRecord]) -> bool {
    let written = WrittenValues::new(records.iter().filter(is_update));
    records
        .iter()
        .filter_map(returned_value)
        .any(|answer| written.contains_written(answer))
}

/// Decodes the responses if none is a written value. `is_jepsens` is true for a history in Jepsen's
/// format.
///
/// 1. Do nothing for workloads whose responses cannot be compared with single written values.
/// 2. Do nothing if some response was written as it is.
/// 3. If a known notation fits, decode all responses, and warn the user.
/// 4. Otherwise the notation may be an unknown one, so make an invalid verdict unknown. Jepsen's
///    format is exempt, because Jepsen's own checkers compare values as they are.
pub fn decode_answers(records: &mut [OpRecord], is_jepsens: bool, history: &mut History) {
    let updates = || records.iter().filter(is_update);
    let is_called = |it: &OpRecord, f: &str| it.f.eq_ignore_ascii_case(f);
    let has_update = |names: &[&str]| updates().any(|it| names.iter().any(|f| is_called(it, f)));

    // Step 1. The responses of transactions repeat their steps, so none is ever a written value.
    let has_steps = |it: &OpRecord| it.value.as_ref().is_some_and(is_transaction);
    if updates().next().is_none() || has_update(&["transfer", "txn"]) || updates().any(has_steps) {
        return;
    }
    // In Jepsen's format, decode only registers, whose client may record the text that its store
    // returned. The other workloads may be Maelstrom's. There, a node that returns "1" for the
    // message 1 has a bug, which decoding would hide.
    if is_jepsens && !are_register_updates(updates()) {
        return;
    }

    let written = WrittenValues::new(updates());
    let answers: Vec<&Value> = records.iter().filter_map(returned_value).collect();
    // Step 2. A read of `[5]` contains the written 5, and usually is the read of a set. But if a
    // register is written, and every read has exactly one element, the lists are more likely the
    // rows of an SQL query. Rows do not count as written, and are not decoded. They go to step 4.
    let is_row = |it: &&Value| matches!(it.as_list(), Some([_])) && !written.values.contains(it);
    let are_rows =
        has_update(&["write", "set", "update"]) && answers.len() > 1 && answers.iter().all(is_row);
    if !are_rows && answers.iter().any(|it| written.contains_written(it)) {
        return;
    }

    // Sums and concatenations need not have been written, so they suggest no unknown notation.
    let is_derived = has_update(&["add", "append", "add-and-get", "get-and-add"])
        || updates().any(|it| is_count(&it.f));
    // Steps 3 and 4.
    let fits = |notation: &_| !are_rows && answers.iter().any(|it| written.fits(it, *notation));
    if let Some((name, decoder)) = NOTATIONS.into_iter().find(fits) {
        let (first, decode) = (answers[0], |answer| written.decode(answer, decoder));
        let (before, after) = (abbreviate(first), abbreviate(&decode(first)));
        let name = first.as_map().map_or(name, |_| "objects with more fields");
        history.warnings.push(format!(
            "values were read as {name}, so {before} counts as {after} (to prevent this, use --as-written)"
        ));
        let decoded: Vec<Value> = answers.into_iter().map(decode).collect();
        let reads = records.iter_mut().filter(|it| returned_value(it).is_some());
        for (read, answer) in reads.zip(decoded) {
            *read.result_mut() = Some(answer);
        }
    } else if !is_derived
        && !is_jepsens
        && let Some(sample) = written.find_in_unknown_notation(&answers)
    {
        let topic = format!(
            "whether responses such as {} are in another notation, since no read returned a value that \
             was written; decode them first, or compare them as they are with --as-written",
            abbreviate(sample)
        );
        // A `Question` is a doubt about how to read the file. This one has no flags that could be
        // tried to settle it. So it turns an invalid verdict into an unknown one, with this text as
        // the reason.
        let doubts_valid_verdict = false;
        history.ask(Question::without_answers(topic, doubts_valid_verdict));
    }
}

/// Returns true if all updates are those of a register. Looks each name up once, because a history
/// has millions of updates and a few names.
fn are_register_updates<'a>(updates: impl Iterator<Item = &'a OpRecord>) -> bool {
    let mut names = BTreeSet::new();
    names.extend(updates.map(|update| update.f.as_str()));
    let is_of_register = |f| canonical_name(CAS_REGISTER, f).is_some();
    names.into_iter().all(is_of_register)
}

/// The value that a read or a swap returned, unless it is nil.
pub fn returned_value(record: &OpRecord) -> Option<&Value> {
    let is_read = record.kind == Some(Kind::Ok) && (is_query(&record.f) || record.f == "swap");
    record.result().filter(|it| is_read && **it != Value::Null)
}
