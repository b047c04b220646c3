//! The text that `tribunal check` prints. It has these parts:
//!
//! | part | from |
//! |---|---|
//! | the title, as in `raft: nodes 3, crashes 1` | `title` |
//! | a summary, or with full detail, tables | the modules `summary` and `tables` |
//! | the counterexamples | `path_text`, `failed_seed_text` |
//! | the notes | `notes_text` |
//! | the verdict, as in `valid in every state of 3 nodes with at most 1 crash` | `footer`, `scope_text` |
//! | the caveats of a valid verdict | `assumed`, `not_covered` |
//!
//! A check has the searches that the system predefines (*profiles*), searches that it generates
//! itself, and random simulations (*seeds*).

use tribunal_search::registry::System;
use tribunal_search::report::{PropertyReport, PropertyResult, Verdict};
use tribunal_search::{Granularity, Report};
use tribunal_terminal::output::{Detail, joined};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, with_commas};

use super::bounds::{bounds_text, every_state_text, limit_nouns, own_bound_text};
use super::tables::{all_tables, profile_rows, table};
use super::{notes, prefix_steps};
use crate::commands::check::results::CheckResults;
use crate::commands::check::{covered, summary};
use crate::commands::simulate::SeedRun;
use crate::commands::simulate::show as simulate;

/// Returns the text for the terminal. With `picture`, it also says how to draw a violation.
pub fn to_text(results: &CheckResults<'_>, picture: bool, detail: Detail) -> String {
    let CheckResults {
        report,
        seeds,
        repeat,
        ..
    } = results;
    let mut text = format!("{}\n\n", title(results));
    if detail == Detail::Full && report.profiles.len() > 1 {
        text += &table(profile_rows(report));
    }
    if let Some(batch) = seeds.failed() {
        return text + &failed_seed_text(results, batch, picture, detail);
    }

    text += &match detail {
        Detail::Summary => summary::to_text(results),
        Detail::Full => all_tables(report) + &summary::rows_text(&covered::rows(results, detail)),
    };
    if results.verdict() != Verdict::Invalid {
        text += &covered::undecided_text(report);
    }
    for property in report.violated() {
        text += &path_text(property);
    }
    text += &notes_text(results);

    let mut scope = scope_text(results);
    if seeds.count() > 0 {
        let count = with_commas(seeds.count());
        scope += &format!(", and {count} simulations of larger clusters");
    }
    text += &footer(
        &results.verdict(),
        &report.properties,
        &scope,
        repeat,
        picture,
    );
    if results.verdict() == Verdict::Valid {
        text += &assumed(results.system);
        text += &not_covered(report);
    }
    if let Some(why) = results
        .generated
        .as_ref()
        .and_then(|run| run.ended_early.as_ref())
    {
        text += &format!(
            "\n--for ended early, after {}: {why}",
            HumanTime(results.time())
        );
    }
    text
}

fn notes_text(results: &CheckResults<'_>) -> String {
    let notes = notes(results).into_iter();
    notes.map(|note| format!("note: {note}\n")).collect()
}

/// Shows the counterexample of a seed, after any that searches found for other properties.
fn failed_seed_text(
    results: &CheckResults<'_>,
    batch: &SeedRun,
    picture: bool,
    detail: Detail,
) -> String {
    let of_searches: Vec<&PropertyReport> = results.report.violated().collect();
    let mut text: String = of_searches.iter().map(|it| path_text(it)).collect();
    if of_searches.is_empty() {
        text +=
            "No search that ran found this violation, but a simulation of larger clusters did.\n\n";
    } else {
        let repeat = &results.repeat;
        text += &format!("again:   {repeat}\n\nA simulation has found another violation.\n\n");
    }

    text += &simulate::findings_text(&batch.report, detail);
    text += &notes_text(results);
    let all = batch.report.properties.iter().chain(of_searches);
    let all: Vec<PropertyReport> = all.cloned().collect();
    text + &footer(&Verdict::Invalid, &all, "", &batch.repeat, picture)
}

