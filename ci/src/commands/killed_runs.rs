//! Checks the histories of runs that were killed with their part, when that part starts again.
//!
//! Some checkers run only at the end, and the live one lags behind. So a killed run may have
//! recorded a violation without having seen it.

use std::future::pending;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tribunal_plan::folder::{hide_secrets, verdict_of_sighting};
use tribunal_report::files::{OWN_WORKLOAD, VERDICT};
use tribunal_report::part_lock::PartLock;
use tribunal_report::pending_runs::{PendingRuns, Sighting};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::interrupt::Interrupt;

use super::child;

/// The time limit for checking one history. `verify` has a shorter limit of its own, so this one
/// only ends a checker of the user's that hangs.
const CHECK_LIMIT: Duration = Duration::from_secs(600);

/// Saves a [`Sighting`] for each pending run of this part whose history is invalid.
pub async fn check(lock: &PartLock, interrupt: &Interrupt) -> anyhow::Result<()> {
    let mut interrupt = interrupt.clone();
    for list in PendingRuns::of_part(lock.part_file()) {
        let runs = list.runs().into_iter();
        for run in runs.filter(|run| !run.join(VERDICT).exists()) {
            hide_secrets(&run);
            tokio::select! {
                checked = check_history(&run) => checked?,
                // The lists stay, so the next start checks these runs.
                () = interrupt.wait() => refuse!("stopped before the part could go on"),
            }
        }
    }
    Ok(())
}

async fn check_history(run: &Path) -> anyhow::Result<()> {
    eprintln!("checking the history of the killed run {}", run.display());
    let mut words = vec!["verify".to_owned(), run.to_string_lossy().into_owned()];
    // The run has copied the user's model for this same command, which trusts it.
    if run.join(OWN_WORKLOAD).exists() {
        words.push("--trust".to_owned());
    }
    let report = child::run(&words, &[], CHECK_LIMIT, pending(), Stdio::piped())
        .await?
        .report;
    if report.verdict != Some(Conclusion::Invalid) {
        return Ok(());
    }

    let verdict = verdict_of_sighting(run);
    let says = report.short_reason().unwrap_or_default();
    Sighting { verdict, says }.save(run)
}
