//! The report of `tribunal crashes`: the violations, grouped by their likely cause, with the
//! smallest case of each group.
//!
//! The command simulates crashes at *crash points*, which are positions between the nodes' system
//! calls. It restarts the nodes on each *disk*, the files that a crash can leave. A `DiskModel`
//! says what a crash can lose: `Kill` nothing, `Ext4` what that file system can, and `Posix` even
//! more.
//!
//! A *case* is a violation with the crash that caused it. A smaller case is easier to understand:
//! see [`CrashCase::size`]. A case that `is_counted` makes the verdict invalid. The others are
//! nodes that refuse to start for what may be a good reason, such as a log that ends in zeros.
//!
//! The module `contract` says if the system claims to survive these crashes, and `text` writes the
//! report for a terminal.

mod contract;
mod text;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Instant;

use serde::Serialize;
use tribunal_nemesis::disk::crash::DiskModel;
use tribunal_plan::Plan;
use tribunal_plan::contract::beyond_contract_reason;
use tribunal_plan::folder::{RunFolder, write};
use tribunal_report::files::{CRASHES, SIGHTING};
use tribunal_report::tested_program::TestedProgram;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{CliOutput, OutputFormat};
use tribunal_terminal::units::plural;

use super::case::CrashCase;
use super::untried::Untried;

/// The most cases in a report.
const CASES_MAX: usize = 5;

#[derive(Default, Serialize)]
pub struct CrashReport {
    system: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    bug: Option<String>,
    pub program: Option<TestedProgram>,
    nodes: u64,
    workload: String,
    /// The settings of the system, as `NAME=VALUE`.
    set: Vec<String>,
    seed: u64,
    run: PathBuf,
    /// The disk model: `kill`, `ext4` or `posix`.
    disk: &'static str,
    /// The number of writes that clients made in the recorded workload.
    pub writes: u32,
    /// The number of crash points that were tried.
    pub crash_points: u64,
    /// The services whose disks were tried, in that order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub services: Vec<ServiceCoverage>,
    /// The number of different disks on which the nodes were started.
    pub disks: u64,
    /// The number of crashes during recoveries, and during the first start.
    pub recovery_crashes: u64,
    pub first_start_crashes: u64,
    /// The number of clusters that restarted at the same time.
    pub jobs: u64,
    /// True if a note already says that one of the extra clusters could not start.
    #[serde(skip)]
    pub has_dropout: bool,
    /// True if every disk was tried that one crash can leave in the disk model.
    pub is_exhaustive: bool,
    /// The work left undone, if the time was up before the search ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    untried: Option<Untried>,
    /// The smallest case of each likely cause, the smallest first.
    pub cases: Vec<CrashCase>,
    /// The number of violations of further causes, which have no room in `cases`.
    unlisted_violations: u64,
    pub notes: Vec<String>,
    /// The fault that the violations need, if the system does not claim to survive it. This field
    /// and the next two belong to the module `contract`.
    #[serde(skip_serializing_if = "Option::is_none")]
    beyond_contract: Option<String>,
    /// True if a system without named services claims to survive a kill of all its nodes.
    #[serde(skip)]
    survives_kills: bool,
    /// The positions of the nodes whose services do not claim to survive a power failure.
    #[serde(skip)]
    pub excluded_nodes: BTreeSet<usize>,
    /// The reason why the verdict cannot be valid, such as Ctrl-C. A counted case takes priority.
    #[serde(skip)]
    pub unknown: Option<String>,
}

/// The crash points of one service.
#[derive(Serialize)]
pub struct ServiceCoverage {
    pub name: String,
    /// The number of the service's crash points that were tried.
    pub crash_points: usize,
    pub all_crash_points: usize,
}

fn count_violations(cases: &[CrashCase]) -> u64 {
    let counted = cases.iter().filter(|it| it.is_counted);
    counted.map(|it| it.count).sum()
}

fn disk_model_name(model: DiskModel) -> &'static str {
    match model {
        DiskModel::Kill => "kill",
        // `Zeros` is ext4 with zeros in place of appended data.
        DiskModel::Ext4 | DiskModel::Zeros => "ext4",
        DiskModel::Posix => "posix",
    }
}

