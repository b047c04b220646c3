//! Records which node led when, as the nodes report it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tribunal_cluster::live::{LiveCluster, NodePoller};
use tribunal_nemesis::{Node, node_name};
use tribunal_report::run::Leadership;
use tribunal_runtime::adapter::Capability;

/// Ten polls a second reduced the throughput of a busy cluster by a tenth.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// If answers are slow, the pause between polls is this many times as long as they take.
const PAUSE_FACTOR: u32 = 20;

/// There are no polls if they would need a longer pause.
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Starts polling if the nodes report who leads.
pub async fn spawn_poller(cluster: &Arc<LiveCluster>) -> Option<NodePoller<Vec<Leadership>>> {
    let capabilities = cluster.run.system.capabilities();
    if !capabilities.contains(&Capability::Leader) {
        return None;
    }

    let asked = Instant::now();
    cluster.statuses().await;
    let pause = POLL_INTERVAL.max(PAUSE_FACTOR * asked.elapsed());
    if pause > PAUSE_MAX {
        return None;
    }

    let poller = cluster.poll_nodes(pause, Vec::new(), |all, node, time, status| {
        let leads = status.filter(|it| it.leads);
        let leads = leads.map(|it| (it.epoch, it.led_for.unwrap_or_default()));
        on_poll(all, node, time.start, leads);
    });
    Some(poller)
}

/// Ends the polls, and returns the leaders in the order of their epochs.
pub fn finish(poller: NodePoller<Vec<Leadership>>) -> Vec<Leadership> {
    let mut leaders = poller.state().clone();
    leaders.sort_by_key(|it| (it.epoch, it.from_ms));
    leaders
}

/// Processes an answer: the epoch in which the node leads, and for how long.
fn on_poll(all: &mut Vec<Leadership>, node: Node, at: Duration, leads: Option<(u64, Duration)>) {
    let (node, at_ms) = (node_name(node), at.as_millis() as u64);
    let last = all.iter_mut().rfind(|it| it.node == node);
    let is_same = |it: &&mut Leadership| leads.is_some_and(|(epoch, _)| epoch == it.epoch);
    let goes_on = last.as_ref().is_some_and(is_same);
    if let Some(last) = last {
        if goes_on && last.until_ms.is_none() {
            return;
        }
        last.until_ms.get_or_insert(at_ms);
    }
    all.extend(leads.map(|(epoch, led_for)| Leadership {
        node,
        epoch,
        // A leader that was paused includes the pause in its time.
        from_ms: if goes_on {
            at_ms
        } else {
            at.saturating_sub(led_for).as_millis() as u64
        },
        until_ms: None,
    }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn polls_show_from_when_to_when_each_node_led() {
        let mut leaders = Vec::new();
        for (node, at, leads) in [
            (1, 0, Some((2, 0))),
            (4, 50, None),
            (4, 12_300, Some((3, 200))),
            (1, 12_350, Some((2, 12_350))),
            (1, 13_000, None),
            (4, 13_000, Some((3, 900))),
            (4, 15_000, None),
            (4, 16_000, Some((3, 3_900))),
        ] {
            let leads = leads.map(|(epoch, ms)| (epoch, Duration::from_millis(ms)));
            on_poll(&mut leaders, node, Duration::from_millis(at), leads);
        }
        let times = leaders.iter().map(|it| (it.from_ms, it.until_ms));
        let expected = [(0, Some(13_000)), (12_100, Some(15_000)), (16_000, None)];
        assert_eq!(times.collect::<Vec<_>>(), expected);
    }
}
