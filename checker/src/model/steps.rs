//! The states and steps of one key.
//!
//! A step leads to a set of states of the model, of which a search chooses one. Where that set
//! cannot be computed, the step leads to [`KeySteps::ANY`], in which every call is possible. So a
//! refutation always holds, and an order that passes through this state proves nothing.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Instant;

use rustc_hash::{FxHashMap, FxHashSet};
use tribunal_histories::Value;

use super::describe::{self, EVERY_STATE, Refusal};
use super::guesses::{AnswerSamples, Guesses, KeyValues, part_at};
use super::memo::{ModelCall, ModelFailed, Outcome, Reply, Step, lock};
use super::{AnswerPart, ModelSpec, ModelState};
use crate::linearizability::calls::object::{DeadEnd, DynSteps, StateId};
use crate::linearizability::limiter::HeapSize;
use crate::{heap_size, interrupt};

/// A larger set of states makes one move take seconds, since the model is asked for each of them.
const POSSIBLE_MAX: usize = 2_000;

/// An order is replayed with all its possible states, as long as there are at most this many.
const REPLAYED_MAX: usize = 64;

/// The number of earlier states in which a refuted call is tried. That takes about a second.
const LOOKED_BACK_MAX: usize = 5_000;

/// The number of unseen values that are tried one by one, if bisection finds none.
const GAPS_TRIED: usize = 64;

/// A model that asks for more parts of one answer probably asks forever.
const PARTS_MAX: usize = 64;

