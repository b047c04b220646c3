//! Pass 4 of the import: decides the outcome of each operation (ok, fail or info), and its
//! response.
//!
//! A response may also carry the outcome: as a word such as `timeout`, as an object around the
//! value, or as one of the many ways to say no. A text that some client wrote is always a value,
//! even if it looks like such a word. So is an object, in a file where clients write objects.
//!
//! In the names of this module, an *answer* is the response of the system under test.

mod answer;
pub(super) mod empty_takes;
mod fit;
mod fractions;
mod marks;
mod notation;
mod numbers;
mod omitted;
mod status_words;

use std::collections::BTreeMap;

pub(super) use self::answer::{AnswerRules, AnswerStyle, is_count};
use self::answer::{Restated, wrapped_value};
use self::fit::Ending;
pub(super) use self::fit::OutcomeFit;
pub(super) use self::fractions::{FractionHabits, respell};
pub(super) use self::marks::{MarkUsage, Marked};
pub(super) use self::notation::{decode_answers, has_written_answer, returned_value};
pub(super) use self::numbers::may_be_results;
pub(super) use self::omitted::OmittedFalse;
pub(super) use self::status_words::{
    Meaning, StatusField, StatusKind, Vocabulary, is_nothing, retain_statuses,
};
use super::ambiguity::{ask_for_value, truncate};
use super::fields::RecordPart::{Begin, Whole};
use super::fields::{Field, OpRecord, RecordSet};
use super::order::{RealOrder, Ties};
use super::own_operations::{self, OwnOperations};
use super::pairs::PairedRecords;
use super::remarks::Remark;
use super::source::{ParseResult, Position};
use crate::objects::{canonical_name, is_query, signature};
use crate::synonyms::normalize;
use crate::{Choice, History, Kind, Value};

/// The name that stands for all unknown fields.
pub(super) const ALL_FIELDS: &str = "*";

/// Meanings that the user gave for words and fields of a file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meanings {
    words: BTreeMap<String, Kind>,
    /// The outcomes that apply only to some calls, by their [`marks`] in lower case. A mark is the
    /// `NAME:VALUE` in `--outcome NAME:VALUE=fail`.
    marks: BTreeMap<String, Kind>,
    fields: BTreeMap<String, String>,
    /// The usual name of each operation, by the file's name for it.
    operations: BTreeMap<String, String>,
    /// The operations that the user's model defines, if it does.
    pub(super) own_operations: Option<OwnOperations>,
    /// True if fractions and large numbers are numbers, and not texts.
    pub(super) keeps_numbers: bool,
    /// The way to order calls with equal times. The default is [`Ties::Proved`], which uses only
    /// the order that the file proves. Locks are the exception, because their holders must stay one
    /// process each.
    pub ties: Option<Ties>,
    /// With [`Ties::Proved`], the client that keeps its order even if others end one call and begin
    /// the next at the same time as it does. A violation is still certain.
    pub favoured_client: Option<String>,
    /// The real order of a log of events; by default, the file shows it.
    pub order: Option<RealOrder>,
    /// True if responses are compared as they are, and never decoded.
    pub is_literal: bool,
    /// True if a line that repeats another is left out, and false if it counts. With `None`, it
    /// counts, and raises a question.
    pub drops_duplicates: Option<bool>,
}

impl Meanings {
    /// Applies a choice, unless it is about the check of the history.
    pub fn choose(&mut self, choice: &Choice) {
        match choice {
            Choice::Field(name, meaning) => drop(self.say_field(name, meaning)),
            Choice::Operation(word, name) => self.say_operation(word, name),
            Choice::Outcome(word, outcome) => self.say(word, *outcome),
            Choice::DropsRepeats(drops) => self.drops_duplicates = Some(*drops),
            Choice::Order(order) => self.order = Some(*order),
            Choice::Nil(_) | Choice::Initial(_) | Choice::Spec(_) => {}
        }
    }

    /// Declares that `word` means this outcome, whatever it usually means. `FIELD:VALUE` gives the
    /// outcome to operations whose field has that value, and `FIELD:*` to all that have the field.
    /// `OPERATION:WORD` gives it to the calls of that operation that ended with that word, and
    /// `OPERATION:*` to all its calls.
    pub fn say(&mut self, word: &str, outcome: Kind) {
        if word.contains(':') {
            self.marks.insert(word.to_lowercase(), outcome);
        }
        self.words.insert(normalize(truncate(word)), outcome);
    }

