//! A run as a few lines for the terminal: rate, latency and faults over time.

use std::collections::BTreeSet;
use std::iter;

use super::data::{PlotData, PlotFault, TimeBucket};

/// The width reserved for the highest value next to a chart.
const LABEL_WIDTH: usize = 20;

const BLOCKS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// The rows of faults for which one screen has room: as many as a default run has kinds.
const FAULT_ROWS_MAX: usize = 3;

/// Draws a row for each kind of fault.
pub fn chart(data: &PlotData, widest: usize) -> String {
    draw(data, widest, |fault| &fault.kind)
}

/// Draws all faults in one row if there are many kinds.
pub fn short_chart(data: &PlotData, widest: usize) -> String {
    let effective = data.faults.iter().filter(|fault| fault.effective);
    let kinds: BTreeSet<&String> = effective.map(|fault| &fault.kind).collect();
    if kinds.len() > FAULT_ROWS_MAX {
        return draw(data, widest, |_| "faults");
    }
    chart(data, widest)
}

fn draw(data: &PlotData, widest: usize, row_of: fn(&PlotFault) -> &str) -> String {
    let effective = || data.faults.iter().filter(|fault| fault.effective);
    let leader = (!data.leaders.is_empty()).then_some("leader");
    let kinds = effective().map(row_of);
    let names = kinds.chain(leader).chain(["ok/s"]);
    let beside = names.map(str::len).max().unwrap_or(0);
    let width = widest.saturating_sub(beside + LABEL_WIDTH).clamp(10, 72);
    let parts = merge_buckets(&data.parts, width);
    let served = paced_rates(data, &parts);
    // Latencies differ by orders of magnitude.
    let slow = parts.iter().map(|part| (part.p95 as f64 + 1.0).log10());
    let slow: Vec<f64> = slow.collect();
    let seconds = data.length_ms / 1_000.0;
    let most = served.iter().copied().fold(0.0, f64::max) * width as f64 / seconds.max(0.001);
    let slowest = parts.iter().map(|part| part.p95).max().unwrap_or(0) as f64 / 1_000.0;
    let is_cut = parts
        .iter()
        .zip(&served)
        .any(|(part, shown)| f64::from(part.ok) > *shown);
    let scale = if is_cut { "cut at" } else { "up to" };
    let rate = format!("{}  {scale} {most:.0}", sparkline(&served));
    let latency = format!("{}  up to {slowest:.1} ms", sparkline(&slow));
    let place = |ms: f64| (ms / data.length_ms.max(0.001) * width as f64) as usize;
    let columns = |from: f64, until: Option<f64>| {
        let from = place(from).min(width - 1);
        (from, until.map_or(width - 1, place).clamp(from, width - 1))
    };
    let mut led = vec![' '; width];
    for it in &data.leaders {
        let (from, until) = columns(it.from_ms as f64, it.until_ms.map(|ms| ms as f64));
        let name = it.node.chars().chain(iter::repeat('-'));
        let drawn = led[from..=until].iter_mut().zip(name);
        drawn.for_each(|(column, letter)| *column = letter);
    }
    let mut faults: Vec<(&str, String)> = Vec::new();
    for fault in effective() {
        let name = row_of(fault);
        let (from, until) = columns(fault.from_ms, fault.until_ms);
        let known = faults.iter().position(|(known, _)| *known == name);
        let line = known.unwrap_or_else(|| {
            faults.push((name, " ".repeat(width)));
            faults.len() - 1
        });
        let drawn = "=".repeat(until - from + 1);
        faults[line].1.replace_range(from..=until, &drawn);
    }
    let mut rows = vec![("ok/s", rate), ("p95", latency)];
    rows.extend(leader.map(|name| (name, led.iter().collect())));
    rows.extend(faults);
    let end = format!("{seconds:.1} s");
    rows.push(("", format!("0 s{end:>width$}", width = width - 3)));
    let row = |(name, line): (&str, String)| format!("{name:beside$}  {line}");
    rows.into_iter().map(row).collect::<Vec<_>>().join("\n")
}

/// The successful operations in each part. The first race of clients and the final reads are cut
/// off at the highest part between them, which they would flatten.
fn paced_rates(data: &PlotData, parts: &[TimeBucket]) -> Vec<f64> {
    let place = |ms: f64| ms / data.length_ms * parts.len() as f64;
    let from = data
        .pressure_end_ms
        .map_or(0, |ms| place(ms).ceil() as usize);
    let until = data
        .final_reads_ms
        .map_or(parts.len(), |ms| place(ms) as usize);
    let paced = parts.iter().take(until).skip(from);

    let highest = paced.map(|part| part.ok).max().filter(|ok| *ok > 0);
    let cut = |part: &TimeBucket| f64::from(part.ok.min(highest.unwrap_or(u32::MAX)));
    parts.iter().map(cut).collect()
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

/// A block character for each value, relative to the highest one.
pub fn sparkline(values: &[f64]) -> String {
    let most = values.iter().copied().fold(0.0, f64::max);
    let bar = |value: &f64| match *value > 0.0 {
        true => BLOCKS[((value / most * 8.0).ceil() as usize).clamp(1, 8) - 1],
        false => ' ',
    };
    values.iter().map(bar).collect()
}

#[cfg(test)]
mod tests {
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
        assert!(!rate.contains('▁') && rate.contains(" cut at "), "{chart}");
    }

    #[test]
    fn faults_stand_under_what_they_did() {
        let part = |ok| TimeBucket {
            ok,
            p95: 1_000,
            ..TimeBucket::default()
        };
        let parts = (0..240).map(|place| part(if (60..120).contains(&place) { 0 } else { 10 }));
        let fault = PlotFault {
            kind: "kill".to_owned(),
            label: "kill n1".into(),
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
