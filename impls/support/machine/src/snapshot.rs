//! Snapshots of the replicated object, and their transfer in chunks. Each chunk identifies its
//! snapshot.

use serde::{Deserialize, Serialize};

use crate::object::{Part, Store};
use crate::weight::count_within;

/// The state of the replicated object after some decision.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Snapshot<H> {
    /// The protocol's data that identifies the snapshot, such as its last position in the log.
    pub head: H,
    /// The content of the object, in small parts. Each is a key with its value, or a client's
    /// *session*, which holds the response to the client's last command.
    pub parts: Vec<Part>,
}

/// A chunk of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Chunk<H> {
    /// Identifies the snapshot.
    pub head: H,
    /// The number of parts before this chunk.
    pub offset: u64,
    /// The parts.
    pub parts: Vec<Part>,
    /// True for the last chunk of the snapshot.
    pub is_last: bool,
}

impl<H> Chunk<H> {
    /// Describes which parts the chunk has, for counterexamples.
    pub fn describe_parts(&self) -> String {
        let (first, end) = (self.offset + 1, self.offset + self.parts.len() as u64);
        let last = if self.is_last { ", the last" } else { "" };
        format!("parts {first} to {end}{last}")
    }
}

impl<H> Snapshot<H> {
    /// Takes a snapshot of `store`. `forgets_answers`, a seeded bug, omits the last responses of
    /// the sessions.
    pub fn of(head: H, store: &Store, forgets_answers: bool) -> Self {
        let mut parts = store.parts();
        if forgets_answers {
            parts = parts.into_iter().map(Part::forgetting_answers).collect();
        }
        Snapshot { head, parts }
    }
}

impl<H: Clone> Snapshot<H> {
    /// The chunk that starts at part `offset`, with at most `most` parts.
    pub fn chunk(&self, offset: u64, most: usize) -> Chunk<H> {
        let offset = offset.min(self.parts.len() as u64);
        let rest = &self.parts[offset as usize..];
        let parts = &rest[..rest.len().min(most)];
        Chunk {
            head: self.head.clone(),
            offset,
            parts: parts.to_vec(),
            is_last: parts.len() == rest.len(),
        }
    }

    /// Like [`Snapshot::chunk`], but the parts have a *weight* (an approximate size in bytes) of at
    /// most `weight_max` together, unless there is only one.
    #[doc(hidden)] // for the built-in protocols
    pub fn chunk_within(&self, offset: u64, most: usize, weight_max: u64) -> Chunk<H> {
        let rest = self.parts.get(offset as usize..).unwrap_or_default();
        self.chunk(offset, count_within(rest.iter().take(most), weight_max))
    }
}

/// A snapshot whose first parts have arrived.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Arriving<H> {
    head: H,
    parts: Vec<Part>,
}

impl<H: Clone + Default + PartialEq> Arriving<H> {
    /// The head of the snapshot.
    pub fn head(&self) -> &H {
        &self.head
    }

    /// The number of parts that have arrived.
    pub fn count(&self) -> u64 {
        self.parts.len() as u64
    }

    /// Adds a chunk to the parts in `slot`, and returns the snapshot once it is complete. Parts
    /// that belong to another snapshot are dropped first, unless `any` is set for a seeded bug.
    pub fn gather(slot: &mut Option<Self>, chunk: Chunk<H>, any: bool) -> Option<Snapshot<H>> {
        let same = |arriving: &mut Self| any || arriving.head == chunk.head;
        let mut arriving = slot.take_if(same).unwrap_or_default();
        arriving.head = chunk.head;
        // `known` is the number of the chunk's parts that have already arrived. It is `None` for a
        // chunk after a gap, which cannot be used.
        let known = arriving.count().checked_sub(chunk.offset);
        if let Some(known) = known {
            let new = chunk.parts.into_iter().skip(known as usize);
            arriving.parts.extend(new);
        }
        if chunk.is_last && known.is_some() {
            *slot = None;
            let Arriving { head, parts } = arriving;
            return Some(Snapshot { head, parts });
        }
        *slot = Some(arriving);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(head: u8, values: i64) -> Snapshot<u8> {
        let parts = (1..=values).map(|value| Part::Value(value as u64, value));
        Snapshot {
            head,
            parts: parts.collect(),
        }
    }

    #[test]
    fn chunks_in_order_make_the_snapshot_again() {
        let whole = snapshot(1, 5);
        let mut slot = None;
        assert_eq!(Arriving::gather(&mut slot, whole.chunk(0, 2), false), None);
        assert_eq!(slot.as_ref().map(Arriving::count), Some(2));
        // A duplicate chunk, and a chunk after a missing part.
        assert_eq!(Arriving::gather(&mut slot, whole.chunk(0, 2), false), None);
        assert_eq!(Arriving::gather(&mut slot, whole.chunk(4, 2), false), None);
        assert_eq!(slot.as_ref().map(Arriving::count), Some(2));
        assert_eq!(Arriving::gather(&mut slot, whole.chunk(2, 2), false), None);
        assert_eq!(
            Arriving::gather(&mut slot, whole.chunk(4, 2), false),
            Some(whole)
        );
        assert_eq!(slot, None);
    }

    #[test]
    fn a_chunk_of_another_snapshot_starts_again() {
        let (one, other) = (snapshot(1, 3), snapshot(2, 3));
        let mut slot = None;
        assert_eq!(Arriving::gather(&mut slot, one.chunk(0, 2), false), None);
        assert_eq!(Arriving::gather(&mut slot, other.chunk(2, 2), false), None);
        assert_eq!(slot.as_ref().map(Arriving::count), Some(0));
        assert_eq!(slot.map(|arriving| *arriving.head()), Some(2));
    }

    #[test]
    fn a_snapshot_of_nothing_is_one_chunk() {
        let nothing = snapshot(1, 0);
        let mut slot = None;
        let chunk = nothing.chunk(0, 2);
        assert!(chunk.is_last);
        assert_eq!(Arriving::gather(&mut slot, chunk, false), Some(nothing));
    }
}
