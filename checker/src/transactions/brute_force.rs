//! Decides any isolation level for a few transactions, directly from its definition. `analysis`
//! uses this for the levels that its search for large histories (`order`) does not support. If the
//! order of two versions is unknown, both orders are tried.
//!
//! For example, T1 and T2 both write x and y, and T3 reads the x of T1 and the y of T2. T3 sees
//! both, so under read atomic T2 wrote x first, and T1 wrote y first. That is a cycle.
//!
//! The relations are those of Adya 1999, §4 and Cerone & Gotsman 2018, §3: `ww` from each version
//! to all later ones of its key, `wr` to its readers, and `rw` from its readers to all later
//! versions. Ordering more pairs only adds to these relations. So a partial order that violates the
//! level cannot be completed, and a pair that fits only one way round needs no branch.

use tribunal_histories::transactions::Transactions;

use super::level::{ExtraOrder, Guarantee, Level};
use super::versions::{INITIAL, VersionIndex};
use crate::small::set_bits;

/// The number of bits in a [`TxnSet`].
const TRANSACTIONS_MAX: usize = 64;

/// A set of transactions, with one bit for each.
type TxnSet = u64;

/// A relation between transactions: for each transaction, the set of those that it precedes.
type Relation = Vec<TxnSet>;

fn union(one: &Relation, other: &Relation) -> Relation {
    let pairs = one.iter().zip(other);
    pairs.map(|(one, other)| one | other).collect()
}

/// Returns the composition of two relations: a step of `one`, then a step of `other`.
fn compose(one: &Relation, other: &Relation) -> Relation {
    let row = |row: &TxnSet| set_bits(*row).fold(0, |all, middle| all | other[middle]);
    one.iter().map(row).collect()
}

/// Returns the transitive closure, by Warshall's algorithm.
fn closure(mut relation: Relation) -> Relation {
    for middle in 0..relation.len() {
        let on = relation[middle];
        for row in &mut relation {
            if *row >> middle & 1 == 1 {
                *row |= on;
            }
        }
    }
    relation
}

fn is_irreflexive(relation: &Relation) -> bool {
    let mut rows = (0..).zip(relation);
    rows.all(|(place, row)| row >> place & 1 == 0)
}

fn is_cyclic(relation: Relation) -> bool {
    !is_irreflexive(&closure(relation))
}

/// Returns the order of sessions or of real time among the transactions whose numbers are in
/// `txn_numbers`.
fn extra_order(all: &Transactions, txn_numbers: &[u32], keeps_to: ExtraOrder) -> Relation {
    let mut before = vec![0; txn_numbers.len()];
    for (row, &one) in before.iter_mut().zip(txn_numbers) {
        let first = &all.txns[one as usize];
        for (bit, &other) in txn_numbers.iter().enumerate() {
            let second = &all.txns[other as usize];
            let is_by_session = first.process == second.process && one < other;
            let is_by_time = super::commit_event(first).is_some_and(|at| at < second.invoked);
            let is_before = match keeps_to {
                ExtraOrder::Nothing => false,
                ExtraOrder::Sessions => is_by_session,
                ExtraOrder::Time => is_by_session || is_by_time,
            };
            *row |= TxnSet::from(is_before) << bit;
        }
    }
    before
}

/// A read of a key.
struct SmallRead {
    /// The position of the read among all *micro-operations*: the reads and writes of all
    /// transactions.
    place: u32,
    txn: usize,
    key: usize,
    /// The possible writers of the value that was read; `None` for the initial value.
    writers: Vec<Option<usize>>,
}

/// A partial order of each key's writers (`later`), and the writer that was chosen for each read so
/// far (`read_from`).
#[derive(Clone)]
struct VersionOrder {
    later: Vec<Relation>,
    /// By read: `None` until a writer is chosen, and `Some(None)` for the initial value.
    read_from: Vec<Option<Option<usize>>>,
}

/// A few transactions, and the level to check.
pub(super) struct SmallHistory {
    level: Level,
    /// For each transaction here, its number in the whole history. Everything else in this file
    /// uses indices into this list.
    pub(super) txn_numbers: Vec<u32>,
    /// The order of sessions or of real time, as far as the level requires it.
    before: Relation,
    /// The writers of each key.
    writers: Vec<TxnSet>,
    reads: Vec<SmallRead>,
    /// The known order of each key's writers.
    later: Vec<Relation>,
}

