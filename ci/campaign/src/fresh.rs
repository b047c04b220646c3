//! Splits a campaign file into several runs if a scenario has `fresh = true`, which gives each
//! round new nodes. New nodes have none of the earlier writes, so they need a history of their own.
//! A run has only one history, so each such round is a run.
//!
//! A `Script` is the steps of one scenario, and a `Playlist` is all scripts of the file. Take the
//! scripts A, B and C, of which only C is fresh and has two rounds. They form two *groups*, and
//! need three runs:
//!
//! ```text
//! group  A, B   one run, with all rounds of both
//! group  C      one run for its first round, and one for its second
//! ```
//!
//! That is one *pass*, and the file may ask for several.
//!
//! A round is *met* if all its steps were completed in time. Otherwise it has *missed* a step, and
//! is usually tried again.
//!
//! The caller makes the runs, with `next_plan` and `add` in turn. It stops when a run decides the
//! verdict, or when none is left. It keeps the folder of only one run: the one that decided, or
//! else usually the last. `sum_up` adds the others' totals to that run's report.

use std::collections::VecDeque;
use std::time::Duration;

use tribunal_plan::{Plan, SEED_MAX};
use tribunal_report::failure::FailureKind;
use tribunal_report::rounds::{EarlierRounds, count_met};
use tribunal_report::run::{Check, RunReport, overall_verdict};
use tribunal_report::scenarios::{ScenarioReport, ScenarioResult};
use tribunal_scripts::playlist::RoundCount;
use tribunal_scripts::{Playlist, Script};
use tribunal_terminal::exit::Conclusion;

/// The progress through the runs of one campaign file.
pub struct FreshRuns<'a> {
    plan: &'a Plan,
    playlist: &'a Playlist,
    /// The groups that are left in this pass. The first is the current one.
    groups: VecDeque<&'a [Script]>,
    /// The met and missed rounds of the current group. They decide when it has had enough runs.
    group_rounds: RoundCount,
    finished_passes: u32,
    finished_runs: u64,
    /// The met and missed rounds of all runs so far, for the report.
    total_rounds: EarlierRounds,
    /// The result of each scenario, over all runs so far.
    scenarios: Vec<ScenarioReport>,
}

