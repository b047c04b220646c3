//! Guesses a value that the server chose, if the response that contained it was lost.
//!
//! A user's model cannot predict such a value. For example, `create()` returns `{"id": 3}`. The
//! model then asks the checker for that *part* of the response, by its path `["id"]`. If the call
//! timed out, there is no response to take it from, so the checker tries the model with several
//! guesses:
//!
//! - *Seen* values. If a later operation saw the id, it is somewhere in the history of the key.
//! - *Gaps*: unseen values just above the seen ones. If no operation saw the id, then only its
//!   position among the others can matter, for example if ids must grow.
//! - A *fresh* value, far above all others and not yet in the model's state.
//!
//! Suppose that one `create()` returned 3, a second timed out, and a later `list()` returned `[3,
//! 7]`. The guesses for the second call include 7, and the gaps right above 0, 3 and 7.
//!
//! Each guess is one more possible state. So the first search is *quick*: it leaves out the values
//! that other updates returned, like the 3. If that refutes the key, a *thorough* search adds every
//! value that had occurred by the point of the refutation.
//!
//! Calls with the same arguments and response form a *class*. The classes of a key are numbered as
//! they first occur, so that point is given as a count of classes.

use std::collections::BTreeSet;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tribunal_histories::{History, Kind, Value};

use super::class_key::{Answer, ClassKey};
use super::{ModelSpec, ModelState};
use super::{numbered, numbers};

/// The number of different responses that are sampled to learn which types an operation returns.
const SAMPLES_MAX: usize = 64;

/// The number of unseen values that are guessed above each known one. Each operation with unknown
/// outcome may have used up one, so this many can come in a row. That is enough for a run, whose
/// clients move on to a new key before one has more unknown outcomes.
const GAP_WIDTH: i64 = 8;

/// The distance of fresh numbers from real ones. A number counts as fresh if the text of the state
/// does not contain its digits. A short number would often be found there by chance.
const FAR: i64 = 1_000_000;

/// The effort that the steps of a key spend on guesses, and on checking the model.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Scrutiny {
    /// Until a first refutation, the guesses leave out values that other updates have returned.
    Quick,
    /// The guesses include every value in the first `classes` classes, which had begun by the point
    /// of the refutation. The model must also give each reply twice, to show that it is
    /// deterministic.
    Thorough { classes: usize },
}

impl Scrutiny {
    pub(super) fn is_thorough(self) -> bool {
        self != Scrutiny::Quick
    }

    /// Returns whether every value of the first `count` classes is guessed.
    pub(super) fn covers(self, count: usize) -> bool {
        match self {
            Scrutiny::Quick => count == 0,
            Scrutiny::Thorough { classes } => count <= classes,
        }
    }
}

/// Sample responses of each operation, from any key.
pub(super) struct AnswerSamples(Vec<BTreeSet<Value>>);

impl AnswerSamples {
    pub(super) fn collect(history: &History, model: &ModelSpec) -> AnswerSamples {
        let mut samples = vec![BTreeSet::new(); model.operations().len()];
        for event in history.client_events().filter(|it| it.kind == Kind::Ok) {
            if let Some(operation) = model.position(&event.f)
                && samples[operation].len() < SAMPLES_MAX
            {
                samples[operation].insert(event.value.clone());
            }
        }
        AnswerSamples(samples)
    }

    pub(super) fn of(&self, operation: usize) -> &BTreeSet<Value> {
        &self.0[operation]
    }
}

/// The values to try for one part of one operation's response.
pub(super) struct Guesses {
    /// The values that occur in the history.
    pub(super) seen: BTreeSet<Value>,
    /// The gaps, with one entry for each form that the part may have.
    pub(super) gaps: Vec<Gaps>,
}

/// Unseen values of one form, next to the seen ones.
pub(super) struct Gaps {
    form: Form,
    pub(super) ascending: Vec<Value>,
}

#[derive(Clone, Copy)]
enum Form {
    Number,
    Text,
    /// A string that ends with a number, such as `job-17` or `1700000000000-3`. A model may parse
    /// it.
    NumberedText,
}

impl Form {
    /// Returns a value of this form far above `value`. Each `count` gives a different one.
    fn far_above(self, value: &Value, count: i64) -> Option<Value> {
        match (self, value) {
            (Form::Number, number) => numbers::add(number, FAR + count),
            (Form::Text, Value::Text(text)) => Some(Value::Text(format!("{text}~{count}~"))),
            (Form::NumberedText, Value::Text(text)) => {
                numbered::add(text, FAR + count).map(Value::Text)
            }
            _ => None,
        }
    }
}

impl Guesses {
    /// Returns, for each form, a value above all others that the state does not contain. The state
    /// is opaque to the checker, so this searches its JSON text.
    pub(super) fn fresh_values(&self, state: &ModelState) -> Vec<Value> {
        let mut values = Vec::new();
        for Gaps { form, ascending } in &self.gaps {
            let mut candidates =
                (0..FAR).map_while(|count| form.far_above(ascending.last()?, count));
            values.extend(candidates.find(|it| !state.text().contains(&it.to_text())));
        }
        values
    }
}

