//! The properties of a single step. They reveal a mistake long before it does harm.

use crate::Zab;
use crate::election::{Election, Standing};

use super::{Scope, ZabModel};
use tribunal_machine::NodeId;
use tribunal_search::system::{Judgement, Property, Violation};

const MONOTONIC: &str = "Nothing Goes Back";

/// Returns the property's name and description, for all of Zab or only its elections. An *observed*
/// property has no check of its own: `judge` reports its violations.
pub(super) fn property<A: Scope>() -> Property<ZabModel<A>> {
    Property::observed(
        MONOTONIC,
        "the promised epoch, the current epoch and the deliveries of a node never go back, \
                and zxids rise along its history (acceptedEpoch, currentEpoch and lastCommitted of \
                ZooKeeper's specification); within a round, its vote only gets better (Medeiros 2012, §4.2)",
    )
}

pub(super) fn judge(node: NodeId, before: &Zab, after: &Zab) -> Option<Violation> {
    let why = check(before, after).err()?;
    Some(Violation::new(MONOTONIC, format!("{node} {why}")))
}

/// Compares a node before and after a step.
fn check(before: &Zab, after: &Zab) -> Judgement {
    let (was, is) = (before.accepted(), after.accepted());
    // A promise has an epoch, and the would-be leader `to` which it was made. Within an epoch, that
    // leader must not change.
    if is.epoch < was.epoch || is.epoch == was.epoch && is.to != was.to {
        return Err(format!(
            "promised epoch {} to {}, and then {} to {}",
            was.epoch, was.to, is.epoch, is.to
        ));
    }
    if after.current() < before.current() {
        let (was, is) = (before.current(), after.current());
        return Err(format!("went back from epoch {was} to {is}"));
    }
    if after.committed() < before.committed() {
        let (was, is) = (before.committed(), after.committed());
        return Err(format!("delivered up to {was}, but now only up to {is}"));
    }
    vote_gets_better(&before.election, &after.election)?;

    // Zxids must rise along the history, and never be of a later epoch than the promise.
    let mut last = after.history().base();
    for txn in after.history().txns() {
        let (zxid, promised) = (txn.zxid, is.epoch);
        if zxid <= last || zxid.epoch > promised {
            return Err(format!(
                "has {zxid} after {last}, and promised epoch {promised}"
            ));
        }
        last = zxid;
    }
    Ok(())
}

/// Checks that a node's vote never gets worse within a round. Otherwise two nodes could outbid each
/// other forever.
fn vote_gets_better(before: &Election, after: &Election) -> Judgement {
    let is_looking = |election: &Election| election.standing() == Standing::Looking;
    let is_same_round = is_looking(before) && is_looking(after) && before.round() == after.round();
    match before.vote().zip(after.vote()) {
        Some((was, is)) if is_same_round && is < was => Err(format!(
            "voted for {was:?} in round {}, and then for {is:?}, which is worse",
            after.round()
        )),
        _ => Ok(()),
    }
}
