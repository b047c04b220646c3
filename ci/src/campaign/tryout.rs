//! `tribunal adapter check`: a short run that tests the description of a system and its driver, but
//! not the system. The first failing step is a usage error that says where to correct it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, Hasher, RandomState};
use std::path::Path;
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

use super::Campaign;
use super::cluster::Stage;
use super::complete;
use super::conduct::{Running, STOP_GRACE};
use super::folder::Folder;
use super::history;
use super::net;
use super::options::Options;
use super::progress::Progress;
use super::shared::Trial;
use crate::exit::{Conclusion, usage};
use crate::interrupt::Interrupt;
use crate::output::{self, Format, joined};
use crate::program;
use crate::systems;
use crate::units::Human;
use crate::workload::{Asks, Judge};

/// The minimum number of operations, and the maximum to try until one of each kind took effect.
const OPERATIONS: (usize, usize) = (60, 400);

/// A client that waits longer than this was blocked by another client's request to a paused node.
const PROMPT: Duration = Duration::from_millis(800);

#[derive(Clone, Debug, Serialize)]
pub struct Step {
    pub name: &'static str,
    pub about: String,
    /// Suggests an improvement if nothing is wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

#[derive(Serialize)]
struct Tried {
    system: String,
    steps: Vec<Step>,
}

/// The result of a step, and a note.
type Found = (String, Option<String>);

/// Receives the name of a step, and what it found.
type Tell<'a> = dyn FnMut(&'static str, Found) -> anyhow::Result<()> + Send + 'a;

pub fn run(options: Options, format: Format) -> anyhow::Result<Conclusion> {
    let began = std::time::Instant::now();
    let mut campaign = Campaign::resolve(&options)?;
    net::enter(&mut campaign, false)?;
    let random = RandomState::new().build_hasher().finish();
    let out = std::env::temp_dir().join(format!("tribunal-adapter-{random:016x}"));
    let folder = Folder::create(&out, &campaign)?;
    let mut steps = Vec::new();
    let mut tell = |name, (about, note): Found| {
        if format == Format::Human {
            output::line(&format!("ok  {name:11} {about}"))?;
            if let Some(note) = &note {
                output::line(&format!("    note: {note}"))?;
            }
        }
        steps.push(Step { name, about, note });
        Ok(())
    };
    let tried = complete(try_out(&campaign, &folder, &mut tell)).flatten();
    // Keep the folder only if an error refers to it.
    let place = out.to_string_lossy();
    let refers = |error: &anyhow::Error| format!("{error:#}").contains(&*place);
    if !tried.as_ref().is_err_and(refers) {
        let _ = std::fs::remove_dir_all(&out);
    }
    tried?;
    let system = campaign.known.name.clone();
    let file = output::shell_path(Path::new(&campaign.system));
    let next = format!("\nnext: {} run {file}", program::name());
    output::done("adapter", began, Tried { system, steps }, format, || next)
}

async fn try_out(campaign: &Campaign, folder: &Folder, tell: &mut Tell<'_>) -> anyhow::Result<()> {
    let mut interrupt = Interrupt::listen("stopping the nodes", "")?;
    let system = systems::start(&campaign.known, None, campaign.tuning())?;
    let began = Instant::now();
    let no_faults = Schedule::default();
    let progress = Arc::new(Progress::new(began.into_std(), None));
    let mut running = Running::start(system, campaign, &no_faults, folder, &progress).await?;
    let serves = tokio::select! {
        serves = running.until_it_serves() => serves?,
        () = interrupt.asked() => refuse!("interrupted before the cluster served"),
    };
    if !serves {
        return Err(usage(running.record.never_served.unwrap_or_default()));
    }
    let stage = &running.stage;
    let (nodes, served) = (campaign.nodes, Human(began.elapsed()));
    let about = format!("{nodes} nodes ready, and a first operation done, after {served}");
    tell("start", (about, silent_ports(&stage.trial).await))?;
    let ended = tokio::select! {
        done = strike(campaign, folder, stage, tell) => match (done, running.exits.try_recv()) {
            (Err(_), Ok(event)) => Some(event),
            (done, _) => done.map(|()| None)?,
        },
        Some(event) = running.exits.recv() => Some(event),
        () = interrupt.asked() => refuse!("interrupted before all steps were done"),
    };
    if let Some(ExitEvent { node, exit, .. }) = ended {
        let why = format!("{} {exit}", node_name(node));
        return Err(usage(stage.with_last_words(node, &why)));
    }
    tell("stop", stop(stage).await?)?;
    let troubles = stage.trial.system.troubles();
    match troubles.is_empty() {
        true => Ok(()),
        false => Err(usage(troubles.join("; "))),
    }
}

