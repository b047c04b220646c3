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
//!
//! `search` builds a `VersionOrder` by backtracking:
//!
//! 1. It gives up on a branch whose relations (`dependencies`) violate the level (`is_broken`).
//! 2. It chooses the writer of each read. There may be several if a value was written twice.
//! 3. It tries one obvious order of all remaining writes (`complete_order`).
//! 4. If that fails, it orders the writers of each key pair by pair (`order_pairs`).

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

/// The origin of a value that was read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Initial,
    Txn(usize),
}

/// A read of a key.
struct SmallRead {
    /// The position of the read among all *micro-operations*: the reads and writes of all
    /// transactions.
    place: u32,
    txn: usize,
    key: usize,
    /// The possible sources of the value that was read.
    sources: Vec<Source>,
}

/// The decisions of the search so far.
#[derive(Clone)]
struct VersionOrder {
    /// For each key, a partial order of its writers: `later[key][txn]` has those that write it
    /// after `txn`.
    later: Vec<Relation>,
    /// For each read, its source, once that is chosen.
    read_from: Vec<Option<Source>>,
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
    /// The order of each key's writers, as far as the history shows it. The search begins with
    /// this.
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
        // Only a transaction's last write to the key makes a version.
        let last_writes = writes.filter(|write| write.is_final);
        let positions: Vec<(usize, u32)> = last_writes
            .filter_map(|write| Some((self.index_of(write.txn)?, write.position)))
            .collect();
        let writers = positions.iter().fold(0, |set, (txn, _)| set | 1 << txn);
        self.writers.push(writers);

