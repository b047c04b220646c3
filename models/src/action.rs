//! Possible actions, with their effects.

use std::fmt;
use std::sync::Arc;

use tribunal_machine::machine::NodeId;

use crate::bounds::Limit;
use crate::cluster::AnyCluster;
use crate::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::memo::Reaction;
use crate::shared::Shared;
use crate::subject::{Cause, Left};
use crate::tally::Kind;

#[derive(Clone)]
pub struct Action {
    pub(crate) step: Step,
    pub(crate) reaction: Option<Shared<Reaction>>,
    pub(crate) unheard: bool,
    /// A description, if the explorer shows it.
    pub(crate) label: Option<Arc<str>>,
}

/// An action in terms of one state, such as slots of its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A message arrives. With `copy`, another copy stays in flight.
    Deliver { slot: u16, to: NodeId, copy: bool },
    /// A message is lost, or one of its copies.
    Lose { slot: u16 },
    Expire {
        node: NodeId,
        timer: TimerName,
        limit: Limit,
    },
    /// The oldest `count` persists complete.
    Persist { node: NodeId, count: u8 },
    Crash {
        node: NodeId,
        kept: u8,
        damaged: bool,
    },
    Request {
        operation: u8,
        node: NodeId,
        again: bool,
    },
    Administer {
        node: NodeId,
        place: u8,
        limit: Limit,
    },
    Tell {
        node: NodeId,
        peer: NodeId,
        up: bool,
    },
    /// The session between two nodes breaks.
    Break { a: NodeId, b: NodeId },
    /// A clock ticks.
    Tick { node: NodeId },
    /// A node stops for good.
    Halt { node: NodeId },
    /// Nothing can happen any more, although something should.
    Stuck,
}

/// An action in terms that also identify it in other states.
#[derive(Clone, PartialEq)]
pub(crate) enum Deed {
    Deliver(Shared<AnyEnvelope>, bool),
    Lose(Shared<AnyEnvelope>),
    Step(Step),
}

impl Step {
    pub(crate) fn crash(node: NodeId, kept: u8, damaged: bool) -> Self {
        Step::Crash {
            node,
            kept,
            damaged,
        }
    }

    pub(crate) fn break_between(one: NodeId, other: NodeId) -> Self {
        let (a, b) = (one.min(other), one.max(other));
        Step::Break { a, b }
    }

    pub(crate) fn request(operation: usize, node: NodeId, again: bool) -> Self {
        Step::Request {
            operation: operation as u8,
            node,
            again,
        }
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Step::Deliver { to, .. } => Some(*to),
            Step::Expire { node, .. }
            | Step::Persist { node, .. }
            | Step::Crash { node, .. }
            | Step::Request { node, .. }
            | Step::Administer { node, .. }
            | Step::Tell { node, .. }
            | Step::Tick { node }
            | Step::Halt { node } => Some(*node),
            Step::Lose { .. } | Step::Break { .. } | Step::Stuck => None,
        }
    }

    /// The node that reacts to the step, if any, and the event that it sees.
    #[inline]
    pub(crate) fn cause<'a>(&self, state: &'a AnyCluster) -> Option<(NodeId, Cause<'a>)> {
        let id = self.node()?;
        let cause = match *self {
            Step::Deliver { slot, .. } => Cause::Message(state.network.at(slot)),
            Step::Expire { timer, .. } => Cause::Expire(state.node(id).place_of(timer)? as u8),
            Step::Persist { count, .. } => Cause::Persist(count),
            Step::Crash { kept, damaged, .. } if damaged => Cause::Damage(kept),
            Step::Crash { kept, .. } => Cause::Crash(kept),
            Step::Request { operation, .. } => {
                Cause::Request(operation, state.asked()[usize::from(operation)].attempts)
            }
            Step::Administer { place, .. } => Cause::Administer(place),
            Step::Tell { peer, up, .. } => Cause::Tell(peer, up),
            Step::Tick { .. } => Cause::Tick,
            Step::Lose { .. } | Step::Break { .. } | Step::Halt { .. } | Step::Stuck => {
                return None;
            }
        };
        Some((id, cause))
    }

    pub(crate) fn spends(&self) -> Option<Limit> {
        match *self {
            Step::Deliver { copy: true, .. } => Some(Limit::Duplicates),
            Step::Expire { limit, .. } | Step::Administer { limit, .. } => Some(limit),
            Step::Crash { damaged: false, .. } => Some(Limit::Crashes),
            Step::Crash { damaged: true, .. } => Some(Limit::Damages),
            Step::Request { again: true, .. } => Some(Limit::Retries),
            Step::Break { .. } => Some(Limit::Breaks),
            Step::Tick { .. } => Some(Limit::Ticks),
            Step::Halt { .. } => Some(Limit::Halts),
            Step::Deliver { copy: false, .. }
            | Step::Request { again: false, .. }
            | Step::Lose { .. }
            | Step::Persist { .. }
            | Step::Tell { .. }
            | Step::Stuck => None,
        }
    }
}

