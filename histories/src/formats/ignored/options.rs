//! Recognises *options*: fields that the import has given no meaning, but whose names show that
//! they change what an operation does, such as `if_match`, `permits` or `ttl`. The module
//! `questions` asks the user about them.
//!
//! No pattern in its values makes such a field harmless. Checkers do not know these options, so a
//! verdict that may depend on one becomes unknown until the user has explained the field.
//!
//! | option | the verdict that becomes unknown |
//! |---|---|
//! | a condition of an update | valid |
//! | a condition that can skip an update, a dry run, or a number of permits | valid or invalid |
//! | the mode of a lock | invalid |
//! | a time to live | valid, if a read returned a value that may have expired; invalid, if a key could have expired |
//! | a priority or delay of a message | valid or invalid, if the values differ; invalid, if all messages have the same delay |
//! | permission to read old values | invalid, if only these reads cause the violation |
//!
//! If a user's model or checker defines the operations, the mode of a lock and a time to live make
//! either verdict unknown.

use std::collections::{BTreeSet, HashMap, HashSet};

use self::OptionKind::{
    Condition, DryRun, Expiry, Filter, LockMode, Permits, Scheduling, WeakRead,
};
use super::questions::VALUES_MAX;
use super::{Column, CompletedOp, completed_ops};
use crate::formats::ambiguity::field_answer;
use crate::formats::fields::{RecordSet, is_cas, micro_name};
use crate::formats::lifetime;
use crate::formats::own_operations::unmasked;
use crate::formats::pairs::PairedRecords;
use crate::formats::times::{self, RawTime};
use crate::objects::{self, LEASE, QUEUE, READERS_WRITER_LOCK, canonical_name, is_query};
use crate::synonyms::{self, normalize};
use crate::{Answer, Choice, Kind, Question, Value};

/// The effect of an option. `words.txt` has the names of each kind.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OptionKind {
    /// The update fails unless the condition holds.
    Condition,
    /// The update does nothing unless the filter matches, and may still report success.
    Filter,
    DryRun,
    Permits,
    LockMode,
    Expiry,
    /// A priority or a delay of a message.
    Scheduling,
    WeakRead,
}

/// Facts about a file that decide whether an option matters.
pub(super) struct OptionContext<'a> {
    ops: &'a [CompletedOp<'a>],
    /// The number of units of the operations' times in a second, if the file shows it.
    ticks_per_second: Option<f64>,
    /// True if the operations have times, and not only an order.
    has_times: bool,
    /// True if a model or a checker of the user's defines the operations.
    has_own_operations: bool,
}

impl<'a> OptionContext<'a> {
    pub(super) fn new(ops: &'a [CompletedOp<'a>], parsed: &RecordSet) -> Self {
        let first_time = ops.first().map_or(0, |op| op.span[0]);
        let mut ticks_per_second = times::epoch_ticks_per_second(first_time as f64);
        // Jepsen counts nanoseconds. A time with a fraction is kept in billionths of its unit,
        // which is taken to be a second.
        if parsed.is_jepsens || parsed.clock.has_fractions() {
            ticks_per_second = Some(1e9);
        }
        OptionContext {
            ops,
            ticks_per_second,
            // `op.begin` is the operation's first record, and the second `begin` is that record's
            // time.
            has_times: ops.iter().all(|op| op.begin.begin.is_some()),
            has_own_operations: parsed.words.meanings.own_operations.is_some(),
        }
    }

    /// Converts seconds to the file's unit of time. An unknown unit counts as seconds, so that
    /// nothing expires later than it really does.
    fn to_ticks(&self, seconds: f64) -> RawTime {
        (seconds * self.ticks_per_second.unwrap_or(1.0)) as RawTime
    }

    /// Returns true if the history may have lasted this long.
    fn lasts(&self, seconds: f64) -> bool {
        let first = self.ops.iter().map(|op| op.span[0]).min().unwrap_or(0);
        let last = self.ops.iter().map(|op| op.span[1]).max().unwrap_or(0);
        !self.has_times || last - first >= self.to_ticks(seconds)
    }
}

/// A field that is an option of some operations.
pub(super) struct OptionField<'a> {
    pub(super) column: &'a Column<'a>,
    kind: OptionKind,
    /// The operations on which the option has an effect, each with its value.
    uses: Vec<(&'a CompletedOp<'a>, &'a Value)>,
}

