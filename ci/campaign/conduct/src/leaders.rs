//! Records which node led when, by polling every node with its probe during the load. The report
//! draws the roles, and uses them to explain a violation. An *epoch* is a leader's term or ballot,
//! and 0 if it is unknown.
//!
//! The polls give two records. `leaders` is the best estimate of each leadership, and may rest on a
//! node's log, or on how long it says it has led. `roles` has only what probes have shown, so it
//! has gaps. Suppose that n1 is polled four times, in seconds:
//!
//! ```text
//! polls     0.0 leads   0.5 leads   2.0 leads   2.5 follows
//! leaders   from 0.0 until 2.5
//! roles     leads from 0.0 until 0.5, leads at 2.0, follows at 2.5
//! ```
//!
//! An election fits between two polls that are more than `PROBE_GAP_MAX_MS` apart, so `roles` says
//! nothing about the time from 0.5 to 2.0.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::timeout;
use tribunal_cluster::live::{LiveCluster, NodePoller};
use tribunal_nemesis::{Node, node_name};
use tribunal_report::roles::{PROBE_GAP_MAX_MS, ProbedRole};
use tribunal_report::run::Leadership;
use tribunal_runtime::adapter::{Capability, NodeStatus};

/// The shortest *pause*: the time from the start of one poll to that of the next. Four polls a
/// second are a compromise. Ten reduced the throughput of a busy cluster by a tenth. With only two,
/// most roles during short faults were unknown.
const PAUSE_MIN: Duration = Duration::from_millis(250);

/// The ratio of the pause to the time that one poll takes. Slow polls thus come less often.
const PAUSE_FACTOR: u32 = 20;

/// The longest pause. It stays below `PROBE_GAP_MAX_MS`, or `roles` would consist of gaps. The
/// margin is for late timers on a busy host.
const PAUSE_MAX: Duration = Duration::from_millis(PROBE_GAP_MAX_MS - 200);

/// If one poll takes longer than this, the run does not poll at all. Even with the longest pause,
/// such polls would fill more than a fifth of the run.
const POLL_TIME_MAX: Duration = Duration::from_millis(200);

/// The duration from which a probe is *slow*. If it has failed, it has probably hit its time limit,
/// which is at least a second by default.
const SLOW_PROBE: Duration = Duration::from_millis(900);

/// The leaderships and roles that the polls have shown so far.
#[derive(Clone, Default)]
pub struct RoleLog {
    /// The time in which each node led in each epoch.
    pub leaders: Vec<Leadership>,
    /// The periods in which all probes of a node had the same result. Unlike `leaders`, these also
    /// show when a node was certainly not leading.
    pub roles: Vec<ProbedRole>,
    /// The nodes that no probe asks for their role. If their status has a role, it comes from their
    /// log, so `roles` leaves them out.
    unasked: Vec<Node>,
    /// Each node's current period, which its next probe may extend: the period's index in `roles`,
    /// and the node's epoch if it leads.
    open: BTreeMap<Node, (usize, Option<u64>)>,
}

/// Starts polling if the nodes report their leader.
pub async fn spawn_poller(cluster: &Arc<LiveCluster>) -> Option<NodePoller<RoleLog>> {
    let capabilities = cluster.run.system.capabilities();
    if !capabilities.contains(&Capability::Leader) {
        return None;
    }

    // Time one poll, to choose the pause between polls.
    let asked = Instant::now();
    cluster.statuses().await;
    let pause = choose_pause(asked.elapsed())?;

    let nodes = cluster.run.plans.iter().map(|plan| plan.node);
    let unasked = nodes
        .filter(|node| !cluster.run.outputs.is_role_asked(*node))
        .collect();
    Some(cluster.poll_nodes(
        pause,
        RoleLog {
            unasked,
            ..RoleLog::default()
        },
        RoleLog::add,
    ))
}

/// Returns the time from one poll to the next, or `None` if polls cost too much.
fn choose_pause(poll_time: Duration) -> Option<Duration> {
    if poll_time > POLL_TIME_MAX {
        return None;
    }
    Some((PAUSE_FACTOR * poll_time).clamp(PAUSE_MIN, PAUSE_MAX))
}

/// Ends the polls, and returns the log with the leaders in the order of their elections.
pub async fn finish(poller: NodePoller<RoleLog>, cluster: &LiveCluster) -> RoleLog {
    let mut log = poller.state().clone();
    drop(poller);

    // Poll once more, so that the last operations have a poll after them too. Counterexamples often
    // include a final read.
    let clock = cluster.run.recorder.started();
    let asked = clock.elapsed();
    let statuses = timeout(SLOW_PROBE, cluster.statuses()).await;
    for (node, status) in statuses.unwrap_or_default() {
        log.add(node, asked..clock.elapsed(), Some(status));
    }

    log.leaders.sort_by_key(|it| it.from_ms);
    // If every leader has an epoch, sort by that. The sort is stable, so time breaks ties.
    if log.leaders.iter().all(|it| it.epoch > 0) {
        log.leaders.sort_by_key(|it| it.epoch);
    }
    log
}

