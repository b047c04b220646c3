//! Turns the response that an imported log records (here called the *answer*) into the value that
//! the checkers expect. A log may record a plain value, a status word, an HTTP code, or an object
//! around the value:
//!
//! | call | recorded response | outcome | value for the checkers |
//! |---|---|---|---|
//! | read | `{"ok":true,"value":7}` | ok | 7 |
//! | read | `"not found"` | ok | nil |
//! | write 7 | `"OK"` or `200` | ok | 7, because an update's completion repeats its argument |
//! | write 7 | `"timeout"` or `503` | info | |
//! | cas | `false`, `0` or `"no"` | ok | `false`: it found another value |
//!
//! One response alone is often ambiguous: `"timeout"` is a value if some client wrote it. So the
//! parent module first lets an [`AnswerStyle`] observe the records, which yields the file's rules.
//! It then passes each call, as a `PendingAnswer`, to `resolve_answer`.
//!
//! `resolve_answer` has four numbered steps, and uses the functions that follow it:
//!
//! | function | handles |
//! |---|---|
//! | `outcome_of_status_response` | a read whose response is only a status, next to its value |
//! | `unwrap_answer` | an object or a word, which may report a failure |
//! | `result_of_success` | the bare response of a successful call, with the help of the next two |
//! | `has_swapped` | the response of a cas |
//! | `result_of_update` | the response of any other update |
//!
//! A response may have a field of its own (`has_response_field`). Otherwise the log is in Jepsen's
//! style, where the response is the `value` of a completion, and may only repeat the argument.
//!
//! `words: Vocabulary` gives each status word a `Meaning`:
//!
//! | meaning | example |
//! |---|---|
//! | `Outcome` | `OK`, `timeout` |
//! | `Wrong`, a vague failure | `false`, `error` |
//! | `Absent` | `not found` |
//! | `Nothing` | `null`, an empty text |
//! | `Unknown` | any word that it does not know |

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use super::numbers::{NumberAnswers, NumberMeanings};
use super::status_words::{
    Meaning, StatusField, StatusKind, Vocabulary, is_http, is_no, is_nothing, retain_statuses,
};
use super::{Meanings, PendingAnswer, is_zero};
use crate::formats::ambiguity;
use crate::formats::fields::RecordPart::End;
use crate::formats::fields::{Field, IgnoredFields, OpRecord, is_cas};
use crate::formats::pairs::PairedRecords;
use crate::formats::source::ParseResult;
use crate::objects::{canonical_name, is_known, is_query};
use crate::synonyms::normalize;
use crate::{Choice, Kind, Question, Value};

/// The name of an addition that returns the new value.
const ADD_AND_GET: &str = "add-and-get";

/// The name by which flags refer to the responses of swaps.
const SWAP_ANSWER: &str = "swap.answer";

/// The conventions for responses that all operations of a file show together.
#[derive(Clone, Copy, Default, PartialEq)]
pub struct AnswerRules {
    /// True if the latest records change the meaning of a response that is already resolved, as
    /// when a client writes the text `timeout`. That can happen if a long file is read in batches.
    /// The rules then differ from those of the first batch, so the file is read again as a whole.
    changes_earlier_answer: bool,
    /// True if clients wrote objects. An object in a response is then a value, and is not
    /// unwrapped.
    writes_objects: bool,
    /// True if clients wrote other values than objects.
    writes_others: bool,
    /// True if the responses of a cas have numbers other than 0 and 1.
    has_cas_numbers: bool,
    write_numbers: WriteNumbers,
    /// True if some read returned a number that is not an HTTP code. A read's number that looks
    /// like a code, such as 404, is then a value too.
    reads_answer_values: bool,
    /// The meaning of the responses of additions and removals. For example, an increment may return
    /// the new value, or only acknowledge.
    pub(super) numbers: NumberMeanings,
    /// True if messages are polled with their offsets.
    has_offsets: bool,
}

/// The meaning of the numbers that writes returned.
#[derive(Clone, Copy, Default, PartialEq)]
enum WriteNumbers {
    /// There are none, or some cannot be HTTP codes.
    #[default]
    NotHttp,
    /// All look like HTTP codes, but none means success. They may be something else, such as the
    /// revisions of a store.
    MaybeHttp,
    /// All are HTTP codes, and at least one means success.
    Http,
}

