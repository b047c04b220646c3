//! Ranks the faults that may have lost work in the background.
//!
//! Some reads are *eventual*: they may be wrong until the system has finished its work in the
//! background, such as queued jobs. If such a read is still wrong after the heal, some of that work
//! was lost. Any change of the key may have begun that work. So each failing key has one vote,
//! which is divided among the faults that were close to its changes.

use tribunal_checker::linearizability::witness::Witness;
use tribunal_checker::model::Access;
use tribunal_histories::Value;

use super::{RankedFault, Span, Trail, closeness};

/// The time for which a system may work on a change in the background, where it waits in a queue
/// first.
const BACKGROUND_NS: u64 = 1_000_000_000;

/// The `closeness` of a fault that comes `BACKGROUND_NS` after a change.
const CLOSENESS_MIN: f64 = 0.5;

/// The factor for a fault that hits only nodes that serve clients. Work in the background is more
/// likely to be lost behind these nodes, in a queue or a worker.
const FOREGROUND_FACTOR: f64 = 0.3;

/// The times at which the failing keys were changed, for a wrong eventual read.
#[derive(Clone)]
pub struct KeyChanges {
    /// The key of the counterexample.
    pub key: Option<Value>,
    /// The span from the first change of this key until the end of its last one.
    pub time: Span,
    /// The changes of each failing key, including this one.
    pub of_failing_keys: Vec<Vec<Span>>,
}

/// Returns whether the user's model declares the operation `f` to be an eventual read.
pub fn is_eventual(witness: &Witness, f: &str) -> bool {
    let operation = witness.spec.model().and_then(|model| model.operation(f));
    operation.is_some_and(|it| it.access == Access::Eventually)
}

impl Trail {
    /// Divides the one vote of a failing key among the faults, by their closeness to its `changes`.
    /// A key that changed near only one fault gives that fault nearly the whole vote. A key that
    /// changed all the time gives each fault a little.
    pub(super) fn share_blame(&self, changes: &[Span], faults: &mut [RankedFault]) {
        let mut shares = Vec::new();
        for it in faults.iter_mut() {
            // A crash loses only work that existed when it came. The changes while the node is down
            // are safe from it, so only its start counts.
            let Span { start, end } = it.fault.time;
            let time = start..if it.fault.is_crash() { start } else { end };
            let closeness = closeness(&time, changes, BACKGROUND_NS);
            let is_close = closeness >= CLOSENESS_MIN;
            it.failing_keys += usize::from(is_close);

            // A fault on the calls from one service to another counts as a fault on the caller.
            let is_serving = |node: &str| self.serving_nodes.contains(node);
            let is_in_foreground = it.fault.outline.nodes_and_callers().all(is_serving);
            let factor = if is_in_foreground {
                FOREGROUND_FACTOR
            } else {
                1.0
            };
            // The square keeps many distant faults from outweighing a close one.
            shares.push(factor * closeness * closeness);
        }

        let sum = shares.iter().sum::<f64>().max(f64::MIN_POSITIVE);
        for (it, share) in faults.iter_mut().zip(shares) {
            it.weight += share / sum;
        }
    }
}
