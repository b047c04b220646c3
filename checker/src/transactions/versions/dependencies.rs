//! Derives the certain edges of the dependency graph from the versions of each key.
//!
//! For example, T1 appends 1 to a list, T2 appends 2, T3 reads `[1]`, and T4 reads `[1, 2]`:
//!
//! ```text
//! T1 --ww--> T2    T2 wrote the next version
//! T1 --wr--> T3    T3 read the version of T1, and T4 read the version of T2
//! T3 --rw--> T2    T3 missed the next version
//! ```
//!
//! In Adya's graph, a `ww` or `rw` edge leads to the *next* version. Here that version may be
//! unknown, so an edge may lead to any later version. Such an edge stands for the direct edge and
//! some further `ww` edges. These add no `rw` edge, so a forbidden cycle remains forbidden.
//!
//! If many writes follow a version in an unknown order, `junctions` bundles the edges to them.
//!
//! A *version* is an index into `writes`, or `INITIAL` (`u32::MAX`). Each end of an edge is a
//! `TxnOp`: a transaction, and the `place` (index in the history) of the read or write that causes
//! the edge. Only *sound* reads, whose version is known and possible, give edges.

mod junctions;

use super::{INITIAL, KeyRead, TxnOp, VersionIndex, txn_of};
use crate::sort::sort_by_u64;
use crate::transactions::graph::{
    BareGraph, EdgeMask, EdgeSink, NOWHERE, RW, SO, TxnGraph, WR, WW, relate_by_time,
};
use crate::transactions::level::ExtraOrder;

impl VersionIndex<'_> {
    /// Builds the dependency graph. `keeps_to` says whether it gets edges for session order or real
    /// time too.
    pub(in super::super) fn graph(&self, keeps_to: ExtraOrder) -> TxnGraph {
        EdgeSink::graph(self.all.txns.len(), &|sink| self.relate_all(keeps_to, sink))
    }

    /// Builds the outline of the dependency graph: its edges without the micro-operations that
    /// cause them.
    pub(in super::super) fn outline(&self, keeps_to: ExtraOrder) -> BareGraph {
        EdgeSink::outline(self.all.txns.len(), &|sink| self.relate_all(keeps_to, sink))
    }

    /// Adds the edges of all keys, and the session and real-time edges that `keeps_to` asks for.
    pub(in super::super) fn relate_all(&self, keeps_to: ExtraOrder, sink: &mut EdgeSink) {
        for key in 0..self.all.keys.len() as u32 {
            if self.all.is_list(key) {
                self.relate_list(key, sink);
            } else {
                self.relate_register(key, sink);
            }
        }
        if keeps_to >= ExtraOrder::Sessions {
            self.relate_sessions(sink);
        }
        if keeps_to >= ExtraOrder::Time {
            relate_by_time(self.all, &self.took_effect, sink);
        }
    }

    /// Adds an edge of session order (`SO`) from each transaction to its client's next.
    fn relate_sessions(&self, sink: &mut EdgeSink) {
        let mut last = vec![None; self.all.clients.len()];
        let txns = (0..).zip(&self.all.txns);
        for (number, txn) in txns.filter(|(number, _)| self.took_effect[*number as usize]) {
            let current = (number, NOWHERE);
            if let Some(before) = last[txn.process as usize].replace(current) {
                sink.add(SO, before, current);
            }
        }
    }

    /// Adds the edges of a list. Its longest read shows the `order` of the appends in it.
    fn relate_list(&self, key: u32, sink: &mut EdgeSink) {
        let order = &self.keys[key as usize].order;
        for pair in order.windows(2) {
            self.add_edge(sink, WW, self.write_op(pair[0]), self.write_op(pair[1]));
        }

        // The reads that saw the last known version.
        let mut last_reads = Vec::new();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound) {
            let op = (read.txn, read.place);
            if read.version != INITIAL {
                self.add_edge(sink, WR, self.write_op(read.version), op);
            }
            // A read of `length` elements missed the append at that index.
            match order.get(read.length as usize) {
                Some(&next) => self.add_edge(sink, RW, op, self.write_op(next)),
                None => last_reads.push(op),
            }
        }

        // Appends that no transaction read come after that version, in an unknown order.
        let unread = self.unread_appends(key);
        let last_write = order.last().map(|&it| self.write_op(it));
        self.precede(sink, last_write, &last_reads, &unread);
    }

    /// Adds the edges of a register. A read shows only one version, so little is known about their
    /// order: the initial version comes first, and a transaction's write comes after the version
    /// that it read.
    fn relate_register(&self, key: u32, sink: &mut EdgeSink) {
        let reads = self.reads[self.reads_of(key)].iter();
        let mut reads: Vec<&KeyRead> = reads.filter(|read| read.is_sound).collect();
        // Sort by version. Adding 1 wraps `INITIAL` round to the front.
        sort_by_u64(&mut reads, |read| u64::from(read.version.wrapping_add(1)));
        for version_reads in reads.chunk_by(|one, other| one.version == other.version) {
            let readers: Vec<TxnOp> = version_reads
                .iter()
                .map(|read| (read.txn, read.place))
                .collect();
            // The initial version precedes every write.
            if version_reads[0].version == INITIAL {
                let writers = self.writers(key, &|write| write.is_final);
                self.precede(sink, None, &readers, &writers);
                continue;
            }

            let version = self.write_op(version_reads[0].version);
            for &reader in &readers {
                self.add_edge(sink, WR, version, reader);
            }

            // Find the writes of the transactions that read this version and then wrote the key.
            let updating = version_reads.iter().filter(|read| read.updates);
            let writers = updating.filter_map(|read| self.final_write(key, read.txn));
            let mut writers: Vec<TxnOp> = writers.map(|write| self.write_op(write)).collect();
            writers.dedup_by_key(|&mut (txn, _)| txn);
            // A single such write needs no junction.
            if let [writer] = writers[..] {
                self.add_edge(sink, WW, version, writer);
                for &reader in &readers {
                    self.add_edge(sink, RW, reader, writer);
                }
            } else {
                self.precede(sink, Some(version), &readers, &writers);
            }
        }
    }

    /// Adds an edge, if both transactions took effect.
    fn add_edge(&self, sink: &mut EdgeSink, kind: EdgeMask, source: TxnOp, target: TxnOp) {
        if self.has_effect(&source) && self.has_effect(&target) {
            sink.add(kind, source, target);
        }
    }

    /// Returns true if the transaction committed, or if its outcome is unknown and it was read.
    fn has_effect(&self, op: &TxnOp) -> bool {
        self.took_effect[txn_of(op) as usize]
    }

    /// Returns the micro-operation that wrote a version.
    fn write_op(&self, version: u32) -> TxnOp {
        let write = &self.writes[version as usize];
        (write.txn, write.place)
    }
}
