//! A [`ModelSystem`] without its types, as searches and simulations see it.
//!
//! Generic code is compiled again for each protocol, which slows down every build. So searches and
//! simulations are compiled once. They keep nodes and messages as opaque values, whose types begin
//! with `Any`, and call the system through the traits here. `typed` implements the traits for every
//! `ModelSystem`.
//!
//! | type | has the system's |
//! |---|---|
//! | `SystemSpec` | constants and associated functions, which need no bounds |
//! | `DynHandler` | state machines: it gives a node an input, and returns the *reaction* |
//! | `DynStepper` | state machines too, but changes nodes in place, for simulations |
//! | `DynObserver` | records of the past: the clients' history, and the *ghost*, the system's own record |
//! | `DynJudge` | properties and goals |
//! | `DynFormatter` | descriptions for reports |
//!
//! Most members without a comment only forward the item of `ModelSystem` that has their name, and
//! are documented there.
//!
//! Some words recur in this file:
//!
//! - The clients' operations are a fixed list, the *plan*. An operation is named by its index
//!   there.
//! - A *session* is an ordered connection between two nodes, like TCP.
//! - The *journal* is a node's write-ahead log, whose records survive a crash once they are
//!   written.
//! - A *profile* is a predefined search.

use std::any::Any;
use std::sync::Arc;

use tribunal_machine::assumptions::{Assumptions, Links};
use tribunal_machine::bugs::Bug;
use tribunal_machine::folders::FolderGuard;
use tribunal_machine::{Clock, ClockUse, Machine, NodeId, Span};

use crate::checking::judge::HistoryMode;
use crate::definition::bounds::{Bounds, Limit, Profile, START, Setting, WHOLE};
use crate::definition::card::NodeCard;
use crate::definition::features::Feature;
use crate::definition::system::{
    Clients, Growth, Judgement, ModelSystem, PathFault, SeedParams, Synchrony, Violation,
    WorkloadOp,
};
use crate::erased::opaque::AnyValue;
use crate::erased::typed::TypedSystem;
use crate::reductions::HeldMessages;
use crate::results::script::Transition;
use crate::simulate::SimWorkload;
use crate::state::cluster::AnyCluster;
use crate::state::labels::{AnyAnswer, AnyEnvelope, AnyHistory, AnyNode, TimerName};
use crate::state::shared::Shared;
use crate::steps::action::{ModelStep, NodeOutcome};
use crate::steps::model::Settings;

/// The type-erased constants and associated functions of a `ModelSystem`. `build` creates the
/// system for given bounds.
#[derive(Clone, Copy)]
pub(crate) struct SystemSpec {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) part_of: Option<&'static str>,
    /// The state machine's assumptions about links, crashes and the size of the cluster.
    pub(crate) assumptions: Assumptions,
    /// True if a handler may make a nondeterministic choice, of which a search tries every case.
    pub(crate) may_choose: bool,
    pub(crate) clients: Clients,
    /// The way in which the state machine depends on clocks.
    pub(crate) clock: ClockUse,
    /// True if a node keeps data outside its journal, where a crash may damage it.
    pub(crate) has_bulk: bool,
    pub(crate) has_long_seeds: bool,
    /// True if the system promises that no reduction changes a verdict.
    pub(crate) vouches_for_reductions: bool,
    pub(crate) default_bounds: fn() -> Bounds,
    pub(crate) wide_bounds: fn() -> Bounds,
    pub(crate) profiles: fn() -> Vec<Profile>,
    pub(crate) bases: fn() -> Vec<Profile>,
    pub(crate) server_settings: fn() -> &'static [(&'static str, u8)],
    pub(crate) features: fn() -> Vec<Feature>,
    pub(crate) generated_states: Option<u64>,
    /// The name of the system's own bound on a search, such as `rounds`.
    pub(crate) own_bound: &'static str,
    pub(crate) unsearched: Option<&'static str>,
    /// True if bounds from the command line apply to each predefined search.
    pub(crate) bounds_are_for_all: bool,
    pub(crate) settings: fn() -> &'static [Setting],
    pub(crate) bugs: fn() -> &'static [Bug],
    /// The cluster sizes and settings from which a simulation chooses at random.
    pub(crate) draws: fn() -> SeedParams,
    pub(crate) refuses: fn(&Bounds) -> Option<String>,
    pub(crate) needs: fn(&str) -> &'static [(Limit, u8)],
    pub(crate) exemption: fn(&str) -> Option<&'static str>,
    pub(crate) remedy: fn(&str) -> Option<&'static str>,
    pub(crate) fault_remedy: fn(PathFault) -> Option<&'static str>,
    /// The name of the state machine.
    pub(crate) machine: &'static str,
    pub(crate) usual_start: fn(&Bounds) -> Option<&'static str>,
    /// The names and descriptions of the prefixes.
    pub(crate) prefixes: fn() -> Vec<(&'static str, &'static str)>,
    /// Creates the system for these bounds and this seeded bug.
    pub(crate) build: fn(&Bounds, Option<&'static str>) -> Arc<dyn DynSystem>,
    /// Like `build`, with a workload's operations as the plan. `None` if the system lacks one of
    /// them.
    pub(crate) build_for: WorkloadBuilder,
    /// The sources of operations, of which each simulation chooses one at random. `None` stands for
    /// the system's own plan.
    pub(crate) workloads: &'static [Option<&'static SimWorkload>],
    pub(crate) config: fn(&Bounds, Option<&'static str>, NodeId) -> Box<dyn Any + Send>,
}

