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

/// Replaces each operation by the parts that `parts` returns for it, if any. The parts are
/// concurrent, unless `parts` also returns true. Then the first part spans the whole operation, and
/// the others follow it one by one at the operation's end.
fn replace(
    history: &mut History,
    parts: impl Fn(&Event, Option<&Event>) -> Option<(Vec<OpPart>, bool)>,
) -> Result<(), HistoryError> {
    let first = match history.client_events().map(|it| it.process).max() {
        Some(Process::Client(number)) => number.saturating_add(1),
        _ => 0,
    };
    let mut next = first;
    let mut replaced: HashMap<usize, Vec<Event>> = HashMap::new();
    for Pair { invoked, completed } in history.pairs()? {
        let (begun, ended) = (invoked as usize, completed.map(|at| at as usize));
        let (begin, end) = (&history.events[begun], ended.map(|at| &history.events[at]));
        let Some((parts, is_in_order)) = parts(begin, end) else {
            continue;
        };
        replaced.extend([begun].into_iter().chain(ended).map(|at| (at, Vec::new())));
        for (number, (f, key, value)) in parts.into_iter().enumerate() {
            let mut process = begin.process;
            // Each further part needs a process of its own, which keeps the client's name.
            if let (1.., Process::Client(client)) = (number, process) {
                let name = history.clients.get(&client).cloned();
                let name = name.unwrap_or(client.to_string());
                history.clients.insert(next, name);
                process = Process::Client(next);
                next += 1;
            }
            let part = |of: &Event, kind, value| Event {
                process,
                kind,
                f: f.to_owned(),
                key: key.clone(),
                value,
                ..of.clone()
            };
            // In order or not, the first part begins when the operation did.
            let at = ended.filter(|_| is_in_order && number > 0).unwrap_or(begun);
            let invocation = part(&history.events[at], Kind::Invoke, Value::Null);
            replaced.entry(at).or_default().push(invocation);
            if let Some((at, end)) = ended.zip(end) {
                let completion = part(end, end.kind, value);
                replaced.entry(at).or_default().push(completion);
            }
        }
        if next - first > PARTS_MAX as u64 {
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

/// Splits dequeues that return several elements, unless lists are enqueued.
pub fn split_batches(history: &mut History) -> Result<(), HistoryError> {
    let lengths = |f| {
        let events = history.events.iter().filter(move |it| it.f == f);
        let lists = events.filter_map(|it| it.value.as_list());
        lists.map(<[_]>::len).max()
    };
    let (None, Some(longest)) = (lengths("enqueue"), lengths("dequeue")) else {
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
        // Concurrent parts would hide that the batch is in the wrong order, so such a batch is
        // split into ordered parts. A batch is reversed if the enqueue of an element completed
        // before the enqueue of an earlier element of the batch began. That is certain only if no
        // value was enqueued twice.
        let mut latest = 0;
        let is_reversed = elements.iter().filter_map(|it| enqueued.get(it)).any(|it| {
            latest = latest.max(it.invoked);
            it.outcome != crate::Outcome::Info && it.completed < Some(latest)
        });
        let part = |element| ("dequeue", begin.key.clone(), element);
        let parts = elements.into_iter().map(part).collect();
        Some((parts, is_reversed && are_unique))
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
        Some((all.map(part).collect(), false))
    })?;
    // A key that `get_all` does not list is certainly absent, so a read of nil is unambiguous.
    history.says_nothing = true;
    let warning = "operations on all keys were checked key by key, not as one step";
    history.warnings.push(warning.to_owned());
    Ok(())
}
