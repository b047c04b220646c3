//! Waits until a cluster serves, and says why it does not.

use std::time::Duration;

use anyhow::bail;
use tokio::time::{Instant, sleep};
use tribunal_nemesis::process::{Exit, ExitEvent};
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_runtime::runtime::EXIT_REFUSED;
use tribunal_terminal::exit::usage;

use super::live::LiveCluster;
use super::running::RunningCluster;
use super::{commands, probes};

/// The user learns what the run waits for after this time.
const WAIT_NOTICE: Duration = Duration::from_secs(4);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The outcome of a start that is not the user's or the harness's fault.
pub enum FirstService {
    Serves,
    /// The time was up, for this reason.
    Silent(String),
    /// A node of a built-in system ended.
    Crashed(ExitEvent),
}

impl FirstService {
    /// Says why the cluster does not serve, for commands that do not judge a start.
    pub fn into_result(self) -> Result<(), String> {
        match self {
            FirstService::Serves => Ok(()),
            FirstService::Silent(why) => Err(why),
            FirstService::Crashed(event) => Err(format!(
                "{} {}; the end of its log {}:\n{}",
                node_name(event.node),
                event.exit,
                event.log.display(),
                event.last_lines.join("\n"),
            )),
        }
    }
}

/// Waits until every node is ready, one operation succeeds, and the keys have their initial values.
pub async fn await_service(running: &mut RunningCluster) -> anyhow::Result<FirstService> {
    let cluster = &*running.live;
    let system = &cluster.run.system;
    // The user's clients may have failed to draw the first operation.
    if let Some(why) = cluster.run.entry.failure() {
        refuse!("{why}");
    }

    let service = tokio::select! {
        service = set_up(cluster) => service?,
        () = report_long_wait(cluster) => unreachable!("it never ends"),
        Some(event) = running.exits.recv() => return explain_exit(cluster, event),
    };
    if let (FirstService::Silent(_), Some(why)) = (&service, system.gives_up()) {
        refuse!("{}: {why}", system.name());
    }
    Ok(service)
}

async fn set_up(cluster: &LiveCluster) -> anyhow::Result<FirstService> {
    let run = &*cluster.run;
    let system = &*run.system;
    let limit = system.patience().start;
    let mut deadline = Instant::now() + limit;

    let mut ready = await_nodes(cluster, deadline).await;
    if ready.is_ok() {
        // These commands have a time limit of their own.
        let began = Instant::now();
        let done = commands::set_up_cluster(system, &run.plans).await;
        done.map_err(|why| usage(format!("{}: {why}", system.name())))?;
        deadline += began.elapsed();
        ready = probes::await_answer(run, deadline).await;
    }

    if let Err(last) = ready {
        let why = why_not_ready(cluster, Some(&last)).await;
        let more = match system.described_in() {
            Some(_) => " (`start` under [limits] gives it more time)",
            None => "",
        };
        return Ok(FirstService::Silent(format!(
            "the cluster served nothing within {limit:?} of its start{more}: {why}"
        )));
    }

    match probes::set_up(run, deadline).await {
        Ok(()) => Ok(FirstService::Serves),
        Err(why) => Ok(FirstService::Silent(why)),
    }
}

/// Prints once what a slow start waits for. Never ends.
async fn report_long_wait(cluster: &LiveCluster) {
    sleep(WAIT_NOTICE).await;

    let soon = Instant::now() + Duration::from_millis(500);
    let last = probes::await_answer(&cluster.run, soon).await.err();
    let why = why_not_ready(cluster, last.as_deref()).await;
    cluster
        .run
        .progress
        .print_line(&format!("still waiting: {why}"));

    std::future::pending().await
}

/// Decides who is to blame for a node that ended before the cluster served.
fn explain_exit(cluster: &LiveCluster, event: ExitEvent) -> anyhow::Result<FirstService> {
    let (node, exit) = (node_name(event.node), event.exit);
    if let Some(file) = cluster.run.system.described_in() {
        // A system that is part of this program has no file to see, but may lack a package.
        let see = match &cluster.needs {
            _ if file.is_file() => format!("; see {}", file.display()),
            Some(command) => format!("; it needs `{command}`"),
            None => String::new(),
        };
        let why = format!("{node} {exit} before the cluster served{see}");
        return Err(usage(cluster.with_log_tail(event.node, &why)));
    }

    // The harness gave a built-in node its options.
    if exit == Exit::Code(EXIT_REFUSED.into()) {
        bail!(
            "{node} refused to start; the end of its log {}:\n{}",
            event.log.display(),
            event.last_lines.join("\n"),
        );
    }
    Ok(FirstService::Crashed(event))
}

/// Waits until every node is ready, and then until the cluster answers a client.
pub async fn await_all_ready(cluster: &LiveCluster, deadline: Instant) -> Result<(), String> {
    await_nodes(cluster, deadline).await?;
    probes::await_answer(&cluster.run, deadline).await
}

async fn await_nodes(cluster: &LiveCluster, deadline: Instant) -> Result<(), String> {
    while cluster.statuses().await.len() < cluster.run.plans.len() {
        if Instant::now() >= deadline {
            return Err("not every node was ready".to_owned());
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// The nodes that are not ready, or else those with clients, which must have failed to answer.
pub async fn find_failing_nodes(cluster: &LiveCluster) -> Vec<Node> {
    let ready = cluster.statuses().await;
    let mut nodes = cluster.nodes();
    nodes.retain(|node| !ready.contains_key(node));
    if nodes.is_empty() {
        nodes.extend(cluster.run.client_plans().iter().map(|plan| plan.node));
    }
    nodes
}

/// `last_error` is that of the last operation, unless it succeeded.
pub async fn why_not_ready(cluster: &LiveCluster, last_error: Option<&str>) -> String {
    let system = &cluster.run.system;
    let is_described = system.described_in().is_some();

    let mut reasons = Vec::new();
    for node in cluster.nodes() {
        if let Err(error) = cluster.ready(node).await {
            cluster.host.fetch_log(node).await;
            let mut reason = format!("{} is not ready: {error}", node_name(node));
            if is_described {
                reason = cluster.with_log_tail(node, &reason);
            }
            reasons.push(reason);
        }
    }
    if !reasons.is_empty() {
        return reasons.join("; ");
    }

    if !is_described {
        return match cluster.leader().await {
            None => "every node is ready, but none reports that it is the leader".to_owned(),
            Some(leader) => format!("every node is ready and {} leads", node_name(leader.node)),
        };
    }

    let Some(last_error) = last_error else {
        return "every node is ready, and `setup` has not ended".to_owned();
    };
    let why = format!("every node is ready, and an operation failed: {last_error}");
    if system.is_elsewhere() {
        return why;
    }
    // A server that fails on every request usually logs why.
    cluster.with_log_tail(1, &why)
}
