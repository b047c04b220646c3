//! The definition of a fault: everything that a schedule needs. `faults/` has all of them.

use std::sync::LazyLock;

use serde::Serialize;
use tribunal_adapter::Capability;

use crate::rng::FaultRng;
use crate::schedule::{ScheduleOptions, ScheduledFault};
pub use crate::vocabulary::*;

/// A fault, and how it is installed, observed and healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct FaultInfo {
    /// Its name.
    #[serde(rename = "name")]
    pub fault: FaultKind,
    /// A summary in one line.
    pub about: &'static str,
    /// How it is installed.
    pub install: &'static str,
    /// The observation that proves that it took effect.
    pub evidence: &'static str,
    /// How it is healed, and how that is verified.
    pub heal: &'static str,
    /// What it hits.
    #[serde(skip)]
    pub strikes: FaultScope,
    /// Its possible targets; empty for a partition, which has shapes instead.
    #[serde(skip)]
    pub targets: &'static [Target],
    /// The range of random strengths, if it has a strength.
    #[serde(skip)]
    pub strengths: Option<(Strength, Strength)>,
    /// A capability that the system must have.
    #[serde(skip)]
    pub needs: Option<Capability>,
    /// The minimum number of nodes.
    #[serde(skip)]
    pub nodes_min: u8,
    /// Its own options in a schedule, such as `shape`.
    #[serde(skip)]
    pub options: &'static [&'static str],
    /// Whether the others must do without the nodes that it hits.
    #[serde(skip)]
    pub takes_nodes_away: bool,
    /// Whether node processes end because of it.
    #[serde(skip)]
    pub ends: ExitEffect,
    /// What its nodes are all the time that it lasts, in words such as `paused`, if the others hear
    /// nothing of them; otherwise empty. Prefer [`FaultKind::silent_state`].
    #[serde(skip)]
    pub nodes_were: &'static str,
}

/// What a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultScope {
    /// Node processes.
    Processes,
    /// The time of day that node processes see.
    Clocks,
    /// Their syncs and writes.
    Disks,
    /// The processor time of node processes.
    Means,
    /// The files that they can open.
    Files,
    /// The links between nodes.
    Links,
    /// The packets on them.
    Packets,
    /// The cluster itself, which is asked to make a change.
    Cluster,
    /// Whatever the fault's commands in the system's description change.
    Anything,
    /// The links between clients and nodes.
    Clients,
}

/// Whether node processes end because of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitEffect {
    /// An end would be a crash.
    Never,
    /// Some programs end when they lack what the fault takes. They are then restarted.
    Maybe,
    /// The fault ends them, and its heal restarts them.
    Always,
}

/// Every built-in fault.
pub fn faults() -> &'static [FaultInfo] {
    static ALL: LazyLock<Vec<FaultInfo>> =
        LazyLock::new(|| FaultKind::ALL.iter().map(|kind| *kind.info()).collect());
    &ALL
}

/// The definition of one fault. Its row in the list of faults adds `info.fault` and `info.options`.
pub(crate) struct FaultDef {
    pub info: FaultInfo,
    /// Whether it always hits the same node, while no other node is away.
    pub is_exclusive: bool,
    /// For a fault on disks, the calls on files that the harness must intercept.
    pub calls: Option<fn(&ScheduledFault) -> DiskCall>,
}

/// The options that only some kinds of fault have, as a type that holds valid ones.
pub(crate) trait KindOptions: Sized {
    /// Their names in a schedule.
    const NAMES: &[&str];

    /// Reads them from a schedule for this number of nodes. Fills in the defaults that a saved
    /// schedule shows.
    fn read(written: &mut ScheduledFault, nodes: usize) -> Result<Self, String>;

    /// Draws them for a fault that already has its time and its targets.
    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions);
}

/// The defaults of built-in faults, and the definition of those from a system's description.
pub(crate) const BASE: FaultDef = FaultDef {
    info: FaultInfo {
        fault: FaultKind::Own(OwnFault("", None)),
        about: "",
        install: "",
        evidence: "",
        heal: "",
        strikes: FaultScope::Anything,
        targets: Target::AT_ONCE,
        strengths: None,
        needs: None,
        nodes_min: 1,
        options: &[],
        takes_nodes_away: true,
        ends: ExitEffect::Never,
        nodes_were: "",
    },
    is_exclusive: false,
    calls: None,
};

