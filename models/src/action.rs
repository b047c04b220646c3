//! Possible actions, with their effects.

use std::fmt;
use std::sync::Arc;

use tribunal_machine::machine::NodeId;

use crate::bounds::Limit;
use crate::cluster::AnyCluster;
use crate::coverage::ActionKind;
use crate::dyn_system::{AnyInput, AnyOutput};
use crate::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::memo::AnyReaction;
use crate::shared::Shared;

#[derive(Clone)]
pub struct Action {
    pub(crate) step: ModelStep,
    pub(crate) reaction: Option<Shared<AnyReaction>>,
    pub(crate) answer_lost: bool,
    /// A description, if the explorer shows it.
    pub(crate) label: Option<Arc<str>>,
}

/// An action in terms of one state, such as slots of its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ModelStep {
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
pub(crate) enum ReplayStep {
    Deliver(Shared<AnyEnvelope>, bool),
    Lose(Shared<AnyEnvelope>),
    Step(ModelStep),
}

impl ModelStep {
    pub(crate) fn crash(node: NodeId, kept: u8, damaged: bool) -> Self {
        ModelStep::Crash {
            node,
            kept,
            damaged,
        }
    }

    pub(crate) fn break_between(one: NodeId, other: NodeId) -> Self {
        let (a, b) = (one.min(other), one.max(other));
        ModelStep::Break { a, b }
    }

    pub(crate) fn request(operation: usize, node: NodeId, again: bool) -> Self {
        ModelStep::Request {
            operation: operation as u8,
            node,
            again,
        }
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            ModelStep::Deliver { to, .. } => Some(*to),
            ModelStep::Expire { node, .. }
            | ModelStep::Persist { node, .. }
            | ModelStep::Crash { node, .. }
            | ModelStep::Request { node, .. }
            | ModelStep::Administer { node, .. }
            | ModelStep::Tell { node, .. }
            | ModelStep::Tick { node }
            | ModelStep::Halt { node } => Some(*node),
            ModelStep::Lose { .. } | ModelStep::Break { .. } | ModelStep::Stuck => None,
        }
    }

    /// The node that reacts to the step, if any, and the event that it sees.
    #[inline]
    pub(crate) fn node_input<'a>(&self, state: &'a AnyCluster) -> Option<(NodeId, AnyInput<'a>)> {
        let id = self.node()?;
        let input = match *self {
            ModelStep::Deliver { slot, .. } => AnyInput::Message(state.network.at(slot)),
            ModelStep::Expire { timer, .. } => {
                AnyInput::Expire(state.node(id).place_of(timer)? as u8)
            }
            ModelStep::Persist { count, .. } => AnyInput::Persist(count),
            ModelStep::Crash { kept, damaged, .. } if damaged => AnyInput::Damage(kept),
            ModelStep::Crash { kept, .. } => AnyInput::Crash(kept),
            ModelStep::Request { operation, .. } => AnyInput::Request(
                operation,
                state.op_progress()[usize::from(operation)].attempts,
            ),
            ModelStep::Administer { place, .. } => AnyInput::Administer(place),
            ModelStep::Tell { peer, up, .. } => AnyInput::Link(peer, up),
            ModelStep::Tick { .. } => AnyInput::Tick,
            ModelStep::Lose { .. }
            | ModelStep::Break { .. }
            | ModelStep::Halt { .. }
            | ModelStep::Stuck => {
                return None;
            }
        };
        Some((id, input))
    }

    pub(crate) fn spent_limit(&self) -> Option<Limit> {
        match *self {
            ModelStep::Deliver { copy: true, .. } => Some(Limit::Duplicates),
            ModelStep::Expire { limit, .. } | ModelStep::Administer { limit, .. } => Some(limit),
            ModelStep::Crash { damaged: false, .. } => Some(Limit::Crashes),
            ModelStep::Crash { damaged: true, .. } => Some(Limit::Damages),
            ModelStep::Request { again: true, .. } => Some(Limit::Retries),
            ModelStep::Break { .. } => Some(Limit::Breaks),
            ModelStep::Tick { .. } => Some(Limit::Ticks),
            ModelStep::Halt { .. } => Some(Limit::Halts),
            ModelStep::Deliver { copy: false, .. }
            | ModelStep::Request { again: false, .. }
            | ModelStep::Lose { .. }
            | ModelStep::Persist { .. }
            | ModelStep::Tell { .. }
            | ModelStep::Stuck => None,
        }
    }
}

