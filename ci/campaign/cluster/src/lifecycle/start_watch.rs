//! Watches nodes while they start, to find out why a start does not finish and whether more time
//! would help. A user with a mistake in the manifest then gets the cause within seconds, and need
//! not wait for the time limit.
//!
//! Once a second, the watch samples each node's processor time, log and open ports. A node makes
//! *progress* while it computes or logs something new. The code that probes the nodes calls `check`
//! after each failed probe, to learn whether to go on.
//!
//! `check` gives up early only if the start is at a *standstill*, with no progress that could help,
//! and a node has an *obstacle*. That is one of three known causes of a failed start:
//!
//! - The node is in a crash loop.
//! - The nodes seem to expect each other at fixed ports of 127.0.0.1. Each has its own network, so
//!   they cannot meet there unless the manifest has `localhost-ports`.
//! - The node listens on another address than the one that it was given.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::log_tail::log_tail;
use tribunal_adapter::stack::StackService;
use tribunal_containers::notes::Note;
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{HumanTime, times};

use super::fixed_ports::suggest_ports;
use super::restarts::grant_async_io;
use super::side_services::first_chance;
use crate::commands::PROGRESS_WINDOW;
use crate::live::LiveCluster;

/// The time after which the user is shown what the start is waiting for.
pub const WAIT_NOTICE: Duration = Duration::from_secs(4);

/// The time without progress on any node after which a start with a known obstacle is abandoned.
/// Scripts often sleep for five seconds while they wait for a server.
const STANDSTILL_MAX: Duration = Duration::from_secs(10);

/// The time that an idle container gets to become ready, before the start goes on without it, in a
/// run without clients. With clients, `STANDSTILL_MAX` is enough, because they will wait for the
/// services that they need. Without them, this is the only wait that the container gets.
const IDLE_MAX_WITHOUT_CLIENTS: Duration = Duration::from_secs(25);

/// The factor by which the wait grows if such a container makes progress.
const BUSY_FACTOR: u32 = 3;

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The least processor time per sample that counts as work. Timers and probes take less.
const WORK_MIN: Duration = Duration::from_millis(100);

/// The number of failures that make a crash loop. A single failure may only mean that another
/// service was not up yet.
const LOOP_FAILURES_MIN: usize = 2;

pub const LOG_LINES: usize = 8;

/// The reason why a service has not started, as a message for the user.
pub enum StartFailure {
    /// The service's description or its program needs a correction.
    Broken(String),
    /// The time limit has passed, and the cause is not known.
    Late(String),
}

impl From<String> for StartFailure {
    fn from(why: String) -> StartFailure {
        StartFailure::Broken(why)
    }
}

/// Samples the activity of starting nodes, and decides when to stop waiting for them.
pub struct StartWatch<'a> {
    cluster: &'a LiveCluster,
    nodes: Mutex<BTreeMap<Node, NodeActivity>>,
    /// The number of one-off tasks that are running: `prepare` and `setup` commands, and services
    /// that run once.
    running_tasks: AtomicUsize,
    /// The last time at which there was a reason to keep waiting: a one-off task ended, a node was
    /// allowed `io_uring`, or a service was still starting without an obstacle.
    last_reason_to_wait: Mutex<Instant>,
    /// The services for which "still waiting" has been printed.
    announced: Mutex<BTreeSet<String>>,
}

/// The signs of progress of one node.
#[derive(Default)]
struct NodeActivity {
    cpu_time: Duration,
    /// The log lines seen so far, without their digits, so that a repeated complaint does not count
    /// as new.
    lines: BTreeSet<String>,
    last_progress: Option<Instant>,
    listeners: Vec<SocketAddr>,
}

impl NodeActivity {
    fn update(&mut self, cpu_time: Option<Duration>, lines: &[String]) {
        // The processor time of a node on another host is unknown, so assume that it is working.
        let mut has_progressed = cpu_time.is_none_or(|now| now >= self.cpu_time + WORK_MIN);
        self.cpu_time = cpu_time.unwrap_or_default();
        for line in lines {
            has_progressed |= self.lines.insert(line.replace(char::is_numeric, ""));
        }
        if has_progressed {
            self.last_progress = Some(Instant::now());
        }
    }

    fn has_progressed_within(&self, time: Duration) -> bool {
        self.last_progress.is_some_and(|at| at.elapsed() < time)
    }
}

