//! Builds the table of runs that `tribunal serve` shows in the browser. Each run is a folder, and
//! its files decide how its row is made:
//!
//! | the folder has | the run | function |
//! |---|---|---|
//! | a verdict | has finished | `finished_row` |
//! | a campaign file, but no verdict | is still going, or was killed | `unfinished_row` |
//! | the report of `tribunal crashes` | is a finished one of that command | `crashes_row` |
//! | none of these | may be a `tribunal crashes` that is still going | `running_crashes_row` |

use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::time::SystemTime;

use serde::Serialize;
use tribunal_plan::folder::{BY_CRASHES, CampaignOutline};
use tribunal_report::files::{CAMPAIGN, CRASHES, HISTORY, PAGE, REPORT, VERDICT};
use tribunal_report::saved::{SavedCheck, SavedReport};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::plural;

use super::live::LiveProgress;

/// A cache by the name of the run, so that each listing reads only what has changed.
#[derive(Default)]
pub struct RunIndex {
    /// The row of each run with a verdict, and the modification time of the verdict's file. The row
    /// is used until that time changes.
    finished: BTreeMap<String, (Option<SystemTime>, RunRow)>,
    /// For each run without a verdict, a summary of the part of its history that has been read.
    unfinished: BTreeMap<String, LiveProgress>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct RunRow {
    name: String,
    /// The verdict, `running` or `no verdict`.
    state: String,
    system: String,
    workload: String,
    /// The settings of the system, as `NAME=VALUE`.
    settings: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<u64>,
    faults: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    began_unix_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    seconds: Option<f64>,
    /// The number of operations that succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    ok: Option<u64>,
    /// The violations, the reason for an unknown verdict, or the progress of an unfinished run.
    why: String,
    /// The names of the run's HTML files.
    pages: Vec<&'static str>,
    /// The file with the run's verdict, once there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    report: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    live: Option<LiveProgress>,
    /// A chart of the last minute of a run in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    drawing: Option<String>,
}

impl RunIndex {
    /// All runs in a folder, the newest first.
    pub fn rows(&mut self, root: &Path) -> Vec<RunRow> {
        let entries = fs::read_dir(root).into_iter().flatten().flatten();
        // Take only real folders, which skips the link `latest`.
        let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        let mut rows = Vec::new();
        for entry in folders {
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if path.join(CAMPAIGN).is_file() || path.join(VERDICT).is_file() {
                rows.push(self.row(&path, name));
            } else {
                rows.extend(crashes_row(&path, &name));
            }
        }
        rows.sort_by(|one, other| {
            (other.began_unix_ms, &other.name).cmp(&(one.began_unix_ms, &one.name))
        });
        rows
    }

