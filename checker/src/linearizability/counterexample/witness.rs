//! The counterexample that shows that a history is not linearizable, as data and in words.
//!
//! An *order* here is a linearization, and a *prefix* is the history from its start up to some
//! event. A counterexample has three parts: the shortest prefix without an order, the few
//! operations that prove it (the *evidence*), and the partial orders that get furthest.
//!
//! ```text
//! write 1     |--|                   before the window
//! write 2          |--|              needed
//! cas 3 1          |------------     optional
//! read -> 1               |--|       needed, and refuted
//! ```
//!
//! The *needed* operations certainly took effect, and have no order, whatever the register held
//! before them. The cas is *optional*: it may have taken effect, but that would not help. The
//! *window* is the range of events that the evidence covers. The longest partial order is `write
//! 1`, `write 2`, and the *refuted* operation is the read, which cannot follow.

use std::fmt;

use rustc_hash::FxHashSet;
use serde::Serialize;
use tribunal_histories::Value;

use super::lanes::{draw_evidence, draw_order};
use crate::spec::Spec;
use crate::{ClientNames, brief};

/// The reason why one key is not linearizable: the shortest prefix of the history without an order,
/// and the longest partial orders of its operations.
///
/// To verify it independently, check that the operations on `key` up to `prefix.last` have no
/// order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    /// The refutation in one sentence.
    pub explanation: String,
    /// The key; `None` if the history has only one object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The part of the key, if parts are checked separately: an element of a set, or a register.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<Value>,
    /// The specification of the object.
    #[serde(skip)]
    pub spec: Spec,
    /// The prefix without an order.
    pub prefix: Prefix,
    /// The part of the prefix that contains the evidence.
    pub window: Window,
    /// The operations that certainly took effect, and without which there would be an order, sorted
    /// by invocation. Empty if these or the optional operations are too many, or if a limit was
    /// reached.
    pub needed: Vec<WitnessOp>,
    /// The operations that may or may not take effect as well. Whichever of them do, the needed
    /// operations still have no order. All other operations make no difference.
    pub optional: Vec<WitnessOp>,
    /// The elements to which the evidence is restricted; empty if it is not restricted. Other
    /// elements in the results of reads are omitted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub elements: Vec<Value>,
    /// The result of an independent check of all orders, if there was one: true if it confirms the
    /// evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rechecked: Option<bool>,
    /// The reason why the evidence was not checked independently.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_rechecked: Option<String>,
    /// The operation that no order explains.
    pub refuted: Option<WitnessOp>,
    /// True if the refuted operation returned a value that was never written, or never put into the
    /// container.
    pub never_written: bool,
    /// The failed operation that would have written the value that the refuted operation returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_writer: Option<WitnessOp>,
    /// The values of the key after the longest partial orders, at most eight.
    pub states: Vec<Value>,
    /// The open operations at the end of the prefix.
    pub open: Vec<WitnessOp>,
    /// The faults that began in the prefix, if the history contains them.
    #[serde(skip)]
    pub faults: Vec<Fault>,
    /// The number of operations before `steps` in the longest partial order; 0 if no such order is
    /// known.
    pub skipped: usize,
    /// The value of the key before `steps`.
    pub before: Value,
    /// The last few steps of the longest partial order. This field and the two above are copies
    /// from the first entry of `orders`.
    pub steps: Vec<Step>,
    /// The longest partial orders, starting with the one in `steps`. Each leaves a different value.
    pub orders: Vec<Order>,
}

/// A fault that was injected during the history, for drawings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The kind and the target: `partition isolate-leader n1`.
    pub label: String,
    /// The index of the event that began the fault.
    pub first: u64,
    /// The index of the event that ended the fault, if there is one.
    pub last: Option<u64>,
    /// True if the fault is a single event without a known end.
    pub is_moment: bool,
}

/// The range of events that contains the evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Window {
    /// The index of the window's first event.
    pub first: u64,
    /// The index of the window's last event.
    pub last: u64,
    /// True if no window that begins later would be enough, and each needed operation is necessary.
    pub smallest: bool,
    /// True if there is no order from any value of the key, and not only from its initial value.
    pub from_any_state: bool,
}

/// A longest partial linearization: an order that explains as much of the history as any order can.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Order {
    /// The number of the order's operations before `steps`.
    pub skipped: usize,
    /// The value of the key before `steps`.
    pub before: Value,
    /// The last few steps of the order.
    pub steps: Vec<Step>,
    /// The value of the key at the end.
    pub state: Value,
    /// The value that the refuted operation needs, if there is only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub needs: Option<Value>,
    /// The operations that do not fit into the order.
    pub missing: Vec<WitnessOp>,
    /// The open operations that could come next, at most eight.
    pub next: Vec<WitnessOp>,
}

/// A prefix of a history that is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Prefix {
    /// The index of the prefix's last event.
    pub last: u64,
    /// The number of operations on the key that complete in the prefix.
    pub completed: usize,
    /// True if every shorter prefix is known to be linearizable.
    pub shortest: bool,
}

/// An operation in an order, with the value of the key after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// The operation.
    pub operation: WitnessOp,
    /// The value of the key after the operation.
    pub state: Value,
}

