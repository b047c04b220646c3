//! SIGSTOP, and later SIGCONT.

use super::*;

pub(super) static PAUSE: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::Pause,
        strikes: Struck::Processes,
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
        ..PLAIN.info
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(strike(it, nodes)),
    ..PLAIN
};

#[cfg(unix)]
async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
    let nodes = it.claim(nodes)?;
    let hit = it.pause(&nodes).await;
    it.took_effect(!hit.is_empty());
    it.lasts().await;
    Ok(it.resume(&nodes).await)
}
