//! Recognises a run that a soak's time limit (`--for`) cut short, and estimates how long the run
//! would have needed.

use std::time::Duration;

use tribunal_campaign::read_plan;
use tribunal_cluster::open_adapter;
use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_plan::Plan;
use tribunal_report::failure::FailureKind;
use tribunal_report::phase::Phase;
use tribunal_report::run::RunReport;
use tribunal_report::summary::CutRun;
use tribunal_terminal::exit::Conclusion;

/// The usual time after the load. A run then heals its faults, injects one last fault that restarts
/// the nodes, makes the final reads, and checks the history.
const AFTER_LOAD: Duration = Duration::from_secs(15);

/// Returns whether a run is unknown only because it or its checkers were stopped early.
pub fn is_cut(report: &RunReport) -> bool {
    let mut kinds = report.checks.iter().filter_map(|check| check.kind.as_ref());
    report.verdict == Conclusion::Unknown
        && (report.is_interrupted || are_checkers_stopped())
        && !kinds.any(is_unknown_regardless_of_time)
}

/// Returns whether this failure would leave a run unknown however long it went on.
fn is_unknown_regardless_of_time(kind: &FailureKind) -> bool {
    matches!(
        kind,
        FailureKind::UnexplainedOutage
            | FailureKind::UnreadableAnswer
            | FailureKind::UnreadOutput
            | FailureKind::BeyondContract
            | FailureKind::KilledFromOutside
    )
}

/// Describes a run that was cut short after `spent`. `report` is `None` if its nodes were never
/// started.
pub fn describe(plan: &Plan, report: Option<&RunReport>, spent: Duration) -> CutRun {
    let needed = match report {
        Some(report) if report.load_phase().is_some() => time_after_start(plan, report, spent),
        _ => time_of_run(plan, spent.max(start_limit(plan))),
    };
    CutRun {
        seed: plan.seed,
        seconds: spent.as_secs_f64(),
        seconds_needed: needed.as_secs_f64(),
    }
}

/// Estimates the total time of a run whose nodes have started.
fn time_after_start(plan: &Plan, report: &RunReport, spent: Duration) -> Duration {
    // A slow start extends the load. Only the plan saved in the run's folder shows the longer time.
    let recorded = read_plan(&report.run, "soak").ok();
    let plan = recorded
        .as_ref()
        .filter(|it| it.time.length.0 > plan.time.length.0)
        .unwrap_or(plan);

    let phases = report.phases.iter().filter(|it| it.phase > Phase::Start);
    let after_start: f64 = phases.map(|it| it.seconds).sum();
    let start = Duration::from_secs_f64((report.seconds - after_start).max(0.0));
    let planned = time_of_run(plan, start).max(spent + AFTER_LOAD);

    // The checkers did not finish, so allow for their whole timeout.
    if are_checkers_stopped() {
        return planned.saturating_add(plan.checks.timeout.0);
    }
    planned
}

/// Estimates the time of a run whose nodes take `start` to start. They start three times: at first,
/// in the heal, and after the last fault.
fn time_of_run(plan: &Plan, start: Duration) -> Duration {
    // `pressure` is the length of the burst of contention before the first fault.
    let load = plan.load.pressure.0.saturating_add(plan.time.length.0);
    load.saturating_add(start.saturating_mul(3))
        .saturating_add(AFTER_LOAD)
}

/// Returns the system's start timeout, as an estimate for a start that did not finish.
fn start_limit(plan: &Plan) -> Duration {
    let system = open_adapter(plan);
    system.map_or(Duration::ZERO, |system| system.patience().start)
}
