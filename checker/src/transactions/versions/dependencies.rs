//! Derives the edges of the dependency graph from the versions of each key.
//!
//! For example, T1 appends 1 to a list, T2 appends 2, T3 reads `[1]`, and T4 reads `[1, 2]`:
//!
//! ```text
//! T1 --ww--> T2    T2 wrote the next version
//! T1 --wr--> T3    T3 read the version of T1, and T4 read the version of T2
//! T3 --rw--> T2    T3 missed the next version
//! ```
//!
//! If several writes follow a version in an unknown order, each of its n readers precedes each of
//! the m writers. A *junction*, a vertex that is no transaction, turns these n × m edges into n +
//! m. An `ON` edge continues the edge that entered the junction:
//!
//! ```text
//! reader --rw--\            /--on--> writer
//!               junction ---
//! reader --rw--/            \--on--> writer
//! ```
//!
//! `relate_all` adds the edges that are certain. It calls `relate_list` or `relate_register` for
//! each key, and these leave the junctions to `precede`. `relate_guessed` adds a guess for the
//! unknown orders too.
//!
//! Each end of an edge is a `TxnOp`: a transaction, and the `place` (index in the history) of the
//! read or write that causes the edge, or `NOWHERE`. Only *sound* reads give edges: those whose
//! version is known and possible. A transaction *took effect* if it committed, or if its outcome is
//! unknown and one of its writes was read.

