//! A client that asks a node's failure detector which nodes it suspects.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::Value as Json;
use tokio::time::timeout;
use tribunal_histories::Value;
use tribunal_histories::escape::error_chain;

use super::connection::Connection;
use super::retry::Requester;
use crate::adapter::{
    BoxFuture, Client, ClientError, ClientOptions, Completion, Invocation, NodeNumber,
};
use crate::service::{Body, one_field};

/// The operation, the type of its body, and the field of its reply.
pub const SUSPECTS: &str = "suspects";

/// A client of failure detectors. It asks only the node in the key, because suspicions differ.
#[derive(Debug)]
pub struct SuspectsClient {
    requester: Requester,
}

impl SuspectsClient {
    /// Creates a client. `nodes` are the client addresses. `home` is reported as the client's node
    /// until the first request.
    pub fn new(
        home: NodeNumber,
        nodes: BTreeMap<NodeNumber, SocketAddr>,
        options: ClientOptions,
    ) -> SuspectsClient {
        let requester = Requester::new(home, nodes, options);
        SuspectsClient { requester }
    }

    async fn perform(&mut self, invocation: &Invocation) -> Completion {
        // The operation's key names the node to ask, such as `n2`.
        let found = self.requester.nodes.iter().find(|(node, _)| {
            invocation.f == SUSPECTS && invocation.key == Value::Text(format!("n{node}"))
        });
        let Some((node, address)) = found.map(|(node, address)| (*node, *address)) else {
            let Invocation { f, key, .. } = invocation;
            return Completion::Fail(format!("this client does not support `{f}` of {key}"));
        };
        self.requester.last_node = node;
        let limit = self.requester.options.timeout;
        // The request changes nothing, so a missing answer is a failure.
        match timeout(limit, self.ask(node, address)).await {
            Ok(Ok(suspects)) => Completion::Ok(suspects),
            Ok(Err(error)) => Completion::Fail(error_chain(&error)),
            Err(_) => Completion::Fail(format!("no response within {limit:?}")),
        }
    }

    /// Asks one node for its suspects. The connection is kept only after a reply, so that one with
    /// an open request is never reused.
    async fn ask(&mut self, node: NodeNumber, address: SocketAddr) -> Result<Value, ClientError> {
        let mut kept = self.requester.connections.remove(&node);
        let mut connection = match kept.take_if(|kept| !kept.is_closed()) {
            Some(connection) => connection,
            None => Connection::open(address).await?,
        };
        let body = one_field("type", SUSPECTS);
        let reply = connection.ask(&format!("n{node}"), body).await?;
        self.requester.connections.insert(node, connection);
        parse_suspects(&reply)
    }
}

fn parse_suspects(reply: &Body) -> Result<Value, ClientError> {
    // Only an error has the field `text`.
    if let Some(text) = reply.get("text").and_then(Json::as_str) {
        return Err(ClientError::Refused(text.to_owned()));
    }
    let expected = || ClientError::Protocol("expected names of nodes in `suspects`".to_owned());
    let names = reply.get(SUSPECTS).and_then(Json::as_array);
    let name = |name: &Json| name.as_str().map(|name| Value::Text(name.to_owned()));
    let names: Option<Vec<Value>> = names.ok_or_else(expected)?.iter().map(name).collect();
    names.map(Value::List).ok_or_else(expected)
}

impl Client for SuspectsClient {
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(self.perform(invocation))
    }

    fn node(&self) -> NodeNumber {
        self.requester.last_node
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body(text: &str) -> Body {
        serde_json::from_str(text).unwrap()
    }

    #[test]
    fn a_reply_names_the_suspects() {
        let said = parse_suspects(&body(
            r#"{"type": "suspects_ok", "suspects": ["n2", "n5"]}"#,
        ));
        let names = ["n2", "n5"].map(|name| Value::Text(name.to_owned()));
        assert_eq!(said.unwrap(), Value::List(names.into()));
        assert!(parse_suspects(&body(r#"{"type": "suspects_ok", "suspects": [2]}"#)).is_err());
        assert!(parse_suspects(&body(r#"{"type": "suspects_ok"}"#)).is_err());
        assert!(parse_suspects(&body(r#"{"type": "error", "code": 11, "text": "no"}"#)).is_err());
    }
}
