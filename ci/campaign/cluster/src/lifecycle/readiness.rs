//! Waits until a cluster serves, and says why it does not. `await_service` does so for the first
//! start, and the other functions after a fault.
//!
//! If the first start fails, the message and the exit code depend on who is to blame:
//!
//! - The user, for a mistake in the manifest or the driver. That is a usage error (`refuse!` or
//!   `usage`).
//! - The harness. That is any other error.
//! - The system. That is a `FirstService`, and a run then still gets a verdict.
//!
//! `system` is the adapter. Its `described_in()` is the path of the manifest, or `None` for a
//! built-in system. Its `patience()` has the time limits: the manifest's `[limits]`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use tokio::time::{Instant, sleep};
use tribunal_adapter::log_tail::log_tail;
use tribunal_nemesis::process::{Exit, ExitEvent};
use tribunal_nemesis::{Cluster, Node, node_name};
use tribunal_runtime::runtime::EXIT_REFUSED;
use tribunal_terminal::exit::usage;

use super::order;
use super::restarts::has_failed_to_launch;
use super::start_watch::{LOG_LINES, StartFailure, StartWatch, WAIT_NOTICE};
use crate::live::LiveCluster;
use crate::probes;
use crate::running::RunningCluster;

/// The pause between two checks of the nodes.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The outcome of waiting for a new cluster to serve its first request. A failure for which the
/// user or the harness is to blame is an error instead.
pub enum FirstService {
    Serves,
    /// The cluster did not serve in time, for this reason.
    Silent(String),
    /// A node of a built-in system exited.
    Crashed(ExitEvent),
}

