//! Defines the faults that ask the cluster for a change: of its members, its leader or its logs.
//!
//! `BASE` supplies the defaults. One of them is `takes_nodes_away: true`, which means that the rest
//! of the cluster must do without the targets.

use super::*;

pub(super) const MEMBERSHIP: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Cluster,
        targets: &[Target::One, Target::Leader],
        needs: Some(Capability::Membership),
        nodes_min: 2,
        about: "removes a member from the cluster and adds it again later; targets one, leader; \
            for systems whose membership can change",
        install: "the leader is asked to remove the target, repeatedly, until that takes effect or \
            the next such fault is due. At least two voters must remain, and most of them must \
            run. The target's process and links are untouched. A third-party system is asked with \
            the command `remove`, and the target may exit.",
        evidence: "the status of the leader of the highest epoch: at a committed position, the \
            target is not a member; or the exit code of `remove`",
        heal: "the leader is asked to add the target as a learner, and as a voter when it has \
            caught up; verified by the leader's status, at a committed position with no other \
            change in progress. A third-party node gets an empty data folder, and starts after the \
            command `add`; verified by its response",
        ..BASE.info
    },
    ..BASE
};

pub(super) const TRANSFER: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Cluster,
        targets: &[Target::One],
        needs: Some(Capability::Transfer),
        nodes_min: 2,
        takes_nodes_away: false,
        about: "moves leadership to another node; target one; for systems that can transfer it",
        install: "the leader is asked to hand over to the target (if that leads already, to the \
            next node), repeatedly, until that takes effect or the next such fault is due",
        evidence: "the status of the new leader: it leads in a higher epoch than the old one",
        heal: "not needed: the fault is over as soon as it takes effect",
        ..BASE.info
    },
    ..BASE
};

pub(super) const COMPACT: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Cluster,
        needs: Some(Capability::Compaction),
        takes_nodes_away: false,
        about: summary!(
            "nodes compact their logs",
            "for systems whose log can be compacted"
        ),
        install: "each target is asked to compact its log as far as possible, repeatedly, until \
            the fault's time is over and one target has done so, or the next such fault is due. \
            From then on, a follower that lags behind needs a snapshot",
        evidence: "each target confirms the request, and its status shows that the log begins at a \
            later position than before",
        heal: "not needed: the nodes do not need the dropped entries",
        ..BASE.info
    },
    ..BASE
};
