//! Decides whether one restart in `tribunal crashes` shows a violation.
//!
//! The nodes were restarted on a *disk*, the files that a simulated crash leaves, and were asked to
//! read every key. Their responses are appended to the history up to the crash, and the workload's
//! checker checks the whole. A lost write then shows up as a stale read. Nodes that do not serve at
//! all are a violation too.
//!
//! These steps stop at the first violation:
//!
//! 1. `judge_answers` checks the responses, first with a built-in checker (the module `checker`),
//!    and then with the user's own checker, if there is one.
//! 2. `judge_failure` looks at why the nodes did not serve, if they did not.
//!
//! A step may be unable to decide. It then records its reason, a *doubt*, in the report's field
//! `unknown`, which makes the verdict unknown.

mod checker;

use tribunal_histories::{Event, History};
use tribunal_judge::own_check;
use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_plan::Plan;
use tribunal_report::failure::Failure;
use tribunal_terminal::exit::Conclusion;

use super::case::{CrashCase, Violation};
use super::histories::history_across;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::scenario::Scenario;
use super::trial::{Restart, RestartFailure};

impl RecordedRun {
    /// Returns a *case*, a violation together with its cause, if the restart has one. `scenario`
    /// holds the one or two crashes that led to the disk.
    pub fn judge(
        &self,
        scenario: &Scenario,
        restart: &Restart,
        report: &mut CrashReport,
    ) -> anyhow::Result<Option<CrashCase>> {
        let before = self.history_before(scenario);
        let violation = report.judge(&self.plan, &before, restart)?;
        Ok(violation.map(|violation| CrashCase::new(self, scenario.clone(), before, violation)))
    }
}

impl CrashReport {
    /// Returns the violation, if any, of a restart after this history. If that cannot be decided,
    /// makes the verdict unknown.
    pub fn judge(
        &mut self,
        plan: &Plan,
        before: &History,
        restart: &Restart,
    ) -> anyhow::Result<Option<Violation>> {
        // On some disks the nodes are killed again after their responses, and start a second time.
        // Check the starts in order, so that wrong responses of the first start are reported before
        // anything that the second did.
        let mut events_so_far = Vec::new();
        for (start, answers) in restart.answers.iter().enumerate() {
            events_so_far.extend_from_slice(answers);
            if let Some(mut violation) = self.judge_answers(plan, before, &events_so_far)? {
                violation.is_after_second_kill = start > 0;
                return Ok(Some(violation));
            }
        }

        Ok(self.judge_failure(restart))
    }

    /// Returns a violation if the nodes did not serve, and neither the harness nor the host is to
    /// blame.
    fn judge_failure(&mut self, restart: &Restart) -> Option<Violation> {
        let RestartFailure {
            failure: Failure { kind, text: why },
            is_early_timeout,
            shortage,
        } = restart.failure.as_ref()?;

        // The harness blocks io_uring and asynchronous I/O, because it cannot record their writes.
        // The note says that a node has asked for them, which may be why it did not serve. But if
        // the report has this note already, the node also asked while the workload was recorded. It
        // served then, so it can do without these calls.
        if let Some(blocked_calls) = restart.refusal
            && !self.notes.iter().any(|note| note == blocked_calls)
        {
            // Unlike `add_doubt`, this replaces any earlier doubt.
            self.unknown = Some(format!("{blocked_calls}. After that, {why}"));
            return None;
        }

        // The host was short of a resource, so the node may only have been slow.
        if let Some(shortage) = shortage {
            let doubt = format!("a restart missed its time limit, but {shortage}");
            self.note_once(doubt.clone());
            self.add_doubt(Some(doubt));
            return None;
        }

        // If a start has given responses, then the failed start was the second.
        let is_after_second_kill = !restart.answers.is_empty();
        let mut says = why.clone();
        if is_after_second_kill {
            says.insert_str(0, "One restart later: ");
        }
        Some(Violation {
            kind: Some(kind.clone()),
            says,
            is_after_second_kill,
            // The wait was shorter than the system's limit, so the violation needs confirming.
            is_early_timeout: *is_early_timeout,
            ..Violation::default()
        })
    }

    /// Checks the history `before` the crash together with the clients' events `after` the restart,
    /// which are the *final reads*. With an empty `after`, this checks the recorded workload by
    /// itself, before any crash is tried.
    pub fn judge_answers(
        &mut self,
        plan: &Plan,
        before: &History,
        after: &[Event],
    ) -> anyhow::Result<Option<Violation>> {
        let combined = history_across(before, after, plan.load.workload);
        let has_final_reads = !after.is_empty();
        if let Some(violation) = self.run_checker(plan, &combined, has_final_reads)? {
            return Ok(Some(violation));
        }
        // The user's checker may rely on final reads, which only a restart has.
        if !has_final_reads {
            return Ok(None);
        }
        self.run_own_check(plan, &combined)
    }

    /// Runs the user's own checker on a history, if there is such a program.
    fn run_own_check(
        &mut self,
        plan: &Plan,
        combined: &History,
    ) -> anyhow::Result<Option<Violation>> {
        let Some(programs) = plan.load.workload.own else {
            return Ok(None);
        };
        let Some(check) = own_check::check_history(programs, combined, plan.checks.timeout.0)?
        else {
            return Ok(None);
        };

        if check.verdict != Conclusion::Invalid {
            self.add_doubt(check.reason);
            return Ok(None);
        }
        Ok(Some(Violation {
            kind: check.kind,
            says: check.says.unwrap_or_default(),
            witness: check.witness,
            shown: check.shown.unwrap_or_default(),
            ..Violation::default()
        }))
    }

    /// Keeps the first doubt. A checker that was stopped by the deadline or Ctrl-C leaves none: its
    /// disk is reported as not tried.
    fn add_doubt(&mut self, reason: Option<String>) {
        if self.unknown.is_none() && !are_checkers_stopped() {
            self.unknown = reason;
        }
    }
}
