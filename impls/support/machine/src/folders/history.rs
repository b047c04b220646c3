//! The history of a data folder, which tells the folder from its older copies.
//!
//! A counter is not enough, because a restored copy counts on and catches up. So each start of a
//! node has a random id, and each write is known by its number and by the start that made it. This
//! is like the timelines of PostgreSQL:
//!
//! ```text
//!   the folder     start a: 1 2 3 4 5    start b: 6 7
//!   a copy of it   start a: 1 2 3        start c: 4 5 6 7 8
//! ```
//!
//! The copy lacks write 5 of `a` and write 7 of `b`, however often it starts and writes.

use serde::{Deserialize, Serialize};

/// The number of starts that a history keeps, at about 12 bytes each in every greeting. A peer that
/// has missed more starts than that can compare only the number of writes.
const STARTS_MAX: usize = 1024;

/// The random id of one start of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StartId(pub u64);

/// Names one durable write to a folder. A folder that has this write has all earlier ones too.
/// Later writes have greater marks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Mark {
    number: u64,
    start: StartId,
}

/// The number of durable writes to a folder, and the starts that made them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct History {
    /// The oldest start comes first.
    starts: Vec<Start>,
    writes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Start {
    id: StartId,
    earlier_writes: u64,
}

impl History {
    /// Creates a history in which `first` has made all writes so far.
    pub(super) fn new(first: StartId) -> History {
        let start = Start {
            id: first,
            earlier_writes: 0,
        };
        History {
            starts: vec![start],
            writes: 0,
        }
    }

    /// Adds a start that has found this many writes in the folder.
    pub(super) fn begin_start(&mut self, id: StartId, writes: u64) {
        // No mark names a start without writes.
        self.starts.retain(|start| start.earlier_writes < writes);
        self.starts.push(Start {
            id,
            earlier_writes: writes,
        });
        self.writes = writes;
    }

    pub(super) fn forget_oldest_starts(&mut self) {
        let excess = self.starts.len().saturating_sub(STARTS_MAX);
        self.starts.drain(..excess);
    }

    pub(super) fn count_write(&mut self) {
        self.writes += 1;
    }

    /// Returns the mark of the latest write, if there is one.
    pub(super) fn latest_mark(&self) -> Option<Mark> {
        let start = self.start_of(self.writes)?;
        Some(Mark {
            number: self.writes,
            start,
        })
    }

    pub(super) fn contains(&self, mark: Mark) -> bool {
        // A greeting can be older than the marks that its sender has announced to other nodes. No
        // copy has the id of the running start, because a copy would have had to start again.
        if self.starts.last().is_some_and(|it| it.id == mark.start) {
            return true;
        }

        let start = self.start_of(mark.number);
        mark.number <= self.writes && start.is_none_or(|start| start == mark.start)
    }

    /// Returns the start that made the write with this number, unless it is forgotten.
    fn start_of(&self, number: u64) -> Option<StartId> {
        let start = self.starts.iter().rfind(|it| it.earlier_writes < number)?;
        Some(start.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Starts the node again, and writes this often.
    fn run(history: &mut History, start: u64, writes: u64) {
        history.begin_start(StartId(start), history.writes);
        history.forget_oldest_starts();
        (0..writes).for_each(|_| history.count_write());
    }

    #[test]
    fn a_copy_never_catches_up_with_a_write_that_it_lacks() {
        let mut folder = History::new(StartId(0));
        run(&mut folder, 1, 3);
        let (mut copy, copied) = (folder.clone(), folder.latest_mark().unwrap());
        folder.count_write();
        let of_same_start = folder.latest_mark().unwrap();
        run(&mut folder, 2, 1);
        let of_later_start = folder.latest_mark().unwrap();

        for start in 3..9 {
            run(&mut copy, start, start % 2);
            assert!(copy.contains(copied));
            assert!(!copy.contains(of_same_start) && !copy.contains(of_later_start));
        }
    }

    #[test]
    fn a_folder_contains_its_own_writes_after_any_number_of_starts() {
        let mut folder = History::new(StartId(0));
        assert_eq!(folder.latest_mark(), None);

        let mut marks = Vec::new();
        for start in 1..2 * STARTS_MAX as u64 {
            run(&mut folder, start, start % 3);
            marks.extend(folder.latest_mark());
        }
        assert_eq!(folder.starts.len(), STARTS_MAX);
        assert!(marks.iter().all(|mark| folder.contains(*mark)));
    }
}
