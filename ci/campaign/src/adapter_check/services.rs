//! The steps of the adapter check that are repeated for each service: its start is reported, and
//! one of its nodes is paused and killed.
//!
//! The system may serve nothing while a service is away. It must only serve again afterwards.

use tokio::time::Instant;
use tribunal_adapter::stack::Duty;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::{readiness, tested_program};
use tribunal_nemesis::{Cluster, FaultKind, Node, node_name};
use tribunal_plan::Plan;
use tribunal_terminal::units::{HumanTime, plural};

use super::faults::{check_pauses, check_restart, describe, send_probe, to_usage};
use super::{OnStep, StepResult, find_closed_port};

/// Reports a step for each service. The start has already printed how long each one took.
pub async fn report_starts(
    plan: &Plan,
    run: &RunState,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    let services = run.system.stack().map_or(&[][..], |it| it.services());

    for service in services {
        let name = &service.name;
        if service.duty == Duty::Once {
            let about = format!("{name} ran once");
            report("service", StepResult::without_note(about))?;
            continue;
        }

        let first = &run.plans[usize::from(*service.nodes().start()) - 1];
        let nodes = plural(service.count, "node");
        let program =
            tested_program::find(&plan.system.info.of_service(service), &*run.system, first).await;
        let result = StepResult {
            about: format!("{name}: {nodes} ready; program: {program}"),
            note: find_closed_port(run, first).await,
        };
        report("service", result)?;
    }
    Ok(())
}

/// Pauses or kills the last node of each service that runs all the time.
pub async fn check_each(
    plan: &Plan,
    cluster: &LiveCluster,
    fault: FaultKind,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    // `alone` is the plan for a system that consists of only this service.
    for (service, alone) in plan.system.services_alone() {
        if alone.fault_budget().of(fault) == 0 {
            let about = format!("not tried: the contract of {} excludes it", service.name);
            report(fault.name(), StepResult::without_note(about))?;
            continue;
        }

        if !alone.info.has_command_for(fault) {
            report(fault.name(), StepResult::not_tried())?;
            continue;
        }

        let node = *service.nodes().end();
        let mut result = match (fault, service.duty) {
            (FaultKind::Pause, Duty::Clients) => check_pauses(cluster, node, service.count).await?,
            (FaultKind::Pause, _) => pause_backend(cluster, node).await?,
            (_, Duty::Clients) => StepResult::without_note(check_restart(cluster, node).await?),
            _ => restart_backend(cluster, node).await?,
        };

        // The notes are advice for the author of a driver, so a built-in client gets none. The
        // manifest chooses such a client with `speaks`.
        let manifest = plan.system.info.manifest();
        if manifest.is_some_and(|it| it.says.client.speaks.is_some()) {
            result.note = None;
        }

        let began = Instant::now();
        let ask = async |deadline| ask_all_nodes(cluster, deadline).await;
        readiness::await_recovery(cluster, &format!("a {fault} of {}", node_name(node)), ask)
            .await?;
        if service.duty != Duty::Clients {
            let took = HumanTime(began.elapsed());
            result.about += &format!("; all services were back {took} later");
        }
        report(fault.name(), result)?;
    }
    Ok(())
}

/// Returns the last node of the first service that defines this fault in the manifest.
pub fn find_node_with(plan: &Plan, fault: FaultKind) -> Option<Node> {
    let mut services = plan.system.info.services();
    let owner = services.find(|it| it.fault(fault.name()).is_some())?;
    Some(*owner.in_stack()?.nodes().end())
}

/// Pauses and resumes a node of a service without clients.
async fn pause_backend(cluster: &LiveCluster, node: Node) -> anyhow::Result<StepResult> {
    let processes = cluster.processes();
    processes.pause(node).await.map_err(to_usage)?;
    let about = describe_absence(cluster, node, "paused").await;
    processes.resume(node).await.map_err(to_usage)?;
    Ok(StepResult::without_note(about))
}

/// Kills and restarts a node of a service without clients.
async fn restart_backend(cluster: &LiveCluster, node: Node) -> anyhow::Result<StepResult> {
    let processes = cluster.processes();
    processes.kill(node).await.map_err(to_usage)?;
    let about = describe_absence(cluster, node, "killed").await;
    processes.restart(node).await.map_err(to_usage)?;
    Ok(StepResult::without_note(about))
}

/// Describes what a client sees while a node without clients is away. Any outcome is acceptable.
async fn describe_absence(cluster: &LiveCluster, node: Node, how: &str) -> String {
    let about = format!("{} was {how}", node_name(node));
    if cluster.run.entry.has_only_tests() {
        return about;
    }

    // Ask the leader, since other nodes may be standbys.
    let leader = cluster.leader().await.map(|leader| leader.node);
    let asked = leader
        .filter(|it| cluster.run.has_clients(*it))
        .unwrap_or(1);
    let outcome = describe(&send_probe(&cluster.run, asked).await);
    format!("{about}: a request at {} {outcome}", node_name(asked))
}

/// Checks that every node is ready, and that those with clients answer.
async fn ask_all_nodes(cluster: &LiveCluster, deadline: Instant) -> Result<(), (Node, String)> {
    // Nodes without clients come first, because the others need them. They have the highest
    // numbers.
    for node in cluster.nodes().into_iter().rev() {
        cluster.answers(node).await.map_err(|why| (node, why))?;
    }

    // A refusal counts as an answer above, so some node must also perform an operation.
    let served = readiness::await_all_ready(cluster, deadline).await;
    // The error needs a node, but this failure belongs to none. Name the first, which has clients.
    served.map_err(|why| (1, why))
}
