//! Turns a failing simulation, with thousands of steps, into a short counterexample.
//!
//! A simulation is a list of *choices*: each is a step, and whether its responses are lost. A
//! *candidate* is that list with some choices removed. It is replayed, without the choices that
//! have become impossible, and replaces the list if it violates the same property. Candidates
//! remove:
//!
//! 1. *chunks* of consecutive choices, as in delta debugging (`minimize`);
//! 2. a *group*, such as all choices of n3, or all timeouts;
//! 3. any *pair* of choices, such as a request and its response.
//!
//! `shorten_outcome` runs two *passes* over the whole path, and keeps the shorter result. In each,
//! `shrink_choices` decides which candidates to try, and `PathShrinker` replays them.
//!
//! Only the *safety phase*, in which faults are injected, is shortened. The violation may instead
//! be a *stall*: a lack of progress in the *liveness phase* after the faults. That phase then runs
//! again after each candidate, with its own random stream.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::mem::discriminant;
use std::time::{Duration, Instant};

use crate::checking::judge::NO_PANIC;
use crate::definition::system::Violation;
use crate::erased::dyn_system::{AnyProperty, CheckKind};
use crate::results::path::minimize;
use crate::results::path_faults::name_faults;
use crate::results::report::PathStep;
use crate::results::script::Script;
use crate::state::shared::content_hash;
use crate::steps::action::ReplayStep;

use super::choices::SimChoice;
use super::liveness::LivenessPhase;
use super::report::FailingSeed;
use super::seed::{Keeping, SeedRun, SimSetup};
use super::world::{SimCluster, SimSnapshot};

/// The violation of a failing seed, with its shortened path.
pub(super) struct SeedFinding {
    pub(super) failing: FailingSeed,
    pub(super) broken: Violation,
    pub(super) path: Vec<PathStep>,
    pub(super) script: Script,
    /// A hint if the path has faults that the protocol may not be meant to survive, such as a
    /// crash. It names the assumption by which the user can rule them out.
    pub(super) faults: Option<String>,
}

/// The number of actions that may be replayed for all shortening together. That takes a few
/// seconds. A time limit would not give the same path on every host.
const ALL_ACTIONS_MAX: u64 = 2_000_000;

/// The number of actions that one pass may replay.
const PASS_ACTIONS_MAX: u64 = 600_000;

/// The work that is left for shortening paths.
pub(super) enum ShorteningBudget {
    /// The number of actions that may still be replayed.
    Actions(u64),
    /// The deadline for the time that the user has asked for. `None` if that is too far away to
    /// represent, so that there is no limit.
    Until(Option<Instant>),
}

impl ShorteningBudget {
    pub(super) fn new(time: Option<Duration>) -> Self {
        match time {
            Some(time) => ShorteningBudget::Until(Instant::now().checked_add(time)),
            None => ShorteningBudget::Actions(ALL_ACTIONS_MAX),
        }
    }

    /// Returns whether a pass that has taken this many actions must end.
    pub(super) fn is_spent_by(&self, actions: u64) -> bool {
        match *self {
            ShorteningBudget::Actions(left) => actions >= left.min(PASS_ACTIONS_MAX),
            ShorteningBudget::Until(end) => end.is_some_and(|end| Instant::now() >= end),
        }
    }

    fn spend(&mut self, actions: u64) {
        if let ShorteningBudget::Actions(left) = self {
            *left = left.saturating_sub(actions);
        }
    }
}

/// The cost of checking a long history, in actions.
const LONG_HISTORY_COST: u64 = 100;

/// Shortens and describes the path of a failing seed. `None` would be an internal error.
pub(super) fn shorten_outcome(
    outcome: SeedRun,
    failing: FailingSeed,
    setup: &SimSetup<'_>,
    budget: &mut ShorteningBudget,
    stopped: &dyn Fn() -> bool,
) -> Option<SeedFinding> {
    let property = outcome.broken.as_ref()?.property;
    // Repeat the liveness phase as it failed: with the same healed nodes (`core`), and the same
    // optional tests (`is_thorough`, `is_last`). It need keep no record of its steps yet.
    let liveness = LivenessPhase {
        seed: outcome.seed,
        conditions: &outcome.conditions,
        core: &outcome.core,
        keeping: Keeping::Nothing,
        is_thorough: outcome.is_thorough,
        is_last: outcome.is_last,
        shortened_property: Some(property),
        stopped: &|| false,
    };
    let world = outcome.conditions.new_cluster(setup);
    let mut shrinker = PathShrinker {
        liveness,
        property,
        has_stalled: outcome.has_stalled,
        snapshots: vec![world.snapshot()],
        world,
        tried: Vec::new(),
        cost: 0,
    };
    // Make two passes, with and without removing groups first. The better way depends on the path.
    let paths = [true, false].map(|groups_first| {
        shrinker.cost = 0;
        // Once the budget is spent, every candidate is rejected untried, which ends the pass.
        let is_spent = Cell::new(false);
        let mut try_candidate = |rest: &[SimChoice]| {
            is_spent.set(budget.is_spent_by(shrinker.cost) || stopped());
            if is_spent.get() {
                return None;
            }
            shrinker.try_candidate(rest)
        };
        let path = shrink_choices(
            outcome.taken.clone(),
            groups_first,
            &is_spent,
            &mut try_candidate,
        );
        budget.spend(shrinker.cost);
        path
    });
    let best = paths.into_iter().min_by_key(Vec::len)?;
    shrinker.into_finding(setup, &best, failing)
}