use super::{INITIAL, KeyRead, TxnOp, VersionIndex};
use crate::sort::sort_by_u64;
use crate::transactions::graph::{
    BareGraph, EdgeMask, EdgeSink, NOWHERE, ON, RW, SO, TxnGraph, UW, WR, WW, relate_by_time,
};
use crate::transactions::level::{ExtraOrder, Level};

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

    /// Adds all edges, and guesses that versions of unknown order follow real time, as they do in
    /// most stores. If this graph has no forbidden cycle, the level holds, and no search is needed.
    ///
    /// The version of every read must be known, which may not be the case if a value was written
    /// twice.
    pub(in super::super) fn relate_guessed(&self, level: Level, sink: &mut EdgeSink) {
        self.relate_all(level.keeps_to, sink);
        let keys = 0..self.all.keys.len() as u32;
        for key in keys.filter(|&key| self.is_unordered(key, level)) {
            self.relate_by_guess(key, sink);
        }
    }

    /// Orders the writers of a key whose order is unknown by the time of their commits.
    fn relate_by_guess(&self, key: u32, sink: &mut EdgeSink) {
        let is_list = self.all.is_list(key);
        // Reads show the order of a list's appends, so guess only for those that were never read.
        // For a register, guess for each transaction's last write to it (`is_final`).
        let mut writers = self.writers(key, &|write| {
            if is_list {
                !write.is_read
            } else {
                write.is_final
            }
        });
        sort_by_u64(&mut writers, |&(txn, _)| {
            let txn = &self.all.txns[txn as usize];
            crate::transactions::commit_event(txn).unwrap_or(txn.invoked)
        });
        for pair in writers.windows(2) {
            sink.add(WW, pair[0], pair[1]);
        }
        if is_list {
            return;
        }

        // Each read of a register missed the version that is guessed to be next. Reads of the
        // initial version already precede all writers, by `relate_register`.
        // `ranks` maps each writing transaction to its index in `writers`.
        let mut ranks: Vec<(u32, usize)> = writers.iter().map(txn_of).zip(0..).collect();
        ranks.sort_unstable();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound && read.version != INITIAL) {
            let writer = self.writes[read.version as usize].txn;
            let entry = ranks.binary_search_by_key(&writer, |&(txn, _)| txn);
            let next = entry.ok().and_then(|at| {
                let (_, rank) = ranks[at];
                writers.get(rank + 1)
            });
            if let Some(&next) = next {
                sink.add(RW, (read.txn, read.place), next);
            }
        }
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
            // A single such write needs no junction. Other writes may lie between the version and
            // that write, but the edges only say that it comes later.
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

    fn has_effect(&self, op: &TxnOp) -> bool {
        self.took_effect[txn_of(op) as usize]
    }

    /// Puts the `write` and the `reads` of a version before all `later` writes, which follow the
    /// version in an unknown order. `write` is `None` for the initial version. Both lists are
    /// sorted by transaction.
    ///
    /// Say that T1 and T2 read the version, and T2 and T3 write later. T1 precedes T2 and T3,
    /// through one junction. T2 is an *updater*: a reader that is also a later writer. It must
    /// precede T3 but not itself, so `precede_as_updaters` gives it other edges.
    fn precede(&self, sink: &mut EdgeSink, write: Option<TxnOp>, reads: &[TxnOp], later: &[TxnOp]) {
        if later.is_empty() {
            return;
        }

        // The junction leads to all later writers. So a transaction that is one of them must not
        // enter it, or it would precede itself.
        let is_later_writer = |op: &TxnOp| later.binary_search_by_key(&txn_of(op), txn_of).is_ok();
        let junction = sink.add_junction();
        match write.filter(|op| self.has_effect(op)) {
            // The version's writer wrote the key again, and so is a later writer itself. Give it
            // direct edges to the others.
            Some(write) if is_later_writer(&write) => {
                let others = later.iter().filter(|other| txn_of(other) != txn_of(&write));
                others.for_each(|&other| sink.add(WW, write, other));
            }
            Some(write) => sink.add(WW, write, junction),
            None => {}
        }

        let (mut updaters, readers): (Vec<TxnOp>, Vec<TxnOp>) =
            reads.iter().partition(|op| is_later_writer(op));
        updaters.dedup_by_key(|&mut (txn, _)| txn);
        for op in readers {
            sink.add(RW, op, junction);
        }
        for &writer in later {
            sink.add(ON, junction, writer);
        }
        self.precede_as_updaters(sink, &updaters, later);
    }

    /// Puts the `updaters` before all other `later` writers, through junctions of their own.
    fn precede_as_updaters(&self, sink: &mut EdgeSink, updaters: &[TxnOp], later: &[TxnOp]) {
        if updaters.is_empty() {
            return;
        }
        if updaters.len() > 1 {
            self.precede_each_other(sink, updaters, later);
        }

        // This junction leads to the later writers that are not updaters.
        let junction = sink.add_junction();
        for &op in updaters {
            sink.add(RW, op, junction);
        }
        // Suppose that another transaction wrote the key between a single updater's read and its
        // write. That would be a lost update. So at levels that forbid those, the updater wrote
        // first. `UW` is a write-write edge that counts only at these levels.
        if let [(txn, _)] = updaters
            && let Ok(write) = later.binary_search_by_key(txn, txn_of)
        {
            sink.add(UW, later[write], junction);
        }
        for writer in later {
            if updaters
                .binary_search_by_key(&txn_of(writer), txn_of)
                .is_err()
            {
                sink.add(ON, junction, *writer);
            }
        }
    }

    /// Puts the read of each updater before the writes of all other updaters. One chain of
    /// junctions in each direction keeps the number of edges linear. This is the forward chain for
    /// the updaters A, B and C. Each read reaches the writes to its left, and never its own:
    ///
    /// ```text
    /// read of B         read of C
    ///     | rw              | rw
    /// junction <--on--- junction <--on--- junction
    ///     | on              | on              | on
    /// write of A        write of B        write of C
    /// ```
    fn precede_each_other(&self, sink: &mut EdgeSink, updaters: &[TxnOp], later: &[TxnOp]) {
        let write_of = |txn: u32| later[later.partition_point(|op| txn_of(op) < txn)];
        for is_forward in [true, false] {
            // The junction that leads to all transactions visited so far in this direction.
            let mut chain: Option<TxnOp> = None;
            for forward in 0..updaters.len() {
                let backward = updaters.len() - 1 - forward;
                let reader = updaters[if is_forward { forward } else { backward }];
                let next = sink.add_junction();
                if let Some(chain) = chain {
                    sink.add(RW, reader, chain);
                    sink.add(ON, next, chain);
                }
                sink.add(ON, next, write_of(txn_of(&reader)));
                chain = Some(next);
            }
        }
    }
}

fn txn_of(&(txn, _): &TxnOp) -> u32 {
    txn
}