fn title(results: &CheckResults<'_>) -> String {
    let report = &results.report;
    let mut title = report.system.to_owned();
    if let Some(bug) = report.bug {
        title += &format!(", seeded bug {bug}");
    }
    if report.host == Granularity::Atomic {
        title += ", instant disk writes";
    }
    let has_no_profiles = results.is_all_generated;
    if has_no_profiles {
        let count = results.generated.as_ref().map_or(0, |run| run.searches);
        return format!("{title}: {} searches", with_commas(count));
    }
    match (report.profiles.len(), report.from) {
        (0 | 1, Some(from)) => title += &format!(", from {from}"),
        (0 | 1, None) => {}
        (count, _) => return format!("{title}: {count} searches"),
    }

    // A model of a fixed size may have no bounds at all.
    let bounds = bounds_text(&report.bounds, report.settings);
    if bounds.is_empty() {
        return title;
    }
    format!("{title}: {bounds}")
}

/// Formats the counterexample of a violated property, step by step.
pub(crate) fn path_text(property: &PropertyReport) -> String {
    let (why, steps) = (property.why.as_deref(), property.path.len());
    let why = why.unwrap_or_default();
    let mut text = format!("{} is violated: {why}\n", property.name);
    text += &match (property.is_shortest, prefix_steps(property)) {
        (true, 0) => {
            format!("the shortest counterexample within the bounds of its search, {steps} steps:\n")
        }
        (true, of_prefix) if of_prefix < steps => format!(
            "a counterexample, {steps} steps ({of_prefix} of the prefix, then as few as possible):\n"
        ),
        _ => format!("a counterexample, {steps} steps:\n"),
    };
    for step in &property.path {
        let prefix = if step.prefix { " (prefix)" } else { "" };
        text += &format!("{:>4}.{prefix} {}\n", step.number, step.action);
        text.extend(step.changes.iter().map(|it| format!("        {it}\n")));
    }
    let hint = property.hint.iter().flat_map(|hint| hint.lines());
    text.extend(hint.map(|hint| format!("look at: {hint}\n")));
    text + "\n"
}

/// Returns the last lines of a report: the verdict, the violated properties or missed goals, and
/// the command that repeats a violation. With `picture`, it adds the commands that draw and explore
/// it. `scope` completes the words "valid in", and is used only for a valid verdict.
pub(crate) fn footer(
    verdict: &Verdict,
    properties: &[PropertyReport],
    scope: &str,
    repeat: &str,
    picture: bool,
) -> String {
    let named = |result| {
        let fitting = properties.iter().filter(|it| it.result == result);
        joined(fitting.map(|property| property.name), ", ")
    };
    let violated = named(PropertyResult::Violated);
    match verdict {
        Verdict::Valid => format!("verdict: valid in {scope}"),
        Verdict::Unknown(reason) => format!("verdict: unknown: {reason}"),
        Verdict::Invalid if violated.is_empty() => {
            let missed = named(PropertyResult::NotReached);
            format!("verdict: invalid: never reached: {missed}\nagain:   {repeat}")
        }
        Verdict::Invalid => {
            let explore = format!("explore: {} explore violation.html", program::name());
            let picture =
                picture.then(|| format!("\npicture: {repeat} --html violation.html\n{explore}"));
            let picture = picture.unwrap_or_default();
            format!("verdict: invalid: violates {violated}{picture}\nagain:   {repeat}")
        }
    }
}

/// Says what a valid verdict covers: the bounds of a single search, or the totals of several.
fn scope_text(results: &CheckResults<'_>) -> String {
    let report = &results.report;
    let states = with_commas(covered::state_count(results));
    let complete_generated = results.generated.as_ref().map_or(0, |run| run.whole);
    match report.profiles.len() as u64 + complete_generated {
        0 | 1 => {
            let own = own_bound_text(results, &report.bounds).unwrap_or_default();
            every_state_text(&report.bounds, report.from, report.settings) + &own
        }
        count => format!("all {states} states of {} searches", with_commas(count)),
    }
}

/// The line below a valid verdict that names its assumptions, if there are any.
pub(crate) fn assumed(system: &dyn System) -> String {
    let assumptions = system.assumptions();
    if assumptions.is_empty() {
        return String::new();
    }
    format!("\nassumed: {}", assumptions.join(", "))
}

/// Lists the events and properties that a valid verdict does not cover.
fn not_covered(report: &Report) -> String {
    let never = report.never.iter().map(|limit| limit_nouns(*limit).1);
    let untested = report.properties.iter().filter_map(|property| {
        (property.result == PropertyResult::NotTested).then_some(property.name)
    });
    let line = |title: &str, names: Vec<&str>| match names.is_empty() {
        true => String::new(),
        false => format!("\n{title}: {}", names.join(", ")),
    };
    line("never happened", never.collect()) + &line("not tested", untested.collect())
}
