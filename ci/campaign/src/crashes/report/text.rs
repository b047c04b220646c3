//! Writes the report of `tribunal crashes` for a terminal: the findings, how much was tried, and
//! the verdict. `tribunal replay` prints the same report for one saved disk, with no recorded
//! writes and no crash points.

use std::fmt::{self, Write};
use std::time::Instant;

use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::joined;
use tribunal_terminal::units::{HumanTime, plural, times};

use super::CrashReport;
use crate::crashes::case::CrashCase;

impl CrashReport {
    pub(super) fn show_findings(&self, text: &mut String) -> fmt::Result {
        // A case without recorded writes comes from a replay. One disk leaves room for the details.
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
    pub(super) fn show_coverage(&self, text: &mut String, began: Instant) -> fmt::Result {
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
    pub(super) fn show_verdict(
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

        // `kept` is set if the files of a case were saved. A replay's disk is saved already.
        let is_not_kept = |case: &CrashCase| case.is_counted && case.kept.is_none();
        let has_searched = self.crash_points > 0;
        if has_searched && self.cases.iter().any(is_not_kept) {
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
