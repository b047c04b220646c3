//! Finds lost writes in registers that are checked against a weaker model than linearizability,
//! such as sequential consistency. Such a model lets a new session read any old state, so it would
//! accept a store that has lost its data.
//!
//! An old value in the final reads is not proof enough, because the model may order writes against
//! real time:
//!
//! ```text
//! client A   write 1   ok
//! client B   write 2   ok    later
//! final reads -> 1           right, if the store has put B's write first
//! ```
//!
//! That order is impossible if B had read or written 1 before its write, or if 1 is the initial
//! value. Only then is the write of 2 lost.

use std::collections::{BTreeMap, BTreeSet};

use tribunal_histories::{History, Outcome, Value};

use super::kinds::{self, Cause, Finding};
use super::scene::Scene;
use super::{Context, Diagnosis, examples};

/// Finds registers that have lost an acknowledged write: they end with their initial value, or with
/// a value that the client of that write had already seen before it.
pub fn find_lost_writes(history: &History, context: Context<'_>) -> Option<Diagnosis> {
    let scene = Scene::new(history, context);
    examples::of_findings(&scene, &find_losses(&scene))
}

/// Returns the keys of the registers that `find_lost_writes` would report. Until the final reads
/// have ended, those registers may merely be lagging.
pub fn find_lacking_keys(history: &History) -> BTreeSet<Value> {
    let scene = Scene::new(history, Context::NONE);
    let losses = find_losses(&scene);
    losses
        .iter()
        .filter_map(|it| it.read.operation.key.clone())
        .collect()
}

/// `scene` is the history with its indexes.
fn find_losses<'a>(scene: &'a Scene<'_>) -> Vec<Finding<'a>> {
    let keys = BTreeSet::from_iter(scene.operations.iter().map(|it| it.key.as_ref()));
    let first_seen = first_seen(scene);

    // Begin with the acknowledged writes that every node lacks in the end.
    let mut findings = kinds::find_lasting_lacks(scene, &keys);
    findings.retain(|finding| {
        // `write` is the write that the read has missed.
        let Cause::Missed(write, _) = finding.cause else {
            return false;
        };
        let (write, old) = (write.operation, finding.read.value);
        let seen = first_seen.get(&(write.process, write.key.as_ref(), old));
        let writer_had_seen_it = seen.is_some_and(|at| *at <= write.invoked);
        let is_initial = *old == scene.history.header.initial;
        // If the old value has several sources, the final reads may have returned another one,
        // which can follow the missed write.
        let has_one_source = finding.is_plain;
        has_one_source && (is_initial || writer_had_seen_it)
    });
    findings
}

/// Maps each session, key and value to the invocation of the first operation that read or wrote
/// that value. A successful cas counts for both of its values.
fn first_seen<'a>(scene: &'a Scene<'_>) -> BTreeMap<(u64, Option<&'a Value>, &'a Value), u64> {
    let mut seen = BTreeMap::new();
    for operation in &scene.operations {
        let values = match (&operation.outcome, &operation.argument) {
            (Outcome::Fail | Outcome::Info | Outcome::Ok(Value::Bool(false)), _) => continue,
            (_, Value::List(pair)) if operation.f == "cas" => pair.as_slice(),
            // A read has no argument, so take its response. For a write, take its argument.
            (Outcome::Ok(value), Value::Null) | (_, value) => std::slice::from_ref(value),
        };
        for value in values {
            seen.entry((operation.process, operation.key.as_ref(), value))
                .or_insert(operation.invoked);
        }
    }
    seen
}
