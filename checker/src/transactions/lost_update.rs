//! Finds an update that was overtaken: another transaction wrote a key between a transaction's read
//! of it and its write (Adya 1999, G-cursor, for every read).
//!
//! For example, T1 reads an empty list and appends 1, T2 appends 2, and a later read returns `[2,
//! 1]`.

use super::anomaly::{Anomaly, CycleKind, Evidence};
use super::explain;
use super::graph::{Edge, RW, WW};
use super::versions::VersionIndex;

/// Finds an overtaken update of a list. In a register, only two updates of the same version can
/// show one, and `versions` reports those.
pub(super) fn find(versions: &VersionIndex<'_>) -> Option<Evidence> {
    let all = versions.all;
    let mut overtaken = versions.reads.iter().filter_map(|read| {
        let mine = versions.first_write(read)?;
        // Another transaction wrote the version after the one that was read, ahead of the reader's
        // own write.
        let next = versions.successor(read).filter(|it| it.txn != read.txn)?;
        (next.position < mine.position).then_some((read, mine, next))
    });
    let (read, mine, next) = overtaken.next()?;

    // `place` identifies the write among all reads and writes of the history. `position`, above, is
    // its element's index in the list.
    let theirs = (next.txn, next.place);
    let missed = Edge::new(RW, (read.txn, read.place), theirs);
    let overtaken = Edge::new(WW, theirs, (mine.txn, mine.place));
    // G-cursor has no name of its own in reports. Its cycle has one read-write edge, so it is a
    // G-single.
    let (kind, realtime) = (CycleKind::GSingle, false);
    let anomaly = Anomaly::Cycle { kind, realtime };
    // A step of a cycle is given by its first and its last edge. Here, each step is a single edge.
    let steps = [[missed; 2], [overtaken; 2]];
    Some(explain::of_steps(all, anomaly, &steps))
}