/// Everything that the keys of one check share.
pub(super) struct CheckContext {
    pub(super) model: &'static ModelSpec,
    /// `None` in a live check, which cannot guess: the values may not have been seen yet.
    pub(super) samples: Option<AnswerSamples>,
    /// The operations whose answers only repeat the argument.
    pub(super) echoing: BTreeSet<usize>,
    pub(super) deadline: Option<Instant>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct ClassKey {
    pub(super) call: Arc<ModelCall>,
    pub(super) answer: Answer,
    /// Whether the model must give this answer.
    pub(super) completes: bool,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Answer {
    Known(Arc<Value>),
    /// The history has the argument instead of an answer.
    Echo,
    Unknown,
}

impl ClassKey {
    fn accepts(&self, outcome: &Outcome) -> bool {
        match &self.answer {
            Answer::Known(answer) if self.completes => outcome.has_answer(answer),
            Answer::Echo if self.completes => {
                let is_success = matches!(outcome.answer, Value::Null | Value::Bool(true));
                is_success || outcome.has_answer(&self.call.argument)
            }
            _ => true,
        }
    }
}

/// The reason why the states after a step are not known.
#[derive(Clone, Copy)]
pub(super) enum Doubt {
    ModelFailed,
    TooManyStates,
    /// The model asked for a part of an unknown answer that is a list or an object.
    CannotGuess,
    OutOfTime,
}

impl From<ModelFailed> for Doubt {
    fn from(_: ModelFailed) -> Doubt {
        Doubt::ModelFailed
    }
}

/// Sorted by text.
type PossibleStates = Arc<[Arc<ModelState>]>;

pub(super) struct KeySteps {
    context: Arc<CheckContext>,
    classes: Vec<ClassKey>,
    /// Collected at the first guess. Most keys need none.
    values: OnceLock<KeyValues>,
    /// Every value of the classes below this one is guessed. It is 0 until a first refutation, after
    /// which every reply is also confirmed.
    horizon: AtomicUsize,
    table: Mutex<StateTable>,
    bytes: AtomicUsize,
    model_steps: AtomicU64,
    doubt: Mutex<Option<Doubt>>,
}

#[derive(Default)]
struct StateTable {
    /// Empty before the first step.
    sets: Vec<PossibleStates>,
    numbers: FxHashMap<PossibleStates, StateId>,
    steps: FxHashMap<(StateId, u32), Option<StateId>>,
    /// The size of the sets with their states.
    heap: usize,
}

impl StateTable {
    fn intern(&mut self, states: PossibleStates) -> StateId {
        if let Some(&number) = self.numbers.get(&states) {
            return number;
        }

        let number = self.sets.len() as StateId;
        self.heap += heap_size::allocated(size_of_val(&*states));
        self.heap += states.iter().map(|state| state.bytes()).sum::<usize>();
        self.sets.push(Arc::clone(&states));
        self.numbers.insert(states, number);
        number
    }

    fn bytes(&self) -> usize {
        let (numbers, steps) = (&self.numbers, &self.steps);
        self.heap
            + heap_size::list(&self.sets)
            + heap_size::table::<(PossibleStates, StateId)>(numbers.capacity(), numbers.len())
            + heap_size::table::<((StateId, u32), Option<StateId>)>(steps.capacity(), steps.len())
    }
}

impl KeySteps {
    pub(super) const INITIAL: StateId = 0;
    /// Stands for every state. Its set is empty.
    const ANY: StateId = 1;

    pub(super) fn new(context: Arc<CheckContext>, classes: Vec<ClassKey>) -> KeySteps {
        KeySteps {
            context,
            classes,
            values: OnceLock::new(),
            horizon: AtomicUsize::new(0),
            table: Mutex::default(),
            bytes: AtomicUsize::new(0),
            model_steps: AtomicU64::new(0),
            doubt: Mutex::new(None),
        }
    }

    fn is_thorough(&self) -> bool {
        self.horizon.load(Relaxed) > 0
    }

    fn states(&self, state: StateId) -> PossibleStates {
        let mut table = lock(&self.table);
        if table.sets.is_empty() {
            let interface = self.context.model.interface();
            let initial = interface.expect("a model with operations has described itself");
            table.intern(Arc::new([Arc::new(initial.initial.clone())]));
            table.intern(Arc::new([]));
        }
        Arc::clone(&table.sets[state as usize])
    }

    fn first_step(&self, state: StateId, class: &ClassKey) -> Option<StateId> {
        let before = self.states(state);
        let after = match self.successors(&before, class) {
            Ok(after) if after.is_empty() => return None,
            Ok(after) => after,
            Err(doubt) => {
                lock(&self.doubt).get_or_insert(doubt);
                return Some(KeySteps::ANY);
            }
        };
        Some(lock(&self.table).intern(after.into()))
    }

    fn successors(
        &self,
        before: &[Arc<ModelState>],
        class: &ClassKey,
    ) -> Result<Vec<Arc<ModelState>>, Doubt> {
        let mut after = Vec::new();
        for state in before {
            let outcomes = self.outcomes(state, class)?.into_iter();
            after.extend(outcomes.filter(|it| class.accepts(it)).map(|it| it.state));

            after.sort_by(|one, other| one.text().cmp(other.text()));
            after.dedup();
            if after.len() > POSSIBLE_MAX {
                return Err(Doubt::TooManyStates);
            }
        }
        Ok(after)
    }

    /// The possible states after these calls. `Err` if they become too many to follow.
    fn replay_all(&self, mut state: StateId, classes: &[u32]) -> Result<Option<StateId>, ()> {
        for class in classes {
            if self.states(state).len() > REPLAYED_MAX {
                return Err(());
            }
            match self.step(state, *class) {
                Some(next) => state = next,
                None => return Ok(None),
            }
        }
        Ok(Some(state))
    }

    /// One possible state after these calls, by a depth-first search through the choices.
    fn replay_one(&self, start: StateId, classes: &[u32]) -> Option<StateId> {
        let mut visited = FxHashSet::default();
        let mut open = vec![(0, start)];
        while let Some((position, state)) = open.pop() {
            if !visited.insert((position, state)) {
                continue;
            }
            let choices = self.choices(state);
            if !choices.is_empty() {
                open.extend(choices.into_iter().map(|choice| (position, choice)));
                continue;
            }
            let Some(class) = classes.get(position) else {
                return Some(state);
            };
            open.extend(self.step(state, *class).map(|next| (position + 1, next)));
        }
        None
    }

    /// The position in the longest order of the call that has made the refuted one impossible: that
    /// call was possible before it, and in no later state.
    fn turning_point(&self, dead_end: &DeadEnd<'_>) -> Option<usize> {
        let mut states = vec![KeySteps::INITIAL];
        for class in dead_end.order {
            let last = *states.last()?;
            if self.states(last).len() > REPLAYED_MAX {
                return None;
            }
            states.push(self.step(last, *class)?);
        }

        let is_possible = |position: &usize| {
            let next = self.step(states[*position], dead_end.class);
            next.is_some_and(|next| next != KeySteps::ANY)
        };
        let position = (0..states.len())
            .rev()
            .take(LOOKED_BACK_MAX)
            .find(is_possible);
        position.filter(|position| *position < dead_end.order.len())
    }

    fn outcomes(&self, state: &Arc<ModelState>, class: &ClassKey) -> Result<Vec<Outcome>, Doubt> {
        let mut step = Step {
            state: Arc::clone(state),
            call: Arc::clone(&class.call),
            parts: Vec::new(),
        };
        let mut outcomes = Vec::new();
        self.add_outcomes(&mut step, &class.answer, &mut outcomes)?;
        Ok(outcomes)
    }

    /// Asks the model, and supplies the parts of the answer that it asks for.
    fn add_outcomes(
        &self,
        step: &mut Step,
        answer: &Answer,
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), Doubt> {
        let is_late = self.context.deadline.is_some_and(|it| Instant::now() > it);
        if is_late || interrupt::is_requested() {
            return Err(Doubt::OutOfTime);
        }

        self.model_steps.fetch_add(1, Relaxed);
        let model = self.context.model;
        let is_guess = !step.parts.is_empty() && !matches!(answer, Answer::Known(_));
        match &*model.reply(step, self.is_thorough())? {
            Reply::Outcomes(all) => outcomes.extend_from_slice(all),
            // A guess may have a form that no real answer has.
            Reply::Error(_) if is_guess => {}
            Reply::Error(error) => {
                let what = format!("failed: {}\n  {EVERY_STATE}", error.text);
                return Err(model.fail_at(step, error.place.as_deref(), &what).into());
            }
            Reply::Ask(_) if step.parts.len() == PARTS_MAX => {
                let what = format!("asked for more than {PARTS_MAX} parts of its answer");
                return Err(model.fail_at(step, None, &what).into());
            }
            Reply::Ask(path) => match answer {
                Answer::Known(whole) => {
                    self.try_part(step, path, part_at(whole, path), answer, outcomes)?;
                }
                Answer::Echo | Answer::Unknown => self.guess_part(step, path, outcomes)?,
            },
        }
        Ok(())
    }

    /// Returns whether the model accepts the part.
    fn try_part(
        &self,
        step: &mut Step,
        path: &[Value],
        value: &Value,
        answer: &Answer,
        outcomes: &mut Vec<Outcome>,
    ) -> Result<bool, Doubt> {
        let known = outcomes.len();
        step.parts.push(AnswerPart {
            path: path.to_vec(),
            value: value.clone(),
        });
        let added = self.add_outcomes(step, answer, outcomes);
        step.parts.pop();

        added?;
        if outcomes.len() > POSSIBLE_MAX {
            return Err(Doubt::TooManyStates);
        }
        Ok(outcomes.len() > known)
    }

    fn guess_part(
        &self,
        step: &mut Step,
        path: &[Value],
        outcomes: &mut Vec<Outcome>,
    ) -> Result<(), Doubt> {
        let guesses = self.guesses(step, path).ok_or(Doubt::CannotGuess)?;
        for value in guesses.seen.iter().chain(&guesses.made_up(&step.state)) {
            self.try_part(step, path, value, &Answer::Unknown, outcomes)?;
        }

        for (_, gaps) in &guesses.gaps {
            outcomes.extend(self.smallest_accepted(step, path, gaps)?);
        }
        Ok(())
    }

    /// The outcomes for the smallest of these values that the model accepts. If values must grow,
    /// that one leaves the most room for later ones.
    fn smallest_accepted(
        &self,
        step: &mut Step,
        path: &[Value],
        ascending: &[Value],
    ) -> Result<Vec<Outcome>, Doubt> {
        let mut smallest = Vec::new();
        let (mut low, mut high) = (0, ascending.len());
        while low < high {
            let middle = low + (high - low) / 2;
            let mut found = Vec::new();
            if self.try_part(step, path, &ascending[middle], &Answer::Unknown, &mut found)? {
                (high, smallest) = (middle, found);
            } else {
                low = middle + 1;
            }
        }

        // Bisection can miss values that have an upper bound too.
        if smallest.is_empty() && self.is_thorough() {
            for value in ascending.iter().take(GAPS_TRIED) {
                if self.try_part(step, path, value, &Answer::Unknown, &mut smallest)? {
                    break;
                }
            }
        }
        Ok(smallest)
    }

    fn guesses(&self, step: &Step, path: &[Value]) -> Option<Arc<Guesses>> {
        let CheckContext { model, samples, .. } = &*self.context;
        let samples = samples.as_ref()?.of(step.call.operation);
        let values = self
            .values
            .get_or_init(|| KeyValues::collect(&self.classes, model));

        let thorough = &self.classes[..self.horizon.load(Relaxed)];
        values.guesses(step.call.operation, path, samples, thorough)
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
        if let Some(&next) = lock(&self.table).steps.get(&(state, class)) {
            return next;
        }

        let next = self.first_step(state, &self.classes[class as usize]);
        let mut table = lock(&self.table);
        table.steps.insert((state, class), next);
        self.bytes.store(table.bytes(), Relaxed);
        next
    }

    fn replay(&self, state: StateId, classes: &mut dyn Iterator<Item = u32>) -> Option<StateId> {
        let classes: Vec<u32> = classes.collect();
        let all = self.replay_all(state, &classes);
        let state = all.unwrap_or_else(|()| self.replay_one(state, &classes))?;

        // A live check only looks for violations, so it needs no proof of an order.
        let is_live = self.context.samples.is_none();
        Some(state).filter(|state| *state != KeySteps::ANY || is_live)
    }

    fn show(&self, state: StateId) -> Value {
        describe::states_value(&self.states(state))
    }

    fn clear_cache(&self) {
        *lock(&self.table) = StateTable::default();
        self.bytes.store(0, Relaxed);
    }

    fn is_model(&self) -> bool {
        true
    }

    fn model_steps(&self) -> u64 {
        self.model_steps.load(Relaxed)
    }

    fn choices(&self, state: StateId) -> Vec<StateId> {
        let states = self.states(state);
        if states.len() < 2 {
            return Vec::new();
        }

        let mut table = lock(&self.table);
        let single = |state: &Arc<ModelState>| table.intern(Arc::new([Arc::clone(state)]));
        states.iter().map(single).collect()
    }

    fn look_closer(&self, classes: usize) -> bool {
        self.horizon.fetch_max(classes, Relaxed) < classes
    }

    fn doubt(&self) -> Option<String> {
        lock(&self.doubt).map(describe::doubt_text)
    }

    fn explain(&self, dead_end: &DeadEnd<'_>) -> Option<String> {
        let class = &self.classes[dead_end.class as usize];
        let mut possible: Vec<Arc<ModelState>> = Vec::new();
        for state in dead_end.states {
            possible.extend(self.states(*state).iter().cloned());
        }

        let mut expected = Vec::new();
        for state in &possible {
            let outcomes = self.outcomes(state, class).ok()?;
            expected.extend(outcomes.into_iter().map(|outcome| outcome.answer));
        }

        let turning_point = self.turning_point(dead_end).map(|position| {
            let class = dead_end.order[position];
            (position + 1, &self.classes[class as usize])
        });
        let refusal = Refusal {
            operations: self.context.model.operations(),
            class,
            expected,
            states: &possible,
            is_stale: dead_end.is_stale,
            turning_point,
        };
        Some(refusal.to_string())
    }
}
