//! The properties and goals of a system.

use tribunal_machine::NodeId;

use super::Typed;
use crate::cluster::{AnyCluster, Cluster};
use crate::subject::{AnyGoal, AnyProperty, CheckKind, HistoryCheck, Judges, WayRules};
use crate::system::{Check, Judgement, ModelSystem};

impl<S: ModelSystem> Judges for Typed<S> {
    fn properties(&self) -> Vec<AnyProperty> {
        let properties = self.properties.iter().enumerate();
        let properties = properties.map(|(place, property)| AnyProperty {
            place,
            name: property.name,
            about: property.about,
            check: kind(&property.check),
            is_weakness: place >= self.sound(),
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

    fn is_reached(&self, place: usize, state: &AnyCluster) -> bool {
        (self.goals[place].reached)(&self.system, Cluster::of(state))
    }

    fn judge(&self, place: usize, state: &AnyCluster, nodes: &[NodeId]) -> Judgement {
        let (system, cluster) = (&self.system, Cluster::of(state));
        match (&self.properties[place].check, nodes) {
            (Check::Cluster(check), []) => check(system, cluster),
            (Check::Node(check), [node]) => check(system, cluster, *node),
            (Check::Pair(check), [a, b]) => check(system, cluster, *a, *b),
            _ => Ok(()),
        }
    }

    fn is_from(&self, place: usize, state: &AnyCluster) -> bool {
        match &self.properties[place].check {
            Check::Recoverable(ways) => (ways.from)(&self.system, Cluster::of(state)),
            _ => false,
        }
    }

    fn is_to(&self, place: usize, state: &AnyCluster) -> bool {
        match &self.properties[place].check {
            Check::Recoverable(ways) => (ways.to)(&self.system, Cluster::of(state)),
            _ => false,
        }
    }

    fn may_end(&self, state: &AnyCluster) -> bool {
        self.system.may_end(Cluster::of(state))
    }

    fn is_beyond(&self, start: &AnyCluster, state: &AnyCluster) -> bool {
        self.system
            .is_beyond(Cluster::of(start), Cluster::of(state))
    }

    fn must_progress(&self, state: &AnyCluster, core: &[NodeId]) -> bool {
        self.system.must_progress(Cluster::of(state), core)
    }
}

fn kind<S: ModelSystem>(check: &Check<S>) -> CheckKind {
    match check {
        Check::Observed => CheckKind::Noted,
        Check::Linearizable | Check::Serializable => CheckKind::Heard(HistoryCheck::Order),
        Check::FailMeansNever => CheckKind::Heard(HistoryCheck::Failures),
        Check::Cluster(_) => CheckKind::Cluster,
        Check::Node(_) => CheckKind::Node,
        Check::Pair(_) => CheckKind::Pair,
        Check::Recoverable(ways) => CheckKind::Recoverable(WayRules {
            goal: ways.goal,
            grant: ways.grant,
            repairs: ways.repairs,
            exists: ways.exists,
        }),
    }
}
