//! Looks up the faults of a run by time. All times count from the beginning of the history.

use std::ops::Range;
use std::time::Duration;

use tribunal_nemesis::{FaultReport, Outcome};

/// Returns the span from the beginning of a fault until its heal. Without a heal, the span has no
/// end.
pub fn fault_window(report: &FaultReport) -> Range<Duration> {
    let healed = report.times.healed_ns;
    let until = healed.map_or(Duration::MAX, Duration::from_nanos);
    Duration::from_nanos(report.times.began_ns)..until
}

/// Returns the faults that were in place at any time between `from` and `until`.
pub fn faults_during(faults: &[FaultReport], from: Duration, until: Duration) -> Vec<&FaultReport> {
    let overlaps = |fault: &&FaultReport| {
        let healed = fault.times.healed_ns.map(Duration::from_nanos);
        began(fault) <= until && healed.is_none_or(|healed| from <= healed)
    };
    installed(faults).filter(overlaps).collect()
}

/// Returns the last fault that began before this time.
pub fn fault_before(faults: &[FaultReport], at: Duration) -> Option<&FaultReport> {
    let earlier = installed(faults).filter(|fault| began(fault) <= at);
    earlier.max_by_key(|fault| began(fault))
}

fn installed(faults: &[FaultReport]) -> impl Iterator<Item = &FaultReport> {
    faults
        .iter()
        .filter(|fault| fault.outcome != Outcome::Skipped)
}

pub fn began(fault: &FaultReport) -> Duration {
    Duration::from_nanos(fault.times.began_ns)
}
