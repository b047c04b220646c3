//! Finds followers that have stopped following, from the applied entries that nodes log. A node's
//! *gap* is the number of entries that other nodes have applied since it last applied one.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::node_name;
use tribunal_record::applied::GAP_MIN;
use tribunal_record::course::Symptom;

use crate::overtime::RunningLoad;

const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// Returns a follower that applies no entries. A node counts as a follower if it refuses clients in
/// a cluster where only the leader serves. A broken node refuses clients too, so only its log gives
/// it away.
pub async fn find_idle_follower(load: RunningLoad<'_>) -> Option<Symptom> {
    let run = load.run();
    let followers = run.meter().last_responses.followers();
    for node in followers {
        let gap = || run.outputs.applied_gap(node).unwrap_or(0);
        if is_left_behind(gap, load.plan.recovery_limit()).await {
            return Some(Symptom::IdleFollower(node_name(node)));
        }
    }
    None
}

/// Returns whether a node's gap keeps growing until the limit. Any new line of the node closes its
/// gap. If the others apply no new entries, its silence proves nothing.
async fn is_left_behind(gap: impl Fn() -> u64, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    let first = gap();
    let mut last = first;
    while Instant::now() < deadline {
        let current = gap();
        // A gap that has shrunk shows that the node follows. So does a gap below `GAP_MIN`, because
        // a follower learns of a few entries only with the next heartbeat.
        if current < last.max(GAP_MIN) {
            return false;
        }
        last = current;
        sleep(POLL_INTERVAL).await;
    }
    last >= first + GAP_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_follower_is_left_behind_only_if_its_gap_grows_until_the_limit() {
        for (per_second, next_line, expected) in [(10, 99, true), (10, 25, false), (0, 99, false)] {
            let began = Instant::now();
            let gap = || 50 + per_second * (began.elapsed().as_secs() % next_line);
            assert_eq!(is_left_behind(gap, Duration::from_secs(30)).await, expected);
        }
    }
}
