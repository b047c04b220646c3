//! Sequential specifications: the behaviour of one object that executes one operation at a time.
//! Linearizability is defined relative to such a specification.
//!
//! | module | content |
//! |---|---|
//! | [`register`] | read, write, cas; over values of any type |
//! | [`kv`] | one key of a store: the register, and delete and append |
//! | [`key_value`] | a key like that of `kv`, over values as they are recorded |
//! | [`versioned_register`] | a register that counts its writes, as etcd does |
//! | [`rmw_register`] | a register with read-modify-write operations |
//! | [`multi_register`] | several registers, read and written by transactions |
//! | `etcd` | etcd's whole store, for the files of its robustness tests |
//! | [`log`] | a list that only grows |
//! | [`set`], [`multiset`] | elements without an order; `elements` has their shared code |
//! | [`counter`] | add, read |
//! | [`queue`], [`stack`], [`deque`] | elements in a row; `sequence` has their shared code |
//! | [`priority_queue`] | elements of which the largest goes first |
//! | [`mutex`] | a lock without owners, and a lock with owners |
//! | [`reentrant_mutex`] | a lock that its holder may take again |
//! | [`fenced_lock`] | a lock that gives out growing tokens |
//! | [`lease`] | a lock that may be lost at any time |
//! | [`semaphore`] | a number of permits |
//! | [`readers_writer_lock`] | a lock for several readers or one writer |
//! | [`recorded`] | the translation of recorded operations into calls |
//! | `parse` | the parsers of values that several specifications share |
//!
//! Each module has a table of its operations, with their arguments and responses. `laws` has the
//! tests that all specifications must pass.
//!
//! A specification defines correct behaviour, and says nothing about how to search. The only hint
//! for a search is the [`Effect`] of a call. A specification that always returns [`Effect::Other`]
//! gets the same verdicts, more slowly.
//!
//! These specifications deliberately share no code with the object that the protocols replicate: a
//! mistake in shared code would be invisible.

pub mod counter;
pub mod deque;
pub mod elements;
pub(crate) mod etcd;
pub mod fenced_lock;
pub mod key_value;
pub mod kv;
pub mod lease;
pub mod log;
pub mod multi_register;
pub mod multiset;
pub mod mutex;
pub(crate) mod parse;
pub mod priority_queue;
pub mod queue;
pub mod readers_writer_lock;
pub mod recorded;
pub mod reentrant_mutex;
pub mod register;
pub mod rmw_register;
pub mod semaphore;
pub mod sequence;
pub mod set;
pub mod stack;
pub mod versioned_register;

#[cfg(test)]
pub(crate) mod laws;

use std::fmt::Debug;
use std::hash::Hash;

pub use counter::Counter;
pub use deque::Deque;
pub use fenced_lock::FencedLock;
pub use key_value::KeyValue;
pub use kv::{Kv, KvCall};
pub use lease::Lease;
pub use log::Log;
pub use multi_register::MultiRegister;
pub use multiset::Multiset;
pub use mutex::{Mutex, OwnedMutex};
pub use priority_queue::PriorityQueue;
pub use queue::Queue;
pub use readers_writer_lock::ReadersWriterLock;
pub use recorded::{RawCall, Recorded};
pub use reentrant_mutex::ReentrantMutex;
pub use register::{Register, RegisterCall, RegisterReturn};
pub use rmw_register::RmwRegister;
pub use semaphore::Semaphore;
pub use set::Set;
pub use stack::Stack;
pub use versioned_register::VersionedRegister;

/// The sequential specification of an object: a deterministic state machine.
///
/// A call with an unknown response must have the same effect as that call with any possible
/// response: if `step` allows a response, it returns the same state without it.
pub trait Specification: Clone + Debug + Send + Sync + 'static {
    /// The state of the object.
    type State: Clone + Eq + Hash + Debug + Send + Sync + 'static;
    /// An invocation: an operation with its arguments.
    type Call: Clone + Eq + Hash + Debug + Send + Sync + 'static;
    /// The response to a call.
    type Return: Clone + Eq + Hash + Debug + Send + Sync + 'static;

    /// Returns the initial state.
    fn initial(&self) -> Self::State;

    /// Returns the state after `call`, or `None` if the call cannot have `returned` this response
    /// in `state`. An unknown response (`None`) forbids nothing, and the call still takes effect.
    ///
    /// Implement either this method or `advance`: by default, each calls the other.
    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        returned: Option<&Self::Return>,
    ) -> Option<Self::State> {
        self.advance(state.clone(), call, returned)
    }

    /// Like `step`, but consumes the state, so that a large one can be changed in place.
    fn advance(
        &self,
        state: Self::State,
        call: &Self::Call,
        returned: Option<&Self::Return>,
    ) -> Option<Self::State> {
        self.step(&state, call, returned)
    }

    /// Applies `advance` to these calls in order. Returns `None` if one of them is impossible. An
    /// implementation may keep a large state in a faster form between the calls.
    fn carry_out<'a>(
        &self,
        state: Self::State,
        calls: &mut dyn Iterator<Item = (&'a Self::Call, Option<&'a Self::Return>)>,
    ) -> Option<Self::State> {
        let mut held = state;
        for (call, returned) in calls {
            held = self.advance(held, call, returned)?;
        }
        Some(held)
    }

    /// Summarises what `step` does with `call` in all states, as a hint for the search.
    fn effect(&self, call: &Self::Call, returned: Option<&Self::Return>) -> Effect<Self::State> {
        let _ = (call, returned);
        Effect::Other
    }

    /// Returns the approximate heap size of `state` in bytes, which counts towards the memory limit
    /// of a search.
    fn heap(&self, state: &Self::State) -> usize {
        let _ = state;
        0
    }
}

