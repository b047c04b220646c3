//! Makes a user's `Protocol` a system for `tribunal check` and `tribunal simulate`.
//!
//! `Model<P>` implements the model checker's trait `ModelSystem`, mostly by passing its questions
//! on to the protocol `P`. The file has, in this order:
//!
//! 1. `Model` and `Property`, with which the protocol's author states invariants and liveness;
//! 2. the model's own methods, and the properties that it offers for every protocol;
//! 3. the settings that the model adds to those of the protocol;
//! 4. the implementation of `ModelSystem`.
//!
//! The clients' operations come from the protocol's `Object`, its sequential specification, such as
//! a register. The object has a numbered list of sample calls that modify it, its *changes*:
//! `Object::change(0)` might write 1, and `Object::change(1)` write 2. A search with two writes
//! uses the first two changes, and the setting `first-change` lets it begin later in the list.
//!
//! A *simulation* is one random execution; some names call it a *seed*. At its end, the faults
//! stop, and the `core`, the nodes that are up and connected, must make progress. A *profile* is a
//! predefined search.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::sync::{Mutex, PoisonError};

use tribunal_machine::assumptions::Assumptions;
use tribunal_machine::bugs::Bug;
use tribunal_machine::machine::{Clock, ClockUse, Context, Machine, NodeId, View};
use tribunal_search::bounds::{Bounds, Limit, Profile, SETTINGS_MAX, Setting, settings};
use tribunal_search::features::Feature;
use tribunal_search::judge::NO_STUCK_STATE;
use tribunal_search::object;
use tribunal_search::system::{
    self, Check, ClientOp, Clients, Growth, IS_ANSWERED, Judgement, LEFT_BEHIND, ModelSystem,
    PathFault, Recovery, SeedParams, Violation, WorkloadOp,
};

use crate::library::HEARTBEATS;
use crate::machine::Node;
use crate::object::{EncodedCall, Object};
use crate::object_spec::ObjectSpec;
use crate::object_trials::{can_block, first_of_other_kind, grows_with};
use crate::objects::OTHER_KEY;
use crate::protocol::{CallOf, Protocol, ReturnOf, Setup};
use crate::remedies;
use crate::replicated::{COMPACT, LOG};

