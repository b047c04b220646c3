//! The rows of a `check` report that say what the verdict covers, and what it leaves out.
//!
//! A *written* search, or *profile*, is one that the system predefines. The check *generates*
//! further searches with ever wider bounds. A search is *whole* if it visited all its states, and
//! *scripted* if it began after a prefix.

use std::cmp::Reverse;
use std::time::Duration;

use serde::Serialize;
use tribunal_search::Report;
use tribunal_search::generator::PairCoverage;
use tribunal_search::report::{PropertyKind, PropertyResult, Verdict};
use tribunal_terminal::output::{Detail, joined};
use tribunal_terminal::units::{HumanTime, with_commas};

use super::generated::GeneratedRun;
use super::results::CheckResults;
use super::show::{bounds_reached, bounds_text, own_bound_text};
use crate::commands::simulate::show::judged_line;

/// The number of feature pairs that a summary names, which fill about three lines.
const PAIRS_SHOWN_MAX: usize = 8;

/// The cases that no search of a cluster checks; `docs/reference/model-checking.md` says why.
/// Properties read a node's state through `shown`, which hides a node whose outputs still wait for
/// its disk.
const ALWAYS_EXEMPT: &str = "a node that waits for its disk, in properties that read `shown`; livelocks, which only simulations find";

/// A heading and its text.
pub type Row = (&'static str, String);

/// A property that was checked in only some of the states.
#[derive(Serialize)]
pub struct Exemption {
    property: &'static str,
    /// The number of states in which the property was checked.
    judged: u64,
    states: u64,
    /// The cases that the property itself leaves out.
    reason: Option<String>,
}

/// Returns the rows on coverage, in the order in which they are printed.
pub fn rows(results: &CheckResults<'_>, detail: Detail) -> Vec<Row> {
    let report = &results.report;
    // If all searches are generated, the main rows already count them, and there are no further
    // ones.
    let generated = results.further_searches().map(generated_text);
    let mut rows = Vec::from_iter(generated.map(|text| ("generated", text)));
    // A violation makes the remaining rows irrelevant.
    if results.verdict() == Verdict::Invalid {
        return rows;
    }

    if let Some(frontier) = results.widened_frontier() {
        let mut limits_hit = report.limits_hit.clone();
        // Leave out the limits on events that this system never has.
        limits_hit.retain(|limit| results.system.lacks(*limit).is_none());
        rows.extend(under_heading(
            "frontier",
            frontier.lines(&limits_hit, detail),
        ));
        if detail == Detail::Summary {
            rows.extend(
                results
                    .omissions
                    .unsearched
                    .map(|it| ("not checked", it.to_owned())),
            );
            return rows;
        }
    }

    rows.extend(
        results
            .generated
            .iter()
            .map(|run| ("pairs", pairs_text(&run.pairs, detail))),
    );
    if report.profiles.len() > 1 {
        rows.push(("prefixes", scripted_text(results)));
        rows.extend(widest_text(results).map(|text| ("widest", text)));
    }
    rows.extend(bounds_reached(results).map(|names| ("bounds", format!("reached: {names}"))));

    let omissions = &results.omissions;
    let mut exempt = [exempt_texts(results), exempt_seeds(results, detail)].concat();
    // Only the models of clusters have reductions.
    if !omissions.reductions.is_empty() {
        // Reductions lose no behaviour, so the summary omits them.
        if detail == Detail::Full {
            rows.push(("reductions", joined(omissions.reductions.iter(), ", ")));
        }
        exempt.push(ALWAYS_EXEMPT.to_owned());
    }
    rows.extend(
        omissions
            .unsearched
            .map(|parts| ("not checked", parts.to_owned())),
    );
    rows.extend(under_heading("skipped", exempt));
    rows
}

/// Turns `texts` into rows, of which only the first has the heading.
fn under_heading(heading: &'static str, texts: Vec<String>) -> impl Iterator<Item = Row> {
    let headings = [heading].into_iter().chain(std::iter::repeat(""));
    headings.zip(texts)
}

/// Says how many generated searches were complete, and how many were too large to finish.
pub fn generated_counts(run: &GeneratedRun) -> String {
    let mut text = format!("{} complete", with_commas(run.whole));
    if run.atomic > 0 {
        text += &format!(" ({} with instant disk writes)", with_commas(run.atomic));
    }
    if run.searches > run.whole {
        text += &format!(
            ", {} too large to finish",
            with_commas(run.searches - run.whole)
        );
    }
    text
}

fn generated_text(run: &GeneratedRun) -> String {
    let time = HumanTime(Duration::from_secs_f64(run.seconds));
    let states = with_commas(run.whole_states);
    format!(
        "{states} more states in {time}; searches: {}",
        generated_counts(run)
    )
}

/// Says how many pairs of features (events and settings) occurred together, and names those that
/// did not.
fn pairs_text(pairs: &PairCoverage, detail: Detail) -> String {
    let (met, features) = (pairs.met, pairs.features.len());
    let all = met + pairs.never_met.len();
    let mut text =
        format!("{met} of {all} pairs of {features} events and settings occurred together");
    if detail == Detail::Full {
        text += &format!(" ({})", pairs.features.join(", "));
    }
    if !pairs.never_occurred.is_empty() {
        text += &format!("; never occurred: {}", pairs.never_occurred.join(", "));
    }

    // A feature that never occurred is named above, so leave out its pairs.
    let has_occurred = |name: &String| !pairs.never_occurred.contains(name);
    let apart = pairs
        .never_met
        .iter()
        .filter(|pair| pair.iter().all(has_occurred));
    let mut apart: Vec<String> = apart.map(|pair| pair.join(" with ")).collect();
    if detail == Detail::Summary && apart.len() > PAIRS_SHOWN_MAX {
        let more = apart.split_off(PAIRS_SHOWN_MAX).len();
        apart.push(format!("and {more} more"));
    }
    if !apart.is_empty() {
        text += &format!("; never together: {}", apart.join(", "));
    }
    text
}

/// Says how many searches began after a prefix.
fn scripted_text(results: &CheckResults<'_>) -> String {
    let searches = results.report.profiles.iter();
    let written = searches.filter(|search| search.from.is_some()).count();
    match &results.generated {
        Some(run) => format!(
            "{written} predefined and {} generated searches began after a prefix",
            with_commas(run.scripted)
        ),
        None => format!("{written} of the searches began after a prefix"),
    }
}

/// Describes the written search with the most states.
fn widest_text(results: &CheckResults<'_>) -> Option<String> {
    let report = &results.report;
    let widest = report
        .profiles
        .iter()
        .max_by_key(|search| search.states_unique)?;
    let mut text = format!(
        "`{}`: {}",
        widest.name,
        bounds_text(&widest.bounds, report.settings)
    );
    text.extend(own_bound_text(results, &widest.bounds));
    text.extend(widest.from.map(|from| format!(", from {from}")));
    Some(text)
}

/// Returns the number of states of all complete searches.
pub fn state_count(results: &CheckResults<'_>) -> u64 {
    let generated = results.further_searches().map_or(0, |run| run.whole_states);
    results.report.states_unique + generated
}

/// Returns the properties that hold, but were not checked in every state.
pub fn exemptions(results: &CheckResults<'_>) -> Vec<Exemption> {
    let states = state_count(results);
    let properties = results.report.properties.iter();
    let holding = properties
        .filter(|it| it.kind == PropertyKind::Always && it.result == PropertyResult::Holds);

    let mut exemptions = Vec::new();
    for property in holding {
        let reason = results.system.exemption(property.name);
        // `count` is the number of states in which the property was checked. An invariant has no
        // count, because it is evaluated in every state. It may still exempt some cases.
        if property
            .count
            .map_or(reason.is_some(), |judged| judged < states)
        {
            exemptions.push(Exemption {
                property: property.name,
                judged: property.count.unwrap_or(states),
                states,
                reason: reason.map(|cases| format!("not {cases}")),
            });
        }
    }
    exemptions
}

/// Returns one line for each way in which the searches skipped properties.
fn exempt_texts(results: &CheckResults<'_>) -> Vec<String> {
    let mut texts = Vec::new();
    let quoted = |names: &[&str]| joined(names.iter().map(|name| format!("`{name}`")), ", ");
    if !results.without_liveness.is_empty() {
        texts.push(format!(
            "no liveness in {}, where it would take too long",
            quoted(&results.without_liveness)
        ));
    }
    if !results.of_one_property.is_empty() {
        texts.push(format!(
            "only one property in {}",
            quoted(&results.of_one_property)
        ));
    }

    let is_explained = !texts.is_empty();
    let mut exemptions = exemptions(results);
    // Properties with the same count and reason share a line.
    exemptions.sort_by_key(|exemption| Reverse(exemption.judged));
    for alike in
        exemptions.chunk_by(|one, other| (one.judged, &one.reason) == (other.judged, &other.reason))
    {
        let names = joined(alike.iter().map(|exemption| exemption.property), ", ");
        let exemption = &alike[0];
        let [judged, states] = [exemption.judged, exemption.states].map(with_commas);
        let mut text = format!("{names}: checked in {judged} of {states} states");
        match &exemption.reason {
            Some(reason) if judged == states => text = format!("{names}: {reason}"),
            Some(reason) => text += &format!("; {reason}"),
            // The lines above already name the searches that skipped properties.
            None if is_explained => {}
            None => text += "; not where its precondition is false",
        }
        texts.push(text);
    }

    let names = results.on_request().join(", ");
    if !names.is_empty() {
        texts.push(format!("searched only with --property: {names}"));
    }
    texts
}

/// Returns the lines on progress properties that some simulations did not check.
fn exempt_seeds(results: &CheckResults<'_>, detail: Detail) -> Vec<String> {
    let mut counts = results.seeds.judged();
    if detail == Detail::Full {
        return counts.iter().map(judged_line).collect();
    }

    let never = counts.extract_if(.., |count| count.judged == 0);
    let never = joined(never.map(|count| count.name), "; ");

    let mut texts = Vec::new();
    let least = counts.iter().min_by_key(|count| count.judged);
    if let Some(least) = least.filter(|count| count.judged < count.seeds) {
        let [judged, seeds] = [least.judged, least.seeds].map(with_commas);
        texts.push(format!(
            "properties of progress: checked in {judged} or more of {seeds} simulations"
        ));
    }
    if !never.is_empty() {
        texts.push(format!("in no simulation: {never}"));
    }
    texts
}

/// Shows, for each undecided recovery property, a state from which not all paths could be tried.
pub fn undecided_text(report: &Report) -> String {
    let mut text = String::new();
    for property in &report.properties {
        if let (PropertyResult::Unknown, Some(nodes)) = (property.result, &property.why) {
            text += &format!(
                "{} is undecided here: no recovery was found, but not all paths could be tried\n",
                property.name
            );
            text.extend(nodes.lines().map(|node| format!("        {node}\n")));
            text.push('\n');
        }
    }
    text
}
