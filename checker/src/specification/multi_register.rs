//! Several registers, with transactions that each take effect at one moment.
//!
//! | operation | argument | answer |
//! |---|---|---|
//! | `txn` | a list of `["r", key, null]` and `["w", key, value]` | the same list, with the result of each read instead of its null |
//!
//! `read` and `write` are accepted for `r` and `w`. A transaction sees its own writes. A read that
//! returns null found the initial value.
//!
//! Every register begins with the header's initial value, or null. If that value is a map, it has
//! the values of single registers, and all others begin with null. States are shown as a map of the
//! registers that differ from the initial value, or as a list of pairs if keys are not strings.
//!
//! This is Knossos' `multi-register`, and checks strict serializability. If there is no order,
//! [`crate::transactions`] can name the anomaly, and is much faster on long histories with distinct
//! values. Transactions that each use a single register are checked register by register. The
//! checker then asks `part` for each transaction's register, and `of_part` for the specification of
//! that register.

use std::collections::BTreeMap;

use tribunal_histories::{Value, objects};

use super::parse::{Parsed, unknown_op};
use super::{Effect, RawCall, Recorded, Specification};
use crate::heap_size;

/// The specification of several registers; the [module](self) lists its operations.
#[derive(Clone, Debug)]
pub struct MultiRegister {
    /// The initial values of some registers.
    initial: Registers,
    /// The initial value of all other registers.
    default_value: Value,
    /// True if this comes from `of_part`, so that all transactions use the same single register.
    is_single: bool,
}

/// The state of all registers: those that differ from `default_value`, with their values.
pub type Registers = BTreeMap<Value, Value>;

/// A transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Transaction(Vec<TxnStep>);

/// One read or write of a transaction, which Jepsen calls a *micro-operation*.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TxnStep {
    /// Reads this register.
    Read(Value),
    /// Writes a value to this register.
    Write(Value, Value),
}

/// The results of a transaction's reads, in order, if they are known.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReadResults(Vec<Option<Value>>);

impl MultiRegister {
    /// Returns `value`, or the register's initial value if `value` is null.
    fn or_initial(&self, key: &Value, value: &Value) -> Value {
        match value {
            Value::Null => self.initial.get(key).unwrap_or(&self.default_value).clone(),
            _ => value.clone(),
        }
    }

    /// Parses a micro-operation, and returns it with its recorded value.
    fn parse_micro<'a>(&self, micro: &'a Value) -> Result<(TxnStep, &'a Value), String> {
        let refused = || format!("{EXPECTED}, found {micro}");
        let Ok([Value::Text(f), key, value]) = as_list(micro) else {
            return Err(refused());
        };
        let step = match f.as_str() {
            "r" | "read" => TxnStep::Read(key.clone()),
            "w" | "write" => TxnStep::Write(key.clone(), self.or_initial(key, value)),
            _ => return Err(refused()),
        };
        Ok((step, value))
    }

    /// Parses the results of a transaction's reads. Null is the initial value if `is_null_known` is
    /// true, and otherwise unknown.
    fn parse_reads(
        &self,
        call: &Transaction,
        value: &Value,
        is_null_known: bool,
    ) -> Parsed<ReadResults> {
        let answer = as_list(value)?;
        if answer.len() != call.0.len() {
            let count = call.0.len();
            return Err(format!("a completion with {count} micro-operations"));
        }
        let mut found = Vec::new();
        for (micro, answer) in call.0.iter().zip(answer) {
            let (step, value) = self.parse_micro(answer)?;
            if step != *micro {
                let expected = match micro {
                    TxnStep::Read(key) => format!("read of {key}"),
                    TxnStep::Write(key, written) => format!("write of {written} to {key}"),
                };
                return Err(format!("a completion of the {expected}, found {answer}"));
            }
            if let TxnStep::Read(key) = micro {
                let is_known = is_null_known || *value != Value::Null;
                found.push(is_known.then(|| self.or_initial(key, value)));
            }
        }
        Ok(Some(ReadResults(found)))
    }

    /// Returns the exact effect of a transaction on the only register. The first micro-operation
    /// decides: a read fixes the state before, and a write makes it irrelevant. Returns `None` to
    /// leave the hint to the general rules in `effect`.
    fn single_effect(
        &self,
        call: &Transaction,
        returned: Option<&ReadResults>,
    ) -> Option<Effect<Registers>> {
        let state_with = |key: &Value, value: &Value| {
            if *value == self.default_value {
                Registers::new()
            } else {
                singleton(key, value)
            }
        };
        // `from` is the state that the transaction needs, or `None` if any state will do.
        let from = match (call.0.first()?, returned) {
            (TxnStep::Write(..), _) => None,
            (TxnStep::Read(key), Some(ReadResults(found))) => {
                Some(state_with(key, found.first()?.as_ref()?))
            }
            // Reads without results rule out no state, and the last write decides the next one.
            (TxnStep::Read(_), None) if call.0.iter().any(TxnStep::is_write) => None,
            // The transaction only reads, and its results are unknown. The general rules in
            // `effect` cover that.
            (TxnStep::Read(_), None) => return None,
        };
        let before = from.as_ref().unwrap_or(&self.initial);
        let to = self.step(before, call, returned)?;
        Some(match from {
            None => Effect::Replace(to),
            Some(from) if from == to => Effect::Observe(Some(from)),
            Some(from) => Effect::Change { from, to },
        })
    }
}

