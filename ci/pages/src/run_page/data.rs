//! Computes the data for the plots in a run's HTML report, from its history and its saved report.
//! The page's scripts get the result, `PlotData`, as JSON.
//!
//! `from_events` takes these steps:
//!
//! 1. It pairs the events of the history into operations.
//! 2. It finds the outages, by two rules. Each fault gets the longest outage that overlaps it, by
//!    the run's own rule (`outage_of`). Outages that begin while no fault is active are listed
//!    separately, if they exceed a second (`outages_without_fault`).
//! 3. It counts all operations in intervals of time, for the plots of rate and latency.
//! 4. It selects the operations that are drawn one by one. A page has room for only so many. It
//!    keeps the slowest, those around faults and violations, and a sample of the others.
//!
//! Times count from the beginning of the history, in nanoseconds unless another unit is named.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use serde::Serialize;
use tribunal_histories::{Event, Kind, Process};
use tribunal_nemesis::Outcome;
use tribunal_report::outages::OutageLog;
use tribunal_report::phase::Phase;
use tribunal_report::run::{Leadership, MaintenanceSpan};
use tribunal_report::saved::{SavedFault, SavedReport};
use tribunal_report::stack::ServiceReport;
use tribunal_terminal::output::joined;

const OPERATIONS_MAX: usize = 100_000;

/// The length from which a gap between successful operations counts as an outage.
const OUTAGE_NS: u64 = 1_000_000_000;

/// The number of intervals into which the run is divided.
const BUCKETS: usize = 240;

/// The distance from the beginning or end of a fault within which operations are kept.
const AROUND_NS: u64 = 200_000_000;

// The outcomes of operations, as the page's scripts number them.
const OK: u8 = 0;
const FAIL: u8 = 1;
const INFO: u8 = 2;

/// The data of all plots. Operations are stored in columns, which take a tenth of the space of one
/// JSON object for each.
#[derive(Debug, Default, Serialize)]
pub struct PlotData {
    pub length_ms: f64,
    /// The names to which the numbers below refer.
    pub functions: Vec<String>,
    pub nodes: Vec<String>,
    pub keys: Vec<String>,
    /// The invocation time of each operation, in microseconds after the previous invocation.
    pub begins: Vec<u64>,
    /// The latency of each operation, in microseconds.
    pub took: Vec<u64>,
    /// The outcome of each operation: 0 for ok, 1 for fail, 2 for info.
    pub outcomes: Vec<u8>,
    pub function_of: Vec<u16>,
    pub node_of: Vec<u16>,
    pub key_of: Vec<u32>,
    pub process_of: Vec<u64>,
    /// The number of operations that are not on the page.
    pub left_out: usize,
    /// The `BUCKETS` intervals of the run. They count all operations, also those that are left out.
    pub parts: Vec<TimeBucket>,
    pub faults: Vec<PlotFault>,
    pub leaders: Vec<Leadership>,
    pub maintenance: Vec<PlotMaintenance>,
    /// The commands that steps of scenarios ran, under their verbs. `maintenance` has the
    /// manifest's `[maintenance]` commands.
    pub commands: Vec<PlotMaintenance>,
    /// The services that run all the time. Empty for a system with one kind of node.
    pub services: Vec<ServiceReport>,
    /// Outages while no fault was active.
    pub outages: Vec<PlotOutage>,
    /// The time at which the first burst of contention ended, in milliseconds. No rate limits that
    /// burst or the final reads, so a chart of the rate takes its scale from the time between them.
    pub pressure_end_ms: Option<f64>,
    /// The time at which the final reads began, in milliseconds.
    pub final_reads_ms: Option<f64>,
    /// The time at which the violation was complete, in milliseconds.
    pub refuted: Option<f64>,
}

/// An interval of the run, with the operations that ended in it.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct TimeBucket {
    pub ok: u32,
    pub fail: u32,
    pub info: u32,
    /// Latencies of successful operations, in microseconds.
    pub p50: u64,
    pub p95: u64,
    pub p99: u64,
}

