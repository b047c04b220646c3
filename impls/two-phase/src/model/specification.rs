//! The specification of the store: one transaction after another.

use std::collections::BTreeMap;

use crate::{Key, OpResult, Operation, Value};
use tribunal_checker::Specification;

use super::TwoPhaseSystem;
use tribunal_search::object::Object;
use tribunal_search::system::Response;

/// The specification of a store whose keys have no initial values.
#[derive(Clone, Copy, Debug)]
pub struct StoreSpec;

impl Object<TwoPhaseSystem> for StoreSpec {
    type Specification = StoreSpec;

    fn specification() -> StoreSpec {
        StoreSpec
    }

    fn call(_: &TwoPhaseSystem, transaction: &Vec<Operation>) -> Option<Vec<Operation>> {
        Some(transaction.clone())
    }

    fn returned(response: &Response<TwoPhaseSystem>) -> Vec<OpResult> {
        response.0.clone()
    }
}

impl Specification for StoreSpec {
    type State = BTreeMap<Key, Value>;
    type Call = Vec<Operation>;
    type Return = Vec<OpResult>;

    fn initial(&self) -> Self::State {
        BTreeMap::new()
    }

    fn step(
        &self,
        state: &Self::State,
        call: &Vec<Operation>,
        returned: Option<&Vec<OpResult>>,
    ) -> Option<Self::State> {
        let mut state = state.clone();
        for (place, operation) in call.iter().enumerate() {
            match operation {
                Operation::Append { key, value } => {
                    let held = state.entry(*key).or_insert(Value::List(Vec::new()));
                    let Value::List(list) = held else {
                        return None;
                    };
                    list.push(*value);
                }
                Operation::Add {
                    key,
                    amount,
                    at_least,
                } => {
                    let held = state.entry(*key).or_insert(Value::Number(0));
                    let Value::Number(number) = held else {
                        return None;
                    };
                    *number = number.checked_add(*amount)?;
                    if at_least.is_some_and(|least| *number < least) {
                        return None;
                    }
                }
                Operation::Read { key } => {
                    let there = state.get(key).cloned();
                    // Without a response, a read may have returned anything.
                    let result = returned.map(|result| result.get(place));
                    if result.is_some_and(|result| result != Some(&OpResult::Value(there))) {
                        return None;
                    }
                }
                Operation::Write { key, value } => {
                    if let Some(Value::List(_)) = state.insert(*key, Value::Number(*value)) {
                        return None;
                    }
                }
            }
        }
        Some(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A checker tries a transaction whose outcome is unknown, even one that the store must abort.
    #[test]
    fn a_transaction_that_must_abort_takes_no_effect() {
        let append = Operation::Append { key: 1, value: 1 };
        let write = Operation::Write { key: 1, value: 2 };
        let add = Operation::Add {
            key: 1,
            amount: i64::MAX,
            at_least: None,
        };
        let step = |call: &[&Operation]| {
            let call = call.iter().copied().cloned().collect();
            StoreSpec.step(&StoreSpec.initial(), &call, None)
        };

        assert_eq!(step(&[&write]), Some([(1, Value::Number(2))].into()));
        assert_eq!(step(&[&append, &write]), None);
        assert_eq!(step(&[&add, &add]), None);
    }
}
