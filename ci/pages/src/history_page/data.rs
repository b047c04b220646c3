//! The data for the page of a refuted history. It comes from the history and from the checker's
//! *witness*, which is its counterexample. The page's scripts get it as JSON.
//!
//! There are two kinds of witness:
//!
//! - `Proof::Order` says that one object is not linearizable. Its *prefix* is the history up to the
//!   event at which the violation is complete. The page shows the last operations of that prefix on
//!   the object's key.
//! - `Proof::Operations` comes from any other checker, and lists some operations. The page shows
//!   exactly those.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::{Value as Json, json};
use tribunal_checker::checkers::Proof;

use tribunal_checker::ClientNames;
use tribunal_checker::model::ModelSpec;
use tribunal_histories::{FailedCas, History, HistoryError, Operation, Origin, Outcome};
use tribunal_report::excerpt::Excerpt;
use tribunal_report::witness::{WitnessFields, named_by};
use tribunal_terminal::output::joined;

use super::faults::{FaultBar, faults_between};
use super::labels::{full_text, label, returned, truncate};

/// The number of recent operations on a page. Operations that the witness names are always
/// included. A browser could draw ten times as many.
const OPERATIONS_MAX: usize = 2_000;

#[derive(Clone, Debug, Default, Serialize)]
pub struct HistoryPage {
    pub title: String,
    pub(super) explanation: String,
    /// The text drawing that the terminal shows. Only set for a single object.
    #[serde(skip)]
    pub text: Option<String>,
    /// An example of each kind of anomaly, unless the report of a run already has them.
    #[serde(skip)]
    pub anomalies: String,
    facts: Vec<PageFact>,
    next: Vec<NextCommand>,
    witness: Json,
    /// True if the states in the witness are descriptions that a user's model wrote, rather than
    /// values.
    has_model: bool,
    /// The operations of the witness, in its order. For a single object, the operations around them
    /// are included too.
    operations: Vec<OperationBar>,
    left_out: LeftOut,
    faults: Vec<FaultBar>,
}

#[derive(Clone, Debug, Default)]
pub struct PageInfo {
    pub title: String,
    pub facts: Vec<PageFact>,
    pub next: Vec<NextCommand>,
}

#[derive(Clone, Debug, Serialize)]
pub struct PageFact {
    pub name: &'static str,
    pub value: String,
}

impl PageFact {
    pub fn new(name: &'static str, value: impl ToString) -> PageFact {
        let value = value.to_string();
        PageFact { name, value }
    }
}

/// A suggested command.
#[derive(Clone, Debug, Serialize)]
pub struct NextCommand {
    pub about: &'static str,
    pub command: String,
}

/// The number of operations on the key that are not on the page.
#[derive(Clone, Debug, Default, Serialize)]
struct LeftOut {
    /// The number inside the prefix, but far from the witness.
    before: usize,
    /// The number after the prefix.
    after: usize,
}

/// One operation, as the page's scripts draw it.
#[derive(Clone, Debug, Serialize)]
struct OperationBar {
    process: u64,
    /// The name of the process in the history's file.
    client: String,
    #[serde(flatten)]
    origin: Option<Origin>,
    /// The lines and indices of the operation in its original file.
    #[serde(skip_serializing_if = "Option::is_none")]
    place_in_file: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    times_in_file: Option<String>,
    label: String,
    f: String,
    value: String,
    /// The value that the operation returned, as text.
    #[serde(skip_serializing_if = "Option::is_none")]
    seen: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    /// The node that responded, if the request went to another node.
    #[serde(skip_serializing_if = "Option::is_none")]
    answered_by: Option<String>,
    /// The operation's state at the end of the prefix: `ok`, `fail`, `info` or `open`.
    ending: &'static str,
    /// True if the operation had no effect and says nothing about the key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    silent: bool,
    /// The index of the invocation's event. `invoked_ns` is its time.
    invoked: u64,
    invoked_ns: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    completed: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    completed_ns: Option<u64>,
    /// The operation's outcome, if it ended after the prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    later: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
}

impl HistoryPage {
    /// Builds the page of a refuted history. Fails if the events do not form operations.
    pub fn new(
        excerpt: &Excerpt<'_>,
        proof: Proof<'_>,
        explanation: String,
        about: PageInfo,
    ) -> Result<HistoryPage, HistoryError> {
        let history = &*excerpt.history;
        let all = history.operations()?;
        let mut page = HistoryPage {
            title: about.title,
            explanation,
            facts: about.facts,
            next: about.next,
            ..HistoryPage::default()
        };
        let witness = match proof {
            Proof::Order(witness) => witness,
            Proof::Operations(witness) => {
                let fields = WitnessFields::of(witness);
                let operations = fields.invocations().filter_map(|invoked| {
                    let place = all.binary_search_by_key(&invoked, |it| it.invoked).ok()?;
                    // There is no prefix here, so `u64::MAX` shows every completion.
                    Some(OperationBar::new(&all[place], history, u64::MAX))
                });
                page.operations.extend(operations);
                page.faults = faults_among(&page.operations, history);
                page.witness = witness.clone();
                return Ok(page);
            }
        };
        if let Some(key) = &witness.key {
            page.facts.push(PageFact::new("key", full_text(key)));
        }
        let prefix_end = witness.prefix.last;
        let on_key: Vec<&Operation> = all.iter().filter(|it| it.key == witness.key).collect();
        let begun = on_key.partition_point(|operation| operation.invoked <= prefix_end);
        let kept = select_operations(&on_key[..begun], prefix_end, &named_by(witness));
        let model = witness.spec.model();
        for operation in &kept {
            let bar = OperationBar::new(operation, history, prefix_end);
            page.operations.push(bar.in_words_of(model, operation));
        }
        page.has_model = model.is_some();
        page.left_out = LeftOut {
            before: begun - kept.len(),
            after: on_key.len() - begun,
        };
        // If the page is built from a part of a long history, also count what that part lacks.
        if let Some(scope) = &excerpt.scope {
            page.left_out.before += scope.missing_before;
            page.left_out.after += scope.missing_after;
        }
        // Earlier faults would all be drawn at the left edge, and a simulation has hundreds.
        let first = kept.iter().map(|it| it.invoked).min();
        page.faults = faults_between(history, first.unwrap_or(0), prefix_end);
        page.text = Some(
            witness
                .drawn_with_names(ClientNames::of(history))
                .to_string(),
        );
        page.witness = json!(witness);
        Ok(page)
    }
}

