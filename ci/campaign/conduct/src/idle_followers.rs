//! Finds followers that have stopped following, by the entries that nodes log.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_nemesis::node_name;
use tribunal_record::applied::GAP_MIN;
use tribunal_record::course::Symptom;

use crate::overtime::RunningLoad;

const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// A broken node refuses clients as a follower does, but it applies nothing.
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

/// Waits for a node's next line, which closes its gap. Without new entries, its silence says nothing.
async fn is_left_behind(gap: impl Fn() -> u64, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    let first = gap();
    let mut last = first;
    while Instant::now() < deadline {
        let current = gap();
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
