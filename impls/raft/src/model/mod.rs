//! Raft as a system for the model checker and the simulator: a bounded cluster with its settings,
//! clients, properties and searches.
//!
//! The shared setting `LIMIT` lowers the thresholds for large stores and long queues, so that a
//! small search reaches them.
//!
//! The *scope* `A` is `Whole` or `Elections`. Most of this file implements `ModelSystem`, whose
//! documentation explains each item. A *feature* is a kind of event or a setting. A default check
//! generates searches by adding features to small *bases*.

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
    /// The configuration of n1. The other nodes differ only in their names, and in that spares know
    /// no voters.
    config: Config,
    /// The store before the first entry.
    first_store: Store,
    /// True if this model was converted from the scope `Elections`, and so checks only elections
    /// although `A` is `Whole`. False in a `RaftModel<Elections>`; `checks_only_elections` covers
    /// both cases.
    is_election_only: bool,
    scope: PhantomData<A>,
}

/// All of Raft.
pub type RaftSystem = RaftModel<Whole>;
/// Raft's elections.
pub type RaftElectionSystem = RaftModel<Elections>;

/// Converts the checks of elections into the type of the whole system, so that the search is
/// compiled only once for both. The seeded bug comes along in `config`.
impl From<RaftElectionSystem> for RaftSystem {
    fn from(elections: RaftElectionSystem) -> Self {
        RaftModel {
            config: elections.config,
            is_election_only: true,
            ..Self::new(&elections.bounds, None)
        }
    }
}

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

    fn checks_only_elections(&self) -> bool {
        // The only scope that is a part of another system is `Elections`.
        self.is_election_only || A::PART_OF.is_some()
    }

    /// Returns whether the properties about nodes' beliefs (the module `beliefs`) are checked only
    /// on request, which is so with any seeded bug. The bug should violate the property that `BUGS`
    /// lists for it, and a false belief would end the search before that.
    fn waits_for_harm(&self) -> bool {
        self.config.bug.is_some()
    }

    /// Returns whether liveness is checked by default. With a safety bug, it is checked only on
    /// request, so that it does not end the search before the bug does its harm.
    fn judges_liveness(&self) -> bool {
        !self.checks_only_elections() && !self.has_bug_of_safety()
    }

    /// Returns whether the seeded bug is listed as breaking one of the scope's own properties.
    fn has_bug_of_safety(&self) -> bool {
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

    /// Returns the requests to add a node, with their descriptions. All nodes know the address of a
    /// founder, so only a spare is added with an address.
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
    let set = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    // At least one node must be a voter.
    let spares = set(&SPARES).min(bounds.nodes - 1);
    let low = LowLimits::of(bounds, SETTINGS);
    let usual = Config::new(NodeId(1), (1..=bounds.nodes - spares).map(NodeId));
    let sessions = register::sessions_used(bounds) + u64::from(set(&SESSIONS));

    // The released `Config` cannot get new fields. So the upper bits of `compact_keep` carry the
    // lowered thresholds, and the seeded bugs that were added later (`LaterBug`). Each call of
    // `mark` sets some of those bits.
    //
    // A server counts silence, and the seeded bug `IGNORES_SILENCE` is the switch that turns that
    // off. Searches turn it off by default: counting only makes a leader refuse more, and
    // multiplies the number of states.
    let mut keep = low.limits.mark(set(&KEEP).into());
    if set(&COUNT_SILENCE) == 0 {
        keep = IGNORES_SILENCE.mark(keep);
    }

    Config {
        pre_vote: set(&PRE_VOTE) > 0,
        check_quorum: set(&CHECK_QUORUM) > 0,
        batch_max: set(&BATCH) as usize,
        chunk_max: set(&CHUNK) as usize,
        compact_after: Some(set(&COMPACT_AFTER).into()).filter(|after| *after > 0),
        compact_keep: LaterBug::named(LATER_BUGS, bug).map_or(keep, |bug| bug.mark(keep)),
        sessions_max: low.sessions_max(usual.sessions_max),
        // The client sessions that are open from the start.
        sessions_founding: sessions.max(low.founding_sessions()),
        bug: bug.and_then(Wrong::named),
        ..usual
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
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    const PART_OF: Option<&'static str> = A::PART_OF;
    const GENERATED_STATES: Option<u64> = Some(features::BUDGET);
    const UNSEARCHED: Option<&'static str> =
        Some("reads of a second key, retries after the end of a session");
    /// With clients, every hundredth seed of a simulation has about 200 operations.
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
            Some(_) => Vec::new(),
        }
    }

    fn server_settings() -> &'static [(&'static str, u8)] {
        features::SERVER_SETTINGS
    }

    fn features() -> Vec<Feature> {
        features::features()
    }

    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        features::shows(self, feature, cluster)
    }

    fn exemption(property: &str) -> Option<&'static str> {
        liveness::exemption(property)
    }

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

    /// Returns the properties that are checked only on request.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        // The properties that `properties` leaves out remain available on request.
        let mut all = Vec::new();
        if self.waits_for_harm() {
            all.extend(beliefs::properties(self));
        }
        if !self.judges_liveness() {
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
        let set = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
        register::refuses_compaction(set(&COMPACT_AFTER), set(&KEEP))
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let config = first_config(bounds, bug);
        RaftModel {
            bounds: *bounds,
            first_store: Store::new(config.sessions_founding),
            config,
            is_election_only: false,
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

    fn plan(&self) -> Vec<ClientOp<Operation>> {
        register::plan(&self.bounds)
    }

    fn adopt(&mut self, _: usize, drawn: &WorkloadOp) -> Option<Operation> {
        register::adopt(drawn)
    }

    fn request(&self, index: usize, operation: &Operation) -> Request {
        match *operation {
            Operation::Read { key } => Request::Read { key },
            _ => Request::Call(register::call(&self.bounds, index, operation)),
        }
    }

    fn administration(&self) -> Vec<Administration<Raft>> {
        let ask = |limit, request, about| Administration {
            limit,
            request,
            about,
        };
        let change = |change, about| ask(Limit::Changes, Request::Reconfigure(change), about);
        let compact = "compact your log".to_owned();
        let mut requests = vec![ask(Limit::Compactions, Request::Compact, compact)];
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

    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        seen: NodeEvent<'_, Raft>,
        broken: &mut Vec<Violation>,
    ) {
        ghost::observe(self, ghost, seen, broken);
    }

    fn has_step_rules(&self) -> bool {
        true
    }

    fn judge_step(&self, node: NodeId, before: Option<&Raft>, after: &Raft) -> Vec<Violation> {
        // This equals `checks_only_elections`: only the scope `Elections` sets `JUDGES_VOTES`.
        let only_votes = A::JUDGES_VOTES || self.is_election_only;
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
        let mut goals = match self.is_election_only {
            true => scope::election_goals(),
            false => A::goals(),
        };
        if self.bounds.nodes == 1 {
            // A single node has no peer for transfers, changes, or a crashed leader's entries.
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

    fn judges_without_names(&self) -> bool {
        true
    }

    fn is_dead_at(&self, message: &Message, receiver: &Raft, durable: &Durable) -> bool {
        dead_messages::is_dead(message, receiver, durable)
    }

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

    /// Requires both settings. Without pre-vote, a node that cannot reach its leader deposes it
    /// again and again (dissertation, §9.6). Without check-quorum, a leader without a quorum keeps
    /// its followers from voting.
    fn survives_partial_partitions(&self) -> bool {
        self.config.pre_vote && self.config.check_quorum
    }

    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        register::left_behind(self, cluster, core, self.config.check_quorum)
    }

    /// Without pre-votes, a node that has missed its own removal deposes leaders (diss. §4.2.3).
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
