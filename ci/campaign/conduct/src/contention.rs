//! Creates contention under faults. In each *contest*, a new key is changed through every node at
//! once, read, and then not written again.
//!
//! ```text
//!   n2   cas nil→7 ─────────────────── read
//!   n1      cas nil→8 ── read
//!   n3            cas nil→9
//! ```
//!
//! The usual clients wait for their responses, so on a slow network they seldom race. The clients
//! here keep their pace whatever the responses, and no later write hides a wrong result.
//!
//! `Contention::start` spawns `hold_contests`, which generates one contest after another. Each
//! operation becomes a task, `perform_after`, which borrows a client from its node's pool. Like all
//! clients, these must pass `run.gate`, which the run closes to pause the load.
//!
//! `run.client_plans()` lists the nodes that get clients, and a `node_index` is a position in it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::RngExt;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tribunal_adapter::{BoxFuture, Client, Completion, Invocation};
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::join_all;

/// The share that the contests add to the rate of the load.
const RATE_SHARE: f64 = 0.4;

/// The most open requests that the contests have at one node. The usual clients may open about as
/// many.
const CLIENTS_PER_NODE: usize = 16;

/// A running series of contests. Its clients begin no more operations once it is dropped.
pub struct Contention {
    /// The only receiver of `Contestants::end_signal`. Dropping it closes that channel.
    _keeps_running: watch::Receiver<()>,
}

pub struct ContestPace {
    pub rng: ChaCha8Rng,
    /// The rate of the usual clients, in operations a second.
    pub rate: f64,
    /// The mean time between two operations on one key.
    pub gap: Duration,
}

/// The state that the clients of all contests share.
struct Contestants {
    run: Arc<RunState>,
    /// A channel on which nothing is sent. Its `closed()` returns when the contention ends.
    end_signal: watch::Sender<()>,
    /// A pool for each node with clients.
    pools: Mutex<Vec<ClientPool>>,
}

#[derive(Default)]
struct ClientPool {
    /// The idle clients, each with its process number.
    idle: Vec<(u64, Box<dyn Client>)>,
    /// The number of clients that are performing an operation.
    busy: usize,
    /// The number of clients that this pool has ever created.
    created: usize,
}

/// Lowers the `rate` of a `ContestPace` for a slow system, to what `CLIENTS_PER_NODE` clients could
/// reach at this latency. Each contest adds a key, and every key is read again at the end of the
/// run. At the full rate, those reads could take minutes.
pub fn limit_rate(rate: f64, latency: Duration) -> f64 {
    rate.min(CLIENTS_PER_NODE as f64 / latency.as_secs_f64())
}

impl Contention {
    pub fn start(run: &Arc<RunState>, pace: ContestPace) -> Contention {
        let (end_signal, receiver) = watch::channel(());
        let pools = run.client_plans().iter().map(|_| ClientPool::default());
        let contestants = Arc::new(Contestants {
            run: Arc::clone(run),
            end_signal,
            pools: Mutex::new(pools.collect()),
        });

        let contests: BoxFuture<'static, _> = Box::pin(contestants.hold_contests(pace));
        run.side_clients.lock().spawn(contests);
        Contention {
            _keeps_running: receiver,
        }
    }
}

impl Contestants {
    /// Starts contests until the contention ends. Returns when the last operation has ended.
    async fn hold_contests(self: Arc<Self>, mut pace: ContestPace) -> anyhow::Result<()> {
        let mut operations = JoinSet::new();
        loop {
            let contest = self.draw_contest(&mut pace.rng);
            // The seconds until the next contest, such that the contests keep their share of the
            // rate.
            let interval = contest.len() as f64 / (RATE_SHARE * pace.rate);

            // Start the operations one after another, `gap` apart on average.
            let mut delay = Duration::ZERO;
            for (node_index, invocation) in contest {
                operations.spawn(Arc::clone(&self).perform_after(delay, node_index, invocation));
                delay += pace.gap.mul_f64(pace.rng.random_range(0.0..2.0));
            }
            while let Some(finished) = operations.try_join_next() {
                finished??;
            }

            tokio::select! {
                biased;
                () = self.end_signal.closed() => return join_all(&mut operations).await,
                () = self.await_next_contest(Duration::from_secs_f64(interval)) => {}
            }
        }
    }

    /// Waits for the interval, and then until the gate is open, so that contests do not pile up
    /// while the load is paused. A contest involves every node, so the first node stands for all at
    /// the gate.
    async fn await_next_contest(&self, interval: Duration) {
        sleep(interval).await;
        self.run.gate.enter(self.run.client_plans()[0].node).await;
    }

    /// Generates the operations of a contest in order, each with its `node_index`. Each node gets
    /// one change. If there is only one node, it gets two, so that there is still a race.
    fn draw_contest(&self, rng: &mut ChaCha8Rng) -> Vec<(usize, Invocation)> {
        let node_count = self.run.client_plans().len();
        let mut nodes = Vec::from_iter((0..node_count).cycle().take(node_count.max(2)));
        let contest = self.run.workload().contest(nodes.len());
        let contest = contest.expect("the plan has checked its workload");

        nodes.shuffle(rng);
        let mut operations = Vec::from_iter(nodes.iter().copied().zip(contest.changes));

        // Add a read at each of some nodes, anywhere after the first change. A read between two
        // changes sees a state that is not decided yet.
        nodes.shuffle(rng);
        for node_index in nodes.iter().take(rng.random_range(1..=nodes.len())) {
            // Draws beyond the end are clamped, which makes a read after all changes more likely.
            let place = rng.random_range(1..=operations.len() + nodes.len());
            operations.insert(
                place.min(operations.len()),
                (*node_index, contest.read.clone()),
            );
        }
        operations
    }

