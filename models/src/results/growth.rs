//! Finds values that grow without bound in a cluster whose state space is infinite.
//!
//! All budgets are bounded, so a search that gets ever deeper has found a cycle of messages in
//! which some value grows. On a long random path (a *walk*), the same field then differs in every
//! sample.

use stateright::Model;

use crate::definition::bounds::{Bounds, Limit};
use crate::results::coverage::ActionKind;
use crate::state::cluster::AnyCluster;
use crate::steps::model::AnyModel;

/// Returns a depth that no path should exceed in a cluster with finitely many states: budgets bound
/// the actions that start something, and messages only follow from those actions.
pub(crate) fn depth_max(bounds: &Bounds) -> u64 {
    let counted = Limit::ALL.into_iter().filter(|it| *it != Limit::InFlight);
    // Crashes and duplicates with an unlimited bound must lead back to known states, so they add no
    // depth.
    let counted = counted.filter(|it| !it.is_unlimited(bounds.get(*it)));
    let counted: u64 = counted.map(|limit| u64::from(bounds.get(limit))).sum();
    // Allow a generous 500 steps for each event, and room for five more, so that tiny bounds get
    // some depth too.
    500 * (counted + 5)
}

/// The depth at which a search that was cut is worth a walk. Finite searches are rarely deeper than 50.
pub(crate) const SUSPICIOUS_DEPTH: u64 = 250;

const SAMPLES: usize = 4;
/// The number of steps between two samples.
const STEPS: usize = 250;

/// Takes a long random walk without faults, and describes a field or a number of messages that
/// grows from each sample to the next.
pub(crate) fn find_growth(model: &AnyModel) -> Option<String> {
    let mut state = model.start.clone();
    let mut samples: Vec<AnyCluster> = Vec::new();
    let mut random = 1_usize;
    for step in 1..=SAMPLES * STEPS {
        let mut actions = Vec::new();
        model.actions(&state, &mut actions);
        use ActionKind::{Crash, Damage, Halt, Lose};
        actions.retain(|action| !matches!(action.kind(), Crash | Damage | Halt | Lose));
        // A linear congruential generator, whose high bits are the more random.
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        let count = actions.len();
        let action = actions.into_iter().nth((random >> 33) % count.max(1))?;
        state = model.next_state(&state, action)?;
        if state.broken().is_some() {
            return None;
        }
        if step % STEPS == 0 {
            samples.push(state.clone());
        }
    }
    let node = state.nodes().find_map(|node| {
        let describe = |sample| model.describe_node(sample, node);
        let texts: Vec<String> = samples.iter().map(describe).collect();
        let (field, values) = growing_field(&texts)?;
        Some(format!("{field} of {node} was {}", values.join(", then ")))
    });
    let messages = || {
        let count = |sample: &AnyCluster| sample.network.messages().count();
        let counts: Vec<usize> = samples.iter().map(count).collect();
        let grows = counts.is_sorted_by(|a, b| a < b);
        let counts: Vec<String> = counts.iter().map(usize::to_string).collect();
        grows.then(|| format!("the messages in flight were {}", counts.join(", then ")))
    };
    node.or_else(messages)
}

/// Finds a field whose value grows from each `Debug` text to the next, and returns its name and
/// values.
fn growing_field(texts: &[String]) -> Option<(String, Vec<String>)> {
    let split = |text| debug_fields(text).unwrap_or(vec![("state", text)]);
    let all: Vec<_> = texts.iter().map(String::as_str).map(split).collect();
    let first = all.first()?;
    first.iter().find_map(|(name, _)| {
        let value = |fields: &Vec<_>| fields.iter().copied().find(|(other, _)| other == name);
        let values: Vec<(&str, &str)> = all.iter().map(value).collect::<Option<_>>()?;
        let grows = values.is_sorted_by(|a, b| magnitude(a.1) < magnitude(b.1));
        let values = values.into_iter().map(|(_, value)| truncate(value, 60));
        grows.then(|| (format!("`{name}`"), values.collect()))
    })
}

/// Measures a printed value by its largest number, and then by its length.
fn magnitude(value: &str) -> (u128, usize) {
    let numbers = value.split(|c: char| !c.is_ascii_digit());
    let largest = numbers.filter_map(|number| number.parse().ok()).max();
    (largest.unwrap_or(0), value.len())
}

pub(crate) fn truncate(text: &str, most: usize) -> String {
    match text.chars().nth(most) {
        None => text.to_owned(),
        Some(_) => text.chars().take(most).chain(['…']).collect(),
    }
}

/// The fields of a struct in its `Debug` format. `None` for other texts.
pub(crate) fn debug_fields(text: &str) -> Option<Vec<(&str, &str)>> {
    let (inner, _) = text.split_once('{')?.1.rsplit_once('}')?;
    let named = (debug_items(inner).into_iter()).filter_map(|part| part.split_once(": "));
    let trimmed = named.map(|(name, value)| (name.trim(), value.trim()));
    Some(trimmed.collect())
}

/// Splits a text in the `Debug` format at its outermost commas.
pub(crate) fn debug_items(inner: &str) -> Vec<&str> {
    let (mut parts, mut depth, mut from) = (Vec::new(), 0_i32, 0);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, letter) in inner.char_indices() {
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '{' | '(' | '[' => depth += 1,
            '}' | ')' | ']' => depth -= 1,
            ',' if depth == 0 => {
                parts.push(&inner[from..at]);
                from = at + 1;
            }
            _ => {}
        }
    }
    parts.push(&inner[from..]);
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_field_that_grows_is_named() {
        let text = |round: u32| {
            format!("Node {{ peers: {{n1, n2}}, seen: [(1, {{a: 2}})], round: {round}, x: 1 }}")
        };
        let (field, values) = growing_field(&[text(9), text(10), text(250)]).unwrap();
        assert_eq!(
            (field.as_str(), values.join(" ")),
            ("`round`", "9 10 250".to_owned())
        );
        assert_eq!(growing_field(&[text(3), text(3)]), None);
        assert_eq!(debug_fields("7"), None);
    }
}
