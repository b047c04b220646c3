//! What an operation was answered, whatever stands in the place of an answer.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

use super::PendingAnswer;
use super::status_words::{
    Meaning, StatusField, StatusKind, Vocabulary, is_http, is_no, is_nothing,
};
use crate::formats::ambiguity;
use crate::formats::fields::RecordPart::{Begin, End, Whole};
use crate::formats::fields::{Field, IgnoredFields, OpRecord, is_cas};
use crate::formats::source::{ParseResult, Position};
use crate::objects::{is_known, is_query};
use crate::synonyms::normalize;
use crate::{Kind, Value, synonyms};

/// What all operations of a file show together of how their answers are meant.
#[derive(Default)]
pub(super) struct AnswerStyle {
    /// Texts that were written, where an answer may be one or say more.
    texts: HashSet<String>,
    /// What was written are objects, or something else.
    writes_objects: bool,
    writes_others: bool,
    /// Answers of a cas that say no, or yes; there are no numbers but 0 and 1 in them.
    cas_answers: [bool; 2],
    are_truths: bool,
    /// Whether the numbers that writes were answered with are HTTP's: then whether one of them is
    /// good, which a revision that looks like them need not be.
    speaks_http: Option<bool>,
    /// Increments are answered with the new value, and so are additions of numbers.
    has_counts: bool,
    has_sums: bool,
    /// Messages are polled with their offsets.
    has_offsets: bool,

    /// The field with the value of answers that are objects.
    value_field: Option<String>,
    /// Appends were answered with numbers that were not checked.
    pub(super) has_append_numbers: bool,
    /// The parts of the last answer that were not checked.
    pub(super) ignored: IgnoredFields,
}

/// Whether a text may be a word or a sentence about how it ended; most values are none.
fn may_be_status(text: &str) -> bool {
    text.len() <= 1 << 10
        && (is_nothing(text)
            || text.contains(' ')
            || !text.bytes().any(|byte| byte.is_ascii_digit()))
}

fn may_hold_status(answer: &Value) -> bool {
    match answer {
        Value::Map(_) => true,
        Value::Text(text) => may_be_status(text),
        _ => false,
    }
}

fn is_write(f: &str) -> bool {
    matches!(
        f,
        "write" | "put" | "set" | "w" | "append" | "delete" | "store" | "update"
    )
}

/// Whether an answer of no to this can only mean that it was not done.
fn may_be_refused(f: &str) -> bool {
    matches!(
        f,
        "transfer" | "withdraw" | "deposit" | "enqueue" | "offer" | "push"
    )
}

pub fn is_count(f: &str) -> bool {
    let plain = normalize(f);
    ["increment", "decrement"]
        .iter()
        .any(|name| plain == *name || synonyms::means("call", name, &plain))
}

fn is_lock(f: &str) -> bool {
    matches!(f, "acquire" | "lock" | "trylock" | "try_lock" | "renew")
}

/// Whether a text is one word, and no name or number of something.
fn is_word(text: &str) -> bool {
    let is_part = |byte: u8| byte.is_ascii_alphabetic() || b"_- ".contains(&byte);
    text.len() > 1 && text.bytes().all(is_part)
}

fn are_offsets(value: &Value) -> bool {
    let is_one =
        |one: &Value| matches!(one, Value::List(pair) if matches!(pair[..], [Value::Int(_), _]));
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
    fn ask_meaning<T>(&self, f: &str, answer: &Value) -> ParseResult<T> {
        ambiguity::ask_outcome(self.place, &format!("a {f} returned"), &answer.to_text())
    }
}