/// The model of a protocol, with the bounds of a check.
#[derive(Clone, Debug)]
pub struct Model<P> {
    bounds: Bounds,
    /// The configuration of each node.
    setups: Vec<Setup>,
    /// The checks of the properties from `Property::of_steps`, with their names.
    steps: Vec<(&'static str, StepCheck<P>)>,
    /// In a simulation, the random operations of a workload. They replace those of `plan`.
    adopted: Vec<EncodedCall>,
    protocol: PhantomData<fn() -> P>,
}

/// The state of a cluster, for properties.
///
/// | method | returns |
/// |---|---|
/// | `nodes()` | the [`NodeId`] of every node |
/// | `shown(node)` | `Option<&Node<P>>`: the node, which dereferences to `&P`; `None` while its outputs wait for its disk |
/// | `durable(node)` | `&P::Disk`: the data on the node's disk |
/// | `result(place)` | `Option<&ReturnOf<P>>`: the answer to the operation at this position; writes come first, then reads |
/// | `operations()` | a slice with the progress of each operation |
/// | `messages()` | all messages in transit, with `from`, `to` and `message` |
/// | `size()`, `is_halted(node)`, `had_faults()` | the number of nodes; whether a node has stopped forever; whether there was a crash, a halt or a broken session |
///
/// A search skips only states that your properties could not tell from others. So the less they
/// read, the further the search gets. `messages()` costs the most, since every loss then becomes a
/// step.
pub type Cluster<P> = tribunal_search::Cluster<Model<P>>;
/// Checks a cluster. An error describes the violation.
pub type StateCheck<P> = fn(&Model<P>, &Cluster<P>) -> Judgement;
/// A condition on a cluster.
pub type ClusterPredicate<P> = fn(&Model<P>, &Cluster<P>) -> bool;

/// Checks one step of a node: its state before, unless it has just started, and its state now.
pub type StepCheck<P> = fn(&Model<P>, Option<&P>, &P) -> Judgement;

/// A property that a protocol must have.
///
/// | kind | constructor |
/// |---|---|
/// | an invariant of the cluster | [`Property::always`] |
/// | a rule for one node's state before and after a step | [`Property::of_steps`] |
/// | a condition that holds once faults and requests have stopped | [`Property::in_the_end`] |
/// | other liveness | [`Property::new`] with [`Check::Recoverable`] |
///
/// List your properties in [`Protocol::properties`]. If a property matters only in some situation,
/// such as after an election, name that situation with [`Property::when`].
///
/// # Liveness
///
/// A [`Recovery`] says that a desired state always stays reachable. From every state in which `from`
/// holds, some path without faults must lead to a state in which `to` holds. In chain replication,
/// every write of the head must be able to reach the tail:
///
/// ```ignore
/// let catches_up = Check::Recoverable(Recovery::<Model<Self>> {
///     from: |_, _| true,
///     to: |_, cluster| {
///         let mut nodes = cluster.nodes();
///         nodes.all(|node| cluster.durable(node) == cluster.durable(HEAD))
///     },
///     goal: "equal logs on all nodes",
///     grant: |bounds| bounds.with(Limit::Timers, 1).with(Limit::Retries, 0),
///     repairs: true,
///     exists: true,
/// });
/// let about = "every write of the head can still reach the tail";
/// vec![Property::new("The Tail Catches Up", about, catches_up)]
/// ```
///
/// - `grant` returns the bounds that the path is granted. To refute the property, a check tries
///   every path within these bounds, so allow only the timeouts that a correct protocol needs.
/// - `repairs: true` restarts the stopped nodes before the path begins.
/// - `exists: true` demands that there is such a path. `false` demands that there is none, as for a
///   blocked participant of two-phase commit, which must not be able to decide.
///
/// All messages in flight are lost before the path begins, so the protocol must be able to resend
/// them. A counterexample ends at the first state from which the target is unreachable. In
/// `docs/examples/chain`, `check chain --bug forgets-to-resend` finds a node that does not set its
/// timer after a crash.
///
/// You write no fairness conditions. The property holds if one path exists, so it finds dead ends,
/// but not a livelock that lucky timing would end. `simulate` looks for those: see
/// [`Protocol::must_progress`] and [`Protocol::left_behind`].
#[derive(Debug)]
pub struct Property<P: Protocol> {
    name: &'static str,
    about: &'static str,
    check: Check<Model<P>>,
    /// The condition under which the property applies, if it has one.
    when: Option<ClusterPredicate<P>>,
    /// The check of a property from `of_steps`.
    steps: Option<StepCheck<P>>,
    /// The check of a property from `in_the_end`.
    end: Option<StateCheck<P>>,
}

/// The number of timeouts within which a search must reach a state that satisfies a property from
/// `in_the_end`, unless [`Protocol::ANSWERS_AFTER`] gives another number. With three, each node of
/// the usual cluster has one.
const TIMEOUTS_TO_END: u8 = 3;

/// The same for [`Protocol::left_behind`], whose documentation promises this number.
const TIMEOUTS_TO_CATCH_UP: u8 = 2;

impl<P: Protocol> Property<P> {
    /// A property of every state.
    ///
    /// ```
    /// # use tribunal_own::{Property, Protocol};
    /// # trait Holds { fn has_it(&self) -> bool; }
    /// # fn one<P: Protocol + Holds>() -> Property<P> {
    /// Property::always("Mutual Exclusion", "one node at most has it", |_, cluster| {
    ///     let shown = cluster.nodes().filter_map(|node| cluster.shown(node));
    ///     match shown.filter(|node| node.has_it()).count() {
    ///         0 | 1 => Ok(()),
    ///         count => Err(format!("{count} nodes have it")),
    ///     }
    /// })
    /// # }
    /// ```
    ///
    /// `shown` is a node as others can see it: `None` while its outputs wait for its disk, because
    /// a crash could still undo its last step. If the compiler does not know the protocol, as in a
    /// `let`, write `Property::<Self>::always`.
    pub fn always(name: &'static str, about: &'static str, check: StateCheck<P>) -> Self {
        Self::new(name, about, Check::Cluster(check))
    }

    /// A property with another kind of check.
    pub fn new(name: &'static str, about: &'static str, check: Check<Model<P>>) -> Self {
        Property {
            name,
            about,
            check,
            when: None,
            steps: None,
            end: None,
        }
    }

    /// A property that holds in the end, once faults and requests have stopped: replicas converge,
    /// or all nodes know their leader.
    ///
    /// ```ignore
    /// Property::in_the_end("Convergence", "all replicas are equal", |_, cluster| {
    ///     let first = cluster.durable(NodeId(1));
    ///     match cluster.nodes().find(|node| cluster.durable(*node) != first) {
    ///         Some(node) => Err(format!("{node} differs from n1")),
    ///         None => Ok(()),
    ///     }
    /// })
    /// ```
    ///
    /// | command | demands |
    /// |---|---|
    /// | `check` | from every state, a path without faults and requests leads to one in which it holds |
    /// | `simulate` | it holds some time after each heal |
    /// | `run` | it holds after the last heal, in the states that the traces show |
    ///
    /// Stopped nodes restart first. Unless links are reliable, the messages in flight may all be
    /// lost, so a timer must send them again. A search reports a violation if it finds no path, and
    /// has tried all paths with [`Protocol::ANSWERS_AFTER`] timeouts, or 3.
    pub fn in_the_end(name: &'static str, about: &'static str, check: StateCheck<P>) -> Self {
        let recovery = Recovery {
            from: |_, _| true,
            // `to` is a plain function pointer, so it cannot capture `check`. The model checker
            // ignores this placeholder, and fetches `check` through `Model::end_check`.
            to: |_, _| true,
            goal: "a state in which it holds",
            grant: |bounds| bounds.with(Limit::Timers, P::ANSWERS_AFTER.unwrap_or(TIMEOUTS_TO_END)),
            repairs: true,
            exists: true,
        };
        Property {
            end: Some(check),
            ..Self::new(name, about, Check::Recoverable(recovery))
        }
    }

