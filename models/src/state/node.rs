//! One node in a search or a simulation: a state machine, and the state that its host keeps for it
//! (disk, waiting outputs, timers and clock).
//!
//! This module does for the state machine what a real server does (`tribunal_machine::machine`). It
//! passes in a [`Stimulus`], such as a message or a crash, and handles the outputs. The
//! [`Reaction`] depends only on the node, so a search can compute it once and cache it.
//!
//! `Node::react_in_place` is the centre of the file. It handles crashes and clock ticks itself. For
//! all else it uses a `NodeStepper`, which calls the state machine and handles its outputs.
//!
//! A *persist* is a request to write records to disk. It is *outstanding* until they are durable.
//!
//! # Outputs behind a persist
//!
//! A vote, for example, must not leave before it is on disk. So each output has a *gate*, and
//! outputs are *held* in one queue. [`Gate::Durable`] waits for all persists requested before it,
//! [`Gate::Now`] for none, and no output overtakes another. Timers are set and cancelled
//! immediately.
//!
//! # When a persist completes immediately
//!
//! With [`Granularity::Atomic`], every persist completes immediately. With [`Granularity::Staged`],
//! a persist completes by a separate action. That action may complete several of the oldest
//! persists together, as a server writes several at once.
//!
//! That action multiplies the states, although often nobody could tell whether the node is still
//! waiting. So the reduction `at_once` completes a persist in the step that requests it, if all of
//! these conditions hold:
//!
//! 1. nothing else is outstanding and no output is waiting;
//! 2. the persist is the first output of its step, timers aside;
//! 3. at least one output of the step is gated behind it, none is `Now`, and none is an answer;
//! 4. the state machine ignores the input `Persisted`, which reports the end of the persist. It may
//!    only tick the persist off a list of its own ([`Machine::forget_outstanding`]).
//!
//! This hides no behaviour. While such a persist is outstanding, nothing can leave the node,
//! because later outputs queue behind the gated one. So each skipped state has a twin that the
//! search still reaches:
//!
//! | skipped | looks the same as |
//! |---|---|
//! | the node waits for its disk | the node receives the step's input later |
//! | a crash before the persist | a crash before that input |
//! | a crash after the persist, before the messages leave | the loss of those messages |
//!
//! The last row does not hold for answers to clients, which are not lost on their way. Hence the
//! last part of condition 3.
//!
//! Condition 4 must also hold after any later input, which one step cannot show. So a check uses
//! this reduction only for a user's protocol that has no handler for `Persisted` (`on_saved`), and
//! for a system that [vouches for it](crate::ModelSystem::VOUCHES_FOR_REDUCTIONS). A simulation
//! never does.
//!
//! # What invariants may see
//!
//! A state machine's memory runs ahead of its disk: it may hold a decision that no other node has
//! heard of, and that a crash will undo. Invariants and other observers therefore see the state
//! machine ([`Node::shown`]) only while no output is waiting. By then its conclusions have left the
//! node, or it had none to send. If a crash erases a state before it is shown, no other node or
//! client has observed that state.
//!
//! # Crashes
//!
//! A crash and the following recovery are one stimulus: a node that is down looks like one that
//! receives nothing.
//!
//! # Free choices
//!
//! A state machine may make a nondeterministic choice among a few *cases*, such as how to vote. If
//! a call reaches a choice that has no answer yet, the call is undone and the node is *undecided*.
//! The node's only next step picks one of the cases, and repeats the call. No other node moves
//! meanwhile, and no property sees such a state. So the choice is part of one step, and each case
//! is a branch of the search.
//!
//! # Encoding
//!
//! Each message and record is encoded and decoded again, as on a server. So is the durable state at
//! a crash, because a server may recover from a checkpoint.

use std::fmt;
use std::hash::{Hash, Hasher};

use tribunal_machine::assumptions::Assumptions;
use tribunal_machine::choices::{Choices, OpenChoice};
use tribunal_machine::{
    Clock, Context, Gate, Input, Machine, NodeId, Outcome, Output, Outputs, RequestId, Span,
};

use crate::definition::bounds::{Granularity, Reductions};
use crate::reductions::HeldMessages;
use crate::state::encoding::{Encoded, read_back};
use crate::state::shared::Shared;
use tribunal_machine::sorted::Set;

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

