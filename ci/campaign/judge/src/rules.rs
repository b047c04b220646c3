//! Holds the one table that turns a checker's observation into a verdict.
//!
//! The first rule that fits decides. If it says invalid, the first of its excuses that holds makes
//! the verdict unknown, and the evidence stays. A test generates the manual's tables from this one.
//!
//! The excuses are: a fault stayed in place (`NotHealed`), the system served again once the clients
//! stopped (`CameBack`), a node may need an operator (`Damage`, `Reconfigured`), the host was too
//! busy (`Overload`), the clients also fail on a fresh system without faults (`Control`), and the
//! system does not claim to survive a fault (`Contract`).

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
    fits: Finding,
}

/// The pattern of observations that a rule applies to.
enum Finding {
    Outage(Outage),
    /// A counterexample from one of these checkers.
    EvidenceOf(&'static [&'static str]),
    AnyEvidence,
    /// A reason why a checker cannot decide, if the function accepts its kind.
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
        "the remaining nodes do not serve while a minority is down",
        Finding::Outage(Outage::WithoutMinority),
        &[NotHealed, Overload, Control, Contract],
    ),
    invalid(
        "a restarted node hangs: it is not ready, and it makes no progress",
        Finding::Outage(Outage::HungNode),
        &[Damage, Reconfigured, Overload, Contract],
    ),
    invalid(
        "a node is not ready after the last heal, or it keeps exiting",
        Finding::Outage(Outage::UnreadyNode),
        &[NotHealed, Overload, Contract],
    ),
    invalid(
        "the whole cluster is down for longer than the recovery limit",
        Finding::Outage(Outage::Total),
        &[NotHealed, CameBack, Damage, Overload, Control, Contract],
    ),
    invalid(
        "reads fail at one node for longer than the recovery limit",
        Finding::Outage(Outage::ReadsAtNode),
        &[NotHealed, Damage, Overload, Control, Contract],
    ),
    invalid(
        "writes, or one operation such as `cas`, fail for longer than the recovery limit",
        Finding::Outage(Outage::Operation),
        &[NotHealed, Damage, Reconfigured, Overload, Control, Contract],
    ),
    unknown(
        "one operation fails for longer than the recovery limit, but it is one of your own operations, or it often failed before the first fault",
        Finding::Outage(Outage::DoubtfulOperation),
    ),
    // The system did something wrong. A property "of the end" must hold once faults and requests
    // have stopped.
    invalid(
        "your test command fails or times out",
        Finding::EvidenceOf(&[TESTS]),
        &[Overload, Control, Contract],
    ),
    invalid(
        "the output of a scenario's command does not match its `expect`",
        Finding::EvidenceOf(&[EXPECT]),
        &[Overload, Contract],
    ),
    invalid(
        "a node exits or panics unexpectedly",
        Finding::EvidenceOf(&["crash"]),
        &[Contract],
    ),
    invalid(
        "a node logs a forbidden line, an assertion fails, or two log lines contradict each other",
        Finding::EvidenceOf(&[LOG, ASSERTIONS, INVARIANTS]),
        &[Contract],
    ),
    invalid(
        "a node's trace differs from the steps of its state machine",
        Finding::EvidenceOf(&["trace"]),
        &[Contract],
    ),
    invalid(
        "the traces violate one of your protocol's properties, or one of the end does not come true",
        Finding::EvidenceOf(&[PROPERTIES]),
        &[Overload, Contract],
    ),
    invalid(
        "your own checker rejects the history",
        Finding::EvidenceOf(&[OWN_CHECK]),
        &[Contract],
    ),
    invalid(
        "replicas hold different data, or a replica does not catch up after the last heal",
        Finding::EvidenceOf(&[DIGEST]),
        &[Overload, Contract],
    ),
    invalid(
        "a transaction stays open, a failure detector is wrong, or fewer operations succeed than `--availability` requires",
        Finding::EvidenceOf(&["termination", "detection", "availability"]),
        &[Overload, Contract],
    ),
    invalid(
        "the workload's checker finds a violation in the history",
        Finding::AnyEvidence,
        &[Overload, Contract],
    ),
    // The run cannot decide.
    unknown(
        "a checker runs out of time or memory, has nothing to check, or disagrees with the live check",
        doubt!(CheckerGaveUp | NothingToCheck | CheckerContradiction),
    ),
    unknown(
        "Tribunal cannot read a driver's response, a log, or the output of an Antithesis SDK",
        doubt!(UnreadableAnswer | UnreadOutput),
    ),
    unknown(
        "another program or the kernel kills a node, a container exits with 0 after a fault, or a log line may only quote a panic",
        doubt!(KilledFromOutside | NodeEnded(_) | NodePanicked),
    ),
    unknown(
        "replicas cannot be compared, or a node does not report its open transactions",
        doubt!(ReplicasApart | NoAnswer),
    ),
    unknown(
        "a lagging replica does not gain on the others during the step `await catch-up`",
        doubt!(ReplicaBehind),
    ),
    unknown(
        "the cluster never serves, its nodes flood each other with messages, or the run is interrupted",
        doubt!(NeverServed | Flood | Interrupted),
    ),
    unknown(
        "a fault cannot be healed, or the system misses a check after a round and no later check confirms a violation",
        doubt!(FailureKind::NotHealed | NoRecovery),
    ),
    unknown(
        "the final reads do not finish, an acknowledged write is never read, or a backlog of work is still shrinking",
        doubt!(UnfinishedFinalReads | UnreadWrites | Backlog),
    ),
    unknown(
        "a required step of a scenario is not reached, or a kind of fault or operation never takes effect",
        doubt!(UnreachedStep | FaultWithoutEffect(_) | OperationWithoutEffect(_)),
    ),
    unknown(
        "no operation succeeds during any fault, a node returns only errors, or the cluster is down most of the time",
        doubt!(NoSuccessUnderFaults | NodeOnlyFails | LongDowntime | UnexplainedOutage),
    ),
    unknown(
        "your test command contacts no node, has no result during any fault, or has no result after the last heal",
        doubt!(NoContact | NoTestUnderFaults | NoTestAfterHeal),
    ),
];

/// The facts of a run that a rule or an excuse may look at.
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

    /// Gives one checker's result its final verdict.
    pub fn decide(&self, check: Check) -> Check {
        let Some(rule) = RULES.iter().find(|it| self.fits(&it.fits, &check)) else {
            // Only a valid check should fit no rule. An unknown verdict would stay unknown, but the
            // manual would not list it.
            #[cfg(test)]
            assert_eq!(check.verdict, Conclusion::Valid, "no rule fits {check:?}");
            return check;
        };

        // Verdicts sort as valid, unknown, invalid. Only the rule for `DoubtfulOperation` is milder
        // than the result that it fits.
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
                // Keep the headline if the excuse is a fault outside the contract, because reports
                // of such a run show the violation too.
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
