//! Erases the types of a specification, so that one compiled checker of linearizability serves all
//! kinds of object.
//!
//! `CallInterner` takes the typed calls on one object, and gives the same number to calls with the
//! same arguments and response. That number is their *class*. The result is an `Object`, whose
//! steps map the numbers of a state and of a class to the next state. Behind it, `SpecSteps` runs
//! the typed specification, numbers each new state, and caches each step.
//!
//! On a register, for example, all completed calls `write 3` may be class 1, and the value 3 may be
//! state 2. A search then only learns that class 1 leads from state 0 to state 2.
//!
//! `SpecSteps` also forwards some optional services, which a specification offers by implementing
//! `Monitored`:
//!
//! - `monitor` decides linearizability for this kind of object without trying all orders.
//! - `elements` and `project` reduce a container, such as a set or a queue, to the calls on a few
//!   of its elements. That keeps a counterexample small.
//! - `contradict` and `count_effects` find small counterexamples for objects that count.
//!
//! This file is compiled for each kind of object, so it contains only code that needs the types.
//! [`untyped`] and [`HashIndex`] contain the rest.

mod untyped;

use std::hash::Hash;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use self::untyped::{index_elements, map_cached};
use super::monitored::{Monitored, Unmonitored};
use super::object::{
    Call, CallClass, CountEffects, DynSteps, ElementIndex, NEVER, Object, Shrinking, StateId,
    UserModel,
};
use crate::hash_index::{HashIndex, hash_of};
use crate::heap_size;
use crate::interner::InternerSize;
use crate::linearizability::limiter::{HeapSize, Limiter};
use crate::monitors::{Decision, Interval};
use crate::specification::{Effect, Specification, TimedCallOf};

/// The properties of a call that determine its class.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct ClassKey<C, R> {
    pub(crate) call: C,
    /// The response, or `None` if it is unknown.
    pub(crate) returned: Option<R>,
    /// True if the call certainly took effect. Its response can still be unknown, as that of a
    /// read of nil is under `--nil unknown`.
    pub(crate) completes: bool,
}

pub(crate) type ClassKeyOf<S> = ClassKey<<S as Specification>::Call, <S as Specification>::Return>;

/// A call, with its response if that is known.
pub(crate) type CallRef<'a, S> = (
    &'a <S as Specification>::Call,
    Option<&'a <S as Specification>::Return>,
);

/// Collects the classes of one object's calls, and then becomes an `Object`.
pub(crate) struct CallInterner<S: Specification> {
    /// The facts about each class that a search needs. `steps.keys` has the same indices.
    classes: Vec<CallClass>,
    /// Finds a class by the hash of its key.
    numbers: HashIndex,
    steps: SpecSteps<S>,
}

/// Runs a specification on numbered states and classes, and caches the steps.
struct SpecSteps<S: Specification> {
    spec: S,
    /// The call and the response of each class.
    keys: Vec<ClassKeyOf<S>>,
    /// Searches on several threads can share an object, and each of their steps may add a state.
    states: Mutex<StateTable<S::State>>,
    /// The size of the state table before any search, when it has only the initial state and the
    /// states that calls mention.
    baseline: InternerSize,
    /// The size of `states` in bytes, copied here so that it can be read without the lock.
    bytes: AtomicUsize,
    hooks: SpecHooks<S>,
}

/// The functions that a specification provides in addition to its steps.
#[derive(Clone)]
pub(crate) struct SpecHooks<S: Specification> {
    /// Converts a state to a value for a counterexample.
    pub(crate) show: fn(&S, &S::State) -> Value,
    /// Returns the specification's optional services. `Unmonitored` offers none.
    pub(crate) monitored: fn(&S) -> &dyn Monitored<S>,
}

impl Object {
    /// Converts typed calls into an object, and the numbered calls on it.
    pub(crate) fn of_calls<S: Specification>(
        spec: S,
        calls: &[TimedCallOf<S>],
    ) -> (Object, Vec<Call>) {
        let hooks = SpecHooks {
            show: |_, state| Value::Text(format!("{state:?}")),
            monitored: |_| &Unmonitored,
        };
        let mut interner = CallInterner::new(spec, hooks);
        let mut numbered = Vec::with_capacity(calls.len());
        for timed in calls {
            numbered.push(Call {
                class: interner.intern(ClassKey {
                    call: timed.call.clone(),
                    returned: timed.returned().cloned(),
                    completes: timed.completed.is_some(),
                }),
                invoked: timed.invoked,
                completed: timed.completed.as_ref().map_or(NEVER, |(at, _)| *at),
            });
        }
        (interner.into_object(), numbered)
    }
}

