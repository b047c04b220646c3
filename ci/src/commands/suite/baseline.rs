//! A suite's baseline: the earlier results of its entries, in a file next to the suite.
//!
//! The number of states of a check must equal the baseline's, because it is the same on every host.
//! The figures of a real run vary, so a difference is only a note, unless the figure collapses:
//!
//! | figure | gets a note | fails the entry |
//! |---|---|---|
//! | states | | any difference |
//! | operations | less than half, or more than twice | less than a tenth |
//! | availability | over 10 percentage points less | that, and less than a tenth |
//! | time to find an expected violation | over three times a baseline of at least 1 s | |

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tribunal_report::saved::SavedReport;
use tribunal_report::shard::select_shard;
use tribunal_terminal::exit::{Conclusion, usage};
use tribunal_terminal::output_file::{self, FileKind};

use super::file::{SuiteEntry, Validator};
use super::runner::EntryResult;

/// A figure has collapsed if it is below its baseline divided by this number. Runs of one seed vary
/// by a factor of three.
const COLLAPSE_DIVISOR: u32 = 10;

/// The differences between an entry and its baseline, each with both values.
#[derive(Debug, Default)]
pub struct Comparison {
    pub failures: Vec<String>,
    pub notes: Vec<String>,
}

impl Comparison {
    fn add(&mut self, is_failure: bool, text: String) {
        if is_failure {
            self.failures.push(text);
        } else {
            self.notes.push(text);
        }
    }
}

/// The figures of one entry that the baseline records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EntryFigures {
    seconds: f64,
    /// The number of distinct states of a check.
    #[serde(skip_serializing_if = "Option::is_none")]
    states: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    operations: Option<u64>,
    /// The share of successful operations during the load.
    #[serde(skip_serializing_if = "Option::is_none")]
    availability: Option<f64>,
}

/// The content of a baseline's file: the figures of each entry of one suite, by its name.
type SuiteFigures = BTreeMap<String, EntryFigures>;

/// The figures of each suite, by its path. Two suites may have entries of the same name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Baseline(BTreeMap<PathBuf, SuiteFigures>);

impl EntryFigures {
    /// Extracts the figures from a command's report. For a violation, only the time is meaningful:
    /// a search with several threads ends at a random state.
    pub fn new(report: &SavedReport, expected: Conclusion) -> EntryFigures {
        let seconds = report.seconds.unwrap_or_default();
        if expected == Conclusion::Invalid {
            return EntryFigures {
                seconds,
                ..EntryFigures::default()
            };
        }

        EntryFigures {
            seconds,
            states: report.states.map(|states| states.unique),
            operations: report.operations.map(|counts| counts.ok),
            availability: report.load_phase().and_then(|load| load.availability),
        }
    }

    /// Compares `now` with these baseline figures, as in the table at the top.
    fn compare(&self, now: &EntryFigures, expects_violation: bool) -> Comparison {
        let mut changes = Comparison::default();
        if let (Some(before), Some(now)) = (self.states, now.states)
            && before != now
        {
            changes
                .failures
                .push(format!("{now} states instead of the baseline's {before}"));
        }
        if let (Some(before), Some(now)) = (self.operations, now.operations)
            && (now > 2 * before || 2 * now < before)
        {
            let has_collapsed = now * u64::from(COLLAPSE_DIVISOR) < before;
            changes.add(
                has_collapsed,
                format!("{now} operations instead of the baseline's {before}"),
            );
        }
        if let (Some(before), Some(now)) = (self.availability, now.availability)
            && now < before - 0.1
        {
            let has_collapsed = now * f64::from(COLLAPSE_DIVISOR) < before;
            let [now, before] = [now, before].map(|share| format!("{:.1}%", 100.0 * share));
            changes.add(
                has_collapsed,
                format!("{now} available instead of the baseline's {before}"),
            );
        }
        if expects_violation && self.seconds >= 1.0 && now.seconds > 3.0 * self.seconds {
            let (now, before) = (now.seconds, self.seconds);
            changes.notes.push(format!(
                "found after {now:.1} s instead of the baseline's {before:.1} s"
            ));
        }
        changes
    }
}

impl Baseline {
    /// Collects the figures of the entries that have passed.
    pub fn new(items: &[EntryResult]) -> Baseline {
        // An entry's conclusion is valid if its verdict was the expected one, even if that is
        // invalid.
        let has_passed = |item: &&EntryResult| item.conclusion() == Conclusion::Valid;
        let mut all = Baseline::default();
        for item in items.iter().filter(has_passed) {
            let figures = all.0.entry(item.suite.clone()).or_default();
            figures.insert(item.name.clone(), item.figures);
        }
        all
    }

    /// Reads the baselines of these suites. A missing file is an error only if `is_required` is set.
    pub fn read(suites: &[PathBuf], is_required: bool) -> anyhow::Result<Baseline> {
        let mut all = Baseline::default();
        for suite in suites {
            let path = path_for(suite);
            let text = match fs::read_to_string(&path) {
                Ok(text) => text,
                Err(_) if !is_required => continue,
                Err(error) => {
                    let path = path.display();
                    refuse!("{path}: {error}; create it with --save-baseline");
                }
            };
            let read: SuiteFigures = serde_json::from_str(&text).map_err(|error| {
                let (line, column) = (error.line(), error.column());
                let remedy = "if it is no baseline of this suite, rename it";
                usage(format!(
                    "{}:{line}:{column}: {error}; {remedy}",
                    path.display()
                ))
            })?;
            all.0.insert(suite.clone(), read);
        }
        Ok(all)
    }