/// A fault in the plots. Its times are in milliseconds since the run began.
#[derive(Clone, Debug, Serialize)]
pub struct PlotFault {
    pub kind: String,
    /// The kind, with its shape and targets.
    pub label: String,
    /// Nodes, or edges such as `app->db`.
    pub targets: Vec<String>,
    pub from_ms: f64,
    pub until_ms: Option<f64>,
    pub effective: bool,
    pub evidence: String,
    /// The longest outage that overlaps the fault.
    pub silence_ms: f64,
}

#[derive(Clone, Debug, Serialize)]
pub struct PlotMaintenance {
    pub name: String,
    #[serde(flatten)]
    pub span: MaintenanceSpan,
}

/// An outage in the plots, in milliseconds since the run began.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct PlotOutage {
    pub from_ms: f64,
    pub until_ms: f64,
}

/// A completed operation. `function`, `node` and `key` are numbers from a `NameTable` each.
struct PlotOp {
    begin: u64,
    end: u64,
    outcome: u8,
    function: u16,
    node: u16,
    key: u32,
    process: u64,
}

/// Gives each distinct name a small number.
#[derive(Default)]
struct NameTable(HashMap<String, u32>);

impl NameTable {
    fn intern(&mut self, name: String) -> u32 {
        let next = self.0.len() as u32;
        *self.0.entry(name).or_insert(next)
    }

    fn into_names(self) -> Vec<String> {
        let mut all: Vec<(u32, String)> = self.0.into_iter().map(|(name, at)| (at, name)).collect();
        all.sort_unstable();
        all.into_iter().map(|(_, name)| name).collect()
    }
}

/// Reads a history line by line, and adds faults and violations from the run's report.
pub fn read(path: &Path, report: &SavedReport) -> anyhow::Result<PlotData> {
    let reading = || format!("read {}", path.display());
    let lines = BufReader::new(File::open(path).with_context(reading)?).lines();
    // Skip the header, and any line that does not parse: the last line may be cut off.
    let events = lines.skip(1).map(|line| {
        let line = line.with_context(reading)?;
        anyhow::Ok(serde_json::from_str::<Event>(&line).ok())
    });
    from_events(events.filter_map(Result::transpose), report)
}

