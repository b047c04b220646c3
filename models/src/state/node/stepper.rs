//! Calls a node's state machine, and handles its outputs as a server would.
//!
//! A *persist* is a request to write records to disk. It is *outstanding* until they are durable,
//! and the messages and responses that depend on it wait meanwhile. Timers are set and cancelled
//! immediately. Each message and record is encoded and decoded again (`read_back`), as on a server.

use std::borrow::Cow;

use tribunal_machine::{Context, Input, Machine, Output, Outputs};

use super::choices::{UndecidedCall, with_choices};
use super::{Departure, Host, Node, NodeEffects, OUTPUTS_MAX};
use crate::definition::bounds::Granularity;
use crate::state::encoding::{Encoded, read_back};

/// One reaction of a node, which may take several calls of its state machine.
pub(super) struct NodeStepper<'a, M: Machine> {
    pub(super) node: &'a mut Node<M>,
    /// The caller's copy of the state machine, if it has one. See `copy_of_machine`.
    old_machine: Option<&'a M>,
    pub(super) host: Host<'a, M>,
    effects: &'a mut NodeEffects<M>,
}

impl<'a, M: Machine> NodeStepper<'a, M> {
    pub(super) fn new(
        node: &'a mut Node<M>,
        old_machine: Option<&'a M>,
        host: Host<'a, M>,
        effects: &'a mut NodeEffects<M>,
    ) -> Self {
        NodeStepper {
            node,
            old_machine,
            host,
            effects,
        }
    }

    pub(super) fn context(&self) -> Context<'a, M> {
        let (config, clock) = (self.host.config, self.node.clock);
        Context { config, clock }
    }

    /// Passes an input to the state machine, and handles its outputs. The call may make
    /// nondeterministic choices, and `chosen_cases` holds the answers to the first of them.
    pub(super) fn step(&mut self, input: Input<M>, chosen_cases: Vec<u8>) {
        let copy = self.copy_of_machine();
        let before = copy.as_deref();
        let input_to_repeat = M::MAY_CHOOSE.then(|| input.clone());

        let (context, mut outputs) = (self.context(), Outputs::limited_to(OUTPUTS_MAX));
        let step = || self.node.machine.step(context, input, &mut outputs);
        let ((), open) = with_choices::<M, _>(chosen_cases, step);

        // The call has reached a choice without an answer. Undo the call, which is repeated later.
        if let (Some(choice), Some(before)) = (open, before) {
            let input = input_to_repeat;
            self.node.machine = before.clone();
            self.node.undecided = Some(Box::new(UndecidedCall { input, choice }));
            return;
        }

        if let Some(changes) = &mut self.effects.machine_changes
            && before != Some(&self.node.machine)
        {
            changes.push((before.cloned(), self.node.machine.clone()));
        }
        self.handle_outputs(outputs.take());
    }

    /// Returns a copy of the state machine, to undo the next call or to record its change. `None`
    /// if the system needs neither, and the caller has lent no copy.
    fn copy_of_machine(&mut self) -> Option<Cow<'a, M>> {
        // The caller's copy saves a clone, but is out of date after the first call.
        if let Some(machine) = self.old_machine.take() {
            return Some(Cow::Borrowed(machine));
        }
        let is_needed = M::MAY_CHOOSE || self.effects.machine_changes.is_some();
        is_needed.then(|| Cow::Owned(self.node.machine.clone()))
    }

    /// Handles the outputs of one call, and completes the persists that need no step of their own:
    /// all of them with `Granularity::Atomic`, and otherwise one that nobody could notice.
    pub(super) fn handle_outputs(&mut self, outputs: Vec<Output<M>>) {
        let is_atomic = self.host.granularity == Granularity::Atomic;
        let at_once = !is_atomic && self.may_complete_at_once(&outputs);
        for output in outputs {
            self.handle_output(output);
        }
        if at_once {
            self.complete(1);
        }
        // Completing a persist calls the state machine, which may request further persists.
        while is_atomic && !self.node.outstanding.is_empty() && self.node.undecided.is_none() {
            self.complete(1);
        }
    }

    fn handle_output(&mut self, output: Output<M>) {
        match output {
            Output::Persist(mut records) => {
                for record in &mut records {
                    if let Some(decoded) = read_back(M::NAME, Encoded::Record, record) {
                        *record = decoded;
                    }
                }
                self.node.outstanding.push(records);
            }
            Output::Send { to, message, gate } => {
                let message = read_back(M::NAME, Encoded::Message, &message).unwrap_or(message);
                let departure = Departure::Send { to, message };
                self.node
                    .send_or_hold(gate, departure, &mut self.effects.departures);
            }
            Output::Answer { id, outcome, gate } => {
                let departure = Departure::Answer { id, outcome };
                self.node
                    .send_or_hold(gate, departure, &mut self.effects.departures);
            }
            Output::SetTimer { timer, span } => {
                self.effects.timers.push((timer, Some(span)));
                self.node.timers.insert(timer);
            }
            Output::CancelTimer(timer) => {
                self.effects.timers.push((timer, None));
                self.node.timers.remove(&timer);
            }
        }
    }

    /// Completes the oldest `count` persists. The outputs that waited for them leave before the
    /// state machine receives `Persisted`.
    pub(super) fn complete(&mut self, count: usize) {
        self.node.make_durable(count, self.effects);
        self.node.release_held(count, &mut self.effects.departures);
        self.step(Input::Persisted(count), Vec::new());
    }
}
