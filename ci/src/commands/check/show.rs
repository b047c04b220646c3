//! The output of `tribunal check`, as JSON and as text. `simulate` shares some of the helpers.
//!
//! A check runs the searches that the system predefines (*profiles*), generates further searches
//! with ever wider bounds, and runs batches of random simulations. A simulation is called a *seed*,
//! after the number that determines it. `CheckResults` has the results of all these.
//!
//! The file has `to_json` with its helpers first, and then `to_text`. The text has these parts:
//!
//! | part | from |
//! |---|---|
//! | the title, as in `raft: nodes 3, crashes 1` | `title`, `bounds_text` |
//! | a summary, or with full detail, tables of searches, properties and figures | the module `summary`; `profile_rows`, `all_tables` |
//! | the counterexamples | `path_text`, `failed_seed_text` |
//! | the notes | `notes` |
//! | the verdict, as in `valid in every state of 3 nodes with at most 1 crash` | `footer`, `scope_text`, `every_state_text` |
//! | the caveats of a valid verdict | `assumed`, `not_covered` |
//!
//! A report keeps the bounds of a search as pairs of a name and a number. These include the number
//! of nodes, a `Limit` for each kind of event, and the system's settings.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tabled::builder::Builder;
use tribunal_catalog::registered;
use tribunal_search::bounds::{ANY, Setting};
use tribunal_search::registry::System;
use tribunal_search::report::{
    ProfileReport, PropertyKind, PropertyReport, PropertyResult, Verdict,
};
use tribunal_search::{Granularity, Limit, Report};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{self, CliOutput, Detail, joined, object};
use tribunal_terminal::program;
use tribunal_terminal::units::{HumanTime, times, with_commas};

use super::bound_args::ANY_WORD;
use super::covered::{self, Exemption};
use super::frontier::Frontier;
use super::generated::GeneratedRun;
use super::results::CheckResults;
use super::summary;
use crate::commands::simulate::SeedRun;
use crate::commands::simulate::show as simulate;
use crate::commands::simulate::show::SimulateJson;

/// The fields that only `check` has in its JSON.
#[derive(Serialize)]
pub struct CheckJson {
    system: &'static str,
    bug: Option<&'static str>,
    /// The value of `--host`, which says whether a disk write is instant or takes a step of its
    /// own.
    host: &'static str,
    /// The name of the prefix.
    from: Option<&'static str>,
    engine: &'static str,
    /// The value of `--salt`, which varies the fingerprints of states.
    salt: u64,
    bounds: Value,
    states: Value,
    depth: u64,
    memory_bytes: Option<u64>,
    collision_probability: f64,
    /// The bounds that kept a search from further states.
    limits_hit: Vec<&'static str>,
    /// The counts of actions and of reached goals.
    coverage: Value,
    properties: Vec<Value>,
    /// The kinds of event that the system can have, but that happened in no search.
    never_happened: Vec<&'static str>,
    /// The properties that were checked in only some of the states.
    exemptions: Vec<Exemption>,
    /// The searches that check no liveness property, such as that the cluster can always recover.
    without_liveness: Vec<&'static str>,
    /// The properties that a search checks only with `--property`.
    on_request: Vec<&'static str>,
    /// The parts of the protocol that its searches leave out.
    unsearched: Option<&'static str>,
    /// The assumptions that the system makes.
    assumptions: Vec<String>,
    reductions: Vec<&'static str>,
    profiles: Vec<Value>,
    /// The complete searches that no other contains, if the check has generated any.
    #[serde(skip_serializing_if = "Option::is_none")]
    frontier: Option<Vec<Value>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    notes: Vec<String>,
    /// The command that repeats the check, or the seed that failed.
    repeat: String,
    /// The total number of seeds that ran.
    seeds_run: u64,
    /// The batch of seeds that refuted the system, or else the largest batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    simulated: Option<CliOutput<SimulateJson>>,
    /// The totals of the generated searches.
    #[serde(skip_serializing_if = "Option::is_none")]
    generated: Option<GeneratedRun>,
    /// The command that continues after a limit ended the search.
    #[serde(skip_serializing_if = "Option::is_none")]
    go_on: Option<String>,
}

