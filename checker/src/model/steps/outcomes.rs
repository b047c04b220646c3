//! Asks a user's model for the outcomes of one call in one state. An *outcome* is a response
//! together with the next state. The error of these functions, a `Doubt`, says why the outcomes are
//! not known.
//!
//! Instead of outcomes, the model may reply with a request for a part of the response, such as the
//! id that `create()` returned. It is then called again with that part. If the history has no
//! response, the model is called once for each guess, and the outcomes of all guesses are possible.
//!
//! There are four kinds of guess for a lost id:
//!
//! - The *seen* values of the history. If a later operation saw the id, it is one of these.
//! - A *fresh* value, far above all others.
//! - A *gap*: an unseen value a little above a seen one. If no operation saw the id, then only its
//!   position among the others can matter, for example if ids must grow. With the ids 3 and 7, the
//!   gaps include 4, 5, 6, 8 and 9. Only the smallest gap that the model accepts is used.
//! - A *look-alike*: a real id with other digits, for a model that checks the form of its ids.
//!
//! The first search of a key is quick. If it refutes the key, it is repeated *thoroughly*, with
//! more guesses; `scrutiny` says which search this is.
//!
//! A `Step` is a question to the model: a state, a call, and the parts supplied so far. A `Reply`
//! is what the model says to it. An `Answer` is the response that the history has recorded, and a
//! *class* is a call together with its `Answer`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tribunal_histories::Value;

use super::acceptance::Acceptance;
use super::{CheckContext, CheckMode, Doubt, KeySteps, POSSIBLE_MAX};
use crate::model::class_key::{Answer, ClassKey};
use crate::model::describe::EVERY_STATE;
use crate::model::guesses::{Guesses, KeyValues, Question, part_at};
use crate::model::memo::{Outcome, Reply, Step};
use crate::model::{AnswerPart, ModelState};

/// The number of unseen values that are tried one by one, if bisection finds none.
const GAPS_TRIED: usize = 64;

/// The maximum number of parts of one response. A model that asks for more probably asks forever.
const PARTS_MAX: usize = 64;

/// The results of one call in one state, while they are collected.
#[derive(Default)]
struct Found {
    outcomes: Vec<Outcome>,
    acceptance: Acceptance,
}

impl KeySteps {
    /// Returns all outcomes of a call in a state, including those whose response differs from the
    /// recorded one.
    pub(super) fn outcomes(
        &self,
        state: &Arc<ModelState>,
        class: &ClassKey,
    ) -> Result<Vec<Outcome>, Doubt> {
        let mut step = Step {
            state: Arc::clone(state),
            call: Arc::clone(&class.call),
            parts: Vec::new(),
        };
        let mut found = Found::default();
        self.add_outcomes(&mut step, &class.answer, &mut found)?;

        // Missing outcomes can only cause a refutation, and a quick search decides none.
        if self.scrutiny().is_thorough() && !found.acceptance.is_enough() {
            return Err(Doubt::RejectedGuesses(class.call.operation));
        }
        Ok(found.outcomes)
    }

    /// Calls the model, and adds its outcomes. If it asks for a part of the response instead,
    /// `try_part` supplies a value, and calls this function again.
    fn add_outcomes(
        &self,
        step: &mut Step,
        answer: &Answer,
        found: &mut Found,
    ) -> Result<(), Doubt> {
        if self.context.is_out_of_time() {
            return Err(Doubt::OutOfTime);
        }

        self.model_steps.fetch_add(1, Relaxed);
        let model = self.context.model;
        let is_guess = !step.parts.is_empty() && !matches!(answer, Answer::Known(_));
        // A violation must not rest on a model whose replies vary by chance. So in a thorough
        // search, the model has to give each reply twice.
        let must_confirm = self.scrutiny().is_thorough();
        match &*model.reply(step, must_confirm)? {
            Reply::Outcomes(all) => found.outcomes.extend_from_slice(all),
            // Ignore an error after a guess, which may have a form that no real response has.
            Reply::Error(_) if is_guess => {}
            Reply::Error(error) => {
                // `EVERY_STATE` reminds the author that the search also tries orders that never
                // happened.
                let what = format!("failed: {}\n  {EVERY_STATE}", error.text);
                return Err(model.fail_at(step, error.place.as_deref(), &what).into());
            }
            Reply::Ask(_) if step.parts.len() == PARTS_MAX => {
                let what = format!("asked for more than {PARTS_MAX} parts of its response");
                return Err(model.fail_at(step, None, &what).into());
            }
            Reply::Ask(path) => match answer {
                Answer::Known(whole) => {
                    self.try_part(step, path, part_at(whole, path), answer, found)?;
                }
                // `Echo` is a completion that only repeats the argument, so the real response is
                // unknown too.
                Answer::Echo | Answer::Unknown => self.guess_part(step, path, found)?,
            },
        }
        Ok(())
    }