    /// A property of every step of a node. The check gets the state before, unless the node has
    /// just started, and the state now.
    ///
    /// The check sees each start, and each call of a handler that changes the node, even while the
    /// node waits for its disk. As in TLA+'s `[][A]_v`, a step that changes nothing is always
    /// allowed.
    pub fn of_steps(name: &'static str, about: &'static str, check: StepCheck<P>) -> Self {
        Property {
            steps: Some(check),
            // `Observed` checks no states. `Model::judge_step` calls `check` at each step instead.
            ..Self::new(name, about, Check::Observed)
        }
    }

    /// Adds the condition under which the property applies. For example, a property about leaders
    /// is not tested while there is no leader. If the condition never holds, a default check is
    /// invalid. Within your own bounds, the report lists the property as not tested.
    ///
    /// A property of steps applies to the steps that begin in such a state.
    pub fn when(self, when: ClusterPredicate<P>) -> Self {
        Property {
            when: Some(when),
            ..self
        }
    }

    fn into_search(self) -> system::Property<Model<P>> {
        system::Property {
            name: self.name,
            about: self.about,
            check: self.check,
        }
    }

    /// Returns the goal that the property's condition holds at some point, if it has a condition.
    fn goal(self) -> Option<Goal<P>> {
        Some(system::Goal {
            name: goal_name(self.name),
            about: "a state to which the property applies",
            needs: &[],
            reached: self.when?,
        })
    }
}

/// Returns the name of the goal for a property's condition. A goal needs a `&'static str`, so the
/// name must be leaked. The cache makes sure that this happens only once for each property.
fn goal_name(property: &'static str) -> &'static str {
    static NAMES: Mutex<BTreeMap<&str, &str>> = Mutex::new(BTreeMap::new());
    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    names
        .entry(property)
        .or_insert_with(|| format!("{property} is put to the test").leak())
}

/// An event that must be possible in a check.
pub type Goal<P> = system::Goal<Model<P>>;

impl<P: Protocol> Model<P> {
    /// The bounds of the check.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// The configuration of a node.
    pub fn setup(&self, id: NodeId) -> Setup {
        Setup {
            id,
            ..self.setups[0].clone()
        }
    }

    /// Like `setup`, without a copy, for properties that need the configuration at every step.
    ///
    /// # Panics
    ///
    /// If the cluster has no such node.
    pub fn setup_of(&self, id: NodeId) -> &Setup {
        &self.setups[usize::from(id.0) - 1]
    }

    /// The call of the operation at this position, for properties about the clients' history.
    pub fn call(&self, operation: usize) -> Option<CallOf<P>> {
        if !self.adopted.is_empty() {
            // `said` decodes a call from the format of histories.
            return P::Object::said(self.adopted.get(operation)?).ok();
        }
        // The plan has the changes first, and then the reads.
        if operation >= self.bounds.get(Limit::Operations).into() {
            return P::Object::read();
        }
        let first = self.bounds.setting(Self::ALL_SETTINGS, FIRST_CHANGE.name);
        Some(P::Object::change(u64::from(first) + operation as u64))
    }

    /// Returns whether the protocol's replicated log is kept by a single node.
    ///
    /// A protocol can be built on `Replicated`, which orders calls in a Raft log. With the setting
    /// `log=0`, only n1 keeps that log, which gives a search far fewer states. But a node that
    /// restarts does not catch up with such a log by itself. So with this setting, a simulation
    /// demands neither progress (`can_work_with`) nor finished work (`left_behind`) at its end. A
    /// search that names the latter property still checks it.
    fn has_single_log(&self) -> bool {
        // A user's protocol may have its own setting named `log`, so compare the description too.
        let is_log = |setting: &Setting| (setting.name, setting.about) == (LOG.name, LOG.about);
        self.setups[0].setting_or_default(&LOG) == 0 && P::SETTINGS.iter().any(is_log)
    }

    /// Returns whether the settings allow progress with only `core`: the nodes that are up and
    /// connected once the faults have ended.
    fn can_work_with(&self, core: &[NodeId]) -> bool {
        P::is_enough(&self.setups[0], core) && !self.has_single_log()
    }

    fn planned_calls(&self) -> Vec<CallOf<P>> {
        self.plan().into_iter().map(|it| it.operation).collect()
    }
}

/// Returns the property that no client waits forever, for a protocol that sets `ANSWERS_AFTER`.
fn all_clients_are_answered<P: Protocol>() -> system::Property<Model<P>> {
    system::Property {
        name: IS_ANSWERED,
        about: "once all faults have ended, all waiting clients can be answered",
        check: Check::Recoverable(Recovery {
            from: |_, cluster| cluster.is_awaited(),
            to: |_, cluster| !cluster.is_awaited() || P::may_wait(cluster),
            goal: "a cluster in which no client waits",
            grant: |bounds| bounds.with(Limit::Timers, P::ANSWERS_AFTER.unwrap_or(0)),
            repairs: true,
            exists: true,
        }),
    }
}

/// Returns the property that from every state, the healed cluster can reach a state that
/// `Protocol::left_behind` accepts.
fn nothing_is_left_behind<P: Protocol>() -> system::Property<Model<P>> {
    let grant = |bounds: Bounds| {
        bounds.with(
            Limit::Timers,
            P::ANSWERS_AFTER.unwrap_or(TIMEOUTS_TO_CATCH_UP),
        )
    };
    let mut property = system::Property::<Model<P>>::left_behind(|_, _| true, grant);
    if let Check::Recoverable(recovery) = &mut property.check {
        // Ask the protocol directly, to bypass the exemption of a single log in
        // `Model::left_behind`.
        recovery.to = |model, cluster| {
            P::left_behind(model, cluster, &Vec::from_iter(cluster.nodes())).is_ok()
        };
    }
    property
}

/// Tells the model checker to check the clients' responses against the protocol's object. Calls and
/// responses need no conversion. This type only carries the implementation, and has no values.
#[derive(Clone, Copy, Debug)]
pub enum AnswerCheck {}

impl<P: Protocol> object::Object<Model<P>> for AnswerCheck {
    type Specification = ObjectSpec<P::Object>;

    fn specification() -> ObjectSpec<P::Object> {
        ObjectSpec::NEW
    }

    fn call(_: &Model<P>, call: &CallOf<P>) -> Option<CallOf<P>> {
        Some(call.clone())
    }

    fn returned(returned: &ReturnOf<P>) -> ReturnOf<P> {
        returned.clone()
    }
}

settings! {
    /// The number of the object's change with which clients begin.
    FIRST_CHANGE = "first-change", 0 in 0..=255:
        "the kind of operation with which clients begin, by number";
}

/// Returns bounds in which clients start at a later change of the object ([`Object::change`]), for
/// searches with other kinds of operations.
pub fn beginning_with<P: Protocol>(first: u8, bounds: Bounds) -> Bounds {
    bounds.with_setting(Model::<P>::ALL_SETTINGS, FIRST_CHANGE.name, first)
}

impl<P: Protocol> Model<P> {
    /// The settings of the protocol, then those that every protocol has.
    const ALL_SETTINGS: &'static [Setting] = {
        // A constant array needs a fixed length, so pad it and then cut off the surplus.
        let all: &'static [Setting; SETTINGS_MAX] = &const { padded(P::SETTINGS, FIRST_CHANGE) };
        all.split_at(P::SETTINGS.len() + 1).0
    };

    /// The values that simulations choose from for the protocol's settings, and then for those that
    /// many protocols share.
    const ALL_SEED_SETTINGS: &'static [DrawnSetting] = &const {
        // Four places are for the protocol's settings, and four for `USUAL_SEED_SETTINGS`. An entry
        // is ignored if the protocol has no setting of that name, so `""` fills the unused places.
        let mut all: [DrawnSetting; 8] = padded(P::SEED_SETTINGS, ("", &[]));
        let (_, rest) = all.split_at_mut(4);
        assert!(P::SEED_SETTINGS.len() <= 4, "too many SEED_SETTINGS");
        rest.copy_from_slice(&USUAL_SEED_SETTINGS);
        all
    };
}

