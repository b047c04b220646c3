//! The actions that lead from one state of a cluster to the next, such as a delivery or a crash.
//! Searches and simulations use the same ones.
//!
//! A `ModelStep` says what happens. An `Action` adds the *reaction* of the node: its new state and
//! its outputs. A `ReplayStep` is the form in which a counterexample keeps a step.
//!
//! A *persist* is a node's request to write records to its disk. A network is either a *bag* of
//! unordered messages, or has a queue, or *lane*, from each node to each other. The lanes may
//! belong to *sessions*, which break and come up like TCP connections. A step names a message by
//! its *slot*: its index in the bag, or the index of the lane that it heads.

use std::fmt;
use std::sync::Arc;

use tribunal_machine::NodeId;
use tribunal_machine::assumptions::Links;

use crate::definition::bounds::Limit;
use crate::erased::dyn_system::{AnyInput, AnyOutput};
use crate::results::coverage::ActionKind;
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::state::memo::AnyReaction;
use crate::state::network::Network;
use crate::state::shared::Shared;

#[derive(Clone)]
pub struct Action {
    pub(crate) step: ModelStep,
    /// The new state and the outputs of the node that handles the step, if a node does.
    pub(crate) reaction: Option<Shared<AnyReaction>>,
    /// True if the step's responses do not reach their clients, who may then retry.
    pub(crate) answer_lost: bool,
    /// A description for the explorer, if it shows this action.
    pub(crate) label: Option<Arc<str>>,
}

/// An action in terms that are valid in only one state, such as the slots of its network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ModelStep {
    /// A message arrives. With `copy`, another copy stays in flight.
    Deliver { slot: u16, to: NodeId, copy: bool },
    /// A message is lost, or one of its copies.
    Lose { slot: u16 },
    /// A timer expires, which counts against the bound `limit`.
    Expire {
        node: NodeId,
        timer: TimerName,
        limit: Limit,
    },
    /// The oldest `count` persists complete.
    Persist { node: NodeId, count: u8 },
    /// A node crashes, and restarts in the same step.
    Crash {
        node: NodeId,
        /// The number of pending persists that survive the crash, oldest first.
        kept: u8,
        disk: DiskFate,
    },
    /// A node receives a client's request.
    Request {
        /// The index in the clients' list of operations.
        operation: u8,
        node: NodeId,
        /// True for a retry.
        again: bool,
    },
    /// A node receives an operator's request, such as for a compaction.
    Administer {
        node: NodeId,
        /// The index of the operation in the system's list of administrative operations.
        place: u8,
        limit: Limit,
    },
    /// The node is notified that its session with `peer` has come up, or has ended if `up` is
    /// false.
    Tell {
        node: NodeId,
        peer: NodeId,
        up: bool,
    },
    /// The session between two nodes breaks.
    Break { a: NodeId, b: NodeId },

    /// A clock ticks.
    Tick { node: NodeId },
    /// A node stops permanently.
    Halt { node: NodeId },
    /// The cluster can make no further progress, although it should.
    Stuck,
    /// A node takes a case of its *free choice*: a decision in the middle of a step, such as a
    /// vote, whose every case the search tries.
    Choose { node: NodeId, case: u8 },
}

/// The effect of a crash on the durable data of its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFate {
    Intact,
    /// The data outside the journal is damaged.
    Damaged,
    /// The node starts with an empty folder. Only simulations have this.
    Lost,
}

/// An action in terms that also identify it in other states: it names a message, not a slot.
#[derive(Clone, PartialEq)]
pub(crate) enum ReplayStep {
    /// A delivery, and whether another copy stays in flight.
    Deliver(Shared<AnyEnvelope>, bool),
    Lose(Shared<AnyEnvelope>),
    Step(ModelStep),
}

impl ModelStep {
    pub(crate) fn crash(node: NodeId, kept: u8, damaged: bool) -> Self {
        let disk = if damaged {
            DiskFate::Damaged
        } else {
            DiskFate::Intact
        };
        Self::Crash { node, kept, disk }
    }

    pub(crate) fn folder_loss(node: NodeId) -> Self {
        let (kept, disk) = (0, DiskFate::Lost);
        Self::Crash { node, kept, disk }
    }

    pub(crate) fn break_between(one: NodeId, other: NodeId) -> Self {
        let (a, b) = (one.min(other), one.max(other));
        Self::Break { a, b }
    }

    pub(crate) fn request(operation: usize, node: NodeId, again: bool) -> Self {
        Self::Request {
            operation: operation as u8,
            node,
            again,
        }
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        match self {
            Self::Deliver { to, .. } => Some(*to),
            Self::Expire { node, .. }
            | Self::Persist { node, .. }
            | Self::Crash { node, .. }
            | Self::Request { node, .. }
            | Self::Administer { node, .. }
            | Self::Tell { node, .. }
            | Self::Choose { node, .. }
            | Self::Tick { node }
            | Self::Halt { node } => Some(*node),
            Self::Lose { .. } | Self::Break { .. } | Self::Stuck => None,
        }
    }

