//! [`ModelSystem`]: everything that `check` and `simulate` must know about a system, besides its
//! state machine.
//!
//! The model checker supplies the network, the disks, the faults and the clients. A system supplies
//! its operations, its properties, and the bounds worth searching. The built-in systems implement
//! the trait by hand. Most users implement the simpler trait `Protocol` of the crate
//! `tribunal-own`, which implements this one for them. The items marked "for `Protocol`" exist only
//! for that crate.
//!
//! Most methods have a default. A new system begins with these:
//!
//! 1. `new` takes the bounds and the name of a seeded bug; `config` derives a node's configuration.
//! 2. `plan` lists the client operations; `request` encodes one. [`ModelSystem::Object`] is the
//!    object that clients believe they are using.
//! 3. `timer_limit` says which bound a timer's expiry counts against. A state keeps what is left of
//!    each bound as its *budget*.
//! 4. `observe` maintains the [`ModelSystem::Ghost`], which holds facts that no single state shows,
//!    such as who led which term. It also judges transitions.
//! 5. `properties` lists the invariants by their published names, each with its [`Check`]. `goals`
//!    lists the states that must be reachable, which show that the model does real work.
//! 6. `prefixes` scripts paths to interesting starting states.
//! 7. Simulations check progress for every system. `must_progress` and the methods after it say
//!    where that applies.
//!
//! The trait's methods are grouped under headings. After the trait come the types that its methods
//! use: the parameters of simulations, operations, `NodeEvent`, properties and goals, prefixes, and
//! `Draft`.
//!
//! # Disks and links
//!
//! A *persist* is a node's write to its disk. It is *outstanding* until a later step completes it.
//! Meanwhile the outputs that depend on it wait in the node, and a crash can lose both.
//!
//! Messages are either unordered, or travel in *sessions*. Like a TCP connection, a session keeps
//! its messages in order until it breaks.
//!
//! # What a property may read
//!
//! Judge a node by [`Cluster::shown`], which hides its state machine while outputs wait for its
//! disk. No other node has seen that state yet, and a crash could undo it (see [`crate::node`]).
//! Durable state ([`Cluster::durable`]), sent messages and the clients' knowledge may be read at
//! any time.
//!
//! # Cost
//!
//! `observe` runs for every generated state; checks and goals run once per unique state. With
//! [`ModelSystem::VOUCHES_FOR_REDUCTIONS`], [`Check::Node`] and [`Check::Pair`] run only for the
//! nodes that the last action touched, so prefer them to [`Check::Cluster`]. A simulation repeats a
//! check only if the action has changed something of the kind that the check has read: a machine, a
//! disk, a clock or the ghost.

use std::any::type_name;
use std::fmt::Debug;
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use std::ptr;

use tribunal_histories::Value;
use tribunal_machine::bugs::Bug;
use tribunal_machine::quorum::majority;
use tribunal_machine::{Clock, Machine, NodeId, Outcome, View};

use crate::definition::bounds::{Bounds, Limit, Profile, Setting};
use crate::definition::card::NodeCard;
use crate::definition::features::Feature;
use crate::definition::object::Object;
use crate::state::clients::Stage;
use crate::state::cluster::Cluster;

