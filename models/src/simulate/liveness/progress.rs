//! The first two tests, or *stages*, of the liveness phase that follows the faults of a simulation.
//!
//! 1. A *core* of the nodes is healed, and the others are down. The core must complete an
//!    operation.
//! 2. Clients stop, and the core must *settle*: finish all open work, such as a replica that has
//!    yet to catch up.
//!
//! A stage that runs out of time has found a *stall*. A step may also violate a safety property, as
//! at any time. That ends the stage without a stall, and the caller finds it in `world.broken`.

use std::collections::BTreeSet;

use tribunal_machine::NodeId;

use crate::definition::system::{LEFT_BEHIND, Violation};
use crate::results::coverage::ActionKind;
use crate::simulate::clients::ClientLoad;
use crate::simulate::event_loop::EventLoop;
use crate::simulate::rng::RngStream;
use crate::simulate::settling::SettlingAim;
use crate::simulate::world::SimCluster;

use super::calm::{CalmCluster, StageEnd, StageResult};
use super::stall::{Stall, names_of, silence_hint, time_limit};
use super::{LivenessPhase, LivenessResult, core_or_all};

/// The property that a healed core of the nodes completes an operation.
pub const PROGRESS: &str = "A Healed Core Makes Progress";

/// The goal that counts the simulations that still had unfinished work after the faults.
/// Only they test [`LEFT_BEHIND`], which demands that the nodes finish it.
pub(super) const SETTLES: (&str, &str) = (
    "the cluster has to settle",
    "something was still open after the faults, and the nodes had to finish it",
);

/// The goal that counts the simulations whose core lacked some nodes.
pub(super) const WITH_NODES_DOWN: (&str, &str) = (
    "a core serves by itself",
    "after the faults, an operation completes although some nodes stay down",
);

