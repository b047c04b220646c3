//! Gives a protocol time to reach its *properties of the end*: those that must come true once
//! faults and requests have stopped, such as "every node decides". This is the last wait of a run.
//!
//! Only a protocol that is written as a state machine has such properties. Each of its nodes logs
//! its steps in a *trace*. Replaying the traces gives the nodes' states, on which the properties
//! are evaluated.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, sleep};
use tribunal_cluster::live::LiveCluster;
use tribunal_machine::NodeId;
use tribunal_own::RunProperties;
use tribunal_plan::system::SystemPlan;
use tribunal_terminal::units::HumanTime;

/// The number of election timeouts before the first replay. By then, every timer that was set has
/// expired. A simulation waits as long. The pause then doubles, because each replay takes the whole
/// traces.
const FIRST_PAUSE_TIMEOUTS: u32 = 3;

/// Returns whether all properties of the end came true within `limit`. Also false if the protocol
/// has no such property.
///
/// The verdict comes from a later replay, after the run. A property of the end only has to come
/// true once. But to save time, that replay evaluates it in only some states, and may miss the one
/// in which it held. So if this function has returned true, the verdict ignores an unmet property
/// of the end.
pub async fn await_ends(
    cluster: &LiveCluster,
    system: &SystemPlan,
    limit: Duration,
) -> anyhow::Result<bool> {
    let Some((protocol, server)) = system.info.own_protocol() else {
        return Ok(false);
    };
    if !(protocol.own_properties)().iter().any(|it| it.is_of_end()) {
        return Ok(false);
    }
    let plans = cluster.run.plans.iter();
    let traces: BTreeMap<_, _> = plans
        .filter_map(|plan| Some((NodeId(plan.node), plan.trace.clone()?)))
        .collect();

    let deadline = Instant::now() + limit;
    let mut pause = FIRST_PAUSE_TIMEOUTS * system.tuning().spans().election;
    let mut has_printed_notice = false;
    loop {
        sleep(pause.min(deadline.saturating_duration_since(Instant::now()))).await;
        let is_last_replay = Instant::now() >= deadline;
        pause *= 2;

        // Ask for the statuses, because a node flushes its trace before it reports its status.
        cluster.statuses().await;
        let traces = traces.clone();
        let replay = move || (protocol.check_run)(server, &traces, RunProperties::OfEnd);
        let replayed = tokio::task::spawn_blocking(replay).await;

        // The check after the run reports a trace that cannot be read.
        let Ok(replayed) = replayed.context("a checker panicked")? else {
            return Ok(false);
        };
        // `is_complete` means that the replay reached the end of every trace, or a violation. A
        // protocol may run one independent instance of itself for each key. The end of an instance
        // cannot be checked until every node has started it.
        let have_held = replayed.is_complete
            && replayed.violation.is_none()
            && !replayed.has_unstarted_instance;
        if have_held || is_last_replay {
            return Ok(have_held);
        }

        if let Some(unmet) = replayed.violation
            && !has_printed_notice
        {
            has_printed_notice = true;
            let line = format!("waiting up to {} for {}", HumanTime(limit), unmet.property);
            cluster.run.progress.print_line(&line);
        }
    }
}
