//! Runs one fresh instance of a protocol after another, in the same processes.
//!
//! An election ends after a moment, and a consensus after its first decision. A run would then test
//! nothing for the rest of its time. So the key of a request names an *instance*: a cluster of its
//! own, with its own nodes, messages, timers and disks. The first request for a key starts its
//! instance, and the nodes tell each other the highest instance. Only the latest [`LIVE_INSTANCES`]
//! instances run.
//!
//! The protocol cannot tell an instance from a whole cluster. Nodes start and end an instance at
//! different times. But to its peers, a node that has not started it yet, or has already ended it,
//! merely seems slow.
//!
//! `Instances` is the state machine that a process runs. It passes each input to the node of the
//! right instance (`step_node`), and tags that node's outputs with the instance (`forward`). Its
//! own messages and answers have `Gate::Now`: they do not wait for the disk.

mod server;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use tribunal_machine::assumptions::{Assumption, Assumptions, Links};
use tribunal_machine::machine::{
    Channel, ClockUse, Context, Gate, Input, Machine, NodeId, Outcome, Output, Outputs, RequestId,
    Span, View,
};

pub(crate) use self::server::start_call;
use crate::machine::Node;
use crate::protocol::{CallOf, Disk, Protocol, ReturnOf, Setup};

/// The number of instances that run. At the usual pace, each lives for about five seconds.
pub const LIVE_INSTANCES: u64 = 24;

/// The number of an instance, from 1.
pub(crate) type Instance = u64;

/// The state machine of one process: it wraps a node of each live instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Instances<P> {
    highest: Instance,
    live: BTreeMap<Instance, Node<P>>,
    /// The instance of each *persist* (write to disk) that is not durable yet, oldest first; `None`
    /// for a persist of this wrapper.
    saving: VecDeque<Option<Instance>>,
    /// The instance of each request without an answer.
    waiting: BTreeMap<RequestId, Instance>,
    /// The peers with which a *session* is up. That is an ordered connection, which only protocols
    /// with `Channel::Fifo` have.
    sessions: BTreeSet<NodeId>,
}

/// A message or a record, tagged with its instance.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum Tagged<T> {
    Of(Instance, T),
    /// All instances up to this one have begun.
    Highest(Instance),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum InstanceTimer<T> {
    Of(Instance, T),
    /// Repeats the highest instance for peers that have missed it.
    Announce,
}

/// A request to an instance. Without a call, it only starts the instance. Instances count from 1,
/// so a request for 0 starts none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct InstanceRequest<C> {
    instance: Instance,
    call: Option<C>,
}

/// The durable data: the highest instance, and the disk of each live instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct InstanceDisks<D> {
    highest: Instance,
    disks: BTreeMap<Instance, D>,
}

/// Observes the calls of the protocol's handlers, for the check of its properties on a run.
pub(crate) trait InstanceWatcher<P: Protocol> {
    /// Called when the node is about to start from this disk.
    fn before_start(&mut self, instance: Instance, disk: &P::Disk);

    fn before_step(&mut self, instance: Instance, node: &Node<P>, input: &Input<Node<P>>);

    /// Called with the outputs of a start or a step.
    fn after_call(&mut self, instance: Instance, node: &Node<P>, outputs: &[Output<Node<P>>]);

    /// Called when the instance ends, so that the node takes no further step.
    fn on_end(&mut self, instance: Instance, node: &Node<P>);
}

type Watcher<'a, P> = Option<&'a mut dyn InstanceWatcher<P>>;

/// The context, the outputs and the watcher of one step of `Instances`.
struct InstanceHost<'a, 'w, P: Protocol> {
    context: Context<'a, Node<P>>,
    outputs: &'a mut Outputs<Instances<P>>,
    watcher: Watcher<'w, P>,
}

/// Returns the oldest instance that is live while `highest` is the latest.
fn oldest_live(highest: Instance) -> Instance {
    highest.saturating_sub(LIVE_INSTANCES) + 1
}

impl<P: Protocol> Instances<P> {
    pub(crate) fn node(&self, instance: Instance) -> Option<&Node<P>> {
        self.live.get(&instance)
    }

    /// The oldest instance that this node has not ended.
    pub(crate) fn oldest(&self) -> Instance {
        oldest_live(self.highest)
    }

    pub(crate) fn recover_watched(
        Context { config, clock }: Context<'_, Self>,
        durable: &InstanceDisks<P::Disk>,
        outputs: &mut Outputs<Self>,
        watcher: Watcher<'_, P>,
    ) -> Self {
        let mut instances = Instances {
            highest: durable.highest,
            live: BTreeMap::new(),
            saving: VecDeque::new(),
            waiting: BTreeMap::new(),
            sessions: BTreeSet::new(),
        };
        outputs.set_timer(InstanceTimer::Announce, Span::Retry);

        let host = &mut InstanceHost {
            context: Context { config, clock },
            outputs,
            watcher,
        };
        for instance in oldest_live(durable.highest)..=durable.highest {
            let disk = durable.disks.get(&instance).cloned().unwrap_or_default();
            instances.start(instance, &disk, host);
        }
        instances
    }

