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
//! The module `answers` collects the answers for one field, with the help of `key` and `excuses`.
//! This file joins the answers of all fields into one question for each verdict. Fields with
//! telling names, such as `ttl`, get a question of their own from the module `options`.

mod answers;
mod excuses;
mod key;

use std::collections::HashSet;

use super::completed::completed_ops;
use super::options::{OptionContext, OptionField};
use super::profile::{FieldProfile, count_by_name};
use super::{Column, CompletedOp, Verdict, columns, columns_of_ops};
use crate::formats::ambiguity::{field_answer, fields_answer};
use crate::formats::fields::{Field, RecordSet};
use crate::formats::outcome::{ALL_FIELDS, Meanings};
use crate::formats::pairs::PairedRecords;
use crate::{Answer, History, Question, Value};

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
    let mut fields = columns_of_ops(&ops, parsed.is_jepsens);
    fields.retain(|it| !it.cells.is_empty() && !is_answered(it.name, meanings));
    let counts = count_by_name(ops.iter());
    let file = FileFacts {
        written: ops.iter().filter_map(CompletedOp::written).collect(),
        has_keys: ops.iter().any(|it| it.invocation.key.is_some()),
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
    for verdict in [Verdict::Valid, Verdict::Invalid] {
        let open = profiles
            .iter()
            .filter_map(|it| it.open_field(verdict, &file));
        let mut open: Vec<OpenField> = open.collect();
        let about_options = ask_about_options(&options, verdict, &context, &mut open);
        if !open.is_empty() {
            history.ask(ask_about(&open, verdict, history));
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
    verdict: Verdict,
    context: &OptionContext,
    open: &mut Vec<OpenField>,
) -> Vec<Question> {
    let mut questions = Vec::new();
    for option in options {
        let Some(mut question) = option.question(verdict, context) else {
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
fn ask_about(open: &[OpenField], verdict: Verdict, history: &History) -> Question {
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

    let hint = match verdict {
        Verdict::Valid => "fail: it is a condition, and such calls should have had no effect",
        Verdict::Invalid => "fail: such calls had no effect; info: they may have had none",
    };
    let described = open
        .iter()
        .take(FIELDS_MAX)
        .map(|field| field.column.describe());
    let names = described.collect::<Vec<_>>().join(", ");
    let topic = format!("the meaning of {names} (none: it changes nothing; {hint})");
    verdict.limit(Question::new(topic, answers))
}