type WorkloadBuilder =
    fn(&Bounds, Option<&'static str>, &[WorkloadOp]) -> Option<Arc<dyn DynSystem>>;

impl SystemSpec {
    pub(crate) fn of<S: ModelSystem>() -> Self {
        Self::converted::<S, S>()
    }

    /// Builds a spec with the metadata of `S`, and the nodes, prefixes and properties of `W`. `S`
    /// is a part of `W`, such as only the elections of Zab, and shares its compiled code.
    pub(crate) fn converted<S: ModelSystem, W: ModelSystem + From<S>>() -> Self {
        SystemSpec {
            name: S::NAME,
            about: S::ABOUT,
            part_of: S::PART_OF,
            assumptions: Assumptions::of::<S::Machine>(),
            may_choose: S::Machine::MAY_CHOOSE,
            clients: S::CLIENTS,
            clock: S::Machine::CLOCK,
            has_bulk: S::Machine::HAS_BULK,
            has_long_seeds: S::HAS_LONG_SEEDS,
            vouches_for_reductions: W::VOUCHES_FOR_REDUCTIONS,
            default_bounds: S::default_bounds,
            wide_bounds: S::wide_bounds,
            profiles: S::profiles,
            bases: S::bases,
            server_settings: S::server_settings,
            features: S::features,
            generated_states: S::GENERATED_STATES,
            own_bound: S::OWN_BOUND,
            unsearched: S::UNSEARCHED,
            bounds_are_for_all: S::BOUNDS_ARE_FOR_ALL,
            settings: S::settings,
            bugs: S::bugs,
            draws: S::draws,
            refuses: S::refuses,
            needs: S::needs,
            exemption: S::exemption,
            remedy: S::remedy,
            fault_remedy: S::fault_remedy,
            machine: S::Machine::NAME,
            usual_start: S::usual_start,
            prefixes: || {
                let prefixes = W::prefixes().into_iter();
                prefixes.map(|prefix| (prefix.name, prefix.about)).collect()
            },
            build: |bounds, bug| {
                let system = W::from(S::new(bounds, bug));
                Arc::new(TypedSystem::new(system, bounds.nodes, bug))
            },
            build_for: |bounds, bug, drawn| {
                let system = W::from(S::new(bounds, bug));
                Some(Arc::new(TypedSystem::with_workload(
                    system,
                    bounds.nodes,
                    bug,
                    drawn,
                )?))
            },
            workloads: &[None],
            config: |bounds, bug, node| Box::new(W::from(S::new(bounds, bug)).config(node)),
        }
    }

    /// Builds the system. Without `operations`, clients follow its plan.
    pub(crate) fn system(
        &self,
        bounds: &Bounds,
        bug: Option<&'static str>,
        operations: Option<&[WorkloadOp]>,
    ) -> Arc<dyn DynSystem> {
        let system = operations.and_then(|it| (self.build_for)(bounds, bug, it));
        system.unwrap_or_else(|| (self.build)(bounds, bug))
    }

    /// Returns the bounds of the predefined searches that are *comparable* to a search with these
    /// `bounds` and the prefix `from`.
    ///
    /// A user's bounds may be too tight for a goal, and a miss then proves nothing. But the
    /// predefined searches are known to reach their goals. So a miss counts if the user's search
    /// can do all that one of them can. That is taken to be so if the predefined search has:
    ///
    /// 1. the same settings, and the same limit on the messages in flight;
    /// 2. the same prefix;
    /// 3. no more nodes, timeouts and ticks, since these drive the system.
    pub(crate) fn comparable_searches(&self, bounds: &Bounds, from: Option<&str>) -> Vec<Bounds> {
        const DRIVING_LIMITS: [Limit; 3] = [Limit::Elections, Limit::Timers, Limit::Ticks];
        let settings = (self.settings)();
        let configuration_of = |bounds: &Bounds| -> Vec<u8> {
            let names = settings.iter().map(|setting| setting.name);
            let values = names.map(|name| bounds.setting(settings, name));
            values.chain([bounds.get(Limit::InFlight)]).collect()
        };
        let configuration = configuration_of(bounds);

        // There is a fourth condition if the search has a prefix, or other than the default
        // settings: the predefined search must have no more writes either. A prefix may use up the
        // first writes, and a setting may make them fail. A goal may then need all of them.
        let is_plain =
            from.is_none() && configuration == configuration_of(&(self.default_bounds)());
        let mut driving = DRIVING_LIMITS.to_vec();
        if !is_plain {
            driving.push(Limit::Operations);
        }

        let is_no_wider = |other: &Bounds| {
            bounds.nodes >= other.nodes
                && driving
                    .iter()
                    .all(|limit| bounds.get(*limit) >= other.get(*limit))
        };
        // A profile that names no prefix has the system's usual one. `START` names the empty
        // prefix.
        let prefix_of = |profile: &Profile| match profile.from {
            Some(from) => Some(from).filter(|from| *from != START),
            None => (self.usual_start)(&profile.bounds),
        };

        // The default bounds count as a predefined search too.
        let of_default_bounds = Profile::new(WHOLE, (self.default_bounds)());
        let predefined = (self.profiles)().into_iter().chain([of_default_bounds]);
        predefined
            .filter(|it| {
                configuration_of(&it.bounds) == configuration
                    && prefix_of(it) == from
                    && is_no_wider(&it.bounds)
            })
            .map(|it| it.bounds)
            .collect()
    }

    /// Returns the reason why the system cannot have events of this kind, if there is one.
    pub(crate) fn lacks(&self, limit: Limit) -> Option<&'static str> {
        // The plan needs one operation, to show whether clients retry.
        let system = || (self.build)(&(self.default_bounds)().with(Limit::Operations, 1), None);
        use Limit::*;
        let Assumptions {
            links, has_crashes, ..
        } = self.assumptions;
        let (lacks, why) = match limit {
            Crashes | Halts | Damages if !has_crashes => (true, "it assumes that no node crashes"),
            Operations | Reads | Retries if self.clients == Clients::None => {
                (true, "it has no clients")
            }
            Breaks => (
                links != Links::Sessions,
                "it has no sessions that could break",
            ),
            Duplicates => (links != Links::Lossy, "its links never duplicate"),
            Ticks => (self.clock == ClockUse::Untimed, "it does not read clocks"),
            Damages => (!self.has_bulk, "its nodes have no data outside the journal"),
            Retries => {
                let may = system().plan().first().is_some_and(|it| it.may_retry);
                (!may, "its clients never retry")
            }
            Compactions | Changes | Transfers => {
                let is_there = system().administration().iter().any(|it| it.limit == limit);
                (!is_there, "its operators cannot request that")
            }
            Elections | Timers | Operations | Reads | Crashes | Halts | InFlight => return None,
        };
        lacks.then_some(why)
    }

    /// The reason why the system cannot be searched or simulated within these bounds.
    pub(crate) fn refusal(&self, bounds: &Bounds) -> Option<String> {
        let size = (self.assumptions).refusal_of_size(self.name, bounds.nodes.into());
        size.or_else(|| (self.refuses)(bounds))
    }

    /// Lists the assumptions behind a verdict, each in a few words.
    pub(crate) fn assumed(&self) -> Vec<String> {
        let mut all = self.assumptions.in_words();
        if let ClockUse::BoundedDrift { drift } = self.clock {
            all.push(format!("the drift of clocks is at most {drift}"));
        }
        all.extend(match self.clients {
            Clients::Checked => None,
            Clients::Unchecked => Some("responses promise nothing".to_owned()),
            Clients::None => Some("there are no clients".to_owned()),
        });
        all
    }

    /// Returns whether any of the system's own bounds allow this kind of event. For example, a
    /// system without elections allows none.
    pub(crate) fn ever_allows(&self, limit: Limit) -> bool {
        let all = (self.profiles)().into_iter().map(|profile| profile.bounds);
        let mut all = all.chain([(self.default_bounds)(), (self.wide_bounds)()]);
        all.any(|bounds| bounds.get(limit) > 0)
    }
}

