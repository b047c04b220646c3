//! Checks the keys of one round, between that round and the next. This check only ends a run early:
//! the verdict comes from the whole history. Its work depends on the workload's `Checker`:
//!
//! | checker | checks | after a round |
//! |---|---|---|
//! | `Order` | linearizability | ask the live check, which follows the history event by event; for registers, also find the `Severity` |
//! | `Converging` | CRDTs | nothing |
//! | `Drained`, `Delivered` | queues | run the checker, but ignore a lost element |
//! | `OffsetLog` | logs | run the checker; for a missing message, report `Behind` |
//! | `Weaker` | weaker register models | run the checker; for a missing write, report `Behind` |
//! | any other | | run the checker |
//!
//! `Behind` means that the data may still arrive. The run then reads those keys again, until they
//! have their writes or a limit passes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use tribunal_checker::checkers::{Checker, CheckerReport};
use tribunal_checker::{Limits, Spec};
use tribunal_histories::Value;
use tribunal_record::live_check::{RoundFinding, Severity};
use tribunal_report::anomaly::Anomaly;
use tribunal_report::diagnosis::{self, Context, find_lacking_keys};
use tribunal_report::failure::FailureKind;
use tribunal_report::witness::WitnessFields;

use crate::history::{ANY_ENGINE, NIL_AS_IN_HEADER};
use crate::key_index::KeyIndex;

/// The time limit for the check, which the next round waits for. A harder check is left to the end
/// of the run.
const CHECK_TIME_MAX: Duration = Duration::from_secs(5);

/// The time from which a check is slow. A bank or a queue uses the same keys in every round, so its
/// check grows with the run.
const SLOW_CHECK: Duration = Duration::from_millis(300);

/// After a slow check, rounds go unchecked for this many times its duration. Checks then take at
/// most a fifth of the time.
const SLOW_CHECK_BACKOFF: u32 = 4;

/// The name of a loss in the counterexamples of logs and queues.
const LOST: &str = "lost";

/// The checker for a `RoundChecker` that only consults the live check, and runs no check itself.
/// Any `Order` that is not about registers has that effect.
pub(crate) const ONLY_ASK_LIVE_CHECK: Checker = Checker::Order(Spec::Set);

pub struct RoundChecker {
    checker: Checker,
    limits: Limits,
    /// Finds the events of each key in the growing history file.
    index: KeyIndex,
    /// The earliest time for the next check. `None` before the first check.
    next_check: Option<Instant>,
}

impl RoundChecker {
    pub fn new(checker: Checker, mut limits: Limits, index: KeyIndex) -> RoundChecker {
        limits.time = limits.time.min(Some(CHECK_TIME_MAX));
        RoundChecker {
            checker,
            limits,
            index,
            next_check: None,
        }
    }

    /// Checks the round that has just ended. `refuted` are the keys for which the live check has
    /// found no order. Errors are left to the check after the run.
    pub fn check(&mut self, refuted: &BTreeSet<Value>) -> RoundFinding {
        match self.checker {
            Checker::Order(_) if refuted.is_empty() => RoundFinding::Nothing,
            Checker::Order(spec) if spec.is_register() => {
                self.classify(refuted).unwrap_or(RoundFinding::Violation)
            }
            Checker::Order(_) => RoundFinding::Violation,
            // The run compares the replicas of these workloads itself, with reads that are not in
            // the history.
            Checker::Converging(_) => RoundFinding::Nothing,
            _ => self.check_if_due(),
        }
    }

    fn check_if_due(&mut self) -> RoundFinding {
        let began = Instant::now();
        if self.next_check.is_some_and(|due| began < due) {
            return RoundFinding::Nothing;
        }
        let finding = self.check_new_keys().unwrap_or(RoundFinding::Nothing);

        let mut pause = Duration::ZERO;
        // The first check also covers the time before the load, in which many clients may have
        // raced for a few keys. So its duration says nothing about later checks, and causes no
        // pause.
        let is_first_check = self.next_check.is_none();
        if finding == RoundFinding::Nothing && began.elapsed() >= SLOW_CHECK && !is_first_check {
            pause = SLOW_CHECK_BACKOFF * began.elapsed();
        }
        self.next_check = Some(Instant::now() + pause);
        finding
    }

    /// Runs the checker on the keys that have had operations since the previous check.
    fn check_new_keys(&mut self) -> anyhow::Result<RoundFinding> {
        let keys = self.index.update()?;
        // Only a diagnosis needs the faults.
        let with_faults = false;
        let history = self.index.history_of(&keys, with_faults)?;
        let judged =
            self.checker
                .judge(&history, NIL_AS_IN_HEADER, ANY_ENGINE, self.limits.clone())?;

        Ok(match self.checker {
            // A queue may deliver the element again, and only draining it would tell.
            Checker::Drained | Checker::Delivered(_) if is_loss(&judged) => RoundFinding::Nothing,
            Checker::OffsetLog if is_loss(&judged) => RoundFinding::Behind(keys),
            _ if judged.witness.is_some() => RoundFinding::Violation,
            // This arm forgets no reads. `find_lacking_keys` goes by the last reads of each key.
            Checker::Weaker { .. } => match find_lacking_keys(&history) {
                lacking if lacking.is_empty() => RoundFinding::Nothing,
                lacking => RoundFinding::Behind(lacking),
            },
            // Keep the reads of a log. Its checker needs the earlier polls to know that no message
            // was skipped.
            Checker::OffsetLog => RoundFinding::Nothing,
            _ => {
                // Leave these reads out of later histories, to keep those short. Fewer reads can
                // only hide a violation, which the check after the run then finds.
                self.index.forget_reads(&keys);
                RoundFinding::Nothing
            }
        })
    }

