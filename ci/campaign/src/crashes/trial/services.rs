//! Restarts a system of several services in the order of `depends-on`.
//!
//! A service with `once` does not run again: its work is on the disks of the others.

use std::time::Duration;

use tribunal_adapter::System;
use tribunal_adapter::stack::{Stack, StackService};
use tribunal_cluster::readiness::find_failing_nodes;
use tribunal_nemesis::process::ProcessState;
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_plan::edges::lasting_dependencies;
use tribunal_report::phase::Phase;

use super::{StartFailure, TrialCluster};

/// The time for all services to restart: the sum of their limits along the longest way.
pub fn restart_limit(stack: &Stack, system: &dyn System) -> Duration {
    let services = stack.lasting_services();
    let limits = services.map(|service| limit_until_ready(stack, service, system));
    limits.max().unwrap_or_default()
}

fn limit_until_ready(stack: &Stack, service: &StackService, system: &dyn System) -> Duration {
    let needed = dependencies_of(stack, service).into_iter();
    let waiting = needed.map(|it| limit_until_ready(stack, it, system)).max();
    waiting.unwrap_or_default() + system.patience_with(*service.nodes().start()).restart
}

fn dependencies_of<'a>(stack: &'a Stack, service: &StackService) -> Vec<&'a StackService> {
    let names = lasting_dependencies(stack, service);
    names.iter().filter_map(|it| stack.service(it)).collect()
}

impl TrialCluster {
    /// Leaves all further restarts of services to the trials. One that is still due could otherwise
    /// come while the disks are replaced.
    pub(super) fn end_supervision(&self) {
        let mut timeline = self.running.live.run.timeline();
        if self.plan.system.info.stack().is_some() && timeline.phase() != Phase::Stop {
            timeline.enter(Phase::Stop);
        }
    }

    /// Starts each service when those on which it depends are ready. Returns a failure if a node
    /// ends for good meanwhile. `waiting` says what is missing so far.
    pub(super) async fn start_services(
        &self,
        waiting: &mut String,
    ) -> anyhow::Result<Option<StartFailure>> {
        let Some(stack) = self.plan.system.info.stack() else {
            return Ok(None);
        };
        let mut attempt = self.begin_attempt(Vec::new());
        let mut unstarted: Vec<&StackService> = stack.lasting_services().collect();

        loop {
            for service in std::mem::take(&mut unstarted) {
                if self
                    .can_start(stack, service, &attempt.nodes, waiting)
                    .await
                {
                    for node in service.nodes() {
                        self.running.live.host.restart_in_doubt(node).await?;
                        attempt.nodes.push(node);
                    }
                } else {
                    unstarted.push(service);
                }
            }

            if unstarted.is_empty() {
                return Ok(None);
            }
            if let Some(failure) = self.find_exit(&mut attempt, "does not start").await {
                return Ok(Some(failure));
            }
        }
    }

    async fn can_start(
        &self,
        stack: &Stack,
        service: &StackService,
        started: &[Node],
        waiting: &mut String,
    ) -> bool {
        let needed = dependencies_of(stack, service);
        for node in needed.into_iter().flat_map(StackService::nodes) {
            if !started.contains(&node) {
                return false;
            }
            if let Err(why) = self.running.live.ready(node).await {
                *waiting = format!("{} does not start: {why}", node_name(node));
                return false;
            }
        }
        true
    }

    /// Restarts the services that have ended, and returns a failure if one must stay down. No
    /// request would notice the end of a worker.
    pub(super) async fn find_ended_service(&self) -> Option<StartFailure> {
        self.plan.system.info.stack()?;
        let mut attempt = self.begin_attempt(self.running.live.nodes());
        self.find_exit(&mut attempt, "starts, and then ends").await
    }

    /// The last words of the node that most likely keeps the cluster from serving.
    pub(super) async fn find_cause_of_silence(&self, crashed: Node) -> String {
        let live = &self.running.live;
        if self.plan.system.info.stack().is_none() {
            return self.last_words(crashed);
        }

        // The others still wait for their turn.
        let is_running =
            |node: &Node| matches!(live.host.state(*node), ProcessState::Running { .. });
        let mut failing = find_failing_nodes(live).await;
        if failing.contains(&crashed) && is_running(&crashed) {
            failing = vec![crashed];
        }

        let node = failing.into_iter().find(is_running).unwrap_or(crashed);
        format!("{}: {}", node_name(node), self.last_words(node))
    }
}
