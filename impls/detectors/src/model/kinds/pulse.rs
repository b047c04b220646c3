//! The parts of a model that `Heartbeat` and `Accrual` share. Both are the state machine `Pulse`:
//! each node sends heartbeats once in each `period`, and then also looks for silent peers.
//!
//! A bounded search cannot wait for "eventually". So a detector promises `Deadlines`: the times by
//! which it must suspect a stopped node (`detects`), and trust a running node again (`settles`).

use tribunal_machine::machine::NodeId;
use tribunal_search::bounds::{Bounds, settings};

use super::nodes;
use crate::model::{Deadlines, Detector, DetectorState, Timing, join_names};
use crate::{Config, Pulse, SuspicionRule, Wrong};

settings! {
    pub(super) WATCHERS = "watchers", 2 in 0..=20:
        "number of nodes, the first ones, that watch all others; 0 for all. A few are enough, because watchers do not influence each other";
}

/// Returns the configuration of a node. It watches others only if the setting `watchers` includes
/// it, and sends heartbeats only to watchers, its `audience`.
pub(super) fn pulse_config<D: Detector, P>(
    id: NodeId,
    bounds: &Bounds,
    bug: Option<Wrong>,
    rule_settings: P,
) -> Config<P> {
    let mut config = Config::new(id, nodes(bounds), rule_settings);
    config.bug = bug;
    config.audience.retain(|node| D::watches(bounds, *node));
    if !D::watches(bounds, id) {
        config.watched.clear();
    }
    config
}

/// Returns the deadlines. `mistakes` is the number of false suspicions that an adaptive timeout may
/// need to grow long enough.
pub(super) fn pulse_deadlines(timing: Timing, longest_timeout: u64, mistakes: u64) -> Deadlines {
    Deadlines {
        // The last heartbeat is in transit. Then the timeout passes, and the receiver notices that
        // at its next own heartbeat.
        detects: timing.longest_transit() + longest_timeout + timing.period,
        // Each stopped node is noticed independently of other stops.
        in_turn: false,
        // After this time, every running peer has been heard, and must no longer be suspected.
        settles: timing.longest_silence(),
        mistakes: u8::try_from(mistakes).unwrap_or(u8::MAX),
    }
}

impl<P: SuspicionRule> DetectorState for Pulse<P> {
    fn is_suspected(&self, peer: NodeId) -> bool {
        Pulse::is_suspected(self, peer)
    }

    /// Returns the time at which the node last sent its heartbeats.
    fn beaten(&self) -> u64 {
        self.last_heartbeat()
    }

    fn describe(&self) -> String {
        format!("suspects {}; {self:?}", join_names(&self.suspects()))
    }
}
