//! Kills and restarts nodes repeatedly.

use super::*;
use crate::rng::{FaultRng, stream};

/// The longest time that a node runs between two kills.
const RUNS_MS_MAX: u64 = 500;

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let nodes = it.claim(nodes)?;
    let hit = it.kill(&nodes).await;
    it.took_effect(!hit.is_empty());
    let (core, processes) = (it.core, it.processes());
    let mut rng = FaultRng(stream(it.plan.at.as_nanos() as u64, "restart-storm"));
    // The first kill has already happened.
    let mut kills = 1;
    loop {
        // `timed` only sets a time limit. Failures are ignored here, because the final restart
        // verifies the heal.
        let restarts = nodes.iter().map(|it| core.timed(processes.restart(*it)));
        join_all(restarts).await;
        let runs = Duration::from_millis(rng.between(0, RUNS_MS_MAX));
        let next = Instant::now() + runs;
        if next >= it.heal_at || !core.until(next).await {
            break;
        }
        let again = nodes.iter().map(|node| core.timed(processes.kill(*node)));
        kills += i64::from(join_all(again).await.iter().any(Result::is_ok));
    }
    it.say(format!("{kills} kills in all"));
    it.fact("kills", kills);
    Ok(it.restart_later(&nodes).await)
}