impl SmallHistory {
    /// Collects the transactions that took effect. Returns `None` if there are too many.
    pub(super) fn new(versions: &VersionIndex<'_>, level: Level) -> Option<SmallHistory> {
        let all = versions.all;
        let numbers = (0..all.txns.len() as u32).filter(|&txn| versions.took_effect[txn as usize]);
        let txn_numbers: Vec<u32> = numbers.take(TRANSACTIONS_MAX + 1).collect();
        if txn_numbers.len() > TRANSACTIONS_MAX {
            return None;
        }

        let mut small = SmallHistory {
            level,
            before: extra_order(all, &txn_numbers, level.keeps_to),
            txn_numbers,
            writers: Vec::new(),
            reads: Vec::new(),
            later: Vec::new(),
        };
        for key in 0..all.keys.len() as u32 {
            small.add_writers(versions, key);
            small.add_reads(versions, key);
        }
        // `dependencies` needs the reads of each transaction together, in their order.
        small.reads.sort_unstable_by_key(|read| read.place);
        Some(small)
    }

    /// Returns the position of a transaction in `txn_numbers`, if it took effect.
    fn index_of(&self, txn: u32) -> Option<usize> {
        self.txn_numbers.binary_search(&txn).ok()
    }

    /// Adds the writers of the next key, and their order as far as reads of a list show it.
    fn add_writers(&mut self, versions: &VersionIndex<'_>, key: u32) {
        let writes = versions.writes[versions.writes_of(key)].iter();
        let last = writes.filter(|write| write.is_final);
        let last = last.filter_map(|write| Some((self.index_of(write.txn)?, write.position)));
        let last: Vec<(usize, u32)> = last.collect();
        self.writers
            .push(last.iter().fold(0, |all, (txn, _)| all | 1 << txn));

        let mut known = vec![0; self.txn_numbers.len()];
        if versions.all.is_list(key) {
            for &(one, position) in &last {
                let after = last.iter().filter(|(_, other)| position < *other);
                known[one] = after.fold(0, |all, (other, _)| all | 1 << other);
            }
        }
        self.later.push(known);
    }

    fn add_reads(&mut self, versions: &VersionIndex<'_>, key: u32) {
        let reads = versions.reads[versions.reads_of(key)].iter();
        // A read is *sound* if its version is known, and is one that it could have returned. The
        // others are anomalies by themselves, or are ambiguous and added below.
        for read in reads.filter(|read| read.is_sound) {
            let writer = match read.version {
                INITIAL => None,
                write => self.index_of(versions.writes[write as usize].txn),
            };
            self.add_read(versions.all, read.place, vec![writer]);
        }

        // An ambiguous read has several possible writers.
        for read in versions.ambiguous(key) {
            let writer = |&write: &u32| self.index_of(versions.writes[write as usize].txn);
            let mut writers: Vec<_> = read.writes.iter().map(writer).collect();
            // The read may also have returned the initial value.
            if read.may_be_first {
                writers.push(None);
            }
            self.add_read(versions.all, read.place, writers);
        }
    }

    fn add_read(&mut self, all: &Transactions, place: u32, writers: Vec<Option<usize>>) {
        if let Some(txn) = self.index_of(all.txn_of(place)) {
            let key = all.micros[place as usize].key as usize;
            self.reads.push(SmallRead {
                place,
                txn,
                key,
                writers,
            });
        }
    }

    /// Decides whether some version order satisfies the level; `None` if a limit was reached.
    pub(super) fn holds(&self, may_run: &mut dyn FnMut() -> bool) -> Option<bool> {
        let order = VersionOrder {
            later: self.later.clone(),
            read_from: vec![None; self.reads.len()],
        };
        self.search(order, may_run)
    }

    /// Removes one transaction after another while the rest still has no order, and returns the
    /// rest.
    pub(super) fn blamed(mut self, may_run: &mut dyn FnMut() -> bool) -> Vec<u32> {
        let mut left: Vec<u32> = self.txn_numbers.clone();
        for txn in 0..self.txn_numbers.len() {
            // Remove the transaction, with its own reads and all reads that may have seen it.
            let (before, writers) = (self.before.clone(), self.writers.clone());
            self.before.iter_mut().for_each(|row| *row &= !(1 << txn));
            self.before[txn] = 0;
            self.writers.iter_mut().for_each(|all| *all &= !(1 << txn));
            let is_about = |read: &SmallRead| read.txn == txn || read.writers.contains(&Some(txn));
            let reads = std::mem::take(&mut self.reads);
            let (without, rest) = reads.into_iter().partition(is_about);
            self.reads = rest;

            if self.holds(may_run) == Some(false) {
                left.retain(|it| *it != self.txn_numbers[txn]);
                continue;
            }

            // The violation needs this transaction, so it is put back.
            let mut reads: Vec<SmallRead> = without;
            reads.append(&mut self.reads);
            reads.sort_unstable_by_key(|read| read.place);
            (self.before, self.writers, self.reads) = (before, writers, reads);
        }
        left
    }

