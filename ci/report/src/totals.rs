//! The totals of a series of runs: operations, faults and time. They outlast the folders of valid
//! runs.

use std::fmt;

use serde::{Deserialize, Serialize};
use tribunal_terminal::units::plural;

use super::phase::Phase;
use super::run::RunReport;

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Totals {
    pub operations: u64,
    pub faults: u64,
    pub effective_faults: u64,
    /// The time of the runs, and the part of it in which clients were at work.
    pub seconds: f64,
    pub seconds_under_load: f64,
}

impl Totals {
    pub fn of_run(report: &RunReport) -> Totals {
        let phases = report.phases.iter();
        let under_load = phases.filter(|it| matches!(it.phase, Phase::Pressure | Phase::Load));
        Totals {
            operations: report.operations.total(),
            faults: report.faults.len() as u64,
            effective_faults: report.faults.iter().filter(|it| it.effective).count() as u64,
            seconds: report.seconds,
            seconds_under_load: under_load.map(|it| it.seconds).sum(),
        }
    }

    pub fn is_empty(&self) -> bool {
        *self == Totals::default()
    }

    pub fn add(&mut self, other: Totals) {
        self.operations += other.operations;
        self.faults += other.faults;
        self.effective_faults += other.effective_faults;
        self.seconds += other.seconds;
        self.seconds_under_load += other.seconds_under_load;
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let operations = plural(self.operations, "operation");
        let (effective, faults) = (self.effective_faults, plural(self.faults, "fault"));
        let percent = 100.0 * self.seconds_under_load / self.seconds;
        write!(
            f,
            "{operations}; {effective} of {faults} took effect; under load for {percent:.0}% of the runs' time"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_under_load_is_that_of_all_the_time() {
        let run = |seconds| Totals {
            operations: 50,
            faults: 3,
            effective_faults: 2,
            seconds,
            seconds_under_load: 10.0,
        };
        let mut totals = run(10.0);
        totals.add(run(70.0));

        let expected =
            "100 operations; 4 of 6 faults took effect; under load for 25% of the runs' time";
        assert_eq!(totals.to_string(), expected);
    }
}
