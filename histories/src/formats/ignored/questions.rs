//! Questions about ignored fields that may change the verdict. Such a field may be a part of the
//! key, an amount, a condition, an expiry, or a sign that the call never happened.
//!
//! An `Answer` is a reply that the user can give to a question. In the name of a field, as in
//! `delete.answer`, "answer" means the response of the system instead.
//!
//! Each meaning gives a way to read the file, which can then be checked. If all ways give the same
//! verdict, the field does not matter.

use std::collections::{BTreeSet, HashSet};

use super::FieldPattern::{self, Descriptive, Label, Unexplained};
use super::options::{OptionContext, OptionField};
use super::{Column, CompletedOp, FieldProfile, columns, completed_ops, count_by_name, gather};
use crate::formats::ambiguity::{field_answer, fields_answer};
use crate::formats::fields::{Field, RecordSet, micro_name};
use crate::formats::outcome::{ALL_FIELDS, Meanings, is_count, is_zero, may_be_results};
use crate::formats::pairs::PairedRecords;
use crate::formats::times::{UNIT, parse_time};
use crate::objects::{KV, canonical_name};
use crate::{Answer, Choice, History, Kind, Question, Value};

/// The maximum number of fields that are described or joined to a key. `VALUES_MAX` limits the
/// values of a field that are tried one by one.
const FIELDS_MAX: usize = 16;
pub(super) const VALUES_MAX: usize = 8;

/// The maximum number of harmless fields that a suggested command line names. More would not fit on
/// a line.
const NAMED_MAX: usize = 2;

/// Facts about the operations of a file, which limit the meanings of its fields.
struct FileFacts<'a> {
    written: HashSet<&'a Value>,
    has_keys: bool,
    /// True if some read found nothing.
    has_misses: bool,
    /// True if the file is in Jepsen's terms, where `:ok` says that a call took effect.
    is_jepsens: bool,
    meanings: &'a Meanings,
}

/// A field that may change the verdict.
struct OpenField<'a> {
    column: &'a Column<'a>,
    /// The answer for each meaning that is tried.
    answers: Vec<Answer>,
}

fn is_no(value: &Value) -> bool {
    matches!(value, Value::Bool(false) | Value::Int(0))
}

impl<'a> FieldProfile<'a> {
    /// Returns the meanings that may change this verdict; `None` if there are none.
    fn meanings(&self, is_valid: bool, file: &FileFacts) -> Option<OpenField<'a>> {
        let column = self.column;
        // A `Label` has one value for each kind of operation. A `Descriptive` field behaves like an
        // id, a clock or a property of the client or key. Any other is `Unexplained`. For a
        // response and a valid verdict, a single value counts as a label.
        let pattern = self.pattern(self.is_answer() && is_valid);
        let is_option = self.may_be_option(pattern);
        let may_be_result = self.may_be_result();
        // A condition can break a valid history. An invalid one may be excused by an expiry or by
        // calls without effect.
        let may_matter = match is_valid {
            true => pattern == Unexplained && self.may_be_condition(file),
            false => pattern == Unexplained || is_option || may_be_result,
        };

        let field = |meaning| field_answer(column.name, meaning);
        let is_key = self.may_be_key(pattern, is_valid, file);
        let mut answers = Vec::from_iter(is_key.then(|| field("key")));
        answers.extend(self.may_be_amount(pattern).then(|| field("amount")));
        if may_be_result || self.is_dropped_answer(file) {
            answers.push(field("result"));
        }
        if may_matter {
            answers.extend(self.condition_answer(is_valid, file));
        }
        if may_matter && is_valid {
            answers.extend(self.refusal_answers());
        }
        if may_matter && !is_valid {
            answers.extend(self.excuse_answers(is_option, file));
        }

