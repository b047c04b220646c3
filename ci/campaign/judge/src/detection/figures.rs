//! Reports the times until failure detectors suspect a failure, as a table and as JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use tribunal_plan::checks::detection_limit;
use tribunal_report::run::CheckTable;

use super::DetectionRun;

const TITLES: [&str; 8] = [
    "fault",
    "count",
    "unnoticed",
    "noticed first, ms",
    "by all, ms",
    "judged",
    "false",
    "lasting, ms",
];

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct DetectorPromise {
    pub within_ms: u64,
    /// True if a node's opinion of another node does not depend on third nodes.
    pub pairwise: bool,
}

/// The figures for one kind of fault.
#[derive(Default)]
pub struct DetectionStats {
    pub faults: u64,
    /// The number of faults that no node suspected in time, although one should have.
    pub unnoticed: u64,
    /// For each fault, the time until the first node suspected it. `last` has the time until every
    /// node did.
    pub first: Vec<u64>,
    pub last: Vec<u64>,
    /// The number of pairs of a watching node and a failed node that could be checked.
    pub judged: u64,
    /// The number of pairs whose watching node gave no usable response between its deadline and the
    /// heal.
    pub unasked: u64,
    /// The lengths of the false suspicions that began during such a fault.
    pub mistakes: Vec<u64>,
}

pub type StatsByFault = BTreeMap<&'static str, DetectionStats>;

/// A summary of durations, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
struct Percentiles {
    min: f64,
    median: f64,
    p95: f64,
    max: f64,
}

impl Percentiles {
    /// Computes the percentiles of lengths in nanoseconds, by the nearest rank. `None` if there are
    /// none.
    fn new(lengths: &[u64]) -> Option<Percentiles> {
        let mut lengths = lengths.to_vec();
        lengths.sort_unstable();
        let last = lengths.len().checked_sub(1)?;
        let rank = |percent: usize| (lengths.len() * percent).div_ceil(100).max(1) - 1;
        let at = |place: usize| lengths[place.min(last)] as f64 / 1e6;
        Some(Percentiles {
            min: at(0),
            median: at(rank(50)),
            p95: at(rank(95)),
            max: at(last),
        })
    }

    fn cell(lengths: &[u64]) -> String {
        match Percentiles::new(lengths) {
            Some(Percentiles {
                min,
                median,
                p95,
                max,
            }) => format!("{min:.0} / {median:.0} / {p95:.0} / {max:.0}"),
            None => "–".to_owned(),
        }
    }
}

impl DetectionStats {
    /// Adds a fault, given the time that each pair needed to notice it. A pair that never did has
    /// `None`.
    pub fn add_delays(&mut self, delays: Vec<Option<u64>>) {
        if !delays.is_empty() && delays.iter().all(Option::is_none) {
            self.unnoticed += 1;
        }
        self.first.extend(delays.iter().flatten().min());
        // "By all" has a time only if every pair noticed the fault.
        let of_all: Option<Vec<u64>> = delays.into_iter().collect();
        self.last
            .extend(of_all.and_then(|all| all.into_iter().max()));
    }

    fn to_json(&self, kind: &str) -> serde_json::Value {
        let lasting = Percentiles::new(&self.mistakes);
        json!({
            "fault": kind,
            "count": self.faults,
            "unnoticed": self.unnoticed,
            "first_ms": Percentiles::new(&self.first),
            "last_ms": Percentiles::new(&self.last),
            "judged": self.judged,
            "unasked": self.unasked,
            "false_suspicions": { "count": self.mistakes.len(), "lasting_ms": lasting },
        })
    }

    /// Returns the cells of a row below [`TITLES`].
    fn to_row(&self, kind: &str) -> Vec<String> {
        vec![
            kind.to_owned(),
            self.faults.to_string(),
            self.unnoticed.to_string(),
            Percentiles::cell(&self.first),
            Percentiles::cell(&self.last),
            self.judged.to_string(),
            self.mistakes.len().to_string(),
            Percentiles::cell(&self.mistakes),
        ]
    }
}

pub fn figures(facts: &DetectionRun<'_>, stats: &StatsByFault) -> CheckTable {
    let mut by_fault = Vec::new();
    let mut rows = vec![TITLES.map(str::to_owned).to_vec()];
    for (kind, stats) in stats {
        by_fault.push(stats.to_json(kind));
        rows.push(stats.to_row(kind));
    }

    let promise = facts.detects.map(|detects| DetectorPromise {
        within_ms: detects.within.as_millis() as u64,
        pairwise: detects.pairwise,
    });
    let allowed = facts.detects.map(|detects| detection_limit(detects.within));
    CheckTable {
        data: json!({
            "promise": promise,
            "allowed_ms": allowed.map(|limit| limit.as_millis() as u64),
            "healed_ns": facts.healed,
            "by_fault": by_fault,
        }),
        title: "time until a failure is suspected: min / median / p95 / max".to_owned(),
        rows,
    }
}
