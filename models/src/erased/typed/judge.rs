//! Lets searches and simulations evaluate a system's properties and goals without knowing its
//! types.
//!
//! Most methods only give the state its type back, and call the method of `ModelSystem` that has
//! the same name and the documentation. The others add three things:
//!
//! - A property may have a *condition*, and then holds in all states that do not meet it.
//! - A handler may pause in the middle of a step for a nondeterministic choice, of which a search
//!   tries every case. Such a state is *undecided*. It is only half of a step, so it violates no
//!   property and reaches no goal.
//! - A *recovery* property demands a path without faults from some states to a target. If it has a
//!   function in `end_checks`, it is about the *final state*, after faults and requests have
//!   stopped. It then demands a path from every state, and that function defines the target.

use tribunal_machine::{Machine, NodeId};

use super::TypedSystem;
use crate::definition::system::{Check, Growth, Judgement, ModelSystem};
use crate::erased::dyn_system::{
    AnyGoal, AnyProperty, CheckKind, DynJudge, HistoryCheck, NodeSize, RecoveryRules,
};
use crate::state::cluster::{AnyCluster, Cluster};
use crate::state::labels::AnyNode;
use crate::state::size::content_size;

impl<S: ModelSystem> DynJudge for TypedSystem<S> {
    fn properties(&self) -> Vec<AnyProperty> {
        let properties = self.properties.iter().enumerate();
        let properties = properties.map(|(index, property)| AnyProperty {
            index,
            name: property.name,
            about: property.about,
            check: check_kind(&property.check, self.end_checks[index].is_some()),
            // An optional property is checked only if the user names it.
            is_optional: index >= self.required_count,
            // If a violation lasts for many steps, a simulation need not check after each step.
        });
        properties.collect()
    }

    fn goals(&self) -> Vec<AnyGoal> {
        let goals = self.goals.iter().map(|goal| AnyGoal {
            name: goal.name,
            about: goal.about,
            needs: goal.needs,
        });
        goals.collect()
    }

    fn is_reached(&self, index: usize, state: &AnyCluster) -> bool {
        let reached = self.goals[index].reached;
        !Self::is_undecided(state) && reached(&self.system, Cluster::from_ref(state))
    }

    /// Evaluates the property at `index`. `nodes` has one node or two for a property of a node or
    /// of a pair, and is empty otherwise.
    fn judge(&self, index: usize, state: &AnyCluster, nodes: &[NodeId]) -> Judgement {
        let (system, cluster) = (&self.system, Cluster::from_ref(state));
        if Self::is_undecided(state) || !self.is_condition_met(index, state) {
            return Ok(());
        }
        match (&self.properties[index].check, nodes) {
            (Check::Cluster(check), []) => check(system, cluster),
            (Check::Node(check), [node]) => check(system, cluster, *node),
            (Check::Pair(check), [a, b]) => check(system, cluster, *a, *b),
            (Check::Recoverable(_), []) => {
                self.end_checks[index].map_or(Ok(()), |check| check(system, cluster))
            }
            // The other kinds are checked during a step, and not on a state.
            _ => Ok(()),
        }
    }

