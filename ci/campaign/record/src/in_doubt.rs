//! Records, for a run of two-phase commit, the transactions that were *in doubt*: a node has
//! prepared them without hearing the decision, and keeps their data locked. The run's report says
//! two things about them:
//!
//! - `Termination` says whether all transactions were decided at the end of the run.
//! - `BlockedTxns` lists the transactions that were *blocked* during the run. A running node stayed
//!   in doubt although it had time to ask all others, and the coordinator was silent or cut off.
//!
//! The harness polls the status of every node, and feeds the responses to a `DoubtTracker`. Say
//! that n3 coordinates a transaction, and responds to no poll from 100 ms to 1,000 ms. n1 reports
//! the transaction as in doubt from 100 ms to 900 ms. If 600 ms are enough to ask the others, the
//! transaction was blocked. It was not if n3 kept responding and no partition separated the two.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use tribunal_nemesis::{FaultReport, Shape, node_name};
use tribunal_runtime::adapter::Transactions;

/// The time without a response after which a node counts as down or unreachable.
const SILENCE_MIN: Duration = Duration::from_millis(400);

/// The result of waiting, at the end of a run, until every transaction is decided.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Termination {
    /// The run ended before the check.
    #[default]
    Skipped,
    /// All transactions were decided after this time.
    Reached(Duration),
    /// Some transactions were still undecided after this time.
    Missed(Duration, OpenTxns),
}

/// The transactions that one poll of all nodes found unfinished.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct OpenTxns {
    /// The nodes in doubt, by transaction.
    pub in_doubt: BTreeMap<String, InDoubt>,
    /// The number of undecided transactions, by coordinator.
    pub undecided: BTreeMap<String, u64>,
    /// The nodes that did not report their transactions.
    pub silent: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct InDoubt {
    pub coordinator: String,
    pub nodes: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockedTxns {
    /// The time in doubt after which a transaction counts as blocked.
    pub after: Duration,
    /// One span for each blocked transaction, the longest first.
    pub intervals: Vec<BlockedSpan>,
}

/// A time during which a transaction was in doubt, in nanoseconds since the run began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BlockedSpan {
    pub transaction: String,
    pub coordinator: String,
    pub nodes: BTreeSet<String>,
    /// The time of the first response that reported the doubt.
    pub from_ns: u64,
    /// The first time at which none of `nodes` reported the doubt any more. `None` if one still
    /// does.
    pub until_ns: Option<u64>,
    /// The faults during the span that hit the coordinator, or separated it from one of `nodes`.
    pub faults: Vec<String>,
}

impl BlockedSpan {
    /// Returns whether a fault hit the coordinator, or separated it from a node in doubt.
    fn is_hit_by(&self, fault: &FaultReport) -> bool {
        // The targets of a partition are only one of its sides, so `separates` decides for those.
        let is_partition = fault.shape.is_some();
        let hits_coordinator = !is_partition && fault.targets.contains(&self.coordinator);
        let mut nodes = self.nodes.iter();
        overlaps(fault, self.from_ns, self.until_ns.unwrap_or(u64::MAX))
            && (hits_coordinator || nodes.any(|node| separates(fault, node, &self.coordinator)))
    }
}

/// Tracks the doubts of each node, and the times when it was silent.
#[derive(Debug, Default)]
pub struct DoubtTracker {
    /// The doubts that have not ended, by node and transaction.
    open: BTreeMap<(u8, String), DoubtSpan>,
    ended: Vec<((u8, String), DoubtSpan)>,
    /// For each node, the time of its last response to a poll.
    last_response_ns: BTreeMap<u8, u64>,
    /// For each node, its gaps between responses that were longer than [`SILENCE_MIN`].
    silences: BTreeMap<u8, Vec<(u64, u64)>>,
}

/// An unbroken time in which one node reported one transaction as in doubt.
#[derive(Clone, Debug)]
struct DoubtSpan {
    coordinator: u8,
    from_ns: u64,
    /// The time of the last response that reported the doubt.
    last_ns: u64,
    until_ns: Option<u64>,
}

