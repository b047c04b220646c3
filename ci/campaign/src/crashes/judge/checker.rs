//! Runs a built-in checker on a history that spans a simulated crash.
//!
//! A lost write shows up only as a stale read after the restart. So the checker must forbid stale
//! reads, even if the user chose an isolation level that allows them:
//!
//! | workload | the user's choice | checker |
//! |---|---|---|
//! | a register or a set | `--spec regular` or `safe` | that model |
//! | transactions | strict serializability, or a single client | strict serializability |
//! | transactions | any other level | strong snapshot isolation |
//! | any other | anything | the workload's usual checker |

use tribunal_checker::Verdict;
use tribunal_checker::checkers::Checker;
use tribunal_checker::total_queue::{self, DEQUEUE};
use tribunal_histories::{History, Kind};
use tribunal_judge::{history, large_values};
use tribunal_plan::Plan;
use tribunal_report::counterexample::Anomalies;
use tribunal_report::diagnosis;
use tribunal_terminal::output;
use tribunal_workload::Judge;

use crate::crashes::case::Violation;
use crate::crashes::report::CrashReport;

impl CrashReport {
    /// Runs the workload's built-in checker on a history.
    pub(super) fn run_checker(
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
        let outcome = checker.judge(combined, meaning_of_nil, algorithm, plan.checks.limits());
        // The checker may have called the user's model. Report a mistake of that program first.
        plan.load.check_own_programs()?;
        let outcome = outcome.map_err(|error| history::misfit_error(&error, combined))?;

        let context = diagnosis::Context {
            ends_at_rest: has_final_reads,
            ..diagnosis::Context::NONE
        };
        let (kind, says, anomalies) = match diagnosis::diagnose(combined, &outcome, context) {
            Some(found) => (
                Some(found.headline.kind),
                found.headline.text,
                found.anomalies,
            ),
            None => (None, outcome.about.clone(), Anomalies::default()),
        };

        // An unknown verdict is a doubt. But without final reads it is expected, and the same
        // operations are checked again after the restarts, with such reads.
        let is_undecided = outcome.reason.is_some();
        let is_queue = matches!(checker, Checker::Drained | Checker::Delivered(_));
        if is_undecided && has_final_reads {
            let is_explained = is_queue && does_crash_explain_missing(combined)?;
            if !is_explained {
                self.add_doubt(outcome.reason);
            }
        }

        Ok(outcome.witness.map(|(witness, shown)| Violation {
            kind,
            says,
            witness: Some(witness),
            broken_keys: outcome.broken,
            large_values: large_values::first_remark(&anomalies, combined, plan),
            // If the anomalies are convincing by themselves, leave out the checker's own drawing.
            shown: if anomalies.are_complete {
                anomalies.show("", output::Detail::Summary, output::width())
            } else {
                shown
            },
            ..Violation::default()
        }))
    }
}

/// Chooses the checker as in the table above. Returns `None` if no built-in checker checks the
/// workload's history.
fn checker_against_stale_reads(plan: &Plan) -> Option<Checker> {
    let chosen = plan.checks.judge;
    // `crashes` has refused the weaker models that allow stale reads at its start.
    if let Judge::History(checker @ Checker::Weaker { .. }) = chosen {
        return Some(checker);
    }

    let usual = plan.load.workload.judge_of_run();
    let raised = match usual {
        Judge::History(Checker::Level(_)) => {
            let strict = usual.at_level("strict-serializable");
            // With one client, transactions never overlap, so any system can meet that level.
            if chosen == strict || plan.load.concurrency == 1 {
                strict
            } else {
                usual.at_level("strong-snapshot-isolation")
            }
        }
        _ => usual,
    };
    match raised {
        Judge::History(checker) => Some(checker),
        Judge::Detection | Judge::OwnCheck | Judge::Tests | Judge::Properties => None,
    }
}

/// Returns whether the crash explains all elements that are missing from the emptied queues.
///
/// A correct queue removes an element before it responds. If the crash comes in between, the
/// element is gone, although no client has received it. The checker of queues says unknown, and not
/// valid, whenever it excuses a missing element. That doubt should stay only if a dequeue lost its
/// response in some other way.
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
