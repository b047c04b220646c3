//! The recent operations on one key, its *window*. The live checker `Online` searches the window
//! for a linearizable order again and again, while the history is recorded.
//!
//! To stay short, a window that has an order *forgets* the operations that later ones cannot depend
//! on. That may hide a violation, but never invents one. The whole history is checked at the end in
//! any case. There are two ways to forget:
//!
//! 1. Counters, locks and containers: take the first calls, if they all complete before the others
//!    begin. If all their orders end in the same state, that becomes the new initial state. A call
//!    with unknown outcome never completes, so nothing after it is forgotten.
//! 2. Registers: a write *hides* the calls that completed before it began. For example, after
//!    `write 1`, `read -> 1` and `write 2` in a row, no later call can depend on the first two. A
//!    write with unknown outcome stays, because it may take effect at any later time. It goes only
//!    if a hidden call has seen its value, and nothing else can have written that value.
//!
//! Sets and logs forget nothing.
//!
//! The second way invents no violation, because a valid order stays valid without the forgotten
//! calls. Each forgotten write comes before the hiding write. Each remaining read or cas that
//! completes begins after the hiding write, so it does not depend on them.
//!
//! Only the second way can hide a violation. A forgotten read may have been the only proof that one
//! of two concurrent writes came first, or that a write with unknown outcome had already taken
//! effect.
//!
//! The window stores *operations*, as the history has them. For a search, `encode` turns them into
//! numbered *calls*, and leaves out those that cannot matter, such as a failed write.
//!
//! A *move* is one decision of a search, such as to put a call next in the order. Moves also
//! measure its work.

use rustc_hash::FxHashMap;
use tribunal_histories::{Event, Header, Kind, Value};

use crate::heap_size;
use crate::linearizability::Limits;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::decoder::DecodeError::{InAnswer, InCall};
use crate::linearizability::calls::encode::{KeyHistory, KeyReader};
use crate::linearizability::calls::object::{Call, NEVER, Object, StateId};
use crate::linearizability::counterexample::first_refuted::refutes;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;
use crate::spec::Spec;
use crate::specification::{Effect, RawCall};

/// The maximum number of operations in a window. The checker gives up on a key that exceeds this,
/// or the following limits on the moves and memory of its search.
const OPERATIONS_MAX: usize = 1 << 18;
const MOVES_MAX: u64 = 1 << 18;
const MOVES_PER_OPERATION: u64 = 1 << 8;
const MEMORY_MAX: usize = 1 << 28;

/// The usual memory for each operation while it is checked, in bytes.
const BYTES_TO_CHECK: usize = 256;

/// The number of latest calls that no write hides. They must all have begun after the hiding write,
/// and the calls that overlap it, have completed.
const CALLS_KEPT: usize = 8;

/// The number of recent writes that are examined to find one that hides earlier calls.
const WRITES_TRIED: usize = 256;

#[derive(Default)]
pub(super) struct KeyWindow {
    /// The state before the operations, if it is not that of the header.
    initial: Option<Value>,
    /// The operations, in order of invocation.
    operations: Vec<WindowOp>,
    /// The number of events on the key, which is the position of the next one.
    events: u32,
    /// The number of events that the last check covered.
    checked_events: u32,
}

struct WindowOp {
    process: u64,
    f: &'static str,
    argument: Value,
    invoked: u32,
    /// The position of the completion; [`NEVER`] while the operation is open.
    completed: u32,
    completion: Option<Completion>,
}

struct Completion {
    kind: Kind,
    value: Value,
    /// The index of the completion event in the history.
    index: u64,
}

pub(super) enum WindowResult {
    Explained,
    /// The window has no order. Contains the index of the event that ruled out the last one.
    Refuted(u64),
    GivenUp,
}

impl KeyWindow {
    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    pub(super) fn is_judged(&self) -> bool {
        self.checked_events == self.events
    }

    pub(super) fn bytes(&self) -> usize {
        let answers = self.operations.iter().flat_map(|it| &it.completion);
        let arguments = self.operations.iter().map(|it| &it.argument);
        let values = arguments.chain(answers.map(|answer| &answer.value));
        let to_check = if self.is_judged() { 0 } else { self.len() };
        self.operations.capacity() * size_of::<WindowOp>()
            + values.map(heap_size::value).sum::<usize>()
            + to_check * BYTES_TO_CHECK
    }

    pub(super) fn invoke(&mut self, process: u64, f: &'static str, argument: &Value) {
        self.operations.push(WindowOp {
            process,
            f,
            argument: argument.clone(),
            invoked: self.events,
            completed: NEVER,
            completion: None,
        });
        self.events += 1;
    }

    pub(super) fn complete(&mut self, process: u64, event: &Event) {
        if let Some(operation) = self.operations.iter_mut().rfind(|it| it.process == process) {
            operation.completed = self.events;
            operation.completion = Some(Completion {
                kind: event.kind,
                value: event.value.clone(),
                index: event.index,
            });
        }
        self.events += 1;
    }

