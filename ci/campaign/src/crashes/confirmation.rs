//! The last step of `tribunal crashes`: confirms each violation that it has found.
//!
//! The command tries many *disks*, each the files that a simulated crash leaves. To be quick, it
//! waits less long for a restart than the system's limits allow, and runs several clusters that may
//! disturb each other. Either can cause a false alarm. So the nodes start on the disk of each
//! `CrashCase` again, with no other cluster running and with their full limits:
//!
//! - If they fail again, with a wrong response or by not serving, the case counts.
//! - If they work, the verdict is unknown.
//! - If there is no time for the second try, the case counts, and the report notes that it was seen
//!   only once. But if the only violation was that a shortened wait ran out, the nodes may just
//!   have been slow. The verdict is then unknown.

use tribunal_conduct::sightings::save_suspicion;
use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_nemesis::disk::crash::{CrashState, DiskModel};
use tribunal_terminal::units::Time;

use super::case::CrashCase;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::scenario::Scenario;
use super::trial::TrialCluster;

impl TrialCluster {
    /// Restarts on the disk of a *case*, which is a violation with the crash that caused it. Adds
    /// the case to the report, or makes the verdict unknown.
    pub async fn confirm(
        &mut self,
        case: CrashCase,
        run: &RecordedRun,
        report: &mut CrashReport,
    ) -> anyhow::Result<()> {
        // A `Scenario` is the one or two crashes that led to the disk.
        let (scenario, _) = case.origin.as_ref().expect("the search found this case");
        // A node may refuse to start on some disks, such as one with zeros in its log. Such a case
        // is not held against the system, so it needs no confirmation.
        if !case.is_counted {
            report.add(case);
            return Ok(());
        }

        // The crash may have lost unsynced writes, unless it was a plain kill. Then first try the
        // same crash with nothing lost. If that goes wrong too, the losses are not to blame, and
        // the report gets this simpler case.
        let intact = Scenario::of(CrashState::with_nothing_lost(scenario.first.call));
        let mut candidates = vec![scenario];
        if scenario.first.model != DiskModel::Kill {
            candidates.insert(0, &intact);
        }

        // The kind of overload, if the last try timed out on an overloaded host.
        let mut shortage = None;
        for candidate in candidates {
            let mut disk = run.trial_disk(candidate);
            // Some damage shows only at the next recovery. So kill the nodes after their responses,
            // and start them again.
            disk.starts_twice = true;
            // Waits are shortened according to these times of earlier restarts. Forget them, to get
            // the full limits.
            self.slowest = None;
            self.catch_up_time = Default::default();
            // There is no result if the user interrupts the command, or its time is up.
            let Some(restart) = self.restart_on(&disk).await? else {
                self.add_unconfirmed(case, report);
                return Ok(());
            };
            if let Some(mut repeated) = run
                .judge(candidate, &restart, report)?
                .filter(|it| it.is_counted)
            {
                // Keep the number of crashes in which the search saw this kind of violation.
                repeated.count = case.count;
                // The contract may still excuse the case, which is decided at the end.
                save_suspicion(&self.folder, &repeated.violation.says);
                report.add(repeated);
                return Ok(());
            }
            shortage = restart.failure.and_then(|failure| failure.shortage);
        }

        // The violation has not shown again. That means nothing if the deadline has stopped the
        // checkers before they could find it.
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

    /// Reports a case that had no time for its second try. The case counts, unless the nodes
    /// may only have been slow.
    fn add_unconfirmed(&self, case: CrashCase, report: &mut CrashReport) {
        let cause = if self.interrupt.is_signalled() {
            "interrupted"
        } else {
            "the time was up"
        };
        // An early timeout is a shortened wait that ran out.
        if !case.violation.is_early_timeout {
            report.note_once(format!("{cause}: a case was seen only once on its disk"));
            report.add(case);
            return;
        }

        let (limit, says) = (Time::rounded_up(self.restart_limit()), &case.violation.says);
        let why = format!(
            "{cause} before a slow restart got all of `limits.restart`, which needs {limit} more: {says}"
        );
        // If another case counts, the verdict is invalid, and `unknown` is not shown. So add a note
        // as well.
        report.notes.push(why);
        report.unknown = Some(format!(
            "{cause} before a slow restart was confirmed; add {limit} to --for"
        ));
    }
}
