//! Scans a long log for initial values. Such a log is not loaded as events, but *streamed* into a
//! compact form: one for registers, and one for transactions.

use std::collections::HashMap;

use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions};
use tribunal_histories::{Kind, PackedHistory};

use super::InitialScan;

impl InitialScan {
    /// Scans registers. Unpacking events is slow, so this takes only the operations that can
    /// matter:
    ///
    /// ```text
    /// write 1    ├────┤              ends at `first_write_end`
    /// read -> 7    ├────────┤        *early*: began before that; ends at `last_early_end`
    /// write 7            ├─────┤     needed too, since it may be the source of the 7
    /// read -> 7               ├──┤   skipped, like all later operations of the key
    /// ```
    ///
    /// A delete or a cas could end the early time sooner. Ignoring that only takes a few more
    /// operations, to which the scan applies its exact rules.
    pub(super) fn of_registers(packed: &PackedHistory) -> InitialScan {
        // For each key, two positions among the events. `u32::MAX` means that no write has ended.
        // A `pair` has the positions of one operation, and the pairs come in order of invocation.
        let mut first_write_end = vec![u32::MAX; packed.keys().len()];
        let mut last_early_end = vec![0; packed.keys().len()];
        let mut needed = Vec::new();
        for &pair in packed.pairs() {
            let key = packed.key_number(pair.invoked);
            if pair.invoked > first_write_end[key].max(last_early_end[key]) {
                continue;
            }
            needed.push(pair);

            let acknowledged = pair.completed.filter(|end| packed.kind(*end) == Kind::Ok);
            if let Some(end) = acknowledged
                && pair.invoked < first_write_end[key]
            {
                last_early_end[key] = end.max(last_early_end[key]);
                if matches!(packed.view(end).f, "write" | "put") {
                    first_write_end[key] = end.min(first_write_end[key]);
                }
            }
        }

        let mut scan = InitialScan::default();
        packed.events_of(needed).for_each(|it| scan.on_event(&it));
        scan
    }

    /// Scans transactions. Lists have no initial values, so this looks only at registers. A
    /// transaction consists of *micro-operations*, each of which reads or writes one key.
    ///
    /// Any read of a value that nobody had begun to write counts, however late it comes.
    /// `found_nil` and `deleted` stay unset.
    pub(super) fn of_transactions(all: &Transactions) -> InitialScan {
        let micro_ops = all.txns.iter().zip(0..).flat_map(|(txn, number)| {
            all.micros_of(number)
                .map(move |position| (txn, all.micros[position as usize].key, position))
        });
        let micro_ops = micro_ops.filter(|(_, key, _)| !all.is_list(*key));

        // For each key and value, the invocation of the first transaction that writes it.
        let mut written_at = HashMap::new();
        for (txn, key, position) in micro_ops.clone() {
            if let MicroEffect::Writes(value) = all.does(position) {
                written_at.entry((key, value)).or_insert(txn.invoked);
            }
        }

        let mut scan = InitialScan::default();
        for (txn, key, position) in micro_ops {
            if let MicroEffect::Reads(ReadResult::Value(value)) = all.does(position) {
                scan.found_zero |= value.number() == Some(0);
                let first_write = written_at.get(&(key, value));
                let is_read_before_write = first_write.is_none_or(|at| Some(*at) > txn.completed());
                if is_read_before_write {
                    scan.on_read(&Some(all.name(key)), &all.value(value));
                }
            }
        }

        // Record one write, which is enough for `has_writes`.
        if let Some(&(key, value)) = written_at.keys().next() {
            scan.on_write(&Some(all.name(key)), &all.value(value));
        }
        scan
    }
}
