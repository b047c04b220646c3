//! An orderly shutdown, and a later restart with the same data. Of all nodes at once, or of one
//! after the other, as in a rolling upgrade.

use super::*;

pub(super) static TERMINATE: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Terminate,
        strikes: FaultScope::Processes,
        ends: ExitEffect::Always,
        nodes_were: "shut down",
        about: concat!(
            "asks nodes to shut down, and restarts them later with the same data; ",
            any_target!(),
            "; rolling, one node after the other"
        ),
        targets: Target::ALL,
        install: "each target gets the signal for an orderly shutdown: SIGTERM, unless the \
            system's description has another. A node that still runs after 5 s gets SIGKILL",
        evidence: "the wait status of each process, and how long the shutdown took",
        heal: "as for kill",
        ..BASE.info
    },
    #[cfg(unix)]
    strike: |it, nodes| {
        Box::pin(it.end_and_restart(nodes, |it, nodes| Box::pin(course::terminate(it, nodes))))
    },
    ..BASE
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::process::ProcessState;

    const GRACE: Duration = Duration::from_secs(5);

    pub(super) async fn terminate(it: &mut Injection<'_>, nodes: &[Node]) -> Vec<Node> {
        let processes = it.processes();
        let began = Instant::now();
        let terminate = |node| processes.terminate(node, GRACE);
        let hit = it.end_each("terminated", nodes, terminate).await;
        let took_ms = began.elapsed().as_millis();
        it.say(format!("done within {took_ms} ms"));
        it.fact("terminated_within_ms", took_ms as i64);
        for node in nodes {
            let state = processes.state(*node);
            if matches!(state, ProcessState::Exited { exit, .. } if exit.by_kill()) {
                let (name, limit) = (node_name(*node), GRACE.as_secs());
                it.because(format!(
                    "{name} was still running after {limit} s, and was killed"
                ));
            }
        }
        hit
    }
}
