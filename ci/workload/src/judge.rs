//! Says how the results of a workload are checked, and adapts that to the flags of a run.

use tribunal_checker::checkers::Checker;
use tribunal_checker::total_queue::Delivery;
use tribunal_checker::transactions::level::Guarantee;
use tribunal_report::run::{OWN_CHECK, PROPERTIES, TESTS};

use crate::{ObjectKind, WorkloadInfo};

/// The way in which the results of a workload are checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Judge {
    /// A checker that needs only the history.
    History(Checker),
    /// Compares the suspicions of nodes with the faults.
    Detection,
    /// Only a user's own checker.
    OwnCheck,
    /// Only the user's tests.
    Tests,
    /// Only the properties of a protocol whose responses promise nothing.
    Properties,
}

impl Judge {
    /// Returns this judge at the requested isolation level. The judge is unchanged if it has no
    /// levels, or if `name` is no level.
    ///
    /// A bank has only two checks. The default is strict serializability. Any requested level
    /// selects the other, which lets a read return an old snapshot.
    pub fn at_level(self, name: &str) -> Judge {
        match (self, name.parse().map(Checker::Level)) {
            (Judge::History(Checker::Level(_)), Ok(level)) => Judge::History(level),
            (Judge::History(Checker::Bank { overdrafts, .. }), Ok(_)) => {
                let snapshots = true;
                Judge::History(Checker::Bank {
                    overdrafts,
                    snapshots,
                })
            }
            _ => self,
        }
    }

    /// Returns this judge with a delivery guarantee, or `None` unless it checks a queue or jobs.
    pub fn with_delivery(self, delivery: Delivery) -> Option<Judge> {
        match self {
            Judge::History(Checker::Drained) => Some(Judge::History(Checker::Delivered(delivery))),
            Judge::History(Checker::Jobs(_)) => Some(Judge::History(Checker::Jobs(delivery))),
            _ => None,
        }
    }

    /// The name in lists.
    pub fn name(self) -> &'static str {
        match self {
            Judge::History(checker) => checker.name(),
            Judge::Detection => "detection",
            Judge::OwnCheck => OWN_CHECK,
            Judge::Tests => TESTS,
            Judge::Properties => PROPERTIES,
        }
    }
}

impl WorkloadInfo {
    /// Returns the judge of the workload's runs. That is `judge`, except for the workload `log`,
    /// whose name has two meanings:
    ///
    /// | `log` as | has the operations | is checked by |
    /// |---|---|---|
    /// | the header of a history | `append`, `read` | `judge` |
    /// | the workload of a run | `send`, `poll` | `Checker::OffsetLog` |
    pub fn judge_of_run(&self) -> Judge {
        match self.object {
            ObjectKind::Logs => Judge::History(Checker::OffsetLog),
            _ => self.judge,
        }
    }

    /// Returns an error if this isolation level allows the only anomaly that the workload looks
    /// for.
    pub fn level_error(&self, level: Checker) -> Option<String> {
        let Checker::Level(asked) = level else {
            return None;
        };
        let allows_phantoms = asked.guarantee == Guarantee::RepeatableRead;
        (allows_phantoms && self.object == ObjectKind::Searches).then(|| {
            format!(
                "--level {asked} allows phantoms, and the workload {} looks for nothing else; try --level \
                 serializable",
                self.name
            )
        })
    }
}
