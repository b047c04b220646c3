//! Runs every checker that applies to a finished run, and builds its report. Each checker's result
//! is a `Check`, which is one line of that report.
//!
//! The *history* has the clients' operations. The *record* has everything else that happened, and
//! its `course` has the outcome of each phase. `judge_run` has four steps:
//!
//! 1. `check_history` runs the workload's checker, such as that for linearizability.
//! 2. `check_record` runs the checkers of everything else, such as liveness and crashed nodes.
//! 3. `Case::decide` turns a violation into unknown if it may not be the system's fault. An outage
//!    proves nothing, for example, if the harness failed to heal a partition.
//! 4. The report gets its summary, and hints at the cause. This step changes no verdict.
//!
//! The order of the checks matters, because the first gives the report its headline.

use tribunal_checker::Checker;
use tribunal_plan::real_disk;

use tribunal_nemesis::report::SPOILT_DISK;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::RunRecord;
use tribunal_report::failure::FailureKind;
use tribunal_report::roles::Roles;
use tribunal_report::run::{Check, DURABILITY, RunReport};
use tribunal_terminal::exit::{is_usage, usage};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_workload::Judge;

use super::circumstances::describe_version;
use super::edges::{NodeEdges, service_reports};
use super::history::{self, HistoryChecks, Refutation};
use super::live::{self, LiveResult};
use super::rules::Case;
use super::{
    activity, assertions, containers, detection, expectations, invariants, leads, limits, liveness,
    node_ends, overload, own_check, own_properties, own_tests, replicas, summary, termination,
    traces, user_orders,
};

/// A run's report, which is not in its folder yet.
pub struct Judgement {
    pub report: RunReport,
    pub refutation: Option<Refutation>,
}

/// The checks so far, and the proof if one of them has refuted the history.
struct Checked {
    checks: Vec<Check>,
    refutation: Option<Refutation>,
}

/// Runs all checks, decides their verdicts, and builds the report. `live` is the result of checking
/// the history while it was recorded.
pub async fn judge_run(
    plan: &Plan,
    record: &RunRecord,
    live: Option<&LiveResult>,
    folder: &RunFolder,
) -> anyhow::Result<Judgement> {
    // A fault may have failed halfway through changing a node's files. No real host would have had
    // such a disk, so no violation could count. That is a failure of the harness.
    let mut faults = record.course.faults.iter();
    if let Some(fault) = faults.find(|it| it.evidence.facts.contains_key(SPOILT_DISK)) {
        anyhow::bail!("{}", fault.reason.as_deref().unwrap_or_default());
    }

    let checked = check_history(plan, record, live, folder).await;
    let Checked {
        mut checks,
        refutation,
    } = checked.map_err(|error| with_kept_history(error, plan, folder))?;
    checks.extend(check_record(plan, record, folder).await?);
    checks.extend(live::check_early_end(&record.course, &checks));
    // If the history shows only stale reads, a broken invariant such as two leaders explains them.
    // Move that check to the front.
    invariants::rank(&mut checks);

    let mut case = Case::new(plan, record);
    case.disk_doubt = real_disk::doubt(&plan.system.info, folder.shown());
    let mut checks = Vec::from_iter(checks.into_iter().map(|it| case.decide(it)));

    // The rest only adds words, beginning with advice on the limits that the run has hit.
    limits::name_limits(&mut checks, plan, &record.course);

    let kinds_beyond_contract = case.unpromised;
    let mut report = summary::summarize(plan, record, live, folder, checks, kinds_beyond_contract);
    report.notes.extend(node_ends::trace_notes(&report, folder));
    // *Leads* are faults and log lines that may point to the cause. *Edges* are the connections
    // between services.
    let edges = NodeEdges::of(&plan.system.info, record);
    leads::add_to(&mut report, record, &edges, refutation.as_ref(), folder);
    Ok(Judgement { report, refutation })
}

/// Runs the checkers of the workload.
async fn check_history(
    plan: &Plan,
    record: &RunRecord,
    live: Option<&LiveResult>,
    folder: &RunFolder,
) -> anyhow::Result<Checked> {
    plan.load.check_own_programs()?;
    let (mut checks, refutation) = match plan.checks.judge {
        Judge::History(checker) => check_consistency(checker, plan, record, live, folder).await?,
        Judge::Detection => (
            vec![check_detection(plan.system.nodes, record, folder)?],
            None,
        ),
        // These workloads have no built-in checker. The user's checker (`OwnCheck`) runs below.
        // `check_record` checks the user's tests and a protocol's properties.
        Judge::OwnCheck | Judge::Tests | Judge::Properties => (Vec::new(), None),
    };

    if let Some(programs) = plan.load.workload.own {
        let limit = plan.checks.timeout.0;
        checks.extend(own_check::check_file(programs, &folder.history(), limit)?);
    }
    Ok(Checked { checks, refutation })
}

