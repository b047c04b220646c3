//! Runs a system's state machines for searches and simulations.
//!
//! Searches and simulations are compiled only once, to keep builds short, so they know nodes and
//! messages only as opaque values. This file gives an input its type back, lets the node react, and
//! erases the types of the result. That is `react`, with the steps `cause`, `react_in_place` and
//! `erase_reaction`. Most other methods of `DynHandler` only pass a question on to the system, and
//! the trait documents them.
//!
//! An input passes through these types:
//!
//! | type | is |
//! |---|---|
//! | `AnyInput` | anything that can happen to a node, without types |
//! | `Cause` | the same with types. Most causes are a `Stimulus`, such as a crash or the end of a disk write |
//! | `Input` | a stimulus that is passed to the state machine: a message, a timer, a request, or news of a session |
//! | `Event` | the input in a *script*, with which `tribunal replay` repeats a counterexample on real processes |
//!
//! A *session* is an ordered connection between two nodes, like TCP. A *choice* is a
//! nondeterministic decision in a handler. The node pauses there, and the next input says which
//! case it takes.
//!
//! A response names only the id of its request, so the id must tell what it answers:
//!
//! | request | id |
//! |---|---|
//! | a client's | the index of its operation × `ATTEMPTS_MAX` + the attempt |
//! | an operator's, such as one for a compaction | `ADMIN_IDS` + its index in `administration` |
//! | a repeated one | `LARGE_IDS` + its number × `ATTEMPTS_MAX` |

use std::fmt::Debug;
use std::sync::Arc;

use tribunal_machine::fingerprint::{answer_to, hash_of, message_to};
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::sorted::Set;
use tribunal_machine::{Clock, Input, Machine, NodeId, RequestId};

use super::TypedSystem;
use super::stepper::TypedStepper;
use crate::checking::handlers::run_watched;
use crate::checking::panics::{catch_panic, try_format};
use crate::definition::system::{ModelSystem, Synchrony};
use crate::erased::dyn_system::{
    AnyAdminOp, AnyClientOp, AnyInput, AnyOutput, DynFormatter, DynHandler, DynStepper, NodeRef,
    RawReaction, TimerChange,
};
use crate::erased::opaque::AnyValue;
use crate::reductions::HeldMessages;
use crate::results::nondeterminism;
use crate::results::script::{Event, Transition};
use crate::state::cluster::{AnyCluster, Cluster};
use crate::state::labels::{AnyAnswer, AnyEnvelope, AnyNode, TimerName};
use crate::state::network::Envelope;
use crate::state::node::{Cause, Departure, Host, Node, NodeEffects, Reaction, Stimulus};
use crate::steps::model::Settings;
use crate::steps::react::ATTEMPTS_MAX;

/// The first request id of an operator. Clients' ids are lower.
const ADMIN_IDS: u64 = 1 << 32;

/// The offset for the ids of *repeated* requests. A simulation sends these as further load after
/// its faults, outside the clients' history. A real server gives its requests such large ids too,
/// so they expose a state machine that truncates an id or calculates with it. All other ids are
/// small, because counterexamples show them.
const LARGE_IDS: u64 = 1 << 62;

impl<S: ModelSystem> DynHandler for TypedSystem<S> {
    /// Returns the fixed list of operations that the clients perform.
    fn plan(&self) -> Vec<AnyClientOp> {
        let mut clients = Set::default();
        let plan = self.plan.iter().map(|planned| AnyClientOp {
            client: planned.client,
            is_first_of_client: clients.insert(planned.client),
            read: planned.read,
            follows: planned.follows,
            may_retry: self.system.may_retry(&planned.operation),
            may_renew: self.system.may_renew(&planned.operation),
        });
        plan.collect()
    }

    /// Returns the requests that an operator may send.
    fn administration(&self) -> Vec<AnyAdminOp> {
        let requests = self.administration.iter().map(|it| AnyAdminOp {
            limit: it.limit,
            about: it.about.clone(),
        });
        requests.collect()
    }

    fn synchrony(&self) -> Option<Synchrony> {
        self.system.synchrony()
    }

    fn is_symmetric(&self) -> bool {
        self.system.is_symmetric()
    }

    fn judges_without_names(&self) -> bool {
        self.system.judges_without_names()
    }

    fn configs(&self) -> String {
        format!("{:?}", self.configs)
    }

    fn clock_at_start(&self, id: NodeId) -> Clock {
        self.clocks_at_start[usize::from(id.0) - 1]
    }

    fn start(&self, id: NodeId, settings: &Settings) -> RawReaction {
        let clock = self.system.clock_at_start(id);
        let describe = || format!("{id} has not returned from its first start");
        let mut effects = self.no_effects();
        let start = || Node::start_in_place(clock, self.host_for_start(id, settings), &mut effects);
        // `run_watched` lets another thread report a handler that does not return, by `describe`.
        let node = run_watched((S::NAME, self.bug), &describe, start);
        self.erase_reaction(id, None, node, effects)
    }

