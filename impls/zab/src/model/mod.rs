//! Zab as a system for `tribunal check` and `tribunal simulate`.
//!
//! The model checker supplies the network, the disks and the faults. `ZabModel` supplies the rest,
//! by implementing `ModelSystem`: the nodes' configurations, the requests of clients and operators,
//! the properties, and the searches.
//!
//! # Two systems
//!
//! `zab` is all of Zab. `zab-election` is the same state machine without clients, and with only the
//! properties of elections. The type parameter `A`, the *scope*, supplies the name, bounds and
//! properties of each. The search is generic and slow to compile. So before it searches, a model of
//! the elections is converted to the type of the whole system. That makes three cases:
//!
//! | model | type | `is_converted` | checks |
//! |---|---|---|---|
//! | `zab` | `ZabModel<Whole>` | false | everything |
//! | `zab-election`, as it is created | `ZabModel<Elections>` | false | only elections |
//! | `zab-election`, as it is searched | `ZabModel<Whole>` | true | only elections |
//!
//! `IS_WHOLE` tells the two types apart, and `checks_only_elections` the two systems.
//!
//! # Searches
//!
//! A default check runs the predefined searches (`profiles`). It then *generates* further ones, by
//! adding *features*, which are settings or kinds of events, to minimal searches (`bases`). Each
//! state of a search includes the *ghost*: a record of past events, such as proposals and
//! deliveries.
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
mod steps;

use std::marker::PhantomData;

use crate::{Config, Durable, Message, Request, Timer, Wrong, Zab, Zxid};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Machine, NodeId, Outcome, View};
use tribunal_machine::object::{Call, Operation, Store};
use tribunal_machine::quorum::majority;

use self::ghost::Ghost;
pub use self::scope::{Elections, Scope, Whole};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::card::NodeCard;
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits::{self, LIMIT, LowLimits};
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
    /// The commands that the setting `limit` adds. That setting lowers a server's thresholds, so
    /// that a store with a few keys counts as large. But the ordinary clients use only one key. So
    /// these commands write other keys, and open client sessions.
    extra_calls: Vec<Call>,
    /// True if this model was converted from the scope `Elections`. It then checks only elections,
    /// although `A` is `Whole`.
    is_converted: bool,
    scope: PhantomData<A>,
}

/// All of Zab.
pub type ZabSystem = ZabModel<Whole>;
/// Zab's elections.
pub type ZabElectionSystem = ZabModel<Elections>;

/// Converts a model of the elections to the type of the whole system, so that the search is
/// compiled only once for both. The seeded bug comes along in `config`.
impl From<ZabElectionSystem> for ZabSystem {
    fn from(elections: ZabElectionSystem) -> Self {
        ZabModel {
            config: elections.config,
            is_converted: true,
            ..Self::new(&elections.bounds, None)
        }
    }
}

// Each row has a setting's name, its default, its range and its description.
//
// `CHUNK`: a snapshot has one *part* for each key, and one for each client session. A store with
// one key and no session would always fit into one message. So the value 0 means one part in each
// message, and also opens a session that no client uses.
settings! {
    const SETTINGS = [
        CHECK_QUORUM = "check-quorum", 0 in 0..=1:
            "a leader that cannot reach a quorum gives up its role, 0 or 1";
        SETTLE_LATE = "settle-late", 0 in 0..=1:
            "once a quorum agrees on a leader, wait a little for a better vote, 0 or 1";
        OBSERVERS = "observers", 0 in 0..=8:
            "number of nodes, the last ones, that receive what is committed, but never vote";
        ROUNDS = "rounds", 1 in 0..=255:
            "number of election rounds that a check covers beyond the first ones";
        LOCAL_READS = "local-reads", 0 in 0..=1:
            "every node answers reads from its own copy of the data, 0 or 1";
        COUNTER_MAX = "counter-max", 0 in 0..=255:
            "number of proposals after which a leader must begin a new epoch; 0 for no limit";
        BATCH = "batch", 2 in 1..=255:
            "largest number of transactions of a history in one message";
        CHUNK = "chunk", 2 in 0..=255:
            "largest number of parts of a snapshot in one message, and of such messages in flight; 0 for one part and an idle session, so that every snapshot takes several messages";
        COMPACT_AFTER = "compact-after", 0 in 0..=255:
            "number of committed transactions after which a node compacts its history; 0 for never";
        KEEP = "keep", 0 in 0..=255:
            "number of committed transactions that such a compaction leaves";
        CAS = "cas", 0 in 0..=1:
            "every second write is a compare-and-swap, 0 or 1";
    ], LIMIT;
}

