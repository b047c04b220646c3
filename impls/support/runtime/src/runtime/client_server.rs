//! Serves a node's client port, which carries lines of JSON in both directions.
//!
//! Requests of one connection may be answered in any order, with the request's number in
//! `in_reply_to`. A client that closes only its own direction still gets every answer.
//! [`crate::service`] defines the format.
//!
//! ```text
//! {"src":"c1","dest":"n1","body":{"type":"status","msg_id":7}}
//! {"src":"n1","dest":"c1","body":{"type":"status_ok","in_reply_to":7,…}}
//! ```
//!
//! This file answers `init` and malformed requests at once. Every other request becomes a
//! `ClientCall`, and goes to the node's event loop with a `ReplyTo` for its response. The runtime
//! answers `status` and `crash_at` there by itself, and gives the rest to the state machine.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use serde::Deserialize;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tribunal_machine::{NodeId, View};

use super::accept::{self, BoxTask};
use super::crash::{CrashAfter, CrashPoint};
use super::event::{ClientCall, HostEvent};
use super::outbox::{Outbox, WhenFull};
use crate::service::{Body, Code, Refusal, one_field};
use crate::untyped::{BoxValue, MachineType, ServiceType};

/// The most bytes in a request.
const LINE_MAX: u64 = 1 << 20;

/// The destination of a response: the connection, and the request that it answers.
#[derive(Debug)]
pub(super) struct ReplyTo {
    pub(super) outbox: Arc<Outbox>,
    node: NodeId,
    /// The request's `src` and `msg_id`, if it has them.
    client: Option<String>,
    msg_id: Option<Json>,
    /// The type of the request's body.
    pub(super) kind: String,
    _unanswered: ReplyGuard,
}

/// A token that each unanswered request holds. Its channel closes once all tokens are dropped.
type ReplyGuard = mpsc::Sender<Infallible>;

impl ReplyTo {
    /// Answers with the fields of an `…_ok`, or with an error.
    pub(super) fn reply(self, result: Result<Body, Refusal>) {
        self.reply_with(result, Body::new());
    }

    /// Answers like `reply`, and adds `fields` to the body, whether it is a success or an error.
    pub(super) fn reply_with(self, result: Result<Body, Refusal>, fields: Body) {
        let mut body = match result {
            Ok(mut body) => {
                body.insert("type".into(), format!("{}_ok", self.kind).into());
                body
            }
            Err(refusal) => refusal.into_body(),
        };
        body.extend(fields);
        if let Some(id) = self.msg_id {
            body.insert("in_reply_to".into(), id);
        }
        let mut envelope = one_field("body", body);
        envelope.insert("src".into(), self.node.to_string().into());
        envelope.extend(self.client.map(|client| ("dest".into(), client.into())));
        let line = Json::from(envelope).to_string() + "\n";
        // `None`: a client's connection has no numbered sessions, as those of peers do.
        self.outbox.push(None, line.into_bytes());
    }
}

/// The node's status: the fields of its [`View`]. The members are included only if they can change,
/// and transactions only if the protocol has them.
pub(super) fn status_body(view: &View, repairs: bool, incarnation: u64) -> Body {
    let mut body = one_field("epoch", view.epoch);
    body.insert("leads".into(), view.leads.into());
    body.insert("committed".into(), view.committed.into());
    body.insert("applied".into(), view.applied.into());
    body.insert("digest".into(), view.digest.into());
    body.insert("compacted".into(), view.compacted.into());
    if let Some(members) = &view.members {
        let names = |nodes: &BTreeSet<NodeId>| Json::from_iter(nodes.iter().map(NodeId::to_string));
        let members = json!({
            "voters": names(&members.voters),
            "learners": names(&members.learners),
            "changing": members.is_changing,
        });
        body.insert("members".into(), members);
    }
    if let Some(open) = &view.transactions {
        let in_doubt = open.in_doubt.iter();
        let in_doubt = in_doubt.map(|(name, coordinator)| (name, coordinator.to_string()));
        let open = json!({ "undecided": open.undecided, "in_doubt": Json::from_iter(in_doubt) });
        body.insert("transactions".into(), open);
    }
    // The node is repairing its data, so further damage could lose some.
    if repairs {
        body.insert("repairs".into(), true.into());
    }
    body.insert("incarnation".into(), incarnation.into());
    // The time of day, which can be set. Only a harness that changes the clock needs it.
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    body.insert("time_of_day_ms".into(), (now.as_millis() as u64).into());
    body
}

/// The data that all client connections of a node share.
#[derive(Clone)]
pub(super) struct ClientServer {
    pub(super) node: NodeId,
    /// The protocol's `Service`, which parses the requests for its state machine.
    pub(super) served: &'static ServiceType,
    /// The queue of the node's event loop.
    pub(super) events: mpsc::Sender<HostEvent>,
    /// True if the node was started with `--crashable`, and so accepts `crash_at`.
    pub(super) crashable: bool,
}

pub(super) fn serve(server: ClientServer, listener: TcpListener) -> BoxTask {
    let serve = move |stream| -> BoxTask { Box::pin(serve_client(server.clone(), stream)) };
    Box::pin(accept::serve_all(listener, "client", Box::new(serve)))
}

