//! Runs the steps of a system's nodes in place, for simulations, which keep no earlier state.
//!
//! A step takes two calls. `react` gives a node its input. `observe` then shows the step to the
//! *ghost*, the system's record of past events. The ghost compares the state machine before and
//! after the step, so the stepper keeps a copy of the old one between the two calls.
//!
//! The ghost and the properties see a state machine only while it is *shown*: while none of its
//! outputs waits for the disk. Until then, no other node has seen its state, and a crash could undo
//! it.

use std::sync::Arc;

use tribunal_machine::NodeId;

use super::TypedSystem;
use super::ghost::{GhostObserver, SeenStep};
use crate::definition::system::{Draft, ModelSystem};
use crate::erased::dyn_system::{AnyInput, DynStepper, FirstViolation, StepEffects};
use crate::erased::opaque::AnyValue;
use crate::state::labels::AnyNode;
use crate::state::node::{Node, NodeEffects};
use crate::steps::model::Settings;

/// Changes nodes in place, and remembers enough of the last step for the ghost.
pub(super) struct TypedStepper<S: ModelSystem> {
    system: Arc<TypedSystem<S>>,
    /// For each node, its state machine before its last step.
    copies: Vec<MachineCopy<S::Machine>>,
    /// True if the state machine was shown before the last step.
    was_shown: bool,
    /// True if the last step changed its state machine.
    has_changed: bool,
    is_crash: bool,
    /// The typed effects of a step. They are kept so that their lists can be reused.
    effects: NodeEffects<S::Machine>,
}

/// A copy of a node's state machine. About half of all steps change nothing, so the next step can
/// reuse the copy.
#[derive(Clone)]
struct MachineCopy<M> {
    machine: Option<M>,
    /// True if the copy still equals the node's state machine.
    is_current: bool,
}

impl<S: ModelSystem> TypedStepper<S> {
    pub(super) fn new(system: Arc<TypedSystem<S>>) -> Self {
        let none = MachineCopy {
            machine: None,
            is_current: false,
        };
        TypedStepper {
            copies: vec![none; system.configs.len()],
            effects: system.no_effects(),
            system,
            has_changed: false,
            was_shown: false,
            is_crash: false,
        }
    }

    /// Gives an input to a node. Returns whether its state machine has changed.
    fn react_and_compare(
        &mut self,
        (id, node): (NodeId, &mut Node<S::Machine>),
        input: AnyInput<'_>,
        settings: &Settings,
    ) -> bool {
        // A state machine does not notice that its clock advances.
        let may_change = !matches!(input, AnyInput::Tick);
        let copy = &mut self.copies[usize::from(id.0) - 1];
        if may_change && !copy.is_current {
            copy.machine = Some(node.machine().clone());
        }

        // The node may need its old state machine too, to undo a call or to check a property of the
        // step. Lending it the copy saves a second clone.
        let old_machine = copy.machine.as_ref().filter(|_| may_change);
        let at = (id, &mut *node);
        self.system
            .react_in_place(at, old_machine, input, settings, &mut self.effects);
        if may_change {
            copy.is_current = copy.machine.as_ref() == Some(node.machine());
        }
        may_change && !copy.is_current
    }
}

impl<S: ModelSystem> DynStepper for TypedStepper<S> {
    fn react(
        &mut self,
        (id, node): (NodeId, &mut AnyNode),
        input: AnyInput<'_>,
        settings: &Settings,
        effects: &mut StepEffects,
    ) {
        // The label holds the facts about the node that type-erased code reads, such as its timers
        // and its clock.
        let (label, value) = node.parts_mut();
        let node = value.make_mut::<Node<S::Machine>>();
        self.was_shown = node.shown().is_some();
        self.is_crash = matches!(
            input,
            AnyInput::Crash(_) | AnyInput::Damage(_) | AnyInput::LoseFolder
        );

        self.has_changed = self.react_and_compare((id, node), input, settings);
        let has_label_changed = label.update(&self.system.system, node);

        effects.wrote = std::mem::take(&mut self.effects.wrote);
        effects.changed = self.has_changed || has_label_changed || effects.wrote;
        let is_shown = node.shown().is_some();
        effects.changes_shown = self.has_changed || self.was_shown != is_shown;
        let lists = (&mut effects.outputs, &mut effects.timers);
        self.system
            .erase_effects(id, node.clock(), &mut self.effects, lists);
    }

    /// Passes the last step to the ghost. Returns whether the ghost was written to, and the first
    /// violation.
    fn observe(
        &self,
        ghost: &mut AnyValue,
        (id, node): (NodeId, &AnyNode),
        effects: &StepEffects,
    ) -> (bool, FirstViolation) {
        let after = node.typed::<S::Machine>();
        let before = match &self.copies[usize::from(id.0) - 1].machine {
            Some(copy) if self.has_changed => copy,
            _ => after.machine(),
        };
        let step = SeenStep {
            id,
            shown_before: (self.was_shown && !self.is_crash).then_some(before),
            after,
            is_crash: self.is_crash,
            wrote: effects.wrote,
            outputs: &effects.outputs,
        };

        let draft = Draft::in_place(ghost.make_mut());
        // A simulation checks all properties.
        let only_property = None;
        let mut observer = GhostObserver::new(&self.system.system, draft, only_property);
        observer.observe_step(&step);
        (observer.draft.is_written(), observer.first)
    }

    fn fresh(&self) -> Box<dyn DynStepper> {
        Box::new(TypedStepper::new(Arc::clone(&self.system)))
    }
}
