//! Lets a run start from a Compose file in which not every container is a server that gets ready.
//!
//! A run usually waits until every node is ready, and then begins its faults. Two kinds of
//! container need other treatment:
//!
//! - A *side service* is a container that no other service waits for. Docker starts the other
//!   containers even if a side service fails, so many Compose files have one that never gets ready.
//!   After a while, the module `start_watch::excuses` goes on without it. This file recognises such
//!   a container, and describes it for the report.
//! - A *job* does one task and exits, such as a migration. It may still be running when all other
//!   services serve. It is part of the system's setup, so `await_jobs` waits for it before the
//!   first fault.
//!
//! A Compose file does not say which containers are jobs. A *worker*, which runs until it is
//! stopped, looks the same, because neither listens on a port. So `await_jobs` waits for each
//! container that may be a job, until it exits, opens a port, or has been idle for too long.
//!
//! Each container runs under a *launcher*, a process of the harness. A `Note` is a small file next
//! to the node's data, which records a fact about the container, such as that it has finished.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_adapter::stack::StackService;
use tribunal_containers::notes::Note;
use tribunal_containers::sockets;
use tribunal_containers::stack::{Condition, ContainerService, Readiness, Restart};
use tribunal_nemesis::process::ProcessState;
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_terminal::output::joined;

use super::Lifecycle;
use super::start_watch::StartWatch;
use crate::live::LiveCluster;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The idle time after which a container with an open network connection is taken for a worker. No
/// client has begun yet, so a worker has nothing to do. A job that has connected to its database is
/// seldom idle for this long.
const CONNECTED_IDLE_MAX: Duration = Duration::from_secs(10);

/// The same for a container without a connection. That may be a job whose script first sleeps, and
/// the longest usual `sleep` is 30 s.
const UNCONNECTED_IDLE_MAX: Duration = Duration::from_secs(35);

/// The longest wait for a first health check: Docker's default interval. A longer interval is meant
/// for monitoring, and not for the start.
const FIRST_CHANCE_MAX: Duration = Duration::from_secs(30);

/// Commands that never end, and only keep a container running.
const ENDLESS_COMMANDS: [&str; 2] = ["sleep infinity", "tail -f /dev/null"];

impl Lifecycle {
    /// Returns the container of a node if it is a side service: no other service waits for it to be
    /// ready or to finish.
    pub(super) fn side_service(&self, node: Node) -> Option<&ContainerService> {
        let container = self.container(node)?;
        if self
            .stack
            .services()
            .iter()
            .any(|other| self.waits_for(other, &container.name))
        {
            return None;
        }
        Some(container)
    }

    /// Returns whether `service` waits for the service `needed` to be ready or to finish. A
    /// `depends_on` with the condition `service_started` does not count, because it is met even if
    /// `needed` then fails.
    fn waits_for(&self, service: &StackService, needed: &String) -> bool {
        let container = self.info.container_of(service.own_name());
        let condition = container.and_then(|it| it.depends_on.get(needed));
        service.depends_on.contains(needed) && condition != Some(&Condition::Started)
    }

    /// Returns a clause that suggests `--without` for a failing side service, with a leading
    /// semicolon. Empty for other nodes.
    pub(super) fn suggest_without(&self, node: Node) -> String {
        match self.side_service(node) {
            Some(service) if self.stack.services().len() > 1 => {
                format!("; --without {} leaves it out", service.compose_name)
            }
            _ => String::new(),
        }
    }
}

/// Returns the time after its start at which a container first has a chance to be ready. A health
/// check cannot pass before Docker has run it, so only the wait after this time counts against a
/// side service. `None` if the container gets ready merely by staying up.
pub(super) fn first_chance(container: &ContainerService) -> Option<Duration> {
    match &container.readiness {
        Readiness::Health { times, .. } => {
            let until_first_check = times.pause_at(Duration::ZERO);
            Some(
                times
                    .start_period
                    .max(until_first_check)
                    .min(FIRST_CHANCE_MAX),
            )
        }
        Readiness::Listens => Some(Duration::ZERO),
        Readiness::MayListen(_) | Readiness::StaysUp => None,
    }
}