/// A call of the state machine that waits for a free choice.
#[derive(Clone, PartialEq, Eq, Hash)]
struct UndecidedCall<M: Machine> {
    /// The input of the call, or `None` for a start. During an undecided start, the node holds the
    /// state machine that results from taking the first case of each choice.
    input: Option<Input<M>>,
    choice: OpenChoice,
}

/// Any event at a node: a public [`Stimulus`], or one of two that only this crate uses.
#[derive(Clone, Debug)]
pub(crate) enum Cause<M: Machine> {
    Stimulus(Stimulus<M>),
    /// An undecided node takes this case of its choice.
    Choice(u8),
    /// A crash, and a start without any data.
    FolderLoss,
}

/// The state of the disk after a crash.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Disk {
    Intact,
    /// The data outside the journal is damaged.
    Damaged,
}

/// An output that is held back until earlier persists are durable.
#[derive(Clone, PartialEq, Eq, Hash)]
struct GatedOutput<M: Machine> {
    /// The number of outstanding persists, counted from the oldest, that the output waits for.
    behind: usize,
    departure: Departure<M>,
}

impl<M: Machine> GatedOutput<M> {
    fn message(&self) -> Option<(NodeId, &M::Message)> {
        match &self.departure {
            Departure::Send { to, message } => Some((*to, message)),
            Departure::Answer { .. } => None,
        }
    }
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
    pub(crate) passed: Vec<Shared<M::Durable>>,
    /// The outputs that left the node.
    pub(crate) left: Vec<Departure<M>>,
    pub(crate) timers: Vec<TimerRequest<M>>,
    /// The state machine before and after each call that changed it. A start has no state before.
    /// Only recorded if the system has properties of single steps, which compare the two.
    pub(crate) changes: Option<Vec<(Option<M>, M)>>,
}

impl<M: Machine> NodeEffects<M> {
    pub(crate) fn none() -> Self {
        NodeEffects {
            wrote: false,
            passed: Vec::new(),
            left: Vec::new(),
            timers: Vec::new(),
            changes: None,
        }
    }

