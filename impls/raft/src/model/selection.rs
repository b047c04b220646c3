//! Selects the properties and the goals that a check of Raft uses.
//!
//! `raft-election` has those of elections, and `raft` those of the whole protocol. The seeded bug
//! matters too. A search ends at its first violation, which should be the harm that the bug is
//! known for. So two groups of properties that could fail earlier become optional: those that
//! compare a node's *beliefs* about other nodes with the truth, and liveness.

use tribunal_machine::bugs::Bug;
use tribunal_search::bounds::Limit;
use tribunal_search::system::{Goal, Property};

use super::{RaftModel, Scope, beliefs, liveness, scope};
use crate::Wrong;

impl<A: Scope> RaftModel<A> {
    /// Returns whether this is a model of `raft-election`, converted or not.
    pub(super) fn checks_only_elections(&self) -> bool {
        // The only scope that is a part of another system is `Elections`.
        self.is_converted || A::PART_OF.is_some()
    }

    /// Returns whether the model records each node's votes, and checks the rule about votes instead
    /// of the other rules about a step. For the two scopes of this crate, that is the same as
    /// `checks_only_elections`, but `Scope` declares each fact separately.
    pub(super) fn checks_votes(&self) -> bool {
        A::JUDGES_VOTES || self.is_converted
    }

    /// Returns the properties that are checked by default.
    pub(super) fn default_properties(&self) -> Vec<Property<Self>> {
        // A converted model has the scope `Whole`, so `A` would give it the wrong list.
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
        let mut all = Vec::new();
        if !self.checks_beliefs() {
            all.extend(beliefs::properties(self));
        }
        if !self.checks_liveness() {
            all.extend(liveness::properties());
        }
        all
    }

    /// Returns whether the properties about beliefs are checked by default: always, except with a
    /// seeded bug of the enum `Wrong`. The newer bugs keep them on, and
    /// `refusal-confirms-read-round` is even found by one of them.
    fn checks_beliefs(&self) -> bool {
        self.config.bug.is_none()
    }

    /// Returns whether the liveness properties of the whole system are checked by default.
    fn checks_liveness(&self) -> bool {
        !self.checks_only_elections() && !self.has_safety_bug()
    }

    /// Returns whether the catalogue lists the seeded bug as breaking a safety property. This is
    /// asked only for `raft`, whose `A::properties` are the safety properties.
    fn has_safety_bug(&self) -> bool {
        let is_chosen =
            |bug: &&Bug| Wrong::named(bug.name).is_some_and(|rule| self.config.breaks(rule));
        let chosen = A::BUGS.iter().find(is_chosen);
        chosen.is_some_and(|bug| {
            A::properties()
                .iter()
                .any(|safety| safety.name == bug.property)
        })
    }

    pub(super) fn selected_goals(&self) -> Vec<Goal<Self>> {
        let mut goals = if self.is_converted {
            scope::election_goals()
        } else {
            A::goals()
        };
        if self.bounds.nodes == 1 {
            // Drop the goals that need a second node: those about transfers, membership changes,
            // and the entries of a crashed leader.
            let takes_two = |(limit, _): &(Limit, u8)| {
                matches!(limit, Limit::Changes | Limit::Transfers | Limit::Crashes)
            };
            goals.retain(|goal| !goal.needs.iter().any(takes_two));
        }
        goals
    }
}
