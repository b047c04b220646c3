//! The rows of a `check` report that say what the verdict covers, and what it leaves out.
//!
//! A check has the searches that the system *predefines* (its `profiles`), and *generates* further
//! ones with ever wider bounds. A search is *complete* if it visited all its states.
//!
//! | heading | says |
//! |---|---|
//! | `generated` | how many generated searches were complete |
//! | `frontier` | the widest complete searches: `3 nodes: every state with 1 write and 2 crashes` |
//! | `pairs` | which events and settings never occurred together |
//! | `prefixes` | how many searches began after a prefix |
//! | `widest` | the bounds of the largest predefined search |
//! | `bounds` | the bounds that kept a search from further states |
//! | `reductions` | the techniques, such as symmetry, by which the searches skipped equivalent states |
//! | `not checked` | the parts of the protocol that its model leaves out |
//! | `skipped` | the properties that were not checked in every state or simulation |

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
/// `shown` is the function through which properties read a node's state. It hides a node whose
/// outputs still wait for its disk.
const ALWAYS_SKIPPED: &str = "a node that waits for its disk, in properties that read `shown`; livelocks, which only simulations find";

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

/// Returns the rows on coverage, in the order in which they are printed. There are three cases:
///
/// 1. After a violation, only `generated`.
/// 2. For a summary of a check with generated searches, also `frontier` and `not checked`.
/// 3. Otherwise all rows that apply. `--verbose` asks for these with `Detail::Full`.
pub fn rows(results: &CheckResults<'_>, detail: Detail) -> Vec<Row> {
    let report = &results.report;
    // If all searches are generated, the report has already counted them above these rows.
    let generated = results.further_searches().map(generated_text);
    let mut rows = Vec::from_iter(generated.map(|text| ("generated", text)));
    // A violation makes the remaining rows irrelevant.
    if results.verdict() == Verdict::Invalid {
        return rows;
    }

    // Only a check with generated searches shows its frontier.
    if let Some(frontier) = results.widened_frontier() {
        let mut limits_hit = report.limits_hit.clone();
        // Leave out the limits on events that this system never has.
        limits_hit.retain(|limit| results.system.lacks(*limit).is_none());
        rows.extend(under_heading(
            "frontier",
            frontier.lines(&limits_hit, detail),
        ));
        // The frontier says the most. With it, the other details are left to `--verbose`.
        if detail == Detail::Summary {
            rows.extend(not_checked_row(results));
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
        rows.push(("prefixes", prefixes_text(results)));
        rows.extend(widest_text(results).map(|text| ("widest", text)));
    }
    rows.extend(bounds_reached(results).map(|names| ("bounds", format!("reached: {names}"))));

    let omissions = &results.omissions;
    let mut skipped = [
        skipped_in_searches(results),
        skipped_in_simulations(results, detail),
    ]
    .concat();
    // Some models are not clusters of nodes. These have no reductions, and no nodes to skip.
    let is_cluster = !omissions.reductions.is_empty();
    if is_cluster {
        // Reductions lose no behaviour, so the summary omits them.
        if detail == Detail::Full {
            rows.push(("reductions", joined(omissions.reductions.iter(), ", ")));
        }
        skipped.push(ALWAYS_SKIPPED.to_owned());
    }
    rows.extend(not_checked_row(results));
    rows.extend(under_heading("skipped", skipped));
    rows
}

/// Names the parts of the protocol that its model leaves out, if there are any.
fn not_checked_row(results: &CheckResults<'_>) -> Option<Row> {
    let parts = results.omissions.unsearched?;
    Some(("not checked", parts.to_owned()))
}

/// Turns `texts` into rows, of which only the first has the heading.
fn under_heading(heading: &'static str, texts: Vec<String>) -> impl Iterator<Item = Row> {
    let headings = [heading].into_iter().chain(std::iter::repeat(""));
    headings.zip(texts)
}

/// Says how many generated searches were complete, and how many were too large to finish.
pub fn generated_counts(run: &GeneratedRun) -> String {
    let (complete, with_instant_writes) = (run.whole, run.atomic);
    let mut text = format!("{} complete", with_commas(complete));
    if with_instant_writes > 0 {
        text += &format!(
            " ({} with instant disk writes)",
            with_commas(with_instant_writes)
        );
    }
    if run.searches > complete {
        text += &format!(
            ", {} too large to finish",
            with_commas(run.searches - complete)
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
fn prefixes_text(results: &CheckResults<'_>) -> String {
    let searches = results.report.profiles.iter();
    let predefined = searches.filter(|search| search.from.is_some()).count();
    match &results.generated {
        Some(run) => format!(
            "{predefined} predefined and {} generated searches began after a prefix",
            with_commas(run.scripted)
        ),
        None => format!("{predefined} of the searches began after a prefix"),
    }
}

/// Describes the predefined search with the most states.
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
///
/// Two kinds of property can be checked only in part. Both count as `PropertyKind::Always`:
///
/// - An invariant is evaluated in every state, but may declare that it leaves out some cases. Its
///   `count` is `None`.
/// - A *recovery property* says that some path without faults leads to progress. That is costly, so
///   it may be checked in only some states. Its `count` is the number of those.
pub fn exemptions(results: &CheckResults<'_>) -> Vec<Exemption> {
    let states = state_count(results);
    let properties = results.report.properties.iter();
    let holding = properties
        .filter(|it| it.kind == PropertyKind::Always && it.result == PropertyResult::Holds);

    let mut exemptions = Vec::new();
    for property in holding {
        let reason = results.system.exemption(property.name);
        let is_partly_checked = match property.count {
            Some(checked_states) => checked_states < states,
            None => reason.is_some(),
        };
        if is_partly_checked {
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
fn skipped_in_searches(results: &CheckResults<'_>) -> Vec<String> {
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

    let has_named_searches = !texts.is_empty();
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
            // The property was evaluated in every state, so the counts would say nothing.
            Some(reason) if judged == states => text = format!("{names}: {reason}"),
            Some(reason) => text += &format!("; {reason}"),
            // The lines above already name the searches that skipped properties.
            None if has_named_searches => {}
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
fn skipped_in_simulations(results: &CheckResults<'_>, detail: Detail) -> Vec<String> {
    // For each property, `judged` of all `seeds` (simulations) have checked it.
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

/// Shows, for each recovery property that stayed undecided, a state from which no path to progress
/// was found, but not all paths could be tried.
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
