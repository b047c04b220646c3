//! Checks regular sets, which give read-after-write consistency: a read has every element that was
//! acknowledged before it began, and any of those that are being added.
//!
//! This history is regular, though not linearizable. If the add had ended before the second read
//! began, that read would miss an element.
//!
//! ```text
//! |------------- add 1 -------------|
//!    |- read [1] -|   |- read [] -|
//! ```
//!
//! An add with an unknown outcome never ends, so every later read may have its element or lack it.
//! A read is wrong in these cases:
//!
//! | violation | the read |
//! |---|---|
//! | `unadded-element` | has an element whose adds have not begun, or have all failed |
//! | `duplicate-elements` | has an element twice |
//! | `missing-element` | lacks an element that was acknowledged before the read began |
//!
//! Each read is checked by itself, so there is no search, and the same code checks a history while
//! it is recorded. An add may fail after a read has returned its element, so a failed add can
//! reveal a violation too.

use rustc_hash::FxHashMap;
use tribunal_histories::{Event, Header, History, HistoryError, Kind, Nil, Process, Value};

use crate::specification::elements::{ElementsCall, ElementsReturn};
use crate::specification::{RawCall, Recorded, Set};
use crate::verdict::{ValueReport, Witness, list_values};
use crate::{Spec, Specification, Verdict, brief};

/// Checks the `add` and `read` operations of sets, one event at a time.
#[non_exhaustive]
pub struct RegularSets {
    /// Parses calls and responses, and has the initial elements.
    spec: Set,
    /// The meaning of a read that returns nil.
    nil: Nil,
    /// The set of each key.
    sets: FxHashMap<Value, SetState>,
    /// The open operation of each process.
    open: FxHashMap<u64, OpenCall>,
}

/// The index of an operation's invocation in the history. A counterexample names operations by it.
type OperationIndex = u64;

struct OpenCall {
    call: ElementsCall,
    key: Value,
    invoked: OperationIndex,
    /// The length of `SetState::acknowledged` when the call began. A read must return that prefix.
    acknowledged_before: usize,
}

#[derive(Default)]
struct SetState {
    /// The acknowledged elements in order, each with its add; `None` for an initial element.
    acknowledged: Vec<(Value, Option<OperationIndex>)>,
    elements: FxHashMap<Value, ElementState>,
}

#[derive(Default)]
struct ElementState {
    /// The number of the element's adds that have begun, and have not failed. An initial element
    /// begins with one. A read may return the element only while this is above 0.
    adds: usize,
    /// The last add of the element that failed.
    failed_add: Option<OperationIndex>,
    /// The first read that returned the element.
    first_read: Option<OperationIndex>,
}

/// Returns true if a history consists of operations on sets that only grow.
pub(crate) fn fits(history: &History) -> bool {
    let has_only = |names: &[&str]| history.client_events().all(|it| names.contains(&&*it.f));
    // A history with only reads could be one of registers too, so the workload's name decides.
    has_only(&["add", "read"])
        && (!has_only(&["read"]) || history.header.workload == Spec::Set.name())
}

/// Checks a whole history. The report's `values` counts the distinct elements.
pub(crate) fn check(history: &History, nil: Option<Nil>) -> Result<ValueReport, HistoryError> {
    let operations = history.operations()?;
    let mut sets =
        RegularSets::new(&history.header).map_err(|expected| history.malformed_header(expected))?;
    sets.nil = nil.unwrap_or(sets.nil);

    // Go on after a violation, to count all elements and to notice a malformed event.
    let mut first_violation = None;
    for event in &history.events {
        let witness = sets.event(event);
        first_violation = first_violation
            .or(witness.map_err(|expected| history.malformed(event.index, expected))?);
    }

    let verdict = first_violation.map_or(Verdict::Valid, Verdict::Invalid);
    let (keys, elements) = (
        sets.sets.len(),
        sets.sets.values().map(|it| it.elements.len()),
    );
    Ok(ValueReport::new(verdict, &operations, keys, elements.sum()))
}