    /// Declares that the field `name` has the meaning of `known`, such as `value` or `start`; with
    /// `none`, it is ignored. The name `*` stands for all unknown fields, and only takes `none`.
    /// Returns false if there is no field `known`.
    pub fn say_field(&mut self, name: &str, known: &str) -> bool {
        let is_known = Field::declared(known).is_some() && (name != ALL_FIELDS || known == "none");
        if is_known {
            self.fields.insert(normalize(name), known.to_owned());
        }
        is_known
    }

    /// Declares that `word` is the file's name for the operation `name`, such as `read`.
    pub fn say_operation(&mut self, word: &str, name: &str) {
        self.operations.insert(word.to_owned(), name.to_owned());
    }

    /// Declares that the operations are the user's own: no name has its usual meaning, and all
    /// arguments and responses stay as they are written.
    pub fn keep_operations(&mut self) {
        self.own_operations.get_or_insert_default();
        self.keep_numbers();
    }

    /// Makes fractions and large numbers [stay numbers](crate::numbers). By default they become
    /// texts, which is enough for a checker that only compares values.
    pub fn keep_numbers(&mut self) {
        self.keeps_numbers = true;
    }

    /// Like [`Meanings::keep_operations`], and names the parameters of one operation. A record may
    /// then have a field for each of them.
    pub fn define_operation(&mut self, name: &str, parameters: &[String]) {
        let operations = self.own_operations.get_or_insert_default();
        operations.insert(name.to_owned(), parameters.to_vec());
        self.keep_numbers();
    }

    /// The user's word for the meaning of a field.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        let plain = (!self.fields.is_empty()).then(|| normalize(name))?;
        // `increment.answer` also stands for `incr.answer`.
        let by_usual_name = || {
            let usual = canonical_name(
                &["increment", "decrement", "delete"],
                name.strip_suffix(".answer")?,
            )?;
            // The keys are normalised, which removes the dot.
            self.fields.get(&format!("{usual}answer"))
        };
        self.fields
            .get(&plain)
            .or_else(by_usual_name)
            .map(String::as_str)
    }

    /// The meaning of a field: the user's, or else the usual one.
    pub(super) fn role(&self, name: &str) -> Option<Field> {
        self.field(name)
            .map_or_else(|| Field::named(name), Field::declared)
    }

    /// Returns true if the user has said what an ignored field means.
    pub(super) fn explains(&self, name: &str) -> bool {
        let prefix = name.to_lowercase() + ":";
        self.ignores(name)
            || self.ignores(ALL_FIELDS)
            || self.marks.keys().any(|it| it.starts_with(&prefix))
    }

    /// Returns true if the user has said that the field of this name changes nothing.
    pub(super) fn ignores(&self, name: &str) -> bool {
        self.field(name) == Some("none")
    }

    /// The file's names for the operation `f`.
    pub(super) fn words_for<'a>(&'a self, f: &'a str) -> Vec<&'a str> {
        let renamed = self.operations.iter().filter(|(_, name)| *name == f);
        let own = (!self.operations.contains_key(f)).then_some(f);
        let words = Vec::from_iter(renamed.map(|(word, _)| word.as_str()));
        if words.is_empty() {
            Vec::from_iter(own)
        } else {
            words
        }
    }
}

