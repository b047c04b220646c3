//! Weighs a fault as the cause of a violation, by its place on the violation's trail.
//!
//! Say that a client writes 3 at 1 s, and reads the older value at 20 s. A fault just after the
//! write ranks high, because the system was still syncing or replicating it. A crash at any time in
//! between ranks higher still.

use tribunal_nemesis::FaultKind;

use super::{AFTERMATH_NS, Span, TimedFault, Trail, closeness, overlaps};

/// The weight of a crash, which can lose a change of any age, and of a lost response, which can
/// repeat the change that it hits. Each of these outweighs any fault that was merely close.
const LOSS_WEIGHT: f64 = 1.5;

/// The weight of a weak sign: the fault was the last thing to happen, or held up an operation.
pub(super) const HINT_WEIGHT: f64 = 0.3;

/// The weight of a fault on the calls that a serving node makes to another service.
const SERVING_EDGE_WEIGHT: f64 = 2.0 * HINT_WEIGHT;

/// The factor for a fault after which the system seemed right.
const SEEMED_RIGHT_FACTOR: f64 = 0.25;

impl Trail {
    pub(super) fn weigh(&self, fault: &TimedFault) -> f64 {
        if fault.time.end < self.window.start {
            return 0.0;
        }
        let overlapping = self
            .operations
            .iter()
            .filter(|it| overlaps(&fault.time, it));
        let hit_operations = Vec::from_iter(overlapping);

        let mut weight = self.weight_of_timing(&fault.time);
        weight += weight_of_delay(&fault.time, &hit_operations);
        if may_lose_or_repeat(fault, &hit_operations) {
            weight += LOSS_WEIGHT;
        }
        if self.is_on_edge_from_serving_node(fault) {
            weight += SERVING_EDGE_WEIGHT;
        }
        if self.seemed_right_after(&fault.time, &hit_operations) {
            weight *= SEEMED_RIGHT_FACTOR;
        }
        weight
    }

    /// Returns a weight from 0 to 1 for the closeness of a fault to the operations.
    fn weight_of_timing(&self, time: &Span) -> f64 {
        if overlaps(time, &self.wrong) {
            return 1.0;
        }

        let weight = closeness(time, &self.operations, AFTERMATH_NS);
        // A fault may be far from all operations, and still be the last thing to happen before the
        // wrong one.
        let is_last_to_happen = self.operations.iter().all(|it| it.start < time.end);
        if is_last_to_happen {
            return weight.max(HINT_WEIGHT);
        }
        weight
    }

    /// Returns whether a fault hit an *edge*, the calls from one service to another, and the caller
    /// served one of the operations. An example is `app->db`, if the clients talk to `app`.
    fn is_on_edge_from_serving_node(&self, fault: &TimedFault) -> bool {
        let is_serving = |node: &str| self.serving_nodes.contains(node);
        fault.outline.is_on_edge() && fault.outline.nodes_and_callers().any(is_serving)
    }

    /// Returns whether the system seemed right after all effects of a fault. An operation that the
    /// fault has hit may take effect after the heal, so its end counts too.
    fn seemed_right_after(&self, time: &Span, hit_operations: &[&Span]) -> bool {
        let effects_end = hit_operations
            .iter()
            .map(|it| it.end)
            .fold(time.end, u64::max);
        effects_end < self.seemed_right_at
    }
}

/// Returns up to `HINT_WEIGHT` for the longest time that an operation waited during a fault. Such
/// an operation was probably affected by the fault.
fn weight_of_delay(time: &Span, hit_operations: &[&Span]) -> f64 {
    let waited = |it: &&Span| {
        it.end
            .min(time.end)
            .saturating_sub(it.start.max(time.start))
    };
    let longest_wait = hit_operations.iter().map(waited).max().unwrap_or(0);
    HINT_WEIGHT * (longest_wait as f64 / AFTERMATH_NS as f64).min(1.0)
}

/// Returns whether a fault can have lost a change, or applied it twice. A lost response, or a fault
/// on the calls between two services, can make the caller retry.
fn may_lose_or_repeat(fault: &TimedFault, hit_operations: &[&Span]) -> bool {
    let outline = &fault.outline;
    let may_repeat = outline.kind() == Some(FaultKind::LostAnswers) || outline.is_on_edge();
    let may_have_repeated = may_repeat && !hit_operations.is_empty();
    fault.is_crash() || may_have_repeated
}
