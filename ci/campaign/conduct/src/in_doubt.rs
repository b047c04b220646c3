//! Polls every node for its transactions in doubt, from the load until all of them are decided.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::live::{LiveCluster, NodePoller};
use tribunal_nemesis::{Cluster, node_name};
use tribunal_record::in_doubt::{DoubtTracker, OpenTxns, Termination};
use tribunal_runtime::adapter::Capability;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Watches the nodes, if the system reports its transactions.
pub fn spawn_poller(cluster: &Arc<LiveCluster>) -> Option<NodePoller<DoubtTracker>> {
    let capabilities = cluster.run.system.capabilities();
    if !capabilities.contains(&Capability::Transactions) {
        return None;
    }

    let tracker = DoubtTracker::default();
    let poller = cluster.poll_nodes(POLL_INTERVAL, tracker, |all, node, time, status| {
        if let Some(transactions) = status.and_then(|status| status.transactions) {
            all.on_status(node, &transactions, time.end.as_nanos() as u64);
        }
    });
    Some(poller)
}

/// Waits until every transaction is decided.
pub async fn await_decisions(cluster: &LiveCluster, limit: Duration) -> Termination {
    await_none_open(async || find_open(cluster).await, limit).await
}

/// Waits until two polls in a row show no open transaction. One is not enough, because the nodes do
/// not respond at the same instant.
async fn await_none_open(poll: impl AsyncFn() -> OpenTxns, limit: Duration) -> Termination {
    let began = Instant::now();
    let mut was_clean = false;
    loop {
        let open = poll().await;
        let waited = began.elapsed();
        let is_clean = open == OpenTxns::default();
        if is_clean && was_clean {
            return Termination::Reached(waited);
        }
        if waited >= limit && !is_clean {
            return Termination::Missed(waited, open);
        }

        was_clean = is_clean;
        sleep(POLL_INTERVAL).await;
    }
}

async fn find_open(cluster: &LiveCluster) -> OpenTxns {
    let statuses = cluster.statuses().await;
    let mut open = OpenTxns::default();
    for id in cluster.nodes() {
        let node = node_name(id);
        let Some(known) = statuses.get(&id).and_then(|it| it.transactions.as_ref()) else {
            open.silent.insert(node);
            continue;
        };

        for (name, coordinator) in &known.in_doubt {
            let doubt = open.in_doubt.entry(name.clone()).or_default();
            doubt.coordinator = node_name(*coordinator);
            doubt.nodes.insert(node.clone());
        }
        // A participant is in doubt until it hears the decision. `undecided` counts the
        // transactions that this node coordinates and has not decided yet.
        if known.undecided > 0 {
            open.undecided.insert(node, known.undecided);
        }
    }
    open
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    async fn with_undecided_during(time_ms: Range<u128>) -> Termination {
        let began = Instant::now();
        let poll = async || {
            let mut open = OpenTxns::default();
            if time_ms.contains(&began.elapsed().as_millis()) {
                open.undecided.insert("n1".to_owned(), 1);
            }
            open
        };
        await_none_open(poll, LIMIT).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_decision_may_come_until_the_deadline_and_one_clean_poll_is_not_enough() {
        let late = with_undecided_during(0..29_000).await;
        assert_eq!(
            late,
            Termination::Reached(Duration::from_secs(29) + POLL_INTERVAL)
        );

        let missed = with_undecided_during(1..31_000).await;
        assert!(
            matches!(missed, Termination::Missed(LIMIT, _)),
            "{missed:?}"
        );
    }
}
