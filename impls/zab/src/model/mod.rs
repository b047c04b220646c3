//! Zab as a system for `tribunal check` and `tribunal simulate`.
//!
//! The model checker supplies the network, the disks and the faults. `ZabModel` supplies the rest,
//! by implementing `ModelSystem`: the nodes' configurations, the requests of clients and operators,
//! the properties, and the searches.
//!
//! There are two systems, which the type parameter `A` tells apart. `zab` is all of Zab.
//! `zab-election` is the same state machine without clients, and with only the properties of
//! elections.
//!
//! Most methods of `ModelSystem` pass their work on to a child module, or to `register`, which has
//! the parts that all models of a replicated register share.

mod beliefs;
mod card;
mod describe;
mod features;
mod ghost;
mod liveness;
mod prefixes;
mod profiles;
mod properties;
mod scope;
mod selection;
mod settings;
mod steps;

use std::marker::PhantomData;

use crate::{Config, Durable, Message, Request, Timer, Wrong, Zab, Zxid};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Machine, NodeId, Outcome, View};
use tribunal_machine::object::{Call, Operation, Store};
use tribunal_machine::quorum::majority;

use self::ghost::Ghost;
pub use self::scope::{Elections, Scope, Whole};
use self::settings::{
    CAS, COMPACT_AFTER, COUNTER_MAX, KEEP, LOCAL_READS, OBSERVERS, ROUNDS, SETTINGS, first_config,
    founding_sessions, limit_calls,
};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting};
use tribunal_search::card::NodeCard;
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits::{self, LowLimits};
use tribunal_search::object::{CallOf, Object, ReturnOf};
use tribunal_search::register::{self, OneKey};
use tribunal_search::registry::{System, erased, erased_as};
use tribunal_search::system::{
    Administration, ClientOp, Draft, GOES_ON, Goal, Growth, Judgement, ModelSystem, NodeEvent,
    Prefix, Property, Response, SeedParams, Violation, WorkloadOp,
};

/// Zab within bounds, either all of it or only its elections.
#[derive(Clone, Debug)]
pub struct ZabModel<A: Scope> {
    bounds: Bounds,
    /// The configuration of n1. The other nodes differ only in their names.
    config: Config,
    /// The store before the first transaction.
    first_store: Store,
    /// The operations that clients may request.
    requested: Vec<Call>,
    /// The commands that the setting `limit` adds.
    limit_calls: Vec<Call>,
    /// True for a model of `zab-election` that was converted to the type of `zab`. See
    /// `selection.rs`.
    is_converted: bool,
    scope: PhantomData<A>,
}

/// All of Zab.
pub type ZabSystem = ZabModel<Whole>;
/// Zab's elections.
pub type ZabElectionSystem = ZabModel<Elections>;

impl<A: Scope> ZabModel<A> {
    /// True for the type of `zab`, and false for the type of `zab-election`.
    const IS_WHOLE: bool = A::PART_OF.is_none();

    fn setting(&self, setting: &Setting) -> u8 {
        self.bounds.setting(SETTINGS, setting.name)
    }

    /// Returns whether the ghost records all votes. That adds 50% to the states of an election, so
    /// only some searches do it. The recording has no setting of its own. `settle-late` serves as
    /// the switch, because it is on in the generated searches, as on real servers, and off in most
    /// predefined searches.
    fn records_votes(&self) -> bool {
        self.config.settles_late
    }

    /// Returns whether any client may have requested this command.
    fn is_requested(&self, call: &Call) -> bool {
        self.requested.contains(call) || self.limit_calls.contains(call)
    }

    fn reads_locally(&self) -> bool {
        self.setting(&LOCAL_READS) > 0
    }

    /// Returns the latest zxid that the client of the operation `index` claims to have seen. The
    /// first local read claims nothing, and all later ones claim the first transaction, as if
    /// their client had seen it at another node. That tests Session Order: a node that lacks this
    /// transaction must not answer from its older data.
    fn seen_before(&self, index: usize) -> Zxid {
        // The plan lists the writes first, so this is the index of the first read.
        let first = usize::from(self.bounds.get(Limit::Operations));
        if !self.reads_locally() || index <= first {
            return Zxid::default();
        }
        Zxid {
            epoch: 1,
            counter: 1,
        }
    }