/// A state machine with everything that its model needs.
pub trait ModelSystem: Clone + Debug + Send + Sync + Sized + 'static {
    /// The state machine that runs on every node.
    type Machine: Machine;
    /// A client operation, in the terms of the specification.
    type Operation: Clone + Debug + Send + Sync + 'static;
    /// The object that clients use. [`crate::object::NoObject`] if no property judges their
    /// history.
    type Object: Object<Self>;
    /// Facts about the past that the nodes themselves do not remember.
    type Ghost: Clone + Eq + Hash + Debug + Default + Send + Sync + 'static;

    /// The name on the command line.
    const NAME: &'static str;
    /// A description in one sentence.
    const ABOUT: &'static str;
    /// The system whose server runs this state machine, if its name differs.
    const PART_OF: Option<&'static str> = None;

    // Choosing the searches.
    //
    // A default check first runs the system's predefined searches, its `profiles`. Then it
    // generates ever wider searches. Each starts from one of the `bases`, such as two nodes with
    // one election, and adds `features`, such as a crash or a setting.

    /// The bounds of a check when the user gives none.
    fn default_bounds() -> Bounds;

    /// Wider bounds, for a check that may take minutes.
    fn wide_bounds() -> Bounds {
        Self::default_bounds()
    }

    /// The predefined searches of a default check, cheap ones first. Empty means one search
    /// within [`ModelSystem::default_bounds`].
    fn profiles() -> Vec<Profile> {
        Vec::new()
    }

    /// The smallest searches in which the system does its work. A default check builds *generated
    /// searches* from them, by adding *features*: kinds of events, such as crashes, or settings.
    /// Empty means that the bases are derived from [`ModelSystem::default_bounds`].
    fn bases() -> Vec<Profile> {
        Vec::new()
    }

    /// The number of states that all generated searches may take together. That includes the states
    /// visited to check a [`Recovery`]. `None` means what [`ModelSystem::profiles`] leave of 20
    /// million states, but at least 5 million.
    const GENERATED_STATES: Option<u64> = None;

    /// The settings with which real servers run, where the model's defaults differ. Generated
    /// searches have them, unless a feature gives another value.
    fn server_settings() -> &'static [(&'static str, u8)] {
        &[]
    }

    /// The features that generated searches combine. Every kind of event that the system has is a
    /// feature anyway; list an event only to say what it needs. Simulations also try the settings
    /// that are listed here.
    fn features() -> Vec<Feature> {
        Vec::new()
    }

    /// Returns whether a feature shows an effect in this state, such as a lease being held. Only
    /// then does a check report the feature as covered. The result must not depend on the messages
    /// in flight, or on the budgets.
    fn shows(&self, feature: &str, cluster: &Cluster<Self>) -> bool {
        let _ = (feature, cluster);
        true
    }

    /// True if bounds from the command line apply to each of [`ModelSystem::profiles`]. Otherwise
    /// they modify the default bounds, for a single search.
    const BOUNDS_ARE_FOR_ALL: bool = false;

    // Building the system.

    /// Settings beyond the common bounds, at most [`crate::bounds::SETTINGS_MAX`].
    fn settings() -> &'static [Setting] {
        &[]
    }

    /// Seeded bugs.
    fn bugs() -> &'static [Bug];

    /// The reason why the system cannot run within these bounds, if there is one.
    fn refuses(bounds: &Bounds) -> Option<String> {
        let _ = bounds;
        None
    }

    /// Creates the system within bounds that it does not refuse. `bug` is a name from
    /// [`ModelSystem::bugs`].
    ///
    /// The bounds of crashes and duplicates may be [`crate::bounds::ANY`]. If the system computes
    /// with these bounds, reject that value in [`ModelSystem::refuses`]; a default check then
    /// searches with finite bounds.
    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self;

    /// The configuration of a node.
    fn config(&self, node: NodeId) -> <Self::Machine as Machine>::Config;

    /// A node's clock at its first start. Differences between these clocks do not count as drift.
    fn clock_at_start(&self, node: NodeId) -> Clock {
        let _ = node;
        Clock(0)
    }

    // Clients and operators.

    /// The *plan*, a fixed list of client operations: [`Limit::Operations`] writes and
    /// [`Limit::Reads`] reads. A client invokes its next operation after the previous one was
    /// answered, so one client per operation allows the most orders.
    fn plan(&self) -> Vec<ClientOp<Self::Operation>>;

    /// Converts a random operation of a workload. A simulation then uses it as entry `index` of its
    /// plan, in place of the one from [`ModelSystem::plan`]. `None` if the model has no such
    /// operation.
    fn adopt(&mut self, index: usize, drawn: &WorkloadOp) -> Option<Self::Operation> {
        let _ = (index, drawn);
        None
    }

    /// The request for the planned operation `index`, the same for every attempt.
    fn request(
        &self,
        index: usize,
        operation: &Self::Operation,
    ) -> <Self::Machine as Machine>::Request;

    /// Requests that an operator may send to any node at any time, within budgets. The responses
    /// are not checked.
    fn administration(&self) -> Vec<Administration<Self::Machine>> {
        Vec::new()
    }

    /// Returns whether a client may retry while the first attempt may still take effect.
    fn may_retry(&self, operation: &Self::Operation) -> bool {
        let _ = operation;
        true
    }

    /// Returns whether a client may retry once it knows that the earlier attempts never take
    /// effect, even if [`ModelSystem::may_retry`] forbids other retries. Only simulations use this.
    fn may_renew(&self, operation: &Self::Operation) -> bool {
        let _ = operation;
        false
    }

    /// Interprets a response for the client. Map a response that leaves the outcome open to
    /// [`Outcome::Unknown`].
    fn outcome(
        &self,
        operation: &Self::Operation,
        outcome: Outcome<Response<Self>>,
    ) -> Outcome<Response<Self>> {
        let _ = operation;
        outcome
    }

    // Time.

    /// The budget that the timer's expiry spends: [`Limit::Elections`] or [`Limit::Timers`].
    fn timer_limit(&self, timer: <Self::Machine as Machine>::Timer) -> Limit;

    /// The timing assumptions of the system, if it has any.
    fn synchrony(&self) -> Option<Synchrony> {
        None
    }

    /// Returns whether a set timer is due. Only called if the system has a
    /// [`ModelSystem::synchrony`].
    fn is_due(
        &self,
        cluster: &Cluster<Self>,
        node: NodeId,
        timer: <Self::Machine as Machine>::Timer,
    ) -> bool {
        let _ = (cluster, node, timer);
        true
    }

    // Observing steps.

    /// Updates the ghost and reports every property that the event violates. Report them all,
    /// because a check may be limited to any one property.
    fn observe(
        &self,
        ghost: &mut Draft<'_, Self::Ghost>,
        seen: NodeEvent<'_, Self::Machine>,
        broken: &mut Vec<Violation>,
    ) {
        let _ = (ghost, seen, broken);
    }

    /// Returns whether [`ModelSystem::judge_step`] checks any *rule*, a property of a single step.
    /// If so, the state machine is copied at every step.
    #[doc(hidden)] // for `Protocol` and the built-in systems
    fn has_step_rules(&self) -> bool {
        false
    }

    /// Judges a start, or a call of [`Machine::step`] that has changed the machine. Unlike
    /// [`NodeEvent::Shown`], it also sees the steps of a node that waits for its disk.
    #[doc(hidden)] // for `Protocol` and the built-in systems
    fn judge_step(
        &self,
        node: NodeId,
        before: Option<&Self::Machine>,
        after: &Self::Machine,
    ) -> Vec<Violation> {
        let _ = (node, before, after);
        Vec::new()
    }

    // Further hooks for `Protocol`.

    /// Returns the condition under which a property applies, or `None` if it applies in all states.
    /// For a rule about steps, the condition is tested on the state before the step.
    #[doc(hidden)] // for `Protocol`
    fn condition(&self, property: &str) -> Option<fn(&Self, &Cluster<Self>) -> bool> {
        let _ = property;
        None
    }

    /// For a [`Check::Recoverable`] that is about the final state, returns the check that must pass
    /// once faults and requests have stopped. That check replaces [`Recovery::to`], and simulations
    /// run it too.
    #[doc(hidden)] // for `Protocol`
    fn end_check(&self, property: &str) -> Option<fn(&Self, &Cluster<Self>) -> Judgement> {
        let _ = property;
        None
    }

    /// The client of the operation with this index, among those that [`ModelSystem::adopt`] accepts.
    #[doc(hidden)] // for `Protocol`
    fn client_of(&self, operation: usize) -> usize {
        operation
    }

    /// The system's promise to its clients.
    #[doc(hidden)] // for `Protocol`
    const CLIENTS: Clients = Clients::Checked;

    /// Advice for a counterexample that contains this fault: how to declare that the system does
    /// not tolerate it. Without any advice, reports do not point to the faults.
    #[doc(hidden)] // for `Protocol`
    fn fault_remedy(fault: PathFault) -> Option<&'static str> {
        let _ = fault;
        None
    }

    /// Returns whether the state machine is known to do nothing at the end of a persist, in every
    /// state.
    #[doc(hidden)] // for `Protocol`
    fn ignores_persists(&self, node: NodeId, machine: &Self::Machine) -> bool {
        let _ = (node, machine);
        false
    }

    // Properties and goals.

    /// A promise that the reductions which skip steps ([`crate::Reductions`]) change no verdict.
    /// They skip lost messages, steps without an effect, refused requests, and some waits for a
    /// disk.
    ///
    /// Without the promise, a search records what each property reads, and drops the reductions
    /// that the property could notice. That can take many more states.
    ///
    /// The system promises that:
    ///
    /// - a property that holds in a state also holds if messages are lost, if a node is hidden
    ///   while it waits for its disk, or if a request was refused or lost in a crash;
    /// - [`Check::Node`] and [`Check::Pair`] read no more than their documentation allows;
    /// - a node that would ignore the end of a persist now would also ignore it later, whichever
    ///   inputs come in between. It may still tick the persist off a list of its own
    ///   ([`Machine::forget_outstanding`]).
    ///
    /// The last promise lets a search complete such a persist at once. That skips nothing that
    /// other nodes could see: the node's later outputs would only queue behind those that wait for
    /// the disk.
    ///
    /// Sessions have an exception. If one breaks, the node drops its waiting messages for that
    /// session. Later messages then have nothing to queue behind, and can leave before the persist
    /// completes. A search misses that case, and only simulations cover it.
    const VOUCHES_FOR_REDUCTIONS: bool = false;

    /// Like [`Machine::view`], but callers only read `epoch`, `leads`, `applied` and `digest`.
    /// Properties and simulations call this at most steps, so a cheaper implementation pays.
    fn brief_view(&self, node: NodeId, machine: &Self::Machine) -> View {
        machine.view(&self.config(node))
    }

    /// Returns whether the node leads. Simulations call this after most steps, so it pays to leave
    /// out the digest.
    fn leads(&self, node: NodeId, machine: &Self::Machine) -> bool {
        self.brief_view(node, machine).leads
    }

    /// The invariants.
    fn properties(&self) -> Vec<Property<Self>>;

    /// The limits that a property needs before it can fail. With lower limits, a report marks the
    /// property as not tested. Properties of the clients' history need no entry.
    fn needs(property: &str) -> &'static [(Limit, u8)] {
        let _ = property;
        &[]
    }

    /// The cases in which a property is not judged, with the reason. It completes "judged in 7 of 9
    /// states; not …", as in "without a majority, which no protocol survives".
    fn exemption(property: &str) -> Option<&'static str> {
        let _ = property;
        None
    }

    /// Advice for a system that violates this progress property and does not promise it. Reports
    /// show the advice with the violation.
    fn remedy(property: &str) -> Option<&'static str> {
        let _ = property;
        None
    }

    /// Returns whether a violation of this property stays visible for many steps, as two
    /// contradictory logs do. A simulation can then save time, and check the property only now and
    /// then. It reruns a failing seed to find the exact step. Use this for properties that go
    /// through whole logs.
    fn is_lasting(property: &str) -> bool {
        let _ = property;
        false
    }

    /// Properties that are checked only on request, for example by a [`Profile`], because they are
    /// known not to hold or are too expensive for every search.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        Vec::new()
    }

    /// States that must be reachable; a model that never gets there proves nothing.
    fn goals(&self) -> Vec<Goal<Self>>;

    // Facts that let a search skip states.

    /// Returns whether the message is *dead*: it can never again have an effect at a node with this
    /// durable state, so that it can be dropped from the network ([`crate::Reductions::dead`]).
    /// Only rely on facts that a crash cannot undo.
    fn is_dead(
        &self,
        message: &<Self::Machine as Machine>::Message,
        durable: &<Self::Machine as Machine>::Durable,
    ) -> bool {
        let _ = (message, durable);
        false
    }

    /// Like [`ModelSystem::is_dead`], but also sees the receiver's state machine. Implement one of
    /// the two: the model calls only this one.
    ///
    /// The state machine may be ahead of its disk. Rely on it only for facts that hold after every
    /// later step and every crash, such as "it will never again lead in this term".
    fn is_dead_at(
        &self,
        message: &<Self::Machine as Machine>::Message,
        receiver: &Self::Machine,
        durable: &<Self::Machine as Machine>::Durable,
    ) -> bool {
        let _ = receiver;
        self.is_dead(message, durable)
    }

    /// Returns whether nodes differ only in name, so that swapping two names in a behaviour yields
    /// another behaviour. False if the state machine compares names or gives one node a special
    /// role.
    ///
    /// A large search detects symmetry by itself. This promise adds a reduction for searches of any
    /// size: while all nodes are in the same initial state, only n1's timer may expire. Any other
    /// first timeout would lead to the same states with other names.
    fn is_symmetric(&self) -> bool {
        false
    }

    /// Returns whether the ghost, the properties, the goals and the dead messages also treat all
    /// names alike. A large search of a [symmetric](ModelSystem::is_symmetric) system then need not
    /// judge every renamed state.
    fn judges_without_names(&self) -> bool {
        false
    }

    // Where a search ends.

    /// Returns whether the cluster has no work left, so that it may stay in this state forever.
    /// Otherwise, No Stuck State is violated in two cases:
    ///
    /// - Only faults can still happen, and no spent budget is the cause.
    /// - A client waits, or has yet to ask, and only a message in flight can still bring progress.
    ///   Any message may be lost, so a client must not depend on one.
    fn may_end(&self, cluster: &Cluster<Self>) -> bool {
        cluster.has_served_clients()
    }

    /// Returns whether the search from `start` should stop here although no budget is spent. Use it
    /// for activity without timers that can go on forever, such as rounds of an election. Reports
    /// call this bound [`ModelSystem::OWN_BOUND`].
    fn is_beyond(&self, start: &Cluster<Self>, cluster: &Cluster<Self>) -> bool {
        let _ = (start, cluster);
        false
    }

    /// The name of the bound that [`ModelSystem::is_beyond`] sets.
    const OWN_BOUND: &'static str = "rounds";

    /// The parts of the protocol that its searches leave out, for the report of a valid check.
    const UNSEARCHED: Option<&'static str> = None;

    // Simulations. Each seed is one random path with faults. Then a `core` of the nodes is healed,
    // and must make progress.

    /// True if every hundredth seed is long. A long seed has about 200 operations, whatever
    /// [`ModelSystem::draws`] says, and its faults leave time for them.
    const HAS_LONG_SEEDS: bool = false;

    /// True if the history records the node that answered each operation, for properties about the
    /// clients of one node. That multiplies the states, and no two nodes may be symmetric.
    const NOTES_WHO_ANSWERS: bool = false;

    /// The parameters that a simulation chooses from at random.
    fn draws() -> SeedParams {
        SeedParams::USUAL
    }

    /// Returns whether the nodes in `core` must serve clients when they are alive and connected and
    /// all other nodes are cut off for good. A simulation calls this when its faults end.
    fn must_progress(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        core.len() >= majority(cluster.size())
    }

    /// Returns whether the cluster must take writes when a majority of its nodes is connected,
    /// while all others run and keep some of their links ([`TAKES_WRITES`]). This applies to each
    /// majority that [must progress](ModelSystem::must_progress) by itself. Many published
    /// protocols do not promise this, such as Raft without pre-vote and check-quorum.
    fn survives_partial_partitions(&self) -> bool {
        false
    }

    /// The maximum number of ticks for which a correct node may wait by its clock, such as the
    /// length of a lease. A simulation gives the cluster that much more time to recover.
    fn longest_wait(&self) -> u64 {
        0
    }

    /// Checks the condition that must become true once all faults have ended and clients send
    /// nothing new. The nodes in `core` are up and connected, and all others are cut off. An error
    /// names the unfinished work. Every seed of a simulation ends with this check
    /// ([`LEFT_BEHIND`]).
    fn left_behind(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> Judgement {
        let _ = (cluster, core);
        Ok(())
    }

    /// Returns whether each node in `core` must answer every request that it has received since its
    /// last start, once all faults have ended ([`IS_ANSWERED`]). A refusal or `Unknown` counts as
    /// an answer.
    fn must_answer(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        self.must_progress(cluster, core)
    }

    /// Returns whether the clients that wait in this state may wait forever, for example for a
    /// lock. A simulation calls this when a response is overdue.
    fn may_wait(&self, cluster: &Cluster<Self>) -> bool {
        self.may_end(cluster)
    }

    /// Returns whether a leader in `core` must stay in office once all faults have ended
    /// ([`LEADER_STAYS`]). False if leaders take turns by design.
    fn must_keep_leader(&self, cluster: &Cluster<Self>, core: &[NodeId]) -> bool {
        self.must_progress(cluster, core)
    }

    /// The part of a node's state that may grow while clients repeat these operations
    /// ([`STATE_IS_BOUNDED`]).
    fn growth(&self, operations: &[Self::Operation]) -> Growth {
        let _ = operations;
        Growth::Recoverable
    }

    // Prefixes.

    /// Scripted paths to interesting starting states.
    fn prefixes() -> Vec<Prefix<Self>> {
        Vec::new()
    }

    /// A timer that [`PrefixStep::Settle`] lets expire when nothing else is left to do. This lets
    /// one prefix work with and without a setting that adds a short wait.
    fn settling_timer() -> Option<<Self::Machine as Machine>::Timer> {
        None
    }

    /// The prefix that a check starts from by default. Useful if reaching the interesting states
    /// would use up most of the search.
    fn usual_start(bounds: &Bounds) -> Option<&'static str> {
        let _ = bounds;
        None
    }

    // Descriptions for counterexamples and for `explore`.

    /// Describes a node in one line, for paths.
    fn describe(
        &self,
        node: NodeId,
        machine: &Self::Machine,
        durable: &<Self::Machine as Machine>::Durable,
    ) -> String {
        let _ = (node, durable);
        format!("{machine:?}")
    }

    /// The picture of a node in `explore`. By default, its table has the fields of
    /// [`ModelSystem::describe`], and the content of the disk.
    fn card(
        &self,
        node: NodeId,
        machine: &Self::Machine,
        durable: &<Self::Machine as Machine>::Durable,
    ) -> NodeCard {
        let text = self.describe(node, machine, durable);
        let is_leader = self.brief_view(node, machine).leads;
        let mut card = NodeCard::from_description(&text, type_name::<Self::Machine>(), is_leader);
        // A zero-sized durable state has nothing to show.
        if size_of_val(durable) > 0 {
            card.add_field("on disk", format!("{durable:?}"));
        }
        card
    }

    /// Describes a message in one line, for paths.
    fn describe_message(&self, message: &<Self::Machine as Machine>::Message) -> String {
        format!("{message:?}")
    }

    /// Describes an operation in a few words, for paths.
    fn describe_operation(&self, operation: &Self::Operation) -> String {
        format!("{operation:?}")
    }
}

