//! The steps of `tribunal adapter check` that disturb the nodes. That command tries out a user's
//! manifest and driver, so that their mistakes show before a real run. These steps check that each
//! fault can be injected and healed, and that the nodes can be stopped.
//!
//! A step returns a line for the user (`about`), perhaps with a `note` on something suspicious. It
//! fails with `refuse!` if something is certainly wrong.
//!
//! `run.entry` describes the workload. Its `is_answer` accepts a success, or a refusal that the
//! workload expects, such as that of a lock that is taken. Clients are addressed by an `index` from
//! 0, which is one less than the number of their node.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tribunal_adapter::{Client, Completion, Invocation};
use tribunal_cluster::lifecycle::STOP_GRACE;
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::readiness::await_recovery;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::workers::has_timed_out;
use tribunal_histories::Value;
use tribunal_nemesis::process::ProcessError;
use tribunal_nemesis::{Cluster, Edge, FaultKind, Node, node_name};
use tribunal_record::followers::LastResponses;
use tribunal_terminal::exit::usage;
use tribunal_terminal::units::HumanTime;
use tribunal_workload::ObjectKind;

use super::{POLL_INTERVAL, StepResult};

/// The wait after which a client may be blocked by another client's request to a paused node.
const BLOCKED_AFTER: Duration = Duration::from_millis(800);

/// The time in which a resumed node easily handles the requests in its sockets.
const LATE_WRITE_WITHIN: Duration = Duration::from_secs(1);

/// Pauses `last`, the last node of a service with this many `nodes`. The result has a note if the
/// driver gave up, or if other clients had to wait.
///
/// But `last` may be the leader, without which all clients may wait. So after a note, this pauses
/// the node before it too, and keeps the note only if that pause gives one again.
pub async fn check_pauses(
    cluster: &LiveCluster,
    last: Node,
    nodes: u8,
) -> anyhow::Result<StepResult> {
    let first = check_pause(cluster, last).await?;
    if first.note.is_some() && nodes > 2 {
        let second = check_pause(cluster, last - 1).await?;
        if second.note.is_none() {
            return Ok(second);
        }
    }
    Ok(first)
}

/// Pauses a node. Only clients of that node should have to wait.
async fn check_pause(cluster: &LiveCluster, paused: Node) -> anyhow::Result<StepResult> {
    let (processes, run) = (cluster.processes(), &cluster.run);
    let index = usize::from(paused) - 1;
    let (write, read) = choose_write(run);
    let mut client = connect_client(run, index).await;

    processes.pause(paused).await.map_err(to_usage)?;
    // Send a write to the paused node, and at the same time a probe to the first node.
    let at_paused = async {
        let began = Instant::now();
        (client.invoke(&write).await, began.elapsed())
    };
    let at_first = async {
        // The write must reach the driver first.
        sleep(Duration::from_millis(50)).await;
        let began = Instant::now();
        send_probe(run, 1).await;
        began.elapsed()
    };
    let limit = run.options.timeout + Duration::from_secs(1);
    let (written, probe_time) = tokio::join!(tokio::time::timeout(limit, at_paused), at_first);
    processes.resume(paused).await.map_err(to_usage)?;

    let (node, f) = (node_name(paused), &write.f);
    let Ok((completion, write_time)) = written else {
        refuse!("`{f}` at {node} had no response within {limit:?}");
    };
    let about = format!("{node} was paused: `{f}` there {}", describe(&completion));

    let has_failed = matches!(completion, Completion::Fail(_));
    // `fail` promises that the write never takes effect. Look for it after the resume.
    if has_failed
        && let Some(read) = read
        && await_value(run, &read, &write.value).await
    {
        refuse!(
            "{about}, but a later read returned its value, {}. `fail` means that an operation never takes \
             effect, so the driver must return `info` here",
            write.value
        );
    }

    // Long waits give only a note, since they prove nothing: a driver may wait for a login, and a
    // node for its peer.
    //
    // A `fail` that took a noticeable time suggests that the driver gave up waiting.
    let has_given_up = has_failed && write_time > BLOCKED_AFTER / 4;
    // If n1 itself is paused, as in a system of one node, the probe has to wait.
    let is_blocked = paused > 1 && probe_time > BLOCKED_AFTER;
    let note = if has_given_up {
        Some(format!(
            "the driver returned `fail` after {}. That is right if it had not sent the {f} yet; \
             otherwise return `info`, because {node} may still carry it out",
            HumanTime(write_time)
        ))
    } else if is_blocked {
        Some(format!(
            "a client of {first} waited {} meanwhile. That is right if {first} needs {node}; but if the \
             driver serves one client at a time, give each a thread, or set `processes` under [client]",
            HumanTime(probe_time),
            first = node_name(1)
        ))
    } else {
        None
    };
    Ok(StepResult { about, note })
}

