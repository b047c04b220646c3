//! Lets a search go on when the fingerprints of its visited states no longer fit in memory. They
//! move to sorted files, which are called *runs*, as in external sorting.
//!
//! A file is written once, from a full table or from two files that it replaces. Two small
//! structures for each file stay in memory. A Bloom filter rules out most absent fingerprints. An
//! index of *buckets* lets any other look-up read only the part that could hold the fingerprint,
//! about one KiB or less.
//!
//! The files have no names, so they disappear with the process, however it ends.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, Seek, Write};
use std::path::PathBuf;

use super::checkpoint::read_u64;
use crate::checking::limits::resident;

/// The average bucket of a file has between this many fingerprints and twice as many.
const BUCKET: u64 = 64;

/// Filter bits per fingerprint: one in a hundred absent fingerprints passes.
const FILTER_BITS: u64 = 12;

#[derive(Clone, Debug)]
pub(crate) struct SpillConfig {
    pub(crate) folder: PathBuf,
    /// The memory limit of the process, in bytes.
    pub(crate) memory: u64,
}

impl SpillConfig {
    /// Tests whether files can be created, long before the first is needed.
    pub(crate) fn probe(&self) -> io::Result<()> {
        tempfile::tempfile_in(&self.folder).map(drop)
    }
}

/// All fingerprints that a search has moved to disk.
pub(super) struct SpillFiles {
    config: SpillConfig,
    /// The files, longest first.
    runs: Vec<SortedRun>,
}

/// A file of sorted fingerprints, with its index and its filter in memory.
struct SortedRun {
    file: File,
    /// The number of fingerprints.
    length: u64,
    /// For each bucket, the number of smaller fingerprints. The highest bits of a fingerprint
    /// select its bucket.
    starts: Vec<u64>,
    /// The number of low bits that do not select the bucket.
    shift: u32,
    /// The Bloom filter. All bits of a fingerprint lie in one word; see `filter_bits`.
    filter: Vec<u64>,
}

impl SpillFiles {
    pub(super) fn new(config: SpillConfig) -> Self {
        let runs = Vec::new();
        SpillFiles { config, runs }
    }

    /// Returns whether `more` bytes would exceed the memory limit. A tenth of the limit stays free
    /// for everything else.
    pub(super) fn exceeds_limit(&self, more: usize) -> bool {
        resident().unwrap_or_default() + more as u64 > self.config.memory / 10 * 9
    }

