//! Applies [the recovery rule](tribunal_record::recovery) during a run, and waits until it is met.
//!
//! The rule says that while no fault is in place, each kind of operation must work within the
//! recovery limit, at each node that served it before. A *debt* is one such demand, such as "n2
//! must serve writes". Its *age* is the time for which those requests have been failing. A debt
//! that gets as old as the limit is a *lapse*, which is a violation.
//!
//! The rule itself only records requests and responses. This file has the two parts that act:
//!
//! - `spawn_watch` evaluates the rule at intervals, and slows the clients down for a system that
//!   struggles.
//! - `await_service` waits until the system works again. It sends *probes*, which are cheap
//!   requests of its own, to the nodes that no client is asking.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::BoxFuture;
use tribunal_cluster::client_gate::Relief;
use tribunal_cluster::probes::retry_interval;
use tribunal_cluster::run_state::RunState;
use tribunal_plan::deadlines::Deadlines;
use tribunal_record::recovery::{Request, Response, WaitStart};

const WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// The shortest pause before a probe. A busy load reaches every node within this time, and then no
/// probe is needed.
const PROBE_INTERVAL: Duration = Duration::from_millis(30);

/// The time limit of the first probe. A probe that is sent during an election may hang until its
/// timeout. So it is abandoned early, and the next probe gets twice the time.
const FIRST_PROBE_WITHIN: Duration = Duration::from_millis(300);

/// The time limit for a probe before the first fault. A healthy node needs no longer, and the
/// clients' requests will reveal a node that is only slow.
const BASELINE_PROBE_WITHIN: Duration = Duration::from_secs(1);

/// The time for which clients continue after the limit, so that the rule sees them fail beyond it.
const REQUEST_GRACE: Duration = Duration::from_millis(500);

/// Applies the rule until the returned set is dropped.
pub fn spawn_watch(run: &Arc<RunState>, deadlines: Deadlines) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(Box::pin(watch(Arc::clone(run), deadlines)) as BoxFuture<'static, ()>);
    task
}

async fn watch(run: Arc<RunState>, deadlines: Deadlines) {
    loop {
        let asleep = Instant::now();
        sleep(WATCH_INTERVAL).await;

        // If the harness was suspended, its clients sent no requests. So give the system its whole
        // recovery limit again.
        if asleep.elapsed() > WATCH_INTERVAL + deadlines.usual_recovery() {
            run.recovery().begin_stretch();
        }
        run.recovery().apply(run.now());
        run.gate.set_relief(choose_relief(&run, deadlines));
    }
}

/// Reduces the load for a system that is slow to recover, so that it can work off its queue or get
/// below its rate limit. A `Relief` makes every client pause for `rest` before each operation, and
/// stops the clients of the `spared` nodes altogether.
fn choose_relief(run: &RunState, deadlines: Deadlines) -> Relief {
    // Most systems recover within this time, which is a fraction of the limit.
    let usual = deadlines.usual_recovery();
    let mut late_debts = run.recovery().debts(run.now());
    // A full queue or a rate limit would hit reads or writes in general, so ignore the debts for
    // one named operation such as `cas`. The failures must also be too many to be bad luck.
    late_debts.retain(|it| !it.kind.is_named() && it.age() >= usual && it.is_beyond_chance());
    let Some(age) = late_debts.iter().map(|it| it.age()).max() else {
        return Relief::default();
    };

    // Stop the clients of the healthy nodes, because they can starve the late node. Do so only
    // for a while (from 10 s to 20 s by default), because that node may also need their writes to
    // catch up.
    let mut spared = Vec::new();
    if (2 * usual..4 * usual).contains(&age) {
        spared.extend(run.client_plans().iter().map(|it| it.node));
        spared.retain(|node| late_debts.iter().all(|it| !it.is_of(*node)));
    }
    Relief {
        rest: deadlines.client_rest(),
        spared,
    }
}

/// Returns the time for which a client keeps asking a node that serves nothing.
pub fn request_limit(run: &RunState) -> Duration {
    run.recovery().limit() + REQUEST_GRACE
}

/// Waits until new requests have met the rule's demands, or the rule has found a lapse. A request
/// that was sent before this call does not count.
pub async fn await_service(run: &Arc<RunState>) {
    // If the user's tests are the only clients, there is no driver to send a probe.
    if run.entry.has_only_tests() {
        return;
    }
    let start = run.recovery().begin_wait(run.now());
    if !run.recovery().has_had_fault() {
        probe_for_baseline(run).await;
    }

    let mut probes = JoinSet::new();
    for index in 0..run.client_plans().len() {
        let probing = probe_while_awaited(Arc::clone(run), index, start);
        probes.spawn(Box::pin(probing) as BoxFuture<'static, ()>);
    }

    // Limit the wait, because at a very low rate the failures may never be enough for a lapse.
    let (began, limit) = (Instant::now(), 2 * run.recovery().limit());
    while began.elapsed() < limit && !is_decided(run, start) {
        sleep(retry_interval(began.elapsed()).min(WATCH_INTERVAL)).await;
    }
}

fn is_decided(run: &RunState, start: WaitStart) -> bool {
    let rule = run.recovery();
    rule.lapse().is_some() || rule.awaited(start, run.now()).is_empty()
}

/// Probes the nodes that no client has asked yet, so that the rule learns how they respond before
/// any fault.
async fn probe_for_baseline(run: &RunState) {
    for (index, plan) in run.client_plans().iter().enumerate() {
        if !run.recovery().has_answered_probe(plan.node) {
            let _ = timeout(BASELINE_PROBE_WITHIN, probe(run, index)).await;
        }
    }
}

/// Probes one node whenever the rule is waiting for it. Never returns. `index` is the node's
/// position in `plans`, where the `client_plans` come first.
async fn probe_while_awaited(run: Arc<RunState>, index: usize, start: WaitStart) {
    let began = Instant::now();
    let mut limit = FIRST_PROBE_WITHIN.max(3 * run.meter().usual_latency());
    loop {
        sleep(PROBE_INTERVAL.max(retry_interval(began.elapsed()))).await;
        let awaited = run.recovery().nodes_to_probe(start, run.now());
        if awaited.contains(&run.plans[index].node)
            && timeout(limit, probe(&run, index)).await.is_err()
        {
            limit *= 2;
        }
    }
}

/// Sends one probe, and reports its outcome to the rule. A probe is not in the history, so it can
/// be cancelled at any point.
async fn probe(run: &RunState, index: usize) {
    let (invocation, sent_at) = (run.workload().probe(), Instant::now());
    let request = run.recovery().note_probe(run.plans[index].node, run.now());
    let mut open = OpenProbe {
        run,
        request: Some(request),
    };

    let completion = run.invoke(index, &invocation).await;
    if let Some(request) = open.request.take() {
        run.note_response(&request, &invocation.f, &completion, sent_at.elapsed());
    }
}

/// A guard that reports a probe as unanswered if the probe is cancelled.
struct OpenProbe<'a> {
    run: &'a RunState,
    request: Option<Request>,
}

impl Drop for OpenProbe<'_> {
    fn drop(&mut self) {
        // A cancelled probe has no error text.
        if let Some(request) = &self.request {
            self.run
                .recovery()
                .note_response(request, Response::Missing(""), self.run.now());
        }
    }
}
