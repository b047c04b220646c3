//! The table of bugs in a suite's results: in how many seeds each seeded bug was found, and how
//! soon.

use std::f64::consts::LN_2;

use serde::Serialize;
use tabled::builder::Builder;
use tribunal_pages::table_page;
use tribunal_report::saved::SavedReport;
use tribunal_report::summary::system_label;
use tribunal_terminal::output;
use tribunal_terminal::units::HumanTime;

use super::runner::EntryResult;
use super::shrink::ShrinkOutcome;

/// The columns of the table. The last appears only if a run was shrunk.
const COLUMNS: [&str; 6] = [
    "system",
    "faults",
    "fault interval",
    "found by",
    "median time (95 % interval)",
    "smallest failing run",
];

const LEGEND: &str = "Times are how long the load ran until a seed found the bug.";

/// The share of an entry's seeds that found its bug, and how soon. An unknown verdict counts as
/// missed.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct DetectionRate {
    /// The system, with the name of the seeded bug.
    system: String,
    faults: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    interval: Option<String>,
    seeds: usize,
    /// The number of seeds that found the bug.
    found: usize,
    /// The median time of load until a seed found the bug; `None` if more than half never did.
    median_seconds: Option<f64>,
    /// The 95 % confidence interval of the median. `None` for an unknown bound.
    median_from_seconds: Option<f64>,
    median_to_seconds: Option<f64>,
}

pub fn flag_value<'a>(command: &'a [String], flag: &str) -> Option<&'a str> {
    let place = command.iter().position(|word| word == flag)?;
    command.get(place + 1).map(String::as_str)
}

/// Returns the system in a command, with the name of its seeded bug.
pub fn system_name(command: &[String]) -> String {
    let system = command.get(1).map_or("", String::as_str);
    system_label(system, flag_value(command, "--bug"))
}

impl DetectionRate {
    /// Summarises the time that each seed took; `None` for a seed that missed the bug.
    pub fn new(command: &[String], mut times: Vec<Option<f64>>) -> DetectionRate {
        let faults = flag_value(command, "--faults").unwrap_or("default");
        let seeds = times.len();
        // A seed that missed the bug would have found it later, if ever.
        times.sort_by(|one, other| {
            let late = |time: &Option<f64>| time.unwrap_or(f64::INFINITY);
            late(one).total_cmp(&late(other))
        });
        // Ranks count from 1, so rank 0 gives `None`.
        let nth = |rank: usize| times.get(rank.checked_sub(1)?).copied().flatten();
        let rank = rank_below_median(seeds);
        DetectionRate {
            system: system_name(command),
            faults: faults.to_owned(),
            interval: flag_value(command, "--fault-interval").map(str::to_owned),
            seeds,
            found: times.iter().flatten().count(),
            median_seconds: nth(seeds.div_ceil(2)),
            median_from_seconds: nth(rank),
            median_to_seconds: nth(if rank == 0 { 0 } else { seeds + 1 - rank }),
        }
    }

    fn cells(&self) -> [String; 5] {
        let human = |seconds: f64| HumanTime::secs(seconds).to_string();
        let bounds = match (self.median_from_seconds, self.median_to_seconds) {
            (Some(from), Some(to)) => format!(" ({} to {})", human(from), human(to)),
            (Some(from), None) => format!(" ({} or more)", human(from)),
            (None, _) => String::new(),
        };
        let median = self.median_seconds.map_or("–".to_owned(), human);
        [
            self.system.clone(),
            self.faults.clone(),
            self.interval.clone().unwrap_or_default(),
            format!("{} of {}", self.found, self.seeds),
            median + &bounds,
        ]
    }
}

/// Returns the time until a run was refuted, which is the length of its load if it stops at a
/// violation.
pub fn seconds_to_fail(report: &SavedReport) -> Option<f64> {
    let load = report.load_phase().map(|load| load.seconds);
    load.or(report.seconds)
}

/// Returns the highest rank in `count` sorted values that is below the median with 97.5 %
/// confidence, or 0 if there are too few values.
fn rank_below_median(count: usize) -> usize {
    // `exactly` is the binomial probability of exactly `rank` values below the median, as a
    // logarithm because it is tiny for many values. `chance` is the running sum.
    let mut exactly = -(count as f64) * LN_2;
    let mut chance = exactly.exp();
    let mut rank = 0;
    while chance <= 0.025 && rank < count {
        rank += 1;
        exactly += ((count + 1 - rank) as f64 / rank as f64).ln();
        chance += exactly.exp();
    }
    rank
}

/// Returns the header and a row for each entry with a detection rate, or `None` if no entry has
/// one.
fn rows(items: &[EntryResult]) -> Option<Vec<Vec<String>>> {
    let has_shrunk = items.iter().any(|item| item.shrunk.is_some());
    let width = COLUMNS.len() - usize::from(!has_shrunk);
    let mut rows = vec![COLUMNS[..width].iter().map(|it| (*it).to_owned()).collect()];
    rows.extend(items.iter().filter_map(|item| {
        let mut row = item.found.as_ref()?.cells().to_vec();
        row.push(item.shrunk.iter().map(ShrinkOutcome::cell).collect());
        row.truncate(width);
        Some(row)
    }));
    (rows.len() > 1).then_some(rows)
}

/// The smallest campaigns that still fail, with the commands that run them.
pub fn smallest_runs(items: &[EntryResult]) -> Option<String> {
    let lines = items.iter().filter_map(|item| {
        let shrunk = item.shrunk.as_ref()?;
        Some(format!("{}: {}", item.name, shrunk.full_text()))
    });
    let lines: Vec<String> = lines.collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

pub fn table(items: &[EntryResult]) -> Option<String> {
    let table = output::table(Builder::from_iter(rows(items)?));
    Some(format!("{table}\n{LEGEND}"))
}

pub fn page(items: &[EntryResult], title: &str) -> Option<String> {
    let smallest = smallest_runs(items);
    Some(table_page::render(
        title,
        &rows(items)?,
        LEGEND,
        smallest.as_deref(),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(times: &[Option<f64>]) -> [String; 5] {
        let command = "run raft --bug stale --faults kill --fault-interval 2s";
        let command: Vec<String> = command.split(' ').map(str::to_owned).collect();
        DetectionRate::new(&command, times.to_vec()).cells()
    }

    #[test]
    fn a_seed_that_misses_counts_as_later_than_all_others() {
        let ten: Vec<Option<f64>> = (1..=10).map(|time| Some(f64::from(time))).collect();
        let missed = |count: usize| [&ten[count..], &vec![None; count]].concat();
        for (times, count, median) in [
            (ten.clone(), "10 of 10", "5.0 s (2.0 s to 9.0 s)"),
            (missed(2), "8 of 10", "7.0 s (4.0 s or more)"),
            (missed(8), "2 of 10", "– (10.0 s or more)"),
            (missed(10), "0 of 10", "–"),
            (ten[..5].to_vec(), "5 of 5", "3.0 s"),
            (Vec::new(), "0 of 0", "–"),
        ] {
            let row = ["raft stale", "kill", "2s", count, median];
            assert_eq!(found(&times), row);
        }
    }

    #[test]
    fn the_interval_has_the_ranks_of_the_binomial_distribution() {
        let ranks = [5, 6, 9, 10, 20, 30, 10_000].map(rank_below_median);
        assert_eq!(ranks, [0, 1, 2, 2, 6, 10, 4902]);
    }
}