impl<S: Specification> CallInterner<S> {
    pub(crate) fn new(spec: S, hooks: SpecHooks<S>) -> Self {
        let mut states = StateTable {
            list: Vec::new(),
            numbers: HashIndex::default(),
            cache: FxHashMap::default(),
            heap: 0,
        };
        // The initial state comes first, so its number is 0.
        states.intern(&spec, &spec.initial());
        CallInterner {
            classes: Vec::new(),
            numbers: HashIndex::default(),
            steps: SpecSteps {
                spec,
                keys: Vec::new(),
                states: Mutex::new(states),
                baseline: InternerSize::default(),
                bytes: AtomicUsize::new(0),
                hooks,
            },
        }
    }

    pub(crate) fn spec(&self) -> &S {
        &self.steps.spec
    }

    /// Returns an object of `spec` with only these classes, and their numbers in it.
    pub(crate) fn subset(&self, spec: S, classes: &[u32]) -> (Object, Vec<u32>) {
        self.steps
            .subset(spec, classes, &|_, returned| returned.clone())
    }

    pub(crate) fn len(&self) -> usize {
        self.classes.len()
    }

    /// Returns the class of a call, and adds the class if it is new.
    pub(crate) fn intern(&mut self, key: ClassKeyOf<S>) -> u32 {
        let hash = hash_of(&key);
        let known = |class: u32| self.steps.keys[class as usize] == key;
        if let Some(class) = self.numbers.find(hash, known) {
            return class;
        }

        // The checker also looks at prefixes of the history, in which this call may still be open.
        // So it needs a second class, for the same call with unknown outcome.
        let class_while_open = if key.completes {
            self.intern(ClassKey {
                call: key.call.clone(),
                returned: None,
                completes: false,
            })
        } else {
            // A call with unknown outcome is its own such class.
            self.classes.len() as u32
        };

        let effect = self.steps.effect(&key);
        self.classes.push(CallClass {
            effect,
            is_known: key.returned.is_some(),
            unknown: class_while_open,
        });
        self.steps.keys.push(key);
        self.numbers.add(hash)
    }

    pub(crate) fn into_object(mut self) -> Object {
        let steps = &mut self.steps;
        steps.baseline = unlocked(&mut steps.states).size();
        steps.bytes = AtomicUsize::new(steps.baseline.bytes);
        Object {
            initial: 0,
            classes: self.classes,
            steps: Box::new(self.steps),
        }
    }
}

/// The visited states, and the steps between them.
struct StateTable<T> {
    /// The states, by number.
    list: Vec<Arc<T>>,
    /// Finds the number of a state by its hash.
    numbers: HashIndex,
    /// The next state for a state and a class, or `None` if the call is impossible in that state.
    cache: FxHashMap<(StateId, u32), Option<StateId>>,
    /// The size of the states themselves, in bytes.
    heap: usize,
}

impl<T: Clone + Eq + Hash> StateTable<T> {
    fn get(&self, state: StateId) -> &T {
        &self.list[state as usize]
    }

    fn intern<S: Specification<State = T>>(&mut self, spec: &S, state: &T) -> StateId {
        let hash = hash_of(&state);
        if let Some(number) = self.numbers.find(hash, |number| self.get(number) == state) {
            return number;
        }
        // Cloning removes the spare capacity that a step may have left.
        let state = Arc::new(state.clone());
        // An `Arc` stores two reference counts next to its value.
        let counts = 2 * size_of::<usize>();
        self.heap += heap_size::allocated(counts + size_of::<T>()) + spec.heap(&state);
        self.list.push(state);
        self.numbers.add(hash)
    }

    fn bytes(&self) -> usize {
        let (capacity, len) = (self.cache.capacity(), self.cache.len());
        let cache = heap_size::table::<((StateId, u32), Option<StateId>)>(capacity, len);
        self.list.capacity() * size_of::<Arc<T>>() + self.numbers.bytes() + cache + self.heap
    }

    fn size(&self) -> InternerSize {
        InternerSize {
            count: self.list.len(),
            heap: self.heap,
            bytes: self.bytes(),
        }
    }

