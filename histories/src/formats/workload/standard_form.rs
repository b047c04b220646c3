//! Rewrites the operations of an imported history into the form that the checkers expect. For
//! example, `offer` becomes `enqueue`, and a read of `[value, version]` becomes a read of the
//! value.
//!
//! An `object` is the list of the standard names of an object's operations, such as
//! `objects::QUEUE`. `functions` are the names that the history has.

use std::collections::{BTreeMap, BTreeSet};

use super::shapes::ValueShapes;
use super::{clients_mut, operation_names};
use crate::objects::{self, canonical_name};
use crate::{Event, History, Kind, Value};

/// Gives the operations their standard names and values. `hinted_object` is the object that the
/// file's fields have named, if any.
pub(super) fn standardize(history: &mut History, hinted_object: Option<&'static [&'static str]>) {
    drop_versions(history);
    // These shapes only choose the renaming. They depend on the names, so they change with it.
    let shapes = ValueShapes::infer(history);
    if shapes.has_offsets {
        rename_all(history, objects::OFFSET_LOG);
    } else if let Some(object) = hinted_object.or_else(|| object_with_synonyms(history)) {
        let note = rename_all(history, object);
        history.notes.extend(note);
    }
    if shapes.are_transactions {
        clients_mut(history).for_each(name_as_elle);
    }
}

/// Reduces reads of `[value, version]` to the value, in a history of plain reads and writes.
///
/// A read of `[5, 3]` may instead be a set with two elements. So the versions are dropped only if
/// some pair cannot be a set: no client wrote its second element, or both elements are equal.
fn drop_versions(history: &mut History) {
    let events = || history.client_events();
    let writes = events().filter(|it| it.kind == Kind::Invoke && it.f != "read");
    let written: BTreeSet<&Value> = writes.map(|it| &it.value).collect();
    let is_register = events().all(|it| matches!(&*it.f, "read" | "write"));
    // If clients write lists, a pair may simply be a value.
    if !is_register || written.iter().any(|it| matches!(it, Value::List(_))) {
        return;
    }

    // Every list must be a known value with a number.
    let is_known = |value: &Value| *value == Value::Null || written.contains(value);
    let mut has_sure_version = false;
    for event in events().filter(|it| it.kind == Kind::Ok) {
        let Value::List(both) = &event.value else {
            continue;
        };
        let [value, version @ Value::Int(_)] = &both[..] else {
            return;
        };
        if !is_known(value) {
            return;
        }
        has_sure_version |= value == version || !is_known(version);
    }
    if !has_sure_version {
        return;
    }

    for event in clients_mut(history) {
        if let (Value::List(both), Kind::Ok) = (&mut event.value, event.kind) {
            event.value = both.swap_remove(0);
        }
    }
    let note = "reads return the value and its version, which was not checked";
    history.add_note(note);
}

/// Gives all operations the standard names of an object. Returns a note on those that had other
/// words.
pub(super) fn rename_all(history: &mut History, object: &[&'static str]) -> Option<String> {
    let with_usual = |f: &str| Some((f.to_owned(), canonical_name(object, f)?));
    let functions = operation_names(history).into_iter();
    let names: BTreeMap<String, &str> = functions.filter_map(with_usual).collect();
    for event in clients_mut(history) {
        if let Some(usual) = names.get(&event.f) {
            event.f = (*usual).to_owned();
        }
    }
    let others = names.iter().filter(|(f, it)| !f.eq_ignore_ascii_case(it));
    let note = |(f, usual)| format!("{f} treated as {usual}");
    let notes: Vec<String> = others.map(note).collect();
    (!notes.is_empty()).then(|| notes.join(", "))
}

/// Returns the object to whose standard names the operations should be renamed: the first that has
/// them all, under synonyms or in another case. Returns `None` if there is none, or if they already
/// have the standard names of some object.
fn object_with_synonyms(history: &History) -> Option<&'static [&'static str]> {
    let functions = operation_names(history);
    // Without offsets, messages are those of a queue.
    let has_no_offsets = |object: &&[&str]| *object != objects::OFFSET_LOG;
    let all = || objects::ALL.into_iter().filter(has_no_offsets);
    if all().any(|object| functions.iter().all(|f| object.contains(f))) {
        return None;
    }

    // Prefer an object whose names differ only in case.
    let lower_case: BTreeSet<String> = functions.iter().map(|f| f.to_ascii_lowercase()).collect();
    let fits_in_lower_case =
        |object: &&[&str]| lower_case.iter().all(|f| object.contains(&f.as_str()));
    all()
        .find(fits_in_lower_case)
        .or_else(|| all().find(|object| fits_by_synonyms(object, &functions)))
}

/// Returns true if each of the `functions` is a name or a synonym of an operation of `object`.
fn fits_by_synonyms(object: &[&'static str], functions: &BTreeSet<&str>) -> bool {
    let standard_names = || functions.iter().map(|f| canonical_name(object, f));

    // This register has all operations of a counter, and is tried first. A history with no other
    // operations is a counter's.
    if object == objects::RMW_REGISTER
        && standard_names()
            .flatten()
            .all(|f| objects::COUNTER.contains(&f))
    {
        return false;
    }
    standard_names().all(|f| f.is_some())
}

/// Renames Knossos's micro-operations to Elle's, and gives a read without a result the result nil.
fn name_as_elle(event: &mut Event) {
    "txn".clone_into(&mut event.f);
    let Value::List(micros) = &mut event.value else {
        return;
    };
    for micro in micros {
        let Value::List(parts) = micro else { continue };
        match parts.first().and_then(Value::as_text) {
            Some("read") => parts[0] = "r".into(),
            Some("write") => parts[0] = "w".into(),
            _ => {}
        }
        if parts.len() == 2 && parts[0] == Value::from("r") {
            parts.push(Value::Null);
        }
    }
}

/// Prepares a history that was read from another tool's file for `rmw-register`, whose `add`
/// returns the new value. In many files the completion only repeats the amount, which must not be
/// taken for that value. `verify` also calls this function if `--spec` names that register.
pub fn forget_repeated_amounts(history: &mut History) {
    // The import has examined the responses of all `add`s, in `outcome::numbers`.
    if !history.repeats_amounts {
        return;
    }
    for event in clients_mut(history) {
        if event.kind == Kind::Ok && event.f == "add" {
            event.value = Value::Null;
        }
    }
}
