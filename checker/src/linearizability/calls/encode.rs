//! Converts a history to the input of the linearizability checker: for each key, a list of *calls*.
//! A call is an operation reduced to three numbers: the positions of its invocation and completion,
//! and its *class*. Operations with the same arguments and response share a class.
//!
//! `split_keys` turns a history into one `KeyHistory` for each key. Keys are independent, so they
//! are checked separately. So are the independent *parts* of an object, such as the elements of a
//! set.
//!
//! `KeyHistory::calls` then applies the meaning of outcomes:
//!
//! | outcome of `write 1` | call |
//! |---|---|
//! | `ok` | takes effect between its invocation and its completion |
//! | `info`, or none | may take effect at any time after its invocation, or never |
//! | `fail` | none |
//!
//! To find where a history first goes wrong, the checker also asks for the calls of a *prefix*: the
//! history up to some event. An operation that completes after that event counts as `info` there.
//! That is why a `KeyHistory` keeps its failed operations.
//!
//! | module | content |
//! |---|---|
//! | `split` | the distribution of the operations to their keys |
//! | `reader` | the classes and the parts of one key |
//! | `stale_reads` | the reads that a user's model allows to return an earlier state |

mod reader;
mod split;
mod stale_reads;

use std::sync::Arc;

use tribunal_histories::Value;

pub(crate) use self::reader::KeyReader;
pub(crate) use self::split::{collect_keys, split_keys, split_packed_keys};
use super::object::{Call, NEVER, Object};
use crate::spec::Spec;

/// The class of an operation that becomes no call.
const NONE: u32 = u32::MAX;

/// A position after every event. The prefix up to it is the whole history.
const END_OF_HISTORY: u32 = NEVER - 1;

/// The operations on one key, or on one part of its object.
pub(crate) struct KeyHistory {
    pub(crate) spec: Spec,
    pub(crate) key: Option<Value>,
    /// The part of the object, if parts are checked separately.
    pub(crate) part: Option<Value>,
    pub(crate) object: Arc<Object>,
    /// The operations, in order of invocation.
    pub(crate) operations: Vec<KeyOp>,
}

/// An operation on one key. `invoked` and `completed` are positions among all events.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyOp {
    /// The position among the operations of the whole history.
    pub(crate) operation: u32,
    /// The operation's class, or [`NONE`] if the check can do without the operation.
    class: u32,
    pub(crate) invoked: u32,
    /// The completion event, or [`NEVER`] if there is none.
    pub(crate) completed: u32,
    status: OpStatus,
    /// True for a read that a user's model allows to return any earlier state.
    pub(crate) is_stale: bool,
}

/// The outcome of an operation, as in the table above.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpStatus {
    /// The call has a response, or a confirmation that it took effect.
    Answered,
    Failed,
    Unknown,
}

impl KeyOp {
    pub(crate) fn class(&self) -> Option<u32> {
        (self.class != NONE).then_some(self.class)
    }
}

impl KeyHistory {
    /// Returns the calls up to the event `until`, and the number of each call's operation. Later
    /// completions are ignored.
    pub(crate) fn calls(&self, until: u32) -> (Vec<Call>, Vec<u32>) {
        let begun = self.operations.iter().take_while(|it| it.invoked <= until);
        let mut calls = Vec::with_capacity(self.operations.len());
        let mut op_ids = Vec::with_capacity(self.operations.len());
        for op in begun {
            if let Some(call) = self.call(op, until) {
                calls.push(call);
                op_ids.push(op.operation);
            }
        }
        (calls, op_ids)
    }

    pub(crate) fn all_calls(&self) -> impl Iterator<Item = Call> {
        let operations = self.operations.iter();
        operations.filter_map(|op| self.call(op, END_OF_HISTORY))
    }

    /// Returns the call that `op` is in the prefix up to the event `until`. Returns `None` if `op`
    /// has no class, or has failed by then.
    fn call(&self, op: &KeyOp, until: u32) -> Option<Call> {
        let has_completed = op.completed != NEVER && op.completed <= until;
        let has_failed = has_completed && op.status == OpStatus::Failed;
        if op.class == NONE || has_failed {
            return None;
        }

        let is_answered = has_completed && op.status == OpStatus::Answered;
        let (class, completed) = if is_answered {
            (op.class, op.completed)
        } else {
            // The outcome is unknown in this prefix, so use the class without a response.
            (self.object.classes[op.class as usize].unknown, NEVER)
        };
        Some(Call {
            class,
            invoked: op.invoked,
            completed,
        })
    }
}
