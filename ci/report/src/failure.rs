//! The ways in which a checker of a run can end without a valid verdict.

use std::fmt;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use serde::{Serialize, Serializer};
use tribunal_nemesis::FaultKind;

use super::anomaly::Anomaly;
use super::phase::Phase;

/// A violation, or a reason for an unknown verdict.
#[derive(Clone, Debug)]
pub struct Failure {
    pub kind: FailureKind,
    /// The sentence for the user, with the details of this run.
    pub text: String,
}

/// The time in which a run waited in vain, such as for the cluster to serve. Every violation states
/// it, because a violation that rests on a deadline proves nothing if the host was overloaded then.
#[derive(Clone, Debug, Default)]
pub enum Waited {
    /// More time would have changed nothing, as with a wrong response.
    #[default]
    Never,
    /// During this one phase.
    During(Phase),
    /// During all of these phases.
    Through(RangeInclusive<Phase>),
    /// Between these times of the history.
    Between(Range<Duration>),
}

/// The part of a failure that is the same in every run that fails in this way. It has no nodes,
/// keys or times. Summaries group by it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FailureKind {
    // Violations.
    Anomaly(Anomaly),
    /// A node ended by itself, in this way.
    NodeEnded(String),
    NodePanicked,
    NoRecovery,
    MinorityOutage,
    SilentNode,
    LowAvailability,
    /// A checker of the user's own has refuted the history.
    OwnCheck,
    /// A test of the user's has failed, in this way.
    TestFailed(String),
    /// The assertion with this message has failed.
    AssertionFailed(String),
    /// A line of a log matches this pattern.
    ForbiddenLine(String),
    /// Two lines of logs contradict each other, in the way that has this title.
    BrokenInvariant(&'static str),
    /// The traces violate the protocol's own property with this name.
    BrokenProperty(&'static str),

    // Reasons for an unknown verdict.
    CheckerGaveUp,
    CheckerContradiction,
    UnreadableAnswer,
    BeyondContract,
    KilledFromOutside,
    ReplicasApart,
    ReplicaBehind,
    NotHealed,
    NeedsOperator,
    LateRecovery,
    HarnessStalled,
    MachineOverloaded,
    NoAnswer,
    NothingToCheck,
    Interrupted,
    Flood,
    NeverServed,
    /// No operation with this name took effect.
    OperationWithoutEffect(String),
    /// Operations with this name took effect at first, and then never again.
    OperationStopped(String),
    FaultWithoutEffect(FaultKind),
    UnfinishedFinalReads,
    UnreadWrites,
    Backlog,
    NoSuccessUnderFaults,
    LongDowntime,
    UnexplainedOutage,
    /// A node answered only with errors.
    NodeOnlyFails,
    /// No execution of the user's test commands that met a fault has a result.
    NoTestUnderFaults,
    NoTestAfterHeal,
    /// The user's test commands may fail on data that their earlier executions left behind.
    SuiteLeftover,
    /// The load by itself may stop the system, without any fault.
    OwnLoad,
    NoContact,
    UnreadOutput,
    UnreachedStep,
}

impl FailureKind {
    /// Returns a failure of this kind, with the sentence for the user.
    pub fn because(self, text: impl Into<String>) -> Failure {
        Failure {
            kind: self,
            text: text.into(),
        }
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use FailureKind::*;
        f.write_str(match self {
            Anomaly(anomaly) => return f.write_str(&anomaly.title()),
            NodeEnded(how) => return write!(f, "a node {how}"),
            UnreadableAnswer => "an answer could not be read",
            NodePanicked => "a node panicked",
            NoRecovery => "the cluster did not serve again",
            MinorityOutage => "The remaining nodes do not serve while a few others are gone",
            SilentNode => "a node answered no read after the heal",
            LowAvailability => "too few operations succeeded",
            OwnCheck => "the workload's own checker found a violation",
            TestFailed(how) => how,
            BrokenInvariant(title) => title,
            BrokenProperty(name) => return write!(f, "{name} is violated"),
            AssertionFailed(message) => return write!(f, "`{message}` failed"),
            ForbiddenLine(pattern) => return write!(f, "a line matches `{pattern}`"),

            CheckerGaveUp => "the checker gave up",
            CheckerContradiction => "the checker contradicts itself",
            BeyondContract => "a violation under faults beyond the contract",
            KilledFromOutside => "a node was killed from outside",
            ReplicasApart => "the replicas did not reach the same position after the load",
            ReplicaBehind => "a replica stayed behind under steady writes",
            NotHealed => "not healed",
            NeedsOperator => "a node may need its operator",
            LateRecovery => "the cluster served again only after its limit",
            HarnessStalled => "the harness itself was stalled",
            MachineOverloaded => "a deadline was missed on an overloaded machine",
            NoAnswer => "a node did not answer",
            NothingToCheck => "not checked",
            Interrupted => "interrupted",
            Flood => "the nodes flood each other",
            NeverServed => "the cluster never served",
            OperationWithoutEffect(operation) => return write!(f, "no {operation} took effect"),
            OperationStopped(operation) => return write!(f, "{operation} stopped working"),
            FaultWithoutEffect(fault) => return write!(f, "no {fault} took effect"),
            UnfinishedFinalReads => "some final reads had no answer in time",
            UnreadWrites => "some acknowledged writes were never read",
            Backlog => "a backlog was still shrinking",
            NoSuccessUnderFaults => "no operation took effect under any fault",
            LongDowntime => "the cluster was down for most of the load",
            UnexplainedOutage => "the cluster was down, and no fault explains it",
            NodeOnlyFails => "a node answered only with errors",
            NoTestUnderFaults => "no execution that met a fault has a result",
            NoTestAfterHeal => "a test had no result after the heal",
            SuiteLeftover => "the suite may fail on its own leftovers",
            OwnLoad => "the load alone may stop the system",
            UnreachedStep => "a step of a scenario was not reached",
            NoContact => "no command contacted a node",
            UnreadOutput => "a part of a log or of an SDK's output could not be read",
        })
    }
}

impl Serialize for FailureKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}
