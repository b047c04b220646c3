//! Compares the replicas of a built-in system. Each node reports the *position* in the log up to
//! which it has applied entries, and a *digest*, a hash of the resulting state. Two rules must
//! hold:
//!
//! 1. Replicas at the same position have equal digests.
//! 2. A healed node catches up.
//!
//! `compare` checks both at the end of a run. `have_diverged` checks the first after a round.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::probes;
use tribunal_nemesis::{Node, node_name};
use tribunal_record::digests::{Digests, Replica, ReplicaLag};
use tribunal_runtime::adapter::NodeStatus;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The number of polls without progress after which the cluster is sent a *noop*: an operation that
/// is not recorded. A lagging node may need such traffic to learn of the last decision. If the
/// others apply the operation, that also shows that the cluster as a whole is working.
const NOOP_POLLS: u32 = 20;

/// The time that replicas that have caught up may take to show the same position in one poll.
const SAME_POSITION_TIMEOUT: Duration = Duration::from_secs(10);

/// The limit of two short waits after a round. First the clients' open operations may end, and then
/// the followers may learn of the last commit.
const FEW_HEARTBEATS: Duration = Duration::from_millis(200);
const ROUND_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The time for which digests may differ after a round. Replicas that merge their states, as CRDTs
/// do, need some gossip to become equal. `compare` needs no such time, because the end of a run
/// compares those replicas by their reads instead.
const MERGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Polls the replicas until all have the same position, two differ, or the lagging nodes have made
/// no progress for about `timeout`. `DigestPoller::on_poll` has the exact rules.
pub async fn compare(cluster: &LiveCluster, timeout: Duration) -> Digests {
    if has_manifest(cluster) {
        return Digests::NothingToCompare;
    }
    let (nodes, began) = (cluster.run.plans.len(), Instant::now());
    let mut poller = DigestPoller {
        timeout,
        ..DigestPoller::default()
    };

    loop {
        let statuses = cluster.statuses().await;
        let silent = nodes - statuses.len();
        let has_digests = statuses.values().any(|status| status.digest.is_some());
        if silent == 0 && (!has_digests || nodes < 2) {
            return Digests::NothingToCompare;
        }

        if let Some(ended) = poller.on_poll(began.elapsed(), &replicas(&statuses), silent) {
            return ended;
        }
        if poller.needs_noop {
            // The count selects the node, so that successive operations go to different nodes.
            probes::send_noop(&cluster.run, poller.noops as usize).await;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Pauses the clients during the load, and returns whether replicas at the same position stay
/// different. The end of the run could be too late to see that, because a restart in a later round
/// may repair them.
pub async fn have_diverged(cluster: &LiveCluster) -> bool {
    let run = &cluster.run;
    if has_manifest(cluster) || replicas(&cluster.statuses().await).len() < 2 {
        return false;
    }

    // Pause the clients, and wait briefly for their open operations to end.
    let _pause = run.gate.close(FEW_HEARTBEATS).await;
    let began = Instant::now();
    loop {
        let replicas = replicas(&cluster.statuses().await);
        let are_different = mismatch(&mut BTreeMap::new(), &replicas).is_some();
        let are_at_same_position = replicas.iter().all(|it| it.applied == replicas[0].applied);

        // A difference gets time to merge away. A node that merely lags gets only a short wait,
        // because it is no divergence.
        let limit = if are_different {
            MERGE_TIMEOUT
        } else {
            FEW_HEARTBEATS
        };
        let are_equal = are_at_same_position && !are_different;
        if are_equal || began.elapsed() >= limit {
            return are_different;
        }
        sleep(ROUND_POLL_INTERVAL).await;
    }
}

/// Returns whether the system is described by a manifest. Such a system reports no digests.
fn has_manifest(cluster: &LiveCluster) -> bool {
    cluster.run.system.described_in().is_some()
}

/// Returns the replicas that should reach the same position: only voters, if the membership can
/// change.
fn replicas(statuses: &BTreeMap<Node, NodeStatus>) -> Vec<Replica> {
    let leaders = statuses.values().filter(|status| status.leads);
    let leader = leaders.max_by_key(|status| status.epoch);
    let members = leader.and_then(|status| status.members.as_ref());
    let is_voter = |node| members.is_none_or(|members| members.voters.contains(node));
    let voters = statuses.iter().filter(|(node, _)| is_voter(node));
    let replica = |(node, status): (&Node, &NodeStatus)| {
        Some(Replica {
            node: node_name(*node),
            applied: status.applied,
            digest: status.digest?,
        })
    };
    voters.filter_map(replica).collect()
}

/// Tracks the replicas' progress over a series of polls.
///
/// Say that the first poll finds n1 at position 90, and n2 at 50. Then 90 is the *target*, and n2
/// is lagging until it gets there. It may take any time, as long as it keeps moving. But if n2
/// stays at 50 for the whole timeout while n1 advances, n2 is blamed. That timeout is counted in
/// polls, so that a slow host or a stalled harness does not count against the node.
#[derive(Default)]
struct DigestPoller {
    timeout: Duration,
    /// The first replica that was seen at each position.
    first_at_position: BTreeMap<u64, Replica>,
    /// The position that lagging nodes must reach: the most advanced one at the first poll.
    target: u64,
    /// The highest position of each node so far.
    reached: BTreeMap<String, u64>,
    /// The last time a node came closer to the target, and the most advanced position then.
    last_progress: (Duration, u64),
    /// The number of polls since `last_progress` to which all nodes responded.
    idle_polls: u32,
    /// True if the caller should send the cluster a noop now, to make a lagging node move.
    needs_noop: bool,
    /// The number of noops so far.
    noops: u32,
}

impl DigestPoller {
    /// Processes a poll, to which `silent` nodes have not responded. Returns the first result that
    /// applies, or `None` if the polls must go on:
    ///
    /// 1. `Different`: two replicas had different digests at the same position.
    /// 2. `Equal`: all nodes have responded, and all replicas are at the same position.
    /// 3. `Behind`: a node stayed below the target for the whole timeout, while others advanced.
    /// 4. `Apart`: nothing has changed for a long time, but no node can be blamed.
    fn on_poll(&mut self, now: Duration, replicas: &[Replica], silent: usize) -> Option<Digests> {
        if let Some((one, other)) = mismatch(&mut self.first_at_position, replicas) {
            return Some(Digests::Different(one, other));
        }

        let has_same_position = |pair: &[Replica]| pair[0].applied == pair[1].applied;
        let are_at_same_position =
            !replicas.is_empty() && replicas.windows(2).all(has_same_position);
        if silent == 0 && are_at_same_position {
            return Some(Digests::Equal(replicas.to_vec()));
        }

        let ahead = replicas.iter().max_by_key(|replica| replica.applied);
        let highest = ahead.map_or(0, |ahead| ahead.applied);
        let is_first_poll = self.reached.is_empty();
        if is_first_poll {
            self.target = highest;
        }
        if self.has_advanced(replicas) {
            self.last_progress = (now, highest);
            self.idle_polls = 0;
        } else if silent == 0 {
            self.idle_polls += 1;
        }

        let laggard = self.slowest(replicas);
        // Ask for a noop every `NOOP_POLLS` idle polls, for as many as fit into the timeout.
        let is_noop_due = self.idle_polls > 0 && self.idle_polls.is_multiple_of(NOOP_POLLS);
        let has_noops_left = POLL_INTERVAL * NOOP_POLLS * self.noops < self.timeout;
        self.needs_noop = laggard.is_some() && is_noop_due && has_noops_left;
        self.noops += u32::from(self.needs_noop);

        let (since, highest_then) = self.last_progress;
        let without_progress = now.saturating_sub(since);
        // Blame a node only if others have advanced meanwhile, because otherwise the whole cluster
        // may be stuck. Never blame a node that has applied nothing. It may be a *spare*, which
        // runs but is not a member yet.
        if let (Some(laggard), Some(ahead)) = (laggard.filter(|it| it.applied > 0), ahead)
            && POLL_INTERVAL * self.idle_polls >= self.timeout
            && highest > highest_then
        {
            return Some(Digests::Behind(ReplicaLag {
                stays: laggard.clone(),
                ahead: ahead.clone(),
                still_ms: without_progress.as_millis() as u64,
            }));
        }

        // No node can be blamed so far. Give up in the end with `Apart`: the replicas never reached
        // the same position, so they could not be compared. With a lagging node, wait longer than
        // the timeout, so that the rule above gets its chance.
        let limit = match laggard {
            Some(_) => 2 * self.timeout,
            None => self.timeout.min(SAME_POSITION_TIMEOUT),
        };
        if without_progress < limit {
            return None;
        }
        Some(Digests::Apart(replicas.to_vec(), silent))
    }

    /// Records the replicas' positions, and returns whether a node below the target has advanced.
    fn has_advanced(&mut self, replicas: &[Replica]) -> bool {
        let mut is_nearer = false;
        for replica in replicas {
            let reached = self.reached.entry(replica.node.clone()).or_insert(0);
            is_nearer |= replica.applied > *reached && *reached < self.target;
            *reached = replica.applied.max(*reached);
        }
        is_nearer
    }

    /// Returns the slowest replica below the target. A replica at position 0 may be a spare, so any
    /// other comes first.
    fn slowest<'a>(&self, replicas: &'a [Replica]) -> Option<&'a Replica> {
        let is_behind = |it: &&Replica| self.reached[&it.node] < self.target;
        let behind = replicas.iter().filter(is_behind);
        behind.min_by_key(|replica| (replica.applied == 0, replica.applied))
    }
}

/// Returns two replicas with different digests at the same position. Remembers each position in
/// `first_at_position`.
fn mismatch(
    first_at_position: &mut BTreeMap<u64, Replica>,
    replicas: &[Replica],
) -> Option<(Replica, Replica)> {
    for replica in replicas {
        let first = first_at_position.entry(replica.applied);
        let first = first.or_insert_with(|| replica.clone());
        if first.digest != replica.digest {
            return Some((first.clone(), replica.clone()));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(30);

    /// Polls up to `looks` times. `said` gives the positions of the responding nodes at each poll.
    fn after(looks: u32, silent: usize, said: impl Fn(u32) -> Vec<u64>) -> Option<Digests> {
        let mut poller = DigestPoller {
            timeout: PATIENCE,
            ..DigestPoller::default()
        };
        (0..looks).find_map(|look| {
            let replicas = (1..)
                .zip(said(look))
                .map(|(node, at)| replica(node, at, at));
            let replicas: Vec<Replica> = replicas.collect();
            poller.on_poll(POLL_INTERVAL * look, &replicas, silent)
        })
    }

    #[test]
    fn a_node_that_stalls_while_others_advance_is_reported_as_behind() {
        let stays = |look: u32| vec![90 + u64::from(look) / 20, 50, 90];
        assert_eq!(after(600, 0, stays), None);
        let Some(Digests::Behind(lag)) = after(601, 0, stays) else {
            panic!("n2 stays where it is");
        };
        assert_eq!((&*lag.stays.node, lag.stays.applied), ("n2", 50));
        assert_eq!((&*lag.ahead.node, lag.ahead.applied), ("n1", 120));
        assert_eq!(lag.still_ms, 30_000);
    }

    #[test]
    fn a_possible_spare_does_not_excuse_another_node() {
        let ended = after(601, 0, |look| vec![90 + u64::from(look) / 20, 0, 50]);
        assert!(matches!(ended, Some(Digests::Behind(lag)) if lag.stays.node == "n3"));
    }

    #[test]
    fn a_node_that_moves_has_all_the_time_it_needs() {
        let comes = |look: u32| vec![90, (50 + u64::from(look) / 500).min(90)];
        let Some(Digests::Equal(replicas)) = after(30_000, 0, comes) else {
            panic!("n2 comes to 90");
        };
        assert_eq!(replicas[1].applied, 90);
    }

    #[test]
    fn no_node_is_blamed_if_the_polls_are_inconclusive() {
        let goes_on = |look: u32| 90 + u64::from(look) / 20;
        let is_apart = |ended| matches!(ended, Some(Digests::Apart(..)));
        // The cases: a node is silent; no node advances; a node may be a spare; a node has reached
        // the first poll's front.
        assert!(is_apart(after(2_000, 1, |look| vec![goes_on(look), 50])));
        assert!(is_apart(after(2_000, 0, |_| vec![90, 50])));
        assert!(is_apart(after(2_000, 0, |look| vec![goes_on(look), 0])));
        assert!(is_apart(after(2_000, 0, |look| vec![
            goes_on(look) + 1,
            goes_on(look)
        ])));
    }

    fn replica(node: u8, applied: u64, digest: u64) -> Replica {
        Replica {
            node: node_name(node),
            applied,
            digest,
        }
    }

    #[test]
    fn replicas_are_compared_at_equal_positions_only() {
        let mut first_at_position = BTreeMap::new();
        assert_eq!(
            mismatch(
                &mut first_at_position,
                &[replica(1, 5, 50), replica(2, 6, 60)]
            ),
            None
        );
        let late = replica(2, 5, 51);
        let found = mismatch(&mut first_at_position, std::slice::from_ref(&late));
        assert_eq!(found, Some((replica(1, 5, 50), late)));
    }
}
