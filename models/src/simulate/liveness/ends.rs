//! Checks a system's properties of the final state, such as "all nodes have decided". Each must
//! become true once the faults of a simulation have ended, all nodes are back, and clients have
//! stopped. If it does not within the time limit, that is a *stall*. This is one stage of the
//! simulation's liveness phase.
//!
//! Such a property is often true before anything has happened, or while a message is on its way. So
//! it counts only after the cluster has run for a while.

use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::erased::dyn_system::AnyProperty;
use crate::simulate::clients::ClientLoad;
use crate::simulate::event_loop::EventLoop;
use crate::simulate::rng::RngStream;
use crate::simulate::settling::SettlingAim;
use crate::simulate::world::SimCluster;

use super::stall::{Stall, silence_hint, time_limit};
use super::{LivenessPhase, LivenessResult};

/// The number of election timeouts before a property counts. By then, every timer that was set has
/// expired.
const UNJUDGED_TIMEOUTS: u64 = 3;

impl LivenessPhase<'_> {
    /// Returns whether this stage checks the property. While a counterexample is shortened, only
    /// its own property is checked.
    pub(super) fn judges_end(&self, property: &AnyProperty) -> bool {
        property.is_of_end() && self.shortened_property.is_none_or(|it| it == property.name)
    }

    /// Heals all nodes, and waits until each property of the final state holds. Returns `None` if
    /// the simulation was stopped.
    pub(super) fn await_end(&self, world: SimCluster) -> Option<LivenessResult> {
        // Other stages heal only the nodes in `core`. An empty list there stands for all nodes.
        let all_healed = LivenessPhase { core: &[], ..*self };
        let load = ClientLoad::Awaiting(Vec::new());
        let mut event_loop = all_healed.begin(world, RngStream::Calm, load);
        // Stop the clients, and let time pass without waiting for any condition.
        event_loop.begin_settling(SettlingAim::None);

        let unjudged = UNJUDGED_TIMEOUTS * event_loop.conditions.election_timeout;
        let steps_max = u64::MAX;
        let is_stopped = !event_loop.run_until(steps_max, unjudged, self.stopped);
        if is_stopped {
            return None;
        }

        let properties = event_loop.world.model.properties.clone();
        for property in properties.iter().filter(|it| self.judges_end(it)) {
            event_loop.begin_settling(SettlingAim::End(property.index));
            let is_stopped = !event_loop.run_to_end(self.stopped);
            if is_stopped {
                return None;
            }
            // A step has violated a safety property. The caller finds that in the cluster.
            if event_loop.world.broken.is_some() {
                break;
            }
            if let Some(stall) = missed_end(&event_loop, property) {
                return Some((event_loop, Some(stall)));
            }
        }
        Some((event_loop, None))
    }
}

/// Returns the stall for a property of the final state that still does not hold.
fn missed_end(event_loop: &EventLoop, property: &AnyProperty) -> Option<Stall> {
    let world = &event_loop.world;
    // With no nodes named, the property judges the whole cluster.
    let judged = world.model.system.judge(property.index, &world.state, &[]);
    let reason = judged.err()?;

    let all: Vec<NodeId> = world.state.nodes().collect();
    let why = format!(
        "all nodes are up and connected, and clients have stopped, but after {:?} of virtual time \
         {reason}{}",
        time_limit(event_loop),
        silence_hint(event_loop, &all)
    );
    Some(Stall::new(
        event_loop,
        Violation::new(property.name, why),
        None,
    ))
}
