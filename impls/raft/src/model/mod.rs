//! Raft as a system for `tribunal check` and `tribunal simulate`.
//!
//! The model checker supplies the network, the disks and the faults. `RaftModel` supplies the rest,
//! by implementing `ModelSystem`: the nodes' configurations, the requests of clients and operators,
//! the properties, and the searches.
//!
//! # Two systems
//!
//! `raft` is all of Raft. `raft-election` is the same state machine without clients, and with only
//! the properties of elections. The type parameter `A`, the *scope*, supplies the name, bounds and
//! properties of each. The search is generic and slow to compile. So before it searches, a model of
//! the elections is converted to the type of the whole system. That makes three cases:
//!
//! | model | type | `is_converted` | checks |
//! |---|---|---|---|
//! | `raft` | `RaftModel<Whole>` | false | everything |
//! | `raft-election`, as it is created | `RaftModel<Elections>` | false | only elections |
//! | `raft-election`, as it is searched | `RaftModel<Whole>` | true | only elections |
//!
//! # Which properties are checked
//!
//! A search ends at its first violation. With a seeded bug, that should be a violation of the
//! property that the bug is known to break. So two groups of properties, which could fail earlier,
//! are then checked only if `--property` names them:
//!
//! - the properties that compare a node's *beliefs* about other nodes with the truth
//!   (`checks_beliefs`);
//! - liveness (`checks_liveness`).
//!
//! # Modules
//!
//! This file has the settings, the nodes' configuration (`first_config`), and the implementation of
//! `ModelSystem`, which mostly delegates:
//!
//! | module | holds |
//! |---|---|
//! | `scope` | the two systems |
//! | `properties`, `steps`, `beliefs`, `liveness` | the properties of states, of single steps, of beliefs, and of recovery |
//! | `addresses` | the addresses of added nodes, and their properties |
//! | `ghost` | the record of past events that the nodes themselves forget |
//! | `profiles`, `features`, `prefixes` | the predefined searches, the building blocks of generated ones, and their prefixes |
//! | `dead_messages` | the messages that a search may drop |
//! | `describe`, `card` | the texts for counterexamples, and the pictures for `tribunal explore` |

mod addresses;
mod beliefs;
mod card;
mod dead_messages;
mod describe;
mod features;
mod ghost;
mod liveness;
mod prefixes;
mod profiles;
mod properties;
mod scope;
mod steps;

use std::collections::BTreeSet;
use std::marker::PhantomData;

use crate::bugs::{IGNORES_SILENCE, LATER_BUGS};
use crate::{
    Change, Command, Config, Durable, Entry, Membership, Message, Raft, Request, Timer, Wrong,
};
use tribunal_machine::bugs::Bug;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::machine::{NodeId, Outcome, View};
use tribunal_machine::object::{Operation, Store};

use self::ghost::Ghost;
pub use self::scope::{Elections, Scope, Whole};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::card::NodeCard;
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits::{self, LIMIT, LowLimits};
use tribunal_search::register;
use tribunal_search::registry::{System, erased, erased_as};
use tribunal_search::system::{
    Administration, ClientOp, Draft, Goal, Growth, Judgement, ModelSystem, NodeEvent, Prefix,
    Property, Response, SeedParams, Violation, WorkloadOp,
};

/// Raft within bounds, either all of it or only its elections.
#[derive(Clone, Debug)]
pub struct RaftModel<A: Scope> {
    bounds: Bounds,
    /// The configuration of n1. The other nodes differ only in their names. The exception is a
    /// *spare*, which starts outside the cluster, and knows no voters.
    config: Config,
    /// The store before the first entry.
    first_store: Store,
    /// True if this model was converted from the scope `Elections`. It then checks only elections,
    /// although `A` is `Whole`.
    is_converted: bool,
    scope: PhantomData<A>,
}

/// All of Raft.
pub type RaftSystem = RaftModel<Whole>;
/// Raft's elections.
pub type RaftElectionSystem = RaftModel<Elections>;

/// Converts a model of the elections to the type of the whole system, so that the search is
/// compiled only once for both. The seeded bug comes along in `config`.
impl From<RaftElectionSystem> for RaftSystem {
    fn from(elections: RaftElectionSystem) -> Self {
        RaftModel {
            config: elections.config,
            is_converted: true,
            ..Self::new(&elections.bounds, None)
        }
    }
}

