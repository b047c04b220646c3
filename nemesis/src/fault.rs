//! The properties of each kind of fault: what it hits, which targets and options it has, and the
//! texts that `tribunal list faults` shows. The rest of the harness asks these properties, and
//! seldom matches on kinds.
//!
//! Each built-in fault has a `FaultDef` in `faults/`, and a row in the macro call `fault_list!` in
//! `faults/mod.rs`. A manifest can add faults of its own, which all share the definition `BASE`.

use std::sync::LazyLock;

use serde::Serialize;
use tribunal_adapter::Capability;

use crate::rng::FaultRng;
use crate::schedule::{ScheduleOptions, ScheduledFault};
pub use crate::vocabulary::*;

/// A fault, and how it is installed, observed and healed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct FaultInfo {
    /// The kind of fault, which is serialised as its name.
    #[serde(rename = "name")]
    pub fault: FaultKind,
    /// A summary in one line.
    pub about: &'static str,
    /// A description of how the fault is installed.
    pub install: &'static str,
    /// The observation that proves that the fault took effect.
    pub evidence: &'static str,
    /// A description of how the fault is healed, and how the heal is verified.
    pub heal: &'static str,
    /// The part of the cluster that the fault hits.
    #[serde(skip)]
    pub strikes: FaultScope,
    /// The possible targets; empty for a partition, which has shapes instead.
    #[serde(skip)]
    pub targets: &'static [Target],
    /// The range of random strengths, if the fault has a strength.
    #[serde(skip)]
    pub strengths: Option<(Strength, Strength)>,
    /// A capability that the system must have.
    #[serde(skip)]
    pub needs: Option<Capability>,
    /// The minimum number of nodes.
    #[serde(skip)]
    pub nodes_min: u8,
    /// The names of the fault's own options in a schedule, such as `shape`.
    #[serde(skip)]
    pub options: &'static [&'static str],
    /// True if the nodes that the fault hits may be of no use to the others while it lasts, as with
    /// a crash or a partition. Such nodes count towards the number of failed nodes that the system
    /// claims to survive. A node with a wrong clock, for example, does not.
    #[serde(skip)]
    pub takes_nodes_away: bool,
    /// The fault's effect on the life of node processes: it never, maybe or always ends them.
    #[serde(skip)]
    pub ends: ExitEffect,
    /// The state of the affected nodes, in words such as `paused`, if the other nodes hear nothing
    /// from them while the fault lasts; otherwise empty. Prefer [`FaultKind::silent_state`].
    #[serde(skip)]
    pub nodes_were: &'static str,
}

/// The part of a cluster that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultScope {
    /// Node processes.
    Processes,
    /// The time of day that node processes see.
    Clocks,
    /// The syncs and writes of node processes.
    Disks,
    /// The processor time that node processes get.
    Means,
    /// The files that node processes can open.
    Files,
    /// The links between nodes.
    Links,
    /// The packets on the links between nodes.
    Packets,
    /// The cluster itself, which is asked to make a change.
    Cluster,
    /// Whatever the commands of a manifest's own fault change.
    Anything,
    /// The links between clients and nodes.
    Clients,
}

/// The effect of a fault on the life of node processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExitEffect {
    /// The processes keep running. An exit would count as a crash.
    Never,
    /// Some programs exit when they lack the resource that the fault takes away. They are then
    /// restarted.
    Maybe,
    /// The fault ends the processes, and its heal restarts them.
    Always,
}

/// Returns every built-in fault.
pub fn faults() -> &'static [FaultInfo] {
    static ALL: LazyLock<Vec<FaultInfo>> =
        LazyLock::new(|| FaultKind::ALL.iter().map(|kind| *kind.info()).collect());
    &ALL
}

/// The definition of one fault. Its row in `fault_list!` fills in `info.fault` and `info.options`.
pub(crate) struct FaultDef {
    pub info: FaultInfo,
    /// True only for `damage`. By default, a system need survive damaged files at only one node in
    /// a run, and only while the others are there to repair it. So a random schedule has two rules
    /// for this fault: it hits the same nodes each time, and it comes only while no other node is
    /// down, paused or cut off.
    pub is_exclusive: bool,
    /// For a fault on disks, a function that returns the kind of file call that the harness must
    /// intercept.
    pub calls: Option<fn(&ScheduledFault) -> DiskCall>,
}

/// The validated options that only some kinds of fault have.
pub(crate) trait KindOptions: Sized {
    /// The names of the options in a schedule.
    const NAMES: &[&str];

    /// Reads the options from a scheduled fault, for a cluster of `nodes` nodes. Fills in the
    /// defaults that a saved schedule shows.
    fn read(written: &mut ScheduledFault, nodes: usize) -> Result<Self, String>;

    /// Chooses random options for a fault that already has its time and its targets.
    fn draw(fault: &mut ScheduledFault, rng: &mut FaultRng, options: &ScheduleOptions);
}