/// Identifies a set of guesses: those for the part at `path` in the response of an `operation`,
/// which is an index among the model's operations.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Question {
    pub(super) operation: usize,
    pub(super) path: Vec<Value>,
    pub(super) scrutiny: Scrutiny,
}

/// The values that one part has in the sampled responses. A guess must look like them.
struct PartSamples<'a>(Vec<&'a Value>);

impl<'a> PartSamples<'a> {
    fn at(path: &[Value], answers: &'a BTreeSet<Value>) -> Self {
        PartSamples(answers.iter().map(|answer| part_at(answer, path)).collect())
    }

    fn has_collection(&self) -> bool {
        let mut parts = self.0.iter();
        parts.any(|part| matches!(part, Value::List(_) | Value::Map(_)))
    }

    /// Returns whether the part may have the type of this value. Samples that are all nil exclude
    /// no type.
    fn allow_type_of(&self, value: &Value) -> bool {
        self.0.iter().all(|part| **part == Value::Null)
            || self.0.iter().any(|part| type_of(part) == type_of(value))
    }

    fn first_numbered(&self) -> Option<&'a Value> {
        self.0.iter().copied().find(|part| is_numbered(part))
    }

    fn are_all_numbered(&self) -> bool {
        !self.0.is_empty() && self.0.iter().all(|part| is_numbered(part))
    }
}

/// The numbers and strings in the history of one key.
pub(super) struct KeyValues {
    /// The values that appeared in a response before any argument, so the server chose them.
    from_server: BTreeSet<Value>,
    /// The values from the server and from the clients.
    all: BTreeSet<Value>,
    /// The responses of the *updates*: the operations that may change the state.
    update_answers: Vec<Arc<Value>>,
    /// The guesses for each question so far.
    cache: Mutex<FxHashMap<Question, Option<Arc<Guesses>>>>,
}

impl KeyValues {
    /// Collects the values of `classes`, which must be in the order of their first invocation.
    pub(super) fn collect(classes: &[ClassKey], model: &ModelSpec) -> KeyValues {
        let mut from_server = BTreeSet::new();
        let mut from_clients = BTreeSet::new();
        let mut update_answers = Vec::new();

        for class in classes {
            from_clients.extend(atoms(&class.call.argument));
            let Answer::Known(answer) = &class.answer else {
                continue;
            };
            let new_atoms = atoms(answer).into_iter();
            from_server.extend(new_atoms.filter(|atom| !from_clients.contains(atom)));
            // A call also has a class that does not complete, for prefixes of the history in which
            // it is still open. Skip that one, so that a response is not collected twice.
            if class.completes && !model.operations()[class.call.operation].access.is_read() {
                update_answers.push(Arc::clone(answer));
            }
        }

        KeyValues {
            all: from_clients.union(&from_server).cloned().collect(),
            from_server,
            update_answers,
            cache: Mutex::default(),
        }
    }

    /// Returns the guesses for a question, or `None` if the part may be a list or an object, of
    /// which there are too many.
    pub(super) fn guesses(
        &self,
        question: Question,
        samples: &BTreeSet<Value>,
        classes: &[ClassKey],
    ) -> Option<Arc<Guesses>> {
        let mut cache = self.cache.lock();
        let guesses = cache.entry(question).or_insert_with_key(|question| {
            self.find_guesses(question, samples, classes).map(Arc::new)
        });
        guesses.clone()
    }

    fn find_guesses(
        &self,
        question: &Question,
        samples: &BTreeSet<Value>,
        classes: &[ClassKey],
    ) -> Option<Guesses> {
        let parts = PartSamples::at(&question.path, samples);
        if parts.has_collection() {
            return None;
        }

        let mut seen = self.seen_values(question, classes);
        seen.retain(|value| parts.allow_type_of(value));

        // Some gaps coincide with real values: 4 is just above 3, and another call may have
        // returned it. A quick search takes no value from the server as a gap. A thorough search
        // must keep the 4 if it was returned only after the point of the refutation. It was still
        // unused until then, and `seen` may lack it. So that search excludes only the values that
        // it tries anyway.
        let excluded = match question.scrutiny {
            Scrutiny::Quick => &self.from_server,
            Scrutiny::Thorough { .. } => &seen,
        };
        let mut gaps = self.gaps_by_form(&parts, question.scrutiny);
        gaps.retain_mut(|Gaps { ascending, .. }| {
            ascending.retain(|value| !excluded.contains(value));
            ascending
                .first()
                .is_some_and(|value| parts.allow_type_of(value))
        });
        Some(Guesses { seen, gaps })
    }

