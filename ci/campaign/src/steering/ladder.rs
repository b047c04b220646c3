//! Plans the runs in which a soak tries to make a node need a snapshot. Installing one is rare and
//! delicate work, so its file operations are good trigger points for later runs.
//!
//! The soak does not know how far a node must fall behind for that. So a *ladder* keeps one node
//! away for longer and longer, under full load. Success shows only afterwards: the node returns,
//! and performs file operations of a kind that the soak has not seen before. A ladder has at most
//! two runs:
//!
//! 1. Outages of 1, 4 and 12 s.
//! 2. One outage of 30 to 75 s, unless the first run was clearly enough.
//!
//! An *outage* here is the absence of that one node. Ladders take turns through the nodes and the
//! kinds of fault. In every third, the leader is also killed or paused during the outages. A system
//! with a single node gets only one run, with one short outage.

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

/// The number of operations that the node should miss in the second run. Stores keep some thousands
/// of entries for a node that lags: etcd 5,000, for example.
const OPERATIONS_TO_MISS: f64 = 10_000.0;

/// The shortest and the longest outage of the second run, in seconds.
const SECOND_OUTAGE_SECONDS: (f64, f64) = (30.0, 75.0);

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
    /// The node that is kept away, and the fault that does it.
    node: Node,
    fault: FaultKind,
    /// The workload, the sizes of values, and the system's settings.
    load: LoadChoice,
    /// True if the leader is killed or paused during the outages.
    pub has_leader_changes: bool,
    /// The outages of the ladder's next run, in seconds.
    lengths: Vec<u16>,
    /// True if the ladder's next run should come before the soak spends runs on the trigger points
    /// that it has so far.
    pub is_urgent: bool,
    /// True if the cluster did not start in an earlier run of this ladder.
    has_failed_to_start: bool,
}

impl Ladder {
    /// Returns the ladder with this number, from 0. `None` if the user's plan, `usual`, allows no
    /// fault that keeps its node away. The last node comes first, because it is seldom a primary.
    pub fn begin(usual: &Plan, number: usize, load: LoadChoice) -> Option<Ladder> {
        let count = usize::from(usual.system.nodes);
        let node = (count - number % count) as Node;
        let allowed = usual.kinds_for(node);
        let kinds = Vec::from_iter(KINDS.into_iter().filter(|kind| allowed.contains(kind)));

        // `turn` selects the kind of fault, and whether leaders change. With `number` itself, a
        // node of four would get the same of the four kinds every time. So each pass through the
        // nodes begins one turn later: 0, 1, 2, 3, then 1, 2, 3, 4, and so on.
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

    /// Returns the ladder's node and load, without any fault. A `MomentLead` describes the
    /// conditions that lead to a trigger point.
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

    /// Returns the ladder for the next run, or `None` if it is over. `novel` has the conditions
    /// under which the finished run has shown new kinds of file operation.
    pub fn next(&self, report: &RunReport, novel: &[MomentLead]) -> Option<Ladder> {
        // A cluster that did not start has shown nothing, so try once more. If that repeats, its
        // settings may be to blame.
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

        // Only a run with the first outages can have a successor. The other runs are a second run,
        // or the only one for a system with a single node.
        let was_last_run = self.lengths != FIRST_OUTAGES;
        // It is unknown how much the user's tests write, or whether they can write without this
        // node.
        let has_only_tests = report.workload == TESTS_ONLY.name;
        if was_last_run || has_only_tests || self.has_stalled(report) {
            return None;
        }

        // New file operations suggest a snapshot only if they came on the return from the longest
        // outage. Half of its length separates that from the others: 6 s, against 1 and 4 s.
        let has_new_file_operations = novel
            .iter()
            .any(|lead| lead.is_return_after(self.longest() / 2));
        self.second_run(report.ok_per_second, has_new_file_operations)
    }

    /// Plans the second run. `has_new_file_operations` is true if the node made new kinds of file
    /// operation when it returned in the first. That may have been a snapshot, or only a new
    /// segment of its log. So the decision also depends on the time in which the node misses
    /// `OPERATIONS_TO_MISS`:
    ///
    /// | that time | with new file operations | without |
    /// |---|---|---|
    /// | up to 12 s | no second run | urgent |
    /// | up to 30 s | not urgent | urgent |
    /// | longer | urgent, with small values | urgent, with small values |
    fn second_run(&self, ok_per_second: f64, has_new_file_operations: bool) -> Option<Ladder> {
        let seconds = OPERATIONS_TO_MISS / ok_per_second;
        // The node has already missed enough, so the new operations were probably a snapshot.
        if has_new_file_operations && seconds <= f64::from(self.longest()) {
            return None;
        }

        // In a slow system, switch to small values, which give the most operations a second. A fast
        // system does not lack operations. It may need more bytes or more time for a snapshot, so
        // keep its sizes.
        let (shortest, longest) = SECOND_OUTAGE_SECONDS;
        let mut load = self.load.clone();
        let lacks_operations = seconds > shortest;
        if lacks_operations {
            load.sizes = Sizes::Small.to_string();
        }
        Some(Ladder {
            load,
            lengths: vec![seconds.clamp(shortest, longest) as u16],
            is_urgent: !has_new_file_operations || lacks_operations,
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
        // This fact of a fault is the longest time during it in which no operation succeeded at any
        // node.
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
        let last = |ok_per_second, has_new_file_operations| {
            let last = first.second_run(ok_per_second, has_new_file_operations)?;
            Some((last.lengths, last.load.sizes, last.is_urgent))
        };

        assert_eq!(last(200.0, false), Some((vec![50], "small".into(), true)));
        assert_eq!(last(200.0, true), Some((vec![50], "small".into(), true)));
        assert_eq!(last(500.0, true), Some((vec![30], "mixed".into(), false)));
        assert_eq!(last(2_000.0, false), Some((vec![30], "mixed".into(), true)));
        assert_eq!(last(2_000.0, true), None);
    }
}
