//! `tribunal adapter check`: a short run that tests the manifest of a system and its driver, but
//! not the system itself. The first step that fails becomes a usage error, which says what to
//! correct.
//!
//! Each step that succeeds is reported under its name. Steps that do not apply are left out.
//!
//! | step | tries |
//! |---|---|
//! | `start` | starting the nodes, until the cluster serves |
//! | `tests` | the user's test commands, without faults |
//! | `operations`, `answers`, `checker` | the driver, its responses, and the user's own checker |
//! | (in `services.rs`) | a pause in each service |
//! | `digest` | the command that prints the state of a replica |
//! | `maintenance` | the commands that run alongside a load, such as a compaction |
//! | (in `services.rs`) | a kill and a restart in each service |
//! | `damage` | finding the files that a fault may damage |
//! | `fault` | each fault that the manifest defines |
//! | `log-means` | the patterns that find terms and votes in the logs |
//! | `stop` | stopping the nodes |

mod answers;
mod faults;
mod operations;
mod services;
mod texts;

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};
use tribunal_adapter::{Capability, NodePlan};
use tribunal_cluster::live::LiveCluster;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::purpose::Purpose;
use tribunal_cluster::run_state::RunState;
use tribunal_cluster::start::ClusterStart;
use tribunal_cluster::{NetUse, open_adapter, prepare_machine, readiness, tested_program};
use tribunal_conduct::own_tests::OwnTests;
use tribunal_conduct::printed_states;
use tribunal_judge::notes;
use tribunal_nemesis::process::ExitEvent;
use tribunal_nemesis::schedule::Schedule;
use tribunal_nemesis::{Cluster, FaultKind, node_name};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::seed::random_u64;
use tribunal_terminal::exit::usage;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::units::{HumanTime, plural};

use self::answers::{accept_answers, judge_answers};
use self::faults::{check_damage, check_stop, try_fault};
use self::operations::{check_operations, try_own_check};
use super::block_on;

/// The interval between polls. It is short compared with the start of a node, whose time the steps
/// report.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A step that has succeeded. `about` says what it found.
#[derive(Clone, Debug, Serialize)]
pub struct AdapterStep {
    pub name: &'static str,
    pub about: String,
    /// A suggested improvement, although the step succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// The outcome of a step that has succeeded.
struct StepResult {
    about: String,
    note: Option<String>,
}

impl StepResult {
    fn without_note(about: impl Into<String>) -> StepResult {
        StepResult {
            about: about.into(),
            note: None,
        }
    }

    fn add_note(&mut self, note: Option<String>) {
        let notes = self.note.take().into_iter().chain(note);
        self.note = notes.reduce(|first, second| format!("{first}; {second}"));
    }

    fn not_tried() -> StepResult {
        StepResult::without_note("not tried: there is no command for it")
    }
}

/// A callback that receives the name of a step and its result.
type OnStep<'a> = dyn FnMut(&'static str, StepResult) -> anyhow::Result<()> + Send + 'a;

/// Runs all steps, and passes each one to `on_step` when it has succeeded.
pub fn run(
    plan: Plan,
    mut on_step: impl FnMut(AdapterStep) -> anyhow::Result<()> + Send,
) -> anyhow::Result<()> {
    let plan = prepare_machine(plan, NetUse::Run)?;
    let out = std::env::temp_dir().join(format!("tribunal-adapter-{:016x}", random_u64()));
    let folder = RunFolder::create(&out, &plan)?;

    let mut report = |name, StepResult { about, note }| on_step(AdapterStep { name, about, note });
    let tried = block_on(run_steps(&plan, &folder, &mut report)).flatten();

    // Keep the folder only if an error refers to it.
    let path = out.to_string_lossy();
    let refers = |error: &anyhow::Error| format!("{error:#}").contains(&*path);
    if !tried.as_ref().is_err_and(refers) {
        let _ = std::fs::remove_dir_all(&out);
    }
    tried
}

