//! Runs the workers: the clients that perform the workload's operations during the load.
//!
//! Each worker is a loop, `run_worker`, which talks to one node:
//!
//! 1. Wait until the worker's pace allows the next operation. While a fault waits for an event, the
//!    run may ask for a *burst*, in which workers skip this wait.
//! 2. Pass the run's *gate*, at which a fault can pause the load.
//! 3. Get an operation from the workload, and perform it.
//!
//! As in Jepsen, a *process* is a client's number in the history, and has one operation at a time.
//! If an operation stays open, the worker goes on with a new client and a new process.
//!
//! The last three functions tell a quick refusal from a timeout, for workers and other clients.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tribunal_runtime::adapter::{BoxFuture, Client, Completion, Invocation};
use tribunal_workload::REST_AFTER_FAILURE;

use super::fd_limit::BACKGROUND_MAX;
use super::run_state::RunState;

/// The most that a worker may fall behind its pace. Otherwise it would flood the system after a
/// long fault, to catch up.
const LAG_MAX: Duration = Duration::from_millis(500);

/// The shortest plausible timeout. No client gives up on a response sooner.
const TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// The random pace of a worker, so that workers do not run in lockstep. Its mean gives the rate.
struct WorkerPace {
    stream: ChaCha8Rng,
    /// The mean time between two operations.
    mean: Duration,
    /// The time at which the latest operation was due.
    due: Instant,
}

impl WorkerPace {
    /// Returns the pace of one of `workers` workers, which share `rate` operations per second.
    fn new(seed: u64, worker: usize, workers: usize, rate: f64) -> WorkerPace {
        let mut stream = ChaCha8Rng::seed_from_u64(seed);
        stream.set_stream(worker as u64);
        WorkerPace {
            stream,
            // The cap of an hour keeps a tiny rate from overflowing the duration.
            mean: Duration::from_secs_f64((workers as f64 / rate).min(3600.0)),
            due: Instant::now(),
        }
    }

    /// Returns the time at which the next operation is due.
    fn next(&mut self, now: Instant) -> Instant {
        // The factor averages 1, so the mean pause is kept.
        let factor = self.stream.random_range(0.0..2.0);
        let earliest = now.checked_sub(LAG_MAX).unwrap_or(self.due);
        self.due = self.due.max(earliest) + self.mean.mul_f64(factor);
        self.due
    }
}

/// The workers of one phase. Dropping them ends their operations.
pub struct Workers {
    tasks: JoinSet<anyhow::Result<()>>,
    stop: watch::Sender<bool>,
}

/// The pace of all workers together.
#[derive(Clone, Copy)]
pub struct LoadPace {
    pub seed: u64,
    /// Operations per second.
    pub rate: f64,
    /// The time that an operation may take before another client takes over.
    pub patience: Duration,
}

impl Workers {
    /// Starts the workers with these numbers. A worker's number selects its node.
    pub fn spawn(run: &Arc<RunState>, numbers: &[usize], pace: LoadPace) -> Workers {
        let mut tasks = JoinSet::new();
        let stop = watch::Sender::new(false);
        for &worker in numbers {
            let own_pace = WorkerPace::new(pace.seed, worker, numbers.len(), pace.rate);
            let work = run_worker(
                Arc::clone(run),
                worker,
                own_pace,
                pace.patience,
                stop.subscribe(),
            );
            tasks.spawn(Box::pin(work) as BoxFuture<'static, _>);
        }
        Workers { tasks, stop }
    }

    /// Waits until a worker ends before it was stopped, which is a failure of the harness.
    pub async fn await_failure(&mut self) -> anyhow::Error {
        match self.tasks.join_next().await {
            None => std::future::pending().await,
            Some(Ok(Ok(()))) => anyhow!("a worker ended before the load did"),
            Some(Ok(Err(error))) => error,
            Some(Err(panic)) => anyhow::Error::new(panic).context("a worker panicked"),
        }
    }

    /// Tells the workers to begin no more operations.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Waits until the stopped workers have finished their open operations.
    pub async fn join(&mut self) -> anyhow::Result<()> {
        join_all(&mut self.tasks).await
    }
}

/// Waits until all tasks have ended, or one has an error.
pub async fn join_all(tasks: &mut JoinSet<anyhow::Result<()>>) -> anyhow::Result<()> {
    while let Some(ended) = tasks.join_next().await {
        ended.context("a worker panicked")??;
    }
    Ok(())
}

/// Runs one worker until it is stopped, and finishes open operations. After an `info`, a new
/// process continues at the same node.
///
/// An operation that takes longer than `patience` stays open in the background while a new process
/// continues. Otherwise all workers would soon hang on a paused or isolated leader, and no client
/// would reach its successor.
async fn run_worker(
    run: Arc<RunState>,
    worker: usize,
    mut pace: WorkerPace,
    patience: Duration,
    mut stop: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let mut background = JoinSet::new();
    // The idle clients. Each is taken for an operation, and put back if it can be used again.
    let mut usual_client = None;
    let mut stream_client = None;
    let nodes_with_clients = run.client_plans();
    let node = nodes_with_clients[worker % nodes_with_clients.len()].node;
    loop {
        let now = Instant::now();
        let due = if run.gate.is_in_burst() {
            now
        } else {
            pace.next(now)
        };
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => break,
            () = sleep_until(due) => {}
        }
        // The gate counts the operation as open while the permit lives.
        let permit = tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => break,
            permit = run.gate.enter(node) => permit,
        };

