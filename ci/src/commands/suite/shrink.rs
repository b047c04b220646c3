//! Shrinks the fastest failing run of each entry with `tribunal shrink`. The searches run one after
//! the other whatever `--jobs` says, because other load on the host changes how often a campaign
//! fails.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde::Serialize;
use tribunal_plan::folder;
use tribunal_report::files::CAMPAIGN;
use tribunal_terminal::interrupt::Interrupt;
use tribunal_terminal::output::shell_path;
use tribunal_terminal::program;
use tribunal_terminal::units::{Time, plural};

use super::runner::EntryResult;
use crate::commands::child::{self, ChildOutput};

/// The extra time that a search gets after its limit, to check its last run.
const EXIT_GRACE: Duration = Duration::from_secs(600);

#[derive(Clone, Debug)]
pub struct FailingRun {
    pub run: PathBuf,
    /// True if the folder is kept after shrinking.
    pub is_kept: bool,
}

#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub enum ShrinkOutcome {
    /// The smallest campaign that still fails.
    Smallest(SmallestCampaign),
    Unknown {
        reason: String,
        /// The original run, which is kept.
        run: PathBuf,
    },
}

#[derive(Clone, Debug, Serialize)]
pub struct SmallestCampaign {
    faults: u64,
    nodes: u64,
    /// The number of the final runs that failed.
    fails: u64,
    runs: u64,
    campaign: PathBuf,
    /// The command that runs the campaign.
    again: String,
}

impl ShrinkOutcome {
    fn new(output: ChildOutput, run: &Path) -> ShrinkOutcome {
        let ChildOutput { report, failure } = output;
        let reason = failure.or_else(|| report.short_reason());
        let Some((shrunk, smallest)) = report.shrunk.zip(report.run) else {
            let reason = reason.filter(|reason| !reason.is_empty());
            let reason = reason.unwrap_or_else(|| "the search ended without a result".to_owned());
            return ShrinkOutcome::unknown(reason, run);
        };

        ShrinkOutcome::Smallest(SmallestCampaign {
            faults: shrunk.after.faults,
            nodes: shrunk.after.nodes,
            fails: shrunk.fails,
            runs: shrunk.runs,
            campaign: smallest.join(CAMPAIGN),
            again: shrunk.again,
        })
    }

    fn unknown(reason: String, run: &Path) -> ShrinkOutcome {
        let run = run.to_owned();
        ShrinkOutcome::Unknown { reason, run }
    }

    /// Returns the outcome as text, with the command that runs the campaign.
    pub fn full_text(&self) -> String {
        match self {
            ShrinkOutcome::Smallest(it) => format!("still fails with {self}\n  {}", it.again),
            ShrinkOutcome::Unknown { .. } => self.to_string(),
        }
    }

    pub fn cell(&self) -> String {
        match self {
            ShrinkOutcome::Smallest(_) => self.to_string(),
            ShrinkOutcome::Unknown { .. } => "–".to_owned(),
        }
    }
}

impl fmt::Display for ShrinkOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ShrinkOutcome::Smallest(it) => {
                let (faults, nodes) = (plural(it.faults, "fault"), plural(it.nodes, "node"));
                let (fails, runs) = (it.fails, plural(it.runs, "run"));
                write!(f, "{faults}, {nodes}; in {fails} of {runs}")
            }
            ShrinkOutcome::Unknown { reason, .. } => write!(f, "not shrunk: {reason}"),
        }
    }
}

/// Shrinks the failing run of each item, for at most `limit` each.
pub async fn shrink_all(items: &mut [EntryResult], limit: Time, out: &Path, interrupt: &Interrupt) {
    let count = items.iter().filter(|item| item.failing.is_some()).count();
    if count == 0 {
        eprintln!("nothing to shrink: no entry had a failing run");
    }
    let mut number = 0;
    for item in items {
        let Some(failing) = item.failing.take() else {
            continue;
        };
        number += 1;
        let name = &item.name;
        if !interrupt.is_set() {
            eprintln!("   Shrinking {name} ({number} of {count}, at most {limit})");
        }
        let shrunk = shrink_run(&failing.run, limit, interrupt).await;
        let word = match shrunk {
            ShrinkOutcome::Smallest(_) => "Shrunk",
            ShrinkOutcome::Unknown { .. } => "Not shrunk",
        };
        eprintln!("{word:>12} {name} ({shrunk})");
        // Without a smaller campaign, the original run is still needed.
        if matches!(shrunk, ShrinkOutcome::Smallest(_)) && !failing.is_kept {
            folder::remove(out, &failing.run);
        }
        item.shrunk = Some(shrunk);
    }
}

async fn shrink_run(run: &Path, limit: Time, interrupt: &Interrupt) -> ShrinkOutcome {
    if interrupt.is_set() {
        let again = format!("`{} shrink {}`", program::name(), shell_path(run));
        let reason = format!("interrupted; {again} starts the search again");
        return ShrinkOutcome::unknown(reason, run);
    }
    let (folder, time) = (run.to_string_lossy(), limit.to_string());
    let words = ["shrink", &folder, "--time-limit", &time].map(str::to_owned);
    let mut asked = interrupt.clone();
    let limit = limit.0.saturating_add(EXIT_GRACE);
    match child::run(&words, &[], limit, asked.wait(), Stdio::inherit()).await {
        Ok(output) => ShrinkOutcome::new(output, run),
        Err(error) => ShrinkOutcome::unknown(format!("{error:#}"), run),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_shrunk_failure_shows_its_command_and_an_unshrunk_one_its_run() {
        let output = |failure: Option<&str>, report: Value| ChildOutput {
            report: serde_json::from_value(report).unwrap(),
            failure: failure.map(str::to_owned),
        };
        let after = json!({ "faults": 1, "nodes": 3, "seconds": 1.5 });
        let again = "tribunal run runs/raft-0009-seed1/campaign.toml";
        let shrunk = json!({ "after": after, "fails": 4, "runs": 5, "again": again });
        let run = Path::new("runs/raft-0002-seed1");
        for (output, said, cell) in [
            (
                output(
                    None,
                    json!({ "run": "runs/raft-0009-seed1", "shrunk": shrunk }),
                ),
                format!("still fails with 1 fault, 3 nodes; in 4 of 5 runs\n  {again}"),
                "1 fault, 3 nodes; in 4 of 5 runs",
            ),
            (
                output(
                    None,
                    json!({ "verdict": "unknown", "reason": "no run fits into 1s" }),
                ),
                "not shrunk: no run fits into 1s".to_owned(),
                "–",
            ),
            (
                output(Some(""), json!({})),
                "not shrunk: the search ended without a result".to_owned(),
                "–",
            ),
        ] {
            let shrunk = ShrinkOutcome::new(output, run);
            assert_eq!((shrunk.full_text(), &*shrunk.cell()), (said, cell));
        }
    }
}