        if answers.is_empty() {
            return None;
        }
        Some(OpenField { column, answers })
    }

    /// Returns the meanings that would explain a violation: an expiry, or calls without an effect.
    fn excuse_answers(&self, is_option: bool, file: &FileFacts) -> Vec<Answer> {
        let mut answers = Vec::new();
        if self.may_be_expiry(file) {
            answers.push(field_answer(self.column.name, "expiry"));
        }
        if self.may_cast_doubt(file) {
            let refusals = self.column.values.iter().filter(|value| is_no(value));
            answers.extend(refusals.map(|value| self.outcome_answer(&value.to_text(), Kind::Fail)));
            answers.extend(self.doubt_answers(is_option));
        }
        answers
    }

    /// Returns true if the field may have forbidden an update. Jepsen's suites, which are its tests
    /// for single systems, also pass modes, and keys that every call has; those are not conditions.
    fn may_be_condition(&self, file: &FileFacts) -> bool {
        let is_suites_own = self.is_everywhere || self.is_on_queries || self.is_mode();
        self.is_on_updates && !(file.is_jepsens && is_suites_own)
    }

    /// Returns true if the field may excuse a violation. In Jepsen's terms, a call that is `:ok`
    /// took effect, so only a mode can excuse one: a read may ask for an old value, and a lock may
    /// be shared.
    fn may_cast_doubt(&self, file: &FileFacts) -> bool {
        let is_on_writes = self.is_on_updates && self.are_updates_writes();
        !file.is_jepsens || self.is_mode() && !is_on_writes
    }

    /// Returns true if the field only holds words or booleans. Digits suggest a node, an id, a
    /// version or a time.
    fn is_mode(&self) -> bool {
        let has_digits = |value: &Value| value.to_text().contains(char::is_numeric);
        self.column.all(|value| !has_digits(value))
    }

    /// Returns the answers that say that the field is a condition, and that it should have stopped
    /// the update.
    fn refusal_answers(&self) -> Vec<Answer> {
        let updates = self.cells().filter(|(op, _)| !op.is_query);
        let values: BTreeSet<&Value> = updates.map(|(_, value)| value).collect();
        let mut values: Vec<String> = values.iter().map(|value| value.to_text()).collect();
        if values.len() > VALUES_MAX && !self.is_on_queries {
            // `*` stands for any value.
            values = vec!["*".to_owned()];
        }

        let tried = values.iter().take(VALUES_MAX);
        tried
            .map(|it| self.outcome_answer(it, Kind::Fail))
            .collect()
    }

    /// Returns true if the field is a part of the system's response.
    fn is_answer(&self) -> bool {
        self.column.name.contains("answer")
    }

    fn are_updates_writes(&self) -> bool {
        let is_write = |f: &str| f == "txn" || canonical_name(KV, f).is_some();
        let mut ops = self.cells().map(|(op, _)| op);
        ops.all(|op| op.is_query || is_write(&op.begin.f))
    }

    /// Returns true if the field has a pattern, but looks like an option of some operations:
    /// `shared: true`, `ttl: 9`.
    fn may_be_option(&self, pattern: FieldPattern) -> bool {
        // A deadline grows with time, and so may a priority. `is_later` accepts a value that is
        // after the operation's start, or so large that it is probably a time since 1970.
        let is_later = |(op, it): (&CompletedOp, _)| {
            parse_time(it).map(|it| it / UNIT) > Some(op.span[0].min(100_000_000))
        };
        let is_deadline = || !self.are_updates_writes() || self.cells().all(is_later);
        let is_true = |it: &Value| *it == Value::Bool(true);
        let is_flag = self.is_on_updates != self.is_on_queries && self.column.all(is_true);
        let is_number = |it: &Value| parse_time(it).is_some_and(|number| number != 0);
        let is_limit = !self.is_on_queries && (!self.is_everywhere || self.column.has_unit());
        // An option is a flag that only reads or only updates have, or a number that no read has.
        // It must be constant, or else change like a deadline.
        (is_flag || is_limit && self.column.all(is_number))
            && (pattern == Label || pattern == Descriptive && !self.is_answer() && is_deadline())
    }

    /// Returns true if the field may be a part of the key, such as a tenant.
    fn may_be_key(&self, pattern: FieldPattern, is_valid: bool, file: &FileFacts) -> bool {
        let column = self.column;
        let is_on_begin = |(op, _): (&CompletedOp, _)| {
            let mut fields = op.begin.extras().ignored.iter();
            op.begin.f != "txn" && fields.any(|(name, _)| name == column.name)
        };
        // A part of the key is a repeating name that every request has.
        let has_names = !self.is_answer() && column.has_names() && column.repeats();
        if !has_names || !self.is_everywhere || !self.cells().all(is_on_begin) {
            return false;
        }
        match pattern {
            Label => false,
            Unexplained => !(file.is_jepsens && is_valid),
            // A tenant has several clients; another name for the client is not a part of the key.
            // `constant_in` returns the number of clients or keys, if the field has one value for
            // each of them.
            Descriptive if file.has_keys => {
                self.constant_in(|it| it.client) != Some(column.values.len())
                    && self.constant_in(|it| &it.key).is_none()
                    && self.is_reused()
                    && self.keeps_data_apart() == Some(true)
            }
            Descriptive => !is_valid && self.keeps_data_apart() != Some(false),
        }
    }

    /// Returns whether every value that was read was also written with the same value of this
    /// field; `None` if no read shows that.
    fn keeps_data_apart(&self) -> Option<bool> {
        let (mut written, mut written_with) = (HashSet::new(), HashSet::new());
        for (op, field) in self.cells() {
            written.insert((&op.begin.key, op.written()));
            written_with.insert(((&op.begin.key, op.written()), field));
        }
        let reads = self.cells().filter(|(op, _)| op.is_query && !op.is_miss());
        let reads = reads.map(|(op, field)| ((&op.begin.key, op.end.result()), field));
        let explained = reads.filter(|(data, _)| written.contains(data));
        // `false` sorts first, so the minimum is true only if all are.
        explained.map(|read| written_with.contains(&read)).min()
    }

    /// Returns true if the field may be the amount of a counter's operation that has none, or only
    /// 1 or -1.
    fn may_be_amount(&self, pattern: FieldPattern) -> bool {
        let lacks_amount = |(op, _): (&CompletedOp, _)| {
            let value = op.begin.value.as_ref().unwrap_or(&Value::Null);
            // A counter's operations include `add-and-get` and `get-and-add`.
            let is_sum = is_count(&op.begin.f) || op.begin.f.contains("-and-");
            is_sum && matches!(value, Value::Null | Value::Int(-1 | 1))
        };
        let varies = pattern == Unexplained || pattern == Label && self.column.values.len() > 1;
        (varies || !self.is_everywhere)
            && self.column.all(|it| matches!(it, Value::Int(_)))
            && self.cells().any(lacks_amount)
    }

    fn may_be_expiry(&self, file: &FileFacts) -> bool {
        let is_limit = |(op, it): (&CompletedOp, _)| !op.is_query && parse_time(it).is_some();
        !self.is_everywhere && !self.is_answer() && file.has_misses && self.cells().any(is_limit)
    }

    /// Returns true if the field holds the responses of deletes or additions, which are never just
    /// ignored.
    fn may_be_result(&self) -> bool {
        let f = self.column.name.strip_suffix(".answer");
        f.is_some_and(|f| may_be_results(f, self.column.values.iter().copied()))
    }

    /// Returns true if the field may be the real response of reads. It holds written values, and
    /// either it is named like a response, or the reads' own response is never set.
    fn is_dropped_answer(&self, file: &FileFacts) -> bool {
        let role = Field::named(self.column.name);
        let of_reads = || self.cells().filter(|(op, _)| op.is_query);
        let may_be_answer = matches!(role, Some(Field::Result | Field::Value | Field::Content))
            || of_reads().all(|(op, _)| is_zero(op.end.result()) && !op.is_miss());
        may_be_answer
            && of_reads().any(|(op, it)| file.written.contains(it) && op.end.result() != Some(it))
    }

    /// Returns the answer for a field of writes that holds written values. It may be the value that
    /// the writes expect, or the value that they replaced.
    fn condition_answer(&self, is_valid: bool, file: &FileFacts) -> Option<Answer> {
        let (column, f) = (self.column, &self.cells().next()?.0.begin.f);
        if self.is_on_queries || micro_name(f) != Some("w") {
            return None;
        }

        let holds_values = column.all(|it| file.written.contains(it));
        if column.name.ends_with(".answer") {
            let words = file.meanings.words_for(f).into_iter();
            return holds_values.then(|| words.map(|it| Choice::operation(it, "swap")).collect());
        }
        // Of two writes that expect the same version, one must fail, even if nobody reads them.
        let may_be_broken = is_valid && self.is_reused();
        (holds_values || may_be_broken).then(|| field_answer(column.name, "condition"))
    }

    /// Returns the answers that make the outcome unknown for the calls with one value of the field,
    /// or with any.
    fn doubt_answers(&self, is_option: bool) -> Vec<Answer> {
        let values = &self.column.values;
        // A count on a write is a version or a limit, and does not say that the write was refused.
        let is_count = self.column.all(|it| matches!(it, Value::Int(1..100)));
        let is_limit = is_count || is_option && !self.is_switch();
        let may_refuse = self.is_on_queries || !is_limit || !self.are_updates_writes();
        let has_many = values.len() > VALUES_MAX;
        let is_tried = |it: &&&Value| may_refuse && !has_many && !is_no(it);
        let each = values.iter().filter(is_tried).map(|it| it.to_text());
        // Try `*`, any value, if there are too many values to try singly. Also try it if only reads
        // have the field, and it has several values.
        let tries_any = may_refuse && has_many || !self.is_on_updates && values.len() > 1;
        let all = each.chain(tries_any.then(|| "*".to_owned()));
        all.map(|it| self.outcome_answer(&it, Kind::Info)).collect()
    }

    fn outcome_answer(&self, value: &str, kind: Kind) -> Answer {
        Choice::Outcome(format!("{}:{value}", self.column.name), kind).into()
    }
}

