//! A *status field* of an imported log: a field that says something about how an operation ended,
//! such as `"ok":true` or `"http_status":503`. The field's name gives its `StatusKind`, and also
//! shows which operations it applies to.

use serde::Deserialize;

use super::is_nothing;
use crate::formats::fields::is_cas;
use crate::synonyms::normalize;
use crate::{Value, objects};

/// The kind of a status field. The variants are named after the lists in `words.txt`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StatusKind {
    /// A word for the outcome.
    Status,
    /// A flag that the operation took effect.
    Ok,
    /// A flag that the operation failed.
    Fail,
    /// A flag that the outcome is unknown, such as `timed_out`.
    Info,
    /// A field such as `timeout`. If it is `true`, time ran out. A number is only the call's time
    /// limit, and says nothing about the outcome.
    Limit,
    Http,
    Grpc,
    /// The five characters of an SQLSTATE.
    SqlState,
    /// A code for which zero means success, such as `exit_code` or `error_code`.
    Zero,
    /// The error, if there was one.
    Error,
    /// A flag that the key or the element was found.
    Found,
    /// A flag that the request had been executed before, and the response only repeats the result.
    Replayed,
}

/// A field that says something about how an operation ended.
#[derive(Clone, Debug)]
pub struct StatusField {
    pub kind: StatusKind,
    pub name: String,
    pub value: Value,
}

impl StatusField {
    pub fn new(kind: StatusKind, name: &str, value: Value) -> Self {
        let name = name.to_owned();
        StatusField { kind, name, value }
    }

    pub fn error(&self) -> Option<String> {
        let is_error = self.kind == StatusKind::Error && self.value != Value::Null;
        let text = is_error.then(|| self.value.to_text());
        text.filter(|text| !is_nothing(text))
    }

    /// Returns true for `"swapped":true`, and for its counterparts on a lock, `acquired` and
    /// `granted`.
    pub fn says_swapped(&self) -> bool {
        self.kind == StatusKind::Ok
            && self.value == Value::Bool(true)
            && is_specific_to_operations(&self.name)
    }

    /// Returns whether the response was replayed, if the field says so.
    pub fn replayed(&self) -> Option<bool> {
        let is_no = matches!(self.value, Value::Bool(false) | Value::Null | Value::Int(0));
        (self.kind == StatusKind::Replayed).then_some(!is_no)
    }
}

/// Keeps only the status fields that apply to the operation `f`.
///
/// A field such as `found` is a status only for a read, and is removed for any other operation. For
/// a delete or a set's `contains`, it is really the response, so it is returned.
pub fn retain_statuses(statuses: &mut Vec<StatusField>, f: &str) -> Option<StatusField> {
    statuses.retain(|status| is_about(&status.name, f));
    let is_found = |status: &StatusField| status.kind == StatusKind::Found;
    if !statuses.iter().any(is_found) || objects::is_query(f) {
        return None;
    }

    let is_answer = matches!(objects::canonical_name(objects::SET, f), Some("contains"))
        || objects::canonical_name(objects::KV, f) == Some("delete");
    let found = statuses.extract_if(.., |it| is_found(it)).last();
    found.filter(|_| is_answer)
}

/// Returns true if only some operations set a field of this name, as with `swapped`.
pub(in crate::formats::outcome) fn is_specific_to_operations(field: &str) -> bool {
    // Any other field applies to every operation, even to one without a name.
    !is_about(field, "")
}

/// Returns true if a status field applies to the operation `f`. A Go program logs one struct for
/// all operations, so every write may have `"swapped":false`. That must not make the write fail.
fn is_about(field: &str, f: &str) -> bool {
    match &*normalize(field) {
        "swapped" => is_cas(f),
        "acquired" | "granted" => {
            let f = normalize(f);
            !f.contains("unlock") && (f.contains("lock") || f.contains("acquire"))
        }
        _ => true,
    }
}