    fn into_reaction(self, node: Node<M>) -> Reaction<M> {
        Reaction {
            node,
            passed: self.passed,
            left: self.left,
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

    /// Drops the waiting messages to `peer`.
    fn forget_held(&mut self, peer: NodeId) {
        let is_to = |held: &GatedOutput<M>| matches!(held.departure, Departure::Send { to, .. } if to == peer);
        self.held.retain(|held| !is_to(held));
    }

    /// Sorts the waiting messages as `form` asks, so that nodes which differ only in their order
    /// become one state. Only messages that leave in the same step change places. The network
    /// cannot tell that order, so this is no overtaking.
    pub(crate) fn arrange_held(&mut self, form: HeldMessages) {
        // No output overtakes another, so each waits for at least as many persists as the output
        // before it.
        let mut behind = 0;
        for held in &mut self.held {
            behind = behind.max(held.behind);
            held.behind = behind;
        }

        let leave_together = |one: &GatedOutput<M>, other: &GatedOutput<M>| {
            one.behind == other.behind && one.message().is_some() && other.message().is_some()
        };
        for run in self.held.chunk_by_mut(leave_together) {
            match form {
                HeldMessages::AsSent => {}
                HeldMessages::ByReceiver => run.sort_by_key(|it| it.message().map(|(to, _)| to)),
                HeldMessages::AsSet => {
                    run.sort_by(|one, other| one.message().cmp(&other.message()))
                }
            }
        }
        if form == HeldMessages::AsSet {
            self.held
                .dedup_by(|one, other| one == other && one.message().is_some());
        }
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
    /// caller that has such a copy passes it as `machine_before`, which saves a clone.
    pub(crate) fn react_in_place(
        &mut self,
        cause: Cause<M>,
        machine_before: Option<&M>,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) {
        let stimulus = match cause {
            Cause::Stimulus(stimulus) => stimulus,
            Cause::Choice(case) => return self.decide(case, machine_before, host, effects),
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
                NodeStepper::new(self, machine_before, host, effects).step(input, Vec::new());
            }
            Stimulus::Complete(count) => {
                NodeStepper::new(self, machine_before, host, effects).complete(count);
            }
            Stimulus::Crash(kept) => self.crash(kept, Disk::Intact, host, effects),
            Stimulus::Damage(kept) => self.crash(kept, Disk::Damaged, host, effects),
            Stimulus::Tick => self.clock.0 += 1,
        }
    }

    /// Repeats the undecided call, with `case` as the answer to its open choice.
    fn decide(
        &mut self,
        case: u8,
        machine_before: Option<&M>,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) {
        let call = self.undecided.take().expect("an undecided node");
        let mut chosen_cases = call.choice.earlier;
        chosen_cases.push(case);

        match call.input {
            Some(input) => {
                NodeStepper::new(self, machine_before, host, effects).step(input, chosen_cases)
            }
            None => {
                // The undecided call was a start, so the recovery runs again.
                *self = Node {
                    has_crashed: self.has_crashed,
                    ..Self::recovered(
                        self.durable.clone(),
                        self.clock,
                        chosen_cases,
                        host,
                        effects,
                    )
                };
            }
        }
    }

    /// Crashes and recovers the node. The oldest `kept` outstanding persists survive.
    fn crash(&mut self, kept: usize, disk: Disk, host: Host<'_, M>, effects: &mut NodeEffects<M>) {
        let damages = disk == Disk::Damaged;
        let (mut durable, mut passed) = (self.durable.clone(), Vec::new());
        apply_persists::<M>(&mut durable, &self.outstanding[..kept], &mut passed);
        if damages {
            // The disk before the damage is an intermediate state too.
            passed.extend((kept > 0).then(|| durable.clone()));
            // If there is nothing to damage, the stimulus has no effect.
            if !M::damage(durable.make_mut()) {
                return;
            }
        }

        // A server may recover from a checkpoint, so the durable state is encoded and decoded.
        let decoded = read_back(M::NAME, Encoded::Disk, &*durable);
        // `decoded` is `None` if the round trip gave an equal value. Otherwise the round trip has
        // changed the disk.
        effects.wrote = kept > 0 || damages || decoded.is_some();
        let durable = decoded.map_or(durable, Shared::from);
        effects.passed.append(&mut passed);
        *self = Self::recovered(durable, self.clock, Vec::new(), host, effects);
        // With other links, the flag stays false, so that it does not tell equal states apart.
        self.has_crashed = Assumptions::of::<M>().links.are_reliable();
    }

    /// Crashes the node, and starts it again with an empty disk.
    fn lose_folder(&mut self, host: Host<'_, M>, effects: &mut NodeEffects<M>) {
        self.durable = M::Durable::default().into();
        self.crash(0, Disk::Intact, host, effects);
        effects.wrote = true;
    }

    /// Builds a node by recovering from `durable`. `chosen_cases` holds the answers to the
    /// recovery's first choices.
    fn recovered(
        durable: Shared<M::Durable>,
        clock: Clock,
        chosen_cases: Vec<u8>,
        host: Host<'_, M>,
        effects: &mut NodeEffects<M>,
    ) -> Self {
        let mut outputs = Outputs::limited_to(OUTPUTS_MAX);
        let config = host.config;
        let recover = || M::recover(Context { config, clock }, &durable, &mut outputs);
        let (machine, open) = with_choices::<M, _>(chosen_cases, recover);

        let mut node = Node {
            machine,
            durable,
            outstanding: Vec::new(),
            held: Vec::new(),
            timers: Set::default(),
            clock,
            undecided: None,
            has_crashed: false,
        };
        if let Some(choice) = open {
            // The recovery will run again once the choice is made, so its outputs are dropped.
            let input = None;
            node.undecided = Some(Box::new(UndecidedCall { input, choice }));
            return node;
        }

        if let Some(changes) = &mut effects.changes {
            changes.push((None, node.machine.clone()));
        }
        NodeStepper::new(&mut node, None, host, effects).handle_outputs(outputs.take());
        node
    }
}

/// Runs `call` with `chosen_cases` as the answers to its first choices. Also returns the first
/// choice that had no answer.
#[inline]
fn with_choices<M: Machine, T>(
    chosen_cases: Vec<u8>,
    call: impl FnOnce() -> T,
) -> (T, Option<OpenChoice>) {
    if !M::MAY_CHOOSE {
        return (call(), None);
    }
    let mut choices = Choices::given(chosen_cases);
    (choices.during(call), choices.into_open())
}

/// Applies persists, and adds the states between them to `passed`.
fn apply_persists<M: Machine>(
    durable: &mut Shared<M::Durable>,
    persists: &[Vec<M::Record>],
    passed: &mut Vec<Shared<M::Durable>>,
) {
    for (index, records) in persists.iter().enumerate() {
        if index > 0 {
            passed.push(durable.clone());
        }
        let next = durable.make_mut();
        for record in records {
            M::apply(next, record);
        }
    }
}

/// Calls a node's state machine, and handles its outputs as a host would.
struct NodeStepper<'a, M: Machine> {
    node: &'a mut Node<M>,
    /// The caller's copy of the state machine, if it has one. The first call of `step` takes it,
    /// because the copy is out of date after that.
    machine_before: Option<&'a M>,
    host: Host<'a, M>,
    effects: &'a mut NodeEffects<M>,
}

impl<'a, M: Machine> NodeStepper<'a, M> {
    fn new(
        node: &'a mut Node<M>,
        machine_before: Option<&'a M>,
        host: Host<'a, M>,
        effects: &'a mut NodeEffects<M>,
    ) -> Self {
        NodeStepper {
            node,
            machine_before,
            host,
            effects,
        }
    }

