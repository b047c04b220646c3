//! Shuts down nodes, as in a rolling upgrade.

use super::*;
use crate::process::ProcessState;

const GRACE: Duration = Duration::from_secs(5);

pub(super) async fn end(it: &mut Injection<'_>, nodes: &[Node]) -> Vec<Node> {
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
