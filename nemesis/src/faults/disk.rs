//! Disks that are broken, slow or full: syncs or writes fail, or take long.

use super::*;
#[cfg(unix)]
use crate::disk::CallFilter;

use crate::vocabulary::{DiskCall, DiskError};

pub(super) static DISK_ERROR: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::DiskError,
        strikes: FaultScope::Disks,
        options: &["error", "call"],
        ends: ExitEffect::Maybe,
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
        ..BASE.info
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
    ..BASE
};

pub(super) static SLOW_DISK: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::SlowDisk,
        strikes: FaultScope::Disks,
        options: &["strength"],
        strengths: Some((Strength::Late(20), Strength::Late(500))),
        takes_nodes_away: false,
        about: concat!("syncs take longer; ", any_target!(), "; for nodes on Linux"),
        install: "each sync of the node begins 20 to 500 ms late (or the time in \
            --strength)",
        evidence: "the number of late syncs",
        heal: "syncs begin at once again",
        ..BASE.info
    },
    #[cfg(unix)]
    calls: |line| Some(line.calls_of(None)),
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..BASE
};

pub(super) static FULL_DISK: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::FullDisk,
        strikes: FaultScope::Disks,
        ends: ExitEffect::Maybe,
        about: concat!(
            "the disks of nodes are full, so their files cannot grow; ",
            any_target!(),
            "; for nodes on Linux"
        ),
        install: "each write that would make a file in the node's data folder longer fails with \
            ENOSPC, and writes nothing. A node may exit because of that.",
        evidence: "the number of failed writes",
        heal: "writes work again; a node that has exited is restarted, as after a kill",
        ..BASE.info
    },
    #[cfg(unix)]
    calls: |line| {
        Some(CallFilter {
            only_longer: true,
            ..line.calls_of(Some(DiskCall::Write))
        })
    },
    #[cfg(unix)]
    strike: |it, nodes| Box::pin(course::strike(it, nodes)),
    ..BASE
};

#[cfg(unix)]
mod course {
    use super::*;
    use crate::disk::DiskRule;
    use crate::schedule::plural;
    use nix::errno::Errno;

    const POLL_INTERVAL: Duration = Duration::from_millis(10);

    pub(super) async fn strike(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
        let (nodes, disks) = it.claim_disks(nodes)?;
        let fails = it.report.fault.info().ends == ExitEffect::Maybe;
        if fails {
            it.may_end(&nodes);
        }
        let (rule, calls) = (disk_rule(&it.plan), it.calls());
        for (_, disk) in &disks {
            disk.set(rule, calls.clone());
        }
        let is_hit = || disks.iter().any(|(_, disk)| disk.treated() > 0);
        it.poll_until(POLL_INTERVAL, is_hit).await;
        it.took_effect(is_hit());
        it.await_heal().await;
        let (call, mut counts) = (calls.call, Vec::new());
        for (node, disk) in &disks {
            let (name, count) = (node_name(*node), disk.treated());
            disk.heal();
            let what = if fails { "failed" } else { "delayed" };
            it.say(format!("{} of {name} {what}", plural(count, call.name())));
            counts.push((name, Value::Int(count as i64)));
        }
        it.fact(
            &format!("{call}s"),
            Value::Map(counts.into_iter().collect()),
        );
        Ok(!fails || it.restart_ended(&nodes).await)
    }

    fn disk_rule(line: &ScheduledFault) -> DiskRule {
        if let Some(Strength::Late(ms)) = line.strength {
            return DiskRule::Late(Duration::from_millis(ms.into()));
        }
        let (error, once) = match line.error {
            Some(DiskError::Eio) => (Errno::EIO, false),
            Some(DiskError::EioOnce) => (Errno::EIO, true),
            Some(DiskError::EnospcOnce) => (Errno::ENOSPC, true),
            // So does a full disk.
            Some(DiskError::Enospc) | None => (Errno::ENOSPC, false),
        };
        let error = error as i32;
        DiskRule::Fail { error, once }
    }
}
