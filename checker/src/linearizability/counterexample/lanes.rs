//! Draws a counterexample as text: a lane for each process, with time from left to right.
//!
//! ```text
//!   process 1   [write 1 #1]
//!   process 2                  [write 2 #2--]
//!   process 3               [read 1 !---------]
//! ```
//!
//! A bar is an operation from its invocation to its completion. Columns follow the order of the
//! events, and are not to scale. A counterexample (`Witness`) has two pictures.
//!
//! `draw_order` draws the one above. It covers the history up to the first event that no order
//! explains. The *longest partial order* is the linearization that gets furthest before it is
//! stuck, and only its last few operations are drawn. `#1` and `#2` are positions in it, and `!`
//! marks the operation that cannot follow. If an operation has not ended by then, its bar has no
//! right end.
//!
//! `draw_evidence` draws a few operations that have no order even without the rest of the history.
//! A `?` marks those that may or may not have taken effect.
//!
//! In both pictures, the faults at that time are below the lanes:
//!
//! ```text
//!   fault            =========  kill n1
//! ```

use std::fmt::Write;

use super::witness::{Fault, Witness, WitnessOp, WitnessStatus};
use crate::ClientNames;
use crate::sort::sort_by_u64;

/// The width of an operation's text in the list of `describe_steps`.
const CALL_WIDTH: usize = 32;
/// The maximum of that width if the user supplied the model, whose operations may have long labels.
/// The limit leaves room for the state on the same line.
const MODEL_CALL_WIDTH_MAX: usize = 64;

/// Draws the end of the longest partial order, and lists its steps below the picture.
pub(crate) fn draw_order(witness: &Witness, names: ClientNames<'_>) -> String {
    let picture = draw_lanes(&order_bars(witness), &witness.faults, names);
    if witness.orders.is_empty() {
        return picture
            + "\nThe longest partial order is not known: the search for it took too long.\n";
    }
    // `skipped` counts the operations at the start of the order, which are not shown.
    let first = witness.skipped + 1;
    format!(
        "The longest partial order (#{first}: position {first} in it, !: fits nowhere):\n\n{picture}{}",
        describe_steps(witness, names)
    )
}

/// Draws the `needed` operations, which certainly took effect and have no order. `with_optional`
/// adds those that may have taken effect too, but would not help.
pub(crate) fn draw_evidence(
    witness: &Witness,
    with_optional: bool,
    names: ClientNames<'_>,
) -> String {
    let bar = |operation, mark| LaneBar {
        operation,
        label: format!("{}{mark}", witness.label(operation)),
    };
    let needed = witness.needed.iter().map(|it| bar(it, ""));
    let optional = witness.optional.iter().filter(|_| with_optional);
    let optional = optional.map(|it| bar(it, " ?"));
    let bars: Vec<LaneBar<'_>> = needed.chain(optional).collect();
    draw_lanes(&bars, &witness.faults, names)
}

/// Draws one line for each process that has a bar, and then one for each fault.
fn draw_lanes(bars: &[LaneBar<'_>], faults: &[Fault], names: ClientNames<'_>) -> String {
    let columns = layout_columns(bars);
    let mut by_invocation: Vec<&LaneBar<'_>> = bars.iter().collect();
    sort_by_u64(&mut by_invocation, |bar| bar.operation.invoked);
    // List the lanes in the order in which they begin.
    let mut processes: Vec<u64> = Vec::new();
    for bar in &by_invocation {
        if !processes.contains(&bar.operation.process) {
            processes.push(bar.operation.process);
        }
    }

    // All lanes begin in the column after the longest name of a process.
    let process_names: Vec<String> = processes
        .iter()
        .map(|process| names.label(*process))
        .collect();
    let name_widths = process_names.iter().map(|name| name.chars().count());
    let name_width = name_widths.max().unwrap_or(0);

    // Bars and faults without an end extend a little past the last event.
    let right_edge = columns.last().map_or(0, |(_, column)| column + 4);
    let mut text = String::new();
    for (process, name) in processes.into_iter().zip(process_names) {
        let mut lane = String::new();
        for bar in by_invocation
            .iter()
            .filter(|bar| bar.operation.process == process)
        {
            bar.draw(&columns, right_edge, &mut lane);
        }
        let _ = writeln!(text, "  {name:<name_width$}  {lane}");
    }
    for (from, until, label) in fault_bands(faults, &columns, right_edge) {
        let band = "=".repeat(until - from);
        let name = "fault";
        let _ = writeln!(text, "  {name:<name_width$}  {:from$}{band}  {label}", "");
    }
    text
}

/// Returns the first and last columns, and the label, of the last few faults that overlap the
/// picture.
fn fault_bands<'a>(
    faults: &'a [Fault],
    columns: &EventColumns,
    right_edge: usize,
) -> Vec<(usize, usize, &'a str)> {
    const FAULTS_MAX: usize = 8;
    // Only the events of bars have columns, so an event of a fault takes that of the next such
    // event.
    let next_column = |event: u64| {
        let at = columns.partition_point(|(other, _)| *other < event);
        columns.get(at).map(|&(_, column)| column)
    };
    let first_drawn_event = columns.first().map_or(0, |&(event, _)| event);
    let band = |fault: &'a Fault| {
        // A fault that is a single event ends where it begins. One that was never healed has no
        // end.
        let end_event = fault.is_moment.then_some(fault.first).or(fault.last);
        // Skip faults that end before the picture, or begin after it.
        if end_event.is_some_and(|event| event < first_drawn_event) {
            return None;
        }
        let from = next_column(fault.first)?;
        let until = end_event.and_then(next_column).unwrap_or(right_edge);
        Some((from, until.max(from + 1), fault.label.as_str()))
    };
    let mut bands: Vec<_> = faults.iter().filter_map(band).collect();
    bands.split_off(bands.len().saturating_sub(FAULTS_MAX))
}

