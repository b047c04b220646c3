//! Restarts nodes that end by themselves, as systemd does: for systems whose `system.toml` has
//! `restarts`. Galera, for one, ends a node on purpose that cannot follow the others.
//!
//! A node that ends soon after a disk error is restarted too, as it would have been at the heal. So is
//! one that may have failed because the harness refused it io_uring.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::sleep;
use tribunal_containers::START_FAILURE;
use tribunal_nemesis::process::{Exit, ExitEvent, ProcessError};
use tribunal_nemesis::{Node, node_name};
use tribunal_plan::system::SystemPlan;

use super::restart_policy::{RestartPolicy, SERIES_TIME};
use crate::live::LiveCluster;

/// A node that has given up may need this long to end: PostgreSQL waits 5 s for its children. Only a
/// client's request would show that sooner, since a line in its log still says that it is ready.
/// `limits.recovery` raises it.
const LATE_EXIT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub struct Restarts {
    policies: BTreeMap<Node, RestartPolicy>,
    late_exit: Duration,
    state: Mutex<RestartState>,
    /// A restart holds this lock, so none is under way after a change.
    permit: Arc<tokio::sync::Mutex<RestartPermit>>,
    /// A question to the task that takes the ends, and its answer when it has none left.
    idle_request: Arc<Notify>,
    idle_reply: Arc<Notify>,
}

/// The ends that may lead to a restart now.
#[derive(Default)]
struct RestartPermit {
    /// Only ends after this time do, and none without it.
    since: Option<Instant>,
    /// A power loss rewrites the files of these nodes, and restarts them itself.
    without_power: BTreeSet<Node>,
}

impl RestartPermit {
    fn covers(&self, event: &ExitEvent) -> bool {
        self.since.is_some_and(|since| event.at >= since)
            && !self.without_power.contains(&event.node)
    }
}

#[derive(Default)]
struct RestartState {
    /// The ends after which a node was restarted.
    events: Vec<ExitEvent>,
    /// Those of the first start, once it is over.
    early_events: Vec<ExitEvent>,
    given_up: BTreeSet<Node>,
    /// The last end of each node under a fault that may have taken its peers away.
    lonely_ends: BTreeMap<Node, Instant>,
    /// When nodes that no client can ask were healed of a fault that may end them.
    survivors: BTreeMap<Node, Instant>,
    has_served: bool,
    /// The nodes that were refused io_uring in the first start, and have shown that they need none.
    served_without_async_io: BTreeSet<Node>,
    /// The nodes that got it after all, each with the length of its log at that time.
    async_io_grants: BTreeMap<Node, u64>,
}

/// Restarts the nodes of a cluster. Returns the ends after which a node stays down.
pub fn supervise(
    cluster: &Arc<LiveCluster>,
    mut exits: UnboundedReceiver<ExitEvent>,
) -> UnboundedReceiver<ExitEvent> {
    let (final_ends, receiver) = unbounded_channel();
    let idle_request = Arc::clone(&cluster.restarts().idle_request);
    let idle_reply = Arc::clone(&cluster.restarts().idle_reply);
    let cluster = Arc::downgrade(cluster);

    tokio::spawn(async move {
        loop {
            tokio::select! {
                biased;
                Some(event) = exits.recv() => take_end(event, &cluster, &final_ends),
                () = idle_request.notified() => idle_reply.notify_waiters(),
                () = final_ends.closed() => return,
            }
        }
    });
    receiver
}

fn take_end(
    event: ExitEvent,
    cluster: &Weak<LiveCluster>,
    final_ends: &UnboundedSender<ExitEvent>,
) {
    // Nodes end with their cluster.
    let Some(live) = cluster.upgrade() else {
        return;
    };
    let Some(delay) = find_delay(&live, &event) else {
        return live.restarts().give_up(event, final_ends);
    };
    live.restarts().state.lock().events.push(event.clone());

    // One node's pause must not hold up the others.
    let (cluster, final_ends) = (cluster.clone(), final_ends.clone());
    tokio::spawn(async move {
        sleep(delay).await;
        if let Some(live) = cluster.upgrade()
            && !restart(&live, &event).await
        {
            live.restarts().give_up(event, &final_ends);
        }
    });
}

