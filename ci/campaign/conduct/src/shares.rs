//! Counts the requests that each node executes, if the nodes share the work and report that. A note
//! of the run shows each node's share, as for the back ends of a load balancer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tribunal_adapter::{BoxFuture, NodePlan};
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::Node;
use tribunal_runtime::client::Connection;
use tribunal_runtime::service::one_field;

/// The interval between polls. A node's count begins again at each start, so a kill loses the
/// requests since the last poll.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The latest count of each node and incarnation.
type Counts = Mutex<BTreeMap<(Node, u64), u64>>;

pub struct SharePoller {
    counts: Arc<Counts>,
    _polls: JoinSet<()>,
}

impl SharePoller {
    /// Starts polling, or returns `None` if the nodes report no counts. The nodes must be up.
    pub async fn spawn(run: &RunState) -> Option<SharePoller> {
        // Only built-in nodes, which have no manifest, answer this status request.
        if run.system.described_in().is_some() {
            return None;
        }
        let counts = Arc::new(Counts::default());
        poll(&run.plans[0], &counts).await?;

        let mut polls = JoinSet::new();
        for plan in run.plans.iter() {
            let (plan, counts) = (plan.clone(), Arc::clone(&counts));
            let polling: BoxFuture<'static, ()> = Box::pin(async move {
                loop {
                    sleep(POLL_INTERVAL).await;
                    poll(&plan, &counts).await;
                }
            });
            polls.spawn(polling);
        }
        Some(SharePoller {
            counts,
            _polls: polls,
        })
    }

    /// Polls once more, and returns each node's total over all its incarnations.
    pub async fn finish(self, run: &RunState) -> BTreeMap<Node, u64> {
        for plan in run.plans.iter() {
            poll(plan, &self.counts).await;
        }

        let mut served = BTreeMap::new();
        for ((node, _), count) in self.counts.lock().iter() {
            *served.entry(*node).or_default() += count;
        }
        served
    }
}

/// Records a node's current count. Returns `None` if the node does not respond with one.
async fn poll(plan: &NodePlan, counts: &Counts) -> Option<()> {
    let asking = async {
        let mut connection = Connection::open(plan.client_listen).await.ok()?;
        let name = format!("n{}", plan.node);
        connection
            .ask(&name, one_field("type", "status"))
            .await
            .ok()
    };
    let status = timeout(POLL_INTERVAL, asking).await.ok()??;

    let number = |field: &str| status.get(field)?.as_u64();
    let (incarnation, served) = (number("incarnation")?, number("served")?);
    counts.lock().insert((plan.node, incarnation), served);
    Some(())
}
