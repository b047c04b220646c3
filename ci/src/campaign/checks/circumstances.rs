//! Sentences about the faults and the versions at the time of a violation.

use std::time::Duration;

use tribunal_nemesis::{FaultReport, Outcome};

use crate::terminal::output::joined;

/// The faults that were in place at some moment of this time, since the run began.
pub fn faults_during(faults: &[FaultReport], from: Duration, until: Duration) -> Vec<&FaultReport> {
    let overlaps = |fault: &&FaultReport| {
        let healed = fault.times.healed_ns.map(Duration::from_nanos);
        began(fault) <= until && healed.is_none_or(|healed| from <= healed)
    };
    installed(faults).filter(overlaps).collect()
}

/// The last fault that began before this time.
pub fn fault_before(faults: &[FaultReport], at: Duration) -> Option<&FaultReport> {
    let earlier = installed(faults).filter(|fault| began(fault) <= at);
    earlier.max_by_key(|fault| began(fault))
}

/// `The last fault before it was the kill of n1 at 3.2 s.`
pub fn describe_fault_before(faults: &[FaultReport], at: Duration) -> String {
    match fault_before(faults, at) {
        Some(fault) => format!("The last fault before it was {}.", describe(fault)),
        None => "No fault came before it.".to_owned(),
    }
}

/// `the kill of n1, n2 at 3.2 s`.
pub fn describe(fault: &FaultReport) -> String {
    let (kind, targets) = (fault.fault, joined(&fault.targets, ", "));
    format!(
        "the {kind} of {targets} at {:.1} s",
        began(fault).as_secs_f64()
    )
}

fn installed(faults: &[FaultReport]) -> impl Iterator<Item = &FaultReport> {
    faults
        .iter()
        .filter(|fault| fault.outcome != Outcome::Skipped)
}

fn began(fault: &FaultReport) -> Duration {
    Duration::from_nanos(fault.times.began_ns)
}
