//! The tables that `tribunal check` prints with full detail: its predefined searches (*profiles*),
//! its properties, its figures and its actions. `simulate` prints some of them too.

use tabled::builder::Builder;
use tribunal_search::Report;
use tribunal_search::report::{ProfileReport, PropertyKind, PropertyReport, PropertyResult};
use tribunal_terminal::output;
use tribunal_terminal::units::{HumanTime, times, with_commas};

use super::bounds::bounds_text;
use super::{actions, to_conclusion};

/// The tables of properties, figures and actions.
pub(super) fn all_tables(report: &Report) -> String {
    // Leave out reached goals that only name an action: the table of actions counts those.
    let is_repeated =
        |it: &PropertyReport| it.action.is_some() && it.result == PropertyResult::Reached;
    let shown = report.properties.iter().filter(|it| !is_repeated(it));
    let properties = property_rows(&Vec::from_iter(shown.cloned()), CountedIn::States);

    let mut action_rows = Builder::new();
    add_actions(&mut action_rows, actions(report));
    table(properties) + &table(figure_rows(report)) + &table(action_rows)
}

/// Returns a table with a row for each predefined search.
pub(super) fn profile_rows(report: &Report) -> Builder {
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
pub(in crate::commands::check) fn has_only_missed_a_goal(
    report: &Report,
    search: &ProfileReport,
) -> bool {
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
    let mut rows = Builder::new();
    for property in properties {
        let detail = match (property.kind, property.count) {
            (PropertyKind::Sometimes, Some(count)) => goal_detail(property, count, counted_in),
            // Among the other properties, only one of liveness has a count.
            (PropertyKind::Always, Some(count)) if property.result != PropertyResult::Violated => {
                liveness_detail(count, counted_in)
            }
            _ => property.why.clone().unwrap_or_default(),
        };
        let (kind, result) = (property.kind.word(), property.result.word());
        rows.push_record([kind, result, property.name, &detail]);
    }
    rows
}

/// Says how often a goal was reached.
fn goal_detail(goal: &PropertyReport, count: u64, counted_in: CountedIn) -> String {
    match counted_in {
        // Say "times", not "states": a goal about steps can be reached several times in one state.
        CountedIn::States => {
            // Some goals must be reached in every search whose bounds allow it.
            let is_missed_somewhere = goal.result == PropertyResult::NotReached && count > 0;
            let note = is_missed_somewhere.then_some(", but not in every search");
            times(count) + note.unwrap_or_default()
        }
        CountedIn::Seeds if count == 1 => "in 1 seed".to_owned(),
        CountedIn::Seeds => format!("in {} seeds", with_commas(count)),
    }
}

/// Says from how many states or seeds the cluster's recovery was checked.
fn liveness_detail(count: u64, counted_in: CountedIn) -> String {
    let unit = match counted_in {
        CountedIn::States => "states",
        CountedIn::Seeds => "seeds",
    };
    format!("from {} {unit}", with_commas(count))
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

pub(crate) fn add_actions(rows: &mut Builder, actions: impl Iterator<Item = (&'static str, u64)>) {
    for (name, count) in actions.filter(|(_, count)| *count > 0) {
        rows.push_record([name.to_owned(), times(count)]);
    }
}

pub(crate) fn table(rows: Builder) -> String {
    format!("{}\n\n", output::table(rows))
}
