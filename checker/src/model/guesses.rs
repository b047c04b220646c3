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
//! - *Look-alikes* of real ids, for a model that rejects those because it checks their form.
//!
//! Suppose that one `create()` returned 3, a second timed out, and a later `list()` returned `[3,
//! 7]`. The guesses for the second call include 7, and the gaps right above 0, 3 and 7.
//!
//! Each guess is one more possible state. So the first search is *quick*: it leaves out the values
//! that other updates returned, like the 3. If that refutes the key, a *thorough* search adds every
//! value that had occurred by the point of the refutation.
//!
//! This file chooses the seen values, and the modules `gaps` and `look_alikes` make up the unseen
//! ones.

mod gaps;
mod look_alikes;

use std::collections::BTreeSet;
use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use tribunal_histories::{History, Kind, Value};

use self::gaps::{Gaps, gaps_by_form, is_numbered};
use self::look_alikes::look_alikes;
use super::class_key::{Answer, ClassKey};
use super::{ModelSpec, ModelState};

/// The number of different responses that are sampled to learn which types an operation returns.
const SAMPLES_MAX: usize = 64;

/// The effort that the steps of a key spend on guesses, and on checking the model.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Scrutiny {
    /// Until a first refutation, the guesses leave out values that other updates have returned.
    Quick,
    /// The guesses include every value of the calls that had begun by the point of the refutation.
    /// The model must also give each reply twice, to show that it is deterministic.
    ///
    /// Calls with the same arguments and response form a *class*. Classes are numbered as they
    /// first occur, so those calls have the first `classes` classes.
    Thorough { classes: usize },
}

impl Scrutiny {
    pub(super) fn is_thorough(self) -> bool {
        self != Scrutiny::Quick
    }

    /// Returns whether every value of the first `count` classes is guessed. If so, a refutation
    /// among those classes is final, and needs no further search.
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
    /// Unseen strings with the form of real ones, in ascending order.
    pub(super) look_alikes: Vec<Value>,
    /// True if some real response has this part, and it is not nil.
    pub(super) has_samples: bool,
}

impl Guesses {
    /// Returns, for each form, a value above all others that the state does not contain. The state
    /// is opaque to the checker, so this searches its JSON text.
    pub(super) fn fresh_values(&self, state: &ModelState) -> Vec<Value> {
        let mut values = Vec::new();
        for gaps in &self.gaps {
            let mut candidates = gaps.far_values();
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

    fn are_all_nil(&self) -> bool {
        self.0.iter().all(|part| **part == Value::Null)
    }

    /// Returns whether the part may have the type of this value. Samples that are all nil exclude
    /// no type.
    fn allow_type_of(&self, value: &Value) -> bool {
        self.are_all_nil() || self.0.iter().any(|part| type_of(part) == type_of(value))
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
            // Each call that completes has a second class with the same response, for prefixes of
            // the history in which it is still open. Collect the response only once.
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

        // Some gaps coincide with real values:
        //
        //     create() -> 3,  create() -> ?,  the point of the refutation,  create() -> 4
        //
        // A quick search assumes that the lost id is not the 4, which the server returned later. A
        // thorough search must try it, because the 4 was unused up to the refutation. So it drops
        // only the gaps that it tries anyway, as seen values.
        let excluded = match question.scrutiny {
            Scrutiny::Quick => &self.from_server,
            Scrutiny::Thorough { .. } => &seen,
        };
        let mut gaps = gaps_by_form(self, &parts, question.scrutiny);
        gaps.retain_mut(|Gaps { ascending, .. }| {
            ascending.retain(|value| !excluded.contains(value));
            ascending
                .first()
                .is_some_and(|value| parts.allow_type_of(value))
        });

        let mut look_alikes = look_alikes(self, &parts);
        look_alikes.retain(|value| parts.allow_type_of(value));
        Some(Guesses {
            seen,
            gaps,
            look_alikes,
            has_samples: !parts.are_all_nil(),
        })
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
}

/// Returns the type of a value. All numbers count as one type, including the *wide* ones: fractions
/// and large integers, which `Value` stores as text.
fn type_of(value: &Value) -> Discriminant<Value> {
    match value.as_wide_number() {
        Some(_) => discriminant(&Value::Int(0)),
        None => discriminant(value),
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