async fn serve_client(server: ClientServer, stream: TcpStream) {
    let outbox = Arc::new(Outbox::new(WhenFull::Breaks));
    let _ = stream.set_nodelay(true);
    let (reader, mut writer) = stream.into_split();
    let reader = BufReader::new(reader);
    let (unanswered, mut all_answered) = mpsc::channel(1);
    let reading = async {
        read_requests(&server, reader, &outbox, unanswered).await?;
        // The client has closed its direction. Nothing is ever sent on this channel, so this waits
        // until every request has dropped its guard.
        all_answered.recv().await;
        outbox.finish();
        // Leave it to the writer to end the connection, after it has sent the last response.
        pending::<io::Result<Infallible>>().await
    };
    let error = tokio::select! {
        error = outbox.write_to(&mut writer, || None) => error,
        Err(error) = reading => error,
    };
    tracing::debug!(%error, "a client's connection ended");
}

async fn read_requests(
    server: &ClientServer,
    mut reader: BufReader<OwnedReadHalf>,
    outbox: &Arc<Outbox>,
    unanswered: ReplyGuard,
) -> io::Result<()> {
    let mut line = Vec::new();
    loop {
        line.clear();
        let mut limited = (&mut reader).take(LINE_MAX);
        limited.read_until(b'\n', &mut line).await?;
        // Without a newline, either the line has hit the limit, or the stream has ended.
        if line.last() != Some(&b'\n') {
            return match line.len() as u64 {
                LINE_MAX => Err(io::Error::other("a line is longer than any request")),
                _ => Ok(()),
            };
        }
        let mut reply_to = ReplyTo {
            outbox: outbox.clone(),
            node: server.node,
            client: None,
            msg_id: None,
            kind: String::new(),
            _unanswered: unanswered.clone(),
        };
        match parse_call(server, &line, &mut reply_to) {
            Ok(Some(call)) => {
                let event = HostEvent::Client {
                    origin: reply_to,
                    call,
                };
                if server.events.send(event).await.is_err() {
                    return Ok(());
                }
            }
            Ok(None) => reply_to.reply(Ok(Body::new())),
            Err(refusal) => reply_to.reply(Err(refusal)),
        }
    }
}

#[derive(Deserialize)]
struct RequestEnvelope {
    src: Option<String>,
    dest: Option<String>,
    body: Body,
}

/// Parses a line, and adds the destination of its answer to `reply_to`. Returns `None` for `init`,
/// which needs no work.
fn parse_call(
    server: &ClientServer,
    line: &[u8],
    reply_to: &mut ReplyTo,
) -> Result<Option<ClientCall>, Refusal> {
    let RequestEnvelope { src, dest, body } = serde_json::from_slice(line).map_err(|error| {
        let why = format!("expected a line of JSON with a `body`: {error}");
        Refusal::new(Code::MALFORMED_REQUEST, why)
    })?;
    reply_to.client = src;
    reply_to.msg_id = body.get("msg_id").cloned();
    let Some(Json::String(kind)) = body.get("type") else {
        return Err(Refusal::malformed("a name", "type"));
    };
    reply_to.kind.clone_from(kind);
    if let Some(dest) = dest.filter(|dest| *dest != server.node.to_string()) {
        let why = format!("this is {}, not {dest}", server.node);
        return Err(Refusal::new(Code::NODE_NOT_FOUND, why));
    }
    Ok(Some(match kind.as_str() {
        "init" => return Ok(None),
        "status" => ClientCall::Status,
        "crash_at" => {
            let point = crash_point(server.served.kind, &body)?;
            if !server.crashable {
                let why = "`crash_at` is for nodes that were started with --crashable";
                return Err(Refusal::new(Code::NOT_SUPPORTED, why));
            }
            ClientCall::CrashAt(point)
        }
        kind => machine_call((server.served.request)(kind, &body)?, kind, &body),
    }))
}

/// Wraps a request for the state machine. A request that adds a node is kept apart. This node must
/// first fill in facts that its state machine does not know, such as the new node's address from
/// `--peer`.
fn machine_call(request: BoxValue, kind: &str, body: &Body) -> ClientCall {
    let text = |field| body.get(field).and_then(Json::as_str);
    let adds = kind == "reconfigure" && text("change") == Some("add-learner");
    let Some(node) = text("node").and_then(NodeId::named).filter(|_| adds) else {
        return ClientCall::Request(request);
    };

    let body = body.clone();
    ClientCall::Add { node, body }
}

/// Parses the place where the node should crash. `after` names an output, such as `send` or
/// `persist`. `of`, if given, names the kind of message or record. `ordinal` counts such outputs
/// from this request on. Returns `None` without `after`, which removes an earlier crash point.
fn crash_point(machine: &MachineType, body: &Body) -> Result<Option<CrashPoint>, Refusal> {
    let Some(after) = body.get("after") else {
        return Ok(None);
    };
    let after = after.as_str().unwrap_or_default().parse::<CrashAfter>();
    let after = after.map_err(|expected| Refusal::malformed(&expected, "after"))?;
    let ordinal = body.get("ordinal").and_then(Json::as_u64);
    let ordinal = ordinal.filter(|ordinal| *ordinal > 0);
    let ordinal = ordinal.ok_or_else(|| Refusal::malformed("a number from 1", "ordinal"))?;
    let point = CrashPoint::new(after, ordinal);
    let Some(of) = body.get("of") else {
        return Ok(Some(point));
    };
    let point = point.with_kind(of.as_str().unwrap_or_default(), machine);
    point.map(Some).map_err(|known| match known.is_empty() {
        true => Refusal::malformed(&format!("nothing: {after} has no kinds"), "of"),
        false => Refusal::malformed(&format!("one of {}", known.join(", ")), "of"),
    })
}