    /// Returns the properties of single steps (`Check::Observed`) that have a condition.
    fn conditional_rules(&self) -> Vec<&'static str> {
        let properties = self.properties.iter().zip(&self.conditions);
        let rules = properties.filter(|(property, condition)| {
            matches!(property.check, Check::Observed) && condition.is_some()
        });
        rules.map(|(property, _)| property.name).collect()
    }

    fn applies(&self, property: &str, state: &AnyCluster) -> bool {
        let index = self.properties.iter().position(|it| it.name == property);
        index.is_none_or(|index| self.is_condition_met(index, state))
    }

    fn shows(&self, feature: &str, state: &AnyCluster) -> bool {
        self.system.shows(feature, Cluster::from_ref(state))
    }

    /// Returns whether the recovery property at `index` demands a path from this state.
    fn is_recovery_start(&self, index: usize, state: &AnyCluster) -> bool {
        match &self.properties[index].check {
            _ if Self::is_undecided(state) => false,
            // Faults and requests could stop in any state. So a final state that satisfies the
            // property must be reachable from all of them.
            _ if self.end_checks[index].is_some() => true,
            Check::Recoverable(recovery) => {
                self.is_condition_met(index, state)
                    && (recovery.from)(&self.system, Cluster::from_ref(state))
            }
            _ => false,
        }
    }

    /// Returns whether this state is a target of the recovery property at `index`.
    fn is_recovery_target(&self, index: usize, state: &AnyCluster) -> bool {
        match &self.properties[index].check {
            _ if Self::is_undecided(state) => false,
            _ if self.end_checks[index].is_some() => self.judge(index, state, &[]).is_ok(),
            Check::Recoverable(recovery) => (recovery.to)(&self.system, Cluster::from_ref(state)),
            _ => false,
        }
    }

    /// Returns whether the cluster may stay in this state forever without counting as stuck.
    fn may_end(&self, state: &AnyCluster) -> bool {
        Self::is_undecided(state) || self.system.may_end(Cluster::from_ref(state))
    }

    /// Returns whether the state is beyond the system's own bound, such as on election rounds since
    /// `start`.
    fn is_beyond(&self, start: &AnyCluster, state: &AnyCluster) -> bool {
        let (start, cluster) = (Cluster::from_ref(start), Cluster::from_ref(state));
        !Self::is_undecided(state) && self.system.is_beyond(start, cluster)
    }

    // The remaining methods say what a simulation may demand once its faults have ended. `core`
    // lists the nodes that are up and connected.

    fn must_progress(&self, state: &AnyCluster, core: &[NodeId]) -> bool {
        self.system.must_progress(Cluster::from_ref(state), core)
    }

    fn survives_partial_partitions(&self) -> bool {
        self.system.survives_partial_partitions()
    }

    fn longest_wait(&self) -> u64 {
        self.system.longest_wait()
    }

    fn left_behind(&self, state: &AnyCluster, core: &[NodeId]) -> Judgement {
        self.system.left_behind(Cluster::from_ref(state), core)
    }

    fn must_answer(&self, state: &AnyCluster, core: &[NodeId]) -> bool {
        self.system.must_answer(Cluster::from_ref(state), core)
    }

    fn may_wait(&self, state: &AnyCluster) -> bool {
        self.system.may_wait(Cluster::from_ref(state))
    }

    fn must_keep_leader(&self, state: &AnyCluster, core: &[NodeId]) -> bool {
        self.system.must_keep_leader(Cluster::from_ref(state), core)
    }

    /// `operations` are indices into the clients' plan.
    fn growth(&self, operations: &[usize]) -> Growth {
        let planned = |index: &usize| self.plan[*index].operation.clone();
        let operations: Vec<_> = operations.iter().map(planned).collect();
        self.system.growth(&operations)
    }

    fn size(&self, node: &AnyNode) -> NodeSize {
        let node = node.typed::<S::Machine>();
        NodeSize {
            memory: content_size(node.machine()) + size_of_val(node.timers()),
            disk: content_size(node.durable()),
        }
    }
}

impl<S: ModelSystem> TypedSystem<S> {
    /// Returns whether a node is in the middle of a step, waiting for a choice.
    fn is_undecided(state: &AnyCluster) -> bool {
        S::Machine::MAY_CHOOSE && state.undecided_node().is_some()
    }

    fn is_condition_met(&self, index: usize, state: &AnyCluster) -> bool {
        self.conditions[index].is_none_or(|holds| holds(&self.system, Cluster::from_ref(state)))
    }
}

fn check_kind<S: ModelSystem>(check: &Check<S>, is_of_end: bool) -> CheckKind {
    match check {
        Check::Observed => CheckKind::Observed,
        Check::Linearizable | Check::Serializable => CheckKind::History(HistoryCheck::Order),
        Check::FailMeansNever => CheckKind::History(HistoryCheck::Failures),
        Check::Cluster(_) => CheckKind::Cluster,
        Check::Node(_) => CheckKind::Node,
        Check::Pair(_) => CheckKind::Pair,
        Check::Recoverable(recovery) => CheckKind::Recoverable(RecoveryRules {
            goal: recovery.goal,
            grant: recovery.grant,
            repairs: recovery.repairs,
            exists: recovery.exists,
            is_of_end,
        }),
    }
}