impl<A: Scope> ZabModel<A> {
    /// True for the scope `Whole`. Only `Elections` is a part of another system.
    const IS_WHOLE: bool = A::PART_OF.is_none();

    fn setting(&self, setting: &Setting) -> u8 {
        self.bounds.setting(SETTINGS, setting.name)
    }

    /// Returns whether this is a model of `zab-election`, converted or not.
    fn checks_only_elections(&self) -> bool {
        self.is_converted || !Self::IS_WHOLE
    }

    /// Returns whether the properties about *beliefs* are checked by default. They compare what a
    /// node assumes of another with the truth. A search ends at its first violation, and with a
    /// seeded bug, a false belief would end it before the bug does the harm that it is known for.
    /// So these properties are then checked only if `--property` names them.
    fn checks_beliefs(&self) -> bool {
        self.config.bug.is_none()
    }

    /// Returns whether liveness is checked by default. A cluster that has lost data to a seeded bug
    /// may never recover either. Showing that takes far longer than showing the loss, so with a
    /// safety bug, liveness is checked only on request.
    fn checks_liveness(&self) -> bool {
        // `Wrong` is the enum of seeded bugs. Each bug names the property that it violates.
        let is_chosen =
            |bug: &&Bug| Wrong::named(bug.name).is_some_and(|rule| self.config.breaks(rule));
        let chosen = A::BUGS.iter().find(is_chosen);
        // The protocol is still safe if there is no seeded bug, or if the bug breaks only liveness.
        let is_safe = chosen.is_none_or(|bug| {
            let all = liveness::properties::<A>();
            all.iter().any(|property| property.name == bug.property)
        });
        is_safe && !self.checks_only_elections()
    }

    /// Returns whether the ghost records all votes. That adds 50% to the states of an election,
    /// which the generated searches can afford. The recording has no setting of its own, but
    /// follows `settle-late`: the generated searches have that on, as real servers do, and most
    /// predefined searches have it off.
    fn records_votes(&self) -> bool {
        self.config.settles_late
    }

