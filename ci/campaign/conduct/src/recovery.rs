//! Applies [the rule for recovery](tribunal_record::recovery) while a run lasts, and waits until it is met.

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

/// A busy load reaches every node within this time, and then no probe is needed.
const PROBE_INTERVAL: Duration = Duration::from_millis(30);

/// A probe that is sent during an election may hang until its timeout. So it is given up early, and the
/// next one gets twice the time.
const FIRST_PROBE_WITHIN: Duration = Duration::from_millis(300);

/// A healthy node needs no longer. One that is only slow becomes known through its clients.
const GREETING_WITHIN: Duration = Duration::from_secs(1);

/// Clients go on for so long after the limit, so that the rule sees them fail beyond it.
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

        // The clients of a harness that was suspended have not been asking.
        if asleep.elapsed() > WATCH_INTERVAL + deadlines.usual_recovery() {
            run.recovery().begin_stretch();
        }
        run.recovery().apply(run.now());
        run.gate.set_relief(choose_relief(&run, deadlines));
    }
}

/// Lets a system that is late work off its queue, or get below its rate limit.
fn choose_relief(run: &RunState, deadlines: Deadlines) -> Relief {
    let usual = deadlines.usual_recovery();
    let mut late = run.recovery().debts(run.now());
    late.retain(|it| !it.kind.is_named() && it.age() >= usual && it.is_beyond_chance());
    let Some(age) = late.iter().map(|it| it.age()).max() else {
        return Relief::default();
    };

    // The clients of one node can starve another. But a node may also need their writes to catch up, so
    // they wait only for a while.
    let mut spared = Vec::new();
    if (2 * usual..4 * usual).contains(&age) {
        spared.extend(run.client_plans().iter().map(|it| it.node));
        spared.retain(|node| late.iter().all(|it| !it.is_of(*node)));
    }
    Relief {
        rest: deadlines.client_rest(),
        spared,
    }
}

/// How long a client asks a node that serves it nothing.
pub fn request_limit(run: &RunState) -> Duration {
    run.recovery().limit() + REQUEST_GRACE
}

/// Waits until the system has paid all its debts with new requests, or the rule has found a lapse.
pub async fn await_service(run: &Arc<RunState>) {
    if run.entry.has_only_tests() {
        return;
    }
    let start = run.recovery().begin_wait(run.now());
    if !run.recovery().has_had_fault() {
        greet_nodes(run).await;
    }

    let mut probes = JoinSet::new();
    for index in 0..run.client_plans().len() {
        let probing = probe_while_awaited(Arc::clone(run), index, start);
        probes.spawn(Box::pin(probing) as BoxFuture<'static, ()>);
    }

    // At a very low rate, the failures may never be enough for a lapse.
    let (began, limit) = (Instant::now(), 2 * run.recovery().limit());
    while began.elapsed() < limit && !is_decided(run, start) {
        sleep(retry_interval(began.elapsed()).min(WATCH_INTERVAL)).await;
    }
}

fn is_decided(run: &RunState, start: WaitStart) -> bool {
    let rule = run.recovery();
    rule.lapse().is_some() || rule.awaited(start, run.now()).is_empty()
}

/// Shows the rule how the nodes respond that no client has asked yet.
async fn greet_nodes(run: &RunState) {
    for (index, plan) in run.client_plans().iter().enumerate() {
        if !run.recovery().has_answered_probe(plan.node) {
            let _ = timeout(GREETING_WITHIN, probe(run, index)).await;
        }
    }
}

/// Never ends.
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

/// A probe is not in the history, so it can be given up at any point.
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

struct OpenProbe<'a> {
    run: &'a RunState,
    request: Option<Request>,
}

impl Drop for OpenProbe<'_> {
    fn drop(&mut self) {
        if let Some(request) = &self.request {
            self.run
                .recovery()
                .note_response(request, Response::Missing(""), self.run.now());
        }
    }
}
