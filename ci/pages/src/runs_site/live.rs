//! The progress that `tribunal serve` shows for a run without a verdict, which is either still
//! running or was stopped early.
//!
//! The only source is the run's history file, which grows by one line of JSON for each event. Each
//! time the list of runs is requested, `read_more` reads the lines that were added since. `summary`
//! then gives a line such as `120 ok, 3 fail, 1 info; now: kill n1 n3`, and `chart` shows the last
//! minute.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use serde::Serialize;
use tribunal_histories::{Event, Kind, Process, Value};
use tribunal_terminal::output::joined;
use tribunal_terminal::sparkline::sparkline;

/// The maximum number of bytes that one call reads, so that a long history does not delay the
/// response to the browser. Later calls read the rest.
const BYTES_MAX: u64 = 16 << 20;

/// The number of seconds that the chart shows, with one character for each.
const CHART_SECONDS: u64 = 60;

/// The totals of the events that have been read from one history. Times count from the start of the
/// run, and are in nanoseconds unless a field says otherwise.
#[derive(Clone, Debug, Default, Serialize)]
pub struct LiveProgress {
    /// The number of bytes of the history that have been read.
    #[serde(skip)]
    read: u64,
    /// The number of operations that completed with `ok`. `fail` and `info` count the other
    /// outcomes.
    pub ok: u64,
    fail: u64,
    info: u64,
    /// The time of the last event, in seconds.
    pub seconds: f64,
    /// The faults that have begun and not ended, each with its id and a label such as `kill n1 n3`.
    open: Vec<(Option<u64>, String)>,
    /// For each client process, the time at which it invoked its current operation.
    #[serde(skip)]
    begun: HashMap<u64, u64>,
    /// For each second of the chart, the number of operations that completed with `ok` in it, and
    /// the sum of their latencies.
    #[serde(skip)]
    recent: BTreeMap<u64, (u32, u64)>,
}

impl LiveProgress {
    /// Reads the events that were added to the history at `path` since the last call. The run may
    /// be in the middle of writing a line, so a line without a newline is left for the next call.
    /// Lines that are not events are skipped.
    pub fn read_more(&mut self, path: &Path) {
        let Ok(mut file) = File::open(path) else {
            return;
        };
        if file.seek(SeekFrom::Start(self.read)).is_err() {
            return;
        }
        let mut lines = BufReader::new(file.take(BYTES_MAX));
        let mut line = Vec::new();
        while lines.read_until(b'\n', &mut line).is_ok() && line.last() == Some(&b'\n') {
            self.read += line.len() as u64;
            if let Ok(event) = serde_json::from_slice::<Event>(&line) {
                self.add(&event);
            }
            line.clear();
        }
    }

    fn add(&mut self, event: &Event) {
        self.seconds = event.time as f64 / 1e9;
        if event.process == Process::Nemesis {
            // A fault has two events with the same id in `event.fault`. Their field `edge` is
            // `begin` in the first, and `end` in the second.
            match event.field("edge") {
                Some(Value::Text(edge)) if edge == "begin" => {
                    self.open.push((event.fault, fault_label(event)));
                }
                _ => self.open.retain(|(id, _)| *id != event.fault),
            }
            return;
        }

        if let Process::Client(process) = event.process {
            match event.kind {
                Kind::Invoke => drop(self.begun.insert(process, event.time)),
                _ => self.on_completion(event, process),
            }
        }
        match event.kind {
            Kind::Ok => self.ok += 1,
            Kind::Fail => self.fail += 1,
            Kind::Info => self.info += 1,
            Kind::Invoke => {}
        }
    }

    /// Adds a successful operation to the chart, and forgets the seconds that have left the chart.
    fn on_completion(&mut self, event: &Event, process: u64) {
        let now_second = event.time / 1_000_000_000;
        let invoked_at = self.begun.remove(&process).unwrap_or(event.time);
        if event.kind == Kind::Ok {
            let (ok_count, total_latency) = self.recent.entry(now_second).or_default();
            *ok_count += 1;
            *total_latency += event.time.saturating_sub(invoked_at);
        }
        self.recent
            .retain(|&second, _| second + CHART_SECONDS > now_second);
    }

