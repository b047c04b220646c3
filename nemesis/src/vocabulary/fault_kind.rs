//! The names of faults.

use std::collections::BTreeSet;
use std::sync::Mutex;

use crate::lock;

words! {
    /// A kind of fault.
    FaultKind, "a fault", {
        /// SIGKILL, and a later restart with the same data.
        Kill = "kill",
        /// SIGSTOP, and later SIGCONT.
        Pause = "pause",
        /// The links between two groups of nodes are cut.
        Partition = "partition",
        /// A node ends itself between two outputs.
        CrashAt = "crash-at",
        /// A member is removed from the cluster, and added again later.
        Membership = "membership",
        /// Leadership moves to another node.
        Transfer = "transfer",
        /// Nodes compact their logs.
        Compact = "compact",
        /// Packets are delayed.
        Delay = "delay",
        /// Packets are lost.
        Loss = "loss",
        /// Packets are duplicated.
        Duplicate = "duplicate",
        /// Packets are reordered.
        Reorder = "reorder",
        /// The bandwidth is limited.
        Rate = "rate",
        /// Packets are corrupted.
        Corrupt = "corrupt",
        /// A file of a node is damaged while the node is down.
        Damage = "damage",
        /// SIGTERM, and a later restart with the same data.
        Terminate = "terminate",
        /// A node sees a wrong time of day.
        Clock = "clock",
        /// A node dies at a sync, and loses unsynced data.
        PowerLoss = "power-loss",
        /// Syncs or writes of a node fail.
        DiskError = "disk-error",
        /// Syncs of a node are slow.
        SlowDisk = "slow-disk",
        /// SIGKILL again and again, sometimes before the node is ready.
        RestartStorm = "restart-storm",
        /// A node runs only for a small part of the time.
        Starve = "starve",
        /// A node cannot open any more files or sockets.
        FewFiles = "few-files",
        /// A node's files cannot grow.
        FullDisk = "full-disk",
        /// A node restarts with another version of the system.
        Upgrade = "upgrade",
        /// Clients are cut off from nodes.
        ClientCut = "client-cut",
        /// The answers of nodes reach their clients late.
        LateAnswers = "late-answers",
        /// Connections are reset in place of an answer.
        LostAnswers = "lost-answers",
    }
    and
    /// A fault from the system's own description.
    Own(OwnFault)
}

/// The name of a fault from a system's description, which has a command to install it and one to
/// heal it. The name must be declared before it can be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OwnFault(pub(crate) &'static str);

/// All declared names. They are leaked, since there are few and each is stored once.
static DECLARED: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

/// The built-in faults that are younger than manifests. A manifest may have one of these names for
/// a fault of its own, which then wins.
const REPLACEABLE: &[FaultKind] = &[
    FaultKind::Upgrade,
    FaultKind::ClientCut,
    FaultKind::LateAnswers,
    FaultKind::LostAnswers,
];

impl OwnFault {
    /// Declares a name. Returns `None` if it is reserved for a built-in fault.
    pub fn declare(name: &str) -> Option<OwnFault> {
        let mut reserved = FaultKind::ALL.iter().filter(|it| !REPLACEABLE.contains(it));
        if reserved.any(|kind| kind.name() == name) {
            return None;
        }
        let mut declared = lock(&DECLARED);
        if !declared.contains(name) {
            declared.insert(name.to_owned().leak());
        }
        declared.get(name).copied().map(OwnFault)
    }

    /// The name.
    pub const fn name(self) -> &'static str {
        self.0
    }

    fn find(name: &str) -> Option<OwnFault> {
        lock(&DECLARED).get(name).copied().map(OwnFault)
    }

    fn names() -> Vec<&'static str> {
        lock(&DECLARED).iter().copied().collect()
    }
}

impl FaultKind {
    /// The default faults of a campaign. They work for every system whose processes and links the
    /// harness controls.
    pub const DEFAULT: &'static [FaultKind] =
        &[FaultKind::Kill, FaultKind::Pause, FaultKind::Partition];

    #[doc(hidden)] // former name
    pub const USUAL: &'static [FaultKind] = FaultKind::DEFAULT;

    /// The faults on nodes, but not on their links or the cluster.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_fault_names_the_known_ones_and_the_nearest() {
        let known: Vec<&str> = FaultKind::ALL.iter().map(|kind| kind.name()).collect();
        let expected = format!("expected a fault, one of {}; found", known.join(", "));
        let error = |name: &str| name.parse::<FaultKind>().unwrap_err().to_string();
        let nearest = "\"partion\" (did you mean partition?)";
        assert_eq!(error("partion"), format!("{expected} {nearest}"));
        assert_eq!(error("flood"), format!("{expected} \"flood\""));
    }
}
