//! Builds the questions about *ignored fields*: the fields of a log for which `tribunal verify` has
//! found no use. Here, it ignores `org`, so the read seems to have lost a write:
//!
//! ```text
//! {"op":"write","key":"x","value":1,"org":"a",…}
//! {"op":"write","key":"x","value":2,"org":"b",…}
//! {"op":"read","key":"x","result":1,"org":"a",…}
//! ```
//!
//! The question lists plausible meanings of the field as *answers*, each of which is a set of
//! flags. `verify` checks the file again under each answer. With `--field org=key` this log is
//! valid, so the verdict is unknown, and the user has to choose. If all answers agree, the verdict
//! stands.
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
//! A field that describes its operations is harmless, so the parent module looks for a *pattern* in
//! its values. A `Label` has one value for all operations of a name. A `Descriptive` field behaves
//! like an id, a clock, or a property of the client or the key. Any other field is `Unexplained`.
//! Fields with telling names, such as `ttl`, get a question of their own from the module `options`.
//!
//! `add_questions` is the entry point. For each of the two verdicts, it goes like this:
//!
//! 1. `FieldProfile::open_field` collects the answers for one field. The methods `may_be_…` test
//!    the rows of the table. A `FieldProfile` has the field's values (`column`), and pairs each
//!    with its operation (`cells`). Only operations that succeeded count.
//! 2. `ask_about` joins the answers of all fields into one question.
//!
//! In the code, a *query* is an operation that returns a value that it found, and a *miss* is a
//! query that found nothing. All other operations are *updates*. In the name of a field, as in
//! `delete.answer`, "answer" means the system's response.

use std::collections::{BTreeSet, HashSet};

use super::FieldPattern::{self, Descriptive, Label, Unexplained};
use super::options::{OptionContext, OptionField};
use super::{Column, CompletedOp, FieldProfile, columns, completed_ops, count_by_name, gather};
use crate::formats::ambiguity::{field_answer, fields_answer};
use crate::formats::fields::{Field, RecordSet, micro_name};
use crate::formats::outcome::{ALL_FIELDS, Meanings, is_count, is_zero, may_be_results};
use crate::formats::pairs::PairedRecords;
use crate::formats::times::{RawTime, UNIT, parse_time};
use crate::objects::{KV, canonical_name};
use crate::{Answer, Choice, History, Kind, Question, Value};

/// The maximum number of fields that are described or joined to a key.
const FIELDS_MAX: usize = 16;

/// The maximum number of a field's values that are tried one by one.
pub(super) const VALUES_MAX: usize = 8;

/// The maximum number of harmless fields that a suggested command line names. More would not fit on
/// a line.
const NAMED_MAX: usize = 2;

/// Facts about the operations of a file, which limit the meanings of its fields.
struct FileFacts<'a> {
    /// The values that updates wrote.
    written: HashSet<&'a Value>,
    has_keys: bool,
    /// True if some read found nothing.
    has_misses: bool,
    /// True for a history in Jepsen's format. There, `:ok` says that a call took effect, and tests
    /// often add fields of their own. So fewer meanings are plausible.
    is_jepsens: bool,
    /// The meanings that the user has already declared with flags.
    meanings: &'a Meanings,
}

/// A field that may change the verdict.
struct OpenField<'a> {
    column: &'a Column<'a>,
    /// The answer for each meaning that is tried.
    answers: Vec<Answer>,
}

/// The evidence of the reads on whether a field, such as `org`, separates the data.
#[derive(Clone, Copy, PartialEq)]
enum DataFlow {
    /// Each read found data that its own `org` had written.
    Apart,
    /// Some read found data that only another `org` had written.
    Across,
    /// No read found data that was written in this log.
    Unknown,
}

/// Returns true for `false` and 0, which may say that a call was refused.
fn is_no(value: &Value) -> bool {
    matches!(value, Value::Bool(false) | Value::Int(0))
}

impl<'a> FieldProfile<'a> {
    /// Returns the field with the answers that may change the verdict `is_valid`, or `None` if
    /// there are none.
    fn open_field(&self, is_valid: bool, file: &FileFacts) -> Option<OpenField<'a>> {
        let column = self.column;
        // If only one operation has the field, its values show no pattern, so it is `Unexplained`.
        // Against a valid verdict, it would then be tried as a condition of the call. A part of the
        // response cannot be such a condition, so it may count as a `Label`.
        let may_be_label_if_single = self.is_part_of_response() && is_valid;
        let pattern = self.pattern(may_be_label_if_single);
        let is_parameter = self.looks_like_parameter(pattern);
        let is_response_of_updates = self.may_be_response_of_updates();
        // Conditions and excuses fit almost any field, so they are tried only for a suspect one.
        let is_suspect = match is_valid {
            true => pattern == Unexplained && self.may_be_condition(file),
            false => pattern == Unexplained || is_parameter || is_response_of_updates,
        };