impl RoleLog {
    /// Adds the result of one poll. A node without a status is down.
    ///
    /// | the poll | `roles` | `leaders` |
    /// |---|---|---|
    /// | of a node that is down or `unasked` | its period ends | updated |
    /// | prompt | updated | updated |
    /// | slow, and the node leads | unchanged | updated |
    /// | slow, and the node does not lead | unchanged | unchanged |
    ///
    /// `time` runs from the request to the response, and the result is recorded for its start. A
    /// slow response may describe a much later time, so it is not exact enough for `roles`.
    fn add(&mut self, node: Node, time: Range<Duration>, status: Option<NodeStatus>) {
        let leader = status.as_ref().filter(|it| it.leads);
        if status.is_none() || self.unasked.contains(&node) {
            self.open.remove(&node);
        } else if time.end - time.start < SLOW_PROBE {
            self.add_role(node, time.start, leader.map(|it| it.epoch));
        } else if leader.is_none() {
            // Ignore a slow probe that shows no leader, because a paused leader fails its probe
            // too.
            return;
        }

        let leads = leader.map(|it| (it.epoch, it.led_for.unwrap_or_default()));
        update_leaderships(&mut self.leaders, node, time.start, leads);
    }

    /// Extends the node's current period in a role, or begins a new one after a change or a gap.
    fn add_role(&mut self, node: Node, at: Duration, leads_in: Option<u64>) {
        let at_ms = at.as_millis() as u64;
        if let Some(&(position, led_in)) = self.open.get(&node)
            && led_in == leads_in
            && at_ms <= self.roles[position].until_ms + PROBE_GAP_MAX_MS
        {
            self.roles[position].until_ms = at_ms;
            return;
        }

        self.open.insert(node, (self.roles.len(), leads_in));
        self.roles.push(ProbedRole {
            node: node_name(node),
            leads: leads_in.is_some(),
            from_ms: at_ms,
            until_ms: at_ms,
        });
    }
}

/// Updates the leaderships with one response. `leads` is the epoch in which the node leads, and for
/// how long it has led. A leadership is *open* until it has an `until_ms`.
///
/// If the node leads in the epoch of its open leadership, nothing changes. Otherwise the open
/// leadership ends, and a new one begins if the node leads.
fn update_leaderships(
    all: &mut Vec<Leadership>,
    node: Node,
    at: Duration,
    leads: Option<(u64, Duration)>,
) {
    let (node, at_ms) = (node_name(node), at.as_millis() as u64);
    let mut last = all.iter_mut().rfind(|it| it.node == node);

    // If either epoch is unknown, continue the open leadership, and keep the epoch that is known.
    // An epoch may come from the node's log. So it is unknown at first if the probe passes before
    // that line has been read, and at the end if the log already says that the node stepped down.
    if let (Some(last), Some((epoch, _))) = (&mut last, leads)
        && last.until_ms.is_none()
        && (last.epoch == 0 || epoch == 0)
    {
        last.epoch = last.epoch.max(epoch);
        return;
    }

    let is_same = |it: &&mut Leadership| leads.is_some_and(|(epoch, _)| epoch == it.epoch);
    let has_same_epoch = last.as_ref().is_some_and(is_same);
    if let Some(last) = last {
        if has_same_epoch && last.until_ms.is_none() {
            return;
        }
        last.until_ms.get_or_insert(at_ms);
    }

    all.extend(leads.map(|(epoch, led_for)| Leadership {
        node,
        epoch,
        // A new leadership began `led_for` ago. But a leader may resume its old epoch, as after it
        // was paused. Its `led_for` then includes the interruption, so start at this poll.
        from_ms: if has_same_epoch {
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
    fn a_role_ends_with_its_process_and_at_a_probe_without_an_answer() {
        let mut log = RoleLog::default();
        for (asked, answered, leads) in [
            (0, 1, Some(true)),
            (500, 501, Some(true)),
            (1_000, 2_000, Some(false)),
            (2_050, 2_051, Some(true)),
            (2_500, 2_501, Some(false)),
            (2_600, 2_600, None),
            (2_900, 2_901, Some(false)),
        ] {
            let status = leads.map(|leads| NodeStatus {
                leads,
                ..NodeStatus::default()
            });
            log.add(
                1,
                Duration::from_millis(asked)..Duration::from_millis(answered),
                status,
            );
        }

        let roles = Vec::from_iter(
            log.roles
                .iter()
                .map(|it| (it.leads, it.from_ms, it.until_ms)),
        );
        assert_eq!(
            roles,
            [
                (true, 0, 500),
                (true, 2_050, 2_050),
                (false, 2_500, 2_500),
                (false, 2_900, 2_900)
            ]
        );
        assert_eq!(log.leaders.len(), 1);
    }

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
            update_leaderships(&mut leaders, node, Duration::from_millis(at), leads);
        }
        let times = leaders.iter().map(|it| (it.from_ms, it.until_ms));
        let expected = [(0, Some(13_000)), (12_100, Some(15_000)), (16_000, None)];
        assert_eq!(times.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_probe_that_starts_a_process_still_shows_a_stable_leader() {
        let poll_time = Duration::from_millis(150);
        let pause = choose_pause(poll_time).unwrap();
        let leads = NodeStatus {
            leads: true,
            ..NodeStatus::default()
        };

        let mut log = RoleLog::default();
        for asked in [Duration::ZERO, pause, 2 * pause] {
            log.add(1, asked..asked + poll_time, Some(leads.clone()));
        }
        assert_eq!(log.roles.len(), 1);
    }
}
