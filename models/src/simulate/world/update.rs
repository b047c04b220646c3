//! Completes a step of a simulated cluster after its node has reacted: updates the faults, the
//! network, the clients' history and the *ghost*, which is the system's record of past events. Then
//! it checks the properties.
//!
//! Checking all properties after every step would be slow. So a step notes its changes in two ways:
//!
//! - `TakenStep::changed` has the kinds of `Parts` that changed, such as state machines, disks or
//!   clocks. It selects the properties: only those that read such a part are checked again.
//! - `state.touched` has the nodes that changed. It selects the nodes for which a property of one
//!   or two nodes is checked.

use crate::definition::system::Violation;
use crate::state::cluster::{ALL_TOUCHED, AnyCluster, GHOST};
use crate::state::read_tracking::Parts;
use crate::steps::action::ModelStep;
use crate::steps::observe::{client_events, earlier_violation};

use super::{SimCluster, TakenStep, index_of, record_timers};

impl SimCluster {
    /// Updates the rest of the state after the node has reacted, and returns the first violation.
    pub(super) fn complete(&mut self, taken: &mut TakenStep) -> Option<Violation> {
        self.state.touched = 0;
        self.update_budget(taken.step);
        self.update_faults(taken);
        self.update_network(taken.step);
        self.update_spans(taken.step);
        if !self.is_judged {
            return None;
        }

        let violation_of_ghost = self.observe_node(taken);
        let violation_of_history = self.update_history(taken);
        earlier_violation(violation_of_ghost, violation_of_history).or_else(|| {
            self.judge
                .find_violation(&self.model, &self.state, taken.changed)
        })
    }

    fn update_budget(&mut self, step: ModelStep) {
        // A state counts down the events that the bounds allow. A simulation refills these budgets
        // before each step, so that they never run out, and then spends one as usual. The replay of
        // a counterexample does exactly that too, so both reach equal states.
        self.state.reset_budget(&self.model.settings.bounds);
        if let Some(limit) = step.spent_limit() {
            self.state.budget.spend(limit);
        }
    }

    fn update_faults(&mut self, taken: &mut TakenStep) {
        let has_changed = match taken.step {
            // The node stops for good, which any property may depend on.
            ModelStep::Halt { node } => {
                self.state.halted |= 1 << node.0;
                self.state.touched = ALL_TOUCHED;
                true
            }
            // These faults only set `had_faults`, so only the first one changes anything here.
            ModelStep::Crash { .. } | ModelStep::Break { .. } => !self.state.had_faults,
            _ => false,
        };
        if has_changed {
            self.state.had_faults = true;
            taken.changed |= Parts::FAULTS;
        }
    }

    fn update_network(&mut self, step: ModelStep) {
        // An ordered link delivers without gaps, so losing a message loses all later ones too. That
        // guarantee ends once one of the link's two nodes has restarted.
        let loses_rest = step.loses_rest(&self.state);
        step.apply_to(&mut self.state.network, self.model.links, loses_rest);
        for envelope in self.effects.sent() {
            if !self.state.is_halted(envelope.to) {
                self.state.network.send(envelope.clone());
            }
        }
    }

    /// Records with which lengths the node has set its timers.
    fn update_spans(&mut self, step: ModelStep) {
        if let ModelStep::Crash { node, .. } = step {
            self.spans.retain(|(other, _), _| *other != node);
        }
        if let Some(node) = step.node() {
            record_timers(&mut self.spans, node, &self.effects.timers);
        }
    }

    /// Passes the step to the ghost. Returns the first violation, with the index of the event that
    /// caused it.
    fn observe_node(&mut self, taken: &mut TakenStep) -> Option<(usize, Violation)> {
        let id = taken.step.node().filter(|_| !self.effects.is_no_op())?;
        let AnyCluster { nodes, ghost, .. } = &mut self.state;
        let node_with_id = (id, &*nodes[index_of(id)]);
        let (has_ghost_changed, broken) =
            self.stepper
                .observe(ghost.make_mut(), node_with_id, &self.effects);

        // `touched` has a bit for each node, and one for the ghost.
        self.state.touched |= 1 << id.0;
        if has_ghost_changed {
            self.state.touched |= GHOST;
        }
        // `changes_shown` is true if properties would see a different state machine.
        taken.changed |= Parts::MACHINES.only_if(self.effects.changes_shown)
            | Parts::DISKS.only_if(self.effects.wrote)
            | Parts::CLOCKS.only_if(matches!(taken.step, ModelStep::Tick { .. }))
            | Parts::GHOST.only_if(has_ghost_changed);
        broken
    }

    /// Adds the step's requests and responses to the history. Returns a violation like
    /// `observe_node`.
    fn update_history(&mut self, taken: &mut TakenStep) -> Option<(usize, Violation)> {
        let outputs = &self.effects.outputs;
        let mut events = client_events(&self.state, taken.step, outputs, taken.answer_lost)?;
        // A long history is too costly to check after each step. `judge_history` checks it at the
        // end.
        events.defers_long_history = true;

        // The history has changed, and with it perhaps the fact that some client has a result.
        taken.changed |= Parts::CLIENTS | Parts::ANY_RESULT;
        // A request that was refused without any effect may have an effect with the new history.
        for memo in &mut self.memos {
            memo.futile_requests.clear();
        }
        let history = self.state.history.make_mut();
        let only_property = None;
        self.model
            .system
            .update_history(history, &events, only_property)
    }
}