impl TxnStep {
    fn is_write(&self) -> bool {
        matches!(self, TxnStep::Write(..))
    }
}

impl Transaction {
    /// Returns whether the response depends on the state: some read is not preceded by the
    /// transaction's own write.
    fn reads_state(&self) -> bool {
        self.0.iter().enumerate().any(|(place, micro)| match micro {
            TxnStep::Write(..) => false,
            TxnStep::Read(key) => {
                let own =
                    |it: &TxnStep| matches!(it, TxnStep::Write(register, _) if register == key);
                !self.0[..place].iter().any(own)
            }
        })
    }

    /// Returns whether the transaction may change a state in which its reads have these results.
    /// It does not if every register that it writes ends with the value that it had read there.
    fn may_change(&self, found: Option<&ReadResults>) -> bool {
        let mut found = found.map(|ReadResults(found)| found.iter());
        // The reads that precede any write of their register, with their results if known.
        let mut read_before: Vec<(&Value, Option<&Value>)> = Vec::new();
        let mut last_writes: Vec<(&Value, &Value)> = Vec::new();
        for micro in &self.0 {
            match micro {
                TxnStep::Read(key) => {
                    let value = found.as_mut().and_then(Iterator::next);
                    let value = value.and_then(Option::as_ref);
                    if !last_writes.iter().any(|(register, _)| *register == key) {
                        read_before.push((key, value));
                    }
                }
                TxnStep::Write(key, value) => {
                    last_writes.retain(|(register, _)| *register != key);
                    last_writes.push((key, value));
                }
            }
        }
        let restores_value = |(key, value): &(&Value, &Value)| {
            let read = read_before
                .iter()
                .rev()
                .find(|(register, _)| register == key);
            read.is_some_and(|(_, before)| *before == Some(*value))
        };
        !last_writes.iter().all(restores_value)
    }
}

impl Specification for MultiRegister {
    type State = Registers;
    type Call = Transaction;
    type Return = ReadResults;

    fn initial(&self) -> Registers {
        self.initial.clone()
    }

    fn step(
        &self,
        state: &Registers,
        call: &Transaction,
        returned: Option<&ReadResults>,
    ) -> Option<Registers> {
        let mut after = state.clone();
        let mut found = returned.map(|ReadResults(found)| found.iter());
        for micro in &call.0 {
            match micro {
                TxnStep::Read(key) => {
                    let holds = after.get(key).unwrap_or(&self.default_value);
                    if let Some(found) = &mut found
                        && found.next()?.as_ref().is_some_and(|found| found != holds)
                    {
                        return None;
                    }
                }
                // Store no default values, so that equal states have equal maps.
                TxnStep::Write(key, value) if *value == self.default_value => {
                    after.remove(key);
                }
                TxnStep::Write(key, value) => {
                    after.insert(key.clone(), value.clone());
                }
            }
        }
        Some(after)
    }

