//! An order of transactions that proves an isolation level, and a replay of it that shares no code
//! with the search.
//!
//! For example, the transaction at index 0 writes x=1, and the one at index 1 reads x=nil. The
//! order `[1, 0]` proves serializability. The replay of `[0, 1]` fails, because the read would
//! return 1.
//!
//! An order can prove three guarantees. Under serializability, a transaction is one step. Under
//! snapshot isolation, it is two: it takes a snapshot, and later commits. *Prefix consistency* is
//! like snapshot isolation, but allows lost updates, so overlapping transactions may write the same
//! key. A level may also require the order to follow each client's session, or both sessions and
//! real time (`keeps_to`).
//!
//! `Analysis::certificate` finds an order, and `Certificate::check` replays one. `Replay` checks
//! the rules on the order of steps, and `ReplayStore` executes the reads and writes. A *step* is a
//! position in the order. A certificate names a transaction by the index of its invocation in the
//! history. The replay uses its *number*, which is its position in the list of all transactions.

use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};
use tribunal_histories::Nil;
use tribunal_histories::transactions::atoms::Atom;
use tribunal_histories::transactions::{MicroEffect, ReadResult, Transactions, TxnOutcome};

use super::level::{ExtraOrder, Guarantee, Level};
use super::{Analysis, OrderResult, order};
use crate::Limits;
use crate::linearizability::budget::Budget;

/// A proof that an isolation level holds: an order of the transactions that explains every read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The level that the order proves, and with it all weaker ones.
    pub level: Level,
    /// The transactions, as the indices of their invocations. At levels with snapshots, each
    /// appears twice: when it takes its snapshot, and when it commits.
    pub order: Vec<u64>,
}

impl Analysis<'_> {
    /// Searches within limits for an order that proves a level. If an order cannot express that
    /// level, the certificate is for the next stronger one that it can express.
    pub fn certificate(&self, level: Level, limits: &Limits) -> Option<Certificate> {
        use Guarantee::*;
        let guarantee = match level.guarantee {
            RepeatableRead | UpdateSerializable | Serializable => Serializable,
            Prefix => Prefix,
            _ => SnapshotIsolation,
        };
        let level = Level { guarantee, ..level };
        // There is no proof if an anomaly or a cycle may violate the level.
        let versions = self.versions_for(level)?;
        let OrderResult::Order(order) = order::find(versions, level, &Budget::new(limits)) else {
            return None;
        };

        // With snapshots, each transaction is two vertices of the order.
        let vertices_per_txn = 1 + u32::from(level.guarantee.has_snapshots());
        let txns = order.iter().map(|&vertex| vertex / vertices_per_txn);
        // Leave out the aborted transactions, and those of unknown outcome that no other one read.
        let took_effect = txns.filter(|&txn| versions.took_effect[txn as usize]);
        let order = took_effect.map(|txn| versions.all.txns[txn as usize].invoked);
        let order = order.collect();
        Some(Certificate { level, order })
    }
}

/// The database of a replay, which keeps every version of every key.
struct ReplayStore<'a> {
    all: &'a Transactions,
    nil: Nil,
    /// True if transactions that overlap may write the same key.
    may_overlap: bool,
    /// By key, the written or appended values, as `(step of the commit, value)`.
    versions_by_key: Vec<Vec<(usize, Atom)>>,
}

impl Certificate {
    /// Verifies the certificate by replaying all transactions in its order. `nil` says whether a
    /// read of nil found the initial value, or an unknown one.
    ///
    /// # Errors
    ///
    /// A description of the first difference between the replay and the history.
    pub fn check(&self, all: &Transactions, nil: Nil) -> Result<(), String> {
        let numbers = all.txns.iter().map(|txn| txn.invoked).zip(0..);
        let numbers: FxHashMap<u64, usize> = numbers.collect();

        let mut replay = Replay::new(all, nil, self.level);
        for (step_number, invocation) in self.order.iter().enumerate() {
            let result = match numbers.get(invocation) {
                Some(&number) => replay.step(number, step_number),
                // The certificate names an event that is not the invocation of a transaction.
                None => Err("there is none that began there".to_owned()),
            };
            result.map_err(|why| format!("transaction {invocation}, step {step_number}: {why}"))?;
        }

        // The order must contain every committed transaction.
        let mut txns = all.txns.iter().zip(replay.has_ended);
        match txns.find(|(txn, has_ended)| txn.fate == TxnOutcome::Committed && !has_ended) {
            Some((txn, _)) => Err(format!("transaction {} is missing", txn.invoked)),
            None => Ok(()),
        }
    }
}

/// The progress of a replay.
struct Replay<'a> {
    store: ReplayStore<'a>,
    level: Level,
    /// By transaction, the step at which it began.
    begun: Vec<Option<usize>>,
    has_ended: Vec<bool>,
    /// By client, the transaction that began last.
    latest_of_client: Vec<Option<usize>>,
    /// The latest invocation among the transactions that have begun.
    latest_invocation: u64,
}

