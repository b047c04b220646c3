//! The model of Zab: its settings, clients, properties and searches, for the model checker and the
//! simulator.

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
    /// The commands of the extra clients that the setting `limit` adds. That setting lowers all
    /// thresholds of size and number, so that a small search reaches them.
    further: Vec<Call>,
    /// True if only elections are checked, whatever the scope `A`.
    is_election_only: bool,
    scope: PhantomData<A>,
}

/// All of Zab.
pub type ZabSystem = ZabModel<Whole>;
/// Zab's elections.
pub type ZabElectionSystem = ZabModel<Elections>;

impl From<ZabElectionSystem> for ZabSystem {
    fn from(elections: ZabElectionSystem) -> Self {
        ZabModel {
            config: elections.config,
            is_election_only: true,
            ..Self::new(&elections.bounds, None)
        }
    }
}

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
    fn setting(&self, setting: &Setting) -> u8 {
        self.bounds.setting(SETTINGS, setting.name)
    }

    fn checks_only_elections(&self) -> bool {
        // The only scope that is a part of another system is `Elections`.
        self.is_election_only || A::PART_OF.is_some()
    }

    /// Returns whether the properties about *beliefs*, which compare what a node assumes of another
    /// with the truth, are checked only if `--property` names them. A false belief fails early, and
    /// would end the search before a seeded bug does the harm that the catalogue lists.
    fn waits_for_harm(&self) -> bool {
        self.config.bug.is_some()
    }

    /// Returns whether liveness is checked by default. A cluster that has lost data to a seeded bug
    /// may never recover either. Showing that takes far longer than showing the loss, so with a
    /// safety bug, liveness is checked only on request.
    fn judges_liveness(&self) -> bool {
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

    /// Returns whether the ghost records all votes, which adds 50% to the states of an election.
    /// The generated searches can afford that, and they have `settle-late` on, as real servers do.
    fn records_votes(&self) -> bool {
        self.config.settles_late
    }

    fn is_requested(&self, call: &Call) -> bool {
        self.requested.contains(call) || self.further.contains(call)
    }

    fn reads_locally(&self) -> bool {
        self.setting(&LOCAL_READS) > 0
    }

    /// The transaction that the client of a local read has seen before: none for the first client,
    /// and the first transaction for the others.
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

fn first_config(bounds: &Bounds, bug: Option<Wrong>) -> Config {
    let set = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    let given = |setting| Some(set(setting)).filter(|given| *given > 0);
    let voters = bounds.nodes - set(&OBSERVERS);
    let low = LowLimits::of(bounds, SETTINGS);
    let usual = Config::new(NodeId(1), (1..=voters).map(NodeId));
    Config {
        observers: (voters + 1..=bounds.nodes).map(NodeId).collect(),
        settles_late: set(&SETTLE_LATE) > 0,
        check_quorum: set(&CHECK_QUORUM) > 0,
        counter_max: given(&COUNTER_MAX).map_or(u32::MAX, u32::from),
        batch_max: set(&BATCH).into(),
        chunk_max: set(&CHUNK).max(1).into(),
        compact_after: given(&COMPACT_AFTER).map(u64::from),
        // The public `Config` cannot get a new field, so spare high bits of `compact_keep` hold the
        // low limits.
        compact_keep: low.limits.mark(set(&KEEP).into()),
        sessions_max: low.sessions_max(usual.sessions_max),
        sessions_founding: founding_sessions(bounds),
        bug,
        ..usual
    }
}

/// Returns the number of sessions that are open from the start. `chunk=0` needs at least one:
/// without a session, a snapshot of the one key has a single part.
fn founding_sessions(bounds: &Bounds) -> u64 {
    let least = u64::from(bounds.setting(SETTINGS, CHUNK.name) == 0);
    let further = LowLimits::of(bounds, SETTINGS).founding_sessions();
    register::sessions_used(bounds).max(least).max(further)
}

impl<A: Scope> ModelSystem for ZabModel<A> {
    type Machine = Zab;
    type Operation = Operation;
    type Object = NonLocalReads;
    type Ghost = Ghost;

    const NAME: &'static str = A::NAME;
    const ABOUT: &'static str = A::ABOUT;
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    const PART_OF: Option<&'static str> = A::PART_OF;
    /// The budget is enough to combine every pair of features. The last pair is a write with a
    /// snapshot in chunks.
    const GENERATED_STATES: Option<u64> = match A::PART_OF {
        None => Some(5_000_000),
        Some(_) => None,
    };
    const UNSEARCHED: Option<&'static str> = Some(
        "reads of a second key, retries after the end of a session, most pairs with settle-late, most \
         links that break during a disk write",
    );
    const HAS_LONG_SEEDS: bool = A::PART_OF.is_none();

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
        match A::PART_OF {
            None => features::bases(),
            Some(_) => features::election_bases(),
        }
    }

    fn server_settings() -> &'static [(&'static str, u8)] {
        features::SERVER_SETTINGS
    }

    fn features() -> Vec<Feature> {
        match A::PART_OF {
            None => features::features(),
            Some(_) => features::election_features(),
        }
    }

    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        features::shows(&self.config, feature, cluster)
    }

    fn exemption(property: &str) -> Option<&'static str> {
        liveness::exemption(property)
    }

    fn needs(property: &str) -> &'static [(Limit, u8)] {
        match property {
            "Snapshot Integrity" => &[(Limit::Compactions, 1)],
            "Local Reads" => &[(Limit::Reads, 1)],
            "Session Order" => &[(Limit::Reads, 2)],
            GOES_ON => &[(Limit::Halts, 1)],
            _ => &[],
        }
    }

    fn is_lasting(property: &str) -> bool {
        property == register::REPLICA_AGREEMENT
    }

    /// Returns the properties that are checked only if `--property` names them.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        // In a search, this follows from Whoever Is Healed Catches Up.
        let mut all = vec![Property::left_behind(
            |_, _| true,
            liveness::election_bounds,
        )];
        if !self.judges_liveness() {
            all.extend(liveness::properties());
        }
        if self.waits_for_harm() {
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
        let set = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
        let (nodes, observers) = (bounds.nodes, set(&OBSERVERS));
        if observers >= nodes {
            return Some(format!(
                "expected observers to be less than the {nodes} nodes, not {observers}"
            ));
        }
        if nodes == 1 && bounds.get(Limit::Elections) == 0 {
            return Some("a single node leads only after a timeout: add --elections 1".to_owned());
        }
        register::refuses_compaction(set(&COMPACT_AFTER), set(&KEEP))
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let plan = plan_of(bounds).into_iter().enumerate();
        let wanted = plan.map(|(index, it)| register::logged_call(bounds, index, &it.operation));
        let further = LowLimits::of(bounds, SETTINGS).calls().into_iter();
        ZabModel {
            is_election_only: false,
            scope: PhantomData,
            bounds: *bounds,
            config: first_config(bounds, bug.and_then(Wrong::named)),
            first_store: Store::new(founding_sessions(bounds)),
            requested: wanted.collect(),
            further: further.map(|(call, _)| call).collect(),
        }
    }

    fn config(&self, node: NodeId) -> Config {
        Config {
            id: node,
            ..self.config.clone()
        }
    }

    fn plan(&self) -> Vec<ClientOp<Operation>> {
        plan_of(&self.bounds)
    }

    /// A read is a transaction, too, unless it is local.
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

    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        seen: NodeEvent<'_, Zab>,
        broken: &mut Vec<Violation>,
    ) {
        ghost::observe(self, ghost, seen, broken);
    }

    fn has_step_rules(&self) -> bool {
        // Checks of elections leave out the rules about single steps. They are the checks that do
        // not begin after an election.
        A::BEGINS_BEHIND_ELECTION && !self.is_election_only
    }

    fn judge_step(&self, node: NodeId, before: Option<&Zab>, after: &Zab) -> Vec<Violation> {
        Vec::from_iter(before.and_then(|before| steps::judge(node, before, after)))
    }

    /// A view does not depend on the name in the configuration.
    fn brief_view(&self, _: NodeId, machine: &Zab) -> View {
        machine.view(&self.config)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = if self.is_election_only {
            scope::election_properties()
        } else {
            A::properties()
        };
        if !self.waits_for_harm() {
            all.extend(beliefs::properties(self));
        }
        if self.judges_liveness() {
            all.extend(liveness::properties());
        }
        all
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        match self.is_election_only {
            true => scope::election_goals(),
            false => A::goals(),
        }
    }

    /// With the worst timing, nodes may never agree, so the number of rounds is bounded.
    fn is_beyond(&self, start: &Cluster<Self>, cluster: &Cluster<Self>) -> bool {
        latest_round(cluster) > latest_round(start) + u64::from(self.setting(&ROUNDS))
    }

    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        register::left_behind(self, cluster, core, self.config.check_quorum)
    }

    /// False with `counter-max`: a leader steps down when its counter is used up.
    fn must_keep_leader(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        self.setting(&COUNTER_MAX) == 0 && self.must_progress(cluster, core)
    }

    fn growth(&self, _: &[Operation]) -> Growth {
        register::growth(self.setting(&COMPACT_AFTER))
    }

    fn prefixes() -> Vec<Prefix<Self>> {
        prefixes::prefixes()
    }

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

    /// True only for up to three voters: among three, the best candidate has a quorum as soon as
    /// one other voter hears of it.
    fn survives_partial_partitions(&self) -> bool {
        self.config.check_quorum && self.config.voters.len() <= 3
    }

    /// A leader that does not check its quorum waits forever for nodes that stop silently.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        let asks = self.config.check_quorum;
        (asks || core.len() == cluster.size()) && self.is_quorum(core.iter().copied())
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