    /// Forgets all cached steps, and all states that were added after the snapshot `known`.
    fn truncate(&mut self, known: InternerSize) {
        self.cache = FxHashMap::default();
        self.numbers.truncate(known.count);
        self.list.truncate(known.count);
        self.list.shrink_to_fit();
        self.heap = known.heap;
    }
}

/// Borrows the contents of a mutex without locking, which the exclusive reference allows.
fn unlocked<T>(states: &mut Mutex<T>) -> &mut T {
    states.get_mut().unwrap_or_else(PoisonError::into_inner)
}

impl<S: Specification> SpecSteps<S> {
    fn states(&self) -> MutexGuard<'_, StateTable<S::State>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn call(&self, class: u32) -> CallRef<'_, S> {
        let key = &self.keys[class as usize];
        (&key.call, key.returned.as_ref())
    }

    fn monitored(&self) -> &dyn Monitored<S> {
        (self.hooks.monitored)(&self.spec)
    }

    /// Like [`CallInterner::subset`], but `rewrite_response` rewrites the response of each class.
    fn subset(
        &self,
        spec: S,
        classes: &[u32],
        rewrite_response: &dyn Fn(u32, &S::Return) -> S::Return,
    ) -> (Object, Vec<u32>) {
        let mut interner = CallInterner::new(spec, self.hooks.clone());
        let classes = map_cached(classes, &mut |class| {
            let key = &self.keys[class as usize];
            interner.intern(ClassKey {
                call: key.call.clone(),
                returned: key.returned.as_ref().map(|it| rewrite_response(class, it)),
                completes: key.completes,
            })
        });
        (interner.into_object(), classes)
    }

    /// Returns the effect that the specification declares for a call, with its states interned.
    fn effect(&mut self, key: &ClassKeyOf<S>) -> Effect<StateId> {
        let returned = key.returned.as_ref();
        let effect = self.spec.effect(&key.call, returned);
        let states = unlocked(&mut self.states);
        match effect.map(|state| states.intern(&self.spec, &state)) {
            // Take a cas that completed with an unknown response. It must be in the order, but it
            // may have found another value and changed nothing. `Change` would tell the search that
            // the cas needs its expected value, so use `Other`, which promises nothing.
            Effect::Change { .. } if key.completes && returned.is_none() => Effect::Other,
            effect => effect,
        }
    }
}

impl<S: Specification> HeapSize for SpecSteps<S> {
    /// Returns the memory that searches have added, which `clear_cache` frees again.
    fn bytes(&self) -> usize {
        let bytes = self.bytes.load(Ordering::Relaxed);
        bytes.saturating_sub(self.baseline.bytes)
    }
}

impl<S: Specification> DynSteps for SpecSteps<S> {
    fn step(&self, state: StateId, class: u32) -> Option<StateId> {
        let mut states = self.states();
        if let Some(&next) = states.cache.get(&(state, class)) {
            return next;
        }
        let (call, returned) = self.call(class);
        let next = self.spec.step(states.get(state), call, returned);
        let next = next.map(|next| states.intern(&self.spec, &next));
        states.cache.insert((state, class), next);
        self.bytes.store(states.bytes(), Ordering::Relaxed);
        next
    }

    fn replay(&self, state: StateId, classes: &mut dyn Iterator<Item = u32>) -> Option<StateId> {
        // Intern only the final state, so that a long replay does not fill the table.
        let mut states = self.states();
        let held = states.get(state).clone();
        let mut calls = classes.map(|class| self.call(class));
        let held = self.spec.carry_out(held, &mut calls)?;
        let end = states.intern(&self.spec, &held);
        self.bytes.store(states.bytes(), Ordering::Relaxed);
        Some(end)
    }

    fn clear_cache(&self) {
        let mut states = self.states();
        states.truncate(self.baseline);
        self.bytes.store(states.bytes(), Ordering::Relaxed);
    }

    fn monitor(&self, calls: &[Call], limiter: &mut Limiter<'_>) -> Option<Decision> {
        let bytes_per_call = size_of::<Interval<CallRef<'_, S>>>();
        if !limiter.reserve(calls.len() * bytes_per_call) {
            return None;
        }
        let mut intervals = Vec::with_capacity(calls.len());
        for call in calls {
            intervals.push(Interval {
                operation: self.call(call.class),
                invoked: call.invoked,
                completed: (!call.is_unknown()).then_some(call.completed),
            });
        }
        self.monitored().monitor(&intervals, limiter)
    }

