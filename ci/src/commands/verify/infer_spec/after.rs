//! Rewrites the operations of a history into the form that its checker expects. Another tool's log
//! may have other names for them, several elements in one call, or amounts in other places.

use std::collections::HashMap;

use tribunal_checker::Spec;
use tribunal_checker::checkers::Checker;
use tribunal_checker::crdt::CrdtKind;
use tribunal_histories::formats::workload::forget_repeated_amounts;
use tribunal_histories::{History, Kind, Process, Value, objects, split};
use tribunal_terminal::exit::read_error;
use tribunal_workload::Judge;

use super::is_foreign;

/// Renames operations to the names that their checker uses: for a queue, `put` becomes `enqueue`.
pub fn adapt_operations(judge: Judge, history: &mut History) -> anyhow::Result<()> {
    let (checker_operations, spec) = match judge {
        Judge::History(Checker::Order(spec)) => (spec.functions(), Some(spec)),
        Judge::History(Checker::Converging(CrdtKind::Counter)) => (objects::COUNTER, None),
        Judge::History(Checker::Drained | Checker::Delivered(_)) => (objects::DRAINED, None),
        Judge::History(Checker::Bank { .. }) => (objects::BANK, None),
        _ => return Ok(()),
    };
    for event in &mut history.events {
        if event.process != Process::Nemesis && !spec.is_some_and(|it| it.allows(&event.f)) {
            objects::canonicalize(event, checker_operations);
        }
    }
    // Another tool's file may enqueue or dequeue several elements in one call.
    if is_foreign(history) && checker_operations.contains(&"dequeue") {
        split::split_batches(history).map_err(read_error)?;
    }
    if checker_operations.contains(&"increment") {
        rewrite_amounts(history);
    }
    if spec == Some(Spec::RmwRegister) {
        // This register's `add` returns the new value. In many files, the completion only repeats
        // the amount, which must not be taken for that value.
        forget_repeated_amounts(history);
    }
    Ok(())
}

/// Rewrites an increment or decrement that has an amount as an `add`: `decrement 5` becomes `add
/// -5`. One without an amount stays as it is.
fn rewrite_amounts(history: &mut History) {
    // The amount of each client's open call, so that its completion is rewritten too.
    let mut open_amounts = HashMap::new();
    for event in &mut history.events {
        let sign: i64 = match event.f.as_str() {
            "increment" => 1,
            "decrement" => -1,
            _ => 0,
        };
        match (event.kind, &event.value) {
            (Kind::Invoke, Value::Int(by)) if sign != 0 => {
                open_amounts.insert(event.process, *by);
            }
            (Kind::Invoke, _) => {
                open_amounts.remove(&event.process);
            }
            _ => {}
        }
        if let Some(&by) = open_amounts.get(&event.process) {
            event.f = "add".to_owned();
            // A completion may repeat the amount. Any other value is a result, and stays.
            if event.value == Value::Int(by) {
                event.value = Value::Int(by.saturating_mul(sign));
            }
        }
    }
}
