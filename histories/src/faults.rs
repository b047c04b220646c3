//! Turns the nemesis's events in a history into faults, each with its start and end, so that
//! reports can show which faults were active around a violation.
//!
//! Tribunal's nemesis records each fault twice, with the same number: before it is installed, and
//! when it is over. Other tools have no such number, so their events are paired by their names:
//!
//! 1. Jepsen's nemeses have fixed pairs: `start` and `stop`, `start-X` and `stop-X`, `pause` and
//!    `resume`, and `kill` and `start`. So `start` has two meanings: it ends a kill if one is open,
//!    and otherwise begins a fault.
//! 2. Other names are paired if they alternate, as `partition` and `heal` do.
//! 3. Every remaining event is a fault without a duration.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Event, History, Value};

/// A fault, from its installation to its heal.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultSpan<'a> {
    /// The event that began the fault.
    pub first: &'a Event,
    /// The event that ended the fault, if there is one.
    pub last: Option<&'a Event>,
    /// True if the fault is a single event without a known end.
    pub is_moment: bool,
    /// The values that describe the fault. For Tribunal's nemesis, these are its shape and targets,
    /// such as `isolate-leader` and `n1`. For other tools, this is the value of one of its events.
    pub words: Vec<&'a Value>,
}

impl FaultSpan<'_> {
    /// The name of the fault, without the prefix `start-` that Jepsen's nemeses use.
    pub fn name(&self) -> &str {
        let name = &self.first.f;
        name.strip_prefix("start-").unwrap_or(name)
    }
}

/// Returns the faults that begin no later than the event with the index `until`, in order,
/// without those that were skipped.
pub fn faults(history: &History, until: u64) -> Vec<FaultSpan<'_>> {
    let mut numbered: BTreeMap<u64, Vec<&Event>> = BTreeMap::new();
    for event in history.nemesis() {
        if let Some(number) = event.fault {
            numbered.entry(number).or_default().push(event);
        }
    }

    let unnumbered = Vec::from_iter(history.nemesis().filter(|event| event.fault.is_none()));
    let names = BTreeSet::from_iter(unnumbered.iter().map(|event| event.f.as_str()));
    let (in_jepsens_pairs, rest): (Vec<&Event>, Vec<&Event>) = unnumbered
        .iter()
        .partition(|event| has_partner(&event.f, &names));
    let mut faults = match alternating_faults(&rest) {
        Some(paired) => [jepsen_faults(in_jepsens_pairs.into_iter()), paired].concat(),
        // The rest does not alternate, so rules 1 and 3 apply to all events.
        None => jepsen_faults(unnumbered.into_iter()),
    };

    faults.extend(numbered.values().filter_map(|events| numbered_span(events)));
    faults.retain(|fault| fault.first.index <= until);
    faults.sort_by_key(|fault| fault.first.index);
    faults
}

/// Builds a fault from the events that share its number; `None` if it was skipped. A fault that is
/// healed late can have several end events.
fn numbered_span<'a>(events: &[&'a Event]) -> Option<FaultSpan<'a>> {
    let (&first, rest) = events.split_first()?;
    let last = rest.last().copied();
    let of_last = |name: &str| last.and_then(|last| last.field(name));
    if of_last("outcome") == Some(&Value::Text("skipped".to_owned())) {
        return None;
    }
    let targets = first.field("targets").or(of_last("targets"));
    let targets = targets.and_then(Value::as_list).unwrap_or_default();
    let shape = first.field("shape").into_iter();
    Some(FaultSpan {
        first,
        last,
        is_moment: false,
        words: shape.chain(targets).collect(),
    })
}

