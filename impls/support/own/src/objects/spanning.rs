//! Transactions that span requests, for protocols whose object is `Transactions`. A client can send
//! a whole transaction at once, or one *step* in each request, as in SQL. This file has the steps,
//! and the JSON of clients. `seen` lists the result of each operation.
//!
//! | request | reply |
//! |---|---|
//! | `begin` | `transaction`, a name that all later requests repeat |
//! | `read` with `key` | `value` |
//! | `write` with `key` and `value` | |
//! | `txn` with `txn`, a list of operations | `seen` |
//! | `commit`, `rollback` | |
//!
//! The public types `Transaction` and `Committed` are exhaustive, and the recorded traces of nodes
//! contain them, so they cannot gain variants. A step therefore travels as a [`Transaction`] whose
//! first operation is a header: an addition whose lower limit no number can reach.

use serde_json::{Value as Json, json};
use tribunal_runtime::client::{BEGIN, COMMIT, TRANSACTION, TXN};
use tribunal_runtime::service::{Body, Code, Refusal, Service, one_field};
use tribunal_two_phase::TwoPhase;

use super::transactions::{Committed, OpResult, Operation, Transaction, Value};

/// One request within a transaction that spans requests. The number identifies the transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Take a snapshot. The answer is [`Step::begun`].
    Begin,
    /// Execute these operations on the snapshot and the earlier writes.
    Run(u64, Vec<Operation>),
    /// Make the writes visible.
    Commit(u64),
    /// Forget the writes.
    Rollback(u64),
}

impl Step {
    /// Builds the response to [`Step::Begin`], which carries the number of the new transaction.
    pub fn begun(transaction: u64) -> Committed {
        let number = Value::Number(transaction.cast_signed());
        Committed(vec![OpResult::Value(Some(number))])
    }

    /// Returns the number of the transaction in a response to [`Step::Begin`].
    pub fn name_in(Committed(begun): &Committed) -> Option<u64> {
        match begun[..] {
            [OpResult::Value(Some(Value::Number(name)))] => Some(name.cast_unsigned()),
            _ => None,
        }
    }

    /// Encodes the step as a call.
    pub fn into_call(self) -> Transaction {
        let (kind, key, operations) = match self {
            Step::Begin => (0, 0, Vec::new()),
            Step::Run(transaction, operations) => (1, transaction, operations),
            Step::Commit(transaction) => (2, transaction, Vec::new()),
            Step::Rollback(transaction) => (3, transaction, Vec::new()),
        };
        // The header's key holds the transaction's number, and its amount holds the kind of step.
        let header = Operation::Add {
            key,
            amount: i64::MIN + kind,
            at_least: Some(i64::MAX),
        };
        Transaction([header].into_iter().chain(operations).collect())
    }

    /// Decodes the step that a call carries. Returns `None` for a whole transaction.
    pub fn of_call(operations: &[Operation]) -> Option<Step> {
        let (header, rest) = operations.split_first()?;
        let Operation::Add {
            key,
            amount,
            at_least: Some(i64::MAX),
        } = *header
        else {
            return None;
        };
        match amount.abs_diff(i64::MIN) {
            0 => Some(Step::Begin),
            1 => Some(Step::Run(key, rest.to_vec())),
            2 => Some(Step::Commit(key)),
            3 => Some(Step::Rollback(key)),
            _ => None,
        }
    }
}

/// Parses the step in a client's request. Returns `None` for a whole transaction.
pub(crate) fn parse_request(kind: &str, body: &Body) -> Result<Option<Step>, Refusal> {
    let transaction = || {
        let name = body.get(TRANSACTION).and_then(Json::as_str);
        let number = name.and_then(|name| u64::from_str_radix(name, 16).ok());
        let expected = "a whole transaction in a body of type `txn`, or the name from `begin`";
        number.ok_or_else(|| Refusal::malformed(expected, TRANSACTION))
    };
    let number = |field: &str| {
        let number = body.get(field).filter(|it| it.is_i64() || it.is_u64());
        number.ok_or_else(|| Refusal::malformed("a whole number", field))
    };
    // A `read` or `write` is rewritten as a `txn` with one operation. The built-in two-phase commit
    // has the same format, so its parser is used; `.0` is the list of operations.
    let run = |body: &Body| Ok(Step::Run(transaction()?, TwoPhase::request(TXN, body)?.0));

    let step = match kind {
        TXN if !body.contains_key(TRANSACTION) => return Ok(None),
        TXN => run(body),
        BEGIN => Ok(Step::Begin),
        "read" => run(&one_field(TXN, json!([["r", number("key")?]]))),
        "write" => run(&one_field(
            TXN,
            json!([["w", number("key")?, number("value")?]]),
        )),
        COMMIT => transaction().map(Step::Commit),
        "rollback" => transaction().map(Step::Rollback),
        _ => {
            let expected = "init, status, txn, begin, read, write, commit or rollback";
            let why = format!("expected {expected}, not `{kind}`");
            Err(Refusal::new(Code::NOT_SUPPORTED, why))
        }
    };
    step.map(Some)
}

/// Converts `whole`, the reply to a whole transaction, into the reply to a request of type `kind`.
pub(crate) fn reply(kind: &str, whole: Body) -> Body {
    let first = || whole.get("seen")?.get(0);
    match kind {
        TXN => whole,
        BEGIN => {
            let number = first().and_then(Json::as_i64).unwrap_or_default();
            one_field(TRANSACTION, format!("{:x}", number.cast_unsigned()))
        }
        "read" => one_field("value", first().cloned()),
        _ => Body::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Object;
    use crate::objects::Transactions;

    fn parse(body: Json) -> Result<Option<Step>, Refusal> {
        parse_request(body["type"].as_str().unwrap(), body.as_object().unwrap())
    }

    #[test]
    fn the_name_from_begin_leads_back_to_the_transaction() {
        let begun = reply(BEGIN, Transactions::tell(&Step::begun(u64::MAX - 1)));
        let name = &begun[TRANSACTION];
        let asked = parse(json!({"type": "write", "transaction": name, "key": 1, "value": 2}));

        let step = Step::Run(u64::MAX - 1, vec![Operation::Write { key: 1, value: 2 }]);
        assert_eq!(asked, Ok(Some(step.clone())));
        assert_eq!(Step::of_call(&step.clone().into_call().0), Some(step));
    }

    #[test]
    fn a_whole_transaction_is_no_step_and_a_step_needs_its_name() {
        assert_eq!(parse(json!({"type": "txn", "txn": []})), Ok(None));
        assert_eq!(Step::of_call(&Transactions::change(4).0), None);

        let refusal = parse(json!({"type": "read", "key": 1})).unwrap_err();
        assert!(refusal.text.contains("`transaction`"), "{refusal:?}");
    }
}
