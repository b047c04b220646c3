//! The optional knowledge about an object that keeps its counterexamples small: the elements of a
//! container, and the arithmetic of a counter.
//!
//! Calls with the same arguments and response form a *class*, and are given by its number.

use tribunal_histories::Value;

use super::Object;
use crate::linearizability::limiter::Limiter;
use crate::monitors::bounds;

/// The methods by which the checker reduces a refuted history to a few calls. With the defaults,
/// it uses neither elements nor counts.
pub(crate) trait Shrinking {
    /// Indexes the object's elements. Returns `None` if they cannot be left out separately, or if
    /// `limiter` stops.
    fn elements(&self, _limiter: &mut Limiter<'_>) -> Option<ElementIndex> {
        None
    }

    /// Returns the object with only these `elements`, and the numbers that `classes` have in it.
    ///
    /// A response that lists elements must lose the other elements too. `keeps` takes a class and a
    /// position in its list, and says whether the element there stays. The caller knows that from
    /// its `ElementIndex`, so the object need not compare values.
    fn project(
        &self,
        _classes: &[u32],
        _elements: &[&Value],
        _keeps: &dyn Fn(u32, usize) -> bool,
    ) -> Option<(Object, Vec<u32>)> {
        None
    }

    /// Returns whether calls of these classes contradict each other, whatever else takes effect.
    fn contradict(&self, _one: u32, _other: u32) -> bool {
        false
    }

    /// Returns the effects of calls on the object's count, if it is a kind of counter.
    fn count_effects(&self) -> Option<CountEffects> {
        None
    }
}

/// The elements of a container that a call concerns.
///
/// An order stays valid when all calls on one element are removed. So if the calls on a few
/// elements have no order, they refute the whole history, and a counterexample needs to show only
/// them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Usage<T> {
    /// Adds, removes or sees this element.
    Element(T),
    /// Lists all elements, and changes nothing. When only some elements are kept, the list shrinks
    /// to those.
    Listed(Vec<T>),
    /// Removes any element, or none, like a dequeue with unknown outcome.
    Any,
    /// Sees no element, and changes nothing, like a dequeue that finds the queue empty.
    None,
    /// Sees only the container as a whole, and changes nothing, like `size`.
    Whole,
}

impl<T> Usage<T> {
    pub(crate) fn map<U>(self, mut name: impl FnMut(T) -> U) -> Usage<U> {
        match self {
            Usage::Element(element) => Usage::Element(name(element)),
            Usage::Listed(listed) => Usage::Listed(listed.into_iter().map(name).collect()),
            Usage::Any => Usage::Any,
            Usage::None => Usage::None,
            Usage::Whole => Usage::Whole,
        }
    }
}

/// The elements of a container, and their use by each class of calls.
pub(crate) struct ElementIndex {
    /// True if responses list all elements, so that leaving out an element also shortens the
    /// responses.
    pub(crate) lists_all: bool,
    pub(crate) elements: Vec<Value>,
    /// The usage of each class, with indices into `elements`.
    pub(crate) uses: Vec<Usage<u32>>,
}

/// The effects of calls on a number, for objects that count.
pub(crate) struct CountEffects {
    pub(crate) initial: i128,
    /// The effect of each class; `None` if it is unknown.
    pub(crate) effects: Vec<Option<bounds::Operation>>,
}
