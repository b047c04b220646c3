//! Runs a user's model on one key, as numbered states and steps that the search for a linearization
//! can use. The model is supplied at run time, usually as a separate program.
//!
//! A model may allow several states after a call. So a state of the search, a `StateId`, is the
//! number of a *set* of the model's states (`ModelState`). A step takes a set and a *class*: a call
//! together with its recorded response. It leads to the set of states that can follow. The search
//! may then split that set, and try each of its states (`choices`), so that the model is only asked
//! about the states that the search really follows.
//!
//! Sometimes the next set cannot be computed, for example because the model has failed. The step
//! then leads to [`KeySteps::ANY`], in which every call is possible. That only allows more orders.
//! So if the search finds no order, the history is refuted all the same. But an order that passes
//! through `ANY` does not prove the history valid.
//!
//! For example, a model is a bag from which `take` removes any one element:
//!
//! ```text
//! put(1) -> ok     {[1]}
//! put(2) -> ok     {[1, 2]}
//! take() -> ?      {[1], [2]}    the answer was lost, so both states are possible
//! take() -> 1      {[]}          only [1] gives this answer; no state gives the answer 3
//! ```
//!
//! Steps are *quick* at first. After a refutation, the search is repeated with *thorough* steps,
//! which cost more but rule out a false alarm.
//!
//! | module | content |
//! |---|---|
//! | `table` | the numbers of the sets, and the steps between them |
//! | `outcomes` | one call in one state, with the parts of the answer that the model asks for |
//! | `acceptance` | decides whether the guesses for a lost answer were enough |
//! | `replay` | a whole order of calls |
//! | `explain` | the sentence about a call that no order gets past |

mod acceptance;
mod explain;
mod outcomes;
mod replay;
mod table;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;
use tribunal_histories::Value;

use self::table::{PossibleStates, StateTable};
use super::class_key::ClassKey;
use super::describe;
use super::guesses::{AnswerSamples, KeyValues, Scrutiny};
use super::memo::ModelFailed;
use super::{ModelSpec, ModelState};
use crate::interrupt;
use crate::linearizability::calls::object::{DeadEnd, DynSteps, Shrinking, StateId, UserModel};
use crate::linearizability::limiter::HeapSize;

/// The maximum size of a set of possible states. With more, one move takes seconds, because the
/// model is called for each state.
const POSSIBLE_MAX: usize = 2_000;

/// The data that the keys of one check share.
pub(super) struct CheckContext {
    pub(super) model: &'static ModelSpec,
    pub(super) mode: CheckMode,
    /// The indices of the model's operations whose completions only repeat the argument, as
    /// Jepsen's writes do. Such a completion only acknowledges the call, and is not compared with
    /// the model's response.
    pub(super) echoing: BTreeSet<usize>,
    pub(super) deadline: Option<Instant>,
}

/// A model cannot predict a value that the server chooses, such as an id, so it may ask for that
/// part of the response. If the response was lost, a step tries several *guesses* for the part.
pub(super) enum CheckMode {
    /// The check has the whole history, and can guess. The samples show the type of the part. If
    /// other calls of `create()` returned numbers, then the guesses are numbers.
    Recorded { samples: AnswerSamples },
    /// The check runs while the history is recorded. It cannot guess, because the right value may
    /// not have been seen yet.
    Live,
}

impl CheckContext {
    fn is_live(&self) -> bool {
        matches!(self.mode, CheckMode::Live)
    }

    fn is_out_of_time(&self) -> bool {
        let is_late = self.deadline.is_some_and(|end| Instant::now() > end);
        is_late || interrupt::is_requested()
    }
}

/// The reason why the states after a step are not known.
#[derive(Clone, Copy)]
pub(super) enum Doubt {
    ModelFailed,
    TooManyStates,
    /// The model asked for a part of an unknown response that is a list or an object.
    CannotGuess,
    /// The model rejected the guesses for an unknown response of the operation with this index.
    RejectedGuesses(usize),
    OutOfTime,
}

impl From<ModelFailed> for Doubt {
    fn from(_: ModelFailed) -> Doubt {
        Doubt::ModelFailed
    }
}

/// The steps of a model on one key. Each is computed when a search first takes it.
pub(super) struct KeySteps {
    context: Arc<CheckContext>,
    /// The classes of the key's history, in order of their first invocation. A search refers to
    /// them by index.
    classes: Vec<ClassKey>,
    /// The values in the key's history, from which guesses are drawn. They are collected at the
    /// first guess, because most keys never need them.
    values: OnceLock<KeyValues>,
    /// Quick or thorough. Thorough steps try more guesses. They also ask the model everything
    /// twice, so that no refutation rests on a random reply.
    scrutiny: Mutex<Scrutiny>,
    /// The sets by their numbers, and the steps that have been computed.
    table: Mutex<StateTable>,
    /// The size of the table, which a search reads on every move without the lock.
    bytes: AtomicUsize,
    /// The number of steps requested from the model, which the search counts as its work.
    model_steps: AtomicU64,
    /// The reason for the first step that led to [`KeySteps::ANY`].
    doubt: Mutex<Option<Doubt>>,
}

impl KeySteps {
    /// The set that has only the model's initial state.
    pub(super) const INITIAL: StateId = 0;
    /// Stands for "any state of the model". The table stores an empty set under this number. No
    /// real step leads to an empty set, because such a step is impossible.
    const ANY: StateId = 1;

