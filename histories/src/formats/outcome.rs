//! Decides the outcome of each operation in an imported log (ok, fail or info), and its response.
//! Such a log has the user's own names for fields and outcomes. Earlier passes of the import have
//! parsed its lines, found the role of each field, and paired invocations with completions. They
//! leave *records*, each of which is an invocation (`Begin`), a completion, or a whole operation
//! (`Whole`).
//!
//! Logs state outcomes in many ways:
//!
//! | record | outcome | response |
//! |---|---|---|
//! | `{"op":"read","result":7}` | ok | 7 |
//! | `{"op":"read","status":404}` | ok | nil: a *miss*, which is a read that found nothing |
//! | `{"op":"read","result":{"ok":true,"value":7}}` | ok | 7 |
//! | `{"op":"write","value":7,"result":"timeout"}` | info | |
//! | `{"op":"write","value":7,"status":409}` | fail | |
//!
//! So the status fields decide first, and the response may then revise the outcome. A text that
//! some client wrote is always a value, even if it is `timeout`. So is an object, in a file where
//! clients write objects.
//!
//! The file has three parts:
//!
//! 1. `Meanings` holds the user's flags for the import, such as `--outcome busy=fail`.
//! 2. `resolve_outcomes` is the pass. It calls `resolve_operation` for each operation.
//! 3. `PendingAnswer` holds one operation during that call, and reads its status fields.
//!
//! In identifiers, an *answer* is the response of the system under test. A `Kind` is an outcome, or
//! `Invoke`. A *word* is a text of the log that may state an outcome, such as `timeout`.
//! `parsed.words` looks words up, in the user's `Meanings` and among the usual ones.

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
    /// The outcome of each word, from `--outcome WORD=fail`.
    words: BTreeMap<String, Kind>,
    /// The outcomes that apply only to some calls, by their [`marks`] in lower case. A *mark*
    /// selects calls: it is the `node:n3` in `--outcome node:n3=info`.
    marks: BTreeMap<String, Kind>,
    /// The meaning of each field, from `--field NAME=WHAT`.
    fields: BTreeMap<String, String>,
    /// The usual name of each operation, by the file's name for it.
    operations: BTreeMap<String, String>,
    /// The operations that the user's model defines, if it does.
    pub(super) own_operations: Option<OwnOperations>,
    /// True if fractions and large numbers are numbers, and not texts.
    pub(super) keeps_numbers: bool,
    /// The way to order calls with equal times.
    ///
    /// `None` usually means [`Ties::Proved`], which uses only the order that the file proves. To
    /// let calls overlap, that may move some calls of a client to a new process. A lock could then
    /// be released by a process that does not hold it. So for locks, `None` means a guessed order.
    pub ties: Option<Ties>,
    /// With [`Ties::Proved`], one client whose calls stay on one process, and so keep their order.
    /// Keeping the order of two clients would also order their calls against each other, which the
    /// file does not prove. With only one client, no false violation can arise.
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
    /// Applies a choice, which is one flag of the user's reply to a question about the file.
    /// Ignores the choices that concern the check and not the import.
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
        // A text with a colon may be a mark, or a plain word such as `error: busy`. Store it as
        // both.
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

    /// Returns the `WHAT` of the user's `--field NAME=WHAT` for this field, such as `value`.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        let plain = (!self.fields.is_empty()).then(|| normalize(name))?;
        // `OPERATION.answer` names the response of an operation. A flag for `increment.answer` also
        // applies if the file calls that operation `incr`.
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

    /// Returns true if a flag accounts for a field that the import has no use for: `--field`
    /// ignores it, or a mark names it.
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

    /// Returns the file's names for the operation `f`: all that the user has mapped to `f`. Without
    /// any, returns `f` itself, unless the user has mapped that name to another operation.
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

/// For each name of an operation: the position of its first call, and true if some call has data.
/// The data is the response of a read, or the argument of any other operation.
type DataByOperation = BTreeMap<String, (Position, bool)>;