    fn show(&self, state: StateId) -> Value {
        (self.hooks.show)(&self.spec, self.states().get(state))
    }
}

impl<S: Specification> Shrinking for SpecSteps<S> {
    /// Indexes the elements of a container that each class adds, removes or sees.
    fn elements(&self, limiter: &mut Limiter<'_>) -> Option<ElementIndex> {
        let usage_of = |class: usize| {
            let key = &self.keys[class];
            self.monitored().usage(&key.call, key.returned.as_ref())
        };
        let lists_all = self.monitored().lists_all();
        index_elements(self.keys.len(), lists_all, &usage_of, limiter)
    }

    /// Returns the object with only these `elements`, and the numbers that `classes` have in it.
    /// `keeps` takes a class and a position in its response, and says whether the element there
    /// stays.
    fn project(
        &self,
        classes: &[u32],
        elements: &[&Value],
        keeps: &dyn Fn(u32, usize) -> bool,
    ) -> Option<(Object, Vec<u32>)> {
        let monitored = self.monitored();
        let restricted = monitored.restrict_to(elements);
        let restricted = restricted.unwrap_or_else(|| self.spec.clone());
        Some(self.subset(restricted, classes, &|class, returned| {
            monitored.filter_answer(returned, &|place| keeps(class, place))
        }))
    }

    /// Returns whether no order can contain calls of both classes.
    fn contradict(&self, one: u32, other: u32) -> bool {
        let key = |class: u32| &self.keys[class as usize];
        self.monitored().contradict(key(one), key(other))
    }

    /// Returns what each class adds to the object's count, and the count that it reports. Returns
    /// `None` unless the object is a kind of counter.
    fn count_effects(&self) -> Option<CountEffects> {
        let monitored = self.monitored();
        let counted = |it: &ClassKeyOf<S>| {
            monitored.count_effect(&it.call, it.returned.as_ref(), it.completes)
        };
        Some(CountEffects {
            initial: monitored.initial_count()?,
            effects: self.keys.iter().map(counted).collect(),
        })
    }
}

impl<S: Specification> UserModel for SpecSteps<S> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::sequence::{End, SequenceCall};
    use crate::specification::{Recorded, Stack, TimedCall};

    /// Builds a stack with calls that push one of three values, and returns it with the classes of
    /// those calls.
    fn stack() -> (Object, Vec<u32>) {
        let stack = Stack::holding(&Value::Null).expect("an empty stack");
        let push = |value: i64| TimedCall {
            call: SequenceCall::Put(End::Back, value.into()),
            invoked: 0,
            completed: None,
        };
        let calls: Vec<_> = (0..3).map(push).collect();
        let (object, calls) = Object::of_calls(stack, &calls);
        (object, calls.iter().map(|call| call.class).collect())
    }

    #[test]
    fn the_states_that_are_met_are_counted_until_they_are_forgotten() {
        let (object, classes) = stack();
        assert_eq!(object.steps.bytes(), 0);
        let push = |state: StateId, class: u32| object.step(class, state).expect("a push");
        let deepest = |depth: usize| {
            let pushed = classes.iter().cycle().take(depth);
            pushed.fold(object.initial, |state, &class| push(state, class))
        };
        let most = 1000;
        let state = deepest(most);
        // The states are stacks of 1 to 1000 values. Allow a tenth more for bookkeeping.
        let values = most * (most + 1) / 2 * size_of::<Value>();
        let bytes = object.steps.bytes();
        assert!((values..values * 11 / 10).contains(&bytes), "{bytes}");
        let shown = object.steps.show(state);
        // Repeating cached steps takes no more memory.
        assert_eq!((deepest(most), object.steps.bytes()), (state, bytes));
        object.steps.clear_cache();
        assert_eq!(object.steps.bytes(), 0);
        assert_eq!(object.steps.show(deepest(most)), shown);
    }

    #[test]
    fn a_replay_interns_only_its_final_state() {
        let (object, classes) = stack();
        let mut pushed = classes.iter().copied().cycle().take(1000);
        let left = object.steps.replay(object.initial, &mut pushed);
        let left = left.expect("a push is always possible");
        let bytes = object.steps.bytes();
        assert!(bytes < 1100 * size_of::<Value>(), "{bytes}");
        let mut pushed = classes.iter().cycle().take(1000);
        let stepped = pushed.try_fold(object.initial, |state, &class| object.step(class, state));
        assert_eq!(stepped, Some(left));
    }
}
