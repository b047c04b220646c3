//! Prepares `tribunal crashes`, and the replay of one of its findings: makes a plan without faults,
//! refuses what cannot be tested, and starts the first cluster. The command then records a workload
//! on that cluster, and restarts it on many *disks*, the files that simulated crashes leave.
//!
//! The cluster is as small as possible, usually one node. With replicas, a node that has lost a
//! write would get it back from the others, which would hide the loss.
//!
//! A caller takes these steps:
//!
//! 1. `resolve` makes the plan, and refuses what cannot be tested.
//! 2. `prepare_machine` moves the program into a private network.
//! 3. `CrashSetup::with_cluster` starts the cluster, and hands it to the caller's work.
//!
//! Step 3 also enters a *private machine*: Linux namespaces that give a thread its own mounts and
//! boot id. The nodes then see a new boot id after a simulated power failure, and several disks can
//! be tried at the same time.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tribunal_adapter::template::Template;
use tribunal_catalog::SystemInfo;
use tribunal_checker::checkers::Checker;
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::{fd_limit, tested_program};
use tribunal_judge::time_limit::CheckerDeadline;
use tribunal_nemesis::FaultScope;
use tribunal_nemesis::disk::crash::{DiskModel, PrivateMachine};
use tribunal_plan::fault_flags::FaultsArg;
use tribunal_plan::folder::RunFolder;
use tribunal_plan::node_counts::NodesArg;
use tribunal_plan::{Plan, UserOptions};
use tribunal_terminal::exit::{first_lines, usage};
use tribunal_terminal::interrupt::{Interrupt, OutOfTime, new_runtime};
use tribunal_terminal::output::joined;
use tribunal_terminal::units::plural;
use tribunal_workload::{Judge, ObjectKind, WorkloadInfo};

use super::report::CrashReport;
use super::trial::TrialCluster;
use super::untried::Untried;
use crate::THREADS;

/// The inputs for the start of the first cluster.
pub struct CrashSetup {
    pub plan: Plan,
    /// The plan with all nodes of the manifest. It is used if the smaller cluster of `plan` does
    /// not serve.
    pub whole_cluster: Option<Plan>,
    pub folder: RunFolder,
    /// The rules for which unsynced changes a crash can lose.
    pub model: DiskModel,
    /// The result of asking for the right to create private machines. The caller has asked already,
    /// because a process can do so only before it has threads.
    pub rights: io::Result<()>,
    /// Set if the command has `--for`.
    pub time_budget: Option<TimeBudget>,
}

/// The time of `--for`, and the work that must fit into it.
#[derive(Clone, Copy)]
pub struct TimeBudget {
    /// The start of the command.
    pub began: Instant,
    pub limit: Duration,
    /// The number of writes that will be recorded.
    pub writes: u32,
}

impl TimeBudget {
    /// Returns the work that is left undone, and the time that it would need, if `--for` runs out
    /// before the nodes serve for the first time.
    fn untried_in_first_start(self) -> Untried {
        let spent = self.began.elapsed();
        // All time so far went into the first start. The time of the writes is not known yet.
        let (first_start, time_of_writes) = (spent, Duration::ZERO);
        Untried::before_search(spent, first_start, time_of_writes, self.writes)
    }
}

impl CrashSetup {
    /// Starts the cluster, lets `work` fill in the report, and stops the cluster. `on_interrupt` is
    /// the message for Ctrl-C, which says what the command does next.
    pub fn with_cluster(
        self,
        on_interrupt: &'static str,
        work: impl FnOnce(&Runtime, &mut TrialCluster, CrashReport) -> anyhow::Result<CrashReport>,
    ) -> anyhow::Result<CrashReport> {
        let shown = self.folder.shown().to_owned();
        let result = self.start_and_work(on_interrupt, work);

        // A full disk causes all kinds of errors and crashes, so look for that cause first.
        if result.is_err()
            && let Ok(folder) = RunFolder::open(&shown)
        {
            folder.check_space()?;
        }
        result.map_err(|error| blame_full_disk(error, &shown))
    }

