//! The recent operations on one key, its *window*. The live checker `Online` searches the window
//! for a linearizable order again and again, while the history is recorded.
//!
//! To stay short, a window that has an order *forgets* the operations that later ones cannot depend
//! on. That may hide a violation, but never invents one. The whole history is checked at the end in
//! any case.
//!
//! The window stores *operations*, as the history has them. For a search, `encode` turns them into
//! numbered *calls*, and leaves out those that cannot matter, such as a failed write.
//!
//! A *move* is one decision of a search, such as to put a call next in the order. Moves also
//! measure its work.

mod forget;
mod hiding;

use tribunal_histories::{Event, Header, Kind, Value};

use crate::heap_size;
use crate::linearizability::Limits;
use crate::linearizability::budget::Budget;
use crate::linearizability::calls::decoder::DecodeError::{InAnswer, InCall};
use crate::linearizability::calls::encode::{KeyHistory, KeyReader};
use crate::linearizability::calls::object::NEVER;
use crate::linearizability::counterexample::first_refuted::refutes;
use crate::linearizability::engine_choice::KeyChecker;
use crate::linearizability::engines::search::SearchStatus;
use crate::spec::Spec;
use crate::specification::RawCall;

/// The maximum number of operations in a window. The checker gives up on a key that exceeds this,
/// or the following limits on the moves and memory of its search.
const OPERATIONS_MAX: usize = 1 << 18;
const MOVES_MAX: u64 = 1 << 18;
const MOVES_PER_OPERATION: u64 = 1 << 8;
const MEMORY_MAX: usize = 1 << 28;

/// The usual memory for each operation while it is checked, in bytes.
const BYTES_TO_CHECK: usize = 256;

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
        // Positions keep growing when operations are forgotten, and must stay clear of `NEVER`.
        let may_overflow = self.events > NEVER / 2;
        if self.len() > OPERATIONS_MAX || may_overflow {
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
}
