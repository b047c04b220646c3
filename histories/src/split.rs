//! Splits operations on several elements or keys into concurrent operations on one, because the
//! specifications only have those. A history from another tool is split before it is checked.
//!
//! | operation | parts |
//! |---|---|
//! | `dequeue` → `[1, 2]` | `dequeue` → 1, and `dequeue` → 2 |
//! | `get_all` → `{x: 1}`, with the keys x and y | `get x` → 1, and `get y` → nil |
//! | `clear`, with the keys x and y | `delete x`, and `delete y` |
//!
//! Each part has the times and the outcome of the whole operation. The parts may take effect at
//! different moments, whereas the whole had to take effect at one. The check is therefore weaker:
//! this freedom causes no false alarm, but may hide a violation, and a warning says so. The only
//! parts that keep their order are those of a batch that is already known to be wrong
//! (`Timing::InOrder`).

use std::collections::{BTreeSet, HashMap};
use std::slice;

use crate::synonyms::normalize;
use crate::{Event, History, HistoryError, Kind, Operation, Outcome, Pair, Process, Value};

/// The maximum number of operations that splitting may add.
const PARTS_MAX: usize = 5_000_000;

/// One part of an operation: its name, its key and its response.
type OpPart = (&'static str, Option<Value>, Value);

/// The times at which the parts of an operation take place.
#[derive(Clone, Copy, PartialEq)]
enum Timing {
    /// Each part spans the whole operation.
    Concurrent,
    /// The first part spans the whole operation, and the others follow it one by one at the
    /// operation's end. That rules out some valid orders, so it is only for an operation that is
    /// already known to be wrong.
    InOrder,
}

/// Replaces operations by their parts. `split` gets each operation's invocation, and its completion
/// if it has one. It returns the parts, or `None` to leave the operation as it is.
fn replace_with_parts(
    history: &mut History,
    split: impl Fn(&Event, Option<&Event>) -> Option<(Vec<OpPart>, Timing)>,
) -> Result<(), HistoryError> {
    let first_new_process = match history.client_events().map(|it| it.process).max() {
        Some(Process::Client(number)) => number.saturating_add(1),
        _ => 0,
    };
    let mut next_process = first_new_process;
    // For the position of each replaced event, the events that take its place.
    let mut replaced: HashMap<usize, Vec<Event>> = HashMap::new();
    for Pair { invoked, completed } in history.pairs()? {
        let (begin_at, end_at) = (invoked as usize, completed.map(|at| at as usize));
        let (begin, end) = (
            &history.events[begin_at],
            end_at.map(|at| &history.events[at]),
        );
        let Some((parts, timing)) = split(begin, end) else {
            continue;
        };
        // Remove the operation's own events, and then add an invocation and a completion for each
        // part.
        replaced.extend(
            [begin_at]
                .into_iter()
                .chain(end_at)
                .map(|at| (at, Vec::new())),
        );
        for (number, (f, key, value)) in parts.into_iter().enumerate() {
            let mut process = begin.process;
            // A process has only one open call at a time. So each part after the first gets a new
            // process, which keeps the client's name.
            if let (1.., Process::Client(client)) = (number, process) {
                let name = history.clients.get(&client).cloned();
                let name = name.unwrap_or(client.to_string());
                history.clients.insert(next_process, name);
                process = Process::Client(next_process);
                next_process += 1;
            }
            let event_of_part = |original: &Event, kind, value| Event {
                process,
                kind,
                f: f.to_owned(),
                key: key.clone(),
                value,
                ..original.clone()
            };
            let begins_at_end = timing == Timing::InOrder && number > 0;
            let at = end_at.filter(|_| begins_at_end).unwrap_or(begin_at);
            let invocation = event_of_part(&history.events[at], Kind::Invoke, Value::Null);
            replaced.entry(at).or_default().push(invocation);
            if let Some((at, end)) = end_at.zip(end) {
                let completion = event_of_part(end, end.kind, value);
                replaced.entry(at).or_default().push(completion);
            }
        }
        if next_process - first_new_process > PARTS_MAX as u64 {
            let expected = format!("at most {PARTS_MAX} elements or keys in operations on several");
            return Err(history.malformed_at(begin_at, expected));
        }
    }

    // Rebuild the history, and number its events again. A source is an event's place in the file.
    let (events, sources) = history.take_events();
    for (at, (event, source)) in events.into_iter().zip(sources).enumerate() {
        for event in replaced.remove(&at).unwrap_or_else(|| vec![event]) {
            let index = history.events.len() as u64;
            history.push(Event { index, ..event }, source);
        }
    }
    Ok(())
}

/// Splits dequeues that return several elements. Does nothing if lists are enqueued, because a
/// dequeued list may then be a single element.
pub fn split_batches(history: &mut History) -> Result<(), HistoryError> {
    let longest_list = |f| {
        let events = history.events.iter().filter(move |it| it.f == f);
        let lists = events.filter_map(|it| it.value.as_list());
        lists.map(<[_]>::len).max()
    };
    let (None, Some(longest)) = (longest_list("enqueue"), longest_list("dequeue")) else {
        return Ok(());
    };
    let operations = history.operations()?;
    let enqueues = operations.iter().filter(|it| it.f == "enqueue");
    let enqueue_of: HashMap<_, _> = enqueues.clone().map(|it| (&it.argument, it)).collect();
    let are_unique = enqueue_of.len() == enqueues.count();
    let unreturned = count_unreturned(&operations);
    let longest_unknown = operations
        .iter()
        .filter(|it| it.f == "dequeue" && it.outcome == Outcome::Info)
        .map(|it| unknown_batch_length(&it.argument, longest, unreturned))
        .max();

    replace_with_parts(history, |begin, end| {
        let elements = match end.filter(|it| it.kind != Kind::Info) {
            _ if begin.f != "dequeue" => return None,
            // An empty batch becomes one dequeue that finds the queue empty.
            Some(end) if end.value.as_list()?.is_empty() => vec![Value::Null],
            Some(end) => end.value.as_list()?.to_vec(),
            None => vec![Value::Null; unknown_batch_length(&begin.value, longest, unreturned)],
        };

        // Suppose that the enqueue of 1 completed before that of 2 began, and a dequeue returns
        // `[2, 1]`. This batch is *reversed*, which is a violation. Concurrent parts would hide it,
        // so such a batch gets ordered parts. That requires unique values: if 1 was enqueued twice,
        // the batch may have the later 1.
        let mut latest_invocation = 0;
        let mut batch_enqueues = elements.iter().filter_map(|it| enqueue_of.get(it));
        let is_reversed = batch_enqueues.any(|enqueue| {
            // Look for an enqueue that completed before that of an earlier element began.
            latest_invocation = latest_invocation.max(enqueue.invoked);
            enqueue.outcome != Outcome::Info && enqueue.completed < Some(latest_invocation)
        });
        let part = |element| ("dequeue", begin.key.clone(), element);
        let parts = elements.into_iter().map(part).collect();
        let timing = match is_reversed && are_unique {
            true => Timing::InOrder,
            false => Timing::Concurrent,
        };
        Some((parts, timing))
    })?;

    let warning = "a dequeue of several elements was checked element by element, not as one step";
    history.warnings.push(warning.to_owned());
    if let Some(length) = longest_unknown {
        history.warnings.push(format!(
            "a dequeue with an unknown outcome was assumed to take a batch of at most {length}"
        ));
    }
    Ok(())
}

/// Returns the number of elements that may have been enqueued, and that no dequeue has returned.
fn count_unreturned(operations: &[Operation]) -> usize {
    let mut counts: HashMap<_, usize> = HashMap::new();
    for enqueue in operations.iter().filter(|it| it.f == "enqueue") {
        if enqueue.outcome != Outcome::Fail {
            *counts.entry((&enqueue.key, &enqueue.argument)).or_default() += 1;
        }
    }

    for dequeue in operations.iter().filter(|it| it.f == "dequeue") {
        let Outcome::Ok(batch) = &dequeue.outcome else {
            continue;
        };
        for element in batch.as_list().unwrap_or(slice::from_ref(batch)) {
            if let Some(count) = counts.get_mut(&(&dequeue.key, element)) {
                *count = count.saturating_sub(1);
            }
        }
    }
    counts.values().sum()
}

/// Returns the most elements that a dequeue of unknown outcome may have taken.
///
/// A number in its `argument` is read as the size of the batch that it asked for. The dequeue
/// cannot have taken more than the `unreturned` elements, which keeps a huge number cheap. Without
/// such an argument, the `longest` batch of the history stands in. With no limit at all, one
/// timeout would excuse the loss of any number of elements.
fn unknown_batch_length(argument: &Value, longest: usize, unreturned: usize) -> usize {
    let asked = match argument {
        Value::Int(number) => usize::try_from(*number).unwrap_or(0),
        _ => 0,
    };
    asked.min(unreturned).max(longest).max(1)
}

/// Splits `get_all` and `clear` without a key into a get or a delete of each key.
pub(crate) fn split_whole_store(history: &mut History) -> Result<(), HistoryError> {
    // The length test is a cheap way to skip short names, such as `get` and `put`, before
    // `normalize`.
    let is_on_all_keys = |it: &Event| {
        it.key.is_none() && it.f.len() > 4 && matches!(&*normalize(&it.f), "getall" | "clear")
    };
    if !history.events.iter().any(is_on_all_keys) {
        return Ok(());
    }
    let keys = history.events.iter().filter_map(|it| it.key.clone());
    let keys: BTreeSet<Value> = keys.collect();
    let key_texts: BTreeSet<String> = keys.iter().map(Value::to_text).collect();
    replace_with_parts(history, |begin, end| {
        // `found` is the map that a successful `get_all` returned.
        let (f, found) = match end.filter(|it| it.kind == Kind::Ok) {
            _ if !is_on_all_keys(begin) || keys.is_empty() => return None,
            _ if normalize(&begin.f) == "clear" => ("delete", None),
            Some(end) => ("get", Some(end.value.as_map()?)),
            None => ("get", None),
        };
        // A `get_all` may also return keys that no other operation has.
        let listed = found.into_iter().flat_map(|it| it.keys());
        let others = listed.filter(|it| !key_texts.contains(*it)).cloned();
        let all = keys.iter().cloned().chain(others.map(Value::Text));
        let value = |key: &Value| found?.get(&key.to_text()).cloned();
        let part = |key: Value| (f, Some(key.clone()), value(&key).unwrap_or_default());
        Some((all.map(part).collect(), Timing::Concurrent))
    })?;

    // In some files, a read of nil stands for an unknown result, so `verify` usually asks the user
    // about it. Here, nil comes from a key that `get_all` did not list, and surely means "not
    // found". `says_nothing` records that the file can say so, and prevents the question.
    history.says_nothing = true;
    let warning = "operations on all keys were checked key by key, not as one step";
    history.warnings.push(warning.to_owned());
    Ok(())
}
