//! Derives the edges of the dependency graph from the versions of each key.
//!
//! A *junction* is a vertex that is no transaction, and only bundles edges. An `ON` edge leaves a
//! junction, and continues the edge that entered it. An edge ends at a transaction and one of its
//! reads or writes, or at `NOWHERE` if none causes it. A read is *sound* if its version is known,
//! and is one that it could have returned. `keeps_to` says whether the order must also follow
//! sessions or real time.
//!
//! For example, T1 appends 1 to a list, T2 appends 2, T3 reads `[1]`, and T4 reads `[1, 2]`:
//!
//! ```text
//! T1 --ww--> T2    T2 wrote the next version
//! T1 --wr--> T3    T3 read the version of T1, and T4 read the version of T2
//! T3 --rw--> T2    T3 missed the next version
//! ```

use super::{INITIAL, KeyRead, TxnOp, VersionIndex};
use crate::sort::sort_by_u64;
use crate::transactions::graph::{
    BareGraph, EdgeMask, EdgeSink, NOWHERE, ON, RW, SO, TxnGraph, UW, WR, WW, relate_by_time,
};
use crate::transactions::level::{ExtraOrder, Level};

impl VersionIndex<'_> {
    /// Builds the dependency graph.
    pub(in super::super) fn graph(&self, keeps_to: ExtraOrder) -> TxnGraph {
        EdgeSink::graph(self.all.txns.len(), &|sink| self.relate_all(keeps_to, sink))
    }

    /// Builds the outline of the dependency graph: its edges without the micro-operations that
    /// cause them.
    pub(in super::super) fn outline(&self, keeps_to: ExtraOrder) -> BareGraph {
        EdgeSink::outline(self.all.txns.len(), &|sink| self.relate_all(keeps_to, sink))
    }

    /// Adds all edges, and guesses that versions of unknown order follow real time, as they do in
    /// most stores. No read may be ambiguous.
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
        // Reads show the order of a list's appends, except those that were never read. In a
        // register, the last write of every transaction needs a place.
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

        // Each read of a register missed the version that is guessed to be next.
        let mut places: Vec<(u32, usize)> = writers.iter().map(|op| op.0).zip(0..).collect();
        places.sort_unstable();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound && read.version != INITIAL) {
            let writer = self.writes[read.version as usize].txn;
            let place = places.binary_search_by_key(&writer, |place| place.0);
            let next = place.ok().and_then(|at| writers.get(places[at].1 + 1));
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

    fn relate_sessions(&self, sink: &mut EdgeSink) {
        let mut last = vec![None; self.all.clients.len()];
        let txns = (0..).zip(&self.all.txns);
        for (number, txn) in txns.filter(|(number, _)| self.took_effect[*number as usize]) {
            let place = (number, NOWHERE);
            if let Some(before) = last[txn.process as usize].replace(place) {
                sink.add(SO, before, place);
            }
        }
    }

    fn relate_list(&self, key: u32, sink: &mut EdgeSink) {
        let order = &self.keys[key as usize].order;
        for pair in order.windows(2) {
            self.add_edge(sink, WW, self.write_op(pair[0]), self.write_op(pair[1]));
        }

        // The reads that saw the last known version.
        let mut last = Vec::new();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound) {
            let op = (read.txn, read.place);
            if read.version != INITIAL {
                self.add_edge(sink, WR, self.write_op(read.version), op);
            }
            match order.get(read.length as usize) {
                Some(&next) => self.add_edge(sink, RW, op, self.write_op(next)),
                None => last.push(op),
            }
        }

        // Appends that no transaction read come after that version, in an unknown order.
        let unread = self.unread_appends(key);
        let wrote = order.last().map(|&it| self.write_op(it));
        self.precede(sink, wrote, &last, &unread);
    }

    fn relate_register(&self, key: u32, sink: &mut EdgeSink) {
        let reads = self.reads[self.reads_of(key)].iter();
        let mut reads: Vec<&KeyRead> = reads.filter(|read| read.is_sound).collect();
        // Sort by version. Adding 1 wraps `INITIAL` round to the front.
        sort_by_u64(&mut reads, |read| u64::from(read.version.wrapping_add(1)));
        for same in reads.chunk_by(|one, other| one.version == other.version) {
            let readers: Vec<TxnOp> = same.iter().map(|read| (read.txn, read.place)).collect();
            // The initial version precedes every write.
            if same[0].version == INITIAL {
                let writers = self.writers(key, &|write| write.is_final);
                self.precede(sink, None, &readers, &writers);
                continue;
            }

            let version = self.write_op(same[0].version);
            for &reader in &readers {
                self.add_edge(sink, WR, version, reader);
            }

            let updating = same.iter().filter(|read| read.updates);
            let writers = updating.filter_map(|read| self.final_write(key, read.txn));
            let mut writers: Vec<TxnOp> = writers.map(|write| self.write_op(write)).collect();
            writers.dedup_by_key(|op| op.0);
            // If exactly one reader of the version also wrote the key, its write is a known
            // successor.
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
    fn add_edge(&self, sink: &mut EdgeSink, kind: EdgeMask, front: TxnOp, back: TxnOp) {
        if self.took_effect[front.0 as usize] && self.took_effect[back.0 as usize] {
            sink.add(kind, front, back);
        }
    }

    /// Puts the writer and the readers of a version before the writers of all `later` ones.
    fn precede(&self, sink: &mut EdgeSink, wrote: Option<TxnOp>, read: &[TxnOp], later: &[TxnOp]) {
        if later.is_empty() {
            return;
        }

        // All edges to the later writers pass through one junction.
        let place_of = |txn: u32| later.binary_search_by_key(&txn, |op| op.0).ok();
        let between = sink.add_junction();
        let has_effect = |op: &TxnOp| self.took_effect[op.0 as usize];
        match wrote.filter(has_effect) {
            // After an intermediate read, the writer has a later version too.
            Some(wrote) if place_of(wrote.0).is_some() => {
                let others = later.iter().filter(|other| other.0 != wrote.0);
                others.for_each(|&other| sink.add(WW, wrote, other));
            }
            Some(wrote) => sink.add(WW, wrote, between),
            None => {}
        }

        // `both` holds the readers that are also later writers.
        let (mut both, readers): (Vec<TxnOp>, Vec<TxnOp>) =
            read.iter().partition(|op| place_of(op.0).is_some());
        both.dedup_by_key(|op| op.0);
        for op in readers {
            sink.add(RW, op, between);
        }
        for &writer in later {
            sink.add(ON, between, writer);
        }
        self.precede_as_updaters(sink, &both, later);
    }

    /// Puts `both`, which read a version and wrote a later one, before all other later writers.
    /// They need junctions of their own, or each would come before itself.
    fn precede_as_updaters(&self, sink: &mut EdgeSink, both: &[TxnOp], later: &[TxnOp]) {
        if both.is_empty() {
            return;
        }
        if both.len() > 1 {
            self.precede_each_other(sink, both, later);
        }

        let behind = sink.add_junction();
        for &op in both {
            sink.add(RW, op, behind);
        }
        // Unless its update may be lost, a single updater wrote the next version, and so also wrote
        // before the others. `UW` is a write-write edge that counts only at levels that forbid lost
        // updates.
        if let [(txn, _)] = both
            && let Ok(write) = later.binary_search_by_key(txn, |op| op.0)
        {
            sink.add(UW, later[write], behind);
        }
        for &writer in later {
            if both.binary_search_by_key(&writer.0, |op| op.0).is_err() {
                sink.add(ON, behind, writer);
            }
        }
    }

    /// Puts each of `both`, which read a version and wrote a later one, before all the others. One
    /// chain of junctions in each direction keeps the number of edges linear.
    fn precede_each_other(&self, sink: &mut EdgeSink, both: &[TxnOp], later: &[TxnOp]) {
        let wrote = |txn: u32| later[later.partition_point(|op| op.0 < txn)];
        for is_forward in [true, false] {
            // The junction that leads to all transactions visited so far in this direction.
            let mut chain: Option<TxnOp> = None;
            for place in 0..both.len() {
                let back = both.len() - 1 - place;
                let reader = both[if is_forward { place } else { back }];
                let next = sink.add_junction();
                if let Some(chain) = chain {
                    sink.add(RW, reader, chain);
                    sink.add(ON, next, chain);
                }
                sink.add(ON, next, wrote(reader.0));
                chain = Some(next);
            }
        }
    }
}
