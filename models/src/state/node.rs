//! One node in a search or a simulation: a state machine, and the state that its host keeps for it
//! (disk, waiting outputs, timers and clock).
//!
//! This module does for the state machine what a real server does (`tribunal_machine::machine`). It
//! passes in a [`Stimulus`], such as a message or a crash, and handles the outputs. The
//! [`Reaction`] depends only on the node, so a search can compute it once and cache it.
//!
//! # Persists
//!
//! A *persist* is a request to write records to disk. It is *outstanding* until they are durable.
//! Outputs that depend on it, such as a vote, are *held* meanwhile, and no output overtakes
//! another.
//!
//! With [`Granularity::Atomic`], every persist completes immediately. With [`Granularity::Staged`],
//! a persist completes by a separate action. That action may complete several of the oldest
//! persists together, as a server writes several at once.
//!
//! But if nobody could tell that the node is waiting, a search completes the persist at once, by
//! the reduction [`Reductions::at_once`].
//!
//! # What invariants may see
//!
//! A state machine's memory runs ahead of its disk: it may hold a decision that no other node has
//! heard of, and that a crash will undo. Invariants and other observers therefore see the state
//! machine ([`Node::shown`]) only while no output is waiting. By then its conclusions have left the
//! node, or it had none to send. If a crash erases a state before it is shown, no other node or
//! client has observed that state.
//!
//! # Files
//!
//! This file has the node, its events and its reactions. `Node::react_in_place` passes each event
//! on to these files:
//!
//! | file | content |
//! |---|---|
//! | `stepper.rs` | the calls of the state machine, and the handling of its outputs |
//! | `held.rs` | the outputs that wait for the disk |
//! | `disk.rs` | writes, crashes and recoveries |
//! | `choices.rs` | nondeterministic choices, for which a node waits while it is *undecided* |
//! | `at_once.rs` | the persists that may complete at once |

mod at_once;
mod choices;
mod disk;
mod held;
mod stepper;
#[cfg(test)]
mod tests;

use std::fmt;
use std::hash::{Hash, Hasher};

use tribunal_machine::choices::OpenChoice;
use tribunal_machine::sorted::Set;
use tribunal_machine::{Clock, Input, Machine, NodeId, Outcome, RequestId, Span};

use self::choices::UndecidedCall;
use self::disk::Disk;
use self::held::GatedOutput;
use self::stepper::NodeStepper;
use crate::definition::bounds::{Granularity, Reductions};
use crate::state::shared::Shared;

/// The limit on the outputs of one step. A step with more is assumed to loop forever. The longest
/// simulations have 250 client operations on five nodes, and a step that repeats them all for each
/// peer has a tenth of this.
const OUTPUTS_MAX: usize = 10_000;

/// A state machine and the state that its host keeps for it.
#[derive(Clone, PartialEq, Eq)]
pub struct Node<M: Machine> {
    machine: M,
    durable: Shared<M::Durable>,
    /// Persists that were requested but are not durable yet, oldest first.
    outstanding: Vec<Vec<M::Record>>,
    /// The outputs that wait for a persist or behind an earlier output, oldest first.
    held: Vec<GatedOutput<M>>,
    timers: Set<M::Timer>,
    clock: Clock,
    /// The call that waits for a free choice, if there is one.
    undecided: Option<Box<UndecidedCall<M>>>,
    /// True if the node has ever crashed. Only recorded with reliable links, whose guarantees end
    /// with a node's crash.
    has_crashed: bool,
}

/// The size of a state is the number of bytes that it hashes, and large states use up a search's
/// limit on states sooner. So the fields that most systems do not use are hashed only if they are
/// set.
impl<M: Machine> Hash for Node<M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.machine.hash(hasher);
        self.durable.hash(hasher);
        self.outstanding.hash(hasher);
        self.held.hash(hasher);
        self.timers.hash(hasher);
        self.clock.hash(hasher);
        if self.undecided.is_some() || self.has_crashed {
            (&self.undecided, self.has_crashed).hash(hasher);
        }
    }
}

/// Any event at a node. [`Stimulus`] is public, so the events that only this crate uses are here.
#[derive(Clone, Debug)]
pub(crate) enum Cause<M: Machine> {
    Stimulus(Stimulus<M>),
    /// An undecided node takes this case of its choice.
    Choice(u8),
    /// A crash, and a start without any data.
    FolderLoss,
}

