//! The reactions of a system's nodes.

use tribunal_machine::fingerprint::{answer_to, hash_of, message_to};
use tribunal_machine::{Clock, Input, Machine, NodeId, RequestId};

use super::TypedSystem;
use crate::checking::panics::catch_panic;
use crate::definition::system::{ModelSystem, Synchrony};
use crate::erased::dyn_system::{
    AnyAdminOp, AnyClientOp, AnyInput, AnyOutput, DynHandler, NodeRef, RawReaction,
};
use crate::erased::opaque::AnyValue;
use crate::results::nondeterminism;
use crate::results::script::{Event, Transition};
use crate::state::cluster::{AnyCluster, Cluster};
use crate::state::labels::{AnyAnswer, AnyEnvelope, AnyNode, TimerName};
use crate::state::network::Envelope;
use crate::state::node::{Departure, Host, Node, Reaction, Stimulus};
use crate::steps::model::Settings;
use crate::steps::react::ATTEMPTS_MAX;

/// The first request id of an operator. Those of clients are lower.
const ADMIN_IDS: u64 = 1 << 32;

impl<S: ModelSystem> DynHandler for TypedSystem<S> {
    fn plan(&self) -> Vec<AnyClientOp> {
        let plan = self.plan.iter().map(|planned| AnyClientOp {
            client: planned.client,
            read: planned.read,
            follows: planned.follows,
            may_retry: self.system.may_retry(&planned.operation),
            may_renew: self.system.may_renew(&planned.operation),
        });
        plan.collect()
    }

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

    fn configs(&self) -> String {
        format!("{:?}", self.configs)
    }

    fn clock_at_start(&self, id: NodeId) -> Clock {
        self.system.clock_at_start(id)
    }

    fn start(&self, id: NodeId, settings: &Settings) -> RawReaction {
        let clock = self.system.clock_at_start(id);
        self.erase_reaction(id, None, Node::start(clock, self.host(id, settings)))
    }