impl CrashReport {
    pub fn new(plan: &Plan, folder: &RunFolder, model: DiskModel) -> CrashReport {
        let mut report = CrashReport {
            system: plan.system.info.name.clone(),
            bug: plan.system.bug.clone(),
            nodes: plan.system.nodes.into(),
            workload: plan.load.workload.name.to_owned(),
            set: plan.system.set.iter().map(ToString::to_string).collect(),
            seed: plan.seed,
            jobs: 1,
            run: folder.shown().to_owned(),
            disk: disk_model_name(model),
            ..CrashReport::default()
        };
        report.read_contracts(&plan.system, model);
        report
    }

    /// Adds a case. Of two cases with the same likely cause, keeps the smaller one and the sum of
    /// their counts.
    pub fn add(&mut self, mut case: CrashCase) {
        if let Some(index) = self.cases.iter().position(|it| it.is_like(&case)) {
            let mut other = self.cases.remove(index);
            // Give both the sum, because either may be kept.
            case.count += other.count;
            other.count = case.count;
            case = std::cmp::min_by_key(other, case, CrashCase::size);
        }
        self.cases.push(case);
        self.cases.sort_by_key(CrashCase::size);

        let dropped = self.cases.split_off(self.cases.len().min(CASES_MAX));
        self.unlisted_violations += count_violations(&dropped);
    }

    /// Records the work that was left when the time was up. The verdict can still be valid, but
    /// only if at least one disk was tried at every crash point.
    pub fn set_untried(&mut self, untried: Untried) {
        if self.verdict() == Conclusion::Valid && !untried.has_tried_all_points() {
            self.unknown = Some(untried.to_string());
        } else {
            self.notes.push(untried.to_string());
        }
        self.untried = Some(untried);
    }

    pub fn note_once(&mut self, note: String) {
        if !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    /// Returns a text such as `3 violations`, for the counted cases.
    pub fn violations(&self) -> String {
        let total = count_violations(&self.cases) + self.unlisted_violations;
        plural(total, "violation")
    }

    /// Returns the verdict without regard to the contract, which only `print` applies.
    pub fn verdict(&self) -> Conclusion {
        match (self.cases.iter().any(|it| it.is_counted), &self.unknown) {
            (true, _) => Conclusion::Invalid,
            (false, Some(_)) => Conclusion::Unknown,
            (false, None) => Conclusion::Valid,
        }
    }

    /// Prints the report, and saves it in the run's folder. Returns the final verdict.
    pub fn print(mut self, began: Instant, format: OutputFormat) -> anyhow::Result<Conclusion> {
        self.apply_contract();
        let (verdict, reason) = match (self.verdict(), &self.beyond_contract) {
            (Conclusion::Invalid, Some(fault)) => {
                let reason = beyond_contract_reason(&self.violations(), &self.system, fault);
                (Conclusion::Unknown, Some(reason))
            }
            (verdict, _) => (verdict, self.unknown.clone()),
        };

        let mut text = String::new();
        self.show_findings(&mut text)?;
        self.show_coverage(&mut text, began)?;
        self.show_verdict(&mut text, verdict, reason.as_deref())?;

        let output = CliOutput::new("crashes", verdict, reason, began.elapsed(), self);
        let report = &output.own;
        // A replay must not overwrite the report of its run.
        if !report.is_replay() {
            let json = serde_json::to_string_pretty(&output)?;
            write(&report.run.join(CRASHES), &json)?;
        }
        // The report replaces this file, which exists only after a violation.
        let _ = std::fs::remove_file(report.run.join(SIGHTING));
        output.print(format, |_| text)
    }

    /// Returns whether this is the report of `tribunal replay`, which records no writes. A run
    /// whose time was up before its writes has none either, but has `untried` set.
    fn is_replay(&self) -> bool {
        self.writes == 0 && self.untried.is_none()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_total_has_the_violations_that_are_not_listed() {
        let mut report = CrashReport::default();
        for cause in ["a", "b", "c", "d", "e", "f", "g"] {
            let fields = json!({
                "crash": "", "node": 0, "model": "ext4", "calls": [], "says": cause,
                "witness": null, "count": 2, "is_counted": true, "kept": null,
            });
            report.add(serde_json::from_value(fields).unwrap());
        }

        assert_eq!(report.cases.len(), CASES_MAX);
        assert_eq!(report.violations(), "14 violations");
    }
}
