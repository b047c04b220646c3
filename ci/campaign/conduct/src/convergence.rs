//! Gives the replicas of a *converging* workload time to agree. Such a workload, as `g-set` or
//! `pn-counter`, tests a CRDT: any node takes updates, and the nodes must have the same value only
//! some time after the last one.
//!
//! `read_back` waits for that between two rounds, and `await_agreement` before the final reads.
//! Both read the whole object at every node again and again, with the workload's `probe()`. They
//! record none of these reads in the history.
//!
//! An overloaded host may take time from the nodes. `ExtraTime` then extends the wait before the
//! final reads. The extension ends once the nodes have had enough time without making progress.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};
use tribunal_adapter::{Completion, Invocation};
use tribunal_cluster::run_state::RunState;
use tribunal_histories::Value;
use tribunal_nemesis::node_name;
use tribunal_record::course::{ReadBack, Symptom};
use tribunal_record::digests::Digests;
use tribunal_report::phase::Phase;
use tribunal_terminal::units::HumanTime;
use tribunal_workload::{REST_AFTER_FAILURE, SETTLE_TIME};

use crate::extra_time::ExtraTime;
use crate::settling::poll_interval;

/// Waits for the replicas to agree. Returns the result of comparing their final values, or `None`
/// if the workload does not converge. Of the type `Digests`, only `Agree`, `Disagree` and
/// `NothingToCompare` occur.
///
/// The wait ends in one of three ways:
///
/// 1. All nodes have the same value, and it has all acknowledged elements of a set, or is exactly
///    the acknowledged sum of a counter.
/// 2. All nodes have the same other value, and a quarter of the time has passed. An update with an
///    unknown outcome may have taken effect, so a counter may never show that sum.
/// 3. The time is up. If the nodes disagree and the host is overloaded, `extra` may extend it.
pub async fn await_agreement(run: &RunState, extra: &mut ExtraTime<'_>) -> Option<Digests> {
    // The workload sets the usual limit, and the manifest's `limits.settle` may raise it.
    let usual_limit = run.workload().settle_time();
    let is_converging = !usual_limit.is_zero();
    if !is_converging {
        return None;
    }
    let time_to_agree = usual_limit.max(run.promised_settle);
    run.enter_phase(Phase::Agreement);

    let (began, probe) = (Instant::now(), run.workload().probe());
    // Keep the last conclusive result, because the deadline may cut the last reads short.
    let mut result = Digests::NothingToCompare;
    let mut previous_responses = Vec::new();
    let mut deadline = began + time_to_agree;
    loop {
        let asked = Instant::now();
        let NodeValues {
            responses,
            have_all_updates,
        } = read_all_nodes(run, &probe, deadline).await;
        let has_all_nodes = responses.len() == run.client_plans().len();
        // Only prompt reads that show no change count as a lack of progress.
        extra.note_look(
            asked.elapsed(),
            has_all_nodes && responses == previous_responses,
        );

        let differing = responses.iter().find(|(_, value)| *value != responses[0].1);
        let all_agree = has_all_nodes && differing.is_none();
        if let Some((node, value)) = differing {
            let (one, first_value) = &responses[0];
            let [first, second] = [first_value, value].map(describe_value);
            // The user sees this message only after the wait has run out. So it already names the
            // whole limit, or the longer time of an extended wait.
            let waited = began.elapsed().clamp(time_to_agree, deadline - began);
            let time = HumanTime(waited);
            result = Digests::Disagree(format!(
                "{time} after the last update, {one} has {first}, and {node} has {second}"
            ));
        } else if all_agree && responses.len() > 1 {
            // This takes two nodes. With only one, the result stays `NothingToCompare`.
            result = Digests::Agree(responses.len());
        }

        // Cases 1 and 2.
        let may_end = have_all_updates || began.elapsed() >= time_to_agree / 4;
        if all_agree && may_end {
            break;
        }
        // Case 3. An extension lasts for one more pass, so `extra` is asked again on each.
        if began.elapsed() >= time_to_agree {
            let is_disagreement = matches!(result, Digests::Disagree(_));
            let is_extended = is_disagreement && extra.extends(began..began + time_to_agree);
            if !is_extended {
                break;
            }
            // The old deadline has passed, so give the next reads the timeout of a client.
            deadline = Instant::now() + run.options.timeout;
        }
        previous_responses = responses;
        sleep(REST_AFTER_FAILURE).await;
    }

    // The checker takes a read for final only if it comes `SETTLE_TIME` (1 s) after the last
    // update. So the final reads must not begin sooner, however quickly the replicas have agreed.
    sleep_until(began + SETTLE_TIME).await;
    Some(result)
}

