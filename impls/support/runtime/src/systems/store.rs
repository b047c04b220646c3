//! The requests of the replicated store for all protocols: Maelstrom's `read`, `write` and `cas`.
//!
//! `write` and `cas` accept a `session` and a `serial`, so that a repeated one takes effect only
//! once. The two together are the command's *ticket*. `register` opens a session.

use serde_json::Value as Json;
use tribunal_machine::object::{Answer, Call, Operation, SessionId, Ticket};

use super::client_ports;
use crate::adapter::{Client, ClientOptions, NodePlan};
use crate::client::StoreClient;
use crate::service::{Body, Code, Refusal, one_field};

/// Creates a client of the node in `plan`, which may also use all the other nodes.
pub fn client(plan: &NodePlan, plans: &[NodePlan], options: &ClientOptions) -> Box<dyn Client> {
    let client = StoreClient::new(plan.node, client_ports(plans), options.clone());
    Box::new(client)
}

/// Converts a body to a call.
pub fn parse_call(kind: &str, body: &Body) -> Result<Call, Refusal> {
    let operation = match kind {
        "register" => return Ok(Call::Register),
        "read" => Operation::Read { key: key(body)? },
        "write" => Operation::Write {
            key: key(body)?,
            value: integer(body, "value")?,
        },
        "cas" => Operation::Cas {
            key: key(body)?,
            from: match body.get("from") {
                Some(Json::Null) => None,
                _ => Some(integer(body, "from")?),
            },
            to: integer(body, "to")?,
        },
        other => {
            let why = format!("expected init, status, register, read, write or cas, not `{other}`");
            return Err(Refusal::new(Code::NOT_SUPPORTED, why));
        }
    };
    Ok(Call::Execute {
        ticket: ticket(body)?,
        operation,
    })
}

/// Converts a body to a request, for a protocol with separate requests for reads. Reads need no
/// ticket.
pub fn parse_request<R>(
    kind: &str,
    body: &Body,
    read: fn(u64) -> R,
    call: fn(Call) -> R,
) -> Result<R, Refusal> {
    Ok(match parse_call(kind, body)? {
        Call::Execute {
            operation: Operation::Read { key },
            ..
        } => read(key),
        other => call(other),
    })
}

/// Converts the store's response into the fields of a reply, or into an error.
pub fn reply_body(answer: Answer) -> Result<Body, Refusal> {
    let (code, text) = match answer {
        Answer::Done => return Ok(Body::new()),
        Answer::Value(Some(value)) => return Ok(one_field("value", value)),
        Answer::Session(SessionId(session)) => return Ok(one_field("session", session)),
        Answer::Value(None) | Answer::Missing => (Code::KEY_DOES_NOT_EXIST, "the key has no value"),
        Answer::Mismatch => (Code::PRECONDITION_FAILED, "the key has another value"),
        Answer::NoSession => (Code::SESSION_UNKNOWN, "the session is unknown"),
        Answer::Superseded => (Code::SESSION_SUPERSEDED, "the session has moved on"),
    };
    Err(Refusal::new(code, text))
}

/// The key in a body.
pub fn key(body: &Body) -> Result<u64, Refusal> {
    unsigned(body, "key")
}

fn unsigned(body: &Body, field: &str) -> Result<u64, Refusal> {
    let value = body.get(field).and_then(Json::as_u64);
    value.ok_or_else(|| Refusal::malformed("a whole number from 0", field))
}

fn integer(body: &Body, field: &str) -> Result<i64, Refusal> {
    let value = body.get(field).and_then(Json::as_i64);
    value.ok_or_else(|| Refusal::malformed("a whole number", field))
}

/// Parses the ticket of a command. `session` and `serial` must be given together or not at all.
fn ticket(body: &Body) -> Result<Option<Ticket>, Refusal> {
    let field = |name| body.get(name).map(|_| unsigned(body, name)).transpose();
    let missing = |name, given| Refusal::malformed(&format!("a whole number with `{given}`"), name);
    match (field("session")?, field("serial")?) {
        (None, None) => Ok(None),
        (Some(session), Some(serial)) => Ok(Some(Ticket {
            session: SessionId(session),
            serial,
        })),
        (Some(_), None) => Err(missing("serial", "session")),
        (None, Some(_)) => Err(missing("session", "serial")),
    }
}

#[doc(hidden)] // former names
pub use self::{parse_call as asked, parse_request as asked_apart, reply_body as answered};

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(text: &str) -> Result<Call, Refusal> {
        let body: Body = serde_json::from_str(text).unwrap();
        parse_call(body["type"].as_str().unwrap(), &body)
    }

    fn execute(ticket: Option<Ticket>, operation: Operation) -> Call {
        Call::Execute { ticket, operation }
    }

    #[test]
    fn each_operation_is_read() {
        let read = execute(None, Operation::Read { key: 3 });
        assert_eq!(ask(r#"{"type": "read", "key": 3}"#), Ok(read));
        let write = Operation::Write { key: 3, value: -4 };
        let ticket = Ticket {
            session: SessionId(7),
            serial: 1,
        };
        assert_eq!(
            ask(r#"{"type": "write", "key": 3, "value": -4, "session": 7, "serial": 1}"#),
            Ok(execute(Some(ticket), write))
        );
        let cas = Operation::Cas {
            key: 3,
            from: None,
            to: 5,
        };
        assert_eq!(
            ask(r#"{"type": "cas", "key": 3, "from": null, "to": 5}"#),
            Ok(execute(None, cas))
        );
        assert_eq!(ask(r#"{"type": "register"}"#), Ok(Call::Register));
    }

    #[test]
    fn a_malformed_request_is_refused_and_its_field_is_named() {
        let cases = [
            (r#"{"type": "read"}"#, Code::MALFORMED_REQUEST, "`key`"),
            (
                r#"{"type": "read", "key": -1}"#,
                Code::MALFORMED_REQUEST,
                "`key`",
            ),
            (
                r#"{"type": "write", "key": 1}"#,
                Code::MALFORMED_REQUEST,
                "`value`",
            ),
            (
                r#"{"type": "write", "key": 1, "value": 1.5}"#,
                Code::MALFORMED_REQUEST,
                "`value`",
            ),
            (
                r#"{"type": "cas", "key": 1, "to": 1}"#,
                Code::MALFORMED_REQUEST,
                "`from`",
            ),
            (
                r#"{"type": "write", "key": 1, "value": 1, "session": 1}"#,
                Code::MALFORMED_REQUEST,
                "`serial`",
            ),
            (
                r#"{"type": "delete", "key": 1}"#,
                Code::NOT_SUPPORTED,
                "`delete`",
            ),
        ];
        for (text, code, field) in cases {
            let refusal = ask(text).unwrap_err();
            assert_eq!(refusal.code, code, "{text}");
            assert!(refusal.text.contains(field), "{text}: {}", refusal.text);
        }
    }

    #[test]
    fn an_answer_that_leaves_the_outcome_open_is_not_definite() {
        let code = |answer| reply_body(answer).unwrap_err().code;
        for answer in [Answer::NoSession, Answer::Superseded] {
            assert!(!code(answer).is_definite());
        }
        for answer in [Answer::Mismatch, Answer::Missing] {
            assert!(code(answer).is_definite());
        }
    }
}