impl AnswerStyle {
    pub(super) fn infer(records: &[OpRecord]) -> AnswerStyle {
        let mut it = AnswerStyle {
            are_truths: true,
            ..AnswerStyle::default()
        };
        let answer = |record: &&OpRecord| match record.part {
            Begin => false,
            Whole => record.answer.iter().any(may_hold_status),
            End => {
                let may = |value: &Value| matches!(value, Value::Map(_)) || is_query(&record.f);
                let mut value = record.value.iter();
                value.any(|it| may(it) && may_hold_status(it))
            }
        };
        let mut clients = records.iter().filter(|it| !it.is_nemesis());
        let has_more = clients.clone().any(|record| answer(&record));
        let (mut http, mut has_others) = (None, false);
        let (mut counts, mut sums) = (Vec::new(), Vec::new());

        for record in clients.by_ref() {
            if has_more && record.part != End {
                it.writes_objects |= record.f.eq_ignore_ascii_case("transfer");
                record.value.iter().for_each(|value| it.add_written(value));
            }
            let is_poll = matches!(&*record.f, "poll" | "Poll" | "consume");
            it.has_offsets |= is_poll && record.result().is_some_and(are_offsets);
            let Some(answer) = &record.answer else {
                continue;
            };

            if is_cas(&record.f) {
                match parse_bool(answer) {
                    Some(truth) => it.cas_answers[usize::from(truth)] = true,
                    None => it.are_truths &= !matches!(answer, Value::Int(_)),
                }
            }
            let Value::Int(number) = answer else { continue };
            if is_write(&record.f.to_ascii_lowercase()) {
                has_others |= !is_http(*number);
                http = Some(http == Some(true) || *number < 300);
            } else if is_count(&record.f) {
                counts.push(*number);
            } else if record.f.eq_ignore_ascii_case("add")
                && matches!(record.value, Some(Value::Int(_)))
            {
                sums.push(*number);
            }
        }
        // A set answers how many elements are new.
        it.has_sums = !sums
            .iter()
            .all(|sum| is_http(*sum) || (0..=1).contains(sum));
        it.speaks_http = http.filter(|_| !has_others);
        it.has_counts = !counts.into_iter().all(is_http);
        it
    }

    fn ignore(&mut self, fields: impl IntoIterator<Item = (String, Value)>) {
        let fields = fields.into_iter().filter(|it| {
            !Field::named(&it.0).is_some_and(|it| it.is_inert() || it == Field::Index)
        });
        self.ignored
            .extend(fields.map(|(name, value)| (format!("answer.{name}"), value)));
    }

    fn add_written(&mut self, value: &Value) {
        match value {
            Value::Null => {}
            Value::Map(_) => self.writes_objects = true,
            Value::List(all) => all.iter().for_each(|each| self.add_scalar(each)),
            other => self.add_scalar(other),
        }
    }

    fn add_scalar(&mut self, value: &Value) {
        self.writes_others = true;
        if let Value::Text(text) = value
            && may_be_status(text)
        {
            self.texts.insert(text.clone());
        }
    }

    /// By how much a number was changed that was answered with its new value.
    pub(super) fn delta(&self, it: &PendingAnswer, answer: &Value) -> Option<Value> {
        let (Some(Value::Int(by)), Value::Int(_)) = (&it.argument, answer) else {
            return None;
        };
        let plain = normalize(&it.f);
        let is_less = plain == "decrement" || synonyms::means("call", "decrement", &plain);
        let is_told = self.has_counts && is_count(&it.f) || self.has_sums && plain == "add";
        (it.is_whole && is_told).then(|| Value::Int(if is_less { -by } else { *by }))
    }

    /// How answers were taken, in words.
    pub(super) fn note(&self) -> Option<String> {
        let name = self.value_field.as_ref()?;
        Some(format!("answers are objects; their `{name}` is the value"))
    }

