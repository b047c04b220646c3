//! Shortens the path to a violation and replays it.
//!
//! A simulation is a list of random choices. A *candidate* is a part of this list, without the
//! choices that are no longer possible. It replaces the list if it violates the same property.
//!
//! Only the *safety phase*, in which faults are injected, is shortened. The *liveness phase*, which
//! tests progress after the faults, runs again after the shorter safety phase, with its own random
//! stream.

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
    /// Advice on the faults on the path, if the protocol could rule them out by an assumption, such
    /// as that no node crashes.
    pub(super) faults: Option<String>,
}

/// The limit on the actions for shortening all paths of a simulation, which take a few seconds.
/// `ATTEMPT_ACTIONS_MAX` limits one attempt at one path. A time limit would not give the same path
/// on every host.
const ALL_ACTIONS_MAX: u64 = 2_000_000;
const ATTEMPT_ACTIONS_MAX: u64 = 600_000;

/// The work that is left for shortening paths.
pub(super) enum ShorteningBudget {
    Actions(u64),
    /// The deadline for the time that the user has asked for.
    Until(Option<Instant>),
}

impl ShorteningBudget {
    pub(super) fn new(time: Option<Duration>) -> Self {
        match time {
            Some(time) => ShorteningBudget::Until(Instant::now().checked_add(time)),
            None => ShorteningBudget::Actions(ALL_ACTIONS_MAX),
        }
    }

