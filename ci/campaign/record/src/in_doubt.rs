//! Transactions in doubt: a node has prepared them without hearing the decision, and keeps their data
//! locked.
//!
//! A transaction is blocked if a running node stays in doubt after it had time to ask all others,
//! while the coordinator is silent or cut off.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;
use tribunal_nemesis::{FaultReport, Shape, node_name};
use tribunal_runtime::adapter::Transactions;

/// The time without a response after which a node counts as down or unreachable.
const SILENCE_MIN: Duration = Duration::from_millis(400);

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

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct OpenTxns {
    /// The nodes in doubt, by transaction.
    pub in_doubt: BTreeMap<String, InDoubt>,
    /// The number of undecided transactions, by coordinator.
    pub undecided: BTreeMap<String, u64>,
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
    /// The first time at which none of `nodes` reported the doubt any more.
    pub until_ns: Option<u64>,
    /// The faults on these nodes or on the coordinator during the span.
    pub faults: Vec<String>,
}

impl BlockedSpan {
    /// Returns whether a fault hit the coordinator, or separated it from a node in doubt.
    fn is_hit_by(&self, fault: &FaultReport) -> bool {
        let hits = fault.shape.is_none() && fault.targets.contains(&self.coordinator);
        let mut nodes = self.nodes.iter();
        overlaps(fault, self.from_ns, self.until_ns.unwrap_or(u64::MAX))
            && (hits || nodes.any(|node| separates(fault, node, &self.coordinator)))
    }
}

/// Tracks the doubts of each node, and the times when it was silent.
#[derive(Debug, Default)]
pub struct DoubtTracker {
    /// The doubts that have not ended, by node and transaction.
    open: BTreeMap<(u8, String), DoubtSpan>,
    ended: Vec<((u8, String), DoubtSpan)>,
    last_answer: BTreeMap<u8, u64>,
    /// For each node, its gaps between responses that were longer than [`SILENCE_MIN`].
    silences: BTreeMap<u8, Vec<(u64, u64)>>,
}

#[derive(Clone, Debug)]
struct DoubtSpan {
    coordinator: u8,
    from_ns: u64,
    /// The time of the last response that reported the doubt.
    last_ns: u64,
    until_ns: Option<u64>,
}

impl DoubtTracker {
    pub fn on_status(&mut self, node: u8, status: &Transactions, at_ns: u64) {
        let before = self.last_answer.insert(node, at_ns);
        let silent = before.filter(|before| is_silence(*before, at_ns));
        if let Some(before) = silent {
            self.silences.entry(node).or_default().push((before, at_ns));
        }

        // A silent node may not have asked the others, so its doubt starts again.
        let is_over = |(of, name): &(u8, String)| {
            *of == node && (silent.is_some() || !status.in_doubt.contains_key(name))
        };
        for (key, mut doubt) in self.open.extract_if(.., |key, _| is_over(key)) {
            // After a silence, the doubt is known to have lasted only until its last report.
            doubt.until_ns = Some(silent.map_or(at_ns, |_| doubt.last_ns));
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

    /// Returns the transactions that were blocked for longer than `after`, the longest first.
    pub fn blocked(&self, after: Duration, faults: &[FaultReport]) -> BlockedTxns {
        // Join the doubts of all nodes about one transaction.
        let mut all = BTreeMap::<&str, BlockedSpan>::new();
        let over = self.ended.iter().map(|(key, doubt)| (key, doubt));
        for ((node, name), doubt) in over.chain(&self.open) {
            let (node, coordinator) = (node_name(*node), node_name(doubt.coordinator));
            let until = doubt.until_ns.unwrap_or(doubt.last_ns);
            let lasted = u128::from(until - doubt.from_ns);
            let apart = |fault: &FaultReport| {
                overlaps(fault, doubt.from_ns, until) && separates(fault, &node, &coordinator)
            };
            let is_cut_off =
                self.is_silent(doubt.coordinator, doubt.from_ns, until) || faults.iter().any(apart);
            if lasted < after.as_nanos() || !is_cut_off {
                continue;
            }

            // `Some(0)` is the neutral start for the maximum below. `None` would mean no end.
            let interval = all.entry(name).or_insert_with(|| BlockedSpan {
                transaction: name.clone(),
                coordinator,
                nodes: BTreeSet::new(),
                from_ns: doubt.from_ns,
                until_ns: Some(0),
                faults: Vec::new(),
            });
            interval.nodes.insert(node);
            interval.from_ns = interval.from_ns.min(doubt.from_ns);
            // If any node is still in doubt, the span has no end.
            let ends = interval.until_ns.zip(doubt.until_ns);
            interval.until_ns = ends.map(|(one, other)| one.max(other));
        }

        // Name the faults that caused each span.
        let mut intervals: Vec<BlockedSpan> = all.into_values().collect();
        for interval in &mut intervals {
            let met = faults.iter().filter(|fault| interval.is_hit_by(fault));
            let shown = met.map(|fault| format!("{} {}", fault.fault, fault.targets.join(" ")));
            interval.faults = shown.collect();
        }

        let length = |it: &BlockedSpan| it.until_ns.map_or(u64::MAX, |until| until - it.from_ns);
        intervals.sort_by_key(|it| std::cmp::Reverse(length(it)));
        BlockedTxns { after, intervals }
    }

    /// Returns whether a node was silent at any time between `from` and `until`.
    fn is_silent(&self, node: u8, from: u64, until: u64) -> bool {
        let past = self.silences.get(&node).into_iter().flatten();
        let last = self.last_answer.get(&node).copied().unwrap_or_default();
        // A silence that has not ended is not in `silences` yet.
        let now = is_silence(last, until).then_some((last, until));
        past.chain(&now)
            .any(|(begin, end)| *begin < until && from < *end)
    }
}

fn is_silence(from: u64, until: u64) -> bool {
    u128::from(until.saturating_sub(from)) > SILENCE_MIN.as_nanos()
}

fn overlaps(fault: &FaultReport, from: u64, until: u64) -> bool {
    let times = &fault.times;
    let began = match fault.crash {
        // Before it takes effect, the node only waits to reach its crash point.
        Some(_) => times.effective_ns.unwrap_or(u64::MAX),
        None => times.began_ns,
    };
    fault.effective && began < until && times.healed_ns.is_none_or(|healed| from < healed)
}

/// Returns whether a partition may separate two nodes. The result is certain only for a partition
/// with two sides.
fn separates(fault: &FaultReport, one: &str, other: &str) -> bool {
    let is_named = |node: &str| fault.targets.iter().any(|target| target == node);
    // A bridge names the one node that keeps all its links. The others are cut into halves.
    match fault.shape {
        None => false,
        Some(Shape::Bridge) => !is_named(one) && !is_named(other),
        Some(Shape::MajoritiesRing | Shape::Links) => is_named(one) && is_named(other),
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
