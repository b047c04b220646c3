//! Injects the `compact` fault, which asks nodes to compact their logs.
//!
//! A request can fail, or leave the log as it was. So each request is retried until the node's
//! status shows that more of its log is compacted. The fault counts as effective if at least one
//! target has compacted its log.
//!
//! The schedule gives a fault two times. `end` is its planned end. `latest_start` is the latest
//! time at which it may still be injected, and can be later than `end`. The steps are:
//!
//! 1. Wait until a target is up. If none comes up in time, skip the fault.
//! 2. Until `end`, try to compact every target.
//! 3. If all have failed, keep trying until `latest_start`, but stop at the first success.
//! 4. Write the result of each target into the fault's report.

use super::*;
use crate::inject::RetryUntil;

/// The positions up to which a node's log was compacted, before and after the request.
struct Compaction {
    before: u64,
    after: u64,
}

/// Compacts the logs of `nodes`. An error means that the fault was skipped, and says why.
pub(super) async fn inject(injection: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    // Fail early if the cluster accepts no administrative requests.
    injection.core.admin()?;
    let core = injection.core;
    let planned_end = RetryUntil::Install(injection.timing.end);
    // This deadline lets retries go on at least until `latest_start`.
    let final_deadline = injection.timing.deadline();

    let target_is_up = core.retry(final_deadline, || async {
        if !nodes.iter().any(|node| core.is_healthy(*node)) {
            return Err("no target is up".to_owned());
        }
        Ok(())
    });
    target_is_up.await?;

    injection.begin(nodes);
    // Returns a future for each target, which retries until it succeeds or the deadline passes.
    let compact_each = |deadline: RetryUntil| {
        let retry = move |&node| core.retry(deadline, move || compact(core, node));
        nodes.iter().map(retry)
    };
    let mut results = join_all(compact_each(planned_end)).await;

    let all_failed = results.iter().all(Result::is_err);
    if all_failed && Instant::now() < injection.timing.latest_start {
        // `first` waits for the first future that finishes, and drops the others.
        let (index, result) = first(compact_each(final_deadline)).await;
        results[index] = result;
    }

    let any_compacted = results.iter().any(Result::is_ok);
    for (node, result) in nodes.iter().zip(results) {
        let name = node_name(*node);
        match result {
            // The report gets the evidence twice: `say` adds it in words, and `fact` as data.
            Ok(Compaction { before, after }) => {
                injection.say(format!(
                    "{name} compacted its log up to {after} (before: {before})"
                ));
                injection.fact(&format!("{name}_before"), before as i64);
                injection.fact(&format!("{name}_after"), after as i64);
            }
            // The fault may be only partly in place, so its outcome is indeterminate.
            Err(why) => injection.mark_unsure(format!("{name}: {why}")),
        }
    }
    injection.took_effect(any_compacted);

    // A compaction leaves nothing to heal.
    let is_heal_verified = true;
    Ok(is_heal_verified)
}

/// Asks a node to compact its log, and checks that it did.
async fn compact(core: &NemesisCore, node: Node) -> Result<Compaction, String> {
    let compacted_up_to = || async {
        let statuses = core.statuses().await?;
        let status = statuses.get(&node).ok_or("it reports no status")?;
        Ok::<u64, String>(status.compacted)
    };
    let before = compacted_up_to().await?;
    core.await_reply(core.admin()?.compact(node)).await?;
    let after = compacted_up_to().await?;
    if after <= before {
        return Err(format!("its log is still compacted up to {after}"));
    }
    Ok(Compaction { before, after })
}
