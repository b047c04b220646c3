//! Installs, observes and heals each fault. The files do not know each other.

use std::time::{Duration, Instant};

use tribunal_histories::Value;

use super::{HealResult, Injection, first, join_all, within};
use crate::cluster::BoxFuture;
use crate::nemesis::NemesisCore;
use crate::vocabulary::*;

mod clients;
mod clock;
mod compact;
mod crash_at;
mod custom;
mod damage;
mod disk;
mod fd_exhaustion;
mod member_commands;
mod membership;
mod packets;
mod partition;
mod power_loss;
mod restart_storm;
mod starve;
mod transfer;
mod upgrade;

pub use damage::PUT_BACK;
pub(crate) use partition::heal::CutClaims;

/// Carries out a fault on these nodes, from the claim to the check of its heal.
pub(crate) fn inject<'a>(it: &'a mut Injection, nodes: &'a [Node]) -> BoxFuture<'a, HealResult> {
    use FaultKind::*;
    match it.plan.fault {
        Kill => Box::pin(it.end_and_restart(nodes, |it, nodes| Box::pin(it.kill(nodes)))),
        Pause => Box::pin(pause(it, nodes)),
        Partition => Box::pin(partition::inject(it, nodes)),
        CrashAt => Box::pin(crash_at::inject(it, nodes)),
        Membership => match it.cluster().member_changes() {
            Some(changes) => Box::pin(member_commands::inject(it, changes, nodes[0])),
            None => Box::pin(membership::inject(it, nodes[0])),
        },
        Transfer => Box::pin(transfer::inject(it, nodes[0])),
        Compact => Box::pin(compact::inject(it, nodes)),
        Delay | Loss | Duplicate | Reorder | Rate | Corrupt => Box::pin(packets::inject(it, nodes)),
        Damage => Box::pin(damage::inject(it, nodes[0])),
        Terminate => Box::pin(it.end_and_restart(nodes, |it, nodes| Box::pin(it.terminate(nodes)))),
        Clock => Box::pin(clock::inject(it, nodes)),
        PowerLoss => Box::pin(power_loss::inject(it, nodes)),
        DiskError | SlowDisk | FullDisk => Box::pin(disk::inject(it, nodes)),
        RestartStorm => Box::pin(restart_storm::inject(it, nodes)),
        Starve => Box::pin(starve::inject(it, nodes)),
        FewFiles => Box::pin(fd_exhaustion::inject(it, nodes)),
        Upgrade => Box::pin(upgrade::inject(it, nodes[0])),
        ClientCut | LateAnswers | LostAnswers => Box::pin(clients::inject(it, nodes)),
        Own(_) => Box::pin(custom::inject(it, nodes)),
    }
}

/// Heals a fault again at the end of a run, after its own heal failed. `None` for faults that count
/// as healed once their nodes run again.
pub(crate) async fn heal_again(it: &mut Injection<'_>, nodes: &[Node]) -> Option<bool> {
    Some(match it.plan.fault {
        FaultKind::Partition => partition::all_links_carry(it).await,
        FaultKind::FewFiles => fd_exhaustion::heal_again(it, nodes).await,
        // Its commands have been repeated until their time was up.
        FaultKind::Membership if it.cluster().member_changes().is_some() => false,
        FaultKind::Own(_) => custom::heal(it, nodes, it.core.limits.settle).await,
        _ => return None,
    })
}

async fn pause(it: &mut Injection<'_>, nodes: &[Node]) -> HealResult {
    let nodes = it.claim(nodes)?;
    let hit = it.pause(&nodes).await;
    it.took_effect(!hit.is_empty());
    it.await_heal().await;
    Ok(it.resume(&nodes).await)
}