/// Decides the outcome and the response of every operation, and notes its decisions in `history`.
pub(super) fn resolve_outcomes(
    pairs: &mut PairedRecords,
    parsed: &mut RecordSet,
    history: &mut History,
) -> ParseResult<()> {
    parsed
        .words
        .meanings
        .apply_marks(pairs, &mut parsed.mark_usage);
    // If a model defines the operations, no name has its usual meaning.
    if let Some(operations) = parsed.words.meanings.own_operations.clone() {
        // The file writes NaN for an empty cell.
        if parsed.has_nan_for_nil {
            own_operations::replace_nans(pairs);
        }
        own_operations::resolve_outcomes(pairs, &operations, &mut parsed.words)?;
        history.notes.extend(own_operations::answer_note(pairs));
        history.notes.extend(parsed.words.summary());
        return Ok(());
    }

    // First learn the conventions of the file from all records. For example, a recorder may leave
    // out a field such as `ok` when it is false, as Go's `omitempty` does.
    let omitted = &mut parsed.omitted_false;
    omitted.observe(pairs, &mut parsed.words);
    if let Some(question) = omitted.resolve(pairs, &mut parsed.words) {
        history.ask(question);
    }

    let style = &mut parsed.style;
    style.observe(pairs, &parsed.words.meanings);
    parsed.decisions.answers = style.rules;
    // By name, the position of the first operation, and whether any has an argument or a response.
    let mut has_data: BTreeMap<String, (Position, bool)> = BTreeMap::new();
    for place in 0..pairs.records.len() {
        let begun = pairs.begins[place];
        let record = &pairs.records[place];
        if record.is_nemesis() || record.part == Begin {
            continue;
        }
        let is_whole = record.part == Whole;
        // A completion need not repeat the name of its operation.
        let f = match (&*record.f, begun) {
            ("", Some(begun)) => pairs.records[begun].f.clone(),
            _ => std::mem::take(&mut pairs.records[place].f),
        };
        let mut it = PendingAnswer {
            is_read: is_query(&f),
            is_whole,
            is_certain: parsed.is_jepsens && pairs.records[place].kind == Some(Kind::Ok),
            argument: begun.and_then(|begun| pairs.records[begun].value.take()),
            place: pairs.records[place].place,
            f,
        };
        let record = &mut pairs.records[place];
        let mut answer = it.take_answer(record);
        let marked = record.extras().marked.as_ref();
        // `words` classifies the statuses and the response below. `of_call` tells it of a word that
        // the user has given a meaning for this call only. In `refusal`, it notes the word that
        // makes the call fail.
        parsed.words.of_call = marked.and_then(|it| it.meaning.clone());
        parsed.words.refusal = None;

        // Decide the outcome from the record's type and its status fields.
        let statuses = &record.extras().statuses;
        let meaning = match record.kind {
            Some(Kind::Ok) if it.is_marked_as_miss(answer.as_ref(), &parsed.words) => {
                Meaning::Absent
            }
            Some(Kind::Ok)
                if it.may_be_miss(answer.as_ref()) && parsed.words.is_absent(statuses) =>
            {
                Meaning::Absent
            }
            Some(Kind::Ok) if !parsed.is_jepsens && !marked.is_some_and(|it| it.has_outcome) => {
                Meaning::Outcome(parsed.words.outcome_beside_ok(statuses, it.place))
            }
            Some(kind) => Meaning::Outcome(kind),
            None => parsed.words.combine(statuses, it.place)?,
        };
        let mut outcome = match meaning {
            Meaning::Outcome(kind) => kind,
            Meaning::Absent if it.is_read => {
                // The file has an explicit way to say that a read found nothing.
                history.says_nothing = true;
                answer = Some(Value::Null);
                Kind::Ok
            }
            Meaning::Absent => Kind::Fail,
            _ => Kind::Ok,
        };
        if outcome == Kind::Ok || !it.is_read {
            let is_given = match it.is_read {
                true => answer.is_some() || it.is_whole && it.argument.is_some(),
                false => !matches!(it.argument, None | Some(Value::Null)),
            };
            match has_data.get_mut(&it.f) {
                Some((_, is_known)) => *is_known |= is_given,
                None => drop(has_data.insert(it.f.clone(), (it.place, is_given))),
            }
        }
        // An explicit nil shows that the file can express a miss. A missing value does not: a table
        // may have left it out.
        history.says_nothing |= it.is_read && it.is_whole && answer == Some(Value::Null);
        let is_wrapped = it.is_read && it.is_whole && matches!(answer, Some(Value::Map(_)));
        // The response may still change the outcome.
        let value = style.resolve_answer(&it, answer, &mut outcome, &mut parsed.words)?;
        history.says_nothing |= is_wrapped && outcome == Kind::Ok && value == Value::Null;
        let ending = Ending {
            key: record.key.as_ref(),
            outcome,
            answer: &value,
            refusal: parsed.words.refusal.take(),
        };
        parsed.outcome_fit.observe(&it, ending);
        // Some responses are checked only under another operation. For example, a delete that
        // returns the removed value becomes a cas to nil.
        let restated = (outcome == Kind::Ok).then(|| style.restate(&it, &value, &parsed.words));
        record.kind = Some(outcome);
        if is_whole && outcome == Kind::Ok && record.end.is_none() {
            parsed.remarks.add(Remark::NoEnd, it.place.line);
        }
        if !style.ignored.is_empty() {
            record.extras_mut().ignored.append(&mut style.ignored);
        }
        // Write the result back, as the restated operation if there is one.
        match restated.flatten() {
            Some(Restated {
                f,
                argument,
                answer,
            }) => {
                (record.f, *record.result_mut()) = (f.to_owned(), Some(answer));
                if let Some(begun) = begun {
                    let begin = &mut pairs.records[begun];
                    (begin.f, begin.value) = (f.to_owned(), Some(argument));
                }
            }
            None => {
                (record.f, *record.result_mut()) = (it.f, Some(value));
                if let Some(begun) = begun {
                    // A value next to a read's response came from the completion, so it is not the
                    // argument. For such a completion, `it.is_whole` is true, because its response
                    // has a field of its own, but `is_whole` is false.
                    let is_of_end = it.is_read && it.is_whole && !is_whole;
                    pairs.records[begun].value = it.argument.filter(|_| !is_of_end);
                }
            }
        }
    }
    parsed.words.of_call = None;
    if pairs.are_whole && !parsed.decisions.lacks_ends {
        parsed.clock.steps.observe(&pairs.records);
    }

    // Apply the marks again, because the fields of responses are known only at this point.
    parsed
        .words
        .meanings
        .apply_marks(pairs, &mut parsed.mark_usage);
    // If no operation of some name has data, ask which field holds it.
    let mut has_data: Vec<_> = has_data.into_iter().collect();
    has_data.sort_by_key(|(_, (place, _))| place.line);
    for (f, (place, is_given)) in has_data {
        if !is_given && (signature(&f).arguments > 0 || is_query(&f)) {
            ask_for_value(&pairs.records, &f, place)?;
        }
    }
    // If appends returned numbers that are not checked, record the name of their field.
    history.numbers = parsed.result.clone().filter(|_| style.has_append_numbers);
    history.repeats_amounts = style.rules.numbers.repeats_amounts;
    history.notes.extend(parsed.words.summary());
    Ok(())
}