/// Like [`read`], for events in memory.
pub fn from_events(
    events: impl Iterator<Item = anyhow::Result<Event>>,
    report: &SavedReport,
) -> anyhow::Result<PlotData> {
    let [mut functions, mut nodes, mut keys] = <[NameTable; 3]>::default();
    let mut open: HashMap<u64, Event> = HashMap::new();
    let mut operations = Vec::new();
    let mut last_ns = 0;

    // A wrong response is located by its event in the history. Other violations, such as a node's
    // crash, have only a time. If the report has both kinds, the event takes precedence.
    let mut checks = report.checks.iter();
    let violation_event = checks.find_map(|check| check.witness.last_event());
    let violation_ms = report.checks.iter().find_map(|check| check.witness.at_ms);
    let mut violation_ns = violation_ms.map(|ms| ms.saturating_mul(1_000_000));

    // Pair each completion with its client's open invocation.
    for event in events {
        let event = event?;
        last_ns = last_ns.max(event.time);
        if Some(event.index) == violation_event {
            violation_ns = Some(event.time);
        }
        let Process::Client(process) = event.process else {
            continue;
        };
        if event.kind == Kind::Invoke {
            open.insert(process, event);
            continue;
        }
        let Some(invocation) = open.remove(&process) else {
            continue;
        };
        operations.push(PlotOp {
            begin: invocation.time,
            end: event.time.max(invocation.time),
            outcome: match event.kind {
                Kind::Ok => OK,
                Kind::Fail => FAIL,
                Kind::Info | Kind::Invoke => INFO,
            },
            function: functions.intern(invocation.f) as u16,
            node: nodes.intern(event.node.or(invocation.node).unwrap_or_default()) as u16,
            key: keys.intern(
                invocation
                    .key
                    .map_or_else(String::new, |key| key.to_string()),
            ),
            process,
        });
    }

    // The operations are still in the order of their completion, as `outage_log` requires.
    let faults = faults(report, &outage_log(&operations));
    let outages = outages_without_fault(&operations, ok_times(&operations), &faults);

    // Extend the plot to the last command. While the load is off, a command leaves no event in the
    // history.
    for command in report.rounds.iter().flat_map(|it| &it.commands) {
        last_ns = last_ns.max(command.span.until_ms.saturating_mul(1_000_000));
    }
    let buckets = time_buckets(&operations, last_ns);

    // The remaining steps need the order of invocation.
    operations.sort_by_key(|operation| operation.begin);
    let final_reads = final_reads_begin(&operations, report);
    let pressure_end = pressure_end(&operations, report);
    let (kept, left_out) = sample_operations(operations, &faults, violation_ns);
    let mut data = PlotData {
        length_ms: ms(last_ns),
        functions: functions.into_names(),
        nodes: nodes.into_names(),
        keys: keys.into_names(),
        left_out,
        parts: buckets,
        faults,
        outages,
        leaders: report.leaders.clone(),
        maintenance: maintenance(report),
        commands: commands(report),
        services: Vec::from_iter(report.services.iter().filter(|it| !it.once).cloned()),
        pressure_end_ms: pressure_end.map(ms),
        final_reads_ms: final_reads.map(ms),
        refuted: violation_ns.map(ms),
        ..PlotData::default()
    };
    add_columns(&mut data, kept);
    Ok(data)
}

/// Stores operations in the columns of `data`. They must be sorted by their invocation.
fn add_columns(data: &mut PlotData, operations: Vec<PlotOp>) {
    let mut previous_begin_us = 0;
    for operation in operations {
        let begin_us = operation.begin / 1_000;
        data.begins.push(begin_us - previous_begin_us);
        previous_begin_us = begin_us;
        let took = operation.end - operation.begin;
        data.took.push(took / 1_000);
        data.outcomes.push(operation.outcome);
        data.function_of.push(operation.function);
        data.node_of.push(operation.node);
        data.key_of.push(operation.key);
        data.process_of.push(operation.process);
    }
}

fn ms(ns: u64) -> f64 {
    (ns / 1_000) as f64 / 1_000.0
}

/// Divides the time up to `last_ns` into equal intervals, and summarises the operations that ended
/// in each.
fn time_buckets(operations: &[PlotOp], last_ns: u64) -> Vec<TimeBucket> {
    let length = last_ns / BUCKETS as u64 + 1;
    let mut buckets = vec![TimeBucket::default(); BUCKETS];
    let mut latencies: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    for operation in operations {
        let index = (operation.end / length) as usize;
        let bucket = &mut buckets[index.min(BUCKETS - 1)];
        match operation.outcome {
            OK => {
                bucket.ok += 1;
                let took = (operation.end - operation.begin) / 1_000;
                latencies.entry(index).or_default().push(took);
            }
            FAIL => bucket.fail += 1,
            _ => bucket.info += 1,
        }
    }

    for (index, mut took) in latencies {
        took.sort_unstable();
        let percentile = |percent: usize| took[(took.len() * percent).div_ceil(100).max(1) - 1];
        let bucket = &mut buckets[index];
        (bucket.p50, bucket.p95, bucket.p99) = (percentile(50), percentile(95), percentile(99));
    }
    buckets
}

/// The completion times of successful operations, sorted.
fn ok_times(operations: &[PlotOp]) -> Vec<u64> {
    let successes = operations.iter().filter(|it| it.outcome == OK);
    let mut times: Vec<u64> = successes.map(|it| it.end).collect();
    times.sort_unstable();
    times
}

