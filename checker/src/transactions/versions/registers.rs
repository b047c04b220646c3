//! Which version of a register was read.
//!
//! That a version came directly before another is known only where somebody read the one and
//! wrote the other, and of the initial one that it came before all.

use rustc_hash::FxBuildHasher;
use tribunal_histories::transactions::TxnOutcome;
use tribunal_histories::transactions::atoms::Atom;

use super::{AmbiguousRead, ByValue, INITIAL, KeyRead, KeyWrite, UNREAD, VersionIndex};

impl VersionIndex<'_> {
    /// The version that each read of a register saw.
    pub(super) fn find_versions(&mut self, key: u32) {
        let range = self.writes_of(key);
        let by_value = &mut ByValue::with_capacity_and_hasher(range.len(), FxBuildHasher);
        for number in range {
            let value = self.value(self.writes[number].place);
            let same = by_value.insert(value, number as u32);
            self.writes[number].position = same.unwrap_or(UNREAD);
        }
        for at in self.reads_of(key) {
            let mut read = self.reads[at];
            let value = self.value(read.place);
            match self.versions_of(&read, value, by_value) {
                Ok(version) => read.version = version,
                Err(ambiguous) => {
                    self.reads[at].is_sound = false;
                    for &number in &ambiguous.writes {
                        self.mark_read(number);
                    }
                    self.keys[key as usize].ambiguous.push(ambiguous);
                    continue;
                }
            }
            if read.version == INITIAL {
                if value != self.all.initial {
                    read.is_sound = false;
                    self.report_garbage(key, read.txn, value);
                }
            } else {
                let write = self.mark_read(read.version);
                if self.has_fate(TxnOutcome::Aborted, write.txn) {
                    self.report_aborted(key, read.txn, read.version);
                }
                let mine = Some(read.version).filter(|_| write.txn == read.txn);
                read.is_sound = self.check_read(&read, mine);
            }
            self.reads[at] = read;
        }
    }

    /// The version of a register that a read of `value` saw, or those that it can have
    /// seen. If it can have seen none, one that was written all the same.
    fn versions_of(
        &self,
        read: &KeyRead,
        value: Atom,
        by_value: &ByValue,
    ) -> Result<u32, AmbiguousRead> {
        let last = by_value.get(&value).copied();
        let write = |number: u32| self.writes[number as usize];
        let same = |number: u32| Some(write(number).position).filter(|&it| it != UNREAD);
        let is_initial = value == self.all.initial;
        let Some(number) = last.filter(|&last| is_initial || same(last).is_some()) else {
            return Ok(last.unwrap_or(INITIAL));
        };
        let all = std::iter::successors(Some(number), |&number| same(number));
        let can_be_seen = |&number: &u32| {
            let KeyWrite { is_final, txn, .. } = write(number);
            is_final && txn != read.txn && !self.has_fate(TxnOutcome::Aborted, txn)
        };
        let writes: Vec<u32> = all.filter(can_be_seen).collect();
        match writes.as_slice() {
            [] if is_initial => Ok(INITIAL),
            [] => Ok(number),
            [only] if !is_initial => Ok(*only),
            _ => Err(AmbiguousRead {
                txn: read.txn,
                place: read.place,
                writes,
                may_be_first: is_initial,
            }),
        }
    }
}