    /// Finds the severity of the violations in the refuted registers that this round touched.
    ///
    /// At the end of a run, nodes whose last reads differ have diverged. But this run is not over,
    /// so one of them may only be behind. That takes up to two diagnoses:
    ///
    /// | assuming that the last reads are final | without that assumption | severity |
    /// |---|---|---|
    /// | only stale reads | | `StaleReads` |
    /// | diverged replicas | only stale reads | `Unclear` |
    /// | anything else, such as a lost write | | `Worse` |
    fn classify(&mut self, refuted: &BTreeSet<Value>) -> anyhow::Result<RoundFinding> {
        let keys_of_round = self.index.update()?;
        let keys: BTreeSet<Value> = keys_of_round.intersection(refuted).cloned().collect();
        let with_faults = true;
        let history = self.index.history_of(&keys, with_faults)?;
        let judged =
            self.checker
                .judge(&history, NIL_AS_IN_HEADER, ANY_ENGINE, self.limits.clone())?;

        let as_if_final = Context {
            ends_at_rest: true,
            ..Context::NONE
        };
        let Some(diagnosis) = diagnosis::diagnose(&history, &judged, as_if_final) else {
            return Ok(RoundFinding::Nothing);
        };

        let is_divergence =
            diagnosis.headline.kind == FailureKind::Anomaly(Anomaly::DivergedReplicas);
        let severity = if diagnosis.anomalies.has_only_stale_reads() {
            Severity::StaleReads
        } else if is_divergence
            && let Some(without_assumption) = diagnosis::diagnose(&history, &judged, Context::NONE)
            && without_assumption.anomalies.has_only_stale_reads()
        {
            Severity::Unclear
        } else {
            Severity::Worse
        };
        Ok(RoundFinding::WrongRegisters { keys, severity })
    }
}

fn is_loss(judged: &CheckerReport) -> bool {
    judged.witness.as_ref().is_some_and(|(witness, _)| {
        let fields = WitnessFields::of(witness);
        fields.anomaly.or(fields.property).as_deref() == Some(LOST)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};
    use tribunal_histories::{Kind, Recorder};
    use tribunal_workload::{Judge, named};

    use super::*;

    /// An operation's name, key, argument and result.
    type Operation = (String, Option<Value>, Value, Value);

    fn check_rounds(workload: &str, rounds: serde_json::Value) -> Vec<RoundFinding> {
        let workload = named(workload).unwrap();
        let Judge::History(checker) = workload.judge_of_run() else {
            panic!("it has no checker");
        };
        let folder = tempfile::tempdir().unwrap();
        let (path, header) = (folder.path().join("history"), workload.header(Value::Null));
        let recorder = Recorder::create(&path, &header).unwrap();
        let index = KeyIndex::open(&path, &header, workload).unwrap();
        let mut rounds_checker = RoundChecker::new(checker, Limits::default(), index);

        let mut findings = Vec::new();
        let rounds: Vec<Vec<Operation>> = from_value(rounds).unwrap();
        for round in rounds {
            for (f, key, argument, result) in round {
                let invoked = recorder
                    .invoke(0, &f, key.as_ref(), &argument, None)
                    .unwrap();
                recorder
                    .complete(invoked, Kind::Ok, &result, None, None)
                    .unwrap();
            }
            findings.push(rounds_checker.check_new_keys().unwrap());
        }
        findings
    }

    #[test]
    fn an_old_key_is_judged_by_its_old_writes_without_the_other_keys() {
        let first = json!([["append", 1, 10]]);
        let rounds = json!([
            [
                ["txn", null, first, first],
                [
                    "txn",
                    null,
                    [["r", 1, null], ["append", 2, 20]],
                    [["r", 1, [10]], ["append", 2, 20]]
                ]
            ],
            [["txn", null, [["r", 2, null]], [["r", 2, [20]]]]],
            [["txn", null, [["r", 1, null]], [["r", 1, []]]]],
        ]);
        assert_eq!(
            check_rounds("list-append", rounds),
            [
                RoundFinding::Nothing,
                RoundFinding::Nothing,
                RoundFinding::Violation
            ]
        );
    }

    #[test]
    fn an_element_that_a_later_read_may_find_is_no_violation_yet() {
        let log = json!([
            [["send", 1, 10, 0], ["send", 1, 11, 1], ["poll", 1, 0, []]],
            [["poll", 1, 0, [[0, 10], [1, 11]]]],
            [["send", 1, 12, 0]],
        ]);
        let behind = RoundFinding::Behind([Value::Int(1)].into());
        assert_eq!(
            check_rounds("log", log),
            [behind, RoundFinding::Nothing, RoundFinding::Violation]
        );

        let queue = json!([
            [["enqueue", 1, 10, 10], ["dequeue", 1, null, null]],
            [["dequeue", 1, null, 10], ["dequeue", 1, null, 10]],
        ]);
        assert_eq!(
            check_rounds("total-queue", queue),
            [RoundFinding::Nothing, RoundFinding::Violation]
        );
    }
}
