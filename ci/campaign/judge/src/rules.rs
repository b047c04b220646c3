//! Gives each checker of a run its final verdict, from one table of rules. A test generates the
//! manual's tables from this one.
//!
//! A checker's result is a `Check`. A violation in it may not be the system's fault: an outage
//! proves nothing if the harness failed to heal a partition. So `Case::decide` finds the first rule
//! in `RULES` that fits the result, and tries the rule's *excuses* in order. The first that holds
//! turns invalid into unknown. The counterexample stays in the report.
//!
//! | excuse | holds if |
//! |---|---|
//! | `NotHealed` | a fault stayed in place |
//! | `CameBack` | the system served again once the clients stopped |
//! | `Damage`, `Reconfigured` | a node may need an operator, after damage or a change of members |
//! | `Overload` | the host was too busy |
//! | `Control` | the clients also fail on a fresh system without faults |
//! | `Contract` | the system does not claim to survive an injected fault |

mod excuses;

use tribunal_nemesis::FaultKind;
use tribunal_plan::Plan;
use tribunal_record::RunRecord;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::{
    ASSERTIONS, Check, DIGEST, EXPECT, INVARIANTS, LIVENESS, LOG, OWN_CHECK, PROPERTIES, TESTS,
};
use tribunal_terminal::exit::Conclusion;

pub use self::excuses::Excuse;
use self::excuses::Excuse::{
    CameBack, Contract, Control, Damage, NotHealed, Overload, Reconfigured,
};
use super::contract;
use super::liveness::Outage;

pub struct Rule {
    /// The observation, in the words of the manual.
    pub seen: &'static str,
    pub verdict: Conclusion,
    pub excuses: &'static [Excuse],
    pattern: Pattern,
}

/// The results of checkers that a rule applies to.
enum Pattern {
    /// A result of the liveness checker, in a run with this kind of outage.
    Outage(Outage),
    /// A counterexample from one of these checkers.
    EvidenceOf(&'static [&'static str]),
    /// A counterexample from any checker.
    AnyEvidence,
    /// A result whose `FailureKind` the function accepts. The kind says why the checker could not
    /// decide.
    Undecided(fn(&FailureKind) -> bool),
}

const fn invalid(seen: &'static str, pattern: Pattern, excuses: &'static [Excuse]) -> Rule {
    Rule {
        seen,
        verdict: Conclusion::Invalid,
        excuses,
        pattern,
    }
}

const fn unknown(seen: &'static str, pattern: Pattern) -> Rule {
    Rule {
        seen,
        verdict: Conclusion::Unknown,
        excuses: &[],
        pattern,
    }
}

/// Builds a `Pattern::Undecided` from a list of `FailureKind`s, as in `undecided!(Flood |
/// Backlog)`.
macro_rules! undecided {
    ($kinds:pat) => {
        Pattern::Undecided(|kind| {
            use FailureKind::*;
            matches!(kind, $kinds)
        })
    };
}

