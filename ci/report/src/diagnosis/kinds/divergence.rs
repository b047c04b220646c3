//! Finds replicas that have diverged: two nodes whose last reads of a register differ, although
//! each had the time to catch up.
//!
//! The two reads, `earlier` and `later`, come one after the other. So they prove that the nodes
//! differ only if the store's value cannot have changed between them. It can change in two ways,
//! and both must be ruled out: a write takes effect late, or the whole store goes back.
//!
//! `Scene::time_of` gives times on the clock. `invoked`, `end_of` and `effective_by` give indexes
//! of events.

use super::{Cause, Finding, last_by_node, proof_of};
use crate::anomaly::Anomaly;
use crate::diagnosis::register::{Read, Register, Write, end_of};
use crate::diagnosis::scene::Scene;

pub(super) fn find_divergence<'a>(
    scene: &Scene<'_>,
    register: &Register<'a>,
) -> Option<Finding<'a>> {
    let last_write = register
        .writes
        .iter()
        .max_by_key(|it| scene.time_of(it.operation).end)?;
    let last_write_end_ns = scene.time_of(last_write.operation).end;

    let mut last_reads = last_by_node(scene, &register.reads);
    last_reads.retain(|read| {
        // Keep the reads that began over a second after the last write, and after any fault.
        scene.has_rested(read.operation, last_write_end_ns)
            && !scene.may_be_under_fault(read.operation)
    });
    let later = *last_reads.last()?;
    let earlier = *last_reads.iter().rfind(|it| it.value != later.value)?;

    // A write of unknown outcome may take effect at any time, unless a read has returned it. So
    // both values must be known to have been written before the earlier read.
    let earlier_invoked = earlier.operation.invoked;
    let sources = Vec::from_iter(
        [earlier, later]
            .iter()
            .filter_map(|it| register.source_of(it)),
    );
    if sources.iter().any(|it| it.effective_by() > earlier_invoked) {
        return None;
    }
    if may_have_gone_back(scene, register, last_write, &earlier, &later) {
        return None;
    }

    let mut evidence = vec![last_write.operation, earlier.operation, later.operation];
    evidence.extend(sources.iter().flat_map(|it| proof_of(it, earlier_invoked)));
    Some(Finding {
        anomaly: Anomaly::DivergedReplicas,
        read: later,
        cause: Cause::OtherReplica(earlier),
        evidence,
        is_plain: register.has_one_source(&later) && register.has_one_source(&earlier),
        suspects: Vec::new(),
    })
}

/// Returns whether the whole store may have gone back to an old value between the two reads, by a
/// loss or a repeated write:
///
/// ```text
/// write 2      ok
/// read at n1   2    `earlier`, right
/// read at n2   1    `later`, wrong; perhaps n1 would return 1 by now too
/// ```
fn may_have_gone_back(
    scene: &Scene<'_>,
    register: &Register<'_>,
    last_write: &Write<'_>,
    earlier: &Read<'_>,
    later: &Read<'_>,
) -> bool {
    // One step back explains only a right read before a wrong one. If `earlier` is wrong too, the
    // store would have had to change twice: before that read, and again after it.
    let is_wrong = |read: &Read<'_>| register.refute(read).is_some();
    if is_wrong(earlier) || !is_wrong(later) {
        return false;
    }
    // The code that made the history may know that the last reads show the final state, as after
    // the recovery in `tribunal crashes`.
    if scene.ends_at_rest {
        return false;
    }

    // If 1 was also read between the write and `earlier`, both values were being served.
    let was_old_value_read_before = register.reads.iter().any(|it| {
        it.value == later.value
            && it.operation.invoked > end_of(last_write.operation)
            && end_of(it.operation) < earlier.operation.invoked
    });
    !was_old_value_read_before
}
