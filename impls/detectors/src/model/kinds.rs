//! The settings, predefined searches (*profiles*) and deadlines of the three failure detectors, for
//! `tribunal check` and `tribunal simulate`. Each detector has a module. This file has the parts
//! that they share.
//!
//! | module | a node suspects a peer |
//! |---|---|
//! | `heartbeat` | if the peer's heartbeats stop for longer than a timeout |
//! | `accrual` | if the peer's silence is unlikely, given its recent heartbeats |
//! | `observer` | if the one node that polls the peer, or that the peer polls, reports its silence |
//!
//! The first two are the same state machine with different rules, and also share `pulse`.
//!
//! `Profile::finds` describes the mistake that a profile would expose. The number of ticks is the
//! length of a search, in units of the nodes' clocks.

mod accrual;
mod heartbeat;
mod observer;
mod pulse;

use tribunal_machine::machine::NodeId;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};

use super::{Detector, STABLE_FROM};

/// The bound on timeouts. Heartbeats are due by the clock, so the bound on ticks limits a search,
/// and this one only has to be out of the way.
const PLENTY_OF_TIMERS: u8 = 200;

// The heartbeat and the observer detector both have this setting.
settings! {
    TIMEOUT = "timeout", 3 in 1..=60:
        "first timeout: the longest silence that is not suspicious";
}

fn nodes(bounds: &Bounds) -> impl Iterator<Item = NodeId> + use<> {
    (1..=bounds.nodes).map(NodeId)
}

pub(super) fn setting_of<D: Detector>(bounds: &Bounds, setting: &Setting) -> u64 {
    bounds.setting(D::settings(), setting.name).into()
}

/// Returns whether a node is among the first N, where N is the value of the setting. 0 means all
/// nodes.
fn is_among<D: Detector>(bounds: &Bounds, setting: &Setting, node: NodeId) -> bool {
    let count = setting_of::<D>(bounds, setting);
    count == 0 || u64::from(node.0) <= count
}

/// Returns bounds for two nodes and this many time units, with the chosen settings.
fn two_nodes<D: Detector>(ticks: u8, chosen: &[(&Setting, u8)]) -> Bounds {
    let mut bounds = Bounds::of(2).with(Limit::Timers, PLENTY_OF_TIMERS);
    for (setting, value) in chosen {
        bounds = bounds.with_setting(D::settings(), setting.name, *value);
    }
    bounds.with(Limit::Ticks, ticks)
}

/// The size of the profile `late` for one detector.
struct LateProfile<'a> {
    ticks: u8,
    /// The maximum number of messages in transit.
    in_flight: u8,
    /// The setting for the number of watching or watched nodes, with its value.
    watching: (&'a Setting, u8),
}

impl LateProfile<'_> {
    /// Returns the profile, in which messages have no maximum delay before time 3.
    fn build<D: Detector>(self) -> Profile {
        let bounds = two_nodes::<D>(self.ticks, &[(&STABLE_FROM, 3), self.watching]);
        Profile::new("late", bounds.with(Limit::InFlight, self.in_flight))
            .finds("a node that is suspected by mistake stays suspected")
    }
}
