//! Recognises *options* in a log that `tribunal verify` imports. An option is a field whose name
//! shows that it changes what an operation does, such as `if_match`, `permits` or `ttl`.
//!
//! The checkers know no options, so the import ignores these fields. The import takes most ignored
//! fields for harmless if they are constant, or look like ids. That would be wrong for an option:
//! `"ttl":5` on every write is constant, and still makes keys disappear. So if a verdict may depend
//! on an option, `verify` asks the user a *question* about the field, and the verdict stays
//! unknown.
//!
//! The module `recognize` decides whether a field is an option. `OptionField::question` then
//! decides by this table whether the option puts the verdict in doubt:
//!
//! | option | example | valid is in doubt | invalid is in doubt |
//! |---|---|---|---|
//! | `Condition` | `if_match` | yes: an update may have ignored it | no: it only forbids more |
//! | `Filter`, `DryRun` | `nx`, `dry_run` | yes: a skipped update may be visible | yes: a lost update may have been skipped |
//! | `Permits` | `permits` | yes: too many may have been granted | yes: several holders may be right |
//! | `LockMode` | `"mode":"shared"` | no | yes: several holders may be right |
//! | `Expiry` | `ttl` | see the module `expiry` | see the module `expiry` |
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

mod expiry;
mod recognize;

use std::collections::{BTreeSet, HashSet};

use self::OptionKind::{
    Condition, DryRun, Expiry, Filter, LockMode, Permits, Scheduling, WeakRead,
};
use self::expiry::Timeline;
pub(in crate::formats) use self::expiry::expiry_question;
use super::questions::VALUES_MAX;
use super::{Column, CompletedOp, Verdict};
use crate::formats::ambiguity::field_answer;
use crate::formats::fields::{RecordSet, micro_name};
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
    /// The operations that took effect.
    ops: &'a [CompletedOp<'a>],
    timeline: Timeline,
    /// True if a model or a checker of the user's defines the operations.
    has_own_operations: bool,
}

impl<'a> OptionContext<'a> {
    pub(super) fn new(ops: &'a [CompletedOp<'a>], parsed: &RecordSet) -> Self {
        OptionContext {
            ops,
            timeline: Timeline::new(ops, parsed),
            has_own_operations: parsed.words.meanings.own_operations.is_some(),
        }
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

impl OptionField<'_> {
    /// Returns the question about the field, if the option puts this verdict in doubt.
    pub(super) fn question(&self, verdict: Verdict, file: &OptionContext) -> Option<Question> {
        if !self.puts_in_doubt(verdict, file) {
            return None;
        }

        let name = self.column.name;
        let (meaning, remedy) = self.explanation(file);
        let topic = format!(
            "{}, which looks like {meaning} and is not checked; {remedy}, or ignore the field (none)",
            self.column.describe()
        );

        let tried = self.answers_to_try(verdict, file);
        let is_meaning_tried = match self.kind {
            // This answer makes the number the call's argument. But the checker of a plain lock
            // ignores arguments, so it may not check the permits after all.
            Permits => false,
            _ => !tried.is_empty(),
        };
        let answers = [field_answer(name, "none")].into_iter().chain(tried);
        let question = verdict.limit(Question::new(topic, answers));
        if is_meaning_tried {
            return Some(question);
        }
        // The real meaning is missing from the answers, so their agreement proves nothing.
        Some(question.open_ended())
    }

    /// Returns true if the option puts this verdict in doubt, by the table in the header.
    fn puts_in_doubt(&self, verdict: Verdict, file: &OptionContext) -> bool {
        let is_valid = verdict == Verdict::Valid;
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
            Expiry => self.expiry_puts_in_doubt(verdict, file),
        }
    }

    /// Returns true if an option of the kind `Scheduling` is a delay, and not a priority.
    fn is_delay(&self) -> bool {
        !normalize(self.column.name).contains("prio")
    }

    /// Returns the answers under which a checker takes the option into account. The list is empty
    /// if no flag can express the option.
    fn answers_to_try(&self, verdict: Verdict, file: &OptionContext) -> Vec<Answer> {
        // The answer `--field NAME=MEANING`.
        let declare_as = |meaning| vec![field_answer(self.column.name, meaning)];
        match self.kind {
            _ if file.has_own_operations => Vec::new(),
            // The number becomes the argument of the call.
            Permits => declare_as("value"),
            Expiry if expiry::can_be_declared(verdict, file.ops) => declare_as("expiry"),
            // The write becomes a cas, which can expect a value but not a version.
            Condition if self.holds_written_values(file) => declare_as("condition"),
            WeakRead => self.skip_weak_reads(),
            _ => Vec::new(),
        }
    }

    /// Returns a description of the option, and advice on how to get it checked. A word in brackets
    /// points to the answer whose flag ends in that word:
    ///
    /// ```text
    /// `consistency` (such as "ONE"), which looks like permission to read old values and is not
    /// checked; leave such reads unchecked (info), or ignore the field (none)
    ///   --field consistency=none
    ///   --outcome consistency:ONE=info
    /// ```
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
        // The list `version` in `words.txt` has words such as `rev` and `etag`.
        let is_version = synonyms::words_in("version").any(|(_, word)| name.ends_with(word));
        let is_expected = |(op, value): &(&CompletedOp, &Value)| {
            let is_write = micro_name(&op.invocation.f) == Some("w");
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
}
