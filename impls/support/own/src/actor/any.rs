//! Runs any stateright actors as a Tribunal protocol without clients, for the macro `actors!`.
//!
//! The user supplies a function that builds an `ActorModel` for a number of nodes. Each actor
//! becomes a node, `ModelledNode`. The model's network and `max_crashes` become the protocol's
//! assumptions. To check the model's properties, `stateright_state` converts each state of
//! Tribunal's cluster back into an `ActorModelState`.
//!
//! Two differences between the checkers need care:
//!
//! - In stateright, a save is instant. In Tribunal, it completes in a later step, and the node's
//!   later messages wait until then. A state in between has no counterpart in stateright, so the
//!   properties are not evaluated in it.
//! - In stateright, an actor *ignores* a message if it neither changes its state nor emits
//!   anything. An unordered network then keeps the message, and offers it again. Tribunal delivers
//!   a message only once, so where links must lose nothing, the node itself keeps the ignored
//!   messages.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use stateright::Expectation;
use stateright::actor::{
    Actor, ActorModel, ActorModelState, Envelope, Id, LossyNetwork, Network, RandomChoices, Timers,
};
use tribunal_machine::Assumption;
use tribunal_machine::machine::NodeId;
use tribunal_search::check::NODES_MAX;
use tribunal_search::system::{Growth, Judgement, PathFault};
use tribunal_search::{catch_panic, report_flaw};

use super::hosted::{
    ActorDisk, ActorProtocol, HostedActor, Wakening, actor_id, first_word, forward_state_traits,
};
use super::types::{ActorTimer, ByHash};
use crate::host::Host;
use crate::model::{Cluster, ClusterPredicate, Goal, Model, Property, StateCheck};
use crate::protocol::{Protocol, Setup};

/// Actors with a name and their models. The macro `tribunal::actors!` implements this.
pub trait ModelledActors: 'static {
    /// The name on the command line.
    const NAME: &'static str;

    /// The type of all actors.
    type Actor: Actor<
            Msg: Serialize + DeserializeOwned + Send + Sync,
            State: Send + Sync,
            Timer: Send + Sync,
            Random: Send + Sync,
            Storage: Serialize + DeserializeOwned + Send + Sync,
        > + 'static;

    /// The models, which are built once.
    fn models() -> &'static ActorModels<Self::Actor>;
}

/// The `ActorModel` for each cluster size that has one.
pub struct ActorModels<A: Actor> {
    by_size: BTreeMap<u8, Box<dyn DynActorModel<A>>>,
    /// The keys of `by_size`, in the form that `Assumption::Nodes` takes.
    sizes: &'static [u8],
    /// The properties of the models of all sizes, each listed once.
    properties: Vec<(&'static str, Expectation)>,
}

/// An `ActorModel` without the types of its configuration and its history.
trait DynActorModel<A: Actor>: Send + Sync {
    fn actors(&self) -> &[A];

    fn initial_network(&self) -> &Network<A::Msg>;

    fn assumptions(&self) -> Vec<Assumption>;

