//! The properties of a single step. They reveal a mistake long before it does harm.

use crate::Zab;
use tribunal_machine::NodeId;

use super::{Scope, ZabModel};
use tribunal_search::system::{Judgement, Property, Violation};

const MONOTONIC: &str = "Nothing Goes Back";

pub(super) fn property<A: Scope>() -> Property<ZabModel<A>> {
    Property::observed(
        MONOTONIC,
        "the promised epoch, the current epoch and the deliveries of a node never go back, \
                and zxids rise along its history (acceptedEpoch, currentEpoch and lastCommitted of \
                ZooKeeper's specification)",
    )
}

pub(super) fn violation(node: NodeId, before: &Zab, after: &Zab) -> Option<Violation> {
    let judged = promise_stays(before, after)
        .and_then(|()| nothing_goes_back(before, after))
        .and_then(|()| zxids_rise(after));
    let why = judged.err()?;
    Some(Violation::new(MONOTONIC, format!("{node} {why}")))
}

fn promise_stays(before: &Zab, after: &Zab) -> Judgement {
    let (was, is) = (before.accepted(), after.accepted());
    if is.epoch < was.epoch || is.epoch == was.epoch && is.to != was.to {
        return Err(format!(
            "promised epoch {} to {}, and then {} to {}",
            was.epoch, was.to, is.epoch, is.to
        ));
    }
    Ok(())
}

fn nothing_goes_back(before: &Zab, after: &Zab) -> Judgement {
    if after.current() < before.current() {
        let (was, is) = (before.current(), after.current());
        return Err(format!("went back from epoch {was} to {is}"));
    }
    if after.committed() < before.committed() {
        let (was, is) = (before.committed(), after.committed());
        return Err(format!("delivered up to {was}, but now only up to {is}"));
    }
    Ok(())
}

fn zxids_rise(after: &Zab) -> Judgement {
    let mut last = after.history().base();
    for txn in after.history().txns() {
        if txn.zxid <= last || txn.zxid.epoch > after.accepted().epoch {
            let promised = after.accepted().epoch;
            return Err(format!(
                "has {} after {last}, and promised epoch {promised}",
                txn.zxid
            ));
        }
        last = txn.zxid;
    }
    Ok(())
}
