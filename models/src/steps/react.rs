//! Computes a node's *reaction* to a step of a search: its new state and its outputs.
//!
//! The same node gets the same input in many states. So if the model has a cache, each reaction is
//! computed once, and equal nodes and messages are stored once (*interned*).
//!
//! `action` finds the node and the input of a step. `react` looks their reaction up in the cache,
//! and `react_uncached` computes it by running the system's own code, the *handler*.

use tribunal_machine::NodeId;

use crate::checking::panics::catch_panic;
use crate::erased::dyn_system::{AnyInput, AnyOutput, TimerChange};
use crate::reductions::HeldMessages;
use crate::state::cluster::AnyCluster;
use crate::state::labels::AnyNode;
use crate::state::memo::{AnyReaction, ReactionKey};
use crate::state::shared::Shared;
use crate::steps::action::{Action, ModelStep};
use crate::steps::model::AnyModel;

/// The maximum number of requests for one operation. The id of a request is its operation times
/// this number, plus its attempt (`erased/typed/react/request_ids.rs`), so a further attempt would
/// collide.
pub(crate) const ATTEMPTS_MAX: u8 = 64;

/// The cost of running a handler, in states. It takes about as long as visiting this many states
/// whose steps are cached.
const REACTION_STATES: u64 = 5;

impl AnyModel {
    /// Returns the action of a step: the step, with the reaction of its node if it has one.
    #[inline(always)]
    pub(crate) fn action(&self, state: &AnyCluster, step: ModelStep) -> Action {
        let react = |(id, input)| {
            let at = (id, state.node(id));
            match &self.symmetry {
                None => self.react(at, input),
                // The search treats states that differ only in the names of nodes as one. To verify
                // that, compare with the reaction of the renamed node to the renamed input.
                Some(symmetry) => symmetry.compared_reaction(at, input, || self.react(at, input)),
            }
        };
        Action::with(step, step.node_input(state).map(react))
    }

    /// Returns the reaction of a node, from the cache if possible.
    pub(crate) fn react(
        &self,
        (id, node): (NodeId, &Shared<AnyNode>),
        input: AnyInput<'_>,
    ) -> Shared<AnyReaction> {
        let compute = || {
            // A search has no time, so the durations of the timers do not matter.
            let (reaction, _timer_changes) = self.react_uncached(id, node, input);
            reaction
        };
        let Some(cache) = &self.cache else {
            return compute().into();
        };
        cache.reaction(ReactionKey::of(id, node, input), || {
            // Count the handler's time against the search's limit on states.
            self.stats.add_surcharge(REACTION_STATES);
            let reaction = compute();
            // The report lists the kinds of messages, and whether a node ever reacted to each.
            if let AnyInput::Message(message) = input {
                let reacts = !matches!(reaction, AnyReaction::NoOp);
                cache.record_kind(message.kind, reacts, || {
                    // The name of the kind is the first word of the message's description.
                    let text = self.system.describe_message(message);
                    let end = text.find(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
                    text[..end.unwrap_or(text.len())].to_owned()
                });
            }
            reaction
        })
    }

    /// Runs the handler, and interns its results. A panic becomes a reaction too. Also returns the
    /// timers that the node has set or cancelled.
    pub(crate) fn react_uncached(
        &self,
        id: NodeId,
        node: &Shared<AnyNode>,
        input: AnyInput<'_>,
    ) -> (AnyReaction, Vec<TimerChange>) {
        let mut raw = match catch_panic(|| self.system.react((id, node), input, &self.settings)) {
            Ok(raw) => raw,
            Err(panic) => return (AnyReaction::Panic(panic), Vec::new()),
        };

        // `raw.node` is the new state of the node, or `None` if it is unchanged.
        //
        // A node *holds* its messages until its disk write completes. Messages that wait for the
        // same write leave in one step, so their order cannot matter. Sorting them merges states
        // that differ only in that order. The sorted node may even equal the old one.
        if self.held_form != HeldMessages::AsSent
            && let Some(new) = raw.node.as_ref().filter(|it| it.held > 1)
        {
            let sorted = self.system.arrange_held(new, self.held_form);
            raw.node = Some(sorted).filter(|it| *it != **node);
        }
        // With unlimited duplicates or crashes, a node's pending writes may pile up, which gives
        // infinitely many states. This ends such a search.
        if let Some(new) = &raw.node {
            self.require_few_writes(new);
        }
        if raw.node.is_none() && raw.outputs.is_empty() {
            return (AnyReaction::NoOp, raw.timers);
        }

        let intern = |output| match (output, &self.cache) {
            (AnyOutput::Send(sent), Some(cache)) => {
                AnyOutput::Send(cache.envelopes.intern((*sent).clone()))
            }
            (output, _) => output,
        };
        let outputs: Box<[_]> = raw.outputs.into_iter().map(intern).collect();
        let new = raw.node.map(|new| self.intern(|it| &it.nodes, new));
        let reaction = AnyReaction::Effect {
            wrote: raw.wrote,
            changed: new.is_some(),
            node: new.unwrap_or_else(|| node.clone()),
            answers: outputs.iter().any(|it| matches!(it, AnyOutput::Answer(_))),
            breaks_rule: outputs.iter().any(|it| it.broken_rule().is_some()),
            outputs,
        };
        (reaction, raw.timers)
    }
}