// Each row has a setting's name, its default, its range and its description.
//
// `ADDRESSES`: an operator who adds a spare may mistype its address. With 2, the model tries both
// the right address and a wrong one.
//
// `LIMIT` is shared with other systems. It lowers a server's thresholds for large stores and long
// queues, so that a small search reaches them.
settings! {
    const SETTINGS = [
        PRE_VOTE = "pre-vote", 0 in 0..=1:
            "hold a pre-vote before each election, 0 or 1";
        CHECK_QUORUM = "check-quorum", 0 in 0..=1:
            "a leader that cannot reach a majority steps down, 0 or 1";
        BATCH = "batch", 2 in 1..=255:
            "largest number of entries in one append";
        SPARES = "spares", 0 in 0..=15:
            "number of nodes, the last ones, that are not members at first";
        CHUNK = "chunk", 2 in 1..=255:
            "largest number of parts of a snapshot in one message";
        SESSIONS = "sessions", 0 in 0..=255:
            "number of idle client sessions that are open from the start";
        COMPACT_AFTER = "compact-after", 0 in 0..=255:
            "number of committed entries after which a node compacts its log, 0 for never";
        KEEP = "keep", 0 in 0..=255:
            "number of committed entries that such a compaction leaves in the log";
        COUNT_SILENCE = "count-silence", 0 in 0..=1:
            "a leader counts unanswered heartbeats, and refuses changes that need a silent node, 0 or 1";
        ADDRESSES = "addresses", 2 in 1..=2:
            "number of addresses with which a spare can be added; the second is a typing error";
    ], LIMIT;
}

impl<A: Scope> RaftModel<A> {
    fn setting(&self, setting: &Setting) -> u8 {
        self.bounds.setting(SETTINGS, setting.name)
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<A> {
        (1..=self.bounds.nodes).map(NodeId)
    }

    /// Returns whether this is a model of `raft-election`, converted or not.
    fn checks_only_elections(&self) -> bool {
        // The only scope that is a part of another system is `Elections`.
        self.is_converted || A::PART_OF.is_some()
    }

    /// Returns whether the model records each node's votes, and checks them. Only `raft-election`
    /// does.
    fn checks_votes(&self) -> bool {
        A::JUDGES_VOTES || self.is_converted
    }

    /// Returns whether the properties about beliefs are checked by default. They are, unless a
    /// seeded bug of the enum `Wrong` is on. A bug that is newer than that enum is not in
    /// `config.bug` (see `first_config`), and so leaves them on.
    fn checks_beliefs(&self) -> bool {
        self.config.bug.is_none()
    }

    /// Returns whether the liveness properties of the whole system are checked by default.
    fn checks_liveness(&self) -> bool {
        !self.checks_only_elections() && !self.has_safety_bug()
    }

    /// Returns whether the catalogue lists the seeded bug as breaking one of `A::properties`. For
    /// the whole system, those are the safety properties.
    fn has_safety_bug(&self) -> bool {
        let is_chosen =
            |bug: &&Bug| Wrong::named(bug.name).is_some_and(|rule| self.config.breaks(rule));
        let chosen = A::BUGS.iter().find(is_chosen);
        chosen.is_some_and(|bug| {
            A::properties()
                .iter()
                .any(|safety| safety.name == bug.property)
        })
    }

    /// Returns whether `node` starts outside the cluster, and can be added later.
    fn is_spare(&self, node: NodeId) -> bool {
        !self.first_voters().contains(&node)
    }

    /// Returns the requests to add a node, with their descriptions. All nodes know the addresses of
    /// the first members, so only a spare is added with an address.
    fn additions(&self, node: NodeId) -> Vec<(Request, String)> {
        if !self.is_spare(node) {
            let request = Request::Reconfigure(Change::AddLearner(node));
            return vec![(request, format!("add {node} as a learner"))];
        }

        let addition = |address| {
            let about = format!("add {node} as a learner at {address}");
            (Request::add_learner_at(node, address), about)
        };
        let offered = &addresses::addresses_of(node)[..self.setting(&ADDRESSES).into()];
        offered.iter().copied().map(addition).collect()
    }

    /// The voters of the first membership.
    fn first_voters(&self) -> &BTreeSet<NodeId> {
        &self.config.voters
    }
}

/// Returns the configuration of n1 for these bounds and this seeded bug.
fn first_config(bounds: &Bounds, bug: Option<&str>) -> Config {
    let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    // At least one node must be a voter.
    let spares = value_of(&SPARES).min(bounds.nodes - 1);
    let server_defaults = Config::new(NodeId(1), (1..=bounds.nodes - spares).map(NodeId));
    // The effects of the setting `LIMIT`.
    let low = LowLimits::of(bounds, SETTINGS);
    let sessions = register::sessions_used(bounds) + u64::from(value_of(&SESSIONS));

    // The public `Config` cannot get new fields. So newer options, such as the lowered thresholds,
    // go into the upper bits of `compact_keep`. Each call of `mark` below sets some of those bits.
    let mut keep = low.limits.mark(value_of(&KEEP).into());
    // A server's leader counts unanswered heartbeats. By default, the model does not: counting only
    // makes a leader refuse more changes, and multiplies the number of states. `IGNORES_SILENCE`
    // turns the counting off. It is harmless, although it has the type of a bug.
    if value_of(&COUNT_SILENCE) == 0 {
        keep = IGNORES_SILENCE.mark(keep);
    }
    // A seeded bug that is newer than the public enum `Wrong` has no variant in it.
    if let Some(later_bug) = LaterBug::named(LATER_BUGS, bug) {
        keep = later_bug.mark(keep);
    }

    Config {
        pre_vote: value_of(&PRE_VOTE) > 0,
        check_quorum: value_of(&CHECK_QUORUM) > 0,
        batch_max: value_of(&BATCH) as usize,
        chunk_max: value_of(&CHUNK) as usize,
        compact_after: Some(value_of(&COMPACT_AFTER).into()).filter(|after| *after > 0),
        compact_keep: keep,
        sessions_max: low.sessions_max(server_defaults.sessions_max),
        // The client sessions that are open from the start.
        sessions_founding: sessions.max(low.founding_sessions()),
        bug: bug.and_then(Wrong::named),
        ..server_defaults
    }
}

/// The membership that an entry sets, if it sets one.
fn membership_in(entry: &Entry) -> Option<&Membership> {
    match &entry.command {
        Command::Configure(membership) => Some(membership),
        _ => None,
    }
}

impl<A: Scope> ModelSystem for RaftModel<A> {
    type Machine = Raft;
    type Operation = Operation;
    type Object = register::OneKey;
    type Ghost = Ghost;