/// Builds faults from the unnumbered events of other tools, by Jepsen's names for start and end.
///
/// Jepsen records everything twice: the request, and its completion. So `kill kill start start` is
/// one fault, from the first event to the last. An event whose name has no such end becomes a fault
/// without a duration.
fn jepsen_faults<'a>(events: impl Iterator<Item = &'a Event>) -> Vec<FaultSpan<'a>> {
    let mut faults: Vec<FaultSpan<'a>> = Vec::new();
    // For a name such as `resume`, the position in `faults` of the latest fault that it ends.
    let mut latest_by_end: BTreeMap<String, usize> = BTreeMap::new();
    let mut last_name = "";
    for event in events {
        // An event may end an open fault. If the same name follows at once, that is the completion
        // of the request, and the fault ends there instead.
        let is_completion = std::mem::replace(&mut last_name, &event.f) == event.f;
        if let Some(&position) = latest_by_end.get(&event.f)
            && (faults[position].last.is_none() || is_completion)
        {
            faults[position].last = Some(event);
            continue;
        }

        // Otherwise it begins a fault, unless one of its kind is already open.
        let end = end_of(&event.f);
        let span = FaultSpan {
            first: event,
            last: None,
            is_moment: end.is_none(),
            words: Vec::from_iter(Some(&event.value).filter(|value| **value != Value::Null)),
        };
        let latest_of_kind = end.as_ref().and_then(|end| latest_by_end.get(end));
        match latest_of_kind.filter(|&&position| faults[position].last.is_none()) {
            // Often the request has no value, and only its completion says which nodes were hit.
            Some(&position) if faults[position].words.is_empty() => {
                faults[position].words = span.words
            }
            Some(_) => {}
            None => {
                latest_by_end.extend(end.map(|end| (end, faults.len())));
                faults.push(span);
            }
        }
    }
    faults
}

/// Returns true if `names` has the name that Jepsen's nemeses pair with `name`.
fn has_partner(name: &str, names: &BTreeSet<&str>) -> bool {
    let has_its_end = end_of(name).is_some_and(|end| names.contains(end.as_str()));

    // The names that `name` might end. For `stop-X`, that is `start-X`.
    let beginnings = [
        "start",
        "kill",
        "pause",
        &name.replacen("stop-", "start-", 1),
    ];
    let is_its_beginning = |it: &&str| names.contains(*it) && end_of(it).as_deref() == Some(name);
    has_its_end || beginnings.iter().any(is_its_beginning)
}

/// Pairs events into faults if they alternate between names that only begin a fault and names that
/// only end one. Returns `None` otherwise.
fn alternating_faults<'a>(events: &[&'a Event]) -> Option<Vec<FaultSpan<'a>>> {
    // Consecutive events with one name, such as a request and its completion, are one *turn*. The
    // turns 0, 2, 4, … must begin faults, and the turns 1, 3, 5, … must end them.
    let turns = Vec::from_iter(events.chunk_by(|one, next| one.f == next.f));
    let names_from =
        |first| BTreeSet::from_iter(turns.iter().skip(first).step_by(2).map(|turn| &turn[0].f));
    // With an odd number of turns, the first turn could equally be a heal.
    if !turns.len().is_multiple_of(2) {
        return None;
    }
    let (beginnings, ends) = (names_from(0), names_from(1));
    // In `kill pause`, the pause is another fault, and not the end of the kill.
    let has_known_beginning_as_end = ends.iter().any(|name| end_of(name).is_some());
    if ends.is_empty() || !ends.is_disjoint(&beginnings) || has_known_beginning_as_end {
        return None;
    }

    let spans = turns.chunks(2).map(|pair| {
        let mut values = pair[0].iter().map(|event| &event.value);
        FaultSpan {
            first: pair[0][0],
            last: pair[1].last().copied(),
            is_moment: false,
            words: Vec::from_iter(values.find(|value| **value != Value::Null)),
        }
    });
    Some(spans.collect())
}

/// The name with which Jepsen's nemeses end this fault.
fn end_of(start: &str) -> Option<String> {
    match start {
        "start" => Some("stop".to_owned()),
        "kill" => Some("start".to_owned()),
        "pause" => Some("resume".to_owned()),
        other => Some(format!("stop-{}", other.strip_prefix("start-")?)),
    }
}

