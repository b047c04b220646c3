//! Gives the replicas of a converging workload time to agree. The reads are not recorded.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tribunal_adapter::{Completion, Invocation};
use tribunal_cluster::probes;
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_nemesis::node_name;
use tribunal_plan::deadlines::Deadlines;
use tribunal_record::course::{ReadBack, Symptom};
use tribunal_record::digests::Digests;
use tribunal_report::phase::Phase;
use tribunal_terminal::units::HumanTime;
use tribunal_workload::{REST_AFTER_FAILURE, SETTLE_TIME};

use crate::settling::poll_interval;

/// Compares what the replicas hold in the end. `None` if the workload needs no time to agree.
pub async fn await_agreement(run: &RunState, deadlines: Deadlines) -> Option<Digests> {
    let awaited = run.workload().awaited_reads();
    let is_empty = |it: &Value| *it == Value::Null || *it == Value::List(Vec::new());
    let until = Instant::now() + deadlines.log_catch_up();
    probes::await_values(run, &awaited, until, is_empty).await;

    let settles = run.workload().settle_time();
    if settles.is_zero() {
        return None;
    }
    let settles = settles.max(run.promised_settle);
    run.enter_phase(Phase::Agreement);

    let (began, probe) = (Instant::now(), run.workload().probe());
    // The last round may end before every node has answered.
    let mut seen = Digests::NothingToCompare;
    loop {
        let Round { held, is_at_rest } = read_all_nodes(run, &probe, began + settles).await;
        let other = held.iter().find(|(_, value)| *value != held[0].1);
        let is_even = held.len() == run.client_plans().len() && other.is_none();
        if let Some((node, value)) = other {
            let [first, second] = [&held[0].1, value].map(describe_value);
            let (time, one) = (HumanTime(settles), &held[0].0);
            seen = Digests::Disagree(format!(
                "{time} after the last update, {one} has {first}, and {node} has {second}"
            ));
        } else if is_even && held.len() > 1 {
            seen = Digests::Agree(held.len());
        }

        // With updates of unknown outcome, nobody knows what they should agree on.
        let may_end = is_at_rest || began.elapsed() >= settles / 4;
        if is_even && may_end || began.elapsed() >= settles {
            sleep_until(began + SETTLE_TIME).await;
            return Some(seen);
        }
        sleep(REST_AFTER_FAILURE).await;
    }
}

/// Waits between two rounds until all replicas have every update. A checker would take recorded reads
/// for final ones, because no update is under way.
pub async fn read_back(run: &RunState, limit: Duration) -> Result<ReadBack, Symptom> {
    let (began, probe) = (run.now(), run.workload().probe());
    loop {
        let waited = run.now() - began;
        let held = read_all_nodes(run, &probe, Instant::now() + limit)
            .await
            .held;

        let symptom = if held.iter().any(|(_, it)| run.workload().lacks_update(it)) {
            Symptom::MissingWrites
        } else if held.iter().any(|(_, it)| *it != held[0].1) {
            Symptom::DivergedReplicas
        } else {
            return Ok(ReadBack {
                time: began..run.now(),
                keys: [Value::Null].into(),
            });
        };
        if waited >= limit.max(run.promised_settle) {
            return Err(symptom);
        }
        sleep(poll_interval(waited)).await;
    }
}

/// One read at each node.
struct Round {
    /// The nodes that answered, with their values.
    held: Vec<(String, Value)>,
    /// Whether every answer has all updates.
    is_at_rest: bool,
}

async fn read_all_nodes(run: &RunState, read: &Invocation, deadline: Instant) -> Round {
    let mut round = Round {
        held: Vec::new(),
        is_at_rest: true,
    };
    for (index, plan) in run.client_plans().iter().enumerate() {
        if let Ok(Completion::Ok(value)) = timeout_at(deadline, run.invoke(index, read)).await {
            round
                .held
                .push((node_name(plan.node), sorted(value.clone())));
            round.is_at_rest &= run.workload().is_at_rest(&Completion::Ok(value));
        }
    }
    round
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
