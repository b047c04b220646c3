//! Nodes compact their logs.

use super::*;

pub(super) static COMPACT: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::Compact,
        strikes: Struck::Cluster,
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
        ..PLAIN.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..PLAIN
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::cluster::Administration;
    use crate::strike::Patience;

    pub(super) async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
        let cluster = it.administration()?;
        let (shared, patience) = (it.shared, it.term.patience());
        let up = shared.eventually(patience, || async {
            let is_up = nodes.iter().any(|node| shared.is_fit(*node));
            is_up.then_some(()).ok_or("no target is up".to_owned())
        });
        up.await?;
        it.begin(nodes);
        let tries = |patience: Patience| {
            let attempt = move |node: &Node| compact(shared, cluster, *node);
            let nodes = nodes.iter();
            nodes.map(move |node| shared.eventually(patience, move || attempt(node)))
        };
        let mut results = join_all(tries(Patience::Install(it.term.end))).await;
        if results.iter().all(Result::is_err) && Instant::now() < it.term.last_call {
            // After the planned time, one success is enough.
            let (place, result) = first(tries(patience)).await;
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
                Err(why) => it.is_unsure(format!("{name}: {why}")),
            }
        }
        it.took_effect(is_done);
        Ok(true)
    }

    /// The position up to which a node's log was compacted before, and is now.
    async fn compact(
        shared: &Shared,
        cluster: &dyn Administration,
        node: Node,
    ) -> Result<(u64, u64), String> {
        let begins_behind = || async {
            let standings = shared.standings(cluster).await?;
            let standing = standings.get(&node).ok_or("it reports no status")?;
            Ok::<u64, String>(standing.compacted)
        };
        let before = begins_behind().await?;
        shared.answer(cluster.compact(node)).await?;
        let after = begins_behind().await?;
        match after > before {
            true => Ok((before, after)),
            false => Err(format!("its log is still compacted up to {after}")),
        }
    }
}
