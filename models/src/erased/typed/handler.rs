//! Implements `DynHandler`, through which searches and simulations call a system's state machines
//! without knowing their types.
//!
//! Most methods give a node or a message its type back, and pass a question on to the system.
//! `react.rs` computes the reactions of nodes, and `script.rs` describes them for `tribunal
//! replay`.

use std::sync::Arc;

use tribunal_machine::folders::FolderGuard;
use tribunal_machine::sorted::Set;
use tribunal_machine::{Clock, Machine, NodeId};

use super::TypedSystem;
use super::stepper::TypedStepper;
use crate::checking::handlers::run_watched;
use crate::checking::panics::catch_panic;
use crate::definition::system::{ModelSystem, Synchrony};
use crate::erased::dyn_system::{
    AnyAdminOp, AnyClientOp, AnyInput, DynHandler, DynStepper, NodeRef, RawReaction,
};
use crate::reductions::HeldMessages;
use crate::results::script::Transition;
use crate::state::cluster::{AnyCluster, Cluster};
use crate::state::labels::{AnyEnvelope, AnyNode, TimerName};
use crate::steps::model::Settings;

impl<S: ModelSystem> DynHandler for TypedSystem<S> {
    /// Returns the fixed list of operations that the clients perform.
    fn plan(&self) -> Vec<AnyClientOp> {
        let mut clients = Set::default();
        let plan = self.plan.iter().map(|planned| AnyClientOp {
            client: planned.client,
            is_first_of_client: clients.insert(planned.client),
            read: planned.read,
            follows: planned.follows,
            may_retry: self.system.may_retry(&planned.operation),
            may_renew: self.system.may_renew(&planned.operation),
        });
        plan.collect()
    }

    /// Returns the requests that an operator may send.
    fn administration(&self) -> Vec<AnyAdminOp> {
        let requests = self.administration.iter().map(|it| AnyAdminOp {
            limit: it.limit,
            about: it.about.clone(),
        });
        requests.collect()
    }

    /// Returns the system's assumption that messages arrive within some time, if it has one.
    fn synchrony(&self) -> Option<Synchrony> {
        self.system.synchrony()
    }

    fn is_symmetric(&self) -> bool {
        self.system.is_symmetric()
    }

    fn judges_without_names(&self) -> bool {
        self.system.judges_without_names()
    }

    /// Returns the configurations of all nodes as text, so that two systems can be compared.
    fn configs(&self) -> String {
        format!("{:?}", self.configs)
    }

    fn clock_at_start(&self, id: NodeId) -> Clock {
        self.clocks_at_start[usize::from(id.0) - 1]
    }

    fn start(&self, id: NodeId, settings: &Settings) -> RawReaction {
        self.first_start(id, settings)
    }

    fn react(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> RawReaction {
        self.react_on_copy(at, input, settings)
    }

    /// Sorts the messages that wait in the node for a disk write.
    fn arrange_held(&self, node: &AnyNode, form: HeldMessages) -> AnyNode {
        let mut node = node.typed::<S::Machine>().clone();
        node.arrange_held(form);
        AnyNode::of(&self.system, node)
    }

    /// Returns a stepper, with which a simulation changes nodes in place.
    fn stepper(self: Arc<Self>) -> Box<dyn DynStepper> {
        Box::new(TypedStepper::new(self))
    }

    fn starts(&self, settings: &Settings, has_sessions: bool) -> Vec<Transition> {
        self.script_starts(settings, has_sessions)
    }

    fn transition(&self, at: NodeRef<'_>, input: AnyInput<'_>, settings: &Settings) -> Transition {
        self.script_step(at, input, settings)
    }

    /// Returns the rules by which a server treats this node if it has lost its data folder.
    fn folder_guard(&self, id: NodeId) -> FolderGuard {
        S::Machine::folder_guard(self.config(id))
    }

    /// Returns whether the node is still repairing a damaged disk.
    fn repairs(&self, id: NodeId, node: &AnyNode) -> bool {
        let machine: &S::Machine = node.typed().machine();
        machine.repairs(self.config(id))
    }

    fn leads(&self, id: NodeId, node: &AnyNode) -> bool {
        let machine: &S::Machine = node.typed().machine();
        self.system.leads(id, machine)
    }

    /// Returns whether the state machine is known to do nothing when a disk write completes.
    fn ignores_persists(&self, (id, node): NodeRef<'_>) -> bool {
        let describe = || format!("{id} has not returned from handling the end of a disk write");
        // `run_watched` lets another thread report a handler that does not return, by `describe`.
        let ask = || self.system.ignores_persists(id, node.typed().machine());
        catch_panic(|| run_watched((S::NAME, self.bug), &describe, ask)).unwrap_or(false)
    }

    /// Returns whether the system declares that the message can never affect its receiver again.
    fn is_dead(&self, envelope: &AnyEnvelope, node: &AnyNode) -> bool {
        let message = &envelope.typed::<S::Machine>().message;
        let node = node.typed::<S::Machine>();
        self.system
            .is_dead_at(message, node.machine(), node.durable())
    }

    /// Returns whether a timer is set, and the system's timing assumptions let it expire.
    fn is_due(&self, state: &AnyCluster, node: NodeId, name: TimerName) -> bool {
        let timers = state.node(node).typed::<S::Machine>().timers();
        let timer = timers.iter().find(|timer| TimerName::of(*timer) == name);
        timer.is_some_and(|timer| self.system.is_due(Cluster::from_ref(state), node, *timer))
    }
}
