//! Decides whether an ignored field is an *option*: a field that changes what an operation does,
//! such as `if_match` or `ttl`. That takes three things: a telling name (`kinds_of`), an operation
//! that can have the option (`applies_to`), and a value other than the default (`has_effect`).
//!
//! The words come from `words.txt`, whose lines have the form `LIST GROUP: WORDS`:
//!
//! ```text
//! option expiry: ttl timetolive expire …
//! mode shared: shared share read …
//! ```
//!
//! `synonyms::means(LIST, GROUP, word)` looks up a word that is already normalised: in lower case,
//! with only letters and digits. `synonyms::matches` normalises the word first.

use super::OptionKind::{
    self, Condition, DryRun, Expiry, Filter, LockMode, Permits, Scheduling, WeakRead,
};
use super::{OptionContext, OptionField};
use crate::Value;
use crate::formats::fields::micro_name;
use crate::formats::ignored::{Column, CompletedOp};
use crate::formats::own_operations::unmasked;
use crate::formats::times;
use crate::objects::{LEASE, QUEUE, READERS_WRITER_LOCK, canonical_name, is_query};
use crate::synonyms::{self, normalize};

impl<'a> OptionField<'a> {
    /// Returns the field as an option, if it is named like one and has an effect on some operation.
    pub(in crate::formats::ignored) fn recognize(
        column: &'a Column<'a>,
        file: &OptionContext<'a>,
    ) -> Option<Self> {
        // The import names the parts of a response like `answer.ttl`. They come from the server, so
        // they are not options.
        if column.name.contains("answer") {
            return None;
        }

        // A nested field has a name of several parts, such as `headers.if-match`.
        let parts: Vec<String> = column.name.split('.').map(normalize).collect();
        for kind in kinds_of(&parts, column) {
            if only_describes_test(kind, &parts, column, file) {
                continue;
            }

            let mut uses = Vec::new();
            for (at, value) in &column.cells {
                let op = &file.ops[*at];
                if applies_to(kind, op) && has_effect(kind, &parts, value) {
                    uses.push((op, *value));
                }
            }
            if !uses.is_empty() {
                return Some(OptionField { column, kind, uses });
            }
        }
        None
    }
}

/// Returns the kinds of option that a field may be, by the parts of its name and by its values.
/// `recognize` takes the first that has an effect. Each string here is a group of the list
/// `option`.
fn kinds_of(parts: &[String], column: &Column) -> Vec<OptionKind> {
    let is_named = |group: &str| parts.iter().any(|part| names_option(group, part));
    let groups = [
        ("filter", Filter),
        ("condition", Condition),
        ("dryrun", DryRun),
        ("permits", Permits),
        ("lockmode", LockMode),
        ("expiry", Expiry),
        ("scheduling", Scheduling),
        ("weakread", WeakRead),
    ];
    let named = groups.into_iter().filter(|(group, _)| is_named(group));
    let mut kinds: Vec<OptionKind> = named.map(|(_, kind)| kind).collect();

    if parts.iter().any(|part| is_compound_condition(part)) {
        kinds.push(Condition);
    }
    // Whatever the field is called, these words on a lock are its mode.
    let is_shared = |value: &&Value| {
        let word = value.as_text();
        word.is_some_and(|word| synonyms::matches("mode", "shared", word))
    };
    if column.values.iter().any(is_shared) {
        kinds.push(LockMode);
    }
    // The group `holder` has fields such as `flags` or `headers`, whose values may name options:
    // `"flags":"NX"`.
    if is_named("holder") {
        let holds = |group| column.values.iter().any(|value| holds_option(group, value));
        let held = groups.into_iter().filter(|(group, _)| holds(group));
        kinds.extend(held.map(|(_, kind)| kind));
    }
    kinds
}

/// Returns true if a field looks like an option, but only describes the test, as
/// `"condition":"partitioned"` does. That takes two signs. The field's name or value is vague. And
/// the field is also set on an operation that cannot have this option, such as a condition on a
/// read.
fn only_describes_test(
    kind: OptionKind,
    parts: &[String],
    column: &Column,
    file: &OptionContext,
) -> bool {
    let is_vague = |value: &Value| match kind {
        // The group `vague` has names such as `condition` and `expected`.
        Condition => parts.iter().any(|part| names_option("vague", part)),
        // In etcd, `serializable` means a stale read. In other stores, it is the level of the whole
        // store.
        WeakRead => normalize(&value.to_text()) == "serializable",
        _ => false,
    };
    let mut cells = column.cells.iter();
    cells.any(|(at, value)| !applies_to(kind, &file.ops[*at]) && !is_off(value) && is_vague(value))
}

