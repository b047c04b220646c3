//! Describes the steps of a path as a *script*, with which `tribunal replay` repeats a
//! counterexample on real processes.
//!
//! Each step of a script is a `Transition`: an `Event` to give to one node, and the hashes that the
//! node's state, disk and outputs must have afterwards.

use tribunal_machine::fingerprint::{answer_to, hash_of, message_to};
use tribunal_machine::{Input, Machine, NodeId};

use super::TypedSystem;
use crate::checking::panics::catch_panic;
use crate::definition::system::ModelSystem;
use crate::erased::dyn_system::{AnyInput, NodeRef};
use crate::results::script::{Event, Transition};
use crate::state::node::{Cause, Departure, Node, Reaction, Stimulus};
use crate::steps::model::Settings;

impl<S: ModelSystem> TypedSystem<S> {
    /// Returns the beginning of a script. Each node starts, and if nodes have *sessions*, or
    /// connections, it learns that they are up.
    pub(super) fn script_starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Transition> {
        let ids = (1..=self.configs.len() as u8).map(NodeId);
        let mut transitions = Vec::new();
        for id in ids.clone() {
            let host = self.host_for_start(id, settings);
            let mut reaction = Node::start(self.system.clock_at_start(id), host);
            transitions.push(to_transition(id, Event::Start, &reaction));
            for peer in ids.clone().filter(|peer| has_sessions && *peer != id) {
                // A node that waits for a nondeterministic choice takes no other input.
                if reaction.node.open_choice().is_some() {
                    break;
                }
                let up = Stimulus::Input(Input::Link { peer, up: true });
                reaction = reaction.node.react(&up, host);
                transitions.push(to_transition(id, to_event(&up, id), &reaction));
            }
        }
        transitions
    }

    /// Returns the step of a script in which a node gets this input.
    pub(super) fn script_step(
        &self,
        at: NodeRef<'_>,
        input: AnyInput<'_>,
        settings: &Settings,
    ) -> Transition {
        let (id, erased) = at;
        let node = erased.typed();
        let cause = self.cause(node, input);
        let event = match &cause {
            Cause::Stimulus(stimulus) => to_event(stimulus, id),
            Cause::Choice(case) => Event::choice(*case),
            Cause::FolderLoss => Event::FOLDER_LOSS,
        };
        match catch_panic(|| node.react_to(cause, self.host_for(id, input, settings))) {
            Ok(reaction) => to_transition(id, event, &reaction),
            // A step that panics has no resulting state.
            Err(_) => Transition {
                node: id,
                event,
                clock: node.clock().0,
                state: None,
                disk: hash_of(node.durable()),
                pending: node.outstanding(),
                left: Vec::new(),
            },
        }
    }
}

/// Describes a reaction as a step of a script.
fn to_transition<M: Machine>(id: NodeId, event: Event, reaction: &Reaction<M>) -> Transition {
    // The fingerprints of the outputs that have left the node.
    let left = reaction.left.iter().map(|departure| match departure {
        Departure::Send { to, message } => message_to(*to, message),
        Departure::Answer { id, outcome } => answer_to(id.0, outcome),
    });
    let node = &reaction.node;
    Transition {
        node: id,
        event,
        clock: node.clock().0,
        state: Some(hash_of(node.machine())),
        disk: hash_of(node.durable()),
        pending: node.outstanding(),
        left: left.collect(),
    }
}

/// Describes a stimulus of the node `to` as the event of a script.
fn to_event<M: Machine>(stimulus: &Stimulus<M>, to: NodeId) -> Event {
    // `kept` is the number of pending disk writes that survive.
    let crash = |kept: &usize, damaged| Event::Crash {
        kept: *kept,
        damaged,
    };
    match stimulus {
        Stimulus::Complete(count) => Event::Persist(*count),
        Stimulus::Crash(kept) => crash(kept, false),
        Stimulus::Damage(kept) => crash(kept, true),
        Stimulus::Tick => Event::Tick,
        Stimulus::Input(input) => match input {
            Input::Message { from, message } => Event::Message {
                from: *from,
                message: message_to(to, message),
                // True if a duplicate of the message stays in flight. Only the caller knows that,
                // and sets it.
                copy: false,
            },
            Input::Timer(timer) => Event::Timer(hash_of(timer)),
            Input::Request { id, request } => Event::Request {
                id: id.0,
                request: postcard::to_extend(request, Vec::new()).expect("it can be sent"),
            },
            Input::Link { peer, up } => Event::Link {
                peer: *peer,
                up: *up,
            },
            // No step has this stimulus. A node passes `Persisted` to its state machine by itself,
            // as a part of `Stimulus::Complete`.
            Input::Persisted(count) => Event::Persist(*count),
        },
    }
}