impl DoubtTracker {
    /// Records a node's response to a poll, which came at `at_ns`.
    pub fn on_status(&mut self, node: u8, status: &Transactions, at_ns: u64) {
        let previous_ns = self.last_response_ns.insert(node, at_ns);
        let silent_since = previous_ns.filter(|previous| is_silence(*previous, at_ns));
        if let Some(since) = silent_since {
            self.silences.entry(node).or_default().push((since, at_ns));
        }

        // End the doubts that the node no longer reports. After a silence, end all its doubts. The
        // node may have been down and unable to ask the others, so that time must not count as
        // blocked. A doubt that it still reports begins again below.
        let was_silent = silent_since.is_some();
        let is_over = |(doubter, txn): &(u8, String)| {
            *doubter == node && (was_silent || !status.in_doubt.contains_key(txn))
        };
        for (key, mut doubt) in self.open.extract_if(.., |key, _| is_over(key)) {
            // After a silence, the doubt is known to have lasted only until its last report.
            doubt.until_ns = Some(if was_silent { doubt.last_ns } else { at_ns });
            self.ended.push((key, doubt));
        }

        for (name, coordinator) in &status.in_doubt {
            let doubt = self.open.entry((node, name.clone()));
            let doubt = doubt.or_insert(DoubtSpan {
                coordinator: *coordinator,
                from_ns: at_ns,
                last_ns: at_ns,
                until_ns: None,
            });
            doubt.last_ns = at_ns;
        }
    }

    /// Returns the blocked transactions, the longest first. A doubt counts if it lasted for at
    /// least `after`, and the coordinator was silent or cut off at some time during it.
    pub fn blocked(&self, after: Duration, faults: &[FaultReport]) -> BlockedTxns {
        // Join the doubts of all nodes about one transaction.
        let mut by_txn = BTreeMap::<&str, BlockedSpan>::new();
        let ended = self.ended.iter().map(|(key, doubt)| (key, doubt));
        for ((node, name), doubt) in ended.chain(&self.open) {
            let (node, coordinator) = (node_name(*node), node_name(doubt.coordinator));
            let until = doubt.until_ns.unwrap_or(doubt.last_ns);
            let lasted = u128::from(until - doubt.from_ns);
            let cuts_them_apart = |fault: &FaultReport| {
                overlaps(fault, doubt.from_ns, until) && separates(fault, &node, &coordinator)
            };
            let is_cut_off = self.is_silent(doubt.coordinator, doubt.from_ns, until)
                || faults.iter().any(cuts_them_apart);
            if lasted < after.as_nanos() || !is_cut_off {
                continue;
            }

            let interval = by_txn.entry(name).or_insert_with(|| BlockedSpan {
                transaction: name.clone(),
                coordinator,
                nodes: BTreeSet::new(),
                from_ns: doubt.from_ns,
                until_ns: doubt.until_ns,
                faults: Vec::new(),
            });
            interval.nodes.insert(node);
            interval.from_ns = interval.from_ns.min(doubt.from_ns);
            // If any node is still in doubt, the span has no end.
            let ends = interval.until_ns.zip(doubt.until_ns);
            interval.until_ns = ends.map(|(one, other)| one.max(other));
        }

        // Name the faults that caused each span.
        let mut intervals: Vec<BlockedSpan> = by_txn.into_values().collect();
        for interval in &mut intervals {
            let causes = faults.iter().filter(|fault| interval.is_hit_by(fault));
            let shown = causes.map(|fault| format!("{} {}", fault.fault, fault.targets.join(" ")));
            interval.faults = shown.collect();
        }

        let length = |it: &BlockedSpan| it.until_ns.map_or(u64::MAX, |until| until - it.from_ns);
        intervals.sort_by_key(|it| std::cmp::Reverse(length(it)));
        BlockedTxns { after, intervals }
    }

    /// Returns whether a node was silent at any time between `from` and `until`.
    fn is_silent(&self, node: u8, from: u64, until: u64) -> bool {
        let past = self.silences.get(&node).into_iter().flatten();
        let last = self
            .last_response_ns
            .get(&node)
            .copied()
            .unwrap_or_default();
        // A silence that has not ended is not in `silences` yet.
        let ongoing = is_silence(last, until).then_some((last, until));
        past.chain(&ongoing)
            .any(|(begin, end)| *begin < until && from < *end)
    }
}