/// The pause before a node is restarted after this end. `None` if it stays down.
fn find_delay(cluster: &LiveCluster, event: &ExitEvent) -> Option<Duration> {
    let restarts = cluster.restarts();
    if cluster
        .run
        .exposure()
        .may_lack_peers(&node_name(event.node))
    {
        restarts
            .state
            .lock()
            .lonely_ends
            .insert(event.node, event.at);
    }
    let delay = restarts.delay_for(event);
    if !restarts.state.lock().has_served && has_failed_to_launch(cluster, event) {
        return None;
    }
    if delay.is_none() && grant_async_io(cluster, event.node) {
        return Some(Duration::ZERO);
    }
    delay
}

/// Gives a failing node the io_uring that its disk has refused. Returns whether that may help.
pub(super) fn grant_async_io(cluster: &LiveCluster, node: Node) -> bool {
    let mut state = cluster.restarts().state.lock();
    let disk = cluster.host.disk(node);
    if state.served_without_async_io.contains(&node)
        || !disk.is_some_and(|it| it.withdraw_refusal())
    {
        return false;
    }

    let log = cluster.lifecycle.plan(node).data.with_file_name("log");
    let length = log.metadata().map_or(0, |file| file.len());
    state.async_io_grants.insert(node, length);
    true
}

/// Starts a dead node. That goes on if the caller gives up, so that no process is left unknown.
pub(super) async fn start_dead(cluster: &LiveCluster, node: Node) -> anyhow::Result<()> {
    let turn = Arc::clone(&cluster.restarts().permit).lock_owned().await;
    let host = Arc::clone(&cluster.host);
    let starting = tokio::spawn(async move {
        let _turn = turn;
        host.restart(node).await.map(drop)
    });
    Ok(starting.await??)
}

/// Whether the program of a container has never run.
pub(super) fn has_failed_to_launch(cluster: &LiveCluster, event: &ExitEvent) -> bool {
    cluster.lifecycle.is_container(event.node) && event.exit == Exit::Code(START_FAILURE.into())
}

/// Returns whether the end of the node is dealt with.
async fn restart(cluster: &LiveCluster, event: &ExitEvent) -> bool {
    let permit = cluster.restarts().permit.lock().await;
    if !permit.covers(event) {
        return true;
    }

    loop {
        match cluster.host.restart(event.node).await {
            // The event of an end comes a moment before the new state.
            Err(ProcessError::Running { pid, .. }) if pid == event.pid => {
                tokio::task::yield_now().await
            }
            // The heal of a fault may have come first.
            Ok(_) | Err(ProcessError::Running { .. }) => return true,
            Err(_) => return false,
        }
    }
}

impl Restarts {
    pub(super) fn new(system: &SystemPlan) -> Restarts {
        let policy_of = |node| Some((node, RestartPolicy::of(&system.info, node)?));
        Restarts {
            policies: (1..=system.nodes).filter_map(policy_of).collect(),
            late_exit: LATE_EXIT.max(system.promised_recovery()),
            ..Restarts::default()
        }
    }

    /// Forgets all ends so far, because all nodes are about to start.
    pub(super) async fn begin(&self) {
        self.permit.lock().await.since = Some(Instant::now());
        let mut state = self.state.lock();
        state.events.clear();
        state.given_up.clear();
    }

    /// No node is restarted after this has returned.
    pub(super) async fn suspend(&self) {
        self.permit.lock().await.since = None;
    }

    pub(crate) async fn set_power(&self, node: Node, is_on: bool) {
        let without_power = &mut self.permit.lock().await.without_power;
        if is_on {
            without_power.remove(&node);
        } else {
            without_power.insert(node);
        }
    }

    /// Waits until all ends so far have been decided on.
    pub(super) async fn catch_up(&self) {
        let idle_reply = self.idle_reply.notified();
        self.idle_request.notify_one();
        idle_reply.await;
    }

    /// The ends so far may only have waited for other nodes, so they begin no series.
    pub(super) fn end_first_start(&self, without_async_io: BTreeSet<Node>) {
        let mut state = self.state.lock();
        state.has_served = true;
        state.served_without_async_io = without_async_io;
        state.early_events = std::mem::take(&mut state.events);
    }

    /// The next exit of a node may still be the effect of a fault that was healed just now.
    pub(crate) fn allow_late_exit(&self, node: Node) {
        self.state.lock().survivors.insert(node, Instant::now());
    }

    /// Whether a node that has ended by itself may come back.
    pub(crate) fn keeps_alive(&self, node: Node, wants_async_io: bool) -> bool {
        let state = self.state.lock();
        let may_get_async_io = wants_async_io && !state.served_without_async_io.contains(&node);
        (self.policies.contains_key(&node) || may_get_async_io) && !state.given_up.contains(&node)
    }

