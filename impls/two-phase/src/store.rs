//! The data of a shard, and the operations on it.
//!
//! Operations read the current data of the shard. Their writes are kept separately until the
//! transaction commits, and only later operations of the same transaction see them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Reason;

pub use tribunal_machine::object::Key;

/// The value of a key. A key that was never written has none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Value {
    /// A number.
    Number(i64),
    /// A list of numbers, in the order in which they were appended.
    List(Vec<i64>),
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Operation {
    /// Return the value of a key.
    Read {
        /// The key.
        key: Key,
    },
    /// Set the value of a key to a number.
    Write {
        /// The key.
        key: Key,
        /// The new value.
        value: i64,
    },
    /// Append to the list of a key. A missing value counts as an empty list.
    Append {
        /// The key.
        key: Key,
        /// The number to append.
        value: i64,
    },
    /// Add to the number of a key. A missing value counts as 0.
    Add {
        /// The key.
        key: Key,
        /// The number to add, which may be negative.
        amount: i64,
        /// The lower limit of the sum. The transaction is aborted if the sum would be lower.
        at_least: Option<i64>,
    },
}

impl Operation {
    /// The key that the operation reads or writes.
    pub fn key(&self) -> Key {
        match self {
            Operation::Read { key }
            | Operation::Write { key, .. }
            | Operation::Append { key, .. }
            | Operation::Add { key, .. } => *key,
        }
    }

    /// Returns whether the operation changes nothing.
    pub fn is_read(&self) -> bool {
        matches!(self, Operation::Read { .. })
    }
}

/// The result of an operation in a committed transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum OpResult {
    /// The operation was not a read.
    Done,
    /// The value of the key.
    Value(Option<Value>),
}

/// The values that a transaction writes when it commits.
pub type Writes = BTreeMap<Key, Value>;

/// The keys of one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Store(BTreeMap<Key, Value>);

impl Store {
    /// The value of a key.
    pub fn get(&self, key: Key) -> Option<&Value> {
        self.0.get(&key)
    }

    /// All keys with their values, in order.
    pub fn values(&self) -> impl Iterator<Item = (Key, &Value)> {
        self.0.iter().map(|(key, value)| (*key, value))
    }

    pub(super) fn put(&mut self, writes: &Writes) {
        for (key, value) in writes {
            self.0.insert(*key, value.clone());
        }
    }

    /// See [`run`].
    pub(super) fn run(&self, operations: &[Operation]) -> Result<(Vec<OpResult>, Writes), Reason> {
        run(operations, |key| self.get(key))
    }
}

/// Returns the results and the writes of `operations`, where `holds` gives the current value of a
/// key. Each operation sees the earlier writes.
///
/// # Errors
///
/// The reason why one of the operations is refused.
pub fn run<'a>(
    operations: &[Operation],
    holds: impl Fn(Key) -> Option<&'a Value>,
) -> Result<(Vec<OpResult>, Writes), Reason> {
    let mut writes = Writes::new();
    let mut seen = Vec::new();
    for operation in operations {
        let key = operation.key();
        let current = writes.get(&key).or_else(|| holds(key));
        match new_value(operation, current)? {
            None => seen.push(OpResult::Value(current.cloned())),
            Some(value) => {
                seen.push(OpResult::Done);
                writes.insert(key, value);
            }
        }
    }
    Ok((seen, writes))
}

/// The new value of an operation's key, given the old one; `None` for a read.
fn new_value(operation: &Operation, current: Option<&Value>) -> Result<Option<Value>, Reason> {
    Ok(Some(match (operation, current) {
        (Operation::Read { .. }, _) => return Ok(None),
        (Operation::Write { .. }, Some(Value::List(_)))
        | (Operation::Append { .. }, Some(Value::Number(_)))
        | (Operation::Add { .. }, Some(Value::List(_))) => return Err(Reason::Mismatch),
        (Operation::Write { value, .. }, _) => Value::Number(*value),
        (Operation::Append { value, .. }, None) => Value::List(vec![*value]),
        (Operation::Append { value, .. }, Some(Value::List(list))) => {
            Value::List(list.iter().chain([value]).copied().collect())
        }
        (Operation::Add { amount, .. }, None) => Value::Number(checked_sum(operation, 0, *amount)?),
        (Operation::Add { amount, .. }, Some(Value::Number(number))) => {
            Value::Number(checked_sum(operation, *number, *amount)?)
        }
    }))
}

fn checked_sum(operation: &Operation, number: i64, amount: i64) -> Result<i64, Reason> {
    let sum = number.checked_add(amount).ok_or(Reason::Overflow)?;
    match operation {
        Operation::Add {
            at_least: Some(least),
            ..
        } if sum < *least => Err(Reason::TooLow),
        _ => Ok(sum),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(values: &[(Key, Value)]) -> Store {
        Store(values.iter().cloned().collect())
    }

    fn append(key: Key, value: i64) -> Operation {
        Operation::Append { key, value }
    }

    fn add(key: Key, amount: i64, at_least: Option<i64>) -> Operation {
        Operation::Add {
            key,
            amount,
            at_least,
        }
    }

    #[test]
    fn operations_see_what_those_before_them_did_and_the_store_does_not_change() {
        let store = store(&[(1, Value::List(vec![5]))]);
        let read = |key| Operation::Read { key };
        let write = Operation::Write { key: 2, value: 3 };
        let operations = [
            read(2),
            append(1, 6),
            read(1),
            write,
            add(2, -4, Some(-1)),
            read(2),
        ];
        let list = Value::List(vec![5, 6]);
        let seen = vec![
            OpResult::Value(None),
            OpResult::Done,
            OpResult::Value(Some(list.clone())),
            OpResult::Done,
            OpResult::Done,
            OpResult::Value(Some(Value::Number(-1))),
        ];
        let writes = Writes::from([(1, list), (2, Value::Number(-1))]);
        assert_eq!(store.run(&operations), Ok((seen, writes)));
        assert_eq!(store.get(1), Some(&Value::List(vec![5])));
    }

    #[test]
    fn an_operation_is_refused_if_its_key_holds_another_type() {
        let store = store(&[(1, Value::List(vec![])), (2, Value::Number(i64::MAX))]);
        let write = |key| Operation::Write { key, value: 1 };
        for (operation, reason) in [
            (write(1), Reason::Mismatch),
            (append(2, 1), Reason::Mismatch),
            (add(1, 1, None), Reason::Mismatch),
            (add(2, 1, None), Reason::Overflow),
            (add(3, -1, Some(0)), Reason::TooLow),
        ] {
            assert_eq!(store.run(&[operation]), Err(reason));
        }
        assert!(store.run(&[add(3, 0, Some(0)), write(3), write(2)]).is_ok());
    }
}