/// Decides the outcome and the response of every operation, and notes its decisions in `history`.
///
/// 1. Apply the user's marks, such as `--outcome node:n3=info`. If the user's model defines the
///    operations, `own_operations` does the rest.
/// 2. Learn the conventions of the file from all its records.
/// 3. Resolve each operation.
/// 4. Refuse the file if some operation never has its data, such as writes without any value. The
///    data is then probably in a field that was not recognised.
/// 5. Note the conventions that the checkers must know.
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

    // A recorder may leave out a field such as `ok` when it is false, as Go's `omitempty` does.
    let omitted = &mut parsed.omitted_false;
    omitted.observe(pairs, &mut parsed.words);
    if let Some(question) = omitted.resolve(pairs, &mut parsed.words) {
        history.ask(question);
    }
    // Learn how the file writes responses, for example whether its numbers are HTTP codes.
    parsed.style.observe(pairs, &parsed.words.meanings);
    parsed.decisions.answers = parsed.style.rules;

    let mut data_by_operation = DataByOperation::new();
    for at in 0..pairs.records.len() {
        let record = &pairs.records[at];
        if !record.is_nemesis() && record.part != Begin {
            resolve_operation(at, pairs, parsed, history, &mut data_by_operation)?;
        }
    }
    // A meaning that applied only to the last call must not outlast it.
    parsed.words.of_call = None;

    // Look for a clock that was set back. That needs the outcomes, and times that the file itself
    // gives.
    if pairs.are_whole && !parsed.decisions.lacks_ends {
        parsed.clock.steps.observe(&pairs.records);
    }

    // Apply the marks again, because the fields of responses are known only at this point.
    parsed
        .words
        .meanings
        .apply_marks(pairs, &mut parsed.mark_usage);

    // If no operation of some name has data, `ask_for_value` fails with the question which field
    // holds it. Begin with the name that comes first in the file.
    let mut in_file_order: Vec<_> = data_by_operation.into_iter().collect();
    in_file_order.sort_by_key(|(_, (place, _))| place.line);
    for (f, (place, is_given)) in in_file_order {
        if !is_given && (signature(&f).arguments > 0 || is_query(&f)) {
            ask_for_value(&pairs.records, &f, place)?;
        }
    }

    // If appends returned numbers that are not checked, record the name of their field.
    history.numbers = parsed
        .result
        .clone()
        .filter(|_| parsed.style.has_append_numbers);
    // Record whether the completions of `add` only repeat its amount, so that no checker takes them
    // for sums.
    history.repeats_amounts = parsed.style.rules.numbers.repeats_amounts;
    history.notes.extend(parsed.words.summary());
    Ok(())
}