/// Tries a candidate. If it still violates the property, returns the choices that were really
/// taken.
type TryCandidate<'a, T> = dyn FnMut(&[T]) -> Option<Vec<T>> + 'a;

/// Removes chunks, groups and pairs of choices as long as that helps.
fn shrink_choices(
    list: Vec<SimChoice>,
    groups_first: bool,
    is_spent: &Cell<bool>,
    try_candidate: &mut TryCandidate<'_, SimChoice>,
) -> Vec<SimChoice> {
    let mut best = match groups_first {
        true => without_any_group(list, try_candidate),
        false => list,
    };
    loop {
        let before = best.len();
        // Start with the cheapest way, and use a costlier one only when that removes nothing.
        best = minimize(best, &mut *try_candidate);
        if best.len() == before {
            best = without_any_group(best, try_candidate);
        }
        if best.len() == before {
            best = without_pairs(best, is_spent, try_candidate);
        }
        if best.len() == before {
            return best;
        }
    }
}

fn without_any_group(
    list: Vec<SimChoice>,
    try_candidate: &mut TryCandidate<'_, SimChoice>,
) -> Vec<SimChoice> {
    (0..GROUPINGS).fold(list, |best, grouping| {
        without_groups(best, |choice| group_keys(choice)[grouping], try_candidate)
    })
}

/// The number of ways to divide choices into groups.
const GROUPINGS: usize = 4;

/// Returns the choice's group in each grouping, as a hash. Choices are grouped:
///
/// 1. by their kind, such as all timeouts;
/// 2. by their node;
/// 3. by both;
/// 4. for deliveries, by their link and their kind of message. Other choices go by their kind
///    again.
fn group_keys((step, _answer_lost): &SimChoice) -> [u64; GROUPINGS] {
    // The values mean nothing. They only keep the keys of different groups apart.
    const SALT: u64 = 0;
    const DELIVERY: i32 = 0;
    const LOSS: i32 = 1;
    const OTHER_STEP: i32 = 2;
    const ALL_LOSSES: u64 = 1;

    let (kind, node, link) = match step {
        ReplayStep::Deliver(envelope, is_duplicate) => {
            let link = content_hash(SALT, &(envelope.from, envelope.to, envelope.kind));
            (
                content_hash(SALT, &(DELIVERY, *is_duplicate)),
                Some(envelope.to),
                link,
            )
        }
        ReplayStep::Lose(envelope) => (content_hash(SALT, &LOSS), Some(envelope.to), ALL_LOSSES),
        ReplayStep::Step(step) => {
            let kind = content_hash(SALT, &(OTHER_STEP, discriminant(step)));
            (kind, step.node(), kind)
        }
    };
    let both = content_hash(SALT, &(kind, node));
    [kind, content_hash(SALT, &node), both, link]
}

/// Tries to remove all choices of one group at once, for each group.
fn without_groups<T: Clone>(
    list: Vec<T>,
    group: impl Fn(&T) -> u64,
    try_candidate: &mut TryCandidate<'_, T>,
) -> Vec<T> {
    let groups: BTreeSet<u64> = list.iter().map(&group).collect();
    groups.into_iter().fold(list, |best, left_out| {
        let others = best.iter().filter(|each| group(each) != left_out);
        let rest: Vec<T> = others.cloned().collect();
        if rest.len() == best.len() {
            return best;
        }
        try_candidate(&rest).unwrap_or(best)
    })
}

/// Removes two choices at a time, and stops once the budget is spent, because merely listing all
/// pairs would take minutes.
fn without_pairs<T: Clone>(
    list: Vec<T>,
    is_spent: &Cell<bool>,
    try_candidate: &mut TryCandidate<'_, T>,
) -> Vec<T> {
    let mut best = list;
    let mut first = 0;
    while first < best.len() && !is_spent.get() {
        let mut seconds = (first + 1..best.len()).take_while(|_| !is_spent.get());
        let shorter = seconds.find_map(|second| {
            let mut rest = best.clone();
            rest.remove(second);
            rest.remove(first);
            try_candidate(&rest).filter(|kept| kept.len() < best.len())
        });
        match shorter {
            Some(shorter) => best = shorter,
            None => first += 1,
        }
    }
    best
}

