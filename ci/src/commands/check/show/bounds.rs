//! Describes the bounds of a search, for the reports of `tribunal check`.
//!
//! A report keeps the bounds of a search as pairs of a name and a number. These include the number
//! of nodes, a `Limit` for each kind of event, and the system's settings.
//!
//! A system may also bound its searches with one of its settings, such as its number of rounds. If
//! that kept a search from further states, `omissions.own_bound` has the setting's name.

use tribunal_search::Limit;
use tribunal_search::bounds::{ANY, Setting};
use tribunal_terminal::output::joined;

use crate::commands::check::bound_args::ANY_WORD;
use crate::commands::check::results::CheckResults;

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

/// Describes the bounds of a search in words, as in "every state of 3 nodes with at most 1 crash".
/// Leaves out the same bounds as `bounds_text`.
pub(super) fn every_state_text(
    bounds: &[(&str, u64)],
    from: Option<&str>,
    settings: &[Setting],
) -> String {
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

/// Returns the system's own bound, such as `, rounds 2`, if `bounds_text` leaves it out for having
/// its default value. The bound has cut a search short, so the user must see it all the same.
pub(in crate::commands::check) fn own_bound_text(
    results: &CheckResults<'_>,
    bounds: &[(&str, u64)],
) -> Option<String> {
    let name = results.omissions.own_bound?;
    let setting = results
        .report
        .settings
        .iter()
        .find(|setting| setting.name == name)?;
    let has_default_value = bounds.contains(&(name, setting.default.into()));
    if !has_default_value {
        return None;
    }
    Some(format!(", {name} {}", setting.default))
}

/// Names the bounds that kept a search from further states, if any.
pub(in crate::commands::check) fn bounds_reached(results: &CheckResults<'_>) -> Option<String> {
    let report = &results.report;
    // A bound of 0 is always reached, which says nothing, so leave such bounds out. Several
    // searches have several bounds for an event. They count as 0 if the event never happened.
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

/// The singular and the plural of an event that a limit counts.
pub(in crate::commands::check) fn limit_nouns(limit: Limit) -> (&'static str, &'static str) {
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