/// Builds the JSON output. A property that a simulation violated is listed like one that a search
/// violated.
pub fn to_json(results: &CheckResults<'_>, go_on: Option<&str>) -> CliOutput<CheckJson> {
    let CheckResults {
        report,
        seeds,
        repeat,
        ..
    } = results;
    let (shown_batch, failed_batch) = (seeds.main_run(), seeds.failed());
    let violated_by_seed: Vec<&PropertyReport> = failed_batch
        .iter()
        .flat_map(|batch| &batch.report.properties)
        .filter(|property| property.result == PropertyResult::Violated)
        .collect();
    let is_unlisted =
        |property: &&PropertyReport| violated_by_seed.iter().all(|it| it.name != property.name);
    let of_searches = report.properties.iter().filter(is_unlisted);
    // List the seed's violation first: HTML pages and replays take the first violation, with the
    // conditions of the seed.
    let properties = violated_by_seed.iter().copied().chain(of_searches);

    let limits_hit = report.limits_hit.iter().map(|limit| limit.name());
    let fields = CheckJson {
        system: report.system,
        bug: report.bug,
        host: report.host.name(),
        from: report.from,
        engine: report.engine.name(),
        salt: report.salt,
        bounds: object(report.bounds.clone()),
        // `on_ways` counts the states on the paths that were tried to see whether the cluster can
        // recover.
        states: json!({
            "generated": report.states_generated,
            "unique": report.states_unique,
            "on_ways": report.states_on_ways,
        }),
        depth: report.depth,
        memory_bytes: report.memory_peak,
        collision_probability: report.collision_probability(),
        // `own_bound` names a bound that the system itself defines, such as its number of rounds,
        // if a search hit it.
        limits_hit: limits_hit.chain(results.omissions.own_bound).collect(),
        coverage: coverage(actions(report), &report.properties),
        properties: properties.map(property_json).collect(),
        never_happened: report.never.iter().map(|limit| limit.name()).collect(),
        profiles: report.profiles.iter().map(profile_json).collect(),
        exemptions: covered::exemptions(results),
        without_liveness: results.without_liveness.clone(),
        on_request: results.on_request(),
        unsearched: results.omissions.unsearched,
        assumptions: results.system.assumptions(),
        reductions: Vec::from_iter(results.omissions.reductions.clone()),
        frontier: results.widened_frontier().map(Frontier::to_json),
        notes: notes(results),
        repeat: failed_batch
            .map_or(repeat, |batch| &batch.repeat)
            .to_owned(),
        seeds_run: seeds.count(),
        simulated: shown_batch
            .map(|batch| simulate::to_json(results.system, &batch.report, &batch.repeat)),
        generated: results.generated.clone(),
        go_on: go_on.map(str::to_owned),
    };
    with_verdict("check", &results.verdict(), results.time(), fields)
}

fn profile_json(profile: &ProfileReport) -> Value {
    json!({
        "name": profile.name,
        "from": profile.from,
        "verdict": to_conclusion(&profile.verdict),
        "why": profile.why,
        "seconds": profile.time.as_secs_f64(),
        "states": { "generated": profile.states_generated, "unique": profile.states_unique },
        "bounds": object(profile.bounds.clone()),
    })
}

/// Returns the remarks that are not violations.
fn notes(results: &CheckResults<'_>) -> Vec<String> {
    let mut notes = [results.notes.clone(), unheeded_messages(results)].concat();
    if let Some(why) = &results.omissions.asymmetry
        && registered::is_own(results.report.system)
    {
        notes.push(format!("some large searches ran without symmetry: {why}"));
    }
    notes
}

/// Returns a note for each message of a user's own protocol to which no node reacts, since it may
/// lack a handler.
fn unheeded_messages(results: &CheckResults<'_>) -> Vec<String> {
    let report = &results.report;
    if !registered::is_own(report.system) || results.verdict() != Verdict::Valid {
        return Vec::new();
    }
    let unheeded = report.messages.iter().filter(|(_, reacts)| !reacts);
    let note = |(kind, _): &(String, bool)| {
        format!("no node ever reacts to the message {kind}: is it handled?")
    };
    unheeded.map(note).collect()
}

/// Wraps a command's own JSON `fields` in those that all commands share, such as the verdict.
pub(crate) fn with_verdict<T>(
    command: &'static str,
    verdict: &Verdict,
    time: Duration,
    fields: T,
) -> CliOutput<T> {
    let reason = match verdict {
        Verdict::Unknown(reason) => Some(reason.clone()),
        Verdict::Valid | Verdict::Invalid => None,
    };
    CliOutput::new(command, to_conclusion(verdict), reason, time, fields)
}

pub(crate) fn to_conclusion(verdict: &Verdict) -> Conclusion {
    match verdict {
        Verdict::Valid => Conclusion::Valid,
        Verdict::Invalid => Conclusion::Invalid,
        Verdict::Unknown(_) => Conclusion::Unknown,
    }
}

