//! Splits operations on several elements or keys into concurrent operations on one.
//!
//! The parts need not take effect at the same moment, so this causes no false alarm.

use std::collections::{BTreeSet, HashMap};

use crate::synonyms::normalize;
use crate::{Event, History, HistoryError, Kind, Pair, Process, Value};

/// The most operations that splitting may add.
const PARTS_MAX: usize = 5_000_000;

/// One part of an operation: its name, its key and its answer.
type OpPart = (&'static str, Option<Value>, Value);

/// Replaces each operation for which `parts` returns some. If it also returns true, they follow each
/// other at the operation's end.
fn replace(
    history: &mut History,
    parts: impl Fn(&Event, Option<&Event>) -> Option<(Vec<OpPart>, bool)>,
) -> Result<(), HistoryError> {
    let numbers = history.events.iter().map(|event| match event.process {
        Process::Client(number) => number.saturating_add(1),
        Process::Nemesis => 0,
    });
    let first = numbers.max().unwrap_or(0);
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
            let process = if number == 0 {
                begin.process
            } else {
                Process::Client(next)
            };
            let part = |of: &Event, kind, value| Event {
                process,
                kind,
                f: f.to_owned(),
                key: key.clone(),
                value,
                ..of.clone()
            };
            let at = ended.filter(|_| is_in_order && number > 0).unwrap_or(begun);
            let invocation = part(&history.events[at], Kind::Invoke, Value::Null);
            replaced.entry(at).or_default().push(invocation);
            if let Some((at, end)) = ended.zip(end) {
                replaced
                    .entry(at)
                    .or_default()
                    .push(part(end, end.kind, value));
            }
            if let Process::Client(client) = begin.process
                && number > 0
            {
                let name = history.clients.get(&client).cloned();
                history
                    .clients
                    .insert(next, name.unwrap_or(client.to_string()));
                next += 1;
            }
        }
        if next - first > PARTS_MAX as u64 {
            let expected = format!("at most {PARTS_MAX} elements or keys in operations on several");
            return Err(history.malformed_at(begun, expected));
        }
    }
    let (events, lines) = (
        std::mem::take(&mut history.events),
        std::mem::take(&mut history.lines),
    );
    for (at, (event, line)) in events.into_iter().zip(lines).enumerate() {
        for event in replaced.remove(&at).unwrap_or_else(|| vec![event]) {
            let index = history.events.len() as u64;
            history.push(Event { index, ..event }, line);
        }
    }
    Ok(())
}

/// Splits dequeues that return several elements, unless lists are enqueued.
pub fn split_batches(history: &mut History) -> Result<(), HistoryError> {
    let lengths = |f| {
        let events = history.events.iter().filter(move |it| it.f == f);
        events
            .filter_map(|it| Some(it.value.as_list()?.len()))
            .max()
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
            // It may have taken a whole batch.
            None => vec![Value::Null; longest.max(1)],
        };
        // Concurrent parts would hide that the batch is in the wrong order.
        let mut latest = 0;
        let is_reversed = elements.iter().filter_map(|it| enqueued.get(it)).any(|it| {
            latest = latest.max(it.invoked);
            it.outcome != crate::Outcome::Info && it.completed < Some(latest)
        });
        let parts = elements
            .into_iter()
            .map(|it| ("dequeue", begin.key.clone(), it));
        Some((parts.collect(), is_reversed && are_unique))
    })?;
    history.warnings.push(
        "a dequeue of several elements was checked element by element, not as one step".to_owned(),
    );
    Ok(())
}

/// Splits `get_all` and `clear` without a key into a get or a delete of each key.
pub(crate) fn split_whole_store(history: &mut History) -> Result<(), HistoryError> {
    let is_whole = |it: &Event| {
        it.key.is_none() && it.f.len() > 4 && matches!(&*normalize(&it.f), "getall" | "clear")
    };
    if !history.events.iter().any(is_whole) {
        return Ok(());
    }
    let keys: BTreeSet<Value> = history
        .events
        .iter()
        .filter_map(|it| it.key.clone())
        .collect();
    let names: BTreeSet<String> = keys.iter().map(Value::to_text).collect();
    replace(history, |begin, end| {
        let answer = end.filter(|it| it.kind == Kind::Ok).map(|it| &it.value);
        let (f, found) = match &*normalize(&begin.f) {
            _ if !is_whole(begin) || keys.is_empty() => return None,
            "clear" => ("delete", None),
            _ => (
                "get",
                answer.map_or(Some(None), |it| it.as_map().map(Some))?,
            ),
        };
        let others = found
            .into_iter()
            .flat_map(|it| it.keys())
            .filter(|it| !names.contains(*it));
        let all = keys
            .iter()
            .cloned()
            .chain(others.map(|it| Value::from(&**it)));
        let value = |key: &Value| found?.get(&key.to_text()).cloned();
        Some((
            all.map(|key| (f, Some(key.clone()), value(&key).unwrap_or_default()))
                .collect(),
            false,
        ))
    })?;
    history.says_nothing = true;
    history
        .warnings
        .push("operations on all keys were checked key by key, not as one step".to_owned());
    Ok(())
}