    /// Decides whether a partial order can be completed; `None` if a limit was reached.
    fn search(&self, order: VersionOrder, may_run: &mut dyn FnMut() -> bool) -> Option<bool> {
        if !may_run() {
            return None;
        }
        let known = self.dependencies(&order);
        if self.is_broken(&known) {
            return Some(false);
        }

        // First choose a writer for every read.
        let is_open = |read: &usize| order.read_from[*read].is_none();
        if let Some(read) = (0..self.reads.len()).find(is_open) {
            for &writer in &self.reads[read].writers {
                let mut next = order.clone();
                next.read_from[read] = Some(writer);
                if self.search(next, may_run)? {
                    return Some(true);
                }
            }
            return Some(false);
        }

        // The obvious completion often works, and saves all branches.
        if !self.is_broken(&self.dependencies(&self.complete_order(&order, &known))) {
            return Some(true);
        }

        self.order_pairs(order, may_run)
    }

    /// Orders all pairs of writers that fit only one way round, and then branches on a pair that
    /// fits both ways.
    fn order_pairs(
        &self,
        mut order: VersionOrder,
        may_run: &mut dyn FnMut() -> bool,
    ) -> Option<bool> {
        let mut open = None;
        let mut changed = true;
        // Ordering one pair can force another, so repeat until nothing changes.
        while std::mem::take(&mut changed) {
            open = None;
            for (key, one, other) in self.writer_pairs() {
                if !order.is_open(key, one, other) {
                    continue;
                }
                if !may_run() {
                    return None;
                }

                let ways = [order.with(key, one, other), order.with(key, other, one)];
                let is_wrong = |way| self.is_broken(&self.dependencies(way));
                match ways.each_ref().map(is_wrong) {
                    [true, true] => return Some(false),
                    [false, false] => open = open.or(Some(ways)),
                    [is_wrong, _] => {
                        let [first, second] = ways;
                        order = if is_wrong { second } else { first };
                        changed = true;
                    }
                }
            }
        }

        let Some(ways) = open else {
            return Some(true);
        };
        for way in ways {
            if self.search(way, may_run)? {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Returns all pairs of writers of the same key, as `(key, one, other)`.
    fn writer_pairs(&self) -> impl Iterator<Item = (usize, usize, usize)> {
        let keys = self.writers.iter().copied().enumerate();
        keys.flat_map(|(key, all)| {
            set_bits(all).flat_map(move |one| {
                let others = set_bits(all & !(1 << one)).filter(move |other| one < *other);
                others.map(move |other| (key, one, other))
            })
        })
    }

    /// Completes an order so that it agrees with the known dependencies, if possible.
    fn complete_order(&self, order: &VersionOrder, known: &Dependencies) -> VersionOrder {
        let mut left: TxnSet = (0..self.txn_numbers.len()).fold(0, |all, txn| all | 1 << txn);
        let mut order = order.clone();
        let dependencies = union(&known.wr, &known.ww);
        // Sort topologically. Prefer a transaction that no remaining `rw` edge leads to either.
        while left != 0 {
            let is_first = |relation: &Relation, txn: usize| {
                set_bits(left).all(|before| relation[before] >> txn & 1 == 0)
            };
            let free = || set_bits(left).filter(|&txn| is_first(&dependencies, txn));
            let best = free().find(|&txn| is_first(&known.rw, txn));
            let next = best.or_else(|| free().next());
            let Some(next) = next else { break };
            left &= !(1 << next);
            order.later.iter_mut().for_each(|later| later[next] |= left);
        }
        order
    }

    /// Returns the relations that follow from a partial order.
    fn dependencies(&self, order: &VersionOrder) -> Dependencies {
        let none = vec![0; self.txn_numbers.len()];
        let mut known = Dependencies {
            ww: none.clone(),
            wr: self.before.clone(),
            rw: none,
            has_lost_update: false,
            misses_seen_writer: false,
        };
        for (later, writers) in order.later.iter().zip(&self.writers) {
            for txn in set_bits(*writers) {
                known.ww[txn] |= later[txn] & writers;
            }
        }

        // The transaction of the last read, and the writers that it has seen so far.
        let mut reader = None;
        let mut visible: TxnSet = 0;
        for (read, writer) in self.reads.iter().zip(&order.read_from) {
            let Some(writer) = *writer else { continue };
            let reader_bit: TxnSet = 1 << read.txn;
            let all = self.writers[read.key];
            let later = &order.later[read.key];
            // The read missed all other writers that come after its own writer.
            let missed = writer.map_or(all, |writer| later[writer] & all) & !reader_bit;
            known.rw[read.txn] |= missed;

            if reader.replace(read.txn) != Some(read.txn) {
                visible = 0;
            }
            // An earlier read of this transaction returned a write of a transaction that it misses
            // now.
            known.misses_seen_writer |= missed & visible != 0;
            if let Some(writer) = writer {
                known.wr[writer] |= reader_bit;
                visible |= 1 << writer;
            }

            // An update is lost if the reader writes the key too, after a write that it missed.
            let reader_writes_key = all & reader_bit != 0;
            let precedes_reader = |writer: usize| later[writer] & reader_bit != 0;
            known.has_lost_update |= reader_writes_key && set_bits(missed).any(precedes_reader);
        }
        known
    }

    /// Returns true if the level forbids these relations.
    fn is_broken(&self, known: &Dependencies) -> bool {
        use Guarantee::*;
        let Dependencies { ww, wr, rw, .. } = known;
        if self.level.guarantee == ReadUncommitted {
            return is_cyclic(union(ww, &self.before));
        }

        let dependencies = union(wr, ww);
        let reaches = closure(dependencies.clone());
        let then_maybe_rw = |one: &Relation| union(one, &compose(one, rw));
        // Every other level forbids a cycle of `ww` and `wr` edges (G1c), and most forbid more.
        !is_irreflexive(&reaches)
            || match self.level.guarantee {
                ReadUncommitted | ReadCommitted => false,
                MonotonicAtomicView => known.misses_seen_writer,
                // A reader misses a write of a transaction that it read from.
                ReadAtomic => !is_irreflexive(&compose(wr, rw)),
                // The same, for a transaction that it depends on through a chain of reads.
                Causal => !is_irreflexive(&compose(&closure(wr.clone()), rw)),
                CursorStability => known.has_lost_update,
                // A cycle with a single `rw` edge.
                ParallelSnapshotIsolation => !is_irreflexive(&compose(&reaches, rw)),
                // A cycle in which each `rw` edge follows a `wr` edge.
                Prefix => is_cyclic(union(&then_maybe_rw(wr), ww)),
                // A cycle without two `rw` edges in a row.
                SnapshotIsolation => is_cyclic(then_maybe_rw(&dependencies)),
                UpdateSerializable => self.breaks_update_serializability(&dependencies, rw),
                // Any cycle. These two differ only in predicate reads, which the histories do not
                // have.
                RepeatableRead | Serializable => is_cyclic(union(&dependencies, rw)),
            }
    }

    /// Returns true if a cycle has at most one `rw` edge of a transaction that only reads. This
    /// level requires a serial order of the updates, and each read-only transaction must fit into
    /// some such order. Two read-only transactions need not agree on it.
    fn breaks_update_serializability(&self, dependencies: &Relation, rw: &Relation) -> bool {
        let writers = self.writers.iter().fold(0, |all, writers| all | writers);
        let rw_of = |txns: TxnSet| -> Relation {
            let row = |(txn, row): (usize, &TxnSet)| if txns >> txn & 1 == 1 { *row } else { 0 };
            rw.iter().enumerate().map(row).collect()
        };
        let updates = closure(union(dependencies, &rw_of(writers)));
        !is_irreflexive(&updates) || !is_irreflexive(&compose(&rw_of(!writers), &updates))
    }
}

/// The relations that follow from a version order.
struct Dependencies {
    ww: Relation,
    /// The write-read edges, and also those of sessions or of real time. Every level above read
    /// uncommitted treats them alike.
    wr: Relation,
    rw: Relation,
    /// True if a key was written between another transaction's read of it and its write.
    has_lost_update: bool,
    /// True if a transaction misses a write of another that it has already seen.
    misses_seen_writer: bool,
}

impl VersionOrder {
    /// Returns true if the order of two writers of `key` is still undecided.
    fn is_open(&self, key: usize, one: usize, other: usize) -> bool {
        let later = &self.later[key];
        (later[one] >> other | later[other] >> one) & 1 == 0
    }

    /// Returns a copy of this order in which `one` also writes the key before `other`.
    fn with(&self, key: usize, one: usize, other: usize) -> VersionOrder {
        let mut order = self.clone();
        let later = &mut order.later[key];
        let after = later[other] | 1 << other;
        // Keep the order transitive: the predecessors of `one` also precede `other` and its
        // successors.
        for (txn, row) in later.iter_mut().enumerate() {
            if txn == one || *row >> one & 1 == 1 {
                *row |= after;
            }
        }
        order
    }
}
