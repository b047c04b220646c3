//! Puts the checks of a run, its figures and its notes into a report.

use std::ops::Range;
use std::time::Instant;

use tribunal_nemesis::{FaultKind, FaultReport};
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_record::RunRecord;
use tribunal_record::meter::LoadMeter;
use tribunal_record::timeline::Timeline;
use tribunal_report::moments::NodeActivity;
use tribunal_report::phase::Phase;
use tribunal_report::rounds::EarlierRounds;
use tribunal_report::run::{Check, PhaseReport, RunNote, RunReport, overall_verdict};
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_terminal::units::unix_ms;
use tribunal_workload::WorkloadInfo;

use super::edges::{self, NodeEdges};
use super::live::LiveResult;
use super::{coverage, notes, overload, own_tests};

/// Builds the report of a run. `beyond_contract` lists the injected kinds of fault that the system
/// does not claim to survive.
pub fn summarize(
    plan: &Plan,
    record: &RunRecord,
    live: Option<&LiveResult>,
    folder: &RunFolder,
    checks: Vec<Check>,
    beyond_contract: Vec<FaultKind>,
) -> RunReport {
    let (verdict, reason) = overall_verdict(&checks);
    let (course, meter) = (&record.course, &record.clients.meter);

    let phases = phase_reports(&record.timeline, meter);
    let load = phases.iter().find(|phase| phase.phase == Phase::Load);

    let mut notes = notes::collect(plan, folder.absolute(), record, live, load);
    // The terminal always shows a `Telling` note in full.
    notes.extend(overload::shortage_note(&checks, record).map(RunNote::Telling));
    notes.extend(notes::note_on_refused_cas(plan, &checks).map(RunNote::Telling));

    // A background worker serves no client, so only its silence shows that it has lost its
    // connections. If the cluster did not recover, the check of liveness names the silent
    // connections instead.
    let stack = plan.system.info.stack();
    if course.recovered.is_some() {
        let silent = NodeEdges::of(&plan.system.info, record).describe_silent();
        notes.extend(silent.into_iter().map(RunNote::Telling));
    }

    let faults = faults_with_figures(plan.load.workload, record);
    let edges = stack.map_or_else(Vec::new, |it| edges::edge_reports(it, record));
    if let Some(stack) = stack {
        let unused = edges::describe_unused(stack, &faults, &edges);
        notes.extend(unused.into_iter().map(RunNote::Telling));
    }

    let finished_jobs = Vec::from_iter(record.nodes.finished_jobs.keys().copied());
    // A flood of messages between the nodes ends the run early, and explains every gap.
    let untested = match course.flood {
        Some(_) => Vec::new(),
        None => coverage::find_gaps(plan, &faults, &edges, &finished_jobs),
    };

    RunReport {
        // The run that was planned.
        command: "run",
        run: folder.shown().to_owned(),
        replay: replay_command(plan, folder),
        system: plan.system.name().to_owned(),
        system_folder: plan.system.folder().map(|it| it.display().to_string()),
        bug: plan.system.bug.clone(),
        nodes: plan.system.nodes,
        hosts: plan.hosts(),
        services: stack.map(edges::service_reports).unwrap_or_default(),
        edges,
        workload: plan.load.workload.name.to_owned(),
        sizes: plan.load.sizes.to_string(),
        seed: plan.seed,

        // The course of the run.
        program: record.nodes.program.clone(),
        faults,
        scenarios: course.scenarios.clone(),
        simulation: course.simulation.clone(),
        rounds: course.rounds.clone(),
        earlier_rounds: EarlierRounds::default(),
        leaders: record.nodes.leaders.clone(),
        roles: record.nodes.roles.clone(),
        versions: record.nodes.versions.clone(),
        maintenance: record.nodes.maintenance.clone(),
        tests: own_tests::count(record),
        assertions: record.findings.reports(),
        is_interrupted: course.interrupted,
        activity: node_activity(record),

        // Counts and times.
        operations: meter.all,
        by_operation: meter.by_operation(),
        by_fault: meter.by_fault(),
        ok_per_second: load.map_or(0.0, |load| load.counts.ok as f64 / load.seconds),
        began_unix_ms: origin_unix_ms(&record.timeline),
        seconds: match &course.simulation {
            Some(simulation) => simulation.real_seconds,
            None => record.timeline.began.elapsed().as_secs_f64(),
        },
        seconds_to_first_operation: seconds_to_first_operation(&record.timeline, meter),
        seconds_without_ok_max: meter.longest_without_ok().as_secs_f64(),
        seconds_without_read_max: meter.read_outages.longest().as_secs_f64(),
        seconds_without_write_max: meter.write_outages.longest().as_secs_f64(),
        seconds_to_recover: course.recovered.map(|time| time.as_secs_f64()),
        phases,
        cpu: record.cpu,

        // The verdict and its checks.
        verdict,
        reason,
        checks,
        failed_in: None,
        beyond_contract,
        untested,
        assumptions: plan.system.info.assumptions(),
        notes,

        // The command adds these when it has written the HTML report.
        page: None,
        lines: None,
        short_chart: None,
    }
}

/// Returns the command that replays a run. Empty if the clients were the user's own, which no
/// replay can bring back.
fn replay_command(plan: &Plan, folder: &RunFolder) -> String {
    // A plan without a workload and tests is that of `tribunal up`, where the user brings the
    // clients.
    if !plan.has_clients() {
        return String::new();
    }
    format!("{} replay {}", program::name(), shell_path(folder.shown()))
}

fn node_activity(record: &RunRecord) -> NodeActivity {
    let timeline = &record.timeline;
    let since_origin = |at: Instant| at.saturating_duration_since(timeline.origin);
    let load = timeline.time_of(Phase::Pressure..=Phase::Heal);
    NodeActivity {
        load: load.map_or_else(Range::default, |it| {
            since_origin(it.start)..since_origin(it.end)
        }),
        calls: record.nodes.file_calls.clone(),
    }
}

/// Returns the time of day from which the history counts its times.
fn origin_unix_ms(timeline: &Timeline) -> u64 {
    unix_ms().saturating_sub(timeline.origin.elapsed().as_millis() as u64)
}

fn seconds_to_first_operation(timeline: &Timeline, meter: &LoadMeter) -> Option<f64> {
    // For the user, the run began before the history did.
    let offset = timeline.origin.saturating_duration_since(timeline.began);
    meter.first_ok.map(|at| (offset + at).as_secs_f64())
}

fn phase_reports(timeline: &Timeline, meter: &LoadMeter) -> Vec<PhaseReport> {
    let report = |(phase, time): (Phase, Range<Instant>)| {
        let tally = meter.phase(phase);
        PhaseReport {
            phase,
            seconds: (time.end - time.start).as_secs_f64(),
            counts: tally.counts,
            availability: tally.availability(),
        }
    };
    timeline.phases().map(report).collect()
}

/// Adds to each fault the operations that met it, and its outage.
fn faults_with_figures(workload: &WorkloadInfo, record: &RunRecord) -> Vec<FaultReport> {
    let mut faults = record.course.faults.clone();
    record.clients.exposure.add_to(&mut faults);
    // A test takes its time, so a gap between two results is no outage.
    if !workload.has_only_tests() {
        record.clients.meter.add_outages_to(&mut faults);
    }
    faults
}
