//! Counts the random choices of a soak's runs, such as workloads and faults, for its summary.

use std::fmt;

use serde::{Deserialize, Serialize};
use tribunal_terminal::output::joined;

/// An option whose value the runs of a soak choose at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DrawnOption {
    Workload,
    Faults,
    Sizes,
    Clients,
    Rate,
    #[serde(rename = "ops-per-key")]
    OpsPerKey,
    /// A value from `[vary]`, as in `snapshot-count=1000`.
    Settings,
    /// A command of `[maintenance]`. Every run chooses these as it goes.
    Maintenance,
}

/// A value of a `DrawnOption`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    pub option: DrawnOption,
    pub value: String,
}

/// The choices by option, each with its number of runs.
#[derive(Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Coverage(Vec<ChoiceCount>);

#[derive(Serialize, Deserialize)]
struct ChoiceCount {
    #[serde(flatten)]
    choice: Choice,
    runs: u32,
}

impl DrawnOption {
    pub fn with(self, value: impl ToString) -> Choice {
        Choice {
            option: self,
            value: value.to_string(),
        }
    }
}

impl fmt::Display for DrawnOption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DrawnOption::Workload => "workload",
            DrawnOption::Faults => "faults",
            DrawnOption::Sizes => "sizes",
            DrawnOption::Clients => "clients",
            DrawnOption::Rate => "rate",
            DrawnOption::OpsPerKey => "ops-per-key",
            DrawnOption::Settings => "settings",
            DrawnOption::Maintenance => "maintenance",
        })
    }
}

/// Describes the choices of one run: `workload lock, faults kill+pause`.
pub fn describe(choices: &[Choice]) -> String {
    let by_option = choices.chunk_by(|one, other| one.option == other.option);
    let each = by_option.map(|same| {
        let values = joined(same.iter().map(|it| &it.value), "+");
        format!("{} {values}", same[0].option)
    });
    joined(each, ", ")
}

impl Coverage {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn runs_with(&self, choice: &Choice) -> u32 {
        let found = self.0.iter().find(|it| it.choice == *choice);
        found.map_or(0, |it| it.runs)
    }

    pub fn add(&mut self, choice: Choice, runs: u32) {
        match self.0.iter_mut().find(|it| it.choice == choice) {
            Some(known) => known.runs += runs,
            None => self.0.push(ChoiceCount { choice, runs }),
        }
        // Sort numbers by their size. The sort is stable, so words keep the order in which they
        // came.
        self.0
            .sort_by_key(|it| (it.choice.option, it.choice.value.parse::<u64>().ok()));
    }

    pub fn merge(&mut self, other: Coverage) {
        for ChoiceCount { choice, runs } in other.0 {
            self.add(choice, runs);
        }
    }

    /// Returns the option of each choice that no run had.
    pub fn untried(&self) -> Vec<DrawnOption> {
        let lacked = self.0.iter().filter(|it| it.runs == 0);
        lacked.map(|it| it.choice.option).collect()
    }

    /// Returns a line for each option, and one for the choices that no run had.
    pub fn lines(&self) -> Vec<String> {
        let (had, lacked): (Vec<_>, Vec<_>) = self.0.iter().partition(|it| it.runs > 0);
        let by_option = had.chunk_by(|one, other| one.choice.option == other.choice.option);
        let mut lines = Vec::from_iter(by_option.map(|same| {
            let each = same
                .iter()
                .map(|it| format!("{} ({})", it.choice.value, it.runs));
            format!("covered: {}: {}", same[0].choice.option, joined(each, ", "))
        }));

        if !lacked.is_empty() {
            let values = joined(lacked.iter().map(|it| &it.choice.value), ", ");
            lines.push(format!("not covered: {values}"));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_add_up_and_what_no_run_had_is_named() {
        let part = |choices: &[(DrawnOption, &str, u32)]| {
            let mut coverage = Coverage::default();
            for (option, value, runs) in choices {
                coverage.add(option.with(value), *runs);
            }
            serde_json::from_value::<Coverage>(serde_json::to_value(coverage).unwrap()).unwrap()
        };
        let (faults, rate) = (DrawnOption::Faults, DrawnOption::Rate);

        let mut all = part(&[(rate, "2000", 1), (faults, "kill", 0), (faults, "clock", 0)]);
        all.merge(part(&[
            (faults, "kill", 2),
            (rate, "500", 1),
            (rate, "2000", 1),
        ]));
        assert_eq!(
            all.lines(),
            [
                "covered: faults: kill (2)",
                "covered: rate: 500 (1), 2000 (2)",
                "not covered: clock"
            ]
        );
    }
}
