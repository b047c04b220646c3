//! The interface between clients and machines: JSON bodies in the format of Maelstrom.
//!
//! A message is one line, `{"src": …, "dest": …, "body": {"type": …, "msg_id": …, …}}`. The reply
//! to a body of type `x` has type `x_ok`, or is an error with one of Maelstrom's codes, and its
//! `in_reply_to` is the `msg_id`. Each system defines its own types of bodies with [`Service`].

use serde_json::{Map, Value as Json};
use tribunal_machine::{Machine, NodeId};

use crate::claims::Claim;

/// The fields of a message's body.
pub type Body = Map<String, Json>;

/// A body with a single field.
pub fn one_field(name: &str, value: impl Into<Json>) -> Body {
    let mut body = Body::new();
    body.insert(name.to_owned(), value.into());
    body
}

/// A state machine that serves requests from clients.
pub trait Service: Machine {
    /// The protocol's name for an epoch, such as `term 3`; `None` if no node leads.
    const EPOCH: Option<fn(u64) -> String> = None;

    /// Converts a body of this type to a request.
    fn request(kind: &str, body: &Body) -> Result<Self::Request, Refusal>;

    /// Converts a response to the fields of the reply, apart from `type` and `in_reply_to`. `kind`
    /// is the type of the request's body.
    fn reply(kind: &str, response: Self::Response) -> Result<Body, Refusal>;

    /// Returns the fields that the reply has even if [`Service::reply`] turns the response into an
    /// error.
    fn common_fields(response: &Self::Response) -> Body {
        let _ = response;
        Body::new()
    }

    /// Returns the claim that a node makes by sending this message. A *claim* is a statement, such
    /// as a vote, that the node logs. The harness compares claims across nodes and restarts, and
    /// reports contradictions.
    fn claim_in_message(from: NodeId, to: NodeId, message: &Self::Message) -> Option<Claim> {
        let _ = (from, to, message);
        None
    }

    /// Returns the epoch that this message promises: its sender must never be in a lower one again,
    /// even after a crash.
    fn promised_epoch(message: &Self::Message) -> Option<u64> {
        let _ = message;
        None
    }

    /// The claim that a node makes once this record is durable.
    fn claim_in_record(record: &Self::Record) -> Option<Claim> {
        let _ = record;
        None
    }

    /// The error for a request that never takes effect.
    fn refusal(why: String) -> Refusal {
        Refusal::new(Code::TEMPORARILY_UNAVAILABLE, why)
    }
}

/// An error code. Maelstrom defines those below 1000.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Code(pub u64);

impl Code {
    /// The message is for another node.
    pub const NODE_NOT_FOUND: Code = Code(1);
    /// The node does not know this type of body.
    pub const NOT_SUPPORTED: Code = Code(10);
    /// The request was not accepted, but may be later, or by another node.
    pub const TEMPORARILY_UNAVAILABLE: Code = Code(11);
    /// The body does not have the format of its type.
    pub const MALFORMED_REQUEST: Code = Code(12);
    /// The outcome is unknown: the request may have taken effect, or may yet.
    pub const CRASH: Code = Code(13);
    /// The request was aborted, and never takes effect.
    pub const ABORT: Code = Code(14);
    /// The key has no value.
    pub const KEY_DOES_NOT_EXIST: Code = Code(20);
    /// A cas found another value.
    pub const PRECONDITION_FAILED: Code = Code(22);
    /// The transaction was aborted because of a conflict with another one.
    pub const TXN_CONFLICT: Code = Code(30);
    /// The session is unknown, and so is whether an earlier copy of the command took effect.
    pub const SESSION_UNKNOWN: Code = Code(1000);
    /// The session has executed a later command, so the answer to this one is lost.
    pub const SESSION_SUPERSEDED: Code = Code(1001);

    /// Returns whether the request has definitely not taken effect, and never will.
    pub fn is_definite(self) -> bool {
        matches!(self.0, 1 | 10 | 11 | 12 | 14) || self.is_about_the_object()
    }

    /// Returns whether the error is caused by the data, and not by the node's health.
    pub fn is_about_the_object(self) -> bool {
        // 21 is Maelstrom's code for a key that already exists.
        matches!(self.0, 20 | 21 | 22 | 30)
    }
}

/// An error body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The code.
    pub code: Code,
    /// The reason in words.
    pub text: String,
    /// The node that may accept the request.
    pub leader: Option<NodeId>,
}

impl Refusal {
    /// An error without a leader.
    pub fn new(code: Code, text: impl Into<String>) -> Refusal {
        Refusal {
            code,
            text: text.into(),
            leader: None,
        }
    }

    /// The error for a malformed body.
    pub fn malformed(expected: &str, field: &str) -> Refusal {
        let why = format!("expected {expected} in `{field}`");
        Refusal::new(Code::MALFORMED_REQUEST, why)
    }

    /// Refuses all types of bodies except the expected one.
    pub fn unless(expected: &str, kind: &str) -> Result<(), Refusal> {
        if kind == expected {
            return Ok(());
        }
        let why = format!("expected init, status or {expected}, not `{kind}`");
        Err(Refusal::new(Code::NOT_SUPPORTED, why))
    }

    /// A request that another node may accept.
    pub fn redirect(leader: NodeId) -> Refusal {
        Refusal {
            leader: Some(leader),
            ..Refusal::new(Code::TEMPORARILY_UNAVAILABLE, format!("{leader} leads"))
        }
    }

    /// The fields of the error.
    pub fn into_body(self) -> Body {
        let mut body = one_field("type", "error");
        body.insert("code".into(), self.code.0.into());
        body.insert("text".into(), self.text.into());
        if let Some(leader) = self.leader {
            body.insert("leader".into(), leader.to_string().into());
        }
        body
    }
}