/// A system's promise to its clients.
#[doc(hidden)] // for `Protocol`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clients {
    /// Responses must satisfy the specification of an object.
    Checked,
    /// Clients get responses, which promise nothing.
    Unchecked,
    /// The system has no clients.
    None,
}

/// A fault on the path to a violation, which an assumption could rule out.
#[doc(hidden)] // for `Protocol`
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathFault {
    /// A node crashes or stops.
    Crash,
    /// A message or a request arrives twice.
    Duplicate,
    /// A message is lost.
    Loss,
    /// A message overtakes another on the same link.
    Overtaking,
}

/// Partial synchrony: from some time on, unknown to the nodes, messages arrive within a bound and
/// nodes act when they are due (Dwork, Lynch and Stockmeyer 1988; Chandra and Toueg 1996, §4.1).
/// Links lose nothing.
///
/// From `from` on, a node's clock does not advance while a message to it is late or one of its
/// timers is due. Timers never expire early. Before `from` anything goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synchrony {
    /// The maximum by which the receiver's clock, when a message arrives, may be ahead of the
    /// sender's clock at sending. A clock that is already further ahead waits.
    pub delay: u64,
    /// The time on every clock from which the bounds hold.
    pub from: u64,
}

impl Synchrony {
    /// The latest time on the receiver's clock at which a message arrives.
    pub fn arrives_by(self, sent: Clock) -> Clock {
        Clock(sent.0.max(self.from) + self.delay)
    }
}

