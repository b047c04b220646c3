//! Runs the plans that the search of `tribunal shrink` proposes, and prints its progress.
//!
//! The search has several *phases*, such as "fewer faults". It calls `begin_step` at the start of
//! each phase, `run` once or more for each plan, and then `on_decision`. The search *accepts* a
//! smaller plan that still has the `Target`, the original failure, and goes on from that plan.

use std::time::{Duration, Instant};

use tribunal_campaign::block_on;
use tribunal_campaign::run::FaultSource;
use tribunal_campaign::shrink::search::{PlanOutcome, PlanRunner};
use tribunal_campaign::shrink::tally::RunTally;
use tribunal_cluster::progress::RunProgress;
use tribunal_plan::Plan;
use tribunal_report::rounds::count_met;
use tribunal_report::run::RunReport;
use tribunal_terminal::exit::{Conclusion, UsageError};
use tribunal_terminal::units::{HumanTime, Time};

use super::budget::TimeBudget;
use super::folders::{RunFolders, has_failed};
use super::report::PlanSize;
use super::target::Target;
use crate::commands::campaigns::single;

pub(super) struct ShrinkRunner {
    pub(super) target: Target,
    pub(super) budget: TimeBudget,
    pub(super) folders: RunFolders,
    phase: SearchPhase,
    pub(super) finished_runs: u32,
    /// The error of the last run that could not be finished.
    pub(super) last_error: Option<anyhow::Error>,
}

/// The current phase of the search, for progress lines.
struct SearchPhase {
    name: &'static str,
    /// The numbers of runs and of accepted plans when the phase began.
    runs_before: u32,
    accepted_before: usize,
}

impl PlanRunner for ShrinkRunner {
    /// Runs a plan once, if that leaves time for `reserved_runs` more runs. The outcome counts the
    /// run's rounds, and whether it failed the target's checker.
    fn run(&mut self, plan: &Plan, reserved_runs: u32) -> PlanOutcome {
        let Some(time) = self.budget.time_for(plan, reserved_runs) else {
            self.budget.note_shortage();
            return PlanOutcome::TimeUp;
        };
        let report = match self.execute(plan, time) {
            Ok(report) => report,
            Err(error) => {
                // A usage error only means that this plan is not allowed, so it needs no message.
                if error.downcast_ref::<UsageError>().is_none() {
                    eprintln!("a run could not be finished, and does not count: {error:#}");
                }
                self.last_error = Some(error);
                // `NoTest` means that the run says nothing about the bug.
                return PlanOutcome::NoTest;
            }
        };
        self.finished_runs += 1;
        let mut tally = tally_rounds(&report);
        let took = Duration::from_secs_f64(report.seconds);
        // A scenario may ask for new nodes in each round. The start and the stop of the nodes are
        // then part of the round, so the run has no overhead.
        let scenarios = plan.faults.playlist.as_ref();
        if scenarios.is_some_and(|it| it.has_fresh_rounds()) {
            tally.time = took;
        }
        self.budget.overhead = took.saturating_sub(tally.time);

        if has_failed(&report, &self.target.checker) {
            let has_target_kind = report.checks.iter().any(|it| self.target.is_met_by(it));
            // The search adds up the tallies of a plan's runs, so each count here is 0 or 1.
            tally.fails = 1;
            tally.other_kinds = u32::from(!has_target_kind);
            // If a failure comes before the first round, more rounds will not help the test.
            tally.early_fails = u32::from(report.rounds.is_empty());
            self.budget.last_failure_time = Some(took);

            self.folders.add_failing_run(report, has_target_kind);
            return PlanOutcome::Ran(tally);
        }

        let verdict = report.verdict;
        self.folders.add_other_run(report);

        // The target did not come back. If the time limit has shortened the load, the plan might
        // still have failed later, so this run must not count against it.
        let is_cut_short = time < plan.time.length.0;
        if is_cut_short {
            self.budget.note_shortage();
        }
        match verdict {
            _ if self.budget.interrupt.is_set() || is_cut_short => PlanOutcome::TimeUp,
            Conclusion::Unknown => PlanOutcome::NoTest,
            Conclusion::Valid | Conclusion::Invalid => PlanOutcome::Ran(tally),
        }
    }