/// The effect of a call in all states: a hint that speeds up the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect<T> {
    /// A read: changes no state, and is possible only in the given one. With `None`, it is possible
    /// in some states that the hint does not name.
    Observe(Option<T>),
    /// Changes no state, and is possible in every state except this one, like a failed cas.
    Avoid(T),
    /// A blind write: is possible in every state, and leads to this one.
    Replace(T),
    /// A conditional write: is possible in `from`, and leads to `to`. In any other state it is
    /// impossible, or changes nothing if its response is unknown.
    Change {
        /// The state before the call.
        from: T,
        /// The state after the call.
        to: T,
    },
    /// A call that is possible in every state, such as an addition to a counter. Unlike with
    /// `Replace`, the next state may depend on the previous one.
    Total,
    /// Any other effect. This hint is always correct.
    Other,
}

impl<T> Effect<T> {
    pub(crate) fn change(from: T, to: T) -> Self {
        Effect::Change { from, to }
    }

    /// Converts the states in this effect with `convert`.
    pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Effect<U> {
        match self {
            Effect::Observe(state) => Effect::Observe(state.map(convert)),
            Effect::Avoid(state) => Effect::Avoid(convert(state)),
            Effect::Replace(to) => Effect::Replace(convert(to)),
            Effect::Change { from, to } => Effect::change(convert(from), convert(to)),
            Effect::Total => Effect::Total,
            Effect::Other => Effect::Other,
        }
    }

    /// Returns true if the call changes no state.
    pub fn is_read_only(&self) -> bool {
        matches!(self, Effect::Observe(_) | Effect::Avoid(_))
    }

    /// Returns the only state in which the call is possible, if there is one. For an unknown
    /// response, this is the only state that the call changes.
    pub fn needs(self) -> Option<T> {
        match self {
            Effect::Observe(state) => state,
            Effect::Change { from, .. } => Some(from),
            Effect::Avoid(_) | Effect::Replace(_) | Effect::Total | Effect::Other => None,
        }
    }

    /// Returns the only state that the call can lead to when it changes anything, if there is one.
    pub fn leaves(self) -> Option<T> {
        match self {
            Effect::Replace(to) | Effect::Change { to, .. } => Some(to),
            Effect::Observe(_) | Effect::Avoid(_) | Effect::Total | Effect::Other => None,
        }
    }

    /// Returns the states that the call can distinguish.
    pub fn sees(self) -> Visibility<T> {
        match self {
            Effect::Observe(Some(state)) | Effect::Avoid(state) => Visibility::One(state),
            Effect::Change { from, .. } => Visibility::One(from),
            Effect::Replace(_) => Visibility::None,
            Effect::Observe(None) | Effect::Total | Effect::Other => Visibility::Any,
        }
    }
}

/// The states that a call can distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility<T> {
    /// The call behaves the same in all states.
    None,
    /// The call distinguishes this state from all others.
    One(T),
    /// The call may distinguish any states.
    Any,
}

/// One operation on one object: the call, its response, and their times.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimedCall<C, R> {
    /// The invocation.
    pub call: C,
    /// The time of the invocation: a position in the order of all invocations and completions. A
    /// call that completes at this position overlaps this call.
    pub invoked: u32,
    /// The time of the completion, in the same order, and the response. `None` if the operation is
    /// open or its outcome is unknown: it may have taken effect, may still do so, or never will.
    /// Leave out operations that certainly failed.
    pub completed: Option<(u32, R)>,
}

impl<C, R> TimedCall<C, R> {
    /// Returns the response, if it is known.
    pub fn returned(&self) -> Option<&R> {
        self.completed.as_ref().map(|(_, returned)| returned)
    }
}

/// An operation on an object with this specification.
pub type TimedCallOf<S> = TimedCall<<S as Specification>::Call, <S as Specification>::Return>;

#[doc(hidden)] // former names
pub use self::{RawCall as Asked, Visibility as Sees};
