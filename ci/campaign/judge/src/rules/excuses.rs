//! The circumstances in which a violation proves nothing against the system.
//!
//! Each rule of the parent module lists the excuses for its violation, in the order in which they
//! are tried. `NotHealed`, `CameBack`, `Damage` and `Reconfigured` excuse only outages. The other
//! three can also excuse other violations, such as a failed test.

use std::time::Duration;

use tribunal_nemesis::{ExitEffect, FaultKind, FaultReport, FaultScope, Outcome};
use tribunal_record::course::Course;
use tribunal_record::fault_times::faults_during;
use tribunal_report::failure::{Failure, FailureKind};
use tribunal_report::run::Check;

use super::Case;
use crate::liveness::{Outage, does_any_serve};
use crate::panic_excuses::may_have_hit;
use crate::{circumstances, contract, control, overload};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Excuse {
    NotHealed,
    CameBack,
    Damage,
    Reconfigured,
    Overload,
    Control,
    Contract,
}

impl Excuse {
    /// Returns the excuse's name and meaning, in the words of the manual.
    pub fn describe(self) -> [&'static str; 2] {
        match self {
            Excuse::NotHealed => [
                "not healed",
                "a node has crashed, or a fault could not be healed",
            ],
            Excuse::CameBack => [
                "late recovery",
                "the system missed the recovery limit under load, but served again after the clients had stopped",
            ],
            Excuse::Damage => [
                "damage",
                "a fault made a node's system calls fail or corrupted its files, so the node may need an operator. A disk fault that hit no call or file does not count. For failing reads, the fault must be in the same round",
            ],
            Excuse::Reconfigured => [
                "reconfiguration",
                "the run injected an upgrade, a request such as a membership change, or a fault of your own, so a node may need an operator",
            ],
            Excuse::Overload => [
                "overload",
                "the violation is only a missed deadline, and the host was overloaded at that time",
            ],
            Excuse::Control => [
                "control run",
                "the run's clients also fail on new nodes without any fault",
            ],
            Excuse::Contract => [
                "contract",
                "the run injected a fault that the system does not claim to survive, or a power loss on tmpfs. This does not excuse a node that had exited, or a wrong response that the live check had found, before the first such fault",
            ],
        }
    }

    /// Returns the reason for an unknown verdict, if this excuse holds.
    pub(super) fn apply(self, check: &Check, case: &Case<'_>) -> Option<Failure> {
        // `course` holds the observations of the run. `case.unpromised` lists its kinds of fault
        // that are outside the contract.
        let course = &case.record.course;
        match self {
            Excuse::NotHealed => find_unhealed(course),
            Excuse::CameBack => find_late_recovery(check, case),
            Excuse::Damage | Excuse::Reconfigured if must_recover_unaided(case) => None,
            Excuse::Damage => find_lasting_fault(check, case, may_have_damaged),
            Excuse::Reconfigured => find_lasting_fault(check, case, can_reconfigure),
            Excuse::Overload => overload::excuse(check, case.record),
            Excuse::Control => control::excuse(check, course),
            Excuse::Contract => {
                find_unpromised_fault(check, case).or_else(|| find_loss_in_memory(check, case))
            }
        }
    }
}

fn find_unpromised_fault(check: &Check, case: &Case<'_>) -> Option<Failure> {
    if contract::precedes_faults(check, &case.record.course, &case.unpromised) {
        return None;
    }
    contract::excuse(check, case.plan.system.name(), &case.unpromised)
}

/// Excuses a violation after a power loss on tmpfs, which no contract covers.
fn find_loss_in_memory(check: &Check, case: &Case<'_>) -> Option<Failure> {
    let (doubt, course) = (case.disk_doubt.as_ref()?, &case.record.course);
    let mut losses = course
        .faults
        .iter()
        .filter(|it| it.fault == FaultKind::PowerLoss);
    if !losses.any(|it| it.outcome != Outcome::Skipped)
        || contract::precedes_faults(check, course, &[FaultKind::PowerLoss])
    {
        return None;
    }

    let what = check.says.as_ref().unwrap_or(&check.about);
    Some(FailureKind::BeyondContract.because(format!("{what} But {doubt}")))
}

fn find_unhealed(course: &Course) -> Option<Failure> {
    if course.is_healed() {
        return None;
    }
    let why = if course.exits.is_empty() {
        "a fault was not healed"
    } else {
        "a node crashed"
    };
    Some(FailureKind::NotHealed.because(why))
}

fn find_late_recovery(check: &Check, case: &Case<'_>) -> Option<Failure> {
    let (course, nodes) = (&case.record.course, case.plan.system.client_nodes());
    let has_served_after_heal = course.recovered.is_some();
    // `unanswered` lists the nodes that missed final reads. It is `None` if the run ended earlier.
    let missed_reads = course.unanswered.as_ref()?;
    if !has_served_after_heal || !does_any_serve(missed_reads, nodes.into()) {
        return None;
    }
    let why = format!(
        "{}, but the system served again once the load had ended",
        check.about
    );
    Some(FailureKind::LateRecovery.because(why))
}

/// Returns whether the nodes cannot be waiting for an operator. A built-in node has none: it
/// serves, or it exits. That argument needs a complete heal, with every node running again.
fn must_recover_unaided(case: &Case<'_>) -> bool {
    case.plan.system.info.is_built_in() && case.record.course.is_healed()
}

/// Returns an excuse for an outage, if a fault for which `may_last` holds could have left a node in
/// need of an operator.
fn find_lasting_fault(
    check: &Check,
    case: &Case<'_>,
    may_last: fn(&FaultReport) -> bool,
) -> Option<Failure> {
    let course = &case.record.course;
    let outage = Outage::of(case.plan, course)?;

    // For a hung node or failing operations, consider every fault of the run. A node may come upon
    // old damage at any restart, and then wait or only read. For any other outage, such as failing
    // reads, consider only the faults since the system last recovered from a round.
    let since = match outage {
        Outage::HungNode | Outage::Operation => Duration::ZERO,
        _ => course.last_recovery,
    };
    let recent = faults_during(&course.faults, since, Duration::MAX);
    let fault = recent.into_iter().rfind(|it| may_last(it))?;

    let (what, fault) = (&check.about, circumstances::describe(fault));
    let why = format!("{what}, but a node may need its operator after {fault}");
    Some(FailureKind::NeedsOperator.because(why))
}

fn may_have_damaged(fault: &FaultReport) -> bool {
    let can_damage = fails_system_calls(fault.fault) || fault.fault == FaultKind::Damage;
    can_damage && may_have_hit(fault)
}

/// Returns whether a fault makes a node's system calls fail. A node may exit on such an error or
/// carry on, so these are the faults that *may* end it.
fn fails_system_calls(kind: FaultKind) -> bool {
    kind.info().ends == ExitEffect::Maybe
}

/// Returns whether a fault can change a node's configuration. Even a request that has failed may
/// have changed something.
fn can_reconfigure(fault: &FaultReport) -> bool {
    let kind = fault.fault;
    // `Cluster` is a request such as a change of members. `Anything` is a fault that the manifest
    // defines with its own commands.
    matches!(
        kind.info().strikes,
        FaultScope::Cluster | FaultScope::Anything
    ) || kind == FaultKind::Upgrade
}
