//! Plays the steps that wait for a leader: `await failover`, `await service` and `await leader`.
//!
//! `await service` only waits until the nodes that are not *away* (down, paused or cut off) serve
//! clients. `await failover` also requires that the *former leader*, from before the latest fault
//! or command, was replaced. The proof of that depends on the nodes that are away:
//!
//! | away | proof of the failover |
//! |---|---|
//! | the former leader, or a node that may be it | the other nodes serve clients |
//! | no node | another node reports that it leads, within the time for a recovery |
//! | only followers of the former leader | another node reports that it leads, within a short time |
//!
//! In the second row, the fault has slowed or restarted the leader, which may take long to lose its
//! role. In the third, the leader will most likely keep its role, so the wait gives up soon.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::schedule::{ScheduledFault, Targets};
use tribunal_nemesis::{Node, node_name};

use super::faults::StartedFault;
use super::{LEADER_POLL_INTERVAL, Miss, Round, Stage, await_leader};
use crate::Step;
use crate::wait::{Condition, Wait};

/// The leaders that a round has seen. For example:
///
/// | after the step | `latest` | `former` |
/// |---|---|---|
/// | `old = leader`, which finds n1 | n1 | none |
/// | `kill old` | n1 | n1 |
/// | `await failover`, which the writes of other nodes prove | none | none |
/// | `new = leader`, which finds n2 | n2 | none |
#[derive(Default)]
pub(super) struct KnownLeaders {
    /// The last leader that a step has found.
    pub latest: Option<Node>,
    /// The leader that the next `await failover` must see replaced.
    former: Option<Node>,
}

impl<S: Stage> Round<'_, S> {
    /// Notes the former leader, before the fault or command at `position`. If no step has found
    /// that node, and a later step awaits a failover, asks the nodes.
    pub(super) async fn note_former_leader(&mut self, position: usize) {
        let mut later = self.steps[position..].iter();
        let is_needed = later
            .any(|it| matches!(it, Step::Await(wait) if wait.condition == Condition::Failover));

        // With several services, it is unknown whose leader is meant.
        let service_of_n1 = self.names.peers_of(1);
        let is_one_service = service_of_n1.len() == usize::from(self.node_count());
        if self.leaders.latest.is_none() && is_needed && is_one_service {
            self.leaders.latest = self.stage.leader_among(&self.present_peers_of(1)).await;
        }
        self.leaders.former = self.leaders.latest;
    }

    /// Plays `await failover` and `await service`.
    pub(super) async fn await_failover(&mut self, wait: &Wait) -> Result<(), Miss> {
        let away = self.away();
        // A wait with `--optional` does not require a new leader. It also keeps the former one, so
        // that a later wait can still require that node's replacement.
        if !wait.is_optional {
            let is_leader_reachable = away.is_empty() || self.are_only_followers(&away);
            if wait.condition == Condition::Failover && is_leader_reachable {
                self.await_other_leader(wait, &away).await?;
            }

            // A further `await failover` needs a further change of leader. So the present leader
            // becomes the one to replace. If the last known one is away, its successor is unknown.
            self.leaders.latest.take_if(|leader| away.contains(leader));
            self.leaders.former = self.leaders.latest;
        }

        // If the contract promises to survive this fault, the stage holds the system to that.
        let only_fault = only_held_fault(&self.faults, &self.unstarted);
        self.stage.await_failover(wait, &away, only_fault).await
    }

    /// Returns whether all nodes in `away` are followers of the former leader.
    fn are_only_followers(&self, away: &[Node]) -> bool {
        let Some(leader) = self.leaders.former else {
            return false;
        };
        let peers = self.names.peers_of(leader);
        away.iter().all(|it| *it != leader && peers.contains(it))
    }

    /// Waits until another node than the former leader reports that it leads.
    async fn await_other_leader(&mut self, wait: &Wait, away: &[Node]) -> Result<(), Miss> {
        let why =
            "no node is down, paused or cut off, and no leader is known from before the fault";
        let former = self.leaders.former.ok_or(Miss::Goal(why.to_owned()))?;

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
        self.leaders.latest = Some(leader);
        Ok(())
    }

    /// Waits until one of these nodes leads. Their peers are asked too, because a leader that has
    /// just returned may not know its successor yet.
    pub(super) async fn await_leader_at(
        &mut self,
        nodes: &[Node],
        limit: Duration,
    ) -> Result<(), Miss> {
        let deadline = Instant::now() + limit;
        loop {
            let leaders = self
                .stage
                .current_leaders(&self.present_peers_of(nodes[0]))
                .await;
            if let Some(leader) = leaders.iter().find(|it| nodes.contains(it)) {
                self.leaders.latest = Some(*leader);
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
}

/// Returns the first fault that waits for its `heal` step, if its targets are the only nodes that
/// the script keeps away. A contract's promise is about one fault, and covers no further nodes.
fn only_held_fault<'f>(
    faults: &'f [StartedFault<'_>],
    unstarted: &[Node],
) -> Option<&'f ScheduledFault> {
    if !unstarted.is_empty() {
        return None;
    }

    let mut held = faults.iter().filter(|it| it.is_held);
    let first = &held.next()?.fault;
    held.all(|it| it.fault.targets == first.targets)
        .then_some(first)
}
