//! Reports the anomalies that need no cycle, and that both lists and registers can have: lost
//! updates, and reads of garbage or of an aborted, future or intermediate version.
//!
//! A *version* is the index of a write in `VersionIndex::writes`. Each finding names some
//! transactions, and its message calls them T1 and T2. Only the first finding of each kind is kept.

use tribunal_histories::transactions::atoms::Atom;

use super::{INITIAL, KeyRead, VersionIndex, show_write};
use crate::brief;
use crate::sort::sort_by_u64;
use crate::transactions::anomaly::Anomaly;

impl VersionIndex<'_> {
    /// Reports a read of a value that no transaction wrote to the key.
    pub(super) fn report_garbage(&mut self, key: u32, txn: u32, value: Atom) {
        // A second garbage read would be dropped, so spare it the scan of all writes below.
        let is_reported = self.findings.search(Anomaly::GarbageRead).is_ok();
        if is_reported {
            return;
        }
        let all = self.all;
        let writes = self.writes.iter();
        let writes = writes.filter(|write| self.register_value(write.place) == value);
        let mut named = vec![txn];
        // If exactly one write has the value, it went to another key. Name that write.
        let whose = match writes.take(2).collect::<Vec<_>>()[..] {
            [write] if write.txn != txn => {
                named.push(write.txn);
                let other = all.name(all.micros[write.place as usize].key);
                format!("which T2 wrote to key {other}")
            }
            _ => "a value that no transaction wrote to it".to_owned(),
        };
        self.findings.add(Anomaly::GarbageRead, &named, &|| {
            let (name, value) = (all.name(key), all.value(value));
            format!("T1 read {value} from key {name}, {whose}")
        });
    }

    /// Reports that `txn` read a version whose writer was aborted.
    pub(super) fn report_aborted(&mut self, key: u32, txn: u32, version: u32) {
        let (all, write) = (self.all, self.writes[version as usize]);
        let named = &[txn, write.txn];
        self.findings.add(Anomaly::AbortedRead, named, &|| {
            let (name, value) = (all.name(key), show_write(all, write.place));
            format!("T1 read {value} from key {name}, a value of T2, which was aborted")
        });
    }

    /// Reports a future or intermediate read. Returns true if the read is sound, which means that
    /// it can take part in the dependency graph.
    ///
    /// `future_write` is a write of the reader's own transaction that the read saw before it was
    /// made. No order can explain that, so such a read is not sound.
    pub(super) fn check_read(&mut self, read: &KeyRead, future_write: Option<u32>) -> bool {
        let (all, key) = (self.all, read.key);
        if let Some(future_write) = future_write {
            let place = self.writes[future_write as usize].place;
            self.findings.add(Anomaly::FutureRead, &[read.txn], &|| {
                let (name, value) = (all.name(key), show_write(all, place));
                format!("T1 read {value} from key {name} before it wrote that value itself")
            });
            return false;
        }
        if read.version == INITIAL {
            return true;
        }

        let write = self.writes[read.version as usize];
        if !write.is_final {
            let named = &[read.txn, write.txn];
            self.findings.add(Anomaly::IntermediateRead, named, &|| {
                let (name, value) = (all.name(key), show_write(all, write.place));
                format!("T1 read {value} from key {name}, a value that T2 replaced before it ended")
            });
        }
        true
    }

    /// Reports two transactions that read the same version of a key, and both wrote the key.
    pub(super) fn find_lost_updates(&mut self, key: u32) {
        // Without an order of versions, it is unknown which reads saw the same version.
        if self.is_broken && self.all.is_list(key) {
            return;
        }
        let updates = self.reads[self.reads_of(key)].iter();
        let updates = updates.filter(|read| read.updates && read.is_sound);
        let mut updates: Vec<(u32, u32)> = updates.map(|read| (read.version, read.txn)).collect();
        // Sort by version and then by transaction. `INITIAL` is `u32::MAX`, so adding 1 wraps it
        // round to the front.
        sort_by_u64(&mut updates, |&(version, txn)| {
            u64::from(version.wrapping_add(1)) << 32 | u64::from(txn)
        });
        updates.dedup();

        let lost = updates.windows(2).find(|pair| pair[0].0 == pair[1].0);
        let Some(&[(version, one), (_, other)]) = lost else {
            return;
        };

        self.keys[key as usize].loses_updates = true;
        let (all, writes) = (self.all, &self.writes);
        self.findings.add(Anomaly::LostUpdate, &[one, other], &|| {
            let is_list = all.is_list(key);
            let written = || show_write(all, writes[version as usize].place);
            let shown = match version {
                INITIAL if is_list => "an empty list".to_owned(),
                INITIAL => brief(&all.value(all.initial)),
                _ if is_list => format!("a list that ends with {}", written()),
                _ => written(),
            };
            let name = all.name(key);
            format!("T1 and T2 both read {shown} from key {name}, and both wrote the key")
        });
    }
}
