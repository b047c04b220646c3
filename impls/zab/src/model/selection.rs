//! Selects the properties and goals that a model of Zab checks. They depend on the system, and on
//! the seeded bug.
//!
//! The system `zab` has the type `ZabModel<Whole>`. The system `zab-election` is created as a
//! `ZabModel<Elections>`. But the search is generic and slow to compile, so that model is
//! *converted* to a `ZabModel<Whole>` before it is searched. Only the field `is_converted` then
//! tells it from `zab`.

use crate::Wrong;
use tribunal_machine::bugs::Bug;

use super::{Scope, ZabElectionSystem, ZabModel, ZabSystem, beliefs, liveness, scope};
use tribunal_search::cluster::Cluster;
use tribunal_search::system::{Goal, ModelSystem as _, Property};

/// Converts a model of the elections to the type of the whole system, so that the search is
/// compiled only once for both. The seeded bug comes along in `config`.
impl From<ZabElectionSystem> for ZabSystem {
    fn from(elections: ZabElectionSystem) -> Self {
        ZabModel {
            config: elections.config,
            is_converted: true,
            ..Self::new(&elections.bounds, None)
        }
    }
}

impl<A: Scope> ZabModel<A> {
    /// Returns whether this is a model of `zab-election`, converted or not.
    pub(super) fn checks_only_elections(&self) -> bool {
        self.is_converted || !Self::IS_WHOLE
    }

    /// Returns whether each single step of a node is checked. That is so only for `zab`, whose
    /// searches begin after an election.
    pub(super) fn checks_steps(&self) -> bool {
        A::BEGINS_BEHIND_ELECTION && !self.is_converted
    }

    pub(super) fn selected_goals(&self) -> Vec<Goal<Self>> {
        if self.is_converted {
            return scope::election_goals();
        }
        A::goals()
    }

    /// Returns the properties that are checked by default.
    pub(super) fn default_properties(&self) -> Vec<Property<Self>> {
        let mut all = if self.is_converted {
            scope::election_properties()
        } else {
            A::properties()
        };
        if self.checks_beliefs() {
            all.extend(beliefs::properties(self));
        }
        if self.checks_liveness() {
            all.extend(liveness::properties());
        }
        all
    }

    /// Returns the properties that are checked only if `--property` names them.
    pub(super) fn optional_properties(&self) -> Vec<Property<Self>> {
        // A search normally does without "Nothing Is Left Behind", because it checks the stronger
        // property "Whoever Is Healed Catches Up".
        let from_every_state: fn(&Self, &Cluster<Self>) -> bool = |_, _| true;
        let bounds_of_recovery = liveness::election_bounds;
        let mut all = vec![Property::left_behind(from_every_state, bounds_of_recovery)];

        if !self.checks_liveness() {
            all.extend(liveness::properties());
        }
        if !self.checks_beliefs() {
            all.extend(beliefs::properties(self));
        }
        all
    }

    /// Returns whether the properties about *beliefs* are checked by default. They compare what a
    /// node assumes of another with the truth. A search ends at its first violation, and with a
    /// seeded bug, a false belief would end it before the bug does the harm that it is known for.
    /// So these properties are then checked only if `--property` names them.
    fn checks_beliefs(&self) -> bool {
        self.config.bug.is_none()
    }

    /// Returns whether liveness is checked by default. A cluster that has lost data to a seeded bug
    /// may never recover either. Showing that takes far longer than showing the loss, so with a
    /// safety bug, liveness is checked only on request.
    fn checks_liveness(&self) -> bool {
        // `Wrong` is the enum of seeded bugs. Each bug names the property that it violates.
        let is_chosen =
            |bug: &&Bug| Wrong::named(bug.name).is_some_and(|rule| self.config.breaks(rule));
        let chosen = A::BUGS.iter().find(is_chosen);
        // The protocol is still safe if there is no seeded bug, or if the bug breaks only liveness.
        let is_safe = chosen.is_none_or(|bug| {
            let all = liveness::properties::<A>();
            all.iter().any(|property| property.name == bug.property)
        });
        is_safe && !self.checks_only_elections()
    }
}
