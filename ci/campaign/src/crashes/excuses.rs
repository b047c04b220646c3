//! Decides whether `tribunal crashes` excuses a *refusal*: a node that does not serve after a
//! simulated crash.
//!
//! The files that such a crash leaves are a *disk*. A refusal usually *counts*, which makes the
//! verdict invalid. But a careful store may refuse some damage on purpose. For example, a file's
//! new size can reach the disk before its data, so that a log ends in zeros.
//!
//! An `Excuse` names such damage. There are two: those zeros, and a start that was cut short before
//! any write was acknowledged. To prove an excuse, the nodes start on a *control*, which is the
//! same disk without that damage. For the zeros, that goes like this:
//!
//! - If they serve there, the zeros were the reason. The refusal is shown, but does not count.
//! - If they fail there too, the zeros excuse nothing. Perhaps the real cause is an empty file `id`
//!   that was never synced. The control is then a violation of its own.
//! - If the control decides nothing, the verdict is unknown.
//!
//! For the unfinished start, the control is the empty data folder from before the first start. That
//! folder lacks the system's set-up, and no crash of the workload leaves it. So a failure there is
//! no violation, and the verdict is unknown.

use serde::{Deserialize, Serialize};
use tribunal_nemesis::disk::crash::{CrashState, DiskModel, Recording};

use super::case::{CrashCase, Standing, Violation};
use super::report::CrashReport;
use super::scenario::Scenario;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Excuse {
    /// A start was crashed before any write was acknowledged, so an operator could begin again.
    NothingAcknowledged,
    /// A file has its new size, but zeros in place of the appended data.
    Zeros,
}

impl Excuse {
    /// Returns the control: the crashes that differ from `scenario` only in lacking the excused
    /// damage. A `Scenario` is a first crash, and perhaps a second during the recovery from it.
    pub fn control(self, run: &Recording, scenario: &Scenario) -> Scenario {
        match self {
            // Express the empty folder as a crash before call 0.
            Excuse::NothingAcknowledged => Scenario::of(CrashState::with_nothing_lost(0)),
            Excuse::Zeros => without_zeros(run, scenario),
        }
    }

    /// Returns the sentence that is shown below a case for which this excuse is proved.
    pub fn describe(self) -> &'static str {
        match self {
            Excuse::NothingAcknowledged => {
                "Not counted: nothing had been acknowledged, and the node serves again once the data folder is deleted."
            }
            Excuse::Zeros => {
                "Not counted: the node serves on the same disk without the zeros for appended data, which many programs leave to a repair tool. --disk posix counts it."
            }
        }
    }

    fn damage(self) -> &'static str {
        match self {
            Excuse::NothingAcknowledged => "an unfinished start",
            Excuse::Zeros => "zeros for appended data",
        }
    }
}

/// Returns the same crashes with the data in place of the zeros, as far as that is possible.
///
/// A second crash interrupts a recovery, which was recorded on the files that the first crash left.
/// So those files must stay as they are:
///
/// | crashes | the control removes the zeros of |
/// |---|---|
/// | one | that crash |
/// | two, and the files of the first have zeros | only the second |
/// | two, and the files of the first have none | both |
fn without_zeros(run: &Recording, scenario: &Scenario) -> Scenario {
    let first_without_zeros = run.without_zeros(&scenario.first);
    let Some((recovery, second)) = &scenario.second else {
        return Scenario::of(first_without_zeros);
    };

    let files = |crash| run.disk_after(crash).fingerprints(&run.folders);
    let first_leaves_zeros = scenario.first.model == DiskModel::Zeros
        && files(&first_without_zeros) != files(&scenario.first);
    // In the last row, the first crash keeps its files, but loses any label `DiskModel::Zeros`.
    // With that label, a refusal on the control would claim the same excuse again, instead of
    // counting.
    let first = if first_leaves_zeros {
        scenario.first.clone()
    } else {
        first_without_zeros
    };
    Scenario {
        first,
        second: Some((recovery.clone(), recovery.without_zeros(second))),
    }
}