    /// Adds the outcomes for one value of a part. Returns whether the model accepts that value.
    fn try_part(
        &self,
        step: &mut Step,
        path: &[Value],
        value: &Value,
        answer: &Answer,
        found: &mut Found,
    ) -> Result<bool, Doubt> {
        let count_before = found.outcomes.len();
        step.parts.push(AnswerPart {
            path: path.to_vec(),
            value: value.clone(),
        });
        let added = self.add_outcomes(step, answer, found);
        step.parts.pop();

        added?;
        if found.outcomes.len() > POSSIBLE_MAX {
            return Err(Doubt::TooManyStates);
        }
        Ok(found.outcomes.len() > count_before)
    }

    /// Adds the outcomes for every value that a part of an unknown response may have had.
    fn guess_part(&self, step: &mut Step, path: &[Value], found: &mut Found) -> Result<(), Doubt> {
        let guesses = self.guesses(step, path).ok_or(Doubt::CannotGuess)?;
        self.try_seen_values(step, path, &guesses, found)?;

        let has_made_up = self.try_made_up_values(step, path, &guesses, found)?;
        found.acceptance.of_part(path).has_made_up |= has_made_up;
        Ok(())
    }

    fn try_seen_values(
        &self,
        step: &mut Step,
        path: &[Value],
        guesses: &Guesses,
        found: &mut Found,
    ) -> Result<(), Doubt> {
        for value in &guesses.seen {
            let first = found.outcomes.len();
            let is_accepted = self.try_part(step, path, value, &Answer::Unknown, found)?;

            // Nil often stands for a refusal. Without samples, it leaves open which values a
            // success has.
            if is_accepted && (guesses.has_samples || *value != Value::Null) {
                let part = found.acceptance.of_part(path);
                part.add_seen(value, step, &found.outcomes[first..]);
            }
        }
        Ok(())
    }

    /// Adds the outcomes for values that do not occur in the history. Returns whether the model
    /// accepts any.
    fn try_made_up_values(
        &self,
        step: &mut Step,
        path: &[Value],
        guesses: &Guesses,
        found: &mut Found,
    ) -> Result<bool, Doubt> {
        let mut accepts_any = false;
        for value in &guesses.fresh_values(&step.state) {
            accepts_any |= self.try_part(step, path, value, &Answer::Unknown, found)?;
        }

        // There is one list of gaps for each form that the part may have, such as number or string.
        let mut accepts_free_text = false;
        for gaps in &guesses.gaps {
            let is_accepted = self.try_smallest(step, path, &gaps.ascending, found)?;
            accepts_any |= is_accepted;
            accepts_free_text |= is_accepted && gaps.is_free_text();
        }

        // Each accepted guess is one more state, so look-alikes are only for a model that checks a
        // form. Another guess may have that form by chance, and still lie in the wrong place.
        if !accepts_any || (self.scrutiny().is_thorough() && !accepts_free_text) {
            accepts_any |= self.try_smallest(step, path, &guesses.look_alikes, found)?;
        }
        Ok(accepts_any)
    }

    /// Adds the outcomes for the smallest of these values that the model accepts, and returns
    /// whether there is one. If values must grow, the smallest leaves the most room for later ones.
    fn try_smallest(
        &self,
        step: &mut Step,
        path: &[Value],
        ascending: &[Value],
        found: &mut Found,
    ) -> Result<bool, Doubt> {
        let first = found.outcomes.len();

        // Bisect, assuming that the model accepts all values above some bound.
        let (mut low, mut high) = (0, ascending.len());
        while low < high {
            let middle = low + (high - low) / 2;
            let of_larger = first..found.outcomes.len();
            if self.try_part(step, path, &ascending[middle], &Answer::Unknown, found)? {
                high = middle;
                found.outcomes.drain(of_larger);
            } else {
                low = middle + 1;
            }
        }

        // Bisection can miss the accepted values if they also have an upper bound. That must not
        // cause a refutation, so a thorough search tries the smallest values one by one.
        if found.outcomes.len() == first && self.scrutiny().is_thorough() {
            for value in ascending.iter().take(GAPS_TRIED) {
                if self.try_part(step, path, value, &Answer::Unknown, found)? {
                    break;
                }
            }
        }
        Ok(found.outcomes.len() > first)
    }

    /// Returns the guesses for the part at `path`. `None` if that part is a list or an object, or
    /// if the history is still being recorded, so that the value may not have been seen yet.
    fn guesses(&self, step: &Step, path: &[Value]) -> Option<Arc<Guesses>> {
        let CheckContext { model, mode, .. } = &*self.context;
        let CheckMode::Recorded { samples } = mode else {
            return None;
        };
        let samples = samples.of(step.call.operation);
        let values = self
            .values
            .get_or_init(|| KeyValues::collect(&self.classes, model));

        let question = Question {
            operation: step.call.operation,
            path: path.to_vec(),
            scrutiny: self.scrutiny(),
        };
        values.guesses(question, samples, &self.classes)
    }
}
