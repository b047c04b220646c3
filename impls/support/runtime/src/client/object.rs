//! A client of a machine that provides a single object.
//!
//! Requests are lines of JSON with a `body`. The body's field `type` is the name of the operation,
//! and its fields `key` and `value` are as in a history. The history records the `value` of the
//! answer.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::json;
use tokio::time::Instant;
use tribunal_histories::Value;

use super::outcome::OpOutcome;
use super::retry::Requester;
use crate::adapter::{BoxFuture, Client, ClientOptions, Completion, Invocation, NodeNumber};
use crate::service::one_field;

/// A client of an object. It repeats only reads, because a repeated change would count twice.
#[derive(Debug)]
pub struct ObjectClient {
    requester: Requester,
    /// The operation that only reads, if there is one.
    read: Option<String>,
}

impl ObjectClient {
    /// A client that prefers `home`. `nodes` are the client addresses of all nodes, and `read` is
    /// the operation that only reads.
    pub fn new(
        home: NodeNumber,
        nodes: BTreeMap<NodeNumber, SocketAddr>,
        options: ClientOptions,
        read: Option<String>,
    ) -> Self {
        let requester = Requester::new(home, nodes, options);
        ObjectClient { requester, read }
    }

    async fn perform(&mut self, invocation: &Invocation) -> Completion {
        let mut body = one_field("type", invocation.f.as_str());
        for (field, value) in [("key", &invocation.key), ("value", &invocation.value)] {
            if *value != Value::Null {
                body.insert(field.to_owned(), json!(value));
            }
        }
        let reads = self.read.as_ref() == Some(&invocation.f);
        let retries = reads && self.requester.options.retry;
        // `reads` makes a lost response a definite failure. `retries` allows another attempt.
        let retry = self.requester.retry_state(reads, retries);
        let deadline = Instant::now() + self.requester.options.timeout;
        match self.requester.send(retry, &body, deadline).await {
            OpOutcome::Ok(mut reply) => {
                let value = serde_json::from_value(reply.remove("value").unwrap_or_default());
                let unreadable = |why| Completion::Info(format!("the node answered {why}"));
                value.map_or_else(unreadable, Completion::Ok)
            }
            other => other.completion(|_| Value::Null),
        }
    }
}

impl Client for ObjectClient {
    fn invoke<'a>(&'a mut self, invocation: &'a Invocation) -> BoxFuture<'a, Completion> {
        Box::pin(self.perform(invocation))
    }

    fn node(&self) -> NodeNumber {
        self.requester.last_node
    }
}
