//! Builds the trail of a key that is not linearizable: the times of the operations that led to its
//! wrong response.
//!
//! The checker's counterexample is a `Witness`. Its `prefix` is the shortest beginning of the
//! history that has no order, and `refuted` is the operation with the wrong response.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_checker::linearizability::witness::Witness;
use tribunal_histories::{History, Operation, Outcome, Value, objects};

use super::{KeyChanges, Span, Trail, hull, is_eventual, span_of, time_at};

impl Trail {
    /// Returns the trail of a key whose operations have no valid order. `failing_keys` are all such
    /// keys.
    pub fn of_key(history: &History, witness: &Witness, failing_keys: &[Value]) -> Option<Trail> {
        let all = history.operations().ok()?;
        let begun = |it: &&Operation| it.key == witness.key && it.invoked <= witness.prefix.last;
        let on_key: Vec<&Operation> = all.iter().filter(begun).collect();
        let refuted = witness.refuted.as_ref()?.invoked;
        let refuted = *on_key.iter().find(|it| it.invoked == refuted)?;

        let is_eventual = is_eventual(witness, &refuted.f);
        let mut others = on_key.clone();
        others.retain(|it| it.invoked != refuted.invoked);
        others.retain(in_trail_of(witness, is_eventual));
        let operations: Vec<Span> = others.iter().map(|it| span_of(history, it)).collect();

        let wrong = span_of(history, refuted);
        let earlier = hull(&operations);
        let from = earlier.as_ref().map_or(wrong.start, |time| time.start);
        let served = others.iter().chain([&refuted]);
        let serving_nodes = served.flat_map(|it| it.node.clone()).collect();
        let mut trail = Trail {
            window: from.min(wrong.start)..wrong.end,
            operations,
            wrong,
            seemed_right_at: 0,
            known_right_at: 0,
            serving_nodes,
            changes: None,
        };

        // An eventual read may be wrong until the system has finished its work in the background.
        // So it has no last right response: the earlier responses may be just as wrong.
        if is_eventual {
            // That ranking compares with the nodes that served any client, on any key.
            trail.serving_nodes = all.iter().flat_map(|it| it.node.clone()).collect();
            trail.changes = earlier.map(|time| KeyChanges {
                key: witness.key.clone(),
                time,
                of_failing_keys: changes_by_key(history, &all, witness, failing_keys),
            });
        } else if let Some(invoked) = last_right_answer(&on_key, refuted) {
            trail.seemed_right_at = time_at(history, invoked);
        }
        Some(trail)
    }
}

/// Returns a filter for the operations of the key that belong to the trail.
fn in_trail_of(witness: &Witness, is_eventual: bool) -> impl Fn(&&Operation) -> bool {
    // A counterexample lists the operations that contradict each other (`needed`), and those that
    // may have taken effect too (`optional`).
    let listed = witness.needed.iter().chain(&witness.optional);
    let listed: BTreeSet<u64> = listed.map(|it| it.invoked).collect();
    let were_too_many_to_list = listed.is_empty();
    // The counterexample of an eventual read does not say which work was lost, and a single
    // operation shows no cause.
    let takes_all_changes = is_eventual || listed.len() == 1;

    move |operation| {
        if takes_all_changes {
            is_change(witness, operation)
        } else if were_too_many_to_list {
            // `window` is the part of the history that has the operations.
            operation.invoked >= witness.window.first && is_change(witness, operation)
        } else {
            listed.contains(&operation.invoked)
        }
    }
}

/// Returns whether an operation may have changed its key.
fn is_change(witness: &Witness, operation: &Operation) -> bool {
    let is_read = match witness.spec.model() {
        Some(model) => (model.operation(&operation.f)).is_some_and(|it| it.access.is_read()),
        None => objects::signature(&operation.f).is_query,
    };
    !is_read && operation.outcome != Outcome::Fail
}

/// Returns the times of the changes of each failing key, including the counterexample's own key.
fn changes_by_key(
    history: &History,
    all: &[Operation],
    witness: &Witness,
    failing_keys: &[Value],
) -> Vec<Vec<Span>> {
    let keys = failing_keys.iter().map(Some).chain([witness.key.as_ref()]);
    let mut by_key: BTreeMap<_, Vec<Span>> = keys.map(|key| (key, Vec::new())).collect();
    for operation in all.iter().filter(|it| is_change(witness, it)) {
        if let Some(changes) = by_key.get_mut(&operation.key.as_ref()) {
            changes.push(span_of(history, operation));
        }
    }
    by_key.into_values().collect()
}

/// Returns the invocation of the last equal request that succeeded at the same node before
/// `refuted`. Every response before the refuted one fits some order.
fn last_right_answer(on_key: &[&Operation], refuted: &Operation) -> Option<u64> {
    let is_right = |it: &&&Operation| {
        (&it.f, &it.argument, &it.node) == (&refuted.f, &refuted.argument, &refuted.node)
            && matches!(it.outcome, Outcome::Ok(_))
            && it.completed.is_some_and(|at| at < refuted.invoked)
    };
    on_key.iter().rfind(is_right).map(|it| it.invoked)
}
