//! Finds the order of a list's versions.
//!
//! A read shows all versions up to the one that it returned, so the longest read shows the order of
//! all that were ever read (Kingsbury & Alvaro 2020, §3). An element that no read returned was
//! appended later, or never.
//!
//! For example, reads of `[1]` and `[1, 2, 3]` give the order 1, 2, 3. Another read of `[1, 3]` is
//! not a prefix of the longest, which is an `incompatible-order`.
//!
//! A transaction also sees its own earlier appends, at the end of the list. Those are already cut
//! off: `read.length` and `list_seen` cover only what came before them.
//!
//! An append, and so a version, is identified by its index in `self.writes`. Two of its fields
//! locate it: `position` is its index in the list, and `place` its index among all reads and writes
//! of the history.
//!
//! An anomaly comes with a list of transactions, `named`. Its message calls them T1 and T2.

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};
use tribunal_histories::transactions::atoms::Atom;
use tribunal_histories::transactions::{MicroEffect, TxnOutcome};

use super::{INITIAL, KeyRead, KeyWrite, NO_POSITION, VersionIndex, WriteByValue, show_write};
use crate::transactions::DuplicateAppend;
use crate::transactions::anomaly::Anomaly;

impl VersionIndex<'_> {
    /// Finds the order of a list's versions, and the version that each read returned.
    pub(super) fn order_list(&mut self, key: u32) -> Result<(), DuplicateAppend> {
        let by_value = self.appends_by_value(key)?;
        let reads = self.reads[self.reads_of(key)].iter();
        let Some(&longest) = reads.max_by_key(|read| read.length) else {
            return Ok(());
        };

        let order = self.check_appends_in(&longest, &by_value);
        for (position, &append) in (0..).zip(&order) {
            self.writes[append as usize].position = position;
        }

        self.find_forks(&longest, &by_value);
        // If reads contradict each other (`is_broken`), `order` does not fit all of them, so their
        // versions are unknown.
        if !self.is_broken {
            self.assign_versions(key, &order);
        }
        self.find_dirty_update(&order);
        self.keys[key as usize].order = order;
        Ok(())
    }

    /// Maps each element of a list to its append. Fails if a value is appended twice.
    fn appends_by_value(&self, key: u32) -> Result<WriteByValue, DuplicateAppend> {
        let range = self.writes_of(key);
        let mut by_value = WriteByValue::with_capacity_and_hasher(range.len(), FxBuildHasher);
        for append in range {
            let write = &self.writes[append];
            let value = self.appended(write.place);
            if by_value.insert(value, append as u32).is_some() {
                let index = self.all.txns[write.txn as usize].invoked;
                return Err(DuplicateAppend { index });
            }
        }
        Ok(by_value)
    }

    /// Reports the reads that are not a prefix of the longest one.
    fn find_forks(&mut self, longest: &KeyRead, by_value: &WriteByValue) {
        let longest_list = self.list_seen(longest);
        for index in self.reads_of(longest.key) {
            let read = self.reads[index];
            let list = self.list_seen(&read);
            // To save memory, the history stores a list that is a prefix of another as a slice of
            // it. So most reads begin at the same address as the longest one, and need no
            // comparison.
            if list.as_ptr() != longest_list.as_ptr() && !longest_list.starts_with(list) {
                // The fork may contain anomalies of its own.
                self.check_appends_in(&read, by_value);
                self.report_fork(&read, longest);
            }
        }
    }

    /// Gives each read its version: the append of its last element.
    fn assign_versions(&mut self, key: u32, order: &[u32]) {
        for index in self.reads_of(key) {
            let mut read = self.reads[index];
            let last_position = (read.length as usize).checked_sub(1);
            read.version = last_position.map_or(INITIAL, |position| order[position]);
            // Only a reader that also appends to the list can have seen an append of its own.
            let future_append = if read.updates {
                self.future_append_in(&read)
            } else {
                None
            };
            // The read is sound unless it saw an append that its own transaction made only later.
            read.is_sound = self.check_read(&read, future_append);
            self.reads[index] = read;
        }
    }

    /// Returns an append of the reader's own transaction that the read saw before it was made.
    /// `read.length` excludes the transaction's earlier appends, so any of its own within that
    /// length must be a later one.
    fn future_append_in(&self, read: &KeyRead) -> Option<u32> {
        let range = self.writes_of(read.key);
        let writes = &self.writes[range.clone()];
        // The appends to a key are sorted by their transaction.
        let first = writes.partition_point(|write| write.txn < read.txn);
        let own_appends = writes[first..].iter().take_while(|it| it.txn == read.txn);
        let mut own_appends = (range.start + first..).zip(own_appends);
        let (append, _) =
            own_appends.find(|(_, it)| it.position != NO_POSITION && it.position < read.length)?;
        Some(append as u32)
    }

    /// Returns the append of each element in a read's list, and reports these anomalies:
    ///
    /// - Nobody appended the element, or the list has it twice.
    /// - Its transaction was aborted.
    /// - The earlier appends of its transaction do not all precede it.
    fn check_appends_in(&mut self, read: &KeyRead, by_value: &WriteByValue) -> Vec<u32> {
        let (all, key) = (self.all, read.key);
        let list = self.list_seen(read);
        let mut order = Vec::with_capacity(list.len());
        let mut appends_so_far: FxHashSet<u32> = FxHashSet::default();
        let mut appends_by_txn: FxHashMap<u32, u32> = FxHashMap::default();
        for &value in list {
            let Some(&append) = by_value.get(&value) else {
                self.is_broken = true;
                self.report_garbage(key, read.txn, value);
                continue;
            };
            if !appends_so_far.insert(append) {
                self.is_broken = true;
                let named = &[read.txn];
                self.findings.add(Anomaly::DuplicateElements, named, &|| {
                    let (name, value) = (all.name(key), all.value(value));
                    format!("T1 read a list from key {name} that contains {value} twice")
                });
                continue;
            }

            order.push(append);
            let write = self.mark_read(append);
            if self.has_fate(TxnOutcome::Aborted, write.txn) {
                self.report_aborted(key, read.txn, append);
            }

            // A transaction's appends must appear in their order. Most append only once to a key.
            if write.earlier_own_writes == 0 && write.is_final {
                continue;
            }
            let count = appends_by_txn.entry(write.txn).or_default();
            if *count != write.earlier_own_writes {
                let named = &[read.txn, write.txn];
                self.findings.add(Anomaly::IncompatibleOrder, named, &|| {
                    let (name, value) = (all.name(key), all.value(value));
                    format!(
                        "T1 read a list from key {name} that contains {value}, but not what T2 had \
                         appended before it"
                    )
                });
            }
            *count += 1;
        }
        order
    }

    /// Reports two reads of a list of which neither is a prefix of the other.
    fn report_fork(&mut self, one: &KeyRead, other: &KeyRead) {
        self.is_broken = true;
        let all = self.all;
        let (first, second) = (self.list_seen(one), self.list_seen(other));
        let pairs = first.iter().zip(second);
        let index = pairs.take_while(|(one, other)| one == other).count();
        let named = &[one.txn, other.txn];
        self.findings.add(Anomaly::IncompatibleOrder, named, &|| {
            let (name, nth) = (all.name(one.key), index + 1);
            let [a, b] = [first[index], second[index]].map(|it| all.value(it));
            format!(
                "T1 and T2 read lists from key {name} that differ at position {nth}: {a} and {b}"
            )
        });
    }

    /// Reports an append that follows one of an aborted transaction.
    fn find_dirty_update(&mut self, order: &[u32]) {
        let is_aborted =
            |append: &&u32| self.has_fate(TxnOutcome::Aborted, self.writes[**append as usize].txn);
        let Some(first_aborted) = order.iter().position(|append| is_aborted(&append)) else {
            return;
        };
        let mut from_aborted_on = order[first_aborted..].iter();
        let Some(&first_dirty) = from_aborted_on.find(|append| !is_aborted(append)) else {
            return;
        };

        let [aborted, dirty] =
            [order[first_aborted], first_dirty].map(|append| self.writes[append as usize]);
        let all = self.all;
        let named = &[dirty.txn, aborted.txn];
        self.findings.add(Anomaly::DirtyUpdate, named, &|| {
            let name = all.name(all.micros[aborted.place as usize].key);
            let [before, after] = [aborted, dirty].map(|write| show_write(all, write.place));
            format!("T1 appended {after} to key {name} after {before}, which is from T2, and T2 was aborted")
        });
    }

    /// The element that a micro-operation appends.
    fn appended(&self, place: u32) -> Atom {
        match self.all.does(place) {
            MicroEffect::Writes(value) => value,
            MicroEffect::Reads(_) => Atom::NIL,
        }
    }

    /// Returns true if a read of a list returned every append to it.
    pub(in super::super) fn saw_every_append(&self, read: &KeyRead) -> bool {
        let key = &self.keys[read.key as usize];
        let is_last = read.length as usize == key.order.len() && self.all.is_list(read.key);
        is_last && self.writes_of(read.key).len() == key.order.len()
    }

    /// Returns the reader's own first append to the list that it read, if the read is sound and the
    /// reader appends to it.
    pub(in super::super) fn first_write(&self, read: &KeyRead) -> Option<KeyWrite> {
        if !read.updates || !read.is_sound || !self.all.is_list(read.key) {
            return None;
        }
        let writes = &self.writes[self.writes_of(read.key)];
        let first = writes.partition_point(|write| write.txn < read.txn);
        writes.get(first).copied()
    }

    /// Returns the append that directly follows the elements that `read` saw. Returns `None` if no
    /// read saw a longer list.
    pub(in super::super) fn successor(&self, read: &KeyRead) -> Option<KeyWrite> {
        let next = self.keys[read.key as usize].order.get(read.length as usize);
        next.map(|&version| self.writes[version as usize])
    }
}
