//! The reactions of a system's nodes.

use tribunal_machine::fingerprint::{answer_to, hash_of, message_to};
use tribunal_machine::machine::{Clock, Input, Machine, NodeId, RequestId};

use super::Typed;
use crate::cluster::{AnyCluster, Cluster};
use crate::flaws;
use crate::labels::{AnyAnswer, AnyEnvelope, AnyNode, TimerName};
use crate::model::Settings;
use crate::network::Envelope;
use crate::node::{Departure, Host, Node, Reaction, Stimulus};
use crate::opaque::Opaque;
use crate::panics::caught;
use crate::react::ATTEMPTS_MAX;
use crate::script::{Event, Turn};
use crate::subject::{AnyPlanned, Cause, Duty, Left, Made, Reacts};
use crate::system::{ModelSystem, Synchrony};

/// The first request id of an operator. Those of clients are lower.
const OPERATORS: u64 = 1 << 32;

impl<S: ModelSystem> Reacts for Typed<S> {
    fn plan(&self) -> Vec<AnyPlanned> {
        let plan = self.plan.iter().map(|planned| AnyPlanned {
            client: planned.client,
            read: planned.read,
            follows: planned.follows,
            may_retry: self.system.may_retry(&planned.operation),
            may_renew: self.system.may_renew(&planned.operation),
        });
        plan.collect()
    }

    fn administration(&self) -> Vec<Duty> {
        let duties = self.administration.iter().map(|asked| Duty {
            limit: asked.limit,
            about: asked.about.clone(),
        });
        duties.collect()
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

    fn start(&self, id: NodeId, settings: &Settings) -> Made {
        let clock = self.system.clock_at_start(id);
        self.made(id, None, Node::start(clock, self.host(id, settings)))
    }

    fn react(&self, id: NodeId, node: &AnyNode, cause: Cause<'_>, settings: &Settings) -> Made {
        let node = node.typed();
        let stimulus = self.stimulus(node, cause);
        let host = self.host(id, settings);
        let reaction = node.react(&stimulus, host);
        flaws::repeat(S::NAME, (id, node), &stimulus, host, &reaction);
        self.made(id, Some(node), reaction)
    }

    fn starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Turn> {
        let ids = (1..=self.configs.len() as u8).map(NodeId);
        let mut turns = Vec::new();
        for id in ids.clone() {
            let host = self.host(id, settings);
            let mut reaction = Node::start(self.system.clock_at_start(id), host);
            turns.push(turn(id, Event::Start, &reaction));
            for peer in ids.clone().filter(|peer| has_sessions && *peer != id) {
                let up = Stimulus::Input(Input::Link { peer, up: true });
                reaction = reaction.node.react(&up, host);
                turns.push(turn(id, event(&up, id), &reaction));
            }
        }
        turns
    }

    fn turn(&self, id: NodeId, node: &AnyNode, cause: Cause<'_>, settings: &Settings) -> Turn {
        let node = node.typed();
        let stimulus = self.stimulus(node, cause);
        let event = event(&stimulus, id);
        match caught(|| node.react(&stimulus, self.host(id, settings))) {
            Ok(reaction) => turn(id, event, &reaction),
            Err(_) => Turn {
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
        timer.is_some_and(|timer| self.system.is_due(Cluster::of(state), node, *timer))
    }
}

impl<S: ModelSystem> Typed<S> {
    fn host(&self, id: NodeId, settings: &Settings) -> Host<'_, S::Machine> {
        Host {
            config: self.config(id),
            granularity: settings.granularity,
            reductions: settings.reductions,
        }
    }

    fn stimulus(&self, node: &Node<S::Machine>, cause: Cause<'_>) -> Stimulus<S::Machine> {
        let input = match cause {
            Cause::Persist(count) => return Stimulus::Complete(usize::from(count)),
            Cause::Crash(kept) => return Stimulus::Crash(usize::from(kept)),
            Cause::Damage(kept) => return Stimulus::Damage(usize::from(kept)),
            Cause::Tick => return Stimulus::Tick,
            Cause::Message(envelope) => Input::Message {
                from: envelope.from,
                message: envelope.typed::<S::Machine>().message.clone(),
            },
            Cause::Expire(place) => {
                let timer = node.timers().get(usize::from(place));
                Input::Timer(*timer.expect("a timer that is set"))
            }
            Cause::Tell(peer, up) => Input::Link { peer, up },
            Cause::Administer(place) => Input::Request {
                id: RequestId(OPERATORS + u64::from(place)),
                request: self.administration[usize::from(place)].request.clone(),
            },
            Cause::Request(operation, attempt) => {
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

    fn made(
        &self,
        id: NodeId,
        before: Option<&Node<S::Machine>>,
        reaction: Reaction<S::Machine>,
    ) -> Made {
        let Reaction {
            node,
            passed,
            left,
            timers,
        } = reaction;
        let clock = node.clock();
        let wrote = before.is_some_and(|before| before.durable() != node.durable());
        let is_other = before.is_none_or(|before| *before != node);
        let states = passed
            .iter()
            .map(|it| Left::Passed(Opaque::new((**it).clone())));
        let left = left.into_iter();
        let left = left.filter_map(|departure| self.leaving(id, clock, departure));
        let timers = timers.into_iter();
        Made {
            left: states.chain(left).collect(),
            wrote: wrote || !passed.is_empty(),
            timers: timers
                .map(|(timer, span)| (TimerName::of(&timer), span))
                .collect(),
            node: is_other.then(|| AnyNode::of(&self.system, node)),
        }
    }

    fn leaving(
        &self,
        from: NodeId,
        clock: Clock,
        departure: Departure<S::Machine>,
    ) -> Option<Left> {
        match departure {
            Departure::Send { to, message } => {
                let sent = self.system.synchrony().map_or(Clock(0), |_| clock);
                let envelope = Envelope::<S::Machine> {
                    from,
                    to,
                    message,
                    sent,
                };
                Some(Left::Send(AnyEnvelope::of(envelope).into()))
            }
            Departure::Answer { id, .. } if id.0 >= OPERATORS => None,
            Departure::Answer { id, outcome } => {
                let operation = (id.0 / u64::from(ATTEMPTS_MAX)) as usize;
                Some(Left::Answer(AnyAnswer::of::<S>(operation, outcome)))
            }
        }
    }
}

fn turn<M: Machine>(id: NodeId, event: Event, reaction: &Reaction<M>) -> Turn {
    let left = reaction.left.iter().map(|departure| match departure {
        Departure::Send { to, message } => message_to(*to, message),
        Departure::Answer { id, outcome } => answer_to(id.0, outcome),
    });
    let node = &reaction.node;
    Turn {
        node: id,
        event,
        clock: node.clock().0,
        state: Some(hash_of(node.machine())),
        disk: hash_of(node.durable()),
        pending: node.outstanding(),
        left: left.collect(),
    }
}

fn event<M: Machine>(stimulus: &Stimulus<M>, to: NodeId) -> Event {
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