impl FirstService {
    /// Converts a failure to its description, for commands that give no verdict on a start.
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

/// Starts the nodes. Waits until each is ready, one operation succeeds, and the keys have their
/// initial values.
pub async fn await_service(running: &mut RunningCluster) -> anyhow::Result<FirstService> {
    let cluster = Arc::clone(&running.live);
    let starting = async {
        let service = Box::pin(start_and_await_service(running)).await;
        cluster.scan_for_exposure().await;
        service
    };
    cluster.unless_exposed(starting).await
}

async fn start_and_await_service(running: &mut RunningCluster) -> anyhow::Result<FirstService> {
    let cluster = &*running.live;
    let system = &cluster.run.system;
    // `entry` describes the workload. If its clients are the user's own, they may have failed to
    // generate the first operation.
    if let Some(why) = cluster.run.entry.failure() {
        refuse!("{why}");
    }

    // Sample the nodes' processor time, logs and ports, to explain a start that fails.
    let watch = StartWatch::new(cluster);
    let starting = async {
        running.start_times = order::start_first(cluster, &watch).await?;
        system.start_clients().await?;
        Ok(tokio::select! {
            served = await_first_operations(cluster, &watch) => served,
            () = report_long_wait(cluster) => unreachable!("it never ends"),
        })
    };
    // `biased` checks for an exited node first, so a crash takes priority over the result of the
    // start.
    let started = tokio::select! {
        biased;
        Some(event) = running.exits.recv() => return explain_exit(cluster, event),
        started = starting => started,
        () = watch.keep_sampling() => unreachable!("it never ends"),
    };

    // The outer result says if all nodes got ready, and the inner one if they then served.
    let why = match started {
        Ok(Ok(())) => {
            switch_to_restart_commands(cluster)?;
            cluster.end_first_start();
            return Ok(FirstService::Serves);
        }
        // All nodes were ready, but nothing was served. A node that is probed by a line in its log
        // counts as ready even if it listens on an unexpected port, so check for that. The message
        // uses node 1 as its example.
        Ok(Err(why)) => match watch.find_fixed_ports(1) {
            Some(advice) => format!("{why}\n{advice}"),
            None => why,
        },
        // `Late` means that a node was not ready within its limit. A plain cluster then gets a
        // verdict. With several services or containers (`is_composed`), the next arm refuses the
        // run, because the services that depend on that node were never started.
        Err(StartFailure::Late(why)) if !cluster.lifecycle.info.is_composed() => why,
        Err(StartFailure::Late(why) | StartFailure::Broken(why)) => {
            refuse!("{}: {why}", system.name())
        }
    };

    explain_silence(cluster, why)
}

/// Makes each node that has started use its command for restarts from here on. Its first command
/// may have created or joined the cluster, which must happen only once.
fn switch_to_restart_commands(cluster: &LiveCluster) -> anyhow::Result<()> {
    let plans = cluster.run.plans.iter();
    for plan in plans.filter(|it| !cluster.is_unstarted(it.node)) {
        cluster.use_restart_command(plan).map_err(usage)?;
    }
    Ok(())
}

/// Decides whether the user or the system is to blame for a cluster that did not serve in time.
fn explain_silence(cluster: &LiveCluster, why: String) -> anyhow::Result<FirstService> {
    let system = &cluster.run.system;
    // The system is not to blame if the user's driver keeps failing.
    if let Some(driver_failure) = system.gives_up() {
        refuse!("{}: {driver_failure}", system.name());
    }
    // Nor is it to blame if the user's scenario keeps some nodes down until a later step.
    let has_nodes_down = !cluster.lifecycle.late_nodes.is_empty();
    if has_nodes_down {
        refuse!(
            "{} must serve before the first step, without the nodes in `down`; start more of them, or change `set`: {why}",
            system.name()
        );
    }
    Ok(FirstService::Silent(why))
}

/// Waits until the ready cluster has answered a client, and then writes the keys' initial values.
async fn await_first_operations(
    cluster: &LiveCluster,
    watch: &StartWatch<'_>,
) -> Result<(), String> {
    let limit = cluster.run.system.patience().start;
    let deadline = Instant::now() + limit;

    // A node that was ready may have been restarted since.
    if let Err(last) = await_all_ready(cluster, deadline).await {
        let why = why_not_ready(cluster, Some(&last)).await;
        let advice = watch.advise("start", &cluster.nodes());
        return Err(format!(
            "the cluster served nothing within {limit:?} of its start{advice}: {why}"
        ));
    }
    probes::set_up(&cluster.run, deadline).await
}

/// Prints the reason for a slow start, once. Never returns.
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

/// Decides whether the user, the harness or the system is to blame for a node that exited before
/// the cluster served.
fn explain_exit(cluster: &LiveCluster, event: ExitEvent) -> anyhow::Result<FirstService> {
    let (node, exit) = (node_name(event.node), event.exit);
    // With a manifest, an early exit is reported as a usage error.
    if let Some(file) = cluster.run.system.described_in() {
        let why = if has_failed_to_launch(cluster, &event) {
            format!("{node} cannot start")
        } else {
            format!(
                "{node} {exit} before the cluster served{}",
                advise_on_exit(cluster, &event, file)
            )
        };
        let lines = log_tail(cluster.last_lines(event.node), LOG_LINES);
        return Err(usage(cluster.with_lines(event.node, &why, &lines)));
    }

    // The harness chose the options of a built-in node, so a refusal is the harness's mistake.
    if exit == Exit::Code(EXIT_REFUSED.into()) {
        bail!(
            "{node} refused to start; the end of its log {}:\n{}",
            event.log.display(),
            event.last_lines.join("\n"),
        );
    }
    Ok(FirstService::Crashed(event))
}

/// Returns a clause of advice for a node of this manifest that exited during the start.
fn advise_on_exit(cluster: &LiveCluster, event: &ExitEvent, manifest: &Path) -> String {
    if !cluster.lifecycle.info.is_composed() {
        // Some manifests are compiled into this program, so there is no file to point to. Such a
        // system may lack a package instead.
        return match &cluster.needs {
            _ if manifest.is_file() => format!("; see {}", manifest.display()),
            Some(command) => format!("; it needs `{command}`"),
            None => String::new(),
        };
    }

    let is_container = cluster.lifecycle.is_container(event.node);
    let is_denied = event
        .last_lines
        .iter()
        .any(|line| line.to_lowercase().contains("permission denied"));
    let remedy = if is_container && is_denied && tribunal_containers::outside_user().is_some() {
        "without root, your files belong to root in a container, so only root or a `user` with your own id \
         can change them, and nobody can change those of another user or group"
    } else if is_container {
        "if it needs another service, let it wait with `depends_on` and `condition: \
         service_healthy`, or give it `restart: on-failure`"
    } else if event.exit == Exit::Code(0) {
        "if it is meant to end, set `once = true`"
    } else {
        "if it needs another service, name that in `depends-on`"
    };
    let how_to_leave_it_out = cluster.lifecycle.suggest_without(event.node);
    format!("; {remedy}{how_to_leave_it_out}")
}

/// Repeats `ask` until it succeeds, for at most the time limit of a restart. `ask` receives that
/// deadline, and returns the failing node with the reason. The error for the user names the
/// `fault`.
pub async fn await_recovery<T>(
    cluster: &LiveCluster,
    fault: &str,
    ask: impl AsyncFn(Instant) -> Result<T, (Node, String)>,
) -> anyhow::Result<T> {
    let limit = cluster.run.system.patience().restart;
    let deadline = Instant::now() + limit;
    let asking = async {
        loop {
            let answer = ask(deadline).await;
            if answer.is_ok() || Instant::now() >= deadline {
                return answer;
            }
            sleep(POLL_INTERVAL).await;
        }
    };

    let watch = StartWatch::new(cluster);
    let answer = tokio::select! {
        answer = asking => answer,
        () = watch.keep_sampling() => unreachable!("it never ends"),
    };

    answer.map_err(|(node, why)| {
        let (name, advice) = (node_name(node), watch.advise("restart", &[node]));
        let why =
            format!("{name} does not serve again within {limit:?} after {fault}{advice}: {why}");
        usage(cluster.with_log_tail(node, &why))
    })
}

/// Waits until every node is ready, and then until the cluster answers a client.
pub async fn await_all_ready(cluster: &LiveCluster, deadline: Instant) -> Result<(), String> {
    await_nodes(cluster, deadline).await?;
    probes::await_answer(&cluster.run, deadline).await
}

/// Waits until every node reports its status, except those that a script has yet to start.
pub async fn await_nodes(cluster: &LiveCluster, deadline: Instant) -> Result<(), String> {
    while cluster.statuses().await.len() < cluster.due_among(cluster.nodes()).len() {
        if Instant::now() >= deadline {
            return Err("not every node was ready".to_owned());
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// Returns the `unready` nodes that more time would not help: for some seconds, they neither
/// compute nor log.
pub async fn find_hung_nodes(cluster: &LiveCluster, unready: Vec<Node>) -> Vec<Node> {
    if unready.is_empty() {
        return unready;
    }
    StartWatch::new(cluster).find_idle(unready).await
}

/// Returns the nodes that are not ready. If all are ready, returns the nodes with clients, which
/// must have failed to respond.
pub async fn find_failing_nodes(cluster: &LiveCluster) -> Vec<Node> {
    let ready = cluster.statuses().await;
    let mut nodes = cluster.nodes();
    nodes.retain(|node| !ready.contains_key(node));
    if nodes.is_empty() {
        nodes.extend(cluster.run.client_plans().iter().map(|plan| plan.node));
    }
    nodes
}

/// Describes why the cluster does not serve. `last_error` is the error of the last operation, if it
/// failed.
pub async fn why_not_ready(cluster: &LiveCluster, last_error: Option<&str>) -> String {
    let system = &cluster.run.system;
    let has_manifest = system.described_in().is_some();

    let mut reasons = Vec::new();
    for node in cluster.due_among(cluster.nodes()) {
        if let Err(error) = cluster.ready(node).await {
            cluster.host.fetch_log(node).await;
            let mut reason = format!("{} is not ready: {error}", node_name(node));
            if has_manifest {
                reason = cluster.with_log_tail(node, &reason);
            }
            reasons.push(reason);
        }
    }
    if !reasons.is_empty() {
        return reasons.join("; ");
    }

    // Every node is ready. For a system without a manifest, report on the leader.
    if !has_manifest {
        return match cluster.leader().await {
            None => "every node is ready, but none reports that it is the leader".to_owned(),
            Some(leader) => format!("every node is ready and {} leads", node_name(leader.node)),
        };
    }

    let Some(last_error) = last_error else {
        return "every node is ready, and the keys are not set up yet".to_owned();
    };
    let why = format!("every node is ready, and an operation failed: {last_error}");
    let runs_on_other_hosts = system.is_elsewhere();
    if runs_on_other_hosts {
        return why;
    }
    // A server that fails on every request usually logs why. No node stands out, so quote the
    // first.
    cluster.with_log_tail(1, &why)
}