/// A setting's name, and the values from which each simulation chooses at random. A repeated value
/// is more likely. Without any values, the setting keeps its default.
type DrawnSetting = (&'static str, &'static [u8]);

/// The values that simulations choose from for the settings that many protocols share.
const USUAL_SEED_SETTINGS: [DrawnSetting; 4] = [
    // A short simulation uses only a few changes, so some begin later in the list.
    (FIRST_CHANGE.name, &[0, 0, 0, 3, 6, 9, 12]),
    // Mostly compact a log after 2, 4 or 8 entries, because compacted logs reveal more mistakes.
    (COMPACT.name, &[1, 2, 3, COMPACT.default]),
    // Mostly leave out a consensus library's heartbeats, because paths are shorter without them.
    (HEARTBEATS.name, &[0, 0, 1, 0]),
    // Keep the default, since simulations vary any setting that is not listed. With `log=0`, they
    // could demand no progress; see `has_single_log`.
    (LOG.name, &[]),
];

/// Returns an array that begins with `first`, and is padded with `filler`.
pub(crate) const fn padded<T: Copy, const N: usize>(first: &[T], filler: T) -> [T; N] {
    let mut all = [filler; N];
    let (front, _) = all.split_at_mut(first.len());
    front.copy_from_slice(first);
    all
}

