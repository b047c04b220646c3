//! The one table that turns what a checker has seen into a verdict.
//!
//! The first rule that fits decides. If it says invalid, the first of its excuses that holds makes the verdict
//! unknown, and the evidence stays. A test writes the manual's tables from here.

mod excuses;

use tribunal_nemesis::FaultKind;
use tribunal_plan::Plan;
use tribunal_record::RunRecord;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::{
    ASSERTIONS, Check, DIGEST, EXPECT, INVARIANTS, LIVENESS, LOG, OWN_CHECK, TESTS,
};
use tribunal_terminal::exit::Conclusion;

pub use self::excuses::Excuse;
use self::excuses::Excuse::{
    CameBack, Contract, Control, Damage, NotHealed, Overload, Reconfigured,
};
use super::contract;
use super::liveness::Outage;

pub struct Rule {
    /// In the words of the manual.
    pub seen: &'static str,
    pub verdict: Conclusion,
    pub excuses: &'static [Excuse],
    fits: Finding,
}

enum Finding {
    Outage(Outage),
    /// A counterexample from one of these checkers.
    EvidenceOf(&'static [&'static str]),
    AnyEvidence,
    /// A reason of this kind why a checker cannot tell.
    Doubt(fn(&FailureKind) -> bool),
}

const fn invalid(seen: &'static str, fits: Finding, excuses: &'static [Excuse]) -> Rule {
    Rule {
        seen,
        verdict: Conclusion::Invalid,
        excuses,
        fits,
    }
}

const fn unknown(seen: &'static str, fits: Finding) -> Rule {
    Rule {
        seen,
        verdict: Conclusion::Unknown,
        excuses: &[],
        fits,
    }
}

macro_rules! doubt {
    ($kinds:pat) => {
        Finding::Doubt(|kind| {
            use FailureKind::*;
            matches!(kind, $kinds)
        })
    };
}

pub const RULES: &[Rule] = &[
    // The system did not serve.
    invalid(
        "the other nodes do not serve while a minority is down",
        Finding::Outage(Outage::WithoutMinority),
        &[NotHealed, Overload, Control, Contract],
    ),
    invalid(
        "a restarted node neither gets ready nor makes progress",
        Finding::Outage(Outage::HungNode),
        &[Damage, Reconfigured, Overload, Contract],
    ),
    invalid(
        "a node is not ready in the end, or keeps exiting",
        Finding::Outage(Outage::UnreadyNode),
        &[NotHealed, Overload, Contract],
    ),
    invalid(
        "no node serves, for longer than the limit",
        Finding::Outage(Outage::Total),
        &[NotHealed, CameBack, Damage, Overload, Control, Contract],
    ),
    invalid(
        "one node serves no read, for longer than the limit",
        Finding::Outage(Outage::ReadsAtNode),
        &[NotHealed, Damage, Overload, Control, Contract],
    ),
    invalid(
        "writes, or one kind of operation, fail for longer than the limit",
        Finding::Outage(Outage::Operation),
        &[NotHealed, Damage, Reconfigured, Overload, Control, Contract],
    ),
    unknown(
        "the same for an operation of your own, or one that often failed before the faults",
        Finding::Outage(Outage::DoubtfulOperation),
    ),
    // It did something wrong.
    invalid(
        "your test fails, or times out",
        Finding::EvidenceOf(&[TESTS]),
        &[Overload, Control, Contract],
    ),
    invalid(
        "the output of a command is not what its `expect` says",
        Finding::EvidenceOf(&[EXPECT]),
        &[Overload, Contract],
    ),
    invalid(
        "a node exits or panics by itself",
        Finding::EvidenceOf(&["crash"]),
        &[Contract],
    ),
    invalid(
        "a forbidden line, a failed assertion, or lines that contradict each other",
        Finding::EvidenceOf(&[LOG, ASSERTIONS, INVARIANTS]),
        &[Contract],
    ),
    invalid(
        "a node does not follow its state machine",
        Finding::EvidenceOf(&["trace"]),
        &[Contract],
    ),
    invalid(
        "your checker refutes the history",
        Finding::EvidenceOf(&[OWN_CHECK]),
        &[Contract],
    ),
    invalid(
        "replicas differ, or one does not catch up",
        Finding::EvidenceOf(&[DIGEST]),
        &[Overload, Contract],
    ),
    invalid(
        "a transaction stays open, a detector is wrong, or too few operations succeed",
        Finding::EvidenceOf(&["termination", "detection", "availability"]),
        &[Overload, Contract],
    ),
    invalid(
        "the workload's checker refutes the history",
        Finding::AnyEvidence,
        &[Overload, Contract],
    ),
    // Nobody can tell.
    unknown(
        "a checker gives up, has nothing to check, or contradicts the check during the run",
        doubt!(CheckerGaveUp | NothingToCheck | CheckerContradiction),
    ),
    unknown(
        "a response, a log or the output of an SDK cannot be read",
        doubt!(UnreadableAnswer | UnreadOutput),
    ),
    unknown(
        "a node is killed from outside, may have ended on purpose, or may only quote a panic",
        doubt!(KilledFromOutside | NodeEnded(_) | NodePanicked),
    ),
    unknown(
        "replicas or open transactions cannot be compared",
        doubt!(ReplicasApart | NoAnswer),
    ),
    unknown(
        "a replica does not gain on the others in `await catch-up`",
        doubt!(ReplicaBehind),
    ),
    unknown(
        "the cluster never serves, its nodes flood each other, or the run is cut short",
        doubt!(NeverServed | Flood | Interrupted),
    ),
    unknown(
        "a fault is not healed, or a wait after a round fails and nothing later confirms why",
        doubt!(FailureKind::NotHealed | NoRecovery),
    ),
    unknown(
        "final reads stay open, a write is never read, or a backlog is still shrinking",
        doubt!(UnfinishedFinalReads | UnreadWrites | Backlog),
    ),
    unknown(
        "a step is not reached, or a kind of fault or operation never takes effect",
        doubt!(UnreachedStep | FaultWithoutEffect(_) | OperationWithoutEffect(_)),
    ),
    unknown(
        "nothing succeeds under a fault, a node only fails, or the cluster is mostly down",
        doubt!(NoSuccessUnderFaults | NodeOnlyFails | LongDowntime | UnexplainedOutage),
    ),
    unknown(
        "your test contacts no node, or has no result under a fault or after the heal",
        doubt!(NoContact | NoTestUnderFaults | NoTestAfterHeal),
    ),
];