fn is_silence(from: u64, until: u64) -> bool {
    u128::from(until.saturating_sub(from)) > SILENCE_MIN.as_nanos()
}

/// Returns whether a fault was in effect at any time between `from` and `until`.
fn overlaps(fault: &FaultReport, from: u64, until: u64) -> bool {
    let times = &fault.times;
    let began = match fault.crash {
        // Such a fault asks a node to crash after a certain output. The node runs normally until
        // then, so the fault counts only from the crash on.
        Some(_) => times.effective_ns.unwrap_or(u64::MAX),
        None => times.began_ns,
    };
    fault.effective && began < until && times.healed_ns.is_none_or(|healed| from < healed)
}

/// Returns whether a partition may separate two nodes. The result is certain only for a partition
/// with two sides.
fn separates(fault: &FaultReport, one: &str, other: &str) -> bool {
    let is_named = |node: &str| fault.targets.iter().any(|target| target == node);
    match fault.shape {
        None => false,
        // A bridge names the one node that keeps all its links. The others are cut into halves.
        Some(Shape::Bridge) => !is_named(one) && !is_named(other),
        // These name both ends of every link that they cut.
        Some(Shape::MajoritiesRing | Shape::Links) => is_named(one) && is_named(other),
        // All other shapes name one of their two sides.
        Some(_) => is_named(one) != is_named(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(names: &[&str]) -> Transactions {
        Transactions {
            undecided: 0,
            in_doubt: names.iter().map(|name| ((*name).to_owned(), 3)).collect(),
        }
    }

    const MS: u64 = 1_000_000;

    /// Feeds a tracker. Each item is a node, the transactions that it doubts, and the milliseconds
    /// in which it reports them every 50 ms.
    fn watched(answers: &[(u8, &[&str], std::ops::Range<u64>)]) -> DoubtTracker {
        let mut doubts = DoubtTracker::default();
        for (node, names, when) in answers {
            for at in when.clone().step_by(50) {
                doubts.on_status(*node, &said(names), at * MS);
            }
        }
        doubts
    }

    fn intervals(doubts: &DoubtTracker) -> Vec<BlockedSpan> {
        doubts.blocked(Duration::from_millis(600), &[]).intervals
    }

    #[test]
    fn a_transaction_is_blocked_from_its_first_doubt_to_its_last() {
        let doubts = watched(&[
            (3, &[], 0..101),
            (1, &["a", "b"], 100..150),
            (1, &["a"], 150..900),
            (1, &[], 900..950),
            (2, &["a"], 200..1_000),
            (2, &[], 1_000..1_050),
            (3, &[], 1_000..1_050),
        ]);
        let [interval] = &intervals(&doubts)[..] else {
            panic!("one transaction is blocked")
        };
        assert_eq!(interval.transaction, "a");
        assert_eq!(interval.coordinator, "n3");
        assert_eq!(interval.nodes.len(), 2);
        assert_eq!(interval.from_ns, 100 * MS);
        assert_eq!(interval.until_ns, Some(1_000 * MS));
    }

    #[test]
    fn a_node_that_hears_from_the_coordinator_is_not_blocked() {
        let doubts = watched(&[
            (3, &[], 0..1_100),
            (1, &["a"], 100..900),
            (1, &[], 900..950),
        ]);
        assert_eq!(intervals(&doubts), []);
    }

    #[test]
    fn a_node_that_does_not_run_is_not_blocked() {
        let doubts = watched(&[
            (3, &[], 0..50),
            (1, &["a"], 100..200),
            (1, &["a"], 1_500..1_600),
            (1, &[], 1_600..1_650),
        ]);
        assert_eq!(intervals(&doubts), []);
    }

    #[test]
    fn a_doubt_that_never_ends_has_no_end_time() {
        let doubts = watched(&[(3, &[], 0..50), (1, &["a"], 100..900)]);
        assert_eq!(intervals(&doubts)[0].until_ns, None);
    }
}
