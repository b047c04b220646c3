//! The sequential specification of a key-value store with snapshot isolation. A protocol names
//! `Transactions` as its `Object`, and the responses to its clients are then checked against it.
//!
//! The types of transactions, and their JSON on the wire, are borrowed from the built-in system
//! `two-phase`.

use std::collections::BTreeMap;

use tribunal_histories::Value as HistoryValue;
pub use tribunal_machine::object::Key;
use tribunal_runtime::client::TXN;
use tribunal_runtime::service::{Body, Service};
pub use tribunal_two_phase::{Committed, OpResult, Operation, Transaction, Value, Writes, run};

use tribunal_two_phase::TwoPhase;

use crate::{EncodedCall, Object, codec};

/// Numbers and lists under keys, with transactions under snapshot isolation. Each transaction sees
/// the data committed at one moment, and two concurrent transactions cannot both write the same key
/// (Berenson et al., "A Critique of ANSI SQL Isolation Levels", 1995, §4.2). That moment can be in
/// the past, as in Elnikety et al., 2005.
#[derive(Clone, Copy, Debug)]
pub enum Transactions {}

/// All committed versions of each key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Versions {
    /// The number of committed transactions that wrote something. A moment is a value of this
    /// count.
    commits: usize,
    /// Each key's values, oldest first, with the number of the commit that wrote them.
    keys: BTreeMap<Key, Vec<(usize, Value)>>,
}

impl Versions {
    fn value_at(&self, key: Key, moment: usize) -> Option<&Value> {
        let versions = self.keys.get(&key)?.iter();
        let before = versions.rev().find(|(commit, _)| *commit <= moment);
        before.map(|(_, value)| value)
    }

    /// Returns the results and writes of a transaction that began at `moment`. Returns `None` if an
    /// operation does not fit the type of its key's value, or an addition overflows or ends below
    /// its limit.
    fn run(&self, operations: &[Operation], moment: usize) -> Option<(Vec<OpResult>, Writes)> {
        let mut writes = Writes::new();
        let mut results = Vec::new();
        for operation in operations {
            let key = operation.key();
            // A transaction sees its own writes first, and otherwise its snapshot.
            let current = writes.get(&key).or_else(|| self.value_at(key, moment));
            let new_value = match (operation, current) {
                (Operation::Read { .. }, current) => {
                    results.push(OpResult::Value(current.cloned()));
                    continue;
                }
                (Operation::Write { value, .. }, _) => Value::Number(*value),
                (Operation::Append { value, .. }, None) => Value::List(vec![*value]),
                (Operation::Append { value, .. }, Some(Value::List(list))) => {
                    Value::List(list.iter().chain([value]).copied().collect())
                }
                (
                    Operation::Add {
                        amount, at_least, ..
                    },
                    current,
                ) => {
                    let number = match current {
                        None => 0,
                        Some(Value::Number(number)) => *number,
                        Some(Value::List(_)) => return None,
                    };
                    let sum = number.checked_add(*amount)?;
                    if at_least.is_some_and(|least| sum < least) {
                        return None;
                    }
                    Value::Number(sum)
                }
                (Operation::Append { .. }, Some(Value::Number(_))) => return None,
            };
            results.push(OpResult::Done);
            writes.insert(key, new_value);
        }
        Some((results, writes))
    }

    fn commit(&mut self, writes: Writes) {
        self.commits += usize::from(!writes.is_empty());
        for (key, value) in writes {
            let versions = self.keys.entry(key).or_default();
            versions.push((self.commits, value));
        }
    }
}

/// The index of the first sample transaction ([`Object::change`]) that does arithmetic instead of
/// appending to lists. A protocol's predefined searches can begin there.
pub const NUMBERS: u8 = 3;

/// The key on which those transactions do arithmetic.
const NUMBER_KEY: Key = 4;

fn read(key: Key) -> Operation {
    Operation::Read { key }
}

impl Object for Transactions {
    type State = Versions;
    type Call = Transaction;
    type Return = Committed;

    /// Executes the transaction on the latest snapshot.
    fn perform(state: &mut Versions, Transaction(operations): &Transaction) -> Committed {
        // A transaction that cannot run writes nothing, and has no results.
        let (results, writes) = state.run(operations, state.commits).unwrap_or_default();
        state.commit(writes);
        Committed(results)
    }