    fn start_and_work(
        self,
        on_interrupt: &'static str,
        work: impl FnOnce(&Runtime, &mut TrialCluster, CrashReport) -> anyhow::Result<CrashReport>,
    ) -> anyhow::Result<CrashReport> {
        let (plan, folder) = (self.plan, self.folder);
        let progress = RunProgress::new(Instant::now(), None);
        print_first_line(&plan, &folder, &progress);
        let mut report = CrashReport::new(&plan, &folder, self.model);

        // The threads of the runtime inherit the private machine, so enter it before creating them.
        let machine = enter_machine(self.rights, &folder, &mut report);
        if let Some(machine) = &machine {
            // Each killed node may leave segments of shared memory behind. In a private machine,
            // they vanish with it. If this fails, they stay on the host, which does not affect the
            // result.
            let _ = machine.isolate_shared_memory(folder.absolute());
        }
        add_plan_notes(&plan, &mut report);

        let runtime = new_runtime(THREADS)?;
        let _context = runtime.enter();
        let on_second_interrupt = "";
        let mut interrupt = Interrupt::listen(on_interrupt, on_second_interrupt)?;
        if let Some(budget) = self.time_budget {
            interrupt = interrupt.with_time_limit(budget.began, budget.limit);
        }
        let _deadline = CheckerDeadline::start(&interrupt);

        let started = runtime.block_on(async {
            let start = TrialCluster::start(plan, folder, self.model, machine, interrupt, progress);
            await_service(start.await?, self.whole_cluster, &mut report).await
        });
        let mut cluster = match (started, self.time_budget) {
            (Err(error), Some(budget)) if error.is::<OutOfTime>() => {
                report.set_untried(budget.untried_in_first_start());
                return Ok(report);
            }
            (started, _) => started?,
        };

        let run = &cluster.running.live.run;
        let program = tested_program::find(&cluster.plan.system.info, &*run.system, &run.plans[0]);
        report.program = Some(runtime.block_on(program));

        let report = work(&runtime, &mut cluster, report);
        runtime.block_on(cluster.stop());
        cluster.running.live.check_exposure().and(report)
    }
}

/// Turns an error from a full disk into the user's. The space may be free again, because the extra
/// clusters have removed their folders.
fn blame_full_disk(error: anyhow::Error, folder: &Path) -> anyhow::Error {
    let mut causes = error
        .chain()
        .filter_map(|it| it.downcast_ref::<io::Error>());
    if !causes.any(|it| matches!(it.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)) {
        return error;
    }
    usage(format!(
        "{error:#}: the disk of {} is full. Free some space, or choose another folder with --out",
        folder.display()
    ))
}

/// Waits until the cluster serves, and falls back on `whole_cluster` if it does not. Many Raft
/// implementations count votes only when one arrives, and so never elect a single node. No manifest
/// shows that.
async fn await_service(
    mut cluster: TrialCluster,
    whole_cluster: Option<Plan>,
    report: &mut CrashReport,
) -> anyhow::Result<TrialCluster> {
    let Err(error) = cluster.await_service().await else {
        return Ok(cluster);
    };
    cluster.running.live.check_exposure()?;
    let plan = match whole_cluster {
        Some(plan) if !cluster.interrupt.is_set() => plan,
        _ => return Err(error),
    };

    let (fewer, all) = (plural(cluster.plan.system.nodes, "node"), plan.system.nodes);
    let note = format!(
        "a cluster of {fewer} did not serve, so this one has {all}; --nodes {all} saves that wait"
    );
    cluster.running.live.run.progress.print_line(&note);

    let notes = std::mem::take(&mut report.notes);
    *report = CrashReport::new(&plan, &cluster.folder, cluster.model);
    report.notes = notes;
    report.notes.push(format!(
        "{note}. Replicas can hide what one disk loses. The first start failed with: {}",
        first_lines(&error.to_string(), 1)
    ));

    fd_limit::raise(&plan.system, &plan.load)?;
    let mut cluster = cluster.replace(plan).await?;
    cluster.await_service().await?;
    Ok(cluster)
}

fn print_first_line(plan: &Plan, folder: &RunFolder, progress: &RunProgress) {
    let (name, seed, shown) = (&plan.system.info.name, plan.seed, folder.shown().display());
    let line = format!("{name} with seed {seed} in {shown}");
    progress.print_line(&line);
}

/// Moves this thread to a private machine. If that fails, a note says what the command cannot do. A
/// real power failure changes the boot id, and some stores check their files only then.
fn enter_machine(
    rights: io::Result<()>,
    folder: &RunFolder,
    report: &mut CrashReport,
) -> Option<PrivateMachine> {
    let machine = rights.and_then(|()| PrivateMachine::enter(folder.absolute()));
    if let Err(why) = &machine {
        report.notes.push(format!(
            "this host allows no namespaces ({why}), so the boot id stays the same, and \
             disks are tried one at a time"
        ));
    }
    machine.ok()
}

/// Notes the parts of a system's description that work differently here than in `run`.
fn add_plan_notes(plan: &Plan, report: &mut CrashReport) {
    let info = &plan.system.info;
    if plan.load.has_tests
        || info
            .programs()
            .any(|it| !it.log_never.is_empty() || !it.log_means.0.is_empty())
    {
        let note =
            "[test], `log-never` and `log-means` apply to `run` and `soak`, and were left out here";
        report.notes.push(note.to_owned());
    }

    if plan.load.maintenance && !info.is_built_in() {
        let names = info.services().flat_map(|it| it.maintenance.keys());
        let names = joined(names.map(|it| format!("`{}`", it.0)), ", then ");
        let note = format!("maintenance ran between the writes: {names}");
        report.notes.push(note);
    }
}

