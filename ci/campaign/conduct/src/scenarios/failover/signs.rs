//! Recognises that other nodes have taken over from the nodes that are `away`.
//!
//! A single write does not show that. It may have gone to another shard, or may not need this
//! service. So the wait has up to three parts, which `Pending` lists.
//!
//! A *successor* is a node that newly claims to lead. A successor is expected only if a known
//! leader is away, and some remaining node does not lead yet. If each already leads some shard, a
//! probe cannot show which has taken over.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::run_state::RunState;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::recovery::OperationKind;
use tribunal_scripts::observations::Goal;
use tribunal_scripts::player::Stage;
use tribunal_terminal::output::joined;

use super::{POLL_INTERVAL, Takeover};
use crate::scenarios::LiveStage;
use crate::shard_writes::ShardWrites;

/// Writes have stalled if none succeeds for `STALL_MIN` plus the time of `STALL_OPERATIONS` usual
/// operations. A busy host causes shorter gaps by itself.
const STALL_MIN: Duration = Duration::from_secs(1);
const STALL_OPERATIONS: f64 = 20.0;

/// A time below the shortest usual election timeout (Raft paper, §9.3).
const ELECTION_MIN: Duration = Duration::from_millis(100);

/// The number of writes that must have been sent without a success to show an outage. Fewer prove
/// nothing, because a `cas` often fails for good reason.
const WRITES_MIN: u64 = 10;

/// The part of a failover that is still missing.
pub(super) enum Pending {
    /// No write has succeeded yet.
    AnyWrite,
    /// Some keys of a sample that covers all shards have not been written yet.
    Shards(ShardWrites),
    /// All writes succeed, but no other node claims to lead yet.
    Successor,
}

impl LiveStage<'_> {
    /// Waits for a takeover, with no time limit of its own. Keeps `pending` up to date with the
    /// part that is still missing.
    ///
    /// Once all sampled keys are written, the first of these signs shows a takeover:
    ///
    /// 1. A node has written a key at which it had failed, so that key's shard has moved. Or the
    ///    writes have stalled and resumed.
    /// 2. A successor appears, if one is expected. This waits for it.
    /// 3. A leader is away, and the writes had a gap as long as an election.
    pub(super) async fn watch_takeover(&self, away: &[Node], pending: &mut Pending) -> Takeover {
        let began = Instant::now();
        let mut writes = self.await_first_write(away).await;

        *pending = Pending::Shards(writes.clone());
        let until_first_write = began.elapsed();
        let longest_gap_in_sample = writes.await_all().await;
        let longest_gap = until_first_write.max(longest_gap_in_sample);
        let has_moved = self.has_shards(away) && writes.has_key_moved();
        // Sign 1. If no node is away, the writes are all there is to wait for.
        if has_moved || self.is_stall(longest_gap, STALL_MIN) || away.is_empty() {
            return Takeover::Seen;
        }

        // Sign 2.
        if self.expects_successor(away) {
            *pending = Pending::Successor;
            while !self.has_successor(away).await {
                sleep(POLL_INTERVAL).await;
            }
            return Takeover::Seen;
        }

        // Sign 3.
        if self.leaders.lock().is_any_leader(away) && self.is_stall(longest_gap, ELECTION_MIN) {
            return Takeover::Seen;
        }
        Takeover::Unnoticed
    }

    /// Waits for any write to succeed. Also starts and returns the `ShardWrites`: extra clients
    /// that write a sample of keys through every remaining node.
    async fn await_first_write(&self, away: &[Node]) -> ShardWrites {
        // The sample usually begins after the first write. But with few clients, the new leader may
        // have no client that writes. The sample then begins early, and supplies that write itself.
        let no_limit = Duration::MAX;
        let sample_after = if self.load.plan.has_writers_everywhere() || !self.layout.has_workload {
            no_limit
        } else {
            STALL_MIN
        };
        let has_write = self.await_goal(Goal::Writes(1), away, sample_after).await;
        let writes = ShardWrites::start(self.load.run(), away);
        if !has_write {
            self.await_goal(Goal::Writes(1), away, no_limit).await;
        }
        writes
    }

    /// Returns whether a gap between writes is long enough to be a stall. Never true for a test
    /// suite, which has gaps of its own.
    fn is_stall(&self, gap: Duration, least: Duration) -> bool {
        let latency = self.load.run().meter().usual_latency().as_secs_f64();
        let usual = STALL_OPERATIONS * (latency + self.load.plan.load.rate.recip());
        self.layout.has_workload && gap.saturating_sub(least).as_secs_f64() > usual
    }

    /// Returns whether clients suffer from the part that is missing. If only a successor is
    /// missing, all keys have been written, so they do not.
    pub(super) fn is_outage(&self, pending: &Pending, away: &[Node]) -> bool {
        match pending {
            Pending::AnyWrite => have_writes_stopped(self.load.run(), away),
            Pending::Shards(_) => true,
            Pending::Successor => false,
        }
    }

    pub(super) fn has_shards(&self, away: &[Node]) -> bool {
        self.leaders.lock().has_shards(self.layout.service_of(away))
    }

    pub(super) fn expects_successor(&self, away: &[Node]) -> bool {
        self.leaders
            .lock()
            .expects_successor(away, &self.peers_of(away))
    }

    pub(super) async fn has_successor(&self, away: &[Node]) -> bool {
        let leaders = self.load.live.leaders_among(&self.peers_of(away)).await;
        self.leaders
            .lock()
            .has_successor(self.layout.service_of(away), &leaders)
    }

    /// Returns the remaining nodes of the service that has the nodes `away`.
    fn peers_of(&self, away: &[Node]) -> Vec<Node> {
        let mut nodes = self.layout.services[self.layout.service_of(away)]
            .nodes
            .clone();
        nodes.retain(|node| !away.contains(node));
        nodes
    }
}

impl Pending {
    pub(super) fn describe(&self, away: &[Node]) -> String {
        let names = joined(away.iter().copied().map(node_name), " and ");
        match self {
            Pending::Shards(writes) if let Some(key) = writes.first_unwritten() => {
                format!("no write to key {key} succeeded without {names}")
            }
            Pending::AnyWrite | Pending::Shards(_) => Goal::Writes(1).describe_miss(away),
            Pending::Successor => format!("no node took the role of {names}"),
        }
    }
}

/// Returns whether the last wait has seen many writes fail, although earlier writes worked.
fn have_writes_stopped(run: &RunState, away: &[Node]) -> bool {
    run.recovery().has_served(&OperationKind::Write)
        && run.observations().sent_writes(away) >= WRITES_MIN
}
