//! Two-phase commit as a server.
//!
//! A client sends a transaction as a body of type `txn`. Its field `txn` lists the operations in
//! the format of Jepsen and Maelstrom:
//!
//! | operation | does |
//! |---|---|
//! | `["r", key, null]` | reads |
//! | `["w", key, value]` | writes a number |
//! | `["append", key, value]` | appends a number to a list |
//! | `["add", key, amount]` | adds to a number |
//! | `["add", key, amount, least]` | adds, unless the sum would be less than `least` |
//!
//! The field `seen` of the reply has an entry for each operation: the value for a read, `null` if
//! there is none, and `null` for all others. If a transaction was aborted because of the data or
//! other transactions, the reply is Maelstrom's error `txn-conflict`. If nodes or links failed, it
//! is `abort`.

use crate::{
    BUGS, Committed, Config, OpResult, Operation, Reason, Record, Transaction, TwoPhase, Value,
    Wrong,
};
use serde_json::Value as Json;

use tribunal_machine::Machine;
use tribunal_runtime::adapter::{Capability, Client, ClientOptions, NodePlan};
use tribunal_runtime::claims::Claim;
use tribunal_runtime::client::{TXN, TransactionsClient};
use tribunal_runtime::service::{Body, Code, Refusal, Service, one_field};
use tribunal_runtime::systems::{BuiltIn, ConfigError, ServerMachine, all_nodes, wrong_version};
use tribunal_runtime::trace::NodeConfig;

/// The server.
pub static SERVER: BuiltIn = BuiltIn::new::<TwoPhase>(TwoPhase::NAME, TwoPhase::ABOUT, BUGS);

/// The methods with which a server chooses the error code of an abort.
impl Reason {
    /// Returns the reason with this text.
    pub fn of(told: &str) -> Option<Reason> {
        Reason::ALL.into_iter().find(|reason| reason.told() == told)
    }

    /// Returns whether the reason is the data or other transactions, not a failed node or link.
    pub fn is_conflict(self) -> bool {
        !matches!(self, Reason::Lost | Reason::Late)
    }
}

impl Service for TwoPhase {
    fn request(kind: &str, body: &Body) -> Result<Transaction, Refusal> {
        Refusal::unless(TXN, kind)?;
        let list = body.get(TXN).and_then(Json::as_array);
        let operations: Option<Vec<Operation>> =
            list.and_then(|list| list.iter().map(parse_operation).collect());
        let expected = "a list of [\"r\", key, null], [\"w\", key, value], \
                        [\"append\", key, value] and [\"add\", key, amount, least]";
        operations
            .map(Transaction)
            .ok_or_else(|| Refusal::malformed(expected, TXN))
    }

    /// Returns the decision in a record as a *claim*: a statement that the node logs, and that the
    /// harness compares with those of other nodes. Messages make no claims, because with presumed
    /// abort, a late question about a commit is answered with an abort.
    fn claim_in_record(record: &Record) -> Option<Claim> {
        match record {
            Record::Commit { txn, .. } | Record::Decided { txn, commit: true } => {
                Some(Claim::Committed(txn.to_string()))
            }
            Record::Decided { txn, commit: false } => Some(Claim::Aborted(txn.to_string())),
            _ => None,
        }
    }

    fn reply(_kind: &str, Committed(seen): Committed) -> Result<Body, Refusal> {
        let seen: Json = seen.into_iter().map(to_json).collect();
        Ok(one_field("seen", seen))
    }

    fn refusal(why: String) -> Refusal {
        let code = match Reason::of(&why) {
            Some(reason) if reason.is_conflict() => Code::TXN_CONFLICT,
            Some(_) => Code::ABORT,
            // The only refusal that is not an abort is for too few or too many operations.
            None => Code::MALFORMED_REQUEST,
        };
        Refusal::new(code, why)
    }
}

