//! The check after a scenario: every node is ready and responds, writes are acknowledged, the user's
//! test passes, and work in the background gets done.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::BoxFuture;
use tribunal_cluster::readiness;
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::course::{Breakdown, Symptom};
use tribunal_record::followers::is_follower_refusal;
use tribunal_scripts::observations::Goal;

use crate::digests;
use crate::jobs::JobWatch;
use crate::overtime::RunningLoad;
use crate::settling::Settling;

const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// A read that is sent during an election may hang until its timeout. So it is given up early, and the
/// next one gets twice the time.
const FIRST_READ_WITHIN: Duration = Duration::from_millis(300);

/// A node that has not responded by then without any fault is a standby.
const BASELINE_WITHIN: Duration = Duration::from_secs(1);

/// Fewer writes say nothing by their failures: a `cas` often fails for good reason.
const WRITES_MIN: u64 = 10;

/// Clients without any write in this time are not waited for.
const WRITES_WITHIN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Takes milliseconds, unless it waits for a test suite.
    Service,
    /// Stops the clients, compares replicas, and asks the user's model.
    BackgroundWork,
}

/// The responses of a healthy cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The others are standbys.
    OneServes,
    /// Each node serves, or says that it is not the leader.
    AllRespond,
    AllServe,
}

pub struct Health<'a> {
    load: RunningLoad<'a>,
    expected: Expected,
    /// The positions of the nodes that served last time.
    responding: Vec<usize>,
}

impl<'a> Health<'a> {
    pub fn new(load: RunningLoad<'a>) -> Health<'a> {
        Health {
            load,
            expected: Expected::OneServes,
            responding: Vec::new(),
        }
    }

    /// Learns before the first fault whether every node serves clients.
    pub async fn take_baseline(&mut self) {
        let run = self.load.run();
        if !run.has_standbys && !run.entry.has_only_tests() {
            self.expected = learn_responses(run).await;
        }
    }

    /// `None` if the system works, or if a node has crashed, which decides the verdict anyway.
    pub async fn check(&mut self, after: &str, depth: Depth) -> anyhow::Result<Option<Breakdown>> {
        let (origin, exits) = (self.load.run().recorder.started(), self.load.exits);
        let began = origin.elapsed();
        let crash = async {
            while exits.is_empty() {
                sleep(POLL_INTERVAL).await;
            }
        };

        let symptom = match depth {
            // Its reads are in the history, so they must come to an end.
            Depth::BackgroundWork => self.check_background_work().await?,
            Depth::Service => tokio::select! {
                checked = self.check_service() => checked.err(),
                () = crash => None,
            },
        };
        let after = if self.load.plan.faults.schedule_file.is_none() {
            Some(after.to_owned())
        } else {
            None
        };
        Ok(symptom.map(|symptom| Breakdown {
            after,
            symptom,
            time: began..origin.elapsed(),
        }))
    }

    async fn check_service(&mut self) -> Result<(), Symptom> {
        let (run, plan) = (self.load.run(), self.load.plan);
        let deadline = Instant::now() + plan.recovery_limit().max(run.system.patience().restart);
        if readiness::await_nodes(self.load.live, deadline)
            .await
            .is_err()
        {
            return Err(Symptom::NoService);
        }

        if !run.entry.has_only_tests() {
            self.responding = check_responses(run, self.expected, deadline).await?;

            if has_writers_everywhere(self.load) || self.expected != Expected::AllRespond {
                await_write(run, deadline).await?;
            }
        }

        match self.load.tests {
            Some(tests) if tests.must_pass_between_faults() && !tests.await_pass().await => {
                Err(Symptom::FailingTest)
            }
            _ => Ok(()),
        }
    }

    async fn check_background_work(&self) -> anyhow::Result<Option<Symptom>> {
        if digests::have_diverged(self.load.live).await {
            return Ok(Some(Symptom::DivergedReplicas));
        }

        if let Some(mut jobs) = JobWatch::new(self.load.run(), self.load.plan) {
            return jobs.check_workers().await;
        }

        let settling = Settling {
            run: self.load.run(),
            live_check: self.load.live_check,
            limit: self.load.plan.load.settle,
            silence: self.load.plan.deadlines.service(),
            is_well: true,
        };
        if settling.await_progress(&self.responding).await? {
            return Ok(None);
        }
        Ok(Some(Symptom::StalledWork))
    }
}

async fn learn_responses(run: &Arc<RunState>) -> Expected {
    for expected in [Expected::AllServe, Expected::AllRespond] {
        let responding = await_responses(run, expected, Instant::now() + BASELINE_WITHIN).await;
        if responding.len() == run.client_plans().len() {
            return expected;
        }
    }
    Expected::OneServes
}

/// Returns the positions of nodes that serve.
async fn check_responses(
    run: &Arc<RunState>,
    expected: Expected,
    deadline: Instant,
) -> Result<Vec<usize>, Symptom> {
    let (serving, responding) = if expected == Expected::AllRespond {
        tokio::join!(
            await_responses(run, Expected::OneServes, deadline),
            await_responses(run, expected, deadline),
        )
    } else {
        let serving = await_responses(run, expected, deadline).await;
        (serving.clone(), serving)
    };
    if serving.is_empty() {
        return Err(Symptom::NoService);
    }

    let silent = (0..run.client_plans().len()).find(|it| !responding.contains(it));
    if let Some(index) = silent
        && expected != Expected::OneServes
    {
        return Err(Symptom::SilentNode(node_name(run.plans[index].node)));
    }
    Ok(serving)
}

/// Reads through all nodes with clients until one or all have responded. Returns their positions.
async fn await_responses(run: &Arc<RunState>, expected: Expected, deadline: Instant) -> Vec<usize> {
    let mut readers = JoinSet::new();
    for index in 0..run.client_plans().len() {
        let reading: BoxFuture<'static, usize> =
            Box::pin(await_response(Arc::clone(run), index, expected));
        readers.spawn(reading);
    }

    let mut responding = Vec::new();
    while let Ok(Some(Ok(index))) = tokio::time::timeout_at(deadline, readers.join_next()).await {
        responding.push(index);
        if expected == Expected::OneServes {
            break;
        }
    }
    responding
}

async fn await_response(run: Arc<RunState>, index: usize, expected: Expected) -> usize {
    let may_follow = expected == Expected::AllRespond;
    let probe = run.workload().probe();
    let mut limit = FIRST_READ_WITHIN.max(3 * run.meter().usual_latency());
    loop {
        match timeout(limit, run.invoke(index, &probe)).await {
            Ok(completion) if run.entry.is_answer(&completion) => return index,
            Ok(completion) if may_follow && is_follower_refusal(&completion) => return index,
            Ok(_) => sleep(POLL_INTERVAL).await,
            Err(_) => limit *= 2,
        }
    }
}

/// Half of the clients may only read, so with too few of them no write reaches the leader.
pub(super) fn has_writers_everywhere(load: RunningLoad<'_>) -> bool {
    usize::from(load.plan.load.concurrency) >= 2 * load.run().client_plans().len()
}

/// Whether the last wait has seen many writes fail, although earlier ones worked.
pub(super) fn have_writes_stopped(run: &RunState, away: &[Node]) -> bool {
    run.write_outcomes().is_any_acknowledged && run.observations().sent_writes(away) >= WRITES_MIN
}

async fn await_write(run: &RunState, deadline: Instant) -> Result<(), Symptom> {
    if run.await_goal(Goal::Writes(1), &[], WRITES_WITHIN).await {
        return Ok(());
    }

    // If none has ever worked, no fault is to blame, and the verdict says so.
    let is_any_tried = run.observations().has_reached(Goal::OpenWrite(None), &[]);
    if !is_any_tried || !run.write_outcomes().is_any_acknowledged {
        return Ok(());
    }

    let left = deadline
        .saturating_duration_since(Instant::now())
        .max(WRITES_WITHIN);
    if run.await_goal(Goal::Writes(1), &[], left).await || !have_writes_stopped(run, &[]) {
        return Ok(());
    }
    Err(Symptom::NoWrites(run.write_outcomes().last_error))
}

#[cfg(test)]
mod tests {
    use tribunal_adapter::Completion;
    use tribunal_histories::Value;

