//! Tracks the progress of an unfinished run, by reading the new part of its history.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use serde::Serialize;
use tribunal_histories::{Event, Kind, Process, Value};
use tribunal_terminal::output::joined;
use tribunal_terminal::sparkline::sparkline;

/// The maximum number of bytes to read at once, so that a long history does not block the page.
const BYTES_MAX: u64 = 16 << 20;

/// The number of seconds in the drawing.
const SECONDS: u64 = 60;

#[derive(Clone, Debug, Default, Serialize)]
pub struct LiveProgress {
    /// The number of bytes of the history that have been read.
    #[serde(skip)]
    read: u64,
    pub ok: u64,
    fail: u64,
    info: u64,
    /// The time of the last event, in seconds.
    pub seconds: f64,
    /// The active faults, each with its id and its label.
    open: Vec<(Option<u64>, String)>,
    /// The time at which each client began its current operation.
    #[serde(skip)]
    begun: HashMap<u64, u64>,
    /// The number of successful operations and their total latency, for each recent second.
    #[serde(skip)]
    recent: BTreeMap<u64, (u32, u64)>,
}

impl LiveProgress {
    /// Reads the new events. An incomplete line waits for the next call.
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
            match event.field("edge") {
                Some(Value::Text(edge)) if edge == "begin" => {
                    self.open.push((event.fault, fault_label(event)));
                }
                _ => self.open.retain(|(fault, _)| *fault != event.fault),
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

    fn on_completion(&mut self, event: &Event, process: u64) {
        let second = event.time / 1_000_000_000;
        let begun = self.begun.remove(&process).unwrap_or(event.time);
        if event.kind == Kind::Ok {
            let (ok, took) = self.recent.entry(second).or_default();
            *ok += 1;
            *took += event.time.saturating_sub(begun);
        }
        self.recent.retain(|&at, _| at + SECONDS > second);
    }

    /// Rate and latency over the last minute, as two lines of block characters.
    pub fn chart(&self) -> String {
        let now = self.seconds as u64;
        let seconds = (now + 1).saturating_sub(SECONDS)..=now;
        let all = seconds.map(|at| self.recent.get(&at).copied().unwrap_or_default());
        let (rates, latencies): (Vec<f64>, Vec<f64>) = all
            .map(|(ok, took)| (f64::from(ok), took as f64 / 1e6 / f64::from(ok.max(1))))
            .unzip();
        let most = |values: &[f64]| values.iter().copied().fold(0.0, f64::max);
        format!(
            "ok/s  {}  up to {:.0}\nmean  {}  up to {:.1} ms",
            sparkline(&rates),
            most(&rates),
            sparkline(&latencies),
            most(&latencies)
        )
    }

    /// Describes the progress in words. For a run that has ended, it includes the faults that were
    /// active at its end.
    pub fn summary(&self, is_running: bool) -> String {
        let counts = format!("{} ok, {} fail, {} info", self.ok, self.fail, self.info);
        if self.open.is_empty() {
            return counts;
        }
        let when = if is_running { "now" } else { "ended during" };
        let open = joined(self.open.iter().map(|(_, name)| name), ", ");
        format!("{counts}; {when}: {open}")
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
