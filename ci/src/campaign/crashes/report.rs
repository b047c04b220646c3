//! The violations that crashes caused: grouped, and with the smallest case of each group.

use std::fmt::{self, Write};
use std::path::PathBuf;
use std::time::Instant;

use serde::Serialize;
use tribunal_nemesis::FaultKind;
use tribunal_nemesis::disk::crash::DiskModel;

use super::case::CrashCase;
use super::untried::Untried;
use crate::campaign::Plan;
use crate::campaign::folder::{RunFolder, write};
use crate::campaign::plan::contract::beyond_contract_reason;
use crate::report::files::CRASHES;
use crate::report::tested_program::TestedProgram;
use crate::terminal::exit::Conclusion;
use crate::terminal::output::{CliOutput, OutputFormat};
use crate::terminal::units::{HumanTime, plural, times};

/// How many cases are reported.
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
    /// `kill`, `ext4` or `posix`.
    disk: &'static str,
    pub writes: u32,
    /// The number of crash points that were tried.
    pub crash_points: u64,
    /// The number of different disks on which the nodes were started.
    pub disks: u64,
    /// The number of crashes during recoveries, and during the first start.
    pub recovery_crashes: u64,
    pub first_start_crashes: u64,
    /// The number of clusters that restarted at the same time.
    pub jobs: u64,
    /// Whether a note says that a further cluster failed.
    #[serde(skip)]
    pub has_dropout: bool,
    /// Whether these were all disks that one crash can leave in the model.
    pub is_exhaustive: bool,
    /// Set if the time was up before the search was.
    #[serde(skip_serializing_if = "Option::is_none")]
    untried: Option<Untried>,
    pub cases: Vec<CrashCase>,
    pub notes: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    beyond_contract: Option<String>,
    #[serde(skip)]
    pub unknown: Option<String>,
}

impl CrashReport {
    pub fn new(plan: &Plan, folder: &RunFolder, model: DiskModel) -> CrashReport {
        let (budget, nodes) = (plan.system.fault_budget(), plan.system.nodes.into());
        let losses = usize::from(model != DiskModel::Kill);
        let hit = [(FaultKind::PowerLoss, losses), (FaultKind::Kill, nodes)];
        let excess = hit.iter().find(|(fault, nodes)| budget.of(*fault) < *nodes);
        CrashReport {
            beyond_contract: excess.map(|(fault, _)| fault.to_string()),
            system: plan.system.info.name.clone(),
            bug: plan.system.bug.clone(),
            nodes: plan.system.nodes.into(),
            workload: plan.load.workload.name.to_owned(),
            set: plan.system.set.iter().map(ToString::to_string).collect(),
            seed: plan.seed,
            jobs: 1,
            run: folder.shown().to_owned(),
            disk: ["kill", "ext4", "ext4", "posix"][model as usize],
            ..CrashReport::default()
        }
    }

    pub fn add(&mut self, mut case: CrashCase) {
        if let Some(place) = self.cases.iter().position(|it| it.is_like(&case)) {
            let mut other = self.cases.remove(place);
            case.count += other.count;
            other.count = case.count;
            case = std::cmp::min_by_key(other, case, CrashCase::size);
        }
        self.cases.push(case);
        self.cases.sort_by_key(CrashCase::size);
        self.cases.truncate(CASES_MAX);
    }

    /// A crash point without a disk allows no valid verdict.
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

    pub fn violations(&self) -> String {
        let counted = self.cases.iter().filter(|it| it.is_counted);
        plural(counted.map(|it| it.count).sum::<u64>(), "violation")
    }

    pub fn verdict(&self) -> Conclusion {
        match (self.cases.iter().any(|it| it.is_counted), &self.unknown) {
            (true, _) => Conclusion::Invalid,
            (false, Some(_)) => Conclusion::Unknown,
            (false, None) => Conclusion::Valid,
        }
    }

    pub fn print(self, began: Instant, format: OutputFormat) -> anyhow::Result<Conclusion> {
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
        // A replay leaves the report of its run alone.
        if output.own.writes > 0 || output.own.untried.is_some() {
            let json = serde_json::to_string_pretty(&output)?;
            write(&output.own.run.join(CRASHES), &json)?;
        }
        output.print(format, |_| text)
    }

    fn show_findings(&self, text: &mut String) -> fmt::Result {
        // A replay records no writes. It is about one disk, so it has room for the details.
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

    /// Says how many crashes and disks were tried.
    fn show_coverage(&self, text: &mut String, began: Instant) -> fmt::Result {
        if self.crash_points > 0 {
            let writes = plural(self.writes, "write");
            let points = plural(self.crash_points, "crash point");
            let disks = plural(self.disks, "different disk");
            let tried = format!("{writes}, {points}, {disks} of the model {}", self.disk);
            let time = HumanTime(began.elapsed());
            writeln!(text, "{tried}; seed {}; {time}", self.seed)?;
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

    /// Gives the verdict, and says what to try next.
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