    /// Performs an operation after a delay. Skips it if the contention ends first, or if all
    /// clients of its node are busy.
    async fn perform_after(
        self: Arc<Self>,
        delay: Duration,
        node_index: usize,
        invocation: Invocation,
    ) -> anyhow::Result<()> {
        let wait_to_begin = async {
            sleep(delay).await;
            self.run
                .gate
                .enter(self.run.client_plans()[node_index].node)
                .await
        };
        // While this guard lives, the gate counts the operation as open.
        let _gate_guard = tokio::select! {
            biased;
            () = self.end_signal.closed() => return Ok(()),
            guard = wait_to_begin => guard,
        };
        let Some((process, mut client)) = self.take_client(node_index) else {
            return Ok(());
        };

        // In the workload `register`, a checker may demand that no process sees a value go back.
        // But a node that reads locally may return from a crash with an older state. So after a
        // crash, the client continues as a new process.
        let process = self.run.continue_process(process);
        let done = self.run.perform(process, &mut *client, &invocation).await?;

        let pool = &mut self.pools.lock()[node_index];
        pool.busy -= 1;
        // A process whose operation has an unknown outcome cannot be used again.
        if !matches!(done, Completion::Info(_)) {
            pool.idle.push((process, client));
        }
        Ok(())
    }

    /// Takes or creates a client for a node. Returns `None` if the node has its maximum of busy
    /// clients.
    fn take_client(&self, node_index: usize) -> Option<(u64, Box<dyn Client>)> {
        let pool = &mut self.pools.lock()[node_index];
        if pool.busy == CLIENTS_PER_NODE {
            return None;
        }

        pool.busy += 1;
        Some(pool.idle.pop().unwrap_or_else(|| {
            // `run.client` deals its numbers out to the nodes in turn: with three nodes, the
            // numbers 0, 3, 6 and so on connect to the first. In some runs, every second client of
            // a node retries its requests. So take this node's next number, to get both kinds.
            pool.created += 1;
            let node_count = self.run.client_plans().len();
            self.run.client(node_index + pool.created * node_count)
        }))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use tribunal_histories::{Event, Kind, Value};
    use tribunal_nemesis::schedule::stream;

    use super::*;
    use crate::shard_writes::finish;
    use crate::testing::{Responder, fake_run};

    /// Returns the requests of ten seconds of contention, and of ten more after its end.
    async fn requests_with(respond: Responder, is_load_off: bool) -> Vec<Event> {
        let (run, _folder) = fake_run(respond);
        let run = Arc::new(run);
        let events = run.recorder.watch();

        let mut pause = None;
        if is_load_off {
            pause = Some(run.gate.close(Duration::ZERO).await);
        }
        let pace = ContestPace {
            rng: stream(1, "test"),
            rate: 500.0,
            gap: Duration::from_millis(10),
        };
        let contention = Contention::start(&run, pace);
        sleep(Duration::from_secs(10)).await;

        drop((contention, pause));
        sleep(Duration::from_secs(10)).await;
        finish(&run).await.unwrap();
        events
            .try_iter()
            .filter(|it| it.kind == Kind::Invoke)
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn every_key_is_changed_once_through_each_node_at_the_share_of_the_rate() {
        let requests = requests_with(|_, _| Completion::Ok(Value::Null), false).await;
        assert!((1900..2100).contains(&requests.len()), "{}", requests.len());

        let mut changed_at: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for request in requests.into_iter().filter(|it| it.f != "read") {
            changed_at
                .entry(request.key)
                .or_default()
                .push(request.node);
        }

        // The end cuts the last contests short.
        let is_whole = |nodes: &&Vec<_>| nodes.len() == 3 && BTreeSet::from_iter(*nodes).len() == 3;
        assert!(changed_at.values().filter(is_whole).count() >= changed_at.len() - 3);
    }

    #[test]
    fn only_a_slow_system_gets_a_lower_rate() {
        let rates = [0, 20, 500].map(|ms| limit_rate(500.0, Duration::from_millis(ms)));
        assert_eq!(rates, [500.0, 500.0, 32.0]);
    }

    #[tokio::test(start_paused = true)]
    async fn no_contest_begins_while_the_load_is_off() {
        let requests = requests_with(|_, _| Completion::Ok(Value::Null), true).await;
        assert_eq!(requests.len(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn no_process_goes_on_after_an_unknown_outcome() {
        let requests = requests_with(|_, _| Completion::Info("lost".to_owned()), false).await;
        let processes = BTreeSet::from_iter(requests.iter().map(|it| format!("{:?}", it.process)));
        assert!(requests.len() > 100);
        assert_eq!(processes.len(), requests.len());
    }
}