    /// What an operation was answered; `outcome` is what became of it, which the answer may say.
    pub(super) fn resolve_answer(
        &mut self,
        it: &PendingAnswer,
        mut answer: Option<Value>,
        outcome: &mut Kind,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let argument = it.argument.as_ref().unwrap_or(&Value::Null);
        let f = match it.f.contains(char::is_uppercase) {
            true => Cow::Owned(it.f.to_ascii_lowercase()),
            false => Cow::Borrowed(&*it.f),
        };
        // A read may have its value beside how it ended.
        if it.is_read
            && it.is_whole
            && *outcome == Kind::Ok
            && let Some(given) = &answer
            && let Some(kind) = self.read_outcome(given, argument, words)
        {
            *outcome = kind;
            answer = None;
        }
        let is_given = answer.is_some();
        if let Some(given) = &mut answer
            && *outcome == Kind::Ok
        {
            if !it.is_read
                && it.is_whole
                && let Some(kind) = words.user_outcome(&given.to_text())
            {
                *outcome = kind;
                return Ok(argument.clone());
            }
            let is_object = matches!(given, Value::Map(_));
            if may_hold_status(given) && (it.is_whole || it.is_read || is_object) {
                *outcome = self.unwrap_answer(&f, it.is_read, given, it.place, words)?;
            } else if it.is_whole
                && is_write(&f)
                && let (Some(has_good), Value::Int(_)) = (self.speaks_http, &*given)
            {
                match words.classify_field(StatusKind::Http, given) {
                    Meaning::Outcome(Kind::Ok) => {}
                    _ if !has_good => return it.ask_meaning(&f, given),
                    Meaning::Outcome(kind) => *outcome = kind,
                    _ => *outcome = Kind::Fail,
                }
            }
        }
        // What a full queue or an empty account refuses has not happened.
        let is_refused = match &answer {
            Some(Value::Bool(is_done)) => !is_done,
            Some(Value::Text(word)) => is_no(word) && word != "0",
            _ => false,
        };
        if *outcome == Kind::Ok && is_refused && may_be_refused(&f) {
            *outcome = Kind::Fail;
        }
        if *outcome != Kind::Ok {
            let whole = it.is_whole.then(|| argument.clone());
            return Ok(whole.or(answer).unwrap_or_default());
        }
        // Jepsen's ends say what was done once more, or what the object's operation answers.
        let is_its_own = |answer: &Value| {
            matches!(answer, Value::Null | Value::List(_)) || answer == argument || !is_write(&f)
        };
        match answer {
            None if it.is_whole && !is_cas(&f) => Ok(argument.clone()),
            Some(answer) if it.is_read => Ok(answer),
            answer if !it.is_whole && answer.as_ref().is_none_or(is_its_own) => {
                Ok(answer.unwrap_or_default())
            }
            answer if is_cas(&f) => {
                let answer = answer.unwrap_or_default();
                self.cas_result(argument, &answer, is_given, words, it.place)
            }
            Some(answer) => self.write_result(&f, argument, answer, it, words),
            None => Ok(argument.clone()),
        }
    }

    /// What became of an operation by its answer, of which the value alone is left.
    fn unwrap_answer(
        &mut self,
        f: &str,
        is_query: bool,
        answer: &mut Value,
        place: Position,
        words: &mut Vocabulary,
    ) -> ParseResult<Kind> {
        if let Value::Map(fields) = answer
            && !self.writes_objects
        {
            let wrapped = WrappedAnswer::parse(fields);
            let may_be_there = wrapped
                .as_ref()
                .is_none_or(|it| it.name.is_none() && !it.others.is_empty());
            let meaning = match &wrapped {
                Some(wrapped) => words.combine(&wrapped.statuses, place)?,
                None => Meaning::Nothing,
            };
            let is_read = matches!(f, "read" | "get") && self.writes_others;
            match meaning {
                Meaning::Outcome(Kind::Ok) | Meaning::Nothing if is_read && may_be_there => {
                    let names: Vec<&str> = fields.keys().take(6).map(String::as_str).collect();
                    let expected = format!(
                        "the value of a {f} in a field `value`, found an object with the fields \
                         {}; rename the one that holds it",
                        names.join(", ")
                    );
                    return Err(place.expected(expected));
                }
                Meaning::Outcome(Kind::Ok) | Meaning::Nothing => {}
                Meaning::Absent if is_query => {
                    *answer = Value::Null;
                    return Ok(Kind::Ok);
                }
                Meaning::Outcome(kind) => return Ok(kind),
                _ => return Ok(Kind::Fail),
            }
            let Some(wrapped) = wrapped else {
                return Ok(Kind::Ok);
            };
            self.value_field = self.value_field.take().or(wrapped.name);
            *answer = wrapped.value;
            // A read that also returns a version or a date is still a read.
            let counts = |it: &(_, Value)| !is_query || !it.1.to_text().contains(char::is_numeric);
            self.ignore(wrapped.others.into_iter().filter(counts));
            return match answer {
                Value::Map(_) | Value::Text(_) => {
                    self.unwrap_answer(f, is_query, answer, place, words)
                }
                _ => Ok(Kind::Ok),
            };
        }
        let Value::Text(text) = answer else {
            return Ok(Kind::Ok);
        };
        if !may_be_status(text) || self.texts.contains(text) {
            return Ok(Kind::Ok);
        }
        Ok(match (words.classify(text), is_query) {
            (Meaning::Nothing | Meaning::Absent, true) => {
                *answer = Value::Null;
                Kind::Ok
            }
            // A flag that is off, say.
            (Meaning::Wrong(Kind::Fail), _) if is_no(text) => Kind::Ok,
            (Meaning::Outcome(kind) | Meaning::Wrong(kind), _) => kind,
            (Meaning::Absent, false) => Kind::Fail,
            _ => Kind::Ok,
        })
    }

