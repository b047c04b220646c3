//! Recognises *options* in a log that `tribunal verify` imports. An option is a field whose name
//! shows that it changes what an operation does, such as `if_match`, `permits` or `ttl`.
//!
//! The checkers know no options, so the import ignores these fields. The import takes most ignored
//! fields for harmless if they are constant, or look like ids. That would be wrong for an option:
//! `"ttl":5` on every write is constant, and still makes keys disappear. So if a verdict may depend
//! on an option, `verify` asks the user a *question* about the field, and the verdict stays
//! unknown.
//!
//! There are two steps. `OptionField::recognize` decides whether a field is an option, by its name
//! (`kinds_of`), its operations (`applies_to`) and its values (`has_effect`). Then
//! `OptionField::question` decides by this table whether the option puts the verdict in doubt:
//!
//! | option | example | valid is in doubt | invalid is in doubt |
//! |---|---|---|---|
//! | `Condition` | `if_match` | yes: an update may have ignored it | no: it only forbids more |
//! | `Filter`, `DryRun` | `nx`, `dry_run` | yes: a skipped update may be visible | yes: a lost update may have been skipped |
//! | `Permits` | `permits` | yes: too many may have been granted | yes: several holders may be right |
//! | `LockMode` | `"mode":"shared"` | no | yes: several holders may be right |
//! | `Expiry` | `ttl` | if a read returned a value after its expiry | if a key could have expired |
//! | `Scheduling` | `priority`, `delay` | if the values differ: they change the order | likewise, and for any delay |
//! | `WeakRead` | `"consistency":"ONE"` | no | yes: a stale read may be allowed |
//!
//! If a user's model or checker defines the operations, `LockMode` and `Expiry` put either verdict
//! in doubt.
//!
//! The user answers a question with a flag that gives the field a meaning, such as
//! `--field ttl=expiry`, or `--field ttl=none` to ignore it. `verify` also tries the answers
//! itself. If all give the same verdict, and they cover every possible meaning, that verdict
//! stands.
//!
//! In the code, a *query* is an operation that returns a value that it found, and a *miss* is a
//! query that found nothing.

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
    /// The update is only validated, and changes nothing.
    DryRun,
    /// The number of permits that a call takes from a semaphore, or returns.
    Permits,
    /// The lock is taken shared, and not exclusively.
    LockMode,
    /// A time to live.
    Expiry,
    /// A priority or a delay of a message.
    Scheduling,
    /// Permission to read an old value.
    WeakRead,
}

/// Facts about a file that decide whether an option matters.
pub(super) struct OptionContext<'a> {
    /// The operations that took effect. In each, `begin` and `end` are the records of its
    /// invocation and its completion, and `span` is `[start time, end time]`.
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
        // Jepsen counts nanoseconds. The import takes a time such as 12.5 for seconds, and has
        // converted it to nanoseconds too.
        if parsed.is_jepsens || parsed.clock.has_fractions() {
            ticks_per_second = Some(1e9);
        }
        let mut invocations = ops.iter().map(|op| op.begin);
        OptionContext {
            ops,
            ticks_per_second,
            has_times: invocations.all(|record| record.begin.is_some()),
            has_own_operations: parsed.words.meanings.own_operations.is_some(),
        }
    }

    /// Converts seconds to the file's unit of time. An unknown unit counts as seconds, the largest
    /// plausible one. The history then seems as long as it can have been, so no expiry is
    /// overlooked.
    fn to_ticks(&self, seconds: f64) -> RawTime {
        (seconds * self.ticks_per_second.unwrap_or(1.0)) as RawTime
    }

    /// Returns true if the history may have lasted this long. Without times, any length is
    /// possible.
    fn may_have_lasted(&self, seconds: f64) -> bool {
        let first = self.ops.iter().map(|op| op.span[0]).min().unwrap_or(0);
        let last = self.ops.iter().map(|op| op.span[1]).max().unwrap_or(0);
        !self.has_times || last - first >= self.to_ticks(seconds)
    }
}

/// A field that is an option of some operations.
pub(super) struct OptionField<'a> {
    /// The field's name, its value for each operation (`cells`), and its distinct `values`.
    pub(super) column: &'a Column<'a>,
    kind: OptionKind,
    /// The operations on which the option has an effect, each with its value.
    uses: Vec<(&'a CompletedOp<'a>, &'a Value)>,
}

