//! Draws a finished run as a chart for the terminal, with time from left to right:
//!
//! ```text
//! ok/s       ███▇▃  ▅▇▇█▆▁ ▄▇███  up to 1077
//! p95        ▂▂▂▃█  ▆▃▂▂▃█ ▅▂▂▂▂  up to 212.0 ms
//! db leader  db-1---db-2--------
//! db             ===    ===       kill pause
//!            0 s          20.0 s
//! ```
//!
//! Each row below the first two consists of `Bar`s. A bar may begin with a *word* (`db-1`), goes on
//! with its *filler* (`-` or `=`), and may add a *label* (`kill`) to the end of its row.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use tribunal_report::circumstances::{cut, cut_name};
use tribunal_report::fault_words::ends_of;
use tribunal_terminal::output::joined;
use tribunal_terminal::sparkline::sparkline;

use super::data::{PlotData, PlotFault, PlotMaintenance, TimeBucket};

/// The width reserved for the highest value next to a chart.
const LABEL_WIDTH: usize = 20;

/// The maximum length of a row's labels: `LABEL_WIDTH` without the gaps on both sides of the chart.
const LABELS_LENGTH_MAX: usize = LABEL_WIDTH - 4;

/// The number of fault rows that fit on one screen. A default run has as many kinds of fault.
const FAULT_ROWS_MAX: usize = 3;

/// The number of fault rows for a system of several services. A row for each service is worth a
/// taller chart.
const SERVICE_ROWS_MAX: usize = 5;

/// The minimum number of columns for each bar of a row. With fewer, the bars cannot be told apart.
const BAR_WIDTH_MIN: usize = 3;

/// The maximum width of a row's name. A longer name is cut, so that the row has room.
const NAME_WIDTH_MAX: usize = 24;

/// The way in which faults are grouped into rows.
#[derive(Clone, Copy)]
enum FaultRows {
    ByKind,
    /// A row for each node, and for each *edge*: the connections from one service to another.
    ByTarget,
    /// A row for each service, which also shows the faults on the service's calls.
    ByService,
    One,
}

/// A span of time in a row, such as a fault or a leadership.
struct Bar<'a> {
    row: String,
    /// The word with which the bar begins, if it fits.
    word: &'a str,
    /// The label that is listed at the end of the row.
    label: String,
    filler: char,
    from_ms: f64,
    until_ms: Option<f64>,
}

impl Bar<'_> {
    fn of_fault(fault: &PlotFault, row: &str, label: &str) -> Self {
        Bar {
            row: row.to_owned(),
            word: "",
            label: label.to_owned(),
            filler: '=',
            from_ms: fault.from_ms,
            until_ms: fault.until_ms,
        }
    }
}

/// Draws a row for each kind of fault. For a system of services, draws one for each node and edge.
pub fn chart(data: &PlotData, max_width: usize) -> String {
    let rows = if data.services.is_empty() {
        FaultRows::ByKind
    } else {
        FaultRows::ByTarget
    };
    draw(
        data,
        max_width,
        rows,
        command_bars("maintenance", &data.maintenance),
    )
}

/// Like `chart`, but lower: has a row for each kind of fault or each service, or a single row if
/// those would be too many.
pub fn short_chart(data: &PlotData, max_width: usize) -> String {
    let (rows, rows_max) = if data.services.is_empty() {
        (FaultRows::ByKind, FAULT_ROWS_MAX)
    } else {
        (FaultRows::ByService, SERVICE_ROWS_MAX)
    };

    let names = BTreeSet::from_iter(fault_bars(data, rows).into_iter().map(|bar| bar.row));
    if names.len() > rows_max {
        return draw(data, max_width, FaultRows::One, Vec::new());
    }
    draw(data, max_width, rows, Vec::new())
}