    fn context(&self) -> Context<'a, M> {
        let (config, clock) = (self.host.config, self.node.clock);
        Context { config, clock }
    }

    /// Passes an input to the state machine, and handles its outputs. `chosen_cases` holds the
    /// answers to the call's first choices.
    fn step(&mut self, input: Input<M>, chosen_cases: Vec<u8>) {
        // The old state machine is needed to undo a call at an open choice, and for `changes`.
        let needs_copy = M::MAY_CHOOSE || self.effects.changes.is_some();
        let callers_copy = self.machine_before.take();
        let own_copy = (needs_copy && callers_copy.is_none()).then(|| self.node.machine.clone());
        let before = callers_copy.or(own_copy.as_ref());
        let kept_input = M::MAY_CHOOSE.then(|| input.clone());

        let (context, mut outputs) = (self.context(), Outputs::limited_to(OUTPUTS_MAX));
        let step = || self.node.machine.step(context, input, &mut outputs);
        let ((), open) = with_choices::<M, _>(chosen_cases, step);
        // The call reached an open choice: undo it, and leave the node undecided.
        if let (Some(choice), Some(before)) = (open, before) {
            let input = kept_input;
            self.node.machine = before.clone();
            self.node.undecided = Some(Box::new(UndecidedCall { input, choice }));
            return;
        }

        if let Some(changes) = &mut self.effects.changes
            && before != Some(&self.node.machine)
        {
            changes.push((before.cloned(), self.node.machine.clone()));
        }
        self.handle_outputs(outputs.take());
    }