impl<'a> OptionField<'a> {
    /// Returns the field as an option, if it is named like one and has an effect on some operation.
    pub(super) fn recognize(column: &'a Column<'a>, file: &OptionContext<'a>) -> Option<Self> {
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

    /// Returns the question about the field, if the option puts this verdict in doubt.
    pub(super) fn question(&self, is_valid: bool, file: &OptionContext) -> Option<Question> {
        if !self.puts_in_doubt(is_valid, file) {
            return None;
        }

        let name = self.column.name;
        let (meaning, remedy) = self.explanation(file);
        let topic = format!(
            "{}, which looks like {meaning} and is not checked; {remedy}, or ignore the field (none)",
            self.column.describe()
        );

        let tried = self.answers_to_try(is_valid, file);
        // A question is open-ended if the real meaning may be missing from its answers. Their
        // agreement then proves nothing. That is so if `none` is the only answer. It is also so for
        // permits: their answer makes the number the call's argument, but the checker of a plain
        // lock ignores arguments.
        let is_open_ended = tried.is_empty() || self.kind == Permits;
        let answers = [field_answer(name, "none")].into_iter().chain(tried);
        Some(Question::new(topic, answers).limited_to(is_valid, is_open_ended))
    }

    /// Returns true if the option puts this verdict in doubt, by the table in the header.
    fn puts_in_doubt(&self, is_valid: bool, file: &OptionContext) -> bool {
        match self.kind {
            Condition => is_valid,
            Filter | DryRun | Permits => true,
            // Equal priorities change no order. Equal delays may still explain a take that found
            // nothing.
            Scheduling => {
                let do_values_differ = self.column.values.len() > 1;
                do_values_differ || (!is_valid && self.is_delay())
            }
            LockMode | Expiry if file.has_own_operations => true,
            LockMode | WeakRead => !is_valid,
            Expiry if is_valid => self.is_read_after_expiry(file),
            Expiry => {
                let could_notice_expiry = file
                    .ops
                    .iter()
                    .any(|op| op.is_miss() || depends_on_presence(op));
                could_notice_expiry && self.may_have_expired(file)
            }
        }
    }

    /// Returns true if an option of the kind `Scheduling` is a delay, and not a priority.
    fn is_delay(&self) -> bool {
        !normalize(self.column.name).contains("prio")
    }

    /// Returns the answers under which a checker takes the option into account. The list is empty
    /// if no flag can express the option.
    fn answers_to_try(&self, is_valid: bool, file: &OptionContext) -> Vec<Answer> {
        // The answer `--field NAME=MEANING`.
        let declare_as = |meaning| vec![field_answer(self.column.name, meaning)];
        match self.kind {
            _ if file.has_own_operations => Vec::new(),
            // The number becomes the argument of the call.
            Permits => declare_as("value"),
            // Under `expiry`, the checker disregards all misses. That can only turn invalid into
            // valid, so it cannot confirm a valid verdict. And it covers the effects of an expiry
            // only if no operation could notice one in another way.
            Expiry if !is_valid && !file.ops.iter().any(depends_on_presence) => {
                declare_as("expiry")
            }
            // The write becomes a cas, which can expect a value but not a version.
            Condition if self.holds_written_values(file) => declare_as("condition"),
            WeakRead => self.skip_weak_reads(),
            _ => Vec::new(),
        }
    }

    /// Returns a description of the option, and advice on how to get it checked. The user sees
    /// the advice above the answers. A word in brackets, such as `(info)`, points to the answer
    /// whose flag ends in that word.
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
            let is_write = micro_name(&op.begin.f) == Some("w");
            is_write && written.contains(value)
        };
        !is_version && self.uses.iter().all(is_expected)
    }

    /// Returns the single answer that gives all weak reads an unknown outcome, so that they are not
    /// checked. An example is `--outcome consistency:ONE=info`.
    fn skip_weak_reads(&self) -> Vec<Answer> {
        let values = self.uses.iter().map(|(_, value)| value.to_text());
        let mut values: BTreeSet<String> = values.collect();
        // `*` stands for any value.
        if values.len() > VALUES_MAX {
            values = BTreeSet::from(["*".to_owned()]);
        }

        let name = self.column.name;
        let doubt = |value| Choice::Outcome(format!("{name}:{value}"), Kind::Info);
        vec![values.iter().map(doubt).collect()]
    }

    /// Returns true if a read returned a value after all writes of that value may have expired.
    fn is_read_after_expiry(&self, file: &OptionContext) -> bool {
        // For each key and written value, the time at which its last write expires.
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

    /// Returns the time at which a write expires. `expiry` is the value of its option: a point in
    /// time, or a duration from the end of the write. A number without a unit counts seconds.
    fn deadline(&self, op: &CompletedOp, expiry: &Value, file: &OptionContext) -> RawTime {
        let name = self.column.name;
        let ticks = file.to_ticks(lifetime::likely_seconds(name, expiry));
        if lifetime::is_deadline(name, expiry) {
            return ticks;
        }
        op.span[1].saturating_add(ticks)
    }

    /// Returns true if the history may have outlasted the shortest time to live.
    fn may_have_expired(&self, file: &OptionContext) -> bool {
        let uses = self.uses.iter();
        let seconds = uses.map(|(_, expiry)| lifetime::shortest_seconds(self.column.name, expiry));
        file.may_have_lasted(seconds.fold(f64::INFINITY, f64::min))
    }
}