/// All that a rule or an excuse may look at.
pub(crate) struct Case<'a> {
    plan: &'a Plan,
    record: &'a RunRecord,
    /// The injected kinds of fault that the system does not claim to survive.
    pub unpromised: Vec<FaultKind>,
}

impl<'a> Case<'a> {
    pub fn new(plan: &'a Plan, record: &'a RunRecord) -> Case<'a> {
        Case {
            plan,
            record,
            unpromised: contract::unpromised_kinds(plan, record),
        }
    }

    /// Gives a check its final verdict.
    pub fn decide(&self, check: Check) -> Check {
        let Some(rule) = RULES.iter().find(|it| self.fits(&it.fits, &check)) else {
            // A doubt stays one, but the manual would lack it.
            #[cfg(test)]
            assert_eq!(check.verdict, Conclusion::Valid, "no rule fits {check:?}");
            return check;
        };

        let doubt = if rule.verdict < check.verdict {
            let why = format!(
                "{}. A correct system may fail that operation too",
                check.finding()
            );
            check.kind.clone().map(|kind| kind.because(why))
        } else {
            rule.excuses.iter().find_map(|it| it.apply(&check, self))
        };
        match doubt {
            Some(Failure { kind, text }) => Check {
                verdict: Conclusion::Unknown,
                // Reports of such a run show the violation too.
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

    fn fits(&self, finding: &Finding, check: &Check) -> bool {
        let has_evidence = check.verdict == Conclusion::Invalid;
        match finding {
            Finding::Outage(outage) => {
                check.checker == LIVENESS
                    && Outage::of(self.plan, &self.record.course) == Some(*outage)
            }
            Finding::EvidenceOf(checkers) => has_evidence && checkers.contains(&check.checker),
            Finding::AnyEvidence => has_evidence,
            Finding::Doubt(is_kind) => check.kind.as_ref().is_some_and(is_kind),
        }
    }
}