/// An operation, as far as the prefix shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct WitnessOp {
    /// The process that invoked the operation.
    pub process: u64,
    /// The name of the operation.
    pub f: String,
    /// The argument.
    pub value: Value,
    /// The outcome, as of the end of the prefix.
    #[serde(rename = "type")]
    pub ending: WitnessStatus,
    /// The response, if it says more than that the operation succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen: Option<WitnessAnswer>,
    /// The index of the operation's invocation event.
    pub invoked: u64,
    /// The index of the operation's completion event, if that is in the prefix.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completed: Option<u64>,
    /// The node that received the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl WitnessOp {
    /// Keeps only these elements of a listed result, or all if `elements` is empty.
    pub(crate) fn keep_elements(mut self, elements: &FxHashSet<&Value>) -> Self {
        if let Some(WitnessAnswer(Value::List(listed))) = &mut self.seen
            && self.f == "read"
            && !elements.is_empty()
        {
            listed.retain(|element| elements.contains(element));
        }
        self
    }
}

/// The value that an operation returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct WitnessAnswer(pub Value);

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum WitnessStatus {
    /// The operation took effect.
    Ok,
    /// The operation had no effect.
    Fail,
    /// The outcome is unknown.
    Info,
    /// The operation has not completed within the prefix.
    Open,
}

impl Witness {
    /// Returns the sentence of [`Witness::explanation`], with client names instead of process
    /// numbers.
    pub fn explanation_with_names(&self, names: ClientNames<'_>) -> String {
        // A model that the user supplied at run time has written its own sentence, which names no
        // client.
        if self.spec.model().is_some() && !self.explanation.is_empty() {
            return self.explanation.clone();
        }
        let Some(refuted) = &self.refuted else {
            return format!("no order explains the operations on {}", self.object_name());
        };
        // The claim describes the refuted operation and its response.
        let claim = self.claim(refuted, names);
        let is_container = self.spec.is_container();
        match &self.failed_writer {
            Some(WitnessOp { process, f, .. }) => {
                let writer = names.label(*process);
                format!("{claim}, but the only {f} of that value, by {writer}, failed")
            }
            None if self.never_written && is_container => {
                format!("{claim}, which had not been added")
            }
            None if self.never_written => format!("{claim}, which had not been written"),
            None => format!(
                "no order explains that {claim}{}",
                self.describe_ends(names)
            ),
        }
    }

    /// Draws the operations that have no order by themselves, if they are few.
    fn write_evidence(&self, f: &mut fmt::Formatter<'_>, names: ClientNames<'_>) -> fmt::Result {
        const DRAWN_MAX: usize = 12;
        if self.needed.is_empty()
            && let Some(why) = &self.not_rechecked
        {
            writeln!(f, "The few operations that prove it are not shown: {why}.")?;
        }
        if self.needed.is_empty() || self.needed.len() > DRAWN_MAX {
            return Ok(());
        }

        // With a user's model, labels are long, and nearly all other operations on the key are
        // optional. So allow fewer operations before the optional ones are left out of the drawing.
        let room = self.spec.model().map_or(DRAWN_MAX, |_| DRAWN_MAX / 3);
        let draws_optional = self.needed.len() + self.optional.len() <= room;

        match self.needed.len() {
            1 => write!(f, "This operation alone proves it")?,
            needed => write!(f, "These {needed} operations alone prove it")?,
        }
        if !self.elements.is_empty() {
            let elements: Vec<String> = self.elements.iter().map(brief).collect();
            write!(f, ", by what they say about {}", elements.join(" and "))?;
        }
        if self.window.from_any_state {
            write!(f, ", whatever happened before")?;
        }
        match self.optional.len() {
            0 if self.window.from_any_state => write!(f, "; no pending operation explains them")?,
            0 => {}
            others if !draws_optional => write!(f, ", with or without {others} others")?,
            _ => write!(f, ", with or without those marked ?")?,
        }

        writeln!(f, ":\n")?;
        f.write_str(&draw_evidence(self, draws_optional, names))?;
        writeln!(f)
    }

    /// Draws the evidence and the longest partial order, with a lane for each process. Unlike
    /// `Display`, this omits the explanation.
    pub fn drawn(&self) -> impl fmt::Display {
        self.drawn_with_names(ClientNames::NONE)
    }

    /// Like [`Witness::drawn`], with client names instead of process numbers.
    pub fn drawn_with_names(&self, names: ClientNames<'_>) -> impl fmt::Display {
        fmt::from_fn(move |f| {
            let (last, completed) = (self.prefix.last, self.prefix.completed);
            match (self.prefix.shortest, names.line(last)) {
                (true, Some(line)) => {
                    let line = line.strip_prefix("line ").unwrap_or(&line);
                    write!(f, "Line {line} is the first that no order can explain")
                }
                (true, None) => write!(f, "Event {last} is the first that no order can explain"),
                (false, Some(line)) => {
                    write!(f, "No order can explain the events up to {line}")
                }
                (false, None) => write!(f, "No order can explain the events up to {last}"),
            }?;
            let (object, plural) = (self.object_name(), if completed == 1 { "" } else { "s" });
            let operations = format!("{completed} operation{plural} on {object}");
            writeln!(f, "; {operations} had completed by then.")?;
            self.write_evidence(f, names)?;
            f.write_str(&draw_order(self, names))
        })
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.\n{}", self.explanation, self.drawn())
    }
}

#[doc(hidden)] // former names
pub use self::{WitnessAnswer as Seen, WitnessOp as Shown, WitnessStatus as Ending};
