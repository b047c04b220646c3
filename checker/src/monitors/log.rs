//! Monitors append-only lists that are read as a whole. A *monitor* is an algorithm that decides
//! linearizability for one kind of object, without trying all orders. The checker of
//! linearizability tries it before a search.
//!
//! The longest read shows the beginning of the list, and every other read must be a prefix of it.
//! Values may repeat, so it remains to decide which append wrote each entry, and when. The module
//! `sweep` does that.
//!
//! This history is invalid. The first read sees both entries, and a later one sees only one:
//!
//! ```text
//! 0..9   append a
//! 1..9   append b
//! 2..3   read -> [b, a]
//! 4..5   read -> [b]
//! ```

mod sweep;

use self::sweep::LogSweep;
use super::{Decision, Failure, Interval, NONE, check_limit, endpoints, to_decision};
use crate::linearizability::limiter::Limiter;

/// An operation on a list that is empty at first. `L` is any type of list.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Operation<L> {
    /// Appends a value.
    Append(u32),
    /// Appends a value, and returns its position.
    AppendAt {
        /// The value.
        value: u32,
        /// The number of entries before the new one.
        index: usize,
    },
    /// Returns all values.
    Read(L),
}

/// The approximate memory for each operation without its list, in bytes.
const OP_BYTES: usize = 320;
/// The approximate memory for each entry of the longest read, in bytes.
const ENTRY_BYTES: usize = 48;

/// Decides the history of one list, in O(n log n) plus the total length of all reads.
pub fn decide<L: AsRef<[u32]>>(intervals: &[Interval<Operation<L>>]) -> Decision {
    decide_within(intervals, &mut Limiter::none()).expect("nothing ends it")
}

pub(crate) fn decide_within<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    limiter: &mut Limiter<'_>,
) -> Option<Decision> {
    let completed_reads = (0..).zip(intervals).filter_map(|(operation, interval)| {
        let list = interval.operation.returned_list()?;
        interval.completed.map(|_| (operation, list))
    });
    let longest = completed_reads.clone().max_by_key(|(_, list)| list.len());
    let (longest_read, longest_list) = longest.unwrap_or((NONE, &[]));

    let bytes = OP_BYTES * intervals.len() + ENTRY_BYTES * longest_list.len();
    if !limiter.reserve(bytes) {
        return None;
    }

    for (read, list) in completed_reads {
        // The memory was reserved above, so report none here.
        check_limit(limiter, 0).ok()?;
        if !longest_list.starts_with(list) {
            return Some(Decision::refuted(vec![read, longest_read]));
        }
    }

    let mut found = find_order(intervals, longest_list, limiter);
    if let Err(Failure::Refuted(blame)) = &mut found {
        // The order of the entries rests on the longest read.
        blame.push(longest_read);
        // `NONE` stands for an operation that does not exist, as when no read has completed.
        blame.retain(|&it| it != NONE);
    }
    to_decision(found)
}

/// Finds an order of operations whose reads are all prefixes of `list`. If there is none, the error
/// has the operations to blame. The monitor of counters uses this too.
pub(super) fn find_order<L: AsRef<[u32]>>(
    intervals: &[Interval<Operation<L>>],
    list: &[u32],
    limiter: &mut Limiter<'_>,
) -> Result<Vec<u32>, Failure> {
    let mut sweep = LogSweep::new(intervals, list)?;
    for event in endpoints(intervals) {
        check_limit(limiter, 0)?;
        let interval = &intervals[event.operation as usize];
        let has_result = interval.completed.is_some();
        match &interval.operation {
            Operation::AppendAt { index, .. } if has_result && event.completes => {
                sweep.extend_to(index + 1, event.operation)
            }
            // The append's entry is known already, so it need not wait among the running appends.
            Operation::AppendAt { .. } if has_result => continue,
            // Without a result, an `AppendAt` has no position, and is a plain append.
            Operation::Append(value) | Operation::AppendAt { value, .. } => {
                sweep.visit_append(event, *value)
            }
            Operation::Read(_) if !has_result => continue,
            Operation::Read(returned) => sweep.visit_read(event, returned.as_ref().len()),
        }?;
    }
    Ok(sweep.order)
}

impl<L: AsRef<[u32]>> Operation<L> {
    fn returned_list(&self) -> Option<&[u32]> {
        match self {
            Operation::Append(_) | Operation::AppendAt { .. } => None,
            Operation::Read(list) => Some(list.as_ref()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitors::brute_force::{MonitorCase, tried};
    use crate::monitors::simulation::{IndexedLog, Random, RepetitiveLog, SimLog};

    fn any(random: &mut Random) -> Operation<Vec<u32>> {
        let value = |random: &mut Random| 1 + random.below(8) as u32;
        match random.below(4) {
            0 => {
                let length = random.below(4);
                Operation::Read((0..length).map(|_| value(random)).collect())
            }
            1 => Operation::AppendAt {
                value: value(random),
                index: random.below(6) as usize,
            },
            _ => Operation::Append(value(random)),
        }
    }

    /// Generates a random operation on only two values.
    fn any_of_two(random: &mut Random) -> Operation<Vec<u32>> {
        match any(random) {
            Operation::Append(value) => Operation::Append(value % 2),
            Operation::AppendAt { value, index } => Operation::AppendAt {
                value: value % 2,
                index,
            },
            Operation::Read(list) => Operation::Read(list.iter().map(|it| it % 2).collect()),
        }
    }

    // The blame of this monitor need not be an invalid history by itself.
    const CASE: MonitorCase<SimLog> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    const REPETITIVE: MonitorCase<RepetitiveLog> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any: any_of_two,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    const INDEXED: MonitorCase<IndexedLog> = MonitorCase {
        decide: |intervals| Some(decide(intervals)),
        any: any_of_two,
        qualifies: |_| true,
        blames_what_has_no_order: false,
    };

    // Defines the tests against brute force and on long histories. The long ones have no unknown
    // outcomes (0), and then one in 100.
    tried!(CASE, REPETITIVE, INDEXED; [0, 100]);
}