impl FaultKind {
    /// What is known about it.
    pub fn info(self) -> &'static FaultInfo {
        &self.def().info
    }

    /// The possible targets; empty for a partition, which has shapes instead.
    pub fn targets(self) -> &'static [Target] {
        self.info().targets
    }

    /// The state of its nodes, such as `paused`, if the others hear nothing of them while it lasts.
    pub fn silent_state(self) -> Option<&'static str> {
        Some(self.info().nodes_were).filter(|state| !state.is_empty())
    }

    /// The range of random strengths, if the fault has a strength.
    pub fn strengths(self) -> Option<(Strength, Strength)> {
        self.info().strengths
    }

    /// Whether it has an option with this name in a schedule, such as `shape`.
    pub fn has(self, option: &str) -> bool {
        self.info().options.contains(&option)
    }

    /// Like [`has`](Self::has), for an option that code asks about.
    pub fn has_option(self, option: FaultOption) -> bool {
        self.has(option.name())
    }

    /// Whether it comes from a system's description, and is not built in.
    pub fn is_own(self) -> bool {
        matches!(self, FaultKind::Own(OwnFault(_, None)))
    }

    /// Whether it is a fault on packets, which needs a switch.
    pub fn is_on_packets(self) -> bool {
        self.info().strikes == FaultScope::Packets
    }

    /// Whether it changes the traffic on links that stay open.
    pub fn treats_traffic(self) -> bool {
        self.is_on_packets() || self == FaultKind::HELD_LINKS
    }

    /// Whether it is a fault between clients and nodes, which needs a switch.
    pub fn is_on_clients(self) -> bool {
        self.info().strikes == FaultScope::Clients
    }

    pub(crate) fn is_on_links(self) -> bool {
        matches!(self.info().strikes, FaultScope::Links | FaultScope::Packets)
    }

    /// Whether no other such fault may hit the same nodes. A node that is away sends no packets, and
    /// the effect of a command is unknown.
    pub fn claims_nodes(self) -> bool {
        !matches!(self.info().strikes, FaultScope::Links | FaultScope::Cluster)
    }

    /// Whether the harness must intercept syncs or writes for it.
    pub fn is_on_disks(self) -> bool {
        self.info().strikes == FaultScope::Disks
    }

    /// Whether it is a request to the cluster, which needs a leader. Processes and links are
    /// untouched.
    pub fn is_asked_for(self) -> bool {
        self.info().strikes == FaultScope::Cluster
    }

    /// Whether it waits for its turn in a cluster that recovers slowly. An upgrade goes on beside
    /// the other faults, so that they meet a cluster with both versions.
    pub(crate) fn takes_turns(self) -> bool {
        !self.is_asked_for() && self != FaultKind::Upgrade
    }

    /// Whether it ends node processes, which restart when it is over.
    pub fn ends_processes(self) -> bool {
        self.info().ends == ExitEffect::Always
    }
}

impl Strength {
    /// Whether a fault of this kind can have this strength.
    pub fn fits(self, kind: FaultKind) -> bool {
        let same = |known: Strength| known.with(0) == self.with(0);
        let is_possible = match self {
            Strength::Percent(number) => (1..=100).contains(&number),
            Strength::Late(number) => (1..=60_000).contains(&number),
            Strength::Speed(number) => number > 0,
        };
        is_possible && kind.strengths().is_some_and(|(least, _)| same(least))
    }
}

#[doc(hidden)] // former names
pub use self::{ExitEffect as Ends, FaultScope as Struck};

/// An option of a scheduled fault that changes how the fault is drawn or what it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultOption {
    /// The way in which a clock goes wrong.
    Clock,
    /// The place at which a node crashes.
    Crash,
    /// What happens to the connections over a cut link.
    Cut,
    /// The way in which files are damaged.
    Damage,
    /// Whether the clients pause before the fault.
    Quiet,
    /// The shape of a partition.
    Shape,
}

impl FaultOption {
    /// Its name in a schedule.
    pub fn name(self) -> &'static str {
        match self {
            FaultOption::Clock => "clock",
            FaultOption::Crash => "crash",
            FaultOption::Cut => "cut",
            FaultOption::Damage => "damage",
            FaultOption::Quiet => "quiet",
            FaultOption::Shape => "shape",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_fault_is_documented() {
        let listed: Vec<FaultKind> = faults().iter().map(|info| info.fault).collect();
        assert_eq!(listed, FaultKind::ALL);
        let of = |struck| faults().iter().filter(move |info| info.strikes == struck);
        let on_packets = of(FaultScope::Packets).map(|info| &info.fault);
        assert!(on_packets.eq(FaultKind::ON_PACKETS));
        let is_on_nodes = |info: &&FaultInfo| {
            let others = [
                FaultScope::Links,
                FaultScope::Packets,
                FaultScope::Cluster,
                FaultScope::Clients,
            ];
            !others.contains(&info.strikes) && info.targets.contains(&Target::Minority)
        };
        let on_nodes: BTreeSet<FaultKind> = FaultKind::ON_NODES.iter().copied().collect();
        let found = faults().iter().filter(is_on_nodes).map(|info| info.fault);
        assert_eq!(on_nodes, found.collect());
    }

    #[test]
    fn every_target_and_shape_is_listed_with_its_fault() {
        for info in faults() {
            let targets = info.targets.iter().map(|target| target.name());
            let shapes = Shape::ALL.iter().map(|shape| shape.name());
            let words: Vec<&str> = match info.fault.has_option(FaultOption::Shape) {
                true => shapes.collect(),
                false => targets.collect(),
            };
            let listed = info.about.split([' ', ',', ';']).collect::<Vec<_>>();
            for word in words {
                assert!(listed.contains(&word), "{}: {word}", info.fault);
            }
        }
    }
}
