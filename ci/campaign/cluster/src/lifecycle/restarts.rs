//! Restarts nodes that exit by themselves, as systemd does. There are three reasons to do so, which
//! `find_delay` tries in this order. If none applies, the node stays down.
//!
//! 1. The exit comes soon after the heal of a disk error. A node may exit on such an error, and the
//!    heal restarts the nodes that have. A node that is slow to exit gets that restart here.
//! 2. The manifest has `restarts`. Galera, for example, deliberately exits a node that cannot
//!    follow the others. A node's exits within `SERIES_TIME` (10 s) form a *series*, and its
//!    `RestartPolicy` allows only a few restarts in a series, unless the policy `is_endless`.
//! 3. The node was refused `io_uring`. The harness cannot intercept such writes, so a disk that is
//!    prepared for faults refuses them. The node gets one more try, with `io_uring` allowed.
//!
//! `supervise` spawns the task that receives all exits. For each, `handle_exit` either waits for
//! the delay and restarts the node, or passes the exit on as final. The rest of the harness steers
//! this through `Restarts`:
//!
//! - `begin` allows restarts, whenever all nodes are about to start.
//! - `end_first_start` ends the *first start*, which lasts until the cluster first serves. Until
//!   then, nodes may fail because their peers are not up yet, so the policies are more lenient.
//! - `suspend` forbids restarts, before the harness itself stops all nodes.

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

/// The time after a heal in which an exit may still be the fault's effect. A node that is shutting
/// down can be slow to exit: PostgreSQL waits 5 s for its children. Meanwhile its log still says
/// that it is ready, so without a client it looks healthy. `limits.recovery` raises this time.
const LATE_EXIT: Duration = Duration::from_secs(15);

/// The restart policies of a cluster's nodes, and the history of their exits.
#[derive(Default)]
pub struct Restarts {
    /// The policy of each node whose manifest has `restarts`.
    policies: BTreeMap<Node, RestartPolicy>,
    /// `LATE_EXIT`, or the system's recovery limit if that is longer.
    late_exit: Duration,
    state: Mutex<RestartState>,
    /// Decides which exits may lead to a restart. A restart holds this lock, so no restart is under
    /// way once a change is made.
    permit: Arc<tokio::sync::Mutex<RestartPermit>>,
    /// A request to the task that handles exits, and its reply once no exits are queued.
    idle_request: Arc<Notify>,
    idle_reply: Arc<Notify>,
}

/// The conditions under which an exit may lead to a restart.
#[derive(Default)]
struct RestartPermit {
    /// Only exits after this time lead to a restart. `None` suspends all restarts.
    since: Option<Instant>,
    /// The nodes in a power loss. That fault rewrites their files, and restarts them itself.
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
    /// The exits after which a node was restarted. A series is counted among these.
    restarted_exits: Vec<ExitEvent>,
    /// The exits during the first start, which move here when that start is over.
    first_start_exits: Vec<ExitEvent>,
    /// The nodes that the harness does not restart any more.
    given_up: BTreeSet<Node>,
    /// The time of each node's last exit under a fault that may have taken its peers away.
    exits_without_peers: BTreeMap<Node, Instant>,
    /// The nodes that still ran at the heal of a fault that may make them exit, each with the time
    /// of the heal. Nodes with clients are not listed: the heal sends them a request, and so learns
    /// at once if they are shutting down.
    may_exit_late: BTreeMap<Node, Instant>,
    /// True once the first start is over.
    is_first_start_over: bool,
    /// The nodes that were refused `io_uring` in the first start, and served without it.
    served_without_async_io: BTreeSet<Node>,
    /// The nodes that were later allowed `io_uring`, each with the length of its log at that time.
    /// The refusal may have caused a panic, so the verdict ignores panics in that part of the log.
    async_io_grants: BTreeMap<Node, u64>,
}

/// Spawns the task that restarts the nodes of a cluster. Returns a channel of the exits after which
/// a node stays down.
pub fn supervise(
    cluster: &Arc<LiveCluster>,
    mut exits: UnboundedReceiver<ExitEvent>,
) -> UnboundedReceiver<ExitEvent> {
    let (final_exits, receiver) = unbounded_channel();
    let idle_request = Arc::clone(&cluster.restarts().idle_request);
    let idle_reply = Arc::clone(&cluster.restarts().idle_reply);
    let cluster = Arc::downgrade(cluster);

    tokio::spawn(async move {
        loop {
            // `biased` handles all queued exits before it replies to `catch_up`.
            tokio::select! {
                biased;
                Some(event) = exits.recv() => handle_exit(event, &cluster, &final_exits),
                () = idle_request.notified() => idle_reply.notify_waiters(),
                () = final_exits.closed() => return,
            }
        }
    });
    receiver
}