    fn properties(&self) -> Vec<(&'static str, Expectation)>;

    /// Evaluates a property in `state`. Returns `None` if this size lacks the property, or the
    /// state is beyond the boundary.
    fn holds(&self, property: &(&str, Expectation), state: ActorModelState<A>) -> Option<bool>;

    /// Evaluates the model's `within_boundary`. `state` returns `None` while a save is under way.
    /// Such a state counts as within, so that the search goes on until the save is complete.
    fn is_within_boundary(&self, state: &dyn Fn() -> Option<ActorModelState<A>>) -> bool;

    /// Returns whether the model would add this message to its initial history. That reveals a
    /// model that needs a history, which is not supported.
    fn records(&self, envelope: Envelope<&A::Msg>) -> bool;
}

impl<A: Actor + Send + Sync + 'static> ActorModels<A> {
    /// Builds the models for all cluster sizes. `build` makes the model for a number of nodes.
    pub fn new<C, H>(build: fn(usize) -> ActorModel<A, C, H>) -> Self
    where
        A::Msg: Ord + Send + Sync,
        A::Timer: Ord,
        C: Send + Sync + 'static,
        H: Clone + Debug + Hash + Send + Sync + 'static,
    {
        let mut by_size: BTreeMap<u8, Box<dyn DynActorModel<A>>> = BTreeMap::new();
        for size in 1..=NODES_MAX {
            // Keep only the sizes that work: a model may ignore the number, or panic at one that
            // makes no sense for it.
            let model = catch_panic(|| build(size.into()));
            if let Some(model) = model.ok().filter(|it| it.actors.len() == usize::from(size)) {
                by_size.insert(size, Box::new(model));
            }
        }
        let sizes = Vec::from_iter(by_size.keys().copied()).leak();

        let mut properties = Vec::new();
        for property in by_size.values().flat_map(|model| model.properties()) {
            if !properties.contains(&property) {
                properties.push(property);
            }
        }
        ActorModels {
            by_size,
            sizes,
            properties,
        }
    }
}

impl<A: Actor> ActorModels<A> {
    /// Returns the model for this many nodes. `check`, `simulate` and `run` refuse the sizes that
    /// have none.
    fn of_size(&self, nodes: usize) -> &dyn DynActorModel<A> {
        &*self.by_size[&(nodes as u8)]
    }

    /// Returns the model with the most nodes, whose assumptions are used for all sizes. If
    /// `max_crashes` grows with the size, as for a minority, this model also allows the most
    /// crashes.
    fn largest(&self) -> Option<&dyn DynActorModel<A>> {
        self.by_size.values().next_back().map(Box::as_ref)
    }
}

impl<A, C, H> DynActorModel<A> for ActorModel<A, C, H>
where
    A: Actor + Send + Sync,
    A::Msg: Ord + Send + Sync,
    A::Timer: Ord,
    C: Send + Sync,
    H: Clone + Debug + Hash + Send + Sync,
{
    fn actors(&self) -> &[A] {
        &self.actors
    }

    fn initial_network(&self) -> &Network<A::Msg> {
        &self.init_network
    }

    fn assumptions(&self) -> Vec<Assumption> {
        let links = match self.init_network {
            _ if self.lossy_network == LossyNetwork::Yes => None,
            Network::UnorderedDuplicating(..) => None,
            Network::UnorderedNonDuplicating(_) => Some(Assumption::ReliableLinks),
            Network::Ordered(_) => Some(Assumption::OrderedLinks),
        };
        let crashes = (self.max_crashes == 0).then_some(Assumption::NoCrashes);
        links.into_iter().chain(crashes).collect()
    }

    fn properties(&self) -> Vec<(&'static str, Expectation)> {
        let all = self.properties.iter();
        Vec::from_iter(all.map(|it| (it.name, it.expectation.clone())))
    }

    fn holds(&self, property: &(&str, Expectation), state: ActorModelState<A>) -> Option<bool> {
        let state = with_history(state, &self.init_history);
        if !(self.within_boundary)(&self.cfg, &state) {
            return None;
        }
        let all = self.properties.iter();
        let named = all.filter(|it| it.name == property.0 && it.expectation == property.1);
        // Several properties can have the same name, and all of them must hold.
        named
            .map(|it| (it.condition)(self, &state))
            .reduce(|one, other| one && other)
    }

    fn is_within_boundary(&self, state: &dyn Fn() -> Option<ActorModelState<A>>) -> bool {
        let state = state().map(|state| with_history(state, &self.init_history));
        state.is_none_or(|state| (self.within_boundary)(&self.cfg, &state))
    }

    fn records(&self, envelope: Envelope<&A::Msg>) -> bool {
        let mut recorders = [self.record_msg_in, self.record_msg_out].into_iter();
        recorders.any(|record| record(&self.cfg, &self.init_history, envelope).is_some())
    }
}

/// Gives a state the type that the model's functions take. Tribunal records no stateright history,
/// so callers pass the model's initial one.
fn with_history<A: Actor, H: Clone>(
    state: ActorModelState<A>,
    history: &H,
) -> ActorModelState<A, H> {
    ActorModelState {
        actor_states: state.actor_states,
        network: state.network,
        timers_set: state.timers_set,
        random_choices: state.random_choices,
        crashed: state.crashed,
        history: history.clone(),
        actor_storages: state.actor_storages,
    }
}

/// A node that runs one of the actors.
pub struct ModelledNode<S: ModelledActors>(HostedActor<S::Actor>);

forward_state_traits!(ModelledNode<S: ModelledActors>);

type MessageOf<S> = <<S as ModelledActors>::Actor as Actor>::Msg;

impl<S: ModelledActors> Protocol for ModelledNode<S> {
    const NAME: &'static str = S::NAME;
    const ABOUT: &'static str = "actors that were written for stateright";
    /// A protocol's messages need an order, which an actor's lack. `ByHash` orders them by hash.
    type Message = ByHash<MessageOf<S>>;
    type Timer = ActorTimer;
    type Disk = ActorDisk<S::Actor>;
    type Object = ();

