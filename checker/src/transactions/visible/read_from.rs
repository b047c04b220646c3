//! Finds the writers that are visible to a transaction because it read from them, directly or
//! through others.
//!
//! For example, T2 reads the x of T1, so T1 is visible to T2. If T1 also wrote y, then T2's read of
//! y must not miss that write. Each such pair of a read and a visible write goes to `must_see`,
//! which records a violation or an implied edge.
//!
//! A `write` or a `version` is an index into `versions.writes`. A `place` is an index among the
//! micro-operations of the history.

use super::VisibilityCheck;
use crate::transactions::graph::NOWHERE;
use crate::transactions::level::Guarantee;
use crate::transactions::versions::{INITIAL, KeyRead};

/// The number of micro-operations that `check_ancestors` may visit before it gives up.
const STEPS_MAX: usize = 50_000_000;

/// The transaction whose reads are in `indexed_reads`.
#[derive(Clone, Copy)]
struct IndexedReader {
    txn: u32,
    /// True if the transaction read some key more than once, perhaps with different results.
    has_repeated_key: bool,
}

impl VisibilityCheck<'_, '_> {
    /// Checks each transaction against the writers of the versions that it read. Under monotonic
    /// atomic view, a writer is visible only from that read on.
    pub(super) fn check_writers(&mut self) {
        let is_monotonic = self.level.guarantee == Guarantee::MonotonicAtomicView;
        for txn in 0..self.versions.all.txns.len() as u32 {
            let reads = self.reads_of(txn);
            // A single read cannot miss a write of the transaction that it read from.
            if reads.len() < 2 {
                continue;
            }
            let reader = self.index_reads(txn);
            for at in reads {
                let read = self.read(at);
                if read.version != INITIAL {
                    let writer = self.versions.writes[read.version as usize].txn;
                    self.must_see_all(reader, writer, is_monotonic.then_some(read.place));
                }
            }
        }
    }

    /// Checks each transaction against all transactions that it read from, directly or not. Returns
    /// false if it gave up.
    pub(super) fn check_ancestors(&mut self) -> bool {
        let count = self.versions.all.txns.len();
        // By writer, the last transaction that was checked against it.
        let mut visited = vec![NOWHERE; count];
        let mut steps = 0;
        let mut to_visit = Vec::new();
        for txn in 0..count as u32 {
            if self.violation.is_some() {
                break;
            }

            // Find the earliest writer, in the guessed order, that a read of `txn` may have missed:
            // a writer of a newer version of a register, or of an element that a list lacks.
            //
            // The walk back can stop at that rank. A writer with a lower rank implies no edge that
            // contradicts the guess, and its own ancestors have lower ranks still.
            let first_missed = |at| self.order.first_missed(self.versions, &self.read(at));
            let Some(lowest_rank) = self.reads_of(txn).filter_map(first_missed).min() else {
                continue;
            };

            let reader = self.index_reads(txn);
            to_visit.push(txn);
            while let Some(current) = to_visit.pop() {
                for at in self.reads_of(current) {
                    let version = self.read(at).version;
                    if version == INITIAL {
                        continue;
                    }
                    let writer = self.versions.writes[version as usize].txn;
                    if self.order.rank(writer) >= lowest_rank
                        && std::mem::replace(&mut visited[writer as usize], txn) != txn
                    {
                        steps += self.versions.all.micros_of(writer).len();
                        self.must_see_all(reader, writer, None);
                        to_visit.push(writer);
                    }
                }
                if steps > STEPS_MAX {
                    return false;
                }
            }
        }
        true
    }

    /// Records in `indexed_reads` which keys a transaction read.
    fn index_reads(&mut self, txn: u32) -> IndexedReader {
        let mut has_repeated_key = false;
        for at in self.reads_of(txn) {
            let key = self.read(at).key;
            let (last_reader, _) =
                std::mem::replace(&mut self.indexed_reads[key as usize], (txn, at as u32));
            has_repeated_key |= last_reader == txn;
        }
        IndexedReader {
            txn,
            has_repeated_key,
        }
    }

    /// Requires the reads of `reader` to see all writes of a visible `writer`. With `since`, only
    /// the reads after that place count.
    fn must_see_all(&mut self, reader: IndexedReader, writer: u32, since: Option<u32>) {
        let counts = |read: &KeyRead| since.is_none_or(|since| since < read.place);
        let writes = self.writes.of(writer);
        let reads = self.reads_of(reader.txn);
        // To find the common keys, loop over the shorter list: the writer's writes or the reader's
        // reads (Moldrup & Pavlogiannis 2025). For a write, `indexed_reads` gives the read at once.
        // For a read, finding the write takes a binary search, so that loop is chosen only if it is
        // four times shorter. It is also needed if a key was read twice, because `indexed_reads`
        // holds only one read for each key.
        if reader.has_repeated_key || writes.len() > 4 * reads.len() {
            for at in reads {
                let read = self.read(at);
                if counts(&read)
                    && let Some(write) = self.writes.find(writer, read.key)
                {
                    self.must_see(read, write);
                }
            }
            return;
        }

        for at in writes {
            let (key, write) = self.writes.items[at];
            let (last_reader, read_index) = self.indexed_reads[key as usize];
            if last_reader == reader.txn && counts(&self.read(read_index as usize)) {
                self.must_see(self.read(read_index as usize), write);
            }
        }
    }
}
