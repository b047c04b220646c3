//! `verify RUN --trace`: checks that the real nodes of a run did what their state machine says.
//!
//! With `run --trace`, each node of a built-in system records a *trace*: its inputs, its outputs,
//! and its writes to disk (*persists*). This command feeds the same inputs to the state machine,
//! and compares the outputs. A difference means that the real process did not behave like the code
//! that was model-checked. [`tribunal_runtime::trace`] has the details.

use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Serialize;
use tabled::builder::Builder;
use tribunal_catalog::SystemSource;
use tribunal_judge::traces;
use tribunal_runtime::systems::BuiltIn;
use tribunal_runtime::trace::replay::TraceCounts;
use tribunal_runtime::trace::{FixedBug, TraceError, Violation};
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output::{self, OutputFormat, shell_path};
use tribunal_terminal::program;
use tribunal_terminal::units::HumanTime;

use super::joint::{FileErrors, ReportText, print_report};
use super::show::command;

#[derive(Debug, Serialize)]
struct TraceReport {
    file: PathBuf,
    system: String,
    /// The number of steps of the state machines. JSON has the same name as for a history's
    /// operations.
    operations: usize,
    /// The number of times that a node started.
    starts: usize,
    /// The number of steps for which a hash of the whole state was compared.
    states: usize,
    outputs: usize,
    persists: usize,
    checker: &'static str,
    verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    seconds: f64,
    witness: Option<Violation>,
    /// The bugs that explain why the trace of an earlier release differs from today's state
    /// machine.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fixed_bugs: Vec<FixedBug>,
}

pub fn run(runs: &[PathBuf], format: OutputFormat) -> anyhow::Result<Conclusion> {
    let begun = Instant::now();
    // The runs that could not be checked. They are set aside, and the others are still checked.
    let mut set_aside = FileErrors::default();
    let mut rows = Vec::new();
    for run in runs {
        rows.extend(set_aside.catch_panic(run, || judge_run(run)));
    }
    print_report(
        format,
        begun,
        &set_aside,
        &rows,
        verdict_and_reason,
        show(&rows),
    )
}

fn verdict_and_reason(report: &TraceReport) -> (Conclusion, &Option<String>) {
    (report.verdict, &report.reason)
}

fn judge_run(run: &Path) -> anyhow::Result<TraceReport> {
    let begun = Instant::now();
    let plan = tribunal_campaign::read_plan(run, "verify --trace")?;
    let SystemSource::BuiltIn(system) = &plan.system.info.source else {
        refuse!(
            "{}: the nodes of {} record no traces; `{}` checks the history",
            run.display(),
            plan.system.info.name,
            command(&[run.to_owned()])
        );
    };
    if !plan.system.trace {
        refuse!(
            "{}: the run recorded no traces; try `{} run {} --trace`",
            run.display(),
            program::name(),
            shell_path(Path::new(&plan.system.source))
        );
    }

    // A protocol that ends after one decision has two forms of server. Today's runs many separate
    // copies of it in each process, one for each key. That of earlier releases ran a single copy. A
    // trace can only be replayed by the form that recorded it, so look at the traces to choose.
    let paths = traces::paths(plan.system.nodes, run);
    let protocol = plan.system.info.own_protocol();
    let single_copy_server = protocol.map(|(registration, _)| registration.server);
    let has_recorded = |server: &&BuiltIn| paths.values().any(|path| server.has_recorded(path));
    let system = single_copy_server.filter(has_recorded).unwrap_or(system);

    let judged = system.judge_traces_naming_fixes(&paths);
    let (judged, fixed_bugs) = judged.map_err(|error| match &error {
        TraceError::Io { source, .. } => usage(format!("cannot {error}: {source}")),
        _ => usage(error.to_string()),
    })?;
    let (verdict, reason) = traces::verdict(&judged);
    let total = |of: fn(&TraceCounts) -> usize| judged.nodes.values().map(of).sum();
    Ok(TraceReport {
        file: run.to_owned(),
        system: plan.system.source,
        operations: judged.steps(),
        starts: total(|counts| counts.starts),
        states: total(|counts| counts.states),
        outputs: total(|counts| counts.outputs),
        persists: total(|counts| counts.persists),
        checker: "trace",
        verdict,
        reason,
        seconds: begun.elapsed().as_secs_f64(),
        witness: judged.violation,
        fixed_bugs,
    })
}

/// Lists the bug fixes that explain why an old trace differs from the current state machine.
fn describe_fixed_bugs(row: &TraceReport) -> String {
    if row.fixed_bugs.is_empty() {
        return String::new();
    }

    let (name, system) = (row.file.display(), &row.system);
    let mut text =
        format!("\n{name}: differs from today's {system} only by the fixes of these bugs:\n");
    for fixed in &row.fixed_bugs {
        text += &format!("  {}: {}\n", fixed.bug, fixed.about);
        text += &format!(
            "    {}, {}:{}\n",
            fixed.node,
            fixed.trace.display(),
            fixed.line
        );
    }
    text
}

/// Formats a table with a row for each run, and then the details of each run that differs.
fn show(reports: &[TraceReport]) -> ReportText {
    let mut rows = Builder::default();
    rows.push_record([
        "run", "starts", "steps", "states", "outputs", "persists", "time", "verdict",
    ]);
    for row in reports {
        rows.push_record([
            row.file.display().to_string(),
            row.starts.to_string(),
            row.operations.to_string(),
            row.states.to_string(),
            row.outputs.to_string(),
            row.persists.to_string(),
            HumanTime::secs(row.seconds).to_string(),
            row.verdict.to_string(),
        ]);
    }
    let mut text = format!("{}\n", output::table(rows));
    for row in reports {
        let name = row.file.display();
        if let Some(violation) = &row.witness {
            let system = &row.system;
            text += &format!("\n{name}: {system} and its runtime disagree: {violation}\n");
        }
        if let Some(reason) = &row.reason {
            text += &format!("\n{name}: unknown: {reason}\n");
        }
        text += &describe_fixed_bugs(row);
    }

    let of_earlier_release = reports.iter().find(|row| !row.fixed_bugs.is_empty());
    let invalid = reports.iter().find(|row| row.witness.is_some());
    ReportText {
        rows: text,
        caveat: of_earlier_release
            .map(|_| "nodes followed the rules of an earlier release".to_owned()),
        pages: String::new(),
        again: invalid.map(|row| format!("{} --trace", command(std::slice::from_ref(&row.file)))),
    }
}
