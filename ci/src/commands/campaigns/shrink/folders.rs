//! Removes the folders of the runs of `tribunal shrink`, as soon as they are not needed.
//!
//! In the end, two kinds stay: a failing run of the smallest plan, and one run for each other
//! checker that reported a violation on the way.

use std::path::PathBuf;

use tribunal_plan::folder;
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::Conclusion;

/// The runs whose folders still exist.
pub(super) struct RunFolders {
    /// The folder in which the runs get their folders.
    pub(super) out: PathBuf,
    /// A failing run of the plan that is being tried, if possible with the original kind of
    /// anomaly.
    pub(super) of_current_plan: Option<RunReport>,
    /// A failing run of each plan that the search has accepted, each smaller than the one before.
    pub(super) of_accepted_plans: Vec<RunReport>,
    /// A run for each other checker that reported a violation.
    pub(super) others: Vec<RunReport>,
}

impl RunFolders {
    pub(super) fn new(out: PathBuf) -> RunFolders {
        RunFolders {
            out,
            of_current_plan: None,
            of_accepted_plans: Vec::new(),
            others: Vec::new(),
        }
    }

    /// Adds a failing run of the current plan. Only one such run stays, and a run with the original
    /// kind of anomaly is preferred.
    pub(super) fn add_failing_run(&mut self, report: RunReport, has_target_kind: bool) {
        let unneeded = if has_target_kind || self.of_current_plan.is_none() {
            self.of_current_plan.replace(report)
        } else {
            Some(report)
        };
        if let Some(report) = unneeded {
            self.discard(&report);
        }
    }

    /// Adds a run without the original failure. It stays if it is the first to fail some other
    /// check.
    pub(super) fn add_other_run(&mut self, report: RunReport) {
        match report.first_check(Conclusion::Invalid).map(|it| it.checker) {
            Some(other) if !self.others.iter().any(|known| has_failed(known, other)) => {
                let run = report.run.display();
                eprintln!(
                    "  {run} failed the check {other} instead: a different finding, which is kept"
                );
                self.others.push(report);
            }
            _ => self.discard(&report),
        }
    }

    /// Returns the run of the accepted plan at `position`, and points `latest` at it. Removes the
    /// other runs with the original failure.
    ///
    /// That plan need not be the last: the search falls back on a larger plan if a smaller one does
    /// badly in its final runs.
    pub(super) fn take_smallest(&mut self, position: usize) -> RunReport {
        let report = self.of_accepted_plans.swap_remove(position);
        let unneeded = self.of_accepted_plans.iter().chain(&self.of_current_plan);
        unneeded.for_each(|run| self.discard(run));
        folder::point_latest(&self.out, &report.run);
        report
    }

    /// Removes the folder of a run.
    pub(super) fn discard(&self, report: &RunReport) {
        folder::remove(&self.out, &report.run);
    }
}

pub(super) fn has_failed(report: &RunReport, checker: &str) -> bool {
    let mut checks = report.checks.iter();
    checks.any(|check| check.checker == checker && check.verdict == Conclusion::Invalid)
}
