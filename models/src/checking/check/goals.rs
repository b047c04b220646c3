//! Reports the goals of one search, and decides whether a missed goal makes the verdict invalid.
//!
//! The user's bounds may be too tight for a goal, and a miss then proves nothing. But the system's
//! predefined searches are known to reach their goals. So a missed goal is *not reached*, which is
//! invalid, only if this search is at least as wide as a predefined search for that goal. Such a
//! predefined search is *comparable*. Any other missed goal is only *not tested*.
//!
//! Say that the only predefined search has 3 nodes and 2 election timeouts. A search with 3 nodes
//! and 3 election timeouts must then elect a leader. A search with 1 election timeout need not.

use super::ClusterCheck;
use crate::checking::search::SearchEnd;
use crate::definition::bounds::{Bounds, Limit, Profile, START, WHOLE};
use crate::erased::dyn_system::SystemSpec;
use crate::results::coverage::ActionKind;
use crate::results::report::{PropertyReport, PropertyResult};

/// The description of the goals that each kind of event happens.
pub const ABOUT_ACTIONS: &str = "the search used what its bounds allow";

/// The goal that an action of some kind happens. A fault that never happened proves nothing.
struct ActionGoal {
    kind: ActionKind,
    name: &'static str,
    nodes_min: u8,
    /// The limits that must be above 0.
    limits: &'static [Limit],
}

/// Each of these goals is reported only by a search that allows an election timeout, even if its
/// own action needs no election.
const ACTION_GOALS: [ActionGoal; 6] = {
    use {ActionKind::*, Limit::*};
    [
        ActionGoal {
            kind: Deliver,
            name: "a message is delivered",
            nodes_min: 2,
            limits: &[Elections],
        },
        ActionGoal {
            kind: Expire,
            name: "a timer expires",
            nodes_min: 1,
            limits: &[Elections],
        },
        ActionGoal {
            kind: Invoke,
            name: "a client asks",
            nodes_min: 1,
            limits: &[Operations, Elections],
        },
        ActionGoal {
            kind: Retry,
            name: "a client asks again",
            nodes_min: 1,
            limits: &[Operations, Retries, Elections],
        },
        ActionGoal {
            kind: Duplicate,
            name: "a message is delivered twice",
            nodes_min: 2,
            limits: &[Duplicates, Elections],
        },
        ActionGoal {
            kind: Crash,
            name: "a node crashes",
            nodes_min: 1,
            limits: &[Crashes, Elections],
        },
    ]
};

impl ActionGoal {
    fn applies_within(&self, bounds: &Bounds) -> bool {
        self.nodes_min <= bounds.nodes && self.limits.iter().all(|limit| bounds.get(*limit) > 0)
    }
}

