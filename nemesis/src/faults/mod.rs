//! The list of all faults, and the dispatch to the code that injects them.
//!
//! The macro `fault_list!` turns the list into two enums. `FaultKind` is public, and only names a
//! fault. `Fault` also holds the fault's options. Both have a variant `Own`, for the faults that
//! users define in their manifests.
//!
//! A new fault needs:
//!
//! 1. a row in the list below, and its arms in `injection`;
//! 2. a definition in this folder: the fault's description, and a type for its options if they are
//!    new;
//! 3. a function in `injection/` that installs, observes and heals it;
//! 4. a row in `docs/reference/faults.md`.

use std::time::Duration;

use tribunal_adapter::Capability;

use self::clients::AnswerOptions;
pub(crate) use self::disk::{DiskErrorOptions, PowerLossOptions};
use self::list::fault_list;
use self::partition::PartitionOptions;
pub(crate) use self::processes::KillOptions;
use crate::fault::{BASE, ExitEffect, FaultDef, FaultInfo, FaultScope, KindOptions};
use crate::rng::FaultRng;
use crate::schedule::{ScheduleOptions, ScheduledFault};
use crate::vocabulary::{ClockChange, CrashPlace, Damage, OwnFault, Strength, Target, words};

/// Builds the summary of a fault that may hit any target: its effect, the targets, and an optional
/// note.
macro_rules! summary {
    ($what:literal $(, $note:literal)?) => {
        concat!(
            $what,
            "; targets one, minority, majority, all, and roles that nodes report: leader, \
                coordinator, prepared" $(, "; ", $note)?
        )
    };
}

mod clients;
mod clock;
mod cluster;
mod consistency;
mod crash_at;
mod disk;
mod list;
mod packets;
mod partition;
mod processes;
mod strength;

// A row is `Variant(type of its options) = "name" => definition`.
//
// A new variant of `FaultKind` would break users' exhaustive matches. So newer faults go under
// `later`, where a row begins with the name of a constant, such as `HELD_LINKS`. The constant is a
// special value of `FaultKind::Own`, and users write it in place of a variant.
//
// Add new rows at the end, because schedules are generated in this order.
fault_list! {
    /// SIGKILL, and a later restart with the same data.
    Kill(KillOptions) = "kill" => processes::KILL,
    /// SIGSTOP, and later SIGCONT.
    Pause = "pause" => processes::PAUSE,
    /// The links between two groups of nodes are cut.
    Partition(PartitionOptions) = "partition" => partition::PARTITION,
    /// A node ends itself between two outputs, which are its messages, responses and disk writes.
    CrashAt(CrashPlace) = "crash-at" => crash_at::CRASH_AT,
    /// A member is removed from the cluster, and added again later.
    Membership = "membership" => cluster::MEMBERSHIP,
    /// Leadership moves to another node.
    Transfer = "transfer" => cluster::TRANSFER,
    /// Nodes compact their logs.
    Compact = "compact" => cluster::COMPACT,
    /// Packets are delayed.
    Delay(Strength) = "delay" => packets::DELAY,
    /// Packets are lost.
    Loss(Strength) = "loss" => packets::LOSS,
    /// Packets are duplicated.
    Duplicate(Strength) = "duplicate" => packets::DUPLICATE,
    /// Packets are reordered.
    Reorder(Strength) = "reorder" => packets::REORDER,
    /// The bandwidth is limited.
    Rate(Strength) = "rate" => packets::RATE,
    /// Packets are corrupted.
    Corrupt(Strength) = "corrupt" => packets::CORRUPT,
    /// A file of a node is damaged while the node is down.
    Damage(Damage) = "damage" => disk::DAMAGE,
    /// SIGTERM, and a later restart with the same data.
    Terminate = "terminate" => processes::TERMINATE,
    /// A node sees a wrong time of day.
    Clock(ClockChange) = "clock" => clock::CLOCK,
    /// A node dies at a sync, and loses unsynced data.
    PowerLoss(PowerLossOptions) = "power-loss" => disk::POWER_LOSS,
    /// Syncs or writes of a node fail.
    DiskError(DiskErrorOptions) = "disk-error" => disk::DISK_ERROR,
    /// Syncs of a node are slow.
    SlowDisk(Strength) = "slow-disk" => disk::SLOW_DISK,
    /// SIGKILL again and again, sometimes before the node is ready.
    RestartStorm = "restart-storm" => processes::RESTART_STORM,
    /// A node runs only for a small part of the time.
    Starve(Strength) = "starve" => processes::STARVE,
    /// A node cannot open any more files or sockets.
    FewFiles = "few-files" => processes::FEW_FILES,
    /// A node's files cannot grow.
    FullDisk = "full-disk" => disk::FULL_DISK,
    /// A node restarts with another version of the system.
    Upgrade = "upgrade" => processes::UPGRADE,
    /// Clients are cut off from nodes.
    ClientCut = "client-cut" => clients::CLIENT_CUT,
    /// The responses of nodes reach their clients late.
    LateAnswers(AnswerOptions) = "late-answers" => clients::LATE_ANSWERS,
    /// Connections are reset in place of a response.
    LostAnswers(AnswerOptions) = "lost-answers" => clients::LOST_ANSWERS,

    ; later {
        /// Each direction of each connection is held now and then, while other traffic overtakes it.
        HELD_LINKS: HeldLinks(Strength) = "held-links" => packets::HELD_LINKS,
    }
}