impl RegularSets {
    /// Prepares for the events that are recorded under this header.
    ///
    /// # Errors
    ///
    /// If the header's initial value is not a set. The error describes the expected input.
    pub fn new(header: &Header) -> Result<RegularSets, String> {
        Ok(RegularSets {
            spec: Set::holding(&header.initial)?,
            nil: header.nil,
            sets: FxHashMap::default(),
            open: FxHashMap::default(),
        })
    }

    /// Takes the next event, and returns the violation that it reveals.
    ///
    /// # Errors
    ///
    /// If the event does not belong to such a history. The error describes the expected input.
    pub fn event(&mut self, event: &Event) -> Result<Option<Witness>, String> {
        let Process::Client(process) = event.process else {
            return Ok(None);
        };
        if event.kind == Kind::Invoke {
            return self.invoke(process, event).map(|()| None);
        }

        let unexpected = || format!("an invocation by process {process} before its completion");
        let open = self.open.remove(&process).ok_or_else(unexpected)?;
        let set = self.sets.entry(open.key.clone()).or_default();
        let is_unknown_value = event.value == Value::Null && self.nil == Nil::Unknown;
        Ok(match (&open.call, event.kind) {
            (ElementsCall::Add(element), Kind::Ok) => {
                set.acknowledged.push((element.clone(), Some(open.invoked)));
                None
            }
            (ElementsCall::Add(element), Kind::Fail) => set.fail_add(element, &open),
            (ElementsCall::Read, Kind::Ok) if !is_unknown_value => {
                match self.spec.returned(&open.call, &event.value)? {
                    Some(ElementsReturn::All(sorted)) => set.check_read(&sorted, &open),
                    _ => None,
                }
            }
            _ => None,
        })
    }

    fn invoke(&mut self, process: u64, event: &Event) -> Result<(), String> {
        let call = self.spec.call(RawCall {
            process,
            f: &event.f,
            argument: &event.value,
        })?;
        let key = event.key.clone().unwrap_or_default();
        let set = self.sets.entry(key.clone());
        let set = set.or_insert_with(|| SetState::holding(self.spec.initial()));

        match &call {
            ElementsCall::Add(element) => {
                set.elements.entry(element.clone()).or_default().adds += 1
            }
            ElementsCall::Read => {}
            _ => return Err(format!("add or read, found {}", event.f)),
        }

        let open = OpenCall {
            call,
            key,
            invoked: event.index,
            acknowledged_before: set.acknowledged.len(),
        };
        self.open.insert(process, open);
        Ok(())
    }
}

impl SetState {
    fn holding(initial: Vec<Value>) -> SetState {
        let mut set = SetState::default();
        for element in initial {
            set.elements.entry(element.clone()).or_default().adds = 1;
            set.acknowledged.push((element, None));
        }
        set
    }

    /// Records a failed add. That is a violation if a read already returned the element, and no
    /// other add can explain it.
    fn fail_add(&mut self, element: &Value, add: &OpenCall) -> Option<Witness> {
        let state = self.elements.get_mut(element)?;
        state.adds -= 1;
        state.failed_add = Some(add.invoked);

        let read = state.first_read.filter(|_| state.adds == 0)?;
        Some(unadded(element, &add.key, read, state.failed_add))
    }