impl ClusterCheck<'_> {
    /// Adds the results of the system's goals and of `ACTION_GOALS`. `is_complete` is true if the
    /// search has visited all its states.
    pub(super) fn add_goals(
        &self,
        reports: &mut Vec<PropertyReport>,
        end: &SearchEnd,
        is_complete: bool,
    ) {
        let from = self.options.from.as_deref();
        let comparable = comparable_searches(self.spec, &self.options.bounds, from);
        reports.extend(self.system_goals(end, is_complete, &comparable));
        reports.extend(self.action_goals(end, is_complete, &comparable));
    }

    /// Reports the system's goals. Each states the lowest bounds that it `needs`, such as one
    /// election, and is left out if this search has lower bounds.
    fn system_goals(
        &self,
        end: &SearchEnd,
        is_complete: bool,
        comparable: &[Bounds],
    ) -> Vec<PropertyReport> {
        let mut reports = Vec::new();
        for (goal, count) in self.model.goals.iter().zip(&end.coverage.goals) {
            if !self.options.bounds.allows(goal.needs) {
                continue;
            }

            let mut report = PropertyReport {
                // This matters when the reports of several searches are merged. A goal that states
                // its needs says which bounds are enough, so every such search must reach it. For
                // any other goal, one search of the check is enough.
                everywhere: !goal.needs.is_empty(),
                ..PropertyReport::goal(goal.name, goal.about, *count, is_complete)
            };
            let is_required = comparable.iter().any(|bounds| bounds.allows(goal.needs))
                && !self.may_lack_timeouts(goal.needs)
                && !self.may_lack_room();
            if report.result == PropertyResult::NotReached && !is_required {
                report.result = PropertyResult::NotTested;
            }
            reports.push(report);
        }
        reports
    }

    /// Returns whether this search may have too few timeouts for a goal.
    ///
    /// The protocol may need several timeouts to elect a leader before it does anything. So a miss
    /// is excused if a generic search for this goal allows more timeouts than this search.
    fn may_lack_timeouts(&self, needs: &[(Limit, u8)]) -> bool {
        let timers = self.options.bounds.get(Limit::Timers);
        let mut generic = (self.spec.profiles)().into_iter().filter(is_generic);
        generic.any(|it| it.bounds.allows(needs) && it.bounds.get(Limit::Timers) > timers)
    }

    /// Returns whether the limit on the messages in flight may be too low for a goal. Generic
    /// searches know nothing of the protocol's broadcasts, which may not fit.
    fn may_lack_room(&self) -> bool {
        let has_generic = || (self.spec.profiles)().iter().any(is_generic);
        self.options.bounds.get(Limit::InFlight) > 0 && has_generic()
    }

    /// Reports each of `ACTION_GOALS` that applies to this search, if its action happened or the
    /// goal applies to a comparable search too.
    fn action_goals(
        &self,
        end: &SearchEnd,
        is_complete: bool,
        comparable: &[Bounds],
    ) -> Vec<PropertyReport> {
        let mut reports = Vec::new();
        for goal in &ACTION_GOALS {
            if !goal.applies_within(&self.options.bounds) {
                continue;
            }

            let count = self.count_actions(end, goal.kind);
            if count > 0 || comparable.iter().any(|bounds| goal.applies_within(bounds)) {
                reports.push(PropertyReport {
                    action: Some(goal.kind),
                    ..PropertyReport::goal(goal.name, ABOUT_ACTIONS, count, is_complete)
                });
            }
        }
        reports
    }

    /// Returns the number of actions of this kind, in the search and in its prefix.
    fn count_actions(&self, end: &SearchEnd, kind: ActionKind) -> u64 {
        // With unlimited duplicates, the network may be a set. Every delivery then leaves a copy,
        // so it was counted as a duplicate.
        let counts_duplicates_too = kind == ActionKind::Deliver && self.model.allows_set();
        let is_meant = |other: ActionKind| {
            other == kind || (counts_duplicates_too && other == ActionKind::Duplicate)
        };

        let actions = end.coverage.actions.iter();
        let meant = actions.filter(|(other, _)| is_meant(*other));
        let in_search: u64 = meant.map(|(_, count)| *count).sum();
        let in_prefix = self.prefix_actions().filter(|action| action.kind() == kind);
        in_search + in_prefix.count() as u64
    }
}

/// Returns whether a predefined search is *generic*: one that a protocol gets if it defines no
/// searches itself. Such a search is not tailored to the protocol, so it is not known to reach the
/// goals. It runs only on request, because a default check generates wider searches.
fn is_generic(profile: &Profile) -> bool {
    profile.is_on_request
}

/// Returns the bounds of the predefined searches that are comparable to a search with these
/// `bounds` and the prefix `from`. Such a predefined search has:
///
/// 1. the same settings, and the same limit on the messages in flight;
/// 2. the same prefix;
/// 3. no more nodes, timeouts and ticks, since these drive the system;
/// 4. no more writes, if there is a prefix or the settings differ from the default. A prefix may
///    use up the first writes, and a setting may make them fail. A goal may then need all of them.
///
/// Faults are not compared here. A goal that depends on a fault lists it in its `needs`.
fn comparable_searches(spec: &SystemSpec, bounds: &Bounds, from: Option<&str>) -> Vec<Bounds> {
    const DRIVING_LIMITS: [Limit; 3] = [Limit::Elections, Limit::Timers, Limit::Ticks];
    let settings = (spec.settings)();
    let configuration_of = |bounds: &Bounds| -> Vec<u8> {
        let names = settings.iter().map(|setting| setting.name);
        let values = names.map(|name| bounds.setting(settings, name));
        values.chain([bounds.get(Limit::InFlight)]).collect()
    };
    let configuration = configuration_of(bounds);

    let is_plain = from.is_none() && configuration == configuration_of(&(spec.default_bounds)());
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
        None => (spec.usual_start)(&profile.bounds),
    };

    // The default bounds count as a predefined search too.
    let of_default_bounds = Profile::new(WHOLE, (spec.default_bounds)());
    let predefined = (spec.profiles)().into_iter().chain([of_default_bounds]);
    predefined
        .filter(|it| {
            configuration_of(&it.bounds) == configuration
                && prefix_of(it) == from
                && is_no_wider(&it.bounds)
        })
        .map(|it| it.bounds)
        .collect()
}