    pub(crate) fn step_watched(
        &mut self,
        Context { config, clock }: Context<'_, Self>,
        input: Input<Self>,
        outputs: &mut Outputs<Self>,
        watcher: Watcher<'_, P>,
    ) {
        let host = &mut InstanceHost {
            context: Context { config, clock },
            outputs,
            watcher,
        };
        match input {
            Input::Message { from, message } => match message {
                Tagged::Highest(instance) => self.advance_to(instance, host),
                Tagged::Of(instance, message) => {
                    // The message may be this node's first news of the instance.
                    self.advance_to(instance, host);
                    self.step_node(instance, Input::Message { from, message }, host);
                }
            },
            Input::Timer(InstanceTimer::Of(instance, timer)) => {
                self.step_node(instance, Input::Timer(timer), host);
            }
            Input::Timer(InstanceTimer::Announce) => {
                self.announce(host);
                host.outputs.set_timer(InstanceTimer::Announce, Span::Retry);
            }
            Input::Request { id, request } => self.on_request(id, request, host),
            Input::Link { peer, up } => self.on_link(peer, up, host),
            Input::Persisted(count) => self.on_saved(count, host),
        }
    }

    fn on_request(
        &mut self,
        id: RequestId,
        InstanceRequest { instance, call }: InstanceRequest<CallOf<P>>,
        host: &mut InstanceHost<'_, '_, P>,
    ) {
        if instance > self.highest {
            self.advance_to(instance, host);
            self.announce(host);
        }

        match call {
            Some(request) if self.live.contains_key(&instance) => {
                self.waiting.insert(id, instance);
                self.step_node(instance, Input::Request { id, request }, host);
            }
            Some(_) => {
                let never = Outcome::Never("this instance has ended".to_owned());
                host.outputs.answer(id, never, Gate::Now);
            }
            None => host.outputs.answer(id, Outcome::Ok(None), Gate::Now),
        }
    }

    fn on_link(&mut self, peer: NodeId, up: bool, host: &mut InstanceHost<'_, '_, P>) {
        match up {
            true => self.sessions.insert(peer),
            false => self.sessions.remove(&peer),
        };
        for instance in self.oldest()..=self.highest {
            self.step_node(instance, Input::Link { peer, up }, host);
        }
    }

    /// Handles the news that the oldest `count` persists are durable. Tells each instance how many
    /// of them were its own.
    fn on_saved(&mut self, count: usize, host: &mut InstanceHost<'_, '_, P>) {
        let mut counts: BTreeMap<Instance, usize> = BTreeMap::new();
        for instance in self.saving.drain(..count).flatten() {
            *counts.entry(instance).or_default() += 1;
        }
        for (instance, count) in counts {
            self.step_node(instance, Input::Persisted(count), host);
        }
    }

    /// Tells all peers the highest instance.
    fn announce(&self, host: &mut InstanceHost<'_, '_, P>) {
        let setup = host.context.config;
        for peer in setup.nodes.iter().filter(|node| **node != setup.id) {
            (host.outputs).send_gated(*peer, Tagged::Highest(self.highest), Gate::Now);
        }
    }

    /// Starts the instances up to `highest`, and ends those that are then too old.
    fn advance_to(&mut self, highest: Instance, host: &mut InstanceHost<'_, '_, P>) {
        if highest <= self.highest {
            return;
        }
        let first_new = oldest_live(highest).max(self.highest + 1);
        self.highest = highest;
        self.saving.push_back(None);
        host.outputs.persist(vec![Tagged::Highest(highest)]);
        self.end_old_instances(host);

        for instance in first_new..=highest {
            self.start(instance, &P::Disk::default(), host);
            // A new instance has missed the start of the sessions that are up.
            for peer in self.sessions.clone() {
                self.step_node(instance, Input::Link { peer, up: true }, host);
            }
        }
    }

    /// Drops the instances that are too old, and answers their open requests. Their timers are left
    /// to expire.
    fn end_old_instances(&mut self, host: &mut InstanceHost<'_, '_, P>) {
        let oldest = self.oldest();
        for (instance, node) in self.live.extract_if(..oldest, |_, _| true) {
            if let Some(watcher) = &mut host.watcher {
                watcher.on_end(instance, &node);
            }
        }
        for (id, _) in self
            .waiting
            .extract_if(.., |_, instance| *instance < oldest)
        {
            let unknown = Outcome::Unknown("the instance has ended without a response".to_owned());
            host.outputs.answer(id, unknown, Gate::Now);
        }
    }

