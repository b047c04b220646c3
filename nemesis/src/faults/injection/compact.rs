//! Injects the `compact` fault, which asks nodes to compact their logs.
//!
//! The result is `Ok(true)` if the heal was verified, `Ok(false)` if not, and an error if the fault
//! was skipped. A compaction needs no heal.

use super::*;
use crate::inject::RetryUntil;

/// The positions up to which a node's log was compacted, before and after the request.
struct Compaction {
    before: u64,
    after: u64,
}

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    // Fail early if the cluster accepts no administrative requests.
    it.core.admin()?;
    let core = it.core;
    let deadline = it.timing.deadline();
    let up = core.retry(deadline, || async {
        if !nodes.iter().any(|node| core.is_healthy(*node)) {
            return Err("no target is up".to_owned());
        }
        Ok(())
    });
    up.await?;

    it.begin(nodes);
    let tries = |deadline: RetryUntil| {
        let retry = move |&node| core.retry(deadline, move || compact(core, node));
        nodes.iter().map(retry)
    };
    // Until the planned end, retry on every target.
    let mut results = join_all(tries(RetryUntil::Install(it.timing.end))).await;
    // `end` is the fault's planned end. `last_call` is the latest time at which it may still be
    // installed, and `deadline` lets the retries go on until then.
    if results.iter().all(Result::is_err) && Instant::now() < it.timing.last_call {
        // After the planned time, one success is enough.
        let (place, result) = first(tries(deadline)).await;
        results[place] = result;
    }

    let is_done = results.iter().any(Result::is_ok);
    for (node, result) in nodes.iter().zip(results) {
        let name = node_name(*node);
        match result {
            Ok(Compaction { before, after }) => {
                it.say(format!(
                    "{name} compacted its log up to {after} (before: {before})"
                ));
                it.fact(&format!("{name}_before"), before as i64);
                it.fact(&format!("{name}_after"), after as i64);
            }
            Err(why) => it.mark_unsure(format!("{name}: {why}")),
        }
    }
    it.took_effect(is_done);
    Ok(true)
}

/// Asks a node to compact its log, and checks that it did.
async fn compact(core: &NemesisCore, node: Node) -> Result<Compaction, String> {
    let position = || async {
        let statuses = core.statuses().await?;
        let status = statuses.get(&node).ok_or("it reports no status")?;
        Ok::<u64, String>(status.compacted)
    };
    let before = position().await?;
    core.await_reply(core.admin()?.compact(node)).await?;
    let after = position().await?;
    if after <= before {
        return Err(format!("its log is still compacted up to {after}"));
    }
    Ok(Compaction { before, after })
}
