//! The `await` steps of a round. Each has a time limit. A node is *away* if it is down, paused or
//! cut off. A *held* fault lasts until a later step heals it.
//!
//! The `Stage` is the player's interface to the cluster. It is *broken* once the run has found a
//! problem. A `Miss` is the reason why a round does not count.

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
        // Count only the nodes that stay away until a later step. `away()` would also count the
        // nodes that return by themselves.
        let mut away = self.held_away();
        let mut at = Vec::from_iter(1..=self.node_count());
        // With `at`, only those nodes count, so treat all others as away.
        if let Some(list) = &wait.at {
            at = self.names.nodes(list).map_err(Miss::Goal)?;
            away = self.order.nodes.clone();
            away.retain(|node| !at.contains(node));
        }

        let (recovery, request) = (self.stage.recovery_limit(), self.stage.request_limit());
        // The first five conditions are about the clients' operations, and become a `Goal`. The
        // others have their own waits.
        let (goal, usual_limit) = match wait.condition {
            Condition::Writes(count) => (Goal::Writes(count), recovery),
            Condition::Success => (Goal::AnySuccess, recovery),
            Condition::Requests(count) => (Goal::RequestsAt(at[0], count), request),
            Condition::OpenWrite => (Goal::OpenWrite(wait.at.as_ref().and(Some(at[0]))), request),
            Condition::Responses => (Goal::OpenRequestsEnd, request),
            Condition::WriteTraffic => {
                let limit = wait.within.unwrap_or(request);
                return self.stage.await_write_traffic(&at, limit).await;
            }
            Condition::Send => return self.await_send(&at, wait.within.unwrap_or(request)).await,
            // Ballast is data that only makes the system's state or log large.
            Condition::Ballast(ballast) => {
                let limit = wait.within.unwrap_or(2 * recovery);
                return self.stage.add_ballast(ballast, &away, limit).await;
            }
            Condition::CatchUp => {
                let limit = wait.within.unwrap_or(2 * recovery);
                return self.stage.await_catch_up(&at, limit).await;
            }
            Condition::Effect => return self.await_effect(wait).await,
            Condition::Survivors => return self.await_survivors().await,
            Condition::Service | Condition::Failover => return self.await_failover(wait).await,
            Condition::Leader => {
                return self
                    .await_leader_at(&at, wait.within.unwrap_or(recovery))
                    .await;
            }
            Condition::Log(pattern) => {
                return self
                    .await_log(pattern, &at, wait.within.unwrap_or(recovery))
                    .await;
            }
        };

        let limit = wait.within.unwrap_or(usual_limit);
        if self.stage.await_goal(goal, &away, limit).await {
            return Ok(());
        }
        Err(Miss::Goal(match (goal, &wait.at) {
            // The other nodes are not really away; their writes just do not count.
            (Goal::Writes(_), Some(_)) => {
                format!("{} at {}", goal.describe_miss(&[]), Targets::Nodes(at))
            }
            _ => goal.describe_miss(&away),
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

    async fn await_failover(&mut self, wait: &Wait) -> Result<(), Miss> {
        let away = self.away();
        // Only a required wait insists on a change of leader, and uses that change up.
        if !wait.is_optional {
            let is_leader_present = away.is_empty() || self.has_spared_leader(&away);
            if wait.condition == Condition::Failover && is_leader_present {
                self.await_other_leader(wait, &away).await?;
            }

            // Forget a leader that is away, so that one change of leader satisfies only one wait.
            self.leader.take_if(|leader| away.contains(leader));
            self.former_leader = self.leader;
        }

        // If all held faults have the same targets, pass one on as `only_fault`. The stage then
        // checks the contract's promise to survive it. No promise covers a fault together with
        // nodes that have never run.
        let mut held = self
            .faults
            .iter()
            .filter(|it| it.is_held && self.unstarted.is_empty());
        let first = held.next().map(|it| &it.fault);
        let only_fault = first.filter(|first| held.all(|it| it.fault.targets == first.targets));
        self.stage.await_failover(wait, &away, only_fault).await
    }

    /// Records the leader before an action, if a later step awaits a failover. The script need not
    /// have named that node.
    pub(super) async fn note_former_leader(&mut self, position: usize) {
        let mut later = self.steps[position..].iter();
        let is_needed = later
            .any(|it| matches!(it, Step::Await(wait) if wait.condition == Condition::Failover));

        // With several services, it is unknown whose leader is meant. With one, any node identifies
        // it.
        let is_one_service = self.names.peers_of(1).len() == self.order.nodes.len();
        if self.leader.is_none() && is_needed && is_one_service {
            self.leader = self.stage.leader_among(&self.present_peers_of(1)).await;
        }
        self.former_leader = self.leader;
    }

    /// Returns whether only followers of the former leader are away.
    fn has_spared_leader(&self, away: &[Node]) -> bool {
        let Some(leader) = self.former_leader else {
            return false;
        };
        let peers = self.names.peers_of(leader);
        away.iter().all(|it| *it != leader && peers.contains(it))
    }

    /// Waits for another node to lead. If the leader is not away, only that shows a failover.
    async fn await_other_leader(&mut self, wait: &Wait, away: &[Node]) -> Result<(), Miss> {
        let why =
            "no node is down, paused or cut off, and no leader is known from before the fault";
        let former = self.former_leader.ok_or(Miss::Goal(why.to_owned()))?;

        // A slow or restarted leader may take long to lose its role. A leader that has only lost a
        // follower keeps it.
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

    /// Starts watching the logs for the waits that follow `position`, up to the next action. An
    /// action may cause its line before it is over.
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
        // If several faults are held and all are optional, the effect of any is enough.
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

        // The weaker fault no longer counts for the round.
        let mut weaker = self.faults.pop().expect("it was the latest");
        self.stage.release(id);
        self.await_own_heal(id, weaker.step, limit).await;
        weaker.fault.strength = wait.escalate;
        self.start_fault(weaker.position, weaker.step, weaker.fault)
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