/// A system within given bounds, with its types erased.
pub(crate) trait DynSystem: DynHandler + DynObserver + DynJudge + DynFormatter {}

impl<T: DynHandler + DynObserver + DynJudge + DynFormatter> DynSystem for T {}

pub(crate) type NodeRef<'a> = (NodeId, &'a AnyNode);

/// Runs the state machines: starts nodes and computes their reactions to inputs.
pub(crate) trait DynHandler: Send + Sync {
    fn plan(&self) -> Vec<AnyClientOp>;

    fn administration(&self) -> Vec<AnyAdminOp>;

    fn synchrony(&self) -> Option<Synchrony>;

    fn is_symmetric(&self) -> bool;

    fn judges_without_names(&self) -> bool;

    /// The configurations of all nodes as text, so that two systems can be compared.
    fn configs(&self) -> String;

    fn clock_at_start(&self, id: NodeId) -> Clock;

    /// Starts a node with an empty disk.
    fn start(&self, id: NodeId, settings: &Settings) -> RawReaction;

    /// Gives an input to a copy of the node. A search needs the original for its other steps.
    fn react(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> RawReaction;

    /// Sorts the messages that the node *holds* until a disk write completes. Nodes that differ
    /// only in their order then become equal.
    fn arrange_held(&self, node: &AnyNode, form: HeldMessages) -> AnyNode;

    /// Returns a stepper, which changes nodes in place, for a cluster that keeps no earlier state.
    fn stepper(self: Arc<Self>) -> Box<dyn DynStepper>;

    /// The starts of all nodes, and of their sessions if they have any, for a *script*: a path that
    /// real processes can follow.
    fn starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Transition>;

    /// Like [`DynHandler::react`], but describes the step for a script.
    fn transition(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> Transition;

    /// The rules by which a server treats this node if it has lost its data folder.
    fn folder_guard(&self, id: NodeId) -> FolderGuard;

    /// Returns whether the node is still repairing a damaged disk.
    fn repairs(&self, id: NodeId, node: &AnyNode) -> bool;

    fn leads(&self, id: NodeId, node: &AnyNode) -> bool;

    fn ignores_persists(&self, at: NodeRef<'_>) -> bool;

    /// Returns whether the system declares that the message can never affect its receiver again.
    fn is_dead(&self, envelope: &AnyEnvelope, node: &AnyNode) -> bool;

    fn is_due(&self, state: &AnyCluster, node: NodeId, timer: TimerName) -> bool;
}

/// Lets the nodes of one cluster react in place. A stepper remembers the nodes, so nothing else may
/// change them.
pub(crate) trait DynStepper {
    /// Gives an input to a node and fills `effects`, which must be empty.
    fn react(
        &mut self,
        at: (NodeId, &mut AnyNode),
        input: AnyInput<'_>,
        settings: &Settings,
        effects: &mut StepEffects,
    );

    /// Records the last reaction in the ghost. Returns whether the ghost may have changed, and any
    /// violation.
    fn observe(
        &self,
        ghost: &mut AnyValue,
        at: NodeRef<'_>,
        effects: &StepEffects,
    ) -> (bool, FirstViolation);

    /// Returns a new stepper for another cluster of the same system.
    fn fresh(&self) -> Box<dyn DynStepper>;
}

/// The effects of a step that changed a node in place.
#[derive(Default)]
pub(crate) struct StepEffects {
    /// True if anything about the node has changed, including its timers and its disk.
    pub(crate) changed: bool,
    /// True if properties would see another state machine. They see none while a node's outputs
    /// wait for its disk, so the start and the end of such a wait count too.
    pub(crate) changes_shown: bool,
    /// True if a disk write completed, or the disk was damaged.
    pub(crate) wrote: bool,
    pub(crate) outputs: Vec<AnyOutput>,
    pub(crate) timers: Vec<TimerChange>,
}

impl StepEffects {
    pub(crate) fn clear(&mut self) {
        (self.changed, self.changes_shown, self.wrote) = (false, false, false);
        self.outputs.clear();
        self.timers.clear();
    }

    /// Returns whether the step neither changed the node nor produced an output.
    pub(crate) fn is_no_op(&self) -> bool {
        !self.changed && self.outputs.is_empty()
    }

    pub(crate) fn sent(&self) -> impl Iterator<Item = &Shared<AnyEnvelope>> {
        self.outputs.iter().filter_map(AnyOutput::envelope)
    }
}

/// A [`crate::system::ClientOp`], without its content.
pub(crate) struct AnyClientOp {
    pub(crate) client: usize,
    pub(crate) is_first_of_client: bool,
    /// True if the operation only reads.
    pub(crate) read: bool,
    /// An operation that must be invoked first.
    pub(crate) follows: Option<usize>,
    /// True if a client may retry while the first attempt may still take effect.
    pub(crate) may_retry: bool,
    /// True if a client may retry once the operation was refused.
    pub(crate) may_renew: bool,
}

/// An operator's request, without its content.
pub(crate) struct AnyAdminOp {
    pub(crate) limit: Limit,
    pub(crate) about: String,
}

/// An input to a node.
#[derive(Clone, Copy)]
pub(crate) enum AnyInput<'a> {
    Message(&'a Shared<AnyEnvelope>),
    /// The index of the timer among those that are set.
    Expire(u8),
    /// This number of the oldest outstanding writes completes.
    Persist(u8),
    /// A crash, which this number of the oldest outstanding writes survives.
    Crash(u8),
    /// Like `Crash`, and the data outside the journal is damaged.
    Damage(u8),
    /// A crash, and a restart with an empty disk.
    LoseFolder,
    /// The operation, and the number of earlier requests for it.
    Request(u8, u8),
    /// An operation that a simulation sends again as further load, outside the history, and a fresh
    /// number for it. The response names that number in place of the operation.
    Repeat(u8, u32),
    /// The index of an operator's request.
    Administer(u8),
    /// The session with this peer is up (`true`) or over (`false`).
    Link(NodeId, bool),
    Tick,
    /// The case to take in the nondeterministic choice that the node waits for.
    Choose(u8),
}

/// A node's reaction to an input, before a search stores it in its cache.
pub(crate) struct RawReaction {
    /// The node after the reaction; `None` if it is unchanged.
    pub(crate) node: Option<AnyNode>,
    /// True if durable state changed, even temporarily.
    pub(crate) wrote: bool,
    pub(crate) outputs: Vec<AnyOutput>,
    pub(crate) timers: Vec<TimerChange>,
}

/// A timer that a machine set, or cancelled if there is no span.
pub(crate) type TimerChange = (TimerName, Option<Span>);

/// Something that a step of a node makes visible, in the order of these events.
#[derive(Debug)]
pub(crate) enum AnyOutput {
    /// A [`Shared`] handle to a state that the disk passed through, if several writes completed in
    /// one step. The ghost must see each of them.
    Durable(AnyValue),
    Send(Shared<AnyEnvelope>),
    Answer(AnyAnswer),
    /// The step has violated a *rule*, a property of a single step. That counts only if the rule
    /// [`DynJudge::applies`] in the state before the step.
    BrokenRule(Box<Violation>),
}

impl AnyOutput {
    pub(crate) fn envelope(&self) -> Option<&Shared<AnyEnvelope>> {
        match self {
            AnyOutput::Send(envelope) => Some(envelope),
            _ => None,
        }
    }

    pub(crate) fn answer(&self) -> Option<&AnyAnswer> {
        match self {
            AnyOutput::Answer(answer) => Some(answer),
            _ => None,
        }
    }

    pub(crate) fn broken_rule(&self) -> Option<&Violation> {
        match self {
            AnyOutput::BrokenRule(violation) => Some(violation),
            _ => None,
        }
    }
}

/// Observes events: maintains the ghost and the clients' history.
pub(crate) trait DynObserver: Send + Sync {
    /// Returns whether the ghost has recorded nothing yet.
    fn is_initial(&self, ghost: &AnyValue) -> bool;

    /// The history in which no operation was invoked yet.
    fn first_history(&self) -> AnyHistory;

    /// Creates the ghost, and shows it the start of all nodes.
    fn observe_start(&self, nodes: &[AnyNode], outputs: &[AnyOutput])
    -> (AnyValue, FirstViolation);

    /// Observes a reaction. After a crash, there is no node `before` it.
    fn observe(
        &self,
        ghost: &AnyValue,
        before: Option<&AnyNode>,
        outcome: &NodeOutcome<'_>,
        only: OnlyProperty,
    ) -> GhostUpdate;

    /// Adds a step's requests and responses to the history, and checks it.
    fn update_history(
        &self,
        history: &mut AnyHistory,
        events: &ClientEvents<'_>,
        only: OnlyProperty,
    ) -> FirstViolation;

    /// Returns `[has_result, has_failure]`: whether a client ever received a result that could be
    /// wrong, and whether a client was ever refused. Each kind of `HistoryCheck` is vacuous without
    /// its flag, and is then reported as not tested.
    fn answer_flags(&self) -> [bool; 2];

    /// Restores the flags of a search that is resumed from a checkpoint.
    fn restore_flags(&self, flags: [bool; 2]);

    /// Judges the complete history, to verify the incremental judgement.
    fn is_consistent(&self, history: &AnyHistory, mode: HistoryMode, only: OnlyProperty) -> bool;

    /// Computes the verdict that [`ClientEvents::defers_long_history`] has put off.
    fn judge_whole_history(&self, history: &AnyHistory) -> HistoryVerdict;
}

/// The verdict on a history. `None` if the search for an order gave up, which only happens to long
/// histories.
pub(crate) type HistoryVerdict = Option<Result<(), Violation>>;

/// The two kinds of property of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HistoryCheck {
    /// Linearizability or serializability.
    Order,
    /// Fail Means Never: an operation that was reported as failed never takes effect.
    Failures,
}

/// The only property to judge, if not all.
pub(crate) type OnlyProperty = Option<&'static str>;

/// The new ghost, or `None` if it is unchanged, and any violation.
pub(crate) type GhostUpdate = (Option<AnyValue>, FirstViolation);

/// The first violation in a step, if any, with its position: 0 for the change of the node itself,
/// and n for its nth output. If both the ghost and the history have a violation in one step, the
/// positions show which came first.
pub(crate) type FirstViolation = Option<(usize, Violation)>;

/// The events of one step that concern the clients' history.
pub(crate) struct ClientEvents<'a> {
    pub(crate) node: NodeId,
    /// True if the node crashed first, and forgot its requests.
    pub(crate) forgot: bool,
    /// The operation that the node has received in this step.
    pub(crate) request: Option<usize>,
    pub(crate) outputs: &'a [AnyOutput],
    /// True if the step's responses do not reach their clients.
    pub(crate) answer_lost: bool,
    /// True in a simulation. A history of more than 32 operations is then checked only at the end,
    /// because each verdict takes a whole search for an order.
    pub(crate) defers_long_history: bool,
}

/// Evaluates the system's properties, goals and conditions on type-erased states.
pub(crate) trait DynJudge: Send + Sync {
    /// The usual properties, then the optional ones.
    fn properties(&self) -> Vec<AnyProperty>;

