//! Waits until the cluster serves again after the last heal, and no transaction is in doubt.
//!
//! The run's `course` gets either the time that the recovery took (`recovered`), or the reason why
//! the cluster did not recover (`stuck`).

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::readiness;
use tribunal_nemesis::node_name;
use tribunal_record::course::{NoRecovery, Symptom};

use crate::{Conductor, in_doubt};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Conductor<'_> {
    pub(super) async fn await_recovery(&mut self) {
        let cluster = &*self.running.live;
        let began = Instant::now();
        let restart_limit = cluster.run.system.patience().restart;
        let needed = restart_limit.max(self.plan.recovery_limit());
        let limit = self.less_earlier_wait(self.limit_for(needed), &Symptom::NoService);
        match readiness::await_all_ready(cluster, began + limit).await {
            Ok(()) => {
                let time = began.elapsed();
                match self.await_steady_nodes(began, limit).await {
                    Ok(()) => self.course.recovered = Some(time),
                    Err(stuck) => {
                        self.course.stuck = Some(stuck);
                        self.course.has_unready_node = true;
                    }
                }
            }
            Err(last_error) => {
                // Add the time that a check after a scenario has already waited for service.
                let time = began.elapsed() + self.course.time_waited_with(&Symptom::NoService);
                let why = readiness::why_not_ready(cluster, Some(&last_error)).await;
                let nodes = readiness::find_failing_nodes(cluster).await;
                // With a deadline that has passed, this checks the nodes only once.
                self.course.has_unready_node = readiness::await_nodes(cluster, Instant::now())
                    .await
                    .is_err();

                // A failing node may hang in its start, if a fault restarted it and it never got
                // ready.
                let restarted = self.nemesis.iter().flat_map(|it| it.unready_nodes());
                let unready = restarted.filter(|node| nodes.contains(node)).collect();
                self.course.hung_nodes = readiness::find_hung_nodes(cluster, unready).await;
                self.course.stuck = Some(NoRecovery { time, why, nodes });
            }
        }

        let has_transactions = self.in_doubt.is_some();
        if has_transactions {
            // A node in doubt can ask all others once in each election timeout.
            let limit = self.limit_for(6 * self.election_timeout());
            self.course.termination = in_doubt::await_decisions(cluster, limit).await;
        }
    }

    /// Waits until no node has failed recently. A node in a crash loop may look ready between its
    /// failures.
    async fn await_steady_nodes(&self, began: Instant, limit: Duration) -> Result<(), NoRecovery> {
        let cluster = &*self.running.live;
        loop {
            let failures = cluster.restarts().recent_failures();
            let Some(first) = failures.first() else {
                return Ok(());
            };
            if began.elapsed() >= limit {
                let why = format!(
                    "{} fails again and again: it {}",
                    node_name(first.node),
                    first.exit
                );
                return Err(NoRecovery {
                    time: began.elapsed(),
                    why: cluster.with_log_tail(first.node, &why),
                    nodes: failures.iter().map(|it| it.node).collect(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}
