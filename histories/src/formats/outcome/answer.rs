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
//! Each call then goes to `resolve_answer`, as a `PendingAnswer`.
//!
//! | module | job |
//! |---|---|
//! | `rules` | infers the file's conventions |
//! | `unwrap`, `object` | find the outcome that a word or an object reports, and the bare value |
//! | `results`, `cas` | turn the bare response of a successful call into its value |
//! | `restate` | rewrites a call as another operation, which checks its response |
//!
//! A response may have a field of its own (`has_response_field`). Otherwise the log is in Jepsen's
//! style, where the response is the `value` of a completion, and may only repeat the argument.

mod cas;
mod object;
mod restate;
mod results;
mod rules;
mod unwrap;

use std::borrow::Cow;
use std::collections::HashSet;

use self::cas::CasAnswers;
pub(super) use self::object::wrapped_value;
pub(super) use self::restate::Restated;
pub use self::rules::AnswerRules;
use self::rules::WriteNumbers;
use super::PendingAnswer;
use super::numbers::NumberAnswers;
use super::status_words::{Meaning, StatusKind, Vocabulary, is_http, is_no, is_nothing};
use crate::formats::ambiguity;
use crate::formats::fields::IgnoredFields;
use crate::formats::source::ParseResult;
use crate::objects::canonical_name;
use crate::{Kind, Value};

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
    cas_answers: CasAnswers,
    /// True if a write returned a number that is not an HTTP code.
    has_non_http_number: bool,

    /// True if a swap returned nil, and the user has not said whether that is the previous value.
    has_unclear_swap: bool,
    /// True if appends returned numbers that were not checked.
    pub(super) has_append_numbers: bool,
    /// The parts of the last response that were not checked.
    pub(super) ignored: IgnoredFields,
}

impl AnswerStyle {
    /// Returns the response of an operation, as its specification expects it. Updates `outcome` if
    /// the response reveals another one. `outcome` begins as the one that the status fields state.
    pub(super) fn resolve_answer(
        &mut self,
        call: &PendingAnswer,
        mut answer: Option<Value>,
        outcome: &mut Kind,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = call.argument_or_nil();
        let f = in_lower_case(&call.f);

        // 1. A read's response may be only a status, as in `"value":7,"result":"OK"`. A read has no
        //    argument, so `argument` holds the field next to the response.
        let beside = argument;
        if call.is_read
            && call.has_response_field()
            && *outcome == Kind::Ok
            && let Some(given) = &answer
            && let Some(kind) = self.outcome_of_status_response(given, beside, words)
        {
            *outcome = kind;
            return Ok(beside.clone());
        }

        // 2. The response of a call that seems successful may still report a failure. The exception
        //    is a generated id that ended with Jepsen's `:ok`, as in Maelstrom. That may be any
        //    value.
        let is_id = call.is_jepsens_ok && f == "generate";
        if !is_id && let (Some(given), Kind::Ok) = (&mut answer, *outcome) {
            // The user has given this response an outcome, with `--outcome`.
            if !call.is_read
                && call.has_response_field()
                && let Some(kind) = words.user_outcome(&given.to_text())
            {
                *outcome = kind;
                return Ok(argument.clone());
            }
            *outcome = self.reported_outcome(&f, call, given, words)?;
        }

        // 3. A call that a full queue or an empty account refuses has no effect.
        if *outcome == Kind::Ok && answer.as_ref().is_some_and(says_no) && may_be_refused(&f) {
            *outcome = Kind::Fail;
        }
        if *outcome != Kind::Ok {
            // An unsuccessful call has no result. As in Jepsen, its completion repeats the
            // argument.
            let repeated = call.has_response_field().then(|| argument.clone());
            return Ok(repeated.or(answer).unwrap_or_default());
        }

        // 4. The call has succeeded.
        self.result_of_success(&f, answer, call, words)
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

    /// Returns the outcome that the response of a seemingly successful call reports, and reduces
    /// the response to its bare value.
    fn reported_outcome(
        &mut self,
        f: &str,
        call: &PendingAnswer,
        answer: &mut Value,
        words: &mut Vocabulary,
    ) -> ParseResult<Kind> {
        // A text in the `value` of an update's completion may just repeat the argument.
        let is_real_response = call.has_response_field() || call.is_read;
        let is_word =
            is_real_response && matches!(answer, Value::Text(text) if may_be_status(text));
        if is_word || matches!(answer, Value::Map(_)) {
            let reported = self.unwrap_answer(f, call, answer, words)?;
            // Only the user can override Jepsen's `:ok`.
            if call.is_jepsens_ok && words.user_outcome(&answer.to_text()).is_none() {
                return Ok(Kind::Ok);
            }
            return Ok(reported);
        }

        if call.has_response_field() && is_key_update(f) && matches!(answer, Value::Int(_)) {
            return self.outcome_of_number(f, call, answer, words);
        }
        Ok(Kind::Ok)
    }

    /// Returns the outcome of a write that returned a number, which may be an HTTP code.
    fn outcome_of_number(
        &self,
        f: &str,
        call: &PendingAnswer,
        number: &Value,
        words: &mut Vocabulary,
    ) -> ParseResult<Kind> {
        if self.rules.write_numbers == WriteNumbers::NotHttp {
            return Ok(Kind::Ok);
        }
        match words.classify_field(StatusKind::Http, number) {
            Meaning::Outcome(Kind::Ok) => Ok(Kind::Ok),
            // Unless the file surely has such codes, ask before failing a write.
            _ if self.rules.write_numbers == WriteNumbers::MaybeHttp => call.ask_meaning(f, number),
            Meaning::Outcome(kind) => Ok(kind),
            _ => Ok(Kind::Fail),
        }
    }
}

impl PendingAnswer {
    /// Returns an error that asks the user which outcome this response means.
    fn ask_meaning<T>(&self, f: &str, answer: &Value) -> ParseResult<T> {
        ambiguity::ask_outcome(self.place, &format!("a {f} returned"), &answer.to_text())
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

fn says_no(answer: &Value) -> bool {
    match answer {
        Value::Bool(is_done) => !is_done,
        // The text "0" may be a number, such as a balance or a position.
        Value::Text(word) => is_no(word) && word != "0",
        _ => false,
    }
}

fn in_lower_case(f: &str) -> Cow<'_, str> {
    if f.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return Cow::Owned(f.to_ascii_lowercase());
    }
    Cow::Borrowed(f)
}

/// Returns true for an update of a key that has no result of its own: a write, an append or a
/// delete.
fn is_key_update(f: &str) -> bool {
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