/// Resolves responses by the rules that the records so far show.
#[derive(Default)]
pub struct AnswerStyle {
    pub(super) rules: AnswerRules,
    /// The written texts that could be mistaken for a status.
    written_texts: HashSet<String>,
    /// The responses that were taken for an outcome, because no client had written them.
    status_texts: HashSet<String>,
    /// The observations from which `rules.numbers` is inferred.
    number_answers: NumberAnswers,
    /// True if some cas has returned no.
    has_cas_no: bool,
    /// True if some cas has returned yes.
    has_cas_yes: bool,
    /// True if some cas had no response. `has_swapped` has then gone by the two fields above, so a
    /// later change of them may change its meaning.
    has_silent_cas: bool,
    /// True if a write returned a number that is not an HTTP code.
    has_non_http_number: bool,

    /// True if a swap returned nil, and the user has not said whether that is the previous value.
    has_unclear_swap: bool,
    /// True if appends returned numbers that were not checked.
    pub(super) has_append_numbers: bool,
    /// The parts of the last response that were not checked.
    pub(super) ignored: IgnoredFields,
}

/// A successful call, rewritten as another operation whose specification checks its response.
pub(super) struct Restated {
    pub(super) f: &'static str,
    pub(super) argument: Value,
    pub(super) answer: Value,
}

impl Restated {
    fn cas(old: Value, new: Value) -> Restated {
        let both = Value::List(vec![old, new]);
        Restated {
            f: "cas",
            argument: both.clone(),
            answer: both,
        }
    }
}

/// Returns true if a text may be a word or a sentence about an outcome. A single word with a digit,
/// such as `v17`, is a value.
fn may_be_status(text: &str) -> bool {
    text.len() <= 1 << 10
        && (is_nothing(text)
            || text.contains(' ')
            || !text.bytes().any(|byte| byte.is_ascii_digit()))
}

/// Returns true if a value may carry an outcome. A text counts only if `is_answer`, which says that
/// it is a real response, and not a repeated argument.
fn may_hold_status(value: &Value, is_answer: bool) -> bool {
    match value {
        Value::Text(text) => is_answer && may_be_status(text),
        _ => matches!(value, Value::Map(_)),
    }
}

/// Returns true if an operation that writes nothing has an empty text for its value, as Go prints
/// an unset field.
fn has_unused_value(record: &OpRecord) -> bool {
    record.value.as_ref().and_then(Value::as_text) == Some("")
        && (is_query(&record.f) || canonical_name(&["delete"], &record.f).is_some())
}

fn in_lower_case(f: &str) -> Cow<'_, str> {
    if f.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Cow::Owned(f.to_ascii_lowercase());
    }
    Cow::Borrowed(f)
}

fn is_write(f: &str) -> bool {
    matches!(
        f,
        "write" | "put" | "set" | "w" | "append" | "delete" | "store" | "update"
    )
}

/// Returns true if a response of no to `f` can only mean that it had no effect.
fn may_be_refused(f: &str) -> bool {
    matches!(
        f,
        "transfer" | "withdraw" | "deposit" | "enqueue" | "offer" | "push"
    )
}

/// Returns true for an increment or a decrement.
pub fn is_count(f: &str) -> bool {
    canonical_name(&["increment", "decrement"], f).is_some()
}

pub(super) fn is_lock(f: &str) -> bool {
    matches!(f, "acquire" | "lock" | "trylock" | "try_lock" | "renew")
}

/// Returns true if a text consists of words only, and so is not an id or a number.
fn is_word(text: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphabetic() || b"_- ".contains(&byte);
    text.len() > 1 && text.bytes().all(is_part)
}

/// Returns true for a list of `[offset, message]`.
fn are_offsets(value: &Value) -> bool {
    let is_one = |one: &Value| matches!(one.as_list(), Some([Value::Int(_), _]));
    matches!(value, Value::List(all) if !all.is_empty() && all.iter().all(is_one))
}

fn parse_bool(answer: &Value) -> Option<bool> {
    match answer {
        Value::Bool(truth) => Some(*truth),
        Value::Int(0) => Some(false),
        Value::Int(1) => Some(true),
        Value::Text(word) if is_no(word) => Some(false),
        Value::Text(word) => {
            let yes = "true yes y t 1 ok success swapped stored done";
            let plain = normalize(word);
            yes.split(' ').any(|word| word == plain).then_some(true)
        }
        _ => None,
    }
}

