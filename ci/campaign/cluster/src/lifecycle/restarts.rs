//! Restarts nodes that exit by themselves, as systemd does.
//!
//! `supervise` spawns the task that receives all exits. For each exit, the module `decision` either
//! gives a delay, after which the node is restarted, or lets the node stay down. The module
//! `async_io` has the retry for nodes that need `io_uring`.
//!
//! The rest of the harness steers this through `Restarts`:
//!
//! - `begin` allows restarts, whenever all nodes are about to start.
//! - `end_first_start` ends the *first start*, which lasts until the cluster first serves. Until
//!   then, nodes may fail because their peers are not up yet, so the policies are more lenient.
//! - `suspend` forbids restarts, before the harness itself stops all nodes.

mod async_io;
mod decision;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::sleep;
use tribunal_containers::START_FAILURE;
use tribunal_nemesis::Node;
use tribunal_nemesis::process::{Exit, ExitEvent, ProcessError};
use tribunal_plan::system::SystemPlan;

use self::async_io::AsyncIoRetries;
pub(super) use self::async_io::grant_async_io;
use self::decision::find_delay;
use super::restart_policy::RestartPolicy;
use crate::live::LiveCluster;

/// The time after the heal of a disk error in which an exit may still be the effect of that error.
/// A node can be slow to shut down: PostgreSQL waits 5 s for its children, and meanwhile its log
/// still says that it is ready.
const LATE_EXIT: Duration = Duration::from_secs(15);

/// The restart policies of a cluster's nodes, and the history of their exits.
#[derive(Default)]
pub struct Restarts {
    /// The policy of each node whose manifest has `restarts`.
    policies: BTreeMap<Node, RestartPolicy>,
    /// `LATE_EXIT`, or the system's recovery limit if that is longer.
    late_exit: Duration,
    /// The records from which `decision` decides on an exit. This lock is held only briefly.
    state: Mutex<RestartState>,
    /// Says if the harness allows a restart at the moment. A restart holds this lock until it is
    /// done, so no restart is under way once the permit has changed.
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
    /// The exits after which a node was restarted.
    restarted_exits: Vec<ExitEvent>,
    /// The exits during the first start, which move here when that start is over.
    first_start_exits: Vec<ExitEvent>,
    /// The nodes that the harness does not restart any more.
    given_up: BTreeSet<Node>,
    /// The first final exit that no signal from outside has caused.
    first_crash: Option<ExitEvent>,
    /// The time of each node's last exit under a fault that may have taken its peers away.
    exits_without_peers: BTreeMap<Node, Instant>,
    /// The time of each node's last call of `allow_late_exit`, until the node exits.
    may_exit_late: BTreeMap<Node, Instant>,
    /// True once the first start is over.
    is_first_start_over: bool,
    async_io: AsyncIoRetries,
}

/// The outcome of an attempt to restart a node.
#[derive(PartialEq)]
enum RestartOutcome {
    Running,
    /// The permit does not cover the exit, because the harness is stopping or restarting the node
    /// itself.
    LeftToHarness,
    Failed,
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
            && restart(&live, &event).await == RestartOutcome::Failed
        {
            live.restarts().give_up(event, &final_exits);
        }
    });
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

/// Restarts a node if the permit covers its exit.
async fn restart(cluster: &LiveCluster, event: &ExitEvent) -> RestartOutcome {
    let permit = cluster.restarts().permit.lock().await;
    if !permit.covers(event) {
        return RestartOutcome::LeftToHarness;
    }

    loop {
        match cluster.host.restart(event.node).await {
            // The exit event arrives just before the process state changes, so try again.
            Err(ProcessError::Running { pid, .. }) if pid == event.pid => {
                tokio::task::yield_now().await
            }
            // If the node is running, the heal of a fault may have restarted it first.
            Ok(_) | Err(ProcessError::Running { .. }) => return RestartOutcome::Running,
            Err(_) => return RestartOutcome::Failed,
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
    /// so those exits do not count against their policies.
    pub(super) fn end_first_start(&self, without_async_io: BTreeSet<Node>) {
        let mut state = self.state.lock();
        state.is_first_start_over = true;
        state.async_io.served_without = without_async_io;
        state.first_start_exits = std::mem::take(&mut state.restarted_exits);
    }

    /// Grants a node one restart if it exits within `late_exit`. The heal of a disk error restarts
    /// the nodes that have exited because of the error, but this node may still be shutting down.
    pub(crate) fn allow_late_exit(&self, node: Node) {
        self.state.lock().may_exit_late.insert(node, Instant::now());
    }

    /// Returns whether a node that exits by itself may be restarted.
    pub(crate) fn keeps_alive(&self, node: Node, has_tried_io_uring: bool) -> bool {
        let state = self.state.lock();
        let may_get_io_uring = has_tried_io_uring && state.async_io.may_need_it(node);
        (self.policies.contains_key(&node) || may_get_io_uring) && !state.given_up.contains(&node)
    }

    /// Returns whether any node has exited, and stays down.
    pub fn has_given_up_any(&self) -> bool {
        !self.state.lock().given_up.is_empty()
    }

    fn give_up(&self, event: ExitEvent, final_exits: &UnboundedSender<ExitEvent>) {
        let mut state = self.state.lock();
        state.given_up.insert(event.node);
        if !event.exit.from_outside() {
            state.first_crash.get_or_insert_with(|| event.clone());
        }
        // If the receiver is gone, the run is over.
        let _ = final_exits.send(event);
    }

    pub fn first_crash(&self) -> Option<ExitEvent> {
        self.state.lock().first_crash.clone()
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
    use tribunal_nemesis::process::ExitRequest;

    use super::*;

    pub(super) fn exit_at(node: Node, at: Instant) -> ExitEvent {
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
}
