//! Waits until every cluster has a *steady* leader: a node that has led for a while.
//!
//! A cluster that is still recovering from one fault has not promised to survive the next. And a
//! single probe does not show the recovery, because a node that was just cut off may claim to lead
//! although its lease has run out.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use tribunal_nemesis::Node;
use tribunal_scripts::player::Stage;

use super::LEADER_WITHIN;
use crate::scenarios::LiveStage;

/// A leader is steady once it has lasted for the system's recovery time divided by this. The
/// recovery time covers several leases.
const STEADY_DIVISOR: u32 = 10;

/// The interval between leader probes. A probe may start a process at each node.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

impl LiveStage<'_> {
    pub async fn await_leaders(&self) {
        let recovery = self.load.plan.system.promised_recovery();
        for service in self.layout.services.iter().filter(|it| it.leader.is_some()) {
            let find = || self.leader_among(&service.nodes);
            let steady = await_steady(find, recovery / STEADY_DIVISOR, || self.is_broken());
            let _ = timeout(recovery.max(LEADER_WITHIN), steady).await;
        }
    }
}

/// Waits until `find` has returned the same leader for `time`, or until `is_over` returns true.
async fn await_steady<F: Future<Output = Option<Node>>>(
    find: impl Fn() -> F,
    time: Duration,
    is_over: impl Fn() -> bool,
) {
    let (mut leader, mut since) = (None, Instant::now());
    while !is_over() {
        let found = find().await;
        if found != leader {
            (leader, since) = (found, Instant::now());
        }
        if leader.is_some() && since.elapsed() >= time {
            return;
        }
        sleep(PROBE_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_is_deposed_after_the_heal_is_not_steady() {
        let healed = Instant::now();
        let find = || async move {
            match healed.elapsed().as_secs() {
                0..2 => Some(1),
                2..8 => None,
                _ => Some(2),
            }
        };
        await_steady(find, Duration::from_secs(4), || false).await;
        assert_eq!(healed.elapsed().as_secs(), 12);
    }
}