    pub fn async_io_grants(&self) -> BTreeMap<Node, u64> {
        self.state.lock().async_io_grants.clone()
    }

    fn give_up(&self, event: ExitEvent, final_ends: &UnboundedSender<ExitEvent>) {
        self.state.lock().given_up.insert(event.node);
        // Without a receiver, the run is over.
        let _ = final_ends.send(event);
    }

    fn delay_for(&self, event: &ExitEvent) -> Option<Duration> {
        let mut state = self.state.lock();
        let healed = state.survivors.remove(&event.node);
        if healed.is_some_and(|at| at.elapsed() < self.late_exit) {
            return Some(Duration::ZERO);
        }

        let mut policy = *self
            .policies
            .get(&event.node)
            .filter(|it| it.covers(event.exit))?;
        // At the first start, a node may fail until its peers are there. `start_watch` ends that.
        policy.is_endless |= !state.has_served && self.policies.len() > 1;
        // So it may under a fault, and these ends are no part of a later series.
        policy.is_endless |= state
            .lonely_ends
            .get(&event.node)
            .is_some_and(|at| event.at < *at + SERIES_TIME);

        let lately = state.events.iter().filter(|it| {
            it.node == event.node && event.at.saturating_duration_since(it.at) < SERIES_TIME
        });
        policy.delay_after(lately.count())
    }

    /// The failures after which a node was restarted.
    pub(super) fn failures_of(&self, node: Node) -> Vec<ExitEvent> {
        let state = self.state.lock();
        let own = state.events.iter().filter(|it| it.node == node);
        own.filter(|it| it.exit != Exit::Code(0)).cloned().collect()
    }

    /// The last failure of each node that has failed just now, and may be about to fail again. The
    /// pause before a restart and a start fit into that time.
    pub fn recent_failures(&self) -> Vec<ExitEvent> {
        const RECENT: Duration = Duration::from_secs(3);
        let last = self
            .policies
            .keys()
            .filter_map(|node| self.failures_of(*node).pop());
        last.filter(|event| event.at.elapsed() < RECENT).collect()
    }

    pub fn events(&self) -> Vec<ExitEvent> {
        let state = self.state.lock();
        [&state.early_events[..], &state.events].concat()
    }
}

#[cfg(test)]
mod tests {
    use tribunal_adapter::manifest_schema::Restarts::OnFailure;
    use tribunal_nemesis::process::ExitRequest;

    use super::*;

    fn end_at(node: Node, at: Instant) -> ExitEvent {
        ExitEvent {
            node,
            pid: 1,
            exit: Exit::Signal(6),
            asked: ExitRequest::Nothing,
            last_lines: Vec::new(),
            log: "log".into(),
            at,
        }
    }

    #[tokio::test]
    async fn a_node_without_power_is_not_restarted() {
        let restarts = Restarts::default();
        restarts.begin().await;
        let ends = [1, 2].map(|node| end_at(node, Instant::now()));

        for (is_on, expected) in [(false, [false, true]), (true, [true, true])] {
            restarts.set_power(1, is_on).await;
            let permit = restarts.permit.lock().await;
            assert_eq!(ends.each_ref().map(|end| permit.covers(end)), expected);
        }
    }

    #[test]
    fn a_node_that_fails_again_and_again_stays_down_unless_it_may_wait_for_others() {
        let begin = Instant::now();
        let end = |node, after| end_at(node, begin + Duration::from_secs(after));

        for (is_endless, has_served, stays_down) in [
            (false, true, true),
            (true, true, false),
            (false, false, false),
        ] {
            let policy = RestartPolicy {
                after: OnFailure,
                is_endless,
            };
            let restarts = Restarts {
                policies: [(2, policy), (3, policy)].into(),
                ..Restarts::default()
            };
            restarts.state.lock().has_served = has_served;
            for after in 0..5 {
                assert!(restarts.delay_for(&end(2, after)).is_some());
                restarts.state.lock().events.push(end(2, after));
            }

            let ends = [end(2, 5), end(2, 15), end(3, 5), end(1, 5)];
            let are_final = ends.map(|end| restarts.delay_for(&end).is_none());
            assert_eq!(are_final, [stays_down, false, false, true]);

            restarts.state.lock().lonely_ends.insert(2, end(2, 4).at);
            assert!(restarts.delay_for(&end(2, 5)).is_some());
        }
    }
}