    pub(super) fn contains(&self, hash: u64) -> io::Result<bool> {
        for run in &self.runs {
            if run.contains(hash)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes at most `capacity` sorted fingerprints to a file.
    pub(super) fn write(
        &mut self,
        capacity: u64,
        hashes: impl Iterator<Item = u64>,
    ) -> io::Result<()> {
        let mut writer = RunWriter::new(&self.config, capacity)?;
        for hash in hashes {
            writer.push(hash)?;
        }
        self.runs.push(writer.finish()?);
        Ok(())
    }

    /// Writes `count` unsorted fingerprints to files, sorting them in batches.
    pub(super) fn fill(
        &mut self,
        count: u64,
        mut next: impl FnMut() -> io::Result<u64>,
    ) -> io::Result<()> {
        // A batch fills an eighth of the memory, at 8 bytes per fingerprint.
        let batch_max = (self.config.memory / 64).max(1 << 16);
        let mut left = count;
        while left > 0 {
            let batch_size = left.min(batch_max);
            let hashes = (0..batch_size).map(|_| next());
            let mut hashes = hashes.collect::<io::Result<Vec<u64>>>()?;
            hashes.sort_unstable();
            hashes.dedup();
            self.write(batch_size, hashes.into_iter())?;
            self.merge()?;
            left -= batch_size;
        }
        Ok(())
    }

    /// Merges files until each is at least twice as long as the next. That keeps them few, since a
    /// look-up may have to try each.
    pub(super) fn merge(&mut self) -> io::Result<()> {
        while let [.., one, other] = &*self.runs
            && one.length < 2 * other.length
        {
            let merged = self.merge_pair(one, other)?;
            self.runs.truncate(self.runs.len() - 2);
            self.runs.push(merged);
        }
        Ok(())
    }

    fn merge_pair(&self, one: &SortedRun, other: &SortedRun) -> io::Result<SortedRun> {
        let mut writer = RunWriter::new(&self.config, one.length + other.length)?;
        let (mut left, mut right) = (one.reader()?, other.reader()?);
        let (mut left_head, mut right_head) = (left.next().transpose()?, right.next().transpose()?);
        // Write the smaller fingerprint. If both files have it, both advance, so it is written
        // once.
        while let Some(hash) = left_head.into_iter().chain(right_head).min() {
            writer.push(hash)?;
            if left_head == Some(hash) {
                left_head = left.next().transpose()?;
            }
            if right_head == Some(hash) {
                right_head = right.next().transpose()?;
            }
        }
        writer.finish()
    }

    pub(super) fn stored_count(&self) -> u64 {
        self.runs.iter().map(|run| run.length).sum()
    }

    pub(super) fn for_each(&self, mut take: impl FnMut(u64) -> io::Result<()>) -> io::Result<()> {
        for run in &self.runs {
            run.reader()?.try_for_each(|hash| take(hash?))?;
        }
        Ok(())
    }
}

impl SortedRun {
    fn contains(&self, hash: u64) -> io::Result<bool> {
        let (word, bits) = filter_bits(hash, self.filter.len());
        if self.filter[word] & bits != bits {
            return Ok(false);
        }
        let bucket = (hash >> self.shift) as usize;
        let (from, to) = (self.starts[bucket], self.starts[bucket + 1]);
        let mut bytes = vec![0; (to - from) as usize * 8];
        read_at(&self.file, &mut bytes, from * 8)?;
        Ok(bytes.as_chunks().0.contains(&hash.to_le_bytes()))
    }

    fn reader(&self) -> io::Result<impl Iterator<Item = io::Result<u64>>> {
        let mut file = &self.file;
        file.rewind()?;
        let mut from = BufReader::with_capacity(1 << 16, file);
        Ok((0..self.length).map(move |_| read_u64(&mut from)))
    }
}

struct RunWriter {
    to: BufWriter<File>,
    run: SortedRun,
}

impl RunWriter {
    /// Creates an empty file, whose index and filter are sized for `capacity` fingerprints.
    fn new(config: &SpillConfig, capacity: u64) -> io::Result<Self> {
        let file = tempfile::tempfile_in(&config.folder)?;
        // The number of buckets is a power of two, and at least two.
        let bits = (capacity / BUCKET).max(2).ilog2();
        Ok(RunWriter {
            to: BufWriter::with_capacity(1 << 16, file.try_clone()?),
            run: SortedRun {
                file,
                length: 0,
                starts: Vec::with_capacity((1 << bits) + 1),
                shift: u64::BITS - bits,
                filter: vec![0; (capacity * FILTER_BITS / 64 + 1) as usize],
            },
        })
    }

    /// Adds a fingerprint, which must be greater than all earlier ones.
    fn push(&mut self, hash: u64) -> io::Result<()> {
        let run = &mut self.run;
        let bucket = (hash >> run.shift) as usize;
        // Any new buckets up to this one start here.
        run.starts.resize(bucket + 1, run.length);
        let (word, bits) = filter_bits(hash, run.filter.len());
        run.filter[word] |= bits;
        run.length += 1;
        self.to.write_all(&hash.to_le_bytes())
    }

    fn finish(mut self) -> io::Result<SortedRun> {
        self.to.flush()?;
        let mut run = self.run;
        let buckets = 1 << (u64::BITS - run.shift);
        // The extra entry marks the end of the last bucket.
        run.starts.resize(buckets + 1, run.length);
        Ok(run)
    }
}

/// Returns the filter word of a fingerprint, chosen by its highest bits, and four bits in that
/// word, chosen by its lowest bits.
fn filter_bits(hash: u64, words: usize) -> (usize, u64) {
    let word = (u128::from(hash) * words as u128) >> u64::BITS;
    let bits = [0, 6, 12, 18].map(|shift| 1 << (hash >> shift & 63));
    (
        word as usize,
        bits.into_iter().fold(0, |all, bit| all | bit),
    )
}

#[cfg(unix)]
fn read_at(file: &File, bytes: &mut [u8], at: u64) -> io::Result<()> {
    std::os::unix::fs::FileExt::read_exact_at(file, bytes, at)
}

#[cfg(windows)]
fn read_at(file: &File, mut bytes: &mut [u8], mut at: u64) -> io::Result<()> {
    while !bytes.is_empty() {
        match std::os::windows::fs::FileExt::seek_read(file, bytes, at)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => (bytes, at) = (&mut bytes[read..], at + read as u64),
        }
    }
    Ok(())
}
