//! Plays the `await` steps of a scenario, through the `Stage`, which is the interface to the
//! cluster. A node is *away* if it is down, paused or cut off.
//!
//! | `await …` | waits until | usual limit |
//! |---|---|---|
//! | `25 writes`, `success` | so many new writes, or any new operation, have succeeded | long |
//! | `3 requests at old` | clients have sent so many requests to the node | short |
//! | `open-write` | a write is under way | short |
//! | `responses` | half of the open requests have ended | short |
//! | `write-traffic at db` | one of the nodes takes part in a write | short |
//! | `send at old` | one of the nodes has sent data to another node | short |
//! | `5000 keys`, `100 MB` | extra clients have written so much | 2 × long |
//! | `catch-up at old` | the nodes are close behind the others | 2 × long |
//! | `effect` | the latest fault has taken effect | short |
//! | `survivors` | each node that the fault has spared serves | set by the stage |
//! | `service` | the nodes that are not away have taken over | set by the stage |
//! | `failover` | the same, and the leader has changed | set by the stage |
//! | `leader`, `log 'saved'` | a node leads, or has logged a match | long |
//!
//! The long limit is the time in which the system must recover from a fault (`recovery_limit`). The
//! short one is the time in which every client sends another request (`request_limit`). `--within`
//! replaces either. A wait that runs out is a `Miss`, and its round does not count.
//!
//! The module `effects` plays `effect` and `survivors`. The module `leaders` plays `service`,
//! `failover` and `leader`.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::schedule::Targets;
use tribunal_nemesis::{LogPattern, Node};

use super::{Miss, POLL_INTERVAL, Round, Stage};
use crate::Step;
use crate::observations::Goal;
use crate::wait::{Condition, Wait};

/// The pause between polls for a sent message: tokio's shortest sleep. The next step should come
/// before the response does.
const SEND_POLL_INTERVAL: Duration = Duration::from_millis(1);

impl<S: Stage> Round<'_, S> {
    pub(super) async fn wait(&mut self, wait: &Wait) -> Result<(), Miss> {
        // `at` has the nodes that the wait is about, and `excluded` those whose operations do not
        // count. A step with `at` excludes all other nodes. Any other step excludes the nodes that
        // stay away until a later step, but not a node that returns by itself.
        let mut excluded = self.held_away();
        let mut at = Vec::from_iter(1..=self.node_count());
        if let Some(list) = &wait.at {
            at = self.names.nodes(list).map_err(Miss::Goal)?;
            let all_nodes = self.order.nodes.iter().copied();
            excluded = all_nodes.filter(|node| !at.contains(node)).collect();
        }

        let (long, short) = (self.stage.recovery_limit(), self.stage.request_limit());
        // The first five conditions are about the clients' operations, and become a `Goal`. The
        // others have their own waits.
        let (goal, usual_limit) = match wait.condition {
            Condition::Writes(count) => (Goal::Writes(count), long),
            Condition::Success => (Goal::AnySuccess, long),
            // This condition always names a single node.
            Condition::Requests(count) => (Goal::RequestsAt(at[0], count), short),
            Condition::OpenWrite => {
                let node_or_any = wait.at.as_ref().and(Some(at[0]));
                (Goal::OpenWrite(node_or_any), short)
            }
            Condition::Responses => (Goal::OpenRequestsEnd, short),
            Condition::WriteTraffic => {
                let limit = wait.within.unwrap_or(short);
                return self.stage.await_write_traffic(&at, limit).await;
            }
            Condition::Send => return self.await_send(&at, wait.within.unwrap_or(short)).await,
            // Ballast is data that only makes the system's state or log large.
            Condition::Ballast(ballast) => {
                let limit = wait.within.unwrap_or(2 * long);
                return self.stage.add_ballast(ballast, &excluded, limit).await;
            }
            Condition::CatchUp => {
                let limit = wait.within.unwrap_or(2 * long);
                return self.stage.await_catch_up(&at, limit).await;
            }
            Condition::Effect => return self.await_effect(wait).await,
            Condition::Survivors => return self.await_survivors().await,
            Condition::Service | Condition::Failover => return self.await_failover(wait).await,
            Condition::Leader => {
                return self.await_leader_at(&at, wait.within.unwrap_or(long)).await;
            }
            Condition::Log(pattern) => {
                return self
                    .await_log(pattern, &at, wait.within.unwrap_or(long))
                    .await;
            }
        };

        let limit = wait.within.unwrap_or(usual_limit);
        if self.stage.await_goal(goal, &excluded, limit).await {
            return Ok(());
        }
        Err(Miss::Goal(match (goal, &wait.at) {
            // Name the nodes that the step has asked for. The excluded nodes need not be away.
            (Goal::Writes(_), Some(_)) => {
                format!("{} at {}", goal.describe_miss(&[]), Targets::Nodes(at))
            }
            // Name the excluded nodes, as being away.
            _ => goal.describe_miss(&excluded),
        }))
    }

    async fn await_send(&self, nodes: &[Node], limit: Duration) -> Result<(), Miss> {
        let began = Instant::now();
        let has_sent = |node: &Node| self.stage.last_sent(*node) >= Some(began);
        while !nodes.iter().any(has_sent) {
            if began.elapsed() >= limit {
                let nodes = Targets::Nodes(nodes.to_vec());
                return Err(Miss::Goal(format!("{nodes} sent nothing to another node")));
            }
            sleep(SEND_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Starts watching the logs for the `await log` steps from `position` up to the next *action*:
    /// a fault, a heal, a start or a command. This is called before the step at `position` is
    /// taken, because a node may log the awaited line while that step is still under way.
    pub(super) fn watch_logs_from(&mut self, position: usize) {
        let following = self.steps[position + 1..]
            .iter()
            .take_while(|it| !it.is_action());
        let mut patterns = Vec::new();
        for step in [&self.steps[position]].into_iter().chain(following) {
            if let Step::Await(wait) = step
                && let Condition::Log(pattern) = wait.condition
            {
                patterns.push(pattern);
            }
        }
        if !patterns.is_empty() {
            self.stage.operator().watch_logs(&patterns);
        }
    }

    async fn await_log(
        &mut self,
        pattern: LogPattern,
        nodes: &[Node],
        limit: Duration,
    ) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.stage.operator().take_log_line(pattern, nodes) {
            // The stage is *broken* once the run has found a problem, so the wait is pointless.
            if Instant::now() >= deadline || self.stage.is_broken() {
                let nodes = Targets::Nodes(nodes.to_vec());
                return Err(Miss::Goal(format!(
                    "no new line in the log of {nodes} matched"
                )));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
