//! Finds the version that each read of a register returned, so that the check of transactions can
//! draw its dependency graph. A *version* is the write that the read saw, given as an index into
//! `VersionIndex::writes`, or `INITIAL`. The history has only the value that was read.
//!
//! For example, T1 writes 1, and T2 and T3 both write 2. A read of 1 returned the version of T1. A
//! read of 2 is ambiguous, so a later step has to choose its version. A read of 3 is garbage.
//!
//! This does not order the versions. The initial version comes before all others. Apart from that,
//! one version is known to follow another only if a transaction read the one and wrote the other.
//!
//! The `place` of a read or a write is its index among all micro-operations of the history, by
//! which its value is looked up. The `number` of a write is its index in `VersionIndex::writes`.

use rustc_hash::FxBuildHasher;
use tribunal_histories::transactions::TxnOutcome;
use tribunal_histories::transactions::atoms::Atom;

use super::{AmbiguousRead, INITIAL, KeyRead, KeyWrite, NO_POSITION, VersionIndex, WriteByValue};

/// The link of a write that is the first of its value.
const NO_EARLIER_WRITE: u32 = NO_POSITION;

/// The version that a read returned, or the candidates for it.
enum ReadVersion {
    Known(u32),
    Ambiguous(AmbiguousRead),
}

impl VersionIndex<'_> {
    /// Finds the version that each read of a register returned. Also marks the reads that are
    /// *sound*, and so can take part in the dependency graph: their version is known, and is the
    /// initial one or a write of another transaction.
    pub(super) fn find_versions(&mut self, key: u32) {
        // Chain the writes of each value: `by_value` has the last, and each write links to the one
        // before. The link is kept in the field `position`. That is named for lists, where it has
        // an element's position, and a register has no other use for it.
        let range = self.writes_of(key);
        let mut by_value = WriteByValue::with_capacity_and_hasher(range.len(), FxBuildHasher);
        for number in range {
            let value = self.register_value(self.writes[number].place);
            let earlier = by_value.insert(value, number as u32);
            self.writes[number].position = earlier.unwrap_or(NO_EARLIER_WRITE);
        }

        for at in self.reads_of(key) {
            let mut read = self.reads[at];
            let value = self.register_value(read.place);
            match self.versions_of(&read, value, &by_value) {
                ReadVersion::Known(version) => {
                    read.version = version;
                    read.is_sound = self.check_version(&read, value);
                }
                ReadVersion::Ambiguous(ambiguous) => {
                    read.is_sound = false;
                    // The read may have seen any of these writes, so flag each as read. A writer of
                    // unknown outcome then counts as having taken effect.
                    for &number in &ambiguous.writes {
                        self.mark_read(number);
                    }
                    self.keys[key as usize].ambiguous.push(ambiguous);
                }
            }
            self.reads[at] = read;
        }
    }

    /// Reports the anomalies of a read whose version is known. Returns true if it is sound.
    fn check_version(&mut self, read: &KeyRead, value: Atom) -> bool {
        // `versions_of` also returns `INITIAL` for a value that no transaction wrote. Unless that
        // is the initial value, it is garbage.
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
        // `self.reads` leaves out the reads of a transaction's own earlier writes. So if the write
        // is the reader's own, the read saw it before it was made.
        let own_later_write = (write.txn == read.txn).then_some(read.version);
        // Report such a read from the future, or a read of a value that its writer later replaced.
        self.check_read(read, own_later_write)
    }

    /// Returns the versions that a read of `value` may have returned. If no write of the value was
    /// visible to the read, returns the last such write, so that the caller can name the anomaly.
    fn versions_of(&self, read: &KeyRead, value: Atom, by_value: &WriteByValue) -> ReadVersion {
        let last = by_value.get(&value).copied();
        let write = |number: u32| self.writes[number as usize];
        let earlier_with_same_value =
            |number: u32| Some(write(number).position).filter(|&it| it != NO_EARLIER_WRITE);
        let is_initial = value == self.all.initial;

        // There is a choice only if the register held the value more than once: it was written
        // twice, or it was written and is also the initial value.
        let is_repeated = |&last: &u32| is_initial || earlier_with_same_value(last).is_some();
        let Some(last_of_repeated) = last.filter(is_repeated) else {
            return ReadVersion::Known(last.unwrap_or(INITIAL));
        };

        let with_value =
            std::iter::successors(Some(last_of_repeated), |&it| earlier_with_same_value(it));
        // Others may see only a transaction's last write to the key, and only if it did not abort.
        let is_visible = |&number: &u32| {
            let KeyWrite { is_final, txn, .. } = write(number);
            is_final && txn != read.txn && !self.has_fate(TxnOutcome::Aborted, txn)
        };
        let writes: Vec<u32> = with_value.filter(is_visible).collect();
        match writes.as_slice() {
            [] if is_initial => ReadVersion::Known(INITIAL),
            [] => ReadVersion::Known(last_of_repeated),
            [only] if !is_initial => ReadVersion::Known(*only),
            _ => ReadVersion::Ambiguous(AmbiguousRead {
                txn: read.txn,
                place: read.place,
                writes,
                // The first version, before all writes, is then a candidate too.
                may_be_first: is_initial,
            }),
        }
    }
}
