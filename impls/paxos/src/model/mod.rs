//! The model of Multi-Paxos, for `tribunal check paxos` and `tribunal simulate paxos`.
//! `PaxosSystem` turns the bounds and settings of a search into a configuration for each node, and
//! a plan for the clients. Its implementation of `ModelSystem` mostly forwards to these modules:
//!
//! | module | has |
//! |---|---|
//! | `properties`, `steps` | the safety properties of states and of single steps, and the goals |
//! | `beliefs` | properties that compare what a node believes of others with their disks |
//! | `liveness` | the properties of progress |
//! | `ghost` | the *ghost*: a record of all proposals, votes and decisions, which only the properties read |
//! | `profiles`, `prefixes` | the predefined searches, and the prefixes from which they start |
//! | `features` | the ingredients of further searches, which a check generates |
//! | `dead_messages` | the messages that a search may drop, because their receiver will always ignore them |
//! | `describe`, `card` | the texts for counterexamples, and the pictures for `tribunal explore` |
//!
//! The replicated store holds keys, and client *sessions*, by which it recognises retries. Each key
//! and each session is one *part* of a snapshot. `register` has the clients, which Raft and Zab
//! share: they read and write one key.
//!
//! # Differences from a server
//!
//! No bound or setting changes these differences:
//!
//! | in the model | on servers |
//! |---|---|
//! | clients use one key; the setting `limit`, which makes tiny stores count as large, adds clients that write others | any number of keys |
//! | a lagging node gets 2 values in a message | it gets up to 4,096, within about 128 KiB |
//! | the session of a client that retries is open from the start, and never runs out | clients open them, and a node keeps 4,096 |
//! | quorums are numbers of nodes, a grid with two columns, or one set of weights | any grid, and any weights |
//!
//! # Properties
//!
//! `tribunal list properties paxos` prints the properties, and `tribunal list profiles paxos` the
//! predefined searches with their bounds.
//!
//! Four properties, such as *Counted Promises Are True*, check that each ballot, promise,
//! acceptance and lease that a node relies on is on the other node's disk. They fail many steps
//! before a bug does its harm, which would hide that harm. So with most seeded bugs, they are
//! checked only with `--property`.
//!
//! Every search also checks that progress stays possible once the faults end:
//!
//! | property | from every state in which | the cluster can still |
//! |---|---|---|
//! | *Catching Up* | a node leads the highest ballot | decide all proposals and answer all clients, without an election |
//! | *Termination* | (no condition) | do the same, with elections |
//! | *A Majority Goes On* | some node has stopped, but quorums remain | decide all proposals without that node |
//!
//! At the end of a simulation, *Nothing Is Left Behind* requires that every healed member has
//! caught up with the leader. With `check-quorum`, no node that is cut off may still lead.
//! *Termination* implies this property, so a search checks it only with `--property`.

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
mod steps;

use crate::bugs::LATER_BUGS;
use crate::{BUGS, Command, Config, Durable, Message, Paxos, Request, Timer, Wrong, margin};
use tribunal_machine::bugs::Bug;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::machine::{Clock, Outcome, View};
use tribunal_machine::object::{Operation, Store};
use tribunal_machine::quorum::{Phase, QuorumError, Quorums, Rule};
use tribunal_machine::{Machine, NodeId};

use self::ghost::Ghost;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting, settings};
use tribunal_search::card::NodeCard;
use tribunal_search::cluster::Cluster;
use tribunal_search::features::Feature;
use tribunal_search::low_limits::{self, LIMIT, LowLimits};
use tribunal_search::register;
use tribunal_search::registry::{System, erased};
use tribunal_search::system::{
    Administration, ClientOp, Draft, Goal, Growth, Judgement, ModelSystem, NodeEvent, Prefix,
    Property, Response, SeedParams, Violation, WorkloadOp,
};

/// Multi-Paxos within bounds.
#[derive(Clone, Debug)]
pub struct PaxosSystem {
    bounds: Bounds,
    quorums: Quorums,
    /// The configuration of each node.
    configs: Vec<Config>,
    /// The store before the first decision.
    first_store: Store,
    /// The operations that clients may request.
    requested: Vec<Command>,
    /// The commands of extra clients, which write other keys. They exist only with the setting
    /// `limit` (`LIMIT`, read by `LowLimits`). That setting lowers a server's thresholds for large
    /// stores, long messages and full queues, so that a small search reaches them.
    of_extra_clients: Vec<Command>,
}

