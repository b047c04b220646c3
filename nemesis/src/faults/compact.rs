//! Nodes compact their logs.

use super::*;

pub(super) static COMPACT: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Compact,
        strikes: FaultScope::Cluster,
        needs: Some(Capability::Compaction),
        takes_nodes_away: false,
        about: concat!(
            "nodes compact their logs; ",
            any_target!(),
            "; for systems whose log can be compacted"
        ),
        install: "each target is asked to compact its log as far as possible, repeatedly, until \
            the fault's time is over and one target has done so, or the next such fault is due. \
            From then on, a follower that lags behind needs a snapshot",
        evidence: "each target confirms the request, and its status shows that the log begins at a \
            later position than before",
        heal: "not needed: the nodes do not need the dropped entries",
        ..BASE.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..BASE
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::cluster::Administration;
    use crate::inject::RetryUntil;

    pub(super) async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
        let cluster = it.administration()?;
        let (shared, deadline) = (it.shared, it.timing.deadline());
        let up = shared.retry(deadline, || async {
            let is_up = nodes.iter().any(|node| shared.is_healthy(*node));
            is_up.then_some(()).ok_or("no target is up".to_owned())
        });
        up.await?;
        it.begin(nodes);
        let tries = |deadline: RetryUntil| {
            let attempt = move |node: &Node| compact(shared, cluster, *node);
            let nodes = nodes.iter();
            nodes.map(move |node| shared.retry(deadline, move || attempt(node)))
        };
        let mut results = join_all(tries(RetryUntil::Install(it.timing.end))).await;
        if results.iter().all(Result::is_err) && Instant::now() < it.timing.last_call {
            // After the planned time, one success is enough.
            let (place, result) = first(tries(deadline)).await;
            results[place] = result;
        }
        let is_done = results.iter().any(Result::is_ok);
        for (node, result) in nodes.iter().zip(results) {
            let name = node_name(*node);
            match result {
                Ok((before, after)) => {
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

    /// The position up to which a node's log was compacted before, and is now.
    async fn compact(
        shared: &NemesisCore,
        cluster: &dyn Administration,
        node: Node,
    ) -> Result<(u64, u64), String> {
        let position = || async {
            let statuses = shared.statuses(cluster).await?;
            let status = statuses.get(&node).ok_or("it reports no status")?;
            Ok::<u64, String>(status.compacted)
        };
        let before = position().await?;
        shared.await_reply(cluster.compact(node)).await?;
        let after = position().await?;
        match after > before {
            true => Ok((before, after)),
            false => Err(format!("its log is still compacted up to {after}")),
        }
    }
}
