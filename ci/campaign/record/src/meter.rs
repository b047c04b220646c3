//! Counts completed operations during a run, for progress lines, the final table and the checks of
//! liveness.
//!
//! Each completed operation is reported twice: to `record`, which counts it by its name, its phase
//! and the active faults, and to `record_at_node`, which counts it for the node that it was sent
//! to. The main phases are the load, with its faults, and the final reads after it.
//!
//! The module `outages` tracks the times in which clients tried and no operation succeeded.

mod outages;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use hdrhistogram::Histogram;
use tribunal_report::counts::{Availability, ByOperation, Latencies, OpCounts};
use tribunal_report::outages::OutageLog;
use tribunal_report::phase::Phase;
use tribunal_runtime::adapter::{Completion, NodeNumber};

use super::errors::{CommonError, ErrorTally};
use super::followers::LastResponses;

/// Operations are counted under each *condition* that held at their invocation. A condition is the
/// name of an active fault, or this text.
pub const NO_FAULT: &str = "no fault";

/// The upper bound of the latency histogram, in microseconds. Slower operations count as this slow.
const SLOWEST_US: u64 = 600_000_000;

/// The shortest latency at which an error counts as a timeout. A quicker error comes from the node
/// or from a broken connection, since timeouts are hardly ever set lower.
const TIMEOUT_MIN: Duration = Duration::from_millis(200);

/// Nodes usually turn clients away if they fail more than one in this many requests. A sharded
/// system exceeds that share: even if three of four nodes have each key, a quarter of the requests
/// go to a node without it.
const REFUSALS_DIVISOR: u64 = 5;

/// The outcomes of the operations in one phase, or under one condition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PhaseCounts {
    pub counts: OpCounts,
    /// The counts without the `refusable` operations; see `OpSample`.
    unrefusable: OpCounts,
}

impl PhaseCounts {
    /// Returns the successful share of the operations that a healthy system would always carry out.
    pub fn availability(self) -> Option<f64> {
        let total = self.unrefusable.total();
        if total == 0 {
            return None;
        }
        Some(self.unrefusable.ok as f64 / total as f64)
    }

    fn add(&mut self, sample: &OpSample<'_>) {
        self.counts.add(sample.completion);
        if !sample.refusable {
            self.unrefusable.add(sample.completion);
        }
    }
}

/// The outcomes of the operations with one name.
struct OpStats {
    counts: OpCounts,
    ok_latency_us: Histogram<u32>,
    errors: ErrorTally,
}

/// The responses to the operations that were sent to a node.
#[derive(Clone, Debug, Default)]
pub struct NodeOutcomes {
    /// The number of results, and of failures that the workload expects, as when a lock is taken.
    pub successes: u64,
    /// The number of other definite failures. An unknown outcome counts as neither.
    pub errors: u64,
    pub last_error: String,
}

/// Counts a run's operations by node, name, phase and active fault, and tracks the outages.
#[derive(Default)]
pub struct LoadMeter {
    by_node: BTreeMap<NodeNumber, NodeOutcomes>,
    /// Each node's latest response, by which followers that refuse clients are told from broken
    /// nodes.
    pub last_responses: LastResponses,
    /// By the operation's name, which is `f` in a history.
    by_f: BTreeMap<String, OpStats>,
    by_phase: BTreeMap<Phase, PhaseCounts>,
    by_condition: BTreeMap<String, PhaseCounts>,
    pub all: OpCounts,
    /// The number of operations that timed out, in their client or in the system.
    pub timeouts: u64,
    /// The operations before the first fault, except `refusable` ones. Their failures show whether
    /// healthy nodes turn clients away.
    before_faults: OpCounts,
    pub first_ok: Option<Duration>,
    /// The times in which a scenario may have stopped the service without a fault: with its
    /// commands, or with nodes that it has not started yet. Like a fault, such a time explains an
    /// outage.
    pub interventions: Vec<Range<Duration>>,
    /// The outages of the whole cluster.
    outages: OutageLog,
    /// The outages of reads. This field and the next two count only the successes and failures of
    /// the load.
    pub read_outages: OutageLog,
    pub write_outages: OutageLog,
    pub load_writes: u64,
}

/// A completed operation.
pub struct OpSample<'a> {
    pub f: &'a str,
    pub is_write: bool,
    /// True if the operation may fail in a healthy system, as a `cas` does that finds another
    /// value.
    pub refusable: bool,
    /// The phase in which the operation completed.
    pub phase: Phase,
    /// The faults that were active when the operation was invoked.
    pub conditions: &'a [String],
    /// The time of completion, since the run began.
    pub at: Duration,
    pub latency: Duration,
    pub completion: &'a Completion,
}

