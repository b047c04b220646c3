//! Checks the properties of a user's protocol on a run of real processes. The properties were
//! written for the model checker, and need the states of all nodes at once. A run has only the
//! *trace* of each node: the record of its inputs.
//!
//! The runtime merges the traces into one order of steps, in which every message is sent before it
//! is received. The model checker could take the steps in that order too. This module repeats each
//! step, and reports it to the `RunFollower`, which keeps the state that the model checker would
//! then have. A violation is thus a state that the protocol can reach, even if the real nodes were
//! not in it at the same moment.
//!
//! Checks are slow, so the `RunFollower` limits them to about half of the time of the replay. Every
//! step is replayed, but a violation that lasts only for some unchecked steps is missed.
//!
//! A *call* in a trace is either a start of a process, or a step. A protocol that ends soon,
//! such as an election, is executed again and again within the same processes, so that the whole
//! run tests something. Each execution is an *instance*. A *property of the end* must hold once
//! faults and requests have stopped, as convergence does.

mod follower;

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::PathBuf;

use tribunal_machine::choices::Choices;
use tribunal_machine::machine::{Clock, Context, Machine, NodeId, Outputs};
use tribunal_runtime::systems::BuiltIn;
use tribunal_runtime::trace::TraceError;
use tribunal_runtime::trace::merge::{TracedCall, TracedCause, TracedInput};
use tribunal_search::ModelSystem;
use tribunal_search::bounds::Bounds;
use tribunal_search::observed::{ObservedJudge, ObservedProperty};

use self::follower::RunFollower;
use crate::instances::{Instance, InstanceWatcher, Instances};
use crate::machine::Node;
use crate::model::Model;
use crate::protocol::{Protocol, Setup};

/// The number under which a protocol without instances is followed.
const WHOLE_CLUSTER: Instance = 0;

/// The result of checking a protocol's own properties on the traces of a run.
#[derive(Clone, Debug, Default)]
pub struct RunFindings {
    /// Each property, and whether it was checked.
    pub properties: Vec<ObservedProperty>,
    /// The first violation.
    pub violation: Option<RunViolation>,
    /// True if every trace was followed to its end, or up to a violation.
    pub is_complete: bool,
    /// The number of starts and steps of the protocol's nodes.
    pub steps: u64,
    /// The number of steps after which the properties were checked.
    pub checked_steps: u64,
    /// The number of instances; 0 if the run had none.
    pub instances: u64,
    /// The number of instances whose end was checked. The run moved on from the others while their
    /// nodes still had work to do.
    pub checked_ends: u64,
    /// True if the run ended with an instance that some node had not started. Such an instance does
    /// not count in `checked_ends`.
    pub has_unstarted_instance: bool,
}

/// A violation on a run.
#[derive(Clone, Debug)]
pub struct RunViolation {
    /// The name of the property.
    pub property: &'static str,
    /// The explanation of the violation.
    pub why: String,
    /// The instance, which is the key in the history.
    pub instance: Option<u64>,
    /// The node and the trace line of the violating step; `None` for a property of the end.
    pub step: Option<(NodeId, usize)>,
    /// The state of each node.
    pub nodes: Vec<String>,
}

/// The properties that a pass over the traces checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RunProperties {
    /// All properties.
    All,
    /// Only the properties of the end.
    OfEnd,
    /// All but the properties of the end, for a run whose faults have not ended.
    OfSteps,
}

/// [`check_run`] for one protocol.
pub type RunCheck =
    fn(&BuiltIn, &BTreeMap<NodeId, PathBuf>, RunProperties) -> Result<RunFindings, TraceError>;

/// Lists the protocol's own properties, without checking a run.
pub(crate) fn own_properties<P: Protocol>() -> Vec<ObservedProperty> {
    let bounds = Bounds::of(Model::<P>::default_bounds().nodes);
    ObservedJudge::new::<Model<P>>(&bounds, None).properties
}

/// Replays the traces that `server` recorded, and checks the protocol's own properties on them.
pub(crate) fn check_run<P: Protocol>(
    server: &BuiltIn,
    traces: &BTreeMap<NodeId, PathBuf>,
    which: RunProperties,
) -> Result<RunFindings, TraceError> {
    let mut replay = RunReplay::<P> {
        has_instances: server.has_instances,
        which,
        nodes: BTreeMap::new(),
        follower: None,
    };
    let is_complete = server.replay_merged(traces, &mut |call| replay.replay_call(call))?;

    let Some(mut follower) = replay.follower else {
        return Ok(RunFindings::default());
    };
    // The last states are the end of the run only if every trace was replayed in full.
    if is_complete {
        // The follower copies a node's state only for a check, so its copies are out of date after
        // unchecked steps.
        follower.refresh(|node, instance| replay.nodes.get(&node)?.machine.node(instance));
        follower.judge_last_states();
    }
    Ok(follower.into_findings(is_complete))
}