settings! {
    const SETTINGS = [
        PHASE_1 = "phase1", 0 in 0..=11:
            "number of nodes in a quorum of phase 1; 0 for a majority, or for the number that fits phase2; 10 for a grid with rows of two; 11 for weights, with n1 counting twice";
        PHASE_2 = "phase2", 0 in 0..=9:
            "number of nodes in a quorum of phase 2; 0 for a majority, or for the number that fits phase1";
        WINDOW = "window", 1 in 1..=255:
            "largest number of slots that are open at the same time";
        LEASE = "lease", 0 in 0..=255:
            "length of a leader's lease in ticks; 0 for reads that take a slot";
        SHORTER = "shorter", 0 in 0..=255:
            "number of ticks by which the leases of all nodes except n1 are shorter";
        SKEW = "skew", 0 in 0..=64:
            "number of ticks by which each node's clock is ahead of the previous one, from the start";
        CHECK_QUORUM = "check-quorum", 0 in 0..=1:
            "a leader that cannot reach a quorum gives up its role, 0 or 1";
        CHUNK = "chunk", 2 in 0..=255:
            "largest number of parts of a snapshot in one message; 0 for one part and an idle session, so that every snapshot takes several messages";
        KEEP = "keep", 0 in 0..=255:
            "number of decided slots that an automatic compaction leaves";
        COMPACT_AFTER = "compact-after", 0 in 0..=255:
            "number of decided slots after which a node compacts its log by itself; 0 for never";
        CAS = "cas", 0 in 0..=1:
            "every second write is a compare-and-swap, 0 or 1";
    ], LIMIT;
}

impl PaxosSystem {
    fn setting(&self, setting: &Setting) -> u8 {
        self.bounds.setting(SETTINGS, setting.name)
    }

    /// Returns whether the properties about nodes' beliefs (the module `beliefs`) are checked only
    /// on request. A seeded bug should violate the property that `BUGS` lists for it, and a false
    /// belief would end the search before that.
    fn skips_beliefs(&self) -> bool {
        self.configs[0].bug.is_some()
    }

    /// Returns whether some client may send this command. No other may be decided, except a no-op.
    fn is_requested(&self, command: &Command) -> bool {
        self.requested.contains(command) || self.of_extra_clients.contains(command)
    }

    fn config_of(&self, node: NodeId) -> &Config {
        &self.configs[usize::from(node.0) - 1]
    }
}

/// Translates the settings of a search into the configuration of one node.
fn new_config(bounds: &Bounds, bug: Option<&str>, quorums: &Quorums, node: NodeId) -> Config {
    let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
    let unless_zero = |setting| Some(u64::from(value_of(setting))).filter(|value| *value > 0);
    let shorter = match node {
        NodeId(1) => 0,
        _ => u64::from(value_of(&SHORTER)),
    };
    let low = LowLimits::of(bounds, SETTINGS);

    // The released `Config` cannot get new fields. So two options travel in the unused upper bits
    // of `compact_keep`, where `mark` puts them: the lowered thresholds, and a seeded bug that has
    // no variant of `Wrong`.
    let keep = low.limits.mark(value_of(&KEEP).into());
    let compact_keep = LaterBug::named(LATER_BUGS, bug).map_or(keep, |bug| bug.mark(keep));

    let usual = Config::new(node, quorums.clone());
    Config {
        window: u64::from(value_of(&WINDOW)),
        batch_max: 2,
        chunk_max: usize::from(value_of(&CHUNK).max(1)),
        check_quorum: value_of(&CHECK_QUORUM) > 0,
        lease: unless_zero(&LEASE).map(|length| length - shorter),
        compact_after: unless_zero(&COMPACT_AFTER),
        compact_keep,
        sessions_max: low.sessions_max(usual.sessions_max),
        sessions_founding: founding_sessions(bounds),
        bug: bug.and_then(Wrong::named),
        ..usual
    }
}