impl CrashReport {
    /// Adds a refusal according to the result of its control. `has_served` says whether the nodes
    /// served there, and `violation_on_control` is what went wrong there, if anything.
    pub fn add_with_control(
        &mut self,
        mut refusal: CrashCase,
        has_served: bool,
        violation_on_control: Option<CrashCase>,
    ) {
        let excuse = refusal.claimed_excuse();
        let is_proved = match (excuse, violation_on_control) {
            // A disk without zeros is an ordinary disk, so its violation is reported in place of
            // the refusal.
            (Excuse::Zeros, Some(violation)) if violation.standing() == Standing::Counted => {
                return self.add(violation);
            }
            (_, violation) => has_served && violation.is_none(),
        };

        if !is_proved {
            return self.add_unproved(refusal, "no start without that damage went right");
        }
        refusal.excuse = Some(excuse);
        self.add(refusal);
    }

    /// Adds the violation that `tribunal replay` has found on a saved disk. `kept` is the case that
    /// was saved with it. Its control was not saved, so a replay cannot prove a new excuse.
    pub fn add_replayed(&mut self, mut kept: CrashCase, violation: Violation) {
        // A wrong response makes the case count, and another refusal takes its proof away.
        kept.replace_violation(violation);
        match kept.standing() {
            Standing::Counted | Standing::Proved(_) => self.add(kept),
            Standing::Claimed => {
                self.add_unproved(kept, "only `crashes` can try the disk without that damage");
            }
        }
    }

    /// Adds a refusal whose excuse is neither proved nor refuted. The verdict can then not be
    /// valid.
    pub fn add_unproved(&mut self, refusal: CrashCase, why: &str) {
        let (damage, says) = (refusal.claimed_excuse().damage(), &refusal.violation.says);
        self.unknown.get_or_insert(format!(
            "a node may have refused to serve only because of {damage}, but {why}: {says}"
        ));
        self.add(refusal);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_terminal::exit::Conclusion::{Invalid, Unknown, Valid};

    use super::*;

    const SAYS: &str = "n1 does not start";

    fn case(model: &str, phase: &str, is_counted: bool) -> CrashCase {
        let fields = json!({
            "crash": "", "node": 0, "model": model, "phase": phase, "calls": [], "says": SAYS,
            "witness": null, "count": 1, "is_counted": is_counted, "kept": null,
        });
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn a_refusal_leaves_the_verdict_valid_only_if_its_control_goes_right() {
        let on_zeros = || case("zeros", "workload", false);
        let of_start = || case("ext4", "first-start", false);
        let counted = || Some(case("ext4", "workload", true));
        for (row, (refusal, has_served, control, expected)) in [
            (on_zeros(), true, None, Valid),
            (on_zeros(), false, counted(), Invalid),
            (on_zeros(), true, counted(), Invalid),
            // The zeros of a first crash cannot be taken out of its recovery.
            (on_zeros(), false, Some(on_zeros()), Unknown),
            // The host was too busy for the control.
            (on_zeros(), false, None, Unknown),
            (of_start(), true, None, Valid),
            (of_start(), false, Some(of_start()), Unknown),
            // An empty folder lacks the set-up, and no crash leaves it.
            (of_start(), true, counted(), Unknown),
        ]
        .into_iter()
        .enumerate()
        {
            let mut report = CrashReport::default();
            report.add_with_control(refusal, has_served, control);

            assert_eq!(report.verdict(), expected, "row {row}");
            assert_eq!(
                report.cases[0].excuse.is_some(),
                expected == Valid,
                "row {row}"
            );
        }
    }

    #[test]
    fn a_replay_keeps_an_excuse_only_for_the_refusal_for_which_it_was_proved() {
        let wrong_read = Some(json!({}));
        for (excuse, says, witness, expected) in [
            (Some(Excuse::Zeros), SAYS, None, Valid),
            (
                Some(Excuse::Zeros),
                "n1 starts, and then ends",
                None,
                Unknown,
            ),
            (Some(Excuse::Zeros), SAYS, wrong_read, Invalid),
            (None, SAYS, None, Unknown),
        ] {
            let mut kept = case("zeros", "workload", false);
            kept.excuse = excuse;
            let violation = Violation {
                says: says.to_owned(),
                witness,
                ..Violation::default()
            };

            let mut report = CrashReport::default();
            report.add_replayed(kept, violation);
            assert_eq!(report.verdict(), expected, "{excuse:?} {says}");
        }
    }
}
