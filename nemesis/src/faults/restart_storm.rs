//! SIGKILL again and again, sometimes before the node is ready.

use super::*;

pub(super) static RESTART_STORM: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::RestartStorm,
        strikes: Struck::Processes,
        ends: Ends::Always,
        about: concat!(
            "kills and restarts nodes again and again, sometimes before they are ready; ",
            any_target!()
        ),
        install: "SIGKILL to every process of each target, and a restart with the same data. After \
            at most half a second this repeats, until the fault's time is over",
        evidence: "the wait status of each process, and the number of kills",
        heal: "as for kill",
        ..PLAIN.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..PLAIN
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::dice::stream;

    /// The longest time that a node runs between two kills.
    const RUNS_MS_MAX: u64 = 500;

    pub(super) async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
        let nodes = it.claim(nodes)?;
        let hit = it.kill(&nodes).await;
        it.took_effect(!hit.is_empty());
        let (shared, processes) = (it.shared, it.processes());
        let mut dice = Dice(stream(it.plan.at.as_nanos() as u64, "restart-storm"));
        let mut kills = 1;
        loop {
            let restarts = nodes
                .iter()
                .map(|node| shared.bounded(processes.restart(*node)));
            join_all(restarts).await;
            let runs = Duration::from_millis(dice.between(0, RUNS_MS_MAX));
            let next = Instant::now() + runs;
            if next >= it.heal_at || !shared.until(next).await {
                break;
            }
            let again = nodes
                .iter()
                .map(|node| shared.bounded(processes.kill(*node)));
            kills += i64::from(join_all(again).await.iter().any(Result::is_ok));
        }
        it.say(format!("{kills} kills in all"));
        it.fact("kills", kills);
        Ok(it.restart_later(&nodes).await)
    }
}
