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
//! # The contract
//!
//! Counted cases give only the verdict unknown if the system does not claim to survive their crash.
//! A crash is a kill of all nodes. If its case has lost data, it is a power loss too. So:
//!
//! | the system claims to survive | the verdict for counted cases |
//! |---|---|
//! | no kill of all nodes | unknown |
//! | such a kill, but no power loss | invalid if some case lost no data, else unknown |
//! | both | invalid |
//!
//! With named services, each has its own contract, and only one of them loses power in a crash.
//!
//! `read_contracts` looks up the claims at the start. `apply_contract` compares them with the cases
//! at the end, and leaves any fault that excuses them in `beyond_contract`.

use std::collections::BTreeSet;
use std::fmt::{self, Write};
use std::path::PathBuf;
use std::time::Instant;

use serde::Serialize;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::disk::crash::DiskModel;
use tribunal_plan::Plan;
use tribunal_plan::contract::beyond_contract_reason;
use tribunal_plan::folder::{RunFolder, write};
use tribunal_plan::system::SystemPlan;
use tribunal_report::files::CRASHES;
use tribunal_report::tested_program::TestedProgram;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{CliOutput, OutputFormat, joined};
use tribunal_terminal::units::{HumanTime, plural, times};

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
    /// True if a note already says that one of those clusters could not start.
    #[serde(skip)]
    pub has_dropout: bool,
    /// True if every disk was tried that one crash can leave in the disk model.
    pub is_exhaustive: bool,
    /// The work left undone, if the time was up before the search ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    untried: Option<Untried>,
    /// The smallest case of each likely cause, the smallest first.
    pub cases: Vec<CrashCase>,
    pub notes: Vec<String>,
    /// The fault that the violations need, if the system does not claim to survive it.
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