/// Returns a client that has logged in. Otherwise a pause would stop the client before it sends its
/// request.
async fn connect_client(run: &RunState, index: usize) -> Box<dyn Client> {
    let (_, mut client) = run.client(index);
    let probe = run.workload().probe();
    let completion = client.invoke(&probe).await;
    if run.entry.is_answer(&completion) && client.answered_by() == client.node() {
        return client;
    }

    // Use a new client. The first may still be waiting, or may stay with the node to which it was
    // redirected.
    run.client(index).1
}

/// Returns whether a read at any node soon returns this value, by itself or within a set.
async fn await_value(run: &RunState, read: &Invocation, value: &Value) -> bool {
    let deadline = Instant::now() + LATE_WRITE_WITHIN;
    while Instant::now() < deadline {
        for index in 0..run.client_plans().len() {
            if let Completion::Ok(seen) = run.invoke(index, read).await
                && (seen == *value || seen.as_list().is_some_and(|all| all.contains(value)))
            {
                return true;
            }
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

/// Kills and restarts a node, which must serve again with its data.
pub async fn check_restart(cluster: &LiveCluster, node: Node) -> anyhow::Result<String> {
    let (processes, run) = (cluster.processes(), &cluster.run);
    processes.kill(node).await.map_err(to_usage)?;
    let mut killed = format!("{} was killed", node_name(node));
    // If only the user's test commands use the system, there is no client for a probe.
    if !run.entry.has_only_tests() {
        let completion = send_probe(run, node).await;
        killed += &format!(": a request there {}", describe(&completion));
    }

    processes.restart(node).await.map_err(to_usage)?;
    let began = Instant::now();
    let ask = async |_| describe_recovery(cluster, node, began).await;
    let recovery = await_recovery(cluster, "it was killed and restarted", ask).await?;
    Ok(format!("{killed}; {recovery}"))
}

/// Describes how long a restarted node took to recover. It has recovered if it answers a probe. A
/// node that is ready and refuses the probe has recovered too, in three cases:
///
/// 1. It serves other keys, as a shard does.
/// 2. The system has standbys.
/// 3. Only the leader serves in this system, and the node is a follower.
///
/// Otherwise returns an error, and the caller asks again.
async fn describe_recovery(
    cluster: &LiveCluster,
    node: Node,
    began: Instant,
) -> Result<String, (Node, String)> {
    let run = &cluster.run;
    let readiness = cluster.ready(node).await;
    let sent_at = Instant::now();
    let completion = match readiness {
        Ok(()) if run.entry.has_only_tests() => Completion::Ok(Value::Null),
        Ok(()) => send_probe(run, node).await,
        Err(why) => Completion::Fail(why),
    };
    let time = HumanTime(began.elapsed());
    if run.entry.is_answer(&completion) {
        return Ok(format!("it served again {time} after its restart"));
    }

    let outcome = format!("a request {}", describe(&completion));
    let is_refusal =
        matches!(completion, Completion::Fail(_)) && !has_timed_out(&completion, sent_at.elapsed());
    if !is_refusal || cluster.ready(node).await.is_err() {
        return Err((node, outcome));
    }
    // The node is ready but refuses. That is fine for a shard, a standby or a follower.
    if serves_any_key(run, node).await {
        return Ok(format!(
            "it served its shard again {time} after its restart"
        ));
    }
    if run.has_standbys {
        return Ok(format!(
            "it was a standby {time} after its restart: {outcome}"
        ));
    }

    let has_followers = run.meter().last_responses.does_only_leader_serve();
    if has_followers && probe_all(run).await.followers().contains(&node) {
        return Ok(format!(
            "it was a follower {time} after its restart: {outcome}"
        ));
    }
    Err((node, outcome))
}

/// Returns whether the node serves any key. The key of the probe may belong to another shard.
async fn serves_any_key(run: &RunState, node: Node) -> bool {
    let reads = run.workload().final_reads();
    for read in &reads {
        if run
            .entry
            .is_answer(&run.invoke(usize::from(node) - 1, read).await)
        {
            return true;
        }
    }
    false
}

async fn probe_all(run: &RunState) -> LastResponses {
    let mut responses = LastResponses::default();
    for plan in run.client_plans() {
        let done = send_probe(run, plan.node).await;
        responses.record(plan.node, &done, run.entry.is_answer(&done));
    }
    responses
}

/// Lists the nodes with files that the fault `damage` could hit.
pub fn check_damage(cluster: &LiveCluster, files: &[String]) -> StepResult {
    let has_damageable_files = |node: &Node| {
        let data = cluster.damageable(*node);
        data.is_some_and(|data| data.found().is_ok_and(|found| !found.is_empty()))
    };
    let files = files.join(", ");
    let nodes = cluster.nodes().into_iter().filter(has_damageable_files);
    let nodes: Vec<String> = nodes.map(node_name).collect();

    if nodes.is_empty() {
        let note = format!("the fault `damage` would find no files to damage in {files}");
        return StepResult {
            about: format!("no node has {files}"),
            note: Some(note),
        };
    }
    StepResult::without_note(format!("{} has {files}", nodes.join(", ")))
}

/// Installs and heals one of the manifest's own faults on a node, which must then respond again.
pub async fn try_fault(
    cluster: &LiveCluster,
    fault: FaultKind,
    node: Node,
) -> anyhow::Result<String> {
    let name = fault.name();
    for edge in [Edge::Begin, Edge::End] {
        let commands = cluster.own_fault(name, &[node], edge).await;
        if let Some(failed) = commands.iter().find(|command| !command.done.is_well) {
            refuse!("[fault.{name}]: {}", failed.done);
        }
    }

    let ask = async |_| cluster.answers(node).await.map_err(|why| (node, why));
    await_recovery(cluster, &format!("the `heal` of [fault.{name}]"), ask).await?;
    Ok(format!("{name} installed and healed"))
}

/// Stops all nodes, and notes those that had to be killed.
pub async fn check_stop(cluster: &LiveCluster) -> anyhow::Result<StepResult> {
    let began = Instant::now();
    let ends = cluster.stop_all().await;
    if ends.is_empty() {
        let about = "nothing to stop: the nodes keep running as before";
        return Ok(StepResult::without_note(about));
    }
    let about = format!("all nodes stopped after {}", HumanTime(began.elapsed()));

    let mut killed = Vec::new();
    for (node, end) in ends {
        // A manifest can choose SIGKILL, which takes no time.
        if end.map_err(to_usage)?.by_kill() && began.elapsed() >= STOP_GRACE {
            killed.push(node_name(node));
        }
    }
    if killed.is_empty() {
        return Ok(StepResult::without_note(about));
    }

    let names = killed.join(", ");
    let note =
        format!("{names} did not stop on SIGTERM within {STOP_GRACE:?}, and had to be killed");
    Ok(StepResult {
        about,
        note: Some(note),
    })
}

/// Turns the failure of a command from the manifest into a usage error.
pub fn to_usage(error: ProcessError) -> anyhow::Error {
    match error {
        ProcessError::Command { .. } => usage(error.to_string()),
        other => other.into(),
    }
}

/// Returns a write, and a read that shows whether it took effect, if the workload has one.
fn choose_write(run: &RunState) -> (Invocation, Option<Invocation>) {
    // Other objects do not return values as they were written.
    if matches!(run.entry.object, ObjectKind::Keys | ObjectKind::Sets)
        && let Some([write, read]) = run.workload().write_to_fresh_key()
    {
        return (write, Some(read));
    }
    (some_write(run), None)
}

/// Returns an operation that changes the state, or the probe if the workload generates none.
fn some_write(run: &RunState) -> Invocation {
    const TRIES: usize = 100;

    let mut workload = run.workload();
    let mut drawn = (0..TRIES).map(|_| workload.next(0));
    let found = drawn.find(|asked| {
        if run.entry.has_own_operations() {
            return run.entry.is_write(asked);
        }
        // A read is invoked without a value.
        asked.value != Value::Null
    });
    found.unwrap_or_else(|| workload.probe())
}

/// Sends the workload's probe to a node, without recording it.
pub async fn send_probe(run: &RunState, node: Node) -> Completion {
    let probe = run.workload().probe();
    run.invoke(usize::from(node) - 1, &probe).await
}

pub fn describe(completion: &Completion) -> String {
    match completion {
        Completion::Ok(_) => "succeeded".to_owned(),
        Completion::Refused(why) | Completion::Fail(why) => format!("failed ({why})"),
        Completion::Info(why) => format!("had an unknown outcome ({why})"),
    }
}