impl LivenessPhase<'_> {
    /// Runs both stages in one event loop, and returns it with the stall, if any. Returns `None` if
    /// the simulation was stopped.
    pub(super) fn serve_and_settle(&self, world: SimCluster) -> Option<LivenessResult> {
        // Clients send requests until one succeeds. They have asked for nothing yet, and the time
        // is 0.
        let asked = BTreeSet::new();
        let mut event_loop = self.begin(
            world,
            RngStream::Liveness,
            ClientLoad::UntilSuccess { asked, at: 0 },
        );
        // Progress cannot be required without a core, or without an operation to request.
        if self.core.is_empty() || !event_loop.has_operation_left() {
            return self.settle(event_loop);
        }

        let is_stopped = !event_loop.run_to_end(self.stopped);
        if is_stopped {
            return None;
        }
        if event_loop.world.broken.is_some() {
            return Some((event_loop, None));
        }

        // The report gives the slowest recovery. If only further clients are served, the time of
        // the recovery is unknown, and is left out.
        if event_loop.is_done() {
            event_loop.counts.healed_slowest = event_loop.now;
        } else {
            match self.serves_further_clients(&event_loop) {
                Ok(true) => {}
                Err(StageEnd::Stopped) => return None,
                // A panic in the copy is no progress either.
                Ok(false) | Err(_) => {
                    let stall = no_progress(&event_loop, self.core);
                    return Some((event_loop, Some(stall)));
                }
            }
        }

        // The report counts the simulations whose core made progress.
        event_loop.counts.healed = 1;
        if self.core.len() < event_loop.world.state.size() {
            event_loop.counts.reach(WITH_NODES_DOWN);
        }
        self.settle(event_loop)
    }

    /// Returns whether the core was only idle because the clients had nothing left to ask.
    ///
    /// A plan has few operations. During a slow recovery, such as the wait for a lease to end, the
    /// nodes may refuse them all. So further clients repeat them on a copy of the cluster.
    fn serves_further_clients(&self, event_loop: &EventLoop) -> StageResult<bool> {
        let ClientLoad::UntilSuccess { asked, .. } = &event_loop.load else {
            return Ok(false);
        };

        // The stall is real if clients could still ask, if one has no response, or if the messages
        // have multiplied.
        let is_client_waiting = event_loop.world.owed_answer(self.core).is_some();
        if event_loop.has_operation_left() || is_client_waiting || event_loop.is_flooded() {
            return Ok(false);
        }

        // Ask every node, since perhaps only a leader accepts requests. The leader changes about
        // once per election timeout at most, so ask that often, up to the stage's time limit.
        let mut calm = CalmCluster::new(self, &event_loop.world);
        let asked = Vec::from_iter(asked.iter().copied());
        let pause = calm.timeouts(1);
        for _ in 0..calm.event_loop.conditions.duration / pause {
            for node in calm.live_nodes() {
                if let Some(&operation) = calm.event_loop.rng.pick(&asked) {
                    calm.event_loop.repeat(operation, node);
                }
            }
            calm.wait(pause)?;

            if calm.event_loop.repeats().has_succeeded {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Stops the clients, and waits until the healed nodes have left nothing behind.
    fn settle(&self, mut event_loop: EventLoop) -> Option<LivenessResult> {
        let healed = core_or_all(&event_loop.world, self.core);
        event_loop.begin_settling(SettlingAim::NothingLeft(healed.clone()));
        if event_loop.is_done() {
            return Some((event_loop, None));
        }

        // Reset the time to 0, so that this stage has its own limit. `restart_clock` also clears
        // all faults, so the nodes outside the core run again.
        event_loop.restart_clock();
        // The report of a stall shows the last messages. Forget those of the first stage.
        event_loop.record.messages = self.keeping.empty_record().messages;
        // The other nodes have work to finish too, such as a leader that must notice that it is cut
        // off. So they run, but cannot reach anyone.
        for node in self.unhealed_nodes(&event_loop.world) {
            event_loop.faults.isolate(node);
        }
        event_loop.counts.reach(SETTLES);
        let is_stopped = !event_loop.run_to_end(self.stopped);
        if is_stopped {
            return None;
        }

        if event_loop.world.broken.is_some() || event_loop.is_done() {
            return Some((event_loop, None));
        }
        let stall = left_behind(&event_loop, &healed);
        Some((event_loop, stall))
    }
}

/// Describes the stall when no operation has completed. The counts show whether nodes tried in
/// vain, or did not try at all.
fn no_progress(event_loop: &EventLoop, core: &[NodeId]) -> Stall {
    let count = |kind: ActionKind| event_loop.counts.actions[kind as usize];
    let why = format!(
        "{} are up and connected and the others are down, but no operation is answered within \
         {:?} of virtual time, while {} timers expire, {} messages arrive and {} disk writes \
         complete{}",
        names_of(core),
        time_limit(event_loop),
        count(ActionKind::Expire),
        count(ActionKind::Deliver) + count(ActionKind::Duplicate),
        count(ActionKind::Persist),
        silence_hint(event_loop, core),
    );

    // The stall names a node that owes a client a response, if there is one.
    let owing = event_loop.world.owed_answer(core).map(|(_, node)| node);
    Stall::new(event_loop, Violation::new(PROGRESS, why), owing)
}

/// Describes the stall if the nodes of `core` still have unfinished work.
fn left_behind(event_loop: &EventLoop, core: &[NodeId]) -> Option<Stall> {
    let left = event_loop.world.left_behind(core).err()?;
    let (names, bound) = (names_of(core), time_limit(event_loop));
    let why = format!("{names} are up and connected, but after {bound:?} of virtual time {left}");

    let stuck = only_straggler(&event_loop.world, core);
    Some(Stall::new(
        event_loop,
        Violation::new(LEFT_BEHIND, why),
        stuck,
    ))
}

/// The node without which nothing would be left behind, if there is exactly one.
fn only_straggler(world: &SimCluster, core: &[NodeId]) -> Option<NodeId> {
    let is_straggler = |node: &NodeId| {
        let rest: Vec<NodeId> = core.iter().copied().filter(|other| other != node).collect();
        // The rest must still be a core that has to make progress. Of a minority, for example, the
        // system may demand nothing, so any state would pass.
        world.model.system.must_progress(&world.state, &rest) && world.left_behind(&rest).is_ok()
    };
    let stragglers: Vec<NodeId> = core.iter().copied().filter(is_straggler).collect();
    match stragglers[..] {
        [node] => Some(node),
        _ => None,
    }
}