    /// Draws the rate and the mean latency of successful operations, for the minute up to the last
    /// event:
    ///
    /// ```text
    /// ok/s  ███▁▁▆██  up to 950
    /// mean  ▁▁▁▁▁█▂▁  up to 80.0 ms
    /// ```
    pub fn chart(&self) -> String {
        let last_second = self.seconds as u64;
        let first_second = (last_second + 1).saturating_sub(CHART_SECONDS);
        let (mut rates, mut latencies_ms) = (Vec::new(), Vec::new());
        for second in first_second..=last_second {
            let (ok_count, total_latency) = self.recent.get(&second).copied().unwrap_or_default();
            rates.push(f64::from(ok_count));
            // A second without successes gets a latency of 0.
            latencies_ms.push(total_latency as f64 / 1e6 / f64::from(ok_count.max(1)));
        }

        let peak = |values: &[f64]| values.iter().copied().fold(0.0, f64::max);
        format!(
            "ok/s  {}  up to {:.0}\nmean  {}  up to {:.1} ms",
            sparkline(&rates),
            peak(&rates),
            sparkline(&latencies_ms),
            peak(&latencies_ms)
        )
    }

    /// Returns the counts of operations and the active faults, as one line. For a run that has
    /// stopped, these are the faults that were active when it stopped.
    pub fn summary(&self, is_running: bool) -> String {
        let counts = format!("{} ok, {} fail, {} info", self.ok, self.fail, self.info);
        if self.open.is_empty() {
            return counts;
        }
        let when = if is_running { "now" } else { "ended during" };
        let faults = joined(self.open.iter().map(|(_, label)| label), ", ");
        format!("{counts}; {when}: {faults}")
    }
}

/// A fault with its targets: `kill n1 n3`.
fn fault_label(event: &Event) -> String {
    let targets = match event.field("targets") {
        Some(Value::List(targets)) => &targets[..],
        _ => &[],
    };
    let targets = targets.iter().filter_map(|target| match target {
        Value::Text(name) => Some(name.as_str()),
        _ => None,
    });
    joined([event.f.as_str()].into_iter().chain(targets), " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_named_while_it_lasts() {
        let event = |edge: &str| {
            let line = format!(
                r#"{{"index":0,"time":0,"process":"nemesis","type":"info","f":"kill","value":{{"edge":"{edge}","targets":["n1","n3"]}},"fault":2}}"#
            );
            serde_json::from_str::<Event>(&line).unwrap()
        };
        let mut live = LiveProgress::default();
        live.add(&event("begin"));
        assert_eq!(live.summary(true), "0 ok, 0 fail, 0 info; now: kill n1 n3");
        let ended = "0 ok, 0 fail, 0 info; ended during: kill n1 n3";
        assert_eq!(live.summary(false), ended);
        live.add(&event("end"));
        assert_eq!(live.summary(true), "0 ok, 0 fail, 0 info");
    }

    #[test]
    fn the_last_minute_is_drawn() {
        let event = |time: u64, kind| Event {
            time: time * 1_000_000,
            ..Event::new(Process::Client(1), kind, "read", Value::Null)
        };
        let mut live = LiveProgress::default();
        for second in 0..100 {
            let took = if second == 98 { 80 } else { 10 };
            live.add(&event(second * 1_000, Kind::Invoke));
            live.add(&event(second * 1_000 + took, Kind::Ok));
        }
        let slow = format!("{}█▁", "▁".repeat(58));
        let drawing = format!(
            "ok/s  {}  up to 1\nmean  {slow}  up to 80.0 ms",
            "█".repeat(60)
        );
        assert_eq!(live.chart(), drawing);
    }
}