        let field = |meaning| field_answer(column.name, meaning);
        let is_key = self.may_be_key(pattern, is_valid, file);
        let mut answers = Vec::from_iter(is_key.then(|| field("key")));
        answers.extend(self.may_be_amount(pattern).then(|| field("amount")));
        if is_response_of_updates || self.may_be_response_of_reads(file) {
            answers.push(field("result"));
        }
        if is_suspect {
            answers.extend(self.condition_answer(is_valid, file));
            answers.extend(match is_valid {
                true => self.unmet_condition_answers(),
                false => self.excuse_answers(is_parameter, file),
            });
        }

        if answers.is_empty() {
            return None;
        }
        Some(OpenField { column, answers })
    }

    /// Returns the meanings that would explain a violation: an expiry, or calls without an effect.
    fn excuse_answers(&self, is_parameter: bool, file: &FileFacts) -> Vec<Answer> {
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

    /// Returns true if the field may have forbidden an update.
    fn may_be_condition(&self, file: &FileFacts) -> bool {
        // Jepsen's tests add their own bookkeeping to calls. There, a field can be a condition only
        // if it is special to some updates, and has digits, as a version does.
        let is_bookkeeping = self.is_everywhere || self.is_on_queries || self.is_mode();
        self.is_on_updates && !(file.is_jepsens && is_bookkeeping)
    }

    /// Returns true if the field may excuse a violation, by saying that its calls should not count.
    fn may_excuse_calls(&self, file: &FileFacts) -> bool {
        // In Jepsen's format, a call that is `:ok` took effect, so nothing excuses a write. A mode
        // can still excuse other calls: a read may ask for an old value, and a lock may be shared.
        let is_on_writes = self.is_on_updates && self.are_updates_writes();
        !file.is_jepsens || (self.is_mode() && !is_on_writes)
    }

    /// Returns true if the field looks like a *mode*: it only holds words or booleans. Digits
    /// suggest a node, an id, a version or a time.
    fn is_mode(&self) -> bool {
        let has_digits = |value: &Value| value.to_text().contains(char::is_numeric);
        self.column.all(|value| !has_digits(value))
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
    fn is_part_of_response(&self) -> bool {
        self.column.name.contains("answer")
    }

    /// Returns true if all updates with this field are transactions, or those of a key-value store.
    fn are_updates_writes(&self) -> bool {
        let is_write = |f: &str| f == "txn" || canonical_name(KV, f).is_some();
        let mut ops = self.cells().map(|(op, _)| op);
        ops.all(|op| op.is_query || is_write(&op.begin.f))
    }

    /// Returns true if the field has a harmless pattern, but still looks like a parameter that
    /// changes some operations, such as `peek: true` on reads or `keep_for: 9` on writes.
    fn looks_like_parameter(&self, pattern: FieldPattern) -> bool {
        /// Any recent time since 1970 is above this, even in seconds.
        const SINCE_1970_MIN: RawTime = 100_000_000;

        // A parameter is either a flag or a limit. A flag is always true, and only queries or only
        // updates have it. A limit is a number other than 0, which no query has. If all operations
        // have it, its name must also end in a unit of time.
        let is_true = |it: &Value| *it == Value::Bool(true);
        let is_flag = self.is_on_updates != self.is_on_queries && self.column.all(is_true);
        let is_nonzero = |it: &Value| parse_time(it).is_some_and(|number| number != 0);
        let is_placed_like_limit =
            !self.is_on_queries && (!self.is_everywhere || self.column.has_unit());
        let is_limit = || is_placed_like_limit && self.column.all(is_nonzero);
        if !is_flag && !is_limit() {
            return false;
        }

        // A deadline lies after the start of its call. But the two may have different units, such
        // as seconds and nanoseconds. So any number that is large enough for a time since 1970
        // counts too. `parse_time` returns the number multiplied by `UNIT`.
        let is_deadline = |(op, it): (&CompletedOp, _)| {
            let [start, _] = op.span;
            parse_time(it).is_some_and(|it| it / UNIT > start.min(SINCE_1970_MIN))
        };
        match pattern {
            Label => true,
            // A parameter may grow like a clock: the priority of a message, or the deadline of a
            // write.
            Descriptive => {
                !self.is_part_of_response()
                    && (!self.are_updates_writes() || self.cells().all(is_deadline))
            }
            Unexplained => false,
        }
    }

    /// Returns true if the field may be a part of the key, such as a tenant.
    fn may_be_key(&self, pattern: FieldPattern, is_valid: bool, file: &FileFacts) -> bool {
        let column = self.column;
        let is_in_request = |(op, _): (&CompletedOp, _)| {
            let mut fields = op.begin.extras().ignored.iter();
            op.begin.f != "txn" && fields.any(|(name, _)| name == column.name)
        };
        // A part of the key is a text or a whole number, some of its values repeat, and every
        // request has it.
        let has_names = !self.is_part_of_response() && column.has_names() && column.repeats();
        if !has_names || !self.is_everywhere || !self.cells().all(is_in_request) {
            return false;
        }
        match pattern {
            Label => false,
            // Jepsen's tests often add fields, so a valid verdict is not doubted for one.
            Unexplained => !(file.is_jepsens && is_valid),
            // The field seems harmless, and the calls have a key already. So demand clear signs of
            // a tenant: it is more than another name for a client, shares keys with other tenants,
            // updates some key twice, and reads only its own data. `constant_in` returns the number
            // of clients or keys, if the field has one value for each.
            Descriptive if file.has_keys => {
                let only_renames_clients =
                    self.constant_in(|it| it.client) == Some(column.values.len());
                let shares_keys = || self.constant_in(|it| &it.key).is_none();
                let updates_key_twice = || self.is_reused();
                !only_renames_clients
                    && shares_keys()
                    && updates_key_twice()
                    && self.data_flow() == DataFlow::Apart
            }
            // The calls have no key, so this field may be it, unless a read disproves that.
            Descriptive => !is_valid && self.data_flow() != DataFlow::Across,
        }
    }

    /// Finds out whether reads return data that was written under another value of this field.
    fn data_flow(&self) -> DataFlow {
        // Each key and value that was written: alone, and with the value of this field.
        let (mut written, mut written_with) = (HashSet::new(), HashSet::new());
        for (op, field) in self.cells() {
            written.insert((&op.begin.key, op.written()));
            written_with.insert(((&op.begin.key, op.written()), field));
        }
        let reads = self.cells().filter(|(op, _)| op.is_query && !op.is_miss());
        let reads = reads.map(|(op, field)| ((&op.begin.key, op.end.result()), field));
        let explained = reads.filter(|(data, _)| written.contains(data));
        let mut flow = DataFlow::Unknown;
        for read in explained {
            if !written_with.contains(&read) {
                return DataFlow::Across;
            }
            flow = DataFlow::Apart;
        }
        flow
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
        // A label with several values differs by operation, such as 1 for `incr` and -1 for `decr`.
        let varies = pattern == Unexplained || (pattern == Label && self.column.values.len() > 1);
        (varies || !self.is_everywhere)
            && self.column.all(|it| matches!(it, Value::Int(_)))
            && self.cells().any(lacks_amount)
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
            || of_reads().all(|(op, _)| is_zero(op.end.result()) && !op.is_miss());
        may_be_response
            && of_reads().any(|(op, it)| file.written.contains(it) && op.end.result() != Some(it))
    }

    /// Returns the answer for a field of writes that holds written values. In a request, it may be
    /// the value that the write expects, which makes the write a cas. As the response, it may be
    /// the value that the write has replaced, which makes the write a swap.
    fn condition_answer(&self, is_valid: bool, file: &FileFacts) -> Option<Answer> {
        let (first_op, _) = self.cells().next()?;
        let (column, f) = (self.column, &first_op.begin.f);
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
        let may_be_broken = is_valid && self.is_reused();
        (holds_values || may_be_broken).then(|| field_answer(column.name, "condition"))
    }

    /// Returns the answers `--outcome NAME:VALUE=info`, which say that the calls with this value
    /// may have had no effect.
    fn unknown_outcome_answers(&self, is_parameter: bool) -> Vec<Answer> {
        let values = &self.column.values;
        // A small number on a write is a version or a limit, and so is a numeric parameter. Neither
        // says that the write was refused. `is_switch` is true for a field with only yes and no.
        let is_small_number = self.column.all(|it| matches!(it, Value::Int(1..100)));
        let is_quantity = is_small_number || (is_parameter && !self.is_switch());
        let is_quantity_of_writes = !self.is_on_queries && is_quantity && self.are_updates_writes();
        let may_refuse = !is_quantity_of_writes;

        // Try each value by itself, if there are few. The caller has already tried `fail` for a no.
        let has_many = values.len() > VALUES_MAX;
        let is_tried = |it: &&&Value| may_refuse && !has_many && !is_no(it);
        let each = values.iter().filter(is_tried).map(|it| it.to_text());

        // `*` stands for any value, and is tried if there are too many values. It is also tried for
        // a field of queries with several values, such as `stale` and `cached`. Each may allow an
        // old state, so excusing only one would not be enough.
        let varies_on_queries = !self.is_on_updates && values.len() > 1;
        let tries_any = (may_refuse && has_many) || varies_on_queries;
        let all = each.chain(tries_any.then(|| "*".to_owned()));
        all.map(|it| self.outcome_answer(&it, Kind::Info)).collect()
    }

    /// Returns the answer `--outcome NAME:VALUE=KIND`, which gives the calls with this value an
    /// outcome.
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
    fields.retain(|it| !it.cells.is_empty() && !is_answered(it.name, meanings));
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
            .filter_map(|it| it.open_field(is_valid, &file));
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

/// Returns the questions about the *options*: the fields with telling names, such as `ttl`. A field
/// gets only one question. So if an option is also in `open`, it is removed there, and its answers
/// move to the option's question.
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

/// Returns the ignored fields that may say something about an operation. In Jepsen's format, a
/// field that comes only with the completion, such as `:retries`, was no condition of the call, and
/// is left out.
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
fn is_answered(name: &str, meanings: &Meanings) -> bool {
    let has_meaning = matches!(
        meanings.field(name),
        Some("key" | "amount" | "condition" | "expiry" | "result")
    );
    has_meaning || meanings.explains(name)
}

/// Returns the names of the fields that may be a part of the key.
fn key_fields<'a>(open: &[OpenField<'a>]) -> impl Iterator<Item = &'a str> {
    let is_key = |it: &&OpenField| it.answers.contains(&field_answer(it.column.name, "key"));
    let tried = open.iter().take(FIELDS_MAX);
    tried.filter(is_key).map(|it| it.column.name)
}

