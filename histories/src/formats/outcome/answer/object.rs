//! Takes apart a response that is an object, such as `{"ok":true,"value":7,"rev":3}`. The names of
//! its fields show which is the value (`value`), which are statuses (`ok`), and which are neither
//! (`rev`).

use std::collections::BTreeMap;

use crate::Value;
use crate::formats::fields::{Field, IgnoredFields};
use crate::formats::outcome::{
    Meaning, StatusField, StatusKind, Vocabulary, is_zero, retain_statuses,
};
use crate::synonyms::normalize;

/// Returns the value in a response such as `{"ok":true,"value":1}`; nil if the response has only an
/// outcome.
pub(in crate::formats::outcome) fn wrapped_value(answer: &Value, f: &str) -> Option<Value> {
    Some(WrappedAnswer::parse(answer.as_map()?, f)?.value)
}

/// The parts of a response that is an object.
#[derive(Default)]
pub(super) struct WrappedAnswer {
    /// The name of the field that holds the value, if there is one.
    pub(super) name: Option<String>,
    pub(super) value: Value,
    pub(super) statuses: Vec<StatusField>,
    pub(super) others: IgnoredFields,
}

impl WrappedAnswer {
    /// Parses an object, if the names of its fields show that it wraps a response. One struct may
    /// serve all operations, so only the fields about `f` count.
    pub(super) fn parse(fields: &BTreeMap<String, Value>, f: &str) -> Option<WrappedAnswer> {
        let mut wrapped = WrappedAnswer::default();
        for (name, value) in fields {
            let plain = normalize(name);
            let role = Field::named(name);
            // Rust writes a result as `{"Ok": value}` or `{"Some": value}`. In another spelling,
            // such as `ok`, a boolean is a status, and only other values are results.
            let has_rusts_spelling = matches!(&**name, "Ok" | "Some");
            let is_status = matches!(value, Value::Bool(_)) && !has_rusts_spelling;
            let is_result = matches!(&*plain, "ok" | "some") && !is_status && fields.len() == 1;
            let is_value = matches!(&*plain, "data" | "payload" | "body" | "content")
                || matches!(role, Some(Field::Value | Field::Input | Field::Result));
            let mut add_status =
                |kind, value| wrapped.statuses.push(StatusField::new(kind, name, value));
            match (role, value) {
                _ if is_result || is_value => {
                    // With two candidates, it is unclear which is the value.
                    if wrapped.name.is_some() {
                        return None;
                    }
                    (wrapped.name, wrapped.value) = (Some(name.clone()), value.clone());
                }
                (Some(Field::Status(kind)), _) => add_status(kind, value.clone()),
                // `type` gives the outcome, or the type of the value.
                (Some(Field::Type), Value::Text(word)) => {
                    match Vocabulary::default().classify(word) {
                        Meaning::Unknown => {}
                        // A type such as `none` says that there is no value. A status of 404 means
                        // the same.
                        Meaning::Nothing => add_status(StatusKind::Http, Value::Int(404)),
                        _ => add_status(StatusKind::Status, value.clone()),
                    }
                }
                _ => wrapped.others.push((name.clone(), value.clone())),
            }
        }

        let is_wrapped =
            wrapped.name.is_some() || !wrapped.statuses.is_empty() || fields.is_empty();
        wrapped.adapt_statuses(f);
        is_wrapped.then_some(wrapped)
    }

    /// Drops the statuses that do not apply to the operation `f`. For a delete or a `contains`, the
    /// status `found` is really the result, and may become the value.
    fn adapt_statuses(&mut self, f: &str) {
        let Some(found) = retain_statuses(&mut self.statuses, f) else {
            return;
        };
        // A value that is set says more than `"found":true`. But if nothing was found, any value is
        // only a placeholder.
        let is_better = is_zero(Some(&self.value)) || found.value == Value::Bool(false);
        if is_better && found.value != Value::Null {
            (self.name, self.value) = (Some(found.name), found.value);
        }
    }
}