impl FaultKind {
    /// The default faults of a campaign. They work for every system whose processes and links the
    /// harness controls.
    pub const DEFAULT: &'static [FaultKind] =
        &[FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];

    #[doc(hidden)] // former name
    pub const USUAL: &'static [FaultKind] = FaultKind::DEFAULT;

    /// The faults that act on nodes themselves, and can hit several at once. `Damage` and `Upgrade`
    /// are left out, because they hit one node at a time.
    pub const ON_NODES: &'static [FaultKind] = &[
        FaultKind::Kill,
        FaultKind::Pause,
        FaultKind::CrashAt,
        FaultKind::Terminate,
        FaultKind::RestartStorm,
        FaultKind::Starve,
        FaultKind::FewFiles,
        FaultKind::PowerLoss,
        FaultKind::DiskError,
        FaultKind::FullDisk,
        FaultKind::SlowDisk,
        FaultKind::Clock,
    ];

    /// The old name of [`FaultKind::ON_NODES`].
    pub const ON_PROCESSES: &'static [FaultKind] = FaultKind::ON_NODES;

    /// Names for several faults, and alternative names, as in Jepsen's packages.
    pub const PACKAGES: [(&'static str, &'static [FaultKind]); 2] = [
        ("packet", FaultKind::ON_PACKETS),
        ("file-corruption", &[FaultKind::Damage]),
    ];

    /// The faults on packets, for networks whose packets the harness forwards.
    pub const ON_PACKETS: &'static [FaultKind] = &[
        FaultKind::Delay,
        FaultKind::Loss,
        FaultKind::Duplicate,
        FaultKind::Reorder,
        FaultKind::Rate,
        FaultKind::Corrupt,
    ];
}

/// Installs, observes and heals each fault. The submodules are independent of each other.
#[cfg(unix)]
pub(crate) mod injection {
    use std::time::{Duration, Instant};

    use tribunal_histories::Value;

    use super::Fault;
    use crate::cluster::BoxFuture;
    use crate::inject::{HealResult, Injection, first, join_all, within};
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
    mod signals;
    mod starve;
    mod transfer;
    mod upgrade;

    pub use damage::PUT_BACK;
    pub(crate) use partition::heal::CutClaims;

