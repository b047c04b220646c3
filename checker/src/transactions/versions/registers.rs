//! Finds the version that each read of a register returned.
//!
//! The initial version comes before all others. Apart from that, one version is known to follow
//! another only if a transaction read the one and wrote the other.
//!
//! For example, T1 writes 1, and T2 and T3 both write 2. A read of 1 returned the version of T1. A
//! read of 2 is ambiguous, so a search has to choose its version. A read of 3 is garbage.

use rustc_hash::FxBuildHasher;
use tribunal_histories::transactions::TxnOutcome;
use tribunal_histories::transactions::atoms::Atom;

use super::{AmbiguousRead, ByValue, INITIAL, KeyRead, KeyWrite, UNREAD, VersionIndex};

/// The version that a read returned, or the candidates for it.
enum ReadVersion {
    Known(u32),
    Ambiguous(AmbiguousRead),
}

impl VersionIndex<'_> {
    /// Finds the version that each read of a register returned.
    pub(super) fn find_versions(&mut self, key: u32) {
        // The writes of the same value form a linked list, from the last to the first. A register
        // has no other use for `position`, so that holds the link, and `UNREAD` ends the list.
        let range = self.writes_of(key);
        let mut by_value = ByValue::with_capacity_and_hasher(range.len(), FxBuildHasher);
        for number in range {
            let value = self.value(self.writes[number].place);
            let same = by_value.insert(value, number as u32);
            self.writes[number].position = same.unwrap_or(UNREAD);
        }

        for at in self.reads_of(key) {
            let mut read = self.reads[at];
            let value = self.value(read.place);
            match self.versions_of(&read, value, &by_value) {
                ReadVersion::Known(version) => {
                    read.version = version;
                    read.is_sound = self.check_version(&read, value);
                }
                ReadVersion::Ambiguous(ambiguous) => {
                    read.is_sound = false;
                    for &number in &ambiguous.writes {
                        self.mark_read(number);
                    }
                    self.keys[key as usize].ambiguous.push(ambiguous);
                }
            }
            self.reads[at] = read;
        }
    }

    /// Reports the anomalies of a read whose version is known. Returns true if it is *sound*: it
    /// returned the initial value, or a value that another transaction wrote.
    fn check_version(&mut self, read: &KeyRead, value: Atom) -> bool {
        // `INITIAL` also stands for a value that no transaction wrote.
        if read.version == INITIAL {
            let is_initial = value == self.all.initial;
            if !is_initial {
                self.report_garbage(read.key, read.txn, value);
            }
            return is_initial;
        }

        let write = self.mark_read(read.version);
        if self.has_fate(TxnOutcome::Aborted, write.txn) {
            self.report_aborted(read.key, read.txn, read.version);
        }
        // A read of the transaction's own earlier write is not indexed. So if the write is its own,
        // the read saw it before it was made.
        let mine = if write.txn == read.txn {
            Some(read.version)
        } else {
            None
        };
        self.check_read(read, mine)
    }

    /// Returns the versions that a read of `value` may have returned. If no write of the value was
    /// visible to the read, returns the last such write, so that the caller can name the anomaly.
    fn versions_of(&self, read: &KeyRead, value: Atom, by_value: &ByValue) -> ReadVersion {
        let last = by_value.get(&value).copied();
        let write = |number: u32| self.writes[number as usize];
        let same = |number: u32| Some(write(number).position).filter(|&it| it != UNREAD);
        let is_initial = value == self.all.initial;
        let Some(number) = last.filter(|&last| is_initial || same(last).is_some()) else {
            return ReadVersion::Known(last.unwrap_or(INITIAL));
        };

        // Only a value that the register held more than once gets here.
        let all = std::iter::successors(Some(number), |&number| same(number));
        let can_be_seen = |&number: &u32| {
            let KeyWrite { is_final, txn, .. } = write(number);
            is_final && txn != read.txn && !self.has_fate(TxnOutcome::Aborted, txn)
        };
        let writes: Vec<u32> = all.filter(can_be_seen).collect();
        match writes.as_slice() {
            [] if is_initial => ReadVersion::Known(INITIAL),
            [] => ReadVersion::Known(number),
            [only] if !is_initial => ReadVersion::Known(*only),
            _ => ReadVersion::Ambiguous(AmbiguousRead {
                txn: read.txn,
                place: read.place,
                writes,
                may_be_first: is_initial,
            }),
        }
    }
}