        // An append that no read returned has the highest position, so it follows all that were
        // read.
        let mut later = vec![0; self.txn_numbers.len()];
        if versions.all.is_list(key) {
            for &(txn, position) in &positions {
                let after = positions.iter().filter(|(_, other)| position < *other);
                later[txn] = after.fold(0, |set, (other, _)| set | 1 << other);
            }
        }
        self.later.push(later);
    }

    /// Returns the transaction of the write with this index in `versions.writes`.
    fn source_of(&self, versions: &VersionIndex<'_>, write: u32) -> Source {
        let txn = self.index_of(versions.writes[write as usize].txn);
        txn.map_or(Source::Initial, Source::Txn)
    }

    fn add_reads(&mut self, versions: &VersionIndex<'_>, key: u32) {
        let reads = versions.reads[versions.reads_of(key)].iter();
        // A read is *sound* if its version is known, and is one that it could have returned. The
        // others are anomalies by themselves, or are ambiguous and added below.
        for read in reads.filter(|read| read.is_sound) {
            let source = match read.version {
                INITIAL => Source::Initial,
                write => self.source_of(versions, write),
            };
            self.add_read(versions.all, read.place, vec![source]);
        }

        // An ambiguous read has several possible writers.
        for read in versions.ambiguous(key) {
            let source = |&write: &u32| self.source_of(versions, write);
            let mut sources: Vec<_> = read.writes.iter().map(source).collect();
            if read.may_be_first {
                sources.push(Source::Initial);
            }
            self.add_read(versions.all, read.place, sources);
        }
    }

    fn add_read(&mut self, all: &Transactions, place: u32, sources: Vec<Source>) {
        if let Some(txn) = self.index_of(all.txn_of(place)) {
            let key = all.micros[place as usize].key as usize;
            self.reads.push(SmallRead {
                place,
                txn,
                key,
                sources,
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

    /// Shrinks a history that violates the level to a counterexample, and returns the numbers of
    /// its transactions. Tries to remove each transaction, and keeps it only if the violation needs
    /// it.
    pub(super) fn blamed(mut self, may_run: &mut dyn FnMut() -> bool) -> Vec<u32> {
        let mut remaining: Vec<u32> = self.txn_numbers.clone();
        for txn in 0..self.txn_numbers.len() {
            // Remove the transaction, with its own reads and all reads that may have seen it.
            let (before, writers) = (self.before.clone(), self.writers.clone());
            self.before.iter_mut().for_each(|row| *row &= !(1 << txn));
            self.before[txn] = 0;
            self.writers.iter_mut().for_each(|set| *set &= !(1 << txn));
            let involves_txn =
                |read: &SmallRead| read.txn == txn || read.sources.contains(&Source::Txn(txn));
            let reads = std::mem::take(&mut self.reads);
            let (removed_reads, rest) = reads.into_iter().partition(involves_txn);
            self.reads = rest;

            if self.holds(may_run) == Some(false) {
                remaining.retain(|it| *it != self.txn_numbers[txn]);
                continue;
            }

            // The violation needs this transaction, so it is put back.
            let mut reads: Vec<SmallRead> = removed_reads;
            reads.append(&mut self.reads);
            reads.sort_unstable_by_key(|read| read.place);
            (self.before, self.writers, self.reads) = (before, writers, reads);
        }
        remaining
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

        // First choose a source for every read.
        let lacks_source = |read: &usize| order.read_from[*read].is_none();
        if let Some(read) = (0..self.reads.len()).find(lacks_source) {
            for &source in &self.reads[read].sources {
                let mut next = order.clone();
                next.read_from[read] = Some(source);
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
        // The two orders that result from the first pair that fits both ways.
        let mut branches = None;
        let mut changed = true;
        // Ordering one pair can force another, so repeat until nothing changes.
        while std::mem::take(&mut changed) {
            branches = None;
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
                    [false, false] => branches = branches.or(Some(ways)),
                    [is_first_wrong, _] => {
                        let [first, second] = ways;
                        order = if is_first_wrong { second } else { first };
                        changed = true;
                    }
                }
            }
        }

        let Some(ways) = branches else {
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
        keys.flat_map(|(key, writers)| {
            set_bits(writers).flat_map(move |one| {
                let others = set_bits(writers & !(1 << one)).filter(move |other| one < *other);
                others.map(move |other| (key, one, other))
            })
        })
    }

    /// Guesses the rest of an order: sorts all transactions by their known dependencies, and lets
    /// them write every key in that sequence. This also orders transactions that do not write the
    /// key, which `dependencies` ignores.
    fn complete_order(&self, order: &VersionOrder, known: &Dependencies) -> VersionOrder {
        let mut remaining: TxnSet = (0..self.txn_numbers.len()).fold(0, |all, txn| all | 1 << txn);
        let mut order = order.clone();
        let dependencies = union(&known.wr, &known.ww);
        // Sort topologically. Prefer a transaction that no remaining `rw` edge leads to either.
        while remaining != 0 {
            let is_first = |relation: &Relation, txn: usize| {
                set_bits(remaining).all(|before| relation[before] >> txn & 1 == 0)
            };
            let free = || set_bits(remaining).filter(|&txn| is_first(&dependencies, txn));
            let best = free().find(|&txn| is_first(&known.rw, txn));
            let next = best.or_else(|| free().next());
            let Some(next) = next else { break };
            remaining &= !(1 << next);
            order
                .later
                .iter_mut()
                .for_each(|later| later[next] |= remaining);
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
        for (read, source) in self.reads.iter().zip(&order.read_from) {
            let Some(source) = *source else { continue };
            let reader_bit: TxnSet = 1 << read.txn;
            let key_writers = self.writers[read.key];
            let later = &order.later[read.key];
            // The read missed all other writers that come after its source.
            let after_source = match source {
                Source::Initial => key_writers,
                Source::Txn(writer) => later[writer] & key_writers,
            };
            let missed = after_source & !reader_bit;
            known.rw[read.txn] |= missed;

            if reader.replace(read.txn) != Some(read.txn) {
                visible = 0;
            }
            // An earlier read of this transaction returned a write of a transaction that it misses
            // now.
            known.misses_seen_writer |= missed & visible != 0;
            if let Source::Txn(writer) = source {
                known.wr[writer] |= reader_bit;
                visible |= 1 << writer;
            }

            // An update is lost if the reader writes the key too, after a write that it missed.
            let reader_writes_key = key_writers & reader_bit != 0;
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