/// Performs operations, and applies the faults of a campaign.
async fn strike(
    campaign: &Campaign,
    folder: &Folder,
    stage: &Stage,
    tell: &mut Tell<'_>,
) -> anyhow::Result<()> {
    let nodes = campaign.nodes;
    let about = operations(campaign, &stage.trial).await?;
    let unknown = campaign.unknown_operations();
    let note = (!unknown.is_empty()).then(|| unknown.join("; "));
    tell("operations", (about, note))?;
    tell("answers", answers(campaign, folder).await?)?;
    let can = |fault| campaign.known.has_command_for(fault);
    let not_tried = || ("not tried: there is no command for it".to_owned(), None);
    let mut paused = not_tried();
    if can(FaultKind::Pause) {
        paused = pause(stage, nodes).await?;
        // While the leader is paused, all clients may wait.
        if paused.1.is_some() && nodes > 2 {
            let again = pause(stage, nodes - 1).await?;
            paused = if again.1.is_none() { again } else { paused };
        }
    }
    tell("pause", paused)?;
    let killed = match can(FaultKind::Kill) {
        true => (restart(stage, nodes).await?, None),
        false => not_tried(),
    };
    tell("kill", killed)?;
    let files = stage.trial.system.damageable();
    if !files.is_empty() {
        tell("damage", damageable(stage, &files))?;
    }
    for fault in campaign.known.own_faults() {
        tell("fault", (own_fault(stage, fault, nodes).await?, None))?;
    }
    let system = &stage.trial.system;
    let deadline = Instant::now() + system.patience().start;
    // If none leads in time, the problems of the system say why.
    while system.capabilities().contains(&Capability::Leader)
        && stage.leader().await.is_none()
        && Instant::now() < deadline
    {
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Performs one operation at a time, on each node in turn, until one of each kind took effect.
async fn operations(campaign: &Campaign, trial: &Trial) -> anyhow::Result<String> {
    let mut missing: BTreeSet<&str> = campaign.operations().collect();
    let all = joined(&missing, ", ");
    let mut last = None;
    let mut given = BTreeSet::new();
    let asks = campaign.workload().asks;
    let plain = matches!(asks, Asks::Keys | Asks::Sets | Asks::Queues);
    let places = 0..trial.plans.len();
    let mut clients: Vec<_> = places.map(|place| trial.client(place)).collect();
    for count in 0..OPERATIONS.1 {
        if count >= OPERATIONS.0 && missing.is_empty() {
            return Ok(format!("{count} at one node after the other: {all}"));
        }
        let place = count % clients.len();
        // A lock must be released by the client that acquired it.
        let worker = place % usize::from(campaign.concurrency);
        let invocation = trial.workload().next(worker);
        let (process, client) = &mut clients[place];
        let done = trial.perform(*process, client.as_mut(), &invocation);
        let done = done.await?;
        trial.workload().observe(worker, &invocation, &done);
        collect(&mut given, &invocation.value);
        match &done {
            Completion::Ok(read) => {
                if let Some(stranger) = stranger(&given, read).filter(|_| plain) {
                    refuse!(
                        "a {} at {} returned {stranger}, which no client wrote: the driver must return \
                         values as it received them, a number as a number",
                        invocation.f,
                        node_name(client.node())
                    );
                }
                missing.remove(&*invocation.f);
            }
            Completion::Refused(_) => {}
            Completion::Fail(why) | Completion::Info(why) => {
                last = Some((invocation.f.clone(), node_name(client.node()), why.clone()));
            }
        }
        if matches!(done, Completion::Info(_)) {
            clients[place] = trial.client(place);
        }
    }
    let missing = joined(missing, ", ");
    let last = last.map_or_else(String::new, |(f, node, why)| {
        format!("; `{f}` at {node} failed: {why}")
    });
    let (_, most) = OPERATIONS;
    refuse!("no {missing} took effect among {most} operations without faults{last}")
}

/// A port without a listener. Clients could not reach it through a proxy.
async fn silent_ports(trial: &Trial) -> Option<String> {
    if trial.system.is_elsewhere() {
        return None;
    }
    let address = trial.plans[0].client_listen.ip();
    for port in trial.system.ports() {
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
async fn answers(campaign: &Campaign, folder: &Folder) -> anyhow::Result<Found> {
    let Judge::History(oracle) = campaign.judge() else {
        return Ok(("not judged".to_owned(), None));
    };
    let check = history::check(oracle, campaign, folder, |_, _| None).await?;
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

/// A value that was read but never written.
fn stranger(given: &BTreeSet<Value>, read: &Value) -> Option<Value> {
    match read {
        Value::Null => None,
        Value::List(all) => all.iter().find_map(|one| stranger(given, one)),
        one => (!given.contains(one)).then(|| one.clone()),
    }
}

fn collect(given: &mut BTreeSet<Value>, asked: &Value) {
    match asked {
        Value::List(all) => all.iter().for_each(|one| collect(given, one)),
        one => drop(given.insert(one.clone())),
    }
}

/// Pauses a node. Only clients of that node should have to wait.
async fn pause(stage: &Stage, paused: Node) -> anyhow::Result<Found> {
    let (processes, trial) = (stage.processes(), &stage.trial);
    processes.pause(paused).await.map_err(mendable)?;
    let change = change(trial);
    let waits = async {
        let (_, mut client) = trial.client(usize::from(paused) - 1);
        let began = Instant::now();
        (client.invoke(&change).await, began.elapsed())
    };
    let other = async {
        sleep(Duration::from_millis(50)).await;
        let began = Instant::now();
        // With a single node, all clients wait.
        ask(trial, 1).await;
        began.elapsed()
    };
    let limit = trial.options.timeout + Duration::from_secs(1);
    let (waited, prompt) = tokio::join!(tokio::time::timeout(limit, waits), other);
    processes.resume(paused).await.map_err(mendable)?;
    let node = node_name(paused);
    let f = &change.f;
    let Ok((came, after)) = waited else {
        refuse!("`{f}` at {node} had no answer within {limit:?}");
    };
    let about = format!("{node} was paused: `{f}` there {}", in_words(&came));
    // `fail` after some waiting means that the request was sent, and may still take effect.
    let gave_up = matches!(came, Completion::Fail(_)) && after > PROMPT / 4;
    let wrong = gave_up.then(|| {
        format!(
            "a driver that has sent the {f} and gives up waiting must answer `info`: {node} may still \
             carry it out, and a wrong `fail` makes a correct system look invalid"
        )
    });
    let slow = (paused > 1 && prompt > PROMPT).then(|| {
        format!(
            "another client waited {} meanwhile, because the driver serves one client after the other; \
             give each client a thread, or set `processes` under [client]",
            Human(prompt)
        )
    });
    let note = wrong.or(slow);
    Ok((about, note))
}

/// Kills and restarts a node, which must serve again with its data.
async fn restart(stage: &Stage, node: Node) -> anyhow::Result<String> {
    let trial = &stage.trial;
    stage.processes().kill(node).await.map_err(mendable)?;
    let came = in_words(&ask(trial, node).await);
    stage.processes().restart(node).await.map_err(mendable)?;
    let began = Instant::now();
    let name = node_name(node);
    loop {
        let answered = match stage.ready(node).await {
            Ok(()) => ask(trial, node).await,
            Err(why) => Completion::Fail(why),
        };
        if trial.entry.is_answer(&answered) {
            let again = Human(began.elapsed());
            return Ok(format!(
                "{name} was killed: a request there {came}; it served again {again} after its restart"
            ));
        }
        let limit = trial.system.patience().restart;
        if began.elapsed() > limit {
            let why = format!(
                "{name} does not serve again within {limit:?} after it was killed and restarted \
                 (`restart` under [limits] gives it more time): a request {}",
                in_words(&answered)
            );
            return Err(usage(stage.with_last_words(node, &why)));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Turns the failure of a command from the manifest into a usage error.
fn mendable(error: ProcessError) -> anyhow::Error {
    match error {
        ProcessError::Command { .. } => usage(error.to_string()),
        other => other.into(),
    }
}

/// Lists the nodes with files that the fault `damage` could hit.
fn damageable(stage: &Stage, files: &[String]) -> Found {
    let has_some = |node: &Node| {
        let data = stage.damageable(*node);
        data.is_some_and(|data| data.found().is_ok_and(|found| !found.is_empty()))
    };
    let files = files.join(", ");
    let nodes = stage.nodes().into_iter().filter(has_some);
    let nodes: Vec<String> = nodes.map(node_name).collect();
    match nodes.is_empty() {
        false => (format!("{} has {files}", nodes.join(", ")), None),
        true => {
            let note = format!("the fault `damage` would find no files to damage in {files}");
            (format!("no node has {files}"), Some(note))
        }
    }
}

async fn own_fault(stage: &Stage, fault: FaultKind, node: Node) -> anyhow::Result<String> {
    let name = fault.name();
    for edge in [Edge::Begin, Edge::End] {
        let commands = stage.own_fault(name, &[node], edge).await;
        if let Some(failed) = commands.iter().find(|command| !command.done.is_well) {
            refuse!("[fault.{name}]: {}", failed.done);
        }
    }
    let began = Instant::now();
    let limit = stage.trial.system.patience().restart;
    while let Err(why) = stage.answers(node).await {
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

async fn stop(stage: &Stage) -> anyhow::Result<Found> {
    let began = Instant::now();
    let ends = stage.host.stop_all(STOP_GRACE).await;
    let about = match ends.is_empty() {
        true => "nothing to stop: the nodes keep running as before".to_owned(),
        false => format!("all nodes stopped after {}", Human(began.elapsed())),
    };
    let mut killed = Vec::new();
    for (node, end) in ends {
        if end.map_err(mendable)?.by_kill() {
            killed.push(node_name(node));
        }
    }
    let note = (!killed.is_empty()).then(|| {
        format!(
            "{} did not stop on SIGTERM within {STOP_GRACE:?}, and had to be killed",
            killed.join(", ")
        )
    });
    Ok((about, note))
}

/// An operation that changes the state, if the workload has one.
fn change(trial: &Trial) -> Invocation {
    let mut workload = trial.workload();
    let mut drawn = (0..100).map(|_| workload.next(0));
    let found = drawn.find(|asked| asked.value != Value::Null);
    found.unwrap_or_else(|| workload.probe())
}

/// Performs a read that is not recorded.
async fn ask(trial: &Trial, node: Node) -> Completion {
    let probe = trial.workload().probe();
    let (_, mut client) = trial.client(usize::from(node) - 1);
    client.invoke(&probe).await
}

fn in_words(completion: &Completion) -> String {
    match completion {
        Completion::Ok(_) => "succeeded".to_owned(),
        Completion::Refused(why) | Completion::Fail(why) => format!("failed ({why})"),
        Completion::Info(why) => format!("had an unknown outcome ({why})"),
    }
}
