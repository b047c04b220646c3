//! Reads at a node that has restarted with damaged files.
//!
//! The load reads mostly new data, and by the end of a run the node may have repaired or replaced
//! the rest. So these reads ask for old data right after the restart, while the load continues.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep};
use tribunal_adapter::Completion;
use tribunal_nemesis::Node;
use tribunal_workload::{REST_AFTER_FAILURE, ReadProgress};

use super::run_state::RunState;

/// The time after which no further read of a restarted node begins.
const READING_TIME: Duration = Duration::from_secs(3);

/// A queue of the restarted nodes whose data is still to be read.
pub struct DamageReads {
    announce: mpsc::UnboundedSender<Node>,
    restarted: Mutex<mpsc::UnboundedReceiver<Node>>,
}

impl DamageReads {
    pub fn new() -> DamageReads {
        let (announce, restarted) = mpsc::unbounded_channel();
        DamageReads {
            announce,
            restarted: Mutex::new(restarted),
        }
    }

    pub fn request(&self, node: Node) {
        // The receiver lives as long as the sender.
        let _ = self.announce.send(node);
    }

    /// Reads at each requested node in turn. Returns only if the recorder fails.
    pub async fn run_during_load(&self, run: &Arc<RunState>) -> anyhow::Error {
        let mut restarted = self.restarted.lock().await;
        while let Some(node) = restarted.recv().await {
            if let Err(error) = read_at(run, node).await {
                return error;
            }
        }
        std::future::pending().await
    }
}

/// Performs the final reads of the workload at one node, as far as the time allows.
async fn read_at(run: &RunState, node: Node) -> anyhow::Result<()> {
    // These reads come from an extra client, so skip workloads that cannot take one, such as locks.
    // Also skip those whose final reads remove what they find.
    if !run.entry.can_have_many_clients() || run.workload().drains() {
        return Ok(());
    }
    let mut reads = VecDeque::from(run.workload().final_reads());

    let deadline = Instant::now() + READING_TIME;
    let index = usize::from(node) - 1;
    let (mut process, mut client) = run.client(index);
    while let Some(read) = reads.pop_front().filter(|_| Instant::now() < deadline) {
        let done = run.perform(process, &mut *client, &read).await?;
        // Treat a failed read like a response that lags, so that it is retried.
        let progress = match &done {
            Completion::Ok(answer) => run.workload().read_progress(&read, answer),
            _ => ReadProgress::Behind,
        };
        // An operation with an unknown outcome may still be running, so continue as a new process.
        if let Completion::Info(_) = done {
            (process, client) = run.client(index);
        }

        match progress {
            ReadProgress::Complete => {}
            ReadProgress::Continue(next) => reads.push_front(next),
            // Retry this read last, so that one unreadable key does not take all the time.
            ReadProgress::Behind => {
                reads.push_back(read);
                sleep(REST_AFTER_FAILURE).await;
            }
        }
    }
    Ok(())
}
