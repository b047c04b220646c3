//! Executes one run, and writes its verdict and its HTML pages to its folder. `run`, `soak`,
//! `replay` and `shrink` all use it.

use std::path::Path;

use tribunal_campaign::run;
use tribunal_campaign::run::{FaultSource, FinishedRun};
use tribunal_cluster::progress::RunProgress;
use tribunal_cluster::running::RunningCluster;
use tribunal_judge::history::Refutation;
use tribunal_pages::history_page::{self, HistoryPage};
use tribunal_pages::run_page::RunPage;
use tribunal_plan::Plan;
use tribunal_plan::folder::RunFolder;
use tribunal_report::files::{PAGE, REPORT};
use tribunal_report::run::RunReport;
use tribunal_report::{run_screen, run_text};
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::Detail;

/// Executes a run and returns its report. Also returns the cluster if it is left running.
pub async fn run(
    plan: &Plan,
    faults: FaultSource<'_>,
    out: &Path,
    leave_running: bool,
    interrupt: Interrupt,
    progress: RunProgress,
) -> anyhow::Result<(RunReport, Option<RunningCluster>)> {
    let FinishedRun {
        mut report,
        folder,
        refutation,
        running,
    } = run::run(plan, faults, out, leave_running, interrupt, progress).await?;

    // The verdict does not depend on the HTML pages, so a page that cannot be written is no error.
    if let Some(refutation) = refutation {
        add_history_page(&mut report, refutation, plan, &folder);
    }

    // Save the verdict first, because the HTML report is built from it.
    report.page = Some(folder.shown().join(REPORT));
    folder.save_verdict(&mut report);
    match write_run_page(folder.absolute()) {
        Ok(page) => {
            report.lines = Some(page.chart());
            report.short_chart = Some(page.short_chart());
        }
        Err(error) => {
            tracing::warn!("no HTML report of the run was written: {error:#}");
            report.page = None;
            folder.save_verdict(&mut report);
        }
    }
    Ok((report, running))
}

/// Prints the folder of the system under test, so that the user sees which checkout a campaign file
/// chose.
pub fn print_system_folder(plan: &Plan) {
    if let Some(folder) = plan.system.folder() {
        eprintln!("testing {} in {}", plan.system.name(), folder.display());
    }
}

/// Formats the report of a run for the terminal.
pub fn show(report: &RunReport, detail: Detail) -> String {
    match detail {
        Detail::Summary => run_screen::show(report),
        Detail::Full => run_text::show(report),
    }
}

/// Writes the HTML page of a violation in the history, and records its path in the failed check.
fn add_history_page(
    report: &mut RunReport,
    refutation: Refutation,
    plan: &Plan,
    folder: &RunFolder,
) {
    let mut checks = report.checks.iter_mut();
    let check = checks.find(|check| check.checker == refutation.checker);
    let (Some(check), Some(proof)) = (check, refutation.judged.proof()) else {
        return;
    };

    let mut diagnosis = refutation.diagnosis;
    // The headline is the failed check's sentence, with the host added to each node's name.
    diagnosis.headline.text = report
        .hosts
        .label_in(check.says.as_deref().unwrap_or_default());
    let about = history_page::page_info(plan, folder.shown());
    // `None`: the history was checked without `--nil`.
    let Ok(page) = HistoryPage::of_headline(&refutation.excerpt, proof, &diagnosis, None, about)
    else {
        return;
    };

    let target = folder.shown().join(PAGE);
    match history_page::write(&target, &page) {
        Ok(()) => check.page = Some(target),
        Err(error) => tracing::warn!("{error}"),
    }
}

fn write_run_page(folder: &Path) -> anyhow::Result<RunPage> {
    let page = RunPage::read(folder)?;
    page.write(folder, &folder.join(REPORT))?;
    Ok(page)
}
