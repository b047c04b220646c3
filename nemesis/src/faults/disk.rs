//! Defines the faults on the syncs, writes and files of nodes.
//!
//! Each fault has a `FaultDef`, with defaults from `BASE`. Its strings are texts for users, as in
//! `tribunal list faults`. Of the other fields:
//!
//! - `ends` says whether the fault makes the node's process exit.
//! - `takes_nodes_away` is true if the rest of the cluster must do without the targets.
//! - `calls` returns the kind of file call that the harness must intercept.
//!
//! A fault with options also has a `KindOptions`. `read` validates the options as they are
//! `written` in a schedule, and writes their defaults back, so that a saved schedule shows them.
//! `draw` chooses them for a random schedule.

use super::*;
use crate::vocabulary::{DiskCall, DiskError};

pub(super) const DISK_ERROR: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Disks,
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
    calls: Some(failing_call),
    ..BASE
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskErrorOptions {
    pub error: DiskError,
    /// The kind of calls that fail.
    pub call: DiskCall,
}

impl KindOptions for DiskErrorOptions {
    const NAMES: &[&str] = &["error", "call"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        let error = *written.error.get_or_insert(DiskError::Eio);
        let call = failing_call(written);

        let is_full = matches!(error, DiskError::Enospc | DiskError::EnospcOnce);
        if is_full && call == DiskCall::Read {
            return Err(format!("expected eio or eio-once for reads, found {error}"));
        }
        Ok(DiskErrorOptions { error, call })
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, _options: &ScheduleOptions) {
        fault.error = Some(rng.one_of(DiskError::ALL));
        // Most stores read only when they start, so failing reads would rarely take effect.
        fault.call = Some(rng.one_of(&[DiskCall::Sync, DiskCall::Write]));
    }
}

/// Returns the kind of call that fails, which is a sync unless the schedule says otherwise.
fn failing_call(written: &ScheduledFault) -> DiskCall {
    written.call.unwrap_or(DiskCall::Sync)
}

pub(super) const SLOW_DISK: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Disks,
        strengths: Some((Strength::Late(20), Strength::Late(500))),
        takes_nodes_away: false,
        about: summary!("syncs take longer", "for nodes on Linux"),
        install: "each sync of the node begins 20 to 500 ms late (or the time in \
            --strength)",
        evidence: "the number of late syncs",
        heal: "syncs begin at once again",
        ..BASE.info
    },
    calls: Some(|_| DiskCall::Sync),
    ..BASE
};

pub(super) const FULL_DISK: FaultDef = FaultDef {
    info: FaultInfo {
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
    calls: Some(|_| DiskCall::Write),
    ..BASE
};

/// Kills nodes, and undoes their unsynced changes: to the data of files, and to the *names* in
/// folders, by creations, renames and deletions.
pub(super) const POWER_LOSS: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Disks,
        ends: ExitEffect::Always,
        nodes_were: "without power",
        about: summary!(
            "nodes die at a sync, and lose data and names that they had not synced",
            "for nodes on Linux"
        ),
        install: "SIGKILL to all targets when one of them is about to begin its n-th sync from now \
            on, or after half of the fault's time. All that they have not synced in their data \
            folders is taken back, or a part of it. On a virtual network, they close no connection and answer \
            no packet.",
        evidence: "the wait status of each process, and how much each file lost",
        heal: "as for kill",
        ..BASE.info
    },
    calls: Some(fatal_call),
    ..BASE
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PowerLossOptions {
    /// The kind of call at which the power fails.
    pub call: DiskCall,
    /// The number of the fatal call, from 1, counted from the start of the fault. With 0, the power
    /// fails at once.
    pub ordinal: u64,
}

impl KindOptions for PowerLossOptions {
    const NAMES: &[&str] = &["sync"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        let ordinal = written.sync.unwrap_or(1);

        // If the fault's trigger point is a file call, as with `--after write:3`, the power fails
        // at that call. Such a fault gets no default `sync`.
        if written.waits_for_call().is_none() {
            written.sync = Some(ordinal);
        }
        let call = fatal_call(written);
        Ok(PowerLossOptions { call, ordinal })
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, _options: &ScheduleOptions) {
        const POWERS_OF_TWO: u64 = 5;
        // The upper bound is 1, 2, 4, 8 or 16 at random, which favours early syncs.
        let most = 1 << rng.below(POWERS_OF_TWO);
        fault.sync = Some(rng.between(1, most));
    }
}

/// Returns the kind of call at which the power fails.
///
/// | flags | the power fails at |
/// |---|---|
/// | `--sync 3` | the third sync |
/// | `--after write:5`, also with `--sync 1` | the fifth write itself |
/// | `--after write:5 --sync 3` | the third sync after that write |
fn fatal_call(written: &ScheduledFault) -> DiskCall {
    match (written.waits_for_call(), written.sync) {
        (Some(awaited), None | Some(1)) => awaited,
        _ => DiskCall::Sync,
    }
}

pub(super) const DAMAGE: FaultDef = FaultDef {
    info: FaultInfo {
        strikes: FaultScope::Processes,
        targets: &[Target::One],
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
    // Damage comes only while no other node is down, paused or cut off, so that the others can
    // repair the target. It also keeps to one node throughout a run, unless the contract allows
    // more (`damaged-nodes`). Otherwise it could destroy every copy of a value, one after the
    // other.
    is_exclusive: true,
    ..BASE
};

impl KindOptions for Damage {
    const NAMES: &[&str] = &["damage"];

    fn read(written: &mut ScheduledFault, _nodes: usize) -> Result<Self, String> {
        Ok(*written.damage.get_or_insert(Damage::Flip))
    }

    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions) {
        let mut allowed = Damage::ALL.to_vec();
        allowed.retain(|damage| *damage != Damage::Wipe || options.can_lose_disks);
        fault.damage = Some(rng.one_of(&allowed));
    }
}