/// Resolves the operation that the record at position `end_at` completes, and writes the result
/// into its records.
///
/// 1. Take the name, the argument and the response out of the records.
/// 2. Decide the outcome from the record's type and its status fields.
/// 3. Resolve the response, which may still change the outcome.
/// 4. Write the name, the argument and the response back.
///
/// This also sets `history.says_nothing` when it sees an explicit miss. The flag means that the
/// file has a way to *say* that a read found *nothing*. Without it, `verify` has to ask whether a
/// read of nil was a miss, or has an unknown result.
fn resolve_operation(
    end_at: usize,
    pairs: &mut PairedRecords,
    parsed: &mut RecordSet,
    history: &mut History,
    data_by_operation: &mut DataByOperation,
) -> ParseResult<()> {
    // 1. Take the operation out. A whole operation is its own invocation.
    let begin_at = pairs.begins[end_at];
    let is_whole_record = pairs.records[end_at].part == Whole;
    // A completion need not repeat the name of its operation.
    let f = match (&*pairs.records[end_at].f, begin_at) {
        ("", Some(begin_at)) => pairs.records[begin_at].f.clone(),
        _ => std::mem::take(&mut pairs.records[end_at].f),
    };
    let mut call = PendingAnswer {
        is_read: is_query(&f),
        has_response_field: is_whole_record,
        is_jepsens_ok: parsed.is_jepsens && pairs.records[end_at].kind == Some(Kind::Ok),
        argument: begin_at.and_then(|begin_at| pairs.records[begin_at].value.take()),
        place: pairs.records[end_at].place,
        f,
    };
    let record = &mut pairs.records[end_at];
    let mut answer = call.take_answer(record);

    // Prepare `parsed.words` for this call. A mark may give a word a meaning in this call only
    // (`of_call`). If a word makes the call fail, the lookups below note it in `refusal`.
    let marked = record.extras().marked.as_ref();
    parsed.words.of_call = marked.and_then(|it| it.meaning.clone());
    parsed.words.refusal = None;

    // 2. Decide the outcome.
    let stated = call.stated_outcome(record, answer.as_ref(), parsed)?;
    let mut outcome = match stated {
        Meaning::Outcome(kind) => kind,
        // `Absent` means "not found". That is a successful read of nil, but a failed update.
        Meaning::Absent if call.is_read => {
            history.says_nothing = true;
            answer = Some(Value::Null);
            Kind::Ok
        }
        Meaning::Absent => Kind::Fail,
        // No field says anything, and the default is success.
        _ => Kind::Ok,
    };
    // A read that did not succeed has no response in any file, so it says nothing about missing
    // data.
    if outcome == Kind::Ok || !call.is_read {
        let is_given = call.has_data(answer.as_ref());
        match data_by_operation.get_mut(&call.f) {
            Some((_, is_ever_given)) => *is_ever_given |= is_given,
            None => drop(data_by_operation.insert(call.f.clone(), (call.place, is_given))),
        }
    }

    // 3. Resolve the response. A miss is explicit if the response is nil, or an object around nil
    //    such as `{"value":null}`. A response that is absent is no explicit miss, because a table
    //    may have left it out.
    let is_read_with_field = call.is_read && call.has_response_field;
    history.says_nothing |= is_read_with_field && answer == Some(Value::Null);
    let is_wrapped = is_read_with_field && matches!(answer, Some(Value::Map(_)));
    let style = &mut parsed.style;
    let value = style.resolve_answer(&call, answer, &mut outcome, &mut parsed.words)?;
    history.says_nothing |= is_wrapped && outcome == Kind::Ok && value == Value::Null;

    // Keep statistics, to notice later if a word for failure was misread, as when no write
    // succeeds.
    let ending = Ending {
        key: record.key.as_ref(),
        outcome,
        answer: &value,
        refusal: parsed.words.refusal.take(),
    };
    parsed.outcome_fit.observe(&call, ending);

    // Some responses are checked only under another operation. For example, a delete that returns
    // the removed value becomes a cas to nil.
    let restated = (outcome == Kind::Ok).then(|| style.restate(&call, &value, &parsed.words));
    record.kind = Some(outcome);
    if is_whole_record && outcome == Kind::Ok && record.end.is_none() {
        parsed.remarks.add(Remark::NoEnd, call.place.line);
    }
    // The unchecked parts of the response join the record's ignored fields, which the report lists.
    if !style.ignored.is_empty() {
        record.extras_mut().ignored.append(&mut style.ignored);
    }

    // 4. Write the result back, as the restated operation if there is one.
    match restated.flatten() {
        Some(Restated {
            f,
            argument,
            answer,
        }) => {
            (record.f, *record.result_mut()) = (f.to_owned(), Some(answer));
            if let Some(begin_at) = begin_at {
                let begin = &mut pairs.records[begin_at];
                (begin.f, begin.value) = (f.to_owned(), Some(argument));
            }
        }
        None => {
            (record.f, *record.result_mut()) = (call.f, Some(value));
            if let Some(begin_at) = begin_at {
                // The completion of a read may have a `value` next to its response. `take_answer`
                // has put that into `argument`, but it does not belong in the invocation.
                let is_from_completion = is_read_with_field && !is_whole_record;
                pairs.records[begin_at].value = call.argument.filter(|_| !is_from_completion);
            }
        }
    }
    Ok(())
}

