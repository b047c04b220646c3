//! Writes *ballast*: data that only makes a system large. The writes go to keys of their own, and
//! are neither recorded nor read, so a large state costs the checkers nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tribunal_adapter::{BoxFuture, Completion, Invocation, NodePlan};
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::Node;
use tribunal_plan::load::LoadPlan;
use tribunal_scripts::player::{Miss, Stage};
use tribunal_scripts::wait::Ballast;
use tribunal_workload::{Padding, REST_AFTER_FAILURE};

use super::LiveStage;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The number of clients that write large values. More would only time out in the queues.
const LARGE_CLIENTS: u16 = 2;

/// The state that the ballast clients of one step share.
struct BallastWriters {
    run: Arc<RunState>,
    load: LoadPlan,
    text: Option<String>,
    next_number: AtomicU64,
    written: AtomicU64,
    last_error: Mutex<String>,
}

impl LiveStage<'_> {
    pub(super) async fn write_ballast(
        &mut self,
        ballast: Ballast,
        away: &[Node],
        limit: Duration,
    ) -> Result<(), Miss> {
        let (run, load) = (self.load.run(), &self.load.plan.load);
        let (count, clients, text) = match ballast {
            Ballast::Keys(count) => (count, load.concurrency, None),
            Ballast::Megabytes(megabytes) => {
                let text = Padding::longest_text();
                let count = megabytes
                    .saturating_mul(1_000_000)
                    .div_ceil(text.len() as u64);
                (count, LARGE_CLIENTS, Some(text))
            }
        };
        let writers = Arc::new(BallastWriters {
            run: Arc::clone(run),
            load: load.clone(),
            text,
            next_number: self.next_ballast.into(),
            written: 0.into(),
            last_error: Mutex::default(),
        });
        // Generate one write, to find out whether the workload supports ballast.
        if writers.next_write().is_none() {
            return Err(Miss::NotApplicable(match ballast {
                Ballast::Keys(_) => "needs a workload with keys to spare",
                Ballast::Megabytes(_) => "needs large values, and a workload with keys to spare",
            }));
        }

        let mut tasks = JoinSet::new();
        let homes = self.choose_homes(away).await;
        for home in homes.iter().cycle().take(clients.into()) {
            let writing = Arc::clone(&writers).keep_writing(home.clone());
            tasks.spawn(Box::pin(writing) as BoxFuture<'static, ()>);
        }

        let deadline = Instant::now() + limit;
        let written = || writers.written.load(Ordering::Relaxed);
        // Stop early if the run has already failed, as after the crash of a node.
        while written() < count && Instant::now() < deadline && !self.is_broken() {
            sleep(POLL_INTERVAL).await;
        }
        tasks.shutdown().await;
        self.next_ballast = writers.next_number.load(Ordering::Relaxed);

        if written() >= count {
            return Ok(());
        }
        let error = writers.last_error.lock();
        Err(Miss::Goal(format!(
            "only {} of {count} writes succeeded{error}",
            written()
        )))
    }

    /// Returns the nodes that get the writes: the leaders, if any are known. Other nodes would
    /// mostly forward the writes to a leader, or refuse them.
    async fn choose_homes(&self, away: &[Node]) -> Vec<NodePlan> {
        let mut homes = self.load.run().client_plans().to_vec();
        homes.retain(|plan| !away.contains(&plan.node));

        let nodes = Vec::from_iter(homes.iter().map(|plan| plan.node));
        let leaders = self.load.live.leaders_among(&nodes).await;
        if !leaders.is_empty() {
            homes.retain(|plan| leaders.iter().any(|it| it.node == plan.node));
        }
        homes
    }
}

impl BallastWriters {
    fn next_write(&self) -> Option<Invocation> {
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.load
            .ballast(&**self.run.workload(), number, self.text.as_deref())
    }

    async fn keep_writing(self: Arc<Self>, home: NodePlan) {
        let run = &self.run;
        let new_client = || run.system.client(&home, &run.plans, &run.options);
        let mut client = new_client();

        while let Some(write) = self.next_write() {
            let completion = client.invoke(&write).await;
            if let Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) =
                &completion
            {
                *self.last_error.lock() = format!("; the last error was `{why:.200}`");
                sleep(REST_AFTER_FAILURE).await;
            }
            // After an unknown outcome, the old connection may be dead or still deliver a late
            // response.
            match completion {
                Completion::Ok(_) => _ = self.written.fetch_add(1, Ordering::Relaxed),
                Completion::Info(_) => client = new_client(),
                Completion::Fail(_) | Completion::Refused(_) => {}
            }
        }
    }
}
