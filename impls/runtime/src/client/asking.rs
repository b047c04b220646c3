//! Sends a request to the nodes of a cluster until its outcome is known. The rules are in
//! [`outcome`](super::outcome).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout_at};
use tribunal_histories::shown::error_chain;

use super::connection::{Connection, Idle};
use super::outcome::{Attempt, Course, Next, Verdict};
use super::understood;
use crate::adapter::{ClientOptions, NodeNumber};
use crate::service::Body;

/// The pause between two attempts.
const REST: Duration = Duration::from_millis(25);

/// The time after which another node is asked, unless retries are disabled.
const PATIENCE: Duration = Duration::from_millis(1000);

#[derive(Debug)]
pub(super) struct Asking {
    home: NodeNumber,
    nodes: BTreeMap<NodeNumber, SocketAddr>,
    pub(super) options: ClientOptions,
    connections: Idle,
    pub(super) asked_last: NodeNumber,
}

impl Asking {
    /// `nodes` are the client addresses of all nodes. `home` is asked first.
    pub(super) fn new(
        home: NodeNumber,
        nodes: BTreeMap<NodeNumber, SocketAddr>,
        options: ClientOptions,
    ) -> Asking {
        Asking {
            home,
            nodes,
            options,
            connections: Idle::default(),
            asked_last: home,
        }
    }

    /// Repeats attempts until the operation has an outcome, or until `deadline`.
    pub(super) async fn pursue(
        &mut self,
        mut course: Course,
        body: &Body,
        deadline: Instant,
    ) -> Verdict<Body> {
        let mut node = self.home;
        loop {
            let attempt = self.attempt(node, body, deadline).await;
            match course.after(attempt) {
                Next::End(verdict) => return verdict,
                Next::Ask(leader) if self.nodes.contains_key(&leader) => node = leader,
                Next::Ask(_) | Next::AskAgain => {
                    if Instant::now() + REST >= deadline {
                        return course.give_up();
                    }
                    sleep(REST).await;
                    node = self.node_after(node);
                }
            }
            if Instant::now() >= deadline {
                return course.give_up();
            }
        }
    }

    async fn attempt(&mut self, node: NodeNumber, body: &Body, deadline: Instant) -> Attempt<Body> {
        self.asked_last = node;
        let limit = match self.options.retry {
            true => deadline.min(Instant::now() + PATIENCE),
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
        let dest = format!("n{node}");
        match timeout_at(limit, connection.ask(&dest, body.clone())).await {
            Ok(Ok(reply)) => {
                // A connection with an open request is not reused.
                self.connections.insert(node, connection);
                understood(body, reply)
            }
            Ok(Err(error)) => Attempt::Lost(error_chain(&error)),
            Err(_) => Attempt::Lost(format!("no answer from n{node} in time")),
        }
    }

    /// The next node in circular order.
    fn node_after(&self, node: NodeNumber) -> NodeNumber {
        let next = self.nodes.range(node.saturating_add(1)..).next();
        next.or_else(|| self.nodes.iter().next())
            .map_or(node, |(node, _)| *node)
    }

    /// The number of redirects that a client follows without a pause.
    pub(super) fn redirects_max(&self) -> u32 {
        self.nodes.len() as u32
    }
}
