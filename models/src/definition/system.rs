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

mod observation;
mod operations;
mod prefixes;
mod properties;
mod simulation;

use std::any::type_name;
use std::fmt::Debug;
use std::hash::Hash;

use tribunal_machine::bugs::Bug;
use tribunal_machine::quorum::majority;
use tribunal_machine::{Clock, Machine, NodeId, Outcome, View};

pub use self::observation::{Draft, NodeEvent};
#[doc(hidden)] // for `Protocol`
pub use self::operations::Clients;
pub use self::operations::{Administration, ClientOp, Response, WorkloadOp};
pub use self::prefixes::{Prefix, PrefixStep};
pub use self::properties::{
    CATCHES_UP, Check, GOES_ON, Goal, IS_ANSWERED, Judgement, LEADER_STAYS, LEFT_BEHIND, PairCheck,
    Property, Recovery, STATE_IS_BOUNDED, TAKES_WRITES, Violation,
};
pub use self::simulation::{Growth, SeedParams};
use crate::definition::bounds::{Bounds, Limit, Profile, Setting};
use crate::definition::card::NodeCard;
use crate::definition::features::Feature;
use crate::definition::object::Object;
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

    /// True if the history records the node that answered each operation, for properties about the
    /// clients of one node. That multiplies the states. A system that sets this must not declare
    /// its nodes symmetric (`is_symmetric`).
    const NOTES_WHO_ANSWERS: bool = false;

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

    // Properties and goals.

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

    /// Properties that are checked only on request, for example by a [`Profile`], because they are
    /// known not to hold or are too expensive for every search.
    fn weaknesses(&self) -> Vec<Property<Self>> {
        Vec::new()
    }

    /// States that must be reachable; a model that never gets there proves nothing.
    fn goals(&self) -> Vec<Goal<Self>>;

    // Facts that let a search skip states.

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
    /// - if a node would ignore the end of a persist, no later input changes that.
    ///
    /// To *ignore* the end of a persist, the state machine must emit nothing for
    /// `Input::Persisted`, and change no more than [`Machine::forget_outstanding`] does. For
    /// example, a node breaks the last promise if it puts off a request that arrives during the
    /// persist, and handles that request at `Persisted`. A search asks only in the step that
    /// requests the persist. It would complete the persist at once, and never reach that code.
    ///
    /// With sessions, completing a persist at once leaves a known gap, which only simulations
    /// cover. Usually nothing can leave a node during the persist, because later outputs queue
    /// behind the waiting messages. But if a session breaks, the node drops its waiting messages
    /// for that session, and later messages can then leave before the persist completes.
    const VOUCHES_FOR_REDUCTIONS: bool = false;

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
    ///
    /// A cluster that has work left must be able to go on. It violates No Stuck State if:
    ///
    /// - no step except a fault is possible, and larger budgets would not change that; or
    /// - a client waits, or has yet to ask, and the only way forward is the arrival of a message.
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

    // Hooks for `Protocol`. Other systems keep the defaults.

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

#[doc(hidden)] // former names
pub use self::{
    ClientOp as Planned, NodeEvent as Seen, PrefixStep as Cue, SeedParams as Draws,
    Violation as Broken,
};