/// An operation whose response is being resolved.
struct PendingAnswer {
    f: String,
    /// True if the operation returns a value that it found.
    is_read: bool,
    /// True if the response has a field of its own, as in a record with both a start and an end.
    /// The value of any other completion may only repeat the argument.
    is_whole: bool,
    /// True if the operation ended with Jepsen's `:ok`, which no word in its response overrides.
    is_certain: bool,
    argument: Option<Value>,
    place: Position,
}

impl PendingAnswer {
    /// Takes the response out of a record. A completion with a field for its response is then
    /// treated as a whole operation.
    fn take_answer(&mut self, record: &mut OpRecord) -> Option<Value> {
        if self.is_whole || record.answer.is_none() {
            return record.result_mut().take();
        }

        self.is_whole = true;
        let repeated = record.value.take();
        if self.is_read || self.argument.is_none() {
            self.argument = repeated;
        }
        record.answer.take()
    }

    /// Returns true if this read found nothing, as in Go's `value, ok := m[key]`. The read has a
    /// status such as `false`, which the user has declared to be a success, and its value is only a
    /// zero.
    fn is_marked_as_miss(&self, answer: Option<&Value>, words: &Vocabulary) -> bool {
        let says_no = matches!(&words.of_call, Some((word, _)) if status_words::is_no(word));
        if !self.is_read || !says_no {
            return false;
        }

        let value = match answer {
            Some(object @ Value::Map(_)) => wrapped_value(object, &self.f),
            None | Some(Value::Bool(false)) => self.argument.clone(),
            Some(value) => Some(value.clone()),
        };
        is_zero(value.as_ref())
    }

    /// Returns true if another field, such as `found`, may say that a read found nothing. A value
    /// with Jepsen's `:ok` is trusted, unless it is Go's zero value.
    fn may_be_miss(&self, answer: Option<&Value>) -> bool {
        self.is_read && (is_zero(answer) || !self.is_certain)
    }
}

/// Returns true for a missing value, nil, or a zero value that Go records in place of nil.
pub(super) fn is_zero(value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null | Value::Int(0)) => true,
        Some(other) => other.as_text() == Some(""),
    }
}