/// The parameters that a simulation chooses from at random for each seed. A value that is listed
/// more often is more likely.
#[derive(Clone, Copy, Debug)]
pub struct SeedParams {
    /// Cluster sizes.
    pub nodes: &'static [u8],
    /// Values for the system's own settings, by name. An empty list means the setting's default.
    ///
    /// A setting that is not listed has its default in half of the seeds. The other half may also
    /// choose any value that one of the system's profiles has. If the system defines no
    /// [`ModelSystem::bases`], they may choose one of [`Setting::other_values`] too. Such a value
    /// may change how many failures the system tolerates, so these seeds expect progress only if
    /// all nodes take part.
    pub settings: &'static [(&'static str, &'static [u8])],
    /// The maximum number of writes: at least 5, and at most 32 together with the reads.
    pub operations_max: u8,
    /// The maximum number of reads.
    pub reads_max: u8,
    /// True if nodes may stop for good before the other faults are healed.
    pub halts: bool,
}

impl SeedParams {
    /// The default.
    pub const USUAL: SeedParams = SeedParams {
        nodes: &[3, 3, 3, 5, 5, 4, 2],
        settings: &[],
        operations_max: 20,
        reads_max: 12,
        halts: false,
    };
}

/// The part of a node's state that may grow with the number of finished operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Growth {
    /// Nothing, in memory or on disk: logs are compacted within a few dozen operations.
    Nothing,
    /// Only state that survives a restart, such as a log or the object itself.
    Recoverable,
    /// Anything. The state is not measured.
    Anything,
}

