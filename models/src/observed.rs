//! Checks a system's properties in the states of a real run, as reconstructed from the nodes'
//! traces.
//!
//! The caller describes each node as a model would have it. A run has no plan of operations, no budgets
//! and no common clock. So a property that reads one of those is set aside, with the reason.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tribunal_machine::assumptions::Links;
use tribunal_machine::{Clock, ClockUse, Machine, NodeId};

use crate::checking::panics::catch_panic;
use crate::definition::bounds::{Bounds, Budget, Granularity, Reductions};
use crate::definition::system::{Judgement, LEFT_BEHIND, ModelSystem, Violation};
use crate::erased::dyn_system::{AnyProperty, CheckKind, DynSystem, SystemSpec};
use crate::state::cluster::{ALL_TOUCHED, AnyCluster};
use crate::state::encoding::{Encoded, read_back};
use crate::state::labels::{AnyEnvelope, AnyNode};
use crate::state::network::{Envelope, Network};
use crate::state::node::Node;
use crate::state::read_tracking::{Parts, track_reads};
use crate::state::shared::Shared;
use crate::steps::model::{AnyModel, Settings};

/// The time that checking may always take. Beyond that, it may take as long as the rest of the
/// replay. A large state is copied for each check, so a run can have more states than there is time
/// for.
const FREE_TIME: Duration = Duration::from_secs(1);

/// A node as properties see it.
#[derive(Clone)]
pub struct ObservedNode(Shared<AnyNode>);

impl ObservedNode {
    /// Creates a node. `is_shown` is false if it has outputs that wait for its disk.
    pub fn new<S: ModelSystem>(
        system: &S,
        machine: S::Machine,
        durable: <S::Machine as Machine>::Durable,
        is_shown: bool,
    ) -> Self {
        ObservedNode(AnyNode::of(system, Node::observed(machine, durable, is_shown)).into())
    }
}

/// A message between two nodes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ObservedMessage(Shared<AnyEnvelope>);

impl ObservedMessage {
    /// Creates the message as its receiver decodes it.
    pub fn new<M: Machine>(from: NodeId, to: NodeId, message: &M::Message) -> Self {
        let decoded = read_back(M::NAME, Encoded::Message, message);
        let envelope = Envelope::<M> {
            from,
            to,
            message: decoded.unwrap_or_else(|| message.clone()),
            sent: Clock(0),
        };
        ObservedMessage(AnyEnvelope::of(envelope).into())
    }

    /// The receiver.
    pub fn to(&self) -> NodeId {
        self.0.to
    }
}

/// The nodes of a cluster, and the messages that have not arrived.
#[derive(Default)]
pub struct ObservedCluster {
    /// The nodes, by name.
    pub nodes: BTreeMap<NodeId, ObservedNode>,
    /// True if a node has crashed.
    pub has_crashed: bool,
    /// The messages in flight, by their sequence numbers in the order of sending.
    in_flight: BTreeMap<u64, ObservedMessage>,
    /// The sequence numbers of each message's copies in `in_flight`.
    places: HashMap<ObservedMessage, VecDeque<u64>>,
    sent_count: u64,
}

impl ObservedCluster {
    /// Records that a message has left its sender.
    pub fn send(&mut self, message: ObservedMessage) {
        self.sent_count += 1;
        let places = self.places.entry(message.clone()).or_default();
        places.push_back(self.sent_count);
        self.in_flight.insert(self.sent_count, message);
    }

    /// Records that a message has arrived. The oldest copy is removed.
    pub fn deliver(&mut self, message: &ObservedMessage) {
        let Some(places) = self.places.get_mut(message) else {
            return;
        };
        if let Some(place) = places.pop_front() {
            self.in_flight.remove(&place);
        }
        if places.is_empty() {
            self.places.remove(message);
        }
    }

    /// Removes all messages that a node has sent.
    pub fn forget_messages_of(&mut self, node: NodeId) {
        self.in_flight.retain(|_, message| message.0.from != node);
        self.places.retain(|message, _| message.0.from != node);
    }
}

/// One of the system's own properties, and its status in a run.
#[derive(Clone, Debug)]
pub struct ObservedProperty {
    /// The name of the property.
    pub name: &'static str,
    /// The reason why the property cannot be checked on a run, once that is known.
    pub set_aside: Option<&'static str>,
    /// True if the property has applied to some state or step.
    pub is_tested: bool,
    /// The property, or `None` for [`LEFT_BEHIND`], which demands that no work stays unfinished. A
    /// system states that in a method of its own, and not in its list of properties.
    property: Option<AnyProperty>,
}

impl ObservedProperty {
    /// Returns whether the property must hold only at the end.
    pub fn is_of_end(&self) -> bool {
        self.property.is_none_or(|it| it.is_of_end())
    }

    fn is_invariant(&self) -> bool {
        use CheckKind::{Cluster, Node, Pair};
        (self.property).is_some_and(|it| matches!(it.check, Cluster | Node | Pair))
    }
}

