//! Stops and continues nodes in turn, as in a container with a CPU quota.

use super::*;

/// The length of one cycle, in which a node runs once and stops once.
const PERIOD: Duration = Duration::from_millis(100);

pub(super) async fn inject(it: &mut Injection<'_>, nodes: &[Node], share: Strength) -> HealResult {
    let nodes = it.claim(nodes)?;
    // The time for which a node may run in each period.
    let runs = PERIOD * share.number() / 100;
    let processes = it.processes();
    let used = |node: &Node| processes.cpu_time(*node).unwrap_or_default();
    let began = Instant::now();
    let before: Vec<Duration> = nodes.iter().map(used).collect();
    let hit = it.pause(&nodes).await;
    it.took_effect(!hit.is_empty());
    let turns = nodes.iter().map(|node| async {
        match hit.contains(node) {
            true => throttle(it, *node, runs).await,
            false => Duration::ZERO,
        }
    });
    let ran = join_all(turns).await;
    it.begin_heal();
    let lasted = began.elapsed();
    for ((node, before), ran) in nodes.iter().zip(before).zip(ran) {
        let name = node_name(*node);
        let used_ms = used(node).saturating_sub(before).as_millis();
        let percent = (100.0 * ran.as_secs_f64() / lasted.as_secs_f64()).round() as i64;
        it.say(format!(
            "{name} could run {percent}% of the time, and used {used_ms} ms of CPU time"
        ));
        it.fact(&format!("{name}_ran_percent"), percent);
        it.fact(&format!("{name}_cpu_ms"), used_ms as i64);
    }
    Ok(it.resume(&nodes).await)
}

/// Lets a stopped node run for `runs` in each period, until the heal is due. Returns the node's
/// total running time.
async fn throttle(it: &Injection<'_>, node: Node, runs: Duration) -> Duration {
    let mut ran = Duration::ZERO;
    loop {
        let next = Instant::now() + (PERIOD - runs);
        if next >= it.heal_at || !it.core.until(next).await {
            break;
        }
        match it.processes().run_for(node, runs).await {
            Ok(time) => ran += time,
            Err(_) => break,
        }
    }
    it.core.until(it.heal_at).await;
    // `run_for` only sends the signal. Wait until the node has really stopped, because `resume`
    // reports a node that is already running. If the node has died, `resume` reports that too.
    let _ = it.core.timed(it.processes().pause(node)).await;
    ran
}