fn actions(report: &Report) -> impl Iterator<Item = (&'static str, u64)> {
    let actions = report.actions.iter();
    actions.map(|(kind, count)| (kind.name(), *count))
}

/// Returns the number of actions of each kind, and the number of states that reach each goal.
pub(crate) fn coverage(
    actions: impl Iterator<Item = (&'static str, u64)>,
    properties: &[PropertyReport],
) -> Value {
    let goals = properties.iter();
    let goals = goals.filter(|goal| goal.kind == PropertyKind::Sometimes);
    let goals = goals.filter_map(|goal| Some((goal.name, goal.count?)));
    json!({ "actions": object(actions), "goals": object(goals) })
}

pub(crate) fn property_json(property: &PropertyReport) -> Value {
    let mut object = json!({
        "name": property.name,
        "kind": property.kind.word(),
        "result": property.result.word(),
    });
    if property.result == PropertyResult::Violated {
        object["why"] = json!(property.why);
        // A path that begins with a prefix is not known to be the shortest.
        object["shortest"] = json!(property.is_shortest && prefix_steps(property) == 0);
        if let Some(hint) = &property.hint {
            object["hint"] = json!(hint);
        }
        object["path"] = json!(property.path);
        object["script"] = json!(property.script);
    } else if let (PropertyResult::Unknown, Some(nodes)) = (property.result, &property.why) {
        // Here, `why` describes the state in which the property stayed undecided, with a line for
        // each node.
        object["undecided_in"] = json!(Vec::from_iter(nodes.lines()));
    }
    object
}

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

/// The tables of properties, figures and actions.
fn all_tables(report: &Report) -> String {
    // Leave out reached goals that only name an action: the table of actions counts those.
    let is_repeated =
        |it: &PropertyReport| it.action.is_some() && it.result == PropertyResult::Reached;
    let shown = report.properties.iter().filter(|it| !is_repeated(it));
    let properties = property_rows(&Vec::from_iter(shown.cloned()), CountedIn::States);

    let mut action_rows = Builder::new();
    add_actions(&mut action_rows, actions(report));
    table(properties) + &table(figure_rows(report)) + &table(action_rows)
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

/// Returns an addition to a list of bounds, such as `, rounds 2`.
///
/// A system may bound its searches with a setting of its own, such as its number of rounds. If that
/// kept a search from further states, the user must see it. But lists of bounds leave out each
/// setting that has its default value. This function supplies it in that case, and otherwise
/// returns `None`.
pub(super) fn own_bound_text(results: &CheckResults<'_>, bounds: &[(&str, u64)]) -> Option<String> {
    let name = results.omissions.own_bound?;
    let setting = results
        .report
        .settings
        .iter()
        .find(|setting| setting.name == name)?;
    if !bounds.contains(&(name, setting.default.into())) {
        return None;
    }
    Some(format!(", {name} {}", setting.default))
}

/// Describes the bounds of a search in words, as in "every state of 3 nodes with at most 1 crash".
fn every_state_text(bounds: &[(&str, u64)], from: Option<&str>, settings: &[Setting]) -> String {
    let bound_named = |name: &str| bounds.iter().find(|(known, _)| *known == name);
    let counted = |count: u64, one: &str, many: &str| match count {
        1 => format!("1 {one}"),
        count => format!("{count} {many}"),
    };
    let nodes = bound_named("nodes").map_or("the model".to_owned(), |(_, count)| {
        counted(*count, "node", "nodes")
    });

    let is_unlimited = |limit: Limit| bound_named(limit.name()).is_some_and(is_any);
    let limited_events = Limit::ALL.into_iter().filter_map(|limit| {
        let (_, count) = bound_named(limit.name()).filter(|(_, count)| *count > 0)?;
        let (one, many) = limit_nouns(limit);
        (!is_unlimited(limit)).then(|| counted(*count, one, many))
    });
    let limited_events: Vec<String> = limited_events.collect();
    let mut text = format!("every state of {nodes}");
    if !limited_events.is_empty() {
        text += &format!(" with at most {}", limited_events.join(", "));
    }
    for limit in Limit::ALL.into_iter().filter(|it| is_unlimited(*it)) {
        text += &format!(", any number of {limit}");
    }

    let changed_settings = settings.iter().filter_map(|setting| {
        let (name, value) = bound_named(setting.name)?;
        (*value != u64::from(setting.default)).then(|| format!("{name} {value}"))
    });
    text.extend(changed_settings.map(|setting| format!(", {setting}")));
    text.extend(from.map(|from| format!(", from {from}")));
    text
}

/// The singular and the plural of an event that a limit counts.
pub(super) fn limit_nouns(limit: Limit) -> (&'static str, &'static str) {
    match limit {
        Limit::Elections => ("election timeout", "election timeouts"),
        Limit::Timers => ("other timeout", "other timeouts"),
        Limit::Operations => ("write", "writes"),
        Limit::Reads => ("read", "reads"),
        Limit::Retries => ("retry", "retries"),
        Limit::Crashes => ("crash", "crashes"),
        Limit::Duplicates => ("duplicated message", "duplicated messages"),
        Limit::InFlight => ("message in flight", "messages in flight"),
        Limit::Ticks => ("clock tick", "clock ticks"),
        Limit::Breaks => ("broken session", "broken sessions"),
        Limit::Compactions => ("log compaction", "log compactions"),
        Limit::Changes => ("membership change", "membership changes"),
        Limit::Transfers => ("leadership transfer", "leadership transfers"),
        Limit::Halts => ("node that stops for good", "nodes that stop for good"),
        Limit::Damages => ("damaged disk", "damaged disks"),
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

fn title(results: &CheckResults<'_>) -> String {
    let report = &results.report;
    let mut title = report.system.to_owned();
    if let Some(bug) = report.bug {
        title += &format!(", seeded bug {bug}");
    }
    if report.host == Granularity::Atomic {
        title += ", instant disk writes";
    }
    if results.is_all_generated {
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

/// Lists the bounds of a search by their names, as in `nodes 3, crashes 1`. Leaves out limits of 0,
/// and settings that have their default value.
pub(crate) fn bounds_text(bounds: &[(&str, u64)], settings: &[Setting]) -> String {
    let is_chosen = |(name, value): &&(&str, u64)| {
        let setting = settings.iter().find(|setting| setting.name == *name);
        *value != setting.map_or(0, |setting| setting.default.into())
    };
    let chosen = bounds.iter().filter(is_chosen);
    let chosen = chosen.map(|bound @ (name, value)| match is_any(bound) {
        true => format!("{name} {ANY_WORD}"),
        false => format!("{name} {value}"),
    });
    joined(chosen, ", ").replace('_', "-")
}

/// Returns whether a bound allows any number of its event.
fn is_any(&(name, value): &(&str, u64)) -> bool {
    let may_be_any = |limit: &Limit| limit.name() == name && limit.may_be_any();
    value == u64::from(ANY) && Limit::ALL.iter().any(may_be_any)
}

/// Returns a table with a row for each predefined search.
fn profile_rows(report: &Report) -> Builder {
    let mut rows = Builder::new();
    for profile in &report.profiles {
        let states = format!("{} states", with_commas(profile.states_unique));
        let from = profile.from.map(|from| format!(", from {from}"));
        let bounds = bounds_text(&profile.bounds, report.settings) + &from.unwrap_or_default();
        let verdict = to_conclusion(&profile.verdict).to_string();
        let (verdict, about) = match &profile.why {
            Some(why) if has_only_missed_a_goal(report, profile) => {
                ("no violation".to_owned(), format!("{bounds} ({why})"))
            }
            Some(why) => (verdict, format!("{why}; {bounds}")),
            None => (verdict, bounds),
        };
        rows.push_record([profile.name, &verdict, &states, &about]);
    }
    rows
}

/// Returns whether `search` missed a goal in a check that also found a violation. The missed goal
/// is then a side effect, not the finding.
pub(super) fn has_only_missed_a_goal(report: &Report, search: &ProfileReport) -> bool {
    search.missed_goal.is_some() && report.violated().next().is_some()
}

/// The unit in which a goal is counted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CountedIn {
    States,
    Seeds,
}

/// Returns a table with the result of each property.
pub(crate) fn property_rows(properties: &[PropertyReport], counted_in: CountedIn) -> Builder {
    let unit = match counted_in {
        CountedIn::States => "states",
        CountedIn::Seeds => "seeds",
    };
    let mut rows = Builder::new();
    for property in properties {
        let detail = match (property.kind, property.count) {
            // Say "times", not "states": a goal about steps can be reached several times in one
            // state.
            (PropertyKind::Sometimes, Some(count)) if counted_in == CountedIn::States => {
                // Some goals must be reached in every search whose bounds allow it.
                let is_missed_somewhere =
                    property.result == PropertyResult::NotReached && count > 0;
                let note = is_missed_somewhere.then_some(", but not in every search");
                times(count) + note.unwrap_or_default()
            }
            (PropertyKind::Sometimes, Some(1)) => "in 1 seed".to_owned(),
            (PropertyKind::Sometimes, Some(count)) => {
                format!("in {} {unit}", with_commas(count))
            }
            // Apart from goals, only a liveness property has a count: the number of states or seeds
            // from which the cluster's recovery was checked.
            (PropertyKind::Always, Some(count)) if property.result != PropertyResult::Violated => {
                format!("from {} {unit}", with_commas(count))
            }
            _ => property.why.clone().unwrap_or_default(),
        };
        let (kind, result) = (property.kind.word(), property.result.word());
        rows.push_record([kind, result, property.name, &detail]);
    }
    rows
}

fn figure_rows(report: &Report) -> Builder {
    let mut rows = Builder::new();
    let mut row = |name: &str, value: String| rows.push_record([name.to_owned(), value]);
    let rate = report.states_unique as f64 / report.time.as_secs_f64().max(1e-9);
    let [rate, unique, all] =
        [rate as u64, report.states_unique, report.states_generated].map(with_commas);
    row("engine", report.engine.name().to_owned());
    row("states", format!("{unique} different, {all} generated"));
    if report.states_on_ways > 0 {
        row("states on paths", with_commas(report.states_on_ways));
    }
    row("longest path", format!("{} states", report.depth));
    row(
        "time",
        format!("{}, {rate} states/s", HumanTime(report.time)),
    );
    if let Some(bytes) = report.memory_peak {
        row("memory", format!("{} MiB at most", bytes.div_ceil(1 << 20)));
    }
    let chance = report.collision_probability();
    let chance = format!("probability below {chance:.1e} that a state was skipped");
    row("collisions", chance);
    rows
}

/// Names the bounds that kept a search from further states, if any.
pub(super) fn bounds_reached(results: &CheckResults<'_>) -> Option<String> {
    let report = &results.report;
    // A bound of 0 is always reached, which says nothing. So leave out the events that happened in
    // no search, and those whose bound is 0. Only a single search has one bound for each event.
    let is_single_search = report.profiles.len() <= 1;
    let hit = report.limits_hit.iter().filter(|limit| {
        let has_never_happened = report.never.contains(limit);
        let is_zero = is_single_search && report.bounds.contains(&(limit.name(), 0));
        !has_never_happened && !is_zero
    });
    let names = joined(
        hit.map(|limit| limit.name())
            .chain(results.omissions.own_bound),
        ", ",
    )
    .replace('_', "-");
    Some(names).filter(|names| !names.is_empty())
}

pub(crate) fn add_actions(rows: &mut Builder, actions: impl Iterator<Item = (&'static str, u64)>) {
    for (name, count) in actions.filter(|(_, count)| *count > 0) {
        rows.push_record([name.to_owned(), times(count)]);
    }
}

pub(crate) fn table(rows: Builder) -> String {
    format!("{}\n\n", output::table(rows))
}

/// Counts the steps of a counterexample that belong to its prefix.
fn prefix_steps(property: &PropertyReport) -> usize {
    property.path.iter().filter(|step| step.prefix).count()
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

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::commands::check::stages::CheckPlan;
    use crate::commands::check::tests::request;

    #[test]
    fn a_violation_from_a_simulation_is_reported_with_its_seed() {
        let system = tribunal_catalog::model("raft").unwrap();
        let bounds = system.default_bounds().with(Limit::Elections, 0);
        let bounds = bounds.with(Limit::Operations, 0).with(Limit::Crashes, 0);
        let options = tribunal_search::CheckOptions::new(bounds);
        let report = system.check(&options, &mut |_| std::ops::ControlFlow::Continue(()));

        let plan = CheckPlan {
            request: &request("raft --bug vote-not-persisted").unwrap(),
            system: &*system,
            journal: None,
            findings: &Default::default(),
            began: Instant::now(),
        };
        let mut results = plan.no_results();
        results.report = report.unwrap();
        results.seeds.run_first(500).unwrap();
        let seen = results.seeds.main_run().unwrap();

        let answer = to_json(&results, None);
        let answer = serde_json::to_value(answer).unwrap();
        assert_eq!(
            (&answer["verdict"], &answer["repeat"]),
            (&json!("invalid"), &json!(seen.repeat))
        );
        let all = answer["properties"].as_array().unwrap();
        let broken: Vec<_> = all.iter().filter(|it| it["result"] == "violated").collect();
        assert_eq!(broken.len(), 1);
        assert!(
            all.iter()
                .filter(|it| it["name"] == broken[0]["name"])
                .count()
                == 1
        );
        let text = to_text(&results, false, Detail::Summary);
        let again = "again:   tribunal simulate raft --bug vote-not-persisted --seed ";
        assert!(text.lines().last().unwrap().starts_with(again), "{text}");
    }
}
