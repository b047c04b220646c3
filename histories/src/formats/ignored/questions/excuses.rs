//! Lists the *excuses* that an ignored field may offer for a violation: the field is a time to
//! live, or says that its call had no effect, or may have had none. Each excuse becomes an
//! *answer*: a flag under which `verify` checks the file again.
//!
//! A `FieldProfile` has the field's values (`column`), and pairs each with its successful operation
//! (`cells`). A *query* returns a value that it found, and all other operations are *updates*. A
//! field `is_everywhere` if all operations have it.

use super::{FileFacts, VALUES_MAX};
use crate::formats::ambiguity::field_answer;
use crate::formats::ignored::CompletedOp;
use crate::formats::ignored::profile::FieldPattern::{self, Descriptive, Label, Unexplained};
use crate::formats::ignored::profile::FieldProfile;
use crate::formats::times::{RawTime, UNIT, parse_time};
use crate::objects::{KV, canonical_name};
use crate::{Answer, Kind, Value};

impl FieldProfile<'_> {
    /// Returns the excuses. `is_parameter` is the result of `looks_like_parameter`.
    pub(super) fn excuse_answers(&self, is_parameter: bool, file: &FileFacts) -> Vec<Answer> {
        let mut answers = Vec::new();
        if self.may_be_expiry(file) {
            answers.push(field_answer(self.column.name, "expiry"));
        }
        if self.may_excuse_calls(file) {
            let refusals = self.column.values.iter().filter(|value| is_no(value));
            answers.extend(refusals.map(|value| self.outcome_answer(&value.to_text(), Kind::Fail)));
            answers.extend(self.unknown_outcome_answers(is_parameter));
        }
        answers
    }

    /// Returns true if the field may be a time to live that explains some miss.
    fn may_be_expiry(&self, file: &FileFacts) -> bool {
        let is_number_on_update =
            |(op, it): (&CompletedOp, _)| !op.is_query && parse_time(it).is_some();
        !self.is_everywhere
            && !self.is_part_of_response()
            && file.has_misses
            && self.cells().any(is_number_on_update)
    }

    /// Returns true if the field may excuse a violation, by saying that its calls should not count.
    fn may_excuse_calls(&self, file: &FileFacts) -> bool {
        if !file.is_jepsens {
            return true;
        }
        // In Jepsen's format, a call that is `:ok` took effect, so nothing excuses a write. A word
        // can still excuse other calls: a read may ask for an old value, and a lock may be shared.
        let is_on_writes = self.is_on_updates && self.are_updates_writes();
        !is_on_writes && !self.has_digits()
    }

    /// Returns the answers `--outcome NAME:VALUE=info`, which say that the calls with this value
    /// may have had no effect.
    fn unknown_outcome_answers(&self, is_parameter: bool) -> Vec<Answer> {
        let values = &self.column.values;
        if self.is_quantity_of_writes(is_parameter) {
            return Vec::new();
        }

        // `*` stands for any value.
        let any_value = || self.outcome_answer("*", Kind::Info);
        if values.len() > VALUES_MAX {
            return vec![any_value()];
        }

        // The caller has already tried `fail` for a no.
        let each = values.iter().filter(|it| !is_no(it));
        let mut answers =
            Vec::from_iter(each.map(|it| self.outcome_answer(&it.to_text(), Kind::Info)));
        // A field of queries may have several values, such as `stale` and `cached`. Each may allow
        // an old state, so excusing only one would not be enough.
        if !self.is_on_updates && values.len() > 1 {
            answers.push(any_value());
        }
        answers
    }

    /// Returns true if only writes have the field, and it is a version or a limit. Neither says
    /// that a write was refused.
    fn is_quantity_of_writes(&self, is_parameter: bool) -> bool {
        let is_small_number = self.column.all(|it| matches!(it, Value::Int(1..100)));
        // A *switch* has only yes and no.
        let is_quantity = is_small_number || (is_parameter && !self.is_switch());
        !self.is_on_queries && is_quantity && self.are_updates_writes()
    }

    /// Returns true if all updates with this field are transactions, or those of a key-value store.
    fn are_updates_writes(&self) -> bool {
        let is_write = |f: &str| f == "txn" || canonical_name(KV, f).is_some();
        let mut ops = self.cells().map(|(op, _)| op);
        ops.all(|op| op.is_query || is_write(&op.invocation.f))
    }

    /// Returns true if the field has a harmless pattern, but still looks like a parameter that
    /// changes some operations:
    ///
    /// | field | parameter? |
    /// |---|---|
    /// | `"peek":true` on all reads | yes, a flag |
    /// | `"keep_for":9` on all writes | yes, a limit |
    /// | a growing `"rank"` on all enqueues | yes, perhaps a priority |
    /// | a growing `"seq":17` on all writes | no |
    /// | a growing `"until":1700000009` on all writes | yes, perhaps a deadline |
    pub(super) fn looks_like_parameter(&self, pattern: FieldPattern) -> bool {
        if !self.is_flag() && !self.is_limit() {
            return false;
        }
        match pattern {
            Label => true,
            Descriptive if self.is_part_of_response() => false,
            // A number that grows on writes is usually a counter or a clock.
            Descriptive if self.are_updates_writes() => self.cells().all(is_deadline),
            Descriptive => true,
            Unexplained => false,
        }
    }

    /// Returns true if the field is always true, and only queries or only updates have it.
    fn is_flag(&self) -> bool {
        let is_true = |it: &Value| *it == Value::Bool(true);
        self.is_on_updates != self.is_on_queries && self.column.all(is_true)
    }

    /// Returns true if the field is a number other than 0, which no query has.
    fn is_limit(&self) -> bool {
        if self.is_on_queries {
            return false;
        }
        // Any number may be on all operations of a log without queries. So that needs a further
        // sign: a unit of time in the name.
        if self.is_everywhere && !self.column.has_unit() {
            return false;
        }
        self.column
            .all(|it| parse_time(it).is_some_and(|number| number != 0))
    }
}

/// Returns true if a value may be a point in time after the start of its operation.
fn is_deadline((op, value): (&CompletedOp, &Value)) -> bool {
    /// Any recent time since 1970 is above this, even in seconds.
    const SINCE_1970_MIN: RawTime = 100_000_000;

    let Some(time) = parse_time(value) else {
        return false;
    };
    // `parse_time` returns the number multiplied by `UNIT`.
    let number = time / UNIT;
    // The number and the start may have different units, such as seconds and nanoseconds. So any
    // time since 1970 counts too.
    number > op.start || number > SINCE_1970_MIN
}

/// Returns true for `false` and 0, which may say that a call was refused.
fn is_no(value: &Value) -> bool {
    matches!(value, Value::Bool(false) | Value::Int(0))
}