impl PendingAnswer {
    /// Returns an error that asks the user which outcome this response means.
    fn ask_meaning<T>(&self, f: &str, answer: &Value) -> ParseResult<T> {
        ambiguity::ask_outcome(self.place, &format!("a {f} returned"), &answer.to_text())
    }
}

impl AnswerStyle {
    /// Updates the rules with more records.
    pub(super) fn observe(&mut self, pairs: &PairedRecords, meanings: &Meanings) {
        self.rules.numbers = self.number_answers.observe(pairs, meanings);
        for record in pairs.records.iter().filter(|it| !it.is_nemesis()) {
            if record.part != End && !has_unused_value(record) {
                // The argument of a transfer is an object, and a read of all accounts returns one.
                self.rules.writes_objects |= record.f.eq_ignore_ascii_case("transfer");
                record
                    .value
                    .iter()
                    .for_each(|value| self.add_written(value));
            }

            let is_poll = matches!(&*record.f, "poll" | "Poll" | "consume");
            self.rules.has_offsets |= is_poll && record.result().is_some_and(are_offsets);
            if let Some(answer) = &record.answer {
                self.observe_answer(&record.f, answer);
            }
        }
        if self.has_non_http_number {
            self.rules.write_numbers = WriteNumbers::NotHttp;
        }
    }

    /// Updates the rules with one response to the operation `f`.
    fn observe_answer(&mut self, f: &str, answer: &Value) {
        if is_cas(f) {
            match parse_bool(answer) {
                Some(truth) => {
                    let is_seen = match truth {
                        true => &mut self.has_cas_yes,
                        false => &mut self.has_cas_no,
                    };
                    let was_seen = std::mem::replace(is_seen, true);
                    self.rules.changes_earlier_answer |= self.has_silent_cas && !was_seen;
                }
                None => self.rules.has_cas_numbers |= matches!(answer, Value::Int(_)),
            }
        }
        if let Value::Int(number @ 1..) = *answer {
            self.rules.reads_answer_values |= !is_http(number) && is_query(f);
        }
        if let Value::Int(number) = *answer
            && is_write(&in_lower_case(f))
        {
            self.has_non_http_number |= !is_http(number);
            let has_success = self.rules.write_numbers == WriteNumbers::Http || number < 300;
            self.rules.write_numbers = if has_success {
                WriteNumbers::Http
            } else {
                WriteNumbers::MaybeHttp
            };
        }
    }

    /// Records the fields of a response that are not checked, so that the report can list them.
    /// Skips those that only give a client, a node, a time or an index.
    fn note_ignored_fields(&mut self, fields: impl IntoIterator<Item = (String, Value)>) {
        for (name, value) in fields {
            if !Field::named(&name).is_some_and(|it| it.is_inert() || it == Field::Index) {
                self.ignored.push((format!("answer.{name}"), value));
            }
        }
    }

    /// Records the argument of a call, so that a response with the same text counts as a value.
    fn add_written(&mut self, value: &Value) {
        match value {
            Value::Null => {}
            Value::Map(_) => self.rules.writes_objects = true,
            Value::List(all) => all.iter().for_each(|each| self.add_scalar(each)),
            other => self.add_scalar(other),
        }
    }

    fn add_scalar(&mut self, value: &Value) {
        self.rules.writes_others = true;
        if let Value::Text(text) = value
            && may_be_status(text)
        {
            self.rules.changes_earlier_answer |= self.status_texts.contains(text);
            self.written_texts.insert(text.clone());
        }
    }

    /// Rewrites a successful call as another operation, if only that one checks its response.
    pub(super) fn restate(
        &mut self,
        call: &PendingAnswer,
        answer: &Value,
        words: &Vocabulary,
    ) -> Option<Restated> {
        // A delete that returns the removed value is a cas from that value to nil.
        if self.rules.numbers.is_removed_value(call) {
            return Some(Restated::cas(answer.clone(), Value::Null));
        }

        // To a specification, a swap that returns nil has an unknown result. If the user says that
        // it found no value, it is a cas from nil.
        if call.f == "swap" && *answer == Value::Null {
            let meaning = words.meanings.field(SWAP_ANSWER);
            self.has_unclear_swap |= meaning.is_none();
            let new = call
                .argument
                .clone()
                .filter(|_| meaning == Some("result"))?;
            return Some(Restated::cas(Value::Null, new));
        }

        // An addition that returns the new value is an `add-and-get`.
        let (Some(Value::Int(by)), Value::Int(_)) = (&call.argument, answer) else {
            return None;
        };
        let is_decrement = || canonical_name(&["decrement"], &call.f).is_some();
        self.rules.numbers.is_new_value(&call.f).then(|| Restated {
            f: ADD_AND_GET,
            argument: Value::Int(by.saturating_mul(if is_decrement() { -1 } else { 1 })),
            answer: answer.clone(),
        })
    }

