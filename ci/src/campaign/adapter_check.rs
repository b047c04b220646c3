//! A short run that tests the description of a system and its driver, but
//! not the system. The first failing step is a usage error that says where to correct it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use tribunal_adapter::{Capability, Completion, Invocation};
use tribunal_histories::Value;
use tribunal_nemesis::process::{ExitEvent, ProcessError};
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cluster, Edge, FaultKind, Node, node_name};

use super::checks::{history, own_check};
use super::cluster::run_state::RunState;
use super::cluster::{LiveCluster, net};
use super::conduct::{ActiveRun, STOP_GRACE};
use super::folder::RunFolder;
use super::options::resolve::random_u64;
use super::progress::RunProgress;
use super::{Campaign, block_on, notes, tested_program};
use crate::terminal::exit::{Conclusion, usage};
use crate::terminal::interrupt::Interrupt;
use crate::terminal::output::joined;
use crate::terminal::units::{HumanTime, plural};
use crate::workload::{Judge, ObjectKind, Sizes};

/// The minimum number of operations, and the maximum to try until one of each kind took effect.
const OPERATIONS: (usize, usize) = (60, 400);

/// A client that waits longer than this was blocked by another client's request to a paused node.
const BLOCKED_AFTER: Duration = Duration::from_millis(800);

#[derive(Clone, Debug, Serialize)]
pub struct AdapterStep {
    pub name: &'static str,
    pub about: String,
    /// Suggests an improvement if nothing is wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The result of a step, and a note.
type StepResult = (String, Option<String>);

/// Receives the name of a step, and what it found.
type OnStep<'a> = dyn FnMut(&'static str, StepResult) -> anyhow::Result<()> + Send + 'a;

/// Runs all steps, and passes each one to `on_step` when it has succeeded.
pub fn run(
    mut campaign: Campaign,
    mut on_step: impl FnMut(AdapterStep) -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    net::enter_namespace(&mut campaign, false)?;
    let out = std::env::temp_dir().join(format!("tribunal-adapter-{:016x}", random_u64()));
    let folder = RunFolder::create(&out, &campaign)?;

    let mut report = |name, (about, note): StepResult| on_step(AdapterStep { name, about, note });
    let tried = block_on(run_steps(&campaign, &folder, &mut report)).flatten();

    // Keep the folder only if an error refers to it.
    let path = out.to_string_lossy();
    let refers = |error: &anyhow::Error| format!("{error:#}").contains(&*path);
    if !tried.as_ref().is_err_and(refers) {
        let _ = std::fs::remove_dir_all(&out);
    }
    tried
}

async fn run_steps(
    campaign: &Campaign,
    folder: &RunFolder,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    let mut interrupt = Interrupt::listen("stopping the nodes", "")?;
    let system = campaign.start_system()?;
    let began = Instant::now();
    let no_faults = Schedule::default();
    let progress = Arc::new(RunProgress::new(began.into_std(), None));
    let mut running = ActiveRun::start(
        system,
        campaign,
        &no_faults,
        folder,
        &progress,
        &mut interrupt,
    )
    .await?;
    let serves = tokio::select! {
        serves = running.await_service() => serves?,
        () = interrupt.wait() => refuse!("interrupted before the cluster served"),
    };
    if !serves {
        return Err(usage(running.record.never_served.unwrap_or_default()));
    }
    let cluster = &Arc::clone(&running.cluster);
    let nodes = plural(campaign.nodes, "node");
    let served = HumanTime(began.elapsed());
    let tested = tested_program::find(&*cluster.run.system, &cluster.run.plans[0]).await;
    let done = if cluster.run.entry.has_only_tests() {
        ""
    } else {
        ", and a first operation done,"
    };
    let about = format!("{nodes} ready{done} after {served}; program: {tested}");
    report("start", (about, find_closed_port(&cluster.run).await))?;
    if campaign.has_tests() {
        tokio::select! {
            tried = running.try_tests() => tried?,
            () = interrupt.wait() => refuse!("interrupted before the tests were done"),
        }
        let about = "those that are repeated under faults pass without them".to_owned();
        report("tests", (about, None))?;
    }
    let ended = tokio::select! {
        done = check_faults(campaign, folder, cluster, report) => match (done, running.exits.try_recv()) {
            (Err(_), Ok(event)) => Some(event),
            (done, _) => done.map(|()| None)?,
        },
        Some(event) = running.exits.recv() => Some(event),
        () = interrupt.wait() => refuse!("interrupted before all steps were done"),
    };
    if let Some(ExitEvent { node, exit, .. }) = ended {
        let why = format!("{} {exit}", node_name(node));
        return Err(usage(cluster.with_log_tail(node, &why)));
    }
    report("stop", check_stop(cluster).await?)?;
    let troubles = cluster.run.system.troubles();
    match troubles.is_empty() {
        true => Ok(()),
        false => Err(usage(troubles.join("; "))),
    }
}