    /// Runs a fault on `nodes`: reserves them against other faults, installs the fault, heals it,
    /// and verifies the heal. A fault that hits one node at a time takes `nodes[0]`.
    pub(crate) fn inject<'a>(
        it: &'a mut Injection,
        fault: Fault,
        nodes: &'a [Node],
    ) -> BoxFuture<'a, HealResult> {
        match fault {
            Fault::Kill(options) => Box::pin(signals::kill(it, nodes, options)),
            Fault::Pause => Box::pin(signals::pause(it, nodes)),
            Fault::Partition(options) => Box::pin(partition::inject(it, nodes, options)),
            Fault::CrashAt(place) => Box::pin(crash_at::inject(it, nodes, place)),
            // A third-party system changes its members with commands from its manifest.
            Fault::Membership => match it.cluster().member_changes() {
                Some(changes) => Box::pin(member_commands::inject(it, changes, nodes[0])),
                None => Box::pin(membership::inject(it, nodes[0])),
            },
            Fault::Transfer => Box::pin(transfer::inject(it, nodes[0])),
            Fault::Compact => Box::pin(compact::inject(it, nodes)),
            Fault::Delay(strength)
            | Fault::Loss(strength)
            | Fault::Duplicate(strength)
            | Fault::Reorder(strength)
            | Fault::Rate(strength)
            | Fault::Corrupt(strength)
            | Fault::HeldLinks(strength) => Box::pin(packets::inject(it, nodes, strength)),
            Fault::Damage(damage) => Box::pin(damage::inject(it, nodes[0], damage)),
            Fault::Terminate => Box::pin(signals::terminate(it, nodes)),
            Fault::Clock(change) => Box::pin(clock::inject(it, nodes, change)),
            Fault::PowerLoss(options) => Box::pin(power_loss::inject(it, nodes, options)),
            Fault::DiskError(options) => Box::pin(disk::fail_calls(it, nodes, options)),
            Fault::SlowDisk(delay) => Box::pin(disk::delay_syncs(it, nodes, delay)),
            Fault::RestartStorm => Box::pin(restart_storm::inject(it, nodes)),
            Fault::Starve(share) => Box::pin(starve::inject(it, nodes, share)),
            Fault::FewFiles => Box::pin(fd_exhaustion::inject(it, nodes)),
            Fault::FullDisk => Box::pin(disk::refuse_growth(it, nodes)),
            Fault::Upgrade => Box::pin(upgrade::inject(it, nodes[0])),
            Fault::ClientCut => Box::pin(clients::cut_off(it, nodes)),
            Fault::LateAnswers(options) | Fault::LostAnswers(options) => {
                Box::pin(clients::hit_answers(it, nodes, options))
            }
            Fault::Own(fault) => Box::pin(custom::inject(it, nodes, fault)),
        }
    }

    /// Heals a fault again at the end of a run, after its own heal failed. Returns whether that
    /// succeeded.
    ///
    /// Returns `None` if this kind of fault has no second heal. The caller then counts the fault as
    /// healed if its nodes run again.
    pub(crate) async fn heal_again(it: &mut Injection<'_>, nodes: &[Node]) -> Option<bool> {
        use FaultKind::*;
        match it.report.fault {
            Partition => Some(partition::all_links_carry(it).await),
            FewFiles => Some(fd_exhaustion::heal_again(it, nodes).await),
            // The membership commands have already been repeated until their time was up.
            Membership if it.cluster().member_changes().is_some() => Some(false),
            // This constant is an `Own` value, so it must come before the arm for `Own`.
            FaultKind::HELD_LINKS => None,
            Own(fault) => Some(custom::heal(it, nodes, fault, it.core.limits.settle).await),
            Kill | Pause | CrashAt | Membership | Transfer | Compact | Delay | Loss | Duplicate
            | Reorder | Rate | Corrupt | Damage | Terminate | Clock | PowerLoss | DiskError
            | SlowDisk | RestartStorm | Starve | FullDisk | Upgrade | ClientCut | LateAnswers
            | LostAnswers => None,
        }
    }
}
