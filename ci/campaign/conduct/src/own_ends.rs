//! Waits until the traces show what a protocol promises for the end, when faults and requests have stopped.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep};
use tribunal_catalog::SystemInfo;
use tribunal_cluster::live::LiveCluster;
use tribunal_machine::NodeId;
use tribunal_own::RunProperties;

/// The pause before the first look. It doubles, because each look replays the whole traces.
const FIRST_PAUSE: Duration = Duration::from_millis(250);

/// Returns whether each property of the end has held within `limit`.
pub async fn await_ends(
    cluster: &LiveCluster,
    info: &SystemInfo,
    limit: Duration,
) -> anyhow::Result<bool> {
    let Some((own, server)) = info.own_protocol() else {
        return Ok(false);
    };
    if !(own.own_properties)().iter().any(|it| it.is_of_end()) {
        return Ok(false);
    }
    let plans = cluster.run.plans.iter();
    let traces: BTreeMap<_, _> = plans
        .filter_map(|plan| Some((NodeId(plan.node), plan.trace.clone()?)))
        .collect();

    let (deadline, mut pause) = (Instant::now() + limit, FIRST_PAUSE);
    loop {
        sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
        let is_last_look = Instant::now() >= deadline;
        pause *= 2;

        // A node writes its trace out before it tells its status.
        cluster.statuses().await;
        let traces = traces.clone();
        let look = move || (own.check_run)(server, &traces, RunProperties::OfEnd);
        let found = tokio::task::spawn_blocking(look).await;

        // The judge reports a trace that cannot be read.
        let Ok(found) = found.context("a checker panicked")? else {
            return Ok(false);
        };
        let have_held = found.is_complete && found.violation.is_none();
        if have_held || is_last_look {
            return Ok(have_held);
        }
    }
}