    fn start(disk: &Self::Disk, host: &mut Host<'_, Self>) -> Self {
        // Tribunal's network begins empty, so each node sends its own messages of the model's
        // `init_network`. It does so after a restart too: a node that has saved nothing cannot tell
        // a restart from its first start.
        let own = actor_id(host.id());
        let initial = model_of::<S>(host.setup()).initial_network().iter_all();
        let mut initial = Vec::from_iter(initial.filter(|it| it.src == own));
        if !matches!(
            model_of::<S>(host.setup()).initial_network(),
            Network::Ordered(_)
        ) {
            // stateright keeps unordered messages in a hash table, so sort them to be
            // deterministic.
            initial.sort_by_key(|it| (it.dst, ByHash(it.msg)));
        }
        for envelope in initial {
            Self::send(envelope.dst, envelope.msg.clone(), host);
        }

        ModelledNode(HostedActor::start(actor_of::<S>(host.setup()), disk, host))
    }

    fn on_message(
        &mut self,
        from: NodeId,
        ByHash(message): Self::Message,
        host: &mut Host<'_, Self>,
    ) {
        let (actor, delivery) = (actor_of::<S>(host.setup()), (actor_id(from), message));
        let has_reacted = self.0.deliver(actor, delivery.clone(), host);
        if has_reacted {
            // The actor's state may have changed, so it may react to messages that it has ignored.
            self.0.offer_ignored(actor, host);
        } else if Self::assumptions().contains(&Assumption::ReliableLinks) {
            // Keep the message, as stateright's non-duplicating network does. Other links need not:
            // an ordered network drops an ignored message in stateright too, and lossy links may
            // lose any.
            self.0.keep_ignored(delivery);
        }
    }

    fn on_timer(&mut self, timer: ActorTimer, host: &mut Host<'_, Self>) {
        let actor = actor_of::<S>(host.setup());
        self.0.on_timer(actor, timer, host);
        self.0.offer_ignored(actor, host);
    }

    fn assumptions() -> Vec<Assumption> {
        let models = S::models();
        let mut all = models.largest().map_or(Vec::new(), |it| it.assumptions());
        if models.sizes.len() < NODES_MAX.into() {
            all.push(Assumption::Nodes(models.sizes));
        }
        all
    }

    fn properties() -> Vec<Property<Self>> {
        let mut properties = Vec::new();
        for (name, expectation, (check, _)) in Self::stateright_properties() {
            properties.extend(match expectation {
                Expectation::Always => {
                    Some(Property::always(name, "it is true in every state", check))
                }
                Expectation::Eventually => {
                    Some(Property::in_the_end(name, "it is true in the end", check))
                }
                Expectation::Sometimes => None,
            });
        }
        properties
    }

