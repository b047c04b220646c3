//! Creates periods without client requests. If a node is killed in such a period, the last
//! acknowledged write is known, and the run can read it back.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout_at};
use tribunal_nemesis::cluster::QuietPeriod;
use tribunal_nemesis::{BoxFuture, Node};
use tribunal_runtime::adapter::{Completion, Invocation};
use tribunal_workload::REST_AFTER_FAILURE;

use super::run_state::RunState;

/// The time to wait for each of: the open operations, the last write, and the read of that write.
/// Other faults may delay each of them for longer.
const QUIET_TIMEOUT: Duration = Duration::from_millis(800);

/// The time to wait for a write at one node, before another node is asked.
const NODE_TIMEOUT: Duration = Duration::from_millis(400);

/// Stops all clients, and writes one more time, if possible through one of these nodes.
pub async fn begin(run: &Arc<RunState>, nodes: &[Node]) -> QuietPeriod {
    // Every client passes the gate before an operation, so closing it pauses them all. Continue
    // even if some operations are still open after the timeout.
    let (clients, _) = run.gate.close(QUIET_TIMEOUT).await;
    let mut indices: Vec<usize> = (0..run.client_plans().len()).collect();
    // `false` sorts first, which puts the given nodes in front.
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
            // Wait for the open writes, because the history needs a completion for every operation.
            open.join_all().await;
        }),
        clients: Box::new(clients),
    }
}

/// Writes a fresh key while the other clients continue. The final reads include that key.
pub async fn write_marker(run: Arc<RunState>) {
    let indices: Vec<usize> = (0..run.client_plans().len()).collect();
    let mut open = JoinSet::new();
    write_fresh_key(&run, &indices, &mut open).await;
    open.join_all().await;
}

/// Writes a fresh key at each node in turn, until a write is acknowledged or the time is up.
/// Returns the read for that write. Slow writes stay in `open`.
async fn write_fresh_key(
    run: &Arc<RunState>,
    indices: &[usize],
    open: &mut JoinSet<Option<Invocation>>,
) -> Option<Invocation> {
    let until = Instant::now() + QUIET_TIMEOUT;
    for index in indices.iter().copied().cycle() {
        // Use a new key each time. No value may be written twice, even if the first write had no
        // effect.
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
            // The write failed, perhaps because the node refers clients to another node. Try the
            // next.
            Ok(_) => sleep(REST_AFTER_FAILURE).await,
            Err(_) => {}
        }
        if Instant::now() >= until {
            break;
        }
    }
    None
}

/// Repeats a read until it succeeds, or until the time is up. The final reads include the key too.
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