fn draw<'a>(
    data: &'a PlotData,
    max_width: usize,
    fault_rows: FaultRows,
    last_bars: Vec<Bar<'a>>,
) -> String {
    let mut bars = leader_bars(data);
    bars.extend(fault_bars(data, fault_rows));
    // These are the commands that steps of scenarios ran.
    bars.extend(command_bars("commands", &data.commands));
    bars.extend(last_bars);
    let lengths = bars.iter().map(|bar| bar.row.chars().count());
    let name_width = lengths.fold("ok/s".len(), usize::max).min(NAME_WIDTH_MAX);
    // The number of columns for the time between the names and the labels.
    let width = max_width
        .saturating_sub(name_width + LABEL_WIDTH)
        .clamp(10, 72);

    remove_crowded_rows(&mut bars, width);

    // `data.parts` divides the run into equal intervals. Merge them into one for each column.
    let columns = merge_buckets(&data.parts, width);
    let mut rows = vec![
        ("ok/s", rate_row(data, &columns)),
        ("p95", latency_row(&columns)),
    ];
    rows.extend(bar_rows(&bars, data.length_ms, width));
    let end = format!("{:.1} s", data.length_ms / 1_000.0);
    rows.push(("", format!("0 s{end:>width$}", width = width - 3)));

    let row = |(name, line): (&str, String)| {
        format!("{:name_width$}  {line}", cut_name(name, name_width))
    };
    rows.into_iter().map(row).collect::<Vec<_>>().join("\n")
}

/// Removes the rows with too many bars, which the HTML report still shows. A row with labels stays,
/// because the labels say which faults hit a service.
fn remove_crowded_rows(bars: &mut Vec<Bar<'_>>, width: usize) {
    let mut counts = BTreeMap::<String, usize>::new();
    for bar in bars.iter().filter(|bar| bar.label.is_empty()) {
        *counts.entry(bar.row.clone()).or_default() += 1;
    }
    bars.retain(|bar| {
        counts
            .get(&bar.row)
            .is_none_or(|count| count * BAR_WIDTH_MIN <= width)
    });
}

fn rate_row(data: &PlotData, columns: &[TimeBucket]) -> String {
    let served = capped_successes(data, columns);
    let seconds = (data.length_ms / 1_000.0).max(0.001);
    // `served` counts the operations in each column. Convert the highest count to a rate per
    // second.
    let most = served.iter().copied().fold(0.0, f64::max) * columns.len() as f64 / seconds;

    let mut pairs = columns.iter().zip(&served);
    let is_capped = pairs.any(|(column, shown)| f64::from(column.ok) > *shown);
    let scale = if is_capped { "█ ≥" } else { "up to" };
    format!("{}  {scale} {most:.0}", sparkline(&served))
}

fn latency_row(columns: &[TimeBucket]) -> String {
    // Use a logarithmic scale, because latencies differ by orders of magnitude.
    let slow = Vec::from_iter(columns.iter().map(|it| (it.p95 as f64 + 1.0).log10()));
    let slowest = columns.iter().map(|it| it.p95).max().unwrap_or(0) as f64 / 1_000.0;
    format!("{}  up to {slowest:.1} ms", sparkline(&slow))
}

fn service_of<'a>(data: &'a PlotData, node: &str) -> Option<&'a str> {
    let mut services = data.services.iter();
    let service = services.find(|it| it.nodes.iter().any(|other| other == node))?;
    Some(&service.name)
}

fn leader_bars(data: &PlotData) -> Vec<Bar<'_>> {
    let bars = data.leaders.iter().map(|it| Bar {
        row: joined(
            service_of(data, &it.node).into_iter().chain(["leader"]),
            " ",
        ),
        word: &it.node,
        label: String::new(),
        filler: '-',
        from_ms: it.from_ms as f64,
        until_ms: it.until_ms.map(|ms| ms as f64),
    });
    bars.collect()
}

fn command_bars<'a>(row: &str, commands: &[PlotMaintenance]) -> Vec<Bar<'a>> {
    let bars = commands.iter().map(|it| Bar {
        row: row.to_owned(),
        word: "",
        label: it.name.clone(),
        filler: '.',
        from_ms: it.span.from_ms as f64,
        until_ms: Some(it.span.until_ms as f64),
    });
    bars.collect()
}

fn fault_bars(data: &PlotData, rows: FaultRows) -> Vec<Bar<'_>> {
    let mut bars = Vec::new();
    for fault in data.faults.iter().filter(|fault| fault.effective) {
        let targets = fault.targets.iter();
        let mut new_bars =
            Vec::from_iter(targets.filter_map(|it| bar_of_target(data, fault, it, rows)));
        if new_bars.is_empty() {
            new_bars.push(match rows {
                FaultRows::One => Bar::of_fault(fault, "faults", ""),
                _ => Bar::of_fault(fault, &fault.kind, ""),
            });
        }
        bars.extend(new_bars);
    }

    // Nodes come in the order of the manifest, and edges after them.
    let position = |bar: &Bar<'_>| {
        let mut services = data.services.iter();
        let found = services.position(|it| it.name == bar.row || it.nodes.contains(&bar.row));
        (found.unwrap_or(usize::MAX), found.map(|_| bar.row.clone()))
    };
    bars.sort_by_cached_key(position);
    bars
}