/// Checks the properties of one system in the states of a run.
pub struct ObservedJudge {
    /// The system's own properties.
    pub properties: Vec<ObservedProperty>,
    system: Arc<dyn DynSystem>,
    links: Links,
    /// A state without nodes, clients and messages.
    empty: AnyCluster,
    /// True if a property has read the messages. Listing them takes time, since lost messages pile
    /// up.
    lists_messages: bool,
    began: Instant,
    /// The time spent on checking so far.
    judging: Duration,
}

impl ObservedJudge {
    /// Creates a judge. `bounds` give the size and the settings of the cluster.
    pub fn new<S: ModelSystem>(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        Self::of(&SystemSpec::of::<S>(), bounds, bug)
    }

    fn of(spec: &SystemSpec, bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let system = (spec.build)(bounds, bug);
        let empty = AnyCluster {
            nodes: Default::default(),
            network: Network::Bag(Default::default()),
            history: system.first_history().into(),
            ghost: system.observe_start(&[], &[]).0.into(),
            budget: Budget::full(bounds),
            had_faults: false,
            halted: 0,
            broken: None,
            salt: 0,
            touched: ALL_TOUCHED,
            tables: None,
        };

        let mut own = system.properties();
        // Optional properties are checked only on request. A run checks the clients' history with
        // its own checker.
        own.retain(|it| !it.is_optional && !matches!(it.check, CheckKind::History(_)));
        let mut properties = Vec::from_iter(own.into_iter().map(|it| observed(spec, it)));
        if has_own_left_behind(spec, Arc::clone(&system), bounds) {
            properties.push(ObservedProperty {
                name: LEFT_BEHIND,
                set_aside: None,
                is_tested: false,
                property: None,
            });
        }

        ObservedJudge {
            properties,
            system,
            links: spec.assumptions.links,
            empty,
            lists_messages: false,
            began: Instant::now(),
            judging: Duration::ZERO,
        }
    }

    /// Returns whether there is time to check the next step.
    pub fn has_time(&self) -> bool {
        // After the free time, checking may take half of the elapsed time.
        2 * self.judging <= 2 * FREE_TIME + self.began.elapsed()
    }

    /// The present time, for [`ObservedJudge::count_time`].
    pub fn now(&self) -> Instant {
        Instant::now()
    }

    /// Counts the time since `since` as spent on judging.
    pub fn count_time(&mut self, since: Instant) {
        self.judging += since.elapsed();
    }

    /// The first invariant that a state violates.
    pub fn find_violation(&mut self, cluster: &ObservedCluster) -> Option<Violation> {
        (0..self.properties.len()).find_map(|place| {
            let is_invariant = self.properties[place].is_invariant();
            // Skip properties that are not invariants (the first `?`), that are set aside or do not
            // apply (the second), or that hold (the third). `true` lets the property see the
            // messages in flight.
            let why = is_invariant
                .then(|| self.judge(place, cluster, true))??
                .err()?;
            Some(Violation::new(self.properties[place].name, why))
        })
    }

