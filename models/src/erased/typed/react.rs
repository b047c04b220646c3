//! Lets a node react to an input, for searches and simulations.
//!
//! These are compiled only once, to keep builds short, so they know nodes and messages only as
//! opaque values. A reaction thus takes three steps:
//!
//! 1. `cause` gives the input its types back, which turns an `AnyInput` into a `Cause`.
//! 2. `react_in_place` passes that cause to the node.
//! 3. `erase_effects` erases the types of the node's outputs.
//!
//! A handler may reach a nondeterministic *choice*, such as how to vote. The node then undoes the
//! call and waits. Its next input says which case to take, and the handler runs again.

mod request_ids;

use std::fmt::Debug;

use tribunal_machine::{Clock, Input, NodeId, RequestId};

use super::TypedSystem;
use crate::checking::handlers::run_watched;
use crate::checking::panics::try_format;
use crate::definition::system::ModelSystem;
use crate::erased::dyn_system::{
    AnyInput, AnyOutput, DynFormatter, NodeRef, RawReaction, TimerChange,
};
use crate::erased::opaque::AnyValue;
use crate::results::nondeterminism;
use crate::state::labels::{AnyAnswer, AnyEnvelope, AnyNode, TimerName};
use crate::state::network::Envelope;
use crate::state::node::{Cause, Departure, Host, Node, NodeEffects, Stimulus};
use crate::steps::model::Settings;

impl<S: ModelSystem> TypedSystem<S> {
    /// Starts a node with an empty disk.
    pub(super) fn first_start(&self, id: NodeId, settings: &Settings) -> RawReaction {
        let clock = self.system.clock_at_start(id);
        let describe = || format!("{id} has not returned from its first start");
        let mut effects = self.no_effects();
        let start = || Node::start_in_place(clock, self.host_for_start(id, settings), &mut effects);
        // `run_watched` lets another thread report a handler that does not return, by `describe`.
        let node = run_watched((S::NAME, self.bug), &describe, start);
        self.erase_reaction(id, None, node, effects)
    }

    /// Gives an input to a copy of the node. A search needs the original for its other steps.
    pub(super) fn react_on_copy(
        &self,
        at: NodeRef<'_>,
        input: AnyInput<'_>,
        settings: &Settings,
    ) -> RawReaction {
        let (id, erased) = at;
        let before = erased.typed::<S::Machine>();
        let (mut node, mut effects) = (before.clone(), self.no_effects());
        let old_machine = Some(before.machine());
        self.react_in_place((id, &mut node), old_machine, input, settings, &mut effects);
        self.erase_reaction(id, Some(before), node, effects)
    }

    /// Gives an input to a node and collects the effects.
    ///
    /// The node needs its old state machine to undo a call at a choice, and for the properties of
    /// single steps. A caller that has a copy anyway passes it as `old_machine`, which saves a
    /// clone.
    pub(super) fn react_in_place(
        &self,
        (id, node): (NodeId, &mut Node<S::Machine>),
        old_machine: Option<&S::Machine>,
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
    /// The reduction `at_once` completes a write in the step that requests it, so a search never
    /// tries a crash before that write. Usually a crash in the previous state finds the same disk.
    /// But if a node writes during its first start, no state has the empty disk, and the search
    /// would miss any bug that needs a restart from it. So the reduction is off for such a start,
    /// unless the system promises that reductions change none of its verdicts.
    pub(super) fn host_for_start(&self, id: NodeId, settings: &Settings) -> Host<'_, S::Machine> {
        let mut host = self.host(id, settings);
        host.reductions.at_once &= S::VOUCHES_FOR_REDUCTIONS;
        host
    }

    /// Returns `host_for_start` if the input may be part of such a start, and `host` otherwise.
    pub(super) fn host_for(
        &self,
        id: NodeId,
        input: AnyInput<'_>,
        settings: &Settings,
    ) -> Host<'_, S::Machine> {
        match input {
            // A start also includes the news of the node's first connections (`Link`), and any
            // choice that it makes while it starts. An input does not show whether it belongs to a
            // start, so all inputs of these two kinds are treated as if they did.
            AnyInput::Damage(_)
            | AnyInput::LoseFolder
            | AnyInput::Link(..)
            | AnyInput::Choose(_) => self.host_for_start(id, settings),
            _ => self.host(id, settings),
        }
    }

    /// Returns empty lists for the effects of a step. The changes of the state machine are
    /// collected only if the system has *rules*, which are properties of a single step.
    pub(super) fn no_effects(&self) -> NodeEffects<S::Machine> {
        NodeEffects {
            machine_changes: self.system.has_step_rules().then(Vec::new),
            ..NodeEffects::none()
        }
    }

    /// Converts a type-erased input to the system's own types. A `Stimulus` is any cause that the
    /// public `Node::react` takes, and an `Input` is a stimulus that goes straight to the state
    /// machine.
    pub(super) fn cause(&self, node: &Node<S::Machine>, input: AnyInput<'_>) -> Cause<S::Machine> {
        let input = match input {
            AnyInput::Choose(case) => return Cause::Choice(case),
            AnyInput::Persist(count) => return Cause::Stimulus(Stimulus::Complete(count.into())),
            AnyInput::Crash(writes_kept) => {
                return Cause::Stimulus(Stimulus::Crash(writes_kept.into()));
            }
            AnyInput::Damage(writes_kept) => {
                return Cause::Stimulus(Stimulus::Damage(writes_kept.into()));
            }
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
                id: request_ids::of_operator(position),
                request: self.administration[usize::from(position)].request.clone(),
            },
            AnyInput::Request(operation, attempt) => {
                self.request(operation, request_ids::of_client(operation, attempt))
            }
            AnyInput::Repeat { operation, number } => {
                self.request(operation, request_ids::of_repeat(number))
            }
        };
        Cause::Stimulus(Stimulus::Input(input))
    }

    fn request(&self, operation: u8, id: RequestId) -> Input<S::Machine> {
        let index = usize::from(operation);
        Input::Request {
            id,
            request: self.system.request(index, &self.plan[index].operation),
        }
    }

    /// Describes the node and its input, for the report of a handler that does not return.
    fn describe_input(&self, id: NodeId, input: AnyInput<'_>, timer: Option<&dyn Debug>) -> String {
        let text = try_format(|| match input {
            AnyInput::Message(envelope) => {
                let message = self.describe_message(envelope);
                format!("the message {message} from {}", envelope.from)
            }
            AnyInput::Expire(_) => format!("the timer {:?}", timer.expect("a timer that is set")),
            AnyInput::Request(operation, _) | AnyInput::Repeat { operation, .. } => {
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
        let wrote = has_other_disk || !effects.intermediate_disks.is_empty();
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
        // If several writes completed in one step, `ModelSystem::observe` must see the disk after
        // each. It gets only the new node and the outputs, so these disks travel as outputs.
        for durable in effects.intermediate_disks.drain(..) {
            outputs.push(AnyOutput::Durable(AnyValue::new(durable)));
        }
        for departure in effects.departures.drain(..) {
            outputs.extend(self.erase_output(id, clock, departure));
        }
        // Check the rules on each change of the state machine.
        for (before, after) in effects
            .machine_changes
            .iter_mut()
            .flat_map(|all| all.drain(..))
        {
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
                let operation = request_ids::number_in(id, from, self.plan.len())?;
                Some(AnyOutput::Answer(AnyAnswer::of::<S>(operation, outcome)))
            }
        }
    }
}