async fn run_steps(plan: &Plan, folder: &RunFolder, report: &mut OnStep<'_>) -> anyhow::Result<()> {
    let (at_first_signal, at_second_signal) = ("stopping the nodes", "");
    let mut interrupt = Interrupt::listen(at_first_signal, at_second_signal)?;
    let system = open_adapter(plan)?;
    let tests = plan.find_tests()?;

    let began = Instant::now();
    let start = ClusterStart {
        plan,
        schedule: &Schedule::default(),
        purpose: Purpose::Run,
        folder,
        progress: &Arc::new(RunProgress::new(began.into_std(), None)),
    };
    let mut running = start.run(system, &mut interrupt).await?;
    tokio::select! {
        service = readiness::await_service(&mut running) => service?.into_result().map_err(usage)?,
        () = interrupt.wait() => refuse!("interrupted before the cluster served"),
    };

    let cluster = &Arc::clone(&running.live);
    services::report_starts(plan, &cluster.run, report).await?;
    report("start", describe_start(plan, &cluster.run, began).await)?;

    // Try the user's test commands from the manifest, if there are any.
    if let Some(tests) = tests {
        let tests = OwnTests::new(tests, plan, &cluster.run)?;
        tokio::select! {
            tried = cluster.unless_exposed(tests.try_on(&mut running)) => tried?,
            () = interrupt.wait() => refuse!("interrupted before the tests were done"),
        }
        let about = "those that are repeated under faults pass without them";
        report("tests", StepResult::without_note(about))?;
    }

    // No node may exit by itself during these steps. If a step fails and a node has exited, report
    // the exit, which explains the failure better than the step's own error.
    let unexpected_exit = tokio::select! {
        done = cluster.unless_exposed(check_running_cluster(plan, folder, cluster, report)) => match (done, running.exits.try_recv()) {
            (Err(_), Ok(event)) => Some(event),
            (done, _) => done.map(|()| None)?,
        },
        Some(event) = running.exits.recv() => Some(event),
        () = interrupt.wait() => refuse!("interrupted before all steps were done"),
    };
    if let Some(ExitEvent { node, exit, .. }) = unexpected_exit {
        let mut why = format!("{} {exit}", node_name(node));
        if plan.system.info.is_composed() {
            why += "; if it may end while another service is away, give it `restarts`";
        }
        return Err(usage(cluster.with_log_tail(node, &why)));
    }

    report("stop", check_stop(cluster).await?)?;
    // *Troubles* are problems on the harness's side: a driver that has exited, or a `leader` probe
    // that has never passed.
    let troubles = cluster.run.system.troubles();
    if !troubles.is_empty() {
        return Err(usage(troubles.join("; ")));
    }
    Ok(())
}

async fn describe_start(plan: &Plan, run: &RunState, began: Instant) -> StepResult {
    let nodes = plural(plan.system.nodes, "node");
    let served = HumanTime(began.elapsed());
    // If only the user's test commands use the system, no client has performed an operation.
    let done = if run.entry.has_only_tests() {
        ""
    } else {
        ", and a first operation done,"
    };

    let about = format!("{nodes} ready{done} after {served}");
    // If the manifest has `[service.NAME]` tables, `report_starts` has already named the program of
    // each service.
    if plan.system.info.stack().is_some() {
        return StepResult::without_note(about);
    }

    let tested = tested_program::find(&plan.system.info, &*run.system, &run.plans[0]).await;
    StepResult {
        about: format!("{about}; program: {tested}"),
        note: find_closed_port(run, &run.plans[0]).await,
    }
}