/// An output that leaves the node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Departure<M: Machine> {
    /// A message to a peer.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: M::Message,
    },
    /// An answer to a client.
    Answer {
        /// The request.
        id: RequestId,
        /// The outcome.
        outcome: Outcome<M::Response>,
    },
}

/// An event at a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Stimulus<M: Machine> {
    /// The machine receives an input, or a timer expires.
    Input(Input<M>),
    /// The given number of outstanding persists become durable, oldest first.
    Complete(usize),
    /// A crash that keeps the given number of outstanding persists, followed by a recovery.
    Crash(usize),
    /// Like `Crash`, but data outside the journal is damaged before the recovery. Has no effect if
    /// there is no such data.
    Damage(usize),
    /// The clock advances by one.
    Tick,
}

/// A timer that a machine set, or cancelled if there is no span.
pub type TimerRequest<M> = (<M as Machine>::Timer, Option<Span>);

/// A node's reaction to a stimulus.
#[derive(Clone, Debug)]
pub struct Reaction<M: Machine> {
    /// The new node.
    pub node: Node<M>,
    /// Intermediate durable states, oldest first, if several persists completed.
    /// [`crate::ModelSystem::observe`] sees them too, so that it misses no state of the disk.
    pub passed: Vec<Shared<M::Durable>>,
    /// The outputs that left, in order.
    pub left: Vec<Departure<M>>,
    /// Timer requests, in order. Setting a timer again changes no state, but simulations that keep
    /// time need to know.
    pub timers: Vec<TimerRequest<M>>,
}

/// The effects of a node that reacts in place: a [`Reaction`] without the node. The lists can be
/// emptied and reused.
pub(crate) struct NodeEffects<M: Machine> {
    /// True if the durable state has changed.
    pub(crate) wrote: bool,
    /// The states that the disk passed through between its old and its new state.
    pub(crate) intermediate_disks: Vec<Shared<M::Durable>>,
    /// The outputs that left the node.
    pub(crate) departures: Vec<Departure<M>>,
    pub(crate) timers: Vec<TimerRequest<M>>,
    /// The state machine before and after each call that changed it. A start has no state before.
    /// Only recorded if the system has properties of single steps, which compare the two.
    pub(crate) machine_changes: Option<Vec<(Option<M>, M)>>,
}

impl<M: Machine> NodeEffects<M> {
    pub(crate) fn none() -> Self {
        NodeEffects {
            wrote: false,
            intermediate_disks: Vec::new(),
            departures: Vec::new(),
            timers: Vec::new(),
            machine_changes: None,
        }
    }

    fn into_reaction(self, node: Node<M>) -> Reaction<M> {
        Reaction {
            node,
            passed: self.intermediate_disks,
            left: self.departures,
            timers: self.timers,
        }
    }
}

/// Everything besides the node that its reactions depend on.
#[derive(Debug)]
pub struct Host<'a, M: Machine> {
    /// The machine's configuration.
    pub config: &'a M::Config,
    /// When persists complete.
    pub granularity: Granularity,
    /// The reductions; only [`Reductions::at_once`] matters here.
    pub reductions: Reductions,
}

impl<M: Machine> Clone for Host<'_, M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M: Machine> Copy for Host<'_, M> {}

impl<M: Machine> Node<M> {
    /// Starts a node for the first time.
    pub fn start(clock: Clock, host: Host<'_, M>) -> Reaction<M> {
        let mut effects = NodeEffects::none();
        let node = Self::start_in_place(clock, host, &mut effects);
        effects.into_reaction(node)
    }

    pub(crate) fn start_in_place(
        clock: Clock,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) -> Self {
        let durable = M::Durable::default().into();
        Self::recovered(durable, clock, Vec::new(), host, effects)
    }