    /// Returns whether the transaction can commit now with the results `returned`, and commits it
    /// if so. `None` means that the client got no response, so any results will do.
    ///
    /// The transaction may have read from any snapshot after the last write to a key that it
    /// writes.
    fn allows(
        state: &mut Versions,
        Transaction(operations): &Transaction,
        returned: Option<&Committed>,
    ) -> bool {
        let writes_if_begun_at = |moment| {
            let (results, writes) = state.run(operations, moment)?;
            // The first committer wins: none of the written keys may have changed since the
            // snapshot.
            let has_no_conflict = writes.keys().all(|key| {
                let last = state.keys.get(key).and_then(|versions| versions.last());
                last.is_none_or(|(commit, _)| *commit <= moment)
            });
            let has_same_results =
                returned.is_none_or(|Committed(responded)| *responded == results);
            (has_no_conflict && has_same_results).then_some(writes)
        };
        // Try the latest snapshot first.
        let found = (0..=state.commits).rev().find_map(writes_if_begun_at);
        found.map(|writes| state.commit(writes)).is_some()
    }

    /// Returns the sample transaction with this index, for searches. Three on lists and three on a
    /// number take turns.
    ///
    /// The first writes two keys, and the third reads both: it may see all of the first or nothing.
    /// The first two write the same key, so one of them is aborted if they overlap. The second and
    /// the third may each miss the write of the other.
    ///
    /// The fourth adds 1 to the number. The fifth subtracts 1 unless the result would be negative,
    /// and reads the number. The sixth reads the number, and overwrites it.
    fn change(index: u64) -> Transaction {
        let value = index as i64 + 1;
        let append = |key| Operation::Append { key, value };
        let write = |key| Operation::Write { key, value };
        let add = |amount, at_least| Operation::Add {
            key: NUMBER_KEY,
            amount,
            at_least,
        };
        Transaction(match index % 6 {
            0 => vec![read(1), append(1), append(2)],
            1 => vec![read(1), read(3), append(1)],
            2 => vec![read(1), read(2), append(3)],
            3 => vec![add(1, None)],
            4 => vec![add(-1, Some(0)), read(NUMBER_KEY)],
            _ => vec![read(NUMBER_KEY), write(NUMBER_KEY)],
        })
    }

    fn read() -> Option<Transaction> {
        Some(Transaction(vec![read(1), read(2)]))
    }

    const PROMISE: (&'static str, &'static str) = (
        "Snapshot Isolation",
        "each transaction reads from one snapshot, and commits only if no other transaction has \
         written the same keys since",
    );
    const HAS_TRANSACTIONS: bool = true;

    /// Encodes a call for a history, as a list of operations such as `["r", 1, null]`.
    fn say(Transaction(operations): &Transaction) -> EncodedCall {
        let to_list = |(f, key, value): (&str, Key, Option<i64>)| {
            HistoryValue::List(vec![f.into(), HistoryValue::Int(key as i64), value.into()])
        };
        let triples = operations.iter().map(|operation| match *operation {
            Operation::Read { key } => ("r", key, None),
            Operation::Write { key, value } => ("w", key, Some(value)),
            Operation::Append { key, value } => ("append", key, Some(value)),
            Operation::Add { key, amount, .. } => ("add", key, Some(amount)),
        });
        EncodedCall {
            f: TXN.to_owned(),
            key: HistoryValue::Null,
            value: HistoryValue::List(triples.map(to_list).collect()),
        }
    }

    /// Decodes a call from a history or a client, with the parser of `two-phase`.
    fn said(encoded: &EncodedCall) -> Result<Transaction, String> {
        let body = Body::from_iter([(TXN.to_owned(), codec::to_json(&encoded.value))]);
        TwoPhase::request(&encoded.f, &body).map_err(|refusal| refusal.text)
    }

    /// Encodes a response for a client, as `two-phase` does.
    fn tell(returned: &Committed) -> Body {
        TwoPhase::reply(TXN, returned.clone()).unwrap_or_default()
    }
}

#[doc(hidden)] // former names
pub use self::OpResult as Seen;