    /// The rules about steps that apply to a step from this state.
    pub fn applying_rules(&mut self, cluster: &ObservedCluster) -> Vec<&'static str> {
        let mut rules = Vec::new();
        for place in 0..self.properties.len() {
            let ObservedProperty { name, property, .. } = self.properties[place];
            let is_rule = property.is_some_and(|it| matches!(it.check, CheckKind::Observed));
            let applies = |system: &dyn DynSystem, state: &_| system.applies(name, state);
            if is_rule && self.ask(place, cluster, true, applies) == Some(Ok(true)) {
                self.properties[place].is_tested = true;
                rules.push(name);
            }
        }
        rules
    }

    /// Returns whether the model has a path on which none of the messages in flight ever arrives.
    /// An idle cluster may then have reached its end, so the properties of the end can be checked.
    pub fn may_stay_silent(&self, cluster: &ObservedCluster) -> bool {
        self.links == Links::Lossy || self.links.are_reliable() && cluster.in_flight.is_empty()
    }

    /// Checks a property of the final state. `None` if it is set aside, or does not apply.
    pub fn judge_end(&mut self, place: usize, cluster: &ObservedCluster) -> Option<Judgement> {
        // A trace cannot tell a lost message from one that is still on its way. So if messages may
        // be lost, a failed check is repeated without them.
        let may_be_lost = !self.links.are_reliable() || cluster.has_crashed;
        match self.judge(place, cluster, true)? {
            Err(_) if may_be_lost && self.lists_messages => self.judge(place, cluster, false),
            judged => Some(judged),
        }
    }

    /// Describes each node in a line, for a report.
    pub fn describe(&self, cluster: &ObservedCluster) -> Vec<String> {
        let nodes = cluster.nodes.iter();
        Vec::from_iter(
            nodes.map(|(id, node)| format!("{id}: {}", self.system.describe(*id, &node.0))),
        )
    }

    fn judge(
        &mut self,
        place: usize,
        cluster: &ObservedCluster,
        has_messages: bool,
    ) -> Option<Judgement> {
        let property = self.properties[place].property;
        let judged = self.ask(place, cluster, has_messages, |system, state| {
            let applies = property.is_none_or(|it| system.applies(it.name, state));
            applies.then(|| judge_state(system, property, state))
        })?;

        let judged = judged.unwrap_or_else(|panic| Some(Err(format!("its check panics: {panic}"))));
        self.properties[place].is_tested |= judged.is_some();
        judged
    }

    /// Evaluates `question` for the property at `place`, and returns the result or its panic.
    /// `None` if the property is set aside.
    fn ask<T>(
        &mut self,
        place: usize,
        cluster: &ObservedCluster,
        has_messages: bool,
        question: impl Fn(&dyn DynSystem, &AnyCluster) -> T,
    ) -> Option<Result<T, String>> {
        // Messages are listed only once a property has read them. That first evaluation is then
        // repeated with the messages.
        while self.properties[place].set_aside.is_none() {
            let state = self.state_of(cluster, has_messages && self.lists_messages);
            let (answer, read) = track_reads(|| catch_panic(|| question(&*self.system, &state)));

            self.properties[place].set_aside = self.reason_to_set_aside(read);
            let lacked_messages = read.overlaps(Parts::MESSAGES) && !self.lists_messages;
            self.lists_messages |= lacked_messages;
            if !lacked_messages && self.properties[place].set_aside.is_none() {
                return Some(answer);
            }
        }
        None
    }

    /// Returns why a property that reads these parts cannot be checked on a run, if so.
    fn reason_to_set_aside(&self, read: Parts) -> Option<&'static str> {
        if read.overlaps(Parts::CLIENTS | Parts::ANY_RESULT) {
            Some("it reads the planned operations of a model")
        } else if read.overlaps(Parts::BUDGETS) {
            Some("it reads the budgets of a search")
        } else if read.overlaps(Parts::CLOCKS) {
            Some(NO_COMMON_TIME)
        } else if read.overlaps(Parts::MESSAGES) && self.links == Links::Sessions {
            Some("traces do not show which messages a broken session has lost")
        } else {
            None
        }
    }

    fn state_of(&self, cluster: &ObservedCluster, has_messages: bool) -> AnyCluster {
        let messages = cluster.in_flight.values().take_while(|_| has_messages);
        AnyCluster {
            nodes: cluster.nodes.values().map(|it| it.0.clone()).collect(),
            network: Network::Bag(messages.map(|it| it.0.clone()).collect()),
            // Real nodes start without sessions. A model's nodes lack sessions only after a fault.
            had_faults: cluster.has_crashed || self.links == Links::Sessions,
            ..self.empty.clone()
        }
    }
}

const NO_COMMON_TIME: &str = "it depends on clocks, and traces have no common time";

/// Wraps a property, and sets it aside at once if no run could check it.
fn observed(spec: &SystemSpec, property: AnyProperty) -> ObservedProperty {
    let mut observed = ObservedProperty {
        name: property.name,
        set_aside: None,
        is_tested: false,
        property: Some(property),
    };
    if matches!(property.check, CheckKind::Recoverable(_)) && !property.is_of_end() {
        observed.set_aside = Some("it is about all paths, and a run has only one");
    }
    // An order of the steps that respects the messages may still break the bound on drift.
    if observed.is_invariant() && spec.clock != ClockUse::Untimed {
        observed.set_aside = Some(NO_COMMON_TIME);
    }
    observed
}

/// Returns whether the system has a [`ModelSystem::left_behind`] of its own: the default reads
/// nothing.
fn has_own_left_behind(spec: &SystemSpec, system: Arc<dyn DynSystem>, bounds: &Bounds) -> bool {
    let settings = Settings {
        bounds: *bounds,
        granularity: Granularity::Staged,
        reductions: Reductions::NONE,
    };
    // The 0 is the salt for fingerprints.
    let Ok(model) = catch_panic(|| AnyModel::new(system, spec, settings, 0)) else {
        return false;
    };
    let judge = || judge_state(&*model.system, None, &model.start);
    let (_, read) = track_reads(|| catch_panic(judge));
    // Every judgement counts as reading `FAULTS`, even one that reads nothing.
    read != Parts::FAULTS
}

/// Checks a property on every node, every pair or the whole cluster. `None` stands for
/// `left_behind`.
fn judge_state(
    system: &dyn DynSystem,
    property: Option<AnyProperty>,
    state: &AnyCluster,
) -> Judgement {
    let nodes = Vec::from_iter(state.nodes());
    let Some(AnyProperty { index, check, .. }) = property else {
        return system.left_behind(state, &nodes);
    };
    match check {
        CheckKind::Node => (nodes.iter()).try_for_each(|node| system.judge(index, state, &[*node])),
        CheckKind::Pair => nodes.iter().enumerate().try_for_each(|(place, one)| {
            let mut others = nodes[place + 1..].iter();
            others.try_for_each(|other| system.judge(index, state, &[*one, *other]))
        }),
        _ => system.judge(index, state, &[]),
    }
}