    /// Builds a node that is only used to evaluate properties. A node that must not be shown gets a
    /// dummy waiting output, which hides its state machine.
    pub(crate) fn observed(machine: M, durable: M::Durable, is_shown: bool) -> Self {
        let waiting = (!is_shown).then(|| GatedOutput {
            behind: 1,
            departure: Departure::Answer {
                id: RequestId(0),
                outcome: Outcome::Unknown(String::new()),
            },
        });
        Node {
            machine,
            durable: durable.into(),
            outstanding: Vec::new(),
            held: Vec::from_iter(waiting),
            timers: Set::default(),
            clock: Clock(0),
            undecided: None,
            has_crashed: false,
        }
    }

    /// The state machine, unless outputs are still waiting or its start is undecided.
    pub fn shown(&self) -> Option<&M> {
        let is_starting = (self.undecided.as_ref()).is_some_and(|call| call.input.is_none());
        (self.held.is_empty() && !is_starting).then_some(&self.machine)
    }

    /// The choice that the node waits for.
    pub(crate) fn open_choice(&self) -> Option<&OpenChoice> {
        self.undecided.as_ref().map(|call| &call.choice)
    }

    pub(crate) fn has_crashed(&self) -> bool {
        self.has_crashed
    }

    /// The state machine, even if outputs are still waiting. Use it for printing or for trial
    /// steps, never to check a property.
    pub fn machine(&self) -> &M {
        &self.machine
    }

    /// The state that a recovery would find if no outstanding persist survived.
    pub fn durable(&self) -> &M::Durable {
        &self.durable
    }

    /// The number of outstanding persists.
    pub fn outstanding(&self) -> usize {
        self.outstanding.len()
    }

    /// The number of waiting outputs.
    pub fn held(&self) -> usize {
        self.held.len()
    }

    /// The timers that are set.
    pub fn timers(&self) -> &[M::Timer] {
        self.timers.as_slice()
    }

    /// The node's clock.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Reacts to an event.
    pub fn react(&self, stimulus: &Stimulus<M>, host: Host<'_, M>) -> Reaction<M> {
        self.react_to(Cause::Stimulus(stimulus.clone()), host)
    }

    pub(crate) fn react_to(&self, cause: Cause<M>, host: Host<'_, M>) -> Reaction<M> {
        let (mut node, mut effects) = (self.clone(), NodeEffects::none());
        node.react_in_place(cause, Some(&self.machine), host, &mut effects);
        effects.into_reaction(node)
    }

    /// Reacts to an event, and records the results in `effects`, which must be empty.
    ///
    /// A step may need the state machine as it was before, to undo a call or to record a change. A
    /// caller that has such a copy passes it as `old_machine`, which saves a clone.
    pub(crate) fn react_in_place(
        &mut self,
        cause: Cause<M>,
        old_machine: Option<&M>,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) {
        let stimulus = match cause {
            Cause::Stimulus(stimulus) => stimulus,
            Cause::Choice(case) => return self.decide(case, old_machine, host, effects),
            Cause::FolderLoss => return self.lose_folder(host, effects),
        };
        match stimulus {
            Stimulus::Input(input) => {
                match &input {
                    Input::Timer(timer) => _ = self.timers.remove(timer),
                    // The connection to this peer has ended or begun. A waiting message was meant
                    // for an earlier connection, and a server would not send it on a new one.
                    Input::Link { peer, .. } => self.forget_held(*peer),
                    _ => {}
                }
                NodeStepper::new(self, old_machine, host, effects).step(input, Vec::new());
            }
            Stimulus::Complete(count) => {
                NodeStepper::new(self, old_machine, host, effects).complete(count);
            }
            Stimulus::Crash(kept) => self.crash(kept, Disk::Intact, host, effects),
            Stimulus::Damage(kept) => self.crash(kept, Disk::Damaged, host, effects),
            Stimulus::Tick => self.clock.0 += 1,
        }
    }
}

impl<M: Machine> fmt::Debug for Node<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Node");
        shown.field("machine", &self.machine);
        shown.field("durable", &self.durable);
        if !self.outstanding.is_empty() {
            shown.field("outstanding", &self.outstanding);
        }
        for held in &self.held {
            shown.field("held", &held.departure);
        }
        shown.field("timers", &self.timers);
        if self.clock.0 > 0 {
            shown.field("clock", &self.clock.0);
        }
        if let Some(choice) = self.open_choice() {
            shown.field("chooses", &choice.cases);
        }
        shown.finish()
    }
}