    const NAME: &'static str = A::NAME;
    const ABOUT: &'static str = A::ABOUT;
    /// Promises that no property notices the shortcuts by which a search skips redundant states.
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    const PART_OF: Option<&'static str> = A::PART_OF;
    const GENERATED_STATES: Option<u64> = Some(features::BUDGET);
    const UNSEARCHED: Option<&'static str> =
        Some("reads of a second key, retries after the end of a session");
    /// For the whole system, every hundredth simulation has about 200 operations.
    const HAS_LONG_SEEDS: bool = A::PART_OF.is_none();

    fn default_bounds() -> Bounds {
        A::default_bounds()
    }

    fn wide_bounds() -> Bounds {
        A::wide_bounds()
    }

    /// Returns the predefined searches.
    fn profiles() -> Vec<Profile> {
        A::profiles()
    }

    /// Returns the minimal searches from which a default check generates further ones, by adding
    /// *features*: kinds of events, or settings. For the elections, the list is empty, so the check
    /// derives such searches from the default bounds.
    fn bases() -> Vec<Profile> {
        match A::PART_OF {
            None => features::bases(),
            Some(_) => Vec::new(),
        }
    }

    fn server_settings() -> &'static [(&'static str, u8)] {
        features::SERVER_SETTINGS
    }

    fn features() -> Vec<Feature> {
        features::features()
    }

    /// Returns whether a feature has had an effect in this state.
    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        features::shows(self, feature, cluster)
    }

    /// Describes the cases in which a property is not checked, for the report.
    fn exemption(property: &str) -> Option<&'static str> {
        liveness::exemption(property)
    }

    /// Returns the bounds below which a property cannot fail, and is reported as not tested.
    fn needs(property: &str) -> &'static [(Limit, u8)] {
        match property {
            "Snapshot Integrity" => &[(Limit::Compactions, 1)],
            "Reads Wait for a Majority" => &[(Limit::Reads, 1)],
            "One Change at a Time"
            | "A Removed Leader Steps Down"
            | steps::ADDRESS_STAYS
            | addresses::KNOWN => &[(Limit::Changes, 1)],
            _ => &[],
        }
    }

    /// Returns whether a violation persists for many steps, so that a simulation need check the
    /// property only now and then.
    fn is_lasting(property: &str) -> bool {
        [
            "Log Matching",
            "Leader Completeness",
            register::REPLICA_AGREEMENT,
        ]
        .contains(&property)
    }

    /// Returns the properties that are checked only if `--property` names them: those that
    /// `properties` leaves out.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        let mut all = Vec::new();
        if !self.checks_beliefs() {
            all.extend(beliefs::properties(self));
        }
        if !self.checks_liveness() {
            all.extend(liveness::properties());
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
        register::refuses_compaction(value_of(&COMPACT_AFTER), value_of(&KEEP))
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let config = first_config(bounds, bug);
        RaftModel {
            bounds: *bounds,
            first_store: Store::new(config.sessions_founding),
            config,
            is_converted: false,
            scope: PhantomData,
        }
    }

    fn config(&self, node: NodeId) -> Config {
        let mut config = self.config.clone();
        config.id = node;
        if self.is_spare(node) {
            config.voters.clear();
        }
        config
    }

    /// Returns the clients' operations in a search: writes and reads of a single register.
    fn plan(&self) -> Vec<ClientOp<Operation>> {
        register::plan(&self.bounds)
    }

    /// Converts a workload's random operation for a simulation, which uses it instead of the plan.
    fn adopt(&mut self, _: usize, drawn: &WorkloadOp) -> Option<Operation> {
        register::adopt(drawn)
    }

    fn request(&self, index: usize, operation: &Operation) -> Request {
        match *operation {
            Operation::Read { key } => Request::Read { key },
            _ => Request::Call(register::call(&self.bounds, index, operation)),
        }
    }

    /// Returns the requests that an operator may send at any time, each with the bound that it uses
    /// up.
    fn administration(&self) -> Vec<Administration<Raft>> {
        let ask = |limit, request, about| Administration {
            limit,
            request,
            about,
        };
        let change = |change, about| ask(Limit::Changes, Request::Reconfigure(change), about);
        let compact = "compact your log".to_owned();
        let mut requests = vec![ask(Limit::Compactions, Request::Compact, compact)];
        // With `LIMIT`, a store of a few keys counts as large. These requests add such keys.
        requests.extend(LowLimits::of(&self.bounds, SETTINGS).requests(Request::Call));
        for node in self.nodes() {
            let transfer = format!("transfer the leadership to {node}");
            for (request, about) in self.additions(node) {
                requests.push(ask(Limit::Changes, request, about));
            }
            requests.extend([
                change(Change::Promote(node), format!("let {node} vote")),
                change(Change::Remove(node), format!("remove {node}")),
                ask(Limit::Transfers, Request::Transfer(node), transfer),
            ]);
        }
        requests
    }

    fn outcome(&self, _: &Operation, outcome: Outcome<Response<Self>>) -> Outcome<Response<Self>> {
        register::outcome(outcome)
    }

    fn timer_limit(&self, timer: Timer) -> Limit {
        match timer {
            Timer::Election => Limit::Elections,
            Timer::Heartbeat | Timer::Quorum | Timer::Transfer => Limit::Timers,
        }
    }

    /// Records an event in the *ghost*, the model's memory of past events, and checks the event.
    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        event: NodeEvent<'_, Raft>,
        broken: &mut Vec<Violation>,
    ) {
        ghost::observe(self, ghost, event, broken);
    }

    fn has_step_rules(&self) -> bool {
        true
    }

    /// Checks the rules about a single step of a node. A check of elections has only the rule about
    /// votes. `before` is `None` if the node has just started, and there is nothing to compare.
    fn judge_step(&self, node: NodeId, before: Option<&Raft>, after: &Raft) -> Vec<Violation> {
        let only_votes = self.checks_votes();
        before.map_or(Vec::new(), |before| {
            steps::judge(only_votes, node, before, after)
        })
    }

    fn brief_view(&self, _: NodeId, machine: &Raft) -> View {
        machine.view_without_members()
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
        let mut goals = match self.is_converted {
            true => scope::election_goals(),
            false => A::goals(),
        };
        if self.bounds.nodes == 1 {
            // Drop the goals that need a second node: those about transfers, membership changes,
            // and the entries of a crashed leader.
            let takes_two = |(limit, _): &(Limit, u8)| {
                matches!(limit, Limit::Changes | Limit::Transfers | Limit::Crashes)
            };
            goals.retain(|goal| !goal.needs.iter().any(takes_two));
        }
        goals
    }

    /// True without spares: members have equal roles, and names are never compared.
    fn is_symmetric(&self) -> bool {
        self.setting(&SPARES) == 0
    }

    /// True, because the ghost, the properties and the goals also treat all names alike.
    fn judges_without_names(&self) -> bool {
        true
    }

    /// Returns whether a message can never again have an effect, so that a search may drop it.
    fn is_dead_at(&self, message: &Message, receiver: &Raft, durable: &Durable) -> bool {
        dead_messages::is_dead(message, receiver, durable)
    }

    /// Returns the values from which each simulation chooses its settings at random. A repeated
    /// value is more likely.
    fn draws() -> SeedParams {
        SeedParams {
            settings: &[
                ("pre-vote", &[0, 1]),
                ("check-quorum", &[0, 1]),
                ("batch", &[1, 1, 2, 8]),
                ("spares", &[0, 0, 0, 1]),
                ("chunk", &[1, 2]),
                ("sessions", &[0, 0, 3]),
                ("compact-after", &[0, 0, 3]),
                ("keep", &[0, 2]),
                ("count-silence", &[0, 1]),
                low_limits::DRAWN,
            ],
            ..SeedParams::USUAL
        }
    }

    /// Returns whether the nodes in `core`, which are up and connected, must serve clients.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        liveness::has_majorities(cluster, core)
    }

    /// Returns whether a connected majority must take writes while other nodes keep some links.
    /// That needs both settings. Without pre-vote, a node that cannot reach its leader deposes it
    /// again and again (dissertation, §9.6). Without check-quorum, a leader without a quorum keeps
    /// its followers from voting.
    fn survives_partial_partitions(&self) -> bool {
        self.config.pre_vote && self.config.check_quorum
    }

    /// Checks that the nodes in `core` have caught up, at the end of a simulation.
    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        register::left_behind(self, cluster, core, self.config.check_quorum)
    }

    /// Returns whether a leader in `core` must stay in office once all faults have ended. There is
    /// one exception: without pre-votes, a node that has missed its own removal deposes leaders
    /// (dissertation, §4.2.3).
    fn must_keep_leader(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        // A node has missed its removal if it may still campaign, although a connected node no
        // longer lists it as a member. `believed` is a node's state in memory.
        let has_missed_removal = |node: &NodeId| {
            let is_removed_at = |other: &NodeId| {
                let mut members = cluster.believed(*other).membership().members();
                !members.any(|member| member == *node)
            };
            cluster.believed(*node).may_campaign(&self.config(*node))
                && core.iter().any(is_removed_at)
        };
        let is_disrupted = !self.config.pre_vote && core.iter().any(has_missed_removal);
        self.must_progress(cluster, core) && !is_disrupted
    }

    /// Returns the part of a node's state that may grow with the number of operations.
    fn growth(&self, _: &[Operation]) -> Growth {
        register::growth(self.setting(&COMPACT_AFTER))
    }

    fn prefixes() -> Vec<Prefix<Self>> {
        prefixes::prefixes()
    }

    fn describe(&self, _: NodeId, machine: &Raft, durable: &Durable) -> String {
        describe::node(self.first_voters(), machine, durable)
    }

    fn card(&self, _: NodeId, machine: &Raft, durable: &Durable) -> NodeCard {
        card::node(self.first_voters(), machine, durable)
    }

    fn describe_message(&self, message: &Message) -> String {
        describe::message(message)
    }
}

/// Returns the model of all of Raft. It is compiled here, so that other crates need not compile it.
pub fn system() -> Box<dyn System> {
    erased::<RaftSystem>()
}

/// Returns the model of Raft's elections. It is compiled here, so that other crates need not
/// compile it.
pub fn elections() -> Box<dyn System> {
    erased_as::<RaftElectionSystem, RaftSystem>()
}

#[doc(hidden)] // former names
pub use self::Scope as Aspect;
