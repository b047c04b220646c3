//! `verify RUN --trace`: checks the nodes against their machine; see [`tribunal_runtime::trace`].

use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Serialize;
use tabled::builder::Builder;
use tribunal_catalog::SystemSource;
use tribunal_judge::traces;
use tribunal_runtime::trace::replay::TraceCounts;
use tribunal_runtime::trace::{TraceError, Violation};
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
    operations: usize,
    starts: usize,
    states: usize,
    outputs: usize,
    persists: usize,
    checker: &'static str,
    verdict: Conclusion,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    seconds: f64,
    witness: Option<Violation>,
}

pub fn run(runs: &[PathBuf], format: OutputFormat) -> anyhow::Result<Conclusion> {
    let begun = Instant::now();
    let mut set_aside = FileErrors::default();
    let mut rows = Vec::new();
    for run in runs {
        rows.extend(set_aside.catch_panic(run, || judge_run(run)));
    }
    let judged: fn(&TraceReport) -> (_, &_) = |it| (it.verdict, &it.reason);
    print_report(format, begun, &set_aside, &rows, judged, show(&rows))
}

fn judge_run(run: &Path) -> anyhow::Result<TraceReport> {
    let begun = Instant::now();
    let plan = tribunal_campaign::read_plan(run, "verify --trace")?;
    let SystemSource::BuiltIn(system) = &plan.system.info.source else {
        refuse!(
            "{}: the nodes of {} record no traces; `{}` checks the history",
            run.display(),
            plan.system.info.name,
            command(run)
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
    let judged = traces::judge(system, plan.system.nodes, run).map_err(|error| match &error {
        TraceError::Io { source, .. } => usage(format!("cannot {error}: {source}")),
        _ => usage(error.to_string()),
    })?;
    let (verdict, reason) = traces::verdict(&judged);
    let total = |of: fn(&TraceCounts) -> usize| judged.nodes.values().map(of).sum();
    Ok(TraceReport {
        file: run.to_owned(),
        system: plan.system.source,
        operations: judged.steps(),
        starts: total(|tally| tally.starts),
        states: total(|tally| tally.states),
        outputs: total(|tally| tally.outputs),
        persists: total(|tally| tally.persists),
        checker: "trace",
        verdict,
        reason,
        seconds: begun.elapsed().as_secs_f64(),
        witness: judged.violation,
    })
}

fn show(files: &[TraceReport]) -> ReportText {
    let mut rows = Builder::default();
    rows.push_record([
        "run", "starts", "steps", "states", "outputs", "persists", "time", "verdict",
    ]);
    for row in files {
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
    for row in files {
        let name = row.file.display();
        if let Some(violation) = &row.witness {
            let system = &row.system;
            text += &format!("\n{name}: {system} and its runtime disagree: {violation}\n");
        }
        if let Some(reason) = &row.reason {
            text += &format!("\n{name}: unknown: {reason}\n");
        }
    }
    let invalid = files.iter().find(|row| row.witness.is_some());
    ReportText {
        rows: text,
        caveat: None,
        pages: String::new(),
        again: invalid.map(|row| format!("{} --trace", command(&row.file))),
    }
}