/// Returns the number of sessions that are open from the start, which spares the clients the steps
/// to open them. `chunk=0` needs at least one, even if no client uses it. Otherwise a snapshot of
/// the one key would have a single part, and fit into one message.
fn founding_sessions(bounds: &Bounds) -> u64 {
    let least = u64::from(bounds.setting(SETTINGS, CHUNK.name) == 0);
    let of_extra_clients = LowLimits::of(bounds, SETTINGS).founding_sessions();
    register::sessions_used(bounds)
        .max(least)
        .max(of_extra_clients)
}

/// Returns the operations of the clients: writes of 1, 2, 3, …, and then the reads. With the
/// setting `cas`, every second write is a compare-and-swap.
fn plan_of(bounds: &Bounds) -> Vec<ClientOp<Operation>> {
    match bounds.setting(SETTINGS, CAS.name) {
        0 => register::plan_of_writes(bounds),
        _ => register::plan(bounds),
    }
}

/// The values of [`PHASE_1`] that select a rule other than a number of nodes.
const GRID: usize = 10;
const WEIGHTS: usize = 11;

/// Returns a rule in which n1 has weight 2, and a quorum has more than half of the total weight.
fn first_counts_twice(nodes: u8) -> Rule {
    let weight = |id| (NodeId(id), if id == 1 { 2 } else { 1 });
    let needed = u64::from(nodes).div_ceil(2) + 1;
    Rule::Weights {
        weights: (1..=nodes).map(weight).collect(),
        one: needed,
        two: needed,
    }
}

/// Returns the quorums that the settings `phase1` and `phase2` describe. If only one is set, the
/// other follows from it: with 5 nodes, `phase1=4` makes phase 2 need 2.
fn quorums(bounds: &Bounds) -> Result<Quorums, QuorumError> {
    let size = |setting: &Setting| usize::from(bounds.setting(SETTINGS, setting.name));
    let count = usize::from(bounds.nodes);
    // The smallest quorum of the other phase that intersects every quorum of `given` nodes.
    let intersecting = |given: usize| (count + 1).saturating_sub(given);
    let counts = |one, two| Rule::Counts { one, two };
    let rule = match (size(&PHASE_1), size(&PHASE_2)) {
        (0, 0) => Rule::Majority,
        (GRID, _) => Rule::Grid { columns: 2 },
        (WEIGHTS, _) => first_counts_twice(bounds.nodes),
        (one, 0) => counts(one, intersecting(one)),
        (0, two) => counts(intersecting(two), two),
        (one, two) => counts(one, two),
    };
    Quorums::new((1..=bounds.nodes).map(NodeId), rule)
}

impl ModelSystem for PaxosSystem {
    type Machine = Paxos;
    type Operation = Operation;
    type Object = register::OneKey;
    type Ghost = Ghost;

    const NAME: &'static str = Paxos::NAME;
    const ABOUT: &'static str = Paxos::ABOUT;
    /// Lets a search skip lost messages, steps without an effect, refused requests, and some waits
    /// for a disk. This is a promise that no property of this model could notice the difference.
    const VOUCHES_FOR_REDUCTIONS: bool = true;
    /// The generated searches take about as long as the predefined ones.
    const GENERATED_STATES: Option<u64> = Some(7_500_000);
    const UNSEARCHED: Option<&'static str> =
        Some("reads of a second key, retries after the end of a session, batches above 2");
    /// Every hundredth execution of a simulation is long, with about 200 operations.
    const HAS_LONG_SEEDS: bool = true;

    fn default_bounds() -> Bounds {
        Bounds::of(3)
            .with(Limit::Elections, 2)
            .with(Limit::Operations, 2)
            .with(Limit::Crashes, 1)
    }

    fn wide_bounds() -> Bounds {
        Self::default_bounds().with(Limit::Compactions, 1)
    }

    fn profiles() -> Vec<Profile> {
        profiles::profiles()
    }

