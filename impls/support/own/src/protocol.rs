//! The trait that you implement for your own protocol, with the types that it needs: the `Disk` for
//! data that survives a crash, and the `Setup` of a node.
//!
//! Below, a *simulation* is one random execution of a cluster, as `tribunal simulate` runs
//! thousands of. Reports and some names call it a *seed*.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tribunal_machine::assumptions::{Assumption, Assumptions};
use tribunal_machine::bugs::Bug;
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::later_bugs::LaterBug;
use tribunal_machine::machine::{Channel, ClockUse, NodeId, Plain, RequestId, Wire};
use tribunal_runtime::trace::Fix;
use tribunal_search::bounds::{Bounds, Limit, Profile, Setting};
use tribunal_search::system::{Clients, Growth, IS_ANSWERED, Judgement, PathFault};

use crate::host::Host;
use crate::model::{Cluster, Goal, Model, Property, beginning_with};
use crate::object::Object;
use crate::objects::OTHER_KEY;
use crate::remedies;

/// The calls of a protocol's clients.
pub type CallOf<P> = <<P as Protocol>::Object as Object>::Call;
/// The answers to a protocol's clients.
pub type ReturnOf<P> = <<P as Protocol>::Object as Object>::Return;

/// Your own protocol: the state of one node, and how it reacts.
///
/// Tribunal checks the same code in every state of a small cluster (`check`), simulates it in
/// larger ones (`simulate`), and runs it as processes with sockets and disks (`run`). So the code
/// must depend only on its inputs: it cannot use clocks, randomness, files, or unordered maps (use
/// `BTreeMap` instead of `HashMap`).
///
/// A node acts through its [`Host`]: it sends, answers, saves and sets timers there. Messages can
/// be lost, reordered and duplicated. After a crash, a node has only its saved data. If the
/// protocol's paper assumes less than that, say so in [`Self::assumptions`].
///
/// # Where to begin
///
/// You must provide the two texts and the four types at the top, `start` and `on_message`. A
/// protocol with clients also needs `on_request`. Everything else has a default:
///
/// | to | override |
/// |---|---|
/// | react to more events | `on_timer`, `on_saved`, `on_link` |
/// | say what the protocol relies on | `assumptions`, `CHANNEL`, `CLOCK` |
/// | say what must hold | `properties`, `goals`, and the functions under "Progress" |
/// | add choices to the command line | `BUGS`, `SETTINGS` |
/// | tune `check` | `profiles`, `GENERATED_STATES`, `ANSWERS_AFTER`, `NOTES_WHO_ANSWERS` |
/// | tune `simulate` | `SEED_SETTINGS`, `HAS_LONG_SEEDS` |
/// | tell the harness about a node | `HAS_LEADERS`, `leads`, `copy`, `served`, `repairs` |
///
/// # Progress
///
/// By default, a protocol promises to serve clients only when all its nodes are up. Override these
/// functions to promise more, or less. Most of them receive the *core*: the nodes that are running
/// and connected after the faults have ended. Progress is checked only where a client has asked for
/// something.
///
/// | function | says | default |
/// |---|---|---|
/// | [`Self::must_progress`] | whether this core must serve clients | only if it has all nodes |
/// | [`Self::is_enough`] | whether the settings allow a core of this size | yes |
/// | [`Self::survives_partial_partitions`] | whether a majority also serves in a partial partition | no |
/// | [`Self::must_answer`] | whether the core must respond to every request | if it must progress |
/// | [`Self::must_keep_leader`] | whether a leader must go on leading | if the core must progress |
/// | [`Self::left_behind`] | the work that is still missing in the end | nothing is missing |
/// | [`Self::longest_wait`] | how many ticks a correct node may wait | 0 |
/// | [`Self::may_wait`] | whether clients may wait forever in a state | no |
/// | [`Self::growth`] | which data may grow with finished operations | data that survives a restart |
pub trait Protocol: Clone + Eq + Hash + Debug + Send + Sync + Sized + 'static {
    /// The name on the command line, in small letters.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;

    /// The messages between nodes.
    type Message: Wire;
    /// The timers of a node; `()` for a single timer or none.
    type Timer: Plain + Copy;
    /// The data that survives a crash: [`LastValue`](crate::LastValue), [`Log`](crate::Log), `()` or another.
    type Disk: Disk;
    /// The service that clients use: one of [`objects`](crate::objects), or your own. `()` if there are
    /// no clients.
    type Object: Object;

    /// Starts a node, with the default `disk` at the first start and the saved data after a crash.
    fn start(disk: &Self::Disk, host: &mut Host<'_, Self>) -> Self;

    /// Handles a request from a client. The node answers `request` now or later. Only a protocol
    /// without clients leaves this out.
    fn on_request(&mut self, request: RequestId, call: CallOf<Self>, host: &mut Host<'_, Self>) {
        let _ = call;
        host.refuse(request, "the protocol has no `on_request`");
    }

    /// Handles a message.
    fn on_message(&mut self, from: NodeId, message: Self::Message, host: &mut Host<'_, Self>);

    /// Handles an expired timer, which is no longer set.
    fn on_timer(&mut self, timer: Self::Timer, host: &mut Host<'_, Self>) {
        let _ = (timer, host);
    }

    /// Called when the oldest `count` pending records are saved. Messages and responses wait for
    /// the disk even without this handler.
    fn on_saved(&mut self, count: usize, host: &mut Host<'_, Self>) {
        let _ = count;
        // Only this default sets the flag. The model checker calls the handler on a copy of a node,
        // and reads the flag to learn that the protocol does not react to the end of a save. It
        // then need not explore that end as a step of its own.
        host.has_ignored_save = true;
    }

    /// Called when the session with a peer begins or breaks. Only with [`Channel::Fifo`].
    fn on_link(&mut self, peer: NodeId, up: bool, host: &mut Host<'_, Self>) {
        let _ = (peer, up, host);
    }

    /// Returns the protocol's assumptions, such as reliable links. `check`, `simulate` and `run`
    /// respect them, and their verdicts name them.
    ///
    /// ```ignore
    /// fn assumptions() -> Vec<Assumption> {
    ///     vec![Assumption::ReliableLinks, Assumption::NoCrashes, Assumption::Nodes(&[3, 4])]
    /// }
    /// ```
    fn assumptions() -> Vec<Assumption> {
        Vec::new()
    }

    /// Properties that must hold in every state, in addition to the object's check of answers.
    fn properties() -> Vec<Property<Self>> {
        Vec::new()
    }

    /// Goals: situations that some state must reach, like stateright's `sometimes`. A check that never
    /// reaches one is not valid.
    fn goals() -> Vec<Goal<Self>> {
        Vec::new()
    }

    /// Seeded bugs for `--bug`, to test that mistakes are found. Each is an [`if
    /// host.is("its-name")`](Host::is) at the rule that it breaks.
    const BUGS: &'static [Bug] = &[];

    /// Settings for the command line. [`Host::setting`] returns their values.
    ///
    /// A check without bounds, and simulations, try each setting at its least value, and at one
    /// above its default.
    const SETTINGS: &'static [Setting] = &[];

    /// Predefined searches, smallest first. `tribunal list profiles` shows them.
    ///
    /// A plain `check` generates ever wider searches, so most protocols need none of their own.
    /// Write one for a situation beyond the frontier in its report, such as four timeouts with a
    /// certain setting. Your searches run first, and are then widened too.
    ///
    /// If you do not override this function, the protocol has up to ten small *standard searches*.
    /// A plain `check` leaves them out, but some of its options need predefined searches:
    ///
    /// | options | standard searches | generated searches |
    /// |---|---|---|
    /// | none | no | yes |
    /// | `--profile`, or a bound above 0, such as `--crashes 2` | yes | no |
    /// | `--shard`, `--checkpoint`, `--spill` | yes, first | yes |
    /// | `--bounds wide` | yes, first, with one larger search | yes |
    fn profiles() -> Vec<Profile> {
        standard_profiles::<Self>()
    }

    /// The number of states after which a check stops widening. `None` means about a minute's
    /// worth; choose fewer if your handlers are slow.
    const GENERATED_STATES: Option<u64> = None;

    /// Returns whether the nodes in `core` must complete requests when all faults are healed and
    /// all other nodes have stopped forever. `simulate` checks this ("A Healed Core Makes
    /// Progress"). The result also decides whether `run` expects the cluster to serve while a
    /// minority is down.
    ///
    /// By default, only the whole cluster must make progress. For a protocol with majorities,
    /// return `core.len() > cluster.size() / 2`.
    fn must_progress(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() == cluster.size()
    }

    /// Returns whether the settings let the cluster work with only the nodes in `core`, for a
    /// protocol whose quorums depend on settings. If not, [`Self::must_progress`] and the related
    /// promises do not apply.
    fn is_enough(setup: &Setup, core: &[NodeId]) -> bool {
        let _ = (setup, core);
        true
    }

    /// Returns whether a majority that [must progress](Self::must_progress) also does so while the
    /// other nodes run and keep some of their links. `simulate` checks this ("A Connected Majority
    /// Takes Writes").
    fn survives_partial_partitions(setup: &Setup) -> bool {
        let _ = setup;
        false
    }

    /// The most ticks for which a correct node may wait by its clock, such as the length of a
    /// lease. `simulate` gives the cluster that much more time to recover.
    fn longest_wait(setup: &Setup) -> u64 {
        let _ = setup;
        0
    }

    /// Checks a condition that must become true once all faults have ended and clients send nothing
    /// new, for example that every node has a copy. The nodes in `core` are up and connected, and
    /// all others are cut off. An error says what is missing. `simulate` checks this ("Nothing Is
    /// Left Behind"), and so does a profile with `.judging(LEFT_BEHIND)`, within
    /// [`Self::ANSWERS_AFTER`] timeouts (2 if that is `None`).
    ///
    /// ```ignore
    /// fn left_behind(_: &Model<Self>, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
    ///     match core.iter().find(|node| cluster.durable(**node) != cluster.durable(core[0])) {
    ///         Some(node) => Err(format!("{node} has another log")),
    ///         None => Ok(()),
    ///     }
    /// }
    /// ```
    fn left_behind(model: &Model<Self>, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        let _ = (model, cluster, core);
        Ok(())
    }

    /// Returns whether each node in `core` must answer all its requests once the faults have ended.
    /// `simulate` checks this ("Whoever Asks Is Answered"). A refusal or an unknown outcome counts
    /// as a response. Return false if nodes may drop requests, and leave it to clients to time out.
    fn must_answer(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        Self::must_progress(cluster, core)
    }

    /// Returns whether a node in `core` that [leads](Self::leads) must go on leading once the
    /// faults have ended. `simulate` checks this ("A Healthy Leader Stays"). Return false if
    /// leaders take turns.
    fn must_keep_leader(cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        Self::must_progress(cluster, core)
    }

    /// Returns the kind of data that may grow in a node with the number of finished operations.
    /// `simulate` checks this ("Finished Work Is Forgotten"). The object may always grow.
    ///
    /// Return [`Growth::Anything`] if a node keeps more than 1,024 finished operations in memory on
    /// purpose, as a large cache does.
    fn growth(setup: &Setup) -> Growth {
        let _ = setup;
        Growth::Recoverable
    }

    /// Returns whether the clients that wait in this state may do so forever: for example, for a
    /// lock that is never released. The deadlock check, "No Stuck State", then accepts the state.
    ///
    /// `simulate` also lets clients wait if [`Object::is_possible`] can be false.
    fn may_wait(cluster: &Cluster<Self>) -> bool {
        let _ = cluster;
        false
    }

    /// The number of timeouts after which every waiting client can be answered, once all faults
    /// have ended. If given, `check` also looks for clients that wait forever.
    const ANSWERS_AFTER: Option<u8> = None;

    /// The name of a message's kind, for reports, if it is not the name of an enum variant.
    fn kind(message: &Self::Message) -> Option<String> {
        let _ = message;
        None
    }

    /// Set this to make every hundredth simulation a long one, with about 200 operations. If the
    /// state of the object is large, checking such a history can take seconds.
    const HAS_LONG_SEEDS: bool = false;

    /// The values from which simulations choose, for some of your settings: `("quorum", &[2, 3])`.
    /// A list of more than four settings does not compile.
    ///
    /// By listing a value, you say that [`Self::must_progress`] holds with it. Simulations also
    /// vary the settings that are not listed. But such a setting might change how many failures the
    /// protocol tolerates, so those simulations expect progress only if all nodes are up.
    const SEED_SETTINGS: &'static [(&'static str, &'static [u8])] = &[];

    /// True if properties can ask which node answered an operation. Tracking this multiplies the
    /// states.
    ///
    /// For the operation `i`, that node is `cluster.operations()[i].answered_by()`, and its call is
    /// `model.call(i)`.
    const NOTES_WHO_ANSWERS: bool = false;

    /// True if the protocol has leaders, which faults can target.
    const HAS_LEADERS: bool = false;

    /// Returns whether this node is a leader.
    fn leads(&self) -> bool {
        false
    }

    /// Returns `(position, digest)` for the node's copy of the replicated state: how many updates
    /// it has applied, and a hash of the result. This is for protocols in which all nodes go
    /// through the same states. Runs compare the digests of nodes at the same position.
    fn copy(&self) -> Option<(u64, u64)> {
        None
    }

    /// Returns the number of requests that this node has executed since its start, if the nodes
    /// share the work. A run shows each node's share.
    fn served(&self) -> Option<u64> {
        None
    }

    /// Returns whether a repair of damaged data is still needed (see [`Disk`]): the node knows of
    /// damage that is not repaired yet, or holds the only copy of some data. Further damage could
    /// then lose data, so disks are damaged only while no node returns true.
    fn repairs(&self, setup: &Setup) -> bool {
        let _ = setup;
        false
    }

    /// The guarantees of the links between nodes.
    const CHANNEL: Channel = Channel::Unordered;
    /// The protocol's reliance on clocks for safety. A node reads its own clock with
    /// [`Host::clock`]; a tick takes a millisecond in a run.
    ///
    /// For leases or time limits, declare how far one clock may get ahead of another:
    ///
    /// ```ignore
    /// const CLOCK: ClockUse = ClockUse::BoundedDrift { drift: 1 };
    /// ```
    ///
    /// Each clock counts from a different origin, so compare only durations. In `check`, the clocks
    /// tick in every order that the drift allows. The frontier in its report says how many ticks all
    /// clocks had together. If your leases are longer than that, pass a bound such as `--ticks 30`.
    ///
    /// A node that has granted a lease must wait for the lease plus *twice* the drift, because the
    /// other clock may go from being ahead to being behind. In `docs/examples/lease`,
    /// `check lease --bug drift-counted-once` shows why once is not enough.
    const CLOCK: ClockUse = ClockUse::Untimed;
    /// The version of messages and saved data. Nodes and disks with another version are refused.
    const FORMAT: u32 = 1;

    /// The fixes that earlier releases lack. A server can record its inputs and outputs in a
    /// *trace*. To replay a trace of an earlier release, a node must behave as it did then.
    /// [`Setup::has_bug`] tells the node when to leave a fix out.
    #[doc(hidden)] // for the built-in systems
    const FIXES: &'static [Fix] = &[];

    /// The settings that saved data depends on. A node with data refuses to start with other values.
    #[doc(hidden)] // for the built-in systems
    const STORED_SETTINGS: &'static [Setting] = &[];

    /// Returns how a server must treat a node that starts with an empty data folder, and so may
    /// have lost its data.
    #[doc(hidden)] // for the built-in systems
    fn folder_guard(setup: &Setup) -> FolderGuard {
        let _ = setup;
        FolderGuard::default()
    }

    /// The parts of the protocol that no search and no simulation executes, for the report of a
    /// valid check.
    #[doc(hidden)] // for the built-in systems
    const UNSEARCHED: Option<&'static str> = None;

    /// True if a transaction can span requests: see [`crate::objects::spanning`].
    #[doc(hidden)] // for the built-in systems
    const SPANS_REQUESTS: bool = false;

    /// Returns advice on how to rule out a fault that occurs in a counterexample.
    #[doc(hidden)] // for stateright's actors
    fn fault_remedy(fault: PathFault) -> Option<&'static str> {
        Some(remedies::for_fault(fault))
    }

    /// Returns whether a node's message to itself represents a client's duplicate of a request.
    #[doc(hidden)] // for stateright's actors
    fn is_repeated_request(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// Returns the number of clients among which a search or a simulation divides its operations.
    /// `None` gives each operation a client of its own.
    #[doc(hidden)] // for stateright's actors
    fn shared_clients(setup: &Setup) -> Option<usize> {
        let _ = setup;
        None
    }

    /// True if a run may need fresh *instances*: one new cluster after another in the same
    /// processes, for a protocol that soon has nothing more to do. If false, their code is not
    /// compiled.
    #[doc(hidden)] // for stateright's actors
    const MAY_HAVE_INSTANCES: bool = !Self::Object::IS_LASTING;

    /// Returns whether the protocol itself soon has nothing more to do, so that a run needs fresh
    /// instances even if its object could serve forever.
    #[doc(hidden)] // for stateright's actors
    fn is_short_lived() -> bool {
        false
    }

    /// Returns whether a search stops at this state, as at stateright's boundary.
    #[doc(hidden)] // for stateright's actors
    fn is_beyond(cluster: &Cluster<Self>) -> bool {
        let _ = cluster;
        false
    }
}

/// Returns the standard searches, which are the default of `Protocol::profiles`. Each is small, and
/// aims at one common mistake.
fn standard_profiles<P: Protocol>() -> Vec<Profile> {
    // A protocol with clocks gets enough ticks for a short lease to end on every clock.
    let ticks = match P::CLOCK {
        ClockUse::Untimed => 0,
        ClockUse::BoundedDrift { .. } => 12,
    };
    // Three nodes, with this many writes and reads.
    let bounds = |writes, reads| {
        let bounds = Bounds::of(3).with(Limit::Operations, writes);
        bounds.with(Limit::Reads, reads).with(Limit::Ticks, ticks)
    };
    // A search tries every order of the messages in flight, which multiplies its states. So the
    // searches with the most events limit those messages to two. They have one read.
    let two_in_flight = |writes| bounds(writes, 1).with(Limit::InFlight, 2);
    // The network's fault. Ordered connections duplicate no messages, but they break.
    let network_fault = match P::CHANNEL {
        Channel::Unordered => Limit::Duplicates,
        Channel::Fifo => Limit::Breaks,
    };
    // Let the write go to a second key, while the read goes to the first.
    let on_two_keys = beginning_with::<P>(OTHER_KEY, bounds(1, 1));
    let keys = Profile::new("keys", on_two_keys).finds("the data of two keys is mixed up");
    let for_any_protocol = [
        Profile::new(
            "restarts",
            two_in_flight(1)
                .with(Limit::Crashes, 1)
                .with(network_fault, 1),
        )
        .finds("a message from before a crash arrives again after it"),
        Profile::new("reads", bounds(1, 2).with(Limit::InFlight, 3))
            .finds("the second of two reads returns older data, or the reply to the first"),
        Profile::new("copies", two_in_flight(2).with(network_fault, 1))
            .finds("a late duplicate undoes a newer write"),
        // Unlike a crash, a halt is never followed by a restart.
        Profile::new("halts", bounds(1, 1).with(Limit::Halts, 1))
            .finds("nodes wait for a node that has stopped for good"),
        Profile::new("writes", bounds(2, 0).with(Limit::Crashes, 1))
            .finds("a crash leaves a write half done"),
        Profile::new("repeats", bounds(1, 1).with(network_fault, 1))
            .finds("a duplicate reply is counted twice"),
        Profile::new(
            "timers",
            bounds(1, 1).with(Limit::Crashes, 1).with(Limit::Timers, 1),
        )
        .finds("a retried request takes effect twice"),
        Profile::new("crowded", bounds(1, 2).with(Limit::InFlight, 4))
            .finds("as in `reads`, with more messages that can arrive late"),
    ];
    let answers = Profile::new("answers", bounds(1, 1))
        .judging(IS_ANSWERED)
        .finds("a client never receives a response");

    let if_keyed = P::Object::HAS_KEYS.then_some(keys);
    let if_promised = P::ANSWERS_AFTER.map(|_| answers);
    let all = if_keyed
        .into_iter()
        .chain(for_any_protocol)
        .chain(if_promised);
    // `Profile::on_request` keeps a search out of a plain `check`.
    within_assumptions::<P>(all.map(Profile::on_request))
}

/// The number of timeouts in a standard search of a protocol without clients. Such a protocol gets
/// no requests, so its work must be started by timers.
const TIMEOUTS_WITHOUT_CLIENTS: u8 = 2;

/// Removes the events that a protocol's assumptions rule out from the standard searches, and drops
/// duplicate searches.
fn within_assumptions<P: Protocol>(profiles: impl Iterator<Item = Profile>) -> Vec<Profile> {
    let assumed = Assumptions::new(P::CHANNEL, &P::assumptions());
    let has_clients = P::Object::CLIENTS != Clients::None;
    let is_ruled_out = |limit: &Limit| match limit {
        Limit::Duplicates | Limit::Breaks | Limit::InFlight => assumed.links.are_reliable(),
        Limit::Crashes | Limit::Halts => !assumed.has_crashes,
        Limit::Operations | Limit::Reads => !has_clients,
        _ => false,
    };

    let mut kept: Vec<Profile> = Vec::new();
    for mut profile in profiles {
        let bounds = &mut profile.bounds;
        bounds.nodes = assumed.size_near(bounds.nodes);
        for limit in Limit::ALL.into_iter().filter(is_ruled_out) {
            *bounds = bounds.with(limit, 0);
        }
        if !has_clients {
            *bounds = bounds.with(Limit::Timers, TIMEOUTS_WITHOUT_CLIENTS);
        }

        // Setting limits to 0 may have made two searches equal.
        let is_same = |it: &Profile| (it.bounds, it.property) == (profile.bounds, profile.property);
        if !kept.iter().any(is_same) {
            kept.push(profile);
        }
    }
    kept
}

/// The data of a node that survives a crash. It changes only through saved records.
///
/// Use [`LastValue`](crate::LastValue), [`Log`](crate::Log) or `()`, or implement it yourself.
///
/// # Data that the disk may damage
///
/// Everything that a node saves goes into its journal, and the node refuses to start if a byte of
/// that file is damaged. To test how your protocol repairs data from other nodes:
///
/// 1. Keep that data in [`Bulk`](crate::Bulk), which a server stores in a file next to the journal.
/// 2. Save a checksum outside of it, and verify the checksum in [`Protocol::start`].
/// 3. Set [`Disk::HAS_BULK`], and call `Bulk::damage` for each piece of data in [`Disk::damage`].
/// 4. Return true from [`Protocol::repairs`] while more damage could lose data.
///
/// Then test it with `check --damages 1`, `simulate` and `run --faults damage`. `impls/erasure` is
/// an example.
pub trait Disk:
    Clone + Eq + Hash + Debug + Default + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// A record. It is saved completely or not at all.
    type Saved: Wire;

    /// Adds a saved record.
    fn save(&mut self, saved: &Self::Saved);

    /// True if the disk contains [`Bulk`](crate::Bulk) data, which can be damaged while the node is
    /// down.
    const HAS_BULK: bool = false;

    /// Damages all [`Bulk`](crate::Bulk) data, and returns whether there was any.
    fn damage(&mut self) -> bool {
        false
    }
}

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Setup {
    /// The node's id.
    pub id: NodeId,
    /// All nodes, including this one.
    pub nodes: BTreeSet<NodeId>,
    /// The seeded bug that the node runs, if any.
    pub bug: Option<&'static str>,
    /// The values of the settings, by name.
    pub settings: Vec<(&'static str, u8)>,
    /// True if the node is a process, not part of a model.
    pub is_process: bool,
    /// The name of the protocol that clients talk to. A protocol may run inside another one, and
    /// then gets the same setup. It can tell from this name that it is not the outermost.
    pub(crate) outermost: &'static str,
    /// While a trace of an earlier release is replayed, the bugs that this release still had. See
    /// `Protocol::FIXES`.
    pub(crate) earlier_bugs: Vec<LaterBug>,
}

impl Setup {
    /// Returns whether the node runs a bug of an earlier release, either to replay that release's
    /// trace or as a seeded bug.
    #[doc(hidden)] // for the built-in systems
    pub fn has_bug(&self, bug: LaterBug) -> bool {
        self.earlier_bugs.contains(&bug) || self.bug == Some(bug.name())
    }

    /// The value of a setting.
    ///
    /// # Panics
    ///
    /// If [`Protocol::SETTINGS`] has no such name.
    pub fn setting(&self, name: &str) -> u8 {
        let value = self.find_setting(name);
        value.unwrap_or_else(|| panic!("there is no setting {name}"))
    }

    /// The value of a setting, or its default where the protocol does not offer the setting.
    pub(crate) fn setting_or_default(&self, setting: &Setting) -> u8 {
        self.find_setting(setting.name).unwrap_or(setting.default)
    }

    fn find_setting(&self, name: &str) -> Option<u8> {
        let found = self.settings.iter().find(|(known, _)| *known == name);
        found.map(|(_, value)| *value)
    }
}
