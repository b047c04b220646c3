//! SIGKILL again and again, sometimes before the node is ready.

use super::*;

pub(super) static RESTART_STORM: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::RestartStorm,
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        about: concat!(
            "kills and restarts nodes again and again, sometimes before they are ready; ",
            any_target!()
        ),
        install: "SIGKILL to every process of each target, and a restart with the same data. After \
            at most half a second this repeats, until the fault's time is over",
        evidence: "the wait status of each process, and the number of kills",
        heal: "as for kill",
        ..BASE.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..BASE
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::rng::stream;

    /// The longest time that a node runs between two kills.
    const RUNS_MS_MAX: u64 = 500;

    pub(super) async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
        let nodes = it.claim(nodes)?;
        let hit = it.kill(&nodes).await;
        it.took_effect(!hit.is_empty());
        let (shared, processes) = (it.shared, it.processes());
        let mut rng = FaultRng(stream(it.plan.at.as_nanos() as u64, "restart-storm"));
        let mut kills = 1;
        loop {
            let restarts = nodes
                .iter()
                .map(|node| shared.timed(processes.restart(*node)));
            join_all(restarts).await;
            let runs = Duration::from_millis(rng.between(0, RUNS_MS_MAX));
            let next = Instant::now() + runs;
            if next >= it.heal_at || !shared.until(next).await {
                break;
            }
            let again = nodes.iter().map(|node| shared.timed(processes.kill(*node)));
            kills += i64::from(join_all(again).await.iter().any(Result::is_ok));
        }
        it.say(format!("{kills} kills in all"));
        it.fact("kills", kills);
        Ok(it.restart_later(&nodes).await)
    }
}