    /// Returns the questions about two unclear kinds of response: deletes that always return no,
    /// and swaps that return nil. `tribunal verify` tries their answers, and asks the user if the
    /// verdicts differ.
    pub(in crate::formats) fn questions(&self) -> Vec<Question> {
        let mut questions = Vec::from_iter(self.number_answers.question());
        if self.has_unclear_swap {
            let topic = "whether a swap that returned nil has an unknown result (none), or found no \
                         value (result)";
            let answers = ["none", "result"].map(|it| Choice::field(SWAP_ANSWER, it));
            // The second answer only checks more, so it can only change a valid verdict.
            let (is_valid, is_open_ended) = (true, false);
            questions.push(Question::new(topic, answers).limited_to(is_valid, is_open_ended));
        }
        questions
    }

    /// Returns the response of an operation, as its specification expects it. Updates `outcome` if
    /// the response reveals another one. `outcome` begins as the one that the status fields state.
    pub(super) fn resolve_answer(
        &mut self,
        call: &PendingAnswer,
        mut answer: Option<Value>,
        outcome: &mut Kind,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = call.argument.as_ref().unwrap_or(&Value::Null);
        let f = in_lower_case(&call.f);

        // 1. A read's response may be only a status, as in `"value":7,"result":"OK"`. The value is
        //    then in `argument`, and step 4 returns it.
        if call.is_read
            && call.has_response_field
            && *outcome == Kind::Ok
            && let Some(given) = &answer
            && let Some(kind) = self.outcome_of_status_response(given, argument, words)
        {
            *outcome = kind;
            answer = None;
        }

        // 2. The response of a call that seems successful may still report a failure. The exception
        //    is a generated id that ended with Jepsen's `:ok`, as in Maelstrom. That may be any
        //    value.
        let is_id = call.is_jepsens_ok && f == "generate";
        if !is_id && let (Some(given), Kind::Ok) = (&mut answer, *outcome) {
            // The user has given this response an outcome, with `--outcome`.
            if !call.is_read
                && call.has_response_field
                && let Some(kind) = words.user_outcome(&given.to_text())
            {
                *outcome = kind;
                return Ok(argument.clone());
            }
            if may_hold_status(given, call.has_response_field || call.is_read) {
                // A word or an object. Only the user can override Jepsen's `:ok`.
                let reported = self.unwrap_answer(&f, call, given, words)?;
                if !call.is_jepsens_ok || words.user_outcome(&given.to_text()).is_some() {
                    *outcome = reported;
                }
            } else if call.has_response_field
                && is_write(&f)
                && self.rules.write_numbers != WriteNumbers::NotHttp
                && matches!(*given, Value::Int(_))
            {
                // An HTTP code. Unless the file surely has such codes, ask before failing a write.
                let is_surely_http = self.rules.write_numbers == WriteNumbers::Http;
                match words.classify_field(StatusKind::Http, given) {
                    Meaning::Outcome(Kind::Ok) => {}
                    _ if !is_surely_http => return call.ask_meaning(&f, given),
                    Meaning::Outcome(kind) => *outcome = kind,
                    _ => *outcome = Kind::Fail,
                }
            }
        }

        // 3. A call that a full queue or an empty account refuses has no effect.
        let is_refused = match &answer {
            Some(Value::Bool(is_done)) => !is_done,
            // The text "0" may be a number, such as a balance or a position.
            Some(Value::Text(word)) => is_no(word) && word != "0",
            _ => false,
        };
        if *outcome == Kind::Ok && is_refused && may_be_refused(&f) {
            *outcome = Kind::Fail;
        }
        if *outcome != Kind::Ok {
            // An unsuccessful call has no result. As in Jepsen, its completion repeats the
            // argument.
            let repeated = call.has_response_field.then(|| argument.clone());
            return Ok(repeated.or(answer).unwrap_or_default());
        }

        // 4. The call has succeeded.
        self.result_of_success(&f, answer, call, words)
    }