/// Checks the consistency model. A model that is weaker than linearizability allows lost writes, so
/// it also gets a check of durability.
async fn check_consistency(
    checker: Checker,
    plan: &Plan,
    record: &RunRecord,
    live: Option<&LiveResult>,
    folder: &RunFolder,
) -> anyhow::Result<(Vec<Check>, Option<Refutation>)> {
    let services = plan
        .system
        .info
        .stack()
        .map(service_reports)
        .unwrap_or_default();
    let roles = Roles {
        leaders: &record.nodes.leaders,
        probed: &record.nodes.roles,
        services: &services,
    };

    // Durability is judged by the final reads. `unanswered` lists the nodes that missed those, and
    // is `None` if the run did not get that far.
    let has_final_reads = record.course.unanswered.is_some();
    let needs_durability = plan.checks.has_weaker_model() && has_final_reads;
    let HistoryChecks {
        mut consistency,
        durability,
        refutation,
    } = history::check(checker, plan, folder, roles, needs_durability).await?;
    // `says` is the description of a violation.
    if let (Some(says), Some(refutation)) = (&mut consistency.says, &refutation) {
        says.extend(describe_version(
            &record.nodes.versions,
            &refutation.diagnosis,
        ));
    }

    if let Some(live) = live {
        live.require_no_panic(&history::kept_history(folder))?;
        consistency = live::combine(live, consistency);
        let origin = record.timeline.origin;
        consistency.certain_at = live.found_at.map(|at| at.saturating_duration_since(origin));
    }

    // Lost data is the worse finding, so it comes first.
    let mut checks = Vec::from_iter(durability.into_iter().chain([consistency]));

    // The run repeats its final reads only until a time limit. A node that was merely slow then
    // looks as if it had lost data. So note that wait in the check that would report the loss, and
    // `Case::decide` can excuse it if the host was overloaded. Under a weaker model, only the check
    // of durability reports lost data. Otherwise the check of consistency does.
    let first_reports_lost_data =
        checks[0].checker == DURABILITY || !plan.checks.has_weaker_model();
    if first_reports_lost_data {
        overload::note_wait_for_reads(&mut checks[0], &record.course);
    }
    Ok((checks, refutation))
}

/// Runs the checkers that look at the rest of the run, in the order of the report.
async fn check_record(
    plan: &Plan,
    record: &RunRecord,
    folder: &RunFolder,
) -> anyhow::Result<Vec<Check>> {
    let (system, course, clients) = (&plan.system, &record.course, &record.clients);
    let mut checks = Vec::from_iter(
        clients
            .unreadable_answer
            .clone()
            .map(check_unreadable_answer),
    );

    checks.extend(expectations::check(course));
    checks.extend(own_tests::check(record));
    checks.extend(user_orders::check_tests(course));
    checks.extend(assertions::check(record));
    checks.extend(invariants::check(record));
    checks.extend(replicas::check(course));
    checks.extend(termination::check(course));
    checks.extend(own_properties::check(plan, course, folder).await?);
    checks.extend(traces::check(system, folder, &course.faults).await?);
    checks.extend(liveness::check(plan, record));
    if let Some(wanted) = system.info.conventions.availability {
        checks.push(liveness::check_availability(wanted, clients.meter.all));
    }
    checks.push(node_ends::check(plan, record, folder));
    checks.extend(containers::check_jobs(record));
    checks.push(activity::check(plan, record));
    Ok(checks)
}

/// Checks a system whose nodes are failure detectors, by comparing their suspicions with the
/// faults.
fn check_detection(nodes: u8, record: &RunRecord, folder: &RunFolder) -> anyhow::Result<Check> {
    // After the final heal, no node may stay suspected. Demand that only if the heal was complete.
    let course = &record.course;
    let healed_ns = course.healing.healed_ns;
    let has_reached_heal = healed_ns > 0;
    let is_healed = course.is_healed() && !course.interrupted && has_reached_heal;

    let facts = detection::DetectionRun {
        nodes,
        faults: &course.faults,
        detects: record.nodes.detects,
        healed: is_healed.then_some(healed_ns),
    };
    detection::check(&facts, folder)
}

/// Returns an unknown result for a run in which a response could not be read. That response is
/// missing from the history, and may have been the one that shows a violation.
fn check_unreadable_answer(why: String) -> Check {
    let reason = FailureKind::UnreadableAnswer.because(why);
    Check::unknown("answers", "a response is missing from the history", reason)
}

/// Adds advice to an error in the user's own model or checker. The user need not repeat the run:
/// after correcting the program, they can check the kept history with `verify`. Any other error
/// stays as it is.
fn with_kept_history(error: anyhow::Error, plan: &Plan, folder: &RunFolder) -> anyhow::Error {
    let Some(programs) = plan.load.workload.own else {
        return error;
    };
    if !is_usage(&error) {
        return error;
    }

    let flags = match (programs.model().is_some(), programs.has_check()) {
        (true, true) => "--model FILE --check FILE",
        (true, false) => "--model FILE",
        (false, _) => "--check FILE",
    };
    let (name, run) = (&plan.system.info.name, shell_path(folder.shown()));
    usage(format!(
        "{error:#}\nthis says nothing about {name}. The history is kept: after a correction, `{} verify \
         {run} {flags}` checks it",
        program::name()
    ))
}
