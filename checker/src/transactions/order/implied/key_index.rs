//! Indexes the writers and readers of each key, so that a binary search finds the writers of a key
//! in one part of a chain. A *chain* is a sequence of transactions in which each precedes the next.
//!
//! The writers are sorted by key, chain and position in the chain, and numbered in that order.
//! Writers with the same key and chain form a *group*:
//!
//! ```text
//! writer       0  1  2   3  4
//! key          x  x  x   y  y
//! chain        a  a  b   a  a
//! position     2  7  4   3  7
//! group        0  0  1   2  2
//! ```

use std::ops::Range;

use rustc_hash::FxHashMap;

use super::chains::{ChainCover, ChainPlace};
use super::{NONE, Vertex};
use crate::transactions::level::Guarantee;
use crate::transactions::order::{PolyWrite, Polygraph};

/// An index into `KeyIndex::writers`.
pub(super) type WriterNumber = u32;

/// The writers and readers of each key.
pub(super) struct KeyIndex {
    pub(super) writers: Vec<KeyWriter>,
    /// By writer, its position in its chain.
    pub(super) positions: Vec<u32>,
    /// By writer, the position of its `start`. If `start` is in another chain, the writer's own
    /// position stands in, so that the writer seems to begin later than it does.
    ///
    /// These positions ascend within a group too, unless two of its writers overlap, which is
    /// already a violation.
    pub(super) start_positions: Vec<u32>,
    groups: Vec<WriterGroup>,
    /// By key, the index of its first group.
    first_groups: Vec<u32>,
    /// By writer, the vertices that read its version.
    pub(super) readers: Vec<Vec<Vertex>>,
    /// By vertex, the writers whose versions it read.
    pub(super) reads: Vec<Vec<WriterNumber>>,
    /// By vertex, its own entries in `writers`.
    pub(super) writes: Vec<Vec<WriterNumber>>,
    /// True if two transactions that write the same key may overlap. False under snapshot
    /// isolation.
    pub(super) may_overlap: bool,
}

/// The writers of one key in one chain. The group ends where the next begins.
#[derive(Clone, Copy)]
struct WriterGroup {
    first_writer: WriterNumber,
    chain: u32,
}

/// One transaction's write to a key.
#[derive(Clone, Copy)]
pub(super) struct KeyWriter {
    /// The vertex that writes.
    pub(super) txn: Vertex,
    /// The vertex that an earlier writer of the key must precede. Under snapshot isolation, writers
    /// must not overlap, so this is the transaction's reading half. Otherwise it is `txn`.
    pub(super) start: Vertex,
    /// The number of its key among those that are written.
    pub(super) key: u32,
}

impl KeyIndex {
    pub(super) fn new(poly: &Polygraph, chains: &ChainCover) -> Self {
        let place_of = |txn: u32| chains.places[txn as usize];
        let mut writes: Vec<&PolyWrite> = poly.writes.iter().collect();
        writes.sort_unstable_by_key(|write| (write.key, place_of(write.txn)));
        let mut index = KeyIndex {
            writers: Vec::with_capacity(writes.len()),
            positions: Vec::with_capacity(writes.len()),
            start_positions: Vec::with_capacity(writes.len()),
            groups: Vec::new(),
            first_groups: Vec::new(),
            readers: vec![Vec::new(); writes.len()],
            reads: vec![Vec::new(); chains.places.len()],
            writes: vec![Vec::new(); chains.places.len()],
            may_overlap: poly.level.guarantee != Guarantee::SnapshotIsolation,
        };

        // The number of each writer, by its key and its vertex.
        let mut numbers = FxHashMap::default();
        let (mut last_key, mut last_chain) = (NONE, NONE);
        for (number, write) in (0..).zip(writes) {
            let ChainPlace { chain, position } = place_of(write.txn);
            if last_key != write.key {
                index.first_groups.push(index.groups.len() as u32);
            }
            if (last_key, last_chain) != (write.key, chain) {
                index.groups.push(WriterGroup {
                    first_writer: number,
                    chain,
                });
            }
            (last_key, last_chain) = (write.key, chain);

            index.writers.push(KeyWriter {
                txn: write.txn,
                start: write.since,
                key: index.first_groups.len() as u32 - 1,
            });
            let start = Some(place_of(write.since)).filter(|it| it.chain == chain);
            index
                .start_positions
                .push(start.map_or(position, |it| it.position));
            index.positions.push(position);
            index.writes[write.txn as usize].push(number);
            numbers.insert((write.key, write.txn), number);
        }
        // Two sentinels mark the ends of the last key and of the last group.
        index.first_groups.push(index.groups.len() as u32);
        index.groups.push(WriterGroup {
            first_writer: numbers.len() as u32,
            chain: NONE,
        });

        // A read implies edges only if it has a single possible source. `may_be_first` says that it
        // may also have returned the initial value.
        for read in &poly.reads {
            if let [writer] = read.writers[..]
                && !read.may_be_first
                && let Some(&number) = numbers.get(&(read.key, writer))
            {
                index.readers[number as usize].push(read.txn);
                index.reads[read.txn as usize].push(number);
            }
        }
        index
    }

    /// Returns the groups of a key, each as its chain and its writers. The writers that are in no
    /// chain form a group with the chain `NONE`.
    pub(super) fn groups_of(&self, key: u32) -> impl Iterator<Item = (u32, Range<WriterNumber>)> {
        // Include the group after the key's last, which marks its end.
        let first_group = self.first_groups[key as usize] as usize;
        let end_group = self.first_groups[key as usize + 1] as usize;
        let pairs = self.groups[first_group..=end_group].windows(2);
        pairs.map(|pair| (pair[0].chain, pair[0].first_writer..pair[1].first_writer))
    }
}

/// Returns the number of the first writer in `group` whose position in the chain is at least
/// `bound`, or the end of the group if there is none.
pub(super) fn first_writer_from(
    positions: &[u32],
    group: &Range<WriterNumber>,
    bound: u32,
) -> WriterNumber {
    let positions = &positions[group.start as usize..group.end as usize];
    group.start + positions.partition_point(|&it| it < bound) as u32
}
