//! Examines what the record that ends a call says about its outcome. A *status* is a field such as
//! `ok`, `status` or `error`, in the record or inside its response. These records have no `type`,
//! and have an end time, which is not shown:
//!
//! | record | `success_flags` | `has_response` | `seems_successful` | `is_silent` |
//! |---|---|---|---|---|
//! | `{"op":"put"}` | | no | yes | yes |
//! | `{"op":"put","ok":true}` | `ok` | no | yes | no |
//! | `{"op":"put","status":200}` | | no | yes | no |
//! | `{"op":"put","error":"timeout"}` | | no | no | no |
//! | `{"op":"cas","status":200}` | | no | yes | yes |
//! | `{"op":"cas","result":true}` | | yes | yes | no |

use crate::formats::fields::{Field, OpRecord, RecordPart, is_cas};
use crate::formats::outcome::answer::wrapped_value;
use crate::formats::outcome::{Meaning, StatusField, StatusKind, Vocabulary, is_nothing};
use crate::formats::pairs::PairedRecords;
use crate::{Kind, Value};

/// The end of a call.
pub(super) struct CallEnd<'a> {
    /// The name of the operation, which may come from the record of its beginning.
    pub(super) f: &'a str,
    record: &'a OpRecord,
}

impl<'a> CallEnd<'a> {
    /// Returns `None` unless the record at this position ends a client's call that may have
    /// succeeded.
    pub(super) fn at(pairs: &'a PairedRecords, at: usize) -> Option<CallEnd<'a>> {
        let record = &pairs.records[at];
        let may_be_ok = matches!(record.kind, None | Some(Kind::Ok));
        if !may_be_ok || record.part == RecordPart::Begin || record.is_nemesis() {
            return None;
        }
        let f = &pairs.records[pairs.begins[at].unwrap_or(at)].f;
        Some(CallEnd { f, record })
    }

    /// Returns the kind, the name and the value of each status field, in the record or inside its
    /// response.
    pub(super) fn statuses(&self) -> impl Iterator<Item = (StatusKind, &'a str, &'a Value)> {
        let of_record = self.record.extras().statuses.iter();
        let of_record = of_record.map(|it| (it.kind, it.name.as_str(), &it.value));
        let answer = self
            .record
            .result()
            .and_then(Value::as_map)
            .into_iter()
            .flatten();
        of_record.chain(
            answer.filter_map(|(name, value)| match Field::named(name)? {
                Field::Status(kind) => Some((kind, name.as_str(), value)),
                _ => None,
            }),
        )
    }

    /// Returns the boolean fields that say whether the call took effect.
    pub(super) fn success_flags(&self) -> impl Iterator<Item = (&'a str, bool)> {
        self.statuses().filter_map(|status| match status {
            (StatusKind::Ok, name, Value::Bool(is_true)) => Some((name, *is_true)),
            _ => None,
        })
    }

    /// Returns true if no field gives the outcome. An empty field, such as `"error":null`, gives
    /// none. For a cas, nor does a status such as 200, which is the same whether it has swapped or
    /// not.
    pub(super) fn is_silent(&self, vocabulary: &mut Vocabulary) -> bool {
        if is_cas(self.f) {
            return !self.has_response()
                && self.success_flags().next().is_none()
                && self.seems_successful(vocabulary);
        }

        let is_set =
            |value: &Value| *value != Value::Null && !value.as_text().is_some_and(is_nothing);
        self.record.kind.is_none() && !self.statuses().any(|(.., value)| is_set(value))
    }

    /// Returns true if the call returned more than its arguments and its status.
    pub(super) fn has_response(&self) -> bool {
        let Some(answer) = self.record.result() else {
            return false;
        };
        let inner = wrapped_value(answer, self.f);
        // A list only repeats the arguments of a cas.
        !matches!(
            inner.as_ref().unwrap_or(answer),
            Value::Null | Value::List(_)
        )
    }

    /// Returns true if the call has ended, and no status reports a failure or a doubt. The field
    /// `found` does not count, because it is about the key, and not about the call.
    pub(super) fn seems_successful(&self, vocabulary: &mut Vocabulary) -> bool {
        let statuses = self
            .statuses()
            .filter(|(kind, ..)| *kind != StatusKind::Found);
        let statuses =
            statuses.map(|(kind, name, value)| StatusField::new(kind, name, value.clone()));
        let meaning = vocabulary.combine(&Vec::from_iter(statuses), self.record.place);
        let has_ended = self.record.part == RecordPart::End || self.record.end.is_some();
        has_ended && matches!(meaning, Ok(Meaning::Nothing | Meaning::Outcome(Kind::Ok)))
    }
}