/// Runs all steps between the start and the stop. They try the driver, the `digest` and maintenance
/// commands, the faults, and the patterns for the logs.
async fn check_running_cluster(
    plan: &Plan,
    folder: &RunFolder,
    cluster: &LiveCluster,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    let nodes = plan.system.nodes;
    if !cluster.run.entry.has_only_tests() {
        check_driver(plan, folder, cluster, report).await?;
    }

    if printed_states::has_replicas(&cluster.run) {
        report("digest", check_digest(plan, &cluster.run).await?)?;
    }

    // These are the manifest's `[maintenance]` commands, such as a compaction.
    let maintenance = &cluster.maintenance;
    if !maintenance.names().is_empty() {
        maintenance.try_all().await?;
        let about = format!("each command succeeds: {}", maintenance.names().join(", "));
        report("maintenance", StepResult::without_note(about))?;
    }

    services::check_each(plan, cluster, FaultKind::Kill, report).await?;

    let files = cluster.run.system.damageable();
    if !files.is_empty() {
        report("damage", check_damage(cluster, &files))?;
    }
    for fault in plan.system.info.own_faults() {
        // Without a service that defines the fault, any node will do. Take the last.
        let node = services::find_node_with(plan, fault).unwrap_or(nodes);
        let about = try_fault(cluster, fault, node).await?;
        report("fault", StepResult::without_note(about))?;
    }

    await_leader(cluster).await;
    // A pattern of `log-means` that has matched no log line yet gets only a note.
    let unmatched = cluster.run.outputs.unmatched_patterns();
    if !unmatched.is_empty() {
        let note = format!(
            "compare them with the nodes' logs: `{}`",
            unmatched.join("`, `")
        );
        report(
            "log-means",
            StepResult {
                about: "some patterns have not matched yet".to_owned(),
                note: Some(note),
            },
        )?;
    }
    Ok(())
}

/// Checks only that the `digest` command works. States that differ may be the system's mistake,
/// which a run reports.
async fn check_digest(plan: &Plan, run: &RunState) -> anyhow::Result<StepResult> {
    if let Err(failure) = printed_states::try_commands(run, plan.load.settle).await {
        refuse!(
            "{failure}; it kept failing for {}, so a run could not compare the replicas. Correct \
             `digest` in the manifest, or raise `settle` under [limits]",
            HumanTime(plan.load.settle)
        );
    }
    Ok(StepResult::without_note(
        "the command succeeds for each replica",
    ))
}

/// Waits for a leader, if the system has one. A timeout is no error here. If the `leader` probe has
/// never passed, `run_steps` reports that at the end, among the system's `troubles`.
async fn await_leader(cluster: &LiveCluster) {
    let system = &cluster.run.system;
    let deadline = Instant::now() + system.patience().start;
    while system.capabilities().contains(&Capability::Leader)
        && cluster.leader().await.is_none()
        && Instant::now() < deadline
    {
        sleep(POLL_INTERVAL).await;
    }
}

/// Performs operations without faults, and while a node is paused.
async fn check_driver(
    plan: &Plan,
    folder: &RunFolder,
    cluster: &LiveCluster,
    report: &mut OnStep<'_>,
) -> anyhow::Result<()> {
    // Check the responses before reporting a failed operation, since wrong responses may be its
    // cause.
    let operations = check_operations(plan, &cluster.run).await;
    let answers = judge_answers(plan, folder).await?;

    let mut operations = operations?;
    operations.add_note(note_unknown_operations(plan, &cluster.run));
    report("operations", operations)?;
    report("answers", accept_answers(answers, &folder.history())?)?;
    if let Some(result) = try_own_check(plan, folder)? {
        report("checker", result)?;
    }

    services::check_each(plan, cluster, FaultKind::Pause, report).await
}

/// Returns a note on operations that a run would never perform: those of the manifest that no
/// workload uses, and those of the user's model that no client has generated.
fn note_unknown_operations(plan: &Plan, run: &RunState) -> Option<String> {
    let mut unknown = plan.system.unknown_operations();
    unknown.extend(notes::unused_operations(plan.load.workload, &run.meter()));
    if unknown.is_empty() {
        return None;
    }
    Some(unknown.join("; "))
}

/// Returns a note on a node's port that has no listener. Clients could not reach that port through
/// a proxy.
async fn find_closed_port(run: &RunState, node_plan: &NodePlan) -> Option<String> {
    // The ports of other hosts are not tried.
    if run.system.is_elsewhere() {
        return None;
    }
    let address = node_plan.client_listen.ip();
    for port in run.system.ports_of(node_plan.node) {
        if let Err(error) = TcpStream::connect((address, *port)).await {
            return Some(format!(
                "{} does not accept connections on port {port}, which `ports` names: {error}",
                node_name(node_plan.node)
            ));
        }
    }
    None
}
