//! Raft as a system for `tribunal check` and `tribunal simulate`.
//!
//! The model checker supplies the network, the disks and the faults. `RaftModel` supplies the rest,
//! by implementing `ModelSystem`: the nodes' configurations, the requests of clients and operators,
//! the properties, and the searches.
//!
//! There are two systems, which the type parameter `A`, the *scope*, tells apart. `raft` is all of
//! Raft. `raft-election` is the same state machine without clients, so its check covers more
//! elections, and *Termination*.
//!
//! # Differences from a server
//!
//! The names in code font are settings, for `--set`.
//!
//! - Clients use one key, and the store never evicts their sessions.
//! - A search never fills a server's queues and messages, or builds a large store. `limit=1` lowers
//!   all such thresholds to one item, so that their code is checked too. Extra clients then write
//!   other keys and open sessions.
//! - Servers have `pre-vote` and `check-quorum` on. Most predefined searches leave them off,
//!   because each multiplies the number of states. The further searches that a default check
//!   generates have both on.
//! - A real leader refuses a membership change if the new majority needs a node that has stopped
//!   replying. The model does so only with `count-silence`.
//! - With `spares`, the last nodes start outside the cluster and know no members, like a server
//!   with `--join`. An operator can add such a node with its address, or with a mistyped one. That
//!   tests which address the members record. The model's network reaches the node in both cases.
//!
//! # Properties
//!
//! `tribunal list properties raft` prints the properties, and `tribunal list profiles raft` the
//! predefined searches with their bounds.
//!
//! A search ends at its first violation. With a seeded bug, that should be the harm that the bug is
//! known for, such as a lost write. Two groups of properties could fail earlier, so they are then
//! checked only if `--property` names them:
//!
//! - With most seeded bugs, the properties whose names end in *Are True*. They compare what a node
//!   believes about other nodes with their disks.
//! - With a bug that breaks safety, the liveness properties.
//!
//! All properties stay on with the bugs `refusal-confirms-read-round`,
//! `restarted-leaver-never-stands` and `learner-ahead-of-voters`: a stale read and two deadlocks
//! that this Raft had up to 0.4.0. No predefined search finds these three, but generated searches
//! and simulations do.
//!
//! A simulation is one random execution of the model. At its end, faults stop, and the links of all
//! or some nodes are healed. *Nothing Is Left Behind* then requires that every healed member
//! catches up with the leader. With `check-quorum`, no node that is still cut off may lead. The
//! predefined search `left-behind` checks the same from each of its states, with all nodes healed.
//!
//! # Modules
//!
//! The implementation of `ModelSystem` mostly delegates:
//!
//! | module | holds |
//! |---|---|
//! | `scope`, `selection` | the two systems, and the choice of their properties and goals |
//! | `settings` | the settings, and the nodes' configuration |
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
mod selection;
mod settings;
mod steps;

use std::collections::BTreeSet;
use std::marker::PhantomData;

use crate::{Change, Command, Config, Durable, Entry, Membership, Message, Raft, Request, Timer};
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{NodeId, Outcome, View};
use tribunal_machine::object::{Operation, Store};

use self::ghost::Ghost;
pub use self::scope::{Elections, Scope, Whole};
use self::settings::{ADDRESSES, COMPACT_AFTER, KEEP, SETTINGS, SPARES, first_config};
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting};
use tribunal_search::card::NodeCard;
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits::{self, LowLimits};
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
    /// True if this is a model of `raft-election` that was converted to the scope `Whole`.
    is_converted: bool,
    scope: PhantomData<A>,
}

/// All of Raft.
pub type RaftSystem = RaftModel<Whole>;
/// Raft's elections.
pub type RaftElectionSystem = RaftModel<Elections>;

/// Converts a model of the elections to the type of the whole system before it is searched. The
/// search is generic and slow to compile, and is so compiled only once for both. The seeded bug
/// comes along in `config`.
impl From<RaftElectionSystem> for RaftSystem {
    fn from(elections: RaftElectionSystem) -> Self {
        RaftModel {
            config: elections.config,
            is_converted: true,
            ..Self::new(&elections.bounds, None)
        }
    }
}

impl<A: Scope> RaftModel<A> {
    fn setting(&self, setting: &Setting) -> u8 {
        self.bounds.setting(SETTINGS, setting.name)
    }

    fn nodes(&self) -> impl Iterator<Item = NodeId> + use<A> {
        (1..=self.bounds.nodes).map(NodeId)
    }

    /// Returns whether `node` starts outside the cluster, and can be added later.
    fn is_spare(&self, node: NodeId) -> bool {
        !self.first_voters().contains(&node)
    }

    /// Returns the requests to add a node, with their descriptions. All nodes know the addresses of
    /// the first members, so only a spare is added with an address. By default, the operator tries
    /// the right address and a mistyped one.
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

    /// Checks the rules about a single step of a node. `before` is `None` if the node has just
    /// started, and there is nothing to compare.
    fn judge_step(&self, node: NodeId, before: Option<&Raft>, after: &Raft) -> Vec<Violation> {
        before.map_or(Vec::new(), |before| {
            steps::judge(self.checks_votes(), node, before, after)
        })
    }

    fn brief_view(&self, _: NodeId, machine: &Raft) -> View {
        machine.view_without_members()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.default_properties()
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        self.selected_goals()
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