/// Returns the question for a file whose keys are known to expire, as with `--field ttl=expiry`.
/// The import then disregards all misses. A doubt remains if other operations can notice an expiry.
pub(in crate::formats) fn expiry_question(
    pairs: &PairedRecords,
    parsed: &RecordSet,
) -> Option<Question> {
    let ops = completed_ops(pairs);
    let may_have_expired = OptionContext::new(&ops, parsed).may_have_lasted(parsed.lifetime?);
    if !may_have_expired || !ops.iter().any(depends_on_presence) {
        return None;
    }

    let topic = "when keys expired, which is not checked; a model can allow for that (--model)";
    // An expiry can only excuse a violation, so the question concerns only an invalid verdict.
    let doubts_valid_verdict = false;
    Some(Question::without_answers(topic, doubts_valid_verdict))
}

/// The kinds of option that a field may be, by the parts of its name and by its values. `recognize`
/// takes the first that has an effect. Each string here names a list of synonyms in `words.txt`.
fn kinds_of(parts: &[String], column: &Column) -> Vec<OptionKind> {
    let is_named = |list: &str| parts.iter().any(|part| names_option(list, part));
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
    // The list `holder` has fields such as `flags` or `headers`, whose values may name options:
    // `"flags":"NX"`.
    if is_named("holder") {
        let holds = |list| column.values.iter().any(|value| holds_option(list, value));
        let held = lists.into_iter().filter(|(list, _)| holds(list));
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
        // The list `vague` has names such as `condition` and `expected`.
        Condition => parts.iter().any(|part| names_option("vague", part)),
        // In etcd, `serializable` means a stale read. In other stores, it is the level of the whole
        // store.
        WeakRead => normalize(&value.to_text()) == "serializable",
        _ => false,
    };
    let mut cells = column.cells.iter();
    cells.any(|(at, value)| !applies_to(kind, &file.ops[*at]) && !is_off(value) && is_vague(value))
}

/// Returns true if `words.txt` has a name in this list of options. The name may also end with a
/// unit of time, or begin with the `x-` of a header.
fn names_option(list: &str, name: &str) -> bool {
    let is_listed = |name: &str| synonyms::means("option", list, name);
    // A number of permits is not a time, so it has no unit.
    let may_have_unit = list != "permits";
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
/// list.
fn holds_option(list: &str, value: &Value) -> bool {
    match value {
        Value::Text(text) => {
            let mut words = text.split([' ', ',', '|', '=', ':', '&']);
            words.any(|word| synonyms::matches("option", list, word))
        }
        Value::List(all) => all.iter().any(|part| holds_option(list, part)),
        Value::Map(fields) => fields.iter().any(|(name, part)| {
            let is_active_option = names_option(list, &normalize(name)) && !is_off(part);
            is_active_option || holds_option(list, part)
        }),
        _ => false,
    }
}

/// Returns true if an operation can have this kind of option.
fn applies_to(kind: OptionKind, op: &CompletedOp) -> bool {
    // The names of a model's operations carry a prefix during the import. Look at the name without
    // it.
    let f = unmasked(&op.begin.f);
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

/// Returns true if an expiry could change this operation in another way than by a miss. For
/// example, an increment starts from 0 again, and a lock is free again. Any operation counts,
/// except a get, a put, a delete, a transaction, and a cas that does not expect nil.
fn depends_on_presence(op: &CompletedOp) -> bool {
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