/// Builds the question for one verdict. Each answer gives one field a meaning, or makes several the
/// key.
fn ask_about(open: &[OpenField], is_valid: bool, history: &History) -> Question {
    // A harmless field is declared as `none`. But if the file names no clients, the field that most
    // likely holds them is declared as `client`.
    let client = history.may_be_clients.iter().flatten().next();
    let harmless = |name| match client.is_some_and(|it| it == name) {
        true => (name, "client"),
        false => (name, "none"),
    };
    // Completes an answer about the fields in `explained`, by declaring all other fields harmless.
    let answer = |explained: &[&str], choices: &Answer| {
        let names = open.iter().map(|it| it.column.name);
        let mut others: Vec<_> = names
            .filter(|it| !explained.contains(it))
            .map(harmless)
            .collect();
        // A field with a known name, such as `amount`, may be ignored on reads but in use on
        // deposits. `amount=none` would drop it everywhere, whereas `*=none` covers only the
        // ignored fields.
        let is_in_use = others.iter().any(|(name, _)| Field::named(name).is_some());
        if is_in_use || others.len() > NAMED_MAX {
            others.retain(|(_, meaning)| *meaning != "none");
            others.push((ALL_FIELDS, "none"));
        }
        fields_answer(others).and(choices)
    };

    // The first answer is the one that the import has assumed: all fields are harmless.
    let mut answers = vec![answer(&[], &Answer::default())];
    for field in open {
        let of_field = field.answers.iter();
        answers.extend(of_field.map(|it| answer(&[field.column.name], it)));
    }
    let keys: Vec<&str> = key_fields(open).collect();
    let all_keys = fields_answer(keys.iter().map(|it| (*it, "key")));
    answers.extend((keys.len() > 1).then(|| answer(&keys, &all_keys)));
    // Put the answers with `info` last, because they excuse almost any violation.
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
    // The answers count as complete, so the verdict stands if they all agree.
    let is_open_ended = false;
    Question::new(topic, answers).limited_to(is_valid, is_open_ended)
}