impl<'a> OptionField<'a> {
    /// Returns the field as an option, if it is named like one and has an effect on some operation.
    pub(super) fn recognize(column: &'a Column<'a>, file: &OptionContext<'a>) -> Option<Self> {
        // The fields of a response come from the server, so they are not options.
        if column.name.contains("answer") {
            return None;
        }

        let parts: Vec<String> = column.name.split('.').map(normalize).collect();
        for kind in kinds_of(&parts, column) {
            if is_label(kind, &parts, column, file) {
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

    /// Returns the question about the field, if it may change this verdict in a way that no other
    /// question covers.
    pub(super) fn question(&self, is_valid: bool, file: &OptionContext) -> Option<Question> {
        if !self.may_change(is_valid, file) {
            return None;
        }

        let name = self.column.name;
        let (meaning, remedy) = self.explanation(file);
        let topic = format!(
            "{}, which looks like {meaning} and is not checked; {remedy}, or ignore the field (none)",
            self.column.describe()
        );

        let tried = self.checkable_meaning(is_valid, file);
        // A number of permits means nothing to a plain lock, so trying it settles nothing.
        let is_open_ended = tried.is_empty() || self.kind == Permits;
        let answers = [field_answer(name, "none")].into_iter().chain(tried);
        // The question matters only for this verdict. It is open-ended if the answers that can be
        // tried do not cover all possible meanings.
        Some(Question::new(topic, answers).limited_to(is_valid, is_open_ended))
    }

    /// Returns true if the option may change a valid verdict, or an invalid one if `is_valid` is
    /// false.
    fn may_change(&self, is_valid: bool, file: &OptionContext) -> bool {
        match self.kind {
            // A condition only forbids more, so it cannot excuse a violation.
            Condition => is_valid,
            Filter | DryRun | Permits => true,
            // Equal priorities change no order. Equal delays may still explain a take that found
            // nothing.
            Scheduling => self.column.values.len() > 1 || !is_valid && self.is_delay(),
            LockMode | Expiry if file.has_own_operations => true,
            LockMode | WeakRead => !is_valid,
            Expiry if is_valid => self.is_read_after_expiry(file),
            Expiry => {
                // A miss is a read that found nothing.
                let can_be_seen = file.ops.iter().any(|op| op.is_miss() || sees_expiry(op));
                can_be_seen && self.may_have_expired(file)
            }
        }
    }

    fn is_delay(&self) -> bool {
        !normalize(self.column.name).contains("prio")
    }

    /// Returns the answers under which a checker takes the option into account.
    fn checkable_meaning(&self, is_valid: bool, file: &OptionContext) -> Vec<Answer> {
        let field = |meaning| vec![field_answer(self.column.name, meaning)];
        match self.kind {
            _ if file.has_own_operations => Vec::new(),
            Permits => field("value"),
            Expiry if !is_valid && !file.ops.iter().any(sees_expiry) => field("expiry"),
            Condition if self.holds_written_values(file) => field("condition"),
            WeakRead => self.doubt_answers(),
            _ => Vec::new(),
        }
    }

    /// Returns a description of the option, and advice on how to get it checked.
    fn explanation(&self, file: &OptionContext) -> (&'static str, &'static str) {
        const MODEL: &str = "check it with a model that has this parameter (--model)";
        let (meaning, remedy) = match self.kind {
            Condition | Filter => ("a condition", MODEL),
            DryRun => (
                "a sign that the call changed nothing",
                "leave such calls out",
            ),
            Permits => ("a number of permits", "make it the argument (value)"),
            LockMode => (
                "the mode of a lock",
                "name the operations read-acquire, read-release, write-acquire and write-release",
            ),
            Expiry => ("a time to live", MODEL),
            Scheduling => ("a priority or a delay", MODEL),
            WeakRead => (
                "permission to read old values",
                "leave such reads unchecked (info)",
            ),
        };
        if file.has_own_operations {
            return (meaning, "make it a part of the operation's argument");
        }
        (meaning, remedy)
    }

    /// Returns true if the option may be the value that a write must find, and not a version.
    fn holds_written_values(&self, file: &OptionContext) -> bool {
        let written: HashSet<&Value> = file.ops.iter().filter_map(CompletedOp::written).collect();
        let name = normalize(self.column.name);
        let is_version = synonyms::words_in("version").any(|(_, word)| name.ends_with(word));
        let is_expected = |(op, value): &(&CompletedOp, &Value)| {
            micro_name(&op.begin.f) == Some("w") && written.contains(value)
        };
        !is_version && self.uses.iter().all(is_expected)
    }

    /// Returns the single answer that gives all weak reads an unknown outcome.
    fn doubt_answers(&self) -> Vec<Answer> {
        let mut values: BTreeSet<String> = self.uses.iter().map(|it| it.1.to_text()).collect();
        if values.len() > VALUES_MAX {
            values = BTreeSet::from(["*".to_owned()]);
        }

        let name = self.column.name;
        let doubt = |value| Choice::Outcome(format!("{name}:{value}"), Kind::Info);
        vec![values.iter().map(doubt).collect()]
    }

    /// Returns true if a read returned a value after all writes of that value may have expired.
    fn is_read_after_expiry(&self, file: &OptionContext) -> bool {
        let mut deadlines = HashMap::new();
        for (op, value) in &self.uses {
            let deadline = self.deadline(op, value, file);
            let entry = deadlines.entry((&op.begin.key, op.written()));
            let latest = entry.or_insert(deadline);
            *latest = deadline.max(*latest);
        }

        let mut reads = file.ops.iter().filter(|op| op.is_query && !op.is_miss());
        reads.any(|read| {
            let deadline = deadlines.get(&(&read.begin.key, read.end.result()));
            deadline.is_some_and(|deadline| read.span[0] > *deadline)
        })
    }

    /// The time at which a write expires, if a number without a unit counts seconds.
    fn deadline(&self, op: &CompletedOp, limit: &Value, file: &OptionContext) -> RawTime {
        let name = self.column.name;
        let ticks = file.to_ticks(lifetime::likely_seconds(name, limit));
        if lifetime::is_deadline(name, limit) {
            return ticks;
        }
        op.span[1].saturating_add(ticks)
    }

    fn may_have_expired(&self, file: &OptionContext) -> bool {
        let limits = self.uses.iter();
        let seconds = limits.map(|(_, limit)| lifetime::shortest_seconds(self.column.name, limit));
        file.lasts(seconds.fold(f64::INFINITY, f64::min))
    }
}

/// The question for a file whose keys are known to expire, if ignoring reads of nil is not enough.
pub(in crate::formats) fn expiry_question(
    pairs: &PairedRecords,
    parsed: &RecordSet,
) -> Option<Question> {
    let ops = completed_ops(pairs);
    let may_have_expired = OptionContext::new(&ops, parsed).lasts(parsed.lifetime?);
    if !may_have_expired || !ops.iter().any(sees_expiry) {
        return None;
    }

    let topic = "when keys expired, which is not checked; a model can allow for that (--model)";
    // `false`: the question matters only if the verdict is invalid.
    Some(Question::without_answers(topic, false))
}

/// The kinds of option that a field may be, by the parts of its name.
fn kinds_of(parts: &[String], column: &Column) -> Vec<OptionKind> {
    let is_named = |list: &str| parts.iter().any(|part| has_name(list, part));
    let lists = [
        ("filter", Filter),
        ("condition", Condition),
        ("dryrun", DryRun),
        ("permits", Permits),
        ("lockmode", LockMode),
        ("expiry", Expiry),
        ("scheduling", Scheduling),
        ("weakread", WeakRead),
    ];
    let named = lists.into_iter().filter(|(list, _)| is_named(list));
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
    // A holder is a field such as `flags` or `headers`, whose values may name options:
    // `"flags":"NX"`.
    if is_named("holder") {
        let holds = |list| column.values.iter().any(|value| holds_name(list, value));
        let held = lists.into_iter().filter(|(list, _)| holds(list));
        kinds.extend(held.map(|(_, kind)| kind));
    }
    kinds
}

/// Returns true if a field with a vague name or value only describes the test, because both reads
/// and updates have it.
fn is_label(kind: OptionKind, parts: &[String], column: &Column, file: &OptionContext) -> bool {
    let is_vague = |value: &Value| match kind {
        Condition => parts.iter().any(|part| has_name("vague", part)),
        // In etcd, `serializable` means a stale read. In other stores, it is the level of the whole
        // store.
        WeakRead => normalize(&value.to_text()) == "serializable",
        _ => false,
    };
    let mut cells = column.cells.iter();
    // Look for the field on an operation to which the option cannot apply, such as a condition on a
    // read.
    cells.any(|(at, value)| !applies_to(kind, &file.ops[*at]) && !is_off(value) && is_vague(value))
}

/// Returns true if a name is in a list of options, perhaps with a unit of time or the `x-` of a
/// header.
fn has_name(list: &str, name: &str) -> bool {
    let is_listed = |name: &str| synonyms::means("option", list, name);
    is_listed(name)
        || name.strip_prefix('x').is_some_and(is_listed)
        // A number of permits is not a time, so it has no unit.
        || list != "permits" && times::without_unit(name).any(|(stem, _)| is_listed(stem))
}

/// Returns true if a name is like `expected_version` or `x-goog-if-generation-match`.
fn is_compound_condition(name: &str) -> bool {
    let is_version = |rest: &str| {
        let rest = rest.trim_end_matches("match").trim_end_matches("not");
        synonyms::means("version", "word", rest)
    };
    let follows = |word| name.rsplit_once(word).is_some_and(|it| is_version(it.1));
    synonyms::words_in("expecting").any(|(_, word)| follows(word))
        || name.ends_with("ifmatch")
        || name.ends_with("ifnonematch")
}

/// Returns true if a value such as `"NX"`, `["EX", 10]` or `{"If-Match": "a"}` names an option of a
/// list.
fn holds_name(list: &str, value: &Value) -> bool {
    match value {
        Value::Text(text) => {
            let mut words = text.split([' ', ',', '|', '=', ':', '&']);
            words.any(|word| synonyms::matches("option", list, word))
        }
        Value::List(all) => all.iter().any(|part| holds_name(list, part)),
        Value::Map(fields) => fields.iter().any(|(name, part)| {
            has_name(list, &normalize(name)) && !is_off(part) || holds_name(list, part)
        }),
        _ => false,
    }
}

fn applies_to(kind: OptionKind, op: &CompletedOp) -> bool {
    let f = unmasked(&op.begin.f);
    match kind {
        Condition | Filter | DryRun | Expiry => !is_query(f),
        Permits | LockMode => is_lock(f),
        // `put` and `insert` are more often writes, whose priority changes no response.
        Scheduling => canonical_name(QUEUE, f) == Some("enqueue") && micro_name(f).is_none(),
        WeakRead => is_query(f),
    }
}

fn is_lock(f: &str) -> bool {
    let objects = [LEASE, READERS_WRITER_LOCK];
    objects.iter().any(|it| canonical_name(it, f).is_some())
}

/// Returns true if an expiry can change the outcome of an operation, other than that of a plain
/// read.
fn sees_expiry(op: &CompletedOp) -> bool {
    let f = &op.begin.f;
    let expected = op.begin.value.as_ref().and_then(Value::as_list);
    // A cas that expects nil succeeds once the key has expired.
    if is_cas(f) {
        return expected.and_then(<[Value]>::first) == Some(&Value::Null);
    }
    let is_plain = matches!(
        canonical_name(objects::KV, f),
        Some("get" | "put" | "delete")
    );
    !is_plain && f != "txn"
}

/// Returns true if the value differs from the default of the option.
fn has_effect(kind: OptionKind, parts: &[String], value: &Value) -> bool {
    let word = normalize(&value.to_text());
    let is_named = |name: &str| parts.iter().any(|part| part == name);
    match kind {
        // Version 0 and `prevExist=false` demand that the key does not exist.
        Condition | Filter if is_named("prevexist") => true,
        Filter if ["overwrite", "upsert", "replace"].into_iter().any(is_named) => word == "false",
        Condition => *value == Value::Int(0) || !is_off(value),
        Permits => matches!(value, Value::Int(permits) if *permits != 1),
        LockMode if is_named("exclusive") || is_named("write") => is_off(value),
        LockMode => !is_off(value) && !synonyms::means("mode", "exclusive", &word),
        WeakRead if is_named("consistent") || is_named("consistentread") => is_off(value),
        WeakRead if is_named("consistency") || is_named("consistencylevel") => {
            synonyms::means("mode", "weak", &word)
        }
        Expiry => !is_off(value) && *value != Value::Int(-1),
        Filter | DryRun | Scheduling | WeakRead => !is_off(value),
    }
}

fn is_off(value: &Value) -> bool {
    let word = normalize(&value.to_text());
    word.is_empty() || synonyms::means("mode", "off", &word)
}
