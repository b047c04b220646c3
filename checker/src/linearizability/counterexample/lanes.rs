//! Draws a counterexample as text: a lane for each process, with time from left to right.
//!
//! ```text
//!   process 1   [write 1 #1]
//!   process 2                  [write 2 #2--]
//!   process 3               [read 1 !---------]
//! ```
//!
//! A bar is an operation from its invocation to its completion. The picture covers the history up
//! to the first event that no order explains. If an operation has not ended by then, its bar has no
//! right end. The numbers are the positions in the longest partial order, and `!` marks the
//! operation that has none. Only operations at the end of that order are drawn.
//!
//! A second picture shows the evidence: a few operations that have no order even without the rest
//! of the history. It has a `?` for those that may or may not have taken effect. Below the lanes
//! are the faults at that time:
//!
//! ```text
//!   fault            =========  kill n1
//! ```

use std::fmt::Write;

use super::witness::{Fault, Witness, WitnessOp, WitnessStatus};
use crate::ClientNames;
use crate::sort::sort_by_u64;

/// The width of the column of operations.
const CALL_WIDTH: usize = 32;
/// The maximum width of that column for a model, whose labels are long. It leaves room for the
/// states.
const MODEL_CALL_WIDTH_MAX: usize = 64;

/// Draws the end of the longest partial order.
pub(crate) fn draw_order(witness: &Witness, names: ClientNames<'_>) -> String {
    let drawn = draw_lanes(&order_bars(witness), &witness.faults, names);
    if witness.orders.is_empty() {
        return drawn
            + "\nThe longest partial order is not known: the search for it took too long.\n";
    }
    let first = witness.skipped + 1;
    format!(
        "The longest partial order (#{first}: position {first} in it, !: fits nowhere):\n\n{drawn}{}",
        describe_steps(witness, names)
    )
}

/// Draws the operations that have no order by themselves, and the optional ones if `with_optional`
/// is true.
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

fn draw_lanes(bars: &[LaneBar<'_>], faults: &[Fault], names: ClientNames<'_>) -> String {
    let columns = layout_columns(bars);
    let mut all: Vec<&LaneBar<'_>> = bars.iter().collect();
    sort_by_u64(&mut all, |bar| bar.operation.invoked);
    // List the lanes in the order in which they begin.
    let mut processes: Vec<u64> = Vec::new();
    for bar in &all {
        if !processes.contains(&bar.operation.process) {
            processes.push(bar.operation.process);
        }
    }

    // All lanes begin in the column after the longest label.
    let labels: Vec<String> = processes
        .iter()
        .map(|process| names.label(*process))
        .collect();
    let widths = labels.iter().map(|label| label.chars().count());
    let width = widths.max().unwrap_or(0);

    // Open bars extend a little past the last event.
    let end = columns.last().map_or(0, |(_, last)| last + 4);
    let mut text = String::new();
    for (process, label) in processes.into_iter().zip(labels) {
        let mut lane = String::new();
        for bar in all.iter().filter(|bar| bar.operation.process == process) {
            bar.draw(&columns, end, &mut lane);
        }
        let _ = writeln!(text, "  {label:<width$}  {lane}");
    }
    for (from, until, label) in fault_bands(faults, &columns, end) {
        let band = "=".repeat(until - from);
        let name = "fault";
        let _ = writeln!(text, "  {name:<width$}  {:from$}{band}  {label}", "");
    }
    text
}

/// Returns the first and last columns, and the label, of the last few faults that overlap the
/// picture.
fn fault_bands<'a>(
    faults: &'a [Fault],
    columns: &EventColumns,
    end: usize,
) -> Vec<(usize, usize, &'a str)> {
    const FAULTS_MAX: usize = 8;
    let column = |event: u64| {
        let at = columns.partition_point(|(other, _)| *other < event);
        columns.get(at).map(|&(_, column)| column)
    };
    let begins = columns.first().map_or(0, |&(event, _)| event);
    let band = |fault: &'a Fault| {
        // A fault that is a single event ends where it begins. Skip faults that ended before the
        // picture.
        let last = fault.is_moment.then_some(fault.first).or(fault.last);
        if last.is_some_and(|last| last < begins) {
            return None;
        }
        let from = column(fault.first)?;
        let until = last.and_then(column).unwrap_or(end);
        Some((from, until.max(from + 1), fault.label.as_str()))
    };
    let mut bands: Vec<_> = faults.iter().filter_map(band).collect();
    bands.split_off(bands.len().saturating_sub(FAULTS_MAX))
}

/// Lists the end of the longest partial order in words, step by step.
fn describe_steps(witness: &Witness, names: ClientNames<'_>) -> String {
    let did =
        |shown: &WitnessOp| format!("{} {}", names.label(shown.process), witness.label(shown));
    let mut width = CALL_WIDTH;
    if witness.spec.model().is_some() {
        let listed = witness.steps.iter().map(|step| &step.operation);
        let widths = listed
            .chain(&witness.refuted)
            .map(|it| did(it).chars().count());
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
        line(&format!("#{place}"), &did(&step.operation), &state);
    }
    if let Some(refuted) = &witness.refuted {
        line("!", &did(refuted), "does not fit");
    }
    text
}

struct LaneBar<'a> {
    operation: &'a WitnessOp,
    label: String,
}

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

/// The column of each event, sorted by event.
type EventColumns = Vec<(u64, usize)>;

fn column_of(columns: &EventColumns, event: u64) -> usize {
    let at = columns.partition_point(|(other, _)| *other < event);
    columns[at].1
}

/// Assigns a column to each event, leaving enough room for the labels.
fn layout_columns(bars: &[LaneBar<'_>]) -> EventColumns {
    let mut events: Vec<(u64, Option<&LaneBar<'_>>)> = Vec::new();
    for bar in bars {
        events.push((bar.operation.invoked, None));
        events.extend(bar.completed().map(|completed| (completed, Some(bar))));
    }
    sort_by_u64(&mut events, |&(event, _)| event);
    events.dedup_by_key(|(event, _)| *event);
    let mut columns = EventColumns::new();
    let mut next = 0;
    for (event, completes) in events {
        // A completion must lie far enough to the right for its bar's label to fit.
        let fits = completes.map_or(0, |bar| {
            column_of(&columns, bar.operation.invoked) + bar.label.chars().count() + 1
        });
        let column = next.max(fits);
        columns.push((event, column));
        next = column + 1;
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

    fn draw(&self, columns: &EventColumns, end: usize, lane: &mut String) {
        let begin = column_of(columns, self.operation.invoked);
        let drawn = lane.chars().count();
        lane.extend(std::iter::repeat_n(' ', begin.saturating_sub(drawn)));
        let _ = write!(lane, "[{}", self.label);
        let (until, close) = match self.completed() {
            Some(completed) => (column_of(columns, completed), "]"),
            None => (end, "..."),
        };
        let drawn = lane.chars().count();
        lane.extend(std::iter::repeat_n('-', until.saturating_sub(drawn)));
        lane.push_str(close);
    }
}
