//! The clients during the load, and the operations around it that are not recorded.

use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tribunal_checker::crdt::SETTLE_TIME;
use tribunal_histories::Value;
use tribunal_nemesis::node_name;
use tribunal_runtime::adapter::{BoxFuture, Client, Completion, Invocation};

use super::fd_limit::BACKGROUND_MAX;
use super::run_state::RunState;
use crate::campaign::checks::digests::Digests;
use crate::report::phase::Phase;
use crate::terminal::units::HumanTime;
use crate::workload::REST_AFTER_FAILURE;

/// How far a worker may fall behind its pace. More would cause a burst after a long fault.
const LAG_MAX: Duration = Duration::from_millis(500);

/// The random pace of a worker, so that workers do not run in lockstep. Its mean gives the rate.
struct WorkerPace {
    stream: ChaCha8Rng,
    mean: Duration,
    next: Instant,
}

impl WorkerPace {
    /// `workers` share `rate` operations per second.
    fn new(seed: u64, worker: usize, workers: usize, rate: f64) -> WorkerPace {
        let mut stream = ChaCha8Rng::seed_from_u64(seed);
        stream.set_stream(worker as u64);
        WorkerPace {
            stream,
            mean: Duration::from_secs_f64((workers as f64 / rate).min(3600.0)),
            next: Instant::now(),
        }
    }

    fn next(&mut self, now: Instant) -> Instant {
        let factor = self.stream.random_range(0.0..2.0);
        let earliest = now.checked_sub(LAG_MAX).unwrap_or(self.next);
        self.next = self.next.max(earliest) + self.mean.mul_f64(factor);
        self.next
    }
}