/// The defaults for built-in faults. Also serves as the definition of every fault from a manifest.
pub(crate) const BASE: FaultDef = FaultDef {
    info: FaultInfo {
        // A placeholder with an empty name. Each fault's row in `fault_list!` replaces it.
        fault: FaultKind::Own(OwnFault("", None)),
        about: "",
        install: "",
        evidence: "",
        heal: "",
        strikes: FaultScope::Anything,
        // Every target except `rolling`, which hits the nodes one after the other.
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
    /// Returns the description and the requirements of the fault.
    pub fn info(self) -> &'static FaultInfo {
        &self.def().info
    }

    /// Returns the possible targets; empty for a partition, which has shapes instead.
    pub fn targets(self) -> &'static [Target] {
        self.info().targets
    }

    /// Returns the state of the affected nodes, such as `paused`, if the other nodes hear nothing
    /// from them while the fault lasts.
    pub fn silent_state(self) -> Option<&'static str> {
        Some(self.info().nodes_were).filter(|state| !state.is_empty())
    }

    /// Returns the range of random strengths, if the fault has a strength.
    pub fn strengths(self) -> Option<(Strength, Strength)> {
        self.info().strengths
    }

    /// Returns whether the fault has an option with this name in a schedule, such as `shape`.
    pub fn has(self, option: &str) -> bool {
        self.info().options.contains(&option)
    }

    /// Like [`has`](Self::has), but takes a `FaultOption` instead of a name.
    pub fn has_option(self, option: FaultOption) -> bool {
        self.has(option.name())
    }

    /// Returns whether the fault comes from a manifest, and is not built in.
    pub fn is_own(self) -> bool {
        // A new variant of `FaultKind` would break users' exhaustive matches. So a newer built-in
        // fault, such as `held-links`, is also stored as `Own`, but has `Some` in the second field.
        matches!(self, FaultKind::Own(OwnFault(_, None)))
    }

    /// Returns whether the fault acts on packets, which needs the virtual network.
    pub fn is_on_packets(self) -> bool {
        self.info().strikes == FaultScope::Packets
    }

    /// Returns whether the fault disturbs the traffic on links, without cutting them as a partition
    /// does.
    pub fn treats_traffic(self) -> bool {
        self.is_on_packets() || self == FaultKind::HELD_LINKS
    }

    /// Returns whether the fault acts between clients and nodes, which needs the virtual network.
    pub fn is_on_clients(self) -> bool {
        self.info().strikes == FaultScope::Clients
    }

    pub(crate) fn is_on_links(self) -> bool {
        matches!(self.info().strikes, FaultScope::Links | FaultScope::Packets)
    }

    /// Returns whether the fault claims its nodes, so that no other claiming fault may hit them.
    /// Such faults could hide each other's effects. For example, a fault on packets does nothing to
    /// a node that is down, and a user's fault command could do anything to its node.
    ///
    /// A fault on links, such as a partition, and a request to the cluster claim no nodes. They can
    /// therefore coincide with a crash.
    pub fn claims_nodes(self) -> bool {
        !matches!(self.info().strikes, FaultScope::Links | FaultScope::Cluster)
    }

    /// Returns whether the harness must intercept syncs or writes for the fault.
    pub fn is_on_disks(self) -> bool {
        self.info().strikes == FaultScope::Disks
    }

    /// Returns whether the fault only asks the cluster for a change, as `membership`, `transfer`
    /// and `compact` do. Such a fault needs a leader, and leaves processes and links untouched.
    pub fn is_asked_for(self) -> bool {
        self.info().strikes == FaultScope::Cluster
    }

    /// Returns whether the fault *takes turns*. If a cluster recovers slowly, a random schedule has
    /// such faults one after another, with a rest after each.
    ///
    /// Requests to the cluster and upgrades keep their own pace. An upgrade runs alongside the
    /// other faults, so that they hit a cluster with both versions.
    pub(crate) fn takes_turns(self) -> bool {
        !self.is_asked_for() && self != FaultKind::Upgrade
    }

    /// Returns whether the fault ends node processes, which restart when it is over.
    pub fn ends_processes(self) -> bool {
        self.info().ends == ExitEffect::Always
    }
}

impl Strength {
    /// Returns whether a fault of `kind` can have this strength.
    pub fn fits(self, kind: FaultKind) -> bool {
        // Zeroing both numbers compares only the variants, that is, the units.
        let same_unit = |known: Strength| known.with(0) == self.with(0);
        let is_in_range = match self {
            Strength::Percent(percent) => (1..=100).contains(&percent),
            Strength::Late(milliseconds) => (1..=60_000).contains(&milliseconds),
            Strength::Speed(speed) => speed > 0,
        };
        is_in_range && kind.strengths().is_some_and(|(least, _)| same_unit(least))
    }
}

#[doc(hidden)] // former names
pub use self::{ExitEffect as Ends, FaultScope as Struck};

/// An option that some kinds of fault have in a schedule, for `FaultKind::has_option`. Only the
/// options that change how a fault is generated, or what it needs, are listed here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultOption {
    /// The way in which a clock goes wrong.
    Clock,
    /// The place at which a node crashes.
    Crash,
    /// The treatment of the connections over a cut link.
    Cut,
    /// The way in which files are damaged.
    Damage,
    /// The choice to pause the clients before the fault.
    Quiet,
    /// The shape of a partition.
    Shape,
}

impl FaultOption {
    /// Returns the name of the option in a schedule.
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
