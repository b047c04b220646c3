//! The part of a soak's summary that is about trigger points, which the code calls *moments*.
//!
//! A soak watches the file operations and log lines of the nodes, and later injects faults just
//! when one of them comes. A `MomentMemory` keeps what all soaks of a system have seen and tried.
//! This summary shows which pairs of moment and fault were tried, and whether more time would help:
//!
//! ```text
//! trigger point    seen   kill   pause
//! log `is back`    2      1      –
//! log `is up`      9      –      –
//! ```
//!
//! Here, the log line `is back` came twice, and a kill was injected at it once. The other three
//! pairs are untried.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;
use tabled::builder::Builder;
use tribunal_nemesis::FaultKind;
use tribunal_terminal::output;
use tribunal_terminal::sparkline::sparkline;
use tribunal_terminal::units::{HumanTime, plural};

use super::circumstances::cut;
use super::moment_memory::{MomentMemory, MomentRecord};
use super::moments::{Moment, MomentLead};

/// The number of equal periods into which the time of all soaks is divided. A small chart has a bar
/// for each, with the number of pairs that were first tried then.
const PERIODS: usize = 16;

/// The number of last periods, a quarter of the time, that show whether there is still progress.
const RECENT_PERIODS: usize = PERIODS / 4;

/// The most characters of a moment in the table. With five kinds of fault, a row then fits a wide
/// terminal.
const MOMENT_WIDTH_MAX: usize = 50;

#[derive(Serialize)]
pub struct MomentSummary {
    pub system: String,
    /// The file that keeps the soaks' memory.
    pub file: PathBuf,
    /// The time of all soaks that the file has learnt from.
    pub seconds: f64,
    /// The number of distinct moments that were seen. This includes some that no fault can target,
    /// and that `rows` therefore lacks.
    pub seen: usize,
    /// The kinds of fault that the soaks could inject at a moment. Each has a column.
    pub faults: Vec<FaultKind>,
    /// The number of pairs of moment and fault.
    pub pairs: usize,
    pub tried_pairs: usize,
    /// For each period of the time, the number of pairs that were first tried in it.
    pub new_pairs: Vec<u64>,
    /// The moments that a fault can target: file operations and then log lines, each with the
    /// rarest first.
    pub rows: Vec<MomentRow>,
}

#[derive(Serialize)]
pub struct MomentRow {
    pub moment: String,
    /// The load and the faults that led to the moment, in words.
    pub after: String,
    /// The number of times that the moment came.
    pub count: u64,
    /// For each kind of fault, the number of times that it was injected at the moment.
    pub tries: Vec<u64>,
}

impl MomentSummary {
    pub fn new(memory: &MomentMemory, file: PathBuf) -> MomentSummary {
        let faults = Vec::from_iter(memory.faults.iter().copied());
        let records = targetable_moments(memory);

        let mut new_pairs = vec![0; PERIODS];
        for tries in records.iter().flat_map(|(it, _)| it.tried.values()) {
            let period = tries.first_after_seconds / memory.seconds * PERIODS as f64;
            new_pairs[(period as usize).min(PERIODS - 1)] += 1;
        }

        let rows = Vec::from_iter(records.into_iter().map(|(record, lead)| {
            let tries_of = |fault| record.tried.get(fault).map_or(0, |it| it.count);
            MomentRow {
                moment: record.moment.to_string(),
                after: lead.to_string(),
                count: record.count,
                tries: faults.iter().map(tries_of).collect(),
            }
        }));
        let tries = rows.iter().flat_map(|row| &row.tries);
        MomentSummary {
            system: memory.system.clone(),
            file,
            seconds: memory.seconds,
            seen: memory.moments().len(),
            pairs: rows.len() * faults.len(),
            tried_pairs: tries.filter(|count| **count > 0).count(),
            new_pairs,
            faults,
            rows,
        }
    }

    pub fn lines(&self) -> Vec<String> {
        let (seen, targetable) = (plural(self.seen as u64, "kind"), self.rows.len());
        let (tried, pairs) = (self.tried_pairs, plural(self.pairs as u64, "pair"));
        let mut lines = vec![format!(
            "trigger points: {seen} seen, {targetable} to target; tried {tried} of {pairs} of a trigger point and a fault; kept in {}",
            self.file.display()
        )];

        if self.pairs > 0 {
            let chart = sparkline(&Vec::from_iter(self.new_pairs.iter().map(|it| *it as f64)));
            let (time, outlook) = (HumanTime::secs(self.seconds), self.outlook());
            lines.push(format!("pairs:   new ones in {time}: |{chart}| {outlook}"));
        }
        lines
    }

