//! The containers that no other service waits for. Docker goes on whatever they do, so many files have one
//! that never gets ready, or a job that is still running when all others serve.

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

/// No client has begun yet, so a worker has nothing to do. A job that has a connection is seldom idle for
/// so long.
const JOB_WAIT: Duration = Duration::from_secs(10);

/// One without any connection may be in the longest usual `sleep` of a script, which is 30 s.
const SLEEPING_JOB_WAIT: Duration = Duration::from_secs(35);

/// Docker's default interval. A longer one is meant for monitoring, and not for the start.
const FIRST_CHANCE_MAX: Duration = Duration::from_secs(30);

/// Whole commands that cannot end, and only keep a container running.
const ENDLESS_COMMANDS: [&str; 2] = ["sleep infinity", "tail -f /dev/null"];

impl Lifecycle {
    /// The container of a node, unless another service waits until that is ready or has ended.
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

    fn waits_for(&self, service: &StackService, needed: &String) -> bool {
        let container = self.info.container_of(service.own_name());
        let condition = container.and_then(|it| it.depends_on.get(needed));
        service.depends_on.contains(needed) && condition != Some(&Condition::Started)
    }

    /// A further clause for a side service that fails, with a semicolon before it.
    pub(super) fn suggest_without(&self, node: Node) -> String {
        match self.side_service(node) {
            Some(service) if self.stack.services().len() > 1 => {
                format!("; --without {} leaves it out", service.compose_name)
            }
            _ => String::new(),
        }
    }
}

/// The time before which a container cannot have failed to get ready. `None` if it needs no sign for that.
pub(super) fn first_chance(container: &ContainerService) -> Option<Duration> {
    match &container.readiness {
        Readiness::Health { times, .. } => Some(
            times
                .start_period
                .max(times.pause_at(Duration::ZERO))
                .min(FIRST_CHANCE_MAX),
        ),
        Readiness::Listens => Some(Duration::ZERO),
        Readiness::MayListen(_) | Readiness::StaysUp => None,
    }
}

/// Waits for the containers that may be jobs. Only an exit tells a job from a worker.
pub async fn await_jobs(cluster: &LiveCluster) {
    let mut nodes = cluster.nodes();
    nodes.retain(|node| may_be_running_job(cluster, *node));
    // Such a stack says by itself when it is set up.
    if nodes.is_empty() || cluster.lifecycle.info.has_templates() {
        return;
    }

    let names = joined(nodes.iter().copied().map(node_name), ", ");
    cluster.run.progress.print_line(&format!(
        "waiting for what may be a job: {names}; `restart: always` marks a worker"
    ));

    let watch = StartWatch::new(cluster);
    tokio::select! {
        () = await_ends(cluster, &watch, nodes) => {}
        () = sleep(cluster.run.system.patience().start) => {}
        () = watch.keep_sampling() => unreachable!("it never ends"),
    }
}

/// Waits until each of these has ended, listens, or has been idle for its time.
async fn await_ends(cluster: &LiveCluster, watch: &StartWatch<'_>, mut nodes: Vec<Node>) {
    // A job may only count its rows, so any other line shows work.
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
                JOB_WAIT
            } else {
                SLEEPING_JOB_WAIT
            };
            let is_working =
                logged_at.elapsed() < idle_max || watch.has_progressed_within(*node, idle_max);
            is_working && may_be_running_job(cluster, *node)
        });
    }
}

fn may_be_running_job(cluster: &LiveCluster, node: Node) -> bool {
    let Some(container) = cluster.lifecycle.container(node) else {
        return false;
    };
    if is_meant_to_last(container) {
        return false;
    }

    let data = &cluster.lifecycle.plan(node).data;
    if Note::Finished.exists(data) || Note::Listened.exists(data) {
        return false;
    }
    match launcher_of(cluster, node) {
        Some(launcher) => sockets::listening_ports(launcher).is_empty(),
        None => cluster.is_kept_alive(node),
    }
}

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

/// The notes on side services for the report.
pub fn describe_all(cluster: &LiveCluster) -> Vec<String> {
    let mut notes = describe_unready(cluster);
    for plan in cluster
        .run
        .plans
        .iter()
        .filter(|it| Note::Repeats.exists(&it.data))
    {
        notes.push(format!(
            "{} exited with 0 soon after a start, so it counts as a job that `restart` repeats",
            node_name(plan.node)
        ));
    }
    notes
}