    fn heap(&self, state: &Registers) -> usize {
        let keys_and_values = state.iter().flat_map(|(key, it)| [key, it]);
        heap_size::tree::<(Value, Value)>(state.len())
            + keys_and_values.map(heap_size::value).sum::<usize>()
    }

    /// Gives the search a hint. `Total` means possible in every state, and `Other` gives no hint.
    /// `Observe` means read-only, in the given state or, with `None`, in states that it does not
    /// name.
    fn effect(&self, call: &Transaction, returned: Option<&ReadResults>) -> Effect<Registers> {
        if self.is_single
            && let Some(effect) = self.single_effect(call, returned)
        {
            return effect;
        }
        let possible_somewhere = || self.step(&self.initial, call, returned).is_some();
        match returned {
            _ if !call.may_change(returned) => Effect::Observe(None),
            None => Effect::Total,
            // The transaction reads only its own writes. Its response is then right in all states
            // or in none, so testing one state is enough.
            Some(_) if !call.reads_state() && possible_somewhere() => Effect::Total,
            Some(_) => Effect::Other,
        }
    }
}

impl Recorded for MultiRegister {
    const FUNCTIONS: &'static [&'static str] = objects::TRANSACTIONS;

    fn holding(initial: &Value) -> Result<Self, String> {
        let (initial, default_value) = match initial {
            Value::Map(map) => {
                let mut holds = Registers::new();
                for (key, value) in map.iter().filter(|(_, value)| **value != Value::Null) {
                    holds.insert(key.as_str().into(), value.clone());
                }
                (holds, Value::Null)
            }
            _ => (Registers::new(), initial.clone()),
        };
        Ok(MultiRegister {
            initial,
            default_value,
            is_single: false,
        })
    }

    fn call(&self, asked: RawCall<'_>) -> Result<Transaction, String> {
        if asked.f != "txn" {
            return Err(unknown_op(asked, Self::FUNCTIONS));
        }
        let micros = as_list(asked.argument)?.iter();
        let micros = micros.map(|micro| Ok(self.parse_micro(micro)?.0));
        Ok(Transaction(micros.collect::<Result<_, String>>()?))
    }

    fn returned(&self, call: &Transaction, value: &Value) -> Parsed<ReadResults> {
        let is_null_known = true;
        self.parse_reads(call, value, is_null_known)
    }

    fn returned_or_unknown(&self, call: &Transaction, value: &Value) -> Parsed<ReadResults> {
        let is_null_known = false;
        self.parse_reads(call, value, is_null_known)
    }

    fn of_part(&self, part: &Value) -> Self {
        let holds = self.initial.get(part);
        MultiRegister {
            initial: holds.map_or_else(Registers::new, |value| singleton(part, value)),
            default_value: self.default_value.clone(),
            is_single: true,
        }
    }

    fn part(&self, call: &Transaction) -> Option<Value> {
        let key = |micro: &TxnStep| match micro {
            TxnStep::Read(key) | TxnStep::Write(key, _) => key.clone(),
        };
        let first = call.0.first().map(key)?;
        let all = call.0.iter().all(|micro| key(micro) == first);
        all.then_some(first)
    }

    fn show(&self, state: &Registers) -> Value {
        if state.is_empty() {
            return self.default_value.clone();
        }
        let mut named = BTreeMap::new();
        for (key, value) in state {
            let Value::Text(name) = key else {
                let pair =
                    |(key, value): (&Value, &Value)| Value::List(vec![key.clone(), value.clone()]);
                return Value::List(state.iter().map(pair).collect());
            };
            named.insert(name.clone(), value.clone());
        }
        Value::Map(named)
    }
}