/// A crash is a kill of all nodes, and unless `model` is `Kill`, also a power loss. Returns the one
/// of these faults that the system does not claim to survive, if any.
fn find_excluded_fault(system: &SystemPlan, model: DiskModel) -> Option<FaultKind> {
    // For each kind of fault, the number of nodes on which the contract allows it.
    let budget = system.fault_budget();
    if model != DiskModel::Kill && budget.of(FaultKind::PowerLoss) == 0 {
        return Some(FaultKind::PowerLoss);
    }
    if budget.of(FaultKind::Kill) < system.nodes.into() {
        return Some(FaultKind::Kill);
    }
    None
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

    /// Notes which faults the system does not claim to survive. With one contract, that holds for
    /// all cases. With named services, a case depends on the contract of the service that lost
    /// power, so those go into `excluded_nodes`.
    fn read_contracts(&mut self, system: &SystemPlan, model: DiskModel) {
        if system.info.stack().is_none() {
            self.beyond_contract = find_excluded_fault(system, model).map(|it| it.to_string());
            self.survives_kills = find_excluded_fault(system, DiskModel::Kill).is_none();
            return;
        }

        // `alone` is the plan for a system that consists of only this service.
        for (service, alone) in system.services_alone() {
            // Every crash kills all services, and takes the power from only one.
            if let Some(fault) = find_excluded_fault(&alone, DiskModel::Kill) {
                self.beyond_contract = Some(format!("{fault} of {}", service.name));
            }
            if find_excluded_fault(&alone, model) == Some(FaultKind::PowerLoss) {
                let positions = service.nodes().map(|node| usize::from(node) - 1);
                self.excluded_nodes.extend(positions);
            }
        }
    }

    /// Settles `beyond_contract`, once the cases are known.
    ///
    /// A system may claim to survive kills, but not power losses. If a case lost no data, then a
    /// kill is enough to cause it, and the system has broken its contract after all.
    fn apply_contract(&mut self) {
        let needs_no_loss = |case: &CrashCase| case.is_counted && case.model == DiskModel::Kill;
        if self.survives_kills && self.cases.iter().any(needs_no_loss) {
            self.beyond_contract = None;
        } else if self.beyond_contract.is_none() {
            self.beyond_contract = self.find_excluded_loss();
        }
    }

    /// Returns a text such as `power-loss of db`, if every counted case needs a power loss of a
    /// service that does not claim to survive one.
    fn find_excluded_loss(&self) -> Option<String> {
        let mut services = BTreeSet::new();
        for case in self.cases.iter().filter(|it| it.is_counted) {
            if case.model == DiskModel::Kill || !self.excluded_nodes.contains(&case.node) {
                return None;
            }
            services.extend(&case.service);
        }

        if services.is_empty() {
            return None;
        }
        let services = joined(services, " and ");
        Some(format!("{} of {services}", FaultKind::PowerLoss))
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
        // The groups that are dropped no longer count among the violations.
        self.cases.truncate(CASES_MAX);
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
        let counted = self.cases.iter().filter(|it| it.is_counted);
        plural(counted.map(|it| it.count).sum::<u64>(), "violation")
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
        // A replay must not overwrite the report of its run.
        if !output.own.is_replay() {
            let json = serde_json::to_string_pretty(&output)?;
            write(&output.own.run.join(CRASHES), &json)?;
        }
        output.print(format, |_| text)
    }

    /// Returns whether this is the report of `tribunal replay`, which records no writes. A run
    /// whose time was up before its writes has none either, but has `untried` set.
    fn is_replay(&self) -> bool {
        self.writes == 0 && self.untried.is_none()
    }

    fn show_findings(&self, text: &mut String) -> fmt::Result {
        // A report with a case but no writes is that of `tribunal replay`. That is about one disk,
        // so it has room for the details.
        let is_detailed = self.writes == 0;
        for case in &self.cases {
            case.show(text, is_detailed)?;
        }

        for note in &self.notes {
            writeln!(text, "note: {note}")?;
        }
        if let Some(program) = &self.program {
            writeln!(text, "program: {program}")?;
        }
        Ok(())
    }

    /// Writes how many crashes and disks were tried.
    fn show_coverage(&self, text: &mut String, began: Instant) -> fmt::Result {
        if self.crash_points > 0 {
            let writes = plural(self.writes, "write");
            let points = plural(self.crash_points, "crash point");
            let disks = plural(self.disks, "different disk");
            let tried = format!("{writes}, {points}, {disks} ({})", self.disk);
            let time = HumanTime(began.elapsed());
            writeln!(text, "{tried}; seed {}; {time}", self.seed)?;
        }

        if !self.services.is_empty() {
            let counts = self.services.iter().map(|service| {
                let (tried, all) = (service.crash_points, service.all_crash_points);
                format!("{tried} of {all} at {}", service.name)
            });
            writeln!(text, "crash points: {}", joined(counts, ", "))?;
        }

        if self.recovery_crashes + self.first_start_crashes > 0 {
            let recoveries = times(self.recovery_crashes);
            let start = times(self.first_start_crashes);
            writeln!(
                text,
                "recoveries were crashed {recoveries}, and the first start {start}"
            )?;
        }
        Ok(())
    }

    /// Writes the verdict, and what to try next.
    fn show_verdict(
        &self,
        text: &mut String,
        verdict: Conclusion,
        reason: Option<&str>,
    ) -> fmt::Result {
        let about = match verdict {
            Conclusion::Invalid => &self.violations(),
            Conclusion::Unknown => reason.unwrap_or_default(),
            _ if !self.cases.is_empty() => {
                "on the disks that were tried, but for the refusals above"
            }
            _ if self.is_exhaustive => "on every disk",
            _ => "on the disks that were tried, which are not all possible ones",
        };
        writeln!(text, "verdict: {verdict}: {about}")?;

        // `kept` is set if the files of a case were saved for the user to inspect.
        let is_not_kept = |case: &CrashCase| case.is_counted && case.kept.is_none();
        if self.crash_points > 0 && self.cases.iter().any(is_not_kept) {
            let seed = self.seed;
            writeln!(
                text,
                "next: add --seed {seed} --keep-disks to keep these disks"
            )?;
        } else if verdict == Conclusion::Valid && self.disk == "ext4" {
            text.push_str("next: --kill, --disk posix, or more --writes to reach a checkpoint\n");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn a_contract_excuses_only_a_violation_that_needs_the_excluded_fault() {
        for (stands, model, expected) in [
            ("power-loss = 'none'", "ext4", Some("power-loss")),
            ("power-loss = 'none'", "kill", None),
            (
                "kill = 'none', power-loss = 'none'",
                "kill",
                Some("power-loss"),
            ),
            ("power-loss = 'all'", "ext4", None),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let manifest = format!(
                "version = 1\nname = 'kv'\nclient.speaks = 'redis'\ncontract.stands = {{ {stands} }}\n\
                 node = {{ command = ['true'], ports = [7000] }}"
            );
            std::fs::write(folder.path().join("system.toml"), manifest).unwrap();
            let plan = resolved(json!({ "system": folder.path(), "faults": "none" })).unwrap();

            let mut report = CrashReport::default();
            report.read_contracts(&plan.system, DiskModel::Ext4);
            let case = json!({
                "crash": "", "node": 0, "model": model, "calls": [], "says": "n1 does not start",
                "witness": null, "count": 1, "is_counted": true, "kept": null,
            });
            report.add(serde_json::from_value(case).unwrap());

            report.apply_contract();
            assert_eq!(
                report.beyond_contract.as_deref(),
                expected,
                "{stands} {model}"
            );
        }
    }
}
