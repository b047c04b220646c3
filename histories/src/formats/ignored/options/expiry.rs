//! Decides whether a time to live, such as `"ttl":5`, puts the verdict on a log in doubt. The
//! checkers know nothing of expiry.
//!
//! - A valid verdict is in doubt if a read returned a value after its expiry.
//! - An invalid verdict is in doubt if a key could have expired, and an operation could have
//!   noticed that. A *miss*, which is a read that found nothing, could. So could an operation that
//!   `depends_on_presence`, such as an increment.
//!
//! With `--field ttl=expiry`, the user declares that keys expire. The import then disregards all
//! misses, which settles the first way to notice an expiry, but not the second.

use std::collections::HashMap;

use super::{OptionContext, OptionField};
use crate::formats::fields::{RecordSet, is_cas};
use crate::formats::ignored::completed::completed_ops;
use crate::formats::ignored::{CompletedOp, Verdict};
use crate::formats::lifetime;
use crate::formats::pairs::PairedRecords;
use crate::formats::times::{self, RawTime};
use crate::objects::{self, canonical_name};
use crate::{Question, Value};

/// The facts that relate the times of a file to seconds.
pub(super) struct Timeline {
    /// The number of units of the operations' times in a second, if the file shows it.
    ticks_per_second: Option<f64>,
    /// True if the operations have times, and not only an order.
    has_times: bool,
}

impl Timeline {
    pub(super) fn new(ops: &[CompletedOp<'_>], parsed: &RecordSet) -> Timeline {
        let first_time = ops.first().map_or(0, |op| op.start);
        let mut ticks_per_second = times::epoch_ticks_per_second(first_time as f64);
        // Jepsen counts nanoseconds. The import takes a time such as 12.5 for seconds, and has
        // converted it to nanoseconds too.
        if parsed.is_jepsens || parsed.clock.has_fractions() {
            ticks_per_second = Some(1e9);
        }
        let mut invocations = ops.iter().map(|op| op.invocation);
        Timeline {
            ticks_per_second,
            has_times: invocations.all(|record| record.begin.is_some()),
        }
    }

    /// Converts seconds to the file's unit of time. An unknown unit counts as seconds, the largest
    /// plausible one. The history then seems as long as it can have been, so no expiry is
    /// overlooked.
    fn to_ticks(&self, seconds: f64) -> RawTime {
        (seconds * self.ticks_per_second.unwrap_or(1.0)) as RawTime
    }

    /// Returns true if the history may have lasted this long. Without times, any length is
    /// possible.
    fn may_have_lasted(&self, ops: &[CompletedOp<'_>], seconds: f64) -> bool {
        let first = ops.iter().map(|op| op.start).min().unwrap_or(0);
        let last = ops.iter().map(|op| op.end).max().unwrap_or(0);
        !self.has_times || last - first >= self.to_ticks(seconds)
    }
}

impl OptionField<'_> {
    pub(super) fn expiry_puts_in_doubt(&self, verdict: Verdict, file: &OptionContext) -> bool {
        if verdict == Verdict::Valid {
            return self.is_read_after_expiry(file);
        }
        let could_notice_expiry = file
            .ops
            .iter()
            .any(|op| op.is_miss() || depends_on_presence(op));
        could_notice_expiry && self.may_have_expired(file)
    }

    /// Returns true if a read returned a value after all writes of that value may have expired.
    fn is_read_after_expiry(&self, file: &OptionContext) -> bool {
        // For each key and written value, the time at which its last write expires.
        let mut deadlines = HashMap::new();
        for (op, value) in &self.uses {
            let deadline = self.deadline(op, value, file);
            let entry = deadlines.entry((&op.invocation.key, op.written()));
            let latest = entry.or_insert(deadline);
            *latest = deadline.max(*latest);
        }

        let mut reads = file.ops.iter().filter(|op| op.is_query && !op.is_miss());
        reads.any(|read| {
            let deadline = deadlines.get(&(&read.invocation.key, read.completion.result()));
            deadline.is_some_and(|deadline| read.start > *deadline)
        })
    }

    /// Returns the time at which a write expires. `expiry` is the value of its option: a point in
    /// time, or a duration from the end of the write. A number without a unit counts seconds.
    fn deadline(&self, op: &CompletedOp, expiry: &Value, file: &OptionContext) -> RawTime {
        let name = self.column.name;
        let ticks = file
            .timeline
            .to_ticks(lifetime::likely_seconds(name, expiry));
        if lifetime::is_deadline(name, expiry) {
            return ticks;
        }
        op.end.saturating_add(ticks)
    }

    /// Returns true if the history may have outlasted the shortest time to live.
    fn may_have_expired(&self, file: &OptionContext) -> bool {
        let uses = self.uses.iter();
        // A number without a unit may be seconds or milliseconds. Take the shorter reading here.
        let seconds = uses.map(|(_, expiry)| lifetime::shortest_seconds(self.column.name, expiry));
        file.timeline
            .may_have_lasted(file.ops, seconds.fold(f64::INFINITY, f64::min))
    }
}

/// Returns true if `--field NAME=expiry` can settle the doubt about this verdict. Disregarding
/// misses only turns invalid into valid, so it cannot confirm a valid verdict.
pub(super) fn can_be_declared(verdict: Verdict, ops: &[CompletedOp<'_>]) -> bool {
    verdict == Verdict::Invalid && !ops.iter().any(depends_on_presence)
}

/// Returns the question that remains if the user has declared that keys expire.
pub(in crate::formats) fn expiry_question(
    pairs: &PairedRecords,
    parsed: &RecordSet,
) -> Option<Question> {
    let ops = completed_ops(pairs);
    let shortest_seconds = parsed.shortest_ttl?;
    let may_have_expired = Timeline::new(&ops, parsed).may_have_lasted(&ops, shortest_seconds);
    if !may_have_expired || !ops.iter().any(depends_on_presence) {
        return None;
    }

    let topic = "when keys expired, which is not checked; a model can allow for that (--model)";
    // An expiry can only excuse a violation, so the question concerns only an invalid verdict.
    let doubts_valid_verdict = false;
    Some(Question::without_answers(topic, doubts_valid_verdict))
}

/// Returns true if an expiry could change this operation in another way than by a miss. For
/// example, an increment starts from 0 again, and a lock is free again. Any operation counts,
/// except a get, a put, a delete, a transaction, and a cas that does not expect nil.
fn depends_on_presence(op: &CompletedOp) -> bool {
    let f = &op.invocation.f;
    let expected = op.invocation.value.as_ref().and_then(Value::as_list);
    // A cas that expects nil succeeds once the key has expired.
    if is_cas(f) {
        return expected.and_then(<[Value]>::first) == Some(&Value::Null);
    }
    let is_plain = matches!(
        canonical_name(objects::KV, f),
        Some("get" | "put" | "delete")
    );
    !is_plain && f != "txn"
}