pub(crate) struct Outcome<'a> {
    pub(crate) id: NodeId,
    pub(crate) node: &'a Shared<AnyNode>,
    pub(crate) wrote: bool,
    pub(crate) left: &'a [Left],
}

impl Action {
    pub(crate) fn new(step: Step) -> Self {
        Action::with(step, None)
    }

    pub(crate) fn with(step: Step, reaction: Option<Shared<Reaction>>) -> Self {
        Action {
            step,
            reaction,
            unheard: false,
            label: None,
        }
    }

    pub fn kind(&self) -> Kind {
        match self.step {
            _ if self.unheard => Kind::LoseAnswer,
            Step::Deliver { copy: false, .. } => Kind::Deliver,
            Step::Deliver { copy: true, .. } => Kind::Duplicate,
            Step::Lose { .. } => Kind::Lose,
            Step::Expire { .. } => Kind::Expire,
            Step::Persist { .. } => Kind::Persist,
            Step::Crash { damaged: false, .. } => Kind::Crash,
            Step::Crash { damaged: true, .. } => Kind::Damage,
            Step::Request { again: false, .. } => Kind::Invoke,
            Step::Request { again: true, .. } => Kind::Retry,
            Step::Administer { .. } => Kind::Administer,
            Step::Tell { .. } => Kind::Tell,
            Step::Break { .. } => Kind::Break,
            Step::Tick { .. } => Kind::Tick,
            Step::Halt { .. } => Kind::Halt,
            Step::Stuck => Kind::Stuck,
        }
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        self.step.node()
    }

    pub(crate) fn outcome(&self) -> Option<Outcome<'_>> {
        let Reaction::Something {
            node, left, wrote, ..
        } = self.reaction.as_deref()?
        else {
            return None;
        };
        Some(Outcome {
            id: self.node()?,
            node,
            wrote: *wrote,
            left,
        })
    }

    /// Intermediate durable states, then the outputs, in order.
    pub(crate) fn outputs(&self) -> &[Left] {
        self.outcome().map_or(&[], |outcome| outcome.left)
    }

    /// Whether an answer to a client is among the outputs.
    pub(crate) fn has_answers(&self) -> bool {
        matches!(
            self.reaction.as_deref(),
            Some(Reaction::Something { answers: true, .. })
        )
    }

    /// Whether no node notices the action.
    pub(crate) fn is_idle(&self) -> bool {
        matches!(self.reaction.as_deref(), Some(Reaction::Nothing) | None)
    }

    /// Whether the action is a request that changes nothing: the node refuses it immediately, or
    /// repeats an answer that the client no longer needs.
    pub(crate) fn is_futile_request(&self, state: &AnyCluster) -> bool {
        let Step::Request { operation, .. } = self.step else {
            return false;
        };
        let is_late = state.asked()[usize::from(operation)]
            .stage
            .result()
            .is_some();
        let is_futile = |left: &Left| matches!(left, Left::Answer(it) if is_late || it.refuses);
        match self.reaction.as_deref() {
            Some(Reaction::Something { changed, left, .. }) => {
                !changed && left.iter().all(is_futile)
            }
            _ => self.is_idle(),
        }
    }

    pub(crate) fn deed(&self, state: &AnyCluster) -> (Deed, bool) {
        let deed = match self.step {
            Step::Deliver { slot, copy, .. } => Deed::Deliver(state.network.at(slot).clone(), copy),
            Step::Lose { slot } => Deed::Lose(state.network.at(slot).clone()),
            step => Deed::Step(step),
        };
        (deed, self.unheard)
    }
}

/// The reaction follows from the state and the step.
impl PartialEq for Action {
    fn eq(&self, other: &Self) -> bool {
        self.step == other.step && self.unheard == other.unheard
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(label) = &self.label {
            return f.write_str(label);
        }
        self.step.fmt(f)?;
        if self.unheard {
            f.write_str(", answer lost")?;
        }
        Ok(())
    }
}