/// Schedules a restart after an exit, or sends the exit to `final_exits` if the node stays down.
fn handle_exit(
    event: ExitEvent,
    cluster: &Weak<LiveCluster>,
    final_exits: &UnboundedSender<ExitEvent>,
) {
    // Ignore exits once the cluster has been dropped, because its nodes end with it.
    let Some(live) = cluster.upgrade() else {
        return;
    };
    let Some(delay) = find_delay(&live, &event) else {
        return live.restarts().give_up(event, final_exits);
    };
    live.restarts()
        .state
        .lock()
        .restarted_exits
        .push(event.clone());

    // Wait in a separate task, so that one node's delay does not hold up the others.
    let (cluster, final_exits) = (cluster.clone(), final_exits.clone());
    tokio::spawn(async move {
        sleep(delay).await;
        if let Some(live) = cluster.upgrade()
            && !restart(&live, &event).await
        {
            live.restarts().give_up(event, &final_exits);
        }
    });
}

/// Returns the delay before a node is restarted after this exit, or `None` if it stays down.
fn find_delay(cluster: &LiveCluster, event: &ExitEvent) -> Option<Duration> {
    let restarts = cluster.restarts();
    let name = node_name(event.node);
    let may_lack_peers = cluster.run.exposure().may_lack_peers(&name);
    if may_lack_peers {
        let mut state = restarts.state.lock();
        state.exits_without_peers.insert(event.node, event.at);
    }

    let delay = restarts.granted_delay(event);
    // Do not retry a container whose program could not even be launched in the first start.
    if !restarts.state.lock().is_first_start_over && has_failed_to_launch(cluster, event) {
        return None;
    }
    // Before giving up, try once with `io_uring` allowed.
    if delay.is_none() && grant_async_io(cluster, event.node) {
        return Some(Duration::ZERO);
    }
    delay
}

/// Allows a failing node the `io_uring` that its disk has refused. Returns false, and changes
/// nothing, if there was no refusal, or if the node has already served in spite of it.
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

/// Starts a dead node. Like any restart, this holds the lock of `permit`, so that `suspend` waits
/// for it. The start continues if the caller is cancelled, so that no process goes untracked.
pub(super) async fn start_dead(cluster: &LiveCluster, node: Node) -> anyhow::Result<()> {
    let guard = Arc::clone(&cluster.restarts().permit).lock_owned().await;
    let host = Arc::clone(&cluster.host);
    let starting = tokio::spawn(async move {
        let _guard = guard;
        host.restart(node).await.map(drop)
    });
    Ok(starting.await??)
}

/// Returns whether a container exited before its program could run.
pub(super) fn has_failed_to_launch(cluster: &LiveCluster, event: &ExitEvent) -> bool {
    cluster.lifecycle.is_container(event.node) && event.exit == Exit::Code(START_FAILURE.into())
}

