//! Tests whether a step that a simulation chooses is possible, and turns its choices into a path of
//! the state space that searches explore.
//!
//! A simulation does not compute all actions of a state in order to choose one. Budgets are
//! refilled before every step, since the seed's random conditions already bound a run.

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
    /// The step that a choice means in this state, if it is possible.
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
        let undecided = self.undecided_node(state);
        match step {
            Choose { node, case } => {
                undecided == Some(node) && case < state.node(node).choice.cases
            }
            // A node is *undecided* while it waits for a free choice, such as a vote, in the middle
            // of a step. No other step is possible then.
            _ if undecided.is_some() => false,
            _ if step.node().is_some_and(|node| state.is_halted(node)) => false,
            Deliver { copy: true, .. } => self.links == Links::Lossy,
            // A repeated request stands for a duplicate of a client's request, so it cannot arrive
            // as an ordinary message.
            Deliver { slot, .. } => !state.network.at(slot).is_repeated_request,
            Lose { slot } => self.may_lose(state, state.network.at(slot)),
            Expire { node, timer, .. } => {
                state.node(node).timer_index(timer).is_some() && self.may_expire(state, node, timer)
            }
            Persist { node, count } => (1..=state.node(node).outstanding).contains(&count),
            Crash { node, kept, .. } if kept > state.node(node).outstanding => false,
            Crash { disk, .. } => disk != DiskFate::Damaged || self.may_damage(state),
            Request {
                operation, again, ..
            } => {
                let index = operation.into();
                // A retry may overlap an earlier attempt. A *renewal* is a new attempt after all
                // earlier ones were refused.
                self.may_ask(state, index, again) || !again && self.may_renew(state, index)
            }
            // A node learns whether its session with a peer is up.
            Tell { node, peer, up } => {
                state.network.has_link_event(node, peer, up) && state.may_notify(node, peer, up)
            }
            Break { a, b } => {
                let both_run = !state.is_halted(a) && !state.is_halted(b);
                self.links == Links::Sessions && both_run && state.network.can_break(a, b)
            }
            Administer { limit, .. } => self.settings.bounds.get(limit) > 0,
            Tick { node } => self.may_tick(state, node),
            Halt { .. } => true,
            Stuck => false,
        }
    }

    pub(super) fn has_retries(&self) -> bool {
        self.settings.bounds.get(Limit::Retries) > 0
    }

    /// Returns whether the operation can be requested. A retry is possible even after a response.
    pub(super) fn may_ask(&self, state: &AnyCluster, index: usize, again: bool) -> bool {
        let is_retry = state.ops()[index].stage != Stage::Planned;
        again == is_retry && (!again || self.has_retries()) && self.may_request(state, index)
    }

    /// Computes the action of a choice as a search would, without changing the state.
    pub(super) fn chosen_action(&self, state: &AnyCluster, choice: &SimChoice) -> Option<Action> {
        let mut action = self.action(state, self.resolve(state, &choice.0)?);
        action.answer_lost = choice.1;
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
            // `successor` spends a budget, so refill them first.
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