/// Returns the bar of a fault on one target. `None` if the rows are not by target or by service, or
/// the target is neither a node nor an edge.
fn bar_of_target<'a>(
    data: &PlotData,
    fault: &PlotFault,
    target: &str,
    rows: FaultRows,
) -> Option<Bar<'a>> {
    let service = service_of(data, target);
    match (rows, ends_of(target)) {
        (FaultRows::ByKind | FaultRows::One, _) => None,
        (FaultRows::ByTarget, None) if service.is_none() => None,
        (FaultRows::ByTarget, _) => Some(Bar::of_fault(fault, target, &fault.kind)),
        (FaultRows::ByService, None) => Some(Bar::of_fault(fault, service?, &fault.kind)),
        (FaultRows::ByService, Some((caller, callee))) => {
            let [caller, callee] = [caller, callee].map(|it| service_of(data, it).unwrap_or(it));
            Some(Bar {
                filler: '>',
                ..Bar::of_fault(fault, caller, &format!("->{callee}"))
            })
        }
    }
}

/// Draws the bars in their rows. Later bars cover earlier bars.
fn bar_rows<'a>(bars: &'a [Bar<'_>], length_ms: f64, width: usize) -> Vec<(&'a str, String)> {
    let column = |ms: f64| ((ms / length_ms.max(0.001) * width as f64) as usize).min(width - 1);
    let mut rows: Vec<(&str, Vec<char>)> = Vec::new();
    for (index, bar) in bars.iter().enumerate() {
        let known = rows.iter().position(|(name, _)| *name == bar.row);
        let row = known.unwrap_or_else(|| {
            rows.push((&bar.row, vec![' '; width]));
            rows.len() - 1
        });

        let from = column(bar.from_ms);
        let until = bar.until_ms.map_or(width - 1, column).max(from);

        // Draw the word only if it fits whole. Half of a name would read as another name.
        let next = bars.get(index + 1).filter(|next| next.row == bar.row);
        let room = next
            .map_or(width, |next| column(next.from_ms))
            .min(until + 1)
            .saturating_sub(from);
        let word = if bar.word.chars().count() < room {
            bar.word
        } else {
            ""
        };
        let letters = word.chars().chain(iter::repeat(bar.filler));
        for (cell, letter) in rows[row].1[from..=until].iter_mut().zip(letters) {
            *cell = letter;
        }
    }
    let as_text = |(name, cells): (&'a str, Vec<char>)| {
        (name, String::from_iter(cells) + &labels_of(bars, name))
    };
    rows.into_iter().map(as_text).collect()
}

