//! Computes a node's *reaction* to a step: its new state and its outputs. The reaction is cached if
//! the simulated cluster (`AnyModel`) has a cache.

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

/// The maximum number of requests for one operation that can be told apart.
pub(crate) const ATTEMPTS_MAX: u8 = 64;

/// The cost of running a handler, in states. It takes about as long as visiting this many states
/// whose steps are cached.
const REACTION_STATES: u64 = 5;

impl AnyModel {
    /// The action of a step, with the reaction of its node.
    #[inline(always)]
    pub(crate) fn action(&self, state: &AnyCluster, step: ModelStep) -> Action {
        let react = |(id, input)| {
            let at = (id, state.node(id));
            match &self.symmetry {
                None => self.react(at, input),
                Some(symmetry) => symmetry.compared_reaction(at, input, || self.react(at, input)),
            }
        };
        Action::with(step, step.node_input(state).map(react))
    }

    pub(crate) fn react(
        &self,
        (id, node): (NodeId, &Shared<AnyNode>),
        input: AnyInput<'_>,
    ) -> Shared<AnyReaction> {
        // The changes of timers are dropped. Only simulations that keep time need them.
        let compute = || self.react_uncached(id, node, input).0;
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
        // `held` counts the outputs that wait for the node's disk. If there are several, arrange
        // them in their canonical order. That may undo the only change to the node.
        if self.held != HeldMessages::AsSent
            && let Some(new) = raw.node.as_ref().filter(|it| it.held > 1)
        {
            raw.node = Some(self.system.arrange_held(new, self.held)).filter(|it| *it != **node);
        }
        // End a search with unlimited bounds if pending writes pile up.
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
        // The outputs that left the node.
        let left: Box<[_]> = raw.outputs.into_iter().map(intern).collect();
        let new = raw.node.map(|new| self.intern(|it| &it.nodes, new));
        let reaction = AnyReaction::Effect {
            wrote: raw.wrote,
            changed: new.is_some(),
            node: new.unwrap_or_else(|| node.clone()),
            answers: left.iter().any(|left| matches!(left, AnyOutput::Answer(_))),
            breaks_rule: left.iter().any(|left| left.broken_rule().is_some()),
            left,
        };
        (reaction, raw.timers)
    }
}