impl Event {
    /// Returns the field of this name in the value of a nemesis event.
    pub fn field(&self, name: &str) -> Option<&Value> {
        self.value.field(name)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn history(lines: &str) -> History {
        let header = r#"{"format":"tribunal-history","version":1,"workload":"register"}"#;
        History::read(format!("{header}\n{lines}").as_bytes(), Path::new("h")).expect("a history")
    }

    #[test]
    fn a_fault_lasts_from_its_installation_to_its_heal() {
        let history = history(
            r#"{"index":0,"time":5,"process":"nemesis","type":"info","f":"partition","value":{"edge":"begin","shape":"isolate-leader","targets":["n1"]},"fault":0}
{"index":1,"time":6,"process":"nemesis","type":"info","f":"kill","value":{"edge":"begin","targets":[]},"fault":1}
{"index":2,"time":7,"process":"nemesis","type":"info","f":"kill","value":{"edge":"end","outcome":"skipped"},"fault":1}
{"index":3,"time":9,"process":"nemesis","type":"info","f":"partition","value":{"edge":"end","outcome":"installed","evidence":{"says":"held"}},"fault":0}
{"index":4,"time":9,"process":"nemesis","type":"info","f":"pause","value":{"edge":"begin","targets":["n2","n3"]},"fault":2}
"#,
        );
        let faults = faults(&history, 9);
        let told: Vec<(u64, Option<u64>, usize)> = faults
            .iter()
            .map(|fault| {
                let last = fault.last.map(|event| event.index);
                (fault.first.index, last, fault.words.len())
            })
            .collect();
        assert_eq!(told, [(0, Some(3), 2), (4, None, 2)]);
        assert!(!faults[1].is_moment);
        assert_eq!(super::faults(&history, 3).len(), 1);
    }

    #[test]
    fn words_of_other_nemeses_begin_and_end_a_fault_or_are_a_moment() {
        let told = [
            ("start-partition", 1),
            ("start-partition", 2),
            ("kill", 3),
            ("bump-clock", 4),
            ("stop-partition", 5),
            ("stop-partition", 6),
            ("start", 7),
            ("start", 8),
            ("start-partition", 9),
        ];
        let line = |(f, time): (&str, u64)| {
            format!(
                r#"{{"index":{time},"time":{time},"process":"nemesis","type":"info","f":"{f}"}}"#
            )
        };
        let history = history(&told.map(line).join("\n"));
        let faults = faults(&history, 9);
        let spans = faults.iter().map(|fault| {
            let last = fault.last.map(|event| event.time);
            (&fault.first.f[..], fault.first.time, last, fault.is_moment)
        });
        let expected = [
            ("start-partition", 1, Some(6), false),
            ("kill", 3, Some(8), false),
            ("bump-clock", 4, None, true),
            ("start-partition", 9, None, false),
        ];
        assert_eq!(spans.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn unknown_names_are_paired_if_they_take_turns() {
        for (names, expected) in [
            ("partition partition heal heal", &[Some(3)][..]),
            ("heal partition heal", &[None; 3]),
            ("couper réparer kill réparer", &[Some(1), Some(3)]),
            ("isolate pause join resume", &[Some(2), Some(3)]),
            ("bump strobe reset bump", &[None; 4]),
            ("kill pause", &[None; 2]),
        ] {
            let lines = names.split(' ').zip(0..).map(|(f, time)| {
            format!(r#"{{"index":{time},"time":{time},"process":"nemesis","type":"info","f":"{f}"}}"#)
        });
            let history = history(&Vec::from_iter(lines).join("\n"));
            let ends = faults(&history, 9)
                .into_iter()
                .map(|fault| Some(fault.last?.time));
            assert_eq!(Vec::from_iter(ends), expected, "{names}");
        }
    }
}