fn singleton(key: &Value, value: &Value) -> Registers {
    let mut registers = Registers::new();
    registers.insert(key.clone(), value.clone());
    registers
}

const EXPECTED: &str = "a list of [\"r\", key, null] and [\"w\", key, value]";

fn as_list(value: &Value) -> Result<&[Value], String> {
    match value {
        Value::List(micros) => Ok(micros),
        _ => Err(format!("{EXPECTED}, found {value}")),
    }
}

#[doc(hidden)] // former names
pub use self::{ReadResults as Found, TxnStep as Micro};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::specification::laws::{assert_errors, check, is_valid, with_initial};

    #[test]
    fn registers_keep_the_laws() {
        check::<MultiRegister>(
            &["null", "{\"x\":1,\"y\":2}", "7"],
            &[
                (
                    0,
                    "txn",
                    r#"[["r","x",null]]"#,
                    r#"[[["r","x",null]],[["r","x",1]]]"#,
                ),
                (
                    0,
                    "txn",
                    r#"[["read","y",null],["r","x",null]]"#,
                    r#"[[["r","y",2],["r","x",1]],[["r","y",null],["r","x",null]]]"#,
                ),
                (0, "txn", r#"[["w","x",1]]"#, r#"[[["w","x",1]]]"#),
                (0, "txn", r#"[["w","y",2]]"#, r#"[[["write","y",2]]]"#),
                (
                    0,
                    "txn",
                    r#"[["w","y",3],["r","y",null]]"#,
                    r#"[[["w","y",3],["r","y",3]],[["w","y",3],["r","y",2]]]"#,
                ),
                (
                    0,
                    "txn",
                    r#"[["r","x",null],["w","x",null]]"#,
                    r#"[[["r","x",1],["w","x",null]]]"#,
                ),
                (0, "txn", r#"[["w","z",1]]"#, r#"[[["w","z",1]]]"#),
                (0, "txn", "[]", "[[]]"),
            ],
        );
    }

    #[test]
    fn a_register_may_have_any_name() {
        let registers = with_initial::<MultiRegister>("null").expect("registers");
        let state = Registers::from([(1.into(), 5.into()), ("x".into(), 6.into())]);
        let shown = registers.show(&state).to_string();
        assert_eq!(shown, r#"[[1,5],["x",6]]"#);
    }

    #[test]
    fn a_transaction_is_seen_whole() {
        let seen = |x, y| {
            let text = format!(
                r#"
                0 invoke txn [["w","x",1],["w","y",1]]
                1 invoke txn [["r","x",null],["r","y",null]]
                0 ok txn [["w","x",1],["w","y",1]]
                1 ok txn [["r","x",{x}],["r","y",{y}]]"#
            );
            is_valid::<MultiRegister>("0", &text)
        };
        assert!(seen("0", "0"));
        assert!(seen("1", "1"));
        assert!(!seen("1", "0"));
        assert!(!seen("0", "1"));
    }

    #[test]
    fn malformed_transactions_are_refused() {
        assert_errors::<MultiRegister>(
            &[
                "txn null",
                "txn [[\"cas\",1,2]]",
                "txn [[\"r\",1,null]] -> []",
                "txn [[\"r\",1,null]] -> [[\"r\",2,5]]",
                "txn [[\"w\",1,4]] -> [[\"w\",1,5]]",
            ],
            r#"
            txn null: expected a list of ["r", key, null] and ["w", key, value], found null
            txn [["cas",1,2]]: expected a list of ["r", key, null] and ["w", key, value], found ["cas",1,2]
            txn [["r",1,null]] -> []: expected a completion with 1 micro-operations
            txn [["r",1,null]] -> [["r",2,5]]: expected a completion of the read of 1, found ["r",2,5]
            txn [["w",1,4]] -> [["w",1,5]]: expected a completion of the write of 4 to 1, found ["w",1,5]"#,
        );
    }
}
