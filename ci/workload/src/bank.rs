//! Transfers between accounts, whose total never changes (Jepsen's bank). Half of the workers only
//! read, and each read covers all accounts. A transfer that would overdraw an account is refused.

use std::collections::BTreeMap;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tribunal_checker::transactions::bank::{READ, TRANSFER};
use tribunal_histories::Value;
use tribunal_runtime::adapter::Invocation;

use super::transactions::{first_key, micro, probe, txn};
use super::{LoadParams, Workload, op};

/// The initial balance of each account.
const BALANCE: i64 = 10;

const AMOUNT_MAX: i64 = 5;

pub struct BankWorkload {
    nodes: u8,
    probe: Invocation,
    accounts: Vec<i64>,
    worker_streams: Vec<ChaCha8Rng>,
}

impl BankWorkload {
    pub fn new(params: &LoadParams) -> Self {
        let first = first_key(params);
        BankWorkload {
            nodes: params.nodes,
            probe: probe(params),
            accounts: (first..first + params.keys.max(2) as i64).collect(),
            worker_streams: params.worker_streams(),
        }
    }

    fn per_account(&self, balance: Value) -> Value {
        let accounts = self.accounts.iter();
        let balances = accounts.map(|account| (account.to_string(), balance.clone()));
        Value::Map(balances.collect())
    }

    fn read(&self) -> Invocation {
        op(READ, Value::Null, self.per_account(Value::Null))
    }
}

impl Workload for BankWorkload {
    fn next(&mut self, worker: usize) -> Invocation {
        let stream = &mut self.worker_streams[worker];
        // Workers are assigned to the nodes in turn. Alternating by whole turns gives every node
        // both readers and writers.
        let only_reads = worker / usize::from(self.nodes.max(1)) % 2 == 1;
        if only_reads || stream.random_range(0..100) < 20 {
            return self.read();
        }
        let count = self.accounts.len();
        let from = stream.random_range(0..count);
        // A non-zero offset makes `to` differ from `from`.
        let to = (from + stream.random_range(1..count)) % count;
        let amount = stream.random_range(1..=AMOUNT_MAX);
        let (from, to) = (self.accounts[from], self.accounts[to]);
        let parts = [("from", from), ("to", to), ("amount", amount)];
        let parts = parts.map(|(name, value)| (name.to_owned(), Value::Int(value)));
        op(TRANSFER, Value::Null, Value::Map(BTreeMap::from(parts)))
    }

    fn initial(&self) -> Value {
        self.per_account(Value::Int(BALANCE))
    }

    fn set_up(&self) -> Option<Invocation> {
        let accounts = self.accounts.iter();
        let deposits = accounts.map(|account| micro("w", *account, Value::Int(BALANCE)));
        Some(txn(deposits.collect()))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.read()]
    }

    fn probe(&self) -> Invocation {
        self.probe.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::test_params;

    fn bank(seed: u64) -> BankWorkload {
        BankWorkload::new(&LoadParams {
            workers: 6,
            keys: 5,
            ..test_params(seed)
        })
    }

    fn drawn(seed: u64) -> Vec<Invocation> {
        let mut bank = bank(seed);
        (0..600).map(|at| bank.next(at % 6)).collect()
    }

    #[test]
    fn money_moves_between_two_accounts_that_there_are() {
        let bank = bank(1);
        let Value::Map(initial) = bank.initial() else {
            panic!("the initial balances are a map")
        };
        assert_eq!(initial.len(), 5);
        let mut transfers = 0;
        for invocation in drawn(3) {
            let Value::Map(parts) = &invocation.value else {
                panic!("every operation of a bank has a map")
            };
            if invocation.f == READ {
                assert!(parts.keys().eq(initial.keys()));
                continue;
            }
            transfers += 1;
            assert_ne!(parts["from"], parts["to"]);
            for end in ["from", "to"] {
                assert!(initial.contains_key(&parts[end].to_string()));
            }
            assert!(matches!(parts["amount"], Value::Int(1..=AMOUNT_MAX)));
        }
        assert!(transfers > 100);
    }

    #[test]
    fn one_transaction_writes_all_initial_balances() {
        let set_up = bank(1).set_up().unwrap();
        let Value::List(micros) = set_up.value else {
            panic!("a transaction is a list")
        };
        assert_eq!(micros.len(), 5);
        assert_eq!(micros[0].to_string(), r#"["w",3,10]"#);
    }
}
