//! Decides whether a violation that `tribunal crashes` has found counts, by starting the nodes on
//! its disk again.
//!
//! If a node misses a write twice on the same disk, the run is invalid. If it does so only once,
//! the verdict is unknown. The search through the disks waits less long than the system's limits
//! allow, and its clusters may disturb each other.

use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_nemesis::disk::crash::{CrashState, DiskModel};
use tribunal_terminal::units::Time;

use super::case::CrashCase;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::scenario::Scenario;
use super::trial::TrialCluster;

impl TrialCluster {
    /// Restarts on the disk of a case, and puts the result into the report. A violation counts only
    /// if the same disk shows it again.
    pub async fn confirm(
        &mut self,
        case: CrashCase,
        run: &RecordedRun,
        report: &mut CrashReport,
    ) -> anyhow::Result<()> {
        // A `Scenario` is the one or two crashes that led to the disk.
        let (scenario, _) = case.origin.as_ref().expect("the search found this case");
        // A refusal to start that may have an excuse is not held against the system, so it needs no
        // confirmation.
        if !case.is_counted {
            report.add(case);
            return Ok(());
        }

        // Try the same crash with nothing lost first. If that goes wrong too, the losses are not to
        // blame.
        let intact = Scenario::of(CrashState::with_nothing_lost(scenario.first.call));
        let mut suspects = vec![scenario];
        if scenario.first.model != DiskModel::Kill {
            suspects.insert(0, &intact);
        }

        let mut shortage = None;
        for suspect in suspects {
            let mut disk = run.trial_disk(suspect);
            // Forget the times so far, so that this start gets the system's full limits. Also kill
            // the nodes after their responses, and require them to answer once more.
            (self.slowest, disk.starts_twice) = (None, true);
            self.catch_up_time = Default::default();
            let Some(restart) = self.restart_on(&disk).await? else {
                self.add_unconfirmed(case, report);
                return Ok(());
            };
            if let Some(mut again) = run
                .judge(suspect, &restart, report)?
                .filter(|it| it.is_counted)
            {
                again.count = case.count;
                report.add(again);
                return Ok(());
            }
            shortage = restart.failure.and_then(|failure| failure.shortage);
        }

        if are_checkers_stopped() {
            self.add_unconfirmed(case, report);
            return Ok(());
        }

        let why = match shortage {
            Some(shortage) => format!("this could not be confirmed, because {shortage}"),
            None => "a second start on the same disk did not repeat this".to_owned(),
        };
        report.unknown = Some(format!("{why}: {}", case.violation.says));
        if report.jobs > 1 {
            let note = "several clusters ran at once; if they disturb each other, use --jobs 1";
            report.note_once(note.to_owned());
        }
        Ok(())
    }

    /// Puts back a case that had no time for its second start. The case counts, unless the nodes
    /// may only have been slow.
    fn add_unconfirmed(&self, case: CrashCase, report: &mut CrashReport) {
        let cause = if self.interrupt.is_signalled() {
            "interrupted"
        } else {
            "the time was up"
        };
        // In an early timeout, the search stopped waiting for the nodes before the system's limit.
        if !case.violation.is_early_timeout {
            report.note_once(format!("{cause}: a case was seen only once on its disk"));
            report.add(case);
            return;
        }

        let (limit, says) = (Time::rounded_up(self.restart_limit()), &case.violation.says);
        let why = format!(
            "{cause} before a slow restart got all of `limits.restart`, which needs {limit} more: {says}"
        );
        // Add a note as well, since the verdict shows no reason if another case counts.
        report.notes.push(why);
        report.unknown = Some(format!(
            "{cause} before a slow restart was confirmed; add {limit} to --for"
        ));
    }
}