    /// Returns whether any client may have requested this command.
    fn is_requested(&self, call: &Call) -> bool {
        self.requested.contains(call) || self.extra_calls.contains(call)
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

/// Returns the configuration of n1 for these bounds and this seeded bug.
fn first_config(bounds: &Bounds, bug: Option<Wrong>) -> Config {
    let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    let unless_zero = |setting| Some(value_of(setting)).filter(|value| *value > 0);
    let voters = bounds.nodes - value_of(&OBSERVERS);
    // The effects of the setting `limit`.
    let low = LowLimits::of(bounds, SETTINGS);
    let server = Config::new(NodeId(1), (1..=voters).map(NodeId));
    Config {
        observers: (voters + 1..=bounds.nodes).map(NodeId).collect(),
        settles_late: value_of(&SETTLE_LATE) > 0,
        check_quorum: value_of(&CHECK_QUORUM) > 0,
        counter_max: unless_zero(&COUNTER_MAX).map_or(u32::MAX, u32::from),
        batch_max: value_of(&BATCH).into(),
        chunk_max: value_of(&CHUNK).max(1).into(),
        compact_after: unless_zero(&COMPACT_AFTER).map(u64::from),
        // The public `Config` cannot get a new field for the lowered thresholds. So `mark` puts
        // them into the unused upper bits of this number.
        compact_keep: low.limits.mark(value_of(&KEEP).into()),
        sessions_max: low.sessions_max(server.sessions_max),
        sessions_founding: founding_sessions(bounds),
        bug,
        ..server
    }
}

/// Returns the number of client sessions that the store has from the start. By its session, the
/// store recognises a client's retry.
fn founding_sessions(bounds: &Bounds) -> u64 {
    let for_chunks = u64::from(bounds.setting(SETTINGS, CHUNK.name) == 0);
    let for_extra_calls = LowLimits::of(bounds, SETTINGS).founding_sessions();
    let for_clients = register::sessions_used(bounds);
    for_clients.max(for_chunks).max(for_extra_calls)
}

impl<A: Scope> ModelSystem for ZabModel<A> {
    type Machine = Zab;
    type Operation = Operation;
    type Object = NonLocalReads;
    type Ghost = Ghost;

    const NAME: &'static str = A::NAME;
    const ABOUT: &'static str = A::ABOUT;
    /// Promises that no property notices the shortcuts by which a search skips redundant states.
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    const PART_OF: Option<&'static str> = A::PART_OF;
    /// The number of states that all generated searches together may use. For `zab`, it is enough
    /// to search every pair of features, up to the last one: a write with a snapshot in chunks. The
    /// elections keep the checker's default.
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

    fn profiles() -> Vec<Profile> {
        A::profiles()
    }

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
            GOES_ON => &[(Limit::Halts, 1)],
            _ => &[],
        }
    }

    /// Returns whether a violation persists for many steps, so that a simulation need check the
    /// property only now and then.
    fn is_lasting(property: &str) -> bool {
        property == register::REPLICA_AGREEMENT
    }

    /// Returns the properties that are checked only if `--property` names them.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        // This is the property "Nothing Is Left Behind", for every state. A search normally does
        // without it, because it checks the stronger property "Whoever Is Healed Catches Up".
        let mut all = vec![Property::left_behind(
            |_, _| true,
            liveness::election_bounds,
        )];
        if !self.checks_liveness() {
            all.extend(liveness::properties());
        }
        if !self.checks_beliefs() {
            all.extend(beliefs::properties(self));
        }
        all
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
        let extra_calls = LowLimits::of(bounds, SETTINGS).calls().into_iter();
        ZabModel {
            is_converted: false,
            scope: PhantomData,
            bounds: *bounds,
            config: first_config(bounds, bug.and_then(Wrong::named)),
            first_store: Store::new(founding_sessions(bounds)),
            requested: requested.collect(),
            extra_calls: extra_calls.map(|(call, _)| call).collect(),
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

    /// Returns the requests that an operator may send at any time: a compaction, and `extra_calls`.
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

    /// Returns whether `judge_step` checks each single step of a node. It does for `zab`, and not
    /// for `zab-election`.
    fn has_step_rules(&self) -> bool {
        // Only the scope `Whole` begins its searches after an election.
        let is_whole_scope = A::BEGINS_BEHIND_ELECTION;
        is_whole_scope && !self.is_converted
    }

    fn judge_step(&self, node: NodeId, before: Option<&Zab>, after: &Zab) -> Vec<Violation> {
        Vec::from_iter(before.and_then(|before| steps::judge(node, before, after)))
    }

    /// Uses n1's configuration for every node, because a view does not depend on the node's name.
    fn brief_view(&self, _: NodeId, machine: &Zab) -> View {
        machine.view(&self.config)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        // A converted model has the scope `Whole`, so `A` would give it the wrong list. The same
        // holds in `goals`.
        let mut all = if self.is_converted {
            scope::election_properties()
        } else {
            A::properties()
        };
        if self.checks_beliefs() {
            all.extend(beliefs::properties(self));
        }
        if self.checks_liveness() {
            all.extend(liveness::properties());
        }
        all
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        match self.is_converted {
            true => scope::election_goals(),
            false => A::goals(),
        }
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
