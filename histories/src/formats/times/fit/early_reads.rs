//! Tests if a ratio is too small, because it makes reads *early*: they end before the write of
//! their value begins.
//!
//! For example, a read starts at 5,000, "took" 2, and returns a value whose write starts at 5,500.
//! With the ratio 1, the read ends at 5,002, and is early. With 1,000, it ends at 7,000.

use std::collections::HashMap;

use super::{Call, Fit, Gap};
use crate::Value;
use crate::formats::fields::micro_name;
use crate::formats::times::duration_unit::Ratio;

/// The number of early reads that count as evidence. A single read may return the key's initial
/// value.
const EARLY_READS_MIN: usize = 2;

impl Fit {
    /// Returns true if reads are early under this ratio, but far fewer under the next larger one.
    /// Reads that stay early with longer calls have another cause, such as a bug.
    pub(in crate::formats::times) fn reads_the_future(&self, ratio: Ratio) -> bool {
        self.count_early_reads(ratio)
            >= EARLY_READS_MIN + 2 * self.count_early_reads(ratio.next_larger())
    }

    fn count_early_reads(&self, ratio: Ratio) -> usize {
        // Allow a tick for the rounding of each of the two times.
        let is_early = |it: &&Gap| it.duration * ratio.factor() + 2.0 * self.tick < it.length;
        self.reads_to_writes.iter().filter(is_early).count()
    }
}

/// The source of a value that a read may return.
enum Source<'a> {
    /// This write, which is the only update that mentions the value.
    Write(&'a Call<'a>),
    /// Several updates mention the value, or one that is no plain write.
    Unclear,
}

/// For each value with a single write, returns the gap from its first read to that write. The
/// length is negative if the write came first, as it usually does.
pub(super) fn gaps_from_reads_to_writes(calls: &[Call<'_>]) -> Vec<Gap> {
    let is_read = |call: &&Call<'_>| micro_name(&call.record.f) == Some("r");
    let (reads, updates): (Vec<&Call<'_>>, Vec<_>) = calls.iter().partition(is_read);

    let mut sources: HashMap<(&Option<Value>, &Value), Source<'_>> = HashMap::new();
    for update in updates {
        let Some(value) = &update.record.value else {
            continue;
        };
        let is_write = micro_name(&update.record.f) == Some("w");
        // A list, such as the `[old, new]` of a `cas`, mentions each of its elements.
        let parts = value.as_list().unwrap_or(std::slice::from_ref(value));
        for part in parts {
            let source = if is_write {
                Source::Write(update)
            } else {
                Source::Unclear
            };
            let entry = sources.entry((&update.record.key, part));
            entry
                .and_modify(|earlier| *earlier = Source::Unclear)
                .or_insert(source);
        }
    }

    let mut gaps = Vec::new();
    for read in reads {
        let value = read.record.answer.as_ref().or(read.record.value.as_ref());
        // Remove the source, so that only the first read of a value counts.
        if let Some(value) = value
            && let Some(Source::Write(write)) = sources.remove(&(&read.record.key, value))
        {
            gaps.push(Gap::between(read, write));
        }
    }
    gaps
}