    /// The node that reacts to the step, if any, and the event that it sees.
    #[inline(always)]
    pub(crate) fn node_input<'a>(&self, state: &'a AnyCluster) -> Option<(NodeId, AnyInput<'a>)> {
        let id = self.node()?;
        match *self {
            Self::Deliver { slot, .. } => Some((id, AnyInput::Message(state.network.at(slot)))),
            _ => Some((id, self.local_input(state)?)),
        }
    }

    /// The event that a node sees, unless it is a message.
    #[inline]
    pub(crate) fn local_input(&self, state: &AnyCluster) -> Option<AnyInput<'static>> {
        Some(match *self {
            Self::Expire { node, timer, .. } => {
                AnyInput::Expire(state.node(node).timer_index(timer)? as u8)
            }
            Self::Persist { count, .. } => AnyInput::Persist(count),
            Self::Crash { kept, disk, .. } => match disk {
                DiskFate::Intact => AnyInput::Crash(kept),
                DiskFate::Damaged => AnyInput::Damage(kept),
                DiskFate::Lost => AnyInput::LoseFolder,
            },
            Self::Request { operation, .. } => {
                AnyInput::Request(operation, state.ops()[usize::from(operation)].attempts)
            }
            Self::Administer { place, .. } => AnyInput::Administer(place),
            Self::Tell { peer, up, .. } => AnyInput::Link(peer, up),
            Self::Tick { .. } => AnyInput::Tick,
            Self::Choose { case, .. } => AnyInput::Choose(case),
            Self::Deliver { .. }
            | Self::Lose { .. }
            | Self::Break { .. }
            | Self::Halt { .. }
            | Self::Stuck => return None,
        })
    }

    /// Returns the kind under which reports count this step.
    pub(crate) fn kind(&self, answer_lost: bool) -> ActionKind {
        match self {
            _ if answer_lost => ActionKind::LoseAnswer,
            Self::Deliver { copy: false, .. } => ActionKind::Deliver,
            Self::Deliver { copy: true, .. } => ActionKind::Duplicate,
            Self::Lose { .. } => ActionKind::Lose,
            Self::Expire { .. } => ActionKind::Expire,
            Self::Persist { .. } => ActionKind::Persist,
            Self::Crash {
                disk: DiskFate::Damaged,
                ..
            } => ActionKind::Damage,
            Self::Crash { .. } => ActionKind::Crash,
            Self::Request { again: false, .. } => ActionKind::Invoke,
            Self::Request { again: true, .. } => ActionKind::Retry,
            Self::Administer { .. } => ActionKind::Administer,
            Self::Tell { .. } => ActionKind::Tell,
            Self::Break { .. } => ActionKind::Break,
            Self::Tick { .. } => ActionKind::Tick,
            Self::Halt { .. } => ActionKind::Halt,
            Self::Stuck => ActionKind::Stuck,
            // A choice has no kind of its own, and counts as a plain step of a process.
            Self::Choose { .. } => ActionKind::Step,
        }
    }

    /// Returns whether this step is a request that leaves its client as it was. `outputs` are those
    /// of the node that received the request.
    ///
    /// | outputs | the client has its result already | the client has no result yet |
    /// |---|---|---|
    /// | none | true | false: from now on, it waits for this node |
    /// | only refusals of this request | true | true |
    /// | only answers to this request, not all refusals | true | false |
    /// | anything else | false | false |
    pub(crate) fn client_learns_nothing(&self, state: &AnyCluster, outputs: &[AnyOutput]) -> bool {
        let Self::Request { operation, .. } = *self else {
            return false;
        };
        let operation = usize::from(operation);
        let has_result = state.ops()[operation].stage.result().is_some();
        if outputs.is_empty() {
            return has_result;
        }

        let is_futile = |output: &AnyOutput| {
            let to_this_request = output.answer().filter(|it| it.operation == operation);
            to_this_request.is_some_and(|answer| has_result || answer.refuses)
        };
        outputs.iter().all(is_futile)
    }

    /// Returns whether this step is a loss that also drops all later messages of its lane.
    ///
    /// A lane delivers in order and without gaps while both its nodes keep running. So if one
    /// message is lost, the later ones must be lost too. That guarantee ends once either node has
    /// restarted, and a single message can then go missing.
    pub(crate) fn loses_rest(&self, state: &AnyCluster) -> bool {
        let Self::Lose { slot } = *self else {
            return false;
        };
        let envelope = state.network.at(slot);
        let has_restarted = |node: &NodeId| state.node(*node).has_crashed;
        !state.network.is_bag() && ![envelope.from, envelope.to].iter().any(has_restarted)
    }

    /// Applies the step to the network: removes messages, or changes sessions. The messages that
    /// the node sends are not added here. `loses_rest` is the result of [`ModelStep::loses_rest`].
    pub(crate) fn apply_to(&self, network: &mut Network, links: Links, loses_rest: bool) {
        let has_sessions = links == Links::Sessions;
        match *self {
            Self::Lose { slot } if loses_rest => network.clear_lane(slot),
            Self::Deliver { copy: true, .. } => {}
            Self::Deliver { slot, .. } | Self::Lose { slot } => network.take(slot),
            Self::Crash { node, .. } if has_sessions => network.crash(node),
            Self::Tell { node, peer, up } => network.notify(node, peer, up),
            Self::Break { a, b } => network.cut(a, b),
            // For its sessions, a node that stops is like one that crashes: they all end.
            Self::Halt { node } if has_sessions => network.crash(node),
            Self::Halt { node } => network.lose_all_to(node),
            _ => {}
        }
    }

    /// The limit whose budget this step spends, if any.
    pub(crate) fn spent_limit(&self) -> Option<Limit> {
        match *self {
            Self::Deliver { copy: true, .. } => Some(Limit::Duplicates),
            Self::Expire { limit, .. } | Self::Administer { limit, .. } => Some(limit),
            Self::Crash {
                disk: DiskFate::Damaged,
                ..
            } => Some(Limit::Damages),
            Self::Crash { .. } => Some(Limit::Crashes),
            Self::Request { again: true, .. } => Some(Limit::Retries),
            Self::Break { .. } => Some(Limit::Breaks),
            Self::Tick { .. } => Some(Limit::Ticks),
            Self::Halt { .. } => Some(Limit::Halts),
            Self::Deliver { copy: false, .. }
            | Self::Request { again: false, .. }
            | Self::Lose { .. }
            | Self::Persist { .. }
            | Self::Tell { .. }
            | Self::Choose { .. }
            | Self::Stuck => None,
        }
    }
}

