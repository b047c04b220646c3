//! Checks the properties of a user's protocol on a run of real processes.
//!
//! The properties were written for the states of the model checker. The caller replays the nodes'
//! traces, and keeps an `ObservedCluster` up to date. `ObservedJudge` turns that into such a state,
//! and evaluates three kinds of property in it:
//!
//! - An *invariant* must hold in every state (`find_violation`).
//! - A *rule* is about one step of a node. The caller checks it, and only asks here whether it
//!   applies in the state before the step (`applying_rules`).
//! - A property *of the end* must hold once the cluster has come to rest (`judge_end`).
//!
//! A run lacks some parts of the model checker's state: the clients' fixed list of operations, the
//! remaining bounds, and a common clock. The accessors of a state record which `Parts` are read,
//! and `track_reads` returns them. A property that reads a missing part is *set aside*, with the
//! reason.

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

/// The time that checking may always take. A large state is copied for each check, so a run can
/// have more states than there is time for. `has_time` has the whole rule.
const TIME_ALWAYS_ALLOWED: Duration = Duration::from_secs(1);

/// A node as properties see it.
#[derive(Clone)]
pub struct ObservedNode(Shared<AnyNode>);

impl ObservedNode {
    /// Creates a node. `is_shown` is false if it has outputs that wait for its disk, which hides
    /// its state machine from properties.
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
        // `None` means that encoding and decoding leaves the message unchanged.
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
    copies: HashMap<ObservedMessage, VecDeque<u64>>,
    sent_count: u64,
}

impl ObservedCluster {
    /// Records that a message has left its sender.
    pub fn send(&mut self, message: ObservedMessage) {
        self.sent_count += 1;
        let copies = self.copies.entry(message.clone()).or_default();
        copies.push_back(self.sent_count);
        self.in_flight.insert(self.sent_count, message);
    }

    /// Records that a message has arrived. The oldest copy is removed.
    pub fn deliver(&mut self, message: &ObservedMessage) {
        let Some(copies) = self.copies.get_mut(message) else {
            return;
        };
        if let Some(oldest) = copies.pop_front() {
            self.in_flight.remove(&oldest);
        }
        if copies.is_empty() {
            self.copies.remove(message);
        }
    }

    /// Removes all messages that a node has sent.
    pub fn forget_messages_of(&mut self, node: NodeId) {
        self.in_flight.retain(|_, message| message.0.from != node);
        self.copies.retain(|message, _| message.0.from != node);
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
    /// The property, or `None` for Nothing Is Left Behind ([`LEFT_BEHIND`]), which demands that no
    /// work is unfinished at the end. A system states that in its method `left_behind`, and not in
    /// its list of properties.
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

/// The messages that a property is given.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Messages {
    /// All that were sent and have not arrived.
    InFlight,
    /// None, as if they were all lost.
    AllLost,
}

/// Checks the properties of one system in the states of a run.
pub struct ObservedJudge {
    /// The system's own properties.
    pub properties: Vec<ObservedProperty>,
    system: Arc<dyn DynSystem>,
    links: Links,
    /// A state without nodes, clients and messages.
    empty: AnyCluster,
    /// True once some property has read the messages in flight. Until then, states are built with
    /// an empty network. That saves time, because lost messages stay in flight and pile up.
    are_messages_read: bool,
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
        // A state needs a *ghost*, the system's record of past events. A user's protocol records
        // none.
        let (ghost, _) = system.observe_start(&[], &[]);
        let empty = AnyCluster {
            nodes: Default::default(),
            network: Network::Bag(Default::default()),
            history: system.first_history().into(),
            ghost: ghost.into(),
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
        let mut properties = Vec::from_iter(own.into_iter().map(|it| for_run(spec, it)));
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
            are_messages_read: false,
            began: Instant::now(),
            judging: Duration::ZERO,
        }
    }

    /// Returns whether there is time to check the next step.
    pub fn has_time(&self) -> bool {
        // Checking may take `TIME_ALWAYS_ALLOWED`, plus half of the elapsed time.
        2 * self.judging <= 2 * TIME_ALWAYS_ALLOWED + self.began.elapsed()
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
        (0..self.properties.len()).find_map(|index| {
            if !self.properties[index].is_invariant() {
                return None;
            }
            let judgement = self.judge(index, cluster, Messages::InFlight)?;
            let why = judgement.err()?;
            Some(Violation::new(self.properties[index].name, why))
        })
    }