    fn react(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> RawReaction {
        let (id, erased) = at;
        let before = erased.typed::<S::Machine>();
        let (mut node, mut effects) = (before.clone(), self.no_effects());
        let reacting = (id, &mut node, Some(before.machine()));
        self.react_in_place(reacting, input, settings, &mut effects);
        self.erase_reaction(id, Some(before), node, effects)
    }

    /// Sorts the messages that wait in the node for a disk write.
    fn arrange_held(&self, node: &AnyNode, form: HeldMessages) -> AnyNode {
        let mut node = node.typed::<S::Machine>().clone();
        node.arrange_held(form);
        AnyNode::of(&self.system, node)
    }

    fn stepper(self: Arc<Self>) -> Box<dyn DynStepper> {
        Box::new(TypedStepper::new(self))
    }

    /// Returns the beginning of a script: each node starts, and learns that its sessions are up.
    fn starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Transition> {
        let ids = (1..=self.configs.len() as u8).map(NodeId);
        let mut transitions = Vec::new();
        for id in ids.clone() {
            let host = self.host_for_start(id, settings);
            let mut reaction = Node::start(self.system.clock_at_start(id), host);
            transitions.push(to_transition(id, Event::Start, &reaction));
            for peer in ids.clone().filter(|peer| has_sessions && *peer != id) {
                // A node that waits for a choice takes no other input.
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

    /// Returns one step of a script: the input, and the hashes that the real process must have
    /// afterwards.
    fn transition(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> Transition {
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

    fn folder_guard(&self, id: NodeId) -> FolderGuard {
        S::Machine::folder_guard(self.config(id))
    }

    /// Returns whether the node is still repairing a damaged disk.
    fn repairs(&self, id: NodeId, node: &AnyNode) -> bool {
        let machine: &S::Machine = node.typed().machine();
        machine.repairs(self.config(id))
    }

    fn leads(&self, id: NodeId, node: &AnyNode) -> bool {
        let machine: &S::Machine = node.typed().machine();
        self.system.leads(id, machine)
    }

    /// Returns whether the state machine is known to do nothing when a disk write completes.
    fn ignores_persists(&self, (id, node): NodeRef<'_>) -> bool {
        let describe = || format!("{id} has not returned from handling the end of a disk write");
        let ask = || self.system.ignores_persists(id, node.typed().machine());
        catch_panic(|| run_watched((S::NAME, self.bug), &describe, ask)).unwrap_or(false)
    }

    /// Returns whether the system declares that the message can never affect its receiver again.
    fn is_dead(&self, envelope: &AnyEnvelope, node: &AnyNode) -> bool {
        let message = &envelope.typed::<S::Machine>().message;
        let node = node.typed::<S::Machine>();
        self.system
            .is_dead_at(message, node.machine(), node.durable())
    }

    fn is_due(&self, state: &AnyCluster, node: NodeId, name: TimerName) -> bool {
        let timers = state.node(node).typed::<S::Machine>().timers();
        let timer = timers.iter().find(|timer| TimerName::of(*timer) == name);
        timer.is_some_and(|timer| self.system.is_due(Cluster::from_ref(state), node, *timer))
    }
}

impl<S: ModelSystem> TypedSystem<S> {
    /// Returns the node's configuration, and the rules for when its disk writes complete.
    fn host(&self, id: NodeId, settings: &Settings) -> Host<'_, S::Machine> {
        Host {
            config: self.config(id),
            granularity: settings.granularity,
            reductions: settings.reductions,
        }
    }

    /// Returns the host for a start from a disk that no earlier state has shown: a new disk, or a
    /// damaged one.
    ///
    /// The reduction `at_once` completes a write in the step that requests it. A crash before the
    /// write completes is then never tried. Usually that loses nothing, because a crash in the
    /// state before the step finds the same disk. But no earlier state has this disk. So the
    /// reduction applies only if the system promises that it hides nothing
    /// (`VOUCHES_FOR_REDUCTIONS`).
    fn host_for_start(&self, id: NodeId, settings: &Settings) -> Host<'_, S::Machine> {
        let mut host = self.host(id, settings);
        host.reductions.at_once &= S::VOUCHES_FOR_REDUCTIONS;
        host
    }

    /// Returns `host_for_start` if the input may be part of such a start, and `host` otherwise.
    fn host_for(
        &self,
        id: NodeId,
        input: AnyInput<'_>,
        settings: &Settings,
    ) -> Host<'_, S::Machine> {
        match input {
            // A start also includes the news of the node's first sessions, and any choice that it
            // makes while it starts. An input does not show whether it belongs to a start, so all
            // inputs of these two kinds are treated as if they did.
            AnyInput::Damage(_)
            | AnyInput::LoseFolder
            | AnyInput::Link(..)
            | AnyInput::Choose(_) => self.host_for_start(id, settings),
            _ => self.host(id, settings),
        }
    }

    /// Returns empty lists for the effects of a step. If the system has *rules*, which are
    /// properties of a single step, `changes` will collect the state machine before and after each
    /// call.
    pub(super) fn no_effects(&self) -> NodeEffects<S::Machine> {
        NodeEffects {
            changes: self.system.has_step_rules().then(Vec::new),
            ..NodeEffects::none()
        }
    }

    /// Gives an input to a node and collects the effects.
    ///
    /// Rules and choices need the state machine as it was before the step. A caller that has a copy
    /// anyway passes it as `old_machine`, which saves a clone.
    pub(super) fn react_in_place(
        &self,
        (id, node, old_machine): (NodeId, &mut Node<S::Machine>, Option<&S::Machine>),
        input: AnyInput<'_>,
        settings: &Settings,
        effects: &mut NodeEffects<S::Machine>,
    ) {
        let (cause, host) = (self.cause(node, input), self.host_for(id, input, settings));
        let timer = match cause {
            Cause::Stimulus(Stimulus::Input(Input::Timer(timer))) => Some(timer),
            _ => None,
        };
        let describe = || self.describe_input(id, input, timer.as_ref().map(|it| it as &dyn Debug));

        let system_and_bug = (S::NAME, self.bug);
        run_watched(system_and_bug, &describe, || {
            if !nondeterminism::is_repeat_due() {
                return node.react_in_place(cause, old_machine, host, effects);
            }

            // From time to time, run the reaction twice to detect nondeterminism.
            let before = node.clone();
            node.react_in_place(cause.clone(), old_machine, host, effects);
            let first_result = (&*node, &*effects);
            nondeterminism::repeat_reaction(
                system_and_bug,
                (id, &before),
                &cause,
                host,
                first_result,
            );
        });
    }

    /// Converts a type-erased input to the system's own types.
    fn cause(&self, node: &Node<S::Machine>, input: AnyInput<'_>) -> Cause<S::Machine> {
        let input = match input {
            AnyInput::Choose(case) => return Cause::Choice(case),
            AnyInput::Persist(count) => return Cause::Stimulus(Stimulus::Complete(count.into())),
            AnyInput::Crash(kept) => return Cause::Stimulus(Stimulus::Crash(kept.into())),
            AnyInput::Damage(kept) => return Cause::Stimulus(Stimulus::Damage(kept.into())),
            AnyInput::LoseFolder => return Cause::FolderLoss,
            AnyInput::Tick => return Cause::Stimulus(Stimulus::Tick),
            AnyInput::Message(envelope) => Input::Message {
                from: envelope.from,
                message: envelope.typed::<S::Machine>().message.clone(),
            },
            AnyInput::Expire(position) => {
                let timer = node.timers().get(usize::from(position));
                Input::Timer(*timer.expect("a timer that is set"))
            }
            AnyInput::Link(peer, up) => Input::Link { peer, up },
            AnyInput::Administer(position) => Input::Request {
                id: RequestId(ADMIN_IDS + u64::from(position)),
                request: self.administration[usize::from(position)].request.clone(),
            },
            AnyInput::Request(operation, attempt) => {
                self.request(operation, request_id(operation.into(), attempt))
            }
            AnyInput::Repeat(operation, number) => {
                self.request(operation, LARGE_IDS + request_id(number, 0))
            }
        };
        Cause::Stimulus(Stimulus::Input(input))
    }

    fn request(&self, operation: u8, id: u64) -> Input<S::Machine> {
        let index = usize::from(operation);
        Input::Request {
            id: RequestId(id),
            request: self.system.request(index, &self.plan[index].operation),
        }
    }

    /// Recovers the number that [`request_id`] was given. `None` for the request of an operator.
    fn request_number(&self, from: NodeId, RequestId(id): RequestId) -> Option<usize> {
        let number_of = |id: u64| (id / u64::from(ATTEMPTS_MAX)) as usize;
        if id >= LARGE_IDS {
            return Some(number_of(id - LARGE_IDS));
        }
        if id >= ADMIN_IDS {
            return None;
        }

        // This is the state machine's mistake, so it is reported like one of its own panics.
        assert!(
            number_of(id) < self.plan.len(),
            "{from} answers RequestId({id}), which no request has; keep the id as it came, with all \
             its 64 bits"
        );
        Some(number_of(id))
    }

    /// Describes the node and its input, for the report of a handler that does not return.
    fn describe_input(&self, id: NodeId, input: AnyInput<'_>, timer: Option<&dyn Debug>) -> String {
        let text = try_format(|| match input {
            AnyInput::Message(envelope) => {
                let message = self.describe_message(envelope);
                format!("the message {message} from {}", envelope.from)
            }
            AnyInput::Expire(_) => format!("the timer {:?}", timer.expect("a timer that is set")),
            AnyInput::Request(operation, _) | AnyInput::Repeat(operation, _) => {
                format!(
                    "the request `{}`",
                    self.describe_operation(operation.into())
                )
            }
            AnyInput::Administer(position) => {
                let about = &self.administration[usize::from(position)].about;
                format!("the request `{about}`")
            }
            AnyInput::Link(peer, true) => format!("the start of its session with {peer}"),
            AnyInput::Link(peer, false) => format!("the end of its session with {peer}"),
            AnyInput::Persist(_) => "the end of a disk write".to_owned(),
            AnyInput::Crash(_) | AnyInput::Damage(_) | AnyInput::LoseFolder => {
                "its restart".to_owned()
            }
            AnyInput::Tick => "a tick".to_owned(),
            AnyInput::Choose(_) => "a case of its free choice".to_owned(),
        });
        format!("{id} has not returned from handling {text}")
    }

    /// Erases the types of a node and its effects. `before` is `None` for a start.
    fn erase_reaction(
        &self,
        id: NodeId,
        before: Option<&Node<S::Machine>>,
        node: Node<S::Machine>,
        mut effects: NodeEffects<S::Machine>,
    ) -> RawReaction {
        let has_other_disk = before.is_some_and(|before| before.durable() != node.durable());
        // `passed` has the intermediate states of the disk, if several writes completed.
        let wrote = has_other_disk || !effects.passed.is_empty();
        let (mut outputs, mut timers) = (Vec::new(), Vec::new());
        self.erase_effects(id, node.clock(), &mut effects, (&mut outputs, &mut timers));

        let has_changed = before.is_none_or(|before| *before != node);
        RawReaction {
            node: has_changed.then(|| AnyNode::of(&self.system, node)),
            wrote,
            outputs,
            timers,
        }
    }

    /// Moves the contents of `effects` into the type-erased lists.
    pub(super) fn erase_effects(
        &self,
        id: NodeId,
        clock: Clock,
        effects: &mut NodeEffects<S::Machine>,
        (outputs, timers): (&mut Vec<AnyOutput>, &mut Vec<TimerChange>),
    ) {
        for durable in effects.passed.drain(..) {
            outputs.push(AnyOutput::Durable(AnyValue::new(durable)));
        }
        // `left` has the outputs that have left the node.
        for departure in effects.left.drain(..) {
            outputs.extend(self.erase_output(id, clock, departure));
        }
        // Check the rules on each change of the state machine.
        for (before, after) in effects.changes.iter_mut().flat_map(|all| all.drain(..)) {
            let broken = self
                .system
                .judge_step(id, before.as_ref(), &after)
                .into_iter();
            outputs.extend(broken.map(|violation| AnyOutput::BrokenRule(violation.into())));
        }
        for (timer, span) in effects.timers.drain(..) {
            timers.push((TimerName::of(&timer), span));
        }
    }

    /// Returns `None` for the response to an operator, which nobody checks.
    fn erase_output(
        &self,
        from: NodeId,
        clock: Clock,
        departure: Departure<S::Machine>,
    ) -> Option<AnyOutput> {
        match departure {
            Departure::Send { to, message } => {
                // This is the state machine's mistake, so it is reported like one of its own
                // panics.
                let size = self.configs.len();
                assert!(
                    (1..=size).contains(&usize::from(to.0)),
                    "{from} sends a message to {to}, but the last node of this cluster is n{size}"
                );

                // Only a system that assumes a bound on delays needs the time of sending. Otherwise
                // it would only multiply the states.
                let sent = self.system.synchrony().map_or(Clock(0), |_| clock);
                let envelope = Envelope::<S::Machine> {
                    from,
                    to,
                    message,
                    sent,
                };
                Some(AnyOutput::Send(AnyEnvelope::of(envelope).into()))
            }
            Departure::Answer { id, outcome } => {
                let operation = self.request_number(from, id)?;
                Some(AnyOutput::Answer(AnyAnswer::of::<S>(operation, outcome)))
            }
        }
    }
}

/// Returns the id of a client's request. `number` is the index of its operation, or the number of a
/// repeated request. Each attempt gets an id of its own, from which `request_number` recovers
/// `number`.
fn request_id(number: u32, attempt: u8) -> u64 {
    u64::from(number) * u64::from(ATTEMPTS_MAX) + u64::from(attempt)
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
            Input::Persisted(count) => Event::Persist(*count),
        },
    }
}
