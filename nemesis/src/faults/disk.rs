//! Faults on the syncs, writes and files of nodes.

use super::*;
use crate::vocabulary::{Damage, DiskCall, DiskError};

pub(super) static DISK_ERROR: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::DiskError,
        strikes: FaultScope::Disks,
        options: &["error", "call"],
        ends: ExitEffect::Maybe,
        about: summary!(
            "one or all syncs, writes or reads fail, as on a broken (EIO) or full (ENOSPC) disk",
            "for nodes on Linux"
        ),
        install: "fsync, fdatasync and similar calls of every process of the node fail, and sync \
            nothing, so that a later power loss takes their data; or write, read and similar calls \
            on files in its data folder fail, and do nothing. A node may exit because of that.",
        evidence: "the number of failed calls",
        heal: "the calls work again; a node that has exited is restarted, as after a kill",
        ..BASE.info
    },
    check: |fault, _| {
        let error = fault.error.get_or_insert(DiskError::Eio);
        let is_full = matches!(error, DiskError::Enospc | DiskError::EnospcOnce);
        if is_full && fault.call == Some(DiskCall::Read) {
            return Err(format!("expected eio or eio-once for reads, found {error}"));
        }
        Ok(())
    },
    draw: |fault, dice, _| {
        fault.error = Some(dice.one_of(DiskError::ALL));
        // Most stores read only when they start, so failing reads would rarely take effect.
        fault.call = Some(dice.one_of(&[DiskCall::Sync, DiskCall::Write]));
    },
    calls: |fault| Some(fault.call.unwrap_or_default()),
    ..BASE
};

pub(super) static SLOW_DISK: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::SlowDisk,
        strikes: FaultScope::Disks,
        options: &["strength"],
        strengths: Some((Strength::Late(20), Strength::Late(500))),
        takes_nodes_away: false,
        about: summary!("syncs take longer", "for nodes on Linux"),
        install: "each sync of the node begins 20 to 500 ms late (or the time in \
            --strength)",
        evidence: "the number of late syncs",
        heal: "syncs begin at once again",
        ..BASE.info
    },
    calls: |_| Some(DiskCall::Sync),
    ..BASE
};

pub(super) static FULL_DISK: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::FullDisk,
        strikes: FaultScope::Disks,
        ends: ExitEffect::Maybe,
        about: summary!(
            "the disks of nodes are full, so their files cannot grow",
            "for nodes on Linux"
        ),
        install: "each write that would make a file in the node's data folder longer fails with \
            ENOSPC, and writes nothing. A node may exit because of that.",
        evidence: "the number of failed writes",
        heal: "writes work again; a node that has exited is restarted, as after a kill",
        ..BASE.info
    },
    calls: |_| Some(DiskCall::Write),
    ..BASE
};

pub(super) static POWER_LOSS: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::PowerLoss,
        strikes: FaultScope::Disks,
        options: &["sync"],
        ends: ExitEffect::Always,
        nodes_were: "without power",
        about: summary!(
            "nodes die at a sync, and lose all data written since the previous one",
            "for nodes on Linux"
        ),
        install: "SIGKILL to all targets when one of them is about to begin its n-th sync from now \
            on, or after half of the fault's time. Everything written to their data folders since \
            the previous sync, or since the fault began, is taken back; sometimes a first part of \
            it remains.",
        evidence: "the wait status of each process, and how much each file lost",
        heal: "as for kill",
        ..BASE.info
    },
    check: |fault, _| {
        if fault.sync == Some(0) {
            return Err("expected a `sync` of 1 or more, found 0".to_owned());
        }
        // A power loss at a call needs no other sync.
        if fault.waits_for_call().is_none() {
            fault.sync.get_or_insert(1);
        }
        Ok(())
    },
    draw: |fault, dice, _| {
        const SYNCS_LOG: u64 = 5;
        let most = 1 << dice.below(SYNCS_LOG);
        fault.sync = Some(dice.between(1, most));
    },
    calls: |fault| {
        // The power fails at the call that the fault has waited for.
        let is_there = fault.sync.is_none_or(|sync| sync == 1);
        let awaited = fault.waits_for_call().filter(|_| is_there);
        Some(awaited.unwrap_or_default())
    },
    ..BASE
};

pub(super) static DAMAGE: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Damage,
        strikes: FaultScope::Processes,
        targets: &[Target::One],
        options: &["damage"],
        ends: ExitEffect::Always,
        about: "damages a file of a node while the node is down: flips bits, cuts off the end, or \
            deletes the file; target one, the same throughout a run. A contract can allow a \
            minority, and the loss of a whole disk; for systems that name files they can do without",
        install: "when every node is up and has repaired all earlier damage: SIGKILL to the \
            target, then the damage to one of the files that the system names",
        evidence: "the wait status of the process, and the damage to the file",
        heal: "as for kill. If the node exits soon after its restart, it has refused the damaged \
            file: it gets the original file back, and the report says so",
        ..BASE.info
    },
    is_exclusive: true,
    check: |fault, _| {
        fault.damage.get_or_insert(Damage::Flip);
        Ok(())
    },
    draw: |fault, dice, options| {
        let mut all = Damage::ALL.to_vec();
        all.retain(|damage| *damage != Damage::Wipe || options.can_lose_disks);
        fault.damage = Some(dice.one_of(&all));
    },
    ..BASE
};
