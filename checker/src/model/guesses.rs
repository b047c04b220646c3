//! Guesses the part of an answer that a model asks for, if the outcome of the operation is unknown.
//!
//! The server chose a value, and no client received it. Either a later operation has seen that
//! value, and then it is in the history of the key. Or none has, and then any value will do that
//! differs from all others and has the same place in their order.
//!
//! Each guess is one more possible state. So a search first leaves out the values that other
//! operations have received. Only if that refutes the key does it try all of them, and then only
//! those up to the point of the refutation.

use std::collections::BTreeSet;
use std::mem::{Discriminant, discriminant};
use std::sync::{Arc, Mutex};

use rustc_hash::FxHashMap;
use tribunal_histories::{History, Kind, Value};

use super::memo::lock;
use super::steps::{Answer, ClassKey};
use super::{ModelSpec, ModelState};
use super::{numbered, numbers};

/// The number of different answers that show which types an operation returns.
const SAMPLES_MAX: usize = 64;

/// The number of operations in a row whose values may all be unseen. A run replaces a key before it
/// has more unknown outcomes.
const GAP_WIDTH: i64 = 8;

/// The distance of made-up numbers from real ones. It gives them enough digits to be found in the
/// text of a state.
const FAR: i64 = 1_000_000;

/// Some answers of each operation, on any key.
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

/// The values to try for one part of one operation's answer.
pub(super) struct Guesses {
    /// Values of the history.
    pub(super) seen: BTreeSet<Value>,
    /// For each form that the part may have: values next to the seen ones, in ascending order.
    pub(super) gaps: Vec<(Form, Vec<Value>)>,
}

#[derive(Clone, Copy)]
pub(super) enum Form {
    Number,
    Text,
    /// A text that ends with a number, such as `job-17` or `1700000000000-3`. A model may parse it.
    NumberedText,
}

impl Form {
    /// One of many different values of this form that are far above `value`.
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
    /// For each form: a value above all others, which the state does not contain.
    pub(super) fn made_up(&self, state: &ModelState) -> Vec<Value> {
        let mut values = Vec::new();
        for (form, gaps) in &self.gaps {
            let mut candidates = (0..FAR).map_while(|count| form.far_above(gaps.last()?, count));
            values.extend(candidates.find(|it| !state.text().contains(&it.to_text())));
        }
        values
    }
}

/// The operation, the path of the part, and the number of classes whose values are all guessed.
type Question = (usize, Vec<Value>, usize);

/// The numbers and texts in the history of one key.
pub(super) struct KeyValues {
    /// Those that an answer had before any argument did. The server has made them up.
    from_server: BTreeSet<Value>,
    all: BTreeSet<Value>,
    /// The answers of the operations that may change the state.
    change_answers: Vec<Arc<Value>>,
    known: Mutex<FxHashMap<Question, Option<Arc<Guesses>>>>,
}

impl KeyValues {
    /// `classes` are in the order of their first invocation.
    pub(super) fn collect(classes: &[ClassKey], model: &ModelSpec) -> KeyValues {
        let mut from_server = BTreeSet::new();
        let mut from_clients = BTreeSet::new();
        let mut change_answers = Vec::new();

        for class in classes {
            from_clients.extend(atoms(&class.call.argument));
            let Answer::Known(answer) = &class.answer else {
                continue;
            };
            let new_atoms = atoms(answer).into_iter();
            from_server.extend(new_atoms.filter(|atom| !from_clients.contains(atom)));
            if class.completes && !model.operations()[class.call.operation].access.is_read() {
                change_answers.push(Arc::clone(answer));
            }
        }

        KeyValues {
            all: from_clients.union(&from_server).cloned().collect(),
            from_server,
            change_answers,
            known: Mutex::default(),
        }
    }

    /// The guesses are the values that were seen but that no change has returned, and all values of
    /// the `thorough` classes.
    ///
    /// Returns `None` if the part may be a list or an object, of which there are too many.
    pub(super) fn guesses(
        &self,
        operation: usize,
        path: &[Value],
        samples: &BTreeSet<Value>,
        thorough: &[ClassKey],
    ) -> Option<Arc<Guesses>> {
        let mut known = lock(&self.known);
        let entry = known.entry((operation, path.to_vec(), thorough.len()));
        let find = || self.find_guesses(path, samples, thorough).map(Arc::new);
        entry.or_insert_with(find).clone()
    }

    fn find_guesses(
        &self,
        path: &[Value],
        samples: &BTreeSet<Value>,
        thorough: &[ClassKey],
    ) -> Option<Guesses> {
        let parts: Vec<&Value> = samples.iter().map(|it| part_at(it, path)).collect();
        if parts
            .iter()
            .any(|it| matches!(it, Value::List(_) | Value::Map(_)))
        {
            return None;
        }
        let is_type_known = parts.iter().any(|part| **part != Value::Null);
        let has_type_of = |value: &Value| {
            let mut types = parts.iter().map(|part| type_of(part));
            !is_type_known || types.any(|it| it == type_of(value))
        };

        let answers = self.change_answers.iter();
        let taken: BTreeSet<&Value> = answers.map(|it| part_at(it, path)).collect();
        let free = self.from_server.iter().filter(|it| !taken.contains(it));

        let mut seen = BTreeSet::from([Value::Null, Value::Bool(false), Value::Bool(true)]);
        seen.extend(free.cloned());
        for class in thorough {
            seen.extend(atoms(&class.call.argument));
            if let Answer::Known(answer) = &class.answer {
                seen.extend(atoms(answer));
            }
        }
        seen.retain(has_type_of);

        let mut gaps = vec![(Form::Number, self.number_gaps())];
        let is_numbered = |part: &Value| as_text(part).is_some_and(numbered::is_numbered);
        let numbered = parts.iter().copied().find(|part| is_numbered(part));
        let are_all_numbered = numbered.is_some() && parts.iter().all(|part| is_numbered(part));
        if let Some(example) = numbered {
            gaps.push((Form::NumberedText, self.numbered_gaps(&example.to_text())));
        }
        if !are_all_numbered || !thorough.is_empty() {
            gaps.push((Form::Text, self.text_gaps()));
        }

        // A value that is only returned after the `thorough` classes is unseen for them.
        let known = if thorough.is_empty() {
            &self.from_server
        } else {
            &seen
        };
        for (_, values) in &mut gaps {
            values.retain(|value| !known.contains(value));
        }
        gaps.retain(|(_, values)| values.first().is_some_and(has_type_of));
        Some(Guesses { seen, gaps })
    }

    /// 0, and the numbers that come right after it or after one of the history.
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

    /// The texts with the form of `example` that are next to the smallest such text, or to one that
    /// the server returned.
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

    /// The texts that come right after the empty one, or after one that the server returned.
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

/// All numbers have the same type.
fn type_of(value: &Value) -> Discriminant<Value> {
    match value.as_wide_number() {
        Some(_) => discriminant(&Value::Int(0)),
        None => discriminant(value),
    }
}

fn as_text(value: &Value) -> Option<&str> {
    match value {
        Value::Text(text) if value.as_wide_number().is_none() => Some(text),
        _ => None,
    }
}

/// The part of an answer with this path; nil if there is none.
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

/// The numbers and texts in a value. The name of a field may be an id, also a numeric one.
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
