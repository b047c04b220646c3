//! A client for transactions.
//!
//! In addition to `txn`, whose value lists micro-operations, it supports the two operations of a
//! bank, which are transactions too:
//!
//! | operation | value | effect |
//! |---|---|---|
//! | `transfer` | `{"from": account, "to": account, "amount": n}` | moves money, if there is enough |
//! | `read` | `{account: null, …}` | returns the balance of each account |

use std::net::SocketAddr;

use serde_json::{Value as Json, json};
use tokio::time::Instant;
use tribunal_histories::Value;

use super::outcome::{OpOutcome, RetryState};
use super::retry::Requester;
use crate::adapter::{BoxFuture, Client, ClientOptions, Completion, Invocation, NodeNumber};
use crate::service::{Body, one_field};

/// The operation, the type of its body, and the body's field with the micro-operations.
pub const TXN: &str = "txn";

/// The type of the body that opens a transaction which spans requests.
pub const BEGIN: &str = "begin";
/// The type of the body that commits such a transaction.
pub const COMMIT: &str = "commit";
/// The field that names such a transaction.
pub const TRANSACTION: &str = "transaction";

/// A logical client of a transactional store. It uses only its own node, which coordinates its
/// transactions, so a workload determines the coordinators.
#[derive(Debug)]
pub struct TransactionsClient {
    requester: Requester,
    /// True if the store supports transactions that span requests.
    can_span: bool,
    /// The number of transactions so far.
    count: u64,
}

impl TransactionsClient {
    /// Creates a client of the node with this client address.
    pub fn new(node: NodeNumber, address: SocketAddr, mut options: ClientOptions) -> Self {
        // The servers cannot recognise a repeated transaction, so it is never repeated.
        options.retry = false;
        let requester = Requester::new(node, [(node, address)].into(), options);
        TransactionsClient {
            requester,
            can_span: false,
            count: 0,
        }
    }

    /// Sets whether the store supports transactions that span requests. If so, every second
    /// transaction sends a separate request for each operation.
    pub fn spanning(self, can_span: bool) -> Self {
        TransactionsClient { can_span, ..self }
    }

    async fn perform(&mut self, invocation: &Invocation) -> Completion {
        let Some(txn) = TxnRequest::new(invocation) else {
            let Invocation { f, value, .. } = invocation;
            return Completion::Fail(format!("this client does not support `{f}` of {value}"));
        };

        self.count += 1;
        let deadline = Instant::now() + self.requester.options.timeout;
        let outcome = if self.can_span && self.count.is_multiple_of(2) {
            let (Ok(outcome) | Err(outcome)) = self.send_in_steps(&txn, deadline).await;
            outcome
        } else {
            let retry = single_attempt(txn.is_read());
            let body = txn_body(&txn.micros);
            self.requester.send(retry, &body, deadline).await
        };

        match outcome {
            OpOutcome::Ok(reply) => match txn.result(&reply) {
                Some(value) => Completion::Ok(value),
                None => Completion::Info("the response does not match the request".to_owned()),
            },
            other => other.completion(|_| Value::Null),
        }
    }

    /// Sends a transaction as `begin`, one request for each operation, and `commit`. An error holds
    /// the outcome of a transaction that ended before its commit.
    async fn send_in_steps(
        &mut self,
        txn: &TxnRequest,
        deadline: Instant,
    ) -> Result<OpOutcome<Body>, OpOutcome<Body>> {
        let begun = self.send_step(one_field("type", BEGIN), deadline).await?;
        let name = begun.get(TRANSACTION).cloned().unwrap_or_default();
        let named = |mut body: Body| {
            body.insert(TRANSACTION.to_owned(), name.clone());
            body
        };

        let mut seen = Vec::new();
        for micro in txn.micros.chunks(1) {
            let reply = self.send_step(named(txn_body(micro)), deadline).await?;
            seen.extend(reply.get("seen").and_then(|all| all.get(0)).cloned());
        }

        let retry = single_attempt(txn.is_read());
        let commit = named(one_field("type", COMMIT));
        Ok(match self.requester.send(retry, &commit, deadline).await {
            OpOutcome::Ok(_) => OpOutcome::Ok(one_field("seen", seen)),
            other => other,
        })
    }

    /// Sends a step that precedes the commit. If its response is lost, the client never commits. So
    /// the transaction definitely fails, as a read does.
    async fn send_step(&mut self, body: Body, deadline: Instant) -> Result<Body, OpOutcome<Body>> {
        let counts_as_read = true;
        let retry = single_attempt(counts_as_read);
        match self.requester.send(retry, &body, deadline).await {
            OpOutcome::Ok(reply) => Ok(reply),
            other => Err(other),
        }
    }
}

/// Returns the rules for a request that is neither repeated nor redirected.
fn single_attempt(is_read: bool) -> RetryState {
    let (may_retry, redirects_max) = (false, 0);
    RetryState::new(is_read, may_retry, redirects_max)
}

fn txn_body(micros: &[Value]) -> Body {
    let mut body = one_field("type", TXN);
    body.insert(TXN.to_owned(), json!(micros));
    body
}

impl Client for TransactionsClient {
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(self.perform(invocation))
    }

    fn node(&self) -> NodeNumber {
        self.requester.last_node
    }
}

/// An operation of the history, translated into a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
struct TxnRequest {
    /// The micro-operations, in the format of the node.
    micros: Vec<Value>,
    shape: ResultShape,
}

/// The form of the value that the history records for a successful transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ResultShape {
    /// The micro-operations, with the results of reads.
    Micros,
    /// The balance of each account.
    Balances(Vec<String>),
    /// This value, because there is no result.
    Fixed(Value),
}

