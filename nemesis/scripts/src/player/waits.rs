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
//! A *held* fault lasts until a later step heals it. The stage is
//! *broken* once the run has found a problem, and some waits then give up early.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::schedule::Targets;
use tribunal_nemesis::{LogPattern, Node, node_name};

use super::{LEADER_POLL_INTERVAL, Miss, POLL_INTERVAL, Round, Stage, await_leader};
use crate::Step;
use crate::heal::FaultFilter;
use crate::observations::Goal;
use crate::wait::{Condition, Wait};

/// The pause between polls for a sent message: tokio's shortest sleep. The next step should come
/// before the response does.
const SEND_POLL_INTERVAL: Duration = Duration::from_millis(1);

impl<S: Stage> Round<'_, S> {
    pub(super) async fn wait(&mut self, wait: &Wait) -> Result<(), Miss> {
        // `at` has the nodes that the wait is about, and `excluded` those whose operations do not
        // count. By default, the excluded nodes are those that stay away until a later step. A node
        // that returns by itself is not excluded.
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
            // `describe_miss` presents its nodes as away. Here, only `at` has excluded them.
            (Goal::Writes(_), Some(_)) => {
                format!("{} at {}", goal.describe_miss(&[]), Targets::Nodes(at))
            }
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

    /// Plays `await failover` and `await service`.
    ///
    /// `self.leader` is the last leader that any step has found. `self.former_leader` is the one
    /// from before the latest fault or command, which a failover must replace. If that node is
    /// away, writes without it prove the failover, and the stage waits for those. If it is not
    /// away, writes prove nothing, so another node must first report that it leads.
    async fn await_failover(&mut self, wait: &Wait) -> Result<(), Miss> {
        let away = self.away();
        // A wait with `--optional` does not require a new leader. It also keeps `former_leader`, so
        // that a later wait can still require that node's replacement.
        if !wait.is_optional {
            let is_leader_reachable = away.is_empty() || self.are_only_followers(&away);
            if wait.condition == Condition::Failover && is_leader_reachable {
                self.await_other_leader(wait, &away).await?;
            }

            // A further `await failover` needs a further change of leader. So the present leader
            // becomes the one to replace. If the last known one is away, its successor is unknown.
            self.leader.take_if(|leader| away.contains(leader));
            self.former_leader = self.leader;
        }

        // If all held faults have the same targets, pass one on as `only_fault`. If the contract
        // promises to survive that fault, the stage holds the system to the promise. But a node
        // that has never run is missing in addition to those targets, and no promise covers both.
        let have_all_started = self.unstarted.is_empty();
        let mut held = self.faults.iter().filter(|it| it.is_held);
        let first = held.next().map(|it| &it.fault);
        let only_fault = first
            .filter(|first| have_all_started && held.all(|it| it.fault.targets == first.targets));
        self.stage.await_failover(wait, &away, only_fault).await
    }

    /// Records the leader before a fault or a command, if a later step awaits a failover. The
    /// script need not have named that node.
    pub(super) async fn note_former_leader(&mut self, position: usize) {
        let mut later = self.steps[position..].iter();
        let is_needed = later
            .any(|it| matches!(it, Step::Await(wait) if wait.condition == Condition::Failover));

        // With several services, it is unknown whose leader is meant. With one, the peers of any
        // node are the whole cluster.
        let any_node = 1;
        let is_one_service = self.names.peers_of(any_node).len() == usize::from(self.node_count());
        if self.leader.is_none() && is_needed && is_one_service {
            self.leader = self
                .stage
                .leader_among(&self.present_peers_of(any_node))
                .await;
        }
        self.former_leader = self.leader;
    }

    /// Returns whether all nodes in `away` are followers of the former leader.
    fn are_only_followers(&self, away: &[Node]) -> bool {
        let Some(leader) = self.former_leader else {
            return false;
        };
        let peers = self.names.peers_of(leader);
        away.iter().all(|it| *it != leader && peers.contains(it))
    }

    /// Waits for another node to lead. If the leader is not away, only that shows a failover.
    async fn await_other_leader(&mut self, wait: &Wait, away: &[Node]) -> Result<(), Miss> {
        // Without a former leader, the caller comes here only if no node is away.
        let why =
            "no node is down, paused or cut off, and no leader is known from before the fault";
        let former = self.former_leader.ok_or(Miss::Goal(why.to_owned()))?;

        // If no node is away, the fault has slowed or restarted the leader, which may take long to
        // lose its role. If only followers are away, the leader will most likely keep it, so give
        // up soon.
        let usual_limit = if away.is_empty() {
            self.stage.recovery_limit()
        } else {
            self.stage.request_limit()
        };
        let mut others = self.present_peers_of(former);
        others.retain(|it| *it != former);

        let Some(leader) =
            await_leader(self.stage, &others, wait.within.unwrap_or(usual_limit)).await
        else {
            let name = node_name(former);
            return Err(Miss::Goal(format!(
                "the leader {name} can still be reached, and no node took its role; to wait for writes alone, write `await service`"
            )));
        };
        self.leader = Some(leader);
        Ok(())
    }

    /// Waits until one of these nodes leads. Their peers are asked too, because a leader that has
    /// just returned may not know its successor yet.
    async fn await_leader_at(&mut self, nodes: &[Node], limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        loop {
            let leaders = self
                .stage
                .current_leaders(&self.present_peers_of(nodes[0]))
                .await;
            if let Some(leader) = leaders.iter().find(|it| nodes.contains(it)) {
                self.leader = Some(*leader);
                return Ok(());
            }

            if Instant::now() >= deadline || self.stage.is_broken() {
                return Err(Miss::Goal(match leaders[..] {
                    [] => "no node reported that it leads".to_owned(),
                    _ => format!("the leader is {}", Targets::Nodes(leaders)),
                }));
            }
            sleep(LEADER_POLL_INTERVAL).await;
        }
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

    /// Waits until the held fault has taken effect, and every node that it has spared serves
    /// requests.
    async fn await_survivors(&mut self) -> Result<(), Miss> {
        // The dry run (`Outline`) has refused every script that lacks such a fault.
        let held = self.held().next().expect("the outline has found one");
        let (id, fault) = (held.id, held.fault.clone());
        self.await_effect_of(id, self.stage.request_limit()).await?;
        self.stage.await_survivors(&fault).await
    }

    /// Waits for the latest fault to take effect. With `--escalate`, retries once with a stronger
    /// fault.
    async fn await_effect(&mut self, wait: &Wait) -> Result<(), Miss> {
        let limit = wait.within.unwrap_or(self.stage.request_limit());
        let id = self.latest(&FaultFilter::default()).id;
        // A script may put optional faults on several targets, because it does not know which of
        // them has traffic. The effect of any is then enough.
        if wait.escalate.is_none()
            && self.held().count() > 1
            && self.held().all(|it| it.step.order.is_optional)
        {
            return self.await_any_effect(limit).await;
        }

        let result = self.await_effect_of(id, limit).await;
        if result.is_ok() || wait.escalate.is_none() {
            return result;
        }

        // Heal the fault and remove it from the round. Then begin it again, with the new strength.
        let mut retried = self.faults.pop().expect("it was the latest");
        self.stage.release(id);
        self.await_end_of(id, retried.step, limit).await;
        retried.fault.strength = wait.escalate;
        self.start_fault(retried.position, retried.step, retried.fault)
            .await?;

        let id = self.latest(&FaultFilter::default()).id;
        self.await_effect_of(id, limit).await
    }

    async fn await_any_effect(&self, limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.held().any(|it| self.has_effect(it.id)) {
            if Instant::now() >= deadline {
                return Err(Miss::Goal("no fault took effect".to_owned()));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn await_effect_of(&self, id: u64, limit: Duration) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        while !self.has_effect(id) && !self.stage.has_ended(id) && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        if self.has_effect(id) {
            return Ok(());
        }
        Err(Miss::Goal("no fault took effect".to_owned()))
    }
}
