//! Finds out whether every shard takes writes while some nodes are away.
//!
//! The load cannot show that: it uses few keys at a time, and soon leaves those that fail. So the
//! remaining nodes are asked to write a sample of keys, until each key is acknowledged by one of
//! them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tribunal_adapter::{BoxFuture, Capability, Completion, System};
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::join_all;
use tribunal_nemesis::Node;
use tribunal_workload::REST_AFTER_FAILURE;

/// The longest pause after a failure. The pause doubles, because each write with an unknown outcome
/// burdens the checker.
const REST_MAX: Duration = Duration::from_millis(400);

/// A handle on the writes of a sample of keys. Its clients begin no more writes once all copies are
/// dropped.
#[derive(Clone)]
pub struct ShardWrites {
    unwritten: watch::Receiver<BTreeSet<i64>>,
    has_moved: Arc<AtomicBool>,
}

struct NodeWriter {
    run: Arc<RunState>,
    /// The position of the writer's node in the run's list.
    index: usize,
    away: Vec<Node>,
    unwritten: watch::Sender<BTreeSet<i64>>,
    has_moved: Arc<AtomicBool>,
}

impl ShardWrites {
    pub fn start(run: &Arc<RunState>, away: &[Node]) -> ShardWrites {
        let mut keys = Vec::new();
        if may_have_shards(&*run.system) {
            keys = run.workload().sample_keys(run.plans.len());
        }
        let (sender, unwritten) = watch::channel(keys.iter().copied().collect());
        let has_moved = Arc::default();
        let share = keys.len() / run.client_plans().len();

        for (index, plan) in run.client_plans().iter().enumerate() {
            if keys.is_empty() || away.contains(&plan.node) {
                continue;
            }
            let writer = NodeWriter {
                run: Arc::clone(run),
                index,
                away: away.to_vec(),
                unwritten: sender.clone(),
                has_moved: Arc::clone(&has_moved),
            };
            let writing: BoxFuture<'static, _> = Box::pin(writer.write_all(keys.clone()));
            run.side_clients.lock().spawn(writing);
            // Let each node begin with different keys.
            keys.rotate_left(share);
        }
        ShardWrites {
            unwritten,
            has_moved,
        }
    }

    /// Waits until all keys are written. Returns the longest time in which no key was.
    pub async fn await_all(&mut self) -> Duration {
        let mut longest = Duration::ZERO;
        while !self.unwritten.borrow_and_update().is_empty() {
            let began = Instant::now();
            if self.unwritten.changed().await.is_err() {
                // No writer is left, so the caller's limit must end the wait.
                std::future::pending::<()>().await;
            }
            longest = longest.max(began.elapsed());
        }
        longest
    }

    /// Waits until all keys are written, or none has been for `limit`. Returns a key that is still
    /// unwritten.
    pub async fn find_stalled_key(&mut self, limit: Duration) -> Option<i64> {
        while self.first_unwritten().is_some()
            && matches!(timeout(limit, self.unwritten.changed()).await, Ok(Ok(())))
        {}
        self.first_unwritten()
    }

    /// Returns whether a node has accepted a write for a key at which it had failed before. That
    /// suggests that the key's shard has moved to a remaining node.
    pub fn has_key_moved(&self) -> bool {
        self.has_moved.load(Ordering::Relaxed)
    }

    pub fn first_unwritten(&self) -> Option<i64> {
        self.unwritten.borrow().first().copied()
    }
}

/// Returns whether a system may divide its keys among nodes. A built-in leader has all keys, but a
/// third party's probe may name a controller, which has none.
fn may_have_shards(system: &dyn System) -> bool {
    // `described_in` is the manifest, which only a third-party system has.
    system.described_in().is_some() || !system.capabilities().contains(&Capability::Leader)
}

/// Waits for the writes that are still open, because the history needs their completions.
pub async fn finish(run: &RunState) -> anyhow::Result<()> {
    let mut writers = std::mem::take(&mut *run.side_clients.lock());
    join_all(&mut writers).await
}

impl NodeWriter {
    async fn write_all(self, keys: Vec<i64>) -> anyhow::Result<()> {
        let (mut process, mut client) = self.run.client(self.index);
        let mut rest = REST_AFTER_FAILURE;
        let mut failed = BTreeSet::new();

        for key in keys.into_iter().cycle() {
            if self.unwritten.is_closed() || self.unwritten.borrow().is_empty() {
                break;
            }
            if !self.unwritten.borrow().contains(&key) {
                continue;
            }

            let write = self.run.workload().write_to(key);
            let done = self.run.perform(process, &mut *client, &write).await?;
            self.run.workload().observe(self.index, &write, &done);
            // A write counts only if it was not redirected to a node that is meant to be away.
            if matches!(done, Completion::Ok(_)) && !self.away.contains(&client.answered_by()) {
                self.has_moved
                    .fetch_or(failed.contains(&key), Ordering::Relaxed);
                self.unwritten.send_if_modified(|keys| keys.remove(&key));
                rest = REST_AFTER_FAILURE;
                continue;
            }

            failed.insert(key);

            // Use a new client, because the old one may stay with the node to which it was
            // redirected.
            (process, client) = self.run.client(self.index);
            let _ = timeout(rest, self.unwritten.closed()).await;
            rest = REST_MAX.min(2 * rest);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tribunal_histories::Value;

    use super::*;
    use crate::testing::fake_run_by_key;

    #[tokio::test(start_paused = true)]
    async fn writes_to_other_shards_do_not_stand_for_the_one_that_is_away() {
        // Each node owns a third of the keys. After 10 s, n2 also takes those of n1.
        let (run, _folder) =
            fake_run_by_key(|node, key, time| match (node, key % 3, time.as_secs()) {
                (1, 1, _) | (2, 2, _) | (3, 0, _) | (2, 1, 10..) => Completion::Ok(Value::Null),
                _ => Completion::Fail("elsewhere".to_owned()),
            });
        let run = Arc::new(run);

        let mut writes = ShardWrites::start(&run, &[1]);
        let stalled = writes.find_stalled_key(Duration::from_secs(5)).await;
        assert_eq!((stalled.unwrap() % 3, writes.has_key_moved()), (1, false));

        assert!(writes.await_all().await > Duration::from_secs(4));
        assert!(writes.has_key_moved());
        finish(&run).await.unwrap();
    }
}
