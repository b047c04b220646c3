//! A *ladder*: a soak's series of ever longer outages of one node, until the node does something
//! new on its return. That is a new *moment*: a kind of file operation or log line. Later runs, the
//! *targeted* ones, inject faults at those moments.
//!
//! Whether an outage was long enough for a snapshot shows only in what the node does afterwards.
//!
//! In every third ladder, the leader is killed or paused three times meanwhile. A system with a
//! single node gets 25 s of full load, and one restart.

use tribunal_histories::Value;
use tribunal_nemesis::{FaultKind, Node, node_name};
use tribunal_plan::Plan;
use tribunal_report::counts::OUTAGE;
use tribunal_report::moments::{LoadChoice, MomentLead, Outage};
use tribunal_report::run::RunReport;
use tribunal_workload::{Sizes, TESTS_ONLY};

/// The outages of the first run, in seconds. The shortest shows what a node does on any return.
const FIRST_OUTAGES: &[u16] = &[1, 4, 12];

/// The outage of a system with a single node. It is short, since nothing happens while that node is
/// away.
const OUTAGES_OF_ONLY_NODE: &[u16] = &[1];

/// The number of operations that the single outage of the second run lasts for, within the bounds
/// `LAST_SECONDS`. Stores keep some thousands of entries for a node that lags: etcd 5,000, for
/// example.
const LAST_OPERATIONS: f64 = 10_000.0;
const LAST_SECONDS: (f64, f64) = (30.0, 75.0);

/// One in this many ladders also disturbs the leader.
const LEADER_CHANGES_PERIOD: usize = 3;

/// The faults that keep a node away take turns in this order.
const KINDS: [FaultKind; 4] = [
    FaultKind::Kill,
    FaultKind::Partition,
    FaultKind::Terminate,
    FaultKind::Pause,
];

#[derive(Clone, Debug)]
pub struct Ladder {
    node: Node,
    fault: FaultKind,
    load: LoadChoice,
    pub has_leader_changes: bool,
    /// The outages of the ladder's next run, in seconds.
    lengths: Vec<u16>,
    /// True if the ladder's next run comes before any targeted run.
    pub is_urgent: bool,
    has_failed_to_start: bool,
}

impl Ladder {
    /// Returns the ladder with this number, or `None` if no fault may keep its node away. The last
    /// node comes first, because it is seldom a primary.
    pub fn begin(usual: &Plan, number: usize, load: LoadChoice) -> Option<Ladder> {
        let count = usize::from(usual.system.nodes);
        let node = (count - number % count) as Node;
        let allowed = usual.kinds_for(node);
        let kinds = Vec::from_iter(KINDS.into_iter().filter(|kind| allowed.contains(kind)));

        // `number / count` counts the passes through all nodes. Adding it gives each node each kind
        // of fault, and the changes of leaders, even if the counts have common factors.
        let turn = number % count + number / count;
        let is_leaders_turn = turn % LEADER_CHANGES_PERIOD == 1;
        Some(Ladder {
            node,
            fault: kinds[turn.checked_rem(kinds.len())?],
            load,
            has_leader_changes: is_leaders_turn && usual.leader_of(node).is_some(),
            lengths: if count == 1 {
                OUTAGES_OF_ONLY_NODE
            } else {
                FIRST_OUTAGES
            }
            .to_vec(),
            is_urgent: false,
            has_failed_to_start: false,
        })
    }

    /// Returns the ladder's node and load as a *lead*, the conditions that bring moments about. It
    /// has no outage.
    pub fn lead(&self) -> MomentLead {
        MomentLead {
            node: node_name(self.node),
            load: self.load.clone(),
            outage: None,
            first: None,
        }
    }

    /// Returns the outages of the ladder's next run.
    pub fn outages(&self) -> Vec<Outage> {
        let outages = self.lengths.iter().map(|seconds| Outage {
            node: node_name(self.node),
            fault: self.fault,
            seconds: *seconds,
            has_leader_changes: self.has_leader_changes,
            is_under_way: false,
        });
        outages.collect()
    }