fn parse_operation(json: &Json) -> Option<Operation> {
    let parts = json.as_array()?;
    let key = parts.get(1)?.as_u64()?;
    let number = |place: usize| parts.get(place)?.as_i64();
    let add = |amount, at_least| Operation::Add {
        key,
        amount,
        at_least,
    };
    match (parts[0].as_str()?, parts.len(), number(2)) {
        ("r", 2 | 3, _) => Some(Operation::Read { key }),
        ("w", 3, Some(value)) => Some(Operation::Write { key, value }),
        ("append", 3, Some(value)) => Some(Operation::Append { key, value }),
        ("add", 3, Some(amount)) => Some(add(amount, None)),
        ("add", 4, Some(amount)) => Some(add(amount, Some(number(3)?))),
        _ => None,
    }
}

fn to_json(seen: OpResult) -> Json {
    match seen {
        OpResult::Done | OpResult::Value(None) => Json::Null,
        OpResult::Value(Some(Value::Number(number))) => number.into(),
        OpResult::Value(Some(Value::List(list))) => list.into(),
    }
}

impl ServerMachine for TwoPhase {
    const CAPABILITIES: &'static [Capability] = &[Capability::Transactions];
    const WORKLOAD: &'static str = "list-append";

    fn config(role: &NodeConfig) -> Result<Config, ConfigError> {
        Ok(Config {
            bug: wrong_version(role, BUGS, Wrong::named)?,
            ..Config::new(role.node, all_nodes(role))
        })
    }

    fn client(plan: &NodePlan, _: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
        let client = TransactionsClient::new(plan.node, plan.client_listen, options.clone());
        Box::new(client)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(text: &str) -> Result<Transaction, Refusal> {
        let body: Body = serde_json::from_str(text).unwrap();
        TwoPhase::request(body["type"].as_str().unwrap(), &body)
    }

    #[test]
    fn each_operation_is_read() {
        let asked = ask(r#"{"type": "txn", "txn": [["r", 1, null], ["w", 2, -3],
            ["append", 3, 4], ["add", 4, -5], ["add", 5, 6, 0]]}"#);
        let add = |key, amount, at_least| Operation::Add {
            key,
            amount,
            at_least,
        };
        let expected = vec![
            Operation::Read { key: 1 },
            Operation::Write { key: 2, value: -3 },
            Operation::Append { key: 3, value: 4 },
            add(4, -5, None),
            add(5, 6, Some(0)),
        ];
        assert_eq!(asked, Ok(Transaction(expected)));
    }

    #[test]
    fn a_malformed_transaction_is_refused_and_its_field_is_named() {
        for text in [
            r#"{"type": "txn"}"#,
            r#"{"type": "txn", "txn": {}}"#,
            r#"{"type": "txn", "txn": [[]]}"#,
            r#"{"type": "txn", "txn": [["r", "x", null]]}"#,
            r#"{"type": "txn", "txn": [["w", 1, null]]}"#,
            r#"{"type": "txn", "txn": [["w", 1, 2, 3]]}"#,
            r#"{"type": "txn", "txn": [["add", 1, 2, "0"]]}"#,
        ] {
            let refusal = ask(text).unwrap_err();
            assert_eq!(refusal.code, Code::MALFORMED_REQUEST, "{text}");
            assert!(refusal.text.ends_with("in `txn`"), "{}", refusal.text);
        }
        let other = ask(r#"{"type": "read", "key": 1}"#).unwrap_err();
        assert_eq!(other.code, Code::NOT_SUPPORTED);
    }

    #[test]
    fn only_aborts_caused_by_data_or_other_transactions_are_conflicts() {
        let code = |why: String| TwoPhase::refusal(why).code;
        assert_eq!(code(Reason::Younger.told()), Code::TXN_CONFLICT);
        assert_eq!(code(Reason::TooLow.told()), Code::TXN_CONFLICT);
        assert_eq!(code(Reason::Late.told()), Code::ABORT);
        assert_eq!(code("too many".to_owned()), Code::MALFORMED_REQUEST);
    }

    #[test]
    fn the_reply_has_an_entry_for_each_operation() {
        let list = Value::List(vec![1, 2]);
        let seen = vec![
            OpResult::Done,
            OpResult::Value(None),
            OpResult::Value(Some(list)),
            OpResult::Value(Some(Value::Number(3))),
        ];
        let body = TwoPhase::reply(TXN, Committed(seen)).unwrap();
        let text = Json::from(body).to_string();
        assert_eq!(text, r#"{"seen":[null,null,[1,2],3]}"#);
    }
}