    fn goals() -> Vec<Goal<Self>> {
        let all = Self::stateright_properties();
        let goals = all.filter(|(_, expectation, _)| *expectation == Expectation::Sometimes);
        let goal = |(name, _, (_, reached))| Goal::new(name, "it is true in some state", reached);
        goals.map(goal).collect()
    }

    fn kind(ByHash(message): &Self::Message) -> Option<String> {
        first_word(&format!("{message:?}"))
    }

    /// Turns off the check by which a simulation reports a node whose state keeps growing.
    fn growth(_: &Setup) -> Growth {
        Growth::Anything
    }

    /// Returns the note that a counterexample shows if it has this kind of fault. The note says
    /// which part of the user's model allows the fault.
    fn fault_remedy(fault: PathFault) -> Option<&'static str> {
        Some(match fault {
            PathFault::Crash => "the model's `max_crashes` allows that",
            PathFault::Duplicate | PathFault::Loss => {
                "links lose and repeat messages here, unless the model's network is not lossy, and is \
                 non-duplicating or ordered"
            }
            PathFault::Overtaking => {
                "the model's network allows that, unless it is ordered and not lossy"
            }
        })
    }

    /// Returns whether the cluster is outside the model's `within_boundary`, where a search stops.
    fn is_beyond(cluster: &Cluster<Self>) -> bool {
        let model = S::models().of_size(cluster.size());
        !model.is_within_boundary(&|| Self::stateright_state(cluster))
    }
}

impl<S: ModelledActors> ActorProtocol<S::Actor> for ModelledNode<S> {
    fn send(to: Id, message: MessageOf<S>, host: &mut Host<'_, Self>) {
        let setup = host.setup();
        let envelope = Envelope {
            src: actor_id(setup.id),
            dst: to,
            msg: &message,
        };
        if model_of::<S>(setup).records(envelope) {
            // Models with a history are not supported. A search or a simulation reports that as an
            // error. A server process has no report, so it panics.
            let why = "its model records a history, which no node has; register the server of a register \
                       with `actor!`, or the whole model with `model!`";
            assert!(!setup.is_process, "{why}");
            report_flaw((S::NAME, None), || why.to_owned());
        }

        // As in stateright, a message to an actor that does not exist never arrives.
        if let Some(peer) = host.nodes().find(|node| actor_id(*node) == to) {
            host.send(peer, ByHash(message));
        }
    }

    fn save(storage: <S::Actor as Actor>::Storage, host: &mut Host<'_, Self>) {
        host.save(Some(ByHash(storage)));
    }
}

fn model_of<S: ModelledActors>(setup: &Setup) -> &'static dyn DynActorModel<S::Actor> {
    S::models().of_size(setup.nodes.len())
}

fn actor_of<S: ModelledActors>(setup: &Setup) -> &'static S::Actor {
    &model_of::<S>(setup).actors()[usize::from(actor_id(setup.id))]
}

/// One of the model's properties as an invariant, and as a goal.
type Checks<P> = (StateCheck<P>, ClusterPredicate<P>);

impl<S: ModelledActors> ModelledNode<S> {
    /// The checks for each position in the model's list of properties. A check is a plain function
    /// and cannot capture the position, so each position needs its own.
    const CHECKS: [Checks<Self>; 16] = {
        macro_rules! checks {
            ($($position:literal)*) => { [$((Self::check::<$position>, Self::is_reached::<$position>)),*] };
        }
        checks!(0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15)
    };

    fn stateright_properties() -> impl Iterator<Item = (&'static str, Expectation, Checks<Self>)> {
        let all = S::models().properties.clone();
        let most = Self::CHECKS.len();
        assert!(
            all.len() <= most,
            "`actors!` takes at most {most} properties"
        );

        let with_checks = all.into_iter().zip(Self::CHECKS);
        with_checks.map(|((name, expectation), checks)| (name, expectation, checks))
    }

