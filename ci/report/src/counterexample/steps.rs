//! The operations and faults of a history's counterexample, and their table in the terminal.
//!
//! ```text
//!   line 1  0.10–0.20  client a at n1  write 1
//!   line 2  0.30–0.40  client a at n1  write 2
//!   line 3  0.50–0.60  client b at n2  read -> 1 (wrong)
//! ```
//!
//! Some steps prove the violation, and the others only give *context*. Without `--verbose`, a long
//! context is *folded*: one line stands for most of its steps.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tribunal_histories::Origin;
use tribunal_terminal::output::{Detail, plain, wrap_beside};
use tribunal_terminal::units::plural;

/// The smallest timestamp that counts as a real time. With smaller ones, the history only numbers
/// its events.
const TIME_MIN_NS: u64 = 1_000_000;

/// The most steps of context that are shown. With this many, an example still fits on one screen.
const CONTEXT_SHOWN: usize = 5;

/// The least width for a step's text, enough for `cas [1001,1002]`. With less room, the times of a
/// step get their own line.
const TEXT_WIDTH_MIN: usize = 16;

/// An operation or a fault.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Step {
    /// The indexes of the events of an operation.
    pub invoked: Option<u64>,
    pub completed: Option<u64>,
    pub from_ns: u64,
    pub until_ns: Option<u64>,
    /// The label of the operation's client, such as `process 4`. `None` for a fault.
    pub client: Option<String>,
    pub node: Option<String>,
    /// The role of that node, such as `leader`.
    pub role: Option<String>,
    pub text: String,
    /// The place of the step in the history's file.
    #[serde(flatten)]
    pub origin: Option<Origin>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub landmark: Option<Landmark>,
    /// True if the step only gives context, and is no part of the proof.
    #[serde(
        rename = "context",
        default,
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub is_context: bool,
    #[serde(
        rename = "outcome_unknown",
        default,
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub is_unknown: bool,
}

/// A mark on a step that the user should notice, such as `(wrong)`. Such a step is never folded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Landmark {
    #[serde(rename = "last right read")]
    LastRightRead,
    #[serde(rename = "first wrong read")]
    FirstWrongRead,
    /// The operation that no order explains, on an object other than a register.
    #[serde(rename = "does not fit")]
    Unexplained,
}

/// Returns the lines of the table, for a terminal of this width.
pub fn list_steps(steps: &[Step], detail: Detail, width: usize) -> Vec<String> {
    let folded = match detail {
        Detail::Summary => choose_folded(steps),
        Detail::Full => BTreeSet::new(),
    };
    let shown = (0..steps.len()).filter(|at| !folded.contains(at));
    let layout = Layout::of(&Vec::from_iter(shown.map(|at| &steps[at])));

    // One line replaces all folded steps, in the place of the first.
    let mut lines = Vec::new();
    for (at, step) in steps.iter().enumerate() {
        if !folded.contains(&at) {
            lines.extend(layout.lines(step, width));
        } else if folded.first() == Some(&at) {
            let unknown = folded.iter().filter(|at| steps[**at].is_unknown).count();
            lines.extend(wrap_beside(
                "  … ",
                &describe_fold(folded.len(), unknown),
                width,
            ));
        }
    }
    lines
}

/// Returns the positions of the context steps to hide. Steps with known outcomes are hidden first,
/// from the earliest on, because those with unknown outcomes explain the most.
fn choose_folded(steps: &[Step]) -> BTreeSet<usize> {
    let is_foldable = |at: &usize| steps[*at].is_context && steps[*at].landmark.is_none();
    let mut context = Vec::from_iter((0..steps.len()).filter(is_foldable));
    if context.len() <= CONTEXT_SHOWN {
        return BTreeSet::new();
    }

    context.sort_by_key(|at| steps[*at].is_unknown);
    // Keep one step fewer, since the line about the folded steps takes its place.
    context.truncate(context.len() + 1 - CONTEXT_SHOWN);
    BTreeSet::from_iter(context)
}