/// Performs operations, and applies the faults of a campaign.
async fn check_faults(
    campaign: &Campaign,
    folder: &RunFolder,
    cluster: &LiveCluster,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    let nodes = campaign.nodes;
    if !cluster.run.entry.has_only_tests() {
        check_driver(campaign, folder, cluster, report).await?;
    }

    let maintenance = &cluster.maintenance;
    if !maintenance.names().is_empty() {
        maintenance.try_all().await?;
        let about = format!("each command succeeds: {}", maintenance.names().join(", "));
        report("maintenance", (about, None))?;
    }

    let can = |fault| campaign.info.has_command_for(fault);
    let killed = match can(FaultKind::Kill) {
        true => (check_restart(cluster, nodes).await?, None),
        false => not_tried(),
    };
    report("kill", killed)?;
    let files = cluster.run.system.damageable();
    if !files.is_empty() {
        report("damage", check_damage(cluster, &files))?;
    }
    for fault in campaign.info.own_faults() {
        report("fault", (try_fault(cluster, fault, nodes).await?, None))?;
    }
    let system = &cluster.run.system;
    let deadline = Instant::now() + system.patience().start;
    // If none leads in time, the problems of the system say why.
    while system.capabilities().contains(&Capability::Leader)
        && cluster.leader().await.is_none()
        && Instant::now() < deadline
    {
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Performs operations without faults, and while a node is paused.
async fn check_driver(
    campaign: &Campaign,
    folder: &RunFolder,
    cluster: &LiveCluster,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    let operations = check_operations(campaign, &cluster.run).await;
    // An operation may never succeed only because the model and the system disagree on another.
    let answers = check_answers(campaign, folder).await?;
    let mut unknown = campaign.unknown_operations();
    unknown.extend(notes::unused_operations(&cluster.run));
    let note = (!unknown.is_empty()).then(|| unknown.join("; "));
    report("operations", (operations?, note))?;
    report("answers", answers)?;
    if let Some(result) = try_own_check(campaign, folder)? {
        report("checker", result)?;
    }

    let nodes = campaign.nodes;
    let mut paused = not_tried();
    if campaign.info.has_command_for(FaultKind::Pause) {
        paused = check_pause(cluster, nodes).await?;
        // While the leader is paused, all clients may wait.
        if paused.1.is_some() && nodes > 2 {
            let again = check_pause(cluster, nodes - 1).await?;
            paused = if again.1.is_none() { again } else { paused };
        }
    }
    report("pause", paused)
}

fn not_tried() -> StepResult {
    ("not tried: there is no command for it".to_owned(), None)
}

/// Performs one operation at a time, on each node in turn, until one of each kind took effect.
async fn check_operations(campaign: &Campaign, run: &RunState) -> anyhow::Result<String> {
    let mut missing: BTreeSet<String> = campaign.operations().map(str::to_owned).collect();
    let mut succeeded = BTreeSet::new();
    let defined = run.entry.own.map_or(0, |own| own.operations().len());
    let mut last = String::new();
    let mut given = BTreeSet::new();
    let plain = [ObjectKind::Keys, ObjectKind::Sets, ObjectKind::Queues];
    let plain = plain.contains(&campaign.workload().object);
    let of_sizes = match campaign.sizes {
        Sizes::Small => "",
        _ => {
            ", and a long text whole. If the system stores only numbers, set `large-values = false` under [client]"
        }
    };
    let places = 0..run.plans.len();
    let mut clients: Vec<_> = places.map(|index| run.client(index)).collect();
    for count in 0..=OPERATIONS.1 {
        campaign.check_own_programs()?;
        // The user's clients need not draw every operation of their model.
        let is_enough =
            count >= OPERATIONS.0 && succeeded.len() >= defined || count == OPERATIONS.1;
        if is_enough && missing.is_empty() {
            let all = joined(&succeeded, ", ");
            return Ok(format!("{count} at one node after the other: {all}"));
        }
        let index = count % clients.len();
        // A lock must be released by the client that acquired it.
        let worker = index % usize::from(campaign.concurrency);
        let invocation = run.workload().next(worker);
        let (process, client) = &mut clients[index];
        let done = run.perform(*process, client.as_mut(), &invocation).await?;
        run.workload().observe(worker, &invocation, &done);
        collect_values(&mut given, &invocation.value);
        if run.entry.has_own_operations() && !succeeded.contains(&invocation.f) {
            missing.insert(invocation.f.clone());
        }
        match &done {
            Completion::Ok(read) => {
                if let Some(value) = find_unwritten(&given, read).filter(|_| plain) {
                    refuse!(
                        "a {} at {} returned {value}, which no client wrote: the driver must return \
                         values as it received them, a number as a number{of_sizes}",
                        invocation.f,
                        node_name(client.node())
                    );
                }
                missing.remove(&invocation.f);
                succeeded.insert(invocation.f.clone());
            }
            Completion::Refused(_) => {}
            Completion::Fail(why) | Completion::Info(why) => {
                let (f, node) = (&invocation.f, node_name(client.node()));
                last = format!("; `{f}` at {node} failed: {why}");
            }
        }
        if matches!(done, Completion::Info(_)) {
            clients[index] = run.client(index);
        }
    }
    let missing = joined(missing, ", ");
    let (_, most) = OPERATIONS;
    refuse!("no {missing} took effect among {most} operations without faults{last}")
}

/// A port without a listener. Clients could not reach it through a proxy.
async fn find_closed_port(run: &RunState) -> Option<String> {
    if run.system.is_elsewhere() {
        return None;
    }
    let address = run.plans[0].client_listen.ip();
    for port in run.system.ports() {
        if let Err(error) = TcpStream::connect((address, *port)).await {
            return Some(format!(
                "n1 does not accept connections on port {port}, which `ports` names: {error}"
            ));
        }
    }
    None
}

/// Checks the answers to a single client. If they make no sense, the driver is the likely reason,
/// but it can be the system.
async fn check_answers(campaign: &Campaign, folder: &RunFolder) -> anyhow::Result<StepResult> {
    let Judge::History(checker) = campaign.judge() else {
        return Ok(("not judged".to_owned(), None));
    };
    let (check, _) = history::check(checker, campaign, folder, |_, _| None).await?;
    if check.verdict == Conclusion::Invalid && campaign.workload().has_own_operations() {
        refuse!(
            "the model and the system disagree without any fault, and with one client at a time, so \
             look at the model and the driver first:\n  {}\n\
             The driver must return exactly what the model's method returns, and use a separate object \
             for each key. If any node may answer a read from an older copy, mark it with \
             @read(stale=True). All operations are in {}",
            check.says.unwrap_or_default(),
            folder.history().display()
        );
    }
    let note = (check.verdict == Conclusion::Invalid).then(|| {
        let shown = check.shown.unwrap_or_default();
        format!(
            "the answers to one client at a time fit no order, even without faults: either the system \
             returns stale values, or the driver changes them; `tribunal run` finds out more. {}",
            shown.lines().next().unwrap_or_default()
        )
    });
    Ok((check.about, note))
}

/// Runs the user's checker, if there is one. The history has no final reads, so only a crash of the
/// checker is a mistake.
fn try_own_check(campaign: &Campaign, folder: &RunFolder) -> anyhow::Result<Option<StepResult>> {
    let Some(programs) = campaign.workload().own else {
        return Ok(None);
    };
    let check = own_check::check_file(programs, &folder.history(), campaign.check_timeout.0)?;
    Ok(check.map(|check| {
        let why = check.says.or(check.reason);
        let note = why.map(|why| format!("without faults and without final reads, it says: {why}"));
        (
            format!("it ran, and its verdict is {}", check.verdict),
            note,
        )
    }))
}

/// A value that was read but never written.
fn find_unwritten(given: &BTreeSet<Value>, read: &Value) -> Option<Value> {
    match read {
        Value::Null => None,
        Value::List(all) => all.iter().find_map(|one| find_unwritten(given, one)),
        one => (!given.contains(one)).then(|| one.clone()),
    }
}

fn collect_values(given: &mut BTreeSet<Value>, asked: &Value) {
    match asked {
        Value::List(all) => all.iter().for_each(|one| collect_values(given, one)),
        one => drop(given.insert(one.clone())),
    }
}

/// Pauses a node. Only clients of that node should have to wait.
async fn check_pause(cluster: &LiveCluster, paused: Node) -> anyhow::Result<StepResult> {
    let (processes, run) = (cluster.processes(), &cluster.run);
    processes.pause(paused).await.map_err(to_usage)?;
    let change = some_write(run);
    let waits = async {
        let (index, began) = (usize::from(paused) - 1, Instant::now());
        (run.invoke(index, &change).await, began.elapsed())
    };
    let other = async {
        sleep(Duration::from_millis(50)).await;
        let began = Instant::now();
        // With a single node, all clients wait.
        send_probe(run, 1).await;
        began.elapsed()
    };
    let limit = run.options.timeout + Duration::from_secs(1);
    let (waited, prompt) = tokio::join!(tokio::time::timeout(limit, waits), other);
    processes.resume(paused).await.map_err(to_usage)?;
    let node = node_name(paused);
    let f = &change.f;
    let Ok((came, after)) = waited else {
        refuse!("`{f}` at {node} had no answer within {limit:?}");
    };
    let about = format!("{node} was paused: `{f}` there {}", describe(&came));
    // `fail` after some waiting means that the request was sent, and may still take effect.
    let gave_up = matches!(came, Completion::Fail(_)) && after > BLOCKED_AFTER / 4;
    let wrong = gave_up.then(|| {
        format!(
            "a driver that has sent the {f} and gives up waiting must answer `info`: {node} may still \
             carry it out, and a wrong `fail` makes a correct system look invalid"
        )
    });
    let slow = (paused > 1 && prompt > BLOCKED_AFTER).then(|| {
        format!(
            "another client waited {} meanwhile, because the driver serves one client after the other; \
             give each client a thread, or set `processes` under [client]",
            HumanTime(prompt)
        )
    });
    Ok((about, wrong.or(slow)))
}

/// Kills and restarts a node, which must serve again with its data.
async fn check_restart(cluster: &LiveCluster, node: Node) -> anyhow::Result<String> {
    let (processes, run) = (cluster.processes(), &cluster.run);
    processes.kill(node).await.map_err(to_usage)?;
    let has_driver = !run.entry.has_only_tests();
    let came = if has_driver {
        format!(
            ": a request there {}",
            describe(&send_probe(run, node).await)
        )
    } else {
        String::new()
    };
    processes.restart(node).await.map_err(to_usage)?;
    let began = Instant::now();
    let name = node_name(node);
    loop {
        let answered = match cluster.ready(node).await {
            Ok(()) if has_driver => send_probe(run, node).await,
            Ok(()) => Completion::Ok(Value::Null),
            Err(why) => Completion::Fail(why),
        };
        let again = HumanTime(began.elapsed());
        if run.entry.is_answer(&answered) {
            return Ok(format!(
                "{name} was killed{came}; it served again {again} after its restart"
            ));
        }
        let is_refusal = matches!(answered, Completion::Fail(_)) && !answered.is_timeout();
        if cluster.has_standbys && is_refusal && cluster.ready(node).await.is_ok() {
            return Ok(format!(
                "{name} was killed{came}; it was a standby {again} after its restart: a request {}",
                describe(&answered)
            ));
        }
        let limit = run.system.patience().restart;
        if began.elapsed() > limit {
            let why = format!(
                "{name} does not serve again within {limit:?} after it was killed and restarted \
                 (`restart` under [limits] gives it more time): a request {}",
                describe(&answered)
            );
            return Err(usage(cluster.with_log_tail(node, &why)));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Turns the failure of a command from the manifest into a usage error.
fn to_usage(error: ProcessError) -> anyhow::Error {
    match error {
        ProcessError::Command { .. } => usage(error.to_string()),
        other => other.into(),
    }
}

/// Lists the nodes with files that the fault `damage` could hit.
fn check_damage(cluster: &LiveCluster, files: &[String]) -> StepResult {
    let has_some = |node: &Node| {
        let data = cluster.damageable(*node);
        data.is_some_and(|data| data.found().is_ok_and(|found| !found.is_empty()))
    };
    let files = files.join(", ");
    let nodes = cluster.nodes().into_iter().filter(has_some);
    let nodes: Vec<String> = nodes.map(node_name).collect();
    let note = format!("the fault `damage` would find no files to damage in {files}");
    match nodes.is_empty() {
        false => (format!("{} has {files}", nodes.join(", ")), None),
        true => (format!("no node has {files}"), Some(note)),
    }
}

async fn try_fault(cluster: &LiveCluster, fault: FaultKind, node: Node) -> anyhow::Result<String> {
    let name = fault.name();
    for edge in [Edge::Begin, Edge::End] {
        let commands = cluster.own_fault(name, &[node], edge).await;
        if let Some(failed) = commands.iter().find(|command| !command.done.is_well) {
            refuse!("[fault.{name}]: {}", failed.done);
        }
    }
    let began = Instant::now();
    let limit = cluster.run.system.patience().restart;
    while let Err(why) = cluster.answers(node).await {
        if began.elapsed() > limit {
            refuse!(
                "[fault.{name}]: `heal` succeeded, but {} still does not answer after {limit:?}: {why}",
                node_name(node)
            );
        }
        sleep(Duration::from_millis(50)).await;
    }
    Ok(format!("{name} installed and healed"))
}

async fn check_stop(cluster: &LiveCluster) -> anyhow::Result<StepResult> {
    let began = Instant::now();
    let ends = cluster.host.stop_all(STOP_GRACE).await;
    let about = match ends.is_empty() {
        true => "nothing to stop: the nodes keep running as before".to_owned(),
        false => format!("all nodes stopped after {}", HumanTime(began.elapsed())),
    };
    let mut killed = Vec::new();
    for (node, end) in ends {
        // A manifest can choose SIGKILL, which takes no time.
        if end.map_err(to_usage)?.by_kill() && began.elapsed() >= STOP_GRACE {
            killed.push(node_name(node));
        }
    }
    let names = killed.join(", ");
    let note =
        format!("{names} did not stop on SIGTERM within {STOP_GRACE:?}, and had to be killed");
    Ok((about, (!killed.is_empty()).then_some(note)))
}

/// An operation that changes the state, if the workload has one.
fn some_write(run: &RunState) -> Invocation {
    let mut workload = run.workload();
    let mut drawn = (0..100).map(|_| workload.next(0));
    let found = drawn.find(|asked| {
        if run.entry.has_own_operations() {
            return run.entry.is_write(asked);
        }
        asked.value != Value::Null
    });
    found.unwrap_or_else(|| workload.probe())
}

/// Performs a read that is not recorded.
async fn send_probe(run: &RunState, node: Node) -> Completion {
    let probe = run.workload().probe();
    run.invoke(usize::from(node) - 1, &probe).await
}

fn describe(completion: &Completion) -> String {
    match completion {
        Completion::Ok(_) => "succeeded".to_owned(),
        Completion::Refused(why) | Completion::Fail(why) => format!("failed ({why})"),
        Completion::Info(why) => format!("had an unknown outcome ({why})"),
    }
}