    pub(super) fn new(context: Arc<CheckContext>, classes: Vec<ClassKey>) -> KeySteps {
        KeySteps {
            context,
            classes,
            values: OnceLock::new(),
            scrutiny: Mutex::new(Scrutiny::Quick),
            table: Mutex::default(),
            bytes: AtomicUsize::new(0),
            model_steps: AtomicU64::new(0),
            doubt: Mutex::new(None),
        }
    }

    fn scrutiny(&self) -> Scrutiny {
        *self.scrutiny.lock()
    }

    /// Returns the set of the model's states that a number stands for.
    fn states(&self, state: StateId) -> PossibleStates {
        let mut table = self.table.lock();

        // The first two sets get the numbers `INITIAL` and `ANY`.
        if table.sets.is_empty() {
            // The interface has the model's operations and its initial state. Without it, no
            // operation could have been decoded for this key.
            let interface = self.context.model.interface();
            let interface = interface.expect("a model with operations has described itself");
            table.intern(Arc::new([Arc::new(interface.initial.clone())]));
            table.intern(Arc::new([]));
        }
        Arc::clone(&table.sets[state as usize])
    }

    /// Computes a step that is not in the table yet. Returns `None` if the call is impossible.
    fn compute_step(&self, state: StateId, class: &ClassKey) -> Option<StateId> {
        let before = self.states(state);
        let after = match self.successors(&before, class) {
            Ok(after) if after.is_empty() => return None,
            Ok(after) => after,
            Err(doubt) => {
                self.doubt.lock().get_or_insert(doubt);
                return Some(KeySteps::ANY);
            }
        };
        Some(self.table.lock().intern(after.into()))
    }

    /// Returns the states that can follow a call from any of the states `before`, keeping only
    /// outcomes with the recorded response.
    fn successors(
        &self,
        before: &[Arc<ModelState>],
        class: &ClassKey,
    ) -> Result<Vec<Arc<ModelState>>, Doubt> {
        let mut after = Vec::new();
        for state in before {
            let outcomes = self.outcomes(state, class)?.into_iter();
            let accepted = outcomes.filter(|outcome| class.accepts(outcome));
            after.extend(accepted.map(|outcome| outcome.state));

            after.sort_by(|one, other| one.text().cmp(other.text()));
            after.dedup();
            if after.len() > POSSIBLE_MAX {
                return Err(Doubt::TooManyStates);
            }
        }
        Ok(after)
    }
}

impl HeapSize for KeySteps {
    fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }
}

impl DynSteps for KeySteps {
    fn step(&self, state: StateId, class: u32) -> Option<StateId> {
        if state == KeySteps::ANY {
            return Some(state);
        }
        if let Some(&next) = self.table.lock().steps.get(&(state, class)) {
            return next;
        }

        // Do not hold the lock here, because `compute_step` reads and extends the table.
        let next = self.compute_step(state, &self.classes[class as usize]);
        let mut table = self.table.lock();
        table.steps.insert((state, class), next);
        self.bytes.store(table.bytes(), Relaxed);
        next
    }

    /// Verifies an order that the search has found. Returns the set in which it ends, or `None` if
    /// the order is impossible or proves nothing.
    fn replay(&self, state: StateId, classes: &mut dyn Iterator<Item = u32>) -> Option<StateId> {
        let classes: Vec<u32> = classes.collect();
        let end = self.replay_order(state, &classes)?;

        // An order through `ANY` is no proof. A live check needs no proof, because it only looks
        // for violations.
        if end == KeySteps::ANY && !self.context.is_live() {
            return None;
        }
        Some(end)
    }

    fn show(&self, state: StateId) -> Value {
        describe::states_value(&self.states(state))
    }

    fn clear_cache(&self) {
        *self.table.lock() = StateTable::default();
        self.bytes.store(0, Relaxed);
    }
}

impl Shrinking for KeySteps {}

impl UserModel for KeySteps {
    fn is_model(&self) -> bool {
        true
    }

    fn model_steps(&self) -> u64 {
        self.model_steps.load(Relaxed)
    }

    /// Splits a set of several states into sets of one, which the search tries in turn. Returns an
    /// empty list if there is nothing to split.
    fn choices(&self, state: StateId) -> Vec<StateId> {
        let states = self.states(state);
        if states.len() < 2 {
            return Vec::new();
        }

        let mut table = self.table.lock();
        let single = |state: &Arc<ModelState>| table.intern(Arc::new([Arc::clone(state)]));
        states.iter().map(single).collect()
    }

    /// Switches to thorough steps, which guess every value in the first `begun_classes` classes.
    /// These classes belong to the calls that had begun where the search failed. Returns true if
    /// that is a change. The caller then discards the earlier steps with `clear_cache`.
    fn make_thorough(&self, begun_classes: usize) -> bool {
        let mut scrutiny = self.scrutiny.lock();
        if scrutiny.covers(begun_classes) {
            return false;
        }
        *scrutiny = Scrutiny::Thorough {
            classes: begun_classes,
        };
        true
    }

    fn doubt(&self) -> Option<String> {
        let doubt = (*self.doubt.lock())?;
        Some(describe::doubt_text(doubt, self.context.model.operations()))
    }

    fn explain(&self, dead_end: &DeadEnd<'_>) -> Option<String> {
        self.refusal_text(dead_end)
    }
}
