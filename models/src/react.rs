//! The reactions of nodes.

use tribunal_machine::machine::NodeId;

use crate::action::{Action, Step};
use crate::cluster::AnyCluster;
use crate::labels::AnyNode;
use crate::memo::{Reaction, ReactionKey};
use crate::model::AnyModel;
use crate::panics::caught;
use crate::shared::Shared;
use crate::subject::{Cause, Left, TimerChange};

/// The most requests of one operation that can be told apart.
pub(crate) const ATTEMPTS_MAX: u8 = 64;

impl AnyModel {
    /// The action of a step, with the reaction of its node.
    #[inline]
    pub(crate) fn action(&self, state: &AnyCluster, step: Step) -> Action {
        let cause = step.cause(state);
        Action::with(step, cause.map(|(id, cause)| self.react(state, id, cause)))
    }

    fn react(&self, state: &AnyCluster, id: NodeId, cause: Cause<'_>) -> Shared<Reaction> {
        let node = state.node(id);
        let compute = || self.react_afresh(id, node, cause).0;
        let Some(memory) = &self.memory else {
            return compute().into();
        };
        memory.reaction(ReactionKey::of(id, node, cause), || {
            let reaction = compute();
            if let Cause::Message(message) = cause {
                let reacts = !matches!(reaction, Reaction::Nothing);
                memory.heed(message.kind, reacts, || {
                    let told = self.subject.describe_message(message);
                    let end = told.find(|c: char| !c.is_alphanumeric() && !"-_".contains(c));
                    told[..end.unwrap_or(told.len())].to_owned()
                });
            }
            reaction
        })
    }

    pub(crate) fn react_afresh(
        &self,
        id: NodeId,
        node: &Shared<AnyNode>,
        cause: Cause<'_>,
    ) -> (Reaction, Vec<TimerChange>) {
        let made = match caught(|| self.subject.react(id, node, cause, &self.settings)) {
            Ok(made) => made,
            Err(said) => return (Reaction::Panic(said), Vec::new()),
        };
        if made.node.is_none() && made.left.is_empty() {
            return (Reaction::Nothing, made.timers);
        }
        let left = made
            .left
            .into_iter()
            .map(|left| match (left, &self.memory) {
                (Left::Send(sent), Some(memory)) => {
                    Left::Send(memory.envelopes.put((*sent).clone()))
                }
                (left, _) => left,
            });
        let left: Box<[_]> = left.collect();
        let reaction = Reaction::Something {
            wrote: made.wrote,
            changed: made.node.is_some(),
            node: made
                .node
                .map_or_else(|| node.clone(), |new| self.hold(|it| &it.nodes, new)),
            answers: left.iter().any(|left| matches!(left, Left::Answer(_))),
            left,
        };
        (reaction, made.timers)
    }
}
