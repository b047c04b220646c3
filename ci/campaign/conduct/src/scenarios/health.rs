//! The check after a scenario: every node is ready and responds, writes are acknowledged, the user's
//! test passes, and work in the background gets done.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::BoxFuture;
use tribunal_cluster::probes::{self, retry_interval};
use tribunal_cluster::readiness;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::is_refusal;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::applied::GAP_MIN;
use tribunal_record::course::{Breakdown, Symptom};
use tribunal_scripts::observations::Goal;

use crate::digests;
use crate::jobs::JobWatch;
use crate::overtime::RunningLoad;
use crate::settling::Settling;

const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// A read that is sent during an election may hang until its timeout. So it is given up early, and the
/// next one gets twice the time.
const FIRST_READ_WITHIN: Duration = Duration::from_millis(300);

/// A node that is about to serve needs no longer. One that is only slow gets the timeout of a request.
const BASELINE_WITHIN: Duration = Duration::from_secs(1);

/// Fewer writes say nothing by their failures: a `cas` often fails for good reason.
const WRITES_MIN: u64 = 10;

/// Clients without any write in this time are not waited for.
const WRITES_WITHIN: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    /// Takes milliseconds, unless it waits for a test suite.
    Service,
    /// Covers what the final reads do not show: writes, and the entries of followers.
    EndOfLoad,
    /// Waits for followers too, stops the clients, compares replicas, and asks the user's model.
    BackgroundWork,
}

/// The responses of a healthy cluster. Roles move, so only the number of nodes counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Expected {
    nodes: usize,
    /// Whether a refusal is a response too, as long as one node serves.
    may_refuse: bool,
}

impl Expected {
    const ONE_SERVES: Expected = Expected {
        nodes: 1,
        may_refuse: false,
    };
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
            expected: Expected::ONE_SERVES,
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