    /// Returns the values of the history to try:
    ///
    /// - nil and the booleans;
    /// - the values that the server chose, except those that another update returned as this part,
    ///   because a server seldom hands out an id twice;
    /// - in a thorough search, all values up to the point of the refutation.
    fn seen_values(&self, question: &Question, classes: &[ClassKey]) -> BTreeSet<Value> {
        let mut seen = BTreeSet::from([Value::Null, Value::Bool(false), Value::Bool(true)]);

        let answers = self.update_answers.iter();
        let taken: BTreeSet<&Value> = answers
            .map(|answer| part_at(answer, &question.path))
            .collect();
        let free = self
            .from_server
            .iter()
            .filter(|value| !taken.contains(value));
        seen.extend(free.cloned());

        if let Scrutiny::Thorough { classes: count } = question.scrutiny {
            for class in &classes[..count] {
                seen.extend(atoms(&class.call.argument));
                if let Answer::Known(answer) = &class.answer {
                    seen.extend(atoms(answer));
                }
            }
        }
        seen
    }

    fn gaps_by_form(&self, parts: &PartSamples<'_>, scrutiny: Scrutiny) -> Vec<Gaps> {
        let mut gaps = vec![Gaps {
            form: Form::Number,
            ascending: self.number_gaps(),
        }];
        if let Some(example) = parts.first_numbered() {
            gaps.push(Gaps {
                form: Form::NumberedText,
                ascending: self.numbered_gaps(&example.to_text()),
            });
        }

        // If all samples are numbered, other strings are unlikely, but a refutation must rule them
        // out too.
        if !parts.are_all_numbered() || scrutiny.is_thorough() {
            gaps.push(Gaps {
                form: Form::Text,
                ascending: self.text_gaps(),
            });
        }
        gaps
    }

    /// Returns 0, and the numbers just above 0 or just above a number in the history.
    fn number_gaps(&self) -> Vec<Value> {
        let has_fractions = self.all.iter().any(numbers::is_fraction);
        let mut gaps = vec![Value::Int(0)];
        for value in self.all.iter().chain([&Value::Int(0)]) {
            gaps.extend((1..=GAP_WIDTH).filter_map(|step| numbers::add(value, step)));
            if has_fractions {
                gaps.extend(numbers::fractions_above(value).take(GAP_WIDTH as usize));
            }
        }

        gaps.sort_by(numbers::compare);
        gaps.dedup();
        gaps
    }

    /// Returns the strings with the form of `example` that come just after the smallest such
    /// string, or after one that the server returned.
    fn numbered_gaps(&self, example: &str) -> Vec<Value> {
        let smallest = numbered::smallest_like(example);
        let mut gaps = Vec::new();
        let returned = self.from_server.iter().map(Value::to_text);
        for text in returned.chain([smallest.clone()]) {
            if numbered::have_same_form(&text, &smallest) {
                gaps.extend((1..=GAP_WIDTH).filter_map(|step| numbered::add(&text, step)));
            }
        }

        gaps.sort_by_cached_key(|text| numbered::numbers(text));
        gaps.dedup();
        gaps.into_iter().map(Value::Text).collect()
    }

    /// Returns the strings that come just after the empty one, or after one that the server
    /// returned.
    fn text_gaps(&self) -> Vec<Value> {
        let mut gaps = BTreeSet::new();
        for value in self.from_server.iter().chain([&Value::from("")]) {
            if let Some(text) = as_text(value) {
                gaps.extend((1..=GAP_WIDTH).map(|step| Value::Text(format!("{text} {step}"))));
            }
        }
        gaps.into_iter().collect()
    }
}

/// Returns the type of a value. All numbers count as one type, including the *wide* ones: fractions
/// and large integers, which `Value` stores as text.
fn type_of(value: &Value) -> Discriminant<Value> {
    match value.as_wide_number() {
        Some(_) => discriminant(&Value::Int(0)),
        None => discriminant(value),
    }
}

fn is_numbered(value: &Value) -> bool {
    as_text(value).is_some_and(numbered::is_numbered)
}

/// Returns the text of a real string, and `None` for a wide number.
fn as_text(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) if value.as_wide_number().is_none() => Some(text),
        _ => None,
    }
}

/// Returns the part of a response at this path, or nil if there is none.
pub(super) fn part_at<'a>(answer: &'a Value, path: &[Value]) -> &'a Value {
    let mut part = Some(answer);
    for step in path {
        part = match (part, step) {
            (Some(Value::Map(fields)), name) => fields.get(&name.to_text()),
            (Some(Value::List(all)), Value::Int(place)) => {
                usize::try_from(*place).ok().and_then(|it| all.get(it))
            }
            _ => None,
        };
    }
    part.unwrap_or(&Value::Null)
}

/// Returns the numbers and strings in a value. Field names count too, because they may be ids, even
/// numeric ones.
fn atoms(value: &Value) -> Vec<Value> {
    match value {
        Value::Null | Value::Bool(_) => Vec::new(),
        Value::Int(_) | Value::Text(_) => vec![value.clone()],
        Value::List(all) => all.iter().flat_map(atoms).collect(),
        Value::Map(fields) => {
            let mut all = Vec::new();
            for (name, field) in fields {
                all.push(Value::from(name.as_str()));
                all.extend(name.parse().map(Value::Int));
                all.extend(atoms(field));
            }
            all
        }
    }
}