    fn goals(&self) -> Vec<AnyGoal>;

    /// Returns whether the state reaches the goal at `index`.
    fn is_reached(&self, index: usize, state: &AnyCluster) -> bool;

    /// Judges one node, a pair, or the whole cluster if `nodes` is empty. A property of the final
    /// state is judged as if the cluster stayed in this state.
    fn judge(&self, index: usize, state: &AnyCluster, nodes: &[NodeId]) -> Judgement;

    /// The properties of single steps that apply only in some states.
    fn conditional_rules(&self) -> Vec<&'static str>;

    /// Returns whether the state meets the property's condition, or the property has none.
    fn applies(&self, property: &str, state: &AnyCluster) -> bool;

    fn shows(&self, feature: &str, state: &AnyCluster) -> bool;

    /// Returns whether the recovery property at `index` applies to this state. A *recovery
    /// property* demands a path without faults from such a state to a target, such as a state with
    /// a leader.
    fn is_recovery_start(&self, index: usize, state: &AnyCluster) -> bool;

    /// Returns whether this state is a target of the recovery property at `index`.
    fn is_recovery_target(&self, index: usize, state: &AnyCluster) -> bool;

    fn may_end(&self, state: &AnyCluster) -> bool;

    fn is_beyond(&self, start: &AnyCluster, state: &AnyCluster) -> bool;