impl OpSample<'_> {
    fn is_timeout(&self) -> bool {
        let has_failed = matches!(self.completion, Completion::Fail(_) | Completion::Info(_));
        has_failed && self.latency >= TIMEOUT_MIN
    }
}

impl LoadMeter {
    pub fn record(&mut self, sample: &OpSample<'_>) {
        self.all.add(sample.completion);
        self.timeouts += u64::from(sample.is_timeout());

        // `last_responses` has to know about the first fault too, so both share its flag.
        self.last_responses.has_had_fault |= sample.conditions != [NO_FAULT];
        let is_before_faults = !self.last_responses.has_had_fault && sample.phase <= Phase::Load;
        if is_before_faults && !sample.refusable {
            self.before_faults.add(sample.completion);
        }

        self.by_phase.entry(sample.phase).or_default().add(sample);
        for condition in sample.conditions {
            let tally = self.by_condition.entry(condition.clone());
            tally.or_default().add(sample);
        }

        let stats = self
            .by_f
            .entry(sample.f.to_owned())
            .or_insert_with(|| OpStats {
                counts: OpCounts::default(),
                ok_latency_us: Histogram::new_with_bounds(1, SLOWEST_US, 3)
                    .expect("the bounds are in order"),
                errors: ErrorTally::default(),
            });

        stats.counts.add(sample.completion);
        match sample.completion {
            Completion::Ok(_) => {
                let us = u64::try_from(sample.latency.as_micros()).unwrap_or(SLOWEST_US);
                stats.ok_latency_us.saturating_record(us);
            }
            Completion::Fail(why) | Completion::Refused(why) | Completion::Info(why) => {
                stats.errors.add(why);
            }
        }

        self.update_cluster_outages(sample);
        self.update_read_or_write_outages(sample);
    }

    /// Returns the most frequent error of the operations with this name.
    pub fn common_error(&self, f: &str) -> Option<CommonError> {
        self.by_f.get(f)?.errors.most_frequent().cloned()
    }

    /// Returns the median latency of the slowest kind of operation.
    pub fn usual_latency(&self) -> Duration {
        let latencies = self.by_f.values().map(|stats| &stats.ok_latency_us);
        let medians = latencies.map(|all| all.value_at_quantile(0.5));
        Duration::from_micros(medians.max().unwrap_or(0))
    }

    /// Counts the outcome of an operation that was sent to a node. `is_answer` is true for a
    /// result, and for a failure that the workload expects.
    pub fn record_at_node(&mut self, node: NodeNumber, completion: &Completion, is_answer: bool) {
        self.last_responses.record(node, completion, is_answer);
        let outcomes = self.by_node.entry(node).or_default();
        if is_answer {
            outcomes.successes += 1;
        } else if let Completion::Fail(why) | Completion::Refused(why) = completion {
            outcomes.errors += 1;
            outcomes.last_error.clone_from(why);
        }
    }

    /// Returns whether nodes turned many clients away without any fault, as shards and standbys do.
    /// A `refusable` operation fails because of the data, and so does not count here.
    pub fn are_refusals_usual(&self) -> bool {
        REFUSALS_DIVISOR * self.before_faults.fail > self.before_faults.total()
    }

    pub fn by_node(&self) -> &BTreeMap<NodeNumber, NodeOutcomes> {
        &self.by_node
    }

    pub fn by_operation(&self) -> Vec<ByOperation> {
        let ms = |us: u64| us as f64 / 1e3;
        let latencies = |all: &Histogram<u32>| Latencies {
            p50: ms(all.value_at_quantile(0.50)),
            p95: ms(all.value_at_quantile(0.95)),
            p99: ms(all.value_at_quantile(0.99)),
            max: ms(all.max()),
        };
        let one = |(f, stats): (&String, &OpStats)| ByOperation {
            f: f.clone(),
            counts: stats.counts,
            latency_ms: (stats.counts.ok > 0).then(|| latencies(&stats.ok_latency_us)),
        };
        self.by_f.iter().map(one).collect()
    }

    pub fn phase(&self, phase: Phase) -> PhaseCounts {
        self.by_phase.get(&phase).copied().unwrap_or_default()
    }

    /// Returns the names of up to `most` operations, those with the most successes first.
    pub fn most_frequent(&self, most: usize) -> Vec<String> {
        let successful = self.by_f.iter().filter(|(_, it)| it.counts.ok > 0);
        let mut ranking: Vec<(u64, &String)> =
            successful.map(|(f, it)| (it.counts.ok, f)).collect();
        ranking.sort_unstable_by(|one, other| other.cmp(one));
        let top = ranking.into_iter().take(most);
        top.map(|(_, f)| f.clone()).collect()
    }

