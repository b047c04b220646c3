//! Takes one step in a simulated cluster.
//!
//! 1. `react` gives the node its input.
//! 2. If the step has changed nothing, such as a request that is refused at once, it may be
//!    *futile*. It then counts as not taken.
//! 3. `complete` updates the rest of the state, and checks the properties (`update.rs`).

use tribunal_machine::NodeId;

use crate::definition::system::Violation;
use crate::erased::dyn_system::{AnyInput, AnyOutput};
use crate::state::read_tracking::Parts;
use crate::steps::action::{DiskFate, ModelStep, ReplayStep};

use super::{Refusals, SharedEnvelope, SimCluster, TakenStep, index_of, or_panic};

impl SimCluster {
    /// Takes a step, unless it is impossible or futile, and judges the result.
    ///
    /// Losing a response matters only if its client can retry. In that case, `loses_answers`
    /// decides whether the step's responses are lost.
    pub(in crate::simulate) fn take(
        &mut self,
        choice: &ReplayStep,
        loses_answers: &mut dyn FnMut() -> bool,
    ) -> Option<TakenStep> {
        let step = self.model.resolve(&self.state, choice)?;
        if let ModelStep::Request { node, .. } = step
            && self.refusals == Refusals::CountAsNotSent
            && self.memos[index_of(node)].futile_requests.contains(&step)
        {
            return None;
        }

        let message = match choice {
            ReplayStep::Deliver(envelope, _) => Some(envelope),
            ReplayStep::Lose(_) | ReplayStep::Step(_) => None,
        };
        let mut taken = TakenStep {
            step,
            answer_lost: false,
            changed: changed_anyway(step),
        };

        let mut is_futile = false;
        self.broken = or_panic(|| {
            let violation_of_reaction = self.react(step, message);
            is_futile = violation_of_reaction.is_none() && self.is_futile(step);
            if is_futile {
                return None;
            }
            taken.answer_lost = self.may_lose_answers() && loses_answers();
            violation_of_reaction.or_else(|| self.complete(&mut taken))
        });
        if is_futile {
            return None;
        }

        if self.broken.is_none() && self.is_judged {
            self.judge
                .note_goals(&self.model, &self.state, taken.changed);
        }
        Some(taken)
    }

    /// Sends an operation of the *plan*, the clients' fixed list, again.
    ///
    /// Some tests of recovery need many requests. The plan must stay short, because its history is
    /// checked, so this request stays outside the history. The caller recognises its response by
    /// `number`.
    pub(in crate::simulate) fn repeat(
        &mut self,
        operation: usize,
        node: NodeId,
        number: u32,
    ) -> TakenStep {
        debug_assert!(!self.is_judged);
        let is_retry = false;
        let mut taken = TakenStep {
            step: ModelStep::request(operation, node, is_retry),
            answer_lost: false,
            changed: Parts::MESSAGES | Parts::BUDGETS,
        };

        self.effects.clear();
        self.broken = or_panic(|| {
            let operation = operation as u8;
            self.give_input(node, AnyInput::Repeat { operation, number });
            self.complete(&mut taken)
        });
        taken
    }

    /// Lets the node of a step react. Returns a violation that the reaction itself shows.
    fn react(&mut self, step: ModelStep, message: Option<&SharedEnvelope>) -> Option<Violation> {
        self.effects.clear();
        let id = step.node()?;
        let input = match message {
            Some(message) => AnyInput::Message(message),
            None => step.local_input(&self.state)?,
        };

        // Both of these depend on the state before the step.
        let dead = message.filter(|it| self.is_dead(it, id));
        let inapplicable_rules = self.inapplicable_rules();

        self.give_input(id, input);

        if let Some(heeded) = dead.filter(|_| !self.effects.is_no_op()) {
            return Some(self.model.dead_message_violation(heeded));
        }
        let outputs = self.effects.outputs.iter();
        outputs
            .filter_map(AnyOutput::broken_rule)
            .find(|violation| self.is_judged && !inapplicable_rules.contains(&violation.property))
            .cloned()
    }

    /// Returns whether a message is *dead*: the system declares that it can have no effect on its
    /// receiver. Any effect is then a violation.
    fn is_dead(&self, message: &SharedEnvelope, receiver: NodeId) -> bool {
        self.model.checks_dead_messages
            && self
                .model
                .system
                .is_dead(message, self.state.node(receiver))
    }

    /// Returns the *rules*, or properties of a single step, whose condition this state does not
    /// meet.
    fn inapplicable_rules(&self) -> Vec<&'static str> {
        let rules = self.conditional_rules.iter().copied();
        rules
            .filter(|rule| !self.model.system.applies(rule, &self.state))
            .collect()
    }

    fn give_input(&mut self, id: NodeId, input: AnyInput<'_>) {
        let node_with_id = (id, self.state.node_mut(id));
        self.stepper
            .react(node_with_id, input, &self.model.settings, &mut self.effects);
        if self.effects.changed {
            let memo = &mut self.memos[index_of(id)];
            memo.leads = None;
            memo.futile_requests.clear();
        }
    }

    /// Returns whether the step that a node has just reacted to does not count. Such a step has
    /// changed nothing.
    fn is_futile(&mut self, step: ModelStep) -> bool {
        match step {
            // These steps only matter if they have an effect.
            ModelStep::Deliver { copy: true, .. }
            | ModelStep::Crash {
                disk: DiskFate::Damaged,
                ..
            }
            | ModelStep::Administer { .. } => self.effects.is_no_op(),
            ModelStep::Request { node, .. } if self.refusals == Refusals::CountAsNotSent => {
                let outputs = &self.effects.outputs;
                let is_futile =
                    !self.effects.changed && step.client_learns_nothing(&self.state, outputs);
                let known = &mut self.memos[index_of(node)].futile_requests;
                known.extend(is_futile.then_some(step));
                is_futile
            }
            _ => false,
        }
    }

    /// Returns whether the last step has responses whose loss could lead to a retry.
    fn may_lose_answers(&self) -> bool {
        let outputs = &self.effects.outputs;
        self.is_judged
            && self.model.has_retries()
            && self.model.is_worth_losing(&self.state, outputs)
    }
}

/// Returns the parts that count as changed, whatever the node does in this step.
fn changed_anyway(step: ModelStep) -> Parts {
    match step {
        // This step ends a handler's wait for a nondeterministic choice, such as a vote. During the
        // wait, every property passes without reading the state. So none has seen what the previous
        // step changed.
        ModelStep::Choose { .. } => Parts::ALL,
        _ => Parts::MESSAGES | Parts::BUDGETS,
    }
}