/// Tries candidates. The common beginning of two successive candidates is only run once.
struct PathShrinker<'a> {
    liveness: LivenessPhase<'a>,
    property: &'static str,
    /// True if the violation is a stall.
    has_stalled: bool,
    world: SimCluster,
    /// The world before each choice of the last candidate, and after all of them.
    snapshots: Vec<SimSnapshot>,
    /// Each choice of the last candidate, with the choice that was really taken. If a choice has
    /// become impossible, that is a similar one, or none.
    tried: Vec<(SimChoice, Option<SimChoice>)>,
    /// The number of actions that this pass has replayed.
    cost: u64,
}

impl PathShrinker<'_> {
    fn try_candidate(&mut self, choices: &[SimChoice]) -> Option<Vec<SimChoice>> {
        self.replay(choices);
        let violated_by_step = self.world.broken.as_ref().map(|broken| broken.property);
        // Some violations show in no single step, and need a check of their own at the end.
        let still_fails = match violated_by_step {
            None if self.has_stalled => self.stalls(),
            // The panic may be in the code that formats a node's state.
            None if self.property == NO_PANIC => self.world.format_panic().is_some(),
            // Steps do not check a history of more than 32 operations.
            None if self.is_of_long_history() => {
                let broken = self.world.judge_history().and_then(Result::err);
                self.cost += LONG_HISTORY_COST;
                broken.is_some_and(|broken| broken.property == self.property)
            }
            violated => violated == Some(self.property),
        };
        let taken = self.tried.iter().filter_map(|(_, taken)| taken.clone());
        still_fails.then(|| taken.collect())
    }

    /// Returns whether the property is about the clients' history, and that is too long for steps
    /// to check.
    fn is_of_long_history(&self) -> bool {
        let is_it = |it: &AnyProperty| {
            it.name == self.property && matches!(it.check, CheckKind::History(_))
        };
        self.world.has_long_history() && self.world.model.properties.iter().any(is_it)
    }

    /// Brings `world` to the state after these choices, or to their first violation.
    fn replay(&mut self, choices: &[SimChoice]) {
        // Resume from the snapshot at the end of the common beginning.
        let pairs = self.tried.iter().zip(choices);
        let common = pairs.take_while(|((tried, _), choice)| tried == *choice);
        let common = common.count();
        self.tried.truncate(common);
        self.snapshots.truncate(common + 1);
        self.world.restore(&self.snapshots[common]);
        for choice in &choices[common..] {
            if self.world.broken.is_some() {
                return;
            }
            let taken = self.world.take_similar(choice);
            self.cost += 1;
            self.tried.push((choice.clone(), taken));
            self.snapshots.push(self.world.snapshot());
        }
    }

    /// Returns whether the liveness phase still stalls with the same property.
    fn stalls(&mut self) -> bool {
        let Some((event_loop, stall)) = self.liveness.run(self.world.fork()) else {
            return false;
        };
        self.cost += event_loop.counts.steps;
        stall.is_some_and(|stall| stall.violation.property == self.property)
    }

    /// Replays the shortest list of choices, and describes it for the report.
    fn into_finding(
        mut self,
        setup: &SimSetup<'_>,
        choices: &[SimChoice],
        failing: FailingSeed,
    ) -> Option<SeedFinding> {
        self.replay(choices);
        let world = self.world;
        let replayed = world.model.path_of(choices)?;
        let (first_number, is_prefix) = (1, false);
        let mut path = world.model.path_steps(&replayed, first_number, is_prefix);
        let script = world.model.script(&replayed);
        let faults = name_faults(&world.model, setup.spec, &replayed, first_number);
        let finding = |broken, path| SeedFinding {
            // Advice on ruling faults out is for a user's own mistake. A seeded bug is deliberate.
            faults: faults.filter(|_| setup.bug.is_none()),
            failing,
            broken,
            path,
            script,
        };
        let panic = || world.format_panic().filter(|_| self.property == NO_PANIC);
        if let Some(broken) = replayed.broken.clone().or_else(panic) {
            // A simulation checks a long history only at its end, but this replay checks it after
            // every response. The first wrong response may violate another property than the whole
            // history does, such as Fail Means Never instead of Linearizability. That is a real
            // violation too.
            let is_expected = broken.property == self.property || world.has_long_history();
            return is_expected.then(|| finding(broken, path));
        }

        // No step has a violation, so this is a stall. Run the liveness phase again to describe it.
        self.liveness.keeping = Keeping::LastMessages;
        let (_, stall) = self.liveness.run(world)?;
        let stall = stall.filter(|it| it.violation.property == self.property)?;
        path.push(stall.as_step(&replayed));
        Some(finding(stall.violation, path))
    }
}