impl<'a> FreshRuns<'a> {
    /// Returns `None` if no scenario needs fresh nodes, so that one run has all rounds.
    pub fn of(plan: &'a Plan) -> Option<FreshRuns<'a>> {
        let playlist = plan
            .faults
            .playlist
            .as_ref()
            .filter(|it| it.has_fresh_rounds())?;
        Some(FreshRuns {
            plan,
            playlist,
            groups: groups_of(playlist),
            group_rounds: RoundCount::default(),
            finished_passes: 0,
            finished_runs: 0,
            total_rounds: EarlierRounds::default(),
            scenarios: Vec::new(),
        })
    }

    /// Returns the plan of the next run, or `None` if all passes are done or the time is up.
    pub fn next_plan(&self, elapsed: Duration) -> Option<Plan> {
        let time = self.plan.time;
        // Without `--time`, the number of passes ends the campaign. With it, passes go on until the
        // time is up. The time `can_grow` only if the user has set none.
        let has_time_flag = !time.can_grow;
        let has_all_passes = !has_time_flag && self.finished_passes >= self.playlist.repeat.max(1);
        // The limit is `--time`, or else the time that a soak gives this campaign. The first run is
        // made in any case.
        let is_time_up = self.finished_runs > 0 && elapsed >= time.limit();
        if has_all_passes || is_time_up {
            return None;
        }

        let mut scripts = self.groups[0].to_vec();
        if scripts[0].is_fresh {
            scripts[0].rounds = 1;
        }
        let mut plan = self.plan.with_playlist(Playlist::new(scripts), None);
        if has_time_flag {
            // The new run lasts as long as its rounds need, but at most for the rest of `--time`.
            plan.time.most = time.length.0.saturating_sub(elapsed);
        }
        // With the same seed, a step such as `victim = any` would always choose the same node.
        plan.seed = plan.seed.wrapping_add(self.finished_runs) & SEED_MAX;
        Some(plan)
    }

    /// Counts a finished run. Returns `true` if it decides the verdict, so that no further run is
    /// to be made.
    pub fn add(&mut self, report: &RunReport, elapsed: Duration) -> bool {
        let met = count_met(&report.rounds);
        self.finished_runs += 1;
        self.total_rounds.met += met as u32;
        self.total_rounds.missed += (report.rounds.len() - met) as u32;
        report.scenarios.iter().for_each(|it| self.add_scenario(it));

        // The time limit may have cut this run short, so that it missed steps. That does not matter
        // after the first pass, in which every scenario has already had its rounds.
        if self.finished_passes > 0
            && elapsed >= self.plan.time.limit()
            && has_only_missed_steps(report)
        {
            return false;
        }

        let script = &self.groups[0][0];
        let is_missed = script.is_fresh && report.rounds.iter().any(|it| it.missed_step.is_some());
        // A fresh round that only missed a step is tried again. Any other problem is decisive.
        let can_retry = is_missed && has_only_missed_steps(report);
        if report.verdict != Conclusion::Valid && !can_retry {
            return true;
        }
        self.group_rounds.add(script, met > 0);
        // Give up if too many rounds of this script have missed a step.
        if self.group_rounds.has_given_up() {
            return true;
        }

        // A group that is not fresh has had all its rounds in this one run.
        if !script.is_fresh || !self.group_rounds.needs_more(script) {
            self.go_to_next_group();
        }
        false
    }

    fn add_scenario(&mut self, new: &ScenarioReport) {
        match self.scenarios.iter_mut().find(|it| it.name == new.name) {
            Some(known) if known.result == ScenarioResult::Reached => known.times += new.times,
            // A scenario is reached once a round is met. Until then, its latest result counts.
            Some(known) => known.clone_from(new),
            None => self.scenarios.push(new.clone()),
        }
    }

    fn go_to_next_group(&mut self) {
        self.group_rounds = RoundCount::default();
        self.groups.pop_front();
        if self.groups.is_empty() {
            self.groups = groups_of(self.playlist);
            self.finished_passes += 1;
        }
    }

    /// Adds the results of all other runs to the report of the run that is kept. Makes a valid
    /// verdict unknown if the rounds ended early.
    pub fn sum_up(self, report: &mut RunReport, is_interrupted: bool) {
        // The totals include this report's own rounds, so subtract those.
        let met = count_met(&report.rounds);
        report.earlier_rounds = EarlierRounds {
            met: self.total_rounds.met - met as u32,
            missed: self.total_rounds.missed - (report.rounds.len() - met) as u32,
        };
        report.scenarios = self.scenarios;
        if report.verdict != Conclusion::Valid {
            return;
        }

        // The rounds ended early after Ctrl-C, or if the time ran out in the first pass, before a
        // required scenario was finished.
        let mut left = self.groups.iter().copied().flatten();
        let reason = match left.find(|it| !it.is_optional) {
            _ if is_interrupted => {
                FailureKind::Interrupted.because("interrupted between two rounds")
            }
            Some(Script { name, .. }) if self.finished_passes == 0 => FailureKind::UnreachedStep
                .because(format!(
                    "{name} has not had all its rounds; raise --time, or leave it out"
                )),
            _ => return,
        };
        report
            .checks
            .push(Check::unknown("rounds", "the rounds ended early", reason));
        report.is_interrupted = is_interrupted;
        (report.verdict, report.reason) = overall_verdict(&report.checks);
    }
}

/// Puts each fresh script into a group of its own, and joins neighbours that are not fresh.
fn groups_of(playlist: &Playlist) -> VecDeque<&[Script]> {
    playlist
        .scripts
        .chunk_by(|one, next| !one.is_fresh && !next.is_fresh)
        .collect()
}

/// Returns whether the run's problems, if it has any, are only missed steps, or a history with
/// nothing to check. Such a run can be discarded without hiding a finding.
fn has_only_missed_steps(report: &RunReport) -> bool {
    let mut problems = report
        .checks
        .iter()
        .filter(|it| it.verdict != Conclusion::Valid);
    problems.all(|it| {
        matches!(
            it.kind,
            Some(FailureKind::UnreachedStep | FailureKind::NothingToCheck)
        )
    })
}