    /// Starts the node of an instance from this disk.
    fn start(&mut self, instance: Instance, disk: &P::Disk, host: &mut InstanceHost<'_, '_, P>) {
        if let Some(watcher) = &mut host.watcher {
            watcher.before_start(instance, disk);
        }
        let mut outputs = host.outputs.for_inner();
        let node = Node::recover(host.context, disk, &mut outputs);
        self.live.insert(instance, node);

        // With sessions, a message is lost if it is sent before the node has been told that the
        // session is up. The instance knows of no session yet, so drop its first messages. Other
        // links carry messages at any time.
        let has_sessions = Assumptions::of::<Node<P>>().links == Links::Sessions;
        let own = host.context.config.id;
        let mut outputs = outputs.take();
        outputs.retain(|it| !(has_sessions && matches!(it, Output::Send { to, .. } if *to != own)));
        self.forward(instance, outputs, host);
    }

    /// Gives an input to the node of an instance, unless the instance has ended.
    fn step_node(
        &mut self,
        instance: Instance,
        input: Input<Node<P>>,
        host: &mut InstanceHost<'_, '_, P>,
    ) {
        let Some(node) = self.live.get_mut(&instance) else {
            return;
        };
        if let Some(watcher) = &mut host.watcher {
            watcher.before_step(instance, node, &input);
        }
        let mut outputs = host.outputs.for_inner();
        node.step(host.context, input, &mut outputs);
        self.forward(instance, outputs.take(), host);
    }

    /// Tags the outputs of an instance, and passes them to the real host.
    fn forward(
        &mut self,
        instance: Instance,
        outputs: Vec<Output<Node<P>>>,
        host: &mut InstanceHost<'_, '_, P>,
    ) {
        if let Some(watcher) = &mut host.watcher {
            watcher.after_call(instance, &self.live[&instance], &outputs);
        }
        for output in outputs {
            match output {
                Output::Persist(records) => {
                    self.saving.push_back(Some(instance));
                    let tagged = records.into_iter().map(|it| Tagged::Of(instance, it));
                    host.outputs.persist(tagged.collect());
                }
                Output::Send { to, message, gate } => {
                    (host.outputs).send_gated(to, Tagged::Of(instance, message), gate);
                }
                Output::Answer { id, outcome, gate } => {
                    self.waiting.remove(&id);
                    host.outputs.answer(id, wrap_outcome(outcome), gate);
                }
                Output::SetTimer { timer, span } => {
                    (host.outputs).set_timer(InstanceTimer::Of(instance, timer), span);
                }
                Output::CancelTimer(timer) => {
                    host.outputs
                        .cancel_timer(InstanceTimer::Of(instance, timer));
                }
            }
        }
    }
}

fn wrap_outcome<R>(outcome: Outcome<R>) -> Outcome<Option<R>> {
    match outcome {
        Outcome::Ok(returned) => Outcome::Ok(Some(returned)),
        Outcome::Never(why) => Outcome::Never(why),
        Outcome::Unknown(why) => Outcome::Unknown(why),
        Outcome::Redirect(node) => Outcome::Redirect(node),
    }
}

impl<P: Protocol> Machine for Instances<P> {
    const NAME: &'static str = "instances";
    const FORMAT: u32 = P::FORMAT;
    const CHANNEL: Channel = P::CHANNEL;
    const CLOCK: ClockUse = P::CLOCK;
    const HAS_BULK: bool = P::Disk::HAS_BULK;
    /// Any protocol may call `Host::choose`.
    const MAY_CHOOSE: bool = true;
    type Config = Setup;
    type Message = Tagged<P::Message>;
    type Timer = InstanceTimer<P::Timer>;
    type Request = InstanceRequest<CallOf<P>>;
    /// `None` for a request without a call.
    type Response = Option<ReturnOf<P>>;
    type Record = Tagged<<P::Disk as Disk>::Saved>;
    type Durable = InstanceDisks<P::Disk>;

    fn apply(durable: &mut Self::Durable, record: &Self::Record) {
        match record {
            Tagged::Of(instance, saved) => durable.disks.entry(*instance).or_default().save(saved),
            Tagged::Highest(highest) => {
                durable.highest = *highest;
                durable.disks = durable.disks.split_off(&oldest_live(*highest));
            }
        }
    }

    fn recover(
        context: Context<'_, Self>,
        durable: &Self::Durable,
        outputs: &mut Outputs<Self>,
    ) -> Self {
        Self::recover_watched(context, durable, outputs, None)
    }

    fn step(
        &mut self,
        context: Context<'_, Self>,
        input: Input<Self>,
        outputs: &mut Outputs<Self>,
    ) {
        self.step_watched(context, input, outputs, None);
    }

    fn assumptions() -> Vec<Assumption> {
        P::assumptions()
    }

    /// Returns whether any instance is repairing its data, so that further damage could lose some.
    fn repairs(&self, setup: &Setup) -> bool {
        self.live.values().any(|node| node.repairs(setup))
    }

    /// Returns an empty view, because each instance has its own leader and its own position.
    fn view(&self, _: &Setup) -> View {
        View::default()
    }
}
