//! The report that all checkers share.

use serde_json::Value as Json;
use tribunal_histories::{History, Operation, Value};

use crate::consistency::Staleness;
use crate::consistency::witness::InvolvedOp;
use crate::linearizability::counterexample::witness::Witness;
use crate::transactions::Levels;
use crate::verdict::{self, Conclusion};
use crate::{ClientNames, Resource, Verdict, local_reads};

/// The counterexample of an invalid history, from which callers build a sentence or an HTML report.
#[derive(Clone, Copy, Debug)]
pub enum Proof<'a> {
    /// The counterexample to the linearizability of one object.
    Order(&'a Witness),
    /// The counterexample of any other checker, as JSON.
    Operations(&'a Json),
}

impl Proof<'_> {
    /// Returns the sentence that explains the counterexample, with client names instead of process
    /// numbers. The sentence is its `explanation` or its `why`; if `why` is a list, the first
    /// entry. `history` is the history that was checked.
    pub fn explanation(self, history: &History, names: ClientNames<'_>) -> Option<String> {
        match self {
            Proof::Order(witness) => Some(witness.explanation_with_names(names)),
            // This is the only sentence that names a client. The JSON has its process number, so
            // build the sentence again with `names`.
            Proof::Operations(witness) if witness["property"] == local_reads::SESSION_ORDER => {
                local_reads::explain_session_order(history, names)
            }
            // The other sentences refer to operations as O1 or T1, or by their values.
            Proof::Operations(witness) => {
                let why = &witness["why"];
                why[0].as_str().or(why.as_str()).map(str::to_owned)
            }
        }
    }
}

/// The result of [`Checker::judge`](super::Checker::judge), in the same form for all checkers.
pub struct CheckerReport {
    /// The verdict. A history that tests nothing can be valid, so check `completed_ok` too.
    pub verdict: Conclusion,
    /// The reason for an unknown verdict.
    pub reason: Option<String>,
    /// The counterexample of an invalid verdict, as JSON and as text.
    pub witness: Option<(Json, String)>,
    /// The counterexamples of some other keys that are not linearizable, as JSON.
    pub others: Vec<Json>,
    /// All keys that are known not to be linearizable. Empty for other checkers.
    pub broken: Vec<Value>,
    /// The typed form of `witness`, if it refutes linearizability.
    pub unordered: Option<Box<Witness>>,
    /// A summary of the checked history, such as `12 operations on 1 key, register`.
    pub about: String,
    /// The number of client operations.
    pub operations: usize,
    /// The number of operations that certainly took effect.
    pub completed_ok: usize,
    /// The number of keys.
    pub keys: usize,
    /// True if the check gave up at a limit, so a higher limit might settle the verdict.
    pub limited: bool,
    /// The resource that ran out, if that is known.
    pub ran_out: Option<Resource>,
    /// The staleness of reads, if the property is k-atomicity.
    pub staleness: Option<Staleness>,
    /// The isolation levels that are known to hold or to be violated, for transactions.
    pub levels: Option<Levels>,
}

/// The part of a [`CheckerReport`] that summarises the checked history.
pub(super) struct Summary {
    pub(super) about: String,
    pub(super) operations: usize,
    pub(super) completed_ok: usize,
    pub(super) keys: usize,
}

impl CheckerReport {
    /// Returns the counterexample, if the history is invalid.
    pub fn proof(&self) -> Option<Proof<'_>> {
        match (&self.unordered, &self.witness) {
            (Some(witness), _) => Some(Proof::Order(witness)),
            (None, Some((witness, _))) => Some(Proof::Operations(witness)),
            (None, None) => None,
        }
    }

    /// Builds a report with the parts that every checker has. `describe` puts a counterexample into
    /// words.
    pub(super) fn new<W: serde::Serialize>(
        verdict: &Verdict<W>,
        describe: impl FnOnce(&W) -> String,
        summary: Summary,
    ) -> Self {
        let (verdict, limit, witness) = match verdict {
            Verdict::Valid => (Conclusion::Valid, None, None),
            Verdict::Unknown(limit) => (Conclusion::Unknown, Some(limit), None),
            Verdict::Invalid(it) => (Conclusion::Invalid, None, Some((to_json(it), describe(it)))),
        };

        CheckerReport {
            verdict,
            reason: limit.map(ToString::to_string),
            witness,
            others: Vec::new(),
            broken: Vec::new(),
            unordered: None,
            about: summary.about,
            operations: summary.operations,
            completed_ok: summary.completed_ok,
            keys: summary.keys,
            // Not every unknown verdict comes from a limit, so each checker sets this itself.
            limited: false,
            ran_out: limit.and_then(|limit| limit.resource),
            staleness: None,
            levels: None,
        }
    }
}

/// Formats a number of keys, as in `1 key` or `3 keys`.
pub(super) fn count_keys(keys: usize) -> String {
    match keys {
        1 => "1 key".to_owned(),
        _ => format!("{keys} keys"),
    }
}

/// Builds the report of a checker whose counterexample is a list of operations.
pub(super) fn from_verdict(
    history: &History,
    verdict: &Verdict<verdict::Witness>,
    summary: Summary,
    names: ClientNames<'_>,
) -> CheckerReport {
    let describe = |it: &verdict::Witness| describe_ops(history, &it.operations, names);
    CheckerReport::new(verdict, describe, summary)
}

/// The maximum number of characters shown of an operation. A read of a set may return thousands of
/// elements, which the user can find in the history file.
const LINE_MAX: usize = 400;

/// Lists the operations that began at these events, one on each line.
pub(super) fn describe_ops(
    history: &History,
    operations: &[u64],
    names: ClientNames<'_>,
) -> String {
    let all = history.operations().unwrap_or_default();
    let involved = all.iter().filter(|op| operations.contains(&op.invoked));
    involved.map(|op| describe_op(op, names)).collect()
}

fn describe_op(op: &Operation, names: ClientNames<'_>) -> String {
    let text = InvolvedOp::new(op).with_names(names).to_string();
    match text.char_indices().nth(LINE_MAX) {
        Some((end, _)) => format!("  {}…\n", &text[..end]),
        None => format!("  {text}\n"),
    }
}

pub(super) fn to_json(witness: &impl serde::Serialize) -> Json {
    serde_json::to_value(witness).expect("a witness is plain data")
}