    /// Returns the value to record for a successful call, whose response is already unwrapped.
    fn result_of_success(
        &mut self,
        f: &str,
        answer: Option<Value>,
        call: &PendingAnswer,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = call.argument.as_ref().unwrap_or(&Value::Null);
        // In Jepsen's style, a write's completion repeats the argument, and any other holds the
        // result.
        let is_as_in_jepsen = |answer: &Value| {
            matches!(answer, Value::Null | Value::List(_)) || answer == argument || !is_write(f)
        };
        // The first case that applies decides.
        match answer.map(|answer| self.rules.numbers.parse(f, answer)) {
            // A read returns the value that it found.
            Some(answer) if call.is_read => Ok(answer),
            // A delete returns the removed value. Go writes `""` if there was none.
            answer if self.rules.numbers.is_removed_value(call) => Ok(answer
                .filter(|it| it.as_text() != Some(""))
                .unwrap_or_default()),
            // A delete says whether it found anything, as Redis does with 1 or 0.
            Some(answer) if let Some(found) = self.rules.numbers.removal_answer(call, &answer) => {
                Ok(found)
            }
            // The completion of an addition repeats its amount, perhaps without the sign.
            Some(answer) if f == "add" && self.rules.numbers.is_repeat(call, &answer) => {
                Ok(argument.clone())
            }
            // A completion in Jepsen's style stays as it is.
            answer if !call.has_response_field && answer.as_ref().is_none_or(is_as_in_jepsen) => {
                Ok(answer.unwrap_or_default())
            }
            answer if is_cas(f) => match self.has_swapped(call, answer, words)? {
                true => Ok(argument.clone()),
                false => Ok(Value::Bool(false)),
            },
            Some(answer) => self.result_of_update(f, answer, call, words),
            // An update without a response repeats its argument. A read has its value there.
            None => Ok(argument.clone()),
        }
    }

    /// Returns the outcome that a response reports, and reduces the response to its bare value.
    fn unwrap_answer(
        &mut self,
        f: &str,
        call: &PendingAnswer,
        answer: &mut Value,
        words: &mut Vocabulary,
    ) -> ParseResult<Kind> {
        if let Value::Map(fields) = answer
            && !self.rules.writes_objects
        {
            // The object's statuses come first. If they report no success, its value does not
            // matter.
            let wrapped = WrappedAnswer::parse(fields, &call.f);
            let statuses = wrapped.as_ref().map_or(&[][..], |it| &it.statuses);
            match words.combine(statuses, call.place)? {
                Meaning::Outcome(Kind::Ok) | Meaning::Nothing => {}
                Meaning::Absent if call.is_read => {
                    *answer = Value::Null;
                    return Ok(Kind::Ok);
                }
                Meaning::Outcome(kind) => return Ok(kind),
                _ => return Ok(Kind::Fail),
            }

            // Plain values were written, so a read's object must hold its value in some field.
            // Refuse the file if that field has an unknown name.
            let has_only_unknown_fields =
                |it: &WrappedAnswer| it.name.is_none() && !it.others.is_empty();
            let is_read = matches!(f, "read" | "get") && self.rules.writes_others;
            if is_read && wrapped.as_ref().is_none_or(has_only_unknown_fields) {
                let names: Vec<&str> = fields.keys().take(6).map(String::as_str).collect();
                return Err(call.place.expected(format!(
                    "the value of a {f} in a field `value`, found an object with the fields {}; \
                     rename the one that holds it",
                    names.join(", ")
                )));
            }
            let Some(mut wrapped) = wrapped else {
                return Ok(Kind::Ok);
            };

            // A cas has swapped if its object has no field for a value, or `"swapped":true`, or
            // `"ok":true` next to an unset value.
            let has_value = match &wrapped.value {
                // If writes return 0, then 0 is only a status, or the default of an unset field.
                Value::Int(0) => !self.rules.numbers.is_zero_no_answer,
                other => !is_zero(Some(other)),
            };
            let is_yes = |it: &StatusField| {
                let says_ok = it.kind == StatusKind::Ok && it.value == Value::Bool(true);
                it.says_swapped() || (says_ok && !has_value)
            };
            if is_cas(f) && (wrapped.name.is_none() || wrapped.statuses.iter().any(is_yes)) {
                wrapped.value = Value::Bool(true);
            }
            *answer = wrapped.value;

            // The other fields are not checked, and may lead to a question. Leave out a read's
            // fields that have digits: they are versions or dates, which do not change what the
            // read returned.
            let may_matter = |(_, value): &(_, Value)| {
                !call.is_read || !value.to_text().contains(char::is_numeric)
            };
            self.note_ignored_fields(wrapped.others.into_iter().filter(may_matter));
            // The value may be another object, or a status word.
            return self.unwrap_answer(f, call, answer, words);
        }

        // The response is no wrapper, but it may be a status word.
        let Value::Text(text) = answer else {
            return Ok(Kind::Ok);
        };
        // A text that some client wrote is a value.
        if !may_be_status(text) || self.written_texts.contains(text) {
            return Ok(Kind::Ok);
        }
        Ok(match (self.classify_unwritten(text, words), call.is_read) {
            (Meaning::Nothing | Meaning::Absent, true) => {
                *answer = Value::Null;
                Kind::Ok
            }
            // A plain no may be a value, such as a flag that is off.
            (Meaning::Wrong(Kind::Fail), _) if is_no(text) => Kind::Ok,
            (Meaning::Outcome(kind) | Meaning::Wrong(kind), _) => kind,
            (Meaning::Absent, false) => Kind::Fail,
            _ => Kind::Ok,
        })
    }