    use super::*;
    use crate::testing::fake_run;

    #[tokio::test(start_paused = true)]
    async fn a_slow_node_is_waited_for_and_one_that_only_refuses_is_missing() {
        let (run, _folder) = fake_run(|node, time| match (node, time.as_secs()) {
            (1, _) | (2, 20..) => Completion::Ok(Value::Null),
            _ => Completion::Fail("no leader".to_owned()),
        });
        let (run, deadline) = (Arc::new(run), Instant::now() + Duration::from_secs(30));

        assert_eq!(
            await_responses(&run, Expected::OneServes, deadline).await,
            [0]
        );
        assert_eq!(
            await_responses(&run, Expected::AllServe, deadline).await,
            [0, 1]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_must_go_on_saying_that_it_is_one() {
        let (run, _folder) = fake_run(|node, time| match (node, time.as_secs()) {
            (2, _) => Completion::Ok(Value::Null),
            (3, 10..) => Completion::Fail("bad disk".to_owned()),
            _ => Completion::Fail("not the leader".to_owned()),
        });
        let (run, deadline) = (Arc::new(run), Instant::now() + Duration::from_secs(30));

        let expected = learn_responses(&run).await;
        assert_eq!(
            check_responses(&run, expected, deadline).await.ok(),
            Some(vec![1])
        );

        sleep(Duration::from_secs(10)).await;
        let checked = check_responses(&run, expected, deadline).await;
        assert!(matches!(checked, Err(Symptom::SilentNode(node)) if node == "n3"));
    }
}