    /// Checks the `always` or `eventually` property at this position.
    fn check<const POSITION: usize>(_: &Model<Self>, cluster: &Cluster<Self>) -> Judgement {
        let is_eventually = S::models().properties[POSITION].1 == Expectation::Eventually;
        let Some(state) = Self::stateright_state(cluster) else {
            // A save is under way. An invariant is checked once it is complete. An `eventually`
            // property must hold in the end, and this state is not the end yet.
            return match is_eventually {
                true => Err("an actor still waits for its disk".to_owned()),
                false => Ok(()),
            };
        };
        match Self::holds(POSITION, state) {
            Some(false) => Err("its condition is false".to_owned()),
            Some(true) | None => Ok(()),
        }
    }

    /// Returns whether the `sometimes` property at this position holds.
    fn is_reached<const POSITION: usize>(_: &Model<Self>, cluster: &Cluster<Self>) -> bool {
        Self::stateright_state(cluster).and_then(|state| Self::holds(POSITION, state)) == Some(true)
    }

    /// Evaluates the property at this position, in the model of the state's size. Returns `None`
    /// if that model lacks the property, or the state is beyond its boundary.
    fn holds(position: usize, state: ActorModelState<S::Actor>) -> Option<bool> {
        let model = S::models().of_size(state.actor_states.len());
        model.holds(&S::models().properties[position], state)
    }

    /// Converts the cluster to stateright's state. Returns `None` while any node's messages wait
    /// for a save.
    fn stateright_state(cluster: &Cluster<Self>) -> Option<ActorModelState<S::Actor>> {
        let mut state = ActorModelState {
            actor_states: Vec::new(),
            network: Self::stateright_network(cluster),
            timers_set: Vec::new(),
            random_choices: Vec::new(),
            crashed: vec![false; cluster.size()],
            history: (),
            actor_storages: Vec::new(),
        };
        for node in cluster.nodes() {
            // `shown` returns a node's state, or `None` while its messages wait for a save. `.0.0`
            // unwraps `Node` and `ModelledNode`.
            let hosted = &cluster.shown(node)?.0.0;
            let (mut timers, mut choices) = (Timers::new(), RandomChoices::default());
            // A wakening is what a timer stands for: a timeout, or one case of a random choice.
            for wakening in hosted.timers.values().cloned() {
                match wakening {
                    Wakening::Timeout(timer) => _ = timers.set(timer),
                    Wakening::Choice { key, value } => {
                        choices.map.entry(key).or_default().push(value)
                    }
                }
            }

            let storage = cluster.durable(node).0.clone();
            state.actor_states.push(Arc::new(hosted.state.clone()));
            state.timers_set.push(timers);
            state.random_choices.push(choices);
            state.actor_storages.push(storage.map(|ByHash(it)| it));
        }
        Some(state)
    }

    /// Returns stateright's network with the messages in flight, and those that actors have
    /// ignored.
    fn stateright_network(cluster: &Cluster<Self>) -> Network<MessageOf<S>> {
        let envelopes = cluster.messages().map(|it| Envelope {
            src: actor_id(it.from),
            dst: actor_id(it.to),
            msg: it.message.0.clone(),
        });
        let ignored = cluster
            .nodes()
            .filter_map(|id| Some((id, cluster.shown(id)?)));
        let ignored = ignored.flat_map(|(id, node)| {
            node.0.0.ignored.iter().map(move |(src, msg)| Envelope {
                src: *src,
                dst: actor_id(id),
                msg: msg.clone(),
            })
        });

        let envelopes = envelopes.chain(ignored);
        match S::models().of_size(cluster.size()).initial_network() {
            Network::UnorderedDuplicating(..) => Network::new_unordered_duplicating(envelopes),
            Network::UnorderedNonDuplicating(_) => Network::new_unordered_nonduplicating(envelopes),
            Network::Ordered(_) => Network::new_ordered(envelopes),
        }
    }
}