    /// Checks the operations, and forgets those that are no longer needed.
    ///
    /// # Errors
    ///
    /// If an operation does not belong to such a history. The error describes the expected input.
    pub(super) fn check(&mut self, spec: Spec, header: &Header) -> Result<WindowResult, String> {
        if self.len() > OPERATIONS_MAX || self.events > NEVER / 2 {
            return Ok(WindowResult::GivenUp);
        }

        let parts = self.encode(spec, header)?;
        let limits = Limits {
            memory: Some(MEMORY_MAX),
            ..Limits::default()
        };
        let budget = Budget::new(&limits);
        let moves = MOVES_MAX + MOVES_PER_OPERATION * self.len() as u64;

        // A part that is too hard does not end the loop: a later one may be refuted.
        let (mut order, mut is_explained) = (Vec::new(), true);
        // Some objects are split into independent parts, such as the elements of a set.
        for part in &parts {
            let mut checker = KeyChecker::new(&part.object, part.all_calls().collect(), None);
            match checker.decide_within(moves, &budget) {
                SearchStatus::Refuted => return Ok(self.first_violation(&parts, moves, &budget)),
                SearchStatus::Explained if let Some(found) = checker.order() => order = found,
                SearchStatus::Explained | SearchStatus::Paused => is_explained = false,
            }
        }
        if !is_explained {
            return Ok(WindowResult::GivenUp);
        }

        self.checked_events = self.events;
        // Forgetting needs one order of all calls. If the key was split into parts, there is none.
        if let [whole @ KeyHistory { part: None, .. }] = &parts[..] {
            self.forget_old_operations(whole, &order);
        }
        Ok(WindowResult::Explained)
    }

    fn encode(&self, spec: Spec, header: &Header) -> Result<Vec<KeyHistory>, String> {
        let header = Header {
            initial: self.initial.as_ref().unwrap_or(&header.initial).clone(),
            ..header.clone()
        };
        let mut reader = KeyReader::new(spec, None, &header, header.nil)?;
        for (number, it) in (0..).zip(&self.operations) {
            let asked = RawCall {
                process: it.process,
                f: it.f,
                argument: &it.argument,
            };
            let completion = it.completion.as_ref().map(|end| (end.kind, &end.value));
            let pushed = reader.push(number, asked, completion, it.invoked, it.completed);
            pushed.map_err(|(InCall(expected) | InAnswer(expected))| expected)?;
            // A specification that the user supplied may declare that a read only has to be correct
            // eventually. Such a read proves nothing while the history still grows.
            reader.ignore_if_eventual(it.f);
        }
        Ok(reader.into_parts())
    }

    /// Finds the first new completion after which some part has no order. One part is known to have
    /// none after the last completion.
    fn first_violation(
        &self,
        parts: &[KeyHistory],
        moves: u64,
        budget: &Budget<'_>,
    ) -> WindowResult {
        let end = |it: &WindowOp| Some((it.completed, it.completion.as_ref()?.index));
        let mut ends: Vec<(u32, u64)> = self.operations.iter().filter_map(end).collect();
        ends.retain(|&(position, _)| position >= self.checked_events);
        ends.sort_unstable();

        let first = ends.partition_point(|&(position, _)| {
            let mut parts = parts.iter();
            parts.all(|part| refutes(part, position, moves, budget) != Some(true))
        });
        let first = ends.get(first).or(ends.last());
        first.map_or(WindowResult::GivenUp, |&(_, index)| {
            WindowResult::Refuted(index)
        })
    }

    /// Forgets operations as the module describes. `order` is an order of the calls of `key`.
    fn forget_old_operations(&mut self, key: &KeyHistory, order: &[u32]) {
        // `NEVER - 1` lies after every event, so these are the calls of the whole history.
        let (calls, operations) = key.calls(NEVER - 1);
        let mut is_kept = vec![false; self.len()];
        let is_forgotten = match finished_prefix(key, &calls, order) {
            Some((length, state)) => {
                self.initial = Some(state);
                (0..calls.len()).map(|call| call < length).collect()
            }
            None => {
                let first_open = self.operations.iter().find(|it| it.completed == NEVER);
                hidden_calls(
                    &key.object,
                    &calls,
                    first_open.map_or(NEVER, |it| it.invoked),
                )
            }
        };

        // Operations that failed or reveal nothing have no call, so `is_kept` stays false for them.
        // Reads that ended with an unknown outcome are dropped too.
        for ((call, operation), is_forgotten) in calls.iter().zip(operations).zip(is_forgotten) {
            let has_ended_unknown =
                call.is_unknown() && self.operations[operation as usize].completed != NEVER;
            let is_lost_read = has_ended_unknown && key.object.effect(call.class).is_read_only();
            is_kept[operation as usize] = !is_forgotten && !is_lost_read;
        }

        let mut is_kept = is_kept.into_iter();
        self.operations.retain(|_| is_kept.next() == Some(true));
        self.operations.shrink_to_fit();
    }
}

