//! Sends a request to the nodes of a cluster until its outcome is known. The rules are in
//! [`outcome`](super::outcome).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use tribunal_histories::escape::error_chain;

use super::connection::Connection;
use super::outcome::{Attempt, NextAttempt, OpOutcome, RetryState};
use super::parse_reply;
use crate::adapter::{ClientOptions, NodeNumber};
use crate::service::Body;

const RETRY_PAUSE: Duration = Duration::from_millis(25);

/// The time after which another node is asked, unless retries are disabled.
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(1000);

/// Holds a client's connections to the nodes, and sends its requests over them.
#[derive(Debug)]
pub(super) struct Requester {
    home: NodeNumber,
    pub(super) nodes: BTreeMap<NodeNumber, SocketAddr>,
    pub(super) options: ClientOptions,
    pub(super) connections: BTreeMap<NodeNumber, Connection>,
    /// The node of the latest attempt.
    pub(super) last_node: NodeNumber,
}

impl Requester {
    /// `nodes` are the client addresses of all nodes. `home` is asked first.
    pub(super) fn new(
        home: NodeNumber,
        nodes: BTreeMap<NodeNumber, SocketAddr>,
        options: ClientOptions,
    ) -> Requester {
        Requester {
            home,
            nodes,
            options,
            connections: BTreeMap::new(),
            last_node: home,
        }
    }

    /// Repeats attempts until the operation has an outcome, or until `deadline`.
    pub(super) async fn send(
        &mut self,
        mut retry: RetryState,
        body: &Body,
        deadline: Instant,
    ) -> OpOutcome<Body> {
        let mut node = self.home;
        loop {
            match retry.after(self.attempt(node, body, deadline).await) {
                NextAttempt::End(verdict) => return verdict,
                NextAttempt::Ask(leader) if self.nodes.contains_key(&leader) => node = leader,
                NextAttempt::Ask(_) | NextAttempt::AskAgain => {
                    if Instant::now() + RETRY_PAUSE >= deadline {
                        return retry.give_up();
                    }
                    sleep(RETRY_PAUSE).await;
                    // Try the next node in order, and wrap around after the last.
                    let next = self.nodes.keys().find(|other| **other > node);
                    node = *next.or(self.nodes.keys().next()).unwrap_or(&node);
                }
            }
            if Instant::now() >= deadline {
                return retry.give_up();
            }
        }
    }

    async fn attempt(&mut self, node: NodeNumber, body: &Body, deadline: Instant) -> Attempt<Body> {
        self.last_node = node;
        let limit = match self.options.retry {
            true => deadline.min(Instant::now() + ATTEMPT_TIMEOUT),
            false => deadline,
        };
        let Some(address) = self.nodes.get(&node) else {
            return Attempt::NotSent(format!("n{node} is not a node of the cluster"));
        };
        let kept = self.connections.remove(&node);
        let mut connection = match Connection::kept_or_new(kept, node, *address, limit).await {
            Ok(connection) => connection,
            Err(why) => return Attempt::NotSent(why),
        };
        match timeout_at(limit, connection.ask(&format!("n{node}"), body.clone())).await {
            Ok(Ok(reply)) => {
                // Keep the connection only after a reply: a connection with an open request is not
                // reused.
                self.connections.insert(node, connection);
                parse_reply(body, reply)
            }
            Ok(Err(error)) => Attempt::Lost(error_chain(&error)),
            Err(_) => Attempt::Lost(format!("no response from n{node} in time")),
        }
    }

    /// Creates the retry state of an operation, which may follow one redirect per node without a
    /// pause.
    pub(super) fn retry_state(&self, read: bool, retry: bool) -> RetryState {
        RetryState::new(read, retry, self.nodes.len() as u32)
    }
}
