//! `tribunal report`: writes the HTML report of a run again, or writes one for a history file.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use serde::Serialize;
use tribunal_histories::ReadOptions;
use tribunal_pages::run_page::RunPage;
use tribunal_plan::folder::{hide_secrets, no_run_error};
use tribunal_report::files::{CAMPAIGN, HISTORY, REPORT, VERDICT};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::missing_path;
use tribunal_terminal::output::{self, CliOutput, OutputFormat, shell_path};
use tribunal_terminal::program;

use super::input;

/// `tribunal report`.
#[derive(Args, Debug)]
pub struct ReportArgs {
    /// The folder of a run, or a history that has times, in any format
    #[arg(value_name = "RUN|FILE")]
    pub run: PathBuf,
    /// Print rate, latency, leaders and faults in the terminal instead
    #[arg(long)]
    pub term: bool,
}

#[derive(Serialize)]
struct ReportJson {
    run: PathBuf,
    page: PathBuf,
}

pub fn run(args: &ReportArgs, format: OutputFormat) -> anyhow::Result<Conclusion> {
    let began = Instant::now();
    if !args.run.exists() {
        let hint = missing_path::hint(&args.run);
        refuse!("{}: no such file or folder{hint}", args.run.display());
    }
    let is_history = args.run.is_file();
    let has = |file: &str| is_history || args.run.join(file).is_file();
    if !has(HISTORY) {
        return Err(no_run_error(&args.run, HISTORY, "report"));
    }
    if !has(VERDICT) && !has(CAMPAIGN) {
        return Err(no_run_error(&args.run, VERDICT, "report"));
    }
    if !is_history {
        hide_secrets(&args.run);
    }
    let picture = match is_history {
        true => read_history(&args.run)?,
        false => RunPage::read(&args.run)?,
    };
    if args.term && format == OutputFormat::Human {
        output::print_line(&picture.chart())?;
        return Ok(Conclusion::Valid);
    }
    let page = match is_history {
        true => args.run.with_added_extension("report.html"),
        false => args.run.join(REPORT),
    };
    picture.write(&args.run, &page)?;
    let shown = format!("report: {}", page.display());
    let run = args.run.clone();
    let written = ReportJson { run, page };
    // `report` checks nothing. It shows the run's own verdict, and succeeds whatever that is.
    let verdict = picture.report.verdict.unwrap_or(Conclusion::Unknown);
    let reason = picture.report.reason;
    let answer = CliOutput::new("report", verdict, reason, began.elapsed(), written);
    output::emit(format, &answer, || shown)?;
    Ok(Conclusion::Valid)
}

/// Reads a history file that has no run folder.
fn read_history(path: &Path) -> anyhow::Result<RunPage> {
    let (program, file) = (program::name(), shell_path(path));
    let again = format!("{program} convert {file} --to jsonl --out history.jsonl");
    let (history, _) = input::read(path, None, ReadOptions::default(), &again)?;
    input::print_notes(&history, path);

    if history.events.iter().all(|event| event.time == 0) {
        refuse!("{}: expected a history with times", path.display());
    }
    RunPage::of_history(history, path)
}
