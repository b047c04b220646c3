//! Disks that are broken, slow or full: syncs or writes fail, or take long.

use super::*;
#[cfg(unix)]
use crate::disk::Calls;

use crate::words::{DiskCall, DiskError};

pub(super) static DISK_ERROR: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::DiskError,
        strikes: Struck::Disks,
        options: &["error", "call"],
        ends: Ends::Maybe,
        about: concat!(
            "one or all syncs or writes fail, as on a broken (EIO) or full (ENOSPC) disk; ",
            any_target!(),
            "; for nodes on Linux"
        ),
        install: "fsync, fdatasync and similar calls of every process of the node fail, and sync \
            nothing; or write and similar calls on files in its data folder fail, and write \
            nothing. A node may exit because of that.",
        evidence: "the number of failed syncs or writes",
        heal: "the calls work again; a node that has exited is restarted, as after a kill",
        ..PLAIN.info
    },
    check: |line, _| {
        line.error.get_or_insert(DiskError::Eio);
        Ok(())
    },
    draw: |line, dice, _| {
        line.error = Some(dice.one_of(DiskError::ALL));
        line.call = Some(dice.one_of(DiskCall::ALL));
    },
    #[cfg(unix)]
    calls: |line| Some(line.calls_of(line.call)),
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..PLAIN
};

pub(super) static SLOW_DISK: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::SlowDisk,
        strikes: Struck::Disks,
        options: &["strength"],
        strengths: Some((Strength::Late(20), Strength::Late(500))),
        takes_nodes_away: false,
        about: concat!("syncs take longer; ", any_target!(), "; for nodes on Linux"),
        install: "each sync of the node begins 20 to 500 ms late (or the time in \
            --strength)",
        evidence: "the number of late syncs",
        heal: "syncs begin at once again",
        ..PLAIN.info
    },
    #[cfg(unix)]
    calls: |line| Some(line.calls_of(None)),
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..PLAIN
};

pub(super) static FULL_DISK: Fault = Fault {
    info: FaultInfo {
        fault: FaultKind::FullDisk,
        strikes: Struck::Disks,
        ends: Ends::Maybe,
        about: concat!(
            "the disks of nodes are full, so their files cannot grow; ",
            any_target!(),
            "; for nodes on Linux"
        ),
        install: "each write that would make a file in the node's data folder longer fails with \
            ENOSPC, and writes nothing. A node may exit because of that.",
        evidence: "the number of failed writes",
        heal: "writes work again; a node that has exited is restarted, as after a kill",
        ..PLAIN.info
    },
    #[cfg(unix)]
    calls: |line| {
        Some(Calls {
            only_longer: true,
            ..line.calls_of(Some(DiskCall::Write))
        })
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..PLAIN
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::disk::Rule;
    use crate::schedule::counted;
    use nix::errno::Errno;

    const LOOK: Duration = Duration::from_millis(10);

    pub(super) async fn strike(it: &mut Strike<'_>, nodes: &[Node]) -> Healed {
        let (nodes, disks) = it.claim_disks(nodes)?;
        let fails = it.report.fault.info().ends == Ends::Maybe;
        if fails {
            it.may_end(&nodes);
        }
        let (rule, calls) = (rule(&it.plan), it.calls());
        for (_, disk) in &disks {
            disk.set(rule, calls.clone());
        }
        let is_treated = || disks.iter().any(|(_, disk)| disk.treated() > 0);
        it.look_until(LOOK, is_treated).await;
        it.took_effect(is_treated());
        it.lasts().await;
        let (call, mut counts) = (calls.call, Vec::new());
        for (node, disk) in &disks {
            let (name, count) = (node_name(*node), disk.treated());
            disk.heal();
            let what = if fails { "failed" } else { "delayed" };
            it.say(format!("{} of {name} {what}", counted(count, call.name())));
            counts.push((name, Value::Int(count as i64)));
        }
        it.fact(
            &format!("{call}s"),
            Value::Map(counts.into_iter().collect()),
        );
        Ok(!fails || it.restart_ended(&nodes).await)
    }

    fn rule(line: &ScheduledFault) -> Rule {
        if let Some(Strength::Late(ms)) = line.strength {
            return Rule::Late(Duration::from_millis(ms.into()));
        }
        let (error, once) = match line.error {
            Some(DiskError::Eio) => (Errno::EIO, false),
            Some(DiskError::EioOnce) => (Errno::EIO, true),
            Some(DiskError::EnospcOnce) => (Errno::ENOSPC, true),
            // So does a full disk.
            Some(DiskError::Enospc) | None => (Errno::ENOSPC, false),
        };
        let error = error as i32;
        Rule::Fail { error, once }
    }
}
