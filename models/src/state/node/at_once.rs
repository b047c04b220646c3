//! The reduction `at_once`, which completes a *persist*, a node's write to its disk, in the step
//! that requests it.
//!
//! A persist usually completes in a step of its own. That multiplies the states, although often
//! nobody could tell whether the node is still waiting. Take a node that persists its vote, and
//! sends the vote once it is durable. Nothing can leave the node meanwhile, because later outputs
//! queue behind the waiting vote. So each skipped state looks like a state that the search reaches:
//!
//! | skipped | looks the same as |
//! |---|---|
//! | the node waits for its disk | the request for the vote arrives later |
//! | a crash before the persist completes | a crash before that request arrives |
//! | a crash after the persist, before the vote leaves | the loss of the vote |
//!
//! `may_complete_at_once` tests that a step has this shape, and that the state machine would ignore
//! the end of the persist. But an input that arrives during the wait could give the state machine
//! something to do at that end, and one step cannot show that. So a check uses the reduction only
//! for a user's protocol that has no handler for the end of a persist (`on_saved`), and for a
//! system that sets `ModelSystem::VOUCHES_FOR_REDUCTIONS`. A simulation never uses it.

use tribunal_machine::{Gate, Input, Machine, Output, Outputs};

use super::OUTPUTS_MAX;
use super::choices::with_choices;
use super::stepper::NodeStepper;

impl<M: Machine> NodeStepper<'_, M> {
    /// Returns whether the first persist among the outputs of a call may complete in this step.
    pub(super) fn may_complete_at_once(&self, outputs: &[Output<M>]) -> bool {
        // No earlier persist or output may be waiting.
        let idle = self.node.outstanding.is_empty() && self.node.held.is_empty();
        if !self.host.reductions.at_once || !idle {
            return false;
        }

        // The persist must come first, apart from timers, so that nothing leaves before it.
        let mut visible = outputs
            .iter()
            .filter(|output| !matches!(output, Output::SetTimer { .. } | Output::CancelTimer(_)));
        if !matches!(visible.next(), Some(Output::Persist(_))) {
            return false;
        }

        // A message must wait for the persist, or later outputs would have nothing to queue behind.
        let sends = outputs
            .iter()
            .any(|output| matches!(output, Output::Send { .. }));
        // All other outputs must be such messages, or further persists. A response to a client is
        // not lost on its way, so the last row of the table would not hold for it.
        let is_gated_or_persist = |output: &Output<M>| match output {
            Output::Send { gate, .. } => *gate == Gate::Durable,
            other => matches!(other, Output::Persist(_)),
        };
        sends && visible.all(is_gated_or_persist) && self.ignores_persisted()
    }

    /// Returns whether the state machine would ignore the input `Persisted`. It may only tick the
    /// persist off a list of its own, as `Machine::forget_outstanding` does.
    fn ignores_persisted(&self) -> bool {
        let mut stepped = self.node.machine.clone();
        let mut outputs = Outputs::limited_to(OUTPUTS_MAX);
        let step = || stepped.step(self.context(), Input::Persisted(1), &mut outputs);
        let ((), open) = with_choices::<M, _>(Vec::new(), step);
        if open.is_some() || !outputs.is_empty() {
            return false;
        }

        let mut forgot = self.node.machine.clone();
        forgot.forget_outstanding(1);
        stepped == forgot
    }
}