        let slowing = slow_clients_down(self.load);
        let symptom = match depth {
            // Its reads are in the history, so they must come to an end.
            Depth::BackgroundWork => self.check_background_work().await?,
            Depth::EndOfLoad => tokio::select! {
                symptom = self.check_end_of_load() => symptom,
                () = crash => None,
            },
            Depth::Service => tokio::select! {
                checked = self.check_service() => checked.err(),
                () = crash => None,
                () = slowing => unreachable!("it never ends"),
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

    pub async fn check_service(&mut self) -> Result<(), Symptom> {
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

            if has_writers_everywhere(self.load) || !self.expected.may_refuse {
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

    async fn check_end_of_load(&self) -> Option<Symptom> {
        let run = self.load.run();
        let can_write = !run.meter().last_responses.does_only_leader_serve()
            || has_writers_everywhere(self.load);
        let deadline = Instant::now() + self.load.plan.recovery_limit();

        // If not even a read succeeds, the recovery after the load waits for that.
        if can_write
            && !run.entry.has_only_tests()
            && !run.write_outcomes().last_error.is_empty()
            && probes::await_answer(run, Instant::now() + BASELINE_WITHIN)
                .await
                .is_ok()
            && let Err(symptom) = await_write(run, deadline).await
        {
            return Some(symptom);
        }
        find_idle_follower(self.load).await
    }

    async fn check_background_work(&self) -> anyhow::Result<Option<Symptom>> {
        if let Some(symptom) = find_idle_follower(self.load).await {
            return Ok(Some(symptom));
        }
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

/// Lets a system work off its queue, or get below its rate limit. Never ends.
async fn slow_clients_down(load: RunningLoad<'_>) {
    sleep(load.plan.deadlines.usual_recovery()).await;
    let _slow = load.run().gate.slow_down(load.plan.deadlines.client_rest());
    std::future::pending().await
}

async fn learn_responses(run: &Arc<RunState>) -> Expected {
    let nodes = run.client_plans().len();
    let count_within = async |limit, may_refuse| {
        await_responses(run, Expected { nodes, may_refuse }, Instant::now() + limit)
            .await
            .len()
    };

    // Where only the leader serves, more time would change nothing.
    let mut serving = count_within(BASELINE_WITHIN, false).await;
    if serving < nodes && !run.meter().last_responses.does_only_leader_serve() {
        serving = count_within(run.options.timeout, false).await;
    }

    let mut responding = serving;
    if serving < nodes {
        responding = count_within(run.options.timeout, true).await;
    }
    Expected {
        nodes: responding.max(1),
        may_refuse: responding > serving,
    }
}

/// Returns the positions of nodes that serve.
async fn check_responses(
    run: &Arc<RunState>,
    expected: Expected,
    deadline: Instant,
) -> Result<Vec<usize>, Symptom> {
    let (serving, responding) = if expected.may_refuse {
        tokio::join!(
            await_responses(run, Expected::ONE_SERVES, deadline),
            await_responses(run, expected, deadline),
        )
    } else {
        let serving = await_responses(run, expected, deadline).await;
        (serving.clone(), serving)
    };
    if serving.is_empty() {
        return Err(Symptom::NoService);
    }

    // A node that has never answered is no part of the expected ones.
    let nodes = run.client_plans().len();
    let silent = (0..nodes)
        .filter(|it| !responding.contains(it))
        .min_by_key(|it| !run.meter().ever_answered(*it, nodes));
    if let Some(index) = silent
        && responding.len() < expected.nodes
    {
        return Err(Symptom::SilentNode(node_name(run.plans[index].node)));
    }
    Ok(serving)
}

/// Reads through all nodes with clients until enough have responded. Returns their positions.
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
        if responding.len() == expected.nodes {
            break;
        }
    }
    responding
}

async fn await_response(run: Arc<RunState>, index: usize, expected: Expected) -> usize {
    let began = Instant::now();
    let probe = run.workload().probe();
    let mut limit = FIRST_READ_WITHIN.max(3 * run.meter().usual_latency());
    loop {
        let sent_at = Instant::now();
        match timeout(limit, run.invoke(index, &probe)).await {
            Ok(completion) if run.entry.is_answer(&completion) => return index,
            Ok(done) if expected.may_refuse && is_refusal(&run, &done, sent_at.elapsed()) => {
                return index;
            }
            Ok(_) => sleep(POLL_INTERVAL.max(retry_interval(began.elapsed()))).await,
            Err(_) => limit *= 2,
        }
    }
}

/// A broken node refuses clients as a follower does, but it applies nothing.
async fn find_idle_follower(load: RunningLoad<'_>) -> Option<Symptom> {
    let run = load.run();
    let followers = run.meter().last_responses.followers();
    for node in followers {
        let gap = || run.outputs.applied_gap(node).unwrap_or(0);
        if is_left_behind(gap, load.plan.recovery_limit()).await {
            return Some(Symptom::IdleFollower(node_name(node)));
        }
    }
    None
}

/// Waits for a node's next line, which closes its gap. Without new entries, its silence says nothing.
async fn is_left_behind(gap: impl Fn() -> u64, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    let first = gap();
    let mut last = first;
    while Instant::now() < deadline {
        let current = gap();
        if current < last.max(GAP_MIN) {
            return false;
        }
        last = current;
        sleep(POLL_INTERVAL).await;
    }
    last >= first + GAP_MIN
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
            await_responses(&run, Expected::ONE_SERVES, deadline).await,
            [0]
        );
        assert_eq!(
            await_responses(
                &run,
                Expected {
                    nodes: 3,
                    may_refuse: false
                },
                deadline
            )
            .await,
            [0, 1]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_must_go_on_responding() {
        let (run, _folder) = fake_run(|node, time| match (node, time.as_secs()) {
            (2, _) => Completion::Ok(Value::Null),
            (3, 10..) => Completion::Info("no response".to_owned()),
            _ => Completion::Fail("READONLY".to_owned()),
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

    #[tokio::test(start_paused = true)]
    async fn a_node_that_is_silent_from_the_start_excuses_no_other() {
        let (run, _folder) = fake_run(|node, time| match (node, time.as_secs()) {
            (3, _) | (2, ..20) => Completion::Ok(Value::Null),
            _ => Completion::Info("no response".to_owned()),
        });
        let run = Arc::new(run);
        let expected = learn_responses(&run).await;

        run.meter().record_answer(1, Some("read"));
        sleep(Duration::from_secs(20)).await;
        let checked =
            check_responses(&run, expected, Instant::now() + Duration::from_secs(30)).await;
        assert_eq!(checked, Err(Symptom::SilentNode("n2".to_owned())));
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_is_left_behind_only_if_its_gap_grows_until_the_limit() {
        for (per_second, next_line, expected) in [(10, 99, true), (10, 25, false), (0, 99, false)] {
            let began = Instant::now();
            let gap = || 50 + per_second * (began.elapsed().as_secs() % next_line);
            assert_eq!(is_left_behind(gap, Duration::from_secs(30)).await, expected);
        }
    }
}
