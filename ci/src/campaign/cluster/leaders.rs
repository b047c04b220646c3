//! Records which node led when, as the nodes report it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tribunal_checker::checkers::CheckerReport;
use tribunal_histories::History;
use tribunal_nemesis::{Node, node_name};
use tribunal_runtime::adapter::Capability;

use super::{LiveCluster, NodePoller, versions};
use crate::campaign::conduct::RunRecord;
use crate::report::run::Leadership;

/// Ten polls a second reduced the throughput of a busy cluster by a tenth.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// If answers are slow, the pause is this many times as long. Beyond the maximum, there are no
/// polls.
const POLL_SLOW: (u32, Duration) = (20, Duration::from_secs(4));

/// Starts polling if the nodes report who leads.
pub async fn spawn_poller(cluster: &Arc<LiveCluster>) -> Option<NodePoller<Vec<Leadership>>> {
    let capabilities = cluster.run.system.capabilities();
    if !capabilities.contains(&Capability::Leader) {
        return None;
    }
    let asked = Instant::now();
    cluster.statuses().await;
    let pause = POLL_INTERVAL.max(POLL_SLOW.0 * asked.elapsed());
    (pause <= POLL_SLOW.1).then(|| {
        cluster.poll_nodes(pause, Vec::new(), |all, node, (asked, _), status| {
            let leads = status.filter(|it| it.leads);
            let leads = leads.map(|it| (it.epoch, it.led_for.unwrap_or_default()));
            on_poll(all, node, asked, leads);
        })
    })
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
        from_ms: match goes_on {
            true => at_ms,
            false => at.saturating_sub(led_for).as_millis() as u64,
        },
        until_ms: None,
    }));
}

/// Describes the node that gave the unexplained answer: whether it led, and its version.
pub fn describe_node(
    record: &RunRecord,
    history: &History,
    judged: &CheckerReport,
) -> Option<String> {
    let completed = judged.unordered.as_ref()?.refuted.as_ref()?.completed?;
    let mut events = history.events.iter();
    let answer = events.find(|event| event.index == completed)?;
    let (node, at) = (answer.node.as_deref()?, Duration::from_nanos(answer.time));

    let role = describe_role(&record.leaders, node, at.as_millis() as u64);
    let version = versions::version_at(&record.versions, node, at);
    let version = version.map(|version| format!("{node} answered with {version}."));
    let sentences: Vec<String> = role.into_iter().chain(version).collect();
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn describe_role(leaders: &[Leadership], node: &str, at: u64) -> Option<String> {
    let led = |it: &&Leadership| it.from_ms <= at && it.until_ms.is_none_or(|until| at < until);
    let leader = leaders.iter().rfind(led)?;
    let since = leader.from_ms as f64 / 1e3;
    let since = format!("{} had led since {since:.1} s.", leader.node);
    Some(if leader.node == node {
        format!("{node} was the leader then.")
    } else if leaders.iter().filter(led).any(|it| it.node == node) {
        format!("{node} still believed it was the leader; {since}")
    } else {
        format!("{node} was a follower; {since}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_is_from_the_leader_a_follower_or_a_leader_of_the_past() {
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
        leaders.truncate(2);
        let said = |node, at| describe_role(&leaders, node, at).unwrap_or_default();
        assert_eq!(said("n1", 100), "n1 was the leader then.");
        assert_eq!(
            said("n2", 100),
            "n2 was a follower; n1 had led since 0.0 s."
        );
        let deposed = "n1 still believed it was the leader; n4 had led since 12.1 s.";
        assert_eq!(said("n1", 12_200), deposed);
        assert_eq!(said("n1", 15_000), "");
    }
}