fn describe_fold(count: usize, unknown: usize) -> String {
    let mut text = format!("{} from here on", plural(count as u64, "more operation"));
    if unknown > 0 {
        text += &format!(", {unknown} with an unknown outcome");
    }
    text + "; --verbose has all"
}

/// The columns that all steps of a table share.
struct Layout {
    /// True if times are shown in seconds, as they are everywhere for a run.
    has_seconds: bool,
    /// The widths of the columns of [`Layout::cells`].
    widths: [usize; 4],
}

impl Layout {
    fn of(steps: &[&Step]) -> Layout {
        // If the original file spells out its times, show those instead of seconds.
        let are_spelled = steps
            .iter()
            .flat_map(|it| &it.origin)
            .any(|it| it.times().is_some());
        let mut layout = Layout {
            has_seconds: !are_spelled && steps.iter().any(|it| it.from_ns >= TIME_MIN_NS),
            widths: [0; 4],
        };
        for step in steps {
            for (column, cell) in layout.cells(step).iter().enumerate() {
                layout.widths[column] = layout.widths[column].max(cell.chars().count());
            }
        }
        layout
    }

    /// Returns the cells before a step's text: its lines and indices in the original file, its
    /// times, and its client.
    fn cells(&self, step: &Step) -> [String; 4] {
        let origin = step.origin.as_ref();
        let when = match origin {
            _ if self.has_seconds => step.seconds(),
            Some(origin) => plain(&origin.times().unwrap_or_default()).to_string(),
            None => step.events(),
        };
        [
            origin.map(Origin::lines).unwrap_or_default(),
            origin.and_then(Origin::indices).unwrap_or_default(),
            when,
            step.who(),
        ]
    }

    /// Formats a step. If its cells leave too little room for its text, its indices and times move
    /// to a line of their own.
    fn lines(&self, step: &Step, width: usize) -> Vec<String> {
        const WHEN: usize = 2;

        let mut cells = self.cells(step);
        // Seconds are aligned to the right, and all other cells to the left.
        if self.has_seconds {
            cells[WHEN] = format!("{:>1$}", cells[WHEN], self.widths[WHEN]);
        }
        for (cell, column_width) in cells.iter_mut().zip(self.widths) {
            if column_width > 0 {
                *cell = format!("{cell:column_width$}  ");
            }
        }
        let needed = format!("  {}", cells.concat()).chars().count() + TEXT_WIDTH_MIN;

        let [place, index, when, mut who] = cells;
        if step.client.is_none() {
            who = "fault: ".to_owned();
        }
        let text = step.text_with_landmark();
        if needed <= width {
            return wrap_beside(&format!("  {place}{index}{when}{who}"), &text, width);
        }

        let mut lines = wrap_beside(&format!("  {place}{who}"), &text, width);
        if !index.trim().is_empty() || !when.trim().is_empty() {
            lines.push(format!("      {index}{when}").trim_end().to_owned());
        }
        lines
    }
}

impl Step {
    fn seconds(&self) -> String {
        let seconds = |ns: u64| format!("{:.4}", ns as f64 / 1e9);
        let until = self.until_ns.map_or_else(|| "…".to_owned(), seconds);
        format!("{}–{until} s", seconds(self.from_ns))
    }

    fn events(&self) -> String {
        match (self.invoked, self.completed) {
            (Some(invoked), Some(completed)) => format!("events {invoked}–{completed}"),
            (Some(invoked), None) => format!("events {invoked}–…"),
            (None, _) => String::new(),
        }
    }

    /// Describes the client of the step: `process 3 at n1 (leader)`.
    fn who(&self) -> String {
        let mut who = self.client.clone().unwrap_or_default();
        who.extend(
            self.node
                .as_ref()
                .map(|node| format!(" at {}", plain(node))),
        );
        who.extend(self.role.as_ref().map(|role| format!(" ({role})")));
        who
    }

    fn text_with_landmark(&self) -> String {
        match self.landmark {
            Some(Landmark::LastRightRead) => format!("{} (right)", self.text),
            Some(Landmark::FirstWrongRead) => format!("{} (wrong)", self.text),
            Some(Landmark::Unexplained) => format!("{} (does not fit)", self.text),
            None => self.text.clone(),
        }
    }
}