        let invocation = run.workload().next(worker);
        // Operations on a lasting stream, such as a watch, have a client of their own.
        let idle_client = if run.workload().is_on_lasting_stream(worker, &invocation) {
            &mut stream_client
        } else {
            &mut usual_client
        };
        let client = idle_client.take().unwrap_or_else(|| run.client(worker));

        let mut pending: BoxFuture<'static, _> =
            Box::pin(invoke(Arc::clone(&run), worker, client, invocation.clone()));
        let has_room = background.len() < BACKGROUND_MAX;
        // If the background is full, wait for this operation however long it takes.
        let (client, completion) = tokio::select! {
            result = &mut pending => result?,
            () = sleep(patience), if has_room => {
                // This drops the permit too, so the gate does not wait for background operations.
                background.spawn(pending);
                continue;
            }
        };
        drop(permit);

        // Reuse the client, unless the outcome is unknown and its operation may still be running.
        if !matches!(completion, Completion::Info(_)) {
            *idle_client = Some(client);
        }
        // Back off briefly after a failure. The exception is an operation that even a healthy
        // system may refuse, such as a cas.
        let may_be_refused = run.entry.refusable.contains(&invocation.f.as_str());
        if matches!(completion, Completion::Fail(_)) && !may_be_refused {
            let _ = timeout(REST_AFTER_FAILURE, stop.wait_for(|stop| *stop)).await;
        }

        while let Some(finished) = background.try_join_next() {
            finished??;
        }
    }

    while let Some(finished) = background.join_next().await {
        finished??;
    }
    Ok(())
}

/// A client with its process number in the history.
pub type ProcessClient = (u64, Box<dyn Client>);

/// Performs and records one operation, and shows its completion to the workload. Returns the client
/// for reuse.
pub async fn invoke(
    run: Arc<RunState>,
    worker: usize,
    (process, mut client): ProcessClient,
    invocation: Invocation,
) -> anyhow::Result<(ProcessClient, Completion)> {
    // In the workload `register`, a process must never see a value go back. A node that has crashed
    // may come back with an older state, so after each such crash the client gets a new number.
    let process = run.continue_process(process);
    let completion = run.perform(process, client.as_mut(), &invocation).await?;
    run.workload().observe(worker, &invocation, &completion);
    Ok(((process, client), completion))
}

/// Returns whether a driver has reported a timeout of its own. The words "timed out" are not
/// enough: if they come quickly, the driver has only passed on an error of the server.
pub fn has_timed_out(completion: &Completion, took: Duration) -> bool {
    completion.is_timeout() && took >= TIMEOUT_MIN
}

/// Returns whether a failure may only mean "ask another node", as from a standby. It must have come
/// before the timeout. `may_refuse` is false for a built-in system, which redirects its clients
/// instead.
pub fn is_refusal(run: &RunState, completion: &Completion, took: Duration) -> bool {
    let has_failed = matches!(completion, Completion::Fail(_) | Completion::Refused(_));
    has_failed && !is_late(run, completion, took) && run.may_refuse
}

/// Returns whether a request ran into the driver's timeout, or into that of the run.
pub(crate) fn is_late(run: &RunState, completion: &Completion, took: Duration) -> bool {
    has_timed_out(completion, took) || took >= run.options.timeout
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pace_keeps_the_rate_of_all_workers_together() {
        let mut pace = WorkerPace::new(1, 0, 10, 500.0);
        let began = Instant::now();
        let last = (0..1_000).fold(began, |last, _| pace.next(last));
        let each = (last - began) / 1_000;
        assert!((Duration::from_millis(19)..Duration::from_millis(21)).contains(&each));
    }

    #[test]
    fn lost_time_is_not_made_up_by_a_burst() {
        let mut pace = WorkerPace::new(1, 0, 1, 100.0);
        let much_later = Instant::now() + Duration::from_secs(60);
        assert!(pace.next(much_later) + LAG_MAX >= much_later);
    }

    #[test]
    fn the_words_of_a_quick_failure_declare_no_timeout() {
        let failure = Completion::Fail("not the leader: my lease timed out".to_owned());
        assert_eq!(
            [1, 1000].map(|ms| has_timed_out(&failure, Duration::from_millis(ms))),
            [false, true]
        );
    }
}