/// Lists the ignored fields in the history, and asks about those that may change its verdict.
pub fn add_questions(pairs: &PairedRecords, parsed: &RecordSet, history: &mut History) {
    let meanings = &parsed.words.meanings;
    let names = columns(&pairs.records).into_iter().map(|it| it.name);
    let names = names.filter(|it| !meanings.explains(it));
    history.left_out = names.take(FIELDS_MAX).map(str::to_owned).collect();
    if history.left_out.is_empty() {
        return;
    }

    let ops = completed_ops(pairs);
    let mut fields = fields_in_question(&ops, parsed.is_jepsens);
    fields.retain(|it| !it.cells.is_empty() && !is_settled(it.name, meanings));
    let counts = count_by_name(ops.iter());
    let file = FileFacts {
        written: ops.iter().filter_map(CompletedOp::written).collect(),
        has_keys: ops.iter().any(|it| it.begin.key.is_some()),
        has_misses: ops.iter().any(CompletedOp::is_miss),
        is_jepsens: parsed.is_jepsens,
        meanings,
    };
    let profiles = fields.iter().map(|it| FieldProfile::new(it, &ops, &counts));
    let profiles: Vec<FieldProfile> = profiles.collect();
    let context = OptionContext::new(&ops, parsed);
    let recognize = |column| OptionField::recognize(column, &context);
    let options: Vec<OptionField> = fields.iter().filter_map(recognize).collect();

    // The verdict is not known yet, so prepare the questions for both.
    for is_valid in [true, false] {
        let open = profiles
            .iter()
            .filter_map(|it| it.meanings(is_valid, &file));
        let mut open: Vec<OpenField> = open.collect();
        let about_options = ask_about_options(&options, is_valid, &context, &mut open);
        if !open.is_empty() {
            history.ask(ask_about(&open, is_valid, history));
        }
        about_options.into_iter().for_each(|it| history.ask(it));
        if !file.has_keys {
            history.may_be_keys = key_fields(&open).map(str::to_owned).collect();
        }
    }
}

