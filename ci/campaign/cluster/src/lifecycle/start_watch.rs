//! Watches nodes while they start, to find out why a start does not finish and whether more time
//! would help. A user with a mistake in the manifest then gets the cause within seconds, and need
//! not wait for the time limit.
//!
//! Once a second, the watch samples each node's processor time, log and open ports. A node makes
//! *progress* while it computes or logs something new. The child modules use these samples:
//!
//! | module | content |
//! |---|---|
//! | `obstacles` | the known causes of a failed start |
//! | `waiting` | `check`, which decides after each failed probe whether to keep waiting |
//! | `excuses` | the containers that the start can go on without |

mod excuses;
mod obstacles;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tribunal_adapter::stack::StackService;
use tribunal_nemesis::{Cluster, Node};
use tribunal_terminal::output::joined;

use crate::commands::PROGRESS_WINDOW;
use crate::live::LiveCluster;

/// The time after which the user is shown what the start is waiting for.
pub const WAIT_NOTICE: Duration = Duration::from_secs(4);

/// The time without progress on any node after which a start with a known obstacle is abandoned.
/// Scripts often sleep for five seconds while they wait for a server.
const STANDSTILL_MAX: Duration = Duration::from_secs(10);

const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The least processor time per sample that counts as work. Timers and probes take less.
const WORK_MIN: Duration = Duration::from_millis(100);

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
    /// The last time at which there was a reason to keep waiting, other than a node's progress.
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

    /// Runs work that any node may be waiting for. The start is at no standstill meanwhile.
    pub async fn while_busy<T>(&self, work: impl Future<Output = T>) -> T {
        self.running_tasks.fetch_add(1, Ordering::Relaxed);
        let result = work.await;
        self.running_tasks.fetch_sub(1, Ordering::Relaxed);
        self.postpone_standstill();
        result
    }

    /// Keeps all services waiting for another `STANDSTILL_MAX`, or until their time limits.
    fn postpone_standstill(&self) {
        *self.last_reason_to_wait.lock() = Instant::now();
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