/// The response type of a system's machine.
pub type Response<S> = <<S as ModelSystem>::Machine as Machine>::Response;

/// A client operation.
#[derive(Clone, Debug)]
pub struct ClientOp<O> {
    /// The client's number, from 0.
    pub client: usize,
    /// The operation.
    pub operation: O,
    /// True if the operation only reads. It then counts towards [`Limit::Reads`].
    pub read: bool,
    /// The index of an operation that must be invoked before this one. This saves states if two
    /// operations differ only in names that nothing compares, such as two writes of arbitrary
    /// values. The opposite order would give the same states, with those names swapped.
    pub follows: Option<usize>,
}

/// An operation of a workload, in the format of histories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadOp {
    /// The name, such as `write`.
    pub f: String,
    /// The key; null if there is none.
    pub key: Value,
    /// The value.
    pub value: Value,
    /// True if the operation only reads.
    pub is_read: bool,
}

/// A request that an operator may send to a node.
#[derive(Clone, Debug)]
pub struct Administration<M: Machine> {
    /// The budget that each request spends.
    pub limit: Limit,
    /// The request.
    pub request: M::Request,
    /// The description of the request, for paths.
    pub about: String,
}

/// An event that is visible outside a node.
#[derive(Debug)]
pub enum NodeEvent<'a, M: Machine> {
    /// A persist completed, whether or not the machine knows yet. Comes before all other events of
    /// its action; each of several persists is reported.
    Persisted {
        /// The node.
        node: NodeId,
        /// The node's durable state.
        durable: &'a M::Durable,
    },
    /// A node acted, and all its outputs have left. Comes before the messages and answers of that
    /// action.
    Shown {
        /// The node.
        node: NodeId,
        /// The machine before the action, if it was visible then. So it is `None` after a wait for
        /// the disk, and also at a start and after a crash.
        before: Option<&'a M>,
        /// The machine after the action.
        after: &'a M,
        /// The node's clock.
        clock: Clock,
    },
    /// A message left its sender.
    Sent {
        /// The sender.
        from: NodeId,
        /// The receiver.
        to: NodeId,
        /// The message.
        message: &'a M::Message,
    },
    /// An answer left a node. It may still be lost.
    Answered {
        /// The index of the planned operation.
        operation: usize,
        /// The answer.
        outcome: &'a Outcome<M::Response>,
    },
    /// A node crashed; its recovery is the next event.
    Crashed {
        /// The node.
        node: NodeId,
        /// The state that survived.
        durable: &'a M::Durable,
    },
}