impl<'a> Replay<'a> {
    fn new(all: &'a Transactions, nil: Nil, level: Level) -> Self {
        Replay {
            store: ReplayStore {
                all,
                nil,
                may_overlap: level.guarantee == Guarantee::Prefix,
                versions_by_key: vec![Vec::new(); all.keys.len()],
            },
            level,
            begun: vec![None; all.txns.len()],
            has_ended: vec![false; all.txns.len()],
            latest_of_client: vec![None; all.clients.len()],
            latest_invocation: 0,
        }
    }

    /// Begins or commits a transaction. At a level without snapshots, one step does both.
    fn step(&mut self, number: usize, step_number: usize) -> Result<(), String> {
        if let Some(snapshot_step) = self.begun[number] {
            return self.commit(number, snapshot_step, step_number);
        }
        self.begin(number, step_number)?;
        if !self.level.guarantee.has_snapshots() {
            self.commit(number, step_number, step_number)?;
        }
        Ok(())
    }

    fn begin(&mut self, number: usize, step_number: usize) -> Result<(), String> {
        let txn = &self.store.all.txns[number];
        self.begun[number] = Some(step_number);
        self.latest_invocation = self.latest_invocation.max(txn.invoked);

        let previous = self.latest_of_client[txn.process as usize].replace(number);
        // Transactions are numbered in order of invocation. So the client's previous transaction in
        // this order must have a lower number, and must have committed.
        let follows_session =
            previous.is_none_or(|previous| previous < number && self.has_ended[previous]);
        let must_follow_session = self.level.keeps_to >= ExtraOrder::Sessions;
        if must_follow_session && !follows_session {
            return Err("it comes before what its client did before".to_owned());
        }
        Ok(())
    }

    fn commit(
        &mut self,
        number: usize,
        snapshot_step: usize,
        step_number: usize,
    ) -> Result<(), String> {
        let txn = &self.store.all.txns[number];
        if std::mem::replace(&mut self.has_ended[number], true) {
            return Err("it has taken effect before".to_owned());
        }
        // Real time requires this commit to come before every transaction that was invoked after it
        // had completed. The commit is late if the order has begun such a transaction already.
        let is_late = super::commit_event(txn).is_some_and(|at| at < self.latest_invocation);
        if self.level.keeps_to == ExtraOrder::Time && is_late {
            return Err("it had completed before another began that comes first".to_owned());
        }
        if txn.fate == TxnOutcome::Aborted {
            return Err("it was aborted".to_owned());
        }
        self.store.apply(number as u32, snapshot_step, step_number)
    }
}

impl ReplayStore<'_> {
    /// Runs a transaction that reads the snapshot of step `snapshot_step`, and writes at step
    /// `step_number`.
    fn apply(&mut self, txn: u32, snapshot_step: usize, step_number: usize) -> Result<(), String> {
        let all = self.all;
        let mut own_writes: Vec<(u32, Atom)> = Vec::new();
        // A *micro-operation* is one read or write of the transaction.
        for micro in all.micros_of(txn) {
            let key = all.micros[micro as usize].key;
            let versions = &self.versions_by_key[key as usize];
            // The number of versions in the snapshot.
            let visible = versions.partition_point(|&(step, _)| step <= snapshot_step);
            let seen = match all.does(micro) {
                // First committer wins: another transaction wrote the key after this snapshot.
                MicroEffect::Writes(_) if visible < versions.len() && !self.may_overlap => {
                    return Err(format!("{} was written meanwhile", all.name(key)));
                }
                MicroEffect::Writes(value) => {
                    own_writes.push((key, value));
                    continue;
                }
                MicroEffect::Reads(seen) => seen,
            };

            // A read sees the snapshot, followed by the writes of its own transaction.
            let own_values = own_writes
                .iter()
                .filter(|(it, _)| *it == key)
                .map(|&(_, value)| value);
            let mut visible_values = versions[..visible]
                .iter()
                .map(|&(_, value)| value)
                .chain(own_values);
            let is_right = match seen {
                ReadResult::Unknown => true,
                ReadResult::Nothing if self.nil == Nil::Unknown => true,
                ReadResult::List(list) => visible_values.eq(list.iter().copied()),
                ReadResult::Nothing if all.is_list(key) => visible_values.next().is_none(),
                ReadResult::Nothing => visible_values.last().unwrap_or(all.initial) == all.initial,
                ReadResult::Value(value) => visible_values.last().unwrap_or(all.initial) == value,
            };
            if !is_right {
                return Err(format!("{} finds something else", all.shown(micro)));
            }
        }

        for (key, value) in own_writes {
            self.versions_by_key[key as usize].push((step_number, value));
        }
        Ok(())
    }
}
