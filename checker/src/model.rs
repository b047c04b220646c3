//! Checks linearizability against a *model*: a specification that is only known at run time, such
//! as a program in another language.
//!
//! Implement [`Model`], create a [`ModelSpec`], and check histories with its [`Spec`]. The search,
//! its limits and its counterexamples are those of the built-in specifications.
//!
//! - A model may allow several outcomes of a step. The search then tries each of them.
//! - A model may ask for a part of the response, such as an id that the server chose. If the
//!   outcome is unknown, the checker guesses that part from the rest of the history.
//! - A model may declare that an operation is a read that can *lag* behind the latest state. With
//!   [`Access::StaleRead`], it may return the response of any earlier state. With
//!   [`Access::Eventually`], it may return anything. Neither applies to a *final read*, which the
//!   history marks as made after the system has settled. That must return the current state.
//!
//! A mistake in the model is never a verdict about the history. The verdict is unknown, and
//! [`ModelSpec::failure`] has the mistake.
//!
//! | module | content |
//! |---|---|
//! | `interface` | the trait [`Model`], and its types |
//! | `memo` | the steps that a model has taken, and the checks of its replies |
//! | `keys` | a history as calls of a model on each key |
//! | `class_key` | a call with its answer, as the history has it |
//! | `steps` | the states and steps of one key |
//! | `guesses` | the answers that an operation with unknown outcome may have had |
//! | `numbered` | ids such as `job-17`, whose form a guess must keep |
//! | `numbers` | arithmetic on numbers of any size, for guesses |
//! | `describe` | calls, states and refutations in words |

mod class_key;
pub(crate) mod describe;
mod difference;
mod guesses;
mod interface;
pub(crate) mod keys;
mod memo;
mod numbered;
mod numbers;
mod steps;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::OnceLock;

use tribunal_histories::{History, HistoryError, Value};

pub use self::interface::{
    Access, AnswerPart, Model, ModelError, ModelInterface, ModelOperation, ModelOutcome,
    ModelState, StepReply, StepRequest,
};
use self::keys::FinalReads;
use self::memo::StepMemo;
use crate::custom_spec::CustomSpec;
use crate::{Limits, Options, Prepared, Spec, Verdict};

/// The prefix of the workload's name in the header of a history with user-defined operations. Such
/// a history records every response exactly as it was given.
pub const OWN_WORKLOAD: &str = "own:";

/// A [`Model`] as a specification. It remembers the steps of the model from one check to the next.
pub struct ModelSpec {
    name: &'static str,
    model: Box<dyn Model>,
    /// The names of the operations.
    functions: OnceLock<Vec<&'static str>>,
    memo: StepMemo,
}

impl ModelSpec {
    /// Creates a specification, which lives until the program ends. This does not call the model
    /// yet.
    pub fn new(name: &str, model: Box<dyn Model>) -> &'static ModelSpec {
        Box::leak(Box::new(ModelSpec {
            name: name.to_owned().leak(),
            model,
            functions: OnceLock::new(),
            memo: StepMemo::default(),
        }))
    }

    /// The specification for [`check`](crate::check), [`Online`](crate::Online) and
    /// [`Checker::Order`](crate::Checker::Order).
    pub const fn spec(&'static self) -> Spec {
        Spec::Own(CustomSpec::of_model(self))
    }

    /// The name in reports.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the operations of the model, or none if the model cannot describe itself.
    pub fn operations(&self) -> &[ModelOperation] {
        self.interface().map_or(&[], |it| &it.operations)
    }

    /// Finds an operation. `read-all` also finds `read_all`, since few languages allow a hyphen in
    /// the name of a method.
    pub fn operation(&self, name: &str) -> Option<&ModelOperation> {
        self.position(name).map(|place| &self.operations()[place])
    }

    /// Formats an operation in the model's terms: `hold(seat=1, customer=c39) -> true`. Returns
    /// `None` if the model has no such operation.
    pub fn label(&self, name: &str, argument: &Value, answer: Option<&Value>) -> Option<String> {
        let call = describe::call_text(self.operation(name)?, argument);
        Some(match answer {
            Some(answer) => format!("{call} -> {}", describe::value_text(answer)),
            None => call,
        })
    }

    /// Returns the first mistake of the model, with its location.
    pub fn failure(&self) -> Option<String> {
        self.memo.failure()
    }

    /// Like [`ModelSpec::failure`], but also clears the mistake, so that the next check calls the
    /// model again.
    pub fn take_failure(&self) -> Option<String> {
        self.memo.take_failure()
    }

    /// Returns the keys on which some node may still have to catch up. A run asks this after its
    /// final reads, to decide whether to wait and repeat them.
    ///
    /// The history is checked twice. The first check requires the final reads to be current, and
    /// the keys for which it finds no order are the result. The second lets the final reads of
    /// these keys be stale. If it still refutes one, waiting would not help, and the result is
    /// empty. It is also empty for a valid history.
    ///
    /// # Errors
    ///
    /// If the history is malformed, or has an operation that the model does not know.
    pub fn lagging_keys(
        &'static self,
        history: &History,
        limits: Limits,
    ) -> Result<Vec<Value>, HistoryError> {
        let lagging = self.lagging_keys_among(history, None, limits)?;
        Ok(lagging.into_iter().collect())
    }

    /// Like [`ModelSpec::lagging_keys`], but checks only the `suspects`, if there are any.
    ///
    /// # Errors
    ///
    /// If the history is malformed, or has an operation that the model does not know.
    pub fn lagging_keys_among(
        &'static self,
        history: &History,
        suspects: Option<&BTreeSet<Value>>,
        limits: Limits,
    ) -> Result<BTreeSet<Value>, HistoryError> {
        let options = Options {
            limits,
            ..Options::new(self.spec())
        };

        // `unexplained` has the refuted keys and the undecided ones. An order for correct responses
        // is usually found quickly, while a refutation must try all orders. So a key that stays
        // undecided probably has a wrong response too.
        let strict = Prepared::of_model(history, self, &options, FinalReads::Current)?;
        let lagging = strict.search_keys(suspects, &options).unexplained;
        if lagging.is_empty() || self.failure().is_some() {
            return Ok(BTreeSet::new());
        }

        // If a key is refuted even with stale final reads, lag is not the cause.
        let lenient = Prepared::of_model(history, self, &options, FinalReads::MayBeStale)?;
        if lenient.search_keys(Some(&lagging), &options).is_any_refuted {
            return Ok(BTreeSet::new());
        }
        Ok(lagging)
    }

    pub(crate) fn functions(&'static self) -> &'static [&'static str] {
        let names = || self.operations().iter().map(|it| &*it.name).collect();
        self.functions.get_or_init(names)
    }

    /// Replaces a verdict that rests on a faulty model, and adds advice to an unknown one.
    pub(crate) fn qualify<W>(&self, verdict: Verdict<W>) -> Verdict<W> {
        match (self.failure(), verdict) {
            (Some(failure), _) => Verdict::unknown(failure),
            (None, Verdict::Unknown(mut limit)) if limit.resource.is_some() => {
                limit.reason = format!("{}; {}", limit.reason, describe::FEWER_STATES);
                Verdict::Unknown(limit)
            }
            (None, verdict) => verdict,
        }
    }

    fn interface(&self) -> Option<&ModelInterface> {
        let interface = self.model.interface();
        interface.map_err(|why| self.memo.fail(why)).ok()
    }

    fn position(&self, name: &str) -> Option<usize> {
        let find = |name: &str| self.operations().iter().position(|it| it.name == name);
        find(name).or_else(|| find(&name.replace('-', "_")))
    }
}