    fn react(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> RawReaction {
        let (id, node) = (at.0, at.1.typed());
        let stimulus = self.stimulus(node, input);
        let host = self.host(id, settings);
        let reaction = node.react(&stimulus, host);
        nondeterminism::check_reaction(S::NAME, (id, node), &stimulus, host, &reaction);
        self.erase_reaction(id, Some(node), reaction)
    }

    fn starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Transition> {
        let ids = (1..=self.configs.len() as u8).map(NodeId);
        let mut turns = Vec::new();
        for id in ids.clone() {
            let host = self.host(id, settings);
            let mut reaction = Node::start(self.system.clock_at_start(id), host);
            turns.push(to_transition(id, Event::Start, &reaction));
            for peer in ids.clone().filter(|peer| has_sessions && *peer != id) {
                let up = Stimulus::Input(Input::Link { peer, up: true });
                reaction = reaction.node.react(&up, host);
                turns.push(to_transition(id, to_event(&up, id), &reaction));
            }
        }
        turns
    }

    fn transition(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> Transition {
        let (id, node) = (at.0, at.1.typed());
        let stimulus = self.stimulus(node, input);
        let event = to_event(&stimulus, id);
        match catch_panic(|| node.react(&stimulus, self.host(id, settings))) {
            Ok(reaction) => to_transition(id, event, &reaction),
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

    fn repairs(&self, id: NodeId, node: &AnyNode) -> bool {
        let machine: &S::Machine = node.typed().machine();
        machine.repairs(self.config(id))
    }

    fn leads(&self, id: NodeId, node: &AnyNode) -> bool {
        let machine: &S::Machine = node.typed().machine();
        machine.view(self.config(id)).leads
    }

    fn is_dead(&self, envelope: &AnyEnvelope, node: &AnyNode) -> bool {
        let envelope = envelope.typed::<S::Machine>();
        let durable = node.typed::<S::Machine>().durable();
        self.system.is_dead(&envelope.message, durable)
    }

    fn is_due(&self, state: &AnyCluster, node: NodeId, name: TimerName) -> bool {
        let timers = state.node(node).typed::<S::Machine>().timers();
        let timer = timers.iter().find(|timer| TimerName::of(*timer) == name);
        timer.is_some_and(|timer| self.system.is_due(Cluster::from_ref(state), node, *timer))
    }
}

impl<S: ModelSystem> TypedSystem<S> {
    fn host(&self, id: NodeId, settings: &Settings) -> Host<'_, S::Machine> {
        Host {
            config: self.config(id),
            granularity: settings.granularity,
            reductions: settings.reductions,
        }
    }

    fn stimulus(&self, node: &Node<S::Machine>, input: AnyInput<'_>) -> Stimulus<S::Machine> {
        let input = match input {
            AnyInput::Persist(count) => return Stimulus::Complete(usize::from(count)),
            AnyInput::Crash(kept) => return Stimulus::Crash(usize::from(kept)),
            AnyInput::Damage(kept) => return Stimulus::Damage(usize::from(kept)),
            AnyInput::Tick => return Stimulus::Tick,
            AnyInput::Message(envelope) => Input::Message {
                from: envelope.from,
                message: envelope.typed::<S::Machine>().message.clone(),
            },
            AnyInput::Expire(place) => {
                let timer = node.timers().get(usize::from(place));
                Input::Timer(*timer.expect("a timer that is set"))
            }
            AnyInput::Link(peer, up) => Input::Link { peer, up },
            AnyInput::Administer(place) => Input::Request {
                id: RequestId(ADMIN_IDS + u64::from(place)),
                request: self.administration[usize::from(place)].request.clone(),
            },
            AnyInput::Request(operation, attempt) => {
                let index = usize::from(operation);
                let name = u64::from(operation) * u64::from(ATTEMPTS_MAX) + u64::from(attempt);
                Input::Request {
                    id: RequestId(name),
                    request: self.system.request(index, &self.plan[index].operation),
                }
            }
        };
        Stimulus::Input(input)
    }

    fn erase_reaction(
        &self,
        id: NodeId,
        before: Option<&Node<S::Machine>>,
        reaction: Reaction<S::Machine>,
    ) -> RawReaction {
        let (node, passed, timers) = (reaction.node, reaction.passed, reaction.timers);
        let clock = node.clock();
        let wrote = before.is_some_and(|before| before.durable() != node.durable());
        let is_other = before.is_none_or(|before| *before != node);
        let states = passed.iter().map(|it| AnyValue::new((**it).clone()));
        let left = reaction.left.into_iter();
        let left = left.filter_map(|departure| self.erase_output(id, clock, departure));
        let timers = timers.iter().map(|(it, span)| (TimerName::of(it), *span));
        RawReaction {
            outputs: states.map(AnyOutput::Durable).chain(left).collect(),
            wrote: wrote || !passed.is_empty(),
            timers: timers.collect(),
            node: is_other.then(|| AnyNode::of(&self.system, node)),
        }
    }

    fn erase_output(
        &self,
        from: NodeId,
        clock: Clock,
        departure: Departure<S::Machine>,
    ) -> Option<AnyOutput> {
        match departure {
            Departure::Send { to, message } => {
                let sent = self.system.synchrony().map_or(Clock(0), |_| clock);
                let envelope = Envelope::<S::Machine> {
                    from,
                    to,
                    message,
                    sent,
                };
                Some(AnyOutput::Send(AnyEnvelope::of(envelope).into()))
            }
            Departure::Answer { id, .. } if id.0 >= ADMIN_IDS => None,
            Departure::Answer { id, outcome } => {
                let operation = (id.0 / u64::from(ATTEMPTS_MAX)) as usize;
                Some(AnyOutput::Answer(AnyAnswer::of::<S>(operation, outcome)))
            }
        }
    }
}

fn to_transition<M: Machine>(id: NodeId, event: Event, reaction: &Reaction<M>) -> Transition {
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