    fn is_quorum(&self, nodes: impl IntoIterator<Item = NodeId>) -> bool {
        let voters = &self.config.voters;
        let count = nodes.into_iter().filter(|node| voters.contains(node));
        count.count() >= majority(voters.len())
    }
}

impl<A: Scope> ModelSystem for ZabModel<A> {
    type Machine = Zab;
    type Operation = Operation;
    type Object = NonLocalReads;
    /// A record of past events, such as proposals and deliveries.
    type Ghost = Ghost;

    const NAME: &'static str = A::NAME;
    const ABOUT: &'static str = A::ABOUT;
    /// Promises that no property notices the shortcuts by which a search skips redundant states.
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    const PART_OF: Option<&'static str> = A::PART_OF;
    /// The number of states that all generated searches together may use. For `zab`, that is enough
    /// to search every pair of features. The last pair to get its turn is a write with a snapshot
    /// in chunks. `zab-election` keeps the checker's default.
    const GENERATED_STATES: Option<u64> = match Self::IS_WHOLE {
        true => Some(5_000_000),
        false => None,
    };
    const UNSEARCHED: Option<&'static str> = Some(
        "reads of a second key, retries after the end of a session, most pairs with settle-late, most \
         links that break during a disk write",
    );
    /// For the whole system, every hundredth simulation has about 200 operations.
    const HAS_LONG_SEEDS: bool = Self::IS_WHOLE;

    fn default_bounds() -> Bounds {
        A::default_bounds()
    }

    fn wide_bounds() -> Bounds {
        A::wide_bounds()
    }

    /// Returns the predefined searches, which a default check runs first.
    fn profiles() -> Vec<Profile> {
        A::profiles()
    }

    /// Returns the minimal searches. A default check *generates* further searches from them, by
    /// adding *features*: settings, or kinds of events.
    fn bases() -> Vec<Profile> {
        match Self::IS_WHOLE {
            true => features::bases(),
            false => features::election_bases(),
        }
    }

    fn server_settings() -> &'static [(&'static str, u8)] {
        features::SERVER_SETTINGS
    }

    fn features() -> Vec<Feature> {
        match Self::IS_WHOLE {
            true => features::features(),
            false => features::election_features(),
        }
    }

    /// Returns whether a feature has had an effect in this state.
    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        features::shows(&self.config, feature, cluster)
    }

    /// Describes the cases in which a property is not checked, for the report.
    fn exemption(property: &str) -> Option<&'static str> {
        liveness::exemption(property)
    }

    /// Returns the bounds below which a property cannot fail, and is reported as not tested.
    fn needs(property: &str) -> &'static [(Limit, u8)] {
        match property {
            "Snapshot Integrity" => &[(Limit::Compactions, 1)],
            "Local Reads" => &[(Limit::Reads, 1)],
            "Session Order" => &[(Limit::Reads, 2)],
            // "A Majority Goes On" needs a node that stops for good.
            GOES_ON => &[(Limit::Halts, 1)],
            _ => &[],
        }
    }

    /// Returns the properties that are checked only if `--property` names them.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        self.optional_properties()
    }

    fn settings() -> &'static [Setting] {
        SETTINGS
    }

    fn bugs() -> &'static [Bug] {
        A::BUGS
    }

    fn refuses(bounds: &Bounds) -> Option<String> {
        let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
        let (nodes, observers) = (bounds.nodes, value_of(&OBSERVERS));
        if observers >= nodes {
            return Some(format!(
                "expected observers to be less than the {nodes} nodes, not {observers}"
            ));
        }
        if nodes == 1 && bounds.get(Limit::Elections) == 0 {
            return Some("a single node leads only after a timeout: add --elections 1".to_owned());
        }
        register::refuses_compaction(value_of(&COMPACT_AFTER), value_of(&KEEP))
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let plan = plan_of(bounds).into_iter().enumerate();
        let requested = plan.map(|(index, it)| register::logged_call(bounds, index, &it.operation));
        ZabModel {
            is_converted: false,
            scope: PhantomData,
            bounds: *bounds,
            config: first_config(bounds, bug.and_then(Wrong::named)),
            first_store: Store::new(founding_sessions(bounds)),
            requested: requested.collect(),
            limit_calls: limit_calls(bounds),
        }
    }

    fn config(&self, node: NodeId) -> Config {
        Config {
            id: node,
            ..self.config.clone()
        }
    }

    /// Returns the clients' operations in a search: writes and reads of a single register.
    fn plan(&self) -> Vec<ClientOp<Operation>> {
        plan_of(&self.bounds)
    }

    /// Accepts a workload's random operation for a simulation, which uses it instead of the planned
    /// one. The operation is noted as requested, so that a leader may broadcast it. That includes
    /// reads, because Zab executes a read as a transaction unless it is local.
    fn adopt(&mut self, index: usize, drawn: &WorkloadOp) -> Option<Operation> {
        let operation = register::adopt(drawn)?;
        let call = register::logged_call(&self.bounds, index, &operation);
        // The workload's operations replace the planned ones, so drop those from this index on.
        self.requested.truncate(index);
        self.requested.push(call);
        Some(operation)
    }

    fn request(&self, index: usize, operation: &Operation) -> Request {
        match operation {
            Operation::Read { key } if self.reads_locally() => Request::Read {
                key: *key,
                seen: self.seen_before(index),
            },
            _ => Request::Call(register::logged_call(&self.bounds, index, operation)),
        }
    }

    /// Returns the requests that an operator may send at any time: a compaction, and `limit_calls`.
    fn administration(&self) -> Vec<Administration<Zab>> {
        let mut requests = vec![Administration {
            limit: Limit::Compactions,
            request: Request::Compact,
            about: "compact your history".to_owned(),
        }];
        requests.extend(LowLimits::of(&self.bounds, SETTINGS).requests(Request::Call));
        requests
    }

    fn outcome(&self, _: &Operation, outcome: Outcome<Response<Self>>) -> Outcome<Response<Self>> {
        register::outcome(outcome)
    }

    fn timer_limit(&self, timer: Timer) -> Limit {
        match timer {
            Timer::Election => Limit::Elections,
            Timer::Settle | Timer::Heartbeat | Timer::Quorum => Limit::Timers,
        }
    }

    /// Records an event in the ghost, and checks the event.
    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        seen: NodeEvent<'_, Zab>,
        broken: &mut Vec<Violation>,
    ) {
        ghost::observe(self, ghost, seen, broken);
    }

    /// Returns whether `judge_step` checks each single step of a node.
    fn has_step_rules(&self) -> bool {
        self.checks_steps()
    }

    fn judge_step(&self, node: NodeId, before: Option<&Zab>, after: &Zab) -> Vec<Violation> {
        Vec::from_iter(before.and_then(|before| steps::judge(node, before, after)))
    }

    /// Uses n1's configuration for every node, because a view does not depend on the node's name.
    fn brief_view(&self, _: NodeId, machine: &Zab) -> View {
        machine.view(&self.config)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.default_properties()
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        self.selected_goals()
    }

    /// Returns whether a search should stop here. With the worst timing, an election never ends, so
    /// the setting `rounds` bounds the number of its rounds.
    fn is_beyond(&self, start: &Cluster<Self>, cluster: &Cluster<Self>) -> bool {
        latest_round(cluster) > latest_round(start) + u64::from(self.setting(&ROUNDS))
    }

    /// Checks that the nodes in `core`, which are up and connected, have caught up at the end of a
    /// simulation.
    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        register::left_behind(self, cluster, core, self.config.check_quorum)
    }

    /// Returns whether a leader must stay in office once all faults have ended. With `counter-max`,
    /// it need not: it steps down when its epoch has no zxids left.
    fn must_keep_leader(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        self.setting(&COUNTER_MAX) == 0 && self.must_progress(cluster, core)
    }

    /// Returns the part of a node's state that may grow with the number of operations.
    fn growth(&self, _: &[Operation]) -> Growth {
        register::growth(self.setting(&COMPACT_AFTER))
    }

    fn prefixes() -> Vec<Prefix<Self>> {
        prefixes::prefixes()
    }

    /// Lets a prefix end the wait for a better vote, so that it works with and without
    /// `settle-late`.
    fn settling_timer() -> Option<Timer> {
        Some(Timer::Settle)
    }

    /// Starts a search after the first election, where possible. That election has most of the
    /// states, and a separate system checks elections.
    fn usual_start(bounds: &Bounds) -> Option<&'static str> {
        let observers = bounds.setting(SETTINGS, OBSERVERS.name);
        let fits = bounds.nodes == 3 && observers == 0;
        (fits && A::BEGINS_BEHIND_ELECTION).then_some(prefixes::ESTABLISHED)
    }

    /// Returns the values from which each simulation chooses its settings at random. A repeated
    /// value is more likely.
    fn draws() -> SeedParams {
        SeedParams {
            settings: &[
                ("check-quorum", &[0, 1, 1]),
                ("settle-late", &[0, 1]),
                ("local-reads", &[0, 0, 1]),
                ("observers", &[0, 0, 0, 1]),
                ("counter-max", &[0, 0, 0, 4]),
                ("batch", &[1, 2, 8]),
                ("chunk", &[0, 1, 2, 4]),
                ("compact-after", &[0, 0, 3]),
                ("keep", &[0, 2]),
                ("cas", &[0, 1]),
                low_limits::DRAWN,
                // `rounds` only bounds searches, so seeds do not vary it.
                ("rounds", &[]),
            ],
            ..SeedParams::USUAL
        }
    }

    /// Returns whether a connected majority must take writes while other nodes keep some links.
    ///
    /// With four or more voters, it need not. A node that reaches only one peer can have the best
    /// vote. That peer passes the vote on, so all choose a node that never sees a quorum. With
    /// three voters, that node and its one peer already are a quorum.
    fn survives_partial_partitions(&self) -> bool {
        self.config.check_quorum && self.config.voters.len() <= 3
    }

    /// Returns whether the nodes in `core` must serve clients while all others are cut off. Without
    /// `check-quorum`, a leader waits forever for nodes that stop silently, so all nodes are
    /// needed.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        let waits_for_absent = !self.config.check_quorum && core.len() != cluster.size();
        !waits_for_absent && self.is_quorum(core.iter().copied())
    }

    fn describe(&self, _: NodeId, machine: &Zab, durable: &Durable) -> String {
        describe::node(machine, durable)
    }

    fn card(&self, _: NodeId, machine: &Zab, durable: &Durable) -> NodeCard {
        card::node(machine, durable)
    }

    fn describe_message(&self, message: &Message) -> String {
        describe::message(message)
    }
}