/// The result of an action for the node that reacts to it.
pub(crate) struct NodeOutcome<'a> {
    pub(crate) id: NodeId,
    pub(crate) node: &'a Shared<AnyNode>,
    /// True if the content of the disk has changed.
    pub(crate) wrote: bool,
    /// See [`Action::outputs`].
    pub(crate) outputs: &'a [AnyOutput],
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
        self.step.kind(self.answer_lost)
    }

    pub(crate) fn node(&self) -> Option<NodeId> {
        self.step.node()
    }

    pub(crate) fn outcome(&self) -> Option<NodeOutcome<'_>> {
        let AnyReaction::Effect {
            node,
            outputs,
            wrote,
            ..
        } = self.reaction.as_deref()?
        else {
            return None;
        };
        Some(NodeOutcome {
            id: self.node()?,
            node,
            wrote: *wrote,
            outputs,
        })
    }

    /// The outputs that left the node, in order, such as messages and answers.
    ///
    /// One step may complete several persists, and properties must see each state that the disk
    /// passed through. The list then begins with an `AnyOutput::Durable` for each state in between.
    pub(crate) fn outputs(&self) -> &[AnyOutput] {
        self.outcome().map_or(&[], |outcome| outcome.outputs)
    }

    pub(crate) fn sent(&self) -> impl Iterator<Item = &Shared<AnyEnvelope>> {
        self.outputs().iter().filter_map(AnyOutput::envelope)
    }

    /// Returns whether an answer to a client is among the outputs.
    pub(crate) fn has_answers(&self) -> bool {
        matches!(
            self.reaction.as_deref(),
            Some(AnyReaction::Effect { answers: true, .. })
        )
    }

    /// Returns whether the node's reaction breaks a *rule*, which is a property of a single step
    /// rather than of a state. The caller must check that the rule applies in this state.
    #[inline]
    pub(crate) fn breaks_rule(&self) -> bool {
        matches!(
            self.reaction.as_deref(),
            Some(AnyReaction::Effect {
                breaks_rule: true,
                ..
            })
        )
    }

    /// Returns whether no node notices the action: its node ignores it, or it has no node at all,
    /// like the loss of a message.
    pub(crate) fn is_no_op(&self) -> bool {
        matches!(self.reaction.as_deref(), Some(AnyReaction::NoOp) | None)
    }

    /// Returns whether the action is a request that changes nothing: the node refuses it
    /// immediately, or repeats an answer that the client no longer needs.
    pub(crate) fn is_futile_request(&self, state: &AnyCluster) -> bool {
        let is_unchanged = match self.reaction.as_deref() {
            Some(AnyReaction::Effect { changed, .. }) => !changed,
            _ => self.is_no_op(),
        };
        is_unchanged && self.step.client_learns_nothing(state, self.outputs())
    }

    /// Returns the step in a form that is valid in other states, and whether its answer is lost.
    pub(crate) fn replay_step(&self, state: &AnyCluster) -> (ReplayStep, bool) {
        let message = |slot| state.network.at(slot).clone();
        let step = match self.step {
            ModelStep::Deliver { slot, copy, .. } => ReplayStep::Deliver(message(slot), copy),
            ModelStep::Lose { slot } => ReplayStep::Lose(message(slot)),
            step => ReplayStep::Step(step),
        };
        (step, self.answer_lost)
    }
}

/// The reaction is not compared, because it follows from the state and the step.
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
            f.write_str(", response lost")?;
        }
        Ok(())
    }
}
