//! Implements the type-erased traits of `dyn_system.rs`, through which searches and simulations
//! call a system, with that system's own types. This code is compiled for every system, so it is
//! kept small.

mod describe;
mod ghost;
mod handler;
mod history;
mod judge;
mod observe;
mod react;
mod script;
mod stepper;

use std::sync::atomic::AtomicBool;

use tribunal_machine::{Clock, Machine, NodeId};

use crate::definition::object::{CallOf, Object};
use crate::definition::system::{
    Administration, Check, ClientOp, Goal, Judgement, ModelSystem, Property, WorkloadOp,
};
use crate::erased::dyn_system::OnlyProperty;
use crate::state::cluster::Cluster;

/// Wraps a `ModelSystem`, and stores its configurations, plan, properties and goals.
pub(crate) struct TypedSystem<S: ModelSystem> {
    system: S,
    bug: Option<&'static str>,
    configs: Vec<<S::Machine as Machine>::Config>,
    clocks_at_start: Vec<Clock>,
    /// The fixed list of operations that clients may request.
    plan: Vec<ClientOp<S::Operation>>,
    /// The requests that an operator may send, such as for a compaction.
    administration: Vec<Administration<S::Machine>>,
    properties: Vec<Property<S>>,
    /// For each property, the condition under which it applies, if it has one.
    conditions: Vec<Option<Condition<S>>>,
    /// For each property, its check of the final state, if it is about the final state.
    end_checks: Vec<Option<EndCheck<S>>>,
    /// The number of properties that are always checked. They are followed in `properties` by the
    /// *weaknesses*, which are checked only if the user names them.
    required_count: usize,
    goals: Vec<Goal<S>>,
    /// True if a client ever received a result that could be wrong, such as a read's value, unlike
    /// a write's acknowledgement. Without one, the report calls linearizability not tested.
    has_result: AtomicBool,
    /// True if a client ever learned that an operation failed.
    refused: AtomicBool,
}

type Condition<S> = fn(&S, &Cluster<S>) -> bool;
type EndCheck<S> = fn(&S, &Cluster<S>) -> Judgement;

impl<S: ModelSystem> TypedSystem<S> {
    pub(crate) fn new(system: S, nodes: u8, bug: Option<&'static str>) -> Self {
        let mut properties = system.properties();
        let required_count = properties.len();
        properties.extend(system.weaknesses());
        let ids = || (1..=nodes).map(NodeId);
        TypedSystem {
            configs: ids().map(|id| system.config(id)).collect(),
            clocks_at_start: ids().map(|id| system.clock_at_start(id)).collect(),
            plan: system.plan(),
            administration: system.administration(),
            conditions: (properties.iter())
                .map(|property| system.condition(property.name))
                .collect(),
            end_checks: (properties.iter())
                .map(|property| system.end_check(property.name))
                .collect(),
            properties,
            required_count,
            goals: system.goals(),
            has_result: AtomicBool::new(false),
            refused: AtomicBool::new(false),
            system,
            bug,
        }
    }

    /// Builds the system with these operations in place of its plan. `None` if the system does not
    /// accept one of them.
    pub(crate) fn with_workload(
        mut system: S,
        nodes: u8,
        bug: Option<&'static str>,
        drawn: &[WorkloadOp],
    ) -> Option<Self> {
        let adopt = |(index, drawn): (usize, &WorkloadOp)| {
            Some(ClientOp {
                client: system.client_of(index),
                operation: system.adopt(index, drawn)?,
                read: drawn.is_read,
                // No other operation has to be invoked first.
                follows: None,
            })
        };
        let plan = drawn.iter().enumerate().map(adopt).collect::<Option<_>>()?;
        Some(TypedSystem {
            plan,
            ..TypedSystem::new(system, nodes, bug)
        })
    }

    fn config(&self, id: NodeId) -> &<S::Machine as Machine>::Config {
        &self.configs[usize::from(id.0) - 1]
    }

    /// Returns all required properties, and the weakness that `only` names, if any.
    fn judged_properties(&self, only: OnlyProperty) -> impl Iterator<Item = &Property<S>> {
        let (properties, weaknesses) = self.properties.split_at(self.required_count);
        let asked = weaknesses.iter();
        let asked = asked.filter(move |property| only == Some(property.name));
        properties.iter().chain(asked)
    }

    /// Returns the call of a planned operation, or `None` if the operation or the history is not
    /// checked.
    fn checked_call(&self, index: usize, only: OnlyProperty) -> Option<CallOf<S>> {
        let judges = |property: &Property<S>| {
            matches!(property.check, Check::Linearizable | Check::Serializable)
        };
        let is_judged = self.judged_properties(only).any(judges);
        let call = || S::Object::call(&self.system, &self.plan[index].operation);
        is_judged.then(call).flatten()
    }
}