/// The object for the linearizability check: a register without the local reads. Those promise less
/// than a register, so they have their own properties.
#[derive(Clone, Copy, Debug)]
pub enum NonLocalReads {}

impl<A: Scope> Object<ZabModel<A>> for NonLocalReads {
    type Specification = <OneKey as Object<ZabModel<A>>>::Specification;

    fn specification() -> Self::Specification {
        <OneKey as Object<ZabModel<A>>>::specification()
    }

    fn call(system: &ZabModel<A>, operation: &Operation) -> Option<CallOf<ZabModel<A>>> {
        let is_local = system.reads_locally() && matches!(operation, Operation::Read { .. });
        OneKey::call(system, operation).filter(|_| !is_local)
    }

    fn returned(response: &Response<ZabModel<A>>) -> ReturnOf<ZabModel<A>> {
        <OneKey as Object<ZabModel<A>>>::returned(response)
    }
}

fn latest_round<A: Scope>(cluster: &Cluster<ZabModel<A>>) -> u64 {
    let rounds = cluster.nodes().map(|node| cluster.believed(node));
    rounds.map(|zab| zab.election().round()).max().unwrap_or(0)
}

/// Returns the clients' operations. With the setting `cas`, every second write is a cas.
fn plan_of(bounds: &Bounds) -> Vec<ClientOp<Operation>> {
    match bounds.setting(SETTINGS, CAS.name) {
        0 => register::plan_of_writes(bounds),
        _ => register::plan(bounds),
    }
}

impl register::HasAnswer for crate::Reply {
    fn answer(&self) -> &tribunal_machine::object::Answer {
        &self.answer
    }
}

/// Returns the model of all of Zab. It is compiled here, so that other crates need not compile it.
pub fn system() -> Box<dyn System> {
    erased::<ZabSystem>()
}

/// Returns the model of Zab's elections. It is compiled here, so that other crates need not compile
/// it.
pub fn elections() -> Box<dyn System> {
    erased_as::<ZabElectionSystem, ZabSystem>()
}

#[doc(hidden)] // former names
pub use self::{NonLocalReads as UnlessLocal, Scope as Aspect};