pub(crate) struct NodeOutcome<'a> {
    pub(crate) id: NodeId,
    pub(crate) node: &'a Shared<AnyNode>,
    pub(crate) wrote: bool,
    pub(crate) left: &'a [AnyOutput],
}

impl Action {
    pub(crate) fn new(step: ModelStep) -> Self {
        Action::with(step, None)
    }

    pub(crate) fn with(step: ModelStep, reaction: Option<Shared<AnyReaction>>) -> Self {
        Action {
            step,
            reaction,
            answer_lost: false,
            label: None,
        }
    }

    pub fn kind(&self) -> ActionKind {
        match self.step {
            _ if self.answer_lost => ActionKind::LoseAnswer,
            ModelStep::Deliver { copy: false, .. } => ActionKind::Deliver,
            ModelStep::Deliver { copy: true, .. } => ActionKind::Duplicate,
            ModelStep::Lose { .. } => ActionKind::Lose,
            ModelStep::Expire { .. } => ActionKind::Expire,
            ModelStep::Persist { .. } => ActionKind::Persist,
            ModelStep::Crash { damaged: false, .. } => ActionKind::Crash,
            ModelStep::Crash { damaged: true, .. } => ActionKind::Damage,
            ModelStep::Request { again: false, .. } => ActionKind::Invoke,
            ModelStep::Request { again: true, .. } => ActionKind::Retry,
            ModelStep::Administer { .. } => ActionKind::Administer,
            ModelStep::Tell { .. } => ActionKind::Tell,
            ModelStep::Break { .. } => ActionKind::Break,
            ModelStep::Tick { .. } => ActionKind::Tick,
            ModelStep::Halt { .. } => ActionKind::Halt,
            ModelStep::Stuck => ActionKind::Stuck,
        }
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        self.step.node()
    }

    pub(crate) fn outcome(&self) -> Option<NodeOutcome<'_>> {
        let AnyReaction::Effect {
            node, left, wrote, ..
        } = self.reaction.as_deref()?
        else {
            return None;
        };
        Some(NodeOutcome {
            id: self.node()?,
            node,
            wrote: *wrote,
            left,
        })
    }

    /// Intermediate durable states, then the outputs, in order.
    pub(crate) fn outputs(&self) -> &[AnyOutput] {
        self.outcome().map_or(&[], |outcome| outcome.left)
    }

    /// Whether an answer to a client is among the outputs.
    pub(crate) fn has_answers(&self) -> bool {
        matches!(
            self.reaction.as_deref(),
            Some(AnyReaction::Effect { answers: true, .. })
        )
    }

    /// Whether no node notices the action.
    pub(crate) fn is_no_op(&self) -> bool {
        matches!(self.reaction.as_deref(), Some(AnyReaction::NoOp) | None)
    }

    /// Whether the action is a request that changes nothing: the node refuses it immediately, or
    /// repeats an answer that the client no longer needs.
    pub(crate) fn is_futile_request(&self, state: &AnyCluster) -> bool {
        let ModelStep::Request { operation, .. } = self.step else {
            return false;
        };
        let is_late = state.op_progress()[usize::from(operation)]
            .stage
            .result()
            .is_some();
        let is_futile =
            |left: &AnyOutput| matches!(left, AnyOutput::Answer(it) if is_late || it.refuses);
        match self.reaction.as_deref() {
            Some(AnyReaction::Effect { changed, left, .. }) => {
                !changed && left.iter().all(is_futile)
            }
            _ => self.is_no_op(),
        }
    }

    pub(crate) fn replay_step(&self, state: &AnyCluster) -> (ReplayStep, bool) {
        let deed = match self.step {
            ModelStep::Deliver { slot, copy, .. } => {
                ReplayStep::Deliver(state.network.at(slot).clone(), copy)
            }
            ModelStep::Lose { slot } => ReplayStep::Lose(state.network.at(slot).clone()),
            step => ReplayStep::Step(step),
        };
        (deed, self.answer_lost)
    }
}

/// The reaction follows from the state and the step.
impl PartialEq for Action {
    fn eq(&self, other: &Self) -> bool {
        self.step == other.step && self.answer_lost == other.answer_lost
    }
}

impl fmt::Debug for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(label) = &self.label {
            return f.write_str(label);
        }
        self.step.fmt(f)?;
        if self.answer_lost {
            f.write_str(", answer lost")?;
        }
        Ok(())
    }
}