    fn must_progress(&self, state: &AnyCluster, core: &[NodeId]) -> bool;

    fn survives_partial_partitions(&self) -> bool;

    fn longest_wait(&self) -> u64;

    fn left_behind(&self, state: &AnyCluster, core: &[NodeId]) -> Judgement;

    fn must_answer(&self, state: &AnyCluster, core: &[NodeId]) -> bool;

    fn may_wait(&self, state: &AnyCluster) -> bool;

    fn must_keep_leader(&self, state: &AnyCluster, core: &[NodeId]) -> bool;

    fn growth(&self, operations: &[usize]) -> Growth;

    /// Measures a node, so that a simulation can find leaks.
    fn size(&self, node: &AnyNode) -> NodeSize;
}

/// The size of a node's state, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct NodeSize {
    pub(crate) memory: usize,
    pub(crate) disk: usize,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyProperty {
    pub(crate) index: usize,
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) check: CheckKind,
    /// True if the property is judged only on request ([`crate::ModelSystem::weaknesses`]).
    pub(crate) is_optional: bool,
    /// True if a violation persists for many steps ([`crate::ModelSystem::is_lasting`]).
    pub(crate) is_lasting: bool,
}

/// A `Check` without its functions.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CheckKind {
    /// Checked during each step, while the ghost is updated.
    Observed,
    /// Checked during each step, while the history is updated.
    History(HistoryCheck),
    Cluster,
    Node,
    Pair,
    Recoverable(RecoveryRules),
}

