//! Connects the random steps of a simulation, its *choices*, to the model that searches explore.
//!
//! A search lists all actions of a state. A simulation needs only one, so it makes a choice first,
//! such as "deliver this message", and `resolve` tests whether that is possible. The bounds of a
//! search do not apply, because a simulation is limited by its time and its number of steps.
//!
//! A simulation keeps no earlier states. To describe a counterexample, `path_of` takes its choices
//! again as a search would, and keeps every state.

use tribunal_machine::assumptions::Links;

use crate::definition::bounds::Limit;
use crate::results::path::StatePath;
use crate::state::clients::Stage;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::steps::action::{Action, DiskFate, ModelStep, ReplayStep};
use crate::steps::model::AnyModel;

/// A step, and a flag that is true if its responses are lost.
pub(super) type SimChoice = (ReplayStep, bool);

impl AnyModel {
    /// Returns the step that a choice means in this state, if it is possible. The two differ in how
    /// they name a message. A choice has the message itself, and so fits any state. A step has its
    /// *slot*, which is its place in this state's network.
    pub(super) fn resolve(&self, state: &AnyCluster, choice: &ReplayStep) -> Option<ModelStep> {
        let step = match *choice {
            ReplayStep::Deliver(ref envelope, copy) => {
                let (slot, to) = (state.network.slot_of(envelope)?, envelope.to);
                ModelStep::Deliver { slot, to, copy }
            }
            ReplayStep::Lose(ref envelope) => ModelStep::Lose {
                slot: state.network.slot_of(envelope)?,
            },
            ReplayStep::Step(step) => step,
        };
        self.is_enabled(state, step).then_some(step)
    }

    fn is_enabled(&self, state: &AnyCluster, step: ModelStep) -> bool {
        use ModelStep::*;
        // A node is *undecided* while its handler waits for a nondeterministic decision, such as a
        // vote. The only possible step is then `Choose`, which makes that decision.
        let undecided = self.undecided_node(state);
        match step {
            Choose { node, case } => {
                undecided == Some(node) && case < state.node(node).choice.cases
            }
            _ if undecided.is_some() => false,
            _ if step.node().is_some_and(|node| state.is_halted(node)) => false,
            // The message arrives, and a duplicate stays in flight.
            Deliver { copy: true, .. } => self.links == Links::Lossy,
            // The network can duplicate only messages. So that a client's request can arrive twice
            // too, some nodes send themselves a copy of it. Delivering that copy is a duplication,
            // so only the previous arm allows it.
            Deliver { slot, .. } => !state.network.at(slot).is_repeated_request,
            Lose { slot } => self.may_lose(state, state.network.at(slot)),
            Expire { node, timer, .. } => {
                state.node(node).timer_index(timer).is_some() && self.may_expire(state, node, timer)
            }
            // `outstanding` counts the node's pending disk writes. `count` of them complete, or
            // `kept` of them survive a crash.
            Persist { node, count } => (1..=state.node(node).outstanding).contains(&count),
            Crash { node, kept, .. } if kept > state.node(node).outstanding => false,
            Crash { disk, .. } => disk != DiskFate::Damaged || self.may_damage(state),
            Request {
                operation, again, ..
            } => {
                let index = operation.into();
                // `again` marks a retry, which may overlap an earlier attempt. A *renewal* comes
                // after all earlier attempts were refused, so it is sent like a first request.
                let is_renewal = || !again && self.may_renew(state, index);
                self.may_ask(state, index, again) || is_renewal()
            }
            // A node learns whether its connection to a peer is up.
            Tell { node, peer, up } => {
                state.network.has_link_event(node, peer, up) && state.may_notify(node, peer, up)
            }
            Break { a, b } => {
                let both_run = !state.is_halted(a) && !state.is_halted(b);
                self.links == Links::Sessions && both_run && state.network.can_break(a, b)
            }
            // An operator's request, such as for a compaction, if this simulation has that kind.
            Administer { limit, .. } => self.settings.bounds.get(limit) > 0,
            Tick { node } => self.may_tick(state, node),
            Halt { .. } => true,
            Stuck => false,
        }
    }

    pub(super) fn has_retries(&self) -> bool {
        self.settings.bounds.get(Limit::Retries) > 0
    }

    /// Returns whether the operation can be requested, either as a retry or for the first time. A
    /// retry is possible even after a response. `may_request` adds the rules that searches have
    /// too, such as one operation at a time for each client.
    pub(super) fn may_ask(&self, state: &AnyCluster, index: usize, is_retry: bool) -> bool {
        let was_requested = state.ops()[index].stage != Stage::Planned;
        let is_allowed = match is_retry {
            true => was_requested && self.has_retries(),
            false => !was_requested,
        };
        is_allowed && self.may_request(state, index)
    }

    /// Computes the action of a choice as a search would, without changing the state.
    pub(super) fn chosen_action(&self, state: &AnyCluster, choice: &SimChoice) -> Option<Action> {
        let (step, answer_lost) = choice;
        let mut action = self.action(state, self.resolve(state, step)?);
        action.answer_lost = *answer_lost;
        Some(action)
    }

    /// Replays a simulation's choices with the steps of a search. Records every state, and judges
    /// the last one completely.
    pub(super) fn path_of(&self, choices: &[SimChoice]) -> Option<StatePath> {
        let mut state = self.start.clone();
        let mut steps = Vec::new();
        for choice in choices {
            // A simulation judges a long history only at its end, so the violation may show earlier
            // here.
            if state.broken.is_some() {
                break;
            }
            let action = self.chosen_action(&state, choice)?;
            // `successor` counts down the events that the bounds allow. Refill these budgets first,
            // so that they never run out.
            state.reset_budget(&self.settings.bounds);
            let next = self.successor(&state, &action);
            steps.push((std::mem::replace(&mut state, next), action));
        }

        // Check all nodes, and not only those that the last action changed.
        state.touched = ALL_TOUCHED;
        Some(StatePath {
            steps,
            broken: self.judge(&state),
            end: state,
        })
    }
}