    /// Returns the ladder's next step after a run, or `None` if it is over. `novel` has the leads
    /// that showed new file operations.
    pub fn next(&self, report: &RunReport, novel: &[MomentLead]) -> Option<Ladder> {
        // A cluster that did not start has shown nothing. If that repeats, its settings may be to blame.
        if report.load_phase().is_none() {
            if self.has_failed_to_start {
                return None;
            }
            return Some(Ladder {
                is_urgent: false,
                has_failed_to_start: true,
                ..self.clone()
            });
        }

        // It is unknown how much the user's tests write, or whether they can write without this
        // node.
        let has_only_tests = report.workload == TESTS_ONLY.name;
        if self.lengths != FIRST_OUTAGES || has_only_tests || self.has_stalled(report) {
            return None;
        }

        // Only the return from the longest outage counts. The others are less than half as long.
        let has_new_return = novel
            .iter()
            .any(|lead| lead.is_return_after(self.longest() / 2));
        self.with_last_outage(report.ok_per_second, has_new_return)
    }

    /// Returns the ladder with its last, long outage. `None` if the node has already missed enough
    /// operations, and has shown something new.
    fn with_last_outage(&self, ok_per_second: f64, has_new_return: bool) -> Option<Ladder> {
        let seconds = LAST_OPERATIONS / ok_per_second;
        if has_new_return && seconds <= f64::from(self.longest()) {
            return None;
        }

        // If the node would miss too few operations, switch to small values, which give the most.
        // Otherwise it may have missed too few bytes or too little time, so keep the sizes.
        let mut load = self.load.clone();
        let lacks_operations = seconds > LAST_SECONDS.0;
        if lacks_operations {
            load.sizes = Sizes::Small.to_string();
        }
        Some(Ladder {
            load,
            lengths: vec![seconds.clamp(LAST_SECONDS.0, LAST_SECONDS.1) as u16],
            // The new file operations may only be a new segment of the node's log, and not a
            // snapshot. So the long outage still comes. It can wait if the node has missed enough
            // for a snapshot.
            is_urgent: !has_new_return || lacks_operations,
            ..self.clone()
        })
    }

    fn longest(&self) -> u16 {
        self.lengths.iter().copied().max().unwrap_or(0)
    }

    /// Returns whether the cluster was down for over half of the longest outage. A node falls
    /// behind only while the others serve.
    fn has_stalled(&self, report: &RunReport) -> bool {
        let half_ms = i64::from(self.longest()) * 500;
        let mut stalls = report
            .faults
            .iter()
            .filter_map(|it| it.evidence.facts.get(OUTAGE));
        stalls.any(|ms| matches!(ms, Value::Int(ms) if *ms > half_ms))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tribunal_plan::testing::resolved;

    use super::*;

    #[test]
    fn every_node_is_away_during_changes_of_leaders() {
        let usual = resolved(json!({ "system": "raft", "nodes": 3 })).unwrap();
        let ladders = (0..9).filter_map(|it| Ladder::begin(&usual, it, LoadChoice::default()));
        let away = ladders.filter(|it| it.has_leader_changes).map(|it| it.node);
        assert_eq!(Vec::from_iter(away), [2, 3, 1]);
    }

    #[test]
    fn the_last_outage_makes_up_for_what_the_first_ones_lacked() {
        let usual = resolved(json!({ "system": "raft" })).unwrap();
        let load = LoadChoice {
            sizes: Sizes::Mixed.to_string(),
            ..LoadChoice::default()
        };
        let first = Ladder::begin(&usual, 0, load).unwrap();
        let last = |ok_per_second, has_new_return| {
            let last = first.with_last_outage(ok_per_second, has_new_return)?;
            Some((last.lengths, last.load.sizes, last.is_urgent))
        };

        assert_eq!(last(200.0, false), Some((vec![50], "small".into(), true)));
        assert_eq!(last(200.0, true), Some((vec![50], "small".into(), true)));
        assert_eq!(last(500.0, true), Some((vec![30], "mixed".into(), false)));
        assert_eq!(last(2_000.0, false), Some((vec![30], "mixed".into(), true)));
        assert_eq!(last(2_000.0, true), None);
    }
}