/// Returns true if the list `option` has a name in this group of options. The name may also end
/// with a unit of time, or begin with the `x-` of a header.
fn names_option(group: &str, name: &str) -> bool {
    let is_listed = |name: &str| synonyms::means("option", group, name);
    // A number of permits is not a time, so it has no unit.
    let may_have_unit = group != "permits";
    is_listed(name)
        || name.strip_prefix('x').is_some_and(is_listed)
        || (may_have_unit && times::without_unit(name).any(|(stem, _)| is_listed(stem)))
}

/// Returns true if a name is like `expected_version` or `x-goog-if-generation-match`.
fn is_compound_condition(name: &str) -> bool {
    let is_version = |rest: &str| {
        let rest = rest.trim_end_matches("match").trim_end_matches("not");
        synonyms::means("version", "word", rest)
    };
    // The list `expecting` has words such as `if`, `expected` and `required`.
    let has_version_after = |word| {
        name.rsplit_once(word)
            .is_some_and(|(_, rest)| is_version(rest))
    };
    synonyms::words_in("expecting").any(|(_, word)| has_version_after(word))
        || name.ends_with("ifmatch")
        || name.ends_with("ifnonematch")
}

/// Returns true if a value such as `"NX"`, `["EX", 10]` or `{"If-Match": "a"}` names an option of a
/// group.
fn holds_option(group: &str, value: &Value) -> bool {
    match value {
        Value::Text(text) => {
            let mut words = text.split([' ', ',', '|', '=', ':', '&']);
            words.any(|word| synonyms::matches("option", group, word))
        }
        Value::List(all) => all.iter().any(|part| holds_option(group, part)),
        Value::Map(fields) => fields.iter().any(|(name, part)| {
            let is_active_option = names_option(group, &normalize(name)) && !is_off(part);
            is_active_option || holds_option(group, part)
        }),
        _ => false,
    }
}

/// Returns true if an operation can have this kind of option.
fn applies_to(kind: OptionKind, op: &CompletedOp) -> bool {
    // The names of a model's operations carry a prefix during the import. Look at the name without
    // it.
    let f = unmasked(&op.invocation.f);
    match kind {
        Condition | Filter | DryRun | Expiry => !is_query(f),
        Permits | LockMode => is_lock(f),
        // `put` and `insert` may mean `enqueue`, but they are more often writes, whose priority
        // changes no response. `micro_name` knows the names of reads and writes, and so excludes
        // them.
        Scheduling => canonical_name(QUEUE, f) == Some("enqueue") && micro_name(f).is_none(),
        WeakRead => is_query(f),
    }
}

fn is_lock(f: &str) -> bool {
    let objects = [LEASE, READERS_WRITER_LOCK];
    objects.iter().any(|it| canonical_name(it, f).is_some())
}

/// Returns true if the value differs from the default of the option. Most options are off by
/// default. The arms with a comment are the exceptions.
fn has_effect(kind: OptionKind, parts: &[String], value: &Value) -> bool {
    let word = normalize(&value.to_text());
    let is_named = |name: &str| parts.iter().any(|part| part == name);
    match kind {
        // Either value of etcd's `prevExist` is a demand: that the key exists, or that it does not.
        Condition | Filter if is_named("prevexist") => true,
        // A write overwrites by default, so only `overwrite=false` can skip it.
        Filter if ["overwrite", "upsert", "replace"].into_iter().any(is_named) => word == "false",
        // Version 0 demands that the key does not exist.
        Condition => *value == Value::Int(0) || !is_off(value),
        // The default is one permit.
        Permits => matches!(value, Value::Int(permits) if *permits != 1),
        // A lock is exclusive by default. `exclusive=false` and `mode=shared` both change that.
        LockMode if is_named("exclusive") || is_named("write") => is_off(value),
        LockMode => !is_off(value) && !synonyms::means("mode", "exclusive", &word),
        // A read is consistent by default. `consistent=false` and `consistency=ONE` both change
        // that.
        WeakRead if is_named("consistent") || is_named("consistentread") => is_off(value),
        WeakRead if is_named("consistency") || is_named("consistencylevel") => {
            synonyms::means("mode", "weak", &word)
        }
        // A time to live of -1 means forever.
        Expiry => !is_off(value) && *value != Value::Int(-1),
        Filter | DryRun | Scheduling | WeakRead => !is_off(value),
    }
}

/// Returns true for a value such as `false`, 0, `none` or an empty text.
fn is_off(value: &Value) -> bool {
    let word = normalize(&value.to_text());
    word.is_empty() || synonyms::means("mode", "off", &word)
}
