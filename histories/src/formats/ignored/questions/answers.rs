//! Lists the meanings of one ignored field that may change a verdict. Each meaning becomes an
//! *answer*: a set of flags under which `verify` checks the file again.
//!
//! | the field may be | answer | tried if the verdict is |
//! |---|---|---|
//! | a part of the key | `--field NAME=key` | either |
//! | the amount of an increment | `--field NAME=amount` | either |
//! | the real response | `--field NAME=result` | either |
//! | the value that a write expects | `--field NAME=condition` | either |
//! | a condition that did not hold | `--outcome NAME:VALUE=fail` | valid |
//! | a time to live | `--field NAME=expiry` | invalid |
//! | a sign that the call had no effect, or may have had none | `--outcome NAME:VALUE=fail` or `=info` | invalid |
//!
//! The last four fit almost any field, so they are tried only for a suspect one. A field is mostly
//! suspect if its pattern is `Unexplained`. A `Label` has one value for all operations of a name. A
//! `Descriptive` field behaves like an id, a clock, or a property of the client or the key.
//!
//! A `FieldProfile` has the field's values (`column`), and pairs each with its successful operation
//! (`cells`). A *query* returns a value that it found, and a *miss* is a query that found nothing.
//! All other operations are *updates*. In the name of a field, as in `delete.answer`, "answer"
//! means the system's response.

use std::collections::BTreeSet;

use super::{FileFacts, OpenField, VALUES_MAX};
use crate::formats::ambiguity::field_answer;
use crate::formats::fields::{Field, micro_name};
use crate::formats::ignored::profile::FieldPattern::{self, Label, Unexplained};
use crate::formats::ignored::profile::FieldProfile;
use crate::formats::ignored::{CompletedOp, Verdict};
use crate::formats::outcome::{is_count, is_zero, may_be_results};
use crate::{Answer, Choice, Kind, Value};