pub const RULES: &[Rule] = &[
    // The system did not serve.
    invalid(
        "the remaining nodes do not serve while a minority is down",
        Pattern::Outage(Outage::WithoutMinority),
        &[NotHealed, Overload, Control, Contract],
    ),
    invalid(
        "a restarted node hangs: it is not ready, and it makes no progress",
        Pattern::Outage(Outage::HungNode),
        &[Damage, Reconfigured, Overload, Contract],
    ),
    invalid(
        "a node is not ready after the last heal, or it keeps exiting",
        Pattern::Outage(Outage::UnreadyNode),
        &[NotHealed, Overload, Contract],
    ),
    invalid(
        "the whole cluster is down for longer than the recovery limit",
        Pattern::Outage(Outage::Total),
        &[NotHealed, CameBack, Damage, Overload, Control, Contract],
    ),
    invalid(
        "reads fail at one node for longer than the recovery limit",
        Pattern::Outage(Outage::ReadsAtNode),
        &[NotHealed, Damage, Overload, Control, Contract],
    ),
    invalid(
        "writes, or one operation such as `cas`, fail for longer than the recovery limit",
        Pattern::Outage(Outage::Operation),
        &[NotHealed, Damage, Reconfigured, Overload, Control, Contract],
    ),
    unknown(
        "one operation fails for longer than the recovery limit, but it is one of your own operations, or it often failed before the first fault",
        Pattern::Outage(Outage::DoubtfulOperation),
    ),
    // The system did something wrong.
    invalid(
        "your test command fails or times out",
        Pattern::EvidenceOf(&[TESTS]),
        &[Overload, Control, Contract],
    ),
    invalid(
        "the output of a scenario's command does not match its `expect`",
        Pattern::EvidenceOf(&[EXPECT]),
        &[Overload, Contract],
    ),
    invalid(
        "a node exits or panics unexpectedly",
        Pattern::EvidenceOf(&["crash"]),
        &[Contract],
    ),
    invalid(
        "a node logs a forbidden line, an assertion fails, or two log lines contradict each other",
        Pattern::EvidenceOf(&[LOG, ASSERTIONS, INVARIANTS]),
        &[Contract],
    ),
    invalid(
        "a node's trace differs from the steps of its state machine",
        Pattern::EvidenceOf(&["trace"]),
        &[Contract],
    ),
    // A property "of the end" must hold once faults and requests have stopped.
    invalid(
        "the traces violate one of your protocol's properties, or one of the end does not come true",
        Pattern::EvidenceOf(&[PROPERTIES]),
        &[Overload, Contract],
    ),
    invalid(
        "your own checker rejects the history",
        Pattern::EvidenceOf(&[OWN_CHECK]),
        &[Contract],
    ),
    invalid(
        "replicas hold different data, or a replica does not catch up after the last heal",
        Pattern::EvidenceOf(&[DIGEST]),
        &[Overload, Contract],
    ),
    invalid(
        "a transaction stays open, a failure detector is wrong, or fewer operations succeed than `--availability` requires",
        Pattern::EvidenceOf(&["termination", "detection", "availability"]),
        &[Overload, Contract],
    ),
    invalid(
        "the workload's checker finds a violation in the history",
        Pattern::AnyEvidence,
        &[Overload, Contract],
    ),
    // The run cannot decide.
    unknown(
        "a checker runs out of time or memory, has nothing to check, or disagrees with the live check",
        undecided!(CheckerGaveUp | NothingToCheck | CheckerContradiction),
    ),
    unknown(
        "Tribunal cannot read a driver's response, a log, or the output of an Antithesis SDK",
        undecided!(UnreadableAnswer | UnreadOutput),
    ),
    unknown(
        "another program or the kernel kills a node, a container exits with 0 after a fault, or a log line may only quote a panic",
        undecided!(KilledFromOutside | NodeEnded(_) | NodePanicked),
    ),
    unknown(
        "replicas cannot be compared, or a node does not report its open transactions",
        undecided!(ReplicasApart | NoAnswer),
    ),
    unknown(
        "a lagging replica does not gain on the others during the step `await catch-up`",
        undecided!(ReplicaBehind),
    ),
    unknown(
        "the cluster never serves, its nodes flood each other with messages, or the run is interrupted",
        undecided!(NeverServed | Flood | Interrupted),
    ),
    unknown(
        "a fault cannot be healed, or the system misses a check after a round and no later check confirms a violation",
        undecided!(FailureKind::NotHealed | NoRecovery),
    ),
    unknown(
        "the final reads do not finish, an acknowledged write is never read, or a backlog of work is still shrinking",
        undecided!(UnfinishedFinalReads | UnreadWrites | Backlog),
    ),
    unknown(
        "a required step of a scenario is not reached, or a kind of fault or operation never takes effect",
        undecided!(UnreachedStep | FaultWithoutEffect(_) | OperationWithoutEffect(_)),
    ),
    unknown(
        "no operation succeeds during any fault, a node returns only errors, or the cluster is down most of the time",
        undecided!(NoSuccessUnderFaults | NodeOnlyFails | LongDowntime | UnexplainedOutage),
    ),
    unknown(
        "your test command contacts no node, has no result during any fault, or has no result after the last heal",
        undecided!(NoContact | NoTestUnderFaults | NoTestAfterHeal),
    ),
];

/// The facts of a run that a rule or an excuse may look at.
pub(crate) struct Case<'a> {
    plan: &'a Plan,
    record: &'a RunRecord,
    /// The injected kinds of fault that the system does not claim to survive.
    pub unpromised: Vec<FaultKind>,
    /// The reason why a power loss proves nothing in the run's folder, if there is one.
    pub disk_doubt: Option<String>,
}

impl<'a> Case<'a> {
    pub fn new(plan: &'a Plan, record: &'a RunRecord) -> Case<'a> {
        Case {
            plan,
            record,
            unpromised: contract::unpromised_kinds(plan, record),
            disk_doubt: None,
        }
    }

    /// Gives one checker's result its final verdict.
    pub fn decide(&self, check: Check) -> Check {
        let Some(rule) = RULES.iter().find(|it| self.fits(&it.pattern, &check)) else {
            // The verdict stays as it is. Only a valid result should get here, because the manual
            // lists the rules as all causes of other verdicts.
            #[cfg(test)]
            assert_eq!(check.verdict, Conclusion::Valid, "no rule fits {check:?}");
            return check;
        };

        // Verdicts sort as valid, unknown, invalid. Only the rule for `DoubtfulOperation` lowers a
        // verdict by itself. It has no excuse that could supply the reason, so that is written
        // here.
        let rule_lowers_verdict = rule.verdict < check.verdict;
        let reason_for_unknown = if rule_lowers_verdict {
            let why = format!(
                "{}. A correct system may fail that operation too",
                check.finding()
            );
            check.kind.clone().map(|kind| kind.because(why))
        } else {
            rule.excuses.iter().find_map(|it| it.apply(&check, self))
        };
        match reason_for_unknown {
            Some(Failure { kind, text }) => Check {
                verdict: Conclusion::Unknown,
                // `says` is the violation in one sentence. Keep it only for the excuse `Contract`,
                // because reports of such a run show the violation too.
                says: if kind == FailureKind::BeyondContract {
                    check.says
                } else {
                    None
                },
                kind: Some(kind),
                reason: Some(text),
                ..check
            },
            None => Check {
                verdict: rule.verdict,
                ..check
            },
        }
    }

    fn fits(&self, pattern: &Pattern, check: &Check) -> bool {
        let has_evidence = check.verdict == Conclusion::Invalid;
        match pattern {
            Pattern::Outage(outage) => {
                check.checker == LIVENESS
                    && Outage::of(self.plan, &self.record.course) == Some(*outage)
            }
            Pattern::EvidenceOf(checkers) => has_evidence && checkers.contains(&check.checker),
            Pattern::AnyEvidence => has_evidence,
            Pattern::Undecided(is_kind) => check.kind.as_ref().is_some_and(is_kind),
        }
    }
}
