//! Prepares the events of a parsed history in the ways that do not depend on its checker: their
//! order, numbers that are written as texts, and operations that nothing can check.
//!
//! A `FilePrompt` has the file and the user's flags (`reading`). If the file is ambiguous, it
//! builds an error that asks the user.

use std::collections::BTreeSet;

use tribunal_checker::checkers::Checker;
use tribunal_histories::formats::RealOrder;
use tribunal_histories::{Choice, Event, History, Kind, Process, Value, objects};

use super::{ask_open_ended, is_foreign};
use crate::commands::verify::load::FilePrompt;

/// Puts the events into the order that `--order` asks for. Asks the user if the order is in doubt.
pub fn order_events(history: &mut History, prompt: &FilePrompt) -> anyhow::Result<()> {
    match (prompt.reading.order, &history.doubt) {
        (None, Some(doubt)) => {
            let question = "is the order of the lines right (file), or that of the times (time)?";
            let answers = [RealOrder::Lines, RealOrder::Times].map(Choice::Order);
            return Err(prompt.ask(&format!("{doubt}; {question}"), answers).into());
        }
        (Some(RealOrder::Lines), _) if history.has_whole_calls() => refuse!(
            "{}: --order file is about logs with a line for each start and each end, but here each line \
             is a whole call, which its times put in order; leave the flag out",
            prompt.path().display()
        ),
        (Some(RealOrder::Times), _) => history.order_by_time(),
        _ => {}
    }
    Ok(())
}

/// With `--as-numbers`, converts numeric texts to numbers. Otherwise warns if a number also occurs
/// as a text.
pub fn unify_numbers(history: &mut History, as_numbers: bool) {
    if as_numbers {
        convert_to_numbers(history);
    } else {
        warn_of_mixed_numbers(history);
    }
}

fn convert_to_numbers(history: &mut History) {
    for event in &mut history.events {
        for value in event.key.iter_mut().chain([&mut event.value]) {
            visit_leaves(value, &mut |leaf| {
                if let Value::Text(text) = &*leaf
                    && let Ok(number) = text.parse::<i64>()
                {
                    *leaf = Value::Int(number);
                }
            });
        }
    }
}

fn warn_of_mixed_numbers(history: &mut History) {
    // In a log with offsets, as in Kafka, the value of an operation holds both keys and offsets. So
    // "1" and 1 may rightly occur together there.
    if history.header.workload == Checker::OffsetLog.name() {
        return;
    }

    // A key is only compared with keys, and a value with values.
    let parts: [fn(&mut Event) -> Option<&mut Value>; 2] =
        [|it| it.key.as_mut(), |it| Some(&mut it.value)];
    for part in parts {
        let events = history.events.iter_mut();
        let events = events.filter(|it| it.process != Process::Nemesis);
        let (mut texts, mut numbers) = (BTreeSet::new(), Vec::new());
        for value in events.filter_map(part) {
            visit_leaves(value, &mut |leaf| match leaf {
                Value::Int(number) => numbers.push(*number),
                Value::Text(text) if let Ok(number) = text.parse::<i64>() => {
                    texts.insert(number);
                }
                _ => {}
            });
        }
        if let Some(number) = numbers.iter().rfind(|it| texts.contains(*it)) {
            return history.warnings.push(format!(
                "{number} and \"{number}\" both occur and count as different values; with \
                 --as-numbers, they are the same"
            ));
        }
    }
}

fn visit_leaves(value: &mut Value, visit: &mut impl FnMut(&mut Value)) {
    match value {
        Value::List(all) => all.iter_mut().for_each(|one| visit_leaves(one, visit)),
        Value::Map(all) => all.values_mut().for_each(|one| visit_leaves(one, visit)),
        leaf => visit(leaf),
    }
}

/// Refuses an operation that returns the size of a whole key-value store, which no specification
/// has. The error suggests the flag that leaves the operation out.
pub fn ask_about_size(history: &History, prompt: &FilePrompt) -> anyhow::Result<()> {
    let mut invocations = history.client_events().filter(|it| it.kind == Kind::Invoke);
    let is_size =
        |it: &&Event| it.key.is_none() && objects::canonical_name(&["size"], &it.f).is_some();
    if is_foreign(history)
        && invocations.clone().any(|it| it.key.is_some())
        && let Some(Event { f, .. }) = invocations.find(is_size)
    {
        let text = format!(
            "`{f}` is about all keys of a store, which cannot be checked; leave it out with"
        );
        return Err(ask_open_ended(
            prompt,
            &text,
            vec![Choice::operation(f, "none").into()],
        ));
    }
    Ok(())
}
