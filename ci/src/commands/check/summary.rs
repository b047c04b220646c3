//! The results of a check in a few lines, in place of its tables.

use tribunal_search::Report;
use tribunal_search::report::{PropertyKind, PropertyResult, Verdict};
use tribunal_terminal::output::{Detail, joined, summary_width, wrap_line};
use tribunal_terminal::units::{HumanTime, with_commas};

use super::covered::{self, Row};
use super::results::CheckResults;
use super::show::has_only_missed_a_goal;

/// The number of unknown searches that the summary names. After a time limit, all later searches
/// are unknown.
const UNKNOWN_SEARCHES_MAX: usize = 3;

/// Returns the summary, with one row for each topic.
pub fn to_text(results: &CheckResults<'_>) -> String {
    let CheckResults { report, seeds, .. } = results;
    let mut rows = vec![("states", states_text(report))];

    // After a violation, the other searches do not matter.
    let not_begun = match results.verdict() {
        Verdict::Invalid => 0,
        Verdict::Valid | Verdict::Unknown(_) => results.not_begun,
    };
    if report.profiles.len() + not_begun > 1 {
        rows.push(("searches", searches_text(report, not_begun)));
        rows.extend(failed_searches(report).into_iter().map(|text| ("", text)));
    }
    // Without predefined searches, this row counts those that the check generated itself. Otherwise
    // they get a separate row below.
    if let Some(run) = results
        .generated
        .as_ref()
        .filter(|_| results.is_all_generated)
    {
        rows.push(("searches", covered::generated_counts(run)));
    }
    if seeds.count() > 0 {
        let (count, time) = (with_commas(seeds.count()), HumanTime(seeds.time()));
        rows.push(("simulations", format!("{count} in {time}")));
    }
    rows.extend(properties_text(report, PropertyKind::Always).map(|text| ("properties", text)));
    rows.extend(properties_text(report, PropertyKind::Sometimes).map(|text| ("goals", text)));
    rows.extend(covered::rows(results, Detail::Summary));
    let details = match results.widened_frontier() {
        Some(_) => "--verbose lists each of these, and where a property was skipped",
        None => "--verbose lists each of these",
    };
    rows.push(("details", details.to_owned()));
    rows_text(&rows)
}

pub fn rows_text(rows: &[Row]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let lines = rows
        .iter()
        .map(|(name, text)| format!(" {name:<11}  {text}"));
    joined(lines, "\n") + "\n\n"
}

/// Wraps long lines at word boundaries, even if the output goes to a file.
pub fn wrapped(text: &str) -> String {
    joined(
        text.lines()
            .flat_map(|line| wrap_line(line, summary_width())),
        "\n",
    )
}

fn states_text(report: &Report) -> String {
    let states = with_commas(report.states_unique);
    let (time, engine) = (HumanTime(report.time), report.engine.name());
    format!("{states} in {time}, with {engine}")
}

fn searches_text(report: &Report, not_begun: usize) -> String {
    let (mut valid, mut invalid, mut unknown, mut unviolated) = (0, 0, 0, 0);
    for search in &report.profiles {
        match search.verdict {
            Verdict::Valid => valid += 1,
            // A search that misses a goal is invalid too. But if another search found a violation,
            // the missed goal is only a side effect.
            Verdict::Invalid if has_only_missed_a_goal(report, search) => unviolated += 1,
            Verdict::Invalid => invalid += 1,
            Verdict::Unknown(_) => unknown += 1,
        }
    }
    counts_text(&[
        (valid, "valid"),
        (unviolated, "without a violation"),
        (invalid, "invalid"),
        (unknown, "unknown"),
        (not_begun, "not begun"),
    ])
}

/// Returns a line with the reason for each search that is not valid.
fn failed_searches(report: &Report) -> Vec<String> {
    let mut lines = Vec::new();
    let mut unknown = 0;
    for search in &report.profiles {
        let is_unknown = matches!(search.verdict, Verdict::Unknown(_));
        unknown += usize::from(is_unknown);
        let is_one_too_many = is_unknown && unknown > UNKNOWN_SEARCHES_MAX;
        if is_one_too_many || has_only_missed_a_goal(report, search) {
            continue;
        }
        lines.extend(
            search
                .why
                .iter()
                .map(|why| format!("`{}`: {why}", search.name)),
        );
    }

    if unknown > UNKNOWN_SEARCHES_MAX {
        lines.push(format!("and {} more", unknown - UNKNOWN_SEARCHES_MAX));
    }
    lines
}

/// Counts the properties or goals with each result. Returns `None` if there are none.
fn properties_text(report: &Report, kind: PropertyKind) -> Option<String> {
    let count = |result| {
        let properties = report.properties.iter();
        properties
            .filter(|it| it.kind == kind && it.result == result)
            .count()
    };
    let holding = count(PropertyResult::Holds);
    let text = counts_text(&[
        (count(PropertyResult::Violated), "violated"),
        (holding, if holding == 1 { "holds" } else { "hold" }),
        (count(PropertyResult::NotTested), "not tested"),
        (count(PropertyResult::Reached), "reached"),
        (count(PropertyResult::NotReached), "not reached"),
        (count(PropertyResult::Unknown), "unknown"),
    ]);
    Some(text).filter(|text| !text.is_empty())
}

fn counts_text(counts: &[(usize, &str)]) -> String {
    let present = counts.iter().filter(|(count, _)| *count > 0);
    joined(present.map(|(count, word)| format!("{count} {word}")), ", ")
}