    /// Updates the baselines of these suites. Entries that did not run keep their figures, and
    /// those that a suite does not have are dropped from its baseline.
    pub fn write(&self, suites: &[PathBuf], validate: Validator) -> anyhow::Result<()> {
        for suite in suites {
            let mut saved = Baseline::read(std::slice::from_ref(suite), false)?;
            let mut all = saved.0.remove(suite).unwrap_or_default();
            let entries = super::file::read(suite, validate)?;
            let is_in_suite = |name: &String| entries.iter().any(|entry| entry.name == *name);
            all.extend(self.0.get(suite).cloned().unwrap_or_default());
            all.retain(|name, _| is_in_suite(name));

            let text = serde_json::to_string_pretty(&all)? + "\n";
            output_file::write(&path_for(suite), FileKind::Baseline, &text)?;
        }
        Ok(())
    }

    fn figures_of(&self, suite: &Path, entry: &str) -> Option<&EntryFigures> {
        self.0.get(suite)?.get(entry)
    }

    pub fn compare(&self, item: &EntryResult) -> Comparison {
        match self.figures_of(&item.suite, &item.name) {
            Some(before) => before.compare(&item.figures, item.expected == Conclusion::Invalid),
            None => Comparison {
                failures: Vec::new(),
                notes: vec![
                    "it has no baseline, so nothing was compared; --save-baseline adds one"
                        .to_owned(),
                ],
            },
        }
    }

    /// Selects the entries of one shard. The baseline's times make the shards take similarly long.
    pub fn select_shard(&self, entries: Vec<SuiteEntry>, shard: (usize, usize)) -> Vec<SuiteEntry> {
        let time_and_name = |entry: &SuiteEntry| {
            let figures = self.figures_of(&entry.suite, &entry.name);
            (figures.map_or(0.0, |it| it.seconds), entry.name.clone())
        };
        select_shard(entries, time_and_name, shard)
    }
}

pub fn path_for(suite: &Path) -> PathBuf {
    suite.with_extension("baseline.json")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn figures(seconds: f64, operations: u64) -> EntryFigures {
        EntryFigures {
            seconds,
            operations: Some(operations),
            availability: Some(0.9),
            states: Some(100),
        }
    }

    #[test]
    fn only_states_and_a_collapse_fail() {
        let before = figures(2.0, 3_402);
        let slow = EntryFigures {
            availability: Some(0.7),
            states: Some(101),
            ..figures(2.0, 1_035)
        };
        let changes = before.compare(&slow, false);
        assert_eq!(
            changes.failures,
            ["101 states instead of the baseline's 100"]
        );
        assert_eq!(
            changes.notes,
            [
                "1035 operations instead of the baseline's 3402",
                "70.0% available instead of the baseline's 90.0%"
            ]
        );

        let collapse = before.compare(&figures(2.0, 300), false);
        assert_eq!(
            collapse.failures,
            ["300 operations instead of the baseline's 3402"]
        );
    }

    #[test]
    fn an_entry_that_must_be_refuted_is_compared_only_by_time() {
        let of = |seconds: f64, states: u64| {
            let states = serde_json::json!({ "unique": states });
            let answer = serde_json::json!({ "seconds": seconds, "states": states });
            EntryFigures::new(
                &serde_json::from_value(answer).unwrap(),
                Conclusion::Invalid,
            )
        };
        let before = of(2.0, 100);
        assert_eq!(before.states, None);
        assert_eq!(before.compare(&of(5.0, 200), true).notes, [""; 0]);
        let slower = before.compare(&of(7.0, 100), true);
        assert_eq!((slower.failures.len(), slower.notes.len()), (0, 1));
    }

    #[test]
    fn every_entry_is_in_one_part_and_parts_take_as_long() {
        let entry = |name: &str| {
            let text = format!("name = \"{name}\"\ncommand = [\"check\", \"raft\"]");
            tribunal_adapter::toml_fields::read::<SuiteEntry>(&text).unwrap()
        };
        let lengths = [("a", 8.0), ("b", 1.0), ("c", 2.0), ("d", 3.0), ("e", 2.0)];
        let known = lengths.map(|(name, seconds)| (name.to_owned(), figures(seconds, 1)));
        let entries: Vec<SuiteEntry> = lengths.iter().map(|(name, _)| entry(name)).collect();
        let parts = |baseline: &Baseline| {
            let names = |part| {
                let mine = baseline
                    .select_shard(entries.clone(), (part, 2))
                    .into_iter();
                mine.map(|entry| entry.name).collect::<String>()
            };
            [names(1), names(2)]
        };
        let baseline = Baseline([(PathBuf::new(), known.into())].into());
        assert_eq!(parts(&baseline), ["a", "bcde"]);
        assert_eq!(parts(&Baseline::default()), ["ace", "bd"]);
    }
}