    /// Returns the row of a run that has a campaign file or a verdict.
    fn row(&mut self, path: &Path, name: String) -> RunRow {
        let modified = |file| fs::metadata(path.join(file)).and_then(|about| about.modified());
        let verdict_time = modified(VERDICT).ok();
        if let Some((cached_time, row)) = self.finished.get(&name)
            && *cached_time == verdict_time
            && verdict_time.is_some()
        {
            return row.clone();
        }
        if let Some(report) = SavedReport::of_run(path) {
            let row = finished_row(path, &name, &report);
            self.unfinished.remove(&name);
            self.finished.insert(name, (verdict_time, row.clone()));
            return row;
        }

        // There is no verdict, so the run is still going or was killed.
        let mut row = unfinished_row(path, &name);
        row.began_unix_ms = modified_unix_ms(&path.join(CAMPAIGN));
        let is_running = is_locked(path);
        let state = if is_running { "running" } else { "no verdict" };
        row.state = state.to_owned();

        let live = self.unfinished.entry(name).or_default();
        live.read_more(&path.join(HISTORY));
        row.ok = Some(live.ok);
        row.seconds = Some(live.seconds);
        row.why = live.summary(is_running);
        row.drawing = is_running.then(|| live.chart());
        // A run that was killed also shows how far it got.
        row.live = Some(live.clone());
        row
    }
}

fn modified_unix_ms(path: &Path) -> Option<u64> {
    let modified = fs::metadata(path).ok()?.modified().ok()?;
    let since_epoch = modified.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    Some(since_epoch.as_millis() as u64)
}

/// Returns whether a process is still working on the run. Such a process locks the run's folder.
fn is_locked(path: &Path) -> bool {
    let folder = File::open(path);
    folder.is_ok_and(|folder| matches!(folder.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

fn finished_row(path: &Path, name: &str, report: &SavedReport) -> RunRow {
    let mut faults: Vec<String> = Vec::new();
    for fault in &report.faults {
        if !faults.contains(&fault.fault) {
            faults.push(fault.fault.clone());
        }
    }

    let violations = report.checks_with(Conclusion::Invalid);
    let mut why = joined(violations.map(describe_violation), "; ");
    if why.is_empty() {
        why = report.reason.clone().unwrap_or_default();
    }

    let system = match &report.bug {
        Some(bug) => format!("{} with {bug}", report.system),
        None => report.system.clone(),
    };
    let pages = [REPORT, PAGE].into_iter();
    RunRow {
        name: name.to_owned(),
        state: report.verdict.map_or("", Conclusion::word).to_owned(),
        system,
        workload: report.workload.clone(),
        settings: CampaignOutline::of_run(path).set,
        report: Some(VERDICT),
        seed: report.seed,
        nodes: report.nodes,
        faults,
        began_unix_ms: report.began_unix_ms,
        seconds: report.seconds,
        ok: report.operations.map(|counts| counts.ok),
        why: report.hosts.label_in(&why),
        pages: pages.filter(|page| path.join(page).is_file()).collect(),
        ..RunRow::default()
    }
}

/// The row of a run of `tribunal crashes`, if the folder has one. Such a run has no campaign file,
/// and writes its report only at the end.
fn crashes_row(path: &Path, name: &str) -> Option<RunRow> {
    let Some(report) = SavedReport::of_crashes(path) else {
        return running_crashes_row(path, name);
    };

    let mut row = finished_row(path, name, &report);
    row.report = Some(CRASHES);
    row.faults = vec![format!("crashes ({})", report.disk)];
    row.settings.clone_from(&report.set);
    if let Some(case) = report.first_case() {
        row.why = describe_violation(case);
    } else if row.why.is_empty() {
        row.why = format!("restarted on {}", plural(report.disks, "different disk"));
    }

    // The report was written at the end of the run, so count back from there to its beginning.
    let lasted_ms = (report.seconds.unwrap_or(0.0) * 1e3) as u64;
    let ended = modified_unix_ms(&path.join(CRASHES));
    row.began_unix_ms = ended.map(|ended| ended.saturating_sub(lasted_ms));
    Some(row)
}

/// The row of a `tribunal crashes` that is still going. There is no report to read yet, so such a
/// run is recognised by the name of its folder, and by its lock.
fn running_crashes_row(path: &Path, name: &str) -> Option<RunRow> {
    // The name consists of the system, a number and `BY_CRASHES`, joined by hyphens.
    let numbered = name.strip_suffix(BY_CRASHES)?.strip_suffix('-')?;
    let (system, _number) = numbered.rsplit_once('-')?;
    if !is_locked(path) {
        return None;
    }

    Some(RunRow {
        name: name.to_owned(),
        state: "running".to_owned(),
        system: system.to_owned(),
        faults: vec!["crashes".to_owned()],
        began_unix_ms: modified_unix_ms(path),
        ..RunRow::default()
    })
}

/// Returns the check's own sentence, or else its checker with the gist of its counterexample.
fn describe_violation(check: &SavedCheck) -> String {
    if let Some(sentence) = &check.says {
        return sentence.clone();
    }
    let checker = check.checker.as_deref();
    joined(checker.into_iter().chain(check.witness.gist()), ": ")
}

/// The row of a run without a verdict, from its campaign file.
fn unfinished_row(path: &Path, name: &str) -> RunRow {
    let campaign = CampaignOutline::of_run(path);
    RunRow {
        name: name.to_owned(),
        system: campaign.system,
        workload: campaign.workload,
        settings: campaign.set,
        seed: campaign.seed,
        nodes: campaign.nodes,
        faults: campaign.faults,
        ..RunRow::default()
    }
}
