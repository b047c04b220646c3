//! Checks the limits of time and memory while an engine runs, rarely enough to be cheap.
//!
//! An *engine* is one of the algorithms that decide whether the calls on an object have a
//! linearizable order. A *move* is one decision of a search, such as to put a call next in the
//! order. Moves also measure its work.

/// The number of moves between two checks of the limits.
const MOVES_IN_SLICE: u32 = 64;

/// The growth of the object's states, in bytes, that triggers an early check. One move can create
/// many states, or a large one.
const GROWTH_BYTES: usize = 1 << 18;

/// A callback that receives the size of a search in bytes, and returns whether the search may
/// continue.
pub(crate) type MayRun<'a> = dyn FnMut(usize) -> bool + 'a;

pub(crate) trait HeapSize {
    /// Returns the size in bytes of the states and steps that searches have added.
    fn bytes(&self) -> usize;
}

/// An engine's access to the limits. It holds `None` if there are no limits.
pub(crate) struct Limiter<'a>(Option<ActiveLimits<'a>>);

struct ActiveLimits<'a> {
    /// The callback that receives the size in bytes, and returns whether to continue.
    may_run: &'a mut dyn FnMut(usize) -> bool,
    /// The object under test, whose cache of states and steps grows during a search.
    steps: &'a dyn HeapSize,
    /// The size of everything except the engine and the object.
    base: usize,
    /// The number of moves before the next check.
    moves: u32,
    /// The maximum size of the object before the next check.
    bytes: usize,
}

impl<'a> Limiter<'a> {
    pub(crate) fn none() -> Self {
        Limiter(None)
    }

    /// Creates a limiter. `may_run` receives the total size in bytes: that of the engine, that of
    /// the object with these `steps`, and `base`.
    pub(crate) fn new(
        may_run: &'a mut dyn FnMut(usize) -> bool,
        steps: &'a dyn HeapSize,
        base: usize,
    ) -> Self {
        Limiter(Some(ActiveLimits {
            may_run,
            steps,
            base,
            moves: MOVES_IN_SLICE,
            bytes: steps.bytes() + GROWTH_BYTES,
        }))
    }

    /// Adds memory outside the engine. Returns whether this is allowed.
    pub(crate) fn reserve(&mut self, bytes: usize) -> bool {
        if let Some(active) = &mut self.0 {
            active.base += bytes;
            // Force a check at once.
            active.moves = 0;
        }
        self.allows(|| 0)
    }

    /// Returns whether the engine, whose size `bytes` computes, may make another move.
    #[inline]
    pub(crate) fn allows(&mut self, bytes: impl FnOnce() -> usize) -> bool {
        match &mut self.0 {
            None => true,
            Some(active) => active.has_moves() || active.check(bytes()),
        }
    }
}

impl ActiveLimits<'_> {
    /// Returns true, and counts a move, if no check is due yet.
    #[inline]
    fn has_moves(&mut self) -> bool {
        // True if it is too soon for the next check.
        let is_soon = self.moves > 0 && self.steps.bytes() <= self.bytes;
        if is_soon {
            self.moves -= 1;
        }
        is_soon
    }

    #[cold]
    fn check(&mut self, bytes: usize) -> bool {
        let states = self.steps.bytes();
        self.bytes = states + GROWTH_BYTES;
        // After a refusal, the next move is checked again.
        let may_run = (self.may_run)(self.base + states + bytes);
        self.moves = if may_run { MOVES_IN_SLICE } else { 0 };
        may_run
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tribunal_histories::Value;

    use super::super::engine_choice::KeyChecker;
    use super::*;
    use crate::linearizability::calls::object::{Call, Object};
    use crate::linearizability::engines::depth_first::depth_first;
    use crate::linearizability::engines::search::SearchStatus;
    use crate::linearizability::engines::timeline::Timeline;
    use crate::specification::sequence::{End, SequenceCall, SequenceReturn};
    use crate::specification::{Recorded, Stack, TimedCall};

    /// The number of concurrent pushes to a stack, which are followed by a pop of a value that was
    /// never pushed. Every order of every subset of them is a state.
    const PUSHES: u32 = 60;

    /// A number of moves that is far more than the test can make.
    const MOVES: u64 = 1 << 18;

    fn hard() -> (Arc<Object>, Vec<Call>) {
        let stack = Stack::holding(&Value::Null).expect("an empty stack");
        let push = |value: u32| TimedCall {
            call: SequenceCall::Put(End::Back, i64::from(value / 2).into()),
            invoked: value,
            completed: Some((PUSHES + value, SequenceReturn::Done)),
        };
        let wrong = SequenceReturn::Found(Some(Value::Int(-1)));
        let pop = TimedCall {
            call: SequenceCall::Take(End::Back),
            invoked: 2 * PUSHES,
            completed: Some((2 * PUSHES + 1, wrong)),
        };
        let calls: Vec<_> = (0..PUSHES).map(push).chain([pop]).collect();
        let (object, calls) = Object::of_calls(stack, &calls);
        (Arc::new(object), calls)
    }

    /// Runs each engine, and all together, with a limiter that calls `may_run`. Each must stop
    /// before it decides.
    fn run(mut each: impl FnMut(&str, &mut dyn FnMut(&mut MayRun<'_>) -> SearchStatus)) {
        let timeline = |object: &Object, calls| Arc::new(Timeline::unlimited(object, calls));
        each("depth first", &mut |may_run| {
            let (object, calls) = hard();
            let timeline = timeline(&object, calls);
            let mut search = depth_first(&object, &timeline, None);
            let limiter = &mut Limiter::new(may_run, &*object.steps, 0);
            search.run(&mut MOVES.clone(), limiter)
        });
        each("all", &mut |may_run| {
            let (object, calls) = hard();
            KeyChecker::new(&object, calls, None).decide(MOVES, may_run)
        });
    }

    #[test]
    fn an_engine_stops_when_the_limiter_refuses() {
        run(|engine, run| {
            let mut asked = 0;
            let progress = run(&mut |_| {
                asked += 1;
                false
            });
            assert_eq!(progress, SearchStatus::Paused, "{engine}");
            // The limiter is asked once in the running engine, and at the ends of turns. All
            // engines together also ask before those that sort.
            assert!((1..=4).contains(&asked), "{engine}: asked {asked} times");
        });
    }

    #[test]
    fn an_engine_stops_close_to_the_memory_limit() {
        let most = 8 << 20;
        run(|engine, run| {
            let mut held = 0;
            let progress = run(&mut |bytes| {
                held = bytes;
                bytes < most
            });
            assert_eq!(progress, SearchStatus::Paused, "{engine}");
            // A table that is about to grow counts three times.
            assert!((most..2 * most).contains(&held), "{engine}: {held} bytes");
        });
    }
}