    /// Handles the outputs of one call, and completes the persists that need no separate action.
    fn handle_outputs(&mut self, outputs: Vec<Output<M>>) {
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
                self.send_or_hold(gate, Departure::Send { to, message });
            }
            Output::Answer { id, outcome, gate } => {
                self.send_or_hold(gate, Departure::Answer { id, outcome });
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

    fn send_or_hold(&mut self, gate: Gate, departure: Departure<M>) {
        let behind = match gate {
            Gate::Durable => self.node.outstanding.len(),
            Gate::Now => 0,
        };
        // Even an ungated output must not overtake the outputs that are waiting.
        if behind == 0 && self.node.held.is_empty() {
            self.effects.left.push(departure);
        } else {
            self.node.held.push(GatedOutput { behind, departure });
        }
    }

    /// Completes the oldest `count` persists. The outputs that waited for them leave before the
    /// state machine receives `Persisted`.
    fn complete(&mut self, count: usize) {
        let NodeEffects { wrote, passed, .. } = self.effects;
        // After an earlier write in this reaction, the current disk becomes an intermediate state.
        if std::mem::replace(wrote, true) {
            passed.push(self.node.durable.clone());
        }
        let done = &self.node.outstanding[..count];
        apply_persists::<M>(&mut self.node.durable, done, passed);
        self.node.outstanding.drain(..count);

        for held in &mut self.node.held {
            held.behind = held.behind.saturating_sub(count);
        }
        let free = self.node.held.iter().take_while(|held| held.behind == 0);
        let free = free.count();
        let leaving = self.node.held.drain(..free);
        self.effects.left.extend(leaving.map(|held| held.departure));
        self.step(Input::Persisted(count), Vec::new());
    }

    /// Checks conditions 1 to 4 of the module's documentation.
    fn may_complete_at_once(&self, outputs: &[Output<M>]) -> bool {
        // Condition 1: nothing is outstanding or waiting.
        let idle = self.node.outstanding.is_empty() && self.node.held.is_empty();
        if !self.host.reductions.at_once || !idle {
            return false;
        }
        // Condition 2: the persist comes first, apart from timers.
        let mut visible = outputs
            .iter()
            .filter(|output| !matches!(output, Output::SetTimer { .. } | Output::CancelTimer(_)));
        if !matches!(visible.next(), Some(Output::Persist(_))) {
            return false;
        }
        // Condition 3: some message is sent, and the other outputs are gated messages or further
        // persists. Condition 4 is `is_persisted_trivial`.
        let is_gated_or_persist = |output: &Output<M>| match output {
            Output::Send { gate, .. } => *gate == Gate::Durable,
            other => matches!(other, Output::Persist(_)),
        };
        let sends = outputs
            .iter()
            .any(|output| matches!(output, Output::Send { .. }));
        sends && visible.all(is_gated_or_persist) && self.is_persisted_trivial()
    }

    /// Returns whether handling `Persisted` would do no more than `forget_outstanding`.
    fn is_persisted_trivial(&self) -> bool {
        let mut stepped = self.node.machine.clone();
        let mut outputs = Outputs::limited_to(OUTPUTS_MAX);
        let step = || stepped.step(self.context(), Input::Persisted(1), &mut outputs);
        let ((), open) = with_choices::<M, _>(Vec::new(), step);
        if open.is_some() || !outputs.is_empty() {
            return false;
        }

        let mut forgot = self.node.machine.clone();
        forgot.forget_outstanding(1);
        stepped == forgot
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

#[cfg(test)]
mod tests {
    use tribunal_machine::machine::{Channel, ClockUse, Span, View};

    use super::*;

    const ID: RequestId = RequestId(0);
    const PEER: NodeId = NodeId(2);

    /// A test state machine that emits the outputs listed in each request, and counts the persists
    /// that were reported to it.
    #[derive(Clone, Debug, PartialEq, Eq, Hash)]
    struct Script {
        persists_reported: usize,
        counts_persists: bool,
    }

    /// The outputs that a request makes the state machine emit. Each has one of the kinds below,
    /// and a flag that is true for `Gate::Now` and false for `Gate::Durable`.
    type Asked = Vec<(u8, bool)>;
    const PERSIST: u8 = 0;
    const SEND: u8 = 1;
    const ANSWER: u8 = 2;
    const TIMER: u8 = 3;

    impl Machine for Script {
        const NAME: &'static str = "script";
        const FORMAT: u32 = 1;
        const CHANNEL: Channel = Channel::Unordered;
        const CLOCK: ClockUse = ClockUse::Untimed;
        type Config = bool;
        type Message = usize;
        type Timer = ();
        type Request = Asked;
        type Response = ();
        type Record = usize;
        type Durable = Vec<usize>;

        fn apply(durable: &mut Vec<usize>, record: &usize) {
            durable.push(*record);
        }

        fn recover(context: Context<'_, Self>, _: &Vec<usize>, _: &mut Outputs<Self>) -> Self {
            let counts_persists = *context.config;
            Script {
                persists_reported: 0,
                counts_persists,
            }
        }

        fn step(&mut self, _: Context<'_, Self>, input: Input<Self>, out: &mut Outputs<Self>) {
            match input {
                Input::Request { request, .. } => {
                    for (index, (kind, now)) in request.into_iter().enumerate() {
                        let gate = if now { Gate::Now } else { Gate::Durable };
                        match kind {
                            PERSIST => out.persist(vec![index]),
                            SEND => out.send_gated(PEER, index, gate),
                            ANSWER => out.answer(ID, Outcome::Ok(()), gate),
                            _ => out.set_timer((), Span::Retry),
                        }
                    }
                }
                Input::Persisted(count) if self.counts_persists => self.persists_reported += count,
                _ => {}
            }
        }

        fn view(&self, _: &bool) -> View {
            View::default()
        }
    }

    fn host(granularity: Granularity, counts_persists: &bool) -> Host<'_, Script> {
        Host {
            config: counts_persists,
            granularity,
            reductions: Reductions::ALL,
        }
    }

    /// Sends a request to a fresh node, and returns the reaction.
    fn asked(request: &[(u8, bool)], host: Host<'_, Script>) -> Reaction<Script> {
        let input = Input::Request {
            id: ID,
            request: request.to_vec(),
        };
        Node::start(Clock(0), host)
            .node
            .react(&Stimulus::Input(input), host)
    }

    /// The messages that left, each as its position among the outputs of its step.
    fn sent(reaction: &Reaction<Script>) -> Vec<usize> {
        let index = |departure: &Departure<Script>| match departure {
            Departure::Send { message, .. } => Some(*message),
            Departure::Answer { .. } => None,
        };
        reaction.left.iter().filter_map(index).collect()
    }

    #[test]
    fn nothing_overtakes_and_only_what_is_gated_waits() {
        let host = host(Granularity::Staged, &true);
        let steps = [
            (SEND, false),
            (PERSIST, false),
            (SEND, true),
            (SEND, false),
            (SEND, true),
        ];
        let first = asked(&steps, host);
        assert_eq!(sent(&first), [0, 2]);
        assert_eq!(first.node.shown(), None);
        let second = first.node.react(&Stimulus::Complete(1), host);
        assert_eq!(sent(&second), [3, 4]);
        assert_eq!(second.node.durable(), &[1]);
        assert_eq!(
            second.node.shown().map(|machine| machine.persists_reported),
            Some(1)
        );
    }

    #[test]
    fn a_crash_keeps_a_prefix_of_the_persists_and_loses_what_waits() {
        let host = host(Granularity::Staged, &true);
        let steps = [
            (PERSIST, false),
            (PERSIST, false),
            (SEND, false),
            (TIMER, false),
        ];
        let node = asked(&steps, host).node;
        assert_eq!(
            (node.outstanding(), node.held(), node.timers().len()),
            (2, 1, 1)
        );
        for kept in 0..=2 {
            let crashed = node.react(&Stimulus::Crash(kept), host);
            assert_eq!(crashed.node.durable(), &[0, 1][..kept]);
            let passed: Vec<_> = crashed.passed.iter().map(|durable| durable.len()).collect();
            assert_eq!(passed, [[].as_slice(), &[], &[1]][kept]);
            assert!(crashed.left.is_empty() && crashed.node.timers().is_empty());
        }
    }

    #[test]
    fn a_persist_completes_at_once_only_where_that_hides_nothing() {
        let completes = |steps: &[(u8, bool)], counts_persists: bool| {
            let node = asked(steps, host(Granularity::Staged, &counts_persists)).node;
            node.outstanding() == 0
        };
        assert!(completes(&[(PERSIST, false), (SEND, false)], false));
        assert!(completes(
            &[(TIMER, false), (PERSIST, false), (SEND, false)],
            false
        ));
        assert!(!completes(&[(PERSIST, false)], false), "nothing is gated");
        assert!(!completes(
            &[(SEND, false), (PERSIST, false), (SEND, false)],
            false
        ));
        assert!(!completes(
            &[(PERSIST, false), (SEND, false), (SEND, true)],
            false
        ));
        assert!(
            !completes(&[(PERSIST, false), (ANSWER, false)], false),
            "an answer"
        );
        assert!(
            !completes(&[(PERSIST, false), (SEND, false)], true),
            "it is noticed"
        );
        let second_waits = [(PERSIST, false), (SEND, false), (PERSIST, false)];
        let node = asked(&second_waits, host(Granularity::Staged, &false)).node;
        assert_eq!(
            (node.durable().as_slice(), node.outstanding()),
            (&[0][..], 1)
        );
    }

    #[test]
    fn the_atomic_host_completes_everything() {
        let host = host(Granularity::Atomic, &true);
        let steps = [
            (PERSIST, false),
            (SEND, false),
            (PERSIST, false),
            (ANSWER, false),
        ];
        let reaction = asked(&steps, host);
        assert_eq!(reaction.node.durable(), &[0, 2]);
        assert_eq!(reaction.passed, [Shared::from(vec![0])]);
        assert_eq!((reaction.left.len(), reaction.node.outstanding()), (2, 0));
        assert_eq!(reaction.node.machine().persists_reported, 2);
    }
}