impl<M: Machine> NodeEvent<'_, M> {
    /// Returns true for a `Shown` event whose action has certainly left the state machine
    /// unchanged. Most observers have nothing to do then, and that is the case for half of a
    /// simulation's steps. The test compares addresses, so false does not prove a change.
    pub fn shows_nothing_new(&self) -> bool {
        match *self {
            NodeEvent::Shown { before, after, .. } => before.is_some_and(|it| ptr::eq(it, after)),
            _ => false,
        }
    }
}

/// A violation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize)]
pub struct Violation {
    /// The published name of the property.
    pub property: &'static str,
    /// The contradiction, in one sentence.
    pub why: String,
}

impl Violation {
    /// Creates a violation.
    pub fn new(property: &'static str, why: impl Into<String>) -> Self {
        Violation {
            property,
            why: why.into(),
        }
    }
}

/// An invariant.
#[derive(Debug)]
pub struct Property<S: ModelSystem> {
    /// The published name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The way to check the property.
    pub check: Check<S>,
}

impl<S: ModelSystem> Property<S> {
    /// A property that [`ModelSystem::observe`] judges.
    pub const fn observed(name: &'static str, about: &'static str) -> Self {
        let check = Check::Observed;
        Property { name, about, check }
    }

    /// Builds [`LEFT_BEHIND`] for a search: from every state in which `from` holds, the healed
    /// cluster can reach a state that [`ModelSystem::left_behind`] accepts. See [`Recovery`] for
    /// both arguments.
    pub fn left_behind(from: fn(&S, &Cluster<S>) -> bool, grant: fn(Bounds) -> Bounds) -> Self {
        Property {
            name: LEFT_BEHIND,
            about: "once all faults have ended, the nodes can finish all that is still open",
            check: Check::Recoverable(Recovery {
                from,
                to: |system, cluster| {
                    let all: Vec<NodeId> = cluster.nodes().collect();
                    system.left_behind(cluster, &all).is_ok()
                },
                goal: "a cluster in which nothing is left behind",
                grant,
                repairs: true,
                exists: true,
            }),
        }
    }
}

