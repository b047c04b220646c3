//! Splits operations on several elements or keys into concurrent operations on one, because the
//! specifications only have those. A history from another tool is split before it is checked.
//!
//! The parts may take effect at different moments, whereas the whole operation had to take effect
//! at one. The check is therefore weaker, and causes no false alarm.

use std::collections::{BTreeSet, HashMap};

use crate::synonyms::normalize;
use crate::{Event, History, HistoryError, Kind, Pair, Process, Value};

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

/// Replaces each operation by the parts that `parts` returns for its invocation and its completion,
/// if any.
fn replace(
    history: &mut History,
    parts: impl Fn(&Event, Option<&Event>) -> Option<(Vec<OpPart>, Timing)>,
) -> Result<(), HistoryError> {
    let first_new_process = match history.client_events().map(|it| it.process).max() {
        Some(Process::Client(number)) => number.saturating_add(1),
        _ => 0,
    };
    let mut next_process = first_new_process;
    // For the position of each replaced event, the events that take its place.
    let mut replaced: HashMap<usize, Vec<Event>> = HashMap::new();
    for Pair { invoked, completed } in history.pairs()? {
        let (begun, ended) = (invoked as usize, completed.map(|at| at as usize));
        let (begin, end) = (&history.events[begun], ended.map(|at| &history.events[at]));
        let Some((parts, timing)) = parts(begin, end) else {
            continue;
        };
        replaced.extend([begun].into_iter().chain(ended).map(|at| (at, Vec::new())));
        for (number, (f, key, value)) in parts.into_iter().enumerate() {
            let mut process = begin.process;
            // Each further part needs a process of its own, which keeps the client's name.
            if let (1.., Process::Client(client)) = (number, process) {
                let name = history.clients.get(&client).cloned();
                let name = name.unwrap_or(client.to_string());
                history.clients.insert(next_process, name);
                process = Process::Client(next_process);
                next_process += 1;
            }
            let part = |of: &Event, kind, value| Event {
                process,
                kind,
                f: f.to_owned(),
                key: key.clone(),
                value,
                ..of.clone()
            };
            let begins_at_end = timing == Timing::InOrder && number > 0;
            let at = ended.filter(|_| begins_at_end).unwrap_or(begun);
            let invocation = part(&history.events[at], Kind::Invoke, Value::Null);
            replaced.entry(at).or_default().push(invocation);
            if let Some((at, end)) = ended.zip(end) {
                let completion = part(end, end.kind, value);
                replaced.entry(at).or_default().push(completion);
            }
        }
        if next_process - first_new_process > PARTS_MAX as u64 {
            let expected = format!("at most {PARTS_MAX} elements or keys in operations on several");
            return Err(history.malformed_at(begun, expected));
        }
    }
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
    let enqueued: HashMap<_, _> = enqueues.clone().map(|it| (&it.argument, it)).collect();
    let are_unique = enqueued.len() == enqueues.count();
    replace(history, |begin, end| {
        let elements = match end.filter(|it| it.kind != Kind::Info) {
            _ if begin.f != "dequeue" => return None,
            Some(end) if end.value.as_list()?.is_empty() => vec![Value::Null],
            Some(end) => end.value.as_list()?.to_vec(),
            // A dequeue of unknown outcome may have taken a whole batch.
            None => vec![Value::Null; longest.max(1)],
        };
        // Suppose that the enqueue of 1 completed before that of 2 began, and a dequeue returns
        // `[2, 1]`. This batch is *reversed*, which is a violation. Concurrent parts would hide it,
        // so such a batch gets ordered parts. The enqueue of an element is certain only if no value
        // was enqueued twice.
        let mut latest = 0;
        let is_reversed = elements.iter().filter_map(|it| enqueued.get(it)).any(|it| {
            latest = latest.max(it.invoked);
            it.outcome != crate::Outcome::Info && it.completed < Some(latest)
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
    Ok(())
}

/// Splits `get_all` and `clear` without a key into a get or a delete of each key.
pub(crate) fn split_whole_store(history: &mut History) -> Result<(), HistoryError> {
    // The length test is a cheap way to skip short names, such as `get` and `put`, before
    // `normalize`.
    let is_whole = |it: &Event| {
        it.key.is_none() && it.f.len() > 4 && matches!(&*normalize(&it.f), "getall" | "clear")
    };
    if !history.events.iter().any(is_whole) {
        return Ok(());
    }
    let keys = history.events.iter().filter_map(|it| it.key.clone());
    let keys: BTreeSet<Value> = keys.collect();
    let names: BTreeSet<String> = keys.iter().map(Value::to_text).collect();
    replace(history, |begin, end| {
        let (f, found) = match end.filter(|it| it.kind == Kind::Ok) {
            _ if !is_whole(begin) || keys.is_empty() => return None,
            _ if normalize(&begin.f) == "clear" => ("delete", None),
            Some(end) => ("get", Some(end.value.as_map()?)),
            None => ("get", None),
        };
        // A `get_all` may also return keys that no other operation has.
        let listed = found.into_iter().flat_map(|it| it.keys());
        let others = listed.filter(|it| !names.contains(*it)).cloned();
        let all = keys.iter().cloned().chain(others.map(Value::Text));
        let value = |key: &Value| found?.get(&key.to_text()).cloned();
        let part = |key: Value| (f, Some(key.clone()), value(&key).unwrap_or_default());
        Some((all.map(part).collect(), Timing::Concurrent))
    })?;
    // A key that `get_all` does not list has become a read of nil. This flag records that the file
    // can say "nothing was found", so that the user is not asked whether nil means an unknown
    // result instead.
    history.says_nothing = true;
    let warning = "operations on all keys were checked key by key, not as one step";
    history.warnings.push(warning.to_owned());
    Ok(())
}
