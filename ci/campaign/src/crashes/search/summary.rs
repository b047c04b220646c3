//! Completes the report of `tribunal crashes` when its search has ended: how many crash points were
//! tried, and how much work was left undone.

use std::time::{Duration, Instant};

use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_terminal::exit::Conclusion;

use super::{DiskStatus, Search};
use crate::crashes::report::{CrashReport, ServiceCoverage};
use crate::crashes::untried::Untried;

/// The time limit for counting the crashes that are left. A plan can have millions.
const COUNTING_TIME: Duration = Duration::from_millis(300);

impl Search<'_> {
    pub fn into_report(mut self) -> CrashReport {
        self.add_unproved_refusals();

        let (tried, points) = (self.tried_points.len(), self.plan.points);
        self.report.crash_points = tried as u64;
        self.report.is_exhaustive &= self.running_jobs == 0 && !are_checkers_stopped();
        self.report.services = self.count_points_by_service();
        // With services, the search is never exhaustive. Say that `db` loses power, which kills
        // `app` at the same instant. Each call of `app` before that instant gives another disk, but
        // the search places such crashes only before the syncs of `app`.
        self.report.is_exhaustive &= self.report.services.is_empty();

        let has_tried_everything = self.has_no_jobs_left && tried == points;
        if self.has_run_out_of_time() && !has_tried_everything {
            let untried = self.count_untried();
            self.report.set_untried(untried);
        } else if tried < points {
            let note = format!("the search ended after {tried} of {points} crash points");
            self.report.notes.push(note);
        }

        if self.includes_recoveries
            && self.report.recovery_crashes == 0
            && self.report.verdict() == Conclusion::Valid
        {
            let note = "no recovery was crashed; a longer --for leaves time for that";
            self.report.notes.push(note.to_owned());
        }
        self.report
    }

    /// Adds each refusal to start whose control, the same disk without the damage, had no time.
    fn add_unproved_refusals(&mut self) {
        for status in self.disks.values_mut() {
            if let DiskStatus::Running(waiting) = status {
                self.refusals
                    .extend(waiting.drain(..).filter_map(|it| it.refusal));
            }
        }
        for refusal in self.refusals.drain(..) {
            let why = "the time was up before a start without that damage";
            self.report.add_unproved(refusal, why);
        }
    }

    fn count_points_by_service(&self) -> Vec<ServiceCoverage> {
        let calls = &self.run.recording.calls;
        let mut services = Vec::new();
        for target in &self.run.targets {
            let Some(name) = &target.name else { continue };
            let is_in_service = |call: &&usize| target.nodes.contains(&calls[**call].node);
            let plan = self.run.plan_crashes(std::slice::from_ref(&target.nodes));
            services.push(ServiceCoverage {
                name: name.clone(),
                crash_points: self.tried_points.iter().filter(is_in_service).count(),
                all_crash_points: plan.points,
            });
        }
        services
    }

    /// Counts the crashes without a result, and estimates their time from the pace so far.
    fn count_untried(&mut self) -> Untried {
        let spent = self.times.began.elapsed();
        let per_crash = match self.finished_scenarios {
            // A disk may need two starts.
            0 => 2 * self.times.start,
            finished_scenarios => self.search_began.elapsed() / finished_scenarios,
        };

        let mut crashes = self.running_jobs + self.recoveries.waiting_jobs();
        let counting = Instant::now();
        let is_plan_counted = self.plan.by_ref().all(|_| {
            crashes += 1;
            counting.elapsed() < COUNTING_TIME
        });

        let points = (self.plan.points - self.tried_points.len()) as u64;
        let is_complete = is_plan_counted && !self.recoveries.has_unrecorded();
        Untried::in_search(spent, per_crash, points, crashes as u64, is_complete)
    }
}
