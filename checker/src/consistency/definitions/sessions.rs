//! Defines the four session guarantees, for the brute-force test oracle.
//!
//! An `Execution` explains a history by one order of all writes, and a *view* for each read: the
//! set of writes that the read sees. The read returns the last write to its key in its view. A
//! history has a guarantee if one of its executions does, so this file tries them all.
//!
//! Each cas has already been split into a read and a write.

use tribunal_histories::Value;

use super::orders::any_order;
use super::{
    Access, RegisterOp, has_bit, invoked_earlier_in_session, is_subset, listed_earlier_in_session,
};
use crate::consistency::Property;

/// A set of writes, as a bit mask over their positions in the order of all writes.
#[derive(Clone, Copy)]
struct WriteSet(u32);

impl WriteSet {
    fn only(write: Write) -> Self {
        WriteSet(1 << write.position)
    }

    fn contains(self, write: Write) -> bool {
        has_bit(self.0, write.position)
    }

    fn is_subset_of(self, other: WriteSet) -> bool {
        is_subset(self.0, other.0)
    }

    /// Returns whether the order has every write of this set before `write`.
    fn is_ordered_before(self, write: Write) -> bool {
        self.0 >> write.position == 0
    }
}

#[derive(Clone, Copy)]
struct Write {
    /// The index among all operations.
    op: usize,
    /// The position in the order of all writes.
    position: usize,
}

#[derive(Clone, Copy)]
struct Read {
    /// The index among all operations.
    op: usize,
    view: WriteSet,
}

/// Returns whether some execution of `ops` satisfies a session guarantee.
pub(super) fn has_session_guarantee(ops: &[RegisterOp], guarantee: Property) -> bool {
    let is_read = |op: &RegisterOp| matches!(op.kind, Access::Read(_) | Access::ReadOther(_));
    let (reads, writes): (Vec<usize>, Vec<usize>) =
        (0..ops.len()).partition(|&at| is_read(&ops[at]));
    let write_ops: Vec<RegisterOp> = writes.iter().map(|&at| ops[at].clone()).collect();

    // All four guarantees keep a session's writes to one key in order.
    let must_precede = |one: &RegisterOp, other: &RegisterOp| {
        invoked_earlier_in_session(one, other) && one.key == other.key
    };
    any_order(&write_ops, &must_precede, &mut |order| {
        let placed = writes.iter().filter_map(|&op| {
            let position = position_in(order, &ops[op])?;
            Some(Write { op, position })
        });
        let mut execution = Execution {
            ops,
            writes: placed.collect(),
            reads: Vec::new(),
        };

        let choices = reads.iter().map(|&op| with_possible_views(order, ops, op));
        let choices: Vec<Vec<Read>> = choices.collect();
        execution.any_choice_satisfies(&choices, guarantee)
    })
}

/// Finds an operation's write in an order of writes. The invocation identifies the operation.
fn position_in(order: &[&RegisterOp], op: &RegisterOp) -> Option<usize> {
    order.iter().position(|it| it.invoked == op.invoked)
}

/// Returns the read `ops[op]` once for each view that explains its response.
fn with_possible_views(order: &[&RegisterOp], ops: &[RegisterOp], op: usize) -> Vec<Read> {
    let read = &ops[op];
    let explains = |view: u32| {
        let last_write = (0..order.len())
            .rev()
            .find(|&at| has_bit(view, at) && order[at].key == read.key);
        let found = last_write.map_or(Value::Null, |at| match &order[at].kind {
            Access::Write(value) => value.clone(),
            other => panic!("{other:?} is no write"),
        });
        match &read.kind {
            Access::Read(value) => *value == found,
            Access::ReadOther(old) => *old != found,
            other => panic!("{other:?} is no read"),
        }
    };

    // A cas does not see its own write.
    let own_write: u32 = position_in(order, read).map_or(0, |at| 1 << at);
    let views = (0..1_u32 << order.len()).filter(|view| view & own_write == 0);
    let views = views.filter(|&view| explains(view)).map(WriteSet);
    views.map(|view| Read { op, view }).collect()
}