/// The fields of a `Recovery` that do not depend on the system's types.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecoveryRules {
    /// The target in words.
    pub(crate) goal: &'static str,
    /// Derives the bounds of a recovery path from those of the search.
    pub(crate) grant: fn(Bounds) -> Bounds,
    /// True if nodes that stopped for good restart first.
    pub(crate) repairs: bool,
    /// True if a path must exist; false if no path may exist.
    pub(crate) exists: bool,
    /// True if the property is about the final state ([`crate::ModelSystem::end_check`]), so that
    /// clients send nothing on its paths.
    pub(crate) is_of_end: bool,
}

impl AnyProperty {
    pub(crate) fn is_of_end(&self) -> bool {
        matches!(self.check, CheckKind::Recoverable(rules) if rules.is_of_end)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyGoal {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) needs: &'static [(Limit, u8)],
}

/// Describes nodes, messages and operations for reports, and looks up prefixes.
pub(crate) trait DynFormatter: Send + Sync {
    fn describe(&self, id: NodeId, node: &AnyNode) -> String;

    fn card(&self, id: NodeId, node: &AnyNode) -> NodeCard;

    fn describe_message(&self, envelope: &AnyEnvelope) -> String;

    fn describe_operation(&self, operation: usize) -> String;

    fn describe_timer(&self, node: &AnyNode, timer: TimerName) -> String;