    /// The names of the rules that apply to a step from this state.
    pub fn applying_rules(&mut self, cluster: &ObservedCluster) -> Vec<&'static str> {
        let mut rules = Vec::new();
        for index in 0..self.properties.len() {
            let ObservedProperty { name, property, .. } = self.properties[index];
            // The model checker calls a rule `Observed`, because it checks it while it observes a
            // step.
            let is_rule = property.is_some_and(|it| matches!(it.check, CheckKind::Observed));
            let applies = |system: &dyn DynSystem, state: &_| system.applies(name, state);
            if is_rule
                && self.evaluate(index, cluster, Messages::InFlight, applies) == Some(Ok(true))
            {
                self.properties[index].is_tested = true;
                rules.push(name);
            }
        }
        rules
    }

    /// Returns whether it is possible that no further message arrives. Only then may a cluster of
    /// idle nodes have reached its end, since a message would wake them.
    ///
    /// Lossy links may lose all messages in flight. Reliable links must have delivered them all.
    pub fn may_stay_silent(&self, cluster: &ObservedCluster) -> bool {
        let has_delivered_all = self.links.are_reliable() && cluster.in_flight.is_empty();
        self.links == Links::Lossy || has_delivered_all
    }

    /// Checks the property of the end at `index`. `None` if it is set aside, or does not apply.
    pub fn judge_end(&mut self, index: usize, cluster: &ObservedCluster) -> Option<Judgement> {
        // A trace cannot tell a lost message from one that is still on its way. So if messages may
        // be lost, a failed check is repeated without them.
        let may_be_lost = !self.links.are_reliable() || cluster.has_crashed;
        match self.judge(index, cluster, Messages::InFlight)? {
            Err(_) if may_be_lost && self.are_messages_read => {
                self.judge(index, cluster, Messages::AllLost)
            }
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

    /// Checks the property at `index` in `properties`, and notes that it was tested. `None` if it
    /// is set aside, or does not apply. A panic counts as a violation.
    fn judge(
        &mut self,
        index: usize,
        cluster: &ObservedCluster,
        messages: Messages,
    ) -> Option<Judgement> {
        let property = self.properties[index].property;
        let judged = self.evaluate(index, cluster, messages, |system, state| {
            let applies = property.is_none_or(|it| system.applies(it.name, state));
            applies.then(|| judge_state(system, property, state))
        })?;

        let judged = judged.unwrap_or_else(|panic| Some(Err(format!("its check panics: {panic}"))));
        self.properties[index].is_tested |= judged.is_some();
        judged
    }

    /// Builds a state of the model checker from `cluster`, and calls `question` on it. `question`
    /// runs code of the property at `index`. Returns its result or its panic, or `None` if the
    /// property is set aside, which this evaluation may cause.
    fn evaluate<T>(
        &mut self,
        index: usize,
        cluster: &ObservedCluster,
        messages: Messages,
        question: impl Fn(&dyn DynSystem, &AnyCluster) -> T,
    ) -> Option<Result<T, String>> {
        // The loop runs at most twice. To save time, the state has no messages until some property
        // reads them. That first evaluation has seen an empty network, so it must be repeated.
        while self.properties[index].set_aside.is_none() {
            let has_messages = messages == Messages::InFlight && self.are_messages_read;
            let state = self.state_of(cluster, has_messages);
            let (answer, read) = track_reads(|| catch_panic(|| question(&*self.system, &state)));

            self.properties[index].set_aside = self.reason_to_set_aside(read);
            let must_repeat = read.overlaps(Parts::MESSAGES) && !self.are_messages_read;
            self.are_messages_read |= must_repeat;
            if !must_repeat && self.properties[index].set_aside.is_none() {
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

    /// Builds a state of the model checker. Its network is empty unless `has_messages`.
    fn state_of(&self, cluster: &ObservedCluster, has_messages: bool) -> AnyCluster {
        let messages = cluster.in_flight.values().take_while(|_| has_messages);
        AnyCluster {
            nodes: cluster.nodes.values().map(|it| it.0.clone()).collect(),
            network: Network::Bag(messages.map(|it| it.0.clone()).collect()),
            // In the model checker, nodes start with their connections (*sessions*) up, and lack
            // one only after a fault. Real nodes start without any. A property could take that for
            // a violation, unless it is told that there was a fault.
            had_faults: cluster.has_crashed || self.links == Links::Sessions,
            ..self.empty.clone()
        }
    }
}

const NO_COMMON_TIME: &str = "it depends on clocks, and traces have no common time";

/// Wraps a property, and sets it aside at once if no run could check it.
fn for_run(spec: &SystemSpec, property: AnyProperty) -> ObservedProperty {
    let mut observed = ObservedProperty {
        name: property.name,
        set_aside: None,
        is_tested: false,
        property: Some(property),
    };
    if matches!(property.check, CheckKind::Recoverable(_)) && !property.is_of_end() {
        observed.set_aside = Some("it is about all paths, and a run has only one");
    }
    // The replay knows only that each message is sent before it arrives. So it may combine an early
    // state of one node with a late state of another. A protocol that relies on clocks, as for a
    // lease, assumes that this cannot happen, and its invariants could fail for no reason.
    if observed.is_invariant() && spec.clock != ClockUse::Untimed {
        observed.set_aside = Some(NO_COMMON_TIME);
    }
    observed
}

/// Returns whether the system overrides [`ModelSystem::left_behind`]. Rust cannot tell that
/// directly. But the default reads nothing of the state, so this calls the method and tracks its
/// reads.
fn has_own_left_behind(spec: &SystemSpec, system: Arc<dyn DynSystem>, bounds: &Bounds) -> bool {
    let settings = Settings {
        bounds: *bounds,
        granularity: Granularity::Staged,
        reductions: Reductions::NONE,
    };
    let salt = 0;
    let Ok(model) = catch_panic(|| AnyModel::new(system, spec, settings, salt)) else {
        return false;
    };
    let judge = || judge_state(&*model.system, None, &model.start);
    let (_, read) = track_reads(|| catch_panic(judge));
    // `track_reads` always includes `FAULTS`, even if nothing was read.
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
    // This `index` is the property's number within the system.
    let Some(AnyProperty { index, check, .. }) = property else {
        return system.left_behind(state, &nodes);
    };
    match check {
        CheckKind::Node => (nodes.iter()).try_for_each(|node| system.judge(index, state, &[*node])),
        CheckKind::Pair => nodes.iter().enumerate().try_for_each(|(position, one)| {
            let mut others = nodes[position + 1..].iter();
            others.try_for_each(|other| system.judge(index, state, &[*one, *other]))
        }),
        _ => system.judge(index, state, &[]),
    }
}
