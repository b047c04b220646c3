//! The sequential specification of queues, stacks and deques, for the linearizability checker. All
//! three are a sequence of unlimited capacity, whose operations put, take or look at an element at
//! one end. They differ only in their table of operations. For a queue, `enqueue` puts at the back,
//! `dequeue` takes from the front, and `peek` looks at the front.
//!
//! A take or a look returns the element, or null if the sequence is empty. So no element can be
//! null. A put returns null, true, or its element, which all mean success.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::marker::PhantomData;

use tribunal_histories::Value;

use super::parse::{Parsed, element, expect_done, list, non_null, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};
use crate::heap_size;

/// A kind of sequence, such as a queue, defined by its operations.
pub trait SequenceKind: Clone + Debug + Send + Sync + 'static {
    /// For each operation, its name in histories, its action, and the end at which it acts.
    const WORDS: &'static [(&'static str, SequenceOp, End)];
    /// The names of the operations, in the order of `WORDS`.
    const FUNCTIONS: &'static [&'static str];
}

/// An end of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum End {
    /// The end with the first element.
    Front,
    /// The end with the last element.
    Back,
}

/// The action of an operation at one end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SequenceOp {
    /// Adds an element.
    Put,
    /// Removes and returns the element there.
    Take,
    /// Returns the element there.
    Look,
}

/// The specification of a sequence of the `SequenceKind` `W`.
#[derive(Clone, Debug)]
pub struct Sequence<W> {
    /// The initial elements, from front to back.
    initial: VecDeque<Value>,
    /// Copies of the constants of `W`, which remain when `of_any_kind` erases that type.
    words: &'static [(&'static str, SequenceOp, End)],
    functions: &'static [&'static str],
    kind: PhantomData<W>,
}

/// A placeholder for every kind of sequence, so that code that does not depend on the kind is
/// compiled once.
#[derive(Clone, Debug)]
pub(crate) enum AnySequence {}

impl SequenceKind for AnySequence {
    const WORDS: &'static [(&'static str, SequenceOp, End)] = &[];
    const FUNCTIONS: &'static [&'static str] = &[];
}

impl<W> Sequence<W> {
    pub(crate) fn of_any_kind(self) -> Sequence<AnySequence> {
        Sequence {
            initial: self.initial,
            words: self.words,
            functions: self.functions,
            kind: PhantomData,
        }
    }
}

/// A call to a sequence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SequenceCall {
    /// Adds an element at an end.
    Put(End, Value),
    /// Removes and returns the element at an end.
    Take(End),
    /// Returns the element at an end.
    Look(End),
}

/// The response of a sequence.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SequenceReturn {
    /// The element was added.
    Done,
    /// The element at the end, if there was one.
    Found(Option<Value>),
}

impl End {
    fn put_into(self, elements: &mut VecDeque<Value>, element: Value) {
        match self {
            End::Front => elements.push_front(element),
            End::Back => elements.push_back(element),
        }
    }

    fn take_from(self, elements: &mut VecDeque<Value>) -> Option<Value> {
        match self {
            End::Front => elements.pop_front(),
            End::Back => elements.pop_back(),
        }
    }

    fn peek_at(self, elements: &VecDeque<Value>) -> Option<&Value> {
        match self {
            End::Front => elements.front(),
            End::Back => elements.back(),
        }
    }
}

impl<W: SequenceKind> Specification for Sequence<W> {
    type State = VecDeque<Value>;
    type Call = SequenceCall;
    type Return = SequenceReturn;

    fn initial(&self) -> VecDeque<Value> {
        self.initial.clone()
    }

    /// Returns the state after a call, or `None` if the call cannot have this response in `state`.
    /// `returned` is `None` if the response is unknown.
    fn advance(
        &self,
        mut state: VecDeque<Value>,
        call: &SequenceCall,
        returned: Option<&SequenceReturn>,
    ) -> Option<VecDeque<Value>> {
        use SequenceCall::{Look, Put, Take};
        use SequenceReturn::{Done, Found};
        match (call, returned) {
            (Put(end, element), None | Some(Done)) => {
                end.put_into(&mut state, element.clone());
                Some(state)
            }
            (Take(end), None | Some(Found(_))) => {
                let taken = end.take_from(&mut state);
                let fits_response = returned.is_none_or(|it| *it == Found(taken));
                fits_response.then_some(state)
            }
            (Look(_), None) => Some(state),
            (Look(end), Some(Found(found))) => {
                (end.peek_at(&state) == found.as_ref()).then_some(state)
            }
            (Put(..), Some(Found(_))) | (Take(_) | Look(_), Some(Done)) => None,
        }
    }

    fn heap(&self, state: &VecDeque<Value>) -> usize {
        heap_size::values(state)
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(
        &self,
        call: &SequenceCall,
        returned: Option<&SequenceReturn>,
    ) -> Effect<VecDeque<Value>> {
        use SequenceCall::{Look, Put, Take};
        use SequenceReturn::{Done, Found};
        match (call, returned) {
            (Put(..), None | Some(Done)) | (Take(_), None) => Effect::Total,
            (Take(_) | Look(_), Some(Found(None))) => Effect::Observe(Some(VecDeque::new())),
            (Look(_), None | Some(Found(Some(_)))) => Effect::Observe(None),
            (Take(_), Some(Found(Some(_))))
            | (Put(..), Some(Found(_)))
            | (Take(_) | Look(_), Some(Done)) => Effect::Other,
        }
    }
}

impl<W: SequenceKind> Recorded for Sequence<W> {
    const FUNCTIONS: &'static [&'static str] = W::FUNCTIONS;

    fn holding(initial: &Value) -> Result<Self, String> {
        let elements = list(initial)?.iter().map(element);
        Ok(Sequence {
            initial: elements.collect::<Result<_, _>>()?,
            words: W::WORDS,
            functions: W::FUNCTIONS,
            kind: PhantomData,
        })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<SequenceCall, String> {
        let row = self.words.iter().find(|(name, ..)| *name == asked.f);
        let &(_, op, end) = row.ok_or_else(|| unknown_op(asked, self.functions))?;
        Ok(match op {
            SequenceOp::Put => SequenceCall::Put(end, element(asked.argument)?),
            SequenceOp::Take => SequenceCall::Take(end),
            SequenceOp::Look => SequenceCall::Look(end),
        })
    }

    fn returned(&self, call: &SequenceCall, value: &Value) -> Parsed<SequenceReturn> {
        if let SequenceCall::Put(_, element) = call {
            return expect_done(value, element).map(|()| Some(SequenceReturn::Done));
        }
        let found = (*value != Value::Null).then(|| value.clone());
        Ok(Some(SequenceReturn::Found(found)))
    }

    /// Replaces `returned` if the history declares that null means an unknown response. Here, null
    /// already means that nothing was found, so it would be ambiguous and is refused.
    fn returned_or_unknown(&self, call: &SequenceCall, value: &Value) -> Parsed<SequenceReturn> {
        if matches!(call, SequenceCall::Take(_) | SequenceCall::Look(_)) {
            non_null(value)?;
        }
        self.returned(call, value)
    }

    fn show(&self, state: &VecDeque<Value>) -> Value {
        Value::List(state.iter().cloned().collect())
    }
}

#[doc(hidden)] // former names
pub use self::{SequenceKind as Words, SequenceOp as Does};