    fn begin_step(&mut self, name: &'static str) {
        let accepted = self.folders.of_accepted_plans.len();
        let runs = self.finished_runs - self.phase.runs_before;
        // Report the previous phase if it ran plans and accepted none.
        if runs > 0 && accepted == self.phase.accepted_before {
            self.print_phase_result(&format!("nothing smaller fails as soon; runs: {runs}"));
        }
        self.phase = SearchPhase {
            name,
            runs_before: self.finished_runs,
            accepted_before: accepted,
        };
    }

    /// Returns the index of the scenario in which the last accepted plan failed.
    fn failed_script(&self) -> Option<usize> {
        let report = self.folders.of_accepted_plans.last()?;
        let likeliest_round = report.failed_in.as_ref()?.suspects[0];
        // The report numbers the scenarios from 1.
        Some(report.rounds[likeliest_round].script - 1)
    }

    fn on_decision(&mut self, plan: &Plan, tally: RunTally, is_accepted: bool) {
        let Some(report) = self.folders.of_current_plan.take() else {
            return;
        };
        if !is_accepted {
            return self.folders.discard(&report);
        }
        self.folders.of_accepted_plans.push(report);

        // The original run may have gone on long enough to show a worse kind of anomaly. If no
        // failing run of this plan showed that kind, stop asking for it.
        if tally.other_kinds == tally.fails {
            self.target.kind = None;
            eprintln!("  another kind of violation comes first, so any kind counts");
        }
        let size = PlanSize::of(plan, tally.time_to_fail());
        self.print_phase_result(&format!("{size}; failed in {} rounds", tally.rate()));
    }
}

impl ShrinkRunner {
    pub(super) fn new(target: Target, budget: TimeBudget, folders: RunFolders) -> ShrinkRunner {
        ShrinkRunner {
            target,
            budget,
            folders,
            phase: SearchPhase {
                name: "the suspects",
                runs_before: 0,
                accepted_before: 0,
            },
            finished_runs: 0,
            last_error: None,
        }
    }

    /// Prints the result of a phase, with the elapsed time and the limit.
    fn print_phase_result(&self, what: &str) {
        let passed = HumanTime(self.budget.began.elapsed()).to_string();
        eprintln!(
            "{passed:>8} of {}  {}: {what}",
            Time(self.budget.limit),
            self.phase.name
        );
    }

    /// Runs a plan on real processes, with a load of the length `time`.
    fn execute(&self, plan: &Plan, time: Duration) -> anyhow::Result<RunReport> {
        let mut timed_plan = plan.clone();
        timed_plan.time.length = Time(time);
        let progress_label = format!("{}, run {}", self.phase.name, self.finished_runs + 1);
        let progress = RunProgress::new(Instant::now(), Some(progress_label));
        let (out, interrupt) = (&self.folders.out, self.budget.interrupt.clone());
        let leave_running = false;
        let run = single::run(
            &timed_plan,
            FaultSource::Plan,
            out,
            leave_running,
            interrupt,
            progress,
        );
        let (report, _) = block_on(run)??;
        Ok(report)
    }
}

/// Counts the rounds of one run. The caller adds the failures.
fn tally_rounds(report: &RunReport) -> RunTally {
    let rounds = &report.rounds;
    let from_ms = rounds.first().map_or(0, |it| it.from_ms);
    let until_ms = rounds.last().map_or(0, |it| it.until_ms);

    // A round is *met* if none of its `await` steps ran out of time, and otherwise *missed*. The
    // failure itself may have made the last round miss, so that round always counts as met.
    let before_last = &rounds[..rounds.len().saturating_sub(1)];
    let missed = before_last.len() - count_met(before_last);

    // If each round has fresh nodes, `rounds` has only those of the last cluster, and
    // `earlier_rounds` counts the rest.
    RunTally {
        runs: 1,
        rounds: (rounds.len() - missed) as u32 + report.earlier_rounds.met,
        missed_rounds: missed as u32 + report.earlier_rounds.missed,
        time: Duration::from_millis(until_ms - from_ms),
        ..RunTally::default()
    }
}