/// Returns the questions about options. Each takes its field out of `open`, with the meanings that
/// are tried for it.
fn ask_about_options(
    options: &[OptionField],
    is_valid: bool,
    context: &OptionContext,
    open: &mut Vec<OpenField>,
) -> Vec<Question> {
    let mut questions = Vec::new();
    for option in options {
        let Some(mut question) = option.question(is_valid, context) else {
            continue;
        };
        for field in open.extract_if(.., |it| it.column.name == option.column.name) {
            let new = field.answers.into_iter();
            let new: Vec<Answer> = new.filter(|it| !question.answers.contains(it)).collect();
            question.answers.extend(new);
        }
        questions.push(question);
    }
    questions
}

/// Returns the fields that may say something about an operation. In Jepsen's terms, a key that
/// comes only with the completion was not a condition of the call.
fn fields_in_question<'a>(ops: &[CompletedOp<'a>], is_jepsens: bool) -> Vec<Column<'a>> {
    let numbered = ops.iter().enumerate();
    let both_ends = numbered.clone();
    let mut fields = gather(both_ends.flat_map(|(at, op)| [(at, op.begin), (at, op.end)]));
    if is_jepsens {
        // Keep only the `:value` of a completion, where it differs from that of the call.
        fields.retain(|field| field.name.ends_with(".answer"));
        fields.extend(gather(numbered.map(|(at, op)| (at, op.begin))));
    }
    fields
}