/// The property that every healed node eventually catches up.
pub const CATCHES_UP: &str = "Whoever Is Healed Catches Up";

/// The property that [`ModelSystem::left_behind`] states.
pub const LEFT_BEHIND: &str = "Nothing Is Left Behind";

/// The property that a majority continues without the nodes that have stopped.
pub const GOES_ON: &str = "A Majority Goes On";

/// The property that a majority serves although the other nodes run and reach some of its nodes.
pub const TAKES_WRITES: &str = "A Connected Majority Takes Writes";

/// The property that every client eventually gets a response.
pub const IS_ANSWERED: &str = "Whoever Asks Is Answered";

/// The property that no leader loses its office without faults.
pub const LEADER_STAYS: &str = "A Healthy Leader Stays";

/// The property that a node's state does not grow with finished operations, beyond its [`Growth`].
pub const STATE_IS_BOUNDED: &str = "Finished Work Is Forgotten";

/// The result of a check: if the property is broken, the reason.
pub type Judgement = Result<(), String>;

/// Judges two nodes, the lower number first.
pub type PairCheck<S> = fn(&S, &Cluster<S>, NodeId, NodeId) -> Judgement;

/// The way to check a property.
#[derive(Debug)]
pub enum Check<S: ModelSystem> {
    /// [`ModelSystem::observe`] reports it as [`Violation`].
    Observed,
    /// Reads one node and the ghost.
    Node(fn(&S, &Cluster<S>, NodeId) -> Judgement),
    /// Reads two nodes and nothing else.
    Pair(PairCheck<S>),
    /// Reads the whole cluster.
    Cluster(fn(&S, &Cluster<S>) -> Judgement),
    /// The clients' history is linearizable with respect to their object. Open operations may take
    /// effect or not; failed ones are left out.
    Linearizable,
    /// Like [`Check::Linearizable`], but without real-time order. It is implied by linearizability
    /// and judged first.
    Serializable,
    /// From some states the cluster can always recover once faults stop. Only a check judges this:
    /// a simulation sees a single path.
    Recoverable(Recovery<S>),
    /// An operation reported as failed never takes effect. Broken if the history fits the
    /// specification only when that operation is left open. Implied by linearizability and judged
    /// first.
    FailMeansNever,
}

/// From every reachable state in which `from` holds, even after faults, some path without faults
/// leads to a state in which `to` holds. In CTL: `AG (from → EF to)`, where [`Recovery::grant`]
/// bounds the paths of `EF`.
///
/// This says that termination stays possible. Actual termination also takes fairness, or luck with
/// timers, and is not covered.
#[derive(Debug)]
pub struct Recovery<S: ModelSystem> {
    /// The states that must be able to recover. They are tested with full budgets, and possibly
    /// with all messages in flight lost. A completing persist must not make this false.
    pub from: fn(&S, &Cluster<S>) -> bool,
    /// The states that the path must reach.
    pub to: fn(&S, &Cluster<S>) -> bool,
    /// The target in words, to complete "no path leads from here to …".
    pub goal: &'static str,
    /// Derives the budgets of the path from those of the check. Limits on faults and administration
    /// are ignored. The result must not change the configuration of any node.
    ///
    /// A refutation tries every path within these budgets, so keep them small. The quick search for
    /// a path that satisfies the property is more generous: it may repeat any event whose budget is
    /// above zero.
    pub grant: fn(Bounds) -> Bounds,
    /// True if nodes that stopped for good first restart from their disks.
    pub repairs: bool,
    /// True if a path must exist. False if no path may exist, as for a blocked participant of
    /// two-phase commit, which must not be able to decide.
    pub exists: bool,
}

impl<S: ModelSystem> Clone for Recovery<S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S: ModelSystem> Copy for Recovery<S> {}

/// A state that must be reachable.
#[derive(Debug)]
pub struct Goal<S: ModelSystem> {
    /// The name.
    pub name: &'static str,
    /// A description.
    pub about: &'static str,
    /// The lowest bounds for which the goal is checked.
    pub needs: &'static [(Limit, u8)],
    /// Returns whether a state reaches the goal.
    pub reached: fn(&S, &Cluster<S>) -> bool,
}

impl<S: ModelSystem> Goal<S> {
    /// A goal without `needs`.
    pub const fn new(
        name: &'static str,
        about: &'static str,
        reached: fn(&S, &Cluster<S>) -> bool,
    ) -> Self {
        Goal {
            name,
            about,
            needs: &[],
            reached,
        }
    }
}

/// A scripted path to an interesting starting state.
#[derive(Debug)]
pub struct Prefix<S: ModelSystem> {
    /// The name for `--prefix`.
    pub name: &'static str,
    /// A description of the state.
    pub about: &'static str,
    /// The number of nodes that the prefix needs.
    pub nodes: u8,
    /// The operations and reads of the plan that the prefix needs.
    pub needs: &'static [(Limit, u8)],
    /// The steps, also called *cues*. They are real actions with unlimited budgets; if one is
    /// impossible, the prefix is refused.
    pub cues: Vec<PrefixStep<S::Machine>>,
}

