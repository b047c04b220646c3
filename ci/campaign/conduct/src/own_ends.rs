//! Waits until the nodes' traces show the properties that a protocol promises for the end, when
//! faults and requests have stopped.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep};
use tribunal_cluster::live::LiveCluster;
use tribunal_machine::NodeId;
use tribunal_own::RunProperties;
use tribunal_plan::system::SystemPlan;
use tribunal_terminal::units::HumanTime;

/// The number of election timeouts before the first check, as in a simulation. By then, every timer
/// that was set has expired. The pause then doubles, because each check replays the whole traces.
const FIRST_PAUSE_TIMEOUTS: u32 = 3;

/// Returns whether every property for the end has held within `limit`. Also false if the protocol
/// has no such property. The judge checks the traces again in either case, and `true` only
/// overrules a violation that it finds at the end.
pub async fn await_ends(
    cluster: &LiveCluster,
    system: &SystemPlan,
    limit: Duration,
) -> anyhow::Result<bool> {
    let Some((own, server)) = system.info.own_protocol() else {
        return Ok(false);
    };
    if !(own.own_properties)().iter().any(|it| it.is_of_end()) {
        return Ok(false);
    }
    let plans = cluster.run.plans.iter();
    let traces: BTreeMap<_, _> = plans
        .filter_map(|plan| Some((NodeId(plan.node), plan.trace.clone()?)))
        .collect();

    let deadline = Instant::now() + limit;
    let mut pause = FIRST_PAUSE_TIMEOUTS * system.tuning().spans().election;
    let mut is_told = false;
    loop {
        sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
        let is_last_look = Instant::now() >= deadline;
        pause *= 2;

        // Ask for the statuses, because a node flushes its trace before it reports its status.
        cluster.statuses().await;
        let traces = traces.clone();
        let look = move || (own.check_run)(server, &traces, RunProperties::OfEnd);
        let found = tokio::task::spawn_blocking(look).await;

        // The judge reports a trace that cannot be read.
        let Ok(found) = found.context("a checker panicked")? else {
            return Ok(false);
        };
        // A protocol may run as many independent instances. The end of one cannot be checked until
        // every node has started it.
        let have_held =
            found.is_complete && found.violation.is_none() && !found.has_unstarted_instance;
        if have_held || is_last_look {
            return Ok(have_held);
        }

        // Print the notice only once.
        if let Some(unmet) = found
            .violation
            .filter(|_| !std::mem::replace(&mut is_told, true))
        {
            let line = format!("waiting up to {} for {}", HumanTime(limit), unmet.property);
            cluster.run.progress.print_line(&line);
        }
    }
}