/// Replays the traced calls of all nodes, and reports each step to the follower.
struct RunReplay<P: Protocol> {
    has_instances: bool,
    which: RunProperties,
    nodes: BTreeMap<NodeId, ReplayedNode<P>>,
    /// `None` until the first start has shown the settings.
    follower: Option<RunFollower<P>>,
}

struct ReplayedNode<P> {
    setup: Setup,
    machine: RunMachine<P>,
}

/// The state machine of a process: a single node, or one node for each instance of the protocol.
enum RunMachine<P> {
    Whole(Node<P>),
    Instances(Instances<P>),
}

impl<P: Protocol> RunMachine<P> {
    fn node(&self, instance: Instance) -> Option<&Node<P>> {
        match self {
            RunMachine::Whole(node) => Some(node),
            RunMachine::Instances(instances) => instances.node(instance),
        }
    }

    /// Returns the oldest instance that this process has not ended.
    fn oldest(&self) -> Instance {
        match self {
            RunMachine::Whole(_) => WHOLE_CLUSTER,
            RunMachine::Instances(instances) => instances.oldest(),
        }
    }
}

impl<P: Protocol> RunReplay<P> {
    /// Replays one traced call. Breaks once a violation is found.
    fn replay_call(&mut self, call: TracedCall<'_>) -> ControlFlow<()> {
        if let (None, TracedCause::Start { config, .. }) = (&self.follower, &call.cause) {
            let setup = config.downcast_ref().expect("a setup");
            self.follower = Some(RunFollower::new(setup, self.which));
        }
        // A step before any start cannot be replayed.
        let Some(follower) = &mut self.follower else {
            return ControlFlow::Break(());
        };
        let is_checked = follower.begin_call(&call);
        if is_checked {
            // A check needs the latest state of all nodes.
            follower.refresh(|node, instance| self.nodes.get(&node)?.machine.node(instance));
        }

        let (id, clock) = (call.node, call.clock);
        // Replay the call with the choices that the real node made.
        Choices::given(call.chosen.to_vec()).during(|| match call.cause {
            TracedCause::Start { config, disk } => {
                let setup: Setup = *config.downcast().expect("a setup");
                let machine = start(self.has_instances, (&setup, clock), disk, follower);
                self.nodes.insert(id, ReplayedNode { setup, machine });
            }
            TracedCause::Step(input) => {
                let node = self.nodes.get_mut(&id).expect("it has started");
                node.step(clock, input, follower);
            }
        });

        // The follower can forget an instance once every node has ended it.
        let oldest = self.nodes.values().map(|node| node.machine.oldest()).min();
        follower.end_call(oldest.unwrap_or_default())
    }
}

/// Replays the start of a process from its disk, and returns its state machine.
fn start<P: Protocol>(
    has_instances: bool,
    (config, clock): (&Setup, Clock),
    disk: &dyn Any,
    follower: &mut RunFollower<P>,
) -> RunMachine<P> {
    // The constant spares the compiler the code for instances where the protocol cannot have any.
    if const { P::MAY_HAVE_INSTANCES } && has_instances {
        let (context, disks) = (Context { config, clock }, disk.downcast_ref());
        let disks = disks.expect("the disk of its machine");
        let watcher: &mut dyn InstanceWatcher<P> = follower;
        let started =
            Instances::recover_watched(context, disks, &mut Outputs::new(), Some(watcher));
        return RunMachine::Instances(started);
    }

    let (disk, mut outputs) = (disk.downcast_ref(), Outputs::new());
    let disk = disk.expect("the disk of its machine");
    follower.before_start(WHOLE_CLUSTER, disk);
    let node = Node::recover(Context { config, clock }, disk, &mut outputs);
    follower.after_call(WHOLE_CLUSTER, &node, outputs.as_slice());
    RunMachine::Whole(node)
}

impl<P: Protocol> ReplayedNode<P> {
    fn step(&mut self, clock: Clock, input: TracedInput, follower: &mut RunFollower<P>) {
        let config = &self.setup;
        match &mut self.machine {
            RunMachine::Whole(node) => {
                let (input, mut outputs) = (input.typed(), Outputs::new());
                follower.before_step(WHOLE_CLUSTER, node, &input);
                node.step(Context { config, clock }, input, &mut outputs);
                follower.after_call(WHOLE_CLUSTER, node, outputs.as_slice());
            }
            RunMachine::Instances(_) if const { !P::MAY_HAVE_INSTANCES } => {
                unreachable!("it has none")
            }
            RunMachine::Instances(instances) => {
                let context = Context { config, clock };
                instances.step_watched(context, input.typed(), &mut Outputs::new(), Some(follower));
            }
        }
    }
}