/// Restarts a node if the permit covers its exit. Returns false only if the restart failed. An exit
/// outside the permit is no failure, because the harness is stopping or restarting that node
/// itself.
async fn restart(cluster: &LiveCluster, event: &ExitEvent) -> bool {
    let permit = cluster.restarts().permit.lock().await;
    if !permit.covers(event) {
        return true;
    }

    loop {
        match cluster.host.restart(event.node).await {
            // The exit event arrives just before the process state changes, so try again.
            Err(ProcessError::Running { pid, .. }) if pid == event.pid => {
                tokio::task::yield_now().await
            }
            // If the node is running, the heal of a fault may have restarted it first.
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

    /// Enables restarts and forgets all earlier exits, because all nodes are about to start.
    pub(super) async fn begin(&self) {
        self.permit.lock().await.since = Some(Instant::now());
        let mut state = self.state.lock();
        state.restarted_exits.clear();
        state.given_up.clear();
    }

    /// Stops restarts. No node is restarted after this has returned.
    pub(super) async fn suspend(&self) {
        self.permit.lock().await.since = None;
    }

    /// Records the beginning or the end of a node's power loss, during which it is not restarted.
    pub(crate) async fn set_power(&self, node: Node, is_on: bool) {
        let without_power = &mut self.permit.lock().await.without_power;
        if is_on {
            without_power.remove(&node);
        } else {
            without_power.insert(node);
        }
    }

    /// Waits until all exits so far have been handled.
    pub(super) async fn catch_up(&self) {
        // Listen before asking, so that the reply cannot be missed.
        let idle_reply = self.idle_reply.notified();
        self.idle_request.notify_one();
        idle_reply.await;
    }

    /// Marks the end of the first start. Nodes may have exited only because they waited for others,
    /// so those exits do not count towards a series.
    pub(super) fn end_first_start(&self, without_async_io: BTreeSet<Node>) {
        let mut state = self.state.lock();
        state.is_first_start_over = true;
        state.served_without_async_io = without_async_io;
        state.first_start_exits = std::mem::take(&mut state.restarted_exits);
    }

    /// Notes that the next exit of a node may still be the effect of a fault that has just been
    /// healed.
    pub(crate) fn allow_late_exit(&self, node: Node) {
        self.state.lock().may_exit_late.insert(node, Instant::now());
    }

    /// Returns whether a node that exits by itself may be restarted. `wants_async_io` is true if
    /// the node has asked its disk for `io_uring`.
    pub(crate) fn keeps_alive(&self, node: Node, wants_async_io: bool) -> bool {
        let state = self.state.lock();
        let may_get_async_io = wants_async_io && !state.served_without_async_io.contains(&node);
        (self.policies.contains_key(&node) || may_get_async_io) && !state.given_up.contains(&node)
    }

    pub fn async_io_grants(&self) -> BTreeMap<Node, u64> {
        self.state.lock().async_io_grants.clone()
    }

    fn give_up(&self, event: ExitEvent, final_exits: &UnboundedSender<ExitEvent>) {
        self.state.lock().given_up.insert(event.node);
        // If the receiver is gone, the run is over.
        let _ = final_exits.send(event);
    }

    /// Returns the delay before a restart for the first two reasons in the header, or `None` if
    /// neither applies. A heal excuses only one exit, so this removes its entry.
    fn granted_delay(&self, event: &ExitEvent) -> Option<Duration> {
        let mut state = self.state.lock();
        let healed = state.may_exit_late.remove(&event.node);
        // An exit soon after a heal is put down to the fault, so restart at once, whatever the
        // policy.
        if healed.is_some_and(|at| at.elapsed() < self.late_exit) {
            return Some(Duration::ZERO);
        }

        let mut policy = *self
            .policies
            .get(&event.node)
            .filter(|it| it.covers(event.exit))?;
        // At the first start, a node may keep failing until its peers are up. The time limit of
        // the start bounds that wait.
        let may_have_peers = self.policies.len() > 1;
        policy.is_endless |= !state.is_first_start_over && may_have_peers;
        // A node may also keep failing while a fault takes its peers away. Those exits stay in its
        // series for `SERIES_TIME`, even after the heal. So lift the limit for that long.
        let last_without_peers = state.exits_without_peers.get(&event.node);
        policy.is_endless |= last_without_peers.is_some_and(|at| event.at < *at + SERIES_TIME);

        let series = state.restarted_exits.iter().filter(|it| {
            it.node == event.node && event.at.saturating_duration_since(it.at) < SERIES_TIME
        });
        policy.delay_after(series.count())
    }

    /// Returns the exits with an error after which a node was restarted.
    pub(super) fn failures_of(&self, node: Node) -> Vec<ExitEvent> {
        let state = self.state.lock();
        let own = state.restarted_exits.iter().filter(|it| it.node == node);
        own.filter(|it| it.exit != Exit::Code(0)).cloned().collect()
    }

    /// Returns the last failure of each node that has just failed, and may be about to fail again.
    /// `RECENT` is long enough for the restart delay and a start.
    pub fn recent_failures(&self) -> Vec<ExitEvent> {
        const RECENT: Duration = Duration::from_secs(3);
        let last = self
            .policies
            .keys()
            .filter_map(|node| self.failures_of(*node).pop());
        last.filter(|event| event.at.elapsed() < RECENT).collect()
    }

    /// Returns all exits after which a node was restarted, including those of the first start.
    pub fn events(&self) -> Vec<ExitEvent> {
        let state = self.state.lock();
        [&state.first_start_exits[..], &state.restarted_exits].concat()
    }
}

#[cfg(test)]
mod tests {
    use tribunal_adapter::manifest_schema::Restarts::OnFailure;
    use tribunal_nemesis::process::ExitRequest;

    use super::*;

    fn exit_at(node: Node, at: Instant) -> ExitEvent {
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
        let ends = [1, 2].map(|node| exit_at(node, Instant::now()));

        for (is_on, expected) in [(false, [false, true]), (true, [true, true])] {
            restarts.set_power(1, is_on).await;
            let permit = restarts.permit.lock().await;
            assert_eq!(ends.each_ref().map(|end| permit.covers(end)), expected);
        }
    }

    #[test]
    fn a_node_that_fails_again_and_again_stays_down_unless_it_may_wait_for_others() {
        let begin = Instant::now();
        let end = |node, after| exit_at(node, begin + Duration::from_secs(after));

        for (is_endless, is_first_start_over, stays_down) in [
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
            restarts.state.lock().is_first_start_over = is_first_start_over;
            for after in 0..5 {
                assert!(restarts.granted_delay(&end(2, after)).is_some());
                restarts.state.lock().restarted_exits.push(end(2, after));
            }

            let ends = [end(2, 5), end(2, 15), end(3, 5), end(1, 5)];
            let are_final = ends.map(|end| restarts.granted_delay(&end).is_none());
            assert_eq!(are_final, [stays_down, false, false, true]);

            restarts
                .state
                .lock()
                .exits_without_peers
                .insert(2, end(2, 4).at);
            assert!(restarts.granted_delay(&end(2, 5)).is_some());
        }
    }
}
