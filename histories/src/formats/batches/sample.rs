//! Keeps a random sample of operations from all over a long file, which is read in batches of
//! records.
//!
//! The sample serves to examine the *ignored fields*, to which the import gave no meaning. If such
//! a field behaves like a key or a condition, the user gets a *question* about it. A field may look
//! harmless in every batch, and still differ between batches.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use super::Decisions;
use crate::formats::fields::{OpRecord, RecordPart};
use crate::formats::pairs::{PairedRecords, find_begins};

/// The size of the sample. A field is suspected to be a key only if its values repeat. Even if each
/// of a million keys occurs only twice, this many records still show some repeats.
const RECORDS_MAX: usize = 1 << 14;

/// The most records that are *pinned*: kept in the sample for certain, and not only by chance. A
/// quarter of the sample is enough, since a few operations with a field raise the same question as
/// many.
const PINNED_RECORDS_MAX: usize = RECORDS_MAX / 4;

/// A sample of bounded size. Each operation gets a random rank: half of them at least 1, a quarter
/// at least 2, and so on. The sample holds those from `lowest_rank` up.
#[derive(Default)]
pub(super) struct Sample {
    /// The sampled records, each with the rank of its operation.
    records: Vec<(u32, OpRecord)>,
    lowest_rank: u32,
    /// The number of operations so far, sampled or not. Its hash gives the next rank.
    operations: u64,
    pinned_records: usize,
}

impl Sample {
    /// Samples the completed operations of a batch. A batch that `is_remarkable` has a new ignored
    /// field or question. Its records are pinned, because the cause may be a rare value that a
    /// random sample would miss.
    pub(super) fn add(&mut self, pairs: &PairedRecords, is_remarkable: bool) {
        for (record, begin) in pairs.records.iter().zip(&pairs.begins) {
            // A record is an invocation (`Begin`), a completion (`End`), or a whole operation. An
            // invocation is sampled together with its completion, for which `begin` is its
            // position.
            if record.part == RecordPart::Begin {
                continue;
            }
            // Skip a completion that has no invocation.
            let Some(begin) = *begin else {
                continue;
            };

            self.operations += 1;
            // Half of all hashes end with a zero bit, a quarter with two, and so on.
            let mut rank = BuildHasherDefault::<DefaultHasher>::new()
                .hash_one(self.operations)
                .trailing_zeros();
            if is_remarkable && self.pinned_records < PINNED_RECORDS_MAX {
                // An operation has up to two records: its invocation and its completion.
                self.pinned_records += 2;
                rank = u32::MAX;
            }
            if rank < self.lowest_rank {
                continue;
            }

            if record.part == RecordPart::End {
                self.records.push((rank, pairs.records[begin].clone()));
            }
            self.records.push((rank, record.clone()));
        }

        // Each higher rank halves the sample.
        while self.records.len() > RECORDS_MAX {
            self.lowest_rank += 1;
            self.records.retain(|(rank, _)| *rank >= self.lowest_rank);
        }
    }

    /// Returns the sample in the order of the file, as if it were a short file of its own.
    pub(super) fn into_pairs(self, decisions: &Decisions) -> PairedRecords {
        let mut records = Vec::from_iter(self.records.into_iter().map(|(_, record)| record));
        records.sort_by_cached_key(|record| (record.place.line, record.place.column));
        // Two facts must be as in the file: whether each record is a whole operation, and whether
        // the clients were made up because the file names none.
        PairedRecords {
            begins: find_begins(&records),
            records,
            are_whole: decisions.are_whole,
            has_made_up: decisions.has_made_up,
        }
    }
}
