//! Checks that each healed node answers every request, even if only with a refusal.
//!
//! After its faults, a simulation heals a *core* of the nodes, or all nodes if the system promises
//! no progress. Then it runs a series of tests, its *stages*. A stage that runs out of time has
//! found a *stall*. The first stages let the cluster serve a request and finish its work, after
//! which it is *settled*. Each later stage runs on its own copy of the cluster, either from the
//! heal or settled. Two of those are here:
//!
//! 1. `await_owed_answers` goes back to the heal, and waits for the responses to requests from the
//!    time of faults. It only lets time pass, so a plain event loop is enough.
//! 2. `ask_each_node` sends each node a new request. For that it needs a `CalmCluster`, a copy
//!    without faults that takes any number of requests.
//!
//! A later request often unblocks an earlier one, for example by setting a timer. That would hide
//! the bug, so clients send nothing new while they wait.

use tribunal_machine::NodeId;

use crate::definition::system::{IS_ANSWERED, Violation};
use crate::simulate::clients::ClientLoad;
use crate::simulate::event_loop::EventLoop;
use crate::simulate::rng::RngStream;
use crate::simulate::world::SimCluster;

use super::calm::{CalmCluster, StageResult};
use super::stall::{Stall, names_of, silence_hint, time_limit};
use super::{LivenessPhase, LivenessResult, core_or_all};

/// The name and the description of the goal that counts the simulations with the second stage.
pub(super) const ALL_ANSWER: (&str, &str) = (
    "each healed node answers",
    "after the faults, each healed node receives a request and answers it",
);

impl LivenessPhase<'_> {
    /// Returns whether `await_owed_answers` must run.
    ///
    /// The settled cluster shows what became of each response that was owed at the heal:
    ///
    /// - If the response is still owed, the stage runs.
    /// - If it was sent, the cause may be the further request that the settled cluster has served.
    ///   The stage would show that. To save time, it then runs only if the simulation
    ///   `is_thorough`.
    pub(super) fn must_await_answers(&self, at_heal: &SimCluster, settled: &SimCluster) -> bool {
        // While a counterexample is shortened, only its property matters.
        if self.shortened_property.is_some_and(|it| it != IS_ANSWERED) {
            return false;
        }

        let core = core_or_all(at_heal, self.core);
        let owes = |node: &NodeId| {
            let mut operations = at_heal.state.ops().iter().zip(settled.state.ops());
            operations.any(|(when_healed, when_settled)| {
                let is_still_owed = when_settled.is_owed_by(*node);
                when_healed.is_owed_by(*node) && (is_still_owed || self.is_thorough)
            })
        };
        core.iter().any(owes) && at_heal.model.system.must_answer(&at_heal.state, &core)
    }

    /// Runs the cluster without new requests until the healed nodes have answered the old requests.
    ///
    /// Returns the event loop with the stall, if any. Returns `None` if the simulation was stopped
    /// from outside.
    pub(super) fn await_owed_answers(&self, world: SimCluster) -> Option<LivenessResult> {
        let core = core_or_all(&world, self.core);
        let load = ClientLoad::Awaiting(core.clone());
        // `Calm` names the random numbers that the later stages share.
        let mut event_loop = self.begin(world, RngStream::Calm, load);
        let is_stopped = !event_loop.run_to_end(self.stopped);
        if is_stopped {
            return None;
        }
        // A step has violated a safety property. That is no stall, and the caller finds it in the
        // loop.
        if event_loop.world.broken.is_some() {
            return Some((event_loop, None));
        }

        let owed = event_loop.world.owed_answer(&core);
        let stall =
            owed.and_then(|it| overdue_answer(&event_loop, &core, it, "before the faults ended"));
        Some((event_loop, stall))
    }
}

/// Sends a request to each node of `calm`, a copy of the healed cluster, all at once.
///
/// Only this stage finds a node that ignores a request entirely. Elsewhere, the simulator treats a
/// request without any effect as never sent, so that its client can ask another node.
pub(super) fn ask_each_node(calm: &mut CalmCluster<'_>) -> StageResult {
    if !calm.must_answer() {
        return Ok(());
    }

    for node in calm.live_nodes() {
        let Some(operation) = calm.draw_operation() else {
            return Ok(());
        };
        // The simulation's fixed list of operations may be used up. So send one of them again,
        // outside the clients' history.
        calm.event_loop.repeat(operation, node);
    }

    calm.await_answers()?;
    calm.event_loop.counts.reach(ALL_ANSWER);
    Ok(())
}

/// Returns the stall of a node that has not answered in time, unless the client may wait forever.
/// `received` says for the message when the request arrived, as in "before the faults ended".
pub(super) fn overdue_answer(
    event_loop: &EventLoop,
    core: &[NodeId],
    (operation, node): (usize, NodeId),
    received: &str,
) -> Option<Stall> {
    // Some clients may wait forever, such as one that asks for a lock that another client holds.
    // The system decides that by the operations that the history shows as owed. But `ask_each_node`
    // sends its requests outside the history. So show the system a copy in which this operation is
    // owed.
    let mut state = event_loop.world.state.clone();
    let (history, _) = state.history.make_mut().parts_mut();
    history.operations[operation].mark_owed_by(node);

    let system = &event_loop.world.model.system;
    if system.may_wait(&state) {
        return None;
    }

    let why = format!(
        "{} are up and connected, but within {:?} of virtual time {node} does not answer a \
         request that it received {received}: {}{}",
        names_of(core),
        time_limit(event_loop),
        system.describe_operation(operation),
        silence_hint(event_loop, core),
    );
    Some(Stall::new(
        event_loop,
        Violation::new(IS_ANSWERED, why),
        Some(node),
    ))
}