/// The invocation time of the first final read. The phases of a report use another clock than its
/// history, so this counts operations instead. They must be sorted by their invocation.
fn final_reads_begin(operations: &[PlotOp], report: &SavedReport) -> Option<u64> {
    let count = report.operations_in(Phase::FinalReads..);
    let first = operations.len().checked_sub(count)?;
    operations.get(first).map(|operation| operation.begin)
}

/// The time of the first invocation after the burst of contention that begins a run, the phase
/// `pressure`. Like `final_reads_begin`, this counts operations.
fn pressure_end(operations: &[PlotOp], report: &SavedReport) -> Option<u64> {
    if report.operations_in(Phase::Pressure..=Phase::Pressure) == 0 {
        return None;
    }
    let first_after = operations.get(report.operations_in(..=Phase::Pressure));
    first_after.map(|operation| operation.begin)
}

/// Finds the outages among operations, which must be in the order of their completion.
fn outage_log(operations: &[PlotOp]) -> OutageLog {
    let mut log = OutageLog::default();
    for operation in operations {
        let [invoked, completed] = [operation.begin, operation.end].map(Duration::from_nanos);
        match operation.outcome {
            OK => log.record_ok(invoked, completed),
            _ => log.record_failure(invoked, completed),
        }
    }
    log
}

fn maintenance(report: &SavedReport) -> Vec<PlotMaintenance> {
    let mut all = Vec::new();
    for command in &report.maintenance {
        all.extend(command.executions.iter().map(|span| PlotMaintenance {
            name: command.name.clone(),
            span: span.clone(),
        }));
    }
    all
}

fn commands(report: &SavedReport) -> Vec<PlotMaintenance> {
    let all = report.rounds.iter().flat_map(|it| &it.commands);
    let plotted = all.map(|command| PlotMaintenance {
        name: command.verb.clone(),
        span: command.span.clone(),
    });
    plotted.collect()
}

fn faults(report: &SavedReport, outages: &OutageLog) -> Vec<PlotFault> {
    let all = report.faults.iter();
    let installed = all.filter(|fault| fault.outcome != Some(Outcome::Skipped));
    let faults = installed.map(|fault| {
        let (from, until) = (fault.began_ns, fault.healed_ns);
        let how = [&fault.fault, &fault.shape, &fault.clock, &fault.error];
        let words = how.into_iter().chain(&fault.targets);
        let label = joined(words.filter(|word| !word.is_empty()), " ");
        let trigger_point = fault.evidence.moment().unwrap_or_default();
        let evidence = [trigger_point, &fault.evidence.says, &fault.reason].into_iter();
        PlotFault {
            kind: fault.fault.clone(),
            label: report.hosts.label_in(&label),
            targets: fault.targets.clone(),
            from_ms: ms(from),
            until_ms: until.map(ms),
            effective: fault.effective,
            evidence: joined(evidence.filter(|text| !text.is_empty()), "; "),
            silence_ms: outage_of(fault, outages).as_millis() as f64,
        }
    });
    faults.collect()
}

/// The outage that the run reported for a fault. A run without a verdict has reported none, so it
/// is then computed from the history by the same rule.
fn outage_of(fault: &SavedFault, outages: &OutageLog) -> Duration {
    if let Some(reported) = fault.evidence.outage() {
        return reported;
    }
    if !fault.effective {
        return Duration::ZERO;
    }

    let until = fault.healed_ns.map_or(Duration::MAX, Duration::from_nanos);
    outages.longest_during(Duration::from_nanos(fault.began_ns), until)
}

