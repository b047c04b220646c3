//! Changes a history according to `--initial`:
//!
//! | flag | change |
//! |---|---|
//! | `--initial 7` | the header gives every key this value |
//! | `--initial {"a":7}` | a write of each named key comes before all events |
//! | `--initial unknown` | the same, with the values that the first reads have found |

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::checkers::Checker;
use tribunal_histories::{Event, History, Kind, Process, Value};

use super::scan::InitialScan;
use super::{InitialArg, split_micros, write_op};

pub fn apply(history: &mut History, initial: &InitialArg, checker: Checker) -> anyhow::Result<()> {
    let held = match initial {
        InitialArg::Unknown => InitialScan::new(history).into_values(),
        InitialArg::Value(Value::Map(each)) if write_op(checker).is_some() && !each.is_empty() => {
            find_named_keys(history, each)?
        }
        InitialArg::Value(value) => {
            history.header.initial = value.clone();
            return Ok(());
        }
    };
    let Some(f) = write_op(checker) else {
        let about = "--initial unknown is about keys that hold one value";
        let name = checker.name();
        refuse!("{about}, but the history is checked as {name}");
    };
    // Add no writes if they would be the only operations that succeeded. A log that tests nothing
    // must not seem to have successes.
    if !history.client_events().any(|it| it.kind == Kind::Ok) {
        return Ok(());
    }

    // A new client performs the writes.
    let number = match history.client_events().map(|it| it.process).max() {
        Some(Process::Client(most)) => most.saturating_add(1),
        _ => 0,
    };
    history.clients.insert(number, "client at first".to_owned());
    let events_of_write = |(key, value): (Option<Value>, Value)| {
        [Kind::Invoke, Kind::Ok].map(|kind| Event {
            key: key.clone(),
            ..Event::new(Process::Client(number), kind, f, value.clone())
        })
    };
    let mut writes = Vec::from_iter(held);
    // For transactions, one transaction writes all keys. A list is built by appending its elements.
    if f == "txn" {
        let mut micros = Vec::new();
        for (key, value) in writes {
            let (f, all) = match value {
                Value::List(all) => ("append", all),
                one => ("w", vec![one]),
            };
            let micro = |one| Value::List(vec![f.into(), key.clone().unwrap_or_default(), one]);
            micros.extend(all.into_iter().map(micro));
        }
        writes = vec![(None, Value::List(micros))];
    }
    history.begin_with(writes.into_iter().flat_map(events_of_write).collect());
    Ok(())
}

/// Takes the values of `--initial {"key": value, …}`, and returns them by the history's own keys.
/// JSON has only texts as names, so "1" may stand for the number 1.
fn find_named_keys(
    history: &History,
    values: &BTreeMap<String, Value>,
) -> anyhow::Result<BTreeMap<Option<Value>, Value>> {
    let (events, is_txn) = (history.client_events(), |it: &&Event| it.f == "txn");
    let micros = events
        .clone()
        .filter(is_txn)
        .flat_map(|it| split_micros(&it.value));
    let keys = events.filter(|it| !is_txn(it)).flat_map(|it| &it.key);
    let keys: BTreeSet<&Value> = keys.chain(micros.map(|(_, key, _)| key)).collect();

    let mut held = BTreeMap::new();
    for (named, value) in values {
        let same = keys.iter().filter(|key| key.to_text() == *named);
        if same.clone().next().is_none() {
            refuse!("--initial: there is no key {named}");
        }
        held.extend(same.map(|key| (Some((*key).clone()), value.clone())));
    }
    Ok(held)
}
