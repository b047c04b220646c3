//! Finds the best write among the writes before an event, by binary search.
//!
//! Each write has an entry with one of its events, such as its invocation, and the entries are
//! sorted by these events. Each entry also names the best write up to there:
//!
//! ```text
//! write          A   B   C
//! rank           5   9   7
//! best so far    A   B   B
//! ```

use tribunal_histories::Operation;

use super::end_of;

/// An index of writes by any event and any rank. A write is named by its position in a list that
/// the caller keeps.
#[derive(Default)]
pub(super) struct RunningMax(Vec<(u64, usize)>);

impl RunningMax {
    /// Takes one entry for each write: its event, and its position.
    pub(super) fn new(mut entries: Vec<(u64, usize)>, rank: impl Fn(usize) -> u64) -> RunningMax {
        entries.sort_unstable();
        for index in 1..entries.len() {
            let ((_, best_so_far), (event, write)) = (entries[index - 1], entries[index]);
            if rank(best_so_far) > rank(write) {
                entries[index] = (event, best_so_far);
            }
        }
        RunningMax(entries)
    }

    pub(super) fn count_before(&self, event: u64) -> usize {
        self.0.partition_point(|(at, _)| *at < event)
    }

    pub(super) fn best_before(&self, event: u64) -> Option<usize> {
        let (_, best) = self.0[self.count_before(event).checked_sub(1)?];
        Some(best)
    }

    /// Returns the write with the earliest event. The index must not be empty.
    pub(super) fn first(&self) -> usize {
        let (_, first) = self.0[0];
        first
    }
}

/// An index of the failed writes of one value. The event is the invocation, and the rank is the
/// end: if a read returns the value, the write that ended last is its likeliest source.
#[derive(Default)]
pub(super) struct FailedWrites<'a>(Vec<(u64, &'a Operation)>);

impl<'a> FailedWrites<'a> {
    /// Takes the writes in the order of their invocations.
    pub(super) fn push(&mut self, write: &'a Operation) {
        let best_so_far = match self.0.last() {
            Some(&(_, earlier)) if end_of(earlier) > end_of(write) => earlier,
            _ => write,
        };
        self.0.push((write.invoked, best_so_far));
    }

    /// Returns the write that ended last, of the writes that began before this event.
    pub(super) fn last_to_end(&self, event: u64) -> Option<&'a Operation> {
        let begun = self.0.partition_point(|(invoked, _)| *invoked < event);
        Some(self.0[..begun].last()?.1)
    }
}
