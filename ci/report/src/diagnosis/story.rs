//! The story of a key: the last read that was right, every write since then, and the first wrong read.
//!
//! A proof needs fewer operations. But the cause is often a write that the proof can do without,
//! such as one that timed out.

use std::collections::BTreeSet;

use tribunal_histories::{Operation, Outcome};

use super::register::end_of;
use super::scene::{Scene, is_read};
use super::timeline;
use crate::counterexample::{Landmark, Step};
use crate::trail::Trail;

/// Returns the steps of a proof against the read `wrong`, together with the story of its register.
/// `scene` is the indexed history. `trail` is the time whose faults are listed among the steps.
pub fn steps(
    scene: &Scene<'_>,
    proof: &[&Operation],
    wrong: &Operation,
    trail: Option<&Trail>,
) -> Vec<Step> {
    let on_key = scene.operations.iter().filter(|it| it.key == wrong.key);
    let (mut reads, mut writes): (Vec<_>, Vec<_>) = on_key.partition(|it| is_read(it));
    reads.retain(|it| scene.is_checkable(it));

    // If two replicas differ, `wrong` is the later of their reads, which may be the right one. So
    // take the first read of the proof that is wrong in any order, if there is one.
    let misreads = find_misreads(scene, wrong);
    let is_misread = |read: &Operation| misreads.contains(&read.invoked);
    let in_proof = proof.iter().copied().filter(|it| is_misread(it));
    let wrong = in_proof.min_by_key(|it| it.invoked).unwrap_or(wrong);

    let earlier = reads
        .iter()
        .copied()
        .filter(|it| end_of(it) < wrong.invoked);
    let last_right = earlier
        .filter(|it| !is_misread(it))
        .max_by_key(|it| it.invoked);
    let since = last_right.map_or(0, |it| it.invoked);
    let mut later = reads
        .iter()
        .copied()
        .filter(|it| (since..wrong.invoked).contains(&it.invoked));
    let first_wrong = later.find(|it| is_misread(it)).unwrap_or(wrong);

    // A write that timed out before the last right read may still be pending. Include those since
    // the beginning of the proof.
    let proof_began = proof.iter().map(|it| it.invoked).fold(since, u64::min);
    writes.retain(|write| {
        let from = if write.outcome == Outcome::Info {
            proof_began
        } else {
            since
        };
        end_of(write) >= from && write.invoked < end_of(wrong)
    });

    let context = Vec::from_iter(writes.into_iter().chain(last_right).chain([first_wrong]));
    let mut steps = timeline::steps_with_context(scene, proof, &context, trail);
    for step in &mut steps {
        if step.invoked == Some(first_wrong.invoked) {
            step.landmark = Some(Landmark::FirstWrongRead);
        } else if last_right.is_some_and(|it| step.invoked == Some(it.invoked)) {
            step.landmark = Some(Landmark::LastRightRead);
        }
    }
    steps
}

/// Returns the invocations of the reads of `wrong`'s key that are wrong in any order.
fn find_misreads(scene: &Scene<'_>, wrong: &Operation) -> BTreeSet<u64> {
    let mut misreads = BTreeSet::new();
    for register in scene.registers(&[wrong.key.as_ref()].into()) {
        let refuted = register
            .reads
            .iter()
            .filter(|it| register.refute(it).is_some());
        misreads.extend(refuted.map(|it| it.operation.invoked));
    }
    misreads
}