/// An order of all writes, with a view for each read.
struct Execution<'a> {
    ops: &'a [RegisterOp],
    writes: Vec<Write>,
    /// The reads whose views have been chosen so far.
    reads: Vec<Read>,
}

impl Execution<'_> {
    /// Returns whether the guarantee holds for some choice of the remaining views. `choices` has
    /// the alternatives for each read.
    fn any_choice_satisfies(&mut self, choices: &[Vec<Read>], guarantee: Property) -> bool {
        let Some(alternatives) = choices.get(self.reads.len()) else {
            return self.satisfies(guarantee);
        };
        alternatives.iter().any(|&read| {
            self.reads.push(read);
            let found = self.any_choice_satisfies(choices, guarantee);
            self.reads.pop();
            found
        })
    }

    /// Monotonic writes and writes-follow-reads include monotonic reads, as they do in the real
    /// checker. Otherwise this history would have monotonic writes:
    ///
    /// ```text
    /// session 1: write x=1, write y=1
    /// session 2: read y=1, read x=nil
    /// ```
    ///
    /// The read of y must see `x=1` too, but its response cannot show that `x=1` is missing. Only
    /// the read of x shows the violation, and only if it must see as much as the read of y.
    fn satisfies(&self, guarantee: Property) -> bool {
        match guarantee {
            Property::ReadYourWrites => self.reads_see_own_writes(),
            Property::MonotonicReads => self.reads_are_monotonic(),
            Property::MonotonicWrites => self.reads_are_monotonic() && self.writes_are_monotonic(),
            Property::WritesFollowReads => self.reads_are_monotonic() && self.writes_follow_reads(),
            other => panic!("{other} is no session guarantee"),
        }
    }

    /// A read sees the earlier writes of its session.
    fn reads_see_own_writes(&self) -> bool {
        self.writes.iter().all(|&write| {
            let mut later_reads = self.reads_after(write.op);
            later_reads.all(|read| read.view.contains(write))
        })
    }

    /// A read sees every write that an earlier read of its session saw.
    fn reads_are_monotonic(&self) -> bool {
        self.reads.iter().all(|read| {
            let mut later_reads = self.reads_after(read.op);
            later_reads.all(|later| read.view.is_subset_of(later.view))
        })
    }

    /// A write follows the earlier writes of its session.
    fn writes_are_monotonic(&self) -> bool {
        self.writes.iter().all(|&write| {
            let mut later_writes = self.writes_after(write.op);
            later_writes.all(|later| self.follows(later, WriteSet::only(write)))
        })
    }

    /// A write follows all writes that the earlier reads of its session saw.
    fn writes_follow_reads(&self) -> bool {
        self.reads.iter().all(|read| {
            let mut later_writes = self.writes_after(read.op);
            later_writes.all(|later| self.follows(later, read.view))
        })
    }

    /// Returns whether the order has `write` after all its `causes`, and every read that sees
    /// `write` sees them too.
    fn follows(&self, write: Write, causes: WriteSet) -> bool {
        let mut seeing = self.reads.iter().filter(|read| read.view.contains(write));
        causes.is_ordered_before(write) && seeing.all(|read| causes.is_subset_of(read.view))
    }

    /// Returns the reads that come after the operation `op` in its session.
    fn reads_after(&self, op: usize) -> impl Iterator<Item = Read> {
        let reads = self.reads.iter().copied();
        reads.filter(move |read| listed_earlier_in_session(self.ops, op, read.op))
    }

    /// Returns the writes that come after the operation `op` in its session.
    fn writes_after(&self, op: usize) -> impl Iterator<Item = Write> {
        let writes = self.writes.iter().copied();
        writes.filter(move |write| listed_earlier_in_session(self.ops, op, write.op))
    }
}
