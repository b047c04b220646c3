//! Checks that the other nodes serve while a few stay broken. Healing everything first would hide the
//! effect of a permanent fault.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::{LoadPace, Workers};
use tribunal_nemesis::schedule::LastFault;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::course::MinorityLoss;
use tribunal_report::phase::Phase;
use tribunal_scripts::player::Miss;

use crate::overtime::RunningLoad;
use crate::shard_writes::ShardWrites;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The minimum rate in operations per second, so that a result comes soon.
const RATE_MIN: f64 = 100.0;

/// How many kinds of operations must take effect: the most frequent ones, usually a read and a
/// write. Waiting for a rare one would take too long.
const OPERATION_KINDS: usize = 2;

#[derive(Default)]
pub struct SurvivorWatch {
    pub result: Option<MinorityLoss>,
    /// Its own clients, once those of the load are gone. Their requests may end only after the heal.
    pub workers: Option<Workers>,
}

impl SurvivorWatch {
    pub fn have_failed(&self) -> bool {
        self.result
            .as_ref()
            .is_some_and(|it| !it.missing.is_empty())
    }

    /// Waits until each of the other nodes has answered, and the most frequent operations take effect
    /// again.
    pub async fn await_service(
        &mut self,
        load: RunningLoad<'_>,
        last: LastFault,
    ) -> Result<(), Miss> {
        let (plan, run) = (load.plan, load.run());

        // With fewer clients than nodes, some nodes have none.
        let asked = run
            .client_plans()
            .iter()
            .enumerate()
            .take(plan.load.concurrency.into());
        let left = asked.filter(|(_, node)| !last.nodes().contains(&node.node));
        let indices: Vec<usize> = left.map(|(index, _)| index).collect();
        if indices.is_empty() {
            return Err(Miss::NotApplicable("needs a higher --concurrency"));
        }

        let operations = run.meter().most_frequent(OPERATION_KINDS);
        let is_in_load = run.timeline().phase() == Phase::Load;
        let _burst = (is_in_load && plan.load.rate < RATE_MIN).then(|| run.gate.begin_burst());
        if is_in_load {
            // Responses from before the fault prove nothing.
            sleep(plan.load.patience.0).await;
        }
        run.meter().forget_answers();
        if !is_in_load {
            let pace = LoadPace {
                seed: plan.seed,
                rate: plan.load.rate.max(RATE_MIN),
                patience: plan.load.patience.0,
            };
            self.workers = Some(Workers::spawn(run, &indices, pace));
        }

        let began = run.recorder.started().elapsed();
        // At least ten election timeouts.
        let limit = plan.recovery_limit().max(5 * plan.system.blocked_after());
        let mut missing = await_answers(run, &indices, &operations, limit).await;
        if missing.is_empty() {
            missing.extend(await_shards(run, last.nodes(), limit).await);
        }
        self.workers.iter_mut().for_each(|it| it.stop());

        let why = missing.join(", ");
        self.result = Some(MinorityLoss {
            last,
            nodes: run.plans.len(),
            began,
            time: run.recorder.started().elapsed() - began,
            missing,
        });
        if self.have_failed() {
            return Err(Miss::Goal(why));
        }
        Ok(())
    }
}

/// Waits until the nodes at these positions have answered, and these operations have taken effect.
/// Describes what is still missing at the limit.
async fn await_answers(
    run: &RunState,
    indices: &[usize],
    operations: &[String],
    limit: Duration,
) -> Vec<String> {
    let began = Instant::now();
    // Only the time in which the harness was running counts.
    let mut awake = Duration::ZERO;
    loop {
        let (silent, failing) = run.meter().missing(indices, operations);
        let is_over = silent.is_empty() && failing.is_empty();
        if is_over || awake >= limit || began.elapsed() >= 2 * limit {
            let silent = silent
                .into_iter()
                .map(|index| node_name(run.plans[index].node));
            let silent = silent.map(|node| format!("{node} answered no client"));
            let failing = failing.into_iter().map(|f| format!("no {f} took effect"));
            return silent.chain(failing).collect();
        }

        let polled = Instant::now();
        sleep(POLL_INTERVAL).await;
        awake += polled.elapsed().min(2 * POLL_INTERVAL);
    }
}

/// Waits until every shard has taken a write. Describes one that has not at the limit.
async fn await_shards(run: &Arc<RunState>, away: &[Node], limit: Duration) -> Option<String> {
    // If no write has ever worked, this fault is not to blame.
    if !run.write_outcomes().is_any_acknowledged {
        return None;
    }
    let key = ShardWrites::start(run, away)
        .find_stalled_key(limit)
        .await?;
    Some(format!("no write to key {key} took effect"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;

    /// n1 reads at once, and n2 writes after `delay_s`. The harness first stands still for `stall_s`.
    async fn find_missing(delay_s: u64, stall_s: u64) -> Vec<String> {
        let (run, _folder) = testing::fake_run(|_, _| unreachable!("the test counts the answers"));
        let clients = async {
            run.meter().record_answer(0, Some("read"));
            let delay = sleep(Duration::from_secs(delay_s));
            tokio::time::advance(Duration::from_secs(stall_s)).await;
            delay.await;
            run.meter().record_answer(1, Some("write"));
        };

        let operations = ["read", "write"].map(str::to_owned);
        let waiting = await_answers(&run, &[0, 1], &operations, Duration::from_secs(30));
        tokio::join!(waiting, clients).0
    }

    #[tokio::test(start_paused = true)]
    async fn the_other_nodes_have_until_the_deadline() {
        assert!(find_missing(29, 0).await.is_empty());
        assert_eq!(
            find_missing(31, 0).await,
            ["n2 answered no client", "no write took effect"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_harness_extends_the_deadline_to_twice_its_length_at_most() {
        assert!(find_missing(59, 40).await.is_empty());
        assert_eq!(find_missing(61, 40).await.len(), 2);
    }
}