    /// How a read ended whose answer says that, and no value; what may be one stands beside it.
    fn read_outcome(&self, answer: &Value, beside: &Value, words: &mut Vocabulary) -> Option<Kind> {
        let has_value = !matches!(beside, Value::Null | Value::List(_) | Value::Map(_));
        match (answer, beside) {
            (Value::Text(word), _) if may_be_status(word) && !self.texts.contains(word) => {
                let is_ok = words.classify(word) == Meaning::Outcome(Kind::Ok);
                is_ok.then_some(Kind::Ok)
            }
            (Value::Bool(is_ok), Value::Int(_) | Value::Text(_)) => {
                Some(if *is_ok { Kind::Ok } else { Kind::Fail })
            }
            (Value::Int(number), _) if has_value && is_http(*number) && answer != beside => {
                match words.classify_field(StatusKind::Http, answer) {
                    Meaning::Outcome(kind) => Some(kind),
                    _ => None,
                }
            }
            _ => None,
        }
    }

    /// What is told of something that was done, and answered in some way.
    fn write_result(
        &mut self,
        f: &str,
        argument: &Value,
        answer: Value,
        it: &PendingAnswer,
        words: &mut Vocabulary,
    ) -> ParseResult<Value> {
        let is_written = |answer: &Value| match answer {
            Value::Text(text) => self.texts.contains(text),
            answer => matches!(answer, Value::Int(_)),
        };
        let asks_for = |answer: &Value| it.ask_meaning(f, answer);
        let meaning = match &answer {
            Value::Text(word) if is_word(word) => Some(words.classify(word)),
            _ => None,
        };
        Ok(match answer {
            answer if f == "contains" => parse_bool(&answer).map_or(Value::Null, Value::Bool),
            answer if f == "count" => answer,
            answer if matches!(f, "add-and-get" | "get-and-add") => match answer {
                Value::Int(_) => answer,
                _ => Value::Null,
            },
            Value::Int(_) if self.has_counts && is_count(f) || self.has_sums && f == "add" => {
                answer
            }
            Value::Int(_) if self.has_offsets && matches!(f, "send" | "produce") => answer,
            // Of a queue it is what was first, and of a swap what was there before.
            answer if f == "remove" && *argument == Value::Null => answer,
            answer if f == "swap" => answer,
            Value::Int(_) if is_lock(f) => answer,
            Value::Text(ref word) if is_lock(f) && is_no(word) => Value::Bool(false),
            answer if is_lock(f) && meaning.is_some() => match meaning {
                Some(Meaning::Outcome(Kind::Ok)) => argument.clone(),
                _ => return asks_for(&answer),
            },
            answer if is_write(f) && parse_bool(&answer) == Some(false) && !is_written(&answer) => {
                return asks_for(&answer);
            }
            answer if !is_known(f) => answer,
            answer if meaning == Some(Meaning::Unknown) && !is_written(&answer) && it.is_whole => {
                return asks_for(&answer);
            }
            answer @ (Value::Bool(_) | Value::List(_)) => answer,
            answer => {
                // What a write did is what it was asked to do, whatever was answered.
                if answer != Value::Null
                    && answer != *argument
                    && !matches!(meaning, Some(Meaning::Outcome(_)))
                {
                    self.has_append_numbers |= f == "append" && matches!(answer, Value::Int(_));
                    match answer {
                        Value::Map(fields) => self.ignore(fields),
                        Value::Text(text) if text.is_empty() => {}
                        answer => self.ignored.push((format!("{f}.answer"), answer)),
                    }
                }
                argument.clone()
            }
        })
    }

