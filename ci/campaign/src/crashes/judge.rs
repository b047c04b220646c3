//! Decides whether one restart in `tribunal crashes` shows a violation.
//!
//! The nodes were restarted on a *disk*, the files that a simulated crash leaves, and were asked to
//! read every key. Their responses are appended to the history up to the crash, and the workload's
//! checker checks the whole. A lost write then shows up as a stale read. Nodes that do not serve at
//! all are a violation too.
//!
//! `CrashReport::judge` takes these steps, and stops at the first violation:
//!
//! 1. `judge_answers` checks the responses, first with a built-in checker (`run_checker`), and then
//!    with the user's own checker, if there is one (`run_own_check`).
//! 2. `judge_failure` looks at why the nodes did not serve, if they did not.
//!
//! A step may be unable to decide. It then records its reason, a *doubt*, in the report's field
//! `unknown`, which makes the verdict unknown.

use tribunal_checker::Verdict;
use tribunal_checker::checkers::Checker;
use tribunal_checker::total_queue::{self, DEQUEUE};
use tribunal_histories::{Event, History, Kind};
use tribunal_judge::time_limit::are_checkers_stopped;
use tribunal_judge::{history, large_values, own_check};
use tribunal_plan::Plan;
use tribunal_report::counterexample::Anomalies;
use tribunal_report::diagnosis;
use tribunal_report::failure::Failure;
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output;
use tribunal_workload::Judge;

use super::case::{CrashCase, Violation};
use super::histories::history_across;
use super::recorded_run::RecordedRun;
use super::report::CrashReport;
use super::scenario::Scenario;
use super::trial::{Restart, RestartFailure};

/// Chooses a checker under which a read must see all acknowledged writes. Under a weak isolation
/// level, a lost commit would pass as a stale read, so such a level is raised. Returns `None` if no
/// built-in checker checks the workload's history.
///
/// A `Judge` says how a workload is checked. `plan.checks.judge` is the one that the user chose.
fn checker_against_stale_reads(plan: &Plan) -> Option<Checker> {
    // Keep a register model that is weaker than linearizability. Only `regular` and `safe` get this
    // far, and both forbid stale reads. `crashes` has refused the others at its start.
    if let Judge::History(checker @ Checker::Weaker { .. }) = plan.checks.judge {
        return Some(checker);
    }

    // For transactions, use strict serializability if the system promises it. With one client,
    // transactions never overlap, so any system can meet it. Otherwise use strong snapshot
    // isolation, which also forbids stale reads.
    let default = plan.load.workload.judge_of_run();
    let strict = default.at_level("strict-serializable");
    let can_be_strict = plan.checks.judge == strict || plan.load.concurrency == 1;
    let raised = match default {
        Judge::History(Checker::Level(_)) if can_be_strict => strict,
        Judge::History(Checker::Level(_)) => default.at_level("strong-snapshot-isolation"),
        _ => default,
    };
    match raised {
        Judge::History(checker) => Some(checker),
        Judge::Detection | Judge::OwnCheck | Judge::Tests | Judge::Properties => None,
    }
}

/// Returns whether the crash explains all elements that are missing from the emptied queues. A
/// correct queue removes an element before it responds. If the crash comes in between, the element
/// is gone, although no client has received it. A dequeue that lost its response in any other way
/// leaves a doubt.
fn does_crash_explain_missing(history: &History) -> anyhow::Result<bool> {
    // The checker excuses one missing element for each dequeue of unknown outcome. A dequeue that
    // the crash cut off has no completion at all, while the others have ended as `info`. Mark those
    // others as failed. If the history is still not invalid, the crash is excuse enough.
    let mut only_crash_excuses = history.clone();
    for event in &mut only_crash_excuses.events {
        if event.f == DEQUEUE && event.kind == Kind::Info {
            event.kind = Kind::Fail;
        }
    }

    let verdict = total_queue::check(&only_crash_excuses)?.verdict;
    Ok(!matches!(verdict, Verdict::Invalid(_)))
}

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
        // `refusal` is a note that a node has asked for them, which may be why it did not serve.
        // But if the report has this note already, the node also asked while the workload was
        // recorded. It served then, so it can do without these calls.
        if let Some(refusal) = restart.refusal
            && !self.notes.iter().any(|note| note == refusal)
        {
            self.unknown = Some(format!("{refusal}. After that, {why}"));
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

    /// Runs the workload's built-in checker on a history.
    fn run_checker(
        &mut self,
        plan: &Plan,
        combined: &History,
        has_final_reads: bool,
    ) -> anyhow::Result<Option<Violation>> {
        let Some(checker) = checker_against_stale_reads(plan) else {
            return Ok(None);
        };
        // Keep the history's own meaning of nil, and leave the algorithm to the checker.
        let (meaning_of_nil, algorithm) = (None, None);
        let judged = checker.judge(combined, meaning_of_nil, algorithm, plan.checks.limits());
        // The checker may have called the user's model. Report a mistake of that program first.
        plan.load.check_own_programs()?;
        let judged = judged.map_err(|error| history::misfit_error(&error, combined))?;

        let context = diagnosis::Context {
            ends_at_rest: has_final_reads,
            ..diagnosis::Context::NONE
        };
        let (kind, says, anomalies) = match diagnosis::diagnose(combined, &judged, context) {
            Some(found) => (
                Some(found.headline.kind),
                found.headline.text,
                found.anomalies,
            ),
            None => (None, judged.about.clone(), Anomalies::default()),
        };

        // An unknown verdict is a doubt, with two exceptions. Without final reads it is expected,
        // and the same operations are checked again after the restarts, with such reads. And a
        // queue may lack elements only because of the crash.
        let is_undecided = judged.reason.is_some();
        let is_queue = matches!(checker, Checker::Drained | Checker::Delivered(_));
        if is_undecided && has_final_reads {
            let is_explained = is_queue && does_crash_explain_missing(combined)?;
            if !is_explained {
                self.add_doubt(judged.reason);
            }
        }

        Ok(judged.witness.map(|(witness, shown)| Violation {
            kind,
            says,
            witness: Some(witness),
            broken_keys: judged.broken,
            large_values: large_values::first_remark(&anomalies, combined, plan),
            shown: if anomalies.are_complete {
                anomalies.show("", output::Detail::Summary, output::width())
            } else {
                shown
            },
            ..Violation::default()
        }))
    }
}