/// An operation whose response is being resolved.
struct PendingAnswer {
    /// The name of the operation.
    f: String,
    /// True if the operation returns a value that it found.
    is_read: bool,
    /// True if the response has a field of its own, as in the record of a whole operation.
    /// Otherwise it is the `value` of a completion, which may only repeat the argument.
    has_response_field: bool,
    /// True if the operation ended with Jepsen's `:ok`, which no word in its response overrides.
    is_jepsens_ok: bool,
    /// The argument. A read has none, so this is any value that it has next to its response.
    argument: Option<Value>,
    place: Position,
}

impl PendingAnswer {
    /// Takes the response out of a record. A completion may have a field for the response next to
    /// its `value`, as in `{"type":"ok","value":7,"result":true}`. It is then treated like a whole
    /// operation, whose `value` is the argument.
    fn take_answer(&mut self, record: &mut OpRecord) -> Option<Value> {
        if self.has_response_field || record.answer.is_none() {
            return record.result_mut().take();
        }

        self.has_response_field = true;
        let repeated = record.value.take();
        if self.is_read || self.argument.is_none() {
            self.argument = repeated;
        }
        record.answer.take()
    }

    /// Returns the outcome that the record's type and its status fields state.
    fn stated_outcome(
        &self,
        record: &OpRecord,
        answer: Option<&Value>,
        parsed: &mut RecordSet,
    ) -> ParseResult<Meaning> {
        let statuses = &record.extras().statuses;
        let marked = record.extras().marked.as_ref();
        // In Jepsen's format, and in a user's mark, `ok` says that the call took effect. In other
        // logs, it may only say that the call returned, next to a status such as `"swapped":false`.
        let is_ok_final = parsed.is_jepsens || marked.is_some_and(|it| it.has_outcome);
        let words = &mut parsed.words;
        Ok(match record.kind {
            // The type `ok` may still come with a miss, by the user's mark or by a status.
            Some(Kind::Ok) if self.is_marked_as_miss(answer, words) => Meaning::Absent,
            Some(Kind::Ok) if self.may_be_miss(answer) && words.is_absent(statuses) => {
                Meaning::Absent
            }
            Some(Kind::Ok) if !is_ok_final => {
                Meaning::Outcome(words.outcome_beside_ok(statuses, self.place))
            }
            Some(kind) => Meaning::Outcome(kind),
            // The record has no type, so only its status fields decide.
            None => words.combine(statuses, self.place)?,
        })
    }

    /// Returns true if a read has a response, or if any other operation has an argument.
    fn has_data(&self, answer: Option<&Value>) -> bool {
        if !self.is_read {
            return !matches!(self.argument, None | Some(Value::Null));
        }
        // The record of a whole read may have its response in `value`.
        answer.is_some() || (self.has_response_field && self.argument.is_some())
    }

    /// Returns true for a miss in the style of Go's `value, ok := m[key]`, which gives 0 and
    /// `false`. A status such as `false` usually means failure. If the user's mark declares it a
    /// success, and the value is only a zero, then the read found nothing.
    fn is_marked_as_miss(&self, answer: Option<&Value>, words: &Vocabulary) -> bool {
        let says_no = matches!(&words.of_call, Some((word, _)) if status_words::is_no(word));
        if !self.is_read || !says_no {
            return false;
        }

        let value = match answer {
            Some(object @ Value::Map(_)) => wrapped_value(object, &self.f),
            // The response is absent, or is the `false` itself, so the value stands next to it.
            None | Some(Value::Bool(false)) => self.argument.clone(),
            Some(value) => Some(value.clone()),
        };
        is_zero(value.as_ref())
    }

    /// Returns true if a status such as `"found":false` is allowed to turn this read into a miss. A
    /// status cannot override a value that came with Jepsen's `:ok`, unless that is a zero value.
    fn may_be_miss(&self, answer: Option<&Value>) -> bool {
        self.is_read && (is_zero(answer) || !self.is_jepsens_ok)
    }
}

/// Returns true for a missing value, nil, or a zero value that Go records in place of nil.
pub(super) fn is_zero(value: Option<&Value>) -> bool {
    match value {
        None | Some(Value::Null | Value::Int(0)) => true,
        Some(other) => other.as_text() == Some(""),
    }
}