    /// Returns the words that tell the user whether to go on.
    fn outlook(&self) -> String {
        let untried = self.pairs - self.tried_pairs;
        let recent: u64 = self.new_pairs[PERIODS - RECENT_PERIODS..].iter().sum();
        if untried == 0 {
            return "all were tried, so more time only repeats them".to_owned();
        }
        if self.tried_pairs == 0 {
            return "none was tried yet; try a longer --for".to_owned();
        }
        if recent == 0 {
            return format!("none in the last quarter of that time; {untried} are untried");
        }

        let recent_seconds = self.seconds * RECENT_PERIODS as f64 / PERIODS as f64;
        let needed = HumanTime::secs(recent_seconds / recent as f64 * untried as f64);
        format!("at the latest rate, the other {untried} need {needed}")
    }

    /// Returns the cells of the table. The first row has the headings, and an untried pair is a
    /// dash.
    pub fn cells(&self, rows_max: usize) -> Vec<Vec<String>> {
        let mut headings = vec!["trigger point".to_owned(), "seen".to_owned()];
        headings.extend(self.faults.iter().map(FaultKind::to_string));

        let mut all = vec![headings];
        for row in self.rows.iter().take(rows_max) {
            let mut cells = vec![row.moment.clone(), row.count.to_string()];
            cells.extend(row.tries.iter().map(|count| match count {
                0 => "–".to_owned(),
                count => count.to_string(),
            }));
            all.push(cells);
        }
        all
    }

    /// Returns the table, or an empty string if there is no moment to target.
    pub fn table(&self, rows_max: usize) -> String {
        if self.rows.is_empty() {
            return String::new();
        }

        let mut cells = self.cells(rows_max);
        for row in &mut cells {
            row[0] = cut(&row[0], MOMENT_WIDTH_MAX);
        }
        let mut table = output::table(Builder::from_iter(cells));
        if let more @ 1.. = self.rows.len().saturating_sub(rows_max) {
            table += &format!("\n and {more} more in the HTML report");
        }
        table
    }
}

/// Returns the moments that a fault can target, in the order of `MomentSummary::rows`. Each comes
/// with its *lead*: the load and the faults that brought it about.
///
/// To target a moment, a run must make it come again. So a moment is left out if its lead is not
/// known. A log line that came only once is left out too, because it may consist of data and never
/// come again.
fn targetable_moments(memory: &MomentMemory) -> Vec<(&MomentRecord, &MomentLead)> {
    let mut leads: BTreeMap<&Moment, &MomentLead> = BTreeMap::new();
    // The memory has a *situation* for each lead, whose `targets` are the moments that followed it.
    // The same moment may follow many leads. Take the lead after which it was first seen, which
    // `is_own` marks.
    for situation in &memory.situations {
        for target in situation.targets.iter().filter(|it| it.is_own) {
            leads.entry(&target.moment).or_insert(&situation.lead);
        }
    }

    let records = memory.moments().iter().filter(|it| it.can_be_aimed_at());
    let mut records = Vec::from_iter(records.filter_map(|it| Some((it, *leads.get(&it.moment)?))));
    // File operations come first, and then the rarest. A moment is rare if few different faults and
    // runs led to it, which `occasions` counts.
    records.sort_by_key(|(it, _)| (!it.moment.is_on_file(), it.occasions, it.count));
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{add, add_try, lead_at, line};

    #[test]
    fn the_summary_shows_what_is_untried_and_how_long_it_needs() {
        let mut memory = MomentMemory::new("mine".to_owned());
        memory.seconds = 160.0;
        memory.faults = [FaultKind::Kill, FaultKind::Pause].into();
        for (pattern, count) in [("is up", 9), ("is back", 2), ("came once", 1)] {
            add(&mut memory, &lead_at("n1"), &line(pattern), count);
        }
        add_try(&mut memory, &line("is back"), FaultKind::Kill, 155.0);

        let summary = MomentSummary::new(&memory, "m.json".into());
        let expected = [
            "trigger points: 3 kinds seen, 2 to target; tried 1 of 4 pairs of a trigger point and a fault; kept in m.json",
            "pairs:   new ones in 2 m 40 s: |               █| at the latest rate, the other 3 need 2 m 00 s",
        ];
        assert_eq!(summary.lines(), expected);
        let rows = Vec::from_iter(summary.cells(9).iter().map(|row| row.join(" ")));
        assert_eq!(
            rows,
            [
                "trigger point seen kill pause",
                "log `is back` 2 1 –",
                "log `is up` 9 – –"
            ]
        );
    }
}
