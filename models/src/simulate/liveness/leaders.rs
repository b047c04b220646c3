//! The liveness stage that checks that a healthy leader stays in office.
//!
//! Just after the faults, a leader may still lose to a later term, or hand over to a preferred
//! node. So the cluster gets several rounds, and one round without a deposed leader is enough.

use std::time::Duration;

use crate::definition::system::{LEADER_STAYS, Violation};

use super::calm::{CalmCluster, StageResult};
use super::stall::names_of;

/// The name and the description of the goal that counts the seeds with this stage.
pub(super) const WATCHED: (&str, &str) = (
    "a leader is watched",
    "after the faults, a leader stays for ten election timeouts",
);

/// The number of rounds. Together, they take as long as a cluster has for its recovery.
const ROUNDS: u64 = 10;

/// The number of election timeouts with load in a round, which has as many without load. A timer
/// takes up to two, and a leader that checks its quorum may need two timers to give up.
const HALF_ROUND: u64 = 5;

/// The rate of requests. They come faster than heartbeats, so they can starve a timer that they
/// reset.
const REQUESTS_PER_TIMEOUT: u64 = 5;

/// Runs the stage on `calm`, a copy of the cluster without faults. Its `core` has the healed nodes.
pub(super) fn watch_leaders(calm: &mut CalmCluster<'_>) -> StageResult {
    let world = &calm.event_loop.world;
    if !world
        .model
        .system
        .must_keep_leader(&world.state, &calm.core)
    {
        return Ok(());
    }

    for _ in 0..ROUNDS {
        // `repeats()` has what the stage's clients have observed, including changes of the leader.
        let deposed_before = calm.event_loop.repeats().deposed.len();
        run_round(calm)?;

        let seen = calm.event_loop.repeats();
        if seen.deposed.len() == deposed_before {
            // Without any leader, the property was not tested.
            if !seen.leaders.is_empty() {
                calm.event_loop.counts.reach(WATCHED);
            }
            return Ok(());
        }
    }

    let deposed = calm.event_loop.repeats().deposed.clone();
    let last = deposed[deposed.len() - 1];
    let why = format!(
        "{} are up and connected, but a leader loses its office {} times within {:?} of virtual \
         time; the last one is {last}",
        names_of(&calm.core),
        deposed.len(),
        Duration::from_micros(calm.event_loop.now),
    );
    Err(calm.stalled(Violation::new(LEADER_STAYS, why), Some(last)))
}

/// Sends requests to the leader for half a round, and leaves it idle for the other half.
fn run_round(calm: &mut CalmCluster<'_>) -> StageResult {
    for _ in 0..HALF_ROUND * REQUESTS_PER_TIMEOUT {
        let leader = calm.event_loop.repeats().leaders.last().copied();
        if let (Some(leader), Some(operation)) = (leader, calm.draw_operation()) {
            // Send the operation to the leader, outside the history.
            calm.event_loop.repeat(operation, leader);
        }
        calm.wait(calm.timeouts(1) / REQUESTS_PER_TIMEOUT)?;
    }
    calm.wait(calm.timeouts(HALF_ROUND))
}