impl<S: ModelSystem> Prefix<S> {
    /// A prefix for three nodes, without steps.
    pub fn new(name: &'static str, about: &'static str) -> Self {
        Prefix {
            name,
            about,
            nodes: 3,
            needs: &[],
            cues: Vec::new(),
        }
    }

    /// Replaces the number of nodes that the prefix needs.
    pub fn with_nodes(self, nodes: u8) -> Self {
        Prefix { nodes, ..self }
    }

    /// Replaces the operations and reads that the prefix needs.
    pub fn with_needs(self, needs: &'static [(Limit, u8)]) -> Self {
        Prefix { needs, ..self }
    }

    /// Appends steps.
    // Lists of prefixes call it dozens of times, and inlining it slows down the build.
    #[inline(never)]
    pub fn then(mut self, cues: impl IntoIterator<Item = PrefixStep<S::Machine>>) -> Self {
        self.cues.extend(cues);
        self
    }
}

/// One step of a prefix.
#[derive(Clone, Debug)]
pub enum PrefixStep<M: Machine> {
    /// A node's timer expires.
    Expire(NodeId, M::Timer),
    /// The first matching message from one node to another arrives.
    Deliver(NodeId, NodeId, fn(&M::Message) -> bool),
    /// All matching messages from one node to another are lost.
    Lose(NodeId, NodeId, fn(&M::Message) -> bool),
    /// Every message in flight is lost. Not available with sessions.
    LoseAll,
    /// All outstanding persists of a node complete.
    Persist(NodeId),
    /// A node crashes and keeps this many of its outstanding persists.
    Crash(NodeId, usize),
    /// The session between two nodes breaks; neither knows yet.
    Break(NodeId, NodeId),
    /// A node learns the state of its session with a peer.
    Tell(NodeId, NodeId),
    /// A node receives the request of a planned operation, possibly again.
    Request(usize, NodeId),
    /// A node receives a request from an operator.
    Administer(NodeId, M::Request),
    /// A node's clock ticks.
    Tick(NodeId),
    /// Delivers messages between these nodes, completes their persists and reports their sessions
    /// until nothing changes. Other messages stay.
    Settle(Vec<NodeId>),
    /// Like `Settle`, but matching messages stay too, and with sessions everything queued behind
    /// them.
    SettleBefore(Vec<NodeId>, fn(&M::Message) -> bool),
}

/// A copy-on-write reference to a ghost: a search copies the ghost only when it is written.
pub struct Draft<'a, G: Clone>(DraftGhost<'a, G>);

enum DraftGhost<'a, G> {
    /// Nothing was written yet.
    Base(&'a G),
    /// The copy that the first write has made.
    Copy(G),
    /// A ghost that no other state shares, and that needs no copy.
    InPlace { ghost: &'a mut G, is_written: bool },
}

impl<'a, G: Clone> Draft<'a, G> {
    /// Starts from `base`, without a copy.
    pub fn new(base: &'a G) -> Self {
        Draft(DraftGhost::Base(base))
    }

    /// Writes to `ghost` itself.
    pub(crate) fn in_place(ghost: &'a mut G) -> Self {
        let is_written = false;
        Draft(DraftGhost::InPlace { ghost, is_written })
    }

    /// The changed copy, if anything was written.
    pub fn written(self) -> Option<G> {
        match self.0 {
            DraftGhost::Base(_) => None,
            DraftGhost::Copy(copy) => Some(copy),
            DraftGhost::InPlace { ghost, is_written } => is_written.then(|| ghost.clone()),
        }
    }

    pub(crate) fn is_written(&self) -> bool {
        match self.0 {
            DraftGhost::Base(_) => false,
            DraftGhost::Copy(_) => true,
            DraftGhost::InPlace { is_written, .. } => is_written,
        }
    }
}

impl<G: Clone> Deref for Draft<'_, G> {
    type Target = G;
    fn deref(&self) -> &G {
        match &self.0 {
            DraftGhost::Base(base) => base,
            DraftGhost::Copy(copy) => copy,
            DraftGhost::InPlace { ghost, .. } => ghost,
        }
    }
}

impl<G: Clone> DerefMut for Draft<'_, G> {
    fn deref_mut(&mut self) -> &mut G {
        if let DraftGhost::Base(base) = self.0 {
            self.0 = DraftGhost::Copy(base.clone());
        }
        match &mut self.0 {
            DraftGhost::Base(_) => unreachable!("it was just copied"),
            DraftGhost::Copy(copy) => copy,
            DraftGhost::InPlace { ghost, is_written } => {
                *is_written = true;
                ghost
            }
        }
    }
}

impl<R> Stage<R> {
    /// The result of a completed operation.
    pub fn result(&self) -> Option<&R> {
        match self {
            Stage::Ok(result) => Some(result),
            _ => None,
        }
    }
}

#[doc(hidden)] // former names
pub use self::{
    ClientOp as Planned, NodeEvent as Seen, PrefixStep as Cue, SeedParams as Draws,
    Violation as Broken,
};
