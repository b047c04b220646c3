//! Translates calls into the operations of a monitor, which decides a history without a search, and
//! translates its result back.

use rustc_hash::FxHashMap;
use tribunal_histories::Value;

use crate::heap_size;
use crate::linearizability::limiter::Limiter;
use crate::monitors::{Decision, Interval};

/// The approximate memory, for each interval, of the table that numbers values.
const NUMBER_BYTES: usize = size_of::<(&Value, u32)>() * 3 / 2;

/// The translation of a call.
pub(super) enum MonitorOp<O> {
    Op(O),
    /// An operation, with its size on the heap in bytes.
    Large(O, usize),
    /// The call has no effect. If it has not completed, it reveals nothing, so it need not be in the
    /// order. Otherwise, the monitor does not support it.
    Skip,
    /// The monitor does not support the call.
    Unsupported,
}

/// The calls of one object, translated for a monitor.
pub(super) struct Translation<O> {
    intervals: Vec<Interval<O>>,
    /// The call of each interval; `None` for the initial operations.
    call_ids: Vec<Option<u32>>,
}

impl<O> Translation<O> {
    /// Translates the calls of an object whose initial state results from the operations `initial`.
    /// Returns `None` if the monitor does not support a call, or if `limiter` stops. The last
    /// argument of `translate` is true if the call has completed.
    pub(super) fn new<C: Copy, R: Copy>(
        initial: Vec<O>,
        calls: &[Interval<(C, R)>],
        limiter: &mut Limiter<'_>,
        mut translate: impl FnMut(C, R, bool) -> MonitorOp<O>,
    ) -> Option<Self> {
        // The calls begin after the initial operations, each of which takes two ticks.
        let mut translation = Translation::of_initial(initial);
        let delay = 2 * translation.intervals.len() as u32;

        let each = size_of::<Interval<O>>() + size_of::<Option<u32>>() + NUMBER_BYTES;
        if !limiter.reserve(calls.len() * each) {
            return None;
        }
        translation.intervals.reserve_exact(calls.len());
        translation.call_ids.reserve_exact(calls.len());

        let mut heap_bytes = 0;
        for (number, call) in (0..).zip(calls) {
            let (asked, returned) = call.operation;
            let operation = match translate(asked, returned, call.completed.is_some()) {
                MonitorOp::Op(operation) => operation,
                MonitorOp::Large(operation, bytes) => {
                    heap_bytes += bytes;
                    operation
                }
                MonitorOp::Skip if call.completed.is_none() => continue,
                MonitorOp::Skip | MonitorOp::Unsupported => return None,
            };
            if !limiter.allows(|| heap_bytes) {
                return None;
            }
            translation.intervals.push(delayed(operation, call, delay)?);
            translation.call_ids.push(Some(number));
        }

        limiter.reserve(heap_bytes).then_some(translation)
    }

    /// Starts a translation with these operations, one after the other.
    fn of_initial(initial: Vec<O>) -> Self {
        let in_turn = initial
            .into_iter()
            .zip(0..)
            .map(|(operation, turn)| Interval {
                operation,
                invoked: 2 * turn,
                completed: Some(2 * turn + 1),
            });
        let intervals: Vec<Interval<O>> = in_turn.collect();
        Translation {
            call_ids: vec![None; intervals.len()],
            intervals,
        }
    }

    /// Runs `monitor`, and converts the operation numbers in its decision back to calls.
    pub(super) fn decide(
        &self,
        limiter: &mut Limiter<'_>,
        monitor: impl FnOnce(&[Interval<O>], &mut Limiter<'_>) -> Option<Decision>,
    ) -> Option<Decision> {
        let decided = monitor(&self.intervals, limiter)?;
        Some(decided.renumber(|operation| self.call_ids[operation as usize]))
    }
}

/// Returns an interval with the times of `call`, shifted by `delay`. Returns `None` if a time
/// overflows.
fn delayed<O, C>(operation: O, call: &Interval<C>, delay: u32) -> Option<Interval<O>> {
    Some(Interval {
        operation,
        invoked: call.invoked.checked_add(delay)?,
        completed: match call.completed {
            Some(place) => Some(place.checked_add(delay)?),
            None => None,
        },
    })
}

/// Assigns numbers to values, in the order of their first occurrence.
#[derive(Default)]
pub(super) struct ValueIds<'a>(FxHashMap<&'a Value, u32>);

impl<'a> ValueIds<'a> {
    pub(super) fn intern(&mut self, value: &'a Value) -> u32 {
        let next = self.0.len() as u32;
        *self.0.entry(value).or_insert(next)
    }

    /// Returns the numbers of a list of values, and their size in bytes.
    pub(super) fn intern_all(&mut self, values: &'a [Value]) -> (Vec<u32>, usize) {
        let numbers: Vec<u32> = values.iter().map(|value| self.intern(value)).collect();
        let bytes = heap_size::allocated(size_of_val(&numbers[..]));
        (numbers, bytes)
    }
}