    /// Returns whether an attempt that has taken this many actions must end.
    pub(super) fn is_spent_by(&self, actions: u64) -> bool {
        match *self {
            ShorteningBudget::Actions(left) => actions >= left.min(ATTEMPT_ACTIONS_MAX),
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
    // Repeat the liveness phase as it failed: with the same healed nodes (`core`) and the same
    // stages.
    let liveness = LivenessPhase {
        seed: outcome.seed,
        conditions: &outcome.conditions,
        core: &outcome.core,
        keeping: Keeping::Nothing,
        is_thorough: outcome.is_thorough,
        is_last: outcome.is_last,
        only: Some(property),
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
    // Try with and without removing groups first. The better way depends on the path.
    let paths = [true, false].map(|groups_first| {
        shrinker.cost = 0;
        let spent = Cell::new(false);
        let mut attempt = |rest: &[SimChoice]| {
            spent.set(budget.is_spent_by(shrinker.cost) || stopped());
            (!spent.get()).then(|| shrinker.try_candidate(rest))?
        };
        let path = shrink_choices(outcome.taken.clone(), groups_first, &spent, &mut attempt);
        budget.spend(shrinker.cost);
        path
    });
    let best = paths.into_iter().min_by_key(Vec::len)?;
    shrinker.into_finding(setup, &best, failing)
}

/// Tries a candidate. Returns the part that was used, if it still violates the property.
type Attempt<'a, T> = dyn FnMut(&[T]) -> Option<Vec<T>> + 'a;

/// Removes neighbours, groups and pairs of choices as long as that helps.
fn shrink_choices(
    list: Vec<SimChoice>,
    groups_first: bool,
    spent: &Cell<bool>,
    attempt: &mut Attempt<'_, SimChoice>,
) -> Vec<SimChoice> {
    let mut best = match groups_first {
        true => without_any_group(list, attempt),
        false => list,
    };
    loop {
        let before = best.len();
        // Start with the cheapest way, and use a costlier one only when that removes nothing.
        best = minimize(best, &mut *attempt);
        if best.len() == before {
            best = without_any_group(best, attempt);
        }
        if best.len() == before {
            best = without_pairs(best, spent, attempt);
        }
        if best.len() == before {
            return best;
        }
    }
}

fn without_any_group(list: Vec<SimChoice>, attempt: &mut Attempt<'_, SimChoice>) -> Vec<SimChoice> {
    (0..GROUPS).fold(list, |best, group| {
        without_groups(best, |choice| group_keys(choice)[group], attempt)
    })
}

const GROUPS: usize = 4;

/// Returns the groups of a choice: by its kind, by its node, by both, and by messages of one kind
/// on one link. The choice's flag for lost responses plays no part.
fn group_keys((step, _): &SimChoice) -> [u64; GROUPS] {
    // The numbers 0, 1 and 2 only keep the hashes of the three variants apart. `copy` marks a
    // duplicate. The numbers 0, 1 and 2 only keep the hashes of the three arms apart.
    let (kind, node, link) = match step {
        ReplayStep::Deliver(envelope, copy) => {
            let link = content_hash(0, &(envelope.from, envelope.to, envelope.kind));
            (content_hash(0, &(0, *copy)), Some(envelope.to), link)
        }
        ReplayStep::Lose(envelope) => (content_hash(0, &1), Some(envelope.to), 1),
        ReplayStep::Step(step) => {
            let kind = content_hash(0, &(2, discriminant(step)));
            (kind, step.node(), kind)
        }
    };
    let both = content_hash(0, &(kind, node));
    [kind, content_hash(0, &node), both, link]
}

/// Tries to remove all choices of one group at once, for each group.
fn without_groups<T: Clone>(
    list: Vec<T>,
    group: impl Fn(&T) -> u64,
    attempt: &mut Attempt<'_, T>,
) -> Vec<T> {
    let groups: BTreeSet<u64> = list.iter().map(&group).collect();
    groups.into_iter().fold(list, |best, left_out| {
        let others = best.iter().filter(|each| group(each) != left_out);
        let rest: Vec<T> = others.cloned().collect();
        if rest.len() == best.len() {
            return best;
        }
        attempt(&rest).unwrap_or(best)
    })
}

/// Removes two choices at a time, such as a request and its response. `kept` tries a candidate, and
/// returns the choices that it kept. The search stops once the budget is `spent`, because merely
/// listing all pairs would take minutes.
fn without_pairs<T: Clone>(list: Vec<T>, spent: &Cell<bool>, kept: &mut Attempt<'_, T>) -> Vec<T> {
    let mut best = list;
    let mut first = 0;
    while first < best.len() && !spent.get() {
        let mut seconds = (first + 1..best.len()).take_while(|_| !spent.get());
        let shorter = seconds.find_map(|second| {
            let mut rest = best.clone();
            rest.remove(second);
            rest.remove(first);
            kept(&rest).filter(|kept| kept.len() < best.len())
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
    has_stalled: bool,
    world: SimCluster,
    /// The world before each choice of the last candidate, and after all of them.
    snapshots: Vec<SimSnapshot>,
    /// Each choice of the last candidate, with the choice that was actually taken, if any.
    tried: Vec<(SimChoice, Option<SimChoice>)>,
    cost: u64,
}

impl PathShrinker<'_> {
    fn try_candidate(&mut self, choices: &[SimChoice]) -> Option<Vec<SimChoice>> {
        self.replay(choices);
        let broken = self.world.broken.as_ref().map(|broken| broken.property);
        // Some violations show in no single step, and need a check of their own at the end.
        let still = match broken {
            None if self.has_stalled => self.stalls(),
            None if self.property == NO_PANIC => self.world.format_panic().is_some(),
            // Steps do not check a history of more than 32 operations.
            None if self.is_of_long_history() => {
                let broken = self.world.judge_history().and_then(Result::err);
                self.cost += LONG_HISTORY_COST;
                broken.is_some_and(|broken| broken.property == self.property)
            }
            broken => broken == Some(self.property),
        };
        let taken = self.tried.iter().filter_map(|(_, taken)| taken.clone());
        still.then(|| taken.collect())
    }

    fn is_of_long_history(&self) -> bool {
        let is_it = |it: &AnyProperty| {
            it.name == self.property && matches!(it.check, CheckKind::History(_))
        };
        self.world.has_long_history() && self.world.model.properties.iter().any(is_it)
    }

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
        let Some((phase, stall)) = self.liveness.run(self.world.fork()) else {
            return false;
        };
        self.cost += phase.counts.steps;
        stall.is_some_and(|stall| stall.violation.property == self.property)
    }

    fn into_finding(
        mut self,
        setup: &SimSetup<'_>,
        choices: &[SimChoice],
        failing: FailingSeed,
    ) -> Option<SeedFinding> {
        self.replay(choices);
        let world = self.world;
        let walk = world.model.path_of(choices)?;
        // Number the steps from 1. None belongs to a prefix.
        let mut path = world.model.path_steps(&walk, 1, false);
        let script = world.model.script(&walk);
        let faults = name_faults(&world.model, setup.spec, &walk, 1);
        let finding = |broken, path| SeedFinding {
            // Advice on ruling faults out is for a user's own mistake. A seeded bug is deliberate.
            faults: faults.filter(|_| setup.bug.is_none()),
            failing,
            broken,
            path,
            script,
        };
        let panic = || world.format_panic().filter(|_| self.property == NO_PANIC);
        if let Some(broken) = walk.broken.clone().or_else(panic) {
            // The first response that contradicts a long history may violate another of its
            // properties.
            let is_expected = broken.property == self.property || world.has_long_history();
            return is_expected.then(|| finding(broken, path));
        }

        // No step has a violation, so this is a stall. Run the liveness phase again to describe it.
        self.liveness.keeping = Keeping::LastMessages;
        let (_, stall) = self.liveness.run(world)?;
        let stall = stall.filter(|it| it.violation.property == self.property)?;
        path.push(stall.as_step(&walk));
        Some(finding(stall.violation, path))
    }
}
