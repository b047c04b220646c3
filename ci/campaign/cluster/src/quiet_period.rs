//! Moments without requests of clients. If a node is killed then, the last acknowledged write is
//! known, and the run can read it back.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tribunal_nemesis::cluster::QuietPeriod;
use tribunal_nemesis::{BoxFuture, Node};
use tribunal_runtime::adapter::{Completion, Invocation};
use tribunal_workload::REST_AFTER_FAILURE;

use super::run_state::RunState;

/// How long to wait for open operations, for the last write, and for the read of it. Other faults
/// may delay each of them for longer.
const QUIET_TIMEOUT: Duration = Duration::from_millis(800);

/// How long to wait for one node to write, before another one is asked.
const NODE_TIMEOUT: Duration = Duration::from_millis(400);

/// Stops all clients, and writes one more time, if possible through one of these nodes.
pub async fn begin(run: &Arc<RunState>, nodes: &[Node]) -> QuietPeriod {
    let (clients, _) = run.gate.close(QUIET_TIMEOUT).await;
    let mut indices: Vec<usize> = (0..run.client_plans().len()).collect();
    indices.sort_by_key(|index| !nodes.contains(&run.plans[*index].node));
    let mut open = JoinSet::new();
    let read = write_fresh_key(run, &indices, &mut open).await;
    let (run, index) = (Arc::clone(run), indices[0]);
    QuietPeriod {
        is_acknowledged: read.is_some(),
        read_back: Box::pin(async move {
            if let Some(read) = read {
                read_back(&run, index, &read).await;
            }
            // The history needs an end of every operation.
            open.join_all().await;
        }),
        clients: Box::new(clients),
    }
}

/// Writes a fresh key while the other clients go on. The final reads include it.
pub async fn write_marker(run: Arc<RunState>) {
    let indices: Vec<usize> = (0..run.client_plans().len()).collect();
    let mut open = JoinSet::new();
    write_fresh_key(&run, &indices, &mut open).await;
    open.join_all().await;
}

/// Returns the read of the first write that is acknowledged in time. Others stay open.
async fn write_fresh_key(
    run: &Arc<RunState>,
    indices: &[usize],
    open: &mut JoinSet<Option<Invocation>>,
) -> Option<Invocation> {
    let until = Instant::now() + QUIET_TIMEOUT;
    for index in indices.iter().copied().cycle() {
        // No value may be written twice, even if the first write had no effect.
        let [write, read] = run.workload().write_to_fresh_key()?;
        let writer = Arc::clone(run);
        let writing: BoxFuture<'static, _> = Box::pin(async move {
            let (process, mut client) = writer.client(index);
            // If the harness fails, the next operation of a worker shows it.
            let done = writer.perform(process, client.as_mut(), &write).await;
            matches!(done, Ok(Completion::Ok(_))).then_some(read)
        });
        open.spawn(writing);
        let limit = until.min(Instant::now() + NODE_TIMEOUT);
        match timeout_at(limit, open.join_next()).await {
            Ok(Some(Ok(Some(read)))) => return Some(read),
            // The node may refer clients to another one.
            Ok(_) => sleep(REST_AFTER_FAILURE).await,
            Err(_) => {}
        }
        if Instant::now() >= until {
            break;
        }
    }
    None
}

/// Reads until there is an answer, or until the time is up. The final reads include it, too.
async fn read_back(run: &RunState, index: usize, read: &Invocation) {
    let until = Instant::now() + QUIET_TIMEOUT;
    while Instant::now() < until {
        let (process, mut client) = run.client(index);
        match run.perform(process, client.as_mut(), read).await {
            Ok(Completion::Ok(_)) | Err(_) => return,
            Ok(_) => sleep(REST_AFTER_FAILURE).await,
        }
    }
}