/// Starts these workers, which share `rate` operations per second.
pub fn spawn_workers(
    run: &Arc<RunState>,
    workers: &[usize],
    (seed, rate): (u64, f64),
    patience: Duration,
) -> (JoinSet<anyhow::Result<()>>, watch::Sender<bool>) {
    let (mut set, stop) = (JoinSet::new(), watch::Sender::new(false));
    for &worker in workers {
        let pace = WorkerPace::new(seed, worker, workers.len(), rate);
        let work = run_worker(Arc::clone(run), worker, pace, patience, stop.subscribe());
        set.spawn(Box::pin(work) as BoxFuture<'static, _>);
    }
    (set, stop)
}

/// Runs one worker until it is stopped, and finishes open operations. After an `info`, a new
/// process continues at the same node.
///
/// An operation that takes longer than `patience` stays open in the background while a new process
/// goes on. Otherwise all workers would soon hang on a paused or isolated leader, and no client
/// would reach its successor.
async fn run_worker(
    run: Arc<RunState>,
    worker: usize,
    mut pace: WorkerPace,
    patience: Duration,
    mut stop: watch::Receiver<bool>,
) -> anyhow::Result<()> {
    let mut background = JoinSet::new();
    let mut free = None;
    loop {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => break,
            () = sleep_until(pace.next(Instant::now())) => {}
        }
        let operation = tokio::select! {
            biased;
            operation = run.gate.enter() => operation,
            _ = stop.wait_for(|stop| *stop) => break,
        };
        let client = free.take().unwrap_or_else(|| run.client(worker));
        let invocation = run.workload().next(worker);
        let mut pending: BoxFuture<'static, _> =
            Box::pin(invoke(Arc::clone(&run), worker, client, invocation.clone()));
        let has_room = background.len() < BACKGROUND_MAX;
        let (client, completion) = tokio::select! {
            asked = &mut pending => asked?,
            () = sleep(patience), if has_room => {
                background.spawn(pending);
                continue;
            }
        };
        drop(operation);
        if !matches!(completion, Completion::Info(_)) {
            free = Some(client);
        }
        let is_usual = run.entry.refusable.contains(&invocation.f.as_str());
        if matches!(completion, Completion::Fail(_)) && !is_usual {
            // A healthy system would not fail, so give it time.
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

type ProcessClient = (u64, Box<dyn Client>);

async fn invoke(
    run: Arc<RunState>,
    worker: usize,
    (process, mut client): ProcessClient,
    invocation: Invocation,
) -> anyhow::Result<(ProcessClient, Completion)> {
    let sent_at = Instant::now();
    let completion = run.perform(process, client.as_mut(), &invocation).await?;
    run.workload().observe(worker, &invocation, &completion);
    if let Completion::Ok(_) = completion {
        run.meter().record_answer(worker, Some(&invocation.f));
    } else if is_refusal(&run, &completion, sent_at.elapsed()) {
        run.meter().record_answer(worker, None);
    }
    Ok(((process, client), completion))
}

/// Whether a node of a third-party system refused the request before the timeout, like a standby.
pub(super) fn is_refusal(run: &RunState, completion: &Completion, took: Duration) -> bool {
    let has_failed = matches!(completion, Completion::Fail(_) | Completion::Refused(_));
    let is_late = completion.is_timeout() || took >= run.options.timeout;
    has_failed && !is_late && run.system.described_in().is_some()
}

/// How long a copy of a log may take to catch up at the end, as in Maelstrom.
const LOG_CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends reads that are not recorded until a node answers. Returns the last error at the deadline.
pub async fn await_answer(run: &RunState, deadline: Instant) -> Result<(), String> {
    if run.entry.has_only_tests() {
        return Ok(());
    }
    let probe = run.workload().probe();
    let mut index = 0;
    let mut last = "no answer in time".to_owned();
    loop {
        match timeout_at(deadline, run.invoke(index, &probe)).await {
            Ok(done) if run.entry.is_answer(&done) => return Ok(()),
            Ok(Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why)) => {
                last = why;
            }
            Ok(Completion::Ok(_)) => {}
            Err(_) => return Err(last),
        }
        if let Some(why) = run.system.gives_up() {
            return Err(why);
        }
        // An immediate answer also counts after the deadline.
        if Instant::now() >= deadline {
            return Err(last);
        }
        sleep(Duration::from_millis(10)).await;
        index += 1;
    }
}

/// Gives replicas time to agree, and compares what they hold then; `None` if the workload needs no
/// time. The reads are not recorded.
pub async fn await_convergence(run: &RunState) -> Option<Digests> {
    let awaited = run.workload().awaited_reads();
    let is_empty = |it: &Value| *it == Value::Null || *it == Value::List(Vec::new());
    let until = Instant::now() + LOG_CATCH_UP_TIMEOUT;
    await_values(run, &awaited, until, is_empty).await;
    let settles = run.workload().settle_time();
    if settles.is_zero() {
        return None;
    }
    run.enter_phase(Phase::Agreement);
    let (began, probe) = (Instant::now(), run.workload().probe());
    // The last round may end before every node has answered.
    let mut seen = Digests::NothingToCompare;
    loop {
        let (mut held, mut rests) = (Vec::new(), true);
        for (index, plan) in run.plans.iter().enumerate() {
            let done = timeout_at(began + settles, run.invoke(index, &probe)).await;
            if let Ok(Completion::Ok(value)) = done {
                held.push((node_name(plan.node), sorted(value.clone())));
                rests &= run.workload().is_at_rest(&Completion::Ok(value));
            }
        }
        let other = held.iter().find(|(_, value)| *value != held[0].1);
        let is_even = held.len() == run.plans.len() && other.is_none();
        // With updates of unknown outcome, nobody knows what they should agree on.
        let may_end = rests || began.elapsed() >= settles / 4;
        if let Some((node, value)) = other {
            let [first, second] = [&held[0].1, value].map(describe_value);
            let (time, one) = (HumanTime(settles), &held[0].0);
            seen = Digests::Disagree(format!(
                "{time} after the last update, {one} has {first}, and {node} has {second}"
            ));
        } else if is_even && held.len() > 1 {
            seen = Digests::Agree(held.len());
        }
        if is_even && may_end || began.elapsed() >= settles {
            sleep_until(began + SETTLE_TIME).await;
            return Some(seen);
        }
        sleep(REST_AFTER_FAILURE).await;
    }
}

/// A set has no order, and no element twice.
fn sorted(mut value: Value) -> Value {
    if let Value::List(all) = &mut value {
        all.sort();
        all.dedup();
    }
    value
}

fn describe_value(value: &Value) -> String {
    match value {
        Value::List(all) => format!("{} elements", all.len()),
        other => other.to_string(),
    }
}

/// Performs an operation that is not recorded. A node may only learn of the last decision with it.
pub async fn send_noop(run: &RunState, index: usize) {
    let invocation = run.workload().next(0);
    let _ = timeout(run.options.timeout, run.invoke(index, &invocation)).await;
}

/// Writes the initial values from the history's header, without recording that.
pub async fn set_up(run: &RunState, deadline: Instant) -> Result<(), String> {
    let Some(invocation) = run.workload().set_up() else {
        return Ok(());
    };
    loop {
        let why = match timeout_at(deadline, run.invoke(0, &invocation)).await {
            Ok(Completion::Ok(_)) => {
                let reads = run.workload().final_reads();
                await_values(run, &reads, deadline, lacks_values).await;
                return Ok(());
            }
            Ok(Completion::Fail(why) | Completion::Refused(why)) => why,
            // It may still take effect, so it must not be repeated.
            Ok(Completion::Info(why)) => {
                return Err(format!("whether the keys were set up is not known: {why}"));
            }
            Err(_) => "no answer in time".to_owned(),
        };
        if Instant::now() + REST_AFTER_FAILURE >= deadline {
            return Err(format!("the keys could not be set up: {why}"));
        }
        sleep(REST_AFTER_FAILURE).await;
    }
}

/// Waits until no node answers these reads from a copy that `is_behind`. Nodes that refuse reads are
/// left out.
async fn await_values(
    run: &RunState,
    reads: &[Invocation],
    deadline: Instant,
    is_behind: fn(&Value) -> bool,
) {
    for index in 0..run.plans.len() {
        for read in reads {
            let ask = || timeout_at(deadline, run.invoke(index, read));
            while let Ok(Completion::Ok(value)) = ask().await
                && is_behind(&value)
                && Instant::now() < deadline
            {
                sleep(REST_AFTER_FAILURE).await;
            }
        }
    }
}

fn lacks_values(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Map(values) => values.values().any(lacks_values),
        _ => false,
    }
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
}