/// Returns true if the user has answered the question about a field. The field may still be left
/// over, because an amount or a condition only applies to some operations.
fn is_settled(name: &str, meanings: &Meanings) -> bool {
    let is_tried = matches!(
        meanings.field(name),
        Some("key" | "amount" | "condition" | "expiry" | "result")
    );
    is_tried || meanings.explains(name)
}

fn key_fields<'a>(open: &[OpenField<'a>]) -> impl Iterator<Item = &'a str> {
    let is_key = |it: &&OpenField| it.answers.contains(&field_answer(it.column.name, "key"));
    let tried = open.iter().take(FIELDS_MAX);
    tried.filter(is_key).map(|it| it.column.name)
}

/// Builds the question for one verdict. Each answer gives one field a meaning, or makes several the
/// key.
fn ask_about(open: &[OpenField], is_valid: bool, history: &History) -> Question {
    let client = history.may_be_clients.iter().flatten().next();
    let harmless = |name| match client.is_some_and(|it| it == name) {
        true => (name, "client"),
        false => (name, "none"),
    };
    // An answer also says that all fields but `explained` are harmless.
    let answer = |explained: &[&str], own: &Answer| {
        let names = open.iter().map(|it| it.column.name);
        let mut others: Vec<_> = names
            .filter(|it| !explained.contains(it))
            .map(harmless)
            .collect();
        // A field with a known name may be left over on some operations, and in use on others.
        let is_in_use = others.iter().any(|(name, _)| Field::named(name).is_some());
        if is_in_use || others.len() > NAMED_MAX {
            others.retain(|(_, meaning)| *meaning != "none");
            others.push((ALL_FIELDS, "none"));
        }
        fields_answer(others).and(own)
    };

    let mut answers = vec![answer(&[], &Answer::default())];
    for field in open {
        let own = field.answers.iter();
        answers.extend(own.map(|it| answer(&[field.column.name], it)));
    }
    let keys: Vec<&str> = key_fields(open).collect();
    let all_keys = fields_answer(keys.iter().map(|it| (*it, "key")));
    answers.extend((keys.len() > 1).then(|| answer(&keys, &all_keys)));
    answers.sort_by_key(Answer::casts_doubt);

    let hint = match is_valid {
        true => "fail: it is a condition, and such calls should have had no effect",
        false => "fail: such calls had no effect; info: they may have had none",
    };
    let described = open
        .iter()
        .take(FIELDS_MAX)
        .map(|field| field.column.describe());
    let names = described.collect::<Vec<_>>().join(", ");
    let topic = format!("the meaning of {names} (none: it changes nothing; {hint})");
    // The question matters only for this verdict. `false`: its answers cover all meanings.
    Question::new(topic, answers).limited_to(is_valid, false)
}