/// The distinct labels of a row's bars, for the end of the row.
fn labels_of(bars: &[Bar<'_>], row: &str) -> String {
    let mut labels = Vec::new();
    for bar in bars.iter().filter(|bar| bar.row == row) {
        if !bar.label.is_empty() && !labels.contains(&&bar.label) {
            labels.push(&bar.label);
        }
    }
    if labels.is_empty() {
        return String::new();
    }

    let mut text = joined(labels, " ");
    if text.chars().count() > LABELS_LENGTH_MAX {
        text = cut(&text, LABELS_LENGTH_MAX);
        // Drop the last word, which was cut.
        if let Some((whole, _)) = text.rsplit_once(' ') {
            text = format!("{whole} …");
        }
    }
    format!("  {text}")
}

/// Returns the number of successful operations in each column.
///
/// A run begins with a burst of contention (its `pressure`), and ends with the final reads. Neither
/// has a rate limit, so they would flatten the rest of the chart. They are capped at the highest
/// column between them.
fn capped_successes(data: &PlotData, columns: &[TimeBucket]) -> Vec<f64> {
    let place = |ms: f64| ms / data.length_ms * columns.len() as f64;
    let from = data
        .pressure_end_ms
        .map_or(0, |ms| place(ms).ceil() as usize);
    let until = data
        .final_reads_ms
        .map_or(columns.len(), |ms| place(ms) as usize);
    let between = columns.iter().take(until).skip(from);

    let highest = between.map(|it| it.ok).max().filter(|ok| *ok > 0);
    let cap = |column: &TimeBucket| f64::from(column.ok.min(highest.unwrap_or(u32::MAX)));
    columns.iter().map(cap).collect()
}

/// Combines the intervals of a run until they fit the width.
fn merge_buckets(parts: &[TimeBucket], width: usize) -> Vec<TimeBucket> {
    let mut joined = vec![TimeBucket::default(); width];
    for (place, part) in parts.iter().enumerate() {
        let into = &mut joined[place * width / parts.len()];
        into.ok += part.ok;
        into.p95 = into.p95.max(part.p95);
    }
    joined
}

#[cfg(test)]
mod tests {
    use tribunal_report::stack::ServiceReport;

    use super::*;

    #[test]
    fn pressure_and_final_reads_do_not_flatten_the_rate() {
        let part = |place| TimeBucket {
            ok: if (12..228).contains(&place) { 10 } else { 900 },
            ..TimeBucket::default()
        };
        let data = PlotData {
            length_ms: 2_400.0,
            parts: (0..240).map(part).collect(),
            pressure_end_ms: Some(120.0),
            final_reads_ms: Some(2_280.0),
            ..PlotData::default()
        };
        let chart = chart(&data, 100);
        let rate = chart.lines().next().unwrap();
        assert!(!rate.contains('▁') && rate.contains(" █ ≥ "), "{chart}");
    }

    #[test]
    fn a_stack_has_rows_for_its_services_and_edges_however_long_their_names() {
        let long = "worker".repeat(20);
        let service = |name: &str, node: &str| ServiceReport {
            name: name.to_owned(),
            nodes: vec![node.to_owned()],
            ..ServiceReport::default()
        };
        let fault = |kind: &str, target: &str| PlotFault {
            kind: kind.to_owned(),
            label: String::new(),
            targets: vec![target.to_owned()],
            from_ms: 0.0,
            until_ms: Some(40.0),
            effective: true,
            evidence: String::new(),
            silence_ms: 0.0,
        };
        let data = PlotData {
            length_ms: 1_000.0,
            services: vec![service("app", "app-1"), service(&long, &long)],
            faults: vec![fault("kill", &long), fault("lost-answers", "app-1->db")],
            ..PlotData::default()
        };

        let row = |chart: String, place: usize| {
            assert!(chart.lines().all(|it| it.chars().count() <= 80), "{chart}");
            joined(chart.lines().nth(place).unwrap().split_whitespace(), " ")
        };
        assert_eq!(row(short_chart(&data, 80), 2), "app >> ->db");
        assert_eq!(row(chart(&data, 80), 3), "app-1->db == lost-answers");
    }

    #[test]
    fn only_whole_names_and_rows_that_fit_are_drawn() {
        let bar = |word, from_ms, until_ms| Bar {
            row: "leader".to_owned(),
            word,
            label: String::new(),
            filler: '-',
            from_ms,
            until_ms: Some(until_ms),
        };
        let mut bars = vec![
            bar("n1", 0.0, 4.0),
            bar("n2", 4.0, 9.0),
            bar("n3", 5.0, 9.0),
        ];
        assert_eq!(bar_rows(&bars, 10.0, 10)[0].1, "n1---n3---");

        remove_crowded_rows(&mut bars, 8);
        assert!(bars.is_empty());
    }

    #[test]
    fn a_fault_is_drawn_below_the_outage_that_it_caused() {
        let part = |ok| TimeBucket {
            ok,
            p95: 1_000,
            ..TimeBucket::default()
        };
        let parts = (0..240).map(|place| part(if (60..120).contains(&place) { 0 } else { 10 }));
        let fault = PlotFault {
            kind: "kill".to_owned(),
            label: "kill n1".into(),
            targets: vec!["n1".into()],
            from_ms: 250.0,
            until_ms: Some(500.0),
            effective: true,
            evidence: String::new(),
            silence_ms: 250.0,
        };
        let data = PlotData {
            length_ms: 1_000.0,
            parts: parts.collect(),
            faults: vec![fault],
            ..PlotData::default()
        };
        let narrow = chart(&data, 50);
        assert!(
            narrow.lines().all(|line| line.chars().count() <= 50),
            "{narrow}"
        );
        let lines = chart(&data, 100);
        let lines: Vec<Vec<char>> = lines.lines().map(|line| line.chars().collect()).collect();
        let names: Vec<String> = lines
            .iter()
            .map(|line| line[..4].iter().collect())
            .collect();
        assert_eq!(names[..3], ["ok/s", "p95 ", "kill"]);
        let silent = lines[0][6..78].iter().position(|bar| *bar == ' ');
        let struck = lines[2][6..78].iter().position(|bar| *bar == '=');
        assert_eq!((silent, struck), (Some(18), Some(18)));
    }
}