/// Waits for the containers that may be jobs. Only an exit distinguishes a job from a worker.
pub async fn await_jobs(cluster: &LiveCluster) {
    let mut nodes = cluster.nodes();
    nodes.retain(|node| may_be_running_job(cluster, *node));
    // Images that were built for Antithesis, a testing service, have *templates*: folders of test
    // commands. Such a system reports by itself when it is set up, so there is no need to guess.
    if nodes.is_empty() || cluster.lifecycle.info.has_templates() {
        return;
    }

    let names = joined(nodes.iter().copied().map(node_name), ", ");
    cluster.run.progress.print_line(&format!(
        "waiting for what may be a job: {names}; `restart: always` marks a worker"
    ));

    // `watch` samples the nodes' activity, which shows whether they are idle. The wait ends at the
    // latest with the system's time limit for a start.
    let watch = StartWatch::new(cluster);
    tokio::select! {
        () = await_ends(cluster, &watch, nodes) => {}
        () = sleep(cluster.run.system.patience().start) => {}
        () = watch.keep_sampling() => unreachable!("it never ends"),
    }
}

/// Waits until each of these nodes has exited, listens on a port, or has been idle for too long to
/// be a job.
async fn await_ends(cluster: &LiveCluster, watch: &StartWatch<'_>, mut nodes: Vec<Node>) {
    // For each node, its last lines of output, and the time at which they last changed. Any change
    // counts as work, even in a number, because a job may only print a count of rows.
    let mut outputs = BTreeMap::from_iter(
        nodes
            .iter()
            .map(|node| (*node, (Vec::new(), Instant::now()))),
    );
    while !nodes.is_empty() {
        sleep(POLL_INTERVAL).await;
        nodes.retain(|node| {
            let (lines, logged_at) = outputs.get_mut(node).expect("it has all nodes");
            let latest = cluster.host.last_lines(*node);
            if *lines != latest {
                (*lines, *logged_at) = (latest, Instant::now());
            }

            let is_connected = launcher_of(cluster, *node).is_some_and(sockets::is_connected);
            let idle_max = if is_connected {
                CONNECTED_IDLE_MAX
            } else {
                UNCONNECTED_IDLE_MAX
            };
            let is_working =
                logged_at.elapsed() < idle_max || watch.has_progressed_within(*node, idle_max);
            is_working && may_be_running_job(cluster, *node)
        });
    }
}

/// Returns whether a node is a container that may be a job and has not finished.
fn may_be_running_job(cluster: &LiveCluster, node: Node) -> bool {
    let Some(container) = cluster.lifecycle.container(node) else {
        return false;
    };
    if is_meant_to_last(container) {
        return false;
    }

    let data = &cluster.lifecycle.plan(node).data;
    // A container that has ever listened on a port is no job.
    if Note::Finished.exists(data) || Note::Listened.exists(data) {
        return false;
    }
    match launcher_of(cluster, node) {
        Some(launcher) => sockets::listening_ports(launcher).is_empty(),
        // The container has exited without finishing its task. It may still finish, if it is going
        // to be restarted.
        None => cluster.is_kept_alive(node),
    }
}

/// Returns whether a container's description suggests that it runs until it is stopped. A container
/// with several replicas is taken for a worker.
fn is_meant_to_last(container: &ContainerService) -> bool {
    let command = match &container.process.arguments[..] {
        [_shell, flag, script] if flag == "-c" => script.clone(),
        words => words.join(" "),
    };

    ENDLESS_COMMANDS.contains(&command.trim())
        || container.restart == Restart::Always
        || container.replicas > 1
        || container.readiness == Readiness::Listens
}

/// Returns the process id of a container's launcher, or `None` if the container is not running.
fn launcher_of(cluster: &LiveCluster, node: Node) -> Option<u32> {
    match cluster.host.state(node) {
        ProcessState::Running { pid } => Some(pid),
        _ => None,
    }
}

/// Describes the containers that have never been ready.
pub fn describe_unready(cluster: &LiveCluster) -> Vec<String> {
    let plans = cluster.run.plans.iter();
    plans
        .filter_map(|plan| Note::NeverReady.read(&plan.data))
        .collect()
}

/// Returns sentences for the report: on the containers that were never ready, and on the jobs that
/// a `restart` policy runs again and again.
pub fn describe_all(cluster: &LiveCluster) -> Vec<String> {
    let mut sentences = describe_unready(cluster);
    for plan in cluster
        .run
        .plans
        .iter()
        .filter(|it| Note::Repeats.exists(&it.data))
    {
        sentences.push(format!(
            "{} exited with 0 soon after a start, so it counts as a job that `restart` repeats",
            node_name(plan.node)
        ));
    }
    sentences
}