impl TxnRequest {
    fn new(invocation: &Invocation) -> Option<TxnRequest> {
        let (micros, shape) = match (invocation.f.as_str(), &invocation.value) {
            (TXN, Value::List(micros)) => (micros.clone(), ResultShape::Micros),
            ("transfer", Value::Map(parts)) => {
                let (from, to) = (parts.get("from")?, parts.get("to")?);
                let Value::Int(amount) = parts.get("amount")? else {
                    return None;
                };
                let add = |account: &Value, amount: i64| {
                    vec!["add".into(), account.clone(), Value::Int(amount)]
                };
                let mut take = add(from, amount.checked_neg()?);
                // A lower limit of 0 prevents an overdraft.
                take.push(Value::Int(0));
                let micros = [take, add(to, *amount)].map(Value::List).to_vec();
                (micros, ResultShape::Fixed(invocation.value.clone()))
            }
            ("read", Value::Map(balances)) => {
                let read =
                    |account| Value::List(vec!["r".into(), Value::Int(account), Value::Null]);
                let numbers = balances.keys().map(|account| account.parse().ok());
                let micros = numbers.map(|it| it.map(read)).collect::<Option<_>>()?;
                let accounts = balances.keys().cloned().collect();
                (micros, ResultShape::Balances(accounts))
            }
            _ => return None,
        };
        Some(TxnRequest { micros, shape })
    }

    fn is_read(&self) -> bool {
        self.micros.iter().all(is_read)
    }

    /// Returns the value to record for a reply; `None` if the reply does not fit the operation. The
    /// reply's field `seen` has one result for each micro-operation.
    fn result(&self, reply: &Body) -> Option<Value> {
        let seen = reply.get("seen")?.as_array()?;
        if seen.len() != self.micros.len() {
            return None;
        }
        let value = |json: &Json| serde_json::from_value::<Value>(json.clone()).ok();
        match &self.shape {
            ResultShape::Fixed(value) => Some(value.clone()),
            ResultShape::Micros => {
                let micros = self.micros.iter().zip(seen);
                let filled = micros.map(|(micro, json)| {
                    let Value::List(parts) = micro else {
                        return None;
                    };
                    let mut parts = parts.clone();
                    // Fill in each read's result, after its function and key.
                    if is_read(micro) {
                        parts.truncate(2);
                        parts.push(value(json)?);
                    }
                    Some(Value::List(parts))
                });
                filled.collect::<Option<_>>().map(Value::List)
            }
            ResultShape::Balances(accounts) => {
                let balances = accounts.iter().zip(seen).map(|(name, json)| {
                    let balance =
                        value(json).filter(|it| matches!(it, Value::Int(_) | Value::Null));
                    Some((name.clone(), balance?))
                });
                balances.collect::<Option<_>>().map(Value::Map)
            }
        }
    }
}

fn is_read(micro: &Value) -> bool {
    matches!(micro, Value::List(parts) if parts.first() == Some(&"r".into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(text: &str) -> Value {
        serde_json::from_str(text).unwrap()
    }

    fn asked(f: &str, text: &str) -> Option<TxnRequest> {
        TxnRequest::new(&Invocation {
            f: f.to_owned(),
            key: Value::Null,
            value: value(text),
        })
    }

    fn saw(txn: &TxnRequest, seen: &str) -> Option<String> {
        let reply: Body = serde_json::from_str(&format!(r#"{{"seen": {seen}}}"#)).unwrap();
        txn.result(&reply).map(|value| value.to_string())
    }

    #[test]
    fn reads_of_a_transaction_are_filled_with_what_they_saw() {
        let txn = asked(TXN, r#"[["r",1,null],["append",1,2],["r",3,null]]"#).unwrap();
        assert!(!txn.is_read());
        let seen = saw(&txn, "[[5], null, null]").unwrap();
        assert_eq!(seen, r#"[["r",1,[5]],["append",1,2],["r",3,null]]"#);
        assert_eq!(saw(&txn, "[[5], null]"), None);

        // A value that no client wrote is passed on, so that the checker can report it.
        let odd = saw(&txn, "[1.5, null, null]").unwrap();
        assert_eq!(odd, r#"[["r",1,1.5],["append",1,2],["r",3,null]]"#);
    }

    #[test]
    fn a_transfer_cannot_overdraw_its_account() {
        let text = r#"{"amount":3,"from":1,"to":2}"#;
        let txn = asked("transfer", text).unwrap();
        let micros: Vec<String> = txn.micros.iter().map(Value::to_string).collect();
        assert_eq!(micros, [r#"["add",1,-3,0]"#, r#"["add",2,3]"#]);
        assert!(!txn.is_read());
        assert_eq!(saw(&txn, "[null, null]").unwrap(), text);
    }

    #[test]
    fn a_read_of_a_bank_tells_balances_by_account() {
        let txn = asked("read", r#"{"7":null,"10":null}"#).unwrap();
        assert!(txn.is_read());
        let micros: Vec<String> = txn.micros.iter().map(Value::to_string).collect();
        assert_eq!(micros, [r#"["r",10,null]"#, r#"["r",7,null]"#]);
        assert_eq!(saw(&txn, "[4, 5]").unwrap(), r#"{"10":4,"7":5}"#);
        assert_eq!(saw(&txn, "[[4], 5]"), None);
    }

    #[test]
    fn an_unsupported_operation_yields_no_request() {
        for (f, text) in [
            ("write", "1"),
            (TXN, "1"),
            ("transfer", r#"{"from":1,"to":2}"#),
            ("read", r#"{"x":null}"#),
        ] {
            assert_eq!(asked(f, text), None, "{f} {text}");
        }
    }
}