/// Finds the longest prefix of calls that complete before all others begin. Returns its length and
/// final state, if all orders agree on that state.
fn finished_prefix(key: &KeyHistory, calls: &[Call], order: &[u32]) -> Option<(usize, Value)> {
    use Spec::*;
    // All valid orders of the same calls leave these objects in the same state. For example, a lock
    // is held if it was acquired more often than released. For a container, that is true only of
    // its size. So its state is certain only if it ends up empty.
    let is_order_independent = matches!(
        key.spec,
        Counter | Mutex | OwnedMutex | ReentrantMutex | FencedLock | Semaphore | ReadersWriterLock
    );
    if !is_order_independent && !key.spec.is_container() {
        return None;
    }

    let (mut length, mut completed) = (None, 0);
    for (place, call) in calls.iter().enumerate() {
        completed = completed.max(call.completed);
        if completed < calls.get(place + 1).map_or(NEVER, |next| next.invoked) {
            length = Some(place + 1);
        }
    }

    // These calls precede all others in real time, so they are also the first calls of `order`.
    let state = key.object.state_after(calls, order.get(..length?)?)?;
    match key.object.steps.show(state) {
        // The content of a container depends on the order, unless it is empty.
        Value::List(elements) if !is_order_independent && !elements.is_empty() => None,
        // A number beyond 64 bits is shown as a string, which cannot be an initial value.
        Value::Text(_) => None,
        state => Some((length?, state)),
    }
}

/// Returns, for each call, whether the write that `hiding_write` finds hides it. `open_since` is
/// the position at which the oldest operation that still awaits its completion began, or `NEVER`.
fn hidden_calls(object: &Object, calls: &[Call], open_since: u32) -> Vec<bool> {
    let Some(write) = hiding_write(object, calls, open_since) else {
        return vec![false; calls.len()];
    };

    // A write with unknown outcome has certainly taken effect if a hidden call needed its value,
    // and the value has no other possible source. Other sources are a call whose result is not
    // known in advance, the initial state, and a second write of the value.
    let uses = state_uses(object, calls, write);
    let has_taken_effect = |effect: Effect<StateId>| {
        let written = effect.leaves();
        let has_unpredictable_writer = uses.contains_key(&None);
        let is_only_source = !has_unpredictable_writer
            && written != Some(object.initial)
            && uses[&written].writers == 1;
        is_only_source && uses[&written].is_needed_by_hidden
    };

    let is_hidden = |call: &Call| {
        let effect = object.effect(call.class);
        if effect.is_read_only() {
            // A read that overlaps the write must go too, because it may have returned a value
            // whose write is forgotten.
            call.invoked < write.completed
        } else if call.is_unknown() {
            has_taken_effect(effect)
        } else {
            call.completed < write.invoked
        }
    };
    calls.iter().map(is_hidden).collect()
}

/// Finds the last write after which no call can depend on an earlier state.
fn hiding_write<'a>(object: &Object, calls: &'a [Call], open_since: u32) -> Option<&'a Call> {
    // A call's class identifies its arguments and response, and so its effect.
    let effect = |call: &Call| object.effect(call.class);
    let is_write = |call: &Call| matches!(effect(call), Effect::Replace(_));
    let first_kept = calls.iter().rev().nth(CALLS_KEPT - 1);
    // The write and its overlapping calls must have completed by then.
    let until = first_kept.map_or(0, |call| call.invoked).min(open_since);

    // A call that overlaps the write may come before it. An overlapping read is forgotten, and
    // another write needs no earlier state. But a cas may need one, and then this write cannot hide
    // anything.
    let can_hide = |write: &&Call| {
        let begun = calls.partition_point(|call| call.invoked < write.completed);
        let overlaps = |call: &&Call| !call.is_unknown() && call.completed > write.invoked;
        let mut overlapping = calls[..begun].iter().rev().filter(overlaps);
        overlapping.all(|it| it.completed < until && (is_write(it) || effect(it).is_read_only()))
    };

    let writes = calls
        .iter()
        .filter(|call| is_write(call) && call.completed < until);
    writes.rev().take(WRITES_TRIED).find(can_hide)
}

#[derive(Default)]
struct StateUse {
    /// The number of calls that may write the state.
    writers: u32,
    is_needed_by_hidden: bool,
}

/// Counts the uses of each state, assuming that `write` hides the calls before it. The entry `None`
/// counts the calls that may change the state to one that is not known in advance.
fn state_uses(
    object: &Object,
    calls: &[Call],
    write: &Call,
) -> FxHashMap<Option<StateId>, StateUse> {
    let mut uses: FxHashMap<Option<StateId>, StateUse> = FxHashMap::default();
    for call in calls {
        let effect = object.effect(call.class);
        if !effect.is_read_only() {
            uses.entry(effect.leaves()).or_default().writers += 1;
        }
        if call.completed < write.invoked
            && let Some(state) = effect.needs()
        {
            uses.entry(Some(state)).or_default().is_needed_by_hidden = true;
        }
    }
    uses
}
