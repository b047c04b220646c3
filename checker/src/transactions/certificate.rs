//! An order of transactions that proves an isolation level, and a replay of it that shares no code
//! with the search.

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
        let versions = self.versions_for(level)?;
        let OrderResult::Order(order) = order::find(versions, level, &Budget::new(limits)) else {
            return None;
        };
        let halves = 1 + u32::from(level.guarantee.has_snapshots());
        let txns = order.iter().map(|&vertex| vertex / halves);
        let took_effect = txns.filter(|&txn| versions.took_effect[txn as usize]);
        let order = took_effect.map(|txn| versions.all.txns[txn as usize].invoked);
        let order = order.collect();
        Some(Certificate { level, order })
    }
}

struct ReplayStore<'a> {
    all: &'a Transactions,
    nil: Nil,
    /// Whether transactions that overlap may write the same key.
    may_overlap: bool,
    /// By key, what was written or appended, and at which step.
    held: Vec<Vec<(usize, Atom)>>,
}

impl Certificate {
    /// Verifies the certificate by replaying all transactions in its order. `nil` is the meaning of
    /// a read of nil.
    ///
    /// # Errors
    ///
    /// A description of the first difference between the replay and the history.
    pub fn check(&self, all: &Transactions, nil: Nil) -> Result<(), String> {
        let numbers = all.txns.iter().map(|txn| txn.invoked).zip(0..);
        let numbers: FxHashMap<u64, usize> = numbers.collect();
        let mut store = ReplayStore {
            all,
            nil,
            may_overlap: self.level.guarantee == Guarantee::Prefix,
            held: vec![Vec::new(); all.keys.len()],
        };
        let mut begun = vec![None; all.txns.len()];
        let mut ended = vec![false; all.txns.len()];
        // By client, its last transaction; and when the last one began of all.
        let mut last: Vec<Option<usize>> = vec![None; all.clients.len()];
        let mut began_last = 0;
        for (now, index) in self.order.iter().enumerate() {
            let wrong = |why: &str| Err(format!("transaction {index}, step {now}: {why}"));
            let Some(&number) = numbers.get(index) else {
                return wrong("there is none that began there");
            };
            let txn = &all.txns[number];
            if begun[number].is_none() {
                begun[number] = Some(now);
                began_last = began_last.max(txn.invoked);
                let before = last[txn.process as usize].replace(number);
                let is_next = before.is_none_or(|before| before < number && ended[before]);
                if self.level.keeps_to >= ExtraOrder::Sessions && !is_next {
                    return wrong("it comes before what its client did before");
                }
                if self.level.guarantee.has_snapshots() {
                    continue;
                }
            }
            if std::mem::replace(&mut ended[number], true) {
                return wrong("it has taken effect before");
            }
            let is_late = super::commit_event(txn).is_some_and(|it| it < began_last);
            if self.level.keeps_to == ExtraOrder::Time && is_late {
                return wrong("it had completed before another began that comes first");
            }
            if txn.fate == TxnOutcome::Aborted {
                return wrong("it was aborted");
            }
            let since = begun[number].unwrap_or(now);
            if let Err(why) = store.apply(number as u32, since, now) {
                return wrong(&why);
            }
        }
        let mut txns = all.txns.iter().zip(ended);
        match txns.find(|(txn, ended)| txn.fate == TxnOutcome::Committed && !ended) {
            Some((txn, _)) => Err(format!("transaction {} is missing", txn.invoked)),
            None => Ok(()),
        }
    }
}

impl ReplayStore<'_> {
    /// Carries a transaction out that sees what was there at one step, and writes at another.
    fn apply(&mut self, txn: u32, since: usize, now: usize) -> Result<(), String> {
        let all = self.all;
        let mut own: Vec<(u32, Atom)> = Vec::new();
        for place in all.micros_of(txn) {
            let key = all.micros[place as usize].key;
            let held = &self.held[key as usize];
            let visible = held.partition_point(|&(step, _)| step <= since);
            let seen = match all.does(place) {
                MicroEffect::Writes(_) if visible < held.len() && !self.may_overlap => {
                    return Err(format!("{} was written meanwhile", all.name(key)));
                }
                MicroEffect::Writes(value) => {
                    own.push((key, value));
                    continue;
                }
                MicroEffect::Reads(seen) => seen,
            };
            let mine = own.iter().filter(|(it, _)| *it == key).map(|it| it.1);
            let mut there = held[..visible].iter().map(|it| it.1).chain(mine);
            let is_right = match seen {
                ReadResult::Unknown => true,
                ReadResult::Nothing if self.nil == Nil::Unknown => true,
                ReadResult::List(list) => there.eq(list.iter().copied()),
                ReadResult::Nothing if all.is_list(key) => there.next().is_none(),
                ReadResult::Nothing => there.last().unwrap_or(all.initial) == all.initial,
                ReadResult::Value(value) => there.last().unwrap_or(all.initial) == value,
            };
            if !is_right {
                return Err(format!("{} finds something else", all.shown(place)));
            }
        }
        for (key, value) in own {
            self.held[key as usize].push((now, value));
        }
        Ok(())
    }
}