    /// Describes one case of the choice that the node waits for.
    fn describe_case(&self, node: &AnyNode, case: u8) -> String;

    /// The message of a panic while the state is formatted, if there is one.
    fn format_panic(&self, state: &AnyCluster) -> Option<String>;

    fn prefix(&self, name: &str) -> Option<AnyPrefix>;
}

pub(crate) struct AnyPrefix {
    pub(crate) name: &'static str,
    pub(crate) nodes: u8,
    pub(crate) needs: &'static [(Limit, u8)],
    pub(crate) steps: Vec<AnyPrefixStep>,
}

pub(crate) struct AnyPrefixStep {
    pub(crate) text: String,
    pub(crate) kind: StepPattern,
}

pub(crate) type MessageFilter = Box<dyn Fn(&AnyEnvelope) -> bool>;

/// A type-erased step of a prefix, which matches steps of the model.
pub(crate) enum StepPattern {
    Expire(NodeId, TimerName),
    Deliver(MessageFilter),
    Lose(MessageFilter),
    Persist(NodeId),
    /// The first node learns whether its session with the second is up.
    Tell(NodeId, NodeId),
    Request(usize, NodeId),
    /// Exactly this step, or `None` if no such step exists.
    Exact(Option<ModelStep>),
    /// Delivers the messages between these nodes and completes their writes, until nothing is left.
    /// Messages that match the filter are not delivered, and in a session they block the later
    /// ones. The timer, if any, expires when nothing else is possible.
    Settle(Vec<NodeId>, MessageFilter, Option<TimerName>),
}