    /// Classifies a text that no client has written so far. Remembers it if it counts as a status,
    /// in case a later record writes it.
    fn classify_unwritten(&mut self, text: &str, words: &mut Vocabulary) -> Meaning {
        let meaning = words.classify(text);
        if meaning != Meaning::Unknown && !self.status_texts.contains(text) {
            self.status_texts.insert(text.to_owned());
        }
        meaning
    }

    /// Returns the outcome of a read whose response is only a status: `"OK"`, or a boolean or an
    /// HTTP code next to a value. `beside` is the other field, which may hold that value. Returns
    /// `None` for any other response.
    fn outcome_of_status_response(
        &mut self,
        answer: &Value,
        beside: &Value,
        words: &mut Vocabulary,
    ) -> Option<Kind> {
        let has_value = !matches!(beside, Value::Null | Value::List(_) | Value::Map(_));
        match (answer, beside) {
            (Value::Text(word), _) if may_be_status(word) && !self.written_texts.contains(word) => {
                let is_ok = self.classify_unwritten(word, words) == Meaning::Outcome(Kind::Ok);
                is_ok.then_some(Kind::Ok)
            }
            (Value::Bool(is_ok), Value::Int(_) | Value::Text(_)) => {
                if !is_ok {
                    words.note_refusal("false");
                }
                Some(if *is_ok { Kind::Ok } else { Kind::Fail })
            }
            // Other reads have returned numbers as values, so this is no code either.
            (Value::Int(_), _) if self.rules.reads_answer_values => None,
            (Value::Int(number), _) if has_value && is_http(*number) && answer != beside => {
                match words.classify_field(StatusKind::Http, answer) {
                    Meaning::Outcome(kind) => Some(kind),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// Returns the result to record for a successful update that has a response.
    fn result_of_update(
        &mut self,
        f: &str,
        answer: Value,
        call: &PendingAnswer,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = call.argument.as_ref().unwrap_or(&Value::Null);
        let word = answer.as_text().filter(|it| is_word(it));
        let meaning = word.map(|it| words.classify(it));
        let is_sum = self.rules.numbers.is_new_value(f);
        let is_offset = self.rules.has_offsets && matches!(f, "send" | "produce");

        // Two kinds of response leave it unclear whether the update took effect: a no to a write,
        // and a word of unknown meaning. The user is asked about these, unless the response may be
        // just data. `is_known` is true for an operation that Tribunal has a specification for.
        let is_no_to_write = is_write(f) && parse_bool(&answer) == Some(false);
        let is_unknown_word =
            meaning == Some(Meaning::Unknown) && call.has_response_field && is_known(f);
        let may_be_data = match &answer {
            Value::Text(text) => self.written_texts.contains(text),
            answer => matches!(answer, Value::Int(_)),
        };
        let is_unclear = (is_no_to_write || is_unknown_word) && !may_be_data;

        Ok(match (f, &answer) {
            // The specifications check these responses. Nil stands for one that cannot be
            // interpreted.
            ("contains", _) => parse_bool(&answer).map_or(Value::Null, Value::Bool),
            ("add-and-get" | "get-and-add", Value::Int(_)) | ("count", _) => answer,
            ("add-and-get" | "get-and-add", _) => Value::Null,
            // The new value of a counter, the offset of a message, or the fencing token of a lock.
            (_, Value::Int(_)) if is_sum || is_offset || is_lock(f) => answer,
            // A queue's `remove` returns its first element, and a swap the previous value.
            ("remove", _) if *argument == Value::Null => answer,
            ("swap", _) => answer,

            // A lock's word must be a clear no, or a clear yes.
            (_, Value::Text(word)) if is_lock(f) && is_no(word) => Value::Bool(false),
            _ if is_lock(f) && meaning == Some(Meaning::Outcome(Kind::Ok)) => argument.clone(),
            _ if is_lock(f) && meaning.is_some() => return call.ask_meaning(f, &answer),
            _ if is_unclear => return call.ask_meaning(f, &answer),

            // Leave these to the checker: any response of an unknown operation, and a boolean or a
            // list.
            _ if !is_known(f) => answer,
            (_, Value::Bool(_) | Value::List(_)) => answer,
            // From here on, the result is the argument. This response only acknowledges.
            _ if answer == *argument || matches!(meaning, Some(Meaning::Outcome(_))) => {
                argument.clone()
            }
            _ => {
                // This response is not checked, and becomes an ignored field such as
                // `write.answer`.
                self.has_append_numbers |= f == "append" && matches!(answer, Value::Int(_));
                match answer {
                    Value::Map(fields) => self.note_ignored_fields(fields),
                    Value::Null => {}
                    Value::Text(text) if text.is_empty() => {}
                    answer => self.ignored.push((format!("{f}.answer"), answer)),
                }
                argument.clone()
            }
        })
    }

    /// Returns true if a cas found its old value.
    fn has_swapped(
        &mut self,
        call: &PendingAnswer,
        answer: Option<Value>,
        words: &mut Vocabulary,
    ) -> ParseResult<bool> {
        let (is_given, answer) = (answer.is_some(), answer.unwrap_or_default());
        self.has_silent_cas |= answer == Value::Null;
        let pair = call.argument.as_ref().and_then(Value::as_list);
        let is_in_pair = pair.is_some_and(|pair| pair.contains(&answer));
        Ok(match (&answer, parse_bool(&answer)) {
            // If the file only ever shows one of yes and no, a missing response means the other.
            (Value::Null, _) if self.has_cas_no && !self.has_cas_yes => true,
            (Value::Null, _) if self.has_cas_yes && !self.has_cas_no => false,
            // Without any response, the call's success is all that is known.
            (Value::Null, _) if !is_given => true,
            // 1 and 0 mean yes and no, unless other numbers show that a cas returns values.
            (Value::Int(_), Some(truth)) if !self.rules.has_cas_numbers => truth,
            // The response is the old or the new value.
            (Value::Int(_) | Value::Text(_), _) if is_in_pair => true,
            (Value::Null | Value::Int(_), _) => return call.ask_meaning("cas", &answer),
            (_, Some(truth)) => truth,
            // The response repeats the argument.
            (Value::List(_), None) => true,
            _ if words.classify(&answer.to_text()) == Meaning::Outcome(Kind::Ok) => true,
            _ => return call.ask_meaning("cas", &answer),
        })
    }
}

/// Returns the value in a response such as `{"ok":true,"value":1}`; nil if the response has only an
/// outcome.
pub(super) fn wrapped_value(answer: &Value, f: &str) -> Option<Value> {
    Some(WrappedAnswer::parse(answer.as_map()?, f)?.value)
}

/// The parts of a response that is an object.
#[derive(Default)]
struct WrappedAnswer {
    /// The name of the field that holds the value, if there is one.
    name: Option<String>,
    value: Value,
    statuses: Vec<StatusField>,
    others: IgnoredFields,
}

impl WrappedAnswer {
    /// Parses an object, if the names of its fields show that it wraps a response. One struct may
    /// serve all operations, so only the fields about `f` count.
    fn parse(fields: &BTreeMap<String, Value>, f: &str) -> Option<WrappedAnswer> {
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
        // Drop the statuses that do not apply to `f`. One status may turn out to be the result of
        // `f`, such as `found` for `contains`. It replaces a value that is unset, and `false`
        // replaces any.
        if let Some(found) = retain_statuses(&mut wrapped.statuses, f)
            && found.value != Value::Null
            && (is_zero(Some(&wrapped.value)) || found.value == Value::Bool(false))
        {
            (wrapped.name, wrapped.value) = (Some(found.name), found.value);
        }
        is_wrapped.then_some(wrapped)
    }
}