    /// What is told of a cas: false if it found another value than its old one.
    fn cas_result(
        &self,
        argument: &Value,
        answer: &Value,
        is_given: bool,
        words: &mut Vocabulary,
        place: Position,
    ) -> ParseResult<Value> {
        let word = answer.to_text();
        let pair = argument.as_list().unwrap_or_default();
        let swapped = match (answer, parse_bool(answer)) {
            (Value::Null, _) => match (self.cas_answers, is_given) {
                // Nothing is the other of the two.
                ([true, false], _) => true,
                ([false, true], _) => false,
                (_, false) => true,
                _ => return ambiguity::ask_outcome(place, "a cas returned", "null"),
            },
            (Value::Int(_), Some(truth)) if self.are_truths => truth,
            (Value::Int(_) | Value::Text(_), _) if pair.contains(answer) => true,
            (Value::Int(_), _) => return ambiguity::ask_outcome(place, "a cas returned", &word),
            (_, Some(truth)) => truth,
            // What a cas did, written once more.
            (Value::List(_), None) => true,
            (_, None) if matches!(words.classify(&word), Meaning::Outcome(Kind::Ok)) => true,
            _ => return ambiguity::ask_outcome(place, "a cas returned", &word),
        };
        Ok(match swapped {
            true => argument.clone(),
            false => Value::Bool(false),
        })
    }
}

/// An answer that stood in an object.
#[derive(Default)]
struct WrappedAnswer {
    /// The field that it stood in.
    name: Option<String>,
    value: Value,
    statuses: Vec<StatusField>,
    others: IgnoredFields,
}

impl WrappedAnswer {
    /// What an object answers, if it is one that says so by the names of its fields.
    fn parse(fields: &BTreeMap<String, Value>) -> Option<WrappedAnswer> {
        let mut wrapped = WrappedAnswer::default();
        for (name, value) in fields {
            let plain = normalize(name);
            let role = Field::named(name);
            // As Rust writes a result.
            let is_rusts = matches!(&**name, "Ok" | "Some") || !matches!(value, Value::Bool(_));
            let is_result = matches!(&*plain, "ok" | "some") && is_rusts && fields.len() == 1;
            let is_value = matches!(&*plain, "data" | "payload" | "body" | "content")
                || matches!(role, Some(Field::Value | Field::Input | Field::Result));
            let status = |kind, value| StatusField::new(kind, name, value);
            match role {
                _ if is_result || is_value => {
                    if wrapped.name.is_some() {
                        return None;
                    }
                    (wrapped.name, wrapped.value) = (Some(name.clone()), value.clone());
                }
                Some(Field::Status(kind)) => wrapped.statuses.push(status(kind, value.clone())),
                // `type` says how it ended, or what kind of value it is.
                Some(Field::Type) if matches!(value, Value::Text(_)) => {
                    match Vocabulary::default().classify(&value.to_text()) {
                        Meaning::Unknown => {}
                        Meaning::Nothing => wrapped
                            .statuses
                            .push(status(StatusKind::Http, Value::Int(404))),
                        _ => wrapped
                            .statuses
                            .push(status(StatusKind::Status, value.clone())),
                    }
                }
                _ => wrapped.others.push((name.clone(), value.clone())),
            }
        }
        (wrapped.name.is_some() || !wrapped.statuses.is_empty()).then_some(wrapped)
    }
}
