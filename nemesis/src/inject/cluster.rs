//! Requests to the cluster, which are repeated until the status of its nodes shows their effect.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::{Duration, Instant};

use tribunal_adapter::node_names::declared_stack;

use super::{RetryUntil, join_all, within};
use crate::cluster::{Administration, Leader, Members, NodeStatus};
use crate::fault::FaultOption;
use crate::nemesis::NemesisCore;
use crate::process::ProcessState;
use crate::vocabulary::{FaultKind, Node};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl NemesisCore {
    pub(crate) fn admin(&self) -> Result<&dyn Administration, &'static str> {
        let admin = self.cluster.administration();
        admin.ok_or("the cluster does not support such requests")
    }

    /// Repeats `attempt` until it succeeds or the deadline passes. On failure, returns the last
    /// error.
    pub(crate) async fn retry<T, F: Future<Output = Result<T, String>>>(
        &self,
        until: RetryUntil,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T, String> {
        let (deadline, heeds_stop) = match until {
            RetryUntil::Install(deadline) => (deadline, true),
            RetryUntil::Heal(deadline) => (deadline, false),
        };
        let mut why = "there was no time left".to_owned();
        while Instant::now() < deadline && !(heeds_stop && self.is_stopping()) {
            let left = deadline.saturating_duration_since(Instant::now());
            match within(left, attempt()).await {
                Some(Ok(done)) => return Ok(done),
                Some(Err(reason)) => why = reason,
                // The deadline cut this attempt short, so report the error of the previous attempt.
                None => return Err(why),
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Err(why)
    }

    /// Returns the node that claims to lead in the highest epoch, with its status.
    pub(crate) async fn leader_status(&self) -> Result<(Leader, NodeStatus), String> {
        let statuses = self.statuses().await?;
        let leaders = statuses.into_iter().filter(|(_, status)| status.leads);
        let newest = leaders.max_by_key(|(_, status)| status.epoch);
        let (node, status) = newest.ok_or("no node reports that it leads")?;
        let epoch = status.epoch;
        Ok((Leader { node, epoch }, status))
    }

    /// Returns the leader, and the members that it reports.
    pub(crate) async fn members(&self) -> Result<(Leader, Members), String> {
        let (leader, status) = self.leader_status().await?;
        let members = status.members.ok_or("the leader reports no members")?;
        Ok((leader, members))
    }

    pub(crate) async fn statuses(&self) -> Result<BTreeMap<Node, NodeStatus>, String> {
        // `standings` asks all nodes for their status, and `limits.leader` is the limit for that
        // request.
        let reply = within(self.limits.leader, self.admin()?.standings()).await;
        reply.ok_or("no node reported its status in time".to_owned())
    }

    pub(crate) async fn await_reply(
        &self,
        request: impl Future<Output = Result<(), String>>,
    ) -> Result<(), String> {
        let answer = within(self.limits.administration, request).await;
        answer.unwrap_or_else(|| Err("no response in time".to_owned()))
    }

    /// Repeats the request to add a node until the node is a voter.
    pub(crate) async fn rejoin(&self, node: Node) -> Result<(), String> {
        let limit = Instant::now() + self.limits.rejoin;
        let attempt = || async move {
            let (leader, members) = self.members().await?;
            if members.voters.contains(&node) && !members.is_changing {
                return Ok(());
            }
            self.await_reply(self.admin()?.add(leader.node, node))
                .await?;
            // The next attempt checks the effect of this request.
            Err("it is not a voter yet".to_owned())
        };
        self.retry(RetryUntil::Heal(limit), attempt).await
    }

    /// Adds every removed member again. Returns the nodes for which that failed, with the reasons.
    pub(crate) async fn sweep_members(&self) -> Vec<(Node, String)> {
        let expelled = self.lock().removed.clone();
        if self.admin().is_err() {
            return Vec::new();
        }
        let rejoining = expelled.into_iter().map(|node| async move {
            let left = self.rejoin(node).await.err()?;
            Some((node, format!("it is not a voter again: {left}")))
        });
        join_all(rejoining).await.into_iter().flatten().collect()
    }

    /// Returns the nodes of the same service as `node`, including `node`.
    pub(crate) fn peers_of(&self, node: Node) -> Vec<Node> {
        // The stack is the list of the system's services. A system without one is a single service.
        let stack = declared_stack();
        match stack.as_ref().and_then(|stack| stack.service_of(node)) {
            Some(service) => service.nodes().collect(),
            None => self.cluster.nodes(),
        }
    }

    /// Returns whether a node runs, and no fault on processes has claimed it. A fault *claims* its
    /// nodes from its start until its heal.
    pub(crate) fn is_healthy(&self, node: Node) -> bool {
        let state = self.lock();
        let untouched = !state.claims.contains_key(&node) && !state.killed.contains(&node);
        untouched && self.is_running(node)
    }

    /// Like `is_healthy`, but also accepts a running node that has been asked to crash at a chosen
    /// place.
    pub(crate) fn is_up(&self, node: Node) -> bool {
        let claim = self.lock().claims.get(&node).map(|(_, fault)| *fault);
        match claim.is_some_and(|fault: FaultKind| fault.has_option(FaultOption::Crash)) {
            true => self.is_running(node),
            false => self.is_healthy(node),
        }
    }

    pub(crate) fn is_running(&self, node: Node) -> bool {
        let state = self.cluster.processes().state(node);
        matches!(state, ProcessState::Running { .. })
    }
}
