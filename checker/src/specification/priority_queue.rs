//! A priority queue that returns the largest element first.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `insert` | the element, not null | null, true, or the element again |
//! | `poll` | null | the largest element, which is removed; null if the queue was empty |
//! | `peek` | null | the largest element; null if the queue is empty |
//! | `poll-min`, `peek-min` | null | like `poll` and `peek`, for the smallest element |
//!
//! Numbers are ordered by size, strings by their bytes, and lists by the first elements that
//! differ, so an element can be `[priority, name]`. Equal elements may be present several times.
//! The initial value is null or a list of elements.
//!
//! `insert`, `poll` and `peek` are those of PolyLin's histories, which also return the largest
//! element. Java's `PriorityQueue` and most heaps return the smallest one; use `poll-min` for
//! those.

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, element, expect_done, list, non_null, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};
use crate::heap_size;

/// The specification of a priority queue; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub struct PriorityQueue {
    /// The initial elements, sorted.
    initial: Vec<Value>,
}

/// A call to a priority queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PriorityQueueCall {
    /// Inserts an element.
    Insert(Value),
    /// Removes and returns the first element.
    Poll(First),
    /// Returns the first element.
    Peek(First),
}

/// The end of the priority order that a call takes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum First {
    /// The largest element.
    Largest,
    /// The smallest element.
    Smallest,
}

/// The response of a priority queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PriorityQueueReturn {
    /// The element was inserted.
    Done,
    /// The first element, if there was one.
    Found(Option<Value>),
}

impl First {
    fn take_from(self, ascending: &mut Vec<Value>) -> Option<Value> {
        match self {
            First::Largest => ascending.pop(),
            First::Smallest if ascending.is_empty() => None,
            First::Smallest => Some(ascending.remove(0)),
        }
    }

    fn peek_at(self, ascending: &[Value]) -> Option<&Value> {
        match self {
            First::Largest => ascending.last(),
            First::Smallest => ascending.first(),
        }
    }
}

impl Specification for PriorityQueue {
    type State = Vec<Value>;
    type Call = PriorityQueueCall;
    type Return = PriorityQueueReturn;

    fn initial(&self) -> Vec<Value> {
        self.initial.clone()
    }

    fn advance(
        &self,
        mut after: Vec<Value>,
        call: &PriorityQueueCall,
        returned: Option<&PriorityQueueReturn>,
    ) -> Option<Vec<Value>> {
        use PriorityQueueCall::{Insert, Peek, Poll};
        use PriorityQueueReturn::{Done, Found};
        match (call, returned) {
            (Insert(element), None | Some(Done)) => {
                let place = after.partition_point(|it| it < element);
                after.insert(place, element.clone());
                Some(after)
            }
            (Poll(first), None | Some(Found(_))) => {
                let polled = first.take_from(&mut after);
                let is_ok = returned.is_none_or(|it| *it == Found(polled));
                is_ok.then_some(after)
            }
            (Peek(_), None) => Some(after),
            (Peek(first), Some(Found(found))) => {
                (first.peek_at(&after) == found.as_ref()).then_some(after)
            }
            (Insert(_), Some(Found(_))) | (Poll(_) | Peek(_), Some(Done)) => None,
        }
    }

    fn heap(&self, state: &Vec<Value>) -> usize {
        heap_size::values(state)
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(
        &self,
        call: &PriorityQueueCall,
        returned: Option<&PriorityQueueReturn>,
    ) -> Effect<Vec<Value>> {
        use PriorityQueueCall::{Insert, Peek, Poll};
        use PriorityQueueReturn::{Done, Found};
        match (call, returned) {
            (Insert(_), None | Some(Done)) | (Poll(_), None) => Effect::Total,
            (Poll(_) | Peek(_), Some(Found(None))) => Effect::Observe(Some(Vec::new())),
            (Peek(_), None | Some(Found(Some(_)))) => Effect::Observe(None),
            (Poll(_), Some(Found(Some(_))))
            | (Insert(_), Some(Found(_)))
            | (Poll(_) | Peek(_), Some(Done)) => Effect::Other,
        }
    }
}

impl Recorded for PriorityQueue {
    const FUNCTIONS: &'static [&'static str] = objects::PRIORITY_QUEUE;

    fn holding(initial: &Value) -> Result<Self, String> {
        let elements = list(initial)?.iter().map(element);
        let mut initial = elements.collect::<Result<Vec<Value>, String>>()?;
        initial.sort_unstable();
        Ok(PriorityQueue { initial })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<PriorityQueueCall, String> {
        Ok(match asked.f {
            "insert" => PriorityQueueCall::Insert(element(asked.argument)?),
            "poll" => PriorityQueueCall::Poll(First::Largest),
            "peek" => PriorityQueueCall::Peek(First::Largest),
            "poll-min" => PriorityQueueCall::Poll(First::Smallest),
            "peek-min" => PriorityQueueCall::Peek(First::Smallest),
            _ => return Err(unknown_op(asked, Self::FUNCTIONS)),
        })
    }

    fn returned(&self, call: &PriorityQueueCall, value: &Value) -> Parsed<PriorityQueueReturn> {
        if let PriorityQueueCall::Insert(element) = call {
            return expect_done(value, element).map(|()| Some(PriorityQueueReturn::Done));
        }
        let found = (*value != Value::Null).then(|| value.clone());
        Ok(Some(PriorityQueueReturn::Found(found)))
    }

    /// Replaces `returned` if the history declares that null means an unknown response. Here, null
    /// already means that nothing was found, so it would be ambiguous and is refused.
    fn returned_or_unknown(
        &self,
        call: &PriorityQueueCall,
        value: &Value,
    ) -> Parsed<PriorityQueueReturn> {
        if !matches!(call, PriorityQueueCall::Insert(_)) {
            non_null(value)?;
        }
        self.returned(call, value)
    }

    fn show(&self, state: &Vec<Value>) -> Value {
        Value::List(state.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid};

    #[test]
    fn a_priority_queue_keeps_the_laws() {
        check::<PriorityQueue>(
            &["null", "[1,2]"],
            &[
                (0, "insert", "1", "[null,1]"),
                (0, "insert", "2", "[true]"),
                (0, "poll", "null", "[null,1,2]"),
                (0, "peek", "null", "[null,1,2]"),
                (0, "poll-min", "null", "[null,1,2]"),
                (0, "peek-min", "null", "[null,1,2]"),
            ],
        );
    }

    #[test]
    fn the_largest_goes_first() {
        let held = "
            0 insert 3 -> null
            0 insert 10 -> null
            1 peek null -> 10
            1 poll null -> ";
        assert!(is_valid::<PriorityQueue>("[5]", &format!("{held}10")));
        assert!(!is_valid::<PriorityQueue>("[5]", &format!("{held}3")));
        assert!(!is_valid::<PriorityQueue>("[5]", &format!("{held}5")));
        let smallest = "0 insert 3 -> null\n0 poll-min null -> ";
        assert!(is_valid::<PriorityQueue>("[5]", &format!("{smallest}3")));
        assert!(!is_valid::<PriorityQueue>("[5]", &format!("{smallest}5")));
    }

    #[test]
    fn malformed_priority_queue_operations_are_refused() {
        assert_errors::<PriorityQueue>(
            &["insert null", "insert 1 -> 2"],
            "
            insert null: expected an element, found null
            insert 1 -> 2: expected null, true or 1, found 2",
        );
    }
}