/// The faults from the first of these operations to the last.
fn faults_among(operations: &[OperationBar], history: &History) -> Vec<FaultBar> {
    let from = operations.iter().map(|it| it.invoked).min();
    let ends = operations
        .iter()
        .map(|it| it.completed.unwrap_or(it.invoked));
    match from.zip(ends.max()) {
        Some((from, until)) => faults_between(history, from, until),
        None => Vec::new(),
    }
}

/// Selects the operations of the prefix that ended last, and those that the witness mentions.
fn select_operations<'a>(
    begun: &[&'a Operation],
    prefix_end: u64,
    mentioned: &BTreeSet<u64>,
) -> Vec<&'a Operation> {
    // An operation with an unknown outcome probably took effect soon or never, so it counts as over
    // at its invocation.
    let end_of = |operation: &Operation| match operation.completed {
        Some(_) if operation.outcome == Outcome::Info => operation.invoked,
        Some(completed) => completed.min(prefix_end),
        None => operation.invoked,
    };
    let mut ends: Vec<u64> = begun.iter().map(|operation| end_of(operation)).collect();
    ends.sort_unstable_by(|one, other| other.cmp(one));
    let oldest = ends.get(OPERATIONS_MAX - 1).copied().unwrap_or(0);
    let is_kept = |operation: &&&Operation| {
        end_of(operation) >= oldest || mentioned.contains(&operation.invoked)
    };
    begun.iter().filter(is_kept).copied().collect()
}

impl OperationBar {
    /// Takes the label from the user's model, if there is one. With a model, every response is
    /// shown, even nil.
    fn in_words_of(mut self, model: Option<&ModelSpec>, operation: &Operation) -> OperationBar {
        let answer = match &operation.outcome {
            Outcome::Ok(answer) => Some(answer),
            Outcome::Fail | Outcome::Info => None,
        };
        let in_prefix = answer.filter(|_| self.later.is_none());
        if let Some(label) =
            model.and_then(|it| it.label(&operation.f, &operation.argument, in_prefix))
        {
            self.label = label;
            self.seen = answer.map(full_text);
        }
        self
    }

    /// Describes an operation as it stands at the event with the index `prefix_end`.
    fn new(operation: &Operation, history: &History, prefix_end: u64) -> OperationBar {
        let event = |index: u64| {
            let place = history.events.partition_point(|event| event.index < index);
            history
                .events
                .get(place)
                .filter(|event| event.index == index)
        };
        let completion = operation.completed.and_then(event);
        let in_prefix = operation.completed.is_some_and(|at| at <= prefix_end);
        let outcome_word = match (&operation.outcome, completion) {
            (_, None) => None,
            (Outcome::Ok(_), _) => Some("ok"),
            (Outcome::Fail, _) => Some("fail"),
            (Outcome::Info, _) => Some("info"),
        };
        let answered_by = completion.and_then(|event| event.node.as_ref());
        let answered_by = answered_by.filter(|node| operation.node.as_ref() != Some(node));
        let failed_cas = history.header.failed_cas;
        // In some histories, a failed cas proves that the key had another value.
        let is_failure_informative = operation.f == "cas" && failed_cas == FailedCas::Observed;
        // The label shows only what is known within the prefix, so hide a later completion.
        let mut known = operation.clone();
        if !in_prefix {
            known.outcome = Outcome::Info;
        }

        let origin = history.origin(operation.invoked, operation.completed);
        let place_of =
            |origin: &Origin| joined([origin.lines()].into_iter().chain(origin.indices()), ", ");
        OperationBar {
            process: operation.process,
            client: ClientNames::of(history).label(operation.process),
            place_in_file: origin.as_ref().map(place_of),
            times_in_file: origin.as_ref().and_then(Origin::times),
            origin,
            label: label(&known),
            f: operation.f.clone(),
            value: full_text(&operation.argument),
            seen: returned(operation).map(full_text),
            node: operation.node.clone(),
            answered_by: answered_by.cloned(),
            ending: outcome_word.filter(|_| in_prefix).unwrap_or("open"),
            silent: in_prefix && operation.outcome == Outcome::Fail && !is_failure_informative,
            invoked: operation.invoked,
            invoked_ns: event(operation.invoked).map_or(0, |event| event.time),
            completed: operation.completed,
            completed_ns: completion.map(|event| event.time),
            later: outcome_word.filter(|_| !in_prefix),
            error: completion.and_then(|it| it.error.as_deref()).map(truncate),
        }
    }
}