/// Resolves a plan without faults, and with as few nodes as the system allows. If the manifest has
/// more nodes, also returns a plan with all of them.
pub fn resolve(options: UserOptions) -> anyhow::Result<(Plan, Option<Plan>)> {
    // Recording needs the same support from the host as disk faults do. That does not depend on the
    // nodes' programs, so none are listed.
    if let Some(why) = FaultScope::Disks.lacking(&[]) {
        refuse!("the calls of a node cannot be recorded here: {why}");
    }

    let with_nodes = |nodes: Option<u8>| {
        Plan::resolve(&UserOptions {
            faults: Some(FaultsArg::NONE),
            schedule: None,
            nodes: options.nodes.clone().or(nodes.map(NodesArg::Count)),
            ..options.clone()
        })
    };
    // Some systems refuse certain sizes. Try up to five nodes, the default of a built-in system.
    // `--nodes` overrides all this.
    let smallest = (1..=5).find_map(|nodes| with_nodes(Some(nodes)).ok());
    let plan = match smallest {
        Some(plan) if !needs_all_nodes(&plan.system.info) => plan,
        _ => with_nodes(None)?,
    };

    // From here on, all messages of this process use the system's names for its nodes.
    plan.system.declare_names();
    check_support(&plan)?;

    let mut whole_cluster = None;
    let info = &plan.system.info;
    if options.nodes.is_none() && !info.is_built_in() && plan.system.nodes < info.nodes {
        whole_cluster = Some(Plan {
            seed: plan.seed,
            ..with_nodes(None)?
        });
    }
    Ok((plan, whole_cluster))
}

/// Returns whether a manifest shows that its nodes depend on others: it has services or fixed
/// ports, or it gives them an address such as `{n2}`.
fn needs_all_nodes(info: &SystemInfo) -> bool {
    let texts = info.programs().flat_map(|program| {
        let words = program.command.0.iter();
        words
            .chain(program.environment.values())
            .chain(program.files.values())
    });
    let names_peer = texts
        .filter_map(Template::highest_node)
        .any(|node| node > 1);
    info.stack().is_some() || info.has_localhost_ports() || names_peer
}

/// Refuses a plan whose crashes cannot be recorded or checked.
pub fn check_support(plan: &Plan) -> anyhow::Result<()> {
    let (name, workload) = (&plan.system.info.name, plan.load.workload.name);
    if plan.system.info.is_remote() {
        refuse!("the nodes of {name} run elsewhere; their calls can only be recorded on this host");
    }
    if plan.load.workload.has_only_tests() {
        refuse!(
            "`crashes` must know which writes {name} has acknowledged, so it needs a [client]; tests \
             meet power failures with `run --faults power-loss`"
        );
    }
    if plan.checks.allows_stale_reads() {
        refuse!(
            "the `spec` of {name} allows stale reads, so a read after a restart cannot show what a crash \
             lost; try `run --faults power-loss`"
        );
    }
    if !can_show_loss(plan.load.workload) {
        refuse!(
            "the workload `{workload}` cannot show what a crash lost; choose another --workload"
        );
    }
    Ok(())
}

/// Returns whether the responses after a restart would reveal the loss of an acknowledged
/// operation.
fn can_show_loss(workload: &WorkloadInfo) -> bool {
    match workload.judge {
        // The nodes need not store anything.
        Judge::Detection | Judge::Tests | Judge::Properties | Judge::History(Checker::Echo) => {
            false
        }
        // A read may be stale.
        Judge::History(
            Checker::Converging(_)
            | Checker::LocalReads
            | Checker::Weaker { .. }
            | Checker::Watches,
        ) => false,
        // Each restart would have to wait for the timeouts after which jobs are delivered again.
        Judge::History(Checker::Jobs(_)) => false,
        // A crash may release a lock.
        Judge::History(_) => workload.object != ObjectKind::Locks,
        Judge::OwnCheck => true,
    }
}

#[cfg(test)]
mod tests {
    use tribunal_workload::WORKLOADS;

    use super::*;

    #[test]
    fn workloads_that_cannot_show_a_loss_are_refused() {
        let refused = WORKLOADS.iter().filter(|workload| !can_show_loss(workload));
        let refused = Vec::from_iter(refused.map(|workload| workload.name)).join(" ");
        assert_eq!(
            refused,
            "jobs g-set g-counter pn-counter echo lock watch local-reads suspects"
        );
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn one_node_is_tried_first_unless_the_manifest_or_the_user_asks_for_more() {
        for (word, ports, asked, expected) in [
            ("{peers} {n1}", "ports", None, (1, Some(3))),
            ("{peers}", "ports", Some(1), (1, None)),
            ("{n2}", "ports", None, (3, None)),
            ("{number}", "localhost-ports", None, (2, None)),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let text = format!(
                "version = 1\nname = 'kv'\nclient.speaks = 'redis'\n\
                 node = {{ command = ['sh', '{word}'], {ports} = [7001, 7002] }}"
            );
            std::fs::write(folder.path().join("system.toml"), text).unwrap();

            let options = UserOptions {
                system: Some(folder.path().display().to_string()),
                nodes: asked.map(NodesArg::Count),
                ..UserOptions::default()
            };
            let (plan, whole) = resolve(options).unwrap();
            assert_eq!(
                (plan.system.nodes, whole.map(|it| it.system.nodes)),
                expected,
                "{word}"
            );
        }
    }
}