impl<P: Protocol> ModelSystem for Model<P> {
    type Machine = Node<P>;
    type Operation = CallOf<P>;
    type Object = AnswerCheck;
    /// A user's properties see only the current state, so the model keeps no record of past events.
    type Ghost = ();

    const NAME: &'static str = P::NAME;
    const ABOUT: &'static str = P::ABOUT;
    /// With a flag such as `--crashes 0`, a check still runs all of the protocol's profiles, each
    /// with that bound. With `false`, it would run only one search.
    const BOUNDS_ARE_FOR_ALL: bool = true;
    /// True if every hundredth simulation has about 200 operations.
    const HAS_LONG_SEEDS: bool = P::HAS_LONG_SEEDS;
    /// True if the state records which node has answered each operation, for the properties.
    const NOTES_WHO_ANSWERS: bool = P::NOTES_WHO_ANSWERS;
    /// The number of states after which a check generates no wider searches.
    const GENERATED_STATES: Option<u64> = P::GENERATED_STATES;
    /// The parts of the protocol that no search or simulation executes, for the report.
    const UNSEARCHED: Option<&'static str> = P::UNSEARCHED;
    const CLIENTS: Clients = P::Object::CLIENTS;
    /// The name that reports give to the bound of `is_beyond`. stateright calls it the boundary.
    const OWN_BOUND: &'static str = "boundary";

    /// Returns the bounds of the first profile. Without one, there is one write, and the number of
    /// nodes is as near to 3 as the protocol allows.
    fn default_bounds() -> Bounds {
        let profiles = P::profiles();
        let first = profiles.first().map(|profile| profile.bounds);
        let nodes = Assumptions::of::<Node<P>>().size_near(3);
        first.unwrap_or(Bounds::of(nodes).with(Limit::Operations, 1))
    }

    /// Takes the maximum of each limit over all profiles. Any number of operations may overlap.
    fn wide_bounds() -> Bounds {
        let most = |bounds: Bounds, profile: Profile| {
            let limits = Limit::ALL.into_iter();
            let nodes = bounds.nodes.max(profile.bounds.nodes);
            limits.fold(bounds.with_nodes(nodes), |bounds, limit| {
                bounds.with(limit, profile.bounds.get(limit).max(bounds.get(limit)))
            })
        };
        let wide = P::profiles().into_iter().fold(Self::default_bounds(), most);
        // For this limit, 0 means unlimited.
        wide.with(Limit::InFlight, 0)
    }

    fn profiles() -> Vec<Profile> {
        P::profiles()
    }

    /// Returns the *features* that a plain check adds to its generated searches, besides faults:
    /// other values of the protocol's settings, and operations that the first few changes lack.
    fn features() -> Vec<Feature> {
        let settings = P::SETTINGS.iter().flat_map(Feature::for_setting);
        let beginning_at = |name: &str, first: u8| {
            let feature = Feature::named(name).setting(FIRST_CHANGE.name, first);
            feature.needing(Limit::Operations, 1)
        };

        let second_key = P::Object::HAS_KEYS.then(|| beginning_at("a second key", OTHER_KEY));
        let other_kind = first_of_other_kind::<P::Object>();
        let other_kind = other_kind.map(|first| beginning_at("other operations", first));
        settings.chain(second_key).chain(other_kind).collect()
    }