/// Returns the outages that began while no fault was active. `success_times` is the result of
/// `ok_times`.
fn outages_without_fault(
    operations: &[PlotOp],
    mut success_times: Vec<u64>,
    faults: &[PlotFault],
) -> Vec<PlotOutage> {
    // The last outage may not have ended, so let the last completion close it.
    success_times.extend(operations.iter().map(|it| it.end).max());
    let gaps = success_times
        .windows(2)
        .filter(|gap| gap[1] - gap[0] > OUTAGE_NS);

    let mut invocation_times: Vec<u64> = operations.iter().map(|it| it.begin).collect();
    invocation_times.sort_unstable();
    // A gap is an outage only if a client sent a request in its first half. Otherwise the clients
    // were idle for most of it.
    let has_early_request = |from: u64, until: u64| {
        let requests_before = |at: u64| invocation_times.partition_point(|begin| *begin < at);
        requests_before(from) < requests_before(from + (until - from) / 2)
    };
    let is_fault_active = |at: f64| {
        let mut faults = faults.iter();
        faults.any(|fault| fault.from_ms <= at && fault.until_ms.is_none_or(|until| at <= until))
    };
    let gaps = gaps.filter(|gap| !is_fault_active(ms(gap[0])) && has_early_request(gap[0], gap[1]));
    let to_outage = |gap: &[u64]| PlotOutage {
        from_ms: ms(gap[0]),
        until_ms: ms(gap[1]),
    };
    gaps.map(to_outage).collect()
}