    pub fn by_fault(&self) -> Vec<Availability> {
        let one = |(condition, tally): (&String, &PhaseCounts)| Availability {
            during: condition.clone(),
            counts: tally.counts,
            availability: tally.availability(),
        };
        self.by_condition.iter().map(one).collect()
    }
}

#[cfg(test)]
mod tests {
    use tribunal_histories::Value;

    use super::*;

    fn count(meter: &mut LoadMeter, at_ms: u64, completion: Completion) {
        meter.record(&OpSample {
            is_write: false,
            f: "read",
            refusable: false,
            phase: Phase::Load,
            conditions: &["kill".to_owned()],
            at: Duration::from_millis(at_ms),
            latency: Duration::from_millis(4),
            completion: &completion,
        });
    }

    #[test]
    fn operations_are_counted_by_kind_phase_and_open_fault() {
        let mut meter = LoadMeter::default();
        count(&mut meter, 10, Completion::Ok(Value::Null));
        count(&mut meter, 15, Completion::Info("timeout".to_owned()));
        count(&mut meter, 90, Completion::Ok(Value::Null));
        let expected = OpCounts {
            ok: 2,
            fail: 0,
            info: 1,
        };
        assert_eq!(meter.all, expected);
        assert_eq!(meter.phase(Phase::Load).counts, expected);
        assert_eq!(meter.by_fault()[0].counts, expected);
        assert_eq!(meter.phase(Phase::Load).availability(), Some(2.0 / 3.0));
        // The outage counts from the invocation of the next operation.
        assert_eq!(meter.longest_without_ok(), Duration::from_millis(79));
        count(&mut meter, 5000, Completion::Ok(Value::Null));
        assert_eq!(meter.longest_without_ok(), Duration::from_millis(79));
        // An outage that never ends counts as well.
        for at_ms in [5204, 5500, 6200] {
            count(&mut meter, at_ms, Completion::Info("timeout".to_owned()));
        }
        assert_eq!(meter.longest_without_ok(), Duration::from_millis(1000));
        count(&mut meter, 6300, Completion::Ok(Value::Null));
        for (from, until, outage) in [
            (0, 5199, 0),
            (5000, 5200, 1100),
            (6299, 9000, 1100),
            (6300, 9000, 0),
        ] {
            let [from, until, outage] = [from, until, outage].map(Duration::from_millis);
            assert_eq!(meter.outages.longest_during(from, until), outage);
        }
        let latency = meter.by_operation()[0].latency_ms.unwrap();
        assert!((3.9..4.1).contains(&latency.p50));
    }

    #[test]
    fn a_write_that_hangs_beyond_an_outage_shows_its_length() {
        let (ok, timeout) = (
            Completion::Ok(Value::Null),
            Completion::Info("timeout".to_owned()),
        );
        let mut meter = LoadMeter::default();
        for (invoked_ms, completed_ms, completion, phase, longest_ms) in [
            (990, 1000, &ok, Phase::Load, 10),
            (1590, 1600, &ok, Phase::Load, 10),
            (1100, 1700, &timeout, Phase::Load, 500),
            (900, 1900, &timeout, Phase::FinalReads, 600),
            (2000, 9000, &ok, Phase::FinalReads, 600),
        ] {
            meter.record(&OpSample {
                f: "write",
                is_write: true,
                refusable: false,
                phase,
                conditions: &[],
                at: Duration::from_millis(completed_ms),
                latency: Duration::from_millis(completed_ms - invoked_ms),
                completion,
            });
            assert_eq!(meter.write_outages.longest().as_millis(), longest_ms);
            if phase == Phase::Load {
                assert_eq!(meter.longest_without_ok().as_millis(), longest_ms);
            }
        }
    }

    #[test]
    fn the_outages_of_a_load_include_the_first_and_the_open_one() {
        let mut meter = LoadMeter::default();
        for (failed_ms, served_ms) in [(1004, 3000), (5004, 5500)] {
            count(&mut meter, failed_ms, Completion::Fail("down".to_owned()));
            count(&mut meter, served_ms, Completion::Ok(Value::Null));
        }
        let outages_ms = |from_ms, until_ms| -> Vec<(u128, u128)> {
            let load = Duration::from_millis(from_ms)..Duration::from_millis(until_ms);
            let outages = meter.outages_in(load).into_iter();
            outages
                .map(|it| (it.start.as_millis(), it.end.as_millis()))
                .collect()
        };

        assert_eq!(outages_ms(0, 5510), [(1000, 3000), (5000, 5500)]);
        assert_eq!(
            outages_ms(2000, 9000),
            [(2000, 3000), (5000, 5500), (5500, 9000)]
        );
        // No operation had taken effect before the longest outage.
        assert_eq!(meter.longest_without_ok(), Duration::from_millis(2000));
    }
}