impl<'a> FieldProfile<'a> {
    /// Returns the field with the answers that may change this verdict, or `None` if there are
    /// none.
    pub(super) fn open_field(&self, verdict: Verdict, file: &FileFacts) -> Option<OpenField<'a>> {
        let answers = match verdict {
            Verdict::Valid => self.answers_if_valid(file),
            Verdict::Invalid => self.answers_if_invalid(file),
        };
        if answers.is_empty() {
            return None;
        }
        let column = self.column;
        Some(OpenField { column, answers })
    }

    /// Returns the meanings that may reveal a violation.
    fn answers_if_valid(&self, file: &FileFacts) -> Vec<Answer> {
        // A part of the response, such as `answer.version`, is no condition of its call. So it
        // counts as a label even if only one operation has it.
        let pattern = if self.is_part_of_response() && self.is_constant_per_name() {
            Label
        } else {
            self.pattern()
        };

        let mut answers = self.answers_about_data(pattern, Verdict::Valid, file);
        if pattern == Unexplained && self.may_be_condition(file) {
            answers.extend(self.condition_answer(Verdict::Valid, file));
            answers.extend(self.unmet_condition_answers());
        }
        answers
    }

    /// Returns the meanings that may explain a violation.
    fn answers_if_invalid(&self, file: &FileFacts) -> Vec<Answer> {
        let pattern = self.pattern();
        let is_parameter = self.looks_like_parameter(pattern);

        let mut answers = self.answers_about_data(pattern, Verdict::Invalid, file);
        if pattern == Unexplained || is_parameter || self.may_be_response_of_updates() {
            answers.extend(self.condition_answer(Verdict::Invalid, file));
            answers.extend(self.excuse_answers(is_parameter, file));
        }
        answers
    }

    /// Returns the answers for the first three rows of the table.
    fn answers_about_data(
        &self,
        pattern: FieldPattern,
        verdict: Verdict,
        file: &FileFacts,
    ) -> Vec<Answer> {
        let field = |meaning| field_answer(self.column.name, meaning);
        let mut answers = Vec::new();
        if self.may_be_key(pattern, verdict, file) {
            answers.push(field("key"));
        }
        if self.may_be_amount(pattern) {
            answers.push(field("amount"));
        }
        if self.may_be_response_of_updates() || self.may_be_response_of_reads(file) {
            answers.push(field("result"));
        }
        answers
    }

    /// Returns true if the field may have forbidden an update.
    fn may_be_condition(&self, file: &FileFacts) -> bool {
        if !file.is_jepsens {
            return self.is_on_updates;
        }
        // Jepsen's tests add their own bookkeeping to calls. There, a condition must look like a
        // version: only some updates have it, and it has digits.
        let is_on_some_updates = self.is_on_updates && !self.is_on_queries && !self.is_everywhere;
        is_on_some_updates && self.has_digits()
    }

    /// Returns true if some value has digits, which suggest a node, an id, a version or a time.
    /// Otherwise the field only holds words or booleans.
    pub(super) fn has_digits(&self) -> bool {
        let mut values = self.column.values.iter();
        values.any(|value| value.to_text().contains(char::is_numeric))
    }

    /// Returns one answer for each value of the field, which says that updates with this value have
    /// failed. If the field is a condition that did not hold, such an update should have had no
    /// effect. Treating it as failed reveals the bug, because a read of its value then becomes a
    /// violation.
    fn unmet_condition_answers(&self) -> Vec<Answer> {
        let updates = self.cells().filter(|(op, _)| !op.is_query);
        let values: BTreeSet<&Value> = updates.map(|(_, value)| value).collect();
        let mut values: Vec<String> = values.iter().map(|value| value.to_text()).collect();
        if values.len() > VALUES_MAX && !self.is_on_queries {
            // `*` stands for any value. It would also fail the queries, if they had the field.
            values = vec!["*".to_owned()];
        }

        let tried = values.iter().take(VALUES_MAX);
        tried
            .map(|it| self.outcome_answer(it, Kind::Fail))
            .collect()
    }

    /// Returns true if the field is a part of the system's response. The import names these fields
    /// like `answer.version`, or `delete.answer` for the whole response of a delete.
    pub(super) fn is_part_of_response(&self) -> bool {
        self.column.name.contains("answer")
    }

    /// Returns true if the field may be the amount of a counter's operation that has none, or only
    /// 1 or -1.
    fn may_be_amount(&self, pattern: FieldPattern) -> bool {
        let lacks_amount = |(op, _): (&CompletedOp, _)| {
            let value = op.invocation.value.as_ref().unwrap_or(&Value::Null);
            // A counter's operations include `add-and-get` and `get-and-add`.
            let is_sum = is_count(&op.invocation.f) || op.invocation.f.contains("-and-");
            is_sum && matches!(value, Value::Null | Value::Int(-1 | 1))
        };
        // A label with several values differs by operation, such as 1 for `incr` and -1 for `decr`.
        let varies = pattern == Unexplained || (pattern == Label && self.column.values.len() > 1);
        (varies || !self.is_everywhere)
            && self.column.all(|it| matches!(it, Value::Int(_)))
            && self.cells().any(lacks_amount)
    }

    /// Returns true if the field holds responses of deletes or additions that the import took for
    /// mere acknowledgements, but that may be results, such as 201 for an increment.
    fn may_be_response_of_updates(&self) -> bool {
        let f = self.column.name.strip_suffix(".answer");
        f.is_some_and(|f| may_be_results(f, self.column.values.iter().copied()))
    }

    /// Returns true if the field may be the real response of reads. It holds written values, and
    /// either it is named like a response, or the reads' own response is never set.
    fn may_be_response_of_reads(&self, file: &FileFacts) -> bool {
        let role = Field::named(self.column.name);
        let of_reads = || self.cells().filter(|(op, _)| op.is_query);
        let may_be_response = matches!(role, Some(Field::Result | Field::Value | Field::Content))
            || of_reads().all(|(op, _)| is_zero(op.completion.result()) && !op.is_miss());
        may_be_response
            && of_reads()
                .any(|(op, it)| file.written.contains(it) && op.completion.result() != Some(it))
    }

    /// Returns the answer for a field of writes that holds written values. In a request, it may be
    /// the value that the write expects, which makes the write a cas. As the response, it may be
    /// the value that the write has replaced, which makes the write a swap.
    fn condition_answer(&self, verdict: Verdict, file: &FileFacts) -> Option<Answer> {
        let (first_op, _) = self.cells().next()?;
        let (column, f) = (self.column, &first_op.invocation.f);
        let is_write = micro_name(f) == Some("w");
        if self.is_on_queries || !is_write {
            return None;
        }

        let holds_values = column.all(|it| file.written.contains(it));
        let is_whole_response = column.name.ends_with(".answer");
        if is_whole_response {
            let names_in_file = file.meanings.words_for(f).into_iter();
            return holds_values.then(|| {
                names_in_file
                    .map(|it| Choice::operation(it, "swap"))
                    .collect()
            });
        }

        // The field may also hold versions. `is_reused` is true if two writes of one key have
        // succeeded with the same value in it. If that is the version that they expect, one should
        // have failed.
        let may_be_broken = verdict == Verdict::Valid && self.is_reused();
        (holds_values || may_be_broken).then(|| field_answer(column.name, "condition"))
    }

    /// Returns the answer `--outcome NAME:VALUE=KIND`, which gives the calls with this value an
    /// outcome.
    pub(super) fn outcome_answer(&self, value: &str, kind: Kind) -> Answer {
        Choice::Outcome(format!("{}:{value}", self.column.name), kind).into()
    }
}