/// Selects the operations to draw, and counts the others.
fn sample_operations(
    operations: Vec<PlotOp>,
    faults: &[PlotFault],
    violation_ns: Option<u64>,
) -> (Vec<PlotOp>, usize) {
    let count = operations.len();
    if count <= OPERATIONS_MAX {
        return (operations, 0);
    }

    // An operation is slow if it is among the longest that fill a tenth of the page.
    let mut latencies: Vec<u64> = operations.iter().map(|it| it.end - it.begin).collect();
    let tenth = OPERATIONS_MAX / 10;
    let (_, &mut slow_above, _) =
        latencies.select_nth_unstable_by(tenth, |one, other| other.cmp(one));

    // The *landmarks* are the times of the violation, and of each fault's beginning and end.
    let fault_times_ms = faults
        .iter()
        .flat_map(|fault| [Some(fault.from_ms), fault.until_ms]);
    let fault_times = fault_times_ms.flatten().map(|ms| (ms * 1e6) as u64);
    let mut landmarks: Vec<u64> = fault_times.chain(violation_ns).collect();
    landmarks.sort_unstable();
    let is_near_landmark = |at: u64| {
        let too_early = landmarks.partition_point(|landmark| *landmark + AROUND_NS < at);
        let next = landmarks.get(too_early);
        next.is_some_and(|landmark| landmark.saturating_sub(AROUND_NS) <= at)
    };

    // Half of the room goes to an even sample, and the other half to notable operations.
    let step = count.div_ceil(OPERATIONS_MAX / 2);
    let mut room = OPERATIONS_MAX / 2;
    let mut kept = Vec::with_capacity(OPERATIONS_MAX);
    for (index, operation) in operations.into_iter().enumerate() {
        let is_slow = operation.end - operation.begin > slow_above;
        let is_notable = is_slow || is_near_landmark(operation.begin);
        if index % step == 0 {
            kept.push(operation);
        } else if is_notable && room > 0 {
            room -= 1;
            kept.push(operation);
        }
    }
    let left_out = count - kept.len();
    (kept, left_out)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn operation(begin: u64, took: u64) -> PlotOp {
        PlotOp {
            begin,
            end: begin + took,
            outcome: OK,
            function: 0,
            node: 0,
            key: 0,
            process: 0,
        }
    }

    #[test]
    fn a_sample_of_many_operations_keeps_the_slow_ones() {
        let mut all: Vec<PlotOp> = (0..1_000_000)
            .map(|at| operation(at * 1_000_000, 1_000))
            .collect();
        all[123_457].end += 5_000_000;
        let begin = all[123_457].begin;
        let (kept, left_out) = sample_operations(all, &[], None);
        assert!(kept.len() <= OPERATIONS_MAX + 1 && kept.len() + left_out == 1_000_000);
        assert!(kept.iter().any(|operation| operation.begin == begin));
    }

    /// The plots of one client whose reads succeed between these milliseconds.
    fn plots(reads: &[(u64, u64)], report: serde_json::Value) -> PlotData {
        let edges = reads
            .iter()
            .flat_map(|(from, to)| [("invoke", from), ("ok", to)]);
        let events = edges.enumerate().map(|(index, (kind, at))| {
            let event = json!({
                "index": index, "time": at * 1_000_000, "process": 0, "type": kind, "f": "read",
                "value": null,
            });
            Ok(serde_json::from_value(event)?)
        });
        from_events(events, &serde_json::from_value(report).unwrap()).unwrap()
    }

    #[test]
    fn a_fault_has_the_outage_that_the_run_reported_or_would_report() {
        let kill = |from: u64, until: u64, facts| {
            json!({
                "fault": "kill", "effective": true, "evidence": { "facts": facts },
                "began_ns": from * 1_000_000, "healed_ns": until * 1_000_000,
            })
        };
        let faults = [
            kill(1_000, 1_500, json!({ "longest_without_ok_ms": 2_561 })),
            // This fault begins in the middle of an outage.
            kill(1_000, 1_500, json!({})),
            // No client sends a request during this fault.
            kill(3_000, 4_000, json!({})),
        ];
        let reads = [(0, 10), (10, 2_570), (5_000, 5_010)];
        let data = plots(&reads, json!({ "faults": faults }));

        let outages = Vec::from_iter(data.faults.iter().map(|fault| fault.silence_ms));
        assert_eq!(outages, [2_561.0, 2_560.0, 0.0]);
    }

    #[test]
    fn pressure_is_the_first_operations_and_the_final_reads_are_the_last() {
        let reads = [(0, 10), (20, 30), (40, 41), (41, 42)];
        let phase = |name, ok| json!({ "phase": name, "seconds": 1.0, "ok": ok });
        let phases = [
            phase("pressure", 1),
            phase("load", 1),
            phase("final reads", 2),
        ];

        let data = plots(&reads, json!({ "phases": phases }));
        assert_eq!(data.final_reads_ms, Some(40.0));
        assert_eq!(data.pressure_end_ms, Some(20.0));

        let without = plots(&reads, json!({ "phases": [phase("load", 4)] }));
        assert_eq!([without.pressure_end_ms, without.final_reads_ms], [None; 2]);
    }

    #[test]
    fn an_outage_needs_an_unserved_request_and_no_fault_that_explains_it() {
        let second = 1_000_000_000;
        // Operations succeed at 1, 3, 9 and 15 s. A client sends a request at 4 s, and none does
        // between 9 and 14 s.
        let mut all: Vec<PlotOp> = [1, 3, 9, 15]
            .map(|end| operation(end * second - 1_000, 1_000))
            .into();
        all.push(PlotOp {
            outcome: INFO,
            ..operation(4 * second, second)
        });
        let fault = |from_ms: f64, until_ms: f64| PlotFault {
            kind: "kill".to_owned(),
            label: "kill n1".to_owned(),
            targets: Vec::new(),
            from_ms,
            until_ms: Some(until_ms),
            effective: true,
            evidence: String::new(),
            silence_ms: 0.0,
        };
        let found = outages_without_fault(&all, ok_times(&all), &[fault(5_000.0, 6_000.0)]);
        let expected = PlotOutage {
            from_ms: 3_000.0,
            until_ms: 9_000.0,
        };
        assert_eq!(found, [expected]);
        assert_eq!(
            outages_without_fault(&all, ok_times(&all), &[fault(2_500.0, 3_500.0)]),
            []
        );
    }

    #[test]
    fn a_part_has_the_quantiles_of_what_ended_in_it() {
        let all: Vec<PlotOp> = (1..=100).map(|took| operation(0, took * 1_000)).collect();
        let part = time_buckets(&all, 24_000_000)[0];
        assert_eq!((part.ok, part.p50, part.p95, part.p99), (100, 50, 95, 99));
    }
}
