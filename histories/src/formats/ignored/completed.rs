//! Lists the operations of an imported log that succeeded, each with its records and its times. A
//! *record* is one row of the log: an invocation (`Begin`), a completion (`End`), or a whole
//! operation (`Whole`).

use crate::formats::fields::RecordPart::{Begin, End, Whole};
use crate::formats::fields::{OpRecord, is_cas};
use crate::formats::pairs::PairedRecords;
use crate::formats::times::RawTime;
use crate::objects::is_query;
use crate::{Kind, Value};

/// An operation that took effect.
pub(super) struct CompletedOp<'a> {
    /// For a whole operation, both are the same record.
    pub(super) invocation: &'a OpRecord,
    pub(super) completion: &'a OpRecord,
    /// The times of the operation. In a file without times, the positions of its records.
    pub(super) start: RawTime,
    pub(super) end: RawTime,
    /// True if the operation returns a value that it found, as a read does. The others are
    /// *updates*.
    pub(super) is_query: bool,
}

/// Returns the operations that succeeded, in the order of their last records.
pub(super) fn completed_ops(pairs: &PairedRecords) -> Vec<CompletedOp<'_>> {
    let records = &pairs.records;
    // A record has its first or only time in `begin`, even if it is a completion.
    let has_times = records.iter().all(|record| record.begin.is_some());

    let op_completed_at = |completed_at: usize| {
        let invoked_at = pairs.begins[completed_at]?;
        let (invocation, completion) = (&records[invoked_at], &records[completed_at]);
        let (start, end) = match completion.part {
            Begin => return None,
            End if !has_times => (invoked_at as RawTime, completed_at as RawTime),
            End => (invocation.begin?, completion.begin?),
            Whole => (completion.begin?, completion.end.or(completion.begin)?),
        };
        (completion.kind == Some(Kind::Ok)).then(|| CompletedOp {
            invocation,
            completion,
            start,
            end,
            is_query: is_query(&invocation.f),
        })
    };
    (0..records.len()).filter_map(op_completed_at).collect()
}

impl CompletedOp<'_> {
    /// Returns true for a read that found nothing.
    pub(super) fn is_miss(&self) -> bool {
        self.is_query && self.completion.result() == Some(&Value::Null)
    }

    /// Returns the value that an update wrote. For a cas, that is its new value.
    pub(super) fn written(&self) -> Option<&Value> {
        match self.invocation.value.as_ref().filter(|_| !self.is_query)? {
            Value::List(both) if is_cas(&self.invocation.f) => both.last(),
            value => Some(value),
        }
    }
}
