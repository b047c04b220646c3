//! SIGSTOP, and later SIGCONT.

use super::*;

pub(super) static PAUSE: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Pause,
        strikes: FaultScope::Processes,
        nodes_were: "paused",
        about: concat!(
            "stops nodes with SIGSTOP and continues them later; ",
            any_target!()
        ),
        install: "SIGSTOP to every process of each target. Its sockets stay open, data from its \
            peers piles up in the kernel, and its clocks keep running.",
        evidence: "the kernel reports the process as stopped, and every thread is in state T",
        heal: "SIGCONT, verified by the kernel's report that the process runs again, and by no \
            thread being in state T",
        ..BASE.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(strike(it, nodes)),
    ..BASE
};

#[cfg(unix)]
async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let nodes = it.claim(nodes)?;
    let hit = it.pause(&nodes).await;
    it.took_effect(!hit.is_empty());
    it.await_heal().await;
    Ok(it.resume(&nodes).await)
}