/// Waits between two rounds until the nodes that respond have the same value, and none certainly
/// lacks an update. Fails after `limit`, or after the manifest's `limits.settle` if that is longer.
///
/// The reads are not recorded: a checker would take them for final reads, because no update is
/// under way.
pub async fn read_back(run: &RunState, limit: Duration) -> Result<ReadBack, Symptom> {
    let (began, probe) = (run.now(), run.workload().probe());
    loop {
        let waited = run.now() - began;
        let responses = read_all_nodes(run, &probe, Instant::now() + limit)
            .await
            .responses;

        let symptom = if responses
            .iter()
            .any(|(_, it)| run.workload().lacks_update(it))
        {
            Symptom::MissingWrites
        } else if responses.iter().any(|(_, it)| *it != responses[0].1) {
            Symptom::DivergedReplicas
        } else {
            // A converging workload has a single object, whose key is null.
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

/// The results of one read at each node.
struct NodeValues {
    /// The nodes that responded, with their values.
    responses: Vec<(String, Value)>,
    /// True if every response has all acknowledged elements of a set, or exactly the acknowledged
    /// sum of a counter. The workload's `is_at_rest` tests that.
    have_all_updates: bool,
}

/// Reads at one node after another. Leaves out a node whose read fails, or is not done by the
/// deadline.
async fn read_all_nodes(run: &RunState, read: &Invocation, deadline: Instant) -> NodeValues {
    let mut values = NodeValues {
        responses: Vec::new(),
        have_all_updates: true,
    };
    for (index, plan) in run.client_plans().iter().enumerate() {
        if let Ok(Completion::Ok(value)) = timeout_at(deadline, run.invoke(index, read)).await {
            values
                .responses
                .push((node_name(plan.node), sorted(value.clone())));
            values.have_all_updates &= run.workload().is_at_rest(&Completion::Ok(value));
        }
    }
    values
}

/// Sorts a list and removes its duplicates, so that it compares as a set.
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;
    use crate::testing::{busy_host, fake_run_of};

    const MANIFEST: &str = "
        version = 1
        name = 'mine'
        operations = ['add', 'read']
        node = { command = ['true'], ports = [7000] }
        client = { command = ['true'], workloads = ['g-set'] }";

    #[derive(Debug, PartialEq)]
    enum End {
        Agreed,
        /// The replicas differ, and the extra time has shown that the host is not the cause.
        OverloadRuledOut,
        /// The replicas differ, and the extra time has shown nothing.
        TimeUp,
    }

    /// Waits for replicas of which n3 has `count` elements at each second, and the others have 100.
    /// The limit is 180 s, and the host withholds `withheld_ms` of each second from the nodes.
    /// Returns the end of the wait, and its whole seconds.
    async fn wait(withheld_ms: u64, count: fn(u64) -> u64) -> (End, u64) {
        let system = tempfile::tempdir().unwrap();
        std::fs::write(system.path().join("system.toml"), MANIFEST).unwrap();
        let plan = resolved(json!({ "system": system.path(), "seed": 1 })).unwrap();
        let (mut run, _folder) = fake_run_of(
            &plan,
            Arc::new(move |node, _, time| {
                let count = if node == 3 {
                    count(time.as_secs())
                } else {
                    100
                };
                Completion::Ok(Value::List((0..count as i64).map(Value::Int).collect()))
            }),
        );
        run.promised_settle = Duration::from_secs(180);

        let (began, host) = (Instant::now(), busy_host(withheld_ms));
        let mut extra = ExtraTime::new(&host, plan.deadlines);
        let result = await_agreement(&run, &mut extra).await;
        let end = match (matches!(result, Some(Digests::Agree(_))), extra.is_made_up) {
            (true, false) => End::Agreed,
            (false, true) => End::OverloadRuledOut,
            (false, false) => End::TimeUp,
            (true, true) => panic!("replicas that agree have made progress"),
        };
        (end, began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_host_does_not_explain_replicas_without_progress() {
        // After the limit, the nodes must get 10 s without progress. At 40 %, that takes 25 s.
        assert_eq!(wait(600, |_| 61).await, (End::OverloadRuledOut, 180 + 25));
    }

    #[tokio::test(start_paused = true)]
    async fn no_extra_time_is_spent_if_it_cannot_change_the_verdict() {
        assert_eq!(wait(0, |_| 61).await, (End::TimeUp, 180));
        // At this rate, no extension could give the nodes enough time.
        assert_eq!(wait(990, |_| 61).await, (End::TimeUp, 180));
    }

    mod core_sweeps {
        use super::*;

        #[tokio::test(start_paused = true)]
        #[ignore = "a sweep: run by .ci/run"]
        async fn replicas_that_are_only_slow_on_a_busy_host_are_not_blamed() {
            let late = |second| if second < 200 { 61 } else { 100 };
            assert_eq!(wait(600, late).await, (End::Agreed, 200));
            // Each new element restarts the 10 s. The extension lasts at most as long as the limit.
            assert_eq!(
                wait(600, |second| second / 10).await,
                (End::TimeUp, 2 * 180)
            );
        }
    }
}