/// Lists the end of the longest partial order in words: each operation with the state after it.
fn describe_steps(witness: &Witness, names: ClientNames<'_>) -> String {
    let operation_text =
        |shown: &WitnessOp| format!("{} {}", names.label(shown.process), witness.label(shown));
    let mut width = CALL_WIDTH;
    if witness.spec.model().is_some() {
        let listed = witness.steps.iter().map(|step| &step.operation);
        let widths = listed
            .chain(&witness.refuted)
            .map(|it| operation_text(it).chars().count());
        width = widths.fold(width, usize::max).min(MODEL_CALL_WIDTH_MAX);
    }

    let mut text = "\n".to_owned();
    let mut line = |mark: &str, what: &str, then: &str| {
        let _ = writeln!(text, "  {mark:>6}  {what:<width$} {then}");
    };
    let before = match witness.skipped {
        0 => "initially".to_owned(),
        count => format!("after {count} earlier operations"),
    };
    line("", &before, &witness.describe_state(&witness.before, names));
    for (place, step) in (witness.skipped + 1..).zip(&witness.steps) {
        let state = witness.describe_state(&step.state, names);
        line(
            &format!("#{place}"),
            &operation_text(&step.operation),
            &state,
        );
    }
    if let Some(refuted) = &witness.refuted {
        line("!", &operation_text(refuted), "does not fit");
    }
    text
}

/// An operation to draw, with the text inside its bar.
struct LaneBar<'a> {
    operation: &'a WitnessOp,
    label: String,
}

/// Returns the bars of `draw_order`: the operation that cannot follow the order (`refuted`), the
/// last steps of the order, and the operations that are still running (`open`).
fn order_bars(witness: &Witness) -> Vec<LaneBar<'_>> {
    let mut bars: Vec<LaneBar<'_>> = Vec::new();
    let numbered = (witness.skipped + 1..).zip(&witness.steps);
    let placed = numbered.map(|(place, step)| (&step.operation, format!(" #{place}")));
    let refuted = witness.refuted.iter().map(|shown| (shown, " !".to_owned()));
    let open = witness.open.iter().map(|shown| (shown, String::new()));
    // The failed operation that would have written the value that the refuted operation returned.
    let failed = witness.failed_writer.iter();
    let failed = failed.map(|shown| (shown, " failed".to_owned()));
    // An operation may be in several lists. The first list decides its mark.
    for (operation, mark) in refuted.chain(failed).chain(placed).chain(open) {
        let is_same = |bar: &LaneBar<'_>| bar.operation.invoked == operation.invoked;
        if !bars.iter().any(is_same) {
            let label = format!("{}{mark}", witness.short_label(operation));
            bars.push(LaneBar { operation, label });
        }
    }
    bars
}

/// Pairs of an event's index in the history and its column in the picture, sorted by event.
type EventColumns = Vec<(u64, usize)>;

fn column_of(columns: &EventColumns, event: u64) -> usize {
    let at = columns.partition_point(|(other, _)| *other < event);
    columns[at].1
}

/// Assigns a column to each event, leaving enough room for the labels.
fn layout_columns(bars: &[LaneBar<'_>]) -> EventColumns {
    // A completion is listed with the bar that it ends, and an invocation with `None`.
    let mut events: Vec<(u64, Option<&LaneBar<'_>>)> = Vec::new();
    for bar in bars {
        events.push((bar.operation.invoked, None));
        events.extend(bar.completed().map(|completed| (completed, Some(bar))));
    }
    sort_by_u64(&mut events, |&(event, _)| event);
    events.dedup_by_key(|(event, _)| *event);
    let mut columns = EventColumns::new();
    let mut first_free = 0;
    for (event, ended_bar) in events {
        // A completion must lie far enough to the right for its bar's label to fit.
        let after_label = ended_bar.map_or(0, |bar| {
            column_of(&columns, bar.operation.invoked) + bar.label.chars().count() + 1
        });
        let column = first_free.max(after_label);
        columns.push((event, column));
        first_free = column + 1;
    }
    columns
}

impl LaneBar<'_> {
    /// Returns the event at which the bar ends. An operation with unknown outcome may take effect
    /// later, so its bar has no end.
    fn completed(&self) -> Option<u64> {
        let ending = self.operation.ending;
        let known = matches!(ending, WitnessStatus::Ok | WitnessStatus::Fail);
        self.operation.completed.filter(|_| known)
    }

    /// Appends the bar to a lane, which has the earlier bars of its process.
    fn draw(&self, columns: &EventColumns, right_edge: usize, lane: &mut String) {
        let begin = column_of(columns, self.operation.invoked);
        let drawn = lane.chars().count();
        lane.extend(std::iter::repeat_n(' ', begin.saturating_sub(drawn)));
        let _ = write!(lane, "[{}", self.label);
        let (until, close) = match self.completed() {
            Some(completed) => (column_of(columns, completed), "]"),
            None => (right_edge, "..."),
        };
        let drawn = lane.chars().count();
        lane.extend(std::iter::repeat_n('-', until.saturating_sub(drawn)));
        lane.push_str(close);
    }
}
