//! The output of `tribunal check`. This file has the JSON, and the notes that the text shares.
//! `simulate` uses some of the helpers too.
//!
//! A check runs the searches that the system predefines (*profiles*), generates further searches
//! with ever wider bounds, and runs batches of random simulations. A simulation is called a *seed*,
//! after the number that determines it. `CheckResults` has the results of all these.
//!
//! Its `omissions` are the things that the searches left out, such as a part of the protocol or an
//! optional property. They also name the reductions, and any bound that the system itself sets.
//!
//! | module | holds |
//! |---|---|
//! | `text` | the text for the terminal |
//! | `tables` | its tables, which full detail adds |
//! | `bounds` | the bounds of a search in words |

mod bounds;
mod tables;
mod text;

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};
use tribunal_catalog::registered;
use tribunal_search::Report;
use tribunal_search::report::{
    ProfileReport, PropertyKind, PropertyReport, PropertyResult, Verdict,
};
use tribunal_terminal::exit::Conclusion;
use tribunal_terminal::output::{CliOutput, object};

pub(crate) use self::bounds::bounds_text;
pub(super) use self::bounds::{bounds_reached, limit_nouns, own_bound_text};
pub(super) use self::tables::has_only_missed_a_goal;
pub(crate) use self::tables::{CountedIn, add_actions, property_rows, table};
pub use self::text::to_text;
pub(crate) use self::text::{assumed, footer, path_text};
use super::covered::{self, Exemption};
use super::frontier::Frontier;
use super::generated::GeneratedRun;
use super::results::CheckResults;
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
    // `asymmetry` is the reason why a search could not treat symmetric states as one.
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
    } else if let (PropertyResult::Unknown, Some(state)) = (property.result, &property.why) {
        // For an undecided property, `why` is the state in which it stayed so, a line for each
        // node.
        object["undecided_in"] = json!(Vec::from_iter(state.lines()));
    }
    object
}

/// Counts the steps of a counterexample that belong to its prefix.
fn prefix_steps(property: &PropertyReport) -> usize {
    property.path.iter().filter(|step| step.prefix).count()
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tribunal_search::Limit;
    use tribunal_terminal::output::Detail;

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
