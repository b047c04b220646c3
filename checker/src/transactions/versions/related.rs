//! Who must stand before whom.

use tribunal_histories::transactions::Fate;

use super::{Act, FIRST, Read, Versions};
use crate::in_order::by_number;
use crate::transactions::graph::{
    Builder, Graph, Kinds, NOWHERE, ON, Outline, RW, SO, UW, WR, WW, relate_by_time,
};
use crate::transactions::level::{KeepsTo, Level};

impl Versions<'_> {
    /// The graph of who must stand before whom.
    pub(in super::super) fn graph(&self, keeps_to: KeepsTo) -> Graph {
        Builder::graph(self.all.txns.len(), &|sink| self.relate_all(keeps_to, sink))
    }

    /// The same without what shows it.
    pub(in super::super) fn outline(&self, keeps_to: KeepsTo) -> Outline {
        Builder::outline(self.all.txns.len(), &|sink| self.relate_all(keeps_to, sink))
    }

    /// Tells who must stand before whom if versions of which nobody knows the order came in
    /// that of time: most stores keep to it. It must be known which of them were read.
    pub(in super::super) fn guess(&self, level: Level, sink: &mut Builder) {
        self.relate_all(level.keeps_to, sink);
        let keys = 0..self.all.keys.len() as u32;
        for key in keys.filter(|&key| self.is_unordered(key, level)) {
            self.relate_by_guess(key, sink);
        }
    }

    fn relate_by_guess(&self, key: u32, sink: &mut Builder) {
        let is_list = self.all.is_list(key);
        let mut writers = self.writers(key, &|write| match is_list {
            true => !write.is_read,
            false => write.is_final,
        });
        by_number(&mut writers, |&(txn, _)| {
            let txn = &self.all.txns[txn as usize];
            let completed = txn.completed().filter(|_| txn.fate == Fate::Committed);
            completed.unwrap_or(txn.invoked)
        });
        for pair in writers.windows(2) {
            sink.add(WW, pair[0], pair[1]);
        }
        if is_list {
            return;
        }
        let mut places: Vec<(u32, usize)> = writers.iter().map(|act| act.0).zip(0..).collect();
        places.sort_unstable();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound && read.version != FIRST) {
            let writer = self.writes[read.version as usize].txn;
            let place = places.binary_search_by_key(&writer, |place| place.0);
            let next = place
                .ok()
                .and_then(|place| writers.get(places[place].1 + 1));
            if let Some(&next) = next {
                sink.add(RW, (read.txn, read.place), next);
            }
        }
    }

    /// Tells who must stand before whom, and whose order counts beside.
    pub(in super::super) fn relate_all(&self, keeps_to: KeepsTo, sink: &mut Builder) {
        self.relate(sink);
        if keeps_to >= KeepsTo::Sessions {
            self.relate_sessions(sink);
        }
        if keeps_to >= KeepsTo::Time {
            relate_by_time(self.all, &self.took_effect, sink);
        }
    }

    /// Tells who must stand before whom, whatever the order of what nobody can tell.
    fn relate(&self, sink: &mut Builder) {
        for key in 0..self.all.keys.len() as u32 {
            match self.all.is_list(key) {
                true => self.relate_list(key, sink),
                false => self.relate_register(key, sink),
            }
        }
    }

    /// The order of each client's own transactions.
    fn relate_sessions(&self, sink: &mut Builder) {
        let mut last = vec![None; self.all.clients.len()];
        let txns = (0..).zip(&self.all.txns);
        for (number, txn) in txns.filter(|(number, _)| self.took_effect[*number as usize]) {
            let place = (number, NOWHERE);
            if let Some(before) = last[txn.process as usize].replace(place) {
                sink.add(SO, before, place);
            }
        }
    }

    fn relate_list(&self, key: u32, sink: &mut Builder) {
        let order = &self.keys[key as usize].order;
        for pair in order.windows(2) {
            self.join(sink, WW, self.act(pair[0]), self.act(pair[1]));
        }
        let mut last = Vec::new();
        let reads = self.reads[self.reads_of(key)].iter();
        for read in reads.filter(|read| read.is_sound) {
            let act = (read.txn, read.place);
            if read.version != FIRST {
                self.join(sink, WR, self.act(read.version), act);
            }
            match order.get(read.length as usize) {
                Some(&next) => self.join(sink, RW, act, self.act(next)),
                None => last.push(act),
            }
        }
        let unread = self.unread(key);
        self.precede(sink, order.last().map(|&it| self.act(it)), &last, &unread);
    }

    fn relate_register(&self, key: u32, sink: &mut Builder) {
        let reads = self.reads[self.reads_of(key)].iter();
        let mut reads: Vec<&Read> = reads.filter(|read| read.is_sound).collect();
        by_number(&mut reads, |read| u64::from(read.version.wrapping_add(1)));
        for same in reads.chunk_by(|one, other| one.version == other.version) {
            let readers: Vec<Act> = same.iter().map(|read| (read.txn, read.place)).collect();
            if same[0].version == FIRST {
                let writers = self.writers(key, &|write| write.is_final);
                self.precede(sink, None, &readers, &writers);
                continue;
            }
            let version = self.act(same[0].version);
            for &reader in &readers {
                self.join(sink, WR, version, reader);
            }
            let updating = same.iter().filter(|read| read.updates);
            let writers = updating.filter_map(|read| self.final_write(key, read.txn));
            let mut writers: Vec<Act> = writers.map(|write| self.act(write)).collect();
            writers.dedup_by_key(|act| act.0);
            if let [writer] = writers[..] {
                self.join(sink, WW, version, writer);
                for &reader in &readers {
                    self.join(sink, RW, reader, writer);
                }
            } else {
                self.precede(sink, Some(version), &readers, &writers);
            }
        }
    }

    /// An edge between two transactions that took effect.
    fn join(&self, sink: &mut Builder, kind: Kinds, front: Act, back: Act) {
        if self.took_effect[front.0 as usize] && self.took_effect[back.0 as usize] {
            sink.add(kind, front, back);
        }
    }

    /// Whoever wrote or read a version stands before those who wrote any later
    /// one.
    fn precede(&self, sink: &mut Builder, wrote: Option<Act>, read: &[Act], later: &[Act]) {
        if later.is_empty() {
            return;
        }
        let place_of = |txn: u32| later.binary_search_by_key(&txn, |act| act.0).ok();
        let between = sink.between();
        let has_effect = |act: &Act| self.took_effect[act.0 as usize];
        if let Some(wrote) = wrote.filter(|act| has_effect(act) && place_of(act.0).is_none()) {
            sink.add(WW, wrote, between);
        }
        let (mut both, readers): (Vec<Act>, Vec<Act>) =
            read.iter().partition(|act| place_of(act.0).is_some());
        both.dedup_by_key(|act| act.0);
        for act in readers {
            sink.add(RW, act, between);
        }
        for &writer in later {
            sink.add(ON, between, writer);
        }
        // Who read the version and wrote a later one stands before all others that did, and not
        // before itself.
        if both.len() > 1 {
            self.precede_each_other(sink, &both, later);
        }
        let Some(&first) = both.first() else { return };
        let behind = sink.between();
        for &act in &both {
            sink.add(RW, act, behind);
        }
        // Unless its update may be lost, nobody else can have written the next one, so that it
        // wrote before them, too.
        if let ([_], Some(write)) = (both.as_slice(), place_of(first.0)) {
            sink.add(UW, later[write], behind);
        }
        for &writer in later {
            if both.binary_search_by_key(&writer.0, |act| act.0).is_err() {
                sink.add(ON, behind, writer);
            }
        }
    }

    /// Each of some that read a version stands before all others among them, which wrote later ones.
    fn precede_each_other(&self, sink: &mut Builder, both: &[Act], later: &[Act]) {
        let wrote = |txn: u32| later[later.partition_point(|act| act.0 < txn)];
        for is_forward in [true, false] {
            // Leads to all that were met.
            let mut met: Option<Act> = None;
            for place in 0..both.len() {
                let reader = both[if is_forward {
                    place
                } else {
                    both.len() - 1 - place
                }];
                let next = sink.between();
                if let Some(met) = met {
                    sink.add(RW, reader, met);
                    sink.add(ON, next, met);
                }
                sink.add(ON, next, wrote(reader.0));
                met = Some(next);
            }
        }
    }
}