    /// Returns the first violation in the elements that a read has returned.
    fn check_read(&mut self, sorted: &[Value], read: &OpenCall) -> Option<Witness> {
        for element in sorted {
            match self.elements.get_mut(element) {
                Some(state) if state.adds > 0 => state.first_read.get_or_insert(read.invoked),
                state => {
                    let failed_add = state.and_then(|it| it.failed_add);
                    return Some(unadded(element, &read.key, read.invoked, failed_add));
                }
            };
        }

        if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
            let why = format!("a read returned {} twice", brief(&pair[0]));
            let operations = [read.invoked].into_iter();
            return Some(Witness::new(
                "duplicate-elements",
                &read.key,
                why,
                operations,
            ));
        }
        self.find_missing(sorted, read)
    }

    fn find_missing(&self, sorted: &[Value], read: &OpenCall) -> Option<Witness> {
        let due = self.acknowledged[..read.acknowledged_before].iter();
        let missing = Vec::from_iter(due.filter(|(it, _)| sorted.binary_search(it).is_err()));
        let ((first, add), others) = missing.split_first()?;

        let mut why = format!(
            "{} was added before the read began, and the read did not return it",
            brief(first)
        );
        if !others.is_empty() {
            why += &format!(
                "; it also lacks {}",
                list_values(others.iter().map(|it| &it.0))
            );
        }
        let operations = add.iter().copied().chain([read.invoked]);
        Some(Witness::new("missing-element", &read.key, why, operations))
    }
}

/// Builds the counterexample for a read of an element that no add explains.
fn unadded(
    element: &Value,
    key: &Value,
    read: OperationIndex,
    failed_add: Option<OperationIndex>,
) -> Witness {
    let how = match failed_add {
        Some(_) => "whose add failed",
        None => "which no client had begun to add",
    };
    let why = format!("a read returned {}, {how}", brief(element));
    Witness::new(
        "unadded-element",
        key,
        why,
        failed_add.into_iter().chain([read]),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consistency::Property;
    use crate::{Checker, Limits};

    /// The verdict on events such as `1 invoke add 7`, each with its process first.
    fn judged(text: &str) -> String {
        let mut lines =
            vec![r#"{"format":"tribunal-history","version":1,"workload":"set"}"#.to_owned()];
        for (index, event) in text.split("; ").enumerate() {
            let [process, kind, f, value] = Vec::from_iter(event.split(' '))[..] else {
                panic!("{event}");
            };
            lines.push(format!(
                r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#
            ));
        }

        let history = History::read(lines.join("\n").as_bytes(), "h".as_ref()).unwrap();
        let checker = Checker::weaker(Property::Regular);
        let report = checker.judge(&history, None, None, Limits::default());
        match report.unwrap().witness {
            Some((witness, _)) => format!("{} {}", witness["why"], witness["operations"]),
            None => "valid".to_owned(),
        }
    }

    #[test]
    fn a_read_has_the_acknowledged_elements_and_any_of_those_being_added() {
        let read = |found: &str| format!("2 invoke read null; 2 ok read {found}");
        let (add, has_it, lacks_it) = ("1 invoke add 7", read("[7]"), read("[]"));
        for (events, expected) in [
            (format!("{add}; {has_it}; {lacks_it}; 1 ok add 7"), "valid"),
            (
                format!("{add}; 1 info add 7; {has_it}; {lacks_it}"),
                "valid",
            ),
            (
                format!("{add}; 2 invoke read null; 1 ok add 7; 2 ok read []"),
                "valid",
            ),
            (format!("2 invoke read null; {add}; 2 ok read [7]"), "valid"),
            (format!("{add}; 1 fail add 7; {add}; {has_it}"), "valid"),
            (
                format!("{add}; 1 ok add 7; {lacks_it}"),
                "did not return it\" [0,2]",
            ),
            (
                format!("{add}; 1 ok add 7; {}", read("null")),
                "did not return it",
            ),
            (
                format!("{add}; 1 ok add 7; 1 invoke add 8; 1 ok add 8; {lacks_it}"),
                "also lacks 8",
            ),
            (format!("{add}; 1 ok add 7; {}", read("[7,7]")), "7 twice"),
            (
                format!("{has_it}; {add}; 1 ok add 7"),
                "no client had begun to add\" [0]",
            ),
            (has_it.clone(), "no client had begun to add"),
            (
                format!("{add}; 1 fail add 7; {has_it}"),
                "whose add failed\" [0,2]",
            ),
            (
                format!("{add}; {has_it}; 1 fail add 7"),
                "whose add failed\" [0,1]",
            ),
        ] {
            let verdict = judged(&events);
            assert!(verdict.contains(expected), "{events}: {verdict}");
        }
    }
}