    fn settings() -> &'static [Setting] {
        Self::ALL_SETTINGS
    }

    fn bugs() -> &'static [Bug] {
        P::BUGS
    }

    fn new(bounds: &Bounds, bug: Option<&'static str>) -> Self {
        let step_check = |property: &Property<P>| Some((property.name, property.steps?));
        let chosen = |setting: &Setting| (setting.name, bounds.setting(P::SETTINGS, setting.name));
        let nodes: BTreeSet<NodeId> = (1..=bounds.nodes).map(NodeId).collect();
        let setup = |id| Setup {
            id: NodeId(id),
            nodes: nodes.clone(),
            bug,
            settings: P::SETTINGS.iter().map(chosen).collect(),
            is_process: false,
            // Clients talk to this protocol, not to a subprotocol within it.
            outermost: P::NAME,
            // Only the replay of an old trace switches on bugs that have since been fixed.
            earlier_bugs: Vec::new(),
        };
        Model {
            bounds: *bounds,
            // There is always a `setups[0]`, from which other methods read the shared settings.
            setups: (1..=bounds.nodes.max(1)).map(setup).collect(),
            steps: P::properties().iter().filter_map(step_check).collect(),
            adopted: Vec::new(),
            protocol: PhantomData,
        }
    }

    fn config(&self, node: NodeId) -> Setup {
        self.setup(node)
    }

    /// Gives each node another starting time, as on real hosts, so that a protocol cannot rely on
    /// clocks that agree or begin at 0. n1 begins at 2,000, n2 behind it at 1,000, and n3 ahead of
    /// it at 3,000. No search has enough ticks to close such a gap. If the protocol's safety does
    /// not depend on clocks (`Untimed`), all begin at 0.
    fn clock_at_start(&self, node: NodeId) -> Clock {
        let thousands = match (P::CLOCK, node.0) {
            (ClockUse::Untimed, _) => 0,
            (_, 1) => 2,
            (_, 2) => 1,
            (_, later) => later,
        };
        Clock(1_000 * u64::from(thousands))
    }

    /// Returns the clients' operations in a search: first the changes, then the reads. Each has a
    /// client of its own, so all may overlap.
    ///
    /// Two equal operations differ only in their clients. Starting them in the other order would
    /// give the same states with the clients swapped. So `follows` lets an operation start only
    /// after the previous equal one has started.
    fn plan(&self) -> Vec<ClientOp<CallOf<P>>> {
        if Self::CLIENTS == Clients::None {
            return Vec::new();
        }

        let changes = self.bounds.get(Limit::Operations);
        let first = self.bounds.setting(Self::settings(), FIRST_CHANGE.name);
        let mut plan: Vec<ClientOp<CallOf<P>>> = Vec::new();
        for number in 0..changes {
            let operation = P::Object::change(u64::from(first) + u64::from(number));
            let previous_equal = plan.iter().rposition(|op| op.operation == operation);
            plan.push(ClientOp {
                client: number.into(),
                operation,
                read: false,
                follows: previous_equal,
            });
        }

        let first_read = usize::from(changes);
        let reads = (0..self.bounds.get(Limit::Reads)).filter_map(|_| P::Object::read());
        let reads = (first_read..).zip(reads);
        plan.extend(reads.map(|(client, operation)| ClientOp {
            client,
            operation,
            read: true,
            follows: (client > first_read).then(|| client - 1),
        }));

        // A protocol can ask for a few clients instead, each with several operations in a row. The
        // adapter that runs stateright's actors as a `Protocol` does so.
        if P::shared_clients(&self.setups[0]).is_some() {
            for (index, planned) in plan.iter_mut().enumerate() {
                (planned.client, planned.follows) = (self.client_of(index), None);
            }
        }
        plan
    }

    /// Returns the client of a planned operation: its own, or one of the shared clients in turn.
    fn client_of(&self, operation: usize) -> usize {
        P::shared_clients(&self.setups[0]).map_or(operation, |clients| operation % clients)
    }

    /// Accepts a workload's random operation for a simulation, if the object has such a call.
    fn adopt(&mut self, _: usize, drawn: &WorkloadOp) -> Option<CallOf<P>> {
        let WorkloadOp { f, key, value, .. } = drawn.clone();
        let encoded = EncodedCall { f, key, value };
        let call = P::Object::said(&encoded).ok()?;
        self.adopted.push(encoded);
        Some(call)
    }

    fn request(&self, _: usize, call: &CallOf<P>) -> CallOf<P> {
        call.clone()
    }

    /// Forbids a retry while the outcome is unknown. A call has no id, so the protocol could not
    /// tell a retry from a new call.
    fn may_retry(&self, _: &CallOf<P>) -> bool {
        false
    }

    /// Returns whether a simulation may send a call again once its earlier attempts are known never
    /// to take effect. A retry, in contrast, may overlap with them.
    ///
    /// False with shared clients: a client that has moved on to its next operation would have two
    /// at once.
    fn may_renew(&self, _: &CallOf<P>) -> bool {
        P::shared_clients(&self.setups[0]).is_none()
    }

    /// Counts every timeout against `Limit::Timers`, and none as an election.
    fn timer_limit(&self, _: P::Timer) -> Limit {
        Limit::Timers
    }

    fn has_step_rules(&self) -> bool {
        !self.steps.is_empty()
    }

    /// Checks one step of a node against the properties from `Property::of_steps`.
    fn judge_step(&self, _: NodeId, before: Option<&Node<P>>, after: &Node<P>) -> Vec<Violation> {
        let mut broken = Vec::new();
        for (name, check) in &self.steps {
            if let Err(why) = check(self, before.map(|node| &node.0), &after.0) {
                broken.push(Violation::new(name, why));
            }
        }
        broken
    }

    /// Returns the condition that `Property::when` has given to this property.
    fn condition(&self, property: &str) -> Option<ClusterPredicate<P>> {
        let mut properties = P::properties().into_iter();
        properties.find(|it| it.name == property)?.when
    }

    /// Returns the check of this property, if it comes from `Property::in_the_end`.
    fn end_check(&self, property: &str) -> Option<StateCheck<P>> {
        let mut properties = P::properties().into_iter();
        properties.find(|it| it.name == property)?.end
    }

    fn fault_remedy(fault: PathFault) -> Option<&'static str> {
        P::fault_remedy(fault)
    }

    /// Returns whether a search stops at `cluster`. The state in which it began makes no
    /// difference.
    fn is_beyond(&self, _start: &Cluster<P>, cluster: &Cluster<P>) -> bool {
        P::is_beyond(cluster)
    }

    /// Returns whether the protocol has no `on_saved`, so that a search needs no separate step for
    /// the end of a write to disk.
    fn ignores_persists(&self, node: NodeId, machine: &Node<P>) -> bool {
        let (config, clock) = (self.setup_of(node), self.clock_at_start(node));
        machine.ignores_saves(Context { config, clock })
    }

    fn brief_view(&self, node: NodeId, machine: &Node<P>) -> View {
        machine.view(self.setup_of(node))
    }

    fn leads(&self, _: NodeId, machine: &Node<P>) -> bool {
        machine.0.leads()
    }

    /// Returns the author's properties, and the two checks of the clients' responses.
    fn properties(&self) -> Vec<system::Property<Self>> {
        let own = P::properties().into_iter();
        let about = "an operation that was reported as failed never takes effect";
        let failures = Property::new("Fail Means Never", about, Check::FailMeansNever);
        let (name, about) = P::Object::PROMISE;
        let promise = Property::new(name, about, Check::Linearizable);
        let of_responses = [failures, promise].into_iter();
        let all = own.chain(of_responses.filter(|_| Self::CLIENTS == Clients::Checked));
        all.map(Property::into_search).collect()
    }

    /// Describes the cases in which a property is not checked, for the report.
    fn exemption(property: &str) -> Option<&'static str> {
        let reason = "where the protocol need not answer, or lets a client wait";
        (property == NO_STUCK_STATE).then_some(reason)
    }

    /// Returns the advice that a report shows with a violation of this property.
    fn remedy(property: &str) -> Option<&'static str> {
        remedies::for_property(property, Assumptions::of::<Node<P>>().links)
    }

    /// Returns the opt-in properties, which a search checks only if it names them. The trait calls
    /// them weaknesses, but a correct protocol has both of these:
    ///
    /// - No client waits forever. This is offered if the protocol sets `ANSWERS_AFTER`.
    /// - No work is left behind. This is offered if one of the protocol's profiles names it.
    fn weaknesses(&self) -> Vec<system::Property<Self>> {
        let names_left_behind = |profile: &Profile| profile.property == Some(LEFT_BEHIND);
        let wants_left_behind = P::profiles().iter().any(names_left_behind);
        let left_behind = wants_left_behind.then(nothing_is_left_behind::<P>);
        let answered = P::ANSWERS_AFTER.map(|_| all_clients_are_answered::<P>());
        answered.into_iter().chain(left_behind).collect()
    }

    /// Returns the states that a check must reach: a response to a client, the condition of each
    /// property that has one, and the author's goals.
    fn goals(&self) -> Vec<Goal<P>> {
        let answered = system::Goal {
            name: "a client is answered",
            about: "an operation takes effect, and its client receives the response",
            needs: &[(Limit::Operations, 1)],
            reached: |_, cluster: &Cluster<P>| cluster.has_any_result(),
        };
        let mut all = Vec::from_iter((Self::CLIENTS != Clients::None).then_some(answered));
        all.extend(P::properties().into_iter().filter_map(Property::goal));
        all.extend(P::goals());
        all
    }

    /// Returns the cluster sizes and the settings from which each simulation chooses at random.
    fn draws() -> SeedParams {
        // A simulation that gets a size that the protocol refuses chooses again. So the protocol's
        // own list of sizes is needed only if it allows none of the usual ones.
        let assumed = Assumptions::of::<Node<P>>();
        let usual = SeedParams::USUAL.nodes;
        let has_usual = usual.iter().any(|it| assumed.allows_size(usize::from(*it)));
        let unusual = (assumed.sizes).filter(|sizes| !has_usual && !sizes.is_empty());

        SeedParams {
            nodes: unusual.unwrap_or(usual),
            settings: Self::ALL_SEED_SETTINGS,
            ..SeedParams::USUAL
        }
    }

    fn survives_partial_partitions(&self) -> bool {
        P::survives_partial_partitions(&self.setups[0])
    }

    /// Returns the ticks for which a correct node may wait, as for a lease. A simulation gives the
    /// cluster that much more time to recover.
    fn longest_wait(&self) -> u64 {
        P::longest_wait(&self.setups[0])
    }

    /// Returns which part of a node's state may grow with these calls, without counting as a leak.
    /// `Recoverable` allows the state that survives a restart to grow, and `Anything` all of it.
    fn growth(&self, calls: &[CallOf<P>]) -> Growth {
        let declared = P::growth(&self.setups[0]);
        // Without a specification, it is unknown whether the object grows.
        let may_grow = || {
            Self::CLIENTS != Clients::Checked
                || grows_with::<P::Object>(calls, &self.planned_calls())
        };
        if declared == Growth::Anything || !may_grow() {
            return declared;
        }

        // The object itself grows, and that is no leak. With a disk, the object is part of the
        // state that survives a restart. Without one, it is only in memory, so any state may grow.
        let has_disk = size_of::<P::Disk>() > 0;
        if has_disk {
            Growth::Recoverable
        } else {
            Growth::Anything
        }
    }

    fn describe_operation(&self, call: &CallOf<P>) -> String {
        let encoded = P::Object::say(call);
        match encoded.value {
            tribunal_histories::Value::Null => encoded.f,
            value => format!("{} {value}", encoded.f),
        }
    }

    // The remaining methods say what the protocol owes its clients once the faults have ended:
    //
    // | method | asked | true or `Ok` if |
    // |---|---|---|
    // | `may_end` | in a search, if no node can take a step | that is no deadlock |
    // | `must_progress` | at the end of a simulation | `core` must complete requests |
    // | `must_answer` | at the end of a simulation | `core` must respond to every request |
    // | `may_wait` | at the end of a simulation | a client may wait forever all the same |
    // | `must_keep_leader` | at the end of a simulation | the leader must stay in office |
    // | `left_behind` | at the end of a simulation | no work is unfinished |

    /// Returns whether it is acceptable that no node has anything left to do in this state.
    /// Otherwise, such a state violates No Stuck State. It is acceptable if the clients were
    /// served, if the running nodes need not answer, or if the protocol lets clients wait.
    fn may_end(&self, cluster: &Cluster<P>) -> bool {
        if cluster.has_served_clients() {
            return true;
        }
        let running = Vec::from_iter(cluster.running());
        let must_answer =
            P::must_answer(cluster, &running) && P::is_enough(&self.setups[0], &running);
        !must_answer || P::may_wait(cluster)
    }

    /// Returns whether `core` must complete requests at the end of a simulation.
    fn must_progress(&self, cluster: &Cluster<P>, core: &[NodeId]) -> bool {
        P::must_progress(cluster, core) && self.can_work_with(core)
    }

    /// Returns whether `core` must respond to every request at the end of a simulation.
    fn must_answer(&self, cluster: &Cluster<P>, core: &[NodeId]) -> bool {
        // A fault can damage data on a node's disk, and the node then repairs it from other nodes.
        // If some nodes are gone, they may have the last good copy, and a request for it must wait.
        // `believed` is a node's state in memory.
        let needs_repair = |node: &NodeId| cluster.believed(*node).repairs(self.setup_of(*node));
        let may_lack_data = core.len() < cluster.size() && core.iter().any(needs_repair);
        P::must_answer(cluster, core) && self.can_work_with(core) && !may_lack_data
    }

    /// Returns whether clients may wait forever in a simulation: if the protocol says so, or if the
    /// object itself can block a call, as a lock does.
    fn may_wait(&self, cluster: &Cluster<P>) -> bool {
        P::may_wait(cluster) || can_block::<P::Object>(&self.planned_calls())
    }

    /// Returns whether a leader in `core` must stay in office at the end of a simulation.
    fn must_keep_leader(&self, cluster: &Cluster<P>, core: &[NodeId]) -> bool {
        P::must_keep_leader(cluster, core) && self.can_work_with(core)
    }

    /// Checks that no work is unfinished at the end of a simulation.
    fn left_behind(&self, cluster: &Cluster<P>, core: &[NodeId]) -> Judgement {
        if self.has_single_log() {
            return Ok(());
        }
        P::left_behind(self, cluster, core)
    }
}