impl<'a> StartWatch<'a> {
    pub fn new(cluster: &'a LiveCluster) -> StartWatch<'a> {
        StartWatch {
            cluster,
            nodes: Mutex::default(),
            running_tasks: AtomicUsize::new(0),
            last_reason_to_wait: Mutex::new(Instant::now()),
            announced: Mutex::default(),
        }
    }

    /// Samples the activity of all nodes at intervals. Never returns.
    pub async fn keep_sampling(&self) {
        loop {
            sleep(SAMPLE_INTERVAL).await;
            self.cluster
                .nodes()
                .into_iter()
                .for_each(|node| self.sample(node));
        }
    }

    fn sample(&self, node: Node) {
        let host = &self.cluster.host;
        if self.cluster.is_running(node) {
            let mut nodes = self.nodes.lock();
            let activity = nodes.entry(node).or_default();
            activity.update(host.cpu_time(node), &host.last_lines(node));
            activity.listeners = host.listeners(node);
        }
    }

    /// Returns whether a node has computed, or logged something new, within this time.
    pub fn has_progressed_within(&self, node: Node, time: Duration) -> bool {
        self.nodes
            .lock()
            .get(&node)
            .is_some_and(|it| it.has_progressed_within(time))
    }

    /// Watches these nodes for some seconds, and returns those that neither compute nor log. They
    /// will be blamed, so here even a line that differs only in a number counts as progress.
    pub async fn find_idle(&self, mut nodes: Vec<Node>) -> Vec<Node> {
        let host = &self.cluster.host;
        let before = BTreeMap::from_iter(nodes.iter().map(|node| (*node, host.last_lines(*node))));

        // Sample for longer than `STANDSTILL_MAX`, because everything counts as new in the first
        // sample.
        let _ = timeout(STANDSTILL_MAX + 2 * SAMPLE_INTERVAL, self.keep_sampling()).await;

        let activities = self.nodes.lock();
        let is_idle = |it: &NodeActivity| !it.has_progressed_within(STANDSTILL_MAX);
        nodes.retain(|node| activities.get(node).is_some_and(is_idle));
        nodes.retain(|node| host.last_lines(*node) == before[node]);
        nodes
    }

    /// Runs work that any node may be waiting for. The start does not count as stalled meanwhile.
    pub async fn while_busy<T>(&self, work: impl Future<Output = T>) -> T {
        self.running_tasks.fetch_add(1, Ordering::Relaxed);
        let result = work.await;
        self.running_tasks.fetch_sub(1, Ordering::Relaxed);
        *self.last_reason_to_wait.lock() = Instant::now();
        result
    }

    /// Fails if the wait for a service must end. `unready` lists the nodes whose probes still fail
    /// after the time `waited`, each with the reason. After the first few seconds, each call takes
    /// these steps:
    ///
    /// 1. Let the start go on without the containers that nothing needs, once they have had time.
    /// 2. Choose the node to blame.
    /// 3. If it may be crashing for lack of `io_uring`, allow that and keep waiting.
    /// 4. If it has an obstacle, fail as `Broken` at a standstill or at the time limit.
    /// 5. Otherwise, fail as `Late` at the time limit.
    /// 6. Tell the user what the start is waiting for.
    pub async fn check(
        &self,
        service: &StackService,
        unready: &[(Node, String)],
        waited: Duration,
    ) -> Result<(), StartFailure> {
        let cluster = self.cluster;
        let (first_unready, _) = unready[0];
        let limit = cluster.run.system.patience_with(first_unready).start;
        if waited < WAIT_NOTICE.min(limit) {
            return Ok(());
        }
        // Take a fresh sample for the error message.
        if waited >= limit {
            unready.iter().for_each(|(node, _)| self.sample(*node));
        }

        // Step 1.
        for (node, why) in unready {
            self.excuse_side_service(*node, why, waited);
        }

        // Step 2. Blame a node with a known obstacle first, because the others may only be waiting
        // for it.
        let has_obstacle = |(node, _): &&(Node, String)| self.find_obstacle(*node).is_some();
        let &(node, ref why) = unready.iter().find(has_obstacle).unwrap_or(&unready[0]);
        let (name, obstacle) = (node_name(node), self.find_obstacle(node));

        // Step 3. The harness cannot intercept writes through `io_uring`, so a disk that is
        // prepared for faults refuses it. Some programs cannot do without it, so allow it to a node
        // in a crash loop. Do so halfway to the limit at the latest, to leave time for another
        // start.
        let is_stuck = waited >= limit / 2 || self.is_at_standstill(node);
        if is_stuck && self.find_crash_loop(node).is_some() && grant_async_io(cluster, node) {
            *self.last_reason_to_wait.lock() = Instant::now();
            return Ok(());
        }

        // Step 4.
        if let Some(obstacle) = &obstacle
            && (waited >= limit || self.is_at_standstill(node))
        {
            return Err(StartFailure::Broken(obstacle.clone()));
        }

        if obstacle.is_none() {
            // All services share this watch. A node of another service may be in a crash loop only
            // because this one is not up yet, so that node's `check` must not see a standstill.
            *self.last_reason_to_wait.lock() = Instant::now();
        }

        // Step 5.
        let why = format!("{why}{}", self.describe_surroundings(node));
        if waited >= limit {
            cluster.host.fetch_log(node).await;
            let (limit, advice) = (HumanTime(limit), self.advise("start", &[node]));
            let why = format!("{name} was not ready within {limit} of its start{advice}: {why}");
            let lines = log_tail(cluster.last_lines(node), LOG_LINES);
            return Err(StartFailure::Late(cluster.with_lines(node, &why, &lines)));
        }

        // Step 6. Print the notice only once for each service.
        if self.announced.lock().insert(service.name.clone()) {
            let why = obstacle.unwrap_or_else(|| {
                cluster.with_log_tail(node, &format!("{name} is not ready: {why}"))
            });
            cluster
                .run
                .progress
                .print_line(&format!("still waiting: {why}"));
        }
        Ok(())
    }

    /// Lets a *side service* count as ready once it has had enough time. That is a container that
    /// no other service waits for, so Docker would not be held up by it either.
    fn excuse_side_service(&self, node: Node, why: &str, waited: Duration) {
        let lifecycle = &self.cluster.lifecycle;
        let data = &lifecycle.plan(node).data;
        // `first_chance` is the time before which its health check cannot be expected to pass.
        let Some(first_chance) = lifecycle.side_service(node).and_then(first_chance) else {
            return;
        };
        // Skip a container that is already excused. A crash loop is reported instead of excused.
        if Note::NeverReady.exists(data) || self.find_crash_loop(node).is_some() {
            return;
        }

        // If no container listens, the whole system may be broken. Clients would notice that later.
        // A run without clients would not, so its start has to fail.
        let is_any_listening = self
            .nodes
            .lock()
            .values()
            .any(|it| !it.listeners.is_empty());
        if !lifecycle.has_clients && !is_any_listening {
            return;
        }

        let patience = if lifecycle.has_clients {
            STANDSTILL_MAX
        } else {
            IDLE_MAX_WITHOUT_CLIENTS
        };
        let has_progressed = self
            .nodes
            .lock()
            .get(&node)
            .is_some_and(|it| it.has_progressed_within(patience));
        let factor = if has_progressed { BUSY_FACTOR } else { 1 };
        if waited < first_chance + factor * patience {
            return;
        }

        let (name, surroundings) = (node_name(node), self.describe_surroundings(node));
        let note =
            format!("{name} has not got ready, but no service waits for it: {why}{surroundings}");
        self.cluster
            .run
            .progress
            .print_line(&format!("note: {note}"));
        // The note records that the container is excused.
        Note::NeverReady.write(data, &note);
    }

    /// Returns advice, with a leading space, on whether raising the limit named `key` would help
    /// these nodes.
    pub fn advise(&self, key: &str, nodes: &[Node]) -> String {
        // Only a system with a manifest has limits that the user can raise.
        let manifest = self.cluster.run.system.described_in();
        if manifest.is_none() {
            return String::new();
        }

        let activities = self.nodes.lock();
        let mut own = nodes.iter().filter_map(|node| activities.get(node));
        if !own.any(|it| it.has_progressed_within(PROGRESS_WINDOW)) {
            return format!(" (`limits.{key}`), and shows no progress");
        }

        let service = self.cluster.stack().service_of(nodes[0]);
        let name = service.and_then(StackService::own_name);
        let table = name.map_or(String::new(), |name| format!("service.{name}."));
        format!(" (`{key}` under [{table}limits] gives it more time)")
    }

    /// Returns whether nothing is happening that could still help this node.
    fn is_at_standstill(&self, node: Node) -> bool {
        // While its scripts run, the entry point of an image may start a temporary server on a
        // private address. That looks like an obstacle but passes, so a container stands still only
        // in a crash loop.
        if self.cluster.lifecycle.is_container(node) && self.find_crash_loop(node).is_none() {
            return false;
        }

        let nodes = self.nodes.lock();
        let mut active = nodes
            .iter()
            .filter(|(_, it)| it.has_progressed_within(STANDSTILL_MAX));
        // A standstill: no one-off task is running, there has been no other reason to wait for a
        // while, and the only nodes with progress are in crash loops.
        self.running_tasks.load(Ordering::Relaxed) == 0
            && self.last_reason_to_wait.lock().elapsed() >= STANDSTILL_MAX
            && active.all(|(node, _)| self.find_crash_loop(*node).is_some())
    }

    fn find_obstacle(&self, node: Node) -> Option<String> {
        self.find_crash_loop(node)
            .or_else(|| self.find_fixed_ports(node))
            .or_else(|| self.find_wrong_address(node))
    }

    /// Describes the crash loop of a node, if it is in one.
    fn find_crash_loop(&self, node: Node) -> Option<String> {
        let failures = self.cluster.restarts().failures_of(node);
        let [before, last] = failures.last_chunk::<LOOP_FAILURES_MIN>()?;
        // The loop may be over if the current process has outlived the one before. The factor
        // allows for the restart delay, which doubles.
        if last.at.elapsed() > 2 * (last.at - before.at) + SAMPLE_INTERVAL {
            return None;
        }

        let (name, count) = (node_name(node), times(failures.len() as u64));
        let why = format!(
            "{name} has failed {count} during the start: it {}{}",
            last.exit,
            self.cluster.lifecycle.suggest_without(node)
        );
        Some(
            self.cluster
                .with_lines(node, &why, &log_tail(last.last_lines.clone(), LOG_LINES)),
        )
    }

    /// Suggests `localhost-ports` if each node listens on other ports than the rest. Such nodes
    /// were probably written to share one host, and look for each other at 127.0.0.1.
    pub fn find_fixed_ports(&self, node: Node) -> Option<String> {
        let info = &self.cluster.lifecycle.info;
        let has_named_services = info.stack().is_some();
        if has_named_services || info.has_localhost_ports() {
            return None;
        }

        let activities = self.nodes.lock();
        let mut listeners = Vec::new();
        for node in self.cluster.nodes() {
            listeners.push(activities.get(&node)?.listeners.clone());
        }
        let ports = suggest_ports(&listeners, self.cluster.run.system.ports())?;

        let (name, own) = (
            node_name(node),
            joined(&activities.get(&node)?.listeners, " and "),
        );
        Some(format!(
            "{name} listens on {own}, and each node has other ports; if nodes find each other at \
             127.0.0.1, replace `ports` with `localhost-ports = {ports}`"
        ))
    }

    /// Reports a node that has opened one of its ports only at another address than its own.
    fn find_wrong_address(&self, node: Node) -> Option<String> {
        let own = self.cluster.lifecycle.plan(node).client_listen.ip();
        let ports = self.cluster.run.system.ports_of(node);
        let mut listeners = self.nodes.lock().get(&node)?.listeners.clone();
        listeners.retain(|it| ports.contains(&it.port()));
        if listeners
            .iter()
            .any(|it| it.ip() == own || it.ip().is_unspecified())
        {
            return None;
        }

        let (name, wrong) = (node_name(node), listeners.first()?);
        let remedy = if self.cluster.lifecycle.is_container(node) {
            "0.0.0.0"
        } else {
            "{address}"
        };
        let why = format!(
            "{name} listens on {wrong}, but its address is {own}; let it listen on {remedy}"
        );
        Some(self.cluster.with_log_tail(node, &why))
    }

    /// Returns further clauses that may explain why a node is not ready.
    fn describe_surroundings(&self, node: Node) -> String {
        let mut clauses = String::new();
        if let Some(activity) = self.nodes.lock().get(&node)
            && !activity.listeners.is_empty()
        {
            clauses += &format!("; it listens on {}", joined(&activity.listeners, ", "));
        }
        if let Some(refusal) = self.cluster.host.disk(node).and_then(|disk| disk.refusal()) {
            clauses += &format!("; {refusal}");
        }
        clauses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn work_and_new_lines_are_progress_and_a_repeated_complaint_is_not() {
        let mut activity = NodeActivity::default();
        for (cpu_ms, line, expected) in [
            (10, "try 1 failed", true),
            (20, "try 2 failed", false),
            (500, "try 3 failed", true),
            (510, "try 4 failed", false),
            (520, "loading", true),
        ] {
            sleep(SAMPLE_INTERVAL).await;
            activity.update(Some(Duration::from_millis(cpu_ms)), &[line.to_owned()]);
            assert_eq!(
                activity.has_progressed_within(SAMPLE_INTERVAL),
                expected,
                "{line}"
            );
        }
    }
}