    /// Returns the lowest bounds with which a property can fail. Below them, the report marks it as
    /// not tested.
    fn needs(property: &str) -> &'static [(Limit, u8)] {
        match property {
            "Snapshot Integrity" => &[(Limit::Compactions, 1)],
            "One Lease at a Time" | "A Lease Is Kept" | beliefs::LEASES => &[(Limit::Ticks, 1)],
            "Durability of Acknowledged Writes" => &[(Limit::Operations, 1)],
            _ => &[],
        }
    }

    /// Describes the states in which a property is not checked, for the report.
    fn exemption(property: &str) -> Option<&'static str> {
        liveness::exemption(property)
    }

    /// Returns the minimal searches, to which generated searches add features.
    fn bases() -> Vec<Profile> {
        features::bases()
    }

    fn server_settings() -> &'static [(&'static str, u8)] {
        features::SERVER_SETTINGS
    }

    fn features() -> Vec<Feature> {
        features::features()
    }

    /// Returns whether a feature of a generated search has had an effect in this state.
    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        cluster
            .nodes()
            .any(|node| features::shows_at(self, feature, cluster, node))
    }

    fn settings() -> &'static [Setting] {
        SETTINGS
    }

    fn bugs() -> &'static [Bug] {
        BUGS
    }

    fn refuses(bounds: &Bounds) -> Option<String> {
        let value_of = |setting: &Setting| bounds.setting(SETTINGS, setting.name);
        if usize::from(value_of(&PHASE_1)) >= GRID && value_of(&PHASE_2) > 0 {
            return Some("a grid or weights decide both phases; leave out phase2".to_owned());
        }

        let disjoint = quorums(bounds).err().map(|why| why.to_string());
        let lease = u64::from(value_of(&LEASE));
        let shortest = lease.saturating_sub(u64::from(value_of(&SHORTER)));
        // A leader allows for clock drift by ending its lease a margin early. It would never trust
        // a lease that is no longer than that margin.
        let short = (lease > 0 && shortest <= margin(lease)).then(|| {
            format!(
                "expected lease to be 0, or more than {}, because clocks can differ by that much, not \
                 {shortest}",
                margin(lease)
            )
        });
        disjoint
            .or(short)
            .or_else(|| register::refuses_compaction(value_of(&COMPACT_AFTER), value_of(&KEEP)))
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let plan = plan_of(bounds).into_iter().enumerate();
        let calls = plan.map(|(index, it)| register::logged_call(bounds, index, &it.operation));
        let of_extra_clients = LowLimits::of(bounds, SETTINGS).calls().into_iter();
        let quorums = quorums(bounds).expect("bounds that are not refused");
        let config = |id| new_config(bounds, bug, &quorums, NodeId(id));
        PaxosSystem {
            bounds: *bounds,
            configs: (1..=bounds.nodes).map(config).collect(),
            quorums,
            first_store: Store::new(founding_sessions(bounds)),
            requested: calls.map(Command::Call).collect(),
            of_extra_clients: of_extra_clients
                .map(|(call, _)| Command::Call(call))
                .collect(),
        }
    }

    fn config(&self, node: NodeId) -> Config {
        self.config_of(node).clone()
    }

    fn clock_at_start(&self, node: NodeId) -> Clock {
        Clock(u64::from(self.setting(&SKEW)) * u64::from(node.0 - 1))
    }

    fn plan(&self) -> Vec<ClientOp<Operation>> {
        plan_of(&self.bounds)
    }

    /// Takes a simulation's random operation as entry `index` of the clients' plan. It replaces the
    /// planned entries from there on in `requested`.
    fn adopt(&mut self, index: usize, drawn: &WorkloadOp) -> Option<Operation> {
        let operation = register::adopt(drawn)?;
        let call = register::logged_call(&self.bounds, index, &operation);
        self.requested.truncate(index);
        self.requested.push(Command::Call(call));
        Some(operation)
    }

    fn request(&self, index: usize, operation: &Operation) -> Request {
        match *operation {
            Operation::Read { key } => Request::Read { key },
            _ => Request::Call(register::call(&self.bounds, index, operation)),
        }
    }

    /// Returns the requests of an operator, whose responses are not checked.
    fn administration(&self) -> Vec<Administration<Paxos>> {
        let mut requests = vec![Administration {
            limit: Limit::Compactions,
            request: Request::Compact,
            about: "compact your log".to_owned(),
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
            Timer::Heartbeat | Timer::Quorum => Limit::Timers,
        }
    }

    /// Updates the ghost after an event of a node. `Draft` is a copy-on-write reference to it.
    fn observe(
        &self,
        ghost: &mut Draft<'_, Ghost>,
        seen: NodeEvent<'_, Paxos>,
        broken: &mut Vec<Violation>,
    ) {
        ghost::observe(self, ghost, seen, broken);
    }

    fn has_step_rules(&self) -> bool {
        true
    }

    fn judge_step(&self, node: NodeId, before: Option<&Paxos>, after: &Paxos) -> Vec<Violation> {
        Vec::from_iter(before.and_then(|before| steps::judge(node, before, after)))
    }

    fn brief_view(&self, node: NodeId, machine: &Paxos) -> View {
        machine.view(self.config_of(node))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = properties::properties();
        if !self.skips_beliefs() {
            all.extend(beliefs::properties());
        }
        all.extend(liveness::properties());
        all
    }

    /// Returns the properties that are checked only on request.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        let mut all = vec![liveness::left_behind()];
        if self.skips_beliefs() {
            all.extend(beliefs::properties());
        }
        all
    }

    fn goals(&self) -> Vec<Goal<Self>> {
        properties::goals(self)
    }

    /// Returns whether the receiver will ignore this message forever.
    fn is_dead_at(&self, message: &Message, receiver: &Paxos, durable: &Durable) -> bool {
        // The settings that matter here are the same on all nodes.
        dead_messages::is_dead(&self.configs[0], message, receiver, durable)
    }

    /// Returns the values from which a simulation chooses each setting at random. A repeated value
    /// is more likely.
    fn draws() -> SeedParams {
        SeedParams {
            settings: &[
                ("phase1", &[0, 0, 0, 0, 0, 0, 1, 1, 2, 2, 10, 11]),
                ("window", &[1, 2, 8, 8]),
                ("lease", &[0, 0, 4]),
                ("skew", &[0, 0, 9]),
                ("check-quorum", &[0, 1]),
                ("chunk", &[1, 2]),
                ("keep", &[0, 2]),
                ("compact-after", &[0, 0, 3]),
                ("cas", &[0, 1]),
                low_limits::DRAWN,
            ],
            ..SeedParams::USUAL
        }
    }

    /// Returns whether the nodes in `core`, which are up and connected, must serve clients.
    fn must_progress(&self, _: &Cluster<Self>, core: &[NodeId]) -> bool {
        let core = core.iter().copied().collect();
        self.quorums.is_quorum(Phase::One, &core) && self.quorums.is_quorum(Phase::Two, &core)
    }

    /// Returns whether a connected majority must take writes while other nodes keep some of their
    /// links.
    ///
    /// That needs `check-quorum`, or no leases. Otherwise a leader that reaches only one node of
    /// the majority can decide nothing, but keeps renewing its lease with that node. The node then
    /// promises no other ballot, so the majority cannot elect a leader.
    fn survives_partial_partitions(&self) -> bool {
        self.setting(&CHECK_QUORUM) > 0 || self.setting(&LEASE) == 0
    }

    /// Returns the longest time for which a correct node may wait by its clock.
    fn longest_wait(&self) -> u64 {
        self.setting(&LEASE).into()
    }

    /// Checks at the end of a simulation that the nodes in `core` have caught up. With
    /// `check-quorum`, no node outside `core` may still lead.
    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        register::left_behind(self, cluster, core, self.setting(&CHECK_QUORUM) > 0)
    }

    /// Returns the part of a node's state that may grow while clients repeat their operations.
    fn growth(&self, _: &[Operation]) -> Growth {
        register::growth(self.setting(&COMPACT_AFTER))
    }

    fn prefixes() -> Vec<Prefix<Self>> {
        prefixes::prefixes()
    }

    fn describe(&self, _: NodeId, machine: &Paxos, durable: &Durable) -> String {
        describe::node(machine, durable)
    }

    fn card(&self, _: NodeId, machine: &Paxos, durable: &Durable) -> NodeCard {
        card::node(machine, durable)
    }

    fn describe_message(&self, message: &Message) -> String {
        describe::message(message)
    }
}

/// Returns the model of Multi-Paxos. It is compiled here, so that other crates need not compile it.
pub fn system() -> Box<dyn System> {
    erased::<PaxosSystem>()
}
